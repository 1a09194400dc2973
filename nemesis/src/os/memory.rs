//! Measures the memory and CPU use of a process and its descendants, since a database may fork one process
//! per client.
//!
//! Shared memory is split proportionally (`Pss` in proc_pid_smaps(5)), so that it is not counted
//! twice. File-backed mappings, such as the binary itself, are excluded because they cannot leak.

use std::time::Duration;

/// Returns the memory in bytes used by a process and its descendants, or `None` if it has exited or
/// the figure is unavailable.
#[cfg(target_os = "linux")]
pub fn memory_of(pid: u32) -> Option<u64> {
    let parts = process_trees(&[pid])
        .into_iter()
        .filter_map(|process| process_memory(process.pid))
        .collect::<Vec<_>>();
    (!parts.is_empty()).then(|| parts.iter().sum())
}

/// Returns the memory in bytes used by the current process, excluding the nodes that it has
/// started.
#[cfg(target_os = "linux")]
pub fn own_memory() -> Option<u64> {
    process_memory(i32::try_from(std::process::id()).ok()?)
}

/// Returns the CPU time that the processes `roots` and their descendants have used. It is measured
/// only on Linux.
#[cfg(target_os = "linux")]
pub fn cpu_time_of(roots: &[u32]) -> Option<Duration> {
    let ticks = |stat: &procfs::process::Stat| {
        stat.utime + stat.stime + (stat.cutime + stat.cstime).unsigned_abs()
    };
    let ticks: u64 = process_trees(roots).iter().map(ticks).sum();
    Some(Duration::from_millis(ticks * 1_000 / procfs::ticks_per_second()))
}

/// Returns the processes `roots` and all their descendants.
#[cfg(target_os = "linux")]
fn process_trees(roots: &[u32]) -> Vec<procfs::process::Stat> {
    let all = procfs::process::all_processes().into_iter().flatten().flatten();
    let (mut trees, mut others): (Vec<_>, Vec<_>) = all
        .filter_map(|process| process.stat().ok())
        .partition(|process| roots.contains(&process.pid.unsigned_abs()));
    let mut next_index = 0;
    while let Some(parent) = trees.get(next_index).map(|process| process.pid) {
        trees.extend(others.extract_if(.., |process| process.ppid == parent));
        next_index += 1;
    }
    trees
}

#[cfg(target_os = "linux")]
fn process_memory(pid: i32) -> Option<u64> {
    let rollup = procfs::process::Process::new(pid).ok()?.smaps_rollup().ok()?;
    let parts = &rollup.memory_map_rollup.0.first()?.extension.map;
    Some(parts.get("Pss_Anon")? + parts.get("Pss_Shmem")?)
}

/// Returns `None`: memory use is measured only on Linux.
#[cfg(not(target_os = "linux"))]
pub fn memory_of(_pid: u32) -> Option<u64> {
    None
}

/// Returns `None`: memory use is measured only on Linux.
#[cfg(not(target_os = "linux"))]
pub fn own_memory() -> Option<u64> {
    None
}

/// Returns `None`: CPU time is measured only on Linux.
#[cfg(not(target_os = "linux"))]
pub fn cpu_time_of(_roots: &[u32]) -> Option<Duration> {
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn memory_includes_child_processes() {
        let mut shell = Command::new("sh")
            .args(["-c", "sleep 60 & echo begun; wait"])
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()
            .unwrap();
        let mut stdout = std::io::BufReader::new(shell.stdout.take().unwrap());
        std::io::BufRead::read_line(&mut stdout, &mut String::new()).unwrap();
        let pid = i32::try_from(shell.id()).unwrap();
        let (members, total, own) =
            (process_trees(&[shell.id()]).len(), memory_of(shell.id()), process_memory(pid));
        let group = rustix::process::Pid::from_child(&shell);
        rustix::process::kill_process_group(group, rustix::process::Signal::KILL).unwrap();
        shell.wait().unwrap();
        assert_eq!(members, 2);
        assert!(
            total > own && own > Some(0),
            "memory of the shell and its child: {total:?}; of the shell alone: {own:?}"
        );
        assert_eq!(memory_of(shell.id()), None, "the process has exited");
    }
}
