//! Generates new schedules by mutating existing ones.
//!
//! The mutations are those of a fuzzer (Zalewski, AFL; for fault schedules, Meng et al., "Greybox
//! Fuzzing of Distributed Systems", CCS 2023): move, duplicate, remove, retarget, replace or insert
//! a step, or splice two schedules. The result is a valid schedule that round-trips through text
//! and names only existing nodes.
//!
//! Mutations are made shortly after a given time and never before it, so a simulated run is
//! identical up to that time.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::language::fault::link_fault::{LinkFault, Rate};
use crate::language::fault::node_fault::{NodeFault, Percent};
use crate::language::fault::shutdown::Shutdown;
use crate::language::fault::{Fault, Partition};
use crate::language::nodes::{NodeSet, Pick};
use crate::language::schedule::{Schedule, Step, Trigger};
use crate::random::generate::FaultKind;

/// Mutates schedules, within limits on the faults that may be added and on their times.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Breeder {
    /// The fault kinds that may be added.
    pub kinds: Vec<FaultKind>,
    /// Whether membership changes and leadership transfers may be added.
    pub orders: bool,
    /// Initial number of nodes. A step can name another node only after it has been added.
    pub nodes: u16,
    /// Whether the store has a leader. If so, a new step may be triggered by a leader change.
    pub leads: bool,
    /// Steps before this time are left unchanged.
    pub from: Duration,
    /// Steps after this time are removed.
    pub end: Duration,
}

/// Maximum number of steps that a schedule can grow to.
const MAX_STEPS: usize = 400;

impl Breeder {
    /// Returns `schedule` with one, two or four random mutations. Steps after `self.end` are
    /// removed.
    pub fn mutate(&self, schedule: &Schedule, rng: &mut ChaCha8Rng) -> Schedule {
        let (mut steps, mut mutable) = self.split_fixed_and_mutable_steps(schedule);
        for _ in 0..1 << rng.random_range(0..3) {
            self.mutate_once(&mut mutable, rng);
        }
        mutable.retain(|step| step.at <= self.end);
        mutable.truncate(MAX_STEPS.saturating_sub(steps.len()));
        steps.extend(mutable);
        Schedule::new(schedule.seed(), steps).without_unknown_nodes(self.nodes)
    }

    /// Returns the steps of `schedule` before `self.from`, followed by the steps of `other` from
    /// `moment` on, shifted to start at `self.from`. Membership changes are omitted unless
    /// `self.orders` is set.
    pub fn splice(&self, schedule: &Schedule, other: &Schedule, moment: Duration) -> Schedule {
        let (mut steps, _) = self.split_fixed_and_mutable_steps(schedule);
        let follows = other.steps().iter().filter(|step| step.at >= moment);
        let shifted = follows.map(|step| {
            let at = self.from.saturating_add(step.at - moment);
            Step { at, ..step.clone() }
        });
        let fits =
            |step: &Step| step.at <= self.end && (self.orders || !step.fault.is_reconfiguration());
        let capacity = MAX_STEPS.saturating_sub(steps.len());
        steps.extend(shifted.filter(fits).take(capacity));
        Schedule::new(schedule.seed(), steps).without_unknown_nodes(self.nodes)
    }

    /// Returns `schedule` without the steps after `self.end`.
    pub fn cut(&self, schedule: &Schedule) -> Schedule {
        let in_time = schedule.steps().iter().filter(|step| step.at <= self.end);
        Schedule::new(schedule.seed(), in_time.cloned().collect())
    }

    /// Splits the steps into the fixed prefix and the rest, which may be mutated.
    fn split_fixed_and_mutable_steps(&self, schedule: &Schedule) -> (Vec<Step>, Vec<Step>) {
        let in_time = schedule.steps().iter().filter(|step| step.at <= self.end);
        in_time.cloned().partition(|step| step.at < self.from)
    }

    fn mutate_once(&self, steps: &mut Vec<Step>, rng: &mut ChaCha8Rng) {
        let chosen = random_low_index(steps.len(), rng);
        match (rng.random_range(0..8), chosen) {
            (0, Some(index)) => steps[index].at = self.random_time_near(steps[index].at, rng),
            (1, Some(index)) => {
                steps.remove(index);
            }
            (2, Some(index)) => {
                let duplicate = Step {
                    at: self.random_time_near(steps[index].at, rng),
                    ..steps[index].clone()
                };
                steps.push(duplicate);
            }
            (3, Some(index)) => self.alter_step(&mut steps[index], rng),
            _ => self.insert_faults(steps, rng),
        }
        steps.sort_by_key(|step| step.at);
    }

    /// Returns a random time near `at`, clamped to the time range in which steps may be mutated.
    fn random_time_near(&self, at: Duration, rng: &mut ChaCha8Rng) -> Duration {
        let by = random_duration(rng);
        let to = if rng.random() { at.saturating_add(by) } else { at.saturating_sub(by) };
        to.clamp(self.from, self.end.max(self.from))
    }

    /// Changes a step's trigger or replaces its fault, usually with one of the same kind.
    fn alter_step(&self, step: &mut Step, rng: &mut ChaCha8Rng) {
        match (&mut step.trigger, rng.random_range(0..3)) {
            (Some(Trigger::LeaderChange(delay)), 0) => *delay = random_duration(rng),
            (Some(Trigger::Operations(count)), 0) => {
                *count = count.saturating_add(rng.random_range(1..20));
            }
            _ => {
                let same_kind = FaultKind::of(&step.fault).filter(|_| step.fault.is_injection());
                let same_kind = same_kind.filter(|same_kind| self.kinds.contains(same_kind));
                step.fault = match same_kind.filter(|_| rng.random_bool(0.7)) {
                    Some(kind) => random_fault(kind, rng),
                    None => self.random_step(rng),
                };
            }
        }
    }

    /// Inserts one to three faults in quick succession shortly after `self.from`. Most are healed a
    /// little later.
    fn insert_faults(&self, steps: &mut Vec<Step>, rng: &mut ChaCha8Rng) {
        let mut at = self.from;
        for _ in 0..rng.random_range(1..=3) {
            at = at.saturating_add(random_duration(rng));
            if at > self.end {
                return;
            }
            let fault = self.random_step(rng);
            let healing = healing_step(&fault);
            let trigger = match self.leads && rng.random_range(0..5) == 0 {
                true => Some(Trigger::LeaderChange(random_duration(rng))),
                false => None,
            };
            steps.push(Step { at, trigger, fault });
            let healed_at = at + random_duration(rng);
            if let Some(healing) = healing.filter(|_| healed_at <= self.end && rng.random_bool(0.7))
            {
                steps.push(Step::at(healed_at, healing));
            }
        }
    }

    /// Returns a random fault, or occasionally a healing step or membership change.
    fn random_step(&self, rng: &mut ChaCha8Rng) -> Fault {
        let Some(kind) = self.kinds.choose(rng) else {
            return if self.orders { random_reconfiguration(rng) } else { Fault::Heal };
        };
        match rng.random_range(0..8) {
            0 => kind.healing_step(),
            1 | 2 if self.orders => random_reconfiguration(rng),
            _ => random_fault(*kind, rng),
        }
    }
}

/// Returns the step that heals `fault`.
fn healing_step(fault: &Fault) -> Option<Fault> {
    match fault {
        Fault::Shutdown(..) => Some(Fault::Restart(None)),
        _ => FaultKind::of(fault).filter(|_| fault.is_injection()).map(FaultKind::healing_step),
    }
}

/// Returns a random index below `count`, biased towards low values.
fn random_low_index(count: usize, rng: &mut ChaCha8Rng) -> Option<usize> {
    let last = count.checked_sub(1)?;
    let bound = rng.random_range(0..=last);
    Some(rng.random_range(0..=bound))
}

/// Returns a roughly log-uniform random duration between 64 µs and about one second.
fn random_duration(rng: &mut ChaCha8Rng) -> Duration {
    let micros = 1 << rng.random_range(6..20);
    Duration::from_micros(rng.random_range(micros..2 * micros))
}

fn random_reconfiguration(rng: &mut ChaCha8Rng) -> Fault {
    let nodes: NodeSet = [Pick::Leader, Pick::Random(1)][rng.random_range(0..2)].into();
    match rng.random_range(0..5) {
        0 => Fault::Remove(nodes),
        1 => Fault::Retire(nodes),
        2 => Fault::Transfer(Pick::Random(1).into()),
        _ => Fault::Add(None),
    }
}

/// Returns a fault of `kind` with random targets and parameters.
fn random_fault(kind: FaultKind, rng: &mut ChaCha8Rng) -> Fault {
    let amount = |rng: &mut ChaCha8Rng| Duration::from_millis(1 << rng.random_range(2..12));
    match kind {
        FaultKind::Partition if rng.random_bool(0.3) => {
            Fault::Link(LinkFault::Hold, random_partition(rng))
        }
        FaultKind::Partition => Fault::cut(random_partition(rng)),
        FaultKind::Link => Fault::Link(random_link_fault(rng), random_partition(rng)),
        FaultKind::Kill => Fault::kill(random_nodes(rng)),
        FaultKind::Membership => random_reconfiguration(rng),
        FaultKind::Restart => Fault::Shutdown(Shutdown::Stop, random_nodes(rng)),
        FaultKind::Pause if rng.random_range(0..4) == 0 => Fault::Node(
            NodeFault::Throttle(Percent(1 << rng.random_range(0..6))),
            random_nodes(rng),
        ),
        FaultKind::Pause => Fault::Node(NodeFault::Pause, random_nodes(rng)),
        FaultKind::Cpu => Fault::Node(
            NodeFault::Throttle(Percent(1 << rng.random_range(0..6))),
            random_nodes(rng),
        ),
        FaultKind::Clock if rng.random_range(0..4) == 0 => {
            Fault::Node(NodeFault::Strobe(amount(rng)), random_nodes(rng))
        }
        FaultKind::Clock if rng.random() => {
            Fault::Node(NodeFault::Leap(amount(rng)), random_nodes(rng))
        }
        FaultKind::Clock => {
            let rate = [10, 50, 80, 120, 200, 1000][rng.random_range(0..6)];
            Fault::Node(NodeFault::Drift(Percent(rate)), random_nodes(rng))
        }
        FaultKind::Disk => match rng.random_range(0..6) {
            0 => Fault::Node(NodeFault::Fill, random_nodes(rng)),
            1 => Fault::Node(NodeFault::Balk, random_nodes(rng)),
            2 => Fault::Shutdown(Shutdown::Unplug, random_nodes(rng)),
            _ => Fault::Node(NodeFault::Stall(amount(rng)), random_nodes(rng)),
        },
    }
}

/// Returns a random link fault that does not block all messages.
fn random_link_fault(rng: &mut ChaCha8Rng) -> LinkFault {
    match rng.random_range(0..8) {
        0 => LinkFault::Reset,
        1 => LinkFault::Strand,
        2 => LinkFault::Limit(Rate(1000 << rng.random_range(0..8))),
        3 | 4 => LinkFault::Lose(Percent([5, 20, 50, 80][rng.random_range(0..4)])),
        _ => LinkFault::Slow(Duration::from_millis(1 << rng.random_range(0..11))),
    }
}

/// Returns a random node set, usually a single node.
fn random_nodes(rng: &mut ChaCha8Rng) -> NodeSet {
    use Pick::{Everyone, Leader, Majority, Minority, Random};
    let picks =
        [Leader, Leader, Leader, Random(1), Random(1), Random(1), Minority, Majority, Everyone];
    match rng.random_range(0..10) {
        0 => NodeSet(vec![Leader, Random(1)]),
        _ => picks[rng.random_range(0..picks.len())].into(),
    }
}

fn random_partition(rng: &mut ChaCha8Rng) -> Partition {
    use Pick::{Leader, Random, Rest};
    let one: NodeSet = [Leader, Leader, Random(1), Pick::Minority][rng.random_range(0..4)].into();
    match rng.random_range(0..12) {
        0 | 1 => Partition::one_way(one, Rest),
        2 | 3 => Partition::one_way(Rest, one),
        4 | 5 => Partition::both(Leader, Random(1)),
        6 => Partition::one_way(Leader, Random(1)),
        7 => Partition::one_way(Random(1), Leader),
        8 => Partition::both(NodeSet(vec![Leader, Random(1)]), Rest),
        9 => [Partition::Ring, Partition::Bridge][rng.random_range(0..2)].clone(),
        _ => Partition::both(one, Rest),
    }
}
