//! Just enough of bbolt to find a value and to walk through a bucket. The file is not trusted: every length is
//! checked and every loop is bounded. Only the pages between the root and one leaf are in memory.
//!
//! Source: bbolt's `page.go`, `bucket.go`, `db.go` and `tx_check.go`.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::order::ByteOrder;

/// The header of every page: number, kind, count of elements, count of overflow pages.
pub(super) const HEADER: usize = 16;
/// The size of an element, in branches and leaves alike.
pub(super) const ELEMENT: usize = 16;
/// The start of the value that names a bucket: its first page, and a counter.
const BUCKET: usize = 16;
pub(super) const BRANCH: u16 = 1;
pub(super) const LEAF: u16 = 2;
/// A tree with this many levels would not fit on any disk.
const DEPTH_MAX: usize = 16;
/// bbolt does not split a leaf of up to four values, and each may be as large as a request.
const LEAF_BYTES_MAX: usize = 5 * crate::etcd::tuning::REQUEST_BYTES_MAX;
/// Branches have only keys, and those are short in all of etcd's large buckets.
const BRANCH_BYTES_MAX: usize = 1 << 20;

/// A walk through a live file ends after this many attempts in a row that find no further item.
const FUTILE_ATTEMPTS_MAX: u32 = 10;

/// Whether a file that starts like this is one of bbolt.
pub fn starts_like_database(head: &[u8]) -> bool {
    head.get(HEADER..).and_then(ByteOrder::of_magic).is_some()
}

pub(super) fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the database is damaged: {what}"))
}

/// A database file.
#[derive(Debug)]
pub(super) struct Pages {
    file: File,
    pub order: ByteOrder,
    /// Bytes of a page.
    size: usize,
    root: u64,
    /// How many pages it claims to have.
    count: u64,
}

/// A value, and its position in the file.
pub(super) struct Value {
    pub bytes: Vec<u8>,
    pub at: u64,
}

/// An element of a leaf.
pub(super) struct Item<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    /// The value's position in the file.
    at: u64,
}

/// A branch or a leaf, with its overflow pages.
pub(super) struct Node {
    bytes: Vec<u8>,
    order: ByteOrder,
    /// Its position in the file.
    at: u64,
}

/// Gets the items of a bucket, in the order of their keys.
pub(super) type Visitor<'a> = &'a mut dyn FnMut(Item<'_>) -> io::Result<()>;

/// The keys that a node may have: from the first, and below the second.
type Bounds<'a> = (&'a [u8], Option<&'a [u8]>);

/// The order of a walk.
#[derive(Clone, Copy)]
enum Direction<'a> {
    Forward,
    /// Through a live file, from the end or from below a key that was already seen.
    Backward {
        below: Option<&'a [u8]>,
    },
}

impl Pages {
    /// Both of the first two pages describe the file; the newest valid one counts.
    pub fn open(path: &Path) -> io::Result<Pages> {
        let file = File::open(path)?;
        let mut found: Option<(u64, Pages)> = None;
        // The page size says where the second one is. It is usually readable even if the first one is
        // damaged.
        let mut size = 4096;
        for number in 0..2_u64 {
            let mut head = [0; HEADER + 64];
            read(&file, &mut head, number * size as u64)?;
            let meta = &head[HEADER..];
            let Some(order) = ByteOrder::of_magic(meta) else { continue };
            size = order.length_at(meta, 8)?;
            if !(512..=1 << 16).contains(&size) || order.u64_at(meta, 56)? != checksum(&meta[..56]) {
                size = if (512..=1 << 16).contains(&size) { size } else { 4096 };
                continue;
            }
            let written = order.u64_at(meta, 48)?;
            if found.as_ref().is_none_or(|(before, _)| *before < written) {
                let (root, count) = (order.u64_at(meta, 16)?, order.u64_at(meta, 40)?);
                found = Some((written, Pages { file: file.try_clone()?, order, size, root, count }));
            }
        }
        found.map(|(_, pages)| pages).ok_or_else(|| damaged("neither of its first two pages is valid"))
    }

    /// Bytes of the pages that it claims to have, all of which the file has too.
    pub fn bytes(&self) -> io::Result<u64> {
        let (needed, there) = (self.count.saturating_mul(self.size as u64), self.file.metadata()?.len());
        if there < needed {
            return Err(damaged(&format!("it is truncated to {there} of {needed} bytes")));
        }
        Ok(needed)
    }

    /// The top of the tree that lists the buckets.
    pub fn root(&self) -> io::Result<Node> {
        self.node(self.root)
    }

    /// The top of a bucket's tree.
    pub fn bucket(&self, name: &[u8]) -> io::Result<Option<Node>> {
        let Some(Value { bytes, at }) = self.find(self.root()?, name)? else { return Ok(None) };
        match self.order.u64_at(&bytes, 0)? {
            // A small bucket is stored inside the value that names it.
            0 => {
                let bytes = slice(&bytes, BUCKET, bytes.len())?.to_vec();
                Ok(Some(Node { bytes, order: self.order, at: at + BUCKET as u64 }))
            }
            page => self.node(page).map(Some),
        }
    }

    /// The value of a key in a bucket.
    pub fn value(&self, bucket: &[u8], key: &[u8]) -> io::Result<Option<Value>> {
        self.bucket(bucket)?.map_or(Ok(None), |top| self.find(top, key))
    }

    /// The highest key in a bucket.
    pub fn last_key(&self, bucket: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let Some(top) = self.bucket(bucket)? else { return Ok(None) };
        let leaf = self.descend(top, None)?;
        leaf.count()?.checked_sub(1).map(|last| Ok(leaf.item(last)?.key.to_vec())).transpose()
    }

    /// Reads a whole tree, and checks that its keys are in order. That also means that no leaf is read twice.
    pub fn walk(&self, top: &Node, visit: Visitor<'_>) -> io::Result<()> {
        self.walk_below(top, (&[], None), Direction::Forward, 0, visit)
    }

    /// The same for a bucket, if there is one with this name.
    pub fn walk_bucket(&self, name: &[u8], visit: Visitor<'_>) -> io::Result<()> {
        self.bucket(name)?.map_or(Ok(()), |top| self.walk(&top, visit))
    }

    /// Reads a bucket of a running server, from the highest key down. If the server reuses a page meanwhile, the walk
    /// opens the file again and continues below the last key that it has seen.
    pub fn walk_live_bucket(path: &Path, name: &[u8], visit: Visitor<'_>) -> io::Result<()> {
        let mut last_key: Option<Vec<u8>> = None;
        let mut futile_attempts = 0;
        loop {
            let below = last_key.clone();
            let walked = Pages::open(path)?.walk_backward(name, below.as_deref(), &mut |item| {
                let key = item.key.to_vec();
                visit(item)?;
                last_key = Some(key);
                Ok(())
            });
            futile_attempts = if last_key == below { futile_attempts + 1 } else { 0 };
            let may_be_reused =
                walked.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData);
            if !may_be_reused || futile_attempts == FUTILE_ATTEMPTS_MAX {
                return walked;
            }
        }
    }

    fn walk_backward(&self, name: &[u8], below: Option<&[u8]>, visit: Visitor<'_>) -> io::Result<()> {
        let Some(top) = self.bucket(name)? else { return Ok(()) };
        self.walk_below(&top, (&[], None), Direction::Backward { below }, 0, visit)
    }

    fn walk_below(
        &self,
        node: &Node,
        bounds: Bounds<'_>,
        direction: Direction<'_>,
        depth: usize,
        visit: Visitor<'_>,
    ) -> io::Result<()> {
        let (count, is_leaf) = (node.count()?, node.is_leaf()?);
        if depth == DEPTH_MAX {
            return Err(damaged("its tree is too deep"));
        }
        if count == 0 && (depth > 0 || !is_leaf) {
            return Err(damaged("a page in its tree is empty"));
        }
        let key_of =
            |index| if is_leaf { Ok(node.item(index)?.key) } else { node.child(index).map(|to| to.0) };
        let is_backward = matches!(direction, Direction::Backward { .. });
        // A reused page may hold later keys of the same bucket, which would be in order but leave a gap.
        if is_backward && depth > 0 && key_of(0)? != bounds.0 {
            return Err(damaged("a page was overwritten"));
        }
        for position in 0..count {
            let index = if is_backward { count - 1 - position } else { position };
            let key = key_of(index)?;
            let next = if index + 1 < count { Some(key_of(index + 1)?) } else { bounds.1 };
            if key < bounds.0 || next.is_some_and(|next| next <= key) {
                return Err(damaged("its keys are out of order"));
            }
            if matches!(direction, Direction::Backward { below: Some(seen) } if key >= seen) {
                continue;
            }
            if is_leaf {
                visit(node.item(index)?)?;
            } else {
                self.walk_below(&self.node(node.child(index)?.1)?, (key, next), direction, depth + 1, visit)?;
            }
        }
        Ok(())
    }

    fn node(&self, number: u64) -> io::Result<Node> {
        let at = number.checked_mul(self.size as u64).filter(|_| number < self.count);
        let at = at.ok_or_else(|| damaged("a page number is too large"))?;
        let mut node = Node { bytes: vec![0; self.size], order: self.order, at };
        read(&self.file, &mut node.bytes, at)?;
        if self.order.u64_at(&node.bytes, 0)? != number {
            return Err(damaged("a page was overwritten"));
        }
        let bytes = self.order.length_at(&node.bytes, 12)?.saturating_add(1).saturating_mul(self.size);
        if bytes > if node.is_leaf()? { LEAF_BYTES_MAX } else { BRANCH_BYTES_MAX } {
            return Err(damaged("a page is too large"));
        }
        node.bytes.resize(bytes, 0);
        read(&self.file, &mut node.bytes[self.size..], at + self.size as u64)?;
        Ok(node)
    }

    fn find(&self, top: Node, key: &[u8]) -> io::Result<Option<Value>> {
        let leaf = self.descend(top, Some(key))?;
        for index in 0..leaf.count()? {
            let item = leaf.item(index)?;
            if item.key == key {
                return Ok(Some(Value { bytes: item.value.to_vec(), at: item.at }));
            }
        }
        Ok(None)
    }

    /// The leaf in which a key would be; without a key, the last one.
    fn descend(&self, mut node: Node, key: Option<&[u8]>) -> io::Result<Node> {
        for _ in 0..DEPTH_MAX {
            if node.is_leaf()? {
                return Ok(node);
            }
            let mut next = node.child(0)?.1;
            for index in 1..node.count()? {
                let (first, page) = node.child(index)?;
                if key.is_some_and(|key| first > key) {
                    break;
                }
                next = page;
            }
            node = self.node(next)?;
        }
        Err(damaged("its tree is too deep"))
    }
}

impl Node {
    fn is_leaf(&self) -> io::Result<bool> {
        match self.order.u16_at(&self.bytes, 8)? {
            LEAF => Ok(true),
            BRANCH => Ok(false),
            _ => Err(damaged("a page has an unknown type")),
        }
    }

    fn count(&self) -> io::Result<usize> {
        self.order.u16_at(&self.bytes, 10).map(usize::from)
    }

    /// An element of a leaf.
    fn item(&self, index: usize) -> io::Result<Item<'_>> {
        let (page, at) = (&self.bytes, HEADER + index * ELEMENT);
        let begin = at + self.order.length_at(page, at + 4)?;
        let key_end = begin + self.order.length_at(page, at + 8)?;
        let value = slice(page, key_end, key_end + self.order.length_at(page, at + 12)?)?;
        Ok(Item { key: slice(page, begin, key_end)?, value, at: self.at + key_end as u64 })
    }

    /// An element of a branch: the first key of a child, and its page.
    fn child(&self, index: usize) -> io::Result<(&[u8], u64)> {
        let (page, at) = (&self.bytes, HEADER + index * ELEMENT);
        let begin = at + self.order.length_at(page, at)?;
        let key = slice(page, begin, begin + self.order.length_at(page, at + 4)?)?;
        Ok((key, self.order.u64_at(page, at + 8)?))
    }
}

fn read(file: &File, buffer: &mut [u8], at: u64) -> io::Result<()> {
    file.read_exact_at(buffer, at).map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => damaged("it is truncated"),
        _ => error,
    })
}

fn slice(bytes: &[u8], begin: usize, end: usize) -> io::Result<&[u8]> {
    bytes.get(begin..end).ok_or_else(|| damaged("an element is larger than its page"))
}

impl ByteOrder {
    /// The bytes of the number at this position, little-endian.
    fn number_at<const N: usize>(self, bytes: &[u8], at: usize) -> io::Result<[u8; N]> {
        Ok(self.turn(slice(bytes, at, at + N)?.try_into().unwrap_or([0; N])))
    }

    fn u16_at(self, bytes: &[u8], at: usize) -> io::Result<u16> {
        self.number_at(bytes, at).map(u16::from_le_bytes)
    }

    fn u64_at(self, bytes: &[u8], at: usize) -> io::Result<u64> {
        self.number_at(bytes, at).map(u64::from_le_bytes)
    }

    /// 32 bits, so that sums of a few lengths never overflow.
    fn length_at(self, bytes: &[u8], at: usize) -> io::Result<usize> {
        let length = u32::from_le_bytes(self.number_at(bytes, at)?);
        usize::try_from(length).map_err(|_| damaged("a length is too large"))
    }
}

/// FNV-1a, 64 bits.
pub(super) fn checksum(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |sum, byte| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
