//! Every option of a run and every store setting takes effect, or is named as not applying.
//!
//! The lists come from the commands' help and from the catalogue, so a new entry fails these tests
//! until it has a sample value.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use rashomon_stores::internal::catalogue::Store;
use rashomon_systems::internal::registry::ALL;
use serde_json::{Value, json};

use crate::support::{CommandOutput, TestDir};

/// The headings of the help under which the options of a run are.
const HEADINGS: [&str; 5] = ["Store:", "Workload:", "Faults:", "Limits:", "Your own tests:"];
/// The options under those headings that decide how many runs there are, and how they are executed.
const OF_THE_COMMAND: &str =
    "--sim --live --runs --repeat --jobs --retries --shard --time-budget --until-violation";
/// The warning about `--clocks` for a linearizable store, which counts as a refusal.
const UNUSED_CLOCKS: &str = "warning: --clocks does not apply";

fn rashomon(dir: &TestDir, line: &str) -> CommandOutput {
    dir.rashomon(&shlex::split(line).unwrap())
}

/// Returns the options of a run that any command lists.
fn run_options() -> BTreeSet<String> {
    let mut options = BTreeSet::new();
    for command in ["test", "campaign", "compare", "hunt", "sim"] {
        let mut heading = "";
        for line in rashomon(&TestDir::new(), &format!("{command} --help")).stdout.lines() {
            if line.starts_with(char::is_alphabetic) {
                heading = line;
            } else if line.starts_with("      --") && HEADINGS.contains(&heading) {
                options.extend(line.split_whitespace().next().map(str::to_owned));
            }
        }
    }
    options.retain(|option| OF_THE_COMMAND.split(' ').all(|other| other != option));
    assert!(options.len() >= 25, "{options:?}");
    options
}

/// Returns a value that differs from the default of `option` in every command.
fn sample_value(option: &str) -> &'static str {
    match option {
        "--store" => "paxos",
        "--nodes" => "4",
        "--bug" => "follower-read",
        "--expect" => "convergence",
        "--clocks" => "hybrid",
        "--client" | "--config" | "--binary" | "--commands" | "--unavailable" => "missing",
        "--workload" | "--model" => "set",
        "--concurrency" | "--seed" => "7",
        "--seeds" => "7..8",
        "--rate" => "13",
        "--time-limit" | "--recovery-timeout" => "3s",
        "--nemesis" => "kill",
        "--nemesis-interval" | "--operation-timeout" => "450ms",
        "--schedule" => "'at 1s pause leader for 1s'",
        "--memory-limit" => "4000",
        "--roam" | "--client-links" | "--no-confine" => "",
        _ => panic!("{option} needs a sample value"),
    }
}

/// Returns `base`, which has a value for each of its options, with `option` set to `value`.
fn with_option(base: &str, option: &str, value: &str) -> String {
    let replaced = match option {
        "--seeds" => "--seed",
        "--schedule" => "--nemesis",
        other => other,
    };
    let words: Vec<&str> = base.split(' ').collect();
    let kept = words.chunks(2).filter(|pair| pair[0] != replaced).map(|pair| pair.join(" "));
    format!("{} {option} {value}", kept.collect::<Vec<_>>().join(" "))
}

/// Returns the contents of the files called `name` below `directory`.
fn files_named(directory: &Path, name: &str) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let paths: BTreeSet<PathBuf> = entries.map(|entry| entry.path()).collect();
    let below = paths.iter().filter(|path| !path.is_symlink());
    let own = fs::read_to_string(directory.join(name));
    below.flat_map(|path| files_named(path, name)).chain(own).collect()
}

/// Returns what happened in a simulation and what was checked, without anything that only repeats
/// the options. Returns the error if the command was refused.
fn simulated_effect(line: &str) -> Result<String, String> {
    let dir = TestDir::new();
    let run = rashomon(&dir, &format!("{line} --out out"));
    if run.code() == Some(2) || run.stderr.contains(UNUSED_CLOCKS) {
        return Err(run.stderr);
    }
    assert!(matches!(run.code(), Some(0 | 1 | 3)), "{line}\n{}", run.full_output());
    let mut effect = files_named(dir.path(), "history.jsonl").concat();
    let records = files_named(dir.path(), "runs.jsonl").concat();
    let results = files_named(dir.path(), "results.json");
    for text in records.lines().chain(results.iter().map(String::as_str)) {
        let run: Value = serde_json::from_str(text).unwrap();
        let evidence = run.pointer("/hunt/outcome/evidence").unwrap_or(&run["evidence"]);
        effect += &json!([run["why"], evidence["measures"], evidence["simulation"]]).to_string();
    }
    Ok(effect)
}

/// Returns the plan of the first live run, and then stops the command. A hunt's first run has no
/// faults, so the plan of the hunt itself is included.
fn live_plan(line: &str) -> Result<String, String> {
    let dir = TestDir::new();
    let mut command = Command::new("sh");
    command.args(["-c", &format!("exec \"$0\" {line} 2>errors"), env!("CARGO_BIN_EXE_rashomon")]);
    let (running, started) = (dir.spawn(&mut command), Instant::now());
    let errors = || files_named(dir.path(), "errors").concat();
    let plans = || files_named(dir.path(), "plan.toml");
    while plans().concat().is_empty() && !errors().contains("error: ") {
        assert!(started.elapsed() < Duration::from_secs(120), "{line}: {}", errors());
        std::thread::sleep(Duration::from_millis(10));
    }
    let Some(mut plan) = plans().into_iter().next() else {
        assert_eq!(running.finish().code(), Some(2), "{line}: {}", errors());
        return Err(errors());
    };
    if line.starts_with("hunt") {
        plan += &files_named(dir.path(), "campaign.json").concat();
    }
    running.signal("KILL");
    running.finish();
    assert_eq!(dir.processes_after(Duration::from_secs(60)), [""; 0]);
    if errors().contains(UNUSED_CLOCKS) { Err(errors()) } else { Ok(plan) }
}

type Observe = fn(&str) -> Result<String, String>;

/// Asserts that `command` refuses exactly the options `refused` by name, and that each of the others
/// changes what it does with the options `base`.
fn assert_options_act(command: &str, base: &str, observe: Observe, refused: &str) {
    let usual = observe(&format!("{command} {base}")).unwrap();
    assert!(observe(&format!("{command} {base}")).unwrap() == usual, "{command} does not repeat");
    // These need another store, or commands.
    let refused = format!(
        "{refused} --client --no-confine --clocks --config --binary --commands --model --unavailable"
    );
    let mut failures = Vec::new();
    for option in run_options() {
        let line = format!("{command} {}", with_option(base, &option, sample_value(&option)));
        let is_named = |error: &str| error.contains(&option) || error.contains("missing");
        match (observe(&line), refused.split(' ').any(|other| other == option)) {
            (Ok(effect), false) if effect != usual => {}
            (Err(error), true) if is_named(&error) => {}
            (Ok(_), _) => failures.push(format!("{line}: ignored, or not refused")),
            (Err(error), _) => failures.push(format!("{line}: {error}")),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

const BASE: &str =
    "--store raft --workload register --nemesis partition --time-limit 5s --rate 40 --seed 2";
const HUNT_BASE: &str = "--store raft --workload register --seed 1 --time-budget 8s";
const LIVE_ONLY: &str = "--memory-limit --recovery-timeout";
const NOT_COMPARED: &str = "--bug --client-links --memory-limit";
const CHOSEN_BY_HUNT: &str = "--concurrency --rate --time-limit --roam --client-links --seeds \
    --schedule --nemesis-interval --expect --memory-limit --operation-timeout";
const SIMULATED: [(&str, &str, &str); 5] = [
    ("test --sim", BASE, "--seeds"),
    ("sim", BASE, ""),
    ("campaign --sim", BASE, ""),
    ("compare --sim", BASE, NOT_COMPARED),
    ("hunt --sim", HUNT_BASE, CHOSEN_BY_HUNT),
];

#[test]
#[ignore = "slow tier"]
fn every_option_changes_a_simulation_or_is_refused() {
    for (command, base, refused) in SIMULATED {
        assert_options_act(command, base, simulated_effect, &format!("{refused} {LIVE_ONLY}"));
    }
}

#[test]
#[ignore = "slow tier"]
fn every_option_changes_the_plan_of_a_live_run_or_is_refused() {
    assert_options_act("test", BASE, live_plan, "--seeds");
    assert_options_act("campaign --jobs 1 --keep-valid", BASE, live_plan, "");
    assert_options_act("compare", BASE, live_plan, NOT_COMPARED);
    assert_options_act("hunt --jobs 1", HUNT_BASE, live_plan, CHOSEN_BY_HUNT);
}

/// Returns each value of each setting in the catalogue's entry for `store`, except the defaults.
fn stores_with_one_setting(store: Store) -> Vec<String> {
    let entry = ALL.iter().find(|entry| entry.name == store.name()).unwrap();
    let settings = entry.settings.replace("MIN..MAX", "700ms..900ms").replace("=N", "=2");
    let mut stores = Vec::new();
    for setting in settings.split_terminator(", ") {
        let (name, values) = setting.split_at(setting.find('=').map_or(0, |sign| sign + 1));
        stores.extend(values.split('|').map(|value| format!("{store}:{name}{value}")));
    }
    stores.retain(|text| text.parse::<Store>().unwrap() != store);
    stores
}

#[test]
#[ignore = "slow tier"]
fn every_store_setting_changes_every_simulation() {
    let mut ignored = Vec::new();
    for (command, base, _) in SIMULATED {
        for store in Store::ALL {
            for changed in stores_with_one_setting(*store) {
                let workload =
                    if changed.contains("isolation") { "list-append" } else { "register" };
                let base = with_option(base, "--workload", workload) + " --nodes 5";
                let effect = |store: &str| {
                    simulated_effect(&format!("{command} {}", with_option(&base, "--store", store)))
                };
                if effect(&changed).unwrap() == effect(store.name()).unwrap() {
                    ignored.push(format!("{command} {changed}"));
                }
            }
        }
    }
    assert_eq!(ignored, [""; 0]);
}

#[test]
fn a_setting_that_names_the_default_keeps_a_seed_from_choosing_another() {
    let dir = TestDir::new();
    let options = "--workload any --time-limit 1s --rate 20 --nemesis none --out out";
    rashomon(&dir, &format!("campaign --sim --store raft:reads=read-index {options}"));
    let records = files_named(dir.path(), "runs.jsonl").concat();
    assert_eq!(records.matches(r#""evidence":{"store":"raft","#).count(), 10, "{records}");
    let run = rashomon(&dir, &format!("sim --store raft:reads=read-index --seed 1 {options}"));
    assert!(run.stdout.contains("raft, seed 1"), "{}", run.stdout);
    let run = rashomon(&dir, &format!("sim --expect linearizable {options}"));
    assert!(run.stderr.contains("--expect needs a --workload"), "{}", run.full_output());
}

#[test]
fn slow_elections_are_no_failure_to_recover() {
    for range in ["2s..4s", "5s..10s"] {
        let size = "--seeds 60..90 --time-limit 4s --rate 20";
        let run = rashomon(&TestDir::new(), &format!("sim --store raft:election={range} {size}"));
        assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
    }
}

#[test]
fn the_printed_command_and_the_saved_scenario_repeat_every_simulated_option() {
    let history = |dir: &TestDir| fs::read(dir.latest_run().join("history.jsonl")).unwrap();
    let together = "--store raft:election=700ms..900ms --roam --client-links --expect sequential \
                    --operation-timeout 450ms";
    for command in ["test --sim", "sim"] {
        for options in [together, "--nemesis all", "--nemesis swarm --nemesis-interval 450ms"] {
            let dir = TestDir::new();
            let size = "--workload register --time-limit 5s --rate 20 --seed 1";
            let run = rashomon(&dir, &format!("{command} {options} {size} --json --out runs"));
            let results: Value = serde_json::from_str(&run.stdout).expect(&run.stderr);
            let (first, scenario) = (history(&dir), dir.latest_run().join("scenario.toml"));
            let printed = results["reproduce"].as_str().unwrap().replacen("rashomon ", "", 1);
            for line in [printed, format!("sim --scenario {}", scenario.display())] {
                let elsewhere = TestDir::new();
                let again = rashomon(&elsewhere, &format!("{line} --out runs"));
                assert_eq!(again.code(), run.code(), "{line}\n{}", again.full_output());
                assert!(history(&elsewhere) == first, "{line}");
            }
        }
    }
}

#[test]
fn a_report_lists_the_settings_that_its_seed_chose() {
    let report = |line: &str| {
        let dir = TestDir::new();
        rashomon(&dir, &format!("{line} --workload register --time-limit 2s --seed 1 --out runs"));
        fs::read_to_string(dir.latest_run().join("report.html")).unwrap()
    };
    assert!(report("sim --store paxos").contains("accept_quorum=5"));
    assert!(report("sim").contains("election_max=320ms"));
    assert!(!report("sim --store raft:election=1s..2s").contains("election_max="));
    assert!(!report("test --sim --store paxos").contains("the seed chose"));
}

#[test]
fn a_campaign_injects_only_its_schedule_unless_nemesis_asks_for_more() {
    for (nemesis, expected) in [
        ("", &["partition"][..]),
        ("--nemesis none", &["partition"]),
        ("--nemesis pause", &["partition", "pause"]),
    ] {
        let dir = TestDir::new();
        let schedule = "--schedule 'at 1s cut leader | rest for 1s'";
        rashomon(&dir, &format!("campaign --sim {schedule} {nemesis} --time-limit 4s --rate 20"));
        let mut faults = BTreeSet::new();
        for line in files_named(dir.path(), "runs.jsonl").concat().lines() {
            let run: Value = serde_json::from_str(line).unwrap();
            let counts = run["evidence"]["measures"]["faults"].as_object().unwrap();
            faults.extend(counts.keys().cloned());
        }
        assert_eq!(Vec::from_iter(faults), expected, "{nemesis}");
    }
}

/// Returns the arguments of the command that `run` suggests for a planted bug that it missed.
fn suggested_command(run: &CommandOutput) -> Option<&str> {
    run.stderr.split_once("this catches it:\n  rashomon ")?.1.lines().next()
}

#[test]
#[ignore = "slow tier"]
fn every_command_says_how_to_catch_a_planted_bug_that_it_missed() {
    let dir = TestDir::new();
    let mut suggested = BTreeSet::new();
    for command in ["test --sim", "sim", "campaign --sim", "hunt --sim"] {
        let size = if command.starts_with("hunt") { "--time-budget" } else { "--time-limit" };
        let line = format!("{command} {size} 3s --workload register --seed 1 --nemesis none");
        let missed = rashomon(&dir, &format!("{line} --bug amnesia"));
        suggested.insert(suggested_command(&missed).expect(&missed.stderr).to_owned());
        let caught = rashomon(&dir, &format!("{line} --bug follower-read"));
        assert_eq!((caught.code(), suggested_command(&caught)), (Some(1), None), "{line}");
    }
    for line in suggested {
        assert_eq!(rashomon(&dir, &line).code(), Some(1), "{line}");
    }
}

#[test]
#[ignore = "slow tier"]
fn the_suggested_command_catches_every_planted_bug() {
    for store in Store::ALL {
        for bug in store.mutants().filter(|bug| !bug.is_control()) {
            let dir = TestDir::new();
            let gentle = "--nemesis none --time-limit 1s --rate 1 --seed 1";
            let run =
                rashomon(&dir, &format!("test --sim --store {store} --bug {} {gentle}", bug.name));
            let code =
                suggested_command(&run).map_or(run.code(), |line| rashomon(&dir, line).code());
            assert_eq!(code, Some(1), "{}", bug.name);
        }
    }
}
