//! What a store can do on this machine. Every command plans its runs from this one value.
//!
//! A request that the store cannot meet is refused before anything starts. A default that it cannot
//! meet is narrowed, and [`Capabilities::notes`] says what is then not tested.

use std::num::NonZeroU16;

use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::random::disk_faults::DiskFaults;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::internal::os::tool::{self, can_mount_volumes};
use rashomon_nemesis::{
    FaultKind, FaultKinds, FaultPlan, LinkFault, Node, NodeFault, Schedule, Shutdown,
};

use crate::directory::store_name::as_given;
use crate::notes::note::{Note, NoteKind};
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::planning::request;
use crate::system::missing_operation::MissingOperation;
use crate::system::properties::Hosting;
use crate::system::{System, Unsuitable};
use crate::workload::name::WorkloadName;

/// The reason why a store lacks some link faults, to follow its name.
const NEEDS_LINK_TOOLS: &str = "needs `tc` and `ss` for link faults";
const INSTALL_LINK_TOOLS: &str = "install all of iproute2 (on Fedora: iproute-tc)";

/// The features of this machine that faults in the sandbox need.
#[derive(Clone, Copy, Debug)]
struct Machine {
    /// Whether volumes can be mounted, which needs root, e2fsprogs and loop devices.
    has_volumes: bool,
    /// Whether processes can be traced, which needs x86-64 or ARM64.
    can_trace: bool,
    /// Whether the clocks of processes can be changed, which needs x86-64.
    can_change_clocks: bool,
    lacks_link_tools: bool,
}

/// What a store can do on this machine, at one cluster size.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Capabilities {
    /// The store's operations, guarantees and kinds of random fault.
    pub profile: Profile,
    /// The cluster size.
    pub nodes: u16,
    /// The nodes that random faults may target: all that are not [spared](crate::system::properties::Properties::spared_nodes).
    pub exposed: Vec<Node>,
    /// Those of `exposed` that are not [unreplicated](crate::system::properties::Properties::unreplicated_nodes).
    pub replicas: Vec<Node>,
    /// The store as the user named it, for messages.
    name: String,
    hosting: Hosting,
    machine: Machine,
    admin_actions: Vec<String>,
    custom_faults: Vec<String>,
    missing_operations: Vec<MissingOperation>,
}

impl Capabilities {
    /// Returns the capabilities of `system` with `nodes` nodes, or with its usual number. Once a
    /// cluster has started, they include what its smoke test found.
    ///
    /// # Errors
    /// Fails if the system cannot run on that many nodes.
    pub fn of(system: &dyn System, nodes: Option<u16>) -> Result<Self, Unsuitable> {
        let (nodes, profile) = request::profile(system, nodes)?;
        let spared = system.properties().spared_nodes;
        let exposed = Vec::from_iter(Node::first(nodes).filter(|node| !spared.contains(node)));
        if exposed.is_empty() {
            return Err(Unsuitable(format!("{} spares every node", as_given(&system.name()))));
        }
        let unreplicated = system.properties().unreplicated_nodes;
        let replicas =
            exposed.iter().copied().filter(|node| !unreplicated.contains(node)).collect();
        let mut missing_operations = system.missing_operations();
        let lacks_cas =
            || MissingOperation::Cas("the store's functions do not include `cas`".into());
        missing_operations.extend(profile.writes_instead_of_cas().then(lacks_cas));
        Ok(Capabilities {
            exposed,
            replicas,
            name: as_given(&system.name()).to_owned(),
            hosting: system.properties().hosting,
            admin_actions: system.properties().admin_actions,
            custom_faults: system.properties().custom_faults,
            missing_operations,
            ..Capabilities::of_profile(profile, nodes)
        })
    }

    /// Returns the capabilities of a built-in or simulated store, which its `profile` describes
    /// completely.
    pub fn of_profile(profile: Profile, nodes: u16) -> Self {
        Capabilities {
            name: as_given(&profile.name).to_owned(),
            profile,
            nodes,
            exposed: Node::first(nodes).collect(),
            replicas: Node::first(nodes).collect(),
            hosting: Hosting::Processes,
            machine: Machine {
                has_volumes: can_mount_volumes(),
                // This crate's tests only plan runs, and expect the same plans on every machine.
                can_trace: cfg!(any(target_arch = "x86_64", target_arch = "aarch64", test)),
                can_change_clocks: cfg!(any(target_arch = "x86_64", test)),
                lacks_link_tools: tool::lacks_link_tools(),
            },
            admin_actions: Vec::new(),
            custom_faults: Vec::new(),
            missing_operations: Vec::new(),
        }
    }

    /// Returns whether the nodes can be held at crash points.
    pub fn can_trace(&self) -> bool {
        self.hosting == Hosting::Sandbox && self.machine.can_trace
    }

    /// Returns a clause that names the missing tools if they rule out one of `kinds`, or else nothing.
    pub(super) fn tools_needed_for(&self, kinds: &FaultKinds) -> String {
        let lacks_tools = self.hosting == Hosting::Sandbox && self.machine.lacks_link_tools;
        match lacks_tools && kinds.0.contains(&FaultKind::Link) {
            true => format!("; it {NEEDS_LINK_TOOLS}; {INSTALL_LINK_TOOLS}"),
            false => String::new(),
        }
    }

    /// Returns the disk faults that act on the nodes from outside, if the store has none of its own.
    pub(crate) fn disk_faults(&self) -> Option<DiskFaults> {
        let Machine { has_volumes, can_trace, .. } = self.machine;
        let can_cut_power = self.hosting == Hosting::Sandbox && (has_volumes || can_trace);
        let has_own = self.profile.faults.0.contains(&FaultKind::Disk);
        (can_cut_power && !has_own).then_some(DiskFaults { fills_disks: has_volumes })
    }

    /// Returns the profile with every kind of fault that a request may name. The defaults `all` and
    /// `swarm` omit the [disk faults](Self::disk_faults), which many stores do not claim to survive.
    pub(crate) fn profile_on_request(&self) -> Profile {
        let mut profile = self.profile.clone();
        profile.faults.0.extend(self.disk_faults().map(|_| FaultKind::Disk));
        profile
    }

    /// Returns the reason why `fault` cannot act on the nodes, or `None` if it can.
    pub fn why_unsupported(&self, fault: &Fault) -> Option<String> {
        Some(match self.reason_and_remedy(fault)? {
            (reason, Some(remedy)) => format!("{reason}; {remedy}"),
            (reason, None) => reason,
        })
    }

    /// Like [`why_unsupported`](Self::why_unsupported), with the remedy apart, if there is one.
    pub fn reason_and_remedy(&self, fault: &Fault) -> Option<(String, Option<&'static str>)> {
        let Capabilities { profile, machine, .. } = self;
        let mut remedy = None;
        let is_listed = FaultKind::of(fault).is_some_and(|kind| profile.faults.0.contains(&kind));
        let why = match (fault, self.hosting) {
            _ if !fault.is_injection() => return None,
            (Fault::Transfer(_), _) if profile.hands_over => return None,
            // A random schedule of membership changes may contain transfers, which the run skips.
            _ if fault.is_reconfiguration() => match profile.changes_members {
                true => return None,
                false => "does not support membership changes",
            },
            (Fault::Link(..), _) if self.nodes == 1 && !profile.changes_members => {
                "has no network links with one node"
            }
            (_, hosting) if fault.message_kind().is_some() && hosting != Hosting::Embedded => {
                remedy = Some("use `lose` or `slow`, which act on all messages");
                "has no kinds of message, which only the `Network` of a Rust test has"
            }
            (_, Hosting::Processes) => return None,
            (
                Fault::Node(
                    NodeFault::Stall(_) | NodeFault::FsyncFailure | NodeFault::ClockStrobe(_),
                    _,
                ),
                _,
            ) => "does not support this fault, which only the built-in stores have",
            (Fault::Node(NodeFault::FullDisk, _), Hosting::Sandbox) if !machine.has_volumes => {
                remedy = Some("try a crash point with `then fail ENOSPC`");
                "supports this fault only as root, with e2fsprogs and loop devices"
            }
            (Fault::Shutdown(Shutdown::PowerLoss, _), Hosting::Sandbox)
                if !machine.has_volumes && !machine.can_trace =>
            {
                "supports this fault only as root with e2fsprogs, or on x86-64 and ARM64"
            }
            (
                Fault::Node(NodeFault::ClockJump(_) | NodeFault::ClockDrift(_), _),
                Hosting::Sandbox,
            ) if !machine.can_change_clocks => "supports this fault only on x86-64",
            (Fault::Link(LinkFault::Limit(_) | LinkFault::HalfOpen, _), Hosting::Sandbox)
                if machine.lacks_link_tools =>
            {
                remedy = Some(INSTALL_LINK_TOOLS);
                NEEDS_LINK_TOOLS
            }
            (_, Hosting::Sandbox) => return None,
            _ if is_listed && !matches!(fault, Fault::Node(NodeFault::Squeeze, _)) => return None,
            (_, Hosting::Embedded) => "does not support this fault",
            (_, Hosting::External) => {
                remedy = Some(
                    "nodes that are already running can have only custom faults, and `kill`, \
                     `stop`, `pause` and `cut` in `[faults]`",
                );
                "has no command for this fault"
            }
        };
        Some((format!("{} {why}", self.name), remedy))
    }

    /// Checks that every fault of `schedule` can act on the nodes.
    ///
    /// # Errors
    /// Names the first step that cannot.
    pub fn check_faults(&self, schedule: &Schedule) -> Result<(), Unsuitable> {
        Self::check_faults_of_any(std::slice::from_ref(self), schedule)
    }

    /// Checks that every fault of `schedule` can act on the nodes of at least one of `stores`.
    ///
    /// # Errors
    /// Names the first step that cannot.
    pub fn check_faults_of_any(stores: &[Self], schedule: &Schedule) -> Result<(), Unsuitable> {
        for step in schedule.steps() {
            let Some(fault) = step.fault() else { continue };
            let reasons: Option<Vec<String>> =
                stores.iter().map(|store| store.why_unsupported(fault)).collect();
            if let Some(reasons) = reasons {
                let text = schedule.step_with_names(step);
                return Err(Unsuitable(format!("--schedule: `{text}`: {}", reasons.join("; "))));
            }
        }
        Ok(())
    }

    /// Checks that the store has the crash points, admin actions and custom faults of `schedule`.
    ///
    /// # Errors
    /// Names the first one that it lacks.
    pub fn check_directives(&self, schedule: &Schedule) -> Result<(), Unsuitable> {
        let name = &self.name;
        if schedule.needs_supervisor() && !self.can_trace() {
            return Err(Unsuitable(match self.hosting {
                Hosting::Sandbox => "--schedule: crash points work only on x86-64 and ARM64".into(),
                _ => format!(
                    "--schedule: crash points need each node to run on a separate host, and the \
                     nodes of {name} do not; use a database, or a store file that starts its nodes"
                ),
            }));
        }
        if self.hosting != Hosting::Embedded && schedule.steps().iter().any(Step::awaits_log_line) {
            return Err(Unsuitable(
                "--schedule: `rare-log-line` is only for Rust tests of a library; use a crash point \
                 such as `when leader logs \"TEXT\"`"
                    .into(),
            ));
        }
        let simulates_power_loss = self.can_trace()
            && !self.machine.has_volumes
            && schedule
                .faults()
                .any(|fault| matches!(fault, Fault::Shutdown(Shutdown::PowerLoss, _)));
        if schedule.settings().allows_async_io && simulates_power_loss {
            return Err(Unsuitable(
                "--schedule: `allow async-io` hides writes from a simulated `power-loss`; remove \
                 one of them, or run as root, which gives each node a real disk"
                    .into(),
            ));
        }
        for step in schedule.steps() {
            let (kind, action, actions) = match &step.kind {
                StepKind::Admin { action, .. } => ("admin action", action, &self.admin_actions),
                StepKind::Custom { fault, .. } => ("custom fault", fault, &self.custom_faults),
                _ => continue,
            };
            if !actions.contains(action) {
                let has = if actions.is_empty() { "none".to_owned() } else { actions.join(", ") };
                return Err(Unsuitable(format!(
                    "--schedule: {name} has no {kind} `{action}`; available: {has}"
                )));
            }
        }
        Ok(())
    }

    /// Checks that one command can test all of `stores`.
    ///
    /// # Errors
    /// Fails if one store needs the sandbox, from which the nodes of another cannot be reached.
    pub fn check_together(stores: &[Self]) -> Result<(), Unsuitable> {
        let find = |hosting| stores.iter().find(|store| store.hosting == hosting);
        find(Hosting::External).zip(find(Hosting::Sandbox)).map_or(Ok(()), |(external, started)| {
            Err(Unsuitable(format!(
                "the nodes of {} cannot be reached from the sandbox in which {} runs; test these \
                 stores with separate commands",
                external.name, started.name
            )))
        })
    }

    /// Returns the number of concurrent runs to which the store is limited, if any, and a note that
    /// says so.
    ///
    /// # Errors
    /// Fails if more runs are `requested`.
    pub fn job_limit(
        &self,
        requested: Option<NonZeroU16>,
    ) -> Result<Option<(NonZeroU16, String)>, Unsuitable> {
        if self.hosting != Hosting::External {
            return Ok(None);
        }
        let why = format!(
            "the nodes of {} are already running, so the faults of one run would affect the \
             others",
            self.name
        );
        match requested.filter(|jobs| *jobs > NonZeroU16::MIN) {
            Some(jobs) => Err(Unsuitable(format!("--jobs {jobs}: {why}; use --jobs 1"))),
            None => {
                let note = format!("one run at a time, and shards must not overlap either: {why}");
                Ok(Some((NonZeroU16::MIN, note)))
            }
        }
    }

    /// Returns the reason why the store cannot run `workload`, if a smoke test has found one.
    pub fn why_unimplemented(&self, workload: WorkloadName) -> Option<String> {
        self.missing_operations.iter().find_map(|missing| match missing {
            MissingOperation::Required { workload: name, f, why }
                if *name == workload.name && workload.custom().is_none() =>
            {
                Some(format!("the smoke test's `{f}` failed with {why:?}"))
            }
            _ => None,
        })
    }

    /// Returns the operations of the plan's workload that the store lacks, and that clients replace.
    pub(crate) fn missing_operations(&self, plan: &Plan) -> Vec<MissingOperation> {
        let uses_cas = plan.workload.custom().is_none() && plan.workload.functions.contains(&"cas");
        let is_used = |missing: &&MissingOperation| match missing {
            MissingOperation::Cas(_) => uses_cas,
            MissingOperation::AbsentRead(_) => plan.workload.can_avoid_absent_keys(),
            MissingOperation::Required { .. } => false,
        };
        self.missing_operations.iter().filter(is_used).cloned().collect()
    }

    /// Returns a note for each part of `plan` that cannot be tested on this store.
    pub fn notes(&self, plan: &Plan) -> Vec<Note> {
        let mut notes = Vec::new();
        for missing in self.missing_operations(plan) {
            let text = match missing {
                MissingOperation::Cas(why) => {
                    format!("compare-and-set is not tested, only reads and writes: {why}")
                }
                MissingOperation::AbsentRead(why) => format!(
                    "reads of absent keys are not tested, so a write that vanishes is noticed only if its key \
                     stays unreadable; list such a response in `nil` unless errors look the same: {why}"
                ),
                MissingOperation::Required { .. } => continue,
            };
            notes.push(Note::new(NoteKind::Scope, text));
        }
        let FaultPlan::Given(schedule) = &plan.faults else { return notes };
        for fault in schedule.faults() {
            let Some(why) = self.why_unsupported(fault) else { continue };
            let note =
                Note::setup(fault.verb(), format!("`{}` is not tested: {why}", fault.verb()));
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
        notes
    }

    /// Returns the kind of finding that must not affect the verdict of a run in a comparison, if
    /// any. A store may support none of the faults, as with a single node under partitions. It is
    /// then compared without faults.
    pub fn comparison_waiver(&self, plan: &Plan) -> Option<FindingKind> {
        let can_act = |fault: &Fault| {
            let kinds = &self.profile.faults.0;
            let is_listed = FaultKind::of(fault).is_none_or(|kind| kinds.contains(&kind));
            fault.is_injection()
                && self.why_unsupported(fault).is_none()
                && (is_listed || self.hosting == Hosting::Sandbox)
        };
        let is_tested =
            |(_, step): (usize, Step)| step.is_directive() || step.fault().is_some_and(can_act);
        (!plan.faults.steps().any(is_tested)).then_some(FindingKind::NoEffectiveFault)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rashomon_checker::verdict::Guarantees;
    use rashomon_nemesis::{FaultKinds, FaultPlan, Schedule};

    use super::*;

    /// One step for each verb that injects a fault.
    const STEPS: &str = "cut n1 | rest; hold n1 | rest; slow n1 | rest by 1ms; lose n1 | rest at 5%; \
        limit n1 | rest to 1kB/s; reset n1 | rest; half-open n1 | rest; kill n1; stop n1; \
        power-loss n1; pause n1; slow-cpu n1 at 5%; squeeze n1; clock-jump n1 by 1s; \
        clock-drift n1 at 5%; clock-strobe n1 every 1s; stall n1 by 1s; full-disk n1; \
        fsync-failure n1; flip n1; truncate n1; save n1; rollback n1; add; remove n1; retire n1; \
        transfer to n1";

    fn store(hosting: Hosting, kinds: &str, nodes: u16, machine: (bool, bool)) -> Capabilities {
        let profile = Profile {
            name: "store".into(),
            functions: &["read", "write", "cas"],
            faults: kinds.parse::<FaultKinds>().unwrap(),
            guarantees: Guarantees::linearizable(),
            has_leader: false,
            changes_members: false,
            hands_over: false,
            retries_safe: false,
            survives_disk_loss: false,
            trusts_clocks: false,
        };
        let machine = Machine {
            has_volumes: machine.0,
            can_trace: machine.1,
            can_change_clocks: machine.1,
            lacks_link_tools: false,
        };
        Capabilities { hosting, machine, ..Capabilities::of_profile(profile, nodes) }
    }

    fn plan(store: &Capabilities, step: &str) -> (Plan, Schedule) {
        let schedule: Schedule = format!("at 1s {step}").parse().expect(step);
        let plan = Plan::new(store.profile.clone(), store.nodes, 1, Duration::from_secs(5));
        (Plan { faults: FaultPlan::Given(schedule.clone()), ..plan }, schedule)
    }

    #[test]
    fn every_fault_is_either_supported_or_refused_noted_and_waived() {
        let links = "cut hold slow lose limit reset half-open";
        let (process, files) = ("kill stop", "flip truncate save rollback");
        let signals = "pause slow-cpu squeeze";
        let clocks = "clock-jump clock-drift";
        let sandbox = |nodes, machine| store(Hosting::Sandbox, "kill", nodes, machine);
        for (store, supported) in [
            (store(Hosting::External, "none", 3, (true, true)), String::new()),
            (store(Hosting::External, "partition,pause", 3, (true, true)), "cut hold pause".into()),
            (store(Hosting::Embedded, "kill,pause", 3, (true, true)), "kill pause".into()),
            (sandbox(1, (false, false)), format!("{process} {signals} {files}")),
            (
                sandbox(3, (false, true)),
                format!("{links} {process} power-loss {signals} {clocks} {files}"),
            ),
            (
                sandbox(1, (true, false)),
                format!("{process} power-loss {signals} full-disk {files}"),
            ),
        ] {
            let mut accepted = Vec::new();
            for step in STEPS.split("; ") {
                let (plan, schedule) = plan(&store, step);
                let is_refused = store.check_faults(&schedule).is_err();
                assert_eq!(store.notes(&plan).len(), usize::from(is_refused), "{step}");
                assert_eq!(store.comparison_waiver(&plan).is_some(), is_refused, "{step}");
                accepted.extend(step.split(' ').next().filter(|_| !is_refused));
            }
            assert_eq!(accepted.join(" "), supported, "{:?}", store.hosting);
        }
    }

    #[test]
    fn a_comparison_waives_no_fault_that_lacks_a_kind() {
        let store = store(Hosting::Processes, "kill", 3, (false, true));
        for step in ["flip n1", "admin compact on n1", "inject burn on n1", "kill n1"] {
            assert_eq!(store.comparison_waiver(&plan(&store, step).0), None, "{step}");
        }
        assert!(store.comparison_waiver(&plan(&store, "cut n1 | rest").0).is_some());
    }

    #[test]
    fn only_external_nodes_limit_concurrent_runs() {
        for hosting in [Hosting::Processes, Hosting::Sandbox, Hosting::Embedded, Hosting::External]
        {
            let store = store(hosting, "kill", 3, (false, true));
            let limit = |jobs| store.job_limit(NonZeroU16::new(jobs)).map(|it| Some(it?.0.get()));
            let expected = (hosting == Hosting::External).then_some(1);
            assert_eq!([limit(0), limit(1)], [Ok(expected), Ok(expected)]);
            assert_eq!(limit(2).is_err(), expected.is_some());
        }
    }
}
