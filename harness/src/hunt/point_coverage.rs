//! Crash point coverage: the points a hunt has seen, and how often it has tried each.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{CrashPoint, SeenPoint};
use serde::{Deserialize, Serialize};

use super::summary::PointCounts;
use super::trial::{Setup, Trial};

/// Maximum number of runs that are counted as having reached one crash point. The limit keeps the
/// log small.
const COUNTED_RUNS_MAX: u32 = 6;

/// The store settings, workload and background actions common to all runs that reached a crash
/// point. A new run probably needs them to reach that point.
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

    fn intersect_with(&mut self, other: &Preconditions) {
        self.store.take_if(|it| Some(&*it) != other.store.as_ref());
        self.workload.take_if(|it| Some(&*it) != other.workload.as_ref());
        self.has_peers &= other.has_peers;
        self.background.retain(|it| other.background.contains(it));
    }

    /// Scores how unlikely a run is to reach the crash point: 0 if the run meets all preconditions.
    /// A different store setting or workload adds little, because it may be a precondition only by
    /// chance. Having no peers or lacking a background action adds more.
    fn mismatch_score(&self, setup: &Setup, background: &BTreeSet<String>) -> u32 {
        let differs =
            |need: &Option<String>, own| u32::from(need.as_ref().is_some_and(|it| it != own));
        differs(&self.store, &setup.store)
            + differs(&self.workload, &setup.workload)
            + 10 * u32::from(self.has_peers && setup.nodes == 1)
            + 3 * u32::from(!self.background.is_subset(background))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct CrashPointStats {
    /// Number of runs in which a node reached the crash point after its initial start-up, capped at
    /// [`COUNTED_RUNS_MAX`].
    runs: u32,
    reached_in_normal_operation: bool,
    reached_in_recovery: bool,
    /// The conditions shared by all runs that reached the crash point after the initial start-up.
    preconditions: Option<Preconditions>,
    /// The settings of a run that reached the crash point while a node was starting for the first
    /// time.
    first_start: Option<Setup>,
    tried: u32,
    /// Number of faults injected at the crash point: in multi-node runs, and in single-node runs.
    hits: [u32; 2],
}

impl CrashPointStats {
    fn record_reached(&mut self, seen: &SeenPoint, setup: &Setup, preconditions: &Preconditions) {
        if seen.first_start > 0 {
            self.first_start.get_or_insert_with(|| setup.clone());
        }
        if seen.work == 0 && seen.recovery == 0 {
            return;
        }
        self.runs = COUNTED_RUNS_MAX.min(self.runs + 1);
        // `seen.work` counts visits to the crash point during the workload, but some of them belong
        // to a node's start-up: a slow recovery can overlap the workload, and a function is counted
        // once per start. Estimate the number of such visits.
        let startup_hits = seen.first_start
            + if is_disk_call(&seen.point) && seen.first_start > 0 { seen.recovery + 1 } else { 0 };
        self.reached_in_normal_operation |= seen.work >= startup_hits.max(1);
        self.reached_in_recovery |= seen.recovery > 0 || seen.first_start > 0;
        self.preconditions
            .get_or_insert_with(|| preconditions.clone())
            .intersect_with(preconditions);
    }
}

/// The kind of crash point that a run targets. Each kind gets separate runs, because frequently
/// reached points would otherwise fire before any rare one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    /// Crash points at disk calls, such as `fsync`.
    Calls,
    /// Functions that a node enters during normal operation.
    CommonFunctions,
    /// Functions that a node enters only if a particular admin action or fault runs in the
    /// background.
    RareFunctions,
    /// Crash points at lines that a node writes to its log.
    Logs,
    /// Disk calls, at their first occurrence after a restart.
    Recovery,
    /// Functions and log lines reached during a restart.
    Startup,
}

impl Kind {
    /// Returns whether crash points of this kind are armed while the node is down, so that they
    /// fire during its restart.
    pub(super) fn fires_during_restart(self) -> bool {
        matches!(self, Kind::Recovery | Kind::Startup)
    }
}

impl CrashPointStats {
    fn is_candidate_for_kind(&self, kind: Kind, point: &CrashPoint) -> bool {
        let Some(preconditions) = &self.preconditions else { return false };
        let is_function = matches!(point, CrashPoint::Function(_));
        match kind {
            Kind::Calls => {
                let needs_background =
                    self.first_start.is_none() && !preconditions.background.is_empty();
                is_disk_call(point) && (self.reached_in_normal_operation || needs_background)
            }
            Kind::CommonFunctions => {
                is_function
                    && self.reached_in_normal_operation
                    && preconditions.background.is_empty()
            }
            Kind::RareFunctions => {
                is_function
                    && self.reached_in_normal_operation
                    && !preconditions.background.is_empty()
            }
            Kind::Logs => matches!(point, CrashPoint::Log(_)) && self.reached_in_normal_operation,
            // Every disk call is worth testing during recovery, because its first occurrence after
            // a restart often works on a new file.
            Kind::Recovery => is_disk_call(point),
            Kind::Startup => self.reached_in_recovery && !is_disk_call(point),
        }
    }

    /// Scores how thoroughly the crash point has been tested. Faults injected there count most if
    /// their run had the same kind of cluster (`is_single` node or not). Runs that targeted the
    /// point but never reached it count least.
    fn coverage_score(&self, is_single: bool) -> u32 {
        let (here, all) = (self.hits[usize::from(is_single)], self.hits[0] + self.hits[1]);
        2 * here + 2 * all + self.tried.saturating_sub(all)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct CrashPointCoverage(BTreeMap<CrashPoint, CrashPointStats>);

fn is_disk_call(point: &CrashPoint) -> bool {
    matches!(point, CrashPoint::Call { .. })
}

fn write_to_any_file() -> CrashPoint {
    CrashPoint::Call { call: "write".into(), files: "*".into(), within: None }
}

/// Returns a penalty for `point`; crash points with lower penalties are tested first.
///
/// Renames and syncs get no penalty, because they complete the steps of an atomic update. The first
/// write to a file gets none either, because a crash there leaves an empty file. A disk call that
/// is restricted to one calling function gets a higher penalty than the unrestricted call.
fn priority_penalty(point: &CrashPoint) -> u32 {
    let CrashPoint::Call { call, within, .. } = point else { return 6 };
    let of_call = match &**call {
        "rename" | "fsync" | "fdatasync" | "msync" | "truncate" | CrashPoint::FIRST_WRITE => 0,
        "unlink" | "mkdir" => 3,
        _ => 2,
    };
    of_call + u32::from(within.is_some())
}

impl CrashPointCoverage {
    /// Removes from `seen` the crash points that would not change the coverage statistics.
    pub(super) fn retain_points_that_change_coverage(
        &self,
        trial: &Trial,
        seen: &mut Vec<SeenPoint>,
    ) {
        let preconditions = Preconditions::of(&trial.setup, trial.timeline.background_actions());
        // Drop absolute paths: they are outside the data directory, and may contain the run's name
        // and so differ between runs.
        seen.retain(
            |it| !matches!(&it.point, CrashPoint::Call { files, .. } if files.starts_with('/')),
        );
        // Keep only crash points that can be expressed in the schedule syntax.
        seen.retain(|it| {
            it.point.to_string().parse().is_ok_and(|read: CrashPoint| read == it.point)
        });
        seen.retain(|seen| {
            self.0.get(&seen.point).is_none_or(|known| {
                let mut stats = known.clone();
                stats.record_reached(seen, &trial.setup, &preconditions);
                stats != *known
            })
        });
    }

    /// Records a run that reached the crash points `seen`, and injected faults at the crash points
    /// `hit`.
    pub(super) fn record_run<'a>(
        &mut self,
        trial: &Trial,
        seen: &[SeenPoint],
        hit: impl Iterator<Item = &'a CrashPoint>,
    ) {
        let preconditions = Preconditions::of(&trial.setup, trial.timeline.background_actions());
        for seen in seen {
            self.0.entry(seen.point.clone()).or_default().record_reached(
                seen,
                &trial.setup,
                &preconditions,
            );
        }
        trial
            .timeline
            .targeted_crash_points()
            .for_each(|it| self.0.entry(it.clone()).or_default().tried += 1);
        let size = usize::from(trial.setup.nodes == 1);
        hit.for_each(|it| self.0.entry(it.clone()).or_default().hits[size] += 1);
        self.0.remove(&write_to_any_file());
    }

    /// Returns the crash points of `kind` that are not `excluded`, each with its statistics and the
    /// conditions for reaching it.
    fn candidate_points<'a>(
        &'a self,
        kind: Kind,
        excluded: &BTreeSet<CrashPoint>,
    ) -> impl Iterator<Item = (&'a CrashPoint, &'a CrashPointStats, &'a Preconditions)> {
        let candidates = self.0.iter().filter(move |(it, stats)| {
            stats.is_candidate_for_kind(kind, it) && !excluded.contains(it)
        });
        candidates.filter_map(|(point, stats)| Some((point, stats, stats.preconditions.as_ref()?)))
    }

    /// Returns the conditions for reaching the least-tried crash point of `kind`.
    pub(super) fn preconditions_of_least_tried_point(
        &self,
        kind: Kind,
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Option<&Preconditions> {
        let coverage_score =
            |stats: &CrashPointStats| stats.coverage_score(false) + stats.coverage_score(true);
        let candidates = self.candidate_points(kind, excluded);
        Some(
            candidates
                .min_by_key(|(point, stats, _)| {
                    (coverage_score(stats) + 2 * priority_penalty(point), rng.random::<u32>())
                })?
                .2,
        )
    }

    /// Returns up to `count` of the least-tried crash points of `kind`, preferring those that the
    /// run is likely to reach.
    pub(super) fn choose_least_tried_crash_points(
        &self,
        kind: Kind,
        (setup, background): (&Setup, &BTreeSet<String>),
        excluded: &BTreeSet<CrashPoint>,
        count: usize,
        rng: &mut ChaCha8Rng,
    ) -> Vec<CrashPoint> {
        let mut ranked = Vec::new();
        for (point, stats, preconditions) in self.candidate_points(kind, excluded) {
            let penalty =
                2 * preconditions.mismatch_score(setup, background) + priority_penalty(point);
            let score = stats.coverage_score(setup.nodes == 1) + penalty;
            ranked.push((score, rng.random::<u32>(), point));
        }
        ranked.sort();
        ranked.into_iter().take(count).map(|(.., point)| point.clone()).collect()
    }

    /// Returns a random disk call that a run with these settings is likely to reach. That is only
    /// an estimate, so the result is sometimes "a write to any file", which every run reaches.
    pub(super) fn random_reachable_disk_call(
        &self,
        (setup, background): (&Setup, &BTreeSet<String>),
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Option<CrashPoint> {
        let likely = self.candidate_points(Kind::Calls, excluded);
        let likely = likely
            .filter(|(.., preconditions)| preconditions.mismatch_score(setup, background) <= 2);
        let likely = Vec::from_iter(likely).choose(rng).map(|(point, ..)| (*point).clone());
        let any = Some(write_to_any_file()).filter(|it| !excluded.contains(it));
        if rng.random_bool(0.3) { any.or(likely) } else { likely.or(any) }
    }

    /// Returns the least-tried disk call that a node made while starting for the first time, and
    /// the settings of a run that reached it.
    pub(super) fn least_tried_disk_call_at_first_start(
        &self,
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Option<(&CrashPoint, &Setup)> {
        let candidates =
            self.0.iter().filter(|(point, _)| is_disk_call(point) && !excluded.contains(point));
        let candidates = candidates
            .filter_map(|(point, stats)| Some((point, stats, stats.first_start.as_ref()?)));
        let (point, _, setup) = candidates.min_by_key(|(_, stats, _)| {
            (stats.preconditions.is_some(), stats.tried, rng.random::<u32>())
        })?;
        Some((point, setup))
    }

    /// Returns the coverage counts of crash points at disk calls, and of all other crash points.
    pub(super) fn coverage_counts(&self) -> [PointCounts; 2] {
        let mut counts = [PointCounts::default(); 2];
        for (point, stats) in &self.0 {
            let counts = &mut counts[usize::from(!is_disk_call(point))];
            counts.seen += 1;
            counts.first_start_only +=
                usize::from(stats.preconditions.is_none() && stats.first_start.is_some());
            counts.tried += usize::from(stats.tried > 0);
            counts.hit += usize::from(stats.hits != [0, 0]);
        }
        counts
    }
}
