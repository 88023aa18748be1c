//! Reads a folder of a store that is a directory in the order of its names, as an object store would, and in constant
//! memory. A file system can neither sort nor start from a name, so each batch takes a pass over all names.

use std::collections::BinaryHeap;
use std::io::{self, ErrorKind};
use std::path::Path;

/// The most names that are held at a time, which take about 8 MiB.
pub(super) const BATCH: usize = 50_000;

/// A file in a folder.
pub(super) struct Entry {
    pub name: String,
    pub bytes: u64,
}

/// The first `count` of the names that are wanted, sorted. A folder that is not there has none.
pub(super) fn first_names(
    folder: &Path,
    count: usize,
    mut is_wanted: impl FnMut(&str) -> bool,
) -> io::Result<Vec<String>> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        entries => entries?,
    };
    let mut first = BinaryHeap::new();
    for entry in entries {
        let Ok(name) = entry?.file_name().into_string() else { continue };
        if !is_wanted(&name) {
            continue;
        }
        if first.len() < count {
            first.push(name);
        } else if let Some(mut last) = first.peek_mut()
            && name < *last
        {
            *last = name;
        }
    }
    Ok(first.into_sorted_vec())
}

/// Those of the names that are still files, with their sizes.
pub(super) fn files(folder: &Path, names: Vec<String>) -> io::Result<Vec<Entry>> {
    let mut files = Vec::new();
    for name in names {
        match folder.join(&name).metadata() {
            Ok(found) if found.is_file() => files.push(Entry { name, bytes: found.len() }),
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_has_the_first_names_in_order_and_only_files_have_sizes() {
        let home = tempfile::tempdir().unwrap();
        for name in ["e", "a", "f", "b", "d"] {
            std::fs::write(home.path().join(name), "12").unwrap();
        }
        std::fs::create_dir(home.path().join("c")).unwrap();
        let names = first_names(home.path(), 3, |name| name > "a").unwrap();
        assert_eq!(names, ["b", "c", "d"]);
        std::fs::remove_file(home.path().join("b")).unwrap();
        let files = files(home.path(), names).unwrap();
        assert!(matches!(&files[..], [Entry { name, bytes: 2 }] if name == "d"));
        assert!(first_names(&home.path().join("none"), 3, |_| true).unwrap().is_empty());
    }
}
