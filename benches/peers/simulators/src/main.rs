//! Compares Rashomon's simulator with turmoil and madsim, on five nodes that exchange heartbeats.
//!
//! One node sends a heartbeat to the other four every 50 ms, and they respond. Messages take 150 to
//! 450 µs. In turmoil and madsim the nodes do nothing else. In Rashomon they run the complete Raft
//! implementation, with elections, disks, an occasional client request and invariant checks at
//! every step, so Rashomon does more work per message.
//!
//! `cd benches/peers && cargo run --release -p bench-simulators`

mod in_rashomon;
mod in_turmoil;

use std::error::Error;
use std::time::Duration;

use clap::Parser;
use cpu_time::ProcessTime;

const NODES: u16 = 5;
/// Interval between heartbeats.
const HEARTBEAT: Duration = Duration::from_millis(50);
/// Range of one-way message delays.
const LATENCY: std::ops::Range<Duration> = Duration::from_micros(150)..Duration::from_micros(450);
/// Port that every node listens on.
const PORT: u16 = 7000;

/// Compare Rashomon's simulator with turmoil and madsim
#[derive(Debug, Parser)]
struct Arguments {
    /// Virtual time to simulate, in seconds
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    seconds: u64,
    /// Number of measurements per simulator; the fastest is reported
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    times: u32,
}

/// Simulates the given virtual time, and returns the number of messages delivered.
type Simulator = fn(Duration) -> Result<u64, Box<dyn Error>>;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Arguments::parse();
    let time = Duration::from_secs(arguments.seconds);
    let simulators: [(&str, Simulator); 3] = [
        ("rashomon", in_rashomon::simulate),
        ("turmoil", in_turmoil::simulate),
        ("madsim", simulate_in_madsim),
    ];
    println!("{} virtual seconds each, CPU time, best of {}\n", arguments.seconds, arguments.times);
    println!(
        "{:10} {:>10} {:>10} {:>22} {:>22} {:>18}",
        "simulator",
        "messages",
        "CPU s",
        "virtual s per second",
        "messages per second",
        "relative CPU time"
    );
    let mut baseline = None;
    for (name, simulate) in simulators {
        let (cpu_seconds, messages) = measure_simulator(simulate, time, arguments.times)?;
        let baseline = *baseline.get_or_insert(cpu_seconds);
        println!(
            "{name:10} {messages:10} {cpu_seconds:10.3} {:22.0} {:22.0} {:18.1}",
            time.as_secs_f64() / cpu_seconds,
            messages as f64 / cpu_seconds,
            cpu_seconds / baseline,
        );
    }
    println!("\nThe last column is each simulator's CPU time divided by Rashomon's.");
    Ok(())
}

fn simulate_in_madsim(time: Duration) -> Result<u64, Box<dyn Error>> {
    #[cfg(madsim)]
    return bench_madsim::simulate(time, NODES, HEARTBEAT, LATENCY);
    #[cfg(not(madsim))]
    Err(format!(
        "cannot simulate {time:?} without `--cfg madsim`; run cargo in benches/peers, which sets it"
    )
    .into())
}

/// Returns the best CPU time in seconds, and the number of messages delivered.
fn measure_simulator(
    simulate: Simulator,
    time: Duration,
    times: u32,
) -> Result<(f64, u64), Box<dyn Error>> {
    let (mut best, mut messages) = (f64::INFINITY, 0);
    for _ in 0..times {
        let started = ProcessTime::now();
        messages = simulate(time)?;
        best = best.min(started.elapsed().as_secs_f64());
    }
    Ok((best, messages))
}
