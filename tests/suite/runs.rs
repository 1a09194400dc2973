//! The whole path over the real binary: nodes as processes, clients over HTTP, faults, a verdict.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::support::Bench;
use serde_json::Value as Json;

/// How soon nothing of a run may be left.
const NOTHING_LEFT: Duration = Duration::from_secs(5);

fn json(path: &Path) -> Json {
    serde_json::from_slice(&fs::read(path).expect("the file is there")).expect("it is JSON")
}

#[test]
fn a_correct_cluster_under_partitions_and_kills_is_valid() {
    let bench = Bench::new();
    let run = bench.rashomon(&[
        "test",
        "--time-limit",
        "9s",
        "--seed",
        "1",
        "--nemesis",
        "partition,kill",
    ]);
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stdout.contains("VALID"), "{}", run.everything());
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);

    let latest = bench.latest();
    let results = json(&latest.join("results.json"));
    assert_eq!(results["verdict"], "valid");
    let faults = results["coverage"]["faults"].as_array().unwrap();
    assert!(
        faults.iter().any(|fault| fault["kind"] == "cut" && fault["took_effect"] == true),
        "{results:#}"
    );
    assert!(
        faults.iter().any(|fault| fault["kind"] == "kill" && fault["took_effect"] == true),
        "{results:#}"
    );
    assert!(results["coverage"]["leaders"].as_array().unwrap().len() >= 2, "{results:#}");
    assert!(results["recovery"]["took_ms"].is_u64(), "{results:#}");
    for file in ["plan.toml", "history.jsonl", "report.html", "nodes/n1/log", "nodes/n5/log"] {
        assert!(latest.join(file).is_file(), "{file} is missing");
    }

    let history = latest.join("history.jsonl");
    let check = bench.rashomon(&["check".as_ref(), history.as_os_str()]);
    assert_eq!(check.code(), Some(0), "{}", check.everything());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn the_append_workload_is_judged_too() {
    let bench = Bench::new();
    let run = bench.rashomon(&[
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
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let results: Json = serde_json::from_str(&run.stdout).expect("stdout is JSON and nothing else");
    assert_eq!(results["verdict"], "valid");
    assert_eq!(results["schema"], 2);
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn nodes_without_a_leader_are_cut_off_and_killed_and_valid() {
    let bench = Bench::new();
    let run = bench.rashomon(&[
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
    ]);
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let results = json(&bench.latest().join("results.json"));
    let faults = results["coverage"]["faults"].as_array().unwrap();
    for kind in ["cut", "kill"] {
        let took_effect = |fault: &Json| fault["kind"] == kind && fault["took_effect"] == true;
        assert!(faults.iter().any(took_effect), "{results:#}");
    }
    assert!(run.stdout.contains("2 faults aimed at it hit a random node"), "{}", run.everything());
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);
}

#[test]
fn a_single_node_is_killed_and_comes_back_with_everything() {
    let bench = Bench::new();
    let run = bench.rashomon(&["test", "--store", "single", "--time-limit", "5s", "--seed", "2"]);
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let results = json(&bench.latest().join("results.json"));
    assert_eq!(results["plan"]["nodes"], 1);
    let faults = results["coverage"]["faults"].as_array().unwrap();
    assert!(faults.iter().all(|fault| fault["kind"] == "kill"), "{results:#}");
    assert!(faults.iter().any(|fault| fault["took_effect"] == true), "{results:#}");
    assert_eq!(results["coverage"]["leaders"], Json::Array(Vec::new()));
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);
}

/// The bug shows only when a client reads from a deposed leader what another has overwritten. So the run has
/// many partitions, and ends at the first violation.
#[test]
fn a_planted_stale_read_is_caught_and_explained() {
    let bench = Bench::new();
    let command = "test --bug stale-read --until-violation --time-limit 180s --rate 300 --seed 1";
    let run = bench.rashomon(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(run.code(), Some(1), "{}", run.everything());
    for words in [
        "VIOLATION",
        "cannot be placed",
        "why        n",
        "again      rashomon again runs/",
        "stopped early by a violation",
    ] {
        assert!(run.stdout.contains(words), "{words} is missing\n{}", run.everything());
    }
    let results = json(&bench.latest().join("results.json"));
    assert_eq!(results["verdict"], "violation");
    let minimal = results["finding"]["minimal"].as_array().unwrap();
    assert!((2..=10).contains(&minimal.len()), "{} operations\n{results:#}", minimal.len());
    assert!(results["reproduce"].as_str().unwrap().contains("--bug stale-read"));
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_run_of_transactions_ends_at_its_first_violation() {
    let bench = Bench::new();
    let bug = ["--workload", "list-append", "--bug", "own-changes-unseen", "--nemesis", "none"];
    let long = ["--until-violation", "--time-limit", "300s"];
    let run = bench.rashomon(&[&["test"], &bug[..], &long[..]].concat());
    assert_eq!(run.code(), Some(1), "{}", run.everything());
    assert!(run.stdout.contains("stopped early by a violation"), "{}", run.stdout);
}

#[test]
fn an_eventual_store_is_not_linearizable_and_keeps_its_guarantees() {
    let bench = Bench::new();
    let store = "eventual:siblings,sessions";
    let arguments = ["test", "--store", store, "--nodes", "3", "--time-limit", "6s", "--seed", "2"];
    let more = ["--nemesis", "partition,kill", "--until-violation"];
    let run = bench.rashomon(&[&arguments[..], &more].concat());
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(!run.stdout.contains("stopped early"), "what it does not guarantee is no violation");
    keeps_its_guarantees(&json(&bench.latest().join("results.json")));
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);
}

/// Says of the results of an eventual store with sessions that all it guarantees was tested and held,
/// and that it is not linearizable, which it does not guarantee.
fn keeps_its_guarantees(results: &Json) {
    assert_eq!(results["verdict"], "valid");
    let rows = results["guarantees"].as_array().unwrap();
    let row = |name| rows.iter().find(|row| row["guarantee"] == name).expect("it is judged");
    let strongest = row("linearizable");
    let judged = (&strongest["given"], &strongest["verdict"]);
    assert_eq!(judged, (&false.into(), &"violated".into()), "{results:#}");
    for name in ["convergence", "no-lost-writes", "read-your-writes", "monotonic-reads"] {
        let row = row(name);
        assert_eq!((&row["given"], &row["verdict"]), (&true.into(), &"held".into()), "{row}");
        assert!(row["tested"].as_u64() > Some(0), "{row}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_killed_harness_leaves_no_process_and_a_readable_history() {
    let bench = Bench::new();
    let run = bench.start(&["test", "--time-limit", "60s", "--seed", "5"]);
    wait_for_history(&bench, 500);
    run.signal("KILL");
    let killed = run.finish();
    assert_eq!(killed.code(), None, "{}", killed.everything());
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);

    let history = bench.latest().join("history.jsonl");
    let check = bench.rashomon(&["check".as_ref(), history.as_os_str()]);
    assert_eq!(check.code(), Some(0), "{}", check.everything());
}

/// What a long run records is packed about once a second.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_killed_long_run_leaves_a_packed_history_that_can_be_read() {
    let bench = Bench::new();
    let run = bench.start(&["test", "--time-limit", "12h", "--seed", "5"]);
    let history = bench.path().join("runs/latest/history.jsonl.gz");
    let began = Instant::now();
    while fs::metadata(&history).map_or(0, |file| file.len()) < 30_000 {
        assert!(began.elapsed() < Duration::from_secs(90), "the run does not get going");
        thread::sleep(Duration::from_millis(50));
    }
    run.signal("KILL");
    let killed = run.finish();
    assert_eq!(killed.code(), None, "{}", killed.everything());
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);

    let mut packed = fs::read(&history).expect("it is there");
    for lost in [0, 100] {
        packed.truncate(packed.len() - lost);
        fs::write(&history, &packed).expect("it can be written");
        let check = bench.rashomon(&["check".as_ref(), history.as_os_str()]);
        assert_eq!(check.code(), Some(0), "{}", check.everything());
    }
}

/// Memory is looked at once a second in a short run, and once a minute in a long one.
#[test]
#[cfg(target_os = "linux")]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn the_memory_of_every_process_is_in_the_report() {
    let bench = Bench::new();
    let run = bench.rashomon(&["test", "--time-limit", "3s", "--seed", "5", "--verbose"]);
    assert!(run.stdout.contains("\nmemory     n1 "), "{}", run.everything());
    let results = json(&bench.latest().join("results.json"));
    let readings = results["coverage"]["memory"].as_array().expect("there are some");
    assert!(readings.len() > 1, "{results:#}");
    for process in ["n1", "n2", "n3", "n4", "n5", "rashomon"] {
        assert!(
            readings[0]["bytes"][process].as_u64() > Some(1 << 20),
            "{process}: {}",
            readings[0]
        );
    }
    let page = fs::read_to_string(bench.latest().join("report.html")).expect("it is written");
    assert!(page.contains("<section id=\"memory\">"));
}

#[test]
#[cfg(target_os = "linux")]
fn nodes_that_are_paused_end_with_a_killed_harness_too() {
    let bench = Bench::new();
    let steps = "at 0.5s pause everyone";
    let run = bench.start(&["test", "--time-limit", "60s", "--seed", "5", "--schedule", steps]);
    let deadline = Instant::now() + Duration::from_secs(90);
    let is_paused = || {
        let history = fs::read_to_string(bench.path().join("runs/latest/history.jsonl"));
        history.is_ok_and(|history| history.contains("\"pause\""))
    };
    while !is_paused() {
        assert!(Instant::now() < deadline, "the run does not get going");
        thread::sleep(Duration::from_millis(50));
    }
    run.signal("KILL");
    let killed = run.finish();
    assert_eq!(killed.code(), None, "{}", killed.everything());
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);
}

#[test]
fn ctrl_c_stops_heals_judges_and_reports() {
    let bench = Bench::new();
    let run = bench.start(&["test", "--time-limit", "60s", "--seed", "6"]);
    wait_for_history(&bench, 500);
    run.signal("INT");
    let stopped = run.finish();
    assert_eq!(stopped.code(), Some(130), "{}", stopped.everything());
    assert!(
        stopped.stdout.contains("VALID") || stopped.stdout.contains("UNKNOWN"),
        "{}",
        stopped.everything()
    );
    assert!(bench.latest().join("report.html").is_file());
    assert_eq!(json(&bench.latest().join("results.json"))["stopped_by"], "SIGINT");
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);
}

#[test]
fn wrong_arguments_are_refused_before_anything_starts() {
    let bench = Bench::new();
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
        let run = bench.rashomon(arguments);
        assert_eq!(run.code(), Some(2), "{arguments:?}\n{}", run.everything());
        assert!(!run.stderr.is_empty(), "{arguments:?} is refused without a word");
        assert!(!run.stderr.contains("panicked"), "{}", run.everything());
    }
    assert!(!bench.path().join("runs").exists());
}

/// Waits until a run has recorded so many events.
fn wait_for_history(bench: &Bench, events: usize) {
    let began = Instant::now();
    let history = bench.path().join("runs/latest/history.jsonl");
    while fs::read_to_string(&history).map_or(0, |text| text.lines().count()) < events {
        assert!(began.elapsed() < Duration::from_secs(90), "the run does not get going");
        thread::sleep(Duration::from_millis(50));
    }
}

/// A store that does not claim to be linearizable is judged by what it guarantees, and that it is not
/// linearizable is shown; the history alone says the same.
#[test]
fn what_an_eventual_store_guarantees_is_seen_in_its_history_alone() {
    let bench = Bench::new();
    let run = bench.rashomon(&[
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
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stdout.contains("not linearizable, as expected"), "{}", run.everything());
    assert_eq!(bench.processes_after(NOTHING_LEFT), [""; 0]);

    let results = json(&bench.latest().join("results.json"));
    keeps_its_guarantees(&results);
    let minimal = results["finding"]["minimal"].as_array().unwrap();
    assert!((2..=10).contains(&minimal.len()), "{} operations\n{results:#}", minimal.len());

    let guarantees = "convergence,no-lost-writes,read-your-writes,monotonic-reads";
    let history = "runs/latest/history.jsonl";
    let check =
        bench.rashomon(&["check", "--guarantees", guarantees, "--clocks", "hybrid", history]);
    assert_eq!(check.code(), Some(0), "{}", check.everything());

    // Beside its plan it is judged by the guarantees of its store, and elsewhere as any other.
    let check = bench.rashomon(&["check", history]);
    assert_eq!(check.code(), run.code(), "{}", check.everything());
    assert!(check.stdout.contains("read-your-writes       held"), "{}", check.everything());
    fs::copy(bench.path().join(history), bench.path().join("history.jsonl")).unwrap();
    let check = bench.rashomon(&["check", "history.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.everything());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn nodes_are_paused_and_their_clocks_and_disks_made_wrong_by_a_schedule_from_a_file() {
    let bench = Bench::new();
    bench.write(
        "faults.txt",
        "# Each is seen in the history, and undone.\n\
         at 1s pause random 1\nat 2s resume\nat 2.2s leap everyone by 3s\n\
         at 2.5s drift minority at 400%\nat 3.4s steady\nat 3.6s stall leader by 60ms for 0.6s\n\
         at 4.4s fill random 1\nat 6.4s clear\n\
         at 6.5s slow leader | rest by 30ms\nat 7.5s heal\n",
    );
    let run = bench.rashomon(&[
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
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let results = fs::read_to_string(bench.latest().join("results.json")).expect("it is kept");
    let results: serde_json::Value = serde_json::from_str(&results).expect("it is JSON");
    let faults = results["coverage"]["faults"].as_array().expect("faults");
    let of = |kind: &str| {
        let found = faults.iter().find(|fault| fault["kind"] == kind);
        found.unwrap_or_else(|| panic!("no {kind}: {faults:?}")).clone()
    };
    for (kind, observed) in [
        ("pause", "was paused for "),
        ("leap", "clocks of n1, n2, n3 jump ahead by 3s; "),
        ("drift", "runs true again"),
        ("stall", "writes as usual"),
        ("fill", " full; "),
        ("slow", "had lost or delayed messages"),
    ] {
        let fault = of(kind);
        assert_eq!(fault["took_effect"], true, "{fault}");
        assert!(fault["observed"].as_str().unwrap().contains(observed), "{fault}");
        assert!(fault["to_ns"].is_u64(), "{fault}");
    }
    // The end of a fault is one line, with what was seen of it.
    assert_eq!(run.stderr.matches("network healed; ").count(), 1, "{}", run.everything());
    assert!(!run.stderr.contains("heal: "), "{}", run.everything());
    // Each node logs its own faults.
    let log = |node: u8| {
        fs::read_to_string(bench.latest().join(format!("nodes/n{node}/log"))).expect("a log")
    };
    let all: String = (1..=3).map(log).collect();
    assert!(all.matches("fault: leap 3000000000").count() >= 3, "{all}");
    assert!(all.contains("there is no room"), "{all}");
    // The command that does it again has the steps in it.
    let again = results["reproduce"].as_str().expect("a command");
    assert!(again.contains("--schedule 'seed 0; at 1s pause random 1; "), "{again}");
    for (steps, words) in [
        ("faults.tx", "cannot read the file faults.tx"),
        ("at 1s leap leader", "expected `by` and a time"),
        ("at 1s drift leader at 0%", "per cent from `1%`"),
        ("at 1s drift leader at 5", "per cent from `1%`"),
        ("at 99s resume", "after the time limit"),
    ] {
        let run = bench.rashomon(&["test", "--schedule", steps]);
        assert_eq!(run.code(), Some(2), "{steps}\n{}", run.everything());
        assert!(run.stderr.contains(words), "{steps}\n{}", run.everything());
    }
}

/// What faults came to, as a history tells it, in order.
fn done(history: &std::path::Path) -> Vec<String> {
    let text = fs::read_to_string(history).expect("a history");
    let events = text.lines().map(|line| serde_json::from_str(line).expect("JSON"));
    let faults = events.filter(|event: &serde_json::Value| event["process"] == "nemesis");
    faults.filter_map(|event| event["value"]["done"].as_str().map(str::to_owned)).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_schedule_comes_to_the_same_live_and_simulated() {
    let bench = Bench::new();
    let steps = "seed 9\nat 0.5s kill random 1\nat 0.9s restart\nat 1s cut minority | rest\n\
                 at 1.4s heal\nat 1.5s pause random 2\nat 1.8s resume\nat 2s drift random 1 at 200%\n\
                 at 2.2s slow random 1 -> rest by 5ms\nat 2.6s heal\nat 2.6s steady\n\
                 at 2.8s kill random 2\nat 2.9s leap random 1 by 1s\nat 3s restart random 1\n";
    bench.write("faults.txt", steps);
    let common = ["--nodes", "5", "--seed", "9", "--time-limit", "6s", "--schedule", "faults.txt"];
    let live = bench.rashomon(&[&["test"], &common[..]].concat());
    assert_eq!(live.code(), Some(0), "{}", live.everything());
    let live = done(&bench.latest().join("history.jsonl"));
    let sim =
        bench.rashomon(&[&["sim", "--nemesis", "none", "--out", "runs"], &common[..]].concat());
    assert_eq!(sim.code(), Some(0), "{}", sim.everything());
    assert_eq!(live, done(&bench.latest().join("history.jsonl")));
    assert_eq!(live.len(), 7, "{live:?}");
}

#[cfg(target_os = "linux")]
#[test]
fn a_run_that_takes_too_much_memory_is_ended_as_unknown() {
    let run = Bench::new().rashomon(&[
        "test",
        "--store",
        "single",
        "--time-limit",
        "1h",
        "--memory-limit",
        "1",
    ]);
    assert_eq!(run.code(), Some(3), "{}", run.everything());
    assert!(run.stdout.contains("more than 1 MiB (--memory-limit)"), "{}", run.everything());
}
