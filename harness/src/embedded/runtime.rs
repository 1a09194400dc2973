//! The tokio runtime of one node. Blocking or dropping it stands for pausing or killing a process.

use std::io;
use std::sync::{Arc, Mutex, mpsc};

use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use super::context::NodeContext;
use super::lock;
use super::turn::Turns;
use super::virtual_time::paused_runtime;

pub(super) type Message = Box<dyn FnOnce() + Send>;

#[derive(Debug)]
pub(super) struct NodeRuntime {
    /// Taken only when this is dropped.
    runtime: Option<Runtime>,
    pub(super) context: Arc<NodeContext>,
    /// The messages that have arrived. One task receives them, because tasks start in no fixed order.
    pub(super) inbox: UnboundedSender<Message>,
    /// Set while the node is paused.
    pause: Mutex<Option<Pause>>,
    /// Set if time is virtual.
    pub(super) turns: Option<Arc<Turns>>,
}

/// A pause in progress. In real time, the only worker thread blocks until this is dropped.
#[derive(Debug)]
struct Pause {
    _resume: mpsc::Sender<()>,
    is_blocked: watch::Receiver<bool>,
}

impl NodeRuntime {
    #[inline]
    pub(super) fn new(context: Arc<NodeContext>, is_virtual: bool) -> io::Result<Self> {
        let mut builder =
            if is_virtual { paused_runtime(context.seed) } else { Builder::new_multi_thread() };
        let turns = is_virtual.then(|| Turns::of(&mut builder, &context));
        if !is_virtual {
            let owner = context.clone();
            builder.worker_threads(1).enable_all().on_thread_start(move || owner.own_thread());
        }
        // Tokio's clock starts at the standard one, so both agree.
        let entered = context.enter();
        let runtime = builder.build()?;
        drop(entered);
        let (inbox, mut messages) = unbounded_channel::<Message>();
        runtime.spawn(async move {
            while let Some(receive) = messages.recv().await {
                receive();
            }
        });
        Ok(NodeRuntime { runtime: Some(runtime), context, inbox, pause: Mutex::new(None), turns })
    }

    #[inline]
    pub(super) fn tokio(&self) -> &Runtime {
        self.runtime.as_ref().expect("the runtime is only taken at shutdown")
    }

    /// Pauses the node, unless it is paused already. In real time, its worker thread may first run other
    /// tasks, and the result becomes `true` once that thread is blocked. Returns `None` in virtual time.
    pub(super) fn pause(&self) -> Option<watch::Receiver<bool>> {
        let is_real = self.turns.is_none();
        let mut pause = lock(&self.pause);
        let pause = pause.get_or_insert_with(|| {
            let (resume, resumed) = mpsc::channel();
            let (blocked, is_blocked) = watch::channel(false);
            if is_real {
                self.tokio().spawn(async move {
                    blocked.send_replace(true);
                    resumed.recv()
                });
            }
            Pause { _resume: resume, is_blocked }
        });
        is_real.then(|| pause.is_blocked.clone())
    }

    pub(super) fn resume(&self) {
        lock(&self.pause).take();
    }

    #[inline]
    pub(super) fn is_paused(&self) -> bool {
        lock(&self.pause).is_some()
    }

    /// Drops all tasks, and blocks until their ports and files are released.
    pub(super) fn shut_down(mut self) {
        self.context.kill();
        self.resume();
        drop(self.runtime.take());
    }
}

/// Waits for no task, and so is allowed within another runtime.
impl Drop for NodeRuntime {
    fn drop(&mut self) {
        self.context.kill();
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
        // A system call that is in progress completes, and must do so before the node starts again.
        self.turns.iter().for_each(|turns| turns.finish_blocking_work());
    }
}
