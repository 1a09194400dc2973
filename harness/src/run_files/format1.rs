//! Compatibility with format 1, the plans and JSON output of the first release (commit 92e839f).
//!
//! Format 1 plans and results are converted to the current format when they are read. JSON output
//! includes the format 1 field names alongside the current ones. This module describes a past
//! release, so it should not change with the product.

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_nemesis::{FaultPlan, Schedule};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

type JsonObject = Map<String, Value>;

/// Renamed fields, as `(sibling, old name, current name)`. A rename applies only to JSON objects
/// that also have the field `sibling`.
const RENAMED_FIELDS: [(&str, &str, &str); 8] = [
    ("verdict", "promise", "guarantee"),
    ("held", "promised", "given"),
    ("verdict", "promised", "given"),
    ("asked", "bit", "took_effect"),
    ("asked", "bit_ns", "took_effect_ns"),
    ("model", "promises", "guarantees"),
    ("ladder", "contract", "guarantees"),
    ("seeds", "unpromised", "not_guaranteed"),
];

/// Maximum number of generated fault steps that are listed in `plan.schedule`. The limit exists
/// because a run may last for months.
const SCHEDULE_STEPS_MAX: usize = 10_000;

/// Serialises results, a report or a comparison, with both the current field names and those of the
/// first release (format 1).
///
/// # Panics
/// If `data` has a map whose keys are not strings.
pub fn with_old_names(data: &impl Serialize) -> Value {
    let mut value = serde_json::to_value(data).expect("results have string keys only");
    add_old_names(&mut value);
    value
}

fn add_old_names(value: &mut Value) {
    for_each_object(value, &|object| {
        for (sibling, old, current) in RENAMED_FIELDS {
            if let Some(field) = object.get(current).filter(|_| object.contains_key(sibling)) {
                let field = match field {
                    // The `contract` field of format 1 did not include the store's clock type.
                    Value::String(text) => text.split(" by ").next().unwrap_or_default().into(),
                    other => other.clone(),
                };
                object.insert(old.into(), field);
            }
        }
        if object.contains_key("time_limit_s") {
            add_old_plan_fields(object);
        }
    });
}

fn add_old_plan_fields(plan: &mut JsonObject) {
    let Some(Ok(faults)) = plan.get("faults").map(FaultPlan::deserialize) else { return };
    plan.insert("nemesis".into(), faults.kinds().to_string().into());
    if let Some(mixture) = faults.mixture() {
        plan.insert("mixture".into(), json!(mixture));
    }
    match &faults {
        FaultPlan::Given(schedule) => drop(plan.insert("schedule".into(), json!(schedule))),
        FaultPlan::Drawn { seed, .. } => {
            let steps = faults.steps().map(|(_, step)| step);
            let steps: Vec<_> = steps.take(SCHEDULE_STEPS_MAX + 1).collect();
            if steps.len() <= SCHEDULE_STEPS_MAX {
                plan.insert("schedule".into(), json!(Schedule::new(*seed, steps)));
            }
        }
    }
    if plan.get("expected") == Some(&Value::Bool(true))
        && let Some(Ok(guarantees)) = plan.get("guarantees").map(Guarantees::deserialize)
    {
        plan.insert("contract".into(), guarantees.names().into());
    }
    let store = plan.get("store").and_then(Value::as_str).unwrap_or_default().to_owned();
    for setting in store.strip_prefix("raft:").unwrap_or_default().split(',') {
        if let Some(mode) = setting.strip_prefix("reads=") {
            plan.insert("reads".into(), mode.into());
        }
        let range = setting.strip_prefix("election=").and_then(|range| range.split_once(".."));
        let ms = |text: &str| u64::try_from(parse_duration(text).ok()?.as_millis()).ok();
        if let Some((min, max)) = range {
            plan.insert("election".into(), json!({ "min_ms": ms(min), "max_ms": ms(max) }));
        }
    }
}

/// Calls `change` on every object in `value`, the innermost first.
fn for_each_object(value: &mut Value, change: &dyn Fn(&mut JsonObject)) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| for_each_object(item, change)),
        Value::Object(object) => {
            object.values_mut().for_each(|field| for_each_object(field, change));
            change(object);
        }
        _ => {}
    }
}

/// Converts the contents of a `results.json` to the current format. Returns `false` unless it has format 1.
pub(crate) fn upgrade_results(results: &mut Value) -> bool {
    if results["schema"] != 1 {
        return false;
    }
    for_each_object(results, &|object| {
        for (sibling, old, current) in RENAMED_FIELDS {
            if object.contains_key(sibling)
                && let Some(field) = object.remove(old)
            {
                object.insert(current.into(), field);
            }
        }
    });
    results.get_mut("plan").is_some_and(upgrade_plan)
}

/// Converts a plan to the current format. Returns `false` unless it has format 1.
pub(crate) fn upgrade_plan(plan: &mut Value) -> bool {
    let is_current =
        |plan: &JsonObject| plan.contains_key("faults") || plan.contains_key("guarantees");
    let Some(plan) = plan.as_object_mut().filter(|plan| !is_current(plan)) else { return false };
    let Some(schedule) = plan.remove("schedule") else { return false };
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
    true
}

/// Converts the keys `reads` and `contract` of a scenario to the current format.
pub fn upgrade_scenario(scenario: &mut Map<String, Value>) {
    if let Some(contract) = scenario.remove("contract").or_else(|| local_reads_guarantees(scenario))
    {
        scenario.entry("guarantees").or_insert(contract);
    }
    move_settings_into_store(scenario);
}

/// Returns linearizability if the plan is for Raft with local reads. The first release checked that
/// configuration for linearizability, although the current `raft:reads=local` does not claim it.
fn local_reads_guarantees(plan: &JsonObject) -> Option<Value> {
    (plan.get("reads")? == "local").then(|| json!(Guarantees::linearizable()))
}

/// Moves the old plan fields `reads` and `election` into the store string, as in
/// `raft:reads=lease`.
fn move_settings_into_store(plan: &mut JsonObject) {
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

#[cfg(test)]
mod tests {
    use rashomon_checker::verdict::Guarantees;

    use super::*;
    use crate::plan::Plan;

    /// Returns a format 1 plan, extended with the fields of `extra`.
    fn old_plan(extra: &Value) -> Value {
        let mut plan = json!({
            "version": "0.1.0", "seed": 1, "store": "raft", "nodes": 3, "concurrency": 2,
            "rate": 15.0, "time_limit_s": 3.0, "operation_timeout_ms": 1000,
            "workload": "register", "nemesis": "kill",
            "schedule": "seed 1\nat 0.54s kill leader\nat 1.77s restart\n",
        });
        plan.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        plan
    }

    #[test]
    fn old_plans_keep_their_settings_and_guarantees() {
        let lasting = Guarantees::eventual().names();
        let election = json!({ "min_ms": 2000, "max_ms": 2200 });
        for (extra, store, guarantees) in [
            (json!({}), "raft", "linearizable".to_owned()),
            (json!({ "reads": "local" }), "raft:reads=local", "linearizable".to_owned()),
            (json!({ "reads": "local", "contract": lasting }), "raft:reads=local", lasting.clone()),
            (
                json!({ "reads": "lease", "election": election }),
                "raft:reads=lease,election=2000ms..2200ms",
                "linearizable".to_owned(),
            ),
            (json!({ "store": "eventual" }), "eventual", format!("{lasting} by hybrid clocks")),
            (
                json!({ "store": "eventual", "contract": "pram" }),
                "eventual",
                "pram by hybrid clocks".to_owned(),
            ),
            (
                json!({ "store": "eventual:siblings,r=2,w=2" }),
                "eventual:siblings,r=2,w=2",
                format!("{lasting}, no-false-concurrency, read-your-writes by unknown clocks"),
            ),
        ] {
            let old = old_plan(&extra);
            let mut upgraded = old.clone();
            assert!(upgrade_plan(&mut upgraded));
            assert!(!upgrade_plan(&mut upgraded.clone()), "a current plan is left alone");
            let plan = Plan::deserialize(&upgraded).unwrap();
            assert_eq!((&*plan.store, plan.guarantees.to_string()), (store, guarantees));

            let written = with_old_names(&plan);
            for (name, field) in old.as_object().unwrap().iter().filter(|it| it.0 != "store") {
                assert_eq!(written[name], *field, "{name} of {extra}");
            }
        }
    }

    #[test]
    fn very_long_schedule_is_omitted_from_json() {
        let plan = |time: &str| {
            let drawn = json!({ "kinds": "kill", "seed": 1, "time": time, "nodes": 3 });
            with_old_names(&json!({ "time_limit_s": 1, "faults": { "drawn": drawn } }))
        };
        assert!(plan("20s")["schedule"].as_str().unwrap().contains("kill"));
        assert_eq!(plan("3600000s").get("schedule"), None);
    }
}
