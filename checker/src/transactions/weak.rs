//! Read committed, read atomic and causal consistency: what must have been written before what.
//!
//! Each is one axiom (Biswas and Enea, OOPSLA 2019). If a transaction reads version `v` of a key, and
//! another transaction that wrote the key is visible to it, then that write came before `v`. The
//! levels differ in which transactions are visible:
//!
//! * read committed: those that were read from earlier in the transaction;
//! * read atomic: those that were read from, and those before it in session or real-time order;
//! * causal: these, and all that precede them.
//!
//! All inferences are forced, so the level holds exactly if they contain no cycle. A read of a list
//! makes all transactions visible that appended to it, not only the last.

use rustc_hash::FxHashMap;

use super::causal::{Corrected, correct_order};
use super::facts::{Facts, NONE};
use super::graph::{components, sort};
use super::history::NEVER;
use super::links::{Links, Proof, Why};
use super::reach::{Chains, Clocks};
use super::search::Stop;
use super::table::Table;
use super::timing::Graph;
use super::{Isolation, Level, Options, Order};
use crate::linearizability::Budget;

/// Adds what the axiom of the links' level demands. If it returns an order of the nodes, that one satisfies the
/// axiom; otherwise every topological order does, unless there is a cycle.
///
/// # Errors
///
/// The bound that was hit.
pub(super) fn infer(
    facts: &Facts<'_>,
    links: &mut Links,
    options: &Options,
    budget: &Budget,
) -> Result<Option<Vec<u32>>, Stop> {
    let limits = Limits { options, budget, free_edges: FREE_EDGES * facts.size() };
    match links.frame.level.isolation {
        Isolation::ReadCommitted => read_committed(facts, links, limits)?,
        Isolation::ReadAtomic => read_atomic(facts, links, limits)?,
        Isolation::Causal if facts.shows_order() => causal_in_circles(facts, links, limits)?,
        Isolation::Causal => return causal(facts, links, limits),
        _ => {}
    }
    Ok(None)
}

/// With more chains than this, vector clocks cost more than correcting an order.
const MOST_CHAINS: usize = 256;
/// The steps for that correction: some for each transaction, read and write, and about as many as the clocks take.
const CORRECTION_STEPS: usize = 64;
const BYTES_PER_STEP: usize = 16;

/// Inferred edges for each transaction, read and write that count as linear, and not against the memory limit.
const FREE_EDGES: usize = 4;

#[derive(Clone, Copy)]
pub(super) struct Limits<'a> {
    options: &'a Options,
    budget: &'a Budget,
    free_edges: usize,
}

impl Limits<'_> {
    /// Counts `units` of work, and checks the memory of the edges inferred so far.
    pub(super) fn work(self, units: usize, links: &Links) -> Result<(), Stop> {
        self.budget.work(units)?;
        let counted = links.edges.get(links.certain + self.free_edges..).unwrap_or_default();
        Stop::unless_fits(size_of_val(counted), self.options)
    }
}

/// The writers that a read shows: versions of which transactions.
fn shown(facts: &Facts<'_>, version: u32) -> std::ops::RangeInclusive<u32> {
    let first = facts.first[facts.key[version as usize] as usize];
    let is_in_list = version < first + facts.known[facts.key[version as usize] as usize];
    // The initial version has no writer.
    if is_in_list { first + 1..=version } else { version..=version }
}

/// The writer of a version is visible to a reader of another version of the same key.
pub(super) fn before(facts: &Facts<'_>, links: &mut Links, seen: u32, read: u32, reader: u32) {
    if seen == read || facts.precedes(seen, read) {
        return;
    }
    let writer = facts.writer[seen as usize];
    if writer == reader {
        return;
    }
    if facts.precedes(read, seen) {
        links.push(reader, writer, Why::Miss { old: read, new: seen });
    } else {
        let why = Why::Overwrite { old: seen, new: read, proof: Proof::Reader(reader) };
        links.push(writer, facts.writer[read as usize], why);
    }
}

fn read_committed(facts: &Facts<'_>, links: &mut Links, limits: Limits<'_>) -> Result<(), Stop> {
    // For each key the versions whose writers the current transaction has read from.
    let mut seen: Vec<(u32, Vec<u32>)> = vec![(NONE, Vec::new()); facts.known.len()];
    // Others do not matter: for each key the last transaction that read it.
    let mut reads_key = vec![NONE; facts.known.len()];
    for reader in 0..facts.nodes() as u32 {
        let sequence = facts.sequence(reader);
        if sequence.len() < 2 {
            continue;
        }
        for read in sequence {
            reads_key[facts.key[*read as usize] as usize] = reader;
        }
        for read in sequence {
            let (by, versions) = &seen[facts.key[*read as usize] as usize];
            if *by == reader {
                for version in versions {
                    before(facts, links, *version, *read, reader);
                }
            }
            limits.work(shown(facts, *read).count(), links)?;
            for shown in shown(facts, *read) {
                let writer = facts.writer[shown as usize];
                if writer == NONE {
                    continue;
                }
                for version in facts.writes.row(writer) {
                    let key = facts.key[*version as usize] as usize;
                    if reads_key[key] != reader {
                        continue;
                    }
                    let (by, versions) = &mut seen[key];
                    if *by != reader {
                        *by = reader;
                        versions.clear();
                    }
                    if !versions.contains(version) {
                        versions.push(*version);
                    }
                }
            }
        }
    }
    Ok(())
}

fn read_atomic(facts: &Facts<'_>, links: &mut Links, limits: Limits<'_>) -> Result<(), Stop> {
    let mut read = vec![(NONE, NONE); facts.known.len()];
    for reader in 0..facts.nodes() as u32 {
        let reads = facts.reads.row(reader);
        for version in reads {
            read[facts.key[*version as usize] as usize] = (reader, *version);
        }
        for version in reads {
            limits.work(shown(facts, *version).count(), links)?;
            for shown in shown(facts, *version) {
                let writer = facts.writer[shown as usize];
                if writer == NONE {
                    continue;
                }
                for seen in facts.writes.row(writer) {
                    let (by, version) = read[facts.key[*seen as usize] as usize];
                    if by == reader {
                        before(facts, links, *seen, version, reader);
                    }
                }
            }
        }
    }
    match links.frame.level.order {
        Order::Free => {}
        Order::Session => earlier_in_session(facts, links),
        Order::RealTime => returned_before(facts, links, limits)?,
    }
    Ok(())
}

/// Everything that the session wrote before is visible.
fn earlier_in_session(facts: &Facts<'_>, links: &mut Links) {
    let mut last: FxHashMap<(u32, u32), u32> = FxHashMap::default();
    for txn in 0..facts.nodes() as u32 {
        let session = facts.session(txn);
        for read in facts.reads.row(txn) {
            if let Some(seen) = last.get(&(session, facts.key[*read as usize])) {
                before(facts, links, *seen, *read, txn);
            }
        }
        // What was never answered may take effect after all that follows.
        let is_over = facts.ret(txn) != NEVER;
        for version in facts.writes.row(txn).iter().filter(|_| is_over) {
            last.insert((session, facts.key[*version as usize]), *version);
        }
    }
}

/// Everything that returned before is visible.
fn returned_before(facts: &Facts<'_>, links: &mut Links, limits: Limits<'_>) -> Result<(), Stop> {
    for key in 0..facts.keys() {
        let versions = facts.versions(key);
        let ret = |version: &u32| facts.ret(facts.writer[*version as usize]);
        let mut returned: Vec<u32> = versions.clone().skip(1).collect();
        returned.retain(|version| ret(version) != NEVER);
        returned.sort_unstable_by_key(ret);
        for read in versions {
            let writer = facts.writer[read as usize];
            let called = if writer == NONE { 0 } else { facts.call(writer) };
            for reader in facts.readers.row(read) {
                let count = returned.partition_point(|seen| ret(seen) < facts.call(*reader));
                for seen in returned[..count].iter().rev() {
                    // Whatever returned before the version's own writer was called precedes it.
                    if writer != NONE && ret(seen) < called {
                        break;
                    }
                    limits.work(1, links)?;
                    before(facts, links, *seen, read, *reader);
                    // One that proves a contradiction is enough.
                    let other = facts.writer[*seen as usize];
                    if writer == NONE || facts.call(other) > facts.ret(writer) {
                        break;
                    }
                }
            }
        }
    }
    Ok(())
}

/// Edges from all that appended to a list to all that read it, by a helper for each version; with the
/// version that was read.
fn list_reads(facts: &Facts<'_>, nodes: &mut u32) -> Vec<((u32, u32), u32)> {
    let mut edges = Vec::new();
    for key in (0..facts.keys()).filter(|key| facts.known[*key as usize] > 2) {
        let first = facts.first[key as usize];
        for version in first + 1..first + facts.known[key as usize] {
            let helper = *nodes;
            *nodes += 1;
            edges.push(((facts.writer[version as usize], helper), version));
            if version > first + 1 {
                edges.push(((helper - 1, helper), version));
            }
            let readers = facts.readers.row(version).iter();
            edges.extend(readers.map(|reader| ((helper, *reader), version)));
        }
    }
    edges
}

/// The links with only those of the facts that make one transaction visible to another.
pub(super) fn visible(facts: &Facts<'_>, links: &Links) -> Links {
    let reasons = links.reasons.as_deref().unwrap_or_default();
    let mut visible = Links {
        frame: links.frame,
        nodes: links.nodes,
        edges: Vec::new(),
        certain: 0,
        reasons: Some(Vec::new()),
        open: Vec::new(),
        lost_update: None,
    };
    let all = || links.edges.iter().zip(reasons);
    for ((from, to), why) in all().take(links.certain) {
        if !matches!(why, Why::Overwrite { .. }) {
            visible.push(*from, *to, *why);
        }
    }
    for ((from, to), version) in list_reads(facts, &mut visible.nodes) {
        visible.push(from, to, Why::Read(version));
    }
    visible.certain = visible.edges.len();
    for ((from, to), why) in all().skip(links.certain) {
        visible.push(*from, *to, *why);
    }
    visible
}

/// Where the order of versions is known, a missed write closes a circle of dependencies, and mostly
/// only a few transactions are on one.
fn causal_in_circles(facts: &Facts<'_>, links: &mut Links, limits: Limits<'_>) -> Result<(), Stop> {
    let level = Level::new(Isolation::Serializable, links.frame.level.order);
    let all = Links::new(facts, level, false);
    let component = components(&all.edges, all.nodes);
    let mut size = vec![0u32; all.nodes as usize];
    for component in &component {
        size[*component as usize] += 1;
    }
    let is_on_circle = |node: &u32| size[component[*node as usize] as usize] > 1;
    let nodes: Vec<u32> = (0..facts.nodes() as u32).filter(is_on_circle).collect();
    let some = facts.of_some(&nodes);
    let mut found = Links::new(&some, links.frame.level, true);
    causal(&some, &mut found, limits)?;
    for (from, to) in &found.edges[found.certain..] {
        let (reader, writer) = (nodes[*from as usize], nodes[*to as usize]);
        // The first version that the reader missed of those that the other wrote.
        let missed = facts.reads.row(reader).iter().find_map(|old| {
            let key = facts.key[*old as usize];
            let mut writes = facts.writes.row(writer).iter();
            let new =
                writes.find(|new| facts.key[**new as usize] == key && facts.precedes(*old, **new));
            new.map(|new| Why::Miss { old: *old, new: *new })
        });
        if let Some(why) = missed {
            links.push(reader, writer, why);
        }
    }
    Ok(())
}

fn causal(
    facts: &Facts<'_>,
    links: &mut Links,
    limits: Limits<'_>,
) -> Result<Option<Vec<u32>>, Stop> {
    let frame = links.frame;
    // What precedes causally: not that a write came later than another.
    let is_causal = |why: &Why| !matches!(why, Why::Overwrite { .. });
    let mut past = Links::new(facts, frame.level, true);
    let reasons = past.reasons.take().unwrap_or_default();
    let mut reasons = reasons.iter();
    past.edges.retain(|_| reasons.next().is_some_and(is_causal));
    past.edges.extend(list_reads(facts, &mut past.nodes).into_iter().map(|(edge, _)| edge));
    let out = Table::new(past.nodes as usize, past.edges.iter().copied());
    let sorted = sort(&out, past.nodes);
    if sorted.len() < past.nodes as usize {
        // The links have the same cycle, or one through the list that was read.
        return Ok(None);
    }
    let chains = Chains::new(facts, Graph { frame, out: &out, sorted: &sorted });
    let bytes = Clocks::bytes(past.nodes, &chains);
    if frame.level.order == Order::Free || chains.count > MOST_CHAINS {
        let steps =
            CORRECTION_STEPS * facts.size() + bytes.min(limits.options.memory) / BYTES_PER_STEP;
        match correct_order(facts, links, &past, steps, limits)? {
            Corrected::Order(order) => return Ok(Some(order)),
            Corrected::Cycle => return Ok(None),
            Corrected::GaveUp => {}
        }
    }
    Stop::unless_fits(bytes, limits.options)?;
    let mut clocks = Clocks::new(past.nodes, &chains);
    clocks.run(frame, &chains, &out, &sorted, limits.budget)?;
    for key in 0..facts.keys() {
        let versions = facts.versions(key);
        let place = |version: u32| {
            let writer = facts.writer[version as usize] as usize;
            (chains.chain[writer], chains.place[writer], version)
        };
        let mut placed: Vec<_> = versions.clone().skip(1).map(place).collect();
        placed.sort_unstable();
        for lane in placed.chunk_by(|one, other| one.0 == other.0) {
            limits.work(versions.len(), links)?;
            for read in versions.clone() {
                let writer = facts.writer[read as usize];
                let known = if writer == NONE { 0 } else { clocks.ended(writer, lane[0].0) };
                for reader in facts.readers.row(read) {
                    let visible = clocks.ended(*reader, lane[0].0);
                    let count = lane.partition_point(|(_, place, _)| *place < visible);
                    // What precedes the writer anyway says nothing new.
                    if count > 0 && lane[count - 1].1 >= known {
                        before(facts, links, lane[count - 1].2, read, *reader);
                    }
                }
            }
        }
    }
    Ok(None)
}
