//! The results of a run of days, whose history fits into no memory.
//!
//! The verdict is that of [`rashomon_checker::online`] or of [`ByKey`](super::ByKey).
//! Everything else is counted here while the events pass, and the
//! latest of them are kept for the timeline.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use hdrhistogram::Histogram;
use rashomon_checker::consistency::FINAL_READS;
use rashomon_checker::history::{Event, EventType, History, Process, Value};
use rashomon_checker::verdict::{Findings, Report};

use super::coverage::{coverage, overlap, under_faults};
use super::evidence::Evidence;
use super::{End, Found, JudgeError, Judged, Scope, conclude};
use crate::figures::count;
use crate::operation::is_read;
use crate::plan::Plan;
use crate::results::{Coverage, FunctionSummary, Latency};
use crate::run::{Recovery, chronicle};

/// What is kept of a history.
#[derive(Debug, Default)]
pub struct Digest {
    /// So many events of clients are kept.
    window: usize,
    latest: VecDeque<Event>,
    /// Whether the final reads have begun. They are many, and would push the work out of the timeline.
    is_ending: bool,
    /// Faults, leaders and memory.
    named: Vec<Event>,
    /// When the operation began that each process is busy with.
    busy: BTreeMap<u64, u64>,
    /// From when to when operations were under way that are not yet held against the faults.
    spans: Vec<(u64, u64)>,
    overlapping: usize,
    functions: BTreeMap<Arc<str>, (FunctionSummary, Histogram<u64>)>,
    evidence: Evidence,
}

impl Digest {
    /// Keeps the latest so many operations.
    pub fn new(operations: usize) -> Self {
        Digest { window: 2 * operations, ..Digest::default() }
    }

    /// Takes the next event.
    pub fn add(&mut self, event: &Event) {
        self.evidence.add(event);
        let Process::Client(process) = event.process else {
            self.is_ending |= &*event.f == FINAL_READS;
            return self.named.push(event.clone());
        };
        if !self.is_ending {
            if self.latest.len() >= self.window {
                self.latest.pop_front();
            }
            self.latest.push_back(event.clone());
        }
        let now = event.time.unwrap_or(0);
        if event.kind == EventType::Invoke {
            self.busy.insert(process, now);
        } else if let Some(began) = self.busy.remove(&process) {
            self.count(event, began, now);
        }
    }

    /// How many operations have ended.
    pub fn operations(&self) -> usize {
        self.functions.values().map(|(it, _)| it.ok + it.fail + it.info).sum()
    }

    fn count(&mut self, end: &Event, began: u64, now: u64) {
        let fresh =
            || (FunctionSummary::new(&end.f), Histogram::new(3).expect("it can have three digits"));
        let (summary, latencies) = self.functions.entry(end.f.clone()).or_insert_with(fresh);
        match end.kind {
            EventType::Ok => {
                summary.ok += 1;
                *latencies += now.saturating_sub(began);
            }
            EventType::Fail => summary.fail += 1,
            _ => summary.info += 1,
        }
        if self.spans.len() >= self.window {
            self.count_overlaps();
        }
        self.spans.push((began, now));
    }

    fn count_overlaps(&mut self) {
        let faults = under_faults(&chronicle::faults(&self.named));
        self.overlapping +=
            self.spans.drain(..).filter(|(from, to)| overlap(&faults, *from, *to)).count();
    }

    /// The results of the run. A violation is judged and explained again, from the whole history of its key.
    ///
    /// # Errors
    /// When the events are no history.
    pub fn judge(
        self,
        plan: &Plan,
        recovery: Recovery,
        found: Found,
    ) -> Result<Judged, JudgeError> {
        self.conclude(plan, (recovery, Findings::default()), found)
    }

    pub(crate) fn conclude(
        mut self,
        plan: &Plan,
        (recovery, mut findings): End,
        found: Found,
    ) -> Result<Judged, JudgeError> {
        self.count_overlaps();
        let (mut events, rows) = match found {
            Found::Violation(events) => (events, None),
            Found::Rows(rows) => (self.take_latest(), Some(rows)),
        };
        events.append(&mut self.named);
        events.sort_by_key(|event| event.index);
        events.dedup_by_key(|event| event.index);
        let history = History::from_events(&events)?;
        let which = if rows.is_some() { "the last of the work" } else { "those of the key" };
        let shown = format!("the timeline has {} operations: {which}", count(history.len()));
        // One key says nothing of whether weaker guarantees held.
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

    /// The latest events, without the ends of operations that began before them.
    fn take_latest(&mut self) -> Vec<Event> {
        let mut seen = BTreeSet::new();
        let is_whole = |event: &Event| {
            !seen.insert(event.process.to_string()) || event.kind == EventType::Invoke
        };
        self.latest.drain(..).filter(is_whole).collect()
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
