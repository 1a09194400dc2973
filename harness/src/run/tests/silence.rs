//! Tests that a live run terminates and reports the problem when one kind of call never returns.

use std::sync::atomic::Ordering;
use std::time::SystemTime;

use super::*;
use crate::operation::Outcome;
use crate::run::limits::Limits;
use crate::run::live::{Control, RunError, Tally, record};
use crate::run::run_dir::RunDir;
use crate::system::*;

/// A kind of call into the system.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Call {
    Start,
    Operation,
    Leader,
    Action,
    Settled,
    Stop,
}

/// A system that responds immediately, except that the given kind of call never returns.
#[derive(Clone, Copy)]
struct Silent(Call);

impl Silent {
    fn answer<'a, T: Send + 'a>(self, call: Call, answer: T) -> BoxFuture<'a, T> {
        Box::pin(async move {
            if self.0 == call {
                std::future::pending::<()>().await;
            }
            answer
        })
    }
}

impl System for Silent {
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
        self.answer(Call::Start, Ok(Box::new(*self)))
    }
}

impl Cluster for Silent {
    fn client(&self, _number: u16, _process: u64) -> Result<Box<dyn Client>, SystemError> {
        Ok(Box::new(*self))
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        self.answer(Call::Leader, Some(Leader { node: Node(1), term: 1 }))
    }

    fn apply<'a>(
        &'a mut self,
        _action: &'a Action,
        _fault: Option<u64>,
        _ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        self.answer(Call::Action, Ok(Applied::default()))
    }

    fn took_effect(&self, faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        self.answer(Call::Leader, faults)
    }

    fn patience(&self) -> Duration {
        Duration::from_millis(500)
    }

    fn settled<'a>(&'a self, _nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        self.answer(Call::Settled, Ok(()))
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, ()> {
        self.answer(Call::Stop, ())
    }
}

impl Client for Silent {
    fn home(&self) -> Node {
        Node(1)
    }

    fn renew(&mut self, _process: u64) {}

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        let outcome = Outcome::Ok(operation.value.clone());
        self.answer(Call::Operation, Answer { outcome, node: Node(1) })
    }
}

/// Runs a live test, and returns its result and the numbers of successful and indeterminate
/// operations.
async fn live(call: Call) -> (Result<Option<Recovery>, RunError>, u64, u64) {
    let short = Duration::from_millis(200);
    let limits =
        Limits { start: short, operation: short, question: short, action: short, stop: short };
    let mut plan = plan("at 100ms cut leader | rest for 200ms");
    (plan.time_limit_s, plan.operation_timeout_ms) = (1.0, 100);
    let parent = tempfile::tempdir().expect("a temporary directory");
    let directory =
        RunDir::create(parent.path(), "silent", SystemTime::now()).expect("a run directory");
    let control = Control { limits, ..Control::default() };
    let tally = std::sync::Arc::new(Tally::default());
    let system = Silent(call);
    let run = async {
        let ending = record(control, &system, &plan, &directory, &(), tally.clone()).await?;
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
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
async fn a_run_ends_even_if_a_call_never_returns() {
    for call in [Call::Start, Call::Action] {
        let (ended, ..) = live(call).await;
        let error = ended.expect_err("the run fails").to_string();
        assert!(error.contains("did not") && error.ends_with("within 0.2 s"), "{error}");
    }
    for call in [Call::Leader, Call::Stop] {
        let (ended, ok, _) = live(call).await;
        assert!(matches!(ended, Ok(Some(_))) && ok > 0, "{call:?}: {ended:?}");
    }
    let (ended, ok, unknown) = live(Call::Operation).await;
    assert!(ended.is_ok() && ok == 0 && unknown > 0, "{ended:?}, {ok} ok, {unknown} unknown");
    let (ended, ..) = live(Call::Settled).await;
    let text = format!("{ended:?}");
    assert!(text.contains("did not report in time whether its nodes agree"), "{text}");
}
