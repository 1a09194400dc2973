//! End-to-end tests of `rashomon test`: node processes, HTTP clients, faults and the verdict.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::support::TestDir;
use serde_json::Value as Json;

/// Time within which all processes of a finished run must exit.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

fn json(path: &Path) -> Json {
    serde_json::from_slice(&fs::read(path).expect("the file exists")).expect("valid JSON")
}

#[test]
#[ignore = "slow tier"]
fn the_append_workload_is_valid_on_a_correct_store() {
    let dir = TestDir::new();
    let run = dir.rashomon(&[
        "test",
        "--workload",
        "append",
        "--nodes",
        "3",
        "--time-limit",
        "6s",
        "--seed",
        "3",
        "--json",
    ]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let results: Json = serde_json::from_str(&run.stdout).expect("stdout is JSON and nothing else");
    assert_eq!(results["verdict"], "valid");
    assert_eq!(results["schema"], 3);
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}

#[test]
#[ignore = "slow tier"]
fn paxos_under_partitions_and_kills_is_valid() {
    let dir = TestDir::new();
    let run = dir.rashomon(&[
        "test",
        "--store",
        "paxos",
        "--workload",
        "delete",
        "--time-limit",
        "9s",
        "--seed",
        "4",
        "--nemesis",
        "partition,kill",
        "--verbose",
    ]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let results = json(&dir.latest_run().join("results.json"));
    let faults = results["coverage"]["faults"].as_array().unwrap();
    for kind in ["cut", "kill"] {
        let took_effect = |fault: &Json| fault["kind"] == kind && fault["took_effect"] == true;
        assert!(faults.iter().any(took_effect), "{results:#}");
    }
    assert!(
        run.stdout.contains("2 faults aimed at the leader hit a random node"),
        "{}",
        run.full_output()
    );
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}

#[test]
#[ignore = "slow tier"]
fn a_single_node_recovers_all_data_after_a_kill() {
    let dir = TestDir::new();
    let run = dir.rashomon(&["test", "--store", "single", "--time-limit", "5s", "--seed", "2"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let results = json(&dir.latest_run().join("results.json"));
    assert_eq!(results["plan"]["nodes"], 1);
    let faults = results["coverage"]["faults"].as_array().unwrap();
    assert!(faults.iter().all(|fault| fault["kind"] == "kill"), "{results:#}");
    assert!(faults.iter().any(|fault| fault["took_effect"] == true), "{results:#}");
    assert_eq!(results["coverage"]["leaders"], Json::Array(Vec::new()));
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}

#[test]
#[ignore = "slow tier"]
fn a_run_of_transactions_ends_at_its_first_violation() {
    let dir = TestDir::new();
    let bug = ["--workload", "list-append", "--bug", "own-changes-unseen", "--nemesis", "none"];
    let long = ["--until-violation", "--time-limit", "300s"];
    let run = dir.rashomon(&[&["test"], &bug[..], &long[..]].concat());
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("stopped early by a violation"), "{}", run.stdout);
}

#[test]
#[ignore = "slow tier"]
fn an_eventual_store_meets_its_guarantees_without_being_linearizable() {
    let dir = TestDir::new();
    let store = "eventual:siblings,sessions";
    let arguments = ["test", "--store", store, "--nodes", "3", "--time-limit", "6s", "--seed", "2"];
    let more = ["--nemesis", "partition,kill", "--until-violation"];
    let run = dir.rashomon(&[&arguments[..], &more].concat());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(!run.stdout.contains("stopped early"), "an unclaimed guarantee stopped the run");
    assert_eventual_guarantees_hold(&json(&dir.latest_run().join("results.json")));
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}

/// Asserts that every guarantee claimed by the eventual store with sessions was tested and held,
/// and that linearizability, which it does not claim, was violated.
fn assert_eventual_guarantees_hold(results: &Json) {
    assert_eq!(results["verdict"], "valid");
    let rows = results["guarantees"].as_array().unwrap();
    let row =
        |name| rows.iter().find(|row| row["guarantee"] == name).expect("a row for the guarantee");
    let strongest = row("linearizable");
    let actual = (&strongest["given"], &strongest["verdict"]);
    assert_eq!(actual, (&false.into(), &"violated".into()), "{results:#}");
    for name in ["convergence", "no-lost-writes", "read-your-writes", "monotonic-reads"] {
        let row = row(name);
        assert_eq!((&row["given"], &row["verdict"]), (&true.into(), &"held".into()), "{row}");
        assert!(row["tested"].as_u64() > Some(0), "{row}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_killed_harness_leaves_no_process_and_a_readable_history() {
    let dir = TestDir::new();
    let run = dir.start(&["test", "--time-limit", "60s", "--seed", "5"]);
    wait_for_history(&dir, 500);
    run.signal("KILL");
    let killed = run.finish();
    assert_eq!(killed.code(), None, "{}", killed.full_output());
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);

    let history = dir.latest_run().join("history.jsonl");
    let check = dir.rashomon(&["check".as_ref(), history.as_os_str()]);
    assert_eq!(check.code(), Some(3), "{}", check.full_output());
    assert!(check.stdout.contains("ends before the run did"), "{}", check.full_output());
}

/// A long run compresses its history in blocks, about once a second.
#[test]
#[ignore = "slow tier"]
fn a_killed_long_run_leaves_a_readable_compressed_history() {
    let dir = TestDir::new();
    let run = dir.start(&["test", "--time-limit", "12h", "--seed", "5"]);
    let history = dir.path().join("runs/latest/history.jsonl.gz");
    let started = Instant::now();
    while fs::metadata(&history).map_or(0, |file| file.len()) < 30_000 {
        assert!(started.elapsed() < Duration::from_secs(90), "the run did not start in time");
        thread::sleep(Duration::from_millis(50));
    }
    run.signal("KILL");
    let killed = run.finish();
    assert_eq!(killed.code(), None, "{}", killed.full_output());
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);

    let mut compressed = fs::read(&history).expect("the file exists");
    for truncated_bytes in [0, 100] {
        compressed.truncate(compressed.len() - truncated_bytes);
        fs::write(&history, &compressed).expect("the file is writable");
        let check = dir.rashomon(&["check".as_ref(), history.as_os_str()]);
        assert_eq!(check.code(), Some(3), "{}", check.full_output());
        assert!(check.stdout.contains("ends before the run did"), "{}", check.full_output());
    }
}

/// Memory is sampled once a second in a short run, and once a minute in a long one.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow tier"]
fn the_memory_of_every_process_is_in_the_report() {
    let dir = TestDir::new();
    let run = dir.rashomon(&["test", "--time-limit", "3s", "--seed", "5", "--verbose"]);
    assert!(run.stdout.contains("\nmemory     n1 "), "{}", run.full_output());
    let results = json(&dir.latest_run().join("results.json"));
    let samples = results["coverage"]["memory"].as_array().expect("memory samples");
    assert!(samples.len() > 1, "{results:#}");
    for process in ["n1", "n2", "n3", "n4", "n5", "rashomon"] {
        assert!(samples[0]["bytes"][process].as_u64() > Some(1 << 20), "{process}: {}", samples[0]);
    }
    let page = fs::read_to_string(dir.latest_run().join("report.html")).expect("the file exists");
    assert!(page.contains("<section id=\"memory\">"));
}

#[test]
#[cfg(target_os = "linux")]
fn paused_nodes_exit_when_the_harness_is_killed() {
    let dir = TestDir::new();
    let steps = "at 0.5s pause everyone";
    let run = dir.start(&["test", "--time-limit", "60s", "--seed", "5", "--schedule", steps]);
    let deadline = Instant::now() + Duration::from_secs(90);
    let is_paused = || {
        let history = fs::read_to_string(dir.path().join("runs/latest/history.jsonl"));
        history.is_ok_and(|history| history.contains("\"pause\""))
    };
    while !is_paused() {
        assert!(Instant::now() < deadline, "the run did not start in time");
        thread::sleep(Duration::from_millis(50));
    }
    run.signal("KILL");
    let killed = run.finish();
    assert_eq!(killed.code(), None, "{}", killed.full_output());
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}

#[test]
fn ctrl_c_stops_heals_checks_and_reports() {
    let dir = TestDir::new();
    let run = dir.start(&["test", "--time-limit", "60s", "--seed", "6"]);
    wait_for_history(&dir, 500);
    run.signal("INT");
    let stopped = run.finish();
    assert_eq!(stopped.code(), Some(130), "{}", stopped.full_output());
    assert!(
        stopped.stdout.contains("VALID") || stopped.stdout.contains("UNKNOWN"),
        "{}",
        stopped.full_output()
    );
    assert!(dir.latest_run().join("report.html").is_file());
    assert_eq!(json(&dir.latest_run().join("results.json"))["stopped_by"], "SIGINT");
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_database_is_refused_what_it_cannot_do() {
    let dir = TestDir::new();
    for (arguments, words) in [
        (&["test", "--store", "rabbitmq", "--workload", "set"][..], "supported workloads: queue"),
        (&["sim", "--store", "etcd"], "etcd cannot be simulated; choose one of raft, "),
    ] {
        let run = dir.rashomon(arguments);
        assert_eq!(run.code(), Some(2), "{arguments:?}\n{}", run.full_output());
        assert!(run.stderr.contains(words), "{arguments:?}\n{}", run.full_output());
    }
}

#[test]
fn invalid_arguments_are_rejected_before_anything_starts() {
    let dir = TestDir::new();
    for arguments in [
        &["test", "--bug", "no-such-bug"][..],
        &["test", "--store", "no-such-store"],
        &["test", "--nemesis", "earthquake"],
        &["test", "--time-limit", "soon"],
        &["test", "--nodes", "0"],
        &["test", "--rate", "0"],
        &["test", "--store", "single", "--nodes", "3"],
        &["test", "--store", "eventual:fast"],
        &["test", "--store", "eventual:r=4", "--nodes", "3"],
        &["test", "--store", "paxos:accept=0"],
        &["test", "--store", "paxos:prepare=2,accept=3", "--nodes", "5"],
        &["test", "--store", "eventual", "--workload", "append"],
        &["sim", "--store", "eventual", "--nemesis", "membership"],
        &["test", "--store", "single", "--nemesis", "partition,kill"],
        &["test", "--store", "single:reads=local"],
        &["sim", "--store", "single", "--nemesis", "membership"],
        &["no-such-command"],
    ] {
        let run = dir.rashomon(arguments);
        assert_eq!(run.code(), Some(2), "{arguments:?}\n{}", run.full_output());
        assert!(!run.stderr.is_empty(), "{arguments:?} printed no error message");
        assert!(!run.stderr.contains("panicked"), "{}", run.full_output());
    }
    assert!(!dir.path().join("runs").exists());
}

/// Waits until the history of the latest run has at least `events` events.
fn wait_for_history(dir: &TestDir, events: usize) {
    let started = Instant::now();
    let history = dir.path().join("runs/latest/history.jsonl");
    while fs::read_to_string(&history).map_or(0, |text| text.lines().count()) < events {
        assert!(started.elapsed() < Duration::from_secs(90), "the run did not start in time");
        thread::sleep(Duration::from_millis(50));
    }
}

/// A store that does not claim linearizability is checked against the guarantees it does claim, and
/// the output mentions that it is not linearizable. Checking the stored history gives the same
/// result.
#[test]
#[ignore = "slow tier"]
fn the_history_of_an_eventual_store_can_be_checked_against_its_guarantees() {
    let dir = TestDir::new();
    let run = dir.rashomon(&[
        "test",
        "--store",
        "eventual:sessions",
        "--time-limit",
        "6s",
        "--rate",
        "200",
        "--seed",
        "3",
    ]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(
        run.stdout.contains("is not linearizable, which the store does not claim"),
        "{}",
        run.full_output()
    );
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);

    let results = json(&dir.latest_run().join("results.json"));
    assert_eventual_guarantees_hold(&results);
    let minimal = results["finding"]["minimal"].as_array().unwrap();
    assert!((2..=10).contains(&minimal.len()), "{} operations\n{results:#}", minimal.len());

    let guarantees = "convergence,no-lost-writes,read-your-writes,monotonic-reads";
    let history = "runs/latest/history.jsonl";
    let check = dir.rashomon(&["check", "--guarantees", guarantees, "--clocks", "hybrid", history]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());

    // With its plan, the history is checked against the store's guarantees. Without the plan, it is
    // checked for linearizability.
    let check = dir.rashomon(&["check", history]);
    assert_eq!(check.code(), run.code(), "{}", check.full_output());
    assert!(check.stdout.contains("read-your-writes       held"), "{}", check.full_output());
    fs::copy(dir.path().join(history), dir.path().join("history.jsonl")).unwrap();
    let check = dir.rashomon(&["check", "history.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_schedule_file_injects_pause_clock_disk_and_link_faults() {
    let dir = TestDir::new();
    dir.write(
        "faults.txt",
        "# Each is seen in the history, and undone.\n\
         at 1s pause random 1\nat 2s resume\nat 2.2s clock-jump everyone by 3s\n\
         at 2.5s clock-drift minority at 400%\nat 3.4s steady\nat 3.6s stall leader by 60ms for 0.6s\n\
         at 4.4s full-disk random 1\nat 6.4s clear\n\
         at 6.5s slow leader | rest by 30ms\nat 7.5s heal\n",
    );
    let run = dir.rashomon(&[
        "test",
        "--nodes",
        "3",
        "--seed",
        "5",
        "--time-limit",
        "8s",
        "--rate",
        "60",
        "--schedule",
        "faults.txt",
    ]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let results =
        fs::read_to_string(dir.latest_run().join("results.json")).expect("the file exists");
    let results: serde_json::Value = serde_json::from_str(&results).expect("valid JSON");
    let faults = results["coverage"]["faults"].as_array().expect("faults");
    let of_kind = |kind: &str| {
        let found = faults.iter().find(|fault| fault["kind"] == kind);
        found.unwrap_or_else(|| panic!("no {kind}: {faults:?}")).clone()
    };
    for (kind, observed) in [
        ("pause", "was paused for "),
        ("clock-jump", "clocks of n1, n2, n3 jump ahead by 3s; "),
        ("clock-drift", "runs at normal speed"),
        ("stall", "disk works normally"),
        ("full-disk", " full; "),
        ("slow", "had lost or delayed messages"),
    ] {
        let fault = of_kind(kind);
        assert_eq!(fault["took_effect"], true, "{fault}");
        assert!(fault["observed"].as_str().unwrap().contains(observed), "{fault}");
        assert!(fault["to_ns"].is_u64(), "{fault}");
    }
    // Healing a fault prints one line, which includes the observed effect.
    assert_eq!(run.stderr.matches("network healed; ").count(), 1, "{}", run.full_output());
    assert!(!run.stderr.contains("heal: "), "{}", run.full_output());
    // Each node logs its own faults.
    let log = |node: u8| {
        fs::read_to_string(dir.latest_run().join(format!("nodes/n{node}/log"))).expect("a log")
    };
    let all: String = (1..=3).map(log).collect();
    assert!(all.matches("fault: clock-jump 3000000000").count() >= 3, "{all}");
    assert!(all.contains("the disk is full"), "{all}");
    // The command that reproduces the run includes the schedule.
    let again = results["reproduce"].as_str().expect("a command");
    assert!(again.contains("--schedule 'seed 0; at 1s pause random 1; "), "{again}");
    for (steps, words) in [
        ("faults.tx", "cannot read the file faults.tx"),
        ("at 1s clock-jump leader", "expected `by` and a time"),
        ("at 1s clock-drift leader at 0%", "a percentage from `1%`"),
        ("at 1s clock-drift leader at 5", "a percentage from `1%`"),
        ("at 99s resume", "after the time limit"),
    ] {
        let run = dir.rashomon(&["test", "--schedule", steps]);
        assert_eq!(run.code(), Some(2), "{steps}\n{}", run.full_output());
        assert!(run.stderr.contains(words), "{steps}\n{}", run.full_output());
    }
}

/// Returns the faults in `history`, in order, with their targets resolved to nodes.
fn resolved_faults(history: &std::path::Path) -> Vec<String> {
    let text = fs::read_to_string(history).expect("a history");
    let events = text.lines().map(|line| serde_json::from_str(line).expect("JSON"));
    let faults = events.filter(|event: &serde_json::Value| event["process"] == "nemesis");
    faults.filter_map(|event| event["value"]["done"].as_str().map(str::to_owned)).collect()
}

#[test]
#[ignore = "slow tier"]
fn a_schedule_resolves_identically_in_live_and_simulated_runs() {
    let dir = TestDir::new();
    let steps = "seed 9\nat 0.5s kill random 1\nat 0.9s restart\nat 1s cut minority | rest\n\
                 at 1.4s heal\nat 1.5s pause random 2\nat 1.8s resume\nat 2s clock-drift random 1 at 200%\n\
                 at 2.2s slow random 1 -> rest by 5ms\nat 2.6s heal\nat 2.6s steady\n\
                 at 2.8s kill random 2\nat 2.9s clock-jump random 1 by 1s\nat 3s restart random 1\n";
    dir.write("faults.txt", steps);
    let common = ["--nodes", "5", "--seed", "9", "--time-limit", "6s", "--schedule", "faults.txt"];
    let live = dir.rashomon(&[&["test"], &common[..]].concat());
    assert_eq!(live.code(), Some(0), "{}", live.full_output());
    let live = resolved_faults(&dir.latest_run().join("history.jsonl"));
    let sim = dir.rashomon(&[&["sim", "--nemesis", "none", "--out", "runs"], &common[..]].concat());
    assert_eq!(sim.code(), Some(0), "{}", sim.full_output());
    assert_eq!(live, resolved_faults(&dir.latest_run().join("history.jsonl")));
    assert_eq!(live.len(), 7, "{live:?}");
}

#[cfg(target_os = "linux")]
#[test]
fn a_run_that_exceeds_the_memory_limit_ends_as_unknown() {
    let run = TestDir::new().rashomon(&[
        "test",
        "--store",
        "single",
        "--time-limit",
        "1h",
        "--memory-limit",
        "1",
    ]);
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    assert!(run.stdout.contains("more than 1 MiB (--memory-limit)"), "{}", run.full_output());
}

#[test]
fn the_command_that_repeats_a_run_works_if_its_directory_begins_with_a_dash() {
    let dir = TestDir::new();
    let run = dir.rashomon(&["test", "--sim", "--time-limit", "2s", "--seed", "1", "--out=-o"]);
    let command = run.stdout.lines().find_map(|line| line.split_once("rashomon again "));
    let (_, directory) = command.unwrap_or_else(|| panic!("{}", run.full_output()));
    let again = dir.rashomon(&["again", directory]);
    assert_eq!(again.code(), Some(0), "{}", again.full_output());
}
