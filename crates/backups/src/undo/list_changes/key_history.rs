//! The history of one key: a line for each write, with the command that goes back to before it. Pure.

use std::collections::{BTreeSet, VecDeque};

use super::Listing;
use super::field_diffs::{FieldDiffs, Versions};
use super::report::STOP_NOW;
use crate::format::names::Point;
use crate::undo::command::{Target, Through, Wording};
use crate::undo::detect::cascade::{ChangeKind, Event};
use crate::undo::detect::values::{Comparison, Effect};
use crate::undo::keys::counts::Names;
use crate::undo::keys::selection::{Selection, directory};
use crate::undo::keys::summary::Tool;

/// The most writes that are shown.
const SHOWN_MAX: usize = 40;
/// The maximum number of other keys that are suggested.
const SIMILAR_MAX: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
enum Kind {
    #[display("written, {_0} bytes")]
    Put(usize),
    #[display("written, {_0} bytes, an edit")]
    Edit(usize),
    #[display("written, {_0} bytes, only the status, finalizers or owners changed")]
    Status(usize),
    #[display("written, {_0} bytes, the same value")]
    Same(usize),
    #[display("written, {_0} bytes, an automatic change")]
    Automatic(usize),
    #[display("created, {_0} bytes")]
    Created(usize),
    #[display("restored by restore-keys")]
    PutBack,
    #[display("marked for deletion")]
    Marked,
    #[display("deleted")]
    Deleted,
}

impl Kind {
    /// Whether such a write only follows what people do.
    fn is_routine(self) -> bool {
        matches!(self, Kind::Status(_) | Kind::Same(_) | Kind::Automatic(_))
    }
}

#[derive(Debug)]
struct Write {
    point: Point,
    kind: Kind,
    tool: Option<Tool>,
    /// The last revision before this write, or before the mark with which this deletion began.
    before: i64,
    /// The values to compare, if this write may have changed fields.
    versions: Option<Versions>,
}

/// The last writes to a key.
#[derive(Debug, Default)]
pub(super) struct KeyHistory {
    writes: VecDeque<Write>,
    /// How many earlier ones are not kept.
    earlier: u64,
    /// The key is an object that may have a status, and its last value is encrypted.
    is_opaque: bool,
    /// The changed keys whose last part is the same as that of this key.
    similar: BTreeSet<Vec<u8>>,
}

impl KeyHistory {
    pub fn add(&mut self, point: Point, event: &Event<'_>, comparison: &Comparison) {
        let bytes = event.change.value.as_ref().map_or(0, Vec::len);
        let was_deleted = self.writes.back().is_some_and(|last| last.kind == Kind::Deleted);
        let kind = match (event.kind, comparison.effect) {
            (ChangeKind::Deleted, _) => Kind::Deleted,
            (ChangeKind::Marked, _) => Kind::Marked,
            (_, Effect::PutBack) => Kind::PutBack,
            (_, effect) if was_deleted || effect == Effect::Created => Kind::Created(bytes),
            (_, Effect::Unchanged) if comparison.is_readable => Kind::Status(bytes),
            (_, Effect::Unchanged) => Kind::Same(bytes),
            (_, Effect::Automatic) => Kind::Automatic(bytes),
            (_, Effect::Edited | Effect::Frequent) if comparison.is_readable => Kind::Edit(bytes),
            _ => Kind::Put(bytes),
        };
        let tool = match kind {
            Kind::Edit(_) | Kind::Automatic(_) | Kind::Created(_) => comparison.tool.clone(),
            _ => None,
        };
        let value = event.change.value.as_deref().unwrap_or_default();
        self.is_opaque = event.object.is_some_and(|it| it.may_hide_status(value));
        let begun =
            if matches!(kind, Kind::Marked | Kind::Deleted) { event.cause.begun } else { point.revision };
        if self.writes.len() == SHOWN_MAX {
            // However many writes of the status follow an edit, the edit stays in the list.
            self.writes.remove(self.writes.iter().position(|it| it.kind.is_routine()).unwrap_or(0));
            self.earlier += 1;
        }
        let versions = match kind {
            Kind::Status(_) | Kind::Same(_) | Kind::Marked => None,
            _ => comparison.previous_revision.map(|before| Versions { before, after: point.revision }),
        };
        self.writes.push_back(Write { point, kind, tool, before: begun - 1, versions });
    }

    /// Remembers a changed key in case the operator has mistyped the path of `wanted`.
    pub fn note_similar(&mut self, wanted: &[u8], changed: &[u8]) {
        let name = wanted.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        let is_similar = changed.strip_suffix(name).is_some_and(|path| path == directory(changed));
        if is_similar && self.similar.len() < SIMILAR_MAX {
            self.similar.insert(changed.to_vec());
        }
    }

    pub fn suggestions(&self) -> Vec<String> {
        let mut names = Names::default();
        for key in &self.similar {
            names.add(key);
        }
        names.under("These keys with the same name have changed:")
    }

    pub fn request_fields(&self, key: &[u8], diffs: &mut FieldDiffs) {
        for versions in self.writes.iter().filter_map(|it| it.versions) {
            diffs.request(key, versions);
        }
    }

    pub fn listing(&self, key: &[u8], diffs: &FieldDiffs, wording: &dyn Wording) -> Listing {
        let mut listing = Listing::default();
        if self.writes.back().is_some_and(|last| last.kind == Kind::Marked) {
            listing.lines.push(format!("A deletion is under way. {STOP_NOW}"));
        }
        if self.earlier > 0 {
            listing.lines.push(format!(
                "{} earlier writes are not shown: set {} to an earlier time to see them.",
                self.earlier,
                wording.parameter("until")
            ));
        }
        if self.is_opaque {
            listing.lines.push(
                "WARNING: the object is encrypted, so its last writes may be status updates rather than edits.".to_owned(),
            );
        }
        for write in &self.writes {
            let Point { revision, at } = write.point;
            let mut line = format!("{at}  revision {revision}  {}", write.kind);
            if let Some(tool) = &write.tool {
                line += &format!(" by {tool}");
            }
            if let Some(fields) = write.versions.and_then(|versions| diffs.get(key, versions)) {
                line += &format!(": {fields}");
            }
            if let Some(command) = write.way_back(key, wording) {
                line += &format!("; to restore the earlier value: {command}");
                if !write.kind.is_routine() {
                    let is_offered = write.kind != Kind::PutBack;
                    listing.revision_before = is_offered.then_some(write.before);
                    listing.last_undone = is_offered.then_some(write.point);
                    listing.next = is_offered.then_some(command);
                }
            }
            listing.lines.push(line);
        }
        listing
    }
}

impl Write {
    /// `None` if the key was absent before, or had the same content.
    fn way_back(&self, key: &[u8], wording: &dyn Wording) -> Option<String> {
        let (through, overwrite) = match self.kind {
            Kind::Created(_) | Kind::Status(_) | Kind::Same(_) => return None,
            Kind::Marked | Kind::Deleted => (Some(Through::Revision(self.point.revision)), false),
            _ => (None, true),
        };
        let target = Target {
            selection: Selection::Key(key.to_vec()),
            revision: self.before,
            through,
            edits: false,
            except: Vec::new(),
        };
        wording.way_back(&target, overwrite)
    }
}
