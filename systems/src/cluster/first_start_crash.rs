//! Implements the fault schedule step `at start when …`, which crashes a node during the cluster's
//! initial startup.
//!
//! If a store file's node then runs but never becomes ready, the exit code is 4, because a wrong
//! `port` or `ready` looks the same.
//!
//! The fault schedule is not running yet at that time, so the cluster executes the step itself.
//! When the schedule later gets to the step, the cluster reports the recorded result.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use rashomon_harness::plan::Plan;
use rashomon_harness::system::{BoxFuture, Unsuitable};
use rashomon_nemesis::internal::inject::supervisor::Supervisor;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::fault::crash_point::{CrashPoint, Hit};
use rashomon_nemesis::internal::language::nodes::Pick;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::when::Then;
use rashomon_nemesis::internal::language::schedule::when::When;
use rashomon_nemesis::{Action, FaultPlan, Node, Shutdown};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

#[derive(Debug)]
pub(crate) struct FirstStartCrash {
    node: Node,
    when: When,
    shutdown: Shutdown,
    hits: (UnboundedSender<Hit>, UnboundedReceiver<Hit>),
    /// The call stack at the crash point, once it was reached.
    stack: Option<Vec<String>>,
    is_reported: AtomicBool,
}

impl FirstStartCrash {
    /// Returns the step of `plan` that crashes a node during its first start (`at start`), if there
    /// is one.
    pub(crate) fn of(plan: &Plan) -> Option<Self> {
        let FaultPlan::Given(schedule) = &plan.faults else { return None };
        schedule.steps().iter().filter_map(Step::crash_point).find_map(|when| {
            let Then::Fault(Fault::Shutdown(shutdown, nodes)) = &when.then else { return None };
            let [Pick::Node(node)] = *nodes.0 else { return None };
            when.is_first_start.then(|| FirstStartCrash {
                node,
                when: when.clone(),
                shutdown: *shutdown,
                hits: mpsc::unbounded_channel(),
                stack: None,
                is_reported: AtomicBool::new(false),
            })
        })
    }

    /// Sets the crash point in the supervisor of `node`, which is about to start, if `node` is the
    /// step's target.
    pub(crate) fn arm(&self, node: Node, supervisor: &Supervisor) {
        if node == self.node {
            // The error is ignored: crash point names are validated only after the first start, and
            // an unknown crash point is never reached.
            let _ = supervisor.arm(&self.when.point, self.hits.0.clone());
        }
    }

    /// Waits until the node reaches the crash point. This method is cancel safe.
    pub(crate) async fn wait_until_reached(&mut self) -> Option<Hit> {
        self.hits.1.recv().await
    }

    /// Keeps the node stopped at the crash point for the configured time, then returns the actions
    /// that crash and restart it.
    pub(crate) async fn hold_then_crash_actions(&mut self, hit: &Hit) -> [Action; 2] {
        self.stack = Some(hit.stack.clone());
        tokio::time::sleep(self.when.hold).await;
        let nodes = BTreeSet::from([self.node]);
        [Action::Shutdown(self.shutdown, nodes.clone()), Action::Restart(nodes)]
    }

    /// Disarms the crash point, and releases a thread that has just reached it. Returns the node if
    /// it was crashed.
    pub(crate) fn disarm(&mut self) -> Option<Node> {
        self.hits.1.close();
        while self.hits.1.try_recv().is_ok() {}
        self.stack.as_ref().map(|_| self.node)
    }

    /// Reports whether the crash point was reached during startup, the first time that the fault
    /// schedule asks for this node and `point`. Returns `None` for all other calls.
    pub(crate) fn take_crash_point_result(
        &self,
        nodes: &BTreeSet<Node>,
        point: &CrashPoint,
    ) -> Option<Result<BoxFuture<'static, Hit>, Unsuitable>> {
        let is_this_step = nodes.contains(&self.node) && *point == self.when.point;
        (is_this_step && !self.is_reported.swap(true, Ordering::Relaxed)).then(|| {
            let missed = || {
                Unsuitable("the node did not reach the crash point during its first start".into())
            };
            let hit = Hit::new(self.node, self.stack.clone().ok_or_else(missed)?, |_| {});
            Ok(Box::pin(async { hit }) as BoxFuture<'static, Hit>)
        })
    }
}
