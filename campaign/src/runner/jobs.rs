//! The jobs of a campaign: one for each supported combination of store, workload and fault kinds. A
//! job is equivalent to a `rashomon test` or `rashomon sim` command, run once per seed.

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::planning::request::{Nemesis, Request};
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::System;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::draft::Draft;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{FaultKind, FaultPlan, NodeFault};
use rashomon_search::campaign::basis::Basis;
use rashomon_search::campaign::log::Loaded;
use rashomon_search::campaign::plan::{Part, Plan as Campaign};
use rashomon_search::comparison::plan::Mode;
use rashomon_search::hunt::scheduler::Hunter;
use rashomon_search::hunt::walk::library::Library;
use rashomon_search::hunt::walk::simulated::SimulatedRun;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::Cell;

use super::Environment;
use super::limits::{CampaignLimits, jobs_within_file_limit};
use super::repeated::RepeatedPlan;
use super::simulated::SimulatedJob;

/// One combination of store, workload and faults, which is run once per seed.
pub struct Job {
    /// The job's entry in the campaign plan: its store, workload and faults, and the equivalent
    /// command.
    pub part: Part,
    /// Whether the job's runs are simulated or use real processes, and their settings.
    pub work: JobKind,
}

impl Job {
    /// Returns what the runs of a campaign's job depend on.
    pub(crate) fn basis(&self, recovery_timeout: Option<Duration>) -> Basis {
        let store = match &self.work {
            JobKind::Live(store, request) => Some((&**store, request.workload.as_slice())),
            _ => None,
        };
        Basis::of(&self.part, store, recovery_timeout)
    }

    /// Returns whether the job's store is a Rust library in virtual time.
    pub(crate) fn has_virtual_time(&self) -> bool {
        matches!(&self.work, JobKind::Live(store, _) if store.properties().has_virtual_time)
    }
}

/// Makes the run of a cell with a seed, and returns its line of the log.
pub type RunSeed = dyn Fn(&Cell, u64) -> Line + Send + Sync;

/// Makes the runs of a compared store with a seed, and returns their line of the log, if they have one.
pub type CompareSeed = dyn Fn(u64, &Environment<'_>) -> Option<Line> + Send + Sync;

/// The way a job's runs are executed.
pub enum JobKind {
    /// Runs in the simulator.
    Sim(Box<dyn SimulatedJob>),
    /// Simulated runs that this function makes and checks in its own way, and that have no reports.
    Custom(Box<RunSeed>),
    /// Runs on real processes.
    Live(Arc<dyn System>, Box<Request>),
    /// Runs of one plan on real processes.
    Repeated(Box<RepeatedPlan>),
    /// Runs on real processes, with a workload and faults that `rashomon hunt` chooses for each
    /// seed.
    Hunt(Box<Hunter>),
    /// One store of a comparison, which has several runs for each seed.
    Compared(Box<CompareSeed>),
}

/// A combination that cannot be run.
pub struct Rejected {
    /// The store, as the user named it.
    pub store: String,
    /// The workload's name.
    pub workload: String,
    /// Why the store cannot run it.
    pub error: anyhow::Error,
}

/// Returns a message for each `rejected` combination, which the campaign of `jobs` skips. If the
/// user asked for all workloads, there are no messages.
///
/// # Errors
/// Fails if a store, or a workload that the user named, has no job at all.
pub fn skip_rejected(
    jobs: &[Job],
    mut rejected: Vec<Rejected>,
    is_all_workloads: bool,
) -> anyhow::Result<Vec<String>> {
    let is_run = |Rejected { store, workload, .. }: &Rejected| {
        let mut cells = jobs.iter().map(|job| &job.part.cell);
        cells.clone().any(|cell| cell.store == *store)
            && (is_all_workloads || cells.any(|cell| cell.workload == *workload))
    };
    let describe = |Rejected { store, workload, error }: Rejected| {
        format!("skipped {store} with {workload}: {error}")
    };
    match rejected.iter().position(|combination| !is_run(combination)) {
        Some(never_run) => Err(rejected.swap_remove(never_run).error),
        None if is_all_workloads => Ok(Vec::new()),
        None => Ok(rejected.into_iter().map(describe).collect()),
    }
}

/// The value of `--nemesis` for every kind of fault.
pub const ALL_FAULTS: &str = "all";
/// The value of `--nemesis` for no faults.
pub const NO_FAULTS: &str = "none";
/// The name of a job's faults if it has a schedule.
pub const SCHEDULE: &str = "schedule";

/// Returns whether `directory` holds a simulated campaign with the faults `all`: instead of `walk`,
/// or in addition to its schedule. Resuming it without `--nemesis` keeps them.
pub fn has_all_faults_by_default(directory: &Path, has_schedule: bool) -> bool {
    // An unreadable plan is reported when the campaign is opened.
    let Ok(Campaign { manner: Mode::Sim, parts, .. }) = Loaded::plan_in(directory) else {
        return false;
    };
    let with = |faults: &str| parts.iter().find(|part| part.cell.faults == faults);
    match has_schedule {
        true => with(SCHEDULE).is_some_and(|part| !part.command.contains("--nemesis none")),
        false => with(ALL_FAULTS).is_some() && with(Cell::WALK).is_none(),
    }
}

/// Returns whether the runs of `request` need real volumes. A power loss is simulated even for
/// root, but a full disk is not.
pub fn needs_disks(request: &Request) -> bool {
    let fills_disk =
        |step: &Step| matches!(step.fault(), Some(Fault::Node(NodeFault::FullDisk, _)));
    match &request.nemesis {
        Some(Nemesis::Schedule(schedule)) => schedule.steps().iter().any(fills_disk),
        Some(Nemesis::Kinds(kinds) | Nemesis::Upgrade(kinds)) => {
            let is_all = kinds.0.len() == FaultKind::ALL.len();
            !is_all && kinds.0.contains(&FaultKind::Disk)
        }
        _ => false,
    }
}

/// Lowers `concurrent`, the number of concurrent runs, to what the stores of `jobs` and the limit of
/// open files allow. Returns a note for each default that a store cannot meet.
pub(crate) fn fit_to_stores(
    jobs: &[Job],
    concurrent: &mut Option<NonZeroU16>,
) -> anyhow::Result<Vec<String>> {
    let (mut notes, mut stores, requested) = (BTreeSet::new(), Vec::new(), *concurrent);
    for job in jobs {
        let JobKind::Live(store, request) = &job.work else { continue };
        let plan = build_live_run_plan(&**store, request, 0)?;
        let capabilities = Capabilities::of(&**store, Some(plan.nodes))?;
        if let Some((limit, note)) = capabilities.job_limit(requested)? {
            *concurrent = Some(limit);
            notes.insert(note);
        }
        let fitting = jobs_within_file_limit(plan.nodes, plan.concurrency);
        let default = CampaignLimits::for_campaign(Mode::Live).jobs;
        if requested.is_none() && fitting < concurrent.map_or(default, |jobs| jobs.get().into()) {
            *concurrent = u16::try_from(fitting).ok().and_then(NonZeroU16::new);
            notes.insert(
                "fewer runs at once, to stay within the limit of open files (`ulimit -n`)".into(),
            );
        }
        notes.extend(request.notes(&**store, &plan));
        let name = as_given(&plan.store);
        notes.extend(store.properties().setup_notes.iter().map(|note| format!("{name}: {note}")));
        stores.push(capabilities);
    }
    Capabilities::check_together(&stores)?;
    Ok(notes.iter().map(|note| format!("note: {note}")).collect())
}

/// Builds the plan of a run on real processes, for `seed`.
pub fn build_live_run_plan(
    store: &dyn System,
    request: &Request,
    seed: u64,
) -> anyhow::Result<Plan> {
    let mut request = request.clone();
    request.seed = Some(seed);
    let mut plan = request.plan(store)?;
    if is_walk(store, &request) {
        let profile = store.profile(plan.nodes)?;
        let run = SimulatedRun {
            profile: &profile,
            nodes: plan.nodes,
            kinds: &profile.faults,
            election_time: store.properties().election_time,
            writes: (plan.rate * plan.time_limit_s / 2.0) as u64,
            time_limit: plan.time_limit(),
        };
        let properties = store.properties();
        let library = Library {
            survives_minority: plan.nodes <= properties.survives_minority_of,
            admin_actions: properties.admin_actions,
        };
        let lines = library.walk(&run, &mut stream(seed, Stream::LinkFault));
        let schedule = Draft::new(seed, lines).expand();
        plan.faults = FaultPlan::Given(schedule.context("--time-limit is too long for a walk")?);
    }
    Ok(plan)
}

/// Returns the name of the faults of `request`, whose runs have plans like `plan`.
pub fn name_of_faults(store: &dyn System, request: &Request, plan: &Plan) -> String {
    if is_walk(store, request) { Cell::WALK.to_owned() } else { plan.faults.kinds().to_string() }
}

/// Returns whether the faults are a random walk, which is the default in virtual time.
fn is_walk(store: &dyn System, request: &Request) -> bool {
    store.properties().has_virtual_time
        && request.nemesis.is_none()
        && request.nemesis_interval.is_none()
}
