//! Independently verifies that the transaction order which the checker found (the witness) really
//! satisfies its isolation level.
//!
//! The verifier replays the transactions, or checks each read against the definition of the level.
//! It shares no code with the algorithms that find the order.

use std::collections::{BinaryHeap, HashMap, HashSet};

use crate::history::{Outcome, Value};
use crate::transactions::input::history::{MicroOp, OpKind};
use crate::transactions::versions::predicate_reads::KeyRead;
use crate::transactions::{History, Isolation, Level, Order, Transaction, Witness};

/// A transaction whose results or position contradict the order that is being verified.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("transaction {transaction} (line {line}): {what}")]
#[doc(hidden)]
pub struct Contradiction {
    /// The index of the transaction in the history.
    pub transaction: usize,
    /// The line of the transaction.
    pub line: u32,
    /// A description of the problem.
    pub what: &'static str,
}

/// Verifies that the transaction order in `witness` proves that `history` satisfies the witness's
/// isolation level. For causal consistency and weaker levels, this takes time quadratic in the size
/// of the history.
///
/// # Errors
///
/// Returns the first [`Contradiction`] found.
#[doc(hidden)]
pub fn verify(history: &History, witness: &Witness) -> Result<(), Contradiction> {
    let verifier = WitnessVerifier::new(history, witness)?;
    verifier.check_ordering_constraints()?;
    verifier.check_key_reads_have_sources()?;
    if witness.level.isolation >= Isolation::PrefixConsistency {
        verifier.replay_transactions()
    } else {
        verifier.check_read_visibility()
    }
}

struct WitnessVerifier<'a> {
    history: &'a History,
    initial: Vec<(&'a Value, Value)>,
    txns: Vec<Transaction<'a>>,
    /// The operations of each transaction. A [`KeyRead`] appears as a read with an unknown result.
    ops: Vec<Vec<MicroOp>>,
    level: Level,
    order: &'a [u32],
    /// For each transaction, the position of its snapshot in the order being verified, or `None` if
    /// it did not take effect. `end` holds the position of its commit.
    begin: Vec<Option<usize>>,
    end: Vec<usize>,
}

impl<'a> WitnessVerifier<'a> {
    fn new(history: &'a History, witness: &'a Witness) -> Result<Self, Contradiction> {
        let txns: Vec<_> = history.transactions().collect();
        let mut begin = vec![None; txns.len()];
        let mut end = vec![0; txns.len()];
        for (position, txn) in witness.order.iter().enumerate() {
            begin[*txn as usize].get_or_insert(position);
            end[*txn as usize] = position;
        }
        // Without a replay, the elements of a list must identify their writers.
        let is_replayed = witness.level.isolation >= Isolation::PrefixConsistency;
        let repeated = history.repeated_elements.iter().filter(|_| !is_replayed);
        let unidentified: HashSet<u32> = repeated.map(|element| element.key).collect();
        let operations = |txn: &Transaction<'_>| {
            let mut operations = txn.operations();
            for (decoded, op) in operations.iter_mut().zip(history.ops_of(txn.index() as u32)) {
                let is_ambiguous = op.kind == OpKind::ReadKey || unidentified.contains(&op.key);
                if is_ambiguous && let MicroOp::Read(_, result) = decoded {
                    *result = None;
                }
            }
            operations
        };
        let ops = txns.iter().map(operations).collect();
        let initial = history.initial_state().collect();
        let verifier = WitnessVerifier {
            history,
            initial,
            ops,
            level: witness.level,
            order: &witness.order,
            begin,
            end,
            txns,
        };
        for txn in &verifier.txns {
            match (txn.outcome(), verifier.begin[txn.index()]) {
                (Outcome::Ok, None) => {
                    return Err(verifier.contradiction(
                        txn.index(),
                        "the transaction committed, but is missing from the order",
                    ));
                }
                (Outcome::Fail, Some(_)) => {
                    return Err(verifier.contradiction(
                        txn.index(),
                        "the transaction aborted, but appears in the order",
                    ));
                }
                _ => {}
            }
        }
        Ok(verifier)
    }

    fn contradiction(&self, transaction: usize, what: &'static str) -> Contradiction {
        Contradiction { transaction, line: self.txns[transaction].line(), what }
    }

    /// Returns whether session order or real-time order requires `one` to be visible to `other`.
    fn must_be_visible_to(&self, one: usize, other: usize) -> bool {
        let (one, other) = (self.txns[one], self.txns[other]);
        let in_session =
            one.ret().is_some() && one.session() == other.session() && one.call() < other.call();
        let in_time = one.ret().is_some_and(|ret| ret < other.call());
        match self.level.order {
            Order::Free => false,
            Order::Session => in_session,
            Order::RealTime => in_session || in_time,
        }
    }

    fn check_ordering_constraints(&self) -> Result<(), Contradiction> {
        let mut last_of_session: HashMap<u32, u32> = HashMap::new();
        let mut last_call = 0;
        let mut versions: HashMap<&Value, i64> = HashMap::new();
        for (position, txn) in self.order.iter().enumerate() {
            let (index, txn) = (*txn as usize, self.txns[*txn as usize]);
            if self.begin[index] == Some(position) {
                last_call = last_call.max(txn.call());
            }
            if self.end[index] != position {
                continue;
            }
            for op in &self.ops[index] {
                let MicroOp::Write(key, value) = op else { continue };
                let Some(version) = self.history.reported_version(key, value) else { continue };
                if versions.insert(key, version).is_some_and(|last| last > version) {
                    return Err(self.contradiction(
                        index,
                        "the transaction's write is ordered after a write with a higher version \
                         number",
                    ));
                }
            }
            let is_late = txn.ret().is_some_and(|ret| ret < last_call);
            if self.level.order == Order::RealTime && is_late {
                return Err(self.contradiction(
                    index,
                    "the order violates real time: the transaction completed before another was \
                     invoked, but is ordered after it",
                ));
            }
            let last = last_of_session.entry(txn.session()).or_default();
            let is_late = txn.ret().is_some() && *last > txn.call();
            *last = txn.call().max(*last);
            if self.level.order != Order::Free && is_late {
                return Err(self.contradiction(
                    index,
                    "the transaction is ordered after a later transaction of the same session",
                ));
            }
        }
        Ok(())
    }

    /// Returns whether [`replay_transactions`](Self::replay_transactions) checks `read`.
    fn is_replayed(&self, read: &KeyRead) -> bool {
        match self.level.isolation {
            Isolation::RepeatableRead => read.predicate.is_none(),
            isolation => isolation >= Isolation::PrefixConsistency,
        }
    }

    /// Checks that the initial state or an earlier write explains each [`KeyRead`] that is not
    /// replayed.
    fn check_key_reads_have_sources(&self) -> Result<(), Contradiction> {
        let history = self.history;
        if self.level.isolation == Isolation::ReadUncommitted {
            return Ok(());
        }
        for read in history.key_reads.iter().filter(|read| !self.is_replayed(read)) {
            let reader = read.txn as usize;
            let earlier = history.written.of_key(read.key).iter().filter(|write| {
                let writer = write.txn as usize;
                self.begin[writer].is_some() && self.end[writer] <= self.end[reader]
            });
            let written = earlier.map(|write| history.data.value(write.datum));
            let mut values = std::iter::once(history.initial(read.key)).chain(written);
            if !values.any(|value| read.is_explained_by(history, &value)) {
                return Err(self.contradiction(reader, "no earlier write explains a read"));
            }
        }
        Ok(())
    }

    /// Replays the transactions. Each reads from its snapshot plus its own writes.
    fn replay_transactions(&self) -> Result<(), Contradiction> {
        let mut state: HashMap<&Value, Value> = self.initial.iter().cloned().collect();
        let mut changed: HashMap<&Value, usize> = HashMap::new();
        for (position, txn) in self.order.iter().enumerate() {
            let txn = *txn as usize;
            let ops = &self.ops[txn];
            if self.begin[txn] == Some(position) {
                let mut own: HashMap<&Value, Value> = HashMap::new();
                for (op, stored) in ops.iter().zip(self.history.ops_of(txn as u32)) {
                    let key = match op {
                        MicroOp::Read(key, _)
                        | MicroOp::Write(key, _)
                        | MicroOp::Append(key, _) => key,
                    };
                    let value = own
                        .entry(key)
                        .or_insert_with(|| state.get(key).cloned().unwrap_or_default());
                    let differs = match op {
                        MicroOp::Read(_, Some(read)) => !is_same_state(read, value),
                        _ if stored.kind == OpKind::ReadKey => {
                            let read = &self.history.key_reads[stored.datum as usize];
                            self.is_replayed(read) && !read.is_explained_by(self.history, value)
                        }
                        _ => false,
                    };
                    if differs {
                        return Err(self.contradiction(
                            txn,
                            "the transaction read a value that differs from its snapshot",
                        ));
                    }
                    apply_write(op, value);
                }
            }
            if self.end[txn] == position {
                for op in ops {
                    let (MicroOp::Write(key, _) | MicroOp::Append(key, _)) = op else { continue };
                    let snapshot = self.begin[txn].unwrap_or(position);
                    let is_concurrent =
                        changed.get(key).is_some_and(|at| *at > snapshot && *at < position);
                    if self.level.isolation != Isolation::PrefixConsistency && is_concurrent {
                        return Err(
                            self.contradiction(txn, "a concurrent transaction wrote the same key")
                        );
                    }
                    changed.insert(key, position);
                    apply_write(op, state.entry(key).or_default());
                }
            }
        }
        Ok(())
    }

    /// Checks that no read misses a write that the isolation level makes visible to it. Used for
    /// causal consistency and weaker levels.
    fn check_read_visibility(&self) -> Result<(), Contradiction> {
        let is_dirty = self.level.isolation == Isolation::ReadUncommitted;
        let mut writer: HashMap<(&Value, &Value), usize> = HashMap::new();
        let mut longest: HashMap<&Value, &[Value]> = HashMap::new();
        for (txn, ops) in self.ops.iter().enumerate().filter(|(txn, _)| self.begin[*txn].is_some())
        {
            for op in ops {
                match op {
                    MicroOp::Write(key, value) | MicroOp::Append(key, value) => {
                        writer.insert((key, value), txn);
                    }
                    MicroOp::Read(key, Some(Value::List(read))) => {
                        let known = longest.entry(key).or_default();
                        if read.len() > known.len() {
                            *known = read;
                        }
                    }
                    MicroOp::Read(..) => {}
                }
            }
        }
        if is_dirty {
            return Ok(());
        }
        for (key, list) in longest {
            let mut last = 0;
            for element in list {
                let Some(txn) = writer.get(&(key, element)) else { continue };
                if self.end[*txn] < last {
                    return Err(self.contradiction(
                        *txn,
                        "the transaction is ordered before another one, but a list shows their \
                         appends in the opposite order",
                    ));
                }
                last = self.end[*txn];
            }
        }
        let sources = |key: &Value, read: &Value| -> Vec<usize> {
            let elements = read.as_list().unwrap_or(std::slice::from_ref(read));
            elements.iter().filter_map(|element| writer.get(&(key, element)).copied()).collect()
        };
        for txn in (0..self.ops.len()).filter(|txn| self.begin[*txn].is_some()) {
            let mut visible: HashSet<usize> = HashSet::new();
            if self.level.isolation != Isolation::ReadCommitted {
                self.collect_visible_transactions(txn, &mut visible, &sources);
            }
            let mut own = HashSet::new();
            for op in &self.ops[txn] {
                let (key, read) = match op {
                    MicroOp::Read(key, Some(read)) => (key, read),
                    MicroOp::Read(_, None) => continue,
                    MicroOp::Write(key, _) | MicroOp::Append(key, _) => {
                        own.insert(key);
                        continue;
                    }
                };
                let from = sources(key, read);
                if from.iter().any(|from| *from != txn && self.end[*from] > self.end[txn]) {
                    return Err(self.contradiction(
                        txn,
                        "the transaction read a value whose writer is ordered later",
                    ));
                }
                let last = from.iter().copied().rfind(|from| *from != txn);
                let writes_key = |other: &usize| {
                    *other != txn && Some(*other) != last && self.ops[*other].iter().any(|op| {
                        matches!(op, MicroOp::Write(other, _) | MicroOp::Append(other, _) if other == key)
                    })
                };
                let is_newer =
                    |other: &usize| last.is_none_or(|last| self.end[*other] > self.end[last]);
                let is_own = own.contains(key) && read.as_list().is_none();
                if !is_own && visible.iter().any(|other| writes_key(other) && is_newer(other)) {
                    return Err(self.contradiction(
                        txn,
                        "the transaction's read missed a write that it was required to see",
                    ));
                }
                visible.extend(from);
            }
        }
        Ok(())
    }

    /// Adds to `visible` the transactions that `txn` reads from or must follow. For causal
    /// consistency, adds their transitive predecessors too.
    fn collect_visible_transactions(
        &self,
        txn: usize,
        visible: &mut HashSet<usize>,
        sources: &impl Fn(&Value, &Value) -> Vec<usize>,
    ) {
        // Scanning all transactions for the predecessors of each visible one would be slow. A
        // predecessor of a transaction also precedes the later transactions of the same session, so
        // visit the latest one first: about one scan per session is then enough.
        let mut scanned: HashMap<u32, u32> = HashMap::new();
        let mut pending = BinaryHeap::from([(self.end[txn], txn)]);
        while let Some((_, next)) = pending.pop() {
            let (session, call) = (self.txns[next].session(), self.txns[next].call());
            let is_covered = scanned.get(&session).is_some_and(|latest| *latest >= call);
            if !is_covered {
                scanned.insert(session, call);
            }
            let reads = self.ops[next].iter().filter_map(|op| match op {
                MicroOp::Read(key, Some(read)) => Some(sources(key, read)),
                _ => None,
            });
            let before = (0..if is_covered { 0 } else { self.ops.len() }).filter(|other| {
                self.begin[*other].is_some() && self.must_be_visible_to(*other, next)
            });
            for seen in reads.flatten().chain(before) {
                if seen != txn && visible.insert(seen) && self.level.isolation == Isolation::Causal
                {
                    pending.push((self.end[seen], seen));
                }
            }
        }
    }
}

fn apply_write(op: &MicroOp, value: &mut Value) {
    match op {
        MicroOp::Write(_, written) => *value = written.clone(),
        MicroOp::Append(_, element) => {
            let before = value.as_list().unwrap_or_default();
            *value = Value::list(before.iter().chain([element]).cloned());
        }
        MicroOp::Read(..) => {}
    }
}

/// Compares two values, treating `nil` and the empty list as the same initial state.
fn is_same_state(one: &Value, other: &Value) -> bool {
    let is_initial = |value: &Value| value.is_nil() || value.as_list().is_some_and(<[_]>::is_empty);
    one == other || is_initial(one) && is_initial(other)
}
