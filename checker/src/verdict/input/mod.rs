//! Prepares a history for checking: merges its files, selects its model and interprets its results.

pub mod detect;
pub(crate) mod merge;
pub(crate) mod results;
pub mod subject;
