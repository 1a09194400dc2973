//! The log workload: `send` and `poll` on a log with offsets, as in Kafka, Redpanda and NATS
//! JetStream.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"send","value":"m1"}
//! {"process":0,"type":"ok","f":"send","value":[17,"m1"]}
//! {"process":1,"type":"invoke","f":"poll"}
//! {"process":1,"type":"ok","f":"poll","value":[[17,"m1"],[18,"m2"]]}
//! ```
//!
//! Topics and partitions are keys. The transactions of Jepsen's `kafka` workload are accepted too.
//! `docs/collections.md` lists the operations, and the glossary defines each property.
//!
//! Each key is a separate log, and the key `4` equals the key `"4"`. An operation without keys in
//! its value uses the event's key; an `assign` or `commit` then returns a single offset. If the
//! event's key `a` differs from a key `1` in the value, the log is `a/1`. A send may also return
//! `"17"`, or a map with `offset`, `seq` or `sequence`. Any other result, or one that repeats the
//! message, acknowledges it without an offset. `debug-topic-partitions` is ignored.
//!
//! The records that one process reads from one log in consecutive polls must be contiguous. After
//! an `assign` that returns an offset, a new sequence of reads starts at or before that offset. A
//! `read` of the whole log is checked separately, and does not move the consumer.
//!
//! A *later* message has a higher offset or, if the acknowledgement has no offset, was sent after
//! the acknowledgement. An indeterminate poll may have consumed a message if the poll had not ended
//! when the send was invoked, and was invoked before the first read of a later message completed.
//! `no-lost-messages` and `nothing-skipped` need the complete history; the other properties hold on
//! every prefix of a correct one.
//!
//! An indeterminate transaction has committed if a successful operation read one of its messages.
//!
//! A subscribed process may move between any two operations. It may also move between two polls of
//! one transaction, unless the history has a `:rebalance-log` and that transaction has none.
//!
//! Unlike in `jepsen.tests.kafka`, the order of a process's sends is checked across an `assign` that
//! omits the key.

mod cycles;
mod decode;
mod grouping;
mod indeterminate;
mod losses;

use rustc_hash::FxHashMap;

use super::{CollectionError, Property, PropertyTally, describe_operation, succeeded};
use crate::history::operation::{History, OpId, Operation};
use crate::history::value::Value;
use crate::model::budget::Budget;
use cycles::Dependencies;
use grouping::{Log, LogsByName, ReadRecord, ReadSequence, SentMessage, StartPosition};
use indeterminate::IndeterminatePolls;
use losses::{DeliveryStatus, LossDetector};

pub(super) const SEND_FUNCTIONS: &[&str] = &["send", "publish", "produce"];
pub(super) const POLL_FUNCTIONS: &[&str] = &["poll", "fetch", "consume"];

/// Returns whether the history consists of transactions of `send` and `poll` steps, as in Jepsen's
/// `kafka` workload. No other workload has such transactions.
pub(super) fn has_transactions(history: &History) -> bool {
    // Look only at the first transaction, to avoid decoding a long history of another workload.
    let is_relevant = |operation: &Operation<'_>| {
        matches!(operation.f(), "txn" | "send" | "poll")
            && operation.input().as_list().is_some_and(|steps| !steps.is_empty())
    };
    history
        .operations()
        .find(is_relevant)
        .is_some_and(|it| decode::transaction_steps(&it.input()).is_some())
}

pub(super) fn check(history: &History, budget: &Budget) -> Result<Vec<Property>, CollectionError> {
    let logs = LogsByName::new(history)?;
    let is_timed = history.operations().all(|operation| operation.call_time().is_some());
    let keyless_polls = IndeterminatePolls::new(&logs.indeterminate_polls, is_timed);
    let mut tallies = PropertyTallies {
        lost: PropertyTally::new("no-lost-messages", true),
        unread: 0,
        unexpected: PropertyTally::new("no-messages-from-nowhere", true),
        one_per_offset: PropertyTally::new("one-message-per-offset", true),
        duplicates: PropertyTally::new("no-duplicates", true),
        order: PropertyTally::new("in-order", true),
        skipped: PropertyTally::new("nothing-skipped", true),
        forgotten: PropertyTally::new("no-forgotten-commits", false),
    };
    let own_polls = logs
        .by_name
        .values()
        .map(|log| IndeterminatePolls::new(&log.indeterminate_polls, is_timed));
    let (own_polls, mut dependencies) = (Vec::from_iter(own_polls), Dependencies::default());
    for ((key, log), own_polls) in logs.by_name.iter().zip(&own_polls) {
        let key = Some(key).filter(|key| !key.is_nil());
        let indexed = LogIndex::new(key, log, [own_polls, &keyless_polls]);
        tallies.check_offsets_are_unique(&indexed);
        tallies.check_sent_before_read(&indexed);
        tallies.check_no_lost_messages(&indexed, budget);
        tallies.check_producer_order(&indexed);
        for sequence in log.sequences.iter().chain(&log.uncommitted_polls) {
            tallies.check_read_sequence(&indexed, sequence);
        }
        dependencies.add(&indexed);
        tallies.check_start_offsets(&indexed, budget);
    }
    let PropertyTallies {
        mut lost,
        unread,
        unexpected,
        one_per_offset,
        duplicates,
        order,
        skipped,
        forgotten,
    } = tallies;
    if let Some(why) = lost.unknown.as_mut().filter(|_| unread > 1) {
        *why += &format!("; {} more like this", unread - 1);
    }
    // Report causes before their effects: if two messages share an offset, one of them also looks
    // lost.
    let all = [unexpected, one_per_offset, duplicates, order, lost, skipped, forgotten];
    Ok(all.into_iter().chain(dependencies.check()).map(PropertyTally::into_property).collect())
}

/// The counts of checks and violations for each property, summed over all logs.
struct PropertyTallies {
    lost: PropertyTally,
    /// The number of acknowledged messages that were neither read nor shown to be lost.
    unread: u64,
    unexpected: PropertyTally,
    one_per_offset: PropertyTally,
    duplicates: PropertyTally,
    order: PropertyTally,
    skipped: PropertyTally,
    forgotten: PropertyTally,
}

/// One log, with indexes over its operations.
struct LogIndex<'a, 'h> {
    key: Option<&'a Value>,
    log: &'a Log<'h>,
    /// Each distinct (offset, message) pair, with a send or poll that reported the pair; sorted by
    /// offset.
    offsets: Vec<(i64, &'a Value, Operation<'h>)>,
    /// For each message, the earliest-completing read that returned it.
    first: FxHashMap<&'a Value, &'a ReadRecord<'h>>,
    /// For each message, the positions of its sends in [`Log::sent`]. A retried message has
    /// several.
    sends: FxHashMap<&'a Value, Vec<usize>>,
    indeterminate_polls: [&'a IndeterminatePolls; 2],
}

impl<'a, 'h> LogIndex<'a, 'h> {
    fn new(
        key: Option<&'a Value>,
        log: &'a Log<'h>,
        indeterminate_polls: [&'a IndeterminatePolls; 2],
    ) -> Self {
        let sent = log.sent.iter();
        let sent = sent.filter_map(|sent| Some((sent.offset?, &sent.message, sent.by)));
        let read = log.seen().map(|read| (read.offset, &read.message, read.by));
        let mut offsets: Vec<_> = sent.chain(read).collect();
        offsets.sort_by(|one, other| (one.0, one.1).cmp(&(other.0, other.1)));
        offsets.dedup_by(|one, other| (one.0, one.1) == (other.0, other.1));
        let mut first: FxHashMap<&Value, &ReadRecord<'_>> = FxHashMap::default();
        for read in log.reads() {
            let known = first.entry(&read.message).or_insert(read);
            if read.by.ret() < known.by.ret() {
                *known = read;
            }
        }
        let mut sends: FxHashMap<&Value, Vec<usize>> = FxHashMap::default();
        for (index, sent) in log.sent.iter().enumerate() {
            sends.entry(&sent.message).or_default().push(index);
        }
        LogIndex { key, log, offsets, first, sends, indeterminate_polls }
    }

    /// Returns the positions in [`Log::sent`] of the sends of `message`.
    fn send_indexes(&self, message: &Value) -> &[usize] {
        self.sends.get(message).map_or(&[], Vec::as_slice)
    }

    /// Returns the send of `message` that was invoked first, not counting failed ones.
    fn first_send(&self, message: &Value) -> Option<&'a SentMessage<'h>> {
        let sends = self.send_indexes(message).iter().map(|index| &self.log.sent[*index]);
        sends.min_by_key(|sent| sent.by.call())
    }

    /// Returns whether `message` may have been consumed by an indeterminate poll that was invoked
    /// before history position `before`.
    fn may_have_been_polled(&self, message: &Value, before: u32) -> bool {
        self.first_send(message).is_some_and(|sent| {
            self.indeterminate_polls.iter().any(|polls| polls.may_have_read(sent.by, before))
        })
    }
}

/// The description of a violation, and the operations that prove it.
type Counterexample = (String, Vec<OpId>);

/// Builds a violation message from two operations and their actions, joined by the text `between`.
fn describe_operation_pair(
    (one, first): (Operation<'_>, String),
    between: &str,
    (other, then): (Operation<'_>, String),
) -> Counterexample {
    let sentence =
        format!("{}{between}{}", describe_operation(one, &first), describe_operation(other, &then));
    (sentence, vec![one.id(), other.id()])
}

impl PropertyTallies {
    /// Checks that each offset holds only one message, and that no message appears at more offsets
    /// than the number of times it was sent.
    fn check_offsets_are_unique(&mut self, indexed: &LogIndex<'_, '_>) {
        for pair in indexed.offsets.windows(2) {
            let [(offset, one, by), (next, other, also)] = pair else { continue };
            self.one_per_offset.tested += 1;
            if offset == next {
                self.one_per_offset.record_violation(indexed.key, || {
                    let first = format!("saw {one} at offset {offset}");
                    describe_operation_pair(
                        (*by, first),
                        ", and ",
                        (*also, format!("saw {other} at the same offset")),
                    )
                });
            }
        }
        let mut places: FxHashMap<&Value, (i64, Operation<'_>, usize)> = FxHashMap::default();
        for (offset, message, by) in &indexed.offsets {
            self.duplicates.tested += 1;
            let (first, also, copies) = places.entry(message).or_insert((*offset, *by, 0));
            *copies += 1;
            if *copies > indexed.send_indexes(message).len().max(1) {
                self.duplicates.record_violation(indexed.key, || {
                    let one = format!("saw {message} at offset {first}");
                    describe_operation_pair(
                        (*also, one),
                        ", and ",
                        (*by, format!("saw the same message at offset {offset}")),
                    )
                });
            }
        }
    }

    /// Checks that each message was sent before it was read.
    fn check_sent_before_read(&mut self, indexed: &LogIndex<'_, '_>) {
        // Iterate over the reads rather than the hash map, so that the reported counterexample is
        // deterministic.
        let is_first = |read: &&ReadRecord<'_>| {
            !succeeded(&read.by)
                || indexed.first.get(&read.message).is_some_and(|it| std::ptr::eq(*it, *read))
        };
        for read in indexed.log.seen().filter(is_first) {
            self.unexpected.tested += 1;
            let (message, by) = (&read.message, read.by);
            let action = format!("read {message}");
            match (indexed.first_send(message), indexed.log.failed.get(message)) {
                (Some(sent), _) if sent.by.call() < by.ret() => {}
                (Some(sent), _) => self.unexpected.record_violation(indexed.key, || {
                    describe_operation_pair(
                        (by, action),
                        ", before ",
                        (sent.by, "sent it".to_owned()),
                    )
                }),
                (None, Some(failed)) => self.unexpected.record_violation(indexed.key, || {
                    describe_operation_pair(
                        (by, action),
                        ", but ",
                        (*failed, "failed to send it".to_owned()),
                    )
                }),
                (None, None) => self.unexpected.record_violation(indexed.key, || {
                    (describe_operation(by, &(action + ", which was never sent")), vec![by.id()])
                }),
            }
        }
    }

    /// Checks that each acknowledged message was delivered.
    fn check_no_lost_messages(&mut self, indexed: &LogIndex<'_, '_>, budget: &Budget) {
        let losses = LossDetector::new(indexed);
        let full_reads = indexed
            .log
            .sequences
            .iter()
            .filter(|sequence| matches!(sequence.start, StartPosition::FullRead(_)))
            .count();
        for sent in &indexed.log.sent {
            if !self.lost.charge_work(full_reads, budget) {
                self.unread = 0;
                return;
            }
            match losses.delivery_status(sent) {
                DeliveryStatus::Delivered => self.lost.tested += 1,
                DeliveryStatus::Lost(proof) => self.lost.record_violation(indexed.key, || proof),
                DeliveryStatus::MaybeNotSent => {}
                DeliveryStatus::Unread => {
                    self.record_unread(indexed, sent, "no consumer read that far");
                }
                DeliveryStatus::MaybeConsumed => {
                    let why = "it was never read, unless by a poll with an unknown result; end the test with a read from the beginning";
                    self.record_unread(indexed, sent, why);
                }
            }
        }
    }

    /// Leaves `no-lost-messages` undecided, because of the message of `sent`.
    fn record_unread(&mut self, indexed: &LogIndex<'_, '_>, sent: &SentMessage<'_>, why: &str) {
        self.unread += 1;
        self.lost.unknown.get_or_insert_with(|| {
            let key = indexed.key.map(|key| format!("key {}: ", crate::history::key_name(key)));
            let sent = describe_operation(sent.by, &sent.describe_send());
            format!("{}{sent}, but {why}", key.unwrap_or_default())
        });
    }

    /// Checks that the offsets of each process's messages follow the order of its sends.
    fn check_producer_order(&mut self, indexed: &LogIndex<'_, '_>) {
        let mut latest: FxHashMap<u64, (i64, usize)> = FxHashMap::default();
        for (offset, message, _) in &indexed.offsets {
            // A message that was sent several times cannot be attributed to one send.
            let &[index] = indexed.send_indexes(message) else { continue };
            let by = indexed.log.sent[index].by;
            let below = latest.insert(by.process(), (*offset, index));
            let Some((lower, other)) = below else { continue };
            self.order.tested += 1;
            if index < other && lower < *offset {
                let SentMessage { by: then, message: later, .. } = &indexed.log.sent[other];
                self.order.record_violation(indexed.key, || {
                    let first =
                        describe_operation(by, &format!("sent {message} at offset {offset}"));
                    let place = then.return_place().unwrap_or(then.call_place());
                    let sentence = format!("{first}, and then {later} at offset {lower} ({place})");
                    (sentence, vec![by.id(), then.id()])
                });
            }
        }
    }

    /// Checks that the records which a consumer read in sequence have increasing offsets and skip
    /// no message.
    fn check_read_sequence(&mut self, indexed: &LogIndex<'_, '_>, sequence: &ReadSequence<'_>) {
        let start = match sequence.start {
            StartPosition::Unknown => None,
            StartPosition::At(offset, by) => {
                Some((offset.saturating_sub(1), by, format!("was assigned start offset {offset}")))
            }
            StartPosition::After(offset, by) => Some((offset, by, format!("read offset {offset}"))),
            StartPosition::Beginning(by) => {
                Some((i64::MIN, by, "moved to the beginning".to_owned()))
            }
            StartPosition::FullRead(by) => Some((i64::MIN, by, "read the whole log".to_owned())),
        };
        if let (Some((last, by, action)), Some(first)) = (start, sequence.read.first()) {
            self.check_no_skipped_message(indexed, (last, by), first, || {
                describe_operation(by, &action) + ", but its first record was at offset"
            });
        }
        for pair in sequence.read.windows(2) {
            let [before, after] = pair else { continue };
            self.order.tested += 1;
            let first = || {
                describe_operation(before.by, &format!("read offset {}", before.offset))
                    + " and then offset"
            };
            if after.offset > before.offset {
                self.check_no_skipped_message(indexed, (before.offset, before.by), after, first);
                continue;
            }
            // Two different messages at one offset violate `one-message-per-offset`, so do not also
            // report them as out of order.
            if after.offset == before.offset && after.message != before.message {
                continue;
            }
            // Not every history records Jepsen's `:seek-to-beginning?` flag, so any `assign` may
            // have rewound the consumer to the start of the log.
            if after.follows_assign && after.offset == indexed.offsets[0].0 {
                continue;
            }
            self.order.record_violation(indexed.key, || {
                let then = format!("{} ({})", after.offset, after.by.call_place());
                (format!("{} {then}", first()), vec![before.by.id(), after.by.id()])
            });
        }
    }

    /// Checks that a consumer skipped no known message between the offset `last` and `next`, the
    /// next record that it read.
    fn check_no_skipped_message(
        &mut self,
        indexed: &LogIndex<'_, '_>,
        (last, by): (i64, Operation<'_>),
        next: &ReadRecord<'_>,
        first: impl FnOnce() -> String,
    ) {
        self.skipped.tested += 1;
        let between = indexed.offsets.partition_point(|(offset, ..)| *offset <= last);
        let between = indexed.offsets.get(between).filter(|(offset, ..)| *offset < next.offset);
        if let Some((offset, message, _)) = between {
            self.skipped.record_violation(indexed.key, || {
                let then = format!("{}, skipping {message} at offset {offset}", next.offset);
                (format!("{} {then}", first()), vec![by.id(), next.by.id()])
            });
        }
    }

    /// Checks each start offset that an `assign` gave a consumer. It must not skip a message that
    /// no consumer has read, and must not be lower than an offset committed earlier.
    fn check_start_offsets(&mut self, indexed: &LogIndex<'_, '_>, budget: &Budget) {
        for sequence in &indexed.log.sequences {
            let StartPosition::At(start, by) = sequence.start else { continue };
            let below = indexed.offsets.partition_point(|(offset, ..)| *offset < start);
            if !self.skipped.charge_work(below + indexed.log.commits.len(), budget) {
                self.forgotten.unknown.clone_from(&self.skipped.unknown);
                return;
            }
            self.skipped.tested += 1;
            let is_unread = |message: &Value| {
                indexed.first.get(message).is_none_or(|it| it.by.ret() > by.ret())
                    && !indexed.may_have_been_polled(message, by.ret())
            };
            let mut below = indexed.offsets[..below].iter();
            if let Some((offset, message, known)) = below.find(|(_, it, _)| is_unread(it)) {
                self.skipped.record_violation(indexed.key, || {
                    let action = format!(
                        "was assigned start offset {start}, skipping {message} at offset {offset}"
                    );
                    (
                        describe_operation(by, &action) + ", which no consumer had read",
                        vec![known.id(), by.id()],
                    )
                });
            }
            let before = indexed.log.commits.iter().filter(|(_, commit)| commit.ret() < by.call());
            let Some((offset, commit)) = before.max_by_key(|(offset, _)| *offset) else { continue };
            self.forgotten.tested += 1;
            if start < *offset {
                self.forgotten.record_violation(indexed.key, || {
                    let then = (by, format!("was then assigned start offset {start}"));
                    describe_operation_pair(
                        (*commit, format!("committed offset {offset}")),
                        ", but ",
                        then,
                    )
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{violated_and_held, violation_message};

    /// Builds a history. `5=a` sends `a` and gets offset 5; `a` sends it without an offset; `[…]`
    /// is a poll by process 1, and `(…)` a poll by process 2.
    fn history_text(steps: &[&str]) -> String {
        let step = |step: &&str| match (step.split_once('='), &step[..1]) {
            (Some((offset, message)), _) => {
                format!("0 :invoke :send :{message}\n0 :ok :send [{offset} :{message}]\n")
            }
            (None, "[") => format!("1 :invoke :poll nil\n1 :ok :poll {step}\n"),
            (None, "(") => format!("2 :invoke :poll nil\n2 :ok :poll {step}\n"),
            _ => format!("0 :invoke :send :{step}\n0 :ok :send :{step}\n"),
        };
        steps.iter().map(step).collect()
    }

    fn violated_properties(steps: &[&str]) -> Vec<&'static str> {
        violated_and_held("log", &history_text(steps)).0
    }

    #[test]
    fn valid_log_satisfies_all_properties() {
        let good = history_text(&[
            "1=a",
            "2=b",
            "[[1 :a]]",
            "5=c",
            "[[2 :b] [5 :c]]",
            "([1 :a] [2 :b] [5 :c])",
        ]);
        let (violated, held) = violated_and_held("log", &good);
        assert_eq!((violated, held.len()), (vec![], 6));
    }

    #[test]
    fn skipped_acknowledged_message_is_lost() {
        let steps = ["1=a", "2=b", "3=c", "[[1 :a]]", "([3 :c])"];
        assert_eq!(violated_properties(&steps), ["no-lost-messages"]);
        assert_eq!(
            violation_message("log", "no-lost-messages", &history_text(&steps)),
            "process 0 sent \"b\" at offset 2 (line 4), but it was never read, although process 2 \
             read the later offset 3 (line 10)"
        );
        // A message beyond the last offset read may still be delivered.
        assert_eq!(violated_properties(&["1=a", "2=b", "[[1 :a]]"]), [""; 0]);
        // If sends return no offsets, the messages are ordered by the real-time order of their
        // sends.
        assert_eq!(
            violated_properties(&["a", "b", "c", "[[1 :a]]", "([3 :c])"]),
            ["no-lost-messages"]
        );
        assert_eq!(violated_properties(&["a", "b", "[[1 :a]]"]), [""; 0]);
    }

    #[test]
    fn consumer_must_read_in_order_without_gaps() {
        let sent = ["1=a", "2=b", "3=c"];
        let polls = |polls: &[&str]| violated_properties(&[&sent[..], polls].concat());
        assert_eq!(polls(&["[[1 :a] [2 :b]]", "[[1 :a] [2 :b] [3 :c]]"]), ["in-order"]);
        assert_eq!(polls(&["[[1 :a] [3 :c]]", "([2 :b])"]), ["nothing-skipped"]);
        let moved = history_text(&sent)
            + &history_text(&["[[3 :c]]"])
            + "1 :invoke :assign [0]\n1 :ok :assign [0]\n";
        assert_eq!(
            violated_and_held("log", &(moved + &history_text(&["[[1 :a] [2 :b]]"]))).0,
            [""; 0]
        );
    }

    #[test]
    fn offsets_and_messages_map_one_to_one() {
        assert_eq!(
            violated_properties(&["1=a", "2=b", "[[1 :b]]"]),
            ["one-message-per-offset", "no-duplicates"]
        );
        assert_eq!(violated_properties(&["1=a", "[[1 :a] [2 :a]]"]), ["no-duplicates"]);
        assert_eq!(violated_properties(&["1=a", "[[1 :a] [2 :x]]"]), ["no-messages-from-nowhere"]);
    }

    #[test]
    fn failed_or_future_send_must_not_be_read() {
        let failed = "0 :invoke :send :a\n0 :fail :send :a\n".to_owned();
        assert_eq!(
            violation_message(
                "log",
                "no-messages-from-nowhere",
                &(failed + &history_text(&["[[1 :a]]"]))
            ),
            "process 1 read \"a\" (line 4), but process 0 failed to send it (line 2)"
        );
        assert_eq!(violated_properties(&["[[1 :a]]", "1=a"]), ["no-messages-from-nowhere"]);
        // An indeterminate send may or may not be in the log.
        let with_indeterminate_send = |polls: &[&str]| {
            "7 :invoke :send :b\n7 :info :send :b\n".to_owned() + &history_text(polls)
        };
        for polls in [["1=a", "[[1 :a]]"], ["1=a", "[[1 :a] [2 :b]]"]] {
            assert_eq!(violated_and_held("log", &with_indeterminate_send(&polls)).0, [""; 0]);
        }
    }

    #[test]
    fn offsets_must_follow_producer_order() {
        assert_eq!(violated_properties(&["2=a", "1=b"]), ["in-order"]);
        assert_eq!(
            violation_message("log", "in-order", &history_text(&["2=a", "1=b"])),
            "process 0 sent \"a\" at offset 2 (line 2), and then \"b\" at offset 1 (line 4)"
        );
    }

    #[test]
    fn full_read_must_contain_all_acknowledged_messages() {
        let whole = |messages: &str| format!("9 :invoke :read nil\n9 :ok :read {messages}\n");
        let sent = history_text(&["1=a", "2=b"]);
        assert_eq!(
            violated_and_held("log", &(sent.clone() + &whole("[[1 :a] [2 :b]]"))).0,
            [""; 0]
        );
        assert_eq!(
            violation_message("log", "no-lost-messages", &(sent.clone() + &whole("[[1 :a]]"))),
            "process 0 sent \"b\" at offset 2 (line 4), but it was never read, although process 9 \
             read the whole log (line 6)"
        );
        assert_eq!(
            violation_message("log", "nothing-skipped", &(sent + &whole("[[2 :b]]"))),
            "process 9 read the whole log (line 6), but its first record was at offset 2, \
             skipping \"a\" at offset 1"
        );
    }

    /// As in Maelstrom, a consumer must not skip unprocessed messages, but may process one twice.
    #[test]
    fn start_offset_is_checked_against_commits_and_reads() {
        let begin = |start: i64| {
            let sent = [1, 2, 3].map(|message| {
                format!("0 :invoke :send [[:send 7 {message}]]\n0 :ok :send [[:send 7 [{message} {message}]]]\n")
            });
            sent.concat()
                + "1 :invoke :poll nil\n1 :ok :poll {7 [[1 1] [2 2]]}\n1 :invoke :commit nil\n1 :ok :commit {7 2}\n"
                + &format!("2 :invoke :assign [7]\n2 :ok :assign {{7 {start}}}\n")
        };
        assert_eq!([2, 3].map(|start| violated_and_held("log", &begin(start)).0), [[""; 0]; 2]);
        assert_eq!(violated_and_held("log", &begin(1)).0, ["no-forgotten-commits"]);
        assert_eq!(violated_and_held("log", &begin(4)).0, ["nothing-skipped"]);
        assert_eq!(
            violation_message("log", "nothing-skipped", &begin(4)),
            "key 7: process 2 was assigned start offset 4, skipping 3 at offset 3 (line 12), \
             which no consumer had read"
        );
        assert_eq!(
            violation_message("log", "no-forgotten-commits", &begin(1)),
            "key 7: process 1 committed offset 2 (line 10), but process 2 was then assigned start \
             offset 1 (line 12)"
        );
    }

    /// Uses the format of Jepsen's `kafka` workload, with a partition as the key.
    #[test]
    fn kafka_transactions_of_sends_and_polls_are_checked() {
        let log = "0 :invoke :txn [[:send 7 1] [:send 7 2]]\n0 :ok :txn [[:send 7 [0 1]] [:send 7 [1 2]]]\n\
                   0 :invoke :send [[:send 7 3]]\n0 :ok :send [[:send 7 [2 3]]]\n\
                   1 :invoke :poll [[:poll]]\n1 :ok :poll [[:poll {7 [[0 1] [2 3]]}]]\n";
        assert_eq!(violated_and_held("log", log).0, ["no-lost-messages", "nothing-skipped"]);
        let message = violation_message("log", "nothing-skipped", log);
        assert!(
            message.starts_with("key 7: process 1 read offset 0 (line 6) and then offset 2"),
            "{message}"
        );
    }
}
