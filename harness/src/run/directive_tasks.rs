//! Background tasks of a live run that wait for crash points, run admin actions and inject custom
//! faults.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_nemesis::internal::inject::injector::stop_interrupter::StopInterrupter;
use rashomon_nemesis::internal::language::fault::crash_point::Hit;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use super::driver::SharedCluster;
use crate::coordinator::faults::directives::{DirectiveReport, DirectiveRequest};
use crate::run_files::transcript::{Purpose, Transcript};

/// Runs the tasks for crash points, admin actions and custom faults. Also owns the node threads
/// that are suspended at crash points; dropping this value resumes them.
pub(super) struct DirectiveTasks {
    cluster: SharedCluster,
    /// Timeout for an admin action or a custom fault.
    limit: Duration,
    /// The tasks that wait for a node to reach a crash point, by schedule step index.
    waiting: BTreeMap<usize, AbortHandle>,
    held: BTreeMap<usize, Hit>,
    /// Reaches stopping nodes without the cluster's lock, which their stop holds.
    pub(super) stop_interrupter: Option<StopInterrupter>,
    sender: mpsc::UnboundedSender<(DirectiveReport, Option<Hit>)>,
    reports: mpsc::UnboundedReceiver<(DirectiveReport, Option<Hit>)>,
}

impl DirectiveTasks {
    pub(super) fn new(cluster: SharedCluster, limit: Duration) -> Self {
        let (sender, reports) = mpsc::unbounded_channel();
        DirectiveTasks {
            cluster,
            limit,
            waiting: BTreeMap::new(),
            held: BTreeMap::new(),
            stop_interrupter: None,
            sender,
            reports,
        }
    }

    /// Executes `request`. A task spawned for it does not hold the cluster lock while it waits, so
    /// faults can be injected in the meantime.
    pub(super) fn execute_request(&mut self, request: DirectiveRequest, tasks: &mut JoinSet<()>) {
        let (cluster, sender, limit) = (self.cluster.clone(), self.sender.clone(), self.limit);
        let transcript = Transcript::current();
        match request {
            DirectiveRequest::Arm { step, nodes, point } => {
                let task = tasks.spawn(async move {
                    let armed = cluster.read().await.arm(&nodes, &point);
                    let result = armed.as_ref().map(|_| ()).map_err(ToString::to_string);
                    let _ = sender.send((DirectiveReport::Armed { step, result }, None));
                    if let Ok(reached) = armed {
                        let hit = reached.await;
                        let (node, stack) = (hit.node, hit.stack.clone());
                        let _ = sender
                            .send((DirectiveReport::Reached { step, node, stack }, Some(hit)));
                    }
                });
                self.waiting.insert(step, task);
            }
            DirectiveRequest::Release { step, error } => {
                if let Some(task) = self.waiting.remove(&step) {
                    task.abort();
                }
                if let (Some(hit), Some(error)) = (self.held.remove(&step), error) {
                    hit.fail(error);
                }
            }
            DirectiveRequest::InterruptStop { nodes } => {
                if let Some(interrupter) = &self.stop_interrupter {
                    interrupter.interrupt(&nodes);
                }
            }
            DirectiveRequest::Admin { fault, action, node } => {
                tasks.spawn(async move {
                    let admin = cluster.read().await.admin(&action, node);
                    let timed_out = |_| Err(format!("no answer within {} s", limit.as_secs_f64()));
                    let admin =
                        transcript.record(Purpose::Fault(fault), &action, timeout(limit, admin));
                    let result = admin.await.unwrap_or_else(timed_out);
                    let _ = sender.send((DirectiveReport::Administered { fault, result }, None));
                });
            }
            DirectiveRequest::Custom { fault, name, node, is_active } => {
                tasks.spawn(async move {
                    let change = cluster.read().await.custom_fault(&name, node, is_active);
                    let timed_out = |_| Err(format!("no answer within {} s", limit.as_secs_f64()));
                    let change =
                        transcript.record(Purpose::Fault(fault), &name, timeout(limit, change));
                    let result = change.await.unwrap_or_else(timed_out);
                    let _ = sender.send((DirectiveReport::Custom { fault, result }, None));
                });
            }
        }
    }

    /// Waits for the next result from one of the tasks. Cancel safe.
    pub(super) async fn next_report(&mut self) -> Option<DirectiveReport> {
        let (report, hit) = self.reports.recv().await?;
        if let (DirectiveReport::Reached { step, .. }, Some(hit)) = (&report, hit) {
            self.held.insert(*step, hit);
        }
        Some(report)
    }
}
