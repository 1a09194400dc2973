//! The manual's Rust code, and the tests of a binary that has `virtual_std!`, as its example does.

extern crate rashomon_campaign as rashomon;

#[path = "../../../examples/guide/tests/built_in.rs"]
mod built_in_model;
mod example;
#[path = "../../../examples/guide/tests/first.rs"]
mod own_model;
#[rustfmt::skip]
mod snippets;
mod surroundings;
#[cfg(all(
    target_os = "linux",
    target_env = "gnu",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod virtual_std;

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use rashomon::prelude::*;

/// Runs `test`, and returns the message of its panic.
fn failure<E: Embedded>(test: Test<E>) -> String {
    let out = tempfile::tempdir().unwrap();
    let test = test.options(&format!("--out '{}'", out.path().display()));
    let panic = catch_unwind(AssertUnwindSafe(|| test.run())).expect_err("the test fails");
    *panic.downcast().expect("a message")
}

#[test]
fn every_rust_block_of_the_manual_is_compiled() {
    let without_spaces = |text: &str| text.split_whitespace().collect::<String>();
    let compiled = without_spaces(concat!(
        include_str!("snippets.rs"),
        include_str!("../../../examples/guide/tests/built_in.rs"),
        include_str!("../../../examples/guide/tests/first.rs"),
        include_str!("../../../examples/quorum/forgetful.rs"),
        include_str!("../../../examples/quorum/test.rs"),
    ));
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut pages: Vec<PathBuf> =
        fs::read_dir(root.join("docs")).unwrap().map(|entry| entry.unwrap().path()).collect();
    pages.retain(|page| page.extension().is_some_and(|extension| extension == "md"));
    pages.extend(["README.md", "checker/README.md"].map(|page| root.join(page)));
    let mut blocks = 0;
    for page in pages {
        for rest in fs::read_to_string(&page).unwrap().split("```rust\n").skip(1) {
            let (block, _) = rest.split_once("```").expect("the block ends");
            assert!(
                compiled.contains(&without_spaces(block)),
                "copy this block of {} to snippets.rs:\n{block}",
                page.display()
            );
            blocks += 1;
        }
    }
    assert!(blocks >= 15, "only {blocks} blocks were found");
}
