//! Combines the reasons why the alternatives of a choice failed, for conflict-directed backjumping
//! (Prosser, "Hybrid algorithms for the constraint satisfaction problem", 1993).
//!
//! A *conflict* is a set of resources. It states that at this point of the search, every state that
//! agrees with the current one on those resources is a dead end. So an empty conflict proves that
//! there is no linearization.
//!
//! If an alternative fails with a conflict that it did not touch, then every other alternative that
//! does not touch it fails too. Only the others are tried, and only their reasons count.

use std::collections::BTreeSet;

use super::resources::ResourceId;

pub(super) type Conflict = BTreeSet<ResourceId>;

/// The reasons why the alternatives of one choice have failed so far.
#[derive(Default)]
pub(super) struct Reasons {
    /// Conflicts that the alternative did not touch.
    untouched: Vec<Conflict>,
    touched: Vec<FailedAlternative>,
}

struct FailedAlternative {
    footprint: Vec<ResourceId>,
    conflict: Conflict,
}

impl Reasons {
    /// Records that an alternative which may change `footprint` led to `conflict`. Beside each
    /// resource itself, `inputs` decide how the alternative changes it.
    pub(super) fn add(
        &mut self,
        footprint: Vec<ResourceId>,
        inputs: Vec<ResourceId>,
        mut conflict: Conflict,
    ) {
        if touches(&footprint, &conflict) {
            conflict.extend(inputs);
            self.touched.push(FailedAlternative { footprint, conflict });
        } else {
            self.untouched.push(conflict);
        }
    }

    /// Returns a conflict that every remaining alternative must touch, if one is known.
    pub(super) fn required(&self) -> Option<&Conflict> {
        self.untouched.iter().min_by_key(|conflict| conflict.len())
    }

    /// Returns whether an alternative that may change `footprint` can avoid the known conflicts.
    pub(super) fn allow(&self, footprint: &[ResourceId]) -> bool {
        self.untouched.iter().all(|conflict| touches(footprint, conflict))
    }

    /// Returns the conflict of the whole choice, once all allowed alternatives have failed.
    pub(super) fn conflict(&self) -> Conflict {
        let needed = self.touched.iter().filter(|failed| self.allow(&failed.footprint));
        needed.map(|failed| &failed.conflict).chain(&self.untouched).flatten().copied().collect()
    }
}

fn touches(footprint: &[ResourceId], conflict: &Conflict) -> bool {
    footprint.iter().any(|resource| conflict.contains(resource))
}
