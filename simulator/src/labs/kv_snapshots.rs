//! Lab 3B: the key-value store with log compaction.

use super::Failure;
use super::clerk::Clerk;
use super::lab::Lab;
use super::steps::ELECTION_TIMEOUT;

/// Number of entries between snapshots. Corresponds roughly to the original tests' 1,000 bytes.
pub(super) const INTERVAL: u64 = 10;

/// Maximum bytes on a server's disk, excluding its snapshot: twice the original tests' 1,000.
pub(super) const SIZE_MAX: u64 = 2_000;

/// Checks that a lagging server catches up by installing a snapshot, and then serves from it.
pub(super) async fn install(lab: &Lab) -> Result<(), Failure> {
    let mut clerk = Clerk::with_all_servers(lab);
    clerk.put("a", "A").await?;
    clerk.check("a", "A").await?;

    lab.split(|server| server == 2);
    let mut first_majority = Clerk::new(lab, [0, 1]);
    for number in 0..50 {
        first_majority.put(&number.to_string(), &number.to_string()).await?;
    }
    lab.sleep(ELECTION_TIMEOUT).await;
    first_majority.put("b", "B").await?;
    lab.check_log_sizes(SIZE_MAX)?;

    // The new majority includes the lagging server.
    lab.split(|server| server == 1);
    let mut second_majority = Clerk::new(lab, [0, 2]);
    second_majority.put("c", "C").await?;
    second_majority.put("d", "D").await?;
    for (key, value) in [("a", "A"), ("b", "B"), ("1", "1"), ("49", "49")] {
        second_majority.check(key, value).await?;
    }

    lab.split(|_| false);
    clerk.put("e", "E").await?;
    for (key, value) in [("c", "C"), ("e", "E"), ("1", "1")] {
        clerk.check(key, value).await?;
    }
    Ok(())
}

/// Checks that a snapshot's size depends on the state, not on the number of operations.
pub(super) async fn size(lab: &Lab) -> Result<(), Failure> {
    const SNAPSHOT_MAX: u64 = 500;
    let mut clerk = Clerk::with_all_servers(lab);
    for _ in 0..200 {
        for value in ["0", "1"] {
            clerk.put("x", value).await?;
            clerk.check("x", value).await?;
        }
    }
    lab.check_log_sizes(SIZE_MAX)?;
    lab.expect_at_most("bytes of snapshot", lab.largest_snapshot(), SNAPSHOT_MAX)
}
