//! Lab 3A: a key-value store on top of Raft.

use super::fixture::Lab;
use super::helpers::ELECTION_TIMEOUT;
use super::kv::{append_value, check_appended_values};
use super::kv_client::KvClient;
use super::{Failure, MILLISECOND};

/// Checks that no append is lost or duplicated when five clients append to one key over a lossy
/// network.
pub(super) async fn concurrent_appends_to_one_key(lab: &Lab) -> Result<(), Failure> {
    const APPENDS: usize = 10;
    let mut clerk = KvClient::with_all_servers(lab);
    clerk.put("k", "").await?;
    let clients: Vec<_> = (0..5)
        .map(|client| {
            let mut clerk = KvClient::with_all_servers(lab);
            lab.spawn(async move {
                for nth in 0..APPENDS {
                    clerk.append("k", &append_value(client, nth)).await?;
                }
                Ok(())
            })
        })
        .collect();
    for client in clients {
        client.join().await?;
    }
    let value = clerk.get("k").await?;
    (0..5).try_for_each(|client| check_appended_values(lab, client, APPENDS, &value))
}

/// Checks that a minority with the old leader serves no requests, and that its clients complete
/// once the partition heals.
pub(super) async fn minority_partition_blocks_clients(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    let mut clerk = KvClient::with_all_servers(lab);
    clerk.put("1", "13").await?;
    let leader = lab.check_one_leader().await?;
    let minority = [leader, (leader + 1) % servers];
    lab.partition_by(|server| minority.contains(&server));

    let mut majority = KvClient::new(lab, (0..servers).filter(|server| !minority.contains(server)));
    majority.put("1", "14").await?;
    majority.check("1", "14").await?;

    let (mut writer, mut reader) = (KvClient::new(lab, minority), KvClient::new(lab, minority));
    let reachable_sets = [writer.reachable_servers.clone(), reader.reachable_servers.clone()];
    let put = lab.spawn(async move { writer.put("1", "15").await });
    let get = lab.spawn(async move { reader.get("1").await });
    lab.sleep(1_000).await;
    lab.ensure(!put.is_finished(), || {
        "a put succeeded on the minority side of a partition".into()
    })?;
    lab.ensure(!get.is_finished(), || {
        "a get succeeded on the minority side of a partition".into()
    })?;
    majority.check("1", "14").await?;
    majority.put("1", "16").await?;
    majority.check("1", "16").await?;

    lab.partition_by(|_| false);
    for reachable_servers in reachable_sets {
        reachable_servers.borrow_mut().extend(0..servers);
    }
    lab.sleep(ELECTION_TIMEOUT).await;
    let deadline = lab.now() + 3_000 * MILLISECOND;
    while !(put.is_finished() && get.is_finished()) {
        lab.ensure(lab.now() < deadline, || "requests still block after healing".into())?;
        lab.sleep(20).await;
    }
    put.join().await?;
    get.join().await?;
    clerk.check("1", "15").await
}

/// Checks that sequential operations complete faster than the heartbeat interval.
pub(super) async fn sequential_operation_speed(lab: &Lab) -> Result<(), Failure> {
    const OPERATIONS: usize = 1_000;
    /// Time limit for all operations: three operations per heartbeat interval.
    const MILLISECONDS_MAX: u64 = OPERATIONS as u64 * 100 / 3;
    let mut clerk = KvClient::with_all_servers(lab);
    // Wait until a leader is elected.
    clerk.get("x").await?;
    let begin = lab.now();
    for nth in 0..OPERATIONS {
        clerk.append("x", &append_value(0, nth)).await?;
    }
    let took = (lab.now() - begin) / MILLISECOND;
    let value = clerk.get("x").await?;
    check_appended_values(lab, 0, OPERATIONS, &value)?;
    lab.expect_at_most("ms for 1000 appends", took, MILLISECONDS_MAX)
}
