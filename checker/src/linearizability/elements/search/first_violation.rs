//! Finds the first completion after which a history is not linearizable, by checking its prefixes.

use crate::history::NEVER;
use crate::linearizability::budget::Resource;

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
    let index_of = |position: u32| completions.partition_point(|&other| other < position);
    // The index of the first violation is in `good..=bad`. A violation that was proved without a
    // search is usually the first one, and otherwise the first is usually close to `good`.
    let (mut good, mut bad, mut is_likely_first) = match proved {
        Some(proved) => (0, index_of(proved), true),
        None => match check(NEVER, Effort::Full)? {
            Answer::Found(order) => return Ok(Some(Ok(order))),
            Answer::Undecided => return Ok(None),
            Answer::Refuted { reached, proved } => {
                let bad = proved.map_or(completions.len() - 1, index_of);
                (index_of(reached), bad, proved.is_some())
            }
        },
    };
    let mut stride = 1;
    while good < bad {
        let probe =
            if is_likely_first { bad - 1 } else { good.midpoint(bad).min(good + stride - 1) };
        match check(completions[probe] + 1, Effort::Brief) {
            Ok(Answer::Found(_)) => (good, stride) = (probe + 1, 4 * stride),
            Ok(Answer::Refuted { reached, proved }) => {
                good = good.max(index_of(reached));
                bad = proved.map_or(probe, index_of);
                is_likely_first = proved.is_some();
            }
            Ok(Answer::Undecided) if completions.len() <= MAX_SHORT_HISTORY => return Ok(None),
            // A later prefix may still be refuted, and is a better answer than `bad`.
            Ok(Answer::Undecided) => (good, stride) = (probe + 1, 16 * stride),
            Err(_) => break,
        }
    }
    Ok(Some(Err(completions[bad])))
}
