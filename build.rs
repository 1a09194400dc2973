//! Passes the commit that is being built to the binary, which records it in the files that it writes.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// The length of an abbreviated commit hash.
const DIGITS: usize = 7;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = packaged_commit().or_else(checked_out_commit);
    let suffix = commit.as_ref().and_then(|it| it.get(..DIGITS)).map(|it| format!("+{it}"));
    let version = env::var("CARGO_PKG_VERSION").expect("cargo sets the version");
    println!("cargo::rustc-env=RASHOMON_VERSION={version}{}", suffix.unwrap_or_default());
}

/// Reads the commit that `cargo package` stores in a `.crate` file.
fn packaged_commit() -> Option<String> {
    let info = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(info.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned())
}

/// Asks git, unless the source has merely been copied into another project's repository.
fn checked_out_commit() -> Option<String> {
    Path::new(".git").exists().then_some(())?;
    let reflog = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    // A missing file would rebuild the binary every time.
    if Path::new(&reflog).exists() {
        println!("cargo::rerun-if-changed={reflog}");
    }
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
