//! The summary of many runs, which `campaign`, `hunt` and `sim --seeds` share.
//!
//! Each command fills a [`SummaryView`] from its own JSON type, without knowing the output format.
//! This module arranges the view as a [document](crate::document).
//!
//! | module | purpose |
//! |---|---|
//! | `entry` | a kind of violation or a note, and its labelled facts |
//! | `outcomes` | the number of runs with each outcome, by store and workload |
//! | `leftovers` | the notes about known issues and waived violations |
//! | `terminal`, `markdown`, `page` | the order of the parts in each output |

mod entry;
pub(crate) mod leftovers;
mod markdown;
pub(crate) mod outcomes;
mod page;
mod terminal;
#[cfg(test)]
mod tests;

use rashomon_harness::campaign::Ending;
use rashomon_harness::results::VerdictKind;

pub use entry::{BUG_REPORT_FILE, Entry, Fact};
pub(crate) use entry::{REPORT_FILE, link_into_run};
use outcomes::OutcomeGrid;
pub(crate) use page::kind_section_id;

use crate::document::{Block, Row};
use crate::wording::properties::PropertyRow;

/// The contents of a summary of many runs. Empty parts are not shown.
#[derive(Clone, Debug)]
pub struct SummaryView {
    /// The arrangement of the parts.
    pub layout: Layout,
    /// What was run, such as `campaign` or `hunt of etcd`.
    pub title: String,
    /// How much was run, such as the range of seeds or the duration.
    pub extent: String,
    /// The overall verdict.
    pub verdict: Ending,
    /// One sentence that explains the verdict.
    pub sentence: String,
    /// The kinds of violation, in the order in which they are shown.
    pub kinds: Vec<Entry>,
    /// Everything else that the reader should know, in the order in which a terminal prints it.
    pub notes: Vec<Note>,
    /// What the runs tested.
    pub tested: Vec<Row>,
    /// The outcomes of the runs.
    pub(crate) outcomes: Option<OutcomeGrid>,
    /// The assertions and commands of the user's own tests.
    pub(crate) properties: Vec<PropertyRow>,
    /// The blocks that a page shows before the kinds of violation.
    pub(crate) overview: Vec<Block>,
    /// The blocks with which a page ends.
    pub(crate) figures: Vec<Block>,
}

/// The arrangement of a summary's parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// A terminal prints the violations last. A page describes each entry by its example run.
    Compact,
    /// A terminal prints the violations first. A page numbers them, and lists each entry's facts.
    Detailed,
    /// A terminal prints what was tested, and then the first violation around the verdict line, as
    /// it does for a single run. A page is as for [`Layout::Detailed`].
    FirstViolation,
}

/// A remark that does not decide the verdict.
#[derive(Clone, Debug)]
pub struct Note {
    /// The subject of the note.
    pub topic: Topic,
    /// The contents of the note.
    pub entry: Entry,
}

/// The subject of a [`Note`]. A page has one section for each, in this order.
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
    /// Runs without a verdict.
    Inconclusive,
    /// A violation that only an earlier campaign found.
    Past,
    /// Shards that did not finish.
    MissingShards,
}

impl Topic {
    fn heading(self) -> &'static str {
        match self {
            Topic::Waived => "Waived findings",
            Topic::Weakness => "Documented weaknesses",
            Topic::FatalLine => "Fatal log lines in valid runs",
            Topic::UnmatchedIssues => "Known issues that matched nothing",
            Topic::Inconclusive => "Inconclusive runs",
            Topic::Past => "Found only by the earlier campaign",
            Topic::MissingShards => "Missing shards",
        }
    }

    /// Returns `true` for the topics of the notes that [`leftovers::notes`] returns.
    fn is_leftover(self) -> bool {
        matches!(self, Topic::Waived | Topic::FatalLine | Topic::UnmatchedIssues)
    }
}

impl SummaryView {
    /// Returns a view that has only a verdict.
    pub fn new(layout: Layout, verdict: Ending, sentence: String) -> Self {
        SummaryView {
            layout,
            title: String::new(),
            extent: String::new(),
            verdict,
            sentence,
            kinds: Vec::new(),
            notes: Vec::new(),
            tested: Vec::new(),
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

    fn notes_about(&self, topic: Topic) -> impl Iterator<Item = &Entry> {
        self.notes.iter().filter(move |note| note.topic == topic).map(|note| &note.entry)
    }
}
