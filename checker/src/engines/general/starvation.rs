//! Detects an update that overwrites a value for good while some operation still has to read it.
//!
//! The search would otherwise notice only when that operation completes, and try every order of
//! the operations in between.

use rustc_hash::FxHashMap;

use super::metadata::OperationMetadata;
use super::transition_cache::{InternedModel, START_STATE};
use crate::model::Accesses;

/// The operations that read and write each value.
#[derive(Debug)]
pub(super) struct ValueUses(FxHashMap<u64, Uses>);

/// Each list is in order of completion.
#[derive(Debug, Default)]
struct Uses {
    readers: Vec<u32>,
    /// Each writer, with the earliest invocation of it and all later ones.
    writers: Vec<(u32, u32)>,
}

impl ValueUses {
    /// Returns `None` if the model does not report the values that operations access.
    pub(super) fn new(metadata: &OperationMetadata, model: &dyn InternedModel) -> Option<Self> {
        metadata.places.as_ref()?;
        let mut ops =
            Vec::from_iter((0..metadata.len() as u32).filter(|&op| !metadata.skip[op as usize]));
        crate::common::sort::by_key(&mut ops, |&op| metadata.ret(op));
        let (mut uses, mut accesses) = (FxHashMap::<u64, Uses>::default(), Accesses::default());
        for op in ops {
            model.accesses(START_STATE, metadata.class(op), &mut accesses);
            for &value in accesses.reads.iter().filter(|_| !metadata.is_indeterminate(op)) {
                uses.entry(value).or_default().readers.push(op);
            }
            for &value in &accesses.writes {
                uses.entry(value).or_default().writers.push((op, metadata.call(op)));
            }
        }
        for Uses { writers, .. } in uses.values_mut() {
            (1..writers.len())
                .rev()
                .for_each(|it| writers[it - 1].1 = writers[it].1.min(writers[it - 1].1));
        }
        (!uses.is_empty()).then_some(ValueUses(uses))
    }

    /// Returns an operation that reads `value`, although nothing can write it again in time. `now`
    /// is the history position of the search, and `is_applied` says whether an operation that is
    /// pending there has taken effect.
    pub(super) fn starved_reader(
        &self,
        metadata: &OperationMetadata,
        value: u64,
        now: u32,
        is_applied: impl Fn(u32) -> bool,
    ) -> Option<u32> {
        let Uses { readers, writers } = self.0.get(&value)?;
        let is_open = |op: u32| metadata.call(op) > now || !is_applied(op);
        let readers = &readers[readers.partition_point(|&op| metadata.ret(op) < now)..];
        let reader = readers.iter().copied().find(|&op| is_open(op))?;
        let deadline = metadata.ret(reader);
        let writers = &writers[writers.partition_point(|&(op, _)| metadata.ret(op) < now)..];
        let mut writers = writers.iter().take_while(|&&(_, earliest)| earliest < deadline);
        (!writers.any(|&(op, _)| metadata.call(op) < deadline && is_open(op))).then_some(reader)
    }
}
