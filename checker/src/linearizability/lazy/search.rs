//! The lazy engine's depth-first search.
//!
//! A configuration consists of the register's value, two bit sets over the pending non-crashed
//! operations, and a count of used crashed operations per kind. The bit sets are:
//!
//! - *free*: operations that may return. These are reads and failed compare-and-sets that the value
//!   has satisfied, writes and compare-and-sets that have taken effect, and writes that could have
//!   been linearized unobserved since their invocation (just before another write, or while the
//!   register already held their value).
//! - *used*: mutators that have taken effect and cannot do so again. A write that is free but not
//!   used may still take effect observably.
//!
//! The search branches at the return of an operation that is not free, and at the return of a free
//! write that could still be observed. The options are to return as absorbed, to take effect now,
//! or to let another pending operation take effect first ([`moves`](super::moves)).

use super::action::Action;
use super::antichain::{Antichains, Entry, Inserted};
use super::plan::{Event, Plan, START};
use super::spent::nonzero;
use super::window::Window;
use super::{bit, ones};
use crate::linearizability::budget::{Budget, Meter, Resource};

/// A mutator `op` that takes effect just before the event at timeline position `at`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Taken {
    pub(super) at: u32,
    pub(super) op: u32,
}

/// The status of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// A valid order up to the horizon was found.
    Found,
    /// No valid order reaches the horizon.
    Refuted,
    /// The search used up its steps without a result, and can be resumed.
    Paused,
}

/// The number of times that a crashed operation may take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Crashed {
    /// At most once, as linearizability requires.
    Once,
    /// Any number of times after its invocation. This allows more orders, so it can only prove violations.
    Repeatedly,
}

/// A configuration on the current search path.
#[derive(Debug)]
struct Frame {
    /// Timeline position of the return at which this frame branches.
    at: u32,
    value: u32,
    /// Number of mutators that have taken effect.
    taken: u32,
    /// Offset of this frame's candidates in the shared stack.
    candidates: u32,
    stage: Stage,
    /// This configuration's entry in the memo table.
    entry: Entry,
    /// The rank of the return.
    ret: u32,
    /// Whether this frame tries every move. If not, an earlier frame with no more constraints tries
    /// the omitted ones.
    is_complete: bool,
}

/// The kind of move that a frame tries next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Absorb the returning write.
    Absorb,
    /// Apply mutators, which have not been listed yet.
    Take,
    /// The remaining mutators to try are on the candidate stack.
    Listed,
}

/// A move at the return of an operation.
#[derive(Clone, Copy, Debug)]
enum Move {
    /// The returning write is absorbed: it returns without any observable effect.
    Absorb,
    /// This mutator takes effect.
    Take(u32),
}

/// A resumable search along the timeline.
#[derive(Debug)]
pub(super) struct Search<'a> {
    pub(super) plan: &'a Plan,
    pub(super) window: Window,
    /// Only returns before this rank need to be linearized.
    pub(super) horizon: u32,
    known: Antichains,
    meter: Meter<'a>,
    /// The starting position, the starting values still to try, and the starting configuration.
    from: usize,
    roots: Vec<u32>,
    root: Vec<u64>,
    crashed: Crashed,
    frames: Vec<Frame>,
    /// The frames' saved configurations, concatenated.
    saved: Vec<u64>,
    /// For each frame, the constraints that caused its branches to fail: operations that were not
    /// free, operations that were used, and exhausted counters.
    blames: Vec<u64>,
    pub(super) candidates: Vec<u32>,
    /// The mutators that have taken effect so far, in order.
    taken: Vec<Taken>,
    /// The current value, and the rest of the current configuration: the free set, the used set and
    /// the counters.
    pub(super) value: u32,
    pub(super) current: Vec<u64>,
    /// Position of the furthest return at which the search had to branch.
    reached: usize,
    /// Rank of the furthest return that lookahead showed to be impossible before the search reached
    /// it.
    pub(super) failing_return: u32,
    steps: u64,
}

/// The starting point of a search.
#[derive(Debug)]
pub(super) struct Root {
    pub(super) window: Window,
    /// The values that the register may hold.
    pub(super) values: Vec<u32>,
    /// The rest of the configuration.
    pub(super) configuration: Vec<u64>,
    pub(super) crashed: Crashed,
}

impl Root {
    /// Returns the root at the start of the timeline.
    pub(super) fn beginning(plan: &Plan) -> Self {
        let configuration = vec![0; plan.widths.total()];
        Root {
            window: Window::new(plan),
            values: vec![START],
            configuration,
            crashed: Crashed::Once,
        }
    }
}

impl<'a> Search<'a> {
    /// Creates a search for an order that gets past all returns before `horizon`.
    pub(super) fn new(
        plan: &'a Plan,
        horizon: u32,
        root: impl FnOnce(&Plan) -> Root,
        budget: &'a Budget,
    ) -> Result<Self, Resource> {
        let mut meter = budget.meter();
        meter.reserve(Window::size(plan) + plan.events.len() * size_of::<[u32; 2]>())?;
        let Root { window, values, configuration, crashed } = root(plan);
        Ok(Search {
            plan,
            horizon,
            from: window.at(),
            window,
            known: Antichains::new(plan.events.len(), plan.widths, &plan.spare),
            meter,
            roots: values,
            current: configuration.clone(),
            root: configuration,
            crashed,
            frames: Vec::new(),
            saved: Vec::new(),
            blames: Vec::new(),
            candidates: Vec::new(),
            taken: Vec::new(),
            value: START,
            reached: 0,
            failing_return: 0,
            steps: 0,
        })
    }

    /// Returns the mutators of the order that was found.
    pub(super) fn chosen_mutators(&self) -> &[Taken] {
        &self.taken
    }

    /// Returns the position and the rank of the furthest return reached, or zeros if there is none.
    pub(super) fn reached(&self) -> (usize, u32) {
        match self.plan.events.get(self.reached) {
            Some(&Event::Return(op)) => (self.reached, self.plan.returns[op as usize]),
            _ => (0, 0),
        }
    }

    /// Returns the rank of a return that no valid order gets past. Only meaningful after
    /// [`Progress::Refuted`].
    pub(super) fn end(&self) -> u32 {
        self.failing_return.max(self.reached().1)
    }

    /// Continues the search until it has a result or has done about `effort` more steps.
    pub(super) fn run(&mut self, effort: u64) -> Result<Progress, Resource> {
        let pause_at = self.steps + self.known.compared + effort;
        loop {
            self.meter.step()?;
            self.steps += 1;
            let reached_horizon = match self.frames.last() {
                None => match self.roots.pop() {
                    None => return Ok(Progress::Refuted),
                    Some(value) => self.begin(value)?,
                },
                Some(&Frame { at, .. }) => match self.next_move() {
                    None => self.pop_frame(),
                    Some(next) => self.make_move(next, at as usize)?,
                },
            };
            if reached_horizon {
                return Ok(Progress::Found);
            }
            if self.steps + self.known.compared > pause_at {
                return Ok(Progress::Paused);
            }
        }
    }

    /// Restarts from the root with `value`. Returns `true` on reaching the horizon.
    fn begin(&mut self, value: u32) -> Result<bool, Resource> {
        self.window.rewind(self.from, self.plan);
        self.value = value;
        self.current.copy_from_slice(&self.root);
        self.taken.clear();
        self.advance(true)
    }

    /// Pops the top frame, and generalises its memo entry using the blamed constraints.
    fn pop_frame(&mut self) -> bool {
        let Some(frame) = self.frames.pop() else { return false };
        let base = self.frames.len() * self.current.len();
        let blame = self.blames.split_off(base);
        if frame.is_complete {
            self.known.learn(frame.entry, &self.saved[base..], &blame);
        }
        self.saved.truncate(base);
        self.window.rewind(frame.at as usize, self.plan);
        self.blame(&blame);
        false
    }

    /// Adds the constraints in `blame` to the top frame's blame, for the operations that were
    /// pending in that frame.
    fn blame(&mut self, blame: &[u64]) {
        let slots = self.plan.widths.slots;
        for (word, &bits) in blame.iter().enumerate() {
            match word / slots {
                0 => self.blame_waiting(word, bits),
                1 => self.blame_used(word - slots, bits),
                _ => {
                    if let Some(base) = self.blames.len().checked_sub(self.current.len()) {
                        self.blames[base + word] |= bits;
                    }
                }
            }
        }
    }

    /// Blames the failure on the operations in `bits` not being free.
    pub(super) fn blame_waiting(&mut self, word: usize, bits: u64) {
        let bits = self.pending_at_top_frame(word, bits);
        if let Some(base) = self.blames.len().checked_sub(self.current.len()) {
            self.blames[base + word] |= bits;
        }
    }

    /// Blames the failure on the operations in `bits` being used.
    pub(super) fn blame_used(&mut self, word: usize, bits: u64) {
        let bits = self.pending_at_top_frame(word, bits);
        if let Some(base) = self.blames.len().checked_sub(self.current.len()) {
            self.blames[base + self.plan.widths.slots + word] |= bits;
        }
    }

    /// Blames the failure on there being no unused crashed operation of `kind`.
    pub(super) fn blame_spent(&mut self, kind: u32) {
        if let Some(base) = self.blames.len().checked_sub(self.current.len()) {
            let spent = base + 2 * self.plan.widths.slots;
            self.plan.kinds[kind as usize].counter.mark(&mut self.blames[spent..]);
        }
    }

    /// Returns the subset of `bits` that was already pending at the top frame.
    fn pending_at_top_frame(&self, word: usize, bits: u64) -> u64 {
        let Some(frame) = self.frames.last() else { return 0 };
        let known = |&slot: &u32| self.plan.calls[self.window.owner(slot) as usize] < frame.ret;
        let known = ones(bits & self.window.pending(word), word).filter(known);
        known.map(|slot| bit(slot).1).sum()
    }

    /// Makes a move from the top frame, which is at position `at`. Returns `true` on reaching the
    /// horizon.
    fn make_move(&mut self, next: Move, at: usize) -> Result<bool, Resource> {
        self.restore();
        let Event::Return(returning) = self.plan.events[at] else { return Ok(false) };
        match next {
            Move::Absorb => {
                self.pass_return(returning);
                let lost = self.plan.actions[returning as usize].produces();
                Ok(self.is_still_obtainable(lost) && self.advance(true)?)
            }
            Move::Take(op) => {
                // If the write could be absorbed before this step, there is no need to try
                // absorbing it afterwards.
                let was_free = self.is_free(returning);
                let lost = Some(self.value);
                self.take(op);
                Ok(self.is_still_obtainable(lost) && self.advance(!was_free || op == returning)?)
            }
        }
    }

    /// Advances over events that need no decision. Returns `true` on reaching the horizon.
    /// Otherwise it has pushed a frame, or the configuration is a dead end or dominated.
    /// `may_absorb` applies only to the next event.
    fn advance(&mut self, mut may_absorb: bool) -> Result<bool, Resource> {
        while let Some(&event) = self.plan.events.get(self.window.at()) {
            match event {
                Event::Call(op) => {
                    self.window.forward(self.plan);
                    let action = self.plan.actions[op as usize];
                    if action.is_satisfied_by(self.value) {
                        self.set_free(op);
                    } else if !self.is_still_obtainable(action.needs()) {
                        return Ok(false);
                    }
                }
                Event::Return(op) => {
                    if self.plan.returns[op as usize] >= self.horizon {
                        return Ok(true);
                    }
                    if self.needs_decision(op) {
                        self.push_frame(op, may_absorb)?;
                        return Ok(false);
                    }
                    self.pass_return(op);
                }
                Event::Crash(_) => self.window.forward(self.plan),
                Event::Retire(kind) => {
                    let spent = 2 * self.plan.widths.slots;
                    self.plan.kinds[kind as usize].counter.clear(&mut self.current[spent..]);
                    self.window.forward(self.plan);
                }
            }
            may_absorb = true;
        }
        Ok(true)
    }

    /// Advances past the return of `op`, and clears its slot.
    fn pass_return(&mut self, op: u32) {
        let (word, bit) = bit(self.plan.places[op as usize]);
        self.current[word] &= !bit;
        self.current[self.plan.widths.slots + word] &= !bit;
        self.window.forward(self.plan);
    }

    /// Returns `true` if `op` may return.
    pub(super) fn is_free(&self, op: u32) -> bool {
        let (word, bit) = bit(self.plan.places[op as usize]);
        self.current[word] & bit != 0
    }

    fn set_free(&mut self, op: u32) {
        if self.plan.actions[op as usize] != Action::Nothing {
            let (word, bit) = bit(self.plan.places[op as usize]);
            self.current[word] |= bit;
        }
    }

    /// Returns `true` if the non-crashed mutator `op` has taken effect.
    pub(super) fn is_used(&self, op: u32) -> bool {
        let (word, bit) = bit(self.plan.places[op as usize]);
        self.current[self.plan.widths.slots + word] & bit != 0
    }

    /// Pushes a frame for the current configuration, just before the return of `op`, unless a
    /// visited configuration dominates it.
    fn push_frame(&mut self, op: u32, may_absorb: bool) -> Result<(), Resource> {
        let at = self.window.at();
        self.reached = self.reached.max(at);
        let entry = match self.known.insert(at, self.value, &self.current, &mut self.meter)? {
            Inserted::New(entry) => entry,
            Inserted::Covered(entry) => {
                self.blame_covering(entry);
                return Ok(());
            }
        };
        if self.frames.len() == self.frames.capacity() {
            let frame = size_of::<Frame>() + 2 * size_of_val::<[u64]>(&self.current);
            self.meter.reserve(self.frames.len().max(16) * frame)?;
        }
        let is_free = self.is_free(op);
        self.saved.extend_from_slice(&self.current);
        self.blames.resize(self.saved.len(), 0);
        self.frames.push(Frame {
            at: at as u32,
            value: self.value,
            taken: self.taken.len() as u32,
            candidates: self.candidates.len() as u32,
            stage: if may_absorb && is_free { Stage::Absorb } else { Stage::Take },
            is_complete: may_absorb || !is_free,
            entry,
            ret: self.plan.returns[op as usize],
        });
        if !is_free {
            let (word, bit) = bit(self.plan.places[op as usize]);
            self.blame_waiting(word, bit);
        }
        Ok(())
    }

    /// Blames the constraints of the dominating `entry`: without one of them, the current
    /// configuration would not have been pruned.
    fn blame_covering(&mut self, entry: Entry) {
        let slots = self.plan.widths.slots;
        let mut blame = self.known.get(entry).to_vec();
        blame[..slots].iter_mut().for_each(|free| *free = !*free);
        let spent = blame[2 * slots..].iter_mut().zip(&self.plan.spare);
        spent.for_each(|(word, &spare)| *word = nonzero(*word, spare));
        self.blame(&blame);
    }

    /// Returns the next move to try from the top frame.
    fn next_move(&mut self) -> Option<Move> {
        let frame = self.frames.last_mut()?;
        match frame.stage {
            Stage::Absorb => {
                frame.stage = Stage::Take;
                return Some(Move::Absorb);
            }
            Stage::Take => {
                frame.stage = Stage::Listed;
                let Event::Return(returning) = self.plan.events[frame.at as usize] else {
                    return None;
                };
                self.restore();
                self.list_candidates(returning);
            }
            Stage::Listed => {}
        }
        let first = self.frames.last()?.candidates as usize;
        let next = if self.candidates.len() > first { self.candidates.pop() } else { None };
        next.map(Move::Take)
    }

    /// Restores the configuration of the top frame.
    fn restore(&mut self) {
        if let Some(frame) = self.frames.last() {
            self.window.rewind(frame.at as usize, self.plan);
            self.value = frame.value;
            self.taken.truncate(frame.taken as usize);
            let saved = self.saved.len() - self.current.len();
            self.current.copy_from_slice(&self.saved[saved..]);
        }
    }

    /// Applies the mutator `op` to the current configuration.
    fn take(&mut self, op: u32) {
        let action = self.plan.actions[op as usize];
        let Some(value) = action.apply(self.value) else { return };
        let (slots, place) = (self.plan.widths.slots, self.plan.places[op as usize]);
        if !self.plan.is_crashed(op) {
            let (word, bit) = bit(place);
            self.current[word] |= bit;
            self.current[slots + word] |= bit;
        } else if self.crashed == Crashed::Once {
            self.plan.kinds[place as usize].counter.increment(&mut self.current[2 * slots..]);
        }
        let absorbs = matches!(action, Action::Write(_));
        for word in 0..slots {
            let absorbed = if absorbs { self.window.writes(word) } else { 0 };
            self.current[word] |= absorbed | self.window.satisfied_by(value, word);
        }
        self.value = value;
        self.taken.push(Taken { at: self.window.at() as u32, op });
    }
}
