//! Settings for snapd: when it refreshes, and through which proxies.

use std::net::Ipv6Addr;

use etcd_charm_ports::host::RefreshTimer;

use super::{calendar, typed};

/// The `snapd_refresh` option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SnapdRefresh {
    /// snapd's own default.
    Default,
    /// Once a month, on a different day for each unit.
    Monthly,
    /// At these times, split among the units.
    Timer(RefreshTimer),
}

pub(super) fn refresh(text: &str) -> Result<SnapdRefresh, String> {
    let timer = in_snapds_notation(text);
    match timer.as_str() {
        "" => Ok(SnapdRefresh::Default),
        "max" => Ok(SnapdRefresh::Monthly),
        _ => RefreshTimer::parse(&timer).map(SnapdRefresh::Timer).ok_or_else(|| {
            format!("{text:?} is invalid; accepted: max, empty, or a snapd timer such as sun5,23:00-01:00")
        }),
    }
}

/// snapd takes only lower case, three letters for a day, and commas instead of blanks.
fn in_snapds_notation(text: &str) -> String {
    let short = |text: String, day: &&str| text.replace(day, &day[..3]);
    let text = calendar::WEEKDAYS.iter().fold(text.to_lowercase().replace('–', "-"), short);
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let tight = |text: String, sign: &&str| {
        text.replace(&format!(" {sign}"), sign).replace(&format!("{sign} "), sign)
    };
    [",", "-", "~"].iter().fold(words, tight).replace(' ', ",")
}

/// An HTTP proxy's address. Without a scheme it is plain HTTP, as for every program that reads `http_proxy`.
pub(super) fn proxy(text: &str) -> Result<String, String> {
    if text.contains("://") { store_proxy(text) } else { store_proxy(&format!("http://{text}")) }
}

/// A store proxy's address. snapd shows it to every program on the machine, so it must not contain a
/// password; nor does the refusal repeat it.
pub(super) fn store_proxy(text: &str) -> Result<String, String> {
    let url = typed::url(text);
    let fault = match url.trim_end_matches('/').split_once("://") {
        _ if is_plain_url(&url) => return Ok(url.trim_end_matches('/').to_owned()),
        _ if url.contains('@') => {
            "it includes a user name or password, which snapd would reveal to every program"
        }
        None => "it does not say whether to use http or https",
        Some((scheme, _)) if !matches!(scheme, "http" | "https") => "its scheme is neither http nor https",
        Some((_, rest)) if rest.contains('/') => "it has a path",
        Some(_) => "its host or port is not valid",
    };
    Err(format!("{fault}; accepted: http://HOST:PORT or https://HOST:PORT"))
}

/// `http://HOST` or `https://HOST`, optionally with a port, and nothing else.
pub fn is_plain_url(text: &str) -> bool {
    let rest = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://"));
    let Some(rest) = rest.map(|rest| rest.strip_suffix('/').unwrap_or(rest)) else { return false };
    let (host, port) = match rest.rsplit_once(':') {
        Some((host, port)) if !rest.ends_with(']') => (host, Some(port)),
        _ => (rest, None),
    };
    let usual = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let is_ipv6 =
        host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')?.parse::<Ipv6Addr>().ok()).is_some();
    let fits = !host.is_empty() && (is_ipv6 || host.chars().all(usual));
    fits && port.is_none_or(|port| port.parse::<u16>().is_ok_and(|port| port > 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proxy_address_has_a_host_and_an_optional_port() {
        for good in
            ["http://10.0.0.9:3128", "https://proxy.example.com", "http://proxy/", "http://[fd00::1]:3128"]
        {
            assert!(is_plain_url(good), "{good}");
        }
        for bad in [
            "10.0.0.9:3128",
            "http://",
            "http://a:b@c:1",
            "http://a:0",
            "http://a/b",
            "ftp://a",
            "http://a b",
            "http://[a:b@c]",
        ] {
            assert!(!is_plain_url(bad), "{bad}");
        }
    }
}
