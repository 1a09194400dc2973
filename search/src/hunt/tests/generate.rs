//! The runs that a hunt chooses.

use std::collections::BTreeMap;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{FaultKind, FaultKinds, Schedule};

use super::*;
use crate::hunt::generate::NO_FAULTS;
use crate::hunt::search_space::store_config::{Restriction, StoreConfig};
use crate::hunt::search_space::{Choices, Space};
use crate::hunt::state::{Entry, Hunt};
use crate::hunt::summary::Covered;
use crate::hunt::trial::Trial;
use crate::hunt::walk::Walk;
use crate::triage::record::Ending;

fn trials(log: &[Entry]) -> impl Iterator<Item = &Trial> {
    log.iter().map(|entry| &entry.note.trial)
}

fn varied_space() -> Space {
    Space::of(&[&store(true)], None, Vec::new()).unwrap().with_variations(find)
}

#[test]
#[ignore = "gate"]
fn every_trial_is_valid_and_survives_printing_and_storing() {
    let plain =
        run_fake_hunt_in(&Space::of(&[&store(false)], None, Vec::new()).unwrap(), 60, |_| false).1;
    let varied = run_fake_hunt_in(&varied_space(), 200, |_| false).1;
    let systems = trials(&plain).map(|it| (it, Arc::new(store(false)) as Arc<dyn System>));
    for (trial, system) in
        systems.chain(trials(&varied).map(|it| (it, find(&it.setup.store).unwrap())))
    {
        let plan = trial.plan(&*system, None).unwrap_or_else(|it| panic!("{it}: {trial:?}"));
        plan.validate(&*system).unwrap_or_else(|it| panic!("{it}: {trial:?}"));
        let text =
            format!("seed {}\n{}", trial.timeline.schedule.seed, trial.timeline.lines().join("\n"));
        assert_eq!(
            text.parse::<Schedule>().as_ref().ok(),
            plan.faults.explicit_schedule(),
            "{text}"
        );
        let stored = serde_json::to_string(trial).unwrap();
        assert_eq!(&serde_json::from_str::<Trial>(&stored).unwrap(), trial);
    }
}

#[test]
fn every_choice_is_tested_early_and_every_kind_of_fault_gets_a_fair_share() {
    for store in [store(false), store(true)] {
        let (hunt, log) = hunt(&store, 120, |_| false);
        let Covered { tested, untested, effective_faults, .. } = hunt.coverage();
        assert_eq!(untested, Choices::default());
        let early =
            trials(&log).filter(|trial| trial.drill.is_none()).take(6 * tested.workloads.len());
        assert_eq!(
            BTreeSet::from_iter(early.map(|it| it.setup.workload_name().to_owned())),
            tested.workloads
        );
        let faults = effective_faults.iter().filter(|(kind, _)| !kind.starts_with("admin"));
        assert_eq!(Vec::from_iter(faults.filter(|(_, count)| **count < 5)), []);
        assert_eq!(log[0].note.trial.pattern, NO_FAULTS);
    }
}

#[test]
fn a_setting_that_promises_durability_brings_power_losses_unless_they_are_excluded() {
    let has_power_loss = |it: &StoreConfig| it.steps.iter().any(|it| it.verb() == "power-loss");
    let weak =
        Space::of(&[&store_without_checksums()], None, Vec::new()).unwrap().targets.remove(0);
    assert!(!has_power_loss(&weak));
    for (restriction, expected) in [
        (Restriction::Only("kill,disk".parse().unwrap()), true),
        (Restriction::Only("pause".parse().unwrap()), false),
        (Restriction::Without("pause".into()), true),
        (Restriction::Without("power-loss".into()), false),
    ] {
        let mut restricted = weak.clone();
        restricted.restrict(&restriction);
        let durable = restricted.with_settings_of(&store(true)).unwrap();
        assert_eq!(has_power_loss(&durable), expected, "{restriction:?}");
    }
}

#[test]
fn rates_range_from_far_below_the_best_throughput_to_saturation() {
    let (mut hunt, space) =
        (Hunt::default(), Space::of(&[&store(false)], None, Vec::new()).unwrap());
    let mut entry = run_fake_hunt_in(&space, 1, |_| false).1.remove(0);
    (entry.record.operations, entry.note.trial.timeline.length) = (2_000, 2_000);
    hunt.add(entry);
    let trials = Vec::from_iter((1..300).map(|seed| hunt.trial(&space, seed)));
    let count = |rates: RangeInclusive<u32>| {
        trials.iter().filter(|it| rates.contains(&it.setup.rate)).count()
    };
    assert_eq!(count(120..=10_000), trials.len());
    assert!(count(120..=500) > 60 && count(3_000..=10_000) > 80);
    assert!(trials.iter().all(|it| it.pattern != NO_FAULTS || it.setup.rate >= 3_000));
}

#[test]
#[ignore = "gate"]
fn a_slow_store_gets_runs_about_as_long_as_its_overhead() {
    let space = Space::of(&[&store(false)], Some(3), Vec::new()).unwrap();
    for (overhead, shortest, longest) in [(1, 3, 24), (8, 8, 45), (50, 50, 100), (200, 120, 120)] {
        let (mut hunt, mut entry) =
            (Hunt::default(), hunt(&store(false), 1, |_| false).1.remove(0));
        (entry.record.seconds, entry.note.trial.timeline.length) = (f64::from(overhead + 1), 1_000);
        hunt.add(entry);
        let lengths = (1..100).map(|seed| hunt.trial(&space, seed).timeline.length / 1_000);
        let lengths = BTreeSet::from_iter(lengths);
        assert_eq!(lengths.first(), Some(&shortest), "{overhead}");
        assert!(lengths.last() <= Some(&longest), "{overhead}: {lengths:?}");
    }
}

#[test]
fn the_least_tested_kind_comes_early_and_no_fault_is_healed_at_once() {
    let space = Space::of(&[&store(false)], Some(3), Vec::new()).unwrap();
    let (target, setup) = (&space.targets[0], Hunt::default().trial(&space, 1).setup);
    let of = |verb| target.steps.iter().find(|it| it.verb() == verb).unwrap().clone();
    let kinds = ["kill", "cut", "pause", "reset", "lose", "slow"].map(of);
    let mut early = 0;
    for seed in 0..100 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let walk = Walk::new(target, setup.rate, &kinds, rng);
        let steps = walk.steps(10_000, ["slow", "lose", "reset"].map(of).into());
        let faults = steps.iter().filter(|it| kinds.iter().any(|kind| kind.verb() == it.verb()));
        early += usize::from(faults.take(3).any(|it| it.verb() == "slow"));
        for pair in steps.windows(2) {
            let verbs = (pair[0].verb(), pair[1].verb());
            assert!(!matches!(verbs, ("cut" | "slow", "heal") | ("pause", "resume")), "{seed}");
        }
    }
    assert!(early >= 70, "{early}");
}

#[test]
fn runs_that_start_together_have_different_workloads() {
    let space = Space::of(&[&store(false)], None, Vec::new()).unwrap();
    for first in (0..200).step_by(4) {
        let mut hunt = Hunt::default();
        let start = |seed| hunt.start_trial(&space, seed).setup.workload_name().into();
        assert!(BTreeSet::<String>::from_iter((first..first + 4).map(start)).len() >= 3, "{first}");
        let start = |seed| hunt.start_trial(&space, seed).setup.workload_name().into();
        let later = BTreeSet::<String>::from_iter((first + 4..first + 20).map(start));
        assert_eq!(later, space.choices().workloads);
    }
}

#[test]
fn each_basic_fault_follows_each_other_and_hits_every_role() {
    let (_, log) = hunt(&store(false), 200, |_| false);
    let (mut pairs, mut text) = (BTreeSet::new(), String::new());
    for timeline in trials(&log).map(|it| &it.timeline) {
        let kinds = Vec::from_iter(timeline.schedule.steps.iter().filter_map(Step::fault_kind));
        pairs.extend(kinds.windows(2).map(|it| it.join(", ")));
        text += &(timeline.lines().join("\n") + "\n");
    }
    let basic = ["kill", "stop", "pause", "partition", "hold"];
    for pair in basic.iter().flat_map(|one| basic.map(|other| format!("{one}, {other}"))) {
        assert!(pairs.contains(&pair), "{pair}");
    }
    let roles = "leader follower followers victim others stalest majority minority everyone";
    let aimed = roles.split(' ').flat_map(|it| [format!("kill {it}\n"), format!("pause {it}\n")]);
    let waits = ["for election", "writes within", "for answer"].map(str::to_owned);
    for part in aimed.chain(waits) {
        assert!(text.contains(&part), "{part}");
    }
}

#[test]
fn some_walks_of_a_cluster_cut_a_node_off_during_each_change() {
    let (_, log) = hunt(&store(true), 300, |_| false);
    let walks = trials(&log).filter(|trial| trial.drill.is_none());
    let verbs: Vec<Vec<&str>> =
        walks.map(|trial| trial.timeline.schedule.steps.iter().map(Step::verb).collect()).collect();
    let is_repeated = |wanted: &[&str]| {
        let count = |all: &Vec<&str>| all.windows(wanted.len()).filter(|it| *it == wanted).count();
        verbs.iter().any(|all| count(all) >= 5)
    };
    assert!(is_repeated(&["add", "wait", "lose", "wait", "cut"]));
    assert!(is_repeated(&["admin", "wait", "cut"]));
    assert!(is_repeated(&["cut", "wait", "heal", "cut"]));
}

#[test]
fn no_run_has_faults_that_could_destroy_the_data_of_a_quorum() {
    let (_, log) = hunt(&store(true), 300, |_| false);
    let mut damaging = 0;
    for Trial { setup, timeline, .. } in trials(&log) {
        let damaged = |step: &Step| match step.fault() {
            Some(Fault::File(_, nodes)) => Some(nodes.to_string()),
            _ => {
                step.crash_point().filter(|_| step.verb() == "fail").map(|it| it.nodes.to_string())
            }
        };
        let nodes =
            Vec::from_iter(BTreeSet::from_iter(timeline.schedule.steps.iter().filter_map(damaged)));
        assert!(nodes.len() < 2 && nodes.iter().all(|it| it.starts_with('n')), "{nodes:?}");
        if has(timeline, "flip") || has(timeline, "truncate") {
            damaging += 1;
            assert!(setup.nodes >= 3);
            for kind in ["power-loss", "add", "remove", "retire", "admin rescale"] {
                assert!(!has(timeline, kind), "{timeline:?}");
            }
        }
    }
    assert!(damaging >= 5, "{damaging}");
}

#[test]
fn custom_faults_are_never_mixed_with_outages() {
    let (_, log) = hunt(&store(true), 100, |_| false);
    let custom = Vec::from_iter(trials(&log).filter(|it| has(&it.timeline, "inject busy")));
    assert!(!custom.is_empty());
    for step in custom.iter().flat_map(|it| &it.timeline.schedule.steps) {
        assert!(!crate::hunt::walk::takes_out_of_service(step), "{step}");
    }
}

#[test]
fn a_violation_in_every_cluster_does_not_drive_the_hunt_to_single_nodes() {
    let (_, log) = hunt(&store(false), 60, |it| it.setup.nodes > 1);
    assert!(trials(&log).filter(|it| it.setup.nodes == 1).count() < 20);
}

#[test]
fn settings_vary_and_the_walk_follows_them() {
    let (hunt, log) = run_fake_hunt_in(&varied_space(), 200, |_| false);
    assert_eq!(Vec::from_iter(hunt.coverage().tested.varied), ["batch", "election", "mode"]);
    let mut deadlines = BTreeMap::<bool, BTreeSet<String>>::new();
    for Trial { setup, timeline, .. } in trials(&log) {
        let waits = timeline.lines().into_iter().filter(|it| it.contains("for election"));
        deadlines.entry(setup.store.contains("election=")).or_default().extend(waits);
        assert!(!has(timeline, "admin flush") || setup.store.contains("mode=lazy"), "{setup:?}");
    }
    assert!(trials(&log).any(|it| has(&it.timeline, "admin flush")));
    let waits = Vec::from_iter(deadlines.into_values().flatten());
    assert_eq!(waits, ["3s", "200ms"].map(|it| format!("then wait for election within {it}")));
}

#[test]
fn a_narrowed_hunt_has_only_the_given_size_workload_and_faults() {
    let store = store(true);
    for kind in FaultKind::ALL {
        let kinds = FaultKinds([kind].into());
        let space =
            Space::of(&[&store], Some(3), Vec::new()).unwrap().with_fault_kinds(&kinds).unwrap();
        let space = space.with_workloads(vec!["set:keys=7".parse().unwrap()]).unwrap();
        let (mut seen, log) = (BTreeSet::new(), run_fake_hunt_in(&space, 20, |_| false).1);
        for Trial { setup, timeline, .. } in trials(&log) {
            assert!(setup.nodes == 3 && setup.workload.starts_with("set:keys=7"), "{setup:?}");
            let faults = timeline.schedule.steps.iter().filter(|it| !it.is_directive());
            let faults = faults.filter_map(Step::fault).filter(|it| it.is_injection());
            seen.extend(faults.filter_map(FaultKind::of));
        }
        assert_eq!(seen, kinds.0);
    }
    assert!(Space::of(&[&store], Some(8), Vec::new()).is_err());
    let single = Space::of(&[&store], Some(1), Vec::new()).unwrap();
    let error = single.with_fault_kinds(&FaultKinds([FaultKind::Partition].into())).unwrap_err();
    assert!(error.0.starts_with("--nemesis partition: a hunt of store cannot inject"), "{error}");
}

#[test]
fn only_a_store_that_claims_to_survive_them_gets_power_losses_and_damaged_files() {
    let (_, log) = hunt(&store_without_checksums(), 100, |_| false);
    assert!(trials(&log).all(|it| !it.timeline.has_power_loss()));
    assert!(trials(&log).all(|it| !has(&it.timeline, "flip") && !has(&it.timeline, "truncate")));
}

#[test]
#[ignore = "gate"]
fn faults_that_reproduce_a_known_violation_are_chosen_less_often() {
    let fails = |trial: &Trial| has(&trial.timeline, "partition");
    let count = |log: Vec<Entry>| trials(&log).filter(|it| fails(it)).count();
    let usual = count(hunt(&store(false), 150, |_| false).1);
    let (hunt, log) = hunt(&store(false), 150, fails);
    let avoided = count(log);
    assert!(2 * avoided < usual, "{avoided} of {usual}");
    assert_eq!(hunt.bug_count(), 1);
}

#[test]
#[ignore = "gate"]
fn faults_that_rarely_reproduce_a_known_violation_are_still_chosen() {
    let has_partition = |trial: &Trial| has(&trial.timeline, "partition");
    let count = |log: Vec<Entry>| trials(&log).filter(|it| has_partition(it)).count();
    let usual = count(hunt(&store(false), 300, |_| false).1);
    let calls = std::cell::Cell::new(0);
    let fails = |trial: &Trial| has_partition(trial) && calls.replace(calls.get() + 1) % 10 == 0;
    let (hunt, log) = hunt(&store(false), 300, fails);
    let chosen = count(log);
    assert!(5 * chosen > 4 * usual, "{chosen} of {usual}");
    assert_eq!(hunt.bug_count(), 1);
}

#[test]
fn timeouts_that_leave_runs_undecided_are_dropped_and_longer_ones_are_not() {
    let (space, mut hunt) =
        (Space::of(&[&store(true)], None, Vec::new()).unwrap(), Hunt::default());
    for mut entry in run_fake_hunt_in(&space, 150, |_| false).1 {
        if entry.note.trial.setup.operation_timeout_ms.is_some_and(|it| it < 250) {
            entry.record.ending = Ending::Unknown;
        }
        hunt.add(entry);
    }
    let timeouts =
        (150..300).filter_map(|it| hunt.start_trial(&space, it).setup.operation_timeout_ms);
    let shortest = timeouts.min().unwrap();
    assert!((180..500).contains(&shortest), "{shortest}");
}

#[test]
fn the_first_wait_for_writes_after_an_outage_allows_for_a_slow_start() {
    let space = Space::of(&[&store(false)], Some(1), Vec::new()).unwrap();
    let (target, setup) = (&space.targets[0], Hunt::default().trial(&space, 1).setup);
    let kill = [target.steps.iter().find(|it| it.verb() == "kill").unwrap().clone()];
    for seed in 0..20 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let walk = Walk::new(target, setup.rate, &kill, rng);
        let mut is_starting = true;
        for step in walk.with_start_time(77_000).steps(10_000, Vec::new()) {
            is_starting |= step.verb() == "kill";
            if step.to_string().contains(" write") {
                assert_eq!(step.to_string().ends_with("77s"), is_starting, "{seed}: {step}");
                is_starting = false;
            }
        }
    }
}

#[test]
fn files_are_damaged_only_on_one_of_three_or_more_replicas() {
    for (nodes, has_damage) in [(3, false), (4, true)] {
        let space = Space::of(&[&*find("store:tiers").unwrap()], Some(nodes), Vec::new()).unwrap();
        let log = run_fake_hunt_in(&space, 200, |_| false).1;
        let mut lines = Vec::from_iter(trials(&log).flat_map(|trial| trial.timeline.lines()));
        lines.retain(|line| line.contains("flip n") || line.contains("truncate n"));
        assert_eq!(!lines.is_empty(), has_damage, "{nodes} nodes");
        assert!(lines.iter().all(|line| !line.contains(" n1")), "{lines:?}");
    }
}

#[test]
fn no_trial_names_a_spared_node() {
    let space = Space::of(&[&*find("store:spare").unwrap()], Some(4), Vec::new()).unwrap();
    let log = run_fake_hunt_in(&space, 200, |_| false).1;
    let text = Vec::from_iter(trials(&log).flat_map(|it| it.timeline.lines())).join(" ");
    let words = BTreeSet::from_iter(text.split([' ', ',']));
    assert_eq!(["n1", "n2", "n3", "n4"].map(|it| words.contains(it)), [true, false, true, true]);
}
