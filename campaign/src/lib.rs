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

// The hidden modules are shared with the command line. ARCHITECTURE.md describes them.
#[doc(hidden)]
pub mod options;
#[doc(hidden)]
pub mod output;
pub mod prelude;
#[doc(hidden)]
#[expect(missing_debug_implementations, reason = "its types hold trait objects")]
pub mod runner;
mod rust_test;
mod virtual_std;

#[doc(inline)]
pub use rashomon_harness::embedded::{Network, Session};
#[doc(hidden)]
pub use rashomon_nemesis::virtual_std as replacements;
pub use rust_test::Test;
