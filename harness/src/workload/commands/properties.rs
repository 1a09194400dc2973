//! The table of a run's properties, which is saved as `properties.json`. A property is an assertion,
//! or a command, which must exit with status 0.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fmt, fs, io};

use rashomon_checker::internal::common::sort;
use serde::{Deserialize, Serialize};

use super::test_results::TestResults;
use crate::directory::run_dir::RunDir;
use crate::operation::statistics::FunctionSummary;
use crate::text::figures::{count, many};
use crate::workload::commands::check_kind::CheckKind;

/// Maximum number of properties in one run.
pub(crate) const MAX_PROPERTIES: usize = 10_000;

/// The rule by which a property holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum PropertyKind {
    /// The condition is never false, and should be evaluated.
    Always,
    /// The condition is never false.
    AlwaysOrUnreachable,
    /// The line is never reached.
    Unreachable,
    /// The condition should be true at least once.
    Sometimes,
    /// The line should be reached.
    Reachable,
    /// The command exits with status 0, unless a fault ends it.
    Command,
}

impl PropertyKind {
    /// Whether the property asks for a situation to occur, and so cannot fail.
    pub fn is_goal(self) -> bool {
        matches!(self, PropertyKind::Sometimes | PropertyKind::Reachable)
    }
}

impl fmt::Display for PropertyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            PropertyKind::Always => "always",
            PropertyKind::AlwaysOrUnreachable => "always if reached",
            PropertyKind::Unreachable => "unreachable",
            PropertyKind::Sometimes => "sometimes",
            PropertyKind::Reachable => "reachable",
            PropertyKind::Command => "command",
        })
    }
}

/// The result of a property, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum PropertyStatus {
    /// The property was violated.
    Failed,
    /// The assertion was not evaluated, or the command did not run to its end.
    NeverReached,
    /// The condition of a `sometimes` assertion was evaluated, but was never true.
    NeverTrue,
    /// The property held.
    Held,
}

impl fmt::Display for PropertyStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            PropertyStatus::Failed => "FAILED",
            PropertyStatus::NeverReached => "never reached",
            PropertyStatus::NeverTrue => "never true",
            PropertyStatus::Held => "held",
        })
    }
}

/// An assertion or command, with its counts in one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Property {
    /// What the property requires.
    pub kind: PropertyKind,
    /// The assertion's message, or the command's name.
    pub name: String,
    /// Number of times that the condition was reported true, or the command succeeded.
    pub passed: u64,
    /// Number of times that the condition was reported false, or the command failed.
    pub failed: u64,
    /// Number of times that a fault or a limit ended the command.
    #[serde(default)]
    pub interrupted: u64,
    /// Number of times that the command failed only with declared outages.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) unavailable: u64,
    /// Number of times that the command skipped all its tests.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) skipped: u64,
    /// The command's tests in all its executions, if it has reported any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tests: Option<TestCounts>,
    /// The assertion's place in the source code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// The first violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The number of tests with each result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TestCounts {
    passed: u64,
    skipped: u64,
    failed: u64,
    unavailable: u64,
    /// The failed attempts that the runner has repeated.
    retried: u64,
}

impl TestCounts {
    pub(crate) fn add(&mut self, tests: &TestResults, retry_count: u64) {
        self.retried += retry_count;
        let outages = tests.failed.iter().filter(|test| test.is_outage).count() as u64;
        self.passed += tests.passed;
        self.skipped += tests.skipped;
        self.failed += tests.failed.len() as u64 - outages;
        self.unavailable += outages;
    }
}

/// Lists those of the `counts` that are not zero, each with its word.
fn list_counts(counts: &[(u64, &str)]) -> String {
    let describe = |(number, word): &(u64, &str)| format!("{} {word}", count(*number as usize));
    Vec::from_iter(counts.iter().filter(|(number, _)| *number > 0).map(describe)).join(", ")
}

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Failure {
    /// The time at which it was seen, in nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The command or node that reported it.
    pub source: String,
    /// The assertion's details as JSON, or the command's exit status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<String>,
    /// The last lines of the command's output.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
}

impl Property {
    /// Returns whether the property held, failed or was never reached.
    pub fn status(&self) -> PropertyStatus {
        match (self.kind, self.passed, self.failed) {
            (kind, _, 1..) if !kind.is_goal() => PropertyStatus::Failed,
            (PropertyKind::Unreachable, ..) | (_, 1.., _) => PropertyStatus::Held,
            (_, 0, 0) => PropertyStatus::NeverReached,
            (_, 0, 1..) => PropertyStatus::NeverTrue,
        }
    }

    /// Returns the name of the finding that a violation of this property gives.
    pub fn finding_name(&self) -> String {
        let is_command = self.kind == PropertyKind::Command;
        let kind = if is_command { CheckKind::Command } else { CheckKind::Assertion };
        kind.name(&self.name)
    }

    /// Describes the counts, as in `12 passed, 1 interrupted`.
    pub fn describe_counts(&self) -> String {
        let words = match self.kind {
            PropertyKind::Command => ["passed", "failed"],
            PropertyKind::Reachable | PropertyKind::Unreachable => ["reached"; 2],
            _ => ["true", "false"],
        };
        let own = list_counts(&[
            (self.passed, words[0]),
            (self.failed, words[1]),
            (self.interrupted, "interrupted"),
            (self.unavailable, "unavailable"),
            (self.skipped, "all skipped"),
        ]);
        let tests = self.tests.unwrap_or_default();
        let tests = list_counts(&[
            (tests.passed, "passed"),
            (tests.skipped, "skipped"),
            (tests.failed, "failed"),
            (tests.unavailable, "unavailable"),
            (tests.retried, "retried"),
        ]);
        if tests.is_empty() { own } else { format!("{own}; tests: {tests}") }
    }

    /// Whether the run should have tested this assertion, and did not.
    fn is_gap(&self) -> bool {
        !matches!(self.kind, PropertyKind::AlwaysOrUnreachable | PropertyKind::Command)
            && matches!(self.status(), PropertyStatus::NeverReached | PropertyStatus::NeverTrue)
    }
}

/// The properties of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties(BTreeMap<(PropertyKind, String), Property>);

impl Properties {
    /// The name of the file in a run's directory.
    pub const FILE: &str = "properties.json";

    fn path(run: &RunDir) -> PathBuf {
        run.path().join(Self::FILE)
    }

    /// Reads the properties of a run. It has none if the file is missing or damaged, which loses no
    /// verdict: the history records every violation.
    pub fn read(run: &RunDir) -> Self {
        let bytes = fs::read(Self::path(run)).unwrap_or_default();
        let properties: Vec<Property> = serde_json::from_slice(&bytes).unwrap_or_default();
        Properties(properties.into_iter().map(|it| ((it.kind, it.name.clone()), it)).collect())
    }

    /// Writes the file, unless there are no properties.
    pub(crate) fn save(&self, run: &RunDir) -> io::Result<()> {
        if self.is_empty() {
            return Ok(());
        }
        fs::write(Self::path(run), serde_json::to_vec_pretty(&self.sorted())?)
    }

    /// Returns whether the run has no property.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the properties, with the worst status first.
    pub fn sorted(&self) -> Vec<&Property> {
        let mut properties = Vec::from_iter(self.0.values());
        sort::by(&mut properties, |it| (it.status(), it.failure.as_ref().map(|it| it.time_ns)));
        properties
    }

    /// Returns the time of the first failure, in nanoseconds since the start of the run.
    pub fn first_failure(&self) -> Option<u64> {
        self.0.values().filter_map(|it| Some(it.failure.as_ref()?.time_ns)).min()
    }

    /// Returns the property, which is added if it is new. Returns `None` if the table is full.
    pub(crate) fn entry(&mut self, kind: PropertyKind, name: &str) -> Option<&mut Property> {
        let key = (kind, name.to_owned());
        let is_full = self.0.len() >= MAX_PROPERTIES && !self.0.contains_key(&key);
        (!is_full || kind == PropertyKind::Command).then(|| {
            self.0.entry(key).or_insert_with(|| Property {
                kind,
                name: name.to_owned(),
                passed: 0,
                failed: 0,
                interrupted: 0,
                unavailable: 0,
                skipped: 0,
                tests: None,
                location: None,
                failure: None,
            })
        })
    }

    /// Returns the counts of the commands, in the form of operations.
    pub(crate) fn command_summaries(&self) -> Vec<FunctionSummary> {
        let summary = |it: &Property| FunctionSummary {
            ok: it.passed as usize,
            fail: it.failed as usize,
            info: (it.interrupted + it.unavailable + it.skipped) as usize,
            ..FunctionSummary::new(&it.name)
        };
        self.0.values().filter(|it| it.kind == PropertyKind::Command).map(summary).collect()
    }

    /// Names the assertions that were never reached or never true, if there are any.
    pub(crate) fn describe_gaps(&self) -> Option<String> {
        let mut gaps = self.0.values().filter(|it| it.is_gap());
        let (total, first) = (gaps.clone().count(), gaps.next()?);
        let example = if total == 1 { ":" } else { ", such as" };
        Some(format!("{}{example} \"{}\"", many(total, "assertion"), first.name))
    }
}
