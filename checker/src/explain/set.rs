//! Diagnoses violations of a grow-only set: a read is missing an element, or has an unexpected one.

use rustc_hash::FxHashSet;

use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::cause::{Case, Cause, ProvenCause, Role};
use crate::model::objects::grow_only_set::GrowOnlySetOperation;
use GrowOnlySetOperation::{Add, Read};

type Op = Call<GrowOnlySetOperation>;

/// Returns the cause of a violation in a set, if a cause can be proved.
pub(crate) fn diagnose(case: &Case<'_, GrowOnlySetOperation>) -> Option<ProvenCause> {
    let Read(got) = &case.stuck.operation else { return None };
    // If the start of the history was dropped, the addition of an element may be missing from
    // `case`, so nothing can be proved.
    case.whole.then_some(())?;
    find_unexpected_element(got, case).or_else(|| find_missing_element(got, case))
}

/// Finds an element that the read returned, but that no operation had added by the time the read
/// completed.
fn find_unexpected_element(
    got: &[ValueId],
    case: &Case<'_, GrowOnlySetOperation>,
) -> Option<ProvenCause> {
    let adds = case.calls.iter().filter(|call| matches!(call.operation, Add(_)));
    let added: FxHashSet<&ValueId> = adds.flat_map(known_elements).collect();
    let add = Add(*got.iter().find(|element| !added.contains(element))?);
    let adder = |calls: &[Op]| calls.iter().find(|call| call.operation == add).map(|call| call.id);
    let (cause, adder) = match (adder(case.failed), adder(case.all)) {
        (Some(failed), _) => (Cause::ReadOfFailedWrite, Some((failed, Role::Failed))),
        (None, Some(later)) => (Cause::ValueFromTheFuture, Some((later, Role::Later))),
        (None, None) => (Cause::ValueFromNowhere, None),
    };
    Some(ProvenCause::new(cause, adder, case.stuck.id))
}

/// Finds an element that the read did not return, although it was added or observed before the read
/// was invoked. The cause is a stale read if a later read returns the element, and otherwise a lost
/// update.
fn find_missing_element(
    got: &[ValueId],
    case: &Case<'_, GrowOnlySetOperation>,
) -> Option<ProvenCause> {
    let is_read = |call: &Op| matches!(call.operation, Read(_));
    let first_missing =
        |call: &Op| known_elements(call).iter().copied().find(|it| got.binary_search(it).is_err());
    let before = case.calls.iter().filter(|call| call.ret < case.stuck.call);
    let candidates = before.filter_map(|call| Some((call, first_missing(call)?)));
    let (evidence, element) = candidates.min_by_key(|(call, _)| is_read(call))?;
    let mut later = case.all.iter().filter(|call| is_read(call) && case.stuck.call < call.ret);
    let reappears = later.any(|call| known_elements(call).binary_search(&element).is_ok());
    let cause = if reappears { Cause::StaleRead } else { Cause::LostUpdate };
    let role = if is_read(evidence) { Role::Newer } else { Role::Missed };
    Some(ProvenCause::new(cause, [(evidence.id, role)], case.stuck.id))
}

/// Returns the elements that are known to be present after `call`, sorted.
fn known_elements(call: &Op) -> &[ValueId] {
    match &call.operation {
        Add(element) => std::slice::from_ref(element),
        Read(elements) => elements,
    }
}
