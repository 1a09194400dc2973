//! Bounds the memory of a very long campaign. Of its later runs that show nothing, only the totals are
//! kept.

use std::collections::BTreeMap;

use super::summary::{Counts, Summary};
use super::tally::Tally;
use crate::triage::evidence::{Evidence, Line};
use crate::triage::record::{Cell, Ending};

/// The totals of the runs that were not kept.
#[derive(Clone, Debug, Default)]
pub struct Omitted {
    kept_valid: usize,
    kept_untested: usize,
    counts: BTreeMap<Cell, Counts>,
    tally: Tally,
}

impl Omitted {
    /// Returns `line` if it must be kept, and otherwise adds it to the totals. The first `kept_max` valid
    /// runs are kept, because violations are compared with them, and as many untested ones.
    pub fn sift(&mut self, line: Line, kept_max: usize) -> Option<Line> {
        let record = &line.record;
        // A valid run may have waived violations, which the summary lists.
        if line.evidence.as_ref().is_some_and(Evidence::has_violations) {
            return Some(line);
        }
        let kept = match record.ending {
            Ending::Valid => &mut self.kept_valid,
            _ if record.untested => &mut self.kept_untested,
            _ => return Some(line),
        };
        if *kept < kept_max {
            *kept += 1;
            return Some(line);
        }
        self.counts.entry(record.cell.clone()).or_default().count(record.ending);
        self.tally.add(&line.as_run());
        None
    }

    /// Adds these runs to `summary`. `triage` groups its violations, whose rates need the counts.
    pub fn add_to(&self, mut summary: Summary, triage: impl FnOnce(Summary) -> Summary) -> Summary {
        for row in &mut summary.cells {
            let Some(omitted) = self.counts.get(&row.cell) else { continue };
            for counts in [&mut row.counts, &mut summary.counts] {
                counts.valid += omitted.valid;
                counts.unknown += omitted.unknown;
            }
        }
        let mut summary = triage(summary);
        summary.tally.append(self.tally.clone());
        summary
    }
}
