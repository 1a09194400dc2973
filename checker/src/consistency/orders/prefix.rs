//! The start of a sequential order, which the search extends and truncates.
//!
//! A *version* is a write, named by the index of its step, or the initial value of a register,
//! numbered after the last step. A session's *head* is its first step that is not in the prefix.

use std::collections::BTreeSet;

use super::step::{INITIAL, RealTime, Step, key_count};
use crate::history::value::intern::ValueId;

const NONE: u32 = u32::MAX;

/// The statement that the write `first` is in the order, and that `second` does not precede it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Precedence {
    pub(super) first: u32,
    pub(super) second: u32,
}

/// A read at the head of its session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct WaitingRead {
    key: u32,
    value: ValueId,
    read: u32,
}

pub(super) struct Prefix<'a> {
    steps: &'a [Step],
    real_time: RealTime,
    order: Vec<u32>,
    /// For each step, its position in `order`, or [`NONE`].
    positions: Vec<u32>,
    /// For each step, the first step of its session.
    sessions: Vec<u32>,
    /// For the first step of each session, the session's head.
    heads: Vec<u32>,
    /// For each register, its latest version.
    current: Vec<u32>,
    /// For each write in the prefix, the version that it overwrote.
    overwritten: Vec<u32>,
    /// For each version that is overwritten in the prefix, the write that overwrote it.
    overwriters: Vec<u32>,
    waiting: BTreeSet<WaitingRead>,
}

impl<'a> Prefix<'a> {
    /// Returns the prefix that holds only reads of initial values.
    pub(super) fn new(steps: &'a [Step], real_time: RealTime) -> Self {
        let versions = steps.len() + key_count(steps);
        let mut sessions: Vec<u32> = Vec::with_capacity(steps.len());
        for session in steps.chunk_by(|one, next| one.process == next.process) {
            sessions.resize(sessions.len() + session.len(), sessions.len() as u32);
        }
        let mut prefix = Prefix {
            steps,
            real_time,
            order: Vec::with_capacity(steps.len()),
            positions: vec![NONE; steps.len()],
            heads: sessions.clone(),
            sessions,
            current: (steps.len() as u32..versions as u32).collect(),
            overwritten: vec![NONE; steps.len()],
            overwriters: vec![NONE; versions],
            waiting: BTreeSet::new(),
        };
        for step in 0..steps.len() as u32 {
            if prefix.session(step) == step {
                prefix.waiting.extend(prefix.as_waiting_read(step));
                prefix.push_reads(step);
            }
        }
        prefix
    }

    pub(super) fn order(&self) -> &[u32] {
        &self.order
    }

    pub(super) fn contains(&self, step: u32) -> bool {
        self.position(step) != NONE
    }

    /// Returns the position of `step` in the prefix. A step that is not in it comes after all.
    pub(super) fn position(&self, step: u32) -> u32 {
        self.positions[step as usize]
    }

    /// Returns whether every order that starts with this prefix satisfies `precedence`.
    pub(super) fn satisfies(&self, precedence: Precedence) -> bool {
        self.position(precedence.first) < self.position(precedence.second)
    }

    /// Returns the session of `step`, named by its first step.
    pub(super) fn session(&self, step: u32) -> u32 {
        self.sessions[step as usize]
    }

    /// Returns the head of the session of `step`, which must not be in the prefix.
    pub(super) fn head(&self, step: u32) -> u32 {
        self.heads[self.session(step) as usize]
    }

    pub(super) fn current_version(&self, key: u32) -> u32 {
        self.current[key as usize]
    }

    /// Returns the write of `version`, or `None` for an initial value.
    pub(super) fn write_of(&self, version: u32) -> Option<u32> {
        ((version as usize) < self.steps.len()).then_some(version)
    }

    /// Returns the write that overwrote `version` in the prefix, if any.
    pub(super) fn overwriter(&self, version: u32) -> Option<u32> {
        Some(self.overwriters[version as usize]).filter(|write| *write != NONE)
    }

    /// Returns whether the register holds the value that `step` expects, if it expects one.
    pub(super) fn has_expected_value(&self, step: &Step) -> bool {
        step.is_possible_with(self.value_of(self.current_version(step.key)))
    }

    pub(super) fn value_of(&self, version: u32) -> ValueId {
        self.steps.get(version as usize).and_then(|write| write.stores).unwrap_or(INITIAL)
    }

    /// Appends the head `step`, and then every read that can follow. A read changes nothing, so
    /// taking it early rules out no order.
    pub(super) fn append(&mut self, step: u32) {
        self.push(step);
        let mut ready = Vec::from_iter(self.next_in_session(step));
        if let Step { key, stores: Some(value), .. } = self.steps[step as usize] {
            let [first, last] = [0, NONE].map(|read| WaitingRead { key, value, read });
            ready.extend(self.waiting.range(first..last).map(|waiting| waiting.read));
        }
        for head in ready {
            if !self.contains(head) {
                self.push_reads(head);
            }
        }
    }

    /// Removes and returns the last step.
    pub(super) fn pop(&mut self) -> Option<u32> {
        let step = self.order.pop()?;
        self.positions[step as usize] = NONE;
        self.heads[self.sessions[step as usize] as usize] = step;
        if let Some(next) = self.next_in_session(step).and_then(|next| self.as_waiting_read(next)) {
            self.waiting.remove(&next);
        }
        self.waiting.extend(self.as_waiting_read(step));
        if let Step { key, stores: Some(_), .. } = self.steps[step as usize] {
            let previous = self.overwritten[step as usize];
            self.current[key as usize] = previous;
            self.overwriters[previous as usize] = NONE;
        }
        Some(step)
    }

    fn push(&mut self, step: u32) {
        self.positions[step as usize] = self.order.len() as u32;
        self.order.push(step);
        self.heads[self.sessions[step as usize] as usize] = step + 1;
        if let Some(read) = self.as_waiting_read(step) {
            self.waiting.remove(&read);
        }
        self.waiting.extend(self.next_in_session(step).and_then(|next| self.as_waiting_read(next)));
        if let Step { key, stores: Some(_), .. } = self.steps[step as usize] {
            let previous = std::mem::replace(&mut self.current[key as usize], step);
            self.overwritten[step as usize] = previous;
            self.overwriters[previous as usize] = step;
        }
    }

    /// Appends the steps of a session from its `head` on, as long as they read current values.
    fn push_reads(&mut self, head: u32) {
        let mut next = Some(head);
        while let Some(read) = next
            && self.as_waiting_read(read).is_some()
            && self.has_expected_value(&self.steps[read as usize])
        {
            self.push(read);
            next = self.next_in_session(read);
        }
    }

    fn next_in_session(&self, step: u32) -> Option<u32> {
        let session = self.sessions.get(step as usize + 1)?;
        (*session == self.session(step)).then_some(step + 1)
    }

    /// Returns `None` unless `read` is a plain read that waits for nothing but its value.
    fn as_waiting_read(&self, read: u32) -> Option<WaitingRead> {
        let step = &self.steps[read as usize];
        let value = step.expects?;
        let is_plain = step.stores.is_none() && !self.real_time.applies_to(step);
        is_plain.then_some(WaitingRead { key: step.key, value, read })
    }
}
