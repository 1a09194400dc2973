//! The wording, and the choice of what to show, that several outputs share.

pub(crate) mod crash_points;
pub(crate) mod final_readers;
pub mod known;
pub(crate) mod properties;
pub(crate) mod unclaimed;
pub(crate) mod faults;
