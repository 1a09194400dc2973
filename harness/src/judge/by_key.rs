//! A growing history, judged one key at a time.
//!
//! Linearizability is local (Herlihy & Wing, TOPLAS 1990), and so are most weaker guarantees: a history keeps them if
//! every key does. So events wait on the disk by key, and a key that has changed is judged again from its beginning, by
//! the code that judges whole histories. Memory holds the events of one key, and a few words for each of the others.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::path::Path;

use indexmap::IndexMap;
use rashomon_checker::consistency::{self, FINAL_READS, Guarantee, NOT_READ, NOT_READ_TWICE};
use rashomon_checker::history::{Event, EventType, History, Process, Value};
use rashomon_checker::linearizability::{Options, Verdict, certify, check};
use rashomon_checker::model::Model;

use super::key_file::{Block, KeyFile};
use super::{Found, JudgeError};
use crate::guarantees::{self, Guarantees, Judgement, Kept, LINEARIZABLE, Row};

/// For each new event so many old ones may be judged again, and for each look. Long keys have to wait for their turn,
/// so that the clients keep their processors.
const CREDIT_OF_EVENT: i64 = 8;
const CREDIT_OF_LOOK: i64 = 4_000;

/// Judges a history while it grows.
#[derive(Debug)]
pub struct ByKey {
    model: Model,
    guarantees: Guarantees,
    limits: Options,
    keys: IndexMap<Option<Value>, Key>,
    file: KeyFile,
    /// The key that each process is busy with, by its place.
    busy: BTreeMap<u64, usize>,
    /// The keys that have changed since they were judged.
    changed: VecDeque<usize>,
    /// How many events may be judged now.
    credit: i64,
    /// The event after which reads are final.
    end: Option<Event>,
    operations: u64,
    /// Whether some answer depended on what had been done before.
    is_tested: bool,
    broken: Option<usize>,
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
            model,
            guarantees,
            limits,
            keys: IndexMap::new(),
            file: KeyFile::new(directory)?,
            busy: BTreeMap::new(),
            changed: VecDeque::new(),
            credit: 0,
            end: None,
            operations: 0,
            is_tested: false,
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
            let (events, rows) = self.judge(place)?;
            self.credit -= events.len() as i64;
            self.broken = guarantees::broken_for_good(&rows).map(|_| place);
        }
        Ok(())
    }

    /// The events of clients by the places of their keys.
    fn sort(&mut self, events: &[Event]) -> BTreeMap<usize, Vec<Event>> {
        let mut sorted: BTreeMap<usize, Vec<Event>> = BTreeMap::new();
        for event in events {
            let Process::Client(process) = event.process else {
                if &*event.f == FINAL_READS {
                    self.end.get_or_insert_with(|| event.clone());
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
        let mut all: Option<Vec<Row>> = None;
        let (broken, count) = (self.broken, self.keys.len());
        for place in broken.into_iter().chain((0..count).filter(|place| Some(*place) != broken)) {
            let (events, rows) = self.judge(place)?;
            if guarantees::broken(&rows).is_some() {
                return Ok(Found::Violation(events));
            }
            all = Some(match all {
                Some(all) => all.into_iter().zip(rows).map(together).collect(),
                None => rows,
            });
        }
        let mut rows = all.unwrap_or_default();
        for row in rows.iter_mut().filter(|row| row.guarantee == LINEARIZABLE && !self.is_tested) {
            row.tested = Some(0);
        }
        Ok(Found::Rows(rows))
    }

    /// All that has happened to a key, and what that says of each guarantee.
    fn judge(&mut self, place: usize) -> Result<(Vec<Event>, Vec<Row>), JudgeError> {
        let mut events = self.file.read(self.keys[place].last)?;
        if let Some(end) = &self.end {
            events.insert(events.partition_point(|it| it.line < end.line), end.clone());
        }
        let (history, model) = (History::from_events(&events)?, &self.model);
        self.is_tested |= model.is_tested_by(&history);
        let verdict = self
            .guarantees
            .linearizable
            .then(|| check(&history, model, &self.limits))
            .transpose()?;
        if let Some(Verdict::Valid(witness)) = &verdict {
            certify(&history, model, witness)?;
        }
        let options = &consistency::Options::of(model, self.guarantees.clocks);
        let judgement = Judgement { guarantees: &self.guarantees, all: false, options };
        Ok((events, judgement.rows(&history, verdict.as_ref())))
    }
}

/// What two keys say of a guarantee that neither breaks.
fn together((one, other): (Row, Row)) -> Row {
    let says_nothing = |row: &Row| matches!(row.why.as_deref(), Some(NOT_READ | NOT_READ_TWICE));
    match (one.verdict, other.verdict) {
        _ if says_nothing(&other) => one,
        _ if says_nothing(&one) => other,
        (Kept::Held, Kept::Held) => {
            Row { tested: [one.tested, other.tested].into_iter().sum(), ..one }
        }
        (Kept::Held, _) => other,
        _ => one,
    }
}
