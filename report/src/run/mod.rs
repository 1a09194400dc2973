//! The reports of one run or one checked history.

pub mod cases;
mod client_name;
pub mod bug_report;
pub mod html;
pub mod terminal;
