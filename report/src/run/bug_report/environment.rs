//! The section that describes the server, and how it was configured and started.

use std::fs;
use std::path::{Path, PathBuf};

use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::run_files::transcript::Server;
use rashomon_search::hunt::summary::SuspectedBug;

use super::Example;
use super::page::Page;

/// The extensions of configuration files in a node's directory and in `inputs/`.
const CONFIGURATION_EXTENSIONS: [&str; 9] =
    ["cfg", "cnf", "conf", "config", "ini", "properties", "toml", "yaml", "yml"];
/// Maximum number of configuration files that are shown.
const MAX_FILES: usize = 4;
/// Maximum size of a configuration file that is shown, in bytes.
const MAX_FILE_BYTES: u64 = 256 << 10;

/// Returns a sentence that states the isolation level of the transactions and what set it, or
/// `None` if the run has no sign of one. The clients' choice overrides that of the server.
pub(super) fn describe_isolation(page: &Page, example: &Example<'_>) -> Option<String> {
    let sets_level = |text: &&str| {
        let text = text.to_ascii_lowercase().replace('-', "_");
        ["transaction_isolation", "tx_isolation", "isolation level"]
            .iter()
            .any(|it| text.contains(it))
    };
    let Server { setup, start, .. } = &example.server;
    if let Some(statement) = setup.iter().map(String::as_str).find(sets_level) {
        return Some(format!("The clients set the isolation level: {}.", page.code(statement)));
    }
    let files = configurations(example);
    let flags = start.iter().take(1).flat_map(|it| it.split_whitespace());
    if let Some(setting) = flags.chain(files.iter().flat_map(|it| it.1.lines())).find(sets_level) {
        let setting = page.code(setting.trim());
        return Some(format!("The server's configuration sets the isolation level: {setting}."));
    }
    // A level that nothing here sets may still come from a client program or another file.
    let required = example.results.plan.guarantees.isolation;
    let is_used = example.results.functions.iter().any(|it| it.f == "txn");
    required.filter(|_| is_used).map(|level| {
        format!(
            "No recorded setting changes the server's default isolation level, which the test \
             expects to be at least {}.",
            page.code(&level.to_string())
        )
    })
}

/// Returns the server's name and version, as Markdown.
pub(super) fn server_name(
    page: &Page,
    bug: &SuspectedBug,
    example: Option<&Example<'_>>,
) -> String {
    let versions = example.map_or(&[][..], |it| &it.server.versions);
    if !versions.is_empty() {
        return page.escape(&versions.join(", "));
    }
    let store = example.map_or(bug.setup.store.clone(), |it| it.results.plan.store_title());
    let has_checksums = example.is_some_and(|it| !it.binaries.is_empty());
    let remark = if has_checksums { "; see the checksums below" } else { "" };
    format!("{} (version not recorded{remark})", page.code(as_given(&store)))
}

pub(super) fn write(page: &mut Page, bug: &SuspectedBug, example: Option<&Example<'_>>) {
    page.heading(2, "Configuration");
    let store = example.map_or(&bug.setup.store, |it| &it.results.plan.store);
    page.paragraph(format!("Rashomon's store and settings: {}.", page.code(as_given(store))));
    let Some(example) = example else { return };
    if let Some(bug) = &example.results.plan.bug {
        page.paragraph(format!("The bug {} was enabled on purpose.", page.code(bug)));
    }
    if let Some(command) = example.server.start.first() {
        page.paragraph(match example.server.start.len() {
            1 => "The node was started with this command:",
            _ => "The first node was started with this command, and `server.json` has the others:",
        });
        page.fold_if_long("Start command", command, |page| page.block("sh", command));
    }
    if !example.server.setup.is_empty() {
        page.paragraph("Before the clients started, the cluster was prepared with:");
        page.block("text", &example.server.setup.join("\n"));
    }
    let mut shown: Vec<String> = Vec::new();
    for (name, text) in configurations(example) {
        if text.is_empty() {
            page.paragraph(format!("{} has no settings.", page.code(&name)));
        } else if !shown.contains(&text) {
            page.paragraph(format!("{}, without comments:", page.code(&name)));
            page.fold_if_long("Contents", &text, |page| page.block("text", &text));
            shown.push(text);
        }
    }
}

/// Returns the name of each configuration file of the run, and its contents without comments.
fn configurations(example: &Example<'_>) -> Vec<(String, String)> {
    let run = example.directory.path();
    let read = |file: PathBuf| {
        let text = fs::read_to_string(&file).ok()?;
        let is_setting = |line: &&str| !line.trim().is_empty() && !line.trim().starts_with('#');
        let name = file.strip_prefix(run).unwrap_or(&file).to_string_lossy().into_owned();
        Some((name, text.lines().filter(is_setting).collect::<Vec<_>>().join("\n")))
    };
    let directories = [example.directory.node("n1"), run.join("inputs")];
    directories
        .iter()
        .flat_map(|it| configuration_files(it))
        .take(MAX_FILES)
        .filter_map(read)
        .collect()
}

/// Returns the small configuration files in `directory`. Links are skipped, because they may lead
/// out of the run.
fn configuration_files(directory: &Path) -> Vec<PathBuf> {
    let is_shown = |path: &PathBuf| {
        let extension = path.extension().unwrap_or_default();
        CONFIGURATION_EXTENSIONS.iter().any(|it| extension == *it)
            && path.symlink_metadata().is_ok_and(|it| it.is_file() && it.len() <= MAX_FILE_BYTES)
    };
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(is_shown).collect();
    files.sort();
    files
}
