//! What can be simulated: the project's own stores by name, and any core that somebody brings.

use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::streams::{Stream, stream};
use rashomon_harness::system::{Profile, Unsuitable};
use rashomon_nemesis::{FaultKind, FaultKinds};
use rashomon_stores::catalogue::{Store, UnknownName};
use rashomon_stores::replica::Replica;
use rashomon_stores::tuning::{Conditions, TuningError, Visitor};
use rashomon_stores::witness::{NoWitness, Witness};
use rashomon_systems::builtin;

use super::checkpoints::Checkpoints;
use super::random_faults::RandomFault;
use super::run::{RecordOptions, Recorded, Run};
use super::{Scenario, churn};

/// What scenarios are run against.
pub trait Simulated: Sync {
    /// What a system of this name can do on so many nodes.
    ///
    /// # Errors
    /// When there is no such system, or it cannot run on so many nodes.
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError>;

    /// Runs a scenario, and tells of it what is asked for.
    ///
    /// # Errors
    /// When the scenario asks for a store or a bug that there is none of.
    fn simulate(&self, scenario: &Scenario, told: RecordOptions) -> Result<Recorded, SimError>;

    /// The same with nothing told, from a checkpoint if there is one that fits.
    ///
    /// # Errors
    /// As [`Self::simulate`].
    fn resume(
        &self,
        scenario: &Scenario,
        _checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        self.simulate(scenario, RecordOptions::NOTHING)
    }
}

/// A core to be simulated: how its nodes are set up, and what watches them. Every subject is
/// [`Simulated`].
pub trait Subject: Sync {
    /// The core.
    type Core: Replica;
    /// What watches; [`NoWitness`] if the verdict on what clients saw is enough.
    type Witness: Witness<Self::Core>;

    /// The settings of every node.
    fn options(&self) -> <Self::Core as Replica>::Options;

    /// The witness of one run.
    fn witness(&self) -> Self::Witness;

    /// What it can do. By default it is linearizable, nobody knows which node leads, and an operation that
    /// is sent again may take effect twice.
    fn profile(&self, name: &str, _nodes: u16) -> Profile {
        let changes_members = Self::Core::changes_members();
        let can_have = |kind: &FaultKind| *kind != FaultKind::Membership || changes_members;
        Profile {
            name: name.to_owned(),
            functions: &["read", "write", "cas", "get", "append", "add", "increment"],
            faults: FaultKinds(FaultKind::ALL.into_iter().filter(can_have).collect()),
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

    fn simulate(&self, scenario: &Scenario, told: RecordOptions) -> Result<Recorded, SimError> {
        let profile = Subject::profile(self, &scenario.store, scenario.nodes);
        Ok(Run::new(scenario, &profile, self.options(), self.witness(), told).complete(None))
    }

    fn resume(
        &self,
        scenario: &Scenario,
        checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        let profile = Subject::profile(self, &scenario.store, scenario.nodes);
        let run =
            Run::new(scenario, &profile, self.options(), self.witness(), RecordOptions::NOTHING);
        Ok(run.complete(Some(checkpoints)))
    }
}

/// The stores of the catalogue, by their names and the names of their bugs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stores;

impl Simulated for Stores {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        Ok(builtin::profile(name.parse()?, nodes)?)
    }

    fn simulate(&self, scenario: &Scenario, told: RecordOptions) -> Result<Recorded, SimError> {
        simulate(scenario, told, true, None)
    }

    fn resume(
        &self,
        scenario: &Scenario,
        checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        simulate(scenario, RecordOptions::NOTHING, true, Some(checkpoints))
    }
}

/// The same stores with nothing that watches from inside: for the verdict on what clients saw alone.
#[derive(Clone, Copy, Debug, Default)]
pub struct Unwatched;

impl Simulated for Unwatched {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        Stores.profile(name, nodes)
    }

    fn simulate(&self, scenario: &Scenario, told: RecordOptions) -> Result<Recorded, SimError> {
        simulate(scenario, told, false, None)
    }

    fn resume(
        &self,
        scenario: &Scenario,
        checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        simulate(scenario, RecordOptions::NOTHING, false, Some(checkpoints))
    }
}

fn simulate(
    scenario: &Scenario,
    told: RecordOptions,
    watched: bool,
    checkpoints: Option<&mut Checkpoints>,
) -> Result<Recorded, SimError> {
    let store: Store = scenario.store.parse()?;
    let profile = builtin::profile(store, scenario.nodes)?;
    let conditions = Conditions {
        nodes: scenario.nodes,
        bug: scenario.bug.as_deref(),
        changes_members: churn::changes_members(&scenario.schedule),
        drift_ppm: scenario.climate.drift_ppm,
        // A quorum must be left when a minority has lost its disks for good.
        loses_disks: scenario.climate.every.every(RandomFault::BitRot).is_some(),
        timeout: scenario.operation_timeout,
        bulk: scenario.values.bulk(),
        small_limits: scenario.small_limits.then(|| scenario.operations.clients().into()),
    };
    let visitor = Simulate { scenario, profile: &profile, told, watched, checkpoints };
    Ok(store.visit(&conditions, &mut stream(scenario.seed, Stream::Tuning), visitor)?)
}

/// Runs a scenario with whichever core it is given.
struct Simulate<'a> {
    scenario: &'a Scenario,
    profile: &'a Profile,
    told: RecordOptions,
    watched: bool,
    checkpoints: Option<&'a mut Checkpoints>,
}

impl Visitor for Simulate<'_> {
    type Output = Recorded;

    fn visit<R: Replica, W: Witness<R>>(self, options: R::Options, witness: W) -> Recorded {
        let Simulate { scenario, profile, told, watched, checkpoints } = self;
        if watched {
            Run::<R, W>::new(scenario, profile, options, witness, told).complete(checkpoints)
        } else {
            Run::<R, NoWitness>::new(scenario, profile, options, NoWitness, told)
                .complete(checkpoints)
        }
    }
}

/// Why a run could not be simulated to its end.
#[derive(Debug, thiserror::Error)]
pub enum SimError {
    /// There is no such store.
    #[error(transparent)]
    Unknown(#[from] UnknownName),
    /// It cannot run as the scenario asks.
    #[error(transparent)]
    Unsuitable(#[from] Unsuitable),
    /// It has no such bug, or cannot run on so many nodes.
    #[error(transparent)]
    Tuning(#[from] TuningError),
}
