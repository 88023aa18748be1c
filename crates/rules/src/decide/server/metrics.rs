//! Where etcd serves its metrics and its health. Invariant: whatever the operator chooses, it also does so for this
//! machine without credentials, since the checks, the collector and the charm's own metrics read them there.

use etcd_charm_ports::etcd::{host_of, port_of};

use super::ports::{self, Ports};
use super::tuning;
use crate::options::{INSECURE_PORT, METRICS_PORT, Options, etcd_settings};
use crate::world::World;

/// The operator's listeners, and one for this machine if none of them serves it.
pub(super) fn listeners(w: &World, options: &Options) -> Option<Vec<String>> {
    let mut urls = chosen(w, options);
    if local_port_in(&urls).is_none() {
        urls.push(local_url(local_port(w, options)?));
    }
    Some(urls)
}

/// Where programs on this machine read etcd's metrics. That goes by etcd's configuration file if it says so, since
/// the server may not have followed the options.
pub fn url(w: &World) -> Option<String> {
    let wanted = || local_port(w, w.options.as_ref().ok()?);
    configured_port(w).or_else(wanted).map(local_url)
}

/// The port for this machine in etcd's configuration file.
pub(crate) fn configured_port(w: &World) -> Option<u16> {
    local_port_in(&w.host.valid_config()?.listen_metrics_urls)
}

/// The ports after the one for this machine that etcd neither uses nor is about to use.
pub(crate) fn later_ports(w: &World, options: &Options) -> Option<impl Iterator<Item = u16> + use<>> {
    free_ports(w, options, local_port(w, options)?.checked_add(1)?)
}

fn local_port(w: &World, options: &Options) -> Option<u16> {
    local_port_in(&chosen(w, options)).or_else(|| free_ports(w, options, METRICS_PORT)?.next())
}

fn chosen(w: &World, options: &Options) -> Vec<String> {
    etcd_settings::metrics_urls(&tuning::chosen(w, options))
}

fn free_ports(w: &World, options: &Options, first: u16) -> Option<impl Iterator<Item = u16> + use<>> {
    let Ports { client, peer } = ports::ports(w, options)?;
    let mut taken = [client, peer, vec![options.port, options.management_port, INSECURE_PORT]].concat();
    taken.extend(&w.host.server.taken_ports);
    taken.extend(chosen(w, options).iter().filter_map(|url| port_of(url)));
    Some((first..=u16::MAX).filter(move |port| !taken.contains(port)))
}

/// The port of the first listener that answers plain HTTP on 127.0.0.1.
fn local_port_in(urls: &[String]) -> Option<u16> {
    let is_local = |url: &str| etcd_settings::COVER_LOOPBACK.contains(&host_of(url));
    port_of(urls.iter().find(|url| url.starts_with("http://") && is_local(url))?)
}

fn local_url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::tuning::METRICS_URLS;

    use super::*;
    use crate::rig::worlds::{converge_files, settled, three};

    #[test]
    fn the_metrics_port_avoids_the_chosen_ports() {
        let w = settled(0, &three());
        for (port, management_port, expected) in [(2379, 2380, 2381), (2381, 2380, 2382), (2382, 2381, 2383)]
        {
            let options = Options { port, management_port, ..w.options.clone().unwrap() };
            assert_eq!(local_port(&w, &options), Some(expected));
        }
    }

    #[test]
    fn the_metrics_port_avoids_what_other_programs_had_first() {
        let mut w = settled(0, &three());
        w.host.server.taken_ports = [2381, 2382].into();
        assert_eq!(local_port(&w, w.options.as_ref().unwrap()), Some(2383));
    }

    #[test]
    fn this_machine_can_read_the_metrics_wherever_the_operator_puts_them() {
        let cases = [
            ("http://0.0.0.0:2381", "", 2381, 2382),
            ("http://127.0.0.1:9379,http://10.0.0.1:9380", "", 9379, 9381),
            ("https://0.0.0.0:2381", ",http://127.0.0.1:2382", 2382, 2383),
            ("http://10.0.0.1:9379", ",http://127.0.0.1:2381", 2381, 2382),
        ];
        for (urls, added, port, later) in cases {
            let mut w = settled(0, &three());
            w.options.as_mut().unwrap().etcd_settings.insert(METRICS_URLS, urls.into());
            assert_eq!(url(&w), Some(local_url(METRICS_PORT)), "the server has not followed yet");
            converge_files(&mut w);
            assert_eq!(
                w.host.valid_config().unwrap().listen_metrics_urls.join(","),
                format!("{urls}{added}")
            );
            assert_eq!(url(&w), Some(local_url(port)));
            assert_eq!(later_ports(&w, w.options.as_ref().unwrap()).unwrap().next(), Some(later));
        }
    }
}
