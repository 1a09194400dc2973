//! The top-level `rashomon --help`: the commands grouped under headings, examples and exit codes.

#[cfg(test)]
pub(crate) mod documented;

use clap::Command;

/// The headings of the command list, each with the names of its commands.
const COMMAND_GROUPS: [(&str, &[&str]); 5] = [
    ("Main commands", &["test", "hunt", "check", "compare"]),
    ("More ways to test", &["campaign", "maelstrom", "again", "shrink"]),
    ("Results", &["runs", "serve", "report", "merge", "convert", "prune"]),
    ("Reference and setup", &["list", "explain", "init", "doctor", "heal", "completions", "man"]),
    ("Built-in stores", &["sim", "zoo", "cluster", "trace", "snapshot"]),
];

/// The examples and exit codes that follow the options in `rashomon --help`.
pub(super) const EPILOGUE: &str = "\
Examples:
  # Test the built-in Raft store: five nodes, ten clients, network partitions
  rashomon test

  # Plant a bug to see what a violation looks like
  rashomon test --bug stale-read

  # Test your own store, after editing the generated store.toml
  rashomon init store.toml
  rashomon test --store store.toml

  # Search etcd for bugs for ten minutes
  rashomon hunt --store etcd

  # Check a recorded history
  rashomon check runs/latest/history.jsonl

  # Compare two stores under the same workload and faults
  rashomon compare raft eventual

  # Simulate 50 seeds of every workload on two built-in stores
  rashomon campaign --sim --store raft,paxos --workload all --seeds 1..50

  # Test a Maelstrom or Gossip Glomers node
  rashomon maelstrom test -w echo --bin ./node

  # Repeat the most recent run
  rashomon again runs/latest

Exit codes:
  0    valid: no violation was found
  1    violation
  2    invalid usage or unreadable input
  3    unknown: a check hit a limit, or the run tested nothing
  4    infrastructure failure, such as a node that did not start
  70   bug in rashomon
  130  interrupted by Ctrl-C
  143  terminated by SIGTERM

Run `rashomon <COMMAND> --help` for the options of a command.";

/// Returns `command` with a help template that lists its subcommands under [`COMMAND_GROUPS`].
///
/// clap has no headings for subcommands. Only the template changes, so man pages and completions
/// still list every command.
pub(super) fn with_grouped_commands(command: Command) -> Command {
    let styles = command.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let names = COMMAND_GROUPS.iter().flat_map(|(_, names)| *names);
    let width = names.map(|name| name.len()).max().unwrap_or(0);
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (heading, names) in COMMAND_GROUPS {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for subcommand in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let name = subcommand.get_name();
            let summary = subcommand.get_about().map(ToString::to_string).unwrap_or_default();
            template += &format!("  {literal}{name:width$}{literal:#}  {summary}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;
    use clap_complete::Shell;

    use super::*;
    use crate::cli::{Arguments, parse};

    fn visible_commands() -> Vec<Command> {
        Arguments::command().get_subcommands().filter(|it| !it.is_hide_set()).cloned().collect()
    }

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let commands = visible_commands();
        let mut visible: Vec<&str> = commands.iter().map(Command::get_name).collect();
        let mut grouped: Vec<&str> =
            COMMAND_GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn help_lists_each_command_once_with_its_summary() {
        for flag in ["-h", "--help", "help"] {
            let help = parse([flag.to_owned()]).expect_err("help ends parsing").to_string();
            assert!(help.contains("Main commands:\n  test "), "{help}");
            assert!(help.contains("--verbose") && help.contains("Exit codes:"), "{help}");
            for command in visible_commands() {
                let start = format!("  {} ", command.get_name());
                let lines: Vec<&str> = help.lines().filter(|it| it.starts_with(&start)).collect();
                let summary = command.get_about().expect("a summary").to_string();
                assert!(matches!(lines[..], [line] if line.ends_with(&summary)), "{lines:?}");
            }
        }
    }

    #[test]
    fn summaries_and_examples_fit_in_100_columns() {
        let help = with_grouped_commands(Arguments::command()).term_width(0).render_help();
        for line in help.to_string().lines() {
            assert!(line.chars().count() <= 100, "{line}");
        }
    }

    #[test]
    fn examples_parse() {
        let examples = EPILOGUE.lines().filter_map(|line| line.strip_prefix("  rashomon "));
        // Parsing `--store` reads the store file, or needs the database's Cargo feature.
        let is_self_contained =
            |example: &&str| !example.contains("--store store.toml") && !example.contains("etcd");
        for example in examples.filter(is_self_contained) {
            parse(example.split(' ').map(str::to_owned)).expect(example);
        }
    }

    #[test]
    fn man_page_and_completions_list_every_command() {
        let (mut page, mut script) = (Vec::new(), Vec::new());
        clap_mangen::Man::new(Arguments::command()).render(&mut page).expect("writing to memory");
        clap_complete::generate(Shell::Fish, &mut Arguments::command(), "rashomon", &mut script);
        let (page, script) = (String::from_utf8_lossy(&page), String::from_utf8_lossy(&script));
        for command in visible_commands() {
            let name = command.get_name();
            assert!(page.contains(&format!("rashomon\\-{name}(1)")), "{name}");
            assert!(script.contains(&format!("-a \"{name}\"")), "{name}");
        }
    }

    #[test]
    fn renamed_flags_accept_their_old_names_without_listing_them() {
        for (command, new, old, value) in [
            ("test", "--binary", "--version", "bin/etcd"),
            ("hunt", "--binary", "--version", "bin/etcd"),
            ("runs", "--limit", "--most", "7"),
            ("zoo", "--run-duration", "--run", "7s"),
            ("snapshot runs/latest", "--timeout", "--patience", "7s"),
        ] {
            let parsed = |words: &[&str]| {
                parse(command.split(' ').chain(words.iter().copied()).map(str::to_owned))
            };
            let arguments = |flag| format!("{:?}", parsed(&[flag, value]).expect(flag));
            assert_eq!(arguments(old), arguments(new));
            let help = parsed(&["--help"]).expect_err("help ends parsing").to_string();
            let lists = |flag| help.split([' ', ']']).any(|word| word == flag);
            assert!(lists(new) && !lists(old), "{help}");
        }
    }
}
