//! Tests of a hunt's logic, using fake run results instead of real processes.

mod drills;
mod early;
mod generate;
mod minimise;
mod state;
mod untested;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::internal::system::variation::Variation;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::internal::language::fault::crash_point::{CrashPoint, SeenPoint};
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{FaultKind, FaultKinds, Node, Schedule};

use super::timeline::step::StepExt;
use super::*;
use crate::campaign::plan::Shard;
use crate::campaign::summary;
use crate::hunt::outcome::Outcome;
use crate::hunt::search_space::Space;
use crate::hunt::state::{Entry, Hunt};
use crate::hunt::summary::Summary;
use crate::hunt::timeline::Timeline;
use crate::hunt::trial::Trial;
use crate::triage::record::{Ending, Record};

/// A fake store that supports planning but cannot be started.
pub(super) struct FakeStore {
    has_hosts: bool,
    guarantees: Guarantees,
    /// The settings that follow the store's name.
    settings: String,
}

fn store(has_hosts: bool) -> FakeStore {
    FakeStore { has_hosts, guarantees: Guarantees::linearizable(), settings: String::new() }
}

pub(super) fn store_without_checksums() -> FakeStore {
    FakeStore { guarantees: "convergence".parse().unwrap(), ..store(true) }
}

impl FakeStore {
    fn admin_actions(&self) -> Vec<String> {
        let flush = self.settings.contains("mode=lazy").then_some("flush");
        let all = ["compact", "defrag", "rescale", "upgrade"].into_iter().chain(flush);
        all.filter(|_| self.has_hosts).map(str::to_owned).collect()
    }

    fn variations(&self) -> Vec<Variation> {
        vec![
            Variation::choice("election", ["100ms"]).speeding_up(),
            Variation::range("batch", 1..=1_000, ""),
            Variation::choice("mode", ["eager", "lazy"]),
        ]
    }
}

impl System for FakeStore {
    fn name(&self) -> String {
        format!("store{}", self.settings)
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(Profile {
            name: self.name(),
            functions: &["read", "write", "cas", "append", "add"],
            faults: FaultKinds(FaultKind::ALL.into_iter().collect()),
            guarantees: self.guarantees.clone(),
            has_leader: true,
            changes_members: true,
            hands_over: true,
            retries_safe: false,
            survives_disk_loss: false,
            trusts_clocks: false,
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            spared_nodes: BTreeSet::from_iter(self.settings.contains("spare").then_some(Node(2))),
            hosting: if self.has_hosts { Hosting::Sandbox } else { Hosting::Processes },
            unreplicated_nodes: BTreeSet::from_iter(
                self.settings.contains("tiers").then_some(Node(1)),
            ),
            custom_faults: Vec::from_iter(self.has_hosts.then(|| "busy".to_owned())),
            admin_actions: self.admin_actions(),
            disruptive_actions: &["rescale"],
            election_time: Duration::from_millis(if self.settings.contains("election=") {
                200
            } else {
                3_000
            }),
            detects_corruption: self.guarantees.linearizable,
            ..Properties::default()
        }
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions {
            variations: self.variations(),
            resumes_first_start: true,
            ..HuntOptions::default()
        }
    }

    fn start<'a>(
        &'a self,
        _: &'a rashomon_harness::plan::Plan,
        _: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async { Err(SystemError::Missing("the fake store cannot be started".into())) })
    }
}

fn find(name: &str) -> Result<Arc<dyn System>, Unsuitable> {
    Ok(Arc::new(FakeStore { settings: name["store".len()..].into(), ..store(true) }))
}

pub(super) fn steps(text: &str) -> Vec<Step> {
    text.parse::<Schedule>().unwrap().draft().steps
}

/// Returns whether `timeline` has a step of this `kind`.
fn has(timeline: &Timeline, kind: &str) -> bool {
    timeline.fault_kinds().contains(kind)
}

fn disk_call_point(number: usize) -> CrashPoint {
    CrashPoint::Call { call: "fsync".into(), files: format!("log{number}/*"), within: None }
}

fn function_point(name: &str) -> CrashPoint {
    CrashPoint::Function(name.into())
}

/// Returns the crash points that a fake run of `trial` reaches.
fn reached_crash_points(trial: &Trial) -> Vec<SeenPoint> {
    let seen = |point, [first_start, recovery, work]: [u64; 3]| {
        let mut seen = SeenPoint::new(point);
        (seen.first_start, seen.recovery, seen.work) = (first_start, recovery, work);
        seen
    };
    let mut points: Vec<_> =
        (0..7).map(|number| seen(disk_call_point(number), [0, 0, 900])).collect();
    points.extend([
        seen(disk_call_point(7), [0, 0, 2]),
        seen(disk_call_point(99), [1, 0, 0]),
        seen(function_point("apply"), [0, 0, 1]),
        seen(function_point("replay"), [0, 1, 0]),
    ]);
    if has(&trial.timeline, "admin defrag") {
        let own = [function_point("defrag"), disk_call_point(20), disk_call_point(21)];
        points.extend(own.map(|point| seen(point, [0, 0, 1])));
    }
    if trial.timeline.has_tracing() { points } else { Vec::new() }
}

/// Runs a hunt with fake results, in which a trial has a violation if `fails`. Returns the state
/// and the log.
fn hunt(store: &FakeStore, runs: u64, fails: impl Fn(&Trial) -> bool) -> (Hunt, Vec<Entry>) {
    run_fake_hunt_in(&Space::of(&[store], None, Vec::new()).unwrap(), runs, fails)
}

fn run_fake_hunt_in(
    space: &Space,
    runs: u64,
    fails: impl Fn(&Trial) -> bool,
) -> (Hunt, Vec<Entry>) {
    let cell = &plan("store", None, 0, Shard::WHOLE).parts[0].cell;
    let (mut hunt, mut log, choices) = (Hunt::default(), Vec::new(), space.choices());
    for seed in 0..runs {
        let mut trial = hunt.trial(space, seed);
        // A real run has time for only some cycles.
        trial
            .timeline
            .schedule
            .steps
            .truncate(trial.timeline.cycle.map_or(usize::MAX, |cycle| 30 * cycle));
        let mut record = Record::new(cell, seed, Ending::Valid, String::new(), String::new());
        if fails(&trial) {
            (record.ending, record.kind) = (Ending::Violation, Some(Signature::invariant("x")));
        }
        // A run stops at its violation.
        let steps = &trial.timeline.schedule.steps;
        let fails_with = |count: &usize| {
            let timeline =
                trial.timeline.clone().edited(|schedule| schedule.steps = steps[..*count].to_vec());
            fails(&Trial { timeline, ..trial.clone() })
        };
        let is_cut_short = trial.timeline.cycle.is_some() && record.ending == Ending::Violation;
        let end = (1..steps.len()).filter(|_| is_cut_short).find(fails_with).unwrap_or(steps.len());
        let effective = (0..end).filter(|index| drills::reaches(&trial, &steps[*index])).collect();
        let (outcome, seen) =
            (Outcome { effective, ..Outcome::default() }, reached_crash_points(&trial));
        log.push(hunt.entry(record, (trial, outcome), seen, &choices));
        hunt.add(log[log.len() - 1].clone());
    }
    (hunt, log)
}

fn summary(hunt: &Hunt) -> Summary {
    let records: Vec<Record> = hunt.entries().map(|entry| entry.record.clone()).collect();
    let plan = plan("store", None, 0, Shard::WHOLE);
    hunt.summary(&summary::Summary::of(&plan, Shard::WHOLE, &records))
}
