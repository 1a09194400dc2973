//! Tests the decisions of [`Run`] in virtual time with in-memory nodes, without processes or the
//! simulator.

mod clients;
mod crash_points;
mod driver;
mod evidence;
mod failovers;
#[cfg(target_os = "linux")]
mod history_file;
mod hung_calls;
mod late_writes;
mod majority;
mod membership_in_doubt;
mod membership_requests;
mod properties;
mod recovery;
mod schedule_steps;
mod sequences;
mod survivors;

use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::{FaultKinds, FaultPlan};

use crate::events::fault_log;
use crate::events::fault_log::FaultSpan;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::workload::name::WorkloadName;
use driver::{ClusterBehaviour, RecordedTestRun};

/// Nanoseconds in a millisecond.
const MS: u64 = 1_000_000;

/// A cluster in which everything succeeds.
struct HealthyCluster;

impl ClusterBehaviour for HealthyCluster {}

/// Returns a two-second plan with three clients and three linearizable nodes.
pub(crate) fn plan(schedule: &str) -> Plan {
    Plan {
        version: String::new(),
        store: "memory".into(),
        bug: None,
        guarantees: Guarantees::linearizable(),
        expected: false,
        nodes: 3,
        workload: WorkloadName::default(),
        concurrency: 3,
        rate: 100.0,
        time_limit_s: 2.0,
        operation_timeout_ms: 500,
        roam: false,
        client_links: false,
        trace_nodes: false,
        memory_limit_mib: None,
        recovery_timeout_ms: None,
        awaits_failovers: true,
        requires_majority: true,
        unstated_clocks: false,
        fault_targets: Vec::new(),
        without_namespaces: false,
        seed: 1,
        operations: None,
        faults: FaultPlan::Given(schedule.parse().expect("the schedule is valid")),
    }
}

/// Returns the profile of a system that supports membership changes but not leadership transfers.
fn profile() -> Profile {
    Profile {
        name: "memory".into(),
        functions: &["read", "write", "cas"],
        faults: FaultKinds::default(),
        guarantees: Guarantees::linearizable(),
        has_leader: true,
        changes_members: true,
        hands_over: false,
        retries_safe: true,
        survives_disk_loss: true,
        trusts_clocks: false,
    }
}

impl RecordedTestRun {
    /// Returns the faults recorded in the history.
    fn faults(&self) -> Vec<FaultSpan> {
        fault_log::faults(&self.events)
    }

    /// Returns the actions applied before `end`, with their times.
    fn actions_before(&self, end: u64) -> Vec<(u64, &str)> {
        let done = self.done.iter().filter(|(at, _)| *at < end);
        done.map(|(at, action)| (*at, action.as_str())).collect()
    }

    /// Returns the start time of the final reads.
    fn final_reads(&self) -> u64 {
        let begin = self.events.iter().find(|event| &*event.f == "final-reads");
        begin.and_then(|event| event.time).expect("every run has final reads")
    }
}

/// Returns the process ID and time of a client event.
fn client(event: &Event) -> Option<(u64, u64)> {
    match event.process {
        Process::Client(process) => Some((process, event.time?)),
        Process::Named(_) => None,
    }
}

/// Returns the completion times of all operations.
fn completion_times(events: &[Event]) -> Vec<u64> {
    let ended = events.iter().filter(|event| event.kind != EventType::Invoke);
    ended.filter_map(client).map(|(_, time)| time).collect()
}
