//! Reads a history of transactions, and stores it compactly.

pub(crate) mod error;
pub(crate) mod fast_parser;
pub(crate) mod history;
pub(crate) mod history_builder;
pub(crate) mod read;
pub(crate) mod set_rewrite;
