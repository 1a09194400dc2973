//! Tests of whole pages: their contents, escaping and size.

use std::path::PathBuf;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::consistency::hierarchy::constraint_graph::Reason;
use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::history::operation::{OpId, Outcome};
use rashomon_checker::internal::verdict::counterexample::{Counterexample, OperationLine};
use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, OrderConstraint, Row, Status};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::events::fault_log::{FaultSpan, LeaderChange};
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::operation::statistics::{FunctionSummary, Latency};
use rashomon_harness::internal::results::messages::{DeliveryStatus, MessageLine};
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_nemesis::FaultPlan;
use serde_json::json;

use super::counterexample::displayed_operations;
use super::timeline::operations::{Operations, centred_window};

const INJECTED_MARKUP: &str = "</script><img src=x onerror=alert(1)>\"'&\u{202e}\u{0}{{";
const NANOS_PER_MS: u64 = 1_000_000;

fn sample_plan() -> Plan {
    let steps = "seed 7
at 3s cut leader | rest
at 9s heal
at 14s kill random 1
at 18s restart
";
    Plan {
        version: "0.1.0".into(),
        store: "raft".into(),
        bug: None,
        guarantees: Guarantees::linearizable(),
        expected: false,
        nodes: 5,
        workload: Default::default(),
        concurrency: 10,
        rate: 50.0,
        time_limit_s: 30.0,
        operation_timeout_ms: 1000,
        roam: false,
        client_links: false,
        trace_nodes: false,
        memory_limit_mib: None,
        recovery_timeout_ms: None,
        awaits_failovers: false,
        requires_majority: false,
        unstated_clocks: false,
        fault_targets: Vec::new(),
        without_namespaces: false,
        seed: 7,
        operations: None,
        faults: FaultPlan::Given(steps.parse().unwrap()),
    }
}

fn render(results: &Results, operations: &[OperationLine]) -> String {
    super::render(results, &Operations::from(operations))
}

/// Generates `count` operations by ten clients over about 30 seconds, in invocation order. A
/// process's operations never overlap.
fn random_operations(count: u32, seed: u64) -> Vec<OperationLine> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut free = [0_u64; 10];
    let mut process: Vec<u64> = (0..10).collect();
    let mut now = 0;
    let operation = |id: u32| {
        now += rng.random_range(0..60_000 * NANOS_PER_MS / u64::from(count));
        let client = (0..10).min_by_key(|&client| free[client]).unwrap();
        let from = now.max(free[client]);
        let took = rng.random_range(900_000..4_000_000);
        let outcome = match rng.random_range(0..100) {
            0 => Outcome::Info,
            1 | 2 => Outcome::Fail,
            _ => Outcome::Ok,
        };
        free[client] = from + took + rng.random_range(0..200_000_u64);
        let (f, label) = match rng.random_range(0..2) {
            0 => ("write", format!("write {id}")),
            _ if outcome == Outcome::Ok => ("read", format!("read -> {}", id.saturating_sub(20))),
            _ => ("read", "read".to_owned()),
        };
        let line = OperationLine {
            id: OpId(id),
            process: process[client],
            client: None,
            key: Some(format!("x{}", id / 50 % 20)),
            f: f.into(),
            label,
            node: Some(format!("n{}", client % 5 + 1)),
            outcome,
            error: None,
            from_ns: Some(from),
            to_ns: (outcome != Outcome::Info).then_some(from + took),
            call: 2 * id,
            ret: (outcome != Outcome::Info).then_some(2 * id + 1),
            line: 2 * id + 1,
            end_line: 2 * id + 2,
        };
        if outcome == Outcome::Info {
            process[client] += 10;
        }
        line
    };
    let mut operations: Vec<OperationLine> = (0..count).map(operation).collect();
    operations.sort_by_key(|line| line.from_ns);
    operations
}

fn sample_results(verdict: VerdictKind, why: &str, operations: &[OperationLine]) -> Results {
    let fault =
        |id, kind: &str, done: &str, sentence: &str, from, to, took_effect, observed: &str| {
            FaultSpan {
                id,
                kind: kind.into(),
                asked: "kill random 1".into(),
                done: done.into(),
                sentence: sentence.into(),
                from_ns: from * NANOS_PER_MS,
                to_ns: Some(to * NANOS_PER_MS),
                took_effect,
                took_effect_ns: took_effect.then_some((from + 2) * NANOS_PER_MS),
                observed: observed.into(),
                observation: None,
                unscheduled: false,
            }
        };
    let leader =
        |ms, node: &str, term| LeaderChange { time_ns: ms * NANOS_PER_MS, node: node.into(), term };
    let of = |f: &str| {
        let own = operations.iter().filter(|line| line.f == f);
        let mut summary = FunctionSummary::new(f);
        let mut sample = Vec::new();
        for line in own {
            match line.outcome {
                Outcome::Ok => summary.ok += 1,
                Outcome::Fail => summary.fail += 1,
                Outcome::Info => summary.info += 1,
            }
            sample.extend(line.to_ns.zip(line.from_ns).map(|(to, from)| to - from));
        }
        summary.latency = Latency::of(sample);
        summary
    };
    Results {
        schema: Results::SCHEMA,
        verdict,
        untested: false,
        why: why.into(),
        model: "cas-register".into(),
        counterexample: None,
        cause: None,
        guarantees: Vec::new(),
        recovery: Recovery { took_ms: Some(412), ..Recovery::default() },
        coverage: Coverage {
            faults: vec![
                fault(
                    1,
                    "cut",
                    "cut n3 | n1, n2, n4, n5",
                    "no messages between n3 (leader) and n1, n2, n4, n5",
                    3_000,
                    9_000,
                    true,
                    "stopped 118 messages",
                ),
                fault(2, "kill", "kill n2", "n2 killed", 14_000, 18_000, true, "1 process gone"),
                fault(
                    3,
                    "cut",
                    "cut n4 -> rest",
                    "no messages from n4 to n1",
                    17_000,
                    21_000,
                    false,
                    "stopped none",
                ),
            ],
            leaders: vec![leader(0, "n3", 1), leader(4_100, "n1", 2), leader(14_900, "n5", 3)],
            memory: Vec::new(),
            overlapping: 812,
            successful_reads: 655,
        },
        warnings: Vec::new(),
        findings: Default::default(),
        notes: Vec::new(),
        in_own_program: false,
        functions: vec![of("read"), of("write")],
        unchecked_refusals: 0,
        messages: Vec::new(),
        stopped_by: None,
        reproduce: sample_plan().command(),
        run: PathBuf::from("runs/20260301T120000Z-raft-register"),
        plan: sample_plan(),
    }
}

fn valid_run() -> (Results, Vec<OperationLine>) {
    let operations = random_operations(1_500, 1);
    (
        sample_results(VerdictKind::Valid, "1,500 operations are linearizable", &operations),
        operations,
    )
}

/// The store does not claim linearizability, but violates a guarantee that it does claim.
#[test]
fn guarantees_are_listed_with_their_counterexamples() {
    let (mut results, operations) = stale_read_run(INJECTED_MARKUP);
    results.verdict = VerdictKind::Violation;
    let row = |guarantee, given, verdict| Row {
        tested: (verdict == Status::Held).then_some(12),
        why: (verdict != Status::Held).then(|| INJECTED_MARKUP.to_owned()),
        operations: match verdict {
            Status::Violated => operations[..2].to_vec(),
            Status::Held | Status::Unknown => Vec::new(),
        },
        cycle: match verdict {
            Status::Violated => vec![OrderConstraint {
                from: operations[0].clone(),
                to: operations[1].clone(),
                reason: Reason::ReadFrom,
            }],
            Status::Held | Status::Unknown => Vec::new(),
        },
        ..Row::new(guarantee, given, verdict)
    };
    results.guarantees = vec![
        row(LINEARIZABLE, false, Status::Violated),
        row("convergence", true, Status::Held),
        row("monotonic-reads", true, Status::Violated),
    ];
    let page = render(&results, &operations);
    for part in [
        "</a></td><td>yes</td><td>held</td><td>tested 12 times</td>",
        "</a></td><td>no</td><td>not met</td>",
        ">monotonic reads violated</a></span></h1>",
        "<li>process ",
    ] {
        assert!(page.contains(part), "{part}");
    }
    assert!(!page.contains("<img src=x"), "hostile text is escaped");
    // The store allows stale reads, so the page must not show the history's stale read, which could
    // be mistaken for the violation.
    assert!(!page.contains("id=\"allowed\""));
    results.guarantees.pop();
    results.verdict = VerdictKind::Valid;
    assert!(render(&results, &operations).contains("id=\"allowed\""));
}

#[test]
fn an_allowed_anomaly_is_not_presented_as_a_failure() {
    let (mut results, operations) = stale_read_run("");
    results.verdict = VerdictKind::Valid;
    results.why = "convergence held".into();
    results.messages.clear();
    results.guarantees = vec![
        Row::new(LINEARIZABLE, false, Status::Violated),
        Row::new("convergence", true, Status::Held),
    ];
    let page = render(&results, &operations);
    let main = &page[page.find("<main>").unwrap()..page.find("id=\"terms\"").unwrap()];
    let (summary, example) = main.split_once("<section id=\"allowed\">").unwrap();
    assert!(summary.contains("Note: the history is not linearizable"), "{summary}");
    assert!(!summary.contains("culprit") && !summary.contains("read 41"), "{summary}");
    assert!(example.contains("read 41") && example.contains("class=\"picture\""), "{example}");
    assert!(!main.to_lowercase().contains("violat"), "{main}");
    // The timeline highlights no operation, and the style sheet gives the allowed anomaly a neutral
    // colour.
    assert!(page.contains("\"culprit\":null,\"shown\":{}"));
    assert!(page.contains("#allowed { --culprit: var(--ink);"));
}

/// Returns a run in which a deposed leader serves a stale read. `text` is appended to every string
/// that can come from a history.
fn stale_read_run(text: &str) -> (Results, Vec<OperationLine>) {
    let mut operations = random_operations(1_500, 2);
    let mut rows = [
        (3_210, "write 41", 1),
        (5_480, "write 52", 4),
        (5_900, "write 57", 2),
        (7_350, "read -> 41", 3),
    ]
    .into_iter();
    let mut chosen = Vec::new();
    let mut next = rows.next();
    for line in &mut operations {
        let Some((ms, label, client)) = next else { break };
        let open = label == "write 57";
        if line.process % 10 == client
            && line.outcome == Outcome::Ok
            && line.from_ns >= Some(ms * NANOS_PER_MS)
        {
            line.label = format!("{label}{text}");
            line.key = Some(format!("x7{text}"));
            line.node = Some(format!("n{client}{text}"));
            line.f = label.split(' ').next().unwrap().into();
            if open {
                (line.outcome, line.to_ns, line.ret) = (Outcome::Info, None, None);
            }
            chosen.push(line.id);
            next = rows.next();
        }
    }
    assert_eq!(chosen.len(), 4);
    let why = format!(
        "key x7{text}: process 13 read 41 (line 748), but before that began, process 4 wrote 52 (line 549), and before that, \
         for the last time, process 1 wrote 41 (line 322). It could only have returned 52 or 57."
    );
    let mut results = sample_results(VerdictKind::Violation, &why, &operations);
    let proof = [(1, "newer"), (0, "made"), (3, "unplaced")]
        .map(|(place, role): (usize, &str)| json!({"operation": chosen[place], "role": role}));
    let explanation: Explanation = serde_json::from_value(json!({
        "model": "cas-register", "key": format!("x7{text}"), "cause": "stale-read",
        "operation": chosen[3], "place": {"line": 748, "event": 747},
        "states": [format!("52{text}"), "57"], "legal": [format!("52{text}"), "57"],
        "proof": proof, "minimal": chosen, "is_minimal": true,
        "order": [
            {"operation": null, "state": "nil", "others": []},
            {"operation": chosen[0], "state": format!("41{text}"), "others": []},
            {"operation": chosen[1], "state": format!("52{text}"), "others": [
                {"operation": chosen[2], "reaches": 2}, {"operation": chosen[3], "reaches": null},
            ]},
        ],
        "operations": [{
            "id": chosen[3], "process": 13, "f": "read", "key": null, "input": "nil", "output": "41", "outcome": "ok",
            "call": {"line": 747, "event": 746}, "ret": {"line": 748, "event": 747}, "call_time": 0, "return_time": 1,
            "node": null,
        }],
        "also_violated": [format!("x9{text}")], "sentence": why,
    }))
    .unwrap();
    let minimal = operations.iter().filter(|line| chosen.contains(&line.id)).cloned().collect();
    results.counterexample = Some(Counterexample { explanation, minimal, beside: Vec::new() });
    let message = |ms, from: &str, status, body: &str| MessageLine {
        time_ns: ms * NANOS_PER_MS,
        from: format!("{from}{text}"),
        to: format!("n4{text}"),
        fate: status,
        text: format!("{body}{text}"),
    };
    results.messages = vec![
        message(5_470, "n1", DeliveryStatus::Arrived, "Vote"),
        message(7_345, "n3", DeliveryStatus::Cut, "Beat"),
    ];
    results.plan.bug = Some(format!("stale-read{text}"));
    results.reproduce = results.plan.command();
    for fault in &mut results.coverage.faults {
        for field in [&mut fault.done, &mut fault.sentence, &mut fault.observed, &mut fault.kind] {
            field.push_str(text);
        }
    }
    for leader in &mut results.coverage.leaders {
        leader.node.push_str(text);
    }
    results.functions[0].f.push_str(text);
    results.run.set_file_name(format!("20260301T120000Z-raft-register{text}").replace('/', "-"));
    results.model.push_str(text);
    results.recovery =
        Recovery { missing: Some(format!("n3{text} is down")), ..Recovery::default() };
    (results, operations)
}

/// Returns the names of a page's tags in order, skipping the contents of scripts and styles.
fn tag_names(page: &str) -> Vec<&str> {
    let mut tags = Vec::new();
    let mut rest = page;
    while let Some(start) = rest.find('<') {
        let end = start + rest[start..].find('>').expect("every tag is closed");
        let tag = rest[start + 1..end].split([' ', '\n']).next().unwrap();
        tags.push(tag);
        rest = &rest[end + 1..];
        if matches!(tag, "script" | "style") {
            rest = &rest[rest.find(&format!("</{tag}>")).expect("every element is closed")..];
        }
    }
    tags
}

#[test]
fn elements_are_properly_nested() {
    let (results, operations) = stale_read_run("");
    let page = render(&results, &operations);
    let mut open = Vec::new();
    for tag in tag_names(&page) {
        let empty = ["!doctype", "meta", "link", "br"];
        match tag.strip_prefix('/') {
            Some(closed) => assert_eq!(open.pop(), Some(closed), "in {open:?}"),
            None if empty.contains(&tag) => {}
            None => open.push(tag),
        }
    }
    assert!(open.is_empty(), "{open:?}");
}

#[test]
fn text_from_a_history_is_never_interpreted_as_markup() {
    // Render a baseline page with harmless text in place of the injected markup. The text has the
    // same length, because figures omit labels that do not fit.
    let (results, operations) = stale_read_run(&"x".repeat(INJECTED_MARKUP.chars().count()));
    let harmless = render(&results, &operations);
    let (results, operations) = stale_read_run(INJECTED_MARKUP);
    let page = render(&results, &operations);
    let differ =
        tag_names(&page).into_iter().zip(tag_names(&harmless)).find(|(left, right)| left != right);
    assert_eq!(differ, None);
    assert_eq!(tag_names(&page).len(), tag_names(&harmless).len());
    assert!(!page.contains("<img") && page.contains("&lt;img src=x onerror=alert(1)&gt;"));
    assert_eq!(page.matches("</script").count(), 4);
    // The injected markup also appears once in a filter link, where it is percent-encoded.
    let (page, address) =
        (page.replace("%20onerror%3D", ""), page.matches("%20onerror%3D").count());
    assert_eq!(address, 1);
    assert_eq!(page.matches("onerror").count(), page.matches("img src=x onerror=").count());
}

#[test]
fn verdict_and_counterexample_are_shown_without_javascript() {
    let (results, operations) = stale_read_run("");
    let page = render(&results, &operations);
    let first_script = page.find("<script").unwrap();
    let page = &page[..first_script];
    for needle in [
        "VIOLATION",
        "stale read",
        "process 13 read 41 (line 748)",
        "class=\"op ok culprit\"",
        "class=\"op ok proof\"",
        "class=\"op info\"",
        "no messages between n3 (leader)",
        "n1 is leader, term 2",
        "Valid results for the marked operation: <code>52</code>, <code>57</code>",
        "may depend on operations that are not drawn here",
        "These 4 operations form a minimal counterexample.",
        ", 748</td>",
        "rashomon test --store raft",
        "--bug stale-read",
        "stopped 118 messages",
        "at 14s kill random 1",
        "The longest valid order contains 2 of the 3 completed operations.",
        "<code>write 57</code> <small>process 22</small>, but then at most 2 of 3 operations can be ordered",
        "<code>read -&gt; 41</code> <small>process 13</small>, but the state is <code>52</code>",
        ">dropped by a partition: Beat</text>",
        "read -&gt; 41 invoked</text>",
    ] {
        assert!(page.contains(needle), "{needle} is missing");
    }
}

#[test]
fn the_counterexample_comes_directly_after_the_headline() {
    let (mut results, operations) = stale_read_run("");
    results.notes.push(Note::setup("machine", "the machine was busy"));
    let page = render(&results, &operations);
    let position = |text: &str| page.find(text).expect(text);
    assert!(position("op ok culprit\"") < position("<b>Warning:</b>"));
}

#[test]
fn a_history_without_timestamps_is_drawn_in_event_order() {
    let (mut results, mut operations) = stale_read_run("");
    let remove_times = |line: &mut OperationLine| (line.from_ns, line.to_ns) = (None, None);
    operations.iter_mut().for_each(remove_times);
    results.counterexample.as_mut().unwrap().minimal.iter_mut().for_each(remove_times);
    let page = render(&results, &operations);
    assert!(page.contains("order of events") && page.contains("\"timed\":false"));
    assert!(!page.contains("class=\"band\"") && !page.contains("class=\"plot\""));
}

#[test]
fn timeline_window_is_centred_on_the_violation() {
    assert_eq!(centred_window(3, 1, 10), 0..3);
    assert_eq!(centred_window(100, 50, 10), 45..55);
    assert_eq!(centred_window(100, 2, 10), 0..10);
    assert_eq!(centred_window(100, 99, 10), 90..100);
    assert_eq!(centred_window(0, 0, 10), 0..0);
}

#[test]
fn a_large_counterexample_keeps_its_proof_and_latest_operations() {
    let (mut results, operations) = stale_read_run("");
    let finding = results.counterexample.as_mut().unwrap();
    let others =
        operations[..200].iter().filter(|line| !finding.explanation.minimal.contains(&line.id));
    finding.minimal.extend(others.cloned());
    finding.explanation.minimal = finding.minimal.iter().map(|line| line.id).collect();
    let drawn = displayed_operations::from_counterexample(finding);
    assert_eq!(drawn.len(), 60);
    assert_eq!(drawn.iter().filter(|shown| shown.role.is_some()).count(), 3);
    assert!(drawn.iter().any(|shown| shown.culprit));
    assert!(drawn.is_sorted_by_key(|shown| shown.line.call));
    let page = render(&results, &operations);
    let rows = page.split_once("picture by-row").unwrap().1;
    assert_eq!(rows.matches("<a class=\"op ").count(), 60);
    assert!(page.contains("The counterexample has 20"), "the caption gives the total");
}

#[test]
fn an_empty_history_can_be_rendered() {
    let results =
        sample_results(VerdictKind::Unknown, "no read succeeded, so nothing was tested", &[]);
    let page = render(&results, &[]);
    assert!(page.contains("UNKNOWN") && page.contains("nothing was tested"));
    assert!(!page.contains("class=\"picture\"") && !page.contains("class=\"plot\""));
}

/// Renders every kind of page. To inspect them, set `RASHOMON_REPORT_PAGES` to a directory.
#[test]
fn pages_stay_within_their_size_limits() {
    let output_directory = std::env::var_os("RASHOMON_REPORT_PAGES").map(PathBuf::from);
    let many = random_operations(100_000, 3);
    let large = sample_results(VerdictKind::Valid, "100,000 operations are linearizable", &many);
    let unknown =
        sample_results(VerdictKind::Unknown, "no read succeeded, so nothing was tested", &[]);
    let pages = [
        ("valid", valid_run(), 165_000),
        ("violation", stale_read_run(""), 165_000),
        ("hostile", stale_read_run(INJECTED_MARKUP), 165_000),
        ("unknown", (unknown, Vec::new()), 125_000),
        ("large", (large, many), 1_500_000),
    ];
    for (name, (results, operations), max_bytes) in pages {
        let page = render(&results, &operations);
        assert!(
            page.len() <= max_bytes,
            "{name}: {} bytes for {} operations",
            page.len(),
            operations.len()
        );
        if let Some(directory) = &output_directory {
            std::fs::write(directory.join(name).with_extension("html"), page).unwrap();
        }
    }
}
