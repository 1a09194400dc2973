//! Passes network events to the file that records all messages, and to the console.
//!
//! The network only appends to bounded queues. Each queue has a thread that formats and writes its
//! entries, so a slow disk or terminal does not delay messages. Events that are dropped because a
//! queue is full are counted and reported.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::common::text::prefix_within;
use rashomon_harness::internal::run_files::messages::{BODY_BYTES, Event, Writer};
use rashomon_harness::run::run_dir::RunDir;

use super::{Envelope, exact_json};
use crate::maelstrom::nodes::processes::NodeIncidents;

/// Interval at which a consumer thread drains its queue of network events.
const DRAIN_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum size of the network events that are waiting to be written to the message file, in bytes.
const RECORD_QUEUE_BYTES: usize = 64 << 20;
/// Approximate size of a queued network event without its message body, in bytes.
const EVENT_OVERHEAD_BYTES: usize = 128;
/// Length to which message types are truncated, in bytes.
const MAX_TYPE_BYTES: usize = 64;

/// A network event.
#[derive(Clone, Debug)]
pub(crate) enum NetworkEvent {
    /// The start of the operation history. Maps each node's name in the history to its name in
    /// Maelstrom messages.
    Begin(BTreeMap<String, String>),
    /// A message was sent. The second field is the actual sender, if that differs from the
    /// message's `src`.
    Sent(Envelope, Option<String>),
    Received(Envelope),
    Lost(u64, &'static str),
}

/// The network events that are waiting for a queue's consumer thread.
#[derive(Debug, Default)]
pub(crate) struct EventBatch {
    pub(crate) entries: Vec<(Instant, NetworkEvent)>,
    /// Number of events after `entries` that were dropped because the queue was full.
    pub(crate) dropped: usize,
    bytes: usize,
}

/// A bounded queue of network events.
#[derive(Debug)]
pub(crate) struct EventQueue {
    batch: Mutex<EventBatch>,
    capacity: usize,
    filter: EventFilter,
    is_closed: AtomicBool,
}

/// Selects which network events a queue accepts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum EventFilter {
    All,
    Messages { sent: bool, received: bool },
}

impl EventQueue {
    fn batch(&self) -> MutexGuard<'_, EventBatch> {
        self.batch.lock()
    }

    pub(crate) fn push(&self, at: Instant, entry: &NetworkEvent) {
        let is_wanted = match (self.filter, entry) {
            (EventFilter::All, _) => true,
            (EventFilter::Messages { sent, .. }, NetworkEvent::Sent(..)) => sent,
            (EventFilter::Messages { received, .. }, NetworkEvent::Received(_)) => received,
            _ => false,
        };
        if !is_wanted {
            return;
        }
        let mut batch = self.batch();
        // `Begin` is never dropped, because it is needed to align message timestamps with the
        // operation history.
        if batch.bytes >= self.capacity && !matches!(entry, NetworkEvent::Begin(_)) {
            batch.dropped += 1;
            return;
        }
        batch.bytes += EVENT_OVERHEAD_BYTES;
        if let NetworkEvent::Sent(envelope, _) | NetworkEvent::Received(envelope) = entry {
            batch.bytes += envelope.text.len();
        }
        batch.entries.push((at, entry.clone()));
    }
}

/// The thread that drains a queue of network events. Dropping it blocks until all queued events
/// have been written.
#[derive(Debug)]
pub(crate) struct EventConsumer {
    pub(crate) queue: Arc<EventQueue>,
    thread: Option<JoinHandle<()>>,
}

impl EventConsumer {
    /// Starts a thread that periodically calls `consume` with the new entries, and a flag that
    /// marks the last call. The queue holds about `capacity` bytes.
    pub(crate) fn spawn(
        filter: EventFilter,
        capacity: usize,
        mut consume: impl FnMut(EventBatch, bool) + Send + 'static,
    ) -> io::Result<Self> {
        let queue = Arc::new(EventQueue {
            batch: Mutex::default(),
            capacity,
            filter,
            is_closed: false.into(),
        });
        let shared = queue.clone();
        let thread = thread::Builder::new().name("messages".into()).spawn(move || {
            let mut is_last = false;
            while !is_last {
                thread::park_timeout(DRAIN_INTERVAL);
                is_last = shared.is_closed.load(Ordering::Acquire);
                let batch = std::mem::take(&mut *shared.batch());
                consume(batch, is_last);
            }
        })?;
        Ok(EventConsumer { queue, thread: Some(thread) })
    }
}

impl Drop for EventConsumer {
    fn drop(&mut self) {
        self.queue.is_closed.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

/// Starts recording all messages to a file in the run directory. If some cannot be recorded, the
/// test continues with a warning.
pub(crate) fn record(directory: &RunDir, incidents: NodeIncidents) -> io::Result<EventConsumer> {
    let (mut writer, origin) = (Some(Writer::create(directory)?), Instant::now());
    EventConsumer::spawn(EventFilter::All, RECORD_QUEUE_BYTES, move |batch, _| {
        let Some(open) = &mut writer else { return };
        let overflow = (batch.dropped > 0)
            .then(|| "messages were sent faster than they could be recorded".to_owned());
        let events =
            batch.entries.into_iter().map(|(at, entry)| to_recorded_event(at - origin, entry));
        let mut events = events.chain(overflow.clone().map(|reason| Event::Gap { reason }));
        let problem = match events.try_for_each(|it| open.write(&it)).and_then(|()| open.flush()) {
            Ok(()) => open.cut_off().or(overflow),
            Err(error) => {
                writer = None;
                Some(format!("the file cannot be written: {error}"))
            }
        };
        if let Some(problem) = problem {
            incidents.record_missing_messages(problem);
        }
    })
}

fn to_recorded_event(time: Duration, entry: NetworkEvent) -> Event {
    let time_ns = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    match entry {
        NetworkEvent::Begin(nodes) => Event::Begin { time_ns, nodes },
        NetworkEvent::Sent(Envelope { id, src, dest, text }, via) => {
            let kind = exact_json::field(&text, "type").unwrap_or_default().trim_matches('"');
            let kind = prefix_within(kind, MAX_TYPE_BYTES).to_owned();
            let body = prefix_within(&text, BODY_BYTES).to_owned();
            Event::Send { time_ns, id, src, dest, via, kind, body, bytes: text.len() }
        }
        NetworkEvent::Received(Envelope { id, .. }) => Event::Recv { time_ns, id },
        NetworkEvent::Lost(id, reason) => Event::Lost { time_ns, id, reason: reason.to_owned() },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use rashomon_harness::internal::run_files::messages::{BODY_BYTES, Event};

    use super::*;

    #[test]
    fn a_blocked_consumer_drops_entries_and_does_not_block_the_network() {
        let ((release, blocked), (report, batches)) = (channel::<()>(), channel());
        let consumer =
            EventConsumer::spawn(EventFilter::All, 10 * EVENT_OVERHEAD_BYTES, move |batch, _| {
                let _ = blocked.recv();
                report.send((batch.entries.len(), batch.dropped)).unwrap();
            })
            .unwrap();
        (0..100)
            .for_each(|id| consumer.queue.push(Instant::now(), &NetworkEvent::Lost(id, "test")));
        drop((release, consumer));
        let (kept, dropped): (Vec<usize>, Vec<usize>) = batches.iter().unzip();
        let (kept, dropped): (usize, usize) = (kept.iter().sum(), dropped.iter().sum());
        assert!((10..=20).contains(&kept) && kept + dropped == 100, "{kept} and {dropped}");
    }

    #[test]
    fn a_long_body_is_truncated_at_a_character_boundary() {
        let text = format!(r#"{{"x":"a{}","type":"big"}}"#, "é".repeat(BODY_BYTES));
        let envelope = Envelope { id: 1, src: "a".into(), dest: "b".into(), text: (*text).into() };
        let Event::Send { kind, body, bytes, .. } =
            to_recorded_event(Duration::ZERO, NetworkEvent::Sent(envelope, None))
        else {
            panic!("expected a send event");
        };
        assert_eq!((&*kind, body.len(), bytes), ("big", BODY_BYTES - 1, text.len()));
    }
}
