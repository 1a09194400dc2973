//! The occurrences of anomalies in one history.

use std::collections::BTreeMap;

use rashomon_checker::internal::history::operation::{OpId, Operation};
use rustc_hash::FxHashSet;

use super::is_final;
use super::kind::AnomalyKind;

/// The anomalies of one history. Kinds that do not apply to its workload are in neither map.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) counted: BTreeMap<AnomalyKind, Occurrences>,
    /// The reason for each kind that this history cannot show.
    pub(super) uncounted: BTreeMap<AnomalyKind, &'static str>,
}

#[derive(Debug, Default)]
pub(super) struct Occurrences {
    pub(super) count: u64,
    /// The operations that show the earliest occurrence, in the order of their invocations.
    pub(super) example: Vec<OpId>,
    first_culprit: Option<OpId>,
    culprits: FxHashSet<OpId>,
}

impl Tally {
    /// Starts to count `kinds`, so that they are reported even if they never occur.
    pub(super) fn look_for(&mut self, kinds: &[AnomalyKind]) {
        for kind in kinds {
            self.counted.entry(*kind).or_default();
        }
    }

    /// Replaces the count of `kind` with the reason why it cannot be known.
    pub(super) fn cannot_count(&mut self, kind: AnomalyKind, why: &'static str) {
        self.counted.remove(&kind);
        self.uncounted.insert(kind, why);
    }

    /// Counts an occurrence in `culprit`. The operations in `context` complete its example.
    pub(super) fn add<'a>(
        &mut self,
        kind: AnomalyKind,
        culprit: Operation<'a>,
        context: impl IntoIterator<Item = Operation<'a>>,
    ) {
        // Final reads show what the store has kept, and are no part of a client's experience.
        if matches!(kind, AnomalyKind::StaleRead | AnomalyKind::BackwardRead) && is_final(culprit) {
            return;
        }
        let found = self.counted.entry(kind).or_default();
        found.count += 1;
        if found.first_culprit.is_none_or(|first| culprit.id() < first) {
            found.first_culprit = Some(culprit.id());
            found.example = context.into_iter().chain([culprit]).map(Operation::id).collect();
            found.example.sort_unstable();
            found.example.dedup();
        }
    }

    /// Like [`Self::add`], but counts `culprit` only once, however many of its keys show `kind`.
    pub(super) fn add_once<'a>(
        &mut self,
        kind: AnomalyKind,
        culprit: Operation<'a>,
        context: impl IntoIterator<Item = Operation<'a>>,
    ) {
        if self.counted.entry(kind).or_default().culprits.insert(culprit.id()) {
            self.add(kind, culprit, context);
        }
    }
}
