//! Builds the timeline: all invocations and completions in rank order.

use crate::history::NEVER;
use crate::model::Call;

/// An event: the index of its operation, and whether it is the completion.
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

/// Maximum number of ranks per operation for which events are bucketed by rank instead of sorted.
const MAX_RANKS_PER_CALL: usize = 8;

/// Returns the events of `calls`, which must be in invocation order. Crashed operations have no
/// completion event.
pub(super) fn timeline<O>(calls: &[Call<O>]) -> Vec<Event> {
    let Some(first) = calls.first().map(|call| call.call) else { return Vec::new() };
    let ends = calls.iter().map(|call| if call.ret == NEVER { call.call } else { call.ret });
    let ranks = (ends.max().unwrap_or(first) - first) as usize + 1;
    if ranks > MAX_RANKS_PER_CALL * calls.len() {
        return sorted(calls);
    }
    let mut timeline = vec![Event::NONE; ranks];
    for (index, call) in calls.iter().enumerate() {
        timeline[(call.call - first) as usize] = Event::new(index, false);
        if call.ret != NEVER {
            timeline[(call.ret - first) as usize] = Event::new(index, true);
        }
    }
    timeline.retain(|&event| event != Event::NONE);
    timeline
}

fn sorted<O>(calls: &[Call<O>]) -> Vec<Event> {
    let mut points = Vec::with_capacity(2 * calls.len());
    for (index, call) in calls.iter().enumerate() {
        points.push((call.call, Event::new(index, false)));
        if call.ret != NEVER {
            points.push((call.ret, Event::new(index, true)));
        }
    }
    points.sort_unstable_by_key(|&(rank, _)| rank);
    points.into_iter().map(|(_, event)| event).collect()
}
