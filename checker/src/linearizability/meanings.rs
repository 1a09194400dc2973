//! Checks a key-value history with the meanings that the results of its updates have, or may have.

use super::verdict::Verdict;
use crate::history::operation::{History, Meaning};
use crate::model::built_in::{Model, UpdateResults};
use crate::model::objects::kv::results::{
    empty_deletes, possible_meanings, stated_meanings, written_words,
};

/// The check that decides, of those with different meanings.
pub(crate) struct Interpreted<T> {
    pub(crate) checked: T,
    /// If the history is linearizable only while its results are unchecked, the violation of the
    /// meanings that fit longest. `checked` then ignores the results.
    pub(crate) misfit: Option<T>,
}

/// Calls `check` with the meanings that `model` states. If it states none, calls it until the
/// history is linearizable with one meaning for each function. `verdict_of` returns `None` for some
/// undecided checks.
pub(crate) fn with_each_meaning<T, E>(
    history: &History,
    model: &Model,
    check: impl Fn(&History) -> Result<T, E>,
    verdict_of: fn(&T) -> Option<&Verdict>,
) -> Result<Interpreted<T>, E> {
    let decided = |checked| Interpreted { checked, misfit: None };
    let possible = match model {
        _ if history.result_meanings.is_some() => Vec::new(),
        Model::Kv { results: UpdateResults::Unstated, .. } => possible_meanings(history),
        Model::Kv { results: UpdateResults::Stated(meanings), .. } => {
            return check(&with_meanings(history, stated_meanings(history, meanings))).map(decided);
        }
        _ => Vec::new(),
    };
    if possible.iter().all(Vec::is_empty) {
        return check(history).map(decided);
    }
    // A violation that needs no result is found sooner, and rests on no meaning.
    let unchecked = check(&with_meanings(history, Vec::new()))?;
    if matches!(verdict_of(&unchecked), Some(Verdict::Invalid(_))) {
        return Ok(decided(unchecked));
    }
    let mut best: Option<(u32, T)> = None;
    for meanings in combinations(&possible) {
        let checked = check(&with_meanings(history, meanings))?;
        let fits_until = match verdict_of(&checked) {
            Some(Verdict::Valid(_)) => return Ok(decided(checked)),
            Some(Verdict::Invalid(explanation)) => history.operation(explanation.operation).ret(),
            Some(Verdict::Unknown(_)) | None => u32::MAX,
        };
        if best.as_ref().is_none_or(|(furthest, _)| *furthest < fits_until) {
            best = Some((fits_until, checked));
        }
    }
    Ok(match best.expect("there is always a combination") {
        (u32::MAX, undecided) => decided(undecided),
        (_, violation) => Interpreted { checked: unchecked, misfit: Some(violation) },
    })
}

/// Returns `history` with the `meanings` of its functions. If no function has one, the deletes that
/// found nothing count as having taken effect.
fn with_meanings(history: &History, meanings: Vec<Option<Meaning>>) -> History {
    let mut interpreted = history.clone();
    if meanings.iter().all(Option::is_none) {
        empty_deletes(history).into_iter().for_each(|id| interpreted.forget_result(id));
    }
    interpreted.written_words = written_words(history);
    interpreted.result_meanings = Some(meanings);
    interpreted
}

/// Returns each way to choose one meaning for each of `functions` that has some.
fn combinations(functions: &[Vec<Meaning>]) -> Vec<Vec<Option<Meaning>>> {
    let mut combinations = vec![Vec::new()];
    for meanings in functions {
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
    use crate::history::read::read_bytes;
    use crate::linearizability::check;

    #[test]
    fn one_undecided_meaning_prevents_a_counterexample() {
        // The first result is no old value, and the third is no new one.
        let text = r#"{"process":1,"f":"append","key":"k","value":"a","output":"a","call":1,"return":2}
                      {"process":1,"f":"append","key":"k","value":"b","output":"ab","call":3,"return":4}
                      {"process":1,"f":"append","key":"k","value":"c","output":"ab","call":5,"return":6}"#;
        let recording = read_bytes(text.as_bytes(), "h.jsonl", None).unwrap();
        let history = History::from_events(&recording.events).unwrap();
        let misfits_unless = |undecided: usize| {
            let calls = Cell::new(0);
            let check_unless_undecided = |history: &History| {
                let verdict = check(history, &Model::KV, &Options::default());
                verdict.map(|verdict| {
                    Some(verdict).filter(|_| calls.replace(calls.get() + 1) != undecided)
                })
            };
            let result =
                with_each_meaning(&history, &Model::KV, check_unless_undecided, Option::as_ref);
            result.unwrap().misfit.is_some()
        };
        // The first check ignores the results, and the others read them as old and as new values.
        assert_eq!([0, 1, 2, 3].map(misfits_unless), [true, false, false, true]);
    }
}
