//! The watch workload: streams of changes that a store sends to clients that watch keys.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"watch","value":{"prefix":"a","revision":2}}
//! {"process":0,"type":"ok","f":"watch","value":[{"events":[[2,"a1",5],[3,"a2",null]]},{"revision":9}]}
//! ```
//!
//! Each operation is one whole watch, however it ended, and its result is the list of messages
//! received. An event consists of the revision, the key and the new value (`null` for a deletion).
//! A fourth element may describe the key's earlier state: `{"is_create":false,"previous":[2,5]}`.
//! etcd's reports add the `previous_version`, which only the model can check.
//! A message without events is a progress notification: all changes up to its `revision` have been
//! sent.
//!
//! The request has a `key`, a `prefix`, or neither to watch all keys. Without `revision`, the watch
//! may start anywhere. A request that is just a number is the start revision, and watches the
//! operation's key if it has one, or else all keys.
//!
//! The history may also contain the writes, in which case it must contain all of them. A `put` of a
//! value to a key returns `[revision, value]`. Deletions need not be recorded, because stores also
//! delete keys on their own; a `put` of `null` records one.
//!
//! The properties are those that etcd guarantees ("Watch API guarantees" in its documentation):
//! ordered, unique, atomic, reliable, resumable and bookmarkable. A change that one watch received
//! must be received by every watch that covers its key and revision.
//!
//! `start_revision` is an alias of `revision`. Any other field in the request is an error, except
//! `id`, `watch_id`, `node`, `timeout`, `prev_kv` and `progress_notify`. Without a start revision,
//! a watch's range begins at its first event or just after its first progress notification,
//! whichever is lower. The range ends at the highest revision in any message, because etcd sets no
//! deadline for delivery. A `put` explains a change only if it did not fail, was invoked before the
//! watch ended, and returned no other revision.
//!
//! In a report of etcd's robustness tests, [`etcd_model`] also compares the watches with the changes
//! that the requests make.

mod coverage;
mod decode;
pub(crate) mod etcd_model;
mod previous_values;
mod put_matching;

use std::ops::RangeInclusive;
use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashSet};

use self::coverage::Coverage;
use super::{
    CollectionError, Property, PropertyTally, describe_operation, invalid_operation, succeeded,
};
use crate::common::text::one_line;
use crate::history::operation::{History, Operation};
use crate::history::value::Value;
use crate::model::budget::Budget;
use crate::model::etcd::VersionedValue;

/// A change to a key in the store, identified by (revision, key).
type ChangeId = (i64, Arc<str>);

type KnownChanges<'a> = IndexMap<&'a ChangeId, KnownChange<'a>, FxBuildHasher>;

/// A change to a key that is known to have happened, because a put was acknowledged or a watch
/// received it.
struct KnownChange<'a> {
    value: &'a Value,
    /// The first operation that reported the change.
    first: Operation<'a>,
    /// Whether a second operation reported the change.
    is_confirmed: bool,
}

/// A completed watch: its request and the messages it received.
struct CompletedWatch<'a> {
    operation: Operation<'a>,
    key: Option<String>,
    prefix: String,
    /// The requested start revision.
    from: Option<i64>,
    messages: Vec<WatchResponse>,
}

struct WatchResponse {
    events: Vec<(ChangeId, Value)>,
    /// The fourth element of each event.
    details: Vec<Option<EventDetails>>,
    /// For a progress notification, the revision up to which all changes have been sent.
    revision: i64,
}

/// What an event says about the earlier state of its key.
struct EventDetails {
    is_create: Option<bool>,
    previous: Option<VersionedValue>,
}

pub(super) fn check(history: &History, budget: &Budget) -> Result<Vec<Property>, CollectionError> {
    let (puts, watches): (Vec<_>, Vec<_>) = history.operations().partition(is_put);
    let watches: Vec<CompletedWatch<'_>> = watches
        .into_iter()
        .filter(succeeded)
        .map(CompletedWatch::from_operation)
        .collect::<Result<_, _>>()?;
    let put_events: Vec<_> = puts
        .iter()
        .copied()
        .filter(succeeded)
        .map(expected_event_for_put)
        .collect::<Result<_, _>>()?;
    let seen = watches.iter().flat_map(|watch| watch.events().map(|it| (it, watch.operation)));
    let mut tallies = PropertyTallies::new();
    let mut known = KnownChanges::with_capacity_and_hasher(put_events.len(), FxBuildHasher);
    for ((change, value), by) in put_events.iter().map(|(event, put)| (event, *put)).chain(seen) {
        let entry =
            known.entry(change).or_insert(KnownChange { value, first: by, is_confirmed: false });
        let (before, other) = (entry.value, entry.first);
        if other.id() != by.id() {
            entry.is_confirmed = true;
            tallies.same.tested += 1;
        }
        if before != value {
            tallies.same.record_violation(None, || {
                let of = |it: Operation<'_>, value| {
                    let verb = if is_put(&it) { "put" } else { "saw" };
                    describe_operation(it, &format!("{verb} {value} in {}", change.1))
                };
                let (one, two) = (of(other, before), of(by, value));
                (format!("at revision {} {one}, but {two}", change.0), vec![other.id(), by.id()])
            });
        }
    }
    for watch in &watches {
        watch.check_single_watch_properties(&mut tallies);
    }
    check_completeness(&watches, &known, &mut tallies.complete, budget);
    let PropertyTallies { ordered, unique, atomic, bookmarks, requested, complete, same } = tallies;
    let sources = (!puts.is_empty()).then(|| put_matching::check(&puts, &put_events, &watches));
    let all = [ordered, unique, atomic, bookmarks, requested, complete, same].into_iter();
    let all = all.chain(sources).chain(previous_values::check(&watches, &known));
    Ok(all.map(PropertyTally::into_property).collect())
}

/// Checks that each watch received every change to its keys, within its range of revisions, that a
/// put or another watch reported.
fn check_completeness(
    watches: &[CompletedWatch<'_>],
    known: &KnownChanges<'_>,
    tally: &mut PropertyTally,
    budget: &Budget,
) {
    let coverage = Coverage::of(watches);
    let (mut skips, mut earliest) = (0, None);
    for (&change, KnownChange { first, is_confirmed, .. }) in known {
        if !tally.charge_work(coverage.lookup_cost(), budget) {
            break;
        }
        let (revision, key) = change;
        let (covering, missing) =
            (coverage.count(key, *revision), coverage.missing(key, *revision));
        // A watch cannot be compared with a change that only it reported.
        tally.tested += if *is_confirmed || is_put(first) { covering } else { missing };
        skips += missing;
        if missing > 0 && earliest.is_none_or(|earliest| change < earliest) {
            earliest = Some(change);
        }
    }
    if let Some(change @ (revision, key)) = earliest
        && let Some(watch) = coverage.first_missing(key, *revision)
    {
        let KnownChange { value, first, .. } = known[change];
        let action = format!("never got {}", describe_change(*revision, key, value));
        let action = describe_operation(watch.operation, &action);
        let source = describe_operation(first, if is_put(&first) { "made" } else { "got" });
        tally.record_violation(None, || {
            (format!("{action}, which {source}"), vec![first.id(), watch.operation.id()])
        });
        tally.violations = skips;
    }
}

/// Describes a change to `value`, in the form `the deletion of k at revision 3`.
fn describe_change(revision: i64, key: &str, value: &Value) -> String {
    let kind = if value.is_nil() { "deletion" } else { "change" };
    format!("the {kind} of {} at revision {revision}", one_line(key))
}

fn is_put(operation: &Operation<'_>) -> bool {
    operation.f() == "put"
}

/// Returns the watch event that an acknowledged `put` must produce, paired with the put.
fn expected_event_for_put(
    put: Operation<'_>,
) -> Result<((ChangeId, Value), Operation<'_>), CollectionError> {
    match (put.key(), put.output().as_list()) {
        (Some(key), Some([Value::Int(revision), _])) => {
            Ok((((*revision, decode::key_text(&key)), put.input()), put))
        }
        _ => Err(invalid_operation(
            put,
            "a put needs a key, and must return [revision, value]".to_owned(),
        )),
    }
}

struct PropertyTallies {
    ordered: PropertyTally,
    unique: PropertyTally,
    atomic: PropertyTally,
    bookmarks: PropertyTally,
    requested: PropertyTally,
    complete: PropertyTally,
    same: PropertyTally,
}

impl PropertyTallies {
    fn new() -> Self {
        let of = |name| PropertyTally::new(name, true);
        PropertyTallies {
            ordered: of("in-order"),
            unique: of("no-duplicates"),
            atomic: of("revisions-whole"),
            bookmarks: of("nothing-late"),
            requested: of("only-requested"),
            complete: of("nothing-skipped"),
            same: of("same-events"),
        }
    }
}

impl CompletedWatch<'_> {
    fn events(&self) -> impl Iterator<Item = &(ChangeId, Value)> {
        self.messages.iter().flat_map(|message| &message.events)
    }

    fn events_with_details(
        &self,
    ) -> impl Iterator<Item = (&(ChangeId, Value), Option<&EventDetails>)> {
        let details = self.messages.iter().flat_map(|message| &message.details);
        self.events().zip(details.map(Option::as_ref))
    }

    /// Returns the revisions whose changes the watch must have received, unless it got no message.
    fn revisions(&self) -> Option<RangeInclusive<i64>> {
        let events = || self.events().map(|((revision, _), _)| *revision);
        let notifications = self.messages.iter().filter(|message| message.events.is_empty());
        let progress = notifications.map(|message| message.revision).filter(|&sent| sent > 0);
        // Without a start revision, the watch covers changes from its first event, or from just
        // after its first progress notification.
        let after_progress = progress.clone().map(|revision| revision.saturating_add(1));
        let start = self.from.or_else(|| events().chain(after_progress).min())?;
        Some(start..=events().chain(progress).max()?)
    }

    fn covers_key(&self, key: &str) -> bool {
        self.key.as_ref().map_or_else(|| key.starts_with(&self.prefix), |own| own == key)
    }

    /// Checks the properties that can be decided from this watch alone. Its events must be ordered,
    /// unique, and within the requested keys and revisions. One revision must not be split across
    /// messages, and no event may follow a progress notification that covers it.
    fn check_single_watch_properties(&self, tallies: &mut PropertyTallies) {
        let proof = |action: String| {
            (describe_operation(self.operation, &action), vec![self.operation.id()])
        };
        let (mut last, mut sent) = (i64::MIN, 0);
        let mut seen: FxHashSet<&ChangeId> = FxHashSet::default();
        for message in &self.messages {
            let first = message.events.first().map(|((revision, _), _)| *revision);
            if let Some(first) = first {
                tallies.atomic.tested += 1;
                if first == last {
                    let what = format!(
                        "received the changes of revision {first} split across two messages"
                    );
                    tallies.atomic.record_violation(None, || proof(what));
                }
            }
            for (change, _) in &message.events {
                let (revision, key) = change;
                let event =
                    || format!("got the change of {} at revision {revision}", one_line(key));
                tallies.requested.tested += 1;
                if !self.covers_key(key) {
                    let what = format!("{}, although it did not watch that key", event());
                    tallies.requested.record_violation(None, || proof(what));
                } else if let Some(from) = self.from.filter(|from| revision < from) {
                    let what = format!("{}, although it watched from revision {from}", event());
                    tallies.requested.record_violation(None, || proof(what));
                }
                tallies.ordered.tested += 1;
                if *revision < last {
                    tallies.ordered.record_violation(None, || {
                        proof(format!("{} after revision {last}", event()))
                    });
                }
                tallies.unique.tested += 1;
                if !seen.insert(change) {
                    tallies.unique.record_violation(None, || proof(format!("{} twice", event())));
                }
                if sent > 0 {
                    tallies.bookmarks.tested += 1;
                    if *revision <= sent {
                        let what = format!(
                            "{}, after a progress notification for revision {sent}",
                            event()
                        );
                        tallies.bookmarks.record_violation(None, || proof(what));
                    }
                }
                last = *revision;
            }
            if first.is_none() {
                let (earlier, highest) =
                    if last >= sent { ("a change at", last) } else { ("one for", sent) };
                if (1..highest).contains(&message.revision) {
                    let what = format!(
                        "got a progress notification for revision {}, after {earlier} revision {highest}",
                        message.revision
                    );
                    tallies.bookmarks.record_violation(None, || proof(what));
                }
                sent = sent.max(message.revision);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Collection;
    use super::super::tests::{parse_history, violated_and_held, violation_message};

    /// Builds a history of sequential watches from (request, messages) pairs.
    fn history_of_watches(watches: &[(&str, &str)]) -> String {
        let watch = |(request, received): &(&str, &str)| {
            format!("0 :invoke :watch {request}\n0 :ok :watch [{received}]\n")
        };
        watches.iter().map(watch).collect()
    }

    fn violated_properties(all: &[(&str, &str)]) -> Vec<&'static str> {
        violated_and_held("watch", &history_of_watches(all)).0
    }

    const COMPLETE_WATCH: (&str, &str) =
        ("{:revision 2}", "{:events [[2 :a 1] [3 :b 1]]} {:events [[4 :a 2]]} {:revision 6}");

    #[test]
    fn consistent_watches_have_no_violations() {
        let only_a = ("{:key :a}", "{:events [[2 :a 1]]} {:events [[4 :a 2]]}");
        let later = ("{:prefix \"b\" :revision 3}", "{:events [[3 :b 1]]}");
        let (violated, held) =
            violated_and_held("watch", &history_of_watches(&[COMPLETE_WATCH, only_a, later]));
        assert_eq!(violated, [""; 0]);
        assert_eq!(held.len(), 6, "{held:?}");
    }

    #[test]
    fn unknown_field_that_may_change_the_verdict_is_an_error() {
        for (watch, name) in [
            (("{:rev 2}", COMPLETE_WATCH.1), "\"rev\""),
            (("{:key :a :range_end :c}", COMPLETE_WATCH.1), "\"range_end\""),
            ((COMPLETE_WATCH.0, "{:changes [[2 :a 1]] :revision 2}"), "\"changes\""),
        ] {
            let error =
                Collection::Watch.check(&parse_history(&history_of_watches(&[watch]))).unwrap_err();
            assert!(error.to_string().contains(name), "{error}");
        }
        let harmless =
            ("{:revision 2 :watch_id 7}", "{:created true} {:events [[2 :a 1]] :time 5}");
        assert_eq!(violated_properties(&[COMPLETE_WATCH, harmless]), [""; 0]);
    }

    #[test]
    fn violation_of_each_etcd_guarantee_is_detected() {
        let case = |received| violated_properties(&[("{}", received)]);
        assert_eq!(case("{:events [[3 :a 1] [2 :b 1]]}"), ["in-order"]);
        assert_eq!(case("{:events [[3 :a 1] [3 :a 1]]}"), ["no-duplicates"]);
        assert_eq!(case("{:events [[3 :a 1]]} {:events [[3 :b 1]]}"), ["revisions-whole"]);
        assert_eq!(case("{:revision 5} {:events [[5 :a 1]]}"), ["nothing-late"]);
        assert_eq!(case("{:events [[5 :a 1]]} {:revision 4}"), ["nothing-late"]);
        assert_eq!(case("{:events [[5 :a 1]]} {:revision 5}"), [""; 0]);
        let gap = ("{}", "{:events [[2 :a 1] [4 :a 2]]}");
        assert_eq!(violated_properties(&[COMPLETE_WATCH, gap]), ["nothing-skipped"]);
        assert_eq!(
            violated_properties(&[COMPLETE_WATCH, ("{:revision 3}", "{:events [[4 :a 2]]}")]),
            ["nothing-skipped"]
        );
        assert_eq!(
            violated_properties(&[COMPLETE_WATCH, ("{:revision 3 :key :a}", "{:revision 5}")]),
            ["nothing-skipped"]
        );
        assert_eq!(
            violated_properties(&[COMPLETE_WATCH, ("{}", "{:events [[4 :a 3]]}")]),
            ["same-events"]
        );
    }

    #[test]
    fn an_event_describes_the_previous_state_of_its_key() {
        for (before, details, is_right) in [
            ("[2 :a 1]", ":is_create false :previous [2 1]", true),
            ("[2 :a nil]", ":is_create true", true),
            ("[2 :a 1]", ":is_create true", false),
            ("[2 :a nil]", ":is_create false", false),
            ("[2 :a 1]", ":previous [2 9]", false),
            ("[2 :a 1]", ":previous [1 1]", false),
            ("[2 :b 1]", ":previous [1 1]", true),
            ("[2 :b 1]", ":previous [3 1]", false),
            ("[2 :b 1]", ":is_create true :previous [1 1]", false),
        ] {
            let events = format!("{{:events [{before} [3 :a 7 {{{details}}}]]}}");
            let expected = Vec::from_iter((!is_right).then_some("right-previous-values"));
            assert_eq!(violated_properties(&[("{}", &events)]), expected, "{events}");
        }
        for (previous, is_right) in [("2 1", true), ("2 9", false), ("1 1", false)] {
            let events = format!("{{:events [[4 :a 2 {{:previous [{previous}]}}]]}}");
            let violated = violated_properties(&[COMPLETE_WATCH, ("{:revision 4}", &events)]);
            assert_eq!(violated.is_empty(), is_right, "{previous}");
        }
    }

    #[test]
    fn events_are_checked_against_puts() {
        let put = |value: u8, end: &str, output: &str| {
            let head = format!("{{:process {value} :f :put :key :a :type");
            format!("{head} :invoke :value {value}}}\n{head} :{end} :value {output}}}\n")
        };
        let puts = put(1, "ok", "[2 1]") + &put(2, "info", "2") + &put(3, "fail", "3");
        let case = |events: &str| {
            let head = "{:process 0 :f :watch :type";
            let watch =
                format!("{head} :invoke :value 2}}\n{head} :ok :value [{{:events {events}}}]}}\n");
            violated_and_held("watch", &format!("{puts}{watch}")).0
        };
        assert_eq!(case("[[2 :a 1] [3 :a 2]]"), [""; 0]);
        assert_eq!(case("[[3 :a 2]]"), ["nothing-skipped"]);
        assert_eq!(case("[[2 :a 2]]"), ["same-events"]);
        assert_eq!(case("[[2 :a 1] [3 :a 3]]"), ["no-events-from-nowhere"]);
        assert_eq!(case("[[2 :a 1] [3 :b 2]]"), ["no-events-from-nowhere"]);
    }

    #[test]
    fn skipped_change_message_cites_the_watch_that_received_it() {
        let log = history_of_watches(&[COMPLETE_WATCH, ("{}", "{:events [[2 :a 1] [4 :a 2]]}")]);
        assert_eq!(
            violation_message("watch", "nothing-skipped", &log),
            "process 0 never got the change of b at revision 3 (line 4), which process 0 got (line 2)"
        );
        let log = history_of_watches(&[
            ("{}", "{:events [[3 :b nil]]}"),
            ("{:revision 2}", "{:revision 4}"),
        ]);
        assert!(
            violation_message("watch", "nothing-skipped", &log)
                .contains("never got the deletion of b")
        );
    }
}
