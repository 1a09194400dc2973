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

mod options;
mod output;
pub mod prelude;
#[expect(missing_debug_implementations, reason = "its types hold trait objects")]
mod runner;
mod rust_test;
mod virtual_std;

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

#[doc(no_inline)]
pub use rashomon_harness::embedded::{Network, Session};

pub use rust_test::Test;
