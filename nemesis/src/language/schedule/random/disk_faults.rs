//! Random disk faults for unmodified binaries, whose disks cannot be slowed or made to fail a sync.

use std::fmt;

use crate::language::fault::Fault;
use crate::language::fault::node_fault::NodeFault;
use crate::language::fault::shutdown::Shutdown;
use crate::language::schedule::random::generate::FaultKind;
use crate::language::schedule::random::step_order::FaultSteps;
use crate::language::schedule::step::Step;
use crate::language::syntax::{Cursor, ParseError};

/// The faults that the kind `disk` is limited to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DiskFaults {
    /// Whether disks are filled, besides losing power.
    pub fills_disks: bool,
}

impl DiskFaults {
    /// Replaces a random disk `fault` by one of these, with the same times and nodes.
    pub(crate) fn limit(self, fault: FaultSteps) -> FaultSteps {
        let [.., last_injection, healing] = &*fault.steps else { return fault };
        if healing.fault() != Some(&FaultKind::Disk.healing_step()) {
            return fault;
        }
        let is_failure = matches!(
            last_injection.fault(),
            Some(Fault::Node(NodeFault::FullDisk | NodeFault::FsyncFailure, _))
        );
        let nodes = fault.steps.iter().rev().find_map(|step| match step.fault()? {
            Fault::Node(_, nodes) | Fault::Shutdown(_, nodes) => Some(nodes.clone()),
            _ => None,
        });
        let Some(nodes) = nodes else { return fault };
        let (injection, cure) = match self.fills_disks && is_failure {
            true => (Fault::Node(NodeFault::FullDisk, nodes), FaultKind::Disk.healing_step()),
            false => (Fault::Shutdown(Shutdown::PowerLoss, nodes), Fault::Restart(None)),
        };
        let steps = vec![Step::at(fault.begins, injection), Step::at(healing.at, cure)];
        FaultSteps { begins: fault.begins, steps }
    }

    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        cursor.parse_token("`power-loss`", |word| (word == "power-loss").then_some(()))?;
        let fills_disks = cursor.consume_if("and");
        if fills_disks {
            cursor.parse_token("`full-disk`", |word| (word == "full-disk").then_some(()))?;
        }
        Ok(DiskFaults { fills_disks })
    }
}

impl fmt::Display for DiskFaults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.fills_disks { "power-loss and full-disk" } else { "power-loss" })
    }
}
