//! The HTTP client of the built-in stores. The retry logic is in [`retry`](rashomon_harness::internal::retry).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, Instant};

use rashomon_builtin::request::request;
use rashomon_builtin::transactions;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::retry::{Next, RETRY_DELAY, RetryState};
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::operation::{Answer, Operation};
use rashomon_harness::system::{BoxFuture, Client};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::os::shortage::Shortage;
use rashomon_stores::internal::kv::context::Context;
use rashomon_stores::internal::kv::transaction::Transaction;
use rashomon_stores::internal::node::server::{CONTEXT_HEADER, TO_HEADER, addressee};
use rashomon_stores::kv::{Command, Op};
use rashomon_stores::replica::Request;
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value as Json, json};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The shared table of node addresses and removed nodes. A node may listen on another port after a
/// restart.
#[derive(Clone, Debug)]
pub(crate) struct NodeAddresses {
    cluster: Arc<str>,
    table: Arc<RwLock<AddressTable>>,
}

#[derive(Debug)]
struct AddressTable {
    addresses: Vec<SocketAddr>,
    /// Indices of nodes that were removed from the cluster.
    removed: BTreeSet<usize>,
}

impl NodeAddresses {
    /// Creates the table from the addresses of all nodes, in node order.
    pub(crate) fn new(cluster: &str, addresses: Vec<SocketAddr>) -> Self {
        let table = AddressTable { addresses, removed: BTreeSet::new() };
        NodeAddresses { cluster: cluster.into(), table: Arc::new(RwLock::new(table)) }
    }

    /// Builds a request for `path` at `node`. A header names the intended recipient, because
    /// another process may have taken over the port.
    pub(crate) fn request(
        &self,
        http: &reqwest::Client,
        method: Method,
        node: usize,
        path: &str,
    ) -> RequestBuilder {
        let to = addressee(&self.cluster, u16::try_from(node + 1).unwrap_or(u16::MAX));
        http.request(method, format!("http://{}{path}", self.get(node))).header(TO_HEADER, to)
    }

    /// Returns the current address of the node with the zero-based index `node`.
    pub(crate) fn get(&self, node: usize) -> SocketAddr {
        self.table().addresses[node]
    }

    /// Updates the address of `node`.
    pub(crate) fn set(&self, node: usize, address: SocketAddr) {
        self.table_mut().addresses[node] = address;
    }

    /// Marks `node` as removed from the cluster, or as a member again. Clients do not start
    /// operations at removed nodes.
    pub(crate) fn set_removed(&self, node: usize, is_removed: bool) {
        let mut table = self.table_mut();
        if is_removed {
            table.removed.insert(node);
        } else {
            table.removed.remove(&node);
        }
    }

    /// Returns `node` if it is a cluster member. If it was removed, returns another member, chosen
    /// so that the clients of removed nodes are spread over the remaining members.
    fn member_or_substitute(&self, node: usize) -> usize {
        let table = self.table();
        let is_member = |node: &usize| !table.removed.contains(node);
        if is_member(&node) {
            return node;
        }
        let members: Vec<usize> = (0..table.addresses.len()).filter(is_member).collect();
        members.get(node % members.len().max(1)).copied().unwrap_or(node)
    }

    fn table(&self) -> RwLockReadGuard<'_, AddressTable> {
        self.table.read().expect("no code panics with the lock held")
    }

    fn table_mut(&self) -> RwLockWriteGuard<'_, AddressTable> {
        self.table.write().expect("no code panics with the lock held")
    }

    /// Appends the address of a new node.
    pub(crate) fn add(&self, address: SocketAddr) {
        self.table_mut().addresses.push(address);
    }

    /// Returns the number of nodes, including removed ones.
    pub(crate) fn count(&self) -> usize {
        self.table().addresses.len()
    }
}

/// An HTTP client of a built-in store. It corresponds to one Jepsen-style process in the history.
#[derive(Debug)]
pub(crate) struct HttpClient {
    http: reqwest::Client,
    addresses: NodeAddresses,
    home: usize,
    session: u64,
    sequence: u64,
    timeout: Duration,
    /// The latest causal context (version information) of each key, if the store returns contexts.
    contexts: BTreeMap<Value, Context>,
    /// Whether indeterminate requests may be retried.
    retries_indeterminate: bool,
    /// Whether each operation starts at the next node, in round-robin order.
    rotates_nodes: bool,
    /// Whether another node is tried if one does not respond.
    fails_over: bool,
}

/// The body of an error response from a built-in store.
#[derive(Deserialize)]
struct StoreError {
    error: String,
    #[serde(default)]
    message: String,
    /// The leader's node number, starting at 1.
    leader: Option<u16>,
    definite: bool,
}

impl HttpClient {
    /// Creates a client for the process number `session`, which starts every operation at the node
    /// `home`.
    ///
    /// # Errors
    /// When the HTTP client cannot be built.
    pub(crate) fn new(
        addresses: NodeAddresses,
        home: usize,
        session: u64,
        timeout: Duration,
    ) -> reqwest::Result<Self> {
        let http =
            reqwest::Client::builder().connect_timeout(CONNECT_TIMEOUT).no_proxy().build()?;
        let contexts = BTreeMap::new();
        Ok(HttpClient {
            http,
            addresses,
            home,
            session,
            sequence: 0,
            timeout,
            contexts,
            retries_indeterminate: true,
            rotates_nodes: false,
            fails_over: true,
        })
    }

    /// Sets whether indeterminate requests are retried. Retrying is safe only if the store
    /// deduplicates requests.
    pub(crate) fn with_indeterminate_retries(self, retries_indeterminate: bool) -> Self {
        HttpClient { retries_indeterminate, ..self }
    }

    /// Sets whether each operation starts at the next node, in round-robin order.
    pub(crate) fn with_node_rotation(self, rotates_nodes: bool) -> Self {
        HttpClient { rotates_nodes, ..self }
    }

    async fn send_once(
        &mut self,
        node: usize,
        operation: &Operation,
        timeout: Duration,
    ) -> Attempt {
        let Some(request) = self.request(node, operation) else {
            return Attempt::Refused(format!("the store has no operation `{}`", operation.f));
        };
        let sent = request.timeout(timeout).send().await.inspect_err(Shortage::note);
        match sent {
            Ok(response) => {
                let (attempt, context) = parse_response(response, operation).await;
                if let (Some(context), Some(key)) = (context, &operation.key) {
                    self.contexts.entry(key.clone()).or_default().merge(&context);
                }
                attempt
            }
            // Without a connection, the request cannot have reached the node.
            Err(error) if error.is_connect() => {
                Attempt::Elsewhere { leader: None, why: ErrorCode::NoConnection.into() }
            }
            Err(error) if error.is_timeout() => Attempt::Unsure("timeout".into()),
            Err(error) => Attempt::Unsure(root_cause(&error)),
        }
    }

    /// Builds the HTTP request for `operation`. Returns `None` if the built-in stores do not
    /// support it.
    fn request(&self, node: usize, operation: &Operation) -> Option<RequestBuilder> {
        let key = format!("/kv/{}", operation.key_name());
        let post = |action: &str, body| (Method::POST, format!("{key}/{action}"), Some(body));
        let (method, path, body) = match request(operation, None)? {
            Request::Write(Command { op, .. }) => match op {
                Op::Delete { .. } => (Method::DELETE, key, None),
                Op::Put { value, .. } => (Method::PUT, key, Some(json!({ "value": value }))),
                Op::Cas { expected, new, .. } => {
                    post("cas", json!({ "expected": expected, "new": new }))
                }
                Op::Append { value, .. } => post("append", json!({ "value": value })),
                Op::Add { element, .. } => post("add", json!({ "value": element })),
                Op::Increment { by, .. } => post("increment", json!({ "by": by })),
            },
            Request::Transaction(Transaction { steps, .. }) => {
                (Method::POST, "/txn".to_owned(), Some(json!({ "steps": steps })))
            }
            _ => (Method::GET, key, None),
        };
        match &body {
            Some(body) => transcript::note(format_args!("{method} {path} {body}")),
            None => transcript::note(format_args!("{method} {path}")),
        }
        let mut builder = self
            .addresses
            .request(&self.http, method, node, &path)
            .header("rashomon-session", self.session)
            .header("rashomon-sequence", self.sequence);
        let context = operation.key.as_ref().and_then(|key| self.contexts.get(key));
        if let Some(context) = context {
            builder = builder.header(CONTEXT_HEADER, context.to_string());
        }
        if let Some(body) = body {
            builder = builder.json(&body);
        }
        Some(builder)
    }
}

impl HttpClient {
    async fn perform_with_retries(&mut self, operation: &Operation) -> Answer {
        self.sequence += 1;
        let deadline = Instant::now() + self.timeout;
        let remaining = || deadline.saturating_duration_since(Instant::now());
        let nodes = self.addresses.count();
        let home = node_at_index(self.addresses.member_or_substitute(self.home));
        let retry = RetryState::new(home, node_at_index(nodes - 1).0, operation.is_read());
        let mut retry = retry
            .retry_indeterminate_writes(self.retries_indeterminate)
            .with_failover(self.fails_over);
        if self.rotates_nodes {
            self.home = (self.home + 1) % nodes;
        }
        loop {
            let attempt = self.send_once(node_index(retry.node), operation, remaining()).await;
            match retry.after(attempt, remaining()) {
                Next::Ask => {}
                Next::AskLater => {
                    retry.node =
                        node_at_index(self.addresses.member_or_substitute(node_index(retry.node)));
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                Next::End(answer) => return answer,
            }
        }
    }
}

impl Client for HttpClient {
    fn disable_failover(&mut self) {
        self.fails_over = false;
    }

    fn home(&self) -> Node {
        node_at_index(self.home)
    }

    fn renew(&mut self, process: u64) {
        self.session = process;
        self.sequence = 0;
        self.contexts.clear();
    }

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        Box::pin(self.perform_with_retries(operation))
    }
}

/// Returns the node with the zero-based `index`; node numbers start at 1.
fn node_at_index(index: usize) -> Node {
    Node(u16::try_from(index + 1).unwrap_or(u16::MAX))
}

fn node_index(node: Node) -> usize {
    usize::from(node.0) - 1
}

/// Parses a response into the attempt's outcome and the causal context, if the store returned one.
async fn parse_response(response: Response, operation: &Operation) -> (Attempt, Option<Context>) {
    let status = response.status();
    let body: Json = match response.json().await {
        Ok(body) => body,
        Err(error) => {
            return (Attempt::Unsure(format!("{status}: {}", root_cause(&error))), None);
        }
    };
    if status.is_success() {
        let context = body.get("context").and_then(|context| Context::deserialize(context).ok());
        return (parse_success_body(&body, operation), context);
    }
    (parse_error_body(status, &body), None)
}

fn parse_error_body(status: StatusCode, body: &Json) -> Attempt {
    match StoreError::deserialize(body) {
        Ok(error) if error.definite && status == StatusCode::MISDIRECTED_REQUEST => {
            Attempt::Elsewhere { leader: error.leader.map(Node), why: error.error }
        }
        Ok(error) if error.definite && status.is_server_error() => {
            Attempt::Elsewhere { leader: None, why: error.error }
        }
        Ok(error) if error.definite => {
            Attempt::Refused(format!("{}: {}", error.error, error.message))
        }
        Ok(error) => Attempt::Unsure(error.error),
        Err(_) => Attempt::Unsure(format!("{status} with an unrecognised body")),
    }
}

fn parse_success_body(body: &Json, operation: &Operation) -> Attempt {
    if let Some(reads) = body.get("reads") {
        return match Vec::deserialize(reads) {
            Ok(reads) => Attempt::Done(transactions::result_value(operation, &reads)),
            Err(error) => {
                Attempt::Unsure(format!("invalid `reads` field in the response: {error}"))
            }
        };
    }
    if operation.is_read() {
        // `values` holds the siblings left by concurrent writes, which are read together.
        return match body.get("value").or_else(|| body.get("values")) {
            Some(value) => match Value::deserialize(value) {
                Ok(value) => Attempt::Done(value),
                Err(error) => Attempt::Unsure(format!("invalid value in the response: {error}")),
            },
            None => Attempt::Unsure("the response contains no value".into()),
        };
    }
    if operation.expected_and_new().is_none() {
        return Attempt::Done(operation.value.clone());
    }
    match body.get("applied").and_then(Json::as_bool) {
        Some(true) => Attempt::Done(operation.value.clone()),
        Some(false) => {
            let current = body.get("current").unwrap_or(&Json::Null);
            Attempt::Mismatch { found: Value::deserialize(current).ok() }
        }
        None => Attempt::Unsure("the response does not say whether the write was applied".into()),
    }
}

/// Returns the message of the innermost source of `error`. `reqwest` wraps the real cause in two
/// generic layers.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_of_removed_nodes_move_to_members() {
        let unbound: SocketAddr = ([127, 0, 0, 1], 0).into();
        let addresses = NodeAddresses::new("c", vec![unbound; 5]);
        let homes = || (0..5).map(|node| addresses.member_or_substitute(node)).collect::<Vec<_>>();
        assert_eq!(homes(), [0, 1, 2, 3, 4]);
        for node in 0..3 {
            addresses.set_removed(node, true);
        }
        addresses.add(unbound);
        assert_eq!(homes(), [3, 4, 5, 3, 4], "spread over the remaining members");
        addresses.set_removed(1, false);
        assert_eq!(addresses.member_or_substitute(1), 1);
        for node in 0..6 {
            addresses.set_removed(node, true);
        }
        assert_eq!(addresses.member_or_substitute(2), 2, "no member is left");
    }
}
