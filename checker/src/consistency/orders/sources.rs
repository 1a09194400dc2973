//! An index of the versions that each read may have returned. [`super::prefix`] defines versions.

use rustc_hash::FxHashMap;

use super::step::{INITIAL, RealTime, Step, key_count};
use crate::history::value::intern::ValueId;

/// Maximum number of writes of a repeated value for which a read waits.
const MAX_CANDIDATES: usize = 16;

pub(super) struct Sources<'a> {
    steps: &'a [Step],
    real_time: RealTime,
    /// The versions of each register and value, in invocation order.
    versions: FxHashMap<(u32, ValueId), Vec<u32>>,
    /// The versions of each register, in invocation order.
    versions_of_keys: Vec<Vec<u32>>,
    /// For each version, the last required step of each session that can read no other version.
    certain_readers: Vec<Vec<u32>>,
}

impl<'a> Sources<'a> {
    pub(super) fn new(steps: &'a [Step], real_time: RealTime) -> Self {
        let keys = key_count(steps);
        let mut versions: FxHashMap<(u32, ValueId), Vec<u32>> = FxHashMap::default();
        for key in 0..keys as u32 {
            versions.insert((key, INITIAL), vec![steps.len() as u32 + key]);
        }
        let mut versions_of_keys: Vec<Vec<u32>> =
            (0..keys).map(|key| vec![(steps.len() + key) as u32]).collect();
        let mut by_call: Vec<u32> = (0..steps.len() as u32).collect();
        crate::common::sort::by_key(&mut by_call, |step| steps[*step as usize].call);
        for write in by_call {
            if let Step { key, stores: Some(value), .. } = steps[write as usize] {
                versions.entry((key, value)).or_default().push(write);
                versions_of_keys[key as usize].push(write);
            }
        }
        let mut sources =
            Sources { steps, real_time, versions, versions_of_keys, certain_readers: Vec::new() };
        let mut certain_readers = vec![Vec::new(); steps.len() + keys];
        for (read, step) in (0u32..).zip(steps).filter(|(_, step)| step.is_required) {
            if let [version] = sources.candidates(step) {
                let readers: &mut Vec<u32> = &mut certain_readers[*version as usize];
                readers.pop_if(|last| steps[*last as usize].process == step.process);
                readers.push(read);
            }
        }
        sources.certain_readers = certain_readers;
        sources
    }

    /// Returns the versions that `step` may have read, or the latest of them if there are many. Those
    /// of a refused compare-and-set may include the value that it did not find.
    pub(super) fn candidates(&self, step: &Step) -> &[u32] {
        let versions = match step.differs_from {
            Some(_) => self.versions_of_keys.get(step.key as usize),
            None => step.expects.and_then(|value| self.versions.get(&(step.key, value))),
        };
        let versions = versions.map_or(&[][..], Vec::as_slice);
        let is_early_enough = |version: &u32| {
            let write = self.steps.get(*version as usize);
            self.real_time == RealTime::Ignored || write.is_none_or(|write| write.call < step.ret)
        };
        let end = versions.partition_point(is_early_enough);
        &versions[end.saturating_sub(MAX_CANDIDATES)..end]
    }

    /// Returns steps that must read `version` before it is overwritten. Any other such step
    /// precedes one of them in its session.
    pub(super) fn certain_readers(&self, version: u32) -> &[u32] {
        &self.certain_readers[version as usize]
    }
}
