//! The limits of a check, and its choice of engine.

use std::time::Duration;

use crate::model::budget::Limit;
use crate::model::problem::Engine;

/// Limits and settings for a linearizability check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The step or time limit of the search. Objects that hit it are undecided.
    pub limit: Limit,
    /// Memory limit for all engines together, in bytes. The history itself does not count.
    pub memory: usize,
    /// The step or time limit for explaining a violation. When it is hit, the smallest
    /// counterexample found so far is reported.
    pub explanation_limit: Limit,
    /// The only checking algorithm to use, or `None` to choose one for each object. Objects that
    /// the algorithm does not support are undecided.
    pub engine: Option<Engine>,
    /// Whether to check each key separately. If `false`, all keys form one object, which only the
    /// general engine supports. The verdict is the same, because linearizability is local.
    pub partition: bool,
}

impl Default for Options {
    /// Allows two million steps, 2 GiB and one million steps for the explanation, and checks each
    /// key separately.
    fn default() -> Self {
        Options {
            limit: Limit::Steps(2_000_000),
            memory: 2 << 30,
            explanation_limit: Limit::Steps(1_000_000),
            engine: None,
            partition: true,
        }
    }
}

impl Options {
    /// Returns options with wall-clock limits: `time` for the search, and ten seconds for the
    /// explanation.
    pub fn within(time: Duration) -> Self {
        Options {
            limit: Limit::Time(time),
            explanation_limit: Limit::Time(Duration::from_secs(10)),
            ..Options::default()
        }
    }
}
