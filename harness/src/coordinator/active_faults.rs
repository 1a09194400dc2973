//! Tracks which schedule step injected each node fault, so that a healing step can end some faults
//! and leave the others active.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::{Action, Node, NodeFault, Part};

/// An active fault on one running node.
#[derive(Clone, Debug)]
pub(super) struct ActiveFault {
    /// Index of the step that injected the fault.
    pub(super) step: usize,
    /// The fault's ID in the history.
    id: u64,
    pub(super) node: Node,
    fault: NodeFault,
}

/// The node faults that have not been healed yet.
#[derive(Clone, Debug, Default)]
pub(super) struct ActiveFaults {
    /// For each node, the index of the schedule step that last stopped it.
    stopped_by: BTreeMap<Node, usize>,
    faults: Vec<ActiveFault>,
}

impl ActiveFaults {
    /// Records that the schedule step at index `step` injects the fault `id`.
    pub(super) fn record_injection(&mut self, step: usize, id: u64, action: &Action) {
        match action {
            Action::Shutdown(_, nodes) => {
                self.stopped_by.extend(nodes.iter().map(|node| (*node, step)));
                // Stopping the process also ends a pause.
                self.faults.retain(|it| it.fault != NodeFault::Pause || !nodes.contains(&it.node));
            }
            Action::Node(fault, nodes) => {
                self.faults.extend(nodes.iter().map(|&node| ActiveFault {
                    step,
                    id,
                    node,
                    fault: *fault,
                }));
            }
            _ => {}
        }
    }

    /// Returns whether the schedule step at index `step` was the last to stop `node`.
    pub(super) fn was_stopped_by(&self, step: usize, node: Node) -> bool {
        self.stopped_by.get(&node) == Some(&step)
    }

    /// Removes the faults that match `is_selected` and affect the node component `part`, such as
    /// the clock or disk. Returns their nodes.
    pub(super) fn remove_faults(
        &mut self,
        part: Part,
        is_selected: impl Fn(&ActiveFault) -> bool,
    ) -> BTreeSet<Node> {
        let ended = self.faults.extract_if(.., |it| it.fault.part() == part && is_selected(it));
        ended.map(|it| it.node).collect()
    }

    /// Returns the active faults that affect the node component `part`, such as the clock or disk.
    pub(super) fn faults_affecting(&self, part: Part) -> KeptFaults {
        let of_part = self.faults.iter().filter(|it| it.fault.part() == part);
        of_part.map(|it| (it.node, it.fault)).collect()
    }

    /// Returns whether the fault `id` is still active on any node.
    pub(super) fn contains(&self, id: u64) -> bool {
        self.faults.iter().any(|it| it.id == id)
    }
}
