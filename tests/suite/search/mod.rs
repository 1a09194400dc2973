//! Tests of the commands that execute many runs.

mod calibration;
mod compare;
mod compare_oracles;
mod compare_resume;
mod directories;
mod failed_tests;
mod findings;
mod hunt;
mod kinds;
mod one_summary;
mod reuse;
