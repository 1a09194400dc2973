//! Scales the number of random test cases to the tier of the tests.

/// Returns `all` in the slow tier, and otherwise one 25th of it. The cases are deterministic, so
/// repeating them on unchanged code finds nothing new.
pub(crate) const fn cases(all: u64) -> u64 {
    if rashomon_prerequisite::IS_SLOW_TIER { all } else { all / 25 }
}
