//! The options that do not apply to a command or to a simulation. They are left out of its help, and
//! giving one is an error that says why.

use anyhow::bail;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

/// The options that only a run on real processes uses.
const FOR_PROCESSES: [&str; 8] = [
    "client",
    "no_confine",
    "config",
    "binary",
    "memory_limit",
    "timeout",
    "retries",
    "keep_valid",
];

/// Returns why `option` does not apply to `command`, if it does not.
fn why_not(command: &str, has_sim_flag: bool, option: &Arg) -> Option<&'static str> {
    let id = option.get_id().as_str();
    let is_simulated = has_sim_flag || ["sim", "shrink"].contains(&command);
    let is_for_commands = ["commands", "command", "model", "unavailable"].contains(&id);
    let is_for_processes = FOR_PROCESSES.contains(&id);
    Some(match (command, id) {
        _ if is_simulated && (is_for_commands || is_for_processes) => "it needs real processes",
        ("test", "seeds") => "it has one --seed; use `rashomon campaign` for several",
        ("test", "trace_nodes") if is_simulated => {
            "use `rashomon sim --scenario FILE --trace-nodes DIR`"
        }
        ("test", "until_violation") if is_simulated => "a simulated run is checked at its end",
        ("campaign", "repeat") if is_simulated => {
            "a seed always gives the same run; use more --seeds"
        }
        ("compare", "bug" | "memory_limit") => "use `rashomon test` or `rashomon campaign`",
        ("compare", _) if is_for_commands => "it measures operations; use `rashomon campaign`",
        ("compare", "client_links") => "its partitions include the clients, unless you pass --roam",
        ("hunt", "jobs") if is_simulated => {
            "its runs follow each other, so that a seed repeats exactly"
        }
        ("hunt", "concurrency" | "rate" | "time_limit" | "roam" | "client_links" | "seeds")
        | ("hunt", "schedule" | "nemesis_interval" | "expect" | "memory_limit") => {
            "it plans its own runs within --time-budget; use `rashomon campaign`"
        }
        _ => return None,
    })
}

/// Hides the options that never apply to `command`.
pub(in crate::cli) fn hide_others(command: Command) -> Command {
    let name = command.get_name().to_owned();
    command.mut_args(|arg| if why_not(&name, false, &arg).is_some() { arg.hide(true) } else { arg })
}

/// Returns the options that the user gave to a subcommand of `parser`.
pub(in crate::cli) fn given<'a>(parser: &'a Command, matches: &ArgMatches) -> Vec<&'a Arg> {
    let (name, matches) = matches.subcommand().expect("a subcommand is required");
    let command = parser.find_subcommand(name).expect("the parser has matched it");
    let source = |id: &clap::Id| matches.value_source(id.as_str());
    let ids: Vec<_> =
        matches.ids().filter(|id| source(id) == Some(ValueSource::CommandLine)).collect();
    command.get_arguments().filter(|option| ids.contains(&option.get_id())).collect()
}

/// Checks that all `given` options apply to `command`.
pub(in crate::cli) fn check(command: &str, given: &[&Arg]) -> anyhow::Result<()> {
    let has_sim_flag = given.iter().any(|option| option.get_id() == "sim");
    for option in given {
        let Some(why) = why_not(command, has_sim_flag, option) else { continue };
        let flag = option.get_long().unwrap_or(" COMMAND");
        let mode = if why_not(command, false, option).is_none() { " --sim" } else { "" };
        bail!("--{flag} does not apply to `{command}{mode}`: {why}");
    }
    Ok(())
}
