//! Diagnoses a violation: the state of the cluster at the time, and likely bugs to look for.
//!
//! The verdict describes *what* went wrong as seen by clients. The history also records which node
//! served each operation, which node was leader, and which nodes were partitioned, paused or
//! restarted. This module combines the two. It states only recorded facts ("was cut off when it
//! responded") and never claims causation. The result is data, which reports render.
//!
//! | module | purpose |
//! |---|---|
//! | `conflict` | finds the two conflicting operations and classifies the violation |
//! | `builder` | writes the sentences, and collects the facts behind the likely bugs |
//! | `lag` | finds the replica that is behind in a divergence |
//! | `log_line` | quotes the most unusual line of that replica's log |
//! | `later_reads` | determines what became of a write that a read missed |
//! | `nodes` | describes a fault's effect on a node |
//! | `timeline` | reconstructs each node's state at a given time |
//! | `clocks` | computes clock offsets |
//! | `suspects` | selects the likely bugs for which there is evidence |
//!
//! The approach is that of a post-mortem: Jepsen's analyses name the responding node and the active
//! partition, and Lu et al. (MUCHI, ASPLOS 2008) classify bugs by mechanism.

mod builder;
pub mod clocks;
mod conflict;
mod formatting;
mod lag;
mod later_reads;
pub(super) mod log_line;
pub mod nodes;
pub mod suspects;
mod timeline;

#[cfg(test)]
mod tests;

use rashomon_checker::History;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::common::text::abbreviate_message;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::internal::verdict::guarantees::{self, LINEARIZABLE, Row};

use crate::results::cause::{Cause, Statement};
use crate::results::statistics::Coverage;
use builder::CauseBuilder;
use conflict::Conflict;

/// The history and check results from which [`Cause::of`] diagnoses a violation.
#[derive(Clone, Copy, Debug)]
pub struct Case<'a> {
    /// The history that contains the violation.
    pub history: &'a History,
    /// The run's faults and leader changes.
    pub coverage: &'a Coverage,
    /// The linearizability violation, if there is one.
    pub counterexample: Option<&'a Counterexample>,
    /// The result of checking each guarantee.
    pub guarantees: &'a [Row],
    /// The system's name and settings; empty if unknown.
    pub system: &'a str,
}

impl Cause {
    /// Diagnoses the first violated guarantee. Returns `None` if there is no violation or nothing
    /// to report about it.
    pub fn of(case: &Case<'_>) -> Option<Self> {
        let row = guarantees::first_violated(case.guarantees);
        let conflict = match (case.counterexample, row) {
            // `case.guarantees` is empty if only linearizability was checked.
            (Some(counterexample), None) if case.guarantees.is_empty() => {
                Conflict::from_linearizability_violation(counterexample)
            }
            (Some(counterexample), Some(row)) if row.guarantee == LINEARIZABLE => {
                Conflict::from_linearizability_violation(counterexample)
            }
            (_, row) => Conflict::from_guarantee_violation(case.history, row?)?,
        };
        // Weaker guarantees allow replicas to diverge temporarily.
        let is_weak = |row: &Row| row.guarantee.parse::<Guarantee>().is_ok();
        let needs_agreement = row.is_none_or(|row| row.transactions.is_some() || !is_weak(row));
        let cause = CauseBuilder::new(case, conflict, needs_agreement).build();
        (!cause.because.is_empty() || !cause.look_for.is_empty()).then_some(cause)
    }

    /// Adds a violation of one of the store's internal invariants to the diagnosis. `what`
    /// describes the violation, and `suspects` names the likely bugs.
    pub fn add_invariant_violation(&mut self, what: &str, suspects: &[&str]) {
        self.because.push(Statement::new(
            format!("The first internal invariant violation was: {what}."),
            [],
        ));
        // List the invariant's most likely bug first, then the bugs suggested by the client
        // history, then the invariant's other bugs.
        let mut inside = suspects::find_by_names(suspects).into_iter();
        let first = inside.next();
        let mut seen = std::mem::take(&mut self.look_for);
        seen.retain(|suspect| !suspects::is_circumstantial(suspect));
        for suspect in first.into_iter().chain(seen).chain(inside) {
            if self.look_for.len() < MAX_SUSPECTS && !self.look_for.contains(&suspect) {
                self.look_for.push(suspect);
            }
        }
    }
}

impl Statement {
    fn new<'n>(text: String, nodes: impl IntoIterator<Item = &'n str>) -> Self {
        let nodes = nodes.into_iter().map(str::to_owned).collect();
        Statement { text: abbreviate_message(text), nodes }
    }
}

/// Returns whether a store's name has the setting `reads=lease`, as in `raft:reads=lease`.
fn reads_by_lease(system: &str) -> bool {
    let settings = system.split_once(':').map_or("", |(_, settings)| settings);
    settings.split(',').any(|setting| setting == "reads=lease")
}

/// Maximum number of likely bugs in a diagnosis.
const MAX_SUSPECTS: usize = 2;
