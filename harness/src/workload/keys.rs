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
        Keys { hot: (0..hot).map(key).collect(), next: hot, operations_per_key, cycle: u32::MAX }
    }

    /// Limits the total number of keys to `cycle`.
    pub(super) fn with_key_limit(self, cycle: u32) -> Self {
        Keys { cycle, ..self }
    }

    /// Starts again with `hot` active keys. Always returns `true`, so that it can implement
    /// [`set_key_count`](super::Generator::set_key_count).
    pub(super) fn resize(&mut self, hot: u32) -> bool {
        *self = Keys::new(hot, self.operations_per_key).with_key_limit(self.cycle.max(2 * hot));
        true
    }

    /// Returns the key for the next operation.
    pub fn pick(&mut self, rng: &mut ChaCha8Rng) -> Value {
        let slot = rng.random_range(0..self.hot.len());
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
