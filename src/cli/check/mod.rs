//! `rashomon check`: a verdict on histories that somebody recorded.

mod arguments;
mod elle;
mod follow;
mod judge;
mod maelstrom;
pub(super) mod page;
pub(super) mod shards;
mod show;
mod sources;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use rashomon_checker::explain::ConflictGraph;
use rashomon_checker::history::Outcome;
use rashomon_checker::{History, Report};
use rashomon_harness::campaign::Shard;
use rashomon_harness::results::VerdictWord;
use rashomon_harness::subject::{Subject, Transactions};
use rashomon_report::cases::{self, Case, Suite};

use super::{complain, complain_about, look, print, print_results, print_text};
use crate::exit::Exit;
use crate::output::Output;
use arguments::JudgeArguments;
use judge::{CheckError, Task};
use show::{Document, Entry};
use sources::{Reason, Skipped, Source, Sources};

/// What transactions can be judged as, by the names for `--model`.
pub(super) fn transaction_models() -> [&'static str; 3] {
    Transactions::names()
}

/// Judge recorded histories: whether they are linearizable, or keep weaker guarantees
#[derive(Debug, Args)]
pub(super) struct CheckArguments {
    /// Histories in JSONL, EDN and other formats (docs/history.md), directories of them, or - for standard input
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    judging: JudgeArguments,
    /// Read all files as one history, such as one file for each client, ordered by their times
    #[arg(long, conflicts_with_all = ["follow", "shard"])]
    merge: bool,
    /// Judge one history while it is written, until a violation, Ctrl-C or the end of standard input
    #[arg(long, conflicts_with_all = ["markdown", "junit", "witness", "dot"])]
    follow: bool,
    /// Judge only a part of the keys of one history, such as 3/64; auto in a Slurm array, auto/64 in a Kubernetes Indexed Job. `rashomon merge` reads what each part leaves in --out (docs/checker.md)
    #[arg(long, value_name = "I/N", value_parser = super::shard, requires = "out", conflicts_with_all = ["follow", "markdown", "junit", "witness", "dot", "no_partition"])]
    shard: Option<Shard>,
    /// Directory for what each --shard leaves
    #[arg(long, value_name = "DIR", requires = "shard")]
    out: Option<PathBuf>,
    /// Print one JSON object on standard output, as docs/checker.md describes it
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Print a table in Markdown on standard output, for the summary of a CI job
    #[arg(long, conflicts_with = "json", help_heading = "Output")]
    markdown: bool,
    /// Write the verdicts to this file as JUnit's XML, which CI systems show as tests
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
    /// With --json, print the order that was found for each valid history, and for each isolation level that holds
    #[arg(long, requires = "json", help_heading = "Output")]
    witness: bool,
    /// Write the minimal violation of one history to this file, as a graph for Graphviz
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    dot: Option<PathBuf>,
    #[command(flatten)]
    elle: elle::ElleArguments,
}

pub(super) fn run(arguments: &CheckArguments) -> Exit {
    for (kind, path) in [(Output::Junit, &arguments.junit), (Output::Dot, &arguments.dot)] {
        if let Some(refusal) = path.as_deref().and_then(|path| kind.refusal(path)) {
            tell!("error: {refusal}");
            return Exit::Usage;
        }
    }
    let mut judging = arguments.judging.clone();
    judging.model = arguments.elle.apply(judging.model);
    if arguments.follow {
        return follow::run(&arguments.paths, &judging, arguments.json);
    }
    if let (Some(shard), Some(out)) = (arguments.shard, &arguments.out) {
        return shards::run(&arguments.paths, &judging, (shard, out), arguments.json);
    }
    let began = Instant::now();
    let Sources { mut taken, mut skipped } = match Sources::gather(&arguments.paths) {
        Ok(sources) => sources,
        Err(error) => {
            complain(&error, None);
            return Exit::Usage;
        }
    };
    let merged: Vec<PathBuf> = match arguments.merge {
        true => taken.iter().filter_map(Source::path).map(Path::to_owned).collect(),
        false => Vec::new(),
    };
    if arguments.merge && merged.len() < taken.len() {
        tell!("error: --merge takes files, not standard input");
        return Exit::Usage;
    }
    if let Some(first) = merged.first() {
        taken = vec![Source::File(first.clone())];
    }
    let is_one = taken.len() == 1;
    if arguments.dot.is_some() && !is_one {
        tell!("error: --dot draws one history, and {} were given", taken.len());
        return Exit::Usage;
    }
    let is_text = !arguments.json && !arguments.markdown;
    let names = taken.iter().map(|source| source.name().chars().count());
    let width = names.max().unwrap_or(0).min(MAX_NAME);
    let (mut worst, mut entries, mut undrawn) = (Exit::Valid, Vec::new(), None);
    let mut single_clients = 0;
    for source in &taken {
        let checked = Task::new(source, judging.spec()).and_then(|task| match arguments.merge {
            true => Ok(task.explain(task.spec.check_merged(&merged)?)),
            false => task.check(),
        });
        let entry = match checked {
            Ok(mut checked) => {
                single_clients += usize::from(has_one_client(&checked.report.history));
                worst = worst.worst(checked.exit());
                undrawn = arguments.dot.as_ref().and_then(|dot| draw(&checked.report, dot));
                // Only one history at a time is kept in memory.
                checked.report.history = History::default();
                let checked = if arguments.witness { checked } else { checked.without_witness() };
                Entry::Checked(Box::new(checked))
            }
            Err(error) => match not_a_history(source, &error) {
                Some(file) => {
                    skipped.push(file);
                    continue;
                }
                None => {
                    worst = worst.worst(error.exit());
                    complain_about(&source.name(), &error, error.hint().as_deref());
                    Entry::failed(source, &error)
                }
            },
        };
        match &entry {
            _ if !is_text => {}
            Entry::Checked(checked) if is_one => print(&show::picture(checked, &look())),
            Entry::Failed(_) if is_one => {}
            entry => print_text(&show::line(entry, width)),
        }
        entries.push(entry);
    }
    if let Some(why) = undrawn {
        tell!("{why}");
    }
    if single_clients > 1 && single_clients == entries.len() {
        tell!("note: each file has one client; if together they are one history, say --merge");
    }
    show::note_skipped(&skipped);
    if entries.is_empty() {
        tell!("error: there is no history in what was given");
        worst = Exit::Usage;
    }
    let told: Vec<Case> = match arguments.markdown || arguments.junit.is_some() {
        true => {
            let unread = skipped.iter().filter(|it| it.reason == Reason::Content);
            entries.iter().map(Entry::case).chain(unread.map(skipped_case)).collect()
        }
        false => Vec::new(),
    };
    if let Some(path) = &arguments.junit
        && let Err(error) =
            fs::write(path, cases::junit(&[Suite { name: "rashomon check", cases: &told }]))
    {
        tell!("error: cannot write {}: {error}", path.display());
        worst = worst.worst(Exit::Infrastructure);
    }
    let document = Document::new(entries, skipped, began.elapsed().as_secs_f64() * 1e3);
    if arguments.json {
        print_results(&document);
    } else if arguments.markdown {
        print(&format!("{}\n{}", cases::markdown(&told), document.summary()));
    } else if !is_one {
        print_text(&document.summary());
    }
    worst
}

/// The row of a file that has the name of a history and holds none, so that CI shows it.
fn skipped_case(skipped: &Skipped) -> Case {
    Case {
        name: skipped.file.clone(),
        ending: cases::Ending::Skipped,
        why: skipped.reason.as_str().to_owned(),
        details: String::new(),
        operations: 0,
        seconds: 0.0,
    }
}

/// Whether each operation begins after the one before it has ended or timed out, as those of one client do.
fn has_one_client(history: &History) -> bool {
    let mut steps = history.operations().zip(history.operations().skip(1));
    !history.is_empty()
        && steps
            .all(|(one, next)| one.process() == next.process() || one.outcome() == Outcome::Info)
}

/// Longer names are not aligned.
const MAX_NAME: usize = 60;

/// Draws why no order is possible, or says why there is no drawing.
fn draw(report: &Report, path: &Path) -> Option<String> {
    let (Some(finding), Some(Subject::Object(model))) = (&report.counterexample, &report.subject)
    else {
        let why = match (&report.subject, report.verdict()) {
            (Some(Subject::Transactions(_) | Subject::Collection(_)), VerdictWord::Violation) => {
                "it draws violations of single objects, and this one is told in full above"
            }
            _ => "no order was found to be impossible",
        };
        return Some(format!("note: --dot has nothing to draw: {why}"));
    };
    let graph = ConflictGraph::of(&report.history, model, &finding.explanation);
    let written = match graph {
        Ok(graph) => fs::write(path, graph.to_dot()).map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    written.err().map(|error| format!("warning: cannot write {}: {error}", path.display()))
}

/// A file of a directory that turns out to be something else.
fn not_a_history(source: &Source, error: &CheckError) -> Option<Skipped> {
    match (source, error) {
        (Source::Perhaps(path), error) if error.unreadable().is_some_and(sources::is_none) => {
            Some(Skipped::new(path, Reason::Content))
        }
        (Source::Perhaps(path), CheckError::Results { .. }) => {
            Some(Skipped::new(path, Reason::Content))
        }
        _ => None,
    }
}
