//! A model that is a program in any language. `docs/own-workloads.md` describes the protocol.
//!
//! States and operations are interned, and each transition is asked for once, whatever its key. A search that
//! needs one transition soon needs the same state with the concurrent operations, so those are asked for with it.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value as Json, json};

use super::{Call, Machine, Part, SequentialModel, by_key};
use crate::history::{History, OpId, Operation, Outcome};
use crate::linearizability::{CertificateError, Examined, Options, Witness, examine_parts, verify};
use crate::program::{Program, ProgramError};

/// How many operations before and after the needed one, by invocation, are asked for in the same batch.
const BATCH: (usize, usize) = (3, 6);
/// How many states and answered operations are combined, at most, to find an answer that could have been wrong.
const EVIDENCE: (usize, usize) = (32, 500);
/// The memory that a cached transition takes, in bytes.
const TRANSITION_SIZE: usize = 64;

const INIT_ANSWER: &str =
    r#"the initial state, as in {"state":null}, and optionally "reads" and "needs_process""#;
const STEP_ANSWER: &str = r#"the possible next states, as in {"states":[5]}, or {"states":[]} if the result is impossible"#;

/// A command that runs a model, with `init` and `step` over JSON lines.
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

    /// Returns its command.
    pub fn command(&self) -> &str {
        &self.command
    }

    /// Starts the program and asks for its initial state, to find a mistake before a long test.
    ///
    /// # Errors
    /// When it does not give one.
    pub fn try_out(&self) -> Result<(), ProgramError> {
        self.start().map(drop)
    }

    fn start(&self) -> Result<(Program, Init), ProgramError> {
        let mut program = Program::start("model", &self.command, &self.directory, None)?;
        program.send(r#"{"type":"init"}"#);
        let line = program.receive()?;
        let init =
            serde_json::from_str(&line).map_err(|_| program.wrong_answer(&line, INIT_ANSWER))?;
        Ok((program, init))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Init {
    state: Box<RawValue>,
    /// The functions that never change the state.
    #[serde(default)]
    reads: Vec<String>,
    /// Whether steps name their process. Operations of different processes then share no cached transitions.
    #[serde(default)]
    needs_process: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Stepped<'a> {
    #[serde(borrow)]
    states: Vec<&'a RawValue>,
}

/// An operation with its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Step {
    /// Its place in [`Transitions::steps`].
    number: u32,
    is_read: bool,
}

/// The program, and all that it has answered.
struct Transitions {
    program: Program,
    /// States as JSON texts. The first is the initial one.
    states: IndexSet<Box<str>, FxBuildHasher>,
    /// Each distinct step as the fields of its request, and whether it is a read.
    steps: IndexSet<(Box<str>, bool), FxBuildHasher>,
    known: FxHashMap<(u32, u32), Box<[u32]>>,
    /// The memory that is left for states and transitions, in bytes.
    room: usize,
    /// After a failure every step is impossible, which ends the search. Its result is then discarded.
    failure: Option<ProgramError>,
}

impl Transitions {
    /// Returns the states after `step`. If they are not known, also asks for the steps in `batch`.
    fn after(&mut self, state: u32, step: u32, batch: &[u32]) -> &[u32] {
        if self.failure.is_none() && !self.known.contains_key(&(state, step)) {
            let is_new = |it: &u32| *it != step && !self.known.contains_key(&(state, *it));
            let mut steps: Vec<u32> = batch.iter().copied().filter(is_new).collect();
            steps.sort_unstable();
            steps.dedup();
            steps.push(step);
            self.failure = self.ask(state, &steps).err();
        }
        self.known.get(&(state, step)).filter(|_| self.failure.is_none()).map_or(&[], |it| it)
    }

    fn request(&self, state: u32, step: u32) -> String {
        let (state, (fields, _)) = (&self.states[state as usize], &self.steps[step as usize]);
        format!(r#"{{"type":"step","state":{state},{fields}"#)
    }

    fn ask(&mut self, state: u32, steps: &[u32]) -> Result<(), ProgramError> {
        for &step in steps {
            let request = self.request(state, step);
            self.program.send(&request);
        }
        for &step in steps {
            let after = self.receive(state, step);
            let after = after.map_err(|error| error.while_answering(&self.request(state, step)))?;
            self.known.insert((state, step), after);
        }
        if self.room == 0 {
            return Err(self.program.error(
                "returned more states than fit the memory limit; keep states small, or use more keys",
            ));
        }
        self.program.expect_silence()
    }

    fn receive(&mut self, state: u32, step: u32) -> Result<Box<[u32]>, ProgramError> {
        let line = self.program.receive()?;
        let Ok(Stepped { states }) = serde_json::from_str(&line) else {
            return Err(self.program.wrong_answer(&line, STEP_ANSWER));
        };
        self.room = self.room.saturating_sub(TRANSITION_SIZE);
        let mut after = Vec::with_capacity(states.len());
        for text in states.into_iter().map(canonical) {
            let size = text.len() + TRANSITION_SIZE;
            let (number, is_new) = self.states.insert_full(text.into());
            self.room = self.room.saturating_sub(if is_new { size } else { 0 });
            after.push(number as u32);
        }
        if self.steps[step as usize].1 && after.iter().any(|it| *it != state) {
            return Err(self
                .program
                .wrong_answer(&line, r#"the same state, because "reads" lists the operation"#));
        }
        Ok(after.into())
    }
}

/// Returns `value` without spaces, and with the keys of its objects sorted. Numbers keep their digits.
fn canonical(value: &RawValue) -> String {
    let text = value.get();
    if text.starts_with('{')
        && let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text)
    {
        let field =
            |(name, value): (String, _)| format!("{}:{}", Json::from(name), canonical(value));
        return format!("{{{}}}", fields.into_iter().map(field).collect::<Vec<_>>().join(","));
    }
    if !text.contains(['{', '"']) {
        return text.split_ascii_whitespace().collect();
    }
    match serde_json::from_str::<Vec<&RawValue>>(text) {
        Ok(items) => {
            format!("[{}]", items.into_iter().map(canonical).collect::<Vec<_>>().join(","))
        }
        Err(_) => text.to_owned(),
    }
}

/// A step of one key, with the steps that are asked for together with it.
#[derive(Clone, Debug, PartialEq)]
struct Batched(Step, Vec<u32>);

/// A state of the program, as the search sees it.
#[derive(Clone)]
struct State<'a> {
    number: u32,
    transitions: &'a Mutex<Transitions>,
}

fn lock(transitions: &Mutex<Transitions>) -> MutexGuard<'_, Transitions> {
    transitions.lock().unwrap_or_else(PoisonError::into_inner)
}

impl SequentialModel for State<'_> {
    type Op = Batched;
    /// The result is part of the step. Otherwise explanations would try it with other functions.
    type Ret = ();

    fn step(&self, Batched(step, batch): &Batched, _: Option<&()>) -> Vec<Self> {
        let mut transitions = lock(self.transitions);
        let after = transitions.after(self.number, step.number, batch).iter();
        after.map(|&number| State { number, ..*self }).collect()
    }

    fn is_read(Batched(step, _): &Batched) -> bool {
        step.is_read
    }
}

impl PartialEq for State<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Eq for State<'_> {}

impl Hash for State<'_> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.number.hash(hasher);
    }
}

impl fmt::Debug for State<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let transitions = lock(self.transitions);
        // A control character could move the terminal's cursor.
        let mut text = transitions.states[self.number as usize].chars();
        text.try_for_each(|it| f.write_char(if it.is_control() { '?' } else { it }))
    }
}

/// The check of one history by a running model program.
pub(crate) struct ProgramCheck<'a> {
    name: &'a str,
    history: &'a History,
    /// The step of each operation. One that failed has none, and nor has a read without an answer.
    steps: Vec<Option<Step>>,
    transitions: Mutex<Transitions>,
}

impl<'a> ProgramCheck<'a> {
    /// Starts the program. Its states and transitions may take `memory` bytes.
    pub(crate) fn start(
        model: &'a ModelProgram,
        history: &'a History,
        memory: usize,
    ) -> Result<Self, ProgramError> {
        let (program, init) = model.start()?;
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
                fields["process"] = operation.process().into();
            }
            let number = distinct.insert_full((fields.to_string()[1..].into(), is_read)).0 as u32;
            Some(Step { number, is_read })
        };
        let steps = history.operations().map(step).collect();
        let transitions = Mutex::new(Transitions {
            program,
            states: IndexSet::from_iter([canonical(&init.state).into()]),
            steps: distinct,
            known: FxHashMap::default(),
            room: memory,
            failure: None,
        });
        Ok(ProgramCheck { name: &model.command, history, steps, transitions })
    }

    /// Returns the program's failure, if it had one. All results of the check are void then.
    pub(crate) fn finish(self) -> Result<(), ProgramError> {
        lock(&self.transitions).failure.take().map_or(Ok(()), Err)
    }

    /// Searches for a linearization of each key.
    pub(crate) fn examine(&self, options: &Options) -> Examined {
        // Reads can be answered sooner if there is one state at a time. Mostly there is.
        let has_reads = self.steps.iter().flatten().any(|step| step.is_read);
        let several = Arc::new(AtomicBool::new(false));
        let examine = |one_state| {
            let part = |(key, ids): (_, Vec<OpId>)| {
                let (specification, calls) = self.machine(&ids, one_state, &several);
                Part { key, specification, calls, failed: Vec::new() }
            };
            let parts = by_key(self.history).into_iter().map(part).collect();
            examine_parts(self.history, self.name, parts, options)
        };
        let examined = examine(has_reads);
        if has_reads && several.load(Ordering::Relaxed) { examine(false) } else { examined }
    }

    /// Returns the machine and the calls for the operations of one key.
    fn machine(
        &self,
        ids: &[OpId],
        one_state: bool,
        several: &Arc<AtomicBool>,
    ) -> (Machine<'_>, Vec<Call<u32>>) {
        let mut steps = IndexSet::<Step, FxBuildHasher>::default();
        let mut calls = Vec::new();
        for operation in ids.iter().map(|id| self.history.operation(*id)) {
            let (id, call, ret) = (operation.id(), operation.call(), operation.ret());
            let Some(step) = self.steps[id.0 as usize] else { continue };
            calls.push(Call { id, operation: steps.insert_full(step).0 as u32, call, ret });
        }
        crate::sort::by_key(&mut calls, |call| call.call);
        let batched = |(place, step): (usize, &Step)| {
            let near = place.saturating_sub(BATCH.0)..steps.len().min(place + BATCH.1 + 1);
            (Batched(*step, near.map(|it| steps[it].number).collect()), None)
        };
        let operations = steps.iter().enumerate().map(batched).collect();
        let start = State { number: 0, transitions: &self.transitions };
        (Machine::new(&start, operations, one_state, several).with_recorded_operations(), calls)
    }

    /// Replays `witness` without the search that found it.
    pub(crate) fn certify(&self, witness: &Witness) -> Result<(), CertificateError> {
        let (mut transitions, mut keys) = (lock(&self.transitions), FxHashMap::default());
        let happened = self.history.operations().filter(|it| it.outcome() != Outcome::Fail);
        verify(&witness.order, happened.map(|it| (it.id(), it.call(), it.ret())), |id| {
            let Some(step) = self.steps[id.0 as usize] else { return Ok(()) };
            let states = keys.entry(self.history.operation(id).key_id()).or_insert_with(|| vec![0]);
            let mut after = Vec::new();
            for state in states.iter() {
                after.extend_from_slice(transitions.after(*state, step.number, &[]));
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

    /// Whether the model rejects some answer in some state. If not, every order is legal, and nothing was tested.
    pub(crate) fn is_tested(&self) -> bool {
        let operations = self.history.operations().zip(&self.steps);
        let answered = operations.filter(|(operation, _)| operation.outcome() == Outcome::Ok);
        let answered: IndexSet<u32, FxBuildHasher> =
            answered.filter_map(|(_, step)| step.map(|it| it.number)).collect();
        let mut transitions = lock(&self.transitions);
        if transitions
            .known
            .iter()
            .any(|((_, step), after)| after.is_empty() && answered.contains(step))
        {
            return true;
        }
        let stride = answered.len().div_ceil(EVIDENCE.1).max(1);
        let sample: Vec<u32> = answered.iter().copied().step_by(stride).collect();
        let states = 0..transitions.states.len().min(EVIDENCE.0) as u32;
        states.into_iter().any(|state| {
            sample.iter().any(|step| transitions.after(state, *step, &sample).is_empty())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_states_have_one_text_and_different_ones_stay_different() {
        let text = |json: &str| canonical(serde_json::from_str(json).unwrap());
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
