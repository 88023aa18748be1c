//! Lists without duplicates.

/// Keeps the order of first occurrence, each value once.
pub fn distinct<T>(values: impl IntoIterator<Item = T>, is_same: impl Fn(&T, &T) -> bool) -> Vec<T> {
    let mut seen: Vec<T> = Vec::new();
    for value in values {
        if !seen.iter().any(|one| is_same(one, &value)) {
            seen.push(value);
        }
    }
    seen
}
