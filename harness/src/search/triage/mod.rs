//! Decides which violations are the same bug, and which of them are already known.
//!
//! Each run's [`Evidence`] is stored in the log of its campaign or hunt. Everything else is
//! computed from that evidence, so `test`, `campaign`, `hunt` and `merge` agree.
//!
//! | module | purpose |
//! |---|---|
//! | `record` | what one run tested, and how it ended |
//! | `node_logs` | the distinct lines in the nodes' logs |
//! | `evidence` | what is kept of one run, and the verdict that its waivers leave |
//! | `measures` | the availability, latency, faults and warnings of one run |
//! | `groups` | groups runs into findings |
//! | `identity` | what identifies a finding, and its title |
//! | `known` | files of known issues |
//! | `waived` | lists what did not affect the verdict |

mod evidence;
mod groups;
mod identity;
mod known;
mod measures;
mod node_logs;
pub(crate) mod record;
#[cfg(test)]
pub(crate) mod tests;
mod waived;

pub use evidence::{Evidence, Line};
pub use groups::{Group, Run, group};
pub use identity::Identity;
pub use known::KnownIssues;
pub use measures::{FaultCount, Measures};
pub use node_logs::{LogWatch, Ordinary};
pub use waived::{FatalLine, Leftovers, WaivedFinding};

pub use crate::judge::violation::Severity;
