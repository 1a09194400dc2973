//! Checks one history, using the plan of its run if there is one.

use std::io;

use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::history::read::LoadError;
use rashomon_checker::internal::model::ModelError;
use rashomon_checker::internal::verdict::error::EvaluationError;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_checker::verdict::{self, Report};
use rashomon_checker::{Spec, VerdictKind};
use rashomon_harness::internal::judge::cause::Case;
use rashomon_harness::internal::judge::coverage::coverage;
use rashomon_harness::internal::migrate;
use rashomon_harness::internal::plan::file::{Claims, PlanFileError};
use rashomon_harness::internal::results::cause::Cause;
use rashomon_harness::internal::workload::custom::Custom;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use serde::{Deserialize, Serialize};

use super::maelstrom;
use super::sources::{self, HistorySource};
use crate::exit::Exit;

/// The checker's report on one history, with the likely cause of any violation. `docs/checker.md`
/// describes its JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::cli) struct CheckedHistory {
    #[serde(flatten)]
    pub(super) report: Report,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cause: Option<Cause>,
}

/// An error that prevents a verdict.
#[derive(Debug, thiserror::Error)]
pub(super) enum CheckError {
    #[error(transparent)]
    Check(#[from] verdict::CheckError),
    #[error(transparent)]
    Plan(#[from] PlanFileError),
    #[error("{file}: this is a results file; the history is {history} in the same directory")]
    Results { file: String, history: String },
    #[error(
        "{0}: this run's model is an external program, which is not executed automatically; pass it with --model-program COMMAND"
    )]
    NeedsProgram(String),
    #[error("{0}: this is a node trace; read it with `rashomon trace`")]
    Trace(String),
}

impl CheckError {
    /// Returns a suggested remedy, for errors whose message does not include one.
    pub(super) fn hint(&self) -> Option<String> {
        match self {
            CheckError::Check(error) => error.hint(),
            CheckError::Plan(_) => Some(
                "the run's plan.toml determines which guarantees are checked; correct that file, or \
                 copy the history to another directory and pass --model and --guarantees"
                    .to_owned(),
            ),
            _ => None,
        }
    }

    pub(super) fn exit(&self) -> Exit {
        match self {
            CheckError::Check(verdict::CheckError::Rejected { .. }) => Exit::Bug,
            CheckError::Check(verdict::CheckError::Operations { error, .. })
                if matches!(**error, EvaluationError::Model(ModelError::Program(_))) =>
            {
                Exit::Infrastructure
            }
            _ => Exit::Usage,
        }
    }

    /// Returns the reader's error, if the file could not be read as a history.
    pub(super) fn load_error(&self) -> Option<&LoadError> {
        match self {
            CheckError::Check(verdict::CheckError::Load(error)) => Some(error),
            _ => None,
        }
    }
}

/// A history to check, and the specification that applies to it.
pub(super) struct HistoryCheck<'a> {
    source: &'a HistorySource,
    pub(super) spec: Spec,
    /// The system that produced the history; empty if unknown.
    system: String,
}

impl<'a> HistoryCheck<'a> {
    /// Prepares to check `source`. Settings that `spec` does not specify are taken from the run
    /// plan or the Maelstrom log in the same directory, if there is one.
    pub(super) fn new(source: &'a HistorySource, spec: Spec) -> Result<Self, CheckError> {
        let Some(claims) = source.path().map(Claims::beside).transpose()?.flatten() else {
            let spec = match source.path().and_then(maelstrom::MaelstromRun::of_history) {
                Some(run) if !spec.is_explicit() => run.apply_defaults(spec, &source.name()),
                _ => spec,
            };
            return Ok(HistoryCheck { source, spec, system: String::new() });
        };
        if claims.workload.custom().is_some_and(Custom::has_program) && !spec.is_explicit() {
            return Err(CheckError::NeedsProgram(source.name()));
        }
        if claims.guarantees.is_none() {
            let file = one_line(source.name());
            print_stderr!(
                "warning: {file}: the run's plan.toml lists no guarantees, so the default is linearizability"
            );
        }
        Ok(HistoryCheck { source, spec: claims.apply(spec), system: claims.store })
    }

    /// Reads the whole history and checks it.
    pub(super) fn check(&self) -> Result<CheckedHistory, CheckError> {
        let report = match self.source.path() {
            Some(path) => self.spec.clone().keep_outline().check_file(path),
            None => self.spec.check_reader(io::stdin(), &self.source.name()),
        };
        let mut report = report.map_err(|error| self.explain_wrong_file_type(error))?;
        if report.verdict() == VerdictKind::Valid {
            report.warnings.extend(self.violation_missing_from_history());
        }
        Ok(self.attach_likely_cause(report))
    }

    /// Returns a warning if the run's results record a violation that its history does not. A
    /// stored history may lack invariant violations and failed recoveries.
    fn violation_missing_from_history(&self) -> Option<String> {
        let path = self.source.path().filter(|_| !self.system.is_empty())?;
        let results = Results::read(&RunDir::open(path.parent()?)).ok()??;
        // A violated guarantee is not missing: the user may have asked for other guarantees.
        let is_unrecorded = results.verdict == VerdictKind::Violation
            && results.findings.decisive()?.kind != FindingKind::Guarantee;
        is_unrecorded.then(|| {
            format!(
                "the run's results.json records a violation that the history does not show: {}",
                results.why
            )
        })
    }

    /// Prints the warnings in `report`, and returns it with the likely cause of its violation, if
    /// it has one.
    pub(super) fn attach_likely_cause(&self, mut report: Report) -> CheckedHistory {
        let history_of_run = self.source.path().filter(|_| !self.system.is_empty());
        if let Some(finding) = history_of_run.and_then(migrate::plan::unfinished_run) {
            report.add(finding);
        }
        for warning in &report.warnings {
            print_stderr!("warning: {}: {}", one_line(&report.file), one_line(warning));
        }
        let is_violated = report.verdict() == VerdictKind::Violation;
        let cause = (is_violated && !report.history.is_empty()).then(|| {
            Cause::of(&Case {
                history: &report.history,
                coverage: &coverage(&report.history),
                counterexample: report.counterexample.as_ref(),
                guarantees: &report.guarantees,
                system: &self.system,
            })
        });
        CheckedHistory { report, cause: cause.flatten() }
    }

    /// Replaces a parse error with a more specific one if the file is a results file or a node
    /// trace.
    fn explain_wrong_file_type(&self, error: verdict::CheckError) -> CheckError {
        let (error, file) = (CheckError::from(error), self.source.name());
        let Some(path) = self.source.path().filter(|_| error.load_error().is_some()) else {
            return error;
        };
        if let Some(history) = sources::history_of_results(path) {
            let history = history.file_name().unwrap_or_default().display().to_string();
            return CheckError::Results { file, history };
        }
        if sources::is_trace(path) { CheckError::Trace(file) } else { error }
    }
}

/// Checks `source` against `spec` and the plan in its directory.
pub(super) fn check(source: &HistorySource, spec: Spec) -> Result<CheckedHistory, CheckError> {
    HistoryCheck::new(source, spec)?.check()
}

impl CheckedHistory {
    pub(super) fn exit(&self) -> Exit {
        self.report.verdict().into()
    }

    /// Drops the witness (the valid order of operations) from the report, because it is as long as
    /// the history.
    pub(super) fn without_witness(mut self) -> Self {
        (self.report.witness, self.report.orders) = (None, Vec::new());
        self
    }
}
