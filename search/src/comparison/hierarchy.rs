//! Counts how often each guarantee, from strongest to weakest, held over all runs of a store.

use std::borrow::Cow;
use std::cmp::Reverse;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::hierarchy::Anomaly;
use rashomon_checker::internal::consistency::result::{GuaranteeResult, NOT_READ, NOT_READ_TWICE};
use rashomon_checker::internal::transactions::violation::Violation;
use rashomon_checker::internal::verdict::check::isolation;
use rashomon_checker::internal::verdict::counterexample::{Counterexample, OperationLine};
use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, OrderConstraint, Row, Status};
use rashomon_checker::verdict::subject::Subject;
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::judge::Judged;
use rashomon_harness::results::Results;
use serde::{Deserialize, Serialize};

use super::measured_run::{SeedRuns, options_of};

/// The doubt about a guarantee whose check gave no reason.
const UNDECIDED: &str = "the check was undecided";

/// The guarantees about the final reads, which wait for the replicas only in a store that is not taken to
/// be linearizable.
const AFTER_AGREEMENT: [Guarantee; 3] =
    [Guarantee::Convergence, Guarantee::NoLostWrites, Guarantee::NoResurrection];
const NOT_AWAITED: &str =
    "with --expect linearizable, the final reads do not wait for the replicas";

/// The smallest counterexample to a guarantee.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Example {
    /// The seed of the run.
    pub seed: u64,
    /// A description of the violation.
    pub why: String,
    /// The operations that prove the violation.
    pub operations: Vec<OperationLine>,
    /// The anomaly's name in the literature, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<Anomaly>,
    /// The cycle of ordering constraints, if the proof is a cycle.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<OrderConstraint>,
    /// The dependency cycle, if the guarantee is an isolation level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactions: Option<Box<Violation>>,
    /// The full explanation, if the guarantee is linearizability.
    #[serde(rename = "finding", skip)]
    pub counterexample: Option<Counterexample>,
    /// The faults and leader changes of the run.
    #[serde(skip)]
    pub coverage: Coverage,
}

/// A 95 % confidence interval for a proportion.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Interval {
    /// Lower bound, from 0 to 1.
    pub low: f64,
    /// Upper bound, from 0 to 1.
    pub high: f64,
}

impl Interval {
    /// Returns the interval for an event that occurred `happened` times in `trials` trials, or
    /// `None` if `trials` is 0. Uses the rule of three (Hanley and Lippman-Hand 1983) if the event
    /// occurred never or always, and Wilson's score interval otherwise.
    pub(crate) fn of(happened: u64, trials: u64) -> Option<Self> {
        if trials == 0 {
            return None;
        }
        let n = trials as f64;
        // The rule approximates this exact bound, and says nothing for up to three trials.
        let unseen = if trials > 3 { 3.0 / n } else { 1.0 - 0.05_f64.powf(1.0 / n) };
        if happened == 0 {
            return Some(Interval { low: 0.0, high: unseen });
        }
        if happened == trials {
            return Some(Interval { low: 1.0 - unseen, high: 1.0 });
        }
        const Z: f64 = 1.96;
        let share = happened as f64 / n;
        let centre = share + Z * Z / (2.0 * n);
        let margin = Z * (share * (1.0 - share) / n + Z * Z / (4.0 * n * n)).sqrt();
        let scale = 1.0 + Z * Z / n;
        Some(Interval { low: (centre - margin) / scale, high: (centre + margin) / scale })
    }
}

/// The results of one guarantee over all runs of a store.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GuaranteeSummary {
    /// The guarantee's name.
    pub name: Cow<'static, str>,
    /// Whether the store claims the guarantee.
    pub given: bool,
    /// Number of runs in which the guarantee held.
    pub held: u64,
    /// Number of runs that violated the guarantee.
    pub violated: u64,
    /// Number of runs in which the guarantee was undecided or untested.
    pub unknown: u64,
    /// Confidence interval for the share of runs that violate the guarantee.
    pub broken_rate: Option<Interval>,
    /// The reason why the check was undecided, from the first run in which it was. Without one, the
    /// runs in `unknown` did not test the guarantee.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
    /// The smallest counterexample of all runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub example: Option<Example>,
}

impl GuaranteeSummary {
    fn new(name: impl Into<Cow<'static, str>>, given: bool) -> Self {
        GuaranteeSummary {
            name: name.into(),
            given,
            held: 0,
            violated: 0,
            unknown: 0,
            broken_rate: None,
            doubt: None,
            example: None,
        }
    }

    /// Returns the status over all runs. The guarantee is violated if any run violated it.
    /// Otherwise it held if it held in at least one run.
    pub fn status(&self) -> Status {
        match self {
            GuaranteeSummary { violated: 1.., .. } => Status::Violated,
            GuaranteeSummary { held: 1.., .. } => Status::Held,
            _ => Status::Unknown,
        }
    }

    /// Returns whether no run exercised the guarantee, as opposed to leaving it undecided.
    pub fn is_untested(&self) -> bool {
        self.status() == Status::Unknown && self.doubt.is_none()
    }
}

/// The results of every guarantee for one store, strongest first.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Hierarchy(pub Vec<GuaranteeSummary>);

impl Hierarchy {
    /// Creates empty results for the guarantees that `workload` can test.
    pub(crate) fn new(given: &Guarantees, workload: WorkloadName) -> Self {
        let entries = match workload.model.parse() {
            Ok(Subject::Transactions(_)) => {
                let is_given = |level| given.level().is_some_and(|given| given.implies(level));
                let entry =
                    |level: Level| GuaranteeSummary::new(level.to_string(), is_given(level));
                let mut levels = isolation::well_known().to_vec();
                levels.extend(given.level().filter(|level| !levels.contains(level)));
                let mut entries: Vec<GuaranteeSummary> = levels.into_iter().map(entry).collect();
                sort_levels(&mut entries);
                entries
            }
            // For a collection such as a set or queue, the list of guarantees is filled in from the
            // first run's results.
            Ok(Subject::Collection(_)) => Vec::new(),
            Ok(Subject::Object(_)) | Err(_) => {
                // Linearizability implies every other guarantee.
                let is_given = |guarantee| given.linearizable || given.others.contains(guarantee);
                let others = Guarantee::ALL
                    .iter()
                    .map(|it| GuaranteeSummary::new(it.as_str(), is_given(it)));
                let strongest = GuaranteeSummary::new(LINEARIZABLE, given.linearizable);
                [strongest].into_iter().chain(others).collect()
            }
        };
        Hierarchy(entries)
    }

    /// Adds the results of one seed to the counts of every guarantee. A guarantee that a further run
    /// violated counts as violated, unless that run was exempt from the claim.
    pub(super) fn add(&mut self, runs: &SeedRuns) {
        let results = &runs.measured.results;
        let contention = runs.contention.as_ref().map(|run| &run.results);
        let deletion = runs.deletion.as_ref().map(|run| &run.results);
        let has_deleted = runs.deletion.as_ref().is_some_and(|run| run.has_enough_deletes);
        let vacuous = &runs.measured.vacuous;
        if self.0.is_empty() {
            let entry = |row: &Row| GuaranteeSummary::new(row.guarantee.clone(), row.given);
            self.0 = results.guarantees.iter().map(entry).collect();
        }
        let strongest = results.guarantees.iter().find(|row| row.guarantee == LINEARIZABLE);
        let is_linearizable =
            strongest.is_some_and(|row| row.verdict == Status::Held && row.tested != Some(0));
        for entry in &mut self.0 {
            let name = entry.name.clone();
            let violation_in = |it: &&Results| {
                it.guarantees
                    .iter()
                    .any(|row| row.guarantee == name && row.verdict == Status::Violated)
            };
            let claims =
                |it: &Results| it.plan.guarantees.others.iter().any(|it| it.as_str() == name);
            let contention = contention.filter(|it| claims(it) == claims(results));
            let deletion = deletion.filter(|it| claims(it) && !it.untested);
            // The run with deletes decides what only it has tested, and what it leaves in doubt.
            let decides = |it: &&Results| {
                let is_in_doubt =
                    |row: &Row| row.guarantee == name && row.verdict == Status::Unknown;
                has_deleted && name == Guarantee::NoResurrection.as_str()
                    || it.guarantees.iter().any(is_in_doubt)
            };
            let violating =
                [results].into_iter().chain(contention).chain(deletion).find(violation_in);
            let results = violating.or(deletion.filter(decides)).unwrap_or(results);
            let row = results.guarantees.iter().find(|row| row.guarantee == name);
            match row {
                // A run that tested too little is no evidence that a guarantee holds.
                _ if results.untested && row.is_none_or(|row| row.verdict == Status::Held) => {
                    entry.unknown += 1;
                }
                Some(row) => entry.record_run(row, results),
                None if is_linearizable && !vacuous.iter().any(|it| *it == name) => entry.held += 1,
                None => entry.unknown += 1,
            }
            entry.broken_rate = Interval::of(entry.violated, entry.held + entry.violated);
        }
    }

    /// Returns the results of the guarantee called `name`.
    pub fn get(&self, name: &str) -> Option<&GuaranteeSummary> {
        self.0.iter().find(|entry| entry.name == name)
    }
}

/// Gives all `ladders` the same guarantees in the same order, so that they form a table.
pub(super) fn align(mut ladders: Vec<&mut Hierarchy>, workload: WorkloadName) {
    let mut all: Vec<GuaranteeSummary> = Vec::new();
    for entry in ladders.iter().flat_map(|ladder| &ladder.0) {
        if all.iter().all(|known| known.name != entry.name) {
            all.push(GuaranteeSummary::new(entry.name.clone(), false));
        }
    }
    let has_levels = matches!(workload.model.parse(), Ok(Subject::Transactions(_)));
    if has_levels {
        sort_levels(&mut all);
    }
    for ladder in &mut ladders {
        let complete = |blank: &GuaranteeSummary| {
            let implied = || has_levels.then(|| implied_result(ladder, blank)).flatten();
            ladder.get(&blank.name).cloned().or_else(implied).unwrap_or_else(|| blank.clone())
        };
        ladder.0 = all.iter().map(complete).collect();
    }
}

/// Returns the result of the isolation level of `blank`, which was not checked, if a stronger level
/// held or a weaker one was violated.
fn implied_result(ladder: &Hierarchy, blank: &GuaranteeSummary) -> Option<GuaranteeSummary> {
    let level: Level = blank.name.parse().ok()?;
    let levels =
        || ladder.0.iter().filter_map(|entry| Some((entry.name.parse::<Level>().ok()?, entry)));
    let (_, deciding) = levels().find(|(other, entry)| match entry.status() {
        Status::Held => other.implies(level),
        Status::Violated => level.implies(*other),
        Status::Unknown => false,
    })?;
    let given = levels().any(|(other, entry)| entry.given && other.implies(level));
    Some(GuaranteeSummary { name: blank.name.clone(), given, ..deciding.clone() })
}

/// Sorts the `entries` of isolation levels so that each precedes the levels that it implies.
fn sort_levels(entries: &mut [GuaranteeSummary]) {
    let level_of = |entry: &GuaranteeSummary| entry.name.parse::<Level>().ok();
    let levels: Vec<Level> = entries.iter().filter_map(level_of).collect();
    sort::by(entries, |entry| {
        let is_implied = |other: &&Level| level_of(entry).is_some_and(|own| own.implies(**other));
        Reverse(levels.iter().filter(is_implied).count())
    });
}

/// Returns the guarantees that `run` has no result for, and that no operation could have violated,
/// such as `no-resurrection` without a deletion.
pub(super) fn vacuous_guarantees(Judged { results, history }: &Judged) -> Vec<String> {
    if !matches!(results.plan.workload.model.parse(), Ok(Subject::Object(_))) {
        return Vec::new();
    }
    let is_unchecked = |guarantee: &Guarantee| {
        !Guarantee::hierarchy().contains(guarantee)
            && results.guarantees.iter().all(|row| row.guarantee != guarantee.as_str())
    };
    let unchecked: Vec<Guarantee> = Guarantee::ALL.into_iter().filter(is_unchecked).collect();
    let rows = check(history, &unchecked, &options_of(&results.plan));
    let vacuous = rows.iter().filter(|row| match &row.result {
        GuaranteeResult::Held { tested } => *tested == 0,
        GuaranteeResult::Unknown { why } => [NOT_READ, NOT_READ_TWICE].contains(&why.as_str()),
        GuaranteeResult::Violated(_) => false,
    });
    vacuous.map(|row| row.guarantee.as_str().to_owned()).collect()
}

impl GuaranteeSummary {
    fn record_run(&mut self, row: &Row, results: &Results) {
        let plan = &results.plan;
        let is_premature = plan.expected
            && plan.guarantees.linearizable
            && AFTER_AGREEMENT.iter().any(|guarantee| guarantee.as_str() == self.name);
        match row.verdict {
            Status::Violated if is_premature => {
                self.unknown += 1;
                self.doubt.get_or_insert_with(|| NOT_AWAITED.into());
            }
            Status::Held if row.tested == Some(0) => self.unknown += 1,
            Status::Held => self.held += 1,
            Status::Unknown => {
                self.unknown += 1;
                self.doubt.get_or_insert_with(|| row.why.as_deref().unwrap_or(UNDECIDED).into());
            }
            Status::Violated => {
                self.violated += 1;
                let smallest = self.example.as_ref().map_or(usize::MAX, |it| it.operations.len());
                if row.operations.len() < smallest {
                    let counterexample =
                        (self.name == LINEARIZABLE).then(|| results.counterexample.clone());
                    self.example = Some(Example {
                        seed: results.plan.seed,
                        why: row.why.clone().unwrap_or_default(),
                        operations: row.operations.clone(),
                        anomaly: row.anomaly,
                        cycle: row.cycle.clone(),
                        transactions: row.transactions.clone(),
                        counterexample: counterexample.flatten(),
                        coverage: results.coverage.clone(),
                    });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_match_wilson_score_and_rule_of_three() {
        assert_eq!(Interval::of(0, 0), None);
        assert!(Interval::of(2, 2).is_some_and(|it| (it.low - 0.2236).abs() < 1e-3));
        assert_eq!(Interval::of(0, 300), Some(Interval { low: 0.0, high: 0.01 }));
        assert_eq!(Interval::of(300, 300), Some(Interval { low: 0.99, high: 1.0 }));
        let half = Interval::of(50, 100).expect("there are trials");
        assert!((half.low - 0.4038).abs() < 1e-3 && (half.high - 0.5962).abs() < 1e-3, "{half:?}");
    }

    /// The interval contains the true proportion in about 95 % of cases.
    #[test]
    fn intervals_contain_the_true_proportion_at_the_stated_confidence() {
        use rand::{RngExt, SeedableRng};
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        let (mut covered, rounds) = (0, 4_000);
        for _ in 0..rounds {
            let share: f64 = rng.random_range(0.02..0.98);
            let trials = rng.random_range(10..200);
            let happened = (0..trials).filter(|_| rng.random_bool(share)).count() as u64;
            let interval = Interval::of(happened, trials).expect("there are trials");
            covered += u32::from(interval.low <= share && share <= interval.high);
        }
        assert!(covered >= rounds * 93 / 100, "{covered} of {rounds}");
    }
}
