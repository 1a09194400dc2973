//! Groups the versions of each key by the chain of the transaction that wrote them.
//!
//! A chain is a totally ordered sequence of transactions, such as one client's session. The
//! versions in one group are therefore ordered, even if the key's overall version order is unknown.

use super::indexed_history::IndexedHistory;
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::graph::reachability::TransactionChains;

/// The versions of one key that were written by one chain (a totally ordered sequence of
/// transactions, such as a session).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct VersionGroup {
    pub(crate) chain: u32,
    start: u32,
    end: u32,
}

/// The versions of all keys whose version order is unknown, grouped by key and by the writer's
/// chain (a totally ordered sequence of transactions). The groups of one key are adjacent in
/// memory, because they are visited together.
#[derive(Debug)]
pub(crate) struct VersionGroups {
    /// The version groups of each key, sorted by the index of the transaction chain that wrote
    /// them.
    by_key: JaggedArray<VersionGroup>,
    /// For each key, a bit mask of the transaction chains that write to the key (see
    /// [`chain_bit`]).
    masks: Vec<u64>,
    /// The versions of all groups, each as (position of the writer in its transaction chain,
    /// version).
    versions: Vec<(u32, u32)>,
    /// Whether there are more than 64 transaction chains, so that several share one bit of a mask.
    shares_bits: bool,
}

/// Returns the bit for the transaction chain with index `chain` in a 64-bit mask. Indexes that are
/// equal modulo 64 share a bit.
pub(crate) fn chain_bit(chain: u32) -> u64 {
    1 << (chain % 64)
}

impl VersionGroups {
    /// Groups the versions of each key in `unordered_keys` by the writer's transaction chain. Other
    /// keys get no groups.
    pub(crate) fn new(
        indexed: &IndexedHistory<'_>,
        unordered_keys: &[u32],
        chains: &TransactionChains,
    ) -> Self {
        let (mut groups, mut versions, mut placed) = (Vec::new(), Vec::new(), Vec::new());
        let mut masks = vec![0; indexed.key_count() as usize];
        for &key in unordered_keys {
            placed.clear();
            placed.extend(indexed.versions_of(key).skip(1).map(|version| {
                let writer = indexed.writer[version as usize] as usize;
                (chains.chain[writer], chains.place[writer], version)
            }));
            placed.sort_unstable();
            for group in placed.chunk_by(|one, other| one.0 == other.0) {
                let (chain, start) = (group[0].0, versions.len() as u32);
                versions.extend(group.iter().map(|(_, place, version)| (*place, *version)));
                groups.push((key, VersionGroup { chain, start, end: versions.len() as u32 }));
                masks[key as usize] |= chain_bit(chain);
            }
        }
        let by_key = JaggedArray::new(masks.len(), groups.iter().copied());
        VersionGroups { by_key, masks, versions, shares_bits: chains.count > 64 }
    }

    pub(crate) fn of_key(&self, key: u32) -> &[VersionGroup] {
        self.by_key.row(key)
    }

    /// Returns the versions in `group`, oldest first, each as (position of the writer in its
    /// transaction chain, version).
    pub(crate) fn versions_of(&self, group: VersionGroup) -> &[(u32, u32)] {
        &self.versions[group.start as usize..group.end as usize]
    }

    /// Returns the newest version in `group` that was written by one of the first `end`
    /// transactions of the group's chain.
    #[inline]
    pub(crate) fn last_version_before(&self, group: VersionGroup, end: u32) -> Option<(u32, u32)> {
        let versions = self.versions_of(group);
        versions[..versions.partition_point(|(place, _)| *place < end)].last().copied()
    }

    /// Returns the version groups of `key` that were written by the transaction chains in the bit
    /// mask `chains`, sorted by chain index.
    #[inline]
    pub(crate) fn groups_written_by_chains(
        &self,
        key: u32,
        chains: u64,
    ) -> impl Iterator<Item = VersionGroup> {
        let mask = self.masks[key as usize];
        let mut bits = chains & mask;
        let mut groups = if bits == 0 { &[][..] } else { self.of_key(key) };
        std::iter::from_fn(move || {
            if self.shares_bits {
                let position =
                    groups.iter().position(|group| bits & chain_bit(group.chain) != 0)?;
                let group = groups[position];
                groups = &groups[position + 1..];
                return Some(group);
            }
            let lowest = (bits != 0).then(|| bits & bits.wrapping_neg())?;
            bits ^= lowest;
            Some(groups[(mask & (lowest - 1)).count_ones() as usize])
        })
    }
}
