//! Tests that overlapping faults are healed independently.

use std::time::Duration;

use rashomon_checker::internal::history::event::{Event, EventType};

use super::{settings, workload};
use crate::output::recorded::RecordOptions;
use crate::scenario::Scenario;
use crate::scenario::environment::Environment;
use crate::system::Stores;
use crate::verdict::check::run_scenario;

/// Returns `true` if five Raft nodes acknowledge a write between 5 s and 8 s under `schedule`.
fn accepts_writes_later(schedule: &str) -> bool {
    let mut settings = settings(workload("register"), "none", None);
    settings.schedule = Some(schedule.parse().expect(schedule));
    let scenario =
        Scenario { environment: Environment::FAULT_FREE, ..Scenario::generate(1, &settings) };
    let run = run_scenario(&Stores, scenario, RecordOptions::NOTHING).expect("the run completes");
    let stored = run.scenario.resolved(&run.recorded).to_toml();
    let stored: Scenario = toml::from_str(&stored).expect("a scenario");
    let again = run_scenario(&Stores, stored, RecordOptions::NOTHING).expect("the run completes");
    let is_late_write = |event: &&Event| {
        let is_late = event.time.is_some_and(|ns| (5_000_000_000..8_000_000_000).contains(&ns));
        &*event.f == "write" && event.kind == EventType::Ok && is_late
    };
    let writes = |events: &[Event]| events.iter().filter(is_late_write).count();
    assert_eq!(writes(&again.recorded.events), writes(&run.recorded.events), "{schedule}");
    writes(&run.recorded.events) > 0
}

#[test]
fn each_message_is_counted_once_under_every_link_fault() {
    for fault in ["hold n1 | rest", "hold n1 -> rest", "cut n1 | rest", "slow n1 | rest by 50ms"] {
        let mut settings = settings(workload("register"), "none", None);
        let schedule = format!("at 0.5s {fault} for 1s; at 2s {fault} for 0.5s");
        settings.schedule = Some(schedule.parse().expect(fault));
        settings.time_limit = Duration::from_secs(3);
        let scenario =
            Scenario { environment: Environment::FAULT_FREE, ..Scenario::generate(1, &settings) };
        let run =
            run_scenario(&Stores, scenario, RecordOptions::NOTHING).expect("the run completes");
        let traffic = run.recorded.traffic;
        assert!(traffic.waited + traffic.stopped + traffic.slowed > 50, "{fault}: {traffic:?}");
        // Only the messages in flight at the end are neither delivered nor lost.
        let in_flight = traffic.sent - traffic.delivered - traffic.stopped;
        assert!(in_flight < 20, "{fault}: {traffic:?}");
    }
}

#[test]
#[ignore = "gate"]
fn healing_one_node_leaves_other_nodes_faulty() {
    for (fault, undo) in [("kill", "restart"), ("pause", "resume"), ("full-disk", "clear")] {
        let majority = format!("at 1s {fault} n1, n2, n3");
        assert!(!accepts_writes_later(&format!("{majority}; at 2s {fault} n4 for 1s")), "{fault}");
        assert!(!accepts_writes_later(&format!("{majority}; at 2s {undo} n4")), "{fault}");
        assert!(accepts_writes_later(&format!("{majority}; at 2s {undo} n3")), "{fault}");
        assert!(accepts_writes_later(&format!("{majority} for 1s; at 1.5s {fault} n4")), "{fault}");
    }
    assert!(!accepts_writes_later("at 1s pause everyone; at 2s slow-cpu everyone at 90% for 1s"));
}
