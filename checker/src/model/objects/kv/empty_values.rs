//! Allows for stores that tell a missing key from one that holds `""` or `[]`.
//!
//! The model has one state for all three. That only hides a difference from a read, but it would
//! contradict a refused `cas` or a found flag. Such a comparison is therefore not checked while the
//! key may be empty in the other way.

use super::RecordedOperation::{self, Append, CasMismatch, Extend, Get, Overwrite, Put};
use super::is_empty;
use crate::common::sort;
use crate::history::operation::{History, NEVER};
use crate::history::value::intern::ValueId;
use crate::model::Call;

/// Removes the conditions of those `calls` that found the key different from an empty value, if it
/// may have been another empty value. `calls` are in invocation order.
pub(super) fn excuse_comparisons(history: &History, calls: &mut [Call<RecordedOperation>]) {
    let compared = |call: &Call<RecordedOperation>| match call.operation {
        CasMismatch(expected) => Some(expected).filter(|value| is_empty(history, *value)),
        Overwrite(_) | Extend(_) => Some(ValueId::NIL),
        _ => None,
    };
    let mut empty_values: Vec<ValueId> = calls.iter().filter_map(compared).collect();
    sort::by_key(&mut empty_values, |value| value.0);
    empty_values.dedup();
    for empty in empty_values {
        let periods = periods_holding(calls, &|value| value != empty && is_empty(history, value));
        for call in calls.iter_mut().filter(|call| compared(call) == Some(empty)) {
            let begun = &periods[..periods.partition_point(|period| period.start < call.ret)];
            if begun.last().is_some_and(|period| call.call < period.end) {
                call.operation = match call.operation {
                    Overwrite(new) => Put(new),
                    Extend(suffix) => Append(suffix),
                    _ => CasMismatch(ValueId::NOT_INTERNED),
                };
            }
        }
    }
}

/// Returns the periods in which the key may hold a value that `is_wanted`. Each lasts from the
/// invocation of its write until a later update has completed. Both ends ascend.
fn periods_holding(
    calls: &[Call<RecordedOperation>],
    is_wanted: &dyn Fn(ValueId) -> bool,
) -> Vec<std::ops::Range<u32>> {
    let written = |call: &Call<RecordedOperation>| match call.operation {
        // A delete that found nothing counts as such a get, and may have removed an empty value.
        Get(ValueId::NIL) if is_wanted(ValueId::NIL) => Some(ValueId::NIL),
        other => other.written(),
    };
    // For each index, the earliest completion of an update from there on.
    let mut overwritten = vec![NEVER; calls.len() + 1];
    for (index, call) in calls.iter().enumerate().rev() {
        overwritten[index] = overwritten[index + 1].min(written(call).map_or(NEVER, |_| call.ret));
    }
    let mut end = if is_wanted(ValueId::NIL) { overwritten[0] } else { 0 };
    let initial = 0..end;
    let writes = calls.iter().filter(|call| written(call).is_some_and(is_wanted));
    let later = writes.map(|write| {
        end = end.max(overwritten[calls.partition_point(|call| call.call < write.ret)]);
        write.call..end
    });
    std::iter::once(initial).chain(later).collect()
}
