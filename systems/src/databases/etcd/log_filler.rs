//! Appends thousands of entries that change nothing to etcd's Raft log.
//!
//! The JSON gateway would triple the CPU time of each entry, so this sends batches of one fixed gRPC
//! request. That needs very little of [HTTP/2](https://www.rfc-editor.org/rfc/rfc9113): no response
//! is decoded, because only a successful call has a body.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// Number of concurrent requests. etcd logs and replicates them together.
const BATCH_SIZE: usize = 250;
/// Number of requests on one connection. They fit into the initial flow control window of 64 KiB.
const REQUESTS_PER_CONNECTION: usize = 4_000;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const REQUEST_HEADERS: [(&str, &str); 6] = [
    (":method", "POST"),
    (":scheme", "http"),
    (":path", "/etcdserverpb.KV/DeleteRange"),
    (":authority", "etcd"),
    ("content-type", "application/grpc"),
    ("te", "trailers"),
];
/// An uncompressed message of three bytes, which deletes the key `\0`. No client uses that key, so
/// the deletion does not change the revision.
const REQUEST_BODY: [u8; 8] = [0, 0, 0, 0, 3, 0x0a, 1, 0];
/// Number of bytes that the server may send on one connection, beyond the initial window.
const RESPONSE_WINDOW: u32 = 1 << 30;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// Appends `count` entries through the member at `address`. The caller applies a timeout.
pub(super) async fn append_entries(address: SocketAddr, count: usize) -> io::Result<()> {
    // Each header is a literal that is neither indexed nor compressed.
    let literal = |(name, value): &(&str, &str)| {
        [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
    };
    let headers: Vec<u8> = REQUEST_HEADERS.iter().flat_map(literal).collect();
    for first in (0..count).step_by(REQUESTS_PER_CONNECTION) {
        let requests = REQUESTS_PER_CONNECTION.min(count - first);
        let streams: Vec<u32> = (1..).step_by(2).take(requests).collect();
        let mut connection = connect(address).await?;
        for batch in streams.chunks(BATCH_SIZE) {
            let mut bytes = Vec::new();
            for stream in batch {
                bytes.extend(frame(HEADERS, END_HEADERS, *stream, &headers));
                bytes.extend(frame(DATA, END_STREAM, *stream, &REQUEST_BODY));
            }
            connection.write_all(&bytes).await?;
            await_responses(&mut connection, batch.iter().copied().collect()).await?;
        }
    }
    Ok(())
}

async fn connect(address: SocketAddr) -> io::Result<BufReader<TcpStream>> {
    let mut connection =
        TcpStream::connect(address).await.map_err(|_| io::Error::other("no connection"))?;
    connection.set_nodelay(true)?;
    let settings = frame(SETTINGS, 0, 0, &[]);
    let window = frame(WINDOW_UPDATE, 0, 0, &RESPONSE_WINDOW.to_be_bytes());
    connection.write_all(&[PREFACE, &settings[..], &window[..]].concat()).await?;
    Ok(BufReader::new(connection))
}

/// Waits until each of the `pending` streams has a response body. Fails if one ends without.
async fn await_responses(
    connection: &mut BufReader<TcpStream>,
    mut pending: BTreeSet<u32>,
) -> io::Result<()> {
    while !pending.is_empty() {
        let [high, middle, low, kind] = connection.read_u32().await?.to_be_bytes();
        let flags = connection.read_u8().await?;
        let stream = connection.read_u32().await?;
        let mut payload = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
        connection.read_exact(&mut payload).await?;
        let ends_stream = kind == RST_STREAM || kind == HEADERS && flags & END_STREAM != 0;
        match kind {
            DATA => _ = pending.remove(&stream),
            SETTINGS if flags & ACK == 0 => {
                connection.write_all(&frame(SETTINGS, ACK, 0, &[])).await?;
            }
            PING if flags & ACK == 0 => {
                connection.write_all(&frame(PING, ACK, 0, &payload)).await?;
            }
            GOAWAY => return Err(io::Error::other("the member closed the connection")),
            _ if ends_stream && pending.contains(&stream) => {
                return Err(io::Error::other("the member could not commit an entry"));
            }
            _ => {}
        }
    }
    Ok(())
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}
