//! The traits that a system under test implements.
//!
//! A run accesses a system only through these traits, all of which can be used as trait objects. A
//! [`System`] describes its capabilities in a [`Profile`] and starts a [`Cluster`]. A cluster
//! creates [`Client`]s and applies faults. A client performs one operation at a time.

pub(crate) mod client_state;
pub(crate) mod cluster_state;
pub(crate) mod command_environment;
pub(crate) mod membership;
pub(crate) mod missing_operation;
pub(crate) mod properties;
pub(crate) mod requirements;
pub(crate) mod variation;

use std::collections::BTreeSet;
use std::future::Future;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_nemesis::internal::inject::injector::InjectError;
use rashomon_nemesis::internal::inject::injector::stop_interrupter::StopInterrupter;
use rashomon_nemesis::internal::inject::link::LinkError;
use rashomon_nemesis::internal::inject::processes::guest::{Guest, GuestCommand};
use rashomon_nemesis::internal::language::fault::crash_point::{CrashPoint, Hit};
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::internal::os::journal::JournalError;
use rashomon_nemesis::{Action, Node};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::directory::run_dir::RunDir;
use crate::operation::{Answer, Operation};
use crate::plan::Plan;
use crate::results::judged::Judged;
use crate::run_files::inputs::Inputs;
use crate::system::membership::{Member, Reply, Task};
use crate::system::missing_operation::MissingOperation;
use crate::system::properties::PROGRESS_TIMEOUT;
use crate::workload::Generator;
use crate::workload::name::WorkloadName;
use client_state::ClientProblem;
use client_state::SessionId;
use cluster_state::Ending;
use cluster_state::Membership;
use cluster_state::Signal;
use cluster_state::Survivors;
use command_environment::CommandEnvironment;
use properties::Properties;
use requirements::Requirements;
use variation::HuntOptions;

pub use crate::plan::profile::{Profile, Unsuitable};
pub use crate::results::obstacle::{Obstacle, Unsettled};

/// A boxed future that can be sent between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A system under test.
///
/// Only four methods are required: [`name`](Self::name), [`nodes`](Self::nodes),
/// [`profile`](Self::profile) and [`start`](Self::start). The defaults of the others suit a store
/// that needs no special setup. `examples/system.rs` has a whole implementation.
pub trait System: Send + Sync {
    /// Returns the system's name with its settings, as in `eventual:r=2,w=2`.
    fn name(&self) -> String;

    /// Returns the command that repeats the run of `plan`, if the system has its own.
    fn repeat_command(&self, _plan: &Plan) -> Option<String> {
        None
    }

    /// Returns the supported cluster sizes and the default size.
    fn nodes(&self) -> (RangeInclusive<u16>, u16);

    /// Returns the system's capabilities for a cluster of `nodes` nodes.
    ///
    /// # Errors
    /// Fails if the system's settings do not allow that size.
    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable>;

    /// Returns the constants that describe the system. A run asks for them many times.
    fn properties(&self) -> Properties {
        Properties::default()
    }

    /// Checks that the known bug named `bug` can be planted (deliberately enabled) in this system.
    ///
    /// # Errors
    /// Fails if the bug is unknown. By default, a system has no planted bugs.
    fn check_bug(&self, bug: &str) -> Result<(), Unsuitable> {
        Err(Unsuitable(format!("cannot enable {bug:?}: no bugs can be planted in {}", self.name())))
    }

    /// Returns the operations in the [profile](Self::profile) that the store lacks, including those
    /// that the smoke test of a started cluster has found missing.
    fn missing_operations(&self) -> Vec<MissingOperation> {
        Vec::new()
    }

    /// Returns what the nodes need of this machine. This may search for programs.
    fn requirements(&self) -> Requirements {
        Requirements::default()
    }

    /// Returns the files and binaries that a run depends on, so that it can be
    /// [repeated](crate::run_files::inputs). By default, this is the system's [binary](Requirements::program).
    fn inputs(&self) -> Inputs {
        let programs = self.requirements().program.into_iter().flatten().collect();
        Inputs { programs, ..Inputs::default() }
    }

    /// Downloads anything the nodes need, such as images. Called before entering the sandbox, while
    /// the network is still reachable.
    ///
    /// # Errors
    /// Fails if a download fails.
    fn prepare(&self) -> Result<(), SystemError> {
        Ok(())
    }

    /// Checks that `workload` may run, given that the [profile](Self::profile) supports it.
    ///
    /// # Errors
    /// Says why it could do harm, or why the system does not implement it.
    fn permits(&self, _workload: WorkloadName) -> Result<(), Unsuitable> {
        Ok(())
    }

    /// Returns what a hunt may vary. This may run the binary, to learn its version.
    fn hunt_options(&self) -> HuntOptions {
        HuntOptions::default()
    }

    /// Adds advice that is specific to this system to the results of a live run. Must not change the verdict.
    fn annotate(&self, _judged: &mut Judged) {}

    /// Starts the nodes and waits until they serve requests. Dropping the future stops any that
    /// have started.
    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>>;
}

/// A failure of the system or its environment that prevents the test from continuing.
#[derive(Debug, thiserror::Error)]
pub enum SystemError {
    /// A node failed to start.
    #[error("node {node} did not come up; its log is {}: {reason}", log.display())]
    NotUp {
        /// The node.
        node: Node,
        /// A description of how the start failed.
        reason: String,
        /// Path of the node's log.
        log: PathBuf,
    },
    /// The nodes started, but the cluster never served requests.
    #[error("the nodes started, but served no requests within {seconds} s; the nodes' logs are in {}", logs.display())]
    NotServing {
        /// Time waited, in seconds.
        seconds: u64,
        /// The directory that contains the nodes' logs.
        logs: PathBuf,
    },
    /// A call into the system timed out.
    #[error("the system did not {what} within {seconds} s")]
    TooLate {
        /// The action that timed out, such as `start its nodes`.
        what: String,
        /// The timeout, in seconds.
        seconds: f64,
    },
    /// The system or this machine lacks something that the test needs.
    #[error("{0}")]
    Missing(String),
    /// A fault could not be injected or healed, or a process could not be started.
    #[error(transparent)]
    Fault(#[from] InjectError),
    /// The network links between the nodes could not be set up.
    #[error(transparent)]
    Links(#[from] LinkError),
    /// The cleanup journal could not be written.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The plan requests something that the system does not support.
    #[error(transparent)]
    Unsuitable(#[from] Unsuitable),
    /// An I/O operation on a file, socket or process failed.
    #[error("{what}")]
    Io {
        /// Description of the failed action.
        what: String,
        /// The underlying error.
        source: std::io::Error,
    },
    /// Any other error, such as one from the system's client library.
    #[error("{what}")]
    Other {
        /// Description of the failed action.
        what: String,
        /// The underlying error.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

/// A leader and its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The node.
    pub node: Node,
    /// The leader's term. If two nodes claim leadership, the higher term wins.
    pub term: u64,
}

/// The result of injecting or healing a fault.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// Whether the action took effect immediately, for example by killing, pausing or damaging a
    /// node.
    pub took_effect: bool,
    /// Description of the observed effect; may be empty.
    pub observed: String,
    /// The final state of each fault that the action healed.
    pub ended: Vec<Ended>,
    /// Nodes that failed to restart and never will, because their data is damaged.
    pub lost: Vec<Node>,
}

/// The final state of a healed fault.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ended {
    /// The fault's ID in the history.
    pub fault: u64,
    /// Whether the fault ever took effect.
    pub took_effect: bool,
    /// Description of the observed effect.
    pub observed: String,
    /// Whether the fault is a power loss that is known to have discarded no data.
    pub discarded_nothing: bool,
}

/// A running system. Dropping it stops all its processes.
pub trait Cluster: Send + Sync {
    /// Creates a client for the history process `process`. `number` is used to spread clients over
    /// the nodes.
    ///
    /// # Errors
    /// Fails if the client cannot be created.
    fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError>;

    /// Called once before the first operation, with the instant that the history's times count from.
    fn begin(&self, _origin: std::time::Instant) {}

    /// Returns the current leader, if any node claims leadership.
    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(async { None })
    }

    /// Injects or heals a fault. `fault` is the ID of the fault that `action` injects, if any, and
    /// `ends` are the IDs of the faults that it heals.
    fn apply<'a>(
        &'a mut self,
        action: &'a Action,
        fault: Option<u64>,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>>;

    /// Heals node faults with an [`Action::Cure`], but leaves the faults in `kept` active. For
    /// example, `resume n1` must not resume n2 if that is paused too. The default implementation
    /// calls [`Cluster::apply`], and so also ends the faults in `kept`.
    fn apply_keeping<'a>(
        &'a mut self,
        action: &'a Action,
        _kept: &'a KeptFaults,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        self.apply(action, None, ends)
    }

    /// Returns whether a node has exited, and its restart policy says that it is time to restart it.
    /// The run asks ten times a second. Must not block.
    fn has_due_restarts(&self) -> bool {
        false
    }

    /// Restarts the nodes whose restart is [due](Cluster::has_due_restarts).
    fn restart_due_nodes(&mut self) -> BoxFuture<'_, Result<(), SystemError>> {
        Box::pin(async { Ok(()) })
    }

    /// Returns a handle that kills nodes while [`Cluster::apply`] is stopping them. A cluster that
    /// has one must also be able to cut the power of a node that is down.
    fn stop_interrupter(&self) -> Option<StopInterrupter> {
        None
    }

    /// Arms a crash point: waits until one of `nodes` reaches `point`, and suspends that thread.
    /// Dropping the future disarms the point. A node that is down is armed for its next start.
    ///
    /// # Errors
    /// Fails if the nodes are not traced by the supervisor, or cannot reach such a point.
    fn arm(
        &self,
        _nodes: &BTreeSet<Node>,
        _point: &CrashPoint,
    ) -> Result<BoxFuture<'static, Hit>, Unsuitable> {
        Err(Unsuitable("crash points need each node to run on a separate host".into()))
    }

    /// Performs one of [`Properties::admin_actions`] at `node`. Returns a description of the result or
    /// the error.
    fn admin(&self, action: &str, _node: Node) -> BoxFuture<'static, Result<String, String>> {
        let error = format!("unknown admin action `{action}`");
        Box::pin(async { Err(error) })
    }

    /// Injects one of [`Properties::custom_faults`] at `node`, or heals it if `is_active` is false. A
    /// cluster must heal any active custom faults when it stops.
    fn custom_fault(
        &self,
        name: &str,
        _node: Node,
        _is_active: bool,
    ) -> BoxFuture<'static, Result<(), String>> {
        let error = format!("unknown custom fault `{name}`");
        Box::pin(async { Err(error) })
    }

    /// Returns the nodes that clients do not talk to.
    fn internal_nodes(&self) -> BTreeSet<Node> {
        BTreeSet::new()
    }

    /// Returns the IDs of the link faults in `faults` that have affected any traffic so far.
    fn took_effect(&self, faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>>;

    /// Returns how long the healed cluster may go without progress before its recovery counts as
    /// failed.
    fn patience(&self) -> Duration {
        PROGRESS_TIMEOUT
    }

    /// Returns how to perform the final reads. If they are preceded by a wait, the recovery timeout
    /// ([`Cluster::patience`]) starts after it.
    fn ending(&self) -> Ending {
        Ending::ReadUntilAgreed(Duration::ZERO)
    }

    /// Returns a generator to use in place of the workload's own, unless the plan lists its operations.
    fn generator(&self, _plan: &Plan) -> Option<Box<dyn Generator>> {
        None
    }

    /// Returns the surroundings of the user's commands. Must not block.
    fn command_environment(&self) -> CommandEnvironment {
        CommandEnvironment::default()
    }

    /// Starts `command` inside `node`. Returns `None` while the node is down or paused.
    fn start_command(
        &self,
        _node: Node,
        _command: &GuestCommand,
    ) -> std::io::Result<Option<Guest>> {
        Err(std::io::Error::other("commands cannot run inside the nodes of this store"))
    }

    /// Makes everything that the nodes have written so far survive a power loss, except what the
    /// schedule line `track first-start` leaves at risk.
    fn sync_data(&self) -> Result<(), SystemError> {
        Ok(())
    }

    /// Returns the cluster's own names for n1, n2 and so on, if they differ. The history uses these
    /// names.
    fn node_names(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the IDs of the nodes' local processes, for memory monitoring.
    fn processes(&self) -> Vec<(Node, u32)> {
        Vec::new()
    }

    /// Returns the problems observed since the last call that clients cannot see, such as a node that
    /// exited when no fault caused it. Must not block.
    ///
    /// The run calls this ten times a second, before and after every fault action, and before it stops
    /// the cluster. It records each finding in the history with the time of the call.
    fn take_findings(&self) -> Vec<Finding> {
        Vec::new()
    }

    /// Returns the signals since the nodes' start, if the cluster has any. The run calls this once.
    #[doc(hidden)]
    fn take_signals(&self) -> Option<UnboundedReceiver<Signal>> {
        None
    }

    /// Returns a problem that only the whole run shows, such as too few responses. The run calls this
    /// once, before it stops the cluster, with the time for which the machine has stalled.
    fn final_finding(&self, _stalled: Duration) -> Option<Finding> {
        None
    }

    /// Checks that all of `nodes` serve requests and have converged.
    fn settled<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>>;

    /// Returns which of `nodes` still serve, or `None` if the cluster cannot tell.
    fn survivors<'a>(&'a self, _nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Option<Survivors>> {
        Box::pin(async { None })
    }

    /// Returns the membership view of each node that responds.
    fn members(&self) -> BoxFuture<'_, Vec<Member>> {
        Box::pin(async { Vec::new() })
    }

    /// Sends a membership change or leadership transfer to `node`, and returns its response.
    fn order(&self, _node: Node, _task: Task) -> BoxFuture<'static, Reply> {
        Box::pin(async { Reply::Impossible })
    }

    /// Notifies the cluster of a membership change.
    fn note(&mut self, _change: Membership) {}

    /// Makes [`Cluster::stop`] keep the nodes' data directories, and returns their paths. The
    /// caller copies them after a violation, and removes them. The default returns nothing, for
    /// data that is already in the run directory or is inaccessible.
    fn leave_data(&mut self) -> Vec<(Node, PathBuf)> {
        Vec::new()
    }

    /// Returns a future that deletes the run's keys from a store that outlives it, and says what became
    /// of them. It is awaited after [`Cluster::stop`], and only if the run is valid.
    fn deletion_of_keys(&self) -> Option<BoxFuture<'static, String>> {
        None
    }

    /// Stops every node and cleans up.
    fn stop(self: Box<Self>) -> BoxFuture<'static, ()>;
}

/// Performs operations against a system, one at a time.
///
/// Report an operation as failed only if it definitely did not take effect: reporting an
/// indeterminate write as failed hides bugs. An indeterminate read can be reported as failed,
/// because it has no effect.
pub trait Client: Send {
    /// Returns the node that the next operation is sent to first.
    fn home(&self) -> Node;

    /// Returns whether the client knows which node handled its last operation. Before the first
    /// operation, returns whether the client expects to know that. If `false`, the history omits
    /// the node.
    fn knows_node(&self) -> bool {
        true
    }

    /// Switches to the new process ID `process`, after an indeterminate operation.
    fn renew(&mut self, process: u64);

    /// Performs one operation, within the client's own timeout.
    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer>;

    /// Returns the session in which the next operation will run. Each session is a separate process
    /// in the history. Called once before each recorded operation.
    fn next_session(&mut self) -> SessionId {
        SessionId::default()
    }

    /// Makes later operations fail if a node does not respond, instead of trying another node.
    fn disable_failover(&mut self) {}

    /// Returns the latest HTTP response to a smoke test, for its error messages.
    fn smoke_test_response(&mut self) -> Option<String> {
        None
    }

    /// Returns the client's own problems since the last call.
    fn take_problems(&mut self) -> Vec<ClientProblem> {
        Vec::new()
    }

    /// Ends the client's sessions after its last operation, which may reveal further problems.
    fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}
