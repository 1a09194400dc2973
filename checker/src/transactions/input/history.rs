//! Compact in-memory storage for a history of transactions.
//!
//! List reads make up most of such a history, and almost every one is a prefix of the longest read
//! of its key. Only the longest read is stored in full; for the others, only the length is stored.

use std::fmt;

use rustc_hash::FxHashMap;

use crate::history::operation::Outcome;
use crate::history::value::Value;
use crate::transactions::level::{Isolation, Level};
use crate::transactions::versions::predicate_reads::{KeyRead, PredicateRead};
use crate::transactions::versions::repeated_appends::RepeatedElement;
use crate::transactions::versions::write_index::WriteIndex;

/// Sentinel completion position for an indeterminate transaction, which may take effect at any
/// later time.
pub(crate) const NEVER: u32 = u32::MAX;

/// A recorded history of transactions.
///
/// Read one with [`read_file`](super::read::read_file), or convert an already loaded history with
/// [`History::from_operations`].
#[derive(Clone, Debug, Default)]
pub struct History {
    pub(crate) txns: Vec<Txn>,
    pub(crate) ops: Vec<Op>,
    /// For each session, the number of its process in the file.
    pub(crate) processes: Vec<u64>,
    pub(crate) lists: Vec<LongestListRead>,
    /// List reads that are not a prefix of the longest list read from their key. They are stored in
    /// full.
    pub(crate) divergent_lists: Vec<Box<[Datum]>>,
    pub(crate) keys: Interner,
    pub(crate) data: Interner,
    pub(crate) written: WriteIndex,
    /// The values of keys before the first transaction.
    pub(crate) initial: FxHashMap<u32, Datum>,
    pub(crate) predicate_reads: Vec<PredicateRead>,
    pub(crate) key_reads: Vec<KeyRead>,
    /// The elements that were appended to a list more than once.
    pub(crate) repeated_elements: Vec<RepeatedElement>,
    /// The version number that the store reported for each key and value, or `None` if the store
    /// reported conflicting numbers.
    pub(crate) versions: FxHashMap<(u32, Datum), Option<i64>>,
    /// Whether some reported version numbers were unusable, or a predicate read covered a list or a
    /// set. That information is ignored, so no level can be proven to hold.
    pub(crate) is_ambiguous: bool,
    /// Whether the real-time order of the transactions is known.
    pub(crate) has_real_time: bool,
    /// Whether the file recorded only completions.
    pub(crate) lacks_invocations: bool,
    /// Whether the file does not show which transactions share a session.
    pub(crate) lacks_sessions: bool,
}

/// One transaction. Transactions are sorted by completion, where that is known.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Txn {
    /// Index in [`History::ops`] of the transaction's first operation. The operations end where
    /// those of the next transaction start.
    pub(crate) first: u32,
    pub(crate) process: u32,
    /// Position of the invocation among all events.
    pub(crate) call: u32,
    /// Position of the completion among all events, or [`NEVER`] if the transaction is
    /// indeterminate.
    pub(crate) ret: u32,
    pub(crate) line: u32,
    pub(crate) outcome: Outcome,
}

/// A value encoded as an `i64`. An integer is stored directly; any other value is stored as its ID
/// in [`History::data`].
pub(crate) type Datum = i64;

/// One operation within a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Op {
    pub(crate) key: u32,
    pub(crate) kind: OpKind,
    pub(crate) datum: Datum,
}

/// The kind of an operation within a transaction. It determines the meaning of [`Op::datum`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpKind {
    /// Writes the value `datum` to a register.
    Write,
    /// Appends the value `datum` to a list.
    Append,
    /// Adds the value `datum` to a set. Set operations are rewritten to register operations before
    /// checking.
    Add,
    /// A register read that returned the value `datum`.
    Read,
    /// A read that returned the key's initial state.
    ReadInitial,
    /// A list read whose result is a prefix of the key's longest list read, followed by the reading
    /// transaction's own earlier appends. `datum` is the length of that prefix.
    ReadList,
    /// A list read that does not fit [`OpKind::ReadList`]. `datum` is an index into
    /// [`History::divergent_lists`].
    ReadDivergent,
    /// A read of all keys that match a predicate. `datum` is an index into
    /// [`History::predicate_reads`]. It is rewritten to [`OpKind::ReadKey`] before checking.
    ReadPredicate,
    /// A read whose result need not identify a write. `datum` is an index into
    /// [`History::key_reads`].
    ReadKey,
    /// A read whose result is unknown.
    ReadUnknown,
}

impl OpKind {
    pub(crate) fn is_write(self) -> bool {
        matches!(self, OpKind::Write | OpKind::Append | OpKind::Add)
    }
}

/// The longest list that any transaction read from a key.
#[derive(Clone, Debug, Default)]
pub(crate) struct LongestListRead {
    pub(crate) elements: Vec<Datum>,
    /// A prefix of the list, as written in the input file. Later reads are compared with this text,
    /// which is faster than parsing them.
    pub(crate) text: Vec<u8>,
    /// The end offset of each element in `text`.
    pub(crate) ends: Vec<u32>,
}

/// Assigns consecutive IDs to distinct values. Integers need no ID when they are encoded as a
/// [`Datum`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Interner {
    values: Vec<Value>,
    ids: FxHashMap<Value, u32>,
}

/// The smallest integer that a [`Datum`] stores directly. Lower numbers encode the IDs of interned
/// values.
const MIN_PLAIN_INT: i64 = i64::MIN / 2;

impl Interner {
    /// Returns the ID of `value`, interning it if necessary.
    pub(crate) fn intern(&mut self, value: &Value) -> u32 {
        if let Some(id) = self.ids.get(value) {
            return *id;
        }
        let id = self.values.len() as u32;
        self.values.push(value.clone());
        self.ids.insert(value.clone(), id);
        id
    }

    /// Returns the ID of `value`, if it has been interned.
    pub(crate) fn find_id(&self, value: &Value) -> Option<u32> {
        self.ids.get(value).copied()
    }

    /// Encodes `value` without interning it. Returns `None` if it is not a directly stored integer
    /// and has not been interned.
    pub(crate) fn find_datum(&self, value: &Value) -> Option<Datum> {
        match value {
            Value::Int(int) if *int >= MIN_PLAIN_INT => Some(*int),
            other => Some(i64::MIN + i64::from(self.find_id(other)?)),
        }
    }

    pub(crate) fn get(&self, id: u32) -> &Value {
        &self.values[id as usize]
    }

    pub(crate) fn len(&self) -> usize {
        self.values.len()
    }

    /// Encodes `value` as a [`Datum`], interning it if necessary.
    pub(crate) fn datum(&mut self, value: &Value) -> Datum {
        match value {
            Value::Int(int) if *int >= MIN_PLAIN_INT => *int,
            other => i64::MIN + i64::from(self.intern(other)),
        }
    }

    /// Encodes `value` with a new ID, even if it is already interned, so that repeated writes of
    /// one value (such as deletes) can be told apart.
    pub(crate) fn intern_with_new_id(&mut self, value: &Value) -> Datum {
        self.values.push(value.clone());
        i64::MIN + self.values.len() as i64 - 1
    }

    /// Returns whether two data encode the same value.
    pub(crate) fn are_equal(&self, one: Datum, other: Datum) -> bool {
        one == other || self.value(one) == self.value(other)
    }

    pub(crate) fn value(&self, datum: Datum) -> Value {
        match datum {
            MIN_PLAIN_INT.. => Value::Int(datum),
            _ => self.get((datum - i64::MIN) as u32).clone(),
        }
    }
}

impl History {
    /// Returns whether any transaction appends to a list.
    pub(crate) fn appends(&self) -> bool {
        self.ops.iter().any(|op| op.kind == OpKind::Append)
    }

    /// Returns the number of transactions, including failed ones.
    pub fn len(&self) -> usize {
        self.txns.len()
    }

    /// Returns whether the history has no transactions.
    pub fn is_empty(&self) -> bool {
        self.txns.is_empty()
    }

    /// Returns the total number of operations in all transactions.
    pub(crate) fn operations(&self) -> usize {
        self.ops.len()
    }

    /// Returns whether a committed transaction has a predicate read.
    pub(crate) fn has_predicate_reads(&self) -> bool {
        !self.predicate_reads.is_empty()
    }

    /// Like [`Level::implies`], but for this history. Repeatable read permits phantoms, so with
    /// predicate reads it does not imply the levels from read atomic to snapshot isolation.
    pub(crate) fn implies(&self, level: Level, other: Level) -> bool {
        let forbids_phantoms = Isolation::ReadAtomic..=Isolation::SnapshotIsolation;
        level.implies(other)
            && !(self.has_predicate_reads()
                && level.isolation == Isolation::RepeatableRead
                && forbids_phantoms.contains(&other.isolation))
    }

    /// Returns the level that a violation of `level` names. Without predicate reads, repeatable read
    /// is equivalent to serializable, which is the better-known name.
    pub(crate) fn reported_level(&self, level: Level) -> Level {
        if level.isolation == Isolation::RepeatableRead && !self.has_predicate_reads() {
            Level::new(Isolation::Serializable, level.order)
        } else {
            level
        }
    }

    /// Returns all transactions, in completion order.
    pub fn transactions(&self) -> impl ExactSizeIterator<Item = Transaction<'_>> {
        (0..self.txns.len() as u32).map(|id| self.transaction(id))
    }

    /// Returns the value of `key` before the first write.
    pub(crate) fn initial(&self, key: u32) -> Value {
        self.initial.get(&key).map_or(Value::Nil, |datum| self.data.value(*datum))
    }

    /// Returns the keys that were set before the first transaction, with their values.
    pub(crate) fn initial_state(&self) -> impl Iterator<Item = (&Value, Value)> {
        self.initial.keys().map(|key| (self.keys.get(*key), self.initial(*key)))
    }

    pub(crate) fn transaction(&self, id: u32) -> Transaction<'_> {
        Transaction { history: self, id }
    }

    pub(crate) fn ops_of(&self, txn: u32) -> &[Op] {
        let first = self.txns[txn as usize].first as usize;
        let end =
            self.txns.get(txn as usize + 1).map_or(self.ops.len(), |next| next.first as usize);
        &self.ops[first..end]
    }
}

/// A view of one transaction of a [`History`].
#[derive(Clone, Copy, Debug)]
pub struct Transaction<'a> {
    history: &'a History,
    id: u32,
}

/// One operation of a transaction, decoded for display and for independent verifiers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MicroOp {
    /// A write to a register: the key and the value.
    Write(Value, Value),
    /// An append to a list: the key and the element.
    Append(Value, Value),
    /// A read of a register or a whole list: the key and the result, or `None` if the result is
    /// unknown. `nil` and the empty list mean the initial state.
    Read(Value, Option<Value>),
}

impl<'a> Transaction<'a> {
    fn txn_record(self) -> &'a Txn {
        &self.history.txns[self.id as usize]
    }

    /// Returns the position of the transaction in [`History::transactions`].
    pub(crate) fn index(self) -> usize {
        self.id as usize
    }

    /// Returns the line of the completion, or of the invocation if there is no completion. Returns
    /// 0 if the history was not read from a file.
    pub(crate) fn line(self) -> u32 {
        self.txn_record().line
    }

    /// Returns whether the transaction committed, aborted or is indeterminate.
    pub fn outcome(self) -> Outcome {
        self.txn_record().outcome
    }

    /// Returns the session of the transaction. Sessions are numbered from 0.
    pub fn session(self) -> u32 {
        self.txn_record().process
    }

    /// Returns the position of the invocation among all events.
    pub fn call(self) -> u32 {
        self.txn_record().call
    }

    /// Returns the position of the completion among all events, or `None` if the transaction is
    /// indeterminate.
    pub fn ret(self) -> Option<u32> {
        Some(self.txn_record().ret).filter(|ret| *ret != NEVER)
    }

    /// Returns the operations of the transaction, in order.
    pub fn operations(self) -> Vec<MicroOp> {
        let history = self.history;
        let ops = history.ops_of(self.id);
        let micro = |(position, op): (usize, &Op)| {
            let key = history.keys.get(op.key).clone();
            let value = history.data.value(op.datum);
            match op.kind {
                OpKind::Write => MicroOp::Write(key, value),
                OpKind::Append | OpKind::Add => MicroOp::Append(key, value),
                OpKind::Read => MicroOp::Read(key, Some(value)),
                OpKind::ReadInitial => MicroOp::Read(key, Some(history.initial(op.key))),
                OpKind::ReadUnknown | OpKind::ReadPredicate => MicroOp::Read(key, None),
                OpKind::ReadKey => {
                    let read = &history.key_reads[op.datum as usize];
                    let found = read.found.map(|datum| history.data.value(datum));
                    let absent = || match read.predicate {
                        Some(_) => read.source.value(history, op.key),
                        None => Some(Value::Nil),
                    };
                    MicroOp::Read(key, found.or_else(absent))
                }
                OpKind::ReadList => {
                    let base = &history.lists[op.key as usize].elements[..op.datum as usize];
                    let own = ops[..position]
                        .iter()
                        .filter(|earlier| earlier.key == op.key && earlier.kind == OpKind::Append);
                    let elements = base.iter().copied().chain(own.map(|append| append.datum));
                    let list = Value::list(elements.map(|datum| history.data.value(datum)));
                    MicroOp::Read(key, Some(list))
                }
                OpKind::ReadDivergent => {
                    let elements = history.divergent_lists[op.datum as usize].iter();
                    let list = Value::list(elements.map(|datum| history.data.value(*datum)));
                    MicroOp::Read(key, Some(list))
                }
            }
        };
        ops.iter().enumerate().map(micro).collect()
    }
}

/// Maximum number of list elements to print.
const MAX_ELEMENTS_SHOWN: usize = 8;

/// Formats `value` for a message, showing only the last elements of a long list.
pub(crate) fn abbreviate_value(value: &Value) -> String {
    match value {
        Value::List(items) if items.len() > MAX_ELEMENTS_SHOWN => {
            let end =
                Value::list(items[items.len() - MAX_ELEMENTS_SHOWN..].iter().cloned()).to_string();
            format!("[… {}", &end[1..])
        }
        _ => value.to_string(),
    }
}

impl fmt::Display for MicroOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Escape key names, so that an input file cannot inject terminal control sequences.
        let name = |key: &Value| key.name().escape_debug().to_string();
        match self {
            MicroOp::Write(key, value) => write!(f, "w({}, {value})", name(key)),
            MicroOp::Append(key, value) => write!(f, "append({}, {value})", name(key)),
            MicroOp::Read(key, Some(value)) => {
                write!(f, "r({}) = {}", name(key), abbreviate_value(value))
            }
            MicroOp::Read(key, None) => write!(f, "r({}) = ?", name(key)),
        }
    }
}
