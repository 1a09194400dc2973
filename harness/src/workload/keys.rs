//! Chooses keys from a small active set, replacing each key after a fixed number of operations.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

/// A rotating set of keys, `x0`, `x1`, …
#[derive(Debug)]
pub struct Keys {
    hot: Vec<ActiveKey>,
    next: u32,
    operations_per_key: u32,
    /// Total number of keys, after which key numbers wrap around.
    cycle: u32,
    /// For a Zipfian choice, the sum of the weights up to each active key. Empty if all active keys
    /// are equally likely.
    cumulative_weights: Vec<u64>,
}

#[derive(Debug)]
struct ActiveKey {
    name: Value,
    left: u32,
}

impl Keys {
    /// Creates a set with `hot` active keys, each of which is replaced after `operations_per_key`
    /// operations. Both numbers are raised to at least 1.
    pub fn new(hot: u32, operations_per_key: u32) -> Self {
        let (hot, operations_per_key) = (hot.max(1), operations_per_key.max(1));
        // Stagger the first keys' lifetimes, so that they are not all replaced at once.
        let left = |number| u64::from(operations_per_key) * u64::from(number + 1) / u64::from(hot);
        let key = |number| ActiveKey { name: key_name(number), left: left(number) as u32 };
        Keys {
            hot: (0..hot).map(key).collect(),
            next: hot,
            operations_per_key,
            cycle: u32::MAX,
            cumulative_weights: Vec::new(),
        }
    }

    /// Limits the total number of keys to `cycle`.
    pub(super) fn with_key_limit(self, cycle: u32) -> Self {
        Keys { cycle, ..self }
    }

    /// Starts again with `hot` active keys.
    pub(super) fn resize(&mut self, hot: u32) {
        *self = Keys::new(hot, self.operations_per_key).with_key_limit(self.cycle.max(2 * hot));
    }

    /// Chooses keys by Zipf's law until the next [`Keys::resize`]: the first active key is picked k
    /// times as often as the k-th. A key that replaces another inherits its rank.
    pub(super) fn use_zipf(&mut self) {
        // Integer weights give the same choices on every machine.
        let add = |sum: &mut u64, rank: u64| {
            *sum += (1 << 32) / rank;
            Some(*sum)
        };
        self.cumulative_weights = (1..=self.hot.len() as u64).scan(0, add).collect();
    }

    /// Returns the key for the next operation.
    pub fn pick(&mut self, rng: &mut ChaCha8Rng) -> Value {
        let slot = match self.cumulative_weights.last() {
            None => rng.random_range(0..self.hot.len()),
            Some(total) => {
                let point = rng.random_range(0..*total);
                self.cumulative_weights.partition_point(|sum| *sum <= point)
            }
        };
        let key = &mut self.hot[slot];
        if key.left == 0 {
            *key = ActiveKey { name: key_name(self.next), left: self.operations_per_key };
            self.next = (self.next + 1) % self.cycle;
        }
        key.left -= 1;
        key.name.clone()
    }
}

/// Returns the key name for `number`, such as `x3`.
pub(super) fn key_name(number: u32) -> Value {
    Value::text(format!("x{number}"))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn zipfian_frequencies_are_inverse_to_the_rank() {
        let (mut keys, mut rng) = (Keys::new(8, u32::MAX), ChaCha8Rng::seed_from_u64(1));
        keys.use_zipf();
        let picks: Vec<Value> = (0..100_000).map(|_| keys.pick(&mut rng)).collect();
        let harmonic: f64 = (1..=8).map(|rank| 1.0 / f64::from(rank)).sum();
        for rank in 1..=8 {
            let key = key_name(rank - 1);
            let count = picks.iter().filter(|it| **it == key).count() as f64;
            let ratio = count * f64::from(rank) * harmonic / picks.len() as f64;
            assert!((0.95..1.05).contains(&ratio), "rank {rank}: {ratio}");
        }
    }
}
