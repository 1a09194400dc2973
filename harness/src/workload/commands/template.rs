//! Reads a test template: a directory of executables whose prefixes say when they run. The prefixes
//! are those of Antithesis.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rashomon_checker::internal::common::text;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::Node;

use super::Commands;
use super::output::shortened;
use crate::workload::name::WorkloadName;

/// Maximum length of a command's name, in characters.
const MAX_NAME_LENGTH: usize = 80;
/// The prefix of the files and directories that only support commands, as in Antithesis.
const HELPER_PREFIX: &str = "helper_";
/// The similarity, from 0 to 1, at which a word is taken for a misspelt prefix.
const MIN_SIMILARITY: f64 = 0.75;
/// Maximum number of skipped files that a message names, apart from those that resemble commands.
const MAX_NAMED_FILES: usize = 8;

/// The time at which a command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandKind {
    /// One of them runs before all others, without faults.
    First,
    /// Runs repeatedly, beside other parallel drivers.
    ParallelDriver,
    /// Runs repeatedly, with no other driver.
    SerialDriver,
    /// Runs once, as the only driver of a run.
    SingletonDriver,
    /// Runs repeatedly, beside any driver.
    Anytime,
    /// Runs after the faults, once the other commands have been killed.
    Eventually,
    /// Runs after the faults, if every command has finished by itself.
    Finally,
}

const PREFIXES: [(CommandKind, &str); 7] = [
    (CommandKind::First, "first_"),
    (CommandKind::ParallelDriver, "parallel_driver_"),
    (CommandKind::SerialDriver, "serial_driver_"),
    (CommandKind::SingletonDriver, "singleton_driver_"),
    (CommandKind::Anytime, "anytime_"),
    (CommandKind::Eventually, "eventually_"),
    (CommandKind::Finally, "finally_"),
];

impl CommandKind {
    fn of(name: &str) -> Option<Self> {
        PREFIXES.iter().find(|(_, prefix)| name.starts_with(prefix)).map(|(kind, _)| *kind)
    }

    pub(crate) fn is_driver(self) -> bool {
        matches!(self, Self::ParallelDriver | Self::SerialDriver | Self::SingletonDriver)
    }
}

/// One command of a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TestCommand {
    /// The file's name, or the beginning of a shell command.
    pub name: String,
    /// When the command runs, and what its result means.
    pub kind: CommandKind,
    /// The executable, as the command's node sees it.
    pub program: PathBuf,
    /// The program's arguments.
    pub args: Vec<String>,
    /// The directory on this machine that holds the executable.
    pub template: PathBuf,
    /// The node that contains the command. Without one, it runs on the clients' side.
    pub node: Option<Node>,
    /// The entries of the command's template that never run.
    pub(crate) skipped: Arc<[SkippedEntry]>,
}

impl TestCommand {
    pub(super) fn of_shell(text: &str) -> Self {
        TestCommand {
            name: shortened(text, MAX_NAME_LENGTH),
            kind: CommandKind::ParallelDriver,
            program: "/bin/sh".into(),
            args: vec!["-c".into(), text.into()],
            template: PathBuf::new(),
            node: None,
            skipped: Arc::default(),
        }
    }
}

/// An entry of a template that could be mistaken for a command, but never runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SkippedEntry {
    name: String,
    /// The prefix that the name resembles.
    likely_prefix: Option<&'static str>,
}

impl SkippedEntry {
    fn of_executable(name: String) -> Self {
        let words = name.to_lowercase().replace(['-', '.', ' '], "_") + "_";
        let resemblance = |prefix: &str| {
            let of_beginning = |beginning: &str| match is_abbreviation(beginning, prefix) {
                true => 1.0,
                false => similarity(beginning, prefix),
            };
            beginnings(&words).map(of_beginning).fold(0.0, f64::max)
        };
        let scored = PREFIXES.iter().map(|(_, prefix)| (*prefix, resemblance(prefix)));
        let closest = scored.max_by(|one, other| one.1.total_cmp(&other.1));
        let likely = closest.filter(|(_, score)| *score >= MIN_SIMILARITY);
        SkippedEntry { name, likely_prefix: likely.map(|(prefix, _)| prefix) }
    }

    /// Returns the prefix of a command that checks the store, if the name begins with a misspelling
    /// of it. Names such as `final_report.sh` and `eventually.sh` may be meant as they are.
    fn misspelt_checker_prefix(&self) -> Option<&'static str> {
        let words = self.name.to_lowercase().replace('-', "_");
        self.likely_prefix.filter(|prefix| {
            let is_checker = matches!(
                CommandKind::of(prefix),
                Some(CommandKind::Anytime | CommandKind::Eventually | CommandKind::Finally)
            );
            let is_misspelling = |beginning: &str| {
                !is_abbreviation(beginning, prefix)
                    && similarity(beginning, prefix) >= MIN_SIMILARITY
            };
            is_checker && beginnings(&words).any(is_misspelling)
        })
    }
}

/// Returns each part of `words` from its start to an underscore.
fn beginnings(words: &str) -> impl Iterator<Item = &str> {
    words.match_indices('_').map(|(end, _)| &words[..end])
}

/// Returns whether `word` is `prefix` without its ending, as `final` and `parallel` are.
fn is_abbreviation(word: &str, prefix: &str) -> bool {
    matches!(prefix.strip_prefix(word), Some("ly_" | "_driver_"))
}

fn similarity(word: &str, prefix: &str) -> f64 {
    strsim::normalized_damerau_levenshtein(word, prefix.trim_end_matches('_'))
}

/// Names the `skipped` entries, if there are any.
fn describe_skipped(skipped: &[SkippedEntry]) -> Option<String> {
    let with_prefix = |entry: &SkippedEntry| {
        Some(format!("{} (did you mean `{}`?)", entry.name, entry.likely_prefix?))
    };
    let mut names = Vec::from_iter(skipped.iter().filter_map(with_prefix));
    let others = skipped.iter().filter(|entry| entry.likely_prefix.is_none());
    names.extend(others.take(MAX_NAMED_FILES).map(|entry| entry.name.clone()));
    let more = match skipped.len() - names.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    (!names.is_empty()).then(|| {
        format!(
            "not run: {}{more}; a command is a file with a prefix such as `parallel_driver_`, and \
             other executables should begin with `{HELPER_PREFIX}`",
            names.join(", ")
        )
    })
}

/// What an entry of a template is, after links have been followed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A file that can be run.
    Executable,
    /// A file that cannot be executed, with the way to change that.
    Plain {
        /// How to make the file executable.
        remedy: String,
    },
    /// A directory.
    Directory,
    /// A link whose target does not exist, at least before the start.
    Dangling,
}

impl EntryKind {
    /// Returns the kind of this machine's `path`.
    pub fn of(path: &Path) -> Self {
        match path.metadata() {
            Err(_) => EntryKind::Dangling,
            Ok(metadata) if metadata.is_dir() => EntryKind::Directory,
            Ok(metadata) if metadata.permissions().mode() & 0o111 != 0 => EntryKind::Executable,
            Ok(_) => {
                let path = text::quote(path.display());
                EntryKind::Plain { remedy: format!("run `chmod +x {path}`") }
            }
        }
    }
}

/// The entries of one template, on this machine or in a container.
#[derive(Debug, Default)]
pub struct TemplateEntries {
    /// The entries that are commands.
    pub commands: Vec<TestCommand>,
    skipped: Vec<SkippedEntry>,
}

impl TemplateEntries {
    /// Returns whether `name` marks a file or directory that is neither a command nor a template.
    pub fn is_helper(name: &str) -> bool {
        name.starts_with(HELPER_PREFIX)
    }

    /// Adds the entry that the commands' node sees at `program`. `template` is the template's
    /// directory on this machine.
    ///
    /// # Errors
    /// Fails if the entry is a command that is not executable.
    pub fn add(
        &mut self,
        program: PathBuf,
        entry: EntryKind,
        template: &Path,
    ) -> Result<(), String> {
        let name = shortened(&program.file_name().unwrap_or_default().to_string_lossy(), 255);
        match (CommandKind::of(&name), entry) {
            _ if Self::is_helper(&name) => {}
            (Some(kind), EntryKind::Executable | EntryKind::Dangling) => {
                self.commands.push(TestCommand {
                    name,
                    kind,
                    program,
                    args: Vec::new(),
                    template: template.to_owned(),
                    node: None,
                    skipped: Arc::default(),
                });
            }
            (Some(_), EntryKind::Plain { remedy }) => {
                return Err(format!("the command {name} is not executable; {remedy}"));
            }
            (Some(_), EntryKind::Directory) => {
                self.skipped.push(SkippedEntry { name: format!("{name}/"), likely_prefix: None });
            }
            (None, EntryKind::Executable | EntryKind::Dangling) => {
                self.skipped.push(SkippedEntry::of_executable(name));
            }
            (None, EntryKind::Plain { .. } | EntryKind::Directory) => {}
        }
        Ok(())
    }

    /// Adds the entries that another service has in the same template.
    pub fn merge(&mut self, other: TemplateEntries) {
        self.commands.extend(other.commands);
        for entry in other.skipped {
            if !self.skipped.contains(&entry) {
                self.skipped.push(entry);
            }
        }
    }

    /// Names the skipped entries, if there are any.
    pub fn describe_skipped(&self) -> Option<String> {
        describe_skipped(&self.skipped)
    }

    /// Returns the commands, from which a run learns of the skipped entries.
    pub fn into_commands(self) -> Vec<TestCommand> {
        let skipped: Arc<[SkippedEntry]> = self.skipped.into();
        let complete = |command| TestCommand { skipped: skipped.clone(), ..command };
        self.commands.into_iter().map(complete).collect()
    }

    /// Reads this machine's `directory`, in the order of the names.
    fn read(directory: &Path) -> Result<Self, String> {
        let shown = directory.display();
        let unreadable = |error| format!("cannot read the directory of commands {shown}: {error}");
        let template = directory.canonicalize().map_err(unreadable)?;
        let mut names = BTreeSet::new();
        for entry in fs::read_dir(&template).map_err(unreadable)? {
            names.insert(entry.map_err(unreadable)?.file_name());
        }
        let mut entries = TemplateEntries::default();
        for name in names {
            entries.add(template.join(&name), EntryKind::of(&directory.join(&name)), &template)?;
        }
        Ok(entries)
    }
}

/// Returns a warning if the template of `commands` has skipped entries.
pub(crate) fn skipped_files_warning(commands: &[TestCommand]) -> Option<String> {
    describe_skipped(&commands.first()?.skipped)
}

/// Returns a finding if a check in the template of `commands` never runs, because its prefix is
/// misspelt.
pub(crate) fn misspelt_checker(commands: &[TestCommand]) -> Option<Finding> {
    commands.first()?.skipped.iter().find_map(|entry| {
        let (name, prefix) = (&entry.name, entry.misspelt_checker_prefix()?);
        let message = format!(
            "the check {name} did not run, because its prefix is misspelt; begin its name with \
             `{prefix}`, or with `{HELPER_PREFIX}` if it is not a command"
        );
        Some(Finding::new(FindingKind::NoReads, message).named("misspelt-prefix"))
    })
}

/// Returns whether `directory` has an entry with the prefix of a command.
fn has_commands(directory: &Path) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|it| CommandKind::of(&it.file_name().to_string_lossy()).is_some())
}

/// Returns the workload among `own` that has the commands of `directory`. That is the case if a
/// service has mounted the directory or has the same files, or if `directory` does not exist and ends
/// in the template's name.
pub fn find_template(own: &[WorkloadName], directory: &Path) -> Option<WorkloadName> {
    let given = read_template(directory).ok();
    let has_same_file = |own: &[TestCommand], command: &TestCommand| {
        let read = |template: &Path| fs::read(template.join(&command.name)).ok();
        own.iter()
            .any(|it| it.name == command.name && read(&it.template) == read(&command.template))
    };
    let canonical = directory.canonicalize().ok();
    let is_mounted = |command: &TestCommand| Some(&command.template) == canonical.as_ref();
    own.iter().copied().find(|workload| match (workload.commands(), &given) {
        (Some(Commands::Listed(own)), _) if own.iter().any(is_mounted) => true,
        (Some(Commands::Listed(own)), Some(given)) => {
            given.iter().all(|it| has_same_file(own, it))
                && own.iter().all(|own| given.iter().any(|it| it.name == own.name))
        }
        (Some(_), _) => !directory.exists() && directory.ends_with(workload.name),
        (None, _) => false,
    })
}

/// Returns the commands in `directory`, sorted by name. Files without a prefix are not commands.
///
/// # Errors
/// Fails if the directory cannot be read or has no command, or if a command is not executable.
pub fn read_template(directory: &Path) -> Result<Vec<TestCommand>, String> {
    let commands = TemplateEntries::read(directory)?.into_commands();
    if !commands.is_empty() {
        return Ok(commands);
    }
    let (shown, entries) = (directory.display(), fs::read_dir(directory).into_iter().flatten());
    let paths = entries.flatten().map(|entry| entry.path());
    Err(match paths.filter(|path| has_commands(path)).min() {
        Some(inner) => {
            format!("{shown} has no commands; name a template in it: {}", inner.display())
        }
        None => format!(
            "{shown} has no commands; their names must begin with one of {}",
            PREFIXES.map(|(_, prefix)| prefix).join(", ")
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(name: &str, entry: EntryKind) -> Result<TemplateEntries, String> {
        let mut entries = TemplateEntries::default();
        entries.add(name.into(), entry, Path::new("")).map(|()| entries)
    }

    /// Asserts that the warning names the executable `name` with `prefix`. Returns whether the run
    /// is UNKNOWN.
    fn is_unknown_with(name: &str, prefix: &str) -> bool {
        let mut entries = add("first_setup", EntryKind::Executable).unwrap();
        entries.merge(add(name, EntryKind::Executable).unwrap());
        let commands = entries.into_commands();
        let warning = skipped_files_warning(&commands).unwrap();
        assert!(warning.contains(&format!("{name} (did you mean `{prefix}`?)")), "{warning}");
        misspelt_checker(&commands).is_some()
    }

    #[test]
    fn every_slip_in_every_prefix_is_named_and_in_a_checker_is_unknown() {
        for (_, prefix) in PREFIXES {
            let stem = prefix.trim_end_matches('_');
            let mut names = vec![
                format!("{}check", prefix.to_uppercase()),
                format!("{}check", prefix.replace('_', "-")),
            ];
            for index in 0..stem.len() {
                let (before, letter, after) =
                    (&stem[..index], &stem[index..=index], &stem[index + 1..]);
                let (next, rest) = after.split_at(after.len().min(1));
                let slips = [
                    format!("{before}{after}"),
                    format!("{before}{letter}{letter}{after}"),
                    format!("{before}x{after}"),
                    format!("{before}{next}{letter}{rest}"),
                ];
                let slips = slips.iter().filter(|slip| *slip != stem);
                names.extend(slips.map(|slip| format!("{slip}_check")));
            }
            let is_checker = ["anytime", "eventually", "finally"].contains(&stem);
            for name in names {
                assert_eq!(is_unknown_with(&name, prefix), is_checker, "{name}");
            }
            let shortened = ["ly", "_driver"].iter().find_map(|ending| stem.strip_suffix(ending));
            let deliberate = shortened.map(|word| format!("{word}_report.sh"));
            for name in deliberate.into_iter().chain([format!("{stem}.sh")]) {
                assert!(!is_unknown_with(&name, prefix), "{name}");
            }
        }
    }

    #[test]
    fn every_other_entry_runs_is_named_or_cannot_be_a_command() {
        let plain = EntryKind::Plain { remedy: "fix it".into() };
        let kinds = [EntryKind::Executable, EntryKind::Dangling, plain, EntryKind::Directory];
        for (name, expected) in [
            ("finally_check", ["runs", "runs", "refused", "named"]),
            ("finaly_check", ["named", "named", "ignored", "ignored"]),
            ("helper_finally", ["ignored"; 4]),
            ("check.sh", ["named", "named", "ignored", "ignored"]),
            ("runtime.sh", ["named", "named", "ignored", "ignored"]),
            ("list_keys", ["named", "named", "ignored", "ignored"]),
        ] {
            let outcome = |kind| match add(name, kind) {
                Err(_) => "refused",
                Ok(entries) if !entries.commands.is_empty() => "runs",
                Ok(entries)
                    if entries.describe_skipped().is_some_and(|text| text.contains(name)) =>
                {
                    "named"
                }
                Ok(_) => "ignored",
            };
            assert_eq!(kinds.clone().map(outcome), expected, "{name}");
        }
    }
}
