//! Reads a history of transactions, and stores it compactly.

pub(crate) mod error;
pub(crate) mod fast_parser;
pub mod history;
pub(crate) mod history_builder;
pub mod read;
mod set_rewrite;
