//! What all databags have in common.

use etcd_charm_ports::juju::{Changes, Databag};

/// PEM with exactly one newline at the end, as consumers that append to it need.
pub(super) fn ended(pem: &str) -> String {
    format!("{}\n", pem.trim_end())
}

/// The changes that make the keys of `wanted` in `current` correct. Other keys belong to somebody else
/// (including Juju's own addresses) and stay.
pub fn changes(current: &Databag, wanted: &Changes) -> Changes {
    let differs = |key: &String, value: &Option<String>| {
        // Juju keeps no empty values: setting one deletes the key.
        let value = value.as_deref().filter(|text| !text.is_empty());
        current.get(key).map(String::as_str) != value
    };
    wanted.iter().filter(|(key, value)| differs(key, value)).map(|(k, v)| (k.clone(), v.clone())).collect()
}

/// What [`is_plain`] demands; the text continues "must ".
pub const PLAIN: &str = "have at most 255 bytes and no control characters";

/// Whether a related application's text may go into etcd's database, a file, the access list and the results of
/// actions. etcd dies of a key of more than 32 KiB.
pub fn is_plain(text: &str) -> bool {
    text.len() <= 255 && !text.contains(char::is_control)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_are_written_and_foreign_keys_stay() {
        let current = Databag::from([
            ("same".to_owned(), "1".to_owned()),
            ("old".to_owned(), "1".to_owned()),
            ("gone".to_owned(), "1".to_owned()),
            ("ingress-address".to_owned(), "10.0.0.1".to_owned()),
        ]);
        let wanted = Changes::from([
            ("same".to_owned(), Some("1".to_owned())),
            ("old".to_owned(), Some("2".to_owned())),
            ("gone".to_owned(), None),
            ("never".to_owned(), Some(String::new())),
        ]);
        let expected = Changes::from([("old".to_owned(), Some("2".to_owned())), ("gone".to_owned(), None)]);
        assert_eq!(changes(&current, &wanted), expected);
    }
}
