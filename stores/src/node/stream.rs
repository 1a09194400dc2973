//! The connection of a link: frames go one way, and now and then comes an acknowledgement.
//!
//! It begins as an HTTP request to the port that serves clients, with the first frame in its body, and is upgraded
//! (RFC 9110, section 7.8). After that a frame is its length in four bytes and its content, and an acknowledgement is
//! one byte. It tells the sender that the connection still works, and is asked for by the highest bit of a length. So
//! most frames cost one write and one read. A request for each would cost several times as much.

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

use super::host::Call;
use super::server::{Api, Failure, TO_HEADER};
use crate::replica::NodeId;

/// The path for connections of peers.
pub(super) const PATH: &str = "/peer";

/// What such a connection speaks.
const PROTOCOL: &str = "rashomon-peer";

/// The header with the number of the node that sends.
const FROM_HEADER: &str = "rashomon-from";

/// The largest frame: a megabyte, and the largest message on top.
const FRAME_MAX: usize = 16 << 20;

/// The bytes for a frame's length.
const LENGTH: usize = size_of::<u32>();

/// The bit of a length that asks for an acknowledgement.
const ASKS: u32 = 1 << 31;

/// The least time between two frames that ask for one.
const TRUST: Duration = Duration::from_millis(20);

/// The only acknowledgement.
const TAKEN: u8 = b'.';

/// A frame to which content is appended.
pub(super) fn frame() -> Vec<u8> {
    vec![0; LENGTH]
}

/// The sending end of a link.
#[derive(Debug)]
pub(super) struct Stream {
    connection: Upgraded,
    /// When the latest frame was sent that the peer has acknowledged.
    asked: Instant,
}

impl Stream {
    /// Connects to the node with this base address, which has to be the one that `to` names, and sends a frame: on a
    /// slow link it comes no later than on an open connection.
    pub(super) async fn open(
        client: &reqwest::Client,
        base: &str,
        (from, to): (NodeId, &str),
        mut frame: Vec<u8>,
    ) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let request = client
            .post(format!("{}{PATH}", base.trim_end_matches('/')))
            .header(CONNECTION, UPGRADE.as_str())
            .header(UPGRADE, PROTOCOL)
            .header(TO_HEADER, to)
            .header(FROM_HEADER, from.0)
            .body(frame.split_off(LENGTH));
        let asked = Instant::now();
        let response = request.send().await.map_err(reqwest::Error::without_url)?;
        match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => {
                Ok(Stream { connection: response.upgrade().await?, asked })
            }
            status => Err(format!("{status}: {}", response.text().await?).into()),
        }
    }

    /// Sends a frame. Waits until the peer has it, if it has not been heard of for a while.
    pub(super) async fn send(&mut self, mut frame: Vec<u8>) -> io::Result<()> {
        let length = u32::try_from(frame.len() - LENGTH).map_err(io::Error::other)?;
        let now = Instant::now();
        let asks = now >= self.asked + TRUST;
        let length = if asks { length | ASKS } else { length };
        frame[..LENGTH].copy_from_slice(&length.to_be_bytes());
        self.connection.write_all(&frame).await?;
        if !asks {
            return Ok(());
        }
        self.asked = now;
        match self.connection.read_u8().await? {
            TAKEN => Ok(()),
            other => Err(io::Error::other(format!("{other} is no acknowledgement"))),
        }
    }

    /// Waits until the peer closes the connection.
    pub(super) async fn closed(&mut self) {
        // Between two frames the peer has nothing to say.
        let _ = self.connection.read_u8().await;
    }
}

/// Takes a connection of a peer, and hands its frames to the host.
pub(super) async fn accept(api: &Arc<Api>, mut request: Request) -> Result<Response, Failure> {
    let from = sender(request.headers()).filter(|from| *from != api.id);
    let Some(from) = from.filter(|_| request.headers().contains_key(TO_HEADER)) else {
        return Err(Failure::bad(format!("{PATH} is for other nodes of the cluster")));
    };
    let upgrade = hyper::upgrade::on(&mut request);
    let first = to_bytes(request.into_body(), FRAME_MAX).await;
    let first = first.map_err(|error| Failure::bad(error.to_string()))?;
    let delivery = (api.deliver)(&first)
        .map_err(|error| Failure::bad(format!("not messages of a peer: {error}")))?;
    api.call(Call::Messages(from, delivery)).await?;
    let api = Arc::downgrade(api);
    tokio::spawn(async move {
        // A connection that breaks now is made again by the peer.
        if let Ok(upgraded) = upgrade.await {
            let _ = receive(&api, from, upgraded.into()).await;
        }
    });
    let headers = [(CONNECTION, UPGRADE.as_str()), (UPGRADE, PROTOCOL)];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers).into_response())
}

fn sender(headers: &HeaderMap) -> Option<NodeId> {
    headers.get(FROM_HEADER)?.to_str().ok()?.parse().ok().map(NodeId)
}

/// Hands on frames until the connection or the node ends.
async fn receive(api: &Weak<Api>, from: NodeId, stream: Upgraded) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut frame = Vec::new();
    loop {
        let head = stream.read_u32().await?;
        let length = (head & !ASKS) as usize;
        if length > FRAME_MAX {
            return Err(io::Error::other("a frame is too long"));
        }
        frame.resize(length, 0);
        stream.read_exact(&mut frame).await?;
        // A node that has ended is not kept by its connections.
        let Some(api) = api.upgrade() else { return Ok(()) };
        let delivery = (api.deliver)(&frame).map_err(|error| {
            tracing::error!("{}: {from} sent what is no message: {error}", api.id);
            io::Error::other(error)
        })?;
        api.call(Call::Messages(from, delivery)).await.map_err(|_| io::ErrorKind::NotConnected)?;
        if head & ASKS != 0 {
            stream.write_u8(TAKEN).await?;
        }
    }
}
