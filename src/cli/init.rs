//! `rashomon init`: writes a file to begin with, for a store of one's own.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::PathBuf;

use clap::Args;

use super::{complain, print_text};
use crate::exit::Exit;

/// What can be written: the name of the file, what it is, and its text.
const STARTS: &[(&str, &str, &str)] = &[
    (
        "store.toml",
        "describes a store: how its nodes are started, and how clients speak to it",
        include_str!("../../examples/your-store/store.toml"),
    ),
    (
        "client.py",
        "a client in Python, for stores that do not speak HTTP",
        include_str!("../../examples/your-store/client.py"),
    ),
    ("client.js", "the same in JavaScript", include_str!("../../examples/your-store/client.js")),
    (
        "store.py",
        "a small store in Python, to try the others with",
        include_str!("../../examples/your-store/store.py"),
    ),
    (
        "workload.py",
        "a workload in Python: it generates the operations of a lock service",
        include_str!("../../examples/lock/workload.py"),
    ),
    (
        "model.py",
        "a model in Python: it says which results of those are legal",
        include_str!("../../examples/lock/model.py"),
    ),
    (
        "lock_client.py",
        "a typed client in Python for those operations",
        include_str!("../../examples/lock/lock_client.py"),
    ),
    ("workload.go", "the workload in Go", include_str!("../../examples/lock/workload.go")),
    ("model.go", "the model in Go", include_str!("../../examples/lock/model.go")),
    ("client.go", "the client in Go", include_str!("../../examples/lock/client.go")),
    (
        "system.rs",
        "a system in Rust, tested by a program of your own",
        include_str!("../../examples/system.rs"),
    ),
];

/// The name that stands for a whole example, and its files.
const LOCK: &str = "lock";
const LOCK_FILES: [(&str, &str, &str); 4] = [
    (
        "store.toml",
        "describes a lock service; run `rashomon test --store store.toml`",
        include_str!("../../examples/lock/store.toml"),
    ),
    (
        "service.py",
        "that service, with leases and fencing tokens",
        include_str!("../../examples/lock/service.py"),
    ),
    STARTS[4],
    STARTS[5],
];

/// Write files to begin with: store.toml, a client, a workload, a model, or lock for a whole example
#[derive(Debug, Args)]
pub(super) struct InitArguments {
    /// store.toml, store.py, client.py, client.js, client.go, lock_client.py, workload.py, workload.go, model.py,
    /// model.go, system.rs or lock; a directory may stand before the name
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
}

pub(super) fn run(arguments: &InitArguments) -> Exit {
    match write(&arguments.files) {
        Ok(()) => Exit::Valid,
        Err((error, hint)) => {
            complain(&*Box::<dyn std::error::Error>::from(error), hint);
            Exit::Usage
        }
    }
}

/// Writes all files, or none if a name is unknown or a file exists. An error has a message and a hint.
fn write(paths: &[PathBuf]) -> Result<(), (String, Option<&'static str>)> {
    let mut files = Vec::new();
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let chosen = match STARTS.iter().find(|(known, ..)| *known == name) {
            Some(start) => std::slice::from_ref(start),
            None if name == LOCK => &LOCK_FILES,
            None => {
                let lock = (LOCK, "a lock service with its store file, workload and model", "");
                let known = STARTS
                    .iter()
                    .chain([&lock])
                    .map(|(name, summary, _)| format!("\n  {name:15} {summary}"));
                return Err((
                    format!(
                        "{} cannot be written; there are{}",
                        path.display(),
                        known.collect::<String>()
                    ),
                    None,
                ));
            }
        };
        files.extend(
            chosen.iter().map(|(name, summary, text)| (path.with_file_name(name), summary, text)),
        );
    }
    if let Some((path, ..)) = files.iter().find(|(path, ..)| path.symlink_metadata().is_ok()) {
        return Err((
            format!("cannot write {}: File exists", path.display()),
            Some("nothing is overwritten"),
        ));
    }
    for (path, summary, text) in files {
        let file = OpenOptions::new().write(true).create_new(true).open(&path);
        let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
        written.map_err(|error| (format!("cannot write {}: {error}", path.display()), None))?;
        print_text(&format!("{}: {summary}\n", path.display()));
    }
    Ok(())
}
