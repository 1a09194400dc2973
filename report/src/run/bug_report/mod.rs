//! Formats a hunt's finding as a bug report in Markdown, for a reader who does not know Rashomon.
//!
//! | module | purpose |
//! |---|---|
//! | `outcome` | the expected and observed results, with their evidence |
//! | `logs` | the log lines before the violation |
//! | `timeline` | times and errors from the history |
//! | `environment` | the server, its configuration and the workload |
//! | `steps` | the faults, in words |
//! | `requests` | the statements or requests that were sent |
//! | `page` | escaping, short paths and hidden passwords |

mod environment;
pub mod logs;
mod outcome;
mod page;
mod requests;
mod steps;
#[cfg(test)]
mod tests;
mod timeline;

use rashomon_checker::internal::common::text::quote_path;
use rashomon_harness::internal::run_files::inputs::{self, NeededBinary};
use rashomon_harness::internal::run_files::transcript::Server;
use rashomon_harness::internal::text::figures::many;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::hunt::summary::SuspectedBug;

use page::Page;
use timeline::Timeline;

/// The accepted probability that the advised number of repeats misses the violation.
const MISS_PROBABILITY: f64 = 0.05;

/// Maximum number of saved scripts that are listed.
const MAX_SCRIPTS: usize = 10;

/// Maximum number of valid results that are listed for an operation.
const MAX_VALID_RESULTS: usize = 3;

/// The files of a finding's example run.
struct Example<'a> {
    directory: &'a RunDir,
    results: Results,
    timeline: Timeline,
    server: Server,
    binaries: Vec<NeededBinary>,
}

impl<'a> Example<'a> {
    fn read(directory: &'a RunDir, bug: &SuspectedBug) -> Option<Self> {
        let mut results = Results::read(directory).ok().flatten()?;
        results.focus_on(&bug.signature.guarantee);
        if let Some(legal) = results.counterexample.as_mut().map(|it| &mut it.explanation.legal)
            && legal.len() > MAX_VALID_RESULTS
        {
            legal.truncate(MAX_VALID_RESULTS);
            legal.push("and others".into());
        }
        Some(Example {
            directory,
            timeline: Timeline::read(directory, &results),
            results,
            server: Server::read(directory),
            binaries: inputs::needed_binaries(directory),
        })
    }
}

/// Returns the contents of `finding.md`. `run` is the directory of the finding's example run.
pub fn markdown(bug: &SuspectedBug, run: Option<&RunDir>) -> String {
    let example = run.and_then(|run| Example::read(run, bug));
    let example = example.as_ref();
    let mut page = Page::new(&bug.setup.store, example);
    let mut title = bug.title.clone();
    title.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
    page.heading(1, &title);
    page.paragraph(format!(
        "Severity: **{}**. Server: {}.",
        bug.severity.as_str(),
        environment::server_name(&page, bug, example)
    ));
    let has_names = example.is_some_and(|run| !run.results.node_names().is_empty());
    let numbering = if has_names { "" } else { "The nodes are called n1, n2 and so on. " };
    page.paragraph(format!(
        "This was found by Rashomon, a Jepsen-style testing tool. It runs concurrent clients \
         against a cluster, injects faults, and checks the clients' results and the nodes' logs. \
         {numbering}Times count from the start of the clients."
    ));
    if example.is_none() {
        page.paragraph(
            "The files of the failing run are missing, so this report lacks the server's version \
             and configuration, the actual times of the faults, and the requests.",
        );
    }
    let observed_ns = outcome::write(&mut page, bug, example);
    steps::write(&mut page, bug, example, observed_ns);
    write_reproduction(&mut page, bug, example);
    example.into_iter().for_each(|example| requests::write(&mut page, example));
    environment::write(&mut page, bug, example);
    if !bug.known_issue.trim().is_empty() {
        page.heading(2, "Known-issue entry");
        page.paragraph(
            "To keep testing until this is fixed, add this entry to the file that Rashomon's \
             `--known` option names.",
        );
        page.known_issue(&bug.known_issue);
    }
    page.finish()
}

fn write_reproduction(page: &mut Page, bug: &SuspectedBug, example: Option<&Example<'_>>) {
    page.heading(2, "How to repeat it");
    let rate = match bug.attempts {
        0 => "The reproduction rate was not measured.".to_owned(),
        attempts => format!(
            "It recurred in **{} of {}** of these steps.",
            bug.reproduced,
            many(attempts as usize, "rerun")
        ),
    };
    let is_single =
        bug.seen == 1 && bug.reproduced == 0 && bug.symptoms.iter().all(|(_, runs)| *runs <= 1);
    let seen = match is_single {
        true => "**It was seen only once.**".to_owned(),
        false => {
            format!("The search saw it in {}, not counting reruns.", many(bug.seen, "run"))
        }
    };
    page.paragraph(format!(
        "{seen} {rate} One run takes {}.",
        approximate_time(bug.seconds_per_run)
    ));
    if example.is_some() {
        page.paragraph(
            "In a copy of the directory that contains this file, run this command. It exits with \
             status 1 if it finds a violation.",
        );
        let advice = repeat_advice(bug, ".");
        page.verbatim("sh", advice.as_deref().unwrap_or("rashomon again ."));
        if advice.is_some() && bug.reproduced == 0 {
            page.paragraph(
                "No rerun showed the violation, so the number of repeats is only an estimate.",
            );
        }
        page.paragraph(
            "The following command runs the simplest schedule found from the original files. Any \
             rate above is that of this command.",
        );
    }
    let command = page.with_placeholder_paths(&bug.command);
    page.fold_if_long("Command", &command, |page| page.verbatim("sh", &command));
    let Some(example) = example else { return };
    let version = page.escape(&example.results.plan.version);
    page.paragraph(format!("The test needs these programs:\n\n- `rashomon` {version}"));
    for NeededBinary { path, sha256 } in &example.binaries {
        let name = page.code(&path.file_name().unwrap_or_default().to_string_lossy());
        page.line(match sha256 {
            Some(sha256) => {
                format!("- {name}, which had the SHA-256 checksum {}", page.code(sha256))
            }
            None => format!("- {name}, which was not saved because it looks like a secret"),
        });
    }
    for NeededBinary { path, sha256 } in
        inputs::saved_scripts(example.directory).iter().take(MAX_SCRIPTS)
    {
        let name = page.code(&path.file_name().unwrap_or_default().to_string_lossy());
        let sha256 = page.code(sha256.as_deref().unwrap_or_default());
        page.line(format!("- {name}, which is saved in `inputs/files/` (SHA-256 {sha256})"));
    }
    if !example.binaries.is_empty() {
        page.paragraph(
            "To use a binary in another place, such as a build with a fix, add \
             `--binary NAME=PATH` to `rashomon again`.",
        );
    }
    page.paragraph(
        "The directory also has each node's log and data (`nodes/`), every operation \
         (`history.jsonl`) and a timeline (`report.html`).",
    );
}

/// Returns a shell command that repeats the run in `directory` until the violation recurs, followed
/// by a comment with the expected time. Returns `None` unless the finding was rerun, and recurred
/// in fewer than half of the reruns.
pub(crate) fn repeat_advice(bug: &SuspectedBug, directory: &str) -> Option<String> {
    let (reproduced, attempts) = (f64::from(bug.reproduced), f64::from(bug.attempts));
    if 2.0 * reproduced >= attempts {
        return None;
    }
    // Without a recurrence, the original run is the only hit. The Jeffreys estimate counts it as
    // half, because the search kept that run for having failed.
    let rate = if bug.reproduced == 0 { 0.5 / (attempts + 1.0) } else { reproduced / attempts };
    // A rate from few runs may be too high, so the limit assumes half of it.
    let limit = (MISS_PROBABILITY.ln() / (1.0 - rate / 2.0).ln() / 10.0).ceil() * 10.0;
    let (runs, or_more) = ((1.0 / rate).round(), if reproduced == 0.0 { " or more" } else { "" });
    Some(format!(
        "rashomon again {} --repeat {limit}  # expect {runs} runs{or_more}, {}",
        quote_path(directory),
        approximate_time(runs * bug.seconds_per_run)
    ))
}

/// Formats a time since the start of the run.
fn time(ns: u64) -> String {
    format!("{:.2} s", ns as f64 / 1e9)
}

fn approximate_time(seconds: f64) -> String {
    match seconds {
        ..100.0 => format!("about {:.0} s", seconds.max(1.0)),
        ..6_000.0 => format!("about {:.0} min", seconds / 60.0),
        _ => format!("about {:.1} h", seconds / 3_600.0),
    }
}
