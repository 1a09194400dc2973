//! Versions whose order is unknown, grouped into lanes by key and by the chain of their writer.

use super::facts::Facts;
use super::reach::Chains;
use super::table::Table;

/// The versions of one key that were written by the transactions of one chain.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lane {
    pub(super) chain: u32,
    start: u32,
    end: u32,
}

/// All lanes. Those of one key are adjacent in memory, because inference visits them together.
#[derive(Debug)]
pub(super) struct Lanes {
    /// The lanes of each key, sorted by chain.
    by_key: Table<Lane>,
    /// For each key, the union of the [`bit`]s of its lanes' chains.
    masks: Vec<u64>,
    /// Pairs of the writer's position in its chain and the version.
    versions: Vec<(u32, u32)>,
    /// Whether several chains share a bit.
    shares_bits: bool,
}

/// Returns the bit that represents `chain` in a set of chains. Beyond 64 chains, bits are shared.
pub(super) fn bit(chain: u32) -> u64 {
    1 << (chain % 64)
}

impl Lanes {
    /// Groups the versions of the `open` keys. Other keys have no lanes.
    pub(super) fn new(facts: &Facts<'_>, open: &[u32], chains: &Chains) -> Self {
        let (mut lanes, mut versions, mut placed) = (Vec::new(), Vec::new(), Vec::new());
        let mut masks = vec![0; facts.keys() as usize];
        for &key in open {
            placed.clear();
            placed.extend(facts.versions(key).skip(1).map(|version| {
                let writer = facts.writer[version as usize] as usize;
                (chains.chain[writer], chains.place[writer], version)
            }));
            placed.sort_unstable();
            for lane in placed.chunk_by(|one, other| one.0 == other.0) {
                let (chain, start) = (lane[0].0, versions.len() as u32);
                versions.extend(lane.iter().map(|(_, place, version)| (*place, *version)));
                lanes.push((key, Lane { chain, start, end: versions.len() as u32 }));
                masks[key as usize] |= bit(chain);
            }
        }
        let by_key = Table::new(masks.len(), lanes.iter().copied());
        Lanes { by_key, masks, versions, shares_bits: chains.count > 64 }
    }

    pub(super) fn of_key(&self, key: u32) -> &[Lane] {
        self.by_key.row(key)
    }

    /// Returns the versions of `lane` in order, as (position of the writer, version).
    pub(super) fn versions(&self, lane: Lane) -> &[(u32, u32)] {
        &self.versions[lane.start as usize..lane.end as usize]
    }

    /// Returns the last version of `lane` whose writer's position is below `end`.
    #[inline]
    pub(super) fn last_before(&self, lane: Lane, end: u32) -> Option<(u32, u32)> {
        let versions = self.versions(lane);
        versions[..versions.partition_point(|(place, _)| *place < end)].last().copied()
    }

    /// Returns the lanes of `key` whose [`bit`] is among `chains`, in the order of their chains.
    #[inline]
    pub(super) fn select(&self, key: u32, chains: u64) -> impl Iterator<Item = Lane> {
        let mask = self.masks[key as usize];
        let mut bits = chains & mask;
        let mut lanes = if bits == 0 { &[][..] } else { self.of_key(key) };
        std::iter::from_fn(move || {
            if self.shares_bits {
                let position = lanes.iter().position(|lane| bits & bit(lane.chain) != 0)?;
                let lane = lanes[position];
                lanes = &lanes[position + 1..];
                return Some(lane);
            }
            let lowest = (bits != 0).then(|| bits & bits.wrapping_neg())?;
            bits ^= lowest;
            Some(lanes[(mask & (lowest - 1)).count_ones() as usize])
        })
    }
}
