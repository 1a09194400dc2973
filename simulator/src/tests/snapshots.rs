//! Tests that check distributed snapshots against the events that each node recorded in the same
//! run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rashomon_stores::internal::clock::vector::Vector;
use rashomon_stores::internal::eventual::message::Message;
use rashomon_stores::internal::eventual::{Eventual, Options};
use rashomon_stores::internal::observe::cut::Cut;
use rashomon_stores::internal::observe::trace::{Kind, read};
use rashomon_stores::replica::NodeId;
use rashomon_stores::witness::{InvariantChecker, InvariantViolation, NoInvariants};

use super::{profile, seeds, settings, workload};
use crate::output::recorded::{RecordOptions, Recorded};
use crate::output::snapshots::Snapshots;
use crate::scenario::Scenario;
use crate::scenario::settings::Settings;
use crate::system::{Simulated, Subject};
use crate::verdict::check::run_seed;

const PERIODIC_SNAPSHOTS: Snapshots = Snapshots { every: Duration::from_millis(300), bug: None };
const TRACES_AND_SNAPSHOTS: RecordOptions = RecordOptions {
    node_traces: true,
    snapshots: Some(PERIODIC_SNAPSHOTS),
    ..RecordOptions::NOTHING
};

/// Summary of a snapshot: each node's incarnation and vector clock, and each link's recorded
/// messages.
#[derive(Clone, Debug, Default)]
struct CutSummary {
    nodes: BTreeMap<NodeId, (u64, Vector)>,
    links: BTreeMap<(NodeId, NodeId), LinkRecording>,
}

/// The messages recorded on a link, as (incarnation, number), and the number of missing messages.
type LinkRecording = (Vec<(u64, u64)>, u64);

/// Simulates the eventual store, and acts as an invariant checker that saves every snapshot.
#[derive(Clone, Debug, Default)]
struct CutRecorder(Arc<Mutex<Vec<CutSummary>>>);

impl InvariantChecker<Eventual> for CutRecorder {
    fn noted(
        &mut self,
        node: NodeId,
        note: &<Eventual as rashomon_stores::replica::Replica>::Note,
        core: &Eventual,
    ) -> Result<(), InvariantViolation> {
        NoInvariants.noted(node, note, core)
    }

    fn stepped(&mut self, _: NodeId, _: &Eventual) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn crashed(&mut self, _: NodeId) {}

    fn glanced(&mut self, _: &[(NodeId, &Eventual)], _: bool) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn cut(&mut self, cut: &Cut<Eventual, Message>) -> Result<(), InvariantViolation> {
        let mut summary = CutSummary::default();
        for (node, part) in &cut.parts {
            let clock = part.clock.clone().expect("nodes are traced");
            summary.nodes.insert(*node, (part.incarnation, clock));
            for (from, channel) in &part.channels {
                let names = channel.messages.iter().map(|it| (it.incarnation, it.number));
                summary.links.insert((*from, *node), (names.collect(), channel.missing));
            }
        }
        self.0.lock().expect("the lock is not poisoned").push(summary);
        Ok(())
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }
}

impl Subject for CutRecorder {
    type Core = Eventual;
    type Witness = CutRecorder;

    fn options(&self) -> Options {
        Options::default()
    }

    fn witness(&self) -> CutRecorder {
        CutRecorder(self.0.clone())
    }
}

fn eventual_scenario(seed: u64, nemesis: &str) -> Scenario {
    let settings = settings(workload("register"), nemesis, None);
    Scenario::generate(seed, &Settings { profile: profile("eventual", 3), nodes: 3, ..settings })
}

/// A sender, its incarnation, and a receiver.
type Link = (NodeId, u64, NodeId);

/// Extracts all messages from the nodes' recorded events. For each link, maps a message's number to
/// the event numbers of its send and of its first receipt.
fn messages_by_link(recorded: &Recorded) -> BTreeMap<Link, BTreeMap<u64, (u64, Option<u64>)>> {
    let events: Vec<_> = recorded
        .traces
        .iter()
        .flat_map(|(_, trace)| read(trace).expect("a trace").events)
        .collect();
    let mut traffic: BTreeMap<Link, BTreeMap<u64, (u64, Option<u64>)>> = BTreeMap::new();
    for event in &events {
        if let Kind::Send { to, number } = event.kind {
            let link = traffic.entry((event.node, event.incarnation, to)).or_default();
            link.insert(number, (event.number(), None));
        }
    }
    for event in &events {
        if let Kind::Receive { from, sent_in, number } = event.kind {
            let link = traffic.get_mut(&(from, sent_in, event.node)).expect("the message was sent");
            let first = &mut link.get_mut(&number).expect("the message was sent").1;
            *first = Some(first.map_or(event.number(), |known| known.min(event.number())));
        }
    }
    traffic
}

/// Mattern's criterion: a cut is consistent if no node's clock includes an event that lies after
/// another node's cut. In addition, each link must have recorded the messages that were sent before
/// the cut and not received before it, except for those counted as missing.
#[test]
#[ignore = "gate"]
fn every_cut_is_consistent_and_includes_messages_in_flight() {
    let (mut cuts, mut exact, mut in_flight) = (0, 0, 0);
    for seed in 1..=16 {
        let nemesis = if seed % 2 == 0 { "all" } else { "link,partition" };
        let recorder = CutRecorder::default();
        let recorded = recorder
            .simulate(&eventual_scenario(seed, nemesis), TRACES_AND_SNAPSHOTS)
            .expect("the run completes");
        let traffic = messages_by_link(&recorded);
        for CutSummary { nodes, links } in
            recorder.0.lock().expect("the lock is not poisoned").iter()
        {
            cuts += 1;
            for (node, (_, clock)) in nodes {
                for (other, (_, theirs)) in nodes {
                    let (known, done) = (theirs.get(*node), clock.get(*node));
                    assert!(
                        known <= done,
                        "seed {seed}: {other} knows {node} up to {known} of {done}"
                    );
                }
            }
            for ((from, to), (recorded, missing)) in links {
                let ((incarnation, sent_by), (own, seen_by)) = (&nodes[from], &nodes[to]);
                if (*incarnation, *own) != (1, 1) {
                    // Messages to or from an earlier incarnation are not tracked.
                    continue;
                }
                let empty = BTreeMap::new();
                let link = traffic.get(&(*from, 1, *to)).unwrap_or(&empty);
                let is_in_flight = |(sent, received): &(u64, Option<u64>)| {
                    *sent <= sent_by.get(*from) && received.is_none_or(|at| at > seen_by.get(*to))
                };
                let expected: BTreeSet<(u64, u64)> = link
                    .iter()
                    .filter(|(_, times)| is_in_flight(times))
                    .map(|(number, _)| (1, *number))
                    .collect();
                let found: BTreeSet<(u64, u64)> = recorded.iter().copied().collect();
                assert_eq!(
                    found.len(),
                    recorded.len(),
                    "seed {seed}: a message was recorded twice"
                );
                assert!(found.is_subset(&expected), "seed {seed}: {found:?} in {expected:?}");
                // Messages that an earlier snapshot counted as missing are not counted again.
                let unseen = (expected.len() - found.len()) as u64;
                assert!(*missing <= unseen, "seed {seed}: {missing} of {unseen}");
                let lost = link.values().filter(|(_, received)| received.is_none()).count() as u64;
                assert!(unseen <= lost + missing, "seed {seed}: {unseen}, {lost} lost");
                exact += u64::from(unseen == 0);
                in_flight += found.len();
            }
        }
    }
    assert!(cuts > 60 && exact > 200 && in_flight > 50, "{cuts} {exact} {in_flight}");
}

#[test]
#[ignore = "slow tier"]
fn snapshots_and_traces_do_not_affect_a_run() {
    for store in ["raft", "paxos", "eventual:siblings"] {
        let settings = settings(workload("register"), "all", None);
        let settings = Settings { profile: profile(store, 5), ..settings };
        for seed in 1..=seeds(6) {
            let [watched, plain] = [TRACES_AND_SNAPSHOTS, RecordOptions::NOTHING].map(|record| {
                run_seed(&settings, seed, record).expect("the run completes").recorded
            });
            assert!(watched.events == plain.events, "{store}, seed {seed}: histories differ");
            // After the final reads, an eventual store keeps running until a snapshot shows that it
            // has converged, so its traffic may differ.
            let same = watched.traffic == plain.traffic || store.starts_with("eventual");
            assert!(same, "{store}, seed {seed}: the traffic differs");
        }
    }
}
