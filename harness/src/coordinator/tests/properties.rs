//! Property test: with any faults, responses and delays, the run terminates and its history is
//! well-formed.

use std::collections::BTreeSet;
use std::time::Duration;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::History;
use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan, Node};

use super::driver::{Completion, Reach, drive_until};
use super::*;
use crate::operation::Operation;
use crate::operation::entry::nanoseconds;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::system::membership::{Reply, Task};
use crate::system::{Leader, Unsettled};

/// Upper bound on the time after the workload: ten minutes of recovery, plus pending operations.
const RECOVERY_TIME_MAX: u64 = 700_000 * MS;

/// A cluster with random responses and delays.
struct RandomCluster {
    rng: ChaCha8Rng,
    /// Percentage of responses that are lost or unsuccessful.
    failure_percent: u64,
    /// Maximum response latency, in milliseconds.
    max_latency_ms: u64,
    leader: Leader,
    is_live: bool,
}

impl RandomCluster {
    fn random_latency(&mut self) -> u64 {
        // Make half of the responses nearly immediate, so that many share a timestamp.
        let max_latency_ms = if self.rng.random() { 2 } else { self.max_latency_ms };
        self.rng.random_range(0..=max_latency_ms) * MS
    }

    fn fails(&mut self) -> bool {
        self.rng.random_range(0..100) < self.failure_percent
    }
}

impl ClusterBehaviour for RandomCluster {
    fn perform(&mut self, _: u64, _: usize, _: &Operation) -> Completion {
        let delay = self.random_latency();
        match self.rng.random_range(0..3) {
            _ if !self.fails() => Completion::Done(delay),
            0 => Completion::Failed(delay),
            1 => Completion::Indeterminate(delay),
            _ => Completion::Lost,
        }
    }

    fn order(&mut self, _: u64, _: Node, _: Task) -> Option<(u64, Reply)> {
        let node = Node(self.rng.random_range(1..=7));
        let reply = match self.rng.random_range(0..6) {
            _ if !self.fails() => Reply::Done,
            0 => return None,
            1 => Reply::Impossible,
            2 => Reply::Unfinished,
            3 => Reply::Elsewhere(None),
            4 => Reply::Elsewhere(Some(node)),
            _ => Reply::Unknown,
        };
        Some((self.random_latency(), reply))
    }

    fn leader(&mut self, _: u64) -> Option<Leader> {
        if self.rng.random_range(0..20) == 0 {
            let (node, term) = (Node(self.rng.random_range(1..=5)), self.leader.term + 1);
            self.leader = Leader { node, term };
        }
        (!self.fails()).then_some(self.leader)
    }

    fn settled(&mut self, _: u64) -> Result<(), Unsettled> {
        let state = self.rng.random_range(0..3);
        if self.fails() {
            Err(Unsettled { why: "not yet".into(), state, ..Unsettled::default() })
        } else {
            Ok(())
        }
    }

    fn is_live(&mut self) -> bool {
        self.is_live
    }

    fn reach(&mut self, nodes: &BTreeSet<Node>, _: &CrashPoint) -> Reach {
        match self.rng.random_range(0..8) {
            0 => Err("no such function".into()),
            1..4 => Ok(None),
            _ => Ok(nodes.last().map(|node| (self.random_latency(), *node))),
        }
    }

    fn is_lost(&mut self, _: Node) -> bool {
        self.rng.random_range(0..1_000) < self.failure_percent
    }

    fn action_latency(&mut self) -> u64 {
        self.random_latency()
    }
}

/// Returns arbitrary schedules, including combinations that the fault generators never produce.
fn arbitrary_schedule() -> impl Strategy<Value = FaultPlan> {
    let triggers = ["", "when leader changes", "when leader changes + 70ms", "after 40 operations"];
    let faults = [
        "cut leader | rest",
        "slow random 1 | rest by 30ms",
        "heal",
        "kill random 2",
        "kill n2",
        "restart",
        "restart random 1",
        "pause leader",
        "resume",
        "add",
        "remove leader",
        "retire n2",
        "retire random 1",
        "transfer to random 1",
    ];
    let step = (0_u64..5_000, select(triggers.to_vec()), select(faults.to_vec()));
    let step = step.prop_map(|(at, trigger, fault)| format!("at {at}ms {trigger} {fault}"));
    let only_in_sequence = [
        "wait 70ms",
        "wait for election within 300ms",
        "wait for 3 writes within 200ms",
        "wait for answer from victim within 200ms",
        "wait for crash-point within 200ms",
        "wait for admin within 200ms",
        "kill stalest for 50ms",
        "pause followers for 0s",
        "cut victim | others for 100ms",
        "restart victim",
        "when everyone enters f then kill victim for 20ms",
        "when follower enters g hold 30ms then pause victim",
        "when others calls fsync on * then fail EIO",
    ];
    let then = prop_oneof![select(faults.to_vec()), select(only_in_sequence.to_vec())];
    let sequence = vec(then.prop_map(|step| format!("; then {step}")), 0..40);
    (vec(step, 0..30), sequence, any::<u64>()).prop_map(|(steps, sequence, seed)| {
        let schedule = format!("seed {seed}; {}{}", steps.join("; "), sequence.concat());
        FaultPlan::Given(schedule.parse().expect("the schedule is valid"))
    })
}

/// A test case: a plan, a system profile, and the fake cluster's seed, failure percentage and
/// maximum latency.
type TestCase = (Plan, Profile, (u64, u64, u64));

fn arbitrary_case() -> impl Strategy<Value = TestCase> {
    let kinds = (subsequence(&FaultKind::ALL[..], 0..=FaultKind::ALL.len()), any::<bool>());
    let faults = (kinds, option::of(arbitrary_schedule()));
    let size = (1_u16..=7, 1_u16..=6, 1_u64..=12);
    let capabilities = (any::<bool>(), any::<bool>(), any::<bool>());
    let failure_percent = prop_oneof![3 => Just(0), 3 => 1_u64..60, 1 => Just(100)];
    let max_latency_ms = prop_oneof![3 => 0_u64..50, 1 => 0_u64..3_000];
    let behaviour = (any::<u64>(), failure_percent, max_latency_ms);
    (faults, size, capabilities, behaviour, any::<u64>()).prop_map(
        |(
            ((kinds, swarm), written),
            (nodes, concurrency, seconds),
            capabilities,
            behaviour,
            seed,
        )| {
            let kinds = FaultKinds(kinds.into_iter().collect());
            let time = Duration::from_secs(seconds);
            let random = FaultPlan::Drawn { kinds, swarm, seed, time, nodes };
            let faults = written.unwrap_or(random);
            let (linearizable, changes_members, hands_over) = capabilities;
            let guarantees =
                if linearizable { Guarantees::linearizable() } else { Guarantees::eventual() };
            let time_limit_s = time.as_secs_f64();
            let plan =
                Plan { faults, nodes, concurrency, time_limit_s, guarantees, seed, ..plan("") };
            (plan, Profile { changes_members, hands_over, ..profile() }, behaviour)
        },
    )
}

fn run_case(
    (plan, profile, (seed, failure_percent, max_latency_ms)): &TestCase,
    stop: u64,
) -> RecordedTestRun {
    let rng = ChaCha8Rng::seed_from_u64(*seed);
    let leader = Leader { node: Node(1), term: 1 };
    let mut chaos = RandomCluster {
        rng,
        failure_percent: *failure_percent,
        max_latency_ms: *max_latency_ms,
        leader,
        is_live: seed % 2 == 0,
    };
    drive_until(stop, plan, profile, &mut chaos)
}

fn config(cases: u32) -> ProptestConfig {
    // Use a fixed seed so that failures are reproducible.
    let rng_seed = RngSeed::Fixed(0x5261_7368_6f6d_6f6e);
    ProptestConfig { cases, rng_seed, failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config(200))]

    #[test]
    #[ignore = "gate"]
    fn every_run_ends_with_a_well_formed_history(case in arbitrary_case(), stop in 0_u64..40_000) {
        let recorded = run_case(&case, stop * MS);
        // Checks that every completion has an invocation, and that each process is sequential.
        let history = History::from_events(&recorded.events);
        prop_assert!(history.is_ok(), "{:?}", history.err());
        prop_assert!(recorded.events.is_sorted_by_key(|event| event.time));
        let work = nanoseconds(case.0.time_limit());
        prop_assert!(recorded.over < work + RECOVERY_TIME_MAX, "the run took {} ms", recorded.over / MS);
        let recovery = &recorded.recovery;
        prop_assert!(recovery.took_ms.is_some() != recovery.missing.is_some(), "{recovery:?}");
        let reads = recorded.final_reads();
        for fault in recorded.faults() {
            prop_assert!(fault.to_ns.is_some_and(|to| to <= reads), "{fault:?} was not healed");
        }
        prop_assert_eq!(run_case(&case, stop * MS), recorded, "the run is deterministic");
    }
}
