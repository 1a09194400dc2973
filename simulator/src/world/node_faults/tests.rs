//! Tests that a node fault has the same effect whichever other fault is active on the node.

use rashomon_nemesis::Jump;
use rashomon_nemesis::{Node, NodeFault, Percent};
use rashomon_stores::internal::single::{Options, Single};

use super::*;
use crate::scenario::environment::Environment;

const NODE: NodeId = NodeId(1);
const MILLISECOND: u64 = 1_000_000;

/// Returns faults of every kind, with cycles both shorter and longer than that of a slow CPU.
fn faults() -> Vec<NodeFault> {
    let (percent, ms) = (|it| Percent::new(it).expect("a percentage"), Duration::from_millis);
    vec![
        NodeFault::Pause,
        NodeFault::SlowCpu(percent(10)),
        NodeFault::SlowCpu(percent(50)),
        NodeFault::Squeeze,
        NodeFault::ClockJump(Jump::ahead(ms(300))),
        NodeFault::ClockDrift(percent(150)),
        NodeFault::ClockStrobe(ms(20)),
        NodeFault::ClockStrobe(ms(270)),
        NodeFault::Stall(ms(40)),
        NodeFault::FullDisk,
        NodeFault::FsyncFailure,
    ]
}

/// Returns `true` if injecting one of the faults replaces the other by design.
fn replace_each_other(one: NodeFault, other: NodeFault) -> bool {
    let sets_rate = |fault| matches!(fault, NodeFault::ClockDrift(_) | NodeFault::ClockStrobe(_));
    one.verb() == other.verb() || sets_rate(one) && sets_rate(other)
}

/// Measures the part of the node's state that `fault` controls.
fn measure(world: &World<Single, ()>, fault: NodeFault) -> u64 {
    let (node, now) = (&world.nodes[0], world.now);
    let read = |time| node.clock.read(time).as_nanos() as u64;
    match fault {
        NodeFault::Pause => node.faults.paused.into(),
        NodeFault::SlowCpu(_) => (node.busy_until > now).into(),
        NodeFault::Squeeze => node.faults.out_of_memory.into(),
        NodeFault::ClockJump(_) => read(now),
        NodeFault::ClockDrift(_) | NodeFault::ClockStrobe(_) => read(now + MILLISECOND) - read(now),
        NodeFault::Stall(_) => node.faults.fsync_delay,
        NodeFault::FullDisk => node.faults.disk_full.into(),
        NodeFault::FsyncFailure => node.faults.fsync_fails.into(),
    }
}

/// Returns the effect of `fault` in each millisecond: how far it changes the node's state, compared
/// with a run that has only `other`. That fault starts at `start`, and is healed at 800 ms.
fn effect(fault: NodeFault, other: Option<(NodeFault, u64)>) -> Vec<u64> {
    let trace = |is_injected: bool| {
        let mut world = World::new(1, Options::default(), Environment::FAULT_FREE, 1);
        world.start(NODE).expect("the node starts");
        let tick = move |ms: u64| {
            while world.advance(ms * MILLISECOND).is_some() {}
            if is_injected && ms == 200 {
                assert!(world.inject_node_fault(NODE, fault));
            }
            match other {
                Some((other, start)) if ms == start => {
                    assert!(world.inject_node_fault(NODE, other));
                }
                Some((other, _)) if ms == 800 => {
                    let kept = is_injected.then_some((Node(1), fault)).into_iter().collect();
                    world.heal_node_faults(other.part(), &kept).expect("the node keeps running");
                }
                _ => {}
            }
            measure(&world, fault)
        };
        (0..1_400).map(tick).collect::<Vec<_>>()
    };
    trace(true)
        .into_iter()
        .zip(trace(false))
        .map(|(with, without)| with.abs_diff(without))
        .collect()
}

#[test]
fn no_node_fault_changes_the_effect_of_another() {
    for fault in faults() {
        let alone = effect(fault, None);
        assert!(alone[1_000..].iter().any(|it| *it > 0), "{fault:?} has no effect");
        for other in faults().into_iter().filter(|other| !replace_each_other(fault, *other)) {
            for start in [130, 200, 430] {
                assert!(
                    effect(fault, Some((other, start))) == alone,
                    "{fault:?} with {other:?} from {start} ms"
                );
            }
        }
    }
}
