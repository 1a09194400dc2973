//! The commands that stored files have for repeating a run.

use super::verbs::upgrade_schedule;

/// Converts the faults in a printed `command`.
pub(super) fn upgrade_command(command: &str) -> String {
    let mut command = command.to_owned();
    if let Some(kinds) = option_value(&command, "--nemesis") {
        let upgraded = format!("--nemesis {}", upgrade_kinds(kinds));
        command = command.replacen(&format!("--nemesis {kinds}"), &upgraded, 1);
    }
    let Some(start) = command.find("--schedule '") else { return command };
    let end = command[start..].find("' --").map_or(command.len(), |length| start + length);
    format!("{}{}{}", &command[..start], upgrade_schedule(&command[start..end]), &command[end..])
}

/// Converts a value of `--nemesis`.
pub(super) fn upgrade_kinds(kinds: &str) -> String {
    let (search, kinds) = kinds.split_at(kinds.find(':').map_or(0, |colon| colon + 1));
    let upgrade = |kind| match str::trim(kind) {
        "network" => "link",
        _ => kind,
    };
    let kinds: Vec<&str> = kinds.split(',').map(upgrade).collect();
    format!("{search}{}", kinds.join(","))
}

/// Moves the flags `--reads` and `--election` of a `command` of format 1 into its `store`, which is
/// that of its converted plan.
pub(super) fn move_settings_into_store(command: &str, store: &str) -> String {
    let mut moved = command.to_owned();
    for flag in ["--reads", "--election"] {
        if let Some(value) = option_value(command, flag) {
            moved = moved.replacen(&format!(" {flag} {value}"), "", 1);
        }
    }
    if let Some(name) = option_value(command, "--store") {
        moved = moved.replacen(&format!("--store {name}"), &format!("--store {store}"), 1);
    }
    if option_value(command, "--reads") == Some("local") && !command.contains(" --expect ") {
        moved += " --expect linearizable";
    }
    moved
}

/// Returns the word after `flag` in `command`.
fn option_value<'a>(command: &'a str, flag: &str) -> Option<&'a str> {
    command.split(' ').skip_while(|word| *word != flag).nth(1)
}
