//! Reads JSON values with bounded memory. Pure. A parsed tree can take a hundred times the size of its text.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};

/// The maximum number of fields that are decoded from one value.
pub const FIELDS_MAX: usize = 50_000;

/// Whether the text may have too many fields to be parsed into a tree.
pub fn is_too_large(text: &[u8]) -> bool {
    text.len() > FIELDS_MAX
        && text.iter().filter(|byte| matches!(byte, b',' | b'{' | b'[')).count() > FIELDS_MAX
}

/// The field at this path, if it exists and has the type `T`. Nothing else is kept, so the text may have any size.
pub fn field<T: DeserializeOwned>(text: &str, path: &[&str]) -> Option<T> {
    Lookup { path, wanted: PhantomData }.deserialize(&mut serde_json::Deserializer::from_str(text)).ok()?
}

struct Lookup<'a, T> {
    path: &'a [&'a str],
    wanted: PhantomData<T>,
}

impl<'de, T: DeserializeOwned> DeserializeSeed<'de> for Lookup<'_, T> {
    type Value = Option<T>;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Option<T>, D::Error> {
        if self.path.is_empty() { T::deserialize(json).map(Some) } else { json.deserialize_map(self) }
    }
}

impl<'de, T: DeserializeOwned> Visitor<'de> for Lookup<'_, T> {
    type Value = Option<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Option<T>, A::Error> {
        let mut found = None;
        while let Some(name) = object.next_key::<String>()? {
            if let Some(path) = self.path.strip_prefix(&[name.as_str()]) {
                found = object.next_value_seed(Lookup { path, wanted: PhantomData })?;
            } else {
                object.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}
