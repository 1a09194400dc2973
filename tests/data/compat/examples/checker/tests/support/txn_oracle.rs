//! What each isolation level means, decided by trying everything: for small histories only.
//!
//! Levels from prefix consistency up run the transactions in every order. The weaker ones follow
//! the definitions word by word.

use std::collections::HashMap;

use rashomon_checker::history::{Outcome, Value};
use rashomon_checker::transactions::{History, Isolation, Level, MicroOp, Order};
use serde_json::Value as Json;

type Ops = Vec<MicroOp>;

struct Txn {
    ops: Ops,
    outcome: Outcome,
    session: u32,
    call: u32,
    ret: Option<u32>,
}

/// Whether a history satisfies a level.
pub(crate) fn satisfies(history: &History, level: Level) -> bool {
    judge(history, level, Kind::Plain)
}

/// The same if its lists are sets: their order says nothing, and additions do not conflict. For levels from prefix
/// consistency up.
pub(crate) fn satisfies_as_sets(history: &History, level: Level) -> bool {
    judge(history, level, Kind::Sets)
}

/// The same if the values of each register are its versions, which grow. For levels from prefix consistency up.
pub(crate) fn satisfies_in_order(history: &History, level: Level) -> bool {
    judge(history, level, Kind::Versions)
}

/// The same of a history with reads of all odd values, `["rp", ["mod", 2, 1], {…}]`, as it is written.
pub(crate) fn satisfies_with_predicates(text: &str, level: Level) -> bool {
    let mut txns: Vec<Txn> = Vec::new();
    for (at, line) in (0..).zip(text.lines()) {
        let event: Json = serde_json::from_str(line).expect("JSON");
        let session = event["process"].as_u64().expect("a process") as u32;
        let outcome = match event["type"].as_str() {
            Some("invoke") => {
                let (ops, outcome) = (Vec::new(), Outcome::Info);
                txns.push(Txn { ops, outcome, session, call: at, ret: None });
                continue;
            }
            Some("ok") => Outcome::Ok,
            Some("fail") => Outcome::Fail,
            _ => Outcome::Info,
        };
        let txn = txns.iter_mut().rfind(|txn| txn.session == session).expect("it was invoked");
        (txn.outcome, txn.ret) = (outcome, (outcome != Outcome::Info).then_some(at));
        let ops = event["value"].as_array().expect("a transaction").iter();
        txn.ops = ops.map(|op| micro(op, outcome == Outcome::Ok)).collect();
    }
    hold(&txns, level, Kind::Plain)
}

/// An operation as it is written; a read of odd values is one of the key [`ODD`], with a map.
fn micro(op: &Json, is_known: bool) -> MicroOp {
    let value = |json: &Json| json.as_i64().map_or(Value::Nil, Value::Int);
    let key = Value::text(op[1].as_str().unwrap_or(ODD));
    match op[0].as_str() {
        Some("w") => MicroOp::Write(key, value(&op[2])),
        _ if !is_known => MicroOp::Read(key, None),
        Some("r") => MicroOp::Read(key, Some(value(&op[2]))),
        _ => {
            let found = op[2].as_object().expect("a map").iter();
            let found = found.map(|(key, found)| (Value::text(&**key), value(found)));
            MicroOp::Read(key, Some(Value::map(found)))
        }
    }
}

const ODD: &str = "all odd values";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    Sets,
    Versions,
}

fn judge(history: &History, level: Level, kind: Kind) -> bool {
    let txns: Vec<Txn> = history
        .transactions()
        .map(|txn| Txn {
            ops: txn.operations(),
            outcome: txn.outcome(),
            session: txn.session(),
            call: txn.call(),
            ret: txn.ret(),
        })
        .collect();
    hold(&txns, level, kind)
}

fn hold(txns: &[Txn], level: Level, kind: Kind) -> bool {
    if level.isolation >= Isolation::PrefixConsistency {
        let unsure: Vec<usize> =
            (0..txns.len()).filter(|txn| txns[*txn].outcome == Outcome::Info).collect();
        // Any of the transactions with an unknown outcome may have taken effect.
        (0..1u32 << unsure.len()).any(|effective| {
            let took_effect = |txn: usize| match txns[txn].outcome {
                Outcome::Ok => true,
                Outcome::Fail => false,
                Outcome::Info => unsure
                    .iter()
                    .position(|other| *other == txn)
                    .is_some_and(|bit| effective >> bit & 1 == 1),
            };
            let chosen: Vec<usize> = (0..txns.len()).filter(|txn| took_effect(*txn)).collect();
            let mut run = Run::new(txns, &chosen, level, kind);
            run.any_order()
        })
    } else {
        Weak { txns, level }.holds()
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

/// A state that was never written, and the empty list, are one.
fn content(value: &Value) -> Value {
    if value.as_list().is_some_and(<[_]>::is_empty) { Value::Nil } else { value.clone() }
}

fn apply(op: &MicroOp, state: &mut Value) {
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

/// A run of transactions, event by event.
struct Run<'a> {
    txns: &'a [Txn],
    chosen: &'a [usize],
    level: Level,
    kind: Kind,
    /// Per transaction 0 (not begun), 1 (begun) or 2 (committed).
    stage: Vec<u8>,
    state: HashMap<&'a Value, Value>,
}

impl<'a> Run<'a> {
    fn new(txns: &'a [Txn], chosen: &'a [usize], level: Level, kind: Kind) -> Self {
        Run { txns, chosen, level, kind, stage: vec![0; txns.len()], state: HashMap::new() }
    }

    fn any_order(&mut self) -> bool {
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
            self.kind == Kind::Sets || level.isolation == Isolation::PrefixConsistency;
        if !allows_conflicts && self.chosen.iter().any(is_in_conflict) {
            return false;
        }
        self.stage[txn] = 1;
        let is_atomic = level.isolation >= Isolation::RepeatableRead;
        let found = if is_atomic { self.commit(txn) } else { self.any_order() };
        self.stage[txn] = 0;
        found
    }

    fn reads_match(&self, txn: usize) -> bool {
        let mut own: HashMap<&Value, Value> = HashMap::new();
        self.txns[txn].ops.iter().all(|op| {
            if let MicroOp::Read(_, Some(Value::Map(found))) = op {
                let mut now: HashMap<&Value, &Value> =
                    self.state.iter().map(|it| (*it.0, it.1)).collect();
                now.extend(own.iter().map(|(key, value)| (*key, value)));
                now.retain(|_, value| value.as_int().is_some_and(|value| value % 2 == 1));
                return now == found.iter().map(|(key, value)| (key, value)).collect();
            }
            let state = own
                .entry(key(op))
                .or_insert_with(|| self.state.get(key(op)).cloned().unwrap_or_default());
            apply(op, state);
            match op {
                MicroOp::Read(_, Some(read)) if self.kind == Kind::Sets => {
                    let sorted = |value: &Value| {
                        let mut items = value.as_list().unwrap_or_default().to_vec();
                        items.sort_by_key(Value::as_int);
                        items.dedup();
                        items
                    };
                    sorted(read) == sorted(state)
                }
                MicroOp::Read(_, Some(read)) => content(read) == *state,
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
        if self.kind == Kind::Versions && txns[txn].ops.iter().any(goes_back) {
            return false;
        }
        for op in &txns[txn].ops {
            if !matches!(op, MicroOp::Read(..)) {
                apply(op, self.state.entry(key(op)).or_default());
            }
        }
        self.stage[txn] = 2;
        let found = self.any_order();
        self.stage[txn] = 1;
        self.state = before;
        found
    }
}

/// The levels that are defined by what must come before what.
struct Weak<'a> {
    txns: &'a [Txn],
    level: Level,
}

impl Weak<'_> {
    fn holds(&self) -> bool {
        let is_dirty = self.level.isolation == Isolation::ReadUncommitted;
        let committed = |txn: &usize| self.txns[*txn].outcome == Outcome::Ok;
        if !(0..self.txns.len()).filter(committed).all(|txn| self.is_sound(txn, is_dirty)) {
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
        if !self.lists(&effective, &mut before) {
            return false;
        }
        if !is_dirty {
            for reader in (0..self.txns.len()).filter(committed) {
                if !self.axiom(reader, &effective, &mut before) {
                    return false;
                }
            }
        }
        close(&mut before);
        (0..self.txns.len()).all(|txn| !before[txn][txn])
    }

    /// The writers of all that a read shows.
    fn sources(&self, op: &MicroOp) -> Vec<usize> {
        let MicroOp::Read(key, Some(read)) = op else { return Vec::new() };
        let shown = read.as_list().unwrap_or(std::slice::from_ref(read));
        shown.iter().filter_map(|value| self.writer(key, value)).collect()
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

    /// Reads see what was written, their own transaction's last write, and unless dirty reads are
    /// allowed, what other transactions left when they took effect.
    fn is_sound(&self, txn: usize, is_dirty: bool) -> bool {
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
            let shown = match (read.as_list(), read.is_nil()) {
                (Some(list), _) => list.to_vec(),
                (None, true) => Vec::new(),
                (None, false) => vec![read.clone()],
            };
            if !is_list && !before.is_empty() {
                return shown.last() == before.last().copied();
            }
            if !shown.iter().collect::<Vec<_>>().ends_with(&before) {
                return false;
            }
            let others = &shown[..shown.len() - before.len()];
            let is_repeated =
                |value: &Value| shown.iter().filter(|other| *other == value).count() > 1;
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

    /// The order that lists show; false if they contradict each other.
    fn lists(&self, effective: &[bool], before: &mut [Vec<bool>]) -> bool {
        let is_dirty = self.level.isolation == Isolation::ReadUncommitted;
        let mut longest: HashMap<&Value, Vec<Value>> = HashMap::new();
        let mut torn: Vec<&Value> = Vec::new();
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
                    torn.push(key);
                } else if read.len() > known.len() {
                    *known = read.to_vec();
                }
            }
        }
        if !torn.is_empty() && !is_dirty {
            return false;
        }
        for (key, list) in longest.into_iter().filter(|(key, _)| !torn.contains(key)) {
            let writers = list.iter().filter_map(|value| Some((self.writer(key, value)?, value)));
            let shown: Vec<(usize, &Value)> = writers.filter(|(txn, _)| effective[*txn]).collect();
            let mut all = shown.clone();
            // What no read shows comes last; a transaction's own in its order.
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
            for (position, (one, _)) in shown.iter().enumerate() {
                for (other, _) in &all[position..] {
                    before[*one][*other] |= one != other;
                }
            }
        }
        true
    }

    /// Where a transaction reads a version and could see another writer of the key, that one comes
    /// before the version's; false if the version is the initial one.
    fn axiom(&self, reader: usize, effective: &[bool], before: &mut [Vec<bool>]) -> bool {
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
            close(&mut past);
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

/// Adds what follows by transitivity.
fn close(before: &mut [Vec<bool>]) {
    for middle in 0..before.len() {
        let beyond = before[middle].clone();
        for from in before.iter_mut().filter(|from| from[middle]) {
            from.iter_mut().zip(&beyond).for_each(|(leads, further)| *leads |= further);
        }
    }
}
