//! Brute-force definitions of the guarantees, for small histories of one key.

use std::collections::BTreeSet;

use rashomon_checker::consistency::Clocks;
use rashomon_checker::history::{EventType, Value};

use crate::scribe::Op;

/// Source of a value that was read: the index of a write, or `None` for the initial value.
type Source = Option<usize>;

/// The operations of a history, grouped as the brute-force definitions of the guarantees need them.
pub(crate) struct Facts {
    /// Acknowledged and indeterminate writes, in invocation order.
    pub(crate) writes: Vec<Op>,
    pub(crate) reads: Vec<Op>,
    /// Failed compare-and-sets, which may have observed any value.
    failed: Vec<Op>,
    end: u64,
    clocks: Clocks,
}

fn written_value(op: &Op) -> Value {
    match op.input.as_list() {
        Some([_, new]) if op.f == "cas" => new.clone(),
        _ => op.input.clone(),
    }
}

impl Facts {
    pub(crate) fn of(ops: &[Op], end: u64, clocks: Clocks) -> Self {
        let mut ops = ops.to_vec();
        ops.sort_by_key(|op| op.call);
        let is_write = |op: &&Op| op.f != "read" && op.kind != EventType::Fail;
        let is_read = |op: &&Op| op.f == "read" && op.kind == EventType::Ok;
        let is_failed = |op: &&Op| op.f == "cas" && op.kind == EventType::Fail;
        let failed = ops.iter().filter(is_failed).cloned().collect();
        let writes = ops.iter().filter(is_write).cloned().collect();
        let reads = ops.iter().filter(is_read).cloned().collect();
        Facts { writes, reads, failed, end, clocks }
    }

    fn is_acknowledged(&self, write: usize) -> bool {
        self.writes[write].kind == EventType::Ok
    }

    pub(crate) fn has_deletes(&self) -> bool {
        self.writes.iter().any(|write| write.f == "delete")
    }

    fn writers(&self, value: &Value) -> Vec<usize> {
        (0..self.writes.len()).filter(|at| written_value(&self.writes[*at]) == *value).collect()
    }

    /// Returns every possible source of the value that `read` returned.
    fn sources(&self, read: &Op) -> Vec<Source> {
        let is_invoked = |at: &usize| self.writes[*at].call < read.ret;
        let mut sources: Vec<Source> =
            self.writers(&read.output).into_iter().filter(is_invoked).map(Some).collect();
        if read.output.is_nil() {
            sources.push(None);
        }
        sources
    }

    /// Returns the (older, newer) pairs of writes whose order follows from the history alone,
    /// without assuming any guarantee.
    fn certain(&self, by_clock: bool) -> Vec<(usize, usize)> {
        let mut pairs = Vec::new();
        for (new, write) in self.writes.iter().enumerate() {
            for (old, other) in self.writes.iter().enumerate() {
                let clock = match self.clocks {
                    Clocks::Within(apart) => {
                        self.is_acknowledged(old)
                            && other.ret + (apart.as_nanos() as u64) < write.call
                    }
                    Clocks::Hybrid => self.node_knew(old, new),
                    Clocks::Unknown => false,
                };
                let found = match write.input.as_list() {
                    Some([expected, _]) if write.f == "cas" && !expected.is_nil() => {
                        *expected == written_value(other)
                    }
                    _ => false,
                };
                let is_in_time = other.call < write.ret || !self.is_acknowledged(new);
                let found = found && is_in_time && self.took_effect(new, self.writes.len());
                if old != new && (found || (by_clock && clock)) {
                    pairs.push((old, new));
                }
            }
        }
        pairs
    }

    /// Returns whether `write` was acknowledged or observed, directly or through a chain of at most
    /// `depth` compare-and-sets.
    fn took_effect(&self, write: usize, depth: usize) -> bool {
        let value = Some(written_value(&self.writes[write]));
        let replaced_it =
            |cas: usize| expected(&self.writes[cas]) == value && self.took_effect(cas, depth - 1);
        self.is_acknowledged(write)
            || self.reads.iter().any(|read| self.sources(read) == [Some(write)])
            || depth > 0 && (0..self.writes.len()).any(replaced_it)
    }

    /// Returns whether the node that handled write `new` had already written or read write `old`.
    fn node_knew(&self, old: usize, new: usize) -> bool {
        let write = &self.writes[new];
        let before = |op: &Op| op.node == write.node && op.ret < write.call;
        let read_it =
            |read: &Op| before(read) && self.sources(read) == [Some(old)] && !read.output.is_nil();
        let wrote_it = self.is_acknowledged(old) && before(&self.writes[old]);
        self.is_acknowledged(new) && (wrote_it || self.reads.iter().any(read_it))
    }

    /// Returns whether some total order of the writes respects the (older, newer) pairs in
    /// `certain` and satisfies the predicate `holds`. The predicate receives the 1-based position
    /// of each write.
    fn has_order(&self, certain: &[(usize, usize)], holds: &dyn Fn(&[usize]) -> bool) -> bool {
        let mut positions = vec![0; self.writes.len()];
        self.extend_order(1, &mut positions, certain, holds)
    }

    fn extend_order(
        &self,
        next: usize,
        positions: &mut Vec<usize>,
        certain: &[(usize, usize)],
        holds: &dyn Fn(&[usize]) -> bool,
    ) -> bool {
        if next > positions.len() {
            return holds(positions);
        }
        for write in 0..positions.len() {
            let is_free = positions[write] == 0;
            let is_next = certain.iter().all(|(old, new)| *new != write || positions[*old] != 0);
            if is_free && is_next {
                positions[write] = next;
                let found = self.extend_order(next + 1, positions, certain, holds);
                positions[write] = 0;
                if found {
                    return true;
                }
            }
        }
        false
    }

    /// Returns whether some total order of the writes respects all ordering constraints that the
    /// history implies.
    pub(crate) fn is_satisfiable(&self) -> bool {
        self.has_order(&self.certain(true), &|_| true)
            && self.has_order(&self.certain(false), &|_| true)
    }

    pub(crate) fn read_your_writes(&self) -> bool {
        self.has_order(&self.certain(true), &|positions| {
            self.reads.iter().all(|read| {
                let own = (0..positions.len()).filter(|at| {
                    let write = &self.writes[*at];
                    write.process == read.process
                        && write.ret < read.call
                        && self.is_acknowledged(*at)
                });
                let min_position = own.map(|at| positions[at]).max().unwrap_or(0);
                let sources = self.sources(read);
                sources.is_empty()
                    || sources.iter().any(|it| position(positions, *it) >= min_position)
            })
        })
    }

    pub(crate) fn monotonic_reads(&self) -> bool {
        self.has_order(&self.certain(true), &|positions| {
            let processes: BTreeSet<u64> = self.reads.iter().map(|read| read.process).collect();
            processes.into_iter().all(|process| {
                // Match each read to the earliest write that it may have observed without going
                // back in the write order. This leaves the most choices for the later reads.
                let mut min_position = 0;
                self.reads.iter().filter(|read| read.process == process).all(|read| {
                    let sources = self.sources(read);
                    let mut fit: Vec<usize> =
                        sources.iter().map(|it| position(positions, *it)).collect();
                    fit.retain(|position| *position >= min_position);
                    min_position = fit.iter().copied().min().unwrap_or(min_position);
                    sources.is_empty() || !fit.is_empty()
                })
            })
        })
    }

    /// Returns whether no order of the writes explains the final value, whatever the sessions did.
    pub(crate) fn has_undone_cas(&self) -> bool {
        !self.has_order(&self.certain(false), &self.explains_final_value())
    }

    fn explains_final_value(&self) -> impl Fn(&[usize]) -> bool {
        let finals: Vec<&Op> = self.reads.iter().filter(|read| read.call > self.end).collect();
        let agreed = finals.windows(2).all(|pair| pair[0].output == pair[1].output);
        let final_value =
            finals.first().filter(|_| agreed).map(|read| (self.sources(read), read.call));
        move |positions: &[usize]| match &final_value {
            Some((sources, since)) if sources.len() == 1 && sources[0].is_some() => {
                let newest = position(positions, sources[0]);
                (0..positions.len()).all(|at| {
                    let counts = self.is_acknowledged(at) && self.writes[at].ret < *since;
                    !counts || positions[at] <= newest
                })
            }
            _ => true,
        }
    }

    /// Checks writes-follow-reads if `of_reads` is set, and monotonic writes otherwise. Returns
    /// whether the guarantee holds.
    pub(crate) fn writes_in_order(&self, of_reads: bool) -> bool {
        let explains_final_value = self.explains_final_value();
        self.has_order(&self.certain(false), &|positions| {
            explains_final_value(positions)
                && (0..positions.len()).all(|at| {
                    let write = &self.writes[at];
                    let earlier = |op: &&Op| op.process == write.process && op.ret < write.call;
                    match of_reads {
                        true => self.reads.iter().filter(earlier).all(|read| {
                            let sources = self.sources(read);
                            sources.is_empty()
                                || sources
                                    .iter()
                                    .any(|it| position(positions, *it) <= positions[at])
                        }),
                        false => (0..at).all(|old| {
                            let is_earlier =
                                earlier(&&self.writes[old]) && self.is_acknowledged(old);
                            !is_earlier || positions[old] <= positions[at]
                        }),
                    }
                })
        })
    }

    /// Returns whether the register lost no acknowledged write, or no acknowledged delete if
    /// `deletes`.
    pub(crate) fn nothing_lost(&self, deletes: bool) -> bool {
        let finals: Vec<&Op> = self.last_reads();
        if finals.iter().any(|read| self.sources_ignoring_time(read).is_empty()) {
            return true;
        }
        let certain = self.certain(true);
        (0..self.writes.len()).filter(|at| self.must_survive(*at, deletes)).all(|write| {
            finals.is_empty()
                || finals.iter().flat_map(|read| self.sources_ignoring_time(read)).any(|source| {
                    self.has_order(&certain, &|positions| {
                        position(positions, source) >= positions[write]
                    })
                })
        })
    }

    fn must_survive(&self, write: usize, deletes: bool) -> bool {
        let op = &self.writes[write];
        self.is_acknowledged(write)
            && (op.f == "delete") == deletes
            && self.last_reads().iter().all(|read| op.ret < read.call)
    }

    fn sources_ignoring_time(&self, read: &Op) -> Vec<Source> {
        let mut sources: Vec<Source> = self.writers(&read.output).into_iter().map(Some).collect();
        if read.output.is_nil() {
            sources.push(None);
        }
        sources
    }

    /// Returns the last final read of each node.
    fn last_reads(&self) -> Vec<&Op> {
        let finals = self.reads.iter().filter(|read| read.call > self.end);
        let is_last = |read: &&Op| {
            let later = self.reads.iter().filter(|it| it.call > read.call && it.node == read.node);
            later.count() == 0
        };
        finals.filter(is_last).collect()
    }

    pub(crate) fn converged(&self) -> bool {
        self.last_reads().windows(2).all(|pair| pair[0].output == pair[1].output)
    }

    pub(crate) fn nothing_from_nowhere(&self) -> bool {
        self.reads.iter().all(|read| match read.output.as_list() {
            Some(items) => items.iter().all(|item| {
                self.writers(item).iter().any(|write| self.writes[*write].call < read.ret)
            }),
            None => !self.sources(read).is_empty(),
        })
    }
}

fn position(positions: &[usize], source: Source) -> usize {
    source.map_or(0, |write| positions[write])
}

/// Definitions for stores that keep concurrent values as siblings.
impl Facts {
    /// Returns the potential causality relation, indexed `[from][to]`. Writes come first, then
    /// reads, then failed compare-and-sets.
    fn causality(&self) -> Vec<Vec<bool>> {
        let ops: Vec<&Op> = self.writes.iter().chain(&self.reads).chain(&self.failed).collect();
        let is_cause = |from: usize, to: usize| {
            let session = ops[from].process == ops[to].process && ops[from].ret < ops[to].call;
            let seen = from < self.writes.len()
                && to >= self.writes.len()
                && ops[from].call < ops[to].ret
                && (ops[to].f == "cas" || seen(ops[to]).contains(&written_value(ops[from])));
            session || seen
        };
        transitive_closure(
            (0..ops.len())
                .map(|from| (0..ops.len()).map(|to| is_cause(from, to)).collect())
                .collect(),
        )
    }

    fn covers(&self, causality: &[Vec<bool>], read: &Op, write: usize) -> bool {
        let observed = seen(read).into_iter().flat_map(|value| self.writers(&value));
        let is_invoked = || self.writes.iter().enumerate().filter(|(_, op)| op.call < read.ret);
        let deletes = is_invoked().filter(|(_, op)| op.f == "delete").map(|(at, _)| at);
        let found =
            is_invoked().filter_map(|(_, op)| expected(op)).flat_map(|it| self.writers(&it));
        let deletes = deletes.chain(found);
        let mut causality = observed.chain(deletes).map(|by| by == write || causality[write][by]);
        causality.any(|covers| covers)
    }

    pub(crate) fn no_value_lost(&self) -> bool {
        let (causality, last) = (self.causality(), self.last_reads());
        (0..self.writes.len()).filter(|write| self.must_survive(*write, false)).all(|write| {
            last.is_empty() || last.iter().any(|it| self.covers(&causality, it, write))
        })
    }

    pub(crate) fn siblings_read_your_writes(&self) -> bool {
        let causality = self.causality();
        self.reads.iter().all(|read| {
            (0..self.writes.len()).all(|at| {
                let write = &self.writes[at];
                let is_own = write.process == read.process && write.ret < read.call;
                let is_own = is_own && self.is_acknowledged(at) && write.f != "delete";
                !is_own || self.covers(&causality, read, at)
            })
        })
    }

    pub(crate) fn siblings_monotonic_reads(&self) -> bool {
        let causality = self.causality();
        self.reads.iter().all(|read| {
            let is_earlier = |it: &&Op| it.process == read.process && it.ret < read.call;
            self.reads.iter().filter(is_earlier).all(|earlier| {
                let values = seen(earlier);
                let mut writes = values.iter().flat_map(|value| self.writers(value));
                writes.all(|write| self.covers(&causality, read, write))
            })
        })
    }

    /// Returns which write certainly superseded which, indexed `[old][new]`.
    fn replaced(&self) -> Vec<Vec<bool>> {
        let count = self.writes.len();
        let mut replaced = vec![vec![false; count]; count];
        for (new, write) in self.writes.iter().enumerate() {
            if write.f == "cas" {
                let found = expected(write).into_iter().flat_map(|value| self.writers(&value));
                found.filter(|old| *old != new).for_each(|old| replaced[old][new] = true);
                continue;
            }
            let mut own =
                self.reads.iter().filter(|it| it.process == write.process && it.ret < write.call);
            let Some(last) = own.next_back() else { continue };
            for old in seen(last).iter().flat_map(|value| self.writers(value)) {
                replaced[old][new] |= self.writes[old].call < last.ret;
            }
        }
        transitive_closure(replaced)
    }

    pub(crate) fn no_false_concurrency(&self) -> bool {
        let replaced = self.replaced();
        self.reads.iter().all(|read| {
            let observed: Vec<usize> =
                seen(read).iter().flat_map(|value| self.writers(value)).collect();
            observed
                .iter()
                .all(|old| observed.iter().all(|new| old == new || !replaced[*old][*new]))
        })
    }

    pub(crate) fn no_resurrection(&self) -> bool {
        let replaced = self.replaced();
        (0..self.writes.len()).filter(|at| self.must_survive(*at, true)).all(|delete| {
            self.last_reads().iter().all(|read| {
                let values = seen(read);
                let mut observed = values.iter().flat_map(|value| self.writers(value));
                observed.all(|old| !replaced[old][delete])
            })
        })
    }
}

/// Returns the expected value of a compare-and-set, unless it is nil.
fn expected(op: &Op) -> Option<Value> {
    let pair = op.input.as_list().filter(|_| op.f == "cas")?;
    pair.first().filter(|expected| !expected.is_nil()).cloned()
}

fn seen(read: &Op) -> Vec<Value> {
    read.output.as_list().map(<[Value]>::to_vec).unwrap_or_default()
}

fn transitive_closure(mut relation: Vec<Vec<bool>>) -> Vec<Vec<bool>> {
    for via in 0..relation.len() {
        for from in 0..relation.len() {
            for to in 0..relation.len() {
                relation[from][to] |= relation[from][via] && relation[via][to];
            }
        }
    }
    relation
}
