//! Tests stores that are Rust libraries inside a `#[tokio::test]`, without separate processes, a
//! sandbox or root.
//!
//! Implement [`Embedded`] for a node, and use [`InProcess`] as its [`System`]. Every node has its
//! own tokio runtime, and reaches its peers through proxies. `examples/d-engine/` tests a store
//! from crates.io this way.
//!
//! | fault | implementation |
//! |---|---|
//! | `partition`, `link` | in the proxies; a link is the set of connections that one node opens to another |
//! | `pause` | the node's runtime is blocked; threads that the store has started keep running |
//! | `kill` | the runtime is dropped, which cancels all tasks at their await points; destructors do run |
//!
//! A panic in [`Embedded::perform`] is reported as a crash. Panics in tasks that the store spawns
//! are not detected.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::time::Duration;

use rashomon_checker::verdict::{Finding, FindingKind};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::{Hosting, Plan};
use rashomon_harness::retry::Attempt;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{
    Applied, BoxFuture, Client, Cluster, Ended, Leader, Profile, System, SystemError, Unsettled,
    Unsuitable,
};
use rashomon_nemesis::{
    Action, FaultKind, FaultKinds, KeptFaults, Links, Node, NodeFault, Part, Shutdown,
};
use tokio::runtime::{Builder, Runtime};

use crate::client::api::{
    ClusterHandle, Connection, DatabaseApi, Endpoint, Endpoints, NodeStatus, NotServing,
    StatusResult, TIMEOUT,
};
use crate::cluster::faults::has_affected_traffic;

/// An error from starting a node.
pub type StartError = Box<dyn std::error::Error + Send + Sync>;

/// A running node of a store.
pub trait Embedded: Send + Sync + Sized + 'static {
    /// The name of the store.
    const NAME: &str;
    /// The operations that [`Self::perform`] supports. They determine which workloads can run.
    const FUNCTIONS: &[&str] = &["read", "write", "cas"];
    /// Whether the store has a leader.
    const HAS_LEADER: bool = true;

    /// Starts a node, for the first time or after a crash. Must not wait for other nodes.
    fn start(setup: Setup) -> impl Future<Output = Result<Self, StartError>> + Send;

    /// Performs `operation` once. The harness handles timeouts and retries at other nodes. If the
    /// outcome is in doubt, return [`Attempt::Unsure`].
    fn perform(&self, operation: &Operation) -> impl Future<Output = Attempt> + Send;

    /// Returns the node's term if it is the leader.
    fn leads(&self) -> Option<u64>;
}

/// The parameters for starting a node.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The node's identity.
    pub node: Node,
    /// The address on which the node must listen for its peers.
    pub address: SocketAddr,
    /// The address of the proxy through which this node reaches each peer. Every node has its own
    /// proxies, so a node must not pass these addresses to other nodes.
    pub peers: BTreeMap<Node, SocketAddr>,
    /// The node's data directory, which survives crashes.
    pub data: PathBuf,
}

/// A system under test whose nodes are values of type `E` in the current process. It is checked for
/// linearizability, unless the test [`Plan`] specifies other guarantees.
#[derive(Debug)]
pub struct InProcess<E>(PhantomData<E>);

impl<E> Default for InProcess<E> {
    fn default() -> Self {
        InProcess(PhantomData)
    }
}

impl<E: Embedded> System for InProcess<E> {
    fn name(&self) -> String {
        E::NAME.into()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (2..=9, 3)
    }

    fn hosting(&self) -> Hosting {
        Hosting::Embedded
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        let faults = [FaultKind::Partition, FaultKind::Link, FaultKind::Pause, FaultKind::Kill];
        Ok(Profile {
            name: self.name(),
            functions: E::FUNCTIONS,
            faults: FaultKinds(faults.into()),
            guarantees: Guarantees::linearizable(),
            has_leader: E::HAS_LEADER,
            changes_members: false,
            hands_over: false,
            retries_safe: false,
            survives_disk_loss: false,
            trusts_clocks: false,
        })
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            // Clients call nodes directly, so the address is a placeholder.
            let endpoint = |node| Endpoint { node, address: (Ipv4Addr::LOCALHOST, 0).into() };
            let endpoints = Node::first(plan.nodes).map(endpoint).collect();
            let running = RunningNodes::<E>(Arc::default());
            let cluster = EmbeddedCluster {
                handle: ClusterHandle::new(Arc::new(running.clone()), endpoints, plan),
                running,
                links: Links::open(Node::first(plan.nodes)).await?,
                directory: directory.clone(),
                active: BTreeMap::new(),
            };
            cluster.start(&Node::first(plan.nodes).collect()).await?;
            // The test runner applies a timeout to this loop.
            while !cluster.handle.is_serving().await {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// A node with its own tokio runtime. Pausing or dropping the runtime simulates pausing or killing
/// a process.
struct Process<E> {
    /// Set while the node is paused. The runtime's only worker thread blocks until this sender is
    /// dropped.
    pause: Option<mpsc::Sender<()>>,
    node: Arc<E>,
    runtime: NodeRuntime,
    /// The message of the first panic in one of the node's operations. It is discarded when the
    /// node is killed, so panics caused by the kill are not reported.
    panic: Arc<OnceLock<String>>,
    is_panic_reported: bool,
}

/// A runtime that can be dropped from within another runtime.
struct NodeRuntime(Option<Runtime>);

impl NodeRuntime {
    fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> tokio::task::JoinHandle<T> {
        self.0.as_ref().expect("the runtime is only taken at shutdown").spawn(task)
    }
}

impl Drop for NodeRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl<E: Embedded> Process<E> {
    async fn start(setup: Setup) -> Result<Self, StartError> {
        let runtime =
            NodeRuntime(Some(Builder::new_multi_thread().worker_threads(1).enable_all().build()?));
        let node = Arc::new(runtime.spawn(E::start(setup)).await??);
        Ok(Process { pause: None, node, runtime, panic: Arc::default(), is_panic_reported: false })
    }

    fn pause(&mut self) {
        let (pause, resumed) = mpsc::channel();
        self.runtime.spawn(async move { resumed.recv() });
        self.pause = Some(pause);
    }

    /// Kills the node. Returns once its tasks are dropped, and its ports and files are released.
    async fn kill(self) {
        let Process { pause, node, mut runtime, .. } = self;
        let dropped = tokio::task::spawn_blocking(move || drop((pause, runtime.0.take(), node)));
        // A panic in a destructor is ignored, because the node is crashing anyway.
        let _ = dropped.await;
    }
}

/// The nodes that are up.
struct RunningNodes<E>(Arc<Mutex<BTreeMap<Node, Process<E>>>>);

impl<E> Clone for RunningNodes<E> {
    fn clone(&self) -> Self {
        RunningNodes(self.0.clone())
    }
}

impl<E> RunningNodes<E> {
    fn lock_nodes(&self) -> MutexGuard<'_, BTreeMap<Node, Process<E>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<E: Embedded> DatabaseApi for RunningNodes<E> {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        let term = self
            .lock_nodes()
            .get(&endpoint.node)
            .filter(|it| it.pause.is_none())
            .map(|it| it.node.leads());
        let status = term.map(|term| NodeStatus {
            leads: term.is_some(),
            term: term.unwrap_or(0),
            index: 0,
        });
        Box::pin(async move { status.ok_or_else(|| NotServing::silent("it is down or paused")) })
    }

    fn connect(
        &self,
        _home: Endpoint,
        _endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(self.clone()))
    }

    fn has_log_position(&self, _status: &NodeStatus) -> bool {
        false
    }

    fn has_leader(&self) -> bool {
        E::HAS_LEADER
    }
}

impl<E: Embedded> Connection for RunningNodes<E> {
    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        let task = self.lock_nodes().get(&endpoint.node).map(|process| {
            let (node, operation) = (process.node.clone(), operation.clone());
            let panic = process.panic.clone();
            process
                .runtime
                .spawn(async move { record_panic(node.perform(&operation), &panic).await })
        });
        Box::pin(async move {
            let Some(mut task) = task else {
                return Attempt::Elsewhere { leader: None, why: "the node is down".into() };
            };
            let result = tokio::time::timeout(timeout, &mut task).await;
            task.abort();
            match result {
                Ok(Ok(attempt)) => attempt,
                Ok(Err(crash)) => Attempt::Unsure(crash.to_string()),
                Err(_) => Attempt::Unsure(TIMEOUT.into()),
            }
        })
    }
}

/// Runs `future`, and stores the panic message in `message` if it panics. The client cannot report
/// the panic, because it may already have timed out, for example while the backtrace was printed.
async fn record_panic<T>(future: impl Future<Output = T>, message: &OnceLock<String>) -> T {
    let mut future = std::pin::pin!(future);
    std::future::poll_fn(|context| {
        catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context))).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or(panic.downcast_ref::<&str>().copied());
            message.get_or_init(|| text.unwrap_or_default().to_owned());
            resume_unwind(panic)
        })
    })
    .await
}

struct EmbeddedCluster<E> {
    handle: ClusterHandle,
    running: RunningNodes<E>,
    links: Links,
    directory: RunDir,
    /// The active faults by id, each with whether it took effect immediately.
    active: BTreeMap<u64, (Action, bool)>,
}

impl<E: Embedded> EmbeddedCluster<E> {
    /// Starts each of `nodes` that is down.
    async fn start(&self, nodes: &BTreeSet<Node>) -> Result<(), SystemError> {
        for &node in nodes {
            if !self.running.lock_nodes().contains_key(&node) {
                let failed =
                    |source| SystemError::Other { what: format!("cannot start {node}"), source };
                let process = self.start_node(node).await.map_err(failed)?;
                self.running.lock_nodes().insert(node, process);
            }
        }
        Ok(())
    }

    async fn start_node(&self, node: Node) -> Result<Process<E>, StartError> {
        let data = self.directory.node(&node.to_string());
        std::fs::create_dir_all(&data)?;
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        self.links.set_upstream(node, address);
        Process::start(Setup { node, address, peers: self.links.peers(node).collect(), data }).await
    }

    async fn kill(&self, nodes: impl Iterator<Item = Node>) {
        let killed: Vec<_> =
            nodes.filter_map(|node| self.running.lock_nodes().remove(&node)).collect();
        for process in killed {
            process.kill().await;
        }
    }

    /// Applies `action`. `ends` lists the ids of the faults that the action heals, and the result
    /// reports whether each of them took effect.
    async fn apply_and_report_effects(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
        fault: Option<u64>,
        ends: &[u64],
    ) -> Result<Applied, SystemError> {
        let impacts = self.links.impacts();
        let applied = self.apply_action(action, kept).await?;
        self.active.extend(fault.map(|fault| (fault, (action.clone(), applied.took_effect))));
        let ended = |&fault: &u64| {
            let (action, was_immediate) = self.active.remove(&fault)?;
            Some(Ended {
                fault,
                took_effect: was_immediate || has_affected_traffic(&action, &impacts),
                observed: String::new(),
            })
        };
        Ok(Applied { ended: ends.iter().filter_map(ended).collect(), ..applied })
    }

    async fn apply_action(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
    ) -> Result<Applied, SystemError> {
        let (all, mut applied) = (&self.running, Applied::default());
        let is_any_up =
            |nodes: &BTreeSet<Node>| all.lock_nodes().keys().any(|node| nodes.contains(node));
        match action {
            Action::Link(fault, grudge) => self.links.inject(*fault, grudge)?,
            Action::Heal => _ = self.links.heal(),
            Action::Shutdown(Shutdown::Kill, nodes) => {
                applied.took_effect = is_any_up(nodes);
                self.kill(nodes.iter().copied()).await;
            }
            Action::Restart(nodes) => self.start(nodes).await?,
            Action::Node(NodeFault::Pause, nodes) => {
                applied.took_effect = is_any_up(nodes);
                all.lock_nodes()
                    .iter_mut()
                    .filter(|(node, _)| nodes.contains(node))
                    .for_each(|(_, it)| it.pause());
            }
            Action::Cure(Part::Process) => all
                .lock_nodes()
                .iter_mut()
                .filter(|(node, _)| !kept.contains(**node, NodeFault::Pause))
                .for_each(|(_, it)| it.pause = None),
            Action::Cure(_) => {}
            _ => applied.observed = "skipped: unsupported for embedded stores".into(),
        }
        Ok(applied)
    }
}

impl<E: Embedded> Cluster for EmbeddedCluster<E> {
    fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError> {
        self.handle.client(number, process)
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(async { self.handle.leader(&BTreeSet::new()).await })
    }

    fn apply<'a>(
        &'a mut self,
        action: &'a Action,
        fault: Option<u64>,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async move {
            self.apply_and_report_effects(action, &KeptFaults::default(), fault, ends).await
        })
    }

    fn apply_keeping<'a>(
        &'a mut self,
        action: &'a Action,
        kept: &'a KeptFaults,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(self.apply_and_report_effects(action, kept, None, ends))
    }

    fn took_effect(&self, mut faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        let impacts = self.links.impacts();
        faults.retain(|fault| {
            self.active.get(fault).is_some_and(|it| has_affected_traffic(&it.0, &impacts))
        });
        Box::pin(async { faults })
    }

    fn take_findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (node, process) in self.running.lock_nodes().iter_mut() {
            if let Some(panic) = process.panic.get().filter(|_| !process.is_panic_reported) {
                process.is_panic_reported = true;
                let message = format!("{node} panicked in an operation\n{panic}");
                findings.push(Finding::new(FindingKind::Crash, message));
            }
        }
        findings
    }

    /// Checks only that the cluster is serving. Diverged replicas are detected later, by the final
    /// reads.
    fn settled<'a>(&'a self, _nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        let leaderless = Unsettled { why: "no node is the leader".into(), state: 0 };
        Box::pin(async { self.handle.is_serving().await.then_some(()).ok_or(leaderless) })
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let nodes: Vec<Node> = self.running.lock_nodes().keys().copied().collect();
            self.kill(nodes.into_iter()).await;
        })
    }
}
