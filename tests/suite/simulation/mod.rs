//! Tests of simulated runs, of the built-in stores and of the examples.

mod determinism;
mod primary_backup;
mod sim;
mod tokens;
