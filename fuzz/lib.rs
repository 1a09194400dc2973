//! Entry points of the fuzz targets. The checker's tests run the same functions on random bytes.

#[path = "../checker/tests/support/attack.rs"]
mod attack;
#[path = "../checker/tests/support/judge.rs"]
mod judge;
#[path = "../checker/tests/support/recording.rs"]
mod recording;

/// Parses `bytes` as a history in every format.
pub fn readers(bytes: &[u8]) {
    attack::attack_readers(bytes);
}

/// Builds events from `bytes`, writes them and reads them back.
pub fn writers(bytes: &[u8]) {
    attack::attack_writers(bytes);
}

/// Builds a small history from `bytes` and checks it with every engine.
pub fn engines(bytes: &[u8]) {
    attack::attack_engines(bytes);
}
