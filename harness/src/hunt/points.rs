//! The crash points that a hunt has seen, and how often it has tried each.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{CrashPoint, SeenPoint};
use serde::{Deserialize, Serialize};

use super::summary::PointCounts;
use super::trial::{Setup, Trial};

/// A point that this many runs have reached is common. Further runs are not counted, which keeps the log small.
const COMMON: u32 = 6;

/// What all runs that reached a point had in common, and so what a run probably needs to reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Needs {
    pub(super) store: Option<String>,
    pub(super) workload: Option<String>,
    pub(super) has_peers: bool,
    pub(super) background: BTreeSet<String>,
}

impl Needs {
    fn of(setup: &Setup, background: BTreeSet<String>) -> Self {
        let (store, workload) = (Some(setup.store.clone()), Some(setup.workload.clone()));
        Needs { store, workload, has_peers: setup.nodes > 1, background }
    }

    fn narrow(&mut self, other: &Needs) {
        self.store.take_if(|it| Some(&*it) != other.store.as_ref());
        self.workload.take_if(|it| Some(&*it) != other.workload.as_ref());
        self.has_peers &= other.has_peers;
        self.background.retain(|it| other.background.contains(it));
    }

    /// Returns how unlikely a run is to reach the point: 0 if it meets every need. Settings and the workload are
    /// shared by chance more often than peers and background steps, and so weigh less.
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
    /// The number of runs that reached it after their start, up to [`COMMON`].
    runs: u32,
    in_work: bool,
    in_recovery: bool,
    /// What all of those runs had in common.
    needs: Option<Needs>,
    /// The setup of a run that reached it in the first start.
    first_start: Option<Setup>,
    tried: u32,
    /// How often a step fired here, in a cluster and on a single node.
    hits: [u32; 2],
}

impl Stats {
    fn see(&mut self, seen: &SeenPoint, setup: &Setup, needs: &Needs) {
        if seen.first_start > 0 {
            self.first_start.get_or_insert_with(|| setup.clone());
        }
        if seen.work == 0 && seen.recovery == 0 {
            return;
        }
        self.runs = COMMON.min(self.runs + 1);
        // The end of a slow recovery is counted as work. A function is counted once for each start.
        let of_starts = seen.first_start
            + if is_call(&seen.point) && seen.first_start > 0 { seen.recovery + 1 } else { 0 };
        self.in_work |= seen.work >= of_starts.max(1);
        self.in_recovery |= seen.recovery > 0 || seen.first_start > 0;
        self.needs.get_or_insert_with(|| needs.clone()).narrow(needs);
    }
}

/// The points that a run aims at. Each kind gets runs of its own, because points that are reached all the time would
/// otherwise fire before any rare one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    /// Disk calls.
    Calls,
    /// Functions that any run reaches while it works.
    CommonFunctions,
    /// Functions that only runs with some background step reach.
    RareFunctions,
    /// Log lines.
    Logs,
    /// Disk calls, at their first occurrence after a restart.
    Recovery,
    /// Functions and log lines that a restart reaches.
    Startup,
}

impl Kind {
    /// Whether its points are armed while the node is down.
    pub(super) fn follows_restarts(self) -> bool {
        matches!(self, Kind::Recovery | Kind::Startup)
    }
}

impl Stats {
    fn is_of(&self, kind: Kind, point: &CrashPoint) -> bool {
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
            // The first call after a restart often has a new file.
            Kind::Recovery => is_call(point),
            Kind::Startup => self.in_recovery && !is_call(point),
        }
    }

    /// Returns how much attention the point has had, on a single node or in a cluster. Waiting in vain counts less
    /// than firing.
    fn attention(&self, is_single: bool) -> u32 {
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

/// Returns how much attention other points get before this one. Renames and syncs end the steps of an update that must be
/// atomic, a first write is preceded by an empty file, and a call with a function only refines the call without one.
fn handicap(point: &CrashPoint) -> u32 {
    let CrashPoint::Call { call, within, .. } = point else { return 6 };
    let of_call = match &**call {
        "rename" | "fsync" | "fdatasync" | "msync" | "truncate" | CrashPoint::FIRST_WRITE => 0,
        "unlink" | "mkdir" => 3,
        _ => 2,
    };
    of_call + u32::from(within.is_some())
}

impl Points {
    /// Keeps those of the points that `trial` reached which add to what is known.
    pub(super) fn retain_news(&self, trial: &Trial, seen: &mut Vec<SeenPoint>) {
        let needs = Needs::of(&trial.setup, trial.timeline.background());
        // A path outside the data directory may have the name of its run in it.
        seen.retain(
            |it| !matches!(&it.point, CrashPoint::Call { files, .. } if files.starts_with('/')),
        );
        // A schedule must be able to name the point.
        seen.retain(|it| {
            it.point.to_string().parse().is_ok_and(|read: CrashPoint| read == it.point)
        });
        seen.retain(|seen| {
            self.0.get(&seen.point).is_none_or(|known| {
                let mut stats = known.clone();
                stats.see(seen, &trial.setup, &needs);
                stats != *known
            })
        });
    }

    /// Adds a run, which reached the points `seen`, and whose steps fired at the points `hit`.
    pub(super) fn add<'a>(
        &mut self,
        trial: &Trial,
        seen: &[SeenPoint],
        hit: impl Iterator<Item = &'a CrashPoint>,
    ) {
        let needs = Needs::of(&trial.setup, trial.timeline.background());
        for seen in seen {
            self.0.entry(seen.point.clone()).or_default().see(seen, &trial.setup, &needs);
        }
        trial.timeline.points().for_each(|it| self.0.entry(it.clone()).or_default().tried += 1);
        let size = usize::from(trial.setup.nodes == 1);
        hit.for_each(|it| self.0.entry(it.clone()).or_default().hits[size] += 1);
        self.0.remove(&any_write());
    }

    /// Returns the points of `kind` that are not `excluded`, each with what it needs.
    fn open<'a>(
        &'a self,
        kind: Kind,
        excluded: &BTreeSet<CrashPoint>,
    ) -> impl Iterator<Item = (&'a CrashPoint, &'a Stats, &'a Needs)> {
        let open = self
            .0
            .iter()
            .filter(move |(it, stats)| stats.is_of(kind, it) && !excluded.contains(it));
        open.filter_map(|(point, stats)| Some((point, stats, stats.needs.as_ref()?)))
    }

    /// Returns what the least-tried point of `kind` needs.
    pub(super) fn least_tried(
        &self,
        kind: Kind,
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Option<&Needs> {
        let attention = |stats: &Stats| stats.attention(false) + stats.attention(true);
        let open = self.open(kind, excluded);
        Some(
            open.min_by_key(|(point, stats, _)| {
                (attention(stats) + 2 * handicap(point), rng.random::<u32>())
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
        for (point, stats, needs) in self.open(kind, excluded) {
            let penalty = 2 * needs.distance(setup, background) + handicap(point);
            let score = stats.attention(setup.nodes == 1) + penalty;
            ranked.push((score, rng.random::<u32>(), point));
        }
        ranked.sort();
        ranked.into_iter().take(count).map(|(.., point)| point.clone()).collect()
    }

    /// Returns a random disk call that the run is likely to reach, however often it was tried. What runs need is
    /// only a guess, so some are writes to any file, which every run reaches.
    pub(super) fn likely_call(
        &self,
        (setup, background): (&Setup, &BTreeSet<String>),
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Option<CrashPoint> {
        let likely = self.open(Kind::Calls, excluded);
        let likely = likely.filter(|(.., needs)| needs.distance(setup, background) <= 2);
        let likely = Vec::from_iter(likely).choose(rng).map(|(point, ..)| (*point).clone());
        let any = Some(any_write()).filter(|it| !excluded.contains(it));
        if rng.random_bool(0.3) { any.or(likely) } else { likely.or(any) }
    }

    /// Returns the least-tried disk call of first starts, and a setup that reached it.
    pub(super) fn first_start(
        &self,
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Option<(&CrashPoint, &Setup)> {
        let open = self.0.iter().filter(|(point, _)| is_call(point) && !excluded.contains(point));
        let open =
            open.filter_map(|(point, stats)| Some((point, stats, stats.first_start.as_ref()?)));
        let (point, _, setup) = open.min_by_key(|(_, stats, _)| {
            (stats.needs.is_some(), stats.tried, rng.random::<u32>())
        })?;
        Some((point, setup))
    }

    /// Counts the disk calls, and the other points.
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
