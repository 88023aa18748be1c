//! An action's parameters as they stand in a printed command.

use std::fmt;

use etcd_charm_backups::front::Front;
use etcd_charm_backups::restore::target::Target;
use etcd_charm_backups::undo::command::parameter;
use serde::Serialize;
use serde_json::Value;

/// The parameters that choose the source or confirm a change are left out, so that a printed command begins with a
/// preview.
const LEFT_OUT: [&str; 3] = ["check", "confirm", "source"];

/// The parameters that differ from their defaults. Each is displayed after a blank.
#[derive(Debug, Clone)]
pub(crate) struct Words(Vec<Word>);

#[derive(Debug, Clone)]
struct Word {
    name: String,
    text: String,
}

impl Words {
    /// `None` if nobody could type one of the parameters.
    pub fn of<P: Serialize + Default>(given: &P) -> Option<Words> {
        let defaults = serde_json::to_value(P::default()).ok()?;
        let mut words = Vec::new();
        for (name, value) in serde_json::to_value(given).ok()?.as_object()? {
            if *value == defaults[name] || LEFT_OUT.contains(&name.as_str()) {
                continue;
            }
            let text = match value {
                Value::String(text) => parameter(name, text.as_bytes())?,
                other => format!(" {name}={other}"),
            };
            words.push(Word { name: name.clone(), text });
        }
        Some(Words(words))
    }

    pub fn without(&self, names: &[&str]) -> Words {
        Words(self.0.iter().filter(|word| !names.contains(&word.name.as_str())).cloned().collect())
    }

    /// The same request for another state.
    pub fn with_target(&self, target: Target) -> String {
        format!("{}{}", self.without(&["backup-id", "revision", "time"]), target.in_words(Front::Charm))
    }
}

impl fmt::Display for Words {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|word| f.write_str(&word.text))
    }
}
