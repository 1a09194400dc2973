//! The relay of one link, which accepts the sender's connections and forwards their bytes subject
//! to the link's faults.
//!
//! Each link has one task that accepts connections, and each connection has one task that forwards
//! both directions.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::valve::{Impairments, LinkState, Mode, ValveHandle, WriteAttempt, count};
use crate::node_fault::Percent;

/// Maximum chunk size, per direction and connection.
const CHUNK_SIZE: usize = 16 * 1024;

/// Delay before retrying `accept` after an error, such as running out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);

/// A rate-limited link sends data in chunks that each take this long, with at least one byte per
/// chunk.
const PACING_INTERVAL: Duration = Duration::from_millis(20);

/// Initial retransmission timeout, doubled after each loss. This is the minimum in Linux
/// (`TCP_RTO_MIN`; RFC 6298, section 5.5).
const RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(200);

/// Number of retransmissions after which the connection is reset. Real TCP stacks try for longer,
/// but test runs are short.
const MAX_RETRANSMISSIONS: u32 = 4;

/// The ways in which a connection can end without an error.
#[derive(Debug)]
enum End {
    /// Both sides closed the connection normally.
    Closed,
    /// [`LinkFault::Strand`](crate::LinkFault::Strand) made the connection half-open.
    HalfOpen(LinkState),
}

/// State shared by all connections of a link.
#[derive(Clone, Debug)]
pub(super) struct Relay {
    valve: ValveHandle,
    upstream: watch::Receiver<Option<SocketAddr>>,
}

impl Relay {
    pub(super) fn new(valve: ValveHandle, upstream: watch::Receiver<Option<SocketAddr>>) -> Self {
        Relay { valve, upstream }
    }

    /// Accepts connections until the link's valve is dropped, then closes the listener and all
    /// connections.
    pub(super) async fn serve(mut self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        let relay = self.clone();
        loop {
            tokio::select! {
                () = self.valve.dropped() => break,
                Some(_) = connections.join_next() => {}
                accepted = listener.accept() => match accepted {
                    Ok((sender, _)) => drop(connections.spawn(relay.clone().proxy(sender))),
                    Err(_) => tokio::time::sleep(ACCEPT_RETRY_DELAY).await,
                },
            }
        }
        drop(listener);
        connections.shutdown().await;
    }

    /// Proxies one connection until it ends.
    async fn proxy(self, mut sender: TcpStream) {
        let valve = self.valve.clone();
        let initial = valve.state();
        if initial.mode != Mode::Open {
            count(&valve.shared.stopped_connections, 1);
        }
        if initial.mode == Mode::Cut {
            self.discard_until_healed(&mut sender, initial).await;
            return reset(&sender);
        }
        let ended = match self.until_cut(initial.cuts, self.connect()).await {
            Ok(mut receiver) => {
                let pumps = self
                    .until_half_open(initial, self.pump(&mut sender, &mut receiver, initial.cuts));
                let ended = self.until_cut(initial.cuts, pumps).await;
                if !matches!(ended, Ok(End::Closed)) {
                    reset(&receiver);
                }
                ended
            }
            Err(error) => Err(error),
        };
        match ended {
            Ok(End::Closed) => return,
            // The receiver's end has been reset. Keep the sender's end open.
            Ok(End::HalfOpen(at)) => self.discard_until_healed(&mut sender, at).await,
            Err(_) => {}
        }
        // The link was cut or the receiver's end failed, so reset the sender's end too.
        reset(&sender);
        if valve.state().cuts != initial.cuts {
            count(&valve.shared.severed, 1);
            count(&valve.shared.stopped_bytes, drain(&sender));
        }
    }

    /// Runs `work` until it completes or a fault makes the link's connections half-open.
    async fn until_half_open(
        &self,
        initial: LinkState,
        work: impl Future<Output = io::Result<()>>,
    ) -> io::Result<End> {
        let mut valve = self.valve.clone();
        tokio::select! {
            () = valve.made_half_open(initial) => Ok(End::HalfOpen(valve.state())),
            done = work => done.map(|()| End::Closed),
        }
    }

    /// Runs `work` until it completes or the link is cut again. `cuts` is the number of earlier
    /// cuts.
    async fn until_cut<T>(
        &self,
        cuts: u64,
        work: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        let mut valve = self.valve.clone();
        tokio::select! {
            // Check for a cut first, so that bytes that have already arrived count as dropped.
            biased;
            () = valve.cut_since(cuts) => Err(io::ErrorKind::ConnectionAborted.into()),
            done = work => done,
        }
    }

    /// Reads and discards the sender's data until the link is healed.
    async fn discard_until_healed(&self, sender: &mut TcpStream, initial: LinkState) {
        let mut valve = self.valve.clone();
        let mut buffer = vec![0; CHUNK_SIZE];
        let discarding = async {
            while let Ok(bytes @ 1..) = sender.read(&mut buffer).await {
                count(&self.valve.shared.stopped_bytes, bytes);
            }
        };
        tokio::select! {
            () = valve.healed(initial) => {}
            () = discarding => {}
        }
    }

    /// Connects to the receiver, waiting first while the link is held.
    async fn connect(&self) -> io::Result<TcpStream> {
        let mut valve = self.valve.clone();
        valve.released().await.ok_or(io::ErrorKind::ConnectionAborted)?;
        let upstream = *self.upstream.borrow();
        let receiver = TcpStream::connect(upstream.ok_or(io::ErrorKind::NotConnected)?).await?;
        count(&valve.shared.connections, 1);
        Ok(receiver)
    }

    /// Forwards data in both directions until both are closed.
    async fn pump(
        &self,
        sender: &mut TcpStream,
        receiver: &mut TcpStream,
        cuts: u64,
    ) -> io::Result<()> {
        // Disable Nagle's algorithm, because messages are small and must not be delayed.
        sender.set_nodelay(true)?;
        receiver.set_nodelay(true)?;
        let (from_sender, to_sender) = sender.split();
        let (from_receiver, to_receiver) = receiver.split();
        let shared = &self.valve.shared;
        let pump = |passed, stopped| Pump { valve: self.valve.clone(), cuts, passed, stopped };
        let forward = pump(&shared.bytes, Some(&shared.stopped_bytes));
        let backward = pump(&shared.answered_bytes, None);
        tokio::try_join!(
            forward.run(from_sender, to_receiver),
            backward.run(from_receiver, to_sender)
        )?;
        Ok(())
    }
}

/// Forwards one direction of a connection.
#[derive(Debug)]
struct Pump<'a> {
    valve: ValveHandle,
    /// The link's cut count when the connection was opened.
    cuts: u64,
    passed: &'a AtomicU64,
    /// Counter of dropped or delayed bytes. Set only for the direction from sender to receiver.
    stopped: Option<&'a AtomicU64>,
}

impl Pump<'_> {
    async fn run(mut self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_SIZE];
        loop {
            let bytes = from.read(&mut buffer).await?;
            if bytes == 0 {
                // A hold delays the end of the stream just as it delays data.
                self.valve.released().await.ok_or(io::ErrorKind::ConnectionAborted)?;
                return to.shutdown().await;
            }
            self.write(&buffer[..bytes], &to).await?;
        }
    }

    /// Writes one chunk, delaying, splitting or truncating it according to the link's faults.
    async fn write(&mut self, bytes: &[u8], to: &WriteHalf<'_>) -> io::Result<()> {
        let impairments = self.valve.state().impairments;
        let must_reset = self.stopped.is_some() && self.valve.take_pending_reset();
        let counted = must_reset || impairments != Impairments::default();
        if counted && let Some(stopped) = self.stopped {
            count(stopped, bytes.len());
        }
        if must_reset {
            self.write_when_open(&bytes[..bytes.len() / 2], counted, to).await?;
            count(&self.valve.shared.severed, 1);
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        if !impairments.slow.is_zero() {
            tokio::time::sleep(impairments.slow.mul_f64(rand::random_range(0.5..1.5))).await;
        }
        if let Some(chance) = impairments.lose {
            simulate_loss(chance).await?;
        }
        let Some(rate) = impairments.limit else {
            return self.write_when_open(bytes, counted, to).await;
        };
        for chunk in bytes.chunks(rate.bytes_within(PACING_INTERVAL)) {
            tokio::time::sleep_until(self.valve.reserve(rate.time_of(chunk.len()))).await;
            self.write_when_open(chunk, counted, to).await?;
        }
        Ok(())
    }

    /// Writes `bytes` as soon as the link is open. `counted` is true if they have already been
    /// added to `stopped`.
    async fn write_when_open(
        &mut self,
        mut bytes: &[u8],
        mut counted: bool,
        to: &WriteHalf<'_>,
    ) -> io::Result<()> {
        while !bytes.is_empty() {
            let write = || {
                let written = to.try_write(bytes)?;
                // Count while holding the valve's lock, so that the counters cannot change after a
                // cut.
                count(self.passed, written);
                Ok(written)
            };
            match self.valve.try_write(self.cuts, write) {
                WriteAttempt::Written(Ok(written)) => bytes = &bytes[written..],
                WriteAttempt::Written(Err(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                    to.writable().await?;
                }
                WriteAttempt::Written(Err(error)) => return Err(error),
                closed => {
                    if let (Some(stopped), false) = (self.stopped, counted) {
                        count(stopped, bytes.len());
                        counted = true;
                    }
                    if matches!(closed, WriteAttempt::Cut) {
                        return Err(io::ErrorKind::ConnectionAborted.into());
                    }
                    self.valve.released().await.ok_or(io::ErrorKind::ConnectionAborted)?;
                }
            }
        }
        Ok(())
    }
}

/// Simulates packet loss by waiting for as long as TCP would take to retransmit the chunk.
async fn simulate_loss(chance: Percent) -> io::Result<()> {
    for attempt in 0..MAX_RETRANSMISSIONS {
        if rand::random_range(0..100) >= chance.get() {
            return Ok(());
        }
        tokio::time::sleep(RETRANSMISSION_TIMEOUT * 2_u32.pow(attempt)).await;
    }
    Err(io::ErrorKind::ConnectionReset.into())
}

/// Makes dropping `stream` send a TCP reset.
fn reset(stream: &TcpStream) {
    // If this fails, the connection is closed normally instead.
    let _ = stream.set_zero_linger();
}

/// Discards the data that has already arrived, and returns its length.
fn drain(stream: &TcpStream) -> usize {
    let mut buffer = [0; CHUNK_SIZE];
    let mut total = 0;
    while let Ok(bytes @ 1..) = stream.try_read(&mut buffer) {
        total += bytes;
    }
    total
}
