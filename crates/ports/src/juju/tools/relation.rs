//! Relations: which ones exist, their units, and their databags. Databag writes take effect only when the
//! hook succeeds, but this unit's own reads see them at once.

use super::{Changes, Databag, ToolError, Tools, finish, parse};
use crate::juju::memory::WRITTEN_BY_JUJU;
use crate::juju::names::{RelationId, UnitName};

impl Tools {
    /// The relations of an endpoint, by number. Empty during `install`. Since Juju 3.4 a relation without any
    /// members left is omitted, although it can still be used by its id.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/relation-ids/>
    pub async fn relation_ids(&self, endpoint: &str) -> Result<Vec<RelationId>, ToolError> {
        self.ask("relation-ids", [endpoint], parse::names).await
    }

    /// The remote units, by number; for peers the other units, never this one.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/relation-list/>
    pub async fn relation_units(&self, id: &RelationId) -> Result<Vec<UnitName>, ToolError> {
        self.ask("relation-list", ["-r", &id.to_string()], parse::names).await
    }

    /// The remote application's name; this application's own for peers.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/relation-list/>
    pub async fn relation_app(&self, id: &RelationId) -> Result<Option<String>, ToolError> {
        let name: Option<String> =
            self.ask("relation-list", ["-r", &id.to_string(), "--app"], parse::typed).await?;
        Ok(name.filter(|name| !name.is_empty()))
    }

    /// A unit's databag. It remains readable after the unit has departed, as long as the relation exists.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/relation-get/>
    pub async fn relation_get(&self, id: &RelationId, unit: &UnitName) -> Result<Databag, ToolError> {
        self.ask("relation-get", ["-r", &id.to_string(), "-", &unit.to_string()], parse::strings).await
    }

    /// This unit's own databag, without the keys that Juju itself writes there.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/relation-get/>
    pub async fn relation_get_own(&self, id: &RelationId, own: &UnitName) -> Result<Databag, ToolError> {
        let mut bag = self.relation_get(id, own).await?;
        bag.retain(|key, _| !WRITTEN_BY_JUJU.contains(&key.as_str()));
        Ok(bag)
    }

    /// An application's databag. Outside the peer relation only the leader may read its own application's: up
    /// to Juju 3.6 others get "permission denied".
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/relation-get/>
    pub async fn relation_get_app(&self, id: &RelationId, application: &str) -> Result<Databag, ToolError> {
        self.ask("relation-get", ["-r", &id.to_string(), "--app", "-", application], parse::strings).await
    }

    /// Changes this unit's databag; `None` removes a key, and so does an empty value.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/relation-set/>
    pub async fn relation_set(&self, id: &RelationId, changes: &Changes) -> Result<(), ToolError> {
        self.remember(|memory| memory.write_databag(id));
        self.write_databag(id, &[], changes).await
    }

    /// Changes this application's databag; only the leader may.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/relation-set/>
    pub async fn relation_set_app(&self, id: &RelationId, changes: &Changes) -> Result<(), ToolError> {
        self.remember(|memory| memory.write_application(id));
        self.write_databag(id, &["--app"], changes).await
    }

    /// Through standard input: arguments would be visible in the process list, limited to 128 KiB, and
    /// trimmed.
    async fn write_databag(
        &self,
        id: &RelationId,
        whose: &[&str],
        changes: &Changes,
    ) -> Result<(), ToolError> {
        if changes.is_empty() {
            return Ok(());
        }
        let pairs = changes.iter().map(|(key, value)| (key.as_str(), value.as_deref().unwrap_or_default()));
        let run = self.run("relation-set").args(["-r", &id.to_string()]).args(whose).args(["--file", "-"]);
        finish("relation-set", run.stdin(parse::mapping(pairs))).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::super::fake::FakeTools;
    use super::*;

    fn id() -> RelationId {
        "cluster:3".parse().unwrap()
    }

    #[tokio::test]
    async fn relations_and_units_come_by_number() {
        // Juju sorts both as text.
        let fake = FakeTools::new().tool("relation-ids", r#"echo '["db:10","db:2"]'"#).tool(
            "relation-list",
            r#"case "$*" in *--app*) echo '"etcd"';; *) echo '["etcd/10","etcd/2"]';; esac"#,
        );
        let tools = fake.tools();
        let numbers: Vec<u64> =
            tools.relation_ids("db").await.unwrap().iter().map(RelationId::number).collect();
        assert_eq!(numbers, [2, 10]);
        let units = tools.relation_units(&id()).await.unwrap();
        assert_eq!(units.iter().map(UnitName::number).collect::<Vec<_>>(), [2, 10]);
        assert_eq!(tools.relation_app(&id()).await.unwrap().as_deref(), Some("etcd"));
        assert_eq!(
            fake.calls(),
            [
                "relation-ids|--format=json|db",
                "relation-list|--format=json|-r|cluster:3",
                "relation-list|--format=json|-r|cluster:3|--app",
            ]
        );
    }

    #[tokio::test]
    async fn databags_are_read_whole() {
        let fake =
            FakeTools::new().tool("relation-get", r#"echo '{"egress-subnets":"10.0.0.1/32","port":"2379"}'"#);
        let tools = fake.tools();
        let unit = tools.relation_get(&id(), &"etcd/2".parse().unwrap()).await.unwrap();
        assert_eq!(unit["port"], "2379");
        tools.relation_get_app(&id(), "etcd").await.unwrap();
        assert_eq!(
            fake.calls(),
            [
                "relation-get|--format=json|-r|cluster:3|-|etcd/2",
                "relation-get|--format=json|-r|cluster:3|--app|-|etcd",
            ]
        );
    }

    #[tokio::test]
    async fn databags_are_written_through_standard_input() {
        let fake = FakeTools::new().keeping_input("relation-set");
        let tools = fake.tools();
        let changes = Changes::from([
            ("client_key".to_owned(), Some("-----BEGIN\nx\n".to_owned())),
            ("gone".to_owned(), None),
        ]);
        tools.relation_set_app(&id(), &changes).await.unwrap();
        assert_eq!(fake.kept(), r#"{"client_key":"-----BEGIN\nx\n","gone":""}"#);
        tools.relation_set(&id(), &Changes::new()).await.unwrap();
        assert_eq!(fake.calls(), ["relation-set|-r|cluster:3|--app|--file|-"]);
    }

    #[tokio::test]
    async fn a_removed_relation_is_recognized() {
        let refusal = r#"echo 'ERROR invalid value "9" for option -r: relation not found' >&2; exit 2"#;
        let fake = FakeTools::new().tool("relation-list", refusal);
        assert!(fake.tools().relation_units(&id()).await.unwrap_err().is_not_found());
    }
}
