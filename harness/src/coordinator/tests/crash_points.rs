//! Tests live runs with crash points and admin actions, against a mock cluster that logs its calls.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::time::SystemTime;

use rashomon_checker::internal::history::read::read_bytes;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_nemesis::internal::language::fault::crash_point::{CrashPoint, Hit};
use rashomon_nemesis::{Action, Node};

use super::*;
use crate::coordinator::tests::driver::drive;
use crate::directory::run_dir::RunDir;
use crate::events::crash_points::{RecordedHit, hits_in};
use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::run::live::{RunControl, run_and_record};
use crate::system::properties::{Hosting, Properties};
use crate::system::*;
use crate::system::{Applied, Leader, Unsettled};

/// A mock cluster in which the last armed node immediately reaches every crash point, except the
/// functions `never` and `missing`. Leader queries and stops block while a thread is suspended.
#[derive(Clone, Default)]
struct MockCluster {
    log: Arc<Mutex<Vec<String>>>,
    is_held: Arc<AtomicBool>,
    lacks_hosts: bool,
    /// Number of further restarts needed before the nodes converge.
    restarts_needed: usize,
}

impl MockCluster {
    fn log(&self, line: String) {
        self.log.lock().unwrap().push(line);
    }
}

struct DisarmGuard(MockCluster);

impl Drop for DisarmGuard {
    fn drop(&mut self) {
        self.0.log("disarm".into());
    }
}

impl System for MockCluster {
    fn name(&self) -> String {
        "mock".into()
    }

    fn nodes(&self) -> (std::ops::RangeInclusive<u16>, u16) {
        (1..=9, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(profile())
    }

    fn properties(&self) -> Properties {
        Properties {
            admin_actions: ["compact", "broken", "endless"].map(str::to_owned).into(),
            hosting: if !self.lacks_hosts { Hosting::Sandbox } else { Hosting::Processes },
            ..Properties::default()
        }
    }

    fn start<'a>(
        &'a self,
        _plan: &'a Plan,
        _directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async { Ok(Box::new(self.clone()) as Box<dyn Cluster>) })
    }
}

impl Cluster for MockCluster {
    fn client(&self, _number: u16, _process: u64) -> Result<Box<dyn Client>, SystemError> {
        Ok(Box::new(self.clone()))
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(async {
            while self.is_held.load(Ordering::SeqCst) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Some(Leader { node: Node(1), term: 1 })
        })
    }

    fn apply<'a>(
        &'a mut self,
        action: &'a Action,
        _fault: Option<u64>,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        if !action.is_empty() && !matches!(action, Action::Heal | Action::Cure(_)) {
            self.log(action.to_string());
        }
        self.restarts_needed =
            self.restarts_needed.saturating_sub(matches!(action, Action::Restart(_)).into());
        let end = |&fault| Ended { fault, took_effect: true, ..Ended::default() };
        let ended = ends.iter().map(end).collect();
        Box::pin(async move {
            if matches!(action, Action::Shutdown(rashomon_nemesis::Shutdown::Stop, _)) {
                self.leader().await;
            }
            Ok(Applied { took_effect: true, ended, ..Applied::default() })
        })
    }

    fn arm(
        &self,
        nodes: &BTreeSet<Node>,
        point: &CrashPoint,
    ) -> Result<BoxFuture<'static, Hit>, Unsuitable> {
        let (mock, node) = (self.clone(), *nodes.last().unwrap());
        match &*point.to_string() {
            "enters missing" => Err(Unsuitable("no such function".into())),
            "enters never" => {
                let disarm = DisarmGuard(mock);
                Ok(Box::pin(async move {
                    let _disarm = disarm;
                    std::future::pending().await
                }))
            }
            _ => Ok(Box::pin(async move {
                mock.is_held.store(true, Ordering::SeqCst);
                Hit::new(node, vec!["inner".into(), "outer".into()], move |error| {
                    mock.log(format!("release {error:?}"));
                    mock.is_held.store(false, Ordering::SeqCst);
                })
            })),
        }
    }

    fn admin(&self, action: &str, node: Node) -> BoxFuture<'static, Result<String, String>> {
        match action {
            "compact" => Box::pin(async move { Ok(format!("compacted {node}")) }),
            "broken" => Box::pin(async { Err("no quorum".into()) }),
            _ => Box::pin(std::future::pending()),
        }
    }

    fn took_effect(&self, faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        Box::pin(async { faults })
    }

    fn settled<'a>(&'a self, _nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        let unsettled = Unsettled { why: "n1 has exited".into(), state: 0, ..Unsettled::default() };
        Box::pin(async { if self.restarts_needed == 0 { Ok(()) } else { Err(unsettled) } })
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

impl Client for MockCluster {
    fn home(&self) -> Node {
        Node(1)
    }

    fn renew(&mut self, _process: u64) {}

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        Box::pin(async { Answer { outcome: Outcome::Ok(operation.value.clone()), node: Node(1) } })
    }
}

struct RunRecord {
    log: Vec<String>,
    faults: Vec<FaultSpan>,
    hits: Vec<RecordedHit>,
    lacks_faults: bool,
    has_recovered: bool,
}

impl RunRecord {
    fn effects(&self) -> Vec<(&str, bool)> {
        self.faults.iter().map(|fault| (&*fault.done, fault.took_effect)).collect()
    }
}

async fn run_live(schedule: &str) -> RunRecord {
    run_live_on(MockCluster::default(), schedule).await
}

async fn run_live_on(mock: MockCluster, schedule: &str) -> RunRecord {
    let plan = plan(schedule);
    let parent = tempfile::tempdir().unwrap();
    let directory = RunDir::create(parent.path(), "mock", SystemTime::now()).unwrap();
    let run = run_and_record(RunControl::default(), &mock, &plan, &directory, &(), Arc::default());
    let ending = tokio::time::timeout(Duration::from_secs(60), run).await.expect("the run ends");
    let ending = ending.unwrap().unwrap();
    assert!(ending.failure.is_none(), "{:?}", ending.failure);
    let bytes = std::fs::read(directory.history()).unwrap();
    let events = read_bytes(&bytes, "h.jsonl", None).unwrap().events;
    RunRecord {
        log: mock.log.lock().unwrap().clone(),
        faults: fault_log::faults(&events),
        hits: hits_in(&events),
        has_recovered: ending.recovery.missing.is_none(),
        lacks_faults: ending.findings.iter().any(|it| it.kind == FindingKind::NoEffectiveFault),
    }
}

#[tokio::test]
async fn exited_nodes_are_restarted_while_recovery_is_blocked() {
    // The nodes are restarted once when all faults are healed. A second restart shows that the run
    // also restarts them while it waits for recovery.
    assert!(
        run_live_on(MockCluster { restarts_needed: 2, ..MockCluster::default() }, "")
            .await
            .has_recovered
    );
}

#[tokio::test]
async fn spaced_crash_points_fire_once_each_and_one_at_a_time() {
    let step = |name| format!("when n2 enters {name} hold 5ms then kill n2 for 10ms");
    let steps = ["a", "never", "b", "missing", "c"].map(step).join("; ");
    let recorded = run_live(&format!("space crash-points by 10ms; {steps}")).await;
    let actions = recorded.log.iter().filter(|line| line.ends_with("n2"));
    assert_eq!(Vec::from_iter(actions), ["kill n2", "restart n2"].repeat(3));
    let fired = BTreeSet::from_iter(recorded.hits.iter().map(|hit| hit.point.to_string()));
    assert_eq!(Vec::from_iter(fired), ["enters a", "enters b", "enters c"]);
    let kills = recorded.faults.iter().filter(|fault| fault.kind == "kill");
    for (kill, next) in kills.zip(&recorded.hits[1..]) {
        assert!(kill.to_ns.unwrap() <= next.time_ns, "{:?}", recorded.faults);
    }
}

#[tokio::test]
async fn a_thread_is_released_while_its_node_stops() {
    let recorded = run_live("when n2 enters a then stop n2").await;
    assert_eq!(recorded.log, ["stop n2", "release None", "restart n2"]);
}

#[tokio::test]
async fn a_sequence_does_not_wait_for_a_leader_query() {
    let recorded = run_live(
        "then when n2 enters a hold 1h then continue; then wait 300ms; then kill n1; then wait 1ms",
    )
    .await;
    assert_eq!(recorded.log, ["kill n1", "release None", "restart n1"]);
}

#[tokio::test]
async fn the_node_that_reached_the_point_is_killed_before_its_thread_is_released() {
    let recorded = run_live(
        "at 0s kill n1
         when everyone calls fsync on wal/* hold 250ms then kill everyone for 100ms",
    )
    .await;
    assert_eq!(recorded.log, ["kill n1", "kill n3", "release None", "restart n3", "restart n1"]);
    assert_eq!(
        recorded.effects(),
        [("kill n1", true), ("crash-point n3", true), ("kill n3", true)]
    );
    let [hit] = &recorded.hits[..] else { panic!("{:?}", recorded.hits) };
    assert_eq!((hit.step, hit.fault, hit.node), (1, 2, Node(3)));
    assert_eq!(hit.point.to_string(), "calls fsync on wal/*");
    assert_eq!(hit.stack, ["inner", "outer"]);
    assert_eq!(recorded.faults[1].stack(), Some(vec!["inner", "outer"]));
}

#[tokio::test]
async fn a_step_that_waits_for_the_leader_does_not_delay_a_crash() {
    let recorded = run_live("when n3 enters f hold 500ms kill n3; at 250ms kill leader").await;
    let mut log = recorded.log;
    log.sort();
    assert_eq!(log, ["kill n1", "kill n3", "release None", "restart n1, n3"]);
}

#[tokio::test]
async fn fail_step_injects_a_disk_error() {
    let recorded = run_live("when leader calls write on * then fail ENOSPC").await;
    assert_eq!(recorded.log, ["release Some(NoSpace)"]);
    assert_eq!(recorded.effects(), [("crash-point n1", true), ("disk-error n1", true)]);
}

#[tokio::test]
async fn end_of_workload_releases_threads_and_disarms_points() {
    let mut recorded =
        run_live("when n1 enters never kill n1; when n2 enters f hold 1h kill n2").await;
    recorded.log.sort();
    assert_eq!(recorded.log, ["disarm", "release None"]);
    assert_eq!(recorded.effects(), [("crash-point n2", true), ("crash-point", false)]);
    assert!(!recorded.lacks_faults);
}

#[tokio::test]
async fn unreached_crash_points_have_no_effect() {
    let recorded =
        run_live("when n1 enters missing kill n1; at 0s until 100ms when n1 enters never kill n1")
            .await;
    assert_eq!(recorded.log, ["disarm"]);
    let observed: Vec<&str> = recorded.faults.iter().map(|fault| &*fault.observed).collect();
    assert_eq!(
        observed,
        ["no such function", "the crash point was not reached before the step's `until` time"]
    );
    assert!(recorded.lacks_faults && recorded.hits.is_empty());
}

#[tokio::test]
async fn admin_actions_do_not_block_faults() {
    let steps = ["admin endless on n2", "admin broken on n3", "admin compact on leader", "kill n2"];
    let recorded = run_live(&steps.map(|step| format!("at 0s {step};")).concat()).await;
    let expected =
        [("admin n2", false), ("admin n3", false), ("admin n1", true), ("kill n2", true)];
    assert_eq!(recorded.effects(), expected);
    assert_eq!(recorded.faults[1].observed, "failed: no quorum");
    assert_eq!(recorded.faults[2].observed, "compacted n1");
    assert!(!recorded.lacks_faults);
}

#[test]
fn crash_points_and_admin_actions_have_no_effect_outside_live_runs() {
    let plan = plan("when n1 enters f kill n1; at 1s admin compact on n1");
    let faults = drive(&plan, &profile(), &mut HealthyCluster).faults();
    assert_eq!(faults.iter().map(|fault| fault.took_effect).collect::<Vec<_>>(), [false, false]);
}

#[test]
fn plan_with_unsupported_directives_is_rejected() {
    let mock = MockCluster { lacks_hosts: true, ..MockCluster::default() };
    let error = |schedule| plan(schedule).validate(&mock).unwrap_err().0;
    assert_eq!(
        error("at 1s admin defrag on n1"),
        "--schedule: mock has no admin action `defrag`; available: compact, broken, endless"
    );
    assert!(error("list crash-points").contains("crash points need"));
    assert!(
        error("at 9s admin compact on n1").contains("`at 9s admin compact on n1` is scheduled")
    );
}
