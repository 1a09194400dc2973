//! Tests an append-only stream under turmoil, with conditional appends and lost responses. The
//! stream is modelled on the S2 stream store.

use std::time::Duration;

use rashomon_checker::{Recorder, SequentialModel};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use turmoil::net::UdpSocket;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Stream {
    tail: u64,
    hash: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Op {
    Append { record: u64, match_tail: Option<u64> },
    Read,
}

/// The stream after the operation, or `None` if `match_tail` did not match.
type Ret = Option<Stream>;

impl Stream {
    fn apply(&self, op: &Op) -> Ret {
        match op {
            Op::Read => Some(self.clone()),
            Op::Append { match_tail: Some(tail), .. } if *tail != self.tail => None,
            Op::Append { record, .. } => {
                Some(Stream { tail: self.tail + 1, hash: self.hash.rotate_left(7) ^ record })
            }
        }
    }
}

impl SequentialModel for Stream {
    type Op = Op;
    type Ret = Ret;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Vec<Stream> {
        let returned = self.apply(op);
        let is_possible = ret.is_none_or(|ret| *ret == returned);
        if is_possible { vec![returned.unwrap_or(self.clone())] } else { vec![] }
    }

    /// Returns whether `ret` shows a shorter stream than this state. A stream only grows, so the
    /// checker can abandon this branch instead of trying every position for an indeterminate
    /// append.
    fn is_past(&self, _: &Op, ret: &Ret) -> bool {
        ret.as_ref().is_some_and(|seen| seen.tail < self.tail)
    }
}

/// The system under test.
async fn serve() -> turmoil::Result {
    let (socket, mut stream) = (UdpSocket::bind("0.0.0.0:1").await?, Stream::default());
    let mut message = [0; 200];
    loop {
        let (length, client) = socket.recv_from(&mut message).await?;
        let ret = stream.apply(&serde_json::from_slice(&message[..length])?);
        stream = ret.clone().unwrap_or(stream);
        socket.send_to(&serde_json::to_vec(&ret)?, client).await?;
    }
}

fn simulate_seed(seed: u64) {
    let recorder = Recorder::new().with_seed(seed);
    let mut sim = turmoil::Builder::new();
    let sim = sim.simulation_duration(Duration::from_secs(60)).fail_rate(0.02).repair_rate(0.2);
    let mut sim = sim.rng_seed(seed).build();
    sim.host("server", serve);
    for id in 0..3 {
        let client = recorder.client(id);
        sim.client(format!("client{id}"), async move {
            let (mut tail, mut message) = (None, [0; 200]);
            for record in 100 * id..100 * id + 30 {
                let append = Op::Append { record, match_tail: tail.filter(|_| record % 2 == 0) };
                let op = if record % 3 == 0 { Op::Read } else { append };
                let call = client.invoke(op.clone());
                // Use a new socket per request, so a late response is not mistaken for the next.
                let socket = UdpSocket::bind("0.0.0.0:0").await?;
                socket.send_to(&serde_json::to_vec(&op)?, ("server", 1)).await?;
                let response = timeout(Duration::from_millis(200), socket.recv_from(&mut message));
                // On a timeout, dropping `call` records the operation as indeterminate.
                let Ok(response) = response.await else { continue };
                let ret: Ret = serde_json::from_slice(&message[..response?.0])?;
                tail = ret.as_ref().map(|stream| stream.tail);
                call.ok(ret);
            }
            Ok(())
        });
    }
    sim.run().unwrap();
    recorder.assert_linearizable(&Stream::default());
}

#[test]
fn appends_are_linearizable() {
    (0..5).for_each(simulate_seed);
}
