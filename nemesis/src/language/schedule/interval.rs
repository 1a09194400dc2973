//! Random faults at a chosen interval (`--nemesis-interval`).
//!
//! As in Jepsen, the interval is both the mean duration of a fault and the mean time between two
//! faults. The result is a [`Schedule`] that keeps the parameters from which its steps were
//! generated, and is stored as these parameters:
//!
//! ```text
//! seed 7
//! random faults partition,kill interval 2s until 20s nodes 5
//! ```

use std::fmt;
use std::time::Duration;

use super::Schedule;
use crate::language::syntax::{Cursor, ParseError, display_short_time, display_time};
use crate::random::fault_rounds::FaultRounds;
use crate::random::generate::FaultKinds;
use crate::random::plan::FaultPlan;
use crate::random::step_order::in_time_order;
use crate::random::swarm::Mixture;

/// Minimum interval. The times of random faults are multiples of 10 ms.
const INTERVAL_MIN: Duration = Duration::from_millis(50);
/// Maximum interval: a day.
const INTERVAL_MAX: Duration = Duration::from_secs(24 * 3_600);
/// Maximum number of intervals in a run, whose steps are all kept in memory.
const INTERVALS_MAX: u32 = 100_000;

/// The parameters of a random schedule, other than its seed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RandomFaults {
    kinds: FaultKinds,
    swarm: bool,
    interval: Duration,
    time: Duration,
    nodes: u16,
}

impl RandomFaults {
    /// Fails if the interval is out of range, or leaves no time for one fault of each kind.
    fn check(&self) -> Result<(), String> {
        let shortest = INTERVAL_MIN.max(self.time / INTERVALS_MAX);
        if !(shortest..=INTERVAL_MAX).contains(&self.interval) {
            let shortest = display_short_time(shortest);
            return Err(format!("--nemesis-interval must be from {shortest} to 24h in this run"));
        }
        let (rounds, kinds) = (FaultRounds::fitting(self.time, self.interval), &self.kinds);
        if !self.swarm && (rounds as usize) < kinds.0.len() {
            return Err(format!(
                "--nemesis-interval {}: a run of {} has time for only {rounds} of the {} kinds of \
                 fault ({kinds}); shorten the interval, raise --time-limit, or name fewer kinds",
                display_short_time(self.interval),
                display_time(self.time),
                kinds.0.len(),
            ));
        }
        Ok(())
    }

    /// Returns the kinds and weights that `seed` selects, if the faults come from swarm testing.
    pub(crate) fn mixture(&self, seed: u64) -> Option<Mixture> {
        let (strike, calm) = (self.interval, self.interval);
        self.swarm.then(|| Mixture { strike, calm, ..Mixture::generate(&self.kinds, seed) })
    }

    /// Returns the fault kinds to choose from.
    pub(crate) fn kinds(&self) -> &FaultKinds {
        &self.kinds
    }

    /// Generates the schedule for `seed`.
    pub(super) fn schedule(self, seed: u64) -> Schedule {
        let RandomFaults { ref kinds, interval, time, nodes, .. } = self;
        let schedule = match self.mixture(seed) {
            Some(mixture) => mixture.schedule(seed, time, nodes),
            None => {
                let rounds = FaultRounds::at_interval(kinds, seed, time, nodes, interval);
                Schedule::new(seed, in_time_order(rounds).collect())
            }
        };
        Schedule { random: Some(Box::new(self)), ..schedule }
    }

    /// Parses the rest of a line after `random`.
    pub(super) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let expect = |cursor: &mut Cursor<'_>, word: &str| match cursor.consume_if(word) {
            true => Ok(()),
            false => Err(cursor.error(&format!("`{word}`"))),
        };
        let swarm = cursor.consume_if("swarm");
        expect(cursor, "faults")?;
        let kinds = FaultKinds::parse(cursor)?;
        expect(cursor, "interval")?;
        let unsuitable = cursor.error("an interval that `--nemesis-interval` accepts for this run");
        let interval = cursor.parse_time()?;
        expect(cursor, "until")?;
        let time = cursor.parse_time()?;
        expect(cursor, "nodes")?;
        let nodes = cursor.parse_token("a number of nodes from 1 to 1000", |word| {
            word.parse().ok().filter(|nodes| (1..=1_000).contains(nodes))
        })?;
        let faults = RandomFaults { kinds, swarm, interval, time, nodes };
        faults.check().map(|()| faults).map_err(|_| unsuitable)
    }
}

impl fmt::Display for RandomFaults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RandomFaults { kinds, nodes, .. } = self;
        let swarm = if self.swarm { " swarm" } else { "" };
        let (interval, time) = (display_time(self.interval), display_time(self.time));
        write!(f, "random{swarm} faults {kinds} interval {interval} until {time} nodes {nodes}")
    }
}

impl Schedule {
    /// Returns the options `--nemesis` and `--nemesis-interval` that generate this schedule, if it
    /// comes from [`FaultPlan::with_interval`].
    #[doc(hidden)]
    pub fn random_arguments(&self) -> Option<String> {
        let RandomFaults { kinds, swarm, interval, .. } = self.random.as_deref()?;
        let kinds = if *swarm { "swarm".to_owned() } else { kinds.to_string() };
        Some(format!("--nemesis {kinds} --nemesis-interval {}", display_short_time(*interval)))
    }

    pub(crate) fn random_faults(&self) -> Option<&RandomFaults> {
        self.random.as_deref()
    }
}

impl FaultPlan {
    /// Returns the plan with random faults that last for `interval` on average, and are as far
    /// apart. Without an interval, or without faults, the plan is unchanged.
    ///
    /// # Errors
    /// Fails if the plan is an explicit schedule, or if the interval is out of range or leaves no
    /// time for one fault of each kind.
    #[doc(hidden)]
    pub fn with_interval(self, interval: Option<Duration>) -> Result<Self, String> {
        match (self, interval) {
            (FaultPlan::Drawn { kinds, swarm, seed, time, nodes }, Some(interval))
                if !kinds.0.is_empty() =>
            {
                let faults = RandomFaults { kinds, swarm, interval, time, nodes };
                faults.check().map(|()| FaultPlan::Given(faults.schedule(seed)))
            }
            (FaultPlan::Given(_), Some(_)) => {
                Err("--nemesis-interval applies to random faults; remove it or --schedule".into())
            }
            (plan, _) => Ok(plan),
        }
    }

    /// Returns the schedule that [`FaultPlan::with_interval`] generates, if it changes the plan.
    /// [`Schedule::with_seed`] generates the same kind of schedule for any other seed.
    ///
    /// # Errors
    /// See [`FaultPlan::with_interval`].
    #[doc(hidden)]
    pub fn schedule_at(self, interval: Option<Duration>) -> Result<Option<Schedule>, String> {
        Ok(match self.with_interval(interval)? {
            FaultPlan::Given(schedule) => Some(schedule),
            FaultPlan::Drawn { .. } => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FaultKind, Step};

    fn drawn(kinds: &str, swarm: bool, seed: u64, time: Duration) -> FaultPlan {
        FaultPlan::Drawn { kinds: kinds.parse().expect(kinds), swarm, seed, time, nodes: 5 }
    }

    fn schedule(plan: FaultPlan, interval: Duration) -> Schedule {
        plan.schedule_at(Some(interval)).expect("a valid interval").expect("a schedule")
    }

    #[test]
    fn faults_and_the_gaps_between_them_last_one_interval_on_average() {
        for interval in [100, 700, 5_000, 60_000].map(Duration::from_millis) {
            let schedule = schedule(drawn("partition,pause", false, 1, 1_000 * interval), interval);
            let steps = schedule.steps();
            for (first, injects) in [(0, true), (1, false)] {
                let pairs = steps[first..].chunks_exact(2);
                assert!(pairs.clone().all(|pair| pair[0].fault.is_injection() == injects));
                let total: Duration = pairs.clone().map(|pair| pair[1].at - pair[0].at).sum();
                let ratio = total.div_duration_f64(interval) / pairs.len() as f64;
                assert!((0.95..1.05).contains(&ratio), "{interval:?}: {ratio}");
            }
        }
    }

    #[test]
    fn an_accepted_interval_injects_every_kind_and_heals_it_in_time() {
        let mut accepted = 0;
        for seed in 0..2_000_u64 {
            let kinds = ["kill", "partition,kill", "clock,pause,link", "all"][seed as usize % 4];
            let time = Duration::from_millis(1_000 + seed * 7_919 % 40_000);
            let interval = Duration::from_millis(50 + seed * 104_729 % 9_000);
            let plan = drawn(kinds, false, seed, time);
            let Ok(Some(schedule)) = plan.clone().schedule_at(Some(interval)) else {
                assert_ne!(kinds, "kill", "there is always time for one fault");
                continue;
            };
            accepted += 1;
            let injected = schedule.steps().iter().filter_map(|it| FaultKind::of(&it.fault));
            assert!(plan.kinds().0.is_subset(&injected.collect()), "{schedule}");
            let Step { at, fault, .. } = schedule.steps().last().expect("a step");
            assert!(*at < time && plan.kinds().0.iter().any(|it| it.healing_step() == *fault));
        }
        assert!(accepted > 1_000, "{accepted}");
    }

    #[test]
    fn the_plan_is_stored_as_its_parameters_and_still_counts_as_random() {
        let (time, interval) = (Duration::from_secs(60), Duration::from_millis(1_500));
        for (seed, swarm) in (0..50).flat_map(|seed| [(seed, false), (seed, true)]) {
            let usual = drawn("all", swarm, seed, time);
            let schedule = schedule(usual.clone(), interval);
            assert_eq!(schedule.to_string().lines().count(), 2);
            assert_eq!(schedule.to_string().parse(), Ok(schedule.clone()));
            let first = self::schedule(drawn("all", swarm, 0, time), interval);
            assert_eq!(first.with_seed(seed), schedule);
            let edited = schedule.filter_map(|step| Some(step.clone()));
            assert_eq!((edited.steps(), edited.random_arguments()), (schedule.steps(), None));

            let plan = FaultPlan::Given(schedule);
            assert_eq!(plan.arguments(), format!("{} --nemesis-interval 1.5s", usual.arguments()));
            assert_eq!(plan.kinds(), usual.kinds());
            assert_eq!(plan.mixture().map(|it| it.calm), swarm.then_some(interval));
            assert!(plan.explicit_schedule().is_none() && !plan.needs_disks());
        }
    }

    #[test]
    fn clocks_jump_in_both_directions() {
        let plan = drawn("clock", false, 1, Duration::from_secs(100));
        let schedule = schedule(plan, Duration::from_secs(1)).lines().concat();
        assert!(schedule.contains("by 3s") && schedule.contains("by -3s"), "{schedule}");
    }

    #[test]
    fn unsuitable_intervals_are_rejected() {
        let plan = |seconds| drawn("partition,kill", false, 1, Duration::from_secs(seconds));
        for (plan, interval, words) in [
            (plan(20), Duration::ZERO, "from 50ms to 24h"),
            (plan(20), Duration::MAX, "from 50ms to 24h"),
            (plan(1_000_000), Duration::from_secs(1), "from 10s to 24h"),
            (plan(20), Duration::from_secs(10), "time for only 1 of the 2 kinds"),
            (FaultPlan::Given(Schedule::default()), Duration::from_secs(1), "--schedule"),
        ] {
            let error = plan.with_interval(Some(interval)).expect_err(words);
            assert!(error.contains(words), "{error}");
        }
        let line = "random faults kill interval 1s until 9s nodes 3";
        assert!(line.parse::<Schedule>().is_ok());
        for text in [
            line.replace("1s", "0s"),
            line.replace('3', "0"),
            format!("{line}; at 1s heal"),
            format!("at 1s heal; {line}"),
            format!("list crash-points; {line}"),
        ] {
            assert!(text.parse::<Schedule>().is_err(), "{text}");
        }
    }
}
