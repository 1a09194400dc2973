use std::fs;

use rashomon_checker::history::Format;
use rashomon_checker::internal::history::read::read_bytes;
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::judge::check::{Scope, judge_events};
use rashomon_harness::internal::notes::observation::Observation;
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::hunt::summary::SuspectedBug;
use serde_json::{Value, json};

use super::page::hide_secrets;
use super::*;
use crate::run::terminal::proof;

const STORE: &str = "etcd:program=/opt/releases/3.5.1/etcd";

fn finding(changes: Value) -> SuspectedBug {
    let mut fields = json!({
        "title": "stale read after a partition", "severity": "wrong-result", "evidence": [],
        "proof": "the stored diagram", "symptoms": [], "is_minimised": true, "seconds_per_run": 8.0,
        "known_issue": "[[issue]]\nname = \"stale\"", "guarantee": "linearizable",
        "cause": "stale-read", "point": null, "why": "a read returned an old value", "seen": 3,
        "found_after": 20.0, "schedule": ["at 1.5s cut leader | rest"], "reproduced": 4,
        "attempts": 5, "command": "rashomon test --seed 7", "run": null, "others": [],
        "setup": {
            "store": STORE, "workload": "register", "nodes": 3, "concurrency": 3, "rate": 50,
            "roam": false
        }
    });
    let Value::Object(changes) = changes else { panic!("expected an object") };
    for (name, value) in changes {
        fields[name] = value;
    }
    serde_json::from_value(fields).unwrap()
}

/// Returns the results of a run in which a deposed leader serves a stale read.
fn stale_read() -> Results {
    let plan: Plan = serde_json::from_value(json!({
        "version": "0.2.0", "store": STORE, "guarantees": "linearizable", "nodes": 3,
        "workload": "register", "concurrency": 3, "rate": 50.0, "time_limit_s": 6.0,
        "operation_timeout_ms": 1000, "seed": 7,
        "faults": { "given": "at 1.5s cut leader | rest; at 4s heal" }
    }))
    .unwrap();
    let history = include_bytes!("../terminal/expected/stale.jsonl");
    let events = read_bytes(history, "h.jsonl", Some(Format::Jsonl)).unwrap().events;
    let recovery = Recovery { took_ms: Some(412), ..Recovery::default() };
    judge_events(&plan, &events, recovery, &Scope::simulated(true)).unwrap().results
}

/// Formats `finding` with a run that has `results` and `files`.
fn format(finding: &SuspectedBug, results: &Results, files: &[(&str, String)]) -> String {
    let directory = tempfile::tempdir().unwrap();
    let run = RunDir::open(directory.path());
    fs::create_dir_all(run.node("n1")).unwrap();
    fs::write(run.results(), serde_json::to_vec(results).unwrap()).unwrap();
    files.iter().for_each(|(name, text)| fs::write(run.path().join(name), text).unwrap());
    markdown(finding, Some(&run))
}

fn assert_has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "{part:?} is not in:\n{text}"));
}

#[test]
fn a_report_has_the_server_the_steps_the_proof_and_its_requests() {
    let results = stale_read();
    let line = |time, what, request: String| {
        json!({ "time": time, "what": what, "requests": [request] }).to_string() + "\n"
    };
    let proof = results.proof();
    let times = proof.iter().map(|it| it.from_ns.unwrap());
    let mut requests: String = times.map(|it| line(it, "read x0", format!("GET {it}"))).collect();
    requests += &line(1, "read x9", "GET unrelated".into());
    requests += &line(2, "cas x0 1 2", "POST example".into());
    requests += &line(3, "write x0 1", format!("PUT é{}=", "ICAg".repeat(500)));
    for sent in [vec!["GET a"], vec!["GET a", "POST b", "POST b", "POST b"]] {
        requests += &format!("{}\n", json!({ "fault": 1, "what": "compact", "requests": sent }));
    }
    let start = "/opt/releases/3.5.1/etcd --data-dir /run/rashomon/0123456789abcdef/n1";
    let server = json!({ "versions": ["etcd 3.5.1"], "start": [start], "setup": ["CREATE it"] });
    let files = [
        ("requests.jsonl", requests),
        ("server.json", server.to_string()),
        ("nodes/n1/etcd.yml", "# a remark\nsnapshot-count: 5".into()),
    ];
    let command = format!("rashomon test --seed 7 --store {STORE} {}", "-v ".repeat(400));
    let text = format(&finding(json!({ "command": command })), &results, &files);
    assert_has(
        &text,
        &[
            "Server: etcd 3.5.1.",
            "**Expected:** The guarantee `linearizable` holds. ",
            proof::counterexample(&results).trim_end(),
            "Start 3 new nodes",
            "Run 3 clients for 6 s",
            "reads, writes and compare-and-sets",
            "partition: no messages between",
            "POST example",
            "# Stale read after",
            "PUT éICAgICAg…(padding)…=\n",
            "GET a\nPOST b\n… sent 3 times in a row\n",
            "</summary>\n\n```sh\nrashomon test --seed 7 --store etcd:program=/path/to/etcd -v",
            "**4 of 5 reruns**",
            "rashomon again .\n",
            "rashomon test --seed 7",
            "[[issue]]",
            "\netcd --data-dir /data/n1\n",
            "CREATE it",
            "snapshot-count: 5",
            "`etcd:program=etcd`",
        ],
    );
    proof.iter().for_each(|it| assert_has(&text, &[&format!("GET {}\n", it.from_ns.unwrap())]));
    for absent in ["unrelated", "/opt/", "a remark", "the stored diagram", "missing"] {
        assert!(!text.contains(absent), "{absent}: {text}");
    }
}

#[test]
fn without_the_runs_files_a_report_says_so_and_uses_the_finding() {
    let empty = tempfile::tempdir().unwrap();
    for run in [None, Some(&RunDir::open(empty.path()))] {
        let text = markdown(&finding(json!({ "evidence": ["panic: slot overflow"] })), run);
        assert_has(
            &text,
            &[
                "files of the failing run are missing",
                "a read returned an old value",
                "the stored diagram",
                "panic: slot overflow",
                "at 1.5s cut leader | rest",
                "rashomon test --seed 7",
                "`etcd:program=etcd` (version not recorded)",
            ],
        );
        assert!(!text.contains("rashomon again"), "{text}");
    }
}

#[test]
fn repeated_faults_are_one_step_and_crash_points_are_explained() {
    let fault = |id: u64, kind: &str, asked: String, done: &str, sentence: &str| FaultSpan {
        id,
        kind: kind.into(),
        asked,
        done: done.into(),
        sentence: sentence.into(),
        from_ns: id * 200_000_000,
        to_ns: Some(id * 200_000_000 + 100_000_000),
        took_effect: true,
        took_effect_ns: None,
        observed: String::new(),
        observation: None,
        unscheduled: false,
    };
    let admin = |id| {
        fault(id, "admin", format!("at {id}s admin compact on n1"), "admin n1", "compact on n1")
    };
    let mut results = stale_read();
    results.coverage.faults = (1..=25).map(admin).collect();
    results.coverage.faults.extend([
        fault(26, "crash-point", String::new(), "crash-point n2", "n2 calls fsync on wal"),
        fault(27, "power-loss", "power-loss n2".into(), "power-loss n2", "n2 lost power"),
        fault(28, "crash-point", String::new(), "crash-point", "it did not fire"),
    ]);
    results.coverage.faults[3].done = "admin".into();
    let again =
        |id| fault(id, "power-loss", "power-loss n2".into(), "power-loss n2", "n2 lost power");
    results.coverage.faults.extend([29, 30].map(again));
    results.coverage.faults[25].observation =
        Some(Observation::Stack(vec!["fsync".into(), "flush".into()]));
    let text = format(&finding(json!({})), &results, &[]);
    assert_has(
        &text,
        &[
            "3. From 0.20 s to 5.00 s, 25 times, about every 200",
            "admin action compact on n1.\n4. At 5.20 s: crash point: n2 calls fsync on wal, ",
            "with the stack (innermost first) `fsync`, `flush`. *This began after",
            "5. At 5.40 s: n2 lost power, and restarted 100",
            "\n8. Stop the clients",
            "A *crash point* is",
            "A *power loss*",
        ],
    );
}

/// Returns the lines of `markdown` that are outside code blocks, by CommonMark's rule for fences.
fn prose(markdown: &str) -> Vec<&str> {
    let (mut fence, mut lines) = (0, Vec::new());
    for line in markdown.split(['\n', '\r']) {
        let ticks = line.trim_start().chars().take_while(|it| *it == '`').count();
        match fence {
            0 if ticks >= 3 => fence = ticks,
            0 => lines.push(line),
            _ if ticks >= fence => fence = 0,
            _ => {}
        }
    }
    assert_eq!(fence, 0, "{markdown}");
    lines
}

#[test]
fn untrusted_text_never_becomes_markup() {
    for ticks in 0..6 {
        let fence = "`".repeat(ticks);
        let evil = format!("x\n{fence}\r{fence}\n# EVIL <img src=x> [a](b) @all \u{1b}[2J");
        let changes = json!({
            "title": evil, "why": evil, "proof": evil, "evidence": [evil], "command": evil,
            "known_issue": evil, "schedule": [evil], "guarantee": evil, "cause": evil
        });
        let mut results = stale_read();
        results.coverage.faults[0].observed = evil.clone();
        let files = [
            ("server.json", json!({ "versions": [evil], "start": [evil] }).to_string()),
            ("requests.jsonl", json!({ "fault": 1, "what": evil, "requests": [evil] }).to_string()),
            ("nodes/n1/a.conf", evil.clone()),
        ];
        let finding = finding(changes);
        for text in [markdown(&finding, None), format(&finding, &results, &files)] {
            assert!(!text.contains('\u{1b}'));
            for line in prose(&text) {
                assert!(!line.starts_with("# EVIL"), "{text}");
                // Code spans need no escaping.
                let is_code = line.contains("`x\\n") || line.contains("` x\\n");
                assert!(
                    is_code || !["<img", "[a]", "@all"].iter().any(|it| line.contains(it)),
                    "{line}"
                );
            }
        }
    }
}

#[test]
fn mentions_and_issue_numbers_are_defused_but_read_as_before() {
    let escaped = super::page::Page::new(STORE, None).escape("rabbit@n1 lost #7");
    assert_eq!(escaped, "rabbit@&#8288;n1 lost #&#8288;7");
}

#[test]
fn passwords_are_hidden_and_sentences_are_not_changed() {
    for (text, expected) in [
        ("mysql://root:s3:x@db/a b@c", "mysql://root:HIDDEN@db/a b@c"),
        ("a --password s3 --db-token=s3 -x", "a --password HIDDEN --db-token=HIDDEN -x"),
        ("Authorization = \"Bearer s3\"\nx = 1", "Authorization = \"HIDDEN\"\nx = 1"),
        ("  authorization: Basic s3\n", "  authorization: HIDDEN\n"),
        (r#"{"Password":"é s3","k":1}"#, r#"{"Password":"HIDDEN","k":1}"#),
        ("requirepass s3\nGET /a?token=s3&b=1", "requirepass HIDDEN\nGET /a?token=HIDDEN&b=1"),
        ("the token is stale at http://n1:80/a@b", "the token is stale at http://n1:80/a@b"),
        ("secret:", "secret:"),
        ("DB_PASS=s3 AWS_SECRET_ACCESS_KEY=s3 a", "DB_PASS=HIDDEN AWS_SECRET_ACCESS_KEY=HIDDEN a"),
        ("curl -u root:s3 --user='a:s3' n1:80", "curl -u root:HIDDEN --user='a:HIDDEN' n1:80"),
        (
            "a -u root -ua:s3 --bypass=1 -u http://n1",
            "a -u root -ua:HIDDEN --bypass=1 -u http://n1",
        ),
        ("a -H 'X-Api-Key: s3'\n - db.token: s3", "a -H 'X-Api-Key: HIDDEN'\n - db.token: HIDDEN"),
        ("panic: unexpected token: EOF", "panic: unexpected token: EOF"),
    ] {
        assert_eq!(hide_secrets(text), expected);
    }
    let entry = "log = [\"token: EOF\", \"bad token=7\"]\nsettings = [\"password=s3\"]";
    let text = markdown(&finding(json!({ "known_issue": entry })), None);
    assert_has(&text, &[&entry.replace("s3", "HIDDEN")]);
}

#[test]
fn advice_is_given_for_rare_findings_only() {
    let advice = |reproduced: u32, attempts: u32| {
        repeat_advice(&finding(json!({ "reproduced": reproduced, "attempts": attempts })), "a b")
    };
    for (reproduced, attempts) in [(0, 0), (1, 2), (5, 10), (3, 3)] {
        assert_eq!(advice(reproduced, attempts), None);
    }
    let command = "rashomon again 'a b' --repeat";
    assert_eq!(advice(1, 5).unwrap(), format!("{command} 30  # expect 5 runs, about 40 s"));
    assert_eq!(
        advice(0, 9).unwrap(),
        format!("{command} 120  # expect 20 runs or more, about 3 min")
    );
}

#[test]
fn an_operation_has_its_error_and_an_early_stop_has_its_time() {
    let mut results = stale_read();
    results.stopped_by = Some("a violation".into());
    let event = |process: u64, kind: &str, time: u64, error: Option<&str>| {
        let event = json!({
            "process": process, "type": kind, "f": "read", "value": null, "time": time, "error": error
        });
        format!("{event}\n")
    };
    let proof = results.proof();
    let (process, from) = (proof[0].process, proof[0].from_ns.unwrap());
    let history = [
        event(process, "invoke", from, None),
        event(process, "fail", from + 1, Some("wrong sequence")),
        event(process, "invoke", 3_500_000_000, None),
        event(process, "fail", 3_600_000_000, Some("unrelated")),
        r#"{"process":"monitor","type":"info","f":"final-reads","time":4000000000}"#.to_owned()
            + "\n",
        event(9, "invoke", 5_000_000_000, None),
    ];
    let text = format(&finding(json!({})), &results, &[("history.jsonl", history.concat())]);
    assert_has(
        &text,
        &["with the error `wrong sequence`.", "for 3.50 s (the run was stopped early"],
    );
    assert!(!text.contains("unrelated"), "{text}");
}

#[test]
fn a_failure_of_a_node_has_its_detection_and_its_timed_log_lines() {
    use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
    let log = "[WRN] slow 1\n[WRN] slow 2\n[INF] no error\n[WRN] orphan 7\n[ERR] too late\n";
    for (kind, name, expected) in [
        (FindingKind::Crash, "exit", "by watching the node's process"),
        (FindingKind::NotRecovered, "data-missing", "by querying each node's status"),
        (FindingKind::NotRecovered, "replicas-differ", "the same log have the same state"),
    ] {
        let mut results = stale_read();
        results.guarantees.clear();
        results.findings = Findings::default();
        results.add_finding(Finding::new(kind, "n1 broke").named(name));
        let event = json!({
            "process": "monitor", "type": "info", "f": "finding", "time": 3_000_000_000_u64,
            "value": { "kind": kind.as_str(), "message": "n1 broke" }
        });
        let files = [
            ("history.jsonl", format!("{event}\n")),
            ("nodes/n1/log", log.to_owned()),
            ("nodes/n1/log.times", "1000000000 41\n2000000000 56\n4000000000 71\n".to_owned()),
        ];
        let text = format(&finding(json!({ "evidence": ["[WRN] orphan 42"] })), &results, &files);
        assert_has(
            &text,
            &[
                expected,
                "n1 logged this at 2.00 s",
                "  1.00 s  [INF] no error\n  2.00 s  [WRN] orphan 7\n  4.00 s  [ERR] too late\n",
                "```text\n  1.00 s  [WRN] slow 2\n  2.00 s  [WRN] orphan 7\n```",
                "observed at 3.00 s; the last fault before it began at ",
            ],
        );
    }
}

#[test]
fn the_isolation_level_is_stated_with_its_source() {
    let statement = "SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE";
    for (store, start, setup, file, expected) in [
        ("galera", "", "", "tx_isolation=A", "sets the isolation level: `tx_isolation=A`"),
        ("galera", "db --transaction-isolation=B", "", "tx_isolation=A", "level: `--transaction"),
        ("a.toml", "", statement, "tx_isolation=A", "clients set the isolation level: `SET"),
        ("etcd", "", "", "", "`nodes/n1/a.cnf` has no settings."),
    ] {
        let mut results = stale_read();
        results.plan.store = store.into();
        let server = json!({ "versions": [], "start": [start], "setup": [setup] });
        let files = [("server.json", server.to_string()), ("nodes/n1/a.cnf", file.to_owned())];
        assert_has(&format(&finding(json!({})), &results, &files), &[expected]);
    }
}

#[test]
fn late_faults_are_marked_and_admin_actions_need_no_healing() {
    let mut results = stale_read();
    let fault = &mut results.coverage.faults[0];
    (fault.kind, fault.from_ns) = ("admin".into(), 5_000_000_000);
    let text = format(&finding(json!({})), &results, &[]);
    assert_has(&text, &["before any fault or admin action.", "*This began after the violation.*"]);
    assert!(!text.contains("end all faults"), "{text}");
}

#[test]
fn long_lists_are_shortened_and_a_single_sighting_is_stated() {
    let list = "é 1, ".repeat(200);
    let changes = json!({
        "why": format!("A read was stale. It could have returned {list}."),
        "proof": format!("read -> {list} <- marked"), "seen": 1, "reproduced": 0
    });
    let single = finding(changes);
    let text = markdown(&single, None);
    assert_has(&text, &["** A read was stale.\n", " characters)… ", "<- marked", "seen only once"]);
    let mut results = stale_read();
    results.counterexample.as_mut().unwrap().explanation.legal =
        (1..40).map(|it| it.to_string()).collect();
    assert_has(
        &format(&single, &results, &[]),
        &["operation: 1, 2, 3, and others\n", "an estimate"],
    );
}
