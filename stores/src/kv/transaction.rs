//! Atomic multi-key transactions.
//!
//! All steps are known in advance, so a transaction needs no locks: a replica executes it
//! atomically, like any other command (Thomson et al., "Calvin", SIGMOD 2012). With a total order
//! of commands across all keys, transactions are strictly serializable.
//!
//! A store may also perform a transaction's reads in advance and validate them at execution time;
//! see [`View`].

use std::collections::{BTreeMap, BTreeSet};
use std::slice::Iter;

use serde::{Deserialize, Serialize};

use super::session::Session;
use super::value::Value;
use super::{Key, Output, Rejection, Store, appended, check_size, increment_counter};
use crate::kv::value::APPENDED_MAX;

/// Maximum number of steps in a transaction.
pub const STEPS_MAX: usize = 64;

/// Maximum number of bytes that a transaction may read: one maximum-size value plus small ones. The
/// limit exists because replicas cache every client's last output, and some stores replicate the
/// values read.
const READ_BYTES_MAX: usize = APPENDED_MAX + STEPS_MAX * size_of::<i64>();

/// One operation of a transaction. It sees the writes of the preceding steps.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum Step {
    /// Reads a key.
    Read {
        /// The key.
        key: Key,
    },
    /// Aborts the transaction unless the key has this value. An absent key has the value null.
    Expect {
        /// The key.
        key: Key,
        /// The value that the key must have.
        value: Value,
    },
    /// Sets the value. Writing null deletes the key.
    Write {
        /// The key.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Appends a value, like [`Op::Append`](super::Op::Append).
    Append {
        /// The key.
        key: Key,
        /// The text or value to append.
        value: Value,
    },
    /// Adds to a counter, like [`Op::Increment`](super::Op::Increment).
    Increment {
        /// The key.
        key: Key,
        /// The amount to add, which may be negative.
        by: i64,
    },
}

impl Step {
    /// Returns the key that the step accesses.
    pub fn key(&self) -> &Key {
        match self {
            Step::Read { key }
            | Step::Expect { key, .. }
            | Step::Write { key, .. }
            | Step::Append { key, .. }
            | Step::Increment { key, .. } => key,
        }
    }

    /// Returns `true` for [`Step::Read`].
    pub fn is_read(&self) -> bool {
        matches!(self, Step::Read { .. })
    }

    /// Returns the step's value argument, if it has one.
    pub(crate) fn value(&self) -> Option<&Value> {
        match self {
            Step::Expect { value, .. } | Step::Write { value, .. } | Step::Append { value, .. } => {
                Some(value)
            }
            Step::Read { .. } | Step::Increment { .. } => None,
        }
    }

    /// Returns the approximate size in bytes, for enforcing size limits.
    fn size(&self) -> usize {
        self.key().len() + self.value().map_or(size_of::<i64>(), Value::size)
    }
}

/// A sequence of steps that execute atomically, with an optional session that deduplicates client
/// retries.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Transaction {
    /// Client name and sequence number, for deduplication.
    pub session: Option<Session>,
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// The values that the leader read before logging the transaction, if it runs optimistically at
    /// an isolation level.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub view: Option<View>,
}

/// The result of an optimistic transaction's read phase: the values read in advance, and the keys
/// to check for conflicts when the transaction is applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct View {
    /// The values read in advance, in step order. Reads of the transaction's own writes, and reads
    /// beyond the end of this list, are performed when it is applied.
    pub values: Vec<Value>,
    /// The store's version at the time of the last read; see `Store::changes`.
    pub at: u64,
    /// Keys to check for conflicts: the transaction aborts if one was modified after version `at`.
    pub unchanged: BTreeSet<Key>,
}

impl View {
    /// Returns the approximate size in bytes.
    fn size(&self) -> usize {
        self.values.iter().map(Value::size).sum()
    }

    /// Drops the values read after the point at which their total size exceeds the limit for one
    /// transaction.
    ///
    /// The transaction is not rejected until it is applied, because it may be a retry of an attempt
    /// that has already taken effect.
    pub(crate) fn truncate_to_read_limit(&mut self) {
        let mut size = 0;
        let is_needed = |value: &&Value| {
            let fits = size <= READ_BYTES_MAX;
            size += value.size();
            fits
        };
        let needed = self.values.iter().take_while(is_needed).count();
        self.values.truncate(needed);
    }
}

impl Transaction {
    /// Returns `true` if the transaction is read-only.
    pub(crate) fn only_reads(&self) -> bool {
        self.steps.iter().all(Step::is_read)
    }

    /// Iterates over the key of each read, and whether an earlier step wrote that key.
    pub(crate) fn reads(&self) -> impl Iterator<Item = (&Key, bool)> {
        let mut changed = BTreeSet::new();
        self.steps.iter().filter_map(move |step| match step {
            Step::Read { key } => Some((key, changed.contains(key))),
            Step::Expect { .. } => None,
            Step::Write { key, .. } | Step::Append { key, .. } | Step::Increment { key, .. } => {
                changed.insert(key);
                None
            }
        })
    }

    /// Returns the approximate size in bytes, for enforcing size limits.
    pub(crate) fn size(&self) -> usize {
        let steps: usize = self.steps.iter().map(Step::size).sum();
        steps + self.view.as_ref().map_or(0, View::size)
    }
}

/// A transaction in progress, with its buffered writes and the values read so far.
struct TransactionExecution<'store, 'steps> {
    store: &'store Store,
    changed: BTreeMap<&'steps Key, Value>,
    /// The values that were read in advance and that no step has consumed yet.
    prefetched: Iter<'steps, Value>,
    reads: Vec<Value>,
    /// Total size of `reads` in bytes.
    size: usize,
}

impl Store {
    /// Executes a transaction at most once per session and sequence number. The output lists the
    /// values read, in order.
    pub fn transact(&mut self, transaction: &Transaction) -> Output {
        self.execute_once(transaction.session.as_ref(), |store| {
            store.execute_transaction(transaction)
        })
    }

    fn execute_transaction(&mut self, transaction: &Transaction) -> Output {
        let Transaction { steps, view, .. } = transaction;
        if let Some(key) = view.as_ref().and_then(|view| self.conflicting_key(view)) {
            return Output::Rejected(Rejection::Conflict { key: key.clone() });
        }
        let prefetched = view.as_ref().map_or([].iter(), |view| view.values.iter());
        let (changed, reads) = (BTreeMap::new(), Vec::new());
        let mut execution =
            TransactionExecution { store: self, changed, prefetched, reads, size: 0 };
        if let Err(rejection) = steps.iter().try_for_each(|step| execution.execute_step(step)) {
            return Output::Rejected(rejection);
        }
        let TransactionExecution { changed, reads, .. } = execution;
        for (key, value) in changed {
            self.set_value(key, value);
        }
        Output::Reads(reads)
    }

    /// Returns a key that was modified after the transaction performed its reads, if there is one
    /// among the keys to check.
    fn conflicting_key<'a>(&self, view: &'a View) -> Option<&'a Key> {
        let versions = self.versions.as_ref()?;
        view.unchanged.iter().find(|key| versions.has_changed(key, view.at))
    }
}

impl<'steps> TransactionExecution<'_, 'steps> {
    fn execute_step(&mut self, step: &'steps Step) -> Result<(), Rejection> {
        let key = step.key();
        let own_write = self.changed.get(key).cloned();
        if step.is_read()
            && own_write.is_none()
            && let Some(value) = self.prefetched.next()
        {
            return self.record_read(value.clone());
        }
        let current = own_write.unwrap_or_else(|| self.store.get(key));
        let new = match step {
            Step::Read { .. } => return self.record_read(current),
            Step::Expect { value, .. } if *value == current => return Ok(()),
            Step::Expect { .. } => return Err(Rejection::Unexpected { key: key.clone(), current }),
            Step::Write { value, .. } => value.clone(),
            Step::Append { value, .. } => check_size(appended(current, value)?)?,
            Step::Increment { by, .. } => increment_counter(current, *by)?,
        };
        self.changed.insert(key, new);
        Ok(())
    }

    fn record_read(&mut self, value: Value) -> Result<(), Rejection> {
        self.size += value.size();
        self.reads.push(value);
        if self.size > READ_BYTES_MAX {
            return Err(Rejection::ReadsTooMuch);
        }
        Ok(())
    }
}
