//! The classification of violations that serves each built-in model.

use super::{kv, mutex, register, set};
use crate::model::cause::{Case, Diagnosed, ProvenCause};
use crate::model::objects::cas_register::{CasRegister, RegisterOperation};
use crate::model::objects::grow_only_set::GrowOnlySet;
use crate::model::objects::kv::Kv;
use crate::model::objects::multi_register::MicroOperation::{self, Read, Write};
use crate::model::objects::multi_register::{MultiRegister, last_written_value};
use crate::model::objects::mutex::Mutex;
use crate::model::{Call, Specification};

impl Diagnosed for CasRegister {
    fn proven_cause(&self, case: &Case<'_, Self::Operation>) -> Option<ProvenCause> {
        register::diagnose(self.init(), case)
    }
}

impl Diagnosed for Kv {
    fn proven_cause(&self, case: &Case<'_, Self::Operation>) -> Option<ProvenCause> {
        kv::diagnose(case)
    }
}

impl Diagnosed for Mutex {
    fn proven_cause(&self, case: &Case<'_, Self::Operation>) -> Option<ProvenCause> {
        mutex::diagnose(case)
    }
}

impl Diagnosed for GrowOnlySet {
    fn proven_cause(&self, case: &Case<'_, Self::Operation>) -> Option<ProvenCause> {
        set::diagnose(case)
    }
}

impl Diagnosed for MultiRegister {
    /// Looks for an anomaly on each register separately, by reducing every transaction to its
    /// effect on that register.
    fn proven_cause(&self, case: &Case<'_, Vec<MicroOperation>>) -> Option<ProvenCause> {
        (0..self.initial.len()).find_map(|register| {
            let project =
                |call: &Call<Vec<MicroOperation>>| project_onto_register(call, register as u32);
            let stuck = project(case.stuck)?;
            let all = |calls: &[Call<_>]| calls.iter().filter_map(project).collect::<Vec<_>>();
            let (calls, every, failed) = (all(case.calls), all(case.all), all(case.failed));
            let whole = case.whole;
            let case = Case { calls: &calls, all: &every, failed: &failed, stuck: &stuck, whole };
            register::diagnose(self.initial[register], &case)
        })
    }
}

/// Reduces a transaction to a single operation on `register`, using the value that it read there
/// before any write, and the value that it wrote there last.
fn project_onto_register(
    call: &Call<Vec<MicroOperation>>,
    register: u32,
) -> Option<Call<RegisterOperation>> {
    let is_on_register =
        |micro: &&MicroOperation| matches!(**micro, Read(r, _) | Write(r, _) if r == register);
    let found = match call.operation.iter().find(is_on_register)? {
        Read(_, value) => Some(*value),
        Write(..) => None,
    };
    let operation = match (found, last_written_value(&call.operation, register)) {
        (Some(found), Some(written)) => RegisterOperation::Cas(found, written),
        (Some(found), None) => RegisterOperation::Read(found),
        (None, written) => RegisterOperation::Write(written?),
    };
    Some(Call { id: call.id, operation, call: call.call, ret: call.ret })
}
