//! One running client program, and the matching of its responses to requests.
//!
//! A response with `in_reply_to` is matched by that id. Any other is matched by its position, so an
//! extra response shifts all later ones. That shows only afterwards, when the program has printed
//! more responses than it got requests. All outcomes that were matched by position are then
//! discarded. If the program ends early, a shift cannot be ruled out, and the run has a warning.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::process::Stdio;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::program::standard_error::StandardError;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::system::client_state::ProblemEffect;
use rashomon_harness::internal::system::client_state::ProblemKind;
use rashomon_nemesis::internal::os::process_group::ProcessGroup;
use rashomon_nemesis::internal::os::shortage::Shortage;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::protocol::{ResponseHeader, excerpt};
use crate::programs::message_limits;

/// The most time that a program gets to start.
pub(super) const LONGEST_START: Duration = Duration::from_secs(10);
/// A start that takes longer may have waited for the store.
const QUICK_START: Duration = Duration::from_millis(250);
/// A restart may take this many times as long as the quickest start, because the machine is busier.
const RESTART_FACTOR: u32 = 3;
/// Time to wait for the response that an extra response has displaced.
const SHIFT_TIMEOUT: Duration = Duration::from_millis(500);
/// Time for a program to print its remaining output and exit, once its input is closed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A misbehaviour of a client program.
#[derive(Debug)]
pub(super) struct Failure {
    /// The operation's error in the history.
    pub(super) error: String,
    /// The kind of failure, for the run's summary.
    pub(super) kind: ProblemKind,
    pub(super) detail: String,
    pub(super) effect: ProblemEffect,
}

impl Failure {
    fn new(kind: ProblemKind, detail: String) -> Self {
        let error = if detail.is_empty() { kind.to_string() } else { format!("{kind}: {detail}") };
        Failure { error, kind, detail, effect: ProblemEffect::Harmless }
    }

    pub(super) fn not_started(error: &io::Error) -> Self {
        Shortage::note(error);
        Failure::new(ProblemKind::ProgramNotStarted, error.to_string())
    }

    pub(super) fn possibly_shifted() -> Self {
        let detail = "that would cause a false violation, so copy each request's `msg_id` to \
                      `in_reply_to`";
        Failure::new(ProblemKind::PossiblyShifted, detail.into())
    }

    /// Returns the failure for a `line` that is not a valid response, as `error` explains.
    fn invalid(line: &str, error: String) -> Self {
        let detail = format!(r#"{:?}; report an error with "type":"info""#, excerpt(line));
        Failure { error, ..Failure::new(ProblemKind::InvalidResponse, detail) }
    }

    fn unsolicited(line: &str) -> Self {
        let line = format!("{:?}", excerpt(line));
        let error = format!(
            "{} printed {line} without a request; it must print one line for each operation",
            ErrorCode::ClientProgram
        );
        Failure { error, ..Failure::new(ProblemKind::ExtraLine, line) }
    }

    /// Returns the failure for an extra response that may have shifted the responses `since` then.
    fn shifted(line: &str, since: Instant) -> Self {
        let Failure { error, detail, .. } = Failure::unsolicited(line);
        Failure {
            error,
            kind: ProblemKind::ExtraResponse,
            detail: format!(
                "{detail}; print one line for each request, and copy its `msg_id` to `in_reply_to`"
            ),
            effect: ProblemEffect::DiscardsOutcomesSince(since),
        }
    }
}

/// The shortest time from a start of the client program to its first response. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct StartTime(Arc<Mutex<Option<Duration>>>);

impl StartTime {
    fn shortest(&self) -> MutexGuard<'_, Option<Duration>> {
        self.0.lock()
    }

    fn record(&self, time: Duration) {
        let mut shortest = self.shortest();
        *shortest = Some(shortest.map_or(time, |known| known.min(time)));
    }

    /// Returns the time after a start that does not count towards an operation's timeout.
    pub(super) fn allowance(&self) -> Duration {
        self.shortest().map_or(LONGEST_START, |time| (RESTART_FACTOR * time).min(LONGEST_START))
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.shortest().is_none_or(|time| time > QUICK_START)
    }
}

/// A running client program. Dropping it kills its process group.
pub(super) struct ClientProcess {
    _group: ProcessGroup,
    _child: Child,
    /// `None` once the input is closed.
    input: Option<ChildStdin>,
    output: message_limits::Lines<ChildStdout>,
    errors: StandardError,
    started: Instant,
    start_time: StartTime,
    /// The id of the last request that got a response.
    answered: Option<u64>,
    /// The id of the last request that was sent more than once, and so does not identify a response.
    resent: Option<u64>,
    /// Whether some response had the id of its request.
    echoes_ids: bool,
    /// The start of the first exchange whose response was matched only by its position.
    unverified_since: Option<Instant>,
    /// The first repeated response that was ignored since [`Self::take_ignored`] was called.
    ignored: Option<Failure>,
}

impl ClientProcess {
    /// Starts `command`, and appends its standard error to `log`.
    pub(super) fn start(
        mut command: Command,
        log: &Path,
        start_time: StartTime,
    ) -> io::Result<Self> {
        let (errors, error_pipe) = StandardError::capture(Some(crate::programs::open_log(log)?))?;
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(error_pipe);
        // A separate process group shields the client from Ctrl-C, because the client still has to
        // perform the final reads after an interrupt.
        let (mut child, group) = ProcessGroup::spawn(&mut command)?;
        let output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        Ok(ClientProcess {
            _group: group,
            input: child.stdin.take(),
            _child: child,
            output: message_limits::lines(output),
            errors,
            started: Instant::now(),
            start_time,
            answered: None,
            resent: None,
            echoes_ids: false,
            unverified_since: None,
            ignored: None,
        })
    }

    /// Sends a `request` with its `id`, and returns the response as interpreted by `parse`. The
    /// first `start_allowance` of the program's life does not count towards `timeout`. After a
    /// failure, the process must not be used again, except through [`Self::await_late`].
    pub(super) async fn exchange<T>(
        &mut self,
        id: u64,
        request: String,
        timeout: Duration,
        start_allowance: Duration,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<T, Failure> {
        if let Some(line) = self.unsolicited_line() {
            let shift = self.find_shift(Some(&line), 0).await;
            return Err(shift.unwrap_or_else(|| Failure::unsolicited(&line)));
        }
        if self.answered == Some(id) {
            self.resent = Some(id);
        }
        let began = Instant::now();
        let is_starting = self.answered.is_none();
        let allowance = if is_starting { start_allowance } else { Duration::ZERO };
        let limit = timeout + allowance.saturating_sub(self.started.elapsed());
        let line = match tokio::time::timeout(limit, self.send_and_receive(&request)).await {
            Ok(Ok(Some(line))) => line,
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                let kind = ProblemKind::UnreadableOutput;
                return Err(Failure::new(kind, error.to_string()));
            }
            Ok(Ok(None) | Err(_)) => {
                let errors = self.errors.tail();
                let last_line = errors.lines().map(str::trim).rfind(|line| !line.is_empty());
                let last_line = last_line.unwrap_or_default().chars().take(300).collect();
                return Err(Failure::new(ProblemKind::ProgramExited, last_line));
            }
            Err(_) => {
                let kind = ProblemKind::ProgramTimedOut;
                return Err(Failure {
                    error: ErrorCode::Timeout.into(),
                    ..Failure::new(kind, String::new())
                });
            }
        };
        if is_starting {
            self.start_time.record(self.started.elapsed());
        }
        let response = match parse(&line) {
            Ok(response) => response,
            // The line may be a valid response to another request.
            Err(error) => {
                let shift = self.find_shift(Some(&line), 1).await;
                return Err(shift.unwrap_or_else(|| Failure::invalid(&line, error)));
            }
        };
        let has_id = ResponseHeader::of(&line).is_some_and(|it| it.in_reply_to == Some(id));
        if !has_id || self.resent == Some(id) {
            self.unverified_since.get_or_insert(began);
        }
        self.echoes_ids |= has_id;
        self.answered = Some(id);
        Ok(response)
    }

    /// Waits up to `grace` for the response to the request `id`, which has timed out. Returns the
    /// process if it came, and if all responses so far had ids.
    pub(super) async fn await_late(mut self, id: u64, grace: Duration) -> Option<Self> {
        if self.has_unverified_responses() || self.answered == Some(id) {
            return None;
        }
        let line = self.next_response(tokio::time::Instant::now() + grace).await?;
        if ResponseHeader::of(&line)?.in_reply_to != Some(id) {
            return None;
        }
        self.echoes_ids = true;
        self.answered = Some(id);
        Some(self)
    }

    /// Returns the failure for a repeated response that was recognised by its id, and ignored.
    pub(super) fn take_ignored(&mut self) -> Option<Failure> {
        self.ignored.take()
    }

    /// Whether some response was matched only by its position.
    pub(super) fn has_unverified_responses(&self) -> bool {
        self.unverified_since.is_some()
    }

    /// Stops the program after its last request. Returns a failure if its responses were shifted,
    /// or may have been.
    pub(super) async fn close(mut self) -> Option<Failure> {
        self.unverified_since?;
        if let Some(shift) = self.find_shift(None, 0).await {
            return Some(shift);
        }
        self.input = None;
        // This may be a very late response, but also a message that the program prints on exit.
        let late = self.next_response(tokio::time::Instant::now() + EXIT_TIMEOUT).await;
        late.map(|_| Failure::possibly_shifted())
    }

    /// Returns the next line that the program has already printed, except for repeated responses.
    fn unsolicited_line(&mut self) -> Option<String> {
        loop {
            let context = &mut Context::from_waker(Waker::noop());
            match Pin::new(&mut self.output).poll_next_line(context) {
                Poll::Ready(Ok(Some(line))) if self.ignore_if_repeated(&line) => {}
                Poll::Ready(Ok(line)) => return line,
                Poll::Ready(Err(_)) | Poll::Pending => return None,
            }
        }
    }

    async fn send_and_receive(&mut self, request: &str) -> io::Result<Option<String>> {
        let input = self.input.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        input.write_all(format!("{request}\n").as_bytes()).await?;
        input.flush().await?;
        loop {
            match self.output.next_line().await? {
                Some(line) if self.ignore_if_repeated(&line) => {}
                line => return Ok(line),
            }
        }
    }

    /// Returns whether the id in `line` shows that it repeats the response to an earlier request.
    fn ignore_if_repeated(&mut self, line: &str) -> bool {
        let id = self.echoes_ids.then(|| ResponseHeader::of(line)?.in_reply_to).flatten();
        let is_repeated = id.is_some() && id <= self.answered && id != self.resent;
        if is_repeated {
            self.ignored.get_or_insert_with(|| Failure::unsolicited(line));
        }
        is_repeated
    }

    fn is_new_response(&mut self, line: &str) -> bool {
        ResponseHeader::of(line).is_some() && !self.ignore_if_repeated(line)
    }

    /// Returns the next response that the program prints before `deadline`.
    async fn next_response(&mut self, deadline: tokio::time::Instant) -> Option<String> {
        loop {
            let line = tokio::time::timeout_at(deadline, self.output.next_line()).await;
            let line = line.ok()?.ok()??;
            if self.is_new_response(&line) {
                return Some(line);
            }
        }
    }

    /// Counts the responses among the line `received` and the output that follows while the input
    /// stays open. Returns a failure if there are more of them than `pending` requests, and some
    /// earlier response was matched by its position.
    async fn find_shift(&mut self, received: Option<&str>, pending: usize) -> Option<Failure> {
        let since = self.unverified_since?;
        let deadline = tokio::time::Instant::now() + SHIFT_TIMEOUT;
        let mut responses = Vec::new();
        responses.extend(received.filter(|line| self.is_new_response(line)).map(str::to_owned));
        while responses.len() <= pending {
            responses.push(self.next_response(deadline).await?);
        }
        Some(Failure::shifted(&responses[pending], since))
    }
}
