//! Chooses the crash points (faults injected at a place in a node's code) whose call stacks are
//! shown with a violation.

use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::results::statistics::Coverage;

/// Returns the last `count` crash points that nodes reached before the counterexample ended, in
/// time order and with their call stacks. `proof` holds the counterexample's operations. If it is
/// empty, returns the last crash points of the run.
pub(crate) fn last_crash_point_hits<'a, 'p>(
    coverage: &'a Coverage,
    proof: impl IntoIterator<Item = &'p OperationLine>,
    count: usize,
) -> Vec<(&'a FaultSpan, Vec<&'a str>)> {
    let end = proof.into_iter().filter_map(|line| line.to_ns.or(line.from_ns)).max();
    let before = coverage.faults.iter().filter(|fault| end.is_none_or(|end| fault.from_ns <= end));
    let mut hits: Vec<_> = before.filter_map(|fault| Some((fault, fault.stack()?))).collect();
    hits.split_off(hits.len().saturating_sub(count))
}
