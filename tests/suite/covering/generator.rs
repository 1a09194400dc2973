//! Generates a seeded covering array: a list of cells in which every pair of values occurs.
//!
//! A bug or a refusal ends a run early, and would hide what the cell's other pairs do. So a pair
//! counts as covered only in a cell that has no more of these *masks* than the pair itself needs.

use rand::SeedableRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

/// A set of one dimension's values, with one bit for each.
pub(crate) type Values = u128;

/// A set of cells: those that have one of the given values in each of the given dimensions.
pub(crate) type Pattern = Vec<(usize, Values)>;

/// The index of a value for each dimension.
pub(crate) type Row = Vec<usize>;

pub(crate) fn matches(row: &Row, pattern: &Pattern) -> bool {
    pattern.iter().all(|(dimension, values)| values & 1 << row[*dimension] != 0)
}

/// Returns the set of all values of a dimension that has `size` values.
pub(super) fn all_values(size: usize) -> Values {
    Values::MAX >> (Values::BITS as usize - size)
}

/// Returns rows in which each of `required` occurs with as few of `masks` as possible. `sizes` has
/// the number of values of each dimension. Earlier patterns are packed first, so list those of the
/// largest dimensions first.
pub(crate) fn generate(
    sizes: &[usize],
    required: &[Pattern],
    masks: &[Pattern],
    seed: u64,
) -> Vec<Row> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let everything: Vec<Values> = sizes.iter().copied().map(all_values).collect();
    // Patterns share rows only if they need the same masks.
    let mut groups: Vec<(Vec<&Pattern>, Vec<&Pattern>)> = Vec::new();
    for pattern in required {
        let avoided = avoidable_masks(&narrowed(&everything, pattern), masks);
        match groups.iter_mut().find(|group| group.0 == avoided) {
            Some(group) => group.1.push(pattern),
            None => groups.push((avoided, vec![pattern])),
        }
    }
    let mut rows = Vec::new();
    for (avoided, mut missing) in groups {
        while !missing.is_empty() {
            let mut choices = everything.clone();
            for pattern in &missing {
                let is_open = |(dimension, values): &(usize, Values)| choices[*dimension] & values;
                if pattern.iter().all(|it| is_open(it) != 0) {
                    let fewer = narrowed(&choices, pattern);
                    if fewer != choices && can_avoid(&fewer, &avoided) {
                        choices = fewer;
                    }
                }
            }
            let row = choose_row(choices, &avoided, &mut rng);
            missing.retain(|pattern| !matches(&row, pattern));
            rows.push(row);
        }
    }
    rows.shuffle(&mut rng);
    rows
}

fn narrowed(choices: &[Values], pattern: &Pattern) -> Vec<Values> {
    let mut choices = choices.to_vec();
    pattern.iter().for_each(|(dimension, values)| choices[*dimension] &= values);
    choices
}

/// Returns a maximal list of the `masks` that one row of `choices` can avoid together.
fn avoidable_masks<'a>(choices: &[Values], masks: &'a [Pattern]) -> Vec<&'a Pattern> {
    let mut avoided: Vec<&Pattern> = masks.iter().collect();
    if !can_avoid(choices, &avoided) {
        avoided.clear();
        for mask in masks {
            avoided.push(mask);
            if !can_avoid(choices, &avoided) {
                avoided.pop();
            }
        }
    }
    avoided
}

/// Returns whether some row of `choices` matches none of `masks`.
fn can_avoid(choices: &[Values], masks: &[&Pattern]) -> bool {
    // The ways to avoid a mask: the dimensions that still have a value outside it.
    let ways = |mask: &Pattern| mask.iter().filter(|it| choices[it.0] & !it.1 != 0).count();
    let possible = masks.iter().filter(|mask| mask.iter().all(|it| choices[it.0] & it.1 != 0));
    let Some(mask) = possible.min_by_key(|mask| ways(mask)) else { return true };
    mask.iter().any(|(dimension, values)| {
        choices[*dimension] & !values != 0
            && can_avoid(&narrowed(choices, &vec![(*dimension, !values)]), masks)
    })
}

/// Returns a random row of `choices` that matches none of `masks`.
fn choose_row(mut choices: Vec<Values>, masks: &[&Pattern], rng: &mut ChaCha8Rng) -> Row {
    let dimensions = choices.len();
    let choose = |dimension: usize| {
        let with = |value: usize| narrowed(&choices, &vec![(dimension, 1 << value)]);
        let values: Vec<usize> = (0..Values::BITS as usize)
            .filter(|value| choices[dimension] & 1 << value != 0 && can_avoid(&with(*value), masks))
            .collect();
        let value = *values.choose(rng).expect("the choices can avoid the masks");
        choices = with(value);
        value
    };
    (0..dimensions).map(choose).collect()
}
