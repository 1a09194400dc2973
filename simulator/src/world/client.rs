//! Simulated clients. They share the retry logic of live clients ([`retry`](rashomon_harness::internal::retry)),
//! but exchange requests and responses as values instead of over HTTP.

use std::sync::Arc;
use std::time::Duration;

use rashomon_builtin::request::{key, request};
use rashomon_builtin::transactions;
use rashomon_builtin::values::history_value;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::coordinator::clients::Worker;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::retry::{Next, RetryState};
use rashomon_harness::operation::Operation;
use rashomon_nemesis::Node;
use rashomon_stores::internal::kv::context::Context;
use rashomon_stores::internal::kv::session::Session;
use rashomon_stores::kv::{self, Output, Rejection};
use rashomon_stores::replica::{Refusal, Request as StoreRequest, RequestId};
use rustc_hash::FxHashMap;

use super::outputs::Response;
use crate::scenario::NODES_MAX;
use crate::scenario::value_encoding::Values;

/// A simulated client.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    /// The node that the client is co-located with.
    pub(crate) location: Node,
    /// The node that receives the first attempt of the next operation.
    pub(crate) home: Node,
    /// Tracks the client's process ID and creates its history entries.
    pub(crate) worker: Worker,
    nodes: u16,
    sequence: u64,
    /// Counter that each of the client's timers carries. A timer with an older value is stale and
    /// is ignored.
    pub(crate) generation: u64,
    /// The pending operation.
    pub(crate) operation: Option<PendingOperation>,
    /// The causal context of each key, for stores that return one.
    contexts: FxHashMap<kv::Key, Context>,
    /// The client's session ID, which the store uses to deduplicate writes.
    session: Arc<str>,
    options: ClientOptions,
}

/// Settings of a client.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientOptions {
    /// Whether the store deduplicates a write that is retried within a session.
    pub(crate) retries_safe: bool,
    /// Whether the client moves to the next node after every operation.
    pub(crate) roams: bool,
    /// Whether the client sends its writes without a session.
    pub(crate) is_sessionless: bool,
    /// Whether the client keeps its session after an indeterminate operation.
    pub(crate) keeps_session: bool,
    /// Whether an operation fails if a node does not respond, instead of trying another node.
    pub(crate) lacks_failover: bool,
    pub(crate) values: Values,
}

/// An operation that has been invoked and has not completed.
#[derive(Clone, Debug)]
pub(crate) struct PendingOperation {
    /// The operation as the workload specified it.
    pub(crate) spec: Operation,
    /// The operation as a request to the store.
    pub(crate) request: StoreRequest,
    /// Time at which the operation times out, in nanoseconds since the start of the run.
    pub(crate) deadline: u64,
    /// The request whose response the client is waiting for, if any.
    pub(crate) awaited: Option<RequestId>,
    retry: RetryState,
    values: Values,
    /// The causal context that the store returned for the key, if any.
    returned_context: Option<Context>,
}

impl Client {
    /// Creates a client for a cluster of `nodes` nodes that contacts `home` first.
    pub(crate) fn new(home: Node, nodes: u16, worker: Worker, options: ClientOptions) -> Self {
        let contexts = FxHashMap::default();
        Client {
            location: home,
            home,
            session: worker.process().to_string().into(),
            worker,
            nodes,
            sequence: 0,
            generation: 0,
            operation: None,
            contexts,
            options,
        }
    }

    /// Resets the client's state when it gets a new process ID after an indeterminate operation.
    pub(crate) fn reset_for_new_process(&mut self) {
        if !self.options.keeps_session {
            (self.session, self.sequence) = (self.worker.process().to_string().into(), 0);
        }
        self.contexts.clear();
    }

    /// Completes the pending operation and returns it.
    pub(crate) fn finish_operation(&mut self) -> Option<PendingOperation> {
        let operation = self.operation.take()?;
        if self.options.roams {
            self.home = Node(self.home.0 % self.nodes + 1);
        }
        if let Some(returned_context) = &operation.returned_context {
            let key = key(&operation.spec);
            self.contexts.entry(key).or_default().merge(returned_context);
        }
        Some(operation)
    }

    /// Starts an operation that times out at `deadline`.
    pub(crate) fn begin_operation(&mut self, spec: Operation, deadline: u64) {
        self.sequence += 1;
        self.generation += 1;
        let ClientOptions { retries_safe, is_sessionless, values, .. } = self.options;
        let session = Session { client: self.session.clone(), sequence: self.sequence };
        let retry = RetryState::new(self.home, self.nodes, spec.is_read());
        let retry = retry
            .with_max_node(NODES_MAX)
            .with_failover(!self.options.lacks_failover)
            .retry_indeterminate_writes(retries_safe && !is_sessionless);
        let request = request(&spec, (!is_sessionless).then_some(session));
        let mut request = request.expect("the store supports the workload's operations");
        values.encode(&mut request);
        if !self.contexts.is_empty()
            && let Some(context) = self.contexts.get(&key(&spec))
        {
            request = StoreRequest::Causal { context: context.clone(), request: Box::new(request) };
        }
        let (awaited, returned_context) = (None, None);
        self.operation = Some(PendingOperation {
            spec,
            request,
            deadline,
            awaited,
            retry,
            values,
            returned_context,
        });
    }
}

impl PendingOperation {
    /// Returns the node to send the next attempt to.
    pub(crate) fn node(&self) -> Node {
        self.retry.node
    }

    /// Handles the response to the current attempt and returns the next action.
    pub(crate) fn on_response(&mut self, mut response: Response, now: u64) -> Next {
        if let Response::Reply(Ok(output)) = &mut response {
            self.values.decode(output);
        }
        if let Response::Reply(Ok(Output::Causal { context, .. })) = &response {
            self.returned_context = Some(context.clone());
        }
        let attempt = classify_response(response, &self.spec);
        self.next_retry_action(attempt, now)
    }

    /// Handles the operation's timeout and returns the next action.
    pub(crate) fn on_timeout(&mut self) -> Next {
        self.next_retry_action(Attempt::Unsure("timeout".into()), self.deadline)
    }

    fn next_retry_action(&mut self, attempt: Attempt, now: u64) -> Next {
        self.awaited = None;
        self.retry.after(attempt, Duration::from_nanos(self.deadline.saturating_sub(now)))
    }
}

/// Classifies a response in the same way as a live client classifies the equivalent HTTP response;
/// see `rashomon_stores::node::server`.
fn classify_response(response: Response, spec: &Operation) -> Attempt {
    let elsewhere = |leader, why: &str| Attempt::Elsewhere { leader, why: why.to_owned() };
    match response {
        Response::NoConnection => elsewhere(None, ErrorCode::NoConnection.as_str()),
        Response::ConnectionLost => Attempt::Unsure("connection lost".into()),
        Response::Reply(Ok(output)) => classify_output(output, spec),
        Response::Reply(Err(refusal)) => match refusal {
            Refusal::NotLeader { leader } => elsewhere(leader.map(|id| Node(id.0)), "not-leader"),
            Refusal::NotMember { member } => elsewhere(member.map(|id| Node(id.0)), "not-member"),
            Refusal::Busy => elsewhere(None, "busy"),
            Refusal::NotChosen { proposed: true } => Attempt::Unsure("not-chosen".into()),
            Refusal::NotChosen { proposed: false } => elsewhere(None, "not-chosen"),
            // These errors are responses to admin requests, which clients do not send.
            Refusal::Inapplicable { why } => Attempt::Refused(why),
            Refusal::Unfinished { why } => Attempt::Unsure(why),
            // A read has no side effects, so it is safe to retry on another node.
            Refusal::LostLeadership { .. } if spec.is_read() => elsewhere(None, "lost-leadership"),
            Refusal::LostLeadership { .. } => Attempt::Unsure("lost-leadership".into()),
        },
    }
}

fn classify_output(output: Output, spec: &Operation) -> Attempt {
    match output {
        Output::Done | Output::Cas { applied: true, .. } => Attempt::Done(spec.value.clone()),
        Output::Value(value) => Attempt::Done(history_value(&value)),
        Output::Reads(values) => Attempt::Done(transactions::result_value(spec, &values)),
        // Concurrently written values are returned together, as siblings.
        Output::Siblings(values) => Attempt::Done(Value::list(values.iter().map(history_value))),
        Output::Causal { output, .. } => classify_output(*output, spec),
        Output::Cas { applied: false, current } => {
            Attempt::Mismatch { found: Some(history_value(&current)) }
        }
        Output::Rejected(rejection @ Rejection::StaleSequence { .. }) => {
            Attempt::Unsure(format!("stale-sequence: {rejection}"))
        }
        Output::Rejected(rejection) => Attempt::Refused(rejection.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::coordinator::clients::Worker;
    use rashomon_harness::operation::Outcome;
    use rashomon_nemesis::Node;
    use rashomon_stores::kv::Command;
    use rashomon_stores::replica::NodeId;

    use super::*;

    fn parse(text: &str) -> Operation {
        text.parse().expect("an operation")
    }

    fn client() -> Client {
        let worker = Worker::new(7, 10, "register".parse().expect("a workload"));
        Client::new(
            Node(1),
            3,
            worker,
            ClientOptions { retries_safe: true, ..ClientOptions::default() },
        )
    }

    #[test]
    fn responses_are_classified_as_over_http() {
        let read = |refusal| classify_response(Response::Reply(Err(refusal)), &parse("read x"));
        let write = |refusal| classify_response(Response::Reply(Err(refusal)), &parse("write x 5"));
        let lost = Refusal::LostLeadership { leader: None };
        assert!(matches!(read(lost.clone()), Attempt::Elsewhere { leader: None, .. }));
        assert!(matches!(write(lost), Attempt::Unsure(_)));
        let not_leader = Refusal::NotLeader { leader: Some(NodeId(3)) };
        assert!(matches!(write(not_leader), Attempt::Elsewhere { leader: Some(Node(3)), .. }));
        let mismatch = Output::Cas { applied: false, current: kv::Value::Int(4) };
        let cas = parse("cas x 3 5");
        assert_eq!(
            classify_output(mismatch, &cas),
            Attempt::Mismatch { found: Some(Value::Int(4)) }
        );
        let stale = Output::Rejected(Rejection::StaleSequence { last: 9 });
        assert!(matches!(classify_output(stale, &cas), Attempt::Unsure(_)));
        let list = Output::Value(kv::Value::list([kv::Value::Int(1), kv::Value::Null]));
        let expected = Value::list([Value::Int(1), Value::Nil]);
        assert_eq!(classify_output(list, &parse("get x")), Attempt::Done(expected));
    }

    #[test]
    fn timed_out_write_is_indeterminate() {
        let mut client = client();
        client.begin_operation(parse("write x 5"), 1_000_000_000);
        let mut write = client.operation.take().expect("an operation is pending");
        let Next::End(answer) = write.on_timeout() else { panic!("a timeout ends the operation") };
        assert_eq!(answer.outcome, Outcome::Info("timeout".into()));
    }

    #[test]
    fn sequence_numbers_increase_and_restart_with_a_new_process() {
        let mut client = client();
        let mut sessions = Vec::new();
        for is_indeterminate in [false, true, false] {
            client.begin_operation(parse("append x 1"), 1);
            let operation = client.operation.take().expect("an operation is pending");
            let StoreRequest::Write(Command { session: Some(session), .. }) = operation.request
            else {
                panic!("a write has a session")
            };
            sessions.push((session.client.to_string(), session.sequence));
            if is_indeterminate {
                let outcome = Outcome::Info("timeout".into());
                let mut answer = rashomon_harness::operation::Answer { outcome, node: Node(1) };
                client.worker.ends(&operation.spec, &mut answer, "n1".into());
                client.reset_for_new_process();
            }
        }
        assert_eq!(sessions, [("7".into(), 1), ("7".into(), 2), ("17".into(), 1)]);
    }
}
