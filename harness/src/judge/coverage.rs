//! Statistics of a history: its faults, leaders, and operation counts and latencies.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_checker::History;
use rashomon_checker::internal::consistency::objects::FINAL_READS;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_nemesis::internal::language::nodes::Cluster;

use crate::events::fault_log;
use crate::events::fault_log::FaultSpan;
use crate::events::jepsen;
use crate::events::node_names::NodeNames;
use crate::operation::entry::nanoseconds;
use crate::operation::functions::observes_state;
use crate::operation::statistics::{FunctionSummary, Latency};
use crate::plan::Plan;
use crate::results::statistics::Coverage;
use crate::text::figures::many;
use crate::workload::commands::executions::{Execution, Executions};

/// Returns the faults and leaders that a history records, and how many operations the faults overlapped.
pub fn coverage(history: &History) -> Coverage {
    let events = history.named_events();
    let mut faults = fault_log::faults(events);
    if faults.is_empty() {
        faults = jepsen::faults(events);
    }
    let spans = fault_intervals(&faults);
    let mut overlapping = 0;
    let mut successful_reads = 0;
    for operation in history.operations() {
        let from = operation.call_time().unwrap_or(0);
        overlapping +=
            usize::from(overlaps_any(&spans, from, operation.return_time().unwrap_or(from)));
        successful_reads += usize::from(
            operation.outcome() == Outcome::Ok
                && observes_state(operation.f(), || operation.input()),
        );
    }
    let (leaders, memory) = (fault_log::leader_changes(events), fault_log::memory(events));
    Coverage { faults, leaders, memory, overlapping, successful_reads }
}

impl Coverage {
    /// Returns the [faults](Self::faults) without the note of a sequence's remaining steps.
    pub fn actual_faults(&self) -> impl Iterator<Item = &FaultSpan> + Clone {
        self.faults.iter().filter(|it| it.is_fault())
    }

    /// Returns the nodes' own names, if a fault has recorded them.
    pub fn node_names(&self) -> NodeNames {
        let mut recorded = self.faults.iter().map(FaultSpan::node_names);
        recorded.find(|names| *names != NodeNames::default()).unwrap_or_default()
    }

    /// Returns the number of leader changes during the workload, or `None` if no leader was observed.
    /// Later changes are ignored, because the final reads transfer leadership to each node in turn.
    pub fn new_leaders(&self, workload_time: Duration) -> Option<usize> {
        let end = nanoseconds(workload_time);
        self.leaders.iter().filter(|leader| leader.time_ns <= end).count().checked_sub(1)
    }

    /// Removes the leader changes between the start of the final reads and `time_limit`. In that
    /// period the harness deliberately transfers leadership to each node, and reports would
    /// otherwise count those transfers as elections.
    pub fn forget_transfers(&mut self, history: &History, time_limit: Duration) {
        let start = history.named_events().iter().find(|event| &*event.f == FINAL_READS);
        if let Some(start) = start.and_then(|event| event.time) {
            let transfers = start..=nanoseconds(time_limit);
            self.leaders.retain(|leader| !transfers.contains(&leader.time_ns));
        }
    }
}

/// Returns a message for the report if faults targeted the leader but no leader was ever known.
pub(super) fn unknown_leader_message(plan: &Plan, coverage: &Coverage) -> Option<String> {
    let leaderless = Cluster::new(plan.nodes);
    let needs_leader = |fault: &&FaultSpan| {
        let Some(asked) = fault.requested_fault() else { return false };
        asked.resolve(&leaderless, &mut plan.faults.rng(0)).is_ok_and(|it| it.stand_in.is_some())
    };
    let aimed = coverage.faults.iter().filter(|_| coverage.leaders.is_empty()).filter(needs_leader);
    let aimed = Some(aimed.count()).filter(|count| *count > 0 && plan.nodes > 1)?;
    let has_store_file = plan.store.to_ascii_lowercase().contains(".toml");
    let advice = if has_store_file {
        "; if the store has a leader, a store file finds it with `[leader]`"
    } else {
        ""
    };
    Some(format!(
        "no leader was known, so {} aimed at the leader hit a random node{advice}",
        many(aimed, "fault")
    ))
}

/// Returns a warning about the most common HTTP response that left operations without a result before
/// the first fault.
pub(crate) fn error_responses_message(history: &History, coverage: &Coverage) -> Option<String> {
    /// Fewer responses may only show that the store was still starting.
    const MIN_RESPONSES: usize = 5;
    let first_fault = coverage.faults.iter().map(|fault| fault.from_ns).min().unwrap_or(u64::MAX);
    let calm = history.operations().filter(|it| it.return_time() < Some(first_fault));
    let unanswered =
        calm.filter(|it| it.outcome() == Outcome::Info || matches!(it.f(), "read" | "get"));
    let mut by_status: BTreeMap<u16, (usize, String)> = BTreeMap::new();
    for response in unanswered.filter_map(|it| Some(it.error()?.name())) {
        if let Some(Ok(status @ 100..600)) = response.split(' ').next().map(str::parse) {
            by_status.entry(status).or_insert((0, response)).0 += 1;
        }
    }
    let (count, example) =
        by_status.into_values().max().filter(|(count, _)| *count >= MIN_RESPONSES)?;
    Some(format!("without any fault, {count} operations ended in a response such as: {example}"))
}

/// Returns the number of `executions` during which one of the `faults` was active.
pub(super) fn overlapping_executions(executions: &Executions, faults: &[FaultSpan]) -> usize {
    let spans = fault_intervals(faults);
    let overlaps = |execution: &&Execution| {
        let from = u64::try_from(execution.start_ns).unwrap_or(0);
        u64::try_from(execution.end_ns).is_ok_and(|to| overlaps_any(&spans, from, to))
    };
    executions.executions.iter().filter(overlaps).count()
}

/// Returns the merged intervals during which any fault was active.
pub(super) fn fault_intervals(faults: &[FaultSpan]) -> Vec<(u64, u64)> {
    let faults = faults.iter().filter(|it| it.is_fault());
    merge_intervals(faults.map(|it| (it.from_ns, it.to_ns.unwrap_or(u64::MAX))).collect())
}

/// Sorts intervals and merges those that touch, to allow binary search: a run of several days has
/// thousands of faults.
fn merge_intervals(mut spans: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    spans.sort_unstable();
    spans.dedup_by(|next, last| {
        let touches = next.0 <= last.1;
        if touches {
            last.1 = last.1.max(next.1);
        }
        touches
    });
    spans
}

/// Returns whether `from..=to` overlaps any of `spans`, which must be sorted and disjoint.
pub(super) fn overlaps_any(spans: &[(u64, u64)], from: u64, to: u64) -> bool {
    // Find the first interval that does not end before `from`.
    let next = spans.partition_point(|span| span.1 < from);
    spans.get(next).is_some_and(|span| span.0 <= to)
}

/// Returns the outcome counts and latencies of each operation type, sorted by name.
pub fn functions(history: &History) -> Vec<FunctionSummary> {
    let mut names: Vec<&str> = history.functions().collect();
    names.sort_unstable();
    let of = |name: &str| {
        let mut summary = FunctionSummary::new(name);
        let mut latencies = Vec::new();
        for operation in history.operations().filter(|operation| operation.f() == name) {
            match operation.outcome() {
                Outcome::Ok => summary.ok += 1,
                Outcome::Fail => summary.fail += 1,
                Outcome::Info => summary.info += 1,
            }
            if let (Outcome::Ok, Some(from), Some(to)) =
                (operation.outcome(), operation.call_time(), operation.return_time())
            {
                latencies.push(to - from);
            }
        }
        summary.latency = Latency::of(latencies);
        summary
    };
    names.into_iter().map(of).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Returns the coverage of a run with one fault starting at 2 s, and leaders elected at the
    /// given seconds.
    pub(in crate::judge) fn coverage_with_fault(fault: &str, leaders: &[(u64, &str)]) -> Coverage {
        let leader = |(second, node): &(u64, &str)| serde_json::json!({ "time_ns": second * 1_000_000_000, "node": node, "term": second });
        let coverage = serde_json::json!({
            "faults": [{
                "id": 1, "kind": "", "asked": fault, "done": fault, "sentence": "", "observed": "",
                "from_ns": 2_000_000_000, "took_effect": true,
            }],
            "leaders": leaders.iter().map(leader).collect::<Vec<_>>(),
            "overlapping": 0,
            "successful_reads": 0,
        });
        serde_json::from_value(coverage).unwrap()
    }

    proptest! {
        #[test]
        fn merging_intervals_preserves_overlaps(
            lengths in vec((0_u64..30, 0_u64..8), 0..6),
            from in 0_u64..40,
            length in 0_u64..6,
        ) {
            let spans: Vec<_> = lengths.into_iter().map(|(from, length)| (from, from + length)).collect();
            let to = from + length;
            let expected = spans.iter().any(|span| span.0 <= to && from <= span.1);
            prop_assert_eq!(overlaps_any(&merge_intervals(spans), from, to), expected);
        }
    }
}
