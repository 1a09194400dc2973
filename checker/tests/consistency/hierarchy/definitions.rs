//! Brute-force versions of the published definitions of the consistency models. They search all
//! orders of a small history for one that explains it, globally or per process or operation.
//!
//! A compare-and-set is a read followed by a write, but a single step in a sequential order.
//! Indeterminate operations may or may not have taken effect; failed ones did not.

use std::collections::HashSet;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;

use crate::scribe::Op;

/// A node of the ordering graph: a read, a write, or both in one atomic step.
#[derive(Clone, Debug)]
struct Node {
    op: usize,
    process: u64,
    key: &'static str,
    read: Option<Value>,
    write: Option<Value>,
    call: u64,
    ret: u64,
}

/// A set of nodes with a partial order. `before[i]` is the bit set of the predecessors of node `i`.
#[derive(Clone, Debug)]
struct PartialOrder {
    nodes: Vec<Node>,
    before: Vec<u32>,
}

/// Returns whether `model` holds for some choice of the indeterminate operations that took effect.
pub(crate) fn holds(ops: &[Op], model: Guarantee) -> bool {
    let mut ops: Vec<Op> = ops.iter().filter(|op| op.kind != EventType::Fail).cloned().collect();
    ops.retain(|op| op.f != "read" || op.kind == EventType::Ok);
    ops.sort_by_key(|op| (op.process, op.call));
    let indeterminate: Vec<usize> =
        (0..ops.len()).filter(|at| ops[*at].kind == EventType::Info).collect();
    (0..1u32 << indeterminate.len()).any(|dropped| {
        let is_dropped = |at: &usize| {
            indeterminate
                .iter()
                .position(|it| it == at)
                .is_some_and(|bit| dropped & (1 << bit) != 0)
        };
        let kept = (0..ops.len()).filter(|at| !is_dropped(at)).map(|at| ops[at].clone());
        holds_for_all(&kept.collect::<Vec<_>>(), model)
    })
}

/// Returns whether `model` holds if all of `ops` took effect.
fn holds_for_all(ops: &[Op], model: Guarantee) -> bool {
    let whole = PartialOrder::of(ops, false);
    let split = PartialOrder::of(ops, true);
    let mut completed = (0..split.nodes.len()).filter(|node| split.nodes[*node].ret != u64::MAX);
    match model {
        Guarantee::Sequential => whole.has_order(whole.all(), whole.all()),
        Guarantee::Pram => split.processes().into_iter().all(|process| {
            let own = split.nodes_where(|node| node.process == process);
            split.has_order(split.nodes_where(|node| node.write.is_some()) | own, own)
        }),
        Guarantee::Coherence => whole.nodes.iter().all(|of| {
            let own = whole.nodes_where(|node| node.key == of.key);
            whole.has_order(own, own)
        }),
        Guarantee::Causal => split.causal_orders().iter().any(PartialOrder::is_causal),
        Guarantee::CausalMemory => split.causal_orders().iter().any(PartialOrder::is_causal_memory),
        Guarantee::CausalConvergence => {
            split.causal_orders().iter().any(PartialOrder::is_convergent)
        }
        Guarantee::Regular => {
            completed.all(|read| split.is_regular(read)) && can_all_take_effect(ops)
        }
        Guarantee::Safe => {
            completed.all(|read| split.overlaps_a_write(read) || split.is_regular(read))
        }
        _ => panic!("{model} is not a model of the hierarchy"),
    }
}

/// Returns whether the indeterminate compare-and-sets have an order in which each one reads its
/// expected value from a regular register, without the help of the later ones.
fn can_all_take_effect(ops: &[Op]) -> bool {
    let split = PartialOrder::of(ops, true);
    let is_condition =
        |node: &usize| split.nodes[*node].read.is_some() && split.nodes[*node].ret == u64::MAX;
    let conditions: Vec<usize> = (0..split.nodes.len()).filter(is_condition).collect();
    conditions.is_empty()
        || conditions.into_iter().any(|last| {
            let mut others = ops.to_vec();
            others.remove(split.nodes[last].op);
            split.is_regular(last) && can_all_take_effect(&others)
        })
}

impl PartialOrder {
    /// Orders `ops`, which are sorted by process, by program order. If `splits`, a compare-and-set
    /// becomes two nodes.
    fn of(ops: &[Op], splits: bool) -> Self {
        let mut nodes: Vec<Node> = Vec::new();
        for (at, op) in ops.iter().enumerate() {
            let (process, key, call) = (op.process, op.key, op.call);
            let ret = if op.kind == EventType::Ok { op.ret } else { u64::MAX };
            let node = |read, write| Node { op: at, process, key, read, write, call, ret };
            match (op.f, op.input.as_list()) {
                ("read", _) => nodes.push(node(Some(op.output.clone()), None)),
                ("cas", Some([found, new])) if splits => {
                    nodes.push(node(Some(found.clone()), None));
                    nodes.push(node(None, Some(new.clone())));
                }
                ("cas", Some([found, new])) => {
                    nodes.push(node(Some(found.clone()), Some(new.clone())));
                }
                _ => nodes.push(node(None, Some(op.input.clone()))),
            }
        }
        let earlier = |at: usize| {
            let is_own = |other: &usize| nodes[*other].process == nodes[at].process;
            (0..at).filter(is_own).map(|other| 1 << other).sum()
        };
        let before = (0..nodes.len()).map(earlier).collect();
        PartialOrder { nodes, before }
    }

    fn all(&self) -> u32 {
        (1 << self.nodes.len()) - 1
    }

    fn nodes_where(&self, predicate: impl Fn(&Node) -> bool) -> u32 {
        let is_selected = |at: &usize| predicate(&self.nodes[*at]);
        (0..self.nodes.len()).filter(is_selected).map(|at| 1 << at).sum()
    }

    fn processes(&self) -> Vec<u64> {
        let mut processes: Vec<u64> = self.nodes.iter().map(|node| node.process).collect();
        processes.dedup();
        processes
    }

    /// Returns whether `nodes` have an order in which each read in `visible` returns the last write
    /// to its key.
    fn has_order(&self, nodes: u32, visible: u32) -> bool {
        self.extend(nodes, visible, 0, &mut Vec::new(), &mut HashSet::new())
    }

    /// Backtracking search: returns whether the nodes in the bit set `done`, already ordered, can
    /// be extended to a valid order. `last_writes` has the last write to each key.
    fn extend(
        &self,
        nodes: u32,
        visible: u32,
        done: u32,
        last_writes: &mut Vec<(&'static str, usize)>,
        seen: &mut HashSet<(u32, Vec<(&'static str, usize)>)>,
    ) -> bool {
        if done == nodes {
            return true;
        }
        if !seen.insert((done, last_writes.clone())) {
            return false;
        }
        for (at, node) in self.nodes.iter().enumerate() {
            let bit = 1 << at;
            if nodes & bit == 0 || done & bit != 0 || self.before[at] & nodes & !done != 0 {
                continue;
            }
            let last = last_writes.iter().find(|(key, _)| *key == node.key).map(|(_, last)| *last);
            let value = last.and_then(|last| self.nodes[last].write.clone());
            let fits = |read: &Value| *read == value.unwrap_or(Value::Nil);
            if visible & bit != 0 && !node.read.as_ref().is_none_or(fits) {
                continue;
            }
            let mut next = last_writes.clone();
            if node.write.is_some() {
                next.retain(|(key, _)| *key != node.key);
                next.push((node.key, at));
                next.sort_unstable();
            }
            if self.extend(nodes, visible, done | bit, &mut next, seen) {
                return true;
            }
        }
        false
    }

    /// Returns the minimal causal orders, one for each assignment of reads to writes. Checking
    /// these suffices: any valid causal order contains a minimal one that is valid too.
    fn causal_orders(&self) -> Vec<PartialOrder> {
        let mut orders = vec![self.clone()];
        for (at, node) in self.nodes.iter().enumerate() {
            let Some(value) = &node.read else { continue };
            let writes =
                self.nodes.iter().enumerate().filter(|(_, write)| {
                    write.write.as_ref() == Some(value) && write.key == node.key
                });
            let mut sources: Vec<u32> = writes.map(|(write, _)| 1 << write).collect();
            if value.is_nil() {
                sources.push(0);
            }
            let with = |order: &PartialOrder, source: &u32| {
                let mut order = order.clone();
                order.before[at] |= source;
                order
            };
            orders = orders
                .iter()
                .flat_map(|order| sources.iter().map(move |source| with(order, source)))
                .collect();
        }
        orders.iter_mut().for_each(PartialOrder::close_transitively);
        orders.retain(|order| (0..order.nodes.len()).all(|at| order.before[at] & (1 << at) == 0));
        orders
    }

    fn close_transitively(&mut self) {
        for via in 0..self.nodes.len() {
            for at in 0..self.nodes.len() {
                if self.before[at] & (1 << via) != 0 {
                    self.before[at] |= self.before[via];
                }
            }
        }
    }

    /// Causal consistency (CC): for each operation, some order of its causal past produces its
    /// result.
    fn is_causal(&self) -> bool {
        (0..self.nodes.len()).all(|at| self.has_order(self.before[at] | 1 << at, 1 << at))
    }

    /// Causal memory (CM): for each operation, some order of its causal past produces both its
    /// result and the earlier results of the same process.
    fn is_causal_memory(&self) -> bool {
        (0..self.nodes.len()).all(|at| {
            let own = self.nodes_where(|node| node.process == self.nodes[at].process);
            self.has_order(self.before[at] | 1 << at, own & ((2 << at) - 1))
        })
    }

    /// Causal convergence (CCv): there is one total order of the writes that produces each
    /// operation's result when restricted to that operation's causal past.
    fn is_convergent(&self) -> bool {
        let writes: Vec<usize> =
            (0..self.nodes.len()).filter(|at| self.nodes[*at].write.is_some()).collect();
        self.search_write_order(&writes, &mut Vec::new())
    }

    fn search_write_order(&self, writes: &[usize], order: &mut Vec<usize>) -> bool {
        if order.len() == writes.len() {
            return (0..self.nodes.len()).all(|at| self.is_explained(at, order));
        }
        writes.iter().any(|&next| {
            let done: u32 = order.iter().map(|at| 1 << at).sum();
            let all: u32 = writes.iter().map(|at| 1 << at).sum();
            let is_free = done & (1 << next) == 0 && self.before[next] & all & !done == 0;
            if !is_free {
                return false;
            }
            order.push(next);
            let found = self.search_write_order(writes, order);
            order.pop();
            found
        })
    }

    fn is_explained(&self, read: usize, order: &[usize]) -> bool {
        let node = &self.nodes[read];
        let Some(value) = &node.read else { return true };
        let is_known = |at: &&usize| self.before[read] & (1 << **at) != 0;
        let mut known = order.iter().filter(is_known);
        let last = known.rfind(|at| self.nodes[**at].key == node.key);
        *value == last.and_then(|last| self.nodes[*last].write.clone()).unwrap_or(Value::Nil)
    }

    /// Returns whether some order of the writes that respects real time explains `read`.
    fn is_regular(&self, read: usize) -> bool {
        let node = &self.nodes[read];
        if node.read.is_none() {
            return true;
        }
        let mut partial = self.clone();
        for (at, later) in self.nodes.iter().enumerate() {
            let has_completed = |other: &usize| self.nodes[*other].ret < later.call;
            partial.before[at] =
                (0..self.nodes.len()).filter(has_completed).map(|it| 1 << it).sum();
            if later.op == node.op && at > read {
                partial.before[at] |= 1 << read;
            }
        }
        let writes = partial.nodes_where(|other| other.write.is_some() && other.key == node.key);
        partial.has_order(writes | 1 << read, 1 << read)
    }

    fn overlaps_a_write(&self, read: usize) -> bool {
        let node = &self.nodes[read];
        self.nodes.iter().any(|other| {
            let is_other = other.write.is_some() && other.op != node.op && other.key == node.key;
            is_other && other.call < node.ret && node.call < other.ret
        })
    }
}

/// Returns the smallest k for which some order that respects real time lets every read return one
/// of the last k writes to its key, or `None` if there is no such k. The initial value counts as a
/// write.
pub(crate) fn min_k(ops: &[Op]) -> Option<u32> {
    let partial = PartialOrder::by_real_time(ops);
    let max_k = partial.nodes.len() as u32 + 1;
    (1..=max_k).find(|k| partial.has_stale_order(*k, 0, &mut Vec::new(), &mut HashSet::new()))
}

/// Returns the smallest Δ for which the history is linearizable if every read is invoked Δ earlier,
/// or `None` if there is no such Δ.
pub(crate) fn min_delta(ops: &[Op]) -> Option<u64> {
    let ends = ops.iter().map(|op| op.ret);
    let reads = || ops.iter().filter(|op| op.f == "read");
    // The verdict can change only when a read's invocation moves back to another operation's
    // completion time, which makes the two concurrent. So only those distances, and 0, are
    // candidates for Δ.
    let gaps = ends.flat_map(|end| reads().map(move |read| read.call.saturating_sub(end)));
    let mut candidates: Vec<u64> = gaps.chain([0]).collect();
    candidates.sort_unstable();
    candidates.dedup();
    candidates.into_iter().find(|delta| {
        let earlier = |op: &Op| {
            let by = if op.f == "read" { *delta } else { 0 };
            Op { call: op.call.saturating_sub(by), ..op.clone() }
        };
        let ops: Vec<Op> = ops.iter().map(earlier).collect();
        let partial = PartialOrder::by_real_time(&ops);
        partial.has_stale_order(1, 0, &mut Vec::new(), &mut HashSet::new())
    })
}

impl PartialOrder {
    /// Orders `ops`, which all succeeded, by real time.
    fn by_real_time(ops: &[Op]) -> Self {
        let mut partial = PartialOrder::of(ops, false);
        for at in 0..partial.nodes.len() {
            let call = partial.nodes[at].call;
            partial.before[at] = partial.nodes_where(|other| other.ret < call);
        }
        partial
    }

    /// Returns whether some order lets every read return one of the last `k` writes. `last_writes`
    /// has the writes ordered so far.
    fn has_stale_order(
        &self,
        k: u32,
        done: u32,
        last_writes: &mut Vec<usize>,
        seen: &mut HashSet<(u32, Vec<usize>)>,
    ) -> bool {
        if done == self.all() {
            return true;
        }
        if !seen.insert((done, last_writes.clone())) {
            return false;
        }
        (0..self.nodes.len()).any(|at| {
            let (node, bit) = (&self.nodes[at], 1 << at);
            if done & bit != 0 || self.before[at] & !done != 0 {
                return false;
            }
            if let Some(value) = &node.read {
                let own = last_writes.iter().filter(|write| self.nodes[**write].key == node.key);
                let values =
                    own.map(|write| self.nodes[*write].write.clone().unwrap_or(Value::Nil));
                let all: Vec<Value> = [Value::Nil].into_iter().chain(values).collect();
                return all.iter().rev().take(k as usize).any(|it| it == value)
                    && self.has_stale_order(k, done | bit, last_writes, seen);
            }
            last_writes.push(at);
            let found = self.has_stale_order(k, done | bit, last_writes, seen);
            last_writes.pop();
            found
        })
    }
}
