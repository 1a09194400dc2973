//! Clients in any language: a program that reads an operation as a line of JSON, performs it, and answers in a
//! line.
//!
//! A line has the operation as it stands in the history (`f`, `key`, `value`), and beside that the fields of
//! Maelstrom's `lin-kv` (`type`, `from`, `to`, `msg_id`: <https://github.com/jepsen-io/maelstrom>), so that
//! clients written for either work. Answers are understood in both forms.
//!
//! A program that dies, hangs or answers nonsense leaves an operation of unknown outcome, and is started anew.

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
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_harness::workload::{Custom, WorkloadName};
use rashomon_nemesis::Node;
use serde::Deserialize;
use serde_json::{Value as Json, json};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::task::JoinSet;

use super::command::Shell;
use super::outcome::done;
use super::rehearsal::KEY;
use super::template::of_member;
use crate::api::{Connection, Place, Places, TIMEOUT, mismatch};
use crate::limit;
use crate::process_group::ProcessGroup;

/// How much longer the first answer of a program may take: it has to start, on a busy machine.
const START: Duration = Duration::from_secs(10);

/// How every sentence begins that says what is wrong with a program.
pub(super) const COMPLAINT: &str = "the client program ";

/// One client's programs: one for each node that it has asked.
pub(super) struct Programs {
    shell: Shell,
    places: Places,
    workload: WorkloadName,
    running: BTreeMap<Node, Program>,
    /// The node that the last answer named as the one that gave it.
    reported: Option<Node>,
    /// The time limit of the operation's first attempt. Later attempts get it too: a program that runs out of time is
    /// restarted, which on a busy machine makes others run out of time.
    limit: Option<Duration>,
    /// Where they say what is wrong.
    errors: PathBuf,
    /// Numbers for operations, so that the store can know one again.
    numbers: Arc<AtomicU64>,
    number: u64,
}

/// Programs that have started, and wait for their clients: starting many at once takes a busy machine seconds,
/// which are no part of the run.
#[derive(Clone, Default)]
pub(super) struct Pool(Arc<Mutex<Vec<(Node, Programs)>>>);

impl Pool {
    /// Takes those of a client with this home.
    pub(super) fn take(&self, home: Node) -> Option<Programs> {
        let mut waiting = self.0.lock().expect("nobody panics with it");
        let place = waiting.iter().position(|(node, _)| *node == home)?;
        Some(waiting.swap_remove(place).1)
    }

    /// Waits until each has answered, whatever it says.
    pub(super) async fn fill(&self, started: Vec<(Place, Programs)>) {
        let mut tasks = JoinSet::new();
        for (home, mut programs) in started {
            tasks.spawn(async move {
                let read = Operation::read("read", KEY.into());
                programs.begin();
                programs.perform(home, &read, Duration::ZERO).await;
                (home.node, programs)
            });
        }
        while let Some(ready) = tasks.join_next().await {
            self.0.lock().expect("nobody panics with it").extend(ready);
        }
    }
}

struct Program {
    /// Killed when it is dropped.
    _group: ProcessGroup,
    _child: Child,
    input: ChildStdin,
    output: limit::Lines<ChildStdout>,
    has_answered: bool,
}

impl Program {
    async fn ask(&mut self, line: &str) -> io::Result<Option<String>> {
        self.input.write_all(line.as_bytes()).await?;
        self.input.flush().await?;
        let answer = self.output.next_line().await?;
        self.has_answered = true;
        Ok(answer)
    }
}

impl Programs {
    /// Starts the program for the client's home, so that it is ready when the work begins.
    pub(super) fn new(
        shell: Shell,
        (home, places): (Place, &Places),
        workload: WorkloadName,
        errors: PathBuf,
        numbers: Arc<AtomicU64>,
    ) -> Result<Self, SystemError> {
        let (places, running) = (places.clone(), BTreeMap::new());
        let mut programs = Programs {
            shell,
            places,
            workload,
            running,
            reported: None,
            limit: None,
            errors,
            numbers,
            number: 0,
        };
        let program = programs.start(home).map_err(|source| SystemError::Io {
            what: "cannot start a client program".into(),
            source,
        })?;
        programs.running.insert(home.node, program);
        Ok(programs)
    }

    fn start(&self, place: Place) -> io::Result<Program> {
        let errors = OpenOptions::new().create(true).append(true).open(&self.errors)?;
        let mut command = self.shell.command(place, &self.places);
        // In a group of its own, Ctrl-C on the terminal does not reach it: the last reads still need it.
        #[cfg(unix)]
        command.process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors).kill_on_drop(true);
        let mut child = command.spawn()?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (input, output) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        let output = limit::lines(output);
        Ok(Program {
            _group: ProcessGroup::of(&child),
            _child: child,
            input,
            output,
            has_answered: false,
        })
    }

    /// Performs a read that is no part of the workload, and returns its value.
    pub(super) async fn query(
        &mut self,
        place: Place,
        operation: &Operation,
        within: Duration,
    ) -> Option<Value> {
        let mut custom = Custom::new("query", "");
        custom.reads.push(operation.f.to_string());
        self.workload = custom.into();
        self.begin();
        let Attempt::Done(value) = self.perform(place, operation, within).await else {
            return None;
        };
        Some(value)
    }

    async fn perform(&mut self, place: Place, operation: &Operation, within: Duration) -> Attempt {
        self.reported = None;
        match self.ask(place, operation, within).await {
            Ok(attempt) => attempt,
            Err(why) => {
                // Started at once, it may be ready when it is needed. If it cannot be, the next operation
                // says why.
                let anew = self.start(place);
                self.running.extend(anew.ok().map(|program| (place.node, program)));
                // A read of which nothing is known tells nothing, wherever it is repeated.
                if self.workload.is_read(operation) {
                    Attempt::Refused(why)
                } else {
                    Attempt::Unsure(why)
                }
            }
        }
    }

    /// What the program for a node answers. After an error it is gone.
    async fn ask(
        &mut self,
        place: Place,
        operation: &Operation,
        within: Duration,
    ) -> Result<Attempt, String> {
        let mut program = match self.running.remove(&place.node) {
            Some(program) => program,
            None => self.start(place).map_err(|error| format!("no client program: {error}"))?,
        };
        // A line that is there before the request would be taken for its answer, and so would shift all later ones.
        let waiting =
            Pin::new(&mut program.output).poll_next_line(&mut Context::from_waker(Waker::noop()));
        if let Poll::Ready(Ok(Some(extra))) = waiting {
            let extra: String = extra.chars().take(120).collect();
            return Err(format!(
                "{COMPLAINT}printed {extra:?} unasked; it must print one line for each operation"
            ));
        }
        let within = *self.limit.get_or_insert(within);
        let limit = if program.has_answered { within } else { within + START };
        let mut line = request(operation, self.number);
        self.workload.value_size().into_iter().for_each(|size| line["value_size"] = size.into());
        let line = format!("{line}\n");
        let answer = match tokio::time::timeout(limit, program.ask(&line)).await {
            Ok(Ok(Some(answer))) => answer,
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(format!("{COMPLAINT}printed what cannot be read: {error}"));
            }
            Ok(Ok(None) | Err(_)) => {
                let said = crate::api::last_line(&self.errors)
                    .map_or(String::new(), |it| format!(": {it}"));
                return Err(format!("{COMPLAINT}ended{said}"));
            }
            Err(_) => return Err(TIMEOUT.into()),
        };
        let node_called = |text: &str| self.node_called(text);
        let (attempt, node) =
            understand(self.workload, (operation, self.number), &answer, node_called)?;
        self.reported = node;
        self.running.insert(place.node, program);
        Ok(attempt)
    }

    /// Returns the node with this name, address or host.
    fn node_called(&self, text: &str) -> Option<Node> {
        let names = ["node", "address", "host", "hostname"];
        let is_it = |place: &&Place| names.iter().any(|name| of_member(place, name) == text);
        self.places.iter().find(is_it).map(|place| place.node)
    }
}

impl Connection for Programs {
    fn answered(&self) -> Option<Node> {
        self.reported
    }

    fn begin(&mut self) {
        self.limit = None;
        self.number = self.numbers.fetch_add(1, Ordering::Relaxed);
    }

    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(self.perform(place, operation, within))
    }
}

/// The line for an operation.
fn request(operation: &Operation, number: u64) -> Json {
    let mut line = json!({
        "f": &*operation.f,
        "key": operation.key,
        "value": operation.value,
        "type": &*operation.f,
        "msg_id": number,
    });
    if let Some((old, new)) = operation.expected_and_new() {
        line["from"] = json!(old);
        line["to"] = json!(new);
    }
    line
}

/// What a program may answer.
#[derive(Deserialize)]
struct Answer {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default, deserialize_with = "present")]
    value: Option<Value>,
    /// What workloads and models call the value, and so a likely mistake.
    result: Option<Json>,
    error: Option<Json>,
    text: Option<String>,
    code: Option<i64>,
    leader: Option<String>,
    /// The node that the client reached. Anything but a text is ignored.
    node: Option<Json>,
    in_reply_to: Option<u64>,
}

/// A value that is null is one.
fn present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// What a client program is to answer.
const FORMS: &str = r#"{"type":"ok","value":5}, or "fail", "info" or "elsewhere" with an "error""#;

/// Returns what an answer means, and the node that it names.
fn understand(
    workload: WorkloadName,
    (operation, number): (&Operation, u64),
    line: &str,
    node_called: impl Fn(&str) -> Option<Node>,
) -> Result<(Attempt, Option<Node>), String> {
    let shown: String = line.chars().take(120).collect();
    let wrong = |why: &str| format!("{COMPLAINT}answered {shown:?}, {why}; it is to be {FORMS}");
    let answer: Answer = serde_json::from_str(line).map_err(|error| wrong(&error.to_string()))?;
    if answer.in_reply_to.is_some_and(|id| id != number) {
        return Err(wrong(&format!("which is no reply to message {number}")));
    }
    let said = answer.error.as_ref().map(|it| it.as_str().map_or(it.to_string(), str::to_owned));
    let said = said.or(answer.text);
    let why = || said.clone().unwrap_or_else(|| "the client program says no more".into());
    let is_ok = answer.kind == "ok" || answer.kind.strip_suffix("_ok") == Some(&*operation.f);
    let node = answer.node.and_then(|node| node_called(node.as_str()?));
    let is_misnamed =
        workload.custom().is_some() && answer.value.is_none() && answer.result.is_some();
    let attempt = match (&*answer.kind, answer.code) {
        _ if is_ok && is_misnamed => Err(wrong(r#"which has "result" in place of "value""#)),
        _ if is_ok => done(workload, operation, answer.value).map_err(wrong),
        ("fail", _) if operation.expected_and_new().is_some() && said.is_none() => Ok(mismatch()),
        ("fail", _) => Ok(Attempt::Refused(why())),
        ("info", _) => Ok(Attempt::Unsure(why())),
        ("elsewhere", _) | ("error", Some(11)) => {
            let leader =
                answer.leader.and_then(|node| node.parse().ok().or_else(|| node_called(&node)));
            Ok(Attempt::Elsewhere { leader, why: why() })
        }
        // The codes of Maelstrom: a key that is not there has no value.
        ("error", Some(20)) if workload.is_read(operation) => {
            done(workload, operation, Some(Value::Nil)).map_err(wrong)
        }
        ("error", Some(22)) => Ok(mismatch()),
        ("error", Some(10 | 12 | 14 | 20 | 21 | 30)) => Ok(Attempt::Refused(why())),
        ("error", _) => Ok(Attempt::Unsure(why())),
        _ => Err(wrong("which says nothing of the outcome")),
    };
    Ok((attempt?, node))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(operation: &str, line: &str) -> Result<Attempt, String> {
        let operation = operation.parse().expect(operation);
        understand(WorkloadName::default(), (&operation, 3), line, |_| None).map(|it| it.0)
    }

    #[test]
    fn an_answer_can_name_nodes_by_address() {
        let line = r#"{"type":"elsewhere","error":"no","leader":"10.0.0.2:1","node":"10.0.0.3:1"}"#;
        let node_called = |text: &str| Some(Node(text[7..8].parse().ok()?));
        let read = "read x".parse().unwrap();
        let expected = Attempt::Elsewhere { leader: Some(Node(2)), why: "no".into() };
        let understood = understand(WorkloadName::default(), (&read, 3), line, node_called);
        assert_eq!(understood, Ok((expected, Some(Node(3)))));
    }

    #[test]
    fn operations_are_written_in_both_forms() {
        let cas: Operation = "cas x 5 6".parse().expect("an operation");
        let line = request(&cas, 3).to_string();
        let expected =
            r#"{"f":"cas","key":"x","value":[5,6],"type":"cas","msg_id":3,"from":5,"to":6}"#;
        assert_eq!(line, expected);
    }

    #[test]
    fn answers_are_understood_in_both_forms() {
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
            ("cas x 5 6", r#"{"type":"error","code":22,"text":"no"}"#, mismatch()),
            ("cas x 5 6", r#"{"type":"fail"}"#, mismatch()),
            (
                "write x 5",
                r#"{"type":"elsewhere","leader":"n2","error":"ask n2"}"#,
                Attempt::Elsewhere { leader: Some(Node(2)), why: "ask n2".into() },
            ),
        ] {
            assert_eq!(answered(operation, line), Ok(attempt), "{line}");
        }
    }

    #[test]
    fn what_is_no_answer_is_never_a_failure() {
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
            let why = answered("read x", line).expect_err(line);
            assert!(why.contains(r#"it is to be {"type":"ok","value":5}"#), "{why}");
        }
    }
}
