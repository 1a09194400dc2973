//! Scenario files.

use serde_json::Value;

use super::plan::{local_reads_guarantees, move_settings_into_store};
use super::verbs::upgrade_schedule;
use super::{change_text, is_unnumbered, rename};

/// Converts `scenario` to the current format, unless it has a format number. Returns the keys that
/// no longer have a meaning.
///
/// # Errors
/// If the environment is given under both of its names.
pub fn upgrade(scenario: &mut Value) -> Result<Vec<String>, &'static str> {
    let is_old = is_unnumbered(scenario);
    let Some(scenario) = scenario.as_object_mut().filter(|_| is_old) else { return Ok(Vec::new()) };
    if scenario.contains_key("environment") && scenario.contains_key("climate") {
        return Err("both [environment] and its older name [climate] are given; move all their \
                    settings to [environment]");
    }
    rename(scenario, "climate", "environment");
    rename(scenario, "contract", "guarantees");
    if let Some(guarantees) = local_reads_guarantees(scenario) {
        scenario.entry("guarantees").or_insert(guarantees);
    }
    // No scenario had `election`, so that key stays an error.
    if !scenario.contains_key("election") {
        move_settings_into_store(scenario);
    }
    change_text(scenario.get_mut("schedule"), upgrade_schedule);
    Ok(scenario.remove("luck").map(|_| "luck".to_owned()).into_iter().collect())
}
