//! The checks of the backups.

use etcd_charm_ports::host::disk::human;
use etcd_charm_ports::plural::counted;
use etcd_charm_ports::times::{DAY_S, lasting};

use super::{Finding, Measured, MissingKey, Stored};
use crate::decide::backups;
use crate::world::backups::{Settings, ShortHistory, StoreLimit};
use crate::world::{Reading, World};

/// The operator's file with the private key, in the commands.
const KEY_FILE: &str = "backup.key";
/// For how long a drill counts, in seconds.
const DRILL_S: u64 = 14 * DAY_S;

/// The settings that the backup service really has.
fn settings(w: &World) -> Option<&Settings> {
    w.host.daemons.backups.as_ref()?.settings.as_ref()
}

fn without_store(w: &World) -> Finding {
    if backups::are_expected(w) || w.options.is_err() {
        return Finding::new("no backup store is in use yet").see_status(w);
    }
    Finding::new("there is no backup store; turn on the built-in store")
        .command(backups::built_in::enabling_command(&w.unit))
}

fn relate_bucket(w: &World) -> String {
    format!("juju integrate {} s3-integrator", w.unit.application())
}

pub(super) fn encrypted(w: &World, measured: &Measured) -> Option<Finding> {
    let encrypts = settings(w).is_some_and(|settings| !settings.recipients.is_empty());
    if !encrypts && w.options.as_ref().is_ok_and(|options| options.backups.recipients.is_empty()) {
        let finding =
            Finding::new("no encryption key is set; create one first, and keep it outside the model")
                .command(format!("age-keygen -o {KEY_FILE}"))
                .config(w, &format!("backup_recipients=$(age-keygen -y {KEY_FILE})"));
        return Some(finding);
    }
    Some(match &measured.stored {
        _ if settings(w).is_none() => without_store(w),
        _ if !encrypts => {
            Finding::new("the backup service does not have the encryption key yet").see_status(w)
        }
        Reading::Unknown(why) => Finding::new(format!("unknown: {why}")).run(w, "list-backups"),
        Reading::Known(Stored { plain: 0, encrypted: 0 }) => {
            Finding::new("there is no backup yet").run(w, "create-backup --wait=30m")
        }
        Reading::Known(Stored { plain: 0, .. }) => return None,
        Reading::Known(Stored { plain, encrypted }) => Finding::new(format!(
            "the backup store contains unencrypted objects ({plain} of {}); keep the store private until \
             they expire under backup_keep, backup_log_window and backup_retention",
            plain + encrypted
        )),
    })
}

pub(super) fn off_the_machines(w: &World, measured: &Measured) -> Option<Finding> {
    let Some(settings) = settings(w) else {
        if backups::are_expected(w) || w.options.is_err() {
            return Some(without_store(w));
        }
        let problem = "there is no backup store; deploy s3-integrator with a bucket, and relate it";
        return Some(Finding::new(problem).command(relate_bucket(w)));
    };
    if settings.location.is_built_in() {
        let problem = "the built-in store is on this machine, and is lost with it; set backup_directory to a \
            network share, or deploy s3-integrator with a bucket and relate it";
        return Some(Finding::new(problem).command(relate_bucket(w)));
    }
    let path = settings.location.directory()?;
    let problem = match &measured.is_store_shared {
        Reading::Known(true) => return None,
        Reading::Unknown(why) => return Some(Finding::new(format!("unknown: {path}: {why}"))),
        Reading::Known(false) => format!(
            "{path} is on this machine; set backup_directory to a network share, or deploy s3-integrator \
             with a bucket and switch to that bucket"
        ),
    };
    // The directory stays in use if there is no such application to relate.
    let reset = format!("juju config {} --reset backup_directory", w.unit.application());
    Some(Finding::new(problem).command(format!("{} && {reset}", relate_bucket(w))))
}

pub(super) fn taken(w: &World) -> Option<Finding> {
    let Some(service) = &w.host.daemons.backups else { return Some(without_store(w)) };
    // The diagnosis reports any trouble.
    let is_unconfirmed = service.trouble(w.now_s).is_none() && !service.is_well(w.now_s);
    let problem = "the backup service has not yet confirmed that recent writes are backed up";
    if is_unconfirmed {
        return Some(Finding::new(problem).run(w, "health"));
    }
    let report = service.report.as_ref().filter(|report| report.is_fresh(w.now_s))?;
    report.short_history.map(|history| short_history(w, history))
}

fn short_history(w: &World, history: ShortHistory) -> Finding {
    let (limit, remedy) = match history.limit {
        StoreLimit::Bytes(bytes) => {
            (format!("its limit of {}", human(bytes)), "give it a larger or emptier disk")
        }
        StoreLimit::Inodes => {
            ("the limit of the disk's inodes".to_owned(), "delete other files on that disk")
        }
    };
    let problem = format!(
        "the built-in store has reached {limit}, so it keeps only the last {} instead of backup_log_window; {remedy}, \
         or deploy s3-integrator with a bucket and relate it",
        lasting(history.length_s)
    );
    Finding::new(problem).command(relate_bucket(w))
}

pub(super) fn v2_keys(w: &World) -> Option<Finding> {
    let keys = w.etcd.v2_store.unprotected_keys()?;
    let problem = format!("{keys}; until they have moved to the v3 API, save them regularly");
    Some(Finding::new(problem).run(w, "snapshot keys-version=v2"))
}

pub(super) fn keys(w: &World, measured: &Measured) -> Option<Finding> {
    if let Some(error) = settings(w)?.key_file.as_ref().and_then(|file| file.error.as_ref()) {
        return Some(Finding::new(format!("backup_identity: {error}")));
    }
    if settings(w)?.keys.is_none() {
        // An operator who leaves the option empty keeps the private keys off the units on purpose.
        let is_set = w.options.as_ref().is_ok_and(|options| options.backups.identity.is_some());
        return is_set.then(|| Finding::new("the backup service has no private key").see_status(w));
    }
    let problem = match &measured.missing_keys {
        Reading::Known(missing) if missing.is_empty() => return None,
        Reading::Known(missing) => format!(
            "backup_identity lacks the private key for {}; add each missing key to its secret or file, and \
             keep the key until those backups have expired",
            missing.iter().map(describe_key).collect::<Vec<_>>().join(", and for ")
        ),
        Reading::Unknown(why) => format!("unknown: {why}"),
    };
    Some(Finding::new(problem).run(w, "list-backups"))
}

fn describe_key(key: &MissingKey) -> String {
    let backups = counted(key.backups, "full backup", "full backups");
    format!("{} (needed for {backups})", key.recipients.join(" or ").escape_debug())
}

pub(super) fn drilled(w: &World) -> Option<Finding> {
    let Some(settings) = settings(w) else { return Some(without_store(w)) };
    let report = w.host.daemons.backups.as_ref().and_then(|service| service.report.as_ref());
    let Some(report) = report.filter(|report| report.is_fresh(w.now_s)) else {
        return Some(
            Finding::new("unknown, because the backup service has not reported its state").run(w, "health"),
        );
    };
    if matches!(report.figures.drill, Some((at_s, true)) if w.now_s.saturating_sub(at_s) < DRILL_S) {
        return None;
    }
    if let Some(bytes) = report.drill_needs_memory_bytes {
        return Some(Finding::new(format!(
            "the restore drill waits until this machine has {} of memory available, which is as much as its member \
             uses; add memory, or stop other programs",
            human(bytes)
        )));
    }
    let problem = "no restore drill has passed in the last two weeks";
    if settings.recipients.is_empty() || settings.keys.is_some() {
        return Some(Finding::new(problem).run(w, "verify-backup --wait=30m"));
    }
    Some(without_private_key(w, problem))
}

fn without_private_key(w: &World, problem: &str) -> Finding {
    if w.options.as_ref().map_or(true, |options| options.backups.identity.is_some()) {
        return Finding::new(format!("{problem}, and the backup service has no private key")).see_status(w);
    }
    let problem = format!(
        "{problem}; specify the private key with identity= when you run verify-backup, or give the \
            key to the units"
    );
    if !w.version.has_user_secrets() {
        let path = format!("/root/{KEY_FILE}");
        return Finding::new(format!("{problem} as {path}")).config(w, &format!("backup_identity={path}"));
    }
    let application = w.unit.application();
    Finding::new(problem)
        .command(format!("secret=$(juju add-secret {application}-backup-key 'key#file={KEY_FILE}')"))
        .command(format!("juju grant-secret {application}-backup-key {application}"))
        .config(w, "backup_identity=$secret")
}
