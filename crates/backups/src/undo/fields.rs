//! Names the fields in which two values of a key differ, and never shows a value. Pure.

mod diff;
mod protobuf;
mod schema;
mod text;

use serde_json::{Map, Value};

use super::keys::json::{self, FIELDS_MAX};
use super::keys::kubernetes::{self, Content};
use super::keys::summary::STATUS_ANNOTATIONS;

/// A difference below this depth is reported for the enclosing field.
const DEPTH_MAX: usize = 24;
/// A longer number may lose digits when it is parsed.
const DIGITS_MAX: usize = 15;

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

/// One line with the paths that an edit has added, removed or changed, or the reason why they are unknown; `None` for
/// values without fields.
pub fn describe(key: &[u8], before: &[u8], after: &[u8]) -> Option<String> {
    describe_with("", key, before, after)
}

/// Like [`describe`], for a preview. There, a bare "added" could be mistaken for what the restore will do.
pub(super) fn describe_since(key: &[u8], then: &[u8], now: &[u8]) -> Option<String> {
    describe_with(" since", key, then, now)
}

fn describe_with(suffix: &str, key: &[u8], before: &[u8], after: &[u8]) -> Option<String> {
    if kubernetes::is_encrypted(before) || kubernetes::is_encrypted(after) {
        return Some("(encrypted, so the fields are unknown)".to_owned());
    }
    match (decode(key, before), decode(key, after)) {
        (Ok(before), Ok(after)) => Some(match diff::between(&before, &after) {
            Some(difference) => text::line(&difference, suffix),
            None => "(no difference apart from status, bookkeeping or formatting)".to_owned(),
        }),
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
    let json: Value =
        serde_json::from_slice(&quote_long_numbers(value)).map_err(|_| Unreadable::Unstructured)?;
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

/// Turns the long numbers in JSON into strings, so that all of their digits are compared.
fn quote_long_numbers(text: &[u8]) -> Vec<u8> {
    let is_numeric = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
    let mut quoted = Vec::with_capacity(text.len());
    let mut is_in_string = false;
    let mut is_escaped = false;
    for token in text.chunk_by(|one, next| is_numeric(one) && is_numeric(next)) {
        if token.len() > DIGITS_MAX && !is_in_string {
            quoted.extend([b"\"number ", token, b"\""].concat());
        } else {
            quoted.extend(token);
        }
        is_in_string ^= token == b"\"" && !is_escaped;
        is_escaped = token == b"\\" && !is_escaped;
    }
    quoted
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
            "metadata.labels[\"a.io/b\"] (changed), spec.#99 (changed), spec.replicas (changed), \
             spec.template.spec.containers[1].image (changed), spec.template.spec.volumes[0].hostPath.path (changed)"
        );
        assert_eq!(paths("apps/v9"), "#2 (changed), #3 (changed), metadata.labels[\"a.io/b\"] (changed)");
    }

    #[test]
    fn a_difference_in_a_malformed_message_is_not_hidden() {
        let service = |spec: &[u8]| envelope("v1", "Service", &field(2, spec));
        assert_eq!(describe(b"a", &service(b"\x0f1"), &service(b"\x0f2")).unwrap(), "spec (changed)");
    }

    #[test]
    fn only_kubernetes_objects_have_their_status_ignored() {
        assert_eq!(
            of_json(&json!({ "status": 1, "a": null }), &json!({ "status": 2 })),
            "a (removed), status (changed)"
        );
        let labeled = json!({ "apiVersion": "v1", "metadata": { "labels": { "pool": "a" } }, "status": 1 });
        assert_eq!(
            of_json(&labeled, &json!({ "apiVersion": "v1", "metadata": {} })),
            "metadata.labels.pool (removed)"
        );
    }

    #[test]
    fn encrypted_values_say_so_and_plain_text_has_no_fields() {
        assert!(describe(b"a", b"{}", b"k8s:enc:aesgcm:v1:a:").unwrap().contains("encrypted"));
        assert_eq!([describe(b"a", b"1", b"2"), describe(b"a", b"{", b"{}")], [None, None]);
    }

    #[test]
    fn the_output_is_escaped_and_bounded() {
        assert_eq!(of_json(&json!({ "a\n\u{1b}\"": 1 }), &json!({})), r#"["a\n\u{1b}\""] (removed)"#);
        let deep = |leaf: u8| (0..100).fold(json!(leaf), |inner, _| json!([inner]));
        assert_eq!(of_json(&deep(1), &deep(2)), "[0]".repeat(DEPTH_MAX) + " (changed)");
        assert!(
            of_json(&json!(vec![0; 1000]), &json!([]))
                .ends_with("[30] (removed), the whole value (969 more fields removed)")
        );
        assert!(of_json(&json!(vec![0; FIELDS_MAX + 1]), &json!([])).contains("too large"));
        let huge = envelope("v1", "Service", &field(9, "").repeat(FIELDS_MAX + 1));
        assert!(describe(b"a", &huge, b"{}").unwrap().contains("too large"));
    }

    fn variables(names: &str, value: u8) -> Value {
        names.chars().map(|name| json!({ "name": name, "value": value })).collect()
    }

    #[test]
    fn list_items_are_matched_by_name() {
        let from_abcd = |names| of_json(&variables("abcd", 1), &variables(names, 1));
        assert_eq!(from_abcd("xabcyd"), "[0] (added), [4] (added)");
        assert_eq!(from_abcd("bc"), "[0] (removed), [3] (removed)");
        assert_eq!(from_abcd("abbcd"), "[2] (added)");
        assert_eq!(from_abcd("acbd"), "the whole value (reordered)");
        assert_eq!(of_json(&variables("a", 1), &variables("xa", 2)), "[0] (added), [1].value (changed)");
    }

    #[test]
    fn equal_items_at_both_ends_of_a_list_are_skipped() {
        assert_eq!(of_json(&json!([1, 2, 3, 4]), &json!([1, 3, 4])), "[1] (removed)");
        assert_eq!(of_json(&json!([1, 1]), &json!([1, 1, 1])), "[2] (added)");
        assert_eq!(of_json(&json!([1, 2, 3]), &json!([1, 8, 9, 3])), "[1] (changed), [2] (added)");
    }

    #[test]
    fn many_fields_are_counted_under_their_parent_and_hide_no_other() {
        let pod = |it| json!({ "containers": [{ "env": variables("abcdefghijklmnopqrstu", it), "image": it }], "z": it });
        assert_eq!(
            of_json(&pod(1), &pod(2)),
            "containers[0].env (21 fields changed), containers[0].image (changed), z (changed)"
        );
    }

    #[test]
    fn the_first_annotation_of_a_template_is_named() {
        let restarted = json!({ "template": { "metadata": { "annotations": { "restartedAt": 1 } } } });
        assert_eq!(
            of_json(&json!({ "template": {} }), &restarted),
            "template.metadata.annotations.restartedAt (added)"
        );
    }

    #[test]
    fn every_digit_of_a_long_number_counts() {
        let value = |last: u8| {
            format!(r#"{{"a":"\"1234567890123456789\\","b":1234567890123456789012{last}}}"#).into_bytes()
        };
        assert_eq!(describe(b"a", &value(1), &value(2)).unwrap(), "b (changed)");
    }
}
