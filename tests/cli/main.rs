//! The end-to-end tests that plain `cargo test` runs: what every user of the `rashomon` binary
//! meets first. The others are in `tests/suite/`.

mod commands {
    mod cluster;
    mod live_runs;
    mod run_index;
    mod usage;
}
mod docs;
mod histories;
mod report {
    mod directories;
}
mod search {
    mod campaign;
    mod walk;
    mod zoo;
}
#[allow(dead_code, reason = "tests/suite/ uses the rest")]
#[path = "../support/mod.rs"]
mod support;
