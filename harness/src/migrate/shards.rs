//! The result files of `sim --shard` and `check --shard`.

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, Row, Status};
use serde_json::{Value, json};

use super::command::upgrade_command;
use super::verbs::upgrade_verb;
use super::{JsonObject, change_text, for_each_object, rename, results};

/// Converts the result of a range of seeds. Shards are merged only if their commands are equal, so
/// the verbs in those are converted too.
pub fn upgrade_seeds(shard: &mut Value) {
    for_each_object(shard, &|object| change_text(object.get_mut("command"), upgrade_command));
    change_text(shard.pointer_mut("/summary/replay"), upgrade_command);
    if let Some(first) = shard.pointer_mut("/summary/first").filter(|first| first.is_object()) {
        results::upgrade(first);
    }
    let Some(Value::Object(coverage)) = shard.pointer_mut("/summary/coverage") else { return };
    rename(coverage, "hardship", "fault_stats");
    if let Some(Value::Object(faults)) = coverage.get_mut("faults") {
        *faults = counts_by_current_verb(faults);
    }
}

/// Adds up the numbers of injected and effective faults under the old and the new name of a verb.
fn counts_by_current_verb(faults: &JsonObject) -> JsonObject {
    let mut merged = JsonObject::new();
    for (verb, counts) in faults {
        let sums = merged.entry(upgrade_verb(verb)).or_insert(Value::Null);
        let count = |counts: &Value, index: usize| counts[index].as_u64().unwrap_or(0);
        *sums = json!([0, 1].map(|index| count(sums, index).saturating_add(count(counts, index))));
    }
    merged
}

/// Converts the report on a share of a history's keys. Format 2 has no counts of outcomes, and no
/// row for linearizability.
pub fn upgrade_keys(shard: &mut Value) {
    let Some(report) = shard.get_mut("summary").filter(|report| report.is_object()) else { return };
    if !report["outcomes"].is_null() {
        return;
    }
    report["outcomes"] = json!({});
    if report["guarantees"].as_array().is_some_and(|rows| !rows.is_empty()) {
        return;
    }
    let row = |verdict| Row::new(LINEARIZABLE, true, verdict);
    let why = report["why"].as_str().map(str::to_owned);
    let row = if report["verdict"] == json!(VerdictKind::Violation) {
        Row { why, ..row(Status::Violated) }
    } else if !report["bound"].is_null() {
        Row { why, ..row(Status::Unknown) }
    } else if report["untested"] == true {
        Row { tested: Some(0), ..row(Status::Held) }
    } else {
        Row { tested: report["operations"].as_u64(), ..row(Status::Held) }
    };
    report["guarantees"] = json!([row]);
}
