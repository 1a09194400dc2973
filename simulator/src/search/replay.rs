//! Replays a stored simulation, which may behave differently in another version.
//!
//! A seed reproduces a run only as long as the stores and the simulator do not change. If a stored
//! violation does not recur, that proves nothing. The same scenario is then run with other seeds to
//! look for that kind of violation, and the verdict is never VALID.

use std::fs;
use std::io;
use std::path::Path;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::events::fault_log::BACKGROUND_IDS;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::migrate;
use rashomon_harness::internal::run_files::version;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use crate::output::recorded::RecordOptions;
use crate::scenario::Scenario;
use crate::scenario::file::ScenarioFile;
use crate::search::symptom::Symptom;
use crate::system::Simulated;
use crate::verdict::check::run_scenario;
use crate::verdict::write::write_history;
use crate::verdict::{CheckedRun, SeedError};

/// The search for a stored violation ends after this many seeds or `EVENTS_MAX` simulated events,
/// which takes a few seconds.
const SEEDS_MAX: u64 = 1_000;
const EVENTS_MAX: u64 = 30_000_000;

/// The recorded outcome of a stored simulation.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    /// The version of Rashomon that ran the simulation, if that was recorded.
    version: Option<String>,
    history: Option<Vec<u8>>,
    /// The kind of violation that the simulation showed, in the text form of a [`Symptom`].
    violation: Option<String>,
}

/// The result of searching for a stored violation that did not recur.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Search {
    /// The kind of violation, such as `stale-read` or `election safety`.
    pub violation: String,
    /// The number of other seeds that were run.
    pub seeds: u64,
    /// Whether the last seed showed that kind of violation.
    pub found: bool,
}

impl Stored {
    /// Reads the history and the results of a run. Either may be missing.
    ///
    /// # Errors
    /// If one of them exists and cannot be read.
    pub fn of_run(run: &RunDir) -> io::Result<Self> {
        let results = Results::read(run)?;
        let history = match fs::read(run.history()) {
            Ok(history) => Some(history),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                let path = run.history();
                return Err(io::Error::other(format!("cannot read {}: {error}", path.display())));
            }
        };
        Ok(Stored {
            history,
            violation: results.as_ref().and_then(violation_name),
            version: results.map(|results| results.plan.version),
        })
    }

    /// Returns the recorded outcome of the scenario `file` at `path`: the violation in its `expect`
    /// key, or the results of the run that it belongs to.
    ///
    /// The outcome is empty unless another version wrote the file and the scenario has a planted
    /// bug. Any other scenario may pass legitimately, because it was edited or the store was fixed.
    pub fn of_file(file: &ScenarioFile, path: &Path) -> Self {
        let is_current = file.version.as_deref() == Some(version::current());
        if is_current || file.scenario.bug.is_none() {
            return Stored::default();
        }
        let run = path.parent().filter(|_| path.ends_with("scenario.toml")).map(RunDir::open);
        let mut stored = run.and_then(|run| Stored::of_run(&run).ok()).unwrap_or_default();
        if let Some(expected) = &file.scenario.expect {
            stored.violation = (expected != "valid").then(|| expected.clone());
        }
        stored
    }

    /// Returns the version that ran the stored simulation, if that was recorded.
    pub fn version(&self) -> Option<&str> {
        self.version.as_deref()
    }

    /// Returns the first line of the stored history that differs from the history of `run`, counted
    /// from 1.
    pub fn first_difference(&self, run: &CheckedRun) -> Option<usize> {
        let stored = self.history.as_ref()?;
        let upgraded = migrate::history::upgrade_file(stored);
        let stored = String::from_utf8_lossy(upgraded.as_ref().unwrap_or(stored));
        let mut furthest = 0;
        for events in migrate::history::stored_forms(&run.recorded.events, BACKGROUND_IDS) {
            let mut replayed = Vec::new();
            write_history(&events, &mut replayed).ok()?;
            furthest = furthest.max(first_different_line(&stored, &replayed)?);
        }
        Some(furthest)
    }

    /// Looks for the stored violation if `run` lacks it. Runs the same scenario with other seeds,
    /// and replaces `run` with the first run that shows the violation. If none does, `run` is
    /// replaced with any run that has another violation, or else its verdict becomes UNKNOWN.
    ///
    /// Returns `None` if no search was needed.
    ///
    /// # Errors
    /// If a seed cannot be simulated or checked.
    pub fn search(
        &self,
        system: &dyn Simulated,
        run: &mut CheckedRun,
    ) -> Result<Option<Search>, SeedError> {
        let Some(violation) = self.violation.clone().filter(|it| !has_violation(run, it)) else {
            return Ok(None);
        };
        let mut search = Search { violation, seeds: 0, found: false };
        let (scenario, mut events) = (run.scenario.clone(), 0);
        while !search.found && search.seeds < SEEDS_MAX && events < EVENTS_MAX {
            search.seeds += 1;
            let seed = scenario.seed.wrapping_add(search.seeds);
            let other = run_scenario(
                system,
                Scenario { seed, ..scenario.clone() },
                RecordOptions::NOTHING,
            )?;
            events += other.recorded.simulated;
            search.found = has_violation(&other, &search.violation);
            if search.found || is_violation(&other) && !is_violation(run) {
                *run = other;
            }
        }
        if !is_violation(run) {
            let message = format!(
                "the stored violation ({}) did not recur, with its own seed or {} others",
                search.violation, search.seeds
            );
            let finding = Finding::new(FindingKind::Undecided, message).named("stored-violation");
            run.judged.results.add_finding(finding);
        }
        Ok(Some(search))
    }
}

fn is_violation(run: &CheckedRun) -> bool {
    run.judged.results.verdict == VerdictKind::Violation
}

/// Returns `true` if `run` has this kind of violation. An invariant violation counts even if
/// clients also saw an anomaly.
fn has_violation(run: &CheckedRun, violation: &str) -> bool {
    Symptom::of(run).is_some_and(|symptom| symptom.to_string() == violation)
        || run
            .recorded
            .breach
            .as_ref()
            .is_some_and(|invariant_violation| invariant_violation.invariant == violation)
}

/// Returns the kind of violation in stored results, in the text form of a [`Symptom`].
fn violation_name(results: &Results) -> Option<String> {
    let signature = Signature::of(results)?;
    Some(match results.first_violated() {
        Some(row) if row.transactions.is_some() => row.guarantee.to_string(),
        Some(row) => results.cause_of(row),
        None if results.recovery.missing.is_some() => Symptom::Stuck.to_string(),
        None => signature.cause,
    })
}

/// Returns the first line in which two histories differ, counted from 1.
fn first_different_line(stored: &str, replayed: &[u8]) -> Option<usize> {
    let replayed = String::from_utf8_lossy(replayed);
    // Ignore the finding events at the end of a stored history. Findings are compared through
    // the run's results instead.
    let finding = format!("\"f\":\"{}\"", Finding::FUNCTION);
    let is_event = |line: &&str| !line.contains(&finding);
    let (mut stored, mut replayed) =
        (stored.lines().filter(is_event), replayed.lines().filter(is_event));
    let pairs = std::iter::repeat_with(|| (stored.next(), replayed.next()));
    let mut pairs = pairs.take_while(|pair| *pair != (None, None));
    pairs.position(|(stored, replayed)| stored != replayed).map(|index| index + 1)
}
