//! The search space of a hunt: the settings, sizes, workloads and faults that a store supports.

mod narrow;
pub mod omission;
pub(crate) mod store_config;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::planning::request::{checked_timeout_ms, profile};
use rashomon_harness::internal::system::variation::Variation;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::system::{System, Unsuitable};
use rashomon_nemesis::{FaultKind, FaultKinds};
use serde::{Deserialize, Serialize};

use super::drill::activity::Activity;
use super::generate::{DRILL, NO_FAULTS, RANDOM_WALK};
use super::timeline::step::StepExt;
use super::trial::Varied;
use omission::Omission;
use store_config::{Restriction, StoreConfig};

/// Cluster sizes to try if the store allows them, each with its weight for random selection.
const CLUSTER_SIZE_WEIGHTS: [(u16, u32); 3] = [(1, 1), (3, 7), (5, 3)];
/// Selection weight of a store's default cluster size, if that size is not in
/// [`CLUSTER_SIZE_WEIGHTS`].
const DEFAULT_SIZE_WEIGHT: u32 = 4;

/// Selection weights of workloads; the others have weight 1. Those whose histories reveal the most
/// weigh the most, and those that send the same requests are weighted as a group.
const WORKLOAD_WEIGHTS: [(&str, u32); 9] = [
    ("list-append", 12),
    ("long-watch", 6),
    ("log", 6),
    ("append", 4),
    ("set", 4),
    ("queue", 4),
    ("delete", 3),
    ("register", 3),
    ("lease", 2),
];
/// Selection weight of a system's custom workloads.
const CUSTOM_WEIGHT: u32 = 6;

pub(super) fn workload_weight(workload: WorkloadName) -> u32 {
    let listed = WORKLOAD_WEIGHTS.iter().find(|(name, _)| *name == workload.name);
    if workload.custom().is_some() { CUSTOM_WEIGHT } else { listed.map_or(1, |it| it.1) }
}

/// Returns the selection weight of `workload` in a drill. An interruption damages few writes, so the
/// workloads that read back every change, in order, get most drills.
pub(super) fn drill_weight(workload: WorkloadName) -> u32 {
    match workload.name {
        "long-watch" | "log" => 8 * workload_weight(workload),
        _ => workload_weight(workload),
    }
}

/// Returns the system with a given name and settings.
pub type Finder = fn(&str) -> Result<Arc<dyn System>, Unsuitable>;

/// All configurations in which a hunt can run a store.
#[derive(Clone, Debug)]
pub struct Space {
    pub(super) targets: Vec<StoreConfig>,
    pub(super) workloads: Vec<WorkloadName>,
    /// Without a finder, the hunt cannot vary the store's settings.
    pub(super) finder: Option<Finder>,
    /// The timeout of the user's commands in milliseconds, unless it is the default.
    pub(super) command_timeout_ms: Option<u64>,
    /// Whether some runs are drills. A built-in store has none, because the simulator interrupts it
    /// more finely.
    pub(super) has_drills: bool,
}

impl Space {
    /// Builds the search space for a store. `systems[0]` has the user's settings, and the others
    /// are the same store with stress settings. It is restricted to one cluster size if `nodes` is
    /// given, and to the `given` workloads unless there are none.
    ///
    /// # Errors
    /// Fails if the store does not support that size or has no usable workload.
    pub(super) fn of(
        systems: &[&dyn System],
        nodes: Option<u16>,
        given: Vec<WorkloadName>,
    ) -> Result<Self, Unsuitable> {
        let mut targets = Vec::new();
        for (index, system) in systems.iter().enumerate() {
            let usual = profile(*system, nodes)?.0;
            let has_one_size = nodes.is_some() || system.properties().keeps_size;
            let mut sizes = if has_one_size { Vec::new() } else { CLUSTER_SIZE_WEIGHTS.to_vec() };
            if sizes.iter().all(|(nodes, _)| *nodes != usual) {
                sizes.push((usual, DEFAULT_SIZE_WEIGHT));
            }
            // Favour the user's own settings and the variant that combines all stress settings.
            let favour = if index == 0 || index + 1 == systems.len() { 3 } else { 1 };
            let config = |(nodes, weight)| {
                let mut config = StoreConfig::of(*system, nodes, favour * weight).ok()?;
                config.has_usual_size = nodes == usual;
                Some(config)
            };
            targets.extend(sizes.into_iter().filter_map(config));
        }
        let is_supported = |it: &WorkloadName| {
            targets.iter().any(|target| target.supports(*it))
                && !systems[0].properties().unsuited_to_hunts.contains(&it.name)
        };
        let mut workloads = systems[0].properties().own_workloads;
        let is_shadowed = |it: &WorkloadName| workloads.iter().any(|own| own.name == it.name);
        let built_in: Vec<_> =
            WorkloadName::all().filter(|it| is_supported(it) && !is_shadowed(it)).collect();
        workloads.extend(built_in);
        let permit = |workload: &WorkloadName| systems[0].permits(*workload);
        given.iter().try_for_each(permit)?;
        if given.is_empty() && workloads.iter().all(|workload| permit(workload).is_err()) {
            workloads.iter().try_for_each(permit)?;
        }
        workloads.retain(|workload| permit(workload).is_ok());
        if workloads.is_empty() && given.is_empty() || targets.is_empty() {
            profile(systems[0], nodes)?.1.workload(None)?;
            return Err(Unsuitable("the store supports no workload".into()));
        }
        let has_drills = systems[0].properties().needs_hosts()
            || !systems[0].properties().admin_actions.is_empty()
            || targets.iter().any(|target| target.can_trace);
        Space { targets, workloads, finder: None, command_timeout_ms: None, has_drills }
            .with_workloads(given)
    }

    /// Lets runs add [random settings](System::variations) to the store's name, for which `finder`
    /// returns the system.
    #[must_use]
    pub(crate) fn with_variations(self, finder: Finder) -> Self {
        Space { finder: Some(finder), ..self }
    }

    /// Sets the time that one of the user's commands may take.
    ///
    /// # Errors
    /// Fails if no workload has commands, or the time is out of range.
    pub fn with_command_timeout(self, timeout: std::time::Duration) -> Result<Self, Unsuitable> {
        if self.workloads.iter().all(|it| it.commands().is_none()) {
            let why = "--operation-timeout needs `-- COMMAND` or --commands; a hunt varies the timeout of clients";
            return Err(Unsuitable(why.into()));
        }
        let command_timeout_ms = Some(checked_timeout_ms(timeout)?);
        Ok(Space { command_timeout_ms, ..self })
    }

    /// Restricts the space to `workloads`, unless there are none. Their options stay fixed.
    ///
    /// # Errors
    /// Fails if the store does not support one of them.
    pub(crate) fn with_workloads(
        mut self,
        workloads: Vec<WorkloadName>,
    ) -> Result<Self, Unsuitable> {
        for workload in
            workloads.iter().filter(|it| !self.targets.iter().any(|target| target.supports(**it)))
        {
            self.targets[0].profile.check_workload(*workload)?;
        }
        let StoreConfig { store, pads_values, .. } = &self.targets[0];
        if let Some(padded) = workloads.iter().find(|it| it.value_size().is_some() && !pads_values)
        {
            let store = as_given(store);
            return Err(Unsuitable(format!(
                "--workload {padded}: the clients of {store} cannot pad values; leave out `value-size`"
            )));
        }
        if !workloads.is_empty() {
            self.workloads = workloads;
        }
        Ok(self)
    }

    /// Restricts the space to faults of these `kinds`. Admin actions and custom faults have no kind,
    /// so they remain unless `kinds` is empty.
    ///
    /// # Errors
    /// Fails if no cluster size can have one of the kinds, unless they are all kinds.
    pub fn with_fault_kinds(mut self, kinds: &FaultKinds) -> Result<Self, Unsuitable> {
        let possible = FaultKinds(self.targets.iter().flat_map(StoreConfig::fault_kinds).collect());
        let lacking = FaultKinds(&kinds.0 - &possible.0);
        if !lacking.0.is_empty() && kinds.0.len() < FaultKind::ALL.len() {
            let name = as_given(&self.targets[0].store);
            return Err(Unsuitable(format!(
                "--nemesis {lacking}: a hunt of {name} cannot inject that; it can inject {possible}"
            )));
        }
        let only = Restriction::Only(kinds.clone());
        self.targets.iter_mut().for_each(|target| target.restrict(&only));
        let has_faults = |target: &StoreConfig| target.fault_kinds().next().is_some();
        let can_run =
            |it: &StoreConfig| self.workloads.iter().any(|workload| it.supports(*workload));
        if self.targets.iter().any(|it| has_faults(it) && can_run(it))
            && kinds.0.len() < FaultKind::ALL.len()
        {
            self.targets.retain(has_faults);
        }
        Ok(self)
    }

    /// Returns the activities that drills can provoke. Some admin actions exist only with small
    /// thresholds.
    pub(super) fn activities(&self) -> BTreeSet<Activity> {
        let is_used = |target: &&StoreConfig| {
            self.has_drills && self.workloads.iter().any(|workload| target.supports(*workload))
        };
        let targets = || self.targets.iter().filter(is_used);
        let with_small_thresholds = |target: &StoreConfig| {
            let small = target.variations.iter().filter_map(Variation::near_minimum);
            let settings = Vec::from_iter(small.filter_map(|small| small.extremes().pop()));
            let varied = Some(Varied { base: target.store.clone(), settings });
            let store = varied.filter(|varied| !varied.settings.is_empty())?.store();
            target.with_settings_of(&*self.finder?(&store).ok()?).ok()
        };
        let small = targets().max_by_key(|target| target.nodes).and_then(with_small_thresholds);
        targets().chain(&small).flat_map(Activity::all_of).collect()
    }

    /// Returns the names of all settings, workloads, cluster sizes and faults in this search space.
    pub fn choices(&self) -> Choices {
        let mut choices = Choices {
            workloads: self.workloads.iter().map(|it| it.name.to_owned()).collect(),
            patterns: BTreeSet::from([NO_FAULTS.to_owned()]),
            is_fault_free: self.targets.iter().any(StoreConfig::is_fault_free),
            activities: self.activities(),
            ..Choices::default()
        };
        choices.patterns.extend(choices.activities.first().map(|_| DRILL.to_owned()));
        let (mut absent, mut largest) = (fault_kinds::all(), None::<StoreConfig>);
        let pairs = self
            .targets
            .iter()
            .flat_map(|it| self.workloads.iter().map(move |workload| (it, *workload)));
        for (target, workload) in pairs.filter(|(target, workload)| target.supports(*workload)) {
            let target = target.clone().for_workload(workload);
            choices.stores.insert(target.store.clone());
            choices.sizes.insert(target.nodes.to_string());
            let varied = target.variations.iter().filter(|_| self.finder.is_some());
            choices.varied.extend(varied.map(|it| it.name().to_owned()));
            choices.patterns.extend(target.steps.first().map(|_| RANDOM_WALK.to_owned()));
            for step in &target.steps {
                match step.admin_action() {
                    Some(action) => choices.admin_actions.insert(action.to_owned()),
                    None => choices.faults.insert(step.verb().to_owned()),
                };
                absent.remove(step.fault_kind().unwrap_or_default().as_str());
            }
            // A small cluster lacks more faults, for a reason that the others do not have.
            if largest.as_ref().is_none_or(|largest| target.nodes > largest.nodes) {
                largest = Some(target);
            }
        }
        let mut reasons = largest.map(|target| target.omitted).unwrap_or_default();
        for kind in absent {
            let omission = reasons.remove(kind).unwrap_or_else(Omission::of_unknown_kind);
            choices.omitted.insert(kind.to_owned(), omission);
        }
        choices
    }
}

/// Names of store settings, workloads, cluster sizes and faults: either all that a store supports,
/// or those that were tested.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Choices {
    /// The store with the user's settings, and with each set of stress settings.
    pub stores: BTreeSet<String>,
    /// The names of the settings that runs choose at random.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub varied: BTreeSet<String>,
    /// Workloads.
    pub workloads: BTreeSet<String>,
    /// Cluster sizes.
    pub sizes: BTreeSet<String>,
    /// The ways of choosing faults: `random walk`, `drill` and `no faults`.
    pub patterns: BTreeSet<String>,
    /// Fault verbs, such as `kill`.
    pub faults: BTreeSet<String>,
    /// Administrative actions.
    pub admin_actions: BTreeSet<String>,
    /// The kinds of fault that the hunt does not choose from. A log may have none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) omitted: BTreeMap<String, Omission>,
    /// The activities that drills can provoke.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) activities: BTreeSet<Activity>,
    /// Whether the user has asked for no faults at all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_fault_free: bool,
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
            varied: &self.varied - &other.varied,
            workloads: &self.workloads - &other.workloads,
            sizes: &self.sizes - &other.sizes,
            patterns: &self.patterns - &other.patterns,
            faults: &self.faults - &other.faults,
            admin_actions: &self.admin_actions - &other.admin_actions,
            ..Choices::default()
        }
    }
}
