//! Lets the tests, with or without the database clients, reuse what
//! `cargo run --no-default-features` has compiled.
//!
//! Cargo compiles a crate again, with everything that depends on it, if its features differ. This
//! crate has no code: as a default member of the workspace, it turns on the same features of the
//! shared dependencies in every build. Nothing depends on it, so it does not affect `cargo install`
//! or the published crates.
