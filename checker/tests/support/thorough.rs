//! How many random cases are enough.

/// One in 25 without optimisation, as in a plain `cargo test`; `cargo test --release` has all. The cases are
/// the same each time, so what has not changed since the last thorough run has nothing new to show.
pub(crate) const fn cases(all: u64) -> u64 {
    if cfg!(debug_assertions) { all / 25 } else { all }
}
