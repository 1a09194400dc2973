//! Consistency checks of etcd's members: their revisions must not decrease, and their key-value
//! hashes must match.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::client::status::{NotServing, StatusResult};
use rashomon_harness::internal::client::{Endpoint, NodeStatus};
use rashomon_nemesis::Node;
use serde_json::{Value as Json, json};

use super::watch::ALL_KEYS;
use super::{EtcdGateway, STATUS_TIMEOUT, number};
use crate::cluster::monitor::replicas::ReplicaProperties;

/// Timeout for a member to list or hash its keys.
const SCAN_TIMEOUT: Duration = Duration::from_secs(5);

impl EtcdGateway {
    pub(super) async fn query(
        &self,
        at: Endpoint,
        path: &str,
        body: &Json,
        timeout: Duration,
    ) -> Option<Json> {
        let (status, response) = self.post(at, path, body, timeout).await.ok()?;
        (status == 200 && response["header"].is_object()).then_some(response)
    }

    /// Returns a member's response to a status request.
    pub(super) async fn query_status(&self, at: Endpoint) -> Result<Json, NotServing> {
        let (code, status) =
            self.post(at, "maintenance/status", &json!({}), STATUS_TIMEOUT).await?;
        match code == 200 && status["header"].is_object() {
            true => Ok(status),
            false => Err(NotServing::answering(&status.to_string())),
        }
    }

    /// Returns a member's status with an exact applied index, and with the term set to 0.
    ///
    /// After installing a snapshot, a member reports its old index and term until it applies the
    /// next entry. A successful linearizable read proves that the member has applied all committed
    /// entries. The term need not be compared, because the index of a committed entry determines
    /// its term.
    pub(super) async fn status_with_exact_index(&self, at: Endpoint) -> StatusResult {
        let status = self.query_status(at).await?;
        let mut exact = parse_status(&status)?;
        let committed = number(&status["raftIndex"]).unwrap_or(exact.index);
        let read = json!({ "key": ALL_KEYS });
        if exact.index < committed
            && self.query(at, "kv/range", &read, STATUS_TIMEOUT).await.is_some()
        {
            exact.index = committed;
        }
        Ok(NodeStatus { term: 0, ..exact })
    }

    /// Returns the revision and hashes of a member's local data.
    pub(super) async fn read_replica(&self, at: Endpoint) -> ReplicaProperties {
        let all = json!({ "key": ALL_KEYS, "range_end": ALL_KEYS, "keys_only": true, "serializable": true });
        let keys = self.query(at, "kv/range", &all, SCAN_TIMEOUT).await.unwrap_or_default();
        // Older releases do not serve `hashkv` through the JSON gateway, so a failed request is
        // ignored. During an upgrade the hash is skipped, because two releases may hash
        // differently.
        let hash = match self.upgrade {
            None => self.query(at, "maintenance/hashkv", &json!({}), SCAN_TIMEOUT).await,
            Some(_) => None,
        };
        replica_properties(&keys, &hash.unwrap_or_default())
    }
}

/// Parses a member's status. Fails if the member knows of no leader.
pub(super) fn parse_status(status: &Json) -> StatusResult {
    let leader = number::<u64>(&status["leader"]).filter(|leader| *leader != 0);
    let leader = leader.ok_or_else(|| NotServing::because("it knows of no leader"))?;
    let index = number(&status["raftAppliedIndex"]).or(number(&status["raftIndex"]));
    let position = number(&status["raftTerm"]).zip(index);
    let (term, index) = position.ok_or_else(|| NotServing::answering(&status.to_string()))?;
    Ok(NodeStatus { leads: Some(leader) == number(&status["header"]["member_id"]), term, index })
}

/// Describes a replica, given the responses to a range request for all keys and to a HashKV
/// request.
fn replica_properties(keys: &Json, hash: &Json) -> ReplicaProperties {
    let mut replica = ReplicaProperties::new();
    if let Some(revision) = number::<i64>(&keys["header"]["revision"]) {
        replica.insert("revision".into(), revision.to_string());
        let mut hasher = DefaultHasher::new();
        for entry in keys["kvs"].as_array().into_iter().flatten() {
            let fields = ["key", "create_revision", "mod_revision", "version"];
            fields.map(|name| entry[name].as_str()).hash(&mut hasher);
        }
        let name = format!("digest of the keys and their versions at revision {revision}");
        replica.insert(name, format!("{:08x}", hasher.finish() >> 32));
    }
    // The HashKV hash covers only the revisions since the last compaction. Include that range in
    // the hash's label, so that only hashes of the same range are compared.
    if let Some(revision) = number::<i64>(&hash["header"]["revision"])
        && let Some(compacted) = number::<i64>(&hash["compact_revision"])
    {
        let name = format!("KV hash of revisions {} to {revision}", compacted.max(0));
        replica.insert(name, hash["hash"].to_string());
    }
    replica
}

/// Checks that revisions never go back: a linearizable response must have at least the revision of
/// every response that completed before its request was sent.
#[derive(Debug, Default)]
pub(super) struct RevisionChecker(Mutex<CheckerState>);

#[derive(Debug, Default)]
struct CheckerState {
    highest: Option<(i64, Node)>,
    has_reported: bool,
    finding: Option<Finding>,
}

impl RevisionChecker {
    fn state(&self) -> MutexGuard<'_, CheckerState> {
        self.0.lock()
    }

    /// Returns the highest revision seen, and the node that returned it.
    pub(super) fn highest(&self) -> Option<(i64, Node)> {
        self.state().highest
    }

    /// Checks the revision in a response from `node`. `floor` is the highest revision that had been
    /// seen when the request was sent.
    pub(super) fn check_response_revision(
        &self,
        floor: Option<(i64, Node)>,
        node: Node,
        response: &Json,
    ) {
        let Some(revision) = number::<i64>(&response["header"]["revision"]) else { return };
        let mut state = self.state();
        state.highest = state.highest.max(Some((revision, node)));
        if let Some((earlier, other)) = floor.filter(|(earlier, _)| revision < *earlier)
            && !std::mem::replace(&mut state.has_reported, true)
        {
            let message = format!(
                "the revision went backwards: {node} served a linearizable request at revision \
                 {revision}, after {other} had served one at revision {earlier}"
            );
            let finding = Finding::new(FindingKind::Invariant, message);
            state.finding = Some(finding.named("revision-went-back"));
        }
    }

    pub(super) fn take_finding(&self) -> Option<Finding> {
        self.state().finding.take()
    }
}

/// Whether etcd guarantees linearizability for this request. A transaction is not linearizable if
/// any of its reads has the `serializable` flag.
pub(super) fn is_linearizable(path: &str, body: &Json) -> bool {
    ["kv/range", "kv/put", "kv/deleterange", "kv/txn"].contains(&path) && !has_local_read(body)
}

fn has_local_read(request: &Json) -> bool {
    match request {
        Json::Array(parts) => parts.iter().any(has_local_read),
        Json::Object(fields) => {
            request["serializable"] == true || fields.values().any(has_local_read)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    fn at(revision: i64) -> Json {
        json!({ "header": { "revision": revision.to_string() } })
    }

    #[test]
    fn a_revision_regression_is_reported_once_and_not_for_concurrent_requests() {
        let revisions = RevisionChecker::default();
        revisions.check_response_revision(None, Node(1), &at(7));
        let floor = revisions.highest();
        revisions.check_response_revision(floor, Node(2), &at(9));
        revisions.check_response_revision(floor, Node(3), &at(7));
        assert_eq!(revisions.take_finding(), None, "these requests were concurrent");
        revisions.check_response_revision(revisions.highest(), Node(3), &at(8));
        let message = revisions.take_finding().unwrap().message;
        assert!(message.ends_with("at revision 8, after n2 had served one at revision 9"));
        revisions.check_response_revision(revisions.highest(), Node(3), &at(8));
        assert_eq!(revisions.take_finding(), None, "it is reported once");
    }

    #[test]
    fn serializable_reads_and_lease_requests_are_not_linearizable() {
        let stale = json!({ "serializable": true });
        assert!(is_linearizable("kv/range", &json!({ "serializable": false })));
        assert!(is_linearizable("kv/txn", &json!({ "success": [{ "request_put": {} }] })));
        assert!(!is_linearizable("kv/range", &stale));
        assert!(!is_linearizable("kv/txn", &json!({ "success": [{ "request_range": stale }] })));
        let nested = json!({ "request_txn": { "failure": [{ "request_range": stale }] } });
        assert!(!is_linearizable("kv/txn", &json!({ "success": [nested] })));
        assert!(!is_linearizable("lease/keepalive", &json!({})));
    }

    #[test]
    fn hashes_are_named_after_the_revisions_that_they_cover() {
        let hash = json!({ "header": { "revision": "9" }, "hash": 5, "compact_revision": "4" });
        let expected = [("KV hash of revisions 4 to 9".to_owned(), "5".to_owned())];
        assert_eq!(replica_properties(&Json::Null, &hash), ReplicaProperties::from(expected));
        let keys = |version: &str| {
            let kvs = json!([{ "key": "eA==", "version": version }]);
            replica_properties(&json!({ "header": { "revision": "9" }, "kvs": kvs }), &Json::Null)
        };
        assert_eq!(keys("1")["revision"], "9");
        assert!(keys("1").keys().eq(keys("2").keys()) && keys("1") != keys("2"));
    }
}
