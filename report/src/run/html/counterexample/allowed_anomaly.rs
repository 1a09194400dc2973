//! Renders a counterexample to a guarantee that the store does not claim. It is shown separately
//! from the verdict, in neutral colours.

use maud::{Html, html};
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::transactions::violation::Violation;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::internal::verdict::guarantees::LINEARIZABLE;

use super::{cycle, displayed_operations, figure, step_table};
use crate::document::html::folded_section;
use crate::document::prose::explained;
use crate::document::wording::{final_readers, unclaimed};
use crate::run::html::timeline::axis_unit::AxisUnit;
use crate::run::html::{Page, tables};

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
    pub(crate) fn render_note(&self) -> Html {
        html! { p.note { "Note: " (self.note_text()) ". " a href="#allowed" { "See an example." } } }
    }

    /// Renders the section that shows the anomaly.
    pub(crate) fn render_section(&self, page: &Page<'_>, unit: AxisUnit) -> Html {
        let example = match self {
            Self::NotLinearizable(counterexample) => {
                let shown = displayed_operations::from_counterexample(counterexample);
                let sentence = counterexample.explanation.sentence();
                html! {
                    p { (explained(&final_readers::named(counterexample, sentence))) }
                    (figure::render(Some(counterexample), &shown, page.coverage, unit))
                    (tables::render_operation_table(&shown, unit))
                    div #steps { (step_table::render_step_table(counterexample)) }
                }
            }
            Self::Isolation { anomaly, .. } => {
                html! { p { (anomaly.anomaly.to_string()) } (cycle::render_cycle_figure(anomaly)) }
            }
        };
        let contents = html! {
            p { "This example shows that " (self.note_text()) ". It does not affect the verdict." }
            (example)
        };
        folded_section("allowed", "Allowed anomaly", &contents)
    }
}
