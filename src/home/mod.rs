//! The home page of a directory of runs: its index, its web server and its static export.

pub mod index;
pub mod server;
pub mod site;
