//! Counts of operation outcomes by function, excluding the final reads.
//!
//! A history in which every write failed is trivially consistent. Like Jepsen's `stats` checker,
//! this module detects a function that never succeeded.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::{Finding, FindingKind};
use crate::consistency::FINAL_READS;
use crate::history::{Event, EventType, History, Outcome, Process, Value};

/// Maximum number of distinct errors counted per function.
const ERRORS_MAX: usize = 32;
/// Maximum number of characters kept of an error.
const ERROR_LENGTH_MAX: usize = 200;

/// Counts of operations by function.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes(BTreeMap<Arc<str>, Counts>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Counts {
    tried: u64,
    ok: u64,
    /// Number of occurrences of each error. Kept only while no operation has succeeded.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    errors: BTreeMap<String, u64>,
}

impl Counts {
    fn succeed(&mut self, times: u64) {
        self.ok += times;
        if self.ok > 0 && !self.errors.is_empty() {
            self.errors.clear();
        }
    }

    fn fail(&mut self, error: impl FnOnce() -> Option<Value>) {
        if let Some(error) = (self.ok == 0).then(error).flatten() {
            self.add_error(error.name().chars().take(ERROR_LENGTH_MAX).collect(), 1);
        }
    }

    fn add_error(&mut self, error: String, times: u64) {
        if self.errors.len() < ERRORS_MAX || self.errors.contains_key(&error) {
            *self.errors.entry(error).or_default() += times;
        }
    }
}

impl Outcomes {
    /// Minimum number of attempts before a function that never succeeded is reported. In a short
    /// run under faults, fewer attempts may all fail by chance.
    pub const MIN_ATTEMPTS: u64 = 20;

    /// Counts the operations of a history.
    pub fn of(history: &History) -> Self {
        let mut counts = vec![Counts::default(); history.functions().count()];
        for operation in history.working_operations() {
            let counts = &mut counts[operation.function_id()];
            counts.tried += 1;
            match operation.outcome() {
                Outcome::Ok => counts.succeed(1),
                Outcome::Fail | Outcome::Info => counts.fail(|| operation.error()),
            }
        }
        let named = history.functions().map(Arc::from).zip(counts);
        Outcomes(named.filter(|(_, counts)| counts.tried > 0).collect())
    }

    /// Returns the number of operations attempted.
    pub fn tried(&self) -> u64 {
        self.0.values().map(|counts| counts.tried).sum()
    }

    /// Adds the counts for other operations of the same history.
    pub fn merge(&mut self, other: Outcomes) {
        for (f, Counts { tried, ok, errors }) in other.0 {
            let counts = self.0.entry(f).or_default();
            counts.tried += tried;
            errors.into_iter().for_each(|(error, times)| counts.add_error(error, times));
            counts.succeed(ok);
        }
    }

    /// Returns a finding for each function that was tried often and never succeeded.
    ///
    /// Jepsen's `crash` and `debug-topic-partitions` are exempt: they are not expected to succeed.
    pub fn always_failed(&self) -> impl Iterator<Item = Finding> {
        let failed = self.0.iter().filter(|(_, it)| it.ok == 0 && it.tried >= Self::MIN_ATTEMPTS);
        let failed = failed.filter(|(f, _)| !["crash", "debug-topic-partitions"].contains(&&***f));
        failed.map(|(f, counts)| {
            let error_clause = most_common_error([counts]);
            let message = format!("no {f} succeeded in {} attempts{error_clause}", counts.tried);
            Finding::new(FindingKind::AlwaysFailed, message).named(&**f)
        })
    }

    /// Names the most common error of the functions that never succeeded, as a clause to append to a message.
    /// Empty if there is none.
    pub fn error_clause(&self) -> String {
        most_common_error(self.0.values())
    }
}

fn most_common_error<'a>(counts: impl IntoIterator<Item = &'a Counts>) -> String {
    let mut errors: BTreeMap<&str, u64> = BTreeMap::new();
    for (error, times) in counts.into_iter().flat_map(|counts| &counts.errors) {
        *errors.entry(error).or_default() += times;
    }
    match errors.into_iter().max_by_key(|(_, times)| *times) {
        Some((error, 1)) => format!("; most common error: {error:?} (once)"),
        Some((error, times)) => format!("; most common error: {error:?} ({times} times)"),
        None => String::new(),
    }
}

/// Counts [`Outcomes`] event by event, for a history that is not kept in memory.
#[derive(Clone, Debug, Default)]
pub struct OutcomeCounter {
    outcomes: Outcomes,
    /// The function that each process is performing, unless that is a final read.
    pending: FxHashMap<u64, Arc<str>>,
    is_final: bool,
}

impl OutcomeCounter {
    /// Counts the next event. Returns `true` if it completes, successfully, an operation that was invoked while
    /// clients were working.
    pub fn add(&mut self, event: &Event) -> bool {
        let Process::Client(process) = event.process else {
            self.is_final |= &*event.f == FINAL_READS;
            return false;
        };
        if event.kind == EventType::Invoke {
            if !self.is_final {
                self.outcomes.0.entry(event.f.clone()).or_default().tried += 1;
                self.pending.insert(process, event.f.clone());
            }
            return false;
        }
        let Some(f) = self.pending.remove(&process) else { return false };
        let counts = self.outcomes.0.entry(f).or_default();
        match event.kind {
            EventType::Ok => counts.succeed(1),
            _ => counts.fail(|| event.error.clone()),
        }
        event.kind == EventType::Ok
    }

    /// Returns the counts so far.
    pub fn outcomes(&self) -> &Outcomes {
        &self.outcomes
    }
}
