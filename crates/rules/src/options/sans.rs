//! `extra_sans`: names and addresses that a client can verify in a certificate.

use std::net::IpAddr;

use super::typed;

/// How OpenSSL labels the names in a certificate and in its own configuration.
const LABELS: [&str; 2] = ["DNS:", "IP:"];

pub(super) fn read(text: &str) -> Result<Vec<String>, String> {
    let text = text.replace("IP Address:", "IP:");
    let items = typed::items(&text).map(unlabelled).filter(|item| !item.is_empty());
    items.map(|item| name(item).map(str::to_owned).map_err(|fault| format!("{item:?} {fault}"))).collect()
}

fn unlabelled(item: &str) -> &str {
    let after = |label: &&str| {
        let (start, rest) = item.split_at_checked(label.len())?;
        // In `dns:2379` it is a host's name.
        (start.eq_ignore_ascii_case(label) && rest.parse::<u16>().is_err()).then_some(rest)
    };
    LABELS.iter().find_map(after).unwrap_or(item)
}

fn name(item: &str) -> Result<&str, &'static str> {
    let host = host(item);
    let is_address = |text: &str| text.parse::<IpAddr>().is_ok();
    match host {
        _ if is_address(host) => Ok(host),
        _ if host.split_once('/').is_some_and(|(address, _)| is_address(address)) => {
            Err("is a network, and a certificate covers only single addresses: list each of them")
        }
        _ if resembles_an_address(host) => Err("is not an IP address: it needs four numbers from 0 to 255"),
        _ if !host.is_ascii() => Err("is not in ASCII: write an international name in its xn-- form"),
        _ if is_host_name(host) => Ok(host),
        _ => Err("is neither a host name nor an IP address; correct it, or remove it"),
    }
}

/// A certificate names no scheme, no port, and not the root of the DNS.
fn host(item: &str) -> &str {
    let rest = item.split_once("://").map_or(item, |(_, rest)| rest.trim_end_matches('/'));
    let host = match rest.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() && (host.ends_with(']') || !host.contains(':')) => {
            host
        }
        _ => rest,
    };
    let host = host.trim_matches(['[', ']']);
    host.strip_suffix('.').unwrap_or(host)
}

/// A mistyped address or a range of them. No top-level domain is a number.
fn resembles_an_address(text: &str) -> bool {
    let is_number = |label: &&str| {
        label.starts_with(|c: char| c.is_ascii_digit())
            && label.chars().all(|c| c.is_ascii_digit() || c == '-')
    };
    let labels: Vec<&str> = text.split('.').collect();
    let numbers = labels.iter().copied().filter(is_number).count();
    let has_one_slip = labels.len() == 4 && numbers == 3 && labels.iter().all(|label| label.len() <= 3);
    labels.last().is_some_and(is_number) || has_one_slip
}

/// Labels of letters, digits, hyphens and underscores; the first may be a wildcard.
fn is_host_name(text: &str) -> bool {
    let label = |label: &str| {
        let usual = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        (1..=63).contains(&label.len())
            && label.chars().all(usual)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    text.len() <= 253 && text.strip_prefix("*.").unwrap_or(text).split('.').all(label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_addresses_are_kept_as_they_are() {
        for good in
            ["Etcd.example.com", "*.example.com", "a_b", "10.0.0.1", "fd00::1:2379", "10.0.0.1.example"]
        {
            assert_eq!(read(good), Ok(vec![good.to_owned()]));
        }
    }

    #[test]
    fn a_list_is_read_from_the_output_of_other_tools() {
        for text in [
            "a.example.com 2001:db8::10",
            "a.example.com.\r\n[2001:db8::10]\r\n",
            "a.example.com; 2001:db8::10,",
            r#"["a.example.com","2001:db8::10"]"#,
            "- a.example.com\n- '2001:db8::10'",
            "DNS:a.example.com, IP Address:2001:db8::10",
            "dns: a.example.com,IP:2001:db8::10",
            "https://a.example.com:2379/,https://[2001:db8::10]:2379",
            "a.example.com:2379 [2001:db8::10]:2379",
        ] {
            assert_eq!(read(text).unwrap(), ["a.example.com", "2001:db8::10"], "{text}");
        }
    }

    #[test]
    fn a_refusal_names_the_item_and_its_fault() {
        for (items, fault) in [
            (
                "10.1.2.300 10.1.2 010.1.2.3 10.1.2.3.4 10.1.2.x 10.1.2.3O 10.0.0.1-5 2379",
                "is not an IP address",
            ),
            ("10.0.0.0/24 fd00::/64", "is a network"),
            ("ä.example.com", "is not in ASCII"),
            ("-a a..b a* *. fd00::g a/b a:b", "is neither a host name nor an IP address"),
        ] {
            for item in items.split(' ') {
                let told = read(&format!("good,{item}")).unwrap_err();
                assert!(told.starts_with(&format!("{item:?} {fault}")), "{told}");
            }
        }
    }
}
