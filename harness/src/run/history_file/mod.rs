//! Writes the history of a live run.

mod compressed;
pub(crate) mod recorder;
pub(crate) mod retraction;
