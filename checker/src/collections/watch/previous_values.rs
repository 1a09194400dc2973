//! Checks what watch events say about the earlier state of their key.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::{ChangeId, CompletedWatch, EventDetails, KnownChanges};
use crate::collections::{PropertyTally, describe_operation};
use crate::common::text::one_line;
use crate::history::value::Value;

/// The value of each known change, by key and revision.
type ChangesByKey<'a> = BTreeMap<(&'a str, i64), &'a Value>;

/// Checks the `is_create` and `previous` fields of each event. Returns `None` if no event has them.
pub(super) fn check(
    watches: &[CompletedWatch<'_>],
    known: &KnownChanges<'_>,
) -> Option<PropertyTally> {
    let mut tally = PropertyTally::new("right-previous-values", true);
    let changes = known.iter().map(|((revision, key), it)| ((&**key, *revision), it.value));
    let by_key: OnceCell<ChangesByKey<'_>> = OnceCell::new();
    for watch in watches {
        let mut latest: FxHashMap<&str, (i64, &Value)> = FxHashMap::default();
        for ((change, value), details) in watch.events_with_details() {
            let last = latest.insert(&change.1, (change.0, value));
            // A repeated or reordered event violates another property.
            let is_in_order = last.is_none_or(|(revision, _)| revision < change.0);
            let Some(details) = details.filter(|_| is_in_order) else { continue };
            tally.tested += 1;
            let Some(why) = contradiction(
                change,
                details,
                last,
                by_key.get_or_init(|| changes.clone().collect()),
            ) else {
                continue;
            };
            tally.record_violation(None, || {
                let event =
                    format!("got the change of {} at revision {}", one_line(&change.1), change.0);
                let event = describe_operation(watch.operation, &event);
                (format!("{event}, which {why}"), vec![watch.operation.id()])
            });
        }
    }
    (tally.tested > 0).then_some(tally)
}

/// Describes what is wrong with the `details` of the event for `change`. `last` is the revision and
/// value of the same watch's previous event for that key.
fn contradiction(
    (revision, key): &ChangeId,
    details: &EventDetails,
    last: Option<(i64, &Value)>,
    known: &ChangesByKey<'_>,
) -> Option<String> {
    let previous = details.previous.as_ref().map(|previous| (previous.revision, &previous.value));
    if let Some((at, value)) = previous {
        let since = known.range((&**key, at.min(*revision))..(&**key, *revision));
        let actual = last.or_else(|| since.map(|((_, at), value)| (*at, *value)).next_back());
        let claim = format!("claims to replace {value} from revision {at}");
        match actual {
            Some((other, held)) if (other, held) != (at, value) => {
                return Some(format!("{claim}, but the key got {held} at revision {other}"));
            }
            _ if at >= *revision => return Some(format!("{claim}, which is not earlier")),
            _ => {}
        }
    }
    // Deletions need not be recorded, so another known change counts only if none can lie between.
    let just_before =
        || revision.checked_sub(1).and_then(|at| Some((at, *known.get(&(&**key, at))?)));
    let (at, value) = last.or(previous).or_else(just_before)?;
    match (details.is_create?, value.is_nil()) {
        (true, false) => {
            Some(format!("claims to create the key, but that got {value} at revision {at}"))
        }
        (false, true) => {
            Some(format!("claims to update the key, but that was deleted at revision {at}"))
        }
        _ => None,
    }
}
