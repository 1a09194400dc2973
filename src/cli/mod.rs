//! The command-line interface. Results go to standard output; progress, warnings and errors go to
//! standard error.

/// Writes a line to standard error, with control characters escaped. Write errors, such as a closed
/// pipe after `2>&1 | head`, are ignored.
macro_rules! print_stderr {
    ($($text:tt)*) => {
        $crate::cli::write_stderr(format!("{}\n", format_args!($($text)*)))
    };
}

/// Writes a progress line to standard error, unless `--quiet` is given.
macro_rules! status {
    ($($text:tt)*) => {
        if !$crate::cli::is_quiet() {
            print_stderr!($($text)*);
        }
    };
}

mod again;
mod campaign;
mod check;
mod cluster;
mod compare;
mod help;
mod hunt;
mod maelstrom;
mod results;
mod run_options;
mod setup;
mod shared;
pub mod sim;
mod store_argument;
mod test;
mod zoo;

use std::ffi::OsString;
use std::fs;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use rashomon_campaign::internal::output::OutputKind;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::run_files::redaction::{redact_json, redact_output};
use rashomon_harness::internal::run_files::version::{self, Versioned};
use rashomon_nemesis::internal::os::shortage::{WANTED_OPEN_FILES, raise_open_file_limit};
use rashomon_report::internal::document::look::{Detail, Look};
use rashomon_report::internal::document::styled::Styled;
use rashomon_report::internal::run::terminal::run_summary::printable;
use rashomon_search::campaign::plan::{Shard, ShardError};
use serde::Serialize;

use crate::exit::Exit;
use run_options::scope;
use store_argument::is_store;

/// The version and the commit, from `build.rs`.
const VERSION: &str = env!("RASHOMON_VERSION");

/// Test a replicated store: run a cluster, inject faults, and check the history for consistency
#[derive(Debug, Parser)]
#[command(name = "rashomon", version = VERSION, propagate_version = true, after_help = help::EPILOGUE)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// The `--junit` of the command, if it has one.
    #[arg(skip)]
    junit: Option<PathBuf>,
    #[command(flatten)]
    verbosity: Verbosity,
}

#[derive(Debug, clap::Args)]
struct Verbosity {
    /// Print all details
    #[arg(short, long, global = true, conflicts_with = "quiet", display_order = 900)]
    verbose: bool,
    /// Print only the verdict
    #[arg(short, long, global = true, display_order = 900)]
    quiet: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    Test(Box<test::TestArguments>),
    Init(setup::init::InitArguments),
    Cluster(cluster::ClusterArguments),
    Maelstrom(maelstrom::MaelstromArguments),
    Again(again::AgainArguments),
    Campaign(Box<campaign::CampaignArguments>),
    Hunt(Box<hunt::HuntArguments>),
    Merge(results::merge::MergeArguments),
    Runs(results::runs::RunsArguments),
    Serve(results::serve::ServeArguments),
    Prune(results::runs::PruneArguments),
    Sim(Box<sim::SimArguments>),
    Shrink(Box<sim::shrink::ShrinkArguments>),
    Check(Box<check::CheckArguments>),
    Report(results::report::ReportArguments),
    Trace(cluster::trace::TraceArguments),
    Snapshot(cluster::snapshot::SnapshotArguments),
    Heal(setup::heal::HealArguments),
    Convert(results::convert::ConvertArguments),
    Zoo(zoo::ZooArguments),
    Compare(Box<compare::CompareArguments>),
    List(setup::list::ListArguments),
    Explain(setup::explain::ExplainArguments),
    Doctor(setup::doctor::DoctorArguments),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
    /// Write a man page for each command
    Man {
        /// Output directory, such as ~/.local/share/man/man1
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    #[command(hide = true)]
    Node(cluster::node::NodeArguments),
}

/// Parses the process's arguments, runs the command, and returns its exit code.
pub fn run() -> Exit {
    version::set_build(VERSION);
    raise_open_file_limit(WANTED_OPEN_FILES);
    let arguments = match parse_arguments(std::env::args_os()) {
        Ok(arguments) => arguments,
        Err(error) => {
            print_parse_error(&error);
            if !error.use_stderr() {
                return Exit::Valid;
            }
            // CI would show an earlier pass beside this failure. The exit code is already an error.
            if let Some(path) = named_junit_file(std::env::args_os()) {
                let _ = OutputKind::Junit.remove_earlier(&path);
            }
            return Exit::Usage;
        }
    };
    let _ = VERBOSITY.set(match (arguments.verbosity.quiet, arguments.verbosity.verbose) {
        (true, _) => Detail::Quiet,
        (_, true) => Detail::Verbose,
        _ => Detail::Normal,
    });
    if let Some(path) = &arguments.junit
        && let Err(error) = OutputKind::Junit.remove_earlier(path)
    {
        print_stderr!("error: cannot replace {}: {error}", path.display());
        return Exit::Infrastructure;
    }
    let exit = match arguments.command {
        Command::Test(arguments) => test::run(&arguments),
        Command::Init(arguments) => setup::init::run(&arguments),
        Command::Cluster(arguments) => cluster::run(&arguments),
        Command::Maelstrom(arguments) => maelstrom::run(&arguments),
        Command::Again(arguments) => again::run(&arguments),
        Command::Campaign(arguments) => campaign::run(&arguments),
        Command::Hunt(arguments) => hunt::run(&arguments),
        Command::Merge(arguments) => results::merge::run(&arguments),
        Command::Runs(arguments) => results::runs::run(&arguments),
        Command::Serve(arguments) => results::serve::run(&arguments),
        Command::Prune(arguments) => results::runs::prune(&arguments),
        Command::Sim(arguments) => sim::run(&arguments),
        Command::Shrink(arguments) => sim::shrink::run(&arguments),
        Command::Check(arguments) => check::run(&arguments),
        Command::Report(arguments) => results::report::run(&arguments),
        Command::Trace(arguments) => cluster::trace::run(&arguments),
        Command::Snapshot(arguments) => cluster::snapshot::run(&arguments),
        Command::Heal(arguments) => setup::heal::run(&arguments),
        Command::Convert(arguments) => results::convert::run(&arguments),
        Command::Zoo(arguments) => zoo::run(&arguments),
        Command::Compare(arguments) => compare::run(&arguments),
        Command::List(arguments) => setup::list::run(&arguments),
        Command::Explain(arguments) => setup::explain::run(&arguments),
        Command::Doctor(arguments) => setup::doctor::run(&arguments),
        Command::Completions { shell } => print_completions(shell),
        Command::Man { directory } => write_man_pages(&directory),
        Command::Node(arguments) => cluster::node::run(&arguments),
    };
    // A failed write to standard output is an infrastructure failure, but a violation's exit code
    // takes precedence.
    if STDOUT_WRITE_FAILED.load(Ordering::Relaxed) {
        exit.worst(Exit::Infrastructure)
    } else {
        exit
    }
}

/// The verbosity selected by `--quiet` or `--verbose`.
static VERBOSITY: OnceLock<Detail> = OnceLock::new();

fn verbosity() -> Detail {
    VERBOSITY.get().copied().unwrap_or_default()
}

fn is_quiet() -> bool {
    verbosity() == Detail::Quiet
}

/// Returns the style of output without colours or wrapping.
fn plain_look() -> Look {
    Look { detail: verbosity(), ..Look::default() }
}

/// Returns the output style: coloured and wrapped on a terminal, plain otherwise. Honours
/// <https://no-color.org>.
fn look() -> Look {
    if !io::stdout().is_terminal() {
        return plain_look();
    }
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let is_dumb = std::env::var_os("TERM").is_none_or(|terminal| terminal == "dumb");
    let width = terminal_size::terminal_size().map(|(width, _)| usize::from(width.0));
    Look { colour: !is_set("NO_COLOR") && !is_dumb, width, detail: verbosity() }
}

/// Parses `words` as a command line, without the program name.
fn parse(words: impl IntoIterator<Item = String>) -> Result<Command, clap::Error> {
    let words = ["rashomon".to_owned()].into_iter().chain(words);
    parse_arguments(words.map(Into::into)).map(|arguments| arguments.command)
}

/// Returns the definition of `rashomon campaign`, including the global options.
#[cfg(feature = "schema")]
pub(crate) fn campaign_command() -> clap::Command {
    let mut command = definition();
    command.build();
    command.find_subcommand("campaign").expect("`campaign` is a subcommand").clone()
}

/// Returns the first line of a clap error, without the `error: ` prefix.
fn first_line(error: &clap::Error) -> String {
    let text = error.to_string();
    let first = text.lines().next().unwrap_or_default();
    first.strip_prefix("error: ").unwrap_or(first).to_owned()
}

/// Parses `--shard`. The value `auto` is resolved from environment variables.
fn parse_shard(text: &str) -> Result<Shard, ShardError> {
    Shard::read(text, |name| std::env::var(name).ok())
}

/// Prints the completion script for `shell`.
fn print_completions(shell: Shell) -> Exit {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut definition(), "rashomon", &mut text);
    print(String::from_utf8_lossy(&text));
    Exit::Valid
}

/// Writes the man pages to `directory`.
fn write_man_pages(directory: &Path) -> Exit {
    let is_page =
        |name: &str| name == "rashomon.1" || name.starts_with("rashomon-") && name.ends_with(".1");
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut pages = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_page));
    if let Some(refusal) = pages.find_map(|page| OutputKind::Manual.overwrite_error(&page.path())) {
        print_stderr!("error: {refusal}");
        return Exit::Usage;
    }
    let written = fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(definition(), directory));
    if let Err(error) = written {
        print_error(
            &error,
            Some(&format!("cannot write the man pages to {}", directory.display())),
        );
        return Exit::Infrastructure;
    }
    Exit::Valid
}

/// Returns the definition of all commands.
fn definition() -> clap::Command {
    // Report `--rate -1` as an invalid rate, not as an unknown option `-1`.
    let numbers = ["nodes", "rate", "seed", "concurrency", "time_limit", "runs", "jobs", "tries"];
    let lenient = |argument: Arg| match numbers.contains(&argument.get_id().as_str()) {
        true => argument.allow_hyphen_values(true),
        false => argument,
    };
    let adjust = |command: clap::Command| scope::hide_others(command.mut_args(lenient));
    help::with_texts(Arguments::command().mut_subcommands(adjust))
}

/// Parses a valid `check` command without defining the others, which takes longer than checking a short
/// history. Help and errors are left to the full parser.
fn parse_check(words: &[OsString]) -> Option<Arguments> {
    use clap::Args;
    words.get(1).filter(|name| *name == "check")?;
    let check = check::CheckArguments::augment_args(clap::Command::new("check"));
    let parser = Verbosity::augment_args(clap::Command::new("rashomon")).subcommand(check);
    arguments_of(&parser.try_get_matches_from(words).ok()?).ok()
}

/// Parses a full command line, including the program name, and the campaign file that it may name.
fn parse_arguments(words: impl Iterator<Item = OsString>) -> Result<Arguments, clap::Error> {
    let mut words: Vec<OsString> = words.collect();
    if let Some(arguments) = parse_check(&words) {
        return Ok(arguments);
    }
    let is_short = words.iter().any(|word| word == "-h");
    let mut parser = help::for_terminal(definition(), is_short);
    let invalid =
        |why: String| clap::Error::raw(ErrorKind::ArgumentConflict, printable(&why) + "\n");
    let mut matches = parser.try_get_matches_from_mut(&words).map_err(|error| {
        // Printing the version exits with 0, which would pass for the verdict of a run.
        if error.kind() == ErrorKind::DisplayVersion && has_version_with_value(&words) {
            let remedy = "to test another version of a database, use --binary PATH";
            return invalid(format!("--version takes no value; {remedy}"));
        }
        error
    })?;
    if let Some(("campaign", options)) = matches.subcommand()
        && let arguments = options.get_many::<String>("arguments").unwrap_or_default()
        && let Some(file) =
            arguments.clone().find(|argument| !is_store(argument)).map(PathBuf::from)
    {
        let given = scope::given(&parser, &matches);
        let mut given: Vec<&str> = given.iter().map(|option| option.get_id().as_str()).collect();
        given.extend(arguments.clone().any(|argument| is_store(argument)).then_some("store"));
        campaign::config_file::add_options(&file, &given, &mut words)
            .map_err(|error| invalid(error.to_string()))?;
        let in_file = |error| invalid(format!("{}: {}", file.display(), first_line(&error)));
        matches = parser.try_get_matches_from_mut(&words).map_err(in_file)?;
    }
    let name = matches.subcommand_name().unwrap_or_default();
    let given = scope::given(&parser, &matches);
    scope::check(name, &given).map_err(|error| invalid(error.to_string()))?;
    let mut arguments = arguments_of(&matches)?;
    store_argument::move_to_option(&mut arguments.command, &given)
        .map_err(|error| invalid(error.to_string()))?;
    Ok(arguments)
}

/// Returns the JUnit file of a command line that could not be parsed, or of its campaign file.
fn named_junit_file(words: impl Iterator<Item = OsString>) -> Option<PathBuf> {
    let words: Vec<OsString> = words.take_while(|word| word != "--").collect();
    for (index, word) in words.iter().enumerate() {
        if word == "--junit" {
            return words.get(index + 1).map(PathBuf::from);
        } else if let Some(path) = word.to_str().and_then(|word| word.strip_prefix("--junit=")) {
            return Some(path.into());
        }
    }
    let arguments = words.iter().skip_while(|word| *word != "campaign").map(PathBuf::from);
    let mut files =
        arguments.filter(|path| path.extension().is_some_and(|extension| extension == "toml"));
    files.find_map(|file| campaign::config_file::junit_file(&file))
}

/// Returns whether a subcommand's `--version` is followed by a word that is not an option.
fn has_version_with_value(words: &[OsString]) -> bool {
    let next = words.iter().skip(2).skip_while(|word| *word != "--version").nth(1);
    next.is_some_and(|word| !word.as_encoded_bytes().starts_with(b"-"))
}

fn arguments_of(matches: &ArgMatches) -> Result<Arguments, clap::Error> {
    let options = matches.subcommand().map(|(_, options)| options);
    let junit = options.and_then(|options| options.try_get_one::<PathBuf>("junit").ok()?).cloned();
    Ok(Arguments { junit, ..Arguments::from_arg_matches(matches)? })
}

/// Prints help or a usage error. The error of a store file may quote a secret.
fn print_parse_error(error: &clap::Error) {
    let text = error.to_string();
    if error.use_stderr() && redact_output(&text) != text {
        write_stderr(&text);
    } else {
        // Ignore a closed pipe while printing help.
        let _ = error.print();
    }
}

/// Returns the characters to write for `text`. Secrets are hidden, and a string is escaped.
fn for_display(text: impl Into<Styled>) -> String {
    redact_output(&text.into().into_ansi())
}

/// Writes `text` to standard error, ignoring write errors.
fn write_stderr(text: impl Into<Styled>) {
    let text = for_display(text);
    shared::progress::above_progress_bar(|| _ = io::stderr().lock().write_all(text.as_bytes()));
}

/// Whether a write to standard output has failed.
static STDOUT_WRITE_FAILED: AtomicBool = AtomicBool::new(false);

/// Prints `text`, whose last line is the verdict. With `--quiet`, prints only that line, unless the
/// `exit` code is that of an error, which the rest explains.
fn print_summary(text: &str, exit: Exit) {
    let is_verdict = matches!(exit, Exit::Valid | Exit::Violation | Exit::Unknown);
    let last_line = text.trim_end().rfind('\n').map_or(0, |end| end + 1);
    print(if is_quiet() && is_verdict { &text[last_line..] } else { text });
}

/// Writes `text` to standard output.
fn print(text: impl Into<Styled>) {
    write_stdout(&for_display(text));
}

/// Writes `text` to standard output. A closed pipe, as with `head`, is ignored. Any other error,
/// such as a full disk, is reported once.
fn write_stdout(text: &str) {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error)
            if error.kind() != io::ErrorKind::BrokenPipe
                && !STDOUT_WRITE_FAILED.swap(true, Ordering::Relaxed) =>
        {
            print_stderr!("error: the results cannot be written to standard output: {error}");
        }
        _ => {}
    }
}

/// Prints `data` as one line of JSON, without secrets.
fn print_json(data: &impl Serialize) {
    let text = serde_json::to_string(data).expect("results have string keys only");
    write_stdout(&(redact_json(&text) + "\n"));
}

/// Like [`print_json`], for the results of runs and checks. Adds Rashomon's version.
fn print_results(results: &impl Serialize) {
    print_json(&Versioned::new(results));
}

/// Prints `error`, its causes and an optional `hint` to standard error.
fn print_error(error: &dyn std::error::Error, hint: Option<&str>) {
    print_file_error("", error, hint);
}

/// Prints `error`, and returns `exit`.
fn fail(exit: Exit, error: &dyn std::error::Error) -> Exit {
    print_error(error, None);
    exit
}

/// Like [`print_error`], but also escapes the file name `file` wherever it appears in the messages.
/// Continuation lines are indented, so that a crafted file name cannot be mistaken for a verdict
/// line.
fn print_file_error(file: &str, error: &dyn std::error::Error, hint: Option<&str>) {
    let escaped = |text: &str| {
        let text = text.replace(file, &one_line(file));
        let mut lines = text.split('\n');
        let first = lines.next().unwrap_or_default().to_owned();
        lines.fold(first, |text, line| {
            let indent = if line.is_empty() || line.starts_with(' ') { "" } else { "  " };
            format!("{text}\n{indent}{line}")
        })
    };
    let mut message = error.to_string();
    print_stderr!("error: {}", escaped(&message));
    let mut cause = error.source();
    while let Some(error) = cause {
        // Skip a cause that the previous message already includes.
        if !message.contains(&error.to_string()) {
            message = error.to_string();
            print_stderr!("  caused by: {}", escaped(&message));
        }
        cause = error.source();
    }
    if let Some(hint) = hint {
        print_stderr!("\nhint: {}", escaped(hint));
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn flags_accept_every_form_of_duration() {
        let flags = [
            "test --time-limit",
            "test --recovery-timeout",
            "sim --time-limit",
            "compare raft eventual --time-limit",
            "campaign --time-limit",
            "hunt --store raft --time-budget",
            "check history.jsonl --time-limit",
            "maelstrom test -w echo --bin node --time-limit",
            "maelstrom test -w echo --bin node --recovery",
        ];
        for flag in flags {
            let parse = |time: &str| {
                let words = flag.split(' ').chain([time]).map(str::to_owned);
                let parsed = super::parse(words);
                parsed.map(|_| ()).map_err(|error| error.to_string())
            };
            for time in ["90", "90.", "90s", "90 s", "1.5m", "1.5min", ".025h", "90000ms", "9e7us"]
            {
                assert_eq!(parse(time), Ok(()), "{flag} {time}");
            }
            assert!(parse("3d").is_err_and(|error| error.contains("write 30s, 500ms")), "{flag}");
        }
    }
}
