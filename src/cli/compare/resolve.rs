//! Turns the arguments of `rashomon compare` into a plan. A comparison that is continued keeps its settings.

use std::iter::zip;
use std::time::Duration;

use anyhow::{anyhow, bail};
use rashomon_campaign::internal::options::Expectation;
use rashomon_checker::consistency::Clocks;
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::planning::request;
use rashomon_harness::internal::planning::request::{Nemesis, check_schedule, checked_timeout_ms};
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan, Schedule};
use rashomon_search::campaign::basis::Basis;
use rashomon_search::campaign::log::LogError;
use rashomon_search::campaign::plan::{Plan as CampaignPlan, Shard};
use rashomon_search::comparison::measured_run::RunKind;
use rashomon_search::comparison::plan::{Mode, SPARE_CLIENTS, SharedPlan};
use rashomon_search::comparison::summary::Candidate;

use super::CompareArguments;
use super::fixed_options::{inherit_options, option_words, seeds};
use crate::cli::shared::system::SelectedStore;
use crate::compare::setup::{ComparedStore, Setup};

/// What one command runs.
pub(super) struct Resolved {
    /// The whole comparison, which may have further stores from earlier commands.
    pub(super) setup: Setup,
    pub(super) stores: Vec<ResolvedStore>,
    /// Whether each run is followed by a contention run and a run with deletes, which have their own
    /// operations and faults.
    pub(super) has_challenges: bool,
    pub(super) recovery_timeout: Option<Duration>,
    /// The value of `--schedule`.
    schedule: Option<Schedule>,
}

/// A store that this command runs.
pub(super) struct ResolvedStore {
    pub(super) selected: SelectedStore,
    pub(super) candidate: Candidate,
    pub(super) capabilities: Capabilities,
    pub(super) entry: ComparedStore,
}

const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(15);
/// Maximum number of operations in a run, whose history must fit into memory to be measured.
const OPERATIONS_MAX: f64 = 10e6;
/// The number of nodes, if all stores support it.
const DEFAULT_NODES: u16 = 5;

/// Returns the cluster size closest to [`DEFAULT_NODES`] that all replicated `stores` support.
fn common_size(stores: &[SelectedStore]) -> anyhow::Result<u16> {
    let sizes_of = |store: &SelectedStore| match store.0.nodes() {
        (_, usual) if store.0.properties().keeps_size => usual..=usual,
        (sizes, _) => sizes,
    };
    let all = stores.iter().map(|store| (store, sizes_of(store)));
    let replicated: Vec<_> = all.filter(|(_, sizes)| *sizes.end() > 1).collect();
    let most_needed = replicated.iter().max_by_key(|(_, sizes)| sizes.start());
    let least_allowed = replicated.iter().min_by_key(|(_, sizes)| sizes.end());
    let Some(((large, needed), (small, allowed))) = most_needed.zip(least_allowed) else {
        return Ok(DEFAULT_NODES);
    };
    let (needed, allowed) = (*needed.start(), *allowed.end());
    if needed > allowed {
        bail!(
            "{large} needs {needed} nodes, but {small} runs with {allowed}: give both stores the \
             same number, with `count` in a store file or with --nodes"
        );
    }
    Ok(DEFAULT_NODES.clamp(needed, allowed))
}

/// Returns the requested workload, or else the first that all stores support.
fn common_workload(
    requested: Option<&String>,
    stores: &[SelectedStore],
    candidates: &[Candidate],
) -> anyhow::Result<WorkloadName> {
    let resolve = |name: &str| {
        let mut workloads = Vec::new();
        for (store, candidate) in stores.iter().zip(candidates) {
            let workload = request::workload(&*store.0, name)?;
            candidate.profile.check_workload(workload)?;
            store.0.permits(workload)?;
            workloads.push(workload);
        }
        match workloads[0] {
            first if first.commands().is_some() => Err(anyhow!(
                "compare measures operations, so it cannot run commands; use `rashomon campaign`"
            )),
            first if workloads.iter().any(|it| *it != first) => {
                Err(anyhow!("the stores define the workload {name} with different models"))
            }
            first => anyhow::Ok(first),
        }
    };
    let names = stores[0].0.properties().own_workloads.into_iter().map(|it| it.name);
    let mut names = WorkloadName::all().map(|it| it.name).chain(names);
    match requested {
        Some(name) => resolve(name),
        None => names
            .find_map(|it| resolve(it).ok())
            .map_or_else(|| resolve(WorkloadName::default().name), Ok),
    }
}

fn resolve(arguments: &CompareArguments, earlier: Option<&Setup>) -> anyhow::Result<Resolved> {
    let mut options = arguments.options.clone();
    options.split_stores();
    options.store.splice(..0, arguments.stores.iter().cloned());
    if let Some(earlier) = earlier {
        inherit_options(&mut options, earlier)?;
        options.sim |= earlier.manner == Mode::Sim && !arguments.live;
    }
    if options.store.is_empty() {
        options.store = match earlier {
            Some(earlier) => earlier.stores.iter().map(|store| store.name.clone()).collect(),
            None => vec!["raft".into(), "eventual".into()],
        };
    }
    let stores = options.stores()?;
    let nodes = options.plan.nodes.map_or_else(|| common_size(&stores), Ok)?;
    let (mut candidates, mut capabilities): (Vec<Candidate>, Vec<_>) = Default::default();
    for selected in &stores {
        let name = selected.to_string();
        if candidates.iter().any(|known| known.profile.name == name) {
            bail!("the store {name} is listed twice");
        }
        let is_single_node = *selected.0.nodes().0.end() == 1;
        let store = Capabilities::of(&*selected.0, (!is_single_node).then_some(nodes))?;
        let is_for_all = options.plan.expect.iter().any(|expectation| expectation.store.is_none());
        // Of two expectations for one store, the first applies.
        let before = earlier.filter(|_| !is_for_all).and_then(|it| it.store(&name)?.expect.clone());
        if let Some(guarantees) = before {
            options.plan.expect.push(Expectation { store: Some(name), guarantees });
        }
        let expect = options.expectation(selected)?;
        candidates.push(Candidate {
            profile: store.profile.clone(),
            nodes: store.nodes,
            expect,
            client_programs: None,
        });
        capabilities.push(store);
    }
    Capabilities::check_together(&capabilities)?;
    let workload = common_workload(options.plan.workload.first(), &stores, &candidates)?;
    let schedule = options.plan.schedule.take().map(|steps| steps.for_all_stores()).transpose()?;
    let has_challenges = schedule.is_none() && workload.is_default();
    options.plan.workload.resize(1, workload.name.to_owned());
    let time = *options.plan.time_limit.get_or_insert(DEFAULT_TIME_LIMIT);
    let request = options.request(&stores[0])?;
    if !(Duration::from_secs(1)..=Duration::from_secs(3600)).contains(&time) {
        bail!("--time-limit must be between 1s and 1h");
    }
    let (seed, runs) = seeds(arguments, earlier.map(|earlier| &earlier.plan))?;
    if let (Some(schedule), Some(largest)) =
        (&schedule, candidates.iter().max_by_key(|it| it.nodes))
    {
        check_schedule(schedule, &largest.profile, largest.nodes, time)?;
        if options.sim {
            schedule.check_simulated().map_err(|why| anyhow!("--schedule: {why}"))?;
        }
        capabilities.iter().try_for_each(|store| store.check_directives(schedule))?;
        Capabilities::check_faults_of_any(&capabilities, schedule)?;
    }
    let mut nemesis = match request.nemesis {
        Some(Nemesis::Kinds(kinds)) => kinds,
        Some(Nemesis::Upgrade(_)) => bail!("--nemesis upgrade does not apply to `compare`"),
        Some(_) => bail!("--nemesis swarm does not apply to `compare`; name the kinds"),
        None => FaultKinds([FaultKind::Partition].into()),
    };
    if nemesis.0.len() == FaultKind::ALL.len() {
        nemesis.0.remove(&FaultKind::Membership);
    }
    if nemesis.0.contains(&FaultKind::Membership) {
        bail!("--nemesis membership: compare does not support membership changes");
    }
    // Partitions are the default, and a store without links runs the default without faults.
    let is_supported = |kind: &&FaultKind| {
        **kind == FaultKind::Partition
            || capabilities.iter().any(|it| it.why_unsupported(&kind.leader_fault()).is_none())
            || **kind == FaultKind::Disk && capabilities.iter().any(Capabilities::can_trace)
    };
    // The command that repeats `--nemesis all` lists every kind except membership.
    let is_requested = schedule.is_none() && nemesis.0.len() < FaultKind::ALL.len() - 1;
    if let Some(kind) = nemesis.0.iter().find(|kind| is_requested && !is_supported(kind)) {
        bail!("--nemesis {}: not supported by any of the stores", kind.name());
    }
    let timeouts =
        stores.iter().map(|store| store.0.properties().operation_timeout.as_millis() as u64);
    let longest = timeouts.fold(Plan::OPERATION_TIMEOUT_MS, u64::max);
    let random = FaultPlan::Drawn { kinds: nemesis.clone(), swarm: false, seed: 0, time, nodes };
    let timed = random.schedule_at(request.nemesis_interval).map_err(anyhow::Error::msg)?;
    let mut shared = SharedPlan {
        workload,
        nemesis,
        schedule: schedule.clone().or(timed),
        roam: request.roam,
        nodes,
        concurrency: request.concurrency,
        spare_clients: SPARE_CLIENTS,
        rate: request.rate,
        full_rate: Some(request.rate),
        time_limit_s: time.as_secs_f64(),
        operation_timeout_ms: request.operation_timeout.map_or(Ok(longest), checked_timeout_ms)?,
        seed,
        runs,
    };
    for (store, candidate) in stores.iter().zip(&mut candidates) {
        // The store's own workload runs in a closed loop, without a pool.
        if store.0.properties().has_client_processes && workload.custom().is_none() {
            let pool = options.plan.concurrency.unwrap_or(shared.program_pool());
            candidate.client_programs = Some(pool);
            if options.plan.rate.is_none() {
                shared.rate = shared.rate.min(shared.rate_sustained_by(pool));
            }
        }
    }
    if let Some(earlier) = earlier.filter(|_| options.plan.rate.is_none()) {
        shared.rate = earlier.plan.rate;
    }
    if shared.rate * shared.time_limit_s > OPERATIONS_MAX {
        bail!(
            "a run of a comparison has at most {OPERATIONS_MAX} operations; lower --rate or --time-limit"
        );
    }

    let mut setup = Setup {
        manner: if options.sim { Mode::Sim } else { Mode::Live },
        options: option_words(&shared, &options.plan, schedule.as_ref()),
        plan: shared,
        stores: earlier.map_or(Vec::new(), |earlier| earlier.stores.clone()),
    };
    let named = stores.iter().zip(&candidates);
    setup.add_stores(named.map(|(store, it)| (store.to_string(), it.expect.clone())).collect());
    let mut resolved_stores = Vec::new();
    for (selected, (candidate, capabilities)) in
        stores.into_iter().zip(zip(candidates, capabilities))
    {
        let entry = setup.store(&selected.to_string()).expect("the store was just added").clone();
        resolved_stores.push(ResolvedStore { selected, candidate, capabilities, entry });
    }
    let recovery_timeout = options.plan.recovery.timeout;
    Ok(Resolved { setup, stores: resolved_stores, has_challenges, recovery_timeout, schedule })
}

impl Resolved {
    pub(super) fn of(arguments: &CompareArguments) -> anyhow::Result<Self> {
        let Some(directory) = arguments.continued()? else { return resolve(arguments, None) };
        let earlier = Setup::read(directory)?;
        let resolved = resolve(arguments, Some(&earlier))?;
        let setup = &resolved.setup;
        if (setup.manner, &setup.options) != (earlier.manner, &earlier.options) {
            let commands = [earlier.command(), setup.command()];
            return Err(LogError::Other { directory: directory.to_owned(), commands }.into());
        }
        Ok(resolved)
    }

    /// Prints how the runs differ from what the user may expect.
    pub(super) fn print_notes(&self, arguments: &CompareArguments) {
        let (options, shared) = (&arguments.options.plan, &self.setup.plan);
        if self.schedule.is_some() && options.nemesis.iter().any(|kinds| kinds != "none") {
            print_stderr!("warning: --nemesis does not apply to `compare` with a --schedule");
        }
        if options.concurrency.is_some() && shared.full_rate != Some(shared.rate) {
            print_stderr!(
                "note: the rate is only {} per second, because --concurrency limits the client programs; set --rate for another",
                shared.rate
            );
        }
        for ResolvedStore { selected, candidate, capabilities, .. } in &self.stores {
            let mut notes = selected.0.properties().setup_notes;
            if let Some(sustained) =
                candidate.client_programs.map(|pool| shared.rate_sustained_by(pool))
                && options.rate.is_none()
                && sustained < shared.rate
            {
                notes.push(format!(
                    "this comparison's rate is {}, but its client programs sustain only {sustained} if \
                     requests time out; if an availability is missing, start a new comparison",
                    shared.rate
                ));
            }
            // A live run reports these notes as its warnings.
            if self.setup.manner == Mode::Sim {
                let of_plan = capabilities.notes(&shared.plan_of(candidate, shared.seed));
                notes.extend(of_plan.into_iter().filter(Note::is_warning).map(|note| note.text));
            }
            if let Some(Err(error)) = self.schedule.as_ref().map(|it| it.check(capabilities.nodes))
            {
                notes.push(format!("some scheduled faults are not tested: {error}"));
            }
            notes.iter().for_each(|note| print_stderr!("note: {selected}: {note}"));
        }
    }

    /// Returns the campaign of this command's stores, of which it runs `shard`.
    pub(super) fn campaign_plan(&self, shard: Shard) -> CampaignPlan {
        let Setup { manner, plan, .. } = &self.setup;
        CampaignPlan {
            schema: CampaignPlan::SCHEMA,
            manner: *manner,
            parts: self.stores.iter().map(|store| self.setup.part_of(&store.entry)).collect(),
            first: plan.seed,
            last: plan.seed + (plan.runs - 1),
            repeat: 1,
            shards: shard.count,
        }
    }

    /// Returns what the runs of each store depend on.
    pub(super) fn bases(&self) -> Vec<Basis> {
        let workloads = [self.setup.plan.workload];
        let basis = |store: &ResolvedStore| {
            let live =
                (self.setup.manner == Mode::Live).then_some((&*store.selected.0, &workloads[..]));
            Basis::of(&self.setup.part_of(&store.entry), live, None)
        };
        self.stores.iter().map(basis).collect()
    }

    /// Returns the live runs that follow the measured one, for the store at `index`.
    pub(super) fn further_plans(&self, index: usize, seed: u64) -> Vec<(RunKind, Plan)> {
        if !self.has_challenges {
            return Vec::new();
        }
        let ResolvedStore { selected, candidate, capabilities, .. } = &self.stores[index];
        let shared = &self.setup.plan;
        let contention = shared.contention_plan_of(candidate, capabilities, seed);
        let mut plans = vec![(RunKind::Contention, contention)];
        let properties = selected.0.properties();
        if let Some(mut plan) = shared.deletion_plan_of(candidate, capabilities, seed)
            && !properties.unsuited_to_hunts.contains(&plan.workload.name)
            && selected.0.permits(plan.workload).is_ok()
        {
            if properties.has_unstated_clocks {
                // The store may keep concurrent values, of which a delete reveals an older one.
                plan.guarantees.clocks = Clocks::Unknown;
            }
            plans.push((RunKind::Deletion, plan));
        }
        plans
    }
}
