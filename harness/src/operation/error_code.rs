//! The codes at the start of the errors that Rashomon's clients record.
//!
//! An operation's error is a string, both in a history and in the results of users' own clients. So
//! this module is the only place that writes or reads a code, and all other code uses the enum.
//! `docs/history.md` lists the codes.

use std::fmt;

/// Separates an error from its cause.
const SEPARATOR: &str = ": ";

/// A reason for an error that comes from the client, and not from the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorCode {
    /// No response arrived in time.
    Timeout,
    /// The request was not sent, because the node accepted no connection.
    NoConnection,
    /// The request was not sent, because the node is not running.
    NodeDown,
    /// A conditional write was not sent, because the read before it failed.
    NoVersion,
    /// The response to an update may be a success, but looks unlike the others.
    UnusualResponse,
    /// The user's client program misbehaved.
    ClientProgram,
    /// TLS failed in a way that retrying does not cure, as with a rejected certificate.
    Tls,
}

impl ErrorCode {
    const ALL: [ErrorCode; 7] = [
        ErrorCode::Timeout,
        ErrorCode::NoConnection,
        ErrorCode::NodeDown,
        ErrorCode::NoVersion,
        ErrorCode::UnusualResponse,
        ErrorCode::ClientProgram,
        ErrorCode::Tls,
    ];

    /// Returns the code as a history has it.
    pub const fn as_str(self) -> &'static str {
        match self {
            ErrorCode::Timeout => "timeout",
            ErrorCode::NoConnection => "no connection",
            ErrorCode::NodeDown => "the node is down",
            ErrorCode::NoVersion => "the version could not be read",
            ErrorCode::UnusualResponse => "an unusual response",
            ErrorCode::ClientProgram => "the client program",
            ErrorCode::Tls => "TLS failed",
        }
    }

    /// Returns the error that has this code, followed by its `cause`.
    pub fn because(self, cause: impl fmt::Display) -> String {
        format!("{self}{SEPARATOR}{cause}")
    }

    /// Returns whether `error` has this code.
    pub fn matches(self, error: &str) -> bool {
        let Some(rest) = error.strip_prefix(self.as_str()) else { return false };
        match self {
            // A store's own message may begin with the same word.
            ErrorCode::Timeout | ErrorCode::NodeDown => rest.is_empty(),
            // The rest says what the program did.
            ErrorCode::ClientProgram => rest.starts_with(' '),
            _ => rest.is_empty() || rest.starts_with(SEPARATOR),
        }
    }

    /// Returns the code of `error`, or `None` if the store reported it.
    pub fn of(error: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|code| code.matches(error))
    }

    /// Returns whether `error` or one of its causes has this code.
    pub fn is_cause_of(self, error: &str) -> bool {
        error.split(SEPARATOR).any(|cause| self.matches(cause))
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl From<ErrorCode> for String {
    fn from(code: ErrorCode) -> Self {
        code.as_str().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_the_code_that_it_was_written_with() {
        for code in ErrorCode::ALL {
            let error = match code {
                ErrorCode::ClientProgram => format!("{code} exited"),
                _ => code.into(),
            };
            assert_eq!(ErrorCode::of(&error), Some(code));
        }
        let error = ErrorCode::NoConnection.because(ErrorCode::Tls.because("expired"));
        assert_eq!(ErrorCode::of(&error), Some(ErrorCode::NoConnection));
        assert!(ErrorCode::Tls.is_cause_of(&error));
    }

    #[test]
    fn a_message_of_a_store_has_no_code() {
        for error in ["timeout: lock wait", "no connections are left", "the client programs"] {
            assert_eq!(ErrorCode::of(error), None, "{error}");
        }
    }
}
