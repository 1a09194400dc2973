//! Builds the results of long runs whose history does not fit in memory.
//!
//! The verdict comes from [`online`](rashomon_checker::internal::online) or [`ByKey`](rashomon_checker::internal::verdict::stream::by_key::ByKey). This module
//! computes the statistics from the event stream, and keeps the latest events for the report's
//! timeline.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use hdrhistogram::Histogram;
use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::objects::FINAL_READS;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::verdict::error::EvaluationError;
use rashomon_checker::internal::verdict::finding::Findings;
use rashomon_checker::internal::verdict::stream::growing::StreamResult;
use rashomon_checker::verdict::Report;

use super::Judged;
use super::check::{End, Scope, assemble_results};
use super::coverage::{coverage, fault_intervals, overlaps_any};
use super::evidence::Evidence;
use crate::events::fault_log;
use crate::notes::note::Note;
use crate::operation::functions::is_read;
use crate::operation::statistics::{FunctionSummary, Latency};
use crate::plan::Plan;
use crate::results::recovery::Recovery;
use crate::results::statistics::Coverage;
use crate::text::figures::count;

/// A streaming summary of a history: statistics and the most recent events.
#[derive(Debug, Default)]
pub struct Digest {
    /// Maximum number of client events to keep.
    window: usize,
    latest: VecDeque<Event>,
    /// Whether the final reads have started. Their events are not kept, because they would displace
    /// the workload's events from the report's timeline.
    in_final_reads: bool,
    /// Non-client events: faults, leader changes and memory samples.
    non_client_events: Vec<Event>,
    /// Invocation time of each process's pending operation.
    pending: BTreeMap<u64, u64>,
    /// Intervals of completed operations that have not yet been checked for overlap with faults.
    spans: Vec<(u64, u64)>,
    overlapping: usize,
    functions: BTreeMap<Arc<str>, (FunctionSummary, Histogram<u64>)>,
    evidence: Evidence,
}

impl Digest {
    /// Creates an empty summary that keeps the most recent `operations` operations.
    pub fn new(operations: usize) -> Self {
        Digest { window: 2 * operations, ..Digest::default() }
    }

    /// Adds the next event of the history.
    pub fn add(&mut self, event: &Event) {
        self.evidence.add(event);
        let Process::Client(process) = event.process else {
            self.in_final_reads |= &*event.f == FINAL_READS;
            return self.non_client_events.push(event.clone());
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
            self.record_completion(event, invoked, now);
        }
    }

    /// Returns the number of completed operations.
    pub(crate) fn operations(&self) -> usize {
        self.functions.values().map(|(it, _)| it.ok + it.fail + it.info).sum()
    }

    fn record_completion(&mut self, end: &Event, invoked: u64, now: u64) {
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
        let faults = fault_intervals(&fault_log::faults(&self.non_client_events));
        self.overlapping +=
            self.spans.drain(..).filter(|(from, to)| overlaps_any(&faults, *from, *to)).count();
    }

    /// Returns the run's results. A violation is checked again and explained using all operations
    /// on the affected key.
    ///
    /// # Errors
    /// Fails if the events do not form a valid history.
    pub fn judge(
        self,
        plan: &Plan,
        recovery: Recovery,
        found: StreamResult,
    ) -> Result<Judged, EvaluationError> {
        self.build_results(plan, (recovery, Findings::default()), found)
    }

    pub(crate) fn build_results(
        mut self,
        plan: &Plan,
        (recovery, mut findings): End,
        found: StreamResult,
    ) -> Result<Judged, EvaluationError> {
        self.count_overlaps();
        let (mut events, rows) = match found {
            StreamResult::Violation(events) => (events, None),
            StreamResult::Rows(rows) => (self.take_latest_events(), Some(rows)),
        };
        events.append(&mut self.non_client_events);
        events.sort_by_key(|event| event.index);
        events.dedup_by_key(|event| event.index);
        let history = History::from_events(&events)?;
        let which = if rows.is_some() {
            "the most recent ones before the final reads"
        } else {
            "those on the key where the violation occurred"
        };
        let shown = format!(
            "the run is long, so the timeline shows only {} operations: {which}",
            count(history.len())
        );
        // Skip the guarantees that the store does not claim: only part of the history is available,
        // which cannot show that they held.
        let spec = Scope { all: false, ..Scope::live() }.checker_spec(plan)?;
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
        let figures = self.into_statistics(&history);
        let mut judged = assemble_results(plan, report, history, (recovery, findings), figures);
        judged.results.notes.push(Note::measurement(shown));
        Ok(judged)
    }

    /// Takes the latest events, dropping completions whose invocation was not kept.
    fn take_latest_events(&mut self) -> Vec<Event> {
        let mut seen = BTreeSet::new();
        let has_invocation = |event: &Event| {
            !seen.insert(event.process.to_string()) || event.kind == EventType::Invoke
        };
        self.latest.drain(..).filter(has_invocation).collect()
    }

    fn into_statistics(self, shown: &History) -> (Coverage, Vec<FunctionSummary>) {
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
