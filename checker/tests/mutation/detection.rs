//! Compares the verdicts of mutants with the oracles, and finds the fields that never matter.

use std::collections::BTreeMap;
use std::fmt::Write;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::VerdictKind;
use rashomon_checker::history::Format;
use rashomon_checker::internal::history::event::{EventType, Process};
use rashomon_checker::verdict::Report;

use crate::mutation::mutants::mutations;
use crate::mutation::recording::{SEEK, check, events, text, write};
use crate::mutation::subjects::{self, Subject};
use crate::thorough::cases;

/// Number of mutants of each operation that is chosen from the start, middle or end of a history.
const MUTANTS_PER_OPERATION: usize = 8;
/// Minimum number of mutants of each subject that the oracle rejects, and that it accepts.
const FLOOR: u64 = 3;

/// The numbers of mutants of one subject.
#[derive(Debug, Default)]
struct Tally {
    all: u64,
    /// Refused with an input error.
    refused: u64,
    accepted: u64,
    rejected: u64,
    /// Rejected by the oracle, and a VIOLATION. The other rejected mutants are UNKNOWN.
    detected: u64,
}

/// Checks at least `count` mutants of `subject`. Returns the first disagreement with the oracle.
fn compare(subject: &Subject, count: u64) -> Result<Tally, String> {
    let (mut tally, rng) = (Tally::default(), &mut ChaCha8Rng::seed_from_u64(0));
    for seed in 0..count.max(200) {
        if tally.all >= count && tally.detected.min(tally.accepted) >= FLOOR {
            return Ok(tally);
        }
        let ops = (subject.generate)(seed);
        let verdict = check(&subject.spec, &ops).map(|it| it.verdict());
        if (subject.oracle)(&ops) == Some(false)
            || !verdict.is_ok_and(|it| it != VerdictKind::Violation)
        {
            return Err(format!("the history of seed {seed} is not valid:\n{}", text(&ops)));
        }
        for third in 0..3 {
            let at = (third * ops.len() + rng.random_range(0..ops.len())) / 3;
            let mut mutations = mutations(&ops, at);
            mutations.shuffle(rng);
            // Wrong results make up half of the sample, because they are the usual bugs.
            let (results, others): (Vec<_>, Vec<_>) = mutations.iter().partition(|it| {
                it.field.starts_with("result") && it.field != "result.echo" && !it.is_foreign
            });
            let sample = [results, others].map(|it| it.into_iter().take(MUTANTS_PER_OPERATION / 2));
            for mutation in sample.into_iter().flatten() {
                let Some(mutant) = mutation.apply(&ops, at) else { continue };
                tally.all += 1;
                let Ok(report) = check(&subject.spec, &mutant) else {
                    tally.refused += 1;
                    continue;
                };
                let expected = (!mutation.is_foreign).then(|| (subject.oracle)(&mutant)).flatten();
                let verdict = report.verdict();
                tally.accepted += u64::from(expected == Some(true));
                tally.rejected += u64::from(expected == Some(false));
                tally.detected +=
                    u64::from(expected == Some(false) && verdict == VerdictKind::Violation);
                if let (Some(true), VerdictKind::Violation) | (Some(false), VerdictKind::Valid) =
                    (expected, verdict)
                {
                    let (field, op, why) = (&mutation.field, &ops[at], report.why());
                    return Err(format!(
                        "{verdict:?} ({why}) after changing the {field} of {op:?}:\n{}",
                        text(&mutant)
                    ));
                }
            }
        }
    }
    Err(format!("too few mutants were accepted or detected: {tally:?}"))
}

/// Asserts that each of `subjects` agrees with its oracle, and prints their detection rates.
fn assert_detected(title: &str, subjects: &[Subject], count: u64) {
    let mut table = format!("{title:28} mutants refused accepted rejected VIOLATION UNKNOWN\n");
    let mut failures = String::new();
    for subject in subjects {
        let name = &subject.name;
        let _ = match compare(subject, count) {
            Ok(Tally { all, refused, accepted, rejected, detected }) => {
                let (rate, unknown) = (100 * detected / rejected, rejected - detected);
                if rate < 75 {
                    failures += &format!("{name}: only {rate}% are a VIOLATION\n");
                }
                writeln!(
                    table,
                    "{name:28} {all:7} {refused:7} {accepted:8} {rejected:8} {rate:8}% {unknown:7}"
                )
            }
            Err(why) => writeln!(failures, "{name}: {why}"),
        };
    }
    println!("{table}");
    assert!(failures.is_empty(), "{failures}");
}

#[test]
#[ignore = "gate"]
fn mutants_of_every_model_are_detected() {
    assert_detected("model", &subjects::all_models(), cases(5_000));
}

#[test]
#[ignore = "gate"]
fn mutants_of_every_guarantee_are_detected() {
    assert_detected("guarantee", &subjects::guarantees(), cases(3_000));
}

#[test]
#[ignore = "gate"]
fn mutants_of_every_isolation_level_are_detected() {
    assert_detected("isolation level", &subjects::levels(), cases(1_750));
    assert_detected("Elle's model", &subjects::elle_levels(), cases(500));
}

/// Returns whether `report` lists the `field` of the function `f` as unchecked.
fn lists(report: &Report, f: &str, field: &str) -> bool {
    let part = field.split('.').next().unwrap_or(field);
    let phrases = [
        format!("{part} of `{f}`"),
        format!("and result of `{f}`"),
        format!("every `{f}`"),
        format!("`{field}` field"),
    ];
    let mut warnings = report.warnings.iter().filter(|it| it.starts_with("not checked"));
    warnings.any(|warning| phrases.iter().any(|it| warning.contains(it)))
}

#[test]
#[ignore = "gate"]
fn a_field_that_never_changes_the_verdict_is_listed_as_unchecked() {
    const HISTORIES: u64 = 50;
    let mut silent = Vec::new();
    // An echo depends only on its payload. A shorter lease can only excuse a violation, as a seek can
    // only prove one. elle-cli's two models list nothing.
    let is_exempt = |name: &str, f: &str, field: &str| {
        ["comments", "sequential"].contains(&name)
            || matches!(
                (f, field),
                ("echo", "key" | "result.type") | ("grant" | "renew", "result") | (SEEK, _)
            )
            // Any one constant is an acknowledgement.
            || (name, f, field) == ("kv", "delete", "result")
    };
    for Subject { name, spec, generate, .. } in subjects::all_models()
        .into_iter()
        .filter(|it| !it.name.contains('(') && !is_exempt(&it.name, "", ""))
    {
        // For each function and field, whether some mutant changed the verdict or listed the field.
        let mut is_noticed = BTreeMap::new();
        for ops in (0..HISTORIES).map(generate) {
            let mut is_valid = None;
            for (at, op) in ops.iter().enumerate().filter(|(_, op)| op.kind == EventType::Ok) {
                let is_open = |(key, noticed): (&(&str, String), &bool)| {
                    [op.f, ""].contains(&key.0) && !noticed
                };
                if is_noticed.keys().any(|(f, _)| *f == op.f) && !is_noticed.iter().any(is_open)
                    || !*is_valid.get_or_insert_with(|| {
                        check(&spec, &ops).is_ok_and(|it| it.verdict() == VerdictKind::Valid)
                    })
                {
                    continue;
                }
                for mutation in mutations(&ops, at) {
                    let field = &mutation.field;
                    let is_value = matches!(field.split('.').next(), Some("argument" | "result"));
                    if !is_value && field != "key" || is_exempt(&name, op.f, field) {
                        continue;
                    }
                    let noticed = is_noticed
                        .entry((if is_value { op.f } else { "" }, field.clone()))
                        .or_default();
                    if let Some(mutant) = mutation.apply(&ops, at).filter(|_| !*noticed) {
                        let is_silent = |it: Report| {
                            it.verdict() == VerdictKind::Valid && !lists(&it, op.f, field)
                        };
                        *noticed = !check(&spec, &mutant).is_ok_and(is_silent);
                    }
                }
            }
        }
        assert!(!is_noticed.is_empty(), "no history of {name} is VALID");
        let unnoticed = is_noticed.into_iter().filter(|(_, noticed)| !noticed);
        silent.extend(unnoticed.map(|((f, field), _)| format!("{name}: {f} {field}")));
    }
    assert!(silent.is_empty(), "ignored without a warning: {silent:#?}");
}

#[test]
fn a_completion_that_matches_no_invocation_is_an_error_that_names_its_line() {
    for Subject { name, spec, generate, .. } in subjects::all_models() {
        let events = events(&generate(1));
        let at = events.iter().rposition(|it| it.kind == EventType::Ok).expect("a completion");
        for change in 0..4 {
            let mut events = events.clone();
            match change {
                0 => events[at].f = "other".into(),
                1 => events[at].key = Some("other".into()),
                2 => events[at].process = Process::Client(99),
                _ => events.insert(at, events[at].clone()),
            }
            let error =
                spec.check_reader(&write(&events, Format::Jsonl)[..], "history").expect_err(&name);
            assert!(error.to_string().contains("line "), "{name}: {error}");
        }
    }
}
