//! Applies Docker's restart policies, and decides which of the exits that they cover are no crash.
//!
//! A service with a restart policy may exit while the cluster starts, or while a service that it
//! needs is unavailable. The monitor counts these exits, and says when each restart is due.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitStatus;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rashomon_nemesis::Node;
use rustix::process::Signal;

use super::Monitor;
use super::fault_conditions::{FaultCondition, FaultConditions};
use super::injected_errors::states;
use super::rules::{EXIT_CAUSING_CONDITIONS, Failure, Judgement, Pattern, ends_by};

/// Docker's delay before the first restart. It doubles with each restart, up to [`MAX_DELAY`].
const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(60);
/// Limit on the delay during the cluster's start, which must not time out while a service waits.
const MAX_DELAY_AT_START: Duration = Duration::from_millis(3_200);
/// Time for which a process must run to reset the delay, as in Docker.
const RESET_AFTER: Duration = Duration::from_secs(10);
/// Time for which a process must run before the workload begins, or before it has recovered.
const MIN_UPTIME: Duration = Duration::from_secs(1);

/// Matches the usual words for a service that cannot be reached or used.
const UNAVAILABLE_PATTERN: &str = "(?i-u)connection ?(refused|reset|closed|lost|loss|abort|fail)|\
    \\bE(CONN(REFUSED|RESET|ABORTED)|TIMEDOUT|(HOST|NET)UNREACH|PIPE)\\b|broken ?pipe|\
    Connect(ion)?(Error|Exception)|no route to host|(host|network) ?(is )?unreachable|timed? ?out|\
    deadline exceeded|unavailable|(cannot|can't|could not|failed to|unable to) (connect|reach)|\
    (no|lost) (leader|quorum|connection)|session expired|\
    (bad|closed the) connection|system is (starting|shutting)";

/// Matches the early end of a stream, which may be a connection or a file.
const END_OF_INPUT_PATTERN: &str = r"(?i-u)\bEOF\b|UnexpectedEof";

/// Matches a report of damaged data, which no outage explains.
const CORRUPTION_PATTERN: &str = r"(?i-u)corrupt|checksum|\bcrc|\btorn\b";

/// Matches a panic in Go or Rust, or a failed assertion in Python or Java.
const PANIC_PATTERN: &str =
    r"(^|\s)(panic|fatal error): |\bthread '.*' .*panicked at |\bAssertionError\b";

/// The exits after which a service is restarted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RestartPolicy {
    #[default]
    Never,
    Always,
    /// After a status other than 0, and at most `limit` times.
    OnFailure {
        limit: Option<u32>,
    },
}

/// The nodes whose outage may explain an exit of a service.
#[derive(Clone, Debug, Default)]
pub(crate) struct Needs {
    /// Their outage explains an exit that gives no reason.
    pub(crate) dependencies: BTreeSet<Node>,
    /// Their outage explains only an exit whose last error is a lost connection. Under random faults
    /// some peer of a replica is nearly always down, which must not excuse all its fatal errors.
    pub(crate) contacts: BTreeSet<Node>,
}

/// The explanation for an exit after which a policy restarts the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ExitCause {
    /// The cluster was starting.
    Starting,
    /// The service needs this node, which was down, unreachable or recovering.
    Unavailable(Node),
    /// The service was paused, and so could not reach the nodes that it needs.
    Paused,
    /// The service is a helper that has done its job.
    Completed,
    /// A rule of the store expects the exit.
    Expected,
    /// Nothing explains the exit.
    Crash,
}

/// The circumstances that may explain an exit.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outages {
    /// Explains any exit but a runtime error or a panic.
    pub(super) current: Option<ExitCause>,
    /// Happened while the process ran, and explains an exit that reports a lost connection.
    pub(super) since_launch: Option<ExitCause>,
    /// Like `since_launch`, but of one of the service's [contacts](Needs::contacts).
    pub(super) of_contact: Option<ExitCause>,
}

impl Outages {
    /// Explains an exit that the store's rules have given `judgement`, after the node logged `log`.
    /// Returns `None` if a fault among `conditions` caused the exit, so that no policy applies.
    pub(super) fn explain(
        self,
        status: ExitStatus,
        log: &[u8],
        judgement: Judgement,
        conditions: &[FaultCondition],
    ) -> Option<ExitCause> {
        static UNAVAILABLE: LazyLock<Pattern> =
            LazyLock::new(|| Pattern::built_in(UNAVAILABLE_PATTERN));
        static END_OF_INPUT: LazyLock<Pattern> =
            LazyLock::new(|| Pattern::built_in(END_OF_INPUT_PATTERN));
        static CORRUPTION: LazyLock<Pattern> =
            LazyLock::new(|| Pattern::built_in(CORRUPTION_PATTERN));
        let failure = Failure::of(status, log);
        let last_error = match &failure.report {
            Some(report) => report.line.as_bytes(),
            None => log.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default(),
        };
        let is_disconnected = states(&UNAVAILABLE, log) || states(&END_OF_INPUT, log);
        let of_dependency = self.current.or(self.since_launch).filter(|_| is_disconnected);
        let of_contact = self.of_contact.filter(|_| states(&UNAVAILABLE, last_error));
        let reported = of_dependency.or(of_contact);
        let is_under_fault = conditions.iter().any(|condition| {
            EXIT_CAUSING_CONDITIONS.contains(condition) || condition.is_injected_error()
        });
        if is_under_fault {
            return reported.filter(|_| judgement == Judgement::Unrecognised);
        }
        if judgement != Judgement::Bug {
            return Some(ExitCause::Expected);
        }
        if failure.is_runtime_error || !status.success() && states(&CORRUPTION, last_error) {
            return Some(ExitCause::Crash);
        }
        let excuse = reported.or(self.current.filter(|_| !is_panic(status, &failure)));
        Some(excuse.unwrap_or(ExitCause::Crash))
    }
}

fn is_panic(status: ExitStatus, failure: &Failure) -> bool {
    static PANIC: LazyLock<Pattern> = LazyLock::new(|| Pattern::built_in(PANIC_PATTERN));
    let has_panic = |line: &String| PANIC.find_line(line.as_bytes()).is_some();
    let is_logged = failure
        .report
        .as_ref()
        .is_some_and(|report| report.is_failed_assertion || report.excerpt.iter().any(has_panic));
    is_logged || ends_by(status, &[Signal::ABORT, Signal::SYS, Signal::TRAP])
}

/// Returns the reason why `node` cannot use all of `needed` at `time`.
fn find_outage(
    node: Node,
    needed: &BTreeSet<Node>,
    conditions: &FaultConditions,
    time: Instant,
) -> Option<ExitCause> {
    let is_unavailable =
        |other: &&Node| conditions.of(**other, time).iter().any(|found| found.is_outage());
    let unavailable = needed.iter().find(is_unavailable).copied();
    let was_paused =
        !needed.is_empty() && conditions.of(node, time).contains(&FaultCondition::Pause);
    unavailable.map(ExitCause::Unavailable).or(was_paused.then_some(ExitCause::Paused))
}

/// An exit after which the policy restarts the service.
#[derive(Clone, Copy, Debug)]
struct CoveredExit {
    status: ExitStatus,
    cause: ExitCause,
    /// The time for which the process had run.
    uptime: Duration,
}

/// The state of one service's restart policy.
#[derive(Debug)]
pub(super) struct Restarts {
    policy: RestartPolicy,
    needs: Needs,
    /// The time at which the current process was started.
    launched: Instant,
    /// The delay before the latest restart.
    delay: Duration,
    /// The number of restarts that count towards the policy's limit.
    attempts: u32,
    /// The time of the next restart, while the service waits for it.
    due: Option<Instant>,
    /// Whether a fault keeps the service down. That includes a kill that found it already exited.
    pub(super) is_held_down: bool,
    last_exit: Option<CoveredExit>,
    counts: BTreeMap<ExitCause, u32>,
}

impl Restarts {
    pub(super) fn new(policy: RestartPolicy, needs: Needs, now: Instant) -> Self {
        Restarts {
            policy,
            needs,
            launched: now,
            delay: Duration::ZERO,
            attempts: 0,
            due: None,
            is_held_down: false,
            last_exit: None,
            counts: BTreeMap::new(),
        }
    }

    /// Returns the outage of a dependency that affects the service `node` at `time`.
    pub(super) fn outage_at(
        &self,
        node: Node,
        conditions: &FaultConditions,
        time: Instant,
    ) -> Option<ExitCause> {
        find_outage(node, &self.needs.dependencies, conditions, time)
    }

    /// Returns the outages that have affected the service `node` since its process was started.
    pub(super) fn outages_since_launch(&self, node: Node, conditions: &FaultConditions) -> Outages {
        Outages {
            current: None,
            since_launch: self.outage_at(node, conditions, self.launched),
            of_contact: find_outage(node, &self.needs.contacts, conditions, self.launched),
        }
    }

    pub(super) fn has_reached_limit(&self) -> bool {
        matches!(self.policy, RestartPolicy::OnFailure { limit: Some(limit) } if self.attempts >= limit)
    }

    /// Schedules a restart if the policy covers an exit with `status`, and returns whether it does.
    pub(super) fn on_exit(&mut self, status: ExitStatus, cause: ExitCause, now: Instant) -> bool {
        let is_covered = match self.policy {
            RestartPolicy::Never => false,
            RestartPolicy::Always => true,
            RestartPolicy::OnFailure { .. } => !status.success() && !self.has_reached_limit(),
        };
        let uptime = now.saturating_duration_since(self.launched);
        self.last_exit = is_covered.then_some(CoveredExit { status, cause, uptime });
        if !is_covered {
            return false;
        }
        // Shorter delays would use up a limit sooner than in Docker.
        let has_limit = matches!(self.policy, RestartPolicy::OnFailure { limit: Some(_) });
        let max_delay =
            if cause == ExitCause::Starting && !has_limit { MAX_DELAY_AT_START } else { MAX_DELAY };
        let doubled = if uptime < RESET_AFTER { 2 * self.delay } else { Duration::ZERO };
        self.delay = doubled.clamp(FIRST_DELAY, max_delay);
        self.due = Some(now + self.delay);
        *self.counts.entry(cause).or_default() += 1;
        true
    }

    /// Records that a fault has stopped the service. Like `docker start`, its restart resets the
    /// policy's delay and limit.
    pub(super) fn on_shutdown(&mut self) {
        (self.delay, self.attempts, self.last_exit) = (Duration::ZERO, 0, None);
    }

    /// Records a restart. One that cuts the delay short does not count towards the limit, because
    /// Docker would not have made it.
    pub(super) fn on_restart(&mut self, now: Instant) {
        self.attempts += u32::from(self.is_due(now));
        (self.launched, self.due, self.is_held_down) = (now, None, false);
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        !self.is_held_down && self.due.is_some_and(|due| due <= now)
    }

    /// Whether the service has not run for long enough to show that it stays up.
    fn is_unproven(&self, now: Instant) -> bool {
        let needed = match self.last_exit {
            Some(CoveredExit { cause: ExitCause::Completed, .. }) => return false,
            Some(CoveredExit { cause: ExitCause::Starting, uptime, .. }) => 2 * uptime,
            _ => Duration::ZERO,
        };
        self.due.is_some() || now < self.launched + needed.clamp(MIN_UPTIME, RESET_AFTER)
    }
}

/// A service that its policy has restarted, and that has not stayed up since.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RestartLoop {
    pub(crate) node: Node,
    /// The status of its last exit.
    pub(crate) status: ExitStatus,
    pub(crate) exits: u32,
}

impl Monitor {
    /// Applies `policy` to a node that has just been launched.
    pub(crate) fn set_restart_policy(&self, node: Node, policy: RestartPolicy, needs: Needs) {
        if let Some(watched) = self.state().nodes.get_mut(&node) {
            let restarts = Restarts::new(policy, needs, Instant::now());
            watched.restarts = (policy != RestartPolicy::Never).then_some(restarts);
        }
    }

    /// Returns the results of `select` for the nodes that have a restart policy.
    fn select_restarts<T>(&self, select: impl Fn(Node, &Restarts) -> Option<T>) -> Vec<T> {
        let state = self.state();
        let nodes = state.nodes.iter();
        nodes.filter_map(|(node, watched)| select(*node, watched.restarts.as_ref()?)).collect()
    }

    pub(crate) fn has_restart_policies(&self) -> bool {
        self.state().nodes.values().any(|watched| watched.restarts.is_some())
    }

    /// Records that the cluster is starting, which explains exits until [`Self::end_start`].
    pub(crate) fn begin_start(&self) {
        self.state().is_starting = true;
    }

    /// Records that the cluster has started, although the nodes `unready` do not serve yet.
    pub(crate) fn end_start(&self, unready: &BTreeSet<Node>) {
        let mut state = self.state();
        state.is_starting = false;
        state.fault_conditions.forget(FaultCondition::Recovering);
        for node in unready {
            state.fault_conditions.mark_active(*node, FaultCondition::Recovering);
        }
    }

    /// Whether `node` has been down, and has not been [ready](Self::on_ready) since.
    pub(crate) fn is_recovering(&self, node: Node) -> bool {
        self.state().fault_conditions.is_active(node, FaultCondition::Recovering)
    }

    /// Records that `node` serves again.
    pub(crate) fn on_ready(&self, node: Node) {
        let is_selected = |of, condition| (of, condition) == (node, FaultCondition::Recovering);
        self.state().fault_conditions.mark_healed(is_selected);
    }

    /// Returns the nodes whose delay before a restart has passed.
    pub(crate) fn due_restarts(&self) -> BTreeSet<Node> {
        let now = Instant::now();
        BTreeSet::from_iter(self.select_restarts(|node, own| own.is_due(now).then_some(node)))
    }

    /// Whether `node` has exited without crashing, and its policy will restart it.
    pub(crate) fn is_excused_until_restart(&self, node: Node) -> bool {
        let waiting = self.select_restarts(|node, own| {
            own.due.and(own.last_exit).filter(|exit| exit.cause != ExitCause::Crash).map(|_| node)
        });
        waiting.contains(&node)
    }

    /// Whether each service with a restart policy has run for long enough to show that it stays up.
    pub(crate) fn have_services_stayed_up(&self) -> bool {
        let now = Instant::now();
        self.select_restarts(|node, own| own.is_unproven(now).then_some(node)).is_empty()
    }

    pub(crate) fn restart_loops(&self) -> Vec<RestartLoop> {
        let now = Instant::now();
        self.select_restarts(|node, own| {
            let status = own.last_exit.filter(|_| own.is_unproven(now))?.status;
            Some(RestartLoop { node, status, exits: own.counts.values().sum() })
        })
    }

    /// Returns a sentence for each service that has exited under its restart policy. `name_of`
    /// returns the name of a node.
    pub(crate) fn describe_restarts(&self, name_of: &dyn Fn(Node) -> String) -> Vec<String> {
        let describe = |(cause, count): (&ExitCause, &u32)| {
            let times = if *count == 1 { "once".into() } else { format!("{count} times") };
            match cause {
                ExitCause::Starting => format!("{times} while the cluster started"),
                ExitCause::Unavailable(other) => {
                    format!("{times} while {} was unavailable", name_of(*other))
                }
                ExitCause::Paused => format!("{times} after it was paused"),
                ExitCause::Completed => format!("{times} with status 0"),
                ExitCause::Expected => format!("{times} as `expected_exits` allows"),
                ExitCause::Crash => format!("{times} in a crash"),
            }
        };
        self.select_restarts(|node, own| {
            let exits = Vec::from_iter(own.counts.iter().map(describe)).join(", ");
            (!exits.is_empty())
                .then(|| format!("{} exited under its restart policy: {exits}", name_of(node)))
        })
    }
}
