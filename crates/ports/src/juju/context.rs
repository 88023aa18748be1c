//! Why and where Juju runs this program: the hook's environment, parsed once. No other part of the charm
//! reads the environment. An empty variable counts as missing, since Juju exports many of them empty.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use anyhow::{Context as _, Result, anyhow};

use super::names::{NameError, RelationId, UnitName};
use super::proxies::{self, Proxies};

/// The names of the action as which Juju runs a command of `juju exec --unit`. Juju 2.9 uses the second name.
const EXEC_ACTIONS: [&str; 2] = ["juju-exec", "juju-run"];

/// The variable in which the waking service passes its reason to the run that it starts.
pub(super) const WAKE_REASON: &str = "ETCD_CHARM_WAKE_REASON";

/// The agent's version, from `JUJU_VERSION`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{major}.{minor}.{patch}")]
pub struct JujuVersion {
    /// 3 in 3.6.26.
    pub major: u32,
    /// 6 in 3.6.26.
    pub minor: u32,
    /// 26 in 3.6.26; 0 for a pre-release without one.
    pub patch: u32,
}

impl JujuVersion {
    /// Whether `leader-get` and `leader-set` exist: removed in Juju 4.
    pub fn has_leader_settings(self) -> bool {
        self.major < 4
    }

    /// The program with which root runs a command in a unit's context on its machine.
    pub fn exec_program(self) -> &'static str {
        if self.major >= 3 { "/usr/bin/juju-exec" } else { "/usr/bin/juju-run" }
    }

    /// Whether the secret tools exist: since Juju 3.0.
    pub fn has_secrets(self) -> bool {
        self.major >= 3
    }

    /// Whether operators can add secrets: since Juju 3.3.
    pub fn has_user_secrets(self) -> bool {
        (self.major, self.minor) >= (3, 3)
    }

    /// Whether a unit tracks a revision of its own application's secret, and can refresh it: since Juju 3.1.7.
    pub fn tracks_own_secrets(self) -> bool {
        (self.major, self.minor, self.patch) >= (3, 1, 7)
    }

    /// Whether every change of an option runs `config-changed`. Juju 4.0 runs no hook after `juju config --reset`.
    pub fn announces_every_option(self) -> bool {
        (self.major, self.minor) != (4, 0)
    }

    /// Whether a secret's id can name its model, so that other models find it: since Juju 3.1.
    pub fn shares_secrets_across_models(self) -> bool {
        (self.major, self.minor) >= (3, 1)
    }
}

impl FromStr for JujuVersion {
    type Err = anyhow::Error;

    /// Accepts `3.6.26`, builds such as `2.9.52.1` and pre-releases such as `4.0-beta3` or `3.6-rc1.2`.
    fn from_str(text: &str) -> Result<JujuVersion> {
        let refused = || anyhow!("cannot read the Juju version `{text}`");
        let release = text.split('-').next().unwrap_or_default();
        let numbers: Vec<u32> =
            release.split('.').map(str::parse).collect::<Result<_, _>>().map_err(|_| refused())?;
        match numbers[..] {
            [major, minor] => Ok(JujuVersion { major, minor, patch: 0 }),
            [major, minor, patch, ..] => Ok(JujuVersion { major, minor, patch }),
            _ => Err(refused()),
        }
    }
}

/// The relation a relation hook is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelationContext {
    /// The relation.
    pub id: RelationId,
    /// The unit that caused the hook; missing in `-created`, `-broken` and changes of application data.
    pub remote_unit: Option<UnitName>,
    /// In `-departed`: the unit that departs, which may be this very unit.
    pub departing_unit: Option<UnitName>,
}

/// Everything Juju says about this run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Context {
    /// This unit.
    pub unit: UnitName,
    /// The agent's version.
    pub juju: JujuVersion,
    /// The directory of the unpacked charm; also the working directory.
    pub charm_dir: PathBuf,
    /// What Juju asked for, as a path (`hooks/NAME`, `actions/NAME`) or, before Juju 2.8 and if this program
    /// was run by its link, as a bare hook name; empty in `juju exec`.
    pub hook: String,
    /// The name of one of the charm's actions. The action as which Juju runs `juju exec` does not count.
    pub action_name: Option<String>,
    /// `juju exec` or the machine's own `juju-exec` runs this program, so it is none of the hooks that Juju has queued.
    pub is_exec: bool,
    /// Why the waking service has started this run, if it has.
    pub wake_reason: Option<String>,
    /// In relation hooks.
    pub relation: Option<RelationContext>,
    /// In `secret-remove`: the id of a secret, and its revision that nobody reads any more.
    pub unused_secret: Option<(String, u64)>,
    /// The model's UUID.
    pub model_uuid: Option<String>,
    /// The model's name.
    pub model_name: Option<String>,
    /// The availability zone of this unit's machine.
    pub zone: Option<String>,
    /// The id of this unit's machine, such as `3/lxd/1`.
    pub machine: Option<String>,
    /// The model's proxies.
    pub proxies: Proxies,
}

impl Context {
    /// Reads this process's environment.
    pub fn from_environment() -> Result<Context> {
        let argv0 = std::env::args_os().next().unwrap_or_default();
        #[expect(clippy::disallowed_methods, reason = "the only place that reads the environment")]
        let variable = |name: &str| std::env::var(name).ok();
        Context::parse(variable, &argv0.to_string_lossy())
    }

    /// `vars` returns a variable's value; `argv0` is the name by which this program was called.
    pub fn parse(vars: impl Fn(&str) -> Option<String>, argv0: &str) -> Result<Context> {
        let var = |name: &str| vars(name).filter(|value| !value.is_empty());
        let absent = |name: &str| format!("cannot run outside a Juju hook: {name} is not set");
        let dispatch_path = var("JUJU_DISPATCH_PATH");
        let named_action = var("JUJU_ACTION_NAME").filter(|name| !EXEC_ACTIONS.contains(&name.as_str()));
        let action_name = named_action.or_else(|| match &dispatch_path {
            Some(path) => path.strip_prefix("actions/").map(ToOwned::to_owned),
            None => linked_from("actions", argv0),
        });
        let linked_hook = || linked_from("hooks", argv0).filter(|_| action_name.is_none());
        let hook = dispatch_path.or_else(|| var("JUJU_HOOK_NAME")).or_else(linked_hook).unwrap_or_default();
        let is_exec_action =
            var("JUJU_ACTION_NAME").is_some_and(|name| EXEC_ACTIONS.contains(&name.as_str()));
        let is_local_exec = action_name.is_none() && var("JUJU_HOOK_NAME").is_none();
        let revision = var("JUJU_SECRET_REVISION").and_then(|text| text.parse().ok());
        Ok(Context {
            unused_secret: var("JUJU_SECRET_ID").zip(revision).filter(|_| hook.ends_with("secret-remove")),
            juju: var("JUJU_VERSION").with_context(|| absent("JUJU_VERSION"))?.parse()?,
            unit: name(&var, "JUJU_UNIT_NAME")?.with_context(|| absent("JUJU_UNIT_NAME"))?,
            charm_dir: var("JUJU_CHARM_DIR")
                .or_else(|| var("CHARM_DIR"))
                .with_context(|| absent("JUJU_CHARM_DIR"))?
                .into(),
            hook,
            action_name,
            is_exec: is_exec_action || is_local_exec,
            wake_reason: var(WAKE_REASON),
            relation: relation(&var)?,
            model_uuid: var("JUJU_MODEL_UUID"),
            model_name: var("JUJU_MODEL_NAME"),
            zone: var("JUJU_AVAILABILITY_ZONE"),
            machine: var("JUJU_MACHINE_ID"),
            proxies: proxies::read(var),
        })
    }
}

/// The name of a link in this folder of the charm, if the program was run through one.
fn linked_from(folder: &str, argv0: &str) -> Option<String> {
    let path = Path::new(argv0);
    let is_link = path.parent()?.file_name()? == folder;
    path.file_name()?.to_str().filter(|_| is_link).map(ToOwned::to_owned)
}

/// A variable that contains a name, if it is set.
fn name<T: FromStr<Err = NameError>>(
    var: &impl Fn(&str) -> Option<String>,
    variable: &str,
) -> Result<Option<T>> {
    let parsed: Result<Option<T>, NameError> = var(variable).map(|text| text.parse()).transpose();
    parsed.with_context(|| format!("cannot use the environment variable {variable}"))
}

fn relation(var: &impl Fn(&str) -> Option<String>) -> Result<Option<RelationContext>> {
    let Some(id) = name(var, "JUJU_RELATION_ID")? else { return Ok(None) };
    Ok(Some(RelationContext {
        id,
        remote_unit: name(var, "JUJU_REMOTE_UNIT")?,
        departing_unit: name(var, "JUJU_DEPARTING_UNIT")?,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The variables of every hook on a machine, based on the tables in Juju's uniter source.
    const EVERY_HOOK: [(&str, &str); 7] = [
        ("JUJU_UNIT_NAME", "etcd/0"),
        ("JUJU_VERSION", "3.6.26"),
        ("JUJU_CHARM_DIR", "/var/lib/juju/agents/unit-etcd-0/charm"),
        ("JUJU_MODEL_NAME", "prod"),
        ("JUJU_MACHINE_ID", "3/lxd/1"),
        ("JUJU_PRINCIPAL_UNIT", ""),
        ("JUJU_CHARM_HTTP_PROXY", ""),
    ];

    fn parse(more: &[(&str, &str)], argv0: &str) -> Result<Context> {
        let find = |name: &str| {
            let all = more.iter().chain(&EVERY_HOOK);
            all.into_iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned())
        };
        Context::parse(find, argv0)
    }

    #[test]
    fn a_departed_hook_says_who_leaves() {
        let context = parse(
            &[
                ("JUJU_DISPATCH_PATH", "hooks/cluster-relation-departed"),
                ("JUJU_HOOK_NAME", "cluster-relation-departed"),
                ("JUJU_RELATION", "cluster"),
                ("JUJU_RELATION_ID", "cluster:0"),
                ("JUJU_REMOTE_UNIT", "etcd/2"),
                ("JUJU_REMOTE_APP", "etcd"),
                ("JUJU_DEPARTING_UNIT", "etcd/0"),
            ],
            "/charm/dispatch",
        )
        .unwrap();
        let relation = context.relation.as_ref().unwrap();
        assert_eq!(relation.departing_unit.as_ref(), Some(&context.unit));
        assert_eq!(relation.id.to_string(), "cluster:0");
        assert_eq!(context.hook, "hooks/cluster-relation-departed");
    }

    #[test]
    fn empty_variables_are_absent_ones() {
        let context = parse(
            &[
                ("JUJU_HOOK_NAME", ""),
                ("JUJU_DISPATCH_PATH", "actions/health"),
                ("JUJU_ACTION_NAME", "health"),
                ("JUJU_RELATION_ID", "db:4"),
                ("JUJU_REMOTE_UNIT", ""),
                ("JUJU_REMOTE_APP", ""),
            ],
            "dispatch",
        )
        .unwrap();
        assert_eq!(context.action_name.as_deref(), Some("health"));
        assert_eq!(context.relation.unwrap().remote_unit, None);
        assert_eq!(context.proxies, Proxies::default());
    }

    #[test]
    fn the_older_proxy_variables_are_the_fallback() {
        let older = [
            ("http_proxy", "http://10.0.0.9:3128"),
            ("HTTPS_PROXY", "http://10.0.0.9:3129"),
            ("no_proxy", "10.0.0.0/8"),
        ];
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(
            parse(&older, "dispatch").unwrap().proxies,
            Proxies {
                http: some("http://10.0.0.9:3128"),
                https: some("http://10.0.0.9:3129"),
                no: some("10.0.0.0/8"),
            }
        );
        let both = [&older[..], &[("JUJU_CHARM_HTTPS_PROXY", "http://10.0.0.8:1")]].concat();
        let only = Proxies { https: some("http://10.0.0.8:1"), ..Proxies::default() };
        assert_eq!(parse(&both, "dispatch").unwrap().proxies, only, "the two sets are not mixed");
    }

    #[test]
    fn proxies_are_accepted_in_every_form() {
        let parse = |http: &'static str, no: &'static str| {
            let variables = [
                ("JUJU_UNIT_NAME", "etcd/0"),
                ("JUJU_VERSION", "3.6.0"),
                ("JUJU_CHARM_DIR", "/charm"),
                ("JUJU_CHARM_HTTP_PROXY", http),
                ("JUJU_CHARM_NO_PROXY", no),
            ];
            parse(&variables, "dispatch").unwrap().proxies
        };
        let proxies =
            parse("http://10.0.0.9:3128\n", "127.0.0.1,localhost\n10.0.0.0/8, \r\n\texample.com,\n");
        assert_eq!(proxies.http.as_deref(), Some("http://10.0.0.9:3128"));
        assert_eq!(proxies.no.as_deref(), Some("127.0.0.1,localhost,10.0.0.0/8,example.com"));
        assert_eq!(parse("http://10.0.0.9:3128\nhttp://other", " \n,"), Proxies::default());
    }

    #[test]
    fn the_name_of_a_link_names_the_hook_or_the_action() {
        let called_by = |argv0: &str, more: &[(&str, &str)]| {
            let context = parse(more, argv0).unwrap();
            (context.hook, context.action_name)
        };
        let hook = |name: &str| (name.to_owned(), None);
        let action = |path: &str, name: &str| (path.to_owned(), Some(name.to_owned()));
        assert_eq!(called_by("hooks/config-changed", &[]), hook("config-changed"));
        assert_eq!(called_by("/charm/hooks/stop", &[]), hook("stop"));
        assert_eq!(called_by("./actions/health", &[]), action("", "health"));
        assert_eq!(called_by("/charm/dispatch", &[]), hook(""));
        assert_eq!(called_by("/tmp/stop", &[]), hook(""), "the program's file name does not make it a hook");
        // Juju's own variables take precedence: in a debug-hooks session the operator may run any hook's
        // link.
        let dispatched = [("JUJU_DISPATCH_PATH", "actions/health")];
        assert_eq!(called_by("hooks/stop", &dispatched), action("actions/health", "health"));
        let named = [("JUJU_ACTION_NAME", "health")];
        assert_eq!(called_by("actions/health", &named), action("", "health"));
    }

    #[test]
    fn juju_exec_is_not_an_action_of_the_charm() {
        for name in ["juju-exec", "juju-run"] {
            let exec = [("JUJU_ACTION_NAME", name), ("JUJU_HOOK_NAME", "")];
            let by_link = parse(&exec, "hooks/update-status").unwrap();
            assert_eq!((by_link.hook.as_str(), by_link.action_name), ("update-status", None));

            let with_path = [&exec[..], &[("JUJU_DISPATCH_PATH", "hooks/update-status")]].concat();
            let by_path = parse(&with_path, "./dispatch").unwrap();
            assert_eq!((by_path.hook.as_str(), by_path.action_name), ("hooks/update-status", None));

            assert_eq!(parse(&exec, "actions/health").unwrap().action_name.as_deref(), Some("health"));
            assert_eq!(parse(&exec, "./dispatch").unwrap().action_name, None);
        }
    }

    #[test]
    fn a_missing_juju_variable_is_reported_by_name() {
        let error = Context::parse(|_| None, "dispatch").unwrap_err();
        assert_eq!(error.to_string(), "cannot run outside a Juju hook: JUJU_VERSION is not set");
        let error = parse(&[("JUJU_UNIT_NAME", "etcd")], "dispatch").unwrap_err();
        assert_eq!(error.to_string(), "cannot use the environment variable JUJU_UNIT_NAME");
    }

    #[test]
    fn all_forms_of_versions_are_parsed() {
        for (text, expected) in
            [("3.6.26", "3.6.26"), ("2.9.52.1", "2.9.52"), ("4.0-beta3", "4.0.0"), ("3.6-rc1.2", "3.6.0")]
        {
            assert_eq!(text.parse::<JujuVersion>().unwrap().to_string(), expected);
        }
        assert!("three".parse::<JujuVersion>().is_err());
        let questions = |text: &str| {
            let version = text.parse::<JujuVersion>().unwrap();
            (version.has_leader_settings(), version.has_secrets())
        };
        assert_eq!(questions("2.9.52"), (true, false));
        assert_eq!(questions("3.0.4"), (true, true));
        assert_eq!(questions("4.0.13"), (false, true));
    }
}
