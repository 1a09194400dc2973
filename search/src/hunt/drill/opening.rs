//! The first runs of a hunt: what an expert would try first, on the store as the user has set it up.

use std::cmp::Reverse;

use rashomon_harness::internal::judge::fault_kinds::POWER_LOSS;

use super::activity::Activity;
use super::stage::{Load, Stage};
use super::{Drill, Method};
use crate::hunt::coverage::point_coverage::Anchor;
use crate::hunt::generate::{Generator, Settings, Timers};
use crate::hunt::search_space::store_config::StoreConfig;
use crate::hunt::search_space::{drill_weight, workload_weight};
use crate::hunt::trial::Trial;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Opening {
    /// No faults and no tracing. This run also shows what is normal.
    Saturation,
    /// A power loss discards most just before a sync.
    CrashesAtSyncs,
    /// With small thresholds and a heavy load, the store soon replaces its files.
    CrashesInBackgroundWork,
    IsolatedLeader,
    /// Kills of all nodes, which work even if tracing fails.
    Restarts,
}

/// Returns the openings that suit a store with these `targets`, each with the target that it uses.
fn openings(targets: &[StoreConfig]) -> Vec<(Opening, &StoreConfig)> {
    let Some(own) = targets.iter().find(|target| target.has_usual_size) else { return Vec::new() };
    // Peers hide what one node loses, and some settings promise durability only without them.
    let is_durable_alone =
        |target: &&StoreConfig| target.nodes == 1 && target.step(POWER_LOSS).is_some();
    let single = targets.iter().find(is_durable_alone).unwrap_or(own);
    let all = [
        Some((Opening::Saturation, own)),
        own.can_trace.then_some((Opening::CrashesAtSyncs, own)),
        (single.can_trace && !std::ptr::eq(single, own))
            .then_some((Opening::CrashesAtSyncs, single)),
        (own.nodes > 1).then_some((Opening::IsolatedLeader, own)),
        (own.nodes > 1 || !own.can_trace).then_some((Opening::Restarts, own)),
        single.can_trace.then_some((Opening::CrashesInBackgroundWork, single)),
    ];
    all.into_iter().flatten().collect()
}

impl Generator<'_> {
    /// Generates the run, if it is one of the first and the store allows it.
    pub(in crate::hunt) fn opening(&mut self) -> Option<Trial> {
        let (opening, base) = *openings(&self.space.targets).get(self.number() as usize)?;
        let drill = match opening {
            Opening::Saturation => Drill::new(Activity::Writes, Method::Uninterrupted),
            Opening::CrashesAtSyncs | Opening::CrashesInBackgroundWork => {
                Drill::new(Activity::Writes, Method::Crashes)
            }
            Opening::IsolatedLeader if base.profile.has_leader => {
                Drill::new(Activity::LeaderChange, Method::Uninterrupted)
            }
            Opening::IsolatedLeader => Drill::new(Activity::CatchUp(None), Method::Uninterrupted),
            Opening::Restarts => Drill::new(Activity::Writes, Method::RandomCrashes),
        };
        let (settings, load, anchors) = match opening {
            Opening::Saturation => (Settings::Own, Load::Saturating, Vec::new()),
            Opening::CrashesInBackgroundWork => {
                (Settings::Small, Load::Saturating, Anchor::of_background_work())
            }
            _ => (Settings::Own, Load::Light, vec![Anchor::of_syncs()]),
        };
        let weight = if drill.method.is_aimed() { drill_weight } else { workload_weight };
        let workloads = self.space.workloads.iter().filter(|workload| base.supports(**workload));
        let workload = *workloads.min_by_key(|workload| Reverse(weight(**workload)))?;
        let (target, mut setup) = self.setup_of(base, workload, settings, Timers::Random);
        setup.workload = workload.to_string();
        let mut target = target.for_workload(workload);
        target.steps.retain(|step| match opening {
            Opening::IsolatedLeader => step.verb() == "cut",
            Opening::Restarts => step.verb() != POWER_LOSS,
            _ => true,
        });
        self.trial_of(
            drill,
            Stage { target, setup, workload, crashes_all_nodes: true },
            load,
            &anchors,
        )
    }
}
