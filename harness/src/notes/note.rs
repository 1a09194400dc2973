//! Notes: what a run reports besides its findings.
//!
//! The verdict is computed from the findings alone. So anything that could change it must be a
//! [`Finding`](rashomon_checker::internal::verdict::finding::Finding), and each kind of note says
//! why it cannot.

use serde::{Deserialize, Serialize};

/// The kind of a note.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NoteKind {
    /// Few operations succeeded. Those were checked, and if none had, that would be a finding.
    Unavailable,
    /// Some requested faults never took effect. Another did, so the store was tested under faults.
    UnusedFaults,
    /// No other node took over from the leader. The verdict does not claim that one can.
    MissedFailover,
    /// Some keys accepted no final write. Others did, and a lock or lease may hold these.
    UnwritableKeys,
    /// Some of the user's tests or assertions never ran. The verdict counts only those that did.
    SkippedTests,
    /// Something in the setup looks unintended. The run tested the store as it was set up.
    #[default]
    Setup,
    /// A violation is a known issue, or belongs to other runs. The user has said what counts.
    Uncounted,
    /// The machine delayed threads, which distorts figures. Deadlines do not count that time.
    BusyMachine,
    /// No execution of the user's commands spanned a crash. The verdict claims only that they passed.
    UntestedDurability,
    /// What the store's file or design leaves out of the test. The verdict does not claim it.
    Scope,
    /// A measurement, or another description of the run.
    Measurement,
    /// The raw response to an operation of the counterexample, which is already a finding.
    Response,
    /// Where the nodes' data was saved after a violation.
    NodeData,
    /// The services of a Compose file, which describes what was tested.
    Services,
    /// The faults of a simulated environment, which describes what was tested.
    Background,
    /// The store's random settings in a simulated run, which describes what was tested.
    Settings,
    /// The offsets of the clocks in a simulated run, which describes what was tested.
    Clocks,
}

/// Where a run's summary shows a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prominence {
    /// As a warning, below the verdict.
    Warning,
    /// Among the figures.
    Figure,
    /// Only with `--verbose`, and in the report.
    Detail,
}

impl NoteKind {
    /// Returns where a run's summary shows notes of this kind.
    pub fn prominence(self) -> Prominence {
        match self {
            Self::Unavailable
            | Self::UnusedFaults
            | Self::MissedFailover
            | Self::UnwritableKeys
            | Self::SkippedTests
            | Self::Setup
            | Self::Uncounted => Prominence::Warning,
            Self::Measurement
            | Self::Response
            | Self::NodeData
            | Self::Services
            | Self::Background => Prominence::Figure,
            Self::BusyMachine
            | Self::UntestedDurability
            | Self::Scope
            | Self::Settings
            | Self::Clocks => Prominence::Detail,
        }
    }

    /// Returns whether the summary of many runs counts notes of this kind.
    pub fn is_summarised(self) -> bool {
        self.prominence() == Prominence::Warning || self == Self::UntestedDurability
    }

    /// Returns whether this kind says only that a run tested less than its plan asked for.
    pub fn is_about_coverage(self) -> bool {
        matches!(
            self,
            Self::Unavailable | Self::UnusedFaults | Self::MissedFailover | Self::SkippedTests
        )
    }
}

/// Something that a run reports, but that cannot affect its verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Note {
    /// The note's category.
    #[serde(default)]
    pub kind: NoteKind,
    /// What the note is about, within its kind. Runs with the same note have the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A description, with the numbers of this run.
    pub text: String,
}

impl Note {
    /// Creates a note without a name.
    pub fn new(kind: NoteKind, text: impl Into<String>) -> Self {
        Note { kind, name: None, text: text.into() }
    }

    /// Creates a [measurement](NoteKind::Measurement).
    pub fn measurement(text: impl Into<String>) -> Self {
        Note::new(NoteKind::Measurement, text)
    }

    /// Creates a warning about the part of the [setup](NoteKind::Setup) that has this `name`.
    pub fn setup(name: &str, text: impl Into<String>) -> Self {
        Note::new(NoteKind::Setup, text).about(name)
    }

    /// Sets the [name](Self::name).
    #[must_use]
    pub fn about(self, name: impl Into<String>) -> Self {
        Note { name: Some(name.into()), ..self }
    }

    /// Returns whether a summary shows this note as a warning.
    pub fn is_warning(&self) -> bool {
        self.kind.prominence() == Prominence::Warning
    }

    /// Returns whether `other` says the same, apart from its numbers.
    pub fn repeats(&self, other: &Note) -> bool {
        (self.kind, &self.name) == (other.kind, &other.name)
    }

    /// Returns the note as a line of `figures` in `results.json`.
    pub(crate) fn as_figure(&self) -> String {
        let label = match self.kind {
            _ if self.is_warning() => "warning: ",
            NoteKind::BusyMachine | NoteKind::UntestedDurability | NoteKind::Scope => "note: ",
            NoteKind::Response => "response ",
            _ => "",
        };
        format!("{label}{}", self.text)
    }
}
