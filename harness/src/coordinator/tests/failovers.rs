//! Tests that default random faults last until the store has failed over, and that a run which saw
//! no failover says so.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_nemesis::{Action, FaultKind, FaultKinds, FaultPlan, Node, NodeFault};

use super::driver::Completion;
use super::*;
use crate::coordinator::machine::Run;
use crate::coordinator::tests::driver::drive;
use crate::directory::run_dir::RunDir;
use crate::judge::check::{Scope, judge_events};
use crate::judge::failover::missed_failover;
use crate::operation::Operation;
use crate::operation::entry::nanoseconds;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::system::properties::Properties;
use crate::system::{BoxFuture, Cluster, Leader, System, SystemError, Unsuitable};

/// The description of a store, with the election time that its user has declared.
#[derive(Clone, Copy)]
pub(super) struct Store(pub(super) Option<Duration>);

impl System for Store {
    fn name(&self) -> String {
        "memory".into()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (3..=3, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(profile())
    }

    fn properties(&self) -> Properties {
        Properties {
            election_time: self.0.unwrap_or(Duration::from_secs(3)),
            declares_election_time: self.0.is_some(),
            may_hide_leader: true,
            ..Properties::default()
        }
    }

    fn start<'a>(
        &'a self,
        _: &'a Plan,
        _: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        unreachable!("the test driver has its own nodes")
    }
}

/// Three nodes that forward to a leader, and replace it after it has been lost for `election_ms`.
struct ElectingCluster {
    store: Option<Store>,
    election_ms: u64,
    reports_leader: bool,
    leader: Leader,
    lost: BTreeSet<Node>,
    lost_since: u64,
    failovers: usize,
    /// The time between the effect of an action and the report that it is complete.
    action_ms: u64,
}

impl ElectingCluster {
    fn new(election_ms: u64, reports_leader: bool) -> Self {
        ElectingCluster {
            store: Some(Store(None)),
            election_ms,
            reports_leader,
            leader: Leader { node: Node(2), term: 1 },
            lost: BTreeSet::new(),
            lost_since: 0,
            failovers: 0,
            action_ms: 1,
        }
    }

    /// Returns whether the nodes that are not lost have a leader.
    fn has_leader(&mut self, now: u64) -> bool {
        let is_due = now - self.lost_since >= self.election_ms.saturating_mul(MS);
        if self.lost.contains(&self.leader.node) && self.lost.len() == 1 && is_due {
            self.leader =
                Leader { node: Node(self.leader.node.0 % 3 + 1), term: self.leader.term + 1 };
            self.failovers += 1;
        }
        !self.lost.contains(&self.leader.node)
    }
}

impl ClusterBehaviour for ElectingCluster {
    fn perform(&mut self, now: u64, client: usize, _: &Operation) -> Completion {
        let is_lost = self.lost.contains(&Node(client as u16 % 3 + 1));
        if self.has_leader(now) && !is_lost { Completion::Done(MS) } else { Completion::Failed(MS) }
    }

    fn leader(&mut self, now: u64) -> Option<Leader> {
        self.has_leader(now);
        self.reports_leader.then_some(self.leader)
    }

    fn on_action(&mut self, now: u64, action: &Action) {
        self.lost_since = now;
        self.lost = match action {
            Action::Shutdown(_, nodes) | Action::Node(NodeFault::Pause, nodes) => nodes.clone(),
            Action::Link(fault, links) if fault.blocks_all_messages() => {
                let is_cut_off = |node: &Node| {
                    Node::first(3).filter(|to| links.contains(*node, *to)).count() == 2
                };
                Node::first(3).filter(is_cut_off).collect()
            }
            _ => BTreeSet::new(),
        };
    }

    fn is_live(&mut self) -> bool {
        true
    }

    fn action_latency(&mut self) -> u64 {
        self.action_ms * MS
    }

    fn paced_system(&self) -> Option<&dyn System> {
        self.store.as_ref().map(|store| store as &dyn System)
    }
}

fn random_plan(kinds: &str, seed: u64, seconds: u64) -> Plan {
    let time = Duration::from_secs(seconds);
    let faults =
        FaultPlan::Drawn { kinds: kinds.parse().unwrap(), swarm: false, seed, time, nodes: 3 };
    Plan { faults, seed, time_limit_s: seconds as f64, rate: 30.0, ..plan("") }
}

/// Runs `plan`, and returns its faults and the warning about its failovers.
fn run(plan: &Plan, cluster: &mut ElectingCluster) -> (Vec<FaultSpan>, Option<String>) {
    let run = drive(plan, &Profile { changes_members: false, ..profile() }, cluster);
    let judged =
        judge_events(plan, &run.events, run.recovery.clone(), &Scope::simulated(false)).unwrap();
    let store = cluster.store.unwrap_or(Store(None));
    (
        run.faults(),
        missed_failover(&store, &judged.results, &judged.history, cluster.store.is_some())
            .map(|note| note.text),
    )
}

fn seconds_of(fault: &FaultSpan) -> f64 {
    (fault.to_ns.unwrap() - fault.from_ns) as f64 / 1e9
}

#[test]
fn every_store_fails_over_or_the_run_says_that_it_did_not() {
    for kinds in ["partition", "kill", "pause", "partition,kill"] {
        for election_ms in [200, 2_500, 6_000, 9_000, 14_000, u64::MAX] {
            for (seed, reports_leader) in (0..4).zip([true, false].repeat(2)) {
                let mut cluster = ElectingCluster::new(election_ms, reports_leader);
                let (faults, warning) = run(&random_plan(kinds, seed, 20), &mut cluster);
                let case =
                    format!("{kinds}, {election_ms} ms, seed {seed}: {warning:?} {faults:#?}");
                assert!(cluster.failovers > 0 || warning.is_some(), "{case}");
                if reports_leader {
                    assert_eq!(cluster.failovers > 0, election_ms <= 9_000, "{case}");
                    assert_eq!(warning.is_some(), cluster.failovers == 0, "{case}");
                }
                // Without a known leader, a longer run may not help.
                let advises = |text: String| text.contains("--time-limit 60s:");
                assert!(!reports_leader || warning.is_none_or(advises), "{case}");
                assert!(faults.len() >= if cluster.failovers == 0 { 3 } else { 2 }, "{case}");
            }
        }
    }
}

#[test]
fn the_suggested_time_limit_is_enough_and_nodes_take_turns_as_the_unknown_leader() {
    for seed in 0..6 {
        let mut cluster = ElectingCluster::new(14_000, seed % 2 == 0);
        let (faults, warning) = run(&random_plan("partition", seed, 60), &mut cluster);
        assert!(cluster.failovers > 0 && warning.is_none(), "seed {seed}: {faults:#?}");
    }
}

#[test]
fn a_run_without_a_known_leader_says_what_it_could_not_see() {
    for seed in 0..12 {
        let (_, warning) =
            run(&random_plan("kill", seed, 5), &mut ElectingCluster::new(u64::MAX, false));
        assert!(warning.is_some(), "seed {seed}");
    }
    let plan = Plan {
        guarantees: "no-values-from-nowhere".parse().unwrap(),
        ..random_plan("partition", 1, 20)
    };
    let (_, note) = run(&plan, &mut ElectingCluster::new(0, false));
    assert!(note.unwrap().starts_with("failover was not tested, or went unseen"));
}

#[test]
fn a_write_while_the_fault_is_being_healed_is_no_failover() {
    for kinds in ["partition", "kill", "pause"] {
        for (seed, action_ms) in (0..).zip([20, 200, 800]) {
            let mut cluster =
                ElectingCluster { action_ms, ..ElectingCluster::new(u64::MAX, false) };
            let (faults, warning) = run(&random_plan(kinds, seed, 60), &mut cluster);
            assert!(warning.is_some(), "{kinds}, {action_ms} ms: {faults:#?}");
        }
    }
}

#[test]
fn writes_follow_the_failover_before_the_fault_ends() {
    let (faults, _) = run(&random_plan("partition", 1, 20), &mut ElectingCluster::new(5_000, true));
    assert!((5.8..7.0).contains(&seconds_of(&faults[0])), "{faults:#?}");
}

#[test]
fn a_declared_election_time_bounds_the_wait() {
    for (declared_s, election_ms, seconds, remedy) in [
        (2, u64::MAX, 4.0..4.1, Some("a higher `election_time_ms`")),
        (13, 12_000, 12.8..14.0, None),
        (30, 25_000, 10.0..10.1, Some("--time-limit 90s")),
    ] {
        let mut cluster = ElectingCluster::new(election_ms, true);
        cluster.store = Some(Store(Some(Duration::from_secs(declared_s))));
        let (faults, warning) = run(&random_plan("kill", 1, 20), &mut cluster);
        assert!(seconds.contains(&seconds_of(&faults[0])), "{declared_s} s: {faults:#?}");
        assert_eq!(
            warning.as_deref().and_then(|text| text.split_once("need ")?.1.split(':').next()),
            remedy
        );
    }
}

#[test]
fn waits_leave_time_for_each_requested_kind() {
    for (seed, seconds) in (0..6).zip([3, 8, 20].repeat(2)) {
        let plan = random_plan("partition,kill,pause,clock,link,restart", seed, seconds);
        let (faults, _) = run(&plan, &mut ElectingCluster::new(u64::MAX, true));
        let ran = faults.iter().filter_map(|fault| FaultKind::of(&fault.requested_fault()?));
        assert_eq!(FaultKinds(ran.collect()), plan.faults.kinds(), "seed {seed}");
    }
}

#[test]
fn chosen_times_and_the_times_of_stored_plans_stay() {
    let random = random_plan("partition", 1, 20);
    let interval = random.faults.clone().with_interval(Some(Duration::from_secs(1))).unwrap();
    let schedule = FaultPlan::Given("at 2s cut leader | rest for 1s".parse().unwrap());
    for (faults, is_stored, remedy) in [
        (random.faults.clone(), true, "--nemesis-interval"),
        (interval, false, "--nemesis-interval"),
        (schedule, false, "a longer partition"),
    ] {
        let plan = Plan { faults, ..random.clone() };
        let mut cluster = ElectingCluster::new(5_000, true);
        cluster.store.take_if(|_| is_stored);
        let is_paced = !is_stored && plan.faults.has_default_timing();
        assert!(!is_paced);
        let run = drive(&plan, &profile(), &mut cluster);
        let planned = plan.faults.steps().map(|(_, step)| nanoseconds(step.at) / (10 * MS));
        let actual = run.actions_before(20_000 * MS).into_iter().map(|(at, _)| at / (10 * MS));
        assert!(actual.eq(planned), "{:?}", run.done);
        let judged =
            judge_events(&plan, &run.events, run.recovery, &Scope::simulated(false)).unwrap();
        let warning = missed_failover(&Store(None), &judged.results, &judged.history, is_paced);
        assert!(warning.unwrap().text.contains(remedy));
    }
}

/// A cluster that serves nothing from `delay` after its first fault.
struct Fragile {
    store: Store,
    delay: u64,
    down_from: u64,
}

impl ClusterBehaviour for Fragile {
    fn perform(&mut self, now: u64, _: usize, _: &Operation) -> Completion {
        if now >= self.down_from { Completion::Failed(MS) } else { Completion::Done(MS) }
    }

    fn on_action(&mut self, now: u64, action: &Action) {
        if action.fault().is_injection() {
            self.down_from = self.down_from.min(now + self.delay);
        }
    }

    fn is_live(&mut self) -> bool {
        true
    }

    fn prepare(&self, run: &mut Run, plan: &Plan) {
        let second = Duration::from_secs(1);
        run.enable_final_step(plan, &self.store, Some(second), second);
        run.require_healthy_majority(false);
    }
}

/// Returns the time from the first fault to the end of the workload of [`run_fragile`].
fn time_after_first_fault() -> u64 {
    10_000 * MS - run_fragile(MS, 0).faults()[0].from_ns
}

fn run_fragile(election_time: u64, delay: u64) -> RecordedTestRun {
    let store = Store(Some(Duration::from_nanos(election_time)));
    let plan = Plan { rate: 200.0, ..random_plan("kill", 1, 10) };
    drive(&plan, &profile(), &mut Fragile { store, delay, down_from: u64::MAX })
}

fn is_frozen(election_time: u64, delay: u64) -> bool {
    let events = run_fragile(election_time, delay).events;
    let mut findings = events.iter().filter_map(Finding::of_event);
    // A campaign ignores a run that only lacks evidence.
    findings.any(|it| it.name.as_deref() == Some("frozen") && !it.kind.is_lack_of_evidence())
}

#[test]
fn a_cluster_is_frozen_after_two_election_times_without_a_success() {
    let length = time_after_first_fault();
    assert!(is_frozen(length * 49 / 100, 0));
    assert!(!is_frozen(length * 51 / 100, 0));
    assert!(!is_frozen(length * 49 / 100, length * 4 / 100));
}

#[test]
fn a_cluster_that_serves_only_until_it_notices_its_first_fault_is_frozen() {
    let election_time = 2_000 * MS;
    for (delay_ms, expected) in [(0, true), (20, true), (150, true), (300, false), (2_000, false)] {
        assert_eq!(is_frozen(election_time, delay_ms * MS), expected, "{delay_ms} ms");
    }
}
