//! Tests of the deprecated API for a live node, its HTTP client and its snapshots.

use std::sync::Arc;
use std::time::Duration;

use rashomon::campaign::plan::Plan;
use rashomon::campaign::run_dir::RunDir;
use rashomon::client::{Addresses, Answer, Client, HttpClient};
use rashomon::workload::Outcome;
use rashomon_checker::history::Value;
use rashomon_stores::catalogue::Store;
use rashomon_stores::node::{self, Ailment, Ailments};
use rashomon_systems::builtin;
use serde_json::json;
use tempfile::TempDir;
use tokio::sync::{oneshot, watch};

const TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::test]
async fn a_node_serves_the_client_and_a_snapshot() {
    let data = TempDir::new().unwrap();
    let config = json!({"id": 1, "store": "single", "cluster": "old", "data_dir": data.path()});
    let (ready, address) = oneshot::channel();
    let test = async |faults: Ailments| {
        faults.befall(Ailment::Leap(Duration::from_millis(1)));
        let address = address.await.unwrap();
        let addresses = Addresses::new("old", vec![address]);
        let mut client = HttpClient::new(addresses, 0, 1, TIMEOUT).unwrap();
        assert_eq!(client.home(), 0);
        for (request, result) in [("write x 5", 5), ("read x", 5), ("count unused", 0)] {
            let answer = client.perform(&request.parse().unwrap()).await;
            assert_eq!(answer, Answer { outcome: Outcome::Ok(Value::Int(result)), node: 0 });
        }

        let urls = [format!("http://{address}"), format!("http://{address}/no-node")];
        let snapshot = rashomon::snapshot::take(&urls, TIMEOUT).await.unwrap();
        assert_eq!(snapshot.cut.parts.len(), 1);
        assert_eq!(snapshot.left_out, urls[1..]);
    };
    let config = serde_json::from_value(config).unwrap();
    node::run(config, |address| ready.send(address).unwrap(), test).await.unwrap();
}

/// Only the error path is tested, because a successful run would start this test binary as its
/// nodes.
#[tokio::test]
async fn a_live_run_rejects_an_unknown_store() {
    let directory = TempDir::new().unwrap();
    let plan = Plan::new(builtin::profile(Store::Single, 1).unwrap(), 1, 1, TIMEOUT);
    let plan = Plan { store: "no-such-store".into(), ..plan };
    let (directory, stop) = (RunDir::open(directory.path()), watch::channel(false).1);
    let result = rashomon::campaign::run_live(&plan, &directory, &(), Arc::default(), stop).await;
    assert!(result.unwrap_err().to_string().contains("no-such-store"));
}
