//! The steps of `--nemesis upgrade`, which takes the nodes through a rolling upgrade.

use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::NodeSet;
use rashomon_nemesis::internal::language::schedule::step::{Step, StepKind};
use rashomon_nemesis::{FaultPlan, Node, Schedule, Shutdown};

use crate::directory::store_name::as_given;
use crate::streams::{Stream, stream};
use crate::system::{System, Unsuitable};

/// The admin action that makes a node run the new version from its next start. It is also the word for
/// `--nemesis`.
pub const UPGRADE: &str = "upgrade";
/// The admin action that undoes that, if the store allows a rollback.
pub const DOWNGRADE: &str = "downgrade";

/// The longest run. Its other faults become a list of steps.
const TIME_MAX: Duration = Duration::from_secs(3_600);
/// The longest time for which a node is down.
const DOWNTIME_MAX: Duration = Duration::from_millis(200);

/// Returns whether `step` chooses the version of a node's next start.
pub(crate) fn chooses_version(step: &Step) -> bool {
    matches!(&step.kind, StepKind::Admin { action, .. } if [UPGRADE, DOWNGRADE].contains(&&**action))
}

/// Returns `faults` together with a rolling upgrade of the `nodes` of `system` within `time`.
pub(super) fn with_upgrade(
    faults: &FaultPlan,
    system: &dyn System,
    nodes: &[Node],
    seed: u64,
    time: Duration,
) -> Result<FaultPlan, Unsuitable> {
    let has_action = |name: &str| system.properties().admin_actions.iter().any(|it| it == name);
    if !has_action(UPGRADE) {
        return Err(Unsuitable(format!(
            "--nemesis upgrade: {} names no new version; give a store file `[upgrade]`, or etcd or NATS \
             the setting upgrade=PATH",
            as_given(&system.name())
        )));
    }
    if time > TIME_MAX {
        return Err(Unsuitable("--nemesis upgrade: --time-limit must be at most 1h".into()));
    }
    let turns = turns(nodes, has_action(DOWNGRADE), seed);
    // Random faults number only the nodes that they may hit, but a schedule names the real ones.
    let exposed = nodes.iter().copied().collect();
    let others = faults.steps().map(|(_, mut step)| {
        step.fault_mut().into_iter().for_each(|fault| fault.renumber(&exposed));
        step
    });
    Ok(FaultPlan::Given(Schedule::new(seed, others.chain(steps_of(&turns, time)).collect())))
}

/// An equal share of the run's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Turn {
    /// The node gets this admin action, and restarts.
    Switch(&'static str, Node),
    Pause,
}

/// Upgrades some nodes, pauses in that mixed state, and then upgrades the rest. If `can_roll_back`, it rolls
/// those nodes back instead, and upgrades all in the opposite order, because a version may be compatible in
/// only one direction. The first and the last pause let each version serve alone.
fn turns(nodes: &[Node], can_roll_back: bool, seed: u64) -> Vec<Turn> {
    let rng = &mut stream(seed, Stream::RandomFaults);
    let mut nodes = nodes.to_vec();
    nodes.shuffle(rng);
    let (first, rest) = nodes.split_at(rng.random_range(1..nodes.len().max(2)));
    let switch = |action: &'static str, nodes: &[Node]| -> Vec<Turn> {
        nodes.iter().map(|node| Turn::Switch(action, *node)).collect()
    };
    let mut turns = vec![Turn::Pause];
    turns.extend(switch(UPGRADE, first));
    turns.push(Turn::Pause);
    if can_roll_back {
        turns.extend(switch(DOWNGRADE, first));
        turns.extend(switch(UPGRADE, &nodes).into_iter().rev());
    } else {
        turns.extend(switch(UPGRADE, rest));
    }
    turns.push(Turn::Pause);
    turns
}

fn steps_of(turns: &[Turn], time: Duration) -> Vec<Step> {
    // Whole milliseconds keep the schedule short.
    let length = Duration::from_millis(time.as_millis() as u64 / turns.len() as u64);
    let downtime = Duration::from_millis(length.as_millis() as u64 / 5).min(DOWNTIME_MAX);
    let mut steps = Vec::new();
    for (number, turn) in (0..).zip(turns) {
        let Turn::Switch(action, node) = *turn else { continue };
        let (start, nodes) = (length * number, NodeSet::nodes([node]));
        steps
            .push(Step::at(start, StepKind::Admin { action: action.into(), nodes: nodes.clone() }));
        let stop = Step::at(start + downtime, Fault::Shutdown(Shutdown::Stop, nodes));
        steps.push(Step { lasts: Some(downtime), ..stop });
    }
    steps
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn with_a_rollback_each_node_meets_a_newer_and_an_older_one() {
        for (size, seed) in (2..=7).flat_map(|size| (0..20).map(move |seed| (size, seed))) {
            let nodes: Vec<Node> = Node::first(size).collect();
            let (mut upgraded, mut mixed) = (BTreeSet::new(), BTreeSet::new());
            for turn in turns(&nodes, true, seed) {
                match turn {
                    Turn::Switch(UPGRADE, node) => upgraded.insert(node),
                    Turn::Switch(_, node) => upgraded.remove(&node),
                    Turn::Pause => continue,
                };
                if (1..nodes.len()).contains(&upgraded.len()) {
                    mixed.extend(nodes.iter().map(|node| (*node, upgraded.contains(node))));
                }
            }
            assert_eq!(mixed.len(), 2 * nodes.len(), "{size} nodes, seed {seed}");
        }
    }

    #[test]
    fn every_node_ends_upgraded_after_a_pause_in_a_mixed_state() {
        for (size, seed, can_roll_back) in
            (1..=7).zip(0..).flat_map(|(size, seed)| [(size, seed, false), (size, seed, true)])
        {
            let nodes: Vec<Node> = Node::first(size).collect();
            let turns = turns(&nodes, can_roll_back, seed);
            let (mut upgraded, mut at_pauses) = (BTreeSet::new(), Vec::new());
            for turn in &turns {
                match turn {
                    Turn::Switch(UPGRADE, node) => assert!(upgraded.insert(*node), "{turns:?}"),
                    Turn::Switch(_, node) => assert!(upgraded.remove(node), "{turns:?}"),
                    Turn::Pause => at_pauses.push(upgraded.len()),
                }
            }
            let [0, mixed, last] = at_pauses[..] else { panic!("{turns:?}") };
            assert!(last == nodes.len() && mixed > 0 && (mixed < last || size == 1), "{turns:?}");
            let rolls_back = turns.iter().any(|turn| matches!(turn, Turn::Switch(DOWNGRADE, _)));
            assert_eq!(rolls_back, can_roll_back);

            let time = Duration::from_secs(10);
            let schedule = Schedule::new(seed, steps_of(&turns, time));
            assert!(schedule.steps().iter().all(|step| step.at < time));
            assert_eq!(schedule.to_string().parse::<Schedule>().unwrap(), schedule);
        }
    }
}
