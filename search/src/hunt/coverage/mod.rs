//! Counts what the runs of a hunt have tested.

pub mod drills;
pub(crate) mod point_coverage;
pub mod properties;
pub(crate) mod tally;
pub(crate) mod untested;
