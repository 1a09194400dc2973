//! Regular and safe registers (Lamport, "On interprocess communication", 1986), with multiple
//! writers.
//!
//! A register is *regular* if every read returns the value of a write that was invoked before the
//! read completed, and was not certainly overwritten before the read was invoked. Each read is
//! checked independently ("weak" multi-writer regularity: Shao, Welch, Pierce & Lee, "Multi-writer
//! consistency conditions for shared memory registers", SIAM J. Comput. 2011). A *safe* register
//! requires this only of reads that overlap no write; other reads may return anything.
//!
//! Only real-time order is used, so values may repeat: a read is valid if any write of its value
//! explains it. An indeterminate compare-and-set counts as a write only if a read in its place could
//! have returned its expected value. The check takes O(n log n) time.

use rustc_hash::FxHashMap;

use super::super::objects::{DataType, Object, ObjectsByKey, OperationSpan, Write};
use super::Anomaly;
use super::constraint_graph::Reason;
use super::describe::ViolationFormatter;
use crate::consistency::check::ResultAccumulator;
use crate::consistency::result::{Edge, GuaranteeResult, Violation};
use crate::history::value::intern::ValueId;

/// The register semantics to check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::consistency) enum RegisterSemantics {
    /// Every read must return the latest write or a concurrent one.
    Regular,
    /// A read must return the latest write, unless it overlaps a write; then it may return
    /// anything.
    Safe,
}

/// Checks that every register in `objects` is regular or safe, as `semantics` selects.
pub(in crate::consistency) fn check(
    objects: &ObjectsByKey<'_>,
    semantics: RegisterSemantics,
) -> GuaranteeResult {
    let mut tally = ResultAccumulator::default();
    for object in &objects.all {
        if object.kind != DataType::Register {
            tally.mark_unknown(|| object.not_a_register_message(objects));
            continue;
        }
        let register = RegisterIndex::new(object);
        for observation in collect_observations(object) {
            if semantics == RegisterSemantics::Safe && register.overlaps_write(&observation) {
                continue;
            }
            tally.tested += 1;
            if let Some(error) = register.find_read_error(&observation) {
                return GuaranteeResult::Violated(read_violation(
                    objects,
                    &register,
                    &observation,
                    error,
                ));
            }
        }
    }
    tally.finish()
}

/// A value observed by a read or a compare-and-set.
struct Observation {
    span: OperationSpan,
    value: ValueId,
    /// For a compare-and-set, its own index in the key's list of writes.
    own: Option<usize>,
}

fn collect_observations(object: &Object<'_>) -> Vec<Observation> {
    let read =
        object.reads.iter().map(|it| Observation { span: it.span, value: it.value(), own: None });
    let mut observations: Vec<Observation> = read.collect();
    for (at, write) in object.writes.iter().enumerate() {
        // An indeterminate compare-and-set may not have observed its expected value.
        if let Some(value) = write.found.filter(|_| write.span.is_acknowledged) {
            observations.push(Observation { span: write.span, value, own: Some(at) });
        }
    }
    crate::common::sort::by_key(&mut observations, |observation| observation.span.call);
    observations
}

/// The reason why a read's result is invalid. Writes are identified by their index in the key's
/// list of writes.
#[derive(Clone, Copy)]
enum ReadError {
    Overwritten { by: usize },
    Future { write: usize },
    ThinAir,
}

struct RegisterIndex<'a, 'h> {
    object: &'a Object<'h>,
    /// For each write, the position of its completion in the history, or `None` if it cannot have
    /// taken effect.
    completions: Vec<Option<u32>>,
    /// For each write, the latest completion of that write and all earlier-invoked writes of the same
    /// value.
    latest: Vec<Option<u32>>,
    /// One entry per acknowledged write, in completion order: the position of its completion in the
    /// history, and the last-invoked write among those completed by then.
    ended: Vec<(u32, usize)>,
}

impl<'a, 'h> RegisterIndex<'a, 'h> {
    fn new(object: &'a Object<'h>) -> Self {
        let acknowledged = object.writes.iter().enumerate().filter(|it| it.1.span.is_acknowledged);
        let mut ended: Vec<(u32, usize)> =
            acknowledged.map(|(at, write)| (write.span.ret, at)).collect();
        ended.sort_unstable();
        let mut last = 0;
        for (_, at) in &mut ended {
            // Writes are sorted by invocation, so the highest index is the write invoked last.
            last = last.max(*at);
            *at = last;
        }
        let completion = |write: &Write| {
            (write.span.is_acknowledged || write.found.is_none()).then_some(write.span.ret)
        };
        let completions = object.writes.iter().map(completion).collect();
        let mut index = RegisterIndex { object, completions, latest: Vec::new(), ended };
        index.update_latest();
        index.add_indeterminate_cas();
        index
    }

    fn update_latest(&mut self) {
        let mut ends: FxHashMap<ValueId, Option<u32>> = FxHashMap::default();
        let latest = self.object.writes.iter().zip(&self.completions).map(|(write, completion)| {
            let end = ends.entry(write.value).or_default();
            *end = (*completion).max(*end);
            *end
        });
        self.latest = latest.collect();
    }

    /// Adds each indeterminate compare-and-set that can have found its expected value.
    fn add_indeterminate_cas(&mut self) {
        let mut possible = Vec::new();
        let mut waiting_for: FxHashMap<ValueId, Vec<usize>> = FxHashMap::default();
        for (cas, write) in self.object.writes.iter().enumerate() {
            let Some(value) = write.found.filter(|_| !write.span.is_acknowledged) else { continue };
            match self.find_read_error(&Observation { span: write.span, value, own: None }) {
                None => possible.push(cas),
                Some(_) => waiting_for.entry(value).or_default().push(cas),
            }
        }
        // None of them completes, so each can find the value that any other one stored.
        while let Some(cas) = possible.pop() {
            let write = &self.object.writes[cas];
            self.completions[cas] = Some(write.span.ret);
            possible.extend(waiting_for.remove(&write.value).unwrap_or_default());
        }
        self.update_latest();
    }

    /// Returns whether a write by another operation overlaps `observation`.
    fn overlaps_write(&self, observation: &Observation) -> bool {
        let invoked = self.object.writes.partition_point(|it| it.span.call < observation.span.ret);
        let completed = self.ended.partition_point(|(end, _)| *end < observation.span.call);
        invoked > completed + usize::from(observation.own.is_some())
    }

    fn find_read_error(&self, observation: &Observation) -> Option<ReadError> {
        let completed = self.ended.partition_point(|(end, _)| *end < observation.span.call);
        let newest = completed.checked_sub(1).map(|last| self.ended[last].1);
        let Some(newest) = newest else {
            return self.last_completion_of_matching_writes(observation).err();
        };
        match self.last_completion_of_matching_writes(observation) {
            Ok(end) if end < Some(self.object.writes[newest].span.call) => {
                Some(ReadError::Overwritten { by: newest })
            }
            Ok(_) => None,
            Err(error) => Some(error),
        }
    }

    /// Finds the writes that may have produced the observed value, and returns the history position
    /// at which the last of them completed. Returns `None` for a read of the initial value.
    fn last_completion_of_matching_writes(
        &self,
        observation: &Observation,
    ) -> Result<Option<u32>, ReadError> {
        let all = self.object.writers(observation.value);
        let invoked =
            all.partition_point(|it| self.object.writes[*it].span.call < observation.span.ret);
        // A compare-and-set cannot observe its own write.
        let is_own = observation.own.is_some_and(|own| all[..invoked].binary_search(&own).is_ok());
        let end = match is_own {
            false => invoked.checked_sub(1).and_then(|last| self.latest[all[last]]),
            true => {
                let own = all.partition_point(|it| Some(*it) < observation.own);
                let later =
                    all[own + 1..invoked].iter().filter_map(|write| self.completions[*write]);
                later.chain(own.checked_sub(1).and_then(|last| self.latest[all[last]])).max()
            }
        };
        match (end, self.object.may_predate_writes(observation.value), all.get(invoked).copied()) {
            (Some(end), ..) => Ok(Some(end)),
            (None, true, _) => Ok(None),
            (None, false, Some(write)) => Err(ReadError::Future { write }),
            (None, false, None) => Err(ReadError::ThinAir),
        }
    }
}

fn read_violation(
    objects: &ObjectsByKey<'_>,
    register: &RegisterIndex<'_, '_>,
    observation: &Observation,
    error: ReadError,
) -> Violation {
    let object = register.object;
    let formatter = ViolationFormatter::new(objects);
    let read = observation.span.id;
    let edge = |from, to, reason| Edge { from, to, reason, by: None };
    let mut violation = match error {
        ReadError::Overwritten { by } => {
            let newer = object.writes[by].span.id;
            let sentence = format!(
                "{}, but the value it observed was stale: {}, and this newer write completed \
                 before the read was invoked",
                formatter.describe(read),
                formatter.describe(newer),
            );
            let older =
                object.writers(observation.value).iter().map(|it| object.writes[*it].span.id);
            let proof = older.filter(|id| *id != read).chain([read, newer]).collect();
            let cycle =
                vec![edge(read, newer, Reason::OverwrittenBy), edge(newer, read, Reason::RealTime)];
            Violation { cycle, ..Violation::new(sentence, proof) }
        }
        ReadError::Future { write } => {
            let write = object.writes[write].span.id;
            let sentence = format!(
                "{}, but the value it observed was only written later: {}",
                formatter.describe(read),
                formatter.describe(write)
            );
            let cycle =
                vec![edge(write, read, Reason::ReadFrom), edge(read, write, Reason::RealTime)];
            Violation { cycle, ..Violation::new(sentence, vec![read, write]) }
        }
        ReadError::ThinAir => {
            let sentence = formatter.describe_thin_air_read(read);
            let anomaly = Some(Anomaly::ThinAirRead);
            Violation { anomaly, ..Violation::new(sentence, vec![read]) }
        }
    };
    let invoked = object.writers_before(observation.value, observation.span.ret);
    if let Some(cas) = invoked.iter().rfind(|write| register.completions[**write].is_none()) {
        let place = objects.history.operation(object.writes[*cas].span.id).call_place();
        violation.sentence += &format!(
            "; an indeterminate `cas` to that value ({place}) cannot have found the value that it expected"
        );
    }
    violation
}
