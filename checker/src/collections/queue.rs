//! A queue whose messages may come out in any order, but must all come out.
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
//! This is Jepsen's `total-queue`. A message that stayed inside is not lost; so the queue must have been
//! emptied in the end: by a `drain`, or, where nobody drains, by a `dequeue` that found nothing after the
//! last `enqueue`. A `dequeue` of unknown outcome may have taken any message, so a loss is certain only if
//! more are missing than there were such dequeues. The model `queue` also asks for the order.

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use super::{CollectionError, Property, Tally, by_key, happened, told, wrong};
use crate::history::{History, OpId, Operation, Outcome, Value, ValueId};

/// What became of the messages with one value.
#[derive(Debug, Default)]
struct Messages<'h> {
    /// The enqueues that did not fail, ordered by invocation.
    attempted: Vec<Operation<'h>>,
    /// The operations that returned the value, once for each copy, ordered by completion.
    taken: Vec<Operation<'h>>,
}

impl Messages<'_> {
    /// Returns the position of the first delivery that outnumbers the enqueues that had begun by its end.
    fn first_surplus(&self) -> Option<usize> {
        (0..self.taken.len()).find(|&position| {
            self.attempted.get(position).is_none_or(|put| self.taken[position].ret() < put.call())
        })
    }

    /// Returns the acknowledged enqueues that are left after matching each with a delivery that ended after it began.
    fn missing(&self) -> impl Iterator<Item = OpId> {
        let mut taken = self.taken.iter();
        let acknowledged = self.attempted.iter().filter(|put| happened(put));
        acknowledged
            .filter(move |put| !taken.any(|take| put.call() < take.ret()))
            .map(|put| put.id())
    }
}

type All<'h> = IndexMap<ValueId, Messages<'h>, FxBuildHasher>;

pub(super) fn judge(history: &History, once: bool) -> Result<Vec<Property>, CollectionError> {
    let mut lost = Tally::new("no-lost-messages", true);
    let mut nowhere = Tally::new("no-messages-from-nowhere", true);
    let mut twice = Tally::new("no-duplicates", once);
    for (key, operations) in by_key(history) {
        let (key, was_emptied) = (key.as_ref(), was_emptied(&operations));
        let mut missing = Vec::new();
        let tell = |id: &OpId, what: String| told(history.operation(*id), &what);
        for (id, messages) in gather(history, &operations)? {
            let message = || history.values().get(id);
            let Messages { attempted, taken } = &messages;
            let took = || told(taken[0], &format!("took out {}", message()));
            let takers = || taken.iter().map(|it| it.id()).collect();
            nowhere.tested += u64::from(!taken.is_empty());
            twice.tested += u64::from(!taken.is_empty());
            lost.tested += u64::from(was_emptied && attempted.iter().any(happened));
            match (messages.first_surplus(), attempted.first()) {
                (None, _) => {}
                (Some(_), None) => nowhere.broken(key, || {
                    let what = format!("took out {}, which nobody put in", message());
                    (told(taken[0], &what), takers())
                }),
                (Some(0), Some(put)) => nowhere.broken(key, || {
                    let (client, place) = (put.client(), put.call_place());
                    let sentence =
                        format!("{} before {client} began to put it in ({place})", took());
                    (sentence, vec![taken[0].id(), put.id()])
                }),
                (Some(surplus), Some(_)) => twice.broken(key, || {
                    let again = told(taken[surplus], "took it out again");
                    (format!("{}, and {again}", took()), takers())
                }),
            }
            missing.extend(messages.missing());
        }
        let put = |id: &OpId| tell(id, format!("put in {}", history.operation(*id).input()));
        let unseen = was_emptied.then(|| unseen(&operations));
        judge_missing(&mut lost, key, &missing, unseen, put);
    }
    Ok(vec![lost.finish(), nowhere.finish(), twice.finish()])
}

/// Whether messages that nobody took out are lost. Operations of unknown outcome may have taken so many; `None` if
/// the queue may not be empty.
fn judge_missing(
    lost: &mut Tally,
    key: Option<&Value>,
    missing: &[OpId],
    unseen: Option<usize>,
    put: impl Fn(&OpId) -> String,
) {
    let Some(first) = missing.first() else { return };
    let count = missing.len();
    let why = match unseen {
        Some(0) => {
            for id in missing {
                lost.broken(key, || (format!("{}, and nobody took it out", put(id)), vec![*id]));
            }
            return;
        }
        Some(unseen) if unseen < count => {
            return lost.broken(key, || {
                let told = format!(
                    "{}, and nobody took it out; {count} messages are missing, and operations of unknown \
                     outcome can have taken {unseen} of them",
                    put(first)
                );
                (told, missing.to_vec())
            });
        }
        Some(_) => "and only an operation of unknown outcome can have taken it out",
        None => "nobody took it out, and nothing shows that the queue was emptied",
    };
    lost.unknown.get_or_insert_with(|| format!("{}, {why}", put(first)));
}

fn gather<'h>(history: &History, operations: &[Operation<'h>]) -> Result<All<'h>, CollectionError> {
    let mut all = All::default();
    for &operation in operations {
        match (operation.f(), operation.outcome(), operation.output_id()) {
            ("enqueue", Outcome::Ok | Outcome::Info, _) => {
                all.entry(operation.input_id()).or_default().attempted.push(operation);
            }
            (_, Outcome::Info | Outcome::Fail, _) | (_, _, ValueId::NIL) => {}
            ("dequeue", Outcome::Ok, message) => {
                all.entry(message).or_default().taken.push(operation);
            }
            (_, Outcome::Ok, messages) => {
                let messages = history.values().items(messages).ok_or_else(|| {
                    let found = operation.output();
                    wrong(
                        operation,
                        format!("a drain needs a list of messages, but the value is {found}"),
                    )
                })?;
                for message in messages {
                    all.entry(*message).or_default().taken.push(operation);
                }
            }
        }
    }
    for messages in all.values_mut() {
        crate::sort::by_key(&mut messages.attempted, |put| put.call());
        crate::sort::by_key(&mut messages.taken, |take| take.ret());
    }
    Ok(all)
}

/// How many messages may have been taken out by operations whose answer nobody has seen.
fn unseen(operations: &[Operation<'_>]) -> usize {
    let most = |operation: &Operation<'_>| match (operation.f(), operation.outcome()) {
        ("dequeue", Outcome::Info) => 1,
        ("drain", Outcome::Info) => usize::MAX,
        _ => 0,
    };
    operations.iter().map(most).fold(0, usize::saturating_add)
}

/// Whether a dequeue failed because there was nothing, as Jepsen's clients do; others fail for want of an answer.
fn says_empty(operation: &Operation<'_>) -> bool {
    // Whole phrases, because an empty reply or an exhausted pool says nothing about the queue.
    let phrases =
        ["empty", "exhausted", "emptyqueue", "queueempty", "queueisempty", "thequeueisempty"];
    operation.error().is_none_or(|error| {
        let letters: String = error.name().chars().filter(char::is_ascii_alphabetic).collect();
        phrases.iter().any(|phrase| phrase.eq_ignore_ascii_case(&letters))
    })
}

/// Whether somebody found the queue empty after the last message was put in. Where it is drained, or a dequeue has
/// failed for want of an answer, one that finds nothing does not count: what is left may be on its way back from a
/// client that did not confirm it.
fn was_emptied(operations: &[Operation<'_>]) -> bool {
    let is_unconfirmed = |it: &Operation<'_>| it.outcome() == Outcome::Fail && !says_empty(it);
    let comes_later = |it: &Operation<'_>| match it.f() {
        "drain" => true,
        f => f == "dequeue" && is_unconfirmed(it),
    };
    let may_return = operations.iter().any(comes_later);
    let puts = operations.iter().filter(|it| it.f() == "enqueue" && happened(it));
    let last = puts.map(|put| put.ret()).max();
    let is_after = |operation: &&Operation<'_>| last.is_none_or(|last| last < operation.call());
    let found_nothing = |operation: &Operation<'_>| match (operation.f(), operation.outcome()) {
        ("drain", outcome) => outcome == Outcome::Ok,
        _ if may_return => false,
        ("dequeue", Outcome::Fail) => says_empty(operation),
        ("dequeue", Outcome::Ok) => operation.output_id() == ValueId::NIL,
        _ => false,
    };
    operations.iter().filter(is_after).any(found_nothing)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{judged, properties, sentence};
    use crate::consistency::Finding;

    fn log(steps: &[&str]) -> String {
        let step = |step: &&str| match step.strip_prefix('+') {
            Some(message) => format!("0 :invoke :enqueue {message}\n0 :ok :enqueue {message}\n"),
            None if step.starts_with('[') => format!("1 :invoke :drain nil\n1 :ok :drain {step}\n"),
            None => format!("1 :invoke :dequeue nil\n1 :ok :dequeue {step}\n"),
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn what_went_in_comes_out_in_any_order() {
        let good = log(&["+1", "+2", "+3", "2", "[3 1]"]);
        let all = vec!["no-lost-messages", "no-messages-from-nowhere", "no-duplicates"];
        assert_eq!(judged("total-queue(once)", &good), (vec![], all));
        let lost = log(&["+1", "+2", "2", "nil"]);
        assert_eq!(judged("total-queue", &lost).0, ["no-lost-messages"]);
        let told = sentence("total-queue", "no-lost-messages", &lost);
        assert_eq!(told, "process 0 put in 1 (line 2), and nobody took it out");
    }

    #[test]
    fn what_may_still_be_inside_is_not_lost() {
        for still in [log(&["+1", "+2", "2"]), log(&["+1", "nil", "+2", "2"])] {
            let lost = &properties("total-queue", &still)[0];
            assert!(
                matches!(&lost.finding, Finding::Unknown { why } if why.contains("was emptied"))
            );
        }
        // Somebody drained the queue and got no answer.
        let tried = log(&["+1", "nil"]) + "2 :invoke :drain nil\n2 :info :drain nil\n";
        assert_eq!(judged("total-queue", &tried).0, [""; 0]);
    }

    #[test]
    fn a_dequeue_of_unknown_outcome_may_have_taken_one_message() {
        let unknown = "2 :invoke :dequeue nil\n2 :info :dequeue nil\n";
        let one = log(&["+1", "+2", "2"]) + unknown + &log(&["[]"]);
        let lost = &properties("total-queue", &one)[0];
        assert!(
            matches!(&lost.finding, Finding::Unknown { why } if why.contains("unknown outcome"))
        );
        let two = log(&["+1", "+2", "+3", "2"]) + unknown + &log(&["[]"]);
        let told = sentence("total-queue", "no-lost-messages", &two);
        assert!(told.contains("2 messages are missing"), "{told}");
    }

    #[test]
    fn a_dequeue_without_an_answer_does_not_show_an_empty_queue() {
        let failed = |error: &str, then: &[&str]| {
            let sent = log(&["+1", "+2", "2"]);
            let lines: String =
                sent + "2 :invoke :dequeue nil\n" + &format!("2 :fail :dequeue nil {error}\n");
            properties("total-queue", &(lines + &log(then))).remove(0).finding
        };
        assert!(matches!(failed(":exhausted", &[]), Finding::Violated(_)));
        assert!(matches!(failed(":timeout", &[]), Finding::Unknown { .. }));
        // The message may be on its way back while the next one finds nothing.
        assert!(matches!(failed(":timeout", &["nil"]), Finding::Unknown { .. }));
        assert!(matches!(failed(":timeout", &["nil", "[]"]), Finding::Violated(_)));
    }

    #[test]
    fn a_message_that_was_refused_never_comes_out() {
        let refused = "0 :invoke :enqueue 1\n0 :fail :enqueue 1\n";
        assert_eq!(judged("total-queue", &(refused.to_owned() + &log(&["[]"]))).0, [""; 0]);
        let taken = judged("total-queue", &(refused.to_owned() + &log(&["[1]"])));
        assert_eq!(taken.0, ["no-messages-from-nowhere"]);
    }

    #[test]
    fn messages_come_once_and_from_somewhere() {
        let twice = log(&["+1", "1", "1", "[]"]);
        assert_eq!(judged("total-queue(once)", &twice).0, ["no-duplicates"]);
        assert!(!properties("total-queue", &twice)[2].is_required);
        assert_eq!(judged("total-queue", &log(&["+1", "[1 7]"])).0, ["no-messages-from-nowhere"]);
        assert_eq!(judged("total-queue(once)", &log(&["+1", "+1", "1", "1", "[]"])).0, [""; 0]);
    }
}
