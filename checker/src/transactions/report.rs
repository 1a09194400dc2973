//! The options and results of checking a history of transactions against all isolation levels.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::level::{Isolation, Level, Order};
use super::violation::Violation;

/// Options for checking transactions: which isolation levels to check, and the resource limits for
/// each level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The strongest isolation level to check.
    pub up_to: Isolation,
    /// Maximum number of search steps. A history takes the same number of steps on every machine.
    pub steps: u64,
    /// Maximum memory for vector clocks and inferred edges, in bytes.
    pub memory: usize,
}

impl Default for Options {
    /// Returns options that check all levels. Each level may use 4 GiB of memory and 500 million
    /// search steps, which take under a minute.
    fn default() -> Self {
        Options { up_to: Isolation::Serializable, steps: 500_000_000, memory: 4 << 30 }
    }
}

/// The reason why the checker could not decide whether an isolation level holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Limit {
    /// The step limit was reached.
    #[error(
        "undecided after {0} search steps; raise the step limit, or make each transaction read a \
         key before overwriting it"
    )]
    Steps(u64),
    /// The memory limit was reached.
    #[error("needs {} MiB of memory, but the limit is {} MiB", needed >> 20, allowed >> 20)]
    Memory {
        /// Number of bytes needed.
        needed: usize,
        /// Number of bytes allowed.
        allowed: usize,
    },
    /// Too many reads match several writes to try every choice, a predicate read covers a list or a
    /// set, or the version numbers that the store reported do not order all writes.
    #[error(
        "the history is ambiguous: too many reads match several writes, a predicate read covers a \
         list or a set, or the reported version numbers do not order all writes; write each value \
         once, and give each write its own version or none"
    )]
    Ambiguous,
    /// The level was not requested.
    #[error("this level was not requested")]
    NotAsked,
    /// The history does not record the real-time order of transactions.
    #[error("the history does not record the real-time order of its transactions")]
    NoTimes,
}

/// The result of checking one isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", content = "detail", rename_all = "kebab-case")]
pub enum Answer {
    /// The history satisfies the level.
    Valid,
    /// The history violates the level. Holds an index into [`Report::violations`].
    Violation(usize),
    /// The level is undecided.
    Unknown(Limit),
}

/// An order of the transactions that proves that an isolation level holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    /// The level that the order proves.
    pub level: Level,
    /// Indexes of transactions in the history. For prefix consistency and snapshot isolation, each
    /// transaction appears twice: at its snapshot and at its commit.
    pub order: Vec<u32>,
}

/// The levels that a history satisfies, and the violations of the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The result for each level.
    pub answers: Vec<(Level, Answer)>,
    /// The counterexamples, weakest level first. A violated level has its own entry only if no
    /// weaker level is violated.
    pub violations: Vec<Violation>,
    /// For each level in [`Report::strongest`], a transaction order that proves that the level
    /// holds. With predicate reads, an order for repeatable read does not prove snapshot isolation,
    /// which then has its own.
    pub witnesses: Vec<Witness>,
}

impl Report {
    /// Returns the result for `level`.
    pub fn answer(&self, level: Level) -> Answer {
        let position = level.isolation as usize * Order::ALL.len() + level.order as usize;
        self.answers[position].1
    }

    /// Returns the violation of `level`, if any.
    pub fn violation(&self, level: Level) -> Option<&Violation> {
        match self.answer(level) {
            Answer::Violation(position) => self.violations.get(position),
            Answer::Valid | Answer::Unknown(_) => None,
        }
    }

    /// Returns the strongest levels that hold. There may be several, because the levels are only
    /// partially ordered.
    pub fn strongest(&self) -> Vec<Level> {
        let valid = || self.answers.iter().filter(|(_, answer)| *answer == Answer::Valid);
        // Only the next stronger level counts, because with predicate reads, repeatable read can
        // hold although the levels just below it do not.
        let rank = |level: &Level| level.isolation as usize + level.order as usize;
        let is_strongest = |level: &Level| {
            !valid().any(|(other, _)| other.implies(*level) && rank(other) == rank(level) + 1)
        };
        valid().map(|(level, _)| *level).filter(is_strongest).collect()
    }

    /// Returns the violation of the weakest violated level, if any.
    pub fn first_violation(&self) -> Option<&Violation> {
        self.violations.first()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:20} {:>9} {:>9} {:>9}", "", "plain", "session", "strict")?;
        for isolation in Isolation::ALL.into_iter().rev() {
            write!(f, "{:20}", isolation.as_str())?;
            for order in Order::ALL {
                let word = match self.answer(Level::new(isolation, order)) {
                    Answer::Valid => "valid",
                    Answer::Violation(_) => "VIOLATED",
                    Answer::Unknown(Limit::NoTimes) => "no times",
                    Answer::Unknown(Limit::NotAsked) => "-",
                    Answer::Unknown(_) => "unknown",
                };
                write!(f, " {word:>9}")?;
            }
            writeln!(f)?;
        }
        for violation in &self.violations {
            write!(f, "\n{violation}")?;
        }
        // The table of results already shows which levels were not requested or lack real-time
        // order, so do not print those two reasons again.
        let mut reported = vec![Limit::NotAsked, Limit::NoTimes];
        for (level, answer) in &self.answers {
            if let Answer::Unknown(limit) = answer
                && !reported.contains(limit)
            {
                reported.push(*limit);
                write!(f, "\n{level}: {limit}")?;
            }
        }
        Ok(())
    }
}
