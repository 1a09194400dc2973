//! Computes, for each register value, the last point in the history at which an operation could
//! observe it.
//!
//! A value is needed by a read of it, by a compare-and-set that expects it, and by a failed
//! compare-and-set that expected a different value, each until it returns. An indeterminate
//! compare-and-set needs its expected value only as long as its new value is needed. After that
//! point, a write of the value is unobservable, because only another write could follow it.

use std::collections::BinaryHeap;

use super::action::RegisterAction;

/// Sentinel history position for a value that no operation ever observes.
pub(super) const NEVER_OBSERVED: u32 = 0;

/// Returns, for each value, the last history position at which some operation could still observe
/// it. Such a position is a completion, so it is never 0.
pub(super) fn last_observable_positions(
    values: usize,
    completed: impl Iterator<Item = (RegisterAction, u32)>,
    indeterminate: impl Iterator<Item = RegisterAction>,
) -> Vec<u32> {
    let mut last = vec![NEVER_OBSERVED; values];
    // A failed compare-and-set can observe any value except the one that it expected. `latest`
    // holds the expected value and completion of the last failed one. `other` is the completion of
    // the last failed one with a different expected value.
    let (mut latest, mut other): (Option<(u32, u32)>, u32) = (None, NEVER_OBSERVED);
    for (action, ret) in completed {
        match action {
            RegisterAction::Read(value) | RegisterAction::Cas(value, _) => {
                last[value as usize] = last[value as usize].max(ret);
            }
            RegisterAction::Mismatch(value) => match latest {
                Some((known, _)) if known == value => {
                    latest = latest.max(Some((known, ret)));
                }
                Some((_, position)) if position > ret => other = other.max(ret),
                _ => {
                    other = other.max(latest.map_or(NEVER_OBSERVED, |(_, position)| position));
                    latest = Some((value, ret));
                }
            },
            RegisterAction::Nothing | RegisterAction::Write(_) => {}
        }
    }
    if let Some((mismatched, position)) = latest {
        for (value, last) in last.iter_mut().enumerate() {
            *last = (*last).max(if value as u32 == mismatched { other } else { position });
        }
    }
    propagate_through_indeterminate_cas(&mut last, indeterminate);
    last
}

/// Updates `last`, the last position at which each value is needed, for indeterminate
/// compare-and-sets. Such an operation can turn its expected value into its new value, so the
/// expected value is needed for as long as the new one is.
fn propagate_through_indeterminate_cas(
    last: &mut [u32],
    indeterminate: impl Iterator<Item = RegisterAction>,
) {
    let mut expected_for: Vec<Vec<u32>> = vec![Vec::new(); last.len()];
    for action in indeterminate {
        if let RegisterAction::Cas(expected, new) = action {
            expected_for[new as usize].push(expected);
        }
    }
    // Process the value that is needed longest first, so that each value is processed only once.
    let mut open: BinaryHeap<(u32, u32)> = last.iter().copied().zip(0..).collect();
    while let Some((position, new)) = open.pop() {
        for expected in std::mem::take(&mut expected_for[new as usize]) {
            if last[expected as usize] < position {
                last[expected as usize] = position;
                open.push((position, expected));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_cas_can_observe_every_value_except_the_expected_one() {
        let mismatch = |value, ret| (RegisterAction::Mismatch(value), ret);
        let required_value = |completed: &[(RegisterAction, u32)]| {
            last_observable_positions(3, completed.iter().copied(), std::iter::empty())
        };
        assert_eq!(required_value(&[mismatch(0, 4)]), [0, 4, 4]);
        assert_eq!(required_value(&[mismatch(0, 4), mismatch(1, 7)]), [7, 4, 7]);
        assert_eq!(required_value(&[mismatch(0, 4), mismatch(1, 7), mismatch(0, 9)]), [7, 9, 9]);
        assert_eq!(required_value(&[mismatch(1, 7), mismatch(1, 8), mismatch(2, 3)]), [8, 3, 8]);
    }

    #[test]
    fn an_indeterminate_cas_keeps_its_expected_value_needed() {
        let indeterminate =
            [RegisterAction::Cas(0, 1), RegisterAction::Cas(1, 2), RegisterAction::Cas(3, 0)];
        let completed = [(RegisterAction::Read(2), 5), (RegisterAction::Cas(0, 3), 2)];
        let required_value =
            last_observable_positions(4, completed.into_iter(), indeterminate.into_iter());
        assert_eq!(required_value, [5, 5, 5, 5]);
    }
}
