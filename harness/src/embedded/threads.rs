//! Watches the threads that a store starts itself. In a process, a panic on one would be seen and a kill
//! would end it. Here neither is so, and a run in which that matters has no verdict.

use std::backtrace::Backtrace;
use std::collections::VecDeque;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};
use std::{fs, thread};

use rashomon_nemesis::internal::os::thread_tags::ThreadTag;

use super::context::NodeContext;
use super::lock;

/// The real time in which a thread may notice that its node was dropped, and end.
const EXIT_TIME: Duration = Duration::from_secs(2);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The nodes of all runs in this process.
static NODES: Mutex<Vec<Weak<NodeContext>>> = Mutex::new(Vec::new());

/// The tags of the nodes that were killed within the last [`EXIT_TIME`], each with that moment.
static KILLS: Mutex<VecDeque<(ThreadTag, Instant)>> = Mutex::new(VecDeque::new());

/// Notes that the node with this `tag` is being killed. Its threads may then panic, as at a closed channel.
pub(super) fn note_kill(tag: ThreadTag) {
    let mut kills = lock(&KILLS);
    while kills.front().is_some_and(|(_, time)| time.elapsed() > EXIT_TIME) {
        kills.pop_front();
    }
    kills.push_back((tag, Instant::now()));
}

fn was_just_killed(tag: ThreadTag) -> bool {
    lock(&KILLS).iter().any(|(killed, time)| *killed == tag && time.elapsed() <= EXIT_TIME)
}

/// Lets [`note_panic`] find the node of `context`.
pub(super) fn watch(context: &Arc<NodeContext>) {
    let mut nodes = lock(&NODES);
    nodes.retain(|node| node.strong_count() > 0);
    nodes.push(Arc::downgrade(context));
}

/// Notes a panic on this thread, which no node's runtime owns, at each running node for which the thread
/// may work. `description` continues a sentence about the thread.
pub(super) fn note_panic(description: &str) {
    let tag = ThreadTag::of_this_thread();
    let mut nodes: Vec<_> = lock(&NODES).iter().filter_map(Weak::upgrade).collect();
    nodes.retain(|node| !node.is_killed());
    if let Some(starter) = nodes.iter().find(|node| Some(node.tag) == tag) {
        let panic = format!("a thread that {} started {description}", starter.node);
        starter.machine.thread_panic.get_or_init(|| panic);
    } else if !nodes.is_empty() && !tag.is_some_and(was_just_killed) && !is_thread_of_a_test() {
        // A pool of the whole process keeps the tag of the first node that used it.
        let panic = format!("a thread that may work for a node {description}");
        for node in nodes {
            node.machine.thread_panic.get_or_init(|| panic.clone());
        }
    }
}

/// Returns whether Rust's test harness has started this thread for a test function.
fn is_thread_of_a_test() -> bool {
    Backtrace::force_capture().to_string().contains("test::run_test")
}

/// What a node had, and must not use after it is killed.
#[derive(Debug)]
pub(super) struct Resources {
    pub(super) context: Arc<NodeContext>,
    pub(super) data: PathBuf,
    /// The address at which it could listen, in real time.
    pub(super) address: Option<SocketAddr>,
}

impl Resources {
    /// Waits until no thread of the killed node holds any of them. Blocks the calling thread.
    ///
    /// # Errors
    /// Says what is still held.
    pub(super) fn await_release(&self) -> Result<(), String> {
        let start = Instant::now();
        // A cycle of references also keeps a value, but nothing can use that.
        while let Some(held) = self.held().filter(|_| self.context.tag.may_have_other_threads()) {
            if start.elapsed() >= EXIT_TIME {
                return Err(format!(
                    "a thread of {} still holds its {held} after the node was killed, which a real \
                     crash would prevent; stop and join the thread in the node's `Drop`, and leak no reference",
                    self.context.node
                ));
            }
            thread::sleep(EXIT_POLL_INTERVAL);
        }
        Ok(())
    }

    /// Names one that is in use.
    fn held(&self) -> Option<String> {
        let disks = lock(&self.context.machine.disks);
        if let Some((name, _)) = disks.iter().find(|(_, value)| Arc::strong_count(value) > 1) {
            return Some(format!("`disk(\"{name}\")`"));
        }
        if self.address.is_some_and(|address| TcpListener::bind(address).is_err()) {
            return Some("port".into());
        }
        let data = self.data.canonicalize().ok()?;
        let descriptors = fs::read_dir("/proc/self/fd").ok()?.flatten();
        let mut files = descriptors.filter_map(|entry| fs::read_link(entry.path()).ok());
        files.find_map(|file| Some(format!("file `{}`", file.strip_prefix(&data).ok()?.display())))
    }
}
