//! The commands and their options. The comments here are the text of `--help`.

use std::ffi::OsString;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Parser};
use etcd_charm_rules::options::typed;

use crate::restore::refusal::BadRequest;
use crate::restore::target::{LATEST, Target, Until, backup_id};
use crate::time::Timestamp;

const OVERVIEW: &str = "\
Examples:
  etcd-backupctl list s3://etcd-backups/prod
  etcd-backupctl restore /srv/backups --identity backup.key --output snapshot.db

Environment:
  s3://  AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
         Optional: AWS_SESSION_TOKEN, AWS_REGION, AWS_ENDPOINT_URL and AWS_CA_BUNDLE
  az://  AZURE_STORAGE_ACCOUNT with either AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN
         Optional: AZURE_STORAGE_SERVICE_ENDPOINT
         Or set only AZURE_STORAGE_CONNECTION_STRING

Exit codes:
  0    success
  1    the backup store cannot be read, or the output cannot be written
  2    an argument, environment variable or private key is missing or invalid, or STORE has no backups
  3    the backups are damaged or too old, or do not contain the requested state or key
  130  interrupted by Ctrl-C; for other signals, 128 plus the signal number";

const LIST: &str = "\
Examples:
  etcd-backupctl list s3://etcd-backups/prod
  etcd-backupctl list /srv/backups --json | jq -r '.sources[].name'";

const VERIFY: &str = "\
Examples:
  etcd-backupctl verify az://backups --identity backup.key
  etcd-backupctl verify /srv/copy --checksums-only --max-age 8h";

const LIST_CHANGES: &str = "\
Examples:
  etcd-backupctl list-changes /srv/backups --since 2d --namespace shop
  etcd-backupctl list-changes s3://etcd-backups --identity backup.key --key /shop/mode";

const GET: &str = "\
Examples:
  etcd-backupctl get /srv/backups --key /shop/settings --time '30m ago' | jq .
  etcd-backupctl get s3://etcd-backups -i backup.key --key /registry/deployments/shop/web --revision 15 | auger decode";

const RESTORE: &str = "\
Examples:
  etcd-backupctl restore /srv/backups --output snapshot.db
  etcd-backupctl restore s3://etcd-backups --identity backup.key --time 2026-12-26T05:00:00Z --dry-run";

/// Reads the etcd charm's backups without Juju or etcd. It never modifies a backup store or a cluster.
#[derive(Parser)]
#[command(name = super::NAME, version, after_help = OVERVIEW)]
pub(super) enum Command {
    /// Show the full backups, and the revisions and times that can be restored
    #[command(after_help = LIST)]
    List(List),
    /// Download, decrypt and check the backups, and look for gaps in the change log
    #[command(after_help = VERIFY)]
    Verify(Verify),
    /// Show which keys have changed, and the last revision before each likely mistake
    #[command(after_help = LIST_CHANGES)]
    ListChanges(ListChanges),
    /// Write one key's value to standard output (by default, the last value in the backups)
    #[command(after_help = GET)]
    Get(Get),
    /// Write a snapshot file for `etcdutl snapshot restore` (by default, of the latest state)
    #[command(after_help = RESTORE)]
    Restore(Restore),
}

impl Command {
    pub fn store(&self) -> &StoreOptions {
        match self {
            Command::List(given) => &given.store,
            Command::Verify(given) => &given.store,
            Command::ListChanges(given) => &given.store,
            Command::Get(given) => &given.store,
            Command::Restore(given) => &given.store,
        }
    }
}

#[derive(Args)]
pub(super) struct StoreOptions {
    /// The backup store: a directory, s3://BUCKET/PATH or az://CONTAINER/PATH
    #[arg(value_name = "STORE")]
    pub address: String,
    /// The application's folder in the backup store; needed if the store has several
    #[arg(long, value_name = "NAME")]
    pub source: Option<String>,
    /// A file with one or more age private keys, to decrypt encrypted backups. Can be repeated
    #[arg(short, long, value_name = "FILE")]
    pub identity: Vec<String>,
}

#[derive(Args)]
pub(super) struct List {
    #[command(flatten)]
    pub store: StoreOptions,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub(super) struct Verify {
    #[command(flatten)]
    pub store: StoreOptions,
    /// Check only this full backup (an ID or `latest`) and the change log up to the next full backup
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub backup: Option<String>,
    /// Check that no object is missing and that all checksums match, without decrypting. Needs no private key
    #[arg(long, conflicts_with = "identity")]
    pub checksums_only: bool,
    /// Fail if the newest restorable data is older than this, such as 8h. An idle cluster adds only full backups, so
    /// allow for the interval of backup_schedule (6h by default) plus the time between copies
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub max_age: Option<Duration>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub(super) struct ListChanges {
    #[command(flatten)]
    pub store: StoreOptions,
    /// Start of the period: how long ago (such as 30m), or a time with a time zone
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub since: String,
    /// End of the period, in the same format as --since (default: now)
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Show only objects in this Kubernetes namespace
    #[arg(long)]
    pub namespace: Option<String>,
    /// Show only keys with this prefix. With --namespace, set it to the API server's --etcd-prefix
    #[arg(long)]
    pub prefix: Option<String>,
    /// Show every change to this key
    #[arg(long, conflicts_with_all = ["namespace", "prefix"])]
    pub key: Option<String>,
}

#[derive(Args)]
pub(super) struct StateOptions {
    /// Use the state at this time: a time with a time zone, or a relative time such as '30m ago'
    #[arg(long, conflicts_with = "revision")]
    pub time: Option<String>,
    /// Use the state at this revision (a number or `latest`)
    #[arg(long, value_name = "N", value_parser = revision)]
    pub revision: Option<Until>,
    /// Use this full backup (an ID or `latest`). With --time or --revision, start from this backup
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub backup: Option<String>,
}

impl StateOptions {
    pub fn target(&self, now: Timestamp) -> Result<Target, BadRequest> {
        let until = match (&self.time, self.revision) {
            (Some(time), _) => Until::time(time, now)?,
            (None, Some(revision)) => revision,
            (None, None) if self.backup.is_some() => Until::Backup,
            (None, None) => Until::End,
        };
        Ok(Target { until, backup: backup_id(self.backup.as_deref().unwrap_or_default())? })
    }
}

#[derive(Args)]
pub(super) struct Get {
    #[command(flatten)]
    pub store: StoreOptions,
    /// The key to read
    #[arg(long)]
    pub key: OsString,
    #[command(flatten)]
    pub state: StateOptions,
}

#[derive(Args)]
pub(super) struct Restore {
    #[command(flatten)]
    pub store: StoreOptions,
    #[command(flatten)]
    pub state: StateOptions,
    /// The snapshot file to create. It is not encrypted
    #[arg(short, long, value_name = "FILE", required_unless_present = "dry_run")]
    pub output: Option<String>,
    /// Write no snapshot; show what would be restored and the command to restore it
    #[arg(long)]
    pub dry_run: bool,
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    typed::duration(text).filter(|age| !age.is_zero()).ok_or("accepted: a duration such as 30m, 8h or 2d")
}

fn revision(text: &str) -> Result<Until, &'static str> {
    match text.parse() {
        Ok(number @ 1..) => Ok(Until::Revision(number)),
        _ if text.eq_ignore_ascii_case(LATEST) => Ok(Until::End),
        _ => Err("accepted: a revision number (1 or higher), or latest"),
    }
}

#[test]
fn every_example_is_a_valid_command() {
    for help in [OVERVIEW, LIST, VERIFY, LIST_CHANGES, GET, RESTORE] {
        for example in help.lines().skip(1).take(2) {
            let words = shlex::split(example.split('|').next().unwrap()).unwrap();
            assert!(Command::try_parse_from(words).is_ok(), "{example}");
        }
    }
}
