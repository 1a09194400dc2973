//! The ptrace loop: a thread that traces a node from its start until all its processes have exited.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::armed_points::Occurrence;
use super::file_changes::{self, InFlightFileChange};
use super::process_image::ProcessImage;
use super::ptrace::{self, Registers, ResumeMode, Tid};
use super::seen_points::{RunPhase, matches_pattern};
use super::symbols::Function;
use super::syscalls::{self, FileEffect, FileSyscall};
use super::{Supervisor, SupervisorState};
use crate::inject::processes::crash_signal::CrashSignal;
use crate::language::fault::crash_point::{CallError, CrashPoint, Hit};

/// Time after a node's restart during which a crash point counts as reached during recovery.
const RECOVERY_PHASE_LENGTH: Duration = Duration::from_secs(2);
/// Interval at which the tracer checks whether a suspended thread should resume. It must poll,
/// because only the tracer can resume a thread, and a request to resume does not wake `waitpid`.
const POLL_INTERVAL: Duration = Duration::from_micros(100);
/// Maximum number of files remembered as created but not yet written. The set needs a limit,
/// because some files, such as lock files, are never written.
const MAX_UNWRITTEN_FILES: usize = 10_000;

/// The wait status with which a shell reports a command that it cannot find.
const COMMAND_NOT_FOUND: i32 = 127 << 8;

type ResumeRequest = (Tid, Option<CallError>);

/// Whether `process` is still the `ip netns exec` that starts a node, whose functions are not the store's.
fn is_namespace_wrapper(process: Tid) -> bool {
    let words = fs::read(format!("/proc/{process}/cmdline")).unwrap_or_default();
    words.split(|byte| *byte == 0).skip(1).take(2).eq([&b"netns"[..], b"exec"])
}

pub(super) struct Tracer {
    supervisor: Supervisor,
    began: Instant,
    is_restart: bool,
    /// The name of the command that the processes belong to, unless they are the node's own.
    command: Option<String>,
    first: Tid,
    crash: CrashSignal,
    /// Whether the first process has executed a program.
    has_executed: bool,
    /// The memory and symbols of each known thread's process, if its functions are known.
    images: HashMap<Tid, Option<Arc<ProcessImage>>>,
    /// The threads suspended at a crash point, with the system call that each is about to make, if
    /// any.
    held: HashMap<Tid, Option<FileSyscall>>,
    pending: HashMap<Tid, InFlightFileChange>,
    /// The files that were created or emptied, and not written since.
    unwritten: HashSet<PathBuf>,
    releases: (mpsc::Sender<ResumeRequest>, mpsc::Receiver<ResumeRequest>),
    /// The processes in which a sync has failed with an I/O error.
    failed_syncs: HashSet<Tid>,
    /// Whether the node is in its first seconds after a restart, as of the last stop.
    is_recovering: bool,
}

impl Tracer {
    pub(super) fn new(supervisor: Supervisor, first: Tid, command: Option<String>) -> Self {
        let is_restart = command.is_none() && supervisor.state().has_cluster_started;
        Tracer {
            supervisor,
            began: Instant::now(),
            is_restart,
            command,
            first,
            crash: CrashSignal::default(),
            has_executed: false,
            images: HashMap::new(),
            held: HashMap::new(),
            pending: HashMap::new(),
            unwritten: HashSet::new(),
            releases: mpsc::channel(),
            failed_syncs: HashSet::new(),
            is_recovering: is_restart,
        }
    }

    /// Traces until no process is left, and publishes the exit status of the first.
    pub(super) fn run(mut self, exit: &watch::Sender<Option<ExitStatus>>) {
        let supervisor = self.supervisor.clone();
        while let Ok(event) = ptrace::wait_for_tracee(self.held.is_empty()) {
            if event.is_none() {
                std::thread::sleep(POLL_INTERVAL);
            }
            let state = &mut *supervisor.state();
            while let Ok((thread, error)) = self.releases.1.try_recv() {
                self.resume_suspended_thread(state, thread, error);
            }
            let Some((thread, status)) = event else { continue };
            if libc::WIFSTOPPED(status) {
                self.update_recovery_phase(state);
                self.on_stop(state, thread, libc::WSTOPSIG(status), status >> 16);
            } else {
                self.forget_thread(state, thread);
                if self.command.is_none() && libc::WIFEXITED(status) {
                    state.record_setup_exit(thread);
                }
                if thread == self.first {
                    // A child that waits for its tracer cannot report a failed exec, and aborts.
                    let is_missing = self.command.is_some() && !self.has_executed;
                    let status = if is_missing { COMMAND_NOT_FOUND } else { status };
                    let status = self.crash.reported_status(ExitStatus::from_raw(status));
                    exit.send_replace(Some(status));
                }
            }
        }
        let state = &mut *supervisor.state();
        if self.command.is_some() {
            return state.armed.on_execution_ended(self.first);
        }
        state.refused_calls.on_exit(Instant::now());
        if let Some(copy) = &mut state.copy {
            self.pending.drain().for_each(|(_, pending)| pending.on_thread_killed(copy));
            copy.on_killed();
        }
    }

    fn forget_thread(&mut self, state: &mut SupervisorState, thread: Tid) {
        self.images.remove(&thread);
        self.held.remove(&thread);
        if let (Some(pending), Some(copy)) = (self.pending.remove(&thread), &mut state.copy) {
            pending.on_thread_killed(copy);
        }
        if let (true, Some(copy)) = (self.failed_syncs.remove(&thread), &mut state.copy) {
            copy.on_exit_after_failed_sync();
        }
    }

    /// Records that the system call of `thread` has returned `result`, or that the thread was
    /// killed if there is none.
    fn finish_syscall(
        &mut self,
        state: &mut SupervisorState,
        thread: Tid,
        result: Option<Result<u64, i32>>,
    ) {
        let (Some(pending), Some(copy)) = (self.pending.remove(&thread), &mut state.copy) else {
            return;
        };
        let Some(result) = result else { return pending.on_thread_killed(copy) };
        pending.on_return(copy, thread, result);
    }

    fn on_stop(&mut self, state: &mut SupervisorState, thread: Tid, signal: i32, event: i32) {
        const SYSCALL_EXIT_STOP: i32 = libc::SIGTRAP | 0x80;
        match (event, signal) {
            (libc::PTRACE_EVENT_SECCOMP, _) => return self.on_syscall(state, thread),
            (libc::PTRACE_EVENT_STOP, _) if signal != libc::SIGTRAP => {
                return ptrace::resume(thread, ResumeMode::Listen);
            }
            // A new thread or process. Register it, so that it gets breakpoints that are set later.
            (libc::PTRACE_EVENT_STOP, _) => drop(self.image_of_thread(state, thread)),
            (libc::PTRACE_EVENT_EXEC, _) => {
                let is_first_program = !std::mem::replace(&mut self.has_executed, true);
                if self.command.is_none() {
                    state.record_setup_exec();
                }
                self.forget_thread(state, thread);
                let image = self.image_of_thread(state, thread);
                image.iter().filter(|_| state.lists_functions).for_each(|it| it.break_everywhere());
                if is_first_program && self.should_suspend_at_command_start(state, thread) {
                    self.held.insert(thread, None);
                    return;
                }
            }
            (0, SYSCALL_EXIT_STOP) => {
                let result = Registers::of(thread).map(|registers| registers.syscall_result());
                self.finish_syscall(state, thread, result);
            }
            (0, libc::SIGTRAP) if self.on_breakpoint(state, thread) => return,
            (0, signal) => {
                if self.command.is_none()
                    && crate::inject::processes::crash_signal::is_unhandled_crash(thread, signal)
                    && let Some(image) = self.image_of_thread(state, thread)
                    && let Some(registers) = Registers::of(thread)
                {
                    state.last_crash = Some((signal, function_names(&image.stack(&registers))));
                }
                self.crash.enforce(self.first, thread, signal);
                return ptrace::resume(thread, ResumeMode::Run(signal));
            }
            _ => {}
        }
        ptrace::resume(thread, ResumeMode::Run(0));
    }

    fn phase(&self, state: &SupervisorState) -> RunPhase {
        match state.has_cluster_started {
            false => RunPhase::FirstStart,
            true if self.is_restart && self.began.elapsed() < RECOVERY_PHASE_LENGTH => {
                RunPhase::Recovery
            }
            true => RunPhase::Work,
        }
    }

    /// Returns the memory and symbols of a thread's process, if crash points are enabled and the
    /// process's functions are known.
    fn image_of_thread(
        &mut self,
        state: &mut SupervisorState,
        thread: Tid,
    ) -> Option<Arc<ProcessImage>> {
        if !state.has_crash_points {
            return None;
        }
        if let Some(image) = self.images.get(&thread) {
            return image.clone();
        }
        let image = match process_of(thread).filter(|process| *process != thread) {
            Some(process) => self.image_of_thread(state, process),
            None if is_namespace_wrapper(thread) => None,
            None => ProcessImage::open(thread).map(|image| state.add_process(image)),
        };
        self.images.insert(thread, image.clone());
        image
    }

    /// If functions are being listed, sets all breakpoints again when the recovery phase ends, to
    /// find the functions that also run later.
    fn update_recovery_phase(&mut self, state: &SupervisorState) {
        if self.is_recovering && self.phase(state) == RunPhase::Work {
            self.is_recovering = false;
            state.list_functions_again();
        }
    }

    /// Records the start of a command as a crash point that was reached. Returns `true` if the
    /// thread must be suspended there.
    fn should_suspend_at_command_start(&self, state: &mut SupervisorState, thread: Tid) -> bool {
        let Some(name) = self.command.as_ref().filter(|_| state.has_crash_points) else {
            return false;
        };
        let phase = self.phase(state);
        state.seen_points.record_point(CrashPoint::Command(name.clone()), phase);
        let is_reached = |point: &CrashPoint| match point {
            CrashPoint::Command(pattern) => matches_pattern(pattern, name),
            _ => false,
        };
        self.trigger_crash_point(state, thread, self.uncounted(), is_reached, Vec::new)
    }

    /// Returns an occurrence that does not count as a disk call.
    fn uncounted(&self) -> Occurrence {
        Occurrence { first: self.first, is_counted: false }
    }

    /// Handles a breakpoint. Returns `false` if the thread has stopped for another reason.
    fn on_breakpoint(&mut self, state: &mut SupervisorState, thread: Tid) -> bool {
        let (Some(image), Some(mut registers)) =
            (self.image_of_thread(state, thread), Registers::of(thread))
        else {
            return false;
        };
        let Some(function) = image.consume_hit_breakpoint(thread, &mut registers) else {
            return false;
        };
        let phase = self.phase(state);
        state.seen_points.record_point(CrashPoint::Function(function.name.clone()), phase);
        let is_reached = |point: &CrashPoint| matches!(point, CrashPoint::Function(name) if function.is_named(name));
        if self.trigger_crash_point(state, thread, self.uncounted(), is_reached, || {
            function_names(&image.stack(&registers))
        }) {
            self.held.insert(thread, None);
        } else {
            ptrace::resume(thread, ResumeMode::Run(0));
        }
        // Remove the breakpoint from the other processes too. Otherwise each process that a server
        // forks would stop at every function again.
        let is_armed = state.armed.anchors().any(is_reached);
        let others = state.processes().filter(|it| !Arc::ptr_eq(it, &image));
        for other in others.filter(|it| !is_armed && Arc::ptr_eq(&it.symbols, &image.symbols)) {
            other.remove_breakpoint(function);
        }
        true
    }

    /// Handles the start of a system call.
    fn on_syscall(&mut self, state: &mut SupervisorState, thread: Tid) {
        let Some(registers) = Registers::of(thread) else { return };
        if let Some(name) = syscalls::async_io_call(&registers).filter(|_| !state.allows_async_io) {
            state.refused_calls.on_refusal(name, Instant::now());
            registers.fail_syscall(thread, libc::ENOSYS);
            return ptrace::resume(thread, ResumeMode::Run(0));
        }
        let is_ignored = |path: &Path| state.ignored.iter().any(|it| path.starts_with(it));
        let call = FileSyscall::of(thread, &registers, (&state.output, &state.log));
        let Some(call) = call.filter(|it| !is_ignored(&it.path)) else {
            super::own_signals::redirect(thread, registers);
            return ptrace::resume(thread, ResumeMode::Run(0));
        };
        if state.has_crash_points
            && self.should_suspend_at_syscall(state, thread, &registers, &call)
        {
            self.held.insert(thread, Some(call));
        } else {
            self.continue_syscall(state, thread, &call);
        }
    }

    /// Records a system call as a crash point that was reached. Returns `true` if the thread must
    /// be suspended there.
    fn should_suspend_at_syscall(
        &mut self,
        state: &mut SupervisorState,
        thread: Tid,
        registers: &Registers,
        call: &FileSyscall,
    ) -> bool {
        let Some(name) = call.name else { return false };
        if call.path.starts_with(syscalls::SHARED_MEMORY) && !call.path.starts_with(&state.data) {
            return false;
        }
        let image = self.image_of_thread(state, thread);
        let stack = || image.as_ref().map_or(Vec::new(), |image| image.stack(registers));
        if call.path == state.log {
            let has_triggers =
                state.armed.anchors().any(|point| matches!(point, CrashPoint::Log(_)));
            if !(has_triggers || state.lists_functions) || call.effect != FileEffect::Write {
                return false;
            }
            let text = String::from_utf8_lossy(&call.written_bytes(thread, registers)).into_owned();
            if state.lists_functions {
                let phase = self.phase(state);
                state.seen_points.record_log_lines(&text, phase);
            }
            let is_reached =
                |point: &CrashPoint| matches!(point, CrashPoint::Log(it) if text.contains(it));
            return self.trigger_crash_point(state, thread, self.uncounted(), is_reached, || {
                function_names(&stack())
            });
        }
        // A wildcard does not select a tool's files, but a schedule may name them.
        let names_tool_file = |point: &CrashPoint| match point {
            CrashPoint::Call { files, .. } => state.files.is_of_project_tool(Path::new(files)),
            _ => false,
        };
        let is_tool_file = state.files.is_of_project_tool(&call.path);
        if is_tool_file && !state.armed.anchors().any(names_tool_file) {
            return false;
        }
        // Skip `mkdir` of an existing path and `unlink` of a missing one: they fail and change
        // nothing.
        if matches!(name, "mkdir" | "unlink")
            && call.proc_path(thread).symlink_metadata().is_ok() == (name == "mkdir")
        {
            return false;
        }
        if call.makes_empty_file(thread) {
            if self.unwritten.len() >= MAX_UNWRITTEN_FILES {
                self.unwritten.clear();
            }
            self.unwritten.insert(call.path.clone());
        }
        let is_first_write = name == "write" && self.unwritten.remove(&call.path);
        let exact_name = if is_first_write { CrashPoint::FIRST_WRITE } else { name };
        let path = state.files.relative_path(&call.path).to_string_lossy();
        let path = match path.trim_end_matches(" (deleted)") {
            "" => ".",
            path => path,
        };
        let (stack, phase) = (stack(), self.phase(state));
        state.seen_points.record_disk_call(exact_name, path, &stack, phase);
        let is_reached = |point: &CrashPoint| {
            let CrashPoint::Call { call, files, within } = point else { return false };
            // A crash point's file pattern may omit leading directories.
            let is_file =
                matches_pattern(files, path) || matches_pattern(&format!("*/{files}"), path);
            let is_on_stack = |name: &String| stack.iter().any(|function| function.is_named(name));
            let is_call = [name, exact_name, CrashPoint::ANY_CALL].contains(&call.as_str())
                || call == CrashPoint::ANY_SYNC && matches!(name, "fsync" | "fdatasync" | "msync");
            is_call && is_file && within.iter().all(is_on_stack)
        };
        let occurrence = Occurrence { first: self.first, is_counted: !is_tool_file };
        self.trigger_crash_point(state, thread, occurrence, is_reached, || function_names(&stack))
    }

    /// Finds the first armed crash point that `occurrence` reaches, and notifies its schedule step.
    /// `is_reached` selects the anchors that it matches. Returns `true` if a point was found, in
    /// which case the thread must stay suspended.
    fn trigger_crash_point(
        &self,
        state: &mut SupervisorState,
        thread: Tid,
        occurrence: Occurrence,
        is_reached: impl Fn(&CrashPoint) -> bool,
        stack: impl FnOnce() -> Vec<String>,
    ) -> bool {
        let Some(hits) = state.armed.advance(occurrence, is_reached) else { return false };
        let releases = self.releases.0.clone();
        // If the receiver is gone, the `Hit` is dropped, which resumes the thread.
        let hit = Hit::new(state.node, stack(), move |error| _ = releases.send((thread, error)));
        let _ = hits.send(hit);
        true
    }

    fn resume_suspended_thread(
        &mut self,
        state: &mut SupervisorState,
        thread: Tid,
        error: Option<CallError>,
    ) {
        match (self.held.remove(&thread), error) {
            (None, _) => {}
            (Some(Some(call)), None) => self.continue_syscall(state, thread, &call),
            (Some(call), error) => {
                if let (Some(call), Some(error), Some(registers)) =
                    (call, error, Registers::of(thread))
                {
                    let errno = if error == CallError::Io { libc::EIO } else { libc::ENOSPC };
                    if let (FileEffect::Sync, Some(copy)) = (call.effect, &mut state.copy) {
                        file_changes::on_failed_sync(copy, state.device, thread, &call);
                        self.failed_syncs.extend(process_of(thread));
                    }
                    registers.fail_syscall(thread, errno);
                }
                ptrace::resume(thread, ResumeMode::Run(0));
            }
        }
    }

    /// Resumes a thread so that it makes its system call, and records the call in the power-loss
    /// model.
    fn continue_syscall(&mut self, state: &mut SupervisorState, thread: Tid, call: &FileSyscall) {
        state.record_call(call);
        let must_see_result = self.begin_syscall(state, thread, call);
        let mode = if must_see_result { ResumeMode::UntilReturn } else { ResumeMode::Run(0) };
        ptrace::resume(thread, mode);
    }

    /// Records the start of a system call in the power-loss model. Returns `true` if the model also
    /// needs the call's result.
    fn begin_syscall(
        &mut self,
        state: &mut SupervisorState,
        thread: Tid,
        call: &FileSyscall,
    ) -> bool {
        let copy = state.copy.as_mut().filter(|_| call.path != state.log);
        let pending =
            copy.and_then(|copy| file_changes::on_syscall_entry(copy, state.device, thread, call));
        if let Some(pending) = pending.as_ref().filter(|_| state.setup.is_some()) {
            state.record_setup_write(thread, call, &pending.path());
        }
        pending.map(|pending| self.pending.insert(thread, pending)).is_some()
    }
}

fn function_names(stack: &[&Function]) -> Vec<String> {
    stack.iter().map(|function| function.name.clone()).collect()
}

pub(super) fn process_of(thread: Tid) -> Option<Tid> {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("Tgid:"))?.trim().parse().ok()
}
