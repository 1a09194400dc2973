//! The items that most tests need, from all of Rashomon's crates.
//!
//! - To test a store that is a Rust library, implement [`Embedded`], and run a
//!   [`Test`], as on the [front page](crate). For a single run, give a [`Plan`] to a
//!   [`Runner`].
//! - To check the operations of your own test, record them with a [`Recorder`], and describe the
//!   correct behaviour with a [`SequentialModel`].
//! - To check a history file, use a [`Spec`].

#[doc(no_inline)]
pub use rashomon_campaign::prelude::*;
