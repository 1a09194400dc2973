//! Lab 3B: the key-value store with log compaction.

use super::Failure;
use super::fixture::Lab;
use super::helpers::ELECTION_TIMEOUT;
use super::kv_client::KvClient;

/// Number of log entries between snapshots. Corresponds roughly to the 1,000 bytes in MIT's tests.
pub(super) const SNAPSHOT_INTERVAL: u64 = 10;

/// Maximum bytes on a server's disk, excluding its snapshot: twice the 1,000 bytes in MIT's tests.
pub(super) const LOG_BYTES_MAX: u64 = 2_000;

/// Checks that a lagging server catches up by installing a snapshot, and then serves from it.
pub(super) async fn lagging_server_installs_snapshot(lab: &Lab) -> Result<(), Failure> {
    let mut clerk = KvClient::with_all_servers(lab);
    clerk.put("a", "A").await?;
    clerk.check("a", "A").await?;

    lab.partition_by(|server| server == 2);
    let mut first_majority = KvClient::new(lab, [0, 1]);
    for number in 0..50 {
        first_majority.put(&number.to_string(), &number.to_string()).await?;
    }
    lab.sleep(ELECTION_TIMEOUT).await;
    first_majority.put("b", "B").await?;
    lab.check_log_sizes(LOG_BYTES_MAX)?;

    // The new majority includes the lagging server.
    lab.partition_by(|server| server == 1);
    let mut second_majority = KvClient::new(lab, [0, 2]);
    second_majority.put("c", "C").await?;
    second_majority.put("d", "D").await?;
    for (key, value) in [("a", "A"), ("b", "B"), ("1", "1"), ("49", "49")] {
        second_majority.check(key, value).await?;
    }

    lab.partition_by(|_| false);
    clerk.put("e", "E").await?;
    for (key, value) in [("c", "C"), ("e", "E"), ("1", "1")] {
        clerk.check(key, value).await?;
    }
    Ok(())
}

/// Checks that a snapshot's size depends on the state, not on the number of operations.
pub(super) async fn snapshot_size_is_bounded(lab: &Lab) -> Result<(), Failure> {
    const SNAPSHOT_MAX: u64 = 500;
    let mut clerk = KvClient::with_all_servers(lab);
    for _ in 0..200 {
        for value in ["0", "1"] {
            clerk.put("x", value).await?;
            clerk.check("x", value).await?;
        }
    }
    lab.check_log_sizes(LOG_BYTES_MAX)?;
    lab.expect_at_most("bytes of snapshot", lab.largest_snapshot(), SNAPSHOT_MAX)
}
