//! Checkers for elle-cli's models `comments` and `sequential`. Both require that a read which sees
//! a write also sees the writes that preceded that write.
//!
//! Both come from Jepsen's tests of CockroachDB.

use rustc_hash::{FxHashMap, FxHashSet};

use crate::collections::CollectionError;
use crate::consistency::result::{GuaranteeResult, Violation};
use crate::history::operation::{History, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::verdict::guarantees::Row;

/// A checker of the order in which writes become visible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Visibility {
    /// Jepsen's `comments` workload: `write` inserts an ID and `read` returns all IDs. If write A
    /// was acknowledged before write B was invoked, a read that sees B must also see A.
    Comments,
    /// Jepsen's `sequential` workload: `write` inserts a key's subkeys in order. `read` returns
    /// `[key subkeys]` with the subkeys in reverse order, and `nil` for a missing one. A `nil`
    /// after a subkey is a violation, because a later insert is visible without an earlier one.
    Sequential,
}

impl Visibility {
    pub(crate) fn named(name: &str) -> Option<Self> {
        [Visibility::Comments, Visibility::Sequential].into_iter().find(|it| it.name() == name)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Visibility::Comments => "comments",
            Visibility::Sequential => "sequential",
        }
    }

    /// Returns the workload whose writes and reads have the form of those in `history`.
    pub(crate) fn suggest(history: &History) -> Option<Self> {
        let is_list = |value| history.values().items(value).is_some();
        let has_form = |operation: Operation<'_>| match operation.f() {
            "write" => !is_list(operation.input_id()),
            f => f == "read",
        };
        let read = successful_reads(history).find(|read| is_list(read.output_id()))?;
        history.operations().all(has_form).then(|| match read.output().as_list() {
            Some([_, Value::List(_)]) => Visibility::Sequential,
            _ => Visibility::Comments,
        })
    }

    /// Says what the reads of the workload return.
    pub(crate) fn summary(self) -> &'static str {
        match self {
            Visibility::Comments => "if a read lists the IDs that were written",
            Visibility::Sequential => "if a read lists the subkeys of a key",
        }
    }

    /// Checks `history`.
    ///
    /// # Errors
    /// When an operation does not belong to the workload.
    pub(crate) fn row(self, history: &History) -> Result<Row, CollectionError> {
        if let Some(other) = history.operations().find(|it| !matches!(it.f(), "read" | "write")) {
            let what =
                format!("{} has no operation `{}`; expected read or write", self.name(), other.f());
            return Err(CollectionError { place: other.call_place(), what });
        }
        let result = match self {
            Visibility::Comments => check_comments_workload(history)?,
            Visibility::Sequential => check_sequential_workload(history)?,
        };
        Ok(Row::of("writes-visible-in-order", true, result, history))
    }
}

fn successful_reads(history: &History) -> impl Iterator<Item = Operation<'_>> {
    history.operations().filter(|it| it.f() == "read" && it.outcome() == Outcome::Ok)
}

fn malformed_read_error(read: Operation<'_>, expected: &str) -> CollectionError {
    let what = format!("a read needs {expected}, but the value is {}", read.output());
    CollectionError { place: read.return_place().unwrap_or(read.call_place()), what }
}

fn violated(read: Operation<'_>, what: &str, writes: &[Operation<'_>]) -> GuaranteeResult {
    let place = read.return_place().unwrap_or(read.call_place());
    let proof = writes.iter().chain([&read]).map(|it| it.id()).collect();
    GuaranteeResult::Violated(Violation::new(
        format!("{} read {what} ({place})", read.client()),
        proof,
    ))
}

fn check_comments_workload(history: &History) -> Result<GuaranteeResult, CollectionError> {
    // Collect the first attempt to write each ID, and each key's acknowledged writes in completion
    // order.
    let mut attempts = FxHashMap::default();
    let mut acknowledged: FxHashMap<_, Vec<Operation<'_>>> = FxHashMap::default();
    for write in history.operations().filter(|it| it.f() == "write") {
        attempts.entry((write.key_id(), write.input_id())).or_insert(write);
        if write.outcome() == Outcome::Ok {
            acknowledged.entry(write.key_id()).or_default().push(write);
        }
    }
    for writes in acknowledged.values_mut() {
        crate::common::sort::by_key(writes, |write| write.ret());
        let mut ids = FxHashSet::default();
        writes.retain(|write| ids.insert(write.input_id()));
    }
    let mut tested = 0;
    for read in successful_reads(history) {
        let seen = match read.output_id() {
            ValueId::NIL => &[],
            ids => history
                .values()
                .items(ids)
                .ok_or_else(|| malformed_read_error(read, "a list of ids"))?,
        };
        let writes = seen.iter().filter_map(|id| attempts.get(&(read.key_id(), *id)));
        let Some(latest) = writes.max_by_key(|write| write.call()) else { continue };
        let before = acknowledged.get(&read.key_id()).map_or(&[][..], Vec::as_slice);
        let before = &before[..before.partition_point(|write| write.ret() < latest.call())];
        tested += u64::from(!before.is_empty());
        let seen: FxHashSet<ValueId> = seen.iter().copied().collect();
        if let Some(missing) = before.iter().find(|write| !seen.contains(&write.input_id())) {
            let (new, old) = (latest.input(), missing.input());
            let what =
                format!("{new} without {old}, which was acknowledged before {new} was written");
            return Ok(violated(read, &what, &[*missing, *latest]));
        }
    }
    Ok(GuaranteeResult::Held { tested })
}

fn check_sequential_workload(history: &History) -> Result<GuaranteeResult, CollectionError> {
    let mut tested = 0;
    for read in successful_reads(history) {
        let output = read.output();
        let subkeys = match (read.key_id(), output.as_list()) {
            (None, Some([_, subkeys])) => subkeys.as_list(),
            (None, _) => None,
            (Some(_), Some([key, Value::List(subkeys)])) if read.key().as_ref() == Some(key) => {
                Some(&**subkeys)
            }
            // The history parser has already split `[key subkeys]` into the operation's key and
            // value.
            (Some(_), subkeys) => subkeys,
        };
        let subkeys =
            subkeys.ok_or_else(|| malformed_read_error(read, "a pair of a key and its subkeys"))?;
        let Some(first) = subkeys.iter().position(|subkey| !subkey.is_nil()) else { continue };
        tested += u64::from(first + 1 < subkeys.len());
        if subkeys[first..].iter().any(Value::is_nil) {
            let what = format!("{} without a subkey that was written before it", subkeys[first]);
            return Ok(violated(read, &what, &[]));
        }
    }
    Ok(GuaranteeResult::Held { tested })
}
