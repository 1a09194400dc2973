//! A node as a process runs it: a core with HTTP, disk and network around it.
//!
//! | module | role |
//! |---|---|
//! | `config` | the configuration of a node |
//! | `faults` | faults of its clock and its disk |
//! | `host` | the task that owns the core and carries out its effects |
//! | `encoding` | messages and records of any core as bytes |
//! | [`server`], `admin` | the HTTP API, for clients, peers and operators |
//! | `transport`, `stream` | messages to peers, and their connections |
//! | `snapshot` | the node's part of a snapshot, over HTTP |
//! | `storage`, `volatile` | the disk, and the writes that it loses in a power failure |
//! | `trace_file` | the file with the node's trace |
//!
//! ```no_run
//! # async fn example(json: &str) -> Result<(), Box<dyn std::error::Error>> {
//! let node = rashomon_stores::node::Node::start(serde_json::from_str(json)?).await?;
//! println!("listening on {}", node.address());
//! // Resolves when the node is to stop. Until then it may inject faults.
//! node.run(async |_faults| {}).await?;
//! # Ok(())
//! # }
//! ```

mod admin;
mod config;
mod encoding;
mod error;
mod faults;
mod host;
pub mod server;
mod snapshot;
mod storage;
mod stream;
mod trace_file;
mod transaction;
mod transport;
mod volatile;

use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use axum::serve::ListenerExt;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

pub use config::{CHUNK_BYTES_MAX, Config, ConfigError, QuorumSizes, Snapshots, Timing};
pub use error::NodeError;
pub use faults::{NoAilment, NodeFault, NodeFaults};
pub use snapshot::{PartBody, SnapshotBody, Told};
pub use storage::StorageError;
pub use trace_file::TraceError;

#[doc(hidden)]
pub use crate::deprecated::node::*;

use crate::catalogue::Store;
use crate::eventual::Eventual;
use crate::observe::Observer;
use crate::observe::trace::Tracer;
use crate::paxos::Paxos;
use crate::raft::Raft;
use crate::replica::{Effects, NodeId, Replica, Setup};
use crate::single::Single;
use faults::Clock;
use host::{Call, Host, HostError};
use server::{About, Api};
use storage::{Found, Owner, Reports, Storage};
use trace_file::TraceFile;
use transport::{Deliver, Links, Traffic};

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// How long a stopping node waits for requests that are being answered.
const GRACE: Duration = Duration::from_millis(500);

/// A running node. Dropping it stops it, without waiting until it has stopped.
#[derive(Debug)]
pub struct Node {
    address: SocketAddr,
    faults: NodeFaults,
    stop: watch::Sender<bool>,
    task: JoinHandle<Result<(), NodeError>>,
}

impl Node {
    /// Starts a node of the catalogue, on the address in its configuration. Needs a tokio runtime with
    /// time and I/O; a current-thread runtime is enough.
    ///
    /// # Errors
    /// When the configuration is wrong, the address is taken, or the disk cannot be used.
    pub async fn start(config: Config) -> Result<Node, NodeError> {
        config.validate()?;
        let listener = listen(config.listen)?;
        Node::start_on(config, listener).await
    }

    /// Starts a node on a bound listener, not on the address in its configuration. So the ports of
    /// all nodes can be known before any of them runs.
    ///
    /// # Errors
    /// Like [`Node::start`].
    pub async fn start_on(config: Config, listener: TcpListener) -> Result<Node, NodeError> {
        config.validate()?;
        start_store(config, listener)?.await
    }

    /// Starts a node of any core, also of one that is not in the catalogue. Of the configuration, the
    /// settings of the catalogue's stores are not used.
    ///
    /// # Errors
    /// Like [`Node::start`].
    pub async fn start_core<R: Replica>(
        config: Config,
        options: R::Options,
    ) -> Result<Node, NodeError> {
        config.check()?;
        let listener = listen(config.listen)?;
        start::<R>(config, options, listener).await
    }

    /// Runs until `until` resolves, which may inject faults meanwhile, or until the node fails.
    ///
    /// # Errors
    /// When the node fails.
    pub async fn run(mut self, until: impl AsyncFnOnce(NodeFaults)) -> Result<(), NodeError> {
        tokio::select! {
            () = until(self.faults.clone()) => self.stop().await,
            result = self.ended() => result,
        }
    }

    /// The faults of its clock and its disk.
    pub fn faults(&self) -> &NodeFaults {
        &self.faults
    }

    /// The address on which the node listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops the node and waits until its disk is closed and its port free.
    ///
    /// # Errors
    /// When it had failed before.
    pub async fn stop(mut self) -> Result<(), NodeError> {
        self.stop.send_replace(true);
        self.ended().await
    }

    /// Waits until the node fails.
    ///
    /// # Errors
    /// The reason.
    pub async fn ended(&mut self) -> Result<(), NodeError> {
        (&mut self.task).await.unwrap_or_else(|panic| Err(NodeError::Panic(panic)))
    }
}

fn listen(address: SocketAddr) -> Result<TcpListener, NodeError> {
    TcpListener::bind(address).map_err(|source| NodeError::Listen { address, source })
}

/// Starts a node of the catalogue. This is no `async fn`, because the body of one is compiled in every crate
/// that calls it, and with it the nodes of all stores.
fn start_store(
    config: Config,
    listener: TcpListener,
) -> Result<BoxFuture<Result<Node, NodeError>>, ConfigError> {
    Ok(match config.store.parse()? {
        Store::Raft(settings) => {
            let options = config.raft_options(settings)?;
            start::<Raft>(config, options, listener)
        }
        Store::Paxos(settings) => {
            let options = config.paxos_options(settings)?;
            start::<Paxos>(config, options, listener)
        }
        Store::Single => {
            let options = config.single_options();
            start::<Single>(config, options, listener)
        }
        Store::Eventual(settings) => {
            let options = config.eventual_options(settings)?;
            start::<Eventual>(config, options, listener)
        }
    })
}

/// Starts a node of one core. Only this and the [`Host`] are compiled for each core.
fn start<R: Replica>(
    config: Config,
    options: R::Options,
    listener: TcpListener,
) -> BoxFuture<Result<Node, NodeError>> {
    Box::pin(async move {
        let link_timeout = config.timing.link_timeout();
        let (parts, server) = prepare(config, listener, encoding::from_json::<R::Record>).await?;
        let Parts { setup, found, clock, storage, reports, links, trace } = parts;
        let (id, incarnation) = (setup.id, found.incarnation);
        let mut effects = Effects::default();
        let core = R::recover(setup, options, found.records()?, clock.now(), &mut effects)?;
        let status = core.status();
        let (term, entries) = (status.term, status.last_index);
        tracing::info!(
            "{id} starts on {}: start {incarnation}, term {term}, {entries} entries",
            server.address
        );
        let (trace, tracer) = trace.unzip();
        let mut observer = Observer::new(id, tracer, snapshot::manner(link_timeout));
        server.peers.iter().for_each(|peer| observer.meet(*peer));
        observer.started(clock.now(), incarnation);
        let met = server.faults.met.clone();
        let host = Host::new(id, (core, effects), clock, storage, (links, met), (observer, trace));
        let (calls, inbox) = mpsc::channel(host::INBOX_MAX);
        let host = Box::pin(host.run(inbox, reports));
        Ok(server.start(host, calls, transport::deliver::<R::Message>))
    })
}

/// What a core and its host start with.
struct Parts {
    setup: Setup,
    found: Found,
    clock: Clock,
    storage: Storage,
    reports: Reports,
    links: Links,
    trace: Option<(TraceFile, Tracer)>,
}

/// What the server of a node starts with.
struct Server {
    listener: tokio::net::TcpListener,
    address: SocketAddr,
    faults: NodeFaults,
    peers: Vec<NodeId>,
    traffic: Arc<Traffic>,
    commits: Arc<AtomicU64>,
    about: About,
    id: NodeId,
    request_timeout: Duration,
}

/// Opens what a node needs, whatever its core.
fn prepare(
    config: Config,
    listener: TcpListener,
    convert: storage::Convert,
) -> BoxFuture<Result<(Parts, Server), NodeError>> {
    Box::pin(async move {
        let Config { id, ref cluster, ref store, .. } = config;
        let listening = |source| NodeError::Listen { address: config.listen, source };
        listener.set_nonblocking(true).map_err(listening)?;
        let listener = tokio::net::TcpListener::from_std(listener).map_err(listening)?;
        let address = listener.local_addr().map_err(listening)?;

        let owner = Owner { cluster: cluster.clone(), id, store: store.clone() };
        let data_dir = config.data_dir.clone();
        let faults = NodeFaults::default();
        let disk = faults.disk.clone();
        let opened =
            tokio::task::spawn_blocking(move || storage::open(&data_dir, &owner, disk, convert))
                .await;
        let (storage, reports, found) = opened.map_err(NodeError::Panic)??;
        let incarnation = found.incarnation;
        let timeout = config.timing.link_timeout();
        let links = Links::new(cluster, id, &config.peers, timeout).map_err(NodeError::Links)?;
        let trace = config.trace.as_deref().map(|path| TraceFile::open(path, id)).transpose()?;

        let about = About {
            cluster: cluster.clone(),
            store: store.clone(),
            bug: config.bug.clone(),
            incarnation,
        };
        let seed = mix_seed(config.seed, u64::from(id.0), incarnation);
        let setup = Setup { id, members: config.members(), seed };
        let server = Server {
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
        Ok((Parts { setup, found, clock, storage, reports, links, trace }, server))
    })
}

impl Server {
    /// Serves until the node is stopped, or its host ends.
    fn start(
        self,
        host: BoxFuture<Result<(), HostError>>,
        calls: mpsc::Sender<Call>,
        deliver: Deliver,
    ) -> Node {
        let Server { listener, address, faults, traffic, commits, about, .. } = self;
        let (id, request_timeout) = (self.id, self.request_timeout);
        let addressee = server::addressee(&about.cluster, id.0);
        let api = Api { calls, deliver, traffic, commits, about, id, addressee, request_timeout };
        let (stop, stopped) = watch::channel(false);
        let task = tokio::spawn(supervise(host, listener, Arc::new(api), stopped));
        Node { address, faults, stop, task }
    }
}

/// Different nodes and incarnations wait differently, also under one seed (SplitMix64's constants).
fn mix_seed(seed: u64, id: u64, incarnation: u64) -> u64 {
    seed ^ id.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ incarnation.wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

/// Runs host and server until the node is stopped or either ends, and then stops both.
async fn supervise(
    host: BoxFuture<Result<(), HostError>>,
    listener: tokio::net::TcpListener,
    api: Arc<Api>,
    mut stop: watch::Receiver<bool>,
) -> Result<(), NodeError> {
    let mut tasks = JoinSet::new();
    let host = tasks.spawn(async { host.await.map_err(NodeError::from) });
    let (down, mut downed) = watch::channel(());
    let closing = async move { drop(downed.changed().await) };
    // Answers are small and must not wait for each other. Without the option they still arrive.
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    let serve = axum::serve(listener, server::router(api)).with_graceful_shutdown(closing);
    tasks.spawn(async { serve.await.map_err(NodeError::Serve) });
    let result = tokio::select! {
        // A handle that was dropped asks to stop, too.
        _ = stop.wait_for(|stop| *stop) => Ok(()),
        ended = tasks.join_next() => match ended {
            Some(Ok(result)) => result,
            Some(Err(panic)) => Err(NodeError::Panic(panic)),
            None => Ok(()),
        },
    };
    // Aborting drops the host where it stands, and with it the disk; requests that wait for it are
    // answered by that. What the server still has to say then, it may say within the grace.
    host.abort();
    down.send_replace(());
    let rest = async { while tasks.join_next().await.is_some() {} };
    if tokio::time::timeout(GRACE, rest).await.is_err() {
        tasks.shutdown().await;
    }
    result
}
