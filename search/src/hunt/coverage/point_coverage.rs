//! The crash points that a hunt has seen, and the activities that lead to each.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rashomon_nemesis::internal::language::fault::crash_point::{CrashPoint, SeenPoint};

use crate::hunt::drill::activity::Activity;
use crate::hunt::summary::PointCounts;
use crate::hunt::trial::Trial;

/// A point is part of ordinary writes if a node reaches it at least this often, in milliseconds.
const ORDINARY_INTERVAL_MAX: u64 = 250;
/// Number of times that a start is assumed to make one call. The first start includes the smoke test.
const CALLS_PER_START_MAX: u64 = 2;
/// Number of disk calls that are enumerated after a point of ordinary writes, after a point of
/// another activity, and in a whole activity.
const CALLS_AFTER_WRITE: u32 = 8;
const CALLS_AFTER_POINT: u32 = 48;
const CALLS_IN_ACTIVITY: u32 = 2_000;
/// Number of disk calls that are enumerated after a step in replacing a file.
const CALLS_AFTER_REPLACING: u32 = 3;

/// A crash point from which the disk calls of an activity are counted. The activity's *steps* are
/// the point itself, the next call, and so on.
#[derive(Clone, Debug)]
pub(crate) struct Anchor {
    pub(crate) point: CrashPoint,
    /// The point's share of the activity's cycles.
    pub(crate) weight: f64,
    /// Maximum number of disk calls after the point that are worth interrupting.
    pub(crate) calls_max: u32,
}

impl Anchor {
    /// Returns any sync. A power loss discards most there.
    pub(crate) fn of_syncs() -> Self {
        Anchor { point: on_any_file(CrashPoint::ANY_SYNC), weight: 3.0, calls_max: 0 }
    }

    /// Returns the calls with which stores replace files, as in a compaction or a snapshot.
    pub(crate) fn of_background_work() -> Vec<Self> {
        let anchor = |call| Anchor {
            point: on_any_file(call),
            weight: 1.0,
            calls_max: CALLS_AFTER_REPLACING,
        };
        ["rename", "unlink", CrashPoint::FIRST_WRITE].map(anchor).into()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct CrashPointStats {
    /// Number of times that a node reaches the point during its first start.
    first_start_visits: u64,
    is_reached_later: bool,
    is_reached_alone: bool,
    /// The activities that lead to the point. Writes count only if they keep reaching it.
    activities: BTreeSet<Activity>,
    is_tried: bool,
    is_hit: bool,
}

impl CrashPointStats {
    /// Records that the run `trial` has reached the point.
    fn record_reached(&mut self, seen: &SeenPoint, trial: &Trial) {
        let nodes = u64::from(trial.setup.nodes.max(1));
        if self.first_start_visits == 0 {
            self.first_start_visits = seen.first_start.div_ceil(nodes);
        }
        let visits = seen.work + seen.recovery;
        self.is_reached_later |= visits > 0;
        self.is_reached_alone |= nodes == 1;
        let Some(drill) = trial.drill.as_ref().filter(|_| seen.point.is_disk_call()) else {
            return;
        };
        // Each cycle may restart the node, which then repeats the calls of its start.
        let cycles =
            trial.timeline.cycle.map_or(0, |cycle| trial.timeline.schedule.steps.len() / cycle)
                as u64;
        let of_starts = nodes * cycles * self.first_start_visits.min(CALLS_PER_START_MAX);
        let is_frequent = visits.saturating_sub(of_starts) * ORDINARY_INTERVAL_MAX
            >= trial.timeline.length * nodes;
        let is_of_start =
            self.first_start_visits > 0 || self.activities.contains(&Activity::Recovery);
        self.activities.extend(match &drill.activity {
            Activity::Recovery => (visits > 0).then_some(Activity::Recovery),
            activity if activity.is_provoked() => {
                (seen.work > 0 || visits > 0 && !is_of_start).then(|| activity.clone())
            }
            // Small thresholds make background work as frequent as writes.
            _ if is_frequent && trial.setup.varied.is_none() => Some(Activity::Writes),
            _ => (seen.recovery > 0 && seen.work == 0).then_some(Activity::Recovery),
        });
    }

    /// Returns whether `point` is one of the steps of `activity`.
    fn belongs_to(&self, point: &CrashPoint, activity: &Activity) -> bool {
        let is_ordinary = self.activities.contains(&Activity::Writes);
        match activity {
            Activity::Command(name) => matches!(point, CrashPoint::Command(own) if own == name),
            Activity::Writes => is_ordinary,
            Activity::FirstStart => point.is_disk_call() && self.first_start_visits > 0,
            _ => self.activities.contains(activity) && !is_ordinary,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct CrashPointCoverage(BTreeMap<CrashPoint, CrashPointStats>);

fn on_any_file(call: &str) -> CrashPoint {
    CrashPoint::Call { call: call.into(), files: "*".into(), within: None }
}

pub(crate) fn any_disk_call() -> CrashPoint {
    on_any_file(CrashPoint::ANY_CALL)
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

impl CrashPointCoverage {
    /// Removes from `seen` the crash points that would not change the coverage statistics.
    pub(crate) fn retain_points_that_change_coverage(
        &self,
        trial: &Trial,
        seen: &mut Vec<SeenPoint>,
    ) {
        // Keep only crash points that can be expressed in the schedule syntax.
        seen.retain(|it| {
            it.point.to_string().parse().is_ok_and(|read: CrashPoint| read == it.point)
        });
        seen.retain(|seen| {
            self.0.get(&seen.point).is_none_or(|known| {
                let mut stats = known.clone();
                stats.record_reached(seen, trial);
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
        for seen in seen {
            self.0.entry(seen.point.clone()).or_default().record_reached(seen, trial);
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
        let found = self.0.iter().filter_map(|(point, stats)| match point {
            CrashPoint::Command(name) if stats.is_reached_later && runs_under_faults(name) => {
                Some(Activity::Command(name.clone()))
            }
            _ => None,
        });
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

    /// Returns the number of points that `activity` is known to reach, apart from those of other work.
    pub(crate) fn count_of(&self, activity: &Activity) -> usize {
        self.points_of(activity).count()
    }

    /// Returns the points at which `activity` can be interrupted in a cluster of `nodes` nodes. What a
    /// crash leaves behind changes only at disk calls.
    pub(crate) fn anchors(&self, activity: &Activity, nodes: u16) -> Vec<Anchor> {
        let calls_max = match activity {
            Activity::Command(_) => CALLS_IN_ACTIVITY,
            Activity::Writes | Activity::FirstStart => CALLS_AFTER_WRITE,
            _ => CALLS_AFTER_POINT,
        };
        let reachable =
            self.points_of(activity).filter(|(_, stats)| nodes > 1 || stats.is_reached_alone);
        let mut anchors = Vec::from_iter(reachable.map(|(point, _)| Anchor {
            point: point.clone(),
            weight: 1.0,
            calls_max,
        }));
        match activity {
            Activity::Writes => anchors.push(Anchor::of_syncs()),
            // The first calls after such an activity begins are mostly those of the clients' writes.
            Activity::Admin(_) | Activity::CatchUp(_) if anchors.is_empty() => {
                anchors = Anchor::of_background_work();
            }
            _ => {}
        }
        if !activity.is_command() {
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
            _ => (0.5, CALLS_AFTER_POINT),
        };
        Anchor { point: any_disk_call(), weight: share * others.max(1.0), calls_max }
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
    use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;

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
