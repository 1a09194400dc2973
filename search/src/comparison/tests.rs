//! Tests of a store's summary, on random histories.

use rashomon_checker::VerdictKind;
use rashomon_harness::internal::coordinator::probe::log::{Delays, Ending, Sample};
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::judge::check::{Scope, complete, judge_events};
use rashomon_harness::internal::judge::machine_delay::MachineDelay;
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::judge::Judged;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::FaultKinds;

use super::measured_run::{MeasuredRun, SeedRuns};
use super::plan::SharedPlan;
use super::plan::tests::{candidate, shared_plan};
use super::summary::{RequestStats, StoreSummary};
use super::test_store;
use super::tradeoff::{Choice, Tradeoff};
use super::visibility::Visibility;
use super::warnings::Figures;

fn small_plan(workload: WorkloadName) -> SharedPlan {
    let nemesis = FaultKinds::default();
    let (nodes, concurrency, rate, time_limit_s) = (3, 3, 10.0, 4.0);
    SharedPlan { workload, nemesis, nodes, concurrency, rate, time_limit_s, ..shared_plan() }
}

/// Returns a run of a linearizable store, in which n1 is cut off from 1 s to 4 s.
fn run(shared: &SharedPlan, seed: u64) -> Judged {
    let mut plan = shared.plan_of(&candidate(), seed);
    plan.nodes = shared.nodes;
    let mut events = test_store::events(shared.workload, 60, false, seed);
    events.iter_mut().for_each(|event| event.node = None);
    let recovery = Recovery { took_ms: Some(1), ..Recovery::default() };
    let mut judged = judge_events(&plan, &events, recovery, &Scope::simulated(false)).unwrap();
    assert_ne!(judged.results.verdict, VerdictKind::Violation, "{}", judged.results.why);
    judged.results.coverage.faults.push(FaultSpan {
        id: 1,
        kind: "cut".into(),
        asked: "cut n1 | rest".into(),
        done: "cut n1 | n2, n3".into(),
        sentence: String::new(),
        from_ns: 1_000_000_000,
        to_ns: Some(4_000_000_000),
        took_effect: true,
        took_effect_ns: None,
        observed: String::new(),
        observation: None,
        unscheduled: false,
    });
    judged
}

#[test]
fn every_total_is_the_sum_of_its_reads_and_writes() {
    let counts = |requests: &RequestStats| [requests.due, requests.answered, requests.left_out];
    for workload in WorkloadName::all() {
        let shared = small_plan(workload);
        let mut summary = StoreSummary::new(&candidate(), workload);
        (1..=3).for_each(|seed| summary.add(MeasuredRun::new(run(&shared, seed), None).into()));
        let StoreSummary { cost, reads, writes, .. } = summary.finished(&shared);
        for [total, reads, writes] in [
            [&cost.during, &reads.during, &writes.during],
            [&cost.majority, &reads.majority, &writes.majority],
            [&cost.minority, &reads.minority, &writes.minority],
        ] {
            assert!(0 < total.answered && total.answered < total.due, "{workload}: {total:?}");
            let sums = [0, 1, 2].map(|index| counts(reads)[index] + counts(writes)[index]);
            assert_eq!(counts(total), sums, "{workload}");
        }
        let sides = [&cost.majority, &cost.minority, &cost.on_neither_side()].map(counts);
        let sums = [0, 1, 2].map(|index| sides.iter().map(|side| side[index]).sum::<u64>());
        assert_eq!(counts(&cost.during), sums, "{workload}");
    }
}

#[test]
fn a_stored_delay_becomes_a_warning_beside_the_figures_and_changes_no_verdict() {
    let shared = small_plan(WorkloadName::default());
    let temporary = tempfile::tempdir().unwrap();
    let directory = RunDir::open(temporary.path());
    let delayed_run = |seed: u64, delay_ns: u64| {
        let [p50_ns, p90_ns, p99_ns, max_ns] = [delay_ns; 4];
        MachineDelay { p50_ns, p90_ns, p99_ns, max_ns }.save(&directory).unwrap();
        let judged = run(&shared, seed);
        let verdict = judged.results.verdict;
        let judged = complete(judged, &directory, None).unwrap();
        assert_eq!(judged.results.verdict, verdict);
        judged
    };
    let mut summary = StoreSummary::new(&candidate(), shared.workload);
    for (seed, delay_ns) in [(1, 100_000), (2, 80_000_000), (3, 1_500_000_000)] {
        let mut contention = delayed_run(seed, 900_000_000);
        let text = format!("a client crashed ({seed} times): exit code 1");
        contention.results.notes.push(Note::setup("a client crashed", text));
        let measured = MeasuredRun::new(delayed_run(seed, delay_ns), None);
        summary.add(SeedRuns { measured, contention: Some(contention.into()), deletion: None });
    }
    let [crash, delay] = &summary.warnings[..] else { panic!("{:?}", summary.warnings) };
    assert_eq!((&crash.seeds[..], crash.under_contention), (&[1, 2, 3][..], true));
    assert_eq!(crash.affects, [Figures::Consistency]);
    assert!(delay.message.contains("busy") && delay.message.contains("80.0 ms"), "{delay:?}");
    assert_eq!((&delay.seeds[..], delay.under_contention), (&[2, 3][..], false));
    assert_eq!(delay.affects, [Figures::Availability, Figures::Latency]);
}

#[test]
fn any_write_that_lags_without_faults_is_a_choice_of_latency() {
    let shared = small_plan(WorkloadName::default());
    let mut summary = StoreSummary::new(&candidate(), shared.workload);
    (1..=3).for_each(|seed| summary.add(MeasuredRun::new(run(&shared, seed), None).into()));
    let mut summary = summary.finished(&shared);
    for (worst, choice) in [(0, Choice::Consistency), (5, Choice::Latency)] {
        let calm = [0, 0, worst].map(|ns| vec![Sample { ns, ending: Ending::Complete }]).into();
        summary.visibility = Some(Visibility::of(&Delays { calm, ..Delays::default() }));
        assert_eq!(Tradeoff::of(&summary).calm, choice);
    }
}
