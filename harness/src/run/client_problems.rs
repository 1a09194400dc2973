//! Collects the problems of a run's clients, such as client programs that crash, for the summary
//! and the verdict.

use std::collections::BTreeMap;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};

use super::driver::FindingLog;
use crate::coordinator::clients::Worker;
use crate::directory::run_dir::RunDir;
use crate::events::final_readers::FINAL_READERS;
use crate::notes::note::Note;
use crate::operation::entry::nanoseconds;
use crate::plan::Plan;
use crate::results::remarks::Remarks;
use crate::run::history_file::retraction::Retraction;
use crate::system::client_state::ProblemKind;
use crate::system::client_state::{ClientProblem, ProblemEffect};
use crate::text::figures::many;

/// The name of the finding that some outcomes were removed from the history.
pub(super) const DISCARDED_OUTCOMES: &str = "discarded-outcomes";

/// The problems of all clients of a run.
#[derive(Debug)]
pub(super) struct ClientProblems {
    began: Instant,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The first problem of each kind, and the number of such problems.
    counts: BTreeMap<ProblemKind, (ClientProblem, usize)>,
    findings: BTreeMap<ProblemKind, Finding>,
    retraction: Retraction,
    /// Each client's first damaged value that has not been discarded, and its time.
    damaged: BTreeMap<u64, (Instant, Finding)>,
    /// The problem that prevented a final read, if any.
    final_read_obstacle: Option<String>,
}

impl ClientProblems {
    /// Creates an empty collection for a run of `plan` whose history starts at `began`.
    pub(super) fn new(plan: &Plan, began: Instant) -> Self {
        let state = State {
            counts: BTreeMap::new(),
            findings: BTreeMap::new(),
            retraction: Retraction::new(plan.workload),
            damaged: BTreeMap::new(),
            final_read_obstacle: None,
        };
        ClientProblems { began, state: Mutex::new(state) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Adds the `problems` of a client, whose last completion is already in the history.
    /// `has_failed` is whether that operation did not succeed.
    pub(super) fn add(&self, client: &Worker, problems: Vec<ClientProblem>, has_failed: bool) {
        for problem in problems {
            let state = &mut *self.state();
            let ClientProblem { kind, detail, effect } = &problem;
            let undecided = |consequence: &str, name: &str| {
                Finding::new(FindingKind::Undecided, format!("{kind}, {consequence}")).named(name)
            };
            match *effect {
                ProblemEffect::Harmless => {}
                ProblemEffect::Inconclusive => {
                    let finding = undecided("so some results were not checked", "client-problem");
                    state.findings.insert(*kind, finding);
                    if has_failed && client.process() >= FINAL_READERS {
                        state.final_read_obstacle = Some(format!("{kind}: {detail}"));
                    }
                }
                ProblemEffect::DiscardsOutcomesSince(since) => {
                    let finding = undecided("so its results were discarded", DISCARDED_OUTCOMES);
                    state.findings.insert(*kind, finding);
                    let start = nanoseconds(since.saturating_duration_since(self.began));
                    state
                        .retraction
                        .add_outcomes(client, start..=nanoseconds(self.began.elapsed()));
                    if state.damaged.get(&client.number()).is_some_and(|(at, _)| *at >= since) {
                        let damaged = state.damaged.remove(&client.number());
                        state.retraction.findings.extend(damaged.map(|(_, finding)| finding));
                    }
                }
            }
            state.counts.entry(problem.kind).or_insert((problem, 0)).1 += 1;
        }
    }

    /// Notes a client's `finding` of a damaged value. Returns whether it is the client's first, and
    /// so should be recorded.
    pub(super) fn add_damaged_value(&self, client: &Worker, finding: &Finding) -> bool {
        let damaged = &mut self.state().damaged;
        let is_first = !damaged.contains_key(&client.number());
        damaged.entry(client.number()).or_insert_with(|| (Instant::now(), finding.clone()));
        is_first
    }

    /// Returns the client's problem that prevents the final reads, if there is one. The store is
    /// then not to blame for their failure.
    pub(super) fn final_read_obstacle(&self) -> Option<String> {
        self.state().final_read_obstacle.clone()
    }

    /// Records the consequences of the problems, once all clients have stopped.
    pub(super) fn finish(&self, journal: &FindingLog) {
        let State { counts, findings, retraction, .. } = &*self.state();
        findings.values().for_each(|finding| journal.record_finding(finding.clone()));
        journal.retract(retraction.clone());
        let Some(directory) = journal.recorder.path().parent().filter(|_| !counts.is_empty())
        else {
            return;
        };
        let warnings = counts.values().map(|(first, count)| {
            let text = format!("{} ({}): {}", first.kind, many(*count, "time"), first.detail);
            Note::setup(&first.kind.to_string(), text)
        });
        // The remarks do not affect the verdict, so a full disk may lose them.
        let _ = Remarks::of_notes(warnings).add_to(&RunDir::open(directory));
    }
}
