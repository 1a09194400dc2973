//! Tests of clock faults in external processes, checked against the times that those processes
//! report.

use std::io::{BufRead, BufReader, Lines, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rashomon_nemesis::Percent;
use rashomon_nemesis::internal::inject::clock::{ClockError, ProcessClock};
use rashomon_prerequisite::{Need, has};

const SECOND: i64 = 1_000_000_000;
const HOUR: i64 = 3_600 * SECOND;
/// Allowed error of a clock reading, which covers a request and response on a busy machine. Every
/// jump is much larger.
const TOLERANCE: i64 = 20 * SECOND;

/// Environment variable that makes this test binary act as a helper process.
const HELPER: &str = "RASHOMON_TEST_CLOCK_HELPER";

/// A child process that prints its clock readings on request.
struct ClockReporter {
    child: Child,
    stdin: ChildStdin,
    stdout: Lines<BufReader<ChildStdout>>,
}

impl ClockReporter {
    fn start(command: &mut Command) -> Self {
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("spawn the process");
        let stdin = child.stdin.take().expect("the stream is piped");
        let stdout = BufReader::new(child.stdout.take().expect("the stream is piped")).lines();
        ClockReporter { child, stdin, stdout }
    }

    /// Starts this test binary as the helper. It calls `clock_gettime` through Rust's standard
    /// library.
    fn own() -> Self {
        let program = std::env::current_exe().expect("the path of the test binary");
        let this = ["--exact", "clock::helper_prints_its_clocks", "--nocapture"];
        Self::start(Command::new(program).args(this).env(HELPER, "1"))
    }

    /// Starts a Bash helper. It calls `gettimeofday` for one reading and `time` for the other.
    fn shell() -> Self {
        let script = "while read -r what; do case $what in \
             fork) (echo clocks \"${EPOCHREALTIME/[.,]/}000\" \"${EPOCHSECONDS}000000000\") ;; \
             *) echo clocks \"${EPOCHREALTIME/[.,]/}000\" \"${EPOCHSECONDS}000000000\" ;; \
             esac; done";
        Self::start(Command::new("bash").args(["-c", script]))
    }

    fn query(&mut self, request: &str) -> [i64; 2] {
        writeln!(self.stdin, "{request}").expect("send the request");
        loop {
            let line =
                self.stdout.next().expect("the process is running").expect("the response is UTF-8");
            // Skip the output of the helper's test harness.
            let Some((_, clocks)) = line.split_once("clocks ") else { continue };
            let mut clocks = clocks.split(' ').map(|clock| clock.parse().expect("nanoseconds"));
            return [(); 2].map(|()| clocks.next().expect("two clocks"));
        }
    }

    fn clock(&self) -> ProcessClock {
        ProcessClock::of(self.child.id()).expect("access the child process")
    }
}

impl Drop for ClockReporter {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("the time is after 1970");
    i64::try_from(since.as_nanos()).expect("the time is before 2262")
}

/// Asserts that the reading `reading` is `by` nanoseconds ahead of our clock, within the tolerance.
#[track_caller]
fn assert_ahead(reading: i64, by: i64) {
    let ahead = reading - now();
    assert!((ahead - by).abs() < TOLERANCE, "{ahead} ns ahead, {by} expected");
}

/// As a helper, prints the wall and monotonic clocks in nanoseconds for each input line. Meanwhile
/// other threads read the clocks continuously and abort on an implausible value.
#[test]
fn helper_prints_its_clocks() {
    let monotonic = Instant::now();
    let line = || format!("clocks {} {}", now(), monotonic.elapsed().as_nanos());
    if std::env::var_os(HELPER).is_none() {
        let (earlier, later) = (line(), line());
        assert!(earlier.starts_with("clocks 1") && earlier <= later, "{earlier} {later}");
        return;
    }
    for _ in 0..2 {
        thread::spawn(check_clocks_forever);
    }
    for request in std::io::stdin().lines() {
        request.expect("text");
        println!("{}", line());
    }
    std::process::exit(0);
}

/// Reads both clocks forever, and aborts on an implausible value.
fn check_clocks_forever() {
    let mut before = Instant::now();
    loop {
        let after = Instant::now();
        let wall = SystemTime::now().duration_since(UNIX_EPOCH);
        if after < before || !wall.is_ok_and(|wall| wall.as_secs() > 100_000_000) {
            eprintln!("implausible clock reading");
            std::process::abort();
        }
        before = after;
        thread::sleep(Duration::from_micros(20));
    }
}

#[test]
fn jumps_move_the_wall_clock_but_not_the_monotonic_clock() {
    let (mut skewed, mut other) = (ClockReporter::own(), ClockReporter::own());
    let (began, [_, monotonic]) = (Instant::now(), skewed.query("clocks"));
    let mut clock = skewed.clock();
    for (by, ahead) in [(HOUR, HOUR), (24 * HOUR, 25 * HOUR), (-30 * HOUR, -5 * HOUR)] {
        clock.jump(by).expect("change the clock");
        assert_eq!(clock.ahead_ns().expect("the process is running"), ahead);
        assert_ahead(skewed.query("clocks")[0], ahead);
        assert_ahead(other.query("clocks")[0], 0);
        let elapsed = skewed.query("clocks")[1] - monotonic;
        let limit =
            i64::try_from(began.elapsed().as_nanos()).expect("the elapsed time fits in an i64");
        assert!((0..=limit).contains(&elapsed), "{elapsed} of {limit}");
    }
    clock.reset().expect("change the clock");
    assert_eq!(clock.ahead_ns().expect("the process is running"), 0);
    assert_ahead(skewed.query("clocks")[0], 0);
}

#[test]
fn reset_restores_the_vdso_exactly_after_many_jumps() {
    let mut reporter = ClockReporter::own();
    // A response proves that the child has finished `exec`.
    reporter.query("clocks");
    let before = vdso(reporter.child.id());
    let mut clock = reporter.clock();
    clock.reset().expect("reset an unchanged clock");
    for round in 0..100 {
        clock.jump(if round % 2 == 0 { HOUR } else { -HOUR }).expect("change the clock");
        assert_ne!(vdso(reporter.child.id()), before);
        if round % 10 == 0 {
            assert_ahead(reporter.query("clocks")[0], HOUR);
            clock.reset().expect("change the clock");
            assert_eq!(vdso(reporter.child.id()), before);
            clock.jump(HOUR).expect("change the clock");
        }
    }
    clock.reset().expect("change the clock");
    assert_eq!(vdso(reporter.child.id()), before);
    assert_ahead(reporter.query("clocks")[0], 0);
}

/// Reads the vDSO of a process.
fn vdso(pid: u32) -> Vec<u8> {
    use std::os::unix::fs::FileExt;
    let maps =
        std::fs::read_to_string(format!("/proc/{pid}/maps")).expect("the process is running");
    let line = maps.lines().find(|line| line.ends_with("[vdso]")).expect("the process has a vDSO");
    let (start, rest) = line.split_once('-').expect("a range");
    let number = |text: &str| u64::from_str_radix(text, 16).expect("an address");
    let (start, end) = (number(start), number(rest.split(' ').next().expect("an end")));
    let mut bytes = vec![0; usize::try_from(end - start).expect("the size fits in a usize")];
    let memory = std::fs::File::open(format!("/proc/{pid}/mem")).expect("access the child process");
    memory.read_exact_at(&mut bytes, start).expect("read the vDSO");
    bytes
}

#[test]
fn libc_functions_are_skewed_and_forked_children_inherit_the_skew() {
    let mut shell = ClockReporter::shell();
    assert_ahead(shell.query("clocks")[0], 0);
    let mut clock = shell.clock();
    clock.jump(-HOUR).expect("change the clock");
    for request in ["clocks", "fork"] {
        let [day, seconds] = shell.query(request);
        assert_ahead(day, -HOUR);
        assert_ahead(seconds, -HOUR);
    }
    clock.reset().expect("change the clock");
    for request in ["clocks", "fork"] {
        let [day, seconds] = shell.query(request);
        assert_ahead(day, 0);
        assert_ahead(seconds, 0);
    }
}

#[test]
fn drift_starts_from_the_current_reading() {
    let mut reporter = ClockReporter::own();
    let mut clock = reporter.clock();
    clock.jump(HOUR).expect("change the clock");
    for percent in [1000, 1] {
        clock.drift(Percent::new(percent).expect("a valid percentage")).expect("change the clock");
        // Each reading lies between two of our own, which bounds the real time under any load.
        let mut read = || (Instant::now(), reporter.query("clocks")[0], Instant::now());
        let (before_first, first, after_first) = read();
        thread::sleep(Duration::from_millis(300));
        let (before_second, second, after_second) = read();
        let scaled = |real: Duration| real.as_nanos() as f64 * f64::from(percent) / 100.0;
        // The margin covers the rounding of the rate.
        let least = 0.95 * scaled(before_second - after_first);
        let most = 1.05 * scaled(after_second - before_first);
        let shown = (second - first) as f64;
        assert!((least..=most).contains(&shown), "{percent} %: {shown}, not {least} to {most}");
        assert!(first - now() > HOUR - TOLERANCE, "the drift keeps the earlier jump");
    }
}

#[tokio::test]
async fn strobe_alternates_between_both_offsets_and_ends_unskewed() {
    let mut reporter = ClockReporter::own();
    let mut clock = reporter.clock();
    let done = AtomicBool::new(false);
    let seen = thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut seen = [false; 2];
            while !done.load(Ordering::Relaxed) {
                seen[usize::from(reporter.query("clocks")[0] - now() > HOUR / 2)] = true;
                thread::sleep(Duration::from_millis(1));
            }
            seen
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let strobe = clock.strobe(HOUR, Duration::from_millis(20), Duration::from_millis(1_500));
        // Use another thread, because this one is already inside a runtime.
        let strobed = scope.spawn(move || runtime.block_on(strobe)).join().expect("no panic");
        done.store(true, Ordering::Relaxed);
        strobed.expect("change the clock");
        reader.join().expect("no panic")
    });
    assert_eq!(seen, [true; 2]);
    assert_ahead(reporter.query("clocks")[0], 0);
}

#[test]
fn a_stopped_process_is_skewed_and_stays_stopped() {
    let mut reporter = ClockReporter::own();
    let signal = |name: &str| {
        let kill =
            rashomon_prerequisite::kill().args([name, &reporter.child.id().to_string()]).status();
        assert!(kill.expect("run kill").success());
    };
    let state = |pid: u32| {
        let stat =
            std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process is running");
        stat.rsplit(") ").next().and_then(|rest| rest.chars().next())
    };
    signal("-STOP");
    let began = Instant::now();
    while state(reporter.child.id()) != Some('T') {
        assert!(began.elapsed() < Duration::from_secs(60), "the process did not stop");
        thread::sleep(Duration::from_millis(5));
    }
    // The process may have stopped at an address that cannot be patched. The jump then fails and
    // changes nothing.
    let jumped = reporter.clock().jump(HOUR);
    assert!(matches!(jumped, Ok(()) | Err(ClockError::Restless { .. })), "{jumped:?}");
    assert_eq!(state(reporter.child.id()), Some('T'));
    signal("-CONT");
    assert_ahead(reporter.query("clocks")[0], if jumped.is_ok() { HOUR } else { 0 });
}

#[test]
fn out_of_range_times_and_exited_processes_are_rejected() {
    let mut reporter = ClockReporter::own();
    let mut clock = reporter.clock();
    for by in [-100 * 365 * 24 * HOUR, 250 * 365 * 24 * HOUR, i64::MAX, i64::MIN] {
        let error = clock.jump(by).expect_err("the time is out of range");
        assert!(matches!(error, ClockError::Range { .. }), "{error}");
    }
    assert_ahead(reporter.query("clocks")[0], 0);
    let pid = reporter.child.id();
    drop(reporter);
    let error = clock.jump(HOUR).expect_err("the process has exited");
    assert!(matches!(error, ClockError::Gone { .. }), "{error}");
    assert!(matches!(ProcessClock::of(pid), Err(ClockError::Gone { .. })));
    assert!(matches!(ProcessClock::of(u32::MAX), Err(ClockError::Gone { .. })));
}

/// Starts a server and returns its process and port, or `None` if it is not installed.
fn serve(
    program: &'static str,
    arguments: impl Fn(u16) -> Vec<String>,
    log: &Path,
) -> Option<(Child, u16)> {
    if !has(&[Need::Program(program)]) {
        return None;
    }
    let port = crate::free_port();
    let log = std::fs::File::create(log).expect("a log");
    let errors = log.try_clone().expect("clone the log handle");
    let mut command = Command::new(program);
    command.args(arguments(port)).stdin(Stdio::null()).stdout(log).stderr(errors);
    Some((command.spawn().expect("the server starts"), port))
}

/// Kills a server when dropped.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn connect(port: u16) -> TcpStream {
    let began = Instant::now();
    loop {
        match TcpStream::connect(("127.0.0.1", port)) {
            Ok(stream) => return stream,
            Err(error) => assert!(began.elapsed() < Duration::from_secs(60), "{error}"),
        }
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn redis_sees_a_clock_jump() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let data_path = directory.path().display().to_string();
    let arguments = |port: u16| {
        let port = port.to_string();
        ["--port", &port, "--bind", "127.0.0.1", "--dir", &data_path, "--save", ""]
            .map(str::to_owned)
            .to_vec()
    };
    let log = directory.path().join("log");
    let Some((child, port)) = serve("redis-server", arguments, &log) else { return };
    let server = KillOnDrop(child);
    let mut stream = connect(port);
    let mut query = |command: &str| {
        stream.write_all(format!("{command}\r\n").as_bytes()).expect("send the request");
        let mut response = [0; 256];
        let length = stream.read(&mut response).expect("read the response");
        String::from_utf8_lossy(&response[..length]).into_owned()
    };
    // Redis responds to `TIME` with the lines `*2`, `$10`, seconds, `$6` and microseconds.
    let seconds = |response: &str| {
        let seconds: i64 =
            response.lines().nth(2).and_then(|line| line.parse().ok()).expect("a time");
        seconds * SECOND
    };
    assert_eq!(query("SET key value EX 1800"), "+OK\r\n");
    let mut clock = ProcessClock::of(server.0.id()).expect("access the child process");
    clock.jump(HOUR).expect("change the clock");
    assert_ahead(seconds(&query("TIME")), HOUR);
    assert_eq!(query("GET key"), "$-1\r\n", "the key's 30-minute TTL has expired");
    clock.reset().expect("change the clock");
    assert_ahead(seconds(&query("TIME")), 0);
}

/// etcd is written in Go, which locates the vDSO itself and calls it on a separate stack.
#[test]
fn etcd_sees_a_clock_jump() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let data_path = directory.path().join("data").display().to_string();
    let arguments = |port: u16| {
        let (clients, peers) = (format!("http://127.0.0.1:{port}"), "http://127.0.0.1:0");
        ["--data-dir", &data_path, "--listen-client-urls", &clients]
            .into_iter()
            .chain(["--advertise-client-urls", &clients, "--listen-peer-urls", peers])
            .chain(["--logger", "zap", "--log-outputs", "stderr"])
            .map(str::to_owned)
            .collect()
    };
    let log = directory.path().join("log");
    let Some((child, _)) = serve("etcd", arguments, &log) else { return };
    let mut server = KillOnDrop(child);
    let began = Instant::now();
    let log_text = || std::fs::read_to_string(&log).expect("a log");
    while !log_text().contains("serving client traffic") {
        assert!(began.elapsed() < Duration::from_secs(60), "{}", log_text());
        thread::sleep(Duration::from_millis(20));
    }
    let mut clock = ProcessClock::of(server.0.id()).expect("access the child process");
    clock.jump(24 * HOUR).expect("change the clock");
    // On SIGTERM, etcd logs its shutdown with a timestamp.
    let kill = rashomon_prerequisite::kill().args(["-TERM", &server.0.id().to_string()]).status();
    assert!(kill.expect("run kill").success());
    server.0.wait().expect("wait for the process");
    let log_text = log_text();
    let day = |ahead: i64| date((now() + ahead) / SECOND);
    let last = log_text.lines().rfind(|line| line.contains("closed etcd server")).expect(&log_text);
    // Accept either date, because midnight may have passed since etcd wrote the log line.
    let days = [day(24 * HOUR), day(24 * HOUR - TOLERANCE)];
    assert!(days.iter().any(|day| last.contains(day)), "{last}");
    assert!(
        !log_text.lines().next().expect("a first line").contains(&day(24 * HOUR)),
        "{log_text}"
    );
}

/// Returns the UTC date of a Unix timestamp, as printed by `date`.
fn date(seconds: i64) -> String {
    let date = Command::new("date").args(["-u", "-d", &format!("@{seconds}"), "+%F"]).output();
    String::from_utf8_lossy(&date.expect("run date").stdout).trim().to_owned()
}

#[test]
fn faster_timers_and_a_jump_of_the_wall_clock_do_not_affect_each_other() {
    assert!(ProcessClock::is_supported());
    let mut reporter = ClockReporter::own();
    reporter.query("clocks");
    let mut clock = reporter.clock();
    clock.jump(HOUR).expect("change the clock");
    clock.speed_up_timers(1_000).expect("change the clock");
    clock.jump(HOUR).expect("change the clock");
    let (began, [_, before]) = (Instant::now(), reporter.query("clocks"));
    thread::sleep(Duration::from_millis(100));
    let [wall, after] = reporter.query("clocks");
    let most = 1_000 * i64::try_from(began.elapsed().as_nanos()).unwrap();
    assert!((100 * SECOND..=most).contains(&(after - before)), "{} of {most}", after - before);
    assert_ahead(wall, 2 * HOUR);
}
