//! The cipher suites that this unit's server gets. Invariant: the option never locks out the clients of TLS
//! 1.2, whichever kind of key the server has or is about to get.

use etcd_charm_ports::etcd::check_cipher_suites;
use etcd_charm_ports::etcd::cipher_suites::{DEFAULT, missing_for};
use etcd_charm_ports::tls::Certificate;

use super::{ServerCaReply, World};

/// `cipher-suites` for this unit's configuration: the option, or else the list in use, or else the default,
/// which fits every key.
pub fn wanted(w: &World, option: &[String]) -> Vec<String> {
    let default = || DEFAULT.map(str::to_owned).to_vec();
    if option.is_empty() {
        return default();
    }
    let present = w.host.whole_config().and_then(|file| check_cipher_suites(&file.cipher_suites).ok());
    let mut lists = [option.to_vec()].into_iter().chain(present);
    let mut list = lists.find(|list| missing(w, list).is_none()).unwrap_or_else(default);
    // Members have ECDSA keys for each other. A list without a suite for those means that the server's key is RSA, so
    // no client can agree on the one that is added.
    list.extend(
        missing_for(&list, false).filter(|_| w.host.tls.port_trust.files_are_used()).map(str::to_owned),
    );
    list
}

/// A suite that this list needs for the server's key, or for the one that the authority offers.
pub fn missing(w: &World, list: &[String]) -> Option<&'static str> {
    let offered = match &w.server_ca.answer {
        ServerCaReply::Usable(new) => Some(new),
        _ => None,
    };
    let pairs = w.host.tls.credentials.iter().chain(offered).filter(|_| !list.is_empty());
    let mut servers = pairs.filter_map(|files| Certificate::leaf(&files.server_certificate));
    servers.find_map(|server| missing_for(list, server.has_rsa_key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{settled, three};
    use crate::world::{ConfigFile, Credentials};

    const RSA: &str = include_str!("../../../ports/src/tls/fixtures/rsa.crt");
    const ECDSA: &str = include_str!("../../../ports/src/tls/fixtures/ecdsa.crt");

    fn list(places: &[usize]) -> Vec<String> {
        places.iter().map(|place| DEFAULT[*place].to_owned()).collect()
    }

    /// A member whose file lists only these of the default suites.
    fn serving(certificate: &str, offered: &str, listed: &[String]) -> World {
        let mut w = settled(0, &three());
        let is_kept =
            |line: &&str| !line.contains("TLS_ECDHE") || listed.iter().any(|one| line.ends_with(one));
        let file: Vec<&str> = w.host.config_text().unwrap().lines().filter(is_kept).collect();
        w.host.server.config = Some(ConfigFile::new(file.join("\n") + "\n"));
        let files = w.host.tls.credentials.clone().unwrap();
        let with = |pem: &str| Credentials { server_certificate: pem.to_owned(), ..files.clone() };
        (w.host.tls.credentials, w.server_ca.answer) =
            (Some(with(certificate)), ServerCaReply::Usable(with(offered)));
        w
    }

    #[test]
    fn a_list_for_another_kind_of_key_leaves_the_old_one_in_use() {
        let (old, for_rsa) = (list(&[0, 2]), list(&[1, 3]));
        let w = serving(ECDSA, ECDSA, &old);
        assert_eq!((wanted(&w, &for_rsa), missing(&w, &for_rsa)), (old.clone(), Some(DEFAULT[0])));
        let not_for_grpc = [DEFAULT[1], "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA"].map(str::to_owned);
        assert_eq!(wanted(&w, &not_for_grpc), old);
        assert_eq!(wanted(&w, &list(&[1, 4])), list(&[1, 4]));
        assert_eq!((wanted(&w, &[]), missing(&w, &[])), (list(&[0, 1, 2, 3, 4, 5]), None));
    }

    #[test]
    fn a_list_in_use_gives_way_to_the_default_when_the_kind_of_key_changes() {
        let for_rsa = list(&[1, 3]);
        assert_eq!(wanted(&serving(RSA, RSA, &for_rsa), &for_rsa), for_rsa);
        assert_eq!(wanted(&serving(RSA, ECDSA, &for_rsa), &for_rsa), DEFAULT);
        assert_eq!(wanted(&serving(ECDSA, ECDSA, &for_rsa), &for_rsa), DEFAULT);
        assert_eq!(missing(&serving(RSA, RSA, &for_rsa), &list(&[0])), Some(DEFAULT[1]));
    }
}
