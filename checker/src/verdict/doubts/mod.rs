//! Keeps a verdict from resting on a doubtful reading of the history.
//!
//! Each submodule finds one kind of [`Doubt`], and supplies the other reading. If that has the same
//! verdict, the verdict stands. Otherwise it is UNKNOWN, and says how to settle the doubt.
//!
//! A history that a run recorded has only one reading.

mod initial_values;
mod lost_records;
mod null_fields;
mod outcomes;
mod time_unit;
pub(super) mod unread_fields;

use rustc_hash::FxHashSet;

use super::error::EvaluationError;
use super::finding::{Finding, VerdictKind};
use super::guarantees::first_violated;
use super::report::Report;
use super::spec::Spec;
use crate::history::event::{Event, Process};
use crate::history::operation::{History, OpId};

/// A way in which the history may have been misread.
struct Doubt {
    /// What the verdict may depend on, and how to settle it.
    subject: String,
    other: OtherReading,
}

/// The history as it is if the doubt is justified.
enum OtherReading {
    /// Some operations are indeterminate. A violation that remains is one under both readings, so
    /// it is the one to show.
    Weaker(History),
    /// These operations have other values, which the file does not show.
    Rewritten(History, Vec<OpId>),
    /// The operations have other keys, times or outcomes.
    Different(History),
    /// It has a result that cannot be read, which may be wrong.
    Incomplete,
}

/// What the doubts are found in.
#[derive(Clone, Copy)]
struct Checked<'a> {
    spec: &'a Spec,
    report: &'a Report,
    history: &'a History,
    is_violation: bool,
}

/// Makes `report` undecided if another reading of `history` has another verdict. `check` checks
/// such a reading. A violation may be replaced by one that is free of doubt, and `history` is then
/// that of the new report.
pub(super) fn settle(
    spec: &Spec,
    report: &mut Report,
    history: &mut History,
    check: &dyn Fn(&History) -> Result<Report, EvaluationError>,
) {
    let is_violation = first_violated(&report.guarantees).is_some();
    if spec.system.is_some() || !is_violation && report.verdict() != VerdictKind::Valid {
        return;
    }
    let kinds: [fn(Checked<'_>) -> Vec<Doubt>; 6] = [
        outcomes::doubts,
        lost_records::doubts,
        unread_fields::doubts_about_outcomes,
        unread_fields::doubts_about_keys,
        time_unit::doubts,
        initial_values::doubts,
    ];
    let violation_in =
        |other: &History| check(other).ok().filter(|it| first_violated(&it.guarantees).is_some());
    for find in kinds {
        for Doubt { subject, other } in find(Checked { spec, report, history, is_violation }) {
            let violation = match &other {
                OtherReading::Weaker(other)
                | OtherReading::Rewritten(other, _)
                | OtherReading::Different(other) => violation_in(other),
                OtherReading::Incomplete => return report.mark_doubtful(&subject),
            };
            if violation.is_some() != is_violation {
                // The lines about its reading say how to settle each outcome.
                if let OtherReading::Weaker(other) = other {
                    history.reading = other.reading;
                }
                return report.mark_doubtful(&subject);
            }
            match (violation, other) {
                (Some(violation), OtherReading::Weaker(other)) => {
                    (*report, *history) = (violation, other);
                }
                (Some(violation), OtherReading::Rewritten(_, changed))
                    if shows_any(report, &changed) && !shows_any(&violation, &changed) =>
                {
                    *report = violation;
                }
                _ => {}
            }
        }
    }
}

/// Returns the operations that prove the violation in `report`.
fn shown_operations(report: &Report) -> FxHashSet<OpId> {
    let counterexample = report.counterexample.iter().flat_map(|found| found.shown());
    let violated = first_violated(&report.guarantees).into_iter().flat_map(|row| &row.operations);
    counterexample.chain(violated).map(|line| line.id).collect()
}

fn shows_any(report: &Report, ids: &[OpId]) -> bool {
    let shown = shown_operations(report);
    ids.iter().any(|id| shown.contains(id))
}

/// Returns `history` with the operations `ids` indeterminate.
fn with_indeterminate(history: &History, ids: impl IntoIterator<Item = OpId>) -> History {
    let mut weaker = history.clone();
    ids.into_iter().for_each(|id| weaker.mark_indeterminate(id));
    weaker
}

/// Returns whether a run recorded `history`, although its plan may be missing.
fn is_recorded_by_run(history: &History) -> bool {
    let is_monitor = |event: &Event| matches!(&event.process, Process::Named(name) if &**name == Finding::PROCESS);
    history.named_events().iter().any(is_monitor)
}
