//! Hides the secrets in an option's value, for statuses, logs and the debug bundle. When in doubt, it hides too much.

/// An option's value without the credentials, the query and the fragment of a URL. The value may be invalid, so the
/// scheme may be missing, and the password may contain any character.
pub fn redact_option(value: &str) -> String {
    // In a value with several words, such as YAML, a number sign begins a comment.
    let is_one_word = !value.contains(char::is_whitespace);
    let ends_path = |sign: char| sign == '?' || (sign == '#' && is_one_word);
    let (scheme, address) = value.split_at(value.find("://").map_or(0, |at| at + "://".len()));
    let address = match address.rsplit_once('@') {
        // The at sign either comes after the path, or follows a password that contains such a character.
        Some((before, _)) if before.contains(ends_path) => "<redacted>".to_owned(),
        Some((before, host)) if !before.is_empty() => format!("<redacted>@{host}"),
        _ => address.to_owned(),
    };
    match address.find(ends_path) {
        Some(end) => format!("{scheme}{}<redacted>", &address[..=end]),
        None => format!("{scheme}{address}"),
    }
}

#[test]
fn an_option_loses_its_password_and_its_signature() {
    for (value, clean) in [
        ("https://me:a/b,c@host/etcd.tgz?sig=x", "https://<redacted>@host/etcd.tgz?<redacted>"),
        ("https://me:a@b/c@host/etcd.tgz#x", "https://<redacted>@host/etcd.tgz#<redacted>"),
        ("https://me:a?b@host/etcd.tgz", "https://<redacted>"),
        ("https://me:a#b@host/etcd.tgz", "https://<redacted>"),
        ("https://host/etcd.tgz?id=a@b&sig=x", "https://<redacted>"),
        ("me:secret@proxy:3128", "<redacted>@proxy:3128"),
        ("@daily", "@daily"),
        ("max-txn-ops: 256 # for Vault", "max-txn-ops: 256 # for Vault"),
    ] {
        assert_eq!(redact_option(value), clean);
    }
}
