//! Many seeds, on several threads, one run a thread: what is found, and what was really tested.
//!
//! Seeds are handed out in order, and what is told of an exploration depends on the seeds alone,
//! not on how many threads ran them: when it stops at the first violation, that is the violation
//! of the least seed, and seeds beyond it count for nothing even if they were run.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::ControlFlow::{Break, Continue};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use serde::{Deserialize, Serialize};

use super::system::{Simulated, Stores};
use super::verdict::{Seed, SeedError, run_seed_of};
use super::{Hardship, RecordOptions, Settings, Traffic, pool};
use rashomon_harness::guarantees::{self, Row};
use rashomon_harness::results::VerdictWord;

/// What was really tested, summed over seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// Seeds that were run.
    pub seeds: u64,
    /// Seeds without a violation, in which something was tested.
    pub valid: u64,
    /// Seeds with a violation.
    pub violations: u64,
    /// Seeds that could not be decided.
    pub unknown: u64,
    /// Seeds in which nothing was tested: no read succeeded, or no fault took effect.
    pub untested: u64,
    /// Guarantees that the store does not give, and how many seeds show that it breaks them.
    pub not_guaranteed: BTreeMap<Cow<'static, str>, u64>,
    /// Operations.
    pub operations: u64,
    /// Operations that happened.
    pub ok: u64,
    /// Operations that certainly did not happen.
    pub fail: u64,
    /// Operations of unknown fate.
    pub info: u64,
    /// Operations that were under way while a fault stood.
    pub overlapping: u64,
    /// Faults by kind: how many struck, and how many of them bit.
    pub faults: BTreeMap<String, (u64, u64)>,
    /// What the network did.
    pub traffic: Traffic,
    /// What the nodes went through.
    pub hardship: Hardship,
    /// What was looked out for, and how often it was seen.
    pub sometimes: BTreeMap<Cow<'static, str>, u64>,
    /// The worlds' time, in nanoseconds.
    pub virtual_ns: u64,
    /// Simulated events.
    pub events: u64,
}

impl Coverage {
    fn of(seed: &Seed) -> Self {
        let results = &seed.judged.results;
        let [operations, ok, fail, info] = results.totals().map(|count| count as u64);
        let is = |word: VerdictWord| u64::from(results.verdict == word);
        let mut faults: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        for fault in &results.coverage.faults {
            let (struck, bit) = faults.entry(fault.kind.clone()).or_default();
            *struck += 1;
            *bit += u64::from(fault.took_effect);
        }
        let is_unkept = |row: &&Row| !row.given && row.verdict == guarantees::Kept::Violated;
        let unkept = results.guarantees.iter().filter(is_unkept);
        let sightings = seed.recorded.sightings.iter();
        Coverage {
            not_guaranteed: unkept.map(|row| (row.guarantee.clone(), 1)).collect(),
            seeds: 1,
            valid: is(VerdictWord::Valid),
            violations: is(VerdictWord::Violation),
            unknown: is(VerdictWord::Unknown) - u64::from(results.untested),
            untested: u64::from(results.untested),
            operations,
            ok,
            fail,
            info,
            overlapping: results.coverage.overlapping as u64,
            faults,
            traffic: seed.recorded.traffic,
            hardship: seed.recorded.hardship,
            sometimes: sightings.map(|(what, count)| (Cow::from(*what), *count)).collect(),
            virtual_ns: seed.recorded.virtual_ns,
            events: seed.recorded.simulated,
        }
    }

    /// Adds what was tested by others.
    pub fn add(&mut self, other: Coverage) {
        self.seeds += other.seeds;
        self.valid += other.valid;
        self.violations += other.violations;
        self.unknown += other.unknown;
        self.untested += other.untested;
        for (guarantee, seeds) in other.not_guaranteed {
            *self.not_guaranteed.entry(guarantee).or_default() += seeds;
        }
        self.operations += other.operations;
        self.ok += other.ok;
        self.fail += other.fail;
        self.info += other.info;
        self.overlapping += other.overlapping;
        for (kind, (struck, bit)) in other.faults {
            let sum = self.faults.entry(kind).or_default();
            *sum = (sum.0 + struck, sum.1 + bit);
        }
        self.traffic.add(other.traffic);
        self.hardship.add(other.hardship);
        for (what, count) in other.sometimes {
            *self.sometimes.entry(what).or_default() += count;
        }
        self.virtual_ns += other.virtual_ns;
        self.events += other.events;
    }
}

/// What came out of many seeds.
#[derive(Debug, Default)]
pub struct Exploration {
    /// What was really tested.
    pub coverage: Coverage,
    /// The seeds with a violation, in order; one of them if it was stopped at the first.
    pub violations: Vec<u64>,
    /// The seeds that could not be decided, with why.
    pub unknown: Vec<(u64, String)>,
    /// The run of the least seed with a violation.
    pub first: Option<Box<Seed>>,
}

impl Exploration {
    /// Adds a run, under a number of its own: that of its seed, or of its place in a search.
    pub fn add(&mut self, number: u64, run: Seed) {
        let results = &run.judged.results;
        self.coverage.add(Coverage::of(&run));
        match results.verdict {
            VerdictWord::Unknown if results.untested => {}
            VerdictWord::Unknown => self.unknown.push((number, results.why.clone())),
            VerdictWord::Violation => self.violations.push(number),
            VerdictWord::Valid => {}
        }
        if results.verdict == VerdictWord::Violation && self.first.is_none() {
            self.first = Some(Box::new(run));
        }
    }

    /// Adds the results of later seeds.
    fn append(&mut self, later: Exploration) {
        self.coverage.add(later.coverage);
        self.violations.extend(later.violations);
        self.unknown.extend(later.unknown);
        self.first = self.first.take().or(later.first);
    }
}

/// How to go about it.
#[derive(Clone, Copy, Debug)]
pub struct Manner<'a> {
    /// How many threads run seeds.
    pub jobs: usize,
    /// Whether to go on after a violation.
    pub keep_going: bool,
    /// Turns true when it is to stop early.
    pub stop: &'a AtomicBool,
    /// Counts the seeds that were run, for whoever watches.
    pub done: &'a AtomicU64,
}

/// Runs seeds of a store of the project and sums up what came out.
///
/// # Errors
/// When a seed could not be run or judged, which would be a bug; that of the least such seed.
pub fn explore(
    settings: &Settings,
    seeds: RangeInclusive<u64>,
    manner: Manner<'_>,
) -> Result<Exploration, SeedError> {
    explore_of(&Stores, settings, seeds, manner)
}

/// [`explore`] for any system.
///
/// # Errors
/// As there.
pub fn explore_of(
    system: &dyn Simulated,
    settings: &Settings,
    seeds: RangeInclusive<u64>,
    manner: Manner<'_>,
) -> Result<Exploration, SeedError> {
    // Seeds start in order, so once one has ended the exploration, all that count have started.
    let has_ended = AtomicBool::new(false);
    let stop = || manner.stop.load(Ordering::Relaxed) || has_ended.load(Ordering::Relaxed);
    let is_last = |one: &Exploration| !manner.keep_going && !one.violations.is_empty();
    let least_violation = AtomicU64::new(u64::MAX);
    let explore_seed = |seed| {
        let result = run_seed_of(system, settings, seed, RecordOptions::NOTHING).map(|run| {
            let mut one = Exploration::default();
            one.add(seed, run);
            // Results may wait for earlier seeds. Keep a whole run only if it may be the first.
            one.first.take_if(|_| least_violation.fetch_min(seed, Ordering::Relaxed) < seed);
            one
        });
        manner.done.fetch_add(1, Ordering::Relaxed);
        has_ended.fetch_or(result.as_ref().map_or(true, is_last), Ordering::Relaxed);
        result
    };
    let mut sum = Exploration::default();
    let outcome = pool::ordered(manner.jobs, seeds, stop, explore_seed, |result| match result {
        Ok(one) => {
            sum.append(one);
            if is_last(&sum) { Break(Ok(())) } else { Continue(()) }
        }
        Err(error) => Break(Err(error)),
    });
    outcome.break_value().transpose()?;
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rashomon_harness::system::Profile;

    use super::*;
    use crate::system::SimError;
    use crate::{Recorded, Scenario};

    /// The built-in stores, except that seeds from the given one on cannot be simulated.
    struct FailsFrom(u64);

    impl Simulated for FailsFrom {
        fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
            Stores.profile(name, nodes)
        }

        fn simulate(
            &self,
            scenario: &Scenario,
            record: RecordOptions,
        ) -> Result<Recorded, SimError> {
            if scenario.seed >= self.0 {
                Stores.profile("no-such-store", 1)?;
            }
            Stores.simulate(scenario, record)
        }
    }

    #[test]
    fn any_number_of_threads_gives_the_result_of_a_sequential_loop() {
        let settings = Settings {
            profile: Stores.profile("raft", 3).expect("a built-in store"),
            bug: Some("follower-read".to_owned()),
            workload: Default::default(),
            nemesis: "kill".parse().expect("a fault kind"),
            schedule: None,
            swarm: false,
            choices: None,
            nodes: 3,
            concurrency: 3,
            rate: 15.0,
            time_limit: Duration::from_secs(2),
        };
        let sequential = |last| {
            let mut sum = Exploration::default();
            for seed in 1..=last {
                let run = run_seed_of(&Stores, &settings, seed, RecordOptions::NOTHING);
                sum.add(seed, run.expect("the seed runs"));
            }
            (sum.coverage, sum.violations, sum.unknown, sum.first.map(|run| run.seed))
        };
        let all = sequential(12);
        assert!((2..12).contains(&all.1.len()), "expected mixed verdicts: {:?}", all.1);
        let first = all.1[0];
        for jobs in [1, 2, 7] {
            let parallel = |failing, keep_going| {
                let (stop, done) = (&AtomicBool::new(false), &AtomicU64::new(0));
                let manner = Manner { jobs, keep_going, stop, done };
                explore_of(&FailsFrom(failing), &settings, 1..=12, manner).map(|it| {
                    (it.coverage, it.violations, it.unknown, it.first.map(|run| run.seed))
                })
            };
            assert_eq!(parallel(13, true).expect("no seed fails"), all);
            // An error after the first violation counts only if the exploration keeps going.
            assert_eq!(parallel(first + 1, false).expect("it ends earlier"), sequential(first));
            let failed = parallel(first + 1, true);
            assert!(matches!(failed, Err(SeedError::Simulate(seed, _)) if seed == first + 1));
        }
    }
}
