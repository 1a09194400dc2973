//! The observations and sessions of one register, and the possible sources of each observation.

use rustc_hash::FxHashMap;

use crate::common::sort;
use crate::consistency::guarantee::Guarantee;
use crate::consistency::objects::{Object, ObjectsByKey, OperationSpan};
use crate::history::operation::OpId;
use crate::history::value::intern::ValueId;

/// The initial state, a write or an observation. The first two are *versions*.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Access {
    Initial,
    /// An index into [`Object::writes`].
    Write(usize),
    /// An index into [`Register::observations`].
    Observation(usize),
}

/// A read, or the condition of a compare-and-set.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observation {
    pub(super) span: OperationSpan,
    pub(super) value: ValueId,
    /// The index of the compare-and-set among the writes.
    pub(super) cas: Option<usize>,
}

#[derive(Debug)]
pub(super) struct Register<'a, 'h> {
    pub(super) objects: &'a ObjectsByKey<'h>,
    pub(super) object: &'a Object<'h>,
    /// The reads, with their indexes in [`Object::reads`], and then the conditions.
    pub(super) observations: Vec<Observation>,
    /// The writes and observations of each session, in order.
    pub(super) sessions: Vec<Vec<Access>>,
    /// For each distinct value in the nodes' last final reads, the last observation of it.
    pub(super) final_reads: Vec<usize>,
    /// The position at which the first of the nodes' last final reads was invoked, or 0.
    final_reads_start: u32,
    /// For each value, its writes that can have taken effect, in invocation order.
    possible_writes: FxHashMap<ValueId, Vec<usize>>,
}

impl<'a, 'h> Register<'a, 'h> {
    pub(super) fn new(objects: &'a ObjectsByKey<'h>, object: &'a Object<'h>) -> Self {
        let reads = object.reads.iter();
        let reads =
            reads.map(|read| Observation { span: read.span, value: read.value(), cas: None });
        let conditions = object.writes.iter().enumerate().filter_map(|(index, write)| {
            Some(Observation { span: write.span, value: write.found?, cas: Some(index) })
        });
        let mut last_reads = object.final_reads();
        sort::by_key(&mut last_reads, |read| read.span.call);
        let mut register = Register {
            objects,
            object,
            observations: reads.chain(conditions).collect(),
            sessions: Vec::new(),
            final_reads: Vec::new(),
            final_reads_start: last_reads.first().map_or(0, |read| read.span.call),
            possible_writes: possible_writes(object),
        };
        for read in last_reads.into_iter().rev() {
            let is_same = |known: &usize| register.observations[*known].value == read.value();
            if !register.final_reads.iter().any(is_same) {
                let index = object.reads.partition_point(|other| other.span.call < read.span.call);
                register.final_reads.push(index);
            }
        }
        register.sessions = register.group_by_session();
        register
    }

    fn group_by_session(&self) -> Vec<Vec<Access>> {
        // The sorts are stable, so a condition stays before the write of its compare-and-set.
        let observations = (0..self.observations.len()).map(Access::Observation);
        let writes = (0..self.object.writes.len()).map(Access::Write);
        let mut accesses: Vec<(OperationSpan, Access)> = observations
            .chain(writes)
            .filter_map(|access| Some((self.span(access)?, access)))
            .collect();
        sort::by_key(&mut accesses, |(span, _)| span.call);
        sort::by_key(&mut accesses, |(span, _)| span.process);
        let sessions = accesses.chunk_by(|(one, _), (next, _)| one.process == next.process);
        sessions.map(|session| session.iter().map(|(_, access)| *access).collect()).collect()
    }

    /// Returns the operation of `access`, unless that is the initial state.
    pub(super) fn span(&self, access: Access) -> Option<OperationSpan> {
        match access {
            Access::Initial => None,
            Access::Write(write) => Some(self.object.writes[write].span),
            Access::Observation(observation) => Some(self.observations[observation].span),
        }
    }

    /// Returns the node of the cluster that performed `access`, if that is known. An indeterminate
    /// write that moved to another node may have reached either.
    pub(super) fn node(&self, access: Access) -> Option<&'h str> {
        let span = self.span(access)?;
        let operation = self.objects.history.operation(span.id);
        operation
            .answered_by()
            .filter(|node| span.is_acknowledged || operation.node() == Some(node))
    }

    /// Returns the value that `access` wrote or observed.
    pub(super) fn value(&self, access: Access) -> ValueId {
        match access {
            Access::Initial => ValueId::NIL,
            Access::Write(write) => self.object.writes[write].value,
            Access::Observation(observation) => self.observations[observation].value,
        }
    }

    /// Returns whether two accesses certainly are, or have observed, different versions.
    pub(super) fn differ(&self, one: Access, other: Access) -> bool {
        let is_version = |access| !matches!(access, Access::Observation(_));
        let values = [self.value(one), self.value(other)];
        let may_be_initial = values.iter().all(|value| self.object.may_predate_writes(*value));
        is_version(one) && is_version(other) && one != other
            || values[0] != values[1] && !may_be_initial
    }

    /// Returns the versions that may be the source of `observation`, the latest first.
    pub(super) fn candidates(&self, observation: usize) -> impl Iterator<Item = Access> {
        let Observation { span, value, cas } = self.observations[observation];
        let writes = self.possible_writes.get(&value).map_or(&[][..], Vec::as_slice);
        let invoked =
            writes.partition_point(|write| self.object.writes[*write].span.call < span.ret);
        let others = writes[..invoked].iter().rev().filter(move |write| Some(**write) != cas);
        let initial = self.object.may_predate_writes(value).then_some(Access::Initial);
        others.map(|write| Access::Write(*write)).chain(initial)
    }

    /// Returns whether `version` is one of the [candidates](Self::candidates) of `observation`.
    pub(super) fn can_observe(&self, observation: usize, version: Access) -> bool {
        let Observation { span, value, cas } = self.observations[observation];
        let Access::Write(write) = version else { return self.object.may_predate_writes(value) };
        let writes = self.possible_writes.get(&value);
        writes.is_some_and(|writes| writes.binary_search(&write).is_ok())
            && self.object.writes[write].span.call < span.ret
            && cas != Some(write)
    }

    /// Returns whether `observation` has only one possible source, or only such as its session had
    /// written before its write `latest`.
    pub(super) fn has_no_new_source(&self, observation: usize, latest: Access) -> bool {
        let is_earlier = |candidate| match (self.span(candidate), self.span(latest)) {
            (Some(write), Some(latest)) => {
                write.is_acknowledged && write.process == latest.process && write.call < latest.call
            }
            _ => true,
        };
        self.candidates(observation).nth(1).is_none()
            || self.candidates(observation).all(is_earlier)
    }

    pub(super) fn is_explained(&self, observation: usize) -> bool {
        self.candidates(observation).next().is_some()
    }

    /// Returns the first successful observation that has no possible source.
    pub(super) fn first_unexplained(&self) -> Option<usize> {
        (0..self.observations.len()).find(|observation| {
            self.observations[*observation].span.is_acknowledged && !self.is_explained(*observation)
        })
    }

    /// Returns the writes that were acknowledged before the final reads.
    pub(super) fn settled_writes(&self) -> impl Iterator<Item = usize> {
        let writes = &self.object.writes;
        (0..writes.len()).filter(|write| writes[*write].span.ret < self.final_reads_start)
    }

    /// Returns the number of operations that could violate `guarantee`, and one whose age matters for
    /// that guarantee but is unknown, because it has no possible source.
    pub(super) fn tests_of(&self, guarantee: Guarantee) -> (u64, Option<OpId>) {
        let unexplained = |observation: usize| {
            let span = self.observations[observation].span;
            (span.is_acknowledged && !self.is_explained(observation)).then_some(span.id)
        };
        let (follows_writes, constrains_writes) = match guarantee {
            Guarantee::ReadYourWrites => (true, false),
            Guarantee::MonotonicReads => (false, false),
            Guarantee::MonotonicWrites => (true, true),
            Guarantee::WritesFollowReads => (false, true),
            _ => {
                let is_tested = |write: &usize| {
                    self.object.writes[*write].is_delete()
                        == (guarantee == Guarantee::NoResurrection)
                };
                let tested = self.settled_writes().filter(is_tested).count() as u64;
                return (tested, self.final_reads.iter().copied().find_map(unexplained));
            }
        };
        let mut tested = 0;
        let mut first_unexplained = None;
        for session in &self.sessions {
            let mut has_predecessor = false;
            for &access in session {
                let is_write = matches!(access, Access::Write(_));
                let is_acknowledged = self.span(access).is_some_and(|span| span.is_acknowledged);
                let unexplained = match access {
                    Access::Observation(observation) => unexplained(observation),
                    _ => None,
                };
                if has_predecessor && is_write == constrains_writes && (is_write || is_acknowledged)
                {
                    tested += 1;
                    first_unexplained = first_unexplained.or(unexplained);
                }
                has_predecessor |=
                    is_write == follows_writes && is_acknowledged && unexplained.is_none();
            }
        }
        (tested, first_unexplained)
    }
}

/// Returns the writes of each value that can have taken effect. An indeterminate compare-and-set
/// cannot if nothing stores its expected value.
fn possible_writes(object: &Object<'_>) -> FxHashMap<ValueId, Vec<usize>> {
    let mut awaiting: FxHashMap<ValueId, Vec<usize>> = FxHashMap::default();
    let mut next = Vec::new();
    for (index, write) in object.writes.iter().enumerate() {
        match write.found {
            Some(found) if !write.span.is_acknowledged && !object.may_predate_writes(found) => {
                awaiting.entry(found).or_default().push(index);
            }
            _ => next.push(index),
        }
    }
    let mut possible: FxHashMap<ValueId, Vec<usize>> = FxHashMap::default();
    while let Some(write) = next.pop() {
        let value = object.writes[write].value;
        possible.entry(value).or_default().push(write);
        next.extend(awaiting.remove(&value).unwrap_or_default());
    }
    possible.values_mut().for_each(|writes| writes.sort_unstable());
    possible
}
