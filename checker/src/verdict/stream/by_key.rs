//! Checks a growing history one key at a time.
//!
//! Linearizability is local (Herlihy & Wing, TOPLAS 1990), and so are most weaker guarantees: they
//! hold for a history if they hold for every key. Events are therefore stored on disk by key. A key
//! that has changed is rechecked from its start, by the same code that checks whole histories.
//! Memory holds the events of one key, and a few words for each other key.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::path::Path;

use indexmap::IndexMap;

use super::growing::StreamResult;
use super::key_file::{BlockLocation, EventsByKeyFile};
use crate::consistency::guarantee::Guarantee;
use crate::consistency::objects::FINAL_READS;
use crate::engines::options::Options;
use crate::history::event::{Event, EventType, Process};
use crate::history::operation::History;
use crate::history::value::Value;
use crate::model::built_in::Model;
use crate::verdict::error::EvaluationError;
use crate::verdict::finding::Finding;
use crate::verdict::guarantees::assumptions::UNSTATED_CLOCKS;
use crate::verdict::guarantees::{self, Guarantees, Row};
use crate::verdict::input::subject::Subject;
use crate::verdict::report::Report;
use crate::verdict::spec::Spec;
use crate::verifier::Accepted;

/// Rate limit for rechecking keys, in events: each new event and each call of `add` allow this many
/// events to be rechecked. This leaves CPU time for the clients when keys have long histories.
const RECHECK_ALLOWANCE_PER_EVENT: i64 = 8;
const RECHECK_ALLOWANCE_PER_POLL: i64 = 4_000;

/// An incremental checker that checks a growing history key by key.
#[derive(Debug)]
pub struct ByKey {
    subject: Subject,
    pub(super) spec: Spec,
    keys: IndexMap<Option<Value>, KeyState>,
    file: EventsByKeyFile,
    /// For each process with a pending operation, the index of that operation's key in `keys`.
    pending_key: BTreeMap<u64, usize>,
    /// Indices of the keys that have changed since they were last checked.
    changed: VecDeque<usize>,
    /// Token bucket for the rate limit: the number of events that may be rechecked now.
    credit: i64,
    /// The events that affect every key's verdict: the marker for the start of the final reads, and
    /// records that the clocks were not stated, or that the run failed or was interrupted.
    common: Vec<Event>,
    operations: u64,
    /// The index of the first key with a violation that no later events can undo, and that
    /// violation.
    violated: Option<(usize, Finding)>,
    /// The verifier's acceptance, once [`finish`](Self::finish) has found an order for every key.
    pub(super) accepted: Option<Accepted>,
}

#[derive(Debug, Default)]
struct KeyState {
    last: Option<BlockLocation>,
    has_changed: bool,
}

impl ByKey {
    /// Returns `true` if this checker supports `model`, and `guarantees` hold for a history exactly
    /// when they hold for each key.
    pub fn supports(model: &Model, guarantees: &Guarantees) -> bool {
        use Model::{CasRegister, Counter, GrowOnlySet, Kv, Register};
        let is_local =
            |it: &Guarantee| it.is_local() || Guarantee::outside_hierarchy().contains(it);
        matches!(model, Register { .. } | CasRegister { .. } | Kv { .. } | GrowOnlySet | Counter)
            && guarantees.others.iter().all(is_local)
            && (guarantees.linearizable || !guarantees.others.is_empty())
    }

    /// Creates a checker for an empty history, which stores events in a temporary file in
    /// `directory`.
    ///
    /// # Errors
    /// If the temporary file cannot be created.
    pub fn new(
        model: Model,
        guarantees: Guarantees,
        limits: Options,
        directory: &Path,
    ) -> Result<Self, EvaluationError> {
        Ok(ByKey {
            subject: Subject::Object(model.clone()),
            spec: Spec::new().system(Subject::Object(model), guarantees).limits(limits),
            keys: IndexMap::new(),
            file: EventsByKeyFile::new(directory)?,
            pending_key: BTreeMap::new(),
            changed: VecDeque::new(),
            credit: 0,
            common: Vec::new(),
            operations: 0,
            violated: None,
            accepted: None,
        })
    }

    /// Returns the numbers of operations and keys so far.
    pub(crate) fn size(&self) -> (u64, usize) {
        (self.operations, self.keys.len())
    }

    /// Returns `true` if a violation was found that no later events can undo.
    pub fn has_violation(&self) -> bool {
        self.violated.is_some()
    }

    /// Returns a violation that no later events can undo, if one was found.
    pub(crate) fn violation(&self) -> Option<&Finding> {
        self.violated.as_ref().map(|(_, finding)| finding)
    }

    /// Adds `events`, which may be empty, and rechecks keys that have changed.
    ///
    /// # Errors
    /// If the events are not a valid history for the model, or the disk is full.
    pub fn add(&mut self, events: &[Event]) -> Result<(), EvaluationError> {
        for (index, events) in self.group_by_key(events) {
            let key = &mut self.keys[index];
            key.last = Some(self.file.append(key.last, &events)?);
            if !mem::replace(&mut key.has_changed, true) {
                self.changed.push_back(index);
            }
        }
        self.credit = self.credit.min(0)
            + RECHECK_ALLOWANCE_PER_POLL
            + RECHECK_ALLOWANCE_PER_EVENT * events.len() as i64;
        while self.credit > 0
            && !self.has_violation()
            && let Some(index) = self.changed.pop_front()
        {
            self.keys[index].has_changed = false;
            let (events, report) = self.check_key(index)?;
            self.credit -= events.len() as i64;
            self.violated = report.certain_violation().map(|finding| (index, finding.clone()));
        }
        Ok(())
    }

    /// Groups client events by the index of their key.
    fn group_by_key(&mut self, events: &[Event]) -> BTreeMap<usize, Vec<Event>> {
        let mut groups: BTreeMap<usize, Vec<Event>> = BTreeMap::new();
        for event in events {
            let Process::Client(process) = event.process else {
                let cuts_short = Finding::of_event(event).is_some_and(|it| it.cuts_run_short());
                if cuts_short || [FINAL_READS, UNSTATED_CLOCKS].contains(&&*event.f) {
                    self.common.push(event.clone());
                }
                continue;
            };
            // A completion event may omit its key, so use the key of the process's pending
            // invocation.
            let index = self.pending_key.remove(&process).unwrap_or_else(|| {
                let entry = self.keys.entry(event.key.clone());
                let index = entry.index();
                entry.or_default();
                index
            });
            if event.kind == EventType::Invoke {
                self.pending_key.insert(process, index);
                self.operations += 1;
            }
            groups.entry(index).or_default().push(event.clone());
        }
        groups
    }

    /// Checks all keys and returns the result. Call this after the last event.
    ///
    /// # Errors
    /// As [`Self::add`].
    pub fn finish(&mut self) -> Result<StreamResult, EvaluationError> {
        let mut rows: Vec<Row> = Vec::new();
        let mut acceptances = Vec::new();
        let (violated, count) = (self.violated.as_ref().map(|(index, _)| *index), self.keys.len());
        for index in violated.into_iter().chain((0..count).filter(|index| Some(*index) != violated))
        {
            let (events, report) = self.check_key(index)?;
            if guarantees::first_violated(&report.guarantees).is_some() {
                return Ok(StreamResult::Violation(events));
            }
            acceptances.push(report.accepted_linearization);
            guarantees::merge(&mut rows, report.guarantees);
        }
        self.accepted = acceptances.into_iter().reduce(Option::and).flatten();
        Ok(StreamResult::Rows(rows))
    }

    /// Reads all events of a key, and checks them.
    fn check_key(&mut self, index: usize) -> Result<(Vec<Event>, Report), EvaluationError> {
        let mut events = self.file.read(self.keys[index].last)?;
        for common in &self.common {
            events.insert(events.partition_point(|it| it.line < common.line), common.clone());
        }
        let mut history = History::from_events(&events)?;
        // The meaning of an update's result depends on all keys.
        history.result_meanings = Some(Vec::new());
        let report = self.spec.check_as(&self.subject, &history)?;
        Ok((events, report))
    }
}
