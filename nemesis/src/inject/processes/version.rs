//! The choice between two versions of a node's program, for a rolling upgrade.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;

/// One of the two versions of a rolling upgrade.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Version {
    /// The version with which the cluster starts.
    #[default]
    Old,
    /// The version to which it is upgraded.
    New,
}

/// Chooses the version that a node runs from its next start, whichever fault causes that. Clones share
/// their state.
#[derive(Clone, Debug, Default)]
pub struct VersionSwitch(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    chosen: Version,
    changes: Vec<(Instant, Version)>,
}

impl VersionSwitch {
    /// Chooses `version`, and returns the earlier choice.
    pub fn choose(&self, version: Version) -> Version {
        std::mem::replace(&mut self.0.lock().chosen, version)
    }

    /// Returns the version of the node's next start.
    pub fn chosen(&self) -> Version {
        self.0.lock().chosen
    }

    /// Returns the times at which the node has started another version than before, which was the old one at
    /// first.
    pub fn changes(&self) -> Vec<(Instant, Version)> {
        self.0.lock().changes.clone()
    }

    /// Notes that the node is starting. Returns whether it changes its version.
    pub(crate) fn on_start(&self) -> bool {
        let State { chosen, changes } = &mut *self.0.lock();
        let running = changes.last().map_or(Version::Old, |(_, version)| *version);
        if running != *chosen {
            changes.push((Instant::now(), *chosen));
        }
        running != *chosen
    }
}
