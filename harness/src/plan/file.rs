//! Reads and writes `plan.toml`, the plan stored in a run directory.
//!
//! An unreadable plan is an error, because checking a history without it could give a wrong
//! verdict. Unknown keys, which may come from a later release, only cause a warning.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use rashomon_checker::Spec;
use rashomon_checker::consistency::Clocks;
use rashomon_checker::verdict::Guarantees;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Plan, models};
use crate::directory::run_dir::RunDir;
use crate::migrate::{self, FormatNumber};
use crate::workload::name::WorkloadName;

/// The valid keys of the TOML table `faults.drawn`, which configures random faults.
const RANDOM_FAULT_KEYS: [&str; 5] = ["kinds", "swarm", "seed", "time", "nodes"];

/// The contents of a `plan.toml`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlanFile {
    /// The number of the file's format.
    #[serde(default)]
    format_number: FormatNumber,
    /// Time allowed for the store to recover after all faults are healed, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    recovery_timeout_ms: Option<u64>,
    /// Whether the random faults last until the store has failed over. Otherwise their times
    /// follow from the seed alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) awaits_failovers: bool,
    /// Whether a healthy majority must serve, during the faults and after the final reads.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) requires_majority: bool,
    /// Whether nobody stated the store's clocks, so that a violation which needs perfect ones is
    /// undecided. Otherwise the clocks are those of `guarantees`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unstated_clocks: bool,
    /// The names of the nodes from which random faults pick, in order, if nodes have names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) fault_targets: Vec<String>,
    /// Whether the nodes had loopback addresses and link proxies, because the machine gave them no
    /// namespaces. A repetition uses whichever its own machine allows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) without_namespaces: bool,
    /// The plan.
    #[serde(flatten)]
    pub plan: Plan,
    #[serde(flatten, skip_serializing)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    unknown: BTreeMap<String, IgnoredAny>,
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

impl PlanFile {
    /// Combines a plan with the recovery timeout that its run uses.
    pub fn new(plan: Plan, recovery_timeout: Option<Duration>) -> Self {
        let recovery_timeout_ms =
            recovery_timeout.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        PlanFile {
            format_number: FormatNumber,
            recovery_timeout_ms,
            awaits_failovers: false,
            requires_majority: false,
            unstated_clocks: false,
            without_namespaces: false,
            fault_targets: Vec::new(),
            plan,
            unknown: BTreeMap::new(),
        }
    }

    /// Replaces the clocks by which the plan's store is taken to order writes.
    pub fn state_clocks(&mut self, clocks: Clocks) {
        self.plan.expected |= self.plan.guarantees.clocks != clocks;
        self.plan.guarantees.clocks = clocks;
        self.unstated_clocks = false;
    }

    /// Reads the plan file at `path`.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is not a valid plan.
    pub fn read(path: &Path) -> Result<Self, PlanFileError> {
        // Serde reports no line number for errors in flattened fields, so parse the plan on its own
        // first.
        read_plan_toml::<Plan>(path)?;
        read_plan_toml(path)
    }

    /// Writes the plan into a run directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, directory: &RunDir) -> io::Result<()> {
        fs::write(directory.plan(), toml::to_string_pretty(self).map_err(io::Error::other)?)
    }

    /// Returns the [recovery timeout](crate::run::runner::Runner::recovery_timeout), if the run had one.
    pub fn recovery_timeout(&self) -> Option<Duration> {
        self.recovery_timeout_ms.map(Duration::from_millis)
    }

    /// Returns the keys that this release does not recognise and therefore ignores.
    pub fn unknown_keys(&self) -> impl Iterator<Item = &str> {
        self.unknown.keys().map(String::as_str)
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
