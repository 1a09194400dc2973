//! Tests a replicated store that is a Rust library, in `cargo test`.
//!
//! This crate has the [`Test`] and the [`prelude`] of the crate `rashomon`, whose front page has an
//! example. It compiles faster, because it lacks the command line, the built-in stores and the
//! databases. Use it under that crate's name:
//!
//! ```toml
//! [dev-dependencies]
//! rashomon = { package = "rashomon-campaign", path = "../rashomon/campaign" }
//! ```

// From the bottom up: each module imports only earlier ones.
mod output; // Protects the user's files from being overwritten.
#[expect(missing_debug_implementations, reason = "its types hold trait objects")]
mod runner; // Executes many runs, and repeats and minimises their failures.
mod options; // The options of a run that commands and tests share.
mod rust_test; // `Test`, which runs a campaign within `cargo test`.
mod virtual_std; // The macro that gives such a test virtual standard clocks.
pub mod prelude; // What such a test imports.

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

#[doc(no_inline)]
pub use rashomon_harness::embedded::{Network, Session};

pub use rust_test::Test;
