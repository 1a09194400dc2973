//! `comparison.json`.

use serde_json::Value;

use super::change_text;
use super::command::upgrade_command;
use super::verbs::{upgrade_schedule, with_old_verbs};

/// Converts a comparison to the current format, apart from its [digest](upgrade_digest).
pub fn upgrade(comparison: &mut Value) {
    change_text(comparison.pointer_mut("/plan/schedule"), upgrade_schedule);
    change_text(comparison.get_mut("reproduce"), upgrade_command);
    // In the releases that wrote no `by_run`, the seed chose the settings of simulated stores.
    let has_random_settings =
        comparison["manner"] == "sim" && comparison["standings"][0]["by_run"].is_null();
    comparison["has_random_settings"] = has_random_settings.into();
}

/// Returns the digest of all of a comparison's inputs, with each schedule as the given function writes it.
pub type DigestWith<'a> = &'a dyn Fn(fn(&str) -> String) -> String;

/// Replaces a `stored` digest with the `current` one, if it differs only by the old verbs or by covering
/// all operations. A digest of other inputs stays as it is.
pub fn upgrade_digest(stored: &mut String, current: String, digest_with: DigestWith<'_>) {
    if *stored != current
        && [str::to_owned, with_old_verbs].into_iter().any(|spell| *stored == digest_with(spell))
    {
        *stored = current;
    }
}
