//! The nodes that are up, as clients and other nodes reach them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::link::messages::MessageLink;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::{AbortHandle, JoinHandle};
use tokio::time::Instant;
use tracing::Level;

use super::admin::Call;
use super::context::NodeContext;
use super::runtime::{Message, NodeRuntime};
use super::session::Session;
use super::signals::Signals;
use super::threads::Resources;
use super::{Embedded, lock};
use crate::client::connection::{Connection, SessionKind};
use crate::client::status::{NotServing, StatusResult};
use crate::client::{DatabaseApi, Endpoint, Endpoints, NodeStatus};
use crate::operation::Operation;
use crate::operation::error_code::ErrorCode;
use crate::retry::Attempt;
use crate::system::{BoxFuture, SystemError};

/// The target of the log lines about operations.
const LOG_TARGET: &str = "rashomon::client";
/// The time within which a node redirects an operation that it has not worked on.
const LATE_REDIRECT: Duration = Duration::from_millis(10);

/// A node that has started.
pub(super) struct Process<E> {
    pub(super) runtime: Arc<NodeRuntime>,
    pub(super) node: Arc<E>,
    pub(super) resources: Resources,
}

impl<E: Embedded> Process<E> {
    /// Kills the node. Returns once its tasks are dropped, and its ports and files are released.
    /// A panic in a destructor is ignored, because the node is crashing anyway.
    /// The result lists what its own threads may still hold.
    pub(super) async fn kill(self) -> Resources {
        let Process { runtime, node, resources } = self;
        let context = runtime.context.clone();
        context.kill();
        if runtime.turns.is_some() {
            // Another thread would not be deterministic. A task that a destructor spawns must not run.
            let handle = runtime.tokio().handle().clone();
            let _entered = handle.enter();
            // The runtime waits for blocking work, which may wait for something that the node owns.
            context.catch_panic(|| drop((node, runtime)));
            return resources;
        }
        let shut_down = move || {
            let _entered = context.enter();
            Arc::into_inner(runtime).into_iter().for_each(NodeRuntime::shut_down);
            drop(node);
        };
        let _ = tokio::task::spawn_blocking(shut_down).await;
        resources
    }
}

/// What is needed to call a node, without a lock.
pub(super) struct Target<E> {
    node: Arc<E>,
    runtime: Handle,
    pub(super) context: Arc<NodeContext>,
    inbox: UnboundedSender<Message>,
    is_paused: bool,
}

impl<E: Embedded> Target<E> {
    /// Runs `receive` on the node, after all earlier messages.
    pub(super) fn deliver(self, receive: impl FnOnce(&E) + Send + 'static) {
        let Target { node, context, inbox, .. } = self;
        let _ = inbox.send(Box::new(move || _ = context.catch_panic(|| receive(&node))));
    }

    /// Spawns a task on the node.
    pub(super) fn spawn<F>(self, task: impl FnOnce(Arc<E>) -> F) -> NodeTask<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        NodeTask { handle: self.runtime.spawn(task(self.node)), context: self.context }
    }
}

pub(super) struct NodeTask<T> {
    handle: JoinHandle<T>,
    context: Arc<NodeContext>,
}

impl<T> NodeTask<T> {
    pub(super) fn abort_handle(&self) -> AbortHandle {
        self.handle.abort_handle()
    }

    /// Returns the task's result, or `None` if it panics or its node is killed.
    pub(super) async fn join(&mut self) -> Option<T> {
        // A runtime drops its tasks in an order that depends on their IDs, which all threads share.
        // The notification comes first, and wakes those who wait in a deterministic order.
        let joined = tokio::select! {
            biased;
            joined = &mut self.handle => joined,
            () = self.context.killed.notified() => return None,
        };
        if let Some(error) = joined.as_ref().err().filter(|error| error.is_panic()) {
            self.context.note_caught_panic(&format!("panicked: {error}"));
        }
        joined.ok()
    }
}

pub(super) struct Nodes<E> {
    pub(super) processes: Mutex<BTreeMap<Node, Process<E>>>,
    /// The links for messages, by sender and receiver. Each node also has one to itself.
    pub(super) links: Mutex<BTreeMap<(Node, Node), SharedLink>>,
    pub(super) signals: Arc<Signals>,
}

type SharedLink = Arc<Mutex<MessageLink>>;

impl<E> Nodes<E> {
    /// Returns the link between two nodes, if both have ever been started.
    pub(super) fn link(&self, from: Node, to: Node) -> Option<SharedLink> {
        lock(&self.links).get(&(from, to)).cloned()
    }

    /// Returns `node`, unless it is down.
    pub(super) fn target(&self, node: Node) -> Option<Target<E>> {
        lock(&self.processes).get(&node).map(|Process { runtime, node, .. }| Target {
            node: node.clone(),
            runtime: runtime.tokio().handle().clone(),
            context: runtime.context.clone(),
            inbox: runtime.inbox.clone(),
            is_paused: runtime.is_paused(),
        })
    }
}

/// The clients' view of the nodes.
pub(super) struct Api<E> {
    nodes: Arc<Nodes<E>>,
    /// The number of clients so far.
    sessions: AtomicU64,
}

impl<E: Embedded> Api<E> {
    pub(super) fn new(nodes: Arc<Nodes<E>>) -> Self {
        Api { nodes, sessions: AtomicU64::new(0) }
    }

    /// Returns the status that `read` finds at `node`.
    fn query(
        &self,
        node: Node,
        read: impl FnOnce(&E) -> NodeStatus,
    ) -> BoxFuture<'_, StatusResult> {
        let running = self.nodes.target(node).filter(|target| !target.is_paused);
        let status = running.and_then(|target| {
            // In virtual time, each runtime has its own clock.
            let _entered = target.runtime.enter();
            target.context.catch_panic(|| read(&target.node))
        });
        Box::pin(async move { status.ok_or_else(|| NotServing::silent("it is down or paused")) })
    }
}

impl<E: Embedded> DatabaseApi for Api<E> {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        self.query(endpoint.node, |node| {
            let term = node.leads();
            NodeStatus { leads: term.is_some(), term: term.unwrap_or(0), index: 0 }
        })
    }

    /// Leaves out the term, which only the leader reports.
    fn final_status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        self.query(endpoint.node, |node| NodeStatus {
            leads: node.leads().is_some(),
            term: 0,
            index: node.applied().unwrap_or(0),
        })
    }

    fn connect(
        &self,
        _home: Endpoint,
        _endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        let session = Session::new(self.sessions.fetch_add(1, Ordering::Relaxed) + 1);
        Ok(Box::new(ClientConnection { nodes: self.nodes.clone(), session }))
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        _endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async move {
            let target = self.nodes.target(at.node).ok_or(ErrorCode::NodeDown)?;
            Call::start(target, action, at.node).result().await.map(|()| "done".into())
        })
    }

    fn retries_safe(&self) -> bool {
        E::RETRIES_SAFE
    }

    fn has_log_position(&self, _status: &NodeStatus) -> bool {
        false
    }

    fn has_leader(&self) -> bool {
        E::HAS_LEADER
    }
}

struct ClientConnection<E> {
    nodes: Arc<Nodes<E>>,
    session: Session,
}

impl<E: Embedded> Connection for ClientConnection<E> {
    fn begin(&mut self) {
        self.session.begin_request();
    }

    fn session(&mut self, _endpoint: Endpoint) -> SessionKind {
        SessionKind::AtNode
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            let Some(target) = self.nodes.target(endpoint.node) else {
                return Attempt::Elsewhere { leader: None, why: ErrorCode::NodeDown.into() };
            };
            let request = operation.clone();
            let session = self.session.clone();
            let mut task = target.spawn(async move |node| {
                // A node that is paused has not begun to work on the operation.
                let began = Instant::now();
                let attempt = session.scope(async { node.perform(&request).await }).await;
                (attempt, began.elapsed())
            });
            let result = tokio::time::timeout(timeout, task.join()).await;
            task.handle.abort();
            match result {
                Ok(Some((attempt, duration))) => {
                    log_attempt(&task.context, operation, &attempt, duration);
                    attempt
                }
                Ok(None) => Attempt::Unsure("the node was killed, or panicked".into()),
                Err(_) => Attempt::Unsure(ErrorCode::Timeout.into()),
            }
        })
    }
}

/// Logs the result of `operation`, which took the node of `context` this `duration`. A late redirect of an update
/// gets a higher level, because the node may have proposed it meanwhile.
fn log_attempt(
    context: &NodeContext,
    operation: &Operation,
    attempt: &Attempt,
    duration: Duration,
) {
    let is_redirect = matches!(attempt, Attempt::Elsewhere { .. }) && !operation.is_read();
    let is_late = is_redirect && duration >= LATE_REDIRECT;
    let level = if is_late { Level::INFO } else { Level::DEBUG };
    let log = &context.machine.log;
    if log.is_enabled(LOG_TARGET, level) {
        let time = duration.as_millis();
        let remark = if is_late { "; the client may send it again" } else { "" };
        let text = format!("`perform` of {operation} returned {attempt:?} after {time} ms{remark}");
        log.write(level, format_args!("{LOG_TARGET}: {text}"));
    }
}
