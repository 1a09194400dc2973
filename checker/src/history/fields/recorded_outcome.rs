//! What the fields of a completion say about its outcome.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::outcome_words::Status;
use crate::history::event::EventType;

/// Where a status comes from. A later variant overrules an earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Source {
    #[default]
    KnownWords,
    Mapping,
    /// A flag that says that the outcome is unknown, so that the other fields are unset.
    UnknownFlag,
}

/// What the outcome fields of one completion mean, whatever their names and spellings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Signals {
    /// Whether the record's `type` states the outcome.
    pub(crate) is_stated: bool,
    pub(crate) source: Source,
    pub(crate) status: Option<Status>,
    pub(crate) has_status_field: bool,
    pub(crate) ok: Option<bool>,
    pub(crate) found: Option<bool>,
}

/// What a recorded result says about whether its operation was answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ResultKind {
    /// The value that a language gives to a result which was never set.
    Zero,
    /// A value that some update wrote, in a read whose other fields deny that it has one.
    Written,
    /// Anything else, which may be a placeholder such as -1 or an error's text.
    Other,
}

/// Everything about a completion on which its meaning depends.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RecordedOutcome {
    pub(crate) f: Arc<str>,
    pub(crate) kind: EventType,
    pub(crate) signals: Signals,
    pub(crate) result: ResultKind,
    /// Whether the status is 1, so that 0 may be `false` or an enumeration's default.
    pub(crate) is_status_one: bool,
    /// Whether a field other than `Ok` could say that the outcome is unknown, or the user has stated
    /// that none is.
    pub(crate) can_state_unknown: bool,
}

/// The number of completions with each recorded outcome.
pub(crate) type OutcomeCounts = FxHashMap<RecordedOutcome, usize>;
