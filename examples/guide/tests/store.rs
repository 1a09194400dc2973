//! Tests a register under madsim, on a simulated network that loses messages.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use madsim::net::rpc::{Deserialize, Request, Serialize};
use madsim::net::{Endpoint, NetSim};
use madsim::runtime::Handle;
use rashomon_checker::{Recorder, SequentialModel};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Register(u64);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Op {
    Read,
    Write(u64),
}

impl Request for Op {
    type Response = u64;
    const ID: u64 = 1;
}

impl SequentialModel for Register {
    type Op = Op;
    type Ret = u64;

    fn step(&self, op: &Op, ret: Option<&u64>) -> Vec<Register> {
        let next = match op {
            Op::Read => self.0,
            Op::Write(value) => *value,
        };
        if ret.is_none_or(|ret| *ret == next) { vec![Register(next)] } else { vec![] }
    }

    fn is_read(op: &Op) -> bool {
        *op == Op::Read
    }
}

/// The system under test.
async fn serve(address: SocketAddr) -> io::Result<()> {
    let (endpoint, value) = (Endpoint::bind(address).await?, Arc::new(AtomicU64::new(0)));
    Arc::new(endpoint).add_rpc_handler(move |op: Op| {
        let value = value.clone();
        async move {
            if let Op::Write(new) = op {
                value.store(new, Ordering::SeqCst);
            }
            value.load(Ordering::SeqCst)
        }
    });
    std::future::pending().await
}

#[madsim::test]
async fn the_store_is_linearizable() {
    let (handle, server) = (Handle::current(), SocketAddr::from(([10, 0, 0, 1], 1)));
    NetSim::current().update_config(|net| net.packet_loss_rate = 0.1);
    handle.create_node().ip(server.ip()).build().spawn(serve(server));
    let recorder = Recorder::new().with_seed(handle.seed());
    let clients = (0..3).map(|id| {
        let client = recorder.client(id);
        let address = SocketAddr::from(([10, 0, 0, 2 + id as u8], 1));
        handle.create_node().ip(address.ip()).build().spawn(async move {
            let endpoint = Endpoint::bind(address).await.unwrap();
            for round in 0..50 {
                let op = if round % 2 == 0 { Op::Write(100 * id + round) } else { Op::Read };
                let call = client.invoke(op.clone());
                match endpoint.call_timeout(server, op, Duration::from_millis(50)).await {
                    Ok(value) => call.ok(value),
                    Err(_) => call.unknown(),
                }
            }
        })
    });
    for client in clients.collect::<Vec<_>>() {
        client.await.unwrap();
    }
    let tested = recorder.assert_linearizable(&Register(0));
    assert!(tested.unknown > 0 && tested.concurrent > 0, "{tested:?}");
}
