//! Measures the overhead of a live run: `cargo bench --bench pipeline`.
//!
//! The system under test is an in-process stub that responds immediately, so only the harness is
//! measured: generating operations, dispatching them to clients, and recording invocations and
//! completions in the history. Prints the throughput, the latency that the harness adds, and the
//! time to check the run.

use std::collections::BTreeSet;
use std::error::Error;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant, SystemTime};

use clap::Parser;
use rashomon_checker::internal::history::read::{ReadOptions, load_file};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::judge::check::judge;
use rashomon_harness::internal::run::live::run_to_end;
use rashomon_harness::operation::{Answer, Operation, Outcome};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{
    Applied, BoxFuture, Client, Cluster, Profile, System, SystemError, Unsettled, Unsuitable,
};
use rashomon_nemesis::{Action, FaultKinds, Node};

/// Measures the harness against a stub system
#[derive(Parser)]
struct Arguments {
    /// Duration of each run, in seconds.
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
    /// Client counts to measure.
    #[arg(long, value_delimiter = ',', default_value = "1,10,100")]
    clients: Vec<u16>,
    /// Passed by `cargo bench`. Without it (`cargo test --benches`), only a short smoke test runs.
    #[arg(long, hide = true)]
    bench: bool,
}

/// A stub system that completes every operation immediately. Reads return nil, so no write is ever
/// observed.
#[derive(Clone, Copy)]
struct StubSystem;

impl System for StubSystem {
    fn name(&self) -> String {
        "idle".into()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=1, 1)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(Profile {
            name: self.name(),
            functions: &["read", "write", "cas"],
            faults: FaultKinds::default(),
            guarantees: Guarantees::linearizable(),
            has_leader: false,
            changes_members: false,
            hands_over: false,
            retries_safe: false,
            survives_disk_loss: true,
            trusts_clocks: false,
        })
    }

    fn start<'a>(
        &'a self,
        _plan: &'a Plan,
        _directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async { Ok(Box::new(StubSystem) as Box<dyn Cluster>) })
    }
}

impl Cluster for StubSystem {
    fn client(&self, _number: u16, _process: u64) -> Result<Box<dyn Client>, SystemError> {
        Ok(Box::new(StubSystem))
    }

    /// Ignores the fault action, because this benchmark injects no faults.
    fn apply<'a>(
        &'a mut self,
        _action: &'a Action,
        _fault: Option<u64>,
        _ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async { Ok(Applied::default()) })
    }

    fn took_effect(&self, _faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        Box::pin(async { Vec::new() })
    }

    fn settled<'a>(&'a self, _nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        Box::pin(async { Ok(()) })
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

impl Client for StubSystem {
    fn home(&self) -> Node {
        Node(1)
    }

    fn renew(&mut self, _process: u64) {}

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        let outcome = Outcome::Ok(operation.value.clone());
        Box::pin(async { Answer { outcome, node: Node(1) } })
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = Arguments::parse();
    if !arguments.bench {
        (arguments.seconds, arguments.clients) = (0.1, vec![2]);
    }
    println!("| clients | operations/s | added latency, median | 99 % | check time / run time |");
    println!("|---:|---:|---:|---:|---:|");
    for clients in arguments.clients {
        let time = Duration::from_secs_f64(arguments.seconds);
        // Set the target rate higher than the harness can reach, so that clients are never
        // throttled.
        let plan = Plan {
            concurrency: clients,
            rate: 1e6,
            ..Plan::new(StubSystem.profile(1)?, 1, 7, time)
        };
        let temporary = tempfile::tempdir()?;
        let directory = RunDir::create(temporary.path(), "idle", SystemTime::now())?;
        let recovery = run_to_end(&StubSystem, &plan, &directory).await?;
        let history = load_file(&directory.history(), ReadOptions::default())?.history;
        let mut latencies: Vec<u64> = history
            .operations()
            .filter_map(|operation| Some(operation.return_time()? - operation.call_time()?))
            .collect();
        latencies.sort_unstable();
        let percentile = |fraction: f64| {
            latencies[((latencies.len() - 1) as f64 * fraction) as usize] as f64 / 1e3
        };
        let started = Instant::now();
        judge(&plan, &directory, recovery, None)?;
        println!(
            "| {clients} | {:.0} | {:.1} µs | {:.1} µs | {:.2} |",
            latencies.len() as f64 / arguments.seconds,
            percentile(0.5),
            percentile(0.99),
            started.elapsed().as_secs_f64() / arguments.seconds,
        );
    }
    Ok(())
}
