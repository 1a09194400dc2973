//! Runs the setup steps that a node needs after each restart, such as rejoining its replication
//! group, in the background.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use rashomon_harness::system::BoxFuture;
use rashomon_nemesis::Node;
use tokio::task::JoinHandle;

/// The latest reason why a node's after-restart steps have not succeeded. Clones share the same
/// value.
#[derive(Clone, Debug, Default)]
pub(crate) struct AfterRestartStatus(Arc<Mutex<String>>);

impl AfterRestartStatus {
    pub(crate) fn set(&self, reason: String) {
        *self.0.lock() = reason;
    }
}

/// The background task that runs one node's after-restart steps. Dropping it aborts the task.
#[derive(Debug)]
struct StepsTask(JoinHandle<()>, AfterRestartStatus);

impl Drop for StepsTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[derive(Debug, Default)]
pub(crate) struct AfterRestartTasks(BTreeMap<Node, StepsTask>);

impl AfterRestartTasks {
    /// Detects restarts by comparing the nodes' process ids `before` and `after` a fault. Aborts
    /// the after-restart steps of processes that have exited, and starts `steps` for each new
    /// process.
    pub(crate) fn on_pids_changed(
        &mut self,
        before: &[(Node, u32)],
        after: &[(Node, u32)],
        steps: impl Fn(Node, AfterRestartStatus) -> Option<BoxFuture<'static, ()>>,
    ) {
        self.0.retain(|node, _| after.iter().any(|it| it.0 == *node && before.contains(it)));
        for (node, _) in after.iter().filter(|it| !before.contains(it)) {
            let progress = AfterRestartStatus::default();
            let task = steps(*node, progress.clone())
                .map(|steps| StepsTask(tokio::spawn(steps), progress));
            self.0.extend(task.map(|task| (*node, task)));
        }
    }

    /// Describes the first node whose after-restart steps have not finished.
    pub(crate) fn unfinished(&self) -> Option<String> {
        let (node, StepsTask(_, progress)) =
            self.0.iter().find(|(_, task)| !task.0.is_finished())?;
        let reason = progress.0.lock();
        Some(format!("the `after_restart` steps of {node} have not succeeded: {reason}"))
    }
}
