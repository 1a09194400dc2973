//! Tests of associations on invented campaigns, with planted and with random outcomes.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::judge::signature::Signature;

use super::*;
use crate::triage::evidence::Line;
use crate::triage::groups::group;
use crate::triage::known::KnownIssues;
use crate::triage::record::Record;

const FAULTS: [&str; 6] = ["add", "clock-jump", "kill", "partition", "pause", "slow"];

fn cell(store: &str, workload: &str, faults: &str) -> Cell {
    Cell { store: store.into(), bug: None, workload: workload.into(), faults: faults.into() }
}

fn line(cell: &Cell, seed: u64, faults: &[&str], has_failed: bool) -> Line {
    let ending = if has_failed { Ending::Violation } else { Ending::Valid };
    let kind = Signature { guarantee: "linearizable".into(), cause: "stale-read".into() };
    let record = Record {
        kind: has_failed.then_some(kind),
        faults_effective: faults.len(),
        ..Record::new(cell, seed, ending, String::new(), String::new())
    };
    let faults = faults.iter().map(|kind| (*kind).to_owned()).collect();
    Line { evidence: Some(Evidence::of_record(&record, faults)), record }
}

fn random_faults(rng: &mut ChaCha8Rng) -> Vec<&'static str> {
    FAULTS.into_iter().filter(|_| rng.random_bool(0.5)).collect()
}

/// Returns `seeds` runs of one cell with random faults. `rate` gives the probability of failure.
fn campaign(seed: u64, seeds: u64, rate: impl Fn(&[&str]) -> f64) -> Vec<Line> {
    let (mut rng, cell) = (ChaCha8Rng::seed_from_u64(seed), cell("raft", "register", "all"));
    let run = |seed| {
        let faults = random_faults(&mut rng);
        line(&cell, seed, &faults, rng.random_bool(rate(&faults)))
    };
    (1..=seeds).map(run).collect()
}

/// Returns the associations of the failures of the first store, taken as one kind.
fn associations(lines: &[Line], remaining: Option<&[&str]>) -> Vec<Association> {
    let runs = Vec::from_iter(lines.iter().map(Line::as_run));
    let is_member = |index: &usize| {
        let record = &lines[*index].record;
        record.ending == Ending::Violation && record.cell.store == lines[0].record.cell.store
    };
    let members = Vec::from_iter((0..lines.len()).filter(is_member));
    let remaining = remaining.map(|kinds| kinds.iter().map(|kind| (*kind).to_owned()).collect());
    let kind = ComparedKind { runs: &members, needs: remaining.as_ref() };
    associate(&runs, &[], &[kind]).remove(0)
}

fn names(lines: &[Line]) -> BTreeSet<String> {
    associations(lines, None).into_iter().map(|found| found.names.join(",")).collect()
}

fn set<const N: usize>(names: [&str; N]) -> BTreeSet<String> {
    names.map(str::to_owned).into()
}

/// Returns a rate of failure of 90 % in runs with all the `needed` faults, and 0 in others.
fn needing(needed: &'static [&str]) -> impl Fn(&[&str]) -> f64 {
    move |faults| if needed.iter().all(|kind| faults.contains(kind)) { 0.9 } else { 0.0 }
}

#[test]
fn an_association_has_the_counts_of_all_compared_runs() {
    let cell = cell("raft", "register", "all");
    let run = |seed| line(&cell, seed, &[if seed < 14 { "partition" } else { "kill" }], seed < 12);
    let mut lines = Vec::from_iter((0..40).map(run));
    lines.push(line(&cell, 40, &["partition"], false));
    lines[40].record.ending = Ending::Unknown;
    let [found] = &associations(&lines, None)[..] else { panic!("expected one association") };
    assert_eq!(
        (found.factor, &*found.names[0], found.is_confirmed),
        (Factor::Fault, "partition", false)
    );
    assert_eq!(
        [found.with, found.without],
        [Share { failed: 12, runs: 14 }, Share { failed: 0, runs: 26 }]
    );
    assert!((found.p_value * 5_586_853_480.0 / 91.0 - 1.0).abs() < 1e-9, "{found:?}");
}

#[test]
fn planted_faults_are_found_and_no_others() {
    for seed in 0..10 {
        assert_eq!(names(&campaign(seed, 50, needing(&["partition"]))), set(["partition"]));
        assert_eq!(
            names(&campaign(seed, 150, needing(&["kill", "pause"]))),
            set(["kill", "pause"])
        );
    }
}

#[test]
fn a_fault_that_only_accompanies_the_cause_is_not_stated() {
    let (mut rng, cell) = (ChaCha8Rng::seed_from_u64(1), cell("raft", "register", "all"));
    let run = |seed| {
        let has_cause = rng.random_bool(0.5);
        let has_companion = rng.random_bool(if has_cause { 0.9 } else { 0.1 });
        let faults = [has_cause.then_some("remove"), has_companion.then_some("add")];
        let faults = Vec::from_iter(faults.into_iter().flatten());
        line(&cell, seed, &faults, has_cause && rng.random_bool(0.6))
    };
    assert_eq!(names(&Vec::from_iter((0..3_000).map(run))), set(["remove"]));
}

#[test]
fn minimising_confirms_a_fault_but_hides_none() {
    let lines = campaign(1, 60, needing(&["partition"]));
    assert!(associations(&lines, Some(&["partition", "kill"]))[0].is_confirmed);
    for needs in [&["kill"][..], &[]] {
        assert_eq!(associations(&lines, Some(needs)), associations(&lines, None));
    }
    let mut lines = lines;
    lines.push(line(&lines[0].record.cell, 1_000, &["kill"], true));
    assert!(!associations(&lines, Some(&["partition"]))[0].is_confirmed, "a run failed without it");
}

/// Returns 20 seeds of each of `cells`, which fail where `fails` says so. The faults are the same.
fn matrix(cells: &[Cell], fails: impl Fn(&Cell) -> bool) -> Vec<Line> {
    let runs = (1..=20).flat_map(|seed| cells.iter().map(move |cell| (seed, cell)));
    runs.map(|(seed, cell)| line(cell, seed, &["kill"], fails(cell))).collect()
}

#[test]
fn workloads_fault_sets_and_settings_are_compared_across_cells() {
    let workloads = ["set", "register", "bank"].map(|workload| cell("raft", workload, "all"));
    assert_eq!(names(&matrix(&workloads, |cell| cell.workload == "set")), set(["set"]));

    let fault_sets = ["disk", "clock"].map(|faults| cell("raft", "set", faults));
    let lines = matrix(&fault_sets, |cell| cell.faults == "disk");
    assert_eq!(names(&lines), set(["disk"]));

    let stores =
        ["eventual:r=1,w=1", "eventual:r=2,w=2", "raft"].map(|store| cell(store, "set", "all"));
    let found = associations(&matrix(&stores, |cell| cell.store.ends_with("w=1")), None);
    assert_eq!(
        (found.len(), found[0].names.join(","), found[0].without.runs),
        (1, "r=1,w=1".into(), 20)
    );
    // The same violation with the other settings is a kind of its own, but still counts.
    let mut lines = matrix(&stores, |cell| cell.store != "raft");
    lines.extend((21..25).map(|seed| line(&stores[1], seed, &["kill"], false)));
    assert_eq!(names(&lines), set([]));
}

#[test]
fn repeats_of_a_seed_and_reruns_of_a_hunt_add_no_evidence() {
    for faults in ["all", Cell::HUNT] {
        let cell = cell("raft", "register", faults);
        let run = |(seed, round)| {
            let mut line = line(&cell, seed, &[if seed < 2 { "kill" } else { "pause" }], seed < 2);
            line.record.round = round;
            line
        };
        let slots = (0..6).flat_map(|seed| (0..30).map(move |round| (seed, round)));
        assert_eq!(names(&Vec::from_iter(slots.map(run))), set([]), "{faults}");
    }
}

#[test]
fn runs_that_end_early_or_lack_evidence_suggest_nothing() {
    let cell = cell("raft", "register", "all");
    let run = |seed| line(&cell, seed, if seed < 30 { &FAULTS[..1] } else { &FAULTS }, seed < 30);
    assert_eq!(names(&Vec::from_iter((0..60).map(run))), set([]));

    // Every run had every fault, but the log does not say so for the valid ones.
    let mut lines = Vec::from_iter((0..60).map(|seed| line(&cell, seed, &FAULTS, seed < 30)));
    for line in &mut lines[30..] {
        line.evidence = None;
    }
    assert_eq!(names(&lines), set([]));

    // Known issues count as valid runs, and ended before most faults.
    let known = KnownIssues::parse("[[issue]]\nname = 'a'\nsymptom = 'stale-read'").unwrap();
    for (seed, waived) in (30..).zip(&mut lines[30..]) {
        *waived = line(&cell, seed, &[], true);
        known.waive(waived, &[]);
        assert_eq!(waived.record.ending, Ending::Valid);
    }
    assert_eq!(names(&lines), set([]));
}

/// Grouping splits these failures by their faults, which must not then be stated.
#[test]
#[ignore = "gate"]
fn random_outcomes_rarely_give_any_kind_an_association() {
    let (mut alarms, mut kinds_seen) = (0, 0);
    for seed in 0..200 {
        let lines = campaign(seed, 80, |_| 0.4);
        let runs = Vec::from_iter(lines.iter().map(Line::as_run));
        let mut members = Vec::from_iter(group(&runs).into_iter().map(|group| group.runs));
        // The worst that grouping could do: one more kind for the failures with a kill.
        let has_kill = |index: &usize| runs[*index].evidence.unwrap().faults.contains("kill");
        members.push(members.concat().into_iter().filter(has_kill).collect());
        members.iter_mut().for_each(|indices| indices.sort_unstable());
        let kinds = members.iter().map(|runs| ComparedKind { runs, needs: None });
        let found = associate(&runs, &[], &Vec::from_iter(kinds));
        kinds_seen += found.len();
        alarms += usize::from(!found.concat().is_empty());
    }
    assert!(kinds_seen >= 400 && alarms <= 5, "{alarms} of 200 campaigns, {kinds_seen} kinds");
}
