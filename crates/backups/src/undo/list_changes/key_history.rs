//! The history of one key: a line for each write, with the command that goes back to before it. Pure.

use std::collections::VecDeque;

use super::Listing;
use super::report::STOP_NOW;
use crate::format::names::Point;
use crate::undo::command::{Target, Through, Wording};
use crate::undo::detect::cascade::{ChangeKind, Event};
use crate::undo::keys::selection::Selection;

/// The most writes that are shown.
const SHOWN_MAX: usize = 40;

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
enum Kind {
    #[display("put, {_0} bytes")]
    Put(usize),
    #[display("created again, {_0} bytes")]
    Created(usize),
    #[display("put back by restore-keys")]
    PutBack,
    #[display("marked for deletion")]
    Marked,
    #[display("deleted")]
    Deleted,
}

#[derive(Debug)]
struct Write {
    point: Point,
    kind: Kind,
    /// The last revision before this write, or before the mark with which this deletion began.
    before: i64,
}

/// The last writes to a key.
#[derive(Debug, Default)]
pub(super) struct KeyHistory {
    writes: VecDeque<Write>,
    /// How many earlier ones are not kept.
    earlier: u64,
}

impl KeyHistory {
    pub fn add(&mut self, point: Point, event: &Event<'_>, is_put_back: bool) {
        let bytes = event.change.value.as_ref().map_or(0, Vec::len);
        let was_deleted = self.writes.back().is_some_and(|last| last.kind == Kind::Deleted);
        let kind = match event.kind {
            ChangeKind::Deleted => Kind::Deleted,
            ChangeKind::Marked => Kind::Marked,
            _ if is_put_back => Kind::PutBack,
            _ if was_deleted => Kind::Created(bytes),
            ChangeKind::Put | ChangeKind::Suspected => Kind::Put(bytes),
        };
        let begun =
            if matches!(kind, Kind::Marked | Kind::Deleted) { event.cause.begun } else { point.revision };
        if self.writes.len() == SHOWN_MAX {
            self.writes.pop_front();
            self.earlier += 1;
        }
        self.writes.push_back(Write { point, kind, before: begun - 1 });
    }

    pub fn listing(&self, selection: &Selection, wording: &dyn Wording) -> Listing {
        let mut listing = Listing::default();
        if self.writes.back().is_some_and(|last| last.kind == Kind::Marked) {
            listing.lines.push(format!("A deletion is under way. {STOP_NOW}"));
        }
        if self.earlier > 0 {
            listing.lines.push(format!(
                "{} earlier writes are not shown: {} shows them.",
                self.earlier,
                wording.parameter("until")
            ));
        }
        for write in &self.writes {
            let Point { revision, at } = write.point;
            let mut line = format!("{at}  revision {revision}  {}", write.kind);
            if let Some(command) = write.way_back(selection, wording) {
                line += &format!("; before it: {command}");
                let is_offered = write.kind != Kind::PutBack;
                listing.revision_before = is_offered.then_some(write.before);
                listing.next = is_offered.then_some(command);
            }
            listing.lines.push(line);
        }
        listing
    }
}

impl Write {
    /// `None` if the key was absent before.
    fn way_back(&self, selection: &Selection, wording: &dyn Wording) -> Option<String> {
        let (through, overwrite) = match self.kind {
            Kind::Created(_) => return None,
            Kind::Put(_) | Kind::PutBack => (None, true),
            Kind::Marked | Kind::Deleted => (Some(Through::Revision(self.point.revision)), false),
        };
        let target =
            Target { selection: selection.clone(), revision: self.before, through, except: Vec::new() };
        wording.way_back(&target, overwrite)
    }
}
