//! Repairs an order of events one clause at a time, and learns from the repairs that fail.
//!
//! This is conflict-driven clause learning (Marques-Silva and Sakallah, 1999), except that the
//! solver always has a complete order, and looks only at the first clause that the order violates.
//! It asserts one of that clause's literals. If earlier assertions contradict all of them, it
//! derives a lemma, and withdraws assertions. That leaves the order as it is, so a conflict never
//! undoes repairs elsewhere in the history.
//!
//! Every lemma follows by resolution from the graph and from clauses that hold in all valid
//! executions. A conflict without assumptions therefore proves that there is none. The solver
//! terminates, because each step either extends the trail, or replaces a decision by a consequence
//! of earlier ones.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::Allowance;
use super::clause::{Basis, Choice, Clause, Literal};
use super::event_order::{EventOrder, Move};
use super::replay::Replay;
use crate::transactions::order::order_search::StopReason;
use crate::transactions::versions::indexed_history::NONE;

/// Examining one literal of a clause or a conflict counts as this many steps.
const STEPS_PER_LITERAL: u64 = 8;

/// A literal that was decided, or that follows from a decision.
struct Assumption {
    literal: Literal,
    /// What the literal follows from. Empty for a decision.
    bases: Vec<Basis>,
}

/// A clause that the solver has derived.
struct Lemma {
    literals: Vec<Literal>,
    /// The reads and earlier lemmas that it follows from.
    bases: Vec<Basis>,
    /// The node at which the lemma is checked, or [`NONE`] if it is a literal that stays asserted.
    watched_at: u32,
}

/// A lemma, with the literal that satisfied it when it was last checked.
#[derive(Clone, Copy)]
struct Watch {
    lemma: u32,
    literal: Literal,
}

/// A literal that no assertion contradicts.
struct Repair {
    literal: Literal,
    /// The move that establishes the literal, if it orders two events.
    planned: Option<Move>,
}

/// The reason why [`Solver::run`] found no valid order.
pub(super) enum Failure {
    /// No order explains all of the reads with these indexes.
    Refuted(Vec<u32>),
    /// There were too many conflicts at one place. The last one involved these reads.
    Stuck(Vec<u32>),
    Stopped(StopReason),
}

/// An order of events, the part of it that has been replayed, and what is known about valid orders.
pub(super) struct Solver<'a> {
    pub(super) order: EventOrder,
    pub(super) replay: Replay<'a>,
    /// The last node that was replayed.
    cursor: u32,
    /// Number of nodes up to the cursor.
    pub(super) replayed: usize,
    trail: Vec<Assumption>,
    /// The positions of the decisions in `trail`.
    decisions: Vec<u32>,
    lemmas: Vec<Lemma>,
    /// The memory that the learnt clauses occupy, in bytes.
    lemma_bytes: usize,
    /// For each node, the lemmas that are checked before it is replayed.
    watches: Vec<Vec<Watch>>,
    /// For each read that is asserted to have seen its current version, the basis of that.
    seen: FxHashMap<u32, Basis>,
    /// The choices that are asserted to be wrong.
    not_seen: FxHashMap<Choice, Basis>,
}

impl<'a> Solver<'a> {
    pub(super) fn new(order: EventOrder, replay: Replay<'a>) -> Self {
        Solver {
            cursor: order.start(),
            watches: vec![Vec::new(); order.start() as usize],
            order,
            replay,
            replayed: 0,
            trail: Vec::new(),
            decisions: Vec::new(),
            lemmas: Vec::new(),
            lemma_bytes: 0,
            seen: FxHashMap::default(),
            not_seen: FxHashMap::default(),
        }
    }

    /// Repairs the order until all of it has been replayed. Gives up after `patience` conflicts
    /// during which the replay has got no further.
    pub(super) fn run(
        &mut self,
        patience: u64,
        allowance: &mut Allowance<'_>,
    ) -> Result<(), Failure> {
        let (mut furthest, mut conflicts) = (self.replayed, 0);
        while let Some(node) = self.order.next(self.cursor) {
            let checked = self.check_lemmas(node);
            let Err(mut clause) = checked.and_then(|()| self.replay.execute(node, &self.order))
            else {
                self.cursor = node;
                self.replayed += 1;
                if self.replayed > furthest {
                    (furthest, conflicts) = (self.replayed, 0);
                    self.charge(allowance)?;
                }
                continue;
            };
            self.charge(allowance)?;
            while let Err(obstacles) = self.satisfy(&clause) {
                clause = self.learn(obstacles, node)?;
                conflicts += 1;
                if conflicts > patience {
                    return Err(Failure::Stuck(self.reads_behind(Vec::from_iter(clause.basis))));
                }
            }
        }
        Ok(())
    }

    fn charge(&mut self, allowance: &mut Allowance<'_>) -> Result<(), Failure> {
        let steps = std::mem::take(&mut self.order.steps) + std::mem::take(&mut self.replay.steps);
        allowance.charge(steps, self.lemma_bytes).map_err(Failure::Stopped)
    }

    /// Stops checking `reads`, and forgets all conclusions, which may rest on them. Keeps the order.
    pub(super) fn skip(&mut self, reads: &[u32]) {
        self.backtrack_to(0);
        for lemma in std::mem::take(&mut self.lemmas) {
            match self.watches.get_mut(lemma.watched_at as usize) {
                Some(watches) => watches.clear(),
                None => self.withdraw(lemma.literals[0]),
            }
        }
        self.lemma_bytes = 0;
        for index in reads {
            self.replay.reads[*index as usize].is_skipped = true;
        }
    }

    fn holds(&self, literal: Literal) -> bool {
        let is_chosen =
            |choice: Choice| self.replay.reads[choice.read as usize].version == choice.version;
        match literal {
            Literal::Before(pair) => self.order.is_before(pair.earlier, pair.later),
            Literal::Saw(choice) => is_chosen(choice),
            Literal::DidNotSee(choice) => !is_chosen(choice),
        }
    }

    /// Returns a node that is replayed again whenever `literal` changes its truth.
    fn node_of(&self, literal: Literal) -> u32 {
        match literal {
            Literal::Before(pair) => pair.later,
            Literal::Saw(choice) | Literal::DidNotSee(choice) => {
                self.replay.layout.snapshot_event(self.replay.reads[choice.read as usize].txn)
            }
        }
    }

    /// Returns a violated lemma among those that are watched at `node`, as the error.
    fn check_lemmas(&mut self, node: u32) -> Result<(), Clause> {
        for position in (0..self.watches[node as usize].len()).rev() {
            let Watch { lemma, literal } = self.watches[node as usize][position];
            self.order.steps += 1;
            if self.holds(literal) {
                continue;
            }
            let literals = &self.lemmas[lemma as usize].literals;
            self.order.steps += literals.len() as u64;
            let Some(&literal) = literals.iter().find(|literal| self.holds(**literal)) else {
                return Err(Clause {
                    literals: literals.clone(),
                    basis: Some(Basis::Lemma(lemma)),
                });
            };
            let watched_at = self.node_of(literal);
            self.watches[node as usize].swap_remove(position);
            self.watches[watched_at as usize].push(Watch { lemma, literal });
            self.lemmas[lemma as usize].watched_at = watched_at;
        }
        Ok(())
    }

    /// Asserts a literal of the violated `clause`. If all are contradicted, returns the bases of
    /// the clause and of the contradictions.
    fn satisfy(&mut self, clause: &Clause) -> Result<(), Vec<Basis>> {
        self.order.reset_searches();
        let mut bases = Vec::from_iter(clause.basis);
        let literals = clause.literals.iter();
        let repairs = literals.filter_map(|literal| self.plan_repair(*literal, &mut bases));
        let repairs = Vec::from_iter(repairs.take(2));
        let is_decision = repairs.len() > 1;
        let Some(repair) = repairs.into_iter().min_by_key(|repair| self.cost(repair)) else {
            return Err(bases);
        };
        let position = self.trail.len() as u32;
        if is_decision {
            self.decisions.push(position);
            bases = Vec::new();
        }
        let literal = repair.literal;
        if is_decision || bases.iter().any(|basis| matches!(basis, Basis::Assumption(_))) {
            self.trail.push(Assumption { literal, bases });
            self.assert(repair, Basis::Assumption(position));
        } else {
            self.lemmas.push(Lemma { literals: vec![literal], bases, watched_at: NONE });
            self.assert(repair, Basis::Lemma(self.lemmas.len() as u32 - 1));
        }
        Ok(())
    }

    /// Returns how to establish `literal`, or adds the assertions that contradict it to `obstacles`.
    fn plan_repair(&mut self, literal: Literal, obstacles: &mut Vec<Basis>) -> Option<Repair> {
        self.order.steps += STEPS_PER_LITERAL;
        let obstacle = match literal {
            Literal::Before(wanted) => {
                let planned = self.order.plan_move(wanted, obstacles)?;
                return Some(Repair { literal, planned: Some(planned) });
            }
            Literal::Saw(choice) => {
                self.not_seen.get(&choice).or_else(|| self.seen.get(&choice.read))
            }
            Literal::DidNotSee(choice) => self.seen.get(&choice.read),
        };
        obstacles.extend(obstacle);
        obstacle.is_none().then_some(Repair { literal, planned: None })
    }

    fn is_optional(&self, node: u32) -> bool {
        self.replay.layout.txn_of(node).is_some_and(|txn| self.replay.candidates.is_optional(txn))
    }

    /// Ranks `repair` by the number of nodes that it moves. Letting an indeterminate transaction
    /// take effect is the last resort.
    fn cost(&self, repair: &Repair) -> (bool, usize) {
        let is_last_resort =
            matches!(repair.literal, Literal::Before(pair) if self.is_optional(pair.earlier));
        let moved = repair.planned.as_ref().map_or(0, |planned| planned.nodes.len());
        (is_last_resort, moved)
    }

    fn assert(&mut self, Repair { literal, planned }: Repair, basis: Basis) {
        self.rewind_to(self.node_of(literal));
        match literal {
            Literal::Before(wanted) => {
                let Some(mut planned) = planned else { return };
                if planned.nodes.iter().all(|node| self.is_optional(*node)) {
                    self.order.postpone_to_end(&mut planned);
                }
                self.order.add_edge(wanted, basis, &planned);
            }
            Literal::Saw(choice) => {
                self.seen.insert(choice.read, basis);
                self.steer(choice);
            }
            Literal::DidNotSee(choice) => {
                self.not_seen.insert(choice, basis);
                self.steer(Choice { version: NONE, ..choice });
            }
        }
    }

    fn steer(&mut self, choice: Choice) {
        let read = &mut self.replay.reads[choice.read as usize];
        read.version = choice.version;
        read.is_steered = true;
    }

    /// Withdraws the assertion of `literal`. The literal still holds, until a repair changes that.
    fn withdraw(&mut self, literal: Literal) {
        match literal {
            Literal::Before(pair) => self.order.remove_edge(pair),
            Literal::Saw(choice) => {
                self.seen.remove(&choice.read);
            }
            Literal::DidNotSee(choice) => {
                self.not_seen.remove(&choice);
            }
        }
    }

    /// Undoes the replay of `node` and of all later nodes.
    fn rewind_to(&mut self, node: u32) {
        while !self.order.is_before(self.cursor, node) {
            self.replay.undo(self.cursor);
            self.cursor = self.order.previous(self.cursor);
            self.replayed -= 1;
        }
    }

    fn backtrack_to(&mut self, length: u32) {
        for assumption in self.trail.split_off(length as usize) {
            self.withdraw(assumption.literal);
        }
        self.decisions.truncate(self.decisions.partition_point(|position| *position < length));
    }

    /// Returns the position of the last decision up to `position` of the trail.
    fn decision_of(&self, position: u32) -> u32 {
        self.decisions[self.decisions.partition_point(|decision| *decision <= position) - 1]
    }

    /// Derives a lemma from the contradictory `conflict`, and backtracks so that only one of its
    /// literals is open. The lemma is returned, and watched at `node`.
    fn learn(&mut self, conflict: Vec<Basis>, node: u32) -> Result<Clause, Failure> {
        let (mut assumptions, mut bases, mut pending) = (BTreeSet::new(), Vec::new(), conflict);
        loop {
            self.order.steps += STEPS_PER_LITERAL * pending.len() as u64;
            for basis in pending.drain(..) {
                match basis {
                    Basis::Assumption(position) => assumptions.extend([position]),
                    other => bases.push(other),
                }
            }
            let Some(&latest) = assumptions.last() else {
                return Err(Failure::Refuted(self.reads_behind(bases)));
            };
            let (decision, reasons) =
                (self.decision_of(latest), &self.trail[latest as usize].bases);
            let is_since_decision = |basis: &Basis| matches!(basis, Basis::Assumption(position) if *position >= decision);
            let needs_decision = latest == decision || reasons.iter().any(is_since_decision);
            if needs_decision && assumptions.range(decision..latest).next().is_none() {
                break;
            }
            assumptions.remove(&latest);
            pending.extend(reasons);
        }
        let negated = |position: &u32| self.trail[*position as usize].literal.negated();
        let literals = Vec::from_iter(assumptions.iter().rev().map(negated));
        let second = assumptions.iter().nth_back(1).copied();
        let kept = self.decisions.partition_point(|position| Some(*position) <= second);
        self.backtrack_to(self.decisions[kept]);
        bases.sort_unstable();
        bases.dedup();
        self.lemma_bytes +=
            size_of::<Lemma>() + size_of_val(&literals[..]) + size_of_val(&bases[..]);
        let lemma = self.lemmas.len() as u32;
        self.watches[node as usize].push(Watch { lemma, literal: literals[0] });
        self.lemmas.push(Lemma { literals: literals.clone(), bases, watched_at: node });
        Ok(Clause { literals, basis: Some(Basis::Lemma(lemma)) })
    }

    /// Returns the reads that `bases` rest on, in ascending order.
    fn reads_behind(&self, mut bases: Vec<Basis>) -> Vec<u32> {
        let (mut reads, mut visited) = (Vec::new(), FxHashSet::default());
        while let Some(basis) = bases.pop() {
            match basis {
                Basis::Read(index) => reads.push(index),
                Basis::Lemma(lemma) if visited.insert(lemma) => {
                    bases.extend(&self.lemmas[lemma as usize].bases);
                }
                Basis::Lemma(_) | Basis::Assumption(_) => {}
            }
        }
        reads.sort_unstable();
        reads.dedup();
        reads
    }
}
