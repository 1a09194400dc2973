//! Tests the steps that start with `then`: their order, waits, roles and crash points.

use std::collections::BTreeSet;

use rashomon_checker::internal::history::event::{Event, EventType};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;

use super::driver::{Completion, Reach};
use super::*;
use crate::coordinator::tests::driver::drive;
use crate::events::crash_points::hits_in;
use crate::operation::Operation;
use crate::system::Leader;

/// End time of the workload.
const WORKLOAD_END: u64 = 2_000 * MS;

/// A live cluster in which n1 leads, and each of `elections` brings a new leader. The last armed
/// node reaches the function `in_N` after N milliseconds.
#[derive(Default)]
struct ScriptedCluster {
    /// The time of each election in milliseconds, and its winner.
    elections: Vec<(u64, u16)>,
    /// The time in milliseconds until which every operation fails.
    fails_until: u64,
    /// A node that serves no client.
    silent: Option<Node>,
}

impl ClusterBehaviour for ScriptedCluster {
    fn perform(&mut self, now: u64, _: usize, _: &Operation) -> Completion {
        if now < self.fails_until * MS { Completion::Failed(MS) } else { Completion::Done(9 * MS) }
    }

    fn serves(&self, node: Node) -> bool {
        self.silent != Some(node)
    }

    fn leader(&mut self, now: u64) -> Option<Leader> {
        let past = Vec::from_iter(self.elections.iter().filter(|(at, _)| at * MS <= now));
        Some(Leader { node: Node(past.last().map_or(1, |it| it.1)), term: 1 + past.len() as u64 })
    }

    fn is_live(&mut self) -> bool {
        true
    }

    fn reach(&mut self, nodes: &BTreeSet<Node>, point: &CrashPoint) -> Reach {
        let point = point.to_string();
        let delay = point.strip_prefix("enters in_").ok_or("no such function")?;
        Ok(nodes.last().map(|node| (delay.parse::<u64>().unwrap() * MS, *node)))
    }
}

fn run_on(mut cluster: ScriptedCluster, schedule: &str) -> RecordedTestRun {
    drive(&plan(schedule), &profile(), &mut cluster)
}

fn run(schedule: &str) -> RecordedTestRun {
    run_on(ScriptedCluster::default(), schedule)
}

/// Returns the actions during the workload, each after its time in milliseconds.
fn timeline(run: &RecordedTestRun) -> String {
    let actions = run.actions_before(WORKLOAD_END).into_iter();
    Vec::from_iter(actions.map(|(at, action)| format!("{} {action}", at / MS))).join("; ")
}

// Every query and every action takes a millisecond.
#[test]
fn each_step_begins_when_the_previous_one_has_been_applied() {
    for (schedule, expected) in [
        ("then kill n1; then restart; then pause n2", "1 kill n1; 2 restart n1; 3 pause n2"),
        ("then wait 40ms; then kill n1; then wait 0s; then restart", "41 kill n1; 42 restart n1"),
        ("then kill n1 for 50ms; then kill n2", "1 kill n1; 2 kill n2; 52 restart n1"),
        (
            "then pause n1 for 50ms; then wait 1s; then kill n1",
            "1 pause n1; 52 resume; 1002 kill n1",
        ),
        ("then cut n1 | n2 for 50ms", "1 cut n1 | n2; 52 heal"),
        ("then restart; then kill nobody for 1s; then kill n3", "1 kill n3"),
        ("then admin compact on n1; then kill n3", "1 kill n3"),
        ("then restart n2; at 0s kill n1; at 0s kill n2", "1 kill n1; 3 kill n2; 4 restart n2"),
        ("at 0.1s kill n1; then wait 0.2s; then restart", "101 kill n1; 201 restart n1"),
        ("then add; then kill victim", "1 add n4; 2 kill n4"),
    ] {
        assert_eq!(timeline(&run(schedule)), expected, "{schedule}");
    }
}

#[test]
fn a_shutdown_is_recorded_when_it_begins_and_takes_effect_when_it_ends() {
    for verb in ["kill", "stop", "power-loss"] {
        let run = run(&format!("at 0.1s {verb} n1, n2 for 0.1s"));
        let (began, _) = run.actions_before(WORKLOAD_END)[0];
        let fault = &run.faults()[0];
        assert_eq!((fault.from_ns, fault.took_effect_ns), (began, Some(began + MS)), "{verb}");
    }
}

#[test]
fn admin_actions_that_are_due_faster_than_queries_do_not_hold_up_faults() {
    let admin = "every 1ms from 1ms until 1s admin compact on leader; ".repeat(3);
    for step in ["at 0.5s kill n2", "then wait 0.5s; then kill n2"] {
        let run = run(&format!("{admin}{step}"));
        let actions = run.actions_before(WORKLOAD_END);
        assert!(matches!(actions[..], [(at, _)] if at < 510 * MS), "{step}: {actions:?}");
    }
}

#[test]
fn a_wait_for_an_election_counts_only_those_after_the_last_step() {
    for (before, elections, expected) in [
        // The leader from before the run ends only a wait that no step precedes.
        ("", vec![], 1..2),
        ("then kill n1", vec![], 1_002..1_003),
        ("then kill leader", vec![], 1_003..1_004),
        ("then kill leader", vec![(300, 2)], 300..322),
        ("then kill n2", vec![(300, 1)], 300..322),
        ("then kill n1; then wait 0.5s", vec![(300, 2)], 502..503),
        ("then kill n1 for 0.4s; then wait 0.5s", vec![(300, 2)], 502..503),
        ("then wait 0.5s; then kill n1", vec![(300, 2)], 1_502..1_503),
        // The step's own query is the first to see this election.
        ("then wait 0.15s; then kill leader", vec![(140, 2)], 1_153..1_154),
        ("then when n1 enters in_500 then kill n1; then wait 0.6s", vec![(300, 2)], 1_602..1_603),
    ] {
        let schedule = format!("{before}; then wait for election within 1s; then pause n3");
        let run = run_on(ScriptedCluster { elections, ..Default::default() }, &schedule);
        let (at, _) = run.done.iter().find(|(_, action)| action == "pause n3").expect(before);
        assert!(expected.contains(&(at / MS)), "{before}: {}", timeline(&run));
    }
}

#[test]
fn a_wait_for_operations_counts_only_successes_that_were_invoked_during_it() {
    /// Returns the completion time and the client of the successes invoked from `since` on.
    fn successes(run: &RecordedTestRun, since: u64, only_writes: bool) -> Vec<(u64, u64)> {
        let mut invoked = std::collections::BTreeMap::new();
        let counts = |event: &Event| {
            let (process, time) = client(event)?;
            let previous = invoked.insert(process, time)?;
            let is_wanted = event.kind == EventType::Ok && !(only_writes && &*event.f == "read");
            (is_wanted && previous >= since).then_some((time, process))
        };
        run.events.iter().filter_map(counts).collect()
    }
    for (start, fails_until) in (100..130).step_by(3).zip([0, 500].into_iter().cycle()) {
        let run = |event: &str| {
            let wait = format!("then wait {start}ms; then wait for {event} within 1.5s");
            let cluster = ScriptedCluster { fails_until, ..Default::default() };
            run_on(cluster, &format!("{wait}; then kill n1"))
        };
        let since = (start + 1) * MS;
        for count in [1, 7] {
            let run = run(&format!("{count} writes"));
            assert_eq!(run.done[0].0, successes(&run, since, true)[count - 1].0, "{start}");
        }
        let run = run("answer from n2");
        let answer = successes(&run, since, false).into_iter().find(|(_, client)| client % 3 == 1);
        assert_eq!(run.done[0].0, answer.unwrap().0, "{start}");
    }
}

#[test]
fn every_wait_ends_at_its_deadline() {
    for (event, expected) in [
        ("election", "2 kill n2; 303 kill n1"),
        ("1000 writes", "2 kill n2; 303 kill n1"),
        ("answer from victim", "2 kill n2; 303 kill n1"),
        ("answer from nobody", "2 kill n2; 303 kill n1"),
        ("crash-point", "2 kill n2; 303 kill n1"),
        ("0 writes", "2 kill n2; 3 kill n1"),
    ] {
        let before = "then when n3 enters in_5000 then kill n3; then kill n2";
        let schedule = format!("{before}; then wait for {event} within 300ms; then kill n1");
        let cluster = ScriptedCluster { silent: Some(Node(2)), ..Default::default() };
        assert_eq!(timeline(&run_on(cluster, &schedule)), expected, "{event}");
    }
}

#[test]
fn a_wait_for_an_admin_action_ends_when_the_last_one_has_finished_on_all_its_nodes() {
    for (before, expected) in [
        ("then wait 0s", 0),
        ("then admin for-100 on n1", 100),
        ("then admin for-100 on everyone", 300),
        ("then admin for-100 on nobody", 0),
        ("then admin endless on n1", 500),
        ("then admin endless on n1; then admin for-100 on n2", 200),
        ("then admin for-100 on n1; then admin for-100 on n2", 200),
        ("then admin for-100 on n1; then wait 0.2s", 200),
        ("at 0s admin endless on n1; at 50ms admin endless on n2; then admin for-100 on n1", 100),
        ("at 0s admin for-100 on n1; then admin endless on n2", 500),
    ] {
        let run = run(&format!("{before}; then wait for admin within 500ms; then kill n1"));
        assert_eq!(run.done[0].0 / (10 * MS) * 10, expected, "{before}");
    }
}

#[test]
fn roles_follow_the_course_of_the_run() {
    for (schedule, expected) in [
        ("then pause n2; then kill victim", "kill n2"),
        ("then pause n2; then kill others", "kill n1, n3"),
        ("then kill n2, n3; then restart n3; then pause victim", "pause n3"),
        ("then cut n3 | rest; then heal; then kill victim", "kill n3"),
        ("then cut n1 | n2; then kill victim", "kill n1, n2"),
        ("then pause n2; then admin compact on n3; then kill victim", "kill n3"),
        ("then kill n2; then admin compact on n2; then kill others", "kill n1, n3"),
        ("then kill n2 for 5ms; then pause n3; then wait 50ms; then kill victim", "kill n3"),
        ("at 0.1s pause n2; at 0.2s kill victim", "kill n2"),
        ("then kill followers", "kill n2, n3"),
        ("then kill n2; then pause follower", "pause n3"),
        // The leader changes after the last poll.
        ("then wait 1.55s; then kill followers", "kill n1, n2"),
        ("then kill n2; then wait 0.3s; then restart; then pause n1; then kill stalest", "kill n2"),
        ("then pause n3; then wait 0.3s; then resume; then kill stalest", "kill n3"),
        ("then cut n1 | rest; then wait 0.3s; then heal; then kill stalest", "kill n1"),
        // n2 has missed more writes than n3, but has had the time to catch up.
        (
            "then kill n2 for 0.5s; then wait 1.1s; then pause n3; then wait 0.3s; then kill stalest",
            "kill n3",
        ),
    ] {
        for seed in 0..5 {
            let cluster = ScriptedCluster { elections: vec![(1_540, 3)], ..Default::default() };
            let run = run_on(cluster, &format!("seed {seed}; {schedule}"));
            assert_eq!(run.actions_before(WORKLOAD_END).last().unwrap().1, expected, "{schedule}");
        }
    }
}

#[test]
fn only_the_first_of_consecutive_crash_points_fires() {
    let points = ["missing", "in_0", "in_1", "in_2", "in_50", "in_5000"];
    let pairs = points.into_iter().flat_map(|first| points.map(|second| [first, second]));
    for ([first, second], spacing) in
        pairs.flat_map(|it| [(it, ""), (it, "space crash-points by 0s")])
    {
        let schedule = format!(
            "{spacing}
             then when n1 enters {first} hold 5ms then kill victim
             then when n2 enters {second} hold 5ms then kill victim
             then wait for crash-point within 200ms; then restart victim; then pause n3"
        );
        let run = run(&schedule);
        let is_reached = |point| !["missing", "in_5000"].contains(&point);
        let (times, actions): (Vec<u64>, Vec<&str>) =
            run.actions_before(WORKLOAD_END).into_iter().unzip();
        let expected = match &hits_in(&run.events)[..] {
            [] if !is_reached(first) && !is_reached(second) => String::new(),
            [hit] => format!("kill {0}; restart {0}; ", hit.node),
            hits => panic!("{schedule}: {hits:?}"),
        };
        assert_eq!(actions.join("; "), expected + "pause n3", "{schedule}");
        let times_out = actions.len() == 1 && [first, second].contains(&"in_5000");
        assert_eq!(times[times.len() - 1] > 200 * MS, times_out, "{schedule}");
    }
}

#[test]
fn a_crash_point_stays_armed_until_a_wait_for_it_expires() {
    for (schedule, expected) in [
        ("then when n1 enters in_100 then kill n1; then pause n2", "2 pause n2; 102 kill n1"),
        ("then when n1 enters in_100 then kill n1; then wait for crash-point within 50ms", ""),
        ("then wait for crash-point within 1s; then pause n2", "1 pause n2"),
        // The wait outlasts its deadline while the thread is held.
        (
            "then when n1 enters in_0 hold 0.1s then kill n1
             then wait for crash-point within 50ms; then restart",
            "102 kill n1; 103 restart n1",
        ),
        (
            "then when n1 enters in_100 then kill n1; then wait 0s
             then when n2 enters in_0 then kill n2",
            "3 kill n2; 102 kill n1",
        ),
        (
            "then when everyone enters in_0 then continue
             then wait for crash-point within 1s; then kill victim",
            "2 kill n3",
        ),
        // Two threads are suspended while another action is being applied.
        (
            "when n1 enters in_99 then kill victim; when n2 enters in_97 then kill victim
             then wait 96ms; then pause n3",
            "100 pause n3; 101 kill n2; 102 kill n1",
        ),
    ] {
        assert_eq!(timeline(&run(schedule)), expected, "{schedule}");
    }
}

#[test]
fn steps_that_had_no_time_are_noted_unless_they_only_wait() {
    for (schedule, expected) in [
        ("then kill n1; then wait 5s; then restart; then wait 1s; then heal", Some(3)),
        ("then kill n1; then wait 5s; then wait 1s", None),
        ("then kill n1; then restart", None),
    ] {
        let faults = run(schedule).faults();
        assert_eq!(faults.iter().find_map(FaultSpan::steps_left), expected, "{schedule}");
        assert_eq!(faults.iter().filter(|it| it.is_fault()).count(), 1, "{schedule}");
    }
}
