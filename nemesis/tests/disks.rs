//! Tests of disk faults on real volumes and external processes. Most need root.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use rashomon_nemesis::internal::inject::disk::DiskError;
use rashomon_nemesis::internal::inject::disk::fsync_faults::{FsyncFault, FsyncInjector};
use rashomon_nemesis::internal::inject::disk::volume::Volume;
use rashomon_nemesis::internal::os::journal::CleanupJournal;
use rashomon_prerequisite::{Need, has};
use tempfile::TempDir;

/// A generous timeout that only a failing test reaches.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A volume in its own temporary directory.
struct Disk {
    volume: Volume,
    directory: TempDir,
}

impl Disk {
    /// Reports a missing prerequisite and returns `None` without root or loop devices.
    fn new() -> Option<Self> {
        if !has(&[Need::Disks]) {
            return None;
        }
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let (at, image) = (directory.path().join("data"), directory.path().join("image"));
        let volume = Volume::create(&at, &image, 32 << 20, &CleanupJournal::none());
        Some(Disk { volume: volume.expect("a volume"), directory })
    }

    fn file(&self, name: &str) -> PathBuf {
        self.volume.path().join(name)
    }
}

/// Containers may have no loop devices, even for root.
/// Appends `data` to a file and syncs it.
fn write(path: &Path, data: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    file.write_all(data)?;
    file.sync_all()
}

#[test]
fn power_loss_keeps_synced_data_and_loses_unsynced_data() {
    let Some(mut disk) = Disk::new() else { return };
    let (synced, unsynced) = (disk.file("synced"), disk.file("unsynced"));
    write(&synced, &[7; 4096]).expect("write before the power loss");
    // Make the file's directory entry durable too.
    File::open(disk.volume.path())
        .and_then(|directory| directory.sync_all())
        .expect("write before the power loss");
    fs::write(&unsynced, [8; 4096]).expect("write before the power loss");
    disk.volume.cut_power().expect("the operation succeeds as root");
    assert!(write(&synced, b"more").is_err() && File::create(disk.file("new")).is_err());
    disk.volume.restore_power().expect("restore power");
    assert_eq!(fs::read(&synced).expect("it was synced"), [7; 4096]);
    assert_ne!(fs::read(&unsynced).unwrap_or_default(), [8; 4096]);
    write(&synced, b"more").expect("write after power is restored");
}

/// Remounting must fail, because it would reuse the shut-down file system that the other namespace
/// holds.
#[test]
#[ignore = "slow tier"]
fn restoring_power_fails_while_the_disk_is_mounted_elsewhere() {
    let Some(mut disk) = Disk::new() else { return };
    // Unmount the disks of other tests, so that the namespace holds only this one.
    let script = r#"
        while read -r _ at _; do
            case $at in "$0") ;; */data) umount "$at" ;; esac
        done < /proc/self/mounts
        echo; exec sleep 600"#;
    let mut elsewhere = Command::new("unshare");
    elsewhere.args(["--mount", "--propagation", "private", "sh", "-c", script]);
    elsewhere.arg(disk.volume.path()).stdout(Stdio::piped());
    let mut elsewhere = elsewhere.spawn().expect("the operation succeeds as root");
    let mut stdout = BufReader::new(elsewhere.stdout.take().expect("the stream is piped"));
    stdout.read_line(&mut String::new()).expect("wait for the new mount namespace");
    disk.volume.cut_power().expect("the operation succeeds as root");
    let error = disk.volume.restore_power().expect_err("the disk is still mounted elsewhere");
    assert!(error.to_string().contains("another mount namespace"), "{error}");
    elsewhere.kill().and_then(|()| elsewhere.wait()).expect("control the child process");
    disk.volume.restore_power().expect("restore power");
    write(&disk.file("file"), b"new").expect("write after power is restored");
}

#[test]
fn a_disk_is_full_or_read_only_until_healed() {
    let Some(mut disk) = Disk::new() else { return };
    let path = disk.file("file");
    write(&path, &[1; 100_000]).expect("write before the disk is full");
    disk.volume.fill().expect("the operation succeeds as root");
    let error = write(&path, &[1; 100_000]).expect_err("the disk is full");
    assert_eq!(error.kind(), io::ErrorKind::StorageFull, "{error}");
    disk.volume.clear().expect("the operation succeeds as root");
    write(&path, &[1; 100_000]).expect("write after space is freed");

    disk.volume.make_read_only().expect("remount read-only");
    let error = write(&path, b"more").expect_err("it is read-only");
    assert_eq!(error.kind(), io::ErrorKind::ReadOnlyFilesystem, "{error}");
    assert!(fs::read(&path).expect("reads still work").len() >= 200_000);
    disk.volume.make_writable().expect("the operation succeeds as root");
    write(&path, b"more").expect("it is writable again");
}

#[test]
fn a_full_disk_is_healed_even_if_the_ballast_file_is_open() {
    let Some(mut disk) = Disk::new() else { return };
    disk.volume.fill().expect("the operation succeeds as root");
    let _open = fs::File::open(disk.file(".rashomon-ballast")).expect("open the ballast file");
    disk.volume.clear().expect("the operation succeeds as root");
    write(&disk.file("file"), &[1; 100_000]).expect("write after space is freed");
}

#[test]
fn writes_block_on_a_frozen_disk_until_it_is_thawed() {
    let Some(mut disk) = Disk::new() else { return };
    let path = disk.file("file");
    write(&path, b"before").expect("write before the freeze");
    disk.volume.freeze().expect("the operation succeeds as root");
    let (done, written) = mpsc::channel();
    let file = path.clone();
    let writer = thread::spawn(move || {
        let written = write(&file, b"after");
        done.send(()).expect("the receiver is alive");
        written
    });
    let waits = written.recv_timeout(Duration::from_millis(300));
    assert_eq!(waits, Err(mpsc::RecvTimeoutError::Timeout), "a write completed on a frozen disk");
    assert_eq!(fs::read(&path).expect("reads still work"), b"before");
    disk.volume.thaw().expect("thaw the volume");
    written.recv_timeout(TIMEOUT).expect("the write resumes");
    writer.join().expect("no panic").expect("the write succeeds");
    assert_eq!(fs::read(&path).expect("read the file"), b"beforeafter");
}

#[test]
fn dropping_a_volume_cleans_up_after_any_fault() {
    for inject in [Volume::freeze, Volume::cut_power, Volume::fill, Volume::make_read_only] {
        let Some(mut disk) = Disk::new() else { return };
        inject(&mut disk.volume).expect("the operation succeeds as root");
        let at = disk.volume.path().to_owned();
        let mounted = || fs::read_to_string("/proc/self/mountinfo").expect("read /proc");
        assert!(mounted().contains(at.to_str().expect("a UTF-8 path")));
        drop(disk.volume);
        assert!(!mounted().contains(at.to_str().expect("a UTF-8 path")));
        assert_eq!(rashomon_prerequisite::leaked_loop_devices(disk.directory.path()), [""; 0]);
    }
}

/// A Redis server that is killed when dropped.
struct Redis {
    child: Child,
    stream: BufReader<TcpStream>,
}

impl Redis {
    fn start(data: &Path, fsync: &str) -> Option<Self> {
        if !has(&[Need::Database("redis")]) {
            return None;
        }
        let port = crate::free_port();
        let mut command = Command::new("redis-server");
        command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", ""]);
        command.args(["--appendonly", "yes", "--appendfsync", fsync]).arg("--dir").arg(data);
        command.stdin(Stdio::null()).stdout(Stdio::null()).current_dir("/");
        #[allow(clippy::zombie_processes, reason = "dropping the server waits for it")]
        let child = command.spawn().expect("Redis starts");
        let began = Instant::now();
        loop {
            if let Ok(stream) = TcpStream::connect(("127.0.0.1", port)) {
                let mut redis = Redis { child, stream: BufReader::new(stream) };
                while redis.query("PING").starts_with("-LOADING") {
                    assert!(began.elapsed() < TIMEOUT, "Redis did not start");
                    thread::sleep(Duration::from_millis(20));
                }
                return Some(redis);
            }
            assert!(began.elapsed() < TIMEOUT, "Redis did not start");
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Sends a command and returns the response without its bulk string header, or `-1` for nil.
    fn query(&mut self, command: &str) -> String {
        self.stream
            .get_mut()
            .write_all(format!("{command}\r\n").as_bytes())
            .expect("send the request");
        let mut line = String::new();
        self.stream.read_line(&mut line).expect("read the response");
        let Some(length) = line.strip_prefix('$') else { return line.trim_end().to_owned() };
        let Ok(length) = length.trim_end().parse::<usize>() else { return "-1".into() };
        let mut text = vec![0; length + 2];
        self.stream.read_exact(&mut text).expect("read the response");
        String::from_utf8_lossy(&text[..length]).into_owned()
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the value of an acknowledged write after a power loss, with Redis's `appendfsync` set to
/// `fsync`.
fn value_after_power_loss(fsync: &str, disk: &mut Disk) -> Option<String> {
    let mut redis = Redis::start(disk.volume.path(), fsync)?;
    // Make the start-up files durable, regardless of the `appendfsync` setting.
    let stat = Command::new("sync").arg("-f").arg(disk.volume.path()).status();
    assert!(stat.expect("run sync").success());
    assert_eq!(redis.query("SET key kept"), "+OK");
    disk.volume.cut_power().expect("the operation succeeds as root");
    drop(redis);
    disk.volume.restore_power().expect("restore power");
    let mut redis = Redis::start(disk.volume.path(), fsync)?;
    Some(redis.query("GET key"))
}

#[test]
fn redis_keeps_only_synced_writes_after_a_power_loss() {
    for (fsync, kept) in [("always", "kept"), ("no", "-1")] {
        let Some(mut disk) = Disk::new() else { return };
        let Some(found) = value_after_power_loss(fsync, &mut disk) else { return };
        assert_eq!(found, kept, "appendfsync {fsync}");
    }
}

#[test]
fn fsync_faults_apply_only_while_injected() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let Some(mut redis) = Redis::start(directory.path(), "always") else { return };
    let pid = redis.child.id();
    let mut set = || {
        let began = Instant::now();
        let response = redis.query("SET key value");
        (response, began.elapsed())
    };
    assert_eq!(set().0, "+OK");
    let delay = Duration::from_millis(400);
    if !has(&[Need::Program("strace"), Need::Root]) {
        return;
    }
    let fault = FsyncInjector::attach(pid, FsyncFault::Late(delay), &CleanupJournal::none())
        .expect("attach strace");
    let error = FsyncInjector::attach(pid, FsyncFault::Lying, &CleanupJournal::none())
        .expect_err("the process is already traced");
    assert!(matches!(error, DiskError::Untraced { .. }), "{error}");
    let (response, took) = set();
    assert!(response == "+OK" && took >= delay, "{response} after {took:?}");
    fault.release().expect("strace ends");
    // Syncs are fast again. Try several times, because any one may be slow by chance.
    assert!((0..20).map(|_| set().1).any(|took| took < delay));

    let fault = FsyncInjector::attach(pid, FsyncFault::Lying, &CleanupJournal::none())
        .expect("attach strace");
    assert_eq!(set().0, "+OK");
    drop(fault);
    assert_eq!(set().0, "+OK", "Redis survives the detach");

    // A store must not ignore a failed fsync. Redis exits.
    let _fault = FsyncInjector::attach(pid, FsyncFault::Failing, &CleanupJournal::none())
        .expect("attach strace");
    redis.stream.get_mut().write_all(b"SET key value\r\n").expect("send the request");
    let began = Instant::now();
    while redis.child.try_wait().expect("control the child process").is_none() {
        assert!(began.elapsed() < TIMEOUT, "Redis kept running after a failed fsync");
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn power_loss_exposes_a_no_op_fsync() {
    let Some(mut disk) = Disk::new() else { return };
    let Some(mut redis) = Redis::start(disk.volume.path(), "always") else { return };
    assert_eq!(redis.query("SET before kept"), "+OK");
    let pid = redis.child.id();
    if !has(&[Need::Program("strace"), Need::Root]) {
        return;
    }
    let fault = FsyncInjector::attach(pid, FsyncFault::Lying, &CleanupJournal::none())
        .expect("attach strace");
    assert_eq!(redis.query("SET key kept"), "+OK");
    disk.volume.cut_power().expect("the operation succeeds as root");
    drop((fault, redis));
    disk.volume.restore_power().expect("restore power");
    let mut redis = Redis::start(disk.volume.path(), "always").expect("Redis is installed");
    assert_eq!(redis.query("GET before"), "kept");
    assert_eq!(redis.query("GET key"), "-1", "the write is lost although fsync reported success");
}
