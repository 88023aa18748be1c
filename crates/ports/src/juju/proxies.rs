//! The model's proxies, and the hosts that are reached without them.

use std::net::IpAddr;

use ipnet::IpNet;

/// Those for charms (`juju-http-proxy` and so on), which a charm must apply itself, or if there are none the older
/// ones for everything (`http-proxy` and so on).
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Proxies {
    /// URL for HTTP.
    pub http: Option<String>,
    /// URL for HTTPS.
    pub https: Option<String>,
    /// Comma-separated hosts to reach directly.
    pub no: Option<String>,
}

impl Proxies {
    /// Whether this host of a URL is reached directly. Juju and snapd are written in Go, so operators write the list
    /// for Go's package `httpproxy`.
    pub fn exempts(&self, host: &str, port: u16) -> bool {
        let host = host.trim_matches(['[', ']']).to_lowercase();
        let address: Option<IpAddr> = host.parse().ok();
        let matches = |entry: &str| {
            if let Ok(network) = entry.parse::<IpNet>() {
                return address.is_some_and(|address| network.contains(&address));
            }
            let with_port = entry.rsplit_once(':').filter(|_| entry.parse::<IpAddr>().is_err());
            let (name, is_port) =
                with_port.map_or((entry, true), |(name, only)| (name, only.parse() == Ok(port)));
            let name = name.trim_matches(['[', ']']);
            let is_host = match (name.parse::<IpAddr>(), name.trim_start_matches('*').strip_prefix('.')) {
                (Ok(one), _) => address == Some(one),
                _ if address.is_some() => false,
                (_, Some(domain)) => host.ends_with(&format!(".{domain}")),
                (_, None) => host == name || host.ends_with(&format!(".{name}")),
            };
            entry == "*" || is_host && is_port
        };
        self.no.as_ref().is_some_and(|list| list.to_lowercase().split(',').any(matches))
    }
}

/// The older settings `http-proxy` and so on are in the environment of every program that a hook starts. Juju
/// does not allow both kinds in one model.
pub fn read(var: impl Fn(&str) -> Option<String>) -> Proxies {
    let url = |name: &str| var(name).and_then(|text| address(&text));
    let hosts = |name: &str| var(name).and_then(|text| list(&text));
    let charm = Proxies {
        http: url("JUJU_CHARM_HTTP_PROXY"),
        https: url("JUJU_CHARM_HTTPS_PROXY"),
        no: hosts("JUJU_CHARM_NO_PROXY"),
    };
    if charm.http.is_some() || charm.https.is_some() {
        return charm;
    }
    Proxies {
        http: url("http_proxy").or_else(|| url("HTTP_PROXY")),
        https: url("https_proxy").or_else(|| url("HTTPS_PROXY")),
        no: charm.no.or_else(|| hosts("no_proxy")).or_else(|| hosts("NO_PROXY")),
    }
}

/// A proxy's address, possibly followed by a line break. With white space inside it is not an address.
fn address(text: &str) -> Option<String> {
    let text = text.trim();
    let is_one_word = !text.is_empty() && !text.contains(|c: char| c.is_whitespace() || c.is_control());
    is_one_word.then(|| text.to_owned())
}

/// Hosts and networks, which operators separate with commas, spaces and line breaks; returned with commas
/// only.
fn list(text: &str) -> Option<String> {
    let words = text.split(|c: char| c == ',' || c.is_whitespace() || c.is_control());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    (!words.is_empty()).then(|| words.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_exempt_as_for_a_program_in_go() {
        let exempts = |entry: &str, host| {
            Proxies { no: Some(format!("other,{entry}")), ..Proxies::default() }.exempts(host, 9000)
        };
        let name = "s3.corp.test";
        for entry in ["*", "*.corp.test", ".corp.test", "Corp.Test", name, "s3.corp.test:9000", "*.test:9000"]
        {
            assert!(exempts(entry, name), "{entry}");
        }
        for entry in ["*.s3.corp.test", ".s3.corp.test", "rp.test", "s3.corp.test:80", "10.0.0.0/8"] {
            assert!(!exempts(entry, name), "{entry}");
        }
        for (entry, host) in [
            ("*", "10.1.2.3"),
            ("10.0.0.0/8", "10.1.2.3"),
            ("fd00::1", "[fd00::1]"),
            ("[fd00::1]:9000", "[fd00::1]"),
        ] {
            assert!(exempts(entry, host), "{entry}");
        }
        assert!(!exempts("2.3", "10.1.2.3") && !exempts("10.1.2.3:80", "10.1.2.3"));
    }
}
