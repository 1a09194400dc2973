//! Client programs in any language. A program reads one operation per line of JSON, performs it,
//! and prints one line in response.
//!
//! If a program exits, hangs or prints an invalid response, it is restarted. Its operation is then
//! indeterminate, or failed if it is a read. A restart begins a new session, because the program
//! may have kept state, such as a position in a log.
//!
//! A program that only answers late is kept if that is safe, and replaces the next one that times out.
//! Otherwise a slow store would cost a start for each request.

pub(crate) mod process;
mod protocol;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::parsing::exact_json;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::{Connection, SessionKind};
use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::internal::system::client_state::ProblemKind;
use rashomon_harness::internal::system::client_state::{ClientProblem, ProblemEffect, SessionId};
use rashomon_harness::internal::workload::custom::Custom;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_nemesis::Node;
use serde_json::Value as Json;
use tokio::task::JoinSet;

use super::smoke_test::SMOKE_TEST_KEY;
use super::written_values::WrittenValues;
use crate::store_file::format::ports::owner_on_localhost;
use crate::store_file::format::template::node_placeholder_value;
use crate::store_file::nodes::command::NodeCommandTemplate;
use process::{ClientProcess, Failure, StartTime};

/// Number of errors in a row after which a client is taken to be unable to do the final reads.
pub(super) const MAX_FINAL_READ_ERRORS: u32 = 5;

/// The workloads that only read and write values.
const STATELESS_WORKLOADS: [&str; 4] = ["register", "delete", "set", "counter"];

/// The client program processes that belong to one client: one process for each distinct command.
/// A command with a placeholder such as `{address}` differs for each node.
pub(crate) struct ClientProcesses {
    shell: NodeCommandTemplate,
    endpoints: Endpoints,
    workload: WorkloadName,
    programs: Vec<Program>,
    /// The index in `programs` for each node that the client has contacted.
    program_of_node: BTreeMap<Node, usize>,
    client_number: u64,
    /// For each log, the offset after the last message that this client has fetched.
    next_offsets: BTreeMap<Option<Value>, i64>,
    /// The node that served the last operation, if the response named it.
    reported_node: Option<Node>,
    /// The timeout of the current operation's first attempt. Retries get the same timeout rather
    /// than the remaining time, because a client program that times out is restarted, and on a busy
    /// machine restarts cause more timeouts.
    limit: Option<Duration>,
    /// The log file that receives the processes' standard error.
    stderr_log: PathBuf,
    /// The shared counter of request ids, by which the store can deduplicate retries.
    next_id: Arc<AtomicU64>,
    start_time: StartTime,
    written: WrittenValues,
    request_id: u64,
    problems: Vec<ClientProblem>,
    /// Number of attempts in a row that failed for another reason than a timeout.
    consecutive_errors: u32,
    restarts: u64,
    /// Number of processes that ended before a shift of their responses could be ruled out, and
    /// have not been reported yet.
    unverified_ends: usize,
}

/// One of a client's commands, and the process that runs it.
struct Program {
    /// The node for which the command was filled in.
    endpoint: Endpoint,
    arguments: Vec<OsString>,
    process: Option<ClientProcess>,
    /// The processes that timed out. Each task returns its process if the response comes after all.
    late: JoinSet<Option<ClientProcess>>,
    /// Incremented whenever the program may have lost its position in a log.
    session: u64,
}

impl Program {
    /// Returns a process that timed out, and has responded since.
    fn take_recovered_process(&mut self) -> Option<ClientProcess> {
        std::iter::from_fn(|| self.late.try_join_next()).find_map(|ended| ended.ok().flatten())
    }
}

/// Client processes that were started before the workload. Starting many at once takes seconds on a
/// busy machine, which must not count towards the test's duration.
#[derive(Clone, Default)]
pub(crate) struct WarmClientPool(Arc<Mutex<Vec<(Node, ClientProcesses)>>>);

/// A client whose programs have not answered yet.
pub(crate) struct ColdClient {
    pub(crate) programs: ClientProcesses,
    pub(crate) home: Endpoint,
    /// The other nodes that the client will use, each of which may need its own program.
    pub(crate) others: Vec<Endpoint>,
}

impl WarmClientPool {
    /// Takes from the pool the processes of one client that is assigned to the node `home`.
    pub(crate) fn take(&self, home: Node) -> Option<ClientProcesses> {
        let mut waiting = self.0.lock();
        let index = waiting.iter().position(|(node, _)| *node == home)?;
        Some(waiting.swap_remove(index).1)
    }

    /// Warms up each of the `started` processes, and then adds it to the pool.
    pub(crate) async fn warm_up_and_add(&self, started: Vec<ColdClient>) {
        let mut tasks = JoinSet::new();
        for ColdClient { mut programs, home, others } in started {
            tasks.spawn(async move {
                for endpoint in std::iter::once(home).chain(others) {
                    programs.warm_up(endpoint).await;
                }
                (home.node, programs)
            });
        }
        while let Some(ready) = tasks.join_next().await {
            self.0.lock().extend(ready);
        }
    }
}

impl ClientProcesses {
    /// Starts the client program for the node `home`, which the client contacts first, so that the
    /// process is ready when the workload begins.
    pub(crate) fn new(
        shell: NodeCommandTemplate,
        (home, endpoints): (Endpoint, &Endpoints),
        workload: WorkloadName,
        stderr_log: PathBuf,
        (next_id, start_time): (Arc<AtomicU64>, StartTime),
        written: WrittenValues,
    ) -> Result<Self, SystemError> {
        let mut client = ClientProcesses {
            shell,
            endpoints: endpoints.clone(),
            workload,
            programs: Vec::new(),
            program_of_node: BTreeMap::new(),
            client_number: 0,
            next_offsets: BTreeMap::new(),
            reported_node: None,
            limit: None,
            stderr_log,
            written,
            next_id,
            start_time,
            request_id: 0,
            problems: Vec::new(),
            consecutive_errors: 0,
            restarts: 0,
            unverified_ends: 0,
        };
        let index = client.program_for(home);
        let process = client.start_process(index).map_err(|source| SystemError::Io {
            what: "cannot start a client program".into(),
            source,
        })?;
        client.programs[index].process = Some(process);
        Ok(client)
    }

    /// Sends a read to the program for the node `home`, and waits for any response.
    pub(crate) async fn warm_up(&mut self, home: Endpoint) {
        let read = Operation::read("read", SMOKE_TEST_KEY.into());
        self.begin();
        self.perform(
            home,
            &read,
            process::LONGEST_START.saturating_sub(self.start_time.allowance()),
        )
        .await;
        // The store may not be ready yet, and the response is not used.
        self.problems.clear();
    }

    /// Returns the index of the program that sends requests to `endpoint`.
    fn program_for(&mut self, endpoint: Endpoint) -> usize {
        *self.program_of_node.entry(endpoint.node).or_insert_with(|| {
            let command = self.shell.command(endpoint, &self.endpoints);
            let arguments: Vec<OsString> = command.as_std().get_args().map(Into::into).collect();
            self.programs.iter().position(|it| it.arguments == arguments).unwrap_or_else(|| {
                let late = JoinSet::new();
                self.programs.push(Program {
                    endpoint,
                    arguments,
                    process: None,
                    late,
                    session: 0,
                });
                self.programs.len() - 1
            })
        })
    }

    fn start_process(&self, index: usize) -> std::io::Result<ClientProcess> {
        let command = self.shell.command(self.programs[index].endpoint, &self.endpoints);
        ClientProcess::start(command, &self.stderr_log, self.start_time.clone())
    }

    /// Performs a read that is not part of the workload, such as a leader query, and returns its
    /// value.
    pub(crate) async fn query(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        timeout: Duration,
    ) -> Option<Value> {
        let mut custom = Custom::new("query", "");
        custom.reads.push(operation.f.to_string());
        self.workload = custom.into();
        self.begin();
        // No caller collects the problems of queries.
        self.problems.clear();
        let Attempt::Done(value) = self.perform(endpoint, operation, timeout).await else {
            return None;
        };
        Some(value)
    }

    async fn perform(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        timeout: Duration,
    ) -> Attempt {
        self.reported_node = None;
        self.written.record(self.workload, operation);
        let index = self.program_for(endpoint);
        let failure = match self.exchange(index, operation, timeout).await {
            Ok(attempt) => {
                self.consecutive_errors = 0;
                self.track_log_position(index, operation, &attempt);
                return attempt;
            }
            Err(failure) => failure,
        };
        // Restart the client program immediately, so that it is ready for the next operation. If
        // the restart fails, the next operation reports the error.
        let recovered = self.programs[index].take_recovered_process();
        self.programs[index].process = recovered.or_else(|| self.start_process(index).ok());
        self.programs[index].session += 1;
        self.restarts += 1;
        let why = failure.error.clone();
        self.consecutive_errors =
            if ErrorCode::Timeout.matches(&why) { 0 } else { self.consecutive_errors + 1 };
        self.report(failure);
        // A read has no side effects, so an indeterminate one can be recorded as failed.
        if self.workload.is_read(operation) { Attempt::Refused(why) } else { Attempt::Unsure(why) }
    }

    /// Sends `operation` to a program, and parses its response. On an error, the process is killed
    /// or set aside.
    async fn exchange(
        &mut self,
        index: usize,
        operation: &Operation,
        timeout: Duration,
    ) -> Result<Attempt, Failure> {
        let mut process = match self.programs[index].process.take() {
            Some(process) => process,
            None => self.start_process(index).map_err(|error| Failure::not_started(&error))?,
        };
        let timeout = *self.limit.get_or_insert(timeout);
        // The process is counted in advance, because it is also killed if this future is dropped.
        let unverified = usize::from(process.has_unverified_responses());
        self.unverified_ends += unverified;
        let parse = |line: &str| {
            let request = (operation, self.request_id);
            protocol::parse_response(self.workload, request, line, |it| self.resolve_node(it))
        };
        let request = exact_json::to_string(&self.request(operation));
        transcript::note(format_args!("to the client program: {request}"));
        // A start can be slower after faults, which must not keep the store from recovering.
        let is_final = self.client_number >= FINAL_READERS;
        let allowance = if is_final { process::LONGEST_START } else { self.start_time.allowance() };
        let response = process.exchange(self.request_id, request, timeout, allowance, parse).await;
        if !response.as_ref().is_err_and(|it| it.effect == ProblemEffect::Harmless) {
            self.unverified_ends -= unverified;
        }
        process.take_ignored().into_iter().for_each(|failure| self.report(failure));
        let (attempt, node) = match response {
            Ok(response) => response,
            Err(failure) => {
                if failure.kind == ProblemKind::ProgramTimedOut && self.is_stateless() {
                    self.programs[index].late.spawn(process.await_late(self.request_id, timeout));
                }
                return Err(failure);
            }
        };
        self.reported_node = node;
        self.programs[index].process = Some(process);
        Ok(match attempt {
            Attempt::Done(value) => Attempt::Done(self.written.with_written_fractions(&value)),
            other => other,
        })
    }

    /// Returns whether a response leaves a program with nothing, such as a lock, that its next client
    /// would inherit.
    fn is_stateless(&self) -> bool {
        self.workload.custom().is_none() && STATELESS_WORKLOADS.contains(&self.workload.name)
    }

    fn request(&self, operation: &Operation) -> Json {
        let mut line = protocol::request_json(operation, self.request_id);
        line["client"] = self.client_number.into();
        if self.is_fetch(operation) {
            line["offset"] = self.next_offsets.get(&operation.key).copied().unwrap_or(0).into();
        }
        self.workload.value_size().into_iter().for_each(|size| line["value_size"] = size.into());
        line
    }

    /// Whether `operation` reads a log from the client's position, and advances that position.
    fn is_fetch(&self, operation: &Operation) -> bool {
        self.workload.model == "log" && ["fetch", "poll", "consume"].contains(&&*operation.f)
    }

    /// Advances the client's position after a fetch, and ends the sessions whose next fetch may not
    /// continue where their last one ended.
    fn track_log_position(&mut self, index: usize, operation: &Operation, attempt: &Attempt) {
        if !self.is_fetch(operation) {
            return;
        }
        for (other, program) in self.programs.iter_mut().enumerate() {
            // The client's programs may share one position, and an indeterminate fetch may have
            // moved it.
            program.session += u64::from(other != index || matches!(attempt, Attempt::Unsure(_)));
        }
        let Attempt::Done(messages) = attempt else { return };
        let offset = |message: &Value| message.as_list()?.first()?.name().parse::<i64>().ok();
        if let Some(last) = messages.as_list().and_then(<[Value]>::last).and_then(offset) {
            self.next_offsets.insert(operation.key.clone(), last.saturating_add(1));
        }
    }

    fn report(&mut self, Failure { kind, detail, mut effect, .. }: Failure) {
        let is_stuck =
            self.client_number >= FINAL_READERS && self.consecutive_errors >= MAX_FINAL_READ_ERRORS;
        if is_stuck && effect == ProblemEffect::Harmless && kind != ProblemKind::PossiblyShifted {
            effect = ProblemEffect::Inconclusive;
        }
        let separator = if detail.is_empty() { "" } else { "; " };
        let detail = format!("{detail}{separator}see {}", self.stderr_log.display());
        self.problems.push(ClientProblem { kind, detail, effect });
    }

    /// Returns the node whose name, socket address, IP address or host name is `text`.
    fn resolve_node(&self, text: &str) -> Option<Node> {
        let names = ["node", "address", "host", "hostname"];
        let is_match = |endpoint: &&Endpoint| {
            names.iter().any(|name| node_placeholder_value(endpoint, name) == text)
        };
        let named = self.endpoints.iter().find(is_match).map(|endpoint| endpoint.node);
        named.or_else(|| {
            let (host, port) = text.trim_end_matches('/').rsplit_once(':').unwrap_or(("", text));
            owner_on_localhost(host.rsplit('/').next()?, port.parse().ok()?, &self.endpoints)
        })
    }
}

impl Connection for ClientProcesses {
    fn responding_node(&self) -> Option<Node> {
        self.reported_node
    }

    fn begin(&mut self) {
        self.limit = None;
        self.request_id = self.next_id.fetch_add(1, Ordering::Relaxed);
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(self.perform(endpoint, operation, timeout))
    }

    fn set_client_number(&mut self, number: u64) {
        self.client_number = number;
    }

    fn session(&mut self, endpoint: Endpoint) -> SessionKind {
        let index = self.program_for(endpoint);
        let Program { endpoint, session, .. } = self.programs[index];
        let position = SessionId { node: Some(endpoint.node), number: session };
        SessionKind::Program { position, restarts: self.restarts }
    }

    fn take_problems(&mut self) -> Vec<ClientProblem> {
        for _ in 0..std::mem::take(&mut self.unverified_ends) {
            self.report(Failure::possibly_shifted());
        }
        std::mem::take(&mut self.problems)
    }

    fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            self.programs.iter_mut().for_each(|program| program.late.abort_all());
            let processes = self.programs.iter_mut().filter_map(|it| it.process.take());
            let failures = join_all(processes.map(ClientProcess::close)).await;
            failures.into_iter().flatten().for_each(|failure| self.report(failure));
        })
    }
}
