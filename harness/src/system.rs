//! Systems under test: what they can do, how they are started, asked, broken and stopped.
//!
//! A run knows a system only by these traits, all of which can be chosen at run time: a [`System`] says
//! in its [`Profile`] what it can, and starts a [`Cluster`]; a cluster gives [`Client`]s and carries out
//! faults; a client performs one operation at a time.

use std::collections::BTreeSet;
use std::future::Future;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

use rashomon_checker::verdict::Finding;
use rashomon_nemesis::{
    Action, CrashPoint, FaultKind, FaultKinds, FaultPlan, Hit, InjectError, JournalError,
    KeptFaults, LinkError, Node,
};

use crate::guarantees::Guarantees;
use crate::judge::Judged;
use crate::operation::{Answer, Operation};
use crate::plan::Plan;
use crate::run::PATIENCE;
use crate::run::inputs::Inputs;
use crate::run::orders::{Member, Reply, Task};
use crate::run::run_dir::RunDir;
use crate::workload::{self, Generator, Workload, WorkloadName};

/// A future that can be kept and sent.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Something that can be tested.
pub trait System: Send + Sync {
    /// Its name with its settings, as in `eventual:r=2,w=2`.
    fn name(&self) -> String;

    /// How many nodes it may have, and how many it has if nobody says.
    fn nodes(&self) -> (RangeInclusive<u16>, u16);

    /// What it can on so many nodes.
    ///
    /// # Errors
    /// When its settings do not allow that number.
    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable>;

    /// Checks that this bug can be planted in it.
    ///
    /// # Errors
    /// When it cannot: other people's systems have none of ours.
    fn check_bug(&self, bug: &str) -> Result<(), Unsuitable> {
        Err(Unsuitable(format!("no bugs can be planted in {}, such as {bug:?}", self.name())))
    }

    /// Whether its nodes get hosts of their own, in a network that is made for the run. The whole run takes
    /// place in a sandbox then, which needs no root.
    fn needs_hosts(&self) -> bool {
        false
    }

    /// The program of others that its nodes run, if they run one.
    ///
    /// # Errors
    /// When it is not installed, with how to do that.
    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        Ok(None)
    }

    /// Whether each client is a process of its own, so that clients are expensive.
    fn has_client_processes(&self) -> bool {
        false
    }

    /// Returns the files and programs that a run depends on, so that it can be [repeated](crate::run::inputs).
    /// By default, this is its [program](Self::program).
    fn inputs(&self) -> Inputs {
        Inputs { programs: self.program().into_iter().flatten().collect(), ..Inputs::default() }
    }

    /// Fetches what its nodes need, such as images, while the network can be reached: before a sandbox is entered.
    ///
    /// # Errors
    /// When that fails.
    fn prepare(&self) -> Result<(), SystemError> {
        Ok(())
    }

    /// Returns the workloads that it defines itself. The first is its default.
    fn own_workloads(&self) -> Vec<WorkloadName> {
        Vec::new()
    }

    /// Whether its clients can pad values to the size that a workload's option `value-size` gives.
    fn pads_values(&self) -> bool {
        false
    }

    /// Returns how long a client waits for one operation, unless the plan says otherwise.
    fn operation_timeout(&self) -> Duration {
        Duration::from_millis(Plan::OPERATION_TIMEOUT_MS)
    }

    /// Returns its roles, each with its nodes. A schedule can name them as `role:NAME`.
    fn roles(&self) -> Vec<(String, Vec<Node>)> {
        Vec::new()
    }

    /// Returns the names of its [custom faults](Cluster::custom_fault).
    fn custom_faults(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the names of its [administrative actions](Cluster::admin), such as `compact`.
    fn admin_actions(&self) -> Vec<String> {
        Vec::new()
    }

    /// Whether a hunt should leave out the workload or administrative action with this name, although it is supported.
    fn is_unsuited_to(&self, _name: &str) -> bool {
        false
    }

    /// Whether an administrative action takes seconds or reduces redundancy, so that hunts use it sparingly.
    fn is_disruptive(&self, _action: &str) -> bool {
        false
    }

    /// Returns store names, with settings, that stress this system in other ways: frequent snapshots, other
    /// statements, other kinds of read. Each keeps the user's program and configuration, and is safe to check by
    /// its own guarantees.
    fn stress_variants(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns how long a leader must be gone until it is certainly replaced.
    fn election_time(&self) -> Duration {
        Duration::from_secs(3)
    }

    /// Whether it checksums its files, so that a flipped bit on one node must not break a guarantee.
    fn detects_corruption(&self) -> bool {
        false
    }

    /// Whether a node that crashes in its first start must be able to start again. One whose files a separate tool
    /// creates, such as `initdb`, need not.
    fn resumes_first_start(&self) -> bool {
        false
    }

    /// Adds advice that is specific to this system to the results of a live run. Must not change the verdict.
    fn annotate(&self, _judged: &mut Judged) {}

    /// Starts its nodes and waits until they serve. What was started ends when the future is dropped.
    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>>;
}

/// What a system can do.
#[derive(Clone, Debug, PartialEq)]
pub struct Profile {
    /// Its name with its settings.
    pub name: String,
    /// The functions that its clients can perform: `read`, `write`, `cas`, …
    pub functions: &'static [&'static str],
    /// The kinds of fault that it can have in a live run.
    pub faults: FaultKinds,
    /// What it guarantees its clients.
    pub guarantees: Guarantees,
    /// Whether one of its nodes leads the others.
    pub has_leader: bool,
    /// Whether members can be added and removed while it runs.
    pub changes_members: bool,
    /// Whether leadership can be handed over on request.
    pub hands_over: bool,
    /// Whether an operation that is sent again takes effect once.
    pub retries_safe: bool,
    /// Whether what it acknowledged survives that a minority loses its disks for good.
    pub survives_disk_loss: bool,
    /// Whether its guarantees rest on clocks that run at the same rate.
    pub trusts_clocks: bool,
}

impl Profile {
    /// Whether its clients can do what a workload asks for.
    ///
    /// # Errors
    /// When they cannot, with what is missing.
    pub fn check_workload(&self, workload: WorkloadName) -> Result<(), Unsuitable> {
        let missing = |workload: &Workload| {
            workload.functions.iter().copied().find(|f| !self.functions.contains(f))
        };
        missing(&workload).map_or(Ok(()), |f| {
            let fit = workload::ALL.iter().filter(|it| missing(it).is_none()).map(|it| it.name);
            let (name, fit) = (&self.name, fit.collect::<Vec<_>>().join(", "));
            let why = format!("workload {workload} needs `{f}`, which {name} does not have");
            Err(Unsuitable(format!("{why}; workloads that it can have: {fit}")))
        })
    }

    /// The workload that is asked for, or else the first that its clients can do.
    ///
    /// # Errors
    /// When they cannot do what is asked for, with what is missing.
    pub fn workload(&self, asked: Option<WorkloadName>) -> Result<WorkloadName, Unsuitable> {
        let workload = asked.unwrap_or_else(|| {
            let fits = |it: &WorkloadName| self.check_workload(*it).is_ok();
            WorkloadName::all().find(fits).unwrap_or_default()
        });
        self.check_workload(workload).map(|()| workload)
    }

    /// The kinds of fault to draw mixtures from. Clocks are left alone where guarantees rest on them.
    pub fn mixed_faults(&self) -> FaultKinds {
        let fits = |kind: &FaultKind| *kind != FaultKind::Clock || !self.trusts_clocks;
        FaultKinds(self.faults.0.iter().copied().filter(fits).collect())
    }

    /// Of the kinds of fault that are asked for, those that it can have, and the others.
    pub fn split_faults(&self, asked: &FaultKinds) -> (FaultKinds, FaultKinds) {
        let (can, cannot) = asked.0.iter().copied().partition(|kind| self.faults.0.contains(kind));
        (FaultKinds(can), FaultKinds(cannot))
    }

    /// Checks that a plan of faults asks for nothing that the system cannot have.
    ///
    /// # Errors
    /// When it does.
    pub fn check_faults(&self, faults: &FaultPlan) -> Result<(), Unsuitable> {
        let (_, cannot) = self.split_faults(&faults.kinds());
        if cannot.0.is_empty() {
            return Ok(());
        }
        let (name, can) = (&self.name, &self.faults);
        Err(Unsuitable(format!(
            "{name} cannot have faults of the kind {cannot}; it can have {can}"
        )))
    }
}

/// Why a system cannot be tested as asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unsuitable(pub String);

/// Why a system could not do what it was asked to; the test cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum SystemError {
    /// A node did not come up.
    #[error("node {node} did not come up; its log is {}: {reason}", log.display())]
    NotUp {
        /// The node.
        node: Node,
        /// What was seen of it.
        reason: String,
        /// Where it says why.
        log: PathBuf,
    },
    /// The nodes came up but never served.
    #[error("the cluster came up but does not serve after {seconds} s; the nodes' logs are in {}", logs.display())]
    NotServing {
        /// How long it was waited for.
        seconds: u64,
        /// Where the nodes' directories are.
        logs: PathBuf,
    },
    /// The system took longer than anybody waits.
    #[error("the system did not {what} within {seconds} s")]
    TooLate {
        /// What it was asked to do.
        what: String,
        /// How long it was waited for.
        seconds: f64,
    },
    /// The system, or this machine, lacks what the test needs.
    #[error("{0}")]
    Missing(String),
    /// A fault could not be carried out or undone, or a process not be started.
    #[error(transparent)]
    Fault(#[from] InjectError),
    /// The links between the nodes could not be opened.
    #[error(transparent)]
    Links(#[from] LinkError),
    /// What is started cannot be written into the journal for cleaning up.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The plan asks for what the system cannot do.
    #[error(transparent)]
    Unsuitable(#[from] Unsuitable),
    /// A file, a socket or a process could not be had.
    #[error("{what}")]
    Io {
        /// What was being done.
        what: String,
        /// What went wrong.
        source: std::io::Error,
    },
    /// Anything else, in the words of the system's own client.
    #[error("{what}")]
    Other {
        /// What was being done.
        what: String,
        /// What went wrong.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

/// The node that leads, and its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The node.
    pub node: Node,
    /// Its term: of two that claim to lead, the one with the greater term does.
    pub term: u64,
}

/// What an action came to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// Whether it took effect at once: somebody was killed, paused, damaged.
    pub took_effect: bool,
    /// What was observed, in words; empty if there is nothing to tell.
    pub observed: String,
    /// What became of the faults that it ended.
    pub ended: Vec<Ended>,
    /// Nodes that were to start and never will again, because their data is damaged.
    pub lost: Vec<Node>,
}

/// What is known of a fault when it is over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// Its number in the history.
    pub fault: u64,
    /// Whether it ever took effect.
    pub took_effect: bool,
    /// What was observed of it.
    pub observed: String,
}

/// Why a cluster has not settled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsettled {
    /// What is missing: `n2 does not answer`.
    pub why: String,
    /// A digest of the nodes' state. While it changes, the cluster still makes progress.
    pub state: u64,
}

/// Changes of the members, for a cluster that keeps its own list of nodes for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// The node is no longer a member, and goes on running.
    Left(Node),
    /// The node is no longer a member, and its process is to end for good.
    Retired(Node),
    /// The node was to leave, and stays.
    Stays(Node),
}

/// What a run does after the work, once all faults are healed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// Leaves the nodes alone for this long, then reads every key until they agree.
    ReadUntilAgreed(Duration),
    /// Leaves the nodes alone for this long, then reads every key once at each node. Only a read that fails is
    /// repeated, and [`Cluster::settled`] is not called.
    ReadOnce(Duration),
    /// Makes no final reads.
    NoReads,
}

/// A running system. Dropping it ends every process of it.
pub trait Cluster: Send + Sync {
    /// A client for a process; `number` spreads the clients over the nodes.
    ///
    /// # Errors
    /// When no client can be made.
    fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError>;

    /// Called once before the first operation, with the instant that the history's times count from.
    fn begin(&self, _origin: std::time::Instant) {}

    /// The node that leads now, if one says so.
    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(async { None })
    }

    /// Carries out an action, or undoes what was done. `fault` is the number of the fault that it is, if
    /// it is one, and `ends` are the numbers of those that it ends.
    fn apply<'a>(
        &'a mut self,
        action: &'a Action,
        fault: Option<u64>,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>>;

    /// Applies an [`Action::Cure`] that must leave the faults in `kept` active, as `resume n1` does while `n2` is
    /// paused too. The default calls [`Cluster::apply`], and so ends those as well.
    fn apply_keeping<'a>(
        &'a mut self,
        action: &'a Action,
        _kept: &'a KeptFaults,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        self.apply(action, None, ends)
    }

    /// Waits until one of `nodes` reaches `point`, and holds that thread. Dropping the future disarms the point.
    /// A node that is down is armed for its next start.
    ///
    /// # Errors
    /// When the nodes are not supervised, or cannot reach such a point.
    fn arm(
        &self,
        _nodes: &BTreeSet<Node>,
        _point: &CrashPoint,
    ) -> Result<BoxFuture<'static, Hit>, Unsuitable> {
        Err(Unsuitable("crash points need nodes that run on hosts of their own".into()))
    }

    /// Performs one of [`System::admin_actions`] at `node`. Returns what was done, or why it failed.
    fn admin(&self, action: &str, _node: Node) -> BoxFuture<'static, Result<String, String>> {
        let error = format!("there is no action `{action}`");
        Box::pin(async { Err(error) })
    }

    /// Injects one of [`System::custom_faults`] at `node`, or heals it if `is_active` is false. A cluster must heal
    /// what is still active when it stops.
    fn custom_fault(
        &self,
        name: &str,
        _node: Node,
        _is_active: bool,
    ) -> BoxFuture<'static, Result<(), String>> {
        let error = format!("there is no fault `{name}`");
        Box::pin(async { Err(error) })
    }

    /// Returns the nodes that clients do not talk to.
    fn internal_nodes(&self) -> BTreeSet<Node> {
        BTreeSet::new()
    }

    /// Of these faults of links those that anything has run into so far.
    fn took_effect(&self, faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>>;

    /// How long it may go on without progress, when every fault is undone, until it is given up.
    fn patience(&self) -> Duration {
        PATIENCE
    }

    /// Returns how the run ends. [`Cluster::patience`] counts from the end of the wait.
    fn ending(&self) -> Ending {
        Ending::ReadUntilAgreed(Duration::ZERO)
    }

    /// Returns a generator to use in place of the workload's own, unless the plan lists its operations.
    fn generator(&self, _plan: &Plan) -> Option<Box<dyn Generator>> {
        None
    }

    /// Returns the names of n1, n2 and so on, if the nodes call themselves something else. The history uses them.
    fn node_names(&self) -> Vec<String> {
        Vec::new()
    }

    /// The processes that run on this machine, by their ids, to see how much memory they have.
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

    /// Whether these nodes all serve and agree, or what is still missing.
    fn settled<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>>;

    /// What every node that answers says of the members.
    fn members(&self) -> BoxFuture<'_, Vec<Member>> {
        Box::pin(async { Vec::new() })
    }

    /// Orders a change of members or of the leader from a node, and says what it answered.
    fn order(&self, _node: Node, _task: Task) -> BoxFuture<'static, Reply> {
        Box::pin(async { Reply::Impossible })
    }

    /// Takes note of what became of the members.
    fn note(&mut self, _change: Membership) {}

    /// Makes [`Cluster::stop`] leave the nodes' data, and returns where it will be. The caller copies it after a
    /// violation, and removes it. By default the data is in the run's directory anyway, or out of reach.
    fn leave_data(&mut self) -> Vec<(Node, PathBuf)> {
        Vec::new()
    }

    /// Stops every node and leaves nothing behind.
    fn stop(self: Box<Self>) -> BoxFuture<'static, ()>;
}

/// Performs operations against a system, one at a time.
///
/// The rule that everything rests on: *fail* is only what certainly did not happen. Calling a write of
/// unknown outcome a failure hides bugs. A read of unknown outcome is a failure: it tells nothing.
pub trait Client: Send {
    /// The node that the next operation is sent to first.
    fn home(&self) -> Node;

    /// Whether it knows which node it has reached: with its last operation, or before the first, with any. If not,
    /// the history names no node.
    fn knows_node(&self) -> bool {
        true
    }

    /// Goes on as another process, because the outcome of the last operation is unknown.
    fn renew(&mut self, process: u64);

    /// Performs one operation, within the client's own time-out.
    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer>;
}
