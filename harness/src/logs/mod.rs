//! Interprets the lines of a node's log. It reads no files.
//!
//! | module | purpose |
//! |---|---|
//! | [`severity`] | the level of a line, and the words that name levels |
//! | [`templates`] | lines without their variable parts |
//! | [`fatal`] | the report of why a process died |
//! | `errors` | the part of an error message that is the same whichever program prints it |
//! | [`ranking`] | the messages that are unusual for a run |

pub mod errors;
pub mod fatal;
pub mod ranking;
pub mod severity;
pub mod templates;

use regex::bytes::{Regex, RegexBuilder};

/// Compiles alternative patterns. They are ASCII, which compiles and matches faster.
fn any_of(patterns: &[&str]) -> Regex {
    RegexBuilder::new(&patterns.join("|")).unicode(false).build().expect("the patterns are valid")
}
