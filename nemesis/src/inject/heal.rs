//! Removes the processes, mounts and network namespaces that a killed test harness left behind, and
//! heals its faults, as listed in its clean-up journal.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use crate::os::journal::healing_command::FindVariable;
use crate::os::journal::identity;
use crate::os::journal::identity::Identity;
use crate::os::journal::origin::{Origin, is_own};
use crate::os::journal::{JOURNAL_VERSION, JournalHeader, JournalLine, Resource, write_line};

/// An error from cleaning up after a killed harness.
#[derive(Debug, thiserror::Error)]
pub enum HealError {
    /// The journal cannot be read.
    #[error("cannot read the clean-up journal {}: {source}", path.display())]
    Read {
        /// The path of the journal.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The journal has an invalid line. Nothing was cleaned up, because a corrupt entry could refer
    /// to an unrelated resource.
    #[error("{}:{line}: {why}; nothing was cleaned up: correct the line, or clean up manually and delete the file", path.display())]
    Malformed {
        /// The path of the journal.
        path: PathBuf,
        /// The 1-based line number.
        line: usize,
        /// A description of the problem.
        why: String,
    },
    /// The harness is still running and will do its own clean-up.
    #[error("the run that owns {} is still running as process {pid}: stop it first with Ctrl-C or SIGTERM", path.display())]
    Alive {
        /// The path of the journal.
        path: PathBuf,
        /// The process id of the harness.
        pid: u32,
    },
    /// The journal was written on another machine or by another user, or it is a copy.
    #[error("{} was not written here by you, so nothing was cleaned up: run `rashomon heal` where it was, or delete the file", path.display())]
    Foreign {
        /// The path of the journal, which is kept.
        path: PathBuf,
    },
    /// Some resources could not be cleaned up.
    #[error("cannot clean up everything listed in {}: {what}", path.display())]
    Left {
        /// The path of the journal, which is kept.
        path: PathBuf,
        /// The resources that could not be cleaned up, each with its error, separated by
        /// semicolons.
        what: String,
    },
}

/// Timeout for killed processes to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for a process that the harness had just forked to execute its program. Only then does its
/// environment identify it.
const EXEC_DELAY: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Cleans up the resources recorded in the journal at `path`, then removes the journal. Returns one
/// line per action taken. Does nothing if the journal does not exist.
///
/// # Errors
/// Fails if the journal is unreadable or invalid, if it is not this user's, if the harness is still
/// running, or if a resource cannot be cleaned up. In the last case the other resources are still
/// cleaned up and the journal is kept.
pub fn heal(path: &Path) -> Result<Vec<String>, HealError> {
    heal_with(path, |_, name| std::env::var(name).ok())
}

/// Like [`heal`], with a function that finds the variables of the commands that heal faults.
///
/// # Errors
/// See [`heal`].
pub fn heal_with(path: &Path, find_variable: FindVariable) -> Result<Vec<String>, HealError> {
    let read = |source| HealError::Read { path: path.to_owned(), source };
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(read(error)),
    };
    let mut text = io::read_to_string(&file).map_err(read)?;
    let Some((header, _)) = parse_journal(path, &text)? else { return Ok(Vec::new()) };
    let is_same_boot = header.boot == identity::boot_id();
    // The lock shows a harness in another PID namespace, and keeps two from healing at once. A process
    // that a dead harness had just forked holds it too, until it executes its program.
    let is_known_dead = is_same_boot && header.pid_namespace == identity::pid_namespace();
    let patience = if is_known_dead { EXIT_TIMEOUT } else { Duration::ZERO };
    if is_same_boot && header.harness.is_running() || !lock_within(&file, patience) {
        return Err(HealError::Alive { path: path.to_owned(), pid: header.harness.pid });
    }
    // Whoever held the lock may have done some of the work.
    text += &io::read_to_string(&file).map_err(read)?;
    let Some((_, resources)) = parse_journal(path, &text)? else { return Ok(Vec::new()) };
    let here = Origin::of(&file).map_err(read)?;
    let has_faults = resources.values().any(|resource| matches!(resource, Resource::Fault(_)));
    if header.origin.as_ref().is_some_and(|origin| origin.host != here.host)
        || has_faults && !(is_own(&file) && header.origin == Some(here))
    {
        return Err(HealError::Foreign { path: path.to_owned() });
    }
    let (mut actions, mut failures) = (Vec::new(), Vec::new());
    // If the machine has rebooted since the journal was written, the processes, mounts and network
    // namespaces are already gone.
    if is_same_boot {
        let newest_first: Vec<Resource> = resources.values().rev().cloned().collect();
        let mark = std::path::absolute(path).map_err(read)?;
        clean_up(&newest_first, &mark, &mut actions, &mut failures);
    }
    for (number, resource) in resources {
        let Resource::Fault(command) = resource else { continue };
        let healed = command.run(find_variable);
        if healed.is_ok() {
            // If another command fails, this one must not start a node a second time.
            let journal = File::options().append(true).open(path);
            let line = JournalLine::GaveBack { gave_back: number };
            journal.and_then(|journal| write_line(&journal, &line)).map_err(read)?;
        }
        record_cleanup_result(healed, &mut actions, &mut failures);
    }
    if !failures.is_empty() {
        return Err(HealError::Left { path: path.to_owned(), what: failures.join("; ") });
    }
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(read(error)),
        _ => Ok(actions),
    }
}

/// Locks `file`. Returns `false` if another process holds the lock for longer than `patience`.
fn lock_within(file: &File, patience: Duration) -> bool {
    let started = Instant::now();
    while matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
        if started.elapsed() >= patience {
            return false;
        }
        thread::sleep(POLL_INTERVAL);
    }
    true
}

/// Resources, by their numbers in a journal.
type Resources = BTreeMap<u64, Resource>;

/// Parses a journal, and returns its header and the resources that were never released.
/// Returns `None` if the header is incomplete, in which case no resource was created.
fn parse_journal(path: &Path, text: &str) -> Result<Option<(JournalHeader, Resources)>, HealError> {
    let malformed =
        |line: usize, why: String| HealError::Malformed { path: path.to_owned(), line, why };
    // Ignore an incomplete last line: the harness was killed while writing it, before creating the
    // resource.
    let Some(end) = text.rfind('\n') else { return Ok(None) };
    let mut lines = text[..end].split('\n').zip(1..);
    let (first, _) = lines.next().expect("`split` yields at least one line");
    let header: JournalHeader = serde_json::from_str(first)
        .map_err(|error| malformed(1, describe_json_error(&error, "journal header")))?;
    if header.version != JOURNAL_VERSION {
        let why = format!("version {} of the journal is not supported", header.version);
        return Err(malformed(1, why));
    }
    let mut open = BTreeMap::new();
    for (line, number) in lines {
        let read = serde_json::from_str(line);
        match read
            .map_err(|error| malformed(number, describe_json_error(&error, "journal entry")))?
        {
            JournalLine::Took { took, holding } => {
                if open.insert(took, holding).is_some() {
                    return Err(malformed(number, format!("duplicate entry {took}")));
                }
            }
            JournalLine::GaveBack { gave_back } => {
                let held = open.remove(&gave_back);
                held.ok_or_else(|| {
                    malformed(
                        number,
                        format!(
                            "this line marks entry {gave_back} as cleaned up, but no earlier line created that entry"
                        ),
                    )
                })?;
            }
        }
    }
    Ok(Some((header, open)))
}

fn describe_json_error(error: &serde_json::Error, what: &str) -> String {
    format!("invalid {what} ({error})")
}

/// Kills the leftover processes, then removes the mounts and network namespaces that they kept
/// busy. Frozen file systems are thawed first, because a process blocked on one does not exit even
/// on SIGKILL.
fn clean_up(
    resources: &[Resource],
    mark: &Path,
    actions: &mut Vec<String>,
    failures: &mut Vec<String>,
) {
    // This closure is also called while waiting for a process to exit, because a leftover
    // `fsfreeze` command may freeze the file system again.
    let thaw = || {
        for holding in resources {
            if let Resource::Mount { at, .. } = holding {
                volume::thaw(at);
            }
        }
    };
    thaw();
    for holding in resources {
        if let Resource::Process { of, identity } = holding {
            record_cleanup_result(kill_and_wait(*identity, of, thaw), actions, failures);
        }
    }
    // Kill every process that has the run's environment variable. Repeat until none is left,
    // because they may spawn others in the meantime.
    thread::sleep(EXEC_DELAY);
    let began = Instant::now();
    loop {
        let marked = processes_of_run(mark);
        if marked.is_empty() {
            break;
        }
        if began.elapsed() > EXIT_TIMEOUT {
            failures.push(
                "cannot kill all of the run's processes, because they keep spawning new ones"
                    .into(),
            );
            break;
        }
        for (identity, name) in marked {
            record_cleanup_result(kill_and_wait(identity, &name, thaw), actions, failures);
        }
    }
    thaw();
    for holding in resources {
        match holding {
            Resource::Mount { at, image } => {
                record_cleanup_result(volume::release(at, image), actions, failures);
            }
            Resource::Hosts { name, switch } => {
                record_cleanup_result(remove_virtual_network(name, *switch), actions, failures);
            }
            Resource::Process { .. } | Resource::Fault(_) => {}
        }
    }
}

#[cfg(target_os = "linux")]
fn remove_virtual_network(name: &str, switch: u64) -> Result<Vec<String>, String> {
    if crate::inject::hosts::switch_namespace_inode(name) != Some(switch) {
        return Ok(Vec::new());
    }
    let removed = crate::inject::hosts::remove(name);
    removed
        .map(|()| vec![format!("removed the virtual network {name}")])
        .map_err(|error| error.to_string())
}

#[cfg(not(target_os = "linux"))]
fn remove_virtual_network(name: &str, _: u64) -> Result<Vec<String>, String> {
    Err(format!(
        "cannot remove the virtual network {name}, which was created on another operating system"
    ))
}

fn record_cleanup_result(
    result: Result<Vec<String>, String>,
    actions: &mut Vec<String>,
    failures: &mut Vec<String>,
) {
    match result {
        Ok(what) => actions.extend(what),
        Err(why) => failures.push(why),
    }
}

/// Kills a process and waits until it is gone.
fn kill_and_wait(identity: Identity, of: &str, thaw: impl Fn()) -> Result<Vec<String>, String> {
    let pid = identity.pid;
    if identity.began.is_none() {
        return Ok(vec![format!(
            "cannot verify on this platform that process {pid} still belongs to {of}: check with `ps -p {pid}`"
        )]);
    }
    let paused_note = if identity.is_stopped() { ", which was paused" } else { "" };
    let killed = identity.kill();
    if !killed.map_err(|error| format!("cannot kill process {pid} of {of}: {error}"))? {
        return Ok(Vec::new());
    }
    let began = Instant::now();
    while identity.is_running() {
        if began.elapsed() > EXIT_TIMEOUT {
            return Err(format!("process {pid} of {of} is still running after SIGKILL"));
        }
        thread::sleep(POLL_INTERVAL);
        thaw();
    }
    Ok(vec![format!("ended process {pid} of {of}{paused_note}")])
}

/// Returns the running processes whose environment names the journal `file`, with their command
/// names. Child processes inherit the variable.
#[cfg(target_os = "linux")]
fn processes_of_run(file: &Path) -> Vec<(Identity, String)> {
    let Ok(processes) = procfs::process::all_processes() else { return Vec::new() };
    let has_mark = |process: &procfs::process::Process| {
        let environment = process.environ().unwrap_or_default();
        environment
            .get(std::ffi::OsStr::new(crate::os::journal::MARK))
            .is_some_and(|path| Path::new(path) == file)
    };
    let marked = processes.filter_map(Result::ok).filter(has_mark).filter_map(|process| {
        let identity = Identity::of(u32::try_from(process.pid()).ok()?);
        let name = process.stat().map(|stat| stat.comm).ok()?;
        (identity.is_running() && identity != Identity::own()).then_some((identity, name))
    });
    marked.collect()
}

#[cfg(not(target_os = "linux"))]
fn processes_of_run(_: &Path) -> Vec<(Identity, String)> {
    Vec::new()
}

#[cfg(target_os = "linux")]
use crate::inject::disk::volume;

/// Stubs for platforms without loop-mounted disks.
#[cfg(not(target_os = "linux"))]
mod volume {
    use std::path::Path;

    pub(super) fn thaw(_: &Path) {}

    pub(super) fn release(at: &Path, _: &Path) -> Result<Vec<String>, String> {
        Err(format!(
            "cannot unmount {}, which was mounted on another operating system",
            at.display()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::journal::CleanupJournal;

    const HEADER: &str = r#"{"leases":1,"boot":null,"harness":{"pid":1,"began":null}}"#;

    fn heal_journal(text: &str) -> (Result<Vec<String>, HealError>, bool) {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let path = directory.path().join("leases.jsonl");
        fs::write(&path, text).expect("write the journal");
        (heal(&path), path.exists())
    }

    #[test]
    fn an_invalid_journal_is_rejected_with_its_line_number_and_kept() {
        let took = r#"{"took":1,"mount":{"at":"/a","image":"/b"}}"#;
        for (text, line) in [
            ("{}\n".to_owned(), 1),
            (HEADER.replace("\"leases\":1", "\"leases\":2") + "\n", 1),
            (format!("{HEADER}\n{{\"took\":1}}\n"), 2),
            (format!("{HEADER}\n{took}\n\n"), 3),
            (format!("{HEADER}\n{took}\n{took}\n"), 3),
            (format!("{HEADER}\n{took}\n{{\"gave_back\":2}}\n"), 3),
        ] {
            let (result, journal_exists) = heal_journal(&text);
            let error = result.expect_err(&text);
            let expected = format!("leases.jsonl:{line}: ");
            assert!(error.to_string().contains(&expected), "{error}");
            assert!(journal_exists);
        }
    }

    #[test]
    fn an_incomplete_last_line_is_ignored() {
        for text in ["", &HEADER[..9], HEADER] {
            let (result, journal_exists) = heal_journal(text);
            assert!(result.expect("heal succeeds").is_empty() && journal_exists, "{text}");
        }
        let (result, journal_exists) = heal_journal(&format!("{HEADER}\n{{\"took\":1,\"mou"));
        assert!(result.expect("heal succeeds").is_empty() && !journal_exists);
    }

    #[test]
    fn the_journal_of_a_running_harness_is_rejected() {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let path = directory.path().join("leases.jsonl");
        let journal = CleanupJournal::begin(&path).expect("write the journal");
        // Other platforms cannot verify a process's identity, so they cannot detect a running
        // harness.
        if cfg!(target_os = "linux") {
            let error = heal(&path).expect_err("the harness is still running");
            assert!(matches!(error, HealError::Alive { pid, .. } if pid == std::process::id()));
        }
        drop(journal);
        assert!(heal(&path).expect("a missing journal is not an error").is_empty());
    }

    #[test]
    fn resources_from_before_a_reboot_are_skipped() {
        let other = HEADER.replace("null,\"harness\"", "\"another\",\"harness\"");
        let took = r#"{"took":1,"mount":{"at":"/no/such/place","image":"/no/such/file"}}"#;
        let (result, journal_exists) = heal_journal(&format!("{other}\n{took}\n"));
        assert!(result.expect("heal succeeds").is_empty() && !journal_exists);
    }
}
