//! Checks the reads of a [`Replay`] under read committed, read atomic and causal consistency.
//!
//! At these levels, the order of the transactions does not determine what a read sees, so a version
//! is chosen for each ambiguous read. The clauses state that a read sees some version, that this
//! version precedes it, and the axiom of [`weak_isolation`]: every other visible version of the key
//! is older. The last clause also lists the choices that made the other version visible.
//!
//! [`weak_isolation`]: crate::transactions::order::weak_isolation

use std::collections::VecDeque;

use super::clause::{Basis, Choice, Clause, Literal};
use super::event_order::EventOrder;
use super::replay::{Read, Replay};
use crate::transactions::graph::dependency_graph::{DependencyGraph, EventLayout};
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::input::history::NEVER;
use crate::transactions::level::{Isolation, Order};
use crate::transactions::order::weak_isolation::observed_versions;
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};

/// Number of recent versions among which a version for an ambiguous read is sought first.
const RECENT_VERSIONS: usize = 8;

/// A version that is visible to a read, and newer than the version that the read saw.
struct MissedVersion {
    version: u32,
    /// The reads through which it is visible.
    through: Vec<u32>,
}

/// How a search of the causal past reached a node.
#[derive(Clone, Copy)]
struct Link {
    node: u32,
    /// The node to which it is directly visible.
    successor: u32,
    /// The read that makes it visible, or [`NONE`] for session or real-time order.
    read: u32,
}

/// The state for searching the causal past of a transaction.
pub(super) struct CausalPast {
    /// The direct predecessors of each node in session and real-time order.
    predecessors: JaggedArray<u32>,
    /// The link of each node that the current search has visited.
    links: Vec<Option<Link>>,
}

impl CausalPast {
    pub(super) fn new(indexed: &IndexedHistory<'_>, layout: EventLayout) -> Self {
        // At this level, the dependency graph has the same auxiliary nodes.
        let mut graph = DependencyGraph::without_edges(layout);
        graph.add_session_and_real_time_edges(indexed);
        let reversed = graph.edges.iter().map(|(from, to)| (*to, *from));
        let nodes = graph.nodes as usize;
        CausalPast { predecessors: JaggedArray::new(nodes, reversed), links: vec![None; nodes] }
    }
}

impl Replay<'_> {
    /// Chooses versions for the ambiguous reads of `txn`, and checks all of its reads.
    pub(super) fn check_visibility(&mut self, txn: u32, order: &EventOrder) -> Result<(), Clause> {
        let clause = |index, literals| Clause { literals, basis: Some(Basis::Read(index)) };
        for index in self.reads_of(txn) {
            if let Some(literals) = self.repairs_of_choice(index, order) {
                return Err(clause(index, literals));
            }
        }
        for index in self.reads_of(txn) {
            let read = self.reads[index as usize];
            if read.version == self.current[read.key as usize] || read.is_loose || read.is_skipped {
                continue;
            }
            let missed = match self.layout.level.isolation {
                Isolation::ReadCommitted => {
                    self.missed_through(self.reads_of(txn).start..index, &read, order)
                }
                Isolation::ReadAtomic => self
                    .missed_in_required_order(&read)
                    .or_else(|| self.missed_through(self.reads_of(txn), &read, order)),
                _ => self.missed_in_causal_past(&read, order),
            };
            let Some(MissedVersion { version, through }) = missed else { continue };
            let choices = [index].into_iter().chain(through).filter_map(|index| {
                let read = &self.reads[index as usize];
                let choice = Choice { read: index, version: read.version };
                read.is_ambiguous().then_some(Literal::DidNotSee(choice))
            });
            return Err(clause(index, choices.chain(self.older(version, read.version)).collect()));
        }
        Ok(())
    }

    /// Returns the ways to give an ambiguous read a version that precedes it, unless it has one.
    fn repairs_of_choice(&mut self, index: u32, order: &EventOrder) -> Option<Vec<Literal>> {
        let read = self.reads[index as usize];
        if !read.is_ambiguous() || read.is_loose {
            return None;
        }
        if read.is_skipped {
            self.reads[index as usize].version = NONE;
            return None;
        }
        if read.version == self.current[read.key as usize] {
            return None;
        }
        let initial = Some(self.indexed.first[read.key as usize]);
        let initial = initial.filter(|version| self.explains(*version, &read));
        let may_be_stale = self.layout.level.isolation == Isolation::ReadCommitted;
        let version = match read.is_steered {
            true => Some(read.version).filter(|version| *version != NONE),
            false => initial.filter(|_| may_be_stale).or_else(|| {
                let mut recent = self.written_versions(read.key).take(RECENT_VERSIONS);
                recent.find(|version| self.explains(*version, &read))
            }),
        };
        self.reads[index as usize].version = version.unwrap_or(NONE);
        let choice = |version| Choice { read: index, version };
        let Some(version) = version else {
            let since = match self.sees_completed_writes {
                true => self.candidates.overwritten_until(read.key, read.txn),
                false => 0,
            };
            let versions = self.explanations(&read, since, order).into_iter().chain(initial);
            return Some(versions.map(|version| Literal::Saw(choice(version))).collect());
        };
        let writer = self.indexed.writer[version as usize];
        if writer == NONE || order.is_before(writer, read.txn) {
            return None;
        }
        let earlier = self.before(writer, read.txn).into_iter();
        Some(earlier.chain([Literal::DidNotSee(choice(version))]).collect())
    }

    /// Returns the version of `key` that `txn` wrote, if any.
    fn version_by(&self, txn: u32, key: u32) -> Option<u32> {
        let mut versions = self.indexed.writes.row(txn).iter().copied();
        versions.find(|version| self.indexed.key[*version as usize] == key)
    }

    /// Returns the transactions that the read at `index` makes visible, down to the node `oldest`.
    fn sources(&self, index: u32, oldest: u32, order: &EventOrder) -> impl Iterator<Item = u32> {
        let read = &self.reads[index as usize];
        let version = (!read.is_loose && read.version != NONE).then_some(read.version);
        let observed =
            version.into_iter().flat_map(|seen| observed_versions(self.indexed, seen).rev());
        let writers = observed.map(|version| self.indexed.writer[version as usize]);
        writers.take_while(move |writer| *writer != NONE && !order.is_before(*writer, oldest))
    }

    /// Returns the transaction that overwrote the version that `read` saw.
    fn overwriter(&self, read: &Read) -> u32 {
        self.indexed.writer[self.replacement[read.version as usize] as usize]
    }

    /// Returns a version that `read` missed, although one of the reads `others` saw its writer.
    fn missed_through(
        &mut self,
        others: std::ops::Range<u32>,
        read: &Read,
        order: &EventOrder,
    ) -> Option<MissedVersion> {
        self.steps += others.len() as u64;
        let oldest = self.overwriter(read);
        let missed = others.filter_map(|other| {
            let mut writers = self.sources(other, oldest, order);
            Some((other, writers.find_map(|writer| self.version_by(writer, read.key))?))
        });
        let (other, version) =
            missed.min_by_key(|(other, _)| self.reads[*other as usize].is_ambiguous())?;
        Some(MissedVersion { version, through: vec![other] })
    }

    /// Returns a version that `read` missed, although session or real-time order makes it visible.
    fn missed_in_required_order(&mut self, read: &Read) -> Option<MissedVersion> {
        let (indexed, order) = (self.indexed, self.layout.level.order);
        if order == Order::Free {
            return None;
        }
        let mut steps = 0;
        let is_visible = |version: &u32| {
            steps += 1;
            let writer = indexed.writer[*version as usize];
            let completed = indexed.completed_at(writer);
            let in_session =
                writer < read.txn && indexed.session(writer) == indexed.session(read.txn);
            let in_time = order == Order::RealTime && completed < indexed.invoked_at(read.txn);
            completed != NEVER && (in_session || in_time)
        };
        let newer = self.written_versions(read.key);
        let version = newer.take_while(|version| *version != read.version).find(is_visible);
        self.steps += steps;
        Some(MissedVersion { version: version?, through: Vec::new() })
    }

    /// Returns a version that `read` missed, although its writer is in the reader's causal past.
    /// The path to it passes through as few ambiguous reads as possible.
    fn missed_in_causal_past(&mut self, read: &Read, order: &EventOrder) -> Option<MissedVersion> {
        let mut past = self.causal_past.take()?;
        let oldest = self.overwriter(read);
        let mut pending = VecDeque::from([Link { node: read.txn, successor: NONE, read: NONE }]);
        let (mut visited, mut missed) = (Vec::new(), None);
        while let Some(link @ Link { node, .. }) = pending.pop_front() {
            self.steps += 2;
            if past.links[node as usize].is_some() || order.is_before(node, oldest) {
                continue;
            }
            past.links[node as usize] = Some(link);
            visited.push(node);
            let txn = self.layout.txn_of(node);
            let written = txn.filter(|txn| *txn != read.txn);
            if let Some(version) = written.and_then(|txn| self.version_by(txn, read.key)) {
                let next = |link: &Link| *past.links.get(link.successor as usize)?;
                let reads = std::iter::successors(Some(link), next).map(|link| link.read);
                let through = reads.filter(|read| *read != NONE).collect();
                missed = Some(MissedVersion { version, through });
                break;
            }
            for earlier in past.predecessors.row(node) {
                pending.push_front(Link { node: *earlier, successor: node, read: NONE });
            }
            for index in txn.map_or(0..0, |txn| self.reads_of(txn)) {
                self.steps += 1;
                for writer in self.sources(index, oldest, order) {
                    let link = Link { node: writer, successor: node, read: index };
                    match self.reads[index as usize].is_ambiguous() {
                        true => pending.push_back(link),
                        false => pending.push_front(link),
                    }
                }
            }
        }
        for node in visited {
            past.links[node as usize] = None;
        }
        self.causal_past = Some(past);
        missed
    }
}
