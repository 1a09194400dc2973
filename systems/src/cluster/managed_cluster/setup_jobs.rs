//! Runs the processes that set a cluster up and then exit, such as the one-shot services of a Compose
//! file.

use std::process::ExitStatus;
use std::time::{Duration, Instant};

use rashomon_harness::system::SystemError;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::Hosts;
use rashomon_nemesis::internal::inject::injector::InjectError;
use rashomon_nemesis::internal::inject::processes::process::{Launch, NodeProcess};

use super::database::{Database, ProcessState};
use super::{endpoint, scratch_directory};

/// Time for which a job that fails is started again. It usually fails because the nodes are not up yet.
const RETRY_PERIOD: Duration = Duration::from_secs(30);
/// Minimum time between two starts of a job.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The jobs that have been started. Dropping this kills them and removes their files.
#[derive(Debug, Default)]
pub(super) struct SetupJobs(Vec<Job>);

#[derive(Debug)]
struct Job {
    process: NodeProcess,
    first_start: Instant,
    last_start: Instant,
}

fn spawn(
    hosts: &Hosts,
    database: &dyn Database,
    node: Node,
    launch: Launch,
) -> Result<NodeProcess, SystemError> {
    let confinement = database.confinement(endpoint(hosts, database, node), &launch);
    let process = hosts.start(node, launch, confinement)?;
    process.pid().into_iter().for_each(|pid| database.on_process(node, ProcessState::Running(pid)));
    Ok(process)
}

impl SetupJobs {
    pub(super) fn start(
        &mut self,
        hosts: &Hosts,
        database: &dyn Database,
        node: Node,
        launch: Launch,
    ) -> Result<(), SystemError> {
        let (process, now) = (spawn(hosts, database, node, launch)?, Instant::now());
        self.0.push(Job { process, first_start: now, last_start: now });
        Ok(())
    }

    /// Reports the completed jobs to `database`, and retries the failed ones. Returns a job that has
    /// failed for the last time.
    pub(super) fn poll(
        &mut self,
        hosts: &Hosts,
        database: &dyn Database,
    ) -> Result<Option<(Node, ExitStatus)>, SystemError> {
        for Job { process, first_start, last_start } in &mut self.0 {
            let node = process.node();
            match process.exited().map_err(InjectError::from)? {
                Some(status) if status.success() => {
                    database.on_process(node, ProcessState::Completed);
                }
                Some(status) if first_start.elapsed() > RETRY_PERIOD => {
                    return Ok(Some((node, status)));
                }
                Some(_) if last_start.elapsed() > RETRY_INTERVAL => {
                    (*process, *last_start) =
                        (spawn(hosts, database, node, process.launch().clone())?, Instant::now());
                }
                _ => {}
            }
        }
        Ok(None)
    }
}

impl Drop for SetupJobs {
    fn drop(&mut self) {
        for Job { process, .. } in self.0.drain(..) {
            let data = process.launch().data.clone();
            drop(process);
            // Errors are ignored: the files are in memory, which is freed when the sandbox exits.
            let _ = [scratch_directory(&data), data].map(std::fs::remove_dir_all);
        }
    }
}
