//! Random faults at a chosen interval (`--nemesis-interval`), or with only some disk faults.
//!
//! As in Jepsen, the interval is both the mean duration of a fault and the mean time between two
//! faults. The result is a [`Schedule`] that keeps the parameters from which its steps were
//! generated, and is stored as these parameters:
//!
//! ```text
//! seed 7
//! random faults partition,kill interval 2s until 20s nodes 5
//! ```
//!
//! With [`DiskFaults`], the kinds are followed by `using power-loss`, and the interval is optional.

use std::fmt;
use std::time::Duration;

use super::Schedule;
use crate::language::schedule::random::disk_faults::DiskFaults;
use crate::language::schedule::random::fault_rounds::FaultRounds;
use crate::language::schedule::random::generate::{FaultKind, FaultKinds};
use crate::language::schedule::random::plan::FaultPlan;
use crate::language::schedule::random::step_order::in_time_order;
use crate::language::schedule::random::swarm::Mixture;
use crate::language::syntax::{Cursor, ParseError, display_short_time, display_time};

/// Minimum interval. The times of random faults are multiples of 10 ms.
const INTERVAL_MIN: Duration = Duration::from_millis(50);
/// Maximum interval: a day.
const INTERVAL_MAX: Duration = Duration::from_secs(24 * 3_600);
/// Maximum number of intervals in a run, whose steps are all kept in memory.
const INTERVALS_MAX: u32 = 100_000;
/// Maximum length of a run without an interval, for the same reason.
const TIME_MAX: Duration = Duration::from_secs(72 * 3_600);

/// The parameters of a random schedule, other than its seed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RandomFaults {
    kinds: FaultKinds,
    swarm: bool,
    /// Without an interval, faults have the times of a [`FaultPlan::Drawn`].
    interval: Option<Duration>,
    disk: Option<DiskFaults>,
    time: Duration,
    nodes: u16,
}

impl RandomFaults {
    /// Fails if the interval is out of range, or leaves no time for one fault of each kind.
    fn check(&self) -> Result<(), String> {
        let Some(interval) = self.interval else {
            let why = "--nemesis disk needs --nemesis-interval in a run of over 72 hours";
            return if self.time <= TIME_MAX { Ok(()) } else { Err(why.into()) };
        };
        let shortest = INTERVAL_MIN.max(self.time / INTERVALS_MAX);
        if !(shortest..=INTERVAL_MAX).contains(&interval) {
            let shortest = display_short_time(shortest);
            return Err(format!("--nemesis-interval must be from {shortest} to 24h in this run"));
        }
        let (rounds, kinds) = (FaultRounds::fitting(self.time, interval), &self.kinds);
        if !self.swarm && (rounds as usize) < kinds.0.len() {
            return Err(format!(
                "--nemesis-interval {}: a run of {} has time for only {rounds} of the {} kinds of \
                 fault ({kinds}); shorten the interval, raise --time-limit, or name fewer kinds",
                display_short_time(interval),
                display_time(self.time),
                kinds.0.len(),
            ));
        }
        Ok(())
    }

    /// Returns the kinds and weights that `seed` selects, if the faults come from swarm testing.
    pub(crate) fn mixture(&self, seed: u64) -> Option<Mixture> {
        let (strike, calm) = (self.interval?, self.interval?);
        self.swarm.then(|| Mixture { strike, calm, ..Mixture::generate(&self.kinds, seed) })
    }

    /// Returns the fault kinds to choose from.
    pub(crate) fn kinds(&self) -> &FaultKinds {
        &self.kinds
    }

    /// Generates the schedule for `seed`.
    pub(super) fn schedule(self, seed: u64) -> Schedule {
        let RandomFaults { ref kinds, interval, disk, time, nodes, .. } = self;
        let schedule = match self.mixture(seed) {
            Some(mixture) => mixture.schedule(seed, time, nodes),
            None => {
                let rounds = match interval {
                    Some(interval) => FaultRounds::at_interval(kinds, seed, time, nodes, interval),
                    None => FaultRounds::new(kinds, seed, time, nodes),
                };
                let limited = rounds.map(|fault| match disk {
                    Some(disk) => disk.limit(fault),
                    None => fault,
                });
                Schedule::new(seed, in_time_order(limited).collect())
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
        let is_limited = !swarm && cursor.consume_if("using");
        let disk = is_limited.then(|| DiskFaults::parse(cursor)).transpose()?;
        let has_interval = !is_limited || cursor.peek() == "interval";
        if has_interval {
            expect(cursor, "interval")?;
        }
        let unsuitable = cursor.error("an interval that `--nemesis-interval` accepts for this run");
        let interval = has_interval.then(|| cursor.parse_time()).transpose()?;
        expect(cursor, "until")?;
        let time = cursor.parse_time()?;
        expect(cursor, "nodes")?;
        let nodes = cursor.parse_token("a number of nodes from 1 to 1000", |word| {
            word.parse().ok().filter(|nodes| (1..=1_000).contains(nodes))
        })?;
        let faults = RandomFaults { kinds, swarm, interval, disk, time, nodes };
        faults.check().map(|()| faults).map_err(|_| unsuitable)
    }
}

impl fmt::Display for RandomFaults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RandomFaults { kinds, nodes, .. } = self;
        let swarm = if self.swarm { " swarm" } else { "" };
        write!(f, "random{swarm} faults {kinds}")?;
        if let Some(disk) = self.disk {
            write!(f, " using {disk}")?;
        }
        if let Some(interval) = self.interval {
            write!(f, " interval {}", display_time(interval))?;
        }
        write!(f, " until {} nodes {nodes}", display_time(self.time))
    }
}

impl Schedule {
    /// Returns the options `--nemesis` and `--nemesis-interval` that generate this schedule, if it
    /// comes from [`FaultPlan::with_interval`] or [`FaultPlan::with_disk_faults`].
    pub fn random_arguments(&self) -> Option<String> {
        let RandomFaults { kinds, swarm, interval, .. } = self.random.as_deref()?;
        let kinds = if *swarm { "swarm".to_owned() } else { kinds.to_string() };
        let option = |interval| format!(" --nemesis-interval {}", display_short_time(interval));
        Some(format!("--nemesis {kinds}{}", interval.map(option).unwrap_or_default()))
    }

    pub(crate) fn random_faults(&self) -> Option<&RandomFaults> {
        self.random.as_deref()
    }
}

#[doc(hidden)]
impl FaultPlan {
    /// Returns the plan with random faults that last for `interval` on average, and are as far
    /// apart. Without an interval, or without faults, the plan is unchanged.
    ///
    /// # Errors
    /// Fails if the plan is an explicit schedule, or if the interval is out of range or leaves no
    /// time for one fault of each kind.
    pub fn with_interval(self, interval: Option<Duration>) -> Result<Self, String> {
        match (self, interval) {
            (FaultPlan::Drawn { kinds, swarm, seed, time, nodes }, Some(_))
                if !kinds.0.is_empty() =>
            {
                let faults = RandomFaults { kinds, swarm, interval, disk: None, time, nodes };
                faults.check().map(|()| FaultPlan::Given(faults.schedule(seed)))
            }
            (FaultPlan::Given(_), Some(_)) => {
                Err("--nemesis-interval applies to random faults; remove it or --schedule".into())
            }
            (plan, _) => Ok(plan),
        }
    }

    /// Like [`FaultPlan::with_interval`], but limits the kind `disk` to `disk`, unless the plan uses
    /// swarm testing.
    ///
    /// # Errors
    /// Also fails if the run is too long to have no interval.
    pub fn with_disk_faults(
        self,
        disk: Option<DiskFaults>,
        interval: Option<Duration>,
    ) -> Result<Self, String> {
        match self {
            FaultPlan::Drawn { kinds, swarm: false, seed, time, nodes }
                if disk.is_some() && kinds.0.contains(&FaultKind::Disk) =>
            {
                let faults = RandomFaults { kinds, swarm: false, interval, disk, time, nodes };
                faults.check().map(|()| FaultPlan::Given(faults.schedule(seed)))
            }
            plan => plan.with_interval(interval),
        }
    }

    /// Returns whether the faults are random and come one at a time, without a chosen interval.
    pub fn has_default_timing(&self) -> bool {
        match self {
            FaultPlan::Drawn { swarm, .. } => !swarm,
            FaultPlan::Given(schedule) => {
                schedule.random_faults().is_some_and(|faults| faults.interval.is_none())
            }
        }
    }

    /// Returns the faults to which [`FaultPlan::with_disk_faults`] has limited the kind `disk`.
    pub fn disk_faults(&self) -> Option<DiskFaults> {
        match self {
            FaultPlan::Given(schedule) => schedule.random_faults()?.disk,
            FaultPlan::Drawn { .. } => None,
        }
    }

    /// Returns the schedule that [`FaultPlan::with_interval`] generates, if it changes the plan.
    /// [`Schedule::with_seed`] generates the same kind of schedule for any other seed.
    ///
    /// # Errors
    /// See [`FaultPlan::with_interval`].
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
    use crate::language::schedule::random::generate::FaultKind;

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
                assert!(pairs.clone().all(|pair| pair[0].is_injection() == injects));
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
            let injected =
                schedule.steps().iter().filter_map(|it| it.fault().and_then(FaultKind::of));
            assert!(plan.kinds().0.is_subset(&injected.collect()), "{schedule}");
            let last = schedule.steps().last().expect("a step");
            assert!(
                last.at < time
                    && plan.kinds().0.iter().any(|it| last.fault() == Some(&it.healing_step()))
            );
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
    fn limited_disk_faults_are_stored_and_leave_other_kinds_alone() {
        for (fills_disks, seconds) in [(false, None), (true, None), (false, Some(2))] {
            let interval = seconds.map(Duration::from_secs);
            let usual = drawn("pause,disk", false, 1, Duration::from_secs(600));
            let disk = Some(DiskFaults { fills_disks });
            let plan = usual.clone().with_disk_faults(disk, interval).expect("a plan");
            let usual = usual.with_interval(interval).expect("a plan");
            assert_eq!((plan.arguments(), plan.kinds()), (usual.arguments(), usual.kinds()));
            assert_eq!((plan.has_power_loss(), plan.needs_disks()), (true, fills_disks));
            let steps = |plan: &FaultPlan, verb: &str| {
                let steps = plan.steps().map(|(_, step)| step);
                Vec::from_iter(steps.filter(|step| step.verb() == verb))
            };
            assert_eq!(steps(&plan, "pause"), steps(&usual, "pause"));
            let verbs = ["power-loss", "full-disk", "stall", "fsync-failure"];
            let is_used = verbs.map(|verb| !steps(&plan, verb).is_empty());
            assert_eq!(is_used, [true, fills_disks, false, false]);
            let FaultPlan::Given(schedule) = plan else { panic!("the plan is not a schedule") };
            assert_eq!(schedule.to_string().parse(), Ok(schedule));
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
