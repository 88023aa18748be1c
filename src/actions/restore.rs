//! `restore`: replaces the cluster's data with the `snapshot` resource.
//!
//! Everything is first checked and built beside the running server. Then the data is swapped, with a journal
//! that lets any later run finish or undo it. Once the restored member serves, the other units are told and
//! rejoin on their own.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use super::cluster::{current_world, insist, own_client};
use super::parameters::Parameters;
use super::report::{HOME, Report, Results, tell, why_half_done};
use crate::clock;
use crate::data::backup::{self, Progress};
use crate::data::restoring::archive::{self, Content};
use crate::data::restoring::{swap, v2, v3, versions};
use crate::decide;
use crate::etcd::{ClusterId, OnDisk};
use crate::event::Event;
use crate::host::directory::Workshop;
use crate::host::{self, files};
use crate::juju::{Context, Tools};
use crate::observe::{self, Local};
use crate::paths;
use crate::reconcile;
use crate::state::recovery::Recovery;
use crate::state::restore::{Journal, Phase};
use crate::world::{ConfigFile, Data, Membership};

/// Bytes that a restored member needs besides its database: etcd allocates 64 MB for its log at once.
const BESIDE: u64 = 96 << 20;
/// Bytes per second that even a slow disk manages.
const SLOWEST: u64 = 1 << 20;

/// What is restored, and where.
struct Plan {
    name: String,
    peer_url: String,
    token: String,
    serves_v2: bool,
}

pub(super) async fn run(context: &Context, parameters: &Parameters, tools: &Tools) -> Result<Report> {
    if !tools.is_leader().await.context("cannot ask Juju who is leader")? {
        bail!("this unit is not the leader: run restore on the leader, which juju status marks with *");
    }
    finish_interrupted(context, tools).await?;
    let resource = resource(context.unit.application(), tools).await?;
    let mut look = observe::local().await?;
    let from_nothing = look.host.data == Data::Empty;
    if from_nothing {
        look.host.config = Some(ConfigFile::new(file_for_nothing(context, tools).await?));
    }
    let plan = plan(&look)?;
    let may_lack_digest = parameters.flag("skip-hash-check")?;
    let home = Path::new(&look.host.place.data).join(swap::WORKSHOP);
    let workshop = Workshop::open(&home).with_context(|| format!("cannot create {}", home.display()))?;
    let (database, data) = (workshop.path().join(archive::DATABASE), workshop.path().join("data"));
    let content = extract(resource, workshop.path().to_owned(), may_lack_digest).await?;
    if let Content::Database(_) = content {
        versions::check(&database, look.host.installed_version().as_ref())?;
    }
    let bytes = content.bytes();
    tell(tools, &format!("the snapshot is valid: {} MiB; building the new data directory", bytes >> 20))
        .await;
    let user = look.host.credentials.as_ref().and_then(|own| own.user());
    let member = v3::Member {
        programs: &host::etcd_programs(),
        name: &plan.name,
        peer_url: &plan.peer_url,
        token: &plan.token,
        user: user.as_deref(),
        revision: i64::try_from(clock::now_s())? * 1_000_000,
        patience: patience(bytes),
    };
    let warning = match &content {
        Content::Database(_) => {
            v3::build(&member, &database, &data).await?;
            None
        }
        Content::V2Store { .. } => {
            build_v2(&look, &plan, &member, (&workshop.path().join(archive::V2_STORE), &data)).await?;
            Some("only the v2 keys, and the v3 keys that the backup contains, were restored")
        }
    };
    let saved = if from_nothing { None } else { save_old_data(&look, parameters, tools).await? };
    let kept = exchange(&look, plan.token, bytes, &data, tools).await?;
    // Otherwise the unit's status would count it as old data.
    drop(workshop);
    tell_others(context, tools).await?;
    let mut results = Results::from([
        ("restore.db-size-bytes".to_owned(), bytes.to_string()),
        ("restore.hash-checked".to_owned(), content.is_proved().to_string()),
        ("restore.revision-bumped".to_owned(), true.to_string()),
    ]);
    let optional = [
        ("restore.old-data", (!from_nothing).then(|| kept.display().to_string())),
        ("restore.backup", saved.map(|saved| saved.display().to_string())),
        ("restore.warning", warning.map(str::to_owned)),
    ];
    results.extend(optional.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
    Ok(Report::of(results))
}

/// Finishes or undoes an earlier restore or recovery. If that has put other data into service, Juju only
/// learns of it when this action ends; until then its mark must stay, since it alone identifies the data.
async fn finish_interrupted(context: &Context, tools: &Tools) -> Result<()> {
    let is_open = || Ok::<_, anyhow::Error>(Journal::read()?.is_some() || Recovery::read()?.is_some());
    if !is_open()? {
        return Ok(());
    }
    tell(tools, "finishing or undoing an interrupted operation").await;
    reconcile::run(context, Event::Look("restore".to_owned()), tools).await?;
    ensure!(
        !is_open()?,
        "an interrupted restore or recovery had to be finished first: check this unit's status and data, then run restore again if you still need it"
    );
    Ok(())
}

/// The restored data is in effect, unless this unit has stopped being the leader or is being removed: then it
/// cannot tell the others, so this run has put the previous data back, or the next hook will.
async fn tell_others(context: &Context, tools: &Tools) -> Result<()> {
    reconcile::run(context, Event::Look("restore".to_owned()), tools)
        .await
        .context("the data is restored, but the other units could not be notified: they rejoin after this unit's next hook")?;
    let leads = tools.is_leader().await.context("cannot ask Juju who is leader")?;
    check_in_effect(Journal::read()?.as_ref(), leads)
}

fn check_in_effect(journal: Option<&Journal>, leads: bool) -> Result<()> {
    ensure!(
        leads && journal.is_some_and(|journal| journal.phase == Phase::Restored),
        "this unit is no longer the leader or is being removed, so the previous data is put back: run restore on the leader, which juju status marks with *"
    );
    Ok(())
}

async fn resource(application: &str, tools: &Tools) -> Result<PathBuf> {
    tools.resource("snapshot").await.with_context(|| {
        format!(
            "no snapshot is attached, or the file is empty: juju attach-resource {application} snapshot=FILE.gz, then run restore again"
        )
    })
}

/// Nothing changes unless all of this holds.
fn plan(look: &Local) -> Result<Plan> {
    if let Some(why) = why_half_done(&look.host) {
        bail!(why);
    }
    let config = look.host.config.as_ref().map(ConfigFile::parsed).transpose()?;
    let config =
        config.context("this unit has never run etcd: wait until it is active, then run restore again")?;
    if !matches!(look.host.data, Data::Present | Data::Empty) {
        bail!("the data on this unit is damaged or cannot be read: see its status, then run restore again");
    }
    if look.host.place.log.is_some() || !Journal::can_be_in(Path::new(&look.host.place.data)) {
        bail!(
            "etcd's data is in {}: wait until the charm has moved it to its usual place, then run restore again",
            look.host.place
        );
    }
    // Without a quorum a learner never votes.
    if let Membership::Confirmed(members) = &look.etcd.membership
        && let Some(learner) = members.iter().find(|member| member.learner)
    {
        let joining = format!("member {}", learner.id);
        let name = if learner.is_started() { &learner.name } else { &joining };
        bail!("{name} is joining: wait until it votes, then run restore again");
    }
    let OnDisk { name, initial_advertise_peer_urls, enable_v2: serves_v2, .. } = config.clone();
    let peer_url = initial_advertise_peer_urls.into_iter().next();
    Ok(Plan {
        name: name.context("cannot find this member's name in etcd's configuration")?,
        peer_url: peer_url.context("cannot find this member's peer URL in etcd's configuration")?,
        token: uuid::Uuid::new_v4().simple().to_string(),
        serves_v2,
    })
}

/// Returns etcd's configuration for a restore on a unit without data. That is allowed only if no unit has any
/// of the cluster's data left.
async fn file_for_nothing(context: &Context, tools: &Tools) -> Result<String> {
    let facts = observe::facts(context, Event::Action("restore".to_owned()), tools).await?;
    let world = current_world(&facts, tools).await?;
    if world.peers.cluster.cluster.is_some()
        && let Some((unit, why)) = decide::who_may_have_data(&world)
    {
        bail!(
            "this unit has no data, and {unit} may have some: {why}; bring it back, or remove it if it is lost for good (juju remove-unit {unit} --force), then run restore again"
        );
    }
    if !decide::is_all_lost(&world) {
        bail!("this unit has no member: wait until it is active, then run restore again");
    }
    decide::first_file(&world).context("this unit has no address, or an option is invalid: see its status")
}

/// The disk must hold the database twice: as received and as restored.
async fn extract(resource: PathBuf, into: PathBuf, may_lack_digest: bool) -> Result<Content> {
    let free = files::free_bytes(&into).context("cannot read the free disk space")?;
    let limit = free.saturating_sub(BESIDE) / 2;
    let extracting =
        tokio::task::spawn_blocking(move || archive::extract(&resource, &into, limit, may_lack_digest));
    extracting.await?
}

/// Time for a step that reads or writes `bytes`.
fn patience(bytes: u64) -> Duration {
    Duration::from_secs(120 + bytes / SLOWEST)
}

/// Like [`v3::build`], for a backup of the v2 store.
async fn build_v2(
    look: &Local,
    plan: &Plan,
    member: &v2::Member<'_>,
    (backup, data): (&Path, &Path),
) -> Result<()> {
    if let Some(why) = look.host.installed_version().as_ref().and_then(versions::why_no_v2) {
        bail!(why);
    }
    ensure!(
        plan.serves_v2,
        "the archive contains a backup of v2 keys, which this etcd does not serve: set enable_v2=true, wait until the unit is active, then run restore again"
    );
    let (cluster, _) = v2::rebuild(member, backup, data).await?;
    // Its members would be indistinguishable from those of the cluster that it replaces.
    ensure!(
        old_cluster(look) != Some(cluster),
        "the backup of v2 keys was taken from this cluster, and etcd 3.5 cannot give it a new identity: deploy a new application with enable_v2=true and restore it there"
    );
    Ok(())
}

/// The cluster that is about to be replaced, according to its server or, if that does not answer, to its log.
fn old_cluster(look: &Local) -> Option<ClusterId> {
    let served = look.etcd.own_server.status().map(|status| status.cluster);
    served.or(look.host.identity.map(|identity| identity.cluster))
}

/// `skip-backup=false`: first saves a snapshot of the data that is about to be replaced.
async fn save_old_data(look: &Local, parameters: &Parameters, tools: &Tools) -> Result<Option<PathBuf>> {
    if parameters.flag_or("skip-backup", true)? {
        return Ok(None);
    }
    let target = parameters.directory("target", HOME)?;
    let client = own_client(&look.host, None).await.context(
        "cannot save the old data: etcd does not answer; with skip-backup=true it is still kept beside the new data",
    )?;
    tell(tools, &format!("saving the current data in {}", target.display())).await;
    let saved = backup::save(&client, &target, clock::now_s(), &Progress::default()).await?;
    Ok(Some(saved.path))
}

/// Returns the name under which the old data is kept.
async fn exchange(
    look: &Local,
    token: String,
    bytes: u64,
    restored: &Path,
    tools: &Tools,
) -> Result<PathBuf> {
    let old_cluster = old_cluster(look).map(|cluster| cluster.to_string());
    let kept = backup::name_before("restore", Path::new(&look.host.place.data), clock::now_s())?;
    let journal = Journal {
        phase: Phase::Swapping,
        kept: kept.clone(),
        old_cluster,
        token,
        restored: None,
        from_nothing: look.host.data == Data::Empty,
    };
    journal.write()?;
    tell(tools, "swapping the data and starting etcd on it").await;
    match put_into_service(look, &journal, restored, bytes).await {
        Ok(cluster) => {
            journal.accept(cluster)?;
            Ok(kept)
        }
        Err(error) => {
            let outcome = match swap::go_back(&journal).await {
                Ok(()) if journal.from_nothing => "this unit has no data, as before".to_owned(),
                Ok(()) => "the old data is back and etcd runs on it".to_owned(),
                Err(trouble) => format!(
                    "putting the old data back failed too ({trouble:#}): it is in {}, and the next hook will retry",
                    kept.display()
                ),
            };
            Err(error.context(format!("cannot restore; {outcome}")))
        }
    }
}

async fn put_into_service(look: &Local, journal: &Journal, restored: &Path, bytes: u64) -> Result<ClusterId> {
    swap::stop().await?;
    if journal.from_nothing {
        let file = look.host.config_text().unwrap_or_default();
        files::write_atomic(format!("{}/etcd.conf.yml", paths::COMMON), file.as_bytes(), 0o600)
            .context("cannot write etcd's configuration")?;
    }
    swap::exchange(&journal.kept, &restored.join("member"))?;
    swap::start().await?;
    let served =
        insist(patience(bytes), async || swap::restored(&own_client(&look.host, None).await?, journal).await);
    served.await.context("etcd does not serve the restored data")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::worlds::{CLUSTER, member, settled, three};
    use crate::etcd::{Identity, MemberId};
    use crate::host::Installed;
    use crate::juju::FakeTools;
    use crate::state::installation::Installation;
    use crate::state::upgrade::PendingUpgrade;
    use crate::world::OwnServer;

    /// snapd may be copying the data, and a rollback would mistake the restored data for the old etcd's.
    #[test]
    fn nothing_is_restored_while_etcd_is_being_replaced() {
        let w = settled(0, &three());
        let mut look = Local { host: w.host, etcd: w.etcd };
        let why = |look: &Local| plan(look).err().map(|error| error.to_string());
        assert_eq!(why(&look), None);
        let old = Installed { revision: "230".into(), version: "3.4.23".into() };
        look.host.pending_upgrade =
            Some(PendingUpgrade::new(&Installation::Channel("3.5/stable".parse().unwrap()), old, None));
        assert!(why(&look).unwrap().starts_with("an upgrade of etcd has not finished on this unit"));
    }

    #[test]
    fn a_joining_member_delays_a_restore_only_while_it_can_be_promoted() {
        let members = vec![member(0, false), member(1, false), member(2, true)];
        let w = settled(0, &members);
        let mut look = Local { host: w.host, etcd: w.etcd };
        assert!(plan(&look).err().unwrap().to_string().starts_with("etcd2 is joining"));
        look.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: members };
        assert!(plan(&look).is_ok());
    }

    /// A backup of v2 keys from this very cluster is refused before the server is stopped.
    #[test]
    fn the_replaced_cluster_is_known_even_if_its_server_is_silent() {
        let w = settled(0, &three());
        let mut look = Local { host: w.host, etcd: w.etcd };
        assert_eq!(old_cluster(&look), Some(CLUSTER));
        look.etcd.own_server = OwnServer::Silent("it waits for its quorum".into());
        assert_eq!(old_cluster(&look), None);
        look.host.identity = Some(Identity { member: MemberId(7), cluster: CLUSTER });
        assert_eq!(old_cluster(&look), Some(CLUSTER));
    }

    #[test]
    fn a_restore_that_a_new_leader_undoes_has_failed() {
        let text = r#"{"phase": "restored", "kept": "member.1", "old_cluster": null, "token": "t"}"#;
        let journal: Journal = serde_json::from_str(text).unwrap();
        assert!(check_in_effect(Some(&journal), true).is_ok());
        for (journal, leads) in [(None, true), (Some(&journal), false)] {
            let told = check_in_effect(journal, leads).unwrap_err().to_string();
            assert!(told.contains("run restore on the leader"), "{told}");
        }
    }

    #[tokio::test]
    async fn the_suggested_command_names_this_application() {
        let fake = FakeTools::new().tool("resource-get", "exit 1");
        let error = resource("backup", &fake.tools()).await.unwrap_err().to_string();
        assert!(error.contains("juju attach-resource backup snapshot="), "{error}");
    }
}
