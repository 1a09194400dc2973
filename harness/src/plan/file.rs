//! Reads and writes `plan.toml`, the plan stored in a run directory.
//!
//! An unreadable plan is an error, because checking a history without it could give a wrong
//! verdict. Unknown keys, which may come from a later release, only cause a warning.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rashomon_checker::Spec;
use rashomon_checker::verdict::Guarantees;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::location::StoreFileLocation;
use super::{Plan, models};
use crate::directory::run_dir::RunDir;
use crate::migrate::{self, FormatNumber};
use crate::workload::name::WorkloadName;

/// The valid keys of the TOML table `faults.drawn`, which configures random faults.
const RANDOM_FAULT_KEYS: [&str; 5] = ["kinds", "swarm", "seed", "time", "nodes"];

/// The keys of a `plan.toml`.
#[derive(Serialize, Deserialize)]
struct Keys {
    #[serde(default)]
    format_number: FormatNumber,
    #[serde(flatten)]
    plan: Plan,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    store_file: Option<StoreFileLocation>,
    #[serde(flatten, skip_serializing)]
    unknown: BTreeMap<String, IgnoredAny>,
}

impl Keys {
    fn read(path: &Path) -> Result<Self, PlanFileError> {
        // Serde reports no line number for errors in flattened fields, so parse the plan on its own
        // first.
        read_plan_toml::<Plan>(path)?;
        read_plan_toml(path)
    }
}

/// An error reading a `plan.toml`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PlanFileError {
    /// The file cannot be read.
    #[error("cannot read {}: {}", .0.display(), .1)]
    Io(PathBuf, io::Error),
    /// The file is not a valid plan. The message includes the line number.
    #[error("{} is not a valid plan: {}", .0.display(), .1)]
    Syntax(PathBuf, String),
}

#[doc(hidden)]
impl Plan {
    /// Reads the plan file at `path`. Also returns the keys that this release does not recognise and
    /// therefore ignores.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is not a valid plan.
    pub fn read(path: &Path) -> Result<(Self, Vec<String>), PlanFileError> {
        let Keys { plan, unknown, .. } = Keys::read(path)?;
        Ok((plan, unknown.into_keys().collect()))
    }

    /// Like [`read`](Self::read), for a plan that has been copied out of its run. If it is in a Git
    /// repository that has its store file, the plan names that file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is not a valid plan.
    pub fn read_copy(path: &Path) -> Result<(Self, Vec<String>), PlanFileError> {
        let Keys { mut plan, store_file, unknown, .. } = Keys::read(path)?;
        if let Some(store) = store_file.and_then(|file| file.relocate(&plan.store, path)) {
            plan.store = store;
        }
        Ok((plan, unknown.into_keys().collect()))
    }

    /// Writes the plan into a run directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, directory: &RunDir) -> io::Result<()> {
        let keys = Keys {
            format_number: FormatNumber,
            plan: self.clone(),
            store_file: StoreFileLocation::of(&self.store),
            unknown: BTreeMap::new(),
        };
        fs::write(directory.plan(), toml::to_string_pretty(&keys).map_err(io::Error::other)?)
    }
}

/// The part of a plan that determines how its history is checked.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Claims {
    /// The system under test, with its settings.
    pub store: String,
    /// The workload.
    pub workload: WorkloadName,
    /// The guarantees that the system claims, unless the plan omits them.
    pub guarantees: Option<Guarantees>,
}

impl Claims {
    /// Reads the plan next to `history`. Returns `None` unless `history` is the history file of a
    /// run directory.
    ///
    /// # Errors
    /// Fails if the plan exists but cannot be read.
    pub fn beside(history: &Path) -> Result<Option<Self>, PlanFileError> {
        let Some(directory) = history.parent().map(RunDir::open) else { return Ok(None) };
        let is_run_history = directory.history() == history && directory.plan().exists();
        is_run_history.then(|| read_plan_toml(&directory.plan())).transpose()
    }

    /// Makes the workload's model and the system's guarantees the defaults of `spec`.
    pub fn apply(&self, spec: Spec) -> Spec {
        let guarantees = self.guarantees.clone().unwrap_or_else(Guarantees::linearizable);
        // Isolation levels or guarantees that the user named take precedence over the plan's.
        let spec = match spec.clone().model(None).is_explicit() {
            true => spec,
            false => models::require_listed_models(spec, &self.store, &guarantees),
        };
        match self.workload.model.parse() {
            Ok(subject) => spec.system(subject, guarantees),
            Err(_) => spec,
        }
    }
}

fn read_plan_toml<T: DeserializeOwned>(path: &Path) -> Result<T, PlanFileError> {
    let text = crate::text::text_file::read(path)
        .map_err(|error| PlanFileError::Io(path.into(), error))?;
    let syntax = |message: String| PlanFileError::Syntax(path.into(), message);
    let mut fields: Value = toml::from_str(&text).map_err(|error| syntax(error.to_string()))?;
    let written = fields.clone();
    migrate::upgrade(&mut fields, migrate::plan::upgrade);
    move_unknown_fault_keys_to_top_level(&mut fields);
    match fields != written {
        true => serde_json::from_value(fields).map_err(|error| syntax(error.to_string())),
        // Errors include a line number only when the original text is parsed.
        false => toml::from_str(&text).map_err(|error| syntax(error.to_string())),
    }
}

/// Moves unknown keys from the table `faults.drawn` to the top level of `plan`. In that table they
/// would be a parse error, while at the top level they only cause a warning.
fn move_unknown_fault_keys_to_top_level(plan: &mut Value) {
    let Some(Value::Object(faults)) = plan.pointer_mut("/faults/drawn") else { return };
    let is_known = |(key, _): &(String, Value)| RANDOM_FAULT_KEYS.contains(&key.as_str());
    let (known, unknown): (Vec<_>, Vec<_>) = std::mem::take(faults).into_iter().partition(is_known);
    faults.extend(known);
    for (key, value) in &unknown {
        plan[format!("faults.drawn.{key}")] = value.clone();
    }
}
