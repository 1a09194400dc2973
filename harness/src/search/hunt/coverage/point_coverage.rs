//! The crash points that a hunt has seen, and the activities that lead to each.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use rashomon_nemesis::{CrashPoint, SeenPoint};

use crate::search::hunt::drill::{Activity, Method};
use crate::search::hunt::summary::PointCounts;
use crate::search::hunt::trial::{Setup, Trial};

/// A point is part of ordinary writes if a node reaches it at least this often, in milliseconds.
const ORDINARY_INTERVAL_MAX: u64 = 250;
/// Number of disk calls that are enumerated after a point of ordinary writes, after a point of
/// another activity, and in a whole activity.
const CALLS_AFTER_WRITE: u32 = 8;
const CALLS_AFTER_POINT: u32 = 48;
const CALLS_IN_ACTIVITY: u32 = 2_000;
/// The weight of all log lines of an activity together, and of all its functions. A disk call has
/// about 1.
const LOG_LINES_WEIGHT: f64 = 1.0;
const FUNCTIONS_WEIGHT: f64 = 3.0;
/// The factor for the weight of a disk call that only other workloads have reached.
const OTHER_WORKLOAD_FACTOR: f64 = 0.1;

/// A crash point from which the disk calls of an activity are counted. The activity's *steps* are
/// the point itself, the next call, and so on.
#[derive(Clone, Debug)]
pub(crate) struct Anchor {
    pub(crate) point: CrashPoint,
    /// The point's share of the activity's cycles.
    pub(crate) weight: f64,
    /// Maximum number of disk calls after the point that are worth interrupting.
    pub(crate) calls_max: u32,
    /// The setup of the run that reached the point most often, and the time between two visits in
    /// milliseconds.
    pub(crate) example: Option<Arc<Setup>>,
    pub(crate) interval: u64,
    /// Whether only clusters have reached the point.
    needs_peers: bool,
    /// The workloads of the runs that reached a disk call. A file's name may depend on the workload.
    workloads: BTreeSet<String>,
}

impl Anchor {
    fn new(point: CrashPoint, weight: f64, calls_max: u32) -> Self {
        let workloads = BTreeSet::new();
        Anchor {
            point,
            weight,
            calls_max,
            example: None,
            interval: 0,
            needs_peers: false,
            workloads,
        }
    }

    /// Removes the `anchors` that a run with `setup` cannot reach, and demotes those that it may not.
    pub(crate) fn adapt_to(anchors: &mut Vec<Anchor>, setup: &Setup) {
        anchors.retain(|anchor| setup.nodes > 1 || !anchor.needs_peers);
        let is_proven = |anchor: &Anchor| anchor.workloads.contains(setup.workload_name());
        if anchors.iter().any(is_proven) {
            let others = anchors
                .iter_mut()
                .filter(|anchor| !anchor.workloads.is_empty() && !is_proven(anchor));
            others.for_each(|anchor| anchor.weight *= OTHER_WORKLOAD_FACTOR);
        }
    }
}

/// The run in which an activity led to a point most often.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Sighting {
    /// The mean time between two visits of one node, in milliseconds.
    interval: u64,
    setup: Arc<Setup>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct CrashPointStats {
    /// Number of times that a node reaches the point during its first start.
    first_start_visits: u64,
    is_reached_later: bool,
    is_reached_alone: bool,
    workloads: BTreeSet<String>,
    sightings: BTreeMap<Activity, Sighting>,
    is_tried: bool,
    is_hit: bool,
}

impl CrashPointStats {
    /// Records that the run `trial` with `setup` has reached the point.
    fn record_reached(&mut self, seen: &SeenPoint, trial: &Trial, setup: &Arc<Setup>) {
        let nodes = u64::from(setup.nodes.max(1));
        if self.first_start_visits == 0 {
            self.first_start_visits = seen.first_start.div_ceil(nodes);
        }
        self.is_reached_later |= seen.work + seen.recovery > 0;
        self.is_reached_alone |= nodes == 1;
        if seen.point.is_disk_call() && !self.workloads.contains(setup.workload_name()) {
            self.workloads.insert(setup.workload_name().to_owned());
        }
        // With two activities, either may have led to the point.
        let Some(drill) = trial.drill.as_ref().filter(|drill| drill.beside.is_none()) else {
            return;
        };
        let is_start_up =
            self.first_start_visits > 0 || self.sightings.contains_key(&Activity::Recovery);
        let visits = match &drill.activity {
            // A slow recovery goes on after the time that counts as its phase.
            Activity::Recovery => vec![(Activity::Recovery, seen.work + seen.recovery)],
            activity if !activity.is_provoked() => {
                let may_be_recovery = is_start_up && drill.method != Method::Uninterrupted;
                let work = if may_be_recovery { 0 } else { seen.work };
                vec![(Activity::Writes, work), (Activity::Recovery, seen.recovery)]
            }
            // A start may repeat an activity's disk calls, but has its own functions and log lines.
            _ if is_start_up && !seen.point.is_disk_call() => Vec::new(),
            activity if is_start_up => vec![(activity.clone(), seen.work)],
            activity => vec![(activity.clone(), seen.work + seen.recovery)],
        };
        for (activity, count) in visits.into_iter().filter(|(_, count)| *count > 0) {
            let interval = trial.timeline.length * nodes / count;
            let is_more_frequent = |known: &Sighting| {
                2 * interval < known.interval && !matches!(seen.point, CrashPoint::Function(_))
            };
            // Only a large change is recorded, because each one adds the point to the log.
            if !self.is_ordinary(&seen.point)
                && self.sightings.get(&activity).is_none_or(is_more_frequent)
            {
                self.sightings.insert(activity, Sighting { interval, setup: setup.clone() });
            }
        }
    }

    /// Returns whether ordinary writes keep reaching `point`. Visits to functions are not counted.
    fn is_ordinary(&self, point: &CrashPoint) -> bool {
        self.sightings.get(&Activity::Writes).is_some_and(|sighting| {
            sighting.interval <= ORDINARY_INTERVAL_MAX || matches!(point, CrashPoint::Function(_))
        })
    }

    /// Returns the activity that `point` reveals, if the store reaches it without being provoked.
    fn discovered_activity(&self, point: &CrashPoint) -> Option<Activity> {
        let is_rare = self.sightings.contains_key(&Activity::Writes) && !self.is_ordinary(point);
        match point {
            CrashPoint::Command(name) if self.is_reached_later && runs_under_faults(name) => {
                Some(Activity::Command(name.clone()))
            }
            CrashPoint::Call { files, .. } if is_rare => Some(Activity::RareCalls(files.clone())),
            CrashPoint::Log(_) if is_rare => Some(Activity::RareLogLines),
            _ => None,
        }
    }

    /// Returns whether `point` is one of the steps of `activity`.
    fn belongs_to(&self, point: &CrashPoint, activity: &Activity) -> bool {
        match activity {
            _ if activity.is_discovered() => {
                self.discovered_activity(point).as_ref() == Some(activity)
            }
            _ if matches!(point, CrashPoint::Command(_)) => false,
            Activity::Writes => point.is_disk_call() && self.is_ordinary(point),
            Activity::FirstStart => point.is_disk_call() && self.first_start_visits > 0,
            _ => self.sightings.contains_key(activity) && !self.is_ordinary(point),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct CrashPointCoverage(BTreeMap<CrashPoint, CrashPointStats>);

pub(crate) fn any_disk_call() -> CrashPoint {
    CrashPoint::Call { call: CrashPoint::ANY_CALL.into(), files: "*".into(), within: None }
}

/// Returns whether `point` is a disk call on a file that cannot hold the store's data, in the run
/// whose absolute directory is `run`. Paths are relative if they are in the node's data directory.
/// The others matter only if the store `has_data_elsewhere`, as in a container's volumes.
pub(crate) fn is_outside_store(point: &CrashPoint, run: &Path, has_data_elsewhere: bool) -> bool {
    let CrashPoint::Call { files, .. } = point else { return false };
    let mut parts = Path::new(files).iter();
    let is_in_run = run.iter().all(|name| {
        parts.next().is_some_and(|part| part == name || part.to_string_lossy().contains('*'))
    });
    let is_incidental =
        is_in_run || files.starts_with("/run/rashomon/") || files.contains("/__pycache__");
    files.starts_with('/') && (is_incidental || !has_data_elsewhere)
}

/// Returns whether the user's command with this `name` runs while faults are injected.
fn runs_under_faults(name: &str) -> bool {
    !["first_", "eventually_", "finally_"].iter().any(|prefix| name.starts_with(prefix))
}

/// Returns how much a crash at `point` matters, compared with others.
///
/// Renames and syncs matter most, because they complete the steps of an atomic update, and data is
/// unsynced until then. So does the first write to a file, because a crash there leaves it empty.
fn importance(point: &CrashPoint) -> f64 {
    let CrashPoint::Call { call, within, .. } = point else { return 1.0 };
    let of_call = match &**call {
        "rename" | "fsync" | "fdatasync" | "msync" | "truncate" | CrashPoint::FIRST_WRITE => 1.5,
        "mkdir" => 0.5,
        _ => 1.0,
    };
    if within.is_some() { 0.7 * of_call } else { of_call }
}

/// Divides the weight `total` among the `anchors` that `is_member` selects.
fn share_weight(anchors: &mut [Anchor], total: f64, is_member: impl Fn(&CrashPoint) -> bool) {
    let mut members = Vec::from_iter(anchors.iter_mut().filter(|anchor| is_member(&anchor.point)));
    let sum: f64 = members.iter().map(|anchor| anchor.weight).sum();
    members.iter_mut().for_each(|anchor| anchor.weight *= total / sum.max(total));
}

impl CrashPointCoverage {
    /// Removes from `seen` the crash points that would not change the coverage statistics.
    pub(crate) fn retain_points_that_change_coverage(
        &self,
        trial: &Trial,
        seen: &mut Vec<SeenPoint>,
    ) {
        let setup = Arc::new(trial.setup.clone());
        // Keep only crash points that can be expressed in the schedule syntax.
        seen.retain(|it| {
            it.point.to_string().parse().is_ok_and(|read: CrashPoint| read == it.point)
        });
        seen.retain(|seen| {
            self.0.get(&seen.point).is_none_or(|known| {
                let mut stats = known.clone();
                stats.record_reached(seen, trial, &setup);
                stats != *known
            })
        });
    }

    /// Records a run that reached the crash points `seen`, and injected faults at the crash points
    /// `hit`.
    pub(crate) fn record_run<'a>(
        &mut self,
        trial: &Trial,
        seen: &[SeenPoint],
        hit: impl Iterator<Item = &'a CrashPoint>,
    ) {
        let setup = Arc::new(trial.setup.clone());
        for seen in seen {
            self.0.entry(seen.point.clone()).or_default().record_reached(seen, trial, &setup);
        }
        for point in trial.timeline.targeted_crash_points() {
            self.0.get_mut(point.anchor()).into_iter().for_each(|stats| stats.is_tried = true);
        }
        for point in hit {
            self.0.get_mut(point.anchor()).into_iter().for_each(|stats| stats.is_hit = true);
        }
    }

    /// Returns the activities that only tracing reveals.
    pub(crate) fn discovered_activities(&self) -> BTreeSet<Activity> {
        let found = self.0.iter().filter_map(|(point, stats)| stats.discovered_activity(point));
        found.chain(self.is_created_by_drivers().then_some(Activity::FirstStart)).collect()
    }

    /// Returns whether the user's commands run inside a node that does nothing by itself.
    fn is_embedded(&self) -> bool {
        self.first_start_calls() == 0
            && self.0.keys().any(|point| matches!(point, CrashPoint::Command(_)))
    }

    /// Returns whether an embedded database is created under faults. A `first_` command, or a single
    /// command's first execution, comes before them.
    pub(crate) fn is_created_by_drivers(&self) -> bool {
        let prepares = |point: &CrashPoint| matches!(point, CrashPoint::Command(name) if name.starts_with("first_") || name == "command");
        self.is_embedded() && !self.0.keys().any(prepares)
    }

    /// Returns the number of disk calls that a node makes during its first start.
    fn first_start_calls(&self) -> u32 {
        let calls = self.0.iter().filter(|(point, _)| point.is_disk_call());
        let count: u64 = calls.map(|(_, stats)| stats.first_start_visits).sum();
        count.min(CALLS_IN_ACTIVITY.into()) as u32
    }

    fn points_of<'a>(
        &'a self,
        activity: &'a Activity,
    ) -> impl Iterator<Item = (&'a CrashPoint, &'a CrashPointStats)> {
        self.0.iter().filter(|(point, stats)| stats.belongs_to(point, activity))
    }

    /// Returns the number of disk calls and log lines that `activity` is known to reach, apart from
    /// those of other work.
    pub(crate) fn count_of(&self, activity: &Activity) -> usize {
        self.points_of(activity)
            .filter(|(point, _)| !matches!(point, CrashPoint::Function(_)))
            .count()
    }

    /// Returns the number of disk calls that are typical of `activity`: no other makes them as often.
    /// A catch-up has none of those of its admin action.
    pub(crate) fn own_disk_calls(&self, activity: &Activity) -> f64 {
        let is_own = |stats: &CrashPointStats| {
            let rivals = stats.sightings.iter().filter(|(other, _)| match other {
                Activity::CatchUp(Some(action)) => {
                    !stats.sightings.contains_key(&Activity::Admin(action.clone()))
                }
                _ => true,
            });
            let most_frequent = rivals.min_by_key(|(_, sighting)| sighting.interval);
            most_frequent.is_some_and(|(owner, _)| owner == activity)
                && !stats.sightings.contains_key(&Activity::Writes)
        };
        let calls =
            self.points_of(activity).filter(|(point, stats)| point.is_disk_call() && is_own(stats));
        calls.map(|(point, _)| self.distinctness(point)).sum()
    }

    /// Returns a weight of less than 1 if `point` is only another way to reach a call of ordinary writes.
    /// Any background work may come across such a point.
    fn distinctness(&self, point: &CrashPoint) -> f64 {
        let CrashPoint::Call { call, files, within: Some(_) } = point else { return 1.0 };
        let plain = CrashPoint::Call { call: call.clone(), files: files.clone(), within: None };
        let is_of_writes =
            self.0.get(&plain).is_some_and(|stats| stats.sightings.contains_key(&Activity::Writes));
        if is_of_writes { 0.2 } else { 1.0 }
    }

    /// Returns the points at which `method` can interrupt `activity`.
    pub(crate) fn anchors(&self, activity: &Activity, method: Method) -> Vec<Anchor> {
        let mut anchors = Vec::new();
        let source = if activity.is_provoked() { activity } else { &Activity::Writes };
        for (point, stats) in self.points_of(activity).filter(|_| method.is_aimed()) {
            let calls_max = match point {
                CrashPoint::Command(_) => CALLS_IN_ACTIVITY,
                CrashPoint::Function(_) => 0,
                _ if matches!(activity, Activity::Writes | Activity::FirstStart) => {
                    CALLS_AFTER_WRITE
                }
                _ => CALLS_AFTER_POINT,
            };
            let weight = importance(point) * self.distinctness(point)
                / stats.sightings.len().clamp(1, 3) as f64;
            let sighting =
                stats.sightings.get(source).filter(|_| *activity != Activity::FirstStart);
            anchors.push(Anchor {
                example: sighting.map(|sighting| sighting.setup.clone()),
                interval: sighting
                    .filter(|_| activity.is_discovered())
                    .map_or(0, |sighting| sighting.interval),
                needs_peers: !stats.is_reached_alone,
                workloads: stats.workloads.clone(),
                ..Anchor::new(point.clone(), weight, calls_max)
            });
        }
        // What a crash leaves behind changes only at disk calls, if those can be seen.
        let is_function = |point: &CrashPoint| matches!(point, CrashPoint::Function(_));
        let has_calls = self.0.keys().any(CrashPoint::is_disk_call);
        let uses_functions = match method {
            Method::Holds | Method::Outages => true,
            Method::DiskErrors => false,
            _ => !has_calls,
        };
        anchors.retain(|anchor| uses_functions || !is_function(&anchor.point));
        share_weight(&mut anchors, FUNCTIONS_WEIGHT, is_function);
        share_weight(&mut anchors, LOG_LINES_WEIGHT, |point| matches!(point, CrashPoint::Log(_)));
        if method.is_aimed() && has_calls && !activity.is_discovered() {
            anchors.push(self.start_of(activity, anchors.iter().map(|anchor| anchor.weight).sum()));
        }
        anchors
    }

    /// Returns the first disk call after `activity` has begun. Its other anchors have the weight `others`.
    fn start_of(&self, activity: &Activity, others: f64) -> Anchor {
        // A node that starts or stops makes no calls for clients, so its calls can be counted exactly.
        let (share, calls_max) = match activity {
            Activity::FirstStart | Activity::Recovery if self.is_embedded() => {
                (1.0, CALLS_IN_ACTIVITY / 10)
            }
            Activity::FirstStart => (1.0, self.first_start_calls().saturating_sub(1)),
            Activity::Recovery => {
                (1.0, self.first_start_calls().min(CALLS_IN_ACTIVITY / 10) + CALLS_AFTER_WRITE)
            }
            Activity::Stop => (1.0, CALLS_IN_ACTIVITY),
            _ => (0.15, CALLS_AFTER_POINT),
        };
        Anchor::new(any_disk_call(), share * others.max(1.0), calls_max)
    }

    /// Returns the coverage counts of crash points at disk calls, and of all other crash points.
    pub(crate) fn coverage_counts(&self) -> [PointCounts; 2] {
        let mut counts = [PointCounts::default(); 2];
        for (point, stats) in
            self.0.iter().filter(|(point, _)| !matches!(point, CrashPoint::Command(_)))
        {
            let counts = &mut counts[usize::from(!point.is_disk_call())];
            counts.seen += 1;
            counts.first_start_only +=
                usize::from(!stats.is_reached_later && stats.first_start_visits > 0);
            counts.tried += usize::from(stats.is_tried);
            counts.hit += usize::from(stats.is_hit);
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_count_wherever_the_store_may_keep_data() {
        for (files, expected) in [
            ("wal/*.log", [true, true]),
            ("/data/counter", [false, true]),
            ("/tmp/kafka-logs/*", [false, true]),
            ("/home/me/data/nodes/*/log", [false, true]),
            ("/home/me/runs/*-commands-*/nodes/*/gc.log", [false, false]),
            ("/run/rashomon/*/*.scratch/pid", [false, false]),
            ("/usr/lib/*/__pycache__/enum.pyc", [false, false]),
        ] {
            let point =
                CrashPoint::Call { call: "write".into(), files: files.into(), within: None };
            let run = Path::new("/home/me/runs/20260101-commands-7");
            let counts = [false, true].map(|elsewhere| !is_outside_store(&point, run, elsewhere));
            assert_eq!(counts, expected, "{files}");
        }
    }
}
