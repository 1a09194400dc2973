//! Waits for nodes to become ready, and runs the steps (HTTP requests, shell commands or SQL
//! statements) that the store file defines for setup, restarts, membership changes and admin
//! actions.

use std::time::{Duration, Instant};

use rashomon_harness::internal::client::status::NotServing;
use rashomon_harness::internal::client::{Endpoint, Endpoints, unknown_action};
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::run_files::{redaction, transcript};
#[cfg(target_os = "linux")]
use rashomon_harness::internal::system::membership::{Reply, Task};
use rashomon_harness::system::{BoxFuture, SystemError};
#[cfg(target_os = "linux")]
use rashomon_nemesis::Node;

use super::cluster::StoreFileCluster;
use crate::store_file::clients::response::Evaluation;
use crate::store_file::format::file::{NodeSelector, Step};
use crate::store_file::format::template::node_placeholder_value;

/// Timeout for a node to become ready, or for a step to succeed. It is long, so that a busy machine
/// does not cause a spurious failure.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a TLS failure is retried, because a server may listen before it has its certificate.
const TLS_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of the `version` command.
const VERSION_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout of one readiness or status probe.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// Waits until all nodes are ready, runs the `setup` steps for the nodes that serve clients, and
/// creates the SQL table if clients use SQL.
pub(crate) async fn set_up(
    store: &StoreFileCluster,
    endpoints: &Endpoints,
) -> Result<(), SystemError> {
    wait_until_ready(store, endpoints).await?;
    let serving: Vec<Endpoint> = endpoints
        .iter()
        .filter(|it| store.file.topology.node(it.node).serves_clients)
        .copied()
        .collect();
    run_steps(store, &store.file.setup, &serving, endpoints).await?;
    for endpoint in &serving {
        let context =
            format!("clients cannot connect to {} at {}", endpoint.node, endpoint.address);
        retry_until_ok(&context, || Box::pin(store.check_tls(*endpoint))).await?;
    }
    #[cfg(target_os = "linux")]
    if let Some(url) = &store.file.sql {
        let create = || async {
            let mut errors = Vec::new();
            for endpoint in &serving {
                match store.query(*endpoint, &crate::store_file::clients::sql::schema(url)?).await {
                    Ok(_) => return Ok(()),
                    Err(error) => errors.push(format!("{}: {error}", endpoint.node)),
                }
            }
            Err(errors.join("; "))
        };
        retry_until_ok("the table rashomon.store could not be created at the `sql` URL", || {
            Box::pin(transcript::as_setup(create()))
        })
        .await?;
    }
    note_version(store, endpoints).await;
    Ok(())
}

/// Runs the file's `version` command, if it has one. A failure is recorded in place of the version,
/// because the test does not depend on it.
async fn note_version(store: &StoreFileCluster, endpoints: &Endpoints) {
    let Some(command) = &store.file.version else { return };
    let output =
        store.run(&store.fill(command, endpoints[0], endpoints), None, VERSION_TIMEOUT).await;
    let text = match output {
        Ok(text) if text.trim().is_empty() => {
            "unknown: the `version` command printed nothing".into()
        }
        Ok(text) => text,
        Err(error) => format!("unknown: the `version` command failed: {error}"),
    };
    transcript::note_version(text.trim().lines().next().unwrap_or_default());
}

/// Waits until the newly started `nodes` are ready. If all nodes of their role have now started,
/// runs the role's `setup` steps.
#[cfg(target_os = "linux")]
pub(crate) async fn wait_for_start_group(
    store: &StoreFileCluster,
    nodes: &[Node],
    endpoints: &Endpoints,
) -> Result<(), SystemError> {
    let select_endpoints = |is_in: &dyn Fn(Node) -> bool| -> Vec<Endpoint> {
        endpoints.iter().filter(|it| is_in(it.node)).copied().collect()
    };
    let started = select_endpoints(&|node| nodes.contains(&node));
    let is_completed = |members: &[Node]| members.last().is_some_and(|last| nodes.contains(last));
    let completed = store.file.topology.groups().into_iter().find(|(_, all)| is_completed(all));
    let completed =
        completed.map(|(role, members)| (role, select_endpoints(&|node| members.contains(&node))));
    wait_until_ready(store, &started).await?;
    match completed {
        Some((role, members)) => run_steps(store, &role.setup, &members, endpoints).await,
        None => Ok(()),
    }
}

/// Waits until a restarted node is ready, then retries each `after_restart` step until it succeeds.
/// There is no timeout, because an active fault may block a step.
#[cfg(target_os = "linux")]
pub(crate) async fn after_restart(
    store: &StoreFileCluster,
    endpoint: Endpoint,
    endpoints: &Endpoints,
    progress: &crate::cluster::after_restart::AfterRestartStatus,
) {
    while let Err(reason) = check_ready(store, endpoint).await {
        progress.set(reason);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let (topology, own) = (&store.file.topology, store.file.topology.node(endpoint.node));
    let first = endpoints.iter().find(|other| topology.node(other.node).group == own.group);
    for step in &own.after_restart {
        let at = first.copied().filter(|_| step.at_first).unwrap_or(endpoint);
        progress.set("an `after_restart` step is still running".into());
        while let Err(reason) = run_step(store, step, (at, endpoint), endpoints).await {
            progress.set(reason);
            tokio::time::sleep(PROBE_TIMEOUT).await;
        }
    }
}

async fn wait_until_ready(store: &StoreFileCluster, group: &[Endpoint]) -> Result<(), SystemError> {
    for endpoint in group {
        let context = format!("{} is not ready", endpoint.node);
        retry_until_ok(&context, || Box::pin(check_ready(store, *endpoint))).await?;
    }
    Ok(())
}

/// Runs each of `steps` on the nodes of `group` that the step's `for` key selects, and retries
/// until the step succeeds.
async fn run_steps(
    store: &StoreFileCluster,
    steps: &[Step],
    group: &[Endpoint],
    endpoints: &Endpoints,
) -> Result<(), SystemError> {
    for step in steps {
        let chosen = match step.nodes {
            NodeSelector::First => &group[..1],
            NodeSelector::Others => &group[1..],
            NodeSelector::All => group,
        };
        for endpoint in chosen {
            let context = format!("a step of `setup` fails for {}", endpoint.node);
            let at = if step.at_first { group[0] } else { *endpoint };
            retry_until_ok(&context, || {
                Box::pin(transcript::as_setup(run_step(store, step, (at, *endpoint), endpoints)))
            })
            .await?;
        }
    }
    Ok(())
}

async fn check_ready(store: &StoreFileCluster, endpoint: Endpoint) -> Result<(), String> {
    let description = store.file.topology.node(endpoint.node);
    if description.has_unknown_port {
        return Ok(());
    }
    let Err(why) = store.check_ready(endpoint).await else { return Ok(()) };
    match description.ready {
        Some(_) => Err(format!(
            "the node's `ready` request does not return a 2xx status{}",
            reason_for_silence(&why)
        )),
        None => Err(format!(
            "the node accepts no connections at {}: check `port`{} in the store file",
            endpoint.address,
            if description.is_service { ", and `ports` in `[services]`," } else { "" }
        )),
    }
}

/// Returns the end of a message about a node that is not ready, if it did not answer at all.
pub(crate) fn reason_for_silence(why: &NotServing) -> String {
    match why {
        NotServing::Silent(why) => format!(": {why}"),
        _ => String::new(),
    }
}

/// Retries `attempt` until it succeeds. After [`STEP_TIMEOUT`], or [`TLS_TIMEOUT`] after TLS has
/// first failed, fails with `context` and the last error.
async fn retry_until_ok<'a>(
    context: &str,
    attempt: impl Fn() -> BoxFuture<'a, Result<(), String>> + Send + Sync,
) -> Result<(), SystemError> {
    let (started, mut tls_failed) = (Instant::now(), None);
    loop {
        match attempt().await {
            Ok(()) => return Ok(()),
            Err(reason)
                if ErrorCode::Tls.is_cause_of(&reason)
                    && tls_failed.get_or_insert_with(Instant::now).elapsed() > TLS_TIMEOUT =>
            {
                return Err(SystemError::Missing(format!("{context}: {reason}")));
            }
            Err(reason) if started.elapsed() > STEP_TIMEOUT => {
                return Err(SystemError::Missing(format!(
                    "{context} after {STEP_TIMEOUT:?}: {reason}"
                )));
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Runs the `[members]` steps that change the membership or the leader.
#[cfg(target_os = "linux")]
pub(crate) async fn change_members(
    store: &StoreFileCluster,
    request: crate::cluster::managed_cluster::database::MembershipRequest,
) -> Reply {
    let crate::cluster::managed_cluster::database::MembershipRequest {
        at,
        task,
        target,
        mut members,
    } = request;
    let steps = match task {
        Task::Add(_) => &store.file.members.add,
        Task::Remove(_) | Task::Retire(_) => {
            members =
                members.iter().filter(|endpoint| endpoint.node != target.node).copied().collect();
            &store.file.members.remove
        }
        Task::Transfer(_) => &store.file.members.lead,
    };
    for step in steps {
        let at = members.first().copied().filter(|_| step.at_first).unwrap_or(at);
        if run_step(store, step, (at, target), &members).await.is_err() {
            return Reply::Unknown;
        }
    }
    Reply::Done
}

/// Runs the steps of an `[admin]` action once, and stops at the first failure.
pub(crate) async fn run_admin_action(
    store: &StoreFileCluster,
    action: &str,
    endpoint: Endpoint,
    endpoints: &Endpoints,
) -> Result<String, String> {
    for step in store.file.admin.get(action).ok_or_else(|| unknown_action(action))? {
        let at = if step.at_first { endpoints[0] } else { endpoint };
        run_step(store, step, (at, endpoint), endpoints).await?;
    }
    Ok("done".into())
}

/// Runs one step for the node `endpoint`. Its request or SQL statement is sent to the node `at`.
async fn run_step(
    store: &StoreFileCluster,
    step: &Step,
    (at, endpoint): (Endpoint, Endpoint),
    endpoints: &Endpoints,
) -> Result<(), String> {
    let fill = |template| store.fill(template, endpoint, endpoints);
    if let Some(command) = &step.run {
        return store.run(&fill(command), None, STEP_TIMEOUT).await.map(drop);
    }
    if let Some(statement) = &step.sql {
        let statement = fill(statement);
        let result = tokio::time::timeout(STEP_TIMEOUT, store.query(at, &statement)).await;
        return result
            .map_err(|_| format!("the SQL statement did not end within {STEP_TIMEOUT:?}"))?
            .map(drop);
    }
    let name = |name: &str| node_placeholder_value(&endpoint, name);
    let Some(request) = &step.request else { return Ok(()) };
    let (line, body) = ((&request.method, fill(&request.target)), step.body.as_ref().map(fill));
    let received = store.http.exchange(at, line, body, STEP_TIMEOUT).await;
    let (response, _) = received.map_err(|error| redaction::redact(&error.to_string()))?;
    let is_ok = match step.ok.as_slice() {
        [] => (200..300).contains(&response.status),
        conditions => {
            conditions.iter().any(|it| it.confirms(&response, &name) == Evaluation::Holds)
        }
    };
    if is_ok { Ok(()) } else { Err(format!("{} returned {}", at.node, response.summary())) }
}
