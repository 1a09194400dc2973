//! Renders an anomaly that the store allows, apart from the verdict and in neutral colours.

use rashomon_checker::transactions::Violation;
use rashomon_harness::guarantees::LINEARIZABLE;
use rashomon_harness::results::{Finding, VerdictKind};
use rashomon_harness::run::name_final_readers;

use super::markup::text;
use super::{Page, counterexample_figure, cycle, shown, steps, tables};
use crate::unclaimed;

/// A counterexample to a guarantee that the store does not claim.
pub(super) enum AllowedAnomaly<'a> {
    NotLinearizable(&'a Finding),
    Isolation { level: &'a str, anomaly: &'a Violation },
}

impl<'a> AllowedAnomaly<'a> {
    /// Returns the anomaly to show on `page`, if any. A page about a violation shows none, because
    /// the two could be confused.
    pub(super) fn of(page: &Page<'a>) -> Option<Self> {
        if page.verdict == VerdictKind::Violation {
            return None;
        }
        if let Some(finding) = page.finding.filter(|_| !page.claims_linearizability()) {
            return Some(Self::NotLinearizable(finding));
        }
        // Isolation levels are listed weakest first.
        page.guarantees.iter().filter(|row| !row.given).find_map(|row| {
            Some(Self::Isolation { level: &row.guarantee, anomaly: row.transactions.as_ref()? })
        })
    }

    fn note_text(&self) -> String {
        unclaimed::note(match self {
            Self::NotLinearizable(_) => LINEARIZABLE,
            Self::Isolation { level, .. } => level,
        })
    }

    /// Renders the note below the verdict, which links to the section.
    pub(super) fn note(&self) -> String {
        let note = text(self.note_text());
        format!("<p class=\"note\">Note: {note}. <a href=\"#allowed\">See an example.</a></p>")
    }

    /// Renders the section that shows the anomaly.
    pub(super) fn section(&self, page: &Page<'_>) -> String {
        let example = match self {
            Self::NotLinearizable(finding) => {
                let shown = shown::of_finding(finding);
                format!(
                    "<p>{}</p>{}<details><summary>The operations in a table</summary>\
                     <div class=\"scroll\">{}</div></details>{}",
                    text(name_final_readers(finding.explanation.sentence())),
                    counterexample_figure(page, Some(finding), &shown),
                    tables::operations(&shown),
                    steps::table(finding),
                )
            }
            Self::Isolation { anomaly, .. } => {
                format!("<p>{}</p>{}", text(anomaly.anomaly), cycle::figure(anomaly))
            }
        };
        format!(
            "<section id=\"allowed\"><h2>Allowed anomaly</h2>\
             <p>This example shows that {}. It does not affect the verdict.</p>{example}</section>",
            text(self.note_text())
        )
    }
}
