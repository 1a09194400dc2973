//! Decides which violations are the same bug, and which of them are already known.
//!
//! Each run's [`Evidence`](evidence::Evidence) is stored in the log of its campaign or hunt. Everything else is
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
//! | `coverage` | the faults, messages and situations that simulated runs have had |
//! | `related` | joins the findings of simulated runs that show one bug |
//! | `identity` | what identifies a finding, and its title |
//! | `entry` | the entry that makes a finding a known issue |
//! | `associations` | the faults, workloads and settings with which a finding is more frequent |
//! | `known` | files of known issues |
//! | `waived` | lists what did not affect the verdict |

pub mod associations;
pub mod checks;
pub mod coverage;
mod entry;
pub mod evidence;
pub mod groups;
pub mod identity;
pub mod known;
pub mod measures;
pub mod node_logs;
pub mod record;
mod related;
pub mod simulation;
#[cfg(test)]
pub(crate) mod tests;
pub mod waived;
