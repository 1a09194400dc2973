//! A recorder for tests: what clients asked, what they were answered, and in which order.
//!
//! The order in which calls are recorded is the order of events, so no clock is needed: an operation
//! was over before another began if and only if its end was recorded before the other's beginning.
//! Record the beginning before the request is sent, and the end after the answer has come.
//!
//! The classic mistake is to take a timeout for a failure: the write may still happen. Here an
//! operation that nobody ended is *unknown*, and so is one whose future was dropped.

pub(crate) mod debug_text;
mod evidence;
mod finished;
mod guarantees;
mod json;
mod typed;

use std::fmt::{self, Debug, Display, Write};
use std::fs::File;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustc_hash::{FxHashMap, FxHashSet};
use serde::Serialize;

use crate::model::SequentialModel;
use finished::Finished;

pub use evidence::Tested;
pub use guarantees::Words;
pub use json::TypedError;
pub use typed::{Failure, TypedHistory};

/// Records what clients do, in any Rust types. Clones record into the same history; they can be sent
/// to other threads and tasks.
///
/// ```
/// # use rashomon_checker::Recorder;
/// let recorder = Recorder::new();
/// let client = recorder.client(0);
///
/// let write = client.invoke("write 1");   // before the request is sent
/// write.ok("done");                       // after the answer has come
///
/// let write = client.invoke("write 2");
/// write.fail();                           // it certainly did not happen, and never will
///
/// let write = client.invoke("write 3");
/// drop(write);                            // unknown: it may happen at any later time, or never
///
/// assert_eq!(recorder.history().len(), 3);
/// ```
pub struct Recorder<Op, Ret> {
    log: Arc<Mutex<Log<Op, Ret>>>,
    seed: Option<Arc<str>>,
    file: Option<SaveTo<Op, Ret>>,
}

/// Where to write a history that is a violation, and how.
struct SaveTo<Op, Ret> {
    path: PathBuf,
    write: fn(&TypedHistory<Op, Ret>, &Path) -> io::Result<()>,
}

impl<Op, Ret> Clone for SaveTo<Op, Ret> {
    fn clone(&self) -> Self {
        SaveTo { path: self.path.clone(), write: self.write }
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
        let operations = lock(&self.log).operations.len();
        f.debug_struct("Recorder").field("operations", &operations).finish_non_exhaustive()
    }
}

impl<Op, Ret> Recorder<Op, Ret> {
    /// An empty history.
    pub fn new() -> Self {
        Recorder { log: Arc::default(), seed: None, file: None }
    }

    /// Names the seed of the test, which [`assert_linearizable`](Self::assert_linearizable) tells when
    /// it panics.
    #[must_use]
    pub fn with_seed(self, seed: impl Display) -> Self {
        Recorder { seed: Some(seed.to_string().into()), ..self }
    }

    /// Writes the history to this file if [`assert_linearizable`](Self::assert_linearizable) panics.
    /// Integration tests have a folder for such files in `env!("CARGO_TARGET_TMPDIR")`.
    #[must_use]
    pub fn save_failure_to(self, path: impl Into<PathBuf>) -> Self
    where
        Op: Serialize,
        Ret: Serialize,
    {
        let write = |history: &TypedHistory<Op, Ret>, path: &Path| {
            if let Some(folder) = path.parent() {
                std::fs::create_dir_all(folder)?;
            }
            history.write(BufWriter::new(File::create(path)?))
        };
        Recorder { file: Some(SaveTo { path: path.into(), write }), ..self }
    }

    /// The client with this number. It may do several things at once; they are different processes of
    /// the history then.
    pub fn client(&self, id: u64) -> Client<Op, Ret> {
        Client { log: Arc::clone(&self.log), id }
    }

    /// What was recorded so far, without [finished keys](Self::finish_keys). Operations that are under way are
    /// unknown in it.
    pub fn history(&self) -> TypedHistory<Op, Ret>
    where
        Op: Clone,
        Ret: Clone,
    {
        TypedHistory::of(&lock(&self.log).operations)
    }

    /// Panics unless one order of the operations explains what all clients saw, beginning with this
    /// state; says what was tested.
    ///
    /// # Panics
    ///
    /// With the violation in words and as a drawing, the seed and the path of the history; or with the
    /// reason why there is no answer: the search hit its limits, or no result could have been wrong.
    #[track_caller]
    pub fn assert_linearizable<M>(&self, start: &M) -> Tested
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
        Op: Clone,
        Ret: Clone,
    {
        let mut log = lock(&self.log);
        let history = TypedHistory::of(&log.operations);
        log.finished.assert_sound::<M>(&history);
        match log.finished.and(history.judge(start, &Default::default())) {
            Ok(tested) => tested,
            Err(failure) => panic!("{failure}{}", self.traces(&history)),
        }
    }

    /// How to get at a failure again: the seed, and the file of the history, which is written now.
    fn traces(&self, history: &TypedHistory<Op, Ret>) -> String {
        let mut text = String::new();
        if let Some(seed) = &self.seed {
            let _ = write!(text, "\nseed: {seed}");
        }
        if let Some(SaveTo { path, write }) = &self.file {
            let (written, path) = (write(history, path), path.display());
            let _ = match written {
                Ok(()) => write!(
                    text,
                    "\nhistory: {path}\nas a page: rashomon report {}",
                    crate::text::quote(&path)
                ),
                Err(error) => write!(text, "\nthe history cannot be written to {path}: {error}"),
            };
        }
        text
    }
}

/// A client of the object under test; see [`Recorder::client`].
pub struct Client<Op, Ret> {
    log: Arc<Mutex<Log<Op, Ret>>>,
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
    /// Records that an operation begins. Call it before the request is sent.
    pub fn invoke(&self, op: Op) -> Invocation<Op, Ret> {
        let call = lock(&self.log).invoke(self.id, op);
        Invocation { log: Arc::clone(&self.log), client: self.id, call, is_over: false }
    }
}

/// An operation that is under way. Dropped, its outcome is [unknown](Self::unknown).
#[must_use = "an operation whose end is not recorded is unknown: it may have happened or not"]
pub struct Invocation<Op, Ret> {
    log: Arc<Mutex<Log<Op, Ret>>>,
    client: u64,
    call: u64,
    is_over: bool,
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
    /// It happened, and returned this.
    pub fn ok(self, ret: Ret) {
        self.end(End::Ok(ret));
    }

    /// It certainly did not happen, and never will: it was refused, or never sent. A timeout or a lost
    /// connection is [unknown](Self::unknown).
    pub fn fail(self) {
        self.end(End::Fail);
    }

    /// Nobody knows whether it happened. It may still do so at any later time.
    pub fn unknown(self) {
        self.end(End::Unknown);
    }

    fn end(mut self, end: End<Ret>) {
        self.is_over = true;
        lock(&self.log).end(self.client, self.call, end);
    }
}

impl<Op, Ret> Drop for Invocation<Op, Ret> {
    fn drop(&mut self) {
        if !self.is_over {
            lock(&self.log).end(self.client, self.call, End::Unknown);
        }
    }
}

/// A test that panics while it records still wants its history.
fn lock<T>(log: &Mutex<T>) -> MutexGuard<'_, T> {
    log.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How an operation ended.
#[derive(Clone, Debug)]
enum End<Ret> {
    Ok(Ret),
    Fail,
    Unknown,
}

/// An operation, with the numbers of its events.
#[derive(Clone, Debug)]
struct Recorded<Op, Ret> {
    process: u64,
    op: Op,
    call: u64,
    end: Option<(u64, End<Ret>)>,
}

/// Everything that was recorded.
struct Log<Op, Ret> {
    events: u64,
    /// In the order of their calls.
    operations: Vec<Recorded<Op, Ret>>,
    /// The processes of each client that can begin something.
    idle: FxHashMap<u64, Vec<u64>>,
    processes: FxHashSet<u64>,
    finished: Finished,
}

/// By how much the processes of one client differ.
const NEXT_PROCESS: u64 = 1000;

impl<Op, Ret> Default for Log<Op, Ret> {
    fn default() -> Self {
        let (idle, processes) = (FxHashMap::default(), FxHashSet::default());
        Log { events: 0, operations: Vec::new(), idle, processes, finished: Finished::default() }
    }
}

impl<Op, Ret> Log<Op, Ret> {
    fn event(&mut self) -> u64 {
        self.events += 1;
        self.events - 1
    }

    fn invoke(&mut self, client: u64, op: Op) -> u64 {
        let process = self.process(client);
        let call = self.event();
        self.operations.push(Recorded { process, op, call, end: None });
        call
    }

    /// A process for the next operation of a client. That of an unknown outcome is never used again,
    /// and so client 3 goes on as process 1003.
    fn process(&mut self, client: u64) -> u64 {
        if let Some(idle) = self.idle.get_mut(&client).and_then(Vec::pop) {
            return idle;
        }
        let mut process = client;
        while !self.processes.insert(process) {
            process = process.wrapping_add(NEXT_PROCESS);
        }
        process
    }

    fn end(&mut self, client: u64, call: u64, end: End<Ret>) {
        let event = self.event();
        let place = self.operations.binary_search_by_key(&call, |recorded| recorded.call);
        let recorded = &mut self.operations[place.expect("what is under way is not forgotten")];
        if !matches!(end, End::Unknown) {
            self.idle.entry(client).or_default().push(recorded.process);
        }
        recorded.end = Some((event, end));
    }
}
