//! The constant properties of a system.

use std::time::Duration;

/// Default time that a healed system may go without progress. It is generous, so that a slow
/// machine does not cause a false violation.
pub const PROGRESS_TIMEOUT: Duration = Duration::from_secs(30);

/// Properties of a system that its [`Profile`](super::Profile) does not have.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Properties {
    /// Whether the user has not said how the store orders writes. The perfect clocks of its
    /// guarantees are then only a default.
    pub has_unstated_clocks: bool,
    /// The size of the largest cluster that claims to serve after the loss of any minority, or 0.
    pub survives_minority_of: u16,
    /// Whether the store says that it may need a minority, so that no majority has to serve alone.
    pub needs_minority: bool,
    /// The time in which the store claims to recover, which `--recovery-timeout` replaces.
    pub recovery_timeout: Option<Duration>,
    /// The place where the user states the store's claims.
    pub claims: ClaimSource,
    /// Whether the store runs with its usual number of nodes, unless the user asks for another.
    pub keeps_size: bool,
    /// Whether the store is one of Rashomon's own, whose recovery is tested by rotating the leader.
    pub is_builtin: bool,
    /// Whether the nodes share `localhost`, so that they must run on loopback addresses.
    pub shares_localhost: bool,
    /// Whether some threads of a paused node may keep running.
    pub has_partial_pauses: bool,
    /// Whether the user has stated that their commands use the store, where that cannot be counted.
    pub assumes_contact: bool,
}

/// Where a store's nodes run and keep their data, which decides the faults that can act on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Hosting {
    /// Each run starts its own processes, or simulates them. The system injects the faults itself.
    Processes,
    /// Each run starts unmodified binaries in a sandbox, where they can be traced. Their data is in
    /// directories of the run.
    Sandbox,
    /// The nodes are tasks in this process, or talk only to it through pipes. Only the kinds of
    /// fault in the profile can act on them.
    Embedded,
    /// The nodes are already running. Their data is out of reach, and all runs share them.
    External,
}

/// The place where a store's claims are stated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClaimSource {
    /// The code of its `System`, whose default recovery timeout is a claim too.
    #[default]
    System,
    /// A store file.
    StoreFile,
    /// An implementation of `Embedded`.
    RustTest,
}

impl ClaimSource {
    /// Returns how to say whether the store survives the loss of a minority, if the user can.
    pub(crate) fn minority_advice(self) -> Option<&'static str> {
        match self {
            ClaimSource::System => None,
            ClaimSource::StoreFile => Some(
                "add `survives_minority = true` to the store file if that is a bug, or `false` if not",
            ),
            ClaimSource::RustTest => {
                Some("set `SURVIVES_MINORITY` to true if that is a bug, or `NEEDS_MINORITY` if not")
            }
        }
    }

    /// Returns how to state the time in which replicas must converge, if the default is no claim.
    pub(crate) fn deadline_advice(self) -> Option<&'static str> {
        match self {
            ClaimSource::System => None,
            ClaimSource::StoreFile => Some("add `recovery_timeout_ms = 30000` to the store file"),
            ClaimSource::RustTest => Some("set `RECOVERY_TIMEOUT` in the test"),
        }
    }
}

impl Properties {
    /// Returns these properties, with the claim to survive the loss of any minority if it `is_made`.
    #[must_use]
    pub fn surviving_minority(self, is_made: bool) -> Self {
        Properties { survives_minority_of: if is_made { u16::MAX } else { 0 }, ..self }
    }
}
