//! The tokio runtime of one node. Blocking or dropping it stands for pausing or killing a process.

use std::io;
use std::sync::{Arc, Mutex, mpsc};

use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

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
    /// Set while the node is paused. In real time, the only worker thread blocks until this sender
    /// is dropped.
    pause: Mutex<Option<mpsc::Sender<()>>>,
    /// Set if time is virtual.
    pub(super) turns: Option<Arc<Turns>>,
}

impl NodeRuntime {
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

    pub(super) fn tokio(&self) -> &Runtime {
        self.runtime.as_ref().expect("the runtime is only taken at shutdown")
    }

    pub(super) fn pause(&self) {
        let (pause, resumed) = mpsc::channel();
        if self.turns.is_none() {
            self.tokio().spawn(async move { resumed.recv() });
        }
        *lock(&self.pause) = Some(pause);
    }

    pub(super) fn resume(&self) {
        lock(&self.pause).take();
    }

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
