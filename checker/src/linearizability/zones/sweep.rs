//! Sweeps over the zones to order the chains, or to find two that contradict each other.

use std::hint::select_unpredictable;

use super::ZoneError;
use super::slots::START;
use crate::linearizability::budget::Meter;

/// Maximum number of ranks per chain for which chains are bucketed by rank instead of sorted.
const MAX_RANKS_PER_CHAIN: usize = 8;

/// Sentinel for no chain. It can share the initial value's slot, because that chain is never on the
/// timeline.
const NONE: u32 = START;

/// The zone of a chain, as two ranks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Zone {
    /// The first completion.
    pub(super) first: u32,
    /// The last invocation.
    pub(super) last: u32,
}

impl Zone {
    /// Returns the rank at which the zone starts.
    fn left(self) -> u32 {
        self.first.min(self.last)
    }

    /// Returns `true` for a forward zone, throughout which the chain must have held the state.
    fn is_forward(self) -> bool {
        self.first < self.last
    }
}

/// Chains ordered by the rank at which their zone starts.
#[derive(Debug)]
pub(super) struct ZoneTimeline {
    /// The chain that starts at each rank, or [`NONE`]. Empty until the sweep if ranks are sparse.
    chains: Vec<u32>,
    /// The first rank.
    from: u32,
    /// Pairs of zone start and chain, used if ranks are sparse.
    sparse: Vec<(u32, u32)>,
    is_sparse: bool,
}

impl ZoneTimeline {
    /// Creates a timeline for the inclusive range `ranks`, and for about `chains` chains.
    pub(super) fn new(
        ranks: [u32; 2],
        chains: usize,
        meter: &mut Meter<'_>,
    ) -> Result<Self, ZoneError> {
        let [from, to] = ranks;
        let span = to.saturating_sub(from) as usize + 1;
        let is_sparse = span / MAX_RANKS_PER_CHAIN > chains;
        meter.reserve(if is_sparse {
            chains * size_of::<[u32; 3]>()
        } else {
            span * size_of::<u32>()
        })?;
        let chains = if is_sparse { Vec::new() } else { vec![NONE; span] };
        Ok(ZoneTimeline { chains, from, sparse: Vec::new(), is_sparse })
    }

    /// Adds a chain. No two zones start at the same rank.
    #[inline]
    pub(super) fn put(&mut self, chain: u32, zone: Zone) {
        if self.is_sparse {
            self.sparse.push((zone.left(), chain));
        } else {
            self.chains[(zone.left() - self.from) as usize] = chain;
        }
    }

    /// Visits the chains in an order that respects real time, or fails with two chains that must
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
        compact(&mut self.chains);
        for &chain in &self.chains {
            let zone = zone(table, chain);
            // A forward zone must start after the current forward zone ends, and a backward zone
            // must not end inside it.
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
fn compact(chains: &mut Vec<u32>) {
    let mut count = 0;
    for index in 0..chains.len() {
        let chain = chains[index];
        chains[count] = chain;
        count += usize::from(chain != NONE);
    }
    chains.truncate(count);
}
