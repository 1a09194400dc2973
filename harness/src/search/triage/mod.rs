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
//! | `checks` | separates the user's failed tests, commands and assertions |
//! | `simulation` | what only a simulated run shows, and what a shorter run must repeat |
//! | `related` | joins the findings of simulated runs that show one bug |
//! | `identity` | what identifies a finding, and its title |
//! | `entry` | the entry that makes a finding a known issue |
//! | `associations` | the faults, workloads and settings with which a finding is more frequent |
//! | `known` | files of known issues |
//! | `waived` | lists what did not affect the verdict |

mod associations;
mod checks;
mod entry;
mod evidence;
mod groups;
mod identity;
mod known;
mod measures;
mod node_logs;
pub(crate) mod record;
mod related;
mod simulation;
#[cfg(test)]
pub(crate) mod tests;
mod waived;

pub use associations::{Association, Factor, Share};
pub(crate) use associations::{ComparedKind, associate};
pub use checks::CheckReport;
pub use evidence::{Evidence, Line};
pub use groups::{Group, Run, group};
pub use identity::Identity;
pub use known::KnownIssues;
pub use measures::{FaultCount, Measures};
pub use node_logs::{LogWatch, Ordinary};
pub use simulation::{Breach, Simulation};
pub use waived::{FatalLine, Leftovers, WaivedFinding};

pub use crate::judge::violation::Severity;
