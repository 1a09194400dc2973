//! Delays packets by holding them in a kernel queue until this process releases them.
//!
//! An nftables rule in the sender's host sends every packet of a delayed link to an `NFQUEUE`. A
//! worker thread releases the packets in order when they are due. This needs neither netem, which
//! is often missing, nor root outside a sandbox. If the thread exits, packets pass without delay.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use nfq::{Message, Queue, Verdict};

use super::link_end::LinkEnd;
use super::packet_filter::Link;
use crate::inject::hosts::network::Network;
use crate::inject::hosts::nftables::{Table, Transaction};
use crate::inject::hosts::{CONTROL, HostsError};

const TABLE: Table = Table { family: libc::NFPROTO_IPV4, name: "delays" };
/// Interval at which the queues are polled, which bounds the extra delay.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Maximum number of queued packets per link. Further packets are dropped, as by a full buffer.
const MAX_QUEUED_PACKETS: u32 = 4096;
/// Number of bytes copied from each packet. Only its length is needed.
const COPY_BYTES: u16 = 20;

/// The delayed links of a network, and the worker thread that releases their packets.
#[derive(Debug)]
pub(super) struct PacketDelays {
    network: Network,
    worker: Option<(SyncSender<WorkerCommand>, JoinHandle<()>)>,
    /// Number of bytes delayed on each link since the delays were last healed.
    delayed_bytes: BTreeMap<Link, Arc<AtomicU64>>,
    /// Links that currently have an `NFQUEUE` rule.
    links_with_rule: BTreeSet<Link>,
}

/// A command for the worker thread.
enum WorkerCommand {
    /// Registers the queue of a link.
    Open(Link, Box<DelayQueue>),
    /// Sets the delay of a link. `None` holds packets until the delays are healed.
    SetDelay(Link, Option<Duration>),
    /// Releases all packets and stops delaying new ones.
    Release,
}

impl PacketDelays {
    pub(super) fn new(network: &Network) -> Self {
        let (delayed_bytes, links_with_rule) = (BTreeMap::new(), BTreeSet::new());
        PacketDelays { network: network.clone(), worker: None, delayed_bytes, links_with_rule }
    }

    /// Delays packets on `links` by `delay`. If `delay` is `None`, holds them until
    /// [`Self::release`] is called.
    pub(super) async fn delay_links(
        &mut self,
        links: impl Iterator<Item = Link>,
        delay: Option<Duration>,
    ) -> Result<(), HostsError> {
        for link in links {
            if !self.delayed_bytes.contains_key(&link) {
                let delayed = DelayQueue::open(&self.network, link)?;
                self.delayed_bytes.insert(link, Arc::clone(&delayed.delayed_bytes));
                self.send(WorkerCommand::Open(link, Box::new(delayed)))?;
            }
            self.send(WorkerCommand::SetDelay(link, delay))?;
            if !self.links_with_rule.contains(&link) {
                self.links_with_rule.insert(link);
                let (end, mut changes) =
                    (LinkEnd::of(&self.network, link), Transaction::new(TABLE));
                let rule = end.matching_rule(&self.network, &mut changes).queue(queue_number(link));
                changes.add_rules(end.chain, &[rule]);
                changes.commit(end.host).await?;
            }
        }
        Ok(())
    }

    /// Releases all queued packets and removes all delays.
    pub(super) async fn release(&mut self) -> Result<(), HostsError> {
        let mut result = Ok(());
        // Release the packets first, in case the rules cannot be removed.
        if self.worker.is_some() {
            result = self.send(WorkerCommand::Release);
        }
        for delayed_bytes in self.delayed_bytes.values() {
            delayed_bytes.store(0, Ordering::Relaxed);
        }
        while let Some(link) = self.links_with_rule.pop_first() {
            // The chains stay, because deleting one would drop the packets that are still queued.
            let mut changes = Transaction::new(TABLE);
            changes.flush_rules();
            result = result.and(changes.commit(LinkEnd::of(&self.network, link).host).await);
        }
        // Release again, because packets kept being queued until the rules were removed. TCP does
        // not retransmit a packet that is still queued on its own host, so the connection would
        // stall forever.
        if self.worker.is_some() {
            result = result.and(self.send(WorkerCommand::Release));
        }
        result
    }

    /// Returns the number of bytes delayed on `link` since the delays were last healed.
    pub(super) fn delayed_bytes(&self, link: Link) -> u64 {
        self.delayed_bytes
            .get(&link)
            .map_or(0, |delayed_bytes| delayed_bytes.load(Ordering::Relaxed))
    }

    fn send(&mut self, command: WorkerCommand) -> Result<(), HostsError> {
        let failed =
            |message: String| HostsError::failed("running the packet-delay thread", message);
        if self.worker.is_none() {
            // Sending waits until the worker has the command. Otherwise a new rule could queue packets
            // before the worker knows their delay, and they would pass.
            let (sender, receiver) = sync_channel(0);
            let thread =
                Builder::new().name("delay".to_owned()).spawn(move || run_delay_worker(&receiver));
            self.worker = Some((sender, thread.map_err(|error| failed(error.to_string()))?));
        }
        match &self.worker {
            Some((commands, _)) if commands.send(command).is_ok() => Ok(()),
            _ => Err(failed("the thread has exited".to_owned())),
        }
    }
}

impl Drop for PacketDelays {
    /// Stops the worker thread, which closes its queues. An open queue would keep its namespace
    /// alive.
    fn drop(&mut self) {
        if let Some((commands, thread)) = self.worker.take() {
            // The thread exits when its channel is closed.
            drop(commands);
            let _ = thread.join();
        }
    }
}

/// Returns the number of a link's queue, which is unique on the host of its [`LinkEnd`].
fn queue_number((from, to): Link) -> u16 {
    if from == CONTROL { from.0 + 256 } else { to.0 }
}

/// The kernel queue of one link, and the packets held in it.
struct DelayQueue {
    queue: Queue,
    delayed_bytes: Arc<AtomicU64>,
    /// The current delay. `None` means no delay, and `Some(None)` means that packets are held until
    /// the fault is healed.
    delay: Option<Option<Duration>>,
    /// Queued packets in arrival order, each with its delivery time, or `None` if it is held until
    /// the fault is healed.
    waiting: VecDeque<(Option<Instant>, Message)>,
}

impl DelayQueue {
    fn open(network: &Network, link: Link) -> Result<Self, HostsError> {
        let number = queue_number(link);
        let queue = Network::run_in_namespace(&LinkEnd::of(network, link).host, move || {
            let mut queue = Queue::open()?;
            queue.bind(number)?;
            queue.set_copy_range(number, COPY_BYTES)?;
            queue.set_queue_max_len(number, MAX_QUEUED_PACKETS)?;
            queue.set_nonblocking(true);
            Ok::<_, io::Error>(queue)
        })?;
        let open_error = |error: io::Error| {
            let message = format!("{error}; the kernel needs NETFILTER_NETLINK_QUEUE");
            HostsError::failed("opening a packet queue", message)
        };
        let queue = queue.map_err(open_error)?;
        Ok(DelayQueue {
            queue,
            delayed_bytes: Arc::default(),
            delay: None,
            waiting: VecDeque::new(),
        })
    }

    /// Receives new packets and releases those that are due. Errors are ignored, because the sender
    /// retransmits lost packets.
    fn poll(&mut self) {
        while let Ok(message) = self.queue.recv() {
            let now = Instant::now();
            let due = match self.delay {
                None => Some(now),
                Some(delay) => {
                    let length = message.get_original_len() as u64;
                    self.delayed_bytes.fetch_add(length, Ordering::Relaxed);
                    delay.map(|delay| now + delay)
                }
            };
            self.waiting.push_back((due, message));
        }
        let now = Instant::now();
        while self.waiting.front().is_some_and(|(due, _)| due.is_some_and(|due| due <= now)) {
            self.release_oldest();
        }
    }

    /// Releases the oldest packet.
    fn release_oldest(&mut self) {
        if let Some((_, mut message)) = self.waiting.pop_front() {
            message.set_verdict(Verdict::Accept);
            let _ = self.queue.verdict(message);
        }
    }
}

/// Runs the worker thread until its channel is closed.
fn run_delay_worker(commands: &Receiver<WorkerCommand>) {
    let mut links: BTreeMap<Link, DelayQueue> = BTreeMap::new();
    loop {
        let active =
            links.values().any(|delayed| delayed.delay.is_some() || !delayed.waiting.is_empty());
        let command = match active {
            true => commands.recv_timeout(POLL_INTERVAL),
            false => commands.recv().map_err(|_| RecvTimeoutError::Disconnected),
        };
        match command {
            Ok(WorkerCommand::Open(link, delayed)) => {
                links.insert(link, *delayed);
            }
            Ok(WorkerCommand::SetDelay(link, delay)) => {
                if let Some(delayed) = links.get_mut(&link) {
                    delayed.delay = Some(delay);
                }
            }
            Ok(WorkerCommand::Release) => {
                for delayed in links.values_mut() {
                    delayed.delay = None;
                    delayed.poll();
                    while !delayed.waiting.is_empty() {
                        delayed.release_oldest();
                    }
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        for delayed in links.values_mut() {
            delayed.poll();
        }
    }
}
