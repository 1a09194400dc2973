//! The TCP proxy of one link, which accepts the sending node's connections and forwards their bytes
//! subject to the link's faults.
//!
//! Each link has one task that accepts connections, and each connection has one task that forwards
//! both directions.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::fault_state::{
    FaultWatcher, Impairments, LinkMode, LinkState, WriteAttempt, add_to_counter,
};
use crate::language::fault::node_fault::Percent;
use crate::os::shortage::Shortage;

/// Maximum number of bytes read and forwarded at a time, per direction and connection.
const CHUNK_SIZE: usize = 16 * 1024;

/// Delay before retrying `accept` after an error, such as running out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);

/// A rate-limited link sends data in chunks that each take this long, with at least one byte per
/// chunk.
const PACING_INTERVAL: Duration = Duration::from_millis(20);

/// The range of the random factor by which a slow link varies its delay.
pub(super) const DELAY_FACTORS: std::ops::Range<f64> = 0.5..1.5;

/// Initial retransmission timeout, doubled after each loss. This is the minimum in Linux
/// (`TCP_RTO_MIN`; RFC 6298, section 5.5).
const RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(200);

/// Number of retransmissions after which the connection is reset. Real TCP stacks try for longer,
/// but test runs are short.
const MAX_RETRANSMISSIONS: u32 = 4;

/// The ways in which a connection can end without an error.
#[derive(Debug)]
enum ConnectionEnd {
    /// Both sides closed the connection normally.
    Closed,
    /// [`LinkFault::HalfOpen`](crate::language::fault::link_fault::LinkFault::HalfOpen) made the connection half-open.
    HalfOpen(LinkState),
}

/// State shared by all connections of a link.
#[derive(Clone, Debug)]
pub(super) struct Relay {
    faults: FaultWatcher,
    upstream: watch::Receiver<Option<SocketAddr>>,
    /// The address from which the receiver sees connections come, if that matters.
    source: Option<Ipv4Addr>,
    /// The faults of the reverse link, if replies obey those.
    replies: Option<FaultWatcher>,
}

impl Relay {
    pub(super) fn new(faults: FaultWatcher, upstream: watch::Receiver<Option<SocketAddr>>) -> Self {
        Relay { faults, upstream, source: None, replies: None }
    }

    /// Makes the relay behave like a network between two hosts, of which the sender's has the
    /// address `source`.
    #[cfg(target_os = "linux")]
    pub(super) fn between_hosts(self, source: Ipv4Addr, replies: FaultWatcher) -> Self {
        Relay { source: Some(source), replies: Some(replies), ..self }
    }

    /// Accepts connections until the link is closed, then closes the listener and all connections.
    pub(super) async fn serve(mut self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        let relay = self.clone();
        loop {
            tokio::select! {
                () = self.faults.wait_until_closed() => break,
                Some(_) = connections.join_next() => {}
                accepted = listener.accept() => match accepted {
                    Ok((sender, _)) => drop(connections.spawn(relay.clone().proxy_connection(sender))),
                    Err(error) => {
                        Shortage::note(&error);
                        tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    }
                },
            }
        }
        drop(listener);
        connections.shutdown().await;
    }

    /// Proxies one connection until it ends.
    async fn proxy_connection(self, mut sender: TcpStream) {
        // A connection inherits this setting if a cut begins during its handshake.
        #[cfg(target_os = "linux")]
        if self.source.is_some() {
            let _ = crate::os::socket_options::drop_packets(&sender, false);
        }
        let faults = self.faults.clone();
        let initial = faults.state();
        if initial.mode != LinkMode::Open {
            add_to_counter(&faults.shared.stopped_connections, 1);
        }
        if initial.mode == LinkMode::Cut {
            self.discard_until_healed(&mut sender, initial).await;
            return reset_on_drop(&sender);
        }
        let ended = match self.run_until_link_cut(initial.cuts, self.connect()).await {
            Ok(mut receiver) => {
                let pumps = self.run_until_half_open(
                    initial,
                    self.forward_both_ways(&mut sender, &mut receiver, initial.cuts),
                );
                let ended = self.run_until_link_cut(initial.cuts, pumps).await;
                if ended.is_err() && self.replies.is_some() {
                    // Between hosts, not even a reset passes a blocked link.
                    faults.clone().wait_until_unblocked().await;
                }
                if !matches!(ended, Ok(ConnectionEnd::Closed)) {
                    reset_on_drop(&receiver);
                }
                ended
            }
            Err(error) => Err(error),
        };
        match ended {
            Ok(ConnectionEnd::Closed) => return,
            // The receiver's end has been reset. Keep the sender's end open.
            Ok(ConnectionEnd::HalfOpen(at)) => self.discard_until_healed(&mut sender, at).await,
            Err(_) => {}
        }
        // The link was cut or the receiver's end failed, so reset the sender's end too.
        reset_on_drop(&sender);
        if faults.state().cuts != initial.cuts {
            add_to_counter(&faults.shared.severed, 1);
            add_to_counter(&faults.shared.stopped_bytes, discard_pending_bytes(&sender));
        }
    }

    /// Runs `work` until it completes or a fault makes the link's connections half-open.
    async fn run_until_half_open(
        &self,
        initial: LinkState,
        work: impl Future<Output = io::Result<()>>,
    ) -> io::Result<ConnectionEnd> {
        let mut faults = self.faults.clone();
        tokio::select! {
            () = faults.wait_for_half_open(initial) => Ok(ConnectionEnd::HalfOpen(faults.state())),
            done = work => done.map(|()| ConnectionEnd::Closed),
        }
    }

    /// Runs `work` until it completes or a partition cuts the link. `cuts` is the number of times
    /// the link had been cut when the connection was opened.
    async fn run_until_link_cut<T>(
        &self,
        cuts: u64,
        work: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        let mut faults = self.faults.clone();
        tokio::select! {
            // Check for a cut first, so that bytes that have already arrived count as dropped.
            biased;
            () = faults.wait_for_cut(cuts) => Err(io::ErrorKind::ConnectionAborted.into()),
            done = work => done,
        }
    }

    /// Reads and discards the sender's data until the link is healed.
    async fn discard_until_healed(&self, sender: &mut TcpStream, initial: LinkState) {
        let mut faults = self.faults.clone();
        let mut buffer = vec![0; CHUNK_SIZE];
        let discarding = async {
            while let Ok(bytes @ 1..) = sender.read(&mut buffer).await {
                add_to_counter(&self.faults.shared.stopped_bytes, bytes);
            }
        };
        tokio::select! {
            () = faults.wait_until_healed(initial) => {}
            () = discarding => {}
        }
    }

    /// Connects to the receiving node. If a `hold` fault is active, waits until it is healed.
    async fn connect(&self) -> io::Result<TcpStream> {
        let mut faults = self.faults.clone();
        faults.wait_until_unblocked().await.ok_or(io::ErrorKind::ConnectionAborted)?;
        let upstream = self.upstream.borrow().ok_or(io::ErrorKind::NotConnected)?;
        let connected = match self.source {
            Some(source) => connect_from(source, upstream).await,
            None => TcpStream::connect(upstream).await,
        };
        let receiver = connected.inspect_err(Shortage::note)?;
        add_to_counter(&faults.shared.connections, 1);
        Ok(receiver)
    }

    /// Forwards data in both directions until both are closed.
    async fn forward_both_ways(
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
        let shared = &self.faults.shared;
        let pump = |faults: &FaultWatcher, passed, stopped| Forwarder {
            faults: faults.clone(),
            cuts,
            passed,
            stopped,
        };
        let forward = pump(&self.faults, &shared.bytes, Some(&shared.stopped_bytes));
        let backward = match &self.replies {
            Some(link) => pump(link, &link.shared.bytes, Some(&link.shared.stopped_bytes)),
            None => pump(&self.faults, &shared.answered_bytes, None),
        };
        tokio::try_join!(
            forward.run(from_sender, to_receiver),
            backward.run(from_receiver, to_sender)
        )?;
        Ok(())
    }
}

/// Forwards one direction of a connection.
#[derive(Debug)]
struct Forwarder<'a> {
    faults: FaultWatcher,
    /// Number of times the link had been cut when the connection was opened.
    cuts: u64,
    passed: &'a AtomicU64,
    /// Counter of dropped or delayed bytes. Not set for replies that have no link of their own.
    stopped: Option<&'a AtomicU64>,
}

impl Forwarder<'_> {
    async fn run(mut self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_SIZE];
        loop {
            let bytes = from.read(&mut buffer).await?;
            if bytes == 0 {
                // A `hold` fault delays the end of the stream just as it delays data.
                self.faults.wait_until_unblocked().await.ok_or(io::ErrorKind::ConnectionAborted)?;
                return to.shutdown().await;
            }
            self.write(&buffer[..bytes], &to).await?;
        }
    }

    /// Writes one chunk, delaying, splitting or truncating it according to the link's faults.
    async fn write(&mut self, bytes: &[u8], to: &WriteHalf<'_>) -> io::Result<()> {
        let impairments = self.faults.state().impairments;
        let must_reset = self.stopped.is_some() && self.faults.take_pending_reset();
        let is_counted = must_reset || impairments != Impairments::default();
        if is_counted && let Some(stopped) = self.stopped {
            add_to_counter(stopped, bytes.len());
        }
        if must_reset {
            self.write_when_unblocked(&bytes[..bytes.len() / 2], is_counted, to).await?;
            add_to_counter(&self.faults.shared.severed, 1);
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        if !impairments.slow.is_zero() {
            tokio::time::sleep(impairments.slow.mul_f64(rand::random_range(DELAY_FACTORS))).await;
        }
        if let Some(chance) = impairments.lose {
            simulate_loss(chance).await?;
        }
        let Some(rate) = impairments.limit else {
            return self.write_when_unblocked(bytes, is_counted, to).await;
        };
        for chunk in bytes.chunks(rate.bytes_within(PACING_INTERVAL)) {
            tokio::time::sleep_until(self.faults.reserve_bandwidth(rate.time_of(chunk.len())))
                .await;
            self.write_when_unblocked(chunk, is_counted, to).await?;
        }
        Ok(())
    }

    /// Writes `bytes` as soon as no fault blocks the link. `is_counted` is true if the bytes are
    /// already included in the counter of dropped or delayed bytes.
    async fn write_when_unblocked(
        &mut self,
        mut bytes: &[u8],
        mut is_counted: bool,
        to: &WriteHalf<'_>,
    ) -> io::Result<()> {
        while !bytes.is_empty() {
            let write = || {
                let written = to.try_write(bytes)?;
                // Count the bytes while holding the lock on the link's fault state, so that the
                // counters cannot change after a cut.
                add_to_counter(self.passed, written);
                Ok(written)
            };
            match self.faults.try_write(self.cuts, write) {
                WriteAttempt::Written(Ok(written)) => bytes = &bytes[written..],
                WriteAttempt::Written(Err(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                    to.writable().await?;
                }
                WriteAttempt::Written(Err(error)) => return Err(error),
                closed => {
                    if let (Some(stopped), false) = (self.stopped, is_counted) {
                        add_to_counter(stopped, bytes.len());
                        is_counted = true;
                    }
                    if matches!(closed, WriteAttempt::Cut) {
                        return Err(io::ErrorKind::ConnectionAborted.into());
                    }
                    self.faults
                        .wait_until_unblocked()
                        .await
                        .ok_or(io::ErrorKind::ConnectionAborted)?;
                }
            }
        }
        Ok(())
    }
}

async fn connect_from(source: Ipv4Addr, upstream: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    #[cfg(target_os = "linux")]
    crate::os::socket_options::bind_without_port(&socket, (source, 0).into())?;
    #[cfg(not(target_os = "linux"))]
    socket.bind((source, 0).into())?;
    socket.connect(upstream).await
}

/// Simulates packet loss by waiting for as long as TCP would take to retransmit the chunk.
async fn simulate_loss(chance: Percent) -> io::Result<()> {
    for attempt in 0..MAX_RETRANSMISSIONS {
        if rand::random_range(0..Percent::WHOLE.get()) >= chance.get() {
            return Ok(());
        }
        tokio::time::sleep(RETRANSMISSION_TIMEOUT * 2_u32.pow(attempt)).await;
    }
    Err(io::ErrorKind::ConnectionReset.into())
}

/// Makes dropping `stream` send a TCP reset.
fn reset_on_drop(stream: &TcpStream) {
    // If this fails, the connection is closed normally instead.
    let _ = stream.set_zero_linger();
}

/// Discards the data that has already arrived, and returns its length.
fn discard_pending_bytes(stream: &TcpStream) -> usize {
    let mut buffer = [0; CHUNK_SIZE];
    let mut total = 0;
    while let Ok(bytes @ 1..) = stream.try_read(&mut buffer) {
        total += bytes;
    }
    total
}
