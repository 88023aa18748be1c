//! Removes secrets from text that leaves the machine: private keys, tokens, passwords in URLs. When in doubt
//! it removes too much.

use etcd_charm_rules::options::PRIVATE_KEY;

/// The text without secrets. `known`: values that are secret wherever they occur.
pub fn redact(text: &str, known: &[&str]) -> String {
    let mut clean = without_age_keys(&without_private_keys(text));
    for secret in known.iter().filter(|secret| !secret.is_empty()) {
        clean = clean.replace(secret, "<redacted>");
    }
    clean.lines().map(|line| without_passwords(&without_tokens(line)) + "\n").collect()
}

/// An operator may paste an age key into an option that expects a public key or a path.
fn without_age_keys(text: &str) -> String {
    let mut clean = String::new();
    let mut rest = text;
    while let Some(place) = rest.to_ascii_uppercase().find(PRIVATE_KEY) {
        clean += &rest[..place];
        clean += "<private key redacted>";
        rest = rest[place..].trim_start_matches(|sign: char| sign.is_ascii_alphanumeric() || sign == '-');
    }
    clean + rest
}

/// Removes PEM blocks, including those on a single line with escaped line feeds. If a log's limits have
/// truncated the beginning or end of a block, everything on that side is removed too.
fn without_private_keys(text: &str) -> String {
    const END_OF_LABEL: &str = "PRIVATE KEY-----";
    let mut clean = String::new();
    let mut rest = text;
    while let Some(label) = rest.find(END_OF_LABEL) {
        let (before, behind) = (&rest[..label], &rest[label + END_OF_LABEL.len()..]);
        match before.rfind("-----") {
            Some(begin) if before[begin..].starts_with("-----BEGIN") => {
                clean.push_str(&before[..begin]);
                let end = behind.find(END_OF_LABEL).map(|end| end + END_OF_LABEL.len());
                rest = end.map_or("", |end| &behind[end..]);
            }
            _ => {
                clean.clear();
                rest = behind;
            }
        }
        clean.push_str("<private key redacted>");
    }
    clean + rest
}

/// The value after a name that contains `token`: `initial-cluster-token: x`, `"initial-cluster-token":"x"`,
/// `token=x`.
fn without_tokens(line: &str) -> String {
    let mut clean = String::new();
    let mut rest = line;
    // Only ASCII letters change, so positions are the same in both.
    while let Some(place) = rest.to_ascii_lowercase().find("token") {
        let (before, behind) = rest.split_at(place + "token".len());
        let value = behind.trim_start_matches(['"', '\'', ':', '=', ' ', '\t', '\\', '(']);
        let separator = &behind[..behind.len() - value.len()];
        let end = value.find(['"', '\'', ',', ' ', '}', ')', '\\', '&']).unwrap_or(value.len());
        let end = if separator.is_empty() { 0 } else { end };
        clean += &[before, separator, if end > 0 { "<redacted>" } else { "" }].concat();
        rest = &value[end..];
    }
    clean + rest
}

/// `https://user:password@host` keeps only its host.
fn without_passwords(line: &str) -> String {
    let without_password = |address: &str| {
        let end = address.find(['/', ' ', '"', '\'', ',']).unwrap_or(address.len());
        let host = address[..end].rfind('@').map(|at| format!("<redacted>{}", &address[at..]));
        host.unwrap_or_else(|| address.to_owned())
    };
    let mut parts = line.split("://");
    let before = parts.next().unwrap_or_default().to_owned();
    parts.fold(before, |clean, address| clean + "://" + &without_password(address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_keys_are_removed_in_every_form() {
        let key = "-----BEGIN RSA PRIVATE KEY-----\nMIIE\nABCD\n-----END RSA PRIVATE KEY-----\n";
        let certificate = "-----BEGIN CERTIFICATE-----\nMIIC\n-----END CERTIFICATE-----\n";
        let clean = redact(&format!("one\n{certificate}{key}two\n{key}"), &[]);
        assert_eq!(clean, format!("one\n{certificate}<private key redacted>\ntwo\n<private key redacted>\n"));
        let escaped = key.replace('\n', "\\n");
        assert_eq!(redact(&format!("a=\"{escaped}\" b"), &[]), "a=\"<private key redacted>\\n\" b\n");
        // Truncated by a limit.
        assert_eq!(redact("x\n-----BEGIN PRIVATE KEY-----\nMIIE\n", &[]), "x\n<private key redacted>\n");
        assert_eq!(redact("ABCD\n-----END EC PRIVATE KEY-----\ny\n", &[]), "<private key redacted>\ny\n");
    }

    #[test]
    fn tokens_are_removed_by_name_and_by_value() {
        let cases = [
            ("initial-cluster-token: abc-1", "initial-cluster-token: <redacted>"),
            ("initial-cluster-token: 'abc-1'", "initial-cluster-token: '<redacted>'"),
            (
                "{\"initial-cluster-token\":\"abc\",\"name\":\"etcd0\"}",
                "{\"initial-cluster-token\":\"<redacted>\",\"name\":\"etcd0\"}",
            ),
            ("GET /x?access_token=abc&b=1", "GET /x?access_token=<redacted>&b=1"),
            ("Token: Bearer", "Token: <redacted>"),
            ("no tokens here", "no tokens here"),
            ("token", "token"),
        ];
        for (text, clean) in cases {
            assert_eq!(redact(text, &[]), format!("{clean}\n"));
        }
        assert_eq!(redact("cluster abc-1 started", &["abc-1", ""]), "cluster <redacted> started\n");
    }

    #[test]
    fn passwords_are_removed_and_hosts_stay() {
        let text = "proxy http://me:secret@10.0.0.1:3128/x and https://10.0.0.2:2379, a@b";
        let clean = "proxy http://<redacted>@10.0.0.1:3128/x and https://10.0.0.2:2379, a@b\n";
        assert_eq!(redact(text, &[]), clean);
    }

    #[test]
    fn age_keys_are_removed_and_recipients_stay() {
        let clean = redact("age1abc AGE-SECRET-KEY-PQ-1ABC,age-secret-key-1abc.", &[]);
        assert_eq!(clean, "age1abc <private key redacted>,<private key redacted>.\n");
    }
}
