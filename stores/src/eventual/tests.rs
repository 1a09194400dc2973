//! Tests of sessions, on three nodes whose messages the test delivers or drops.

use std::collections::VecDeque;

use super::*;
use crate::kv::context::Context;
use crate::kv::{Command, Op, Output};
use crate::replica::{Effect, Refusal, Reply, Request, RequestId};

struct Cluster {
    nodes: Vec<Eventual>,
    now: Time,
    messages: VecDeque<(NodeId, NodeId, Message)>,
    replies: Vec<Reply>,
}

impl Cluster {
    fn new(settings: &str) -> Cluster {
        let members: Vec<NodeId> = (1..=3).map(NodeId).collect();
        let start = |&id: &NodeId| {
            let setup = Setup { id, members: members.clone(), seed: id.0.into() };
            let options = Options { settings: settings.parse().unwrap(), ..Options::default() };
            Eventual::recover(setup, options, Vec::new(), Time::ZERO, &mut Effects::default())
                .unwrap()
        };
        let nodes = members.iter().map(start).collect();
        Cluster { nodes, now: Time::ZERO, messages: VecDeque::new(), replies: Vec::new() }
    }

    fn step(&mut self, node: NodeId, input: Input<Eventual>) {
        let mut out = Effects::default();
        self.nodes[usize::from(node.0) - 1].step(self.now, input, &mut out);
        for effect in out.drain() {
            match effect {
                Effect::Send { to, message, .. } => self.messages.push_back((node, to, message)),
                Effect::Reply { reply, .. } => self.replies.push(reply),
                _ => {}
            }
        }
    }

    /// Delivers the messages that are `kept`, and their responses, and drops the others.
    fn deliver(&mut self, kept: impl Fn(NodeId, &Body) -> bool) {
        while let Some((from, to, message)) = self.messages.pop_front() {
            if kept(to, &message.body) {
                self.step(to, Input::Message { from, message });
            }
        }
    }

    fn send(&mut self, node: u16, context: &Context, request: Request) {
        let request = Request::Causal { context: context.clone(), request: Box::new(request) };
        self.now += Duration::from_millis(1);
        self.step(NodeId(node), Input::Request { id: RequestId(1), request });
    }

    /// Performs a request for the client with `context`. The node `cut_off` gets no messages.
    fn perform(
        &mut self,
        node: u16,
        cut_off: Option<u16>,
        context: &mut Context,
        request: Request,
    ) -> Output {
        self.send(node, context, request);
        self.deliver(|to, _| Some(to.0) != cut_off);
        match &std::mem::take(&mut self.replies)[..] {
            [Ok(Output::Causal { context: returned, output })] => {
                context.merge(returned);
                (**output).clone()
            }
            other => panic!("expected one successful reply: {other:?}"),
        }
    }
}

fn write(op: Op) -> Request {
    Request::Write(Command { session: None, op })
}

fn put(value: i64) -> Request {
    write(Op::Put { key: "x".into(), value: Value::Int(value) })
}

fn cas(expected: i64, new: i64) -> Request {
    write(Op::Cas { key: "x".into(), expected: Value::Int(expected), new: Value::Int(new) })
}

#[test]
fn a_write_follows_a_compare_and_set_that_its_node_has_missed() {
    let delete = write(Op::Delete { key: "x".into() });
    let cases = [
        (put(3), Value::Int(3)),
        (delete, Value::Null),
        (cas(2, 3), Value::Int(3)),
        (cas(1, 3), Value::Int(2)),
    ];
    for settings in ["sessions", "sessions,w=2", "siblings,sessions", "siblings,sessions,w=2"] {
        for (request, expected) in &cases {
            let mut cluster = Cluster::new(settings);
            cluster.perform(1, None, &mut Context::default(), put(1));
            // This client has not read the value that it replaces.
            let mut context = Context::default();
            cluster.perform(1, Some(2), &mut context, cas(1, 2));
            cluster.perform(2, None, &mut context, request.clone());
            let read = cluster.perform(2, None, &mut context, Request::Read("x".into()));
            assert_eq!(read, Output::Value(expected.clone()), "{settings}: {request:?}");
        }
    }
}

#[test]
fn a_write_that_its_timestamp_orders_needs_no_other_node() {
    let (mut cluster, mut context) = (Cluster::new("sessions"), Context::default());
    cluster.perform(1, Some(2), &mut context, put(1));
    assert_eq!(cluster.perform(2, Some(2), &mut context, put(2)), Output::Done);
}

#[test]
fn catching_up_counts_towards_the_timeout_of_a_write() {
    let (mut cluster, mut context) = (Cluster::new("sessions,w=2"), Context::default());
    let patience = Options::default().patience;
    cluster.perform(1, Some(2), &mut context, put(1));
    cluster.send(2, &context, cas(1, 2));
    cluster.now += patience / 2;
    cluster.deliver(|_, body| !matches!(body, Body::Store { .. }));
    assert_eq!(cluster.nodes[1].object(&"x".into()).value(), Output::Value(Value::Int(2)));
    assert_eq!(cluster.replies, []);
    cluster.now += patience / 2;
    cluster.step(NodeId(2), Input::Timer(Timer::Look));
    assert!(matches!(cluster.replies[..], [Err(Refusal::Unfinished { .. })]));
}
