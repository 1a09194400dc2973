//! A stream like S2's, with appends that demand where the tail is, and lost answers, under turmoil.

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

/// The stream after the operation; `None` if the tail was somewhere else.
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

    /// The tail only grows, which saves trying all the times at which lost appends may have happened.
    fn is_past(&self, _: &Op, ret: &Ret) -> bool {
        ret.as_ref().is_some_and(|seen| seen.tail < self.tail)
    }
}

/// What is tested.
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

fn run(seed: u64) {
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
                // Each has a socket of its own, so that a late answer is not taken for the next one.
                let socket = UdpSocket::bind("0.0.0.0:0").await?;
                socket.send_to(&serde_json::to_vec(&op)?, ("server", 1)).await?;
                let answer = timeout(Duration::from_millis(200), socket.recv_from(&mut message));
                // If time runs out, `call` is dropped: nobody knows.
                let Ok(answer) = answer.await else { continue };
                let ret: Ret = serde_json::from_slice(&message[..answer?.0])?;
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
    (0..5).for_each(run);
}
