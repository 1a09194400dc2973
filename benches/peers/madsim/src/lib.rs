//! The heartbeat benchmark in madsim. This is a separate crate because `--cfg madsim` forces a
//! rebuild of all dependencies.
#![cfg(madsim)]

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use madsim::net::Endpoint;
use madsim::runtime::Runtime;
use madsim::{Config, time};

/// Port that every node listens on.
const PORT: u16 = 7000;
/// Message tags for heartbeats and their responses.
const HEARTBEAT: u64 = 1;
const RESPONSE: u64 = 2;

/// Simulates `nodes` nodes for `duration` of virtual time, and returns the number of messages
/// delivered. The leader sends heartbeats every `heartbeat_interval`; message delays are in the
/// range `latency`.
pub fn simulate(
    duration: Duration,
    nodes: u16,
    heartbeat_interval: Duration,
    latency: Range<Duration>,
) -> Result<u64, Box<dyn Error>> {
    let delivered = Arc::new(AtomicU64::new(0));
    let mut config = Config::default();
    config.net.send_latency = latency;
    let runtime = Runtime::with_seed_and_config(1, config);
    for number in 1..=nodes {
        let node = runtime.create_node().ip(node_address(number).ip()).build();
        let delivered = delivered.clone();
        if number == 1 {
            node.spawn(run_leader(nodes, heartbeat_interval, delivered));
        } else {
            node.spawn(run_follower(number, delivered));
        }
    }
    // The timer must be created inside the runtime.
    runtime.block_on(async move { time::sleep(duration).await });
    Ok(delivered.load(Ordering::Relaxed))
}

fn node_address(node: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, node as u8], PORT))
}

async fn run_follower(node: u16, delivered: Arc<AtomicU64>) -> io::Result<()> {
    let endpoint = Endpoint::bind(node_address(node)).await?;
    let mut message = [0; 16];
    loop {
        let (size, leader) = endpoint.recv_from(HEARTBEAT, &mut message).await?;
        delivered.fetch_add(1, Ordering::Relaxed);
        endpoint.send_to(leader, RESPONSE, &message[..size]).await?;
    }
}

async fn run_leader(nodes: u16, period: Duration, delivered: Arc<AtomicU64>) -> io::Result<()> {
    let endpoint = Arc::new(Endpoint::bind(node_address(1)).await?);
    let responses = endpoint.clone();
    madsim::task::spawn(async move {
        let mut message = [0; 16];
        while responses.recv_from(RESPONSE, &mut message).await.is_ok() {
            delivered.fetch_add(1, Ordering::Relaxed);
        }
    });
    let mut ticker = time::interval(period);
    loop {
        ticker.tick().await;
        for node in 2..=nodes {
            endpoint.send_to(node_address(node), HEARTBEAT, &[0; 16]).await?;
        }
    }
}
