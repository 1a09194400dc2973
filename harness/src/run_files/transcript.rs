//! Records what a run really sent to the store, for bug reports: the server's version, the commands
//! that started it, and the statements or requests behind each operation and admin action.
//!
//! A system calls [`note`] wherever it sends something. The text goes to the operation or admin
//! action that the calling task is performing, and is dropped if there is none, as for a status
//! query. Requests are kept in memory, and are saved only for a run with a finding.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::sync::Arc;
use std::{fmt, fs};

use parking_lot::Mutex;
use rashomon_checker::internal::common::text::prefix_within;
use serde::{Deserialize, Serialize};

use crate::directory::run_dir::RunDir;

const SERVER_FILE: &str = "server.json";

/// Maximum memory for a run's requests, in bytes. The oldest are dropped first. As much again is
/// kept from before the first violation.
const MAX_BYTES: usize = 32 << 20;
/// Maximum number of requests that are kept for one operation, and of entries in each list of a
/// [`Server`]. An operation keeps its last requests, because they decide its outcome.
const MAX_REQUESTS: usize = 64;
/// Maximum length of a request, in bytes.
const MAX_REQUEST_BYTES: usize = 1 << 10;
/// Maximum length of an entry of a [`Server`], in bytes.
const MAX_COMMAND_BYTES: usize = 8 << 10;

tokio::task_local! {
    /// The transcript of the run that the current task belongs to.
    static TRANSCRIPT: Transcript;
    /// The requests of the operation or admin action that the current task is performing.
    static SENT: Arc<Mutex<Exchange>>;
}

/// What has been sent for one operation or admin action, and the response to the last request.
#[derive(Default)]
struct Exchange {
    requests: VecDeque<String>,
    response: Option<String>,
}

/// The server under test, as saved in `server.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Server {
    /// The names and versions of the server and its components, such as `etcd 3.5.16`.
    pub versions: Vec<String>,
    /// The shell commands that started the nodes, in start order.
    pub start: Vec<String>,
    /// The statements, requests and commands that prepared the cluster for the workload.
    pub setup: Vec<String>,
}

impl Server {
    /// Reads the record of `run`. It is empty if the file is missing or damaged.
    pub fn read(run: &RunDir) -> Self {
        let json = fs::read(run.path().join(SERVER_FILE)).unwrap_or_default();
        serde_json::from_slice(&json).unwrap_or_default()
    }
}

/// The operation or admin action that requests were sent for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Purpose {
    /// The operation whose invocation has this `time` in the history.
    Time(u64),
    /// The admin action or custom fault with this fault ID.
    Fault(u64),
}

/// A line of `requests.jsonl`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Sent {
    /// The operation or admin action.
    #[serde(flatten)]
    pub purpose: Purpose,
    /// The text form of the operation, or the name of the action.
    pub what: String,
    /// The statements or requests, in the order in which they were sent.
    pub requests: Vec<String>,
    /// The HTTP response to the last request, and the condition that classified it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<String>,
}

impl Sent {
    /// Reads the requests of `run`, up to the first damaged line.
    pub fn read(run: &RunDir) -> impl Iterator<Item = Sent> + use<> {
        let file = fs::File::open(run.requests()).into_iter();
        let lines = file.flat_map(|file| BufReader::new(file).lines());
        lines.map_while(|line| serde_json::from_str(&line.ok()?).ok())
    }

    fn bytes(&self) -> usize {
        let texts = self.requests.iter().chain([&self.what]).chain(&self.response);
        size_of::<Self>() + texts.map(|it| size_of::<String>() + it.capacity()).sum::<usize>()
    }
}

/// Records a statement or request of the current operation or admin action.
pub fn note(request: impl fmt::Display) {
    super::start_watch::on_request(|| truncated(&request, MAX_REQUEST_BYTES));
    let _ = SENT.try_with(|sent| {
        let Exchange { requests, response } = &mut *sent.lock();
        if requests.len() == MAX_REQUESTS {
            requests.pop_front();
        }
        requests.push_back(truncated(&request, MAX_REQUEST_BYTES));
        *response = None;
    });
}

/// Records the response to the latest [request](note).
pub fn note_response(response: impl fmt::Display) {
    super::start_watch::on_response(|| truncated(&response, MAX_REQUEST_BYTES));
    let _ =
        SENT.try_with(|sent| sent.lock().response = Some(truncated(&response, MAX_REQUEST_BYTES)));
}

/// Records the name and version of the server, or of one of its components.
pub fn note_version(version: impl fmt::Display) {
    add_to_server(|server| &mut server.versions, &version);
}

/// Records the command that starts a node.
pub fn note_start(command: impl fmt::Display) {
    add_to_server(|server| &mut server.start, &command);
}

/// Records a statement or request that prepares the cluster.
pub fn note_setup(request: impl fmt::Display) {
    add_to_server(|server| &mut server.setup, &request);
}

/// Runs `future`, and records its [requests](note) as [setup](note_setup).
pub async fn as_setup<T>(future: impl Future<Output = T>) -> T {
    let sent = Arc::<Mutex<Exchange>>::default();
    let output = SENT.scope(sent.clone(), future).await;
    sent.lock().requests.drain(..).for_each(note_setup);
    output
}

fn add_to_server(list: fn(&mut Server) -> &mut Vec<String>, text: &dyn fmt::Display) {
    let _ = TRANSCRIPT.try_with(|transcript| {
        let (text, mut state) = (truncated(text, MAX_COMMAND_BYTES), transcript.0.lock());
        let list = list(&mut state.server);
        if list.len() < MAX_REQUESTS && !list.contains(&text) {
            list.push(text);
        }
    });
}

fn truncated(text: &dyn fmt::Display, limit: usize) -> String {
    let text = super::redaction::redact(&text.to_string());
    if text.len() <= limit {
        return text;
    }
    format!("{}… ({} bytes)", prefix_within(&text, limit), text.len())
}

/// The record of one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transcript(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    server: Server,
    /// The requests from before the first violation, which are not dropped any more.
    kept: VecDeque<Sent>,
    sent: VecDeque<Sent>,
    /// Memory that `sent` uses.
    bytes: usize,
}

impl Transcript {
    /// Returns the transcript of the run that the current task belongs to, or else a new one. A
    /// spawned task does not inherit it.
    pub(crate) fn current() -> Self {
        TRANSCRIPT.try_with(Transcript::clone).unwrap_or_default()
    }

    /// Runs `future` with this transcript as the [current](Self::current) one.
    pub(crate) fn enter<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        TRANSCRIPT.scope(self.clone(), future)
    }

    /// Runs `future`, which performs `what`, and records its [requests](note).
    pub(crate) async fn record<T>(
        &self,
        purpose: Purpose,
        what: impl fmt::Display,
        future: impl Future<Output = T>,
    ) -> T {
        let sent = Arc::<Mutex<Exchange>>::default();
        let output = SENT.scope(sent.clone(), future).await;
        let Exchange { requests, response } = std::mem::take(&mut *sent.lock());
        if !requests.is_empty() {
            let what = truncated(&what, MAX_REQUEST_BYTES);
            let sent = Sent { purpose, what, requests: requests.into(), response };
            let mut state = self.0.lock();
            state.bytes += sent.bytes();
            state.sent.push_back(sent);
            while state.bytes > MAX_BYTES {
                state.bytes -= state.sent.pop_front().as_ref().map_or(state.bytes, Sent::bytes);
            }
        }
        output
    }

    /// Keeps the requests so far, however many follow. Call this once, at the first violation.
    pub(crate) fn keep_requests(&self) {
        let mut state = self.0.lock();
        state.kept = std::mem::take(&mut state.sent);
        state.bytes = 0;
    }

    /// Returns the response to the operation that was invoked at `time`.
    pub(crate) fn response_to(&self, time: u64) -> Option<String> {
        let State { kept, sent, .. } = &*self.0.lock();
        kept.iter()
            .chain(sent)
            .find(|request| request.purpose == Purpose::Time(time))?
            .response
            .clone()
    }

    /// Writes `server.json`, unless nothing is known about the server.
    pub(crate) fn save_server(&self, run: &RunDir) -> io::Result<()> {
        let server = &self.0.lock().server;
        if *server == Server::default() {
            return Ok(());
        }
        fs::write(run.path().join(SERVER_FILE), serde_json::to_vec_pretty(server)?)
    }

    /// Writes `requests.jsonl`, unless no request was recorded.
    pub(crate) fn save_requests(&self, run: &RunDir) -> io::Result<()> {
        let State { kept, sent, .. } = &*self.0.lock();
        if kept.is_empty() && sent.is_empty() {
            return Ok(());
        }
        let mut file = BufWriter::new(fs::File::create(run.requests())?);
        for line in kept.iter().chain(sent) {
            serde_json::to_writer(&mut file, line)?;
            file.write_all(b"\n")?;
        }
        file.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved(transcript: &Transcript) -> (Server, Vec<Sent>) {
        let directory = tempfile::tempdir().unwrap();
        let run = RunDir::open(directory.path());
        transcript.save_server(&run).and_then(|()| transcript.save_requests(&run)).unwrap();
        (Server::read(&run), Sent::read(&run).collect())
    }

    #[tokio::test]
    async fn concurrent_operations_keep_their_own_requests() {
        let transcript = Transcript::default();
        let operation = async |time: u64| {
            let send = async {
                note(format_args!("BEGIN {time}"));
                tokio::task::yield_now().await;
                note(format_args!("COMMIT {time}"));
            };
            Transcript::current().record(Purpose::Time(time), "txn", send).await;
        };
        let run = async {
            note("a status query");
            as_setup(async { ["CREATE TABLE"; 2].map(note) }).await;
            tokio::join!(operation(1), operation(2));
        };
        transcript.enter(run).await;
        let (server, sent) = saved(&transcript);
        assert_eq!((server.setup, sent.len()), (vec!["CREATE TABLE".to_owned()], 2));
        for Sent { purpose, requests, .. } in sent {
            let Purpose::Time(time) = purpose else { panic!("{purpose:?}") };
            assert_eq!(requests, [format!("BEGIN {time}"), format!("COMMIT {time}")]);
        }
    }

    #[tokio::test]
    async fn the_response_before_a_violation_outlasts_the_limit() {
        let transcript = Transcript::default();
        let send = async {
            note("GET /x");
            note_response("503");
            note("GET /x");
            note_response("404");
        };
        transcript.record(Purpose::Time(0), "read", send).await;
        transcript.keep_requests();
        let long = "x".repeat(MAX_REQUEST_BYTES);
        for time in 1..(MAX_BYTES / (MAX_REQUESTS * MAX_REQUEST_BYTES) + 10) as u64 {
            let send = async { (0..MAX_REQUESTS).for_each(|_| note(&long)) };
            transcript.record(Purpose::Time(time), "write", send).await;
        }
        assert_eq!(transcript.response_to(0).as_deref(), Some("404"));
    }

    #[tokio::test]
    async fn the_oldest_requests_are_dropped_at_each_limit() {
        let (transcript, long) = (Transcript::default(), "é".repeat(MAX_REQUEST_BYTES));
        let operations = (MAX_BYTES / (MAX_REQUESTS * MAX_REQUEST_BYTES) + 10) as u64;
        for time in 0..operations {
            let send =
                async { (0..=MAX_REQUESTS).for_each(|it| note(format_args!("{it} {long}"))) };
            transcript.record(Purpose::Time(time), "write", send).await;
        }
        let State { sent, bytes, .. } = &*transcript.0.lock();
        let last = sent.back().unwrap();
        assert!(*bytes <= MAX_BYTES && sent[0].purpose != Purpose::Time(0));
        assert_eq!(last.purpose, Purpose::Time(operations - 1));
        assert!(last.requests[0].starts_with("1 é") && last.requests[0].ends_with("(2050 bytes)"));
    }
}
