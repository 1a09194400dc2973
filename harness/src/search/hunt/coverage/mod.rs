//! Counts what the runs of a hunt have tested.

pub(crate) mod drills;
pub(crate) mod point_coverage;
pub(crate) mod properties;
pub(crate) mod tally;
pub(crate) mod untested;
