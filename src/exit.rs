//! The exit codes of all commands. Scripts can rely on them.
//!
//! | code | meaning |
//! |-----:|---------|
//! | 0 | valid: everything was checked and no violation was found |
//! | 1 | at least one violation; takes precedence over every other code |
//! | 2 | invalid usage or configuration, or an unreadable history |
//! | 3 | unknown: a check hit a limit, or the run tested nothing |
//! | 4 | infrastructure failure: a node did not start, or a fault could not be injected |
//! | 70 | a bug in Rashomon itself |
//! | 130, 143 | stopped by Ctrl-C (130) or SIGTERM (143) |

use rashomon_checker::VerdictKind;
use rashomon_search::triage::record::Ending;

/// The outcome of a command, which determines its exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Everything was checked and no violation was found.
    Valid,
    /// At least one violation.
    Violation,
    /// Invalid arguments, configuration or input.
    Usage,
    /// A check hit a limit, or the run tested nothing.
    Unknown,
    /// The cluster or the faults could not be set up.
    Infrastructure,
    /// A bug in Rashomon itself.
    Bug,
    /// Stopped by Ctrl-C.
    Interrupted,
    /// Stopped by SIGTERM.
    Terminated,
}

/// Every outcome.
const ALL_EXITS: [Exit; 8] = [
    Exit::Valid,
    Exit::Violation,
    Exit::Usage,
    Exit::Unknown,
    Exit::Infrastructure,
    Exit::Bug,
    Exit::Interrupted,
    Exit::Terminated,
];

impl From<VerdictKind> for Exit {
    fn from(verdict: VerdictKind) -> Self {
        match verdict {
            VerdictKind::Valid => Exit::Valid,
            VerdictKind::Violation => Exit::Violation,
            VerdictKind::Unknown => Exit::Unknown,
        }
    }
}

impl From<Ending> for Exit {
    fn from(ending: Ending) -> Self {
        match ending {
            Ending::Valid => Exit::Valid,
            Ending::Unknown => Exit::Unknown,
            Ending::Infrastructure => Exit::Infrastructure,
            Ending::Bug => Exit::Bug,
            Ending::Violation => Exit::Violation,
        }
    }
}

impl Exit {
    /// Returns the process exit code.
    pub(crate) fn code(self) -> u8 {
        match self {
            Exit::Valid => 0,
            Exit::Violation => 1,
            Exit::Usage => 2,
            Exit::Unknown => 3,
            Exit::Infrastructure => 4,
            Exit::Bug => 70,
            Exit::Interrupted => 130,
            Exit::Terminated => 143,
        }
    }

    /// Returns the outcome whose exit code is `code`, if any.
    pub(crate) fn of_code(code: i32) -> Option<Exit> {
        ALL_EXITS.into_iter().find(|exit| i32::from(exit.code()) == code)
    }

    /// Returns the more severe of two outcomes. A violation outranks everything, and errors outrank
    /// an unknown verdict.
    pub(crate) fn worst(self, other: Exit) -> Exit {
        if self.severity() >= other.severity() { self } else { other }
    }

    fn severity(self) -> u8 {
        match self {
            Exit::Valid => 0,
            Exit::Unknown => 1,
            Exit::Interrupted | Exit::Terminated => 2,
            Exit::Usage => 3,
            Exit::Infrastructure => 4,
            Exit::Bug => 5,
            Exit::Violation => 6,
        }
    }
}

impl From<Exit> for std::process::ExitCode {
    fn from(exit: Exit) -> Self {
        exit.code().into()
    }
}

#[cfg(test)]
mod tests {
    use super::{ALL_EXITS, Exit};

    #[test]
    fn codes_are_those_documented() {
        assert_eq!(ALL_EXITS.map(Exit::code), [0, 1, 2, 3, 4, 70, 130, 143]);
        assert_eq!(ALL_EXITS.map(|exit| Exit::of_code(exit.code().into())), ALL_EXITS.map(Some));
        assert_eq!(Exit::of_code(9), None);
    }

    #[test]
    fn violation_takes_precedence_over_every_other_exit() {
        for other in ALL_EXITS {
            assert_eq!(Exit::Violation.worst(other), Exit::Violation);
            assert_eq!(other.worst(Exit::Violation), Exit::Violation);
            assert_eq!(other.worst(Exit::Valid), other);
        }
    }
}
