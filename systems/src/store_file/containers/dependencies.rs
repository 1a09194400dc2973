//! Waits for the services of a Compose file to become healthy or to complete during the first start,
//! and describes their health checks and dependencies to the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::internal::client::status::answer_within;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use rashomon_nemesis::internal::os::runner::CommandError;
use tokio::net::TcpStream;

use super::compose::{Condition, Service};
use crate::cluster::managed_cluster::database::ProcessState;
use crate::cluster::managed_cluster::health::HealthCheck;
use crate::cluster::monitor::restarts::Needs;
use crate::store_file::nodes::cluster::StoreFileCluster;
use crate::store_file::nodes::steps::PROBE_TIMEOUT;

/// Bounds of the time for which a dependency is awaited. Within them, its health check decides.
const DEPENDENCY_TIMEOUT: (Duration, Duration) =
    (Duration::from_secs(60), Duration::from_secs(600));
/// Least time for which the workload waits for a health check or a setup service on which no service
/// depends. Compose does not wait for them at all.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(60);
/// Docker's timeout for a health check that sets none.
const DEFAULT_HEALTH_TIMEOUT: Duration = Duration::from_secs(30);
/// Lower bound of a health check's timeout, because a traced node on a busy machine is slow.
const MIN_HEALTH_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of a service's ports that are tried.
const MAX_PROBED_PORTS: usize = 16;
/// Pause between health checks. It replaces their `interval`, which is meant for a running service.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What is known of each node that has been launched. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct LaunchedNodes(Arc<Mutex<BTreeMap<Node, LaunchedNode>>>);

#[derive(Clone, Default)]
pub(crate) struct LaunchedNode {
    pub(crate) confinement: Option<Confinement>,
    /// The command of the health check. Empty if there is none.
    pub(crate) healthcheck: Vec<String>,
    /// The timeout that the service or its image gives to the health check.
    pub(crate) health_timeout: Option<Duration>,
    /// Whether the health check has succeeded.
    pub(crate) has_been_healthy: bool,
    pub(crate) state: Option<ProcessState>,
}

impl LaunchedNodes {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<Node, LaunchedNode>> {
        self.0.lock()
    }
}

/// Returns the time after which a health check with the timeout `given` is killed.
fn health_time_limit(given: Option<Duration>) -> Duration {
    given.unwrap_or(DEFAULT_HEALTH_TIMEOUT).clamp(MIN_HEALTH_TIMEOUT, DEPENDENCY_TIMEOUT.1)
}

/// The reason why a condition does not hold, and whether waiting is pointless.
type Unmet = (String, bool);

/// Whether `service` has opened one of the ports that it declares, or declares none.
async fn has_open_port(service: &Service, endpoint: Endpoint) -> bool {
    for port in service.ports.iter().take(MAX_PROBED_PORTS) {
        let connecting = TcpStream::connect((endpoint.address.ip(), *port));
        if answer_within(PROBE_TIMEOUT, connecting).await.is_ok() {
            return true;
        }
    }
    service.ports.is_empty()
}

impl StoreFileCluster {
    /// Returns the nodes whose outage explains an exit of the service `node`.
    pub(crate) fn services_needed_by(&self, node: Node) -> Needs {
        let services = Vec::from_iter(self.file.topology.containers().map(|(_, service)| service));
        let description = self.file.topology.node(node);
        let is_under_test = description.serves_clients || description.takes_faults;
        super::needs::needed_by(node, &services, is_under_test)
    }

    /// Returns the health check of `node`, if it is a service that has one and has been launched.
    pub(crate) fn service_health_check(&self, node: Node) -> Option<HealthCheck> {
        let launched = self.launched.lock();
        let own = launched.get(&node).filter(|_| self.file.topology.node(node).is_service)?;
        let (program, arguments) = own.healthcheck.split_first()?;
        Some(HealthCheck {
            program: program.clone(),
            arguments: arguments.to_vec(),
            confinement: own.confinement.clone()?,
            time_limit: health_time_limit(own.health_timeout),
            has_passed: own.has_been_healthy,
        })
    }

    /// Whether a node is ready or, if its port is unknown, has opened any that it declares.
    pub(crate) async fn accepts_requests(&self, endpoint: Endpoint) -> bool {
        let description = self.file.topology.node(endpoint.node);
        match description.has_unknown_port {
            true => has_open_port(&description.container, endpoint).await,
            false => self.check_ready(endpoint).await.is_ok(),
        }
    }

    /// Waits for the dependencies of the service that starts after `started`. After the last one,
    /// waits for all setup services and health checks.
    pub(crate) async fn wait_for_services(&self, started: Node) -> Result<(), SystemError> {
        let order = self.file.topology.stages.concat();
        let next = order.iter().skip_while(|it| **it != started).nth(1);
        let Some(next) = next.map(|node| &self.file.topology.node(*node).container) else {
            return self.wait_for_optional_conditions().await;
        };
        for (group, condition) in &next.depends_on {
            for (node, service) in self.file.topology.containers().filter(|it| it.1.group == *group)
            {
                let (least, most) = DEPENDENCY_TIMEOUT;
                let deadline =
                    Instant::now() + service.health_patience.unwrap_or(least).clamp(least, most);
                self.wait_until((node, service), *condition, deadline).await.map_err(|why| {
                    SystemError::Missing(format!(
                        "{}: {} cannot start, because {why}",
                        next.place, next.name
                    ))
                })?;
            }
        }
        Ok(())
    }

    async fn wait_for_optional_conditions(&self) -> Result<(), SystemError> {
        // The store file's own steps may be what makes a service healthy.
        let awaits_health = self.file.ready.is_none() && self.file.setup.is_empty();
        for (node, service) in self.file.topology.containers() {
            let description = self.file.topology.node(node);
            let is_in_use = description.serves_clients || description.takes_faults;
            let condition = match service.is_setup {
                true => Condition::Completed,
                false if awaits_health && is_in_use => Condition::Healthy,
                false => continue,
            };
            let patience = service.health_patience.unwrap_or_default();
            let deadline =
                Instant::now() + patience.min(DEPENDENCY_TIMEOUT.1).max(OPTIONAL_TIMEOUT);
            let mut outcome = self.wait_until((node, service), condition, deadline).await;
            // Nothing else waits for this service, and a fault must not interrupt its first start.
            if outcome.is_ok() && description.has_unknown_port {
                outcome = self.wait_for_any_port((node, service), deadline).await;
            }
            // What the workload saw of a store that is not set up would look like its bug.
            if let Err(why) = outcome {
                let remedy = match service.is_setup {
                    true => {
                        "; if it is meant to keep running, list the real setup services, or none, as `setup = []` in `[services]`"
                    }
                    false => "",
                };
                return Err(SystemError::Missing(format!(
                    "the workload cannot begin: {why}{remedy}"
                )));
            }
        }
        Ok(())
    }

    /// Waits until `service` has opened one of the ports that it declares, if it declares any.
    async fn wait_for_any_port(
        &self,
        (node, service): (Node, &Service),
        deadline: Instant,
    ) -> Result<(), String> {
        let endpoint = self.endpoints.get().and_then(|all| all.iter().find(|end| end.node == node));
        let Some(endpoint) = endpoint else { return Ok(()) };
        loop {
            if has_open_port(service, *endpoint).await {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(format!(
                    "{} has opened none of its ports; to leave it out, set `faults` in `[services]`",
                    service.name
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn wait_until(
        &self,
        (node, service): (Node, &Service),
        condition: Condition,
        deadline: Instant,
    ) -> Result<(), String> {
        loop {
            let Err((why, is_final)) = self.test_condition(node, condition).await else {
                return Ok(());
            };
            if is_final || Instant::now() > deadline {
                return Err(format!(
                    "{} {why}; see {}",
                    service.name,
                    self.run.node(&node.to_string()).join("log").display()
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn test_condition(&self, node: Node, condition: Condition) -> Result<(), Unmet> {
        let state = self.launched.lock().get(&node).and_then(|launched| launched.state);
        let check = self.service_health_check(node).filter(|check| !check.has_passed);
        let (pid, check) = match (condition, state, check) {
            (Condition::Started, ..)
            | (_, Some(ProcessState::Completed), _)
            | (Condition::Healthy, _, None) => return Ok(()),
            (Condition::Healthy, Some(ProcessState::Running(pid)), Some(check)) => (pid, check),
            _ => return Err(("has not exited with status 0".into(), false)),
        };
        let Err(error) = check.run(pid).await else {
            self.launched.lock().entry(node).or_default().has_been_healthy = true;
            return Ok(());
        };
        // A shell reports a missing program with the status 127.
        let lacks_program = match &error {
            CommandError::Io(error) => {
                error.kind() == std::io::ErrorKind::NotFound
                    && std::fs::read_link(format!("/proc/{pid}/root")).is_ok()
            }
            CommandError::Failed { status, .. } => status.code() == Some(127),
            CommandError::TimedOut(_) => false,
        };
        Err((
            format!("is not healthy: `{}` fails with {error}", check.command_line()),
            lacks_program,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_health_check_gets_at_least_the_time_that_docker_gives_it() {
        for (given, expected) in [(None, 30), (Some(1), 15), (Some(45), 45), (Some(u64::MAX), 600)]
        {
            assert_eq!(health_time_limit(given.map(Duration::from_secs)).as_secs(), expected);
        }
    }
}
