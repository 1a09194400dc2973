//! Counts of operation outcomes by function, excluding the final reads.
//!
//! A history in which every write failed is trivially consistent. Like Jepsen's `stats` checker,
//! this module detects a function that never succeeded.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::finding::{Finding, FindingKind};
use crate::consistency::objects::FINAL_READS;
use crate::history::event::{Event, EventType, Process};
use crate::history::mismatch;
use crate::history::operation::{History, Outcome};
use crate::history::value::Value;

/// Maximum number of distinct errors counted per function.
const MAX_DISTINCT_ERRORS: usize = 32;
/// Maximum number of characters kept of an error.
const MAX_ERROR_LENGTH: usize = 200;

/// For each kind of operation (`f`), how many were attempted and how many succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes(BTreeMap<Arc<str>, Counts>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Counts {
    tried: u64,
    ok: u64,
    /// Number of occurrences of each error. Kept only while no operation has succeeded.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    errors: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "Refusals::is_empty")]
    refusals: Refusals,
}

/// The compare-and-sets that did not take effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Refusals {
    /// Those that returned `false`, and so are checked.
    checked: u64,
    /// Those that failed.
    failed: u64,
    /// Those of the failed ones whose error says that the key had another value.
    another_value: u64,
}

impl Refusals {
    fn is_empty(&self) -> bool {
        *self == Refusals::default()
    }

    fn record_failure(&mut self, error: Option<&Value>) {
        let text = error.and_then(Value::as_text);
        self.failed += 1;
        self.another_value += u64::from(text.is_some_and(mismatch::is_error_code));
    }
}

impl Counts {
    fn record_successes(&mut self, times: u64) {
        self.ok += times;
        if self.ok > 0 && !self.errors.is_empty() {
            self.errors.clear();
        }
    }

    fn record_failure(&mut self, error: impl FnOnce() -> Option<Value>) {
        if let Some(error) = (self.ok == 0).then(error).flatten() {
            self.add_error(error.name().chars().take(MAX_ERROR_LENGTH).collect(), 1);
        }
    }

    fn add_error(&mut self, error: String, times: u64) {
        if self.errors.len() < MAX_DISTINCT_ERRORS || self.errors.contains_key(&error) {
            *self.errors.entry(error).or_default() += times;
        }
    }
}

impl Outcomes {
    /// Minimum number of attempts before a kind of operation is reported as never succeeding. In a
    /// short run under faults, fewer attempts may all fail by chance.
    pub const MIN_ATTEMPTS: u64 = 20;

    /// Counts the operations of a history.
    pub(crate) fn of(history: &History) -> Self {
        let mut counts = vec![Counts::default(); history.functions().count()];
        for operation in history.working_operations() {
            let counts = &mut counts[operation.function_id()];
            counts.tried += 1;
            counts.refusals.checked += u64::from(operation.is_mismatch());
            if operation.outcome() == Outcome::Fail && operation.f() == "cas" {
                counts.refusals.record_failure(operation.error().as_ref());
            }
            match operation.outcome() {
                Outcome::Ok => counts.record_successes(1),
                Outcome::Fail | Outcome::Info => counts.record_failure(|| operation.error()),
            }
        }
        let named = history.functions().map(Arc::from).zip(counts);
        Outcomes(named.filter(|(_, counts)| counts.tried > 0).collect())
    }

    /// Adds the counts for other operations of the same history.
    pub(crate) fn merge(&mut self, other: Outcomes) {
        for (f, Counts { tried, ok, errors, refusals }) in other.0 {
            let counts = self.0.entry(f).or_default();
            counts.tried += tried;
            errors.into_iter().for_each(|(error, times)| counts.add_error(error, times));
            counts.record_successes(ok);
            counts.refusals.checked += refusals.checked;
            counts.refusals.failed += refusals.failed;
            counts.refusals.another_value += refusals.another_value;
        }
    }

    /// Returns the number of compare-and-sets that may have found another value, but are recorded as
    /// failed. If a client records some as `false`, its other errors have other causes.
    pub fn unchecked_refusals(&self) -> u64 {
        match self.0.get("cas").map(|counts| counts.refusals) {
            Some(Refusals { checked: 0, failed, .. }) => failed,
            Some(refusals) => refusals.another_value,
            None => 0,
        }
    }

    /// Returns a finding for each function that was tried often and never succeeded.
    ///
    /// Jepsen's `crash` and `debug-topic-partitions` are exempt: they are not expected to succeed.
    pub(crate) fn always_failed(&self) -> impl Iterator<Item = Finding> {
        let failed = self.0.iter().filter(|(_, it)| it.ok == 0 && it.tried >= Self::MIN_ATTEMPTS);
        let failed = failed.filter(|(f, _)| !["crash", "debug-topic-partitions"].contains(&&***f));
        failed.map(|(f, counts)| {
            let error_clause = most_common_error([counts]);
            let message = format!("no {f} succeeded in {} attempts{error_clause}", counts.tried);
            Finding::new(FindingKind::AlwaysFailed, message).named(&**f)
        })
    }

    /// Returns a clause such as `; most common error: "timeout" (5 times)`, for appending to a
    /// message. Only kinds of operation that never succeeded count. Empty if they had no errors.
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

/// Returns the clause about this many [unchecked refusals](Outcomes::unchecked_refusals), if any.
pub fn describe_unchecked_refusals(count: u64) -> Option<String> {
    (count > 0).then(|| format!("{count} refused cas not checked"))
}

/// Counts [`Outcomes`] event by event, for a history that is not kept in memory.
#[derive(Clone, Debug, Default)]
pub struct OutcomeCounter {
    outcomes: Outcomes,
    /// The function (`f`) of each process's pending operation. Final reads are not included.
    pending: FxHashMap<u64, Arc<str>>,
    is_final: bool,
}

impl OutcomeCounter {
    /// Counts the next event. Returns `true` if it is the successful completion of a workload
    /// operation, as opposed to a final read.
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
        let is_cas = &*f == "cas";
        let counts = self.outcomes.0.entry(f).or_default();
        match event.kind {
            EventType::Ok if is_cas && event.value == Value::Bool(false) => {
                counts.refusals.checked += 1;
            }
            EventType::Fail if is_cas => counts.refusals.record_failure(event.error.as_ref()),
            _ => {}
        }
        match event.kind {
            EventType::Ok => counts.record_successes(1),
            _ => counts.record_failure(|| event.error.clone()),
        }
        event.kind == EventType::Ok
    }

    /// Returns the counts so far.
    pub fn outcomes(&self) -> &Outcomes {
        &self.outcomes
    }
}
