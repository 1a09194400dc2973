//! Handles lines that are out of timestamp order. Lines need not be sorted by time, and equal times
//! do not order operations, so a prefix of the file may show a violation that a later line
//! resolves.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use rustc_hash::FxHashMap;

use crate::history::event::{Event, EventType, Process};
use crate::history::value::Value;

/// Maximum time that an event is buffered, waiting for lines with earlier timestamps.
pub(super) const MAX_BUFFERING_TIME: Duration = Duration::from_secs(2);
/// Events whose timestamps are within this distance of the newest one are always buffered, until
/// [`MAX_BUFFERING_TIME`] has passed. In the units of the history's clock.
const MIN_REORDER_WINDOW: u64 = 1_000;
const MAX_REMEMBERED_TIES: usize = 100_000;

/// Buffers the newest events until no later line is likely to have an earlier or equal timestamp.
#[derive(Debug, Default)]
pub(super) struct ReorderBuffer {
    held: VecDeque<(Event, Instant)>,
    latest: u64,
    /// The largest amount by which a line's timestamp has been behind that of an earlier line.
    max_lag: u64,
}

impl ReorderBuffer {
    /// Adds `events`, and returns the buffered events that are ready, in their original order.
    pub(super) fn push_and_release(&mut self, events: &[Event]) -> Vec<Event> {
        let now = Instant::now();
        for event in events {
            if let Some(time) = event.time {
                self.latest = self.latest.max(time);
                self.max_lag = self.max_lag.max(self.latest - time);
            }
            self.held.push_back((event.clone(), now));
        }
        // Every event that is released must be older than every event that is still held.
        let mut limit = self.latest.saturating_sub(self.max_lag.max(MIN_REORDER_WINDOW));
        let (mut ready, mut oldest) = (self.held.len(), u64::MAX);
        for (position, (event, arrived)) in self.held.iter().enumerate().rev() {
            let Some(time) = event.time.filter(|_| now - *arrived < MAX_BUFFERING_TIME) else {
                continue;
            };
            oldest = oldest.min(time);
            if time >= limit {
                (ready, limit) = (position, limit.min(oldest));
            }
        }
        self.held.drain(..ready).map(|(event, _)| event).collect()
    }

    /// Returns all events that are still held.
    pub(super) fn flush(&mut self) -> Vec<Event> {
        self.held.drain(..).map(|(event, _)| event).collect()
    }
}

/// Detects when two clients each complete an operation and invoke their next at one time. Only then can
/// a history be linearizable on each key, but not as a whole.
#[derive(Debug, Default)]
pub(super) struct TieMonitor {
    /// The time of the latest completion of each idle process.
    completions: FxHashMap<u64, u64>,
    /// The first process with a tie at each of the latest times.
    ties: BTreeMap<u64, u64>,
    pub(super) has_competing_ties: bool,
}

impl TieMonitor {
    pub(super) fn observe_event(&mut self, event: &Event) {
        let (&Process::Client(process), Some(time)) = (&event.process, event.time) else { return };
        if matches!(event.kind, EventType::Ok | EventType::Fail) {
            self.completions.insert(process, time);
        } else if self.completions.remove(&process) == Some(time) && !self.has_competing_ties {
            self.has_competing_ties = *self.ties.entry(time).or_insert(process) != process;
            if self.ties.len() > MAX_REMEMBERED_TIES {
                // A tie older than all others may compete with one that was forgotten.
                self.has_competing_ties |= self.ties.pop_first() == Some((time, process));
            }
        }
    }
}

/// Detects when line order and timestamp order disagree about two operations on one key.
#[derive(Debug, Default)]
pub(super) struct TimestampOrderMonitor {
    /// The key of each process's pending operation.
    pending: FxHashMap<u64, Option<Value>>,
    keys: FxHashMap<Option<Value>, LatestTimestamps>,
}

#[derive(Debug, Default)]
struct LatestTimestamps {
    invocation: Option<u64>,
    /// The timestamp of the latest completion on the key, and its process. The process is `None` if
    /// several completed at that time.
    completion: Option<(u64, Option<u64>)>,
}

impl TimestampOrderMonitor {
    /// Records the next event. Returns `false` if line order and timestamp order disagree about
    /// whether it precedes or overlaps another operation on its key.
    pub(super) fn observe_event(&mut self, event: &Event) -> bool {
        let (Process::Client(process), Some(time)) = (&event.process, event.time) else {
            return true;
        };
        if event.kind == EventType::Invoke {
            self.pending.insert(*process, event.key.clone());
            let latest = self.keys.entry(event.key.clone()).or_default();
            latest.invocation = latest.invocation.max(Some(time));
            return latest
                .completion
                .is_none_or(|(at, by)| at < time || at == time && by == Some(*process));
        }
        let latest = self.keys.entry(self.pending.remove(process).flatten()).or_default();
        latest.completion = match latest.completion {
            Some((at, by)) if at > time || at == time && by == Some(*process) => Some((at, by)),
            Some((at, _)) if at == time => Some((at, None)),
            _ => Some((time, Some(*process))),
        };
        // Treat equal timestamps as a disagreement too. The earlier invocation may really follow
        // this completion, because the order of operations within a process breaks such ties.
        latest.invocation.is_none_or(|at| at < time)
    }
}
