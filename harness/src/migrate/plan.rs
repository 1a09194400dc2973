//! `plan.toml`, and the plan inside other files.

use std::path::Path;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::verdict::Guarantees;
use serde::Deserialize;
use serde_json::{Value, json};

use super::is_unnumbered;
use super::verbs::upgrade_schedule;
use super::{JsonObject, change_text};
use crate::directory::run_dir::RunDir;

/// Converts a plan to the current format.
pub(crate) fn upgrade(plan: &mut Value) {
    upgrade_format_1(plan);
    change_text(plan.pointer_mut("/faults/given"), upgrade_schedule);
}

/// Converts a plan of format 1, which has a schedule but neither faults nor guarantees.
fn upgrade_format_1(plan: &mut Value) {
    let is_current =
        |plan: &JsonObject| plan.contains_key("faults") || plan.contains_key("guarantees");
    let Some(plan) = plan.as_object_mut().filter(|plan| !is_current(plan)) else { return };
    let Some(schedule) = plan.remove("schedule") else { return };
    // The schedule lists every fault step, so the fields that it was generated from are redundant.
    plan.remove("nemesis");
    plan.remove("mixture");
    plan.insert("faults".into(), json!({ "given": schedule }));

    let store = plan.get("store").and_then(Value::as_str).unwrap_or_default();
    let claimed =
        first_release_guarantees(store, plan.get("nodes").and_then(Value::as_u64).unwrap_or(1));
    let requested = plan.remove("contract").or_else(|| local_reads_guarantees(plan));
    plan.insert("expected".into(), requested.is_some().into());
    let guarantees = match requested {
        None => json!(claimed),
        Some(requested) => Guarantees::deserialize(&requested).map_or(requested, |requested| {
            json!(Guarantees { clocks: claimed.clocks, ..requested })
        }),
    };
    plan.insert("guarantees".into(), guarantees);
    move_settings_into_store(plan);
}

/// Returns linearizability if the plan is for Raft with local reads. The first release checked that
/// configuration for linearizability, although the current `raft:reads=local` does not claim it.
pub(super) fn local_reads_guarantees(plan: &JsonObject) -> Option<Value> {
    (plan.get("reads")? == "local").then(|| json!(Guarantees::linearizable()))
}

/// Moves the old plan fields `reads` and `election` into the store string, as in
/// `raft:reads=lease`.
pub(super) fn move_settings_into_store(plan: &mut JsonObject) {
    let reads = plan.remove("reads").filter(|mode| mode != "read-index");
    let reads = reads.map(|mode| format!("reads={}", mode.as_str().unwrap_or_default()));
    let election = plan.remove("election");
    let election = election.map(|it| format!("election={}ms..{}ms", it["min_ms"], it["max_ms"]));
    if let Some(Value::String(store)) = plan.get_mut("store") {
        for setting in reads.into_iter().chain(election) {
            store.push(if store.contains(':') { ',' } else { ':' });
            store.push_str(&setting);
        }
    }
}

/// Returns the guarantees of a store in the first release, whose plans did not record them.
fn first_release_guarantees(store: &str, nodes: u64) -> Guarantees {
    let (name, settings) = store.split_once(':').unwrap_or((store, ""));
    if name != "eventual" {
        return Guarantees::linearizable();
    }
    let has = |word: &str| settings.split(',').any(|setting| setting == word);
    let quorum = |prefix: &str| -> u64 {
        settings.split(',').find_map(|it| it.strip_prefix(prefix)?.parse().ok()).unwrap_or(1)
    };
    let (siblings, sessions) = (has("siblings"), has("sessions"));
    let quorums_overlap = quorum("r=").saturating_add(quorum("w=")) > nodes;
    let optional = [
        (Guarantee::NoFalseConcurrency, siblings),
        (Guarantee::ReadYourWrites, sessions || siblings && quorums_overlap),
        (Guarantee::MonotonicReads, sessions),
        (Guarantee::MonotonicWrites, sessions),
        (Guarantee::WritesFollowReads, sessions),
    ];
    let given = optional.into_iter().filter_map(|(guarantee, holds)| holds.then_some(guarantee));
    let clocks = if siblings { Clocks::Unknown } else { Clocks::Hybrid };
    Guarantees::only(Guarantees::eventual().others.into_iter().chain(given), clocks)
}

/// Returns the finding that the run with this `history` was killed, if it has a format that marks no
/// end in a history. Such a run has no results. A copy of only its history and plan has no `nodes`.
pub fn unfinished_run(history: &Path) -> Option<Finding> {
    let run = RunDir::open(history.parent()?);
    let plan: Value = toml::from_str(&std::fs::read_to_string(run.plan()).ok()?).ok()?;
    let is_unfinished =
        is_unnumbered(&plan) && run.path().join("nodes").is_dir() && !run.results().exists();
    let message = "the run has no results.json, so it was killed before it ended";
    is_unfinished.then(|| Finding::new(FindingKind::Interrupted, message))
}
