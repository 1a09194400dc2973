//! The total-queue workload: every message must be delivered, in any order.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"enqueue","value":7}
//! {"process":0,"type":"ok","f":"enqueue","value":7}
//! {"process":1,"type":"invoke","f":"dequeue"}
//! {"process":1,"type":"ok","f":"dequeue","value":7}
//! {"process":1,"type":"invoke","f":"drain"}
//! {"process":1,"type":"ok","f":"drain","value":[8,9]}
//! ```
//!
//! This is Jepsen's `total-queue`. A message that is still in the queue is not lost, so loss can be
//! proven only if the queue was finally emptied: by a `drain` or, if the history has none, by an
//! empty `dequeue` after the last `enqueue`. An indeterminate `dequeue` may have removed any
//! message, so a loss is certain only if more messages are missing than there are such dequeues. To
//! check the order as well, use the `queue` model.
//!
//! A `dequeue` is empty if it returned `nil`, or failed with no error or with an error such as
//! `empty` or `exhausted`.
//!
//! An empty `dequeue` proves nothing if some `dequeue` failed for another reason. An indeterminate
//! `drain` may have removed any number of messages.
//!
//! An `enqueue` *matches* a delivery of the same value if it did not fail, and was invoked before
//! the delivery completed. Each acknowledged `enqueue` must match a separate delivery, and each
//! delivery some `enqueue`. For `no-duplicates`, each delivery must match a separate `enqueue`.

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use super::{
    CollectionError, Property, PropertyTally, describe_operation, group_by_key, invalid_operation,
    succeeded,
};
use crate::history::operation::{History, OpId, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

/// All enqueues and deliveries of one message value, which may be enqueued more than once.
#[derive(Debug, Default)]
struct MessageOperations<'h> {
    /// The enqueues that did not fail, ordered by invocation.
    enqueues: Vec<Operation<'h>>,
    /// The operations that returned the value, once per delivery, ordered by completion.
    deliveries: Vec<Operation<'h>>,
}

impl MessageOperations<'_> {
    /// Returns the index of the first delivery that no enqueue accounts for: by its completion, the
    /// value had been delivered more often than enqueued.
    fn first_unmatched_delivery(&self) -> Option<usize> {
        (0..self.deliveries.len()).find(|&position| {
            self.enqueues
                .get(position)
                .is_none_or(|put| self.deliveries[position].ret() < put.call())
        })
    }

    /// Returns the acknowledged enqueues that have no matching delivery. Each delivery matches at
    /// most one enqueue, which must have been invoked before the delivery completed.
    fn undelivered_enqueues(&self) -> impl Iterator<Item = OpId> {
        let mut deliveries = self.deliveries.iter();
        let acknowledged = self.enqueues.iter().filter(|put| succeeded(put));
        acknowledged
            .filter(move |put| !deliveries.any(|take| put.call() < take.ret()))
            .map(|put| put.id())
    }
}

type MessagesByValue<'h> = IndexMap<ValueId, MessageOperations<'h>, FxBuildHasher>;

pub(super) fn check(history: &History, once: bool) -> Result<Vec<Property>, CollectionError> {
    let mut lost = PropertyTally::new("no-lost-messages", true);
    let mut unexpected = PropertyTally::new("no-messages-from-nowhere", true);
    let mut duplicates = PropertyTally::new("no-duplicates", once);
    for (key, operations) in group_by_key(history) {
        let (key, was_emptied) = (key.as_ref(), queue_was_emptied(&operations));
        let mut missing = Vec::new();
        let describe_id =
            |id: &OpId, what: String| describe_operation(history.operation(*id), &what);
        for (id, messages) in group_by_value(history, &operations)? {
            let message = || history.values().get(id);
            let MessageOperations { enqueues, deliveries } = &messages;
            let first_delivery =
                || describe_operation(deliveries[0], &format!("dequeued {}", message()));
            let consumers = || deliveries.iter().map(|it| it.id()).collect();
            unexpected.tested += u64::from(!deliveries.is_empty());
            duplicates.tested += u64::from(!deliveries.is_empty());
            lost.tested += u64::from(was_emptied && enqueues.iter().any(succeeded));
            match (messages.first_unmatched_delivery(), enqueues.first()) {
                (None, _) => {}
                (Some(_), None) => unexpected.record_violation(key, || {
                    let what = format!("dequeued {}, which was never enqueued", message());
                    (describe_operation(deliveries[0], &what), consumers())
                }),
                (Some(0), Some(put)) => unexpected.record_violation(key, || {
                    let (client, place) = (put.client(), put.call_place());
                    let sentence = format!(
                        "{} before {client} began to enqueue it ({place})",
                        first_delivery()
                    );
                    (sentence, vec![deliveries[0].id(), put.id()])
                }),
                (Some(surplus), Some(_)) => duplicates.record_violation(key, || {
                    let again = describe_operation(deliveries[surplus], "dequeued it again");
                    (format!("{}, and {again}", first_delivery()), consumers())
                }),
            }
            missing.extend(messages.undelivered_enqueues());
        }
        let put =
            |id: &OpId| describe_id(id, format!("enqueued {}", history.operation(*id).input()));
        let max_unobserved = was_emptied.then(|| max_indeterminate_dequeues(&operations));
        check_missing_messages(&mut lost, key, &missing, max_unobserved, put);
    }
    Ok(vec![lost.into_property(), unexpected.into_property(), duplicates.into_property()])
}

/// Decides whether the `missing` messages are lost. `max_unobserved` is how many messages
/// indeterminate dequeues and drains may have removed, or `None` if the queue was never seen empty
/// at the end.
fn check_missing_messages(
    lost: &mut PropertyTally,
    key: Option<&Value>,
    missing: &[OpId],
    max_unobserved: Option<usize>,
    put: impl Fn(&OpId) -> String,
) {
    let Some(first) = missing.first() else { return };
    let count = missing.len();
    let why = match max_unobserved {
        Some(0) => {
            for id in missing {
                lost.record_violation(key, || {
                    (format!("{}, but it was never dequeued", put(id)), vec![*id])
                });
            }
            return;
        }
        Some(max_unobserved) if max_unobserved < count => {
            return lost.record_violation(key, || {
                let sentence = format!(
                    "{}, but it was never dequeued; {count} messages are missing, and \
                     indeterminate operations could have removed at most {max_unobserved} of them",
                    put(first)
                );
                (sentence, missing.to_vec())
            });
        }
        Some(_) => "and no dequeue returned it, but an indeterminate operation may have removed it",
        None => "and it was never dequeued, but no operation proves that the queue was emptied",
    };
    lost.unknown.get_or_insert_with(|| format!("{}, {why}", put(first)));
}

fn group_by_value<'h>(
    history: &History,
    operations: &[Operation<'h>],
) -> Result<MessagesByValue<'h>, CollectionError> {
    let mut all = MessagesByValue::default();
    for &operation in operations {
        match (operation.f(), operation.outcome(), operation.output_id()) {
            ("enqueue", Outcome::Ok | Outcome::Info, _) => {
                all.entry(operation.input_id()).or_default().enqueues.push(operation);
            }
            (_, Outcome::Info | Outcome::Fail, _) | (_, _, ValueId::NIL) => {}
            ("dequeue", Outcome::Ok, message) => {
                all.entry(message).or_default().deliveries.push(operation);
            }
            (_, Outcome::Ok, messages) => {
                let messages = history.values().items(messages).ok_or_else(|| {
                    let found = operation.output();
                    invalid_operation(
                        operation,
                        format!("a drain must return a list of messages, but the value is {found}"),
                    )
                })?;
                for message in messages {
                    all.entry(*message).or_default().deliveries.push(operation);
                }
            }
        }
    }
    for messages in all.values_mut() {
        crate::common::sort::by_key(&mut messages.enqueues, |put| put.call());
        crate::common::sort::by_key(&mut messages.deliveries, |take| take.ret());
    }
    Ok(all)
}

/// Returns the maximum number of messages that indeterminate operations may have removed.
fn max_indeterminate_dequeues(operations: &[Operation<'_>]) -> usize {
    let max_removed = |operation: &Operation<'_>| match (operation.f(), operation.outcome()) {
        ("dequeue", Outcome::Info) => 1,
        ("drain", Outcome::Info) => usize::MAX,
        _ => 0,
    };
    operations.iter().map(max_removed).fold(0, usize::saturating_add)
}

/// Returns whether a dequeue failed because the queue was empty, as Jepsen's clients report it, and
/// not for a reason such as a timeout.
fn failed_because_empty(operation: &Operation<'_>) -> bool {
    // Match whole phrases, because errors such as "empty reply" or "pool exhausted" are not about
    // the queue.
    let phrases =
        ["empty", "exhausted", "emptyqueue", "queueempty", "queueisempty", "thequeueisempty"];
    operation.error().is_none_or(|error| {
        let letters: String = error.name().chars().filter(char::is_ascii_alphabetic).collect();
        phrases.iter().any(|phrase| phrase.eq_ignore_ascii_case(&letters))
    })
}

/// Returns whether the queue was observed empty after the last acknowledged enqueue.
///
/// An empty dequeue does not count as proof if the history has a drain, or a dequeue that failed
/// with an error such as a timeout. The queue may then still redeliver an unacknowledged message.
fn queue_was_emptied(operations: &[Operation<'_>]) -> bool {
    let failed_otherwise =
        |it: &Operation<'_>| it.outcome() == Outcome::Fail && !failed_because_empty(it);
    let allows_redelivery = |it: &Operation<'_>| match it.f() {
        "drain" => true,
        f => f == "dequeue" && failed_otherwise(it),
    };
    let may_redeliver = operations.iter().any(allows_redelivery);
    let puts = operations.iter().filter(|it| it.f() == "enqueue" && succeeded(it));
    let last = puts.map(|put| put.ret()).max();
    let is_after = |operation: &&Operation<'_>| last.is_none_or(|last| last < operation.call());
    let found_nothing = |operation: &Operation<'_>| match (operation.f(), operation.outcome()) {
        ("drain", outcome) => outcome == Outcome::Ok,
        _ if may_redeliver => false,
        ("dequeue", Outcome::Fail) => failed_because_empty(operation),
        ("dequeue", Outcome::Ok) => operation.output_id() == ValueId::NIL,
        _ => false,
    };
    operations.iter().filter(is_after).any(found_nothing)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{check_properties, violated_and_held, violation_message};
    use crate::consistency::result::GuaranteeResult;

    fn history_text(steps: &[&str]) -> String {
        let step = |step: &&str| match step.strip_prefix('+') {
            Some(message) => format!("0 :invoke :enqueue {message}\n0 :ok :enqueue {message}\n"),
            None if step.starts_with('[') => format!("1 :invoke :drain nil\n1 :ok :drain {step}\n"),
            None => format!("1 :invoke :dequeue nil\n1 :ok :dequeue {step}\n"),
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn every_message_must_be_delivered_in_any_order() {
        let good = history_text(&["+1", "+2", "+3", "2", "[3 1]"]);
        let all = vec!["no-lost-messages", "no-messages-from-nowhere", "no-duplicates"];
        assert_eq!(violated_and_held("total-queue(once)", &good), (vec![], all));
        let lost = history_text(&["+1", "+2", "2", "nil"]);
        assert_eq!(violated_and_held("total-queue", &lost).0, ["no-lost-messages"]);
        let message = violation_message("total-queue", "no-lost-messages", &lost);
        assert_eq!(message, "process 0 enqueued 1 (line 2), but it was never dequeued");
    }

    #[test]
    fn message_that_may_still_be_queued_is_not_lost() {
        for still in [history_text(&["+1", "+2", "2"]), history_text(&["+1", "nil", "+2", "2"])] {
            let lost = &check_properties("total-queue", &still)[0];
            assert!(
                matches!(&lost.result, GuaranteeResult::Unknown { why } if why.contains("was emptied"))
            );
        }
        // An indeterminate drain may have removed the message.
        let tried = history_text(&["+1", "nil"]) + "2 :invoke :drain nil\n2 :info :drain nil\n";
        assert_eq!(violated_and_held("total-queue", &tried).0, [""; 0]);
    }

    #[test]
    fn indeterminate_dequeue_may_have_removed_one_message() {
        let unknown = "2 :invoke :dequeue nil\n2 :info :dequeue nil\n";
        let one = history_text(&["+1", "+2", "2"]) + unknown + &history_text(&["[]"]);
        let lost = &check_properties("total-queue", &one)[0];
        assert!(
            matches!(&lost.result, GuaranteeResult::Unknown { why } if why.contains("indeterminate"))
        );
        let two = history_text(&["+1", "+2", "+3", "2"]) + unknown + &history_text(&["[]"]);
        let message = violation_message("total-queue", "no-lost-messages", &two);
        assert!(message.contains("2 messages are missing"), "{message}");
    }

    #[test]
    fn timed_out_dequeue_does_not_prove_an_empty_queue() {
        let failed = |error: &str, then: &[&str]| {
            let sent = history_text(&["+1", "+2", "2"]);
            let lines: String =
                sent + "2 :invoke :dequeue nil\n" + &format!("2 :fail :dequeue nil {error}\n");
            check_properties("total-queue", &(lines + &history_text(then))).remove(0).result
        };
        assert!(matches!(failed(":exhausted", &[]), GuaranteeResult::Violated(_)));
        assert!(matches!(failed(":timeout", &[]), GuaranteeResult::Unknown { .. }));
        // The message may be awaiting redelivery when the next dequeue returns nothing.
        assert!(matches!(failed(":timeout", &["nil"]), GuaranteeResult::Unknown { .. }));
        assert!(matches!(failed(":timeout", &["nil", "[]"]), GuaranteeResult::Violated(_)));
    }

    #[test]
    fn failed_enqueue_must_not_be_delivered() {
        let failed = "0 :invoke :enqueue 1\n0 :fail :enqueue 1\n";
        assert_eq!(
            violated_and_held("total-queue", &(failed.to_owned() + &history_text(&["[]"]))).0,
            [""; 0]
        );
        let result =
            violated_and_held("total-queue", &(failed.to_owned() + &history_text(&["[1]"])));
        assert_eq!(result.0, ["no-messages-from-nowhere"]);
    }

    #[test]
    fn duplicate_and_unexpected_messages_are_detected() {
        let duplicates = history_text(&["+1", "1", "1", "[]"]);
        assert_eq!(violated_and_held("total-queue(once)", &duplicates).0, ["no-duplicates"]);
        assert!(!check_properties("total-queue", &duplicates)[2].is_required);
        assert_eq!(
            violated_and_held("total-queue", &history_text(&["+1", "[1 7]"])).0,
            ["no-messages-from-nowhere"]
        );
        assert_eq!(
            violated_and_held("total-queue(once)", &history_text(&["+1", "+1", "1", "1", "[]"])).0,
            [""; 0]
        );
    }
}
