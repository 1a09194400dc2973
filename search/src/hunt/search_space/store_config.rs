//! A store with fixed settings at one cluster size, and the kinds of step that a run of it can have.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::judge::fault_kinds::{KILL, POWER_LOSS};
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::planning::upgrade::UPGRADE;
use rashomon_harness::internal::system::variation::Variation;
use rashomon_harness::internal::workload::LOCKS;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{Profile, System, Unsuitable};
use rashomon_nemesis::Jump;
use rashomon_nemesis::internal::language::fault::crash_point::CallError;
use rashomon_nemesis::internal::language::fault::{Fault, Partition};
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::internal::language::schedule::when::Then;
use rashomon_nemesis::internal::language::schedule::when::When;
use rashomon_nemesis::{
    FaultKind, FaultKinds, FileFault, LinkFault, Node, NodeFault, Percent, Rate, Shutdown,
};

use super::omission::{Omission, SCHEDULE_IT};
use crate::hunt::coverage::point_coverage::any_disk_call;
use crate::hunt::timeline::step::{StepExt, millis};

/// The admin action that transfers leadership to the node it runs on. A store may call it unsuited
/// to running in the background, but a walk can use it.
pub(in crate::hunt) const TRANSFER_LEADER: &str = "transfer-leader";
/// The fewest replicas of which a majority keeps the data when the files of one are damaged.
pub(super) const MIN_REPLICAS: usize = 3;

#[derive(Clone, Debug)]
pub(in crate::hunt) struct StoreConfig {
    pub(in crate::hunt) store: String,
    pub(in crate::hunt) nodes: u16,
    /// The nodes that are not spared.
    exposed: Vec<Node>,
    /// Those of `exposed` that hold the same data.
    replicas: Vec<Node>,
    pub(in crate::hunt) weight: u32,
    pub(in crate::hunt) profile: Profile,
    /// One step for each fault, admin action and custom fault, with placeholders for its nodes and
    /// parameters.
    pub(in crate::hunt) steps: Vec<Step>,
    /// The kinds of fault that `steps` lacks, each with the reason.
    pub(super) omitted: BTreeMap<String, Omission>,
    /// The restrictions that have been applied to `steps`.
    restrictions: Vec<Restriction>,
    /// The admin actions that are too slow or risky to repeat often.
    disruptive_actions: Vec<String>,
    pub(in crate::hunt) variations: Vec<Variation>,
    pub(in crate::hunt) resumes_first_start: bool,
    /// Time to allow for an election, in milliseconds.
    pub(in crate::hunt) election_time: u64,
    /// The default client timeout, in milliseconds.
    pub(in crate::hunt) operation_timeout: u64,
    /// Whether the nodes can be held at crash points.
    pub(in crate::hunt) can_trace: bool,
    /// Whether traced nodes must be allowed asynchronous I/O, which the model of the disk cannot follow.
    pub(in crate::hunt) needs_async_io: bool,
    pub(in crate::hunt) has_client_processes: bool,
    pub(in crate::hunt) pads_values: bool,
    claims_durability: bool,
    /// Whether the store claims that any majority serves.
    pub(in crate::hunt) survives_minority: bool,
    /// Whether the cluster has its default size, or the size that the user has asked for.
    pub(in crate::hunt) has_usual_size: bool,
}

/// A limit on the steps of a hunt's runs.
#[derive(Clone, Debug)]
pub(in crate::hunt) enum Restriction {
    /// Only these kinds of fault, as `--nemesis` names them.
    Only(FaultKinds),
    /// No step of this [kind](StepExt::fault_kind).
    Without(String),
    /// No simulated power loss, because the nodes need asynchronous I/O.
    AsyncIo,
    /// No fault that needs the nodes to be traced.
    Untraced,
}

/// Returns one fault of each kind. `squeeze` and `rollback` are left out, because no store claims
/// to keep running without memory, or to notice that its files were replaced.
fn all_faults() -> impl Iterator<Item = Fault> {
    let (time, share, nodes) = (Duration::ZERO, Percent::WHOLE, || NodeSet::from(Pick::Leader));
    let rate = Rate::new(1).expect("the rate is positive");
    let links = [
        LinkFault::Cut,
        LinkFault::Hold,
        LinkFault::Slow(time),
        LinkFault::Lose(share),
        LinkFault::Limit(rate),
        LinkFault::Reset,
        LinkFault::HalfOpen,
    ];
    let of_nodes = [
        NodeFault::Pause,
        NodeFault::SlowCpu(share),
        NodeFault::ClockJump(Jump::ahead(time)),
        NodeFault::ClockDrift(share),
        NodeFault::ClockStrobe(time),
        NodeFault::Stall(time),
        NodeFault::FullDisk,
        NodeFault::FsyncFailure,
    ];
    (Shutdown::ALL.map(|it| Fault::Shutdown(it, nodes())).into_iter())
        .chain(links.map(|it| Fault::Link(it, Partition::Ring)))
        .chain(of_nodes.map(|it| Fault::Node(it, nodes())))
        .chain([FileFault::Flip, FileFault::Truncate].map(|it| Fault::File(it, nodes())))
        .chain([Fault::Add(None), Fault::Remove(nodes()), Fault::Retire(nodes())])
        .chain([Fault::Transfer(nodes())])
}

/// Returns a step for each fault that is worth injecting.
fn fault_steps(capabilities: &Capabilities) -> Vec<Step> {
    let is_injected = |fault: &Fault| Omission::of(fault, capabilities).is_none();
    all_faults().filter(is_injected).map(Step::then).collect()
}

/// Returns the kinds of the other faults, each with the reason.
fn omitted_faults(capabilities: &Capabilities) -> BTreeMap<String, Omission> {
    let omitted = |fault: Fault| {
        let omission = Omission::of(&fault, capabilities)?;
        Some((Step::then(fault).fault_kind()?, omission))
    };
    all_faults().filter_map(omitted).collect()
}

impl StoreConfig {
    pub(super) fn of(system: &dyn System, nodes: u16, weight: u32) -> Result<Self, Unsuitable> {
        let capabilities = Capabilities::of(system, Some(nodes))?;
        let mut steps = fault_steps(&capabilities);
        let can_trace = capabilities.can_trace() && steps.iter().any(|it| it.verb() == "kill");
        let anyone = || NodeSet::from(Pick::Leader);
        let mut omitted = omitted_faults(&capabilities);
        if capabilities.can_trace() && !system.properties().detects_corruption {
            let omission =
                Omission::new("the store does not claim to detect damaged files", SCHEDULE_IT);
            let is_damage = |step: &Step| matches!(step.fault(), Some(Fault::File(..)));
            steps.retain(|step| !is_damage(step));
            let kinds =
                all_faults().map(Step::then).filter(is_damage).filter_map(|step| step.fault_kind());
            omitted.extend(kinds.map(|kind| (kind, omission.clone())));
        }
        let when = When::new(anyone(), any_disk_call(), Then::Fail(CallError::Io));
        let disk_error = Step::then(when);
        if can_trace {
            steps.push(disk_error);
        } else {
            omitted
                .extend(disk_error.fault_kind().map(|kind| (kind, Omission::of_untraced_nodes())));
        }
        let mut actions = system.properties().admin_actions;
        actions.retain(|it| {
            !system.properties().unsuited_to_hunts.contains(&it.as_str()) || it == TRANSFER_LEADER
        });
        let is_disruptive = |it: &String| {
            system.properties().disruptive_actions.contains(&it.as_str())
                || [TRANSFER_LEADER, UPGRADE].contains(&it.as_str())
        };
        // Disruptive actions concern replication, except that any node can be upgraded.
        actions.retain(|it| nodes > 1 || it == UPGRADE || !is_disruptive(it));
        let admin =
            actions.iter().map(|it| StepKind::Admin { action: it.clone(), nodes: anyone() });
        let custom = system
            .properties()
            .custom_faults
            .into_iter()
            .map(|fault| StepKind::Custom { fault, nodes: anyone() });
        steps.extend(admin.chain(custom).map(Step::then));
        // A single node only has to restart.
        let longest_election = if nodes == 1 { 3_000 } else { u64::MAX };
        let options = system.hunt_options();
        Ok(StoreConfig {
            store: system.name(),
            nodes,
            exposed: capabilities.exposed,
            replicas: capabilities.replicas,
            weight,
            profile: capabilities.profile,
            steps,
            omitted,
            restrictions: Vec::new(),
            disruptive_actions: actions.into_iter().filter(is_disruptive).collect(),
            variations: options.variations,
            resumes_first_start: options.resumes_first_start,
            election_time: millis(system.properties().election_time).clamp(100, longest_election),
            operation_timeout: millis(system.properties().operation_timeout),
            can_trace,
            needs_async_io: false,
            has_client_processes: system.properties().has_client_processes,
            pads_values: system.properties().pads_values,
            claims_durability: system.properties().claims_durability,
            survives_minority: nodes <= system.properties().survives_minority_of,
            has_usual_size: true,
        })
    }

    /// Returns the configuration of a simulated store, which has only faults. It is the same on
    /// every machine.
    pub(in crate::hunt) fn of_profile(
        profile: &Profile,
        nodes: u16,
        election_time: Duration,
    ) -> Self {
        let capabilities = Capabilities::of_profile(profile.clone(), nodes);
        StoreConfig {
            store: profile.name.clone(),
            nodes,
            steps: fault_steps(&capabilities),
            omitted: BTreeMap::new(),
            exposed: capabilities.exposed,
            replicas: capabilities.replicas,
            weight: 1,
            profile: capabilities.profile,
            restrictions: Vec::new(),
            disruptive_actions: Vec::new(),
            variations: Vec::new(),
            resumes_first_start: false,
            election_time: millis(election_time),
            operation_timeout: Plan::OPERATION_TIMEOUT_MS,
            can_trace: false,
            needs_async_io: false,
            has_client_processes: false,
            pads_values: false,
            claims_durability: true,
            survives_minority: false,
            has_usual_size: true,
        }
    }

    /// Returns the step with this `verb`, if a run may have one.
    pub(in crate::hunt) fn step(&self, verb: &str) -> Option<&Step> {
        self.steps.iter().find(|step| step.verb() == verb)
    }

    pub(in crate::hunt) fn admin_step(&self, action: &str) -> Option<&Step> {
        self.steps.iter().find(|step| step.admin_action() == Some(action))
    }

    /// Returns the simplest step that crashes a node, or else one that stops it.
    pub(in crate::hunt) fn shutdown(&self) -> Option<&Step> {
        [KILL, POWER_LOSS, "stop"].into_iter().find_map(|verb| self.step(verb))
    }

    /// Returns the steps that take a node out of service without crashing it. Only peers notice a pause.
    pub(in crate::hunt) fn gentle_outages(&self) -> Vec<&Step> {
        let verbs: &[&str] =
            if self.exposed.len() > 1 { &["stop", "pause", "cut"] } else { &["stop"] };
        verbs.iter().filter_map(|verb| self.step(verb)).collect()
    }

    /// Returns the number of nodes that faults may target.
    pub(in crate::hunt) fn exposed_count(&self) -> u16 {
        self.exposed.len() as u16
    }

    /// Returns whether faults may target several nodes, and all of them hold the same data.
    pub(in crate::hunt) fn has_only_replicas(&self) -> bool {
        self.exposed.len() > 1 && self.exposed == self.replicas
    }

    /// Returns a random node that faults may target.
    pub(in crate::hunt) fn random_node(&self, rng: &mut ChaCha8Rng) -> Node {
        self.exposed[usize::from(rng.random_range(1..=self.exposed_count()) - 1)]
    }

    /// Returns a random node for disk faults. It is a replica whenever files may be damaged.
    pub(in crate::hunt) fn random_node_to_damage(&self, rng: &mut ChaCha8Rng) -> Node {
        if self.replicas.len() < MIN_REPLICAS {
            return self.random_node(rng);
        }
        let count = self.replicas.len() as u16;
        self.replicas[usize::from(rng.random_range(1..=count) - 1)]
    }

    /// Returns the configuration of `system`, which is the same store with more settings. They may
    /// change its timers, add admin actions, and promise to survive more faults.
    pub(in crate::hunt) fn with_settings_of(
        &self,
        system: &dyn System,
    ) -> Result<Self, Unsuitable> {
        let mut config = StoreConfig::of(system, self.nodes, self.weight)?;
        self.restrictions.iter().for_each(|it| config.restrict(it));
        Ok(config)
    }

    /// Removes steps, also from the configurations that are derived from this one.
    pub(in crate::hunt) fn restrict(&mut self, restriction: &Restriction) {
        match restriction {
            Restriction::Only(kinds) => self.keep_fault_kinds(kinds),
            Restriction::Without(kind) => {
                self.steps.retain(|it| it.fault_kind().as_ref() != Some(kind));
            }
            Restriction::AsyncIo => {
                self.needs_async_io = true;
                self.forbid_simulated_power_loss();
            }
            Restriction::Untraced => {
                self.can_trace = false;
                self.steps.retain(|step| step.crash_point().is_none());
                self.forbid_simulated_power_loss();
            }
        }
        self.restrictions.push(restriction.clone());
    }

    /// Returns whether `step` is an admin action that is too slow or risky to repeat often.
    pub(in crate::hunt) fn is_disruptive(&self, step: &Step) -> bool {
        self.disruptive_actions.iter().any(|it| step.admin_action() == Some(it))
    }

    /// Returns whether `step` is an admin action that may take several seconds.
    pub(in crate::hunt) fn is_slow(&self, step: &Step) -> bool {
        self.is_disruptive(step) && !matches!(step.admin_action(), Some(TRANSFER_LEADER | UPGRADE))
    }

    /// Returns whether one node can be out of service throughout the admin action `step`. Without a
    /// leader, no selector picks one node that is certain to be in service for a disruptive action.
    pub(in crate::hunt) fn can_miss(&self, step: &Step) -> bool {
        self.exposed.len() > 2 && (self.profile.has_leader || !self.is_disruptive(step))
    }

    /// Returns whether runs may use `workload`. The user's commands may assume the cluster's size.
    pub(in crate::hunt) fn supports(&self, workload: WorkloadName) -> bool {
        self.profile.check_workload(workload).is_ok()
            && (self.has_usual_size || workload.commands().is_none())
    }

    /// Returns the configuration for runs of `workload`. The user's commands may not have been
    /// written for disk faults, so they meet those only if the store claims durability, or on request.
    pub(in crate::hunt) fn for_workload(mut self, workload: WorkloadName) -> Self {
        let names_disk = |it: &Restriction| matches!(it, Restriction::Only(kinds) if kinds.0.contains(&FaultKind::Disk));
        let wants_disk_faults = self.claims_durability || self.restrictions.iter().any(names_disk);
        if workload.commands().is_some() && !wants_disk_faults {
            let omission = Omission::new(
                "your commands may not expect disk faults",
                "add `disk` to --nemesis, or set `guarantees = \"no-lost-writes\"` in a store file",
            );
            self.omit(&omission, &|step| fault_kind(step) == Some(FaultKind::Disk));
        }
        let has_leases = workload.functions.contains(&LOCKS)
            || ["lease", "lock"].iter().any(|word| workload.model.contains(word));
        if has_leases {
            let omission = Omission::new(
                "a lease rightly ends early or late on a wrong clock",
                "add a workload without leases",
            );
            self.omit(&omission, &|step| fault_kind(step) == Some(FaultKind::Clock));
        }
        self
    }

    /// Removes the steps that `is_omitted` selects, and records the reason.
    fn omit(&mut self, omission: &Omission, is_omitted: &dyn Fn(&Step) -> bool) {
        let kinds =
            self.steps.iter().filter(|step| is_omitted(step)).filter_map(StepExt::fault_kind);
        self.omitted.extend(kinds.map(|kind| (kind, omission.clone())));
        self.steps.retain(|step| !is_omitted(step));
    }

    /// Returns whether power can be cut without tracing the nodes.
    pub(super) fn has_disk_faults(&self) -> bool {
        self.profile.faults.0.contains(&FaultKind::Disk)
    }

    /// Returns the kind of each fault, as `--nemesis` names them.
    pub(super) fn fault_kinds(&self) -> impl Iterator<Item = FaultKind> {
        self.steps.iter().filter_map(fault_kind)
    }

    /// Returns whether the user has asked for no faults at all.
    pub(super) fn is_fault_free(&self) -> bool {
        let forbids_all = |restriction: &Restriction| matches!(restriction, Restriction::Only(kinds) if kinds.0.is_empty());
        self.restrictions.iter().any(forbids_all)
    }

    fn keep_fault_kinds(&mut self, kinds: &FaultKinds) {
        let keeps =
            |step: &Step| fault_kind(step).map_or(!kinds.0.is_empty(), |it| kinds.0.contains(&it));
        let omission = Omission::new("--nemesis leaves them out", "use --nemesis all");
        self.omit(&omission, &|step| !keeps(step));
        let has = |kind| kinds.0.contains(&kind);
        // Only the files of a node that is down can be damaged, and not after a power loss.
        if !has(FaultKind::Kill) && !has(FaultKind::Restart) {
            let omission =
                Omission::new("files are damaged only after a kill", "add `kill` to --nemesis");
            self.omit(&omission, &|step| matches!(step.fault(), Some(Fault::File(..))));
        }
        self.can_trace &= has(FaultKind::Kill) || has(FaultKind::Disk) || has(FaultKind::Restart);
    }

    fn forbid_simulated_power_loss(&mut self) {
        if !self.has_disk_faults() {
            self.steps.retain(|step| step.verb() != POWER_LOSS);
        }
    }
}

fn fault_kind(step: &Step) -> Option<FaultKind> {
    let is_disk = matches!(step.fault(), Some(Fault::File(..))) || step.crash_point().is_some();
    is_disk.then_some(FaultKind::Disk).or(step.fault().and_then(FaultKind::of))
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::FaultKind;

    use super::*;
    use rashomon_harness::internal::judge::fault_kinds;

    #[test]
    fn every_fault_and_every_value_of_nemesis_is_in_the_table_of_kinds() {
        for step in all_faults().map(Step::then) {
            assert!(fault_kinds::all().contains(&*step.fault_kind().unwrap()), "{step}");
        }
        for kind in FaultKind::ALL {
            assert!(all_faults().any(|fault| FaultKind::of(&fault) == Some(kind)), "{kind:?}");
        }
    }
}
