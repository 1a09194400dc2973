//! Measures the throughput and latency of the built-in stores and of real databases:
//! `cargo bench --bench stores`.
//!
//! Each cluster consists of real processes on this machine, which sync to disk and sit behind the
//! same link proxies as in a test. Clients run in a closed loop. By default, half of the operations
//! read a register and half write one. Keys are chosen at random from a small set (high contention)
//! or a large one. If the store has a leader, all clients connect to it; otherwise they are spread
//! over the nodes.
//!
//! For each store, key count and client count, the table shows throughput, latency and the cost per
//! operation: CPU time of the nodes, CPU time of the clients and proxies, messages between nodes,
//! and disk commits. The benchmark fails if more than 1 % of the operations are failed or
//! indeterminate.
//!
//! Real databases run in a sandbox with one network namespace per node, as in a test, and keep
//! their data on the same disk. They report no message or commit counts.

use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use clap::Parser;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon::internal::cli;
use rashomon_checker::history::Value;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{Client, Cluster, System};
use rashomon_nemesis::FaultPlan;
use rashomon_stores::internal::node::server::StatusBody;
use rashomon_systems::internal::builtin::cluster::address_file;
use rashomon_systems::internal::registry;
use tokio::runtime::Runtime;

/// Compares the throughput and latency of stores.
#[derive(Parser)]
struct Arguments {
    /// Stores and databases to measure, each with optional settings after a colon.
    #[arg(long, num_args = 1.., default_values = ["raft", "paxos", "eventual", "eventual:r=3,w=3", "single"])]
    stores: Vec<String>,
    /// Key counts to measure.
    #[arg(long, value_delimiter = ',', default_value = "4,1000")]
    keys: Vec<u32>,
    /// Client counts to measure.
    #[arg(long, value_delimiter = ',', default_value = "1,10,50")]
    clients: Vec<u16>,
    /// Fraction of operations that are reads, from 0 to 1.
    #[arg(long, default_value_t = 0.5)]
    reads: f64,
    /// Size of each value in bytes. By default, values are integers.
    #[arg(long)]
    bytes: Option<usize>,
    /// Number of nodes, capped at each store's maximum.
    #[arg(long, default_value_t = 5)]
    nodes: u16,
    /// Duration of each measurement in seconds. A warm-up of a fifth of that comes first.
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
    /// Passed by `cargo bench`. Without it (`cargo test --benches`), only a short smoke test runs.
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    // Built-in nodes are started by running this binary with the `node` subcommand.
    if std::env::args().nth(1).is_some_and(|first| first == "node") {
        return Ok(cli::run().into());
    }
    let mut arguments = Arguments::parse();
    if !arguments.bench {
        (arguments.seconds, arguments.clients, arguments.keys) = (0.2, vec![2], vec![4]);
    }
    let stores: Result<Vec<_>, _> =
        arguments.stores.iter().map(|name| registry::find(name)).collect();
    let stores = stores?;
    if stores.iter().any(|store| store.properties().needs_hosts())
        && let Some(exit_code) = rerun_in_sandbox()?
    {
        return Ok(exit_code);
    }
    let runtime = Runtime::new()?;
    let mut tables = String::new();
    for keys in &arguments.keys {
        writeln!(tables, "\n### {} keys\n\n{TABLE_HEADER}", format_count(f64::from(*keys)))?;
        for store in &stores {
            for clients in &arguments.clients {
                let Arguments { reads, bytes, .. } = arguments;
                let mix = OperationMix { keys: *keys, reads, bytes };
                let case = BenchmarkCase { store, mix, clients: *clients };
                eprintln!("{}, {keys} keys, {clients} clients", store.name());
                let row = case.measure(&arguments, &runtime)?;
                writeln!(tables, "{row}")?;
            }
        }
    }
    println!("{tables}");
    Ok(ExitCode::SUCCESS)
}

const TABLE_HEADER: &str = "\
| store | clients | op/s | p50 | p99 | max | nodes' CPU | clients' CPU | messages | commits |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|";

/// Returns the directory for node data. It is under `target/`, because temporary directories are
/// often in memory.
fn data_directory() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("bench")
}

/// Environment variable that is set inside the sandbox.
#[cfg(target_os = "linux")]
const SANDBOX_VARIABLE: &str = "RASHOMON_SANDBOX";

/// Re-runs the benchmark in a sandbox, where nodes can have network namespaces, and returns its
/// exit code. Returns `None` if already inside the sandbox.
#[cfg(target_os = "linux")]
fn rerun_in_sandbox() -> Result<Option<ExitCode>, Box<dyn Error>> {
    if std::env::var_os(SANDBOX_VARIABLE).is_some() {
        // Store the databases' data on disk. By default it is in memory, where fsync costs nothing.
        let data = data_directory().join("databases");
        fs::create_dir_all(&data)?;
        // Not a symbolic link, which the confinement of a node does not follow.
        fs::create_dir_all("/run/rashomon")?;
        rustix::mount::mount_bind(data, "/run/rashomon")?;
        return Ok(None);
    }
    let mut command =
        rashomon_nemesis::internal::inject::hosts::sandbox::sandbox(&std::env::current_exe()?)?;
    let status = command.args(std::env::args_os().skip(1)).env(SANDBOX_VARIABLE, "1").status()?;
    Ok(Some(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE }))
}

/// Does nothing: the sandbox and the real databases need Linux.
#[cfg(not(target_os = "linux"))]
fn rerun_in_sandbox() -> Result<Option<ExitCode>, Box<dyn Error>> {
    Ok(None)
}

/// Parameters of one measurement, which is one row of the table.
#[derive(Clone, Copy)]
struct BenchmarkCase<'a> {
    store: &'a Arc<dyn System>,
    mix: OperationMix,
    clients: u16,
}

/// The mix of operations that every client performs.
#[derive(Clone, Copy)]
struct OperationMix {
    keys: u32,
    /// Fraction of operations that are reads.
    reads: f64,
    /// Size of string values; `None` for integer values.
    bytes: Option<usize>,
}

impl OperationMix {
    /// Generates the next operation. `unique` must differ between operations.
    fn generate(self, unique: i64, rng: &mut ChaCha8Rng) -> Operation {
        let key = Value::text(format!("x{}", rng.random_range(0..self.keys)));
        match self.bytes {
            _ if rng.random_bool(self.reads) => Operation::read("read", key),
            None => Operation::new("write", key, unique),
            Some(bytes) => Operation::new("write", key, Value::text(format!("{unique:0bytes$}"))),
        }
    }
}

/// Latencies and errors observed by one or more clients.
#[derive(Default)]
struct ClientSamples {
    latencies: Vec<Duration>,
    failures: Vec<String>,
}

/// Counters summed over all nodes.
#[derive(Clone, Copy, Default)]
struct NodeCounters {
    messages: u64,
    commits: u64,
}

impl BenchmarkCase<'_> {
    /// Starts a cluster, measures it, stops it, and returns a table row.
    fn measure(self, arguments: &Arguments, runtime: &Runtime) -> Result<String, Box<dyn Error>> {
        let BenchmarkCase { store, clients, .. } = self;
        let nodes = arguments.nodes.min(*store.nodes().0.end());
        let directory = RunDir::create(&data_directory(), "stores", SystemTime::now())?;
        let before = cpu_time();
        let measured = runtime.block_on(async {
            let plan = self.plan(nodes)?;
            let cluster = store.start(&plan, &directory).await?;
            let measured = self.run_clients(&*cluster, nodes, &directory, arguments.seconds).await;
            cluster.stop().await;
            measured
        });
        fs::remove_dir_all(directory.path())?;
        let (mut samples, counters, total) = measured?;
        let ok = samples.latencies.len();
        if let Some(error) = samples.failures.first().filter(|_| samples.failures.len() * 100 > ok)
        {
            let count = samples.failures.len();
            let store = store.name();
            return Err(format!("{store}: {count} failures and {ok} successes: {error}").into());
        }
        samples.latencies.sort_unstable();
        let percentile =
            |fraction: f64| samples.latencies[((ok - 1) as f64 * fraction).ceil() as usize];
        // The nodes' CPU time is available only after they exit, so it includes the warm-up.
        let cpu = |select: fn((Duration, Duration)) -> Duration| match (before, cpu_time()) {
            (Some(before), Some(after)) => {
                format_duration((select(after) - select(before)) / total.max(1))
            }
            _ => "–".to_owned(),
        };
        let per_operation = |count: fn(NodeCounters) -> u64| match counters {
            Some(counters) => format!("{:.1}", count(counters) as f64 / f64::from(total.max(1))),
            None => "–".to_owned(),
        };
        Ok(format!(
            "| {} | {clients} | {} | {} | {} | {} | {} | {} | {} | {} |",
            store.name(),
            format_count(ok as f64 / arguments.seconds),
            format_duration(percentile(0.5)),
            format_duration(percentile(0.99)),
            format_duration(percentile(1.0)),
            cpu(|(_, nodes)| nodes),
            cpu(|(own, _)| own),
            per_operation(|counters| counters.messages),
            per_operation(|counters| counters.commits),
        ))
    }

    fn plan(self, nodes: u16) -> Result<Plan, Box<dyn Error>> {
        let profile = self.store.profile(nodes)?;
        Ok(Plan {
            concurrency: self.clients,
            faults: FaultPlan::Given(Default::default()),
            ..Plan::new(profile, nodes, 1, Duration::from_secs(1))
        })
    }

    /// Runs the clients. Returns their samples from the measured period, the increase in the nodes'
    /// counters, and the number of operations including the warm-up.
    async fn run_clients(
        self,
        cluster: &dyn Cluster,
        nodes: u16,
        directory: &RunDir,
        seconds: f64,
    ) -> Result<(ClientSamples, Option<NodeCounters>, u32), Box<dyn Error>> {
        let leader = cluster.leader().await;
        let begin = Instant::now() + Duration::from_secs_f64(seconds / 5.0);
        let end = begin + Duration::from_secs_f64(seconds);
        let before = read_counters(nodes, directory).await?;
        let mut clients = Vec::new();
        let name = self.store.name();
        for number in 0..self.clients {
            let home = leader.map_or(number, |leader| leader.node.0 - 1);
            let client = cluster.client(home, u64::from(number) + 1)?;
            clients.push(tokio::spawn(run_client(client, number, self.mix, begin, end)));
        }
        let (mut combined, mut total) = (ClientSamples::default(), 0);
        for client in clients {
            let (samples, count) = client.await?;
            combined.latencies.extend(samples.latencies);
            combined.failures.extend(samples.failures);
            total += count;
        }
        let after = read_counters(nodes, directory).await?;
        let counters = before.zip(after).map(|(before, after)| NodeCounters {
            messages: after.messages - before.messages,
            commits: after.commits - before.commits,
        });
        if combined.latencies.is_empty() {
            return Err(format!("{name}: no operation succeeded: {:?}", combined.failures).into());
        }
        Ok((combined, counters, total))
    }
}

/// Runs one client. Returns its samples from the measured period, and its number of operations
/// including the warm-up.
async fn run_client(
    mut client: Box<dyn Client>,
    number: u16,
    mix: OperationMix,
    begin: Instant,
    end: Instant,
) -> (ClientSamples, u32) {
    let mut rng = ChaCha8Rng::seed_from_u64(u64::from(number));
    let (mut samples, mut count) = (ClientSamples::default(), 0);
    loop {
        let operation = mix.generate((i64::from(number) << 32) | i64::from(count), &mut rng);
        let invoked = Instant::now();
        let answer = client.perform(&operation).await;
        let now = Instant::now();
        if now >= end {
            return (samples, count);
        }
        count += 1;
        match answer.outcome {
            _ if now < begin => {}
            Outcome::Ok(_) | Outcome::Mismatch { .. } => samples.latencies.push(now - invoked),
            Outcome::Fail(error) | Outcome::Info(error) => samples.failures.push(error),
        }
    }
}

/// Sums the counters of all nodes. Returns `None` if the store has none.
async fn read_counters(
    nodes: u16,
    directory: &RunDir,
) -> Result<Option<NodeCounters>, Box<dyn Error>> {
    let http = reqwest::Client::builder().no_proxy().build()?;
    let mut sum = NodeCounters::default();
    for node in 1..=nodes {
        let file = address_file(&directory.node(&format!("n{node}")));
        // Only the built-in stores write an address file.
        let Ok(address) = fs::read_to_string(file) else { return Ok(None) };
        let url = format!("http://{}/status", address.trim());
        let status: StatusBody = http.get(url).send().await?.json().await?;
        sum.messages += status.messages_sent;
        sum.commits += status.disk_commits;
    }
    Ok(Some(sum))
}

/// Returns the CPU time of this process and of its exited children, with a resolution of 10 ms.
/// Returns `None` if `/proc` is unavailable.
fn cpu_time() -> Option<(Duration, Duration)> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The process name may contain any character, but ends at the last parenthesis.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let sum = |user: usize| -> Option<Duration> {
        let ticks =
            fields.get(user)?.parse::<u64>().ok()? + fields.get(user + 1)?.parse::<u64>().ok()?;
        Some(Duration::from_millis(ticks * 10))
    };
    Some((sum(11)?, sum(13)?))
}

/// Rounds a non-negative `count` and separates its thousands with commas.
fn format_count(count: f64) -> String {
    let mut text = format!("{count:.0}");
    for position in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(position, ',');
    }
    text
}

/// Formats a duration in microseconds or milliseconds.
fn format_duration(duration: Duration) -> String {
    let micros = duration.as_secs_f64() * 1e6;
    if micros < 1e3 { format!("{micros:.0} µs") } else { format!("{:.1} ms", micros / 1e3) }
}
