//! The values that a counter can have if any subset of some additions took effect.

/// Maximum number of separate ranges that are stored.
const MAX_RANGES: usize = 4_096;
/// Maximum number of subsets that all searches of one counter try together.
const MAX_SUBSETS: usize = 20_000_000;

/// The reason why a guarantee is undecided if [`PossibleSums::contains`] gives up.
pub(super) const TOO_MANY_SUMS: &str =
    "the additions have too many different sums to search; add small amounts, such as 1";

/// An inclusive range of sums.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Range {
    low: i128,
    high: i128,
}

/// A set of sums.
#[derive(Debug)]
pub(super) struct PossibleSums {
    /// The sums of most amounts, in ascending order. There is at least one range.
    ranges: Vec<Range>,
    /// The amounts that would have made too many ranges. Their subsets are searched instead.
    searched: Vec<i128>,
    subsets_left: usize,
}

impl PossibleSums {
    pub(super) fn new(certain: i128) -> Self {
        let ranges = vec![Range { low: certain, high: certain }];
        PossibleSums { ranges, searched: Vec::new(), subsets_left: MAX_SUBSETS }
    }

    /// Adds an `amount` that may or may not have taken effect.
    pub(super) fn add_optional(&mut self, amount: i128) {
        let shift = |range: &Range| Range { low: range.low + amount, high: range.high + amount };
        let mut ranges: Vec<Range> = self.ranges.iter().map(shift).collect();
        ranges.extend(&self.ranges);
        ranges.sort();
        ranges.dedup_by(|next, range| {
            let touches = next.low <= range.high + 1;
            if touches {
                range.high = range.high.max(next.high);
            }
            touches
        });
        if ranges.len() <= MAX_RANGES {
            self.ranges = ranges;
        } else {
            // The search decides on the largest amounts first, which rule out the most subsets.
            let position = self.searched.partition_point(|other| other.abs() > amount.abs());
            self.searched.insert(position, amount);
        }
    }

    /// Returns whether some subset of the amounts gives `sum`, or `None` if the search gives up.
    pub(super) fn contains(&mut self, sum: i128) -> Option<bool> {
        self.subsets_left = self.subsets_left.checked_sub(self.searched.len())?;
        // Each entry has the number of searched amounts that are decided, what remains of `sum`, and
        // the bounds of what the undecided amounts can give.
        let (low, high) = self.bounds();
        let mut pending = vec![(0, sum, Range { low, high })];
        while let Some((decided, rest, bounds)) = pending.pop() {
            if rest < bounds.low || bounds.high < rest {
                continue;
            }
            let Some(&amount) = self.searched.get(decided) else {
                let next = self.ranges.partition_point(|range| range.high < rest);
                if self.ranges.get(next).is_some_and(|range| range.low <= rest) {
                    return Some(true);
                }
                continue;
            };
            self.subsets_left = self.subsets_left.checked_sub(1)?;
            let bounds =
                Range { low: bounds.low - amount.min(0), high: bounds.high - amount.max(0) };
            // Most additions take effect, so that is tried first.
            pending.extend([(decided + 1, rest, bounds), (decided + 1, rest - amount, bounds)]);
        }
        Some(false)
    }

    /// Returns the lowest and the highest sum.
    pub(super) fn bounds(&self) -> (i128, i128) {
        let decrease: i128 = self.searched.iter().map(|amount| *amount.min(&0)).sum();
        let increase: i128 = self.searched.iter().map(|amount| *amount.max(&0)).sum();
        (self.ranges[0].low + decrease, self.ranges[self.ranges.len() - 1].high + increase)
    }
}
