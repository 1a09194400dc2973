//! Prepares the data from which the page's script draws the timeline.

pub(crate) mod axis_unit;
pub(crate) mod encode;
mod executions;
pub mod operations;
mod orders;
pub mod process_stride;
pub(crate) mod script_data;
