//! Keeps the faults of a stored plan on the same nodes after a store's named nodes were reordered,
//! added or removed.
//!
//! A step that names a node follows the name. A seed picks nodes by position, so a plan with random
//! targets is refused once the nodes that it picks from have changed.

use rashomon_nemesis::internal::os::tool::lacks_namespaces;
use rashomon_nemesis::{FaultPlan, Node, Schedule};

use crate::directory::store_name::as_given;
use crate::plan::Plan;
use crate::system::{System, Unsuitable};

/// The selectors that may use the seed in any store.
const RANDOM_SELECTORS: [&str; 9] =
    ["random", "minority", "majority", "follower", "stalest", "victim", "others", "ring", "bridge"];
/// The selectors that use the seed in a store without a leader.
const LEADER_SELECTORS: [&str; 2] = ["leader", "followers"];

/// Returns the names of the nodes that random faults can hit, or nothing if nodes have no names.
fn fault_targets(system: &dyn System) -> Vec<String> {
    let spared = system.properties().spared_nodes;
    let named = (1..).map(Node).zip(system.properties().node_names);
    named.filter(|(node, _)| !spared.contains(node)).map(|(_, name)| name).collect()
}

/// Returns `schedule` with the names and numbers that its nodes have in `system`.
pub(super) fn schedule_for(
    schedule: &Schedule,
    system: &dyn System,
) -> Result<Schedule, Unsuitable> {
    let names = system.properties().node_names;
    schedule.for_nodes(&names).map_err(|missing| {
        let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        Unsuitable(format!(
            "the schedule names the node {missing}, which {} does not have; available: {known}",
            as_given(&system.name())
        ))
    })
}

#[doc(hidden)]
impl Plan {
    /// Returns the plan with the names and numbers that its schedule's nodes have in `system`.
    pub(super) fn with_nodes_of(&self, system: &dyn System) -> Result<Plan, Unsuitable> {
        let mut plan = self.clone();
        if let FaultPlan::Given(schedule) = &mut plan.faults {
            *schedule = schedule_for(schedule, system)?;
        }
        Ok(plan)
    }

    /// Returns whether the seed chooses the target of a fault.
    fn has_random_targets(&self, system: &dyn System) -> bool {
        let Some(schedule) = self.faults.explicit_schedule() else {
            return !self.faults.kinds().0.is_empty();
        };
        // A random node stands in for the leader of a store that has none.
        let has_leader = system.profile(self.nodes).is_ok_and(|profile| profile.has_leader);
        schedule.selectors().iter().any(|selector| {
            RANDOM_SELECTORS.contains(&selector.as_str())
                || !has_leader && LEADER_SELECTORS.contains(&selector.as_str())
        })
    }

    /// Records the nodes of `system` from which random faults pick, and how they are connected.
    pub(crate) fn record_nodes(&mut self, system: &dyn System) {
        self.fault_targets = fault_targets(system);
        self.without_namespaces = system.properties().needs_hosts() && lacks_namespaces();
    }

    /// Adapts the plan to the nodes that `system` has now. Returns a warning if the plan does not
    /// say which nodes its numbers meant.
    ///
    /// # Errors
    /// Fails if a fault would hit another node than in the plan's own run.
    pub fn follow_nodes(&mut self, system: &dyn System) -> Result<Option<String>, Unsuitable> {
        let (names, schedule) = (system.properties().node_names, self.faults.explicit_schedule());
        let is_named = schedule.is_some_and(|schedule| !schedule.node_names().is_empty());
        let is_numbered =
            schedule.is_some_and(|schedule| !is_named && !schedule.steps().is_empty());
        let is_recorded = !self.fault_targets.is_empty();
        *self = self.with_nodes_of(system)?;
        let (sizes, usual) = system.nodes();
        if (is_named || is_recorded) && !sizes.contains(&self.nodes) {
            self.nodes = usual;
        }
        let is_random = self.has_random_targets(system);
        if is_random && is_recorded {
            self.check_fault_targets(system)?;
        }
        let is_uncertain = is_numbered || is_random && !is_recorded;
        let legend = (1..).map(Node).zip(&names).map(|(node, name)| format!("{node} is {name}"));
        Ok((is_uncertain && !names.is_empty()).then(|| {
            format!(
                "the plan chooses nodes by number, so it hits other nodes if their order has \
                 changed; now {}",
                Vec::from_iter(legend).join(", ")
            )
        }))
    }

    fn check_fault_targets(&self, system: &dyn System) -> Result<(), Unsuitable> {
        let (before, now) = (&self.fault_targets, fault_targets(system));
        let change = match before.iter().find(|name| !now.contains(name)) {
            _ if *before == now => return Ok(()),
            Some(missing) => format!("{missing} is no longer one of the targets"),
            None => format!("the targets are now {}", now.join(", ")),
        };
        Err(Unsuitable(format!(
            "the plan's seed picks from the nodes {} by position, but {change}, so it would hit \
             other nodes; undo that change, or remove `fault_targets` from the plan to accept it",
            before.join(", ")
        )))
    }
}
