//! Client programs that lose their state, misbehave or pass on damaged values.

use std::net::TcpListener;

use rashomon_harness::workload::{LOCKS, LONG_WATCHES, WorkloadName};

use super::{assert_outcome, test_and_check};
use crate::store_files::python;
use crate::support::{CommandOutput, TestDir};

/// Runs `workload` through `client.py` with `quirks`, which may end in options after ` -- `.
#[track_caller]
fn test_with_quirks(workload: &str, quirks: &str) -> Option<CommandOutput> {
    let (python, dir) = (python()?, TestDir::new());
    let (quirks, options) = quirks.split_once(" -- ").unwrap_or((quirks, ""));
    // The nodes only accept connections, because the program keeps the data.
    let nodes = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let addresses = nodes.each_ref().map(|node| node.local_addr().unwrap().to_string());
    dir.write("client.py", include_str!("client.py"));
    let client = format!("{python} -S client.py {quirks}");
    dir.write("store.toml", format!("nodes = {addresses:?}\nclient = {client:?}"));
    let options = format!("--time-limit 2s --rate 100 --concurrency 2 {options}");
    Some(test_and_check(&dir, workload, &options))
}

/// The exit codes of a correct store. A short run on a busy machine may test too little.
const NOT_ACCUSED: &[i32] = &[0, 3];

#[test]
fn a_log_is_not_accused_when_its_client_program_loses_its_position() {
    let Some(run) = test_with_quirks("log", "crashes {address} -- --roam") else { return };
    assert_outcome(&run, NOT_ACCUSED, "the client program exited (", "crashes");
    assert_outcome(&run, NOT_ACCUSED, "a mistake in the client; see ", "crashes");
    assert_outcome(&run, NOT_ACCUSED, "clients.log", "crashes");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn every_way_to_lose_a_session_starts_a_new_process() {
    for (quirk, words) in [
        ("", ""),
        ("hangs", "the client program timed out and was restarted"),
        ("chatters", "the client program printed an invalid response"),
        ("forgets", ""),
    ] {
        for rest in ["", "-- --roam", "{address} -- --roam", "uses-offset {address} -- --roam"] {
            let quirks = format!("{quirk} {rest}");
            let Some(run) = test_with_quirks("log", &quirks) else { return };
            assert_outcome(&run, NOT_ACCUSED, if rest.is_empty() { words } else { "" }, &quirks);
        }
    }
}

#[test]
fn the_results_of_a_program_that_repeats_a_response_are_discarded() {
    let Some(run) = test_with_quirks("set", "repeats") else { return };
    assert_outcome(&run, &[3], "extra response, so its results were discarded", "repeats");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_repeated_response_accuses_no_store_in_any_workload() {
    for workload in program_workloads() {
        let Some(run) = test_with_quirks(workload, "repeats") else { return };
        assert_outcome(&run, NOT_ACCUSED, "", workload);
    }
    let Some(run) = test_with_quirks("set", "repeats ids") else { return };
    assert_outcome(&run, &[0], "the client program printed an extra line", "ids");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_misbehaving_program_does_not_mask_a_violation() {
    for quirks in
        ["loses repeats only-client=0", "loses repeats ids", "loses crashes only-client=0"]
    {
        let Some(run) = test_with_quirks("set", quirks) else { return };
        assert_outcome(&run, &[1], "the client program", quirks);
    }
}

#[test]
fn a_damaged_value_is_a_violation() {
    let Some(run) = test_with_quirks("set", r#"'damages="[1, 2"'"#) else { return };
    assert_outcome(&run, &[1], r#"returned a damaged value: "[1, 2""#, "set");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_damaged_value_is_a_violation_in_every_workload() {
    for workload in program_workloads() {
        for value in [r#""[1, 2""#, "-1.5", r#"[["x"]]"#] {
            let quirks = format!("'damages={value}' -- --until-violation");
            let Some(run) = test_with_quirks(workload, &quirks) else { return };
            assert_outcome(&run, &[1], "VIOLATION", &format!("{workload} {value}"));
        }
    }
}

/// Returns the built-in workloads that a client program can run.
fn program_workloads() -> impl Iterator<Item = &'static str> {
    let is_supported =
        |it: &WorkloadName| ![LOCKS, LONG_WATCHES].iter().any(|f| it.functions.contains(f));
    WorkloadName::all().filter(is_supported).map(|it| it.name)
}
