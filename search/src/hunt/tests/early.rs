//! The quickest tier of the benchmark of hunts: how soon the generator combines what a bug may need.

use std::collections::BTreeMap;

use super::*;
use crate::hunt::search_space::Space;
use crate::hunt::state::Hunt;
use crate::hunt::trial::Trial;
use rashomon_nemesis::internal::language::schedule::step::Step;

/// Returns the first `count` runs of the hunt with `seed`, none of which has ended.
fn first_runs(space: &Space, seed: u64, count: u64) -> Vec<Trial> {
    let mut hunt = Hunt::default();
    (0..count).map(|number| hunt.start_trial(space, seed * SEEDS_PER_HUNT + number)).collect()
}

#[test]
fn a_hunt_opens_with_the_basic_faults_on_the_users_own_cluster() {
    let space = Space::of(&[&store(true)], None, Vec::new()).unwrap().with_variations(find);
    for seed in 0..20 {
        let mut runs = first_runs(&space, seed, 5);
        runs.retain(|run| run.setup.store == "store" && run.setup.nodes == 3);
        let [saturated, syncs, leader, restarts] = &runs[..] else { panic!("{runs:?}") };
        assert!(saturated.timeline.lines().is_empty() && saturated.setup.rate == 10_000);
        for (run, step) in [
            (syncs, "calls sync on *"),
            (syncs, "then power-loss everyone"),
            (leader, "then cut leader | rest"),
            (restarts, "then kill everyone"),
        ] {
            assert!(run.timeline.lines().iter().any(|line| line.contains(step)), "{seed}: {step}");
        }
        let aimed =
            syncs.timeline.schedule.steps.iter().filter(|step| step.crash_point().is_some());
        let kinds = Vec::from_iter(aimed.map(Step::verb));
        assert_eq!(BTreeSet::from_iter(kinds.windows(2)).len(), 4, "{kinds:?}");
    }
}

#[test]
#[ignore = "gate"]
fn each_pair_of_fault_workload_and_setting_occurs_early() {
    const SEEDS: u64 = 15;
    const RUNS: u64 = 80;
    let space = Space::of(&[&store(true)], None, Vec::new()).unwrap().with_variations(find);
    let faults =
        ["kill", "power-loss", "partition", "pause", "stop", "disk-error", "admin compact"];
    let (workloads, settings) =
        (&["set", "register"][..], &["batch=", "mode=lazy", "mode=eager"][..]);
    let groups = [(&faults[..], workloads), (&faults, settings), (workloads, settings)];
    let pairs = groups.iter().flat_map(|(one, other)| {
        one.iter().flat_map(|first| other.iter().map(|second| [*first, *second]))
    });
    let mut waits = BTreeMap::from_iter(pairs.map(|pair| (pair, Vec::new())));
    for seed in 0..SEEDS {
        let runs = first_runs(&space, seed, RUNS);
        let runs = Vec::from_iter(runs.iter().map(|run| (&run.setup, run.timeline.fault_kinds())));
        for (pair, waits) in &mut waits {
            let first = runs.iter().position(|(setup, kinds)| {
                pair.iter().all(|part| {
                    kinds.contains(*part)
                        || setup.workload_name() == *part
                        || setup.store.contains(part) && part.contains('=')
                })
            });
            waits.push(first.unwrap_or(runs.len()) + 1);
        }
    }
    let mut late = Vec::new();
    for (pair, mut waits) in waits {
        waits.sort_unstable();
        let median = waits[waits.len() / 2];
        println!("{median:3} runs: {pair:?}");
        let limit = if ["kill", "power-loss"].contains(&pair[0]) { 20 } else { 60 };
        late.extend((median > limit).then_some((pair, median)));
    }
    assert_eq!(late, []);
}

#[test]
fn the_first_drill_of_an_action_has_the_best_workload_and_aims_at_replaced_files() {
    let space = Space::of(&[&store(true)], None, Vec::new()).unwrap().with_variations(find);
    let mut aimed = 0;
    for seed in 0..10 {
        let runs = first_runs(&space, seed, 30);
        let mut drills = runs.iter().filter_map(|run| Some((run, run.drill.as_ref()?)));
        let (run, drill) =
            drills.find(|(_, drill)| drill.activity.to_string() == "admin defrag").unwrap();
        assert_eq!(run.setup.workload_name(), "set");
        let has_rename = run.timeline.lines().iter().any(|line| line.contains("calls rename on *"));
        assert_eq!(has_rename, drill.method.is_aimed());
        aimed += usize::from(has_rename);
    }
    assert!(aimed > 0);
}
