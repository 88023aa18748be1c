//! Names the fields in which two values of a key differ, and never shows a value. Pure.
//!
//! List items are compared by position. An added or removed field is named without the fields inside it, except that an
//! object's labels and annotations are always named one by one.

mod protobuf;
mod schema;

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::keys::json::{self, FIELDS_MAX};
use super::keys::kubernetes::{self, Content};
use super::keys::selection::shown;
use super::keys::summary::STATUS_ANNOTATIONS;

/// A difference below this depth, or below a path of this length, is reported for the enclosing field.
const DEPTH_MAX: usize = 24;
const PATH_BYTES_MAX: usize = 300;
/// Once a key's paths have this length, further paths are only counted.
const TEXT_BYTES_MAX: usize = 400;

/// The API server and kubectl update these as a side effect of other changes.
const BOOKKEEPING_METADATA: &[&str] =
    &["creationTimestamp", "generation", "managedFields", "resourceVersion", "selfLink", "uid"];
const BOOKKEEPING_ANNOTATIONS: &[&str] =
    &["deprecated.daemonset.template.generation", "kubectl.kubernetes.io/last-applied-configuration"];

/// Why a value's fields cannot be compared.
#[derive(Debug)]
enum Unreadable {
    Unstructured,
    TooLarge,
}

/// Whether [`describe`] may have something to say about this value. The value is not decoded.
pub(super) fn may_have_fields(value: &[u8]) -> bool {
    value.starts_with(b"k8s") || matches!(value.trim_ascii_start().first(), Some(b'{' | b'['))
}

/// One line with the paths that differ, or the reason why they are unknown; `None` for values without fields. The order
/// of the two values does not matter.
pub fn describe(key: &[u8], one: &[u8], other: &[u8]) -> Option<String> {
    if kubernetes::is_encrypted(one) || kubernetes::is_encrypted(other) {
        return Some("(encrypted, so the fields are unknown)".to_owned());
    }
    match (decode(key, one), decode(key, other)) {
        (Ok(one), Ok(other)) => {
            let mut paths = Paths::default();
            paths.compare("", Some(&one), Some(&other), 0);
            Some(paths.into_text())
        }
        (Err(Unreadable::Unstructured), _) | (_, Err(Unreadable::Unstructured)) => None,
        _ => Some("(too large to compare the fields)".to_owned()),
    }
}

fn decode(key: &[u8], value: &[u8]) -> Result<Value, Unreadable> {
    if !may_have_fields(value) {
        return Err(Unreadable::Unstructured);
    }
    if let Some(Content::Protobuf(object)) = Content::of(value) {
        return protobuf::decode(value, object).map(without_bookkeeping);
    }
    if json::is_too_large(value) {
        return Err(Unreadable::TooLarge);
    }
    let json: Value = serde_json::from_slice(value).map_err(|_| Unreadable::Unstructured)?;
    let is_kubernetes = key.starts_with(kubernetes::REGISTRY) || json.get("apiVersion").is_some();
    Ok(if is_kubernetes { without_bookkeeping(json) } else { json })
}

fn without_bookkeeping(mut object: Value) -> Value {
    let Some(Value::Object(metadata)) = object.get_mut("metadata") else { return object };
    metadata.retain(|name, _| !BOOKKEEPING_METADATA.contains(&name.as_str()));
    metadata.entry("labels").or_insert(Map::new().into());
    if let Value::Object(annotations) = metadata.entry("annotations").or_insert(Map::new().into()) {
        for name in BOOKKEEPING_ANNOTATIONS.iter().chain(STATUS_ANNOTATIONS) {
            annotations.remove(*name);
        }
    }
    object["status"] = Value::Null;
    object
}

#[derive(Default)]
struct Paths {
    named: Vec<String>,
    bytes: usize,
    omitted: usize,
}

impl Paths {
    fn compare(&mut self, path: &str, one: Option<&Value>, other: Option<&Value>, depth: usize) {
        match (one, other) {
            _ if one == other => {}
            _ if depth == DEPTH_MAX || path.len() >= PATH_BYTES_MAX => self.add(path),
            (Some(Value::Object(one)), Some(Value::Object(other))) => {
                for name in BTreeSet::from_iter(one.keys().chain(other.keys())) {
                    self.compare(&child_path(path, name), one.get(name), other.get(name), depth + 1);
                }
            }
            (Some(Value::Array(one)), Some(Value::Array(other))) => {
                for index in 0..one.len().max(other.len()) {
                    self.compare(&format!("{path}[{index}]"), one.get(index), other.get(index), depth + 1);
                }
            }
            _ if path.is_empty() => self.add("(the whole value)"),
            _ => self.add(path),
        }
    }

    fn add(&mut self, path: &str) {
        if self.bytes < TEXT_BYTES_MAX {
            self.bytes += path.len() + ", ".len();
            self.named.push(path.to_owned());
        } else {
            self.omitted += 1;
        }
    }

    fn into_text(self) -> String {
        match self.omitted {
            _ if self.named.is_empty() => {
                "(no difference apart from status, bookkeeping or formatting)".to_owned()
            }
            0 => self.named.join(", "),
            omitted => format!("{}, and {omitted} more", self.named.join(", ")),
        }
    }
}

fn child_path(parent: &str, name: &str) -> String {
    let name = shown(name.as_bytes());
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_#".contains(&byte));
    if !is_plain || name.is_empty() {
        format!("{parent}[\"{name}\"]")
    } else if parent.is_empty() {
        name
    } else {
        format!("{parent}.{name}")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::undo::simulation::values::{envelope, field, number};

    fn of_json(one: &Value, other: &Value) -> String {
        describe(b"/app/a", one.to_string().as_bytes(), other.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn protobuf_fields_have_their_json_paths_and_unknown_ones_their_numbers() {
        let deployment = |api_version: &str, version: u64| {
            let text = version.to_string();
            let metadata = [number(7, version), field(11, [field(1, "a.io/b"), field(2, &text)].concat())];
            let host_path = field(1, field(2, field(1, field(1, &text))));
            let pod = [host_path, field(2, field(2, "same")), field(2, field(2, &text))];
            let spec =
                [number(1, version), field(3, field(2, pod.concat())), field(99, &text), field(99, "")];
            let object = [field(1, metadata.concat()), field(2, spec.concat()), field(3, &text)];
            envelope(api_version, "Deployment", &object.concat())
        };
        let paths =
            |api_version| describe(b"a", &deployment(api_version, 1), &deployment(api_version, 2)).unwrap();
        assert_eq!(
            paths("apps/v1"),
            "metadata.labels[\"a.io/b\"], spec.#99, spec.replicas, spec.template.spec.containers[1].image, \
             spec.template.spec.volumes[0].hostPath.path"
        );
        assert_eq!(paths("apps/v9"), "#2, #3, metadata.labels[\"a.io/b\"]");
    }

    #[test]
    fn a_difference_in_a_malformed_message_is_not_hidden() {
        let service = |spec: &[u8]| envelope("v1", "Service", &field(2, spec));
        assert_eq!(describe(b"a", &service(b"\x0f1"), &service(b"\x0f2")).unwrap(), "spec");
    }

    #[test]
    fn only_kubernetes_objects_have_their_status_ignored() {
        assert_eq!(of_json(&json!({ "status": 1, "a": null }), &json!({ "status": 2 })), "a, status");
        let labeled = json!({ "apiVersion": "v1", "metadata": { "labels": { "pool": "a" } }, "status": 1 });
        assert_eq!(of_json(&labeled, &json!({ "apiVersion": "v1", "metadata": {} })), "metadata.labels.pool");
    }

    #[test]
    fn encrypted_values_say_so_and_plain_text_has_no_fields() {
        assert!(describe(b"a", b"{}", b"k8s:enc:aesgcm:v1:a:").unwrap().contains("encrypted"));
        assert_eq!([describe(b"a", b"1", b"2"), describe(b"a", b"{", b"{}")], [None, None]);
    }

    #[test]
    fn the_output_is_escaped_and_bounded() {
        assert_eq!(of_json(&json!({ "a\n\u{1b}\"": 1 }), &json!({})), r#"["a\n\u{1b}\""]"#);
        let deep = |leaf: u8| (0..100).fold(json!(leaf), |inner, _| json!([inner]));
        assert_eq!(of_json(&deep(1), &deep(2)), "[0]".repeat(DEPTH_MAX));
        assert!(of_json(&json!(vec![0; 1000]), &json!([])).ends_with("[68], and 931 more"));
        assert!(of_json(&json!(vec![0; FIELDS_MAX + 1]), &json!([])).contains("too large"));
        let huge = envelope("v1", "Service", &field(9, "").repeat(FIELDS_MAX + 1));
        assert!(describe(b"a", &huge, b"{}").unwrap().contains("too large"));
    }
}
