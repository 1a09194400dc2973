//! Describes a planted bug, and the runs that find it.

use serde::Serialize;

/// Description of a planted bug, or of a negative control: a harmless change that only looks like a
/// bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Mutant {
    /// Name with which the bug is enabled, as in `--bug stale-read`.
    pub name: &'static str,
    /// Affected part of the protocol.
    pub area: Area,
    /// Description of the deviation from the correct protocol.
    pub broken: &'static str,
    /// Real-world occurrence of the bug, or the protocol rule that it violates.
    pub wild: &'static str,
    /// Symptom of the bug.
    pub shows: BugSymptom,
    /// The conditions that trigger the bug, or under which a harmless change is tested, as a noun
    /// phrase.
    pub fault: &'static str,
    /// Workload, faults and cluster size that expose the bug.
    pub hunt: Hunt,
}

impl Mutant {
    /// Returns `true` for a negative control: a harmless change, for which any reported violation
    /// is a false positive.
    pub fn is_control(&self) -> bool {
        matches!(self.shows, BugSymptom::Nothing(_))
    }
}

/// The part of a protocol that a planted bug affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Area {
    /// Leader election.
    Elections,
    /// Log replication and commitment.
    Replication,
    /// Writes that must survive a crash.
    Durability,
    /// Exactly-once execution of commands, and the responses to clients.
    Sessions,
    /// Serving reads.
    Reads,
    /// Log compaction and snapshots.
    Snapshots,
    /// Lease-based reads.
    Leases,
    /// Membership changes and leadership transfer.
    Membership,
    /// Paxos ballots, promises and quorums.
    Proposals,
    /// Causal ordering of writes, and conflict resolution.
    Causality,
    /// Convergence of replicas: anti-entropy, read repair and hinted handoff.
    Repair,
    /// Deletion of keys, and garbage collection of their tombstones.
    Deletion,
    /// Multi-key transactions.
    Transactions,
}

impl Area {
    /// Returns the name shown in listings.
    pub fn name(self) -> &'static str {
        match self {
            Area::Elections => "elections",
            Area::Replication => "replication",
            Area::Durability => "durability",
            Area::Sessions => "sessions",
            Area::Reads => "reads",
            Area::Snapshots => "snapshots",
            Area::Leases => "leases",
            Area::Membership => "membership",
            Area::Proposals => "proposals",
            Area::Causality => "causality",
            Area::Repair => "repair",
            Area::Deletion => "deletion",
            Area::Transactions => "transactions",
        }
    }
}

/// The symptom of a planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum BugSymptom {
    /// Clients observe the described anomaly, so checking the history must detect it.
    Anomaly(&'static str),
    /// Clients observe a violation of the named guarantee, such as `convergence` or
    /// `no-lost-writes`.
    Broken(&'static str),
    /// An internal invariant is violated as described, possibly unnoticed by clients.
    Invariant(&'static str),
    /// No symptom, because the change is harmless (a negative control). The text explains why it is
    /// safe.
    Nothing(&'static str),
}

/// The workload, faults and cluster settings that expose a planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Hunt {
    /// Workload name. With `any`, the workload, clients and values are chosen at random for each
    /// seed.
    pub workload: &'static str,
    /// Kinds of faults to inject, separated by commas.
    pub nemesis: &'static str,
    /// Number of nodes.
    pub nodes: u16,
    /// Raft's read mode: `read-index` or `lease`.
    pub reads: &'static str,
}

impl Hunt {
    /// The register workload with all fault kinds, for bugs that need no special configuration.
    pub(crate) const ANYWHERE: Hunt =
        Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" };
}

/// Test assertions shared by the bug catalogues of all stores.
#[cfg(test)]
pub(crate) mod checks {
    use std::collections::BTreeSet;
    use std::fmt;
    use std::str::FromStr;

    use super::*;
    use crate::unknown_name::UnknownName;

    /// Converts `StaleRead` to `stale-read`.
    fn kebab_case(bug: impl fmt::Debug) -> String {
        let mut name = String::new();
        for letter in format!("{bug:?}").chars() {
            if letter.is_uppercase() && !name.is_empty() {
                name.push('-');
            }
            name.extend(letter.to_lowercase());
        }
        name
    }

    /// Asserts that each bug has a unique name that matches its enum variant, and has all its
    /// descriptions. `minimum` is the required number of bugs and of harmless changes.
    pub(crate) fn assert_catalogue_is_valid<B>(
        entries: impl Iterator<Item = (B, Mutant)>,
        minimum: (usize, usize),
    ) where
        B: FromStr<Err = UnknownName> + fmt::Debug + PartialEq,
    {
        let (mut names, mut controls) = (BTreeSet::new(), 0);
        for (bug, mutant) in entries {
            assert_eq!(mutant.name, kebab_case(&bug));
            assert_eq!(mutant.name.parse(), Ok(bug));
            assert!(names.insert(mutant.name), "{} is listed twice", mutant.name);
            controls += usize::from(mutant.is_control());
            let shows = match mutant.shows {
                BugSymptom::Anomaly(what)
                | BugSymptom::Broken(what)
                | BugSymptom::Invariant(what)
                | BugSymptom::Nothing(what) => what,
            };
            for text in [mutant.broken, mutant.wild, shows, mutant.fault] {
                assert!(text.len() > 2 && !text.ends_with('.'), "{}: {text:?}", mutant.name);
            }
        }
        let count = (names.len() - controls, controls);
        assert!(
            count.0 >= minimum.0 && count.1 >= minimum.1,
            "too few (bugs, controls): {count:?}"
        );
        assert!("no-such-bug".parse::<B>().is_err());
    }
}
