//! Orders a register's values by sweeping over their *zones*, or finds two values that contradict
//! each other. A value's zone is the interval between the first completion and the last invocation
//! of its operations (Gibbons & Korach). Values that directly replace each other form a *chain*
//! with one zone.

use std::hint::select_unpredictable;

use super::UniqueValuesError;
use super::value_index::INITIAL_VALUE_INDEX;
use crate::model::budget::BudgetMeter;

/// Intervals are ordered by bucket sort if the history has at most this many positions per
/// interval. Sparser intervals are ordered by a comparison sort.
const MAX_BUCKETS_PER_INTERVAL: usize = 8;

/// Sentinel for an empty bucket. It can equal the initial value's index, because the initial value
/// always comes first and is never sorted.
const NONE: u32 = INITIAL_VALUE_INDEX;

/// The interval between the first completion and the last invocation of the operations on a value
/// (a *zone* in Gibbons & Korach).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Zone {
    /// History position of the first completion.
    pub(super) first: u32,
    /// History position of the last invocation.
    pub(super) last: u32,
}

impl Zone {
    /// Returns the history position at which the interval starts.
    fn start_position(self) -> u32 {
        self.first.min(self.last)
    }

    /// Returns `true` if the first completion precedes the last invocation (a *forward zone*). The
    /// register must then hold the value throughout the interval.
    fn is_forward(self) -> bool {
        self.first < self.last
    }
}

/// Register values, ordered by the start of the interval in which their operations take effect.
#[derive(Debug)]
pub(super) struct IntervalTimeline {
    /// Buckets by history position: the value whose interval starts there, or [`NONE`]. If
    /// `is_sparse` is set, this stays empty until the sweep.
    chains: Vec<u32>,
    /// The history position of the first bucket.
    from: u32,
    /// Pairs of interval start and value, used instead of the buckets if `is_sparse` is set.
    sparse: Vec<(u32, u32)>,
    is_sparse: bool,
}

impl IntervalTimeline {
    /// Creates an empty timeline for about `chains` values, whose intervals start within the
    /// inclusive range of history positions `position_range`.
    pub(super) fn new(
        position_range: [u32; 2],
        chains: usize,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<Self, UniqueValuesError> {
        let [from, to] = position_range;
        let span = to.saturating_sub(from) as usize + 1;
        let is_sparse = span / MAX_BUCKETS_PER_INTERVAL > chains;
        meter.reserve(if is_sparse {
            chains * size_of::<[u32; 3]>()
        } else {
            span * size_of::<u32>()
        })?;
        let chains = if is_sparse { Vec::new() } else { vec![NONE; span] };
        Ok(IntervalTimeline { chains, from, sparse: Vec::new(), is_sparse })
    }

    /// Adds the value with index `chain` and its interval. No two intervals start at the same
    /// history position.
    #[inline]
    pub(super) fn insert_zone(&mut self, chain: u32, zone: Zone) {
        if self.is_sparse {
            self.sparse.push((zone.start_position(), chain));
        } else {
            self.chains[(zone.start_position() - self.from) as usize] = chain;
        }
    }

    /// Visits the values in an order that respects real time, or fails with two values that must
    /// each precede the other. Returns the timeline's buffer for reuse.
    pub(super) fn sweep<T>(
        mut self,
        table: &mut T,
        zone: impl Fn(&T, u32) -> Zone,
        mut visit: impl FnMut(&mut T, u32),
    ) -> Result<Vec<u32>, [u32; 2]> {
        self.sparse.sort_unstable();
        self.chains.extend(self.sparse.iter().map(|&(_, chain)| chain));
        let (mut current, mut end) = (NONE, 0);
        remove_empty_buckets(&mut self.chains);
        for &chain in &self.chains {
            let zone = zone(table, chain);
            // The register must hold the value `current` until `end`. An operation on a later value
            // that completes before then is a contradiction.
            if zone.first < end {
                return Err([current, chain]);
            }
            let forward = zone.is_forward();
            current = select_unpredictable(forward, chain, current);
            end = select_unpredictable(forward, zone.last, end);
            visit(table, chain);
        }
        Ok(self.chains)
    }
}

/// Removes the [`NONE`] entries, without unpredictable branches.
fn remove_empty_buckets(chains: &mut Vec<u32>) {
    let mut count = 0;
    for index in 0..chains.len() {
        let chain = chains[index];
        chains[count] = chain;
        count += usize::from(chain != NONE);
    }
    chains.truncate(count);
}
