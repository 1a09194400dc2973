//! End-to-end tests of `rashomon compare`.

use std::fs;

use serde_json::Value;

use crate::support::browser;
use crate::support::browser::start_browser;
use crate::support::{CommandOutput, TestDir};

const SHORT: [&str; 8] = ["--sim", "--seed", "7", "--time-limit", "8s", "--nodes", "3", "--json"];

/// Naming the workload leaves out the contention runs.
const MEASURED_ONLY: [&str; 4] = ["--runs", "4", "--workload", "register:keys=9"];

fn compare(dir: &TestDir, stores: &[&str], more: &[&str]) -> CommandOutput {
    dir.rashomon(&[&["compare"], stores, &SHORT, more].concat())
}

fn data(run: &CommandOutput) -> Value {
    serde_json::from_str(&run.stdout)
        .unwrap_or_else(|error| panic!("{error}\n{}", run.full_output()))
}

/// Returns the entry for `store` in the comparison's JSON.
fn store_entry<'a>(data: &'a Value, store: &str) -> &'a Value {
    let standings = data["standings"].as_array().expect("a list of stores");
    standings.iter().find(|it| it["name"] == store).unwrap_or_else(|| panic!("{store}: {data}"))
}

/// Returns the results of `store` for the guarantee `name`.
fn guarantee_entry<'a>(data: &'a Value, store: &str, name: &str) -> &'a Value {
    let guarantees = store_entry(data, store)["ladder"].as_array().expect("a list of guarantees");
    let found = guarantees.iter().find(|it| it["name"] == name);
    found.unwrap_or_else(|| panic!("{name}: {guarantees:?}"))
}

fn violated_runs(data: &Value, store: &str, name: &str) -> u64 {
    guarantee_entry(data, store, name)["violated"].as_u64().expect("a count")
}

fn held_runs(data: &Value, store: &str, name: &str) -> u64 {
    guarantee_entry(data, store, name)["held"].as_u64().expect("a count")
}

/// Returns the availability of `store` in one phase, or on one side of a partition.
fn availability(data: &Value, store: &str, part: &str) -> f64 {
    let counts = &store_entry(data, store)["cost"][part];
    counts["availability"].as_f64().unwrap_or_else(|| panic!("{store}, {part}: {counts}"))
}

#[test]
#[ignore = "slow tier"]
fn healthy_stores_are_available_before_the_first_fault() {
    let stores = ["raft", "paxos", "eventual", "single"];
    let run = compare(&TestDir::new(), &stores, &["--runs", "4", "--schedule", "at 7.9s heal"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let data = data(&run);
    for store in stores {
        let before = &store_entry(&data, store)["cost"]["before"];
        assert!(before["due"].as_u64() > Some(5_000), "{store}: {before}");
        assert_eq!(before["left_out"], 0, "{store}: {before}");
        assert!(availability(&data, store, "before") >= 0.99, "{store}: {before}");
    }
}

#[test]
#[ignore = "slow tier"]
fn the_majority_side_of_raft_is_unavailable_only_during_the_election() {
    let schedule = "at 1s cut leader | rest; at 7s heal";
    let run = compare(&TestDir::new(), &["raft"], &["--runs", "4", "--schedule", schedule]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let data = data(&run);
    let cost = &store_entry(&data, "raft")["cost"];
    // An election takes up to 0.6 s of the 6 s that the partition lasts.
    assert!((0.88..1.0).contains(&availability(&data, "raft", "majority")), "{cost}");
    assert_eq!(cost["majority"]["left_out"], 0, "{cost}");
    assert!(availability(&data, "raft", "minority") < 0.02, "{cost}");
}

#[test]
#[ignore = "slow tier"]
fn again_repeats_a_simulated_run_of_a_comparison() {
    let dir = TestDir::new();
    let run = compare(&dir, &["raft"], &[]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let first = dir.latest_run().join("raft").canonicalize().expect("the run directory exists");
    let again = dir.rashomon(&["again", first.to_str().expect("a UTF-8 path"), "--json"]);
    assert_eq!(again.code(), Some(0), "{}", again.full_output());
    let text = fs::read_to_string(first.join("results.json")).expect("the file exists");
    let before: Value = serde_json::from_str(&text).expect("valid JSON");
    assert!(before["functions"].is_object() || before["functions"].is_array(), "{before}");
    assert_eq!(data(&again)["functions"], before["functions"]);
}

#[test]
#[ignore = "slow tier"]
fn strong_and_eventual_stores_trade_consistency_for_availability() {
    let dir = TestDir::new();
    let run = compare(&dir, &["raft", "paxos", "eventual", "single"], &MEASURED_ONLY);
    assert_eq!(run.code(), Some(0), "every store must meet its guarantees\n{}", run.full_output());
    let data = data(&run);
    for strong in ["raft", "paxos", "single"] {
        assert_eq!(held_runs(&data, strong, "linearizable"), 4, "{strong}");
        assert_eq!(store_entry(&data, strong)["age"]["stale"], 0, "{strong}");
    }
    assert!(violated_runs(&data, "eventual", "linearizable") >= 3);
    let example = &guarantee_entry(&data, "eventual", "linearizable")["example"];
    let shown = example["operations"].as_array().expect("operations").len();
    assert!((1..=10).contains(&shown), "the counterexample must be small: {example}");
    for guarantee in ["convergence", "no-lost-writes", "no-values-from-nowhere"] {
        assert_eq!(held_runs(&data, "eventual", guarantee), 4, "{guarantee}");
    }
    assert!(store_entry(&data, "eventual")["age"]["stale"].as_u64() > Some(0));
    let availability_of = |store: &str, part: &str| availability(&data, store, part);
    for store in ["raft", "paxos", "eventual", "single"] {
        assert!(availability_of(store, "before") >= 0.99, "{store}");
    }
    for strong in ["raft", "paxos"] {
        assert!(availability_of(strong, "minority") < 0.3, "{strong} must not serve a minority");
        assert_eq!(store_entry(&data, strong)["reading"]["partition"], "consistency", "{strong}");
    }
    assert!(availability_of("eventual", "minority") > 0.9);
    assert_eq!(store_entry(&data, "eventual")["reading"]["partition"], "availability");
    // A second comparison gives identical results, except for the run directories.
    let again = compare(&dir, &["raft", "paxos", "eventual", "single"], &MEASURED_ONLY);
    let normalised = |run: &CommandOutput| {
        let without_directories = |text: &str| {
            let mut data: Value = serde_json::from_str(text).expect("valid JSON");
            for standing in data["standings"].as_array_mut().into_iter().flatten() {
                for run in standing["runs"].as_array_mut().into_iter().flatten() {
                    run.as_object_mut().map(|run| run.remove("directory"));
                }
            }
            data.to_string()
        };
        without_directories(&run.stdout)
    };
    assert_eq!(normalised(&run), normalised(&again));
}

#[test]
#[ignore = "slow tier"]
fn a_quorum_sweep_fits_80_columns_and_verbose_adds_the_details() {
    let dir = TestDir::new();
    let stores = ["raft", "eventual:r=1,w=1", "eventual:r=2,w=2", "eventual:r=3,w=3"];
    let output = |more: &[&str]| {
        let options = ["--sim", "--seed", "7", "--time-limit", "5s", "--rate", "60"];
        let schedule = ["--schedule", "at 1s cut leader | rest; at 4s heal"];
        let run = dir.rashomon(&[&["compare"], &stores[..], &options, &schedule, more].concat());
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
        run.stdout
    };
    let summary = output(&[]);
    assert!(summary.lines().count() <= 32, "{summary}");
    let tables = summary.lines().skip(3).take_while(|line| !line.starts_with("observed "));
    assert!(tables.clone().all(|line| line.chars().count() <= 80), "{summary}");
    let row = |store: &str| {
        let rows = tables.clone().filter_map(|line| line.strip_prefix(&format!("{store} ")));
        let cells = rows.flat_map(|row| row.split("  ")).map(str::trim);
        cells.filter(|cell| !cell.is_empty()).collect::<Vec<_>>()
    };
    // Columns: observed, availability on each side, latency, three lags, and the time to agree.
    let (raft, eventual) = (row("raft"), row("eventual"));
    assert_eq!((raft[0], raft[2]), ("linearizable", "0.0 %"), "{summary}");
    assert_eq!(raft[4..7], ["none"; 3], "{summary}");
    assert_eq!(
        (eventual[0], eventual[2], eventual[6]),
        ("convergence", "100 %", "3.0 s"),
        "{summary}"
    );
    assert!(
        summary.contains("anomalies  eventual: ") && summary.contains("has challenged"),
        "{summary}"
    );
    // One replica can reject a compare-and-set, but that serves no write. No run has tried to break
    // linearizability.
    let overlapping = row("eventual:r=3,w=3");
    assert_eq!((overlapping[0], overlapping[2]), ("convergence", "0.0 %"), "{summary}");
    assert_eq!(overlapping[4..7], ["none"; 3], "{summary}");
    assert!(!summary.to_lowercase().contains("violat"), "an allowed anomaly is not a violation");

    let verbose = output(&["--verbose"]);
    for detail in ["Stale reads †", "PC/EC", "PA/E", "favoured availability", "digest"] {
        assert!(verbose.contains(detail) && !summary.contains(detail), "{detail}\n{verbose}");
    }
    assert_eq!(
        output(&["--quiet"]),
        "VALID      every store met the guarantees that were tested. For eventual, \
         eventual:r=2,w=2 and eventual:r=3,w=3, no-resurrection was not tested\n"
    );
}

#[test]
fn without_stores_raft_is_compared_with_eventual_in_any_workload() {
    let dir = TestDir::new();
    let run = compare(&dir, &[], &["--workload", "set", "--rate", "30"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let data = data(&run);
    assert!(
        data["reproduce"].as_str().unwrap().starts_with("rashomon compare raft eventual --sim")
    );
    let stale_reads = |store: &str| {
        let first = &store_entry(&data, store)["anomalies"][0];
        assert_eq!(first["kind"], "stale-read");
        first["count"].as_u64().expect("a count")
    };
    assert_eq!(stale_reads("raft"), 0);
    let line = format!("anomalies  eventual: {} stale reads", stale_reads("eventual"));
    assert!(stale_reads("eventual") > 0 && run.stderr.contains(&line), "{}", run.stderr);
    let lag = |store| store_entry(&data, store)["visibility"]["worst_lag_in_faults"]["ns"].as_u64();
    assert!(lag("raft") == Some(0) && lag("eventual") > Some(1_000_000_000), "{}", run.stderr);
    // The share of stale reads is not measured for sets, so the page must not give it as zero.
    let page = fs::read_to_string(dir.latest_run().join("comparison.html")).unwrap();
    assert!(page.contains("What clients noticed") && !page.contains("Stale reads"));
}

#[test]
#[ignore = "slow tier"]
fn the_warning_of_a_run_is_shown_beside_the_figures_that_it_affects() {
    let dir = TestDir::new();
    let clean = compare(&dir, &[], &["--workload", "register", "--rate", "20"]);
    assert!(!clean.stderr.contains('!'), "{}", clean.full_output());
    dir.remove_comparison_log();
    let path = dir.latest_run().join("raft/results.json");
    let mut results: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    let warning = "the machine was busy, which distorts latency and availability: <i>";
    results["notes"] = serde_json::json!([{ "kind": "busy-machine", "text": warning }]);
    fs::write(path, results.to_string()).unwrap();

    let table = dir.rashomon(&["report", "runs/latest"]);
    assert_eq!(table.code(), Some(0), "{}", table.full_output());
    let marked_cells = |store: &str| {
        let rows = table.stdout.lines().filter_map(|line| line.strip_prefix(store));
        let cells = rows.flat_map(|row| row.split("  ")).map(str::trim);
        let cells = cells.filter(|cell| !cell.is_empty());
        Vec::from_iter(cells.enumerate().filter(|(_, cell)| cell.ends_with('!')).map(|(at, _)| at))
    };
    // Every column but that of the guarantee.
    assert_eq!(marked_cells("raft "), [1, 2, 3, 4, 5, 6, 7], "{}", table.stdout);
    assert_eq!(marked_cells("eventual "), [0; 0], "{}", table.stdout);
    assert!(table.stdout.contains(&format!("warning    raft: {warning}\n")), "{}", table.stdout);
    let page = fs::read_to_string(dir.latest_run().join("comparison.html")).unwrap();
    assert!(page.contains(&warning.replace("<i>", "&lt;i&gt;")));
    assert!(page.contains("% !</text>") && page.contains("ms !</text>"));
}

/// Each built-in store and setting, with the strongest guarantee that it has.
const STRONGEST: [(&str, &str); 15] = [
    ("eventual:r=3,w=3", "convergence"),
    ("eventual:sessions", "convergence"),
    ("raft:reads=local", "convergence"),
    ("raft", "linearizable"),
    ("raft:reads=lease", "linearizable"),
    ("raft:isolation=read-committed", "linearizable"),
    ("paxos", "linearizable"),
    ("paxos:compete", "linearizable"),
    ("paxos:prepare=4,accept=2", "linearizable"),
    ("single", "linearizable"),
    ("eventual", "convergence"),
    ("eventual:r=2,w=2", "convergence"),
    ("eventual:r=3,w=3,sessions", "convergence"),
    ("eventual:siblings", "convergence"),
    ("eventual:handoff=off", "convergence"),
];

/// Asserts that a comparison observes the strongest guarantee of `stores`, in all `seeds` but `misses`.
fn assert_observed(stores: &[(&str, &str)], seeds: u64, time_limit: &str, misses: usize) {
    for (store, expected) in stores {
        let observe = |seed: u64| {
            let line =
                format!("compare {store} --sim --json --seed {seed} --time-limit {time_limit}");
            let run = TestDir::new().rashomon(&Vec::from_iter(line.split(' ')));
            assert_eq!(run.code(), Some(0), "{}", run.full_output());
            let entry = &data(&run)["standings"][0];
            let counts = entry["anomalies"].as_array().into_iter().flatten();
            let anomalies: u64 = counts.map(|it| it["count"].as_u64().unwrap()).sum();
            assert!(*expected != "linearizable" || anomalies == 0, "{}", entry["anomalies"]);
            let mut ladder = entry["ladder"].as_array().unwrap().iter();
            ladder.find(|it| it["held"] == 1).unwrap()["name"].clone()
        };
        let wrong = Vec::from_iter((1..=seeds).map(observe).filter(|it| it != expected));
        println!("{store}: {expected} in {} of {seeds} seeds", seeds - wrong.len() as u64);
        assert!(wrong.len() <= misses, "{store} was observed to be {wrong:?}");
    }
}

#[test]
#[ignore = "slow tier"]
fn the_observed_guarantee_is_the_true_one() {
    assert_observed(&STRONGEST[..4], 1, "5s", 0);
}

#[test]
#[ignore = "slow tier"]
fn the_observed_guarantee_is_the_true_one_for_every_store_in_19_of_20_seeds() {
    assert_observed(&STRONGEST, 20, "15s", 1);
}

/// In this seed, the store's few answers from its lagging replica happen to be causal.
#[test]
fn a_store_that_waits_for_its_slow_links_is_not_credited_with_causality() {
    let line = "compare eventual:r=3,w=3,sessions --sim --seed 18 --time-limit 7s";
    let run = TestDir::new().rashomon(&line.split(' ').collect::<Vec<_>>());
    let row = run.stdout.lines().find(|row| row.starts_with("eventual:"));
    let observed = row.and_then(|row| row.split_whitespace().nth(1));
    assert_eq!(observed, Some("convergence"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn no_store_is_credited_with_a_guarantee_that_it_lacks_in_any_of_40_seeds() {
    let weak = STRONGEST.into_iter().filter(|(_, strongest)| *strongest == "convergence");
    for ((store, _), load) in
        weak.flat_map(|store| ["7s", "2s --rate 40"].map(|load| (store, load)))
    {
        for seed in 1..=40 {
            let line = format!("compare {store} --sim --seed {seed} --time-limit {load}");
            let run = TestDir::new().rashomon(&Vec::from_iter(line.split(' ')));
            let row = run.stdout.lines().find(|row| row.starts_with(&format!("{store} ")));
            let observed = row.and_then(|row| row.split_whitespace().nth(1));
            assert_eq!(observed, Some("convergence"), "{line}\n{}", run.full_output());
        }
    }
}

#[test]
fn a_session_guarantee_must_hold_across_nodes_only_with_roam() {
    let line = "compare eventual --expect eventual=monotonic-reads --sim --seed 1 --time-limit 2s --rate 60";
    for (more, code) in [("", 0), (" --roam", 1)] {
        let run = TestDir::new().rashomon(&Vec::from_iter(format!("{line}{more}").split(' ')));
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        let has_note = run.stdout.contains("only for clients that stay at one node");
        assert_eq!(has_note, code == 0, "{}", run.stdout);
        let row = run.stdout.lines().find(|it| it.starts_with("eventual ")).expect("a row");
        assert_eq!(row.split_whitespace().nth(1), Some("convergence"), "{row}");
    }
}

#[test]
#[ignore = "slow tier"]
fn session_guarantees_hold_for_clients_that_switch_nodes() {
    let stores = ["eventual", "eventual:sessions"];
    let run = compare(&TestDir::new(), &stores, &[&MEASURED_ONLY[..], &["--roam"]].concat());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let data = data(&run);
    for guarantee in ["read-your-writes", "monotonic-reads"] {
        assert!(violated_runs(&data, "eventual", guarantee) >= 1, "{guarantee}");
        assert_eq!(held_runs(&data, "eventual:sessions", guarantee), 4, "{guarantee}");
    }
}

#[test]
#[ignore = "slow tier"]
fn overlapping_quorums_are_not_linearizable() {
    // Slow links delay a write's arrival at some replicas, so one read can return the new value and
    // a later read the old one.
    let more = ["--runs", "2", "--roam", "--nemesis", "link"];
    let run = compare(&TestDir::new(), &["eventual:r=2,w=2"], &more);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(violated_runs(&data(&run), "eventual:r=2,w=2", "linearizable") >= 1);
}

#[test]
#[ignore = "slow tier"]
fn expect_overrides_the_guarantees_that_a_store_claims() {
    let dir = TestDir::new();
    let run = compare(&dir, &["eventual"], &["--expect", "eventual=linearizable"]);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stderr.contains("VIOLATION  eventual: key "), "{}", run.full_output());
    assert_eq!(violated_runs(&data(&run), "eventual", "linearizable"), 1);
    let run = compare(&dir, &["raft:reads=local"], &["--runs", "2"]);
    assert_eq!(run.code(), Some(0), "local reads are allowed to be stale\n{}", run.full_output());
    let data = data(&run);
    assert!(store_entry(&data, "raft:reads=local")["age"]["stale"].as_u64() > Some(0), "{data}");
    let run = compare(&dir, &["raft:reads=local"], &["--expect", "raft:reads=local=linearizable"]);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
}

#[test]
fn invalid_arguments_are_explained_before_any_run_starts() {
    let dir = TestDir::new();
    for (arguments, words) in [
        (&["compare", "rafts"][..], "unknown store"),
        (&["compare", "paxos:reads=local"], "unknown paxos setting \"reads=local\""),
        (&["compare", "raft", "raft"], "listed twice"),
        (
            &["compare", "raft", "--expect", "paxos=none"],
            "paxos is not one of the stores being tested",
        ),
        (&["compare", "raft", "--expect", "raft=speed"], "`speed`"),
        (&["compare", "raft", "--expect", "raft"], "unknown guarantee `raft`"),
        (
            &["compare", "eventual", "--workload", "append"],
            "supported workloads: register, delete, set, counter",
        ),
        (&["compare", "eventual:r=9"], "9"),
        (&["compare", "raft", "--schedule", "at 99s heal"], "after the time limit"),
        (&["compare", "raft", "--schedule", "at 1s kill n9"], "n9"),
        (&["compare", "raft", "--live", "--sim"], "cannot be used with"),
    ] {
        let run = dir.rashomon(arguments);
        assert_eq!(run.code(), Some(2), "{arguments:?}\n{}", run.full_output());
        assert!(run.stderr.contains(words), "{arguments:?}\n{}", run.full_output());
    }
    assert!(!dir.path().join("runs").exists(), "no run may have started");
}

#[test]
#[ignore = "slow tier"]
fn stores_can_be_compared_on_real_processes() {
    let dir = TestDir::new();
    let run = dir.rashomon(&[
        "compare",
        "raft",
        "eventual",
        "--time-limit",
        "6s",
        "--nodes",
        "3",
        "--seed",
        "7",
        "--rate",
        "60",
        "--schedule",
        "at 2s cut leader | rest; at 5s heal",
    ]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let latest = dir.latest_run();
    let text = fs::read_to_string(latest.join("comparison.json")).expect("the file exists");
    let data: Value = serde_json::from_str(&text).expect("valid JSON");
    assert_eq!(data["manner"], "live");
    for store in ["raft", "eventual"] {
        for file in ["history.jsonl", "plan.toml", "report.html", "delay.json"] {
            assert!(latest.join(store).join(file).is_file(), "{store}: {file}");
        }
        // More than 20 requests were scheduled for nodes on the minority side of the partition.
        let cost = &store_entry(&data, store)["cost"];
        assert!(cost["minority"]["due"].as_u64() > Some(20), "{store}: {cost}");
        // Lenient, because a busy machine can stall a node. The simulated tests require 99 %.
        assert!(availability(&data, store, "before") >= 0.8, "{store}: {cost}");
    }
    let operations = |store: &str| {
        let plan =
            fs::read_to_string(latest.join(store).join("plan.toml")).expect("the file exists");
        plan.split("operations").nth(1).map(str::to_owned)
    };
    assert!(operations("raft").is_some());
    assert_eq!(operations("raft"), operations("eventual"));
    let check = dir.rashomon(&["check", "runs/latest/raft/history.jsonl"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
}

#[test]
#[ignore = "slow tier"]
fn the_page_is_self_contained_and_links_to_counterexamples() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    let run = compare(&dir, &["raft", "eventual", "eventual:siblings", "single"], &[]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    for dark in [false, true] {
        browser.set_dark(dark);
        browser.show(&dir.latest_run().join("comparison.html"));
        let heading = browser.evaluate("document.querySelector('h1').textContent");
        assert!(
            heading.as_str().unwrap().contains("raft and single stayed linearizable"),
            "{heading}"
        );
        let first_figure = "document.querySelector('main figure svg').classList.contains('lanes')";
        assert_eq!(browser.evaluate(first_figure), true);
        for selector in [".answers", "#requests figcaption"] {
            assert!(
                browser::is_in_viewport(&mut browser, selector),
                "{selector} is outside the viewport"
            );
        }
        let legible = "(() => { const of = (e, p) => getComputedStyle(e).getPropertyValue(p); \
             const cell = document.querySelector('.stores td.held'); \
             return of(cell, 'color') !== of(document.body, 'background-color'); })()";
        assert_eq!(browser.evaluate(legible), true);
        browser.evaluate("document.querySelector('.stores td.broken a').click()");
        browser.wait_for("location.hash.startsWith('#anomaly-')");
        let shown = "document.querySelector(location.hash + ' svg.picture') !== null";
        assert_eq!(browser.evaluate(shown), true);
        assert_eq!(browser.evaluate("document.scripts.length"), 0);
        assert_eq!(browser.problems(), [] as [&str; 0]);
    }
    // The page links to a report for each store's run.
    let link = "document.querySelector('a[href$=\"3-eventual/report.html\"]').href";
    let link = browser.evaluate(link);
    let path = link.as_str().and_then(|link| link.strip_prefix("file://")).expect("a file");
    assert!(std::path::Path::new(path).is_file(), "{path}");
    browser.set_width(390);
    browser.show(&dir.latest_run().join("comparison.html"));
    let answers_fit = "[...document.querySelectorAll('.answers td')].every(cell => \
                       cell.getBoundingClientRect().right <= innerWidth)";
    assert_eq!(browser.evaluate(answers_fit), true, "on a phone");
    let fits = "document.querySelector('.lanes').getBoundingClientRect().right <= innerWidth";
    assert_eq!(browser.evaluate(fits), true);
    let curves_fit = "[...document.querySelectorAll('.curves .curve')].filter(curve => \
                      curve.getBoundingClientRect().right <= innerWidth).length";
    assert_eq!(browser.evaluate(curves_fit), 7, "two for each store, but one for a single node");
}

#[test]
#[ignore = "slow tier"]
fn writes_are_lost_only_by_a_clock_fault_and_a_note_explains_the_guarantee() {
    let output = |fault: &str| {
        let schedule = format!("at 0s cut n1,n2 | rest; {fault} at 6s heal");
        let options = ["--sim", "--seed", "1", "--time-limit", "7s", "--schedule", &schedule];
        let dir = TestDir::new();
        let run = dir.rashomon(&[&["compare", "eventual"], &options[..]].concat());
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
        [run.stdout, fs::read_to_string(dir.latest_run().join("comparison.html")).unwrap()]
    };
    assert!(!output("")[0].contains("lost write"));
    for text in output("at 0.1s clock-jump n1 by 5s;") {
        assert!(text.contains("no-lost-writes allows that"), "{text}");
    }
}

#[test]
#[ignore = "slow tier"]
fn naming_a_default_changes_no_figure() {
    let table = |options: &str| {
        let line = format!("compare eventual:r=3,w=3 --sim --seed 2 --time-limit 3s {options}");
        let run = TestDir::new().rashomon(&Vec::from_iter(line.split_whitespace()));
        let figures = run.stdout.lines().skip(1).filter(|line| !line.starts_with("report "));
        Vec::from_iter(figures.map(str::to_owned))
    };
    let plain = table("");
    assert!(plain.iter().any(|line| line.contains("lost update")), "{plain:?}");
    for options in [
        "--workload register",
        "--workload register:key-dist=uniform",
        "--nemesis partition --nodes 5 --concurrency 10 --rate 200 --runs 1",
    ] {
        assert_eq!(table(options), plain, "{options}");
    }
}

#[test]
fn a_guarantee_is_observed_only_if_it_is_claimed_or_a_contention_run_has_tested_it() {
    let split = ["--schedule", "at 0s cut n1 | rest", "--rate", "40"];
    let stores = ["eventual", "eventual:r=2,w=2", "eventual:sessions", "raft:reads=local", "raft"];
    let run = compare(&TestDir::new(), &stores, &split);
    let observed = stores.map(|store| {
        let row = run.stderr.lines().find(|line| line.starts_with(&format!("{store} ")));
        row.unwrap_or_else(|| panic!("{}", run.full_output())).split_whitespace().nth(1).unwrap()
    });
    assert_eq!(
        observed,
        ["convergence", "convergence", "convergence", "convergence", "linearizable"]
    );
    assert_eq!(held_runs(&data(&run), "eventual:sessions", "monotonic-reads"), 1);
    assert!(run.stderr.contains("leaves out unclaimed guarantees"), "{}", run.stderr);
}

#[test]
fn a_stored_comparison_has_the_same_lag_or_says_that_it_was_not_measured() {
    let table = |text: &str| {
        Vec::from_iter(text.lines().filter(|line| line.starts_with("eventual ")).map(str::to_owned))
    };
    // Without a log, the second seed is not stored, so it is simulated again.
    for runs in ["2", "1"] {
        let dir = TestDir::new();
        let run =
            compare(&dir, &["eventual"], &["--runs", runs, "--workload", "set", "--rate", "20"]);
        let report = || dir.rashomon(&["report", "runs/latest"]);
        assert!(run.stderr.contains("replication lag"), "{}", run.stderr);
        assert_eq!(table(&report().stdout), table(&run.stderr));
        dir.remove_comparison_log();
        assert_eq!(table(&report().stdout), table(&run.stderr));
        if runs == "1" {
            let probe = dir.latest_run().join("eventual/probe.json");
            fs::write(&probe, "{").unwrap();
            assert!(report().stderr.contains("probe.json: EOF"), "{}", report().full_output());
            fs::remove_file(probe).unwrap();
            assert!(report().stdout.contains("replication lag was not measured"));
        }
    }
    let counters =
        compare(&TestDir::new(), &["eventual"], &["--workload", "counter", "--rate", "20"]);
    assert!(counters.stderr.contains("replication lag was not measured"), "{}", counters.stderr);
}

#[test]
fn the_lag_of_a_restarted_node_is_measured_whatever_the_store_claims() {
    for claim in ["convergence", "linearizable"] {
        let options = ["--schedule", "at 1s kill n1 for 3s", "--rate", "30", "--expect", claim];
        let run = compare(&TestDir::new(), &["eventual"], &options);
        let lag = &data(&run)["standings"][0]["visibility"]["worst_lag_in_faults"]["ns"];
        assert!(lag.as_u64() > Some(2_500_000_000), "{}", run.stderr);
    }
}

#[test]
fn a_comparison_that_lacks_a_store_or_a_run_is_never_valid() {
    let dir = TestDir::new();
    let command = "compare eventual single --sim --seed 7 --nodes 3 --time-limit 1s --rate 50 \
                   --nemesis none --workload register --runs 2 --json";
    let whole = data(&dir.rashomon(&command.split(' ').collect::<Vec<_>>()));
    dir.remove_comparison_log();
    let file = dir.latest_run().join("comparison.json");
    let mut without_store = whole.clone();
    without_store["standings"].as_array_mut().unwrap().pop();
    without_store["missing_stores"] = serde_json::json!(["single"]);
    let mut without_run = whole.clone();
    without_run["standings"][1]["runs"].as_array_mut().unwrap().pop();
    for (stored, code) in [(whole, 0), (without_store, 3), (without_run, 3)] {
        fs::write(&file, stored.to_string()).unwrap();
        let report = dir.rashomon(&["report", "runs/latest"]);
        assert_eq!(report.code(), Some(code), "{}", report.full_output());
    }
}

#[test]
fn a_contention_run_with_too_few_races_credits_nothing() {
    let observed = |load: &str| {
        let line = format!("compare raft --expect convergence --sim --seed 1 --nodes 3 {load}");
        let run = TestDir::new().rashomon(&Vec::from_iter(line.split(' ')));
        let row = run.stdout.lines().find(|it| it.starts_with("raft ")).expect(&run.stderr);
        row.split_whitespace().nth(1).unwrap().to_owned()
    };
    assert_eq!(observed("--time-limit 3s --rate 5"), "convergence");
    assert_eq!(observed("--time-limit 7s"), "linearizable");
}

#[test]
fn unsent_requests_give_no_availability_but_the_rate_that_fits() {
    let load =
        ["--schedule", "at 0s cut n1 | rest", "--operation-timeout", "6s", "--time-limit", "3s"];
    let run = |rate: &str| {
        let words =
            ["compare", "raft", "--sim", "--seed", "1", "--nodes", "3", "--json", "--rate", rate];
        data(&TestDir::new().rashomon(&[&words[..], &load].concat()))["standings"][0].clone()
    };
    let short = run("200");
    assert!(short["cost"]["minority"]["availability"].is_null(), "{}", short["cost"]);
    assert!(short["warnings"].to_string().contains("use --rate 33,"), "{}", short["warnings"]);
    let minority = &run("33")["cost"]["minority"];
    assert_eq!((&minority["left_out"], &minority["availability"]), (&0.into(), &0.0.into()));
}

#[test]
fn expecting_linearizability_does_not_accuse_a_store_of_diverging() {
    let line = "compare eventual --sim --seed 1 --time-limit 4s --expect linearizable --json";
    let data = data(&TestDir::new().rashomon(&Vec::from_iter(line.split(' '))));
    assert_eq!(violated_runs(&data, "eventual", "linearizable"), 1);
    for guarantee in ["convergence", "no-lost-writes"] {
        assert_eq!(violated_runs(&data, "eventual", guarantee), 0, "{guarantee}");
    }
}

#[test]
fn every_request_is_sent_at_a_low_rate_even_if_all_time_out() {
    for rate in ["3", "8", "19"] {
        let load = ["--schedule", "at 0s cut n1 | rest", "--runs", "5", "--rate", rate];
        let data = data(&compare(&TestDir::new(), &["raft"], &load));
        assert_eq!(store_entry(&data, "raft")["cost"]["minority"]["left_out"], 0, "at {rate}");
    }
}

#[test]
fn a_claim_about_deletes_is_tested_and_every_format_has_the_result() {
    let dir = TestDir::new();
    let line = "compare raft eventual --sim --seed 3 --nodes 3 --time-limit 3s --junit a.xml";
    let run = |format: &str| dir.rashomon(&Vec::from_iter(line.split(' ').chain([format])));
    let data = data(&run("--json"));
    assert_eq!(held_runs(&data, "eventual", "no-resurrection"), 1);
    assert_eq!(held_runs(&data, "raft", "no-resurrection"), 0);
    let few = compare(&TestDir::new(), &["eventual"], &["--rate", "10"]);
    assert!(few.stderr.contains("no-resurrection was not tested"), "{}", few.stderr);
    let junit = fs::read_to_string(dir.path().join("a.xml")).unwrap();
    assert_eq!(junit.matches("<testcase").count(), 2, "{junit}");
    let markdown = run("--markdown").stdout;
    assert!(markdown.contains("| eventual | convergence |"), "{markdown}");
    let report = dir.rashomon(&["report", "runs/latest"]);
    assert_eq!(report.code(), Some(0), "{}", report.full_output());
    let page = fs::read_to_string(dir.latest_run().join("comparison.html")).unwrap();
    assert!(page.contains("eventual with deletes, seed 3"));
    let measured_runs = &store_entry(&data, "eventual")["age"]["stale"];
    assert!(
        !page.contains(&format!("{measured_runs} of ")),
        "only the anomalies count stale reads"
    );
    assert!(
        page.find("<th>time to agree</th>").unwrap() < page.find("Requests over time").unwrap()
    );
}
