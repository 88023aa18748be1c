//! The shortcut for a consumer's unit that joins, changes or departs on `db` or `proxy`.
//!
//! The charm reads neither such units nor their databags, so their hooks rarely bring news. There can be hundreds in a
//! row, and beside a lost member each full run would hold the machine's lock for up to a minute. The shortcut asks
//! etcd nothing and leaves the status as it is.

use etcd_charm_ports::clock;
use etcd_charm_ports::juju::{Answers, Context, RelationId, Tools};
use etcd_charm_rules::event::Event;
use etcd_charm_rules::relations::{Endpoint, db};
use serde::{Deserialize, Serialize};

use crate::observe;

/// A long queue of these hooks delays `update-status`, so after this time one of them runs in full.
const AGE_MAX_MS: u64 = 300_000;

const ENDPOINTS: [Endpoint; 2] = [Endpoint::Db, Endpoint::Proxy];
const HOOK_SUFFIXES: [&str; 3] = ["-relation-joined", "-relation-changed", "-relation-departed"];

/// A full run that has succeeded.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct FullRun {
    /// When it ended, in milliseconds since the boot.
    ended_ms: u64,
    /// Its hook, if it has written something. Juju may discard those writes, and then runs the same hook again.
    writing_hook: Option<String>,
}

impl FullRun {
    /// The run of this hook, which ends now.
    pub fn ending(context: &Context, tools: &Tools) -> FullRun {
        let writing_hook = tools.has_written().then(|| identity(context));
        FullRun { ended_ms: clock::since_boot_ms(), writing_hook }
    }

    /// Whether this run is recent, and the given hook is not Juju's retry of it.
    fn covers(&self, context: &Context, now_ms: u64) -> bool {
        let is_recent = (self.ended_ms..self.ended_ms + AGE_MAX_MS).contains(&now_ms);
        is_recent && self.writing_hook != Some(identity(context))
    }
}

/// What stays the same when Juju retries a hook.
fn identity(context: &Context) -> String {
    format!("{} {:?}", context.hook, context.relation)
}

/// The relation of a hook that is about one of a consumer's units.
fn consumer_relation(context: &Context) -> Option<&RelationId> {
    let relation = context.relation.as_ref()?;
    let is_consumer = ENDPOINTS.iter().any(|endpoint| endpoint.name() == relation.id.endpoint());
    let is_unit_hook = HOOK_SUFFIXES.iter().any(|suffix| context.hook.ends_with(suffix));
    let is_departing = Event::of(context).is_leaving();
    (is_consumer && is_unit_hook && relation.remote_unit.is_some() && !is_departing).then_some(&relation.id)
}

/// Whether this hook can end at once, given the last full run and the answers that it has cached. If Juju does not
/// answer a question, the hook runs in full.
pub(super) async fn has_no_news(context: &Context, last: &FullRun, cached: &Answers, tools: &Tools) -> bool {
    let Some(relation) = consumer_relation(context) else { return false };
    last.covers(context, clock::since_boot_ms())
        && tools.relation_get_own(relation, &context.unit).await.is_ok_and(|bag| db::is_published(&bag))
        && tools.is_network_unchanged(relation, cached).await
        && observe::is_staying(&context.unit, tools).await
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::{FakeTools, Memory};
    use etcd_charm_rules::relations::Part;

    use super::*;

    const ADDRESS: &str = r#"echo '{"ingress-addresses":["10.0.0.1"]}'"#;

    /// A hook of etcd/0, from its name, its relation, its remote unit and its departing unit.
    fn hook(words: &str) -> Context {
        let words = Vec::from_iter(words.split(' '));
        let word = |index: usize| words.get(index).map(|word| (*word).to_owned());
        let vars = |name: &str| match name {
            "JUJU_UNIT_NAME" => Some("etcd/0".to_owned()),
            "JUJU_VERSION" => Some("3.6.0".to_owned()),
            "JUJU_CHARM_DIR" => Some("/charm".to_owned()),
            "JUJU_DISPATCH_PATH" => Some(format!("hooks/{}", words[0])),
            "JUJU_RELATION_ID" => word(1),
            "JUJU_REMOTE_UNIT" => word(2),
            "JUJU_DEPARTING_UNIT" => word(3),
            _ => None,
        };
        Context::parse(vars, "dispatch").unwrap()
    }

    fn juju() -> FakeTools {
        FakeTools::new()
            .tool("relation-get", r#"echo '{"client_cert":"pem"}'"#)
            .tool("relation-set", "cat >/dev/null")
            .tool("network-get", ADDRESS)
            .tool("goal-state", r#"echo '{"units":{"etcd/0":{"status":"blocked"}}}'"#)
    }

    /// A full run of this hook, which has read the relations `db:7` and `proxy:8`.
    async fn full_run(words: &str, writes: bool) -> (FullRun, Answers) {
        let (context, juju) = (hook(words), juju());
        let tools = juju.tools().remembering(Memory::new(&context, Answers::default(), false));
        for id in ["db:7", "proxy:8"].map(|id| id.parse::<RelationId>().unwrap()) {
            tools.network(id.endpoint(), Some(&id)).await.unwrap();
            if writes {
                tools.relation_set(&id, &[("version".to_owned(), None)].into()).await.unwrap();
            }
        }
        (FullRun::ending(&context, &tools), tools.answers().0)
    }

    async fn is_skipped(words: &str, (last, cached): &(FullRun, Answers), juju: FakeTools) -> bool {
        has_no_news(&hook(words), last, cached, &juju.tools()).await
    }

    #[test]
    fn the_charm_reads_nothing_from_the_consumers_on_these_endpoints() {
        for endpoint in ENDPOINTS {
            assert_eq!(endpoint.description().reads, [Part::Ingress], "{endpoint:?}");
        }
    }

    #[tokio::test]
    async fn only_a_hook_about_a_unit_of_a_known_consumer_is_skipped() {
        let last = full_run("config-changed", false).await;
        for (words, expected) in [
            ("db-relation-joined db:7 worker/3", true),
            ("db-relation-changed db:7 worker/3", true),
            ("db-relation-departed db:7 worker/3 worker/3", true),
            ("proxy-relation-joined proxy:8 worker/3", true),
            ("db-relation-departed db:7 worker/3 etcd/0", false),
            ("db-relation-joined db:9 other/0", false),
            ("db-relation-created db:7", false),
            ("db-relation-changed db:7", false),
            ("db-relation-broken db:7", false),
            ("cluster-relation-changed cluster:0 etcd/1", false),
            ("update-status", false),
        ] {
            assert_eq!(is_skipped(words, &last, juju()).await, expected, "{words}");
        }
    }

    #[tokio::test]
    async fn any_news_or_failure_from_juju_causes_a_full_run() {
        let last = full_run("config-changed", false).await;
        for (tool, script) in [
            ("relation-get", r#"echo '{"ingress-address":"10.0.0.1"}'"#),
            ("relation-get", "exit 1"),
            ("network-get", r#"echo '{"ingress-addresses":["203.0.113.5"]}'"#),
            ("network-get", "exit 1"),
            ("goal-state", r#"echo '{"units":{"etcd/0":{"status":"dying"}}}'"#),
            ("goal-state", r#"echo '{"units":{}}'"#),
            ("goal-state", "exit 1"),
        ] {
            let juju = juju().tool(tool, script);
            assert!(!is_skipped("db-relation-joined db:7 worker/3", &last, juju).await, "{tool}: {script}");
        }
    }

    #[tokio::test]
    async fn the_retry_of_a_hook_whose_writes_juju_has_discarded_runs_in_full() {
        let joined = "db-relation-joined db:7 worker/3";
        assert!(is_skipped(joined, &full_run(joined, false).await, juju()).await);
        let wrote = full_run(joined, true).await;
        assert!(!is_skipped(joined, &wrote, juju()).await);
        for other in ["db-relation-changed db:7 worker/3", "db-relation-joined db:7 worker/4"] {
            assert!(is_skipped(other, &wrote, juju()).await, "{other}");
        }
    }

    #[test]
    fn a_full_run_covers_five_minutes() {
        let last = FullRun { ended_ms: 1000, writing_hook: None };
        let covers = |now_ms| last.covers(&hook("db-relation-joined db:7 worker/3"), now_ms);
        assert_eq!([999, 1000, 300_999, 301_000].map(covers), [false, true, true, false]);
    }
}
