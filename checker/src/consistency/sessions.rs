//! Checks the session guarantees: read your writes, monotonic reads, monotonic writes, and writes
//! follow reads.
//!
//! Follows Terry et al., "Session Guarantees for Weakly Consistent Replicated Data" (PDIS 1994),
//! with one session per process, but checks each key on its own. For registers, the guarantees
//! constrain the [order of the writes](write_order). For keys with siblings (concurrent values, as in Dynamo), a value must
//! stay visible until it is replaced. For collections, elements must stay visible.

use rustc_hash::{FxHashMap, FxHashSet};

use super::check::ResultAccumulator;
use super::guarantee::Guarantee;
use super::objects::{DataType, Object, ObjectsByKey, Read};
use super::result::{GuaranteeResult, Violation};
use super::sibling_causality::PossibleReplacements;
use super::write_order::{self, Assumption};
use crate::history::operation::OpId;
use crate::history::value::intern::ValueId;
use crate::model::budget::{Budget, Resource};

/// Checks `guarantee`, which is one of the four session guarantees.
pub(super) fn check(
    objects: &ObjectsByKey<'_>,
    guarantee: Guarantee,
    assumption: Assumption,
    budget: &Budget,
) -> GuaranteeResult {
    let mut tally = ResultAccumulator::default();
    for object in &objects.all {
        if let Some(why) = object.unsupported_reason() {
            tally.mark_unknown(|| format!("{}{why}", objects.key_prefix(object)));
            continue;
        }
        let violation = match object.kind {
            DataType::Register => {
                write_order::check(objects, object, guarantee, assumption, &mut tally, budget)
            }
            _ if object.kind.hides(guarantee).is_some() => None,
            _ => {
                let required = match guarantee {
                    Guarantee::ReadYourWrites => RequiredValues::Written,
                    _ => RequiredValues::Read,
                };
                let missed = check_visibility(objects, object, required, &mut tally, budget);
                tally.violation_or_unknown(missed)
            }
        };
        if let Some(violation) = violation {
            return GuaranteeResult::Violated(violation);
        }
    }
    tally.finish()
}

/// The writes and the latest read of one process so far.
#[derive(Debug, Default)]
struct SessionState {
    wrote: Vec<usize>,
    last_read: Option<usize>,
}

/// Selects which values must stay visible to a session: the values that it wrote, or the values
/// that it read.
#[derive(Clone, Copy, Debug)]
enum RequiredValues {
    Written,
    Read,
}

/// Checks that each sibling value or collection element that a session wrote or read also appears
/// in the session's later reads, unless it may have been replaced.
fn check_visibility(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    by: RequiredValues,
    tally: &mut ResultAccumulator,
    budget: &Budget,
) -> Result<Option<Violation>, Resource> {
    let visibility = VisibilityRule::new(object, budget)?;
    let writes = object.writes.iter().enumerate().map(|(at, it)| (it.span.call, true, at));
    let reads = object.reads.iter().enumerate().map(|(at, it)| (it.span.call, false, at));
    let mut accesses: Vec<(u32, bool, usize)> = writes.chain(reads).collect();
    accesses.sort_unstable();
    let mut sessions: FxHashMap<u64, SessionState> = FxHashMap::default();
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
            RequiredValues::Written => {
                tally.tested += u64::from(!session.wrote.is_empty());
                // A session's last write supersedes its earlier writes. So if the read reflects the
                // last write, the earlier ones need no check.
                let last = session.wrote.last().copied().into_iter();
                let is_covered = object.kind == DataType::Siblings
                    && visibility.first_missed_write(object, read, last).is_none();
                let wrote = if is_covered { &[][..] } else { &session.wrote };
                let missed = visibility.first_missed_write(object, read, wrote.iter().copied());
                missed.map(|write| (object.writes[write].span.id, write))
            }
            RequiredValues::Read => {
                tally.tested += u64::from(session.last_read.is_some());
                session.last_read.and_then(|last| {
                    let last = &object.reads[last];
                    let seen = last.seen.iter();
                    let seen = seen.filter_map(|it| object.writers(*it).first().copied());
                    Some((last.span.id, visibility.first_missed_write(object, read, seen)?))
                })
            }
        };
        if let Some((first, write)) = missed {
            return Ok(Some(missed_value_violation(objects, object, first, write, read)));
        }
        if object.kind == DataType::Siblings {
            budget.work((1 + read.seen.len()).pow(2))?;
        }
        session.last_read = Some(at);
    }
    Ok(None)
}

/// The rule that decides whether a write is visible to a read.
enum VisibilityRule {
    /// For a collection: the read must contain the element that was written.
    Elements,
    /// For a key with siblings: the read must contain the written value, or a value that may have
    /// replaced it.
    Values(PossibleReplacements),
}

impl VisibilityRule {
    fn new(object: &Object<'_>, budget: &Budget) -> Result<Self, Resource> {
        match object.kind {
            DataType::Siblings => {
                PossibleReplacements::new(object, budget).map(VisibilityRule::Values)
            }
            _ => Ok(VisibilityRule::Elements),
        }
    }

    /// Returns the first of `writes` that is not visible to `read`.
    fn first_missed_write(
        &self,
        object: &Object<'_>,
        read: &Read<'_>,
        mut writes: impl Iterator<Item = usize>,
    ) -> Option<usize> {
        match self {
            VisibilityRule::Elements => {
                let seen: FxHashSet<ValueId> = read.seen.iter().copied().collect();
                writes.find(|write| !seen.contains(&object.writes[*write].value))
            }
            VisibilityRule::Values(causality) => writes
                .find(|write| !causality.read_reflects_write(&read.seen, read.span.ret, *write)),
        }
    }
}

fn missed_value_violation(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    first: OpId,
    write: usize,
    read: &Read<'_>,
) -> Violation {
    let write = &object.writes[write];
    let replaced = match object.kind {
        DataType::Siblings => " or any value that could have replaced it",
        _ => "",
    };
    let sentence = format!(
        "{}{} and then {}, which does not contain {}{replaced}",
        objects.key_prefix(object),
        objects.describe(first),
        objects.describe_action(read.span.id),
        objects.format_value(write.value),
    );
    Violation::new(sentence, vec![first, write.span.id, read.span.id])
}
