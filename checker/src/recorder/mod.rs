//! Records the operations and results of clients in a test.
//!
//! No clock is needed: one operation precedes another if and only if its completion was recorded
//! before the other's invocation. Record the invocation before sending the request, and the
//! completion after receiving the response.
//!
//! A common mistake is to treat a timeout as a failure, although the write may still take effect.
//! Here an operation that is never completed is *indeterminate*, as is one whose future is dropped.

mod finished_keys;
mod guarantees;
mod json;
mod replay;
pub(crate) mod saved_violation;
pub(crate) mod typed;

use std::fmt::{self, Debug, Display, Write};
use std::fs::File;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustc_hash::{FxHashMap, FxHashSet};
use serde::Serialize;

use crate::model::sequential::SequentialModel;
use finished_keys::FinishedKeys;
use saved_violation::SavedViolation;
use typed::TypedHistory;

pub use guarantees::UntypedOp;
pub use json::TypedError;
pub use replay::Tested;
pub use typed::Failure;

/// Records client operations and results of any Rust types. Clones share one history and can be
/// sent to other threads and tasks.
///
/// ```
/// # use rashomon_checker::Recorder;
/// let recorder = Recorder::new();
/// let client = recorder.client(0);
///
/// let write = client.invoke("write 1");   // before the request is sent
/// write.ok("done");                       // after the response arrives
///
/// let write = client.invoke("write 2");
/// write.fail();                           // it definitely did not take effect
///
/// let write = client.invoke("write 3");
/// drop(write);                            // indeterminate: it may take effect later, or never
/// ```
pub struct Recorder<Op, Ret> {
    log: Arc<Mutex<OperationLog<Op, Ret>>>,
    seed: Option<Arc<str>>,
    file: Option<FailureFile<Op, Ret>>,
}

/// Path and serialiser for saving the history of a failed check.
struct FailureFile<Op, Ret> {
    path: PathBuf,
    write: fn(&TypedHistory<Op, Ret>, &Path) -> io::Result<()>,
}

impl<Op, Ret> Clone for FailureFile<Op, Ret> {
    fn clone(&self) -> Self {
        FailureFile { path: self.path.clone(), write: self.write }
    }
}

impl<Op, Ret> Clone for Recorder<Op, Ret> {
    fn clone(&self) -> Self {
        Recorder { log: Arc::clone(&self.log), seed: self.seed.clone(), file: self.file.clone() }
    }
}

impl<Op, Ret> Default for Recorder<Op, Ret> {
    fn default() -> Self {
        Recorder::new()
    }
}

impl<Op, Ret> Debug for Recorder<Op, Ret> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operations = self.log.lock().operations.len();
        f.debug_struct("Recorder").field("operations", &operations).finish_non_exhaustive()
    }
}

impl<Op, Ret> Recorder<Op, Ret> {
    /// Creates a recorder with an empty history.
    pub fn new() -> Self {
        Recorder { log: Arc::default(), seed: None, file: None }
    }

    /// Sets the test's seed, which [`assert_linearizable`](Self::assert_linearizable) includes in
    /// its panic message.
    #[must_use]
    pub fn with_seed(self, seed: impl Display) -> Self {
        Recorder { seed: Some(seed.to_string().into()), ..self }
    }

    /// Saves the history to `path` if [`assert_linearizable`](Self::assert_linearizable) panics,
    /// and its violation beside it, for `rashomon report`. Integration tests can use the directory `env!("CARGO_TARGET_TMPDIR")`.
    #[must_use]
    pub fn save_failure_to(self, path: impl Into<PathBuf>) -> Self
    where
        Op: Serialize,
        Ret: Serialize,
    {
        let write = |history: &TypedHistory<Op, Ret>, path: &Path| {
            if let Some(directory) = path.parent() {
                std::fs::create_dir_all(directory)?;
            }
            history.write(BufWriter::new(File::create(path)?))
        };
        Recorder { file: Some(FailureFile { path: path.into(), write }), ..self }
    }

    /// Returns a handle for client `id`. Its operations may overlap, in which case they are
    /// recorded as different processes.
    pub fn client(&self, id: u64) -> Client<Op, Ret> {
        Client { log: Arc::clone(&self.log), id }
    }

    /// Returns a snapshot of the history, without [finished keys](Self::finish_keys). Pending
    /// operations appear as indeterminate.
    pub fn history(&self) -> TypedHistory<Op, Ret>
    where
        Op: Clone,
        Ret: Clone,
    {
        TypedHistory::of(&self.log.lock().operations)
    }

    /// Asserts that the history is linearizable from the initial state `start`, and returns
    /// statistics on what was tested.
    ///
    /// # Panics
    ///
    /// If there is a violation, the search hits its limits, or no result could have been illegal.
    /// The message explains the problem, draws any counterexample, and includes the seed and the
    /// path of the saved history.
    #[track_caller]
    pub fn assert_linearizable<M>(&self, start: &M) -> Tested
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
        Op: Clone,
        Ret: Clone,
    {
        let mut log = self.log.lock();
        let history = TypedHistory::of(&log.operations);
        log.finished.assert_no_failure_or_key_reuse::<M>(&history);
        match log
            .finished
            .combine_with_remaining_keys(history.check_and_verify(start, &Default::default()))
        {
            Ok(tested) => tested,
            Err(failure) => {
                panic!("{failure}{}", self.reproduction_hints(&history, Some(&failure)))
            }
        }
    }

    /// Saves the history if a path is set, and returns the lines of a panic message that give the
    /// seed and that path.
    fn reproduction_hints(
        &self,
        history: &TypedHistory<Op, Ret>,
        failure: Option<&Failure>,
    ) -> String {
        let mut text = String::new();
        if let Some(seed) = &self.seed {
            let _ = write!(text, "\nseed: {seed}");
        }
        if let Some(FailureFile { path, write }) = &self.file {
            let explanation = match failure {
                Some(Failure::Violation(explanation)) => Some(&**explanation),
                _ => None,
            };
            let written =
                write(history, path).and_then(|()| SavedViolation::replace(path, explanation));
            let path = path.display();
            let _ = match written {
                Ok(()) if explanation.is_none() => write!(text, "\nhistory: {path}"),
                Ok(()) => write!(
                    text,
                    "\nhistory: {path}\nHTML report: rashomon report {}",
                    crate::common::text::quote_path(&path)
                ),
                Err(error) => write!(text, "\nthe history cannot be written to {path}: {error}"),
            };
        }
        text
    }
}

/// A client of the object under test; see [`Recorder::client`].
pub struct Client<Op, Ret> {
    log: Arc<Mutex<OperationLog<Op, Ret>>>,
    id: u64,
}

impl<Op, Ret> Clone for Client<Op, Ret> {
    fn clone(&self) -> Self {
        Client { log: Arc::clone(&self.log), id: self.id }
    }
}

impl<Op, Ret> Debug for Client<Op, Ret> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("id", &self.id).finish_non_exhaustive()
    }
}

impl<Op, Ret> Client<Op, Ret> {
    /// Records the invocation of `op`. Call it before the request is sent.
    pub fn invoke(&self, op: Op) -> Invocation<Op, Ret> {
        let call = self.log.lock().invoke(self.id, op);
        Invocation { log: Arc::clone(&self.log), client: self.id, call, is_completed: false }
    }
}

/// A pending operation. Dropping it records an [indeterminate](Self::unknown) outcome.
#[must_use = "dropping an invocation records its outcome as indeterminate"]
pub struct Invocation<Op, Ret> {
    log: Arc<Mutex<OperationLog<Op, Ret>>>,
    client: u64,
    call: u64,
    is_completed: bool,
}

impl<Op, Ret> Debug for Invocation<Op, Ret> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (client, call) = (self.client, self.call);
        f.debug_struct("Invocation")
            .field("client", &client)
            .field("call", &call)
            .finish_non_exhaustive()
    }
}

impl<Op, Ret> Invocation<Op, Ret> {
    /// Records that the operation succeeded and returned `ret`.
    pub fn ok(self, ret: Ret) {
        self.record_completion(RecordedOutcome::Ok(ret));
    }

    /// Records that the operation definitely did not and will not take effect, because it was
    /// rejected or never sent. For a timeout or a lost connection, use [`unknown`](Self::unknown).
    pub fn fail(self) {
        self.record_completion(RecordedOutcome::Fail);
    }

    /// Records an indeterminate outcome: the operation may have taken effect, or may do so at any
    /// later time.
    pub fn unknown(self) {
        self.record_completion(RecordedOutcome::Unknown);
    }

    fn record_completion(mut self, end: RecordedOutcome<Ret>) {
        self.is_completed = true;
        self.log.lock().record_completion(self.client, self.call, end);
    }
}

impl<Op, Ret> Drop for Invocation<Op, Ret> {
    fn drop(&mut self) {
        if !self.is_completed {
            self.log.lock().record_completion(self.client, self.call, RecordedOutcome::Unknown);
        }
    }
}

/// The recorded outcome of an operation.
#[derive(Clone, Debug)]
enum RecordedOutcome<Ret> {
    Ok(Ret),
    Fail,
    Unknown,
}

/// An operation with the sequence numbers of its invocation and completion.
#[derive(Clone, Debug)]
struct RecordedOperation<Op, Ret> {
    process: u64,
    op: Op,
    call: u64,
    end: Option<(u64, RecordedOutcome<Ret>)>,
}

/// Recorder state shared by all clones and clients.
struct OperationLog<Op, Ret> {
    events: u64,
    /// Operations in invocation order.
    operations: Vec<RecordedOperation<Op, Ret>>,
    /// For each client, the process numbers that have no pending operation and can be reused.
    idle: FxHashMap<u64, Vec<u64>>,
    processes: FxHashSet<u64>,
    finished: FinishedKeys,
}

/// Offset added to a client's process number when it needs a fresh one, as after an indeterminate
/// operation.
const PROCESS_STRIDE: u64 = 1000;

impl<Op, Ret> Default for OperationLog<Op, Ret> {
    fn default() -> Self {
        let (idle, processes) = (FxHashMap::default(), FxHashSet::default());
        OperationLog {
            events: 0,
            operations: Vec::new(),
            idle,
            processes,
            finished: FinishedKeys::default(),
        }
    }
}

impl<Op, Ret> OperationLog<Op, Ret> {
    fn next_event_number(&mut self) -> u64 {
        self.events += 1;
        self.events - 1
    }

    fn invoke(&mut self, client: u64, op: Op) -> u64 {
        let process = self.allocate_process(client);
        let call = self.next_event_number();
        self.operations.push(RecordedOperation { process, op, call, end: None });
        call
    }

    /// Returns a process number for the client's next operation. As in Jepsen, a number is never
    /// reused after an indeterminate operation, so client 3 then continues as process 1003.
    fn allocate_process(&mut self, client: u64) -> u64 {
        if let Some(idle) = self.idle.get_mut(&client).and_then(Vec::pop) {
            return idle;
        }
        let mut process = client;
        while !self.processes.insert(process) {
            process = process.wrapping_add(PROCESS_STRIDE);
        }
        process
    }

    fn record_completion(&mut self, client: u64, call: u64, end: RecordedOutcome<Ret>) {
        let event = self.next_event_number();
        let index = self.operations.binary_search_by_key(&call, |recorded| recorded.call);
        let recorded = &mut self.operations[index.expect("pending operations are never discarded")];
        if !matches!(end, RecordedOutcome::Unknown) {
            self.idle.entry(client).or_default().push(recorded.process);
        }
        recorded.end = Some((event, end));
    }
}
