//! Online checking: a history is checked while it grows, and old events are discarded once they
//! cannot affect the verdict.
//!
//! Linearizability is local, so each key is checked separately. It is also prefix-closed, so later
//! operations cannot repair a violation (Herlihy & Wing, TOPLAS 1990). New events are checked by
//! the same engines as whole histories.
//!
//! A key gets a *checkpoint* when only indeterminate operations are pending on it. The future then
//! depends only on the register's possible values and on those operations. They replace all earlier
//! events, so memory grows with the number of keys, not the number of operations. A key gets no
//! checkpoint if it is never idle, or if its values are not unique while an indeterminate operation
//! is pending.

mod checkpoint;
#[cfg(test)]
mod tests;

use std::mem;
use std::time::Instant;

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::common::stopwatch::Stopwatch;
use crate::engines::options::Options;
use crate::explain::Explanation;
use crate::history::event::{Event, EventType, Process};
use crate::history::operation::History;
use crate::history::pairing::HistoryError;
use crate::history::value::Value;
use crate::linearizability::verdict::{Bound, Verdict};
use crate::linearizability::{Checked, WholeOrder, examine_timed};
use crate::model::ModelError;
use crate::model::built_in::Model;
use crate::verifier::Accepted;
use checkpoint::Checkpoint;

/// Incremental linearizability checker for register histories.
#[derive(Debug)]
pub(crate) struct Online {
    model: Model,
    options: Options,
    objects: IndexMap<Option<Value>, KeyHistory, FxBuildHasher>,
    /// For each process with a pending operation, the index of that operation's key in `objects`.
    pending_objects: FxHashMap<u64, usize>,
    /// Indices into `objects` of the keys that have had new events since they were last checked.
    changed: Vec<usize>,
    /// Number of events added since the last check.
    unchecked_events: usize,
    operations: u64,
    undecided: Option<Bound>,
    is_tested: bool,
    /// The verifier's acceptance of the latest check, if that found an order.
    pub(crate) accepted: Option<Accepted>,
}

/// The history of one key since its last checkpoint, at which earlier events were discarded.
#[derive(Debug, Default)]
struct KeyHistory {
    /// The register's possible values at the last checkpoint. Empty if there has been no
    /// checkpoint.
    values: Vec<Value>,
    /// Events of the operations that were still pending at the last checkpoint, followed by all
    /// later events.
    events: Vec<Event>,
    /// Length of `events` at the last check. `seen_len` is its length at the last call of
    /// `can_postpone_check`.
    checked_len: usize,
    seen_len: usize,
    /// Whether this key is listed in [`Online::changed`].
    is_listed: bool,
    /// The time until which a long history is not checked again while it grows.
    rests_until: Option<Instant>,
}

/// A violation found by [`Online`], described with the events that were still retained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    /// Key of the violation, or `None` if the history has only one object.
    pub key: Option<Value>,
    /// The key's retained events. If earlier events were discarded, synthetic writes of the values
    /// that the key could then have held come first.
    pub events: Vec<Event>,
    /// Explanation of why these events are not linearizable.
    pub explanation: Box<Explanation>,
}

/// Error for a history that cannot be checked online.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OnlineError {
    /// The named model is not a register, and only registers are supported.
    #[error("the model {0} cannot be checked online; only register and cas-register can")]
    Model(String),
    /// A process completed an operation that it had not invoked, or invoked one while another was
    /// pending.
    #[error("line {line}: process {process} {what}")]
    Process {
        /// The line of the event.
        line: u32,
        /// The process number.
        process: u64,
        /// Description of what the process did wrong.
        what: &'static str,
    },
    /// The model cannot decode an operation.
    #[error(transparent)]
    Operation(#[from] ModelError),
    /// The events do not form a well-formed history.
    #[error(transparent)]
    History(#[from] HistoryError),
}

/// Number of events after which a check runs automatically.
const EVENTS_PER_CHECK: usize = 8_192;

impl Online {
    /// Returns whether histories of `model` can be checked online.
    fn supports(model: &Model) -> bool {
        matches!(model, Model::Register { .. } | Model::CasRegister { .. })
    }

    /// Creates a checker with an empty history.
    ///
    /// # Errors
    ///
    /// [`OnlineError::Model`] if `model` is not a register model.
    pub(crate) fn new(model: Model, options: Options) -> Result<Self, OnlineError> {
        if !Self::supports(&model) {
            return Err(OnlineError::Model(model.to_string()));
        }
        Ok(Online {
            model,
            options,
            objects: IndexMap::default(),
            pending_objects: FxHashMap::default(),
            changed: Vec::new(),
            unchecked_events: 0,
            operations: 0,
            undecided: None,
            is_tested: false,
            accepted: None,
        })
    }

    /// Adds the next event, and runs a check once enough new events have accumulated.
    ///
    /// # Errors
    ///
    /// If the history is not well-formed, or the model cannot decode an operation.
    pub(crate) fn add(&mut self, event: &Event) -> Result<Option<Violation>, OnlineError> {
        let Process::Client(process) = event.process else { return Ok(None) };
        let process_error = |what| OnlineError::Process { line: event.line, process, what };
        let index = if event.kind == EventType::Invoke {
            let entry = self.objects.entry(event.key.clone());
            let index = entry.index();
            entry.or_default().on_invocation(event);
            if self.pending_objects.insert(process, index).is_some() {
                return Err(process_error(
                    "invokes an operation while its previous one is pending",
                ));
            }
            self.operations += 1;
            index
        } else {
            let index = self.pending_objects.remove(&process);
            let index = index
                .ok_or_else(|| process_error("completes an operation that it has not invoked"))?;
            self.objects[index].on_completion(event);
            index
        };
        if !mem::replace(&mut self.objects[index].is_listed, true) {
            self.changed.push(index);
        }
        self.unchecked_events += 1;
        if self.unchecked_events < EVENTS_PER_CHECK { Ok(None) } else { self.check() }
    }

    /// Checks the new events. Pending operations are treated as indeterminate.
    ///
    /// # Errors
    ///
    /// See [`Self::add`].
    pub(crate) fn check(&mut self) -> Result<Option<Violation>, OnlineError> {
        self.check_changed_keys(false)
    }

    /// Checks all remaining events. Call it after the last event.
    ///
    /// # Errors
    ///
    /// See [`Self::add`].
    pub(crate) fn finish(&mut self) -> Result<Option<Violation>, OnlineError> {
        self.check_changed_keys(true)
    }

    /// Returns the number of operations invoked so far.
    pub(crate) fn operations(&self) -> u64 {
        self.operations
    }

    /// Returns whether any operation checked so far observed the register's state. If none did, the
    /// absence of violations means nothing. See [`Model::is_tested_by`].
    pub(crate) fn is_tested(&self) -> bool {
        self.is_tested
    }

    /// Returns the number of keys so far.
    pub(crate) fn keys(&self) -> usize {
        self.objects.len()
    }

    /// Returns the number of events retained in memory.
    #[cfg(test)]
    pub(crate) fn retained_events(&self) -> usize {
        self.objects.values().map(|object| object.events.len()).sum()
    }

    /// Returns the first limit that stopped the check of a key, if any did.
    pub(crate) fn undecided(&self) -> Option<&Bound> {
        self.undecided.as_ref()
    }

    /// Describes `violation` in a sentence. If early events of its key were discarded, the sentence
    /// does not claim where the observed value came from.
    pub(crate) fn describe(&self, violation: &Violation) -> String {
        match self.objects.get(&violation.key).is_some_and(|object| !object.values.is_empty()) {
            true => violation.explanation.sentence_for_truncated_history(),
            false => violation.explanation.sentence().to_owned(),
        }
    }

    fn check_changed_keys(&mut self, is_final: bool) -> Result<Option<Violation>, OnlineError> {
        self.unchecked_events = 0;
        for index in mem::take(&mut self.changed) {
            let Some((key, object)) = self.objects.get_index_mut(index) else { continue };
            if !is_final && object.can_postpone_check() {
                self.changed.push(index);
                continue;
            }
            object.is_listed = false;
            let began = Instant::now();
            self.is_tested =
                self.is_tested || self.model.is_tested_by(&History::from_events(&object.events)?);
            let checked = object.check_and_checkpoint(key.as_ref(), &self.model, &self.options)?;
            self.accepted = checked.accepted;
            match checked.examined.verdict {
                Verdict::Valid(_) => {}
                Verdict::Invalid(explanation) => {
                    let events = object.events_with_initial_writes(key.as_ref(), &self.model);
                    return Ok(Some(Violation { key: key.clone(), events, explanation }));
                }
                Verdict::Unknown(bound) => {
                    self.undecided.get_or_insert(bound);
                }
            }
            object.rests_until =
                (object.events.len() > EVENTS_PER_CHECK).then(|| began + 5 * began.elapsed());
        }
        Ok(None)
    }
}

impl KeyHistory {
    fn on_invocation(&mut self, event: &Event) {
        self.events.push(event.clone());
    }

    /// Adds a completion. Failed operations and indeterminate reads impose no constraints, so they
    /// are removed instead.
    fn on_completion(&mut self, event: &Event) {
        let is_read = matches!(&*event.f, "read" | "r" | "get");
        if event.kind == EventType::Ok || event.kind == EventType::Info && !is_read {
            return self.events.push(event.clone());
        }
        if let Some(index) = self.events.iter().rposition(|it| it.process == event.process) {
            self.events.remove(index);
        }
    }

    /// Returns whether to postpone this key's check. A key that is still receiving events is
    /// rechecked only when its history has grown by a quarter, and a long history at most a fifth of
    /// the time, to limit the cost. An idle key is checked at once.
    fn can_postpone_check(&mut self) -> bool {
        let (now, before) =
            (self.events.len(), mem::replace(&mut self.seen_len, self.events.len()));
        let is_resting = self.rests_until.is_some_and(|it| Instant::now() < it);
        now != before && (now < self.checked_len + self.checked_len / 4 || is_resting)
    }

    /// Returns the length of the longest prefix of `events` in which every invocation has a
    /// completion.
    fn quiescent_prefix_len(&self) -> usize {
        let (mut open, mut last) = (0_i64, 0);
        for (index, event) in self.events.iter().enumerate() {
            open += if event.kind == EventType::Invoke { 1 } else { -1 };
            if open == 0 {
                last = index + 1;
            }
        }
        last
    }

    /// Returns the retained events, preceded by synthetic writes that stand in for the discarded
    /// ones.
    fn events_with_initial_writes(&self, key: Option<&Value>, model: &Model) -> Vec<Event> {
        [checkpoint::initial_writes(key, &self.values, model), self.events.clone()].concat()
    }

    /// Checks the retained events and, if they are linearizable, tries to replace the older ones
    /// with a checkpoint.
    fn check_and_checkpoint(
        &mut self,
        key: Option<&Value>,
        model: &Model,
        options: &Options,
    ) -> Result<Checked, OnlineError> {
        self.checked_len = self.events.len();
        let check_events = |events: &[Event]| -> Result<Checked, OnlineError> {
            Ok(examine_timed(
                &History::from_events(events)?,
                model,
                options,
                &Stopwatch::default(),
                WholeOrder::Omitted,
            )?)
        };
        let events = self.events_with_initial_writes(key, model);
        let checked = check_events(&events)?;
        let quiescent = self.quiescent_prefix_len() + events.len() - self.events.len();
        if matches!(checked.examined.verdict, Verdict::Valid(_)) && quiescent > 0 {
            let (settled, rest) = events.split_at(quiescent);
            let can_read = |events: &[Event], value: &Value| {
                let events = [events, &checkpoint::synthetic_read(key, value)].concat();
                Ok(matches!(check_events(&events)?.examined.verdict, Verdict::Valid(_)))
            };
            if let Some(Checkpoint { values, pending }) =
                checkpoint::summarise_events(settled, model, can_read)?
            {
                let events = [&pending[..], rest].concat();
                self.checked_len = events.len();
                (self.values, self.events, self.seen_len) = (values, events, self.checked_len);
            }
        }
        Ok(checked)
    }
}
