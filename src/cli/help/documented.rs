//! Checks that every `rashomon` command line in the Markdown files is accepted by the parser.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command, CommandFactory, value_parser};
use rashomon_harness::internal::planning::request::Nemesis;
use rashomon_systems::internal::registry;
use walkdir::{DirEntry, WalkDir};

use crate::cli::{Arguments, parse_arguments};

/// A `rashomon` command line found in a Markdown page.
#[derive(Debug, PartialEq)]
struct DocumentedCommand {
    words: Vec<String>,
    /// Whether the command is inline code in a sentence, where required arguments are often left
    /// out.
    is_inline: bool,
}

fn markdown_files(directory: &Path) -> Vec<PathBuf> {
    let is_included = |entry: &DirEntry| {
        let name = entry.file_name().to_string_lossy();
        !name.starts_with('.') && !["target", "runs", "data"].contains(&&*name)
    };
    let entries = WalkDir::new(directory).min_depth(1).into_iter().filter_entry(is_included);
    let paths = entries.map(|entry| entry.expect("the entry is readable").into_path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "md")).collect()
}

/// Returns the words of each `rashomon` command in a line of shell, without redirections.
fn commands_in_shell_line(line: &str) -> Vec<Vec<String>> {
    let words = shlex::split(line).unwrap_or_else(|| panic!("unbalanced quotes: {line}"));
    let commands = words.split(|word| ["|", "||", "&&", "&", ";"].contains(&&**word));
    let arguments = |command: &[String]| {
        let start = match command {
            [cargo, run, ..] if cargo == "cargo" && run == "run" => {
                let other = ["-p", "--example", "--manifest-path"];
                let is_other_program = command.iter().any(|word| other.contains(&&**word));
                command.iter().position(|word| word == "--").filter(|_| !is_other_program)?
            }
            _ => command.iter().take(2).position(|word| word == "rashomon")?,
        };
        let is_redirection =
            |word: &&String| word.starts_with(['>', '<']) || word.starts_with("2>");
        let arguments = command[start + 1..].iter().take_while(|word| !is_redirection(word));
        Some(["rashomon".to_owned()].into_iter().chain(arguments.cloned()).collect())
    };
    commands.filter_map(arguments).collect()
}

/// Returns the commands after `$ ` prompts in code blocks, and those in inline code.
fn commands_in_page(page: &str) -> Vec<DocumentedCommand> {
    let page = page.replace("\\\n", " ");
    let mut found = Vec::new();
    for (index, part) in page.split("```").enumerate() {
        let is_inline = index % 2 == 0;
        let lines: Vec<String> = if is_inline {
            let spans = part.split('`').skip(1).step_by(2);
            let spans = spans.filter(|span| span.starts_with("rashomon "));
            spans.map(|span| span.replace('\n', " ").replace("\\|", "|")).collect()
        } else {
            let prompts = part.lines().filter_map(|line| line.trim_start().strip_prefix("$ "));
            prompts
                .filter(|line| line.contains("rashomon") || line.contains("cargo run"))
                .map(Into::into)
                .collect()
        };
        let commands = lines.iter().flat_map(|line| commands_in_shell_line(line));
        found.extend(commands.map(|words| DocumentedCommand { words, is_inline }));
    }
    found
}

/// Returns `command` with parsers that accept any value, so that only its syntax is checked.
fn accept_any_argument_values(command: Command) -> Command {
    let any_value = |argument: Arg| match argument.get_action().takes_values() {
        true => argument.value_parser(value_parser!(OsString)),
        false => argument,
    };
    command.mut_args(any_value).mut_subcommands(accept_any_argument_values)
}

/// Returns `true` if `value` is a placeholder, or names a file that the reader would supply.
fn is_placeholder_or_user_file(value: &str) -> bool {
    let has_placeholder = value
        .split([':', '=', '.'])
        .any(|part| !part.is_empty() && part.chars().all(|c| c.is_ascii_uppercase() || c == '_'));
    let is_file = [".toml", ".yaml", ".txt", "./", "config=", "program=", "upgrade="]
        .iter()
        .any(|sign| value.contains(sign));
    has_placeholder || is_file || value.contains(['$', '…', '{']) || value == "auto"
}

/// Checks the store and the faults of a single run, which the parser leaves to the command.
fn check_names(words: &[String]) -> Result<(), clap::Error> {
    let has_one_store = words.get(1).is_some_and(|name| ["test", "hunt", "sim"].contains(&&**name));
    for pair in
        words.windows(2).filter(|pair| has_one_store && !is_placeholder_or_user_file(&pair[1]))
    {
        let is_valid = match (&*pair[0], &*pair[1]) {
            ("--store", store) => registry::find(store).is_ok(),
            ("--nemesis", "walk") => words[1] == "sim",
            ("--nemesis", kinds) => kinds.parse::<Nemesis>().is_ok(),
            _ => true,
        };
        if !is_valid {
            return Err(clap::Error::raw(ErrorKind::ValueValidation, pair.join(" ")));
        }
    }
    Ok(())
}

fn check_command_parses(documented: &DocumentedCommand) -> Result<(), clap::Error> {
    let is_tolerated = |error: &clap::Error| {
        let value = error.get(ContextKind::InvalidValue).map(ToString::to_string);
        match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => true,
            ErrorKind::MissingRequiredArgument
            | ErrorKind::MissingSubcommand
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => documented.is_inline,
            ErrorKind::InvalidValue if value.as_deref() == Some("") => documented.is_inline,
            ErrorKind::InvalidValue | ErrorKind::ValueValidation => {
                value.is_some_and(|value| is_placeholder_or_user_file(&value))
            }
            // The reader would supply the campaign file.
            ErrorKind::ArgumentConflict => error.to_string().starts_with("error: cannot read"),
            ErrorKind::InvalidSubcommand => documented.words.iter().any(|word| word == "COMMAND"),
            _ => false,
        }
    };
    // Parse twice, once accepting any values. clap stops at the first error, so an invalid
    // placeholder value could otherwise hide an unknown flag after it.
    let syntax =
        accept_any_argument_values(Arguments::command()).try_get_matches_from(&documented.words);
    let values = parse_arguments(documented.words.iter().map(Into::into));
    let mut errors =
        [syntax.err(), values.err(), check_names(&documented.words).err()].into_iter().flatten();
    errors.find(|error| !is_tolerated(error)).map_or(Ok(()), Err)
}

#[test]
fn every_documented_command_line_parses() {
    let pages = markdown_files(Path::new(env!("CARGO_MANIFEST_DIR")));
    let (mut checked, mut rejected) = (0, String::new());
    for page in pages {
        for command in commands_in_page(&fs::read_to_string(&page).expect("the page is text")) {
            checked += 1;
            if let Err(error) = check_command_parses(&command) {
                let (page, words) = (page.display(), command.words.join(" "));
                rejected += &format!("{page}: {words}\n  {}\n", crate::cli::first_line(&error));
            }
        }
    }
    assert!(rejected.is_empty(), "{rejected}");
    assert!(checked > 150, "only {checked} command lines were found in the documentation");
}

#[test]
fn mistakes_in_documented_command_lines_are_detected() {
    let is_accepted = |page: &str| {
        let [command] = &commands_in_page(page)[..] else {
            panic!("expected one command in {page}")
        };
        check_command_parses(command).is_ok()
    };
    assert!(is_accepted(
        "```console\n$ rashomon test --store mine.toml \\\n --seed 1 > log # x\n```"
    ));
    assert!(is_accepted("Run `rashomon check` on it."));
    for wrong in [
        "```console\n$ rashomon test --store mine.toml --sed 1\n```",
        "```console\n$ cargo run --release -- test --time-limit soon\n```",
        "```console\n$ cat log | rashomon merge\n```",
        "Run `rashomon test --schedule 'at 1s explode n1'`.",
        "Run `rashomon judge`.",
        "Run `rashomon test --store rfat`.",
        "Run `rashomon hunt --nemesis flood`.",
        "Run `rashomon hunt --rate 5`.",
    ] {
        assert!(!is_accepted(wrong), "{wrong}");
    }
}
