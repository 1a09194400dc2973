//! The runs of one system, live or simulated, and what they add up to.

use std::path::PathBuf;

use rashomon_checker::consistency::{Atomicity, Bounds};
use serde::Serialize;

use super::ladder::Ladder;
use super::measure::Load;
use super::plan::Common;
use super::reading::Reading;
pub use super::round::Round;
use crate::guarantees::Guarantees;
use crate::judge::Judged;
use crate::results::{Latency, Results, VerdictWord};
use crate::run::chronicle::FaultSpan;
use crate::system::Profile;
use crate::workload::WorkloadName;

/// A system to be compared.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// What it can do, on as many nodes as it is compared with.
    pub profile: Profile,
    /// Number of nodes.
    pub nodes: u16,
    /// By which guarantees it is judged, if not by its own.
    pub expect: Option<Guarantees>,
}

impl Candidate {
    /// By which guarantees it is judged.
    pub fn guarantees(&self) -> Guarantees {
        let given = &self.profile.guarantees;
        let expect = self.expect.clone();
        expect.map_or_else(|| given.clone(), |it| Guarantees { clocks: given.clocks, ..it })
    }
}

/// One run in a line.
#[derive(Clone, Debug, Serialize)]
pub struct RunLine {
    /// The seed.
    pub seed: u64,
    /// The verdict by the guarantees.
    pub verdict: VerdictWord,
    /// The verdict in a sentence.
    pub why: String,
    /// The run's directory, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<PathBuf>,
}

/// What was asked of a store, and answered.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Share {
    /// Requests that were due.
    pub due: u64,
    /// Those of them that were never sent, because no client was idle.
    pub left_out: u64,
    /// Answers.
    pub answered: u64,
    /// Answers of those that were due, if any was.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub availability: Option<f64>,
    /// How long the answers took, if there were any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
}

impl Share {
    fn of(load: &Load) -> Self {
        Share {
            due: load.due,
            left_out: load.left_out,
            answered: load.answered,
            availability: load.share(),
            latency: Latency::of(load.latencies.clone()),
        }
    }
}

/// What a store costs its clients.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Cost {
    /// Before the first fault.
    pub before: Share,
    /// While a fault stood.
    pub during: Share,
    /// After and between faults.
    pub after: Share,
    /// While links were closed, beside nodes that met a majority.
    pub majority: Share,
    /// While links were closed, beside the others.
    pub minority: Share,
    /// Answers a second, as long as clients worked.
    pub answers_per_s: f64,
    /// From when a fault was undone to the first answer beside a node that it had struck.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Latency>,
    /// After how many faults no client there got an answer again while clients worked.
    pub not_recovered: u64,
    /// From the end of all faults until all nodes served and agreed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub convergence: Option<Latency>,
    /// In how many runs they never did.
    pub not_converged: u64,
}

/// How old reads were.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Age {
    /// Reads of which it is known.
    pub reads: u64,
    /// Those of which it is not.
    pub unjudged: u64,
    /// Those whose answer had been overwritten before they began.
    pub stale: u64,
    /// Those of them that began while no fault stood.
    pub stale_in_calm: u64,
    /// How long the answers had been overwritten: over all reads, fresh ones being no time behind.
    pub behind: Latency,
    /// By how many writes, at least: the median, of 99 in a hundred, and at most.
    pub versions: [u32; 3],
    /// How far from atomic its registers were, in the worst of the runs: every read returns one of the
    /// last k writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub k: Option<Bounds<u32>>,
    /// And every read returns what would have been right at most so long before, in nanoseconds; `None`
    /// if that is not known of every run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delta_ns: Option<u64>,
}

/// What the runs of a system add up to.
#[derive(Debug, Serialize)]
pub struct Standing {
    /// Its name with its settings.
    pub name: String,
    /// On how many nodes.
    pub nodes: u16,
    /// By which guarantees it is judged.
    pub guarantees: Guarantees,
    /// Whether it kept them.
    pub verdict: VerdictWord,
    /// The same in a sentence.
    pub why: String,
    /// Every guarantee.
    pub ladder: Ladder,
    /// What it cost.
    pub cost: Cost,
    /// How old its reads were.
    pub age: Age,
    /// What it chose, as far as the runs show.
    pub reading: Reading,
    /// The runs.
    pub runs: Vec<RunLine>,
    /// Of every stale read, how long what it returned had been overwritten, in nanoseconds.
    #[serde(skip)]
    pub behind_ns: Vec<u64>,
    /// The first run over time.
    #[serde(skip)]
    pub pace: Pace,
    #[serde(skip)]
    sum: Sum,
}

/// A run over time.
#[derive(Debug, Default)]
pub struct Pace {
    /// Every request: when it was made, and whether it was answered.
    pub beats: Vec<(u64, bool)>,
    /// When stale reads were made.
    pub stale: Vec<u64>,
    /// The faults as they struck.
    pub faults: Vec<FaultSpan>,
}

/// What is added up before it is told.
#[derive(Debug, Default)]
struct Sum {
    phases: [Load; 3],
    sides: [Load; 2],
    recoveries: Vec<u64>,
    not_recovered: u64,
    convergences: Vec<u64>,
    not_converged: u64,
    reads: u64,
    unjudged: u64,
    stale_in_calm: u64,
    versions: Vec<u32>,
    atomicities: Vec<Atomicity>,
}

impl Standing {
    /// A system without a run, to be compared by a workload.
    pub fn new(candidate: &Candidate, workload: WorkloadName) -> Self {
        let guarantees = candidate.guarantees();
        Standing {
            name: crate::plan::as_given(&candidate.profile.name).to_owned(),
            nodes: candidate.nodes,
            verdict: VerdictWord::Valid,
            why: String::new(),
            ladder: Ladder::new(&guarantees, workload),
            guarantees,
            cost: Cost::default(),
            age: Age::default(),
            reading: Reading::default(),
            runs: Vec::new(),
            behind_ns: Vec::new(),
            pace: Pace::default(),
            sum: Sum::default(),
        }
    }

    /// Adds a run.
    pub fn add(&mut self, round: Round) {
        let Round { judged: Judged { results, .. }, measures } = round;
        self.ladder.add(&results);
        if self.runs.is_empty() {
            self.pace = Pace {
                stale: measures.stale.iter().map(|stale| stale.at_ns).collect(),
                beats: measures.beats,
                faults: measures.faults,
            };
        }
        let sum = &mut self.sum;
        sum.phases.iter_mut().zip(measures.phases).for_each(|(sum, load)| sum.add(load));
        sum.sides.iter_mut().zip(measures.sides).for_each(|(sum, load)| sum.add(load));
        for recovery in measures.recoveries {
            match recovery {
                Some(took) => sum.recoveries.push(took),
                None => sum.not_recovered += 1,
            }
        }
        match measures.converged_ms {
            Some(took) => sum.convergences.push(took.saturating_mul(1_000_000)),
            None => sum.not_converged += 1,
        }
        sum.reads += measures.reads;
        sum.unjudged += measures.unjudged;
        sum.atomicities.extend(measures.atomicity);
        for stale in &measures.stale {
            self.behind_ns.push(stale.behind_ns);
            sum.versions.push(stale.versions);
            sum.stale_in_calm += u64::from(!stale.in_fault);
        }
        self.note(&results);
    }

    fn note(&mut self, results: &Results) {
        let worse = |word: VerdictWord| match word {
            VerdictWord::Valid => 0,
            VerdictWord::Unknown => 1,
            VerdictWord::Violation => 2,
        };
        if self.runs.is_empty() || worse(results.verdict) > worse(self.verdict) {
            self.verdict = results.verdict;
            self.why.clone_from(&results.why);
        }
        let directory = results.run.clone();
        self.runs.push(RunLine {
            seed: results.plan.seed,
            verdict: results.verdict,
            why: results.why.clone(),
            directory: (!directory.as_os_str().is_empty()).then_some(directory),
        });
    }

    /// Adds everything up.
    pub fn finished(mut self, common: &Common) -> Self {
        let sum = std::mem::take(&mut self.sum);
        let [before, during, after] = sum.phases.each_ref().map(Share::of);
        let [majority, minority] = sum.sides.each_ref().map(Share::of);
        let seconds = common.time_limit_s * self.runs.len() as f64;
        self.cost = Cost {
            answers_per_s: (before.answered + during.answered + after.answered) as f64 / seconds,
            before,
            during,
            after,
            majority,
            minority,
            recovery: Latency::of(sum.recoveries),
            not_recovered: sum.not_recovered,
            convergence: Latency::of(sum.convergences),
            not_converged: sum.not_converged,
        };
        let fresh = sum.reads.saturating_sub(self.behind_ns.len() as u64) as usize;
        let mut behind = vec![0; fresh];
        behind.extend(&self.behind_ns);
        let mut versions = vec![0; fresh];
        versions.extend(&sum.versions);
        self.age = Age {
            reads: sum.reads,
            unjudged: sum.unjudged,
            stale: self.behind_ns.len() as u64,
            stale_in_calm: sum.stale_in_calm,
            behind: Latency::of(behind).unwrap_or_default(),
            versions: quantiles(versions),
            k: sum.atomicities.iter().map(|it| it.k).reduce(worse),
            delta_ns: longest(sum.atomicities.iter().map(|it| it.delta_ns)),
        };
        self.reading = Reading::of(&self);
        self
    }
}

/// What is known of the greater of two numbers.
fn worse(one: Bounds<u32>, other: Bounds<u32>) -> Bounds<u32> {
    Bounds {
        at_least: one.at_least.max(other.at_least),
        at_most: one.at_most.zip(other.at_most).map(|(one, other)| one.max(other)),
    }
}

/// The longest of some times, if all are known.
fn longest(mut times: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    times.try_fold(0, |longest, time| Some(longest.max(time?)))
}

/// The median, of 99 in a hundred, and the greatest; by nearest rank.
fn quantiles(sample: Vec<u32>) -> [u32; 3] {
    let sample = sample.into_iter().map(u64::from).collect();
    Latency::of(sample).map_or([0; 3], |it| [it.p50_ns, it.p99_ns, it.max_ns].map(|n| n as u32))
}
