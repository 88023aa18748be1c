//! Small database files for tests.

use super::order::MAGIC;
use super::pages::{ELEMENT, HEADER, checksum};

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// Two first pages, and a leaf with these buckets inside it.
pub fn file(buckets: &[(&str, Vec<Pair>)]) -> Vec<u8> {
    let named = |(name, pairs): &(&str, Vec<Pair>)| ((*name).into(), [vec![0; 16], leaf(0, pairs)].concat());
    let root = leaf(2, &buckets.iter().map(named).collect::<Vec<Pair>>());
    let first = |written: u64| {
        let head = [u64::from(MAGIC) | 2 << 32, 4096, 2, 0, 0, 3, written];
        let head: Vec<u8> = head.iter().flat_map(|number| number.to_le_bytes()).collect();
        [vec![0; HEADER], head.clone(), checksum(&head).to_le_bytes().to_vec()].concat()
    };
    let mut file = Vec::new();
    for page in [first(7), first(8), root] {
        file.extend(page);
        file.resize(file.len().next_multiple_of(4096), 0);
    }
    file
}

fn leaf(number: u64, pairs: &[Pair]) -> Vec<u8> {
    let mut page = [&number.to_le_bytes()[..], &[2, 0, pairs.len() as u8, 0, 0, 0, 0, 0]].concat();
    let mut data = Vec::new();
    for (index, (key, value)) in pairs.iter().enumerate() {
        let distance = (pairs.len() - index) * ELEMENT + data.len();
        page.extend([0, distance, key.len(), value.len()].iter().flat_map(|n| (*n as u32).to_le_bytes()));
        data.extend([&key[..], value].concat());
    }
    [page, data].concat()
}

/// A revision as etcd stores it.
pub fn revision(main: u8) -> Vec<u8> {
    [&u64::from(main).to_be_bytes()[..], b"_", &[0; 8]].concat()
}

/// The record of a key that was written at a revision below 128.
pub fn put(main: u8, key: &str) -> Pair {
    (revision(main), [&[1 << 3 | 2, key.len() as u8], key.as_bytes(), &[3 << 3, main]].concat())
}
