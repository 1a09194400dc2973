//! The systems that can be simulated: the built-in stores, and user-defined protocols.

use rashomon_builtin::profile;
use rashomon_builtin::settings::live_config;
use rashomon_builtin::settings::parse_store;
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::coordinator::probe::log::ProbeLog;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{Profile, Unsuitable};
use rashomon_nemesis::{FaultKind, FaultKinds};
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::tuning::{Conditions, TuningError, Visitor};
use rashomon_stores::internal::unknown_name::UnknownName;
use rashomon_stores::replica::Replica;
use rashomon_stores::witness::InvariantChecker;

use super::run::Run;
use crate::faults::churn;
use crate::faults::random_faults::RandomFault;
use crate::output::recorded::{RecordOptions, Recorded};
use crate::run::checkpoints::Checkpoints;
use crate::scenario::Scenario;
use crate::scenario::tuning::Tuning;

/// A system that scenarios can run against.
pub trait Simulated: Sync {
    /// Returns the capabilities of the system called `name` for a cluster of `nodes` nodes.
    ///
    /// # Errors
    /// If the system is unknown or does not support that cluster size.
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError>;

    /// Runs `scenario`, recording the output that `record` selects.
    ///
    /// # Errors
    /// If the scenario names an unknown store or bug.
    fn simulate(&self, scenario: &Scenario, record: RecordOptions) -> Result<Recorded, SimError>;

    /// Like [`Self::simulate`] with [`RecordOptions::NOTHING`], but may resume from a matching
    /// checkpoint.
    ///
    /// # Errors
    /// See [`Self::simulate`].
    fn resume(
        &self,
        scenario: &Scenario,
        _checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        self.simulate(scenario, RecordOptions::NOTHING)
    }

    /// Returns whether `rashomon sim --store` selects this system. If not, only the program that
    /// defines the system can repeat its runs.
    fn is_selectable(&self) -> bool {
        false
    }
}

/// A user-defined protocol to simulate: its node state machine, the node options and an invariant
/// checker. Every such type implements [`Simulated`].
pub trait Subject: Sync {
    /// The state machine that each node runs.
    type Core: Replica;
    /// The invariant checker. Use [`NoInvariants`](rashomon_stores::witness::NoInvariants) to check
    /// only the client history.
    type Witness: InvariantChecker<Self::Core>;

    /// Returns the options that every node starts with.
    fn options(&self) -> <Self::Core as Replica>::Options;

    /// Creates the invariant checker for one run.
    fn witness(&self) -> Self::Witness;

    /// Returns the system's capabilities. The default claims linearizability, has no known leader,
    /// and assumes that a retried operation may take effect twice.
    fn profile(&self, name: &str, _nodes: u16) -> Profile {
        let changes_members = Self::Core::changes_members();
        let is_supported = |kind: &FaultKind| *kind != FaultKind::Membership || changes_members;
        Profile {
            name: name.to_owned(),
            functions: &["read", "write", "cas", "get", "append", "add", "increment"],
            faults: FaultKinds(FaultKind::ALL.into_iter().filter(is_supported).collect()),
            guarantees: Guarantees::linearizable(),
            has_leader: false,
            changes_members,
            hands_over: Self::Core::hands_over(),
            retries_safe: false,
            survives_disk_loss: true,
            trusts_clocks: false,
        }
    }
}

impl<S: Subject> Simulated for S {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        Ok(Subject::profile(self, name, nodes))
    }

    fn simulate(&self, scenario: &Scenario, record: RecordOptions) -> Result<Recorded, SimError> {
        let profile = Subject::profile(self, &scenario.store, scenario.nodes);
        Ok(Run::new(scenario, &profile, self.options(), Some(self.witness()), record)
            .run_to_end(None))
    }

    fn resume(
        &self,
        scenario: &Scenario,
        checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        let profile = Subject::profile(self, &scenario.store, scenario.nodes);
        let run = Run::new(
            scenario,
            &profile,
            self.options(),
            Some(self.witness()),
            RecordOptions::NOTHING,
        );
        Ok(run.run_to_end(Some(checkpoints)))
    }
}

/// The built-in stores, selected by the store and bug names in the scenario.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stores;

impl Simulated for Stores {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        Ok(profile::profile(parse_store(Tuning::split(name).0)?, nodes)?)
    }

    fn simulate(&self, scenario: &Scenario, record: RecordOptions) -> Result<Recorded, SimError> {
        simulate_builtin(scenario, record, true, None)
    }

    fn resume(
        &self,
        scenario: &Scenario,
        checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        simulate_builtin(scenario, RecordOptions::NOTHING, true, Some(checkpoints))
    }

    fn is_selectable(&self) -> bool {
        true
    }
}

/// The built-in stores without invariant checks, so that only the client history is checked.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoresWithoutInvariants;

impl Simulated for StoresWithoutInvariants {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        Stores.profile(name, nodes)
    }

    fn simulate(&self, scenario: &Scenario, record: RecordOptions) -> Result<Recorded, SimError> {
        simulate_builtin(scenario, record, false, None)
    }

    fn resume(
        &self,
        scenario: &Scenario,
        checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        simulate_builtin(scenario, RecordOptions::NOTHING, false, Some(checkpoints))
    }

    fn is_selectable(&self) -> bool {
        true
    }
}

fn simulate_builtin(
    scenario: &Scenario,
    record: RecordOptions,
    check_invariants: bool,
    checkpoints: Option<&mut Checkpoints>,
) -> Result<Recorded, SimError> {
    let profile = Stores.profile(&scenario.store, scenario.nodes)?;
    let visitor = RunVisitor { scenario, profile: &profile, record, check_invariants, checkpoints };
    visit_store(scenario, Tuning::split(&scenario.store).1, visitor)
}

/// Calls `visitor` with the options that `tuning` gives to the nodes of `scenario`.
fn visit_store<V: Visitor>(
    scenario: &Scenario,
    tuning: Tuning,
    visitor: V,
) -> Result<V::Output, SimError> {
    let mut store = parse_store(Tuning::split(&scenario.store).0)?;
    if tuning == Tuning::Default {
        return Ok(live_config(store, scenario.bug.as_deref()).visit(visitor)?);
    }
    if let (Store::Raft(settings), Tuning::Unmarked) = (&mut store, tuning) {
        settings.election = None;
    }
    let conditions = Conditions {
        nodes: scenario.nodes,
        bug: scenario.bug.as_deref(),
        changes_members: churn::changes_members(&scenario.schedule),
        drift_ppm: scenario.environment.drift_ppm,
        // With bit rot, a minority may lose its disks permanently, so the store must use quorums
        // that survive that.
        loses_disks: scenario.environment.every.interval(RandomFault::BitRot).is_some(),
        timeout: scenario.operation_timeout,
        bulk: scenario.values.relative_size(),
        small_limits: scenario.small_limits.then(|| scenario.operations.clients().into()),
    };
    Ok(store.visit(&conditions, &mut stream(scenario.seed, Stream::Tuning), visitor)?)
}

/// Lists the options of a built-in store in which `scenario` differs from a live run.
pub(crate) fn chosen_settings(scenario: &Scenario) -> Result<Vec<String>, SimError> {
    let live = visit_store(scenario, Tuning::Default, OptionList)?;
    let mut chosen = visit_store(scenario, Tuning::split(&scenario.store).1, OptionList)?;
    chosen.retain(|option| !live.contains(option));
    Ok(chosen)
}

/// A visitor that lists a store's options as `name=value`. It reads their `Debug` output, so that it
/// cannot miss one.
struct OptionList;

impl Visitor for OptionList {
    type Output = Vec<String>;

    fn visit<R: Replica, W: InvariantChecker<R>>(self, options: R::Options, _: W) -> Vec<String> {
        let text = format!("{options:?}").replace("Some(", "").replace([')', '}'], "");
        let text = text.replace(&usize::MAX.to_string(), "unlimited").replace(": ", "=");
        text.split([',', '{']).map(|option| option.trim().to_owned()).collect()
    }
}

/// A visitor that runs a scenario with the node implementation of the selected built-in store.
struct RunVisitor<'a> {
    scenario: &'a Scenario,
    profile: &'a Profile,
    record: RecordOptions,
    check_invariants: bool,
    checkpoints: Option<&'a mut Checkpoints>,
}

impl Visitor for RunVisitor<'_> {
    type Output = Recorded;

    fn visit<R: Replica, W: InvariantChecker<R>>(
        self,
        options: R::Options,
        checker: W,
    ) -> Recorded {
        let RunVisitor { scenario, profile, record, check_invariants, checkpoints } = self;
        let checker = check_invariants.then_some(checker);
        Run::<R, W>::new(scenario, profile, options, checker, record).run_to_end(checkpoints)
    }
}

/// Simulates `plan`, which has scripted operations, with a probe of how long writes take to appear.
/// The probe changes the execution, so nothing else of this run is used.
///
/// # Errors
/// If the plan names an unknown store.
pub fn probe_plan(plan: &Plan, tuning: Tuning) -> Result<Option<ProbeLog>, SimError> {
    let scenario = &Scenario { store: tuning.mark(&plan.store), ..Scenario::from_plan(plan) };
    let profile = &Stores.profile(&scenario.store, scenario.nodes)?;
    visit_store(scenario, tuning, ProbeVisitor { scenario, profile })
}

/// A visitor that probes a scenario with the node implementation of the selected built-in store.
struct ProbeVisitor<'a> {
    scenario: &'a Scenario,
    profile: &'a Profile,
}

impl Visitor for ProbeVisitor<'_> {
    type Output = Option<ProbeLog>;

    fn visit<R: Replica, W: InvariantChecker<R>>(self, options: R::Options, _: W) -> Self::Output {
        Run::<R, W>::new(self.scenario, self.profile, options, None, RecordOptions::NOTHING).probe()
    }
}

/// The reason why a scenario could not be simulated.
#[derive(Debug, thiserror::Error)]
pub enum SimError {
    /// The store is unknown.
    #[error(transparent)]
    Unknown(#[from] UnknownName),
    /// The store does not support the scenario's settings.
    #[error(transparent)]
    Unsuitable(#[from] Unsuitable),
    /// The store does not have the planted bug, or does not support the cluster size.
    #[error(transparent)]
    Tuning(#[from] TuningError),
}
