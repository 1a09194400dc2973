//! Snapshot safety: a snapshot covers only committed entries, and equals the state that results
//! from applying them.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), §5.1 and §5.3. This extends State
//! Machine Safety to entries that a node never applies individually, because it loads a snapshot
//! from the leader or from disk. The snapshot includes the configuration (§4.1). The checker
//! replays the committed entries to compute the expected state.

use std::sync::Arc;

use crate::kv::Store;
use crate::raft::log::{Entry, Payload};
use crate::raft::membership::Membership;
use crate::raft::snapshot::Snapshot;
use crate::replica::NodeId;

use crate::witness::InvariantViolation;

const INVARIANT_NAME: &str = "snapshot safety";

/// The most bytes of two differing values that a violation quotes.
const SHOWN_BYTES_MAX: usize = 80;

/// A reference state machine against which snapshots are compared. It holds the result of the first
/// `applied` committed entries.
#[derive(Clone, Debug, Default)]
pub(super) struct SnapshotSafety {
    applied: usize,
    state: Store,
    /// The cluster configuration after the first `applied` entries; `None` if it is still the
    /// initial one.
    members: Option<Arc<Membership>>,
}

impl SnapshotSafety {
    /// Checks a snapshot that `node` has loaded against the `committed` entries.
    pub(super) fn check_restored_snapshot(
        &mut self,
        node: NodeId,
        snapshot: &Snapshot,
        committed: &[Entry],
    ) -> Result<(), InvariantViolation> {
        let last = snapshot.last;
        let covered = committed.get(..last.index as usize);
        let known = covered.and_then(<[Entry]>::last).is_some_and(|entry| entry.term == last.term);
        let Some(covered) = covered.filter(|_| known) else {
            let what =
                format!("{node} has a snapshot up to {last}, but that entry is not committed");
            return Err(InvariantViolation::new(INVARIANT_NAME, what));
        };
        if covered.len() < self.applied {
            // The snapshot is older than the last one checked, so replay from the start.
            *self = SnapshotSafety::default();
        }
        if self.applied == 0 {
            self.state = snapshot.state.emptied();
        }
        for entry in &covered[self.applied..] {
            entry.payload.execute(&mut self.state);
            if let Payload::Members(members) = &entry.payload {
                self.members = Some(members.clone());
            }
        }
        self.applied = covered.len();
        let same_members = self.members.as_ref().is_none_or(|known| *known == snapshot.members);
        if snapshot.state == self.state && same_members {
            return Ok(());
        }
        let difference = match snapshot.state.first_difference(&self.state) {
            Some((key, values)) => match values.map(|value| value.to_string()) {
                [found, expected] if found.len() + expected.len() <= SHOWN_BYTES_MAX => {
                    format!("key {key} is {found}, but the committed entries make it {expected}")
                }
                _ => format!("key {key} differs from what the committed entries make it"),
            },
            None if !same_members => "the members differ from the committed ones".to_owned(),
            None if snapshot.state.sessions() != self.state.sessions() => {
                "the record of applied requests differs from the committed entries".to_owned()
            }
            None => "the versions of the keys differ from the committed entries".to_owned(),
        };
        let what = format!("{node} has a snapshot up to {last}, in which {difference}");
        Err(InvariantViolation::new(INVARIANT_NAME, what))
    }
}

#[cfg(test)]
mod tests {
    use crate::kv::{Command, Op};
    use crate::raft::log::EntryId;

    use super::*;

    fn append(index: u64) -> Entry {
        let op = Op::Append { key: "x".into(), value: (index as i64).into() };
        let command = Arc::new(Command { session: None, op });
        Entry { index, term: 1, payload: Payload::Command(command) }
    }

    fn snapshot(index: u64, term: u64, applied: &[Entry]) -> Snapshot {
        let mut state = Store::default();
        for entry in applied {
            if let Payload::Command(command) = &entry.payload {
                state.apply(command);
            }
        }
        Snapshot { last: EntryId { index, term }, members: Arc::default(), state }
    }

    #[test]
    fn detects_a_snapshot_with_wrong_state_or_uncommitted_entries() {
        let mut safety = SnapshotSafety::default();
        let entries: Vec<Entry> = (1..=4).map(append).collect();
        for count in [3, 2, 4] {
            let valid = snapshot(count as u64, 1, &entries[..count]);
            assert_eq!(safety.check_restored_snapshot(NodeId(1), &valid, &entries), Ok(()));
        }
        let short = snapshot(3, 1, &entries[..2]);
        let what = safety.check_restored_snapshot(NodeId(1), &short, &entries).unwrap_err().what;
        assert!(what.ends_with("x is [1,2], but the committed entries make it [1,2,3]"), "{what}");
        let early = snapshot(4, 1, &entries);
        assert!(safety.check_restored_snapshot(NodeId(1), &early, &entries[..3]).is_err());
        let other = snapshot(4, 2, &entries);
        assert!(safety.check_restored_snapshot(NodeId(1), &other, &entries).is_err());
    }
}
