//! Counts anomalies by brute force, straight from their definitions.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::operation::functions::field;
use rashomon_harness::internal::operation::transaction::steps;
use rashomon_harness::internal::workload::transactions::bank::ACCOUNTS;

use crate::comparison::anomalies::kind::AnomalyKind;
use crate::comparison::anomalies::kind::AnomalyKind::*;

type Counts = BTreeMap<AnomalyKind, u64>;

/// Returns the count of each kind that occurs in `history`.
pub(super) fn count(model: &str, history: &History) -> Counts {
    let is_relevant = |operation: &Operation<'_>| {
        operation.outcome() != Outcome::Fail || ["fetch", "poll", "assign"].contains(&operation.f())
    };
    let all = history.operations().filter(is_relevant);
    let oracle = Oracle { all: all.collect() };
    let counts = match model {
        "cas-register" | "rw-register" => oracle.objects(false),
        "grow-only-set" | "kv" | "list-append" => oracle.objects(true),
        "counter" | "bank(total=0, negative)" => oracle.sums(),
        "total-queue" => oracle.queue(),
        "log" => oracle.logs(),
        "watch" => oracle.watches(),
        "lease-ttl" => oracle.leases(),
        "unique-ids" => {
            let ids = BTreeSet::from_iter(oracle.ok().map(Operation::output));
            vec![(DuplicateId, oracle.ok().count() - ids.len())]
        }
        _ => panic!("add the model {model} to the oracle"),
    };
    let occurring = counts.into_iter().filter(|(_, count)| *count > 0);
    occurring.map(|(kind, count)| (kind, count as u64)).collect()
}

fn is_before(one: Operation<'_>, other: Operation<'_>) -> bool {
    one.ret() < other.call()
}

fn is_before_in_session(one: Operation<'_>, other: Operation<'_>) -> bool {
    is_before(one, other) && one.process() == other.process()
}

fn items(value: &Value) -> Vec<Value> {
    value.as_list().unwrap_or_default().to_vec()
}

fn key_of(operation: Operation<'_>) -> Value {
    operation.key().unwrap_or_default()
}

/// Returns the values that `operation` writes to `key`.
fn writes(operation: Operation<'_>, key: &Value) -> Vec<Value> {
    let input = operation.input();
    match operation.f() {
        "txn" => {
            let own = steps(&input).filter(|step| step.key == *key && !step.is_read());
            own.map(|step| step.value).collect()
        }
        "transfer" => {
            let amount = field(&input, "amount").unwrap().as_int().unwrap();
            let sides = [("from", -amount), ("to", amount)].into_iter();
            let own = sides.filter(|(role, _)| field(&input, role) == Some(key));
            own.map(|(_, change)| Value::Int(change)).collect()
        }
        _ if key_of(operation) != *key => Vec::new(),
        "read" | "get" => Vec::new(),
        "cas" if operation.output() == Value::Bool(false) => Vec::new(),
        "cas" => vec![items(&input)[1].clone()],
        _ => vec![input],
    }
}

/// Returns the keys that a successful operation read from the store, with their values.
fn reads(operation: Operation<'_>) -> BTreeMap<Value, Value> {
    let all = Vec::from_iter(steps(&operation.output()));
    match operation.f() {
        "read" | "get" => BTreeMap::from([(key_of(operation), operation.output())]),
        "txn" => {
            let firsts = all.iter().map(|step| all.iter().find(|first| first.key == step.key));
            let reads = firsts.flatten().filter(|step| step.is_read());
            reads.map(|step| (step.key.clone(), step.value.clone())).collect()
        }
        _ => BTreeMap::new(),
    }
}

/// Returns the keys and values on which a successful operation based its writes.
fn replaced(operation: Operation<'_>) -> BTreeMap<Value, Value> {
    if operation.f() == "cas" && operation.output() != Value::Bool(false) {
        return BTreeMap::from([(key_of(operation), items(&operation.input())[0].clone())]);
    }
    reads(operation).into_iter().filter(|(key, _)| !writes(operation, key).is_empty()).collect()
}

/// Returns the numbers of missed, duplicate and reordered messages in a consumer's stream.
fn stream_anomalies(
    received: &[(i64, Value)],
    known: &BTreeSet<(i64, Value)>,
    is_covered: impl Fn(i64) -> bool,
) -> [usize; 3] {
    let missed =
        known.iter().filter(|message| is_covered(message.0) && !received.contains(message));
    let is_repeated = |index: &usize| received[..*index].contains(&received[*index]);
    let is_late = |index: &usize| received[..*index].iter().any(|one| one.0 > received[*index].0);
    let (repeated, new): (Vec<usize>, Vec<usize>) = (0..received.len()).partition(is_repeated);
    [missed.count(), repeated.len(), new.into_iter().filter(is_late).count()]
}

fn stream_totals(streams: &[[usize; 3]]) -> Vec<(AnomalyKind, usize)> {
    let kinds = [MissedMessage, DuplicateMessage, ReorderedMessage].into_iter().enumerate();
    kinds.map(|(index, kind)| (kind, streams.iter().map(|counts| counts[index]).sum())).collect()
}

/// Returns the offsets and messages of the log `key` that a successful operation shows.
fn records(operation: Operation<'_>, key: &Value) -> Vec<(i64, Value)> {
    let output = operation.output();
    let pairs = match (operation.f(), &output) {
        ("poll", Value::Map(logs)) => {
            logs.iter().filter(|(log, _)| log == key).flat_map(|(_, pairs)| items(pairs)).collect()
        }
        _ if key_of(operation) != *key => Vec::new(),
        ("send", _) => vec![output.clone()],
        _ => items(&output),
    };
    pairs.iter().map(|pair| (items(pair)[0].as_int().unwrap(), items(pair)[1].clone())).collect()
}

fn is_of_client(read: Operation<'_>) -> bool {
    read.process() < FINAL_READERS
}

struct Oracle<'a> {
    /// The operations that did not fail, and those of a log's consumers.
    all: Vec<Operation<'a>>,
}

impl<'a> Oracle<'a> {
    fn ok(&self) -> impl Iterator<Item = Operation<'a>> {
        self.all.iter().copied().filter(|operation| operation.outcome() == Outcome::Ok)
    }

    fn ok_named(&self, f: &'static str) -> impl Iterator<Item = Operation<'a>> {
        self.ok().filter(move |operation| operation.f() == f)
    }

    fn count(&self, is_anomaly: impl Fn(Operation<'a>) -> bool) -> usize {
        self.ok().filter(|operation| is_anomaly(*operation)).count()
    }

    /// Counts the operations that conflict with one that was invoked earlier.
    fn count_pairs(&self, conflict: impl Fn(Operation<'a>, Operation<'a>) -> bool) -> usize {
        self.count(|later| self.ok().any(|one| one.id() < later.id() && conflict(one, later)))
    }

    fn writers(&self, key: &Value, value: &Value) -> Vec<Operation<'a>> {
        self.all.iter().copied().filter(|write| writes(*write, key).contains(value)).collect()
    }

    /// Returns whether `read` certainly saw `key` without the effect of `write`.
    fn misses(&self, read: Operation<'a>, write: Operation<'a>, key: &Value, grows: bool) -> bool {
        let (Some(value), written) = (reads(read).remove(key), writes(write, key)) else {
            return false;
        };
        if grows || written.is_empty() {
            return written.iter().any(|element| !items(&value).contains(element));
        }
        let mut sources = self.writers(key, &value);
        sources.retain(|source| !is_before(read, *source));
        (value.is_nil() || !sources.is_empty())
            && sources.iter().all(|source| is_before(*source, write))
    }

    fn objects(&self, grows: bool) -> Vec<(AnomalyKind, usize)> {
        let misses = |read: Operation<'a>, write: Operation<'a>| {
            reads(read).keys().any(|key| self.misses(read, write, key, grows))
        };
        let is_older = |read: Operation<'a>, earlier: Operation<'a>| {
            reads(earlier).iter().any(|(key, seen)| match reads(read).get(key) {
                Some(value) if grows => items(seen).iter().any(|item| !items(value).contains(item)),
                Some(_) if !seen.is_nil() => self
                    .writers(key, seen)
                    .iter()
                    .any(|write| self.misses(read, *write, key, false)),
                _ => false,
            })
        };
        let finals = Vec::from_iter(self.ok().filter(|read| read.process() >= FINAL_READERS));
        let is_lost = |write: Operation<'a>| {
            finals.iter().flat_map(|read| reads(*read).into_keys()).any(|key| {
                let mut of_key = finals.iter().filter(|read| reads(**read).contains_key(&key));
                of_key.all(|read| self.misses(*read, write, &key, grows))
            })
        };
        let replace_the_same = |one: Operation<'a>, other: Operation<'a>| {
            replaced(one).iter().any(|(key, value)| replaced(other).get(key) == Some(value))
        };
        let overwrites = |writer: Operation<'a>, reader: Operation<'a>| {
            replaced(writer).iter().any(|(key, value)| {
                reads(reader).get(key) == Some(value) && writes(reader, key).is_empty()
            })
        };
        let sees_more = |one: Operation<'a>, other: Operation<'a>| {
            let is_unseen = |key| reads(other).get(&key).is_some_and(Value::is_nil);
            reads(one).into_iter().any(|(key, value)| !value.is_nil() && is_unseen(key))
        };
        vec![
            (
                StaleRead,
                self.count_pairs(|one, read| {
                    is_of_client(read) && is_before(one, read) && misses(read, one)
                }),
            ),
            (
                MissedOwnWrite,
                self.count_pairs(|one, read| is_before_in_session(one, read) && misses(read, one)),
            ),
            (
                BackwardRead,
                self.count_pairs(|one, read| {
                    is_of_client(read) && is_before_in_session(one, read) && is_older(read, one)
                }),
            ),
            (LostWrite, self.count(is_lost)),
            (LostUpdate, self.count_pairs(replace_the_same)),
            (WriteSkew, self.count_pairs(|one, two| overwrites(one, two) && overwrites(two, one))),
            (LongFork, self.count_pairs(|one, two| sees_more(one, two) && sees_more(two, one))),
        ]
    }

    fn sums(&self) -> Vec<(AnomalyKind, usize)> {
        let is_bank = self.all.iter().any(|operation| operation.f() == "transfer");
        let totals = |read: Operation<'a>| -> Vec<(Value, i64)> {
            let output = read.output();
            let balance = |name| field(&output, name).and_then(Value::as_int).unwrap_or(0);
            match read.f() {
                "read" if is_bank => ACCOUNTS.map(|name| (name.into(), balance(name))).into(),
                "read" => vec![(key_of(read), output.as_int().unwrap())],
                _ => Vec::new(),
            }
        };
        // Tries every subset of the updates that includes the required ones.
        let is_explained =
            |read: Operation<'a>,
             (key, total): &(Value, i64),
             is_required: fn(Operation<'_>, Operation<'_>) -> bool| {
                let mut sums = BTreeSet::from([0]);
                for &update in self.all.iter().filter(|update| !is_before(read, **update)) {
                    for amount in writes(update, key) {
                        let with =
                            Vec::from_iter(sums.iter().map(|sum| sum + amount.as_int().unwrap()));
                        sums.retain(|_| !is_required(update, read));
                        sums.extend(with);
                    }
                }
                sums.first() <= Some(total) && Some(total) <= sums.last()
            };
        let is_possible =
            |read: Operation<'a>, total: &(Value, i64)| is_explained(read, total, |_, _| false);
        let count_missing = |is_required: fn(Operation<'_>, Operation<'_>) -> bool| {
            self.count(|read| {
                let is_missing =
                    |total| is_possible(read, total) && !is_explained(read, total, is_required);
                is_of_client(read) && totals(read).iter().any(is_missing)
            })
        };
        let wrong = self.count(|read| {
            let sum: i64 = totals(read).iter().map(|(_, total)| total).sum();
            is_bank && sum != 0 || totals(read).iter().any(|total| !is_possible(read, total))
        });
        vec![
            (StaleRead, count_missing(is_before)),
            (MissedOwnWrite, count_missing(is_before_in_session)),
            (WrongTotal, wrong),
        ]
    }

    fn queue(&self) -> Vec<(AnomalyKind, usize)> {
        let mut delivered = Vec::from_iter(self.ok_named("dequeue").map(Operation::output));
        delivered.extend(self.ok_named("drain").flat_map(|drain| items(&drain.output())));
        delivered.retain(|message| !message.is_nil());
        let missing = self.ok_named("enqueue").filter(|send| !delivered.contains(&send.input()));
        let dequeues = self.all.iter().filter(|operation| operation.f() == "dequeue");
        let unsure = dequeues.count() - self.ok_named("dequeue").count();
        vec![
            (LostMessage, missing.count().saturating_sub(unsure)),
            (DuplicateMessage, delivered.len() - BTreeSet::from_iter(&delivered).len()),
        ]
    }

    fn logs(&self) -> Vec<(AnomalyKind, usize)> {
        let (mut streams, mut lost) = (Vec::new(), 0);
        for key in BTreeSet::from_iter(self.all.iter().filter_map(|operation| operation.key())) {
            let known = BTreeSet::from_iter(self.ok().flat_map(|one| records(one, &key)));
            let offsets =
                BTreeSet::from_iter(known.iter().map(|(offset, _)| (*offset, Value::Nil)));
            let messages = BTreeSet::from_iter(known.iter().map(|(_, message)| message));
            streams.push([0, known.len() - messages.len(), 0]);
            let kept = Vec::from_iter(self.ok_named("read").flat_map(|read| records(read, &key)));
            let sent = self.ok_named("send").flat_map(|send| records(send, &key));
            lost += sent.filter(|(_, sent)| kept.iter().all(|(_, kept)| kept != sent)).count();
            for process in BTreeSet::from_iter(self.all.iter().map(|one| one.process())) {
                let mut own = self.all.clone();
                own.retain(|one| one.process() == process && !["send", "read"].contains(&one.f()));
                for polls in own.split(|one| one.f() == "assign" || one.outcome() != Outcome::Ok) {
                    let records = polls.iter().flat_map(|poll| records(*poll, &key));
                    let received = Vec::from_iter(records.map(|(offset, _)| (offset, Value::Nil)));
                    let is_covered = |offset| {
                        received.iter().any(|one| one.0 <= offset)
                            && received.iter().any(|one| one.0 >= offset)
                    };
                    streams.push(stream_anomalies(&received, &offsets, is_covered));
                }
            }
        }
        [stream_totals(&streams), vec![(LostMessage, lost)]].concat()
    }

    fn watches(&self) -> Vec<(AnomalyKind, usize)> {
        let values_of = |watch: Operation<'a>, name: &str| -> Vec<Value> {
            items(&watch.output()).iter().filter_map(|one| field(one, name).cloned()).collect()
        };
        let changes = |watch: Operation<'a>| -> Vec<(i64, Value)> {
            let events = values_of(watch, "events").into_iter().flat_map(|list| items(&list));
            let events = events.map(|event| items(&event));
            events.map(|event| (event[0].as_int().unwrap(), event[1].clone())).collect()
        };
        let mut known = BTreeSet::from_iter(self.ok_named("watch").flat_map(changes));
        for put in self.ok_named("put") {
            known.insert((items(&put.output())[0].as_int().unwrap(), key_of(put)));
        }
        let anomalies = |watch: Operation<'a>| {
            let received = changes(watch);
            let mut progress =
                Vec::from_iter(values_of(watch, "revision").iter().map(Value::as_int));
            progress.retain(|revision| *revision > Some(0));
            let is_covered = |revision: i64| {
                let has_begun = match watch.input().as_int() {
                    Some(start @ 1..) => start <= revision,
                    _ => {
                        received.iter().any(|one| one.0 <= revision)
                            || progress.iter().any(|sent| *sent < Some(revision))
                    }
                };
                let is_passed = received.iter().any(|one| one.0 >= revision)
                    || progress.iter().any(|sent| *sent >= Some(revision));
                has_begun && is_passed
            };
            stream_anomalies(&received, &known, is_covered)
        };
        stream_totals(&Vec::from_iter(self.ok_named("watch").map(anomalies)))
    }

    fn leases(&self) -> Vec<(AnomalyKind, usize)> {
        let (mut lost, mut revived) = (BTreeSet::new(), BTreeSet::new());
        let found = |read: Operation<'_>, is_alive: bool| read.output() == Value::Bool(is_alive);
        for later in self.ok() {
            let of_lease = || self.all.iter().copied().filter(|one| one.key() == later.key());
            let may_be_revoked =
                of_lease().any(|one| one.f() == "revoke" && !is_before(later, one));
            for one in of_lease().filter(|one| is_before(*one, later)) {
                // Only a grant or a renewal has a number as its argument.
                let is_in_term = one.input().as_int().is_some_and(|term_ms| {
                    later.return_time()
                        < Some(one.call_time().unwrap() + term_ms as u64 * 1_000_000)
                });
                if found(later, false) && is_in_term && !may_be_revoked {
                    lost.insert(later.key());
                }
                let was_granted = of_lease().any(|old| old.f() == "grant" && is_before(old, one));
                let has_ended = was_granted && (one.f() == "revoke" || found(one, false));
                if has_ended && (later.f() == "renew" || found(later, true)) {
                    revived.insert(later.key());
                }
            }
        }
        vec![(LostLease, lost.len()), (RevivedLease, revived.len())]
    }
}
