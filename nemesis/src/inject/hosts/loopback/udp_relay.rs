//! Carries the datagrams of a connected UDP socket, whose calls name no address and so cannot be seen.
//!
//! Like a NAT, a relay gives each sender a socket of its own, at which the receiver answers.

use std::collections::HashMap;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::task::JoinSet;

use super::WeakRoutes;
use crate::language::nodes::Node;

const DATAGRAM_BYTES_MAX: usize = 65_536;
/// The number of senders above which the one that has been silent longest loses its socket. A node may
/// use a new socket for every request.
const SENDERS_MAX: usize = 64;
/// The time for which a failed `recv` keeps the relay from spinning.
const ERROR_DELAY: Duration = Duration::from_millis(1);

struct Sender {
    socket: Arc<UdpSocket>,
    /// Forwards the replies, until it is dropped.
    _replies: JoinSet<()>,
    /// The number of the sender's latest datagram.
    last_used: u64,
}

/// Forwards the datagrams of `from` that arrive at `entrance` to the node that has `destination`, and the
/// replies back.
pub(super) async fn serve(
    entrance: UdpSocket,
    routes: WeakRoutes,
    from: Node,
    destination: SocketAddr,
) {
    let entrance = Arc::new(entrance);
    let mut senders: HashMap<SocketAddr, Sender> = HashMap::new();
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    for number in 0.. {
        let Ok((length, source)) = entrance.recv_from(&mut buffer).await else {
            tokio::time::sleep(ERROR_DELAY).await;
            continue;
        };
        let Some(routes) = routes.upgrade() else { return };
        let Some((to, target)) = routes.lock().udp_receiver(destination) else { continue };
        if routes.lock().drops_datagram((from, to), length as u64)
            || !routes.lock().has_udp_port(to, target)
        {
            continue;
        }
        if !senders.contains_key(&source) {
            let oldest = senders.iter().min_by_key(|(_, sender)| sender.last_used);
            if let Some((&oldest, _)) = oldest.filter(|_| senders.len() >= SENDERS_MAX) {
                let closed =
                    senders.remove(&oldest).and_then(|sender| sender.socket.local_addr().ok());
                closed.into_iter().for_each(|address| routes.lock().close_udp_port(from, address));
            }
            let socket = routes.lock().open_udp_port(from);
            let Ok(sender) =
                socket.and_then(|socket| Sender::new(socket, &entrance, source, target))
            else {
                continue;
            };
            senders.insert(source, sender);
        }
        if let Some(sender) = senders.get_mut(&source) {
            sender.last_used = number;
            let _ = sender.socket.send(&buffer[..length]).await;
        }
    }
}

impl Sender {
    /// Replies need no check for faults, because the receiver names their address.
    fn new(
        socket: std::net::UdpSocket,
        entrance: &Arc<UdpSocket>,
        source: SocketAddr,
        target: SocketAddrV4,
    ) -> io::Result<Self> {
        socket.connect(target)?;
        socket.set_nonblocking(true)?;
        let socket = Arc::new(UdpSocket::from_std(socket)?);
        let receiver = socket.clone();
        let entrance = entrance.clone();
        let mut replies = JoinSet::new();
        replies.spawn(async move {
            let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
            loop {
                match receiver.recv(&mut buffer).await {
                    Ok(length) => _ = entrance.send_to(&buffer[..length], source).await,
                    Err(_) => tokio::time::sleep(ERROR_DELAY).await,
                }
            }
        });
        Ok(Sender { socket, _replies: replies, last_used: 0 })
    }
}
