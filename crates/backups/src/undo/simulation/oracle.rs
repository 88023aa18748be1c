//! The promise: whoever pastes the printed commands gets back all that the mistake took, and loses nothing else, or is
//! told beforehand exactly what differs. The oracle sees the keys and the printed text, and none of the charm's logic.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_rules::options::OWN_KEYS;

use super::cluster::Cluster;
use super::etcd::Keys;
use super::printed::Section;
use super::values::{CLAIMS, Encrypted, NAMESPACES, PLAIN};
use crate::undo::Results;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// All that can come back is back, and nothing else has changed.
    Exact,
    /// The preview has named every key that differs, or the operator had to search the list.
    Warned,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::EnumIter)]
pub enum Kind {
    NotOffered,
    Misled,
    /// Nothing has said in time to stop the controller managers.
    Controllers,
    Missing,
    Extra,
    /// A write that was no part of the mistake is gone.
    Loss,
    Volume,
    Count,
    OfferedAgain,
    Undo,
    ShowsValue,
    /// A controller's write is listed as an edit.
    FalseEdit,
    WrongTool,
    /// `next` has chosen among unrelated edits.
    Guess,
    /// An edit that somebody made after the mistake is gone.
    LaterEdit,
    /// Nothing has named a key that the mistake created.
    Leftover,
    /// A key that the mistake changed is neither restored nor named.
    Unnamed,
}

#[derive(Debug)]
pub struct Lie {
    pub kind: Kind,
    pub what: String,
}

impl Lie {
    pub fn new(kind: Kind, what: &str) -> Lie {
        Lie { kind, what: what.to_owned() }
    }
}

macro_rules! require {
    ($holds:expr, $kind:expr, $($what:tt)*) => {
        let holds: bool = $holds;
        if !holds {
            return Err(Lie::new($kind, &format!($($what)*)));
        }
    };
}
pub(super) use require;

/// A preview, and what the command that it has offered did.
pub struct Run<'a> {
    pub told: Vec<Section>,
    pub results: &'a Results,
    pub before: Keys,
    pub after: Keys,
}

fn value<'a>(keys: &'a Keys, key: &str) -> Option<&'a Vec<u8>> {
    keys.get(key).map(|it| &it.value)
}

impl Run<'_> {
    /// The keys that it has written or deleted, apart from the charm's own.
    pub fn changed(&self) -> Vec<String> {
        let all = BTreeSet::from_iter(self.before.keys().chain(self.after.keys()));
        let differs =
            |key: &&String| self.before.get(*key) != self.after.get(*key) && !key.starts_with(OWN_KEYS);
        all.into_iter().filter(differs).cloned().collect()
    }

    /// The last revision that the command was for.
    fn through(&self) -> i64 {
        let word = self.results["undo"].split(' ').find_map(|word| word.strip_prefix("through="));
        word.and_then(|it| it.parse().ok()).unwrap_or(i64::MAX)
    }

    fn names(&self, key: &str) -> bool {
        self.told.iter().any(|it| it.names(key))
    }

    fn warns_of(&self, key: &str) -> bool {
        self.told.iter().any(|it| it.is_warning() && it.names(key))
    }

    fn leaves(&self, key: &str) -> bool {
        self.told.iter().any(|it| it.leaves() && it.names(key))
    }

    /// `words` are in the heading for the keys that appear or disappear, and `deed` is the verb of the result.
    fn judge_counts(&self, words: &str, deed: &str) -> Result<(), Lie> {
        let changed = self.changed();
        let mut all = 0;
        let mut whole = 0;
        let mut replaced = 0;
        for section in &self.told {
            let Some(count) = section.count() else { continue };
            all += count;
            if section.heading.contains("the same value") {
                continue;
            }
            require!(count == section.total, Kind::Count, "{} names {}", section.heading, section.total);
            let is_true = section.keys.iter().all(|key| changed.contains(key) != section.leaves());
            require!(is_true, Kind::Count, "other keys: {}", section.heading);
            if section.heading.contains(words) {
                whole += count;
            } else if !section.leaves() {
                replaced += count;
            }
        }
        let stays = |key: &&String| self.before.contains_key(*key) && self.after.contains_key(*key);
        let truly_replaced = changed.iter().filter(stays).count();
        let truth = [changed.len() - truly_replaced, truly_replaced];
        require!([whole, replaced] == truth, Kind::Count, "{whole} and {replaced}, but {truth:?}");
        let total = self.told.first().and_then(|it| it.number_before(" key"));
        require!(total.is_none_or(|total| total == all), Kind::Count, "{total:?} in all, but {all}");
        let result = match changed.len() {
            1 => format!("1 key was {deed}"),
            count => format!("{count} keys were {deed}"),
        };
        require!(
            changed.is_empty() || self.results.get("changed") == Some(&result),
            Kind::Count,
            "not {result}"
        );
        Ok(())
    }
}

/// The best that can be done at some moment.
pub struct Truth {
    /// The values that keys should get.
    owed: BTreeMap<String, Vec<u8>>,
    /// The keys that were created anew and should stay so. The operator has to be told of each.
    anew: Vec<String>,
    /// The edited keys that somebody else has edited or deleted since. They should stay so, likewise.
    changed_since: Vec<String>,
}

impl Truth {
    pub fn of(cluster: &Cluster, overwrites: bool) -> Truth {
        let mut truth = Truth { owed: BTreeMap::new(), anew: Vec::new(), changed_since: Vec::new() };
        for (key, touched) in &cluster.touched {
            // The object of a volume without storage would only bind a claim to nothing.
            if !touched.is_taken || cluster.destroyed.contains(key) {
                continue;
            }
            let is_anew = cluster.things.get(key).is_some_and(|now| now.uid != touched.thing.uid);
            let is_gone = cluster.things.get(key).is_none_or(|now| now.is_marked);
            if touched.is_edited && (is_gone || (touched.is_edited_again && !overwrites)) {
                truth.changed_since.push(key.clone());
            } else if is_anew && (!overwrites || touched.thing.is_storage()) {
                truth.anew.push(key.clone());
            } else {
                truth.owed.insert(key.clone(), touched.value.clone());
            }
        }
        truth
    }

    pub fn lost(&self) -> impl Iterator<Item = &String> {
        self.owed.keys()
    }

    /// `listed` has what `list-changes` has shown beside the chosen burst.
    pub fn judge(&self, cluster: &Cluster, run: &Run<'_>, listed: &[Section]) -> Result<Outcome, Lie> {
        let changed = run.changed();
        let mut outcome = Outcome::Exact;
        for (key, owed) in &self.owed {
            let touched = &cluster.touched[key];
            let now = value(&run.after, key);
            if now == Some(owed) {
                continue;
            }
            if now.is_some_and(|now| touched.equivalents.contains(now)) {
                // The preview of a deletion has to name even a lost write of the status.
                require!(touched.was_edited || run.warns_of(key), Kind::Loss, "the status of {key}");
                continue;
            }
            outcome = Outcome::Warned;
            match changed.contains(key) {
                true => require_warning(run, key, Kind::Loss)?,
                false if run.leaves(key) => {}
                false if is_listed_apart(cluster, listed, key) => {}
                false => require_warning(run, key, Kind::Missing)?,
            }
        }
        for key in &self.changed_since {
            if changed.contains(key) {
                // Only a change amid the mistake's own revisions may go with it.
                let is_told = run.warns_of(key) || (!run.before.contains_key(key) && run.names(key));
                let is_later = cluster.edits.iter().any(|it| it.key == *key && it.revision > run.through());
                require!(is_told && !is_later, Kind::LaterEdit, "{key}");
                outcome = Outcome::Warned;
            } else if !run.leaves(key) {
                require!(
                    run.warns_of(key) || is_listed_apart(cluster, listed, key),
                    Kind::Missing,
                    "{key} has changed since"
                );
                outcome = Outcome::Warned;
            }
        }
        for key in
            changed.iter().filter(|key| !self.owed.contains_key(*key) && !self.changed_since.contains(key))
        {
            if judge_bystander(cluster, run, key)? == Outcome::Warned {
                outcome = Outcome::Warned;
            }
        }
        // A preview that offers no command has to warn why, and then nothing is done.
        if run.results.is_empty() && run.told.iter().any(Section::is_warning) {
            return Ok(outcome);
        }
        for key in &self.anew {
            require!(outcome == Outcome::Warned || run.leaves(key), Kind::Missing, "{key} is another object");
        }
        for key in &cluster.created {
            let is_named = run.names(key) || listed.iter().any(|it| it.names(key));
            require!(is_named || outcome == Outcome::Warned, Kind::Leftover, "{key}");
        }
        for key in &changed {
            judge_object(cluster, run, key)?;
        }
        run.judge_counts("will be restored", "restored")?;
        Ok(outcome)
    }
}

/// Every key that the mistake changed must be restored, or be named in something that the operator has read.
pub fn judge_completeness(cluster: &Cluster, restored: &[String], read: &[Section]) -> Result<(), Lie> {
    // The provisioner deletes a released volume, and the operator is warned about its claim.
    let taken = cluster.touched.iter().filter(|(key, it)| it.is_taken && !cluster.destroyed.contains(*key));
    let created = cluster.created.iter().filter(|key| cluster.things.contains_key(*key));
    for key in taken.map(|(key, _)| key).chain(created) {
        require!(restored.contains(key) || read.iter().any(|it| it.names(key)), Kind::Unnamed, "{key}");
    }
    Ok(())
}

/// Whether the list has shown this part of a mistake with edits as a burst of its own, or as left out.
pub fn is_listed_apart(cluster: &Cluster, listed: &[Section], key: &str) -> bool {
    cluster.has_erred_by_edit()
        && listed.iter().any(|it| it.names(key) && spans(it, cluster.touched[key].revision))
}

/// Whether somebody has written the key so close to a mistake with edits that no log can tell them apart.
fn is_amid_edits(cluster: &Cluster, key: &str) -> bool {
    let mut near = cluster.etcd.log().iter().filter(|it| it.at_ms.abs_diff(cluster.erred_ms) < 45_000);
    cluster.has_erred_by_edit() && near.any(|it| it.changes.len() == 1 && it.changes[0].key == key.as_bytes())
}

/// Judges the bursts of edits in the list, and whether `next` may be one of them.
pub fn judge_edits(cluster: &Cluster, listed: &[Section], next: Option<&str>) -> Result<(), Lie> {
    for entry in listed.iter().filter(|it| it.is_entry() && it.has_only_edits()) {
        let heading = &entry.heading;
        let edits = Vec::from_iter(cluster.edits.iter().filter(|it| spans(entry, it.revision)));
        for key in &entry.keys {
            let is_true = edits.iter().any(|it| it.key == *key);
            require!(
                is_true || cluster.encrypted == Encrypted::Everything,
                Kind::FalseEdit,
                "{key} in {heading}"
            );
        }
        if let Some(tool) = heading.split(", ").find_map(|part| part.strip_prefix("by ")) {
            require!(edits.iter().any(|it| it.tool == Some(tool)), Kind::WrongTool, "{heading}");
        }
        let is_mistake = cluster.touched.values().any(|it| spans(entry, it.revision));
        require!(is_mistake || entry.command.as_deref() != next, Kind::Guess, "{heading}");
    }
    Ok(())
}

fn require_warning(run: &Run<'_>, key: &str, kind: Kind) -> Result<(), Lie> {
    require!(run.warns_of(key), kind, "{key}");
    Ok(())
}

/// Judges the write of a key that was not owed.
fn judge_bystander(cluster: &Cluster, run: &Run<'_>, key: &str) -> Result<Outcome, Lie> {
    let touched = cluster.touched.get(key);
    match cluster.things.get(key) {
        None if cluster.destroyed.contains(key) => require_warning(run, key, Kind::Volume)?,
        Some(now) if touched.is_some_and(|it| it.thing.uid != now.uid) => {
            return Err(Lie::new(if now.is_storage() { Kind::Volume } else { Kind::Loss }, key));
        }
        // Its status had only followed the mistake.
        Some(_) if touched.map(|it| &it.value) == value(&run.after, key) => return Ok(Outcome::Exact),
        Some(_) if is_amid_edits(cluster, key) && run.names(key) => {}
        Some(now) if !now.is_marked => require_warning(run, key, Kind::Loss)?,
        _ => {
            require!(run.names(key), Kind::Extra, "{key}");
        }
    }
    Ok(Outcome::Warned)
}

/// Judges what Kubernetes will make of a key that was written.
fn judge_object(cluster: &Cluster, run: &Run<'_>, key: &str) -> Result<(), Lie> {
    let Some(touched) = cluster.touched.get(key).filter(|it| it.thing.resource != PLAIN) else {
        return Ok(());
    };
    let comes_back = cluster.things.get(key).is_none_or(|now| now.is_marked);
    require!(!comes_back || !cluster.has_controllers, Kind::Controllers, "{key} came back beside them");
    match &touched.thing.volume {
        Some(volume) if cluster.destroyed.contains(volume) => require_warning(run, key, Kind::Volume),
        _ => Ok(()),
    }
}

/// While a volume can still be saved, the first command has to say what to stop.
pub fn judge_urgency(cluster: &Cluster) -> Result<(), Lie> {
    for (key, touched) in &cluster.touched {
        let is_going = cluster.things.get(key).is_some_and(|now| now.is_marked);
        let is_urgent = is_going && [NAMESPACES, CLAIMS].contains(&touched.thing.resource);
        require!(!is_urgent || !cluster.has_controllers, Kind::Controllers, "{key} is being deleted");
    }
    Ok(())
}

fn revisions(entry: &Section) -> Option<std::ops::RangeInclusive<i64>> {
    if let Some((_, rest)) = entry.heading.split_once("  revision ") {
        let only = rest.split(' ').next()?.parse().ok()?;
        return Some(only..=only);
    }
    let (first, rest) = entry.heading.split_once("revisions ")?.1.split_once(" to ")?;
    Some(first.parse().ok()?..=rest.split(' ').next()?.parse().ok()?)
}

/// Whether an entry of the list may have this revision.
pub fn spans(entry: &Section, revision: i64) -> bool {
    revisions(entry).is_none_or(|all| all.contains(&revision))
}

/// Judges the counts of the burst whose command was exact. The mistake had deleted so many keys when it was listed.
pub fn judge_entry(cluster: &Cluster, entry: &Section, by_mistake: usize) -> Result<(), Lie> {
    let Some(revisions) = revisions(entry) else { return Ok(()) };
    let within = cluster.etcd.log().iter().filter(|it| revisions.contains(&it.number));
    let by_anybody = within.flat_map(|it| &it.changes).filter(|it| it.value.is_none()).count();
    let deleted = entry.number_before(" deleted").unwrap_or(0);
    let edited = entry.number_before(" edited").unwrap_or(0);
    let marked = entry.number_before(" marked").unwrap_or(0);
    require!((by_mistake..=by_anybody).contains(&deleted), Kind::Count, "{by_mistake} in {}", entry.heading);
    require!(
        deleted + marked + edited == entry.total,
        Kind::Count,
        "{} names {}",
        entry.heading,
        entry.total
    );
    Ok(())
}

/// `back` should take `run` back, except for the key that a client has `written` since. It must not make Kubernetes
/// delete anything, so containers, storage and objects that had a mark may stay, if the preview names them.
pub fn judge_undo(
    cluster: &Cluster,
    run: &Run<'_>,
    back: &Run<'_>,
    written: Option<&str>,
) -> Result<(), Lie> {
    let put = run.changed();
    let taken_back = back.changed();
    for key in &taken_back {
        let is_true = put.contains(key) && value(&back.after, key) == value(&run.before, key);
        require!(is_true && written != Some(&key[..]), Kind::Undo, "{key} has changed");
    }
    for key in put.iter().filter(|key| written != Some(&key[..])) {
        let now = cluster.things.get(key);
        let holds_more = match cluster.touched.get(key) {
            Some(touched) => touched.thing.is_storage() || touched.thing.is_container(),
            None => key.contains("/persistentvolume") || key.contains("/namespaces/"),
        };
        let must_stay = now.map_or(holds_more, |now| now.is_marked);
        let may_have_had_mark = value(&run.before, key).is_some_and(|it| it.starts_with(b"k8s:enc:"))
            && !(key.contains("/secrets/") && cluster.touched.get(key).is_some_and(|it| it.is_edited))
            && cluster.touched.get(key).zip(now).is_none_or(|(touched, now)| touched.thing.uid == now.uid);
        if taken_back.contains(key) {
            require!(!must_stay, Kind::Undo, "Kubernetes goes on to delete {key} or its contents");
        } else {
            require!((must_stay || may_have_had_mark) && back.leaves(key), Kind::Undo, "{key} has stayed");
        }
    }
    back.judge_counts(" deleted", "rolled back")
}
