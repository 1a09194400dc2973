//! Relays the ports that are published on `::1` to the nodes' IPv4 addresses.
//!
//! As with Docker's proxy, a connection to a node that is down is accepted and then reset.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::published_ports::{LocalPort, MAX_BOUND_PORTS};
use crate::os::shortage::Shortage;

/// Limit on the senders of one UDP port. Beyond it, the oldest gets no more answers.
const MAX_UDP_SENDERS: usize = 64;
const MAX_DATAGRAM_BYTES: usize = 65_535;
/// Pause after a failed `accept`, which would fail again at once while descriptors are short.
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);

/// A thread that relays ports. Dropping this ends it.
#[derive(Debug)]
pub(super) struct Ipv6Relay {
    _stop: oneshot::Sender<()>,
}

impl Ipv6Relay {
    /// Starts to relay `routes`, in the network namespace of the calling thread.
    pub(super) fn start(routes: BTreeMap<LocalPort, SocketAddrV4>) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let has_ipv6 = std::net::UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
        for (local, target) in routes.into_iter().filter(|_| has_ipv6).take(MAX_BOUND_PORTS) {
            let address = (Ipv6Addr::LOCALHOST, local.number);
            if local.is_udp {
                runtime.spawn(relay_udp(runtime.block_on(UdpSocket::bind(address))?, target));
            } else {
                runtime.spawn(relay_tcp(runtime.block_on(TcpListener::bind(address))?, target));
            }
        }
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::Builder::new().name("relay".to_owned());
        thread.spawn(move || _ = runtime.block_on(stopped))?;
        Ok(Ipv6Relay { _stop: stop })
    }
}

async fn relay_tcp(listener: TcpListener, target: SocketAddrV4) {
    loop {
        let Ok((mut client, _)) = listener.accept().await.inspect_err(Shortage::note) else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        tokio::spawn(async move {
            if relay_connection(&mut client, target).await.is_err() {
                // Closing the socket then sends a reset.
                let _ = rustix::net::sockopt::set_socket_linger(&client, Some(Duration::ZERO));
            }
        });
    }
}

async fn relay_connection(client: &mut TcpStream, target: SocketAddrV4) -> io::Result<()> {
    let mut server = TcpStream::connect(target).await.inspect_err(Shortage::note)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::io::copy_bidirectional(client, &mut server).await.map(drop)
}

/// The socket that carries one sender's datagrams to the node, and the task that returns the answers.
struct UdpFlow {
    sender: SocketAddr,
    upstream: Arc<UdpSocket>,
    answers: JoinHandle<()>,
}

impl UdpFlow {
    async fn open(
        local: Arc<UdpSocket>,
        sender: SocketAddr,
        target: SocketAddrV4,
    ) -> io::Result<Self> {
        let upstream = Arc::new(UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?);
        upstream.connect(target).await?;
        let receiver = upstream.clone();
        let answers = tokio::spawn(async move {
            let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
            loop {
                if let Ok(length) = receiver.recv(&mut buffer).await {
                    let _ = local.send_to(&buffer[..length], sender).await;
                }
            }
        });
        Ok(UdpFlow { sender, upstream, answers })
    }
}

/// Relays datagrams. Any error loses one, as UDP may.
async fn relay_udp(local: UdpSocket, target: SocketAddrV4) {
    let local = Arc::new(local);
    let mut flows = VecDeque::<UdpFlow>::new();
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    loop {
        let Ok((length, sender)) = local.recv_from(&mut buffer).await else { continue };
        if flows.iter().all(|flow| flow.sender != sender) {
            flows.extend(UdpFlow::open(local.clone(), sender, target).await);
        }
        if flows.len() > MAX_UDP_SENDERS
            && let Some(oldest) = flows.pop_front()
        {
            oldest.answers.abort();
        }
        if let Some(flow) = flows.iter().find(|flow| flow.sender == sender) {
            let _ = flow.upstream.send(&buffer[..length]).await;
        }
    }
}
