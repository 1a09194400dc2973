//! The section that states the expected and the observed result, and shows the evidence.

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::judge::violation::TERM_WENT_BACK;
use rashomon_harness::internal::results::recovery::MAJORITY_STALLED;
use rashomon_harness::internal::text::figures::many;
use rashomon_harness::internal::workload::commands::names_property;
use rashomon_harness::results::Results;
use rashomon_search::hunt::summary::SuspectedBug;

use super::Example;
use super::logs::Logs;
use super::page::{MAX_TEXT_CHARS, Page, abbreviate};
use crate::glossary;
use crate::run::terminal::proof;

/// Maximum number of the example run's violations that are shown.
const MAX_VIOLATIONS: usize = 5;
/// The guarantee in the signature of a store that did not recover.
const RECOVERY: &str = "recovery";
/// The cause in the signature of replicas that report different states.
const REPLICAS_DIFFER: &str = "replicas-differ";
/// The guarantee that the final reads of all replicas agree.
const CONVERGENCE: &str = "convergence";

/// Returns the time at which the example run observed the violation, if that is known.
pub(super) fn write(
    page: &mut Page,
    bug: &SuspectedBug,
    example: Option<&Example<'_>>,
) -> Option<u64> {
    page.heading(2, "What went wrong");
    let violations = example.map_or(Vec::new(), violations);
    // Operations and times differ between runs, so the sentence must be that of the example run.
    let signature_of = |it: &Finding| example.map(|run| signature(&run.results, it));
    let is_main =
        |it: &&Finding| signature_of(it).is_some_and(|it| it.guarantee == bug.signature.guarantee);
    let cause = &bug.signature.cause;
    let is_own_check =
        |violation: &&Finding| names_property(cause) && violation.name.as_ref() == Some(cause);
    let own_check = violations.iter().find(is_own_check);
    let main = own_check.or_else(|| violations.iter().find(is_main)).or(violations.first());
    let signature = main.and_then(signature_of).unwrap_or_else(|| bug.signature.clone());
    page.paragraph(format!("**Expected:** {}", expectation(page, &signature)));
    if example.is_some_and(|it| it.results.plan.expected) {
        page.paragraph("The tester chose the guarantees to check; the server may not claim them.");
    }
    let why = main.map_or(&bug.why, |it| &it.message);
    page.paragraph(format!("**Observed:** {}.", page.escape(first_sentences(why))));
    if let Some(text) = main.and_then(detection) {
        page.paragraph(text);
    }
    let observed_ns = example.zip(main).and_then(|(run, it)| run.timeline.time_of(it));
    let logs = example.zip(observed_ns).map(|(run, time)| Logs::read(run.directory, time));
    let Signature { guarantee, cause } = &signature;
    let is_anomaly = cause != guarantee && !is_kind_of_finding(guarantee);
    if let Some(topic) = glossary::find(cause).filter(|_| is_anomaly) {
        let (name, text) = (page.escape(&cause.replace('-', " ")), page.escape(topic.text));
        page.paragraph(format!("This anomaly is called *{name}*. {text}"));
    }
    let details = main.map_or(&[][..], |it| &it.details);
    let is_in_details = |line: &String| details.iter().any(|it| it.contains(line.trim()));
    if !bug.evidence.iter().all(is_in_details) {
        page.paragraph("These log lines identify the problem:");
        page.block("text", &bug.evidence.join("\n"));
        if let Some((logs, line)) = logs.as_ref().zip(bug.evidence.first()) {
            logs.write_context(page, line);
        }
    }
    write_details(page, details);
    write_details(page, main.and_then(|it| it.declaration.clone()).as_slice());
    write_counterexample(page, bug, example);
    if let Some(logs) = logs.filter(|_| is_kind_of_finding(guarantee) || guarantee == CONVERGENCE) {
        logs.write_warnings(page, why);
    }
    for other in violations.iter().filter(|it| Some(*it) != main).take(MAX_VIOLATIONS - 1) {
        page.paragraph(format!("In the same run: {}.", page.escape(&other.message)));
        // Two excerpts of one log may differ only in where they end.
        let shared = other.details.len().saturating_sub(1).max(1);
        if other.details.get(..shared) != details.get(..shared) {
            write_details(page, &other.details);
        }
    }
    let is_evidence =
        |other: &Finding| other.waived && other.name.as_deref() == Some(TERM_WENT_BACK);
    for evidence in example.iter().flat_map(|run| run.results.findings.clone()).filter(is_evidence)
    {
        page.paragraph(format!("A possible cause: {}.", page.escape(&evidence.message)));
    }
    if bug.symptoms.len() > 1 {
        let symptom = |(it, runs): &(Signature, usize)| format!("{it} in {}", many(*runs, "run"));
        let symptoms: Vec<String> = bug.symptoms.iter().map(symptom).collect();
        let symptoms = page.escape(&symptoms.join("; "));
        page.paragraph(format!(
            "Runs with the same evidence had these symptoms: {symptoms}. These counts include \
             reruns, such as those made while minimising, and a run can have several symptoms."
        ));
    }
    for warning in example.iter().flat_map(|it| &it.results.warnings) {
        page.paragraph(format!("Related documentation: {}", page.escape(warning)));
    }
    observed_ns
}

/// Returns the sentences of `text` that fit in [`MAX_TEXT_CHARS`], but at least one, without the
/// final full stop. The later ones list alternatives, which the counterexample shows too.
fn first_sentences(text: &str) -> &str {
    let text = text.trim_end_matches('.');
    let ends = || text.match_indices(". ").map(|(at, _)| at).chain([text.len()]);
    let fitting = ends().take_while(|end| *end <= MAX_TEXT_CHARS).last();
    &text[..fitting.or_else(|| ends().next()).unwrap_or(text.len())]
}

/// Returns how `violation` was detected, unless its message or its counterexample shows that.
fn detection(violation: &Finding) -> Option<&'static str> {
    match (violation.kind, violation.name.as_deref()) {
        (_, Some(REPLICAS_DIFFER)) => Some(
            "The test detected this by comparing the states that the replicas reported at the same \
             log position.",
        ),
        (_, Some(MAJORITY_STALLED)) => Some(
            "The test detected this by sending writes to each node of a majority that was running and \
             fully connected, while the other nodes were down or cut off.",
        ),
        (FindingKind::NotRecovered, _) => Some(
            "The test detected this by querying each node's status and data after the clients had \
             stopped and any faults were healed. The problem may have begun much earlier.",
        ),
        (FindingKind::Crash, _) => Some("The test detected this by watching the node's process."),
        _ => None,
    }
}

/// Returns the violations of the example run, the decisive one first. Of several violated
/// guarantees, only the first is included, because the others usually restate it.
fn violations(example: &Example<'_>) -> Vec<Finding> {
    let findings = &example.results.findings;
    let all = findings.decisive().into_iter().chain(findings.iter());
    let mut violations: Vec<Finding> = Vec::new();
    for finding in all.filter(|it| it.kind.verdict() == VerdictKind::Violation) {
        let restates =
            |it: &Finding| it == finding || [it.kind, finding.kind] == [FindingKind::Guarantee; 2];
        if !violations.iter().any(restates) {
            violations.push(finding.clone());
        }
    }
    violations
}

/// Returns the signature of `violation`, which is one of the findings in `results`.
fn signature(results: &Results, violation: &Finding) -> Signature {
    let kind = violation.kind.as_str();
    let (guarantee, cause) = match (violation.kind, results.first_violated()) {
        (FindingKind::Guarantee, Some(row)) => (&*row.guarantee, results.cause_of(row)),
        (FindingKind::NotRecovered, _) => {
            (RECOVERY, violation.name.as_deref().unwrap_or(kind).to_owned())
        }
        _ => (kind, violation.name.as_deref().unwrap_or(kind).to_owned()),
    };
    Signature { guarantee: guarantee.to_owned(), cause }
}

fn write_details(page: &mut Page, details: &[String]) {
    if !details.is_empty() {
        page.block("text", &details.join("\n"));
    }
}

fn write_counterexample(page: &mut Page, bug: &SuspectedBug, example: Option<&Example<'_>>) {
    let proof = match example.map(|it| &it.results) {
        Some(results) if results.first_violated().is_none() => return,
        Some(results) => proof::counterexample(results),
        None => bug.proof.clone(),
    };
    if proof.trim().is_empty() {
        return;
    }
    let violated = example.and_then(|it| it.results.first_violated());
    page.paragraph(match violated.is_some_and(|row| row.transactions.is_some()) {
        true => "These transactions prove it. Line numbers refer to `history.jsonl`.",
        false if !proof.contains('|') => "These operations prove it.",
        false => {
            "These operations prove it. Each row is one client (a process), time runs from left to \
             right, and a bar lasts from a request to its response."
        }
    });
    page.block("text", &proof.lines().map(abbreviate).collect::<Vec<_>>().join("\n"));
}

fn is_kind_of_finding(name: &str) -> bool {
    name == RECOVERY || FindingKind::all().any(|kind| kind.as_str() == name)
}

/// Returns the behaviour that `signature` contradicts, as Markdown.
fn expectation(page: &Page, Signature { guarantee, cause }: &Signature) -> String {
    match FindingKind::all().find(|kind| kind.as_str() == guarantee) {
        _ if names_property(cause) => {
            "The tests pass and their assertions hold, during the faults and after them.".into()
        }
        _ if cause == REPLICAS_DIFFER => {
            "Replicas that have applied the same log have the same state.".into()
        }
        _ if cause == MAJORITY_STALLED => {
            "A majority that is running and fully connected accepts writes.".into()
        }
        Some(FindingKind::Crash) => {
            "A node keeps running unless the test stops it, and can start again afterwards.".into()
        }
        Some(FindingKind::LogPattern) => "No node logs a failed assertion or a fatal error.".into(),
        Some(FindingKind::Protocol) => "Every response is well formed and possible.".into(),
        Some(FindingKind::Invariant) => {
            // An invariant may be named after its violation, as in `revision-went-back`.
            let text = glossary::find(cause).map_or("", |topic| topic.text);
            let check = page.code(cause);
            format!("The invariant check {check} finds nothing. {}", page.escape(text))
                .trim_end()
                .into()
        }
        _ if is_kind_of_finding(guarantee) => {
            "Once all faults have ended, every node serves requests again, and has the data that \
             was acknowledged."
                .into()
        }
        _ => {
            let text = glossary::find(guarantee).map_or("", |topic| topic.text);
            format!("The guarantee {} holds. {}", page.code(guarantee), page.escape(text))
        }
    }
}
