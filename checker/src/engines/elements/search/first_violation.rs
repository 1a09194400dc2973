//! Finds the first completion after which a history is not linearizable, by checking its prefixes.

use crate::common::bisect::{Probe, first_failure};
use crate::history::operation::NEVER;
use crate::model::budget::Resource;

/// A history with at most this many completions is left to the general engine if its first violation
/// is in doubt. For a longer one, any proved violation is reported.
const MAX_SHORT_HISTORY: usize = 32;

/// The result of checking a prefix of a history.
pub(in super::super) enum Answer<Solution> {
    Found(Solution),
    /// The prefix is not linearizable, but the events before the position `reached` are. `proved`
    /// may name a completion after which it is already not linearizable.
    Refuted {
        reached: u32,
        proved: Option<u32>,
    },
    Undecided,
}

impl<Solution> Answer<Solution> {
    /// Converts the solution. The answer is undecided if `convert` rejects it.
    pub(in super::super) fn and_then<Other>(
        self,
        convert: impl FnOnce(Solution) -> Option<Other>,
    ) -> Answer<Other> {
        match self {
            Answer::Found(solution) => convert(solution).map_or(Answer::Undecided, Answer::Found),
            Answer::Refuted { reached, proved } => Answer::Refuted { reached, proved },
            Answer::Undecided => Answer::Undecided,
        }
    }
}

/// How hard a search tries before it gives up.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in super::super) enum Effort {
    /// The verdict depends on the search.
    Full,
    /// The history is already known to be a violation.
    Brief,
}

/// Returns a linearization, or the position of the first completion that rules one out, or `None` if
/// `check` cannot decide.
///
/// `completions` holds the positions of all completions in ascending order, and `proved` one after
/// which the history is known not to be linearizable. `check` decides the events before a position.
pub(in super::super) fn order_or_first_violation(
    completions: &[u32],
    proved: Option<u32>,
    check: &mut dyn FnMut(u32, Effort) -> Result<Answer<Vec<u32>>, Resource>,
) -> Result<Option<Result<Vec<u32>, u32>>, Resource> {
    let index_of = |position: u32| completions.partition_point(|&other| other < position) as i64;
    // The index of the first violation is in `good..=bad`. A violation that was proved without a
    // search is usually the first one, and otherwise the first is usually close to `good`.
    let (good, bad, is_likely_first) = match proved {
        Some(proved) => (0, index_of(proved), true),
        None => match check(NEVER, Effort::Full)? {
            Answer::Found(order) => return Ok(Some(Ok(order))),
            Answer::Undecided => return Ok(None),
            Answer::Refuted { reached, proved } => {
                let bad = proved.map_or(completions.len() as i64 - 1, index_of);
                (index_of(reached), bad, proved.is_some())
            }
        },
    };
    let (guess, mut is_in_doubt) = (if is_likely_first { bad } else { good }, false);
    let first = first_failure(good..=bad, Some(guess), &mut |number| {
        match check(completions[number as usize] + 1, Effort::Brief) {
            Ok(Answer::Found(_)) => Probe::Passes,
            Ok(Answer::Refuted { reached, proved: None }) => {
                Probe::FailsEarlyIn(index_of(reached)..=number)
            }
            Ok(Answer::Refuted { reached, proved: Some(proved) }) => {
                Probe::FailsLateIn(index_of(reached)..=index_of(proved))
            }
            // A later prefix may still be refuted, and is a better answer than `bad`.
            Ok(Answer::Undecided) => {
                is_in_doubt = completions.len() <= MAX_SHORT_HISTORY;
                if is_in_doubt { Probe::Stop } else { Probe::Passes }
            }
            Err(_) => Probe::Stop,
        }
    });
    Ok((!is_in_doubt).then_some(Err(completions[first as usize])))
}
