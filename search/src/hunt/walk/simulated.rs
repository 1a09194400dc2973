//! The schedule of a simulated run with `--nemesis walk`: one short walk after another, each with
//! its own style. Before each walk, all faults are healed and clients complete some writes. Times
//! are in milliseconds.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::system::variation::log_uniform;
use rashomon_harness::system::Profile;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::wait::Event;
use rashomon_nemesis::{FaultKind, FaultKinds, LinkFault, NodeFault, Shutdown};

use super::{Walk, takes_out_of_service};
use crate::hunt::generate::round;
use crate::hunt::search_space::store_config::StoreConfig;
use crate::hunt::timeline::step;
use crate::hunt::timeline::step::millis;

/// The range of the least time that one walk takes.
const WALK_LENGTHS: RangeInclusive<u64> = 200..=1_500;
/// Before a walk, as many writes must succeed as clients attempt in this time.
const REST: u64 = 250;
/// The lower limit on the number of those writes.
const REST_WRITES_MIN: u64 = 3;

/// The simulated run that walks are generated for.
#[derive(Debug)]
pub struct SimulatedRun<'a> {
    /// The store's capabilities.
    pub profile: &'a Profile,
    /// The initial cluster size.
    pub nodes: u16,
    /// The kinds of fault to use. If none of them takes a node out of service, one that does is added.
    pub kinds: &'a FaultKinds,
    /// The time to allow for an election.
    pub election_time: Duration,
    /// The number of writes that clients attempt.
    pub writes: u64,
    /// The duration of the workload.
    pub time_limit: Duration,
}

impl SimulatedRun<'_> {
    /// Returns a sequence with enough steps for the whole run.
    pub fn walks(&self, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let target = StoreConfig::of_profile(self.profile, self.nodes, self.election_time);
        let offered = self.offered_kinds(&target, rng);
        self.walks_of(&target, &offered, rng)
    }

    /// Returns a sequence of walks, which choose from the `offered` kinds of step.
    pub(super) fn walks_of(
        &self,
        target: &StoreConfig,
        offered: &[Step],
        rng: &mut ChaCha8Rng,
    ) -> Vec<Step> {
        let time_limit = millis(self.time_limit).max(1);
        let write_rate = (self.writes * 1_000 / time_limit).max(1);
        // A walk expects about half of the operations to be writes.
        let rate = u32::try_from(2 * write_rate).unwrap_or(u32::MAX);
        let rest = REST.min(time_limit / 4);
        let rest_writes = (write_rate * rest / 1_000).max(REST_WRITES_MIN);
        // Even the shortest run must have time left for a fault.
        let rest_deadline = (2 * millis(self.election_time) + 3_000 * rest_writes / write_rate)
            .min(time_limit * 4 / 5);
        let (mut steps, mut elapsed) = (Vec::new(), 0);
        while elapsed < time_limit && !offered.is_empty() {
            let mut kinds = choose_kinds(offered, rng);
            // A short run may have time for only one fault, which must take effect.
            kinds.retain(|step| !steps.is_empty() || takes_out_of_service(step));
            let length = log_uniform(WALK_LENGTHS, rng);
            let mut walk = Walk::new(target, rate, &kinds, rng);
            walk.make_moves(length, Vec::new());
            walk.heal_everything();
            steps.push(step::wait(Some(Event::Writes(rest_writes)), round(rest_deadline)));
            steps.extend(walk.steps);
            elapsed += rest + walk.elapsed;
        }
        steps
    }

    /// Returns the kinds of step that the run's walks choose from.
    pub(super) fn offered_kinds(&self, target: &StoreConfig, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let possible = target.steps.iter().filter(|step| step.fault().is_some_and(is_scheduled));
        let is_wanted = |step: &&Step| {
            step.fault().and_then(FaultKind::of).is_some_and(|kind| self.kinds.0.contains(&kind))
        };
        let mut offered = Vec::from_iter(possible.clone().filter(is_wanted).cloned());
        add_outage_if_missing(&mut offered, possible, rng);
        offered
    }
}

/// Returns whether a walk injects `fault`. The simulator's environment has the equivalents of the
/// other faults.
fn is_scheduled(fault: &Fault) -> bool {
    fault.is_reconfiguration()
        || matches!(
            fault,
            Fault::Shutdown(Shutdown::Kill, _)
                | Fault::Link(LinkFault::Cut | LinkFault::Hold | LinkFault::Slow(_), _)
                | Fault::Node(NodeFault::Pause | NodeFault::ClockJump(_) | NodeFault::Stall(_), _)
        )
}

/// Returns a random subset of `offered` for one walk.
fn choose_kinds(offered: &[Step], rng: &mut ChaCha8Rng) -> Vec<Step> {
    let chance = |step: &Step| match step.fault() {
        _ if takes_out_of_service(step) => 0.6,
        Some(fault) if fault.is_reconfiguration() => 0.5,
        _ => 0.35,
    };
    let mut kinds = offered.to_vec();
    kinds.retain(|step| rng.random_bool(chance(step)));
    add_outage_if_missing(&mut kinds, offered.iter(), rng);
    kinds
}

/// Adds one of the `candidates` that takes nodes out of service, unless `kinds` has such a step.
fn add_outage_if_missing<'a>(
    kinds: &mut Vec<Step>,
    candidates: impl Iterator<Item = &'a Step>,
    rng: &mut ChaCha8Rng,
) {
    if !kinds.iter().any(takes_out_of_service) {
        let outages = Vec::from_iter(candidates.filter(|step| takes_out_of_service(step)));
        kinds.extend(outages.choose(rng).copied().cloned());
    }
}
