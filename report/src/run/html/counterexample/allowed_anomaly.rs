//! Renders a counterexample to a guarantee that the store does not claim. It is shown separately
//! from the verdict, in neutral colours.

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::transactions::violation::Violation;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::internal::verdict::guarantees::LINEARIZABLE;

use super::{cycle, displayed_operations, step_table};
use crate::document::escape::escape_html;
use crate::document::wording::unclaimed;
use crate::run::html::{Page, render_counterexample_figure, tables};

/// A counterexample to a guarantee that the store does not claim.
pub(crate) enum AllowedAnomaly<'a> {
    NotLinearizable(&'a Counterexample),
    Isolation { level: &'a str, anomaly: &'a Violation },
}

impl<'a> AllowedAnomaly<'a> {
    /// Returns the allowed anomaly to show on `page`, if any. A page that reports a violation shows
    /// none, because readers could mistake it for the violation.
    pub(crate) fn of(page: &Page<'a>) -> Option<Self> {
        if page.verdict == VerdictKind::Violation {
            return None;
        }
        if let Some(counterexample) = page.counterexample.filter(|_| !page.claims_linearizability())
        {
            return Some(Self::NotLinearizable(counterexample));
        }
        // Isolation levels are listed weakest first.
        page.guarantees.iter().filter(|row| !row.given).find_map(|row| {
            Some(Self::Isolation { level: &row.guarantee, anomaly: row.transactions.as_ref()? })
        })
    }

    fn note_text(&self) -> String {
        unclaimed::unmet_guarantee_note(match self {
            Self::NotLinearizable(_) => LINEARIZABLE,
            Self::Isolation { level, .. } => level,
        })
    }

    /// Renders the note below the verdict that links to the section about the allowed anomaly.
    pub(crate) fn render_note(&self) -> String {
        let note = escape_html(self.note_text());
        format!("<p class=\"note\">Note: {note}. <a href=\"#allowed\">See an example.</a></p>")
    }

    /// Renders the section that shows the anomaly.
    pub(crate) fn render_section(&self, page: &Page<'_>) -> String {
        let example = match self {
            Self::NotLinearizable(counterexample) => {
                let shown = displayed_operations::from_counterexample(counterexample);
                format!(
                    "<p>{}</p>{}<details><summary>The operations in a table</summary>\
                     <div class=\"scroll\">{}</div></details>{}",
                    escape_html(crate::document::wording::final_readers::named(
                        counterexample,
                        counterexample.explanation.sentence()
                    )),
                    render_counterexample_figure(page, Some(counterexample), &shown),
                    tables::render_operation_table(&shown),
                    step_table::render_step_table(counterexample),
                )
            }
            Self::Isolation { anomaly, .. } => {
                format!(
                    "<p>{}</p>{}",
                    escape_html(anomaly.anomaly),
                    cycle::render_cycle_figure(anomaly)
                )
            }
        };
        format!(
            "<section id=\"allowed\"><h2>Allowed anomaly</h2>\
             <p>This example shows that {}. It does not affect the verdict.</p>{example}</section>",
            escape_html(self.note_text())
        )
    }
}
