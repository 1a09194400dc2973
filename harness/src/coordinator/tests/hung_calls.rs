//! Tests that a live run terminates and reports the problem when one kind of call never returns.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::time::SystemTime;

use rashomon_nemesis::{Action, Node};

use super::*;
use crate::directory::run_dir::RunDir;
use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::results::recovery::Recovery;
use crate::run::live::{RunControl, RunError, Tally, run_and_record};
use crate::run::timeouts::CallTimeouts;
use crate::system::*;
use crate::system::{Applied, Leader, Unsettled};

/// A kind of call into the system.
#[derive(Clone, Copy, Debug, PartialEq)]
enum CallKind {
    Start,
    Operation,
    Leader,
    Action,
    Settled,
    Stop,
}

/// A system that responds immediately, except that the given kind of call never returns.
#[derive(Clone, Copy)]
struct HangingSystem(CallKind);

impl HangingSystem {
    fn respond_or_hang<'a, T: Send + 'a>(self, call: CallKind, answer: T) -> BoxFuture<'a, T> {
        Box::pin(async move {
            if self.0 == call {
                std::future::pending::<()>().await;
            }
            answer
        })
    }
}

impl System for HangingSystem {
    fn name(&self) -> String {
        "silent".into()
    }

    fn nodes(&self) -> (std::ops::RangeInclusive<u16>, u16) {
        (1..=9, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(profile())
    }

    fn start<'a>(
        &'a self,
        _plan: &'a Plan,
        _directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        self.respond_or_hang(CallKind::Start, Ok(Box::new(*self)))
    }
}

impl Cluster for HangingSystem {
    fn client(&self, _number: u16, _process: u64) -> Result<Box<dyn Client>, SystemError> {
        Ok(Box::new(*self))
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        self.respond_or_hang(CallKind::Leader, Some(Leader { node: Node(1), term: 1 }))
    }

    fn apply<'a>(
        &'a mut self,
        _action: &'a Action,
        _fault: Option<u64>,
        _ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        self.respond_or_hang(CallKind::Action, Ok(Applied::default()))
    }

    fn took_effect(&self, faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        self.respond_or_hang(CallKind::Leader, faults)
    }

    fn patience(&self) -> Duration {
        Duration::from_millis(500)
    }

    fn settled<'a>(&'a self, _nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        self.respond_or_hang(CallKind::Settled, Ok(()))
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, ()> {
        self.respond_or_hang(CallKind::Stop, ())
    }
}

impl Client for HangingSystem {
    fn home(&self) -> Node {
        Node(1)
    }

    fn renew(&mut self, _process: u64) {}

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        let outcome = Outcome::Ok(operation.value.clone());
        self.respond_or_hang(CallKind::Operation, Answer { outcome, node: Node(1) })
    }
}

/// Runs a live test, and returns its result and the numbers of successful and indeterminate
/// operations.
async fn run_with_hung_call(call: CallKind) -> (Result<Option<Recovery>, RunError>, u64, u64) {
    let short = Duration::from_millis(200);
    let limits =
        CallTimeouts { start: short, operation: short, query: short, action: short, stop: short };
    let mut plan = plan("at 100ms cut leader | rest for 200ms");
    (plan.time_limit_s, plan.operation_timeout_ms) = (1.0, 100);
    let parent = tempfile::tempdir().expect("a temporary directory");
    let directory =
        RunDir::create(parent.path(), "silent", SystemTime::now()).expect("a run directory");
    let control = RunControl { limits, ..RunControl::default() };
    let tally = std::sync::Arc::new(Tally::default());
    let system = HangingSystem(call);
    let run = async {
        let ending =
            run_and_record(control, &system, &plan, &directory, &(), tally.clone()).await?;
        ending.map(|ending| ending.failure.map_or(Ok(ending.recovery), Err)).transpose()
    };
    let ended = tokio::time::timeout(Duration::from_secs(60), run).await;
    let count = |count: &std::sync::atomic::AtomicU64| count.load(Ordering::Relaxed);
    (
        ended.unwrap_or_else(|_| panic!("{call:?}: the run did not terminate")),
        count(&tally.ok),
        count(&tally.info),
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_run_ends_even_if_a_call_never_returns() {
    for call in [CallKind::Start, CallKind::Action] {
        let (ended, ..) = run_with_hung_call(call).await;
        let error = ended.expect_err("the run fails").to_string();
        assert!(error.contains("did not") && error.ends_with("within 0.2 s"), "{error}");
    }
    for call in [CallKind::Leader, CallKind::Stop] {
        let (ended, ok, _) = run_with_hung_call(call).await;
        assert!(matches!(ended, Ok(Some(_))) && ok > 0, "{call:?}: {ended:?}");
    }
    let (ended, ok, unknown) = run_with_hung_call(CallKind::Operation).await;
    assert!(ended.is_ok() && ok == 0 && unknown > 0, "{ended:?}, {ok} ok, {unknown} unknown");
    let (ended, ..) = run_with_hung_call(CallKind::Settled).await;
    let text = format!("{ended:?}");
    assert!(text.contains("did not report in time whether its nodes agree"), "{text}");
}
