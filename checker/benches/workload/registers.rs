//! A register workload of reads, writes and compare-and-set operations.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::simulation::{Object, Request};

/// Registers whose initial value is 0.
#[derive(Clone, Debug)]
pub(crate) struct Registers {
    current: Vec<i64>,
    /// Number of distinct values written; `None` makes every value unique.
    values: Option<i64>,
    /// Percentage of operations that are compare-and-set.
    cas_percent: u32,
}

impl Registers {
    /// Creates `keys` registers. Written values are unique, or chosen from `values` distinct ones.
    /// `cas_percent` percent of the operations are compare-and-set, and half of the rest are reads.
    pub(crate) fn new(keys: usize, values: Option<i64>, cas_percent: u32) -> Self {
        Registers { current: vec![0; keys], values, cas_percent }
    }
}

impl Object for Registers {
    fn request(&mut self, _: usize, fresh: i64, rng: &mut ChaCha8Rng) -> Request {
        let key = match self.current.len() {
            1 => Value::text("x"),
            keys => Value::Int(rng.random_range(0..keys) as i64),
        };
        let mut value =
            || Value::Int(self.values.map_or(fresh, |values| rng.random_range(0..values)));
        let (old, new) = (value(), value());
        let (f, value) = match rng.random_range(0..100) {
            chance if chance < self.cas_percent => ("cas", Value::list([old, new])),
            chance if (chance - self.cas_percent).is_multiple_of(2) => ("read", Value::Nil),
            _ => ("write", new),
        };
        Request { f, key: Some(key), value }
    }

    fn apply(&mut self, _: usize, request: &Request) -> Option<Value> {
        let key = request.key.as_ref().and_then(Value::as_int).unwrap_or_default();
        let current = &mut self.current[key as usize];
        Some(match (&request.value, request.value.as_list()) {
            (_, Some([old, new])) => {
                let is_expected = old.as_int() == Some(*current);
                *current = new.as_int().filter(|_| is_expected).unwrap_or(*current);
                Value::Bool(is_expected)
            }
            (Value::Int(new), _) => {
                *current = *new;
                Value::Int(*new)
            }
            _ => Value::Int(*current),
        })
    }
}
