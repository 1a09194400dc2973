//! A live node: a protocol core with an HTTP server, storage and peer connections.
//!
//! | module | role |
//! |---|---|
//! | `config` | the configuration of a node |
//! | `faults` | injected clock and disk faults |
//! | `event_loop` | the task that drives the protocol core and executes its effects |
//! | `encoding` | binary encoding of any core's messages and records |
//! | `server`, `admin` | the HTTP API for clients, peers and operators |
//! | `transport`, `peer_stream` | messages to peers, and their connections |
//! | `snapshot` | the HTTP API for the node's local state in a distributed snapshot |
//! | `storage`, `volatile_file` | durable storage, and the loss of unsynced writes on power loss |
//! | `trace_file` | the file in which the node logs its events with vector clocks |
//!
//! ```no_run
//! # async fn example(json: &str) -> Result<(), Box<dyn std::error::Error>> {
//! let node = rashomon_stores::node::Node::start(serde_json::from_str(json)?).await?;
//! println!("listening on {}", node.address());
//! // The node stops when this closure returns. Until then, the closure may inject faults.
//! node.run(async |_faults| {}).await?;
//! # Ok(())
//! # }
//! ```

mod admin;
pub(crate) mod config;
mod encoding;
mod error;
mod event_loop;
pub(crate) mod faults;
mod peer_stream;
pub(crate) mod server;
pub(crate) mod snapshot;
pub(crate) mod storage;
mod trace_file;
mod transaction;
mod transport;
pub(crate) mod volatile_file;

use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use axum::serve::ListenerExt;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::catalogue::Store;
use crate::eventual::Eventual;
use crate::observe::Observer;
use crate::observe::trace::Tracer;
use crate::paxos::Paxos;
use crate::raft::Raft;
use crate::replica::effects::Effects;
use crate::replica::{NodeId, Replica, Setup};
use crate::single::Single;
use config::ConfigError;
use event_loop::{EventLoop, EventLoopCall, EventLoopError};
use faults::{NodeClock, NodeFaults};
use server::{ApiState, NodeInfo};
use storage::{CommitReports, DatabaseOwner, Storage, StoredState};
use trace_file::TraceFile;
use transport::{DecodeFrameFn, PeerLinks, TrafficCounters};

pub use config::Config;
pub use error::NodeError;

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Time that a stopping node waits for in-flight requests.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// A running node. Dropping the handle stops the node without waiting for it.
#[derive(Debug)]
pub struct Node {
    address: SocketAddr,
    faults: NodeFaults,
    stop: watch::Sender<bool>,
    task: JoinHandle<Result<(), NodeError>>,
}

impl Node {
    /// Starts a node that runs the protocol `R`, which need not be a built-in store. Settings in
    /// `config` that are specific to built-in stores are ignored.
    ///
    /// # Errors
    /// Same as [`Node::start`].
    pub async fn start_core<R: Replica>(
        config: Config,
        options: R::Options,
    ) -> Result<Node, NodeError> {
        config.check_common_settings()?;
        let listener = bind_listener(config.listen)?;
        start_protocol::<R>(config, options, listener).await
    }
}

#[doc(hidden)]
impl Node {
    /// Starts a node of a built-in store on its configured address. Requires a tokio runtime with
    /// time and I/O enabled; a current-thread runtime is enough.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the address is in use, or the disk cannot be used.
    pub async fn start(config: Config) -> Result<Node, NodeError> {
        config.validate()?;
        let listener = bind_listener(config.listen)?;
        Node::start_on(config, listener).await
    }

    /// Starts a node on an already bound listener instead of its configured address. This lets a
    /// caller know all nodes' ports before starting any of them.
    ///
    /// # Errors
    /// Same as [`Node::start`].
    pub async fn start_on(config: Config, listener: TcpListener) -> Result<Node, NodeError> {
        config.validate()?;
        start_store(config, listener)?.await
    }

    /// Runs until the future `until` resolves or the node fails. `until` receives a handle for
    /// injecting faults.
    ///
    /// # Errors
    /// Returns the error that stopped the node.
    pub async fn run(mut self, until: impl AsyncFnOnce(NodeFaults)) -> Result<(), NodeError> {
        tokio::select! {
            () = until(self.faults.clone()) => self.stop().await,
            result = self.ended() => result,
        }
    }

    /// Returns the handle for injecting clock and disk faults.
    pub fn faults(&self) -> &NodeFaults {
        &self.faults
    }

    /// Returns the address on which the node listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops the node and waits until its database is closed and its port is free.
    ///
    /// # Errors
    /// Returns the node's error if it had already failed.
    pub async fn stop(mut self) -> Result<(), NodeError> {
        self.stop.send_replace(true);
        self.ended().await
    }

    /// Waits until the node fails.
    ///
    /// # Errors
    /// Returns the error that stopped the node.
    pub async fn ended(&mut self) -> Result<(), NodeError> {
        (&mut self.task).await.unwrap_or_else(|panic| Err(NodeError::Panic(panic)))
    }
}

fn bind_listener(address: SocketAddr) -> Result<TcpListener, NodeError> {
    TcpListener::bind(address).map_err(|source| NodeError::Listen { address, source })
}

/// Starts a node of a built-in store. This returns a boxed future instead of being an `async fn`,
/// because every calling crate would otherwise recompile the node code for all stores.
fn start_store(
    config: Config,
    listener: TcpListener,
) -> Result<BoxFuture<Result<Node, NodeError>>, ConfigError> {
    Ok(match config.store.parse()? {
        Store::Raft(settings) => {
            let options = config.raft_options(settings)?;
            start_protocol::<Raft>(config, options, listener)
        }
        Store::Paxos(settings) => {
            let options = config.paxos_options(settings)?;
            start_protocol::<Paxos>(config, options, listener)
        }
        Store::Single => {
            let options = config.single_options();
            start_protocol::<Single>(config, options, listener)
        }
        Store::Eventual(settings) => {
            let options = config.eventual_options(settings)?;
            start_protocol::<Eventual>(config, options, listener)
        }
    })
}

/// Starts a node that runs the protocol `R`. Only this function and [`EventLoop`] are generic over
/// the protocol, and so compiled once for each.
fn start_protocol<R: Replica>(
    config: Config,
    options: R::Options,
    listener: TcpListener,
) -> BoxFuture<Result<Node, NodeError>> {
    Box::pin(async move {
        let link_timeout = config.timing.link_timeout();
        let (parts, server) =
            open_node_resources(config, listener, encoding::from_json::<R::Record>).await?;
        let EventLoopParts { setup, stored, clock, storage, reports, links, trace } = parts;
        let (id, incarnation) = (setup.id, stored.incarnation);
        let mut effects = Effects::default();
        let core = R::recover(setup, options, stored.records()?, clock.now(), &mut effects)?;
        let status = core.status();
        let (term, entries) = (status.term, status.last_index);
        tracing::info!(
            "{id} starts on {}: incarnation {incarnation}, term {term}, {entries} log entries",
            server.address
        );
        let (trace, tracer) = trace.unzip();
        let mut observer = Observer::new(id, tracer, snapshot::snapshot_options(link_timeout));
        server.peers.iter().for_each(|peer| observer.add_peer(*peer));
        observer.started(clock.now(), incarnation);
        let added_peers = server.faults.added_peers.clone();
        let host = EventLoop::new(
            id,
            (core, effects),
            clock,
            storage,
            (links, added_peers),
            (observer, trace),
        );
        let (calls, inbox) = mpsc::channel(event_loop::INPUT_QUEUE_CAPACITY);
        let host = Box::pin(host.run(inbox, reports));
        Ok(server.spawn_node(host, calls, transport::decode_frame::<R::Message>))
    })
}

/// The resources needed to start a node's protocol core and event loop.
struct EventLoopParts {
    setup: Setup,
    stored: StoredState,
    clock: NodeClock,
    storage: Storage,
    reports: CommitReports,
    links: PeerLinks,
    trace: Option<(TraceFile, Tracer)>,
}

/// The resources needed to start a node's HTTP server.
struct HttpServerParts {
    listener: tokio::net::TcpListener,
    address: SocketAddr,
    faults: NodeFaults,
    peers: Vec<NodeId>,
    traffic: Arc<TrafficCounters>,
    commits: Arc<AtomicU64>,
    about: NodeInfo,
    id: NodeId,
    request_timeout: Duration,
}

/// Opens the listener, storage, peer links and trace file. This setup is the same for every
/// protocol.
fn open_node_resources(
    config: Config,
    listener: TcpListener,
    convert: storage::MigrateRecordFn,
) -> BoxFuture<Result<(EventLoopParts, HttpServerParts), NodeError>> {
    Box::pin(async move {
        let Config { id, ref cluster, ref store, .. } = config;
        let listen_error = |source| NodeError::Listen { address: config.listen, source };
        listener.set_nonblocking(true).map_err(listen_error)?;
        let listener = tokio::net::TcpListener::from_std(listener).map_err(listen_error)?;
        let address = listener.local_addr().map_err(listen_error)?;

        let owner = DatabaseOwner { cluster: cluster.clone(), id, store: store.clone() };
        let data_dir = config.data_dir.clone();
        let faults = NodeFaults::default();
        let disk = faults.disk.clone();
        let opened =
            tokio::task::spawn_blocking(move || storage::open(&data_dir, &owner, disk, convert))
                .await;
        let (storage, reports, stored) = opened.map_err(NodeError::Panic)??;
        let incarnation = stored.incarnation;
        let timeout = config.timing.link_timeout();
        let links =
            PeerLinks::new(cluster, id, &config.peers, timeout).map_err(NodeError::Links)?;
        let trace = config.trace.as_deref().map(|path| TraceFile::open(path, id)).transpose()?;

        let about = NodeInfo {
            cluster: cluster.clone(),
            store: store.clone(),
            bug: config.bug.clone(),
            incarnation,
        };
        let seed = mix_seed(config.seed, u64::from(id.0), incarnation);
        let setup = Setup { id, members: config.members(), seed };
        let server = HttpServerParts {
            listener,
            address,
            peers: config.peers.keys().copied().collect(),
            traffic: links.traffic(),
            commits: storage.commits(),
            about,
            id,
            request_timeout: config.timing.request_timeout(),
            faults,
        };
        let clock = server.faults.clock();
        Ok((EventLoopParts { setup, stored, clock, storage, reports, links, trace }, server))
    })
}

impl HttpServerParts {
    /// Spawns the HTTP server and the event loop. They run until the node is stopped or one of them
    /// ends.
    fn spawn_node(
        self,
        host: BoxFuture<Result<(), EventLoopError>>,
        calls: mpsc::Sender<EventLoopCall>,
        decode_frame: DecodeFrameFn,
    ) -> Node {
        let HttpServerParts { listener, address, faults, traffic, commits, about, .. } = self;
        let (id, request_timeout) = (self.id, self.request_timeout);
        let addressee = server::addressee(&about.cluster, id.0);
        let api = ApiState {
            calls,
            decode_frame,
            traffic,
            commits,
            about,
            id,
            addressee,
            request_timeout,
        };
        let (stop, stopped) = watch::channel(false);
        let task = tokio::spawn(supervise_node_tasks(host, listener, Arc::new(api), stopped));
        Node { address, faults, stop, task }
    }
}

/// Derives a distinct seed for each node and each restart, so that their random timeouts differ.
/// The constants are from SplitMix64.
fn mix_seed(seed: u64, id: u64, incarnation: u64) -> u64 {
    seed ^ id.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ incarnation.wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

/// Runs the event loop and the HTTP server until the node is stopped or either task ends, then
/// stops both.
async fn supervise_node_tasks(
    host: BoxFuture<Result<(), EventLoopError>>,
    listener: tokio::net::TcpListener,
    api: Arc<ApiState>,
    mut stop: watch::Receiver<bool>,
) -> Result<(), NodeError> {
    let mut tasks = JoinSet::new();
    let host = tasks.spawn(async { host.await.map_err(NodeError::from) });
    let (shutdown_sender, mut shutdown_receiver) = watch::channel(());
    let closing = async move { drop(shutdown_receiver.changed().await) };
    // Disable Nagle's algorithm, because responses are small. A failure only adds latency, so it is
    // ignored.
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    let serve = axum::serve(listener, server::router(api)).with_graceful_shutdown(closing);
    tasks.spawn(async { serve.await.map_err(NodeError::Serve) });
    let result = tokio::select! {
        // Dropping the `Node` handle also stops the node.
        _ = stop.wait_for(|stop| *stop) => Ok(()),
        ended = tasks.join_next() => match ended {
            Some(Ok(result)) => result,
            Some(Err(panic)) => Err(NodeError::Panic(panic)),
            None => Ok(()),
        },
    };
    // Aborting the event loop closes the storage and fails all pending requests. The HTTP server
    // then has `SHUTDOWN_GRACE` to send those error responses.
    host.abort();
    shutdown_sender.send_replace(());
    let remaining_tasks = async { while tasks.join_next().await.is_some() {} };
    if tokio::time::timeout(SHUTDOWN_GRACE, remaining_tasks).await.is_err() {
        tasks.shutdown().await;
    }
    result
}
