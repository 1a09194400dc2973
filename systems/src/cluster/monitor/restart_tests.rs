//! Tests every restart policy with every kind of exit, at every moment of a run.

use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_nemesis::internal::inject::injector::outcome::Outcome;
use rashomon_nemesis::{Action, Node};

use super::restarts::{ExitCause, Needs, Restarts};
use super::*;
use crate::cluster::monitor::restarts::RestartPolicy;

const WORKER: Node = Node(1);
const DATABASE: Node = Node(2);
const BYSTANDER: Node = Node(3);
const FAILURE: i32 = 1 << 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Plain,
    /// The exit reports a lost connection.
    Disconnected,
    /// A panic that reports no lost connection, a report of corruption, or a runtime error.
    Bug,
}

const EXITS: [(Kind, &str, i32); 13] = [
    (Kind::Plain, "done", 0),
    (Kind::Plain, "giving up", FAILURE),
    (
        Kind::Plain,
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nValueError",
        FAILURE,
    ),
    (Kind::Disconnected, "ConnectionRefusedError: [Errno 111] Connection refused", FAILURE),
    (Kind::Disconnected, "panic: dial tcp 10.0.0.2:7000: connect: connection refused", 2 << 8),
    (Kind::Bug, "panic: two leaders\n\ngoroutine 1 [running]:\nmain.onTimeout()", 2 << 8),
    (Kind::Bug, "thread 'main' panicked at src/timeout.rs:1:1:\ntwo leaders", 101 << 8),
    (Kind::Bug, "connection refused\npanic: runtime error: invalid memory address", 2 << 8),
    (Kind::Bug, "a: a.c:1: main: Assertion `n' failed.", 6),
    (Kind::Bug, "", 6),
    (Kind::Bug, "connection refused\nFATAL: the log is corrupt", FAILURE),
    (Kind::Bug, "connection refused", 11),
    (Kind::Bug, "", 139 << 8),
];

fn depending_on(node: Node) -> Needs {
    Needs { dependencies: [node].into(), contacts: BTreeSet::new() }
}

/// A worker that needs a database, and a third service.
struct Services {
    monitor: Monitor,
    log: tempfile::NamedTempFile,
}

impl Services {
    fn new(policy: RestartPolicy) -> Self {
        let monitor = Monitor::new(Rules::default());
        let log = tempfile::NamedTempFile::new().unwrap();
        monitor.watch(WORKER, log.path().to_owned(), None);
        monitor.watch(DATABASE, PathBuf::new(), None);
        monitor.watch(BYSTANDER, PathBuf::new(), None);
        monitor.set_restart_policy(WORKER, policy, depending_on(DATABASE));
        Services { monitor, log }
    }

    /// Applies the actions and events in `steps`.
    fn after(self, steps: &str) -> Self {
        for step in steps.split_terminator("; ") {
            match step {
                "begin" => self.monitor.begin_start(),
                "started" => self.monitor.end_start(&BTreeSet::new()),
                "started without n2" => self.monitor.end_start(&[DATABASE].into()),
                "ready" => self.monitor.on_ready(DATABASE),
                "n2 exits" => {
                    self.monitor.check_nodes(&[(DATABASE, ExitStatus::from_raw(FAILURE))]);
                    self.monitor.take_findings();
                }
                _ => self.apply(&step.parse().expect(step)),
            }
        }
        self
    }

    fn apply(&self, action: &Action) {
        let mut outcome = Outcome::of(action);
        match action {
            Action::Shutdown(_, nodes) => outcome.ended.extend(nodes),
            Action::Restart(nodes) => outcome.restarted.extend(nodes),
            Action::Node(_, nodes) => outcome.ailing.extend(nodes),
            _ => {}
        }
        self.monitor.before_action(action);
        self.monitor.after_action(&outcome);
    }

    /// Returns the findings after the worker logs `text`, and ends with the wait status `status`.
    fn exit(&mut self, text: &str, status: i32) -> Vec<Finding> {
        writeln!(self.log, "{text}").unwrap();
        self.monitor.check_nodes(&[(WORKER, ExitStatus::from_raw(status))]);
        self.monitor.take_findings()
    }

    fn will_restart(&self) -> bool {
        let much_later = Instant::now() + Duration::from_secs(3_600);
        let state = self.monitor.state();
        state.nodes[&WORKER].restarts.as_ref().is_some_and(|restarts| restarts.is_due(much_later))
    }
}

#[test]
#[ignore = "gate"]
fn an_exit_is_excused_if_the_policy_covers_it_and_an_outage_explains_it() {
    let policies = [
        (RestartPolicy::Never, [false, false]),
        (RestartPolicy::Always, [true, true]),
        (RestartPolicy::OnFailure { limit: None }, [false, true]),
        (RestartPolicy::OnFailure { limit: Some(1) }, [false, true]),
    ];
    let moments = [
        ("", false),
        ("begin", true),
        ("begin; n2 exits; started", false),
        ("begin; started without n2", true),
        ("kill n2", true),
        ("kill n2; restart n2", true),
        ("stop n2; restart n2; ready", true),
        ("n2 exits", true),
        ("pause n2", true),
        ("cut n1 -> n2", true),
        ("pause n1", true),
        ("kill n3", false),
        ("clock-jump n2 by 1s", false),
        ("kill n1; restart n1", false),
    ];
    for (policy, [covers_success, covers_failure]) in policies {
        for (steps, has_outage) in moments {
            for (kind, log, status) in EXITS {
                let mut services = Services::new(policy).after(steps);
                let findings = services.exit(log, status);
                let is_covered = if status == 0 { covers_success } else { covers_failure };
                let is_excused = is_covered && has_outage && kind != Kind::Bug;
                let case = format!("{policy:?} after {steps:?}: {log:?} {status}");
                let violations = Vec::from_iter(findings.iter().map(Finding::is_certain_violation));
                assert_eq!(violations, if is_excused { &[][..] } else { &[true] }, "{case}");
                assert_eq!(services.will_restart(), is_covered, "{case}");
                assert_eq!(services.monitor.is_excused_until_restart(WORKER), is_excused, "{case}");
            }
        }
    }
}

#[test]
fn an_outage_that_is_over_explains_only_an_exit_that_reports_it() {
    let (launched, mut conditions) = (Instant::now(), FaultConditions::default());
    conditions.mark_active(DATABASE, FaultCondition::Recovering);
    conditions.mark_healed(|_, _| true);
    let later = launched + Duration::from_secs(3_600);
    let mut restarts = Restarts::new(RestartPolicy::Always, depending_on(DATABASE), launched);
    let outages = Outages {
        current: restarts.outage_at(WORKER, &conditions, later),
        ..restarts.outages_since_launch(WORKER, &conditions)
    };
    for (kind, log, status) in EXITS {
        let status = ExitStatus::from_raw(status);
        let cause = outages.explain(status, log.as_bytes(), rules::Judgement::Bug, &[]);
        let expected = match kind {
            Kind::Disconnected => ExitCause::Unavailable(DATABASE),
            _ => ExitCause::Crash,
        };
        assert_eq!(cause, Some(expected), "{log}");
    }
    restarts.on_restart(later);
    assert_eq!(restarts.outages_since_launch(WORKER, &conditions).since_launch, None);
}

#[test]
fn an_outage_of_a_peer_explains_only_an_exit_whose_last_error_is_a_lost_connection() {
    let own_errors = [
        (Kind::Plain, "FATAL: cannot replay the log", FAILURE),
        (Kind::Plain, "ERROR n2: connection refused\nFATAL: two leaders", FAILURE),
        (Kind::Plain, "n2: connection refused\ntwo leaders", FAILURE),
        (Kind::Bug, "panic: cannot read the log: unexpected EOF", 2 << 8),
    ];
    let others = [
        "lost leader\n",
        "thread 'main' panicked at src/a.rs:1:1:\nConnection refused\nnote: run with `RUST_BACKTRACE=1`",
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nTimeoutError: timed out",
        "java.net.ConnectException: Connection refused\n\tat a.B.c(B.java:1)",
    ]
    .map(|log| (Kind::Disconnected, log, FAILURE));
    for (steps, has_outage) in
        [("kill n1; kill n2; restart n1", true), ("pause n1", true), ("kill n3", false)]
    {
        for (kind, log, status) in EXITS.into_iter().chain(own_errors).chain(others) {
            let services = Services::new(RestartPolicy::Always);
            let needs = Needs { dependencies: BTreeSet::new(), contacts: [DATABASE].into() };
            services.monitor.set_restart_policy(WORKER, RestartPolicy::Always, needs);
            let findings = services.after(steps).exit(log, status);
            let is_crash = findings.iter().any(Finding::is_certain_violation);
            assert_eq!(is_crash, !has_outage || kind != Kind::Disconnected, "{steps}: {log}");
        }
    }
}

#[test]
fn a_kill_during_the_delay_keeps_the_service_down_until_it_is_healed() {
    let mut services = Services::new(RestartPolicy::Always).after("kill n2");
    services.exit("giving up", FAILURE);
    // The kill finds no process to end.
    services.monitor.after_action(&Outcome::of(&"kill n1".parse().unwrap()));
    assert!(!services.will_restart());
    assert_eq!(services.monitor.take_nodes_to_restart(), BTreeSet::new());
    services = services.after("restart n1");
    services.exit("giving up", FAILURE);
    assert!(services.will_restart());
}

#[test]
fn healing_does_not_rerun_a_helper_that_failed_and_then_completed() {
    let mut services = Services::new(RestartPolicy::OnFailure { limit: None }).after("begin");
    services.monitor.state().may_complete.insert(WORKER);
    services.exit("giving up", FAILURE);
    services = services.after("restart n1; started");
    services.exit("done", 0);
    assert_eq!(services.monitor.take_nodes_to_restart(), BTreeSet::new());
}

#[test]
fn a_policy_does_not_apply_to_an_exit_that_a_fault_caused() {
    for (steps, log, findings, will_restart) in [
        ("kill n2; stop n1", "connection refused", 0, false),
        ("kill n2; full-disk n1", "no space left", 1, false),
        ("kill n2; full-disk n1", "two leaders", 1, false),
        ("kill n2; full-disk n1", "connection refused", 0, true),
    ] {
        let mut services = Services::new(RestartPolicy::Always).after(steps);
        assert_eq!(services.exit(log, FAILURE).len(), findings, "{steps}: {log}");
        assert_eq!(services.will_restart(), will_restart, "{steps}: {log}");
    }
}

#[test]
fn a_service_that_is_stopped_with_its_dependency_may_panic_only_over_its_connection() {
    let disconnected = "panic: dial tcp 10.0.0.2:7000: connect: connection refused";
    for (steps, log, is_crash) in [
        ("stop n2; stop n1", disconnected, false),
        ("stop n2; stop n1", "panic: two leaders", true),
        ("stop n1", disconnected, true),
    ] {
        let mut services = Services::new(RestartPolicy::Always).after(steps);
        services.monitor.state().rules.has_store_file = true;
        writeln!(services.log, "{log}").unwrap();
        let crash = services.monitor.crash_during_stop(WORKER, ExitStatus::from_raw(2 << 8));
        assert_eq!(crash.is_some(), is_crash, "{steps}: {log}");
        assert!(!services.will_restart(), "{steps}: {log}");
    }
}

#[test]
fn services_that_fail_together_do_not_excuse_each_other() {
    let Services { monitor, .. } = Services::new(RestartPolicy::Always);
    monitor.set_restart_policy(DATABASE, RestartPolicy::Always, depending_on(WORKER));
    monitor.check_nodes(&[WORKER, DATABASE].map(|node| (node, ExitStatus::from_raw(FAILURE))));
    assert_eq!(monitor.take_findings().len(), 2);
}

#[test]
fn a_helper_that_completes_is_restarted_only_by_always_and_is_no_outage() {
    let policies =
        [(RestartPolicy::Always, true), (RestartPolicy::OnFailure { limit: None }, false)];
    for (policy, will_restart) in policies {
        let mut services = Services::new(policy);
        services.monitor.state().may_complete.insert(WORKER);
        assert_eq!(services.exit("done", 0), []);
        assert_eq!(services.will_restart(), will_restart, "{policy:?}");
        assert!(!services.monitor.is_recovering(WORKER));
        assert!(services.monitor.restart_loops().is_empty());
    }
}

/// Returns the delay before each restart in milliseconds, for processes that run for `uptimes` seconds.
fn delays(policy: RestartPolicy, cause: ExitCause, uptimes: &[u64]) -> Vec<u64> {
    let mut now = Instant::now();
    let (mut restarts, mut delays) = (Restarts::new(policy, Needs::default(), now), Vec::new());
    for uptime in uptimes {
        now += Duration::from_secs(*uptime);
        if restarts.on_exit(ExitStatus::from_raw(FAILURE), cause, now) {
            let is_due = |delay: &u64| restarts.is_due(now + Duration::from_millis(*delay));
            let delay = (0..).step_by(100).find(is_due).unwrap();
            now += Duration::from_millis(delay);
            restarts.on_restart(now);
            delays.push(delay);
        }
    }
    delays
}

#[test]
fn the_delay_doubles_up_to_a_minute_and_a_long_run_resets_it() {
    let (always, limited) = (RestartPolicy::Always, RestartPolicy::OnFailure { limit: Some(7) });
    let doubling = [100, 200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 51_200, 60_000];
    assert_eq!(delays(always, ExitCause::Crash, &[0; 11]), doubling);
    assert_eq!(delays(always, ExitCause::Crash, &[0, 9, 10, 0]), [100, 200, 100, 200]);
    assert_eq!(delays(always, ExitCause::Starting, &[0; 8])[4..], [1_600, 3_200, 3_200, 3_200]);
    assert_eq!(delays(limited, ExitCause::Starting, &[0; 11]), doubling[..7]);
    assert_eq!(delays(limited, ExitCause::Crash, &[60; 11]), [100; 7]);
}

#[test]
fn only_a_restart_that_was_due_counts_towards_the_limit() {
    let (now, failure) = (Instant::now(), ExitStatus::from_raw(FAILURE));
    let policy = RestartPolicy::OnFailure { limit: Some(1) };
    let mut restarts = Restarts::new(policy, Needs::default(), now);
    for (wait, has_reached_limit) in [(0, false), (0, false), (60, true)] {
        assert!(restarts.on_exit(failure, ExitCause::Paused, now));
        restarts.on_restart(now + Duration::from_secs(wait));
        assert_eq!(restarts.has_reached_limit(), has_reached_limit);
    }
    restarts.on_shutdown();
    assert!(!restarts.has_reached_limit());
}

#[test]
fn exits_are_counted_by_their_cause() {
    let mut services = Services::new(RestartPolicy::Always);
    for steps in ["begin", "restart n1", "restart n1; started; kill n2"] {
        services = services.after(steps);
        services.exit("giving up", FAILURE);
    }
    assert_eq!(services.monitor.restart_loops()[0].exits, 3);
    assert_eq!(services.monitor.take_nodes_to_restart(), [WORKER].into());
    assert_eq!(
        services.monitor.describe_restarts(&|node| node.to_string()),
        [
            "n1 exited under its restart policy: 2 times while the cluster started, once while n2 was unavailable"
        ]
    );
}
