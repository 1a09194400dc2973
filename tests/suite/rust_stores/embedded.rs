//! Tests that faults reach the nodes of a store embedded in the test process.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use rashomon_checker::VerdictKind;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::{Attempt, Embedded, InProcess, Setup, StartError};
use rashomon_harness::internal::judge::check::judge;
use rashomon_harness::internal::run::live::run_to_end;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::Runner;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{Applied, Cluster, Ended, System};
use rashomon_nemesis::{Action, FaultPlan, Node, NodeFault, Part};
use tokio::sync::oneshot;

use crate::support::TestDir;

/// A store of in-memory counters. Every node forwards its operations to `n1`, whose server may run on
/// its `OWN_THREAD`.
struct Counters<const OWN_THREAD: bool = false> {
    node: Node,
    first: SocketAddr,
    http: reqwest::Client,
    /// The server runs until this is dropped.
    _running: oneshot::Sender<()>,
}

impl<const OWN_THREAD: bool> Embedded for Counters<OWN_THREAD> {
    const NAME: &str = "counters";
    const FUNCTIONS: &[&str] = &["read", "increment"];

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let sums: Arc<Mutex<BTreeMap<String, i64>>> = Arc::default();
        let add = async move |axum::Json((key, delta)): axum::Json<(String, i64)>| {
            let mut sums = sums.lock().expect("the mutex is not poisoned");
            axum::Json(*sums.entry(key).and_modify(|sum| *sum += delta).or_insert(delta))
        };
        let listener = tokio::net::TcpListener::bind(setup.address).await?.into_std()?;
        let (running, stopped) = oneshot::channel();
        let server = async move {
            let listener = tokio::net::TcpListener::from_std(listener).expect("a listener");
            tokio::spawn(axum::serve(listener, axum::Router::new().fallback(add)).into_future());
            let _ = stopped.await;
        };
        if OWN_THREAD {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            std::thread::spawn(move || {
                runtime.enable_all().build().expect("a runtime").block_on(server);
            });
        } else {
            tokio::spawn(server);
        }
        let first = setup.peers.get(&Node(1)).copied().unwrap_or(setup.address);
        Ok(Counters {
            node: setup.node,
            first,
            http: reqwest::Client::builder().no_proxy().build()?,
            _running: running,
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

async fn run<E: Embedded>(schedule: &str) -> Results {
    let system = InProcess::<E>::default();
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
        run::<Counters>("at 1s cut leader | rest"),
        run::<Counters>("at 1s pause leader"),
        run::<Counters>("at 2s kill leader; at 2s restart"),
    );
    for results in [cut, paused] {
        assert_eq!(results.verdict, VerdictKind::Valid, "{}", results.why);
        let [.., indeterminate] = results.totals();
        assert!(indeterminate > 0, "the fault had no effect");
    }
    assert!(killed.counterexample.is_some(), "{}", killed.why);
    assert_eq!(killed.recovery.missing, None);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_thread_that_serves_during_a_pause_does_not_oblige_the_other_nodes() {
    let schedule = "at 0.5s pause n1 for 1s; at 2s cut n1 | rest";
    let results = run::<Counters<true>>(schedule).await;
    assert_eq!(results.verdict, VerdictKind::Valid, "{}", results.why);
    let options = format!("--seed 1 --rate 50 --time-limit 4s --schedule '{schedule}'");
    rashomon::Test::<Counters<true>>::new().options(&options).run();
}

/// The number of steps that the tasks of [`Busy`] have completed on n1.
static STEPS: AtomicU64 = AtomicU64::new(0);
/// Whether the task of [`Stuck`] is blocking n1.
static IS_STUCK: AtomicBool = AtomicBool::new(false);

/// A store whose node n1 always has tasks to run. They yield after each step, unless it is `STUCK`.
struct Busy<const STUCK: bool = false>;
type Stuck = Busy<true>;

impl<const STUCK: bool> Embedded for Busy<STUCK> {
    const NAME: &str = "busy";
    const HAS_LEADER: bool = false;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let step = Duration::from_millis(10);
        if setup.node == Node(1) && STUCK {
            tokio::spawn(async move {
                IS_STUCK.store(true, Ordering::SeqCst);
                while IS_STUCK.load(Ordering::SeqCst) {
                    std::thread::sleep(step);
                }
            });
        } else if setup.node == Node(1) {
            for _ in 0..4 {
                tokio::spawn(async move {
                    loop {
                        std::thread::sleep(step);
                        STEPS.fetch_add(1, Ordering::SeqCst);
                        tokio::task::yield_now().await;
                    }
                });
            }
        }
        Ok(Busy)
    }

    async fn perform(&self, _: &Operation) -> Attempt {
        Attempt::Done(Value::Nil)
    }
}

async fn start<E: Embedded>(dir: &TestDir) -> Box<dyn Cluster> {
    let system = InProcess::<E>::default();
    let plan = Plan::new(system.profile(2).expect("a profile"), 2, 1, Duration::from_secs(1));
    system.start(&plan, &RunDir::open(dir.path())).await.expect("the cluster starts")
}

async fn pause_n1(cluster: &mut dyn Cluster) -> Applied {
    let pause = Action::Node(NodeFault::Pause, [Node(1)].into());
    cluster.apply(&pause, None, &[]).await.expect("the pause is applied")
}

async fn wait_until(condition: impl Fn() -> bool) {
    let polling = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), polling).await.expect("the node runs");
}

#[tokio::test]
async fn no_task_runs_from_the_moment_of_a_pause_until_its_end() {
    let dir = TestDir::new();
    let mut cluster = start::<Busy>(&dir).await;
    let steps = || STEPS.load(Ordering::SeqCst);
    let mut paused_at = 0;
    for pauses in [1, 2, 3] {
        wait_until(|| steps() > paused_at).await;
        assert!(pause_n1(&mut *cluster).await.took_effect);
        paused_at = steps();
        for _ in 1..pauses {
            assert!(pause_n1(&mut *cluster).await.took_effect);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert_eq!(steps(), paused_at, "after {pauses} pauses at once");
        cluster.apply(&Action::Cure(Part::Process), None, &[]).await.expect("the node resumes");
    }
    cluster.stop().await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_task_that_never_yields_keeps_a_pause_from_counting_but_not_from_returning() {
    let dir = TestDir::new();
    let mut cluster = start::<Stuck>(&dir).await;
    wait_until(|| IS_STUCK.load(Ordering::SeqCst)).await;
    let pause = Action::Node(NodeFault::Pause, [Node(1)].into());
    let applied = cluster.apply(&pause, Some(1), &[]).await.expect("the pause is applied");
    IS_STUCK.store(false, Ordering::SeqCst);
    assert!(!applied.took_effect);
    assert!(applied.observed.contains("has not yielded"), "{}", applied.observed);
    assert!(pause_n1(&mut *cluster).await.took_effect);
    // The history and the report show only what is known when the fault ends.
    let healed = cluster.apply(&Action::Cure(Part::Process), None, &[1]).await.expect("a heal");
    assert_eq!(healed.ended, [Ended { fault: 1, observed: applied.observed, ..Ended::default() }]);
    cluster.stop().await;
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
    let name = "rust_stores::embedded::the_command_that_reproduces_a_run_selects_its_test";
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
