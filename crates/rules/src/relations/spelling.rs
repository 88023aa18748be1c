//! Consumers compare the text of what they are told, and restart if it differs. So a value on `db` or `proxy`
//! keeps its bytes for as long as it keeps its meaning, whichever charm or revision wrote it.

use std::collections::BTreeSet;

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::{Bundle, Certificate};

use super::Changes;

/// `wanted`, with each value spelled as before if it means the same. The `leaders` text comes before what this unit
/// has `published`, so that all units end up with the same, including those that join later.
pub fn as_before(mut wanted: Changes, leaders: Option<&Changes>, published: &Databag) -> Changes {
    for (key, value) in &mut wanted {
        let Some(text) = value else { continue };
        let of_leader = leaders.and_then(|leaders| leaders.get(key)?.as_ref());
        let mut earlier = of_leader.into_iter().chain(published.get(key));
        if let Some(same) = earlier.find(|earlier| means_the_same(key, earlier, text)) {
            text.clone_from(same);
        }
    }
    wanted
}

fn means_the_same(key: &str, one: &str, other: &str) -> bool {
    if one.trim() == other.trim() {
        return true;
    }
    match key {
        "connection_string" | "cluster" => items(one) == items(other),
        "client_ca" => {
            is_same(Bundle::parse(one).map(Bundle::sorted), Bundle::parse(other).map(Bundle::sorted))
        }
        "client_cert" => is_same(Certificate::parse_chain(one), Certificate::parse_chain(other)),
        _ => false,
    }
}

fn items(list: &str) -> BTreeSet<&str> {
    list.split(',').collect()
}

/// Two texts that cannot be read are not known to mean the same.
fn is_same<T: PartialEq, E>(one: Result<T, E>, other: Result<T, E>) -> bool {
    matches!((one, other), (Ok(one), Ok(other)) if one == other)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RSA: &str = include_str!("../../../ports/src/tls/fixtures/rsa.crt");
    const ECDSA: &str = include_str!("../../../ports/src/tls/fixtures/ecdsa.crt");

    /// What is written for `wanted`, beside the leader's text and this unit's own.
    fn written(key: &str, wanted: &str, leaders: Option<&str>, own: Option<&str>) -> String {
        let changes = |text: &str| Changes::from([(key.to_owned(), Some(text.to_owned()))]);
        let published = own.into_iter().map(|text| (key.to_owned(), text.to_owned())).collect();
        as_before(changes(wanted), leaders.map(changes).as_ref(), &published)[key].clone().unwrap()
    }

    #[test]
    fn the_same_meaning_keeps_its_bytes() {
        let chain = format!("{RSA}{ECDSA}");
        for (key, wanted, before) in [
            ("client_key", "KEY\n", "KEY"),
            ("client_key", "KEY\n", "KEY\n"),
            ("client_cert", RSA, RSA.trim_end()),
            ("client_cert", &chain, &format!("Certificate:\n    Data:\n{RSA}\n{ECDSA}")),
            ("client_ca", &chain, &format!("{ECDSA}{RSA}")),
            (
                "connection_string",
                "https://10.0.0.10:2379,https://10.0.0.1:2379",
                "https://10.0.0.1:2379,https://10.0.0.10:2379",
            ),
            (
                "cluster",
                "etcd0=https://a:2380,etcd1=https://b:2380",
                "etcd1=https://b:2380,etcd0=https://a:2380",
            ),
        ] {
            assert_eq!(written(key, wanted, None, Some(before)), before);
            assert_eq!(written(key, wanted, Some(before), None), before, "on a unit that joins later");
        }
    }

    #[test]
    fn another_meaning_is_written() {
        let chain = format!("{RSA}{ECDSA}");
        for (key, wanted, before) in [
            ("client_key", "KEY\n", "OTHER"),
            ("client_cert", RSA, ECDSA),
            ("client_cert", &chain, &format!("{ECDSA}{RSA}")),
            ("client_cert", "unreadable", "otherwise unreadable"),
            ("client_ca", &chain, RSA),
            ("connection_string", "https://a:2379", "https://a:2379,https://b:2379"),
            ("version", "3.4.23", "3.3.15"),
        ] {
            assert_eq!(written(key, wanted, Some(before), Some(before)), wanted);
        }
    }

    #[test]
    fn units_that_differ_follow_the_leader() {
        assert_eq!(written("client_key", "KEY\n", Some("KEY"), Some("KEY\n")), "KEY");
        assert_eq!(written("client_key", "KEY\n", Some("OLD"), Some("KEY")), "KEY");
    }
}
