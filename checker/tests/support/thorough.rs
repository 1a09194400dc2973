//! Scales the number of random test cases to the build profile.

/// Returns `all` in release builds, and one 25th of it in debug builds. The cases are
/// deterministic, so repeating them on unchanged code finds nothing new.
pub(crate) const fn cases(all: u64) -> u64 {
    if cfg!(debug_assertions) { all / 25 } else { all }
}
