//! `rashomon report`: writes the page of a history, or of whatever a directory holds.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{anyhow, bail};
use clap::Args;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::comparison;
use rashomon_report::internal::document::look::Detail;
use rashomon_report::internal::run::html::navigation::{CAMPAIGN_PAGE, COMPARISON_PAGE};
use rashomon_search::campaign::log::Loaded;

use super::merge::{self, MergedPage};
use super::page_file::PageFile;
use crate::cli::campaign::output::print_view;
use crate::cli::check::arguments::SpecArguments;
use crate::cli::check::html_report;
use crate::cli::compare::output::Formats;
use crate::cli::{fail, look, print};
use crate::compare::saved::SavedComparison;
use crate::exit::Exit;

/// Write the HTML report of a history, run, comparison, campaign or hunt
///
/// A history or a run is checked first. The options that configure the checker apply only to those.
#[derive(Debug, Args)]
pub(crate) struct ReportArguments {
    /// History file in any format that `rashomon check` reads, a directory of results such as
    /// runs/latest or another command's --out, or `-` for standard input
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Path of the HTML report. Default: next to the history, with the extension .html, or the page
    /// of a comparison, campaign or hunt
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    spec_arguments: SpecArguments,
}

pub(crate) fn run(arguments: &ReportArguments) -> Exit {
    report(&arguments.path, arguments).unwrap_or_else(|error| fail(Exit::Usage, &*error))
}

fn report(path: &Path, arguments: &ReportArguments) -> anyhow::Result<Exit> {
    let output = arguments.output.as_deref();
    if path.as_os_str() == "-" || !path.is_dir() || RunDir::open(path).history().is_file() {
        return html_report::run(path, output, &arguments.spec_arguments);
    }
    if RunDir::open(path).plan().is_file() {
        let path = one_line(path.display());
        bail!("{path} has no history: the run ended before its workload began");
    }
    let is_comparison = SavedComparison::is_in(path);
    let latest = path.join("latest");
    // A campaign and a sharded range of seeds also link to their latest run.
    if !is_comparison && !merge::has_results(path) && latest.is_dir() {
        return report(&latest, arguments);
    }
    if !is_comparison && !merge::has_results(path) && first_run_in(path).is_none() {
        match &html_report::histories_in(path)[..] {
            [] => {}
            [history] => return html_report::run(history, output, &arguments.spec_arguments),
            [first, ..] => {
                let [path, first] = [path, first].map(|path| one_line(path.display()));
                bail!("{path} holds several histories; name one, such as {first}");
            }
        }
    }
    if let Some(flag) = arguments.spec_arguments.first_given_flag() {
        let path = one_line(path.display());
        bail!(
            "{flag} applies only to a history or a single run, and {path} is neither; leave it out, \
             or name one run"
        );
    }
    let logs = merge::comparison_logs(path)?;
    if is_comparison || !logs.is_empty() {
        report_comparison(&SavedComparison::read(path, &logs)?, path, output)
    } else {
        report_summary(path, output)
    }
}

fn report_comparison(
    stored: &SavedComparison,
    directory: &Path,
    output: Option<&Path>,
) -> anyhow::Result<Exit> {
    if let SavedComparison::Logged(logged) = stored
        && !logged.has_measurements()
    {
        return Formats::default().print(logged, None);
    }
    let own_page = directory.join(COMPARISON_PAGE);
    let file = PageFile::in_directory(own_page.clone(), output)?;
    let look = look();
    if stored.has_random_settings() {
        let why = "these stores were simulated with random quorums, timeouts and clocks";
        print_stderr!("warning: {why}; to measure their defaults, run `{}`", stored.command());
    }
    let page = match stored.rebuild(directory) {
        Ok(rebuilt) => {
            print(comparison::format_comparison(&rebuilt, &look));
            comparison::page::render(&rebuilt, directory, None)
        }
        Err(why) => {
            let problem = format!("cannot rebuild {}: {why:#}", one_line(own_page.display()));
            let Ok(page) = fs::read_to_string(&own_page) else {
                let error = anyhow!("{problem}; repeat it with `{}`", stored.command());
                return Ok(fail(Exit::Usage, &*error).worst(stored.verdict().into()));
            };
            print_stderr!("warning: {problem}; this is the page that the comparison wrote");
            let verdict = stored.verdict().as_str();
            print(format!("{verdict:11}as stored in {}\n", one_line(directory.display())));
            if output.is_none() {
                print_page_path(&own_page);
                return Ok(stored.verdict().into());
            }
            page
        }
    };
    let written = file.write_with_links(&page);
    written.iter().for_each(|path| print_page_path(path));
    Ok(PageFile::exit(stored.verdict().into(), written.as_deref()))
}

/// Reports a campaign, a hunt or a range of seeds.
fn report_summary(directory: &Path, output: Option<&Path>) -> anyhow::Result<Exit> {
    let Some(MergedPage { mut view, page, place, exit }) = merge::page_of(directory)? else {
        return Err(nothing_to_report(directory));
    };
    let file = PageFile::in_directory(place.join(CAMPAIGN_PAGE), output)?;
    view.page_path = file.write_with_links(&page);
    print_view(&view, false);
    if look().detail == Detail::Quiet {
        view.page_path.iter().for_each(|path| print_page_path(path));
    }
    Ok(PageFile::exit(exit, view.page_path.as_deref()))
}

/// Returns the first directory with results in `directory`.
fn first_run_in(directory: &Path) -> Option<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let has_results =
        |path: &PathBuf| RunDir::open(path).history().is_file() || Loaded::is_in(path);
    entries.filter(has_results).min()
}

/// Returns the error for a directory without results.
fn nothing_to_report(directory: &Path) -> anyhow::Error {
    let remedy = match first_run_in(directory) {
        Some(run) => format!("name a directory inside it, such as {}", one_line(run.display())),
        None => "name a history file, or a directory such as runs/latest".to_owned(),
    };
    anyhow!(
        "{} holds no history, and no results of `compare`, `campaign`, `hunt` or `sim`; {remedy}",
        one_line(directory.display())
    )
}

/// Prints the last line of a report.
pub(in crate::cli) fn print_page_path(path: &Path) {
    print(look().labelled_command("report", &one_line(path.display())));
}
