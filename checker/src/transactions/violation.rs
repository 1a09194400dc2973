//! Why a level does not hold: a few transactions that cannot all precede each other, and for each
//! step the values that prove it.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::anomaly::Anomaly;
use super::facts::{Facts, Flaw, NONE};
use super::graph::{shortest_cycle, shortest_path, sort};
use super::history::{History, MicroOp, short};
use super::links::{Links, LostUpdate, Proof, Why};
use super::table::Table;
use super::{Isolation, Level, Order, weak};
use crate::history::Value;
use crate::linearizability::Budget;

/// Why a level does not hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// What it is called.
    pub anomaly: Anomaly,
    /// The weakest level that it breaks, of those with the same order.
    pub level: Level,
    /// The transactions that take part, in the order of their invocations.
    pub transactions: Vec<Participant>,
    /// What puts each of them before the next, in a circle; none where one read alone is wrong.
    pub steps: Vec<Step>,
    /// What is wrong with one read, where there is no circle.
    pub sentence: Option<String>,
    /// Why some writes came before others, where no read shows it directly.
    pub orders: Vec<Inference>,
}

/// Why one write came before another of the same key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inference {
    /// What was inferred, and from what.
    pub claim: String,
    /// What puts the transactions of the claim in order.
    pub steps: Vec<Step>,
}

/// A transaction that takes part in a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Participant {
    /// Its position in the history.
    pub index: usize,
    /// The line of its completion.
    pub line: u32,
    /// Its session.
    pub session: u32,
    /// Its operations on the keys that matter.
    pub operations: Vec<String>,
}

/// Why one transaction precedes another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The transaction that comes first, by its position in [`Violation::transactions`].
    pub from: usize,
    /// The one that comes after it.
    pub to: usize,
    /// How the second depends on the first.
    pub dependency: Dependency,
    /// The values that prove it, in words.
    pub because: String,
}

/// How one transaction depends on another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Dependency {
    /// It read what the other wrote.
    Wr,
    /// It overwrote what the other wrote.
    Ww,
    /// It overwrote what the other read.
    Rw,
    /// It follows in the same session.
    Session,
    /// It was called after the other had returned.
    RealTime,
}

impl Dependency {
    /// The short name in arrows.
    pub fn as_str(self) -> &'static str {
        match self {
            Dependency::Wr => "wr",
            Dependency::Ww => "ww",
            Dependency::Rw => "rw",
            Dependency::Session => "session",
            Dependency::RealTime => "real time",
        }
    }
}

/// The transactions and keys that a violation shows.
struct Cast<'a> {
    history: &'a History,
    txns: Vec<u32>,
    keys: Vec<u32>,
}

impl<'a> Cast<'a> {
    fn new(history: &'a History, mut txns: Vec<u32>, keys: Vec<u32>) -> Self {
        txns.sort_unstable_by_key(|txn| history.txns[*txn as usize].call);
        txns.dedup();
        Cast { history, txns, keys }
    }

    fn position(&self, txn: u32) -> usize {
        self.txns.iter().position(|other| *other == txn).unwrap_or(0)
    }

    fn participants(&self) -> Vec<Participant> {
        let names: Vec<&Value> = self.keys.iter().map(|key| self.history.keys.get(*key)).collect();
        let matters = |op: &MicroOp| match op {
            MicroOp::Read(_, None) => false,
            MicroOp::Read(key, _) | MicroOp::Write(key, _) | MicroOp::Append(key, _) => {
                names.contains(&key)
            }
        };
        let participant = |txn: &u32| {
            let txn = self.history.transaction(*txn);
            let operations = txn.operations();
            let mut operations: Vec<String> =
                operations.iter().filter(|op| matters(op)).map(MicroOp::to_string).collect();
            operations.dedup();
            Participant { index: txn.index(), line: txn.line(), session: txn.session(), operations }
        };
        self.txns.iter().map(participant).collect()
    }
}

impl Violation {
    /// A read that is wrong whatever else happened.
    pub(super) fn of_flaw(history: &History, flaw: &Flaw, order: Order) -> Self {
        let mut txns = vec![flaw.txn];
        txns.extend(Some(flaw.other).filter(|other| *other != NONE));
        let cast = Cast::new(history, txns, vec![flaw.key]);
        let name = |txn: u32| format!("T{}", cast.position(txn) + 1);
        let (key, value) = (name_of(history, flaw.key), history.data.value(flaw.datum));
        let reader = name(flaw.txn);
        let writer = name(if flaw.other == NONE { flaw.txn } else { flaw.other });
        let sentence = match flaw.kind {
            Anomaly::ThinAirRead => {
                format!("{reader} read {value} in {key}, which was never written")
            }
            Anomaly::Internal => {
                format!("{reader} wrote {value} to {key}, and then did not read it")
            }
            Anomaly::FutureRead => {
                format!("{reader} read {value} in {key} before it wrote that itself")
            }
            Anomaly::DuplicateElement => format!("{reader} read {value} in {key} twice"),
            Anomaly::DirtyWrite => {
                format!(
                    "{writer} and {reader} wrote to {key} in turn: {reader}'s {value} is torn off"
                )
            }
            Anomaly::AbortedRead | Anomaly::DirtyUpdate => {
                format!(
                    "{reader} read {value} in {key}, which {writer} wrote, and {writer} aborted"
                )
            }
            Anomaly::IntermediateRead => {
                format!("{reader} read {value} in {key}, which {writer} overwrote before its end")
            }
            Anomaly::NonRepeatableRead => {
                format!("{reader} read {key} before and after {writer} wrote to it")
            }
            _ if flaw.is_missing => {
                format!("{reader} read {key} without {value}, which {writer} appended")
            }
            _ => format!("{reader} and {writer} read {key} in different orders, from {value} on"),
        };
        let level = Level::new(flaw.kind.breaks(), order);
        let transactions = cast.participants();
        Violation {
            anomaly: flaw.kind,
            level,
            transactions,
            steps: Vec::new(),
            sentence: Some(sentence),
            orders: Vec::new(),
        }
    }

    /// The shortest cycle among links that have reasons, or the shortest found within `budget`.
    pub(super) fn of_cycle(facts: &Facts<'_>, links: &Links, budget: &Budget) -> Self {
        // That a write came later does not make the earlier one visible, so a missed write is
        // explained without such steps, where that is possible.
        if matches!(links.frame.level.isolation, Isolation::ReadAtomic | Isolation::Causal) {
            let visible = weak::visible(facts, links);
            let out = Table::new(visible.nodes as usize, visible.edges.iter().copied());
            if sort(&out, visible.nodes).len() < visible.nodes as usize {
                return Self::of_links(facts, &visible, budget);
            }
        }
        Self::of_links(facts, links, budget)
    }

    fn of_links(facts: &Facts<'_>, links: &Links, budget: &Budget) -> Self {
        if let Some(LostUpdate { version, txns: [one, other] }) = links.lost_update {
            let write = |txn: u32| {
                let key = facts.key[version as usize];
                let mut writes = facts.writes.row(txn).iter().copied();
                writes.find(|version| facts.key[*version as usize] == key).unwrap_or(version)
            };
            let hops = [(one, other), (other, one)].map(|(from, to)| Hop {
                from,
                to,
                why: Why::Miss { old: version, new: write(to) },
                edge: 0,
            });
            return Self::of_hops(facts, links, hops.to_vec());
        }
        Self::of_hops(facts, links, short_cycle(links, budget))
    }

    fn of_hops(facts: &Facts<'_>, links: &Links, mut circle: Vec<Hop>) -> Self {
        let history = facts.history;
        let first = circle.iter().enumerate().min_by_key(|(_, hop)| facts.call(hop.from));
        let start = first.map_or(0, |(position, _)| position);
        circle.rotate_left(start);
        join(&mut circle);
        let orders = orders(facts, links, &circle);
        let (mut txns, mut keys) = (Vec::new(), Vec::new());
        for hop in circle.iter().chain(orders.iter().flat_map(|order| &order.hops)) {
            txns.extend([hop.from, hop.to]);
            match hop.why {
                Why::Read(version) => keys.push(facts.key[version as usize]),
                Why::Miss { old, .. } | Why::Overwrite { old, .. } => {
                    keys.push(facts.key[old as usize]);
                }
                Why::Within | Why::Session | Why::RealTime => {}
            }
        }
        for order in &orders {
            txns.push(facts.writer[order.old as usize]);
            txns.extend(if let Proof::Reader(reader) = order.proof { Some(reader) } else { None });
        }
        let cast =
            Cast::new(history, txns.iter().map(|txn| facts.txns[*txn as usize]).collect(), keys);
        let step = |hop: &Hop| {
            let position = |node: u32| cast.position(facts.txns[node as usize]);
            let (from, to) = (position(hop.from), position(hop.to));
            let (dependency, because) = because(facts, from, to, hop.why);
            Step { from, to, dependency, because }
        };
        let orders = orders.iter().map(|order| Inference {
            claim: order.claim(facts, &cast),
            steps: order.hops.iter().map(step).collect(),
        });
        let isolation = links.frame.level.isolation;
        // Without reads by predicate the two are one, and this is the better known name.
        let isolation = match isolation {
            Isolation::RepeatableRead => Isolation::Serializable,
            _ => isolation,
        };
        Violation {
            anomaly: classify(isolation, &circle, facts),
            level: Level::new(isolation, links.frame.level.order),
            transactions: cast.participants(),
            steps: circle.iter().map(step).collect(),
            sentence: None,
            orders: orders.collect(),
        }
    }
}

/// How many edges the search for the shortest cycle may follow: a base, more for each edge, and a maximum.
const BASE_STEPS: usize = 1_000_000;
const STEPS_PER_EDGE: usize = 50;
const MOST_STEPS: usize = 50_000_000;
/// The limit while all cycles found are long, if one along sessions is short.
const STEPS_FOR_LONG_CYCLES: usize = 200_000;
/// A cycle of more transactions is hard to read.
const READABLE: usize = 8;

/// Returns a cycle with few transactions.
fn short_cycle(links: &Links, budget: &Budget) -> Vec<Hop> {
    let (frame, reasons) = (links.frame, links.reasons.as_deref().unwrap_or_default());
    let weight = |edge: u32| {
        let (from, to) = links.edges[edge as usize];
        usize::from(frame.txn(to).is_some() && frame.txn(from) != frame.txn(to))
    };
    let hops_of = |mut cycle: Vec<u32>| {
        let begin =
            cycle.iter().position(|edge| frame.txn(links.edges[*edge as usize].0).is_some());
        cycle.rotate_left(begin.unwrap_or(0));
        hops(links, &cycle)
    };
    let shown = |hops: &[Hop]| {
        let mut hops = hops.to_vec();
        join(&mut hops);
        hops.len()
    };
    // A read that is stale by thousands of transactions has only long cycles, and comparing them takes quadratic
    // time. Consecutive steps of a session are shown as one, so a cycle that follows sessions is short to read.
    let in_session =
        |edge: u32| if reasons[edge as usize] == Why::Session { 0 } else { weight(edge) };
    let along_sessions = (frame.level.order != Order::Free)
        .then(|| hops_of(shortest_cycle(&links.edges, links.nodes, in_session, |_, _| true)))
        .filter(|hops| shown(hops) <= READABLE);
    let mut counted = 0;
    let limit = (BASE_STEPS + STEPS_PER_EDGE * links.edges.len()).min(MOST_STEPS);
    let is_enough = |steps: usize, best: usize| {
        let has_better = best > READABLE && along_sessions.is_some();
        let most = if has_better { STEPS_FOR_LONG_CYCLES } else { limit };
        // No cycle has fewer than two transactions.
        best <= 2
            || steps > most
            || budget.work(steps - std::mem::replace(&mut counted, steps)).is_err()
    };
    let shortest = hops_of(shortest_cycle(&links.edges, links.nodes, weight, is_enough));
    along_sessions.filter(|_| shown(&shortest) > READABLE).unwrap_or(shortest)
}

/// One transaction before another, over helpers or not.
#[derive(Clone, Copy, Debug)]
struct Hop {
    from: u32,
    to: u32,
    why: Why,
    /// The edge that led to the second.
    edge: u32,
}

/// The transactions on a path of edges that begins at one; the last edge to each tells why.
fn hops(links: &Links, path: &[u32]) -> Vec<Hop> {
    let reasons = links.reasons.as_deref().unwrap_or_default();
    let mut hops = Vec::new();
    let mut from = NONE;
    for edge in path {
        let (start, end) = links.edges[*edge as usize];
        from = links.frame.txn(start).unwrap_or(from);
        if let Some(to) = links.frame.txn(end).filter(|to| *to != from) {
            hops.push(Hop { from, to, why: reasons[*edge as usize], edge: *edge });
        }
    }
    hops
}

/// Joins steps of one session, and steps in time: what came between them does not matter.
fn join(hops: &mut Vec<Hop>) {
    hops.dedup_by(|next, last| {
        let is_order = matches!(next.why, Why::Session | Why::RealTime) && next.why == last.why;
        if is_order {
            last.to = next.to;
        }
        is_order
    });
}

/// An order of two versions that had to be inferred, with the path that proves it.
struct Inferred {
    old: u32,
    new: u32,
    proof: Proof,
    hops: Vec<Hop>,
}

/// More of them are not read by anybody.
const MOST_ORDERS: usize = 32;

/// All orders of versions on which a circle rests, and those on which these rest.
fn orders(facts: &Facts<'_>, links: &Links, circle: &[Hop]) -> Vec<Inferred> {
    let frame = links.frame;
    let reasons = links.reasons.as_deref().unwrap_or_default();
    let is_causal = |edge: u32| {
        let is_write_order = matches!(reasons[edge as usize], Why::Overwrite { .. });
        frame.level.isolation > Isolation::Causal || !is_write_order
    };
    let mut orders: Vec<Inferred> = Vec::new();
    let mut left: Vec<Hop> = circle.to_vec();
    while let Some(hop) = left.pop() {
        if (hop.edge as usize) < links.certain || orders.len() == MOST_ORDERS {
            continue;
        }
        let (old, new, proof) = match hop.why {
            Why::Overwrite { old, new, proof } => (old, new, proof),
            Why::Miss { old, new } if !facts.precedes(old, new) => (old, new, Proof::Seen),
            _ => continue,
        };
        if orders.iter().any(|order| (order.old, order.new) == (old, new)) {
            continue;
        }
        let (earlier, later) = (facts.writer[old as usize], facts.writer[new as usize]);
        let (from, to) = match proof {
            Proof::Reader(reader) => (frame.end(earlier), frame.begin(reader)),
            Proof::Seen if frame.sees_overwritten() => (frame.begin(earlier), frame.end(later)),
            Proof::Seen => (frame.end(earlier), frame.end(later)),
            Proof::Contradiction => {
                orders.push(Inferred { old, new, proof, hops: Vec::new() });
                continue;
            }
        };
        // What the facts show is easier to follow than what was inferred before.
        let mut path = Vec::new();
        for limit in [links.certain, hop.edge as usize] {
            if path.is_empty() {
                let edges = &links.edges[..limit];
                path = shortest_path(edges, links.nodes, from, to, is_causal);
            }
        }
        let mut hops = hops(links, &path);
        join(&mut hops);
        left.extend(&hops);
        orders.push(Inferred { old, new, proof, hops });
    }
    orders
}

impl Inferred {
    fn claim(&self, facts: &Facts<'_>, cast: &Cast<'_>) -> String {
        let name = |node: u32| format!("T{}", cast.position(facts.txns[node as usize]) + 1);
        let key = name_of(facts.history, facts.key[self.old as usize]);
        let (first, second) = (last_write(facts, self.old), last_write(facts, self.new));
        let earlier = name(facts.writer[self.old as usize]);
        let later = name(facts.writer[self.new as usize]);
        let claim = format!("{earlier} wrote {first} to {key} before {later} wrote {second}");
        match self.proof {
            Proof::Reader(reader) => {
                let reader = name(reader);
                format!("{claim}: {reader} read {second}, and {earlier} came before {reader}")
            }
            Proof::Seen => format!("{claim}: {earlier} came before {later}"),
            Proof::Contradiction => format!("{claim}: the other way round is impossible too"),
        }
    }
}

/// What a key is called in a sentence.
fn name_of(history: &History, key: u32) -> String {
    match history.keys.get(key) {
        Value::Text(name) => name.escape_debug().to_string(),
        other => format!("key {other}"),
    }
}

/// The values that prove a step.
fn because(facts: &Facts<'_>, from: usize, to: usize, why: Why) -> (Dependency, String) {
    let (from, to) = (format!("T{}", from + 1), format!("T{}", to + 1));
    let key = |version: u32| name_of(facts.history, facts.key[version as usize]);
    let read = |version: u32| short(&state(facts, version));
    let written = |version: u32| last_write(facts, version).to_string();
    match why {
        Why::Read(version) => {
            let (key, read) = (key(version), read(version));
            let text = format!("{to} read {key} = {read}, written by {from}");
            (Dependency::Wr, text)
        }
        Why::Overwrite { old, new, .. } => {
            let (key, first, second) = (key(old), written(old), written(new));
            (Dependency::Ww, format!("{from} wrote {first} to {key} before {to} wrote {second}"))
        }
        Why::Miss { old, new } => {
            let (key, read, written) = (key(old), read(old), written(new));
            (
                Dependency::Rw,
                format!("{from} read {key} = {read}, without {written} that {to} wrote"),
            )
        }
        Why::Session | Why::Within => {
            (Dependency::Session, format!("{from} came before {to} in one session"))
        }
        Why::RealTime => (Dependency::RealTime, format!("{from} returned before {to} was called")),
    }
}

/// What a read of a version shows.
fn state(facts: &Facts<'_>, version: u32) -> Value {
    let history = facts.history;
    let key = facts.key[version as usize];
    if facts.writer[version as usize] == NONE {
        return Value::Nil;
    }
    let list = &history.lists[key as usize].elements;
    let last = last_write(facts, version);
    let datum = list.iter().position(|datum| history.data.value(*datum) == last);
    match datum {
        Some(position) => {
            Value::list(list[..=position].iter().map(|datum| history.data.value(*datum)))
        }
        None => last,
    }
}

/// The last value that the writer of a version wrote to its key.
fn last_write(facts: &Facts<'_>, version: u32) -> Value {
    let writer = facts.writer[version as usize];
    if writer == NONE {
        return Value::Nil;
    }
    let ops = facts.history.ops_of(facts.txns[writer as usize]).iter();
    let mut writes = ops.filter(|op| op.key == facts.key[version as usize] && op.act.is_write());
    writes.next_back().map_or(Value::Nil, |op| facts.history.data.value(op.datum))
}

/// What a cycle is called that breaks an isolation and none weaker.
fn classify(isolation: Isolation, hops: &[Hop], facts: &Facts<'_>) -> Anomaly {
    let is_miss = |hop: &&Hop| matches!(hop.why, Why::Miss { .. });
    let misses = hops.iter().filter(is_miss).count();
    let is_inferred = |hop: &Hop| matches!(hop.why, Why::Overwrite { proof: Proof::Reader(_), .. });
    let is_ordered = |hop: &Hop| matches!(hop.why, Why::Session | Why::RealTime);
    let missed_key = |hop: &Hop| match hop.why {
        Why::Miss { old, .. } => facts.key[old as usize],
        _ => NONE,
    };
    match isolation {
        Isolation::ReadUncommitted => Anomaly::DirtyWrite,
        Isolation::ReadCommitted if misses == 0 && !hops.iter().any(is_inferred) => {
            Anomaly::CircularFlow
        }
        Isolation::ReadCommitted => Anomaly::NonMonotonicRead,
        Isolation::ReadAtomic | Isolation::Causal if hops.iter().any(is_ordered) => {
            Anomaly::StaleRead
        }
        Isolation::ReadAtomic => Anomaly::FracturedRead,
        Isolation::Causal => Anomaly::CausalityViolation,
        Isolation::PrefixConsistency | Isolation::SnapshotIsolation => match (misses, hops.len()) {
            (_, 2) if hops.iter().all(|hop| is_miss(&hop)) => Anomaly::LostUpdate,
            (0 | 1, _) => Anomaly::GSingle,
            (2, 4) if isolation == Isolation::PrefixConsistency => Anomaly::LongFork,
            _ => Anomaly::GNonadjacent,
        },
        Isolation::RepeatableRead | Isolation::Serializable => match (misses, hops.len()) {
            (2, 2) if missed_key(&hops[0]) != missed_key(&hops[1]) => Anomaly::WriteSkew,
            _ => Anomaly::G2Item,
        },
    }
}

impl fmt::Display for Violation {
    /// The transactions of the cycle, and beneath each arrow the values that prove it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}: breaks {}", self.anomaly, self.level)?;
        let row = |f: &mut fmt::Formatter<'_>, position: usize| {
            let txn = &self.transactions[position];
            let place = if txn.line == 0 { String::new() } else { format!("line {}, ", txn.line) };
            let operations = txn.operations.join("  ");
            writeln!(f, "  T{} ({place}session {})  {operations}", position + 1, txn.session)
        };
        if let Some(sentence) = &self.sentence {
            for position in 0..self.transactions.len() {
                row(f, position)?;
            }
            return writeln!(f, "  {sentence}");
        }
        for step in &self.steps {
            row(f, step.from)?;
            writeln!(f, "    │ {}", step.dependency.as_str())?;
            writeln!(f, "    ▼ {}", step.because)?;
        }
        let last = self.steps.last().map_or(0, |step| step.to);
        writeln!(f, "  T{} again: it would have to come before itself", last + 1)?;
        for order in &self.orders {
            writeln!(f, "  {}", order.claim)?;
            for step in &order.steps {
                writeln!(f, "    {}", step.because)?;
            }
        }
        let is_aside = |position: &usize| self.steps.iter().all(|step| step.from != *position);
        for position in (0..self.transactions.len()).filter(is_aside) {
            row(f, position)?;
        }
        Ok(())
    }
}
