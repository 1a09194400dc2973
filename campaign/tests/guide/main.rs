//! The tests of a binary that has `virtual_std!`, as the guide's example does.

extern crate rashomon_campaign as rashomon;

mod example;
#[cfg(all(
    target_os = "linux",
    target_env = "gnu",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod virtual_std;

use std::panic::{AssertUnwindSafe, catch_unwind};

use rashomon::prelude::*;

/// Runs `test`, and returns the message of its panic.
fn failure<E: Embedded>(test: Test<E>) -> String {
    let out = tempfile::tempdir().unwrap();
    let test = test.options(&format!("--out '{}'", out.path().display()));
    let panic = catch_unwind(AssertUnwindSafe(|| test.run())).expect_err("the test fails");
    *panic.downcast().expect("a message")
}
