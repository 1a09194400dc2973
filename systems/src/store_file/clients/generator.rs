//! Generates the operations of a custom workload, either randomly from a weighted list or by an
//! external program.

use std::path::Path;
use std::sync::Arc;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::parsing::exact_json;
use rashomon_checker::internal::model::program_error::ProgramError;
use rashomon_checker::internal::program::Program;
use rashomon_harness::internal::workload::Generator;
use rashomon_harness::internal::workload::keys::Keys;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::{Plan, WorkloadName};
use serde::Deserialize;
use serde_json::json;

use super::custom_workloads::{WeightedOperation, Workload};

/// The placeholders in an operation's value: a unique number, a small random number, and the
/// client's number.
pub(crate) const PLACEHOLDERS: [&str; 3] = ["{unique}", "{random}", "{client}"];
/// The number of distinct values of `{random}`. It is small, so that operations often use the same
/// value.
const RANDOM_VALUE_COUNT: i64 = 5;
/// The default number of keys in use at a time, and of operations per key.
const DEFAULT_KEY_COUNT: u16 = 4;
const DEFAULT_OPERATIONS_PER_KEY: u32 = 200;

const EXPECTED_RESPONSE: &str = r#"an operation, as in {"f":"acquire","key":"x0","value":null}, or null if the client should wait"#;

/// Returns the operation generator of `workload`. If the generator is an external program, it runs
/// in `directory`, and writes its standard error to `log`.
pub(crate) fn for_workload(
    workload: &Workload,
    plan: &Plan,
    directory: &Arc<Path>,
    log: &Path,
) -> Box<dyn Generator> {
    let Some(command) = &workload.program else {
        let keys = workload.keys.unwrap_or(DEFAULT_KEY_COUNT);
        let per_key = workload.operations_per_key.unwrap_or(DEFAULT_OPERATIONS_PER_KEY);
        let keys = (keys > 0).then(|| Keys::new(keys.into(), per_key));
        return Box::new(WeightedGenerator {
            operations: workload.operations.clone(),
            workload: plan.workload,
            keys,
            unique: 0,
        });
    };
    // Without its log, the program's errors are still quoted in messages.
    let mut program =
        Program::start("workload", command, directory, crate::programs::open_log(log).ok());
    if let Ok(program) = &mut program {
        let init = json!({ "type": "init", "seed": plan.seed, "clients": plan.concurrency });
        program.send(&init.to_string());
    }
    Box::new(ProgramGenerator { program, workload: plan.workload })
}

#[derive(Debug)]
struct WeightedGenerator {
    operations: Vec<WeightedOperation>,
    workload: WorkloadName,
    keys: Option<Keys>,
    /// The last number that was substituted for the placeholder `{unique}`.
    unique: i64,
}

impl WeightedGenerator {
    fn generate(&mut self, client: usize, rng: &mut ChaCha8Rng) -> Operation {
        let chosen = self.operations.choose_weighted(rng, |it| u32::from(it.weight));
        let WeightedOperation { f, value, .. } =
            chosen.expect("the weights were validated").clone();
        let keys = self.keys.as_mut().filter(|_| !self.workload.is_listing(&f));
        let key = keys.map(|keys| keys.pick(rng));
        Operation { f: f.into(), key, value: self.fill_placeholders(&value, client, rng) }
    }

    fn fill_placeholders(&mut self, value: &Value, client: usize, rng: &mut ChaCha8Rng) -> Value {
        match value {
            Value::Text(text) => match PLACEHOLDERS.iter().position(|it| **it == **text) {
                Some(0) => {
                    self.unique += 1;
                    Value::Int(self.unique)
                }
                Some(1) => Value::Int(rng.random_range(0..RANDOM_VALUE_COUNT)),
                Some(_) => Value::Int(client as i64),
                None => value.clone(),
            },
            Value::List(items) => {
                Value::list(items.iter().map(|it| self.fill_placeholders(it, client, rng)))
            }
            Value::Map(fields) => Value::map(
                fields
                    .iter()
                    .map(|(name, it)| (name.clone(), self.fill_placeholders(it, client, rng))),
            ),
            _ => value.clone(),
        }
    }
}

impl Generator for WeightedGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        self.generate(0, rng)
    }

    fn next_for(
        &mut self,
        client: usize,
        rng: &mut ChaCha8Rng,
    ) -> Result<Option<Operation>, String> {
        Ok(Some(self.generate(client, rng)))
    }
}

#[derive(Debug)]
struct ProgramGenerator {
    program: Result<Program, ProgramError>,
    workload: WorkloadName,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GeneratedOperation {
    f: String,
    #[serde(default)]
    key: Value,
    #[serde(default)]
    value: Value,
}

impl ProgramGenerator {
    fn request_next(&mut self, client: usize) -> Result<Option<Operation>, ProgramError> {
        let program = self.program.as_mut().map_err(|error| error.clone())?;
        program.send(&json!({ "type": "next", "client": client }).to_string());
        let line = program.receive()?;
        let next: Option<GeneratedOperation> = exact_json::from_str(&line)
            .map_err(|_| program.invalid_response(&line, EXPECTED_RESPONSE))?;
        program.expect_no_output()?;
        let Some(GeneratedOperation { f, key, value }) = next else { return Ok(None) };
        if !self.workload.functions.contains(&&*f) {
            let expected = format!(
                "an operation that the store file declares: {}",
                self.workload.functions.join(", ")
            );
            return Err(program.invalid_response(&line, &expected));
        }
        let is_prefix = matches!(value, Value::Nil | Value::Text(_));
        if self.workload.is_listing(&f) && !(key.is_nil() && is_prefix) {
            let expected = "a `list` without a key, whose value is a prefix or null";
            return Err(program.invalid_response(&line, expected));
        }
        Ok(Some(Operation { f: f.into(), key: Some(key).filter(|it| !it.is_nil()), value }))
    }
}

impl Generator for ProgramGenerator {
    /// Returns the next operation, or a read if the program fails. The test runner calls
    /// [`Self::next_for`] instead, which can report the failure.
    fn next(&mut self, _: &mut ChaCha8Rng) -> Operation {
        self.request_next(0)
            .ok()
            .flatten()
            .unwrap_or_else(|| Operation::keyless("read", Value::Nil))
    }

    fn next_for(&mut self, client: usize, _: &mut ChaCha8Rng) -> Result<Option<Operation>, String> {
        self.request_next(client).map_err(|error| error.to_string())
    }

    fn observe_for(&mut self, client: usize, operation: &Operation, outcome: &Outcome) {
        let Ok(program) = &mut self.program else { return };
        let Operation { f, key, value } = operation;
        let (kind, field, detail) = match outcome {
            Outcome::Ok(result) => ("ok", "result", json!(result)),
            Outcome::Mismatch { .. } => ("ok", "result", json!(false)),
            Outcome::Fail(why) => ("fail", "error", json!(why)),
            Outcome::Info(why) => ("info", "error", json!(why)),
        };
        let line = json!({ "type": kind, "client": client, "f": &**f, "key": key, "value": value, field: detail });
        program.send(&exact_json::to_string(&line));
    }
}
