//! Who gets in at the client port, and what each may do.

use std::collections::{BTreeMap, BTreeSet};

use super::typed;

/// The prefix of the charm's own keys in etcd, and of the names of its roles.
pub const OWN_KEYS: &str = "etcd-charm/";

/// `client_authority`, `client_access` and `client_prefixes`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access {
    /// Whether only the client CA signs for clients; `None` if the option is not set, which leaves that as it is.
    pub is_own: Option<bool>,
    /// The charm keeps etcd's users and roles.
    pub by_role: bool,
    /// The prefixes to which applications and people are confined, by their names.
    pub prefixes: BTreeMap<String, BTreeSet<String>>,
}

/// The wildcard in `client_prefixes`. As a name it means everybody who is not named; as a prefix, all keys.
pub const ALL: &str = "*";

impl Access {
    /// The prefixes to which a client with these names is confined; `None` if it is not confined. The first name that
    /// has an entry counts, and otherwise the entry for `*`.
    pub fn prefixes_of<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> Option<&BTreeSet<String>> {
        let own = names.into_iter().find_map(|name| self.prefixes.get(name));
        own.or(self.prefixes.get(ALL)).filter(|prefixes| !prefixes.contains(ALL))
    }
}

/// Whether two prefixes overlap, so that some key begins with both.
pub fn overlap(one: &str, other: &str) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// Parses `client_prefixes` into the prefixes for each name.
pub(super) fn prefixes(text: &str) -> Result<BTreeMap<String, BTreeSet<String>>, String> {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for item in typed::items(text) {
        // Either side may have quotes of its own.
        let parts = item
            .split_once('=')
            .and_then(|(name, prefix)| typed::items(name).next().zip(typed::items(prefix).next()));
        let Some((name, prefix)) = parts else {
            return Err(format!(
                "{item:?} is invalid; accepted: pairs such as calico=/calico/, one for each prefix"
            ));
        };
        if overlap(prefix, OWN_KEYS) {
            return Err(format!(
                "{prefix:?} overlaps {OWN_KEYS}, where the charm keeps its locks; choose another prefix"
            ));
        }
        if prefix.contains(ALL) && prefix != ALL {
            return Err(format!(
                "{prefix:?} would be matched literally, not as a wildcard; remove the asterisk"
            ));
        }
        all.entry(name.to_owned()).or_default().insert(prefix.to_owned());
    }
    Ok(all)
}

#[test]
fn prefixes_are_collected_by_name_and_unclear_ones_refused() {
    let all = prefixes("calico=/calico/, calico=/a=b\nalice=/alice/").unwrap();
    assert_eq!(Vec::from_iter(&all["calico"]), ["/a=b", "/calico/"]);
    assert_eq!(all.len(), 2);
    let access = Access { prefixes: prefixes("*=/sandbox/ k8s=* alice=/a/").unwrap(), ..Access::default() };
    let first = |name: &str| access.prefixes_of([&name.to_owned()]).and_then(|all| all.first().cloned());
    assert_eq!(["k8s", "alice", "alcie"].map(first), [None, Some("/a/".into()), Some("/sandbox/".into())]);
    for text in [r#"alice="/shop/""#, "'alice'='/shop/'", r#"["alice=/shop/"]"#] {
        assert_eq!(prefixes(text), prefixes("alice=/shop/"), "{text}");
    }
    for text in ["calico", "calico=", "=/a", "calico=/a,/b", "a=etcd", "a=etcd-charm/restart", "a=/a/*"] {
        assert!(prefixes(text).is_err(), "{text}");
    }
}
