//! Counts and names keys, with bounded memory and in bounded text. Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use super::selection::{directory, shown};

/// The most names that one tally tells apart.
const NAMES_MAX: usize = 100;
/// The most names that one tally shows.
const NAMES_SHOWN: usize = 4;
/// The most directories whose keys are named, and the most keys that are named in each.
const DIRECTORIES_MAX: usize = 40;
const KEYS_MAX: usize = 8;
/// Keys are named until their text has this many bytes, so that all lists of a preview fit into one result.
const TEXT_MAX: usize = 5000;
/// The maximum number of keys in one list that get a line of their own, with their changed fields.
pub(crate) const DETAILED_MAX: usize = 20;

/// Counts changes by a name. Its [`Display`](fmt::Display) has the largest: `pods (3), secrets (2), 12 others`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    pub total: u64,
    named: BTreeMap<String, u64>,
}

impl Tally {
    pub fn add(&mut self, name: String, count: u64) {
        self.total += count;
        if self.named.len() == NAMES_MAX && !self.named.contains_key(&name) {
            let least = self.named.iter().min_by_key(|(_, count)| **count).map(|(name, _)| name.clone());
            self.named.remove(&least.unwrap_or_default());
        }
        *self.named.entry(name).or_default() += count;
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut largest = Vec::from_iter(&self.named);
        largest.sort_by_key(|(_, count)| Reverse(**count));
        largest.truncate(NAMES_SHOWN);
        let rest = self.total - largest.iter().map(|(_, count)| **count).sum::<u64>();
        let words = largest.iter().map(|(name, count)| format!("{name} ({count})"));
        let words: Vec<String> = words.chain((rest > 0).then(|| format!("{rest} others"))).collect();
        f.write_str(&words.join(", "))
    }
}

/// Keys by their directory. The first few of each directory are named, and the others counted.
#[derive(Debug, Clone, Default)]
pub(crate) struct Names {
    pub total: u64,
    directories: BTreeMap<Vec<u8>, Directory>,
    /// The rank of the next new directory.
    rank: u8,
    text_bytes: usize,
    /// The lines of the keys that have details. These keys are not in `directories`.
    detailed: Vec<String>,
}

#[derive(Debug, Clone, Default)]
struct Directory {
    /// Directories of a lower rank are shown first.
    rank: u8,
    count: u64,
    names: Vec<String>,
}

impl Names {
    pub fn add(&mut self, key: &[u8]) {
        let directory = directory(key);
        let has_room = self.text_bytes < TEXT_MAX;
        let Some(entry) = self.count(directory, 1) else { return };
        if has_room && entry.names.len() < KEYS_MAX {
            let name = shown(&key[directory.len()..]);
            let bytes = name.len();
            entry.names.push(name);
            self.text_bytes += bytes;
        }
    }

    /// Adds a key on a line of its own, followed by its details. `details` is called only if they will be displayed.
    pub fn add_detailed(&mut self, key: &[u8], details: impl FnOnce() -> Option<String>) {
        let bytes: usize = self.detailed.iter().map(String::len).sum();
        if self.detailed.len() < DETAILED_MAX
            && bytes < TEXT_MAX
            && let Some(details) = details()
        {
            self.total += 1;
            self.detailed.push(format!("    {}: {details}", shown(key)));
        } else {
            self.add(key);
        }
    }

    /// Adds one key, or counts several below a prefix whose names are not known.
    pub fn add_many(&mut self, key: &[u8], count: u64) {
        if count == 1 {
            self.add(key);
        } else {
            self.count(key, count);
        }
    }

    /// Shows the directories that were added so far before all that are added from now on.
    pub fn start_next_rank(&mut self) {
        self.rank += 1;
    }

    fn count(&mut self, directory: &[u8], count: u64) -> Option<&mut Directory> {
        self.total += count;
        let has_room = self.directories.len() < DIRECTORIES_MAX && self.text_bytes < TEXT_MAX;
        if has_room && !self.directories.contains_key(directory) {
            self.text_bytes += shown(directory).len();
            self.directories
                .insert(directory.to_vec(), Directory { rank: self.rank, ..Directory::default() });
        }
        let entry = self.directories.get_mut(directory)?;
        entry.count += count;
        Some(entry)
    }

    /// An indented line for each of the `most` largest directories, such as `/app/users/{1, 2, 40 more}`, and one for
    /// the rest. The keys with details come first.
    pub fn lines(&self, most: usize) -> Vec<String> {
        let mut largest = Vec::from_iter(&self.directories);
        largest.sort_by_key(|(_, directory)| (directory.rank, Reverse(directory.count)));
        largest.truncate(most);
        largest.sort_by_key(|(path, directory)| (directory.rank, *path));
        let mut lines = self.detailed.clone();
        let mut rest = self.total - lines.len() as u64;
        for (path, Directory { count, names, .. }) in largest {
            let path = shown(path);
            let more = count - names.len() as u64;
            lines.push(match (&names[..], more) {
                ([], _) => format!("    {path}… ({count})"),
                ([only], 0) => format!("    {path}{only}"),
                (_, 0) => format!("    {path}{{{}}}", names.join(", ")),
                _ => format!("    {path}{{{}, {more} more}}", names.join(", ")),
            });
            rest -= count;
        }
        lines.extend((rest > 0).then(|| format!("    and {rest} elsewhere")));
        lines
    }

    /// The heading and all lines; nothing if there are no keys.
    pub fn under(&self, heading: &str) -> Vec<String> {
        if self.total == 0 {
            return Vec::new();
        }
        [vec![heading.to_owned()], self.lines(DIRECTORIES_MAX)].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_named_or_counted() {
        let mut names = Names::default();
        for key in (0..10).map(|it| format!("/a/{it}")).chain((0..99).map(|it| format!("/b/{it:02}/c"))) {
            names.add(key.as_bytes());
        }
        assert_eq!(
            names.lines(2),
            ["    /a/{0, 1, 2, 3, 4, 5, 6, 7, 2 more}", "    /b/00/c", "    and 98 elsewhere"]
        );
        assert_eq!(names.under("all").len(), DIRECTORIES_MAX + 2);
    }
}
