//! The plans and logs of campaigns and hunts, and the campaign files that users write.

use serde_json::{Value, json};

use super::command::{upgrade_command, upgrade_kinds};
use super::verbs::upgrade_schedule;
use super::{JsonObject, change_text, elements, for_each_object, prose, timeline};

/// Converts a `campaign.json`. A campaign is resumed only if its commands equal those that are
/// printed now, so their verbs are converted too.
pub fn upgrade_plan(plan: &mut Value) {
    for list in ["parts", "bases"] {
        elements(plan.get_mut(list)).for_each(upgrade_part);
    }
    if plan["bases"].as_array().is_none_or(Vec::is_empty) {
        let mut bases = plan["parts"].clone();
        for basis in elements(Some(&mut bases)).filter(|basis| basis.is_object()) {
            basis["id"] = "".into();
            basis["inputs"] = json!({});
            basis["has_unseen_inputs"] = false.into();
        }
        plan["bases"] = bases;
    }
}

/// Converts the fields that identify a part of a campaign, in its plan or in one of its runs.
fn upgrade_part(part: &mut Value) {
    change_text(part.get_mut("command"), upgrade_command);
    change_text(part.get_mut("faults"), upgrade_kinds);
}

/// Converts a line of a `runs.jsonl`.
pub fn upgrade_line(line: &mut Value) {
    upgrade_part(line);
    for_each_object(line, &|object| {
        if let Some(measures) = object.get_mut("measures") {
            elements(measures.get_mut("warnings")).for_each(upgrade_warning);
        }
        let is_crash =
            object.contains_key("severity") && object.get("kind") == Some(&json!("crash"));
        if let Some(Value::String(why)) = object.get("why").filter(|_| is_crash).cloned() {
            prose::add_exit(object, &why);
        }
    });
    let Some(hunt) = line.get_mut("hunt") else { return };
    for verb in elements(hunt.pointer_mut("/choices/faults")) {
        change_text(Some(verb), upgrade_schedule);
    }
    for_each_object(hunt, &|object| {
        change_text(object.get_mut("action"), upgrade_schedule);
        change_text(object.get_mut("anomaly"), upgrade_anomaly);
        if object.contains_key("steps") {
            timeline::upgrade(object);
        }
        if object.contains_key("activity") {
            upgrade_drill(object);
        }
    });
}

fn upgrade_warning(warning: &mut Value) {
    if let Some(text) = warning.as_str() {
        *warning = json!(prose::note_of_warning(text));
    }
}

/// Converts the title of an anomaly. `lost writes` was once `no lost writes broken`, and then
/// `no lost writes violated`.
fn upgrade_anomaly(title: &str) -> String {
    let Some(guarantee) = title.strip_suffix(" broken").or(title.strip_suffix(" violated")) else {
        return title.to_owned();
    };
    guarantee.strip_prefix("no ").map_or_else(|| format!("{guarantee} violated"), str::to_owned)
}

fn upgrade_drill(drill: &mut JsonObject) {
    change_text(drill.get_mut("method"), |method| {
        match method {
            "random-kills" | "random-power-losses" => "random-crashes",
            "kills" | "power-losses" => "crashes",
            current => current,
        }
        .to_owned()
    });
    for field in ["activity", "beside"] {
        let Some(activity) = drill.get_mut(field) else { continue };
        if *activity == "rare-log-lines" {
            *activity = json!({ "other": "rare log lines" });
        } else if let Some(files) = activity["rare-calls"].as_str() {
            *activity = json!({ "other": format!("rare calls on {files}") });
        }
    }
}

/// Converts the `value` of the `option` in a campaign file.
pub fn upgrade_option(option: &str, value: &str) -> String {
    match option {
        // A value without a space names a file.
        "schedule" if value.contains(' ') => upgrade_schedule(value),
        "nemesis" => upgrade_kinds(value),
        _ => value.to_owned(),
    }
}
