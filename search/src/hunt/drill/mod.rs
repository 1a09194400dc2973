//! Drills: runs that repeat one short cycle on a living cluster. A cycle provokes an activity,
//! interrupts it, lets the store recover, and waits for more writes. The next cycle goes on with the
//! same data, because some damage shows only after more writes and another crash.
//!
//! | module | purpose |
//! |---|---|
//! | `activity` | the things that a store does, and that a drill can provoke |
//! | `choose` | which activity is next, how it is interrupted, and in which cluster |
//! | `opening` | the first runs of every hunt |
//! | `stage` | the load, length and schedule of a chosen drill |
//! | `cycle` | the steps of a cycle |

pub(crate) mod activity;
mod choose;
mod cycle;
mod opening;
mod stage;

use serde::{Deserialize, Serialize};

use activity::Activity;

/// Number of runs at the start of a hunt that are drills.
pub(super) const FIRST_DRILLS: u64 = 6;
/// Maximum number of cycles in a run.
pub(super) const CYCLES_MAX: u64 = 150;

/// What the cycles of a run do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Drill {
    /// The activity that is interrupted.
    pub(crate) activity: Activity,
    /// An overlapping activity. Only a stored drill can have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) beside: Option<Activity>,
    pub(crate) method: Method,
    /// The position in each cycle of the step that interrupts the activity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) interrupts_at: Option<usize>,
}

impl Drill {
    fn new(activity: Activity, method: Method) -> Self {
        Drill { activity, beside: None, method, interrupts_at: None }
    }

    fn changes_members(&self) -> bool {
        self.activity == Activity::MembershipChange
    }

    /// Returns the drill's admin actions, as kinds of fault.
    pub(super) fn admin_kinds(&self) -> impl Iterator<Item = String> {
        let activities = [&self.activity].into_iter().chain(&self.beside);
        activities.filter_map(Activity::admin_action).map(|action| format!("admin {action}"))
    }
}

/// The way in which a drill interrupts its activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Method {
    /// The activity runs to its end, and races with the clients.
    Uninterrupted,
    /// Kills and power losses at random times.
    RandomCrashes,
    /// The node is stopped, paused or cut off at a random time.
    Outages,
    /// Kills and power losses at one step after another. The following methods are aimed at steps too.
    Crashes,
    DiskErrors,
    /// The activity's thread is held, and then goes on.
    Holds,
}

impl Method {
    const ALL: [Method; 6] = [
        Method::Uninterrupted,
        Method::RandomCrashes,
        Method::Outages,
        Method::Crashes,
        Method::DiskErrors,
        Method::Holds,
    ];

    /// Returns the method's share of the drills of `activity`.
    fn weight(self, activity: &Activity) -> f64 {
        match (self, activity) {
            // The state is rare in itself, and a crash would end the clients' sessions.
            (Method::Uninterrupted, Activity::CatchUp(Some(_))) => 10.0,
            // Installing a snapshot takes several steps.
            (Method::Crashes, Activity::CatchUp(None)) => 10.0,
            // Peers race with the clients by themselves, and their steps vary between cycles.
            (
                Method::Uninterrupted | Method::RandomCrashes | Method::Outages | Method::Crashes,
                _,
            ) if activity.needs_peers() => 3.0,
            (Method::Crashes, _) => 6.0,
            (Method::DiskErrors, Activity::Admin(_)) => 3.0,
            // Untraced cycles are the quickest, and an action is over in a moment.
            (Method::RandomCrashes, Activity::Admin(_))
            | (Method::Uninterrupted | Method::DiskErrors, Activity::Writes) => 4.0,
            (Method::Uninterrupted | Method::RandomCrashes | Method::DiskErrors, _) => 1.5,
            (Method::Outages | Method::Holds, _) => 0.6,
        }
    }

    /// Returns whether the method needs crash points.
    pub(crate) fn is_aimed(self) -> bool {
        matches!(self, Method::Crashes | Method::DiskErrors | Method::Holds)
    }
}
