//! A client that retries operations at other nodes, and keeps its sessions apart.
//!
//! The history shows each session as a separate process. If the verdict depends on sessions, an
//! operation must therefore complete in the session in which it was invoked. Instead of being
//! retried in another session, it ends, and the client's next operations go to the other node.

use std::time::{Duration, Instant};

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::transactions::Order;
use rashomon_harness::operation::{Answer, Operation};
use rashomon_harness::plan::Plan;
use rashomon_harness::retry::{Attempt, Next, RETRY_DELAY, RetryState};
use rashomon_harness::system::{BoxFuture, Client, ClientProblem, SessionId};
use rashomon_nemesis::Node;

use super::{
    ClusterHandle, Connection, DatabaseApi, Endpoint, NO_CONNECTION, SessionKind, TIMEOUT,
    endpoint_or_next, highest_node_number,
};

/// Number of operations that a client sends to another node before it tries its own node again.
const DETOUR_OPERATIONS: u32 = 10;

/// The way in which a run's verdict depends on which operations share a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionUse {
    /// The verdict does not depend on sessions.
    Unused,
    /// The workload may rely on state that a session keeps, such as a log position or a lock.
    State,
    /// The store claims a guarantee about sessions, such as read-your-writes.
    Guarantee,
}

impl SessionUse {
    pub(super) fn of(plan: &Plan) -> Self {
        use Guarantee::{
            Convergence, NoLostWrites, NoResurrection, NoValuesFromNowhere, Regular, Safe,
        };
        let sessionless =
            [Regular, Safe, Convergence, NoLostWrites, NoResurrection, NoValuesFromNowhere];
        let claimed = &plan.guarantees;
        if !claimed.others.iter().all(|guarantee| sessionless.contains(guarantee))
            || claimed.isolation.is_some_and(|level| level.order == Order::Session)
        {
            SessionUse::Guarantee
        } else if plan.workload.custom().is_some() || plan.workload.model == "log" {
            SessionUse::State
        } else {
            SessionUse::Unused
        }
    }
}

/// A client that retries an operation at other nodes until it has an outcome or times out.
pub(super) struct RetryingClient<A> {
    handle: ClusterHandle<A>,
    connection: Box<dyn Connection>,
    home: Node,
    is_final_reader: bool,
    /// The node that replaces `home`, and the number of operations for which it does.
    detour: Option<(Node, u32)>,
    /// The session that the next operation must not leave.
    required_session: Option<SessionId>,
}

impl<A: DatabaseApi> RetryingClient<A> {
    pub(super) fn new(
        handle: ClusterHandle<A>,
        connection: Box<dyn Connection>,
        home: Node,
        is_final_reader: bool,
    ) -> Self {
        let (detour, required_session) = (None, None);
        RetryingClient { handle, connection, home, is_final_reader, detour, required_session }
    }

    /// Returns the session in which a request to `endpoint` would run.
    fn session_at(&mut self, endpoint: Endpoint) -> SessionId {
        // A client without state that roams is meant to test one session across the nodes.
        let is_tied_to_node =
            self.handle.session_use == SessionUse::Guarantee && !self.handle.rotates_home;
        match self.connection.session(endpoint) {
            SessionKind::Numbered(session) => session,
            SessionKind::AtNode if is_tied_to_node => {
                SessionId { node: Some(endpoint.node), number: 0 }
            }
            SessionKind::AtNode | SessionKind::Portable => SessionId::default(),
        }
    }

    async fn perform_with_retries(&mut self, operation: &Operation) -> Answer {
        let endpoints = self.handle.members.client_endpoints();
        let deadline = Instant::now() + self.handle.timeout;
        let remaining = || deadline.saturating_duration_since(Instant::now());
        let nodes = highest_node_number(&endpoints);
        self.home = endpoint_or_next(&endpoints, self.home).node;
        let mut retry =
            RetryState::new(self.home(), nodes, self.handle.workload.is_read(operation))
                .retry_indeterminate_writes(self.handle.api.retries_safe())
                .rejections_per_attempt();
        if self.handle.rotates_home {
            self.home = Node(self.home.0 % nodes + 1);
        }
        self.detour = self.detour.filter(|it| it.1 > 1).map(|(node, left)| (node, left - 1));
        let mut required_session = self.required_session.take();
        // A pinned client retries at the same node after an indeterminate attempt, and changes
        // nodes only when it is redirected.
        let is_pinned = self.is_final_reader && self.handle.api.final_reads_stay_on_one_node();
        self.connection.begin();
        let answer = loop {
            let endpoint = endpoint_or_next(&endpoints, retry.node);
            retry.node = endpoint.node;
            let attempt = self.connection.send(endpoint, operation, remaining()).await;
            let before = retry.clone();
            let next = retry.after(attempt.clone(), remaining());
            if let Next::End(answer) = next {
                break answer;
            }
            // No partition remains during the final reads, so their clients may follow redirects.
            let stays = self.handle.sticky && !self.is_final_reader
                || is_pinned && matches!(attempt, Attempt::Unsure(_));
            if stays {
                retry.node = endpoint.node;
            }
            // A store that sends a client without state to another node remains responsible for
            // the session.
            if is_redirect(&attempt) && self.connection.session(endpoint) == SessionKind::AtNode {
                required_session = None;
            }
            let target = endpoint_or_next(&endpoints, retry.node);
            if required_session.is_some_and(|required| required != self.session_at(target)) {
                self.detour = Some((target.node, DETOUR_OPERATIONS));
                break end_without_retry(before, attempt);
            }
            // A redirect that the client cannot follow must not make it flood its node.
            if next == Next::AskLater || stays {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        };
        Answer { node: self.connection.responding_node().unwrap_or(answer.node), ..answer }
    }
}

/// Whether the node responded to `attempt` by sending the client to another node.
fn is_redirect(attempt: &Attempt) -> bool {
    matches!(attempt, Attempt::Elsewhere { why, .. } if why != NO_CONNECTION && why != TIMEOUT)
}

/// Returns the outcome of an operation whose last attempt is `attempt`.
fn end_without_retry(mut retry: RetryState, mut attempt: Attempt) -> Answer {
    if let Attempt::Elsewhere { leader, .. } = &mut attempt {
        // Without the hint, the outcome keeps the node's own error.
        *leader = None;
    }
    match retry.after(attempt, Duration::ZERO) {
        Next::End(answer) => answer,
        Next::Ask | Next::AskLater => unreachable!("an operation without time left ends"),
    }
}

impl<A: DatabaseApi> Client for RetryingClient<A> {
    fn home(&self) -> Node {
        self.detour.map_or(self.home, |(node, _)| node)
    }

    fn knows_node(&self) -> bool {
        self.handle.api.caller_selects_node() || self.connection.responding_node().is_some()
    }

    fn renew(&mut self, _process: u64) {}

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        Box::pin(self.perform_with_retries(operation))
    }

    fn next_session(&mut self) -> SessionId {
        // Reports name a final reader by its first process, and it keeps no position.
        if self.is_final_reader && self.handle.session_use != SessionUse::Guarantee {
            return SessionId::default();
        }
        let first = endpoint_or_next(&self.handle.members.client_endpoints(), self.home());
        let session = self.session_at(first);
        // A final reader takes no detours, because it must ask its own node about every key.
        let is_required = self.handle.session_use != SessionUse::Unused && !self.is_final_reader;
        self.required_session = is_required.then_some(session);
        session
    }

    fn take_problems(&mut self) -> Vec<ClientProblem> {
        self.connection.take_problems()
    }

    fn close(&mut self) -> BoxFuture<'_, ()> {
        self.connection.close()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::{Arc, Mutex};

    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;
    use rashomon_checker::history::Value;
    use rashomon_harness::operation::Outcome;
    use rashomon_harness::system::SystemError;

    use super::super::{Endpoints, NodeStatus, SharedMembership};
    use super::*;

    /// A store that is never asked for anything, because the tests supply the connection.
    #[derive(Clone)]
    struct Store;

    impl DatabaseApi for Store {
        fn status(&self, _: Endpoint) -> BoxFuture<'_, Option<NodeStatus>> {
            Box::pin(async { None })
        }

        fn connect(&self, _: Endpoint, _: &Endpoints) -> Result<Box<dyn Connection>, SystemError> {
            Err(SystemError::Missing("no connections".into()))
        }

        fn retries_safe(&self) -> bool {
            true
        }
    }

    /// A connection whose attempts end as `respond` says. An indeterminate one ends its session.
    struct MockConnection<F> {
        respond: F,
        /// The session number at each node, or `None` if the connection has no state.
        numbers: Option<BTreeMap<Node, u64>>,
        /// The sessions of the attempts that may have taken effect.
        used: Arc<Mutex<Vec<SessionKind>>>,
    }

    impl<F: FnMut(Node) -> Attempt + Send> Connection for MockConnection<F> {
        fn send<'a>(
            &'a mut self,
            endpoint: Endpoint,
            _: &'a Operation,
            _: Duration,
        ) -> BoxFuture<'a, Attempt> {
            let (attempt, session) = ((self.respond)(endpoint.node), self.session(endpoint));
            if matches!(attempt, Attempt::Done(_) | Attempt::Unsure(_)) {
                self.used.lock().unwrap().push(session);
            }
            if let (Attempt::Unsure(_), Some(numbers)) = (&attempt, &mut self.numbers) {
                *numbers.entry(endpoint.node).or_default() += 1;
            }
            Box::pin(async { attempt })
        }

        fn session(&mut self, Endpoint { node, .. }: Endpoint) -> SessionKind {
            self.numbers.as_mut().map_or(SessionKind::AtNode, |numbers| {
                let number = *numbers.entry(node).or_default();
                SessionKind::Numbered(SessionId { node: Some(node), number })
            })
        }
    }

    fn client(
        connection: impl Connection + 'static,
        session_use: SessionUse,
        rotates_home: bool,
    ) -> RetryingClient<Store> {
        let endpoint = |node| Endpoint { node: Node(node), address: ([127, 0, 0, 1], 0).into() };
        let handle = ClusterHandle {
            api: Store,
            members: SharedMembership::new([1, 2, 3].map(endpoint).into(), [].into()),
            leader_claims: Arc::default(),
            timeout: Duration::from_secs(600),
            workload: "register".parse().unwrap(),
            sticky: false,
            rotates_home,
            session_use,
        };
        RetryingClient::new(handle, Box::new(connection), Node(1), false)
    }

    fn elsewhere(leader: Option<u16>, why: &str) -> Attempt {
        Attempt::Elsewhere { leader: leader.map(Node), why: why.into() }
    }

    #[tokio::test]
    async fn an_operation_takes_effect_only_in_the_session_that_was_announced() {
        for (seed, session_use) in
            (0..20).zip([SessionUse::State, SessionUse::Guarantee].repeat(10))
        {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let respond = move |node: Node| match rng.random_range(0..6) {
                0 => elsewhere(Some(node.0 % 3 + 1), "not the leader"),
                1 => elsewhere(None, NO_CONNECTION),
                2 => Attempt::Unsure(TIMEOUT.into()),
                _ => Attempt::Done(Value::Nil),
            };
            let used = Arc::<Mutex<Vec<_>>>::default();
            let connection =
                MockConnection { respond, numbers: Some([].into()), used: used.clone() };
            let mut client = client(connection, session_use, seed >= 10);
            for operation in ["read x", "write x 1"].repeat(50) {
                let announced = SessionKind::Numbered(client.next_session());
                let answer = client.perform(&operation.parse().unwrap()).await;
                let used = std::mem::take(&mut *used.lock().unwrap());
                assert!(used.iter().all(|it| *it == announced), "seed {seed}: {used:?}");
                let has_failed = matches!(answer.outcome, Outcome::Fail(_));
                assert!(operation == "read x" || has_failed == used.is_empty(), "{answer:?}");
            }
        }
    }

    #[tokio::test]
    async fn a_rejected_client_continues_at_another_node_and_returns_later() {
        use SessionUse::{Guarantee, State, Unused};
        // `-` is a failed operation, and a digit is the node of a successful operation's session.
        let (detour, one_session) = ("-2222222222-2", "1111111111111");
        for (has_state, session_use, rejection, expected) in [
            (true, State, elsewhere(Some(2), "not the leader"), detour),
            (true, Guarantee, elsewhere(None, NO_CONNECTION), detour),
            (true, Unused, elsewhere(Some(2), "not the leader"), one_session),
            (false, Guarantee, elsewhere(None, NO_CONNECTION), detour),
            (false, Guarantee, elsewhere(Some(2), "307"), one_session),
            (false, State, elsewhere(Some(2), "307"), "0000000000000"),
        ] {
            let respond = move |node| match node {
                Node(1) => rejection.clone(),
                _ => Attempt::Done(Value::Nil),
            };
            let numbers = has_state.then(BTreeMap::new);
            let connection = MockConnection { respond, numbers, used: Arc::default() };
            let (mut client, mut found) = (client(connection, session_use, false), String::new());
            for _ in 0..expected.len() {
                let node = client.next_session().node.map_or(0, |node| node.0);
                match client.perform(&"write x 1".parse().unwrap()).await.outcome {
                    Outcome::Ok(_) => found += &node.to_string(),
                    _ => found.push('-'),
                }
            }
            assert_eq!(found, expected, "{has_state} {session_use:?}");
        }
    }
}
