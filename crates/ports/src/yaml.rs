//! Reads and writes YAML. No other module names the YAML library, so replacing it affects only this file.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Any value. The keys of a mapping keep their order.
pub use yaml_serde::{Mapping, Value};

/// Text that is not YAML or does not match the expected type, or a value that YAML cannot express.
#[derive(Debug, thiserror::Error)]
#[error("cannot {0} YAML: {1}")]
pub struct YamlError(&'static str, String);

/// Reads one document.
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, YamlError> {
    yaml_serde::from_str(text).map_err(|error| YamlError("read", error.to_string()))
}

/// Writes one document, ending with a newline, with the keys in the order of the value's fields.
pub fn to_string<T: Serialize>(value: &T) -> Result<String, YamlError> {
    yaml_serde::to_string(value).map_err(|error| YamlError("write", error.to_string()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn written_text_can_be_read_back() {
        let value = BTreeMap::from([("a".to_owned(), "1".to_owned()), ("b".to_owned(), "x: y".to_owned())]);
        let read: BTreeMap<String, String> = from_str(&to_string(&value).unwrap()).unwrap();
        assert_eq!(read, value);
    }

    #[test]
    fn malformed_text_is_rejected_with_its_position() {
        let error = from_str::<BTreeMap<String, String>>("a: [1").unwrap_err();
        assert!(error.to_string().starts_with("cannot read YAML: "), "{error}");
        assert!(error.to_string().contains("line"), "{error}");
    }
}
