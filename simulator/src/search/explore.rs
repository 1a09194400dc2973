//! Runs many seeds of any protocol in parallel, for programs that use the simulator as a library.
//!
//! The result depends only on the seeds, not on the number of threads. Seeds start in order. An
//! exploration that stops at the first violation reports the lowest violating seed, and discards
//! the results of higher seeds that have already run.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::ControlFlow::{Break, Continue};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::guarantees::{self, Row};
use rashomon_harness::internal::events::fault_log::CRASH;
use rashomon_search::pool;
use rashomon_search::triage::coverage::Coverage;

use crate::output::recorded::RecordOptions;
use crate::scenario::settings::Settings;
use crate::system::Simulated;
use crate::verdict::check::run_system_seed;
use crate::verdict::{CheckedRun, SeedError};

#[doc(hidden)]
impl CheckedRun {
    /// Returns what this run has tested.
    pub fn coverage(&self) -> Coverage {
        let results = &self.judged.results;
        let [operations, ok, fail, info] = results.totals().map(|count| count as u64);
        let is = |word: VerdictKind| u64::from(results.verdict == word);
        let mut faults: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        for fault in results.coverage.faults.iter().filter(|fault| fault.kind != CRASH) {
            let (injected, effective) = faults.entry(fault.kind.clone()).or_default();
            *injected += 1;
            *effective += u64::from(fault.took_effect);
        }
        let is_unclaimed_violation =
            |row: &&Row| !row.given && row.verdict == guarantees::Status::Violated;
        let unclaimed = results.guarantees.iter().filter(is_unclaimed_violation);
        let sightings = self.recorded.sightings.iter();
        Coverage {
            not_guaranteed: unclaimed.map(|row| (row.guarantee.clone(), 1)).collect(),
            seeds: 1,
            valid: is(VerdictKind::Valid),
            violations: is(VerdictKind::Violation),
            unknown: is(VerdictKind::Unknown) - u64::from(results.untested),
            untested: u64::from(results.untested),
            operations,
            ok,
            fail,
            info,
            overlapping: results.coverage.overlapping as u64,
            faults,
            traffic: self.recorded.traffic,
            fault_stats: self.recorded.fault_stats,
            sometimes: sightings.map(|(name, count)| (Cow::from(*name), *count)).collect(),
            virtual_ns: self.recorded.virtual_ns,
            events: self.recorded.simulated,
        }
    }
}

/// The combined result of many seeds.
#[derive(Debug, Default)]
pub struct Exploration {
    /// Coverage summed over the seeds.
    pub coverage: Coverage,
    /// The seeds with a violation, in order. Has at most one element unless
    /// [`ExploreOptions::keep_going`] is set.
    pub violations: Vec<u64>,
    /// The undecided seeds, each with the reason.
    pub unknown: Vec<(u64, String)>,
    /// The run of the lowest seed with a violation.
    pub first: Option<Box<CheckedRun>>,
}

impl Exploration {
    /// Adds a run, identified by `number`: its seed, or its position in a search.
    fn add(&mut self, number: u64, run: CheckedRun) {
        let results = &run.judged.results;
        self.coverage.add(&run.coverage());
        match results.verdict {
            VerdictKind::Unknown if results.untested => {}
            VerdictKind::Unknown => self.unknown.push((number, results.why.clone())),
            VerdictKind::Violation => self.violations.push(number),
            VerdictKind::Valid => {}
        }
        if results.verdict == VerdictKind::Violation && self.first.is_none() {
            self.first = Some(Box::new(run));
        }
    }

    /// Adds the results of later seeds.
    fn append(&mut self, later: Exploration) {
        self.coverage.add(&later.coverage);
        self.violations.extend(later.violations);
        self.unknown.extend(later.unknown);
        self.first = self.first.take().or(later.first);
    }
}

/// Options for [`explore_system`].
#[derive(Clone, Copy, Debug)]
pub struct ExploreOptions<'a> {
    /// Number of threads that run seeds.
    pub jobs: usize,
    /// Whether to continue after a violation.
    pub keep_going: bool,
    /// Set this flag to stop the exploration early.
    pub stop: &'a AtomicBool,
    /// Number of finished seeds, updated for progress reporting.
    pub done: &'a AtomicU64,
}

/// Runs `seeds` against `system` and combines the results.
///
/// # Errors
/// If a seed cannot be simulated or checked, which indicates a bug. Returns the error of the lowest
/// such seed.
pub fn explore_system(
    system: &dyn Simulated,
    settings: &Settings,
    seeds: RangeInclusive<u64>,
    options: ExploreOptions<'_>,
) -> Result<Exploration, SeedError> {
    // Seeds start in order, so when one ends the exploration, all lower seeds have already started.
    let has_ended = AtomicBool::new(false);
    let stop = || options.stop.load(Ordering::Relaxed) || has_ended.load(Ordering::Relaxed);
    let is_last = |partial: &Exploration| !options.keep_going && !partial.violations.is_empty();
    let lowest_violation = AtomicU64::new(u64::MAX);
    let explore_seed = |seed| {
        let result = run_system_seed(system, settings, seed, RecordOptions::NOTHING).map(|run| {
            let mut partial = Exploration::default();
            partial.add(seed, run);
            // A result may stay in memory until earlier seeds finish. Keep the whole run only if it
            // may be the violation with the lowest seed.
            partial.first.take_if(|_| lowest_violation.fetch_min(seed, Ordering::Relaxed) < seed);
            partial
        });
        options.done.fetch_add(1, Ordering::Relaxed);
        has_ended.fetch_or(result.as_ref().map_or(true, is_last), Ordering::Relaxed);
        result
    };
    let mut sum = Exploration::default();
    let outcome = pool::ordered(options.jobs, seeds, stop, explore_seed, |result| match result {
        Ok(partial) => {
            sum.append(partial);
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
    use crate::output::recorded::{RecordOptions, Recorded};
    use crate::scenario::Scenario;
    use crate::scenario::settings::Settings;
    use crate::system::{SimError, Stores};
    use crate::verdict::check::run_system_seed;

    /// The built-in stores, except that simulating fails for the given seed and all higher ones.
    struct FailsFromSeed(u64);

    impl Simulated for FailsFromSeed {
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
                let run = run_system_seed(&Stores, &settings, seed, RecordOptions::NOTHING);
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
                let options = ExploreOptions { jobs, keep_going, stop, done };
                explore_system(&FailsFromSeed(failing), &settings, 1..=12, options).map(|found| {
                    (
                        found.coverage,
                        found.violations,
                        found.unknown,
                        found.first.map(|run| run.seed),
                    )
                })
            };
            assert_eq!(parallel(13, true).expect("no seed fails"), all);
            // An error after the first violation counts only if the exploration keeps going.
            assert_eq!(
                parallel(first + 1, false).expect("stops at the violation"),
                sequential(first)
            );
            let failed = parallel(first + 1, true);
            assert!(matches!(failed, Err(SeedError::Simulate(seed, _)) if seed == first + 1));
        }
    }
}
