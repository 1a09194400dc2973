//! The part of a run's report that explains its violation, for the page of a campaign or hunt.

use std::path::Path;

use rashomon_harness::results::Results;

use super::counterexample::diagnosis::{NodeStyle, render_diagnosis};
use super::{Page, render_counterexample_figure, write_crash_points, write_transactions};
use crate::document::escape::{escape_html, relative_url};

/// The explanation of a violation, as HTML. Each part may be empty.
pub(crate) struct Excerpt {
    /// The likely cause, and the bugs to look for.
    pub(crate) cause: String,
    /// The drawn counterexample. The page needs
    /// [`svg_definitions`](super::plots::fault_bands::svg_definitions) once.
    pub(crate) drawing: String,
    /// The last crash points before the violation.
    pub(crate) crash_points: String,
}

impl Excerpt {
    /// Explains the violation in `results`. Its links lead into `report`, the run's own report.
    pub(crate) fn of(results: &Results, report: &Path) -> Self {
        let page = &Page::of(results).without_allowed_anomaly();
        let shown = page.counterexample();
        let (mut drawing, mut crash_points) = (String::new(), String::new());
        write_transactions(&mut drawing, page);
        if !shown.is_empty() {
            drawing += &render_counterexample_figure(page, page.counterexample, &shown);
        }
        write_crash_points(&mut crash_points, page, &shown);
        // Quotes in text are escaped, so only links match.
        let link = format!("href=\"{}#", escape_html(relative_url(report)));
        Excerpt {
            cause: render_diagnosis(page.cause, NodeStyle::Bold),
            drawing: drawing.replace("href=\"#", &link),
            crash_points,
        }
    }
}
