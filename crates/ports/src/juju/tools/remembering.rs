//! Tools that ask only what no earlier hook has learned, and set only what has changed.

use std::sync::{Arc, Mutex, PoisonError};

use serde_json::Value;

use super::{ToolError, Tools};
use crate::juju::memory::{Answers, Memory, is_same_own};
use crate::juju::names::{RelationId, UnitName};

impl Tools {
    /// These tools, with the memory of one hook.
    pub fn remembering(&self, memory: Memory) -> Tools {
        Tools { memory: Some(Arc::new(Mutex::new(memory))), ..self.clone() }
    }

    /// What the next hook may rely on if this one succeeds, and the answers on which this one relied but that
    /// Juju did not confirm.
    pub fn answers(&self) -> (Answers, Vec<String>) {
        self.remember(|memory| (memory.answers(), memory.contradictions.clone())).unwrap_or_default()
    }

    /// Whether Juju may still discard something that this hook has written.
    pub fn has_written(&self) -> bool {
        self.remember(|memory| memory.has_written()).unwrap_or_default()
    }

    /// Whether this hook has read other options than the last one.
    pub fn has_new_options(&self) -> bool {
        self.remember(|memory| memory.has_new_options).unwrap_or_default()
    }

    /// From now on everything is asked again.
    pub fn forget_answers(&self) {
        self.remember(Memory::forget_answers);
    }

    /// From now on the relations of this endpoint and their applications' databags are asked for again. Returns whether
    /// this hook has relied on a remembered one, which can be true only once.
    pub fn forget_endpoint(&self, endpoint: &str) -> bool {
        self.remember(|memory| memory.forget_endpoint(endpoint)).unwrap_or_default()
    }

    /// Whether this unit's databag matches what was remembered, if it came from memory: nothing is written
    /// based on an outdated answer.
    pub async fn confirms(&self, id: &RelationId, own: &UnitName) -> bool {
        let (id, own) = (id.to_string(), own.to_string());
        let args = ["-r", &id, "-", &own];
        let recalled = self.remember(|memory| memory.recalled("relation-get", &args)).flatten();
        let Some(earlier) = recalled else { return true };
        match self.ask_juju("relation-get", &args).await {
            Ok(now) => is_same_own(&earlier, &now),
            Err(error) => {
                tracing::debug!(relation = id, error = %error, "a databag can no longer be read");
                false
            }
        }
    }

    /// Whether Juju still reports the addresses for this relation that are among these answers.
    pub async fn is_network_unchanged(&self, id: &RelationId, earlier: &Answers) -> bool {
        self.is_unchanged("network-get", &["-r", &id.to_string(), id.endpoint()], earlier).await
    }

    /// Whether Juju still reports the options that are among these answers.
    pub async fn are_options_unchanged(&self, earlier: &Answers) -> bool {
        self.is_unchanged("config-get", &[], earlier).await
    }

    async fn is_unchanged(&self, tool: &str, args: &[&str], earlier: &Answers) -> bool {
        let Some(earlier) = earlier.get(tool, args) else { return false };
        self.ask_juju(tool, args).await.is_ok_and(|now| now == *earlier)
    }

    /// After a panic elsewhere the memory is still complete.
    pub(super) fn remember<T>(&self, what: impl FnOnce(&mut Memory) -> T) -> Option<T> {
        let mut memory = self.memory.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner);
        Some(what(&mut memory))
    }

    /// `asked`: how this hook has to ask for what is remembered under `args`.
    pub(super) async fn answer_as(
        &self,
        tool: &str,
        args: &[&str],
        asked: &[&str],
    ) -> Result<Value, ToolError> {
        let Some(earlier) = self.remember(|memory| memory.recall(tool, args)).flatten() else {
            let answer = self.ask_juju(tool, asked).await?;
            self.remember(|memory| memory.learn(tool, args, &answer));
            return Ok(answer);
        };
        if self.remember(|memory| memory.is_verified) == Some(true) {
            let now = self.ask_juju(tool, asked).await?;
            self.remember(|memory| memory.verify(tool, args, &earlier, &now));
        }
        Ok(earlier)
    }

    /// For settings that take effect at once and persist: set again only if something else was set since.
    pub(super) async fn tell_news(&self, tool: &str, args: &[&str]) -> Result<(), ToolError> {
        let (first, rest) = args.split_first().unwrap_or((&"", &[]));
        let (what, text) = (format!("{tool} {first}"), rest.join(" "));
        if self.remember(|memory| memory.is_news(&what, &text)) != Some(false) {
            self.tell(tool, args).await?;
            self.remember(|memory| memory.tell(&what, &text));
        }
        Ok(())
    }
}
