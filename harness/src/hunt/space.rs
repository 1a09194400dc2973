//! The choices that a store offers a hunt.

use std::collections::BTreeSet;

use rashomon_nemesis::FaultKind;
use serde::{Deserialize, Serialize};

use super::patterns;
use crate::plan::profile;
use crate::system::{Profile, System, Unsuitable};
use crate::workload::WorkloadName;

/// The cluster sizes that are tried where a store allows them, and the weight of each.
const SIZES: [(u16, u32); 3] = [(1, 1), (3, 4), (5, 1)];
/// The administrative action after which a node starts with its second program.
pub(super) const UPGRADE: &str = "upgrade";
/// The administrative action after which a node that lags needs a snapshot.
pub(super) const COMPACT_LOG: &str = "compact-log";
/// The administrative action that makes its node the leader.
pub(super) const TRANSFER_LEADER: &str = "transfer-leader";
/// The weight of a store's usual size, if it is none of [`SIZES`].
const USUAL_WEIGHT: u32 = 4;
/// A single node holds no election, so its faults are paced by at most this time, in milliseconds.
const ALONE_MAX: u64 = 3_000;

/// Workloads, how often each is run with faults at fixed times, and how often with aimed faults. The others have
/// the weight 1. Workloads that use the same requests share their weight, and those that show lost writes best get
/// the aimed faults.
const WORKLOADS: [(&str, u32, u32); 9] = [
    ("list-append", 6, 10),
    ("long-watch", 8, 3),
    ("log", 6, 12),
    ("set", 4, 10),
    ("queue", 4, 10),
    ("lease", 4, 1),
    ("lock", 2, 1),
    ("register", 2, 10),
    ("watch", 1, 3),
];

/// The weights of a system's own workloads.
const OWN_WEIGHTS: (u32, u32) = (6, 10);

/// Returns the weights of a workload with timed and with aimed faults.
pub(super) fn weights(workload: WorkloadName) -> (u32, u32) {
    if workload.custom().is_some() {
        return OWN_WEIGHTS;
    }
    let listed = WORKLOADS.iter().find(|(name, ..)| *name == workload.name);
    listed.map_or((1, 1), |(_, timed, aimed)| (*timed, *aimed))
}

/// Returns a sequence that has each workload as often as its weight says, evenly spread, and the heaviest first.
fn rotation(workloads: &[WorkloadName]) -> Vec<WorkloadName> {
    let turns = |workload: &WorkloadName| {
        let (workload, weight) = (*workload, weights(*workload).0);
        (0..weight).map(move |turn| (1_000 * (2 * turn + 1) / weight, workload))
    };
    let mut turns: Vec<_> = workloads.iter().flat_map(turns).collect();
    turns.sort_by_key(|(time, _)| *time);
    turns.into_iter().map(|(_, workload)| workload).collect()
}

/// A store with certain settings, at one cluster size.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) store: String,
    pub(super) nodes: u16,
    pub(super) weight: u32,
    pub(super) profile: Profile,
    /// Those that can be repeated often.
    pub(super) admin_actions: Vec<String>,
    /// The others, apart from [`UPGRADE`].
    pub(super) disruptive_actions: Vec<String>,
    pub(super) custom_faults: Vec<String>,
    pub(super) can_upgrade: bool,
    pub(super) can_transfer_leader: bool,
    pub(super) resumes_first_start: bool,
    /// In milliseconds.
    pub(super) election_time: u64,
    /// The election time that a cluster would have. Stores that elect slowly mostly start slowly too.
    pub(super) pace: u64,
    /// Whether its nodes can be supervised.
    pub(super) has_hosts: bool,
    pub(super) has_client_processes: bool,
}

impl Target {
    pub(super) fn can(&self, kind: FaultKind) -> bool {
        self.profile.mixed_faults().0.contains(&kind)
    }

    pub(super) fn can_aim(&self) -> bool {
        self.has_hosts && self.can(FaultKind::Kill)
    }

    /// Whether power can be cut, and the store claims to keep what it acknowledged.
    pub(super) fn can_lose_power(&self) -> bool {
        let guarantees = &self.profile.guarantees;
        let is_durable = guarantees.linearizable
            || guarantees.isolation.is_some()
            || guarantees.names().contains("no-lost-");
        is_durable && (self.can_aim() || self.can(FaultKind::Disk))
    }

    /// Whether the files of a node can be damaged, while a majority keeps the data.
    pub(super) fn can_be_damaged(&self) -> bool {
        self.can_aim() && self.nodes >= 3
    }

    /// Whether a node that lags for seconds can need a snapshot.
    pub(super) fn truncates_logs(&self) -> bool {
        self.store.contains("snapshots=frequent") || self.can_compact_log()
    }

    pub(super) fn can_compact_log(&self) -> bool {
        self.disruptive_actions.iter().any(|it| it == COMPACT_LOG)
    }

    fn all_admin_actions(&self) -> impl Iterator<Item = String> {
        let repeated = self.admin_actions.iter().chain(&self.disruptive_actions);
        repeated.cloned().chain(self.can_upgrade.then(|| UPGRADE.to_owned()))
    }

    pub(super) fn supports(&self, workload: WorkloadName) -> bool {
        self.profile.check_workload(workload).is_ok()
    }
}

/// Every way to run a store.
#[derive(Clone, Debug)]
pub struct Space {
    pub(super) targets: Vec<Target>,
    pub(super) workloads: Vec<WorkloadName>,
    /// The order in which runs with timed faults take the workloads.
    pub(super) rotation: Vec<WorkloadName>,
}

impl Space {
    /// Collects the choices of a store, which comes first in `systems`, and of its stress variants.
    ///
    /// # Errors
    /// When there is no cluster size or no workload to run.
    pub fn of(systems: &[&dyn System]) -> Result<Self, Unsuitable> {
        Self::of_size(systems, None)
    }

    /// Like [`Space::of`], but with only one cluster size if `nodes` is given.
    ///
    /// # Errors
    /// When the store cannot have that size, or there is no workload to run.
    pub fn of_size(systems: &[&dyn System], nodes: Option<u16>) -> Result<Self, Unsuitable> {
        let mut targets = Vec::new();
        for (place, system) in systems.iter().enumerate() {
            let pace = (system.election_time().as_millis() as u64).max(100);
            let mut sizes = if nodes.is_some() { Vec::new() } else { SIZES.to_vec() };
            let usual = profile(*system, nodes)?.0;
            if sizes.iter().all(|(nodes, _)| *nodes != usual) {
                sizes.push((usual, USUAL_WEIGHT));
            }
            for (nodes, weight) in sizes {
                let Ok((_, profile)) = profile(*system, Some(nodes)) else { continue };
                let (upgrade, actions): (Vec<_>, _) = system
                    .admin_actions()
                    .into_iter()
                    .filter(|it| !system.is_unsuited_to(it))
                    .partition(|it| it == UPGRADE);
                let (disruptive_actions, admin_actions) =
                    actions.into_iter().partition(|it: &String| system.is_disruptive(it));
                // The user's settings, and all stress settings together.
                let is_main = place == 0 || place + 1 == systems.len();
                targets.push(Target {
                    store: system.name(),
                    nodes,
                    weight: if is_main { 3 * weight } else { weight },
                    profile,
                    admin_actions,
                    disruptive_actions,
                    custom_faults: system.custom_faults(),
                    can_upgrade: !upgrade.is_empty(),
                    can_transfer_leader: system.admin_actions().contains(&TRANSFER_LEADER.into()),
                    resumes_first_start: system.resumes_first_start(),
                    election_time: if nodes == 1 { pace.min(ALONE_MAX) } else { pace },
                    pace,
                    has_hosts: system.needs_hosts(),
                    has_client_processes: system.has_client_processes(),
                });
            }
        }
        let is_supported = |it: &WorkloadName| {
            targets.iter().any(|target| target.supports(*it)) && !systems[0].is_unsuited_to(it.name)
        };
        let mut workloads = systems[0].own_workloads();
        let is_shadowed = |it: &WorkloadName| workloads.iter().any(|own| own.name == it.name);
        let built_in: Vec<_> =
            WorkloadName::all().filter(|it| is_supported(it) && !is_shadowed(it)).collect();
        workloads.extend(built_in);
        if workloads.is_empty() {
            return Err(Unsuitable("the store supports no workload".into()));
        }
        Ok(Space { targets, rotation: rotation(&workloads), workloads })
    }

    /// Returns the choices by name.
    pub fn choices(&self) -> Choices {
        let targets = || self.targets.iter();
        Choices {
            stores: targets().map(|target| target.store.clone()).collect(),
            workloads: self.workloads.iter().map(ToString::to_string).collect(),
            sizes: targets().map(|target| target.nodes.to_string()).collect(),
            patterns: targets().flat_map(patterns::names).map(str::to_owned).collect(),
            faults: targets().flat_map(patterns::verbs).collect(),
            admin_actions: targets().flat_map(Target::all_admin_actions).collect(),
        }
    }
}

/// The names of choices: those that a store offers, or those that were tested.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Choices {
    /// The store and its stress variants.
    pub stores: BTreeSet<String>,
    /// Workloads.
    pub workloads: BTreeSet<String>,
    /// Cluster sizes.
    pub sizes: BTreeSet<String>,
    /// Patterns of faults.
    pub patterns: BTreeSet<String>,
    /// The verbs of faults.
    pub faults: BTreeSet<String>,
    /// Administrative actions.
    pub admin_actions: BTreeSet<String>,
}

impl Choices {
    /// Returns each list with its title.
    pub fn lists(&self) -> [(&'static str, &BTreeSet<String>); 6] {
        [
            ("settings", &self.stores),
            ("workloads", &self.workloads),
            ("sizes", &self.sizes),
            ("patterns", &self.patterns),
            ("faults", &self.faults),
            ("admin", &self.admin_actions),
        ]
    }

    pub(super) fn without(&self, other: &Choices) -> Choices {
        Choices {
            stores: &self.stores - &other.stores,
            workloads: &self.workloads - &other.workloads,
            sizes: &self.sizes - &other.sizes,
            patterns: &self.patterns - &other.patterns,
            faults: &self.faults - &other.faults,
            admin_actions: &self.admin_actions - &other.admin_actions,
        }
    }
}
