//! `rashomon report` of a history that a Rust test has checked with its own model.

use std::path::Path;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::history::read::{ReadOptions, load_file};
use rashomon_checker::internal::recorder::saved_violation::SavedViolation;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::internal::verdict::finding::Findings;
use rashomon_harness::internal::judge::coverage::{coverage, functions};
use rashomon_report::internal::document::look::Ink;
use rashomon_report::internal::run::html::timeline::operations::Operations;
use rashomon_report::internal::run::html::timeline::process_stride::stride;
use rashomon_report::internal::run::html::{Page, render_page_with_warnings};

use crate::cli::{is_quiet, look, print};

/// Prints the violation that is saved beside the history at `path`, if any, and returns its page.
pub(super) fn report(path: &Path) -> Option<String> {
    let explanation = SavedViolation::read(path)?;
    let history = load_file(path, ReadOptions::default()).ok()?.history;
    let proof = explanation.proof.iter().map(|evidence| &evidence.operation);
    let last = explanation.minimal.iter().chain(proof).chain([&explanation.operation]).max()?;
    if last.0 as usize >= history.operations().count() {
        return None;
    }
    let about = format!("{}, as checked by the test that saved it", explanation.model);
    let headline = format!("{}  model {about}", one_line(path.display()));
    print(look().labelled(Ink::Bad, VerdictKind::Violation.as_str(), &headline));
    if !is_quiet() {
        print(format!("{}\n\n{}", explanation.sentence(), explanation.drawing()));
    }
    let counterexample = Counterexample::of(&history, &explanation);
    let outcomes = history.operations().map(|operation| (operation.process(), operation.outcome()));
    let page = Page {
        name: path.file_name()?.to_string_lossy().into_owned(),
        about,
        verdict: VerdictKind::Violation,
        why: explanation.sentence(),
        hint: None,
        reading: &[],
        proof: "",
        model: &explanation.model,
        counterexample: Some(&counterexample),
        cause: None,
        guarantees: &[],
        findings: &Findings::default(),
        coverage: &coverage(&history),
        functions: &functions(&history),
        stride: stride(outcomes),
        run: None,
    };
    Some(render_page_with_warnings(&page, &Operations::of(&history, Some(&counterexample)), &[]))
}
