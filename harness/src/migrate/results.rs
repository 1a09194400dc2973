//! `results.json`, `remarks.json`, and the results of a run inside other files.

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, Row};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::command::{move_settings_into_store, upgrade_command};
use super::history::{UNSCHEDULED_KINDS, upgrade_sentence};
use super::verbs::upgrade_schedule;
use super::{change_text, elements, for_each_object, plan, prose, rename};

/// The value of `schema` in the current `results.json`.
pub(crate) const SCHEMA: u32 = 3;

/// The fields that format 1 named differently, as `(sibling, old name, current name)`. A rename
/// applies only to the objects that also have the field `sibling`.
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

/// Converts the results of a run to the current format.
pub(crate) fn upgrade(results: &mut Value) {
    // Results that a program has serialised itself have a schema, but no format number.
    let is_old = |schema: &u64| *schema < SCHEMA.into();
    let Some(schema) = results["schema"].as_u64().filter(is_old) else { return };
    results["schema"] = SCHEMA.into();
    if schema == 1 {
        rename_fields(results);
    }
    if let Some(plan) = results.get_mut("plan") {
        plan::upgrade(plan);
    }
    elements(results.pointer_mut("/coverage/faults")).for_each(upgrade_fault);
    change_text(results.get_mut("reproduce"), upgrade_command);
    if let (1, Some(store)) = (schema, results["plan"]["store"].as_str().map(str::to_owned)) {
        let move_settings = |command: &str| move_settings_into_store(command, &store);
        change_text(results.get_mut("reproduce"), move_settings);
    }
    add_findings_of_verdict(results);
    elements(results.get_mut("findings")).for_each(upgrade_finding);
    results["notes"] = prose::notes_of_figures(&results["figures"]);
    let command = results["reproduce"].as_str().unwrap_or_default();
    results["in_own_program"] = (!command.is_empty() && !command.starts_with("rashomon ")).into();
    for_each_object(results, &|step| {
        let because = step.get("because").and_then(Value::as_str).unwrap_or_default();
        if because.starts_with("the predicate read of")
            && step.get("dependency") == Some(&json!("rw"))
        {
            step.insert("is_phantom".into(), true.into());
        }
    });
    if results["verdict"] == json!(VerdictKind::Valid) {
        change_text(results.get_mut("why"), |why| without_expected_anomaly(why).to_owned());
    }
}

/// Converts `remarks.json`, which had at most one problem: a violation of Maelstrom's protocol.
pub(crate) fn upgrade_remarks(remarks: &mut Value) {
    if let Some(figures) = remarks.get("figures") {
        remarks["notes"] = prose::notes_of_figures(figures);
    }
    if let Some(why) = remarks["broken"].as_str() {
        remarks["findings"] = json!([Finding::new(FindingKind::Protocol, why)]);
    }
}

/// Returns whether the run that this `command` repeats was simulated, although it has saved no scenario.
pub fn was_simulated(command: &str) -> bool {
    command.starts_with("rashomon sim ")
}

fn upgrade_finding(finding: &mut Value) {
    let Some(finding) = finding.as_object_mut() else { return };
    let message = finding.get("message").and_then(Value::as_str).unwrap_or_default().to_owned();
    if let Some(time_ns) = prose::stated_time_ns(&message) {
        finding.insert("time_ns".into(), time_ns.into());
    }
    // A failed recovery may also quote the status of a response.
    let is_about_exit = match finding.get("kind").and_then(Value::as_str) {
        Some("not-recovered") => message.contains(" exited") || message.contains(" ended"),
        kind => kind == Some("crash"),
    };
    if is_about_exit {
        prose::add_exit(finding, &message);
    }
    if let Some(Value::Array(details)) = finding.get_mut("details")
        && let Some(line) = details.pop_if(|line| line.as_str().is_some_and(prose::is_declaration))
    {
        finding.insert("declaration".into(), line);
    }
}

fn rename_fields(results: &mut Value) {
    for_each_object(results, &|object| {
        for (sibling, old, current) in RENAMED_FIELDS {
            if object.contains_key(sibling) {
                rename(object, old, current);
            }
        }
    });
}

fn upgrade_fault(fault: &mut Value) {
    if UNSCHEDULED_KINDS.iter().any(|kind| fault["kind"] == *kind) {
        fault["unscheduled"] = true.into();
    }
    for field in ["kind", "asked", "done"] {
        change_text(fault.get_mut(field), upgrade_schedule);
    }
    for field in ["sentence", "observed"] {
        change_text(fault.get_mut(field), upgrade_sentence);
    }
    let text = |field: &str| fault[field].as_str().unwrap_or_default();
    if let Some(observation) = prose::observation(text("kind"), text("observed")) {
        fault["observation"] = json!(observation);
    }
}

/// The fields from which formats 1 and 2 explain a verdict.
#[derive(Deserialize)]
struct StoredVerdict {
    verdict: VerdictKind,
    #[serde(default)]
    untested: bool,
    why: String,
    /// The counterexample to linearizability.
    finding: Option<IgnoredAny>,
    guarantees: Vec<Row>,
    recovery: StoredRecovery,
}

#[derive(Deserialize)]
struct StoredRecovery {
    missing: Option<IgnoredAny>,
}

/// Gives results without a list of findings the findings behind their verdict.
fn add_findings_of_verdict(results: &mut Value) {
    if results.get("findings").is_some() {
        return;
    }
    results["findings"] = json!([]);
    // Reading the converted file reports what is wrong with it.
    let Ok(stored) = StoredVerdict::deserialize(&*results) else { return };
    let findings = Findings::of_rows(&stored.guarantees);
    results["findings"] = json!(findings);
    if findings.verdict() == stored.verdict {
        return;
    }
    let claims_linearizability =
        stored.guarantees.iter().all(|row| row.given || row.guarantee != LINEARIZABLE);
    let finding = |kind| Finding::new(kind, &stored.why);
    let decisive = match stored.verdict {
        VerdictKind::Valid => return,
        VerdictKind::Unknown if stored.untested => finding(FindingKind::NotExercised),
        VerdictKind::Unknown => finding(FindingKind::Undecided),
        _ if stored.finding.is_some() && claims_linearizability => {
            finding(FindingKind::Guarantee).named(LINEARIZABLE)
        }
        _ if stored.recovery.missing.is_some() => finding(FindingKind::NotRecovered),
        VerdictKind::Violation => {
            let invariant = stored.why.split_once(':').map_or("unnamed", |(name, _)| name);
            finding(FindingKind::Invariant).named(invariant)
        }
    };
    results["findings"] = json!(findings.into_iter().chain([decisive]).collect::<Findings>());
}

/// Returns the explanation `why` of a valid run, without a final remark about an anomaly that the
/// store allows. Reports derive that remark from the guarantees.
fn without_expected_anomaly(why: &str) -> &str {
    let with_guarantee = why.split_once(", as expected of this store: ").map(|(start, _)| start);
    with_guarantee.and_then(|start| start.rsplit_once("; not ")).map_or(why, |(held, _)| held)
}
