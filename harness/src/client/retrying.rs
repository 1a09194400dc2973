//! A client that retries operations at other nodes, and keeps its sessions apart.
//!
//! The history shows each session as a separate process. If the verdict depends on sessions, an
//! operation must therefore complete in the session in which it was invoked. Instead of being
//! retried in another session, it ends, and the client's next operations go to the other node.

use std::time::Duration;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::transactions::level::Order;
use rashomon_nemesis::Node;
use tokio::time::Instant;

use super::connection::{Connection, SessionKind};
use super::{
    ClusterHandle, Endpoint, Endpoints, endpoint_or_next, highest_node_number, unchecked_refusal,
};
use crate::operation::error_code::ErrorCode;
use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::retry::{Attempt, Next, RETRY_DELAY, RetryState};
use crate::system::client_state::ClientProblem;
use crate::system::client_state::ProblemEffect;
use crate::system::client_state::ProblemKind;
use crate::system::client_state::SessionId;
use crate::system::{BoxFuture, Client};

/// Number of operations that a client sends to another node before it tries its own node again.
const DETOUR_OPERATIONS: u32 = 10;
/// The limit up to which a final reader doubles its timeout.
const FINAL_READ_TIMEOUT_MAX: Duration = Duration::from_secs(8);
/// The shortest delay before a retry.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(2);

/// The way in which a run's verdict depends on which operations share a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionUse {
    /// The verdict does not depend on sessions, so a client keeps its process.
    Unused,
    /// The workload relies on a position in a log, which a session keeps.
    Position,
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
        if plan.workload.model == "log" {
            SessionUse::Position
        } else if !claimed.others.iter().all(|guarantee| sessionless.contains(guarantee))
            || claimed.isolation.is_some_and(|level| level.order == Order::Session)
        {
            SessionUse::Guarantee
        } else {
            SessionUse::Unused
        }
    }
}

/// A client that retries an operation at other nodes until it has an outcome or times out.
pub(super) struct RetryingClient {
    handle: ClusterHandle,
    connection: Box<dyn Connection>,
    home: Node,
    is_final_reader: bool,
    fails_over: bool,
    /// The node that replaces `home`, and the number of operations for which it does.
    detour: Option<(Node, u32)>,
    /// The session that the next operation must not leave.
    required_session: Option<SessionId>,
    /// The session of the last operation, unless that was indeterminate.
    last_session: Option<SessionId>,
    problems: Vec<ClientProblem>,
    /// The time from which an operation starts a race in the background.
    #[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux has races"))]
    next_race: Option<Instant>,
}

impl RetryingClient {
    pub(super) fn new(
        handle: ClusterHandle,
        connection: Box<dyn Connection>,
        home: Node,
        is_final_reader: bool,
    ) -> Self {
        if !is_final_reader {
            handle.members.add_client(home);
        }
        RetryingClient {
            handle,
            connection,
            home,
            is_final_reader,
            fails_over: true,
            detour: None,
            required_session: None,
            last_session: None,
            problems: Vec::new(),
            next_race: None,
        }
    }

    /// Sets whether this client starts the cluster's races, which therefore end with the workload.
    pub(super) fn starting_races(self, starts_races: bool) -> Self {
        RetryingClient { next_race: starts_races.then(Instant::now), ..self }
    }

    /// Replaces a home that is not among `endpoints`. If the workload's clients all moved to the next node,
    /// they would end up at one, and stop together when that is cut off.
    fn update_home(&mut self, endpoints: &Endpoints) {
        let next = endpoint_or_next(endpoints, self.home).node;
        let is_spread = next != self.home && !self.is_final_reader && !self.handle.rotates_home;
        let chosen = if is_spread { self.handle.members.choose_home(endpoints) } else { None };
        self.home = chosen.unwrap_or(next);
    }

    /// Returns the session in which a request to `endpoint` would run.
    fn session_at(&mut self, endpoint: Endpoint) -> SessionId {
        use SessionKind::{AtNode, Numbered, Portable, Program};
        use SessionUse::{Guarantee, Position, Unused};
        match (self.handle.session_use, self.connection.session(endpoint)) {
            (Unused, _) | (_, Portable) | (Position, AtNode) => SessionId::default(),
            (Position, Program { position, .. }) => position,
            (Guarantee, Program { position, restarts }) => {
                let node = position.node.filter(|_| !self.handle.rotates_home);
                SessionId { node, number: restarts }
            }
            // A client that roams is meant to test one session across the nodes.
            (Guarantee, _) if self.handle.rotates_home => SessionId::default(),
            (Guarantee, AtNode) => SessionId { node: Some(endpoint.node), number: 0 },
            (_, Numbered(session)) => session,
        }
    }

    /// Whether a store that sends the client from `endpoint` to another node remains responsible for
    /// the session. It does unless the client is known to leave some state behind.
    fn session_follows_redirects(&mut self, endpoint: Endpoint) -> bool {
        match self.connection.session(endpoint) {
            SessionKind::AtNode => true,
            SessionKind::Program { .. } => self.handle.session_use == SessionUse::Guarantee,
            SessionKind::Portable | SessionKind::Numbered(_) => false,
        }
    }

    /// Returns the warning that a change of session leaves something untested.
    fn session_change(&self) -> ClientProblem {
        let detail = match self.handle.session_use {
            SessionUse::Position => "the order of fetches was not tested across sessions",
            _ => "session guarantees were not tested across sessions",
        };
        let kind = ProblemKind::ChangedSession;
        ClientProblem { kind, detail: detail.into(), effect: ProblemEffect::Harmless }
    }

    async fn perform_with_retries(&mut self, operation: &Operation) -> Answer {
        let endpoints = self.handle.members.client_endpoints();
        let began = Instant::now();
        let deadline = began + self.handle.timeout;
        let remaining = || deadline.saturating_duration_since(Instant::now());
        let nodes = highest_node_number(&endpoints);
        self.update_home(&endpoints);
        let mut retry =
            RetryState::new(self.home(), nodes, self.handle.workload.is_read(operation))
                .retry_indeterminate_writes(self.handle.api.retries_safe())
                .with_failover(self.fails_over)
                .rejections_per_attempt();
        if self.handle.rotates_home {
            self.home = Node(self.home.0 % nodes + 1);
        }
        self.detour = self.detour.filter(|it| it.1 > 1).map(|(node, left)| (node, left - 1));
        let mut required_session = self.required_session.take();
        // A pinned client retries at the same node after an indeterminate attempt, and changes
        // nodes only when it is redirected.
        let is_pinned = self.is_final_reader && self.handle.api.final_reads_stay_on_one_node();
        #[cfg(target_os = "linux")]
        if self.next_race.is_some_and(|due| due <= Instant::now()) {
            self.next_race = self.handle.start_race();
        }
        self.connection.begin();
        let mut node_error = None;
        let answer = loop {
            let endpoint = endpoint_or_next(&endpoints, retry.node);
            retry.node = endpoint.node;
            let mut attempt = self.connection.send(endpoint, operation, remaining()).await;
            if attempt == (Attempt::Mismatch { found: None })
                && self.connection.compares_versions()
                && !self.handle.has_unique_values
            {
                attempt = unchecked_refusal();
            }
            let takes_detours = !self.handle.sticky && self.fails_over;
            if let Some(node) = self.connection.take_redirect().filter(|_| takes_detours) {
                self.detour = Some((node, DETOUR_OPERATIONS));
            }
            let before = retry.clone();
            let next = retry.after(attempt.clone(), remaining());
            if let Attempt::Unsure(why) = &attempt
                && !ErrorCode::Timeout.matches(why)
            {
                node_error = Some(why.clone());
            }
            if let Next::End(mut answer) = next {
                // The leader's error says more than a follower's redirect.
                if let (Outcome::Fail(why), Some(error)) = (&mut answer.outcome, node_error)
                    && is_redirect(&attempt)
                {
                    *why = error;
                }
                break answer;
            }
            // The final readers and the probe need an answer for each node, so they follow redirects.
            let stays = self.handle.sticky && !self.is_final_reader
                || is_pinned && matches!(attempt, Attempt::Unsure(_));
            if stays {
                retry.node = endpoint.node;
            }
            let is_own_choice = matches!(
                &attempt,
                Attempt::Elsewhere { why, .. } if matches!(ErrorCode::of(why), Some(ErrorCode::NodeDown | ErrorCode::NoVersion))
            );
            if is_redirect(&attempt) && !is_own_choice && self.session_follows_redirects(endpoint) {
                required_session = None;
            }
            let target = endpoint_or_next(&endpoints, retry.node);
            if required_session.is_some_and(|required| required != self.session_at(target)) {
                self.detour = Some((target.node, DETOUR_OPERATIONS));
                break end_without_retry(before, attempt);
            }
            // A redirect that the client cannot follow must not make it flood its node.
            if next == Next::AskLater || stays {
                // A restarted node is often back within milliseconds, but an election is not over.
                let may_await_election = is_redirect(&attempt) && nodes > 1;
                let shortest = if may_await_election { RETRY_DELAY } else { RETRY_DELAY_MIN };
                tokio::time::sleep((began.elapsed() / 4).clamp(shortest, RETRY_DELAY)).await;
            }
        };
        // Reading all of a key's data can take a healthy store longer than any operation of the
        // workload. That is no failure to recover.
        let is_late = remaining() < self.handle.timeout / 2;
        let is_patient = self.is_final_reader && self.fails_over;
        if is_patient && is_late && !matches!(answer.outcome, Outcome::Ok(_)) {
            let timeout = &mut self.handle.timeout;
            *timeout = (2 * *timeout).min(FINAL_READ_TIMEOUT_MAX).max(*timeout);
        }
        Answer { node: self.connection.responding_node().unwrap_or(answer.node), ..answer }
    }
}

/// Whether the node responded to `attempt` by sending the client to another node.
fn is_redirect(attempt: &Attempt) -> bool {
    let Attempt::Elsewhere { why, .. } = attempt else { return false };
    !matches!(ErrorCode::of(why), Some(ErrorCode::NoConnection | ErrorCode::Timeout))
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

impl Client for RetryingClient {
    fn disable_failover(&mut self) {
        self.fails_over = false;
        // A roaming client changes nodes without any failure.
        self.handle.rotates_home = false;
    }

    fn home(&self) -> Node {
        self.detour.map_or(self.home, |(node, _)| node)
    }

    fn knows_node(&self) -> bool {
        self.handle.api.caller_selects_node() || self.connection.responding_node().is_some()
    }

    fn renew(&mut self, _process: u64) {
        self.last_session = None;
    }

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        Box::pin(self.perform_with_retries(operation))
    }

    fn next_session(&mut self) -> SessionId {
        // Reports name a final reader by its first process, and it keeps no position.
        if self.is_final_reader && self.handle.session_use != SessionUse::Guarantee {
            return SessionId::default();
        }
        let endpoints = self.handle.members.client_endpoints();
        self.update_home(&endpoints);
        let first = endpoint_or_next(&endpoints, self.home());
        let session = self.session_at(first);
        // A final reader takes no detours, because it must ask its own node about every key.
        let is_required = self.handle.session_use != SessionUse::Unused && !self.is_final_reader;
        self.required_session = is_required.then_some(session);
        if self.last_session.replace(session).is_some_and(|last| last != session) {
            self.problems.push(self.session_change());
        }
        session
    }

    fn smoke_test_response(&mut self) -> Option<String> {
        self.connection.smoke_test_response()
    }

    fn take_problems(&mut self) -> Vec<ClientProblem> {
        self.problems.extend(self.connection.take_problems());
        std::mem::take(&mut self.problems)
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
    use rashomon_nemesis::Node;

    use super::super::{DatabaseApi, SharedMembership};
    use super::*;
    use crate::client::connection::SessionKind;
    use crate::client::status::{NotServing, StatusResult};
    use crate::system::SystemError;

    /// A store that is never asked for anything, because the tests supply the connection.
    struct Store;

    impl DatabaseApi for Store {
        fn status(&self, _: Endpoint) -> BoxFuture<'_, StatusResult> {
            Box::pin(async { Err(NotServing::silent("unused")) })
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

    fn endpoint(node: u16) -> Endpoint {
        Endpoint { node: Node(node), address: ([127, 0, 0, 1], 0).into() }
    }

    fn handle(session_use: SessionUse, rotates_home: bool) -> ClusterHandle {
        ClusterHandle {
            api: Arc::new(Store),
            members: SharedMembership::new([1, 2, 3].map(endpoint).into(), [].into()),
            leader_claims: Arc::default(),
            timeout: Duration::from_secs(600),
            final_read_timeout: Duration::from_secs(600),
            workload: "register".parse().unwrap(),
            sticky: false,
            rotates_home,
            session_use,
            has_unique_values: false,
        }
    }

    fn client(
        connection: impl Connection + 'static,
        session_use: SessionUse,
        rotates_home: bool,
    ) -> RetryingClient {
        RetryingClient::new(handle(session_use, rotates_home), Box::new(connection), Node(1), false)
    }

    /// If all clients had one node, cutting that off would stop the workload.
    #[tokio::test]
    async fn clients_stay_spread_over_the_nodes_however_those_are_replaced() {
        for seed in 0..20 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let handle = handle(SessionUse::Unused, false);
            let new_client = |home| {
                let respond = |_| Attempt::Done(Value::Nil);
                let connection = MockConnection { respond, numbers: None, used: Arc::default() };
                RetryingClient::new(handle.clone(), Box::new(connection), Node(home), false)
            };
            let mut clients = [1, 2, 3, 1, 2].map(new_client);
            for added in 4..14 {
                let removed = handle.members.current()[rng.random_range(0..3)].node;
                handle.members.add_joining(endpoint(added));
                handle.members.mark_joined(Node(added));
                handle.members.remove_node(removed);
                let mut counts = BTreeMap::<Node, usize>::new();
                for client in &mut clients {
                    let before = client.home();
                    let node = client.perform(&"read x".parse().unwrap()).await.node;
                    assert!(node == before || before == removed, "seed {seed}");
                    *counts.entry(node).or_default() += 1;
                }
                assert_eq!(counts.len(), 3, "seed {seed}: {counts:?}");
            }
        }
    }

    fn elsewhere(leader: Option<u16>, why: &str) -> Attempt {
        Attempt::Elsewhere { leader: leader.map(Node), why: why.into() }
    }

    #[tokio::test]
    async fn an_operation_takes_effect_only_in_the_session_that_was_announced() {
        for (seed, session_use) in
            (0..20).zip([SessionUse::Position, SessionUse::Guarantee].repeat(10))
        {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let respond = move |node: Node| match rng.random_range(0..6) {
                0 => elsewhere(Some(node.0 % 3 + 1), "not the leader"),
                1 => elsewhere(None, ErrorCode::NoConnection.as_str()),
                2 => Attempt::Unsure(ErrorCode::Timeout.into()),
                _ => Attempt::Done(Value::Nil),
            };
            let used = Arc::<Mutex<Vec<_>>>::default();
            let connection =
                MockConnection { respond, numbers: Some([].into()), used: used.clone() };
            let mut client = client(connection, session_use, seed >= 10 && seed % 2 == 0);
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

    /// A connection that compares versions, and always reports this mismatch.
    struct VersionedConnection(Attempt);

    impl Connection for VersionedConnection {
        fn send<'a>(
            &'a mut self,
            _: Endpoint,
            _: &'a Operation,
            _: Duration,
        ) -> BoxFuture<'a, Attempt> {
            Box::pin(async { self.0.clone() })
        }

        fn compares_versions(&mut self) -> bool {
            true
        }
    }

    #[tokio::test]
    async fn a_mismatch_of_versions_is_checked_only_if_values_are_unique() {
        for (found, has_unique_values, is_checked) in
            [(None, true, true), (None, false, false), (Some(Value::Int(3)), false, true)]
        {
            let connection = VersionedConnection(Attempt::Mismatch { found });
            let mut client = client(connection, SessionUse::Unused, false);
            client.handle.has_unique_values = has_unique_values;
            let outcome = client.perform(&"cas x 1 2".parse().unwrap()).await.outcome;
            assert_eq!(matches!(outcome, Outcome::Mismatch { .. }), is_checked, "{outcome:?}");
        }
    }

    /// A connection whose attempts time out unless they are allowed this much time.
    struct SlowConnection(Duration);

    impl Connection for SlowConnection {
        fn send<'a>(
            &'a mut self,
            _: Endpoint,
            _: &'a Operation,
            allowed: Duration,
        ) -> BoxFuture<'a, Attempt> {
            Box::pin(async move {
                if allowed >= self.0 {
                    return Attempt::Done(Value::Nil);
                }
                tokio::time::sleep(allowed).await;
                Attempt::Unsure(ErrorCode::Timeout.into())
            })
        }
    }

    #[tokio::test]
    async fn only_a_final_reader_allows_more_time_after_a_timeout() {
        for is_final_reader in [false, true] {
            let connection = SlowConnection(Duration::from_millis(30));
            let mut client = client(connection, SessionUse::Unused, false);
            client.is_final_reader = is_final_reader;
            client.handle.timeout = Duration::from_millis(10);
            let mut has_succeeded = Vec::new();
            for _ in 0..10 {
                let answer = client.perform(&"read x".parse().unwrap()).await;
                has_succeeded.push(matches!(answer.outcome, Outcome::Ok(_)));
            }
            assert_eq!(has_succeeded[..2], [false; 2]);
            assert_eq!(has_succeeded.contains(&true), is_final_reader);
        }
    }

    #[tokio::test]
    async fn a_rejected_client_continues_at_another_node_and_returns_later() {
        use SessionUse::{Guarantee, Position, Unused};
        // `-` is a failed operation, and a digit is the node of a successful operation's session.
        let (detour, one_session) = ("-2222222222-2", "1111111111111");
        for (has_state, session_use, rejection, expected) in [
            (true, Position, elsewhere(Some(2), "not the leader"), detour),
            (true, Guarantee, elsewhere(None, ErrorCode::NoConnection.as_str()), detour),
            (true, Unused, elsewhere(Some(2), "not the leader"), "0000000000000"),
            (false, Guarantee, elsewhere(None, ErrorCode::NoConnection.as_str()), detour),
            (false, Guarantee, elsewhere(Some(2), "307"), one_session),
            (false, Position, elsewhere(Some(2), "307"), "0000000000000"),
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

    /// A connection that has a session of the given kind at each node. Node 1 gives the error.
    struct Follower(fn(SessionId) -> SessionKind, &'static str);

    impl Connection for Follower {
        fn send<'a>(
            &'a mut self,
            endpoint: Endpoint,
            _: &'a Operation,
            _: Duration,
        ) -> BoxFuture<'a, Attempt> {
            Box::pin(async move {
                match endpoint.node {
                    Node(1) => elsewhere(Some(2), self.1),
                    _ => Attempt::Done(Value::Nil),
                }
            })
        }

        fn session(&mut self, Endpoint { node, .. }: Endpoint) -> SessionKind {
            self.0(SessionId { node: Some(node), number: 0 })
        }
    }

    #[tokio::test]
    async fn a_client_that_cannot_reach_its_node_starts_a_new_session() {
        let program: fn(_) -> _ = |position| SessionKind::Program { position, restarts: 0 };
        for kind in [program, SessionKind::Numbered, |_| SessionKind::AtNode] {
            for error in [
                ErrorCode::NoConnection.as_str(),
                "no connection: the handshake failed",
                ErrorCode::Timeout.as_str(),
                ErrorCode::NodeDown.as_str(),
                ErrorCode::NoVersion.as_str(),
            ] {
                let mut client = client(Follower(kind, error), SessionUse::Guarantee, false);
                let first = client.next_session();
                let answer = client.perform(&"read x".parse().unwrap()).await;
                assert!(matches!(answer.outcome, Outcome::Fail(_)), "{:?} {error}", kind(first));
                assert_ne!(client.next_session(), first, "{:?} {error}", kind(first));
            }
        }
    }

    #[tokio::test]
    async fn sessions_are_split_only_where_needed_and_with_a_warning() {
        use SessionUse::{Guarantee, Position, Unused};
        let program: fn(_) -> _ = |position| SessionKind::Program { position, restarts: 0 };
        // Whether the client changes its session, without and with `--roam`.
        for (kind, session_use, is_split) in [
            (program, Unused, [false, false]),
            (program, Guarantee, [false, false]),
            (program, Position, [true, true]),
            (SessionKind::Numbered, Unused, [false, false]),
            (SessionKind::Numbered, Guarantee, [true, false]),
            (|_| SessionKind::AtNode, Guarantee, [false, false]),
        ] {
            for (roams, is_split) in [false, true].into_iter().zip(is_split) {
                let mut client = client(Follower(kind, "not the leader"), session_use, roams);
                let first = client.next_session();
                client.perform(&"write x 1".parse().unwrap()).await;
                let found = (client.next_session() != first, !client.take_problems().is_empty());
                assert_eq!(found, (is_split, is_split), "{:?} {session_use:?}", kind(first));
            }
        }
    }
}
