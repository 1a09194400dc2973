//! The summary of many runs, which `campaign`, `hunt` and `sim --seeds` share.
//!
//! Each command fills a [`SummaryView`] from its own JSON type, without knowing the output format.
//! This module arranges the view as a [document](crate::document).
//!
//! | module | purpose |
//! |---|---|
//! | `entry`, `fact` | a kind of violation or a note, and its labelled facts |
//! | `brief` | fits an entry into a few lines of a terminal |
//! | `tally` | the counts in the verdict line, and the notes about untested runs and warnings |
//! | `coverage` | what simulated runs have tested |
//! | `outcomes` | the number of runs with each outcome, by store and workload |
//! | `leftovers` | the notes about known issues and waived violations |
//! | `figures` | the grid of seeds, the faults and the plots on a page |
//! | `stage` | how far a command has got |
//! | `terminal`, `markdown`, `page` | the order of the parts in each output |

mod brief;
pub mod campaign;
pub mod coverage;
pub mod entry;
pub mod fact;
pub mod figures;
pub mod home;
pub mod home_page;
pub mod hunt;
pub(crate) mod leftovers;
mod markdown;
pub(crate) mod outcomes;
pub mod page;
pub mod stage;
pub(crate) mod tally;
mod terminal;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::PathBuf;

use rashomon_checker::VerdictKind;
use rashomon_search::campaign::summary::Counts;
use rashomon_search::campaign::tally::Tally;
use rashomon_search::triage::record::Ending;

use crate::document::look::{Detail, Look};
use crate::document::terminal::to_plain_text;
use crate::document::wording::properties::PropertyRow;
use crate::document::{Block, Row};
use entry::Entry;
use fact::Fact;
use outcomes::OutcomeGrid;

/// The contents of a summary of many runs. Empty parts are not shown.
#[derive(Clone, Debug)]
pub struct SummaryView {
    /// What was run, such as `campaign` or `hunt of etcd`.
    pub title: String,
    /// How much was run, such as the range of seeds or the duration.
    pub extent: String,
    /// The overall verdict.
    pub verdict: Ending,
    /// What was found, such as `15 violations of 1 kind in 20 runs`.
    pub headline: String,
    /// The number of runs with each outcome, and whatever else explains the verdict.
    pub sentence: String,
    /// The kinds of violation, in the order in which they are shown.
    pub kinds: Vec<Entry>,
    /// Everything else that the reader should know.
    pub notes: Vec<Note>,
    /// What the runs tested.
    pub tested: Vec<Row>,
    /// The saved page, with which a terminal's verdict line ends.
    pub page_path: Option<PathBuf>,
    /// The saved file with each kind's entry for a file of known issues.
    pub known_issues_path: Option<PathBuf>,
    /// The rows that stand for `tested` in a terminal. With them, the text has a limited length.
    pub(crate) tested_briefly: Option<Vec<Row>>,
    /// What a campaign without violations has tested, for the outputs that lack the page's figures.
    pub(crate) evidence: Vec<Row>,
    /// The outcomes of the runs.
    pub(crate) outcomes: Option<OutcomeGrid>,
    /// The assertions and commands of the user's own tests.
    pub(crate) properties: Vec<PropertyRow>,
    /// The blocks that a page shows before the kinds of violation.
    pub(crate) overview: Vec<Block>,
    /// The blocks with which a page ends.
    pub(crate) figures: Vec<Block>,
}

/// A remark that does not decide the verdict.
#[derive(Clone, Debug)]
pub struct Note {
    /// The subject of the note.
    pub topic: Topic,
    /// The contents of the note.
    pub entry: Entry,
}

/// The subject of a [`Note`]. Every output shows them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// A violation that is a known issue, or that a fault excuses.
    Waived,
    /// An anomaly that the store allows.
    Weakness,
    /// A fatal log line in a run without a violation.
    FatalLine,
    /// Known issues that matched no violation.
    UnmatchedIssues,
    /// Runs that tested nothing.
    Untested,
    /// A kind of warning that runs gave.
    Warning,
    /// Runs that are undecided, or that ended with an error.
    Inconclusive,
    /// A violation that only an earlier campaign found.
    Past,
}

impl Topic {
    fn heading(self) -> &'static str {
        match self {
            Topic::Waived => "Waived problems",
            Topic::Weakness => "Documented weaknesses",
            Topic::FatalLine => "Fatal log lines in valid runs",
            Topic::UnmatchedIssues => "Known issues that matched nothing",
            Topic::Untested => "Untested runs",
            Topic::Warning => "Warnings",
            Topic::Inconclusive => "Inconclusive runs",
            Topic::Past => "Found only by the earlier campaign",
        }
    }
}

impl SummaryView {
    /// Returns a view with the verdict, the counts of the runs, and the notes about `tally`.
    pub fn new(verdict: Ending, counts: &Counts, tally: &Tally) -> Self {
        SummaryView {
            title: String::new(),
            extent: String::new(),
            verdict,
            headline: String::new(),
            sentence: tally::sentence(counts, tally),
            kinds: Vec::new(),
            tested_briefly: None,
            notes: tally::notes(counts, tally),
            tested: Vec::new(),
            page_path: None,
            known_issues_path: None,
            evidence: Vec::new(),
            outcomes: None,
            properties: Vec::new(),
            overview: Vec::new(),
            figures: Vec::new(),
        }
    }

    /// Returns the verdict whose colour and icon the summary has.
    fn verdict_kind(&self) -> VerdictKind {
        match self.verdict {
            Ending::Valid => VerdictKind::Valid,
            Ending::Violation => VerdictKind::Violation,
            Ending::Unknown | Ending::Infrastructure | Ending::Bug => VerdictKind::Unknown,
        }
    }

    /// Returns the topics that have notes.
    fn topics(&self) -> BTreeSet<Topic> {
        self.notes.iter().map(|note| note.topic).collect()
    }

    fn notes_about(&self, topic: Topic) -> impl Iterator<Item = &Entry> {
        self.notes.iter().filter(move |note| note.topic == topic).map(|note| &note.entry)
    }
}

/// Formats `facts` for a terminal without leaving anything out.
pub(crate) fn facts_in_full(facts: &[Fact]) -> String {
    let look = Look { detail: Detail::Verbose, ..Look::default() };
    to_plain_text(&[brief::rows(facts, &look, usize::MAX)])
}
