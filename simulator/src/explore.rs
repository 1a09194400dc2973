//! Many seeds, on several threads, one run a thread: what is found, and what was really tested.
//!
//! Seeds are handed out in order, and what is told of an exploration depends on the seeds alone,
//! not on how many threads ran them: when it stops at the first violation, that is the violation
//! of the least seed, and seeds beyond it count for nothing even if they were run.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use serde::{Deserialize, Serialize};

use super::system::{Simulated, Stores};
use super::verdict::{Seed, SeedError, run_seed_of};
use super::{Hardship, RecordOptions, Settings, Traffic};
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

/// What is kept of a seed.
struct Kept {
    coverage: Coverage,
    unknown: Option<String>,
    violation: bool,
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
    let progress = Mutex::new(Progress::new(seeds, manner.keep_going));
    let lock = || progress.lock().expect("no thread panics with the lock held");
    let next = || lock().begin();
    let first: Mutex<Option<Box<Seed>>> = Mutex::default();
    thread::scope(|scope| {
        for _ in 0..manner.jobs {
            scope.spawn(|| {
                while !manner.stop.load(Ordering::Relaxed)
                    && let Some(seed) = next()
                {
                    let result = run_seed_of(system, settings, seed, RecordOptions::NOTHING);
                    let result = result.map(|run| keep(run, &first));
                    manner.done.fetch_add(1, Ordering::Relaxed);
                    lock().add(seed, result);
                }
            });
        }
    });
    let sum = progress.into_inner().expect("no thread has panicked").sum?;
    Ok(Exploration { first: first.into_inner().expect("no thread has panicked"), ..sum })
}

/// Keeps of a run what is to be summed up, and all of the violation with the least seed.
fn keep(run: Seed, first: &Mutex<Option<Box<Seed>>>) -> Kept {
    let (verdict, why) = (run.judged.results.verdict, &run.judged.results.why);
    let kept = Kept {
        coverage: Coverage::of(&run),
        unknown: (verdict == VerdictWord::Unknown && !run.judged.results.untested)
            .then(|| why.clone()),
        violation: verdict == VerdictWord::Violation,
    };
    if kept.violation {
        let mut first = first.lock().expect("no thread panics with the lock held");
        if first.as_ref().is_none_or(|known| run.seed < known.seed) {
            *first = Some(Box::new(run));
        }
    }
    kept
}

/// Seeds are summed up in their order as soon as they can be, so a search of days takes no more memory than a short one.
struct Progress {
    to_run: RangeInclusive<u64>,
    /// Seeds beyond this one count for nothing.
    last: u64,
    keep_going: bool,
    /// Seeds that still run, and later ones that wait for them.
    open: BTreeMap<u64, Option<Result<Kept, SeedError>>>,
    sum: Result<Exploration, SeedError>,
}

impl Progress {
    fn new(to_run: RangeInclusive<u64>, keep_going: bool) -> Self {
        let (last, open, sum) = (*to_run.end(), BTreeMap::new(), Ok(Exploration::default()));
        Progress { to_run, last, keep_going, open, sum }
    }

    /// The next seed to run.
    fn begin(&mut self) -> Option<u64> {
        let seed = self.to_run.next().filter(|seed| *seed <= self.last)?;
        self.open.insert(seed, None);
        Some(seed)
    }

    fn add(&mut self, seed: u64, result: Result<Kept, SeedError>) {
        if !result.as_ref().is_ok_and(|kept| self.keep_going || !kept.violation) {
            self.last = self.last.min(seed);
        }
        self.open.insert(seed, Some(result));
        while let Ok(sum) = &mut self.sum
            && let Some(mut first) = self.open.first_entry().filter(|it| *it.key() <= self.last)
            && let Some(result) = first.get_mut().take()
        {
            let (seed, _) = first.remove_entry();
            match result {
                Ok(kept) => {
                    sum.coverage.add(kept.coverage);
                    sum.unknown.extend(kept.unknown.map(|why| (seed, why)));
                    sum.violations.extend(kept.violation.then_some(seed));
                }
                Err(error) => self.sum = Err(error),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn seeds_that_end_in_any_order_are_summed_in_theirs_and_not_kept() {
        for case in 0..200 {
            let mut rng = ChaCha8Rng::seed_from_u64(case);
            let (seeds, keep_going) = (u64::MAX - 40..=u64::MAX, rng.random());
            let mut wrong: Vec<u64> = seeds.clone().filter(|_| rng.random_bool(0.1)).collect();
            let mut progress = Progress::new(seeds.clone(), keep_going);
            let mut running: Vec<u64> = (0..4).filter_map(|_| progress.begin()).collect();
            while !running.is_empty() {
                let seed = running.remove(rng.random_range(0..running.len()));
                let coverage = Coverage { seeds: 1, ..Coverage::default() };
                let violation = wrong.contains(&seed);
                progress.add(seed, Ok(Kept { coverage, unknown: None, violation }));
                running.extend(progress.begin());
                let oldest = progress.open.keys().next();
                assert!(oldest == running.first() || oldest > Some(&progress.last), "case {case}");
            }
            let last = wrong.first().copied().filter(|_| !keep_going).unwrap_or(u64::MAX);
            wrong.retain(|seed| *seed <= last);
            let sum = progress.sum.expect("no seed has failed");
            assert_eq!((sum.coverage.seeds, sum.violations), (last - seeds.start() + 1, wrong));
        }
    }
}
