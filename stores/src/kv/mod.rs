//! The replicated state machine: a map from keys to values, with client sessions.
//!
//! Every replica applies the same commands in the same order and must reach the same state and
//! outputs, so every operation is total and deterministic. An invalid command changes nothing and
//! returns the reason as its output.

pub(crate) mod context;
mod key_versions;
pub(crate) mod register;
pub(crate) mod session;
pub(crate) mod transaction;
pub(crate) mod value;

use std::collections::BTreeMap;
use std::sync::Arc;
use value::APPENDED_MAX;

use serde::{Deserialize, Serialize};

use context::Context;
use key_versions::KeyVersions;
use session::{Lookup, SESSIONS_MAX, Session, Sessions};

pub use value::Value;

/// A key.
pub type Key = Arc<str>;

/// A change to one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Op {
    /// Sets the value. Putting null deletes the key.
    Put {
        /// The key.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Compare-and-set: sets the value if it equals `expected`. An absent key has the value null.
    Cas {
        /// The key.
        key: Key,
        /// The value that the key must currently have.
        expected: Value,
        /// The new value.
        new: Value,
    },
    /// Appends text to text, or any value to a list. Appending to an absent key stores text as it
    /// is and any other value as a one-element list.
    Append {
        /// The key.
        key: Key,
        /// The text or value to append.
        value: Value,
    },
    /// Removes the key.
    Delete {
        /// The key.
        key: Key,
    },
    /// Adds an element to a set. A set is read as a sorted list; an absent key is the empty set.
    Add {
        /// The key.
        key: Key,
        /// The element to add.
        element: Value,
    },
    /// Adds to an integer counter. An absent key counts as 0.
    Increment {
        /// The key.
        key: Key,
        /// The amount to add, which may be negative.
        by: i64,
    },
}

impl Op {
    /// Returns the key that the operation modifies.
    pub fn key(&self) -> &Key {
        match self {
            Op::Put { key, .. }
            | Op::Cas { key, .. }
            | Op::Append { key, .. }
            | Op::Delete { key }
            | Op::Add { key, .. }
            | Op::Increment { key, .. } => key,
        }
    }

    /// Returns the approximate size of the key and values in bytes, for enforcing size limits.
    pub(crate) fn size(&self) -> usize {
        let value_size = match self {
            Op::Put { value, .. } | Op::Append { value, .. } | Op::Add { element: value, .. } => {
                value.size()
            }
            Op::Cas { expected, new, .. } => expected.size() + new.size(),
            Op::Delete { .. } => 0,
            Op::Increment { .. } => size_of::<i64>(),
        };
        self.key().len() + value_size
    }
}

/// A write operation, with an optional session that deduplicates client retries.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Command {
    /// Client name and sequence number, for deduplication.
    pub session: Option<Session>,
    /// The operation to execute.
    pub op: Op,
}

/// The output of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Output {
    /// The request succeeded and has no return value.
    Done,
    /// The value that was read.
    Value(Value),
    /// The result of a compare-and-set.
    Cas {
        /// Whether the comparison matched and the new value was stored.
        applied: bool,
        /// The value before the operation.
        current: Value,
    },
    /// The command was invalid for the current value, and nothing was changed.
    Rejected(Rejection),
    /// The values that a successful transaction read, in order.
    Reads(Vec<Value>),
    /// The concurrent values returned by a read that found more than one.
    Siblings(Vec<Value>),
    /// An output with the causal context for the client's next request on the key. Returned by
    /// stores without a total order of writes.
    Causal {
        /// The causal context to send with the next request.
        context: Context,
        /// The output of the read or write.
        output: Box<Output>,
    },
}

/// The reason that the state machine rejected a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The value cannot be appended to the current one.
    #[error("cannot append {appended} to {current}")]
    TypeMismatch {
        /// Type of the value to append.
        appended: String,
        /// Type of the current value.
        current: String,
    },
    /// The value would become larger than [`APPENDED_MAX`].
    #[error("the value would grow beyond {APPENDED_MAX} bytes")]
    TooLarge,
    /// The counter would overflow a 64-bit integer.
    #[error("the counter would not fit into 64 bits")]
    Overflow,
    /// A [`Step::Expect`](transaction::Step::Expect) condition of a transaction does not hold.
    #[error("{key} has the value {current}, which is not the expected one")]
    Unexpected {
        /// The key in the condition.
        key: Key,
        /// The value of that key.
        current: Value,
    },
    /// A key was modified after the transaction performed its reads, and the isolation level
    /// forbids that conflict.
    #[error("conflict: {key} has been changed meanwhile")]
    Conflict {
        /// The key.
        key: Key,
    },
    /// A transaction reads more than [`APPENDED_MAX`] bytes.
    #[error("the transaction would read more than {APPENDED_MAX} bytes")]
    ReadsTooMuch,
    /// The command is a stale retry: its client has since executed a later command, so the saved
    /// output is gone.
    #[error("the session has already executed command {last}, which is later than this one")]
    StaleSequence {
        /// Sequence number of the client's latest command.
        last: u64,
    },
}

/// The key-value state machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    map: BTreeMap<Key, Value>,
    sessions: Sessions,
    /// Version of each key, for detecting transaction conflicts; `None` if conflicts are not
    /// checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    versions: Option<KeyVersions>,
    /// Capacity of the session table, if it differs from [`SESSIONS_MAX`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sessions_max: Option<usize>,
}

impl Store {
    /// Creates an empty store that tracks key versions to validate optimistic transactions; see
    /// [`View`](transaction::View).
    pub(crate) fn validating() -> Self {
        Store { versions: Some(KeyVersions::default()), ..Store::default() }
    }

    /// Returns a new store without keys that has the same configuration as this one.
    pub(crate) fn emptied(&self) -> Self {
        let empty = if self.versions.is_some() { Store::validating() } else { Store::default() };
        empty.with_full_session_table(self.sessions_max)
    }

    /// Limits the session table to `sessions_max` entries and fills it with dummy sessions, so that
    /// new clients cause evictions as in a long-running store. `None` selects the default limit and
    /// adds no sessions.
    pub(crate) fn with_full_session_table(mut self, sessions_max: Option<usize>) -> Self {
        self.sessions.fill_with_dummy_sessions(sessions_max.unwrap_or(0));
        Store { sessions_max, ..self }
    }

    /// Returns the first key whose value differs in `other`, with its value here and there.
    pub(crate) fn first_difference(&self, other: &Self) -> Option<(Key, [Value; 2])> {
        let keys = self.map.keys().chain(other.map.keys());
        let key = keys.filter(|&key| self.map.get(key) != other.map.get(key)).min()?;
        Some((key.clone(), [self, other].map(|it| it.map.get(key).cloned().unwrap_or_default())))
    }

    /// Returns the session table.
    pub(crate) fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// If the last command evicted the oldest client session, restores the session table to
    /// `before`, which drops the newest session instead. Used by a planted bug.
    pub(crate) fn drop_new_session(&mut self, before: Sessions) {
        let is_kept = |(session, _): (Session, _)| self.sessions.look_up(&session) != Lookup::New;
        if !before.iter().next().is_none_or(is_kept) {
            self.sessions = before;
        }
    }

    /// Returns the store's version: the number of key modifications so far, or 0 if versions are
    /// not tracked.
    pub(crate) fn changes(&self) -> u64 {
        self.versions.as_ref().map_or(0, KeyVersions::latest)
    }

    /// Returns the value of `key`, or null if it is absent.
    pub fn get(&self, key: &str) -> Value {
        self.map.get(key).cloned().unwrap_or_default()
    }

    /// Iterates over the keys and their values in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&Key, &Value)> {
        self.map.iter()
    }

    /// Executes a command at most once per session and sequence number.
    pub fn apply(&mut self, command: &Command) -> Output {
        self.execute_once(command.session.as_ref(), |store| store.execute_op(&command.op))
    }

    /// Calls `execute` and saves its output in the client's session. If the command is a retry,
    /// returns the saved output without calling `execute`.
    fn execute_once(
        &mut self,
        session: Option<&Session>,
        execute: impl FnOnce(&mut Self) -> Output,
    ) -> Output {
        let Some(session) = session else { return execute(self) };
        if let Some(cached) = self.sessions.look_up(session).cached_output() {
            return cached;
        }
        let output = execute(self);
        self.sessions.remember_at_most(
            session,
            output.clone(),
            self.sessions_max.unwrap_or(SESSIONS_MAX),
        );
        output
    }

    /// Removes all sessions.
    pub(crate) fn forget_sessions(&mut self) {
        self.sessions = Sessions::default();
    }

    /// Discards all key versions.
    pub(crate) fn forget_versions(&mut self) {
        self.versions = self.versions.is_some().then(KeyVersions::default);
    }

    fn execute_op(&mut self, op: &Op) -> Output {
        let key = op.key();
        let (changed, output) = evaluate_op(self.map.get(key).unwrap_or(&Value::Null), op);
        if let Some(value) = changed {
            self.set_value(key, value);
        }
        output
    }

    fn set_value(&mut self, key: &Key, value: Value) {
        if let Some(versions) = &mut self.versions {
            versions.record_change(key);
        }
        match value {
            // Null is stored as an absent key, so that a compare-and-set cannot distinguish the
            // two.
            Value::Null => drop(self.map.remove(key)),
            value => drop(self.map.insert(key.clone(), value)),
        }
    }
}

/// Evaluates `op` against `current`. Returns the value to store, if any, and the output.
fn evaluate_op(current: &Value, op: &Op) -> (Option<Value>, Output) {
    match op {
        Op::Put { value, .. } => (Some(value.clone()), Output::Done),
        Op::Delete { .. } => (Some(Value::Null), Output::Done),
        Op::Cas { expected, new, .. } => {
            let applied = current == expected;
            (applied.then(|| new.clone()), Output::Cas { applied, current: current.clone() })
        }
        Op::Append { value, .. } => new_value_and_output(appended(current.clone(), value)),
        Op::Add { element, .. } => new_value_and_output(add_to_set(current.clone(), element)),
        Op::Increment { by, .. } => new_value_and_output(increment_counter(current.clone(), *by)),
    }
}

/// Turns the result of an append, add or increment into the value to store and the client's output.
/// Rejects a value that is too large.
fn new_value_and_output(computed: Result<Value, Rejection>) -> (Option<Value>, Output) {
    match computed.and_then(check_size) {
        Ok(value) => (Some(value), Output::Done),
        Err(rejection) => (None, Output::Rejected(rejection)),
    }
}

/// Returns `value`, or a rejection if it exceeds [`APPENDED_MAX`].
fn check_size(value: Value) -> Result<Value, Rejection> {
    if value.size() > APPENDED_MAX { Err(Rejection::TooLarge) } else { Ok(value) }
}

/// Returns `current` with `value` appended.
///
/// # Errors
/// Fails if the two values have incompatible types.
pub(crate) fn appended(current: Value, value: &Value) -> Result<Value, Rejection> {
    match (current, value) {
        (Value::Null, Value::Text(text)) => Ok(Value::Text(text.clone())),
        (Value::Null, other) => Ok(Value::list([other.clone()])),
        (Value::Text(text), Value::Text(more)) => Ok(Value::Text(format!("{text}{more}").into())),
        (Value::List(mut items), other) => {
            Arc::make_mut(&mut items).push(other.clone());
            Ok(Value::List(items))
        }
        (current, other) => Err(mismatch(&current, other)),
    }
}

fn add_to_set(current: Value, element: &Value) -> Result<Value, Rejection> {
    let mut items = match current {
        Value::Null => Arc::default(),
        Value::List(items) => items,
        other => return Err(mismatch(&other, element)),
    };
    // The list may come from appends and be unsorted, so there is no binary search.
    if !items.contains(element) {
        let position = items.iter().position(|item| item > element).unwrap_or(items.len());
        Arc::make_mut(&mut items).insert(position, element.clone());
    }
    Ok(Value::List(items))
}

fn increment_counter(current: Value, by: i64) -> Result<Value, Rejection> {
    match current {
        Value::Null => Ok(Value::Int(by)),
        Value::Int(sum) => sum.checked_add(by).map(Value::Int).ok_or(Rejection::Overflow),
        other => Err(mismatch(&other, &Value::Int(by))),
    }
}

/// Returns the rejection for a value whose type is incompatible with `current`.
pub(crate) fn mismatch(current: &Value, added: &Value) -> Rejection {
    let (appended, current) = (added.kind().to_owned(), current.kind().to_owned());
    Rejection::TypeMismatch { appended, current }
}
