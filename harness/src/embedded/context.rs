//! The state of one life of a node, from its start to its kill. The node's threads can reach it,
//! which is how [`Setup`](super::Setup) gets its handles, and how a panic or a `tracing` event finds
//! its node.

use std::any::Any;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Once, OnceLock, Weak};
use std::time::Duration;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::os::thread_tags::ThreadTag;
use rashomon_nemesis::internal::os::virtual_std;
use tokio::sync::Notify;
use tracing::Dispatch;
use tracing::dispatcher::{self, DefaultGuard};

use super::applied_log::AppliedEntries;
use super::log::NodeLog;
use super::turn::TICK;
use super::{lock, threads};

/// What survives a node's crashes.
#[derive(Debug)]
pub(super) struct Machine {
    pub(super) node: Node,
    /// The values of [`Setup::disk`](super::Setup::disk), by name.
    pub(super) disks: Mutex<BTreeMap<String, Arc<dyn Any + Send + Sync>>>,
    /// The number of nodes that founded the cluster.
    pub(super) initial_size: u16,
    /// The addresses of the node's proxies.
    pub(super) peers: Mutex<BTreeMap<Node, SocketAddr>>,
    pub(super) log: Arc<NodeLog>,
    /// The entries that all nodes of the cluster have applied.
    pub(super) applied: Arc<AppliedEntries>,
    /// Whether the node has panicked in any of its lives.
    has_panicked: AtomicBool,
    /// Describes the first panic on a thread that may have worked for the node.
    pub(super) thread_panic: OnceLock<String>,
    /// Passes events to `log`.
    dispatch: Dispatch,
}

impl Machine {
    pub(super) fn new(
        node: Node,
        initial_size: u16,
        log: NodeLog,
        applied: Arc<AppliedEntries>,
    ) -> Self {
        let log = Arc::new(log);
        Machine {
            node,
            disks: Mutex::default(),
            initial_size,
            peers: Mutex::default(),
            applied,
            has_panicked: AtomicBool::new(false),
            thread_panic: OnceLock::new(),
            dispatch: Dispatch::new(log.clone()),
            log,
        }
    }

    /// Returns the value called `name` on the node's disk, which starts as the default.
    #[track_caller]
    pub(super) fn disk<T: Default + Send + Sync + 'static>(&self, name: &str) -> Arc<T> {
        let new = || Arc::new(T::default()) as _;
        let value = lock(&self.disks).entry(name.to_owned()).or_insert_with(new).clone();
        value.downcast().expect("each name on a node's disk has one type")
    }
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<NodeContext>>> = const { RefCell::new(None) };
    /// Keeps a thread that a node's runtime has started within that node.
    static OWNER: Cell<Option<Entered>> = const { Cell::new(None) };
}

/// The thread belongs to a node until this is dropped.
pub(super) struct Entered {
    earlier: Option<Arc<NodeContext>>,
    earlier_time: Option<Duration>,
    _subscriber: DefaultGuard,
}

impl Drop for Entered {
    #[inline]
    fn drop(&mut self) {
        virtual_std::set_time(self.earlier_time);
        // The thread may be ending.
        let _ = CURRENT.try_with(|current| current.replace(self.earlier.take()));
    }
}

#[derive(Debug)]
pub(super) struct NodeContext {
    pub(super) node: Node,
    pub(super) seed: u64,
    /// The tag of the node's threads, and of those that it starts.
    pub(super) tag: ThreadTag,
    pub(super) machine: Arc<Machine>,
    /// The cluster's [`Nodes`](super::nodes::Nodes).
    pub(super) nodes: Weak<dyn Any + Send + Sync>,
    /// The tick that the node's clock has reached, if time is virtual.
    ticks: OnceLock<AtomicU32>,
    /// The first panic, failed restart or wrong entry.
    crash: OnceLock<Finding>,
    has_panicked: AtomicBool,
    /// The position of the entry that the node has applied last.
    pub(super) applied: Mutex<Option<u64>>,
    /// The number of buffered disks that the node has opened.
    opened_disks: AtomicU64,
    is_killed: AtomicBool,
    /// Notified when the node is killed.
    pub(super) killed: Notify,
}

impl NodeContext {
    pub(super) fn new(
        machine: Arc<Machine>,
        seed: u64,
        nodes: Weak<dyn Any + Send + Sync>,
    ) -> Arc<Self> {
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            let earlier = panic::take_hook();
            panic::set_hook(Box::new(move |info| match NodeContext::current() {
                Some(context) if is_abort(info) => {
                    // Neither the log nor Cargo's capture survives this.
                    let crash = context.crash().map_or("a kill", |crash| &crash.message);
                    let _ = writeln!(io::stderr(), "{} aborts, after: {crash}", context.node);
                    earlier(info);
                }
                Some(context) => context.record_panic(info),
                None => {
                    threads::note_panic(&describe(info));
                    earlier(info);
                }
            }));
        });
        let crash = OnceLock::new();
        let context = Arc::new(NodeContext {
            node: machine.node,
            seed,
            tag: ThreadTag::unique(),
            machine,
            nodes,
            ticks: OnceLock::new(),
            crash,
            has_panicked: AtomicBool::new(false),
            applied: Mutex::default(),
            opened_disks: AtomicU64::new(0),
            is_killed: AtomicBool::new(false),
            killed: Notify::new(),
        });
        threads::watch(&context);
        context
    }

    /// Returns the node that this thread belongs to, if any.
    pub(super) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    /// Makes this thread belong to the node for a while.
    #[inline]
    pub(super) fn enter(self: &Arc<Self>) -> Entered {
        let earlier = CURRENT.replace(Some(self.clone()));
        let earlier_time = virtual_std::set_time(self.ticks().map(|ticks| TICK * ticks));
        Entered {
            earlier,
            earlier_time,
            _subscriber: dispatcher::set_default(&self.machine.dispatch),
        }
    }

    /// Makes this thread belong to the node until it ends.
    pub(super) fn own_thread(self: &Arc<Self>) {
        self.tag.apply();
        OWNER.set(Some(self.enter()));
    }

    /// Returns the seed of a buffered disk, which differs from those of the node's other generators.
    pub(super) fn next_disk_seed(&self) -> u64 {
        (!self.seed).wrapping_add(self.opened_disks.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns the tick that the node's clock has reached, if time is virtual.
    #[inline]
    pub(super) fn ticks(&self) -> Option<u32> {
        self.ticks.get().map(|ticks| ticks.load(Ordering::Relaxed))
    }

    /// Advances the node's standard clocks, for the next time that it is entered. The first call makes
    /// them virtual.
    #[inline]
    pub(super) fn advance(&self, ticks: u32) {
        self.ticks.get_or_init(AtomicU32::default).fetch_add(ticks, Ordering::Relaxed);
    }

    /// Ends the node's life. Its destructors can then neither send messages nor report a crash.
    pub(super) fn kill(&self) {
        self.is_killed.store(true, Ordering::Relaxed);
        self.killed.notify_waiters();
    }

    #[inline]
    pub(super) fn is_killed(&self) -> bool {
        self.is_killed.load(Ordering::Relaxed)
    }

    /// Calls `function` on behalf of the node, and records its panic even if the user has replaced
    /// the hook.
    pub(super) fn catch_panic<T>(self: &Arc<Self>, function: impl FnOnce() -> T) -> Option<T> {
        let _entered = self.enter();
        let result = panic::catch_unwind(AssertUnwindSafe(function));
        result.inspect_err(|_| self.note_caught_panic("panicked")).ok()
    }

    /// Records a panic that the hook has not seen, because the user has replaced it.
    pub(super) fn note_caught_panic(&self, description: &str) {
        if !self.machine.has_panicked.load(Ordering::Relaxed) {
            self.set_crash(description);
        }
    }

    /// Records that the node has crashed. `description` continues a sentence about the node.
    pub(super) fn set_crash(&self, description: &str) {
        self.set_failure(Finding::new(FindingKind::Crash, format!("{} {description}", self.node)));
    }

    pub(super) fn set_failure(&self, finding: Finding) {
        if !self.is_killed() {
            let _ = self.crash.set(finding);
        }
    }

    #[inline]
    pub(super) fn crash(&self) -> Option<&Finding> {
        self.crash.get()
    }

    /// Returns whether a panic with this `message` only follows from an earlier one. A process would have
    /// ended at that, and would not find a lock on its disk poisoned when it starts again.
    fn is_consequence(&self, message: &str) -> bool {
        self.has_panicked.load(Ordering::Relaxed)
            || self.machine.has_panicked.load(Ordering::Relaxed) && message.contains("PoisonError")
    }

    /// Logs the first panic of this life, and records the node's crash. A node that is being killed may panic.
    fn record_panic(&self, info: &PanicHookInfo<'_>) {
        let (location, message) = (location_of(info), message_of(info));
        if self.is_killed() || self.is_consequence(message) {
            return;
        }
        self.has_panicked.store(true, Ordering::Relaxed);
        self.machine.has_panicked.store(true, Ordering::Relaxed);
        let log = &self.machine.log;
        let backtrace = log.has_details().then(Backtrace::capture);
        let backtrace = backtrace.filter(|trace| trace.status() == BacktraceStatus::Captured);
        let frames = backtrace.map(|trace| trace.to_string()).unwrap_or_default();
        log.write_crash(format_args!("panicked{location}: {message}\n{frames}"));
        // A summary shows only the first line. The others identify the panic, as in a process's log.
        let report = format!("thread '{}' panicked{location}:\n{message}", self.node);
        self.set_crash(&format!("{}\n{report}", describe(info)));
    }
}

fn location_of(info: &PanicHookInfo<'_>) -> String {
    info.location().map(|place| format!(" at {place}")).unwrap_or_default()
}

/// Returns one line that continues a sentence about what has panicked.
fn describe(info: &PanicHookInfo<'_>) -> String {
    let first_line = message_of(info).lines().next().unwrap_or_default();
    format!("panicked{}: {first_line}", location_of(info))
}

fn message_of<'a>(info: &'a PanicHookInfo<'_>) -> &'a str {
    let payload = info.payload();
    let owned = payload.downcast_ref::<String>().map(String::as_str);
    owned.or(payload.downcast_ref::<&str>().copied()).unwrap_or_default()
}

/// Returns whether this is the panic with which Rust aborts the process during an earlier one.
fn is_abort(info: &PanicHookInfo<'_>) -> bool {
    ["panic in a destructor during cleanup", "panic in a function that cannot unwind"]
        .contains(&message_of(info))
}
