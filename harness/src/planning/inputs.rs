//! The files that a planned run depends on.

use crate::run_files::inputs::Inputs;
use crate::system::System;
use crate::workload::name::WorkloadName;

/// Returns the inputs of `system`, and those of the `workloads` that it does not define.
pub fn inputs_of(system: &dyn System, workloads: &[WorkloadName]) -> Inputs {
    let mut inputs = system.inputs();
    for commands in workloads.iter().filter_map(|workload| workload.commands()) {
        commands.add_inputs(&mut inputs);
    }
    inputs
}
