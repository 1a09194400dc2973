//! `rashomon report` of a history or a single run: checks the history and writes an HTML report.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_checker::Spec;
use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::explain::valid_order::FindOrders;
use rashomon_checker::internal::history::read::{ReadOptions, load_file};
use rashomon_checker::verdict::subject::Subject;
use rashomon_harness::internal::judge::coverage::{coverage, functions};
use rashomon_harness::internal::text::figures;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::document::look::Ink;
use rashomon_report::internal::run::html;
use rashomon_report::internal::run::html::timeline::operations::Operations;
use rashomon_report::internal::run::html::timeline::process_stride::stride;
use rashomon_report::internal::run::html::{Page, render_page_with_warnings};
use rashomon_report::internal::run::terminal::run_summary::format_run;

use super::arguments::SpecArguments;
use super::history_check::{CheckError, CheckedHistory, check};
use super::sources::{HistorySource, HistorySources};
use super::{format_results, saved_violation};
use crate::cli::results::page_file::PageFile;
use crate::cli::results::report::print_page_path;
use crate::cli::{is_quiet, look, print, print_file_error};
use crate::exit::Exit;

/// Returns the histories that `rashomon check` finds in `directory`.
pub(in crate::cli) fn histories_in(directory: &Path) -> Vec<PathBuf> {
    let mut found = HistorySources::gather(&[directory.to_owned()]).unwrap_or_default().histories;
    let is_certain = |source: &HistorySource| matches!(source, HistorySource::File(_));
    if found.iter().any(is_certain) {
        found.retain(is_certain);
    }
    found.iter().filter_map(HistorySource::path).map(Path::to_owned).collect()
}

/// Reports the history file or run directory at `path`.
pub(in crate::cli) fn run(
    path: &Path,
    output: Option<&Path>,
    spec_arguments: &SpecArguments,
) -> anyhow::Result<Exit> {
    let source = match path.as_os_str() == "-" {
        true => HistorySource::Stdin,
        false if RunDir::open(path).history().is_file() => {
            HistorySource::File(RunDir::open(path).history())
        }
        false => HistorySource::File(path.to_owned()),
    };
    let file = match path.is_dir() {
        true => PageFile::in_directory(default_output(&source), output)?,
        false => PageFile::new(default_output(&source), output)?,
    };
    let is_as_saved = spec_arguments.first_given_flag().is_none();
    if let Some(page) = source.path().filter(|_| is_as_saved).and_then(saved_violation::report) {
        return Ok(write_page(&file, &page, Exit::Violation));
    }
    // A run's messages and warnings belong to its history, not to other files in its directory.
    let run = source
        .path()
        .and_then(|path| Some(RunDir::open(path.parent()?)).filter(|run| run.history() == path));
    let results = run.as_ref().and_then(|run| Results::read(run).ok().flatten());
    let checked = check(&source, spec_arguments.spec().keep_operations());
    let (page, exit) = match (checked, results, &run) {
        (Ok(checked), results, _) => {
            let warnings = Vec::from_iter(results.iter().flat_map(Results::verdict_warnings));
            print(format_results::format_details(&checked, &look(), spec_arguments.certify));
            for warning in warnings.iter().filter(|_| !is_quiet()) {
                print(look().labelled(Ink::Open, "warning", &one_line(warning)));
            }
            (
                render_report(&checked, &spec_arguments.spec(), run.as_ref(), &warnings),
                checked.exit(),
            )
        }
        (Err(CheckError::NeedsProgram(_)), Some(results), Some(run))
            if spec_arguments.first_given_flag().is_none() =>
        {
            print_stderr!("note: this is the stored verdict; to check again, pass --model-program");
            report_stored_results(results, run)?
        }
        (Err(error), ..) => {
            print_file_error(&source.name(), &error, error.hint().as_deref());
            return Ok(error.exit());
        }
    };
    Ok(write_page(&file, &page, exit))
}

/// Writes `page`, whose verdict has the code `exit`, and returns the command's exit code.
fn write_page(file: &PageFile, page: &str, exit: Exit) -> Exit {
    let written = file.write(page);
    written.iter().for_each(|path| print_page_path(path));
    PageFile::exit(exit, written.as_deref())
}

/// Prints the results of a run without checking it, and returns its page and exit code.
fn report_stored_results(mut results: Results, run: &RunDir) -> anyhow::Result<(String, Exit)> {
    let history = load_file(&run.history(), ReadOptions::default())?.history;
    // Without a directory, the text omits the path of the run's own page.
    results.run.clear();
    print(format_run(&results, &look()));
    run.path().clone_into(&mut results.run);
    let operations = Operations::of(&history, results.counterexample.as_ref()).with_messages(run);
    Ok((html::render(&results, &operations), results.verdict.into()))
}

/// Returns the default report path, such as `jepsen/history.html` for `jepsen/history.edn.gz`.
fn default_output(source: &HistorySource) -> PathBuf {
    let (HistorySource::File(path) | HistorySource::Candidate(path)) = source else {
        return "report.html".into();
    };
    if path.is_dir() {
        return path.join("history.html");
    }
    let is_compressed = path.extension().is_some_and(|it| it == "gz" || it == "zst");
    let plain = if is_compressed { path.with_extension("") } else { path.clone() };
    plain.with_extension("html")
}

fn render_report(
    CheckedHistory { report: checked, cause }: &CheckedHistory,
    spec: &Spec,
    run: Option<&RunDir>,
    warnings: &[&str],
) -> String {
    let history = &checked.history;
    let mut coverage = coverage(history);
    coverage.forget_transfers(history, Duration::MAX);
    let functions = functions(history);
    let outcomes = history.operations().map(|operation| (operation.process(), operation.outcome()));
    let name = Path::new(&checked.file).file_name().map(|name| name.to_string_lossy().into_owned());
    let keys = match checked.keys {
        0 | 1 => String::new(),
        keys => format!(" · {}", figures::many(keys, format_results::key_noun(checked))),
    };
    let page = Page {
        name: name.unwrap_or_else(|| checked.file.clone()),
        about: format!("{} · {}{keys}", checked.model, checked.format),
        verdict: checked.verdict(),
        why: checked.why(),
        hint: checked.hint.as_deref(),
        reading: &checked.reading,
        proof: &checked.proof,
        model: &checked.model,
        counterexample: checked.counterexample.as_ref(),
        cause: cause.as_ref(),
        guarantees: &checked.guarantees,
        findings: checked.findings(),
        coverage: &coverage,
        functions: &functions,
        stride: stride(outcomes),
        run: None,
    };
    let (witness, counterexample) = (checked.witness.as_ref(), checked.counterexample.as_ref());
    let operations =
        Operations::of(history, counterexample).with_orders(history, counterexample, &|wanted| {
            let wanted = FindOrders { witness, ..wanted };
            match &checked.subject {
                _ if witness.is_none() && counterexample.is_none() => None,
                Some(Subject::Object(model)) => wanted.with_model(model),
                _ => spec.orders_by_program(wanted),
            }
        });
    let operations = match run {
        Some(run) => operations.with_messages(run),
        None => operations,
    };
    let of_file = checked.warnings.iter().map(String::as_str);
    render_page_with_warnings(
        &page,
        &operations,
        &Vec::from_iter(of_file.chain(warnings.iter().copied())),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_output_is_next_to_the_history() {
        let of = |path: &str| default_output(&HistorySource::File(path.into()));
        assert_eq!(of("a/history.edn.gz"), Path::new("a/history.html"));
        assert_eq!(of("a/history.edn"), Path::new("a/history.html"));
        assert_eq!(of("plain"), Path::new("plain.html"));
        assert_eq!(default_output(&HistorySource::Stdin), Path::new("report.html"));
    }
}
