//! A growing history, judged one key at a time.
//!
//! Linearizability is local (Herlihy & Wing, TOPLAS 1990), and so are most weaker guarantees: a history keeps them if
//! every key does. So events wait on the disk by key, and a key that has changed is judged again from its beginning, by
//! the code that judges whole histories. Memory holds the events of one key, and a few words for each of the others.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::path::Path;

use crate::consistency::{FINAL_READS, Guarantee};
use crate::history::{Event, EventType, History, Process, Value};
use crate::linearizability::Options;
use crate::model::Model;
use indexmap::IndexMap;

use super::Found;
use super::key_file::{Block, KeyFile};
use crate::verdict::guarantees::{self, Guarantees, Row};
use crate::verdict::subject::Subject;
use crate::verdict::{Finding, JudgeError, Report, Spec};

/// For each new event so many old ones may be judged again, and for each look. Long keys have to wait for their turn,
/// so that the clients keep their processors.
const CREDIT_OF_EVENT: i64 = 8;
const CREDIT_OF_LOOK: i64 = 4_000;

/// Judges a history while it grows.
#[derive(Debug)]
pub struct ByKey {
    subject: Subject,
    spec: Spec,
    keys: IndexMap<Option<Value>, Key>,
    file: KeyFile,
    /// The key that each process is busy with, by its place.
    busy: BTreeMap<u64, usize>,
    /// The keys that have changed since they were judged.
    changed: VecDeque<usize>,
    /// How many events may be judged now.
    credit: i64,
    /// The events that affect every key: the start of the final reads, and findings that cut the run short.
    common: Vec<Event>,
    operations: u64,
    /// The first key with a certain violation.
    broken: Option<(usize, Finding)>,
}

#[derive(Debug, Default)]
struct Key {
    last: Option<Block>,
    has_changed: bool,
}

impl ByKey {
    /// Whether these guarantees hold of a history exactly if they do of each key.
    pub fn can_judge(model: &Model, guarantees: &Guarantees) -> bool {
        use Model::{CasRegister, Counter, GrowOnlySet, Kv, Register};
        let is_local = |it: &Guarantee| it.is_local() || Guarantee::beside().contains(it);
        matches!(model, Register { .. } | CasRegister { .. } | Kv | GrowOnlySet | Counter)
            && guarantees.others.iter().all(is_local)
            && (guarantees.linearizable || !guarantees.others.is_empty())
    }

    /// An empty history, whose events are to wait in this directory.
    ///
    /// # Errors
    /// When no temporary file can be made.
    pub fn new(
        model: Model,
        guarantees: Guarantees,
        limits: Options,
        directory: &Path,
    ) -> Result<Self, JudgeError> {
        Ok(ByKey {
            subject: Subject::Object(model),
            spec: Spec::new().guarantees(guarantees).limits(limits).certify(true),
            keys: IndexMap::new(),
            file: KeyFile::new(directory)?,
            busy: BTreeMap::new(),
            changed: VecDeque::new(),
            credit: 0,
            common: Vec::new(),
            operations: 0,
            broken: None,
        })
    }

    /// The numbers of operations and keys so far.
    pub fn size(&self) -> (u64, usize) {
        (self.operations, self.keys.len())
    }

    /// Whether a guarantee is broken, whatever will follow.
    pub fn is_broken(&self) -> bool {
        self.broken.is_some()
    }

    /// Returns the violation that stands whatever follows, if one was found.
    pub fn violation(&self) -> Option<&Finding> {
        self.broken.as_ref().map(|(_, finding)| finding)
    }

    /// Adds the next events, if any, and judges keys that have changed.
    ///
    /// # Errors
    /// When the events are no history of the model, or the disk is full.
    pub fn add(&mut self, events: &[Event]) -> Result<(), JudgeError> {
        for (place, events) in self.sort(events) {
            let key = &mut self.keys[place];
            key.last = Some(self.file.append(key.last, &events)?);
            if !mem::replace(&mut key.has_changed, true) {
                self.changed.push_back(place);
            }
        }
        self.credit = self.credit.min(0) + CREDIT_OF_LOOK + CREDIT_OF_EVENT * events.len() as i64;
        while self.credit > 0
            && !self.is_broken()
            && let Some(place) = self.changed.pop_front()
        {
            self.keys[place].has_changed = false;
            let (events, report) = self.judge(place)?;
            self.credit -= events.len() as i64;
            self.broken = report.certain_violation().map(|finding| (place, finding.clone()));
        }
        Ok(())
    }

    /// The events of clients by the places of their keys.
    fn sort(&mut self, events: &[Event]) -> BTreeMap<usize, Vec<Event>> {
        let mut sorted: BTreeMap<usize, Vec<Event>> = BTreeMap::new();
        for event in events {
            let Process::Client(process) = event.process else {
                let cuts_short =
                    Finding::of_event(event).is_some_and(|it| it.kind.cuts_run_short());
                if cuts_short || &*event.f == FINAL_READS {
                    self.common.push(event.clone());
                }
                continue;
            };
            // A completion need not name its key.
            let place = self.busy.remove(&process).unwrap_or_else(|| {
                let entry = self.keys.entry(event.key.clone());
                let place = entry.index();
                entry.or_default();
                place
            });
            if event.kind == EventType::Invoke {
                self.busy.insert(process, place);
                self.operations += 1;
            }
            sorted.entry(place).or_default().push(event.clone());
        }
        sorted
    }

    /// The verdict, when no more events come.
    ///
    /// # Errors
    /// As [`Self::add`].
    pub fn finish(&mut self) -> Result<Found, JudgeError> {
        let mut rows: Vec<Row> = Vec::new();
        let (broken, count) = (self.broken.as_ref().map(|(place, _)| *place), self.keys.len());
        for place in broken.into_iter().chain((0..count).filter(|place| Some(*place) != broken)) {
            let (events, report) = self.judge(place)?;
            if guarantees::broken(&report.guarantees).is_some() {
                return Ok(Found::Violation(events));
            }
            guarantees::merge(&mut rows, report.guarantees);
        }
        Ok(Found::Rows(rows))
    }

    /// Reads all events of a key, and checks them.
    fn judge(&mut self, place: usize) -> Result<(Vec<Event>, Report), JudgeError> {
        let mut events = self.file.read(self.keys[place].last)?;
        for common in &self.common {
            events.insert(events.partition_point(|it| it.line < common.line), common.clone());
        }
        let report = self.spec.check_as(&self.subject, &History::from_events(&events)?)?;
        Ok((events, report))
    }
}
