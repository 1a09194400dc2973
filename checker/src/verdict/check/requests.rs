//! Makes sure that each guarantee which the user asked for is checked, or is undecided.
//!
//! A store's own claims are different: they cover all its workloads, so one may not apply to a history.

use crate::collections::Collection;
use crate::consistency::guarantee::Guarantee;
use crate::verdict::guarantees::{Guarantees, LINEARIZABLE, Row, Status};
use crate::verdict::input::subject::Subject;
use crate::verdict::spec::Spec;

const UNORDERED_QUEUE: &str = "the model total-queue, which `drain` needs, does not check the order \
    of a queue; record each drained element as a `dequeue`, or ask only for --guarantees no-lost-writes";

impl Spec {
    /// Returns the guarantees that the user named. `all` means those that apply, and so names none.
    fn requested(&self) -> Option<&Guarantees> {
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

    /// Adds an undecided row for each requested guarantee that the checker of `subject` lacks.
    pub(in crate::verdict) fn add_unchecked_requests(
        &self,
        subject: &Subject,
        rows: &mut Vec<Row>,
    ) {
        let Some(requested) = self.requested() else { return };
        let undecided =
            |name, why: String| Row { why: Some(why), ..Row::new(name, true, Status::Unknown) };
        if requested.linearizable
            && matches!(subject, Subject::Collection(Collection::TotalQueue { .. }))
        {
            rows.push(undecided(LINEARIZABLE, UNORDERED_QUEUE.to_owned()));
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
                let why = format!(
                    "it cannot be checked for the model {subject}; leave it out of --guarantees"
                );
                rows.push(undecided(guarantee.as_str(), why));
            }
        }
    }
}
