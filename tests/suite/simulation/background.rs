//! A report has everything that the simulator did to a node, as its trace shows it.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use rashomon_harness::internal::events::fault_log::{FaultSpan, Injected};
use rashomon_harness::internal::notes::note::NoteKind;
use rashomon_harness::plan::WorkloadName;
use rashomon_nemesis::Action;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::system::Stores;
use rashomon_simulator::internal::verdict::check::run_seed;
use rashomon_simulator::{Settings, Simulated};

use crate::support::TestDir;

const SCHEDULE: &str = "at 1s full-disk n1 for 1s; at 3s squeeze n2 for 1s";

/// Returns the time, in seconds, and the node of each line of `trace` that contains `words`.
fn traced<'a>(trace: &'a str, words: &str) -> Vec<(f64, &'a str)> {
    let parse = |line: &'a str| {
        let mut fields = line.split_whitespace();
        let seconds = fields.next().unwrap().trim_end_matches('s').parse().expect(line);
        (seconds, fields.find(|field| field.starts_with('n')).expect(line))
    };
    trace.lines().filter(|line| line.contains(words)).map(parse).collect()
}

/// Returns whether `fault` stopped `node` at `seconds`, as far as the trace's precision shows.
fn explains(fault: &FaultSpan, node: &str, seconds: f64) -> bool {
    let is_close = |ns: u64| (ns as f64 / 1e9 - seconds).abs() < 1e-3;
    let has_node = |nodes: &BTreeSet<_>| {
        nodes.iter().any(|one: &rashomon_nemesis::Node| one.to_string() == node)
    };
    match fault.injected() {
        Injected::Action(Action::Shutdown(_, nodes)) => has_node(&nodes) && is_close(fault.from_ns),
        // A node stops once it has left the cluster.
        Injected::Action(Action::Retire(nodes)) => has_node(&nodes),
        Injected::Unscheduled { nodes, .. } => nodes == [node] && is_close(fault.from_ns),
        _ => false,
    }
}

#[test]
#[ignore = "slow tier"]
fn every_crash_in_the_trace_is_a_fault_in_the_results() {
    let mut kinds = BTreeSet::new();
    for (store, seed) in ["raft", "paxos", "eventual"].into_iter().cycle().zip(1..=45) {
        let settings = Settings {
            profile: Stores.profile(store, 3).unwrap(),
            nemesis: "kill,disk,clock".parse().unwrap(),
            bug: None,
            workload: WorkloadName::default(),
            schedule: (seed % 5 == 0).then(|| SCHEDULE.parse().unwrap()),
            swarm: false,
            choices: None,
            nodes: 3,
            concurrency: 3,
            rate: 40.0,
            time_limit: Duration::from_secs(6),
        };
        let record = RecordOptions { story: true, ..RecordOptions::NOTHING };
        let run = run_seed(&settings, seed, record).unwrap();
        let (trace, results) = (run.recorded.story.unwrap(), run.judged.results);
        let faults = &results.coverage.faults;
        let crashes = traced(&trace, " crashes and loses ");
        for (seconds, node) in &crashes {
            let fault = faults.iter().find(|fault| explains(fault, node, *seconds));
            let fault =
                fault.unwrap_or_else(|| panic!("{store}, seed {seed}: {node} at {seconds}"));
            assert!(fault.took_effect, "{store}, seed {seed}: {fault:?}");
            kinds.insert(fault.kind.clone());
        }
        let starts = traced(&trace, " starts");
        for fault in faults.iter().filter(|fault| fault.kind == "power-loss") {
            let is_its_crash = |(seconds, node): &(f64, &str)| explains(fault, node, *seconds);
            assert!(crashes.iter().any(is_its_crash), "{store}, seed {seed}: {fault:?}");
            let restart = FaultSpan { from_ns: fault.to_ns.unwrap_or(0), ..fault.clone() };
            let is_its_start = |(seconds, node): &(f64, &str)| explains(&restart, node, *seconds);
            assert!(fault.to_ns.is_none() || starts.iter().any(is_its_start), "{fault:?}");
        }
        assert!(faults.is_sorted_by_key(|fault| fault.from_ns), "{store}, seed {seed}");
        assert!(
            results.notes.iter().any(|note| note.kind == NoteKind::Clocks),
            "{store}, seed {seed}"
        );
    }
    assert_eq!(Vec::from_iter(kinds), ["crash", "fsync-failure", "kill", "power-loss"]);
}

#[test]
fn clock_offsets_are_in_the_title_the_diagnosis_and_both_pages() {
    let dir = TestDir::new();
    let line = "campaign --sim --store eventual --bug wall-clock --workload register --nemesis none \
                --nodes 3 --time-limit 2s --seeds 1..2 --out out";
    let campaign = dir.rashomon(&Vec::from_iter(line.split_whitespace()));
    assert!(campaign.stdout.contains("after clock offsets"), "{}", campaign.full_output());
    let run = campaign.stdout.lines().find_map(|line| line.trim().strip_prefix("report "));
    let report = dir.path().join(run.expect("a report").trim());
    dir.rashomon(&["report".as_ref(), report.parent().unwrap().as_os_str()]);
    assert!(fs::read_to_string(&report).unwrap().contains("The clocks started up to"));
    for page in [report.clone(), report.with_file_name("history.html")] {
        let html = fs::read_to_string(&page).unwrap();
        assert!(html.contains("set the clocks ahead"), "{}", page.display());
        assert!(!html.contains("No faults were injected"), "{}", page.display());
    }
}

#[test]
#[ignore = "slow tier"]
fn the_message_diagram_labels_the_messages_of_every_built_in_protocol() {
    for (store, bug, label) in [
        ("raft", "stale-read", ", term "),
        ("paxos", "read-not-proposed", ", ballot "),
        ("eventual", "wall-clock", ">store x"),
    ] {
        let dir = TestDir::new();
        let options = "--workload register --nodes 3 --time-limit 5s --seeds 1..40 --out runs";
        let line = format!("sim --store {store} --bug {bug} {options}");
        let run = dir.rashomon(&Vec::from_iter(line.split(' ')));
        assert_eq!(run.code(), Some(1), "{}", run.full_output());
        let html = fs::read_to_string(dir.latest_run().join("report.html")).unwrap();
        let diagram = html.split("<section id=\"messages\">").nth(1).expect("a diagram");
        let diagram = diagram.split("</section>").next().unwrap();
        let shown: String =
            diagram.split("<title>").map(|part| part.rsplit("</title>").next().unwrap()).collect();
        assert!(shown.contains(label) && !shown.contains("Message {"), "{shown}");
        assert!(diagram.contains("Message {"), "the fields are shown on demand");
    }
}

#[test]
fn a_crash_in_the_background_does_not_stand_in_for_a_scheduled_fault() {
    let options = "sim --store raft --workload register --time-limit 3s --seed 1 --nemesis kill";
    let schedule = ["--schedule", "at 1s cut n1 | n2 for 1ms"];
    let run = TestDir::new().rashomon(&Vec::from_iter(options.split(' ').chain(schedule)));
    assert!(run.stdout.contains("power-loss"), "{}", run.full_output());
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
}
