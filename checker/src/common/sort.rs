//! Stable sorts whose code is not duplicated for each item type.
//!
//! Every call of the standard `sort_by_key` instantiates a whole sorting algorithm. Use these
//! functions instead, except on hot paths.

use std::cmp::Ordering;

/// Sorts `items` by an integer `key`, which is faster than [`by`]. Items with equal keys stay in
/// their order.
pub fn by_key<T, K: Into<u64>>(items: &mut [T], key: impl Fn(&T) -> K) {
    let mut previous = 0;
    let is_sorted = items.iter().all(|item| {
        let current = key(item).into();
        std::mem::replace(&mut previous, current) <= current
    });
    if !is_sorted {
        let mut keys = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            keys.push((key(item).into(), index));
        }
        apply_order(order_of_keys(keys), &mut |one, other| items.swap(one, other));
    }
}

/// Sorts `items` by any ordered `key`, which is called for each comparison. Items with equal keys
/// stay in their order.
pub fn by<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    with(items, |one, other| key(one).cmp(&key(other)));
}

/// Sorts `items` with the function `compare`. Equal items stay in their order.
pub fn with<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let order = order_of_indices(items.len(), &|one, other| compare(&items[one], &items[other]));
    apply_order(order, &mut |one, other| items.swap(one, other));
}

/// Returns the items' indices in sorted order. `keys` holds each item's sort key and index.
fn order_of_keys(mut keys: Vec<(u64, usize)>) -> Vec<usize> {
    keys.sort_unstable();
    keys.into_iter().map(|(_, index)| index).collect()
}

/// Returns the indices below `count` in sorted order.
fn order_of_indices(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..count).collect();
    order.sort_by(|&one, &other| compare(one, other));
    order
}

/// Moves the item at the index `order[position]` to each `position`, by calling `swap`.
fn apply_order(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        // Follow one cycle of the permutation. Mark each finished position by making it point to
        // itself.
        let mut position = start;
        loop {
            let source = std::mem::replace(&mut order[position], position);
            if source == start {
                break;
            }
            swap(position, source);
            position = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    #[test]
    fn matches_the_standard_stable_sort() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for length in 0..200 {
            let key_range = rng.random_range(1..=length + 1);
            let mut items: Vec<(u32, u32)> =
                (0..length).map(|index| (rng.random_range(0..key_range), index)).collect();
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.0);
            let mut compared = items.clone();
            super::by_key(&mut items, |item| item.0);
            assert_eq!(items, expected);
            super::by(&mut compared, |item| item.0);
            assert_eq!(compared, expected);
        }
    }
}
