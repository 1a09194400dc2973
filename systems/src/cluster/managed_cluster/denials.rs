//! Makes a write that the confinement of a node has denied an error of the setup, not of the store.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use parking_lot::Mutex;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::run_files::redaction::reveal_words;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::loopback::sandbox::{
    files_directory, has_namespaces,
};
use regex::{Regex, RegexBuilder};
use rustix::fs::Access;

use crate::cluster::monitor::log::LogCursor;

/// The number of lines at the end of a crash's details that may state its cause.
const LAST_LINES: usize = 3;
/// The words with which C, Java and SQLite report a write that Landlock has denied.
const LANDLOCK_DENIALS: &str =
    "permission denied|accessdeniedexception|unable to open database file|readonly database";
/// The directories of the kernel's settings, which servers try to tune, and can do without.
const KERNEL_DIRECTORIES: [&str; 2] = ["/proc", "/sys"];

/// Matches the report of a denied write.
static DENIAL: LazyLock<Regex> = LazyLock::new(|| {
    let words = if has_namespaces() { "read-only file system" } else { LANDLOCK_DENIALS };
    let pattern = RegexBuilder::new(words).unicode(false).case_insensitive(true).build();
    pattern.expect("the pattern is valid")
});

/// Returns the rule that a confined node has broken, if `text` reports a denied write.
pub(super) fn broken_rule(text: &str) -> Option<&'static str> {
    DENIAL.is_match(text).then(rule)
}

fn rule() -> &'static str {
    if has_namespaces() {
        "a confined node cannot write there. Keep the file in `{data}` or `$TMPDIR`, list its directory \
         in the store file's `private_directories`, or let nodes change your files with \
         `confine = false` or --no-confine (docs/store-file.md#confinement)"
    } else {
        "without namespaces, a confined node cannot write there. Keep the file in `{data}` or \
         `$TMPDIR`, or let nodes change your files with `confine = false` or --no-confine \
         (docs/without-namespaces.md#what-protects-the-machine)"
    }
}

/// Makes a confined node's failure fail the run instead, if a denied write has caused it.
pub(super) fn attribute_to_confinement(finding: &mut Finding) {
    if finding.waived || !matches!(finding.kind, FindingKind::Crash | FindingKind::LogPattern) {
        return;
    }
    let in_log = finding.details.iter().rev().take(LAST_LINES).find(|line| DENIAL.is_match(line));
    if let Some(line) = in_log.filter(|line| !finding.message.contains(line.trim())) {
        finding.message += &format!(": {}", line.trim());
    }
    if let Some(rule) = broken_rule(&finding.message) {
        finding.kind = FindingKind::RunFailed;
        finding.message += &format!("; {rule}");
    }
}

/// Describes the first write that `output` reports as denied, and that would have succeeded without
/// confinement. Relative paths start at `directory`.
pub(super) fn describe_denied_write(output: &str, directory: &Path) -> Option<String> {
    if !DENIAL.is_match(output) {
        return None;
    }
    let line = output.lines().find(|line| {
        let words = line.split(|c: char| c.is_whitespace() || "'\"`‘’:,;=()[]{}".contains(c));
        DENIAL.is_match(line) && words.into_iter().any(|word| is_protected(word, directory))
    })?;
    Some(format!("{}; {}", line.trim(), rule()))
}

/// Returns whether `word` is a path that only confinement keeps a node from writing.
fn is_protected(word: &str, directory: &Path) -> bool {
    let path = directory.join(word);
    let Some(existing) = path.ancestors().find(|ancestor| ancestor.exists()) else { return false };
    // Any word could be a new file in the working directory, and the target of a request one in `/`.
    let is_path = match word.starts_with('/') {
        true => has_namespaces() || existing.parent().is_some(),
        false => word.contains(['.', '/']) && existing != directory,
    };
    // A fault may make a node's own disk read-only.
    let mut others = KERNEL_DIRECTORIES.into_iter().map(PathBuf::from).chain([files_directory()]);
    is_path
        && !others.any(|other| path.starts_with(other))
        && rustix::fs::access(existing, Access::WRITE_OK).is_ok()
}

/// Searches the logs of confined nodes for denied writes. A node that carries on after one may lose
/// data or fail requests, which would look like its bug.
#[derive(Debug, Default)]
pub(super) struct DeniedWrites(Mutex<Vec<WatchedLog>>);

#[derive(Debug)]
struct WatchedLog {
    node: Node,
    path: PathBuf,
    working_directory: PathBuf,
    cursor: LogCursor,
    has_denial: bool,
}

impl DeniedWrites {
    pub(super) fn watch(&mut self, node: Node, log: &Path, working_directory: &Path) {
        let (path, working_directory) = (log.to_owned(), working_directory.to_owned());
        let cursor = LogCursor::default();
        let watched = WatchedLog { node, path, working_directory, cursor, has_denial: false };
        self.0.get_mut().push(watched);
    }

    /// Returns a finding that fails the run, if a node has logged a denied write since the last call.
    pub(super) fn check(&self) -> Option<Finding> {
        let mut first = None;
        for log in self.0.lock().iter_mut() {
            for (_, text) in log.cursor.read_new(&log.path) {
                let text = reveal_words(text);
                let text = String::from_utf8_lossy(&text);
                if let Some(denial) = describe_denied_write(&text, &log.working_directory) {
                    log.has_denial = true;
                    first.get_or_insert(format!("{} was denied a write: {denial}", log.node));
                }
            }
        }
        first.map(|message| Finding::new(FindingKind::RunFailed, message))
    }

    /// Returns whether any node was denied a write.
    pub(super) fn has_any(&self) -> bool {
        self.0.lock().iter().any(|log| log.has_denial)
    }
}
