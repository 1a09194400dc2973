//! Checks the log entries that the nodes apply, while they apply them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::{self, Write};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::Node;
use tracing::Level;

use super::context::NodeContext;
use super::lock;

/// The number of positions whose digests are kept. The lowest are forgotten first.
const POSITIONS_MAX: usize = 100_000;
/// The number of bytes of a digest that a violation shows.
const SHOWN_BYTES_MAX: usize = 160;
/// The target of the log line about a violation.
const LOG_TARGET: &str = "rashomon::applied";

/// Receives the log entries that one node applies, from [`Setup::applied_log`](super::Setup::applied_log).
/// Any thread of the node can use it.
#[derive(Clone)]
pub struct AppliedLog {
    node: Arc<NodeContext>,
}

impl AppliedLog {
    pub(super) fn new(node: Arc<NodeContext>) -> Self {
        AppliedLog { node }
    }

    /// Reports that the node has applied its log up to `position`. `digest` is the entry there, or the
    /// state after it, or any part of either.
    ///
    /// It is a violation if a node reports a lower position than before without a restart, or if two
    /// reports of one position have different digests. Positions may be skipped or repeated.
    pub fn record(&self, position: u64, digest: impl Hash + fmt::Debug) {
        let mut hasher = DefaultHasher::new();
        digest.hash(&mut hasher);
        // A process would have ended at its first panic.
        if !self.node.is_killed() && self.node.crash().is_none() {
            self.check(position, hasher.finish(), &digest);
        }
    }

    fn check(&self, position: u64, hash: u64, digest: &dyn fmt::Debug) {
        let NodeContext { node, machine, .. } = &*self.node;
        let previous = lock(&self.node.applied).replace(position);
        let mut entries = lock(&machine.applied.0);
        if entries.has_violation {
            return;
        }
        let (name, message) = match (previous, entries.first_reports.entry(position)) {
            (Some(previous), _) if position < previous => (
                "position-went-back",
                format!("{node} applied position {position} after {previous}, without a restart"),
            ),
            (_, Entry::Occupied(first)) if first.get().hash != hash => {
                let Report { node: other, text, time, .. } = first.get();
                let own = shown(digest);
                let theirs = if own == *text { "one that begins alike" } else { text };
                (
                    "applied-entries-differ",
                    format!(
                        "{node} has {own} at position {position}, but {other} had {theirs} there ({time})"
                    ),
                )
            }
            (_, Entry::Occupied(_)) => return,
            (_, Entry::Vacant(vacant)) => {
                let time = machine.log.time_label();
                vacant.insert(Report { node: *node, hash, text: shown(digest), time });
                if entries.first_reports.len() > POSITIONS_MAX {
                    entries.first_reports.pop_first();
                }
                return;
            }
        };
        // Every later entry may differ as a consequence.
        entries.has_violation = true;
        drop(entries);
        machine.log.write(Level::WARN, format_args!("{LOG_TARGET}: {message}"));
        self.node.set_failure(Finding::new(FindingKind::Invariant, message).named(name));
    }
}

impl fmt::Debug for AppliedLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppliedLog").field("node", &self.node.node).finish_non_exhaustive()
    }
}

/// What the nodes of a cluster have reported.
#[derive(Debug, Default)]
pub(super) struct AppliedEntries(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    /// The first report of each position.
    first_reports: BTreeMap<u64, Report>,
    has_violation: bool,
}

#[derive(Debug)]
struct Report {
    node: Node,
    hash: u64,
    /// The beginning of the digest's text.
    text: String,
    /// The time, as in the node's log.
    time: String,
}

/// Returns the beginning of the text of `digest`, without formatting the rest.
fn shown(digest: &dyn fmt::Debug) -> String {
    struct Limited(String);

    impl Write for Limited {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            for character in text.chars() {
                if self.0.len() >= SHOWN_BYTES_MAX {
                    return Err(fmt::Error);
                }
                self.0.push(if character == '\n' { ' ' } else { character });
            }
            Ok(())
        }
    }

    let mut text = Limited(String::new());
    let is_whole = write!(text, "{digest:?}").is_ok();
    if is_whole { text.0 } else { text.0 + "…" }
}
