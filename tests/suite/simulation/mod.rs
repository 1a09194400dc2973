//! Tests of simulated runs, of the built-in stores and of the examples.

mod background;
mod determinism;
mod own_system;
mod primary_backup;
mod sim;
mod tokens;
