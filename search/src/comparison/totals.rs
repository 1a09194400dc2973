//! Computes a store's figures, for all of its runs or for one.

use rashomon_checker::internal::consistency::hierarchy::atomicity::Bounds;
use rashomon_harness::internal::coordinator::probe::log::Delays;
use rashomon_harness::internal::operation::statistics::Latency;
use serde::{Deserialize, Serialize};

use super::measure::{Load, Measures};
use super::summary::{Availability, Cost, RequestStats, Staleness};
use super::visibility::Visibility;

/// What is kept of a run until its store's summary is finished.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RunMeasures {
    pub(super) all: Measures,
    pub(super) reads: Measures,
    pub(super) writes: Measures,
    pub(super) responses: usize,
    pub(super) reads_in_calm: u64,
    pub(super) delays: Option<Delays>,
}

/// The figures of one or more runs.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Totals {
    /// Availability, latency and recovery times.
    pub cost: Cost,
    /// The availability of reads.
    pub reads: Availability,
    /// The availability of writes.
    pub writes: Availability,
    /// Staleness of reads.
    pub age: Staleness,
    /// Number of the reads in `age` that were invoked while no fault was active.
    #[serde(skip_serializing_if = "is_zero")]
    pub reads_in_calm: u64,
    /// Number of requests of any kind that were not sent, because no client was idle.
    pub not_sent: u64,
    /// Replication lag and the time to agree, if they were measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub visibility: Option<Visibility>,
}

impl Totals {
    /// Adds up `runs`, whose workloads each lasted `seconds`.
    pub(super) fn of(runs: &[RunMeasures], seconds: f64) -> Self {
        let all: Vec<&Measures> = runs.iter().map(|run| &run.all).collect();
        let reads: Vec<&Measures> = runs.iter().map(|run| &run.reads).collect();
        let writes: Vec<&Measures> = runs.iter().map(|run| &run.writes).collect();
        let Availability { during, majority, minority } =
            availability(&[&*reads, &writes].concat());
        let responses: usize = runs.iter().map(|run| run.responses).sum();
        let recoveries = || all.iter().flat_map(|run| run.recoveries.iter().copied());
        let convergences =
            || all.iter().map(|run| Some(run.converged_ms?.saturating_mul(1_000_000)));
        let cost = Cost {
            before: requests(&all, |run| &run.phases[0]),
            during,
            after: requests(&all, |run| &run.phases[2]),
            majority,
            minority,
            answers_per_s: responses as f64 / (seconds * runs.len() as f64),
            recovery: Latency::of(recoveries().flatten().collect()),
            not_recovered: recoveries().filter(Option::is_none).count() as u64,
            convergence: Latency::of(convergences().flatten().collect()),
            not_converged: convergences().filter(Option::is_none).count() as u64,
        };
        let not_sent = all.iter().flat_map(|run| &run.phases).map(|load| load.left_out).sum();
        let age = staleness(&all);
        let reads_in_calm = runs.iter().map(|run| run.reads_in_calm).sum();
        let reads = availability(&reads);
        let writes = availability(&writes);
        let mut delays = Delays::default();
        runs.iter().flat_map(|run| &run.delays).for_each(|other| delays.add(other));
        let is_probed = runs.iter().any(|run| run.delays.is_some());
        let visibility = is_probed.then(|| Visibility::of(&delays));
        Totals { cost, reads, writes, age, reads_in_calm, not_sent, visibility }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &u64) -> bool {
    *count == 0
}

fn requests(runs: &[&Measures], load: fn(&Measures) -> &Load) -> RequestStats {
    let mut sum = Load::default();
    runs.iter().for_each(|run| sum.add(load(run).clone()));
    RequestStats::of(sum)
}

fn availability(runs: &[&Measures]) -> Availability {
    Availability {
        during: requests(runs, |run| &run.phases[1]),
        majority: requests(runs, |run| &run.sides[0]),
        minority: requests(runs, |run| &run.sides[1]),
    }
}

fn staleness(runs: &[&Measures]) -> Staleness {
    let reads: u64 = runs.iter().map(|run| run.reads).sum();
    let stale = || runs.iter().flat_map(|run| &run.stale);
    let over_all_reads = |mut lags: Vec<u64>| {
        lags.resize(lags.len().max(reads as usize), 0);
        Latency::of(lags).unwrap_or_default()
    };
    let versions = over_all_reads(stale().map(|read| read.versions.into()).collect());
    let atomicities = || runs.iter().flat_map(|run| &run.atomicity);
    Staleness {
        reads,
        unjudged: runs.iter().map(|run| run.unjudged).sum(),
        stale: stale().count() as u64,
        stale_in_calm: stale().filter(|read| !read.in_fault).count() as u64,
        behind: over_all_reads(stale().map(|read| read.behind_ns).collect()),
        versions: [versions.p50_ns, versions.p99_ns, versions.max_ns].map(|count| count as u32),
        k: atomicities().map(|run| run.k).reduce(max_bounds),
        delta_ns: atomicities().try_fold(0, |longest, run| Some(run.delta_ns?.max(longest))),
    }
}

/// Given lower and upper bounds on two numbers, returns bounds on the larger number.
fn max_bounds(one: Bounds<u32>, other: Bounds<u32>) -> Bounds<u32> {
    Bounds {
        at_least: one.at_least.max(other.at_least),
        at_most: one.at_most.zip(other.at_most).map(|(one, other)| one.max(other)),
    }
}
