//! Swarm testing: each run uses a random subset of the fault kinds, with a random weight for each.
//!
//! Groce, Zhang, Eide, Chen and Regehr, "Swarm Testing" (ISSTA 2012), observe that some bugs need
//! heavy use of one feature and the absence of another. Runs that use a little of everything miss
//! those bugs, so each run omits some features. Here the features are fault kinds. A [`Mixture`]
//! specifies the kinds of a run, their weights, and the durations of faults and of the quiet
//! periods between them.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::language::schedule::Schedule;
use crate::language::schedule::random::generate::{FaultKind, FaultKinds, FaultPicker};
use crate::language::schedule::random::step_order::{FaultSteps, in_time_order};
use crate::language::schedule::step::Step;
use crate::language::syntax::{Cursor, ParseError, display_time, impl_from_str_and_serde};

/// The fault kinds, weights and durations of one swarm run. The text form is `kill 3, pause 1; for
/// 0.8s, calm 1.5s`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct Mixture {
    /// The fault kinds of the run and their relative frequencies.
    pub weights: BTreeMap<FaultKind, u8>,
    /// The average duration of a fault.
    pub strike: Duration,
    /// The average quiet period after a fault.
    pub calm: Duration,
}

/// The maximum weight of a fault kind.
const MAX_WEIGHT: u8 = 8;

/// The choices, in milliseconds, for the average duration of a fault and of a quiet period. They
/// range from less than one leader election to several.
const AVERAGE_DURATIONS_MS: [u64; 5] = [150, 400, 1_000, 2_500, 5_000];

/// Time before the first fault, for electing a leader and writing some data.
const WARM_UP_TIME: Duration = Duration::from_millis(1000);

/// Time after the last fault is healed, for the cluster to recover.
const RECOVERY_TIME: Duration = Duration::from_millis(1500);

impl Mixture {
    /// Generates a random mixture from `seed`. Each of `kinds` is included with probability 1/2,
    /// and at least one always is. Weights are 1, 2, 4 or 8.
    pub fn generate(kinds: &FaultKinds, seed: u64) -> Self {
        let mut rng = rng_for_stream(seed, MIXTURE_STREAM);
        let weight = |rng: &mut ChaCha8Rng| 1 << rng.random_range(0..=MAX_WEIGHT.ilog2());
        let mut weights: BTreeMap<FaultKind, u8> = BTreeMap::new();
        for kind in &kinds.0 {
            if rng.random() {
                weights.insert(*kind, weight(&mut rng));
            }
        }
        if let (true, false) = (weights.is_empty(), kinds.0.is_empty()) {
            let index = rng.random_range(0..kinds.0.len());
            let one = kinds.0.iter().nth(index).copied();
            weights.extend(one.map(|kind| (kind, weight(&mut rng))));
        }
        let mut time = || {
            Duration::from_millis(
                AVERAGE_DURATIONS_MS[rng.random_range(0..AVERAGE_DURATIONS_MS.len())],
            )
        };
        Mixture { weights, strike: time(), calm: time() }
    }

    /// Returns the fault kinds in the mixture.
    pub(crate) fn kinds(&self) -> FaultKinds {
        FaultKinds(self.weights.keys().copied().collect())
    }

    /// Generates a schedule from this mixture, for a run of duration `run` on `nodes` nodes. Each
    /// fault's kind is chosen by weight, and most faults are healed before the next starts. As in
    /// [`Schedule::generate`], at least half the faults of each kind target the leader. The same
    /// arguments always give the same schedule, byte for byte.
    pub fn schedule(&self, seed: u64, run: Duration, nodes: u16) -> Schedule {
        Schedule::new(seed, in_time_order(self.generate_faults_lazily(seed, run, nodes)).collect())
    }

    /// Returns an iterator that generates the faults of [`Mixture::schedule`] lazily.
    pub(crate) fn generate_faults_lazily(
        &self,
        seed: u64,
        run: Duration,
        nodes: u16,
    ) -> SwarmFaultGenerator {
        let mut rng = rng_for_stream(seed, FAULT_STREAM);
        let pickers =
            self.weights.iter().map(|(kind, weight)| (FaultPicker::new(*kind), *weight)).collect();
        let scale = (run.as_secs_f64() / (WARM_UP_TIME + 2 * RECOVERY_TIME).as_secs_f64()).min(1.0);
        let end = run.saturating_sub(RECOVERY_TIME.mul_f64(scale));
        let at = jittered(WARM_UP_TIME.mul_f64(scale), &mut rng);
        SwarmFaultGenerator {
            fault_duration: self.strike,
            calm: self.calm,
            pickers,
            nodes,
            at,
            end,
            rng,
        }
    }

    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let mut weights = BTreeMap::new();
        while !cursor.consume_if("none") {
            let kind = cursor
                .parse_token("a fault kind such as `kill`, or `none`", FaultKind::from_name)?;
            let in_bounds = |weight: &u8| (1..=MAX_WEIGHT).contains(weight);
            let weight = cursor.parse_token("a weight from `1` to `8`", |word| {
                word.parse().ok().filter(in_bounds)
            })?;
            weights.insert(kind, weight);
            if !cursor.consume_if(",") {
                break;
            }
        }
        let mut expect =
            |word: &'static str| cursor.parse_token(word, |found| (found == word).then_some(()));
        expect(";")?;
        expect("for")?;
        let strike = cursor.parse_time()?;
        let mut expect =
            |word: &'static str| cursor.parse_token(word, |found| (found == word).then_some(()));
        expect(",")?;
        expect("calm")?;
        Ok(Mixture { weights, strike, calm: cursor.parse_time()? })
    }
}

/// Iterator that generates the faults of a swarm run, and yields the steps of one fault at a time.
#[derive(Clone, Debug)]
pub(crate) struct SwarmFaultGenerator {
    /// Average duration of a fault.
    fault_duration: Duration,
    calm: Duration,
    pickers: Vec<(FaultPicker, u8)>,
    nodes: u16,
    /// Start time of the next fault. It never decreases.
    at: Duration,
    /// Time by which all faults are healed.
    end: Duration,
    rng: ChaCha8Rng,
}

impl Iterator for SwarmFaultGenerator {
    type Item = FaultSteps;

    fn next(&mut self) -> Option<FaultSteps> {
        if self.at >= self.end || self.pickers.is_empty() {
            return None;
        }
        let (begins, rng) = (self.at, &mut self.rng);
        let picker = choose_weighted(&mut self.pickers, rng);
        let ends = (begins + jittered(self.fault_duration, rng)).min(self.end);
        let faults = picker.pick_next(self.nodes, rng).into_iter();
        let step = |(fraction, fault)| {
            Step::at(begins + round_to_10ms((ends - begins).mul_f64(fraction)), fault)
        };
        let mut steps: Vec<Step> = faults.map(step).collect();
        steps.push(Step::at(ends, picker.kind().healing_step()));
        // In one case out of four, start the quiet period when this fault is injected rather than
        // when it is healed, so that faults can overlap.
        let calm = jittered(self.calm, rng);
        self.at = if rng.random_range(0..4) == 0 { begins + calm } else { ends + calm };
        Some(FaultSteps { begins, steps })
    }
}

/// ChaCha stream numbers for choosing a run's fault kinds and for generating its faults. They do
/// not collide with the low numbers that individual steps use.
const MIXTURE_STREAM: u64 = u64::MAX;
const FAULT_STREAM: u64 = u64::MAX - 1;

fn rng_for_stream(seed: u64, number: u64) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(number);
    rng
}

/// Returns a random duration between 0.5 and 1.5 times `time`.
fn jittered(time: Duration, rng: &mut ChaCha8Rng) -> Duration {
    round_to_10ms(time.mul_f64(rng.random_range(0.5..1.5)))
}

/// Rounds down to a multiple of 10 ms for readability, with a minimum of 10 ms.
fn round_to_10ms(time: Duration) -> Duration {
    let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    Duration::from_millis((millis - millis % 10).max(10))
}

fn choose_weighted<'a>(
    pickers: &'a mut [(FaultPicker, u8)],
    rng: &mut ChaCha8Rng,
) -> &'a mut FaultPicker {
    let all: u32 = pickers.iter().map(|(_, weight)| u32::from(*weight)).sum();
    let mut point = rng.random_range(0..all);
    let hit = |(_, weight): &(FaultPicker, u8)| {
        let hit = point < u32::from(*weight);
        point = point.saturating_sub(u32::from(*weight));
        hit
    };
    let index = pickers.iter().position(hit).unwrap_or_default();
    &mut pickers[index].0
}

impl fmt::Display for Mixture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let weights: Vec<String> =
            self.weights.iter().map(|(kind, weight)| format!("{kind} {weight}")).collect();
        let weights = if weights.is_empty() { "none".to_owned() } else { weights.join(", ") };
        let (strike, calm) = (display_time(self.strike), display_time(self.calm));
        write!(f, "{weights}; for {strike}, calm {calm}")
    }
}

impl_from_str_and_serde!(Mixture);

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn mixtures_and_their_schedules_are_valid_and_round_trip() {
        let all = FaultKinds(FaultKind::ALL.into());
        let mut choices = BTreeSet::new();
        for seed in 0..500 {
            let mixture = Mixture::generate(&all, seed);
            assert!(!mixture.weights.is_empty());
            assert_eq!(mixture.to_string().parse(), Ok(mixture.clone()), "{mixture}");
            choices.insert(mixture.kinds().to_string());
            let run = Duration::from_millis(500 + seed * 60);
            let nodes = 1 + (seed % 7) as u16;
            let schedule = mixture.schedule(seed, run, nodes);
            assert_eq!(schedule, mixture.schedule(seed, run, nodes));
            assert_eq!(schedule.check(nodes), Ok(()));
            assert_eq!(schedule.to_string().parse(), Ok(schedule.clone()));
            let steps = schedule.steps();
            assert!(!steps.is_empty() && steps.iter().all(|step| step.at <= run), "{schedule}");
            let kinds_used = steps.iter().filter_map(|step| step.fault().and_then(FaultKind::of));
            // `FaultKind::Restart` includes crash loops, so it can also produce `kill` steps.
            let has_crash_loops = mixture.weights.contains_key(&FaultKind::Restart);
            let is_expected = |kind: &FaultKind| {
                mixture.weights.contains_key(kind) || has_crash_loops && *kind == FaultKind::Kill
            };
            assert!(kinds_used.into_iter().all(|kind| is_expected(&kind)), "{mixture}\n{schedule}");
        }
        assert!(choices.len() > 100, "{}", choices.len());
        assert!(Mixture::generate(&FaultKinds::default(), 1).weights.is_empty());
    }

    #[test]
    fn fault_frequencies_follow_the_weights() {
        let mixture: Mixture =
            "partition 8, kill 1; for 0.15s, calm 0.15s".parse().expect("a valid mixture");
        let schedule = mixture.schedule(5, Duration::from_secs(600), 5);
        let count = |kind| {
            let injections = schedule.steps().iter().filter(|step| step.is_injection());
            injections.filter(|step| step.fault().and_then(FaultKind::of) == Some(kind)).count()
        };
        let (cuts, kills) = (count(FaultKind::Partition), count(FaultKind::Kill));
        assert!(kills > 50 && cuts > 5 * kills && cuts < 12 * kills, "{cuts} and {kills}");
    }

    #[test]
    fn invalid_mixtures_are_rejected() {
        for text in
            ["", "kill", "kill 9; for 1s, calm 1s", "floods 1; for 1s, calm 1s", "kill 1; for 1s"]
        {
            assert!(text.parse::<Mixture>().is_err(), "{text}");
        }
    }
}
