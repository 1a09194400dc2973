//! A stable sort by integer keys whose code is not duplicated for each item type.
//!
//! Every call of the standard `sort_by_key` instantiates a whole sorting algorithm. Such copies
//! would make up a sixth of this crate's optimised code.

/// Sorts `items` by `key`. Items with equal keys stay in their order.
pub(crate) fn by_key<T, K: Into<u64>>(items: &mut [T], key: impl Fn(&T) -> K) {
    if !items.is_sorted_by_key(|item| key(item).into()) {
        let mut keys = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            keys.push((key(item).into(), index));
        }
        sort_by_swapping(keys, &mut |one, other| items.swap(one, other));
    }
}

/// Sorts items by calling `swap`. `keys` holds each item's sort key and current index.
fn sort_by_swapping(mut keys: Vec<(u64, usize)>, swap: &mut dyn FnMut(usize, usize)) {
    keys.sort_unstable();
    for start in 0..keys.len() {
        // Follow one cycle of the permutation. Mark each finished position by making it point to
        // itself.
        let mut position = start;
        loop {
            let source = std::mem::replace(&mut keys[position].1, position);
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
            super::by_key(&mut items, |item| item.0);
            assert_eq!(items, expected);
        }
    }
}
