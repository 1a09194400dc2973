//! Tests what a Rust test gives to debug with: the nodes' logs, one summary, and its command.
//!
//! Cargo's capture and `RUST_LOG` belong to a process, so most tests here run one of the `subjects` in
//! another process, with options that make it fail.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{env, fmt, fs};

use rashomon::prelude::*;
use tokio::time::Instant;

use super::rust_tests::files_named;
use crate::support::TestDir;

const LOGS: u8 = 0;
const PANICS: u8 = 1;
const FLOODS: u8 = 2;
const COUNTS: u8 = 3;
const KEEPS_ITS_LEADER: u8 = 4;

const LEASE: Duration = Duration::from_millis(300);
/// A fault that splits the brain of a [`Failover`].
const CUT: &str = "--schedule 'at 200ms cut n1 | rest for 1s'";
/// One that does not.
const KILL: &str = "--schedule 'at 200ms kill n2 for 50ms'";

/// A primary that sends its values to backups, which serve clients when they hear nothing.
struct Failover<const KIND: u8> {
    node: Node,
    values: Arc<Mutex<BTreeMap<String, Value>>>,
    heard: Mutex<Instant>,
}

/// The number of times that a [`Counted`] was formatted.
static FORMATTED: AtomicUsize = AtomicUsize::new(0);

struct Counted;

impl fmt::Display for Counted {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        FORMATTED.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

/// Has its own frame in a backtrace, even in an optimised build.
#[inline(never)]
fn assert_is_primary(node: Node) {
    assert_eq!(node, Node(1), "a backup serves");
}

impl<const KIND: u8> Embedded for Failover<KIND> {
    const NAME: &str = "failover";
    const FUNCTIONS: &[&str] = &["read", "write"];

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let values: Arc<Mutex<BTreeMap<String, Value>>> = setup.disk("values");
        let (node, shared, network) = (setup.node, values.clone(), setup.network::<Self>());
        println!("printed by {node}");
        tracing::info!(keys = 0, "has started");
        tracing::debug!(target: "details", "has a detail");
        fs::write(setup.data.join("log"), "the store's own file")?;
        tokio::spawn(async move {
            loop {
                for backup in setup.nodes().skip(1).filter(|_| node == Node(1)) {
                    let copy = shared.lock().unwrap().clone();
                    network.send(backup, move |backup| {
                        *backup.heard.lock().unwrap() = Instant::now();
                        *backup.values.lock().unwrap() = copy;
                    });
                    drop(network.call(backup, async |_| ()));
                }
                if node == Node(2) {
                    let _ = network.call(Node(1), async |_| ()).await;
                }
                tokio::time::sleep(LEASE / 10).await;
            }
        });
        Ok(Failover { node, values, heard: Mutex::new(Instant::now()) })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        if self.leads().is_none() {
            if KIND == LOGS && self.node == Node(3) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            return Attempt::Elsewhere { leader: Some(Node(1)), why: "a backup".into() };
        }
        match KIND {
            LOGS if self.node != Node(1) => tracing::info!("a backup serves {operation}"),
            PANICS => assert_is_primary(self.node),
            FLOODS => tracing::info!("{}", "x".repeat(200_000)),
            COUNTS => tracing::info!("{Counted}"),
            _ => {}
        }
        let mut values = self.values.lock().unwrap();
        let slot = values.entry(operation.key_name()).or_default();
        if !operation.is_read() {
            *slot = operation.value.clone();
            tracing::trace!(target: "writes", "wrote {}", operation.value);
        }
        Attempt::Done(slot.clone())
    }

    fn leads(&self) -> Option<u64> {
        let has_expired = self.heard.lock().unwrap().elapsed() > LEASE;
        let leads = self.node == Node(1) || has_expired && KIND != KEEPS_ITS_LEADER;
        leads.then_some(self.node.0.into())
    }
}

fn short_test<const KIND: u8>() -> Test<Failover<KIND>> {
    let test = Test::new().seeds(1..=1).time_limit(Duration::from_millis(1_500));
    test.options("--rate 100 --jobs 1 --nemesis none")
}

/// These pass, because they have no faults.
mod subjects {
    use super::*;

    #[test]
    fn logs() {
        let own = || tracing_subscriber::fmt().with_test_writer().finish();
        let subscriber = env::var("SUBSCRIBER").unwrap_or_default();
        if subscriber == "global" {
            tracing::subscriber::set_global_default(own()).unwrap();
        }
        let _scoped = (subscriber == "scoped").then(|| tracing::subscriber::set_default(own()));
        tracing::info!("the test's own event");
        short_test::<LOGS>().simulated().options("--without-virtual-std").run();
    }

    #[test]
    fn logs_in_real_time() {
        short_test::<KEEPS_ITS_LEADER>().run();
    }

    #[test]
    fn panics() {
        short_test::<PANICS>().simulated().options("--without-virtual-std").run();
    }

    #[test]
    fn floods() {
        short_test::<FLOODS>().simulated().options("--without-virtual-std").run();
    }

    #[test]
    fn counts() {
        short_test::<COUNTS>().simulated().options("--without-virtual-std").seeds(1..=3).run();
        eprintln!("formatted {} events", FORMATTED.load(Ordering::Relaxed));
    }

    #[test]
    fn keeps_its_leader() {
        short_test::<KEEPS_ITS_LEADER>().simulated().options("--without-virtual-std").run();
    }
}

/// Runs `subject` with these `options` and `variables`, and returns what Cargo would show.
fn run(dir: &TestDir, subject: &str, options: &str, variables: &[(&str, &str)]) -> String {
    let mut test = Command::new(env::current_exe().unwrap());
    test.args(["--exact", &format!("rust_stores::rust_test_output::subjects::{subject}")]);
    for inherited in ["RUST_LOG", "RUST_BACKTRACE", "RUST_TEST_NOCAPTURE"] {
        test.env_remove(inherited);
    }
    test.env("RASHOMON_OPTIONS", format!("{options} --out runs")).envs(variables.iter().copied());
    let output = dir.spawn(&mut test).finish().full_output();
    assert!(output.contains("running 1 test"), "{output}");
    output
}

/// Returns the lines of the nodes' logs in `dir`.
fn logged(dir: &TestDir) -> Vec<String> {
    let logs = files_named("log", dir.path());
    logs.iter().flat_map(|log| log.lines()).map(str::to_owned).collect()
}

/// Returns the time of a log line in nanoseconds, and its node.
fn time_and_node(line: &str) -> (u64, &str) {
    let mut words = line.split_whitespace();
    let milliseconds: u64 = words.next().unwrap().replace(['.', 's'], "").parse().expect(line);
    (milliseconds * 1_000_000, words.next().unwrap())
}

#[test]
#[ignore = "slow tier"]
fn a_failure_shows_the_lines_of_one_run_beside_any_subscriber() {
    for subscriber in ["none", "global", "scoped"] {
        let dir = TestDir::new();
        let output = run(&dir, "logs", CUT, &[("SUBSCRIBER", subscriber)]);
        assert_eq!(output.matches("VIOLATION in failover").count(), 1, "{output}");
        assert_eq!(output.contains("the test's own event"), subscriber != "none", "{output}");
        assert_eq!(output.matches("has started keys=0").count(), 3, "{output}");
        assert!(!output.contains("has a detail"), "{output}");
        let served: Vec<_> = output.lines().filter(|line| line.contains("backup serves")).collect();
        assert!((1..30).contains(&served.len()), "{output}");
        for line in served {
            let (time_ns, node) = time_and_node(line);
            assert!(time_ns >= 300_000_000 && ["n2", "n3"].contains(&node), "{line}");
        }
        let report = output.split_whitespace().find(|word| word.ends_with("report.html"));
        let report = fs::read_to_string(dir.path().join(report.expect(&output))).unwrap();
        assert!(report.contains("a backup serves") && report.contains("--once"));
    }
}

#[test]
#[ignore = "slow tier"]
fn the_command_runs_the_failure_once_and_prints_its_whole_log() {
    let dir = TestDir::new();
    let first = run(&dir, "logs", CUT, &[]);
    assert!(first.matches("printed by n1").count() > 3, "{first}");
    let (_, command) = first.split_once("RASHOMON_OPTIONS=").expect(&first);
    let options = &shlex::split(command.lines().next().unwrap()).unwrap()[0];
    let dir = TestDir::new();
    let output = run(&dir, "logs", &options.replace("--out runs", ""), &[]);
    assert!(output.contains("VIOLATION in failover"), "{output}");
    assert_eq!(output.matches("printed by n1").count(), 1, "{output}");
    assert_eq!(files_named("history.jsonl", dir.path()).len(), 1);
    let saved = logged(&dir).into_iter().filter(|line| line.contains(" INFO "));
    assert_eq!(output.matches(" INFO ").count(), saved.count(), "{output}");
}

#[test]
#[ignore = "slow tier"]
fn a_line_has_the_time_of_the_history_in_real_and_virtual_time() {
    for (subject, tolerance_ns) in [("logs", 0), ("logs_in_real_time", 1_000_000)] {
        let dir = TestDir::new();
        run(&dir, subject, "--keep-valid", &[("RUST_LOG", "writes=trace")]);
        let history = files_named("history.jsonl", dir.path()).concat();
        let mut invoked = BTreeMap::new();
        let mut writes = Vec::new();
        for line in history.lines() {
            let event: serde_json::Value = serde_json::from_str(line).unwrap();
            let (process, time) = (event["process"].to_string(), event["time"].as_u64().unwrap());
            if event["type"] == "invoke" {
                invoked.insert(process, time);
            } else if event["type"] == "ok" && event["f"] == "write" {
                writes.push((format!("wrote {}", event["value"]), invoked[&process], time));
            }
        }
        let lines: Vec<_> =
            logged(&dir).into_iter().filter(|line| line.contains("wrote")).collect();
        assert!(writes.len() > 5, "{subject}");
        for (text, from, to) in writes {
            let within = from.saturating_sub(tolerance_ns)..=to + tolerance_ns;
            let mut same = lines.iter().filter(|line| line.ends_with(&text));
            assert!(same.any(|line| within.contains(&time_and_node(line).0)), "{text} {within:?}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn rust_log_selects_the_events() {
    for (value, has_start, has_detail, is_ignored) in [
        ("", true, false, false),
        ("debug", true, true, false),
        ("details=debug", false, true, false),
        ("info,details=trace", true, true, false),
        ("off", false, false, false),
        ("details=loud", true, false, true),
    ] {
        let dir = TestDir::new();
        run(&dir, "logs", "--keep-valid", &[("RUST_LOG", value)]);
        let log = logged(&dir).join("\n");
        let found =
            ["has started", "has a detail", "RUST_LOG is ignored"].map(|it| log.contains(it));
        assert_eq!(found, [has_start, has_detail, is_ignored], "{value}: {log}");
        assert_eq!(log.matches("the store's own file").count(), 3, "{log}");
    }
}

#[test]
#[ignore = "slow tier"]
fn messages_are_logged_on_request_with_the_place_that_sent_them() {
    let source = include_str!("rust_test_output.rs");
    let line_of = |code: &str| source.lines().position(|line| line.contains(code)).unwrap() + 1;
    let sent = format!("sent at {}:{}:", file!(), line_of("network.send(backup"));
    let called = format!("sent at {}:{}:", file!(), line_of("network.call(Node(1)"));
    for (value, has_lost, has_delivered) in
        [("info", false, false), ("rashomon=debug", true, false), ("rashomon=trace", true, true)]
    {
        let dir = TestDir::new();
        let output = run(&dir, "logs", &format!("--once {CUT}"), &[("RUST_LOG", value)]);
        for (text, is_expected) in [
            (format!("lost message n1 -> n3, {sent}"), has_lost),
            (format!("lost request n2 -> n1, {called}"), has_lost),
            (format!("delivered message n1 -> n3, {sent}"), has_delivered),
            (format!("delivered request n2 -> n1, {called}"), has_delivered),
            (format!("delivered response n1 -> n2, {called}"), has_delivered),
            // A call that is never awaited sends nothing.
            ("request n1 ->".into(), false),
        ] {
            assert_eq!(output.contains(&text), is_expected, "{value}: {text}\n{output}");
        }
        let mut losses = output.lines().filter(|line| line.contains("lost message"));
        let is_cut = |line: &&str| (190_000_000..1_210_000_000).contains(&time_and_node(line).0);
        assert!(losses.all(|line| line.starts_with("start") || is_cut(&line)), "{output}");
    }
}

#[test]
#[ignore = "slow tier"]
fn only_a_late_redirect_of_an_update_is_logged_by_default() {
    let results = |level: &str| {
        let dir = TestDir::new();
        run(&dir, "logs", "--keep-valid --roam", &[("RUST_LOG", level)]);
        Vec::from_iter(logged(&dir).into_iter().filter(|line| line.contains("`perform` of")))
    };
    let late = results("info");
    let is_late = |line: &String| line.contains("n3 INFO") && line.contains("of write");
    assert!(!late.is_empty() && late.iter().all(is_late), "{late:?}");
    assert!(late.iter().all(|line| line.contains("returned Elsewhere")), "{late:?}");
    assert!(results("rashomon::client=debug").iter().any(|line| line.contains("returned Done")));
}

#[test]
#[ignore = "slow tier"]
fn panics_go_into_the_log_and_not_to_the_output() {
    let dir = TestDir::new();
    let output = run(&dir, "panics", CUT, &[("RUST_BACKTRACE", "1")]);
    assert!(output.contains("VIOLATION in failover"), "{output}");
    // The only panic that Rust prints is that of the test.
    assert_eq!(output.lines().filter(|line| line.starts_with("thread '")).count(), 1, "{output}");
    // The line before minimising, the log, the kind of violation, its example and its identity have it
    // once each.
    assert_eq!(output.matches("a backup serves").count(), 5, "{output}");
    let log = logged(&dir).join("\n");
    assert!(log.contains(&format!("ERROR panicked at {}", file!())), "{log}");
    assert!(log.contains("::assert_is_primary"), "no backtrace: {log}");
}

#[test]
#[ignore = "slow tier"]
fn a_seed_that_passes_formats_no_routine_events() {
    for (options, is_free) in [("", true), ("--keep-valid", false)] {
        let variables = [("RUST_LOG", "trace"), ("RUST_TEST_NOCAPTURE", "1")];
        let output = run(&TestDir::new(), "counts", options, &variables);
        assert!(output.contains("formatted "), "{output}");
        assert_eq!(output.contains("formatted 0 events"), is_free, "{output}");
    }
}

#[test]
fn the_seed_and_the_verdict_are_printed_before_minimising_although_cargo_holds_output_back() {
    let output = run(&TestDir::new(), "panics", &format!("{CUT} --minimise-time 1s"), &[]);
    let (_, after) =
        output.split_once("failover: minimising the VIOLATION of seed 1: ").expect(&output);
    assert!(after.lines().next().unwrap().contains("a backup serves"), "{output}");
    // Cargo prints what it has held back under a heading.
    assert!(!output.contains(" stdout ----\nfailover: minimising"), "{output}");
}

#[test]
fn more_clients_than_a_task_has_budget_for_can_start() {
    let dir = TestDir::new();
    let options = format!("--concurrency 300 --out '{}'", dir.path().display());
    short_test::<KEEPS_ITS_LEADER>()
        .simulated()
        .options("--without-virtual-std")
        .options(&options)
        .run();
}

#[test]
fn a_log_ends_at_its_size_limit() {
    let dir = TestDir::new();
    run(&dir, "floods", "--keep-valid", &[]);
    let log = files_named("log", dir.path()).into_iter().max_by_key(String::len).unwrap();
    assert!((8 << 20..9 << 20).contains(&log.len()), "{}", log.len());
    assert!(log.lines().last().unwrap().contains("this log is full"));
}

#[test]
#[ignore = "slow tier"]
fn a_campaign_that_tested_little_says_so_although_cargo_hides_its_output() {
    let output = run(&TestDir::new(), "keeps_its_leader", KILL, &[]);
    assert!(output.contains("1 passed") && !output.contains("printed by"), "{output}");
    assert!(output.contains("warning: failover is VALID, but was tested little"), "{output}");
    assert!(output.contains("its leader never changed"), "{output}");
    let without_faults = run(&TestDir::new(), "keeps_its_leader", "", &[]);
    assert!(!without_faults.contains("warning"), "{without_faults}");
}
