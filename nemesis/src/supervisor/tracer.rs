//! The thread that traces a node from one start until all its processes have exited.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::calls::{Call, Effect};
use super::catalogue::{Phase, matches};
use super::image::Image;
use super::symbols::Function;
use super::sys::{self, Registers, Resume, Tid};
use super::writes::{self, Pending};
use super::{State, Supervisor};
use crate::crash_point::{CallError, CrashPoint, Hit};

/// Time after a restart during which a hit counts towards the recovery phase.
const RECOVERY: Duration = Duration::from_secs(2);
/// Interval at which the tracer checks for released threads. It must poll, because only the tracer
/// can resume a thread and a release does not wake `waitpid`.
const POLL: Duration = Duration::from_micros(100);
/// Maximum number of files tracked as unwritten. Some, such as lock files, are never written.
const UNWRITTEN_MAX: usize = 10_000;

type Release = (Tid, Option<CallError>);

pub(super) struct Tracer {
    supervisor: Supervisor,
    began: Instant,
    is_restart: bool,
    /// The image of each known thread.
    images: HashMap<Tid, Option<Rc<Image>>>,
    /// The held threads, with the call that each is about to make.
    held: HashMap<Tid, Option<Call>>,
    pending: HashMap<Tid, Pending>,
    /// The files that were created or emptied, and not written since.
    unwritten: HashSet<PathBuf>,
    releases: (mpsc::Sender<Release>, mpsc::Receiver<Release>),
    /// The phase and the [`State::generation`] for which breakpoints were last set.
    breakpoints_set_for: (Phase, u64),
}

impl Tracer {
    pub(super) fn new(supervisor: Supervisor) -> Self {
        let is_restart = supervisor.state().has_served;
        Tracer {
            supervisor,
            began: Instant::now(),
            is_restart,
            images: HashMap::new(),
            held: HashMap::new(),
            pending: HashMap::new(),
            unwritten: HashSet::new(),
            releases: mpsc::channel(),
            breakpoints_set_for: (Phase::FirstStart, 0),
        }
    }

    /// Traces until no process is left, and publishes the exit status of `first`.
    pub(super) fn run(mut self, first: Tid, exit: &watch::Sender<Option<ExitStatus>>) {
        let supervisor = self.supervisor.clone();
        while let Ok(event) = sys::wait(self.held.is_empty()) {
            if event.is_none() {
                std::thread::sleep(POLL);
            }
            let state = &mut *supervisor.state();
            while let Ok((thread, error)) = self.releases.1.try_recv() {
                self.release(state, thread, error);
            }
            let Some((thread, status)) = event else { continue };
            if libc::WIFSTOPPED(status) {
                self.update_breakpoints(state);
                self.on_stop(state, thread, libc::WSTOPSIG(status), status >> 16);
            } else {
                self.forget(state, thread);
                if thread == first {
                    exit.send_replace(Some(ExitStatus::from_raw(status)));
                }
            }
        }
        if let Some(copy) = &mut supervisor.state().copy {
            self.pending.drain().for_each(|(_, pending)| pending.abandon(copy));
            copy.killed();
        }
    }

    fn forget(&mut self, state: &mut State, thread: Tid) {
        self.images.remove(&thread);
        self.held.remove(&thread);
        if let (Some(pending), Some(copy)) = (self.pending.remove(&thread), &mut state.copy) {
            pending.abandon(copy);
        }
    }

    fn on_stop(&mut self, state: &mut State, thread: Tid, signal: i32, event: i32) {
        const RETURN: i32 = libc::SIGTRAP | 0x80;
        match (event, signal) {
            (libc::PTRACE_EVENT_SECCOMP, _) => return self.on_syscall(state, thread),
            (libc::PTRACE_EVENT_STOP, _) if signal != libc::SIGTRAP => {
                return sys::resume(thread, Resume::Listen);
            }
            // A new thread or process. Register it, so that it gets breakpoints that are set later.
            (libc::PTRACE_EVENT_STOP, _) => drop(self.image(state, thread)),
            (libc::PTRACE_EVENT_EXEC, _) => {
                self.forget(state, thread);
                if let Some(image) = self.image(state, thread) {
                    set_breakpoints(&image, state, state.lists_functions);
                }
            }
            (0, RETURN) => {
                if let (Some(pending), Some(copy)) = (self.pending.remove(&thread), &mut state.copy)
                {
                    match Registers::of(thread) {
                        Some(registers) => pending.end(copy, thread, registers.result()),
                        None => pending.abandon(copy),
                    }
                }
            }
            (0, libc::SIGTRAP) if self.on_breakpoint(state, thread) => return,
            (0, signal) => return sys::resume(thread, Resume::Run(signal)),
            _ => {}
        }
        sys::resume(thread, Resume::Run(0));
    }

    fn phase(&self, state: &State) -> Phase {
        match state.has_served {
            false => Phase::FirstStart,
            true if self.is_restart && self.began.elapsed() < RECOVERY => Phase::Recovery,
            true => Phase::Work,
        }
    }

    /// Returns the image of a thread's process, if crash points are needed and its functions are
    /// known.
    fn image(&mut self, state: &mut State, thread: Tid) -> Option<Rc<Image>> {
        if !state.has_crash_points {
            return None;
        }
        if let Some(image) = self.images.get(&thread) {
            return image.clone();
        }
        let image = match process_of(thread).filter(|process| *process != thread) {
            Some(process) => self.image(state, process),
            None => Image::open(thread).map(Rc::new),
        };
        image.iter().for_each(|image| state.note_program(&image.symbols));
        self.images.insert(thread, image.clone());
        image
    }

    /// Sets the breakpoints of newly armed functions. When the workload starts, all breakpoints are
    /// set again, to find the functions that also run after start-up.
    fn update_breakpoints(&mut self, state: &State) {
        let wanted = (self.phase(state), state.generation);
        if wanted != self.breakpoints_set_for {
            let all = state.lists_functions
                && wanted.0 == Phase::Work
                && self.breakpoints_set_for.0 != Phase::Work;
            self.distinct_images().iter().for_each(|image| set_breakpoints(image, state, all));
            self.breakpoints_set_for = wanted;
        }
    }

    /// Returns the image of each process once.
    fn distinct_images(&self) -> Vec<&Rc<Image>> {
        let mut images: Vec<&Rc<Image>> = self.images.values().flatten().collect();
        images.sort_by_key(|image| Rc::as_ptr(image));
        images.dedup_by_key(|image| Rc::as_ptr(image));
        images
    }

    /// Handles a breakpoint. Returns `false` if the thread has stopped for another reason.
    fn on_breakpoint(&mut self, state: &mut State, thread: Tid) -> bool {
        let (Some(image), Some(mut registers)) = (self.image(state, thread), Registers::of(thread))
        else {
            return false;
        };
        let Some(function) = image.take_breakpoint(thread, &mut registers) else { return false };
        let phase = self.phase(state);
        state.catalogue.count(CrashPoint::Function(function.name.clone()), phase);
        let is_reached = |point: &CrashPoint| matches!(point, CrashPoint::Function(name) if function.is_named(name));
        if self.hold(state, thread, is_reached, || names(&image.stack(&registers))) {
            self.held.insert(thread, None);
        } else {
            sys::resume(thread, Resume::Run(0));
        }
        // Remove the breakpoint from the other processes too. Otherwise each process that a server
        // forks would stop at every function again.
        let is_armed = state.armed.iter().any(|armed| is_reached(&armed.point));
        let others = self.distinct_images().into_iter().filter(|it| !Rc::ptr_eq(it, &image));
        for other in others.filter(|it| !is_armed && Arc::ptr_eq(&it.symbols, &image.symbols)) {
            other.remove(function);
        }
        true
    }

    /// Handles the start of a system call.
    fn on_syscall(&mut self, state: &mut State, thread: Tid) {
        let Some(registers) = Registers::of(thread) else { return };
        let Some(call) = Call::of(thread, &registers) else {
            return sys::resume(thread, Resume::Run(0));
        };
        if state.has_crash_points && self.check_crash_point(state, thread, &registers, &call) {
            self.held.insert(thread, Some(call));
        } else {
            self.proceed(state, thread, &call);
        }
    }

    /// Counts the crash point of a call. Returns `true` if the thread must be held there.
    fn check_crash_point(
        &mut self,
        state: &mut State,
        thread: Tid,
        registers: &Registers,
        call: &Call,
    ) -> bool {
        let Some(name) = call.name else { return false };
        let image = self.image(state, thread);
        let stack = || image.as_ref().map_or(Vec::new(), |image| image.stack(registers));
        if call.path == state.log {
            let has_triggers = state.armed.iter().any(|it| matches!(it.point, CrashPoint::Log(_)));
            if !(has_triggers || state.lists_functions) || call.effect != Effect::Write {
                return false;
            }
            let text = String::from_utf8_lossy(&call.text(thread, registers)).into_owned();
            if state.lists_functions {
                let phase = self.phase(state);
                state.catalogue.count_log(&text, phase);
            }
            let is_reached =
                |point: &CrashPoint| matches!(point, CrashPoint::Log(it) if text.contains(it));
            return self.hold(state, thread, is_reached, || names(&stack()));
        }
        // Skip `mkdir` of an existing path and `unlink` of a missing one: they fail and change
        // nothing.
        if matches!(name, "mkdir" | "unlink")
            && call.path.symlink_metadata().is_ok() == (name == "mkdir")
        {
            return false;
        }
        if call.makes_empty_file() {
            if self.unwritten.len() >= UNWRITTEN_MAX {
                self.unwritten.clear();
            }
            self.unwritten.insert(call.path.clone());
        }
        let is_first_write = name == "write" && self.unwritten.remove(&call.path);
        let exact_name = if is_first_write { CrashPoint::FIRST_WRITE } else { name };
        let path = call.path.strip_prefix(&state.data).unwrap_or(&call.path).to_string_lossy();
        let path = match path.trim_end_matches(" (deleted)") {
            "" => ".",
            path => path,
        };
        let (stack, phase) = (stack(), self.phase(state));
        state.catalogue.count_call(exact_name, path, &stack, phase);
        let is_reached = |point: &CrashPoint| {
            let CrashPoint::Call { call, files, within } = point else { return false };
            // The pattern may leave out leading directories.
            let is_file = matches(files, path) || matches(&format!("*/{files}"), path);
            let is_on_stack = |name: &String| stack.iter().any(|function| function.is_named(name));
            (call == name || call == exact_name) && is_file && within.iter().all(is_on_stack)
        };
        self.hold(state, thread, is_reached, || names(&stack))
    }

    /// Triggers the first armed point that satisfies `is_reached`. Returns whether there was one.
    fn hold(
        &self,
        state: &mut State,
        thread: Tid,
        is_reached: impl Fn(&CrashPoint) -> bool,
        stack: impl FnOnce() -> Vec<String>,
    ) -> bool {
        state.armed.retain(|armed| !armed.hits.is_closed());
        let Some(index) = state.armed.iter().position(|armed| is_reached(&armed.point)) else {
            return false;
        };
        let releases = self.releases.0.clone();
        // If the receiver is gone, the hit is dropped, which releases the thread.
        let hit = Hit::new(state.node, stack(), move |error| _ = releases.send((thread, error)));
        let _ = state.armed.remove(index).hits.send(hit);
        true
    }

    fn release(&mut self, state: &mut State, thread: Tid, error: Option<CallError>) {
        match (self.held.remove(&thread), error) {
            (None, _) => {}
            (Some(Some(call)), None) => self.proceed(state, thread, &call),
            (Some(call), error) => {
                if let (Some(_), Some(error), Some(registers)) =
                    (call, error, Registers::of(thread))
                {
                    registers.fail(
                        thread,
                        if error == CallError::Io { libc::EIO } else { libc::ENOSPC },
                    );
                }
                sys::resume(thread, Resume::Run(0));
            }
        }
    }

    /// Resumes a thread so that it makes its system call, and reports the call to the durable copy.
    fn proceed(&mut self, state: &mut State, thread: Tid, call: &Call) {
        let copy = state.copy.as_mut().filter(|_| call.path != state.log);
        match copy.and_then(|copy| writes::begin(copy, state.device, thread, call)) {
            Some(pending) => {
                self.pending.insert(thread, pending);
                sys::resume(thread, Resume::UntilReturn);
            }
            None => sys::resume(thread, Resume::Run(0)),
        }
    }
}

/// Sets breakpoints at the armed functions, and if `all` at the program's own functions too.
fn set_breakpoints(image: &Image, state: &State, all: bool) {
    if all {
        image.set_breakpoints(image.symbols.functions.iter().filter(|it| it.is_own));
    }
    for armed in &state.armed {
        if let CrashPoint::Function(name) = &armed.point {
            image.set_breakpoints(image.symbols.named(name));
        }
    }
}

fn names(stack: &[&Function]) -> Vec<String> {
    stack.iter().map(|function| function.name.clone()).collect()
}

fn process_of(thread: Tid) -> Option<Tid> {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("Tgid:"))?.trim().parse().ok()
}
