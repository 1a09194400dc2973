//! What `rashomon doctor` leaves when a signal ends it at any moment, and when it is killed and healed.
#![cfg(target_os = "linux")]

use std::ffi::OsStr;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use procfs::process::{Process, all_processes};

use crate::support::Bench;

/// Longer than anything here takes, on any machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// A folder for temporary files that nobody else uses, and a doctor that works in it.
struct Doctor {
    child: Child,
    folder: PathBuf,
}

fn rashomon(command: &str, folder: &Path) -> Command {
    let mut rashomon = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    rashomon.arg(command).env("TMPDIR", folder).current_dir(folder).stdin(Stdio::null());
    rashomon
}

impl Doctor {
    fn start(bench: &Bench) -> Self {
        let folder = fs::canonicalize(bench.path()).expect("it is there");
        let mut doctor = rashomon("doctor", &folder);
        doctor.process_group(0).stdout(Stdio::null()).stderr(Stdio::null());
        let child = doctor.spawn().expect("it starts");
        Doctor { child, folder }
    }

    /// Waits until its journal has this, and a while longer; says whether it came to that.
    fn reaches(&mut self, words: &str, and: Duration) -> bool {
        let has_words = |folder: &Path| {
            let folders = fs::read_dir(folder).expect("it is there").flatten();
            let mut journals = folders.map(|folder| folder.path().join("leases.jsonl"));
            journals.any(|it| fs::read_to_string(it).is_ok_and(|text| text.contains(words)))
        };
        self.runs_until(has_words, and)
    }

    /// The same for anything that may become true of its folder.
    fn runs_until(&mut self, is_reached: impl Fn(&Path) -> bool, and: Duration) -> bool {
        let began = Instant::now();
        while self.child.try_wait().expect("it is ours").is_none() {
            assert!(began.elapsed() < PATIENCE, "it does not end");
            if is_reached(&self.folder) {
                thread::sleep(and);
                return true;
            }
            thread::sleep(Duration::from_millis(1));
        }
        false
    }

    /// Sends its group a signal, as a terminal does, and waits for its end; says its exit code, if it has
    /// one.
    fn end_by(&mut self, signal: &str) -> Option<i32> {
        let group = format!("-{}", self.child.id());
        let sent = Command::new("kill").args([signal, "--", &group]).status();
        assert!(sent.expect("there is kill").success());
        let began = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().expect("it is ours") {
                return status.code();
            }
            assert!(began.elapsed() < PATIENCE, "it does not end by {signal}");
            thread::sleep(Duration::from_millis(5));
        }
    }

    fn heal(&self) -> Output {
        rashomon("heal", &self.folder).output().expect("it runs")
    }

    /// Everything that names its folder: files, mounts, loop devices and processes. The system takes a
    /// moment to remove the last two.
    fn left(&self) -> Vec<String> {
        let began = Instant::now();
        loop {
            let left = left(&self.folder);
            if left.is_empty() || began.elapsed() > Duration::from_secs(5) {
                return left;
            }
            thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Doctor {
    /// Also after a failed test nothing stays mounted.
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = self.heal();
    }
}

fn mounts(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let mounts = Process::myself().and_then(|this| this.mountinfo()).into_iter().flatten();
    mounts.map(|mount| mount.mount_point).filter(move |point| point.starts_with(folder))
}

fn left(folder: &Path) -> Vec<String> {
    let files = fs::read_dir(folder).expect("it is there").flatten();
    let mut left: Vec<String> = files.map(|file| file.path().display().to_string()).collect();
    left.extend(mounts(folder).map(|point| format!("mounted {}", point.display())));
    for device in fs::read_dir("/sys/block").into_iter().flatten().flatten() {
        let file = fs::read_to_string(device.path().join("loop/backing_file")).unwrap_or_default();
        if Path::new(&file).starts_with(folder) {
            left.push(format!("{} has {file}", device.path().display()));
        }
    }
    for process in all_processes().expect("there is /proc").flatten() {
        let environment = process.environ().unwrap_or_default();
        let temporary = environment.get(OsStr::new("TMPDIR"));
        let lives = process.stat().is_ok_and(|stat| !"ZX".contains(stat.state));
        if lives && temporary.is_some_and(|it| Path::new(it) == folder) {
            left.push(format!("process {} {:?}", process.pid, process.cmdline()));
        }
    }
    left
}

/// What the journal has at moments of interest, and how much longer to wait then.
fn moments() -> Vec<(&'static str, Duration)> {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        rashomon_prerequisite::missing("mounts need root");
    }
    let ms = Duration::from_millis;
    let of_all = [("harness", ms(0)), ("took\":2", ms(0)), ("gave_back\":2", ms(700))];
    let of_root = [0, 150, 400, 800].map(|after| ("mount", ms(after)));
    of_all.into_iter().chain(of_root.into_iter().filter(|_| is_root)).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn nothing_is_left_of_a_doctor_that_a_signal_ends() {
    let mut interrupted = 0;
    // At the first moment it may not listen to signals yet, and end as if it were killed.
    for (number, (words, and)) in moments().into_iter().enumerate().skip(1) {
        let (signal, code) = [("-INT", 130), ("-TERM", 143)][number % 2];
        let bench = Bench::new();
        let mut doctor = Doctor::start(&bench);
        if !doctor.reaches(words, and) {
            continue;
        }
        let ended = doctor.end_by(signal);
        interrupted += usize::from(ended == Some(code));
        // It may just have been done.
        assert!([Some(0), Some(code)].contains(&ended), "{ended:?} at {words} and {and:?}");
        assert_eq!(doctor.left(), [""; 0], "at {words} and {and:?}");
    }
    assert!(interrupted > 0, "it was always done before");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_killed_doctor_is_healed_at_any_moment() {
    let mut found = 0;
    for (words, and) in moments() {
        let bench = Bench::new();
        let mut doctor = Doctor::start(&bench);
        if !doctor.reaches(words, and) {
            continue;
        }
        doctor.end_by("-KILL");
        found += usize::from(!left(&doctor.folder).is_empty());
        let healed = doctor.heal();
        let said = String::from_utf8_lossy(&healed.stdout);
        assert_eq!(healed.status.code(), Some(0), "{healed:?}");
        assert_eq!(doctor.left(), [""; 0], "at {words} and {and:?}: {said}");
    }
    assert!(found > 0, "nothing was left to be healed");
    let is_root = rustix::process::geteuid().is_root();
    if is_root && Path::new("/dev/loop-control").exists() {
        // It may unmount by itself just before the signal arrives.
        let healed = (0..20).filter(|_| a_mount_is_healed()).count();
        assert!(healed > 0, "no mount was left to be healed");
    }
}

/// Kills a doctor as soon as it has mounted a disk: on a busy machine no fixed delay hits that moment.
fn a_mount_is_healed() -> bool {
    let bench = Bench::new();
    let mut doctor = Doctor::start(&bench);
    if !doctor.runs_until(|folder| mounts(folder).next().is_some(), Duration::ZERO) {
        return false;
    }
    doctor.end_by("-KILL");
    let healed = doctor.heal();
    assert_eq!(healed.status.code(), Some(0), "{healed:?}");
    assert_eq!(doctor.left(), [""; 0], "{healed:?}");
    String::from_utf8_lossy(&healed.stdout).contains("unmounted ")
}
