//! The lines with which `list-backups` describes a history. Pure.

use etcd_charm_ports::host::disk::human;
use etcd_charm_ports::times;

use super::history::{History, Span};
use crate::format::names::{Full, Point};

/// The line for one full backup. `has_encrypted` says that other backups are encrypted, so a plain one stands out.
pub fn backup(full: &Full, has_encrypted: bool) -> String {
    let state = match full.bytes {
        None => return format!("    backup {}  its object is missing", full.id),
        Some(_) if full.is_damaged => "its object is damaged".to_owned(),
        Some(bytes) => human(bytes),
    };
    let plain = if has_encrypted { "  PLAIN TEXT" } else { "" };
    format!("    backup {}  {state}{}", full.id, if full.is_encrypted { "  encrypted" } else { plain })
}

/// The lines for the ranges that can be restored, and for the holes between and after them.
pub fn spans(history: &History<'_>) -> Vec<String> {
    let hole = |after: Point, to: i64, until_ms: u64| {
        let (since, until) = (times::text(after.at_ms), times::text(until_ms.max(after.at_ms)));
        let first = after.revision + 1;
        match after.revision < to {
            true => format!("    hole       revisions {first} to {to}, {since} to {until}"),
            false => format!("    hole       only in the log, at revision {first}, {since} to {until}"),
        }
    };
    let (mut lines, mut end) = (Vec::new(), None);
    for Span { from, to } in history.spans() {
        lines.extend(end.replace(to).map(|end| hole(end, from.revision - 1, from.at_ms)));
        let (since, until) = (times::text(from.at_ms), times::text(to.at_ms.max(from.at_ms)));
        lines.push(format!(
            "    restorable revisions {} to {}, {since} to {until}",
            from.revision, to.revision
        ));
    }
    let last = history.timeline.segments.iter().map(|segment| segment.last).max();
    if let Some((end, last)) = end.zip(last).filter(|(end, last)| end.revision < last.revision) {
        lines.push(hole(end, last.revision, last.at_ms));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::history;
    use crate::catalog::tests::{id, source, timeline};

    #[test]
    fn spans_the_holes_between_and_after_them_and_plain_backups_are_shown() {
        let mut line = timeline(id(1), &[5, 25, 31], &[(6, 15), (20, 30), (40, 41)]);
        line.fulls[1..].iter_mut().for_each(|full| full.is_encrypted = true);
        let plain = Vec::from_iter(line.fulls.iter().map(|full| backup(full, true)));
        assert!(plain[0].ends_with("  PLAIN TEXT") && plain[1].ends_with("  encrypted"), "{plain:?}");
        let wanted = [
            "    restorable revisions 5 to 15, 00:05 to 00:15",
            "    hole       revisions 16 to 24, 00:15 to 00:25",
            "    restorable revisions 25 to 30, 00:25 to 00:30",
            "    hole       only in the log, at revision 31, 00:30 to 00:31",
            "    restorable revisions 31 to 31, 00:31 to 00:31",
            "    hole       revisions 32 to 41, 00:31 to 00:41",
        ];
        let shown = spans(&history::all(&source([line]))[0]).join("\n");
        assert_eq!(shown.replace("1970-01-01T00:", "").replace(".000Z", ""), wanted.join("\n"));
    }
}
