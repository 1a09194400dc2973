//! Deprecated aliases for renamed items. Each submodule is re-exported from the module of the same
//! name.
#![doc(hidden)]

use crate::home::Entry;
use crate::summary::SummaryView;
use crate::terminal::{Ink, Look};

pub(crate) mod cases {
    #[deprecated(note = "use `CaseOutcome`")]
    pub use crate::cases::CaseOutcome as Ending;
}

pub(crate) mod comparison {
    use rashomon_harness::comparison::Comparison;

    #[deprecated(note = "use `format_comparison`")]
    pub fn text(comparison: &Comparison, look: &super::Look) -> String {
        crate::comparison::format_comparison(comparison, look).into_ansi()
    }
}

pub(crate) mod document {
    use crate::document::{Block, to_styled};

    #[deprecated(note = "use `to_styled`")]
    pub fn to_terminal(blocks: &[Block], look: &super::Look) -> String {
        to_styled(blocks, look).into_ansi()
    }
}

pub(crate) mod home {
    #[deprecated(note = "use `ViolationKind`")]
    pub type Found = crate::home::ViolationKind;

    #[deprecated(note = "use `SeedRow`")]
    pub type Seeds = crate::home::SeedRow;
}

pub(crate) mod hunt {
    use rashomon_harness::campaign::Shard;
    use rashomon_harness::hunt::{Covered, Summary};

    use crate::document::{Row, to_plain_text};
    use crate::hunt::{coverage, view};

    /// Summarises the hunt's result in one line.
    #[deprecated(note = "use `view`")]
    pub fn sentence(summary: &Summary) -> String {
        let missing = Shard::finding(&summary.missing).map(|gap| format!("; {}", gap.message));
        view(summary, "", &|_| None).headline + &missing.unwrap_or_default()
    }

    /// Returns the label and the lines of each row of the coverage table.
    #[deprecated(note = "use `view`")]
    pub fn coverage_rows(covered: &Covered) -> Vec<(String, Vec<String>)> {
        let split = |row: Row| {
            let lines = to_plain_text(&row.value).lines().map(str::to_owned).collect();
            (row.label, lines)
        };
        coverage::coverage_rows(covered).into_iter().map(split).collect()
    }
}

/// The page of a hunt, without the figures of its runs.
pub mod hunt_page {
    use rashomon_harness::hunt::Summary;

    /// Renders the page of a hunt of `store`. Its links are relative to the hunt's directory.
    #[deprecated(note = "use `hunt::view`")]
    pub fn render(summary: &Summary, store: &str) -> String {
        crate::hunt::view(summary, store, &|_| None).page()
    }
}

/// The table of a hunt's properties.
pub mod properties {
    use std::marker::PhantomData;

    use rashomon_harness::hunt::PropertyRuns;

    use crate::document::to_plain_text;
    use crate::wording::properties as current;

    /// One row of the table.
    #[derive(Clone, Debug)]
    pub struct PropertyRow<'a> {
        row: current::PropertyRow,
        source: PhantomData<&'a PropertyRuns>,
    }

    impl<'a> PropertyRow<'a> {
        /// Returns the rows of a hunt's summary.
        #[deprecated(note = "use `hunt::view`")]
        pub fn of_hunt(properties: &'a [PropertyRuns]) -> Vec<Self> {
            let rows = current::PropertyRow::of_hunt(properties).into_iter();
            rows.map(|row| PropertyRow { row, source: PhantomData }).collect()
        }
    }

    /// Counts the `rows` by status, as in `1 failed, 12 held`. They must be sorted by status.
    #[deprecated(note = "use `hunt::view`")]
    pub fn totals(rows: &[PropertyRow<'_>]) -> String {
        current::totals(&unwrapped(rows))
    }

    /// Formats up to `limit` of the `rows` as aligned lines.
    #[deprecated(note = "use `hunt::view`")]
    pub fn lines(rows: &[PropertyRow<'_>], limit: usize) -> Vec<String> {
        let table = current::terminal_table(&unwrapped(rows), limit);
        to_plain_text(&table).lines().map(str::to_owned).collect()
    }

    fn unwrapped(rows: &[PropertyRow<'_>]) -> Vec<current::PropertyRow> {
        rows.iter().map(|wrapper| wrapper.row.clone()).collect()
    }
}

pub(crate) mod known {
    use rashomon_harness::triage::Leftovers;

    use crate::summary::{facts_in_full, leftovers};

    /// Formats `left`. `report` returns the path of a run's report.
    #[deprecated(note = "use `campaign::view`")]
    pub fn leftovers_text(left: &Leftovers, report: &dyn Fn(&str) -> String) -> String {
        let Leftovers { waived, fatal_lines, unmatched_known_issues } = left;
        let notes = leftovers::notes(waived, fatal_lines, unmatched_known_issues, report);
        let entries = notes.iter().map(|note| &note.entry);
        entries
            .map(|entry| format!("\n{}\n{}", entry.heading(), facts_in_full(&entry.facts)))
            .collect()
    }

    /// Returns `lines` in a column, with `label` before the first.
    #[deprecated(note = "use the rows of `document`")]
    pub fn field(label: &str, lines: impl IntoIterator<Item = impl AsRef<str>>) -> String {
        const LABEL_WIDTH: usize = 11;
        labelled(LABEL_WIDTH, label, lines)
    }

    /// Like `field`, with a label column of `width` characters.
    #[deprecated(note = "use the rows of `document`")]
    pub fn field_with_width(
        width: usize,
        label: &str,
        lines: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> String {
        labelled(width, label, lines)
    }

    fn labelled(
        width: usize,
        label: &str,
        lines: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> String {
        let labels = std::iter::once(label).chain(std::iter::repeat(""));
        let rows = labels.zip(lines);
        rows.map(|(label, line)| format!("{label:width$}{}\n", line.as_ref())).collect()
    }
}

pub(crate) mod terminal {
    use rashomon_checker::verdict::Findings;
    use rashomon_harness::cause::Cause;
    use rashomon_harness::results::{Finding, Results};

    use crate::terminal::{Look, counterexample, linearizability_counterexample};

    #[deprecated(note = "use `format_run`")]
    pub fn render(results: &Results, look: &Look) -> String {
        crate::terminal::format_run(results, look).into_ansi()
    }

    #[deprecated(note = "use `format_findings`")]
    pub fn findings(findings: &Findings, look: &Look) -> String {
        crate::terminal::format_findings(findings, look).into_ansi()
    }

    #[deprecated(note = "use `format_cause`")]
    pub fn diagnosis(cause: &Cause, look: &Look) -> String {
        crate::terminal::format_cause(cause, look).into_ansi()
    }

    #[deprecated(note = "use `format_cause`")]
    pub fn told(cause: &Cause, look: &Look) -> String {
        crate::terminal::format_cause(cause, look).into_ansi()
    }

    #[deprecated(note = "use `counterexample`")]
    pub fn shown(results: &Results) -> String {
        counterexample(results)
    }

    #[deprecated(note = "use `linearizability_counterexample`")]
    pub fn proof(finding: &Finding) -> String {
        linearizability_counterexample(finding)
    }
}

impl Entry {
    #[deprecated(note = "use `Entry::matches`")]
    pub fn has(&self, words: &[String]) -> bool {
        self.matches(words)
    }
}

impl Look {
    #[deprecated(note = "use `Look::coloured`")]
    pub fn paint(&self, ink: Ink, text: &str) -> String {
        self.coloured(ink, text).into_ansi()
    }

    #[deprecated(note = "use `Look::indented`")]
    pub fn paragraph(&self, text: &str) -> String {
        self.indented(text).into_ansi()
    }

    #[deprecated(note = "use `Look::labelled_command`")]
    pub fn command(&self, name: &str, command: &str) -> String {
        self.labelled_command(name, command).into_ansi()
    }

    #[deprecated(note = "use `Look::labelled`")]
    pub fn field(&self, ink: Ink, name: &str, text: &str) -> String {
        self.labelled(ink, name, text).into_ansi()
    }
}

impl SummaryView {
    #[deprecated(note = "use `SummaryView::to_styled`")]
    pub fn text(&self, look: &Look) -> String {
        self.to_styled(look).into_ansi()
    }
}
