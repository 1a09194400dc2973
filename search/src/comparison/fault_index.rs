//! Finds the faults around a moment, without scanning all faults of a long run.

use std::ops::Range;

use rashomon_harness::internal::events::fault_log::FaultSpan;

/// An index of faults that are sorted by their beginning.
pub(super) struct FaultIndex {
    starts: Vec<u64>,
    /// For each fault, the latest end of it and of the earlier ones.
    latest_ends: Vec<u64>,
}

impl FaultIndex {
    pub(super) fn new(faults: &[FaultSpan]) -> Self {
        let mut index = FaultIndex { starts: Vec::new(), latest_ends: Vec::new() };
        let mut latest_end = 0;
        for fault in faults {
            latest_end = latest_end.max(fault.to_ns.unwrap_or(u64::MAX));
            index.starts.push(fault.from_ns);
            index.latest_ends.push(latest_end);
        }
        index
    }

    /// Returns a range of positions that includes each fault which was active at some time from `from`
    /// to `until`. It is empty if none was.
    pub(super) fn around(&self, from: u64, until: u64) -> Range<usize> {
        let end = self.starts.partition_point(|start| *start <= until);
        self.latest_ends[..end].partition_point(|latest_end| *latest_end <= from)..end
    }

    /// Returns whether a fault was active at the time `at`.
    pub(super) fn is_active(&self, at: u64) -> bool {
        !self.around(at, at).is_empty()
    }

    /// Returns whether no fault has begun by the time `at`.
    pub(super) fn is_before_all(&self, at: u64) -> bool {
        self.starts.first().is_none_or(|first| at < *first)
    }
}

#[cfg(test)]
mod tests {
    use super::super::sides::tests::span;
    use super::*;

    #[test]
    fn the_range_has_every_overlapping_fault_and_is_empty_without_one() {
        let times = [(2, 4), (3, 12), (5, 6), (8, 9), (15, 16)];
        let index = FaultIndex::new(&times.map(|(from, to)| span("kill n1", from, to)));
        for from in 0..18 {
            for until in from..18 {
                let overlaps =
                    |position: &usize| times[*position].0 <= until && from < times[*position].1;
                let expected = Vec::from_iter((0..times.len()).filter(overlaps));
                let found = index.around(from, until);
                assert_eq!(found.is_empty(), expected.is_empty(), "{from} to {until}");
                assert_eq!(Vec::from_iter(found.filter(overlaps)), expected, "{from} to {until}");
            }
        }
    }
}
