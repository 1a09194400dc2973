//! Client programs that lose their state, misbehave or pass on damaged values.

use std::net::TcpListener;

use rashomon_harness::internal::workload::{LOCKS, LONG_WATCHES};
use rashomon_harness::plan::WorkloadName;

use super::{assert_outcome, test_and_check};
use crate::support::{CommandOutput, Need, TestDir};

/// A workload whose model requires that a lock is released by the process that acquired it.
const OWNED_LOCK: &str = r#"
[operations]
acquire = {}
release = {}
[workloads.owned]
model = "owner-lock"
keys = 1
operations = [{ f = "acquire", value = "{client}" }, { f = "release", value = "{client}" }]
"#;

/// Runs `workload` through `client.py` with `quirks`, which may end in options after ` -- `.
#[track_caller]
fn test_with_quirks(workload: &str, quirks: &str) -> Option<CommandOutput> {
    let dir = TestDir::with(&[Need::Python])?;
    let python = dir.python();
    let (quirks, options) = quirks.split_once(" -- ").unwrap_or((quirks, ""));
    // The nodes only accept connections, because the program keeps the data.
    let nodes = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let addresses = nodes.each_ref().map(|node| node.local_addr().unwrap().to_string());
    dir.write("client.py", include_str!("client.py"));
    let client = format!("{python} -S client.py {quirks}");
    let tables = if workload == "owned" { OWNED_LOCK } else { "" };
    let store = format!("nodes = {addresses:?}\ndisposable = true\nclient = {client:?}{tables}");
    dir.write("store.toml", store);
    // A quirk needs only a few operations, so a run has time to spare even on a busy machine.
    let limit = if options.contains("--until-violation") { "2m" } else { "10s" };
    let timeout = if quirks.contains("hangs") || quirks.contains("invents") { "1s" } else { "20s" };
    let options = format!(
        "--time-limit {limit} --operation-timeout {timeout} --rate 20 --concurrency 2 {options}"
    );
    Some(test_and_check(&dir, workload, &options))
}

/// Asserts that a run has the exit `code` and prints all of `words`.
#[track_caller]
fn assert_verdict(workload: &str, quirks: &str, code: i32, words: &[&str]) {
    let Some(run) = test_with_quirks(workload, quirks) else { return };
    for words in words {
        assert_outcome(&run, &[code], words, &format!("{workload} {quirks}"));
    }
}

#[test]
#[ignore = "slow tier"]
fn a_log_is_not_accused_when_its_client_program_loses_its_position() {
    let words = [
        "the client program exited (",
        "a mistake in the client; see ",
        "clients.log",
        "the order of fetches was not tested across sessions",
    ];
    assert_verdict("log", "crashes {address} -- --roam", 0, &words);
}

#[test]
#[ignore = "slow tier"]
fn every_way_to_lose_a_session_starts_a_new_process() {
    for (quirk, words) in [
        ("", "VALID"),
        ("hangs", "the client program timed out and was restarted"),
        ("chatters", "the client program printed an invalid response"),
        ("forgets", "VALID"),
    ] {
        for rest in ["", "-- --roam", "{address} -- --roam", "uses-offset {address} -- --roam"] {
            let words = if rest.is_empty() { words } else { "VALID" };
            assert_verdict("log", &format!("{quirk} {rest}"), 0, &[words]);
        }
    }
}

#[test]
fn a_session_guarantee_is_tested_across_redirects() {
    let quirks = "redirects lags={node} -- --expect read-your-writes --until-violation";
    assert_verdict("append:keys=1", quirks, 1, &["read-your-writes is violated"]);
}

#[test]
#[ignore = "slow tier"]
fn a_roaming_client_keeps_its_process() {
    let quirks = "lags={node} -- --roam --expect monotonic-reads --until-violation";
    assert_verdict("append:keys=1", quirks, 1, &["monotonic-reads is violated"]);
    assert_verdict("owned", "{address} -- --roam", 0, &["VALID"]);
}

const DISCARDED: &str = "extra response, so its results were discarded";

#[test]
#[ignore = "slow tier"]
fn the_results_of_a_program_that_repeats_a_response_are_discarded() {
    assert_verdict("set", "repeats", 3, &[DISCARDED]);
}

#[test]
#[ignore = "slow tier"]
fn a_repeated_response_accuses_no_store_in_any_workload() {
    for workload in program_workloads() {
        assert_verdict(workload, "repeats", 3, &[DISCARDED]);
    }
    assert_verdict("set", "repeats ids", 0, &["the client program printed an extra line"]);
}

#[test]
#[ignore = "slow tier"]
fn a_misbehaving_program_does_not_mask_a_violation() {
    for quirks in [
        "loses repeats only-client=0",
        "loses repeats ids",
        "loses crashes only-client=0",
        "loses says-goodbye",
    ] {
        assert_verdict("set", quirks, 1, &["the client program"]);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_violation_has_a_warning_if_a_program_without_ids_was_killed() {
    assert_verdict("register", "invents", 1, &["could not be ruled out", "`in_reply_to`"]);
}

#[test]
fn a_damaged_value_is_a_violation() {
    assert_verdict(
        "set",
        r#"'damages="[1, 2"' -- --until-violation"#,
        1,
        &[r#"returned a damaged value: "[1, 2""#],
    );
}

#[test]
#[ignore = "slow tier"]
fn a_damaged_value_is_a_violation_in_every_workload() {
    for workload in program_workloads() {
        // For these, a result that is not a list may be an error message.
        let functions = workload.parse::<WorkloadName>().unwrap().functions;
        let needs_list = functions.contains(&"txn") || workload == "queue";
        let values = [r#"[["x"]]"#, r#""[1, 2""#, "-1.5"];
        for value in &values[..if needs_list { 1 } else { 3 }] {
            let quirks = format!("'damages={value}' -- --until-violation");
            assert_verdict(workload, &quirks, 1, &["VIOLATION"]);
        }
    }
}

/// Returns the built-in workloads that a client program can run.
fn program_workloads() -> impl Iterator<Item = &'static str> {
    let is_supported =
        |it: &WorkloadName| ![LOCKS, LONG_WATCHES].iter().any(|f| it.functions.contains(f));
    WorkloadName::all().filter(is_supported).map(|it| it.name)
}
