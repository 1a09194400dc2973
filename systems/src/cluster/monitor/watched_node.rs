//! Checks the log and the exits of one node.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use super::evidence::crash_finding;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::run_files::redaction::reveal_words;
use rashomon_nemesis::Node;
use rustix::process::Signal;

use super::evidence::{MatchedLine, describe_exit, exit_finding, fatal_report, finding_with_log};
use super::fault_conditions::FaultCondition;
use super::injected_errors::{declaration, unrecognised_exit};
use super::log;
use super::restarts::{ExitCause, Outages, Restarts};
use super::rules::{EXIT_CAUSING_CONDITIONS, Judgement, Rules, ends_by, is_abrupt_end};

/// Time for which a kill for lack of memory explains a SIGKILL. A large process exits slowly.
const OOM_KILL_WINDOW: Duration = Duration::from_secs(10);
/// Timeout for connecting to a local node. A closed port refuses the connection immediately.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(20);
/// Maximum number of different excused exits, and of unrecognised ones, that are recorded for a node.
const MAX_RECORDED_EXITS: usize = 10;
/// Maximum number of matching lines that are examined in one check, among those that differ only in
/// their hexadecimal digits. A full disk can cause thousands.
const MAX_SIMILAR_MATCHES: usize = 8;

#[derive(Debug, Default)]
pub(super) struct WatchedNode {
    log: PathBuf,
    address: Option<SocketAddr>,
    cursor: log::LogCursor,
    size_limit: log::LogSizeLimit,
    /// The length of the log when the current process was started.
    start_offset: u64,
    /// The length of the log when no fault last excused an exit.
    fault_offset: u64,
    /// The indices of the log patterns that have already matched. Each pattern is reported once per
    /// node.
    matched: BTreeSet<usize>,
    /// The messages, without digits, of the excused exits that were recorded.
    excused_exits: BTreeSet<String>,
    /// The same for the exits that were not recognised.
    unrecognised_exits: BTreeSet<String>,
    /// The latest result of [`oom_kills`], and the time at which it was seen to rise.
    oom_kills: (u64, Option<Instant>),
    /// The exit status of the node's start command, if that command exited but left the server
    /// running in the background.
    detached: Option<ExitStatus>,
    /// The description of the current process's exit, if it has exited by itself.
    pub(super) exit: Option<Finding>,
    /// Whether the node has exited in an expected way, and should be restarted as an operator would
    /// restart it.
    pub(super) needs_restart: bool,
    /// Whether the node is a helper that has ever exited with status 0.
    pub(super) has_completed: bool,
    /// The state of the node's restart policy, if it has one.
    pub(super) restarts: Option<Restarts>,
    #[cfg(target_os = "linux")]
    pub(super) supervisor: Option<rashomon_nemesis::internal::inject::supervisor::Supervisor>,
}

impl WatchedNode {
    pub(super) fn new(log: PathBuf, address: Option<SocketAddr>) -> Self {
        WatchedNode { log, address, oom_kills: (oom_kills(), None), ..WatchedNode::default() }
    }

    pub(super) fn before_restart(&mut self) {
        self.start_offset = log::file_length(&self.log);
        self.exit = None;
    }

    pub(super) fn after_restart(&mut self) {
        self.exit = None;
        if let Some(restarts) = &mut self.restarts {
            restarts.on_restart(Instant::now());
            self.needs_restart = false;
        }
    }

    /// Records that a helper has done its job, and has exited with `status`.
    pub(super) fn on_completion(&mut self, status: ExitStatus) {
        self.has_completed = true;
        if let Some(restarts) = &mut self.restarts {
            restarts.on_exit(status, ExitCause::Completed, Instant::now());
        }
    }

    /// Checks the new lines of the log, and the process's `exit` if there is one.
    pub(super) fn check(
        &mut self,
        node: Node,
        exit: Option<ExitStatus>,
        rules: &Rules,
        conditions: &[FaultCondition],
        outages: Outages,
    ) -> Vec<Finding> {
        let mut found = Vec::from_iter(self.size_limit.check(node, &self.log));
        let kills = oom_kills();
        if kills != self.oom_kills.0 {
            self.oom_kills = (kills, Some(Instant::now()));
        }
        if !rules.expects_any_exit(conditions) {
            self.fault_offset = log::file_length(&self.log);
        }
        found.extend(self.search_log(node, rules, conditions));
        if let Some(status) = exit.or(self.detached)
            && !self.has_detached(status, rules)
            && let Some(mut finding) = self.check_exit(node, status, "", rules, conditions, outages)
        {
            if exit.is_none() {
                finding.message =
                    format!("{node} stopped accepting connections; earlier, {}", finding.message);
            }
            found.push(finding);
        }
        found
    }

    fn search_log(
        &mut self,
        node: Node,
        rules: &Rules,
        conditions: &[FaultCondition],
    ) -> Vec<Finding> {
        let is_finished = self.matched.len() == rules.log_patterns.len();
        if is_finished || conditions.contains(&FaultCondition::PowerLoss) {
            self.cursor.skip_to_end(&self.log);
            return Vec::new();
        }
        let mut findings = Vec::new();
        let mut examined: BTreeMap<(usize, Vec<u8>), usize> = BTreeMap::new();
        for (text_offset, text) in self.cursor.read_new(&self.log) {
            let revealed = reveal_words(text.clone());
            for (index, pattern) in rules.log_patterns.iter().enumerate() {
                if self.matched.contains(&index) {
                    continue;
                }
                // The starts of the last examined line, in `text` and in `revealed`.
                let (mut in_text, mut in_revealed) = (0, 0);
                for offset in pattern.find_lines(&revealed) {
                    let shape = log::line_without_digits(&revealed[offset..]);
                    let similar = examined.entry((index, shape)).or_default();
                    *similar += 1;
                    if *similar > MAX_SIMILAR_MATCHES {
                        continue;
                    }
                    in_text +=
                        log::start_of_same_line(&text[in_text..], &revealed[in_revealed..offset]);
                    in_revealed = offset;
                    let offset = text_offset + in_text as u64;
                    let (context, at) = log::around(&self.log, offset, self.start_offset);
                    let line = MatchedLine::at(&context, at, pattern);
                    let judgement = rules.judge_log_line(&line, conditions, &context);
                    if judgement != Judgement::Expected {
                        self.matched.insert(index);
                        findings.push(apply_waiver(line.into_finding(node, pattern), judgement));
                        break;
                    }
                }
            }
        }
        findings
    }

    /// Returns whether the server still runs, although its start command has ended with `status`.
    fn has_detached(&mut self, status: ExitStatus, rules: &Rules) -> bool {
        // Only a container has a restart policy, and it ends with its first process.
        let may_detach = rules.may_detach && self.restarts.is_none();
        let is_open = self.address.filter(|_| may_detach).is_some_and(|address| {
            let connected = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT);
            !connected.is_err_and(|it| it.kind() == ErrorKind::ConnectionRefused)
        });
        self.detached = is_open.then_some(status);
        is_open
    }

    /// Returns the finding for a process that was asked to stop and has crashed instead.
    pub(super) fn check_stop(
        &mut self,
        node: Node,
        status: ExitStatus,
        rules: &Rules,
        mut conditions: Vec<FaultCondition>,
        outages: Outages,
    ) -> Option<Finding> {
        let log = log::read_end(&self.log, self.start_offset);
        let is_abrupt = is_abrupt_end(status, &log);
        conditions.retain(|condition| *condition != FaultCondition::Stopping);
        // The user can declare the exits of a store file, but not those of a built-in database.
        if !is_abrupt || !rules.has_store_file {
            conditions.push(FaultCondition::Stopping);
        }
        let moment = " while it was being stopped";
        let finding = self.check_exit(node, status, moment, rules, &conditions, outages);
        (self.exit, self.needs_restart) = (None, false);
        let mut finding = match finding.filter(|finding| !finding.waived) {
            Some(finding) => finding,
            None if is_abrupt && !rules.has_store_file => {
                let message = format!("{node} {}{moment}", describe_exit(status));
                let finding = crash_finding(&message, status, &log);
                apply_waiver(finding, Judgement::Waived("the store may stop in this way"))
            }
            None => return None,
        };
        finding.during_stop = true;
        Some(finding)
    }

    /// Returns the finding for an exit. It is waived if a fault excuses the exit. An exit that
    /// the restart policy covers, and that `outages` explain, is only counted. `moment` follows the
    /// exit in the message of a finding that is not waived.
    fn check_exit(
        &mut self,
        node: Node,
        status: ExitStatus,
        moment: &str,
        rules: &Rules,
        conditions: &[FaultCondition],
        outages: Outages,
    ) -> Option<Finding> {
        // An exception that the node survived before the fault is not the reason for this exit.
        let since_fault = self.fault_offset.max(self.start_offset);
        let log = log::read_end(&self.log, self.start_offset);
        #[cfg(target_os = "linux")]
        if let Some(finding) = super::evidence::user_switch_loop(node, &log) {
            self.exit = Some(finding.clone());
            return Some(finding);
        }
        let recent = match rules.expects_any_exit(conditions) {
            true => &log::read_end(&self.log, since_fault),
            false => &log,
        };
        // A long stack dump can push the fatal line out of the tail.
        let fatal_line = fatal_report(recent).map(|fatal| fatal.line).unwrap_or_default();
        let tail = &[fatal_line.as_bytes(), b"\n", log::tail_of(&log)].concat();
        let recent = rules.skip_survived_error(status, conditions, tail, recent);
        let judgement = rules.judge_exit(status, conditions, tail, recent);
        let describe = |cause: &str| {
            let message = format!("{node} {}{cause}", describe_exit(status));
            crash_finding(&message, status, recent)
        };
        self.exit = Some(describe(""));
        // If a fault such as a full disk explains the exit, do not request a restart: either the
        // fault injector restarts the node, or the node is meant to stay down.
        self.needs_restart = judgement != Judgement::Bug
            && !conditions.iter().any(|it| EXIT_CAUSING_CONDITIONS.contains(it));
        let lacks_memory = self.oom_kills.1.is_some_and(|it| it.elapsed() < OOM_KILL_WINDOW);
        if judgement == Judgement::Bug && ends_by(status, &[Signal::KILL]) && lacks_memory {
            let message = format!(
                "{node} was killed while the machine was out of memory; run fewer jobs or nodes at once"
            );
            return Some(finding_with_log(FindingKind::RunFailed, &message, recent));
        }
        if let Some(restarts) = &mut self.restarts
            && let Some(cause) = outages.explain(status, recent, judgement, conditions)
            && restarts.on_exit(status, cause, Instant::now())
        {
            self.needs_restart = true;
            if cause != ExitCause::Crash {
                return None;
            }
        }
        let excuse = conditions.iter().find_map(|condition| condition.as_excuse());
        let finding = match judgement {
            Judgement::Bug => {
                let mut finding = exit_finding(&node.to_string(), status, moment, recent);
                #[cfg(target_os = "linux")]
                if let Some(supervisor) = self.supervisor.as_ref().filter(|_| fatal_line.is_empty())
                    && let Some(stack) = supervisor.crash_stack(status)
                {
                    finding.details.push(format!("stack, innermost first: {}", stack.join(", ")));
                }
                if self.restarts.as_ref().is_some_and(Restarts::has_reached_limit) {
                    finding.message += "; its restart policy allows no more restarts";
                }
                return Some(finding);
            }
            Judgement::Waived(_) => apply_waiver(describe(""), judgement),
            Judgement::Unrecognised => {
                let exit = format!(
                    "{node} {}{moment}{}",
                    describe_exit(status),
                    excuse.unwrap_or_default()
                );
                let mut finding = unrecognised_exit(&exit, recent);
                if finding.details.is_empty() {
                    finding.details = log::last_lines(&log);
                }
                if rules.has_store_file {
                    let advice = "If the node stops this way on purpose, declare that at the top of \
                                  the store file:";
                    finding.details.push(advice.into());
                    finding.declaration = Some(declaration(status, recent));
                }
                finding
            }
            Judgement::Expected => {
                let mut finding = describe(excuse?);
                finding.waived = true;
                finding
            }
        };
        let message = finding.message.replace(|it: char| it.is_ascii_digit(), "");
        let recorded =
            if finding.waived { &mut self.excused_exits } else { &mut self.unrecognised_exits };
        (recorded.len() < MAX_RECORDED_EXITS && recorded.insert(message)).then_some(finding)
    }
}

/// Returns how many processes the kernel has killed for lack of memory, or 0 if that is unknown.
fn oom_kills() -> u64 {
    let counters = std::fs::read_to_string("/proc/vmstat").unwrap_or_default();
    counters.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok()).unwrap_or(0)
}

fn apply_waiver(mut finding: Finding, judgement: Judgement) -> Finding {
    if let Judgement::Waived(reason) = judgement {
        finding.waived = true;
        finding.message += &format!("; {reason}");
    }
    finding
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use rashomon_checker::internal::verdict::finding::FindingKind;
    use rashomon_nemesis::Node;

    use super::*;
    use FindingKind::{Crash, RunFailed};

    #[test]
    fn only_sigkill_is_blamed_on_a_machine_that_ran_out_of_memory() {
        let (now, earlier) = (Some(Instant::now()), Instant::now().checked_sub(OOM_KILL_WINDOW));
        for (status, new_kills, last_kill, expected) in [
            (9, 1, None, RunFailed),
            (137 << 8, 1, None, RunFailed),
            (9, 0, now, RunFailed),
            (9, 0, earlier, Crash),
            (9, 0, None, Crash),
            (11, 1, now, Crash),
        ] {
            let mut node = WatchedNode::new(PathBuf::new(), None);
            node.oom_kills = (oom_kills().wrapping_sub(new_kills), last_kill);
            let exit = Some(ExitStatus::from_raw(status));
            let found = node.check(Node(1), exit, &Rules::default(), &[], Outages::default());
            let kinds = Vec::from_iter(found.iter().map(|it| it.kind));
            assert_eq!(kinds, [expected], "{status}, {new_kills}, {last_kill:?}");
        }
    }
}
