//! Models implemented as external programs in any language. `docs/own-workloads.md` describes the
//! protocol.
//!
//! States and operations are interned, and each state transition is requested from the program only
//! once across all keys. When the search applies one operation to a state, it will probably try the
//! concurrent operations there too, so their transitions are requested in the same batch.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use indexmap::{IndexMap, IndexSet};
use parking_lot::{Mutex, MutexGuard};
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};
use serde::de::{IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Value as Json, json};

use crate::engines::options::Options;
use crate::engines::witness::Witness;
use crate::history::operation::{History, OpId, Operation, Outcome};
use crate::history::parsing::exact_json;
use crate::history::value::Value;
use crate::linearizability::examine_parts;
use crate::linearizability::verdict::Examined;
use crate::model::budget::{Limit, Resource};
use crate::model::certificate_error::CertificateError;
use crate::model::program_error::ProgramError;
use crate::model::sequential::SequentialModel;
use crate::model::user_model_adapter::Machine;
use crate::model::{Call, Part, group_by_key};
use crate::program::Program;
use crate::verifier::{Accepted, verify_history};

/// Prefetch window: when the model program is asked about one operation, it is also asked about
/// the concurrent ones among this many earlier and later operations, in invocation order.
const PREFETCH_WINDOW: (usize, usize) = (3, 6);
/// Prefetching stops while the unused prefetched transitions outnumber the used ones by more than
/// this. That happens if states rarely repeat.
const UNUSED_PREFETCHES_MAX: usize = 200;
/// Limits for the sanity check that the model rejects at least one recorded result: the maximum
/// number of states, and of successful operations, to try.
const REJECTION_PROBE_LIMITS: (usize, usize) = (32, 500);
/// Estimated memory use of one cached state transition, in bytes.
const CACHED_TRANSITION_BYTES: usize = 64;
/// Maximum number of states in one response.
const MAX_SUCCESSORS: usize = 1 << 20;
/// Depth down to which states are made canonical, which bounds the recursion. Deeper parts are
/// compared as the program printed them.
const MAX_CANONICAL_DEPTH: usize = 64;

const EXPECTED_INIT_RESPONSE: &str = r#"the initial state, as in {"state":null}, and optionally "reads", "overwrites" and "needs_process""#;
const EXPECTED_STEP_RESPONSE: &str = r#"the possible next states, as in {"states":[5]}, or {"states":[]} if the result is impossible"#;

/// A user's model that is implemented as an external program. It answers `init` and `step`
/// requests, one JSON object per line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelProgram {
    command: String,
    directory: PathBuf,
}

impl ModelProgram {
    /// Describes a model that the shell runs as `command` in `directory`.
    pub fn new(command: impl Into<String>, directory: impl AsRef<Path>) -> Self {
        ModelProgram { command: command.into(), directory: directory.as_ref().to_owned() }
    }

    /// Returns the shell command.
    pub(crate) fn command(&self) -> &str {
        &self.command
    }

    /// Starts the program and requests its initial state, to catch mistakes before a long test.
    ///
    /// # Errors
    /// If the program does not return a valid initial state.
    pub fn validate(&self) -> Result<(), ProgramError> {
        self.start_and_request_initial_state().map(drop)
    }

    fn start_and_request_initial_state(&self) -> Result<(Program, InitResponse), ProgramError> {
        let mut program = Program::start("model", &self.command, &self.directory, None)?;
        program.send(r#"{"type":"init"}"#);
        let line = program.receive()?;
        let init: InitResponse = serde_json::from_str(&line)
            .map_err(|_| program.invalid_response(&line, EXPECTED_INIT_RESPONSE))?;
        if init.reads.iter().any(|f| init.overwrites.contains(f)) {
            let expected = r#"no operation in both "reads" and "overwrites""#;
            return Err(program.invalid_response(&line, expected));
        }
        Ok((program, init))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct InitResponse {
    state: Box<RawValue>,
    /// Functions that never change the state.
    #[serde(default)]
    reads: Vec<String>,
    /// Functions that replace the whole state.
    #[serde(default)]
    overwrites: Vec<String>,
    /// Whether requests to the model program must include the client's process number. If so,
    /// cached transitions are not shared between processes.
    #[serde(default)]
    needs_process: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StepResponse<'a> {
    /// The states, or `None` if there are more than [`MAX_SUCCESSORS`].
    #[serde(borrow, deserialize_with = "limited_states")]
    states: Option<Vec<&'a RawValue>>,
    /// Whether the result is also impossible in every later state.
    #[serde(default)]
    past: bool,
}

fn limited_states<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<Vec<&'de RawValue>>, D::Error> {
    struct States;

    impl<'de> Visitor<'de> for States {
        type Value = Option<Vec<&'de RawValue>>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list of states")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            let mut states = Vec::new();
            while let Some(state) = list.next_element()? {
                if states.len() == MAX_SUCCESSORS {
                    return IgnoredAny.visit_seq(list).map(|_| None);
                }
                states.push(state);
            }
            Ok(Some(states))
        }
    }

    from.deserialize_seq(States)
}

/// An interned operation, including its result, that can be sent to the model program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct InternedOperation {
    /// Index into [`TransitionCache::steps`].
    number: u32,
    is_read: bool,
    overwrites: bool,
}

/// The running model program, and a cache of the state transitions that it has returned.
struct TransitionCache {
    program: Program,
    /// States as JSON texts. The first is the initial one.
    states: IndexSet<Box<str>, FxBuildHasher>,
    /// Each distinct operation, as the JSON fields of its request, with whether it is a read.
    steps: IndexSet<(Box<str>, bool), FxBuildHasher>,
    cache: FxHashMap<(u32, u32), Box<[u32]>>,
    /// The transitions that the program marked as `past`.
    past: FxHashSet<(u32, u32)>,
    /// The prefetched transitions that no search has needed yet.
    unused: FxHashSet<(u32, u32)>,
    /// Number of prefetched transitions that a search has needed.
    used: usize,
    /// Memory used by states and transitions, and its limit, in bytes.
    memory: usize,
    memory_limit: usize,
    /// The time after which the program gets no more requests, and the limit that it comes from.
    deadline: Option<(Instant, Duration)>,
    /// The reason why the program gets no more requests. An operation without a cached transition
    /// is then treated as illegal, which ends the search of its key.
    stop: Option<Stop>,
    /// The keys, by position, whose search needed a transition after `stop`. Their results are
    /// discarded.
    undecided_keys: FxHashSet<usize>,
}

/// A reason to stop querying the model program.
enum Stop {
    /// The program failed, which is an error.
    Failed(ProgramError),
    /// One of the checker's limits was reached, which leaves the history undecided. Holds the
    /// explanation.
    Limit(String),
}

impl From<ProgramError> for Stop {
    fn from(error: ProgramError) -> Self {
        Stop::Failed(error)
    }
}

impl TransitionCache {
    /// Returns the possible states after applying the operation `step` to `state`, or `None` if the
    /// program can no longer be asked. On a cache miss, also prefetches the transitions for the
    /// operations in `batch`.
    fn successor_states(&mut self, state: u32, step: u32, batch: &[u32]) -> Option<&[u32]> {
        self.used += usize::from(self.unused.remove(&(state, step)));
        if self.stop.is_none() && !self.cache.contains_key(&(state, step)) {
            let is_wasteful = self.unused.len() > UNUSED_PREFETCHES_MAX + self.used;
            let batch = if is_wasteful { &[] } else { batch };
            let is_new = |it: &u32| *it != step && !self.cache.contains_key(&(state, *it));
            let mut steps: Vec<u32> = batch.iter().copied().filter(is_new).collect();
            steps.sort_unstable();
            steps.dedup();
            self.unused.extend(steps.iter().map(|it| (state, *it)));
            steps.push(step);
            self.stop = self.fetch_transitions(state, &steps).err();
        }
        self.cache.get(&(state, step)).map(|states| &**states)
    }

    /// Like [`Self::successor_states`], for an operation that the program lists in `overwrites`. Fails
    /// unless the states are the same as from the initial state.
    fn overwritten_states(&mut self, state: u32, step: u32, batch: &[u32]) -> Option<&[u32]> {
        let sorted = |states: &[u32]| BTreeSet::from_iter(states.iter().copied());
        let expected = sorted(self.successor_states(0, step, &[])?);
        if self.successor_states(state, step, batch).is_some_and(|it| sorted(it) != expected) {
            let what =
                r#"lists an operation in "overwrites" whose next states depend on the state"#;
            let error =
                self.program.error(what).while_answering(&self.format_step_request(state, step));
            self.stop = Some(error.into());
        }
        self.successor_states(0, step, &[])
    }

    fn format_step_request(&self, state: u32, step: u32) -> String {
        let (state, (fields, _)) = (&self.states[state as usize], &self.steps[step as usize]);
        format!(r#"{{"type":"step","state":{state},{fields}"#)
    }

    fn fetch_transitions(&mut self, state: u32, steps: &[u32]) -> Result<(), Stop> {
        if let Some((deadline, limit)) = self.deadline
            && Instant::now() >= deadline
        {
            return Err(Stop::Limit(Resource::Time(limit).undecided()));
        }
        for &step in steps {
            let request = self.format_step_request(state, step);
            self.program.send(&request);
        }
        for &step in steps {
            let after = self.receive_successors(state, step).map_err(|stop| match stop {
                Stop::Failed(error) => {
                    error.while_answering(&self.format_step_request(state, step)).into()
                }
                limit @ Stop::Limit(_) => limit,
            })?;
            self.cache.insert((state, step), after);
        }
        Ok(self.program.expect_no_output()?)
    }

    fn receive_successors(&mut self, state: u32, step: u32) -> Result<Box<[u32]>, Stop> {
        let line = self.program.receive()?;
        let Ok(StepResponse { states, past }) = serde_json::from_str(&line) else {
            return Err(self.program.invalid_response(&line, EXPECTED_STEP_RESPONSE).into());
        };
        let Some(states) = states else {
            return Err(Stop::Limit(format!(
                "undecided, because the model program returned more than {MAX_SUCCESSORS} states \
                 for one operation"
            )));
        };
        if past && !states.is_empty() {
            let expected = r#"no states, because "past" is true"#;
            return Err(self.program.invalid_response(&line, expected).into());
        }
        self.past.extend(past.then_some((state, step)));
        self.memory += CACHED_TRANSITION_BYTES + states.len() * size_of::<u32>();
        let mut after = Vec::with_capacity(states.len());
        for text in states.into_iter().map(|state| canonical_json(state, 0)) {
            let size = text.len() + CACHED_TRANSITION_BYTES;
            let (number, is_new) = self.states.insert_full(text.into());
            self.memory += if is_new { size } else { 0 };
            after.push(number as u32);
        }
        if self.memory > self.memory_limit {
            let undecided = Resource::Memory(self.memory_limit).undecided();
            return Err(Stop::Limit(format!(
                "{undecided}; keep the model program's states small, or use more keys"
            )));
        }
        if self.steps[step as usize].1 && after.iter().any(|it| *it != state) {
            let expected = r#"the same state, because "reads" lists the operation"#;
            return Err(self.program.invalid_response(&line, expected).into());
        }
        Ok(after.into())
    }
}

/// Returns `value` without spaces, and with the keys of its objects sorted. Numbers keep their
/// digits.
/// `depth` is the number of lists and objects that enclose `value`.
fn canonical_json(value: &RawValue, depth: usize) -> String {
    let (text, inner) = (value.get(), |value| canonical_json(value, depth + 1));
    if depth == MAX_CANONICAL_DEPTH {
        return text.to_owned();
    }
    if text.starts_with('{')
        && let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text)
    {
        let field = |(name, value): (String, _)| format!("{}:{}", Json::from(name), inner(value));
        return format!("{{{}}}", fields.into_iter().map(field).collect::<Vec<_>>().join(","));
    }
    if !text.contains(['{', '"']) {
        return text.split_ascii_whitespace().collect();
    }
    match serde_json::from_str::<Vec<&RawValue>>(text) {
        Ok(items) => {
            format!("[{}]", items.into_iter().map(inner).collect::<Vec<_>>().join(","))
        }
        Err(_) => text.to_owned(),
    }
}

/// An operation, with the ids of nearby operations on the same key. Their transitions are
/// prefetched from the model program in the same round trip.
#[derive(Clone, PartialEq)]
struct OperationWithPrefetch(InternedOperation, Vec<u32>, Value);

/// Prints only the argument, in which the search looks for written values.
impl fmt::Debug for OperationWithPrefetch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.2)
    }
}

/// An operation's result, in which the search looks for written values. The request that is sent
/// to the program already includes it.
#[derive(Clone, PartialEq)]
struct RecordedResult(Value);

impl fmt::Debug for RecordedResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Handle to an interned state of the external model.
#[derive(Clone)]
struct ModelStateHandle<'a> {
    number: u32,
    /// Position of the key that is being searched.
    key: usize,
    transitions: &'a Mutex<TransitionCache>,
}

fn lock_cache(transitions: &Mutex<TransitionCache>) -> MutexGuard<'_, TransitionCache> {
    transitions.lock()
}

impl SequentialModel for ModelStateHandle<'_> {
    type Op = OperationWithPrefetch;
    type Ret = RecordedResult;

    fn step(&self, operation: &OperationWithPrefetch, _: Option<&RecordedResult>) -> Vec<Self> {
        let OperationWithPrefetch(step, batch, _) = operation;
        let mut transitions = lock_cache(self.transitions);
        let after = match step.overwrites {
            true => transitions.overwritten_states(self.number, step.number, batch),
            false => transitions.successor_states(self.number, step.number, batch),
        };
        let Some(after) = after else {
            transitions.undecided_keys.insert(self.key);
            return Vec::new();
        };
        after.iter().map(|&number| ModelStateHandle { number, ..*self }).collect()
    }

    fn is_past(&self, operation: &OperationWithPrefetch, _: &RecordedResult) -> bool {
        let OperationWithPrefetch(step, batch, _) = operation;
        let mut transitions = lock_cache(self.transitions);
        // Make no extra requests to a program that does not give this hint.
        !transitions.past.is_empty()
            && transitions.successor_states(self.number, step.number, batch).is_some()
            && transitions.past.contains(&(self.number, step.number))
    }

    fn is_read(operation: &OperationWithPrefetch) -> bool {
        operation.0.is_read
    }

    fn overwrites(operation: &OperationWithPrefetch) -> bool {
        operation.0.overwrites
    }
}

impl PartialEq for ModelStateHandle<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Eq for ModelStateHandle<'_> {}

impl Hash for ModelStateHandle<'_> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.number.hash(hasher);
    }
}

impl fmt::Debug for ModelStateHandle<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let transitions = lock_cache(self.transitions);
        // The state is text from an external program, so it must not reach the terminal with
        // control characters.
        let mut text = transitions.states[self.number as usize].chars();
        text.try_for_each(|it| f.write_char(if it.is_control() { '?' } else { it }))
    }
}

/// A linearizability check of one history against a running external model program.
pub(crate) struct ProgramCheck<'a> {
    name: &'a str,
    history: &'a History,
    /// The interned form of each operation, or `None` for failed operations and indeterminate
    /// reads.
    steps: Vec<Option<InternedOperation>>,
    transitions: Mutex<TransitionCache>,
}

impl<'a> ProgramCheck<'a> {
    /// Starts the model program. `memory` limits the cache of its states and transitions, in bytes.
    pub(crate) fn start(
        model: &'a ModelProgram,
        history: &'a History,
        memory: usize,
    ) -> Result<Self, ProgramError> {
        let (program, init) = model.start_and_request_initial_state()?;
        let mut distinct = IndexSet::default();
        let step = |operation: Operation<'_>| {
            let is_read = init.reads.iter().any(|f| f == operation.f());
            let mut fields = json!({ "f": operation.f(), "value": operation.input() });
            match operation.outcome() {
                Outcome::Fail => return None,
                Outcome::Info if is_read => return None,
                Outcome::Info => fields["outcome"] = "info".into(),
                Outcome::Ok => {
                    fields["outcome"] = "ok".into();
                    fields["result"] = json!(operation.output());
                }
            }
            if init.needs_process {
                fields["process"] = operation.client_number().into();
            }
            let number = distinct
                .insert_full((exact_json::to_string(&fields)[1..].into(), is_read))
                .0 as u32;
            let overwrites = init.overwrites.iter().any(|f| f == operation.f());
            Some(InternedOperation { number, is_read, overwrites })
        };
        let steps = history.operations().map(step).collect();
        let transitions = Mutex::new(TransitionCache {
            program,
            states: IndexSet::from_iter([canonical_json(&init.state, 0).into()]),
            steps: distinct,
            cache: FxHashMap::default(),
            past: FxHashSet::default(),
            unused: FxHashSet::default(),
            used: 0,
            memory: 0,
            memory_limit: memory,
            deadline: None,
            stop: None,
            undecided_keys: FxHashSet::default(),
        });
        Ok(ProgramCheck { name: &model.command, history, steps, transitions })
    }

    /// Returns the explanation of the limit that the check reached, if any. A violation is then the
    /// only result that still holds.
    ///
    /// # Errors
    /// The program's failure, which invalidates all results.
    pub(crate) fn finish(self) -> Result<Option<String>, ProgramError> {
        match lock_cache(&self.transitions).stop.take() {
            None => Ok(None),
            Some(Stop::Limit(why)) => Ok(Some(why)),
            Some(Stop::Failed(error)) => Err(error),
        }
    }

    /// Searches for a linearization of each key. The result omits the keys that a limit left
    /// undecided; see [`Self::finish`].
    pub(crate) fn examine(&self, options: &Options) -> Examined {
        // First assume that the model is deterministic, which lets the search linearize each read
        // as soon as it is legal. Search again if that assumption fails.
        let has_reads = self.steps.iter().flatten().any(|step| step.is_read);
        let several = Arc::new(AtomicBool::new(false));
        let mut options = *options;
        let mut examine = |one_state| loop {
            let undecided = self.start_search(&options);
            let part = |(position, (key, ids)): (usize, (_, Vec<OpId>))| {
                let (specification, calls) =
                    self.adapter_for_key(position, &ids, one_state, &several);
                Part { key, specification, calls, failed: Vec::new() }
            };
            let keys = group_by_key(self.history).into_iter().enumerate();
            let parts = keys.filter(|(key, _)| !undecided.contains(key)).map(part).collect();
            let examined = examine_parts(self.history, self.name, parts, &options);
            let mut transitions = lock_cache(&self.transitions);
            transitions.deadline = None;
            // An undecided key looks like a violation, so search the others again without it.
            if transitions.undecided_keys.len() == undecided.len() {
                break examined;
            }
            // The limit may have been reached only by an explanation. The cache then still has every
            // transition that proves the violation.
            if std::mem::replace(&mut options.explanation_limit, Limit::Steps(0)) != Limit::Steps(0)
            {
                transitions.undecided_keys = undecided;
            }
        };
        let examined = examine(has_reads);
        if has_reads && several.load(Ordering::Relaxed) { examine(false) } else { examined }
    }

    /// Passes the operations of each key to `visitor`.
    pub(crate) fn visit<V: crate::model::Visitor>(&self, visitor: V) -> V::Output {
        let several = Arc::new(AtomicBool::new(false));
        let part = |(position, (key, ids)): (usize, (_, Vec<OpId>))| {
            let (specification, calls) = self.adapter_for_key(position, &ids, false, &several);
            Part { key, specification, calls, failed: Vec::new() }
        };
        visitor.visit(group_by_key(self.history).into_iter().enumerate().map(part).collect())
    }

    /// Sets the deadline of a search, and returns the keys that are already undecided. The engines
    /// read the clock only between steps, but one step from many states makes many requests.
    pub(crate) fn start_search(&self, options: &Options) -> FxHashSet<usize> {
        let mut transitions = lock_cache(&self.transitions);
        if let Limit::Time(limit) = options.limit {
            let explaining = match options.explanation_limit {
                Limit::Time(time) => time,
                Limit::Steps(_) => limit,
            };
            let deadline = Instant::now().checked_add(limit.saturating_add(explaining));
            transitions.deadline = deadline.map(|deadline| (deadline, limit));
        }
        transitions.undecided_keys.clone()
    }

    /// Returns the model adapter and the decoded operations for the key at position `key`, whose
    /// operations are `ids`.
    fn adapter_for_key(
        &self,
        key: usize,
        ids: &[OpId],
        one_state: bool,
        several: &Arc<AtomicBool>,
    ) -> (Machine<'_>, Vec<Call<u32>>) {
        let mut steps = IndexMap::<InternedOperation, Operation<'_>, FxBuildHasher>::default();
        let mut calls = Vec::new();
        for operation in ids.iter().map(|id| self.history.operation(*id)) {
            let (id, call, ret) = (operation.id(), operation.call(), operation.ret());
            let Some(step) = self.steps[id.0 as usize] else { continue };
            calls.push(Call {
                id,
                operation: steps.insert_full(step, operation).0 as u32,
                call,
                ret,
            });
        }
        crate::common::sort::by_key(&mut calls, |call| call.call);
        let batched =
            |(index, (step, operation)): (usize, (&InternedOperation, &Operation<'_>))| {
                let near = index.saturating_sub(PREFETCH_WINDOW.0)
                    ..steps.len().min(index + PREFETCH_WINDOW.1 + 1);
                let is_concurrent =
                    |it: &Operation<'_>| it.call() < operation.ret() && operation.call() < it.ret();
                let near = steps.as_slice()[near].iter().filter(|(_, it)| is_concurrent(it));
                let near = near.map(|(it, _)| it.number).collect();
                let result = (operation.outcome() == Outcome::Ok).then(|| operation.output());
                (OperationWithPrefetch(*step, near, operation.input()), result.map(RecordedResult))
            };
        let operations = steps.iter().enumerate().map(batched).collect();
        let start = ModelStateHandle { number: 0, key, transitions: &self.transitions };
        (Machine::new(&start, operations, one_state, several).for_program(), calls)
    }

    /// Verifies `witness` by replaying it, independently of the search that found it.
    pub(crate) fn certify(&self, witness: &Witness) -> Result<Accepted, CertificateError> {
        let (mut transitions, mut keys) = (lock_cache(&self.transitions), FxHashMap::default());
        verify_history(self.history, &witness.order, |id| {
            let Some(step) = self.steps[id.0 as usize] else { return Ok(()) };
            let states = keys.entry(self.history.operation(id).key_id()).or_insert_with(|| vec![0]);
            let mut after = Vec::new();
            for state in states.iter() {
                after.extend_from_slice(
                    transitions.successor_states(*state, step.number, &[]).unwrap_or_default(),
                );
            }
            if after.is_empty() {
                return Err(transitions.states[states[0] as usize].to_string());
            }
            after.sort_unstable();
            after.dedup();
            *states = after;
            Ok(())
        })
    }

    /// Returns whether the model rejects some recorded result in some state. If not, every order is
    /// legal and nothing was tested.
    pub(crate) fn is_tested(&self) -> bool {
        let operations = self.history.operations().zip(&self.steps);
        let succeeded = operations.filter(|(operation, _)| operation.outcome() == Outcome::Ok);
        let succeeded: IndexSet<u32, FxBuildHasher> =
            succeeded.filter_map(|(_, step)| step.map(|it| it.number)).collect();
        let mut transitions = lock_cache(&self.transitions);
        if transitions
            .cache
            .iter()
            .any(|((_, step), after)| after.is_empty() && succeeded.contains(step))
        {
            return true;
        }
        let stride = succeeded.len().div_ceil(REJECTION_PROBE_LIMITS.1).max(1);
        let sample: Vec<u32> = succeeded.iter().copied().step_by(stride).collect();
        let states = 0..transitions.states.len().min(REJECTION_PROBE_LIMITS.0) as u32;
        states.into_iter().any(|state| {
            sample.iter().any(|step| {
                transitions.successor_states(state, *step, &[]).is_none_or(<[u32]>::is_empty)
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canonical_text_identifies_equal_states() {
        let text = |json: &str| canonical_json(serde_json::from_str(json).unwrap(), 0);
        for (json, expected) in [
            (
                r#"{"b": [1, {"d": null, "c": "x y"}], "a": 2}"#,
                r#"{"a":2,"b":[1,{"c":"x y","d":null}]}"#,
            ),
            ("[1, [2,  3]]", "[1,[2,3]]"),
            (r#"["a, b", "{ }"]"#, r#"["a, b","{ }"]"#),
            (r#""{ a""#, r#""{ a""#),
            ("123456789012345678901234567891", "123456789012345678901234567891"),
        ] {
            assert_eq!(text(json), expected);
        }
    }
}
