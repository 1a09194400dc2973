//! A kind of violation or a note in a summary.

use rashomon_search::campaign::trend::Trend;

use super::fact::Fact;

/// Name of the HTML report in a run's directory.
pub(crate) const REPORT_FILE: &str = "report.html";
/// Name of the bug report in the directory of a finding's run.
pub const BUG_REPORT_FILE: &str = "finding.md";
/// Label of the fact that links to that file.
pub(crate) const BUG_REPORT_LABEL: &str = "bug report";

/// A group of runs with the same outcome. Empty parts are not shown.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    /// What sort of entry this is, such as `Finding 1`. It precedes the heading in a terminal,
    /// which has no sections.
    pub label: String,
    /// What the runs have in common.
    pub title: String,
    /// How often the outcome occurred, such as `in 3 of 50 runs`.
    pub frequency: String,
    /// How the violation compares with an earlier campaign.
    pub trend: Option<Trend>,
    /// The directory of the run whose counterexample a page draws, relative to the summary's.
    pub run: Option<String>,
    /// The guarantee whose violation a page draws, if that run may have violated others first.
    pub guarantee: Option<String>,
    /// The labelled facts, including the command that reproduces the outcome.
    pub facts: Vec<Fact>,
    /// The entry for a file of known issues that matches the violation.
    pub known_issue: String,
}

impl Entry {
    /// Returns an entry that has only a heading.
    pub fn titled(title: impl Into<String>, frequency: impl Into<String>) -> Self {
        Entry { title: title.into(), frequency: frequency.into(), ..Entry::default() }
    }

    /// Returns an entry that has no heading.
    pub(crate) fn untitled(facts: Vec<Fact>) -> Self {
        Entry { facts, ..Entry::default() }
    }

    /// Returns the trend, the title and the frequency: `new: stale read, in 3 of 50 runs`.
    pub(crate) fn heading(&self) -> String {
        self.heading_with(&self.title)
    }

    /// Like [`Entry::heading`], with another form of the title.
    pub(super) fn heading_with(&self, title: &str) -> String {
        let trend = self.trend.map_or(String::new(), |trend| format!("{}: ", trend.as_str()));
        let separator = if self.frequency.is_empty() { "" } else { ", " };
        format!("{trend}{title}{separator}{}", self.frequency)
    }
}
