//! Determines which version each read observed, and what is known about the order of versions.

pub(crate) mod ambiguous_reads;
pub(crate) mod indexed_history;
pub(crate) mod predicate_reads;
pub(crate) mod repeated_appends;
pub(crate) mod reported_versions;
pub(crate) mod version_groups;
mod version_numbers;
pub(crate) mod write_index;
