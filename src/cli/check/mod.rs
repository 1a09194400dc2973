//! `rashomon check`: checks recorded histories.

pub(crate) mod arguments;
mod elle;
mod follow;
mod format_results;
mod history_check;
pub(crate) mod html_report;
mod maelstrom;
mod parts;
mod saved_violation;
pub(crate) mod shards;
mod sources;

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use rashomon_campaign::internal::output::OutputKind;
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::explain::graph::ConflictGraph;
use rashomon_checker::internal::verdict::input::subject::Transactions;
use rashomon_checker::verdict::Report;
use rashomon_checker::verdict::subject::Subject;
use rashomon_report::internal::run::cases;
use rashomon_report::internal::run::cases::{Case, Suite};
use rashomon_search::campaign::plan::Shard;

use super::{fail, look, print, print_file_error, print_results};
use crate::exit::Exit;
use arguments::SpecArguments;
use format_results::{HistoryResult, JsonOutput};
use history_check::{CheckError, HistoryCheck};
use parts::Parts;
use sources::{HistorySource, HistorySources, SkipReason, SkippedFile};

/// Returns the `--model` names of the transactional models.
pub(super) fn transaction_models() -> [&'static str; 3] {
    Transactions::names()
}

/// Check recorded histories for linearizability or weaker guarantees
#[derive(Debug, Args)]
pub(super) struct CheckArguments {
    /// History files, directories that contain them, or `-` for standard input. JSONL, EDN and
    /// other formats are accepted; see docs/history.md
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    spec_arguments: SpecArguments,
    /// Merge all files into one history, ordered by time. Use this if each client wrote its own
    /// file
    #[arg(long, conflicts_with_all = ["follow", "shard"])]
    merge: bool,
    /// Check one history while it is being written. Stops at a violation, on Ctrl-C, or at the end
    /// of standard input
    #[arg(long, conflicts_with_all = ["markdown", "junit", "witness", "dot"])]
    follow: bool,
    /// Split one history's keys into N shards and check only shard I, such as 3/64. Use `auto` in a
    /// Slurm array, or `auto/64` in a Kubernetes Indexed Job. Each shard writes its result to
    /// --out; combine them with `rashomon merge`. See docs/checker.md
    #[arg(long, value_name = "I/N", value_parser = super::parse_shard, requires = "out", conflicts_with_all = ["follow", "markdown", "junit", "witness", "dot", "no_partition"])]
    shard: Option<Shard>,
    /// Directory for the result file of each --shard
    #[arg(long, value_name = "DIR", requires = "shard")]
    out: Option<PathBuf>,
    /// Print the results as one JSON object on standard output. See docs/checker.md
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Print the results as a Markdown table on standard output, for a CI job summary
    #[arg(long, conflicts_with = "json", help_heading = "Output")]
    markdown: bool,
    /// Write a JUnit XML report with one test case per history
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
    /// With --json, include the witness (a valid order of operations) for each valid history and
    /// each isolation level that holds
    #[arg(long, requires = "json", help_heading = "Output")]
    witness: bool,
    /// Write the minimal counterexample of a single history as a Graphviz graph
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    dot: Option<PathBuf>,
    #[command(flatten)]
    elle: elle::ElleArguments,
}

pub(super) fn run(arguments: &CheckArguments) -> Exit {
    for (kind, path) in [(OutputKind::Junit, &arguments.junit), (OutputKind::Dot, &arguments.dot)] {
        if let Some(refusal) = path.as_deref().and_then(|path| kind.overwrite_error(path)) {
            print_stderr!("error: {refusal}");
            return Exit::Usage;
        }
    }
    let mut spec_arguments = arguments.spec_arguments.clone();
    spec_arguments.model = arguments.elle.apply_to_model(spec_arguments.model);
    if arguments.follow {
        return follow::run(&arguments.paths, &spec_arguments, arguments.json);
    }
    if let (Some(shard), Some(out)) = (arguments.shard, &arguments.out) {
        return shards::run(&arguments.paths, &spec_arguments, (shard, out), arguments.json);
    }
    let started = Instant::now();
    let HistorySources { mut histories, mut skipped } =
        match HistorySources::gather(&arguments.paths) {
            Ok(sources) => sources,
            Err(error) => return fail(Exit::Usage, &error),
        };
    let merged: Vec<PathBuf> = match arguments.merge {
        true => histories.iter().filter_map(HistorySource::path).map(Path::to_owned).collect(),
        false => Vec::new(),
    };
    if arguments.merge && merged.len() < histories.len() {
        print_stderr!("error: --merge takes files, not standard input");
        return Exit::Usage;
    }
    if let Some(first) = merged.first() {
        histories = vec![HistorySource::File(first.clone())];
    }
    let is_one = histories.len() == 1;
    if arguments.dot.is_some() && !is_one {
        print_stderr!("error: --dot needs exactly one history, but {} were given", histories.len());
        return Exit::Usage;
    }
    let is_text = !arguments.json && !arguments.markdown;
    let names = histories.iter().map(|source| source.name().chars().count());
    let width = names.max().unwrap_or(0).min(MAX_NAME_WIDTH);
    let (mut worst, mut entries, mut dot_message) = (Exit::Valid, Vec::new(), None);
    let mut parts = Parts::new(!is_one);
    let spec = spec_arguments.spec();
    let spec = if arguments.witness { spec } else { spec.omit_witness() };
    let print_entry = |entry: &HistoryResult| match entry {
        _ if !is_text => {}
        HistoryResult::Checked(checked) if is_one => {
            print(format_results::format_details(checked, &look(), spec_arguments.certify));
        }
        HistoryResult::Failed(_) if is_one => {}
        entry => print(format_results::format_table_row(entry, width, spec_arguments.certify)),
    };
    let mut printed = 0;
    for source in &histories {
        let checked =
            HistoryCheck::new(source, spec.clone()).and_then(|task| match arguments.merge {
                true => Ok(task.attach_likely_cause(task.spec.check_merged(&merged)?)),
                false => task.check(),
            });
        let entry = match checked {
            Ok(mut checked) => {
                parts.add(source, &checked.report);
                dot_message =
                    arguments.dot.as_ref().and_then(|dot| write_dot(&checked.report, dot));
                // Keep only one history in memory at a time. Freeing its values one by one takes a
                // tenth of a check, so a single history is left to the end of the process.
                let history = std::mem::take(&mut checked.report.history);
                if is_one {
                    std::mem::forget(history);
                }
                let checked = if arguments.witness { checked } else { checked.without_witness() };
                HistoryResult::Checked(Box::new(checked))
            }
            Err(error) => match skip_if_not_a_history(source, &error) {
                Some(file) => {
                    skipped.push(file);
                    continue;
                }
                None => {
                    worst = worst.worst(error.exit());
                    parts.rule_out();
                    print_file_error(&source.name(), &error, error.hint().as_deref());
                    HistoryResult::failed(source, &error)
                }
            },
        };
        entries.push(entry);
        // While the files may be parts of one test, their verdicts are not final.
        if !parts.are_possible() {
            entries[printed..].iter().for_each(print_entry);
            printed = entries.len();
        }
    }
    parts.settle(&spec, &mut entries);
    entries[printed..].iter().for_each(print_entry);
    for entry in &entries {
        if let HistoryResult::Checked(checked) = entry {
            worst = worst.worst(checked.exit());
        }
    }
    if let Some(why) = dot_message {
        print_stderr!("{why}");
    }
    format_results::print_skipped_files(&skipped);
    if entries.is_empty() {
        print_stderr!("error: no history found in the given paths");
        worst = Exit::Usage;
    }
    let ci_cases: Vec<Case> = match arguments.markdown || arguments.junit.is_some() {
        true => {
            let without_history = skipped.iter().filter(|it| it.reason == SkipReason::Content);
            entries
                .iter()
                .map(HistoryResult::to_test_case)
                .chain(without_history.map(test_case_for_skipped_file))
                .collect()
        }
        false => Vec::new(),
    };
    if let Some(path) = &arguments.junit
        && let Err(error) = OutputKind::Junit
            .write(path, cases::junit(&[Suite { name: "rashomon check", cases: &ci_cases }]))
    {
        print_stderr!("error: cannot write {}: {error}", path.display());
        worst = worst.worst(Exit::Infrastructure);
    }
    let document = JsonOutput::new(entries, skipped, started.elapsed().as_secs_f64() * 1e3);
    if arguments.json {
        print_results(&document);
    } else if arguments.markdown {
        print(format!(
            "{}\n{}",
            cases::markdown(&ci_cases),
            document.summary(spec_arguments.certify)
        ));
    } else if !is_one {
        print(document.summary(spec_arguments.certify));
    }
    worst
}

/// Builds the CI test case for a file that is named like a history but does not contain one.
fn test_case_for_skipped_file(skipped: &SkippedFile) -> Case {
    Case {
        name: skipped.file.clone(),
        ending: cases::CaseOutcome::Skipped,
        why: skipped.reason.as_str().to_owned(),
        details: String::new(),
        operations: 0,
        seconds: 0.0,
    }
}

/// Maximum width of the file name column. Longer names are not aligned.
const MAX_NAME_WIDTH: usize = 60;

/// Writes the conflict graph of the counterexample to `path`. Returns a message if there is nothing
/// to draw, or if writing fails.
fn write_dot(report: &Report, path: &Path) -> Option<String> {
    let (Some(finding), Some(Subject::Object(model))) = (&report.counterexample, &report.subject)
    else {
        let why = match (&report.subject, report.verdict()) {
            (Some(Subject::Transactions(_) | Subject::Collection(_)), VerdictKind::Violation) => {
                "graphs are available only for linearizability violations, not for violations in transactions or collections"
            }
            _ => "no linearizability violation was found",
        };
        return Some(format!("note: --dot has nothing to draw: {why}"));
    };
    let graph = ConflictGraph::of(&report.history, model, &finding.explanation);
    let written = match graph {
        Ok(graph) => OutputKind::Dot.write(path, graph.to_dot()).map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    written.err().map(|error| format!("warning: cannot write {}: {error}", path.display()))
}

/// Returns a [`SkippedFile`] entry if `error` shows that a file found in a directory is not a
/// history.
fn skip_if_not_a_history(source: &HistorySource, error: &CheckError) -> Option<SkippedFile> {
    match (source, error) {
        (HistorySource::Candidate(path), error)
            if error.load_error().is_some_and(sources::is_not_a_history) =>
        {
            Some(SkippedFile::new(path, SkipReason::Content))
        }
        (HistorySource::Candidate(path), CheckError::Results { .. }) => {
            Some(SkippedFile::new(path, SkipReason::Content))
        }
        _ => None,
    }
}
