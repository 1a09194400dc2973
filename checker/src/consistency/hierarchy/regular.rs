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
//! explains it. The check takes O(n log n) time.

use rustc_hash::FxHashMap;

use super::super::objects::{Kind, Object, Objects, Span};
use super::super::{Edge, Finding, Tally, Violation};
use super::describe::Describer;
use super::{Anomaly, Reason};
use crate::history::ValueId;

/// The register semantics to check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::consistency) enum Semantics {
    /// Every read must be valid.
    Regular,
    /// Only reads that overlap no write must be valid.
    Safe,
}

/// Checks every register in `objects`.
pub(in crate::consistency) fn check(
    objects: &Objects<'_>,
    initial: Option<ValueId>,
    semantics: Semantics,
) -> Finding {
    let mut tally = Tally::default();
    for object in &objects.all {
        if object.kind != Kind::Register {
            tally.mark_unknown(|| object.not_a_register(objects));
            continue;
        }
        let register = Register::of(object, initial);
        for observation in observations(object) {
            if semantics == Semantics::Safe && register.overlaps_write(&observation) {
                continue;
            }
            tally.tested += 1;
            if let Some(error) = register.find_error(&observation) {
                return Finding::Violated(violation(objects, object, &observation, error));
            }
        }
    }
    tally.finish()
}

/// A value observed by a read or a compare-and-set.
struct Observation {
    span: Span,
    value: ValueId,
    /// For a compare-and-set, the index of its own write.
    own: Option<usize>,
}

fn observations(object: &Object<'_>) -> Vec<Observation> {
    let read =
        object.reads.iter().map(|it| Observation { span: it.span, value: it.value(), own: None });
    let mut observations: Vec<Observation> = read.collect();
    for (at, write) in object.writes.iter().enumerate() {
        // An indeterminate compare-and-set may not have observed its expected value.
        if let Some(value) = write.found.filter(|_| write.span.is_acknowledged) {
            observations.push(Observation { span: write.span, value, own: Some(at) });
        }
    }
    crate::sort::by_key(&mut observations, |observation| observation.span.call);
    observations
}

/// The reason why an observation is invalid. Writes are identified by index.
#[derive(Clone, Copy)]
enum ReadError {
    Overwritten { by: usize },
    Future { write: usize },
    ThinAir,
}

struct Register<'a, 'h> {
    object: &'a Object<'h>,
    initial: Option<ValueId>,
    /// For each write, the latest completion rank among it and the earlier writes of the same
    /// value.
    latest: Vec<u32>,
    /// Completion ranks of the acknowledged writes, ascending, each with the last-invoked write
    /// among those completed by then.
    ended: Vec<(u32, usize)>,
}

impl<'a, 'h> Register<'a, 'h> {
    fn of(object: &'a Object<'h>, initial: Option<ValueId>) -> Self {
        let mut ends: FxHashMap<ValueId, u32> = FxHashMap::default();
        let latest = object.writes.iter().map(|write| {
            let end = ends.entry(write.value).or_default();
            *end = write.span.ret.max(*end);
            *end
        });
        let latest = latest.collect();
        let acknowledged = object.writes.iter().enumerate().filter(|it| it.1.span.is_acknowledged);
        let mut ended: Vec<(u32, usize)> =
            acknowledged.map(|(at, write)| (write.span.ret, at)).collect();
        ended.sort_unstable();
        let mut last = 0;
        for (_, at) in &mut ended {
            // Writes are sorted by invocation.
            last = last.max(*at);
            *at = last;
        }
        Register { object, initial, latest, ended }
    }

    /// Returns whether a write by another operation overlaps `observation`.
    fn overlaps_write(&self, observation: &Observation) -> bool {
        let invoked = self.object.writes.partition_point(|it| it.span.call < observation.span.ret);
        let completed = self.ended.partition_point(|(end, _)| *end < observation.span.call);
        invoked > completed + usize::from(observation.own.is_some())
    }

    fn find_error(&self, observation: &Observation) -> Option<ReadError> {
        let completed = self.ended.partition_point(|(end, _)| *end < observation.span.call);
        let newest = completed.checked_sub(1).map(|last| self.ended[last].1);
        let Some(newest) = newest else {
            return self.latest_end(observation).err();
        };
        match self.latest_end(observation) {
            Ok(end) if end < Some(self.object.writes[newest].span.call) => {
                Some(ReadError::Overwritten { by: newest })
            }
            Ok(_) => None,
            Err(error) => Some(error),
        }
    }

    /// Returns the latest completion rank among the writes that may have produced the observed
    /// value, or `None` if it is the initial value.
    fn latest_end(&self, observation: &Observation) -> Result<Option<u32>, ReadError> {
        let all = self.object.writers(observation.value);
        let invoked =
            all.partition_point(|it| self.object.writes[*it].span.call < observation.span.ret);
        // A compare-and-set cannot observe its own write.
        let is_own = observation.own.is_some_and(|own| all[..invoked].binary_search(&own).is_ok());
        let end = match is_own {
            false => invoked.checked_sub(1).map(|last| self.latest[all[last]]),
            true => {
                let own = all.partition_point(|it| Some(*it) < observation.own);
                let later = all[own + 1..invoked].iter().map(|it| self.object.writes[*it].span.ret);
                later.chain(own.checked_sub(1).map(|last| self.latest[all[last]])).max()
            }
        };
        let is_initial =
            observation.value == ValueId::NIL || Some(observation.value) == self.initial;
        let future = || all.iter().copied().find(|it| Some(*it) != observation.own);
        match (end, is_initial, future()) {
            (Some(end), ..) => Ok(Some(end)),
            (None, true, _) => Ok(None),
            (None, false, Some(write)) => Err(ReadError::Future { write }),
            (None, false, None) => Err(ReadError::ThinAir),
        }
    }
}

fn violation(
    objects: &Objects<'_>,
    object: &Object<'_>,
    observation: &Observation,
    error: ReadError,
) -> Violation {
    let describer = Describer::new(objects);
    let read = observation.span.id;
    let edge = |from, to, reason| Edge { from, to, reason, by: None };
    match error {
        ReadError::Overwritten { by } => {
            let newer = object.writes[by].span.id;
            let sentence = format!(
                "{}, but the value it observed was stale: {}, and this newer write completed \
                 before the read was invoked",
                describer.describe(read),
                describer.describe(newer),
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
                describer.describe(read),
                describer.describe(write)
            );
            let cycle =
                vec![edge(write, read, Reason::ReadFrom), edge(read, write, Reason::RealTime)];
            Violation { cycle, ..Violation::new(sentence, vec![read, write]) }
        }
        ReadError::ThinAir => {
            let sentence = describer.thin_air(read);
            let anomaly = Some(Anomaly::ThinAirRead);
            Violation { anomaly, ..Violation::new(sentence, vec![read]) }
        }
    }
}
