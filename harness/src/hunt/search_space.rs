//! The search space of a hunt: the settings, sizes, workloads and faults that a store supports.

mod narrow;

use std::collections::BTreeSet;

use rashomon_nemesis::FaultKind;
use serde::{Deserialize, Serialize};

use super::patterns;
use super::trial::POWER_LOSS;
use crate::plan::{Capabilities, profile};
use crate::system::{Profile, System, Unsuitable};
use crate::workload::WorkloadName;

/// Cluster sizes to try if the store allows them, each with its weight for random selection.
const CLUSTER_SIZE_WEIGHTS: [(u16, u32); 3] = [(1, 1), (3, 4), (5, 1)];
/// The admin action that makes a node use the upgraded binary at its next start.
pub(super) const UPGRADE: &str = "upgrade";
/// The admin action that discards old log entries, so that a lagging node needs a snapshot.
pub(super) const COMPACT_LOG: &str = "compact-log";
/// The admin action that transfers leadership to the node it runs on.
pub(super) const TRANSFER_LEADER: &str = "transfer-leader";
/// Selection weight of a store's default cluster size, if that size is not in
/// [`CLUSTER_SIZE_WEIGHTS`].
const DEFAULT_SIZE_WEIGHT: u32 = 4;
/// Upper limit on the election time assumed for a single node, in milliseconds. A single node holds
/// no elections, so the value only sets the pace of faults.
const SINGLE_NODE_ELECTION_MAX: u64 = 3_000;

/// Selection weights of workloads, as (name, weight in runs with faults at fixed times, weight in
/// runs with faults at crash points). Unlisted workloads have weight 1. The workloads that are best
/// at detecting lost writes get the most crash point runs. Workloads that send the same requests
/// are weighted as a group.
const WORKLOAD_WEIGHTS: [(&str, u32, u32); 9] = [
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

/// Selection weights of a system's custom workloads, as in [`WORKLOAD_WEIGHTS`].
const CUSTOM_WEIGHTS: (u32, u32) = (6, 10);

/// Returns a workload's selection weights: for runs with faults at fixed times, and for runs with
/// faults at crash points.
pub(super) fn workload_weights(workload: WorkloadName) -> (u32, u32) {
    if workload.custom().is_some() {
        return CUSTOM_WEIGHTS;
    }
    let listed = WORKLOAD_WEIGHTS.iter().find(|(name, ..)| *name == workload.name);
    listed.map_or((1, 1), |(_, timed, aimed)| (*timed, *aimed))
}

/// Returns the name under which the fault `verb` is stored in [`Choices::faults`]. This is the
/// verb's name in the first release, except that `power-loss` is stored unchanged.
pub(super) fn stored_fault_name(verb: &str) -> String {
    if verb == POWER_LOSS { verb } else { rashomon_nemesis::verbs::original(verb) }.to_owned()
}

/// Returns a weighted round-robin order of `workloads`. Each appears as many times as its weight,
/// evenly spread, and the heaviest comes first.
fn weighted_rotation(workloads: &[WorkloadName]) -> Vec<WorkloadName> {
    let turns = |workload: &WorkloadName| {
        let (workload, weight) = (*workload, workload_weights(*workload).0);
        (0..weight).map(move |turn| (1_000 * (2 * turn + 1) / weight, workload))
    };
    let mut turns: Vec<_> = workloads.iter().flat_map(turns).collect();
    turns.sort_by_key(|(time, _)| *time);
    turns.into_iter().map(|(_, workload)| workload).collect()
}

/// A store configuration to test: the store with specific settings and cluster size.
#[derive(Clone, Debug)]
pub(super) struct StoreConfig {
    pub(super) store: String,
    pub(super) nodes: u16,
    pub(super) weight: u32,
    pub(super) profile: Profile,
    /// Admin actions that are safe to repeat often.
    pub(super) admin_actions: Vec<String>,
    /// Admin actions that are too slow or risky to repeat often. [`UPGRADE`] is not listed here.
    pub(super) disruptive_actions: Vec<String>,
    pub(super) custom_faults: Vec<String>,
    pub(super) can_upgrade: bool,
    pub(super) can_transfer_leader: bool,
    pub(super) resumes_first_start: bool,
    /// Time to allow for an election, in milliseconds.
    pub(super) election_time: u64,
    /// The store's election time in milliseconds. Unlike `election_time`, it is not capped for a
    /// single node. It also estimates start-up time, since stores that elect slowly usually start
    /// slowly.
    pub(super) uncapped_election_time: u64,
    /// Whether the nodes can be held at crash points.
    pub(super) can_trace: bool,
    /// Whether the nodes' files can be damaged.
    pub(super) has_reachable_files: bool,
    pub(super) has_client_processes: bool,
}

impl StoreConfig {
    pub(super) fn supports_fault(&self, kind: FaultKind) -> bool {
        self.profile.mixed_faults().0.contains(&kind)
    }

    pub(super) fn supports_crash_points(&self) -> bool {
        self.can_trace && self.supports_fault(FaultKind::Kill)
    }

    /// Returns whether power loss can be injected and the store claims that acknowledged writes are
    /// durable.
    pub(super) fn can_lose_power(&self) -> bool {
        let guarantees = &self.profile.guarantees;
        let is_durable = guarantees.linearizable
            || guarantees.isolation.is_some()
            || guarantees.names().contains("no-lost-");
        is_durable && (self.supports_crash_points() || self.supports_fault(FaultKind::Disk))
    }

    /// Returns whether one node's files can be damaged while a majority keeps the data.
    pub(super) fn allows_file_corruption(&self) -> bool {
        self.has_reachable_files && self.supports_fault(FaultKind::Kill) && self.nodes >= 3
    }

    /// Returns whether the store discards old log entries so soon that a node lagging by a few
    /// seconds may need a snapshot.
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

/// All configurations in which a hunt can run a store.
#[derive(Clone, Debug)]
pub struct Space {
    pub(super) targets: Vec<StoreConfig>,
    pub(super) workloads: Vec<WorkloadName>,
    /// The order in which the workloads are used by runs with faults at fixed times.
    pub(super) rotation: Vec<WorkloadName>,
}

impl Space {
    /// Builds the search space for a store. `systems[0]` has the user's settings, and the others
    /// are the same store with stress settings.
    ///
    /// # Errors
    /// Fails if there is no usable cluster size or workload.
    pub fn of(systems: &[&dyn System]) -> Result<Self, Unsuitable> {
        Self::of_size(systems, None)
    }

    /// Like [`Space::of`], but restricted to one cluster size if `nodes` is given.
    ///
    /// # Errors
    /// Fails if the store does not support that size or has no usable workload.
    pub fn of_size(systems: &[&dyn System], nodes: Option<u16>) -> Result<Self, Unsuitable> {
        let mut targets = Vec::new();
        for (index, system) in systems.iter().enumerate() {
            let uncapped_election_time = (system.election_time().as_millis() as u64).max(100);
            let mut sizes =
                if nodes.is_some() { Vec::new() } else { CLUSTER_SIZE_WEIGHTS.to_vec() };
            let usual = profile(*system, nodes)?.0;
            if sizes.iter().all(|(nodes, _)| *nodes != usual) {
                sizes.push((usual, DEFAULT_SIZE_WEIGHT));
            }
            for (nodes, weight) in sizes {
                let Ok(capabilities) = Capabilities::of(*system, Some(nodes)) else { continue };
                let (can_trace, profile) = (capabilities.can_trace(), capabilities.profile);
                let (upgrade, actions): (Vec<_>, _) = system
                    .admin_actions()
                    .into_iter()
                    .filter(|it| !system.is_unsuited_to(it))
                    .partition(|it| it == UPGRADE);
                let (disruptive_actions, admin_actions) =
                    actions.into_iter().partition(|it: &String| system.is_disruptive(it));
                // Favour the user's own settings and the variant that combines all stress settings.
                let is_main = index == 0 || index + 1 == systems.len();
                targets.push(StoreConfig {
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
                    election_time: if nodes == 1 {
                        uncapped_election_time.min(SINGLE_NODE_ELECTION_MAX)
                    } else {
                        uncapped_election_time
                    },
                    uncapped_election_time,
                    can_trace,
                    has_reachable_files: can_trace,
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
        Ok(Space { targets, rotation: weighted_rotation(&workloads), workloads })
    }

    /// Returns the names of all settings, workloads, cluster sizes and faults in this search space.
    pub fn choices(&self) -> Choices {
        let targets = || self.targets.iter();
        Choices {
            stores: targets().map(|target| target.store.clone()).collect(),
            workloads: self.workloads.iter().map(ToString::to_string).collect(),
            sizes: targets().map(|target| target.nodes.to_string()).collect(),
            patterns: targets()
                .flat_map(patterns::supported_pattern_names)
                .map(str::to_owned)
                .collect(),
            faults: targets()
                .flat_map(patterns::supported_fault_verbs)
                .map(|verb| stored_fault_name(&verb))
                .collect(),
            admin_actions: targets().flat_map(StoreConfig::all_admin_actions).collect(),
        }
    }
}

/// Names of store settings, workloads, cluster sizes and faults: either all that a store supports,
/// or those that were tested.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Choices {
    /// The store with the user's settings, and with each set of stress settings.
    pub stores: BTreeSet<String>,
    /// Workloads.
    pub workloads: BTreeSet<String>,
    /// Cluster sizes.
    pub sizes: BTreeSet<String>,
    /// Names of fault patterns, such as `isolated leader`.
    pub patterns: BTreeSet<String>,
    /// Fault verbs, such as `kill`.
    pub faults: BTreeSet<String>,
    /// Administrative actions.
    pub admin_actions: BTreeSet<String>,
}

impl Choices {
    /// Returns each list of names with its title for reports.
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
