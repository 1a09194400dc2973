//! Compact storage for the line number, time and rank of each event.
//!
//! Line numbers usually advance by a constant step and times by small amounts, so both are stored
//! as runs. Mapping a rank to its event usually needs no column, because nearly all events have a
//! rank and ranks usually follow event order.

use crate::threads;

/// The line number of each event, stored as arithmetic runs.
#[derive(Clone, Debug, Default)]
pub(super) struct Lines {
    runs: Vec<LineRun>,
    events: u32,
}

#[derive(Clone, Copy, Debug)]
struct LineRun {
    event: u32,
    line: u32,
    step: u32,
}

impl LineRun {
    fn line(self, event: u32) -> u32 {
        self.line.saturating_add((event - self.event).saturating_mul(self.step))
    }
}

impl Lines {
    /// Appends the line number of the next event.
    #[inline]
    pub(super) fn push(&mut self, line: u32) {
        let event = self.events;
        self.events += 1;
        if let Some(run) = self.runs.last_mut() {
            if event == run.event + 1
                && let Some(step) = line.checked_sub(run.line)
            {
                run.step = step;
                return;
            }
            if run.line(event) == line {
                return;
            }
        }
        self.runs.push(LineRun { event, line, step: 0 });
    }

    /// Returns the memory use in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.runs.capacity() * size_of::<LineRun>()
    }

    /// Returns the line number of `event`.
    pub(super) fn get(&self, event: u32) -> u32 {
        let run = self.runs.partition_point(|run| run.event <= event);
        run.checked_sub(1).map_or(0, |run| self.runs[run].line(event))
    }
}

/// The optional time of each event, stored as a 32-bit offset from the base time of its run.
#[derive(Clone, Debug, Default)]
pub(super) struct Times {
    /// First event and base time of each run.
    runs: Vec<(u32, u64)>,
    offsets: Vec<u32>,
}

/// Offset that marks an event without a time.
const MISSING: u32 = u32::MAX;
/// Nanoseconds by which a run's base time precedes its first event, to allow for slightly
/// out-of-order times. A run spans 4.3 seconds in total.
const SLACK: u64 = 1 << 30;

impl Times {
    /// Appends the time of the next event.
    #[inline]
    pub(super) fn push(&mut self, time: Option<u64>) {
        let offset = time.map_or(MISSING, |time| {
            let start = self.runs.last().and_then(|(_, start)| time.checked_sub(*start));
            match start.and_then(|offset| u32::try_from(offset).ok()) {
                Some(offset) if offset != MISSING => offset,
                _ => self.start_run(time),
            }
        });
        self.offsets.push(offset);
    }

    fn start_run(&mut self, time: u64) -> u32 {
        let start = time.saturating_sub(SLACK);
        self.runs.push((self.offsets.len() as u32, start));
        (time - start) as u32
    }

    /// Returns the memory use in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.runs.capacity() * size_of::<(u32, u64)>() + self.offsets.capacity() * size_of::<u32>()
    }

    /// Returns the time of `event`, if it has one.
    pub(super) fn get(&self, event: u32) -> Option<u64> {
        let offset = self.offsets.get(event as usize).filter(|offset| **offset != MISSING)?;
        let run = self.runs.partition_point(|(first, _)| *first <= event);
        Some(self.runs[run - 1].1 + u64::from(*offset))
    }

    /// Releases unused capacity.
    pub(super) fn shrink(&mut self) {
        self.offsets.shrink_to_fit();
    }
}

/// Mapping from ranks to event positions.
#[derive(Clone, Debug, Default)]
pub(super) struct Ranks {
    /// For each unranked event, in order, the number of ranked events before it.
    unranked: Vec<u32>,
    events: u32,
    /// For each rank, its index among the ranked events. Empty if ranks follow event order.
    order: Vec<u32>,
}

impl Ranks {
    /// Appends a ranked event and returns its rank in event order.
    #[inline]
    pub(super) fn push(&mut self) -> u32 {
        self.events += 1;
        self.len() - 1
    }

    /// Appends an event without a rank.
    pub(super) fn skip(&mut self) {
        self.unranked.push(self.len());
        self.events += 1;
    }

    /// Returns the number of ranks.
    pub(super) fn len(&self) -> u32 {
        self.events - self.unranked.len() as u32
    }

    /// Returns the memory use in bytes.
    pub(super) fn bytes(&self) -> usize {
        (self.unranked.capacity() + self.order.capacity()) * size_of::<u32>()
    }

    /// Returns the number of events.
    pub(super) fn events(&self) -> u32 {
        self.events
    }

    /// Returns the position of the event with the given rank.
    pub(super) fn event(&self, rank: u32) -> u32 {
        let position = self.order.get(rank as usize).copied().unwrap_or(rank);
        position + self.unranked.partition_point(|before| *before <= position) as u32
    }

    /// Reorders the ranks by `key`, breaking ties by event order, and returns the new rank for each
    /// old one. `key` receives old ranks, which follow event order.
    pub(super) fn sort_by_key<K: Ord>(&mut self, key: impl Fn(u32) -> K + Sync) -> Vec<u32> {
        self.order = (0..self.len()).collect();
        threads::sort_by_key(&mut self.order, |&position| (key(position), position));
        let mut ranks = vec![0; self.order.len()];
        for (rank, &position) in (0..).zip(&self.order) {
            ranks[position as usize] = rank;
        }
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
            let (mut lines, mut times) = (Lines::default(), Times::default());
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
    fn evenly_spaced_lines_and_times_take_one_run() {
        let (mut lines, mut times) = (Lines::default(), Times::default());
        for event in 0..1000 {
            lines.push(7 + 2 * event);
            times.push(Some(u64::from(event * 3_000_000)));
        }
        assert_eq!((lines.runs.len(), times.runs.len()), (1, 1));
    }

    #[test]
    fn ranks_map_back_to_their_events() {
        let mut rng = ChaCha8Rng::seed_from_u64(2);
        for _ in 0..300 {
            let mut ranks = Ranks::default();
            let mut events = Vec::new();
            for event in 0..rng.random_range(0..50) {
                if rng.random_ratio(1, 3) {
                    ranks.skip();
                } else {
                    assert_eq!(ranks.push() as usize, events.len());
                    events.push(event);
                }
            }
            for (rank, event) in (0..).zip(&events) {
                assert_eq!(ranks.event(rank), *event);
            }
            let keys: Vec<u8> = events.iter().map(|_| rng.random_range(0..9)).collect();
            let moved = ranks.sort_by_key(|rank| keys[rank as usize]);
            let mut expected: Vec<_> = keys.iter().zip(&events).collect();
            expected.sort();
            for (event, rank) in events.iter().zip(moved) {
                assert_eq!(ranks.event(rank), *event);
                assert_eq!(expected[rank as usize].1, event);
            }
        }
    }
}
