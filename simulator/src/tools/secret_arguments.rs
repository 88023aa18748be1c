//! Parsing of the secret tools' arguments: ids, content, rotation and expiry.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::duration::parse_duration_ms;
use crate::model::{RotationName, is_secret_id};
use crate::yaml;

use super::protocol::Input;
use super::{Call, ToolError, keyvalue};

const CONTENT_BYTES_MAX: usize = 1_000_000;

/// Parses `secret:ID`, `secret://MODEL/ID` or the plain id.
pub(crate) fn parse_id(text: &str) -> Result<String, ToolError> {
    let rest = text.strip_prefix("secret:").unwrap_or(text);
    let id = rest.rsplit('/').next().unwrap_or(rest);
    if is_secret_id(id) {
        return Ok(id.to_owned());
    }
    Err(ToolError::usage(format!("secret URI {text:?} not valid")))
}

fn is_key(key: &str) -> bool {
    key.len() >= 3
        && key.starts_with(|c: char| c.is_ascii_lowercase())
        && !key.ends_with('-')
        && !key.contains("--")
        && key.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

/// The content from `key=value` arguments and `--file`, with values in base64.
pub(super) fn content(call: &Call<'_>, words: &[String]) -> Result<BTreeMap<String, String>, ToolError> {
    read_content(call.parsed.value("file"), words, &|path| call.input(Input::AgentFile(path.to_owned())))
}

/// Reads a file that an argument names.
type Reader<'a> = &'a dyn Fn(&str) -> Result<Vec<u8>, ToolError>;

/// The same for any caller: the operator's commands take content as the tools do.
pub(crate) fn read_content(
    file: Option<&str>,
    words: &[String],
    read: Reader<'_>,
) -> Result<BTreeMap<String, String>, ToolError> {
    let mut content = BTreeMap::new();
    if let Some(path) = file {
        for (key, value) in keyvalue::parse_file(&String::from_utf8_lossy(&read(path)?))? {
            add(read, &mut content, &key, value)?;
        }
    }
    for word in words {
        let pair = word.split_once('=').filter(|(key, _)| !key.is_empty());
        let Some((key, value)) = pair else {
            return Err(ToolError::usage(format!("key value {word:?} not valid")));
        };
        add(read, &mut content, key, value.to_owned())?;
    }
    if content.values().map(String::len).sum::<usize>() > CONTENT_BYTES_MAX {
        return Err(ToolError::usage(format!(
            "secret content size over {CONTENT_BYTES_MAX} bytes not valid"
        )));
    }
    Ok(content)
}

fn add(
    read: Reader<'_>,
    content: &mut BTreeMap<String, String>,
    key: &str,
    value: String,
) -> Result<(), ToolError> {
    let (name, encoded) = if let Some(name) = key.strip_suffix("#base64") {
        if STANDARD.decode(&value).is_err() {
            return Err(ToolError::usage(format!("base64 value for key {name:?} not valid")));
        }
        (name, value)
    } else if let Some(name) = key.strip_suffix("#file") {
        (name, STANDARD.encode(read(&value)?))
    } else {
        (key, STANDARD.encode(value))
    };
    if !is_key(name) {
        return Err(ToolError::usage(format!("key {name:?} not valid")));
    }
    content.insert(name.to_owned(), encoded);
    Ok(())
}

/// `--rotate`; the inner `None` is `never`.
pub(super) fn rotation(call: &Call<'_>) -> Result<Option<Option<RotationName>>, ToolError> {
    let Some(text) = call.parsed.value("rotate") else { return Ok(None) };
    let policy = yaml::variant(text);
    if policy.is_none() && text != "never" {
        return Err(ToolError::usage(format!("rotate policy {text:?} not valid")));
    }
    Ok(Some(policy))
}

/// `--expire`: a time with or without time zone, or a duration from now; in ms since the Unix epoch.
pub(super) fn expiry_ms(call: &Call<'_>, now_ms: u64) -> Result<Option<u64>, ToolError> {
    let Some(text) = call.parsed.value("expire") else { return Ok(None) };
    let at = |text: &str| {
        let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
        u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok()
    };
    let time = at(text)
        .or_else(|| at(&format!("{text}Z")))
        .or_else(|| parse_duration_ms(text).filter(|ms| *ms > 0).map(|ms| now_ms + ms));
    time.map(Some).ok_or_else(|| ToolError::usage("expire time or duration not valid"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_keys_follow_jujus_rules() {
        let id = "0123456789abcdefghi0";
        for text in [id.to_owned(), format!("secret:{id}"), format!("secret://some-model/{id}")] {
            assert_eq!(parse_id(&text).unwrap(), id);
        }
        assert!(parse_id("secret:short").is_err());
        for (key, valid) in
            [("abc", true), ("ab", false), ("a-b-c", true), ("1abc", false), ("ab--c", false), ("Abc", false)]
        {
            assert_eq!(is_key(key), valid, "{key}");
        }
    }
}
