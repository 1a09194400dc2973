//! The counts and latencies of operations.

use serde::{Deserialize, Serialize};

/// Outcome counts and latency for one operation type.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FunctionSummary {
    /// The operation's function name, such as `read`.
    pub f: String,
    /// Number of operations that succeeded.
    pub ok: usize,
    /// Number of operations that definitely failed.
    pub fail: usize,
    /// Number of indeterminate operations.
    pub info: usize,
    /// Latency of the successful operations; `None` if there were none.
    pub latency: Option<Latency>,
}

impl FunctionSummary {
    /// Creates an empty summary for the function `f`.
    pub fn new(f: &str) -> Self {
        FunctionSummary { f: f.to_owned(), ok: 0, fail: 0, info: 0, latency: None }
    }
}

/// Quantiles of latency, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Latency {
    /// The median.
    pub p50_ns: u64,
    /// The 99th percentile.
    pub p99_ns: u64,
    /// The maximum.
    pub max_ns: u64,
}

impl Latency {
    /// Computes the nearest-rank quantiles of `sample`. Returns `None` if it is empty.
    pub fn of(mut sample: Vec<u64>) -> Option<Self> {
        sample.sort_unstable();
        let rank = |percent: usize| sample.get((sample.len() * percent).div_ceil(100).max(1) - 1);
        Some(Latency { p50_ns: *rank(50)?, p99_ns: *rank(99)?, max_ns: *sample.last()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latency_quantiles_are_values_from_the_sample() {
        assert_eq!(Latency::of(vec![]), None);
        let one = Latency { p50_ns: 7, p99_ns: 7, max_ns: 7 };
        assert_eq!(Latency::of(vec![7]), Some(one));
        let hundred = Latency::of((1..=100).rev().collect());
        assert_eq!(hundred, Some(Latency { p50_ns: 50, p99_ns: 99, max_ns: 100 }));
    }
}
