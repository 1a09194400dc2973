//! The [`System`] of a Rust test, whose nodes run in real or virtual time.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use super::cluster::EmbeddedCluster;
use super::log::Logging;
use super::virtual_time::{Obstacle, Simulation};
use super::{Embedded, InProcess};
use crate::judge::Judged;
use crate::live_run::live::{RunError, SharedRecorder};
use crate::live_run::runner::{Finished, Runner, RunnerError};
use crate::plan::Plan;
use crate::plan::capabilities::Hosting;
use crate::run_files::run_dir::RunDir;
use crate::system::profile::Profile;
use crate::system::properties::Properties;
use crate::system::virtual_time::{Pace, VirtualRun, VirtualTime};
use crate::system::{BoxFuture, Cluster, System, SystemError, Unsuitable};

/// Returns the command that repeats the run of a plan.
type Command = Arc<dyn Fn(&Plan) -> String + Send + Sync>;

/// What a test knows about its store, apart from the type of its nodes.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct TestSettings {
    /// Returns the command that repeats the run of a plan.
    pub command: Command,
    /// The properties of the store.
    pub properties: Properties,
    /// Whether the nodes run in virtual time.
    pub has_virtual_time: bool,
    /// Whether the nodes' log lines are also printed.
    pub prints_logs: bool,
}

/// A system whose nodes are values of type `E`.
pub struct TestedStore<E> {
    store: InProcess<E>,
    settings: TestSettings,
    /// The simulation that the nodes join, if this system belongs to one run in virtual time.
    simulation: Option<Arc<Simulation>>,
    /// The settings of that run, or else those for [`System::simulate`].
    run: VirtualRun,
}

impl<E: Embedded> TestedStore<E> {
    /// Returns the system of a test.
    pub fn new(settings: TestSettings) -> Self {
        let run = VirtualRun { pace: Pace::Fast, recovery_timeout: None, has_full_logs: true };
        TestedStore { store: InProcess::default(), settings, simulation: None, run }
    }
}

impl<E: Embedded> VirtualTime for TestedStore<E> {
    fn run(
        &self,
        plan: &Plan,
        directory: &RunDir,
        run: VirtualRun,
    ) -> Result<Finished, RunnerError> {
        let plan = plan.clone();
        let directory = directory.clone();
        let settings = self.settings.clone();
        let recorder = SharedRecorder::default();
        let shared = recorder.clone();
        let finished = Simulation::run(plan.seed, run.pace, async move |simulation| {
            let system = TestedStore { simulation: Some(simulation), run, ..Self::new(settings) };
            let runner = Runner::new(&system, &plan).recovery_timeout(run.recovery_timeout);
            let runner = runner.sharing_recorder(shared).until_violation(run.pace == Pace::Real);
            runner.run(&directory).await
        });
        // A thread that is blocked cannot write the end of its history.
        recorder.get().inspect(|recorder| recorder.flush());
        finished.unwrap_or_else(|obstacle| match obstacle {
            Obstacle::Io(source) => Err(RunnerError::Save(source)),
            Obstacle::Thread(_) => Err(RunnerError::NeedsRealTime(obstacle.to_string())),
            _ => {
                let message = format!("the store cannot run in virtual time: {obstacle}");
                Err(RunError::System(SystemError::Missing(message)).into())
            }
        })
    }
}

impl<E: Embedded> fmt::Debug for TestedStore<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestedStore").field("name", &E::NAME).finish_non_exhaustive()
    }
}

impl<E: Embedded> System for TestedStore<E> {
    fn name(&self) -> String {
        self.store.name()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        self.store.nodes()
    }

    fn hosting(&self) -> Hosting {
        self.store.hosting()
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        self.store.profile(nodes)
    }

    fn admin_actions(&self) -> Vec<String> {
        self.store.admin_actions()
    }

    fn rejects_repeated_orders(&self) -> bool {
        self.store.rejects_repeated_orders()
    }

    fn properties(&self) -> Properties {
        let mut properties =
            self.settings.properties.clone().surviving_minority(E::SURVIVES_MINORITY);
        properties.has_partial_pauses = !self.has_virtual_time();
        if self.has_virtual_time() {
            properties.virtual_time = Some(Arc::new(Self::new(self.settings.clone())));
        }
        properties
    }

    fn election_time(&self) -> Duration {
        self.store.election_time()
    }

    fn declares_election_time(&self) -> bool {
        self.store.declares_election_time()
    }

    fn repeat_command(&self, plan: &Plan) -> Option<String> {
        Some((self.settings.command)(plan))
    }

    fn annotate(&self, judged: &mut Judged) {
        if self.has_virtual_time() {
            judged.results.figures.push("all times are virtual".into());
        }
        if let Some(warning) =
            self.simulation.as_ref().and_then(|simulation| simulation.spinning.get())
        {
            judged.results.add_warning(warning);
        }
    }

    fn has_virtual_time(&self) -> bool {
        self.settings.has_virtual_time
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        let logging = match (self.settings.prints_logs, self.run.has_full_logs) {
            (true, _) => Logging::Printed,
            (false, true) => Logging::Full,
            (false, false) => Logging::Warnings,
        };
        Box::pin(EmbeddedCluster::<E>::open(plan, directory, self.simulation.clone(), logging))
    }
}
