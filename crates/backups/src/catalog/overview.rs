//! The lines with which `list-backups` describes a history. Pure.

use std::fmt;

use etcd_charm_ports::host::disk::human;

use super::history::{History, Span};
use super::{Manifests, Source};
use crate::format::names::{Full, Point};

/// What a restore makes of some revisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Kind {
    Restorable,
    /// The store has the revisions, but they are rebuilt from a backup that has failed its drill or whose manifest is
    /// unreadable.
    Doubtful,
    Hole,
    /// Retention has deleted the change log with the revisions.
    Expired,
}

/// Revisions of one kind. A hole ends before it begins if a full backup has the only revision that the log lacks.
#[derive(Debug, Clone, Copy)]
pub struct Range {
    pub kind: Kind,
    pub from: Point,
    pub to: Point,
}

impl Range {
    fn hole(after: Point, to: Point) -> Range {
        Range { kind: Kind::Hole, from: Point { revision: after.revision + 1, ..after }, to }
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { kind, from, to } = self;
        let since = from.at;
        let until = to.at.max(since);
        let revisions = if from.revision <= to.revision {
            format!("revisions {} to {}", from.revision, to.revision)
        } else {
            format!("only in the log, at revision {}", from.revision)
        };
        write!(f, "    {kind:10} {revisions}, {since} to {until}")
    }
}

/// A line for each range. The backups that have outlived their change log share one, since each is listed already.
pub fn range_lines(ranges: &[Range]) -> Vec<String> {
    let is_lone_backup = |[backup, after]: &&[Range; 2]| {
        backup.kind == Kind::Restorable
            && backup.from.revision == backup.to.revision
            && after.kind == Kind::Expired
    };
    let mut lines = Vec::new();
    let mut rest = ranges;
    while let Some(first) = rest.first() {
        let shared = 2 * rest.as_chunks().0.iter().take_while(is_lone_backup).count();
        lines.push(match rest[..shared].last() {
            Some(last) => format!("{}, except the backups above", Range { from: first.from, ..*last }),
            None => first.to_string(),
        });
        rest = &rest[shared.max(1)..];
    }
    lines
}

/// The line for one full backup.
pub fn backup(source: &Source, full: &Full) -> String {
    let state = match full.bytes {
        None => return format!("    backup {}  its object is missing", full.id),
        Some(_) if full.is_damaged => "its object is damaged".to_owned(),
        Some(bytes) => human(bytes),
    };
    let mut line = format!("    backup {}  {state}", full.id);
    if full.is_encrypted {
        line += "  encrypted";
    } else if source.fulls().any(|other| other.is_encrypted) {
        line += "  PLAIN TEXT";
    }
    if source.failed_drill(full).is_some() {
        line += "  DRILL FAILED";
    }
    if full.is_suspect {
        line += "  SUSPECT: its member diverged";
    }
    line
}

/// The ranges that can be restored, and the holes before, between and after them. `all` has the source's histories.
pub fn ranges(history: &History<'_>, all: &[History<'_>], manifests: &Manifests) -> Vec<Range> {
    let mut ranges = Vec::new();
    let mut end = end_before(history, all);
    let unbroken_until = history.unbroken_until().unwrap_or(i64::MAX);
    for span in history.spans() {
        if let Some(end) = end {
            let is_marked = history
                .whole_fulls()
                .any(|full| full.id == span.from && history.source.has_expired_before(full));
            let kind =
                if is_marked && unbroken_until >= span.from.revision { Kind::Expired } else { Kind::Hole };
            ranges.push(Range { kind, ..Range::hole(end, before(span.from)) });
        }
        ranges.extend(split_by_backups(history, span, manifests));
        end = Some(span.to);
    }
    let logged = history.timeline.segments.iter().map(|segment| segment.last).max();
    if let Some((end, logged)) = end.zip(logged)
        && end.revision < logged.revision
    {
        ranges.push(Range::hole(end, logged));
    }
    ranges
}

/// The last revision that earlier histories of the same cluster and era have before this one begins, unless they reach
/// its beginning. Nobody has recorded the revisions in between.
fn end_before(history: &History<'_>, all: &[History<'_>]) -> Option<Point> {
    let own = history.id();
    let first = history.whole_fulls().next()?.id.revision;
    let mut earlier: Vec<&History<'_>> = all.iter().collect();
    earlier.retain(|other| other.id().cluster == own.cluster && other.id().era == own.era);
    // A unit that was cut off from the store may have continued an earlier history in a timeline that sorts later.
    earlier.retain(|other| other.root().id < own && other.whole_fulls().any(|full| full.id.revision < first));
    // Only those that began like the last one count. Others may have the same revisions from before a set-back.
    let family = earlier.first()?.root().id;
    let spans = earlier.into_iter().filter(|other| other.root().id == family).flat_map(History::spans);
    let end = spans.filter(|span| span.from.revision < first).map(|span| span.to).max()?;
    (end.revision < first).then_some(end)
}

/// A restore starts from the last full backup that is not after its revision, so that backup decides.
fn split_by_backups(history: &History<'_>, span: Span, manifests: &Manifests) -> Vec<Range> {
    let mut ranges: Vec<Range> = Vec::new();
    let revisions = span.from.revision..=span.to.revision;
    for full in history.whole_fulls().filter(|full| revisions.contains(&full.id.revision)) {
        let is_doubtful = history.source.failed_drill(full).is_some() || !manifests.contains_key(full);
        let kind = if is_doubtful { Kind::Doubtful } else { Kind::Restorable };
        match ranges.last_mut() {
            Some(last) if last.kind == kind => continue,
            Some(last) => last.to = before(full.id),
            None => {}
        }
        ranges.push(Range { kind, from: full.id, to: span.to });
    }
    ranges.retain(|range| range.from.revision <= range.to.revision);
    ranges
}

fn before(point: Point) -> Point {
    Point { revision: point.revision - 1, ..point }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::history;
    use crate::catalog::tests::{continuing, id, manifests, point, source, timeline};
    use crate::format::names::{Drill, Expiry, TimelineId};
    use crate::time::Timestamp;

    /// The ranges of the newest history, with short times.
    fn shown(source: &Source) -> Vec<String> {
        let all = history::all(source);
        let lines = range_lines(&ranges(&all[0], &all, &manifests(source))).into_iter();
        lines.map(|line| line.replace("1970-01-01T00:", "").replace(".000Z", "")).collect()
    }

    fn backups(source: &Source) -> Vec<String> {
        let newest = history::newest(source).unwrap();
        newest.fulls.iter().map(|full| backup(source, full)).collect()
    }

    #[test]
    fn spans_the_holes_between_and_after_them_and_plain_backups_are_shown() {
        let mut source = source([timeline(id(1), &[5, 25, 31], &[(6, 15), (20, 30), (40, 41)])]);
        source.timelines[0].fulls[1].is_encrypted = true;
        let lines = backups(&source);
        assert!(lines[0].ends_with("  PLAIN TEXT") && lines[1].ends_with("  encrypted"), "{lines:?}");
        let wanted = [
            "    restorable revisions 5 to 15, 00:05 to 00:15",
            "    hole       revisions 16 to 24, 00:15 to 00:25",
            "    restorable revisions 25 to 30, 00:25 to 00:30",
            "    hole       only in the log, at revision 31, 00:30 to 00:31",
            "    restorable revisions 31 to 31, 00:31 to 00:31",
            "    hole       revisions 32 to 41, 00:31 to 00:41",
        ];
        assert_eq!(shown(&source), wanted);
    }

    #[test]
    fn revisions_between_two_timelines_are_a_hole_unless_a_recovery_has_skipped_them() {
        let followed_by = |next| source([timeline(id(1), &[5], &[(6, 15)]), timeline(next, &[25], &[])]);
        assert_eq!(shown(&followed_by(id(2)))[0], "    hole       revisions 16 to 24, 00:15 to 00:25");
        assert_eq!(shown(&followed_by(TimelineId { era: Some(1), ..id(2) })).len(), 1);
    }

    #[test]
    fn an_expired_log_is_not_called_a_hole() {
        let mut source = source([timeline(id(1), &[1, 9, 20], &[(8, 12), (15, 30)])]);
        source.expiries.push(Expiry { timeline: id(1), start: point(20) });
        assert_eq!(
            shown(&source)[0],
            "    expired    revisions 1 to 8, 00:01 to 00:09, except the backups above"
        );
        assert_eq!(shown(&source)[2], "    hole       revisions 13 to 19, 00:12 to 00:20");
    }

    #[test]
    fn backups_beyond_the_window_share_one_range() {
        let mut source = source([timeline(id(1), &[1, 5, 9, 20], &[(21, 30)])]);
        source.expiries.push(Expiry { timeline: id(1), start: point(20) });
        let wanted = [
            "    expired    revisions 1 to 19, 00:01 to 00:20, except the backups above",
            "    restorable revisions 20 to 30, 00:20 to 00:30",
        ];
        assert_eq!(shown(&source), wanted);
    }

    #[test]
    fn a_hole_begins_where_a_late_upload_ends() {
        let late = continuing(15, timeline(TimelineId { writer: 2, ..id(2) }, &[], &[(16, 20)]));
        let source = source([timeline(id(1), &[5], &[(6, 15)]), timeline(id(2), &[25], &[]), late]);
        let all = history::all(&source);
        assert!(
            ranges(&all[1], &all, &manifests(&source))[0]
                .to_string()
                .starts_with("    hole       revisions 21 to 24")
        );
    }

    #[test]
    fn revisions_from_before_a_set_back_hide_no_hole() {
        let undone = timeline(id(1), &[47], &[(48, 50)]);
        let source = source([undone, timeline(id(2), &[14], &[(15, 37)]), timeline(id(3), &[48], &[])]);
        assert_eq!(shown(&source)[0], "    hole       revisions 38 to 47, 00:37 to 00:48");
    }

    #[test]
    fn what_rests_on_a_failed_drill_is_doubtful_until_one_passes() {
        let mut source = source([timeline(id(1), &[5, 10, 20], &[(6, 30)])]);
        let failed =
            Drill { backup: point(10), at: Timestamp::from_millis(1), scope: None, has_passed: false };
        source.drills.push(failed);
        let wanted = [
            "    restorable revisions 5 to 9, 00:05 to 00:10",
            "    doubtful   revisions 10 to 19, 00:10 to 00:20",
            "    restorable revisions 20 to 30, 00:20 to 00:30",
        ];
        assert_eq!(shown(&source), wanted);
        assert!(backups(&source)[1].ends_with("  DRILL FAILED"));
        source.drills.push(Drill { at: Timestamp::from_millis(2), has_passed: true, ..failed });
        assert_eq!(shown(&source), ["    restorable revisions 5 to 30, 00:05 to 00:30"]);
    }
}
