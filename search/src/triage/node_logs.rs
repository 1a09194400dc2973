//! Reads the nodes' logs for the lines that may identify a finding.

use std::collections::{BTreeMap, HashSet};
use std::fs;

use parking_lot::{Mutex, MutexGuard};
use rashomon_harness::internal::logs::severity;
use rashomon_harness::internal::logs::templates::{Hash, hash_of_template, message, template};
use rashomon_harness::internal::run_files::logs;
use rashomon_harness::run::run_dir::RunDir;

use super::identity::Identity;

/// Number of templates that are kept of one log.
const TEMPLATES_MAX: usize = 2_000;
/// Number of bytes that a [`LogWatch`] reads again, so that it sees a panic with its frames.
const OVERLAP_BYTES: u64 = 16 << 10;

/// Returns whether `line` is a warning or an error.
pub(super) fn is_warning(line: &str) -> bool {
    severity::mentions_problem(&message(line))
}

/// Returns the lines of every node's log.
pub(super) fn all_lines(run: &RunDir) -> impl Iterator<Item = String> + '_ {
    logs::nodes(run).into_iter().flat_map(|node| logs::last_lines(run, &node, 0))
}

/// Returns the first line with each template in the logs of `run`. Indented lines, such as the
/// frames of a stack trace, are skipped.
pub(super) fn distinct_lines(run: &RunDir) -> Vec<(Hash, String)> {
    let (mut seen, mut distinct) = (HashSet::new(), Vec::new());
    for node in logs::nodes(run) {
        let lines = logs::last_lines(run, &node, 0).filter(|line| !line.starts_with([' ', '\t']));
        let new = lines.filter_map(|line| {
            let template = template(&line);
            let is_new = !template.is_empty() && seen.insert(template.clone());
            is_new.then(|| (hash_of_template(&template), line))
        });
        distinct.extend(new.take(TEMPLATES_MAX));
    }
    distinct
}

/// The templates that valid runs have logged, for each store. A run's evidence omits them, which
/// keeps a campaign's log small.
#[derive(Debug, Default)]
pub struct Ordinary(Mutex<BTreeMap<String, HashSet<Hash>>>);

impl Ordinary {
    /// Returns a copy, which learns nothing from the original, and teaches it nothing.
    pub(crate) fn snapshot(&self) -> Self {
        Ordinary(Mutex::new(self.lock().clone()))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<String, HashSet<Hash>>> {
        self.0.lock()
    }
}

/// Follows the logs of a run in progress, looking for the evidence of a finding.
#[derive(Debug)]
pub(crate) struct LogWatch<'a> {
    identity: &'a Identity,
    /// The length of each node's log when it was last read.
    lengths: BTreeMap<String, u64>,
}

impl<'a> LogWatch<'a> {
    /// Prepares to look for the log lines of `identity`.
    pub(crate) fn new(identity: &'a Identity) -> Self {
        LogWatch { identity, lengths: BTreeMap::new() }
    }

    /// Returns whether the evidence is among the lines that were logged since the last call.
    pub(crate) fn has_seen(&mut self, run: &RunDir) -> bool {
        logs::nodes(run).into_iter().any(|node| {
            let length =
                fs::metadata(run.node(&node).join("log")).map_or(0, |metadata| metadata.len());
            let read = self.lengths.insert(node.clone(), length).unwrap_or(0);
            let lines = || logs::last_lines(run, &node, read.saturating_sub(OVERLAP_BYTES));
            length != read && self.identity.appears_in(&Vec::from_iter(lines()))
        })
    }
}
