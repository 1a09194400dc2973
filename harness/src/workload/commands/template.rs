//! Reads a test template: a directory of executables whose prefixes say when they run. The prefixes
//! are those of Antithesis.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rashomon_nemesis::Node;

use super::Commands;
use super::output::shortened;
use crate::workload::WorkloadName;

/// Maximum length of a command's name, in characters.
const MAX_NAME_LENGTH: usize = 80;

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
    pub kind: CommandKind,
    /// The executable, as the command's node sees it.
    pub program: PathBuf,
    pub args: Vec<String>,
    /// The directory on this machine that holds the executable.
    pub template: PathBuf,
    /// The node that contains the command. Without one, it runs on the clients' side.
    pub node: Option<Node>,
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
        }
    }
}

/// Returns whether `directory` has an entry with the prefix of a command.
pub fn has_commands(directory: &Path) -> bool {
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
    own.iter().copied().find(|workload| match (workload.commands(), &given) {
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
/// Fails if the directory cannot be read, has no command, or has one that is not executable.
pub fn read_template(directory: &Path) -> Result<Vec<TestCommand>, String> {
    let shown = directory.display();
    let unreadable = |error| format!("cannot read the directory of commands {shown}: {error}");
    let template = directory.canonicalize().map_err(unreadable)?;
    let (mut commands, mut subdirectories) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(&template).map_err(unreadable)? {
        let program = entry.map_err(unreadable)?.path();
        let name = program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if program.is_dir() {
            subdirectories.push(directory.join(&name));
        } else if let Some(kind) = CommandKind::of(&name) {
            // A link in an image leads somewhere only inside its container.
            if program.metadata().is_ok_and(|it| it.permissions().mode() & 0o111 == 0) {
                let path = crate::text::shell::quote(directory.join(&name).display());
                return Err(format!("the command {name} is not executable; run `chmod +x {path}`"));
            }
            let (name, template) = (shortened(&name, 255), template.clone());
            commands.push(TestCommand { name, kind, program, args: vec![], template, node: None });
        }
    }
    rashomon_checker::sort::with(&mut commands, |one, other| one.name.cmp(&other.name));
    if !commands.is_empty() {
        return Ok(commands);
    }
    subdirectories.sort();
    Err(match subdirectories.iter().find(|it| has_commands(it)) {
        Some(inner) => {
            format!("{shown} has no commands; name a template in it: {}", inner.display())
        }
        None => format!(
            "{shown} has no commands; their names must begin with one of {}",
            PREFIXES.map(|(_, prefix)| prefix).join(", ")
        ),
    })
}
