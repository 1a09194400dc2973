//! The faults that a hunt has not tested, and whether it has tested any.

use std::collections::BTreeMap;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::fault_kinds::{Kinds, SUSPEND};
use serde::{Deserialize, Serialize};

use crate::hunt::search_space::Choices;
use crate::hunt::search_space::omission::Omission;
use crate::hunt::state::{Entry, Hunt};
use crate::triage::record::Ending;

const MORE_TIME: &str = "use a longer --time-budget";

/// Kinds of fault that were not tested, all for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UntestedFaults {
    /// The kinds, such as `power-loss`.
    pub kinds: Vec<String>,
    /// The reason and the remedy.
    #[serde(flatten)]
    pub omission: Omission,
}

/// Returns every kind of fault that is not among the `effective` ones, unless the log is too old to
/// have the reasons.
pub(in crate::hunt) fn untested_faults(
    choices: &Choices,
    effective: &BTreeMap<String, usize>,
    hunt: &Hunt,
) -> Vec<UntestedFaults> {
    if choices.omitted.is_empty() {
        return Vec::new();
    }
    let unlucky = Omission::new("none took effect in a run with a verdict", MORE_TIME);
    let mut groups = vec![UntestedFaults { kinds: Vec::new(), omission: unlucky.clone() }];
    let failing = Omission::new("every run with them failed", "see the errors of those runs");
    let kinds_of = |is_counted: fn(&Entry) -> bool| {
        let runs = hunt.entries().filter(|entry| is_counted(entry));
        Kinds::from_iter(runs.flat_map(|entry| entry.note.trial.timeline.fault_kinds()))
    };
    let failed = &kinds_of(|entry| entry.record.ending == Ending::Infrastructure)
        - &kinds_of(Entry::has_worked);
    let has_custom = effective.keys().any(|kind| kind.starts_with("inject "));
    let custom = (choices.faults.contains("inject") && !has_custom).then_some("inject");
    for kind in fault_kinds::all().into_iter().chain(custom) {
        if effective.contains_key(kind) {
            continue;
        }
        let omission = choices.omitted.get(kind).unwrap_or(if failed.contains(kind) {
            &failing
        } else {
            &unlucky
        });
        match groups.iter_mut().find(|group| group.omission == *omission) {
            Some(group) => group.kinds.push(kind.to_owned()),
            None => groups
                .push(UntestedFaults { kinds: vec![kind.to_owned()], omission: omission.clone() }),
        }
    }
    groups.retain(|group| !group.kinds.is_empty());
    groups
}

/// Returns a finding if no fault is among the `effective` kinds, unless the user has asked for none.
/// An admin action counts only if the store has nothing else.
pub(in crate::hunt) fn missing_faults(
    choices: &Choices,
    effective: &BTreeMap<String, usize>,
) -> Option<Finding> {
    let has_faults = !choices.faults.is_empty();
    // A stored log without reasons keeps the verdict that it had.
    let is_exempt = choices.is_fault_free || choices.omitted.is_empty();
    let counts = |kind: &String| kind != SUSPEND && !(has_faults && kind.starts_with("admin "));
    if is_exempt || effective.keys().any(counts) {
        return None;
    }
    let message = match has_faults || !choices.admin_actions.is_empty() {
        true => {
            format!("no fault took effect, so the store was not tested under faults; {MORE_TIME}")
        }
        false => "no fault can act on this store; define one, or use --nemesis none".to_owned(),
    };
    Some(Finding::new(FindingKind::NoEffectiveFault, message))
}
