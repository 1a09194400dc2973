//! The connection behind a peer link: a one-way stream of frames with occasional acknowledgements.
//!
//! The connection starts as an HTTP request to the client port, with the first frame as its body,
//! and is then upgraded (RFC 9110, section 7.8). After that, a frame is a four-byte length followed
//! by the content. The highest bit of the length requests a one-byte acknowledgement, which shows
//! the sender that the connection still works. Most frames thus cost one write and one read; an
//! HTTP request per frame would cost several times as much.

use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::header::{CONNECTION, UPGRADE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use reqwest::Upgraded;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};

use super::event_loop::EventLoopCall;
use super::server::{ApiState, ErrorResponse, TO_HEADER};
use crate::replica::NodeId;

/// URL path for peer connections.
pub(super) const PEER_PATH: &str = "/peer";

/// Protocol name in the `Upgrade` header.
const UPGRADE_PROTOCOL: &str = "rashomon-peer";

/// The header with the sending node's id.
const FROM_HEADER: &str = "rashomon-from";

/// Maximum frame size: enough for a one-megabyte batch of messages plus the largest single message.
const FRAME_BYTES_MAX: usize = 16 << 20;

/// Size of a frame's length prefix, in bytes.
const LENGTH_PREFIX_BYTES: usize = size_of::<u32>();

/// Bit in a frame's length prefix that asks the receiver to acknowledge the frame.
const ACK_REQUEST_BIT: u32 = 1 << 31;

/// Minimum time between two acknowledgement requests.
const ACK_INTERVAL: Duration = Duration::from_millis(20);

/// The byte that the receiver sends to acknowledge a frame.
const ACK: u8 = b'.';

/// Returns an empty frame with room for the length prefix.
pub(super) fn empty_frame() -> Vec<u8> {
    vec![0; LENGTH_PREFIX_BYTES]
}

/// The sending end of a connection to a peer.
#[derive(Debug)]
pub(super) struct PeerStream {
    connection: Upgraded,
    /// Time at which the sender last asked for an acknowledgement, or opened the connection.
    last_ack_request: Instant,
}

impl PeerStream {
    /// Connects to the peer at the URL `base`, which must identify itself as `to`, and sends the
    /// first frame. The frame is the body of the HTTP upgrade request, so connecting does not delay
    /// it by a round trip.
    pub(super) async fn open(
        client: &reqwest::Client,
        base: &str,
        (from, to): (NodeId, &str),
        mut frame: Vec<u8>,
    ) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let request = client
            .post(format!("{}{PEER_PATH}", base.trim_end_matches('/')))
            .header(CONNECTION, UPGRADE.as_str())
            .header(UPGRADE, UPGRADE_PROTOCOL)
            .header(TO_HEADER, to)
            .header(FROM_HEADER, from.0)
            .body(frame.split_off(LENGTH_PREFIX_BYTES));
        let last_ack_request = Instant::now();
        let response = request.send().await.map_err(reqwest::Error::without_url)?;
        match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => {
                Ok(PeerStream { connection: response.upgrade().await?, last_ack_request })
            }
            status => Err(format!("{status}: {}", response.text().await?).into()),
        }
    }

    /// Sends a frame. Also waits for an acknowledgement if the last one was requested at least
    /// [`ACK_INTERVAL`] ago.
    pub(super) async fn send(&mut self, mut frame: Vec<u8>) -> io::Result<()> {
        let length = u32::try_from(frame.len() - LENGTH_PREFIX_BYTES).map_err(io::Error::other)?;
        let now = Instant::now();
        let request_ack = now >= self.last_ack_request + ACK_INTERVAL;
        let length = if request_ack { length | ACK_REQUEST_BIT } else { length };
        frame[..LENGTH_PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
        self.connection.write_all(&frame).await?;
        if !request_ack {
            return Ok(());
        }
        self.last_ack_request = now;
        match self.connection.read_u8().await? {
            ACK => Ok(()),
            other => Err(io::Error::other(format!("invalid acknowledgement byte {other}"))),
        }
    }

    /// Waits until the peer closes the connection.
    pub(super) async fn closed(&mut self) {
        // The peer sends nothing between frames, so this read returns only when the connection
        // ends.
        let _ = self.connection.read_u8().await;
    }
}

/// Accepts a peer's connection and forwards the messages on it to the node's event loop.
pub(super) async fn accept_peer(
    api: &Arc<ApiState>,
    mut request: Request,
) -> Result<Response, ErrorResponse> {
    let from = parse_sender_header(request.headers()).filter(|from| *from != api.id);
    let Some(from) = from.filter(|_| request.headers().contains_key(TO_HEADER)) else {
        return Err(ErrorResponse::bad_request(format!(
            "only other nodes of the cluster may call {PEER_PATH}"
        )));
    };
    let upgrade = hyper::upgrade::on(&mut request);
    let first = to_bytes(request.into_body(), FRAME_BYTES_MAX).await;
    let first = first.map_err(|error| ErrorResponse::bad_request(error.to_string()))?;
    let delivery = (api.decode_frame)(&first).map_err(|error| {
        ErrorResponse::bad_request(format!("cannot decode the peer's messages: {error}"))
    })?;
    api.send_to_event_loop(EventLoopCall::Messages(from, delivery)).await?;
    let api = Arc::downgrade(api);
    tokio::spawn(async move {
        // If the connection fails from here on, the peer reconnects.
        if let Ok(upgraded) = upgrade.await {
            let _ = receive_frames(&api, from, upgraded.into()).await;
        }
    });
    let headers = [(CONNECTION, UPGRADE.as_str()), (UPGRADE, UPGRADE_PROTOCOL)];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers).into_response())
}

fn parse_sender_header(headers: &HeaderMap) -> Option<NodeId> {
    headers.get(FROM_HEADER)?.to_str().ok()?.parse().ok().map(NodeId)
}

/// Reads frames and forwards their messages to the node's event loop, until the connection closes
/// or the node stops.
async fn receive_frames(api: &Weak<ApiState>, from: NodeId, stream: Upgraded) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut frame = Vec::new();
    loop {
        let prefix = stream.read_u32().await?;
        let length = (prefix & !ACK_REQUEST_BIT) as usize;
        if length > FRAME_BYTES_MAX {
            return Err(io::Error::other("a peer's frame exceeds the maximum size"));
        }
        frame.resize(length, 0);
        stream.read_exact(&mut frame).await?;
        // The reference is weak so that open connections do not keep a stopped node alive.
        let Some(api) = api.upgrade() else { return Ok(()) };
        let delivery = (api.decode_frame)(&frame).map_err(|error| {
            tracing::error!("{}: {from} sent an invalid message: {error}", api.id);
            io::Error::other(error)
        })?;
        api.send_to_event_loop(EventLoopCall::Messages(from, delivery))
            .await
            .map_err(|_| io::ErrorKind::NotConnected)?;
        if prefix & ACK_REQUEST_BIT != 0 {
            stream.write_u8(ACK).await?;
        }
    }
}
