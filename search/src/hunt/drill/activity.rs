//! The activities of a store that drills provoke and interrupt.

use std::fmt;

use rashomon_harness::internal::planning::upgrade::UPGRADE;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::step::Step;
use serde::{Deserialize, Serialize};

use crate::hunt::search_space::store_config::{StoreConfig, TRANSFER_LEADER};
use crate::hunt::timeline::step::StepExt;
use crate::hunt::walk::takes_out_of_service;

/// Something that a store does. The order is that of the summary's table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Activity {
    /// The clients' ordinary operations.
    Writes,
    FirstStart,
    /// A start after a crash.
    Recovery,
    Stop,
    Admin(String),
    /// A node returns after it has missed some writes, and perhaps this admin action. It may then
    /// need a snapshot.
    CatchUp(Option<String>),
    LeaderChange,
    MembershipChange,
    /// One of the user's commands, which runs inside a node.
    Command(String),
    /// An activity of a stored drill that no hunt provokes, by its name.
    Other(String),
}

impl Activity {
    /// Returns the activities that the steps of `target` can provoke. Tracing discovers the others.
    pub(in crate::hunt) fn all_of(target: &StoreConfig) -> Vec<Activity> {
        let has = |is_wanted: &dyn Fn(&Step) -> bool| target.steps.iter().any(is_wanted);
        let has_peers = target.exposed_count() > 1 && has(&takes_out_of_service);
        let can_add = has(&|step| matches!(step.fault(), Some(Fault::Add(_))));
        let can_retire = has(&|step| matches!(step.fault(), Some(Fault::Retire(_))));
        let fixed = [
            (Activity::Writes, true),
            (Activity::FirstStart, target.can_trace && target.resumes_first_start),
            (Activity::Recovery, true),
            (Activity::Stop, has(&|step| step.verb() == "stop")),
            (Activity::CatchUp(None), has_peers),
            (Activity::LeaderChange, has_peers && target.profile.has_leader),
            (Activity::MembershipChange, can_add && can_retire),
        ];
        let possible = fixed.into_iter().filter(|(_, is_possible)| *is_possible);
        let mut activities = Vec::from_iter(possible.map(|(activity, _)| activity));
        for step in &target.steps {
            let action =
                step.admin_action().filter(|name| ![TRANSFER_LEADER, UPGRADE].contains(name));
            let Some(action) = action else { continue };
            // A slow action concerns replication, so it matters most to a node that is away.
            activities.push(match has_peers && target.can_miss(step) && target.is_slow(step) {
                true => Activity::CatchUp(Some(action.to_owned())),
                false => Activity::Admin(action.to_owned()),
            });
        }
        // Without a way to crash a node, only the drills that isolate one have a fault.
        activities.retain(|activity| target.shutdown().is_some() || activity.needs_peers());
        activities
    }

    /// Returns whether a step of the schedule starts the activity.
    pub(crate) fn is_provoked(&self) -> bool {
        self.needs_peers()
            || matches!(self, Activity::Recovery | Activity::Stop | Activity::Admin(_))
    }

    pub(crate) fn is_command(&self) -> bool {
        matches!(self, Activity::Command(_))
    }

    pub(super) fn needs_peers(&self) -> bool {
        matches!(self, Activity::CatchUp(_) | Activity::LeaderChange | Activity::MembershipChange)
    }

    /// Returns the admin action that provokes the activity, if one does.
    pub(super) fn admin_action(&self) -> Option<&str> {
        match self {
            Activity::Admin(action) | Activity::CatchUp(Some(action)) => Some(action),
            _ => None,
        }
    }
}

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Activity::Writes => f.write_str("writes"),
            Activity::FirstStart => f.write_str("first start"),
            Activity::Recovery => f.write_str("recovery"),
            Activity::Stop => f.write_str("graceful stop"),
            Activity::Admin(action) => write!(f, "admin {action}"),
            Activity::CatchUp(None) => f.write_str("catch-up"),
            Activity::CatchUp(Some(action)) => write!(f, "catch-up after {action}"),
            Activity::LeaderChange => f.write_str("leader change"),
            Activity::MembershipChange => f.write_str("membership change"),
            Activity::Command(name) => write!(f, "command {name}"),
            Activity::Other(name) => f.write_str(name),
        }
    }
}
