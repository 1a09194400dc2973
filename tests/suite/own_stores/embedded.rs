//! Tests that faults reach the nodes of a store embedded in the test process.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use rashomon_checker::history::Value;
use rashomon_harness::judge::judge;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::{Results, VerdictKind};
use rashomon_harness::retry::Attempt;
use rashomon_harness::run::Runner;
use rashomon_harness::run::live::run_to_end;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::System;
use rashomon_nemesis::{FaultPlan, Node};
use rashomon_systems::embedded::{Embedded, InProcess, Setup, StartError};

use crate::support::TestDir;

/// A store of in-memory counters. Every node forwards its operations to `n1`.
struct Counters {
    node: Node,
    first: SocketAddr,
    http: reqwest::Client,
}

impl Embedded for Counters {
    const NAME: &str = "counters";
    const FUNCTIONS: &[&str] = &["read", "increment"];

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let sums: Arc<Mutex<BTreeMap<String, i64>>> = Arc::default();
        let add = async move |axum::Json((key, delta)): axum::Json<(String, i64)>| {
            let mut sums = sums.lock().expect("the mutex is not poisoned");
            axum::Json(*sums.entry(key).and_modify(|sum| *sum += delta).or_insert(delta))
        };
        let listener = tokio::net::TcpListener::bind(setup.address).await?;
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(add)).into_future());
        let first = setup.peers.get(&Node(1)).copied().unwrap_or(setup.address);
        Ok(Counters {
            node: setup.node,
            first,
            http: reqwest::Client::builder().no_proxy().build()?,
        })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        let delta = operation.value.as_int();
        let request = self.http.post(format!("http://{}", self.first));
        let request = request.json(&(operation.key_name(), delta.unwrap_or(0)));
        match async { request.send().await?.json().await }.await {
            Ok(sum) => Attempt::Done(Value::Int(delta.unwrap_or(sum))),
            Err(error) => Attempt::Unsure(error.to_string()),
        }
    }

    fn leads(&self) -> Option<u64> {
        (self.node == Node(1)).then_some(1)
    }
}

async fn run(schedule: &str) -> Results {
    let system = InProcess::<Counters>::default();
    let plan = Plan {
        workload: "counter".parse().expect("a workload"),
        faults: FaultPlan::Given(schedule.parse().expect("a schedule")),
        rate: 50.0,
        ..Plan::new(system.profile(3).expect("a profile"), 3, 1, Duration::from_secs(4))
    };
    let runs = tempfile::tempdir().expect("a directory");
    let directory = RunDir::create(runs.path(), "run", SystemTime::now()).expect("a directory");
    let recovery = run_to_end(&system, &plan, &directory).await.expect("the run completes");
    judge(&plan, &directory, recovery, None).expect("the history can be checked").results
}

#[tokio::test]
async fn partitions_and_pauses_cause_timeouts_and_a_crash_loses_memory() {
    let (cut, paused, killed) = tokio::join!(
        run("at 1s cut leader | rest"),
        run("at 1s pause leader"),
        run("at 2s kill leader; at 2s restart"),
    );
    for results in [cut, paused] {
        assert_eq!(results.verdict, VerdictKind::Valid, "{}", results.why);
        let [.., indeterminate] = results.totals();
        assert!(indeterminate > 0, "the fault had no effect");
    }
    assert!(killed.finding.is_some(), "{}", killed.why);
    assert_eq!(killed.recovery.missing, None);
}

#[tokio::test]
async fn the_command_that_reproduces_a_run_selects_its_test() {
    let system = InProcess::<Counters>::default();
    let plan = Plan {
        workload: "counter".parse().expect("a workload"),
        rate: 20.0,
        ..Plan::new(system.profile(2).expect("a profile"), 2, 1, Duration::from_secs(1))
    };
    let dir = TestDir::new();
    let directory = RunDir::create(dir.path(), "run", SystemTime::now()).expect("a directory");
    let judged = Runner::new(&system, &plan).run(&directory).await.expect("a run").judged;
    rashomon_report::save(&judged, &directory).expect("the report is saved");

    let command = &judged.results.reproduce;
    let name = "own_stores::embedded::the_command_that_reproduces_a_run_selects_its_test";
    let (_, filter) = command.split_once(" --exact ").expect("a filter");
    let mut list = Command::new(std::env::current_exe().expect("the test binary"));
    let listed = dir.spawn(list.args(["--list", "--exact"]).args(filter.split(' '))).finish();
    assert_eq!(listed.stdout, format!("{name}: test\n\n1 test, 0 benchmarks\n"), "{command}");
    assert!(fs::read_to_string(directory.report()).expect("a report").contains(command));

    let refused = dir.rashomon(&["again", directory.path().to_str().expect("a path")]);
    assert_eq!(refused.code(), Some(2));
    assert!(refused.stderr.contains(name), "{}", refused.stderr);
}

/// A node that panics in every operation.
struct Panicking;

impl Embedded for Panicking {
    const NAME: &str = "panicking";

    async fn start(_: Setup) -> Result<Self, StartError> {
        Ok(Panicking)
    }

    async fn perform(&self, _: &Operation) -> Attempt {
        panic!("commit > last_index")
    }

    fn leads(&self) -> Option<u64> {
        Some(1)
    }
}

#[tokio::test]
async fn a_panic_in_an_operation_is_reported_once_as_a_crash() {
    let system = InProcess::<Panicking>::default();
    let plan = Plan::new(system.profile(2).expect("a profile"), 2, 1, Duration::from_secs(1));
    let runs = tempfile::tempdir().expect("a directory");
    let cluster =
        system.start(&plan, &RunDir::open(runs.path())).await.expect("the cluster starts");
    let mut client = cluster.client(0, 0).expect("a client");
    let write = Operation::new("write", "x".into(), 1);
    // Retry until the panic is reported: the operation may time out while the node is still
    // printing its backtrace.
    let mut findings = Vec::new();
    for _ in 0..60 {
        client.perform(&write).await;
        findings = cluster.take_findings();
        if !findings.is_empty() {
            break;
        }
    }
    let [only] = &*findings else { panic!("{findings:?}") };
    let [place, message] = &*only.details else { panic!("{only:?}") };
    assert!(place.starts_with(&format!("thread 'n1' panicked at {}:", file!())), "{place}");
    assert_eq!(message, "commit > last_index");
    client.perform(&write).await;
    assert_eq!(cluster.take_findings(), []);
}
