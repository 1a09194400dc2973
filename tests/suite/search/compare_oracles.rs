//! Independent checks of the figures of `rashomon compare`: against quorum theory, and against
//! `recount.py`, which recomputes them from the histories and the probe's logs.

use std::process::Command;

use serde_json::Value;

use crate::support::{CommandOutput, Need, TestDir};

/// Every way to split 3 or 5 nodes in two, as the sizes of the cluster and of its smaller side.
const PARTITIONS: [(usize, usize); 3] = [(3, 1), (5, 1), (5, 2)];

/// Runs `compare` with the space-separated `options`, and returns its standard output.
fn compare(dir: &TestDir, options: &str, schedule: Option<&str>) -> String {
    let mut arguments = vec!["compare"];
    arguments.extend(options.split_whitespace());
    if let Some(schedule) = schedule {
        arguments.extend(["--schedule", schedule]);
    }
    let run = dir.rashomon(&arguments);
    // A short run may be inconclusive, which does not matter for its figures.
    assert!(run.code() != Some(1) && !run.stdout.is_empty(), "{}", run.full_output());
    run.stdout
}

/// Simulates `stores` with the nodes `cut_off` partitioned for the whole run, which lasts
/// `seconds`. Returns each store's results.
fn partitioned(stores: &str, nodes: usize, cut_off: &str, seconds: u32) -> Vec<Value> {
    let options =
        format!("{stores} --sim --json --seed 1 --rate 40 --nodes {nodes} --time-limit {seconds}s");
    let json = compare(&TestDir::new(), &options, Some(&format!("at 0s cut {cut_off} | rest")));
    let comparison: Value = serde_json::from_str(&json).expect("a comparison");
    let results = comparison["standings"].as_array().expect("a list of stores");
    assert_eq!(results.len(), stores.split_whitespace().count());
    results.clone()
}

/// The numbers of served and unserved requests of one kind, on one side of a partition.
#[derive(Debug)]
struct Requests {
    served: u64,
    unserved: u64,
}

impl Requests {
    fn of(store: &Value, kind: &str, side: &str) -> Self {
        let counts = &store[kind][side];
        let count = |name: &str| counts[name].as_u64().expect("a count");
        let (due, served) = (count("due"), count("answered"));
        let context = format!("{}, {kind} on the {side} side: {counts}", store["name"]);
        assert!(due > 0 && count("left_out") == 0, "{context}");
        let availability = counts["availability"].as_f64().expect("a share");
        assert!((availability - served as f64 / due as f64).abs() < 1e-9, "{context}");
        Self { served, unserved: due - served }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_side_serves_requests_exactly_if_it_has_their_quorum() {
    for (nodes, minority) in PARTITIONS {
        let quorums: Vec<_> = (1..=nodes).flat_map(|r| (1..=nodes).map(move |w| (r, w))).collect();
        let stores: Vec<_> = quorums.iter().map(|(r, w)| format!("eventual:r={r},w={w}")).collect();
        let results = partitioned(&stores.join(" "), nodes, &format!("random {minority}"), 3);
        for (store, (r, w)) in results.iter().zip(quorums) {
            for (side, size) in [("majority", nodes - minority), ("minority", minority)] {
                for (kind, quorum) in [("reads", r), ("writes", w)] {
                    let requests = Requests::of(store, kind, side);
                    let wrong = if size >= quorum { requests.unserved } else { requests.served };
                    assert_eq!(wrong, 0, "r={r},w={w}: {kind} at {size} of {nodes}: {requests:?}");
                }
            }
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn consensus_serves_only_the_majority() {
    for (nodes, minority) in PARTITIONS {
        let mut elections = 0;
        // Cuts off each node in turn, so that the leader is on the smaller side `minority` times.
        for first in 0..nodes {
            let names: Vec<_> =
                (first..first + minority).map(|index| format!("n{}", index % nodes + 1)).collect();
            let cut_off = names.join(", ");
            for store in partitioned("raft paxos", nodes, &cut_off, 5) {
                let context = format!("{} without {cut_off} of {nodes}", store["name"]);
                for kind in ["reads", "writes"] {
                    assert_eq!(Requests::of(&store, kind, "minority").served, 0, "{context}");
                    assert!(Requests::of(&store, kind, "majority").served > 0, "{context}");
                }
                let Requests { served, unserved } = Requests::of(&store, "cost", "majority");
                if store["name"] == "raft" && unserved > 0 {
                    // An election may take one of the five seconds.
                    assert!(4 * unserved <= served, "{context}: {unserved} unserved");
                    elections += 1;
                } else {
                    assert_eq!(unserved, 0, "{context}");
                }
            }
        }
        assert_eq!(elections, minority, "only cutting off the leader may interrupt the majority");
    }
}

/// Checks the `printed` text against the runs in the comparisons' `directories`.
fn recount(dir: &TestDir, printed: &str, directories: &[&str]) -> CommandOutput {
    let script = dir.write("recount.py", include_str!("recount.py"));
    let output = dir.write("printed.txt", printed);
    let mut python = Command::new("python3");
    python.arg(script).arg(env!("CARGO_BIN_EXE_rashomon")).arg(output).args(directories);
    dir.spawn(&mut python).finish()
}

fn assert_recount_agrees(options: &str, schedule: Option<&str>) {
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    let printed = compare(&dir, &format!("-v {options}"), schedule);
    let run = recount(&dir, &printed, &["runs/latest"]);
    assert_eq!(run.code(), Some(0), "{printed}\n{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_with_the_default_comparison() {
    assert_recount_agrees("--sim --seed 1", None);
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_under_kills_and_pauses() {
    assert_recount_agrees("--sim --seed 1 --workload register --nemesis kill,pause", None);
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_with_roaming_clients() {
    assert_recount_agrees("--sim --seed 4 --workload register --rate 100 --roam", None);
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_when_most_reads_are_final() {
    assert_recount_agrees("--sim --seed 5 --workload register:keys=200 --rate 20", None);
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_when_a_rate_ends_in_a_half() {
    let options = "--sim --seed 7 --nodes 3 --rate 25 --time-limit 4s";
    let json = compare(&TestDir::new(), &format!("--json {options}"), None);
    let comparison: Value = serde_json::from_str(&json).expect("a comparison");
    assert_eq!(comparison["standings"][0]["cost"]["answers_per_s"], 20.5, "choose another seed");
    assert_recount_agrees(options, None);
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_under_a_schedule() {
    let schedule = "at 1s cut n1, n2 | rest for 2s; at 4s kill n3 for 1s";
    assert_recount_agrees("paxos eventual:r=2,w=3 --sim --seed 6 --time-limit 6s", Some(schedule));
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_when_all_clients_are_busy() {
    let schedule = "at 0.5s cut n1, n2 | rest for 2s";
    assert_recount_agrees("--sim --seed 1 --rate 1500 --time-limit 3s", Some(schedule));
}

#[test]
fn recount_agrees_on_lost_writes_and_a_fault_that_lasts_to_the_end() {
    let schedule = "at 0.1s cut n1, n2 | rest for 2.7s; at 0.3s clock-jump n1 by 5s";
    let options = "eventual --sim --seed 1 --workload register:keys=100 --rate 400 --time-limit 3s";
    assert_recount_agrees(options, Some(schedule));
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_with_a_live_comparison() {
    let schedule = "at 0.5s cut leader | rest for 1.5s";
    // There is a client for every request, so all are sent even on a busy machine.
    let options = "--seed 1 --nodes 3 --rate 25 --time-limit 4s --concurrency 120";
    assert_recount_agrees(options, Some(schedule));
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_with_the_template_client() {
    let Some(dir) = TestDir::with(&[Need::Python, Need::Sandbox]) else { return };
    let init = dir.rashomon(&["init", "store.py", "client.py"]);
    assert_eq!(init.code(), Some(0), "{}", init.full_output());
    let store_file = r#"
start = "python3 store.py {address} {nodes}"
client = "python3 client.py {address}"
"#;
    dir.write("program.toml", store_file);
    // One client cannot send every request, so compare-and-sets expect values that were never
    // written. A busy machine only leaves more requests unsent.
    let options = "-v program.toml --nodes 1 --nemesis none --workload register:keys=1 --seed 1 \
                   --rate 1500 --time-limit 2s --concurrency 1 --operation-timeout 10s";
    let printed = compare(&dir, options, None);
    let history =
        std::fs::read_to_string(dir.path().join("runs/latest/program.toml/history.jsonl"));
    assert!(history.expect("a history").contains(r#""value":false"#), "no compare-and-set failed");
    let run = recount(&dir, &printed, &["runs/latest"]);
    assert_eq!(run.code(), Some(0), "{printed}\n{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_with_the_totals_and_ranges_of_several_seeds() {
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    let options = "-v --sim --workload register --rate 60";
    let printed = compare(&dir, &format!("{options} --seeds 1..3"), None);
    assert!(printed.contains("  range ") && printed.contains(" per run)"), "{printed}");
    // A simulated comparison saves only the runs of its first seed.
    for seed in [2, 3] {
        compare(&dir, &format!("{options} --seed {seed} --out seed-{seed}"), None);
    }
    let run = recount(&dir, &printed, &["runs/latest", "seed-2/latest", "seed-3/latest"]);
    assert_eq!(run.code(), Some(0), "{printed}\n{}", run.full_output());
}

/// Replaces the first `old` in `printed` by `new`, and expects the recount to print `complaint`.
fn assert_recount_rejects(dir: &TestDir, printed: &str, old: &str, new: &str, complaint: &str) {
    let run = recount(dir, &printed.replacen(old, new, 1), &["runs/latest"]);
    assert_eq!(run.code(), Some(1), "{new}: {printed}\n{}", run.full_output());
    assert!(run.stdout.contains(complaint), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn recount_rejects_a_changed_figure_and_an_unknown_row() {
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    let options = "-v --sim --seed 1 --rate 40 --time-limit 4s";
    let printed = compare(&dir, &format!("{options} --workload register"), None);
    for (old, new, complaint) in [
        (" 0.0 %", " 0.1 %", "printed 0.1 %, recounted 0.0 %"),
        ("none (0 of", "none (1 of", "raft: Stale reads"),
        ("anomalies  eventual: ", "anomalies  eventual: 1", "eventual: stale read"),
        ("held *", "held  ", "printed held, recounted held *"),
        ("not met", "held   ", "printed held, recounted not met"),
        ("eventual  convergence", "eventual  sequential ", "eventual: observed"),
        ("raft      linearizable", "raft      sequential  ", "raft: observed"),
        ("none ", "<1 ms", "raft: Replication lag without faults, median"),
        ("<100 ms", "150 ms ", "raft: Time to agree"),
        ("held in all stores: ", "held in all stores: safe, ", "eventual: safe"),
        ("Responses per second", "Responses per minute", "no such row"),
    ] {
        assert_recount_rejects(&dir, &printed, old, new, complaint);
    }

    let path = dir.path().join("runs/latest/comparison.json");
    let json = std::fs::read_to_string(&path).expect("a comparison");
    let mut comparison: Value = serde_json::from_str(&json).expect("a comparison");
    comparison["standings"][1]["age"]["delta_ns"] = Value::from(1);
    std::fs::write(&path, comparison.to_string()).expect("a writable file");
    let run = recount(&dir, &printed, &["runs/latest"]);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("eventual: age.delta_ns"), "{}", run.full_output());

    // The claims are shown only if lag is not measured.
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    let printed = compare(&dir, &format!("{options} --workload counter"), None);
    assert_recount_rejects(&dir, &printed, "linearizable", "sequential  ", "raft: claimed");
}

/// The stores of the covering array. Each is compared with the first.
const STORES: [&str; 6] =
    ["raft", "paxos", "eventual", "eventual:r=3,w=3", "raft:isolation=snapshot", "single"];

const WORKLOADS: [&str; 10] = [
    "register",
    "delete",
    "set",
    "counter",
    "append",
    "list-append",
    "rw-register",
    "write-skew",
    "long-fork",
    "bank",
];

/// Kinds of random fault, and schedules in which faults overlap.
const FAULTS: [&str; 11] = [
    "none",
    "partition",
    "kill",
    "pause",
    "link",
    "disk",
    "clock",
    "at 0.3s cut n1 | n2, n3; at 0.7s cut n1 | n4; at 1.1s cut n2 | n4, n5; at 2.3s heal",
    "at 0.3s cut n1, n2 | rest for 2s; at 0.8s kill n3 for 1s",
    "at 0.3s cut n1 | rest for 2s; at 0.6s pause n1, n2 for 1.2s",
    "at 0.3s cut n1, n2 | rest for 2s; at 0.8s full-disk n2, n3 for 1s",
];

/// Simulates one cell of the array, given by its indices, and returns the recount's disagreements.
fn disagreements(dir: &TestDir, store: usize, workload: usize, fault: usize) -> Option<String> {
    let baseline = if store == 0 { "" } else { STORES[0] };
    let seed = 1 + workload + fault;
    let mut options = format!(
        "-v {baseline} {} --sim --seed {seed} --rate 60 --time-limit 3s --workload {}",
        STORES[store], WORKLOADS[workload]
    );
    let mut schedule = None;
    match FAULTS[fault] {
        "none" => options += " --nemesis none",
        steps if steps.starts_with("at ") => schedule = Some(steps),
        kind => options = format!("{options} --nemesis {kind} --nemesis-interval 0.7s"),
    }
    let run = recount(dir, &compare(dir, &options, schedule), &["runs/latest"]);
    if run.code() == Some(0) {
        return None;
    }
    Some(format!("compare {options}, schedule {schedule:?}:\n{}", run.full_output()))
}

/// Checks the `cells`, each of which has indices into `STORES`, `WORKLOADS` and `FAULTS`.
fn assert_recount_agrees_in(cells: impl IntoIterator<Item = [usize; 3]>) {
    let mut failures = Vec::new();
    for [store, workload, fault] in cells {
        let Some(dir) = TestDir::with(&[Need::Python]) else { return };
        failures.extend(disagreements(&dir, store, workload, fault));
    }
    assert!(failures.is_empty(), "{} cells disagree:\n{}", failures.len(), failures.join("\n"));
}

#[test]
#[ignore = "slow tier"]
fn recount_agrees_for_each_store_workload_and_fault() {
    assert_recount_agrees_in([
        [2, 1, 10],
        [3, 2, 8],
        [2, 2, 9],
        [1, 3, 1],
        [5, 4, 2],
        [4, 5, 3],
        [0, 6, 4],
        [0, 7, 5],
        [0, 8, 6],
        [4, 9, 7],
        [0, 0, 0],
    ]);
}

// The generator is compiled only on this platform.
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod array {
    use super::{FAULTS, STORES, WORKLOADS, assert_recount_agrees_in};
    use crate::covering::generator::{Pattern, generate, matches};

    const STORE: usize = 0;
    const WORKLOAD: usize = 1;
    const FAULT: usize = 2;
    const DIMENSIONS: [&[&str]; 3] = [&STORES, &WORKLOADS, &FAULTS];

    /// Returns whether a store supports a workload or fault, which is a `value` of `dimension`.
    fn supports(store: &str, dimension: usize, value: &str) -> bool {
        let is_replicated_type = ["register", "delete", "set", "counter"].contains(&value);
        match (store, dimension) {
            ("eventual" | "eventual:r=3,w=3", WORKLOAD) => is_replicated_type,
            ("paxos", WORKLOAD) => is_replicated_type || value == "append",
            // A single node has no links, and all the schedules cut some.
            ("single", FAULT) => ["none", "kill", "pause", "disk", "clock"].contains(&value),
            _ => true,
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn recount_agrees_for_every_pair_of_store_workload_and_fault() {
        let mut required: Vec<Pattern> = Vec::new();
        let mut unsupported: Vec<Pattern> = Vec::new();
        for (first, second) in [(WORKLOAD, FAULT), (STORE, FAULT), (STORE, WORKLOAD)] {
            for (first_index, first_value) in DIMENSIONS[first].iter().enumerate() {
                for (second_index, second_value) in DIMENSIONS[second].iter().enumerate() {
                    let pair = vec![(first, 1 << first_index), (second, 1 << second_index)];
                    if first != STORE || supports(first_value, second, second_value) {
                        required.push(pair);
                    } else {
                        unsupported.push(pair);
                    }
                }
            }
        }
        let sizes = DIMENSIONS.map(|values| values.len());
        let rows = generate(&sizes, &required, &unsupported, 1);
        assert!(required.iter().all(|pair| rows.iter().any(|row| matches(row, pair))));
        assert!(!unsupported.iter().any(|pair| rows.iter().any(|row| matches(row, pair))));
        assert_recount_agrees_in(rows.iter().map(|row| [row[STORE], row[WORKLOAD], row[FAULT]]));
    }
}
