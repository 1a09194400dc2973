//! Compares the checker's k-atomicity and Δ-atomicity measurements with brute-force definitions.

use std::ops::Range;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::consistency::hierarchy::atomicity::{Bounds, atomicity};
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::history::event::EventType;
use rayon::prelude::*;

use super::{definitions, generator};
use crate::scribe::history;

/// Compares one history of at most seven reads and writes per seed. Returns the number of histories
/// for which k is known exactly, is above 1, does not exist, and is only bounded.
///
/// # Panics
///
/// Panics if a result disagrees with the definitions.
pub(crate) fn compare_all(seeds: Range<u64>) -> [u64; 4] {
    let counts = seeds.into_par_iter().map(compare_seed);
    counts.reduce(|| [0; 4], |a, b| std::array::from_fn(|at| a[at] + b[at]))
}

/// Compares checker and definition on the history generated from `seed`. Returns that history's
/// contribution to the counts of [`compare_all`].
fn compare_seed(seed: u64) -> [u64; 4] {
    let mut ops = generator::generate(&mut ChaCha8Rng::seed_from_u64(seed), 7);
    ops.retain(|op| matches!(op.f, "read" | "write") && op.kind == EventType::Ok);
    let mut written: Vec<_> =
        ops.iter().filter(|op| op.f == "write").map(|op| (op.key, op.input.clone())).collect();
    let count = written.len();
    written.sort();
    written.dedup();
    if written.len() < count {
        return [0; 4];
    }
    let found = atomicity(&history(&ops, None), &Options::default());
    let (k, delta) = (definitions::min_k(&ops), definitions::min_delta(&ops));
    assert_eq!(found.delta_ns, delta, "seed {seed}: {ops:#?}");
    let Bounds { at_least, at_most } = found.k;
    let is_within = k.is_none_or(|k| at_least <= k) && at_most.is_none_or(|most| k <= Some(most));
    assert!(
        is_within && (k.is_some() || at_most.is_none()),
        "seed {seed}: {k:?} {found:?} {ops:#?}"
    );
    assert!(at_most.is_some() || k.is_none(), "seed {seed}: {k:?} {found:?}");
    let is_known = at_most == Some(at_least);
    [is_known, k.is_some_and(|k| k > 1), k.is_none(), !is_known && k.is_some()].map(u64::from)
}
