//! Keeps a write that the confinement of a node has denied from counting against the store.

use rashomon_checker::verdict::{Finding, FindingKind};
use rashomon_nemesis::hosts;

/// The number of lines at the end of a crash's details that may state its cause.
const LAST_LINES: usize = 3;
/// The words with which C, Java and SQLite report a write that Landlock has denied, in lower case.
const DENIALS: [&str; 4] = [
    "permission denied",
    "accessdeniedexception",
    "unable to open database file",
    "readonly database",
];

/// Returns the rule that a confined node has broken, if `text` reports a denied write.
pub(super) fn broken_rule(text: &str) -> Option<&'static str> {
    let text = text.to_lowercase();
    if hosts::has_namespaces() {
        text.contains("read-only file system").then_some(
            "confined nodes can write only to their own directories; a store file can add directories \
             with `private_directories` (docs/your-store.md#confinement)",
        )
    } else {
        DENIALS.iter().any(|words| text.contains(words)).then_some(
            "without namespaces, a confined node can write only to its data directory, $TMPDIR and its \
             view of the working directory (docs/without-namespaces.md#what-protects-the-machine)",
        )
    }
}

/// Makes a confined node's failure fail the run instead, if a denied write has caused it.
pub(super) fn attribute_to_confinement(finding: &mut Finding) {
    if finding.waived || !matches!(finding.kind, FindingKind::Crash | FindingKind::LogPattern) {
        return;
    }
    let in_log = finding.details.iter().rev().take(LAST_LINES).find_map(|line| broken_rule(line));
    if let Some(rule) = in_log.or_else(|| broken_rule(&finding.message)) {
        finding.kind = FindingKind::RunFailed;
        finding.message += &format!("; {rule}");
    }
}
