//! Tests that no model, guarantee or isolation level ignores its input.
//!
//! Each test generates small valid histories, changes one thing in them, and compares the verdict
//! with a brute-force oracle. `cargo test mutation:: -- --nocapture` prints the detection rates.

mod collections;
mod detection;
mod equivalence;
mod etcd;
mod etcd_reports;
mod files;
mod guarantees;
mod hints;
mod logs;
mod mutants;
mod objects;
mod recording;
mod subjects;
