//! The live driver's part of crash points and administrative actions: their tasks, and the held threads.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_nemesis::Hit;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use super::driver::Shared;
use super::faults::{Report, Request};

/// Dropping this releases every thread that is held.
pub(super) struct Armed {
    cluster: Shared,
    /// The longest that an administrative action may take.
    limit: Duration,
    /// The tasks that wait for points, by step.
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

    /// Carries out `request`. Its task holds no lock while it waits, so that faults can be injected meanwhile.
    pub(super) fn carry_out(&mut self, request: Request, tasks: &mut JoinSet<()>) {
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
                    let late = |_| Err(format!("no answer within {} s", limit.as_secs_f64()));
                    let result = timeout(limit, action).await.unwrap_or_else(late);
                    let _ = sender.send((Report::Administered { fault, result }, None));
                });
            }
            Request::Custom { fault, name, node, is_active } => {
                tasks.spawn(async move {
                    let change = cluster.read().await.custom_fault(&name, node, is_active);
                    let late = |_| Err(format!("no answer within {} s", limit.as_secs_f64()));
                    let result = timeout(limit, change).await.unwrap_or_else(late);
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
