//! Generates keys and values for Maelstrom's transaction and log workloads, with the distribution
//! of Elle's `wr-txns` (`elle/txn.clj`).

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use super::keys::key_name;

/// Maelstrom's options for transaction and log workloads, with Maelstrom's defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyOptions {
    /// The number of keys in use at a time.
    pub key_count: u32,
    /// Maximum number of steps in a transaction.
    pub max_txn_length: u32,
    /// The number of writes after which a key is replaced by a fresh one.
    pub max_writes_per_key: u32,
}

impl Default for KeyOptions {
    fn default() -> Self {
        KeyOptions { key_count: 10, max_txn_length: 4, max_writes_per_key: 16 }
    }
}

/// Maximum number of active keys. Each key is half as likely as the previous one, so a further key
/// would be chosen less than once in 2^63 times.
const ACTIVE_KEYS_MAX: u32 = 63;

/// The active keys, chosen with an exponential distribution: each key is chosen twice as often as
/// the next.
#[derive(Debug)]
pub(super) struct KeyPool {
    /// Each key's number and write count, most popular key first.
    slots: Vec<(u32, u32)>,
    next_key: u32,
    max_writes: u32,
}

impl KeyPool {
    pub(super) fn new(options: KeyOptions) -> Self {
        let count = options.key_count.max(1);
        let slots =
            (count.saturating_sub(ACTIVE_KEYS_MAX)..count).rev().map(|key| (key, 0)).collect();
        KeyPool { slots, next_key: count, max_writes: options.max_writes_per_key.max(1) }
    }

    fn random_slot(&self, rng: &mut ChaCha8Rng) -> usize {
        let count = self.slots.len();
        count - 1 - rng.random_range(1..1_u64 << count).ilog2() as usize
    }

    /// Returns a random key.
    pub(super) fn random_key(&self, rng: &mut ChaCha8Rng) -> Value {
        key_name(self.slots[self.random_slot(rng)].0)
    }

    /// Returns a random key and its next value. The values of each key are 1, 2 and so on.
    pub(super) fn next_write(&mut self, rng: &mut ChaCha8Rng) -> (Value, i64) {
        let slot = self.random_slot(rng);
        let (key, writes) = &mut self.slots[slot];
        if *writes == self.max_writes {
            (*key, *writes) = (self.next_key, 0);
            self.next_key = self.next_key.wrapping_add(1);
        }
        *writes += 1;
        (key_name(*key), i64::from(*writes))
    }
}
