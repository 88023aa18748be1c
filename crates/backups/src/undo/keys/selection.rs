//! Which keys an operator means, and how a key is shown. Pure.
//!
//! A namespace of Kubernetes is not a prefix: its keys are spread over the directories of all resources.

use super::kubernetes::{Object, REGISTRY, stored_path};

/// The most bytes of a key that are shown.
const SHOWN_MAX: usize = 100;

/// The keys that an action works on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum Selection {
    #[display("key space")]
    All,
    #[display("prefix {}", shown(_0))]
    Prefix(Vec<u8>),
    /// `root` is the API server's `--etcd-prefix`, with a slash at its end.
    #[display("namespace {}", shown(name))]
    Namespace { root: Vec<u8>, name: Vec<u8> },
    #[display("key {}", shown(_0))]
    Key(Vec<u8>),
}

/// Why a selection is not accepted. The text is meant to follow the name of its [`SelectionError::parameter`].
#[derive(Debug, thiserror::Error)]
pub enum SelectionError {
    #[error("{0:?} is taken literally; leave out the asterisk")]
    Wildcard(String),
    #[error("{0:?}; accepted: lower-case letters, digits and hyphens")]
    InvalidNamespace(String),
    #[error("key cannot be combined with prefix or namespace")]
    KeyNotAlone,
}

impl SelectionError {
    pub fn parameter(&self) -> &'static str {
        match self {
            SelectionError::Wildcard(_) => "prefix",
            SelectionError::InvalidNamespace(_) => "namespace",
            SelectionError::KeyNotAlone => "key",
        }
    }
}

/// A key as text on one line, whatever its bytes are.
pub(crate) fn shown(key: &[u8]) -> String {
    let text = String::from_utf8_lossy(&key[..key.len().min(SHOWN_MAX)]).escape_debug().to_string();
    printable(&text) + if key.len() > SHOWN_MAX { "…" } else { "" }
}

/// The text with YAML's escapes for the characters, such as emoji, that make Juju quote and fold a whole result,
/// and for those that are invisible or change the direction of the text on a terminal.
pub(crate) fn printable(text: &str) -> String {
    let escaped = |sign: char| match sign {
        '\u{ad}'
        | '\u{61c}'
        | '\u{180e}'
        | '\u{200b}'..='\u{200f}'
        | '\u{2028}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}'
        | '\u{feff}'
        | '\u{fff9}'..='\u{fffb}'
        | '\u{fffe}'.. => format!("\\U{:08X}", u32::from(sign)),
        _ => sign.to_string(),
    };
    text.chars().map(escaped).collect()
}

/// A key up to its last slash or colon, or else what stands before its first number.
pub(crate) fn directory(key: &[u8]) -> &[u8] {
    let last = |sign| key.iter().rposition(|byte| *byte == sign);
    last(b'/').or(last(b':')).map_or_else(|| stem(key), |at| &key[..=at])
}

/// A key's first part, or what stands before its first number.
fn stem(key: &[u8]) -> &[u8] {
    for (at, byte) in key.iter().enumerate().skip(1) {
        if matches!(byte, b'/' | b':') {
            return &key[..=at];
        }
        if byte.is_ascii_digit() || at == SHOWN_MAX {
            return &key[..at];
        }
    }
    key
}

/// A key up to its first slash or colon. The keys that have none share one first part, apart from a leading slash.
pub(crate) fn first_part(key: &[u8]) -> &[u8] {
    match key.iter().skip(1).position(|byte| matches!(byte, b'/' | b':')) {
        Some(at) => &key[..at + 2],
        None if key.starts_with(b"/") => &key[..1],
        None => &[],
    }
}

/// The prefix that a plain key probably shares with all keys of its application: its first part, up to a number.
pub(crate) fn realm(key: &[u8]) -> &[u8] {
    common(first_part(key), stem(key))
}

/// The prefix that two keys have in common.
pub(crate) fn common<'a>(one: &'a [u8], other: &[u8]) -> &'a [u8] {
    &one[..one.iter().zip(other).take_while(|(one, other)| one == other).count()]
}

impl Selection {
    /// Parses the actions' parameters `prefix`, `namespace` and `key`.
    pub fn parse(prefix: &str, namespace: &str, key: &str) -> Result<Selection, SelectionError> {
        let is_name = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        if prefix.ends_with('*') {
            return Err(SelectionError::Wildcard(prefix.to_owned()));
        }
        if !namespace.bytes().all(is_name) {
            return Err(SelectionError::InvalidNamespace(namespace.to_owned()));
        }
        match (prefix, namespace, key) {
            ("", "", "") => Ok(Selection::All),
            ("", "", _) => Ok(Selection::Key(key.into())),
            (_, "", "") => Ok(Selection::Prefix(prefix.into())),
            ("", _, "") => Ok(Selection::Namespace { root: REGISTRY.into(), name: namespace.into() }),
            (_, _, "") => {
                let root = match prefix.trim_matches('/') {
                    "" => "/".to_owned(),
                    path => format!("/{path}/"),
                };
                Ok(Selection::Namespace { root: root.into(), name: namespace.into() })
            }
            _ => Err(SelectionError::KeyNotAlone),
        }
    }

    /// The namespace or the prefix that a key belongs to.
    pub fn around(key: &[u8]) -> Selection {
        match Object::below(REGISTRY, key) {
            Some(Object { namespace: Some(name), .. }) => {
                Selection::Namespace { root: REGISTRY.into(), name: name.into() }
            }
            Some(_) => Selection::Prefix(directory(key).into()),
            None => Selection::Prefix(stem(key).into()),
        }
    }

    pub fn has(&self, key: &[u8]) -> bool {
        match self {
            Selection::All => true,
            Selection::Prefix(prefix) => key.starts_with(prefix),
            Selection::Namespace { root, name } => {
                Object::below(root, key).is_some_and(|it| it.namespace == Some(name))
            }
            Selection::Key(only) => key == only,
        }
    }

    /// Whether it has every key that begins with this prefix.
    pub(crate) fn has_all_below(&self, prefix: &[u8]) -> bool {
        match self {
            Selection::All | Selection::Prefix(_) => self.has(prefix),
            Selection::Namespace { root, .. } => {
                self.has(prefix) && Object::below(root, prefix).is_some_and(|it| !it.is_namespace())
            }
            Selection::Key(_) => false,
        }
    }

    pub(crate) fn root(&self) -> Option<&[u8]> {
        match self {
            Selection::Namespace { root, .. } => Some(root),
            _ => None,
        }
    }

    /// What to try if it has selected nothing. `prefix` is the name of that parameter.
    pub(crate) fn hint(&self, prefix: &str) -> String {
        if let Selection::Key(path) | Selection::Prefix(path) = self
            && let Some(stored) = stored_path(path)
        {
            return format!("; Kubernetes stores this as {}", shown(stored.as_bytes()));
        }
        match self.root() {
            Some(REGISTRY) => {
                format!("; if the API server uses a different --etcd-prefix, pass it as {prefix} too")
            }
            _ => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_has_exactly_its_own_keys() {
        let has = |name: &str, key: &str| {
            Selection::parse("", name, "").unwrap().has(format!("/registry/{key}").as_bytes())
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
        let elsewhere = Selection::parse("/cluster-a", "shop", "").unwrap();
        assert!(elsewhere.has(b"/cluster-a/pods/shop/a") && !elsewhere.has(b"/registry/pods/shop/a"));
    }

    #[test]
    fn any_key_stays_text() {
        assert_eq!(shown(b"a\n\xff\x1b[0m"), "a\\n\u{fffd}\\u{1b}[0m");
    }
}
