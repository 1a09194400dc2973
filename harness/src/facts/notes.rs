//! The kinds of line in [`Results::figures`](crate::results::Results::figures).

use std::fmt;

const WARNING_PREFIX: &str = "warning: ";
const RESPONSE_PREFIX: &str = "response ";
/// The start of a [`NoteKind::Caveat`].
pub const CAVEAT_PREFIX: &str = "note: ";
/// The start of the text of a [`NoteKind::NodeData`].
pub(crate) const NODE_DATA_NOTE: &str = "the nodes' data is kept in nodes/*/data";
/// The start of the text of a [`NoteKind::Services`].
pub const SERVICES_NOTE: &str = "clients use";
/// The start of the text of a [`NoteKind::Differences`].
pub const DIFFERENCES_NOTE: &str = "these differ from Docker";
/// The start of the text of a [`NoteKind::Settings`].
pub const SETTINGS_NOTE: &str = "the seed chose these internal options:";
/// The start of the text of a [`NoteKind::Environment`].
pub const ENVIRONMENT_NOTE: &str = "these faults applied throughout the simulation:";
/// The start of the text of a [`NoteKind::Clocks`].
pub const CLOCKS_NOTE: &str = "the seed set the clocks ahead by these offsets:";

/// The kind of a [`Note`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoteKind {
    /// A [`Warning`], which limits what the verdict shows.
    Warning,
    /// An ordinary limit of the verdict.
    Caveat,
    /// The raw response to an operation of the counterexample.
    Response,
    /// Where the nodes' data was saved.
    NodeData,
    /// The services of a Compose file.
    Services,
    /// How all containers differ from Docker's. This is the same in every run.
    Differences,
    /// The store's random settings in a simulated run.
    Settings,
    /// The faults of a simulated run's environment.
    Environment,
    /// The offsets of the clocks in a simulated run.
    Clocks,
    /// Any other line.
    Measurement,
}

/// One line of a run's figures. It is displayed as it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note<'a> {
    /// What the line is about.
    pub kind: NoteKind,
    /// The text for people, without the label of a warning, caveat or response.
    pub text: &'a str,
}

impl<'a> Note<'a> {
    /// Returns the note that is stored as `line`.
    pub fn read(line: &'a str) -> Self {
        let (kind, text) = if let Some(text) = line.strip_prefix(WARNING_PREFIX) {
            (NoteKind::Warning, text)
        } else if let Some(text) = line.strip_prefix(CAVEAT_PREFIX) {
            (NoteKind::Caveat, text)
        } else if let Some(text) = line.strip_prefix(RESPONSE_PREFIX) {
            (NoteKind::Response, text)
        } else {
            let starts = [
                (NODE_DATA_NOTE, NoteKind::NodeData),
                (SERVICES_NOTE, NoteKind::Services),
                (DIFFERENCES_NOTE, NoteKind::Differences),
                (SETTINGS_NOTE, NoteKind::Settings),
                (ENVIRONMENT_NOTE, NoteKind::Environment),
                (CLOCKS_NOTE, NoteKind::Clocks),
            ];
            let found = starts.into_iter().find(|(start, _)| line.starts_with(start));
            (found.map_or(NoteKind::Measurement, |(_, kind)| kind), line)
        };
        Note { kind, text }
    }
}

impl fmt::Display for Note<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = match self.kind {
            NoteKind::Warning => WARNING_PREFIX,
            NoteKind::Caveat => CAVEAT_PREFIX,
            NoteKind::Response => RESPONSE_PREFIX,
            _ => "",
        };
        write!(f, "{label}{}", self.text)
    }
}

/// A kind of warning that affects how runs are counted or summarised. It is displayed as the words
/// that every warning of the kind contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarningKind {
    /// The store was mostly unavailable, or most operations failed.
    Unavailable,
    /// Some requested faults never took effect.
    IneffectiveFaults,
    /// The workload ended before the schedule's sequence did.
    UnfinishedSequence,
    /// No other node took over while a fault had taken out the leader.
    MissedFailover,
    /// Some keys did not accept writes again after the faults.
    UnwritableKeys,
    /// An assertion was never reached, or a `sometimes` was never true.
    UntestedAssertions,
    /// The `finally_` commands did not run.
    SkippedFinally,
    /// The machine's own delay distorts the figures.
    BusyMachine,
}

impl WarningKind {
    pub(super) const ALL: [Self; 8] = [
        Self::Unavailable,
        Self::IneffectiveFaults,
        Self::UnfinishedSequence,
        Self::MissedFailover,
        Self::UnwritableKeys,
        Self::UntestedAssertions,
        Self::SkippedFinally,
        Self::BusyMachine,
    ];

    fn words(self) -> &'static str {
        match self {
            Self::Unavailable => "so this run tested little",
            Self::IneffectiveFaults => "these faults never took effect, so they were not tested",
            Self::UnfinishedSequence => "use a longer --time-limit",
            Self::MissedFailover => "failover was not tested",
            Self::UnwritableKeys => "writes did not recover",
            Self::UntestedAssertions => "never reached or never true, so not tested",
            Self::SkippedFinally => "the `finally_` commands did not run",
            Self::BusyMachine => "the machine was busy, which distorts latency and availability",
        }
    }
}

impl fmt::Display for WarningKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.words())
    }
}

/// A warning about a run.
#[derive(Clone, Copy, Debug)]
pub struct Warning<'a> {
    /// The kind, or `None` if the warning is only shown.
    pub kind: Option<WarningKind>,
    /// The text for people.
    pub text: &'a str,
}

impl<'a> Warning<'a> {
    /// Returns the warning that has this `text`.
    pub fn read(text: &'a str) -> Self {
        let kind = WarningKind::ALL.into_iter().find(|kind| text.contains(kind.words()));
        Warning { kind, text }
    }

    /// Returns whether this says only that a run tested less than its plan asked for.
    pub fn is_about_coverage(self) -> bool {
        !matches!(self.kind, None | Some(WarningKind::BusyMachine | WarningKind::UnwritableKeys))
    }

    /// Returns whether this says only that some of a run's faults had no time or no effect.
    pub(crate) fn is_about_unused_faults(self) -> bool {
        matches!(self.kind, Some(WarningKind::IneffectiveFaults | WarningKind::UnfinishedSequence))
    }

    /// Returns whether this says only that some faults were unused, or too short for a failover.
    pub(crate) fn is_about_schedule(self) -> bool {
        self.is_about_unused_faults() || self.kind == Some(WarningKind::MissedFailover)
    }

    /// Returns what all warnings about the same matter share: the words of their kind, or else those
    /// before the details, which start at a colon, a number or a quotation.
    pub fn topic(self) -> &'a str {
        if let Some(kind) = self.kind {
            return kind.words();
        }
        let starts_details = |character: char| matches!(character, ':' | '`' | '0'..='9');
        let first_letter = self.text.find(char::is_alphabetic).unwrap_or(0);
        self.text[first_letter..].split(starts_details).next().unwrap_or_default()
    }

    /// Returns whether `other` says the same, apart from its measurements.
    pub(crate) fn repeats(self, other: Warning<'_>) -> bool {
        let words = |text: &str| text.replace(|character: char| character.is_ascii_digit(), "");
        match self.kind {
            Some(
                WarningKind::Unavailable | WarningKind::BusyMachine | WarningKind::MissedFailover,
            ) => self.kind == other.kind,
            _ => words(self.text) == words(other.text),
        }
    }
}
