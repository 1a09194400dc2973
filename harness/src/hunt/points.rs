//! Crash point coverage: the points a hunt has seen, and how often it has tried each.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{CrashPoint, SeenPoint};
use serde::{Deserialize, Serialize};

use super::summary::PointCounts;
use super::trial::{Setup, Trial};

/// Number of runs after which a point counts as common. Further runs are not recorded, which keeps
/// the log small.
const COMMON_RUNS: u32 = 6;

/// The conditions shared by all runs that reached a point, and so probably needed to reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Preconditions {
    pub(super) store: Option<String>,
    pub(super) workload: Option<String>,
    pub(super) has_peers: bool,
    pub(super) background: BTreeSet<String>,
}

impl Preconditions {
    fn of(setup: &Setup, background: BTreeSet<String>) -> Self {
        let (store, workload) = (Some(setup.store.clone()), Some(setup.workload.clone()));
        Preconditions { store, workload, has_peers: setup.nodes > 1, background }
    }

    fn narrow(&mut self, other: &Preconditions) {
        self.store.take_if(|it| Some(&*it) != other.store.as_ref());
        self.workload.take_if(|it| Some(&*it) != other.workload.as_ref());
        self.has_peers &= other.has_peers;
        self.background.retain(|it| other.background.contains(it));
    }

    /// Scores how unlikely a run is to reach the point: 0 if it meets every condition. Settings and
    /// workload weigh less than peers and background steps, because runs more often share them by
    /// coincidence.
    fn distance(&self, setup: &Setup, background: &BTreeSet<String>) -> u32 {
        let differs =
            |need: &Option<String>, own| u32::from(need.as_ref().is_some_and(|it| it != own));
        differs(&self.store, &setup.store)
            + differs(&self.workload, &setup.workload)
            + 10 * u32::from(self.has_peers && setup.nodes == 1)
            + 3 * u32::from(!self.background.is_subset(background))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Stats {
    /// Number of runs that reached the point after their first start, capped at [`COMMON_RUNS`].
    runs: u32,
    in_work: bool,
    in_recovery: bool,
    /// The conditions shared by all those runs.
    needs: Option<Preconditions>,
    /// The setup of a run that reached the point during the first start.
    first_start: Option<Setup>,
    tried: u32,
    /// Number of times a step fired at the point: in a cluster, and on a single node.
    hits: [u32; 2],
}

impl Stats {
    fn record(&mut self, seen: &SeenPoint, setup: &Setup, needs: &Preconditions) {
        if seen.first_start > 0 {
            self.first_start.get_or_insert_with(|| setup.clone());
        }
        if seen.work == 0 && seen.recovery == 0 {
            return;
        }
        self.runs = COMMON_RUNS.min(self.runs + 1);
        // The end of a slow recovery is counted as normal work, and a function is counted once per
        // start, so discount hits that starts can explain.
        let startup_hits = seen.first_start
            + if is_call(&seen.point) && seen.first_start > 0 { seen.recovery + 1 } else { 0 };
        self.in_work |= seen.work >= startup_hits.max(1);
        self.in_recovery |= seen.recovery > 0 || seen.first_start > 0;
        self.needs.get_or_insert_with(|| needs.clone()).narrow(needs);
    }
}

/// The kind of crash point that a run targets. Each kind gets separate runs, because frequently
/// reached points would otherwise fire before any rare one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    /// Disk calls.
    Calls,
    /// Functions reached during normal operation.
    CommonFunctions,
    /// Functions reached only with a particular background step.
    RareFunctions,
    /// Log lines.
    Logs,
    /// Disk calls, at their first occurrence after a restart.
    Recovery,
    /// Functions and log lines reached during a restart.
    Startup,
}

impl Kind {
    /// Returns whether points of this kind are armed while the node is down.
    pub(super) fn follows_restarts(self) -> bool {
        matches!(self, Kind::Recovery | Kind::Startup)
    }
}

impl Stats {
    fn has_kind(&self, kind: Kind, point: &CrashPoint) -> bool {
        let Some(needs) = &self.needs else { return false };
        let is_function = matches!(point, CrashPoint::Function(_));
        match kind {
            Kind::Calls => {
                let needs_background = self.first_start.is_none() && !needs.background.is_empty();
                is_call(point) && (self.in_work || needs_background)
            }
            Kind::CommonFunctions => is_function && self.in_work && needs.background.is_empty(),
            Kind::RareFunctions => is_function && self.in_work && !needs.background.is_empty(),
            Kind::Logs => matches!(point, CrashPoint::Log(_)) && self.in_work,
            // The first call after a restart often works on a new file.
            Kind::Recovery => is_call(point),
            Kind::Startup => self.in_recovery && !is_call(point),
        }
    }

    /// Scores how thoroughly the point has been tested, on a single node or in a cluster. An
    /// attempt that never fired counts for less than one that did.
    fn coverage_score(&self, is_single: bool) -> u32 {
        let (here, all) = (self.hits[usize::from(is_single)], self.hits[0] + self.hits[1]);
        2 * here + 2 * all + self.tried.saturating_sub(all)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Points(BTreeMap<CrashPoint, Stats>);

fn is_call(point: &CrashPoint) -> bool {
    matches!(point, CrashPoint::Call { .. })
}

fn any_write() -> CrashPoint {
    CrashPoint::Call { call: "write".into(), files: "*".into(), within: None }
}

/// Returns a penalty that delays testing `point`. Renames and syncs come first because they
/// complete the steps of an atomic update, as do first writes because the file is empty before
/// them. A call restricted to a function comes after the unrestricted call.
fn priority_penalty(point: &CrashPoint) -> u32 {
    let CrashPoint::Call { call, within, .. } = point else { return 6 };
    let of_call = match &**call {
        "rename" | "fsync" | "fdatasync" | "msync" | "truncate" | CrashPoint::FIRST_WRITE => 0,
        "unlink" | "mkdir" => 3,
        _ => 2,
    };
    of_call + u32::from(within.is_some())
}

impl Points {
    /// Removes the points from `seen` that add no new information.
    pub(super) fn retain_informative(&self, trial: &Trial, seen: &mut Vec<SeenPoint>) {
        let needs = Preconditions::of(&trial.setup, trial.timeline.background());
        // A path outside the data directory may contain the run's name.
        seen.retain(
            |it| !matches!(&it.point, CrashPoint::Call { files, .. } if files.starts_with('/')),
        );
        // Keep only points that can be written in a schedule.
        seen.retain(|it| {
            it.point.to_string().parse().is_ok_and(|read: CrashPoint| read == it.point)
        });
        seen.retain(|seen| {
            self.0.get(&seen.point).is_none_or(|known| {
                let mut stats = known.clone();
                stats.record(seen, &trial.setup, &needs);
                stats != *known
            })
        });
    }

    /// Records a run that reached the points `seen` and whose steps fired at the points `hit`.
    pub(super) fn add<'a>(
        &mut self,
        trial: &Trial,
        seen: &[SeenPoint],
        hit: impl Iterator<Item = &'a CrashPoint>,
    ) {
        let needs = Preconditions::of(&trial.setup, trial.timeline.background());
        for seen in seen {
            self.0.entry(seen.point.clone()).or_default().record(seen, &trial.setup, &needs);
        }
        trial.timeline.points().for_each(|it| self.0.entry(it.clone()).or_default().tried += 1);
        let size = usize::from(trial.setup.nodes == 1);
        hit.for_each(|it| self.0.entry(it.clone()).or_default().hits[size] += 1);
        self.0.remove(&any_write());
    }

    /// Returns the points of `kind` that are not `excluded`, with their statistics and conditions.
    fn candidates<'a>(
        &'a self,
        kind: Kind,
        excluded: &BTreeSet<CrashPoint>,
    ) -> impl Iterator<Item = (&'a CrashPoint, &'a Stats, &'a Preconditions)> {
        let candidates = self
            .0
            .iter()
            .filter(move |(it, stats)| stats.has_kind(kind, it) && !excluded.contains(it));
        candidates.filter_map(|(point, stats)| Some((point, stats, stats.needs.as_ref()?)))
    }

    /// Returns the conditions for reaching the least-tried point of `kind`.
    pub(super) fn least_tried(
        &self,
        kind: Kind,
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Option<&Preconditions> {
        let coverage_score =
            |stats: &Stats| stats.coverage_score(false) + stats.coverage_score(true);
        let candidates = self.candidates(kind, excluded);
        Some(
            candidates
                .min_by_key(|(point, stats, _)| {
                    (coverage_score(stats) + 2 * priority_penalty(point), rng.random::<u32>())
                })?
                .2,
        )
    }

    /// Returns up to `count` of the least-tried points of `kind`, preferring those that the run is likely to reach.
    pub(super) fn choose(
        &self,
        kind: Kind,
        (setup, background): (&Setup, &BTreeSet<String>),
        excluded: &BTreeSet<CrashPoint>,
        count: usize,
        rng: &mut ChaCha8Rng,
    ) -> Vec<CrashPoint> {
        let mut ranked = Vec::new();
        for (point, stats, needs) in self.candidates(kind, excluded) {
            let penalty = 2 * needs.distance(setup, background) + priority_penalty(point);
            let score = stats.coverage_score(setup.nodes == 1) + penalty;
            ranked.push((score, rng.random::<u32>(), point));
        }
        ranked.sort();
        ranked.into_iter().take(count).map(|(.., point)| point.clone()).collect()
    }

    /// Returns a random disk call that the run is likely to reach, regardless of how often it was
    /// tried. The conditions are only guesses, so it sometimes returns a write to any file, which
    /// every run reaches.
    pub(super) fn likely_call(
        &self,
        (setup, background): (&Setup, &BTreeSet<String>),
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Option<CrashPoint> {
        let likely = self.candidates(Kind::Calls, excluded);
        let likely = likely.filter(|(.., needs)| needs.distance(setup, background) <= 2);
        let likely = Vec::from_iter(likely).choose(rng).map(|(point, ..)| (*point).clone());
        let any = Some(any_write()).filter(|it| !excluded.contains(it));
        if rng.random_bool(0.3) { any.or(likely) } else { likely.or(any) }
    }

    /// Returns the least-tried disk call seen during a first start, and a setup that reached it.
    pub(super) fn first_start(
        &self,
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Option<(&CrashPoint, &Setup)> {
        let candidates =
            self.0.iter().filter(|(point, _)| is_call(point) && !excluded.contains(point));
        let candidates = candidates
            .filter_map(|(point, stats)| Some((point, stats, stats.first_start.as_ref()?)));
        let (point, _, setup) = candidates.min_by_key(|(_, stats, _)| {
            (stats.needs.is_some(), stats.tried, rng.random::<u32>())
        })?;
        Some((point, setup))
    }

    /// Returns the coverage of disk calls and of all other points.
    pub(super) fn counts(&self) -> [PointCounts; 2] {
        let mut counts = [PointCounts::default(); 2];
        for (point, stats) in &self.0 {
            let counts = &mut counts[usize::from(!is_call(point))];
            counts.seen += 1;
            counts.first_start_only +=
                usize::from(stats.needs.is_none() && stats.first_start.is_some());
            counts.tried += usize::from(stats.tried > 0);
            counts.hit += usize::from(stats.hits != [0, 0]);
        }
        counts
    }
}
