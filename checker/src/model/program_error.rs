//! The failure of a model that is an external program.

/// Error from starting or communicating with an external program.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ProgramError(pub(crate) String);
