//! Compares two decoded values, and builds the tree of their differences. Pure.
//!
//! A list item is matched by its name, but its path has its position, because a name is a value.

use std::collections::{BTreeSet, HashMap, VecDeque};

use serde_json::{Map, Value};

use super::DEPTH_MAX;
use crate::undo::keys::selection::shown;

/// The entries of these maps are named even if the whole map was added or removed.
const ITEMIZED: [&str; 3] = [".annotations", ".labels", ".metadata"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(super) enum Change {
    #[display("added")]
    Added,
    #[display("removed")]
    Removed,
    #[display("changed")]
    Changed,
    #[display("reordered")]
    Reordered,
}

/// A field that differs, or that contains such fields.
#[derive(Debug)]
pub(super) struct Difference {
    /// What this field adds to its parent's path, such as `.spec` or `[0]`.
    pub step: String,
    pub change: Change,
    /// The number of leaves in this tree.
    pub fields: usize,
    pub children: Vec<Difference>,
}

impl Difference {
    fn leaf(step: String, change: Change) -> Difference {
        Difference { step, change, fields: 1, children: Vec::new() }
    }
}

/// `None` if the values are equal.
pub(super) fn between(before: &Value, after: &Value) -> Option<Difference> {
    compare(String::new(), Some(before), Some(after), 0)
}

fn compare(step: String, before: Option<&Value>, after: Option<&Value>, depth: usize) -> Option<Difference> {
    if before == after {
        return None;
    }
    let empty = Value::Object(Map::new());
    let absent = ITEMIZED.contains(&step.as_str()).then_some(&empty);
    let children = match (before.or(absent), after.or(absent)) {
        _ if depth == DEPTH_MAX => Vec::new(),
        (Some(Value::Object(before)), Some(Value::Object(after))) => compare_maps(before, after, depth + 1),
        (Some(Value::Array(before)), Some(Value::Array(after))) => compare_lists(before, after, depth + 1),
        _ => Vec::new(),
    };
    let change = match children.first() {
        _ if before.is_none() => Change::Added,
        _ if after.is_none() => Change::Removed,
        Some(first) if children.iter().all(|it| it.change == first.change) => first.change,
        _ => Change::Changed,
    };
    let fields = children.iter().map(|it| it.fields).sum::<usize>().max(1);
    Some(Difference { step, change, fields, children })
}

fn compare_maps(before: &Map<String, Value>, after: &Map<String, Value>, depth: usize) -> Vec<Difference> {
    let names = BTreeSet::from_iter(before.keys().chain(after.keys()));
    names
        .into_iter()
        .filter_map(|name| compare(map_step(name), before.get(name), after.get(name), depth))
        .collect()
}

/// Items with the same name, or without one, are matched in their order. A removed item has its earlier position, and
/// all others have their later one.
fn compare_lists(before: &[Value], after: &[Value], depth: usize) -> Vec<Difference> {
    let start = before.iter().zip(after).take_while(|(one, other)| one == other).count();
    let from_end = before[start..].iter().rev().zip(after[start..].iter().rev());
    let equal_at_end = from_end.take_while(|(one, other)| one == other).count();

    let mut unmatched: HashMap<Option<&Value>, VecDeque<usize>> = HashMap::new();
    for (index, item) in before[..before.len() - equal_at_end].iter().enumerate().skip(start) {
        unmatched.entry(item.get("name")).or_default().push_back(index);
    }
    let mut differences = Vec::new();
    let mut matched = Vec::new();
    for (index, item) in after[..after.len() - equal_at_end].iter().enumerate().skip(start) {
        let earlier = unmatched.get_mut(&item.get("name")).and_then(VecDeque::pop_front);
        matched.extend(earlier);
        differences.extend(compare(format!("[{index}]"), earlier.map(|at| &before[at]), Some(item), depth));
    }
    for index in BTreeSet::from_iter(unmatched.into_values().flatten()) {
        differences.push(Difference::leaf(format!("[{index}]"), Change::Removed));
    }
    if !matched.is_sorted() {
        differences.push(Difference::leaf(String::new(), Change::Reordered));
    }
    differences
}

fn map_step(name: &str) -> String {
    let name = shown(name.as_bytes());
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_#".contains(&byte));
    if is_plain && !name.is_empty() { format!(".{name}") } else { format!("[\"{name}\"]") }
}
