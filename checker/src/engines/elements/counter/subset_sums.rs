//! Enumerates the ways in which additions can make up a difference.

use std::ops::RangeInclusive;

/// Maximum number of groups, which bounds the depth of the recursion.
const MAX_GROUPS: usize = 1024;

/// Interchangeable additions of one non-zero amount.
#[derive(Clone, Copy)]
pub(super) struct Group {
    pub(super) amount: i64,
    pub(super) available: u32,
}

/// Returns the range of the sums that `groups` can make up.
pub(super) fn reach(groups: &[Group]) -> RangeInclusive<i64> {
    let totals = || groups.iter().map(|group| group.amount * i64::from(group.available));
    totals().filter(|&total| total < 0).sum()..=totals().filter(|&total| total > 0).sum()
}

/// Calls `visit` with the number of additions to take from each group, and the rest of `difference`
/// that they leave, for each choice whose rest is within `tolerance`. Choices that take as much as
/// fits from the first groups come first.
///
/// Each attempt costs one unit of `fuel`, and `visit` may use up more. The enumeration is complete if
/// some fuel is left.
pub(super) fn for_each_choice(
    groups: &[Group],
    difference: i64,
    tolerance: &RangeInclusive<i64>,
    fuel: &mut usize,
    visit: &mut dyn FnMut(&[u32], i64, &mut usize),
) {
    let kept = &groups[..groups.len().min(MAX_GROUPS)];
    let all = reach(kept);
    let (low, high) = (all.start() + tolerance.start(), all.end() + tolerance.end());
    if (low..=high).contains(&difference) {
        let counts = vec![0; kept.len()];
        Enumeration { groups: kept, counts, fuel, visit }.choose(0, difference, low, high);
    }
    if kept.len() < groups.len() {
        *fuel = 0;
    }
}

struct Enumeration<'a> {
    groups: &'a [Group],
    counts: Vec<u32>,
    fuel: &'a mut usize,
    visit: &'a mut dyn FnMut(&[u32], i64, &mut usize),
}

impl Enumeration<'_> {
    /// Chooses the counts of the groups from `next` on. Together with the tolerance they reach from
    /// `low` to `high`, which includes `rest`.
    fn choose(&mut self, next: usize, rest: i64, low: i64, high: i64) {
        let Some(&Group { amount, available }) = self.groups.get(next) else {
            return (self.visit)(&self.counts, rest, self.fuel);
        };
        let total = amount * i64::from(available);
        let (low, high) = (low - total.min(0), high - total.max(0));
        // These counts leave a rest that the later groups can reach.
        let (least, most) =
            if amount > 0 { (rest - high, rest - low) } else { (low - rest, high - rest) };
        let least = (-(-least).div_euclid(amount.abs())).max(0);
        let most = most.div_euclid(amount.abs()).min(available.into());
        if least > most {
            return;
        }
        let closest = (rest / amount).clamp(least, most);
        for count in (least..=closest).rev().chain(closest + 1..=most) {
            if *self.fuel == 0 {
                return;
            }
            *self.fuel -= 1;
            self.counts[next] = count as u32;
            self.choose(next + 1, rest - count * amount, low, high);
        }
    }
}
