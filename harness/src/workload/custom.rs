//! Workloads that a system defines itself, for example in a `store.toml` file.

use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::verdict::ModelProgram;

use super::{Generator, Reads, Workload, nil};
use crate::operation::Operation;
use crate::workload::commands::Commands;

/// Model name that a plan stores if the model is an external program. A plan never contains the
/// program's command, so checking an untrusted run executes nothing.
pub(super) const EXTERNAL_MODEL_NAME: &str = "program";

/// The function that lists the keys of a store. It has no key, and its value is a prefix or nil.
pub const LIST: &str = "list";

/// Returns whether `f` lists the keys in the built-in `model`. A model program may give the name any meaning.
pub fn is_listing(model: &str, f: &str) -> bool {
    f == LIST && matches!(model.parse(), Ok(Model::Kv { .. }))
}

/// The definition of a custom workload. Its operations come from
/// [`Cluster::generator`](crate::system::Cluster::generator).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Custom {
    /// The workload's name on the command line.
    pub name: String,
    /// The model's name, as for `rashomon check --model`, or `program` for an external program.
    pub model: String,
    /// The external model program. Always `None` for a workload read from a plan.
    pub program: Option<ModelProgram>,
    /// Names of the operations that leave the store unchanged.
    pub reads: Vec<String>,
    /// Names of the operations that may modify the store.
    pub writes: Vec<String>,
    /// Name of the operation used for the final read of each key at each node.
    pub final_read: Option<String>,
    /// The user's commands, if they take the place of clients. A workload that was read from a plan
    /// lacks those that the store defines.
    pub commands: Option<Commands>,
    /// The declarations of the commands' outages, as for `--unavailable`.
    pub(crate) outages: Vec<String>,
}

impl Custom {
    /// Defines a workload that is checked against the built-in `model`.
    pub fn new(name: impl Into<String>, model: impl Into<String>) -> Self {
        let (name, model) = (name.into(), model.into());
        let (reads, writes) = (Vec::new(), Vec::new());
        Custom {
            name,
            model,
            program: None,
            reads,
            writes,
            final_read: None,
            commands: None,
            outages: Vec::new(),
        }
    }

    /// Defines a workload whose model is `program`.
    pub fn with_program(name: impl Into<String>, program: ModelProgram) -> Self {
        Custom { program: Some(program), ..Custom::new(name, EXTERNAL_MODEL_NAME) }
    }

    /// Returns whether the model is an external program.
    pub fn has_program(&self) -> bool {
        self.model == EXTERNAL_MODEL_NAME
    }

    /// Returns `'static` references to the definition and its [`Workload`], leaking memory once per
    /// distinct definition.
    pub(super) fn intern(self) -> (&'static Custom, &'static Workload) {
        static INTERNED_WORKLOADS: Mutex<Vec<(&Custom, &Workload)>> = Mutex::new(Vec::new());
        let mut known = INTERNED_WORKLOADS.lock();
        if let Some(entry) = known.iter().find(|(custom, _)| **custom == self) {
            return *entry;
        }
        let custom: &'static Custom = Box::leak(Box::new(self));
        let functions = custom.reads.iter().chain(&custom.writes).map(String::as_str);
        let workload = Box::leak(Box::new(Workload {
            name: &custom.name,
            summary: "defined by the store",
            model: &custom.model,
            functions: functions.collect::<Vec<_>>().leak(),
            reads: Reads::Whole(custom.final_read.as_deref().unwrap_or_default()),
            initial: nil,
            generator: || Box::new(PlaceholderGenerator),
        }));
        known.push((custom, workload));
        (custom, workload)
    }
}

/// A placeholder for the generator that the cluster must supply.
#[derive(Debug)]
struct PlaceholderGenerator;

impl Generator for PlaceholderGenerator {
    fn next(&mut self, _: &mut ChaCha8Rng) -> Operation {
        Operation::keyless("read", Value::Nil)
    }

    fn next_for(&mut self, _: usize, _: &mut ChaCha8Rng) -> Result<Option<Operation>, String> {
        Err("the system defines a custom workload but no operation generator for it".into())
    }
}
