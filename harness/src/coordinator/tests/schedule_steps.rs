//! Tests that schedule steps are injected on time, in order, and after their triggers.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_nemesis::{Action, FaultPlan, Node};

use super::*;
use crate::coordinator::machine::WATCH_INTERVAL;
use crate::coordinator::tests::driver::drive;
use crate::operation::entry::nanoseconds;
use crate::plan::Plan;
use crate::system::Leader;

/// End time of the workload.
const WORKLOAD_END: u64 = 2_000 * MS;

#[test]
fn a_step_can_wait_for_an_operation_count() {
    let plan = plan(
        "at 0.1s after 50 operations kill n2; at 0.2s after 100000 operations kill n3\n\
         at 1.5s after 10 operations heal",
    );
    let run = drive(&plan, &profile(), &mut HealthyCluster);
    // The leader query before the injection takes a millisecond.
    let fiftieth = completion_times(&run.events)[49] + MS;
    assert!(fiftieth > 200 * MS, "the step had to wait for the operations");
    assert_eq!(run.actions_before(WORKLOAD_END), [(fiftieth, "kill n2"), (1_501 * MS, "heal")]);
}

#[test]
fn clients_wait_for_faults_scheduled_at_time_zero() {
    let first_operation = |schedule| {
        let run = drive(&plan(schedule), &profile(), &mut HealthyCluster);
        (
            run.events.iter().find_map(client).expect("clients work").1,
            run.actions_before(WORKLOAD_END).len(),
        )
    };
    // Each step takes one millisecond for the leader query and one to apply.
    assert_eq!(first_operation("at 0s kill n1; at 0s cut n2 | n3"), (4 * MS, 2));
    assert_eq!(first_operation("at 1ms kill n1"), (0, 1));
    assert_eq!(first_operation("at 0s after 5 operations kill n1"), (0, 1));
}

#[test]
fn a_fault_with_a_duration_restarts_only_the_nodes_that_it_stopped() {
    for (schedule, restarts) in [
        ("at 0.1s kill n1; at 0.2s kill n2 for 0.1s", vec!["restart n2"]),
        ("at 0.1s kill n3; at 0.2s stop everyone for 0.1s", vec!["restart n1, n2"]),
        ("at 0.1s kill n1; at 0.2s kill n1 for 0.1s", vec![]),
        (
            "at 0.1s kill n1, n2 for 1s; at 0.2s restart n1; at 0.3s kill n1",
            vec!["restart n1", "restart n2"],
        ),
        // The leader has changed by the time of the restart.
        ("at 0.5s kill leader for 1s; at 1.3s kill leader", vec!["restart n1"]),
    ] {
        let run = drive(&plan(schedule), &profile(), &mut LeaderSequence(&[(0, 1), (1_000, 2)]));
        let done = run.actions_before(WORKLOAD_END).into_iter().map(|(_, action)| action);
        let done: Vec<&str> = done.filter(|action| action.starts_with("restart")).collect();
        assert_eq!(done, restarts, "{schedule}");
    }
}

#[test]
fn overlapping_faults_end_one_by_one_in_the_history() {
    let plan = plan(
        "at 0.1s pause n1, n2; at 0.2s pause n3 for 1s; at 0.3s slow-cpu n3 at 10% for 0.1s\n\
         at 0.5s resume n1; at 0.7s resume n2",
    );
    let run = drive(&plan, &profile(), &mut HealthyCluster);
    let tenths: Vec<_> = run.faults().iter().map(|it| it.to_ns.map(|ns| ns / (100 * MS))).collect();
    assert_eq!(tenths, [Some(7), Some(12), Some(4)]);
}

/// A sequence of leaders, each with its start time in milliseconds.
struct LeaderSequence(&'static [(u64, u16)]);

impl ClusterBehaviour for LeaderSequence {
    fn leader(&mut self, now: u64) -> Option<Leader> {
        let term = self.0.iter().take_while(|(from, _)| from * MS <= now).count();
        let (_, node) = self.0.get(term.checked_sub(1)?)?;
        Some(Leader { node: Node(*node), term: term as u64 })
    }
}

#[test]
fn a_step_may_wait_for_the_next_change_of_leader() {
    let plan = plan(
        "at 0.2s when leader changes + 100ms cut leader | rest\n\
         at 0.2s when leader changes heal\n\
         at 0.3s kill n3\n\
         at 1.5s when leader changes kill leader",
    );
    let run = drive(&plan, &profile(), &mut LeaderSequence(&[(0, 1), (1_000, 2)]));
    let changes = fault_log::leader_changes(&run.events);
    let [(_, 1), (change, 2)] =
        changes.iter().map(|it| (it.time_ns, it.term)).collect::<Vec<_>>()[..]
    else {
        panic!("{changes:?}")
    };
    assert!((1_000 * MS..1_000 * MS + 2 * nanoseconds(WATCH_INTERVAL)).contains(&change));
    let done =
        [(301 * MS, "kill n3"), (change + MS, "heal"), (change + 101 * MS, "cut n2 | n1, n3")];
    assert_eq!(run.actions_before(WORKLOAD_END), done, "there is no leader change after n2");
}

/// Leaders with their start times in milliseconds and their terms. Node 0 means no leader.
struct ReportedLeaders(&'static [(u64, u16, u64)]);

impl ClusterBehaviour for ReportedLeaders {
    fn leader(&mut self, now: u64) -> Option<Leader> {
        let (_, node, term) = self.0.iter().rfind(|(from, ..)| from * MS <= now)?;
        (*node != 0).then_some(Leader { node: Node(*node), term: *term })
    }
}

#[test]
fn every_change_of_leader_is_recorded_with_or_without_terms() {
    let cases: [(&[_], &[&str]); 5] = [
        (&[(0, 1, 0), (600, 2, 0), (1_200, 1, 0)], &["n1 leads", "n2 leads", "n1 leads"]),
        (&[(0, 1, 0), (600, 0, 0), (1_200, 3, 0)], &["n1 leads", "n3 leads"]),
        (&[(0, 1, 0), (600, 0, 0), (1_200, 1, 0)], &["n1 leads"]),
        (&[(0, 1, 1), (600, 2, 2), (1_200, 1, 1)], &["n1 leads, term 1", "n2 leads, term 2"]),
        (&[(0, 1, 1), (600, 1, 2)], &["n1 leads, term 1", "n1 leads, term 2"]),
    ];
    for (reported, expected) in cases {
        let plan = plan("at 0.3s when leader changes pause leader");
        let run = drive(&plan, &profile(), &mut ReportedLeaders(reported));
        let changes = fault_log::leader_changes(&run.events);
        let text =
            |it: &fault_log::LeaderChange| format!("{} leads{}", it.node, it.term_text(", ", ""));
        assert_eq!(changes.iter().map(text).collect::<Vec<_>>(), expected);
        let printed: Vec<_> = run.messages.iter().filter(|it| it.contains(" leads")).collect();
        assert_eq!(printed, expected);
        let paused: Vec<_> = run.faults().into_iter().map(|fault| fault.done).collect();
        let second = changes.get(1).map(|change| format!("pause {}", change.node));
        assert_eq!(paused, Vec::from_iter(second), "{reported:?}");
    }
}

#[test]
fn re_election_of_the_same_node_counts_as_a_leader_change() {
    let plan = plan("at 0.5s when leader changes kill leader");
    let run = drive(&plan, &profile(), &mut LeaderSequence(&[(0, 3), (1_000, 3)]));
    let [(at, "kill n3")] = run.actions_before(WORKLOAD_END)[..] else { panic!("{:?}", run.done) };
    assert!(at > 1_000 * MS);
}

/// A cluster in which every action and query takes 150 ms.
struct SlowCluster;

impl ClusterBehaviour for SlowCluster {
    fn action_latency(&mut self) -> u64 {
        150 * MS
    }
}

#[test]
fn steps_are_injected_sequentially_in_time_order() {
    let plan = plan("at 0.6s kill n2; at 0.1s cut n1 | rest; at 0.5s pause n1; at 0.6s kill n3");
    let run = drive(&plan, &profile(), &mut SlowCluster);
    let done = [
        (250 * MS, "cut n1 | n2, n3"),
        (650 * MS, "pause n1"),
        // This step became due while another was in progress.
        (950 * MS, "kill n2"),
        (1_250 * MS, "kill n3"),
    ];
    assert_eq!(run.actions_before(WORKLOAD_END), done);
}

#[test]
fn faults_end_when_healed_or_after_the_workload() {
    let plan = plan(
        "at 0.2s cut n1 | rest; at 0.3s slow n2 | n3 by 30ms; at 0.4s kill n2; at 0.5s pause n3\n\
         at 1s heal; at 1.2s restart n2",
    );
    let run = drive(&plan, &profile(), &mut HealthyCluster);
    let faults = run.faults();
    let ended: Vec<(&str, Option<u64>)> =
        faults.iter().map(|fault| (&*fault.kind, fault.to_ns.map(|to| to / (100 * MS)))).collect();
    assert_eq!(
        ended,
        [("cut", Some(10)), ("slow", Some(10)), ("kill", Some(12)), ("pause", Some(20))]
    );
    let undone: Vec<&str> = run.done.iter().skip(6).map(|(_, action)| action.as_str()).collect();
    assert_eq!(undone, ["heal", "restart nobody", "resume", "steady", "clear"]);
}

#[test]
fn a_kill_ends_when_its_nodes_leave_the_cluster() {
    let plan = Plan { nodes: 5, ..plan("at 0.5s kill n2, n3; at 1s retire n2; at 1.5s retire n3") };
    let run = drive(&plan, &profile(), &mut HealthyCluster);
    let [kill, first, second] = &run.faults()[..] else { panic!("{:?}", run.faults()) };
    assert!(first.to_ns < second.to_ns && kill.to_ns == second.to_ns, "{kill:?}");
}

#[test]
fn no_fault_is_injected_after_the_workload() {
    let plan = plan("at 1.999s kill n2; at 2s kill n1; at 3s kill n3");
    let run = drive(&plan, &profile(), &mut SlowCluster);
    assert_eq!(run.faults(), [], "the workload ended during the leader query");
    assert_eq!(drive(&plan, &profile(), &mut HealthyCluster).faults(), []);
}

/// A cluster whose leader n1 is spared, and so is n3.
struct SparingCluster;

impl ClusterBehaviour for SparingCluster {
    fn spared_nodes(&self) -> BTreeSet<Node> {
        [Node(1), Node(3)].into()
    }
}

#[test]
fn only_a_step_that_names_a_spared_node_targets_it() {
    let targets = |faults| {
        let plan = Plan { nodes: 5, rate: 1.0, time_limit_s: 60.0, faults, ..plan("") };
        let actions = drive(&plan, &profile(), &mut SparingCluster).faults().into_iter();
        let nodes = actions.filter_map(|fault| match fault.action()? {
            Action::Shutdown(_, nodes) | Action::Node(_, nodes) => Some(nodes),
            _ => None,
        });
        Vec::from_iter(BTreeSet::from_iter(nodes.flatten().map(|node| node.0)))
    };
    let time = Duration::from_secs(60);
    for seed in 0..20 {
        for (kinds, swarm) in [("restart", false), ("kill,pause,clock,disk,restart,cpu", true)] {
            let kinds = kinds.parse().unwrap();
            let random = FaultPlan::Drawn { kinds, swarm, seed, time, nodes: 3 };
            let targets = targets(random);
            assert!(!targets.is_empty() && targets.iter().all(|it| [2, 4, 5].contains(it)));
        }
    }
    let given = |text: &str| targets(FaultPlan::Given(text.parse().unwrap()));
    assert_eq!(given("at 1s pause n3; at 2s kill victim"), [3]);
    assert_eq!(given("at 1s cut n2, n4 | rest; at 2s kill victim"), [5]);
}
