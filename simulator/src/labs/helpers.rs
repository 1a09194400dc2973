//! Helpers for the lab tests: finding the leader, committing a command and waiting until it is
//! applied. Their tolerances and timeouts are part of the tests' definition.

use rand::RngExt;
use rashomon_stores::internal::raft::log::Term;
use rashomon_stores::kv::Value;
use rashomon_stores::replica::{Role, Status};

use super::fixture::{Lab, node_id};
use super::{Failure, MILLISECOND};

/// The election timeout that the tests assume, in milliseconds.
pub(super) const ELECTION_TIMEOUT: u64 = 1_000;

/// Whether to resubmit a command that is not committed in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retry {
    /// Resubmit the command, which may then be committed twice.
    Yes,
    /// The first leader that accepts the command must commit it.
    No,
}

impl Lab {
    /// Returns a random number in `0..below`.
    pub(super) fn random(&self, below: u64) -> u64 {
        self.fixture().rng.random_range(0..below)
    }

    /// Returns `true` with probability `chance`.
    pub(super) fn chance(&self, chance: f64) -> bool {
        self.fixture().rng.random_bool(chance)
    }

    /// Returns a random command that is almost certainly unique.
    pub(super) fn random_command(&self) -> Value {
        Value::Int(self.random(1 << 62) as i64)
    }

    fn status(&self, server: usize) -> Option<Status> {
        use rashomon_stores::replica::Replica;
        self.fixture().world.core(node_id(server)).map(Replica::status)
    }

    /// Returns the number and status of every connected, running server.
    fn connected_statuses(&self) -> Vec<(usize, Status)> {
        (0..self.servers())
            .filter(|server| self.is_connected(*server))
            .filter_map(|server| Some((server, self.status(server)?)))
            .collect()
    }

    /// Waits about 5 s at most for a connected leader, and returns the one with the highest term.
    /// Fails if a term has two leaders.
    pub(super) async fn check_one_leader(&self) -> Result<usize, Failure> {
        for _ in 0..10 {
            self.sleep(450 + self.random(100)).await;
            let mut leaders: Vec<(Term, usize)> = self
                .connected_statuses()
                .into_iter()
                .filter(|(_, status)| status.role == Role::Leader)
                .map(|(server, status)| (status.term, server))
                .collect();
            leaders.sort_unstable();
            if let Some(pair) = leaders.windows(2).find(|pair| pair[0].0 == pair[1].0) {
                return self.fail(format!("two servers lead the same term: {pair:?}"));
            }
            if let Some((_, server)) = leaders.last() {
                return Ok(*server);
            }
        }
        self.fail("no connected server is a leader")
    }

    /// Checks that no connected server is a leader.
    pub(super) fn check_no_leader(&self) -> Result<(), Failure> {
        for (server, status) in self.connected_statuses() {
            let why = || format!("{} is leader without a majority", node_id(server));
            self.ensure(status.role != Role::Leader, why)?;
        }
        Ok(())
    }

    /// Checks that all connected servers agree on the term, and returns it.
    pub(super) fn check_terms(&self) -> Result<Term, Failure> {
        let terms: Vec<Term> =
            self.connected_statuses().iter().map(|(_, status)| status.term).collect();
        let term = terms.first().copied().unwrap_or_default();
        self.ensure(terms.iter().all(|other| *other == term), || {
            format!("servers do not agree about the term: {terms:?}")
        })?;
        Ok(term)
    }

    /// Commits `command` on at least `servers` servers within 10 s, and returns its index.
    pub(super) async fn commit(
        &self,
        command: impl Into<Value>,
        servers: usize,
        retry: Retry,
    ) -> Result<u64, Failure> {
        let command = command.into();
        let begin = self.now();
        let mut next = 0;
        while self.now() < begin + 10_000 * MILLISECOND {
            let Some(index) = self.submit_to_any_server(&mut next, &command) else {
                self.sleep(50).await;
                continue;
            };
            if self.is_applied_before_timeout(index, &command, servers).await {
                return Ok(index);
            }
            if retry == Retry::No {
                break;
            }
        }
        self.fail(format!("{command} was not committed on {servers} servers"))
    }

    /// Offers `command` to the connected servers in turn, starting after `next`, until one accepts
    /// it. Returns the command's index.
    fn submit_to_any_server(&self, next: &mut usize, command: &Value) -> Option<u64> {
        for _ in 0..self.servers() {
            *next = (*next + 1) % self.servers();
            if self.is_connected(*next)
                && let Some(started) = self.submit(*next, command.clone())
            {
                return Some(started.index);
            }
        }
        None
    }

    async fn is_applied_before_timeout(&self, index: u64, command: &Value, servers: usize) -> bool {
        let begin = self.now();
        while self.now() < begin + 2_000 * MILLISECOND {
            let (applied, value) = self.committed(index);
            if applied >= servers && value.as_ref() == Some(command) {
                return true;
            }
            self.sleep(20).await;
        }
        false
    }

    /// Waits until `servers` servers have applied `index`, and returns the command. Returns `None`
    /// if a server moves past `term`.
    pub(super) async fn wait_applied(
        &self,
        index: u64,
        servers: usize,
        term: Option<Term>,
    ) -> Result<Option<Value>, Failure> {
        let mut pause = 10;
        for _ in 0..30 {
            if self.committed(index).0 >= servers {
                break;
            }
            self.sleep(pause).await;
            if pause < 1_000 {
                pause *= 2;
            }
            if let Some(term) = term
                && self.terms().iter().any(|now| *now > term)
            {
                return Ok(None);
            }
        }
        let (applied, value) = self.committed(index);
        self.ensure(applied >= servers, || {
            format!("command {index} was applied by {applied} servers, expected {servers}")
        })?;
        Ok(value)
    }
}
