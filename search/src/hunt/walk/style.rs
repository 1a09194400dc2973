//! The random preferences of one walk. A walk that favours a few faults, targets and waits repeats
//! them often, and so reaches states that an even mixture almost never does.
//!
//! The weights and probabilities of the search were tuned with the benchmark `planted_bugs`.
//! Simulated seeds depend on them; see the [walk](super) before changing one.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::system::variation::log_uniform;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::role::Role;
use rashomon_nemesis::internal::language::schedule::step::Step;

use super::takes_out_of_service;
use crate::hunt::search_space::store_config::StoreConfig;

/// The nodes that a move acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Leader,
    Follower,
    Random,
    Victim,
    Stalest,
    /// The leader and as many other nodes as make the largest minority.
    LeaderWithMinority,
    Minority,
    Majority,
    Followers,
    Others,
    Everyone,
}

impl Target {
    pub(super) fn nodes(self) -> NodeSet {
        match self {
            Target::Leader => Pick::Leader.into(),
            Target::Follower => Role::Follower.into(),
            Target::Random => Pick::Random(1).into(),
            Target::Victim => Role::Victim.into(),
            Target::Stalest => Role::Stalest.into(),
            Target::LeaderWithMinority => NodeSet(vec![Pick::Leader, Pick::Random(1)]),
            Target::Minority => Pick::Minority.into(),
            Target::Majority => Pick::Majority.into(),
            Target::Followers => Role::Followers.into(),
            Target::Others => Role::Others.into(),
            Target::Everyone => Pick::Everyone.into(),
        }
    }

    /// Returns the number of nodes among `nodes`, of which `victims` are the victim.
    pub(super) fn count(self, nodes: u16, victims: u16) -> u16 {
        match self {
            Target::Leader | Target::Follower | Target::Random | Target::Stalest => 1,
            Target::Victim => victims,
            Target::LeaderWithMinority => 2,
            Target::Minority => (nodes - 1) / 2,
            Target::Majority => nodes / 2 + 1,
            Target::Followers => nodes - 1,
            Target::Others => nodes.saturating_sub(victims),
            Target::Everyone => nodes,
        }
    }

    pub(super) fn has_leader(self) -> bool {
        matches!(self, Target::Leader | Target::LeaderWithMinority | Target::Everyone)
    }
}

/// What follows a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pause {
    None,
    Time,
    Election,
    Writes,
    /// An answer from a node that has returned.
    Answer,
}

/// The preferences of one walk. Each list has weights.
#[derive(Debug)]
pub(super) struct Style {
    pub(super) kinds: Vec<(Step, f64)>,
    pub(super) targets: Vec<(Target, f64)>,
    pub(super) pauses: Vec<(Pause, f64)>,
    /// Probability of healing when one more failure would stop the cluster.
    pub(super) caution: f64,
    /// Probability that only one of several nodes is restarted or resumed.
    pub(super) singly: f64,
    /// Probability that a node which is shut down restarts almost at once.
    pub(super) brevity: f64,
    /// Probability of a short delay after an event.
    pub(super) lateness: f64,
    /// Upper limit on a wait for a time, in milliseconds.
    pub(super) longest_wait: u64,
    /// Upper limit on the number of writes to wait for.
    pub(super) most_writes: u64,
    pub(super) damaged_node: Node,
}

impl Style {
    pub(super) fn generate(
        target: &StoreConfig,
        rate: u32,
        kinds: &[Step],
        rng: &mut ChaCha8Rng,
    ) -> Self {
        let (has_leader, nodes) =
            (f64::from(u8::from(target.profile.has_leader)), target.exposed_count());
        let is_large = f64::from(u8::from(nodes >= 5));
        let targets = [
            (Target::Leader, 12.0 * has_leader),
            (Target::Follower, 2.0 * has_leader),
            (Target::Random, 3.0),
            (Target::Victim, 2.0),
            (Target::Stalest, 1.0),
            (Target::LeaderWithMinority, 2.0 * has_leader * is_large),
            (Target::Minority, 1.5 * is_large),
            (Target::Majority, 0.5),
            (Target::Followers, 0.7 * has_leader),
            (Target::Others, 1.0),
            (Target::Everyone, 2.0),
        ];
        let targets = if nodes == 1 { &[(Target::Everyone, 1.0)][..] } else { &targets };
        let pauses = [
            (Pause::None, 3.0),
            (Pause::Time, 2.0),
            (Pause::Election, 6.0),
            (Pause::Writes, 4.0),
            (Pause::Answer, 1.0),
        ];
        let weight = |step: &Step| match step.fault() {
            _ if takes_out_of_service(step) => 6.0,
            Some(Fault::File(..)) => 1.0,
            _ => 2.0,
        };
        let kinds = Vec::from_iter(kinds.iter().map(|step| (step.clone(), weight(step))));
        let election = target.election_time;
        Style {
            kinds: skewed(&kinds, rng),
            targets: skewed(targets, rng),
            pauses: skewed(&pauses, rng),
            caution: rng.random_range(0.4..0.95),
            singly: rng.random(),
            brevity: rng.random(),
            lateness: rng.random_range(0.0..0.8),
            longest_wait: {
                // Simulated seeds depend on this number being drawn.
                rng.random_range(0.2..0.9_f64);
                log_uniform(election / 10..=2 * election, rng)
            },
            most_writes: log_uniform(2..=u64::from(rate) / 2 + 2, rng),
            damaged_node: target.random_node_to_damage(rng),
        }
    }
}

/// Multiplies each weight by a random factor.
fn skewed<T: Clone>(weighted: &[(T, f64)], rng: &mut ChaCha8Rng) -> Vec<(T, f64)> {
    let skew =
        |(item, weight): &(T, f64)| (item.clone(), weight * log_uniform(10..=150, rng) as f64);
    weighted.iter().map(skew).collect()
}
