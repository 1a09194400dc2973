//! Finds the versions that can explain each predicate read, and each read of a deleted key.
//!
//! A predicate read selects one version of every key, and returns those that match (Adya, Weak
//! Consistency, 1999, section 3.1). It is therefore split into one [`KeyRead`] per key. A key that
//! is absent from the result had one of the versions that fail the predicate. If all of its
//! versions do, the read reveals nothing about the key and is left out. If several do,
//! [`ambiguous_reads`](super::ambiguous_reads) chooses among them.

use rustc_hash::FxHashMap;

use super::indexed_history::NONE;
use crate::history::{Outcome, Value};
use crate::transactions::input::error::InvalidHistory;
use crate::transactions::input::history::{Datum, History, MicroOp, Op, OpKind};

/// A read of all keys whose values match a predicate, like an SQL `WHERE` clause.
#[derive(Clone, Debug)]
pub(crate) struct PredicateRead {
    pub(crate) predicate: Value,
    /// The keys that matched, with their values.
    pub(crate) found: FxHashMap<u32, Datum>,
}

/// Returns whether `value` matches `predicate`, or `None` if the predicate is unsupported. An
/// absent key, whose value is `nil`, matches no predicate.
fn matches(predicate: &Value, value: &Value) -> Option<bool> {
    let matches = match (predicate, predicate.as_list()) {
        (Value::Bool(true), _) => true,
        (Value::Text(all), _) if &**all == "true" => true,
        (_, Some([Value::Text(equal), wanted])) if &**equal == "=" => wanted == value,
        (_, Some([Value::Text(modulo), Value::Int(divisor), Value::Int(remainder)]))
            if &**modulo == "mod" && *divisor != 0 =>
        {
            value.as_int().is_some_and(|it| it.wrapping_rem_euclid(*divisor) == *remainder)
        }
        _ => return None,
    };
    Some(matches && !value.is_nil())
}

/// A read of one key whose result need not identify a write: a part of a predicate read, or a read
/// of a value that the key can have more than once, such as `nil` after a delete.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyRead {
    pub(crate) txn: u32,
    pub(crate) key: u32,
    /// The predicate read that this is a part of, as an index into [`History::predicate_reads`].
    pub(crate) predicate: Option<u32>,
    /// The value that was returned, or `None` if the key was absent from the result.
    pub(crate) found: Option<Datum>,
    pub(crate) source: Source,
}

/// The version that a [`KeyRead`] saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Initial,
    /// The write of this value.
    Write(Datum),
    /// One of several versions, which are listed at this index of [`History::candidates`].
    OneOf(u32),
    /// No version: the key was reported absent, although `init` set it and no write explains that.
    BeforeInit,
    /// No version: a predicate read returned this value, which fails its predicate.
    Mismatch(Datum),
}

/// The versions that can explain a read, sorted, each with its writer or [`NONE`]. The list is
/// shared by equal reads, so it can include a later write of the reader itself.
pub(crate) type Candidates = Vec<(Source, u32)>;

impl KeyRead {
    fn predicate<'a>(&self, history: &'a History) -> Option<&'a Value> {
        self.predicate.map(|read| &history.predicate_reads[read as usize].predicate)
    }

    /// Returns whether this read would have had its result if the key held `value`.
    pub(crate) fn is_explained_by(&self, history: &History, value: &Value) -> bool {
        let is_returned = match self.predicate(history) {
            Some(predicate) => matches(predicate, value) == Some(true),
            None => !value.is_nil(),
        };
        match self.found {
            Some(found) => is_returned && history.data.value(found) == *value,
            None => !is_returned,
        }
    }

    /// Formats the read for a counterexample.
    pub(crate) fn describe(&self, history: &History) -> String {
        let key = history.keys.get(self.key);
        let found = self.found.map(|datum| history.data.value(datum));
        let Some(predicate) = self.predicate(history) else {
            return MicroOp::Read(key.clone(), Some(found.unwrap_or_default())).to_string();
        };
        let predicate = match predicate.as_list() {
            Some([name, arguments @ ..]) => {
                arguments.iter().fold(name.name(), |text, it| format!("{text} {it}"))
            }
            _ => "true".to_owned(),
        };
        let key = key.name().escape_debug().to_string();
        match found {
            Some(value) => format!("rp({predicate}) has {key} = {value}"),
            None => format!("rp({predicate}) lacks {key}"),
        }
    }
}

impl Source {
    /// Returns the value of this version of `key`, if it is a single version.
    pub(crate) fn value(self, history: &History, key: u32) -> Option<Value> {
        match self {
            Source::Initial => Some(history.initial(key)),
            Source::Write(datum) | Source::Mismatch(datum) => Some(history.data.value(datum)),
            Source::BeforeInit => Some(Value::Nil),
            Source::OneOf(_) => None,
        }
    }
}

/// Rewrites the predicate reads of `history`, and the reads that a delete or the initial state can
/// explain, as [`KeyRead`]s. Gives each delete a value of its own.
///
/// # Errors
///
/// Returns [`InvalidHistory::UnknownPredicate`] for an unsupported predicate.
pub(crate) fn rewrite_as_key_reads(history: &mut History) -> Result<(), InvalidHistory> {
    let nil = history.data.datum(&Value::Nil);
    let is_delete = |op: &Op| op.kind == OpKind::Write && op.datum == nil;
    let needs_rewrite = |op: &Op| op.kind == OpKind::ReadPredicate || is_delete(op);
    if history.initial.is_empty() && !history.ops.iter().any(needs_rewrite) {
        return Ok(());
    }
    let mut is_collection = vec![false; history.keys.len()];
    for op in &mut history.ops {
        if is_delete(op) {
            op.datum = history.data.intern_with_new_id(&Value::Nil);
        } else if matches!(op.kind, OpKind::Append | OpKind::Add) {
            is_collection[op.key as usize] = true;
        }
    }
    // Predicates are defined only for registers.
    history.is_ambiguous |= history.has_predicate_reads() && is_collection.contains(&true);
    let mut finder = SourceFinder::new(history);
    let (mut ops, mut reads, mut firsts) = (Vec::new(), Vec::new(), Vec::new());
    for (txn, record) in (0..).zip(&history.txns) {
        firsts.push(ops.len() as u32);
        let mut own: FxHashMap<u32, Datum> = FxHashMap::default();
        for op in history.ops_of(txn) {
            let mut push_read = |key: u32, predicate: Option<u32>, found: Option<Datum>| {
                let read = KeyRead { txn, key, predicate, found, source: Source::Initial };
                if let Some(source) = finder.source(&read, own.get(&key).copied()) {
                    ops.push(Op { key, kind: OpKind::ReadKey, datum: reads.len() as Datum });
                    reads.push(KeyRead { source, ..read });
                }
            };
            match op.kind {
                OpKind::ReadPredicate if record.outcome != Outcome::Ok => {}
                OpKind::ReadPredicate => {
                    let read = &history.predicate_reads[op.datum as usize];
                    if matches(&read.predicate, &Value::Nil).is_none() {
                        return Err(InvalidHistory::UnknownPredicate { line: record.line });
                    }
                    for key in (0..history.keys.len()).filter(|key| !is_collection[*key]) {
                        let found = read.found.get(&(key as u32)).copied();
                        push_read(key as u32, Some(op.datum as u32), found.filter(|it| *it != nil));
                    }
                }
                OpKind::ReadInitial if !is_collection[op.key as usize] => {
                    push_read(op.key, None, None);
                }
                OpKind::Read if history.initial.get(&op.key) == Some(&op.datum) => {
                    push_read(op.key, None, Some(op.datum));
                }
                _ => {
                    own.extend((op.kind == OpKind::Write).then_some((op.key, op.datum)));
                    ops.push(*op);
                }
            }
        }
    }
    history.candidates = finder.candidates;
    (history.ops, history.key_reads) = (ops, reads);
    for (txn, first) in history.txns.iter_mut().zip(firsts) {
        txn.first = first;
    }
    Ok(())
}

/// A write to a register.
#[derive(Clone, Copy)]
struct RegisterWrite {
    datum: Datum,
    txn: u32,
    /// Whether the write can become visible: its transaction did not fail, and did not write the
    /// key again.
    is_installed: bool,
}

/// The key, predicate and result of a read.
type ReadShape<'a> = (u32, Option<&'a Value>, Option<Datum>);

struct SourceFinder<'a> {
    history: &'a History,
    /// The writes to each key.
    writes: Vec<Vec<RegisterWrite>>,
    /// For each distinct read: the index of its list in `candidates`, and whether that
    /// list has every version of the key.
    lists: FxHashMap<ReadShape<'a>, (u32, bool)>,
    candidates: Vec<Candidates>,
}

impl<'a> SourceFinder<'a> {
    fn new(history: &'a History) -> Self {
        let mut writes: Vec<Vec<RegisterWrite>> = vec![Vec::new(); history.keys.len()];
        for (txn, record) in (0..).zip(&history.txns) {
            for op in history.ops_of(txn).iter().filter(|op| op.kind == OpKind::Write) {
                let writes = &mut writes[op.key as usize];
                if let Some(last) = writes.last_mut().filter(|last| last.txn == txn) {
                    last.is_installed = false;
                }
                let is_installed = record.outcome != Outcome::Fail;
                writes.push(RegisterWrite { datum: op.datum, txn, is_installed });
            }
        }
        SourceFinder { history, writes, lists: FxHashMap::default(), candidates: Vec::new() }
    }

    /// Returns the version that `read` saw, or `None` for a part of a predicate read that every
    /// version explains. `own` is the reader's latest write to the key.
    fn source(&mut self, read: &KeyRead, own: Option<Datum>) -> Option<Source> {
        let history = self.history;
        let explains = |datum: Datum| read.is_explained_by(history, &history.data.value(datum));
        match (read.found, own) {
            (Some(found), _) if !explains(found) => return Some(Source::Mismatch(found)),
            // Any source other than `own` is reported as an internal inconsistency.
            (_, Some(own)) if explains(own) => return Some(Source::Write(own)),
            (found, Some(_)) => return Some(found.map_or(Source::Initial, Source::Write)),
            (Some(found), None) if history.initial.get(&read.key) != Some(&found) => {
                return Some(Source::Write(found));
            }
            _ => {}
        }
        let writes = &self.writes[read.key as usize];
        let entry = self.lists.entry((read.key, read.predicate(history), read.found));
        let (list, has_all) = *entry.or_insert_with(|| {
            let installed = || writes.iter().filter(|write| write.is_installed);
            let explaining = installed().filter(|write| explains(write.datum));
            let mut list: Candidates =
                explaining.map(|write| (Source::Write(write.datum), write.txn)).collect();
            if read.is_explained_by(history, &history.initial(read.key)) {
                list.push((Source::Initial, NONE));
            }
            list.sort_unstable();
            let has_all = list.len() > installed().count();
            self.candidates.push(list);
            (self.candidates.len() as u32 - 1, has_all)
        });
        if has_all && read.predicate.is_some() {
            return None;
        }
        let mut others = self.candidates[list as usize].iter().filter(|it| it.1 != read.txn);
        Some(match (others.next(), others.next()) {
            (Some((source, _)), None) => *source,
            (Some(_), Some(_)) => Source::OneOf(list),
            // Reading an aborted or intermediate write is an anomaly, so assume such a write only
            // if no other version explains the read.
            (None, _) => writes
                .iter()
                .find(|write| write.txn != read.txn && explains(write.datum))
                .map_or(Source::BeforeInit, |write| Source::Write(write.datum)),
        })
    }
}
