//! The [`System`] of an embedded store, whose nodes run in real or virtual time.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, fs};

use rashomon_checker::VerdictKind;
use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{FaultKind, FaultKinds, Schedule};

use super::cluster::EmbeddedCluster;
use super::log::Logging;
use super::virtual_time::{Obstacle, Simulation};
use super::{Embedded, admin};
use crate::directory::run_dir::RunDir;
use crate::judge::Judged;
use crate::notes::note::Note;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::results::Results;
use crate::run::live::{RunError, SharedRecorder};
use crate::run::runner::{Finished, Runner, RunnerError};
use crate::run::virtual_time::{Pace, VirtualRun, VirtualTime};
use crate::system::properties::{ClaimSource, DEFAULT_ELECTION_TIME, Hosting, Properties};
use crate::system::{BoxFuture, Cluster, System, SystemError, Unsuitable};

/// The file in a run's directory that has its pinned schedule.
const SCHEDULE_FILE: &str = "schedule.txt";

/// Returns the command that repeats the run of a plan, perhaps with the schedule in a file.
type Command = Arc<dyn Fn(&Plan, Option<&Path>) -> String + Send + Sync>;

/// What a test knows about its store, apart from the type of its nodes.
#[derive(Clone, Default)]
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct TestSettings {
    /// Returns the command that repeats the run of a plan.
    pub command: Option<Command>,
    /// The properties of the store.
    pub properties: Properties,
    /// Whether the nodes run in virtual time.
    pub has_virtual_time: bool,
    /// Whether the nodes' log lines are also printed.
    pub prints_logs: bool,
}

/// A system under test whose nodes are values of type `E` in the current process. It is checked for
/// linearizability, unless the test [`Plan`] specifies other guarantees.
pub struct InProcess<E> {
    settings: TestSettings,
    /// The simulation that the nodes join, if this system belongs to one run in virtual time.
    simulation: Option<Arc<Simulation>>,
    has_full_logs: bool,
    nodes: PhantomData<E>,
}

impl<E> Default for InProcess<E> {
    fn default() -> Self {
        system_of_test(TestSettings::default())
    }
}

/// Returns the system of a test with these `settings`.
pub fn system_of_test<E>(settings: TestSettings) -> InProcess<E> {
    InProcess { settings, simulation: None, has_full_logs: true, nodes: PhantomData }
}

impl<E> InProcess<E> {
    /// Makes the command of a failed run of `plan` use the schedule of its `results`, if log lines have
    /// determined that. The seed alone would give another run once the user adds a line.
    fn refer_to_pinned_schedule(&self, plan: &Plan, results: &mut Results, directory: &RunDir) {
        let steps = plan.faults.explicit_schedule().map_or(&[][..], Schedule::steps);
        let path = directory.path().join(SCHEDULE_FILE);
        if results.verdict == VerdictKind::Violation
            && steps.iter().any(Step::awaits_log_line)
            && let Some(command) = &self.settings.command
            && let Some(pinned) = results.plan.faults.explicit_schedule()
            && fs::write(&path, pinned.to_string()).is_ok()
        {
            results.reproduce = command(plan, Some(&path));
        }
    }
}

impl<E: Embedded> VirtualTime for InProcess<E> {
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
            let system = Self {
                simulation: Some(simulation),
                has_full_logs: run.has_full_logs,
                ..system_of_test(settings)
            };
            let runner = Runner::new(&system, &plan).recovery_timeout(run.recovery_timeout);
            let runner = runner.sharing_recorder(shared).until_violation(run.pace == Pace::Real);
            let mut finished = runner.run(&directory).await?;
            system.refer_to_pinned_schedule(&plan, &mut finished.judged.results, &directory);
            Ok(finished)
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

impl<E: Embedded> fmt::Debug for InProcess<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InProcess").field("name", &E::NAME).finish_non_exhaustive()
    }
}

impl<E: Embedded> System for InProcess<E> {
    fn name(&self) -> String {
        E::NAME.into()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (2..=9, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        admin::check_actions::<E>()?;
        let changes_members = E::ADMIN_ACTIONS.contains(&admin::ADD);
        let mut faults: BTreeSet<FaultKind> =
            [FaultKind::Partition, FaultKind::Link, FaultKind::Pause, FaultKind::Kill].into();
        faults.extend(changes_members.then_some(FaultKind::Membership));
        Ok(Profile {
            name: self.name(),
            functions: E::FUNCTIONS,
            faults: FaultKinds(faults),
            guarantees: Guarantees::linearizable(),
            has_leader: E::HAS_LEADER,
            changes_members,
            hands_over: E::ADMIN_ACTIONS.contains(&admin::TRANSFER),
            retries_safe: E::RETRIES_SAFE,
            survives_disk_loss: false,
            trusts_clocks: false,
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            hosting: Hosting::Embedded,
            has_virtual_time: self.settings.has_virtual_time,
            admin_actions: admin::own_actions::<E>(),
            rejects_repeated_orders: true,
            election_time: E::ELECTION_TIME.unwrap_or(DEFAULT_ELECTION_TIME),
            declares_election_time: E::ELECTION_TIME.is_some(),
            survives_minority_of: if E::SURVIVES_MINORITY { Properties::ANY_SIZE } else { 0 },
            needs_minority: E::NEEDS_MINORITY && !E::SURVIVES_MINORITY,
            recovery_timeout: E::RECOVERY_TIMEOUT,
            claims: ClaimSource::RustTest,
            has_partial_pauses: !self.settings.has_virtual_time,
            ..self.settings.properties.clone()
        }
    }

    fn repeat_command(&self, plan: &Plan) -> Option<String> {
        self.settings.command.as_ref().map(|command| command(plan, None))
    }

    fn annotate(&self, judged: &mut Judged) {
        if self.settings.has_virtual_time {
            judged.results.notes.push(Note::measurement("all times are virtual"));
        }
        if let Some(warning) =
            self.simulation.as_ref().and_then(|simulation| simulation.spinning.get())
        {
            judged.results.notes.push(Note::setup("livelock", warning));
        }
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
