//! Figures about a history: its faults and leaders, and the counts and latencies of its operations.

use std::time::Duration;

use rashomon_checker::consistency::FINAL_READS;
use rashomon_checker::history::{History, Outcome};
use rashomon_nemesis::{Cluster, Fault};

use crate::figures::many;
use crate::operation::tells;
use crate::plan::Plan;
use crate::results::{Coverage, FunctionSummary, Latency};
use crate::run::chronicle::{self, FaultSpan};
use crate::run::{jepsen, nanoseconds};

/// Returns the faults and leaders that a history records, and how many operations the faults overlapped.
pub fn coverage(history: &History) -> Coverage {
    let events = history.named_events();
    let mut faults = chronicle::faults(events);
    if faults.is_empty() {
        faults = jepsen::faults(events);
    }
    let spans = under_faults(&faults);
    let mut overlapping = 0;
    let mut successful_reads = 0;
    for operation in history.operations() {
        let from = operation.call_time().unwrap_or(0);
        overlapping += usize::from(overlap(&spans, from, operation.return_time().unwrap_or(from)));
        successful_reads += usize::from(
            operation.outcome() == Outcome::Ok && tells(operation.f(), || operation.input()),
        );
    }
    let (leaders, memory) = (chronicle::leader_changes(events), chronicle::memory(events));
    Coverage { faults, leaders, memory, overlapping, successful_reads }
}

impl Coverage {
    /// Removes the leaders from the start of the final reads in `history` up to `time_limit`. The run itself makes
    /// each node lead in turn then, and reports count every leader within the time limit as elected.
    pub fn forget_transfers(&mut self, history: &History, time_limit: Duration) {
        let start = history.named_events().iter().find(|event| &*event.f == FINAL_READS);
        if let Some(start) = start.and_then(|event| event.time) {
            let transfers = start..=nanoseconds(time_limit);
            self.leaders.retain(|leader| !transfers.contains(&leader.time_ns));
        }
    }
}

/// Returns a sentence that says so if faults were aimed at a leader that the run never knew.
pub(super) fn random_targets(plan: &Plan, coverage: &Coverage) -> Option<String> {
    let leaderless = Cluster::new(plan.nodes);
    let needs_leader = |fault: &&FaultSpan| {
        let Ok(asked) = fault.asked.parse::<Fault>() else { return false };
        asked.resolve(&leaderless, &mut plan.faults.rng(0)).is_ok_and(|it| it.stand_in.is_some())
    };
    let aimed = coverage.faults.iter().filter(|_| coverage.leaders.is_empty()).filter(needs_leader);
    let aimed = Some(aimed.count()).filter(|count| *count > 0)?;
    Some(format!("no leader was known, so {} aimed at it hit a random node", many(aimed, "fault")))
}

/// When a fault stood.
pub(super) fn under_faults(faults: &[FaultSpan]) -> Vec<(u64, u64)> {
    join(faults.iter().map(|fault| (fault.from_ns, fault.to_ns.unwrap_or(u64::MAX))).collect())
}

/// Stretches of time joined where they touch, in order: a run of days has thousands of faults.
fn join(mut spans: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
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

/// Whether a stretch of time has something in common with one of these.
pub(super) fn overlap(spans: &[(u64, u64)], from: u64, to: u64) -> bool {
    // The first that is not over yet.
    let next = spans.partition_point(|span| span.1 < from);
    spans.get(next).is_some_and(|span| span.0 <= to)
}

/// Counts and latencies of every function, by name.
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
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn joined_stretches_have_all_that_the_single_ones_have(
            lengths in vec((0_u64..30, 0_u64..8), 0..6),
            from in 0_u64..40,
            length in 0_u64..6,
        ) {
            let spans: Vec<_> = lengths.into_iter().map(|(from, length)| (from, from + length)).collect();
            let to = from + length;
            let expected = spans.iter().any(|span| span.0 <= to && from <= span.1);
            prop_assert_eq!(overlap(&join(spans), from, to), expected);
        }
    }
}
