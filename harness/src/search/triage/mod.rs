//! Decides which violations are the same bug, and which of them are already known.
//!
//! Each run's [`Evidence`] is stored in the log of its campaign or hunt. Everything else is
//! computed from that evidence, so `test`, `campaign`, `hunt` and `merge` agree.
//!
//! | module | purpose |
//! |---|---|
//! | `violation` | the separate violations of one run, and their severity |
//! | `fault_kinds` | the names of the kinds of fault that a violation can need |
//! | `templates` | log lines without their variable parts |
//! | `evidence` | what is kept of one run, and the verdict that its waivers leave |
//! | `groups` | groups runs into findings |
//! | `identity` | what identifies a finding, and its title |
//! | `known` | files of known issues |
//! | `waived` | lists what did not affect the verdict |

mod evidence;
pub(crate) mod fault_kinds;
mod groups;
mod identity;
mod known;
mod templates;
#[cfg(test)]
pub(crate) mod tests;
mod violation;
mod waived;

pub use evidence::{Evidence, Line};
pub use groups::{Group, Run, group};
pub use identity::Identity;
pub(crate) use known::KnownIssue;
pub use known::KnownIssues;
pub use templates::{LogWatch, Ordinary};
pub use violation::Severity;
pub(crate) use violation::{Violation, Waiver, symptoms};
pub use waived::{FatalLine, Leftovers, WaivedFinding};
