//! Tests the readers: writes valid histories and their mutants as other programs would, and compares
//! each verdict with the oracle's for the history as it was written.

mod clock;
mod forms;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::VerdictKind;

use self::forms::Form;
use crate::mutation::mutants::mutations;
use crate::mutation::recording::{SEEK, check};
use crate::mutation::subjects::{self, Subject};
use crate::scribe::Op;
use crate::thorough::cases;

/// Number of seeds for each subject. Each gives a valid history and a mutant.
const SEEDS: u64 = 2 + cases(4);
/// Number of mutants among which a violation is sought.
const MAX_ATTEMPTS: usize = 6;

/// The numbers of files for which the oracle has a verdict.
#[derive(Debug, Default)]
struct Tally {
    valid: u64,
    violations: u64,
    /// UNKNOWN, although the events themselves are decided.
    unknown: u64,
    /// Refused with an error, although the events themselves are accepted.
    refused: u64,
}

/// Returns the history of `seed`, and a mutant of it, preferably a violation. The oracles cannot
/// read a mutant that the checker refuses as malformed.
fn valid_and_mutant(subject: &Subject, seed: u64, rng: &mut ChaCha8Rng) -> Vec<Vec<Op>> {
    let mut ops = (subject.generate)(seed);
    // Only Jepsen's events have the flag that marks a seek.
    ops.iter_mut().filter(|op| op.f == SEEK).for_each(|op| op.f = "assign");
    let mut mutant = None;
    for _ in 0..MAX_ATTEMPTS {
        let at = rng.random_range(0..ops.len());
        let all = mutations(&ops, at);
        let mutation = all.choose(rng).filter(|mutation| !mutation.is_foreign);
        let Some(changed) = mutation.and_then(|mutation| mutation.apply(&ops, at)) else {
            continue;
        };
        let Ok(report) = check(&subject.spec, &changed) else { continue };
        mutant = Some(changed);
        if report.verdict() == VerdictKind::Violation {
            break;
        }
    }
    [ops].into_iter().chain(mutant).collect()
}

/// Checks `ops` in one `form`. Returns an error if the verdict contradicts the oracle.
fn compare(
    subject: &Subject,
    ops: &[Op],
    form: &Form,
    calls_per_tick: u64,
    tally: &mut Tally,
) -> Result<(), String> {
    let exact = form.expressible(ops);
    let (written, expected) = if form.is_rounded {
        let rounded = clock::rounded(&exact, calls_per_tick);
        let expected = clock::is_valid(subject, &rounded);
        (rounded, expected)
    } else {
        (exact.clone(), (subject.oracle)(&exact))
    };
    let Some(is_valid) = expected else { return Ok(()) };
    let text = form.write(&written);
    let map = form.mapping().map(|map| map.parse().expect("a mapping"));
    let checked = subject.spec.clone().map(map).check_reader(text.as_bytes(), "history");
    let direct = || check(&subject.spec, &exact).map(|report| report.verdict());
    let Ok(report) = checked else {
        tally.refused += u64::from(direct().is_ok());
        return Ok(());
    };
    match (report.verdict(), is_valid) {
        (VerdictKind::Valid, true) => tally.valid += 1,
        (VerdictKind::Violation, false) => tally.violations += 1,
        (VerdictKind::Unknown, _) if !report.why().is_empty() => {
            tally.unknown += u64::from(direct().is_ok_and(|direct| direct != report.verdict()));
        }
        (verdict, _) => {
            let (name, why) = (&subject.name, report.why());
            return Err(format!("{name}: {verdict:?} ({why}) in {form:?}:\n{text}\n"));
        }
    }
    Ok(())
}

/// Asserts that each of `subjects` agrees with its oracle. The slow tier tries every form.
fn assert_read_correctly(subjects: &[Subject]) {
    let (forms, rng) = (Form::all(), &mut ChaCha8Rng::seed_from_u64(0));
    let (mut tally, mut failures) = (Tally::default(), String::new());
    for subject in subjects {
        let mut compare_all = || {
            for seed in 0..SEEDS {
                for ops in valid_and_mutant(subject, seed, rng) {
                    for form in forms.sample(rng, cases(forms.len() as u64) as usize) {
                        compare(subject, &ops, form, rng.random_range(1..4), &mut tally)?;
                    }
                }
            }
            Ok::<(), String>(())
        };
        failures.extend(compare_all().err());
    }
    println!("{tally:?}");
    assert!(failures.is_empty(), "{failures}");
    let decided = tally.valid + tally.violations;
    assert!(tally.violations > decided / 10, "{tally:?}");
    assert!(tally.unknown <= decided / 20 && tally.refused <= decided / 50, "{tally:?}");
}

#[test]
#[ignore = "gate"]
fn every_model_has_the_verdict_of_the_history_as_written() {
    assert_read_correctly(&subjects::all_models());
}

#[test]
fn every_guarantee_has_the_verdict_of_the_history_as_written() {
    assert_read_correctly(&subjects::guarantees());
}

#[test]
#[ignore = "gate"]
fn every_isolation_level_has_the_verdict_of_the_history_as_written() {
    let levels = subjects::levels().into_iter().chain(subjects::elle_levels());
    assert_read_correctly(&Vec::from_iter(levels));
}
