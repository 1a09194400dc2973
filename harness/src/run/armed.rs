//! The live driver's tasks for crash points, admin actions and custom faults.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_nemesis::Hit;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use super::driver::Shared;
use super::faults::{Report, Request};

/// Tracks armed crash points and the threads held at them. Dropping it releases every held thread.
pub(super) struct Armed {
    cluster: Shared,
    /// Timeout for an admin action or a custom fault.
    limit: Duration,
    /// The tasks that wait for crash points, by step index.
    waiting: BTreeMap<usize, AbortHandle>,
    held: BTreeMap<usize, Hit>,
    sender: mpsc::UnboundedSender<(Report, Option<Hit>)>,
    reports: mpsc::UnboundedReceiver<(Report, Option<Hit>)>,
}

impl Armed {
    pub(super) fn new(cluster: Shared, limit: Duration) -> Self {
        let (sender, reports) = mpsc::unbounded_channel();
        Armed { cluster, limit, waiting: BTreeMap::new(), held: BTreeMap::new(), sender, reports }
    }

    /// Executes `request`. Its task holds no lock while it waits, so faults can be injected in the
    /// meantime.
    pub(super) fn execute(&mut self, request: Request, tasks: &mut JoinSet<()>) {
        let (cluster, sender, limit) = (self.cluster.clone(), self.sender.clone(), self.limit);
        match request {
            Request::Arm { step, nodes, point } => {
                let task = tasks.spawn(async move {
                    let armed = cluster.read().await.arm(&nodes, &point);
                    let result = armed.as_ref().map(|_| ()).map_err(ToString::to_string);
                    let _ = sender.send((Report::Armed { step, result }, None));
                    if let Ok(reached) = armed {
                        let hit = reached.await;
                        let (node, stack) = (hit.node, hit.stack.clone());
                        let _ = sender.send((Report::Reached { step, node, stack }, Some(hit)));
                    }
                });
                self.waiting.insert(step, task);
            }
            Request::Release { step, error } => {
                if let Some(task) = self.waiting.remove(&step) {
                    task.abort();
                }
                if let (Some(hit), Some(error)) = (self.held.remove(&step), error) {
                    hit.fail(error);
                }
            }
            Request::Admin { fault, action, node } => {
                tasks.spawn(async move {
                    let action = cluster.read().await.admin(&action, node);
                    let timed_out = |_| Err(format!("no answer within {} s", limit.as_secs_f64()));
                    let result = timeout(limit, action).await.unwrap_or_else(timed_out);
                    let _ = sender.send((Report::Administered { fault, result }, None));
                });
            }
            Request::Custom { fault, name, node, is_active } => {
                tasks.spawn(async move {
                    let change = cluster.read().await.custom_fault(&name, node, is_active);
                    let timed_out = |_| Err(format!("no answer within {} s", limit.as_secs_f64()));
                    let result = timeout(limit, change).await.unwrap_or_else(timed_out);
                    let _ = sender.send((Report::Custom { fault, result }, None));
                });
            }
        }
    }

    /// Waits for the next report. Cancel safe.
    pub(super) async fn next_report(&mut self) -> Option<Report> {
        let (report, hit) = self.reports.recv().await?;
        if let (Report::Reached { step, .. }, Some(hit)) = (&report, hit) {
            self.held.insert(*step, hit);
        }
        Some(report)
    }
}
