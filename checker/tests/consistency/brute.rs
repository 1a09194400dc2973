//! Brute-force definitions of the guarantees, for small histories of one key.

use std::collections::BTreeMap;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;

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

    fn writers(&self, value: &Value) -> Vec<usize> {
        (0..self.writes.len()).filter(|at| written_value(&self.writes[*at]) == *value).collect()
    }

    /// Returns every possible source of the value that `observer`, a read or a compare-and-set,
    /// observed.
    fn sources(&self, observer: &Op) -> Vec<Source> {
        let value = match observer.input.as_list() {
            Some([expected, _]) if observer.f == "cas" => expected,
            _ => &observer.output,
        };
        let is_possible = |at: &usize| {
            let write = &self.writes[*at];
            !std::ptr::eq(write, observer)
                && (write.call < observer.ret || observer.kind != EventType::Ok)
        };
        let writes = self.writers(value).into_iter().filter(is_possible).map(Some);
        writes.chain(value.is_nil().then_some(None)).collect()
    }

    /// Returns whether `clocks` put what `earlier` wrote or read before `write`.
    fn precedes(clocks: Clocks, earlier: &Op, write: &Op) -> bool {
        earlier.kind == EventType::Ok
            && match clocks {
                Clocks::Within(skew) => earlier.ret + (skew.as_nanos() as u64) < write.call,
                Clocks::Hybrid => earlier.node == write.node && earlier.ret < write.call,
                Clocks::Unknown => false,
            }
    }

    /// Returns whether a register has `guarantee`, which is an eventual or a session guarantee.
    /// Returns `None` if no order of its writes exists even without that guarantee.
    pub(crate) fn register_has(&self, guarantee: Guarantee) -> Option<bool> {
        use Guarantee::{MonotonicWrites, NoLostWrites, NoResurrection, WritesFollowReads};
        let (given, clocks): (&[Guarantee], _) = match guarantee {
            Guarantee::Convergence => return Some(self.converged()),
            Guarantee::NoValuesFromNowhere => return Some(self.has_order(&[], Clocks::Unknown)),
            MonotonicWrites | WritesFollowReads if self.converged() => {
                (&[NoLostWrites, NoResurrection], Clocks::Unknown)
            }
            MonotonicWrites | WritesFollowReads => (&[], Clocks::Unknown),
            _ => (&[], self.clocks),
        };
        self.has_order(given, clocks)
            .then(|| self.has_order(&[given, &[guarantee]].concat(), clocks))
    }

    /// Tries every order of the acknowledged writes and of any of the indeterminate ones.
    fn has_order(&self, guarantees: &[Guarantee], clocks: Clocks) -> bool {
        self.extend_order(&mut Vec::new(), guarantees, clocks)
    }

    fn extend_order(
        &self,
        order: &mut Vec<usize>,
        guarantees: &[Guarantee],
        clocks: Clocks,
    ) -> bool {
        let left: Vec<usize> = (0..self.writes.len()).filter(|at| !order.contains(at)).collect();
        if !left.iter().any(|at| self.is_acknowledged(*at))
            && self.is_valid(order, guarantees, clocks)
        {
            return true;
        }
        left.iter().any(|next| {
            if left.iter().any(|at| Self::precedes(clocks, &self.writes[*at], &self.writes[*next]))
            {
                return false;
            }
            order.push(*next);
            let is_found = self.extend_order(order, guarantees, clocks);
            order.pop();
            is_found
        })
    }

    /// Returns whether `order` satisfies `guarantees`. Each observation takes the oldest source that
    /// it may, which leaves the most choices for the others.
    fn is_valid(&self, order: &[usize], guarantees: &[Guarantee], clocks: Clocks) -> bool {
        let position = |source: Source| match source {
            None => Some(0),
            Some(write) => Some(1 + order.iter().position(|at| *at == write)?),
        };
        let writes = order.iter().map(|at| (&self.writes[*at], position(Some(*at))));
        let mut ops: Vec<(&Op, Option<usize>)> =
            self.reads.iter().map(|read| (read, None)).chain(writes).collect();
        ops.sort_by_key(|(op, _)| op.call);
        let claimed =
            |guarantee, position: usize| if guarantees.contains(&guarantee) { position } else { 0 };
        // The newest version that each process has written, and has observed.
        let mut sessions: BTreeMap<u64, (usize, usize)> = BTreeMap::new();
        // A read from nowhere has no age. Only the check that has no guarantees rejects it.
        if !guarantees.is_empty() || clocks != Clocks::Unknown {
            ops.retain(|(op, _)| {
                op.f != "read" || op.call > self.end || !self.sources(op).is_empty()
            });
        }
        for &(op, own) in &ops {
            let (written, observed) = sessions.entry(op.process).or_default();
            if matches!(op.f, "read" | "cas") {
                let oldest = claimed(Guarantee::ReadYourWrites, *written)
                    .max(claimed(Guarantee::MonotonicReads, *observed));
                let sources = self.sources(op).into_iter().filter_map(position);
                let Some(source) = sources.filter(|source| *source >= oldest).min() else {
                    return false;
                };
                let is_overtaken = ops.iter().any(|(write, at)| {
                    at.is_some_and(|at| at <= source) && Self::precedes(clocks, op, write)
                });
                if is_overtaken || own.is_some_and(|own| own <= source) {
                    return false;
                }
                *observed = source.max(*observed);
            }
            if let Some(own) = own {
                if own
                    <= claimed(Guarantee::MonotonicWrites, *written)
                        .max(claimed(Guarantee::WritesFollowReads, *observed))
                {
                    return false;
                }
                if op.kind == EventType::Ok {
                    *written = own.max(*written);
                }
            }
        }
        let protected = [(Guarantee::NoLostWrites, false), (Guarantee::NoResurrection, true)];
        let final_sources = self.last_reads().into_iter().flat_map(|read| self.sources(read));
        let Some(newest) = final_sources.filter_map(position).max() else { return true };
        protected.into_iter().filter(|(guarantee, _)| guarantees.contains(guarantee)).all(
            |(_, deletes)| {
                order.iter().skip(newest).all(|write| !self.must_survive(*write, deletes))
            },
        )
    }

    fn must_survive(&self, write: usize, deletes: bool) -> bool {
        let op = &self.writes[write];
        self.is_acknowledged(write)
            && written_value(op).is_nil() == deletes
            && self.last_reads().iter().all(|read| op.ret < read.call)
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
