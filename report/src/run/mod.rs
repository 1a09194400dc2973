//! The reports of one run or one checked history.

pub mod cases;
mod client_name;
pub mod finding;
pub mod html;
pub mod terminal;
