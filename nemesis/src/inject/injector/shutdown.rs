//! Kills nodes, stops them gracefully, and cuts their power.

use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use rand::RngExt;
use rustix::process::Signal;

use super::{InjectError, Injector};
use crate::inject::network::Network;
use crate::inject::processes::process::{NodeProcess, ProcessError};
use crate::language::fault::shutdown::Shutdown;
use crate::language::nodes::Node;

/// Time that a node gets to shut down gracefully before it is killed.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(3);

impl<W: Network> Injector<W> {
    /// Shuts down `nodes` concurrently, and returns those that were affected.
    pub(super) async fn shut_down(
        &mut self,
        shutdown: Shutdown,
        nodes: &BTreeSet<Node>,
    ) -> Result<Vec<Node>, InjectError> {
        let (mut ended, mut exiting) = (Vec::new(), Vec::new());
        for node in nodes {
            let process = self.processes.get_mut(node).ok_or(InjectError::Unknown(*node))?;
            if process.exited()?.is_some() {
                ended.extend(self.shut_down_again(shutdown, *node)?.then_some(*node));
                continue;
            }
            process.guests.interrupt();
            match shutdown {
                Shutdown::Kill => process.start_kill()?,
                Shutdown::Stop => request_shutdown::<W>(process).await?,
                Shutdown::PowerLoss if !W::HEARD => {
                    self.network.cut_power(*node)?;
                    process.start_kill()?;
                }
                Shutdown::PowerLoss => {
                    // Send the power-loss command before resuming the node, so that a paused
                    // node finds the command as soon as it runs again.
                    process.send_line(&format!("power-loss {}", self.rng.random::<u64>())).await?;
                    process.lift_limits().await?;
                }
            }
            process.set_exit_requested(true);
            self.active_faults.entry(*node).or_default().paused = None;
            self.down.insert(*node);
            if shutdown != Shutdown::PowerLoss && !W::HEARD {
                self.down_with_power.insert(*node);
            }
            ended.push(*node);
            exiting.push(*node);
        }
        self.wait_for_exits(shutdown, &exiting).await?;
        Ok(ended)
    }

    /// Applies `shutdown` to a node whose process has exited, and returns whether it has an effect.
    /// A kill has one only if it has interrupted the node's stop.
    fn shut_down_again(&mut self, shutdown: Shutdown, node: Node) -> Result<bool, InjectError> {
        match shutdown {
            Shutdown::Kill => Ok(self.killed_while_stopping.remove(&node)),
            Shutdown::PowerLoss if self.down_with_power.remove(&node) => {
                self.network.cut_power(node).map(|()| true)
            }
            Shutdown::Stop | Shutdown::PowerLoss => Ok(false),
        }
    }

    /// Waits until `nodes` have exited. Kills each whose grace period ends, or whose stop is
    /// interrupted.
    async fn wait_for_exits(
        &mut self,
        shutdown: Shutdown,
        nodes: &[Node],
    ) -> Result<(), InjectError> {
        let grace_of = |node: &Node| {
            let own = self.processes.get(node).and_then(NodeProcess::stop_grace_period);
            own.filter(|_| shutdown == Shutdown::Stop).unwrap_or(SHUTDOWN_GRACE)
        };
        // All grace periods have begun, so wait for the shortest first.
        let graces = BTreeSet::from_iter(nodes.iter().map(|node| (grace_of(node), *node)));
        let stopping = if shutdown == Shutdown::Stop { nodes } else { &[] };
        let began = Instant::now();
        for (grace, node) in graces {
            let status = loop {
                let process = self.processes.get_mut(&node).ok_or(InjectError::Unknown(node))?;
                tokio::select! {
                    status = process.wait_or_kill(grace.saturating_sub(began.elapsed())) => break status?,
                    victim = self.interrupter.next_request(stopping) => self.kill_stopping_node(victim)?,
                }
            };
            let process = self.processes.get_mut(&node).ok_or(InjectError::Unknown(node))?;
            process.guests.end();
            if process.was_killed() || process.is_container() {
                process.wait_for_host_processes().await;
            }
            if shutdown == Shutdown::Kill && status.signal() != Some(Signal::KILL.as_raw()) {
                // The process was already exiting when the signal arrived.
                process.set_exit_requested(false);
            }
        }
        Ok(())
    }

    fn kill_stopping_node(&mut self, node: Node) -> Result<(), InjectError> {
        let process = self.processes.get_mut(&node).ok_or(InjectError::Unknown(node))?;
        if process.exited()?.is_none() {
            process.start_kill()?;
            self.killed_while_stopping.insert(node);
        }
        Ok(())
    }
}

/// Requests a graceful shutdown without waiting: closes standard input, and also sends an external
/// process its stop signal.
async fn request_shutdown<W: Network>(process: &mut NodeProcess) -> Result<(), ProcessError> {
    process.start_stop().await?;
    if !W::HEARD {
        process.terminate()?;
    }
    Ok(())
}

pub(super) async fn stop_process<W: Network>(
    process: &mut NodeProcess,
    grace: Duration,
) -> Result<ExitStatus, ProcessError> {
    request_shutdown::<W>(process).await?;
    process.wait_or_kill(grace).await
}
