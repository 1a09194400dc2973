//! Chooses versions for the reads that several versions can explain, such as a read of a key that
//! was deleted twice.
//!
//! A level is first checked without these reads, so a violation found then holds for every choice.
//! Otherwise the order that was found suggests a version for each read. If the level does not hold
//! with those versions, every version of one read is tried in turn. The level holds if it does for
//! some choice, and is violated if it is for all.

use rustc_hash::FxHashMap;

use super::indexed_history::{NONE, ReadMode};
use super::predicate_reads::{KeyRead, Source};
use crate::transactions::History;
use crate::transactions::input::history::OpKind;

/// The version that is assumed for each ambiguous read, by its index in [`History::key_reads`].
pub(crate) type Assumptions = FxHashMap<u32, Source>;

/// The versions that a transaction order suggests for the ambiguous reads.
pub(crate) struct Guess {
    /// A version for every ambiguous read.
    pub(crate) assumed: Assumptions,
    /// The read to split on if `assumed` fails: if possible, one that the order does not explain.
    pub(crate) read: u32,
    /// The versions that can explain `read`, most likely first.
    pub(crate) versions: Vec<Source>,
}

/// Extends `assumed` to all ambiguous reads, with the versions that are nearest to each reader in
/// `order`. Returns `None` if no read is left.
pub(crate) fn guess_versions(
    history: &History,
    mode: ReadMode,
    assumed: &Assumptions,
    order: &[u32],
) -> Option<Guess> {
    if mode == ReadMode::Dirty || history.key_reads.is_empty() {
        return None;
    }
    // Positions start at 1, after the initial state. An indeterminate transaction that is not in
    // `order` comes last.
    let mut committed = vec![NONE; history.len()];
    for (position, txn) in (1..).zip(order) {
        committed[*txn as usize] = position;
    }
    let written_at = |writer: u32| committed.get(writer as usize).copied().unwrap_or(0);
    let ranked = |read: &KeyRead, list: u32, snapshot: u32| {
        let (reader, is_bound) = (read.txn, mode.has_anti_dependencies(read));
        let others = history.candidates[list as usize].iter().filter(move |it| it.1 != reader);
        others.map(move |(source, writer)| {
            // Without anti-dependencies, the oldest version constrains the order least.
            let ideal = if is_bound { snapshot } else { 0 };
            (written_at(*writer).abs_diff(ideal), *source)
        })
    };
    let mut all = assumed.clone();
    // Whether the order explains the read to split on, that read, its versions and its position.
    let mut split: Option<(bool, u32, u32, u32)> = None;
    let mut current = vec![Source::Initial; history.keys.len()];
    let mut has_begun = vec![false; history.len()];
    for (position, &txn) in (1..).zip(order) {
        let is_snapshot = !std::mem::replace(&mut has_begun[txn as usize], true);
        for op in history.ops_of(txn).iter().filter(|op| is_snapshot && op.kind == OpKind::ReadKey)
        {
            let (id, read) = (op.datum as u32, &history.key_reads[op.datum as usize]);
            let Source::OneOf(list) = read.source else { continue };
            let has = |source: Source| {
                history.candidates[list as usize].binary_search_by_key(&source, |it| it.0).is_ok()
            };
            let is_bound = mode.has_anti_dependencies(read);
            if assumed.contains_key(&id) || !is_bound && has(Source::Initial) {
                continue;
            }
            let seen = Some(current[op.key as usize]).filter(|it| has(*it));
            let nearest = || ranked(read, list, position).min().map(|(_, source)| source);
            all.extend(seen.or_else(nearest).map(|source| (id, source)));
            if split.is_none_or(|(is_explained, ..)| is_explained && seen.is_none()) {
                split = Some((seen.is_some(), id, list, position));
            }
        }
        if committed[txn as usize] == position {
            for op in history.ops_of(txn).iter().filter(|op| op.kind == OpKind::Write) {
                current[op.key as usize] = Source::Write(op.datum);
            }
        }
    }
    let (_, read, list, snapshot) = split?;
    let mut versions = Vec::from_iter(ranked(&history.key_reads[read as usize], list, snapshot));
    versions.sort_unstable();
    Some(Guess { assumed: all, read, versions: versions.into_iter().map(|it| it.1).collect() })
}

/// Returns a sentence for each assumption of a counterexample, in the order of the history.
pub(crate) fn describe_assumptions(history: &History, assumed: &Assumptions) -> Vec<String> {
    let mut assumed = Vec::from_iter(assumed);
    assumed.sort_unstable();
    let describe = |(id, source): (&u32, &Source)| {
        let read = &history.key_reads[*id as usize];
        let write = match source {
            Source::Write(datum) => history.written.find(read.key, *datum),
            _ => None,
        };
        let version = write.map_or("the initial state".to_owned(), |write| {
            let writer = history.written.of_key(read.key)[write as usize].txn;
            format!("the write on line {}", history.txns[writer as usize].line)
        });
        format!(
            "`{}` on line {} is taken to have seen {version}: the other versions also lead to a \
             violation",
            read.describe(history),
            history.txns[read.txn as usize].line
        )
    };
    assumed.into_iter().map(describe).collect()
}
