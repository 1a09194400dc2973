//! Lab 2A: leader election.

use super::Failure;
use super::fixture::Lab;
use super::helpers::ELECTION_TIMEOUT;

/// Checks that a leader is elected and that the term stays the same without failures.
pub(super) async fn initial_election(lab: &Lab) -> Result<(), Failure> {
    lab.check_one_leader().await?;
    lab.sleep(50).await;
    let term = lab.check_terms()?;
    lab.ensure(term >= 1, || "a leader was elected in term 0".into())?;
    lab.sleep(2 * ELECTION_TIMEOUT).await;
    let later = lab.check_terms()?;
    lab.ensure(term == later, || {
        format!("the term changed from {term} to {later} although no server failed")
    })?;
    lab.check_one_leader().await?;
    Ok(())
}

/// Checks that a disconnected leader is replaced if and only if a majority is connected.
pub(super) async fn reelection(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers();
    let first = lab.check_one_leader().await?;
    lab.disconnect(first);
    lab.check_one_leader().await?;
    lab.connect(first);
    let second = lab.check_one_leader().await?;
    let other = (second + 1) % servers;
    lab.disconnect(second);
    lab.disconnect(other);
    lab.sleep(2 * ELECTION_TIMEOUT).await;
    lab.check_no_leader()?;
    lab.connect(other);
    lab.check_one_leader().await?;
    lab.connect(second);
    lab.check_one_leader().await?;
    Ok(())
}

/// Checks that seven servers keep electing a leader while random minorities are disconnected.
pub(super) async fn many_elections(lab: &Lab) -> Result<(), Failure> {
    let servers = lab.servers() as u64;
    lab.check_one_leader().await?;
    for _ in 0..10 {
        let disconnected = [(); 3].map(|()| lab.random(servers) as usize);
        lab.disconnect_all(disconnected);
        lab.check_one_leader().await?;
        lab.connect_all(disconnected);
    }
    lab.check_one_leader().await?;
    Ok(())
}
