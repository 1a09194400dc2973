//! Results for long runs whose history does not fit in memory.
//!
//! The verdict comes from [`rashomon_checker::online`] or [`ByKey`](super::ByKey). This module
//! computes the statistics from the event stream, and keeps the latest events for the timeline.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use hdrhistogram::Histogram;
use rashomon_checker::consistency::FINAL_READS;
use rashomon_checker::history::{Event, EventType, History, Process, Value};
use rashomon_checker::verdict::{Findings, Report};

use super::coverage::{coverage, fault_intervals, overlap};
use super::evidence::Evidence;
use super::{End, EvaluationError, Judged, Scope, StreamResult, conclude};
use crate::figures::count;
use crate::operation::is_read;
use crate::plan::Plan;
use crate::results::{Coverage, FunctionSummary, Latency};
use crate::run::{Recovery, fault_log};

/// A streaming summary of a history: statistics and the most recent events.
#[derive(Debug, Default)]
pub struct Digest {
    /// Maximum number of client events to keep.
    window: usize,
    latest: VecDeque<Event>,
    /// Whether the final reads have started. They are not kept, because they would push the
    /// workload out of the timeline.
    in_final_reads: bool,
    /// Non-client events: faults, leader changes and memory samples.
    named: Vec<Event>,
    /// Invocation time of each process's pending operation.
    pending: BTreeMap<u64, u64>,
    /// Intervals of completed operations that have not yet been checked for overlap with faults.
    spans: Vec<(u64, u64)>,
    overlapping: usize,
    functions: BTreeMap<Arc<str>, (FunctionSummary, Histogram<u64>)>,
    evidence: Evidence,
}

impl Digest {
    /// Creates a digest that keeps the latest `operations` operations.
    pub fn new(operations: usize) -> Self {
        Digest { window: 2 * operations, ..Digest::default() }
    }

    /// Adds the next event.
    pub fn add(&mut self, event: &Event) {
        self.evidence.add(event);
        let Process::Client(process) = event.process else {
            self.in_final_reads |= &*event.f == FINAL_READS;
            return self.named.push(event.clone());
        };
        if !self.in_final_reads {
            if self.latest.len() >= self.window {
                self.latest.pop_front();
            }
            self.latest.push_back(event.clone());
        }
        let now = event.time.unwrap_or(0);
        if event.kind == EventType::Invoke {
            self.pending.insert(process, now);
        } else if let Some(invoked) = self.pending.remove(&process) {
            self.count(event, invoked, now);
        }
    }

    /// Returns the number of completed operations.
    pub fn operations(&self) -> usize {
        self.functions.values().map(|(it, _)| it.ok + it.fail + it.info).sum()
    }

    fn count(&mut self, end: &Event, invoked: u64, now: u64) {
        let fresh = || {
            (
                FunctionSummary::new(&end.f),
                Histogram::new(3).expect("three significant digits are supported"),
            )
        };
        let (summary, latencies) = self.functions.entry(end.f.clone()).or_insert_with(fresh);
        match end.kind {
            EventType::Ok => {
                summary.ok += 1;
                *latencies += now.saturating_sub(invoked);
            }
            EventType::Fail => summary.fail += 1,
            _ => summary.info += 1,
        }
        if self.spans.len() >= self.window {
            self.count_overlaps();
        }
        self.spans.push((invoked, now));
    }

    fn count_overlaps(&mut self) {
        let faults = fault_intervals(&fault_log::faults(&self.named));
        self.overlapping +=
            self.spans.drain(..).filter(|(from, to)| overlap(&faults, *from, *to)).count();
    }

    /// Returns the run's results. A violation is rechecked and explained using the whole history of
    /// its key.
    ///
    /// # Errors
    /// Fails if the events do not form a valid history.
    pub fn judge(
        self,
        plan: &Plan,
        recovery: Recovery,
        found: StreamResult,
    ) -> Result<Judged, EvaluationError> {
        self.conclude(plan, (recovery, Findings::default()), found)
    }

    pub(crate) fn conclude(
        mut self,
        plan: &Plan,
        (recovery, mut findings): End,
        found: StreamResult,
    ) -> Result<Judged, EvaluationError> {
        self.count_overlaps();
        let (mut events, rows) = match found {
            StreamResult::Violation(events) => (events, None),
            StreamResult::Rows(rows) => (self.take_latest(), Some(rows)),
        };
        events.append(&mut self.named);
        events.sort_by_key(|event| event.index);
        events.dedup_by_key(|event| event.index);
        let history = History::from_events(&events)?;
        let which = if rows.is_some() {
            "the last of the workload"
        } else {
            "those on the key with the violation"
        };
        let shown = format!("the timeline has {} operations: {which}", count(history.len()));
        // The history of one key cannot show whether weaker guarantees held.
        let spec = Scope { all: false, ..Scope::live() }.spec(plan)?;
        let subject = plan.workload.model.parse()?;
        let report = match rows {
            Some(rows) => {
                let outcomes = self.evidence.outcomes().clone();
                let recorded = Findings::of_events(history.named_events());
                Report::of_rows(subject, self.operations(), rows, outcomes, recorded)
            }
            None => spec.check_as(&subject, &history)?,
        };
        findings.extend(self.evidence.findings(plan));
        let figures = self.figures(&history);
        let mut judged = conclude(plan, report, history, (recovery, findings), figures);
        judged.results.figures.push(shown);
        Ok(judged)
    }

    /// Takes the latest events, dropping completions whose invocation was not kept.
    fn take_latest(&mut self) -> Vec<Event> {
        let mut seen = BTreeSet::new();
        let has_invocation = |event: &Event| {
            !seen.insert(event.process.to_string()) || event.kind == EventType::Invoke
        };
        self.latest.drain(..).filter(has_invocation).collect()
    }

    fn figures(self, shown: &History) -> (Coverage, Vec<FunctionSummary>) {
        let with_latency = |(summary, all): (FunctionSummary, Histogram<u64>)| {
            let [p50_ns, p99_ns, max_ns] =
                [0.5, 0.99, 1.0].map(|share| all.value_at_quantile(share));
            FunctionSummary {
                latency: (!all.is_empty()).then_some(Latency { p50_ns, p99_ns, max_ns }),
                ..summary
            }
        };
        let functions: Vec<_> = self.functions.into_values().map(with_latency).collect();
        let reads = functions.iter().filter(|it| is_read(&it.f, || Value::Nil));
        let successful_reads = reads.map(|it| it.ok).sum();
        let overlapping = self.overlapping;
        (Coverage { overlapping, successful_reads, ..coverage(shown) }, functions)
    }
}
