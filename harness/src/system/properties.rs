//! The constant properties of a system.

use super::VirtualTime;
use std::sync::Arc;

/// Properties of a system that its [`Profile`](super::Profile) does not have.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Properties {
    /// Whether the user has not said how the store orders writes. The perfect clocks of its
    /// guarantees are then only a default.
    pub has_unstated_clocks: bool,
    /// The size of the largest cluster that claims to serve after the loss of any minority, or 0.
    pub survives_minority_of: u16,
    /// Whether the store is one of Rashomon's own, whose recovery is tested by rotating the leader.
    pub is_builtin: bool,
    /// Whether the nodes share `localhost`, so that they must run on loopback addresses.
    pub shares_localhost: bool,
    /// Whether some threads of a paused node may keep running.
    pub has_partial_pauses: bool,
    /// Whether the user has stated that their commands use the store, where that cannot be counted.
    pub assumes_contact: bool,
    /// Executes the system's runs, if it has virtual time.
    pub virtual_time: Option<Arc<dyn VirtualTime>>,
}

impl Properties {
    /// Returns these properties, with the claim to survive the loss of any minority if it `is_made`.
    #[must_use]
    pub fn surviving_minority(self, is_made: bool) -> Self {
        Properties { survives_minority_of: if is_made { u16::MAX } else { 0 }, ..self }
    }
}
