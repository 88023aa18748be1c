//! Recognizes a deletion of keys whose first parts are IDs, as in `/TENANT/config`. Pure.
//!
//! Different first parts usually belong to different applications, and one command for all of them could undo a
//! deliberate deletion. But very many first parts that each lose a few keys without a pause are one script's work.
//! Such keys also look alike, so a first part whose keys have an unusual form is left out.

use std::collections::{HashMap, HashSet};

use super::bursts::PAUSE;
use super::deletions::Deletion;
use crate::time::Timestamp;
use crate::undo::keys::selection::first_part;

/// A sweep has at least this many first parts.
const PARTS_MIN: u64 = 100;
/// A first part that loses this many keys is an application of its own, and no part of a sweep.
const APPLICATION_KEYS: u64 = 10;
/// A form of keys is usual in a sweep if this many of its deletions have it.
const USUAL_FORM: usize = 10;

/// What remains of a key without its names.
#[derive(PartialEq, Eq, Hash)]
struct Form {
    has_leading_slash: bool,
    separators: usize,
}

impl Form {
    fn of(key: &[u8]) -> Form {
        let separators = key.iter().filter(|byte| b"/:".contains(byte)).count();
        Form { has_leading_slash: key.starts_with(b"/"), separators }
    }
}

/// The first revisions of the deletions that belong to a sweep. `deletions` are of plain keys, in their order.
pub(super) fn swept(deletions: &[&Deletion]) -> HashSet<i64> {
    let mut swept = HashSet::new();
    for stretch in split_at_pauses(deletions) {
        let mut losses: HashMap<&[u8], u64> = HashMap::new();
        for deletion in stretch.iter().filter(|it| !it.spans_first_parts()) {
            *losses.entry(first_part(&deletion.key)).or_default() += deletion.count;
        }
        let mut scattered = stretch.to_vec();
        scattered.retain(|it| {
            let loss =
                if it.spans_first_parts() { it.count / it.first_parts } else { losses[first_part(&it.key)] };
            loss < APPLICATION_KEYS
        });
        // An application's deletions must not bridge a pause between the others.
        for sweep in split_at_pauses(&scattered).filter(|it| is_sweep(it)) {
            let usual = usual_parts(sweep);
            let members =
                sweep.iter().filter(|it| it.spans_first_parts() || usual.contains(first_part(&it.key)));
            swept.extend(members.map(|it| it.first.revision));
        }
    }
    swept
}

/// Deletions in a single realm, such as `/tenant17/` and `/tenant18/`, form one burst anyway.
fn is_sweep(deletions: &[&Deletion]) -> bool {
    let (spanning, single): (Vec<&Deletion>, Vec<&Deletion>) =
        deletions.iter().partition(|it| it.spans_first_parts());
    let named: HashSet<&[u8]> = single.iter().map(|it| first_part(&it.key)).collect();
    let parts = named.len() as u64 + spanning.iter().map(|it| it.first_parts).sum::<u64>();
    parts >= PARTS_MIN && deletions.iter().any(|it| it.realm() != deletions[0].realm())
}

/// The first parts that lose a key of a usual form.
fn usual_parts<'a>(sweep: &[&'a Deletion]) -> HashSet<&'a [u8]> {
    let mut forms: HashMap<Form, usize> = HashMap::new();
    let single = || sweep.iter().filter(|it| !it.spans_first_parts());
    for deletion in single() {
        *forms.entry(Form::of(&deletion.key)).or_default() += 1;
    }
    let usual = single().filter(|it| forms[&Form::of(&it.key)] >= USUAL_FORM);
    usual.map(|it| first_part(&it.key)).collect()
}

fn split_at_pauses<'a, 'd>(deletions: &'a [&'d Deletion]) -> impl Iterator<Item = &'a [&'d Deletion]> {
    let mut end = Timestamp::ZERO;
    deletions.chunk_by(move |one, next| {
        end = end.max(one.last.at);
        next.first.at <= end + PAUSE
    })
}
