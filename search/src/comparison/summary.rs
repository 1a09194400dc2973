//! Totals over all runs of one store in a comparison.

use std::collections::BTreeSet;
use std::mem::take;
use std::path::PathBuf;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::consistency::hierarchy::atomicity::Bounds;
use rashomon_checker::internal::verdict::guarantees::{Row, Status, untested_clauses};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::operation::statistics::Latency;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::results::Results;
use rashomon_harness::system::Profile;
use serde::Serialize;

use super::anomalies::{AnomalyCount, Uncounted, add_anomalies};
use super::hierarchy::Hierarchy;
use super::measure::Load;
use super::measured_run::{ContentionRun, MeasuredRun, RunKind, SeedRuns, Timeline};
use super::plan::SharedPlan;
use super::totals::{RunMeasures, Totals};
use super::tradeoff::{Choice, Tradeoff};
use super::visibility::Visibility;
use super::warnings::{Warning, add_warnings};

/// A store to be compared.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// The store's capabilities at this cluster size.
    pub profile: Profile,
    /// Number of nodes.
    pub nodes: u16,
    /// Guarantees to check instead of those that the store claims.
    pub expect: Option<Guarantees>,
    /// The size of the client pool, if each client is a separate process.
    pub client_programs: Option<u16>,
}

impl Candidate {
    /// Returns the guarantees to check.
    pub(crate) fn guarantees(&self) -> Guarantees {
        let given = &self.profile.guarantees;
        let expect = self.expect.clone();
        let all = expect.map_or_else(|| given.clone(), |expect| expect.with_default_clocks(given));
        all.for_cluster_size(self.nodes)
    }
}

/// The verdict of one run.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RunLine {
    /// The seed.
    pub seed: u64,
    /// The verdict.
    pub verdict: VerdictKind,
    /// A one-sentence reason for the verdict.
    pub why: String,
    /// The run's directory, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<PathBuf>,
}

impl RunLine {
    fn of(results: &Results) -> Self {
        let directory = Some(results.run.clone()).filter(|it| !it.as_os_str().is_empty());
        RunLine {
            seed: results.plan.seed,
            verdict: results.verdict,
            why: results.why.clone(),
            directory,
        }
    }
}

/// Availability and latency of a group of requests.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RequestStats {
    /// Number of requests that were scheduled. During faults, only reads and writes are counted.
    pub due: u64,
    /// Number of scheduled requests that were never sent, because no client was idle.
    pub left_out: u64,
    /// Number of requests that got a response.
    pub answered: u64,
    /// The share of the sent requests that got a response. `None` if there were none, or if over 2 % of
    /// those that were scheduled were left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub availability: Option<f64>,
    /// Latency of the responses, if there were any. In a simulation, it comes from a model of the
    /// network and the disks, whose tail says nothing about the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
}

impl RequestStats {
    /// Returns the number of requests that were sent.
    pub fn sent(&self) -> u64 {
        self.due - self.left_out
    }

    /// Returns whether too many requests were left out for an availability.
    fn lacks_clients(&self) -> bool {
        self.due > 0 && self.availability.is_none()
    }

    pub(super) fn of(load: Load) -> Self {
        RequestStats {
            due: load.due,
            left_out: load.left_out,
            answered: load.answered,
            availability: load.share(),
            latency: Latency::of(load.latencies),
        }
    }
}

/// A store's availability, latency and recovery times.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Cost {
    /// Requests before the first fault.
    pub before: RequestStats,
    /// Requests while a fault was active.
    pub during: RequestStats,
    /// Requests after and between faults.
    pub after: RequestStats,
    /// Requests on the majority side of a partition.
    pub majority: RequestStats,
    /// Requests on the minority side of a partition.
    pub minority: RequestStats,
    /// Responses per second during the workload, which sends requests at a fixed rate.
    pub answers_per_s: f64,
    /// Time from healing a fault to the first response for a client of an affected node. It includes
    /// the wait for the workload's next request, and the response may be stale; see `time_to_agree`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Latency>,
    /// Number of healed faults after which clients of the affected nodes sent requests, but got no
    /// response.
    pub not_recovered: u64,
    /// Duration of the final reads and the recovery check, which follow the workload. This is not
    /// the time that the store needs to converge: it includes Rashomon's own leadership transfers,
    /// and the last fault may have been healed long before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub convergence: Option<Latency>,
    /// Number of runs in which the nodes never converged on the same data.
    pub not_converged: u64,
}

impl Cost {
    /// Returns the counts of the requests during faults that belong to neither side of a partition.
    pub fn on_neither_side(&self) -> RequestStats {
        let rest = |count: fn(&RequestStats) -> u64| {
            count(&self.during).saturating_sub(count(&self.majority) + count(&self.minority))
        };
        RequestStats::of(Load {
            due: rest(|requests| requests.due),
            left_out: rest(|requests| requests.left_out),
            answered: rest(|requests| requests.answered),
            latencies: Vec::new(),
        })
    }
}

/// The availability of one kind of request during faults.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Availability {
    /// Requests while a fault was active.
    pub during: RequestStats,
    /// Requests on the majority side of a partition.
    pub majority: RequestStats,
    /// Requests on the minority side of a partition.
    pub minority: RequestStats,
}

impl Availability {
    fn is_empty(&self) -> bool {
        self.during.due == 0
    }
}

/// Staleness of the workload's reads. These figures depend on how often the workload overwrites a key,
/// and for how long it uses one, so they are no measure of replication lag; see `visibility`. Only `k`
/// and `delta_ns` include the final reads.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Staleness {
    /// Number of reads whose staleness could be measured.
    pub reads: u64,
    /// Number of reads whose staleness could not be measured.
    pub unjudged: u64,
    /// Number of reads that returned a value which had been overwritten before they were invoked.
    pub stale: u64,
    /// Number of stale reads invoked while no fault was active.
    pub stale_in_calm: u64,
    /// Time since the returned value was overwritten, over all reads. A fresh read counts as zero. A
    /// node's own next write to the key ends that time, however far the node lags behind.
    pub behind: Latency,
    /// Number of writes by which reads were out of date (a lower bound): the median, 99th
    /// percentile and maximum.
    pub versions: [u32; 3],
    /// k-atomicity in the worst run: every read returned one of the last k writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub k: Option<Bounds<u32>>,
    /// Δ-atomicity in the worst run: every read returned a value that was current at most this many
    /// nanoseconds earlier, in some order of the writes that follows real time. If the store orders
    /// them otherwise, this grows with the length of the run. `None` unless it is known for every run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delta_ns: Option<u64>,
}

impl Staleness {
    /// Returns whether the staleness of most reads is known, as it is for registers without siblings.
    pub fn is_measured(&self) -> bool {
        self.reads > self.unjudged
    }
}

/// The results of all runs of one store.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StoreSummary {
    /// The store's name and settings.
    pub name: String,
    /// The same for display, with the name that a store file declares in place of its path.
    #[serde(skip)]
    pub label: String,
    /// Number of nodes.
    pub nodes: u16,
    /// The guarantees that the verdict is based on.
    pub guarantees: Guarantees,
    /// The worst verdict of any run.
    pub verdict: VerdictKind,
    /// A one-sentence reason for the verdict.
    pub why: String,
    /// The results of every guarantee, claimed or not.
    pub ladder: Hierarchy,
    /// Availability, latency and recovery times.
    pub cost: Cost,
    /// The availability of reads.
    #[serde(skip_serializing_if = "Availability::is_empty")]
    pub reads: Availability,
    /// The availability of all other operations, except compare-and-sets if there are plain writes.
    #[serde(skip_serializing_if = "Availability::is_empty")]
    pub writes: Availability,
    /// The operations that count as reads, if the store defines the workload.
    #[serde(skip_serializing_if = "Option::is_none")]
    own_reads: Option<Vec<String>>,
    /// The anomalies in the measured runs and the contention runs together.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<AnomalyCount>,
    /// The anomalies that could not be counted in some of those runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub uncounted: Vec<Uncounted>,
    /// The reasons to distrust some of the figures.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
    /// The verdict of each contention run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub contention_runs: Vec<RunLine>,
    /// The verdict of each run with deletes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub deletion_runs: Vec<RunLine>,
    /// The claimed guarantees that held for clients that stay at one node, but not in a contention run.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sticky_guarantees: BTreeSet<String>,
    /// Whether a contention run has raced with lagging replicas often enough.
    #[serde(skip)]
    pub was_contended: bool,
    /// Staleness of reads.
    pub age: Staleness,
    /// Replication lag and the time to agree, if they were measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub visibility: Option<Visibility>,
    /// Whether the store got writes in place of compare-and-sets, which it lacks.
    #[serde(skip)]
    pub lacks_cas: bool,
    /// The PACELC classification.
    pub reading: Tradeoff,
    /// The verdict of each run.
    pub runs: Vec<RunLine>,
    /// The figures of each of these runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub by_run: Vec<Totals>,
    /// For every stale read, the time since its value was overwritten, in nanoseconds.
    #[serde(skip)]
    pub behind_ns: Vec<u64>,
    /// The timeline of the first run.
    #[serde(skip)]
    pub pace: Timeline,
    /// Number of clients in a measured run.
    #[serde(skip)]
    pool: u16,
    #[serde(skip)]
    measured: Vec<RunMeasures>,
    /// The results of the claimed guarantees that no run has tested.
    #[serde(skip)]
    untested: Vec<Row>,
}

impl StoreSummary {
    /// Creates empty results for `candidate` under `workload`.
    pub fn new(candidate: &Candidate, workload: WorkloadName) -> Self {
        let name = as_given(&candidate.profile.name);
        StoreSummary::named(name, candidate.nodes, candidate.guarantees(), workload)
    }

    /// Creates empty results for the store called `name`, which has made `runs`.
    pub fn for_runs(name: &str, runs: &SeedRuns) -> Self {
        let plan = &runs.measured.results.plan;
        let summary = StoreSummary::named(name, plan.nodes, plan.guarantees.clone(), plan.workload);
        StoreSummary { own_reads: runs.measured.own_reads.clone(), ..summary }
    }

    /// Like [`Self::new`], for a store that need not exist on this machine.
    pub fn named(name: &str, nodes: u16, guarantees: Guarantees, workload: WorkloadName) -> Self {
        StoreSummary {
            name: name.to_owned(),
            label: one_line(name),
            nodes,
            verdict: VerdictKind::Valid,
            why: String::new(),
            ladder: Hierarchy::new(&guarantees, workload),
            guarantees,
            cost: Cost::default(),
            reads: Availability::default(),
            writes: Availability::default(),
            own_reads: workload.custom().map(|custom| custom.reads.clone()),
            anomalies: Vec::new(),
            uncounted: Vec::new(),
            warnings: Vec::new(),
            contention_runs: Vec::new(),
            deletion_runs: Vec::new(),
            sticky_guarantees: BTreeSet::new(),
            was_contended: false,
            age: Staleness::default(),
            visibility: None,
            lacks_cas: false,
            reading: Tradeoff::default(),
            runs: Vec::new(),
            by_run: Vec::new(),
            behind_ns: Vec::new(),
            pace: Timeline::default(),
            pool: 0,
            measured: Vec::new(),
            untested: Vec::new(),
        }
    }

    /// Adds the verdicts and measurements of one seed.
    pub fn add(&mut self, runs: SeedRuns) {
        let (verdict, why) = runs.verdict();
        if self.runs.is_empty() || self.verdict.worst(verdict) != self.verdict {
            (self.verdict, self.why) = (verdict, why);
        }
        self.ladder.add(&runs);
        add_warnings(&mut self.warnings, &runs);
        let SeedRuns { measured, contention, deletion } = runs;
        let contended = contention.iter().map(|run| (&run.results, &run.anomalies));
        let anomalies = contended.chain([(&measured.results, &measured.anomalies)]);
        add_anomalies(&mut self.anomalies, &mut self.uncounted, anomalies);

        self.add_measured_run(measured);
        if let Some(run) = contention {
            self.add_contention_run(&run);
        }
        if let Some(run) = deletion {
            self.add_deletion_run(&run.results);
        }
    }

    fn add_measured_run(&mut self, run: MeasuredRun) {
        let MeasuredRun { results, measures, timeline, .. } = run;
        self.lacks_cas |= run.lacks_cas;
        self.pool = run.pool;
        if let Some(label) = results.plan.store_label() {
            self.label = one_line(label);
        }
        let untested = results.guarantees.iter().filter(|row| row.tested == Some(0));
        let untested: Vec<Row> = untested.cloned().collect();
        if self.runs.is_empty() {
            self.pace = timeline;
            self.untested = untested;
        } else {
            self.untested.retain(|row| untested.contains(row));
        }
        self.behind_ns.extend(measures.all.stale.iter().map(|stale| stale.behind_ns));
        self.measured.push(measures);
        self.runs.push(RunLine::of(&results));
    }

    fn add_contention_run(&mut self, run: &ContentionRun) {
        let results = &run.results;
        let has_lagged =
            results.plan.nodes == 1 || results.coverage.faults.iter().any(|it| it.took_effect);
        let mut is_decided = !results.untested;
        for row in &results.guarantees {
            let entry = self.ladder.get(&row.guarantee).filter(|it| it.violated == 0);
            is_decided &= entry.is_none() || row.verdict != Status::Unknown;
            if entry.is_some() && row.verdict == Status::Violated {
                self.sticky_guarantees.insert(row.guarantee.to_string());
            }
        }
        self.was_contended |= has_lagged && is_decided && run.has_enough_races;
        self.contention_runs.push(RunLine::of(results));
    }

    fn add_deletion_run(&mut self, results: &Results) {
        let is_tested =
            |name: &str| self.ladder.get(name).is_some_and(|entry| !entry.is_untested());
        self.untested.retain(|row| !is_tested(&row.guarantee));
        self.deletion_runs.push(RunLine::of(results));
    }

    /// Returns each run, with the words that tell it from the measured run of its seed.
    pub fn all_runs(&self) -> impl Iterator<Item = (&RunLine, &'static str)> {
        [
            (&self.runs, RunKind::Measured),
            (&self.contention_runs, RunKind::Contention),
            (&self.deletion_runs, RunKind::Deletion),
        ]
        .into_iter()
        .flat_map(|(runs, kind)| runs.iter().map(move |run| (run, kind.words())))
    }

    /// Returns clauses that name the claimed guarantees which no run has tested, each after a semicolon.
    pub fn untested_claims(&self) -> String {
        untested_clauses(&self.untested)
    }

    /// Computes the final statistics from the runs added so far.
    pub fn finished(mut self, shared: &SharedPlan) -> Self {
        self.sticky_guarantees
            .retain(|name| self.ladder.get(name).is_some_and(|it| it.status() == Status::Held));
        let length = shared.time_limit_s;
        let measured = take(&mut self.measured);
        let Totals { cost, reads, writes, age, visibility, .. } = Totals::of(&measured, length);
        self.visibility = visibility;
        (self.cost, self.reads, self.writes, self.age) = (cost, reads, writes, age);
        self.by_run = measured.chunks(1).map(|run| Totals::of(run, length)).collect();
        self.reading = Tradeoff::of(&self);
        let Cost { before, during, after, majority, minority, .. } = &self.cost;
        if [before, during, after, majority, minority].into_iter().any(RequestStats::lacks_clients)
        {
            // The pool may have fallen short of a rate that it should sustain.
            let rate = shared.rate_sustained_by(self.pool).min(shared.rate / 2.0);
            self.warnings.push(Warning::too_few_clients(self.totals().not_sent, self.pool, rate));
        }
        if self.reading.partition == Choice::Busy {
            self.warnings.push(Warning::unavailable_before_faults(self.own_reads.is_some()));
        }
        self
    }

    /// Returns the figures of all runs together.
    pub fn totals(&self) -> Totals {
        let StoreSummary { cost, reads, writes, age, .. } = self;
        Totals {
            cost: cost.clone(),
            reads: reads.clone(),
            writes: writes.clone(),
            age: age.clone(),
            reads_in_calm: self.by_run.iter().map(|run| run.reads_in_calm).sum(),
            not_sent: self.by_run.iter().map(|run| run.not_sent).sum(),
            visibility: self.visibility.clone(),
        }
    }
}
