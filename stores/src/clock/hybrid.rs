//! Hybrid logical clocks: timestamps that respect causality and stay close to physical time.
//!
//! Kulkarni, Demirbas, Madappa, Avva, Leone, "Logical Physical Clocks and Consistent Snapshots in
//! Globally Distributed Databases" (OPODIS 2014), figure 5. A timestamp consists of the highest
//! physical time seen so far and a counter that breaks ties. It is thus never further ahead of the
//! local physical clock than the fastest peer's clock is, and it never decreases, even if a
//! physical clock does.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A hybrid timestamp, ordered by physical time and then by counter. Its text form is
/// `NANOSECONDS.COUNTER`.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
)]
pub struct Stamp {
    /// The highest physical time seen, in nanoseconds (the paper's *l*).
    pub physical: u64,
    /// A counter that orders events with the same physical time (the paper's *c*).
    pub logical: u32,
}

impl Stamp {
    /// Returns the physical component.
    pub(crate) fn time(self) -> Duration {
        Duration::from_nanos(self.physical)
    }

    /// Returns the smallest timestamp greater than this one.
    fn next(self) -> Stamp {
        match self.logical.checked_add(1) {
            Some(logical) => Stamp { logical, ..self },
            // On counter overflow, carry into the physical component.
            None => Stamp { physical: self.physical.saturating_add(1), logical: 0 },
        }
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.physical, self.logical)
    }
}

/// Error for text that is not a valid hybrid timestamp.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid hybrid timestamp {0:?}; expected a form such as 1500000000.3")]
pub struct ParseStampError(String);

impl FromStr for Stamp {
    type Err = ParseStampError;

    fn from_str(text: &str) -> Result<Self, ParseStampError> {
        let parts = text.split_once('.');
        let stamp = parts.and_then(|(physical, logical)| {
            Some(Stamp { physical: physical.parse().ok()?, logical: logical.parse().ok()? })
        });
        stamp.ok_or_else(|| ParseStampError(text.to_owned()))
    }
}

/// A node's hybrid logical clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Clock {
    last: Stamp,
}

impl Clock {
    /// Creates a clock that resumes after `last`, such as the last timestamp persisted before a
    /// restart.
    pub(crate) fn after(last: Stamp) -> Self {
        Clock { last }
    }

    /// Returns the clock's most recent timestamp.
    #[cfg(test)]
    pub(crate) fn last(&self) -> Stamp {
        self.last
    }

    /// Returns the timestamp for a local or send event at physical time `now`.
    pub(crate) fn tick(&mut self, now: Duration) -> Stamp {
        let now = Stamp { physical: saturating_nanos(now), logical: 0 };
        self.last = now.max(self.last.next());
        self.last
    }

    /// Returns the timestamp for receiving a message with timestamp `sent`.
    pub(crate) fn receive(&mut self, now: Duration, sent: Stamp) -> Stamp {
        self.last = self.last.max(sent);
        self.tick(now)
    }
}

/// Converts `time` to nanoseconds, saturating at `u64::MAX` (about 584 years).
fn saturating_nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
