//! Lab 2C: persistence, and networks that lose, delay and reorder messages.

use std::cell::Cell;
use std::rc::Rc;

use rashomon_stores::kv::Value;

use super::Failure;
use super::fixture::Lab;
use super::helpers::{ELECTION_TIMEOUT, Retry};

/// Checks that commands survive restarts of all servers, of leaders and of followers.
pub(super) async fn basic_persistence(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    lab.commit(11, servers, Retry::Yes).await?;
    for server in 0..servers {
        lab.restart(server)?;
    }
    lab.commit(12, servers, Retry::Yes).await?;

    let leader = lab.check_one_leader().await?;
    lab.restart(leader)?;
    lab.commit(13, servers, Retry::Yes).await?;

    let leader = lab.check_one_leader().await?;
    lab.disconnect(leader);
    lab.commit(14, servers - 1, Retry::Yes).await?;
    lab.restart(leader)?;
    lab.wait_applied(4, servers, None).await?;

    let follower = (lab.check_one_leader().await? + 1) % servers;
    lab.disconnect(follower);
    lab.commit(15, servers - 1, Retry::Yes).await?;
    lab.restart(follower)?;
    lab.commit(16, servers, Retry::Yes).await?;
    Ok(())
}

/// Commits commands on successive majorities that overlap in one server, with restarts in between.
pub(super) async fn persistence_across_majorities(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    let mut command = 10;
    let mut next = || {
        command += 1;
        command
    };
    for _ in 0..5 {
        lab.commit(next(), servers, Retry::Yes).await?;
        let leader = lab.check_one_leader().await?;
        let [first, second, third, fourth] = [1, 2, 3, 4].map(|offset| (leader + offset) % servers);
        lab.disconnect_all([first, second]);
        lab.commit(next(), servers - 2, Retry::Yes).await?;
        lab.disconnect_all([leader, third, fourth]);
        lab.restart(first)?;
        lab.restart(second)?;
        lab.sleep(ELECTION_TIMEOUT).await;
        lab.restart(third)?;
        lab.commit(next(), servers - 2, Retry::Yes).await?;
        lab.connect_all([fourth, leader]);
    }
    lab.commit(1000, servers, Retry::Yes).await?;
    Ok(())
}

/// Checks that a command committed by only the leader and one follower survives when both crash.
pub(super) async fn leader_and_follower_crash(lab: &Lab) -> Result<(), Failure> {
    lab.commit(101, 3, Retry::Yes).await?;
    let leader = lab.check_one_leader().await?;
    let [near, far] = [1, 2].map(|offset| (leader + offset) % 3);
    lab.disconnect(far);
    lab.commit(102, 2, Retry::Yes).await?;
    lab.crash(leader);
    lab.crash(near);
    lab.connect(far);
    lab.restart(leader)?;
    lab.commit(103, 2, Retry::Yes).await?;
    lab.restart(near)?;
    lab.commit(104, 3, Retry::Yes).await?;
    let survivors = (1..=4).map(|index| lab.committed(index).1);
    let found = survivors.flatten().any(|command| command == Value::Int(102));
    lab.ensure(found, || "committed command 102 was lost".into())
}

/// Repeatedly crashes a leader soon after it accepts a command. This provokes Figure 8 of the Raft
/// paper: an entry from an earlier term must not be committed by counting replicas.
pub(super) async fn figure_8(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    lab.commit(lab.random_command(), 1, Retry::Yes).await?;
    for _ in 0..1_000 {
        let leader = submit_to_all_servers(lab, |server| lab.is_up(server));
        random_sleep(lab).await;
        if let Some(leader) = leader {
            lab.crash(leader);
        }
        if (0..servers).filter(|server| lab.is_up(*server)).count() <= servers / 2 {
            let server = lab.random(servers as u64) as usize;
            if !lab.is_up(server) {
                lab.restart(server)?;
            }
        }
    }
    for server in 0..servers {
        if !lab.is_up(server) {
            lab.restart(server)?;
        }
    }
    lab.commit(lab.random_command(), servers, Retry::Yes).await?;
    Ok(())
}

/// Submits a command to every running server. Returns the last `eligible` server that accepted one.
fn submit_to_all_servers(lab: &Lab, eligible: impl Fn(usize) -> bool) -> Option<usize> {
    let mut leader = None;
    for server in 0..lab.servers() {
        let started = lab.submit(server, lab.random(10_000) as i64);
        if started.is_some() && eligible(server) {
            leader = Some(server);
        }
    }
    leader
}

/// Sleeps for a few milliseconds, or occasionally for up to half an election timeout.
async fn random_sleep(lab: &Lab) {
    let longest = if lab.chance(0.1) { ELECTION_TIMEOUT / 2 } else { 13 };
    lab.sleep(lab.random(longest)).await;
}

/// Commits many concurrent commands over a lossy network.
pub(super) async fn agreement_on_lossy_network(lab: &Lab) -> Result<(), Failure> {
    let mut tasks = Vec::new();
    for round in 1..50 {
        for nth in 0..4 {
            let task_lab = lab.clone();
            tasks.push(
                lab.spawn(async move { task_lab.commit(100 * round + nth, 1, Retry::Yes).await }),
            );
        }
        lab.commit(round, 1, Retry::Yes).await?;
    }
    lab.network.borrow_mut().unreliable = false;
    for task in tasks {
        task.join().await?;
    }
    lab.commit(100, lab.servers(), Retry::Yes).await?;
    Ok(())
}

/// Like [`figure_8`], but with disconnections instead of crashes, and with long response delays.
pub(super) async fn figure_8_unreliable(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    lab.commit(lab.random(10_000) as i64, 1, Retry::Yes).await?;
    for round in 0..1_000 {
        if round == 200 {
            lab.network.borrow_mut().reordering = true;
        }
        let leader = submit_to_all_servers(lab, |server| lab.is_connected(server));
        random_sleep(lab).await;
        if let Some(leader) = leader
            && lab.chance(0.5)
        {
            lab.disconnect(leader);
        }
        if (0..servers).filter(|server| lab.is_connected(*server)).count() <= servers / 2 {
            lab.connect(lab.random(servers as u64) as usize);
        }
    }
    lab.connect_all(0..servers);
    lab.commit(lab.random(10_000) as i64, servers, Retry::Yes).await?;
    Ok(())
}

/// Crashes, restarts and disconnects servers under load, and checks that no committed command is
/// lost.
pub(super) async fn random_crashes_under_load(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    let stop = Rc::new(Cell::new(false));
    let clients: Vec<_> = (0..3)
        .map(|number| lab.spawn(submit_until_stopped(lab.clone(), number, stop.clone())))
        .collect();
    for _ in 0..20 {
        let random_server = || lab.random(servers as u64) as usize;
        if lab.chance(0.2) {
            lab.disconnect(random_server());
        }
        if lab.chance(0.5) {
            let server = random_server();
            if !lab.is_up(server) {
                lab.start_server(server)?;
            }
            lab.connect(server);
        }
        if lab.chance(0.2) {
            lab.crash(random_server());
        }
        // Sleep long enough for some elections to finish, but not all.
        lab.sleep(ELECTION_TIMEOUT * 7 / 10).await;
    }
    lab.sleep(ELECTION_TIMEOUT).await;
    lab.network.borrow_mut().unreliable = false;
    for server in 0..servers {
        if !lab.is_up(server) {
            lab.start_server(server)?;
        }
        lab.connect(server);
    }
    stop.set(true);
    let mut seen = Vec::new();
    for client in clients {
        seen.extend(client.join().await);
    }
    lab.sleep(ELECTION_TIMEOUT).await;
    let last = lab.commit(lab.random_command(), servers, Retry::Yes).await?;
    let mut log = Vec::new();
    for index in 1..=last {
        log.extend(lab.wait_applied(index, servers, None).await?);
    }
    match seen.iter().find(|command| !log.contains(command)) {
        Some(lost) => lab.fail(format!("command {lost} was lost after a client saw it committed")),
        None => Ok(()),
    }
}

/// Submits random commands until `stop` is set. Returns the commands that it saw committed.
async fn submit_until_stopped(lab: Lab, number: u64, stop: Rc<Cell<bool>>) -> Vec<Value> {
    let mut seen = Vec::new();
    while !stop.get() {
        let command = lab.random_command();
        let started = (0..lab.servers()).filter_map(|server| lab.submit(server, command.clone()));
        let Some(started) = started.fold(None, |_, latest| Some(latest)) else {
            lab.sleep(79 + 17 * number).await;
            continue;
        };
        for delay in [10, 20, 50, 100, 200] {
            if let (1.., committed) = lab.committed(started.index) {
                if committed.as_ref() == Some(&command) {
                    seen.push(command);
                }
                break;
            }
            lab.sleep(delay).await;
        }
    }
    seen
}
