//! Diagnoses violations in a key-value store with appends. The result of a get is compared with
//! earlier appends and with the results of other gets, provided that no put could have intervened.

use super::register;
use crate::history::operation::{NEVER, OpId};
use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::cause::{Case, Cause, ProvenCause, Role};
use crate::model::objects::kv::{Content, KeyOperation};
use KeyOperation::{Append, Extend, Get};

type Op = Call<KeyOperation>;

/// Maximum number of appends of one item that a proof may list.
const MAX_LISTED_APPENDS: usize = 5;

/// Returns the cause of a violation on one key, if a cause can be proved.
pub(crate) fn diagnose(case: &Case<'_, KeyOperation>) -> Option<ProvenCause> {
    if case.stuck.operation.as_register().is_some() {
        return diagnose_as_register(case);
    }
    let Get(got) = &case.stuck.operation else { return None };
    // If the start of the history was dropped, the write of a value may be missing from `case`, so
    // nothing can be proved.
    case.whole.then_some(())?;
    match got {
        Content::Unseen | Content::Whole(_) => None,
        Content::Text(_) => {
            find_lost_append(got, case).or_else(|| find_earlier_get_not_a_prefix(got, case))
        }
        Content::List(items) => find_unwritten_item(items, case)
            .or_else(|| find_duplicated_item(items, case))
            .or_else(|| find_lost_append(got, case))
            .or_else(|| find_earlier_get_not_a_prefix(got, case))
            .or_else(|| find_reordered_appends(items, case)),
    }
}

/// Diagnoses a key without appends, by treating it as a register.
fn diagnose_as_register(case: &Case<'_, KeyOperation>) -> Option<ProvenCause> {
    let translate = |call: &Op| {
        // Ignoring the condition of an update only allows more orders.
        let as_write = || KeyOperation::Put(call.operation.replacement()?.clone()).as_register();
        Some(call.with_operation(call.operation.as_register().or_else(as_write)?))
    };
    let all = |calls: &[Op]| calls.iter().filter_map(translate).collect::<Vec<_>>();
    let (calls, every, failed) = (all(case.calls), all(case.all), all(case.failed));
    let stuck = translate(case.stuck)?;
    let whole = case.whole;
    let case = Case { calls: &calls, all: &every, failed: &failed, stuck: &stuck, whole };
    register::diagnose(ValueId::NIL, &case)
}

/// Returns the latest history position at which a put or `cas` completed. An operation that is invoked after
/// that position cannot be overwritten by any of these.
fn last_put_completion(case: &Case<'_, KeyOperation>) -> Option<u32> {
    let overwrites = case.calls.iter().filter(|call| call.operation.replacement().is_some());
    overwrites.map(|call| call.ret).max()
}

fn written_content(call: &Op) -> Option<&Content> {
    match &call.operation {
        Append(content) | Extend(content) => Some(content),
        other => other.replacement(),
    }
}

fn count_occurrences(content: &Content, item: ValueId) -> usize {
    match content {
        Content::List(items) => items.iter().filter(|&&other| other == item).count(),
        Content::Whole(_) | Content::Text(_) | Content::Unseen => 0,
    }
}

fn writes_item(call: &Op, item: ValueId) -> bool {
    written_content(call).is_some_and(|content| count_occurrences(content, item) > 0)
}

/// Finds a list item that the failing get returned, but that no operation had written by the time
/// the get completed.
fn find_unwritten_item(items: &[ValueId], case: &Case<'_, KeyOperation>) -> Option<ProvenCause> {
    let made = |item: ValueId| case.calls.iter().any(|call| writes_item(call, item));
    let item = *items.iter().find(|&&item| !made(item))?;
    let writer =
        |calls: &[Op]| calls.iter().find(|call| writes_item(call, item)).map(|call| call.id);
    let (cause, writer) = match (writer(case.failed), writer(case.all)) {
        (Some(failed), _) => (Cause::ReadOfFailedWrite, Some((failed, Role::Failed))),
        (None, Some(later)) => (Cause::ValueFromTheFuture, Some((later, Role::Later))),
        (None, None) => (Cause::ValueFromNowhere, None),
    };
    Some(ProvenCause::new(cause, writer, case.stuck.id))
}

/// Finds a list item that the failing get returned more times than it was written.
fn find_duplicated_item(items: &[ValueId], case: &Case<'_, KeyOperation>) -> Option<ProvenCause> {
    let got = Content::List(items.into());
    let made = |item| {
        case.calls
            .iter()
            .filter_map(written_content)
            .map(|content| count_occurrences(content, item))
            .sum()
    };
    let item = *items.iter().find(|&&item| count_occurrences(&got, item) > made(item))?;
    let writers = case.calls.iter().filter(|call| writes_item(call, item));
    let proof: Vec<(OpId, Role)> = writers.map(|call| (call.id, Role::Made)).collect();
    (proof.len() <= MAX_LISTED_APPENDS)
        .then(|| ProvenCause::new(Cause::DuplicateEffect, proof, case.stuck.id))
}

/// Finds an append that completed before the failing get was invoked, but is missing from the get's
/// result.
fn find_lost_append(got: &Content, case: &Case<'_, KeyOperation>) -> Option<ProvenCause> {
    let last_put = last_put_completion(case);
    let is_lost = |call: &&Op| match &call.operation {
        Append(content) => {
            call.ret < case.stuck.call && last_put < Some(call.call) && !got.contains(content)
        }
        _ => false,
    };
    let lost = case.calls.iter().find(is_lost)?;
    let seen = case.all.iter().find(|call| match (&call.operation, written_content(lost)) {
        (Get(other), Some(content)) => call.ret != NEVER && other.contains(content),
        _ => false,
    });
    let cause = if seen.is_some() { Cause::StaleRead } else { Cause::LostUpdate };
    Some(ProvenCause::new(cause, [(lost.id, Role::Missed)], case.stuck.id))
}

/// Finds an earlier get whose result is not a prefix of `got`, the failing get's result. Appends
/// only extend a value, so it should be a prefix.
fn find_earlier_get_not_a_prefix(
    got: &Content,
    case: &Case<'_, KeyOperation>,
) -> Option<ProvenCause> {
    let last_put = last_put_completion(case);
    let contradicts = |call: &&Op| match &call.operation {
        Get(seen) => {
            call.ret < case.stuck.call && last_put < Some(call.call) && !got.starts_with(seen)
        }
        _ => false,
    };
    let earlier = case.calls.iter().filter(contradicts).max_by_key(|call| call.ret)?;
    let Get(seen) = &earlier.operation else { return None };
    let cause = match (seen.starts_with(got), seen, got) {
        (true, ..) => Cause::StaleRead,
        (false, Content::List(seen), Content::List(got))
            if seen.iter().all(|x| got.contains(x)) =>
        {
            Cause::OutOfOrder
        }
        _ => Cause::LostUpdate,
    };
    Some(ProvenCause::new(cause, [(earlier.id, Role::Newer)], case.stuck.id))
}

/// Finds two items whose order in the result contradicts the real-time order of their appends.
fn find_reordered_appends(items: &[ValueId], case: &Case<'_, KeyOperation>) -> Option<ProvenCause> {
    let appended_once = |&item: &ValueId| {
        let mut writers = case.calls.iter().filter(|call| writes_item(call, item));
        let only = writers.next()?;
        let once = writers.next().is_none() && matches!(only.operation, Append(_));
        (once && count_occurrences(&Content::List(items.into()), item) == 1).then_some(only)
    };
    let appends: Vec<&Op> = items.iter().filter_map(appended_once).collect();
    // An item is out of order if its append completed before the append of an earlier item was
    // invoked. So it is enough to compare with the earlier append that was invoked last.
    let mut latest: Option<&Op> = None;
    for append in appends {
        match latest {
            Some(earlier) if append.ret < earlier.call => {
                let proof = [(append.id, Role::Made), (earlier.id, Role::Made)];
                return Some(ProvenCause::new(Cause::OutOfOrder, proof, case.stuck.id));
            }
            Some(earlier) if earlier.call >= append.call => {}
            _ => latest = Some(append),
        }
    }
    None
}
