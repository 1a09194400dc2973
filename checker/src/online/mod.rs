//! Online judgement: a history is judged while it grows, and what is settled of it is forgotten.
//!
//! Linearizability is local, so every key is judged by itself, and closed under prefixes, so what no
//! order explains now no later operation can mend (Herlihy & Wing, TOPLAS 1990). What is new is judged
//! by the engines that judge whole histories.
//!
//! A key can be *cut* at a moment when none of its operations is under way, but those of unknown
//! outcome, which may happen at any later time. All that the future depends on is then the set of
//! values that the register can have, and those operations: see `cut`. They take the place of
//! everything before, so memory grows with the number of keys, not with that of operations. A key
//! that is never free for a moment is not cut, and neither is one whose values are not unique while an
//! operation of unknown outcome is pending.

mod cut;
#[cfg(test)]
mod tests;

use std::mem;

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::explain::Explanation;
use crate::history::{Event, EventType, History, HistoryError, Process, Value};
use crate::linearizability::{Bound, Options, Verdict, check};
use crate::model::{Model, ModelError};
use cut::Cut;

/// Judges a history while it grows.
#[derive(Debug)]
pub struct Online {
    model: Model,
    options: Options,
    objects: IndexMap<Option<Value>, Object, FxBuildHasher>,
    /// The object that each process is busy with, by its place.
    busy: FxHashMap<u64, usize>,
    /// The objects that have changed since they were judged.
    changed: Vec<usize>,
    /// Events since all of those were looked at.
    since: usize,
    operations: u64,
    undecided: Option<Bound>,
    is_tested: bool,
}

/// A key, from its last cut on.
#[derive(Debug, Default)]
struct Object {
    /// The values that it can have had at the cut; none if there was no cut.
    values: Vec<Value>,
    /// Operations from before the cut that may yet happen, and all events since.
    events: Vec<Event>,
    /// How many events there were when it was last judged, and when it was last looked at.
    judged: usize,
    seen: usize,
    /// Whether it is among those that have changed.
    is_listed: bool,
}

/// A violation, as far as it can be told without what was forgotten.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The key that shows it; `None` if the history has only one object.
    pub key: Option<Value>,
    /// What happened to it since its last cut, after writes of the values that it could have then.
    pub events: Vec<Event>,
    /// Why no order explains that.
    pub explanation: Box<Explanation>,
}

/// Why a history cannot be judged online.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OnlineError {
    /// Only registers can.
    #[error(
        "a history of the model {0} cannot be judged while it grows; those of register and \
         cas-register can"
    )]
    Model(String),
    /// A process completes what it has not invoked, or invokes while it is busy.
    #[error("line {line}: process {process} {what}")]
    Process {
        /// The line of the event.
        line: u32,
        /// The process.
        process: u64,
        /// What it does.
        what: &'static str,
    },
    /// The model cannot read an operation.
    #[error(transparent)]
    Operation(#[from] ModelError),
    /// The events are no history.
    #[error(transparent)]
    History(#[from] HistoryError),
}

/// After so many events the history is judged also if nobody asks.
const BATCH: usize = 8_192;

impl Online {
    /// Whether histories of this model can be judged while they grow.
    pub fn can_judge(model: &Model) -> bool {
        matches!(model, Model::Register { .. } | Model::CasRegister { .. })
    }

    /// An empty history of registers.
    ///
    /// # Errors
    ///
    /// [`OnlineError::Model`] if the model is of something else.
    pub fn new(model: Model, options: Options) -> Result<Self, OnlineError> {
        if !Self::can_judge(&model) {
            return Err(OnlineError::Model(model.to_string()));
        }
        Ok(Online {
            model,
            options,
            objects: IndexMap::default(),
            busy: FxHashMap::default(),
            changed: Vec::new(),
            since: 0,
            operations: 0,
            undecided: None,
            is_tested: false,
        })
    }

    /// Adds the next event, and judges what is new when it has become much.
    ///
    /// # Errors
    ///
    /// When the events are no history, or none that the model can read.
    pub fn add(&mut self, event: &Event) -> Result<Option<Violation>, OnlineError> {
        let Process::Client(process) = event.process else { return Ok(None) };
        let wrong = |what| OnlineError::Process { line: event.line, process, what };
        let place = if event.kind == EventType::Invoke {
            let entry = self.objects.entry(event.key.clone());
            let place = entry.index();
            entry.or_default().begin(event);
            if self.busy.insert(process, place).is_some() {
                return Err(wrong("invokes while its previous operation is pending"));
            }
            self.operations += 1;
            place
        } else {
            let place = self.busy.remove(&process);
            let place = place.ok_or_else(|| wrong("completes what it has not invoked"))?;
            self.objects[place].end(event);
            place
        };
        if !mem::replace(&mut self.objects[place].is_listed, true) {
            self.changed.push(place);
        }
        self.since += 1;
        if self.since < BATCH { Ok(None) } else { self.look() }
    }

    /// Judges what is new; an operation that is under way may or may not have happened.
    ///
    /// # Errors
    ///
    /// As [`Self::add`].
    pub fn look(&mut self) -> Result<Option<Violation>, OnlineError> {
        self.judge(false)
    }

    /// Judges all that is left, when no more events come.
    ///
    /// # Errors
    ///
    /// As [`Self::add`].
    pub fn finish(&mut self) -> Result<Option<Violation>, OnlineError> {
        self.judge(true)
    }

    /// The number of operations so far.
    pub fn operations(&self) -> u64 {
        self.operations
    }

    /// Whether some answer that was judged depended on what had been done before; see [`Model::is_tested_by`].
    pub fn is_tested(&self) -> bool {
        self.is_tested
    }

    /// The number of keys so far.
    pub fn keys(&self) -> usize {
        self.objects.len()
    }

    /// How many events are kept.
    pub fn kept(&self) -> usize {
        self.objects.values().map(|object| object.events.len()).sum()
    }

    /// The first bound that was hit, if a key could not be decided.
    pub fn undecided(&self) -> Option<&Bound> {
        self.undecided.as_ref()
    }

    fn judge(&mut self, all: bool) -> Result<Option<Violation>, OnlineError> {
        self.since = 0;
        for place in mem::take(&mut self.changed) {
            let Some((key, object)) = self.objects.get_index_mut(place) else { continue };
            if !all && object.can_wait() {
                self.changed.push(place);
                continue;
            }
            object.is_listed = false;
            self.is_tested =
                self.is_tested || self.model.is_tested_by(&History::from_events(&object.events)?);
            match object.judge(key.as_ref(), &self.model, &self.options)? {
                Verdict::Valid(_) => {}
                Verdict::Invalid(explanation) => {
                    let events = object.all(key.as_ref(), &self.model);
                    return Ok(Some(Violation { key: key.clone(), events, explanation }));
                }
                Verdict::Unknown(bound) => {
                    self.undecided.get_or_insert(bound);
                }
            }
        }
        Ok(None)
    }
}

impl Object {
    fn begin(&mut self, event: &Event) {
        self.events.push(event.clone());
    }

    /// Adds a completion. What did not happen, and a read without an answer, constrain nothing.
    fn end(&mut self, event: &Event) {
        let is_read = matches!(&*event.f, "read" | "r");
        if event.kind == EventType::Ok || event.kind == EventType::Info && !is_read {
            return self.events.push(event.clone());
        }
        if let Some(place) = self.events.iter().rposition(|it| it.process == event.process) {
            self.events.remove(place);
        }
    }

    /// Whether it is better judged later: an object that is always busy would be judged again and
    /// again. One that nothing happens to is judged at once.
    fn can_wait(&mut self) -> bool {
        let (now, before) = (self.events.len(), mem::replace(&mut self.seen, self.events.len()));
        now != before && now < self.judged + self.judged / 4
    }

    /// The last place in its events where nothing was under way.
    fn last_free(&self) -> usize {
        let (mut open, mut last) = (0_i64, 0);
        for (place, event) in self.events.iter().enumerate() {
            open += if event.kind == EventType::Invoke { 1 } else { -1 };
            if open == 0 {
                last = place + 1;
            }
        }
        last
    }

    /// What is kept of it, with what stands for everything before.
    fn all(&self, key: Option<&Value>, model: &Model) -> Vec<Event> {
        [cut::beginning(key, &self.values, model), self.events.clone()].concat()
    }

    /// Judges what is kept of it, and cuts it if that is possible.
    fn judge(
        &mut self,
        key: Option<&Value>,
        model: &Model,
        options: &Options,
    ) -> Result<Verdict, OnlineError> {
        self.judged = self.events.len();
        let judge = |events: &[Event]| -> Result<Verdict, OnlineError> {
            Ok(check(&History::from_events(events)?, model, options)?)
        };
        let events = self.all(key, model);
        let verdict = judge(&events)?;
        let free = self.last_free() + events.len() - self.events.len();
        if matches!(verdict, Verdict::Valid(_)) && free > 0 {
            let (settled, rest) = events.split_at(free);
            let can_be = |events: &[Event], value: &Value| {
                let events = [events, &cut::read(key, value)].concat();
                Ok(matches!(judge(&events)?, Verdict::Valid(_)))
            };
            if let Some(Cut { values, pending }) = cut::cut(settled, model, can_be)? {
                let events = [&pending[..], rest].concat();
                self.judged = events.len();
                (self.values, self.events, self.seen) = (values, events, self.judged);
            }
        }
        Ok(verdict)
    }
}
