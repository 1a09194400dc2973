//! Tests when a healthy majority must serve, with faults and clients that the suite's stores lack.

use std::time::Duration;

use rashomon_nemesis::{Action, Node};

use super::driver::{Completion, drive_until};
use super::failovers::Store;
use super::*;
use crate::coordinator::machine::Run;
use crate::coordinator::tests::driver::drive;
use crate::operation::Operation;
use crate::plan::Plan;

/// Gives a healthy majority one second to serve, in a store that does not claim to survive a minority.
fn enforce_rule(run: &mut Run, plan: &Plan) {
    let second = Duration::from_secs(1);
    run.enable_final_step(plan, &Store(Some(second / 10)), Some(second), second);
    run.require_healthy_majority(false);
}

/// A cluster whose leader n1 needs all nodes from 3 s on.
#[derive(Default)]
struct Brittle {
    is_degraded: bool,
    clients_choose_nodes: bool,
    has_futile_faults: bool,
    has_partial_pauses: bool,
    claims_any_minority: bool,
}

impl ClusterBehaviour for Brittle {
    fn perform(&mut self, now: u64, _: usize, _: &Operation) -> Completion {
        match self.is_degraded && now > 3_000 * MS {
            true => Completion::Failed(MS),
            false => Completion::Done(MS),
        }
    }

    fn on_action(&mut self, _: u64, action: &Action) {
        if !action.is_empty() {
            self.is_degraded = action.fault().is_injection();
        }
    }

    fn takes_effect(&self) -> bool {
        !self.has_futile_faults
    }

    fn is_live(&mut self) -> bool {
        true
    }

    fn prepare(&self, run: &mut Run, plan: &Plan) {
        enforce_rule(run, plan);
        run.require_healthy_majority(self.claims_any_minority);
        run.faults.failovers.has_partial_pauses = self.has_partial_pauses;
        for node in Node::first(3) {
            run.on_client_created(Some(node).filter(|_| !self.clients_choose_nodes));
        }
    }
}

/// Returns a plan in which the faults `first` come before 3 s, and n3 is lost for good at 4 s.
fn losing_n3_after(first: &str) -> Plan {
    Plan { time_limit_s: 8.0, ..plan(&format!("{first}; at 4s kill n3")) }
}

#[test]
fn a_precedent_is_an_abrupt_loss_in_the_same_configuration() {
    for (first, is_precedent) in [
        ("at 1s kill n3 for 1s", true),
        ("at 1s pause n3 for 1s", true),
        ("at 0.5s admin for-1 on n1; at 1s kill n3 for 1s", true),
        ("at 1s kill n3 for 1s; at 2.5s admin for-1 on n1", false),
        ("at 1s stop n3 for 1s", false),
        ("at 1s stop n2,n3; at 1.5s restart n2; at 2s restart n3", false),
        ("at 0.5s stop n3 for 0.2s; at 1s kill n3 for 1s", true),
    ] {
        let run = drive(&losing_n3_after(first), &profile(), &mut Brittle::default());
        assert_eq!(run.missed_deadline.is_some(), is_precedent, "{first}");
    }
}

#[test]
fn faults_without_effect_and_clients_without_a_node_prove_nothing() {
    for mut cluster in [
        Brittle { has_futile_faults: true, ..Brittle::default() },
        Brittle { clients_choose_nodes: true, ..Brittle::default() },
    ] {
        let run = drive(&losing_n3_after("at 1s pause n3 for 1s"), &profile(), &mut cluster);
        assert_eq!(run.missed_deadline, None);
    }
}

#[test]
fn a_node_that_is_only_partly_paused_is_not_lost() {
    // Each case has the fault during which the deadline is missed, with whole and with partial pauses.
    for (schedule, claims_any_minority, expected) in [
        ("at 1s pause n3 for 1s; at 4s kill n3", false, [Some("kill"), None]),
        ("at 1s kill n3 for 1s; at 4s pause n3", false, [Some("pause"), Some("kill")]),
        ("at 4s pause n3", true, [Some("pause"), None]),
        ("at 1s pause n3 for 1s", true, [Some("pause"), None]),
        ("at 1s pause n3 for 0.5s; at 2s kill n3 for 0.5s", true, [Some("pause"), Some("kill")]),
    ] {
        let missed_during = [false, true].map(|has_partial_pauses| {
            let mut cluster =
                Brittle { has_partial_pauses, claims_any_minority, ..Brittle::default() };
            let run =
                drive(&Plan { time_limit_s: 8.0, ..plan(schedule) }, &profile(), &mut cluster);
            let mut verbs = run.done.iter().rev().filter_map(|(_, done)| done.split(' ').next());
            let last_fault =
                verbs.find_map(|verb| ["kill", "pause"].into_iter().find(|fault| *fault == verb));
            last_fault.filter(|_| run.missed_deadline.is_some())
        });
        assert_eq!(missed_during, expected, "{schedule}");
    }
}

#[test]
fn the_final_step_leaves_no_node_away_however_it_ends() {
    let plan = Plan { time_limit_s: 4.0, ..plan("at 1s kill n3 for 1s") };
    let whole = drive(&plan, &profile(), &mut Brittle::default());
    assert!(whole.missed_deadline.unwrap().contains("after the final reads"));
    for stop in (4_000 * MS..whole.over + 50 * MS).step_by(20_000_000) {
        let mut cluster = Brittle::default();
        drive_until(stop, &plan, &profile(), &mut cluster);
        assert!(!cluster.is_degraded, "stopped at {stop}");
    }
}

/// A cluster with the leader n1 that takes 200 ms to exclude a lost follower, and 300 ms to readmit it.
/// If it loses another node before that, it serves nothing until all are back.
#[derive(Default)]
struct DynamicQuorum {
    serves_from: u64,
    readmits_at: u64,
    /// Whether followers forward requests, instead of redirecting them.
    forwards: bool,
}

impl ClusterBehaviour for DynamicQuorum {
    fn perform(&mut self, now: u64, _: usize, _: &Operation) -> Completion {
        if now < self.serves_from { Completion::Failed(MS) } else { Completion::Done(MS) }
    }

    fn responder(&self, home: Node) -> Node {
        if self.forwards { home } else { Node(1) }
    }

    fn on_action(&mut self, now: u64, action: &Action) {
        if action.fault().is_injection() {
            self.serves_from = if now < self.readmits_at { u64::MAX } else { now + 200 * MS };
        } else if !action.is_empty() && std::mem::take(&mut self.serves_from) > 0 {
            self.readmits_at = now + 300 * MS;
        }
    }

    fn is_live(&mut self) -> bool {
        true
    }

    fn prepare(&self, run: &mut Run, plan: &Plan) {
        Brittle::default().prepare(run, plan);
    }
}

#[test]
fn a_follower_that_redirects_or_forwards_gets_time_to_rejoin() {
    let plan = Plan { time_limit_s: 5.0, ..plan("at 1s kill n2 for 1s; at 3s kill n3 for 1s") };
    for forwards in [false, true] {
        let run = drive(&plan, &profile(), &mut DynamicQuorum { forwards, ..Default::default() });
        assert_eq!(run.missed_deadline, None);
        assert_eq!(run.messages.iter().filter(|it| it.contains("succeeds without")).count(), 2);
    }
}

/// A cluster that serves nothing for the next of `outages_ms` after each fault, and then recovers.
#[derive(Default)]
struct Stalling {
    outages_ms: Vec<u64>,
    serves_from: u64,
    /// Whether the writes that are invoked just before 4 s succeed only after it.
    has_slow_writes: bool,
    /// Whether all clients connect to n3, and so try no other node while it is lost.
    has_clients_at_n3: bool,
}

impl Stalling {
    fn new(outages_ms: &[u64]) -> Self {
        Stalling { outages_ms: outages_ms.iter().rev().copied().collect(), ..Stalling::default() }
    }

    fn misses_deadline(mut self, first: &str) -> bool {
        drive(&losing_n3_after(first), &profile(), &mut self).missed_deadline.is_some()
    }
}

impl ClusterBehaviour for Stalling {
    fn perform(&mut self, now: u64, _: usize, operation: &Operation) -> Completion {
        let is_slow = self.has_slow_writes && (3_800 * MS..4_000 * MS).contains(&now);
        match now < self.serves_from {
            true => Completion::Failed(MS),
            false if is_slow && !operation.is_read() => Completion::Done(300 * MS),
            false => Completion::Done(MS),
        }
    }

    fn responder(&self, home: Node) -> Node {
        if self.has_clients_at_n3 && self.outages_ms.is_empty() { Node(3) } else { home }
    }

    fn on_action(&mut self, now: u64, action: &Action) {
        if action.fault().is_injection() {
            self.serves_from = now + self.outages_ms.pop().unwrap_or(0) * MS;
        }
    }

    fn is_live(&mut self) -> bool {
        true
    }

    fn prepare(&self, run: &mut Run, plan: &Plan) {
        enforce_rule(run, plan);
        for node in Node::first(3) {
            run.on_client_created(Some(if self.has_clients_at_n3 { Node(3) } else { node }));
        }
    }
}

const KILL: &str = "at 1s kill n3 for 1s";

#[test]
fn the_deadline_is_the_recovery_timeout_or_five_times_the_longest_outage() {
    for (outages_ms, is_missed) in
        [([0, 900], false), ([0, 1_500], true), ([600, 2_800], false), ([600, 3_800], true)]
    {
        assert_eq!(Stalling::new(&outages_ms).misses_deadline(KILL), is_missed, "{outages_ms:?}");
    }
}

#[test]
fn a_write_from_before_the_fault_is_no_service() {
    assert!(Stalling { has_slow_writes: true, ..Stalling::new(&[0, 3_000]) }.misses_deadline(KILL));
}

#[test]
fn a_stall_needs_failed_writes_of_the_workload_at_the_majority() {
    for has_clients_at_n3 in [false, true] {
        let cluster = Stalling { has_clients_at_n3, ..Stalling::new(&[0, 3_000]) };
        assert_eq!(cluster.misses_deadline(KILL), !has_clients_at_n3);
    }
}

#[test]
fn a_kill_is_a_precedent_for_a_partition_but_not_the_reverse() {
    let cut = "cut n3 | rest";
    for (first, second, is_precedent) in
        [(cut, cut, true), ("kill n3", cut, true), (cut, "kill n3", false)]
    {
        let schedule = format!("at 1s {first} for 1s; at 4s {second}");
        let plan = Plan { time_limit_s: 8.0, ..plan(&schedule) };
        let run = drive(&plan, &profile(), &mut Stalling::new(&[0, 3_000]));
        assert_eq!(run.missed_deadline.is_some(), is_precedent, "{schedule}");
    }
}
