//! Client programs in any language. A program reads one operation per line of JSON, performs it,
//! and prints one line in response.
//!
//! A request has the operation's history fields (`f`, `key`, `value`), and also the fields of
//! Maelstrom's `lin-kv` (`type`, `from`, `to`, `msg_id`: <https://github.com/jepsen-io/maelstrom>),
//! so that clients written for either format work. Responses are accepted in both formats.
//!
//! If a program exits, hangs or prints an invalid response, it is restarted. Its operation is then
//! indeterminate, or failed if it is a read.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation;
use rashomon_harness::retry::Attempt;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_harness::workload::{Custom, WorkloadName};
use rashomon_nemesis::Node;
use serde::Deserialize;
use serde_json::{Value as Json, json};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::task::JoinSet;

use super::command::NodeCommandTemplate;
use super::outcome::outcome_of_success;
use super::smoke_test::SMOKE_TEST_KEY;
use super::template::node_placeholder_value;
use crate::api::{Connection, Endpoint, Endpoints, TIMEOUT, cas_mismatch};
use crate::message_limits;
use crate::process_group::ProcessGroup;

/// Extra time for a program's first response, because starting can be slow on a busy machine.
const STARTUP_ALLOWANCE: Duration = Duration::from_secs(10);

/// The prefix of every error message that blames the user's client program rather than the store.
pub(super) const CLIENT_ERROR_PREFIX: &str = "the client program ";

/// The client program processes that belong to one client: one process for each node that the
/// client has contacted.
pub(super) struct ClientProcesses {
    shell: NodeCommandTemplate,
    endpoints: Endpoints,
    workload: WorkloadName,
    running: BTreeMap<Node, ClientProcess>,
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
    request_id: u64,
}

/// Client processes that were started before the workload. Starting many at once takes seconds on a
/// busy machine, which must not count towards the test's duration.
#[derive(Clone, Default)]
pub(super) struct WarmClientPool(Arc<Mutex<Vec<(Node, ClientProcesses)>>>);

impl WarmClientPool {
    /// Takes from the pool the processes of one client that is assigned to the node `home`.
    pub(super) fn take(&self, home: Node) -> Option<ClientProcesses> {
        let mut waiting = self.0.lock().expect("the lock is not poisoned");
        let index = waiting.iter().position(|(node, _)| *node == home)?;
        Some(waiting.swap_remove(index).1)
    }

    /// Warms up each of the `started` processes by sending it a read and waiting for any response,
    /// then adds it to the pool.
    pub(super) async fn warm_up_and_add(&self, started: Vec<(Endpoint, ClientProcesses)>) {
        let mut tasks = JoinSet::new();
        for (home, mut programs) in started {
            tasks.spawn(async move {
                let read = Operation::read("read", SMOKE_TEST_KEY.into());
                programs.begin();
                programs.perform(home, &read, Duration::ZERO).await;
                (home.node, programs)
            });
        }
        while let Some(ready) = tasks.join_next().await {
            self.0.lock().expect("the lock is not poisoned").extend(ready);
        }
    }
}

struct ClientProcess {
    /// Kills the process group when dropped.
    _group: ProcessGroup,
    _child: Child,
    input: ChildStdin,
    output: message_limits::Lines<ChildStdout>,
    has_responded: bool,
}

impl ClientProcess {
    async fn exchange(&mut self, line: &str) -> io::Result<Option<String>> {
        self.input.write_all(line.as_bytes()).await?;
        self.input.flush().await?;
        let response = self.output.next_line().await?;
        self.has_responded = true;
        Ok(response)
    }
}

impl ClientProcesses {
    /// Starts the client program for the node `home`, which the client contacts first, so that the
    /// process is ready when the workload begins.
    pub(super) fn new(
        shell: NodeCommandTemplate,
        (home, endpoints): (Endpoint, &Endpoints),
        workload: WorkloadName,
        stderr_log: PathBuf,
        next_id: Arc<AtomicU64>,
    ) -> Result<Self, SystemError> {
        let (endpoints, running) = (endpoints.clone(), BTreeMap::new());
        let mut programs = ClientProcesses {
            shell,
            endpoints,
            workload,
            running,
            reported_node: None,
            limit: None,
            stderr_log,
            next_id,
            request_id: 0,
        };
        let program = programs.start_process(home).map_err(|source| SystemError::Io {
            what: "cannot start a client program".into(),
            source,
        })?;
        programs.running.insert(home.node, program);
        Ok(programs)
    }

    fn start_process(&self, endpoint: Endpoint) -> io::Result<ClientProcess> {
        let stderr_log = OpenOptions::new().create(true).append(true).open(&self.stderr_log)?;
        let mut command = self.shell.command(endpoint, &self.endpoints);
        // A separate process group shields the client from Ctrl-C, because the client still has to
        // perform the final reads after an interrupt.
        #[cfg(unix)]
        command.process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr_log).kill_on_drop(true);
        let mut child = command.spawn()?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (input, output) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        let output = message_limits::lines(output);
        Ok(ClientProcess {
            _group: ProcessGroup::of(&child),
            _child: child,
            input,
            output,
            has_responded: false,
        })
    }

    /// Performs a read that is not part of the workload, such as a leader query, and returns its
    /// value.
    pub(super) async fn query(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        timeout: Duration,
    ) -> Option<Value> {
        let mut custom = Custom::new("query", "");
        custom.reads.push(operation.f.to_string());
        self.workload = custom.into();
        self.begin();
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
        match self.exchange(endpoint, operation, timeout).await {
            Ok(attempt) => attempt,
            Err(why) => {
                // Restart the client program immediately, so that it is ready for the next
                // operation. If the restart fails, the next operation reports the error.
                let restarted = self.start_process(endpoint);
                self.running.extend(restarted.ok().map(|program| (endpoint.node, program)));
                // A read has no side effects, so an indeterminate one can be recorded as failed.
                if self.workload.is_read(operation) {
                    Attempt::Refused(why)
                } else {
                    Attempt::Unsure(why)
                }
            }
        }
    }

    /// Sends `operation` to the process for a node, and parses its response. On an error, the
    /// process is killed.
    async fn exchange(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        timeout: Duration,
    ) -> Result<Attempt, String> {
        let mut program = match self.running.remove(&endpoint.node) {
            Some(program) => program,
            None => self
                .start_process(endpoint)
                .map_err(|error| format!("cannot start the client program: {error}"))?,
        };
        // An unsolicited line would be mistaken for the response, and shift all later responses by
        // one.
        let unsolicited =
            Pin::new(&mut program.output).poll_next_line(&mut Context::from_waker(Waker::noop()));
        if let Poll::Ready(Ok(Some(extra))) = unsolicited {
            let extra: String = extra.chars().take(120).collect();
            return Err(format!(
                "{CLIENT_ERROR_PREFIX}printed {extra:?} without a request; it must print one line for each operation"
            ));
        }
        let timeout = *self.limit.get_or_insert(timeout);
        let limit = if program.has_responded { timeout } else { timeout + STARTUP_ALLOWANCE };
        let mut line = request_json(operation, self.request_id);
        self.workload.value_size().into_iter().for_each(|size| line["value_size"] = size.into());
        let line = format!("{line}\n");
        let response = match tokio::time::timeout(limit, program.exchange(&line)).await {
            Ok(Ok(Some(response))) => response,
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(format!("{CLIENT_ERROR_PREFIX}printed unreadable output: {error}"));
            }
            Ok(Ok(None) | Err(_)) => {
                let last_line = crate::api::last_line(&self.stderr_log)
                    .map_or(String::new(), |it| format!(": {it}"));
                return Err(format!("{CLIENT_ERROR_PREFIX}exited{last_line}"));
            }
            Err(_) => return Err(TIMEOUT.into()),
        };
        let resolve_node = |text: &str| self.resolve_node(text);
        let (attempt, node) =
            parse_response(self.workload, (operation, self.request_id), &response, resolve_node)?;
        self.reported_node = node;
        self.running.insert(endpoint.node, program);
        Ok(attempt)
    }

    /// Returns the node whose name, socket address, IP address or host name is `text`.
    fn resolve_node(&self, text: &str) -> Option<Node> {
        let names = ["node", "address", "host", "hostname"];
        let is_match = |endpoint: &&Endpoint| {
            names.iter().any(|name| node_placeholder_value(endpoint, name) == text)
        };
        self.endpoints.iter().find(is_match).map(|endpoint| endpoint.node)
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
}

/// Builds the JSON request for `operation`.
fn request_json(operation: &Operation, request_id: u64) -> Json {
    let mut line = json!({
        "f": &*operation.f,
        "key": operation.key,
        "value": operation.value,
        "type": &*operation.f,
        "msg_id": request_id,
    });
    if let Some((old, new)) = operation.expected_and_new() {
        line["from"] = json!(old);
        line["to"] = json!(new);
    }
    line
}

/// A response line from a client program.
#[derive(Deserialize)]
struct ResponseLine {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default, deserialize_with = "deserialize_present_value")]
    value: Option<Value>,
    /// Parsed only to detect a likely mistake: sending `result`, the field name that generator and
    /// model programs use, instead of `value`.
    result: Option<Json>,
    error: Option<Json>,
    text: Option<String>,
    code: Option<i64>,
    leader: Option<String>,
    /// The node that served the request, according to the client program. Ignored unless it is a
    /// string.
    node: Option<Json>,
    in_reply_to: Option<u64>,
}

/// Deserializes an explicit `null` as `Some(Value::Nil)`, to distinguish it from a missing field.
fn deserialize_present_value<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// The valid response formats, for error messages.
const RESPONSE_FORMATS: &str =
    r#"{"type":"ok","value":5}, or "fail", "info" or "elsewhere" with an "error""#;

/// Parses a client program's response line. Returns the attempt's outcome and, if the response
/// names it, the node that served the request.
fn parse_response(
    workload: WorkloadName,
    (operation, request_id): (&Operation, u64),
    line: &str,
    resolve_node: impl Fn(&str) -> Option<Node>,
) -> Result<(Attempt, Option<Node>), String> {
    let excerpt: String = line.chars().take(120).collect();
    let invalid = |why: &str| {
        format!(
            "{CLIENT_ERROR_PREFIX}returned the invalid response {excerpt:?} ({why}); expected {RESPONSE_FORMATS}"
        )
    };
    let response: ResponseLine =
        serde_json::from_str(line).map_err(|error| invalid(&error.to_string()))?;
    if response.in_reply_to.is_some_and(|id| id != request_id) {
        return Err(invalid(&format!(
            "its in_reply_to is not {request_id}, the msg_id of the request"
        )));
    }
    let message =
        response.error.as_ref().map(|it| it.as_str().map_or(it.to_string(), str::to_owned));
    let message = message.or(response.text);
    let why = || message.clone().unwrap_or_else(|| "the client program gave no reason".into());
    let is_ok = response.kind == "ok" || response.kind.strip_suffix("_ok") == Some(&*operation.f);
    let node = response.node.and_then(|node| resolve_node(node.as_str()?));
    let is_misnamed =
        workload.custom().is_some() && response.value.is_none() && response.result.is_some();
    let attempt = match (&*response.kind, response.code) {
        _ if is_ok && is_misnamed => Err(invalid(r#"the field "result" should be "value""#)),
        _ if is_ok => outcome_of_success(workload, operation, response.value).map_err(invalid),
        ("fail", _) if operation.expected_and_new().is_some() && message.is_none() => {
            Ok(cas_mismatch())
        }
        ("fail", _) => Ok(Attempt::Refused(why())),
        ("info", _) => Ok(Attempt::Unsure(why())),
        ("elsewhere", _) | ("error", Some(11)) => {
            let leader =
                response.leader.and_then(|node| node.parse().ok().or_else(|| resolve_node(&node)));
            Ok(Attempt::Elsewhere { leader, why: why() })
        }
        // Maelstrom's error codes. Code 20 means that the key does not exist, so a read returns
        // nil.
        ("error", Some(20)) if workload.is_read(operation) => {
            outcome_of_success(workload, operation, Some(Value::Nil)).map_err(invalid)
        }
        ("error", Some(22)) => Ok(cas_mismatch()),
        ("error", Some(10 | 12 | 14 | 20 | 21 | 30)) => Ok(Attempt::Refused(why())),
        ("error", _) => Ok(Attempt::Unsure(why())),
        _ => Err(invalid(r#"unknown "type""#)),
    };
    Ok((attempt?, node))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(operation: &str, line: &str) -> Result<Attempt, String> {
        let operation = operation.parse().expect(operation);
        parse_response(WorkloadName::default(), (&operation, 3), line, |_| None).map(|it| it.0)
    }

    #[test]
    fn a_response_can_name_nodes_by_address() {
        let line = r#"{"type":"elsewhere","error":"no","leader":"10.0.0.2:1","node":"10.0.0.3:1"}"#;
        let resolve_node = |text: &str| Some(Node(text[7..8].parse().ok()?));
        let read = "read x".parse().unwrap();
        let expected = Attempt::Elsewhere { leader: Some(Node(2)), why: "no".into() };
        let parsed = parse_response(WorkloadName::default(), (&read, 3), line, resolve_node);
        assert_eq!(parsed, Ok((expected, Some(Node(3)))));
    }

    #[test]
    fn requests_have_both_history_and_maelstrom_fields() {
        let cas: Operation = "cas x 5 6".parse().expect("an operation");
        let line = request_json(&cas, 3).to_string();
        let expected =
            r#"{"f":"cas","key":"x","value":[5,6],"type":"cas","msg_id":3,"from":5,"to":6}"#;
        assert_eq!(line, expected);
    }

    #[test]
    fn history_and_maelstrom_style_responses_are_parsed() {
        for (operation, line, attempt) in [
            ("read x", r#"{"type":"ok","value":5}"#, Attempt::Done(Value::Int(5))),
            ("read x", r#"{"type":"ok","value":null}"#, Attempt::Done(Value::Nil)),
            (
                "read x",
                r#"{"type":"read_ok","value":5,"in_reply_to":3}"#,
                Attempt::Done(Value::Int(5)),
            ),
            ("read x", r#"{"type":"error","code":20}"#, Attempt::Done(Value::Nil)),
            ("write x 5", r#"{"type":"ok"}"#, Attempt::Done(Value::Int(5))),
            ("write x 5", r#"{"type":"write_ok","value":"OK"}"#, Attempt::Done(Value::Int(5))),
            ("write x 5", r#"{"type":"fail","error":"full"}"#, Attempt::Refused("full".into())),
            ("write x 5", r#"{"type":"info","error":"slow"}"#, Attempt::Unsure("slow".into())),
            (
                "write x 5",
                r#"{"type":"error","code":0,"text":"slow"}"#,
                Attempt::Unsure("slow".into()),
            ),
            ("cas x 5 6", r#"{"type":"error","code":22,"text":"no"}"#, cas_mismatch()),
            ("cas x 5 6", r#"{"type":"fail"}"#, cas_mismatch()),
            (
                "write x 5",
                r#"{"type":"elsewhere","leader":"n2","error":"ask n2"}"#,
                Attempt::Elsewhere { leader: Some(Node(2)), why: "ask n2".into() },
            ),
        ] {
            assert_eq!(parse(operation, line), Ok(attempt), "{line}");
        }
    }

    #[test]
    fn malformed_responses_are_protocol_errors() {
        for line in [
            "",
            "ok",
            "[]",
            r#"{"value":5}"#,
            r#"{"type":"okay","value":5}"#,
            r#"{"type":"write_ok"}"#,
            r#"{"type":"ok"}"#,
            r#"{"type":"ok","value":5,"in_reply_to":2}"#,
        ] {
            let why = parse("read x", line).expect_err(line);
            assert!(why.contains(r#"expected {"type":"ok","value":5}"#), "{why}");
        }
    }
}
