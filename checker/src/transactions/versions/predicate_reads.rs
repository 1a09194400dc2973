//! Finds the versions that can explain each predicate read, and each read of a value that a key has
//! more than once.
//!
//! A predicate read selects one version of every key, and returns those that match (Adya, Weak
//! Consistency, 1999, section 3.1). It is therefore split into one [`KeyRead`] per key. A key that
//! is absent from the result had one of the versions that fail the predicate. If all of its
//! versions do, the read reveals nothing about the key and is left out. If several do, the read is
//! [ambiguous](super::ambiguous_reads).
//!
//! Under read committed and repeatable read, the selected versions may be stale. Under the other
//! levels from read atomic up, they must be those that a plain read would see.

use rustc_hash::{FxHashMap, FxHashSet};

use crate::history::operation::Outcome;
use crate::history::value::Value;
use crate::transactions::input::error::InvalidHistory;
use crate::transactions::input::history::{Datum, History, MicroOp, Op, OpKind};

/// A read of all keys whose values match a predicate, like an SQL `WHERE` clause.
#[derive(Clone, Debug)]
pub(crate) struct PredicateRead {
    /// The predicate as it was recorded.
    recorded: Value,
    /// The predicate, or `None` if it is unsupported.
    predicate: Option<Predicate>,
    /// The keys that matched, with their values.
    found: FxHashMap<u32, Datum>,
}

impl PredicateRead {
    pub(crate) fn new(recorded: &Value, found: FxHashMap<u32, Datum>) -> Self {
        PredicateRead { recorded: recorded.clone(), predicate: Predicate::parse(recorded), found }
    }
}

/// A condition on the value of a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Predicate {
    True,
    Equal(Value),
    Modulo { divisor: i64, remainder: i64 },
}

impl Predicate {
    fn parse(recorded: &Value) -> Option<Self> {
        match (recorded, recorded.as_list()) {
            (Value::Bool(true), _) => Some(Predicate::True),
            (Value::Text(all), _) if &**all == "true" => Some(Predicate::True),
            (_, Some([Value::Text(equal), wanted])) if &**equal == "=" => {
                Some(Predicate::Equal(wanted.clone()))
            }
            (_, Some([Value::Text(modulo), Value::Int(divisor), Value::Int(remainder)]))
                if &**modulo == "mod" && *divisor != 0 =>
            {
                Some(Predicate::Modulo { divisor: *divisor, remainder: *remainder })
            }
            _ => None,
        }
    }

    /// Returns the predicate of the same form and divisor that `value` matches, if there is one.
    fn variant_matching(&self, value: Value) -> Option<Predicate> {
        match self {
            _ if value.is_nil() => None,
            Predicate::True => Some(Predicate::True),
            Predicate::Equal(_) => Some(Predicate::Equal(value)),
            &Predicate::Modulo { divisor, .. } => {
                let remainder = value.as_int()?.wrapping_rem_euclid(divisor);
                Some(Predicate::Modulo { divisor, remainder })
            }
        }
    }

    /// Returns whether `value` matches. An absent key, whose value is `nil`, matches no predicate.
    fn matches(&self, value: &Value) -> bool {
        let matches = match self {
            Predicate::True => true,
            Predicate::Equal(wanted) => wanted == value,
            Predicate::Modulo { divisor, remainder } => {
                value.as_int().is_some_and(|int| int.wrapping_rem_euclid(*divisor) == *remainder)
            }
        };
        matches && !value.is_nil()
    }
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
    /// One of several versions.
    Several,
    /// No version: the key was reported absent, although `init` set it and no write explains that.
    BeforeInit,
    /// No version: a predicate read returned this value, which fails its predicate.
    Mismatch(Datum),
}

impl KeyRead {
    /// Returns the predicate of the read. A plain read returns every value.
    fn predicate<'a>(&self, history: &'a History) -> &'a Predicate {
        let read = self.predicate.map(|read| &history.predicate_reads[read as usize]);
        read.and_then(|read| read.predicate.as_ref()).unwrap_or(&Predicate::True)
    }

    /// Returns whether this read would have had its result if the key held `value`.
    pub(crate) fn is_explained_by(&self, history: &History, value: &Value) -> bool {
        let is_returned = self.predicate(history).matches(value);
        match self.found {
            Some(found) => is_returned && history.data.value(found) == *value,
            None => !is_returned,
        }
    }

    /// Returns whether several versions can explain the read.
    pub(crate) fn is_ambiguous(&self) -> bool {
        self.source == Source::Several
    }

    /// Formats the read for a counterexample.
    pub(crate) fn describe(&self, history: &History) -> String {
        let key = history.keys.get(self.key);
        let found = self.found.map(|datum| history.data.value(datum));
        let Some(read) = self.predicate else {
            return MicroOp::Read(key.clone(), Some(found.unwrap_or_default())).to_string();
        };
        let predicate = match history.predicate_reads[read as usize].recorded.as_list() {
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
            Source::Several => None,
        }
    }
}

/// Rewrites the predicate reads of `history` as [`KeyRead`]s, and likewise the reads that a delete,
/// the initial state or one of the `repeated` keys and values can explain. Gives each delete and
/// each write of a repeated value a datum of its own. Returns whether it changed anything.
///
/// # Errors
///
/// Returns [`InvalidHistory::UnknownPredicate`] for an unsupported predicate.
pub(crate) fn rewrite_as_key_reads(
    history: &mut History,
    repeated: &FxHashSet<(u32, Datum)>,
) -> Result<bool, InvalidHistory> {
    let nil = history.data.datum(&Value::Nil);
    let is_repeated = |op: &Op| repeated.contains(&(op.key, op.datum));
    let needs_datum = |op: &Op| op.kind == OpKind::Write && (op.datum == nil || is_repeated(op));
    let needs_rewrite = |op: &Op| op.kind == OpKind::ReadPredicate || needs_datum(op);
    if history.initial.is_empty() && !history.ops.iter().any(needs_rewrite) {
        return Ok(false);
    }
    let mut is_collection = vec![false; history.keys.len()];
    for op in &mut history.ops {
        if needs_datum(op) {
            let value = history.data.value(op.datum);
            op.datum = history.data.intern_with_new_id(&value);
        } else if matches!(op.kind, OpKind::Append | OpKind::Add) {
            is_collection[op.key as usize] = true;
        }
    }
    // Predicates are defined only for registers.
    history.is_ambiguous |= history.has_predicate_reads() && is_collection.contains(&true);
    let mut finder = SourceFinder::new(history, repeated);
    let mut matching_keys = MatchingKeys::default();
    let (mut ops, mut reads, mut firsts) = (Vec::new(), Vec::new(), Vec::new());
    for (txn, record) in (0..).zip(&history.txns) {
        firsts.push(ops.len() as u32);
        let mut own: FxHashMap<u32, Datum> = FxHashMap::default();
        for op in history.ops_of(txn) {
            let may_recur = op.kind == OpKind::Read && finder.may_recur(op.key, op.datum);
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
                    let Some(predicate) = &read.predicate else {
                        return Err(InvalidHistory::UnknownPredicate { line: record.line });
                    };
                    // The read reveals nothing about any other key.
                    let mut keys = matching_keys.of(history, predicate).to_vec();
                    keys.extend(read.found.keys().chain(own.keys()));
                    keys.sort_unstable();
                    keys.dedup();
                    for key in keys.into_iter().filter(|key| !is_collection[*key as usize]) {
                        let found = read.found.get(&key).copied();
                        push_read(key, Some(op.datum as u32), found.filter(|value| *value != nil));
                    }
                }
                OpKind::Read | OpKind::ReadInitial if record.outcome != Outcome::Ok => {
                    ops.push(*op);
                }
                OpKind::ReadInitial if !is_collection[op.key as usize] => {
                    push_read(op.key, None, None);
                }
                OpKind::Read if may_recur => {
                    push_read(op.key, None, Some(op.datum));
                }
                _ => {
                    own.extend((op.kind == OpKind::Write).then_some((op.key, op.datum)));
                    ops.push(*op);
                }
            }
        }
    }
    (history.ops, history.key_reads) = (ops, reads);
    for (txn, first) in history.txns.iter_mut().zip(firsts) {
        txn.first = first;
    }
    Ok(true)
}

/// An index of the keys of which some version matches a predicate.
#[derive(Default)]
struct MatchingKeys {
    keys: FxHashMap<Predicate, Vec<u32>>,
    /// For each form and divisor whose predicates are indexed, the predicate that 0 matches.
    indexed: FxHashSet<Option<Predicate>>,
}

impl MatchingKeys {
    fn of(&mut self, history: &History, predicate: &Predicate) -> &[u32] {
        if self.indexed.insert(predicate.variant_matching(Value::Int(0))) {
            let writes = history.ops.iter().filter(|op| op.kind == OpKind::Write);
            let initial = history.initial.iter().map(|(key, datum)| (*key, *datum));
            let mut versions: Vec<(u32, Datum)> =
                writes.map(|write| (write.key, write.datum)).chain(initial).collect();
            versions.sort_unstable();
            for (key, datum) in versions {
                let Some(matched) = predicate.variant_matching(history.data.value(datum)) else {
                    continue;
                };
                let keys = self.keys.entry(matched).or_default();
                if keys.last() != Some(&key) {
                    keys.push(key);
                }
            }
        }
        self.keys.get(predicate).map_or(&[], Vec::as_slice)
    }
}

/// A write to a register.
#[derive(Clone, Copy)]
struct RegisterWrite {
    datum: Datum,
    /// The datum that reads of the written value have, which all writes of that value share.
    value: Datum,
    txn: u32,
    /// Whether the write can become visible: its transaction did not fail, and did not write the
    /// key again.
    is_installed: bool,
}

/// The key, predicate and result of a read.
type ReadShape<'a> = (u32, &'a Predicate, Option<Datum>);

/// A summary of the versions that can explain the reads of one shape.
struct Explanations {
    /// Up to three of the versions, each with its writer unless it is the initial one. That leaves
    /// two after a later write of the reader itself is excluded.
    first: Vec<(Source, Option<u32>)>,
    /// Whether every version of the key explains the reads.
    has_all: bool,
}

struct SourceFinder<'a> {
    history: &'a History,
    repeated: &'a FxHashSet<(u32, Datum)>,
    /// The writes to each key, sorted by value.
    writes: Vec<Vec<RegisterWrite>>,
    explanations: FxHashMap<ReadShape<'a>, Explanations>,
}

impl<'a> SourceFinder<'a> {
    fn new(history: &'a History, repeated: &'a FxHashSet<(u32, Datum)>) -> Self {
        let mut writes: Vec<Vec<RegisterWrite>> = vec![Vec::new(); history.keys.len()];
        for (txn, record) in (0..).zip(&history.txns) {
            for op in history.ops_of(txn).iter().filter(|op| op.kind == OpKind::Write) {
                let writes = &mut writes[op.key as usize];
                if let Some(last) = writes.last_mut().filter(|last| last.txn == txn) {
                    last.is_installed = false;
                }
                let value =
                    history.data.find_datum(&history.data.value(op.datum)).unwrap_or(op.datum);
                let is_installed = record.outcome != Outcome::Fail;
                writes.push(RegisterWrite { datum: op.datum, value, txn, is_installed });
            }
        }
        for writes in &mut writes {
            writes.sort_unstable_by_key(|write| (write.value, write.txn, write.datum));
        }
        SourceFinder { history, repeated, writes, explanations: FxHashMap::default() }
    }

    /// Returns whether several versions of `key` may have the value `datum`.
    fn may_recur(&self, key: u32, datum: Datum) -> bool {
        self.history.initial.get(&key) == Some(&datum) || self.repeated.contains(&(key, datum))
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
            (Some(found), None) if !self.may_recur(read.key, found) => {
                return Some(Source::Write(found));
            }
            _ => {}
        }
        let (writes, predicate) = (&self.writes[read.key as usize][..], read.predicate(history));
        let writes_of = |value: &Value| {
            let value = history.data.find_datum(value);
            let start = writes.partition_point(|write| Some(write.value) < value);
            &writes[start..writes.partition_point(|write| Some(write.value) <= value)]
        };
        let fits_initial = || read.is_explained_by(history, &history.initial(read.key));
        // The writes that may explain the read, and those that may not.
        let split = || match (read.found, predicate) {
            (Some(found), _) => (writes_of(&history.data.value(found)), writes),
            (None, Predicate::True) => (writes_of(&Value::Nil), writes),
            (None, Predicate::Equal(wanted)) => (writes, writes_of(wanted)),
            (None, Predicate::Modulo { .. }) => (writes, writes),
        };
        let entry = self.explanations.entry((read.key, predicate, read.found));
        let Explanations { first, has_all } = entry.or_insert_with(|| {
            let (possible, doubtful) = split();
            let initial = fits_initial().then_some((Source::Initial, None));
            let written =
                possible.iter().filter(|write| write.is_installed && explains(write.datum));
            let written = written.map(|write| (Source::Write(write.datum), Some(write.txn)));
            let has_all = initial.is_some()
                && doubtful.iter().all(|write| !write.is_installed || explains(write.datum));
            Explanations { first: initial.into_iter().chain(written).take(3).collect(), has_all }
        });
        if *has_all && read.predicate.is_some() {
            return None;
        }
        let mut others = first.iter().filter(|(_, writer)| *writer != Some(read.txn));
        Some(match (others.next(), others.next()) {
            (Some((source, _)), None) => *source,
            (Some(_), Some(_)) => Source::Several,
            // Reading an aborted or intermediate write is an anomaly, so assume such a write only
            // if no other version explains the read.
            (None, _) => split()
                .0
                .iter()
                .find(|write| write.txn != read.txn && explains(write.datum))
                .map_or(Source::BeforeInit, |write| Source::Write(write.datum)),
        })
    }
}
