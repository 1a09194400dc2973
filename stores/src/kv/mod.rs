//! The replicated state machine: a map from keys to values, with client sessions.
//!
//! Every replica applies the same commands in the same order and must get the same state and the
//! same outputs, so everything here is total and deterministic: an invalid command changes nothing,
//! and its output says why.

mod context;
mod register;
mod session;
mod transaction;
mod value;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use context::{Context, NoContext};
pub use register::{KEY_SESSIONS_MAX, Register};
pub use session::{Lookup, SESSIONS_MAX, Session, Sessions};
pub use transaction::{STEPS_MAX, Step, Transaction, View};
pub use value::Value;
use versions::Versions;

/// The size in bytes that a value may grow to by appending; see [`Value::size`].
pub const APPENDED_MAX: usize = 1 << 20;

/// A key.
pub type Key = Arc<str>;

/// A change to one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Op {
    /// Set the value. Putting null is the same as deleting.
    Put {
        /// The key.
        key: Key,
        /// Its new value.
        value: Value,
    },
    /// Set the value if it is the expected one; an absent key has the value null.
    Cas {
        /// The key.
        key: Key,
        /// What its value must be.
        expected: Value,
        /// Its value from then on.
        new: Value,
    },
    /// Append: text to text, any value to a list. An absent key becomes the text, or a list of the
    /// one value if that is not text.
    Append {
        /// The key.
        key: Key,
        /// The text or value to append.
        value: Value,
    },
    /// Remove the key.
    Delete {
        /// The key.
        key: Key,
    },
    /// Add a value to a set. A set reads as the list of its elements in order; an absent key is the
    /// empty set.
    Add {
        /// The key.
        key: Key,
        /// The element.
        element: Value,
    },
    /// Add to a counter. It reads as an integer; an absent key has the value 0.
    Increment {
        /// The key.
        key: Key,
        /// The amount, which may be negative.
        by: i64,
    },
}

impl Op {
    /// Its key.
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

    /// Its approximate size in bytes, for limits: the key and the new values.
    pub fn size(&self) -> usize {
        let brought = match self {
            Op::Put { value, .. } | Op::Append { value, .. } | Op::Add { element: value, .. } => {
                value.size()
            }
            Op::Cas { expected, new, .. } => expected.size() + new.size(),
            Op::Delete { .. } => 0,
            Op::Increment { .. } => size_of::<i64>(),
        };
        self.key().len() + brought
    }
}

/// A change, with a session if it must take effect only once although the client may repeat it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Command {
    /// The client and the number of the command.
    pub session: Option<Session>,
    /// The change.
    pub op: Op,
}

/// The output of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Output {
    /// It was done.
    Done,
    /// The value that was read.
    Value(Value),
    /// A compare-and-set was decided.
    Cas {
        /// Whether the value was the expected one and has been set.
        applied: bool,
        /// The value before.
        current: Value,
    },
    /// The command was invalid for the current value, and nothing was changed.
    Rejected(Rejection),
    /// A transaction was executed; these are the values that it read, in order.
    Reads(Vec<Value>),
    /// The values that were read, if there are several concurrent ones.
    Siblings(Vec<Value>),
    /// An output with the context for the client's next request for the key. Stores without a
    /// single order of writes answer like this.
    Causal {
        /// The context.
        context: Context,
        /// The output.
        output: Box<Output>,
    },
}

/// Why a command was not executed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The value cannot be appended to the current one.
    #[error("cannot append {appended} to {current}")]
    TypeMismatch {
        /// The kind of the value to append.
        appended: String,
        /// The kind of the current value.
        current: String,
    },
    /// The value would become larger than [`APPENDED_MAX`].
    #[error("the value would grow beyond {APPENDED_MAX} bytes")]
    TooLarge,
    /// The counter would leave the 64-bit integers.
    #[error("the counter would not fit into 64 bits")]
    Overflow,
    /// A condition of a transaction does not hold.
    #[error("{key} has the value {current}, which is not the expected one")]
    Unexpected {
        /// The key that it is about.
        key: Key,
        /// The value of that key.
        current: Value,
    },
    /// Another transaction or command has changed a key since this transaction was read, which its
    /// isolation level forbids.
    #[error("conflict: {key} has been changed meanwhile")]
    Conflict {
        /// The key.
        key: Key,
    },
    /// A transaction reads more than [`APPENDED_MAX`] bytes.
    #[error("the transaction would read more than {APPENDED_MAX} bytes")]
    ReadsTooMuch,
    /// The client has executed a later command since, and the output of this one is no longer
    /// known.
    #[error("the session has already executed command {last}, which is later than this one")]
    StaleSequence {
        /// The number of the later one.
        last: u64,
    },
}

/// The state of the state machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    map: BTreeMap<Key, Value>,
    sessions: Sessions,
    /// When keys were changed, where transactions need to be validated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    versions: Option<Versions>,
    /// The greatest number of sessions, if not [`SESSIONS_MAX`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sessions_max: Option<usize>,
}

impl Store {
    /// An empty state that can validate transactions which were read before: see [`View`].
    pub fn validating() -> Self {
        Store { versions: Some(Versions::default()), ..Store::default() }
    }

    /// An empty state that can do what this one can.
    pub fn emptied(&self) -> Self {
        let empty = if self.versions.is_some() { Store::validating() } else { Store::default() };
        empty.crowded(self.sessions_max)
    }

    /// The same with room for so many sessions, all of it taken by clients that are gone, as after a long life.
    pub fn crowded(mut self, sessions_max: Option<usize>) -> Self {
        self.sessions.fill(sessions_max.unwrap_or(0));
        Store { sessions_max, ..self }
    }

    /// The table of sessions.
    pub(crate) fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Takes back the table as it was before a command, if its new session has pushed out another one.
    pub(crate) fn drop_new_session(&mut self, before: Sessions) {
        let is_kept = |(session, _): (Session, _)| self.sessions.look_up(&session) != Lookup::New;
        if !before.iter().next().is_none_or(is_kept) {
            self.sessions = before;
        }
    }

    /// The number of the latest change, where transactions are validated.
    pub fn changes(&self) -> u64 {
        self.versions.as_ref().map_or(0, Versions::latest)
    }

    /// The value of a key; null if it is absent.
    pub fn get(&self, key: &str) -> Value {
        self.map.get(key).cloned().unwrap_or_default()
    }

    /// The keys that are present, with their values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&Key, &Value)> {
        self.map.iter()
    }

    /// Executes a command, once per session and sequence number.
    pub fn apply(&mut self, command: &Command) -> Output {
        self.once(command.session.as_ref(), |store| store.execute(&command.op))
    }

    /// Executes something unless its session has executed it before, and remembers its output.
    fn once(
        &mut self,
        session: Option<&Session>,
        execute: impl FnOnce(&mut Self) -> Output,
    ) -> Output {
        let Some(session) = session else { return execute(self) };
        if let Some(answer) = self.sessions.look_up(session).answer() {
            return answer;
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

    /// Forgets when keys were changed.
    pub(crate) fn forget_versions(&mut self) {
        self.versions = self.versions.is_some().then(Versions::default);
    }

    fn execute(&mut self, op: &Op) -> Output {
        let key = op.key();
        let (changed, output) = change(self.map.get(key).unwrap_or(&Value::Null), op);
        if let Some(value) = changed {
            self.set(key, value);
        }
        output
    }

    fn set(&mut self, key: &Key, value: Value) {
        if let Some(versions) = &mut self.versions {
            versions.change(key);
        }
        match value {
            // Null and absent are one, so that a cas cannot tell them apart either.
            Value::Null => drop(self.map.remove(key)),
            value => drop(self.map.insert(key.clone(), value)),
        }
    }
}

/// The new value after a change, if it is another one, and the output.
fn change(current: &Value, op: &Op) -> (Option<Value>, Output) {
    match op {
        Op::Put { value, .. } => (Some(value.clone()), Output::Done),
        Op::Delete { .. } => (Some(Value::Null), Output::Done),
        Op::Cas { expected, new, .. } => {
            let applied = current == expected;
            (applied.then(|| new.clone()), Output::Cas { applied, current: current.clone() })
        }
        Op::Append { value, .. } => grown(appended(current.clone(), value)),
        Op::Add { element, .. } => grown(added(current.clone(), element)),
        Op::Increment { by, .. } => grown(incremented(current.clone(), *by)),
    }
}

/// The same for a change that computes the new value, or fails.
fn grown(made: Result<Value, Rejection>) -> (Option<Value>, Output) {
    match made.and_then(bounded) {
        Ok(larger) => (Some(larger), Output::Done),
        Err(rejection) => (None, Output::Rejected(rejection)),
    }
}

/// The value, if it is not too large.
fn bounded(larger: Value) -> Result<Value, Rejection> {
    if larger.size() > APPENDED_MAX { Err(Rejection::TooLarge) } else { Ok(larger) }
}

/// The value after an append.
///
/// # Errors
/// When the two values are of different kinds.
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

fn added(current: Value, element: &Value) -> Result<Value, Rejection> {
    let mut items = match current {
        Value::Null => Arc::default(),
        Value::List(items) => items,
        other => return Err(mismatch(&other, element)),
    };
    // The list may come from appends and be unsorted, so there is no binary search.
    if !items.contains(element) {
        let place = items.iter().position(|item| item > element).unwrap_or(items.len());
        Arc::make_mut(&mut items).insert(place, element.clone());
    }
    Ok(Value::List(items))
}

fn incremented(current: Value, by: i64) -> Result<Value, Rejection> {
    match current {
        Value::Null => Ok(Value::Int(by)),
        Value::Int(sum) => sum.checked_add(by).map(Value::Int).ok_or(Rejection::Overflow),
        other => Err(mismatch(&other, &Value::Int(by))),
    }
}

/// The rejection of a value that does not match the current one.
pub(crate) fn mismatch(current: &Value, added: &Value) -> Rejection {
    let (appended, current) = (added.kind().to_owned(), current.kind().to_owned());
    Rejection::TypeMismatch { appended, current }
}
