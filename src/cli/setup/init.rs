//! `rashomon init`: writes template files for testing your own store.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;
use rashomon_checker::internal::common::text::quote_path;
use rashomon_harness::internal::text::text_file;
use rashomon_systems::internal::store_file::containers::compose::starter::store_file_for_compose;

use crate::cli::{print, print_error};
use crate::exit::Exit;

/// The templates, as file name, description and contents.
const TEMPLATES: &[(&str, &str, &str)] = &[
    (
        "store.toml",
        "describes a store: how to start its nodes, and how clients connect to them",
        include_str!("../../../examples/your-store/store.toml"),
    ),
    (
        "client.py",
        "a client in Python, for stores that do not speak HTTP",
        include_str!("../../../examples/your-store/client.py"),
    ),
    ("client.js", "a client in JavaScript", include_str!("../../../examples/your-store/client.js")),
    (
        "store.py",
        "a small store in Python, for trying out the other templates",
        include_str!("../../../examples/your-store/store.py"),
    ),
    (
        "workload.py",
        "a workload in Python that generates operations for a lock service",
        include_str!("../../../examples/lock/workload.py"),
    ),
    (
        "model.py",
        "a model in Python that defines the legal results of lock operations",
        include_str!("../../../examples/lock/model.py"),
    ),
    (
        "lock_client.py",
        "a typed Python client for the lock service",
        include_str!("../../../examples/lock/lock_client.py"),
    ),
    ("workload.go", "the lock workload in Go", include_str!("../../../examples/lock/workload.go")),
    ("model.go", "the lock model in Go", include_str!("../../../examples/lock/model.go")),
    ("client.go", "the lock client in Go", include_str!("../../../examples/lock/client.go")),
    (
        "system.rs",
        "a Rust program that defines a store and tests it",
        include_str!("../../../examples/system.rs"),
    ),
];

/// Template name that selects the complete lock service example, [`LOCK_FILES`].
const LOCK_EXAMPLE: &str = "lock";
const LOCK_FILES: [(&str, &str, &str); 4] = [
    (
        "store.toml",
        "describes a lock service; run `rashomon test --store store.toml`",
        include_str!("../../../examples/lock/store.toml"),
    ),
    (
        "service.py",
        "the lock service, with leases and fencing tokens",
        include_str!("../../../examples/lock/service.py"),
    ),
    TEMPLATES[4],
    TEMPLATES[5],
];

/// Write template files for testing your own store
#[derive(Debug, Args)]
pub(crate) struct InitArguments {
    /// Templates to write: store.toml, store.py, client.py, client.js, client.go, lock_client.py,
    /// workload.py, workload.go, model.py, model.go, system.rs, or `lock` for a complete example.
    /// Prefix the name with a directory to write it there
    #[arg(value_name = "FILE", required_unless_present = "from")]
    files: Vec<PathBuf>,
    /// Write a store file for the services of this Compose file. FILE is then the store file's
    /// name, which is store.toml by default
    #[arg(long, value_name = "COMPOSE_FILE")]
    from: Option<PathBuf>,
}

pub(crate) fn run(arguments: &InitArguments) -> Exit {
    let result = match &arguments.from {
        Some(compose) => write_for_compose(compose, &arguments.files),
        None => write_templates(&arguments.files),
    };
    match result {
        Ok(()) => Exit::Valid,
        Err((error, hint)) => {
            print_error(&*anyhow!(error), hint);
            Exit::Usage
        }
    }
}

/// A message and an optional hint.
type Failure = (String, Option<&'static str>);

/// Writes a store file for the Compose file `compose`. `paths` may hold the store file's path.
fn write_for_compose(compose: &Path, paths: &[PathBuf]) -> Result<(), Failure> {
    let path = match paths {
        [] => Path::new("store.toml"),
        [path] if text_file::is_toml(&path.to_string_lossy()) => path,
        _ => {
            let hint = "give one name that ends with .toml, or none for store.toml";
            return Err(("`--from` writes only a store file".into(), Some(hint)));
        }
    };
    let (text, notes) = store_file_for_compose(compose, path).map_err(|error| (error, None))?;
    let summary = format!(
        "describes the services of {}; complete it, then run `rashomon test --store {}`",
        compose.display(),
        quote_path(path.display())
    );
    write_new(&[(path.to_owned(), &summary, &text)])?;
    for note in notes {
        print(format!("note: {note}\n"));
    }
    Ok(())
}

/// Writes the requested templates. Writes nothing if a name is unknown or a file exists.
fn write_templates(paths: &[PathBuf]) -> Result<(), Failure> {
    let mut files = Vec::new();
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let selected = match TEMPLATES.iter().find(|(known, ..)| *known == name) {
            Some(template) => std::slice::from_ref(template),
            None if name == LOCK_EXAMPLE => &LOCK_FILES,
            None => {
                let lock =
                    (LOCK_EXAMPLE, "a lock service with its store file, workload and model", "");
                let known = TEMPLATES
                    .iter()
                    .chain([&lock])
                    .map(|(name, summary, _)| format!("\n  {name:15} {summary}"));
                return Err((
                    format!(
                        "unknown template {}; the templates are{}",
                        path.display(),
                        known.collect::<String>()
                    ),
                    None,
                ));
            }
        };
        files.extend(
            selected
                .iter()
                .map(|&(name, summary, text)| (path.with_file_name(name), summary, text)),
        );
    }
    write_new(&files)
}

/// Writes `files`, given as path, description and contents. Writes nothing if one of them exists.
fn write_new(files: &[(PathBuf, &str, &str)]) -> Result<(), Failure> {
    if let Some((path, ..)) = files.iter().find(|(path, ..)| path.symlink_metadata().is_ok()) {
        return Err((
            format!("cannot write {}: File exists", path.display()),
            Some(
                "no files were written, because `init` never overwrites; remove the file, or choose another directory",
            ),
        ));
    }
    for (path, summary, text) in files {
        let file = OpenOptions::new().write(true).create_new(true).open(path);
        let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
        written.map_err(|error| (format!("cannot write {}: {error}", path.display()), None))?;
        print(format!("{}: {summary}\n", path.display()));
    }
    Ok(())
}
