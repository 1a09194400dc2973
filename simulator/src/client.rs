//! Simulated clients: the decisions of the live ones ([`rashomon_harness::pursuit`]), with requests and
//! answers that are values instead of HTTP.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::consistency::MISMATCH;
use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation as Wanted;
use rashomon_harness::pursuit::{Attempt, Next, Pursuit};
use rashomon_harness::run::Worker;
use rashomon_nemesis::Node;
use rashomon_stores::kv::{self, Output, Rejection, Session};
use rashomon_stores::replica::{Refusal, Request as StoreRequest, RequestId};
use rashomon_systems::builtin::request::{history_value, key, request};
use rashomon_systems::builtin::transactions;

use super::Values;
use super::scenario::NODES_MAX;
use super::world::Heard;

/// One client and the process it is now.
#[derive(Clone, Debug)]
pub(super) struct Client {
    /// The node that it stands beside.
    pub(super) site: Node,
    /// The node that the next operation is sent to first.
    pub(super) home: Node,
    /// Its process, and what that writes into the history.
    pub(super) worker: Worker,
    nodes: u16,
    sequence: u64,
    /// Counts what the client has begun: an alarm that was set for what is over does not ring.
    pub(super) age: u64,
    /// The operation under way.
    pub(super) operation: Option<Operation>,
    /// What it has seen, by key, where the store tells it.
    contexts: BTreeMap<kv::Key, kv::Context>,
    /// The name of its session.
    session: Arc<str>,
    habits: Habits,
}

/// How a client behaves.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Habits {
    /// Whether a write that is sent again in a session takes effect once.
    pub(super) retries_safe: bool,
    /// Whether each operation begins at another node than the one before.
    pub(super) roams: bool,
    /// Whether it has no session.
    pub(super) is_sessionless: bool,
    /// Whether its session outlives an operation of unknown outcome.
    pub(super) keeps_session: bool,
    pub(super) values: Values,
}

/// An operation under way.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    /// What the workload wants.
    pub(super) wanted: Wanted,
    /// The same for the store.
    pub(super) request: StoreRequest,
    /// When the client's patience ends, in nanoseconds since the run began.
    pub(super) deadline: u64,
    /// The request that it waits for, if any.
    pub(super) asked: Option<RequestId>,
    pursuit: Pursuit,
    values: Values,
    /// What its client has seen by now of the key.
    told: Option<kv::Context>,
}

impl Client {
    /// A client that asks this one of so many nodes first.
    pub(super) fn new(home: Node, nodes: u16, worker: Worker, habits: Habits) -> Self {
        let contexts = BTreeMap::new();
        Client {
            site: home,
            home,
            session: worker.process().to_string().into(),
            worker,
            nodes,
            sequence: 0,
            age: 0,
            operation: None,
            contexts,
            habits,
        }
    }

    /// Goes on as another process: the one before ended in an operation of unknown fate.
    pub(super) fn renew(&mut self) {
        if !self.habits.keeps_session {
            (self.session, self.sequence) = (self.worker.process().to_string().into(), 0);
        }
        self.contexts.clear();
    }

    /// Ends the operation under way.
    pub(super) fn finish(&mut self) -> Option<Operation> {
        let operation = self.operation.take()?;
        if self.habits.roams {
            self.home = Node(self.home.0 % self.nodes + 1);
        }
        if let Some(told) = &operation.told {
            let key = key(&operation.wanted);
            self.contexts.entry(key).or_default().merge(told);
        }
        Some(operation)
    }

    /// Begins an operation.
    pub(super) fn begin(&mut self, wanted: Wanted, deadline: u64) {
        self.sequence += 1;
        self.age += 1;
        let Habits { retries_safe, is_sessionless, values, .. } = self.habits;
        let session = Session { client: self.session.clone(), sequence: self.sequence };
        let pursuit = Pursuit::new(self.home, self.nodes, wanted.is_read());
        let pursuit = pursuit.reaching(NODES_MAX).repeating(retries_safe && !is_sessionless);
        let request = request(&wanted, (!is_sessionless).then_some(session));
        let mut request = request.expect("workloads suit the store's functions");
        values.encode(&mut request);
        if !self.contexts.is_empty()
            && let Some(context) = self.contexts.get(&key(&wanted))
        {
            request = StoreRequest::Causal { context: context.clone(), request: Box::new(request) };
        }
        let (asked, told) = (None, None);
        self.operation =
            Some(Operation { wanted, request, deadline, asked, pursuit, values, told });
    }
}

impl Operation {
    /// The node to ask.
    pub(super) fn node(&self) -> Node {
        self.pursuit.node
    }

    /// What to do after hearing of the request.
    pub(super) fn heard(&mut self, mut heard: Heard, now: u64) -> Next {
        if let Heard::Reply(Ok(output)) = &mut heard {
            self.values.decode(output);
        }
        if let Heard::Reply(Ok(Output::Causal { context, .. })) = &heard {
            self.told = Some(context.clone());
        }
        let attempt = attempt(heard, &self.wanted);
        self.after(attempt, now)
    }

    /// What to do when patience is over.
    pub(super) fn out_of_time(&mut self) -> Next {
        self.after(Attempt::Unsure("timeout".into()), self.deadline)
    }

    fn after(&mut self, attempt: Attempt, now: u64) -> Next {
        self.asked = None;
        self.pursuit.after(attempt, Duration::from_nanos(self.deadline.saturating_sub(now)))
    }
}

/// What was heard means what the same answer means over HTTP; see `rashomon_stores::node::server`.
fn attempt(heard: Heard, wanted: &Wanted) -> Attempt {
    let elsewhere = |leader, why: &str| Attempt::Elsewhere { leader, why: why.to_owned() };
    match heard {
        Heard::NoConnection => elsewhere(None, "no connection"),
        Heard::ConnectionLost => Attempt::Unsure("connection lost".into()),
        Heard::Reply(Ok(output)) => done(output, wanted),
        Heard::Reply(Err(refusal)) => match refusal {
            Refusal::NotLeader { leader } => elsewhere(leader.map(|id| Node(id.0)), "not-leader"),
            Refusal::NotMember { member } => elsewhere(member.map(|id| Node(id.0)), "not-member"),
            Refusal::Busy => elsewhere(None, "busy"),
            Refusal::NotChosen { proposed: true } => Attempt::Unsure("not-chosen".into()),
            Refusal::NotChosen { proposed: false } => elsewhere(None, "not-chosen"),
            // Answers to an operator's orders, which clients do not give.
            Refusal::Inapplicable { why } => Attempt::Refused(why),
            Refusal::Unfinished { why } => Attempt::Unsure(why),
            // A read changes nothing wherever it may have been answered.
            Refusal::LostLeadership { .. } if wanted.is_read() => {
                elsewhere(None, "lost-leadership")
            }
            Refusal::LostLeadership { .. } => Attempt::Unsure("lost-leadership".into()),
        },
    }
}

fn done(output: Output, wanted: &Wanted) -> Attempt {
    match output {
        Output::Done | Output::Cas { applied: true, .. } => Attempt::Done(wanted.value.clone()),
        Output::Value(value) => Attempt::Done(history_value(&value)),
        Output::Reads(values) => Attempt::Done(transactions::done(wanted, &values)),
        // What was written without knowing of each other is seen together.
        Output::Siblings(values) => Attempt::Done(Value::list(values.iter().map(history_value))),
        Output::Causal { output, .. } => done(*output, wanted),
        Output::Cas { applied: false, current } => Attempt::Refused(format!("{MISMATCH}{current}")),
        Output::Rejected(rejection @ Rejection::StaleSequence { .. }) => {
            Attempt::Unsure(format!("stale-sequence: {rejection}"))
        }
        Output::Rejected(rejection) => Attempt::Refused(rejection.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_harness::operation::Outcome;
    use rashomon_stores::kv::Command;
    use rashomon_stores::replica::NodeId;

    use super::*;

    fn wanted(text: &str) -> Wanted {
        text.parse().expect("an operation")
    }

    fn client() -> Client {
        let worker = Worker::new(7, 10, "register".parse().expect("a workload"));
        Client::new(Node(1), 3, worker, Habits { retries_safe: true, ..Habits::default() })
    }

    #[test]
    fn answers_mean_what_they_mean_over_http() {
        let read = |refusal| attempt(Heard::Reply(Err(refusal)), &wanted("read x"));
        let write = |refusal| attempt(Heard::Reply(Err(refusal)), &wanted("write x 5"));
        let lost = Refusal::LostLeadership { leader: None };
        assert!(matches!(read(lost.clone()), Attempt::Elsewhere { leader: None, .. }));
        assert!(matches!(write(lost), Attempt::Unsure(_)));
        let not_leader = Refusal::NotLeader { leader: Some(NodeId(3)) };
        assert!(matches!(write(not_leader), Attempt::Elsewhere { leader: Some(Node(3)), .. }));
        let mismatch = Output::Cas { applied: false, current: kv::Value::Int(4) };
        let cas = wanted("cas x 3 5");
        assert!(matches!(done(mismatch, &cas), Attempt::Refused(_)));
        let stale = Output::Rejected(Rejection::StaleSequence { last: 9 });
        assert!(matches!(done(stale, &cas), Attempt::Unsure(_)));
        let list = Output::Value(kv::Value::list([kv::Value::Int(1), kv::Value::Null]));
        let expected = Value::list([Value::Int(1), Value::Nil]);
        assert_eq!(done(list, &wanted("get x")), Attempt::Done(expected));
    }

    #[test]
    fn a_write_that_nobody_answered_is_of_unknown_fate() {
        let mut client = client();
        client.begin(wanted("write x 5"), 1_000_000_000);
        let mut write = client.operation.take().expect("it has begun");
        let Next::End(answer) = write.out_of_time() else { panic!("its time is over") };
        assert_eq!(answer.outcome, Outcome::Info("timeout".into()));
    }

    #[test]
    fn every_operation_of_a_process_has_a_number_of_its_own() {
        let mut client = client();
        let mut sessions = Vec::new();
        for ends_unknown in [false, true, false] {
            client.begin(wanted("append x 1"), 1);
            let operation = client.operation.take().expect("it has begun");
            let StoreRequest::Write(Command { session: Some(session), .. }) = operation.request
            else {
                panic!("a write has a session")
            };
            sessions.push((session.client.to_string(), session.sequence));
            if ends_unknown {
                let outcome = Outcome::Info("timeout".into());
                let mut answer = rashomon_harness::operation::Answer { outcome, node: Node(1) };
                client.worker.ends(&operation.wanted, &mut answer, "n1".into());
                client.renew();
            }
        }
        assert_eq!(sessions, [("7".into(), 1), ("7".into(), 2), ("17".into(), 1)]);
    }
}
