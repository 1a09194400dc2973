//! Builds a plan from the user's options, and validates plans against a system.
//!
//! Errors name the flags of `rashomon test`, which correspond to the fields of [`Request`].

use std::str::FromStr;
use std::time::Duration;

use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::syntax::ParseError;
use rashomon_nemesis::internal::os::tool::lacks_link_tools;
use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan, Schedule};

use super::capabilities::Capabilities;
use super::targets::schedule_for;
use super::upgrade::{UPGRADE, with_upgrade};
use crate::directory::store_name::as_given;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::system::properties::Hosting;
use crate::system::{System, Unsuitable};
use crate::workload::commands::outages::Outages;
use crate::workload::commands::{self, Commands};
use crate::workload::custom::Custom;
use crate::workload::name::WorkloadName;

/// Maximum length of a run: one year.
const TIME_LIMIT_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);
/// Minimum and maximum rate, in operations per second.
const RATE_RANGE: (f64, f64) = (0.01, 100_000.0);
/// Minimum and maximum operation timeout, in milliseconds.
const OPERATION_TIMEOUT_RANGE_MS: (u64, u64) = (100, 600_000);
/// Maximum number of clients.
const CONCURRENCY_MAX: u16 = 1_000;

/// The options for a run. Start from [`Request::default`], which matches `rashomon test` without
/// flags.
#[derive(Clone, Debug)]
pub struct Request {
    /// The number of nodes; by default the system's usual number.
    pub nodes: Option<u16>,
    /// A bug to plant in a built-in store.
    pub bug: Option<String>,
    /// The workload; by default the system's first custom workload, or else the first built-in one
    /// that it supports.
    pub workload: Option<WorkloadName>,
    /// The number of clients.
    pub concurrency: u16,
    /// Operations per second, over all clients.
    pub rate: f64,
    /// Duration of the workload.
    pub time_limit: Duration,
    /// Client timeout for one operation; by default [`operation_timeout`](crate::system::properties::Properties::operation_timeout).
    pub operation_timeout: Option<Duration>,
    /// Whether clients switch to another node for each operation.
    pub roam: bool,
    /// The faults; by default partitions, or kills for a system that cannot be partitioned.
    pub nemesis: Option<Nemesis>,
    /// The mean duration of a random fault, and the mean time between faults.
    pub nemesis_interval: Option<Duration>,
    /// Whether a partition also cuts each client off from the nodes that its assigned node cannot
    /// reach.
    pub client_links: bool,
    /// Whether each node writes a trace of its internal events.
    pub trace_nodes: bool,
    /// Memory limit for the nodes and the test harness together, in MiB.
    pub memory_limit_mib: Option<u32>,
    /// The seed of operations and faults; by default a random one.
    pub seed: Option<u64>,
    /// The guarantees to check instead of those that the system claims. They have the system's clocks,
    /// unless they name imperfect ones.
    pub expect: Option<Guarantees>,
}

/// The faults to inject in a run.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Nemesis {
    /// Random faults of these kinds, one kind after another.
    Kinds(FaultKinds),
    /// A random mixture of all kinds that the system supports.
    Swarm,
    /// A rolling upgrade, beside random faults of these kinds.
    Upgrade(FaultKinds),
    /// A fixed schedule.
    Schedule(Schedule),
}

impl FromStr for Nemesis {
    type Err = ParseError;

    /// Parses `swarm`, or a comma-separated list of fault kinds that may include `upgrade`.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (upgrades, kinds): (Vec<&str>, Vec<&str>) =
            text.split(',').partition(|word| word.trim() == UPGRADE);
        match (text, upgrades.is_empty(), kinds.is_empty()) {
            ("swarm", ..) => Ok(Nemesis::Swarm),
            (_, true, _) => text.parse().map(Nemesis::Kinds),
            (_, false, true) => Ok(Nemesis::Upgrade(FaultKinds::default())),
            (_, false, false) => kinds.join(",").parse().map(Nemesis::Upgrade),
        }
    }
}

impl Default for Request {
    fn default() -> Self {
        Request {
            nodes: None,
            bug: None,
            workload: None,
            concurrency: 10,
            rate: 200.0,
            time_limit: Duration::from_secs(20),
            operation_timeout: None,
            roam: false,
            nemesis: None,
            nemesis_interval: None,
            client_links: false,
            trace_nodes: false,
            memory_limit_mib: None,
            seed: None,
            expect: None,
        }
    }
}

impl Request {
    /// Resolves the options into a plan for `system`.
    ///
    /// # Errors
    /// Fails if the system cannot be tested as requested.
    pub fn plan(&self, system: &dyn System) -> Result<Plan, Unsuitable> {
        let plan = self.plan_with_any_faults(system)?;
        if let (Some(Nemesis::Schedule(_)), FaultPlan::Given(schedule)) =
            (&self.nemesis, &plan.faults)
        {
            Capabilities::of(system, Some(plan.nodes))?.check_faults(schedule)?;
        }
        Ok(plan)
    }

    /// Like [`plan`](Self::plan), but accepts scheduled faults that cannot act on this machine, as
    /// a stored schedule may have. The run skips them, with a warning.
    pub fn plan_with_any_faults(&self, system: &dyn System) -> Result<Plan, Unsuitable> {
        let (nodes, profile) = profile(system, self.nodes)?;
        let time = self.time_limit;
        if !(Duration::from_secs(1)..=TIME_LIMIT_MAX).contains(&time) {
            return Err(Unsuitable("--time-limit must be from a second to a year".into()));
        }
        let seed = self.seed.unwrap_or_else(random_seed);
        let capabilities = Capabilities::of(system, Some(nodes))?;
        let exposed = capabilities.exposed.len() as u16;
        let random = |kinds, swarm| FaultPlan::Drawn { kinds, swarm, seed, time, nodes: exposed };
        let faults = match &self.nemesis {
            Some(Nemesis::Schedule(schedule)) => FaultPlan::Given(schedule_for(schedule, system)?),
            Some(Nemesis::Swarm) => random(profile.mixed_faults(), true),
            Some(Nemesis::Kinds(requested) | Nemesis::Upgrade(requested)) => {
                random(supported_fault_kinds(&capabilities, requested)?, false)
            }
            None => {
                let usual = [FaultKind::Partition, FaultKind::Kill];
                let first = usual.into_iter().find(|kind| profile.faults.0.contains(kind));
                random(FaultKinds(first.into_iter().collect()), false)
            }
        };
        let guarantees = match &self.expect {
            Some(expect) => expect.clone().with_default_clocks(&profile.guarantees),
            None => profile.guarantees.clone(),
        };
        let workload =
            profile.workload(self.workload.or_else(|| default_workload(system, &profile)))?;
        let timeout = self.operation_timeout.unwrap_or_else(|| match workload.commands() {
            Some(_) => commands::DEFAULT_TIMEOUT.max(system.properties().operation_timeout),
            None => system.properties().operation_timeout,
        });
        let mut faults = faults
            .with_disk_faults(capabilities.disk_faults(), self.nemesis_interval)
            .map_err(Unsuitable)?;
        if let Some(Nemesis::Upgrade(_)) = &self.nemesis {
            faults = with_upgrade(&faults, system, &capabilities.exposed, seed, time)?;
        }
        let plan = Plan {
            unstated_clocks: system.properties().has_unstated_clocks,
            operation_timeout_ms: checked_timeout_ms(timeout)?,
            bug: self.bug.clone(),
            expected: self.expect.is_some(),
            workload,
            concurrency: self.concurrency,
            rate: self.rate,
            roam: self.roam,
            client_links: self.client_links,
            trace_nodes: self.trace_nodes,
            memory_limit_mib: self.memory_limit_mib,
            faults,
            ..Plan::new(Profile { guarantees, ..profile }, nodes, seed, time)
        };
        if self.concurrency > CONCURRENCY_MAX {
            return Err(Unsuitable(format!("--concurrency must be at most {CONCURRENCY_MAX}")));
        }
        plan.validate(system).map(|()| plan)
    }

    /// Returns the default number of clients or commands for the requested workload of `system`.
    pub fn default_concurrency(&self, system: &dyn System) -> u16 {
        let workload = self.workload.or(system.properties().own_workloads.first().copied());
        let commands = workload.and_then(WorkloadName::commands);
        commands.map_or(Request::default().concurrency, Commands::default_concurrency)
    }

    /// Returns a sentence for each default, and each kind in `--nemesis all`, that `plan` omits
    /// because `system` does not support it, and one that names the disk faults if only some work.
    pub fn notes(&self, system: &dyn System, plan: &Plan) -> Vec<String> {
        let capabilities = Capabilities::of(system, Some(plan.nodes)).ok();
        let capabilities = capabilities.as_ref();
        let has_disk_on_request = capabilities.and_then(Capabilities::disk_faults).is_some();
        let (store, mut skipped) = (as_given(&plan.store), self.skipped_faults(plan));
        let omits_disk = has_disk_on_request && skipped.0.remove(&FaultKind::Disk);
        let on_request = || {
            "--nemesis all: skipping disk, which not every store claims to survive; use --nemesis \
             disk to test it"
                .to_owned()
        };
        let has_no_faults = self.nemesis.is_none() && plan.faults.kinds().0.is_empty();
        let no_faults = || format!("no faults: {store} supports neither partitions nor kills");
        let tools = capabilities.map(|store| store.tools_needed_for(&skipped)).unwrap_or_default();
        let skipping =
            || format!("--nemesis all: skipping {skipped}, which {store} does not support{tools}");
        let disk = plan.faults.disk_faults().map(|disk| {
            let omitted = if disk.fills_disks {
                ""
            } else {
                "; full-disk needs root, e2fsprogs and loop devices"
            };
            format!("--nemesis disk: using {disk}{omitted}")
        });
        let notes = [
            has_no_faults.then(no_faults),
            (!skipped.0.is_empty()).then(skipping),
            omits_disk.then(on_request),
            disk,
        ];
        notes.into_iter().flatten().collect()
    }

    /// Returns the fault kinds that `--nemesis all` requested but `plan` omits, because the system
    /// does not support them.
    fn skipped_faults(&self, plan: &Plan) -> FaultKinds {
        let Some(Nemesis::Kinds(requested) | Nemesis::Upgrade(requested)) = &self.nemesis else {
            return FaultKinds::default();
        };
        FaultKinds(requested.0.difference(&plan.faults.kinds().0).copied().collect())
    }
}

/// Returns an operation's `timeout` in milliseconds, if it is in the permitted range.
///
/// # Errors
/// Names that range.
pub fn checked_timeout_ms(timeout: Duration) -> Result<u64, Unsuitable> {
    let (shortest, longest) = OPERATION_TIMEOUT_RANGE_MS;
    let checked =
        u64::try_from(timeout.as_millis()).ok().filter(|it| (shortest..=longest).contains(it));
    checked.ok_or_else(|| Unsuitable("--operation-timeout must be from 100ms to 10m".into()))
}

/// Returns a random seed that is short enough to type.
pub fn random_seed() -> u64 {
    rand::random_range(0..1_000_000)
}

/// Returns the `requested` fault kinds that the system supports. An unsupported kind is an error,
/// unless the user requested `all`.
fn supported_fault_kinds(
    capabilities: &Capabilities,
    requested: &FaultKinds,
) -> Result<FaultKinds, Unsuitable> {
    if requested.0.len() == FaultKind::ALL.len() {
        return Ok(capabilities.profile.faults.clone());
    }
    let profile = capabilities.profile_on_request();
    let (kinds, unsupported) = profile.split_faults(requested);
    if unsupported.0.is_empty() {
        return Ok(kinds);
    }
    let (name, possible) = (as_given(&profile.name), &profile.faults);
    let tools = capabilities.tools_needed_for(&unsupported);
    Err(Unsuitable(format!(
        "--nemesis {unsupported}: not supported by {name}, which supports {possible}{tools}"
    )))
}

/// Returns the cluster size, which is `nodes` or else the system's usual one, and the system's capabilities at
/// that size.
///
/// # Errors
/// When the system cannot run on that many nodes.
pub fn profile(system: &dyn System, nodes: Option<u16>) -> Result<(u16, Profile), Unsuitable> {
    let (range, usual) = system.nodes();
    let nodes = nodes.unwrap_or(usual);
    if !range.contains(&nodes) {
        let (lowest, highest) = range.into_inner();
        let sizes =
            if lowest == highest { format!("{lowest}") } else { format!("{lowest} to {highest}") };
        let name = system.name();
        return Err(Unsuitable(format!(
            "--nodes {nodes}: {} runs on {sizes} node(s)",
            as_given(&name)
        )));
    }
    let mut profile =
        system.profile(nodes).map_err(|error| Unsuitable(format!("--nodes: {error}")))?;
    if system.properties().hosting == Hosting::Sandbox && lacks_link_tools() {
        profile.faults.0.remove(&FaultKind::Link);
    }
    Ok((nodes, profile))
}

/// Returns the workload of a run of `system` that names none: its own, or else the first built-in
/// one that it supports and permits.
pub fn default_workload(system: &dyn System, profile: &Profile) -> Option<WorkloadName> {
    let is_possible = |workload: &WorkloadName| {
        profile.check_workload(*workload).is_ok() && system.permits(*workload).is_ok()
    };
    system
        .properties()
        .own_workloads
        .first()
        .copied()
        .or_else(|| WorkloadName::all().find(is_possible))
}

/// Looks up the workload named `text` among the system's custom workloads and the built-in ones.
///
/// # Errors
/// Fails if there is no such workload.
pub fn workload(system: &dyn System, text: &str) -> Result<WorkloadName, Unsuitable> {
    let named = || WorkloadName::among(&system.properties().own_workloads, text);
    Commands::parse_workload(text).map_or_else(named, Ok).map_err(|it| Unsuitable(it.to_string()))
}

/// Checks that `bug`, if given, can be planted in `system`.
///
/// # Errors
/// Fails if the system has no such bug.
pub fn check_bug(system: &dyn System, bug: Option<&str>) -> Result<(), Unsuitable> {
    let unknown = |error| Unsuitable(format!("--bug: {error}\nSee `rashomon list bugs`."));
    bug.map_or(Ok(()), |bug| system.check_bug(bug)).map_err(unknown)
}

/// Checks that a schedule fits a cluster of `nodes` nodes and ends within `time_limit`. Only
/// membership changes are checked for support here, because a stored plan may have other faults
/// that its run skips. [`Request::plan`] refuses those.
///
/// # Errors
/// Names the first step that does not fit.
pub fn check_schedule(
    schedule: &Schedule,
    profile: &Profile,
    nodes: u16,
    time_limit: Duration,
) -> Result<(), Unsuitable> {
    let unsuitable = |why: String| Unsuitable(format!("--schedule: {why}"));
    schedule.check(nodes).map_err(|error| unsuitable(error.to_string()))?;
    for step in schedule.steps() {
        let text = || schedule.step_with_names(step);
        if step.at > time_limit {
            return Err(unsuitable(format!("`{}` is scheduled after the time limit", text())));
        }
        let is_supported = match step.fault() {
            Some(Fault::Transfer(_)) => profile.hands_over || profile.changes_members,
            Some(fault) if fault.is_reconfiguration() => profile.changes_members,
            _ => true,
        };
        if !is_supported {
            return Err(unsuitable(format!(
                "`{}`: {} does not support membership changes",
                text(),
                as_given(&profile.name)
            )));
        }
    }
    Ok(())
}

impl Plan {
    /// Returns the plan with the system's full definition of its workload, and its names for the
    /// schedule's nodes. A plan read from a file has only the name and the model of a custom workload.
    ///
    /// # Errors
    /// Fails if the system does not define that workload, or lacks one of those nodes.
    pub(crate) fn resolved(&self, system: &dyn System) -> Result<Plan, Unsuitable> {
        let plan = self.with_nodes_of(system)?;
        let is_complete = self.workload.spelled_out_commands().is_some();
        let Some(custom) = self.workload.custom().filter(|_| !is_complete) else {
            return Ok(plan);
        };
        let found = system.properties().own_workloads.into_iter().find(|it| it.name == custom.name);
        let missing = || Unsuitable(format!("{} defines no workload {}", self.store, custom.name));
        let workload = found.ok_or_else(missing)?.with_model(&custom.model);
        Ok(Plan { workload: workload.with_outages(&custom.outages), ..plan })
    }

    fn check_workload_options(&self, system: &dyn System) -> Result<(), Unsuitable> {
        let Plan { workload, store, guarantees, .. } = &self.resolved(system)?;
        if workload.value_size().is_some() && !system.properties().pads_values {
            return Err(Unsuitable(format!(
                "--workload {workload}: the clients of {store} cannot pad values; `value-size` \
                 works only with etcd, NATS and store files"
            )));
        }
        if workload.custom().is_some_and(Custom::has_program) && !guarantees.linearizable {
            return Err(Unsuitable(format!(
                "the model of {workload} is an external program, which can check only \
                 linearizability, not {}",
                guarantees.names()
            )));
        }
        workload.commands().map_or(Ok(()), |commands| self.check_commands(commands, system))
    }

    fn check_commands(&self, commands: &Commands, system: &dyn System) -> Result<(), Unsuitable> {
        let flags = [("--roam", self.roam), ("--client-links", self.client_links)];
        if let Some((flag, _)) = flags.iter().find(|(_, is_set)| *is_set) {
            return Err(Unsuitable(format!(
                "{flag} does not apply to commands, which choose their nodes"
            )));
        }
        if system.properties().hosting == Hosting::Embedded {
            let store = as_given(&self.store);
            return Err(Unsuitable(format!("commands cannot reach the nodes of {store}")));
        }
        Outages::parse(self.workload.outages())
            .map_err(|why| Unsuitable(format!("--unavailable: {why}")))?;
        commands.check(self.workload.model).map_err(Unsuitable)
    }

    /// Checks that `system` can carry out this plan, which may come from a file.
    ///
    /// # Errors
    /// Names the first setting that the system does not support.
    pub fn validate(&self, system: &dyn System) -> Result<(), Unsuitable> {
        check_bug(system, self.bug.as_deref())?;
        let capabilities = Capabilities::of(system, Some(self.nodes))?;
        let profile = &capabilities.profile;
        profile.check_workload(self.workload)?;
        system.permits(self.workload)?;
        self.check_workload_options(system)?;
        let (lowest, highest) = RATE_RANGE;
        let is_idle = self.rate == 0.0 && self.operations.is_some();
        if !(lowest..=highest).contains(&self.rate) && !is_idle {
            return Err(Unsuitable(format!("--rate must be from {lowest} to {highest}")));
        }
        if !(0.0..=TIME_LIMIT_MAX.as_secs_f64()).contains(&self.time_limit_s) {
            return Err(Unsuitable("--time-limit must be at most a year".into()));
        }
        if self.concurrency == 0 {
            return Err(Unsuitable("--concurrency must be at least 1".into()));
        }
        match self.faults.explicit_schedule() {
            Some(steps) => {
                check_schedule(steps, profile, self.nodes, self.time_limit())?;
                capabilities.check_directives(steps)
            }
            None if self.faults.disk_faults().is_some() => {
                capabilities.profile_on_request().check_faults(&self.faults)
            }
            None => profile.check_faults(&self.faults),
        }
    }
}
