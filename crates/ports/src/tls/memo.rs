//! Generated histories parse and verify the same few certificates millions of times, so builds for tests remember what
//! has succeeded. The shipped charm remembers nothing.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::thread::LocalKey;

const ENTRIES_MAX: usize = 1000;

/// The results of one function, by its inputs.
pub(super) type Memo<T> = RefCell<BTreeMap<String, T>>;

/// The result of `compute`, which must depend on nothing but `inputs`.
pub(super) fn recall<T: Clone, E>(
    memo: &'static LocalKey<Memo<T>>,
    inputs: &[&str],
    compute: impl FnOnce() -> Result<T, E>,
) -> Result<T, E> {
    if !cfg!(feature = "testing") {
        return compute();
    }
    let key = inputs.join("\0");
    if let Some(known) = memo.with_borrow(|all| all.get(&key).cloned()) {
        return Ok(known);
    }
    let found = compute()?;
    memo.with_borrow_mut(|all| {
        if all.len() >= ENTRIES_MAX {
            all.clear();
        }
        all.insert(key, found.clone());
    });
    Ok(found)
}
