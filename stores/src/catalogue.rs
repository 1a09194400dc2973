//! Catalogue of the built-in stores and their planted bugs, as named on command lines and in
//! configuration files.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::mutant::Mutant;
use crate::paxos::{self, settings};
use crate::raft::mutants::transactions;
use crate::raft::settings::Settings;
use crate::unknown_name::UnknownName;
use crate::{eventual, raft};

/// A store that a node can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Store {
    /// Raft: one leader, a replicated log, linearizable reads and writes.
    Raft(Settings),
    /// CASPaxos: a register for every key, any node proposes, linearizable reads and writes.
    Paxos(settings::Settings),
    /// One node without replication: the baseline.
    Single,
    /// A leaderless store without a total order of writes: every node accepts every request and
    /// propagates changes to its peers.
    Eventual(crate::eventual::settings::Settings),
}

impl Store {
    /// Every store, with default settings.
    pub const ALL: &[Store] = &[
        Store::Raft(Settings::DEFAULT),
        Store::Paxos(settings::Settings::DEFAULT),
        Store::Single,
        Store::Eventual(crate::eventual::settings::Settings::DEFAULT),
    ];

    /// Returns the name used on command lines and in configuration files, without the settings.
    pub fn name(self) -> &'static str {
        match self {
            Store::Raft(_) => "raft",
            Store::Paxos(_) => "paxos",
            Store::Single => "single",
            Store::Eventual(_) => "eventual",
        }
    }

    /// Returns this store, plus versions of it with other settings that exercise different code
    /// paths. Settings that should be picked more often at random are listed twice.
    pub fn variants(self) -> Vec<Store> {
        let settings: &[&str] = match self {
            Store::Raft(_) => &[
                "reads=read-index",
                "reads=lease",
                "reads=lease",
                "reads=local",
                "isolation=read-committed",
                "isolation=snapshot",
                "isolation=serializable",
            ],
            Store::Eventual(_) => &[
                "siblings",
                "sessions",
                "handoff=off",
                "r=2,w=2",
                "siblings,r=2,w=2",
                "siblings,sessions",
                "w=2,sessions",
                "r=3",
            ],
            // Paxos has no variants here, because the simulator randomises its quorum sizes in
            // `tuning`.
            Store::Paxos(_) | Store::Single => &[],
        };
        let with_settings =
            |settings| format!("{}:{settings}", self.name()).parse().expect("valid settings");
        settings.iter().map(with_settings).chain([self]).collect()
    }

    /// Returns `true` if the store always runs on exactly one node.
    pub fn is_single_node(self) -> bool {
        match self {
            Store::Single => true,
            Store::Raft(_) | Store::Paxos(_) | Store::Eventual(_) => false,
        }
    }

    /// Returns `true` if the store supports membership changes.
    pub fn changes_members(self) -> bool {
        match self {
            Store::Raft(_) => true,
            // If both quorum sizes are fixed, most changes of the cluster size would make them
            // invalid.
            Store::Paxos(settings) => settings.prepare.is_none() || settings.accept.is_none(),
            Store::Single | Store::Eventual(_) => false,
        }
    }

    /// Returns `true` if the store supports leadership transfer.
    pub fn transfers_leadership(self) -> bool {
        matches!(self, Store::Raft(_))
    }

    /// Returns `true` if the store deduplicates retried commands within a client session.
    pub fn executes_once(self) -> bool {
        match self {
            Store::Raft(_) | Store::Paxos(_) | Store::Single => true,
            Store::Eventual(_) => false,
        }
    }

    /// Returns `true` if the store supports multi-key transactions.
    pub fn supports_transactions(self) -> bool {
        matches!(self, Store::Raft(_) | Store::Single)
    }

    /// Returns `true` if the store supports the append operation.
    pub fn appends(self) -> bool {
        !matches!(self, Store::Eventual(_))
    }

    /// Returns this store with the settings needed to expose the planted bug `mutant`.
    pub fn with_settings_for(self, mutant: &Mutant) -> Store {
        match self {
            Store::Raft(settings) => {
                let reads = mutant.hunt.reads.parse().unwrap_or_default();
                let isolation = transactions::isolation(mutant.name).or(settings.isolation);
                Store::Raft(Settings { reads, isolation, ..settings })
            }
            Store::Eventual(_) => Store::Eventual(eventual::mutants::settings_for(mutant.name)),
            other => other,
        }
    }

    /// Returns a fault schedule that exposes `mutant`, if random schedules trigger it too rarely.
    pub fn schedule_for(self, mutant: &Mutant) -> Option<&'static str> {
        match self {
            Store::Raft(_) => raft::mutants::schedule(mutant.name),
            _ => None,
        }
    }

    /// Returns `true` if acknowledged writes survive the loss of a minority of the disks in a
    /// cluster of `nodes` nodes, and the remaining nodes can still form every quorum.
    pub fn survives_minority_disk_loss(self, nodes: u16) -> bool {
        match self {
            Store::Eventual(settings) => {
                let lost = nodes.saturating_sub(1) / 2;
                settings.writes > lost && settings.reads.max(settings.writes) <= nodes - lost
            }
            Store::Paxos(settings) => settings.quorums(usize::from(nodes)).is_ok_and(|quorums| {
                let lost = usize::from(nodes.saturating_sub(1) / 2);
                quorums.accept.min(quorums.prepare) > lost
                    && quorums.accept.max(quorums.prepare) <= usize::from(nodes) - lost
            }),
            _ => true,
        }
    }

    /// Checks that the store can run on a cluster of `nodes` nodes.
    ///
    /// # Errors
    /// Fails if the settings need a different number of nodes, or if quorums might not intersect.
    pub fn check_nodes(self, nodes: usize) -> Result<(), ClusterSizeError> {
        match self {
            Store::Eventual(settings) => Ok(settings.check(nodes)?),
            Store::Paxos(settings) => Ok(settings.quorums(nodes).map(drop)?),
            Store::Single if nodes != 1 => Err(ClusterSizeError::Alone),
            Store::Raft(_) | Store::Single => Ok(()),
        }
    }

    /// Returns `true` if the store elects a leader.
    pub fn has_leader(self) -> bool {
        match self {
            Store::Raft(_) => true,
            Store::Paxos(_) | Store::Single | Store::Eventual(_) => false,
        }
    }

    /// Returns this store's planted bugs, and its harmless changes that serve as negative controls.
    pub fn mutants(self) -> Box<dyn Iterator<Item = &'static Mutant>> {
        match self {
            Store::Raft(_) => Box::new(raft::mutants::table()),
            Store::Paxos(_) => Box::new(paxos::mutants::table()),
            Store::Single => Box::new(std::iter::empty()),
            Store::Eventual(_) => Box::new(eventual::mutants::table()),
        }
    }

    /// Checks that `bug`, if given, names a planted bug of this store.
    ///
    /// # Errors
    /// Fails if the store has no such bug.
    pub fn check_bug(self, bug: Option<&str>) -> Result<(), UnknownName> {
        match bug {
            Some(name) if !self.mutants().any(|known| known.name == name) => {
                Err(self.unknown_bug(name))
            }
            _ => Ok(()),
        }
    }

    /// Returns the error for an unknown bug name, with suggestions from this store's bugs.
    pub(crate) fn unknown_bug(self, name: &str) -> UnknownName {
        let kind = match self {
            Store::Raft(_) => "Raft bug",
            Store::Paxos(_) => "Paxos bug",
            Store::Single => "single-node store bug",
            Store::Eventual(_) => "eventual store bug",
        };
        UnknownName::new(kind, name, self.mutants().map(|known| known.name))
    }
}

impl Default for Store {
    fn default() -> Self {
        Store::Raft(Settings::DEFAULT)
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        match self {
            Store::Raft(settings) if *settings != Settings::DEFAULT => {
                write!(f, ":{settings}")
            }
            Store::Eventual(settings)
                if *settings != crate::eventual::settings::Settings::DEFAULT =>
            {
                write!(f, ":{settings}")
            }
            Store::Paxos(settings) if *settings != settings::Settings::DEFAULT => {
                write!(f, ":{settings}")
            }
            _ => Ok(()),
        }
    }
}

impl From<Store> for String {
    fn from(store: Store) -> String {
        store.to_string()
    }
}

impl TryFrom<String> for Store {
    type Error = UnknownName;

    fn try_from(text: String) -> Result<Self, UnknownName> {
        text.parse()
    }
}

impl FromStr for Store {
    type Err = UnknownName;

    /// Parses a store name, optionally followed by a colon and settings, as in `eventual:r=2,w=2`.
    fn from_str(text: &str) -> Result<Self, UnknownName> {
        let (name, settings) = match text.split_once(':') {
            Some((name, settings)) => (name, Some(settings)),
            None => (text, None),
        };
        let store = Store::ALL.iter().copied().find(|store| store.name() == name);
        match (store, settings) {
            (Some(store), None) => Ok(store),
            (Some(Store::Raft(_)), Some(settings)) => Ok(Store::Raft(settings.parse()?)),
            (Some(Store::Paxos(_)), Some(settings)) => Ok(Store::Paxos(settings.parse()?)),
            (Some(Store::Eventual(_)), Some(settings)) => Ok(Store::Eventual(settings.parse()?)),
            _ => Err(UnknownName::new("store", text, Store::ALL.iter().map(|s| s.name()))),
        }
    }
}

/// Error for a cluster size that a store does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterSizeError {
    /// The store supports only one node.
    #[error("the store `single` runs on exactly one node")]
    Alone,
    /// The eventual store's read or write quorum is larger than the cluster.
    #[error(transparent)]
    TooMany(#[from] eventual::settings::QuorumTooLarge),
    /// Quorums might not intersect, or are larger than the cluster.
    #[error(transparent)]
    Quorums(#[from] paxos::QuorumError),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_name_error_suggests_the_closest_name_or_lists_known_names() {
        let raft = Store::default();
        let error = |bug| raft.check_bug(Some(bug)).expect_err("unknown name").to_string();
        let nearest = "unknown Raft bug \"stale-raed\"; did you mean stale-read?";
        assert_eq!(error("stale-raed"), nearest);
        assert_eq!(error("xyz"), "unknown Raft bug \"xyz\"");
        let error = "xyz".parse::<Store>().expect_err("unknown name").to_string();
        assert!(error.contains("known: raft, "), "{error}");
    }

    #[test]
    fn stores_with_settings_round_trip_through_text() {
        for store in Store::ALL {
            assert_eq!(store.to_string().parse(), Ok(*store));
            assert_eq!(store.to_string(), store.name());
        }
        let quorums = "eventual:siblings,r=2,w=2";
        assert_eq!(quorums.parse::<Store>().map(|store| store.to_string()), Ok(quorums.into()));
        let uneven = "paxos:prepare=4,accept=2";
        assert_eq!(uneven.parse::<Store>().map(|store| store.to_string()), Ok(uneven.into()));
        let uneven: Store = uneven.parse().expect("a store");
        assert!(uneven.check_nodes(5).is_ok() && uneven.check_nodes(6).is_err());
        assert!(!uneven.changes_members() && Store::ALL[1].changes_members());
        assert!(
            !uneven.survives_minority_disk_loss(5) && Store::ALL[1].survives_minority_disk_loss(5)
        );
        let json =
            serde_json::to_string(&quorums.parse::<Store>().expect("a store")).expect("JSON");
        assert_eq!(json, format!("{quorums:?}"));
        assert_eq!(
            "eventual:lww".parse::<Store>().map(|store| store.to_string()),
            Ok("eventual".into())
        );
        for text in ["rafts", "raft:fast", "eventual:", "eventual:r=0", ":siblings", "paxos:r=1"] {
            assert!(text.parse::<Store>().is_err(), "{text}");
        }
    }
}
