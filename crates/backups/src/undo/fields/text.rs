//! Turns a tree of differences into one short line. Pure.
//!
//! Invariant: every difference is either named, or counted under one of its parents.

use etcd_charm_ports::plural::counted;

use super::diff::Difference;

/// A difference below a path of this length is reported for that path.
const PATH_BYTES_MAX: usize = 300;
/// A parent is replaced by its children only if the line stays within this length.
const LINE_BYTES_MAX: usize = 500;
const SEPARATOR: &str = ", ";

/// One path of the line.
struct Entry<'a> {
    path: String,
    difference: &'a Difference,
}

impl<'a> Entry<'a> {
    /// The entry has the longest path that covers all of the difference.
    fn new(parent: &str, mut difference: &'a Difference) -> Entry<'a> {
        let mut path = format!("{parent}{}", difference.step);
        while let [only] = &difference.children[..]
            && path.len() < PATH_BYTES_MAX
        {
            path += &only.step;
            difference = only;
        }
        Entry { path, difference }
    }

    fn children(&self) -> impl Iterator<Item = Entry<'a>> {
        self.difference.children.iter().map(|child| Entry::new(&self.path, child))
    }

    fn name(&self) -> &str {
        if self.path.is_empty() { "the whole value" } else { self.path.trim_start_matches('.') }
    }

    /// Names the children that fit into a line, and counts the others.
    fn abridged(&self, suffix: &str) -> String {
        let mut line = String::new();
        let mut rest = self.difference.fields;
        for child in self.children() {
            let text = child.text(suffix) + SEPARATOR;
            if line.len() + text.len() <= LINE_BYTES_MAX {
                line += &text;
                rest -= child.difference.fields;
            }
        }
        if line.is_empty() {
            return self.text(suffix);
        }
        let rest = counted(rest as u64, "more field", "more fields");
        format!("{line}{} ({rest} {}{suffix})", self.name(), self.difference.change)
    }

    fn text(&self, suffix: &str) -> String {
        let Difference { change, fields, children, .. } = self.difference;
        let path = self.name();
        if children.is_empty() {
            return format!("{path} ({change}{suffix})");
        }
        format!("{path} ({} {change}{suffix})", counted(*fields as u64, "field", "fields"))
    }

    /// By how many bytes the line grows if this entry's children replace it; `None` if it has none.
    fn growth(&self, suffix: &str) -> Option<usize> {
        let bytes: usize = self.children().map(|it| it.text(suffix).len() + SEPARATOR.len()).sum();
        Some(bytes.checked_sub(SEPARATOR.len())?.saturating_sub(self.text(suffix).len()))
    }
}

/// Starts with the root, and expands the cheapest entry first, so that a single changed field is named beside a list with
/// many changes. `suffix` follows each verb.
pub(super) fn line(root: &Difference, suffix: &str) -> String {
    let mut entries = vec![Entry::new("", root)];
    loop {
        let line = Vec::from_iter(entries.iter().map(|it| it.text(suffix))).join(SEPARATOR);
        let cheapest = entries.iter().enumerate().filter_map(|(at, it)| Some((it.growth(suffix)?, at))).min();
        match cheapest {
            Some((growth, at)) if line.len() + growth <= LINE_BYTES_MAX => {
                let children = Vec::from_iter(entries[at].children());
                entries.splice(at..=at, children);
            }
            Some(_) if entries.len() == 1 => return entries[0].abridged(suffix),
            _ => return line,
        }
    }
}
