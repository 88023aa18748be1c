//! Upstream releases that run instead of the snap: downloaded while the old one runs, then switched to, one
//! unit and one minor version at a time. A release replaces the snap in the same way, and the snap is removed
//! once the release serves. There is no way back to the snap. Once a unit has rolled a release back, no member
//! that serves switches to it.

use std::path::Path;

use etcd_charm_ports::etcd::{UNSUPPORTED_ARCH, architecture, port_of};
use etcd_charm_ports::paths::{self, RELEASE};

use super::goal::{other_release, other_version, ready_release, refused_release, why_snap_stays};
use super::{v2_cleanup, version_skew};
use crate::decide::Next;
use crate::decide::advice::wording;
use crate::decide::server::service;
use crate::options::{Options, WantedRelease};
use crate::reason::{Reason, StartReason, VersionReason};
use crate::relations::refusal::Refusal;
use crate::remedy::Remedy;
use crate::state::installation::Installation;
use crate::step::{Step, StepKind};
use crate::world::changes::{Refused, release_refused_elsewhere};
use crate::world::{Data, Place, Service, World, versions};

/// The charm owns the service of releases, and therefore its unit file. Writing it also fits its sandbox to
/// the machine, so it is written once more if systemd cannot set that up.
pub(crate) fn unit_file(w: &World) -> Option<Next> {
    let template = include_str!("../../../../../templates/etcd-release.service");
    let text = template.replace("{current}", RELEASE).replace("{common}", paths::COMMON);
    let text = text.replace("{data}", &writable(&w.host.disk.place));
    let text = text
        .replace("{capabilities}", capabilities(w))
        .replace("{environment}", &environment(architecture()));
    if w.host.software.releases.unit.as_ref() != Some(&text) {
        return Some(Next::Do(Step::WriteReleaseUnit(text)));
    }
    let is_refused =
        matches!(w.host.server.service, Service::Failing(_)) && w.host.server.lifetime.is_sandbox_refused;
    let is_due = is_refused && !w.attempts.done(StepKind::WriteReleaseUnit);
    if is_due { Next::unless_failed(w, Step::WriteReleaseUnit(text)) } else { None }
}

/// Even root needs a capability for a port below 1024. The server has it only while it uses such a port, or
/// is about to.
fn capabilities(w: &World) -> &'static str {
    let wanted = w.options.iter().flat_map(|options| [options.port, options.management_port]);
    let file = w.host.valid_config();
    let urls = file.iter().flat_map(|file| file.listen_client_urls.iter().chain(&file.listen_peer_urls));
    let mut ports = wanted.chain(urls.filter_map(|url| port_of(url)));
    if ports.any(|port| port < 1024) { "CAP_NET_BIND_SERVICE" } else { "" }
}

/// No line where no version needs one: every change of the file restarts the server.
fn environment(architecture: &str) -> String {
    match architecture {
        "amd64" | "ppc64le" => String::new(),
        other => format!("Environment={UNSUPPORTED_ARCH}={other}\n"),
    }
}

/// Where its service may write: the two places between which data can move, and any others in an operator's
/// configuration.
fn writable(place: &Place) -> String {
    let usual = [paths::REVISIONS, paths::STORAGE];
    let is_usual = |path: &&str| usual.iter().any(|place| Path::new(path).starts_with(place));
    let others = [Some(place.data.as_str()), place.log.as_deref()].into_iter().flatten();
    let paths = usual.into_iter().chain(others.filter(|path| !is_usual(path)));
    paths.map(|path| format!("-{path}")).collect::<Vec<_>>().join(" ")
}

/// A server that is not running has nobody to wait for, and another release may fix it.
pub(crate) fn replace_failed_release(w: &World) -> Option<Next> {
    let is_down = matches!(w.host.server.service, Service::Failing(_)) && w.own_status().is_none();
    // The first step to another minor version needs a running server, for its snapshot and for a rollback.
    let is_upgrade = other_version(w).is_some_and(|wanted| versions::is_first_on(w, wanted.minor_version()));
    let may_help = is_down && (!is_upgrade || w.host.disk.data == Data::Empty);
    // The installed release may not be compatible with the members.
    if may_help || version_skew::is_fresh(w) { follow(w) } else { None }
}

/// A running voter follows the options.
pub(crate) fn follow_bin_source(w: &World) -> Option<Next> {
    w.own_voter()?;
    follow(w).filter(|_| refused_elsewhere(w).is_none()).or_else(|| remove_snap(w))
}

/// Records the source of a release that an earlier version has installed, so that a new location is noticed.
pub(crate) fn record_source(w: &World) -> Option<Next> {
    let wanted = w.options.as_ref().ok()?.release.as_ref()?;
    if !w.host.software.releases.verified_sources.is_empty() || other_release(w).is_some() {
        return None;
    }
    Next::unless_failed(w, Step::RecordReleaseSource(wanted.fingerprint()))
}

/// The operator's release, if this unit has rolled it back.
pub fn own_refusal(w: &World) -> Option<Refusal> {
    let why = refused_release(w)?;
    Some(Refusal::new(&w.host.software.upgrade_refused.as_ref()?.target.to_string(), why))
}

/// The same on another unit.
fn refused_elsewhere(w: &World) -> Option<Refused<'_>> {
    let wanted = ready_release(w, other_release(w)?)?;
    release_refused_elsewhere(w, &Installation::Release(wanted.clone()).to_string())
}

/// Removes the snap once the release that has replaced it serves. This restarts etcd, so a new configuration
/// is written first: one restart is enough for both. Only one refusal is remembered, and that of another
/// release must not be lost to a failed removal: both would be tried again in every hook.
fn remove_snap(w: &World) -> Option<Next> {
    let is_replaced = w.host.software.releases.current.is_some() && w.host.installed_snap().is_some();
    let is_refused = why_snap_stays(w).or(refused_release(w)).is_some();
    let is_due = is_replaced && !is_refused && w.attempts.failed(StepKind::ResumeUpgrade).is_none();
    if !is_due {
        return None;
    }
    // Without a quorum no member may restart for it, and every hook would wait for that.
    let may_restart = w.members().is_some() && service::own_file(w).as_deref() == w.host.config_text();
    if may_restart { Next::unless_failed(w, Step::RemoveSnap) } else { None }
}

/// For a unit without data that cannot join with what is installed: the operator's release, or why it is not
/// here. An earlier failure does not count: it may have been due to the data that is gone.
pub(crate) fn instead(w: &World) -> Option<Next> {
    other_release(w)?;
    change(w).or_else(|| failure(w).map(Next::Done))
}

fn follow(w: &World) -> Option<Next> {
    if refused_release(w).is_some() { None } else { change(w) }
}

fn change(w: &World) -> Option<Next> {
    let wanted = other_release(w).filter(|_| why_not(w).is_none())?;
    let next = Next::unless_failed(w, fetch_or_switch(w, wanted))?;
    // A unit with the snap does not have the releases' service yet.
    let needs_service =
        w.host.software.releases.current.is_none() && matches!(next, Next::Do(Step::SwitchRelease(_)));
    let service = if needs_service { unit_file(w) } else { None };
    Some(service.unwrap_or(next))
}

/// Downloads the release if it is missing, otherwise switches to it.
pub(crate) fn fetch_or_switch(w: &World, wanted: &WantedRelease) -> Step {
    match ready_release(w, wanted) {
        Some(release) => Step::SwitchRelease(release.clone()),
        None => Step::PrepareRelease { wanted: Box::new(wanted.clone()), proxies: w.proxies.clone() },
    }
}

/// A machine without data may get any version.
fn why_not(w: &World) -> Option<VersionReason> {
    if w.host.disk.data == Data::Empty {
        return None;
    }
    let wanted = other_version(w)?;
    let named = format!("bin-source: {wanted}");
    v2_cleanup::why_not_switch(w, &named, wanted.minor_version(), |minor| format!("set a release of {minor}"))
}

/// Why the unit does not run the operator's release.
pub(crate) fn release_blocker(w: &World, options: &Options) -> Option<Reason> {
    if options.release.is_none() {
        let version = &w.host.software.releases.current.as_ref()?.version;
        return Some(VersionReason::ReleaseStays { version: version.clone() }.into());
    }
    if other_release(w).is_some() {
        return why_not(w).map(Reason::from).or_else(|| failure(w));
    }
    let why = why_snap_stays(w)?;
    Some(VersionReason::SnapStays { why: why.to_owned() }.into())
}

/// Why the wanted release was tried and does not run.
fn failure(w: &World) -> Option<Reason> {
    if let Some(why) = refused_release(w) {
        let previous = match w.host.software.releases.current {
            Some(_) => "set the previous release again",
            None => "reset the option",
        };
        let retry = Remedy::RetryChange(w.unit.clone()).into();
        return Some(VersionReason::ReleaseRolledBack { why: why.to_owned(), previous, retry }.into());
    }
    if let Some(Refused { by, refusal }) = refused_elsewhere(w).filter(|_| w.own_voter().is_some()) {
        return Some(
            VersionReason::ReleaseFailedElsewhere {
                why: refusal.why.clone(),
                unit: by.clone(),
                retry: Remedy::RetryChange(by.clone()).into(),
            }
            .into(),
        );
    }
    let steps = [StepKind::PrepareRelease, StepKind::WriteReleaseUnit, StepKind::SwitchRelease];
    failed_download(w, "bin-source").or_else(|| wording::given_up(w, "bin-source", &steps))
}

/// The status if this run could not download the release. It begins with `opening`.
pub(super) fn failed_download(w: &World, opening: &'static str) -> Option<Reason> {
    let error = w.attempts.failed(StepKind::PrepareRelease)?.to_owned();
    let summary = w.attempts.download_fault.as_ref()?.short();
    Some(StartReason::NotDownloaded { opening, error, summary }.into())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::{Installed, Release};
    use serde_json::json;

    use super::*;
    use crate::decide::next;
    use crate::options::{SnapdRefresh, WantedChannel};
    use crate::rig::worlds::{converge_files, done, member, settled};
    use crate::state::installation::InstallationName;
    use crate::state::upgrade::RefusedUpgrade;
    use crate::world::{Membership, OwnServer, Reading};

    const SUM: &str = "abcdef0123456789abcdef0123456789abcdef01";
    const OTHER: &str = "fedcba9876543210fedcba9876543210fedcba98";

    /// A settled member on release 3.4.23 that should run the tarball with this checksum.
    fn wants(sum: &str, ready: &[Release]) -> World {
        let mut w = settled(0, &[0, 1, 2].map(|number| member(number, false)));
        let current = Release::new("3.4.23", SUM);
        w.host.software.snap = Reading::Known(None);
        w.host.software.releases.ready = [std::slice::from_ref(&current), ready].concat();
        w.host.software.releases.current = Some(current);
        if let Some(Next::Do(Step::WriteReleaseUnit(text))) = unit_file(&w) {
            w.host.software.releases.unit = Some(text);
        }
        // Another test covers the warning, which would come before everything else.
        w.attempts.done.insert(StepKind::WarnOfRelease);
        let options = json!({"bin-source": "/srv/etcd.tar.gz", "source-sum": sum});
        w.options = Options::parse(options.as_object().unwrap());
        w
    }

    #[test]
    fn a_new_location_with_the_old_checksum_is_verified_and_its_failure_reported() {
        let mut w = wants(SUM, &[]);
        converge_files(&mut w);
        assert_eq!(done(next(&w)).message, "Healthy with 3 known peers", "a refresh downloads nothing");
        w.options =
            Options::parse(json!({"bin-source": "/srv/next.tar.gz", "source-sum": SUM}).as_object().unwrap());
        assert!(matches!(next(&w), Next::Do(Step::PrepareRelease { .. })));
        w.attempts.failed.insert(StepKind::PrepareRelease, "the checksum differs".into());
        assert!(done(next(&w)).to_string().starts_with("blocked bin-source: the checksum differs"));
    }

    #[test]
    fn the_service_may_bind_a_low_port_while_it_needs_one() {
        let may_bind = |w: &World| {
            let is_granted = |text: &str| text.contains("\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE\n");
            matches!(unit_file(w), Some(Next::Do(Step::WriteReleaseUnit(text))) if is_granted(&text))
        };
        let mut w = wants(SUM, &[]);
        assert!(w.host.software.releases.unit.as_ref().unwrap().contains("\nCapabilityBoundingSet=\n"));
        w.options.as_mut().unwrap().port = 443;
        assert!(may_bind(&w));
        w = wants(SUM, &[]);
        let file = w.host.config_text().unwrap().replace(":2380", ":380");
        w.host.server.config = Some(crate::world::ConfigFile::new(file));
        assert!(may_bind(&w), "the old port is still open");
    }

    #[test]
    fn a_refused_sandbox_is_fitted_once_and_the_server_started_again() {
        let mut w = wants(SUM, &[]);
        (w.host.server.service, w.etcd.own_server) = (Service::Failing("it ended".into()), OwnServer::Down);
        assert_eq!(unit_file(&w), None);
        (w.host.server.lifetime.is_sandbox_refused, w.host.server.lifetime.is_retried) = (true, true);
        assert!(matches!(next(&w), Next::Do(Step::WriteReleaseUnit(_))));
        w.attempts.done.insert(StepKind::WriteReleaseUnit);
        assert_eq!(next(&w), Next::Do(Step::StartService));
    }

    #[test]
    fn the_service_names_an_architecture_that_etcd_does_not_support() {
        assert_eq!(environment("arm64"), "Environment=ETCD_UNSUPPORTED_ARCH=arm64\n");
        let text = wants(SUM, &[]).host.software.releases.unit.unwrap();
        assert!(text.contains(&format!(".yml\n{}LimitNOFILE=", environment(architecture()))), "{text}");
    }

    #[test]
    fn another_release_is_downloaded_before_the_switch() {
        assert!(matches!(next(&wants(OTHER, &[])), Next::Do(Step::PrepareRelease { .. })));
        let new = Release::new("3.5.16", OTHER);
        assert_eq!(next(&wants(OTHER, std::slice::from_ref(&new))), Next::Do(Step::SwitchRelease(new)));
        let same = next(&wants(SUM, &[]));
        assert!(!matches!(same, Next::Do(Step::PrepareRelease { .. } | Step::SwitchRelease(_))), "{same:?}");
    }

    #[test]
    fn a_version_is_downloaded_unless_upstreams_own_build_of_it_is_here() {
        let with = |version: &str, sum: &str| {
            let mut w = wants(SUM, &[]);
            w.options =
                Options::parse(json!({"bin-source": version, "source-sum": sum}).as_object().unwrap());
            w
        };
        let downloads = |w: &World| matches!(follow(w), Some(Next::Do(Step::PrepareRelease { .. })));
        let mut w = with("3.4.23", "");
        assert!(downloads(&w), "the installed one may be anybody's build");
        w.host.software.releases.upstream = w.host.software.releases.ready.clone();
        assert_eq!(follow(&w), None);
        assert_eq!(follow(&with("3.4.23", SUM)), None);
        assert!(
            downloads(&with("3.5.33", SUM)),
            "the checksum of the installed one must not hide the change"
        );

        let (mut w, new) = (with("3.5.33", ""), Release::new("3.5.33", OTHER));
        w.host.software.releases.ready.push(new.clone());
        w.host.software.releases.upstream.push(new.clone());
        assert_eq!(next(&w), Next::Do(Step::SwitchRelease(new)));
    }

    #[test]
    fn a_server_that_keeps_exiting_gets_a_patch_but_begins_no_upgrade() {
        for (version, others, switches) in
            [("3.4.37", "3.4.23", true), ("3.5.33", "3.4.23", false), ("3.5.33", "3.5.33", true)]
        {
            let mut w = wants(OTHER, &[Release::new(version, OTHER)]);
            w.peers.units.values_mut().for_each(|peer| peer.record.version = others.parse().ok());
            (w.host.server.service, w.etcd.own_server) =
                (Service::Failing("it ended".into()), OwnServer::Down);
            assert_eq!(matches!(next(&w), Next::Do(Step::SwitchRelease(_))), switches, "{version} {others}");
        }
    }

    /// The same member on the snap, which follows a channel.
    fn on_the_snap(ready: &[Release]) -> World {
        let mut w = wants(OTHER, ready);
        let snap = Installed { revision: "230".into(), version: "3.4.23".into() };
        w.host.software.snap = Reading::Known(Some(snap));
        w.host.software.releases.current = None;
        w.host.software.releases.unit = None;
        let options = w.options.as_mut().unwrap();
        options.channel = WantedChannel::Named("3.4/stable".parse().unwrap());
        options.snapd_refresh = SnapdRefresh::Default;
        w
    }

    #[test]
    fn a_release_replaces_the_snap_which_is_removed_once_it_serves() {
        assert!(matches!(next(&on_the_snap(&[])), Next::Do(Step::PrepareRelease { .. })));
        let new = Release::new("3.5.33", OTHER);
        let mut w = on_the_snap(std::slice::from_ref(&new));
        let Next::Do(Step::WriteReleaseUnit(text)) = next(&w) else { panic!("{:?}", next(&w)) };
        w.host.software.releases.unit = Some(text);
        assert_eq!(next(&w), Next::Do(Step::SwitchRelease(new.clone())));

        w.host.software.releases.current = Some(new);
        w.options.as_mut().unwrap().heartbeat_interval_ms = 110;
        assert!(matches!(next(&w), Next::Do(Step::WriteConfig { .. })), "one restart for both");
        converge_files(&mut w);
        assert_eq!(next(&w), Next::Do(Step::RemoveSnap));
        let confirmed = std::mem::replace(&mut w.etcd.membership, Membership::NobodyToAsk);
        assert_ne!(next(&w), Next::Do(Step::RemoveSnap), "no quorum");
        w.etcd.membership = confirmed;
        w.host.software.upgrade_refused = Some(RefusedUpgrade::parse(&format!(
            "{}\nsnapd is busy\n",
            InstallationName::snap_removal(w.now_s)
        )));
        converge_files(&mut w);
        assert_eq!(
            done(next(&w)).to_string(),
            "waiting bin-source: the etcd snap must not be removed by hand, or snapd deletes etcd's data; the charm could not remove it (snapd is busy), and retries tomorrow"
        );
        w.now_s += 86_400;
        assert_eq!(next(&w), Next::Do(Step::RemoveSnap));
        w.host.software.snap = Reading::Known(None);
        assert_eq!(next(&w), Next::Do(Step::ForgetRefusedUpgrade));
    }

    #[test]
    fn the_refusal_of_another_release_outlives_the_replaced_snap() {
        let new = Release::new("3.5.33", OTHER);
        let mut w = on_the_snap(std::slice::from_ref(&new));
        w.host.software.releases = wants(OTHER, std::slice::from_ref(&new)).host.software.releases;
        w.host.software.upgrade_refused = Some(RefusedUpgrade::parse(&format!("{new}\nit did not serve\n")));
        converge_files(&mut w);
        assert!(done(next(&w)).to_string().starts_with("blocked bin-source: it did not serve: "));
    }

    #[test]
    fn a_failed_release_leaves_the_snap_in_place() {
        let new = Release::new("3.5.33", OTHER);
        let mut w = on_the_snap(std::slice::from_ref(&new));
        w.host.software.upgrade_refused = Some(RefusedUpgrade::parse(&format!("{new}\nit did not serve\n")));
        converge_files(&mut w);
        assert_eq!(
            done(next(&w)).to_string(),
            "blocked bin-source: it did not serve: fix the cause and run juju run etcd/0 retry-change, reset \
             the option, or set a later release"
        );
        w.options.as_mut().unwrap().release = None;
        assert_eq!(next(&w), Next::Do(Step::ForgetRefusedUpgrade));
    }

    #[test]
    fn a_member_that_lost_its_data_joins_with_the_release_of_the_others() {
        let new = Release::new("3.5.33", OTHER);
        let mut w = wants(OTHER, std::slice::from_ref(&new));
        w.peers.units.values_mut().for_each(|peer| peer.record.version = "3.5.33".parse().ok());
        (w.host.disk.data, w.host.server.service, w.etcd.own_server) =
            (Data::Empty, Service::Stopped, OwnServer::Down);
        w.etcd.membership = Membership::Confirmed([1, 2].map(|number| member(number, false)).into());
        w.host.software.upgrade_refused = Some(RefusedUpgrade::parse(&format!("{new}\nit did not serve\n")));
        assert_eq!(next(&w), Next::Do(Step::SwitchRelease(new)));
        w.host.software.upgrade_refused = None;
        w.attempts.failed.insert(StepKind::SwitchRelease, "no space left on device".into());
        assert!(done(next(&w)).to_string().starts_with("blocked bin-source: no space left on device; "));
    }

    #[test]
    fn an_unsupported_release_is_reported_and_not_installed() {
        let refusals = [
            ("3.3.27", "bin-source: 3.3.27 is older than the installed 3.4"),
            ("3.6.1", "bin-source: 3.6.1 skips 3.5: set a release of 3.5 first"),
        ];
        for (version, why) in refusals {
            let w = wants(OTHER, &[Release::new(version, OTHER)]);
            let told = release_blocker(&w, w.options.as_ref().unwrap()).unwrap().status().to_string();
            assert!(told.starts_with(&format!("blocked {why}")), "{told}");
            assert!(!matches!(next(&w), Next::Do(Step::SwitchRelease(_))));
        }
    }

    #[test]
    fn a_failed_release_is_not_tried_again_until_another_is_set() {
        let new = Release::new("3.5.16", OTHER);
        let mut w = wants(OTHER, std::slice::from_ref(&new));
        w.host.software.upgrade_refused = Some(RefusedUpgrade::parse(&format!("{new}\nit did not serve\n")));
        converge_files(&mut w);
        assert_eq!(
            done(next(&w)).to_string(),
            "blocked bin-source: it did not serve: fix the cause and run juju run etcd/0 retry-change, set \
             the previous release again, or set a later release"
        );
        assert!(replace_failed_release(&w).is_none());
        w.host.software.releases.current = Some(new);
        w.etcd.own_server = OwnServer::Down;
        assert_eq!(
            crate::decide::versions::goal::why_it_is_down(&w).unwrap(),
            "bin-source: it did not serve"
        );
        w.etcd.own_server = wants(OTHER, &[]).etcd.own_server;
        let forgets = |w: &World| {
            crate::decide::versions::upgrade::follow_channel(w) == Some(Next::Do(Step::ForgetRefusedUpgrade))
        };
        assert!(forgets(&w), "it serves after all");
        w.juju.options = wants(SUM, &[]).juju.options;
        w.host.software.releases.current = Some(Release::new("3.4.23", SUM));
        assert!(forgets(&w), "another one is wanted");
    }

    #[test]
    fn the_first_failure_ends_the_roll_out() {
        let new = Release::new("3.5.16", OTHER);
        let mut first = wants(OTHER, std::slice::from_ref(&new));
        first.host.software.upgrade_refused = Some(RefusedUpgrade::parse(&format!("{new}\nit ended\n")));
        first.attempts.done.clear();
        assert_eq!(next(&first), Next::Do(Step::WarnOfRelease));

        let told = |wanted: &Release| {
            let mut w = wants(OTHER, std::slice::from_ref(wanted));
            w.peers.units.get_mut(&"etcd/2".parse().unwrap()).unwrap().record.refused_release =
                own_refusal(&first);
            converge_files(&mut w);
            next(&w)
        };
        let status = done(told(&new)).to_string();
        assert!(
            status.starts_with("blocked bin-source: not tried here, since it failed on etcd/2: it ended; ")
        );
        let later = Release::new("3.5.33", OTHER);
        assert_eq!(told(&later), Next::Do(Step::SwitchRelease(later)));
    }

    #[test]
    fn no_release_is_installed_beside_the_debian_package() {
        for mut w in [wants(OTHER, &[]), settled(0, &[member(0, false)]), crate::rig::worlds::first_hook(0)] {
            w.host.software.package = true;
            use crate::reason::StartReason::{DebianPackage, StrayPackage};
            let answer = next(&w);
            assert!(
                matches!(answer, Next::Done(Reason::Start(DebianPackage | StrayPackage { .. }))),
                "{answer:?}"
            );
        }
    }

    #[test]
    fn the_table_names_the_cause_of_a_failed_download() {
        use crate::reason::DownloadFault;
        let mut w = wants(OTHER, &[]);
        w.attempts.failed.insert(StepKind::PrepareRelease, "cannot download; check it ".repeat(9));
        converge_files(&mut w);
        w.attempts.download_fault = Some(DownloadFault::UnknownVersion("3.6.61".parse().unwrap()));
        assert_eq!(
            done(next(&w)).summary.unwrap(),
            "bin-source: there is no etcd release 3.6.61; correct bin-source"
        );
        w.host.software.releases.current = None;
        w.attempts.download_fault = Some(DownloadFault::GitHub("3.6.16".parse().unwrap()));
        assert_eq!(
            done(next(&w)).summary.unwrap(),
            "Cannot install etcd: cannot download etcd 3.6.16 from GitHub; check the proxy"
        );
    }
}
