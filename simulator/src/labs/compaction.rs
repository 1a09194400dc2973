//! Lab 2D: log compaction. Servers take a snapshot every ten entries.

use super::Failure;
use super::fixture::Lab;
use super::helpers::Retry;

/// Number of entries between snapshots.
pub(super) const SNAPSHOT_INTERVAL: u64 = 10;

/// Maximum bytes on a server's disk, excluding its snapshot.
const LOG_BYTES_MAX: u64 = 2_000;

/// The fault injected into one server while the others keep committing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerFault {
    /// No fault.
    None,
    /// The server is disconnected.
    Disconnect,
    /// The server crashes.
    Crash,
}

/// Makes servers lag while the others compact their logs, and checks that they catch up from a
/// snapshot.
pub(super) async fn compact_with_fault(lab: &Lab, fault: ServerFault) -> Result<(), Failure> {
    let servers = lab.servers();
    let healthy = if fault == ServerFault::None { servers } else { servers - 1 };
    lab.commit(lab.random_command(), servers, Retry::Yes).await?;
    let mut leader = lab.check_one_leader().await?;
    for round in 0..30 {
        let follower = (leader + 1) % servers;
        let (victim, sender) = if round % 3 == 1 { (leader, follower) } else { (follower, leader) };
        match fault {
            ServerFault::None => {}
            ServerFault::Disconnect => lab.disconnect(victim),
            ServerFault::Crash => lab.crash(victim),
        }
        if fault != ServerFault::None {
            lab.commit(lab.random_command(), healthy, Retry::Yes).await?;
        }
        for _ in 0..SNAPSHOT_INTERVAL / 2 + lab.random(SNAPSHOT_INTERVAL) {
            lab.submit(sender, lab.random_command());
        }
        lab.commit(lab.random_command(), healthy, Retry::Yes).await?;
        lab.check_log_sizes(LOG_BYTES_MAX)?;
        match fault {
            ServerFault::None => continue,
            ServerFault::Disconnect => lab.connect(victim),
            ServerFault::Crash => lab.restart(victim)?,
        }
        lab.commit(lab.random_command(), servers, Retry::Yes).await?;
        leader = lab.check_one_leader().await?;
    }
    Ok(())
}

/// Checks compaction without faults.
pub(super) async fn compaction_without_faults(lab: &Lab) -> Result<(), Failure> {
    compact_with_fault(lab, ServerFault::None).await
}

/// Checks that disconnected servers catch up from a snapshot.
pub(super) async fn catch_up_after_disconnect(lab: &Lab) -> Result<(), Failure> {
    compact_with_fault(lab, ServerFault::Disconnect).await
}

/// Checks that crashed servers catch up from a snapshot.
pub(super) async fn catch_up_after_crash(lab: &Lab) -> Result<(), Failure> {
    compact_with_fault(lab, ServerFault::Crash).await
}

/// Checks that the servers recover from their snapshots and logs after all of them crash.
pub(super) async fn recover_after_all_crash(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    lab.commit(lab.random_command(), servers, Retry::Yes).await?;
    for _ in 0..5 {
        for _ in 0..SNAPSHOT_INTERVAL / 2 + lab.random(SNAPSHOT_INTERVAL) {
            lab.commit(lab.random_command(), servers, Retry::Yes).await?;
        }
        let before = lab.commit(lab.random_command(), servers, Retry::Yes).await?;
        restart_all(lab)?;
        let after = lab.commit(lab.random_command(), servers, Retry::Yes).await?;
        lab.ensure(after > before, || {
            format!("a new command got index {after}, but an earlier one had index {before}")
        })?;
    }
    Ok(())
}

/// Checks that a snapshot survives two restarts, between which only the log is written.
pub(super) async fn snapshot_survives_two_restarts(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    for _ in 0..SNAPSHOT_INTERVAL + 2 {
        lab.commit(lab.random_command(), servers, Retry::Yes).await?;
    }
    for _ in 0..2 {
        restart_all(lab)?;
        lab.commit(lab.random_command(), servers, Retry::Yes).await?;
    }
    Ok(())
}

fn restart_all(lab: &Lab) -> Result<(), Failure> {
    (0..lab.servers()).for_each(|server| lab.crash(server));
    (0..lab.servers()).try_for_each(|server| lab.restart(server))
}
