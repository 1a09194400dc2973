//! Tests that membership and leadership requests are retried until they succeed or time out.

use rashomon_nemesis::Node;

use super::*;
use crate::coordinator::tests::driver::drive;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::system::membership::{Reply, Task};

/// A cluster that responds to membership requests with these replies in order, repeating the last
/// one.
struct ScriptedReplies(Vec<Option<Reply>>);

impl ClusterBehaviour for ScriptedReplies {
    fn order(&mut self, _: u64, _: Node, _: Task) -> Option<(u64, Reply)> {
        let reply = if self.0.len() > 1 { self.0.remove(0) } else { self.0[0] };
        reply.map(|reply| (MS, reply))
    }
}

fn long_plan(schedule: &str) -> Plan {
    Plan { time_limit_s: 10.0, ..plan(schedule) }
}

#[test]
fn a_request_is_retried_until_it_succeeds() {
    let elsewhere = Some(Reply::Elsewhere(Some(Node(2))));
    let answers =
        [None, None, elsewhere, Some(Reply::Unknown), Some(Reply::Unfinished), Some(Reply::Done)];
    let run = drive(&long_plan("at 1s add"), &profile(), &mut ScriptedReplies(answers.into()));
    let attempts = run.orders.iter().take_while(|(at, ..)| *at < 10_000 * MS);
    let attempts: Vec<(u64, u16)> = attempts
        .map(|(at, node, task)| {
            assert_eq!(*task, Task::Add(Node(4)));
            (at / MS, node.0)
        })
        .collect();
    // Each attempt includes a leader query and a response, which take a millisecond each.
    let times = [(1_003, 1), (2_004, 1), (3_005, 1), (3_022, 2), (3_039, 1), (3_056, 1)];
    assert_eq!(attempts, times, "retries follow a timeout by 1 s and a rejection by 15 ms");
    let [add] = &run.faults()[..] else { panic!("{:?}", run.faults()) };
    assert_eq!((add.took_effect, &*add.observed), (true, "1 of 1 orders carried out"));
    assert_eq!(add.to_ns, Some(3_057 * MS));
    assert!(run.messages.contains(&"add n4: done".into()), "{:?}", run.messages);
    assert_eq!(run.counts[0], ("servers added", 1));
}

/// A cluster that gives this reply to every membership or leadership request until the workload
/// ends, and accepts them afterwards.
struct RejectsDuringWorkload(Option<Reply>);

impl ClusterBehaviour for RejectsDuringWorkload {
    fn order(&mut self, now: u64, _: Node, _: Task) -> Option<(u64, Reply)> {
        let reply = if now < 10_000 * MS { self.0 } else { Some(Reply::Done) };
        reply.map(|reply| (MS, reply))
    }
}

#[test]
fn a_request_is_abandoned_after_six_seconds() {
    for reply in [None, Some(Reply::Unknown), Some(Reply::Elsewhere(None))] {
        let run = drive(
            &Plan { nodes: 5, ..long_plan("at 1s remove n2") },
            &profile(),
            &mut RejectsDuringWorkload(reply),
        );
        let [removal] = &run.faults()[..] else { panic!("{:?}", run.faults()) };
        assert_eq!((removal.took_effect, &*removal.observed), (false, "0 of 1 orders carried out"));
        let lasted = (removal.to_ns.expect("the fault has ended") - removal.from_ns) / MS;
        assert!((6_000..7_100).contains(&lasted), "{lasted} ms");
        assert!(run.messages.contains(&"remove n2: given up".into()), "{:?}", run.messages);
        assert!(run.counts.contains(&("changes of membership given up", 1)));
        assert!(run.orders.len() > 5);
        assert_eq!(run.recovery.missing, None, "n2 is still a member");
    }
}

#[test]
fn requests_are_abandoned_when_the_workload_ends() {
    let run = drive(&long_plan("at 9.5s add"), &profile(), &mut RejectsDuringWorkload(None));
    let [add] = &run.faults()[..] else { panic!("{:?}", run.faults()) };
    assert_eq!((add.took_effect, &*add.observed), (false, "0 of 1 orders carried out"));
    assert!(add.to_ns.is_some_and(|to| to < 10_100 * MS));
}

#[test]
fn permanently_rejected_request_is_not_retried() {
    let profile = Profile { hands_over: true, ..profile() };
    for (reply, schedule) in [
        (Reply::Impossible, "at 1s remove n2"),
        (Reply::Impossible, "at 1s transfer to n3"),
        // The transfer has already timed out at the leader.
        (Reply::Unfinished, "at 1s transfer to n3"),
    ] {
        let plan = Plan { nodes: 5, ..long_plan(schedule) };
        let run = drive(&plan, &profile, &mut RejectsDuringWorkload(Some(reply)));
        let attempts = run.orders.iter().filter(|(at, ..)| *at < 10_000 * MS).count();
        assert_eq!(attempts, 1, "{schedule}: {reply:?}");
    }
}

#[test]
fn unsupported_requests_are_skipped() {
    let profile = Profile { changes_members: false, ..profile() };
    let run = drive(&plan("at 1s add; at 1.1s transfer to n2"), &profile, &mut HealthyCluster);
    assert_eq!((&run.orders[..], run.faults()), (&[][..], vec![]));
    assert!(
        run.messages.contains(&"skipped, memory does not support this fault: add".into()),
        "{:?}",
        run.messages
    );
}
