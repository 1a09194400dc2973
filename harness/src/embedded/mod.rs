//! Tests stores that are Rust libraries inside a test, without separate processes, a sandbox or root.
//!
//! Implement [`Embedded`] for a node. `rashomon::Test` runs a campaign against it, and [`InProcess`] is
//! its system for a single run. Every node has its own tokio runtime, and reaches its peers through
//! a [`Network`] or through TCP proxies. A panic in any task of a node is reported as a crash. Panics
//! and `tracing` events go into the node's log.
//!
//! | fault | implementation |
//! |---|---|
//! | `partition`, `link` | in the [`Network`], and in the proxies, where a link is the set of connections that one node opens to another |
//! | `pause` | the node's runtime is blocked; threads that the store has started keep running |
//! | `kill` | the runtime is dropped, which cancels all tasks at their await points; destructors do run; a [`BufferedDisk`] loses unsynced writes |

mod admin;
mod applied_log;
mod buffered_disk;
mod bypass;
mod cluster;
mod context;
mod gate;
pub(crate) mod in_process;
mod log;
mod network;
mod nodes;
mod runtime;
mod session;
mod signals;
mod threads;
mod turn;
mod virtual_time;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rashomon_nemesis::Node;

use crate::operation::Operation;
use context::NodeContext;

pub use crate::retry::Attempt;
pub use applied_log::AppliedLog;
pub use buffered_disk::BufferedDisk;
pub use in_process::InProcess;
pub use network::Network;
pub use session::Session;

/// An error from starting a node, or from an admin action.
pub type StartError = Box<dyn std::error::Error + Send + Sync>;

/// A running node of a store.
pub trait Embedded: Send + Sync + Sized + 'static {
    /// The name of the store.
    const NAME: &str;
    /// The operations that [`Self::perform`] supports. They determine which workloads can run.
    const FUNCTIONS: &[&str] = &["read", "write", "cas"];
    /// Whether the store has a leader.
    const HAS_LEADER: bool = true;
    /// Whether the store claims that any majority of its nodes accepts writes while the others are down
    /// or cut off. Without this claim, a majority that did so earlier and stops makes the run undecided.
    const SURVIVES_MINORITY: bool = false;
    /// Whether the store may need nodes beyond a majority by design, so that none has to serve alone.
    const NEEDS_MINORITY: bool = false;
    /// The time in which the store claims to recover from all faults. Without it, replicas of an
    /// eventually consistent store that still differ after 30 s make the run undecided.
    const RECOVERY_TIMEOUT: Option<Duration> = None;
    /// The time after which a lost leader has certainly been replaced. Faults are timed by it, and a
    /// majority gets ten times as long to accept a write.
    const ELECTION_TIME: Option<Duration> = None;
    /// The actions that [`Self::admin`] supports: `add` with `remove`, `transfer`, and any of the
    /// store's own, such as `snapshot`.
    const ADMIN_ACTIONS: &[&str] = &[];
    /// Whether an update takes effect at most once, however often its [`Session`] sends it. Clients then
    /// resend an update after [`Attempt::Unsure`].
    const RETRIES_SAFE: bool = false;
    /// Whether the messages of [`Network::send`] may overtake each other. A delayed kind of message then
    /// holds up no other, which finds more bugs.
    const ALLOWS_REORDERING: bool = false;

    /// Starts a node, for the first time or after a crash. Must not wait for other nodes.
    fn start(setup: Setup) -> impl Future<Output = Result<Self, StartError>> + Send;

    /// Performs `operation` once. The harness retries at other nodes, and drops the future at the
    /// timeout. If the outcome is in doubt, return [`Attempt::Unsure`].
    fn perform(&self, operation: &Operation) -> impl Future<Output = Attempt> + Send;

    /// Returns the node's term if it is the leader. Needed only with [`Self::HAS_LEADER`].
    fn leads(&self) -> Option<u64> {
        None
    }

    /// Returns the position of the last log entry that the node has applied. After the faults, all nodes
    /// must then reach the same position.
    fn applied(&self) -> Option<u64> {
        None
    }

    /// Performs one of [`Self::ADMIN_ACTIONS`].
    ///
    /// `add`, `remove` and `transfer` run on the leader, and `node` is the one that joins, leaves or
    /// takes over. They are repeated after an error, and may overlap. A change of members must return
    /// `Ok` only once it is committed. For any other action, `node` is this node.
    ///
    /// # Errors
    /// An error means that the outcome is unknown. It is logged, and is no violation.
    fn admin(
        &self,
        action: &str,
        node: Node,
    ) -> impl Future<Output = Result<(), StartError>> + Send {
        async move { panic!("cannot perform `{action}` for {node}; implement `Embedded::admin`") }
    }
}

/// The parameters for starting a node.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The node's identity.
    pub node: Node,
    /// The address on which a node that uses TCP must listen for its peers.
    pub address: SocketAddr,
    /// The address of the proxy through which this node reaches each initial member. Every node has its
    /// own proxies, so a node must not pass these addresses to other nodes.
    pub peers: BTreeMap<Node, SocketAddr>,
    /// The node's data directory, which survives crashes.
    pub data: PathBuf,
}

/// All methods but [`nodes`](Self::nodes) panic unless they are called by a task of the node, such as
/// [`Embedded::start`].
impl Setup {
    /// Returns the initial members and this node, in order.
    pub fn nodes(&self) -> impl Iterator<Item = Node> + use<> {
        let all: BTreeSet<Node> = self.peers.keys().copied().chain([self.node]).collect();
        all.into_iter()
    }

    /// Returns the nodes that found the cluster, in order. Any other node joins by the
    /// [admin action](Embedded::admin) `add`.
    pub fn initial_members(&self) -> impl Iterator<Item = Node> + use<> {
        Node::first(context().machine.initial_size)
    }

    /// Returns the address of this node's proxy for `node`, if that has been started. Unlike
    /// [`peers`](Self::peers), it knows the nodes that were added to the cluster.
    pub fn peer(&self, node: Node) -> Option<SocketAddr> {
        lock(&context().machine.peers).get(&node).copied()
    }

    /// Returns a seed for the node's random numbers. It depends on the run's seed, and differs for
    /// each node and each start.
    pub fn seed(&self) -> u64 {
        context().seed
    }

    /// Returns the node's connection to the other nodes.
    ///
    /// # Panics
    /// If `E` is not the type that is being tested.
    #[track_caller]
    pub fn network<E: Embedded>(&self) -> Network<E> {
        let context = context();
        let nodes = context.nodes.upgrade().and_then(|nodes| nodes.downcast().ok());
        Network::new(&nodes.expect("`network` needs the type of the node that is tested"), context)
    }

    /// Returns the node's value called `name`, which survives its crashes. It starts as the default,
    /// and every change to it is durable at once.
    ///
    /// # Panics
    /// If that value has another type.
    #[track_caller]
    pub fn disk<T: Default + Send + Sync + 'static>(&self, name: &str) -> Arc<T> {
        context().machine.disk(name)
    }

    /// Like [`disk`](Self::disk), but a crash can lose the changes since the last
    /// [`sync`](BufferedDisk::sync). A clone of `T` must share no state with the original.
    ///
    /// # Panics
    /// If that value has another type.
    #[track_caller]
    pub fn buffered_disk<T: Clone + Default + Send + 'static>(
        &self,
        name: &str,
    ) -> BufferedDisk<T> {
        let context = context();
        BufferedDisk::open(context.machine.disk(name), name, &context)
    }

    /// Returns the means for the node to report each log entry that it applies.
    #[track_caller]
    pub fn applied_log(&self) -> AppliedLog {
        AppliedLog::new(context())
    }
}

#[track_caller]
fn context() -> Arc<NodeContext> {
    NodeContext::current().expect("only a node's own tasks can use its `Setup`")
}

/// Locks `mutex`, even after a node has panicked. These locks are those of `std`, because `parking_lot`
/// reads the clock, which is virtual on a node's thread and is itself kept under a lock.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
