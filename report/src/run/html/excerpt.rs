//! The part of a run's report that explains its violation, for the page of a campaign or hunt.

use std::path::Path;

use maud::{Html, html};
use rashomon_harness::results::Results;

use super::Page;
use super::counterexample::diagnosis::{NodeStyle, render_diagnosis};
use super::explanation::{render_counterexample, render_crash_points};
use super::timeline::axis_unit::AxisUnit;
use crate::document::escape::relative_url;

/// The explanation of a violation, as HTML. Each part may be empty.
pub(crate) struct Excerpt {
    /// The drawn counterexample. The page needs
    /// [`svg_definitions`](super::plots::fault_bands::svg_definitions) once.
    pub(crate) drawing: Html,
    /// The likely cause, the bugs to look for, and the last crash points before the violation.
    pub(crate) cause: Html,
}

impl Excerpt {
    /// Explains the violation in `results`. Its links lead into `report`, the run's own report.
    pub(crate) fn of(results: &Results, report: &Path) -> Self {
        let page = &Page::of(results).without_allowed_anomaly();
        let shown = page.counterexample();
        let mut drawing = render_counterexample(page, &shown, AxisUnit::Time).into_string();
        // Quotes in text are escaped, so only links match. A percent-encoded URL needs no escaping.
        for fragment in ["#op=", "#filter="] {
            let link = format!("href=\"{}{fragment}", relative_url(report));
            drawing = drawing.replace(&format!("href=\"{fragment}"), &link);
        }
        Excerpt {
            drawing: Html::from_already_escaped(drawing),
            cause: html! {
                (render_diagnosis(page.cause, NodeStyle::Bold))
                (render_crash_points(page, &shown))
            },
        }
    }
}
