//! Helpers that every part of the checker uses: sorting, threads and wording.

#[doc(hidden)]
pub mod sort;
#[doc(hidden)]
pub mod text;
pub(crate) mod threads;
pub(crate) mod vocabulary;
