//! The [`System`] of a Rust test, whose nodes run in real or virtual time.

use std::ops::RangeInclusive;
use std::sync::Arc;

use rashomon_harness::judge::Judged;
use rashomon_harness::plan::{Hosting, Plan};
use rashomon_harness::run::live::RunError;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::run::{Finished, Runner, RunnerError};
use rashomon_harness::system::{
    BoxFuture, Cluster, Pace, Profile, Properties, System, SystemError, Unsuitable, VirtualRun,
};

use super::cluster::EmbeddedCluster;
use super::log::Logging;
use super::virtual_time::{Obstacle, Simulation};
use super::{Embedded, InProcess};

/// What a test knows about its store, apart from the type of its nodes.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct TestSettings {
    /// Returns the command that repeats the run of a plan.
    pub command: Arc<dyn Fn(&Plan) -> String + Send + Sync>,
    /// The properties of the store.
    pub properties: Properties,
    /// Whether the nodes run in virtual time.
    pub has_virtual_time: bool,
    /// Whether the nodes' log lines are also printed.
    pub prints_logs: bool,
}

/// A system whose nodes are values of type `E`.
#[expect(missing_debug_implementations, reason = "its settings hold a closure")]
pub struct TestedStore<E> {
    store: InProcess<E>,
    settings: TestSettings,
    /// The simulation that the nodes join, if this system belongs to one run in virtual time.
    simulation: Option<Arc<Simulation>>,
    has_full_logs: bool,
}

impl<E> TestedStore<E> {
    /// Returns the system of a test.
    pub fn new(settings: TestSettings) -> Self {
        TestedStore { store: InProcess::default(), settings, simulation: None, has_full_logs: true }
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

    fn properties(&self) -> Properties {
        self.settings.properties.clone()
    }

    fn repeat_command(&self, plan: &Plan) -> Option<String> {
        Some((self.settings.command)(plan))
    }

    fn annotate(&self, judged: &mut Judged) {
        if self.has_virtual_time() {
            judged.results.figures.push("all times are virtual".into());
        }
    }

    fn has_virtual_time(&self) -> bool {
        self.settings.has_virtual_time
    }

    fn simulate(
        &self,
        plan: &Plan,
        directory: &RunDir,
        run: VirtualRun,
    ) -> Option<Result<Finished, RunnerError>> {
        if !self.has_virtual_time() {
            return None;
        }
        let plan = plan.clone();
        let directory = directory.clone();
        let settings = self.settings.clone();
        let finished = Simulation::run(plan.seed, run.pace, async move |simulation| {
            let system = TestedStore {
                simulation: Some(simulation),
                has_full_logs: run.has_full_logs,
                ..Self::new(settings)
            };
            let runner = Runner::new(&system, &plan).recovery_timeout(run.recovery_timeout);
            runner.until_violation(run.pace == Pace::Real).run(&directory).await
        });
        Some(finished.unwrap_or_else(|obstacle| match obstacle {
            Obstacle::Io(source) => Err(RunnerError::Save(source)),
            _ => {
                let message = format!("the store cannot run in virtual time: {obstacle}");
                Err(RunError::System(SystemError::Missing(message)).into())
            }
        }))
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        let logging = match (self.settings.prints_logs, self.has_full_logs) {
            (true, _) => Logging::Printed,
            (false, true) => Logging::Full,
            (false, false) => Logging::Warnings,
        };
        Box::pin(EmbeddedCluster::<E>::open(plan, directory, self.simulation.clone(), logging))
    }
}
