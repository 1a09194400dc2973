//! The stores and their planted bugs by name, for command lines and configuration files.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{eventual, paxos, raft};

/// A store that a node can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Store {
    /// Raft: one leader, a replicated log, linearizable reads and writes.
    Raft(raft::Settings),
    /// CASPaxos: a register for every key, any node proposes, linearizable reads and writes.
    Paxos(paxos::Settings),
    /// One node without replication: the baseline.
    Single,
    /// No leader and no single order of writes: every node accepts every request, and sends changes
    /// to the others.
    Eventual(eventual::Settings),
}

impl Store {
    /// Every store, with default settings.
    pub const ALL: &[Store] = &[
        Store::Raft(raft::Settings::DEFAULT),
        Store::Paxos(paxos::Settings::DEFAULT),
        Store::Single,
        Store::Eventual(eventual::Settings::DEFAULT),
    ];

    /// The name on command lines and in configuration files, without the settings.
    pub fn name(self) -> &'static str {
        match self {
            Store::Raft(_) => "raft",
            Store::Paxos(_) => "paxos",
            Store::Single => "single",
            Store::Eventual(_) => "eventual",
        }
    }

    /// The same store with the settings that run other code. Those that are to be drawn more often stand twice.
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
            // Quorums of Paxos are part of its tuning.
            Store::Paxos(_) | Store::Single => &[],
        };
        let with = |settings| format!("{}:{settings}", self.name()).parse().expect("it has these");
        settings.iter().map(with).chain([self]).collect()
    }

    /// Whether it always has exactly one node.
    pub fn is_alone(self) -> bool {
        match self {
            Store::Single => true,
            Store::Raft(_) | Store::Paxos(_) | Store::Eventual(_) => false,
        }
    }

    /// Whether members can be added and removed.
    pub fn changes_members(self) -> bool {
        match self {
            Store::Raft(_) => true,
            // If both sizes are given, they suit few numbers of nodes.
            Store::Paxos(settings) => settings.prepare.is_none() || settings.accept.is_none(),
            Store::Single | Store::Eventual(_) => false,
        }
    }

    /// Whether leadership can be transferred.
    pub fn hands_over(self) -> bool {
        matches!(self, Store::Raft(_))
    }

    /// Whether a repeated command of a session takes effect only once.
    pub fn executes_once(self) -> bool {
        match self {
            Store::Raft(_) | Store::Paxos(_) | Store::Single => true,
            Store::Eventual(_) => false,
        }
    }

    /// Whether several keys can be read and changed together.
    pub fn transacts(self) -> bool {
        matches!(self, Store::Raft(_) | Store::Single)
    }

    /// Whether values can be appended to keys.
    pub fn appends(self) -> bool {
        !matches!(self, Store::Eventual(_))
    }

    /// This store with the settings under which a mutant shows.
    pub fn hunted_with(self, mutant: &Mutant) -> Store {
        match self {
            Store::Raft(settings) => {
                let reads = mutant.hunt.reads.parse().unwrap_or_default();
                let isolation = raft::mutants::isolation(mutant.name).or(settings.isolation);
                Store::Raft(raft::Settings { reads, isolation, ..settings })
            }
            Store::Eventual(_) => Store::Eventual(eventual::mutants::hunted_in(mutant.name)),
            other => other,
        }
    }

    /// The schedule of faults under which a mutant shows, if random schedules show it too seldom.
    pub fn hunted_under(self, mutant: &Mutant) -> Option<&'static str> {
        match self {
            Store::Raft(_) => raft::mutants::schedule(mutant.name),
            _ => None,
        }
    }

    /// Whether acknowledged writes survive the loss of a minority of the disks, for a number of
    /// nodes.
    pub fn outlives_disks(self, nodes: u16) -> bool {
        match self {
            Store::Eventual(settings) => settings.writes > nodes.saturating_sub(1) / 2,
            Store::Paxos(settings) => settings.quorums(usize::from(nodes)).is_ok_and(|quorums| {
                let lost = usize::from(nodes.saturating_sub(1) / 2);
                quorums.accept.min(quorums.prepare) > lost
                    && quorums.accept.max(quorums.prepare) <= usize::from(nodes) - lost
            }),
            _ => true,
        }
    }

    /// Checks that it can run on a number of nodes.
    ///
    /// # Errors
    /// When its settings need more nodes, or its quorums need not meet.
    pub fn check_nodes(self, nodes: usize) -> Result<(), UnfitNodes> {
        match self {
            Store::Eventual(settings) => Ok(settings.check(nodes)?),
            Store::Paxos(settings) => Ok(settings.quorums(nodes).map(drop)?),
            Store::Single if nodes != 1 => Err(UnfitNodes::Alone),
            Store::Raft(_) | Store::Single => Ok(()),
        }
    }

    /// Whether its nodes elect a leader.
    pub fn has_leader(self) -> bool {
        match self {
            Store::Raft(_) => true,
            Store::Paxos(_) | Store::Single | Store::Eventual(_) => false,
        }
    }

    /// The planted bugs of this store, and the controls.
    pub fn mutants(self) -> Box<dyn Iterator<Item = &'static Mutant>> {
        match self {
            Store::Raft(_) => Box::new(raft::mutants::table()),
            Store::Paxos(_) => Box::new(paxos::mutants::table()),
            Store::Single => Box::new(std::iter::empty()),
            Store::Eventual(_) => Box::new(eventual::mutants::table()),
        }
    }

    /// Checks that a bug, if one is named, is one that can be planted in this store.
    ///
    /// # Errors
    /// When it is not.
    pub fn check_bug(self, bug: Option<&str>) -> Result<(), UnknownName> {
        match bug {
            Some(name) if !self.mutants().any(|known| known.name == name) => {
                Err(self.unknown_bug(name))
            }
            _ => Ok(()),
        }
    }

    /// The error for a name of a bug that it does not have; it lists the ones it has.
    pub(crate) fn unknown_bug(self, name: &str) -> UnknownName {
        let kind = match self {
            Store::Raft(_) => "Raft bug",
            Store::Paxos(_) => "Paxos bug",
            Store::Single => "bug of a single node",
            Store::Eventual(_) => "bug of the eventual store",
        };
        UnknownName::new(kind, name, self.mutants().map(|known| known.name))
    }
}

impl Default for Store {
    fn default() -> Self {
        Store::Raft(raft::Settings::DEFAULT)
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        match self {
            Store::Raft(settings) if *settings != raft::Settings::DEFAULT => {
                write!(f, ":{settings}")
            }
            Store::Eventual(settings) if *settings != eventual::Settings::DEFAULT => {
                write!(f, ":{settings}")
            }
            Store::Paxos(settings) if *settings != paxos::Settings::DEFAULT => {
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

    /// A name; after a colon the settings of a store that has any, as in `eventual:r=2,w=2`.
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

/// A planted bug, or a control: a correct change that looks like a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Mutant {
    /// The name by which it is switched on.
    pub name: &'static str,
    /// The part of the protocol.
    pub area: Area,
    /// How the store deviates.
    pub broken: &'static str,
    /// Where this bug occurred in practice, or the rule that it breaks.
    pub wild: &'static str,
    /// Its consequence.
    pub shows: Shows,
    /// The fault under which it shows, or under which a control would.
    pub fault: &'static str,
    /// The setting in which to look for it.
    pub hunt: Hunt,
}

impl Mutant {
    /// Whether it is a control, so that reporting it is a false alarm.
    pub fn is_control(&self) -> bool {
        matches!(self.shows, Shows::Nothing(_))
    }
}

/// The part of a protocol that a mutant is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Area {
    /// Leader election.
    Elections,
    /// Appending, matching, committing.
    Replication,
    /// Writes that must survive a crash.
    Durability,
    /// Commands that take effect once, and the answers to their clients.
    Sessions,
    /// Reads.
    Reads,
    /// Snapshots of the log.
    Snapshots,
    /// Reads by a leader's lease.
    Leases,
    /// Changes of members, and leadership transfer.
    Membership,
    /// Ballots, promises and quorums.
    Proposals,
    /// The order of writes.
    Causality,
    /// How nodes converge.
    Repair,
    /// Deleted keys.
    Deletion,
    /// Transactions on several keys.
    Transactions,
}

impl Area {
    /// The name in lists.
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

/// The consequence of a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shows {
    /// Clients see this anomaly, so the verdict on the history must find it.
    Anomaly(&'static str),
    /// Clients see that this guarantee of the store is violated, by its name: `convergence`,
    /// `no-lost-writes`, …
    Broken(&'static str),
    /// This invariant is violated, which clients need not notice.
    Invariant(&'static str),
    /// Nothing: it is a control, and correct for this reason.
    Nothing(&'static str),
}

/// The setting in which to look for a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Hunt {
    /// The name of the workload; with `any` every seed draws it, and its clients and values.
    pub workload: &'static str,
    /// The kinds of fault, separated by commas.
    pub nemesis: &'static str,
    /// Number of nodes.
    pub nodes: u16,
    /// How reads are answered: `read-index` or `lease`.
    pub reads: &'static str,
}

impl Hunt {
    /// All faults and registers: for bugs that show in any setting.
    pub const ANYWHERE: Hunt =
        Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" };
}

/// A store cannot run on this number of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnfitNodes {
    /// It runs on one node.
    #[error("the store single has one node")]
    Alone,
    /// Its settings need more nodes.
    #[error(transparent)]
    TooMany(#[from] eventual::settings::TooMany),
    /// Its quorums need not meet, or are larger than the cluster.
    #[error(transparent)]
    Quorums(#[from] paxos::QuorumError),
}

/// A name that is not in the catalogue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no {kind} called {name:?}{hint}")]
pub struct UnknownName {
    kind: &'static str,
    name: String,
    /// What the name may have been meant to be.
    hint: String,
}

impl UnknownName {
    /// That there is nothing of this kind and name, but what is known.
    pub fn new(kind: &'static str, name: &str, known: impl Iterator<Item = &'static str>) -> Self {
        /// More names than these are not listed in an error.
        const FEW: usize = 10;
        /// A name with one or two wrong letters is more similar than this, an unrelated one is less.
        const SIMILAR: f64 = 0.8;
        let known: Vec<&str> = known.collect();
        let similarity = |known: &&str| strsim::jaro_winkler(name, known);
        let nearest = known.iter().max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
        let mut hint = match nearest.filter(|nearest| similarity(nearest) > SIMILAR) {
            Some(nearest) => format!("; did you mean {nearest}?"),
            None => String::new(),
        };
        match known.len() {
            0 => hint += "; known: none",
            1..=FEW => hint += &format!("; known: {}", known.join(", ")),
            _ => {}
        }
        UnknownName { kind, name: name.to_owned(), hint }
    }
}

/// Checks for the catalogues of all stores.
#[cfg(test)]
pub(crate) mod checks {
    use std::collections::BTreeSet;

    use super::*;

    /// `StaleRead` as `stale-read`.
    fn dashed(bug: impl fmt::Debug) -> String {
        let mut name = String::new();
        for letter in format!("{bug:?}").chars() {
            if letter.is_uppercase() && !name.is_empty() {
                name.push('-');
            }
            name.extend(letter.to_lowercase());
        }
        name
    }

    /// Checks that names are unique and match their variants, that no text is missing, and that
    /// there are at least this many mutants and controls.
    pub(crate) fn catalogue_is_sound<B>(
        entries: impl Iterator<Item = (B, Mutant)>,
        least: (usize, usize),
    ) where
        B: FromStr<Err = UnknownName> + fmt::Debug + PartialEq,
    {
        let (mut names, mut controls) = (BTreeSet::new(), 0);
        for (bug, mutant) in entries {
            assert_eq!(mutant.name, dashed(&bug));
            assert_eq!(mutant.name.parse(), Ok(bug));
            assert!(names.insert(mutant.name), "{} is there twice", mutant.name);
            controls += usize::from(mutant.is_control());
            let shows = match mutant.shows {
                Shows::Anomaly(what)
                | Shows::Broken(what)
                | Shows::Invariant(what)
                | Shows::Nothing(what) => what,
            };
            for text in [mutant.broken, mutant.wild, shows, mutant.fault] {
                assert!(text.len() > 2 && !text.ends_with('.'), "{}: {text:?}", mutant.name);
            }
        }
        let count = (names.len() - controls, controls);
        assert!(count.0 >= least.0 && count.1 >= least.1, "{count:?}");
        assert!("no-such-bug".parse::<B>().is_err());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_name_is_met_with_the_nearest_or_with_a_short_list() {
        let raft = Store::default();
        let error = |bug| raft.check_bug(Some(bug)).expect_err("there is none").to_string();
        let nearest = "there is no Raft bug called \"stale-raed\"; did you mean stale-read?";
        assert_eq!(error("stale-raed"), nearest);
        assert_eq!(error("xyz"), "there is no Raft bug called \"xyz\"");
        let error = "xyz".parse::<Store>().expect_err("there is none").to_string();
        assert!(error.contains("known: raft, "), "{error}");
    }

    #[test]
    fn stores_are_read_and_said_with_their_settings() {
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
        assert!(!uneven.outlives_disks(5) && Store::ALL[1].outlives_disks(5));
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
