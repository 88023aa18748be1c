//! Writes a file of bbolt once, from the leaves up, with constant memory. The keys of each bucket come in their order.
//!
//! Source: bbolt's `page.go`, `node.go` and `db.go`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::order::{ByteOrder, MAGIC};
use super::pages::{BRANCH, ELEMENT, HEADER, LEAF, checksum, damaged};
use crate::paced::{Cache, PacedFile};

const PAGE: usize = 4096;
/// The children of a branch; with etcd's revisions as keys they fill most of a page.
const CHILDREN: usize = 100;
/// A leaf ends where its last page is nearly full, and at the latest after this many pages.
const LEAF_PAGES: usize = 8;
/// The kind of the first two pages.
const META: u16 = 4;
/// The flag of a value that names a bucket.
const IS_BUCKET: u32 = 1;

/// A branch or a leaf that is being filled.
#[derive(Debug, Default)]
struct Node {
    /// Each element's number, and the lengths of its key and value. In a leaf the number is its flags, and in a branch
    /// its child's page.
    elements: Vec<(u64, usize, usize)>,
    data: Vec<u8>,
}

impl Node {
    fn bytes(&self) -> usize {
        HEADER + self.elements.len() * ELEMENT + self.data.len()
    }

    fn push(&mut self, number: u64, key: &[u8], value: &[u8]) {
        self.elements.push((number, key.len(), value.len()));
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
    }
}

/// The first key of a node that has been written, and its page.
type Child = (Vec<u8>, u64);

#[derive(Debug)]
pub(super) struct Writer {
    file: BufWriter<PacedFile>,
    order: ByteOrder,
    /// The first page that has not been written.
    next: u64,
    leaf: Node,
    /// The nodes that have no parent yet, from the leaves up.
    levels: Vec<Vec<Child>>,
    /// The top of each finished bucket.
    buckets: BTreeMap<Vec<u8>, u64>,
}

impl Writer {
    pub fn create(path: &Path, order: ByteOrder) -> io::Result<Writer> {
        let mut file = BufWriter::with_capacity(1 << 18, PacedFile::new(File::create(path)?, Cache::Keep));
        file.write_all(&[0; 2 * PAGE])?;
        Ok(Writer {
            file,
            order,
            next: 2,
            leaf: Node::default(),
            levels: Vec::new(),
            buckets: BTreeMap::new(),
        })
    }

    /// Adds the next key of the current bucket.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let (used, more) = (self.leaf.bytes(), ELEMENT + key.len() + value.len());
        let room = used.next_multiple_of(PAGE);
        let is_full = room - used <= room / 10 || room >= LEAF_PAGES * PAGE;
        if used + more > room && is_full {
            self.end_leaf()?;
        }
        self.leaf.push(0, key, value);
        Ok(())
    }

    /// Gives the keys since the last bucket this name.
    pub fn end_bucket(&mut self, name: &[u8]) -> io::Result<()> {
        self.end_leaf()?;
        // bbolt panics at a branch with a single child, so each level keeps enough for its last ones.
        let mut level = 0;
        while level + 1 < self.levels.len() || self.levels[level].len() > 1 {
            let children = std::mem::take(&mut self.levels[level]);
            for some in children.chunks(children.len().div_ceil(children.len().div_ceil(CHILDREN))) {
                self.branch(level, some)?;
            }
            level += 1;
        }
        self.buckets.insert(name.to_vec(), self.levels[level][0].1);
        self.levels.clear();
        Ok(())
    }

    /// Writes the list of buckets, and the first two pages. The file is not synced.
    pub fn finish(mut self) -> io::Result<()> {
        let order = self.order;
        let mut list = Node::default();
        for (name, top) in &self.buckets {
            list.push(IS_BUCKET.into(), name, [order.u64(*top), order.u64(0)].as_flattened());
        }
        let (_, root) = self.write(&list, LEAF)?;
        let file = self.file.into_inner()?.into_inner();
        for number in 0..2 {
            // The format's version is 2. Like etcd's own files, this one has no list of free pages.
            let format = [MAGIC, 2, PAGE as u32, 0].map(|it| order.u32(it));
            let state = [root, 0, u64::MAX, self.next, number].map(|it| order.u64(it));
            let head = [format.as_flattened(), state.as_flattened()].concat();
            let sum = order.u64(checksum(&head));
            let page = [&header(order, number, META, 0, 0)[..], &head, &sum].concat();
            file.write_all_at(&page, number * PAGE as u64)?;
        }
        Ok(())
    }

    fn end_leaf(&mut self) -> io::Result<()> {
        let mut leaf = std::mem::take(&mut self.leaf);
        let child = self.write(&leaf, LEAF)?;
        leaf.elements.clear();
        leaf.data.clear();
        self.leaf = leaf;
        self.add_child(0, child)
    }

    fn add_child(&mut self, level: usize, child: Child) -> io::Result<()> {
        self.levels.resize_with(self.levels.len().max(level + 1), Vec::new);
        self.levels[level].push(child);
        if self.levels[level].len() == 2 * CHILDREN {
            let first: Vec<Child> = self.levels[level].drain(..CHILDREN).collect();
            self.branch(level, &first)?;
        }
        Ok(())
    }

    /// Writes the parent of these nodes of this level.
    fn branch(&mut self, level: usize, children: &[Child]) -> io::Result<()> {
        let mut branch = Node::default();
        children.iter().for_each(|(key, page)| branch.push(*page, key, &[]));
        let written = self.write(&branch, BRANCH)?;
        self.add_child(level + 1, written)
    }

    fn write(&mut self, node: &Node, kind: u16) -> io::Result<Child> {
        let (bytes, count) = (node.bytes(), node.elements.len());
        u32::try_from(bytes).map_err(|_| damaged("a value is too large"))?;
        let (page, pages) = (self.next, bytes.div_ceil(PAGE));
        let order = self.order;
        self.file.write_all(&header(order, page, kind, count as u16, pages as u32 - 1))?;
        let mut before = 0;
        for (index, &(number, key, value)) in node.elements.iter().enumerate() {
            // An element says how far its key is from the element itself.
            let distance = (count - index) * ELEMENT + before;
            let place = [order.u32(distance as u32), order.u32(key as u32)];
            if kind == LEAF {
                let element = [order.u32(number as u32), place[0], place[1], order.u32(value as u32)];
                self.file.write_all(element.as_flattened())?;
            } else {
                self.file.write_all(place.as_flattened())?;
                self.file.write_all(&order.u64(number))?;
            }
            before += key + value;
        }
        self.file.write_all(&node.data)?;
        self.file.write_all(&[0; PAGE][..pages * PAGE - bytes])?;
        self.next += pages as u64;
        Ok((node.data[..node.elements.first().map_or(0, |first| first.1)].to_vec(), page))
    }
}

fn header(order: ByteOrder, page: u64, kind: u16, count: u16, overflow: u32) -> Vec<u8> {
    [&order.u64(page)[..], &order.u16(kind), &order.u16(count), &order.u32(overflow)].concat()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::pages::Pages;
    use super::*;

    /// The number of children of each branch in a file, and how many of its pages are in no node.
    fn branches(file: &[u8], order: ByteOrder) -> (Vec<u16>, usize) {
        let (mut all, mut page) = (Vec::new(), 2);
        while let Some(head) = file.get(page * PAGE..page * PAGE + HEADER) {
            let half = |at: usize| u16::from_le_bytes(order.turn([head[at], head[at + 1]]));
            assert_eq!(head[..8], order.u64(page as u64));
            all.extend((half(8) == BRANCH).then(|| half(10)));
            page += 1 + u32::from_le_bytes(order.turn(head[12..].try_into().unwrap())) as usize;
        }
        (all, page - file.len() / PAGE)
    }

    /// Around the numbers of leaves at which a level gets another branch.
    fn counts() -> impl Strategy<Value = usize> {
        prop_oneof![4 => 0..4usize, 4 => 98..103usize, 4 => 198..203usize, 2 => 0..600usize, 1 => 10_099..10_103usize]
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 40, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn what_is_written_is_read_back_and_no_branch_has_one_child(
            buckets in prop::collection::vec((counts(), prop_oneof![Just(4000), 0..9000usize]), 1..3),
            order in prop_oneof![Just(ByteOrder::Little), Just(ByteOrder::Big)],
        ) {
            let file = tempfile::NamedTempFile::new().unwrap();
            let pair = |number: usize, bytes: usize| (number.to_be_bytes(), vec![number as u8; bytes]);
            let mut writer = Writer::create(file.path(), order).unwrap();
            for (name, &(count, bytes)) in buckets.iter().enumerate().rev() {
                (0..count).map(|number| pair(number, bytes)).for_each(|(key, value)| writer.put(&key, &value).unwrap());
                writer.end_bucket(&[name as u8]).unwrap();
            }
            writer.finish().unwrap();
            let pages = Pages::open(file.path()).unwrap();
            for (name, &(count, bytes)) in buckets.iter().enumerate() {
                let mut read = 0;
                pages.walk(&pages.bucket(&[name as u8]).unwrap().unwrap(), &mut |item| {
                    let (key, value) = pair(read, bytes);
                    assert!(item.key == key && item.value == value);
                    read += 1;
                    Ok(())
                }).unwrap();
                prop_assert_eq!(read, count);
                let found = pages.value(&[name as u8], &(count / 2).to_be_bytes()).unwrap();
                prop_assert_eq!(found.is_some(), count > 0);
            }
            let (children, surplus) = branches(&std::fs::read(file.path()).unwrap(), order);
            prop_assert!(surplus == 0 && children.iter().all(|count| *count >= 2), "{children:?}");
            let needed: usize = buckets.iter().map(|(count, bytes)| count * (bytes + 8 + ELEMENT)).sum();
            prop_assert!(pages.bytes().unwrap() as usize <= needed + needed / 7 + 8 * PAGE);
        }
    }
}
