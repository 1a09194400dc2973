//! Tests of fault plans: their steps, their stored form, and lazy generation for long runs.

use std::collections::BTreeSet;
use std::time::Duration;

use proptest::prelude::*;
use rand::Rng;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::random::swarm::Mixture;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan, Schedule};
use serde::{Deserialize, Serialize};

use crate::language::strategies::schedule;

fn kinds() -> impl Strategy<Value = FaultKinds> {
    prop::sample::subsequence(&FaultKind::ALL[..], 0..=FaultKind::ALL.len())
        .prop_map(|kinds| FaultKinds(kinds.into_iter().collect()))
}

/// Generates a random plan for a run shorter than `max_millis` milliseconds, with its equivalent
/// schedule.
fn random_plan(max_millis: u64) -> impl Strategy<Value = (FaultPlan, Schedule)> {
    let run = (0..max_millis).prop_map(Duration::from_millis);
    (kinds(), any::<bool>(), any::<u64>(), run, 0u16..9).prop_map(
        |(kinds, swarm, seed, time, nodes)| {
            let schedule = match swarm {
                false => Schedule::generate(&kinds, seed, time, nodes),
                true => Mixture::generate(&kinds, seed).schedule(seed, time, nodes),
            };
            (FaultPlan::Drawn { kinds, swarm, seed, time, nodes }, schedule)
        },
    )
}

fn plan() -> impl Strategy<Value = (FaultPlan, Schedule)> {
    let given = schedule().prop_map(|schedule| (FaultPlan::Given(schedule.clone()), schedule));
    prop_oneof![3 => random_plan(600_000), 1 => given]
}

/// The fault section of a run's plan file.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct File {
    faults: FaultPlan,
}

proptest! {
    #[test]
    fn a_plan_has_the_steps_of_its_schedule((plan, schedule) in plan()) {
        let steps: Vec<(usize, Step)> = plan.steps().collect();
        let expected: Vec<(usize, Step)> = schedule.steps().iter().cloned().enumerate().collect();
        prop_assert_eq!(&steps, &expected);
        for number in [0, steps.len(), usize::MAX - 1] {
            prop_assert_eq!(plan.rng(number).next_u64(), schedule.rng(number).next_u64());
        }
        let changes = |fault: &Fault| ["add", "remove", "retire"].contains(&fault.verb());
        let changes = schedule.faults().any(changes);
        prop_assert_eq!(plan.changes_members(), changes);
        let kinds = plan.kinds().0;
        let injected: BTreeSet<FaultKind> =
            schedule.steps().iter().filter_map(|step| step.fault().and_then(FaultKind::of)).collect();
        // A plan with restart faults may also contain kills, because it can generate crash loops.
        let has_crash_loops = kinds.contains(&FaultKind::Restart);
        prop_assert!(injected.iter().all(|kind| kinds.contains(kind) || has_crash_loops && *kind == FaultKind::Kill));
    }

    #[test]
    fn a_plan_round_trips_through_toml((plan, _) in plan()) {
        let file = File { faults: plan };
        let text = toml::to_string_pretty(&file).expect("serialize the plan");
        prop_assert_eq!(&toml::from_str::<File>(&text).expect(&text), &file);
        if let FaultPlan::Drawn { .. } = file.faults {
            prop_assert!(text.len() < 200, "{}", text);
        }
    }

    #[test]
    fn arguments_reproduce_the_plan((plan, schedule) in plan()) {
        let arguments = plan.arguments();
        match &plan {
            FaultPlan::Drawn { swarm: true, .. } => prop_assert_eq!(arguments, "--nemesis swarm"),
            FaultPlan::Drawn { kinds, .. } => {
                let value = arguments.strip_prefix("--nemesis ").map(str::parse);
                prop_assert_eq!(value, Some(Ok(kinds.clone())));
            }
            FaultPlan::Given(_) => {
                let value = arguments.strip_prefix("--schedule '").and_then(|it| it.strip_suffix('\''));
                prop_assert_eq!(value.map(str::parse), Some(Ok(schedule)));
            }
        }
    }
}

#[test]
fn a_plan_in_a_file_is_easy_to_read() {
    let time = Duration::from_secs(20);
    let kinds: FaultKinds = "partition,kill".parse().expect("valid fault kinds");
    let write = |faults| toml::to_string_pretty(&File { faults }).expect("serialize the plan");
    assert_eq!(
        write(FaultPlan::Drawn { kinds, swarm: false, seed: 7, time, nodes: 5 }),
        "[faults.drawn]\nkinds = \"partition,kill\"\nseed = 7\ntime = \"20s\"\nnodes = 5\n"
    );
    let given = "seed 7\nat 2s cut leader | rest\nat 4s heal\n";
    assert_eq!(
        write(FaultPlan::Given(given.parse().expect("a schedule"))),
        format!("[faults]\ngiven = \"\"\"\n{given}\"\"\"\n")
    );
    let misspelt =
        "[faults.drawn]\nkinds = \"kill\"\nseed = 7\ntime = \"20s\"\nnodes = 5\nsworm = true";
    assert!(toml::from_str::<File>(misspelt).is_err());
}

/// A run of 114 years has a billion steps. Generating them eagerly would take minutes and 100 GB.
#[test]
fn steps_of_a_very_long_run_are_generated_lazily() {
    let time = Duration::from_secs(999_999 * 3600);
    for swarm in [false, true] {
        let kinds = FaultKinds(FaultKind::ALL.into());
        let plan = FaultPlan::Drawn { kinds, swarm, seed: 3, time, nodes: 5 };
        let steps: Vec<(usize, Step)> = plan.steps().take(1000).collect();
        assert!(steps.iter().map(|(number, _)| *number).eq(0..1000));
        assert!(steps.is_sorted_by_key(|(_, step)| step.at));
        let last = steps.last().expect("the plan has steps").1.at;
        assert!(last > Duration::from_secs(60) && last < Duration::from_secs(36_000), "{last:?}");
        plan.changes_members();
    }
}

/// Pins the schedules of 1,000 seeds over all fault kinds, because recorded seeds must stay valid.
#[test]
#[ignore = "gate"]
fn the_schedules_of_seeds_are_stable() {
    let (mut rounds, mut mixtures) = (crc32fast::Hasher::new(), crc32fast::Hasher::new());
    for seed in 0..1000 {
        let chosen = FaultKind::ALL.into_iter().enumerate().filter(|(bit, _)| seed >> bit & 1 == 1);
        let kinds = FaultKinds(chosen.map(|(_, kind)| kind).collect());
        let (run, nodes) = (Duration::from_millis(seed * 97), 1 + (seed % 7) as u16);
        rounds.update(Schedule::generate(&kinds, seed, run, nodes).to_string().as_bytes());
        let mixture = Mixture::generate(&kinds, seed);
        mixtures.update(mixture.schedule(seed, run, nodes).to_string().as_bytes());
    }
    assert_eq!((rounds.finalize(), mixtures.finalize()), (3_189_326_493, 1_991_224_281));
}
