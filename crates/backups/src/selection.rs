//! Which keys an operator means, and what their names and values say in Kubernetes. Pure.
//!
//! A namespace is not a prefix. Its keys are `/registry/RESOURCE/NAMESPACE/NAME`, the same with a group or `services`
//! before the resource, and `/registry/namespaces/NAMESPACE`.

use serde::Deserialize;
use serde::de::IgnoredAny;

const REGISTRY: &[u8] = b"/registry/";
/// The most bytes of a key that are shown.
const SHOWN_MAX: usize = 100;

/// The keys that an action works on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum Selection {
    #[display("all keys")]
    All,
    #[display("prefix {}", shown(_0))]
    Prefix(Vec<u8>),
    #[display("namespace {}", shown(_0))]
    Namespace(Vec<u8>),
}

/// An object of Kubernetes, as its key names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Object<'a> {
    pub resource: &'a [u8],
    /// The namespace that the object is in, or its own name if it is a namespace.
    pub namespace: Option<&'a [u8]>,
}

impl<'a> Object<'a> {
    pub fn of(key: &'a [u8]) -> Option<Object<'a>> {
        let mut parts = key.strip_prefix(REGISTRY)?.split(|byte| *byte == b'/');
        let first = parts.next()?;
        let resource = match first {
            b"services" if parts.next()? == b"specs" => first,
            b"services" => b"endpoints",
            group if group.contains(&b'.') => parts.next()?,
            _ => first,
        };
        let (next, has_name) = (parts.next(), parts.next().is_some());
        Some(Object { resource, namespace: next.filter(|_| has_name || first == b"namespaces") })
    }
}

/// Whether this is the key of a namespace itself.
pub(crate) fn is_namespace(key: &[u8]) -> bool {
    key.starts_with(b"/registry/namespaces/")
}

/// A message of which only the fields on the way to `metadata.deletionTimestamp` are read.
#[derive(prost::Message)]
struct Fields {
    #[prost(bytes = "vec", optional, tag = 1)]
    metadata: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = 2)]
    raw: Option<Vec<u8>>,
}

#[derive(prost::Message, Deserialize)]
struct Metadata {
    #[prost(message, optional, tag = 9)]
    #[serde(rename = "deletionTimestamp", default, deserialize_with = "presence")]
    deletion: Option<()>,
}

fn presence<'de, D: serde::Deserializer<'de>>(value: D) -> Result<Option<()>, D::Error> {
    Ok(Option::<IgnoredAny>::deserialize(value)?.map(drop))
}

/// Whether Kubernetes has begun to delete the object with this key and value; `None` if it is encrypted, or no object.
pub(crate) fn is_being_deleted(key: &[u8], value: &[u8]) -> Option<bool> {
    use prost::Message as _;
    #[derive(Deserialize)]
    struct Custom {
        metadata: Metadata,
    }
    Object::of(key)?;
    let metadata = match value.strip_prefix(b"k8s\0") {
        Some(envelope) => {
            let object = Fields::decode(&Fields::decode(envelope).ok()?.raw?[..]).ok()?;
            Metadata::decode(&object.metadata?[..]).ok()?
        }
        None => serde_json::from_slice::<Custom>(value).ok()?.metadata,
    };
    Some(metadata.deletion.is_some())
}

/// A key as text on one line, whatever its bytes are.
pub fn shown(key: &[u8]) -> String {
    let text = String::from_utf8_lossy(&key[..key.len().min(SHOWN_MAX)]).escape_debug().to_string();
    if key.len() > SHOWN_MAX { text + "…" } else { text }
}

/// What a key is counted under: its resource, or else its directory.
pub fn kind(key: &[u8]) -> &[u8] {
    let directory = || key.iter().rposition(|byte| *byte == b'/').map_or_else(|| stem(key), |at| &key[..=at]);
    Object::of(key).map_or_else(directory, |object| object.resource)
}

/// A plain key's first part, or what stands before its first number.
fn stem(key: &[u8]) -> &[u8] {
    let end = |(at, byte): (usize, &u8)| match byte {
        b'/' | b':' => Some(at + 1),
        _ => (byte.is_ascii_digit() || at == SHOWN_MAX).then_some(at),
    };
    &key[..key.iter().enumerate().skip(1).find_map(end).unwrap_or(key.len())]
}

impl Selection {
    /// Parses the action's parameters `prefix` and `namespace`, of which at most one may be given.
    pub fn parse(prefix: &str, namespace: &str) -> Result<Selection, String> {
        let is_name = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        match (prefix, namespace) {
            ("", "") => Ok(Selection::All),
            (_, "") if prefix.ends_with('*') => {
                Err(format!("prefix: {prefix:?} is taken literally; leave out the asterisk"))
            }
            (_, "") => Ok(Selection::Prefix(prefix.into())),
            ("", _) if namespace.bytes().all(is_name) => Ok(Selection::Namespace(namespace.into())),
            ("", _) => {
                Err(format!("namespace: {namespace:?}; accepted: lower-case letters, digits and hyphens"))
            }
            _ => Err("give either prefix or namespace".to_owned()),
        }
    }

    /// The namespace or the prefix that a key belongs to.
    pub fn around(key: &[u8]) -> Selection {
        match Object::of(key) {
            Some(Object { namespace: Some(name), .. }) => Selection::Namespace(name.to_vec()),
            Some(_) => {
                Selection::Prefix(key[..=key.iter().rposition(|it| *it == b'/').unwrap_or(0)].to_vec())
            }
            None => Selection::Prefix(stem(key).to_vec()),
        }
    }

    pub fn has(&self, key: &[u8]) -> bool {
        match self {
            Selection::All => true,
            Selection::Prefix(prefix) => key.starts_with(prefix),
            Selection::Namespace(name) => Object::of(key).is_some_and(|it| it.namespace == Some(name)),
        }
    }

    /// The selection as an action's parameter, quoted for a shell; `None` for all keys, or if nobody could type it.
    pub fn parameter(&self) -> Option<String> {
        let (name, bytes) = match self {
            Selection::All => return None,
            Selection::Prefix(prefix) => ("prefix", prefix),
            Selection::Namespace(name) => ("namespace", name),
        };
        let text = str::from_utf8(bytes).ok().filter(|text| !text.contains(char::is_control))?;
        // Juju reads a parameter as YAML, to which `session:` is a map, and `2024` or `no` are no text.
        let is_plain = text.chars().all(|sign| sign.is_ascii_alphanumeric() || "/-_.".contains(sign))
            && text.starts_with(|sign: char| sign == '/' || sign.is_ascii_alphabetic())
            && !["y", "n", "yes", "no", "on", "off", "true", "false", "null"]
                .contains(&&*text.to_lowercase());
        let value = if is_plain { text.to_owned() } else { serde_json::to_string(text).ok()? };
        Some(format!("{name}={}", shlex::try_quote(&value).ok()?))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// An object in protobuf, with or without a `deletionTimestamp`.
    pub fn object(is_deleted: bool) -> Vec<u8> {
        let field = |tag: u8, bytes: &[u8]| [&[tag << 3 | 2, bytes.len() as u8], bytes].concat();
        let metadata = [field(1, b"name"), if is_deleted { field(9, &[8, 1]) } else { vec![] }].concat();
        [b"k8s\0".to_vec(), field(1, b""), field(2, &[field(1, &metadata), field(2, b"spec")].concat())]
            .concat()
    }

    #[test]
    fn a_namespace_has_exactly_its_own_keys() {
        let has = |name: &str, key: &str| {
            Selection::parse("", name).unwrap().has(format!("/registry/{key}").as_bytes())
        };
        for key in [
            "pods/shop/a",
            "namespaces/shop",
            "services/specs/shop/a",
            "services/endpoints/shop/a",
            "a.io/b/shop/c",
        ] {
            assert!(has("shop", key), "{key}");
        }
        for (name, key) in
            [("shop", "pods/shop-2/a"), ("shop", "pods/a/shop"), ("shop", "minions/shop"), ("b", "a.io/b/c")]
        {
            assert!(!has(name, key), "{key}");
        }
        assert!(!has("specs", "services/specs/shop/a"));
    }

    #[test]
    fn a_deletion_that_has_begun_is_seen_in_protobuf_and_in_json() {
        let is = |value: &[u8]| is_being_deleted(b"/registry/pods/a/b", value);
        assert_eq!(
            [is(&object(true)), is(&object(false)), is(b"k8s:enc:aesgcm:v1:key1:")],
            [Some(true), Some(false), None]
        );
        assert_eq!(is(br#"{"metadata":{"deletionTimestamp":"2026-12-27T05:00:00Z"}}"#), Some(true));
        assert_eq!(
            is(br#"{"metadata":{"name":"deletionTimestamp"},"spec":{"deletionTimestamp":1}}"#),
            Some(false)
        );
    }

    #[test]
    fn any_key_stays_text() {
        assert_eq!(shown(b"a\n\xff\x1b[0m"), "a\\n\u{fffd}\\u{1b}[0m");
        let parameter = |key: &[u8]| Selection::around(key).parameter();
        let typed = |key: &[u8]| shlex::split(&parameter(key).unwrap()).unwrap().concat();
        assert_eq!(
            [b"/a b/c/d", &b"key17"[..], b"session:4", b"/registry/pods/no/a"].map(typed),
            [r#"prefix="/a b/""#, "prefix=key", r#"prefix="session:""#, r#"namespace="no""#]
        );
        assert_eq!([parameter(b"a\n/b"), parameter(b"\xff/")], [None, None]);
    }
}
