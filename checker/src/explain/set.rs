//! Causes in a set that only grows: a read lacks an element, or has one too many.

use rustc_hash::FxHashSet;

use super::cause::{Case, Cause, Finding, Role};
use crate::history::ValueId;
use crate::model::{Call, GrowOnlySetOperation};

use GrowOnlySetOperation::{Add, Read};

type Op = Call<GrowOnlySetOperation>;

/// The cause of a violation in a set, if one can be proved.
pub(crate) fn diagnose(case: &Case<'_, GrowOnlySetOperation>) -> Option<Finding> {
    let Read(got) = &case.stuck.operation else { return None };
    // What added an element may lie before any other beginning.
    case.whole.then_some(())?;
    from_nowhere(got, case).or_else(|| missing(got, case))
}

/// An element that nobody had added.
fn from_nowhere(got: &[ValueId], case: &Case<'_, GrowOnlySetOperation>) -> Option<Finding> {
    let adds = case.calls.iter().filter(|call| matches!(call.operation, Add(_)));
    let added: FxHashSet<&ValueId> = adds.flat_map(shown).collect();
    let add = Add(*got.iter().find(|element| !added.contains(element))?);
    let adder = |calls: &[Op]| calls.iter().find(|call| call.operation == add).map(|call| call.id);
    let (cause, adder) = match (adder(case.failed), adder(case.all)) {
        (Some(failed), _) => (Cause::ReadOfFailedWrite, Some((failed, Role::Failed))),
        (None, Some(later)) => (Cause::ValueFromTheFuture, Some((later, Role::Later))),
        (None, None) => (Cause::ValueFromNowhere, None),
    };
    Some(Finding::new(cause, adder, case.stuck.id))
}

/// An element that was added or seen before the read began. It is lost unless a later read has it.
fn missing(got: &[ValueId], case: &Case<'_, GrowOnlySetOperation>) -> Option<Finding> {
    let is_read = |call: &Op| matches!(call.operation, Read(_));
    let lacked = |call: &Op| shown(call).iter().copied().find(|it| got.binary_search(it).is_err());
    let before = case.calls.iter().filter(|call| call.ret < case.stuck.call);
    let witnesses = before.filter_map(|call| Some((call, lacked(call)?)));
    let (witness, element) = witnesses.min_by_key(|(call, _)| is_read(call))?;
    let mut later = case.all.iter().filter(|call| is_read(call) && case.stuck.call < call.ret);
    let is_back = later.any(|call| shown(call).binary_search(&element).is_ok());
    let cause = if is_back { Cause::StaleRead } else { Cause::LostUpdate };
    let role = if is_read(witness) { Role::Newer } else { Role::Missed };
    Some(Finding::new(cause, [(witness.id, role)], case.stuck.id))
}

/// The elements that are certainly there after an operation, sorted.
fn shown(call: &Op) -> &[ValueId] {
    match &call.operation {
        Add(element) => std::slice::from_ref(element),
        Read(elements) => elements,
    }
}
