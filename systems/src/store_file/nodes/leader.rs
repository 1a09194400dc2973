//! Determines whether a node is ready, and whether it is the leader, using an HTTP request, a
//! command, an SQL query or the client program.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rashomon_checker::history::Value;
use rashomon_harness::internal::client::status::{NotServing, StatusResult, answer_within};
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints, NodeStatus};
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::operation::Operation;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::Node;
use serde::Deserialize;
use tokio::net::TcpStream;

use super::cluster::StoreFileCluster;
use super::steps::{POLL_INTERVAL, PROBE_TIMEOUT};
use crate::store_file::clients::client_program::ClientProcesses;
use crate::store_file::clients::http_client::ExchangeError;
use crate::store_file::clients::response::{Condition, Evaluation, Pointer, Response};
use crate::store_file::format::file::request::RequestLine;
use crate::store_file::format::template::{
    MemberScope, NodeScope, Template, node_placeholder_value,
};

/// Timeout of a leader query by command or client program.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(3);
/// The output of the leader query command is cached for this multiple of the command's running
/// time, up to [`MAX_CACHE_TIME`]. Without the cache, ten commands per second and node would take CPU
/// time from the store.
const CACHE_TIME_FACTOR: u32 = 5;
const MAX_CACHE_TIME: Duration = Duration::from_secs(1);
/// The least time for which a response may lack the field that tells the leader.
const MISSING_FIELD_TIME: Duration = Duration::from_secs(10);

/// The table `[leader]`. It has exactly one of `request`, `run`, `sql` and `operation`.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Leader {
    /// The HTTP request that is sent to each node, as in `GET /status`.
    request: Option<RequestLine<MemberScope>>,
    /// The body of `request`.
    body: Option<Template<MemberScope>>,
    /// A command that prints the response. It times out after 3 s, and a slow command is run less
    /// often.
    pub(crate) run: Option<Template<NodeScope>>,
    /// An SQL query whose first value, which must be text, is the response. Requires the top-level
    /// `sql`.
    pub(crate) sql: Option<String>,
    /// An operation of the client program, whose result is the response. Requires `client`.
    pub(crate) operation: Option<String>,
    /// The role whose nodes elect a leader. Default: all nodes are queried.
    pub(crate) role: Option<String>,
    /// The condition that the leader's response satisfies, as in `/role = leader`.
    is: Condition,
    /// The location of the term in the response. Without it, reports show no terms.
    term: Option<Pointer>,
    /// Whether `term` is the node's current Raft term. If so, two leaders in one term, or a node
    /// that leads in a lower term than before, are violations.
    #[serde(default)]
    pub(crate) raft: bool,
    /// The location of the node's log position in the response. Default: the position is 0.
    index: Option<Pointer>,
}

impl Leader {
    pub(crate) fn has_term(&self) -> bool {
        self.term.is_some()
    }

    /// Whether exactly one of `request`, `run`, `sql` and `operation` is set.
    pub(crate) fn has_one_query_method(&self) -> bool {
        let methods = [
            self.request.is_some(),
            self.run.is_some(),
            self.sql.is_some(),
            self.operation.is_some(),
        ];
        methods.into_iter().filter(|is_given| *is_given).count() == 1
    }
}

/// The per-node state that is kept between leader queries. Clones share the same state.
#[derive(Clone, Default)]
pub(crate) struct LeaderCache(Arc<Mutex<BTreeMap<Node, NodeCache>>>);

#[derive(Default)]
struct NodeCache {
    /// The expiry time and the cached output of the leader query command.
    response: Option<(Instant, Result<Response, NotServing>)>,
    /// The idle client program that is reused for leader queries.
    programs: Option<ClientProcesses>,
}

impl LeaderCache {
    fn with_node<T>(&self, node: Node, update: impl FnOnce(&mut NodeCache) -> T) -> T {
        update(self.0.lock().entry(node).or_default())
    }
}

impl StoreFileCluster {
    /// Checks that a node responds to the `ready` request with a 2xx status or, if there is no such
    /// request, accepts connections.
    pub(crate) async fn check_ready(&self, endpoint: Endpoint) -> Result<(), NotServing> {
        if self.file.command_setup.lacks_port {
            return Ok(());
        }
        let Some(ready) = &self.file.topology.node(endpoint.node).ready else {
            return answer_within(PROBE_TIMEOUT, TcpStream::connect(endpoint.address))
                .await
                .map(drop);
        };
        let target = ready.target.fill(|name| node_placeholder_value(&endpoint, name));
        let (response, _) = self
            .http
            .exchange(endpoint, (&ready.method, target), None, PROBE_TIMEOUT)
            .await
            .map_err(ExchangeError::into_status)?;
        let Response { status, body, .. } = &response;
        if (200..300).contains(status) {
            transcript::note_response(response.summary());
            return Ok(());
        }
        transcript::note_response(format_args!(
            "{}, but `ready` needs a 2xx status",
            response.summary()
        ));
        Err(NotServing::answering(&format!("HTTP {status} {body}")))
    }

    /// Fails if all nodes keep answering the leader query in the same words, and no response has the
    /// field that the query's condition tests. Waiting longer would not reveal a leader.
    pub(crate) async fn check_leader_condition(
        &self,
        endpoints: &Endpoints,
    ) -> Result<(), SystemError> {
        let Some(leader) = &self.file.leader else { return Ok(()) };
        // A node may omit the field until an election has ended.
        let election = Duration::from_millis(self.file.election_time_ms.unwrap_or(0).into());
        let limit = MISSING_FIELD_TIME.max(3 * election);
        let since = Instant::now();
        let mut earlier = Vec::new();
        loop {
            let mut summaries = Vec::new();
            for endpoint in endpoints.iter().filter(|endpoint| self.is_replica(endpoint.node)) {
                match self.ask_for_leader(*endpoint, leader).await {
                    Ok(response) if response.status < 500 && leader.is.misses_field(&response) => {
                        summaries.push(response.summary());
                    }
                    _ => return Ok(()),
                }
            }
            let Some(summary) = summaries.last() else { return Ok(()) };
            if !earlier.is_empty() && summaries != earlier {
                return Ok(());
            }
            let condition = &leader.is.text;
            transcript::note_response(format_args!(
                "{summary}, which does not match `{condition}`"
            ));
            if since.elapsed() >= limit {
                return Err(SystemError::Missing(format!(
                    "no node's response to the query in `[leader]` has the field that `{condition}` \
                     tests; correct `is`, or raise `election_time_ms` if the field only appears later"
                )));
            }
            earlier = summaries;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends the leader query to a node, and returns its response.
    async fn ask_for_leader(
        &self,
        endpoint: Endpoint,
        leader: &Leader,
    ) -> Result<Response, NotServing> {
        let name = |name: &str| node_placeholder_value(&endpoint, name);
        Ok(if let Some(request) = &leader.request {
            let line = (&request.method, request.target.fill(name));
            let body = leader.body.as_ref().map(|body| body.fill(name));
            self.http.exchange(endpoint, line, body, PROBE_TIMEOUT).await?.0
        } else if let Some(command) = &leader.run {
            let endpoints = self.endpoints.get().cloned().unwrap_or_else(|| [endpoint].into());
            self.query_by_command(endpoint, &self.fill(command, endpoint, &endpoints)).await?
        } else if let Some(query) = &leader.sql {
            let found = tokio::time::timeout(PROBE_TIMEOUT, self.query(endpoint, query)).await?;
            Response::new(200, &found.map_err(NotServing::because)?)
        } else {
            let operation = leader.operation.as_deref().unwrap_or_default();
            let response = self.query_by_client_program(endpoint, operation).await;
            response
                .ok_or_else(|| NotServing::silent(format!("the operation `{operation}` failed")))?
        })
    }

    pub(crate) async fn query_leader(&self, endpoint: Endpoint, leader: &Leader) -> StatusResult {
        let response = self.ask_for_leader(endpoint, leader).await?;
        let name = |name: &str| node_placeholder_value(&endpoint, name);
        let number = |pointer: &Option<Pointer>| {
            pointer.as_ref().and_then(|it| it.text(&response)?.parse().ok()).unwrap_or(0)
        };
        let leads = match leader.is.confirms(&response, &name) {
            Evaluation::Holds => true,
            Evaluation::Fails => false,
            Evaluation::Unknown(_) => {
                let (condition, summary) = (&leader.is.text, response.summary());
                let why = format!("`{condition}` cannot be evaluated for {summary}");
                return Err(NotServing::answering(&why));
            }
        };
        let verb = if leads { "matches" } else { "does not match" };
        transcript::note_response(format_args!(
            "{}, which {verb} `{}`",
            response.summary(),
            leader.is.text
        ));
        Ok(NodeStatus { leads, term: number(&leader.term), index: number(&leader.index) })
    }

    async fn query_by_command(
        &self,
        endpoint: Endpoint,
        command: &str,
    ) -> Result<Response, NotServing> {
        let started = Instant::now();
        let last = self.leader_cache.with_node(endpoint.node, |it| it.response.clone());
        if let Some((_, response)) = last.filter(|(until, _)| started < *until) {
            return response;
        }
        let output = self.run(command, None, COMMAND_TIMEOUT).await;
        let response = output.map(|text| Response::new(200, &text)).map_err(NotServing::silent);
        let until = Instant::now() + (CACHE_TIME_FACTOR * started.elapsed()).min(MAX_CACHE_TIME);
        self.leader_cache
            .with_node(endpoint.node, |it| it.response = Some((until, response.clone())));
        response
    }

    async fn query_by_client_program(&self, endpoint: Endpoint, f: &str) -> Option<Response> {
        let mut programs = match self.leader_cache.with_node(endpoint.node, |it| it.programs.take())
        {
            Some(programs) => programs,
            None => {
                let endpoints: Endpoints = self.endpoints.get()?.clone();
                self.start_client_processes(self.file.client.as_ref()?, endpoint, &endpoints)
                    .ok()?
            }
        };
        let value =
            programs.query(endpoint, &Operation::keyless(f, Value::Nil), COMMAND_TIMEOUT).await;
        self.leader_cache.with_node(endpoint.node, |it| it.programs = Some(programs));
        Some(Response::new(200, &serde_json::to_string(&value?).ok()?))
    }
}
