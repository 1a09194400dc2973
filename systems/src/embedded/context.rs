//! The state of one life of a node, from its start to its kill. The node's threads can reach it,
//! which is how [`Setup`](super::Setup) gets its handles, and how a panic finds its node.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Once, OnceLock, Weak};

use rashomon_nemesis::Node;
use tokio::sync::Notify;

/// The values that survive a node's crashes, by name.
pub(super) type Disks = Arc<Mutex<BTreeMap<String, Arc<dyn Any + Send + Sync>>>>;

thread_local! {
    static CURRENT: RefCell<Option<Arc<NodeContext>>> = const { RefCell::new(None) };
}

#[derive(Debug)]
pub(super) struct NodeContext {
    pub(super) node: Node,
    pub(super) seed: u64,
    pub(super) disks: Disks,
    /// The cluster's [`Nodes`](super::nodes::Nodes).
    pub(super) nodes: Weak<dyn Any + Send + Sync>,
    /// A description of the first panic, or of a failed restart.
    crash: OnceLock<String>,
    is_killed: AtomicBool,
    /// Notified when the node is killed.
    pub(super) killed: Notify,
}

impl NodeContext {
    pub(super) fn new(
        node: Node,
        seed: u64,
        disks: Disks,
        nodes: Weak<dyn Any + Send + Sync>,
    ) -> Arc<Self> {
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            let earlier = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                record_panic(info);
                earlier(info);
            }));
        });
        let crash = OnceLock::new();
        Arc::new(NodeContext {
            node,
            seed,
            disks,
            nodes,
            crash,
            is_killed: AtomicBool::new(false),
            killed: Notify::new(),
        })
    }

    /// Returns the node that this thread belongs to, if any.
    pub(super) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    /// Makes this thread belong to the node of `context`, or to none.
    pub(super) fn set_current(context: Option<Arc<Self>>) {
        CURRENT.set(context);
    }

    /// Ends the node's life. Its destructors can then neither send messages nor report a crash.
    pub(super) fn kill(&self) {
        self.is_killed.store(true, Ordering::Relaxed);
        self.killed.notify_waiters();
    }

    pub(super) fn is_killed(&self) -> bool {
        self.is_killed.load(Ordering::Relaxed)
    }

    /// Calls `function` on behalf of the node, and records its panic even if the user has replaced
    /// the hook.
    pub(super) fn catch_panic<T>(self: &Arc<Self>, function: impl FnOnce() -> T) -> Option<T> {
        let earlier = CURRENT.replace(Some(self.clone()));
        let result = panic::catch_unwind(AssertUnwindSafe(function));
        CURRENT.set(earlier);
        result.inspect_err(|_| self.set_crash("panicked".into())).ok()
    }

    pub(super) fn set_crash(&self, description: String) {
        if !self.is_killed() {
            let _ = self.crash.set(description);
        }
    }

    pub(super) fn crash(&self) -> Option<&str> {
        self.crash.get().map(String::as_str)
    }
}

fn record_panic(info: &PanicHookInfo<'_>) {
    let Some(context) = NodeContext::current() else { return };
    let payload = info.payload();
    let owned = payload.downcast_ref::<String>().map(String::as_str);
    let message = owned.or(payload.downcast_ref::<&str>().copied()).unwrap_or_default();
    let location = info.location().map(|place| format!(" at {place}")).unwrap_or_default();
    // A campaign's summary shows only the first line.
    let first_line = message.lines().next().unwrap_or_default();
    context.set_crash(format!("panicked{location}: {first_line}\n{message}"));
}
