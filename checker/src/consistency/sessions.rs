//! Session guarantees: properties that one process can rely on regardless of other processes.
//!
//! Follows Terry et al., "Session Guarantees for Weakly Consistent Replicated Data" (PDIS 1994),
//! with one session per process. For registers, the guarantees constrain the version order
//! ([`registers`]). For siblings, a value must stay visible until it is replaced. For collections,
//! elements must stay visible.

use rustc_hash::{FxHashMap, FxHashSet};

use super::causality::Causality;
use super::objects::{Kind, Object, Objects, Read};
use super::{Finding, Options, Tally, Violation, registers};
use crate::history::{OpId, ValueId};
use crate::linearizability::{Budget, Resource};

/// The four session guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionGuarantee {
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
}

pub(super) fn check(
    objects: &Objects<'_>,
    guarantee: SessionGuarantee,
    options: &Options,
    budget: &Budget,
) -> Finding {
    let mut tally = Tally::default();
    for object in &objects.all {
        let violation = match object.kind {
            Kind::Register => {
                registers::check(objects, object, guarantee, options.clocks, &mut tally)
            }
            Kind::Siblings | Kind::Collection { .. } => match guarantee {
                SessionGuarantee::ReadYourWrites => {
                    let missed =
                        check_visibility(objects, object, Seen::Written, &mut tally, budget);
                    tally.within(missed)
                }
                SessionGuarantee::MonotonicReads => {
                    let missed = check_visibility(objects, object, Seen::Read, &mut tally, budget);
                    tally.within(missed)
                }
                // The order of a session's writes is not observable when all values are kept.
                SessionGuarantee::MonotonicWrites | SessionGuarantee::WritesFollowReads => None,
            },
            // A counter's value does not reveal which additions it includes.
            Kind::Counter => None,
            Kind::Other(ref why) => {
                tally.mark_unknown(|| format!("{}{why}", objects.prefix(object)));
                None
            }
        };
        if let Some(violation) = violation {
            return Finding::Violated(violation);
        }
    }
    tally.finish()
}

/// The writes and the latest read of one process so far.
#[derive(Debug, Default)]
struct Session {
    wrote: Vec<usize>,
    last_read: Option<usize>,
}

/// The values that must stay visible to a session: those it wrote, or those it read.
#[derive(Clone, Copy, Debug)]
enum Seen {
    Written,
    Read,
}

/// Checks that each sibling or element that a session wrote or read is visible in its later reads,
/// unless it may have been replaced.
fn check_visibility(
    objects: &Objects<'_>,
    object: &Object<'_>,
    by: Seen,
    tally: &mut Tally,
    budget: &Budget,
) -> Result<Option<Violation>, Resource> {
    let visibility = Visibility::of(object, budget)?;
    let writes = object.writes.iter().enumerate().map(|(at, it)| (it.span.call, true, at));
    let reads = object.reads.iter().enumerate().map(|(at, it)| (it.span.call, false, at));
    let mut accesses: Vec<(u32, bool, usize)> = writes.chain(reads).collect();
    accesses.sort_unstable();
    let mut sessions: FxHashMap<u64, Session> = FxHashMap::default();
    for (_, is_write, at) in accesses {
        if is_write {
            let write = &object.writes[at];
            if write.span.is_acknowledged && !write.is_delete() {
                sessions.entry(write.span.process).or_default().wrote.push(at);
            }
            continue;
        }
        let read = &object.reads[at];
        let session = sessions.entry(read.span.process).or_default();
        let missed = match by {
            Seen::Written => {
                tally.tested += u64::from(!session.wrote.is_empty());
                // A sibling that covers the last write of a session covers the earlier ones too.
                let last = session.wrote.last().copied().into_iter();
                let is_covered = object.kind == Kind::Siblings
                    && visibility.missed(object, read, last).is_none();
                let wrote = if is_covered { &[][..] } else { &session.wrote };
                let missed = visibility.missed(object, read, wrote.iter().copied());
                missed.map(|write| (object.writes[write].span.id, write))
            }
            Seen::Read => {
                tally.tested += u64::from(session.last_read.is_some());
                session.last_read.and_then(|last| {
                    let last = &object.reads[last];
                    let seen = last.seen.iter();
                    let seen = seen.filter_map(|it| object.writers(*it).first().copied());
                    Some((last.span.id, visibility.missed(object, read, seen)?))
                })
            }
        };
        if let Some((first, write)) = missed {
            return Ok(Some(violation(objects, object, first, write, read)));
        }
        if object.kind == Kind::Siblings {
            budget.work((1 + read.seen.len()).pow(2))?;
        }
        session.last_read = Some(at);
    }
    Ok(None)
}

/// The rule that decides whether a write is visible to a read.
enum Visibility {
    /// The read must contain the element.
    Elements,
    /// The read must contain the value, or a value that may have replaced it.
    Values(Causality),
}

impl Visibility {
    fn of(object: &Object<'_>, budget: &Budget) -> Result<Self, Resource> {
        match object.kind {
            Kind::Siblings => Causality::of(object, budget).map(Visibility::Values),
            _ => Ok(Visibility::Elements),
        }
    }

    /// Returns the first of `writes` that is not visible to `read`.
    fn missed(
        &self,
        object: &Object<'_>,
        read: &Read<'_>,
        mut writes: impl Iterator<Item = usize>,
    ) -> Option<usize> {
        match self {
            Visibility::Elements => {
                let seen: FxHashSet<ValueId> = read.seen.iter().copied().collect();
                writes.find(|write| !seen.contains(&object.writes[*write].value))
            }
            Visibility::Values(causality) => {
                writes.find(|write| !causality.covers(object, &read.seen, read.span.ret, *write))
            }
        }
    }
}

fn violation(
    objects: &Objects<'_>,
    object: &Object<'_>,
    first: OpId,
    write: usize,
    read: &Read<'_>,
) -> Violation {
    let write = &object.writes[write];
    let replaced = match object.kind {
        Kind::Siblings => " or any value that could have replaced it",
        _ => "",
    };
    let sentence = format!(
        "{}{} and then {}, which does not contain {}{replaced}",
        objects.prefix(object),
        objects.describe(first),
        objects.describe_action(read.span.id),
        objects.value(write.value),
    );
    Violation::new(sentence, vec![first, write.span.id, read.span.id])
}
