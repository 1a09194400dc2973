//! Tests that `rashomon doctor` leaves nothing behind after a signal at any moment, or after
//! SIGKILL followed by `rashomon heal`.
#![cfg(target_os = "linux")]

use std::ffi::OsStr;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use procfs::process::{Process, all_processes};

use crate::support::{Need, TestDir};

/// Timeout for every wait in this module. Only a hang reaches this limit.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A `rashomon doctor` process with a private `TMPDIR`.
struct Doctor {
    child: Child,
    directory: PathBuf,
}

fn rashomon(command: &str, directory: &Path) -> Command {
    let mut rashomon = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    rashomon.arg(command).env("TMPDIR", directory).current_dir(directory).stdin(Stdio::null());
    rashomon
}

impl Doctor {
    fn start(dir: &TestDir) -> Self {
        let directory = fs::canonicalize(dir.path()).expect("the directory exists");
        let mut doctor = rashomon("doctor", &directory);
        doctor.process_group(0).stdout(Stdio::null()).stderr(Stdio::null());
        let child = doctor.spawn().expect("the binary starts");
        Doctor { child, directory }
    }

    /// Waits until the journal contains `words`, then for `delay`. Returns `false` if the process
    /// exits first.
    fn wait_for_journal(&mut self, words: &str, delay: Duration) -> bool {
        let has_words = |directory: &Path| {
            let entries = fs::read_dir(directory).expect("the directory exists").flatten();
            let mut journals = entries.map(|directory| directory.path().join("leases.jsonl"));
            journals.any(|it| fs::read_to_string(it).is_ok_and(|text| text.contains(words)))
        };
        self.wait_until(has_words, delay)
    }

    /// Waits until `is_reached` holds for the directory, then for `delay`. Returns `false` if the
    /// process exits first.
    fn wait_until(&mut self, is_reached: impl Fn(&Path) -> bool, delay: Duration) -> bool {
        let started = Instant::now();
        while self.child.try_wait().expect("the child can be waited for").is_none() {
            assert!(started.elapsed() < TIMEOUT, "doctor did not exit");
            if is_reached(&self.directory) {
                thread::sleep(delay);
                return true;
            }
            thread::sleep(Duration::from_millis(1));
        }
        false
    }

    /// Signals the process group, as a terminal does, and waits for the exit. Returns the exit
    /// code, if any.
    fn stop_with(&mut self, signal: &str) -> Option<i32> {
        let group = format!("-{}", self.child.id());
        let sent = rashomon_prerequisite::kill().args([signal, &group]).status();
        assert!(sent.expect("a shell").success());
        let started = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().expect("the child can be waited for") {
                return status.code();
            }
            assert!(started.elapsed() < TIMEOUT, "doctor did not exit on {signal}");
            thread::sleep(Duration::from_millis(5));
        }
    }

    fn heal(&self) -> Output {
        rashomon("heal", &self.directory).output().expect("the binary starts")
    }

    /// Returns the files, mounts, loop devices and processes that still refer to the directory.
    /// Retries for 5 s, because the kernel removes the last two asynchronously.
    fn leftovers(&self) -> Vec<String> {
        let started = Instant::now();
        loop {
            let leftovers = leftovers(&self.directory);
            if leftovers.is_empty() || started.elapsed() > Duration::from_secs(5) {
                return leftovers;
            }
            thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Doctor {
    /// Heals, so that nothing stays mounted even after a failed test.
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = self.heal();
    }
}

fn mounts(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let mounts = Process::myself().and_then(|this| this.mountinfo()).into_iter().flatten();
    mounts.map(|mount| mount.mount_point).filter(move |point| point.starts_with(directory))
}

fn leftovers(directory: &Path) -> Vec<String> {
    let files = fs::read_dir(directory).expect("the directory exists").flatten();
    let mut leftovers: Vec<String> = files.map(|file| file.path().display().to_string()).collect();
    leftovers.extend(mounts(directory).map(|point| format!("mounted {}", point.display())));
    leftovers.extend(rashomon_prerequisite::leaked_loop_devices(directory));
    for process in all_processes().expect("/proc is readable").flatten() {
        let environment = process.environ().unwrap_or_default();
        let temporary = environment.get(OsStr::new("TMPDIR"));
        let is_alive = process.stat().is_ok_and(|stat| !"ZX".contains(stat.state));
        if is_alive && temporary.is_some_and(|it| Path::new(it) == directory) {
            leftovers.push(format!("process {} {:?}", process.pid, process.cmdline()));
        }
    }
    leftovers
}

/// Returns the moments at which to send a signal: text to wait for in the journal, and a further
/// delay.
fn signal_moments() -> Vec<(&'static str, Duration)> {
    let has_disks = rashomon_prerequisite::has(&[Need::Disks]);
    let ms = Duration::from_millis;
    let unprivileged = [("harness", ms(0)), ("took\":2", ms(0)), ("gave_back\":2", ms(700))];
    let root_only = [0, 150, 400, 800].map(|after| ("mount", ms(after)));
    unprivileged.into_iter().chain(root_only.into_iter().filter(|_| has_disks)).collect()
}

#[test]
#[ignore = "slow tier"]
fn an_interrupted_doctor_leaves_nothing_behind() {
    let mut interrupted = 0;
    // Skip the first moment: the signal handlers may not be installed yet, so the signal would act
    // like SIGKILL.
    for (number, (words, delay)) in signal_moments().into_iter().enumerate().skip(1) {
        let (signal, code) = [("-INT", 130), ("-TERM", 143)][number % 2];
        let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
        let mut doctor = Doctor::start(&dir);
        if !doctor.wait_for_journal(words, delay) {
            continue;
        }
        let exit_code = doctor.stop_with(signal);
        interrupted += usize::from(exit_code == Some(code));
        // The process may have finished just before the signal.
        assert!(
            [Some(0), Some(code)].contains(&exit_code),
            "{exit_code:?} at {words} plus {delay:?}"
        );
        assert_eq!(doctor.leftovers(), [""; 0], "at {words} plus {delay:?}");
    }
    assert!(interrupted > 0, "doctor always finished before the signal");
}

#[test]
#[ignore = "slow tier"]
fn heal_cleans_up_after_a_doctor_killed_at_any_moment() {
    let mut found = 0;
    for (words, delay) in signal_moments() {
        let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
        let mut doctor = Doctor::start(&dir);
        if !doctor.wait_for_journal(words, delay) {
            continue;
        }
        doctor.stop_with("-KILL");
        found += usize::from(fs::read_dir(&doctor.directory).unwrap().next().is_some());
        let healed = doctor.heal();
        let stdout = String::from_utf8_lossy(&healed.stdout);
        assert_eq!(healed.status.code(), Some(0), "{healed:?}");
        assert_eq!(doctor.leftovers(), [""; 0], "at {words} plus {delay:?}: {stdout}");
    }
    assert!(found > 0, "nothing was left to be healed");
    if rashomon_prerequisite::has(&[Need::Disks]) {
        // The process may unmount the disk itself just before the signal arrives.
        let healed = (0..20).filter(|_| kill_while_mounted_and_heal()).count();
        assert!(healed > 0, "no mount was left to be healed");
    }
}

/// Kills `doctor` as soon as it has mounted a disk, and returns whether `heal` unmounted it. On a
/// busy machine no fixed delay hits that moment.
fn kill_while_mounted_and_heal() -> bool {
    let dir = TestDir::with(&[Need::Sandbox]).expect("the test has checked its needs");
    let mut doctor = Doctor::start(&dir);
    if !doctor.wait_until(|directory| mounts(directory).next().is_some(), Duration::ZERO) {
        return false;
    }
    doctor.stop_with("-KILL");
    let healed = doctor.heal();
    assert_eq!(healed.status.code(), Some(0), "{healed:?}");
    assert_eq!(doctor.leftovers(), [""; 0], "{healed:?}");
    String::from_utf8_lossy(&healed.stdout).contains("unmounted ")
}
