//! Lab 2B: log replication.

use rashomon_stores::kv::Value;

use super::Failure;
use super::fixture::{Lab, SubmittedCommand};
use super::helpers::{ELECTION_TIMEOUT, Retry};

/// Checks that sequential commands are committed at consecutive indexes.
pub(super) async fn basic_agreement(lab: &Lab) -> Result<(), Failure> {
    for index in 1..=3 {
        let (applied, _) = lab.committed(index);
        lab.ensure(applied == 0, || "an entry was committed before any submission".into())?;
        let at = lab.commit(100 * index as i64, lab.servers(), Retry::No).await?;
        lab.ensure(at == index, || format!("the command got log index {at}, expected {index}"))?;
    }
    Ok(())
}

/// Checks that each command is sent to each server only once.
pub(super) async fn rpc_bytes(lab: &Lab) -> Result<(), Failure> {
    const SIZE: usize = 5_000;
    lab.commit(99, lab.servers(), Retry::No).await?;
    let before = lab.network.borrow().bytes;
    let mut sent = 0;
    for _ in 0..10 {
        let text: String = (0..SIZE).map(|_| (b'a' + lab.random(26) as u8) as char).collect();
        lab.commit(text.as_str(), lab.servers(), Retry::No).await?;
        sent += SIZE as u64;
    }
    let bytes = lab.network.borrow().bytes - before;
    lab.expect_at_most("bytes", bytes, lab.servers() as u64 * sent + 50_000)
}

/// Disconnects followers one by one, and checks that nothing commits without a majority.
pub(super) async fn follower_failure(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    lab.commit(101, servers, Retry::No).await?;
    let leader = lab.check_one_leader().await?;
    lab.disconnect((leader + 1) % servers);
    lab.commit(102, servers - 1, Retry::No).await?;
    lab.sleep(ELECTION_TIMEOUT).await;
    lab.commit(103, servers - 1, Retry::No).await?;
    let leader = lab.check_one_leader().await?;
    lab.disconnect((leader + 1) % servers);
    lab.disconnect((leader + 2) % servers);
    let Some(submitted) = lab.submit(leader, 104) else {
        return lab.fail("the leader rejected a command");
    };
    lab.ensure(submitted.index == 4, || {
        format!("the command got log index {}, expected 4", submitted.index)
    })?;
    lab.sleep(2 * ELECTION_TIMEOUT).await;
    let (applied, _) = lab.committed(4);
    lab.ensure(applied == 0, || {
        format!("{applied} servers applied a command that no majority had stored")
    })
}

/// Disconnects successive leaders, and checks that nothing commits without a majority.
pub(super) async fn leader_failure(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    lab.commit(101, servers, Retry::No).await?;
    let first = lab.check_one_leader().await?;
    lab.disconnect(first);
    lab.commit(102, servers - 1, Retry::No).await?;
    lab.sleep(ELECTION_TIMEOUT).await;
    lab.commit(103, servers - 1, Retry::No).await?;
    let second = lab.check_one_leader().await?;
    lab.disconnect(second);
    for server in 0..servers {
        lab.submit(server, 104);
    }
    lab.sleep(2 * ELECTION_TIMEOUT).await;
    let (applied, _) = lab.committed(4);
    lab.ensure(applied == 0, || {
        format!("{applied} servers applied a command that no majority had stored")
    })
}

/// Checks that a disconnected follower catches up after it reconnects.
pub(super) async fn agreement_despite_follower_failure(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    lab.commit(101, servers, Retry::No).await?;
    let leader = lab.check_one_leader().await?;
    let follower = (leader + 1) % servers;
    lab.disconnect(follower);
    lab.commit(102, servers - 1, Retry::No).await?;
    lab.commit(103, servers - 1, Retry::No).await?;
    lab.sleep(ELECTION_TIMEOUT).await;
    lab.commit(104, servers - 1, Retry::No).await?;
    lab.commit(105, servers - 1, Retry::No).await?;
    lab.connect(follower);
    lab.commit(106, servers, Retry::Yes).await?;
    lab.sleep(ELECTION_TIMEOUT).await;
    lab.commit(107, servers, Retry::Yes).await?;
    Ok(())
}

/// Checks that nothing commits while three of five servers are disconnected, and that the cluster
/// recovers afterwards.
pub(super) async fn no_agreement_without_majority(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    lab.commit(10, servers, Retry::No).await?;
    let leader = lab.check_one_leader().await?;
    let disconnected = [1, 2, 3].map(|offset| (leader + offset) % servers);
    lab.disconnect_all(disconnected);
    let Some(submitted) = lab.submit(leader, 20) else {
        return lab.fail("the leader rejected a command");
    };
    lab.ensure(submitted.index == 2, || {
        format!("the command got log index {}, expected 2", submitted.index)
    })?;
    lab.sleep(2 * ELECTION_TIMEOUT).await;
    let (applied, _) = lab.committed(2);
    lab.ensure(applied == 0, || {
        format!("{applied} servers applied a command that no majority had stored")
    })?;
    lab.connect_all(disconnected);
    let leader = lab.check_one_leader().await?;
    let Some(submitted) = lab.submit(leader, 30) else {
        return lab.fail("the new leader rejected a command");
    };
    let index = submitted.index;
    lab.ensure((2..=3).contains(&index), || {
        format!("the command got log index {index}, expected 2 or 3")
    })?;
    lab.commit(1000, servers, Retry::Yes).await?;
    Ok(())
}

/// Checks that concurrently submitted commands are all committed.
pub(super) async fn concurrent_submissions(lab: &Lab) -> Result<(), Failure> {
    for attempt in 0..5 {
        if attempt > 0 {
            lab.sleep(3_000).await;
        }
        let leader = lab.check_one_leader().await?;
        let Some(SubmittedCommand { term, .. }) = lab.submit(leader, 1) else { continue };
        let submitted = (100..105).map(|command| {
            let lab = lab.clone();
            lab.clone().spawn(async move { lab.submit(leader, command) })
        });
        let mut indexes = Vec::new();
        for task in submitted.collect::<Vec<_>>() {
            indexes.extend(task.join().await.filter(|at| at.term == term).map(|at| at.index));
        }
        if lab.terms().iter().any(|now| *now != term) {
            continue;
        }
        let Some(commands) = wait_for_all_applied(lab, &indexes, term).await? else { continue };
        for command in (100..105).map(Value::Int) {
            lab.ensure(commands.contains(&command), || format!("{command} is missing"))?;
        }
        return Ok(());
    }
    lab.fail("the term changed during every attempt of the test")
}

/// Waits until all servers have applied `indexes` and returns the commands. Returns `None` if the
/// term changed.
async fn wait_for_all_applied(
    lab: &Lab,
    indexes: &[u64],
    term: u64,
) -> Result<Option<Vec<Value>>, Failure> {
    let mut commands = Vec::new();
    for index in indexes {
        let Some(command) = lab.wait_applied(*index, lab.servers(), Some(term)).await? else {
            return Ok(None);
        };
        commands.push(command);
    }
    Ok(Some(commands))
}

/// Checks that a rejoining leader's uncommitted entries are overwritten.
pub(super) async fn rejoin_of_partitioned_leader(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    lab.commit(101, servers, Retry::Yes).await?;
    let first = lab.check_one_leader().await?;
    lab.disconnect(first);
    for orphan in [102, 103, 104] {
        lab.submit(first, orphan);
    }
    lab.commit(103, servers - 1, Retry::Yes).await?;
    let second = lab.check_one_leader().await?;
    lab.disconnect(second);
    lab.connect(first);
    lab.commit(104, servers - 1, Retry::Yes).await?;
    lab.connect(second);
    lab.commit(105, servers, Retry::Yes).await?;
    Ok(())
}

/// Checks that a leader quickly finds where its log matches a follower's, even if the follower has
/// many conflicting entries.
pub(super) async fn fast_log_backtracking(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    let majority = servers / 2 + 1;
    lab.commit(lab.random_command(), servers, Retry::Yes).await?;
    let first = lab.check_one_leader().await?;
    let near = (first + 1) % servers;
    let far = [2, 3, 4].map(|offset| (first + offset) % servers);
    lab.disconnect_all(far);
    submit_uncommittable_commands(lab, first);
    lab.sleep(ELECTION_TIMEOUT / 2).await;
    lab.disconnect(first);
    lab.disconnect(near);
    lab.connect_all(far);
    commit_many_commands(lab, majority).await?;

    let second = lab.check_one_leader().await?;
    let other = if second == far[0] { (second + 1) % servers } else { far[0] };
    lab.disconnect(other);
    submit_uncommittable_commands(lab, second);
    lab.sleep(ELECTION_TIMEOUT / 2).await;
    lab.disconnect_all(0..servers);
    lab.connect_all([first, near, other]);
    commit_many_commands(lab, majority).await?;
    lab.connect_all(0..servers);
    lab.commit(lab.random_command(), servers, Retry::Yes).await?;
    Ok(())
}

/// Submits 50 commands to a leader that cannot commit them.
fn submit_uncommittable_commands(lab: &Lab, leader: usize) {
    for _ in 0..50 {
        lab.submit(leader, lab.random_command());
    }
}

async fn commit_many_commands(lab: &Lab, servers: usize) -> Result<(), Failure> {
    for _ in 0..50 {
        lab.commit(lab.random_command(), servers, Retry::Yes).await?;
    }
    Ok(())
}

/// Checks the number of RPCs for an election, for a series of commands, and while idle.
pub(super) async fn rpc_counts(lab: &Lab) -> Result<(), Failure> {
    lab.check_one_leader().await?;
    let calls = lab.rpc_count();
    lab.ensure(calls > 0, || "a leader was elected without any RPC".into())?;
    lab.expect_at_most("RPCs to elect a leader", calls, 30)?;
    let mut counted = false;
    for attempt in 0..5 {
        if attempt > 0 {
            lab.sleep(3_000).await;
        }
        counted = check_rpcs_per_command(lab).await?;
        if counted {
            break;
        }
    }
    lab.ensure(counted, || "the term changed during every attempt of the test".into())?;
    let before = lab.rpc_count();
    lab.sleep(ELECTION_TIMEOUT).await;
    lab.expect_at_most("calls while idle", lab.rpc_count() - before, 3 * 20)
}

/// Checks the number of RPCs for a series of commands. Returns `false` if the term changed
/// meanwhile.
async fn check_rpcs_per_command(lab: &Lab) -> Result<bool, Failure> {
    const COMMANDS: u64 = 10;
    let leader = lab.check_one_leader().await?;
    let before = lab.rpc_count();
    let Some(first) = lab.submit(leader, 1) else { return Ok(false) };
    let mut commands = Vec::new();
    for nth in 1..COMMANDS + 2 {
        let command = lab.random_command();
        match lab.submit(leader, command.clone()) {
            Some(at) if at.term == first.term => {
                let expected = first.index + nth;
                lab.ensure(at.index == expected, || {
                    format!("the command got log index {}, expected {expected}", at.index)
                })?;
            }
            _ => return Ok(false),
        }
        commands.push(command);
    }
    for (nth, command) in (1..=COMMANDS).zip(&commands) {
        let at = first.index + nth;
        let Some(found) = lab.wait_applied(at, lab.servers(), Some(first.term)).await? else {
            return Ok(false);
        };
        lab.ensure(found == *command, || {
            format!("the command at index {at} is {found}, expected {command}")
        })?;
    }
    if lab.terms().iter().any(|term| *term != first.term) {
        return Ok(false);
    }
    let bound = (COMMANDS + 1 + 3) * 3;
    lab.expect_at_most("calls for 12 commands", lab.rpc_count() - before, bound)?;
    Ok(true)
}
