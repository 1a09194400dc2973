//! Diagnoses violations of a mutex.

use crate::history::operation::NEVER;
use crate::model::Call;
use crate::model::cause::{Case, Cause, ProvenCause, Role};
use crate::model::objects::mutex::MutexOperation;

/// Maximum number of operations that may be listed as the proof of a violation's cause.
const MAX_OPS_IN_PROOF: usize = 6;

/// Returns the cause of a mutex violation, if a cause can be proved. There are two proofs for
/// acquires: no release could lie between two of them, or there are too few releases in total. The
/// proofs for releases are symmetric.
pub(crate) fn diagnose(case: &Case<'_, MutexOperation>) -> Option<ProvenCause> {
    let stuck = case.stuck;
    let kind = |kind: MutexOperation| case.calls.iter().filter(move |call| call.operation == kind);
    let (opposite, cause, allowed) = match stuck.operation {
        MutexOperation::Acquire => (MutexOperation::Release, Cause::TwoOwners, 1),
        MutexOperation::Release => (MutexOperation::Acquire, Cause::NotHeld, 0),
    };
    let last_opposite = kind(opposite).map(|call| call.ret).max();
    let is_unseparated = |same: &&Call<MutexOperation>| {
        let first_call = same.call.min(stuck.call);
        same.id != stuck.id && same.ret != NEVER && last_opposite.is_none_or(|ret| ret < first_call)
    };
    let certain = || kind(stuck.operation).filter(|call| call.ret != NEVER);
    let too_many = || certain().count() > kind(opposite).count() + allowed;
    if let Some(same) = certain().filter(is_unseparated).max_by_key(|call| call.call) {
        return Some(ProvenCause::new(cause, [(same.id, Role::Same)], stuck.id));
    }
    let all = certain().map(|call| (call.id, Role::Same));
    let all = all.chain(kind(opposite).map(|call| (call.id, Role::Other)));
    let small = certain().count() + kind(opposite).count() <= MAX_OPS_IN_PROOF;
    (small && too_many()).then(|| ProvenCause::new(cause, all, stuck.id))
}
