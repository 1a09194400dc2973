//! The help of the commands: their groups and examples, and the short form that `-h` prints.

// The manual has commands for databases, which need Linux.
#[cfg(all(test, target_os = "linux", feature = "databases"))]
mod documented;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use clap::{Arg, Command};
use serde::Deserialize;

/// The headings of the command list, each with the names of its commands.
const COMMAND_GROUPS: [(&str, &[&str]); 5] = [
    ("Main commands", &["test", "campaign", "report", "compare", "check"]),
    ("More ways to test", &["hunt", "maelstrom", "again", "shrink", "cluster"]),
    ("Results", &["runs", "serve", "merge", "convert", "prune"]),
    ("Reference and setup", &["list", "explain", "init", "doctor", "heal", "completions", "man"]),
    ("Built-in stores", &["sim", "zoo", "trace", "snapshot"]),
];

/// The end of `rashomon --help`.
pub(super) const EPILOGUE: &str = "\
Exit codes:
  0    valid: no violation was found
  1    violation
  2    invalid usage or unreadable input
  3    unknown: a check hit a limit, or the run tested nothing
  4    infrastructure failure, such as a node that did not start
  70   bug in rashomon
  130  interrupted by Ctrl-C
  143  terminated by SIGTERM";

/// A command's entry in `commands.toml`, which describes the fields.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Texts {
    examples: Vec<String>,
    short: Vec<String>,
    like: String,
    options: BTreeMap<String, String>,
}

static TEXTS: LazyLock<BTreeMap<String, Texts>> = LazyLock::new(|| {
    toml::from_str(include_str!("commands.toml")).expect("a test parses the file")
});

/// Applies `change` to the command that `path` invokes, and to all commands below it.
fn for_each(command: Command, path: &str, change: fn(Command, &Texts) -> Command) -> Command {
    let command = command.mut_subcommands(|subcommand| {
        let path = format!("{path} {}", subcommand.get_name());
        for_each(subcommand, &path, change)
    });
    TEXTS.get(path).into_iter().fold(command, change)
}

fn examples(command: &Command, texts: &Texts) -> String {
    let header = command.get_styles().get_header();
    format!("{header}Examples:{header:#}\n  {}", texts.examples.join("\n  "))
}

/// Gives each command its examples, and its own descriptions of shared options.
pub(super) fn with_texts(root: Command) -> Command {
    for_each(root, "rashomon", |command, texts| {
        let mut end = examples(&command, texts);
        end.extend(command.get_after_help().map(|text| format!("\n\n{text}")));
        command.after_help(end).mut_args(|option| {
            let mut sources = [texts].into_iter().chain(TEXTS.get(&texts.like));
            let own = sources.find_map(|texts| texts.options.get(option.get_id().as_str()));
            own.into_iter().fold(option, Arg::help)
        })
    })
}

/// Leaves only the most used options in the help of `command`, each with its first sentence.
fn shortened(command: Command, texts: &Texts) -> Command {
    if texts.short.is_empty() {
        return command;
    }
    let end = examples(&command, texts) + "\n\nUse --help to see everything.";
    command.after_help(end).mut_args(|option| {
        if option.is_global_set() {
            return option;
        }
        let rank = texts.short.iter().position(|id| option.get_id() == id);
        let help = option.get_help().map(ToString::to_string).unwrap_or_default();
        let sentence = help.split(". ").next().unwrap_or_default().to_owned();
        let option = option.help(sentence).help_heading(None).hide_possible_values(true);
        option.hide_short_help(rank.is_none()).display_order(rank.unwrap_or_default())
    })
}

/// Returns `command` with a help template that lists its subcommands under [`COMMAND_GROUPS`]. If
/// `is_short`, the help of each command fits on a screen.
///
/// clap has no headings for subcommands. Only the template changes, so man pages and completions
/// still list every command.
pub(super) fn for_terminal(command: Command, is_short: bool) -> Command {
    let styles = command.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let names = COMMAND_GROUPS.iter().flat_map(|(_, names)| *names);
    let width = names.map(|name| name.len()).max().unwrap_or(0);
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (index, (heading, names)) in COMMAND_GROUPS.into_iter().enumerate() {
        template += &format!("\n{header}{heading}:{header:#}\n");
        if is_short && index > 0 {
            template += &format!("  {}\n", names.join(", "));
            continue;
        }
        for subcommand in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let name = subcommand.get_name();
            let summary = subcommand.get_about().map(ToString::to_string).unwrap_or_default();
            template += &format!("  {literal}{name:width$}{literal:#}  {summary}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    let command = command.help_template(template);
    if is_short { for_each(command, "rashomon", shortened) } else { command }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;
    use clap_complete::Shell;

    use super::*;
    use crate::cli::{Arguments, definition, parse};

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
        for flag in ["--help", "help"] {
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
        let help = for_terminal(definition(), false).term_width(0).render_help();
        for line in help.to_string().lines() {
            assert!(line.chars().count() <= 100, "{line}");
        }
    }

    /// Returns `command` and all visible commands below it, each with the words that invoke it.
    fn with_paths(command: &Command, path: &str) -> Vec<(String, Command)> {
        let below = command.get_subcommands().filter(|command| !command.is_hide_set());
        let below = below.flat_map(|command| with_paths(command, &format!("{path} {command}")));
        below.chain([(path.to_owned(), command.clone())]).collect()
    }

    #[test]
    fn every_command_has_two_valid_examples_and_names_only_its_own_options() {
        let commands = with_paths(&definition(), "rashomon");
        assert_eq!(commands.len(), TEXTS.len());
        for (path, command) in commands {
            let texts = &TEXTS[&path];
            assert_eq!(texts.examples.len(), 2, "{path}");
            for example in &texts.examples {
                assert!(example.starts_with(&path) && example.len() <= 78, "{example}");
                // Parsing this example needs Linux and the database's Cargo feature.
                if cfg!(all(target_os = "linux", feature = "databases"))
                    || !example.ends_with("doctor --store etcd")
                {
                    let words = example.split(' ').skip(1).take_while(|word| *word != ">");
                    parse(words.map(str::to_owned)).expect(example);
                }
            }
            for id in texts.short.iter().chain(texts.options.keys()) {
                let mut visible = command.get_arguments().filter(|option| !option.is_hide_set());
                assert!(visible.any(|option| option.get_id() == id), "{path}: {id}");
            }
        }
    }

    #[test]
    fn short_help_fits_on_a_screen_and_long_help_has_every_option() {
        let mut too_long = String::new();
        for (path, command) in with_paths(&definition(), "rashomon") {
            let help = |flag: &str| {
                let parser = for_terminal(definition(), flag == "-h").term_width(80);
                parser.try_get_matches_from(path.split(' ').chain([flag])).unwrap_err().to_string()
            };
            let (short, long) = (help("-h"), help("--help"));
            too_long.extend((short.lines().count() > 40).then(|| short.clone()));
            assert!(short.contains("Examples:") && long.contains("Examples:"), "{path}");
            let visible = command.get_arguments().filter(|option| !option.is_hide_set());
            for name in visible.filter_map(Arg::get_long) {
                assert!(long.contains(&format!(" --{name}")), "{path} --{name}");
            }
        }
        assert!(too_long.is_empty(), "{too_long}");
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
}
