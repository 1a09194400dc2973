//! Decides whether a power loss took effect, and reports the files that it could not affect.
//!
//! A power loss takes effect on a node only if the node has written a file that the fault covers,
//! and if the loss could be simulated. The exception is a store without any files, for which a
//! power loss is the same as a kill.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::system::Applied;
use rashomon_harness::system::Ended;
use rashomon_nemesis::internal::inject::hosts::Hosts;
use rashomon_nemesis::internal::inject::hosts::written_files::WrittenFiles;
use rashomon_nemesis::{Action, Node, Shutdown};
use sha2::{Digest, Sha256};

/// Maximum number of files that are listed in the history entry of one power loss.
const MAX_DROPPED_FILES_LISTED: usize = 8;
/// Maximum number of directories that are listed in a finding.
const MAX_DIRECTORIES_LISTED: usize = 6;

#[derive(Debug, Default)]
pub(crate) struct PowerLossEvidence {
    nodes: BTreeMap<Node, WrittenFiles>,
    /// The nodes that were running before the current action.
    running: BTreeSet<Node>,
    /// What was observed of each active power loss, by its fault's ID.
    active: BTreeMap<u64, Ended>,
    /// Whether a finding has reported that all data is outside the data directory.
    has_missed_data: bool,
    /// Whether a power loss has discarded data from before the workload.
    has_discarded_early_data: bool,
    /// A warning about files that a power loss did not cover, or about a lack of files.
    pub(crate) warning: Option<String>,
}

impl PowerLossEvidence {
    pub(crate) fn watch(&mut self, node: Node, files: WrittenFiles) {
        self.nodes.insert(node, files);
    }

    pub(crate) fn begin_work(&mut self, hosts: &Hosts, node: Node) {
        self.nodes.get_mut(&node).into_iter().for_each(|files| files.begin_work(hosts));
    }

    pub(crate) fn on_start(&mut self, node: Node) {
        self.nodes.get_mut(&node).into_iter().for_each(WrittenFiles::on_start);
    }

    pub(crate) fn update(&mut self, hosts: &Hosts) {
        self.nodes.values_mut().for_each(|files| files.update(hosts));
    }

    /// Observes the files of the `running` nodes if `action` is a shutdown. Afterwards, a node's
    /// mappings are gone, its disk may be unreadable, and its next start may write files.
    pub(crate) fn before_action(
        &mut self,
        hosts: &Hosts,
        action: &Action,
        running: BTreeSet<Node>,
    ) {
        if matches!(action, Action::Shutdown(..)) {
            let nodes = self.nodes.iter_mut().filter(|(node, _)| running.contains(node));
            nodes.for_each(|(_, files)| files.update_all(hosts));
        }
        self.running = running;
    }

    /// Corrects `applied` with what was observed of a power loss that `action` injected or healed.
    /// Returns the findings about it.
    pub(crate) fn after_action(
        &mut self,
        hosts: &Hosts,
        action: &Action,
        fault: Option<u64>,
        applied: &mut Applied,
    ) -> Vec<Finding> {
        for ended in &mut applied.ended {
            if let Some(loss) = self.active.remove(&ended.fault) {
                let Ended { took_effect, observed, discarded_nothing, .. } = loss;
                ended.discarded_nothing = discarded_nothing;
                ended.took_effect &= took_effect;
                ended.observed += &observed;
                // A power loss without effect was described when it was injected.
                if took_effect && !applied.observed.is_empty() {
                    applied.observed += &observed;
                }
            }
        }
        let Action::Shutdown(Shutdown::PowerLoss, nodes) = action else { return Vec::new() };
        let (mut findings, mut dropped, mut observed) = (Vec::new(), Vec::new(), String::new());
        let (mut took_effect, mut is_simulated) = (false, false);
        let mut discards_early_data = false;
        let nodes = nodes & &self.running;
        let has_files = |files: &WrittenFiles| {
            files.has_written_covered_file() || !files.uncovered().is_empty()
        };
        let is_in_memory = !self.nodes.values().any(has_files);
        for node in &nodes {
            let loss = hosts.supervisors().get(node).and_then(|it| it.take_losses().pop());
            dropped.extend(loss.iter().flat_map(|it| &it.dropped).map(|it| format!("{node} {it}")));
            if let Some(reason) = loss.as_ref().and_then(|loss| loss.unmodelled.first()) {
                findings.push(unmodelled_finding(*node, reason));
                observed += &format!("; the power loss of {node} could not be simulated");
            } else if loss.as_ref().is_some_and(|loss| loss.has_dropped_early_data) {
                (took_effect, discards_early_data) = (true, true);
            } else if is_in_memory {
                took_effect = true;
                observed += &format!("; {node} was only killed, because it had written no files");
            } else if self.nodes.get(node).is_none_or(WrittenFiles::has_written_covered_file) {
                took_effect = true;
                is_simulated |= loss.is_some();
            } else {
                observed += &format!("; {node} had written no data to its data directory");
            }
        }
        let Some(fault) = fault.filter(|_| applied.took_effect) else { return findings };
        let discarded_nothing = dropped.is_empty() && is_simulated;
        if !dropped.is_empty() {
            let files = list(dropped, MAX_DROPPED_FILES_LISTED, "; ");
            observed += &format!("; unsynced data that was discarded: {files}");
        } else if is_simulated {
            observed += "; the power loss discarded no data";
        }
        if discards_early_data {
            self.has_discarded_early_data = true;
            observed += "; some of it had been unsynced since before the workload";
        }
        if !took_effect {
            applied.took_effect = false;
            applied.observed += &observed;
        }
        self.active.insert(fault, Ended { fault, took_effect, observed, discarded_nothing });
        findings.extend(self.report_missed_files(&nodes));
        findings
    }

    /// Records a warning if `nodes` wrote files that a power loss does not cover, or if no node
    /// wrote any that it does. Returns a finding if both are true: then the store keeps its data
    /// elsewhere, and its durability cannot be tested.
    fn report_missed_files(&mut self, nodes: &BTreeSet<Node>) -> Option<Finding> {
        let is_any_covered = self.has_discarded_early_data
            || self.nodes.values().any(WrittenFiles::has_written_covered_file);
        let affected = self.nodes.iter().filter(|(node, _)| nodes.contains(node));
        let uncovered: BTreeSet<_> = affected.flat_map(|(_, files)| files.uncovered()).collect();
        let is_all_covered = uncovered.is_empty();
        let files = list(describe_by_directory(uncovered), MAX_DIRECTORIES_LISTED, ", ");
        let nodes = nodes.iter().map(Node::to_string).collect::<Vec<_>>().join(", ");
        let remedy = "keep the store's data in `{data}` or a volume, or list its directory in \
                      `private_directories`";
        if !is_any_covered && !is_all_covered {
            let message = format!(
                "the power loss of {nodes} could discard nothing, because all data was written \
                 outside the data directory: {files}; {remedy}"
            );
            let finding = Finding::new(FindingKind::NoEffectiveFault, message).named("power-loss");
            return (!std::mem::replace(&mut self.has_missed_data, true)).then_some(finding);
        }
        // A later power loss has seen more of the run, so its warning replaces an earlier one.
        if !is_all_covered {
            self.warning = Some(format!(
                "the power loss of {nodes} did not cover files that were written outside the data \
                 directory: {files}; if they must be durable, {remedy}"
            ));
        } else if !is_any_covered {
            self.warning = Some(format!(
                "the power loss of {nodes} was only a kill, so durability was not tested: no files \
                 had been written to the data directory since the workload began"
            ));
        }
        None
    }
}

/// Returns the seed that decides which data `node` loses. For a node with one of `names`, it depends
/// only on that name, because the node's number changes with the order of the store's file. A replica
/// such as `db-2` has the seed of n2.
pub(super) fn seed_of(node: Node, names: &[String], run_seed: u64) -> u64 {
    let named = (1..).map(Node).zip(names).find(|(other, _)| *other == node);
    let number = named.map_or(node.0, |(_, name)| {
        let stem = name.trim_end_matches(|last: char| last.is_ascii_digit());
        let digest = Sha256::digest(name.as_bytes());
        name[stem.len()..].parse().unwrap_or(u16::from_le_bytes([digest[0], digest[1]]))
    });
    run_seed ^ u64::from(number) << 24
}

fn unmodelled_finding(node: Node, reason: &str) -> Finding {
    let message = format!(
        "the power loss of {node} could not be simulated, so nothing was discarded ({reason}); run \
         as root, which gives each node a real disk"
    );
    Finding::new(FindingKind::Undecided, message).named("power-loss")
}

/// Names up to three of `files` in each directory, so that one large directory cannot hide others.
fn describe_by_directory(files: BTreeSet<&PathBuf>) -> Vec<String> {
    let mut directories: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for file in files {
        let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
        directories.entry(file.parent().unwrap_or(file)).or_default().push(name);
    }
    let describe = |(directory, mut names): (&Path, Vec<String>)| {
        let first = directory.join(names.remove(0)).display().to_string();
        if names.is_empty() { first } else { format!("{first} (and {})", list(names, 2, ", ")) }
    };
    directories.into_iter().map(describe).collect()
}

/// Joins the first `limit` of `files`, and counts the rest.
fn list(mut files: Vec<String>, limit: usize, separator: &str) -> String {
    let more = files.len().saturating_sub(limit);
    files.truncate(limit);
    files.extend((more > 0).then(|| format!("{more} more")));
    files.join(separator)
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn the_seed_of_a_named_node_follows_its_name() {
        let seed = |number, names: &str| {
            seed_of(Node(number), &Vec::from_iter(names.split_whitespace().map(String::from)), 7)
        };
        assert_eq!(seed(1, "redis worker"), seed(3, "new worker redis"));
        assert_ne!(seed(1, "redis worker"), seed(2, "redis worker"));
        assert_eq!(seed(3, "api db-1 db-2"), seed(2, ""));
        assert_eq!(seed(2, ""), 7 ^ 2 << 24);
    }
}
