//! Counts how many intervals cover each point of a range, while intervals are removed. The stack
//! checker uses this to find instants at which the stack may be empty.
//!
//! This is a segment tree over the points. Each node stores the minimum count in its subtree, and
//! the number of removed intervals that covered the whole subtree. Removing an interval and finding
//! the next uncovered point both take logarithmic time.

use std::ops::Range;

/// A segment tree that counts the intervals that cover each point.
#[derive(Debug)]
pub(super) struct IntervalCoverage {
    /// Number of leaves, a power of two. Node 1 is the root, and nodes from `width` on are the
    /// points.
    width: usize,
    /// For each tree node, the smallest number of intervals that cover any one point below it.
    /// Removals stored at the node's ancestors have not been subtracted yet.
    min_coverage: Vec<u32>,
    /// For each tree node, the number of interval removals that apply to its whole subtree. They
    /// are not propagated to its children (a lazy update).
    removed: Vec<u32>,
}

impl IntervalCoverage {
    /// Creates a tree in which point `i` is covered `counts[i]` times.
    pub(super) fn new(counts: &[u32]) -> Self {
        let width = counts.len().next_power_of_two();
        let mut min_coverage = vec![u32::MAX; 2 * width];
        min_coverage[width..width + counts.len()].copy_from_slice(counts);
        for node in (1..width).rev() {
            min_coverage[node] = min_coverage[2 * node].min(min_coverage[2 * node + 1]);
        }
        IntervalCoverage { width, min_coverage, removed: vec![0; width] }
    }

    /// Removes one interval that covers `points`.
    pub(super) fn remove_interval(&mut self, points: Range<usize>) {
        if points.is_empty() {
            return;
        }
        let (mut left, mut right) = (points.start + self.width, points.end + self.width);
        while left < right {
            if left % 2 == 1 {
                self.decrement_subtree(left);
                left += 1;
            }
            if right % 2 == 1 {
                right -= 1;
                self.decrement_subtree(right);
            }
            (left, right) = (left / 2, right / 2);
        }
        self.update_ancestors(points.start + self.width);
        self.update_ancestors(points.end - 1 + self.width);
    }

    fn decrement_subtree(&mut self, node: usize) {
        self.min_coverage[node] -= 1;
        if let Some(removed) = self.removed.get_mut(node) {
            *removed += 1;
        }
    }

    fn update_ancestors(&mut self, mut node: usize) {
        while node > 1 {
            node /= 2;
            let min_coverage = self.min_coverage[2 * node].min(self.min_coverage[2 * node + 1]);
            self.min_coverage[node] = min_coverage - self.removed[node];
        }
    }

    /// Returns the first point at or after `from` that no interval covers.
    pub(super) fn next_uncovered(&self, from: usize) -> Option<usize> {
        if from >= self.width {
            return None;
        }
        let mut node = from + self.width;
        // Sum the removals recorded at the node's ancestors. A subtree has an uncovered point if
        // its `min_coverage` equals that sum.
        let above = |node: usize| std::iter::successors(Some(node / 2), |node| Some(node / 2));
        let mut removed: u32 =
            above(node).take_while(|&node| node > 0).map(|node| self.removed[node]).sum();
        while self.min_coverage[node] != removed {
            while node % 2 == 1 {
                node /= 2;
                if node == 0 {
                    return None;
                }
                removed -= self.removed[node];
            }
            node += 1;
        }
        while node < self.width {
            removed += self.removed[node];
            node *= 2;
            node += usize::from(self.min_coverage[node] != removed);
        }
        Some(node - self.width)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    #[test]
    fn next_free_agrees_with_naive_counting() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for points in 0..70 {
            let mut span = |_| {
                let ends = [0; 2].map(|_| rng.random_range(0..=points));
                ends[0].min(ends[1])..ends[0].max(ends[1])
            };
            let spans: Vec<Range<usize>> = (0..20).map(&mut span).collect();
            let covers = |point: usize| move |span: &&Range<usize>| span.contains(&point);
            let count = |spans: &[Range<usize>], point| spans.iter().filter(covers(point)).count();
            let counts: Vec<u32> = (0..points).map(|point| count(&spans, point) as u32).collect();
            let mut coverage = IntervalCoverage::new(&counts);
            for removed in 0..=spans.len() {
                let left = &spans[removed..];
                for from in 0..=points {
                    let free = (from..points).find(|&point| count(left, point) == 0);
                    assert_eq!(coverage.next_uncovered(from), free, "{left:?} from {from}");
                }
                if let Some(span) = left.first() {
                    coverage.remove_interval(span.clone());
                }
            }
        }
    }
}
