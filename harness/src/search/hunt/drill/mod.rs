//! Drills: runs that repeat one short cycle on a living cluster. A cycle provokes an activity,
//! interrupts it, lets the store recover, and waits for more writes. The next cycle goes on with the
//! same data, because some damage shows only after more writes and another crash.
//!
//! | module | purpose |
//! |---|---|
//! | `activity` | the things that a store does, and that a drill can provoke |
//! | `choose` | which activity is next, how it is interrupted, and in which cluster |
//! | `cycle` | the steps of a cycle |

mod activity;
mod choose;
mod cycle;

use serde::{Deserialize, Serialize};

pub(crate) use activity::Activity;

/// Maximum number of cycles in a run.
pub(super) const CYCLES_MAX: u64 = 150;

/// What the cycles of a run do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Drill {
    /// The activity that is interrupted.
    pub(crate) activity: Activity,
    /// Another activity that overlaps it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) beside: Option<Activity>,
    pub(crate) method: Method,
    /// The position in each cycle of the step that interrupts the activity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) interrupts_at: Option<usize>,
}

impl Drill {
    fn activities(&self) -> impl Iterator<Item = &Activity> {
        [&self.activity].into_iter().chain(&self.beside)
    }

    fn changes_members(&self) -> bool {
        self.activities().any(|activity| *activity == Activity::MembershipChange)
    }

    /// Returns the drill's admin actions, as kinds of fault.
    pub(super) fn admin_kinds(&self) -> impl Iterator<Item = String> {
        self.activities().filter_map(Activity::admin_action).map(|action| format!("admin {action}"))
    }
}

/// The way in which a drill interrupts its activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Method {
    /// The activity runs to its end, and races with the clients.
    Uninterrupted,
    /// Kills at random times, which need no tracing.
    RandomKills,
    RandomPowerLosses,
    /// Kills at one step after another. The following methods are aimed at steps too.
    Kills,
    PowerLosses,
    DiskErrors,
    /// The node is stopped, paused or cut off.
    Outages,
    /// The activity's thread is held, and then goes on.
    Holds,
}

impl Method {
    /// Every method, with its share of an activity's drills.
    const WEIGHTS: [(Method, f64); 8] = [
        (Method::Uninterrupted, 2.0),
        (Method::RandomKills, 3.0),
        (Method::RandomPowerLosses, 0.7),
        (Method::Kills, 3.0),
        (Method::PowerLosses, 3.0),
        (Method::DiskErrors, 1.2),
        (Method::Outages, 0.8),
        (Method::Holds, 0.6),
    ];

    /// Returns whether the method needs crash points.
    pub(crate) fn is_aimed(self) -> bool {
        !matches!(self, Method::Uninterrupted | Method::RandomKills | Method::RandomPowerLosses)
    }

    pub(crate) fn cuts_power(self) -> bool {
        matches!(self, Method::RandomPowerLosses | Method::PowerLosses)
    }
}
