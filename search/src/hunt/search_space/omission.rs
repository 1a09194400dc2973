//! The reasons for which a hunt does not test a kind of fault, each with its remedy.

use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::{FaultKind, Shutdown};
use serde::{Deserialize, Serialize};

use super::store_config::MIN_REPLICAS;

/// The remedy for a fault that the store supports, but that a hunt does not choose.
pub(super) const SCHEDULE_IT: &str = "use `rashomon test --schedule`";

/// Why a kind of fault was not tested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Omission {
    /// The reason, as a clause.
    pub reason: String,
    /// What the user can do to test the fault.
    pub remedy: String,
}

impl Omission {
    pub(in crate::hunt) fn new(reason: &str, remedy: &str) -> Self {
        Omission { reason: reason.to_owned(), remedy: remedy.to_owned() }
    }

    /// Returns the omission of a kind that no hunt has.
    pub(super) fn of_unknown_kind() -> Self {
        Omission::new(
            "hunts never inject these",
            "use `rashomon test --schedule` or `rashomon sim`",
        )
    }

    /// Returns the omission of a fault that acts on the disk calls of traced nodes.
    pub(super) fn of_untraced_nodes() -> Self {
        Omission::new(
            "the nodes cannot be traced",
            "use a database or a store file that starts its nodes, on x86-64 or ARM64",
        )
    }

    /// Returns why a hunt does not inject `fault` into a store with these `capabilities`, if it does not.
    pub(super) fn of(fault: &Fault, capabilities: &Capabilities) -> Option<Self> {
        let (profile, nodes) = (&capabilities.profile, capabilities.exposed.len());
        let has = |kind| profile.mixed_faults().0.contains(&kind);
        let can_crash_at_points = capabilities.can_trace() && has(FaultKind::Kill);
        let too_few = || Omission::new("the cluster has too few nodes", "test a larger one");
        if matches!(fault, Fault::Link(..)) && capabilities.nodes == 1 {
            return Some(too_few());
        }
        if let Some((reason, remedy)) = capabilities.reason_and_remedy(fault) {
            return Some(Omission::new(&reason, remedy.unwrap_or("see docs/faults.md")));
        }
        match fault {
            Fault::Shutdown(Shutdown::PowerLoss, _) => {
                let guarantees = &profile.guarantees;
                let is_durable = guarantees.linearizable
                    || guarantees.isolation.is_some()
                    || guarantees.names().contains("no-lost-");
                if !is_durable {
                    let reason = "the store does not claim that acknowledged writes are durable";
                    return Some(Omission::new(reason, SCHEDULE_IT));
                }
                (!can_crash_at_points && !has(FaultKind::Disk)).then(Self::of_untraced_nodes)
            }
            Fault::File(..) if !can_crash_at_points => Some(Self::of_untraced_nodes()),
            // A majority must keep the data.
            Fault::File(..) => (capabilities.replicas.len() < MIN_REPLICAS).then(too_few),
            Fault::Transfer(_) if !profile.hands_over => Some(Omission::new(
                "the store cannot transfer its leadership",
                "kill the leader instead",
            )),
            Fault::Transfer(_) => (nodes <= 1).then(too_few),
            _ if fault.is_reconfiguration() => {
                (!profile.changes_members || nodes < 3).then(too_few)
            }
            _ if FaultKind::of(fault).is_some_and(has) => None,
            _ if FaultKind::of(fault) == Some(FaultKind::Clock) && profile.trusts_clocks => {
                Some(Omission::new("the store relies on correct clocks", SCHEDULE_IT))
            }
            _ => Some(Omission::new("they are not among the store's random faults", SCHEDULE_IT)),
        }
    }
}
