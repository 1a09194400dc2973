//! Lists all invocations and completions of an object's operations in history order.

use crate::history::operation::NEVER;
use crate::model::Call;

/// An invocation or a completion, packed into one word: the operation's index, and a low bit that
/// is set for a completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Event(u32);

impl Event {
    const NONE: Event = Event(u32::MAX);

    fn new(call: usize, is_return: bool) -> Self {
        Event((call as u32) << 1 | u32::from(is_return))
    }

    pub(super) fn call(self) -> u32 {
        self.0 >> 1
    }

    pub(super) fn is_return(self) -> bool {
        self.0 & 1 == 1
    }
}

/// Threshold for sorting events by bucket sort, which needs one bucket per history position. If
/// that would take more buckets per operation than this, a comparison sort is used.
const MAX_BUCKETS_PER_OP: usize = 8;

/// Returns the invocations and completions of `calls` in history order. `calls` must be in
/// invocation order. Indeterminate operations have no completion event.
pub(super) fn timeline<O>(calls: &[Call<O>]) -> Vec<Event> {
    let Some(first) = calls.first().map(|call| call.call) else { return Vec::new() };
    let ends = calls.iter().map(|call| if call.ret == NEVER { call.call } else { call.ret });
    let buckets = (ends.max().unwrap_or(first) - first) as usize + 1;
    if buckets > MAX_BUCKETS_PER_OP * calls.len() {
        return timeline_by_sorting(calls);
    }
    let mut timeline = vec![Event::NONE; buckets];
    for (index, call) in calls.iter().enumerate() {
        timeline[(call.call - first) as usize] = Event::new(index, false);
        if call.ret != NEVER {
            timeline[(call.ret - first) as usize] = Event::new(index, true);
        }
    }
    timeline.retain(|&event| event != Event::NONE);
    timeline
}

fn timeline_by_sorting<O>(calls: &[Call<O>]) -> Vec<Event> {
    let mut points = Vec::with_capacity(2 * calls.len());
    for (index, call) in calls.iter().enumerate() {
        points.push((call.call, Event::new(index, false)));
        if call.ret != NEVER {
            points.push((call.ret, Event::new(index, true)));
        }
    }
    in_order_of_position(points)
}

/// The part of [`timeline_by_sorting`] that is compiled once instead of once per model.
fn in_order_of_position(mut points: Vec<(u32, Event)>) -> Vec<Event> {
    points.sort_unstable_by_key(|&(position, _)| position);
    points.into_iter().map(|(_, event)| event).collect()
}
