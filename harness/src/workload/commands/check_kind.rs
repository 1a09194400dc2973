//! The names of the findings about the user's own assertions, commands and tests.
//!
//! Such a name identifies the failure in stored runs, and users write it in files of known issues.
//! This module is the only place that writes or reads its first words.

use std::fmt::Display;

/// The kind of the user's check that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckKind {
    /// An assertion that a node or a command reported.
    Assertion,
    /// A command, for a reason that no test explains.
    Command,
    /// A test that a command ran.
    Test,
}

impl CheckKind {
    fn prefix(self) -> &'static str {
        match self {
            CheckKind::Assertion => "failed assertion: ",
            CheckKind::Command => "failed command: ",
            CheckKind::Test => "failed test: ",
        }
    }

    /// Returns the name of the finding that `subject`, a check of this kind, has failed.
    pub(crate) fn name(self, subject: impl Display) -> String {
        format!("{}{subject}", self.prefix())
    }

    /// Returns the subject of the finding `name`, if that is about a check of this kind.
    pub(crate) fn subject(self, name: &str) -> Option<&str> {
        name.strip_prefix(self.prefix())
    }

    /// Returns the kind of check that the finding `name` is about, if any.
    pub(crate) fn of(name: &str) -> Option<Self> {
        let all = [CheckKind::Assertion, CheckKind::Command, CheckKind::Test];
        all.into_iter().find(|kind| kind.subject(name).is_some())
    }
}
