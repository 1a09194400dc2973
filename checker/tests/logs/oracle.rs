//! The definitions of `docs/collections.md` by brute force: tries every log, and replays the clients against it.
//!
//! The module comments in `src/collections/log/` complete those definitions.

use std::collections::BTreeMap;

use rashomon_checker::VerdictKind;

use crate::logs::simulation::{Action, End, KEYS, MESSAGES, OFFSETS, Operation, Record, Step};

pub(crate) fn verdict(operations: &[Operation]) -> VerdictKind {
    let keys: Vec<_> = (0..KEYS).map(|key| KeyOperations::new(operations, key)).collect();
    let is_wrong = |key: &KeyOperations<'_>| key.has_loss() || !key.search_logs(&mut Vec::new(), 0);
    if keys.iter().any(is_wrong) || !can_commit_in_some_order(operations) {
        VerdictKind::Violation
    } else if keys.iter().any(|key| key.unread().next().is_some()) {
        VerdictKind::Unknown
    } else {
        VerdictKind::Valid
    }
}

fn steps(operation: &Operation) -> &[Step] {
    if let Action::Txn(steps) = &operation.action { steps } else { &[] }
}

/// Returns the records of `key` that each poll or read of `operation` recorded.
fn polls(operation: &Operation, key: usize) -> Vec<&[Record]> {
    let polled = steps(operation).iter().filter_map(|step| match step {
        Step::Poll(records) => Some(&records[key][..]),
        Step::Send { .. } => None,
    });
    match (&operation.action, operation.end) {
        (Action::Read(of, records), End::Ok) if *of == key => vec![records],
        (_, End::Unfinished) => Vec::new(),
        _ => polled.collect(),
    }
}

/// Returns whether `reader` recorded a message that `sender` sent.
fn reads_from(reader: &Operation, sender: &Operation) -> bool {
    steps(sender).iter().any(|step| {
        let Step::Send { key, message, .. } = step else { return false };
        polls(reader, *key).concat().iter().any(|(_, it)| it == message)
    })
}

/// Returns whether the transactions have an order in which each reads only from earlier ones.
fn can_commit_in_some_order(operations: &[Operation]) -> bool {
    let mut rest = Vec::from_iter(operations);
    while let Some(next) =
        rest.iter().position(|it| !rest.iter().any(|other| reads_from(it, other)))
    {
        rest.remove(next);
    }
    rest.is_empty()
}

/// Returns whether the consumer of `poll` had been assigned other logs than `key`.
fn is_unassigned(operations: &[Operation], poll: &Operation, key: usize) -> bool {
    let earlier = operations
        .iter()
        .rev()
        .filter(|it| it.process == poll.process && it.end == End::Ok && it.call < poll.call);
    let mut assignments = earlier.filter_map(|it| match &it.action {
        Action::Assign(keys) | Action::Seek(keys) => Some(!keys.contains(&key)),
        Action::Resume(of, _) => Some(*of != key),
        Action::Subscribe => Some(false),
        Action::Txn(_) | Action::Read(..) => None,
    });
    assignments.next().unwrap_or(false)
}

struct Send<'a> {
    by: &'a Operation,
    /// The time from which the message is known to be stored.
    stored: Option<usize>,
    message: i64,
    offset: Option<i64>,
}

/// Position of a consumer in the log.
#[derive(Clone, Copy)]
enum ConsumerPosition {
    Unknown,
    /// The consumer was assigned this start offset. It may repeat earlier records.
    Start(i64),
    /// The consumer reads the first record next.
    Beginning,
    /// The consumer has read this offset. After an `assign` it may also return to the first record.
    After {
        offset: i64,
        may_rewind: bool,
    },
}

/// The operations on one key.
struct KeyOperations<'a> {
    key: usize,
    operations: &'a [Operation],
    /// The sends that did not fail, in the order of each process.
    sends: Vec<Send<'a>>,
    reads: Vec<(&'a Operation, Record)>,
}

impl<'a> KeyOperations<'a> {
    fn new(operations: &'a [Operation], key: usize) -> Self {
        let (mut sends, mut reads) = (Vec::new(), Vec::new());
        let successful = || operations.iter().filter(|it| it.end == End::Ok);
        for by in successful() {
            reads.extend(polls(by, key).concat().into_iter().map(|record| (by, record)));
        }
        for by in operations.iter().filter(|it| it.end != End::Fail) {
            let first_read = successful().filter(|it| reads_from(it, by)).map(|it| it.ret).min();
            let stored = if by.end == End::Ok { Some(by.ret) } else { first_read };
            for step in steps(by) {
                if let Step::Send { key: of, message, offset } = *step
                    && of == key
                {
                    let offset = offset.filter(|_| stored.is_some() && by.end != End::Unfinished);
                    sends.push(Send { by, stored, message, offset });
                }
            }
        }
        KeyOperations { key, operations, sends, reads }
    }

    fn send(&self, message: i64) -> Option<&Send<'a>> {
        self.sends.iter().find(|send| send.message == message)
    }

    fn was_read(&self, message: i64, before: usize) -> bool {
        self.reads.iter().any(|(by, (_, it))| *it == message && by.ret < before)
    }

    /// Returns whether an indeterminate poll overlaps the time from the send of `message` to
    /// `before`.
    fn may_have_been_polled(&self, message: i64, before: usize) -> bool {
        let Some(send) = self.send(message) else { return false };
        let ignores_assignment = |it: &Operation| {
            let strays = |key| {
                !polls(it, key).concat().is_empty() && is_unassigned(self.operations, it, key)
            };
            it.end == End::Ok && !steps(it).is_empty() && (0..KEYS).any(strays)
        };
        let trusts_assignments = !self.operations.iter().any(ignores_assignment);
        self.operations.iter().any(|it| {
            steps(it).iter().any(|step| matches!(step, Step::Poll(_)))
                && !(trusts_assignments && is_unassigned(self.operations, it, self.key))
                && it.call < before
                && (it.end == End::Unfinished || it.end == End::Info && it.ret > send.by.call)
        })
    }

    /// Returns the sends of committed transactions that were never read.
    fn unread(&self) -> impl Iterator<Item = &Send<'a>> {
        self.sends.iter().filter(|it| {
            it.stored.is_some()
                && !self.was_read(it.message, usize::MAX)
                && !self.is_in_a_timed_out_poll(it)
        })
    }

    fn is_in_a_timed_out_poll(&self, send: &Send<'_>) -> bool {
        let timed_out = self.operations.iter().filter(|it| it.end == End::Info);
        timed_out.flat_map(|it| polls(it, self.key)).flatten().any(|(_, it)| *it == send.message)
    }

    /// Returns the operations that read a message later in the log than that of `send`.
    fn later_reads(&self, send: &Send<'_>) -> Vec<&'a Operation> {
        let is_later = |(offset, message): Record| match send.offset {
            Some(own) => offset > own,
            None => self
                .send(message)
                .is_some_and(|other| send.stored.is_some_and(|at| other.by.call > at)),
        };
        self.reads.iter().filter(|(_, record)| is_later(*record)).map(|(by, _)| *by).collect()
    }

    /// Returns whether the consumer of `poll` has read on from the beginning of the log.
    fn is_from_beginning(&self, poll: &Operation) -> bool {
        let earlier =
            self.operations.iter().rev().filter(|it| {
                it.process == poll.process && it.end == End::Ok && it.call < poll.call
            });
        let mut moves = earlier.filter_map(|it| match &it.action {
            Action::Seek(keys) => Some(keys.contains(&self.key)),
            Action::Assign(keys) if keys.contains(&self.key) => None,
            Action::Txn(_) | Action::Read(..) => None,
            Action::Assign(_) | Action::Resume(..) | Action::Subscribe => Some(false),
        });
        !steps(poll).is_empty() && moves.next().unwrap_or(false)
    }

    fn has_loss(&self) -> bool {
        let is_passed = |send: &Send<'_>| {
            self.later_reads(send).iter().any(|by| {
                self.is_from_beginning(by) || !self.may_have_been_polled(send.message, by.ret)
            })
        };
        let is_incomplete = |whole: &Operation| match &whole.action {
            Action::Read(key, records) if *key == self.key && whole.end == End::Ok => {
                self.sends.iter().any(|Send { stored, message, .. }| {
                    let is_acknowledged = stored.is_some_and(|at| at < whole.call);
                    (is_acknowledged || self.was_read(*message, whole.call))
                        && records.iter().all(|(_, it)| it != message)
                })
            }
            _ => false,
        };
        self.unread().any(is_passed) || self.operations.iter().any(is_incomplete)
    }

    /// Returns whether `log` can be extended from `offset` so that it explains the operations.
    fn search_logs(&self, log: &mut Vec<Record>, offset: i64) -> bool {
        if offset == OFFSETS {
            return self.explains_sends(log)
                && self.explains_reads(log)
                && self.explains_uncommitted_polls(log);
        }
        self.search_logs(log, offset + 1)
            || (0..MESSAGES).any(|message| {
                if self.send(message).is_none() || log.iter().any(|(_, it)| *it == message) {
                    return false;
                }
                log.push((offset, message));
                let found = self.search_logs(log, offset + 1);
                log.pop();
                found
            })
    }

    fn explains_sends(&self, log: &[Record]) -> bool {
        let mut latest = BTreeMap::new();
        self.sends.iter().all(|Send { by, message, offset, .. }| {
            let place = log.iter().find(|(_, it)| it == message).map(|(at, _)| *at);
            (offset.is_none() || *offset == place)
                && !self.was_read(*message, by.call)
                && place.is_none_or(|at| latest.insert(by.process, at) < Some(at))
        })
    }

    fn explains_uncommitted_polls(&self, log: &[Record]) -> bool {
        self.operations.iter().filter(|it| it.end != End::Ok).all(|by| {
            let is_sent = |message| {
                by.end == End::Info || self.send(message).is_some_and(|it| it.by.call < by.ret)
            };
            polls(by, self.key).iter().all(|records| {
                let position = &mut ConsumerPosition::Unknown;
                records.iter().all(|it| is_sent(it.1) && advance_consumer(log, position, *it))
            })
        })
    }

    fn explains_reads(&self, log: &[Record]) -> bool {
        let mut consumers: BTreeMap<usize, (ConsumerPosition, bool)> = BTreeMap::new();
        // The highest offset that each consumer has polled since its last committed record.
        let mut uncommitted: BTreeMap<usize, Option<i64>> = BTreeMap::new();
        self.operations.iter().all(|by| {
            let furthest = uncommitted.entry(by.process).or_default();
            let (position, is_subscribed) =
                consumers.entry(by.process).or_insert((ConsumerPosition::Unknown, false));
            match &by.action {
                // A poll that does not commit may go back, but must not skip a record.
                _ if by.end != End::Ok => {
                    let mut last = match *position {
                        ConsumerPosition::After { offset, .. } => Some(offset).max(*furthest),
                        _ => None,
                    };
                    polls(by, self.key).iter().all(|records| {
                        let skipped = last.zip(records.first()).map(|(last, it)| last + 1..it.0);
                        last = records.last().map(|it| it.0).or(last);
                        *furthest = records.last().map(|it| it.0).max(*furthest);
                        *is_subscribed
                            || !skipped
                                .is_some_and(|range| log.iter().any(|it| range.contains(&it.0)))
                    })
                }
                Action::Read(key, records) => *key != self.key || log.starts_with(records),
                Action::Txn(steps) => steps.iter().all(|step| {
                    let Step::Poll(records) = step else { return true };
                    if *is_subscribed {
                        *position = ConsumerPosition::Unknown;
                    }
                    furthest.take_if(|_| !records[self.key].is_empty());
                    records[self.key].iter().all(|record| advance_consumer(log, position, *record))
                }),
                Action::Resume(key, start) if *key == self.key => {
                    (*position, *is_subscribed) = (ConsumerPosition::Start(*start), false);
                    log.iter().filter(|(at, _)| at < start).all(|(_, message)| {
                        self.was_read(*message, by.ret)
                            || self.may_have_been_polled(*message, by.ret)
                    })
                }
                Action::Seek(keys) if keys.contains(&self.key) => {
                    (*position, *is_subscribed) = (ConsumerPosition::Beginning, false);
                    true
                }
                Action::Assign(keys) if keys.contains(&self.key) && !*is_subscribed => {
                    if let ConsumerPosition::After { may_rewind, .. } = position {
                        *may_rewind = true;
                    }
                    true
                }
                action => {
                    *position = ConsumerPosition::Unknown;
                    *is_subscribed = matches!(action, Action::Subscribe);
                    true
                }
            }
        })
    }
}

/// Moves a consumer past `record`. Returns whether it could read that record next.
fn advance_consumer(log: &[Record], position: &mut ConsumerPosition, record: Record) -> bool {
    let next = |from: i64| log.iter().find(|(at, _)| *at >= from) == Some(&record);
    let is_legal = match *position {
        ConsumerPosition::Unknown => log.contains(&record),
        ConsumerPosition::Beginning => next(0),
        ConsumerPosition::Start(start) => next(start.min(record.0)),
        ConsumerPosition::After { offset, may_rewind } => next(offset + 1) || may_rewind && next(0),
    };
    *position = ConsumerPosition::After { offset: record.0, may_rewind: false };
    is_legal
}
