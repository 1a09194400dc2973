//! Tells the values that updates return from versions, lengths and tokens that resemble them.
//!
//! A version often equals some value of its key. A true result is also *timely*: it is a value that
//! the key can have held at that time. It is so far more often than another update's result would be.

use rustc_hash::{FxHashMap, FxHashSet};

use super::KvFunction::{self, Append, Cas, Delete};
use super::is_empty;
use super::results::written_value;
use crate::history::operation::{History, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

/// Number of a key's latest writes among which the source of a result is looked for.
const RECENT_WRITES: usize = 64;
/// Number of untimely results that a bug in the store explains better than a coincidence does.
const FEW_UNTIMELY: usize = 2;
/// Number of untimely results from which their share is reliable.
const MANY_UNTIMELY: usize = 12;

/// How much the results of a function look like values of their keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Likeness {
    None,
    Doubtful,
    Clear,
}

/// An update that may have taken effect, with the value that it put or appended.
type Write<'a> = (Operation<'a>, ValueId);

/// Returns how much the results of `updates` look like values. Most consist of written values.
pub(super) fn likeness_to_values(history: &History, updates: &[Operation<'_>]) -> Likeness {
    let keys = writes_by_key(history);
    // Counts the updates for which the result of the update `shift` places later is untimely.
    let untimely = |shift: usize| {
        let results = updates.iter().cycle().skip(shift).map(|other| other.output());
        let pairs = updates.iter().zip(results);
        pairs
            .filter(|(update, result)| {
                !is_timely(history, &keys[&update.key_id()], **update, result)
            })
            .count()
    };
    let (own, by_chance) = (untimely(0), untimely(updates.len() / 2));
    // No count of this history's operations can reach a larger number.
    let is_small = |update: &&Operation<'_>| {
        update.output().name().parse().is_ok_and(|number: usize| number <= history.len())
    };
    let are_small = 2 * updates.iter().filter(is_small).count() >= updates.len();
    let written =
        || keys.values().flatten().map(|(_, value)| *value).filter(|value| *value != ValueId::NIL);
    let do_values_repeat = 2 * written().collect::<FxHashSet<_>>().len() <= written().count();
    let is_like_chance = 2 * own > by_chance;
    let is_coincidence = match are_small {
        true => own == updates.len() || own > FEW_UNTIMELY && is_like_chance,
        false => do_values_repeat && own >= MANY_UNTIMELY && is_like_chance,
    };
    let beats_chance = by_chance >= MANY_UNTIMELY && 4 * own <= by_chance;
    if is_coincidence {
        Likeness::None
    } else if beats_chance || !are_small && own <= FEW_UNTIMELY {
        Likeness::Clear
    } else {
        Likeness::Doubtful
    }
}

/// Returns the writes of each key, in invocation order.
fn writes_by_key(history: &History) -> FxHashMap<Option<ValueId>, Vec<Write<'_>>> {
    let mut keys: FxHashMap<_, Vec<Write<'_>>> = FxHashMap::default();
    for update in history.operations().filter(|update| update.outcome() != Outcome::Fail) {
        let value = match KvFunction::named(update.f()) {
            Delete => Some(ValueId::NIL),
            Cas if update.output() == Value::Bool(false) => None,
            _ => written_value(history, update),
        };
        keys.entry(update.key_id()).or_default().extend(value.map(|value| (update, value)));
    }
    for writes in keys.values_mut() {
        crate::common::sort::by_key(writes, |(write, _)| write.call());
    }
    keys
}

/// Returns whether `result`, as an old or a new value, ends with one of `writes` that can have come
/// directly before `update`.
fn is_timely(
    history: &History,
    writes: &[Write<'_>],
    update: Operation<'_>,
    result: &Value,
) -> bool {
    let invoked = &writes[..writes.partition_point(|(write, _)| write.call() < update.ret())];
    let recent =
        || invoked.iter().rev().take(RECENT_WRITES).filter(|(write, _)| write.id() != update.id());
    let completed = recent().find(|(write, _)| write.ret() < update.call());
    let overwritten_at = completed.map_or(0, |(write, _)| write.call());
    let latest = || recent().filter(|(write, _)| write.ret() > overwritten_at);
    let may_be_latest = |content: &Value| {
        latest().any(|(write, value)| match KvFunction::named(write.f()) {
            Append => before_append(content, &history.values().get(*value)).is_some(),
            _ => is_same(content, &history.values().get(*value)),
        })
    };
    let may_be_empty =
        || completed.is_none() || latest().any(|(_, value)| is_empty(history, *value));
    let is_append = KvFunction::named(update.f()) == Append;
    may_be_latest(result)
        || is_append
            && before_append(result, &update.input())
                .is_some_and(|old| if old.is_nil() { may_be_empty() } else { may_be_latest(&old) })
}

/// Returns whether two values are equal, or are a number and its digits.
pub(super) fn is_same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Text(text), Value::Int(number)) | (Value::Int(number), Value::Text(text)) => {
            text.parse() == Ok(*number)
        }
        _ => one == other,
    }
}

/// Returns `content` without `appended` at its end, if it is there. Nothing left is `nil`.
pub(super) fn before_append(content: &Value, appended: &Value) -> Option<Value> {
    Some(match content {
        Value::List(items) => match items.split_last().filter(|(last, _)| *last == appended)? {
            (_, []) => Value::Nil,
            (_, earlier) => Value::list(earlier.iter().cloned()),
        },
        text => match text.name().strip_suffix(&appended.name())? {
            "" => Value::Nil,
            earlier => Value::text(earlier),
        },
    })
}
