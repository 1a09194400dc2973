//! `rashomon report`: checks any recorded history and writes an HTML report.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rashomon_harness::figures;
use rashomon_harness::judge::{coverage, functions};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::html::{Operations, Page, render_page, stride};

use super::arguments::SpecArguments;
use super::format_results;
use super::history_check::{CheckedHistory, check};
use super::sources::HistorySource;
use crate::cli::{look, one_line, print, print_file_error, print_text};
use crate::exit::Exit;
use crate::output::OutputKind;

/// Check a history and write an HTML report with its timeline and latencies
#[derive(Debug, Args)]
pub(in crate::cli) struct ReportArguments {
    /// History file in any format that `rashomon check` reads, a run directory, or `-` for standard
    /// input
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Path of the HTML report. Default: next to the history, with the extension .html
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    spec_arguments: SpecArguments,
}

pub(in crate::cli) fn run(arguments: &ReportArguments) -> Exit {
    let source = match arguments.path.as_os_str() == "-" {
        true => HistorySource::Stdin,
        false if arguments.path.is_dir() => {
            HistorySource::File(RunDir::open(&arguments.path).history())
        }
        false => HistorySource::File(arguments.path.clone()),
    };
    let output = arguments.output.clone().unwrap_or_else(|| default_output(&source));
    if let Some(refusal) = OutputKind::Page.overwrite_error(&output) {
        print_stderr!("error: {refusal}; choose another path with --output");
        return Exit::Usage;
    }
    let checked = match check(&source, arguments.spec_arguments.spec().keep_operations()) {
        Ok(checked) => checked,
        Err(error) => {
            print_file_error(&source.name(), &error, error.hint().as_deref());
            return error.exit();
        }
    };
    print(&format_results::format_details(&checked, &look()));
    if let Err(error) = fs::write(&output, render_report(&checked, &source)) {
        print_stderr!(
            "error: cannot write {}: {error}; choose another path with --output",
            output.display()
        );
        return checked.exit().worst(Exit::Infrastructure);
    }
    print_text(&format!("{:11}{}\n", "report", one_line(output.display())));
    checked.exit()
}

/// Returns the default report path, such as `jepsen/history.html` for `jepsen/history.edn.gz`.
fn default_output(source: &HistorySource) -> PathBuf {
    let (HistorySource::File(path) | HistorySource::Candidate(path)) = source else {
        return "report.html".into();
    };
    let is_compressed = path.extension().is_some_and(|it| it == "gz" || it == "zst");
    let plain = if is_compressed { path.with_extension("") } else { path.clone() };
    plain.with_extension("html")
}

fn render_report(
    CheckedHistory { report: checked, cause }: &CheckedHistory,
    source: &HistorySource,
) -> String {
    let history = &checked.history;
    let mut rows = checked.guarantees.clone();
    checked.findings().attach_to(&mut rows);
    let mut coverage = coverage(history);
    coverage.forget_transfers(history, Duration::MAX);
    let functions = functions(history);
    let outcomes = history.operations().map(|operation| (operation.process(), operation.outcome()));
    let name = Path::new(&checked.file).file_name().map(|name| name.to_string_lossy().into_owned());
    let keys = match checked.keys {
        0 | 1 => String::new(),
        keys => format!(" · {}", figures::many(keys, "key")),
    };
    let page = Page {
        name: name.unwrap_or_else(|| checked.file.clone()),
        about: format!("{} · {}{keys}", checked.model, checked.format),
        verdict: checked.verdict(),
        why: checked.why(),
        hint: checked.hint.as_deref(),
        proof: &checked.proof,
        model: &checked.model,
        finding: checked.counterexample.as_ref(),
        cause: cause.as_ref(),
        guarantees: &rows,
        coverage: &coverage,
        functions: &functions,
        stride: stride(outcomes),
        run: None,
    };
    let operations = Operations::of(history, checked.counterexample.as_ref());
    // A run's message log belongs to that run's history, not to other files in the same directory.
    let run = source
        .path()
        .and_then(|path| Some(RunDir::open(path.parent()?)).filter(|run| run.history() == path));
    match run {
        Some(run) => render_page(&page, &operations.with_messages(&run)),
        None => render_page(&page, &operations),
    }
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
