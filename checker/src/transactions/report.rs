//! The results for all levels.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Isolation, Level, Order, Violation};

/// The levels to check, and the resource limits for each when the order of some writes is unknown.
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
    /// Returns options that check all levels, with under a minute of steps for each, and 4 GiB.
    fn default() -> Self {
        Options { up_to: Isolation::Serializable, steps: 500_000_000, memory: 4 << 30 }
    }
}

/// The reason why a level is undecided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Limit {
    /// The step limit was reached.
    #[error("undecided after {0} steps; allow more, or let transactions read what they overwrite")]
    Steps(u64),
    /// The memory limit was reached.
    #[error("needs {} MiB of memory, and {} are allowed", needed >> 20, allowed >> 20)]
    Memory {
        /// Number of bytes needed.
        needed: usize,
        /// Number of bytes allowed.
        allowed: usize,
    },
    /// Some reads cannot be matched to one write, or the reported versions do not order all writes.
    #[error(
        "some reads of deleted keys, or of keys that did not match a predicate, cannot be matched \
         to one write, or the reported versions do not order all writes; delete each key at most \
         once, and give each value its own version"
    )]
    Ambiguous,
    /// The level was not requested.
    #[error("not asked for")]
    NotAsked,
    /// The history does not record the real-time order of transactions.
    #[error("the history has no times")]
    NoTimes,
}

/// The result for one level.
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

/// An order of the transactions that proves that a level holds.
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
    /// One violation for each violated level whose weaker levels are not violated, weakest level
    /// first.
    pub violations: Vec<Violation>,
    /// One witness for each level in [`Report::strongest`].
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

    /// Returns the strongest levels that hold. None of them implies another.
    pub fn strongest(&self) -> Vec<Level> {
        let valid = || self.answers.iter().filter(|(_, answer)| *answer == Answer::Valid);
        let is_strongest =
            |level: &Level| !valid().any(|(other, _)| other != level && other.implies(*level));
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
        // The table already explains these limits.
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
