//! What Juju answered in earlier hooks and would answer again: each hook tool starts a process, and most
//! hooks concern one unit of one relation.
//!
//! Only answers are remembered, never what a hook has written: Juju may still discard that when the hook
//! ends. An answer is valid as long as Juju is bound to run a hook before or with any change to it;
//! [`Hook::announces`] has the table. Leadership, the expected units and the application's own data are
//! always asked for, and so are the options under Juju 4.0.
//!
//! Attached storage is always asked for too; `update-status`, `upgrade-charm`, `stop`, detaching storage and
//! actions read everything. A databag is read before it is written, and if it is not as remembered, the run observes
//! everything again. Only a successful hook leaves a note, which expires with a reboot, after a day, and with
//! another charm, Juju or agent.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::context::{Context, JujuVersion};
use super::names::{RelationId, UnitName};

/// What Juju itself writes into this unit's databags; the charm ignores it.
pub(super) const WRITTEN_BY_JUJU: [&str; 3] = ["ingress-address", "private-address", "egress-subnets"];

/// What is kept from hook to hook: answers by question, and what each setter last told Juju.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answers {
    asked: BTreeMap<String, Value>,
    told: BTreeMap<String, String>,
}

impl Answers {
    pub(super) fn get(&self, tool: &str, args: &[&str]) -> Option<&Value> {
        self.asked.get(&key(tool, args))
    }
}

/// What a hook is about, as far as it shows what may have changed.
#[derive(Debug, Clone)]
struct Hook {
    name: String,
    juju: JujuVersion,
    unit: UnitName,
    relation: Option<RelationId>,
    remote_unit: Option<UnitName>,
}

/// A question to Juju whose answer may be remembered.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Question {
    Options,
    /// For a binding, or for one relation.
    Network(Option<RelationId>),
    PublicAddress,
    Relations(String),
    Members(RelationId),
    RemoteApplication(RelationId),
    Databag(RelationId, UnitName),
    ApplicationDatabag(RelationId, String),
    Storage,
    Ports,
}

impl Question {
    /// From a tool and its arguments, as `Tools` passes them.
    fn parse(tool: &str, args: &[&str]) -> Option<Question> {
        Some(match (tool, args) {
            ("config-get", []) => Question::Options,
            ("network-get", [_]) => Question::Network(None),
            ("network-get", ["-r", id, _]) => Question::Network(Some(id.parse().ok()?)),
            ("unit-get", ["public-address"]) => Question::PublicAddress,
            ("relation-ids", [endpoint]) => Question::Relations((*endpoint).to_owned()),
            ("relation-list", ["-r", id]) => Question::Members(id.parse().ok()?),
            ("relation-list", ["-r", id, "--app"]) => Question::RemoteApplication(id.parse().ok()?),
            ("relation-get", ["-r", id, "-", unit]) => {
                Question::Databag(id.parse().ok()?, unit.parse().ok()?)
            }
            ("relation-get", ["-r", id, "--app", "-", name]) => {
                Question::ApplicationDatabag(id.parse().ok()?, (*name).to_owned())
            }
            ("storage-list", [_]) => Question::Storage,
            ("opened-ports", []) => Question::Ports,
            _ => return None,
        })
    }

    /// From the key under which its answer is remembered.
    fn of_key(key: &str) -> Option<Question> {
        let mut words = key.split(' ');
        Question::parse(words.next()?, &words.collect::<Vec<_>>())
    }
}

impl Hook {
    fn is(&self, names: &[&str]) -> bool {
        names.contains(&self.name.as_str())
    }

    fn is_of(&self, relation: &RelationId) -> bool {
        self.relation.as_ref() == Some(relation)
    }

    fn is_changed(&self) -> bool {
        self.name.ends_with("-relation-changed")
    }

    /// Whether a remembered list already covers the subject of this hook.
    fn is_covered_by(&self, question: &Question, answer: &Value) -> bool {
        let subject = match (question, &self.relation, &self.remote_unit) {
            (Question::Relations(endpoint), Some(id), _) if id.endpoint() == endpoint => id.to_string(),
            (Question::Members(id), Some(own), Some(unit)) if id == own => unit.to_string(),
            _ => return true,
        };
        answer.as_array().is_some_and(|all| all.contains(&Value::String(subject)))
    }

    fn is_of_storage(&self) -> bool {
        self.name.contains("-storage-")
    }

    /// Whether Juju may be running this hook because the answer has changed, in which case it is asked again.
    /// The same applies if Juju promises no hook at all.
    fn announces(&self, question: &Question) -> bool {
        // The question was asked by another revision of the charm; or this unit's data is about to go, and
        // every question is worth asking.
        if self.is(&["install", "upgrade-charm", "stop"]) || self.name.ends_with("-storage-detaching") {
            return true;
        }
        // It finds what no hook of this charm was told: subnets in the model's settings, an option that was
        // changed back during a hook, whatever an operator has taken over with `juju debug-hooks`.
        if self.is(&["update-status"]) {
            return true;
        }
        match question {
            Question::Options if !self.juju.announces_every_option() => true,
            // Also run when an address or a binding has changed.
            Question::Options | Question::Network(None) | Question::PublicAddress => {
                self.is(&["config-changed"])
            }
            Question::Network(Some(id)) => self.is(&["config-changed"]) || self.is_of(id),
            // A relation appears with its `created` and disappears with its last `departed` or its `broken`.
            Question::Relations(endpoint) => {
                let is_same_endpoint =
                    self.relation.as_ref().is_some_and(|relation| relation.endpoint() == endpoint);
                is_same_endpoint && !self.is_changed() && !self.name.ends_with("-relation-joined")
            }
            // The agent counts a unit as present from its `joined` to its `departed`.
            Question::Members(id) => self.is_of(id) && !self.is_changed(),
            Question::RemoteApplication(_) | Question::Ports => false,
            // Only this unit writes its own databag; the agent itself caches a member's from one `changed` to
            // the next.
            Question::Databag(id, unit) => {
                self.is_of(id) && *unit != self.unit && self.remote_unit.as_ref().is_none_or(|it| it == unit)
            }
            // Another leader may have written to this application's databag.
            Question::ApplicationDatabag(id, name) => self.is_of(id) || name == self.unit.application(),
            Question::Storage => self.is_of_storage(),
        }
    }

    /// Whether the answer remains valid after this hook.
    fn keeps(&self, question: &Question, answer: &Value) -> bool {
        let is_empty = answer.as_array().is_none_or(Vec::is_empty);
        match question {
            // In a relation's hook Juju answers for that relation.
            Question::Network(None) => self.relation.is_none(),
            // No relation is listed before the unit is installed; one that is just ending may or may not be
            // listed.
            Question::Relations(_) => {
                !self.is(&["install"])
                    && !self.is_of_storage()
                    && !self.name.ends_with("-relation-broken")
                    && !self.name.ends_with("-relation-departed")
            }
            Question::RemoteApplication(_) => answer.as_str().is_some_and(|name| !name.is_empty()),
            Question::ApplicationDatabag(_, name) => name != self.unit.application(),
            // Attached storage is always checked: data depends on it.
            Question::Storage => is_empty && !self.is_of_storage(),
            _ => true,
        }
    }

    /// Whether Juju itself, or another leader, may have changed this since it was set; `what`: the tool.
    fn may_have_reset(&self, what: &str) -> bool {
        let is_of_status = what.starts_with("status-set");
        self.is(&["install", "stop", "upgrade-charm"])
            || (is_of_status && self.is(&["leader-elected", "update-status"]))
    }
}

/// The memory of one hook.
#[derive(Debug)]
pub struct Memory {
    hook: Hook,
    /// Juju is asked for each remembered answer too, and the hook fails if they differ.
    pub(super) is_verified: bool,
    /// Juju has reported other options than those that were remembered.
    pub(super) has_new_options: bool,
    earlier: Answers,
    now: Answers,
    /// Questions that this hook answered from memory.
    recalled: BTreeSet<String>,
    written: BTreeSet<String>,
    /// Remembered answers that Juju contradicted.
    pub(super) contradictions: Vec<String>,
}

impl Memory {
    /// `earlier`: what the last hook remembered, if it is still valid.
    pub fn new(context: &Context, mut earlier: Answers, is_verified: bool) -> Memory {
        let hook = Hook {
            name: context.hook.trim_start_matches("hooks/").to_owned(),
            juju: context.juju,
            unit: context.unit.clone(),
            relation: context.relation.as_ref().map(|relation| relation.id.clone()),
            remote_unit: context.relation.as_ref().and_then(|relation| relation.remote_unit.clone()),
        };
        earlier.told.retain(|what, _| !hook.may_have_reset(what));
        Memory {
            hook,
            is_verified,
            has_new_options: false,
            earlier,
            now: Answers::default(),
            recalled: BTreeSet::new(),
            written: BTreeSet::new(),
            contradictions: Vec::new(),
        }
    }

    /// The remembered answer, unless this hook may be about a change to it.
    pub(super) fn recall(&mut self, tool: &str, args: &[&str]) -> Option<Value> {
        let question = Question::parse(tool, args).filter(|question| !self.hook.announces(question))?;
        let text = key(tool, args);
        let covers = |answer: &&Value| self.hook.is_covered_by(&question, answer);
        let answer = self.earlier.asked.get(&text).filter(covers).cloned()?;
        self.now.asked.insert(text.clone(), answer.clone());
        self.recalled.insert(text);
        Some(answer)
    }

    /// Records Juju's answer.
    pub(super) fn learn(&mut self, tool: &str, args: &[&str], answer: &Value) {
        self.recalled.remove(&key(tool, args));
        let differs = self.earlier.asked.get(&key(tool, args)).is_some_and(|earlier| earlier != answer);
        self.has_new_options |= differs && Question::parse(tool, args) == Some(Question::Options);
        if Question::parse(tool, args).is_some_and(|question| self.hook.keeps(&question, answer)) {
            self.now.asked.insert(key(tool, args), answer.clone());
        }
    }

    /// What this hook got from memory for this question; `None` once Juju itself was asked.
    pub(super) fn recalled(&self, tool: &str, args: &[&str]) -> Option<Value> {
        let text = key(tool, args);
        self.now.asked.get(&text).filter(|_| self.recalled.contains(&text)).cloned()
    }

    /// From now on everything is asked again.
    pub(super) fn forget_answers(&mut self) {
        self.earlier.asked.clear();
        self.now.asked.clear();
        self.recalled.clear();
    }

    /// See [`Tools::forget_endpoint`](super::Tools::forget_endpoint).
    pub(super) fn forget_endpoint(&mut self, endpoint: &str) -> bool {
        let is_of_endpoint = |key: &String| match Question::of_key(key) {
            Some(Question::Relations(name)) => name == endpoint,
            Some(Question::ApplicationDatabag(id, _)) => id.endpoint() == endpoint,
            _ => false,
        };
        let has_relied = self.recalled.iter().any(is_of_endpoint);
        self.earlier.asked.retain(|key, _| !is_of_endpoint(key));
        self.now.asked.retain(|key, _| !(is_of_endpoint(key) && self.recalled.contains(key)));
        self.recalled.retain(|key| !is_of_endpoint(key));
        has_relied
    }

    /// Records a remembered answer that is wrong although no pending hook explains it. An answer that is
    /// merely older than what such a hook will report is only logged.
    pub(super) fn verify(&mut self, tool: &str, args: &[&str], earlier: &Value, now: &Value) {
        let Some(question) = Question::parse(tool, args) else { return };
        let is_own = matches!(&question, Question::Databag(_, unit) if *unit == self.hook.unit);
        let same = if is_own { is_same_own(earlier, now) } else { is_same(earlier, now) };
        if same {
            return;
        }
        let text = key(tool, args);
        let comes_later = matches!(
            question,
            Question::Options
                | Question::Network(_)
                | Question::PublicAddress
                | Question::Relations(_)
                | Question::ApplicationDatabag(..)
        );
        if comes_later {
            tracing::warn!("the cached response to `{text}` is older than Juju's");
        } else {
            self.contradictions.push(format!("the cached response to `{text}` differs from Juju's"));
        }
    }

    /// This unit's databag on a relation was written to; Juju accepts that only when the hook has succeeded.
    pub(super) fn write_databag(&mut self, id: &RelationId) {
        let unit = self.hook.unit.to_string();
        self.written.insert(key("relation-get", &["-r", &id.to_string(), "-", &unit]));
    }

    /// The same for this application's databag.
    pub(super) fn write_application(&mut self, id: &RelationId) {
        let application = self.hook.unit.application();
        self.written.insert(key("relation-get", &["-r", &id.to_string(), "--app", "-", application]));
    }

    /// Whether Juju may still discard something that this hook has written.
    pub(super) fn has_written(&self) -> bool {
        !self.written.is_empty()
    }

    pub(super) fn write_ports(&mut self) {
        self.written.insert(key("opened-ports", &[]));
    }

    /// Whether this differs from what the tool last told Juju; `what`: the tool and the kind of call. It is
    /// remembered only once Juju has accepted it.
    pub(super) fn is_news(&mut self, what: &str, text: &str) -> bool {
        let last = (self.now.told.remove(what), self.earlier.told.remove(what));
        let is_news = last.0.or(last.1).as_deref() != Some(text);
        if !is_news {
            self.tell(what, text);
        }
        is_news
    }

    pub(super) fn tell(&mut self, what: &str, text: &str) {
        self.now.told.insert(what.to_owned(), text.to_owned());
    }

    /// What the next hook may rely on if this one succeeds. Answers that this hook did not use are not
    /// included.
    pub fn answers(&self) -> Answers {
        let mut answers = self.now.clone();
        answers.asked.retain(|question, _| !self.written.contains(question) && self.is_of_a_member(question));
        answers
    }

    /// The databag of a unit that is not listed, or not any more, is never remembered: no hook announces its
    /// changes.
    fn is_of_a_member(&self, question: &str) -> bool {
        match Question::of_key(question) {
            Some(Question::Databag(id, unit)) if unit != self.hook.unit => {
                let members = self.now.asked.get(&key("relation-list", &["-r", &id.to_string()]));
                let name = Value::String(unit.to_string());
                members.and_then(Value::as_array).is_some_and(|members| members.contains(&name))
            }
            _ => true,
        }
    }
}

/// No part of a question contains a space.
fn key(tool: &str, args: &[&str]) -> String {
    [&[tool], args].concat().join(" ")
}

/// Juju's lists have no guaranteed order.
fn is_same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().all(|item| other.contains(item))
        }
        _ => one == other,
    }
}

/// Compares this unit's own databag, limited to what the charm writes there.
pub(super) fn is_same_own(one: &Value, other: &Value) -> bool {
    let own = |bag: &Value| {
        let mut map = bag.as_object().cloned().unwrap_or_default();
        map.retain(|key, _| !WRITTEN_BY_JUJU.contains(&key.as_str()));
        map
    };
    own(one) == own(other)
}

#[cfg(test)]
mod tests;
