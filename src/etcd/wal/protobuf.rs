//! As much of protobuf as etcd's log and database need: messages with numbers and bytes.

use std::io::{Error, ErrorKind, Result};

pub(super) fn odd(why: &str) -> Error {
    Error::new(ErrorKind::InvalidData, format!("the log's format is unknown: {why}"))
}

/// A protobuf field: a number or bytes.
struct Field<'a> {
    name: u64,
    number: Option<u64>,
    bytes: Option<&'a [u8]>,
}

/// The fields of a protobuf message with numbers and bytes only.
fn fields(mut message: &[u8]) -> Result<Vec<Field<'_>>> {
    let mut found = Vec::new();
    while !message.is_empty() {
        let key = next_number(&mut message)?;
        let (number, bytes) = match key & 7 {
            0 => (Some(next_number(&mut message)?), None),
            2 => {
                let length = usize::try_from(next_number(&mut message)?).unwrap_or(usize::MAX);
                let parts = message.split_at_checked(length).ok_or_else(|| odd("a field is truncated"))?;
                message = parts.1;
                (None, Some(parts.0))
            }
            _ => return Err(odd("a field has an unknown type")),
        };
        found.push(Field { name: key >> 3, number, bytes });
    }
    Ok(found)
}

/// The first bytes field with this name.
pub(in crate::etcd) fn bytes(message: &[u8], name: u64) -> Result<Option<&[u8]>> {
    Ok(repeated(message, name)?.next())
}

/// All bytes fields with this name.
pub(in crate::etcd) fn repeated(message: &[u8], name: u64) -> Result<impl Iterator<Item = &[u8]>> {
    let named = fields(message)?.into_iter().filter(move |field| field.name == name);
    Ok(named.filter_map(|field| field.bytes))
}

/// The first number field with this name; 0 if it is missing, as protobuf defines it.
pub(in crate::etcd) fn number(message: &[u8], name: u64) -> Result<u64> {
    let mut named = fields(message)?.into_iter().filter(|field| field.name == name);
    Ok(named.find_map(|field| field.number).unwrap_or(0))
}

fn next_number(message: &mut &[u8]) -> Result<u64> {
    let mut number = 0;
    for place in 0..10 {
        let (byte, rest) = message.split_first().ok_or_else(|| odd("a number is truncated"))?;
        *message = rest;
        number |= u64::from(byte & 0x7f) << (7 * place);
        if byte & 0x80 == 0 {
            return Ok(number);
        }
    }
    Err(odd("a number is too long"))
}

pub(super) fn varint(message: &mut Vec<u8>, mut number: u64) {
    while number > 0x7f {
        message.push((number & 0x7f) as u8 | 0x80);
        number >>= 7;
    }
    message.push(number as u8);
}
