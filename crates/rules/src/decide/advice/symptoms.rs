//! The short forms for unhealthy members: what they have in common, and a first step that cannot do harm.

use etcd_charm_ports::etcd::Member;

use super::network;
use crate::decide::advice;
use crate::decide::members::startup_check;
use crate::reason::Short;
use crate::remedy::joined;
use crate::world::consistency::DATA_DIFFERS;
use crate::world::contact::{ConnectionFault, Contact};
use crate::world::naming::unit_or_name;
use crate::world::{Health, World};

/// What this unit knows about the cause of a member's failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Symptom {
    Connection(ConnectionFault),
    /// Other members are connected to it, but this unit gets no response.
    Partitioned,
    UnusableData,
    Lagging,
}

impl Symptom {
    /// The symptom of the member with this name, if it shows any.
    pub(crate) fn of(w: &World, name: &str) -> Option<Symptom> {
        let fault = w.contact(name).and_then(Contact::fault);
        let mut peers = w.peers.visible();
        let lacks_data =
            peers.any(|(unit, peer)| unit.member_name() == name && peer.record.lacks_usable_data());
        if lacks_data && fault == Some(ConnectionFault::Refused) {
            return Some(Symptom::UnusableData);
        }
        let member = w.last_known().iter().find(|member| member.name == name);
        if fault == Some(ConnectionFault::Silent)
            && member.is_some_and(|member| w.etcd.links.is_connected(member.id))
        {
            return Some(Symptom::Partitioned);
        }
        if let Some(fault) = fault {
            return Some(Symptom::Connection(fault));
        }
        (w.etcd.health.get(&member?.id) == Some(&Health::Lagging)).then_some(Symptom::Lagging)
    }
}

struct Affected {
    /// The member's unit, or its name if it has none.
    name: String,
    symptom: Option<Symptom>,
}

/// The short form for these unhealthy members of a cluster that has its quorum.
pub(crate) fn of_members(w: &World, members: &[&Member]) -> Short {
    let affected = members
        .iter()
        .map(|member| Affected { name: unit_or_name(w, member), symptom: Symptom::of(w, &member.name) });
    short(&Vec::from_iter(affected))
}

/// The short form for the cause of a lost quorum. The survivors are unhealthy too, but show no symptom.
pub(crate) fn of_lost_quorum(w: &World) -> Short {
    if startup_check::about_quorum(w).is_some() {
        return Short::new(DATA_DIFFERS);
    }
    if network::have_all_moved(w) {
        return Short::new("all machines have new addresses").then("run recover-quorum for the steps");
    }
    if network::is_majority_running(w) {
        return Short::new("a majority is running").then("if this lasts, check the network and the MTU");
    }
    let units = advice::units_with_voters(w);
    let all = units
        .iter()
        .map(|unit| Affected { name: unit.to_string(), symptom: Symptom::of(w, &unit.member_name()) });
    let affected = Vec::from_iter(all.filter(|member| member.symptom.is_some()));
    if affected.is_empty() {
        return Short::new("writes fail");
    }
    short(&affected)
}

fn short(affected: &[Affected]) -> Short {
    use ConnectionFault::{PortClosed, Refused, Silent, Tls};
    use Symptom::{Connection, Lagging, Partitioned, UnusableData};
    let first = affected.first().and_then(|member| member.symptom);
    let common = first.filter(|_| affected.iter().all(|member| member.symptom == first));
    let by_number = |one, several| if affected.len() == 1 { one } else { several };
    let cause = |who: &str| match common {
        Some(Connection(Silent)) => format!("{who} {} not respond", by_number("does", "do")),
        Some(Connection(Refused)) => format!("{who} {} connections", by_number("refuses", "refuse")),
        Some(Connection(PortClosed(port))) => format!("port {port} of {who} is blocked"),
        Some(Connection(Tls)) => format!("TLS with {who} fails"),
        Some(Partitioned) => format!("the link to {who} is broken"),
        Some(UnusableData) => format!("the data of {who} is damaged or lost"),
        Some(Lagging) => format!("{who} {} behind", by_number("lags", "lag")),
        None => format!("{who} {} not serving", by_number("is", "are")),
    };
    let mut names = Vec::from_iter(affected.iter().map(|member| &member.name));
    names.sort();
    let counted = format!("{} {}", affected.len(), by_number("member", "members"));
    let short = Short::new(cause(&joined(names, " and "))).or(cause(&counted));
    match common {
        Some(Connection(Silent)) => short.then(by_number(
            "check its machine, or run the health action",
            "check them, or run the health action",
        )),
        Some(Connection(Refused)) => short.then("check that etcd runs there"),
        Some(Connection(PortClosed(_))) => short.then("check the firewall"),
        Some(Connection(Tls)) => short.then("check the certificates and clocks"),
        Some(Lagging) => short.then(by_number("check its disk and network", "check their disks and network")),
        Some(Partitioned) => short.then("check the network and the firewall"),
        Some(UnusableData) | None => short,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reason::{HealthReason, KnownPeers, Reason};

    #[test]
    fn every_symptom_is_named_even_if_the_units_are_too_many_to_list() {
        let cases = [
            (Symptom::Connection(ConnectionFault::Silent), "2 members do not respond"),
            (Symptom::Connection(ConnectionFault::Refused), "2 members refuse connections"),
            (Symptom::Connection(ConnectionFault::PortClosed(12379)), "port 12379 of 2 members is blocked"),
            (Symptom::Connection(ConnectionFault::Tls), "TLS with 2 members fails"),
            (Symptom::UnusableData, "the data of 2 members is damaged or lost"),
            (Symptom::Partitioned, "the link to 2 members is broken"),
            (Symptom::Lagging, "2 members lag behind"),
        ];
        for (symptom, cause) in cases {
            let names = ["etcd-for-kubernetes-production/41", "etcd-for-kubernetes-production/42"];
            let summary = short(&names.map(|name| Affected { name: name.into(), symptom: Some(symptom) }));
            let lost = HealthReason::NoQuorum {
                known: KnownPeers(3),
                why: "x".repeat(99),
                remedy: "".into(),
                summary,
            };
            let table = Reason::from(HealthReason::NoSpace).after(Some(lost.into())).status().in_table();
            assert!(
                table.starts_with(&format!("UnHealthy with 3 known peers: no quorum; {cause}; ")),
                "{table}"
            );
        }
    }
}
