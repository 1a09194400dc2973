//! The command line: arguments in, exit code out. Data goes to stdout, talk to stderr.

/// Writes a line to standard error. That nobody reads it any more, as after `2>&1 | head`, is no failure.
macro_rules! tell {
    ($($text:tt)*) => {
        $crate::cli::tell_text(&$crate::cli::printable(&format!("{}\n", format_args!($($text)*))))
    };
}

/// Tells how a command goes, unless it is to be quiet.
macro_rules! talk {
    ($($text:tt)*) => {
        if !$crate::cli::is_quiet() {
            tell!($($text)*);
        }
    };
}

mod again;
mod campaign;
mod check;
mod cluster;
mod compare;
mod convert;
mod doctor;
mod duration;
mod explain;
mod heal;
mod hunt;
mod init;
mod list;
mod live;
mod maelstrom;
mod merge;
mod node;
mod progress;
mod runs;
#[cfg(target_os = "linux")]
mod sandbox;
mod serve;
mod shards;
mod signals;
mod sim;
mod snapshot;
mod system;
mod test;
mod trace;
mod zoo;

use std::ffi::OsString;
use std::fs;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::{Arg, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use rashomon_harness::campaign::{Shard, ShardError};
use rashomon_harness::format1;
use rashomon_harness::version::{self, Versioned};
use rashomon_report::terminal::{Detail, Look, one_line, printable};
use serde::Serialize;

use crate::exit::Exit;
use crate::output::Output;

pub use sim::seeds;

/// The version and the commit, from `build.rs`.
const VERSION: &str = env!("RASHOMON_VERSION");

/// Test replicated stores: run a cluster, break it, and decide whether what its clients saw is consistent
#[derive(Debug, Parser)]
#[command(name = "rashomon", version = VERSION, propagate_version = true, after_help = EXIT_CODES)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Tell everything: latencies, each fault, each guarantee, the whole proof
    #[arg(short, long, global = true, conflicts_with = "quiet")]
    verbose: bool,
    /// Print the verdict alone
    #[arg(short, long, global = true)]
    quiet: bool,
}

const EXIT_CODES: &str = "\
Examples:
  rashomon test                         five Raft nodes, ten clients, partitions, a verdict
  rashomon test --bug stale-read        the same with a planted bug: exit 1 and the proof
  rashomon test --store store.toml      your own store; `rashomon init store.toml` writes that file
  rashomon maelstrom test -w echo --bin ./node
                                        nodes of Maelstrom and Gossip Glomers, unchanged
  rashomon again runs/latest            the same run once more
  rashomon sim --seeds 1..1000          a thousand simulated runs with all faults, each replayed by its seed
  rashomon campaign --sim --store raft,paxos --workload all --seeds 1..50
                                        many runs, one answer, violations grouped by kind
  rashomon hunt --store etcd            ten minutes of varied runs, and a short schedule for each bug found
  rashomon shrink --bug stale-read      the smallest scenario that shows a violation, as a file
  rashomon compare raft eventual        the same operations and faults for each: what it keeps, and costs
  rashomon check runs/latest/history.jsonl
                                        judge a recorded history
  rashomon report history.edn           the same, and a page with the timeline of all operations
  rashomon list stores                  what can be tested
  rashomon explain stale-read           what a word of a verdict means
  rashomon doctor                       which faults this machine can do, and what the others need
  rashomon heal                         clean up after a run that was killed

Exit codes: 0 valid, 1 violation, 2 usage or unreadable input, 3 unknown, 4 infrastructure,
70 a bug in rashomon, 130 Ctrl-C, 143 SIGTERM";

#[derive(Debug, Subcommand)]
enum Command {
    Test(Box<test::TestArguments>),
    Init(init::InitArguments),
    Cluster(cluster::ClusterArguments),
    Maelstrom(maelstrom::MaelstromArguments),
    Again(again::AgainArguments),
    Campaign(Box<campaign::CampaignArguments>),
    Hunt(Box<hunt::HuntArguments>),
    Merge(merge::MergeArguments),
    Runs(runs::RunsArguments),
    Serve(serve::ServeArguments),
    Prune(runs::PruneArguments),
    Sim(Box<sim::SimArguments>),
    Shrink(sim::shrink::ShrinkArguments),
    Check(Box<check::CheckArguments>),
    Report(check::page::ReportArguments),
    Trace(trace::TraceArguments),
    Snapshot(snapshot::SnapshotArguments),
    Heal(heal::HealArguments),
    Convert(convert::ConvertArguments),
    Zoo(zoo::ZooArguments),
    Compare(compare::CompareArguments),
    List(list::ListArguments),
    Explain(explain::ExplainArguments),
    Doctor(doctor::DoctorArguments),
    /// Print what a shell needs to complete commands, as in `rashomon completions bash`
    Completions {
        shell: Shell,
    },
    /// Write a manual page for each command to a directory, as in `rashomon man ~/.local/share/man/man1`
    Man {
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    #[command(hide = true)]
    Node(node::NodeArguments),
}

/// Runs the command that the process was started with.
pub fn run() -> Exit {
    version::set_build(VERSION);
    let arguments = match arguments(std::env::args_os()) {
        Ok(arguments) => arguments,
        Err(error) => {
            // A closed pipe while printing help is nobody's error.
            let _ = error.print();
            return if error.use_stderr() { Exit::Usage } else { Exit::Valid };
        }
    };
    let _ = DETAIL.set(match (arguments.quiet, arguments.verbose) {
        (true, _) => Detail::Quiet,
        (_, true) => Detail::Verbose,
        _ => Detail::Normal,
    });
    let exit = match arguments.command {
        Command::Test(arguments) => test::run(&arguments),
        Command::Init(arguments) => init::run(&arguments),
        Command::Cluster(arguments) => cluster::run(&arguments),
        Command::Maelstrom(arguments) => maelstrom::run(&arguments),
        Command::Again(arguments) => again::run(&arguments),
        Command::Campaign(arguments) => campaign::run(*arguments),
        Command::Hunt(arguments) => hunt::run(&arguments),
        Command::Merge(arguments) => merge::run(&arguments),
        Command::Runs(arguments) => runs::run(&arguments),
        Command::Serve(arguments) => serve::run(&arguments),
        Command::Prune(arguments) => runs::prune(&arguments),
        Command::Sim(arguments) => sim::run(&arguments),
        Command::Shrink(arguments) => sim::shrink::run(&arguments),
        Command::Check(arguments) => check::run(&arguments),
        Command::Report(arguments) => check::page::run(&arguments),
        Command::Trace(arguments) => trace::run(&arguments),
        Command::Snapshot(arguments) => snapshot::run(&arguments),
        Command::Heal(arguments) => heal::run(&arguments),
        Command::Convert(arguments) => convert::run(&arguments),
        Command::Zoo(arguments) => zoo::run(&arguments),
        Command::Compare(arguments) => compare::run(&arguments),
        Command::List(arguments) => list::run(&arguments),
        Command::Explain(arguments) => explain::run(&arguments),
        Command::Doctor(arguments) => doctor::run(&arguments),
        Command::Completions { shell } => completions(shell),
        Command::Man { directory } => manual(&directory),
        Command::Node(arguments) => node::run(&arguments),
    };
    // A violation is one even if nobody could be told what it is.
    if LOST_OUTPUT.load(Ordering::Relaxed) { exit.worst(Exit::Infrastructure) } else { exit }
}

/// How much is to be told.
static DETAIL: OnceLock<Detail> = OnceLock::new();

fn detail() -> Detail {
    DETAIL.get().copied().unwrap_or_default()
}

fn is_quiet() -> bool {
    detail() == Detail::Quiet
}

/// How results look: with colours and folded on a terminal, and plain in files. <https://no-color.org>
fn look() -> Look {
    if !io::stdout().is_terminal() {
        return Look { detail: detail(), ..Look::default() };
    }
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let is_dumb = std::env::var_os("TERM").is_none_or(|terminal| terminal == "dumb");
    let width = terminal_size::terminal_size().map(|(width, _)| usize::from(width.0));
    Look { colour: !is_set("NO_COLOR") && !is_dumb, width, detail: detail() }
}

/// Reads a command as if it stood on the command line.
fn parse(words: impl IntoIterator<Item = String>) -> Result<Command, clap::Error> {
    let words = ["rashomon".to_owned()].into_iter().chain(words);
    arguments(words.map(Into::into)).map(|arguments| arguments.command)
}

/// What is wrong with a command, without how it is used.
fn first_line(error: &clap::Error) -> String {
    let text = error.to_string();
    let first = text.lines().next().unwrap_or_default();
    first.strip_prefix("error: ").unwrap_or(first).to_owned()
}

/// Reads which part of the work is to be done.
fn shard(text: &str) -> Result<Shard, ShardError> {
    Shard::read(text, |name| std::env::var(name).ok())
}

/// Prints the completions of a shell.
fn completions(shell: Shell) -> Exit {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command(), "rashomon", &mut text);
    print(&String::from_utf8_lossy(&text));
    Exit::Valid
}

/// Writes the manual pages.
fn manual(directory: &Path) -> Exit {
    let is_page =
        |name: &str| name == "rashomon.1" || name.starts_with("rashomon-") && name.ends_with(".1");
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut pages = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_page));
    if let Some(refusal) = pages.find_map(|page| Output::Manual.refusal(&page.path())) {
        tell!("error: {refusal}");
        return Exit::Usage;
    }
    let written = fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(Arguments::command(), directory));
    if let Err(error) = written {
        complain(&error, Some(&format!("{} has no manual pages", directory.display())));
        return Exit::Infrastructure;
    }
    Exit::Valid
}

/// Reads a command line.
fn arguments(words: impl Iterator<Item = OsString>) -> Result<Arguments, clap::Error> {
    // `--rate -1` has a wrong rate, and not an option `-1`.
    let numbers = ["nodes", "rate", "seed", "concurrency", "time_limit", "runs", "jobs", "tries"];
    let lenient = |argument: Arg| match numbers.contains(&argument.get_id().as_str()) {
        true => argument.allow_hyphen_values(true),
        false => argument,
    };
    let command = Arguments::command().mut_subcommands(|command| command.mut_args(lenient));
    let mut words: Vec<OsString> = words.collect();
    // With a value, `test --version` is an alias of `--binary`.
    if let [_, test, .., last] = &mut words[..]
        && test == "test"
        && last == "--version"
    {
        *last = "-V".into();
    }
    Arguments::from_arg_matches(&command.try_get_matches_from(words)?)
}

/// Writes text for people to standard error.
fn tell_text(text: &str) {
    let _ = io::stderr().lock().write_all(text.as_bytes());
}

/// Whether something could not be printed.
static LOST_OUTPUT: AtomicBool = AtomicBool::new(false);

/// Prints data for people.
fn print_text(text: &str) {
    print(&printable(text));
}

/// Prints data. A reader that has seen enough, such as `head`, is no error; a full disk is one.
fn print(text: &str) {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error)
            if error.kind() != io::ErrorKind::BrokenPipe
                && !LOST_OUTPUT.swap(true, Ordering::Relaxed) =>
        {
            tell!("error: the results cannot be written to standard output: {error}");
        }
        _ => {}
    }
}

/// Prints data as JSON, on a line of its own.
fn print_json(data: &impl Serialize) {
    let text = serde_json::to_string(data).expect("results have string keys only");
    print(&(text + "\n"));
}

/// Like [`print_json`], for the output of runs and checks, some of whose fields have a second, older name.
fn print_results(results: &impl Serialize) {
    print_json(&format1::with_old_names(&Versioned::new(results)));
}

/// Prints an error the way every command does: what failed, why, and what to do about it.
fn complain(error: &dyn std::error::Error, hint: Option<&str>) {
    complain_about("", error, hint);
}

/// Like [`complain`], and escapes the name of `file` in the error. Further lines are indented, so that no name
/// in the message can pass for a verdict.
fn complain_about(file: &str, error: &dyn std::error::Error, hint: Option<&str>) {
    let escaped = |text: &str| {
        let text = text.replace(file, &one_line(file));
        let mut lines = text.split('\n');
        let first = lines.next().unwrap_or_default().to_owned();
        lines.fold(first, |text, line| {
            let indent = if line.is_empty() || line.starts_with(' ') { "" } else { "  " };
            format!("{text}\n{indent}{line}")
        })
    };
    let mut said = error.to_string();
    tell!("error: {}", escaped(&said));
    let mut cause = error.source();
    while let Some(error) = cause {
        // Some errors speak for their cause.
        if !said.contains(&error.to_string()) {
            said = error.to_string();
            tell!("  caused by: {}", escaped(&said));
        }
        cause = error.source();
    }
    if let Some(hint) = hint {
        tell!("\nhint: {}", escaped(hint));
    }
}
