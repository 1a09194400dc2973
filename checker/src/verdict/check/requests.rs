//! Makes sure that each guarantee which the user asked for is checked, or is undecided.
//!
//! A store's own claims are different: they cover all its workloads, so one may not apply to a history.

use crate::collections::Collection;
use crate::consistency::guarantee::Guarantee;
use crate::history::operation::History;
use crate::model::built_in::{Model, UpdateResults};
use crate::model::objects::kv::results::{checks_no_result, stated_meanings};
use crate::verdict::guarantees::{Guarantees, LINEARIZABLE, Row, Status};
use crate::verdict::input::subject::Subject;
use crate::verdict::report::Report;
use crate::verdict::spec::Spec;

const UNORDERED_QUEUE: &str = "the model total-queue, which `drain` needs, does not check the order \
    of a queue; record each drained element as a `dequeue`, or ask only for --guarantees no-lost-writes";

/// Makes the `requested` guarantees undecided that no shard of the merged `report` could check.
pub fn complete_merged(report: &mut Report, requested: Guarantees) {
    Spec::new().guarantees(Some(requested)).mark_uncheckable_requests(&mut report.guarantees);
    report.update_verdict();
}

impl Spec {
    /// Returns the guarantees that the user named. `all` means those that apply, and so names none.
    pub(in crate::verdict) fn requested(&self) -> Option<&Guarantees> {
        self.guarantees.as_ref().filter(|requested| requested.others != Guarantee::ALL)
    }

    /// Returns `subject` with the options that a request for linearizability implies.
    pub(in crate::verdict) fn strengthened(&self, subject: Subject) -> Subject {
        if !self.requested().is_some_and(|requested| requested.linearizable) {
            return subject;
        }
        Subject::Collection(match subject {
            Subject::Collection(Collection::SetFull { .. }) => {
                Collection::SetFull { linearizable: true }
            }
            Subject::Collection(Collection::TotalQueue { .. }) => {
                Collection::TotalQueue { once: true }
            }
            other => return other,
        })
    }

    /// Makes the requested guarantees undecided that the history's data type cannot show.
    pub(in crate::verdict) fn mark_uncheckable_requests(&self, rows: &mut [Row]) {
        // A shard may lack the keys that can show the guarantee.
        let Some(requested) = self.requested().filter(|_| self.read.share.is_none()) else {
            return;
        };
        let is_requested =
            |row: &Row| requested.others.iter().any(|it| it.as_str() == row.guarantee);
        for row in rows.iter_mut().filter(|row| is_requested(row) && row.tested == Some(0)) {
            if let Some(why) = &mut row.why {
                *why = format!("it {why}; leave it out of --guarantees");
                (row.verdict, row.tested) = (Status::Unknown, None);
            }
        }
    }

    /// Adds an undecided row if `model` says what updates return, but no result was checked.
    pub(super) fn add_unchecked_results(
        &self,
        model: &Model,
        history: &History,
        report: &mut Report,
    ) {
        let Model::Kv { results: UpdateResults::Stated(meanings), .. } = model else { return };
        if meanings.is_empty() {
            return;
        }
        let mut interpreted = history.clone();
        interpreted.result_meanings = Some(stated_meanings(history, meanings));
        let why = if !self.required().linearizable {
            "only `linearizable` checks them; add it to --guarantees, or use --model kv"
        } else if checks_no_result(&interpreted) {
            "none has the form that `results=` names; correct it, or use --model kv"
        } else {
            return;
        };
        let row = Row::new("results", true, Status::Unknown);
        report.guarantees.push(Row { why: Some(why.to_owned()), ..row });
    }

    /// Adds an undecided row for each requested guarantee that the checker of `subject` lacks.
    pub(in crate::verdict) fn add_unchecked_requests(
        &self,
        subject: &Subject,
        rows: &mut Vec<Row>,
    ) {
        let Some(requested) = self.requested() else { return };
        let undecided =
            |name, why: String| Row { why: Some(why), ..Row::new(name, true, Status::Unknown) };
        let unavailable =
            format!("it cannot be checked for the model {subject}; leave it out of --guarantees");
        match subject {
            _ if !requested.linearizable => {}
            Subject::Collection(Collection::TotalQueue { .. }) => {
                rows.push(undecided(LINEARIZABLE, UNORDERED_QUEUE.to_owned()));
            }
            Subject::Collection(Collection::Bank { .. }) => {
                rows.push(undecided(LINEARIZABLE, unavailable.clone()));
            }
            _ => {}
        }
        // Every isolation level rejects values from nowhere.
        let has_level = requested.level().is_some();
        for guarantee in &requested.others {
            let is_row = |row: &Row| {
                row.guarantee == guarantee.as_str()
                    || Guarantee::of_property(&row.guarantee) == Some(*guarantee)
            };
            let is_implied = has_level && *guarantee == Guarantee::NoValuesFromNowhere;
            if !is_implied && !rows.iter().any(is_row) {
                rows.push(undecided(guarantee.as_str(), unavailable.clone()));
            }
        }
    }
}
