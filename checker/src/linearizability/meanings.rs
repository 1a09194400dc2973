//! Checks a key-value history with each meaning that the results of its updates may have.

use super::verdict::Verdict;
use crate::history::operation::{History, Meaning};
use crate::model::built_in::Model;
use crate::model::objects::kv::results::{Candidates, possible_meanings};

/// The check that decides, of those with different meanings.
pub(crate) struct Interpreted<T> {
    pub(crate) checked: T,
    /// A function whose doubtful results fit no meaning. `checked` then ignores them.
    pub(crate) doubtful: Option<String>,
}

/// Calls `check` until the history is linearizable with one meaning for each function. Otherwise
/// returns an undecided check, or else the violation of the meanings that fit longest. `verdict_of`
/// returns `None` for some undecided checks.
pub(crate) fn with_each_meaning<T, E>(
    history: &History,
    model: &Model,
    check: impl Fn(&History) -> Result<T, E>,
    verdict_of: fn(&T) -> Option<&Verdict>,
) -> Result<Interpreted<T>, E> {
    let is_open = *model == Model::Kv && history.result_meanings.is_none();
    let all = if is_open { possible_meanings(history) } else { Vec::new() };
    if all.is_empty() {
        return Ok(Interpreted { checked: check(history)?, doubtful: None });
    }
    let mut interpreted = history.clone();
    let mut best_of = |functions: &[Candidates]| {
        let mut best: Option<(u32, T)> = None;
        for meanings in combinations(functions) {
            interpreted.result_meanings = Some(meanings);
            let checked = check(&interpreted)?;
            let fits_until = match verdict_of(&checked) {
                Some(Verdict::Valid(_)) => return Ok(checked),
                Some(Verdict::Invalid(explanation)) => {
                    history.operation(explanation.operation).ret()
                }
                Some(Verdict::Unknown(_)) | None => u32::MAX,
            };
            if best.as_ref().is_none_or(|(furthest, _)| *furthest < fits_until) {
                best = Some((fits_until, checked));
            }
        }
        Ok(best.expect("there is always a combination").1)
    };
    let is_violation = |checked: &T| matches!(verdict_of(checked), Some(Verdict::Invalid(_)));
    // A violation that needs no result is found sooner, and rests on no meaning.
    let mut checked = best_of(&[])?;
    let unless_doubtful = |function: &Candidates| {
        if function.is_doubtful { Candidates::default() } else { *function }
    };
    let clear: Vec<Candidates> = all.iter().map(unless_doubtful).collect();
    if !is_violation(&checked) && clear.iter().any(|function| !function.meanings.is_empty()) {
        checked = best_of(&clear)?;
    }
    let is_doubtful = |function: &Candidates| function.is_doubtful && !function.meanings.is_empty();
    let doubtful = history.functions().zip(&all).find(|(_, function)| is_doubtful(function));
    let Some((f, _)) = doubtful.filter(|_| !is_violation(&checked)) else {
        return Ok(Interpreted { checked, doubtful: None });
    };
    Ok(match best_of(&all)? {
        with_all if is_violation(&with_all) => {
            Interpreted { checked, doubtful: Some(f.to_owned()) }
        }
        with_all => Interpreted { checked: with_all, doubtful: None },
    })
}

/// Returns each way to choose one meaning for each of `functions` that has some.
fn combinations(functions: &[Candidates]) -> Vec<Vec<Option<Meaning>>> {
    let mut combinations = vec![Vec::new()];
    for Candidates { meanings, .. } in functions {
        let mut longer = Vec::new();
        for start in &combinations {
            let choices = (0..meanings.len().max(1)).map(|index| meanings.get(index).copied());
            longer.extend(choices.map(|choice| [&start[..], &[choice]].concat()));
        }
        combinations = longer;
    }
    combinations
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::engines::options::Options;
    use crate::history::operation::History;
    use crate::history::read::read_bytes;
    use crate::linearizability::check;

    #[test]
    fn one_undecided_meaning_prevents_a_violation() {
        // The first result is no old value, and the third is no new one.
        let text = r#"{"process":1,"f":"append","key":"k","value":"a","output":"a","call":1,"return":2}
                      {"process":1,"f":"append","key":"k","value":"b","output":"ab","call":3,"return":4}
                      {"process":1,"f":"append","key":"k","value":"c","output":"ab","call":5,"return":6}"#;
        let recording = read_bytes(text.as_bytes(), "h.jsonl", None).unwrap();
        let history = History::from_events(&recording.events).unwrap();
        let is_violation_unless = |undecided: usize| {
            let calls = Cell::new(0);
            let check_unless_undecided = |history: &History| {
                let verdict = check(history, &Model::Kv, &Options::default());
                verdict.map(|verdict| {
                    Some(verdict).filter(|_| calls.replace(calls.get() + 1) != undecided)
                })
            };
            let result =
                with_each_meaning(&history, &Model::Kv, check_unless_undecided, Option::as_ref);
            matches!(result.unwrap().checked, Some(Verdict::Invalid(_)))
        };
        // The first check ignores the results, and the others read them as new and as old values.
        assert_eq!([0, 1, 2, 3].map(is_violation_unless), [true, false, false, true]);
    }
}
