//! Takes a consistent global snapshot of a running cluster. One node initiates the snapshot, and
//! each node's part of it is then collected; see [`cut`](rashomon_stores::internal::observe::cut).

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rashomon_harness::run::run_dir::RunDir;
use rashomon_stores::internal::node::server::StatusBody;
use rashomon_stores::internal::node::snapshot::{InFlightMessage, PartBody, SnapshotBody};
use rashomon_stores::internal::observe::cut::{Cut, CutError};
use rashomon_stores::replica::{NodeId, Role, Status};
use reqwest::{Client, RequestBuilder};
use serde::de::DeserializeOwned;

use super::cluster::address_file;

/// Timeout of one HTTP request.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between polls for each node's part of the snapshot.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of attempts to take a snapshot. An attempt fails if a node crashes or another
/// snapshot starts concurrently.
const MAX_ATTEMPTS: u32 = 3;

/// An error while taking a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The path is not the output directory of a test run.
    #[error("{} is not the directory of a run: it contains no node address files", .0.display())]
    NoRun(PathBuf),
    /// No node responded.
    #[error("no node responds; check that the run is still in progress")]
    NobodyAnswers(#[source] Option<reqwest::Error>),
    /// Two addresses belong to the same node.
    #[error("two of the addresses belong to the same node, {0}")]
    Twice(NodeId),
    /// The async runtime could not be started.
    #[error("cannot start the async runtime")]
    Runtime(#[source] std::io::Error),
    /// The HTTP client could not be built.
    #[error("cannot build an HTTP client")]
    Client(#[source] reqwest::Error),
    /// Every attempt to take the snapshot was incomplete or invalid.
    #[error("no snapshot could be completed in {tries} tries")]
    Incomplete {
        /// Number of attempts.
        tries: u32,
        /// The reason why the last attempt failed.
        source: CutError,
    },
}

/// Resolves `named`, a list of URLs and run directories, to the base URLs of nodes.
///
/// # Errors
/// When a path is not a run directory.
pub fn addresses(named: &[String]) -> Result<Vec<String>, SnapshotError> {
    let mut urls = Vec::new();
    for name in named {
        if name.starts_with("http://") {
            urls.push(name.trim_end_matches('/').to_owned());
        } else {
            urls.extend(node_urls_of_run(Path::new(name))?);
        }
    }
    Ok(urls)
}

/// Returns the base URLs of the nodes of the test run whose output directory is `path`, ordered by
/// node number.
fn node_urls_of_run(path: &Path) -> Result<Vec<String>, SnapshotError> {
    let run = RunDir::open(path);
    let mut urls = Vec::new();
    // A node that is down has no address file, so continue with the higher-numbered nodes.
    for node in (1..=u16::MAX).map(NodeId) {
        let node_dir = run.node(&node.to_string());
        if !node_dir.is_dir() {
            break;
        }
        let address = fs::read_to_string(address_file(&node_dir));
        urls.extend(address.ok().map(|address| format!("http://{}", address.trim())));
    }
    if urls.is_empty() { Err(SnapshotError::NoRun(path.to_owned())) } else { Ok(urls) }
}

/// Takes a snapshot of the nodes that respond at the base `urls`, allowing `timeout` for each
/// attempt.
///
/// # Errors
/// When no node responds, or no attempt completes.
pub async fn take(
    urls: &[String],
    timeout: Duration,
) -> Result<Cut<Status, InFlightMessage>, SnapshotError> {
    let client = Client::builder().no_proxy().timeout(REQUEST_TIMEOUT).build();
    let client = client.map_err(SnapshotError::Client)?;
    let nodes = discover_nodes(&client, urls).await?;
    let mut last_error = CutError::Missing(NodeId(0));
    for _ in 0..MAX_ATTEMPTS {
        match try_take_snapshot(&client, &nodes, timeout).await {
            Ok(cut) => return Ok(cut),
            Err(error) => last_error = error,
        }
    }
    Err(SnapshotError::Incomplete { tries: MAX_ATTEMPTS, source: last_error })
}

/// Queries each URL, and returns the responding nodes with their URLs.
pub(crate) async fn discover_nodes(
    client: &Client,
    urls: &[String],
) -> Result<BTreeMap<NodeId, String>, SnapshotError> {
    let (mut nodes, mut last_error) = (BTreeMap::new(), None);
    for url in urls {
        match fetch_json::<StatusBody>(client.get(format!("{url}/status"))).await {
            Ok(body) => {
                if nodes.insert(body.status.id, url.clone()).is_some() {
                    return Err(SnapshotError::Twice(body.status.id));
                }
            }
            Err(error) => last_error = Some(error),
        }
    }
    if nodes.is_empty() { Err(SnapshotError::NobodyAnswers(last_error)) } else { Ok(nodes) }
}

/// Starts a snapshot with a higher snapshot number than any node has seen, and collects each node's
/// part of it.
async fn try_take_snapshot(
    client: &Client,
    nodes: &BTreeMap<NodeId, String>,
    timeout: Duration,
) -> Result<Cut<Status, InFlightMessage>, CutError> {
    let mut last = 0;
    for url in nodes.values() {
        let latest = fetch_json::<SnapshotBody>(client.get(format!("{url}/snapshot"))).await;
        last = last.max(latest.map_or(0, |latest| latest.snapshot));
    }
    let body = SnapshotBody { snapshot: last + 1 };
    let ids: Vec<NodeId> = nodes.keys().copied().collect();
    for url in nodes.values() {
        let started =
            fetch_json::<SnapshotBody>(client.post(format!("{url}/snapshot")).json(&body)).await;
        if started.is_ok() {
            break;
        }
    }
    let deadline = Instant::now() + timeout;
    let mut parts: BTreeMap<NodeId, PartBody> = BTreeMap::new();
    loop {
        for (node, url) in nodes {
            if parts.get(node).is_some_and(|part| part.is_complete(&ids)) {
                continue;
            }
            let path = format!("{url}/snapshot/{}", body.snapshot);
            if let Ok(part) = fetch_json::<PartBody>(client.get(path)).await {
                parts.insert(*node, part);
            }
        }
        match Cut::of(body.snapshot, &ids, parts.clone()) {
            Err(CutError::Missing(_) | CutError::Open(_)) if Instant::now() < deadline => {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            result => return result,
        }
    }
}

async fn fetch_json<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, reqwest::Error> {
    request.send().await?.error_for_status()?.json().await
}

/// Returns the cluster members that are missing from the snapshot, according to the member lists of
/// the nodes in it. The address files cannot be used for this, because a node that is down or not
/// yet started has none.
pub fn missing_members(cut: &Cut<Status, InFlightMessage>) -> BTreeSet<NodeId> {
    let states = cut.parts.values().map(|part| &part.state);
    let members = states.flat_map(|state| state.voters.iter().chain(&state.learners));
    members.filter(|member| !cut.parts.contains_key(member)).copied().collect()
}

/// Whether all nodes of a leaderless store have the same data, and no message in flight would
/// change it. Returns `None` for a store with a leader, where digests do not show convergence.
pub fn converged(cut: &Cut<Status, InFlightMessage>) -> Option<bool> {
    let mut states = cut.parts.values().map(|part| &part.state);
    let first = states.next().filter(|first| first.role == Role::Peer && first.digest != 0)?;
    let same = states.all(|state| state.digest == first.digest);
    // An in-flight message whose effect is unknown, such as one that a fault held back, is assumed
    // to change the data.
    Some(same && cut.in_flight().all(|(_, _, message)| message.changes == Some(false)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builtin::cluster::address_file;

    #[test]
    fn addresses_come_from_urls_or_run_directories() {
        let run = tempfile::tempdir().expect("a directory");
        for (node, address) in
            [("n1", Some("127.0.0.1:4001")), ("n2", None), ("n3", Some("127.0.0.1:4003\n"))]
        {
            let node_dir = run.path().join("nodes").join(node);
            fs::create_dir_all(&node_dir).expect("a directory");
            if let Some(address) = address {
                fs::write(address_file(&node_dir), address).expect("a file");
            }
        }
        let run = run.path().display().to_string();
        let named =
            addresses(&["http://127.0.0.1:1/".to_owned(), run.clone()]).expect("they exist");
        assert_eq!(named, ["http://127.0.0.1:1", "http://127.0.0.1:4001", "http://127.0.0.1:4003"]);
        let error = addresses(&[format!("{run}/nodes")]).expect_err("no run");
        assert!(error.to_string().contains("not the directory of a run"), "{error}");
    }
}
