//! Brute-force definitions of the isolation levels, for small histories only.
//!
//! For prefix consistency and stronger levels, the oracle executes the transactions in every order.
//! For weaker levels, it applies the axioms directly.

use std::collections::HashMap;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::transactions::input::history::{History, MicroOp};
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::verdict::Level;

type Ops = Vec<MicroOp>;

#[derive(Clone)]
struct Txn {
    ops: Ops,
    outcome: Outcome,
    session: u32,
    call: u32,
    ret: Option<u32>,
}

/// Returns whether `history` satisfies `level`.
pub(crate) fn satisfies(history: &History, level: Level) -> bool {
    satisfies_as(history, level, DataKind::Plain)
}

/// Like [`satisfies`], but treats lists as sets: element order is ignored, and additions do not
/// conflict. Supports prefix consistency and stronger levels.
pub(crate) fn satisfies_as_sets(history: &History, level: Level) -> bool {
    satisfies_as(history, level, DataKind::Sets)
}

/// Like [`satisfies`], but treats register values as increasing versions. Supports prefix
/// consistency and stronger levels.
pub(crate) fn satisfies_in_order(history: &History, level: Level) -> bool {
    satisfies_as(history, level, DataKind::Versions)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DataKind {
    Plain,
    Sets,
    Versions,
}

/// Like [`satisfies`], but an element may be appended to a list several times. Tries every order of
/// the appends of each element, and matches them with its occurrences in each read.
pub(crate) fn satisfies_with_repeated_elements(history: &History, level: Level) -> bool {
    let txns = transactions_of(history);
    if level.isolation >= Isolation::PrefixConsistency {
        return level_holds(&txns, level, DataKind::Plain);
    }
    let mut appends = Vec::new();
    for (txn, record) in txns.iter().enumerate() {
        for (position, op) in record.ops.iter().enumerate() {
            if matches!(op, MicroOp::Append(..)) {
                appends.push(Append { op, txn, position });
            }
        }
    }
    holds_for_some_matching(&txns, level, &mut appends, 0)
}

/// An append, with its transaction and its position in that.
struct Append<'a> {
    op: &'a MicroOp,
    txn: usize,
    position: usize,
}

/// Returns whether `level` holds for some permutation of the equal `appends` after the first `fixed`.
fn holds_for_some_matching(
    txns: &[Txn],
    level: Level,
    appends: &mut [Append<'_>],
    fixed: usize,
) -> bool {
    if fixed == appends.len() {
        return level_holds(&with_unique_elements(txns, appends), level, DataKind::Plain);
    }
    (fixed..appends.len()).any(|next| {
        if appends[next].op != appends[fixed].op {
            return false;
        }
        appends.swap(fixed, next);
        let holds = holds_for_some_matching(txns, level, appends, fixed + 1);
        appends.swap(fixed, next);
        holds
    })
}

/// Replaces each element by an index into `appends`. A read ends with the reader's own appends, and
/// has the others in the order of `appends`. An element that is left over becomes -1.
fn with_unique_elements(txns: &[Txn], appends: &[Append<'_>]) -> Vec<Txn> {
    let mut unique = txns.to_vec();
    for (txn, record) in unique.iter_mut().enumerate() {
        // The indexes of the transaction's appends so far.
        let mut own = Vec::new();
        for (position, op) in record.ops.iter_mut().enumerate() {
            match op {
                MicroOp::Append(_, element) => {
                    let is_same =
                        |append: &Append<'_>| (append.txn, append.position) == (txn, position);
                    let index = appends.iter().position(is_same).unwrap();
                    *element = Value::Int(index as i64);
                    own.push(index);
                }
                MicroOp::Read(list, Some(Value::List(read))) => {
                    let own = own.iter().filter(|index| key(appends[**index].op) == &*list);
                    let own = Vec::from_iter(own.copied());
                    let mut unused =
                        Vec::from_iter((0..appends.len()).filter(|index| !own.contains(index)));
                    let mut matched = Vec::new();
                    for (place, element) in read.iter().enumerate() {
                        let append = MicroOp::Append(list.clone(), element.clone());
                        let fits = |index: &usize| *appends[*index].op == append;
                        let index = match (place + own.len()).checked_sub(read.len()) {
                            Some(place) => Some(own[place]).filter(fits),
                            None => unused.iter().position(fits).map(|at| unused.remove(at)),
                        };
                        matched.push(Value::Int(index.map_or(-1, |index| index as i64)));
                    }
                    *op = MicroOp::Read(list.clone(), Some(Value::list(matched)));
                }
                MicroOp::Read(..) | MicroOp::Write(..) => {}
            }
        }
    }
    unique
}

fn satisfies_as(history: &History, level: Level, kind: DataKind) -> bool {
    level_holds(&transactions_of(history), level, kind)
}

fn transactions_of(history: &History) -> Vec<Txn> {
    history
        .transactions()
        .map(|txn| Txn {
            ops: txn.operations(),
            outcome: txn.outcome(),
            session: txn.session(),
            call: txn.call(),
            ret: txn.ret(),
        })
        .collect()
}

fn level_holds(txns: &[Txn], level: Level, kind: DataKind) -> bool {
    if level.isolation >= Isolation::PrefixConsistency {
        let indeterminate: Vec<usize> =
            (0..txns.len()).filter(|txn| txns[*txn].outcome == Outcome::Info).collect();
        // Any subset of the indeterminate transactions may have taken effect.
        (0..1u32 << indeterminate.len()).any(|effective| {
            let took_effect = |txn: usize| match txns[txn].outcome {
                Outcome::Ok => true,
                Outcome::Fail => false,
                Outcome::Info => indeterminate
                    .iter()
                    .position(|other| *other == txn)
                    .is_some_and(|bit| effective >> bit & 1 == 1),
            };
            let chosen: Vec<usize> = (0..txns.len()).filter(|txn| took_effect(*txn)).collect();
            let mut run = ExecutionSearch::new(txns, &chosen, level, kind);
            run.has_valid_order()
        })
    } else {
        WeakLevelOracle { txns, level }.holds()
    }
}

fn precedes(one: &Txn, other: &Txn, order: Order) -> bool {
    let in_session = one.ret.is_some() && one.session == other.session && one.call < other.call;
    let in_time = one.ret.is_some_and(|ret| ret < other.call);
    match order {
        Order::Free => false,
        Order::Session => in_session,
        Order::RealTime => in_session || in_time,
    }
}

fn key(op: &MicroOp) -> &Value {
    match op {
        MicroOp::Read(key, _) | MicroOp::Write(key, _) | MicroOp::Append(key, _) => key,
    }
}

/// Normalises the empty list to nil, since both represent the initial state.
fn normalise(value: &Value) -> Value {
    if value.as_list().is_some_and(<[_]>::is_empty) { Value::Nil } else { value.clone() }
}

fn apply_micro_op(op: &MicroOp, state: &mut Value) {
    match op {
        MicroOp::Write(_, value) => *state = value.clone(),
        MicroOp::Append(_, element) => {
            let mut list = state.as_list().unwrap_or_default().to_vec();
            list.push(element.clone());
            *state = Value::list(list);
        }
        MicroOp::Read(..) => {}
    }
}

/// State of a backtracking search over the begin and commit events of the transactions.
struct ExecutionSearch<'a> {
    txns: &'a [Txn],
    chosen: &'a [usize],
    level: Level,
    kind: DataKind,
    /// Stage of each transaction: 0 (not begun), 1 (begun) or 2 (committed).
    stage: Vec<u8>,
    state: HashMap<&'a Value, Value>,
}

impl<'a> ExecutionSearch<'a> {
    fn new(txns: &'a [Txn], chosen: &'a [usize], level: Level, kind: DataKind) -> Self {
        ExecutionSearch {
            txns,
            chosen,
            level,
            kind,
            stage: vec![0; txns.len()],
            state: HashMap::new(),
        }
    }

    fn has_valid_order(&mut self) -> bool {
        if self.chosen.iter().all(|txn| self.stage[*txn] == 2) {
            return true;
        }
        self.chosen.iter().any(|txn| match self.stage[*txn] {
            0 => self.begin(*txn),
            1 => self.commit(*txn),
            _ => false,
        })
    }

    fn begin(&mut self, txn: usize) -> bool {
        let (txns, level) = (self.txns, self.level);
        let is_late = |other: &usize| {
            self.stage[*other] != 2 && precedes(&txns[*other], &txns[txn], level.order)
        };
        if self.chosen.iter().any(is_late) || !self.reads_match(txn) {
            return false;
        }
        let writes = |txn: usize, wanted: &Value| {
            txns[txn].ops.iter().any(|op| !matches!(op, MicroOp::Read(..)) && key(op) == wanted)
        };
        let is_in_conflict = |other: &usize| {
            let both = txns[txn].ops.iter().filter(|op| !matches!(op, MicroOp::Read(..)));
            self.stage[*other] == 1 && both.map(key).any(|key| writes(*other, key))
        };
        let allows_conflicts =
            self.kind == DataKind::Sets || level.isolation == Isolation::PrefixConsistency;
        if !allows_conflicts && self.chosen.iter().any(is_in_conflict) {
            return false;
        }
        self.stage[txn] = 1;
        let is_atomic = level.isolation >= Isolation::RepeatableRead;
        let found = if is_atomic { self.commit(txn) } else { self.has_valid_order() };
        self.stage[txn] = 0;
        found
    }

    fn reads_match(&self, txn: usize) -> bool {
        let mut own: HashMap<&Value, Value> = HashMap::new();
        self.txns[txn].ops.iter().all(|op| {
            let state = own
                .entry(key(op))
                .or_insert_with(|| self.state.get(key(op)).cloned().unwrap_or_default());
            apply_micro_op(op, state);
            match op {
                MicroOp::Read(_, Some(read)) if self.kind == DataKind::Sets => {
                    let sorted = |value: &Value| {
                        let mut items = value.as_list().unwrap_or_default().to_vec();
                        items.sort_by_key(Value::as_int);
                        items.dedup();
                        items
                    };
                    sorted(read) == sorted(state)
                }
                MicroOp::Read(_, Some(read)) => normalise(read) == *state,
                _ => true,
            }
        })
    }

    fn commit(&mut self, txn: usize) -> bool {
        let before = self.state.clone();
        let txns = self.txns;
        let goes_back = |op: &MicroOp| match op {
            MicroOp::Write(key, value) => {
                before.get(key).is_some_and(|current| current.as_int() > value.as_int())
            }
            _ => false,
        };
        if self.kind == DataKind::Versions && txns[txn].ops.iter().any(goes_back) {
            return false;
        }
        for op in &txns[txn].ops {
            if !matches!(op, MicroOp::Read(..)) {
                apply_micro_op(op, self.state.entry(key(op)).or_default());
            }
        }
        self.stage[txn] = 2;
        let found = self.has_valid_order();
        self.stage[txn] = 1;
        self.state = before;
        found
    }
}

/// Oracle for the levels that are defined by ordering constraints.
struct WeakLevelOracle<'a> {
    txns: &'a [Txn],
    level: Level,
}

impl WeakLevelOracle<'_> {
    fn holds(&self) -> bool {
        let is_dirty = self.level.isolation == Isolation::ReadUncommitted;
        let committed = |txn: &usize| self.txns[*txn].outcome == Outcome::Ok;
        if !(0..self.txns.len()).filter(committed).all(|txn| self.has_valid_reads(txn, is_dirty)) {
            return false;
        }
        let mut effective: Vec<bool> = (0..self.txns.len()).map(|txn| committed(&txn)).collect();
        if !is_dirty {
            for reader in (0..self.txns.len()).filter(committed) {
                for op in &self.txns[reader].ops {
                    for writer in self.sources(op) {
                        effective[writer] = true;
                    }
                }
            }
        }
        let mut before = vec![vec![false; self.txns.len()]; self.txns.len()];
        for one in (0..self.txns.len()).filter(|txn| effective[*txn]) {
            for other in (0..self.txns.len()).filter(|txn| effective[*txn]) {
                before[one][other] |=
                    one != other && precedes(&self.txns[one], &self.txns[other], self.level.order);
            }
        }
        if !self.add_list_orders(&effective, &mut before) {
            return false;
        }
        if !is_dirty {
            for reader in (0..self.txns.len()).filter(committed) {
                if !self.apply_axiom(reader, &effective, &mut before) {
                    return false;
                }
            }
        }
        close_transitively(&mut before);
        (0..self.txns.len()).all(|txn| !before[txn][txn])
    }

    /// Returns the writers of all values that the read `op` returned.
    fn sources(&self, op: &MicroOp) -> Vec<usize> {
        let MicroOp::Read(key, Some(read)) = op else { return Vec::new() };
        let observed = read.as_list().unwrap_or(std::slice::from_ref(read));
        observed.iter().filter_map(|value| self.writer(key, value)).collect()
    }

    fn writer(&self, wanted: &Value, value: &Value) -> Option<usize> {
        let writes = |txn: &usize| {
            self.txns[*txn].ops.iter().any(|op| match op {
                MicroOp::Write(key, written) | MicroOp::Append(key, written) => {
                    key == wanted && written == value
                }
                MicroOp::Read(..) => false,
            })
        };
        (0..self.txns.len()).find(writes)
    }

    fn written(&self, txn: usize, wanted: &Value) -> Vec<&Value> {
        let written = self.txns[txn].ops.iter().filter_map(|op| match op {
            MicroOp::Write(key, value) | MicroOp::Append(key, value) if key == wanted => {
                Some(value)
            }
            _ => None,
        });
        written.collect()
    }

    /// Returns whether the reads of `txn` return only written values and include its own latest
    /// writes. Unless `is_dirty`, they must also avoid aborted and intermediate writes.
    fn has_valid_reads(&self, txn: usize, is_dirty: bool) -> bool {
        let ops = &self.txns[txn].ops;
        ops.iter().enumerate().all(|(position, op)| {
            let MicroOp::Read(key, Some(read)) = op else { return true };
            let before: Vec<&Value> = ops[..position]
                .iter()
                .filter_map(|op| match op {
                    MicroOp::Write(other, value) | MicroOp::Append(other, value)
                        if other == key =>
                    {
                        Some(value)
                    }
                    _ => None,
                })
                .collect();
            let is_list = read.as_list().is_some();
            let observed = match (read.as_list(), read.is_nil()) {
                (Some(list), _) => list.to_vec(),
                (None, true) => Vec::new(),
                (None, false) => vec![read.clone()],
            };
            if !is_list && !before.is_empty() {
                return observed.last() == before.last().copied();
            }
            if !observed.iter().collect::<Vec<_>>().ends_with(&before) {
                return false;
            }
            let others = &observed[..observed.len() - before.len()];
            let is_repeated =
                |value: &Value| observed.iter().filter(|other| *other == value).count() > 1;
            let is_known =
                |value: &Value| self.writer(key, value).is_some_and(|writer| writer != txn);
            if !others.iter().all(|value| is_known(value) && !is_repeated(value)) {
                return false;
            }
            let Some(last) = others.last().filter(|_| !is_dirty) else { return true };
            let writer = self.writer(key, last).unwrap_or(txn);
            let has_failed = |value: &Value| {
                self.writer(key, value)
                    .is_some_and(|writer| self.txns[writer].outcome == Outcome::Fail)
            };
            self.written(writer, key).last() == Some(&last) && !others.iter().any(has_failed)
        })
    }

    /// Adds the write order that list reads reveal to `before`. Returns `false` if they contradict
    /// each other.
    fn add_list_orders(&self, effective: &[bool], before: &mut [Vec<bool>]) -> bool {
        let is_dirty = self.level.isolation == Isolation::ReadUncommitted;
        let mut longest: HashMap<&Value, Vec<Value>> = HashMap::new();
        let mut divergent: Vec<&Value> = Vec::new();
        for txn in self.txns.iter().filter(|txn| txn.outcome == Outcome::Ok) {
            for (position, op) in txn.ops.iter().enumerate() {
                let MicroOp::Read(key, Some(Value::List(read))) = op else { continue };
                let own = txn.ops[..position]
                    .iter()
                    .filter(|op| matches!(op, MicroOp::Append(other, _) if other == key));
                let read = &read[..read.len() - own.count()];
                let known = longest.entry(key).or_default();
                let common = known.len().min(read.len());
                if known[..common] != read[..common] {
                    divergent.push(key);
                } else if read.len() > known.len() {
                    *known = read.to_vec();
                }
            }
        }
        if !divergent.is_empty() && !is_dirty {
            return false;
        }
        for (key, list) in longest.into_iter().filter(|(key, _)| !divergent.contains(key)) {
            let writers = list.iter().filter_map(|value| Some((self.writer(key, value)?, value)));
            let observed: Vec<(usize, &Value)> =
                writers.filter(|(txn, _)| effective[*txn]).collect();
            let mut all = observed.clone();
            // Appends that were never read come last, in program order within each transaction.
            for txn in (0..self.txns.len()).filter(|txn| effective[*txn]) {
                let rest = self.written(txn, key).into_iter().filter(|value| !list.contains(value));
                all.extend(rest.map(|value| (txn, value)));
            }
            for txn in (0..self.txns.len()).filter(|txn| effective[*txn]) {
                let order: Vec<&Value> = all
                    .iter()
                    .filter(|(other, _)| *other == txn)
                    .map(|(_, value)| *value)
                    .collect();
                if order != self.written(txn, key) {
                    return false;
                }
            }
            for (position, (one, _)) in observed.iter().enumerate() {
                for (other, _) in &all[position..] {
                    before[*one][*other] |= one != other;
                }
            }
        }
        true
    }

    /// Adds the ordering constraints of the isolation level. If `reader` reads a version while
    /// another writer of that key is visible to it, that other writer must precede the version's
    /// writer. Returns `false` if this is impossible because the version is the initial one.
    fn apply_axiom(&self, reader: usize, effective: &[bool], before: &mut [Vec<bool>]) -> bool {
        let ops = &self.txns[reader].ops;
        let mut past = vec![vec![false; self.txns.len()]; self.txns.len()];
        for one in (0..self.txns.len()).filter(|txn| effective[*txn]) {
            for other in (0..self.txns.len()).filter(|txn| effective[*txn]) {
                past[one][other] |=
                    one != other && precedes(&self.txns[one], &self.txns[other], self.level.order);
            }
            if self.txns[one].outcome == Outcome::Ok {
                for writer in self.txns[one].ops.iter().flat_map(|op| self.sources(op)) {
                    past[writer][one] |= writer != one;
                }
            }
        }
        if self.level.isolation == Isolation::Causal {
            close_transitively(&mut past);
        }
        for (position, op) in ops.iter().enumerate() {
            let MicroOp::Read(key, Some(read)) = op else { continue };
            let is_list = read.as_list().is_some();
            let own = ops[..position].iter().any(|op| {
                matches!(op, MicroOp::Write(other, _) | MicroOp::Append(other, _) if other == key)
            });
            for writer in self.sources(op).into_iter().filter(|writer| *writer != reader) {
                before[writer][reader] = true;
            }
            if own && !is_list {
                continue;
            }
            let version = self.sources(op).into_iter().rfind(|writer| *writer != reader);
            let could_see = |other: usize| match self.level.isolation {
                Isolation::ReadCommitted => {
                    ops[..position].iter().any(|op| self.sources(op).contains(&other))
                }
                _ => past[other][reader],
            };
            for other in 0..self.txns.len() {
                let writes = effective[other] && !self.written(other, key).is_empty();
                if other == reader || !writes || Some(other) == version || !could_see(other) {
                    continue;
                }
                match version {
                    Some(version) => before[other][version] = true,
                    None => return false,
                }
            }
        }
        true
    }
}

/// Computes the transitive closure of `before` in place.
fn close_transitively(before: &mut [Vec<bool>]) {
    for middle in 0..before.len() {
        let beyond = before[middle].clone();
        for from in before.iter_mut().filter(|from| from[middle]) {
            from.iter_mut().zip(&beyond).for_each(|(leads, further)| *leads |= further);
        }
    }
}
