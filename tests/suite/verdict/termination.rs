//! Tests that runs end in bounded time, write a report, and keep any violation that they recorded.

use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use super::mock::{Behaviour, Faults, Mock};
use super::{kinds, results, words};
use crate::support::{CommandOutput, TestDir};

/// Starts two correct nodes that do not replicate to each other, and so never converge.
fn start_unreplicated_nodes(dir: &TestDir) -> [Mock; 2] {
    let nodes = [Behaviour::Correct; 2].map(Mock::start);
    Mock::describe(&nodes.each_ref(), dir, Faults::None);
    nodes
}

const SHORT_TEST: &str =
    "test --store store.toml --nemesis none --time-limit 2s --rate 40 --concurrency 4";

#[test]
fn rereading_the_same_values_is_not_progress() {
    let dir = TestDir::new();
    let _nodes = start_unreplicated_nodes(&dir);
    let run =
        dir.rashomon(&words(&format!("{SHORT_TEST} --expect convergence --recovery-timeout 6s")));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert_eq!(kinds(&results(&dir.latest_run())), ["guarantee", "not-recovered"]);
    let waiting = run.stderr.lines().find(|line| line.contains("waiting for recovery"));
    assert!(waiting.is_some_and(|line| line.contains("do not agree")), "{}", run.full_output());
    let plan = fs::read_to_string(dir.latest_run().join("plan.toml")).unwrap();
    assert!(plan.contains("recovery_timeout_ms = 6000"), "{plan}");
}

#[test]
fn a_definite_violation_is_printed_and_ends_the_wait_for_recovery() {
    let dir = TestDir::new();
    let nodes = [Behaviour::Forgets, Behaviour::Correct].map(Mock::start);
    Mock::describe(&nodes.each_ref(), &dir, Faults::None);
    // If the run waited for the one-hour recovery timeout, this test would time out first.
    let run = dir.rashomon(&words(&format!(
        "{SHORT_TEST} --expect read-your-writes,convergence --recovery-timeout 1h"
    )));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(
        run.stderr.contains("a violation was found: read-your-writes is violated"),
        "{}",
        run.full_output()
    );
    assert_eq!(kinds(&results(&dir.latest_run()))[..2], ["guarantee", "interrupted"]);
}

#[test]
fn a_healthy_node_cannot_serve_the_final_reads_of_a_broken_one() {
    let dir = TestDir::new();
    let nodes = [Behaviour::BreaksOnReads, Behaviour::Correct].map(Mock::start);
    Mock::describe(&nodes.each_ref(), &dir, Faults::None);
    let run = dir.rashomon(&words(&format!("{SHORT_TEST} --expect none --recovery-timeout 2s")));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("did not recover: read x0 fails at n1"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_signal_during_recovery_leaves_a_verdict_and_a_report() {
    for (signal, code) in [("TERM", 143), ("INT", 130)] {
        let dir = TestDir::new();
        let _nodes = start_unreplicated_nodes(&dir);
        let running =
            dir.start(&words(&format!("{SHORT_TEST} --expect convergence --recovery-timeout 1h")));
        let history = dir.path().join("runs/latest/history.jsonl");
        let is_recovering =
            || fs::read_to_string(&history).is_ok_and(|it| it.contains("final-reads"));
        let mut polls =
            std::iter::repeat_with(|| thread::sleep(Duration::from_millis(100))).take(1_200);
        assert!(polls.any(|()| is_recovering()));
        running.signal(signal);
        let run = running.finish();
        // The replicas might still have converged, so their divergence is not a violation.
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        assert!(run.stdout.starts_with("UNKNOWN    the run was stopped"), "{}", run.full_output());
        assert!(dir.latest_run().join("report.html").is_file());
        assert_eq!(dir.rashomon(&words("check runs/latest/history.jsonl")).code(), Some(3));
    }
}

#[test]
fn final_reads_alone_do_not_make_a_run_valid() {
    let dir = TestDir::new();
    for command in ["test", "sim --seed 1 --workload register --nemesis none --out runs"] {
        let mut arguments = words(command);
        arguments.extend(words("--nodes 3 --time-limit 3s --rate 100 --concurrency 30 --schedule"));
        arguments.push("at 0s kill everyone");
        let run = dir.rashomon(&arguments);
        let results = results(&dir.latest_run());
        let kinds = kinds(&results);
        assert!(kinds.contains(&"no-reads") && kinds.contains(&"no-writes"), "{kinds:?}");
        assert_eq!(run.code(), Some(3), "{}", run.full_output());
        assert_eq!(dir.rashomon(&words("check runs/latest/history.jsonl")).code(), Some(3));
    }
}

/// Runs `rashomon` where no file can grow beyond `blocks` of 512 bytes, as on a full disk.
fn with_file_limit(dir: &TestDir, blocks: u32, arguments: &str) -> CommandOutput {
    let script = format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$0\" {arguments}");
    dir.spawn(Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_rashomon")])).finish()
}

#[test]
#[ignore = "slow tier"]
fn an_unwritable_report_masks_no_verdict() {
    let dir = TestDir::new();
    let sim = "sim --workload register --nodes 3 --time-limit 2s --rate 20 --out runs";
    for (arguments, code, verdict) in [
        (format!("{sim} --seeds 1..200 --bug stale-read"), 1, "VIOLATION"),
        (format!("{sim} --seed 1 --nemesis none"), 4, "VALID"),
        (
            "compare --sim eventual --expect eventual=linearizable --seed 1 --time-limit 5s".into(),
            1,
            "eventual",
        ),
        ("test --store single --nemesis none --time-limit 1s --rate 20 --seed 1".into(), 4, ""),
    ] {
        let run = with_file_limit(&dir, 40, &arguments);
        assert_eq!(run.code(), Some(code), "{arguments}: {}", run.full_output());
        assert!(run.stdout.contains(verdict), "{arguments}: {}", run.full_output());
        assert!(!dir.latest_run().join("report.html").exists(), "a partial report was left behind");
    }
}

#[test]
fn an_unwritable_history_masks_no_violation() {
    for (behaviour, code, verdict) in
        [(Behaviour::Forgets, 1, "VIOLATION"), (Behaviour::Correct, 4, "UNKNOWN")]
    {
        let (dir, mock) = (TestDir::new(), Mock::start(behaviour));
        Mock::describe(&[&mock], &dir, Faults::None);
        let run =
            with_file_limit(&dir, 60, "test --store store.toml --nemesis none --time-limit 2m");
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        assert!(run.stdout.starts_with(verdict), "{}", run.full_output());
        assert!(
            run.stdout.contains("the run failed: cannot write the history"),
            "{}",
            run.full_output()
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn random_faults_do_not_say_each_time_that_a_store_has_no_leader() {
    let (dir, mocks) = (TestDir::new(), [(); 2].map(|()| Mock::start(Behaviour::Correct)));
    Mock::describe(&mocks.each_ref(), &dir, Faults::Ineffective);
    let run = dir.rashomon(&words(
        "test -v --store store.toml --time-limit 4s --rate 40 --concurrency 1 --nemesis kill --seed 1",
    ));
    assert!(run.stdout.contains("aimed at the leader"), "{}", run.full_output());
    assert!(run.stdout.contains("`[leader]`"), "{}", run.full_output());
    assert!(!run.stderr.contains(" chosen at random"), "{}", run.full_output());
}

#[test]
fn a_built_in_store_without_a_leader_gets_no_advice_about_store_files() {
    let run =
        TestDir::new().rashomon(&words("test --sim --seed 1 --time-limit 3s --store eventual -v"));
    assert!(run.stdout.contains("aimed at the leader"), "{}", run.full_output());
    assert!(!run.stdout.contains("[leader]"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_run_reports_that_the_leader_was_unknown() {
    let (dir, mocks) = (TestDir::new(), [(); 2].map(|()| Mock::start(Behaviour::Correct)));
    Mock::describe(&mocks.each_ref(), &dir, Faults::Ineffective);
    let mut arguments =
        words("test -v --store store.toml --time-limit 2s --rate 40 --concurrency 1 --schedule");
    arguments.push("at 0.5s kill leader for 0.5s");
    let run = dir.rashomon(&arguments);
    assert!(run.stderr.contains(" chosen at random"), "{}", run.full_output());
    assert!(
        run.stdout.contains("1 fault aimed at the leader hit a random node"),
        "{}",
        run.full_output()
    );
    let page = fs::read_to_string(dir.latest_run().join("report.html")).unwrap();
    assert!(page.contains("<b>elections</b> <span>unknown</span>"));
}

#[test]
fn leadership_transfers_for_the_final_reads_are_not_counted_as_elections() {
    let dir = TestDir::new();
    let test =
        "test --nodes 3 --store raft:reads=local --expect linearizable --roam --nemesis partition";
    let run = dir.rashomon(&words(&format!("{test} --time-limit 1h --until-violation --seed 1")));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    let history = fs::read_to_string(dir.latest_run().join("history.jsonl")).unwrap();
    let (work, _) = history.split_once("final-reads").unwrap();
    let elected = work.matches(r#""f":"leader""#).count();
    assert_eq!(
        results(&dir.latest_run())["coverage"]["leaders"].as_array().unwrap().len(),
        elected
    );
    dir.rashomon(&words(
        "sim --workload register --nemesis none --seed 1 --time-limit 2s --out runs",
    ));
    dir.rashomon(&words("report runs/latest/history.jsonl -o page.html"));
    let history = fs::read_to_string(dir.latest_run().join("history.jsonl")).unwrap();
    let leaders = |text: &str| text.matches(r#""f":"leader""#).count();
    let (work, end) = history.split_once("final-reads").unwrap();
    assert!(leaders(end) > 0);
    let page = fs::read_to_string(dir.path().join("page.html")).unwrap();
    assert!(page.contains(&format!("<b>{} election", leaders(work) - 1)));
}

#[test]
fn memory_that_was_not_measured_is_not_printed() {
    let dir = TestDir::new();
    let event = |kind| {
        format!(
            r#"{{"process":0,"type":"{kind}","f":"txn","value":[["r",1,null],["append",1,2]]}}"#
        )
    };
    dir.write("history.jsonl", format!("{}\n{}\n", event("invoke"), event("ok")));
    let run = dir.rashomon(&words("check --quiet history.jsonl"));
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.trim_end().ends_with('s'), "{}", run.full_output());
}
