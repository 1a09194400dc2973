//! Matches the events that watches received with the puts that caused them.
//!
//! Each change needs a separate `put`.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::decode::key_text;
use super::{ChangeId, CompletedWatch};
use crate::collections::{PropertyTally, describe_operation};
use crate::history::operation::{Operation, Outcome};
use crate::history::value::Value;

/// The puts of one value to one key.
#[derive(Default)]
struct PutsOfValue<'h> {
    /// The puts whose revision is known, either from the put's result or from a watch event matched
    /// to it.
    by_revision: BTreeMap<i64, Operation<'h>>,
    /// The indeterminate puts that no watch event has been matched to yet, in reverse invocation
    /// order.
    unused: Vec<Operation<'h>>,
    /// One put whose revision is known, with that revision. It is cited if a watch reports the
    /// value at another revision.
    used: Option<(i64, Operation<'h>)>,
}

/// Checks that every change that a watch received, other than a deletion, matches a distinct put
/// that was invoked before the watch ended. `put_events` holds the changes made by the acknowledged
/// `puts`.
pub(super) fn check<'h>(
    puts: &[Operation<'h>],
    put_events: &[((ChangeId, Value), Operation<'h>)],
    watches: &[CompletedWatch<'h>],
) -> PropertyTally {
    let mut sources: FxHashMap<(Arc<str>, Value), PutsOfValue<'h>> = FxHashMap::default();
    for (((revision, key), value), put) in put_events {
        let source = sources.entry((key.clone(), value.clone())).or_default();
        let first = source.by_revision.entry(*revision).or_insert(*put);
        if put.call() < first.call() {
            *first = *put;
        }
        source.used.get_or_insert((*revision, *put));
    }
    let mut indeterminate: Vec<_> =
        puts.iter().filter(|it| it.outcome() == Outcome::Info).collect();
    crate::common::sort::by_key(&mut indeterminate, |put| put.call());
    for put in indeterminate.into_iter().rev() {
        if let Some(key) = put.key() {
            sources.entry((key_text(&key), put.input())).or_default().unused.push(*put);
        }
    }

    // Match the watches in completion order, because the watch that ends first has the fewest puts
    // that could explain its events.
    let mut watches: Vec<_> = watches.iter().collect();
    crate::common::sort::by_key(&mut watches, |watch| watch.operation.ret());
    let mut tally = PropertyTally::new("no-events-from-nowhere", true);
    for watch in watches {
        let reader = watch.operation;
        for ((revision, key), value) in watch.events().filter(|(_, value)| !value.is_nil()) {
            tally.tested += 1;
            let source = sources.entry((key.clone(), value.clone())).or_default();
            if source.match_event_to_put(*revision, reader) {
                continue;
            }
            tally.record_violation(None, || {
                let saw = format!("saw {value} in {key} at revision {revision}");
                let late = source.by_revision.get(revision).or(source.unused.last());
                match (late, source.used) {
                    (Some(put), _) => {
                        let (saw, client, place) =
                            (describe_operation(reader, &saw), put.client(), put.call_place());
                        let sentence = format!("{saw} before {client} began to put it ({place})");
                        (sentence, vec![reader.id(), put.id()])
                    }
                    (None, Some((other, put))) => {
                        let put_it = describe_operation(put, "put it");
                        let sentence = format!(
                            "{}, but {put_it} at revision {other}",
                            describe_operation(reader, &saw)
                        );
                        (sentence, vec![put.id(), reader.id()])
                    }
                    (None, None) => (
                        describe_operation(reader, &format!("{saw}, which no put wrote")),
                        vec![reader.id()],
                    ),
                }
            });
        }
    }
    tally
}

impl<'h> PutsOfValue<'h> {
    /// Returns whether one of these puts can have caused the event at `revision` that the watch
    /// `reader` received. If no put has that revision yet, assigns the revision to an indeterminate
    /// put.
    fn match_event_to_put(&mut self, revision: i64, reader: Operation<'h>) -> bool {
        if let Some(put) = self.by_revision.get(&revision) {
            return put.call() < reader.ret();
        }
        let Some(put) = self.unused.pop_if(|put| put.call() < reader.ret()) else { return false };
        self.by_revision.insert(revision, put);
        self.used.get_or_insert((revision, put));
        true
    }
}
