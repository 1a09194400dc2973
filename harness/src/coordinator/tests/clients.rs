//! Tests that clients perform one operation at a time, and switch to a new process ID after an
//! indeterminate one.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::{Event, EventType, Process};

use super::driver::Completion;
use super::*;
use crate::coordinator::tests::driver::drive;
use crate::events::final_readers::FINAL_READERS;
use crate::operation::Operation;
use crate::plan::Plan;

/// Cycles through lost responses and indeterminate, failed and successful operations.
#[derive(Default)]
struct MixedOutcomes(usize);

impl ClusterBehaviour for MixedOutcomes {
    fn perform(&mut self, _: u64, _: usize, _: &Operation) -> Completion {
        self.0 += 1;
        match self.0 % 7 {
            0 => Completion::Lost,
            1 => Completion::Indeterminate(3 * MS),
            2 | 3 => Completion::Failed(30 * MS),
            _ => Completion::Done(40 * MS),
        }
    }
}

/// Returns the type of each client process's last event.
fn last_event_types(events: &[Event]) -> BTreeMap<u64, EventType> {
    events.iter().filter_map(|event| Some((client(event)?.0, event.kind))).collect()
}

#[test]
fn client_gets_a_new_process_id_only_after_an_indeterminate_operation() {
    let run = drive(&plan(""), &profile(), &mut MixedOutcomes::default());
    History::from_events(&run.events)
        .expect("no process continues after an indeterminate operation");
    let last_event_types = last_event_types(&run.events);
    // There are three clients, so a client's next process ID is 3 higher.
    let replaced = last_event_types
        .iter()
        .filter(|(process, _)| last_event_types.contains_key(&(*process + 3)));
    let replaced: Vec<EventType> = replaced.map(|(_, ending)| *ending).collect();
    assert!(replaced.len() > 10 && replaced.iter().all(|ending| *ending == EventType::Info));
    let failed = run.events.iter().filter(|event| event.kind == EventType::Fail).count();
    assert!(failed > 10, "only {failed} operations failed");
}

/// Never responds to the first client.
struct IgnoresFirstClient;

impl ClusterBehaviour for IgnoresFirstClient {
    fn perform(&mut self, _: u64, client: usize, _: &Operation) -> Completion {
        if client == 0 { Completion::Lost } else { Completion::Done(MS) }
    }
}

#[test]
fn a_timed_out_write_is_indeterminate() {
    let plan = Plan { rate: 30.0, time_limit_s: 10.0, ..plan("") };
    let run = drive(&plan, &profile(), &mut IgnoresFirstClient);
    History::from_events(&run.events).expect("the history is well-formed");
    let of_first = |event: &&Event| client(event).is_some_and(|(it, _)| it % 3 == 0);
    let ended = run.events.iter().filter(|event| event.kind != EventType::Invoke);
    let ended: Vec<&Event> = ended.filter(of_first).take(12).collect();
    let mut process = 0;
    for event in &ended {
        assert_eq!(event.process, Process::Client(process));
        assert_eq!(event.error, Some(Value::text("timeout")));
        // A timed-out read has no effect, so it is recorded as failed.
        let kind = if &*event.f == "read" { EventType::Fail } else { EventType::Info };
        assert_eq!(event.kind, kind);
        process += if kind == EventType::Info { 3 } else { 0 };
    }
    assert!(process > 0 && process < 3 * 12, "both reads and writes occur");
}

/// Completes no operation during the first second.
struct StallsForOneSecond;

impl ClusterBehaviour for StallsForOneSecond {
    fn perform(&mut self, now: u64, _: usize, _: &Operation) -> Completion {
        Completion::Done(MS.max((1_000 * MS).saturating_sub(now)))
    }
}

#[test]
fn a_stall_is_not_followed_by_a_burst() {
    let run = drive(&plan(""), &profile(), &mut StallsForOneSecond);
    let invocations = run.events.iter().filter(|event| event.kind == EventType::Invoke);
    let invocations: Vec<u64> = invocations.filter_map(client).map(|(_, time)| time).collect();
    let during =
        |from: u64, to: u64| invocations.iter().filter(|at| (from..to).contains(at)).count();
    assert_eq!(during(0, 1_000 * MS), 3, "as many as there are clients");
    assert!((50..150).contains(&during(1_000 * MS, 2_000 * MS)), "100 a second");
    assert!(during(1_000 * MS, 1_100 * MS) < 30, "no burst after the stall");
}

#[test]
fn scripted_operation_is_skipped_while_its_client_is_busy() {
    let script = "at 0.9s client 0 write x0 1\n\
                  at 0.95s client 0 write x0 2\n\
                  at 0.96s client 4 write x0 3\n\
                  at 1.2s client 0 read x0";
    let operations = Some(script.parse().expect("the script is valid"));
    let run = drive(&Plan { operations, ..plan("") }, &profile(), &mut StallsForOneSecond);
    assert_eq!(run.invoked, [0, 2, 3]);
    assert!(run.messages.contains(
        &"operation skipped because its client is busy: at 0.95s client 0 write x0 2".into()
    ));
    let read = run.events.iter().find(|event| &*event.f == "read" && event.kind == EventType::Ok);
    assert_eq!(read.map(|read| &read.value), Some(&Value::Int(3)));
}

#[test]
fn script_clients_have_distinct_process_ids() {
    let lines: Vec<String> = (0..40)
        .map(|number| format!("at {}ms client {} write x0 {number}", 40 * number, number % 5))
        .collect();
    let operations = Some(lines.join("\n").parse().expect("the script is valid"));
    let plan = Plan { operations, concurrency: 2, ..plan("") };
    let run = drive(&plan, &profile(), &mut MixedOutcomes::default());
    History::from_events(&run.events).expect("no process ID is shared");
}

#[test]
fn a_pool_replaces_a_busy_client_with_an_idle_one_of_the_same_node() {
    let base = plan("");
    let nodes = u64::from(base.nodes);
    let invoked = |pool: &str| -> Vec<u64> {
        let reads = "at 10ms client 1 read x\n".repeat(4) + "at 900ms client 1 read x";
        let script = format!("{pool}\n{reads}").parse().expect("the script is valid");
        let plan = Plan { operations: Some(script), ..base.clone() };
        let events = drive(&plan, &profile(), &mut IgnoresFirstClient).events;
        let invocations = events.iter().filter(|event| event.kind == EventType::Invoke);
        let processes = invocations.filter_map(|event| Some(client(event)?.0));
        processes.filter(|process| *process < FINAL_READERS).collect()
    };
    assert_eq!(invoked(""), [1, 1], "without a pool, three reads are left out");
    let three_per_node = format!("pool {}", 3 * nodes);
    assert_eq!(invoked(&three_per_node), [1, 1 + nodes, 1 + 2 * nodes, 1]);
}
