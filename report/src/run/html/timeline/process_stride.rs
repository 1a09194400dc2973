//! Infers which processes belong to the same client, for histories that do not record the number of
//! clients.
//!
//! After an indeterminate operation, a client continues under a new process number. In Jepsen's
//! histories and in Rashomon's, the new number is the old one plus the number of clients.

use std::collections::BTreeMap;

use rashomon_checker::internal::history::operation::Outcome;

/// Maximum number of guesses for the difference between a client's successive process numbers.
const MAX_CANDIDATES: usize = 200;

/// Infers the stride, the difference between a client's successive process numbers, from each
/// operation's process and outcome. Returns `u16::MAX` if no stride fits, so that every process
/// counts as a separate client.
pub fn stride(operations: impl Iterator<Item = (u64, Outcome)>) -> u16 {
    // The outcome of each process's last operation.
    let last_outcomes: BTreeMap<u64, Outcome> = operations.collect();
    let was_abandoned = |process: u64| last_outcomes.get(&process) == Some(&Outcome::Info);
    let Some(first_abandoned) =
        last_outcomes.keys().copied().find(|&process| was_abandoned(process))
    else {
        return u16::MAX;
    };
    let fits = |stride: &u64| {
        let later = last_outcomes.range(stride..);
        later.clone().next().is_some()
            && later.into_iter().all(|(process, _)| was_abandoned(process - stride))
    };
    let strides = last_outcomes
        .range(first_abandoned + 1..)
        .map(|(process, _)| process - first_abandoned)
        .take(MAX_CANDIDATES);
    strides.into_iter().find(fits).and_then(|it| u16::try_from(it).ok()).unwrap_or(u16::MAX)
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::history::operation::Outcome;

    use super::*;

    #[test]
    fn process_number_stride_is_inferred_from_indeterminate_operations() {
        let (ok, info) = (Outcome::Ok, Outcome::Info);
        let three_clients = [(0, ok), (1, info), (2, info), (4, info), (0, ok), (5, ok), (7, ok)];
        assert_eq!(stride(three_clients.into_iter()), 3);
        assert_eq!(stride([(0, ok), (1, ok), (17, ok)].into_iter()), u16::MAX);
        assert_eq!(stride([(0, info), (1, ok), (17, ok)].into_iter()), 17);
        assert_eq!(stride([(3, info), (1, ok), (5, ok)].into_iter()), u16::MAX);
    }
}
