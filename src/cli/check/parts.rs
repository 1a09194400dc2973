//! The doubt that several files, each with one client, are the parts of one test.

use std::path::PathBuf;

use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::verdict::Report;
use rashomon_checker::{History, Spec, VerdictKind};

use super::format_results::HistoryResult;
use super::sources::HistorySource;

const SUBJECT: &str = "whether the files, which each have one client, are parts of one test; if so, \
    add --merge, and otherwise check each with a command of its own";

/// The files that have been checked so far, unless they cannot be parts of one test.
pub(super) struct Parts(Option<Vec<PathBuf>>);

impl Parts {
    pub(super) fn new(has_several_files: bool) -> Self {
        Parts(has_several_files.then(Vec::new))
    }

    pub(super) fn are_possible(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn rule_out(&mut self) {
        self.0 = None;
    }

    /// Notes the `report` on `source`, which must still have its history.
    pub(super) fn add(&mut self, source: &HistorySource, report: &Report) {
        match (&mut self.0, source.path()) {
            (Some(paths), Some(path)) if has_one_client(&report.history) => {
                paths.push(path.to_owned());
            }
            _ => self.rule_out(),
        }
    }

    /// Makes the `results` undecided if the files have another verdict as one history.
    pub(super) fn settle(self, spec: &Spec, results: &mut [HistoryResult]) {
        let paths = self.0.filter(|paths| paths.len() > 1);
        // Files that cannot be merged are not from one test.
        let Some(merged) = paths.and_then(|paths| spec.check_merged(&paths).ok()) else { return };
        let mut reports: Vec<&mut Report> = results
            .iter_mut()
            .filter_map(|result| match result {
                HistoryResult::Checked(checked) => Some(&mut checked.report),
                HistoryResult::Failed(_) => None,
            })
            .collect();
        let is_violation = |report: &Report| report.verdict() == VerdictKind::Violation;
        let has_violation = reports.iter().any(|report| is_violation(report));
        if has_violation != is_violation(&merged) {
            reports.retain(|report| is_violation(report) == has_violation);
            reports.into_iter().for_each(|report| report.mark_doubtful(SUBJECT));
        } else if merged.verdict() == VerdictKind::Valid {
            // A part may be undecided only because it lacks the writes of the others.
            reports.retain(|report| report.verdict() == VerdictKind::Unknown);
            reports.into_iter().for_each(|report| report.mark_doubtful(SUBJECT));
        }
    }
}

/// Returns `true` if the history looks like that of a single client: the process changes only after
/// an indeterminate operation.
fn has_one_client(history: &History) -> bool {
    let mut pairs = history.operations().zip(history.operations().skip(1));
    !history.is_empty()
        && pairs.all(|(previous, next)| {
            previous.process() == next.process() || previous.outcome() == Outcome::Info
        })
}
