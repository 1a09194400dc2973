//! Compact storage for each event's line number, timestamp, and position in the real-time order.
//!
//! Line numbers usually advance by a constant step and times by small amounts, so both are stored
//! in segments with a common base. The real-time order usually needs no storage, because it
//! includes nearly all events and usually equals the order of the file.

use crate::common::threads;

/// The source line number of each event. Consecutive events whose line numbers increase by a
/// constant step share one entry, to save memory.
#[derive(Clone, Debug, Default)]
pub(super) struct EventLineNumbers {
    segments: Vec<EvenlySpacedLines>,
    events: u32,
}

#[derive(Clone, Copy, Debug)]
struct EvenlySpacedLines {
    event: u32,
    line: u32,
    step: u32,
}

impl EvenlySpacedLines {
    fn line_of_event(self, event: u32) -> u32 {
        self.line.saturating_add((event - self.event).saturating_mul(self.step))
    }
}

impl EventLineNumbers {
    /// Appends the line number of the next event.
    #[inline]
    pub(super) fn push(&mut self, line: u32) {
        let event = self.events;
        self.events += 1;
        if let Some(segment) = self.segments.last_mut() {
            if event == segment.event + 1
                && let Some(step) = line.checked_sub(segment.line)
            {
                segment.step = step;
                return;
            }
            if segment.line_of_event(event) == line {
                return;
            }
        }
        self.segments.push(EvenlySpacedLines { event, line, step: 0 });
    }

    /// Returns the memory use in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        self.segments.capacity() * size_of::<EvenlySpacedLines>()
    }

    /// Returns the line number of `event`.
    pub(super) fn get(&self, event: u32) -> u32 {
        let segment = self.segments.partition_point(|segment| segment.event <= event);
        segment.checked_sub(1).map_or(0, |segment| self.segments[segment].line_of_event(event))
    }
}

/// The optional timestamp of each event. Consecutive events share a 64-bit base time, and each
/// stores only a 32-bit offset from it.
#[derive(Clone, Debug, Default)]
pub(super) struct EventTimestamps {
    /// For each group of events that share a base time: the first event, and that base time.
    segments: Vec<(u32, u64)>,
    offsets: Vec<u32>,
}

/// Offset that marks an event without a time.
const NO_TIMESTAMP: u32 = u32::MAX;
/// A new base time is chosen this many nanoseconds before the first timestamp that uses it, so that
/// slightly earlier timestamps can use it too. A 32-bit offset covers 4.3 seconds in total.
const BASE_TIME_MARGIN_NS: u64 = 1 << 30;

impl EventTimestamps {
    /// Appends the time of the next event.
    #[inline]
    pub(super) fn push(&mut self, time: Option<u64>) {
        let offset = time.map_or(NO_TIMESTAMP, |time| {
            let start = self.segments.last().and_then(|(_, start)| time.checked_sub(*start));
            match start.and_then(|offset| u32::try_from(offset).ok()) {
                Some(offset) if offset != NO_TIMESTAMP => offset,
                _ => self.start_segment(time),
            }
        });
        self.offsets.push(offset);
    }

    fn start_segment(&mut self, time: u64) -> u32 {
        let start = time.saturating_sub(BASE_TIME_MARGIN_NS);
        self.segments.push((self.offsets.len() as u32, start));
        (time - start) as u32
    }

    /// Returns the memory use in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        self.segments.capacity() * size_of::<(u32, u64)>()
            + self.offsets.capacity() * size_of::<u32>()
    }

    /// Returns the number of events.
    pub(super) fn len(&self) -> u32 {
        self.offsets.len() as u32
    }

    /// Returns the time of `event`, if it has one.
    pub(super) fn get(&self, event: u32) -> Option<u64> {
        let offset = self.offsets.get(event as usize).filter(|offset| **offset != NO_TIMESTAMP)?;
        let segment = self.segments.partition_point(|(first, _)| *first <= event);
        Some(self.segments[segment - 1].1 + u64::from(*offset))
    }

    /// Releases unused capacity.
    pub(super) fn shrink_to_fit(&mut self) {
        self.offsets.shrink_to_fit();
    }
}

/// The real-time order of all invocations and all `ok` and `fail` completions. It maps each
/// position in that order (a *rank*) to the event's position in the file.
#[derive(Clone, Debug, Default)]
pub(super) struct RealTimeOrder {
    /// For each event that is excluded from the real-time order, the number of included events
    /// before it.
    excluded: Vec<u32>,
    events: u32,
    /// For each position in the real-time order, the event's index among the included events in
    /// file order. Empty if the two orders are the same.
    order: Vec<u32>,
}

impl RealTimeOrder {
    /// Appends an event to the real-time order, and returns its position there.
    #[inline]
    pub(super) fn push(&mut self) -> u32 {
        self.events += 1;
        self.len() - 1
    }

    /// Counts an event that is not part of the real-time order, such as a fault or an `info`
    /// completion.
    pub(super) fn skip_event(&mut self) {
        self.excluded.push(self.len());
        self.events += 1;
    }

    /// Returns the number of events in the real-time order.
    pub(super) fn len(&self) -> u32 {
        self.events - self.excluded.len() as u32
    }

    /// Returns the memory use in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        (self.excluded.capacity() + self.order.capacity()) * size_of::<u32>()
    }

    /// Returns the number of all events, including those that are not part of the real-time order.
    pub(super) fn event_count(&self) -> u32 {
        self.events
    }

    /// Returns the file position of the event that is at position `rank` in the real-time order.
    pub(super) fn event_at(&self, rank: u32) -> u32 {
        let position = self.order.get(rank as usize).copied().unwrap_or(rank);
        position + self.excluded.partition_point(|before| *before <= position) as u32
    }

    /// Sorts the real-time order by `key`, and returns the new position for each old one. `key`
    /// receives the old positions, which also break ties.
    pub(super) fn sort_by_key<K: Ord>(&mut self, key: impl Fn(u32) -> K + Sync) -> Vec<u32> {
        let mut order: Vec<u32> = (0..self.len()).collect();
        threads::sort_by_key(&mut order, |&position| (key(position), position));
        let mut ranks = vec![0; order.len()];
        for (rank, position) in (0..).zip(&mut order) {
            ranks[*position as usize] = rank;
            *position = self.order.get(*position as usize).copied().unwrap_or(*position);
        }
        self.order = order;
        ranks
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn arbitrary_lines_and_times_round_trip() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for events in 0..300 {
            let (mut lines, mut times) = (EventLineNumbers::default(), EventTimestamps::default());
            let (mut line, mut time) = (rng.random_range(0..3), 0u64);
            let irregularity = rng.random_range(0..3);
            let mut expected = Vec::new();
            for _ in 0..events {
                line = match rng.random_range(0..20) {
                    0 if irregularity > 0 => rng.random(),
                    1..4 if irregularity > 1 => line,
                    4..6 if irregularity > 1 => u32::MAX,
                    _ => line.saturating_add(1 + irregularity),
                };
                time = match rng.random_range(0..20) {
                    0 if irregularity > 0 => rng.random(),
                    1 if irregularity > 0 => u64::MAX,
                    2..5 => time.saturating_sub(rng.random_range(0..3_000_000_000)),
                    _ => time.saturating_add(rng.random_range(0..3_000_000_000)),
                };
                let time = (irregularity == 0 || rng.random_ratio(9, 10)).then_some(time);
                lines.push(line);
                times.push(time);
                expected.push((line, time));
            }
            for (event, expected) in (0..).zip(expected) {
                assert_eq!((lines.get(event), times.get(event)), expected);
            }
        }
    }

    #[test]
    fn evenly_spaced_lines_and_times_need_only_one_segment() {
        let (mut lines, mut times) = (EventLineNumbers::default(), EventTimestamps::default());
        for event in 0..1000 {
            lines.push(7 + 2 * event);
            times.push(Some(u64::from(event * 3_000_000)));
        }
        assert_eq!((lines.segments.len(), times.segments.len()), (1, 1));
    }

    #[test]
    fn real_time_positions_map_back_to_their_events() {
        let mut rng = ChaCha8Rng::seed_from_u64(2);
        for _ in 0..300 {
            let mut ranks = RealTimeOrder::default();
            let mut events = Vec::new();
            for event in 0..rng.random_range(0..50) {
                if rng.random_ratio(1, 3) {
                    ranks.skip_event();
                } else {
                    assert_eq!(ranks.push() as usize, events.len());
                    events.push(event);
                }
            }
            for (rank, event) in (0..).zip(&events) {
                assert_eq!(ranks.event_at(rank), *event);
            }
            let keys: Vec<u8> = events.iter().map(|_| rng.random_range(0..9)).collect();
            let moved = ranks.sort_by_key(|rank| keys[rank as usize]);
            let mut expected: Vec<_> = keys.iter().zip(&events).collect();
            expected.sort();
            for (event, rank) in events.iter().zip(moved) {
                assert_eq!(ranks.event_at(rank), *event);
                assert_eq!(expected[rank as usize].1, event);
            }
        }
    }
}
