//! Mutation testing of Rashomon itself. Searches the simulator for every planted bug (mutant). Also
//! runs the controls, harmless changes for which any reported violation is a false positive.
//!
//! A planted bug whose catalogue entry names an anomaly or a guarantee must be found from the
//! client history, so its runs have invariant checking turned off. A second search, with invariants
//! on and no history check, measures how soon the invariants would have found it. A control runs
//! with both checks, and neither may report anything.

mod bug_mechanisms;
mod seed_search;
pub(crate) mod table;
#[cfg(test)]
mod tests;

use std::num::NonZeroU16;
use std::time::{Duration, Instant};

use rashomon_builtin::profile;
use rashomon_campaign::internal::runner::Environment;
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::guarantees::{Row, Status};
use rashomon_harness::internal::results::cause::Cause;
use rashomon_nemesis::internal::language::syntax::ParseError;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::scenario::choices::{ANY, Choices};
use rashomon_simulator::internal::scenario::environment::kinds::supported_kinds;
use rashomon_simulator::internal::system::{Stores, StoresWithoutInvariants};
use rashomon_simulator::internal::verdict::check::run_scenario;
use rashomon_simulator::verdict::{CheckedRun, SeedError};
use rashomon_simulator::{Scenario, Settings, Simulated};
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::mutant::{BugSymptom, Mutant};
use serde::Serialize;

use seed_search::{SeedOutcome, SeedSearch};

/// Limits on the search for one planted bug.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SearchLimits {
    /// Number of threads. Default: one per CPU.
    pub jobs: Option<NonZeroU16>,
    /// Maximum wall-clock time to search for one planted bug.
    pub time_limit: Duration,
    /// Number of seeds to run for each harmless change that checks for false positives.
    pub control_seeds: u64,
    /// Maximum number of seeds for the second search for a planted bug, which checks invariants
    /// instead of the client history.
    pub breach_seeds: u64,
    /// Duration of each run's workload, in virtual time.
    pub run: Duration,
}

impl Default for SearchLimits {
    /// Returns one minute per planted bug, 200 seeds per harmless change, and
    /// ten-second runs.
    fn default() -> Self {
        SearchLimits {
            jobs: None,
            time_limit: Duration::from_secs(60),
            control_seeds: 200,
            breach_seeds: 200,
            run: Duration::from_secs(10),
        }
    }
}

/// The outcome of testing a planted bug, or a harmless change that checks for false positives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    /// The planted bug was found, as expected.
    Caught,
    /// The planted bug was not found within the limits.
    Escaped,
    /// The harmless change caused no violation, as expected.
    Clean,
    /// A violation was reported for the harmless change: a false positive.
    Flagged,
}

impl Outcome {
    /// Returns the name shown in tables. Unexpected outcomes are in upper case.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Outcome::Caught => "caught",
            Outcome::Escaped => "ESCAPED",
            Outcome::Clean => "clean",
            Outcome::Flagged => "FLAGGED",
        }
    }

    /// Returns `true` if the outcome is the expected one.
    pub(crate) fn is_good(self) -> bool {
        matches!(self, Outcome::Caught | Outcome::Clean)
    }
}

/// The result of testing one planted bug or harmless change.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    /// The planted bug or harmless change that was tested.
    #[serde(flatten)]
    pub mutant: Mutant,
    /// Whether a violation was found, and whether that was expected.
    pub fate: Outcome,
    /// Number of seeds tried.
    pub seeds: u64,
    /// Total virtual time of the seeds that were tried, in seconds.
    pub virtual_s: f64,
    /// Total wall-clock time of the search, in seconds.
    pub wall_s: f64,
    /// Name of the anomaly or invariant that revealed the bug.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shown: Option<String>,
    /// One-sentence description of the violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sentence: Option<String>,
    /// The likely cause, as given in the report of the violating run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// Whether the diagnosis in `cause` suspects the protocol mechanism that the bug actually
    /// breaks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub named: Option<bool>,
    /// Number of operations in the minimal counterexample.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operations: Option<usize>,
    /// The first seed with an invariant violation, and the invariant's name. Only the seeds tried
    /// in the main search are considered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invariant: Option<(u64, String)>,
    /// The command that replays the violating seed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replay: Option<String>,
}

/// Returns the simulator settings used to search for `mutant` in `store`.
///
/// # Panics
/// Panics if the catalogue entry is invalid, for example if it names an unknown workload. A test
/// checks every entry.
pub fn settings(store: Store, mutant: &Mutant, run: Duration) -> Settings {
    let hunt = mutant.hunt;
    let profile = profile::profile(store.with_settings_for(mutant), hunt.nodes);
    let profile = profile.expect("the catalogue entry has a supported cluster size");
    let is_any_workload = hunt.workload == ANY;
    Settings {
        bug: Some(mutant.name.to_owned()),
        workload: if is_any_workload {
            Default::default()
        } else {
            hunt.workload.parse().expect("the catalogue entry has a valid workload")
        },
        choices: Choices::new(&profile.name, Some(hunt.nodes), None, None)
            .filter(|_| is_any_workload),
        nemesis: hunt
            .nemesis
            .parse()
            .map_err(|error: ParseError| error.to_string())
            .and_then(|kinds| supported_kinds(kinds, &profile))
            .expect("the catalogue entry has fault kinds that the store supports"),
        profile,
        swarm: false,
        schedule: store
            .schedule_for(mutant)
            .map(|steps| steps.parse().expect("the catalogue entry has a valid schedule")),
        nodes: hunt.nodes,
        concurrency: 10,
        rate: 100.0,
        time_limit: run,
    }
}

/// Searches the simulator for one planted bug, or checks one harmless change for false positives.
/// Returns early when `environment` says to stop. [`Outcome::Escaped`] then does not mean that the bug was missed.
///
/// # Errors
/// Fails if a seed cannot be simulated or checked.
pub(crate) fn hunt_until(
    store: Store,
    mutant: &Mutant,
    limits: SearchLimits,
    environment: &Environment<'_>,
) -> anyhow::Result<Report> {
    let settings = settings(store, mutant, limits.run);
    let started = Instant::now();
    let last = if mutant.is_control() { limits.control_seeds } else { u64::MAX / 2 };
    // A harmless change must run all its seeds to rule out false positives.
    let time_budget = (!mutant.is_control()).then_some(limits.time_limit);
    let search =
        SeedSearch { settings: &settings, environment, jobs: limits.jobs, last, time_budget };
    let found = match mutant.shows {
        BugSymptom::Anomaly(_) => search.run(|settings, seed| find_anomaly(settings, seed, None)),
        BugSymptom::Broken(guarantee) => {
            search.run(move |settings, seed| find_anomaly(settings, seed, Some(guarantee)))
        }
        BugSymptom::Invariant(_) => search.run(find_invariant_violation),
        BugSymptom::Nothing(_) => search.run(find_any_violation),
    }?;
    let wall_s = started.elapsed().as_secs_f64();
    let mut invariant = None;
    if matches!(mutant.shows, BugSymptom::Anomaly(_) | BugSymptom::Broken(_)) {
        let last = found.tried.min(limits.breach_seeds);
        let breach = SeedSearch { last, ..search }.run(find_invariant_violation)?.caught;
        invariant = breach.map(|(seed, violation)| (seed, violation.shown));
    }
    let fate = match (mutant.is_control(), &found.caught) {
        (false, Some(_)) => Outcome::Caught,
        (false, None) => Outcome::Escaped,
        (true, None) => Outcome::Clean,
        (true, Some(_)) => Outcome::Flagged,
    };
    let (tried, virtual_ns) = (found.tried, found.virtual_ns);
    let (seed, detection) = found.caught.unzip();
    let cause = seed.filter(|_| !mutant.is_control()).map(|seed| diagnose_seed(&settings, seed));
    let cause = cause.transpose()?.flatten();
    Ok(Report {
        mutant: *mutant,
        fate,
        seeds: tried,
        virtual_s: virtual_ns as f64 / 1e9,
        wall_s,
        shown: detection.as_ref().map(|detection| detection.shown.clone()),
        operations: detection.as_ref().and_then(|detection| detection.operations),
        sentence: detection.map(|detection| detection.sentence),
        named: cause
            .as_ref()
            .map(|cause| bug_mechanisms::is_diagnosed_correctly(cause, mutant.name)),
        cause,
        invariant,
        replay: seed.map(|seed| settings.command(seed)),
    })
}

/// A violation found in one seed.
#[derive(Debug)]
struct DetectedViolation {
    shown: String,
    sentence: String,
    operations: Option<usize>,
}

type SeedResult = Result<SeedOutcome<DetectedViolation>, SeedError>;

/// Runs `seed` without invariants, and checks the client history for a violation of `guarantee`, or
/// of any claimed guarantee if `None`.
fn find_anomaly(settings: &Settings, seed: u64, guarantee: Option<&str>) -> SeedResult {
    let run = run_scenario(
        &StoresWithoutInvariants,
        Scenario::generate(seed, settings),
        RecordOptions::NOTHING,
    )?;
    let violation = client_visible_violation(&run, guarantee);
    Ok(SeedOutcome { virtual_ns: run.recorded.virtual_ns, violation })
}

/// Returns the likely cause of the violation in `seed`, as `rashomon sim` reports it, with
/// invariants on.
fn diagnose_seed(settings: &Settings, seed: u64) -> Result<Option<Cause>, SeedError> {
    let run = run_scenario(&Stores, Scenario::generate(seed, settings), RecordOptions::NOTHING)?;
    Ok(run.judged.results.cause)
}

fn client_visible_violation(
    run: &CheckedRun,
    guarantee: Option<&str>,
) -> Option<DetectedViolation> {
    let results = &run.judged.results;
    let is_match = |row: &&Row| {
        row.given
            && row.verdict == Status::Violated
            && guarantee.is_none_or(|it| it == row.guarantee)
    };
    let row = results.guarantees.iter().find(is_match)?;
    let shown = results.cause_of(row);
    let sentence = row.why.clone().unwrap_or_default();
    Some(DetectedViolation { shown, sentence, operations: Some(row.operations.len()) })
}

/// Runs `seed` with invariants on, without checking the client history.
fn find_invariant_violation(settings: &Settings, seed: u64) -> SeedResult {
    let scenario = Scenario::generate(seed, settings);
    let recorded = Stores.simulate(&scenario, RecordOptions::NOTHING);
    let recorded = recorded.map_err(|error| SeedError::Simulate(seed, error))?;
    let detection = recorded.breach.map(|violated| DetectedViolation {
        shown: violated.invariant.to_owned(),
        sentence: violated.to_string(),
        operations: None,
    });
    Ok(SeedOutcome { virtual_ns: recorded.virtual_ns, violation: detection })
}

/// Runs `seed` with all checks, and returns any violation: an anomaly, an invariant violation, or a
/// failure to recover.
fn find_any_violation(settings: &Settings, seed: u64) -> SeedResult {
    let run = run_scenario(&Stores, Scenario::generate(seed, settings), RecordOptions::NOTHING)?;
    let results = &run.judged.results;
    let flagged = results.verdict == VerdictKind::Violation;
    let detection = || DetectedViolation {
        shown: "violation".to_owned(),
        sentence: results.why.clone(),
        operations: None,
    };
    let detection = flagged.then(|| client_visible_violation(&run, None).unwrap_or_else(detection));
    Ok(SeedOutcome { virtual_ns: run.recorded.virtual_ns, violation: detection })
}
