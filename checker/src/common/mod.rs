//! Helpers that every part of the checker uses: sorting, threads and wording.

pub(crate) mod bisect;
pub(crate) mod debug_text;
pub(crate) mod paths;
pub mod sort;
pub(crate) mod stopwatch;
pub mod text;
pub(crate) mod threads;
pub(crate) mod vocabulary;
