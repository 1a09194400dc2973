//! A heuristic that saves indeterminate operations for the results that nothing else explains.
//!
//! A plain search uses an indeterminate operation as soon as that avoids backtracking, and so soon
//! has none left. If a later stretch needs one, the search must undo thousands of choices to get it
//! back. With rationing, the search gets one more each time it stalls, to use near that point.

/// The search has stalled if it gets no further within this many steps per event of patience.
const STEPS_PER_PATIENCE: u64 = 1_000;
/// Maximum number of stalls at one event that raise the ration.
const MAX_STALLS: u32 = 12;

/// Limits on the number of indeterminate operations that a search may have used at each event.
#[derive(Debug)]
pub(super) struct Rationing {
    rations: Vec<u32>,
    /// The search has also stalled once it backtracks this many events behind its furthest point.
    patience: usize,
    /// The furthest event, and the number of operations that the search used to get there.
    furthest: (usize, u32),
    /// The number of stalls at that event.
    stalls: u32,
    /// The search's step count when `furthest` or `stalls` last changed.
    changed_at: u64,
}

impl Rationing {
    pub(super) fn new(events: usize, patience: usize) -> Self {
        Rationing { rations: vec![0; events], patience, furthest: (0, 0), stalls: 0, changed_at: 0 }
    }

    /// Returns whether a search that has used `used` operations may use another before `event`.
    pub(super) fn allows(&self, event: usize, used: u32) -> bool {
        used < self.rations[event]
    }

    /// Records that the search has reached `event` with `used` operations, after `steps` steps.
    pub(super) fn reach(&mut self, event: usize, used: u32, steps: u64) {
        if event > self.furthest.0 {
            (self.furthest, self.stalls, self.changed_at) = ((event, used), 0, steps);
        }
    }

    /// Raises the ration if the search has stalled, and returns whether it has. `at` is the event
    /// at which it has just run out of choices, or `None` if it has none left anywhere.
    pub(super) fn extend_if_stalled(&mut self, at: Option<usize>, steps: u64) -> bool {
        let (furthest, used) = self.furthest;
        let patience = self.patience * (1 + self.stalls as usize);
        let is_stalled = at.is_none_or(|at| at + patience < furthest)
            || steps - self.changed_at > STEPS_PER_PATIENCE * patience as u64;
        if !is_stalled || self.stalls == MAX_STALLS {
            return false;
        }
        (self.stalls, self.changed_at) = (self.stalls + 1, steps);
        for ration in &mut self.rations[furthest.saturating_sub(patience)..=furthest] {
            *ration = (used + self.stalls).max(*ration);
        }
        true
    }
}
