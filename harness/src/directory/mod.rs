//! The directory of a run: its name, and the names of its files.

pub mod run_dir;
pub mod store_name;
