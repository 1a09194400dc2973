//! Turns the executions of the user's commands into bars of the timeline.

use rashomon_checker::internal::history::operation::Outcome;
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::text::figures::count;
use rashomon_harness::internal::workload::commands::executions::{
    Execution, ExecutionOutcome, Executions,
};
use rashomon_harness::internal::workload::commands::test_results::FailedTest;
use serde::Serialize;

use crate::document::escape::replace_unsafe_chars;

/// The process of the first lane. Like final reads, executions are left out of the charts of load.
const FIRST_PROCESS: u64 = 2 * FINAL_READERS;

/// An execution on the timeline.
#[derive(Debug)]
pub(crate) struct ExecutionBar {
    pub(crate) id: u32,
    /// The index of a lane in which no other execution overlaps this one.
    lane: usize,
    pub(crate) from_us: i64,
    pub(crate) to_us: i64,
    pub(crate) command: String,
    pub(crate) node: Option<String>,
    pub(crate) outcome: Outcome,
    pub(crate) label: String,
    pub(crate) details: ExecutionDetails,
    /// Whether the execution was the first to show some violation.
    pub(crate) is_culprit: bool,
}

/// What the script shows of a selected execution.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize, PartialEq))]
pub(crate) struct ExecutionDetails {
    /// The counts of the tests, or nothing if the runner did not report them.
    tests: String,
    failed: Vec<String>,
    output: String,
}

impl ExecutionBar {
    /// Returns a bar for each of the `executions`, with IDs from `first_id`.
    pub(crate) fn all(Executions { executions, .. }: &Executions, first_id: u32) -> Vec<Self> {
        let has_several_commands =
            executions.windows(2).any(|pair| pair[0].command != pair[1].command);
        let mut lane_ends: Vec<i64> = Vec::new();
        let bar = |(id, execution): (u32, &Execution)| {
            let free_lane = lane_ends.iter().position(|end| *end <= execution.start_ns);
            let lane = free_lane.unwrap_or(lane_ends.len());
            lane_ends.resize(lane_ends.len().max(lane + 1), 0);
            lane_ends[lane] = execution.end_ns;
            let (outcome, word) = match execution.outcome {
                ExecutionOutcome::Passed => (Outcome::Ok, "passed"),
                ExecutionOutcome::Failed => (Outcome::Fail, "failed"),
                ExecutionOutcome::Unavailable => (Outcome::Info, "unavailable"),
                ExecutionOutcome::Killed => (Outcome::Info, "killed"),
                ExecutionOutcome::AllSkipped => (Outcome::Info, "all skipped"),
            };
            let label = match has_several_commands {
                true => format!("#{} {} {word}", execution.number, execution.command),
                false => format!("#{} {word}", execution.number),
            };
            ExecutionBar {
                id,
                lane,
                from_us: execution.start_ns / 1_000,
                to_us: execution.end_ns / 1_000,
                command: execution.command.clone(),
                node: execution.node.clone(),
                outcome,
                label,
                details: ExecutionDetails::of(execution),
                is_culprit: !execution.violations.is_empty(),
            }
        };
        (first_id..).zip(executions).map(bar).collect()
    }

    pub(crate) fn process(&self) -> u64 {
        FIRST_PROCESS + self.lane as u64
    }

    pub(crate) fn lane_name(&self) -> String {
        match self.lane {
            0 => "commands".to_owned(),
            lane => format!("commands {}", lane + 1),
        }
    }
}

impl ExecutionDetails {
    fn of(execution: &Execution) -> Self {
        let tests = execution.tests.as_ref().map_or(String::new(), |tests| {
            let counts = [
                (tests.passed as usize, "passed"),
                (tests.failed.len() + execution.unlisted_failures, "failed"),
                (tests.skipped as usize, "skipped"),
            ];
            let counts = counts.iter().filter(|(number, _)| *number > 0);
            let counts = counts.map(|(number, word)| format!("{} {word}", count(*number)));
            Vec::from_iter(counts).join(", ")
        });
        let describe = |test: &FailedTest| {
            let outage = if test.is_outage { " (unavailable)" } else { "" };
            replace_unsafe_chars(&format!("{}{outage}: {}", test.name, test.message))
        };
        let failed = execution.tests.iter().flat_map(|tests| &tests.failed).map(describe).collect();
        let lines = execution.output.iter().map(|line| replace_unsafe_chars(line));
        let output = Vec::from_iter(lines).join("\n");
        ExecutionDetails { tests, failed, output }
    }
}
