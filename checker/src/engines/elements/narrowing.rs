//! Narrows a long violation down to the few items or elements that cause it.
//!
//! The general shrinker knows only which operations may have observed which, so it needs quadratic
//! time, and must keep every addition that a read of a set returned. A data type can instead divide
//! its operations into *groups*, any of which can be left out of a linearizable history.

/// Maximum number of groups that are singled out. A longer counterexample is not minimised further.
const MAX_NEEDED_GROUPS: usize = 16;

/// A set of groups: those numbered below `first`, and the `needed` ones.
pub(crate) struct Selection {
    first: u32,
    needed: Vec<u32>,
}

impl Selection {
    pub(crate) fn contains(&self, group: u32) -> bool {
        group < self.first || self.needed.contains(&group)
    }
}

/// Selects few of `groups` groups that are still a violation, given that all of them together are
/// one. It prefers low numbers, and always keeps group 0. `is_violation` returns `false` if in doubt.
pub(crate) fn select_groups(
    groups: u32,
    is_violation: &mut dyn FnMut(&Selection) -> bool,
) -> Selection {
    let mut selection = Selection { first: groups, needed: Vec::new() };
    while selection.first > 1 && selection.needed.len() < MAX_NEEDED_GROUPS {
        // Find the smallest `first` that gives a violation. Small selections are quicker to check.
        let (mut low, mut high) = (1_u32, selection.first);
        while low < high {
            selection.first = low.midpoint(high).min(4 * low - 3);
            match is_violation(&selection) {
                true => high = selection.first,
                false => low = selection.first + 1,
            }
        }
        selection.first = (high - 1).max(1);
        selection.needed.push(high - 1);
    }
    selection
}
