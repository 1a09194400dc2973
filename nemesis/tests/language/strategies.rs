//! Proptest strategies for arbitrary faults, schedules and clusters.

use std::collections::BTreeSet;
use std::time::Duration;

use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use rashomon_nemesis::Jump;
use rashomon_nemesis::internal::language::fault::{Fault, Partition, Split};
use rashomon_nemesis::internal::language::nodes::{Cluster, NodeSet, Pick};
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::Timing;
use rashomon_nemesis::internal::language::schedule::step::Trigger;
use rashomon_nemesis::{
    Direction, FileFault, LinkFault, Node, NodeFault, Part, Percent, Rate, Schedule, Shutdown,
};

pub(crate) const SIZE: u16 = 7;

pub(crate) fn pick() -> impl Strategy<Value = Pick> {
    prop_oneof![
        3 => (1..=SIZE).prop_map(|node| Pick::Node(Node(node))),
        2 => Just(Pick::Leader),
        2 => (0..=SIZE + 1).prop_map(Pick::Random),
        1 => Just(Pick::Minority),
        1 => Just(Pick::Majority),
        1 => Just(Pick::Everyone),
        2 => Just(Pick::Rest),
    ]
}

pub(crate) fn node_set() -> impl Strategy<Value = NodeSet> {
    vec(pick(), 0..4).prop_map(NodeSet)
}

pub(crate) fn partition() -> impl Strategy<Value = Partition> {
    let ways = prop_oneof![Just(Direction::Both), Just(Direction::One)];
    let split =
        (node_set(), node_set(), ways).prop_map(|(from, to, ways)| Split { from, to, ways });
    prop_oneof![
        8 => vec(split, 1..3).prop_map(Partition::Splits),
        1 => Just(Partition::Ring),
        1 => Just(Partition::Bridge),
    ]
}

pub(crate) fn node_fault() -> impl Strategy<Value = NodeFault> {
    let rate = (1u16..=1000).prop_map(|rate| Percent::new(rate).expect("it is in range"));
    prop_oneof![
        Just(NodeFault::Pause),
        (-i64::MAX..=i64::MAX).prop_map(|ns| NodeFault::ClockJump(Jump { ns })),
        rate.prop_map(NodeFault::ClockDrift),
        (1u16..100).prop_map(|it| NodeFault::SlowCpu(Percent::new(it).expect("in range"))),
        Just(NodeFault::Squeeze),
        (1u64..).prop_map(|ms| NodeFault::ClockStrobe(Duration::from_millis(ms))),
        any::<Duration>().prop_map(NodeFault::Stall),
        Just(NodeFault::FullDisk),
        Just(NodeFault::FsyncFailure),
    ]
}

pub(crate) fn link_fault() -> impl Strategy<Value = LinkFault> {
    prop_oneof![
        4 => Just(LinkFault::Cut),
        2 => Just(LinkFault::Hold),
        2 => any::<Duration>().prop_map(LinkFault::Slow),
        1 => (1u16..=100).prop_map(|it| LinkFault::Lose(Percent::new(it).expect("in range"))),
        2 => (1u32..).prop_map(|it| LinkFault::Limit(Rate::new(it).expect("a non-zero rate"))),
        1 => Just(LinkFault::Reset),
        1 => Just(LinkFault::HalfOpen),
    ]
}

pub(crate) fn fault() -> impl Strategy<Value = Fault> {
    let shutdown = prop::sample::select(&Shutdown::ALL[..]);
    prop_oneof![
        8 => (link_fault(), partition()).prop_map(|(link_fault, links)| Fault::Link(link_fault, links)),
        1 => Just(Fault::Heal),
        2 => (shutdown, node_set()).prop_map(|(shutdown, set)| Fault::Shutdown(shutdown, set)),
        1 => Just(Fault::Restart(None)),
        1 => node_set().prop_map(|set| Fault::Restart(Some(set))),
        1 => Just(Fault::Add(None)),
        1 => btree_set((1..=SIZE + 3).prop_map(Node), 0..3).prop_map(|set| Fault::Add(Some(set))),
        1 => node_set().prop_map(Fault::Remove),
        1 => node_set().prop_map(Fault::Retire),
        1 => node_set().prop_map(Fault::Transfer),
        3 => (node_fault(), node_set()).prop_map(|(node_fault, set)| Fault::Node(node_fault, set)),
        1 => (prop::sample::select(&Part::ALL[..]), proptest::option::of(node_set())).prop_map(|(part, set)| Fault::Cure(part, set)),
        1 => (prop::sample::select(&FileFault::ALL[..]), node_set()).prop_map(|(file_fault, set)| Fault::File(file_fault, set)),
    ]
}

pub(crate) fn schedule() -> impl Strategy<Value = Schedule> {
    let time = prop_oneof![(0u64..100_000).prop_map(Duration::from_millis), any::<Duration>()];
    let delay = prop_oneof![Just(Duration::ZERO), any::<Duration>()];
    let trigger = prop_oneof![
        delay.prop_map(Trigger::LeaderChange),
        any::<u64>().prop_map(Trigger::Operations),
    ];
    let trigger = proptest::option::of(trigger);
    let step = (time, trigger, fault());
    let step = step.prop_map(|(at, trigger, fault)| Step {
        timing: trigger.map_or(Timing::Fixed, Timing::Triggered),
        ..Step::at(at, fault)
    });
    (any::<u64>(), vec(step, 0..8)).prop_map(|(seed, steps)| Schedule::new(seed, steps))
}

pub(crate) fn nodes() -> impl Strategy<Value = BTreeSet<Node>> {
    btree_set((1..=SIZE).prop_map(Node), 0..=usize::from(SIZE))
}

pub(crate) fn cluster() -> impl Strategy<Value = Cluster> {
    let leader = proptest::option::of((1..=SIZE).prop_map(Node));
    (leader, nodes(), nodes()).prop_map(|(leader, down, gone)| {
        let all = Cluster::new(SIZE);
        let nodes: BTreeSet<Node> = all.nodes.difference(&gone).copied().collect();
        let leader = leader.filter(|node| nodes.contains(node));
        let down = down.intersection(&nodes).copied().collect();
        Cluster { nodes, leader, down, gone }
    })
}

/// Generates a cluster of seven members, some of which may be down.
pub(crate) fn full_cluster() -> impl Strategy<Value = Cluster> {
    (proptest::option::of((1..=SIZE).prop_map(Node)), nodes()).prop_map(|(leader, down)| Cluster {
        leader,
        down,
        ..Cluster::new(SIZE)
    })
}
