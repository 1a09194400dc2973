use std::ops::RangeInclusive;

use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::system::missing_operation::MissingOperation;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::{FaultKind, FaultKinds};

use super::*;
use crate::campaign::plan::Shard;
use crate::hunt::outcome::Outcome;
use crate::hunt::plan;
use crate::hunt::search_space::Choices;
use crate::hunt::state::Hunt;
use crate::hunt::trial::Trial;
use crate::triage::record::{Ending, Record};

const STORES: [&str; 3] = ["store", "store:a=1", "store:b=1"];
const RUNS: u64 = 80;

/// A store that supports planning but cannot be started.
struct FakeStore {
    name: &'static str,
    has_disk_faults: bool,
    unimplemented: Vec<&'static str>,
}

impl System for FakeStore {
    fn name(&self) -> String {
        self.name.into()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        let is_supported = |kind: &FaultKind| self.has_disk_faults || *kind != FaultKind::Disk;
        Ok(Profile {
            name: self.name(),
            functions: &["read", "write", "cas", "add", "txn", "send", "fetch"],
            faults: FaultKinds(FaultKind::ALL.into_iter().filter(is_supported).collect()),
            guarantees: Guarantees::linearizable(),
            has_leader: true,
            changes_members: false,
            hands_over: false,
            retries_safe: false,
            survives_disk_loss: false,
            trusts_clocks: false,
        })
    }

    fn properties(&self) -> Properties {
        Properties { hosting: Hosting::Sandbox, ..Properties::default() }
    }

    fn missing_operations(&self) -> Vec<MissingOperation> {
        let missing =
            |&workload| MissingOperation::Required { workload, f: "f".into(), why: "no".into() };
        self.unimplemented.iter().map(missing).collect()
    }

    fn start<'a>(
        &'a self,
        _: &'a Plan,
        _: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async { Err(SystemError::Missing("the fake store cannot be started".into())) })
    }
}

fn space(has_disk_faults: bool) -> Space {
    let stores = STORES.map(|name| FakeStore { name, has_disk_faults, unimplemented: Vec::new() });
    Space::of(&stores.each_ref().map(|it| it as &dyn System), None, Vec::new()).unwrap()
}

/// Simulates a hunt in which a run fails to start if `fails` returns `true`. Returns the final
/// narrowing and the number of failed runs.
fn hunt(space: &Space, fails: impl FnMut(&Trial) -> bool) -> (Narrowed, usize) {
    hunt_of(RUNS, space, fails)
}

fn hunt_of(runs: u64, space: &Space, mut fails: impl FnMut(&Trial) -> bool) -> (Narrowed, usize) {
    let (mut hunt, cell) =
        (Hunt::default(), plan("store", None, 0, Shard::WHOLE).parts.remove(0).cell);
    for seed in 0..runs {
        let trial = hunt.trial(&space.narrowed(&[], &hunt).space, seed);
        let ending = if fails(&trial) { Ending::Infrastructure } else { Ending::Valid };
        let record = Record::new(&cell, seed, ending, "n1 did not come up".into(), String::new());
        hunt.add(hunt.entry(record, (trial, Outcome::default()), Vec::new(), &Choices::default()));
    }
    let failures = hunt.entries().filter(|it| !it.record.ending.is_verdict()).count();
    (space.narrowed(&[], &hunt), failures)
}

#[test]
#[ignore = "gate"]
fn exactly_the_conditions_with_which_no_cluster_starts_are_dropped() {
    let conditions = [
        (Condition::Size(1), "clusters of 1 node"),
        (Condition::Size(3), "clusters of 3 nodes"),
        (Condition::Size(5), "clusters of 5 nodes"),
        (Condition::Store(STORES[1]), STORES[1]),
        (Condition::Store(STORES[2]), STORES[2]),
        (Condition::Workload("set"), "the workload set"),
        (Condition::Fault("pause".into()), "the fault pause"),
        (Condition::Tracing, "tracing without asynchronous I/O (simulated power loss)"),
    ];
    let space = space(false);
    for (index, first) in conditions.iter().enumerate() {
        for second in conditions[index..].iter().take(2) {
            let (broken, parts) =
                ([first.0.clone(), second.0.clone()], BTreeSet::from([first.1, second.1]));
            let fails = |trial: &Trial| space.conditions(trial).any(|it| broken.contains(&it));
            let (narrowed, failures) = hunt(&space, fails);
            assert_eq!(BTreeSet::from_iter(narrowed.dropped.keys().map(String::as_str)), parts);
            assert!(narrowed.dropped.values().all(|why| why.ends_with("n1 did not come up")));
            let count = |why: &String| why.split(' ').next().unwrap().parse::<usize>().unwrap();
            assert!(narrowed.dropped.values().all(|why| count(why) >= 2), "{parts:?}");
            // A run with both conditions counts against each of them, but has one seed.
            assert_eq!(narrowed.failed_seeds.len(), failures, "{parts:?}");
            assert!(failures > parts.len(), "{parts:?}");
            assert!(parts.len() > 1 || failures <= 15, "{parts:?}: {failures}");
            let later = (RUNS..RUNS + 30).map(|seed| Hunt::default().trial(&narrowed.space, seed));
            assert_eq!(later.filter(fails).count(), 0, "{parts:?}");
        }
    }
}

#[test]
fn without_tracing_only_the_faults_that_need_it_are_lost() {
    for (has_disk_faults, lost) in [(false, &["fail", "power-loss"][..]), (true, &["fail"])] {
        let space = space(has_disk_faults);
        let is_traced = |Trial { timeline, .. }: &Trial| {
            timeline.schedule.settings.lists_crash_points
                || timeline.targeted_crash_points().next().is_some()
                || timeline.has_power_loss() && !has_disk_faults
        };
        let narrowed = hunt(&space, is_traced).0.space.choices();
        assert_eq!(Vec::from_iter(space.choices().without(&narrowed).faults), lost);
    }
}

#[test]
fn a_store_that_needs_asynchronous_io_loses_only_simulated_power_losses() {
    let space = space(false);
    let is_refused = |Trial { timeline, .. }: &Trial| {
        timeline.has_tracing() && !timeline.schedule.settings.allows_async_io
            || timeline.has_power_loss()
    };
    let narrowed = hunt(&space, is_refused).0.space;
    assert_eq!(Vec::from_iter(space.choices().without(&narrowed.choices()).faults), ["power-loss"]);
    assert_eq!(Hunt::default().trial(&narrowed, 1).timeline.lines()[0], "allow async-io");
}

#[test]
#[ignore = "gate"]
fn failures_with_another_cause_drop_nothing() {
    let space = space(false);
    // Narrowing is slow if many runs have failed.
    let runs = if rashomon_prerequisite::IS_SLOW_TIER { RUNS } else { RUNS / 2 };
    let assert_whole = |case: &str, fails: &mut dyn FnMut(&Trial) -> bool| {
        let (narrowed, failures) = hunt_of(runs, &space, fails);
        assert!(failures > 0 && narrowed.dropped.is_empty(), "{case}: {:?}", narrowed.dropped);
        assert_eq!(narrowed.space.choices(), space.choices(), "{case}");
    };
    assert_whole("every run", &mut |_| true);
    assert_whole("the user's settings", &mut |trial| trial.setup.store == STORES[0]);
}

#[test]
fn a_size_that_has_started_once_is_kept() {
    let mut runs = 0;
    let (narrowed, failures) = hunt(&space(false), |trial| {
        runs += usize::from(trial.setup.nodes == 1);
        trial.setup.nodes == 1 && runs > 1
    });
    assert!(failures > 2 && narrowed.space.choices().sizes.contains("1"), "{failures}");
}

#[test]
fn unimplemented_workloads_are_dropped_unless_none_would_remain() {
    let (space, hunt) = (space(false), Hunt::default());
    let narrowed = |unimplemented: &[&'static str]| {
        let store = FakeStore {
            name: STORES[0],
            has_disk_faults: false,
            unimplemented: unimplemented.into(),
        };
        space.narrowed(&[Capabilities::of(&store, None).unwrap()], &hunt)
    };
    let all: Vec<_> = space.workloads.iter().map(|it| it.name).collect();
    for &name in &all {
        let others: Vec<_> = all.iter().copied().filter(|it| *it != name).collect();
        for (missing, kept) in [(&[name][..], &others[..]), (&others, &[name])] {
            let Narrowed { space, dropped, .. } = narrowed(missing);
            assert_eq!(Vec::from_iter(space.workloads.iter().map(|it| it.name)), kept);
            assert!(
                matches!(&Vec::from_iter(dropped.keys())[..], [it] if it.ends_with(&missing.join(", ")))
            );
            assert!(
                (0..20).all(|seed| kept.contains(&hunt.trial(&space, seed).setup.workload_name()))
            );
        }
    }
    assert_eq!(narrowed(&all).space.choices(), space.choices());
}

#[test]
#[ignore = "gate"]
fn only_a_size_that_the_hunt_chose_may_fail_without_failing_the_hunt() {
    let (space, cell) = (space(false), plan("store", None, 0, Shard::WHOLE).parts.remove(0).cell);
    for (broken, is_excused) in [(1, true), (5, true), (3, false)] {
        let mut hunt = Hunt::default();
        for seed in 0..RUNS {
            let trial = hunt.trial(&space.narrowed(&[], &hunt).space, seed);
            let ending =
                if trial.setup.nodes == broken { Ending::Infrastructure } else { Ending::Valid };
            let record = Record::new(&cell, seed, ending, String::new(), String::new());
            let mut entry =
                hunt.entry(record, (trial, Outcome::default()), Vec::new(), &Choices::default());
            space.excuse_size(&mut entry, &hunt);
            hunt.add(entry);
        }
        assert_eq!(hunt.entries().all(|entry| entry.record.ending.is_verdict()), is_excused);
        assert!(
            !space.narrowed(&[], &hunt).space.choices().sizes.contains(&broken.to_string()),
            "{broken}"
        );
    }
}
