//! Compares the checks of the eventual and session guarantees with an exhaustive oracle, on histories
//! of correct and buggy models of eventually consistent stores.

mod models;
mod oracle;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::{self, Guarantee};
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::history::read::read_bytes;
use rashomon_checker::internal::verdict::guarantees::{Row, Status};
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::verdict::Guarantees;
use rashomon_checker::{History, Spec};

use models::{Bug, EVENTUAL, Generated, Model, SESSION};
use oracle::{Clocks, Op};

/// The name of the row for guarantees that hold separately, but not in the same order of writes.
const ONE_WRITE_ORDER: &str = "one-write-order";

/// The guarantees about the updates that the final reads must reflect.
const DURABILITY: [Guarantee; 2] = [Guarantee::NoLostWrites, Guarantee::NoResurrection];

/// A process number that generated histories do not use.
const UNUSED_PROCESS: u64 = 900;

/// Checks 1,200 histories.
#[test]
#[ignore = "gate"]
fn verdicts_match_the_oracle() {
    compare(0..50);
}

/// Checks 30,000 histories.
#[test]
#[ignore = "slow tier"]
fn verdicts_match_the_oracle_on_many_seeds() {
    compare(50..1_300);
}

/// Tests every property on one correct and one buggy history for each model and seed.
fn compare(seeds: Range<u64>) {
    let all = all_guarantees();
    let mut tally = Tally::default();
    for seed in seeds {
        for model in Model::ALL {
            for bug in [None, Some(Bug::ALL[seed as usize % Bug::ALL.len()])] {
                let mut rng = ChaCha8Rng::seed_from_u64(seed);
                rng.set_stream(2 * model as u64 + u64::from(bug.is_some()));
                let Generated { history, guarantees } = models::generate(model, bug, &mut rng);
                let case = Case::new(model, seed, bug, history);
                let rows = case.check(&all);
                tally.histories += 1;

                assert_each_verdict_is_right(&case, &rows, &mut tally);
                assert_correct_store_is_not_accused(&case, &guarantees, &rows);
                assert_timeout_creates_no_violation(&case, &rows, &mut rng);
                if model.is_register() && case.is_converged() {
                    assert_conflicts_are_reported(&case, &all, &rows, &mut tally);
                    let some = random_guarantees(&mut rng);
                    assert_conflicts_are_reported(&case, &some, &case.check(&some), &mut tally);
                    assert_unstated_clocks_are_not_assumed(&case, &mut tally);
                }
            }
        }
    }
    tally.assert_coverage();
}

fn all_guarantees() -> Vec<Guarantee> {
    [EVENTUAL, SESSION].concat()
}

/// Returns a random subset of the guarantees that is not empty.
fn random_guarantees(rng: &mut ChaCha8Rng) -> Vec<Guarantee> {
    let all = all_guarantees();
    subset(&all, rng.random_range(1..1 << all.len()))
}

/// Returns the guarantees at the positions whose bits are set in `mask`.
fn subset(guarantees: &[Guarantee], mask: u32) -> Vec<Guarantee> {
    let positions = (0..guarantees.len()).filter(|position| mask & (1 << position) != 0);
    positions.map(|position| guarantees[position]).collect()
}

/// A history and its origin. `Display` prints all that is needed to reproduce a failure.
struct Case {
    model: Model,
    seed: u64,
    bug: Option<Bug>,
    history: Vec<Op>,
    /// The history as JSON Lines.
    lines: String,
    /// The history as the checker has read it from `lines`.
    loaded: History,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Case { model, seed, bug, lines, .. } = self;
        writeln!(f, "model {model:?}, seed {seed}, bug {bug:?}, clocks {:?}", self.clocks())?;
        f.write_str(lines)
    }
}

impl Case {
    fn new(model: Model, seed: u64, bug: Option<Bug>, history: Vec<Op>) -> Self {
        let lines = models::lines(model, &history);
        let events = read_bytes(lines.as_bytes(), "history.jsonl", None).expect(&lines).events;
        let loaded = History::from_events(&events).expect(&lines);
        Case { model, seed, bug, history, lines, loaded }
    }

    /// Returns the store's honest clocks, as the checker names them.
    fn clocks(&self) -> consistency::Clocks {
        match self.model.clocks() {
            Clocks::PERFECT => consistency::Clocks::PERFECT,
            Clocks::Within { skew } => consistency::Clocks::Within(Duration::from_nanos(skew)),
            Clocks::Hybrid => consistency::Clocks::Hybrid,
            Clocks::Unknown => consistency::Clocks::Unknown,
        }
    }

    /// Returns a specification that claims `claimed`, and does not set the clocks.
    fn spec(&self, claimed: &[Guarantee]) -> Spec {
        let name = match self.model {
            Model::Counter => Some("counter"),
            model if model.is_register() => Some("cas-register"),
            _ => None,
        };
        let model = name.map(|name| name.parse::<ModelChoice>().expect("a known model"));
        let guarantees = Guarantees::only(claimed.iter().copied(), consistency::Clocks::PERFECT);
        Spec::new().model(model).guarantees(guarantees).clocks(consistency::Clocks::PERFECT)
    }

    fn check_with(&self, spec: &Spec) -> Vec<Row> {
        match spec.check(self.loaded.clone()) {
            Ok(report) => report.guarantees,
            Err(error) => panic!("the history cannot be checked: {error}\n{self}"),
        }
    }

    /// Checks `claimed` with the store's honest clocks.
    fn check(&self, claimed: &[Guarantee]) -> Vec<Row> {
        self.check_with(&self.spec(claimed).clocks(self.clocks()))
    }

    fn row<'a>(&self, rows: &'a [Row], guarantee: Guarantee) -> &'a Row {
        let row = rows.iter().find(|row| row.guarantee == guarantee.as_str());
        row.unwrap_or_else(|| panic!("the report has no row for {guarantee}\n{self}"))
    }

    fn is_converged(&self) -> bool {
        oracle::converged(&self.history, matches!(self.model, Model::Set | Model::OrSet))
    }

    /// Returns whether `guarantee` holds, if all reasonable readings of its definition agree on that
    /// and the oracle can decide it.
    fn truth(&self, guarantee: Guarantee) -> Option<bool> {
        use Guarantee::{MonotonicReads, NoLostWrites, NoValuesFromNowhere, ReadYourWrites};
        if guarantee == Guarantee::Convergence {
            return Some(self.is_converged());
        }
        if DURABILITY.contains(&guarantee) && !self.is_converged() {
            return None;
        }
        match (self.model, guarantee) {
            (model, _) if model.is_register() => self.truth_of_register(guarantee),
            (Model::Counter, NoLostWrites | NoValuesFromNowhere) => {
                Some(!oracle::violations_of_counter(&self.history).contains(&guarantee))
            }
            (
                Model::Set | Model::Rga,
                NoLostWrites | NoValuesFromNowhere | ReadYourWrites | MonotonicReads,
            ) => Some(!oracle::violations_of_elements(&self.history).contains(&guarantee)),
            _ => None,
        }
    }

    fn truth_of_register(&self, guarantee: Guarantee) -> Option<bool> {
        let history = &self.history;
        let clocks = self.model.clocks();
        if guarantee == Guarantee::NoValuesFromNowhere {
            return oracle::register(history, &[], Clocks::Unknown);
        }
        // If no execution explains the history at all, no particular axiom is to blame.
        if !oracle::register(history, &[], clocks)? {
            return None;
        }
        if !matches!(guarantee, Guarantee::MonotonicWrites | Guarantee::WritesFollowReads) {
            return oracle::register(history, &[guarantee], clocks);
        }
        // Only the final value shows the order of writes, and only if the replicas agree on it and
        // no write was lost.
        if !self.is_converged() || !oracle::register(history, &DURABILITY, Clocks::Unknown)? {
            return None;
        }
        oracle::register(history, &[&DURABILITY[..], &[guarantee]].concat(), Clocks::Unknown)
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    held: u64,
    violated: u64,
    unknown: u64,
}

impl Counts {
    fn add(&mut self, verdict: Status) {
        match verdict {
            Status::Held => self.held += 1,
            Status::Violated => self.violated += 1,
            Status::Unknown => self.unknown += 1,
        }
    }
}

/// Counts the verdicts that were compared with the oracle, to show that no property is vacuous.
#[derive(Debug, Default)]
struct Tally {
    histories: u64,
    by_guarantee: BTreeMap<&'static str, Counts>,
    registers_with_deletes: Counts,
    sets_with_removals: Counts,
    unstated_clocks: Counts,
    /// Number of reports with a [`ONE_WRITE_ORDER`] row.
    conflicts: u64,
}

impl Tally {
    fn assert_coverage(&self) {
        // The rarest violations, of no-resurrection, occur in about one history in 140.
        let often = self.histories / 400;
        for guarantee in all_guarantees() {
            let counts = self.by_guarantee.get(guarantee.as_str()).copied().unwrap_or_default();
            assert!(
                counts.held.min(counts.violated) >= often,
                "{guarantee} is one-sided: {self:#?}"
            );
        }
        let Counts { held, violated, unknown } = self.registers_with_deletes;
        assert!(unknown * 100 < held + violated + unknown, "too many are undecided: {self:#?}");
        let Counts { held, violated, unknown } = self.unstated_clocks;
        assert!(held.min(violated).min(unknown) >= often, "unstated clocks: {self:#?}");
        assert!(self.sets_with_removals.held >= often, "few sets with removals: {self:#?}");
        assert!(self.conflicts >= often, "guarantees rarely conflict: {self:#?}");
    }
}

/// Asserts that no verdict contradicts the oracle, and that the easy cases are decided.
fn assert_each_verdict_is_right(case: &Case, rows: &[Row], tally: &mut Tally) {
    let has_deletes = case.history.iter().any(Op::is_delete);
    // Without deletes, all written values are unique, so each read has only one possible source.
    let must_decide = case.model == Model::OrSet || (case.model.is_register() && !has_deletes);
    for guarantee in all_guarantees() {
        let Some(holds) = case.truth(guarantee) else { continue };
        let row = case.row(rows, guarantee);
        let expected = if holds { Status::Held } else { Status::Violated };
        assert!(
            row.verdict == expected || (row.verdict == Status::Unknown && !must_decide),
            "{guarantee} should be {expected:?}, but is {}\n{case}",
            row.summary()
        );
        if row.verdict == Status::Violated {
            assert!(!row.operations.is_empty(), "{guarantee} is violated without proof\n{case}");
        }
        tally.by_guarantee.entry(guarantee.as_str()).or_default().add(row.verdict);
        if has_deletes {
            tally.registers_with_deletes.add(row.verdict);
        }
        if case.model == Model::OrSet {
            tally.sets_with_removals.add(row.verdict);
        }
    }
}

/// Asserts that none of the `guarantees` that the store has by construction is reported as violated.
fn assert_correct_store_is_not_accused(case: &Case, guarantees: &[Guarantee], rows: &[Row]) {
    for guarantee in guarantees.iter().copied() {
        let row = case.row(rows, guarantee);
        // If a live leaf beats a deleted one, it can happen that no single order of writes explains
        // the history. The oracle then refutes the guarantee too.
        assert!(
            row.verdict != Status::Violated || case.truth(guarantee) == Some(false),
            "the store has {guarantee}, but it is {}\n{case}",
            row.summary()
        );
    }
}

/// Asserts that making a random operation indeterminate does not violate a guarantee that held.
fn assert_timeout_creates_no_violation(case: &Case, rows: &[Row], rng: &mut ChaCha8Rng) {
    let mut history = case.history.clone();
    let position = rng.random_range(0..history.iter().filter(|op| !op.is_final).count());
    history[position].outcome = EventType::Info;
    // A process cannot continue after an indeterminate operation.
    let Op { process, call, .. } = history[position];
    for op in history[position + 1..].iter_mut().filter(|op| op.process == process) {
        op.process = UNUSED_PROCESS;
    }
    let weaker = Case::new(case.model, case.seed, case.bug, history);

    let all_held = rows.iter().all(|row| row.verdict == Status::Held);
    for after in weaker.check(&all_guarantees()) {
        // The row for conflicting guarantees is absent if they hold together.
        let before = rows.iter().find(|row| row.guarantee == after.guarantee);
        let held_before = before.map_or(all_held, |row| row.verdict == Status::Held);
        assert!(
            !held_before || after.verdict != Status::Violated,
            "{} held, but after a timeout of the operation invoked at {call} it is {}\n\
             before: {case}after: {weaker}",
            after.guarantee,
            after.summary()
        );
    }
}

/// If each of the `claimed` guarantees held, asserts that a further row reports a violation exactly
/// if no one execution has them all, and that this row names a smallest set that conflicts.
fn assert_conflicts_are_reported(
    case: &Case,
    claimed: &[Guarantee],
    rows: &[Row],
    tally: &mut Tally,
) {
    let holds = |axioms: &[Guarantee]| oracle::register(&case.history, axioms, case.model.clocks());
    let each_held =
        claimed.iter().all(|guarantee| case.row(rows, *guarantee).verdict == Status::Held);
    if !each_held || holds(&[]) != Some(true) {
        return;
    }
    let Some(hold_together) = holds(claimed) else { return };
    let Some(row) = rows.iter().find(|row| row.guarantee == ONE_WRITE_ORDER) else {
        assert!(hold_together, "{claimed:?} conflict, but {ONE_WRITE_ORDER} is absent\n{case}");
        return;
    };
    let context = format!("claimed: {claimed:?}\n{ONE_WRITE_ORDER}: {}\n{case}", row.summary());
    assert!(!hold_together, "the guarantees hold together\n{context}");
    assert_eq!(row.verdict, Status::Violated, "{context}");

    let why = row.why.as_deref().unwrap_or_default();
    let mut named = all_guarantees();
    named.retain(|guarantee| why.contains(guarantee.as_str()));
    let are_claimed = named.iter().all(|guarantee| claimed.contains(guarantee));
    assert!(are_claimed, "not all of {named:?} are claimed\n{context}");
    // The proof is the one under the weakest clocks that show a conflict, which the message names.
    let assumed = match why.split_once("(assuming ") {
        None => Clocks::Unknown,
        Some((_, assumption)) if assumption.starts_with("hybrid") => Clocks::Hybrid,
        Some(_) => case.model.clocks(),
    };
    let holds = |axioms: &[Guarantee]| oracle::register(&case.history, axioms, assumed);
    assert!(holds(&named) != Some(true), "{named:?} do not conflict\n{context}");
    // Adding a guarantee never resolves a conflict, so the sets of the next smaller size suffice.
    for mask in 0..1_u32 << claimed.len() {
        if mask.count_ones() as usize + 1 == named.len() {
            let smaller = subset(claimed, mask);
            assert!(holds(&smaller) != Some(false), "{smaller:?} already conflict\n{context}");
        }
    }
    tally.conflicts += 1;
}

/// Asserts that, if the clocks are not stated, a verdict that depends on them is undecided.
fn assert_unstated_clocks_are_not_assumed(case: &Case, tally: &mut Tally) {
    // If no execution explains the history at all, no particular axiom is to blame.
    if oracle::register(&case.history, &[], Clocks::PERFECT) != Some(true) {
        return;
    }
    let rows = case.check_with(&case.spec(&DURABILITY).clocks(None));
    for guarantee in DURABILITY {
        let holds = |clocks: Clocks| oracle::register(&case.history, &[guarantee], clocks);
        let expected = match (holds(Clocks::PERFECT), holds(Clocks::Hybrid)) {
            (Some(true), _) => Status::Held,
            (_, Some(false)) => Status::Violated,
            (Some(false), Some(true)) => Status::Unknown,
            _ => continue,
        };
        let row = case.row(&rows, guarantee);
        let mentions_clocks = row.why.as_deref().is_some_and(|why| why.contains("clocks"));
        assert!(
            row.verdict == expected && (expected != Status::Unknown || mentions_clocks),
            "with unstated clocks, {guarantee} should be {expected:?}, but is {}\n{case}",
            row.summary()
        );
        tally.unstated_clocks.add(row.verdict);
    }
}
