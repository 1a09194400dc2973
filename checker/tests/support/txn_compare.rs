//! Compares the transaction checker with the brute-force definitions.

use rashomon_checker::internal::transactions::check::check;
use rashomon_checker::internal::transactions::input::history::History;
use rashomon_checker::internal::transactions::input::read::read_bytes;
use rashomon_checker::internal::transactions::level::Isolation;
use rashomon_checker::internal::transactions::report::{Answer, Options, Report};
use rashomon_checker::internal::verifier::transactions::verify;
use rashomon_checker::verdict::Level;

use crate::txn_oracle::{satisfies, satisfies_as_sets, satisfies_in_order};

/// Compares the checker with the definition at every level. Returns the number of levels that hold,
/// or a description of the disagreement.
pub(crate) fn compare(text: &str) -> Result<usize, String> {
    let history = read_bytes(text.as_bytes(), "case").map_err(|error| error.to_string())?;
    let report = check(&history, &Options::default());
    let mut valid = 0;
    for level in Level::all() {
        let expected = satisfies(&history, level);
        valid += usize::from(expected);
        let answer = report.answer(level);
        let is_right = match answer {
            Answer::Valid => expected,
            Answer::Violation(_) => !expected,
            Answer::Unknown(_) => false,
        };
        if !is_right {
            return Err(format!("{level} holds: {expected}, but the answer is {answer:?}"));
        }
    }
    if report.witnesses.len() != report.strongest().len() {
        return Err("a level without a witness".to_owned());
    }
    for witness in &report.witnesses {
        verify(&history, witness).map_err(|error| format!("{}: {error}", witness.level))?;
    }
    for violation in &report.violations {
        let cycle = violation.steps.iter().zip(violation.steps.iter().cycle().skip(1));
        let is_closed = cycle.into_iter().all(|(step, next)| step.to == next.from);
        if !is_closed || violation.steps.is_empty() == violation.sentence.is_none() {
            return Err(format!("expected either a closed cycle or a sentence: {violation}"));
        }
    }
    Ok(valid)
}

/// Rewrites lists as sets, or register values as versions, and compares the checker with the
/// definition.
pub(crate) fn compare_notation(text: &str) -> Result<(), String> {
    let read = |text: &str| read_bytes(text.as_bytes(), "case").map_err(|error| error.to_string());
    let (definition, other): (fn(&History, Level) -> bool, String) = match text.contains("append") {
        true => (satisfies_as_sets, text.replace("append", "add")),
        false => {
            (satisfies_in_order, text.lines().map(|line| with_versions(line) + "\n").collect())
        }
    };
    let (plain, history) = (read(text)?, read(&other)?);
    let report = check(&history, &Options::default());
    match agrees(&report, |level| definition(&plain, level))? {
        true => {}
        false => return Err(format!("not decided:\n{other}")),
    }
    report.witnesses.iter().try_for_each(|witness| {
        verify(&history, witness).map_err(|error| format!("{}: {error}\n{other}", witness.level))
    })
}

/// Compares `report` with `definition` for prefix consistency and stronger levels. Returns whether
/// all of them were decided.
fn agrees(report: &Report, definition: impl Fn(Level) -> bool) -> Result<bool, String> {
    let mut is_decided = true;
    for level in Level::all().filter(|level| level.isolation >= Isolation::PrefixConsistency) {
        let (holds, answer) = (definition(level), report.answer(level));
        match answer {
            Answer::Unknown(_) => is_decided = false,
            Answer::Valid if holds => {}
            Answer::Violation(_) if !holds => {}
            _ => return Err(format!("{level} holds: {holds}, but the answer is {answer:?}")),
        }
    }
    Ok(is_decided)
}

/// Adds each written value as its own version: `["w",0,3]` becomes `["w",0,3,3]`.
fn with_versions(line: &str) -> String {
    let mut parts = line.split(']');
    let mut all = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let value = all.rsplit(',').next().unwrap_or_default().to_owned();
        if value.parse::<i64>().is_ok() {
            all += &format!(",{value}");
        }
        all = all + "]" + part;
    }
    all
}
