//! How fast the stores are, and databases of others beside them: `cargo bench --bench stores`.
//!
//! Clusters of real processes on this machine, each node with a disk that is synced, behind the same
//! link proxies as in a test. Clients work in a closed loop: each asks again when it has its answer.
//! Half of the operations read a register and half write one, if not asked otherwise, drawn from a few keys, for
//! which clients meet, or from many. Clients of a store with a leader ask it; others spread over the nodes.
//!
//! For each store, number of keys and number of clients: operations a second, their latencies, and
//! what an operation takes: processor time of the nodes, and of the clients with the proxies; messages
//! between nodes; transactions on disks. Answers that are no success are counted, and fail the run if
//! they are more than one in a hundred. Databases run on hosts of their own inside a sandbox, as in a test, and tell
//! nothing of messages and disks. Their data are on the same disk.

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
use rashomon_checker::history::Value;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{Client, Cluster, System};
use rashomon_nemesis::FaultPlan;
use rashomon_stores::node::server::StatusBody;
use rashomon_systems::builtin::address_file;
use tokio::runtime::Runtime;

/// Measures the stores beside each other.
#[derive(Parser)]
struct Arguments {
    /// The stores and databases, with their settings after a colon.
    #[arg(long, num_args = 1.., default_values = ["raft", "paxos", "eventual", "eventual:r=3,w=3", "single"])]
    stores: Vec<String>,
    /// Numbers of keys.
    #[arg(long, value_delimiter = ',', default_value = "4,1000")]
    keys: Vec<u32>,
    /// Numbers of clients.
    #[arg(long, value_delimiter = ',', default_value = "1,10,50")]
    clients: Vec<u16>,
    /// The share of reads, from 0 to 1.
    #[arg(long, default_value_t = 0.5)]
    reads: f64,
    /// The size of values in bytes; numbers if it is not given.
    #[arg(long)]
    bytes: Option<usize>,
    /// The nodes of each store that can have so many.
    #[arg(long, default_value_t = 5)]
    nodes: u16,
    /// How long is measured, after a fifth of that to warm up.
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
    /// Writes the tables into this page, in place of what is between its lines `<!-- measured -->`.
    #[arg(long)]
    docs: Option<PathBuf>,
    /// Given by `cargo bench`. Without it (`cargo test --benches`) everything is tried for a moment.
    #[arg(long, hide = true)]
    bench: bool,
}

/// Where the tables stand in a page.
const MARK: &str = "<!-- measured -->";

fn main() -> Result<ExitCode, Box<dyn Error>> {
    // The nodes are processes of this same program.
    if std::env::args().nth(1).is_some_and(|first| first == "node") {
        return Ok(rashomon::cli::run().into());
    }
    let mut arguments = Arguments::parse();
    if !arguments.bench {
        (arguments.seconds, arguments.clients, arguments.keys) = (0.2, vec![2], vec![4]);
    }
    let stores: Result<Vec<_>, _> =
        arguments.stores.iter().map(|name| rashomon_systems::find(name)).collect();
    let stores = stores?;
    if stores.iter().any(|store| store.needs_hosts())
        && let Some(ended) = sandboxed()?
    {
        return Ok(ended);
    }
    let runtime = Runtime::new()?;
    let mut tables = String::new();
    for keys in &arguments.keys {
        writeln!(tables, "\n### {keys} keys\n\n{HEAD}")?;
        for store in &stores {
            for clients in &arguments.clients {
                let Arguments { reads, bytes, .. } = arguments;
                let mixture = Mixture { keys: *keys, reads, bytes };
                let setting = Setting { store, mixture, clients: *clients };
                eprintln!("{}, {keys} keys, {clients} clients", store.name());
                let row = setting.measure(&arguments, &runtime)?;
                writeln!(tables, "{row}")?;
            }
        }
    }
    println!("{tables}");
    if let Some(page) = &arguments.docs {
        let text = fs::read_to_string(page)?;
        let parts: Vec<&str> = text.split(MARK).collect();
        let [before, _, after] = parts[..] else {
            return Err(format!("{} needs two lines {MARK}", page.display()).into());
        };
        fs::write(page, format!("{before}{MARK}\n{tables}\n{MARK}{after}"))?;
    }
    Ok(ExitCode::SUCCESS)
}

const HEAD: &str = "\
| store | clients | op/s | p50 | p99 | max | nodes' CPU | clients' CPU | messages | commits |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|";

/// Where nodes have their data: beside what was compiled, because directories for temporary files are often in memory.
fn on_disk() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("bench")
}

/// Set for this program inside the sandbox.
#[cfg(target_os = "linux")]
const INSIDE: &str = "RASHOMON_SANDBOX";

/// Runs everything again in a sandbox, where nodes can have hosts. `None` if this is inside.
#[cfg(target_os = "linux")]
fn sandboxed() -> Result<Option<ExitCode>, Box<dyn Error>> {
    if std::env::var_os(INSIDE).is_some() {
        // In a test databases have their data in memory, where a sync costs nothing.
        let data = on_disk().join("databases");
        fs::create_dir_all(&data)?;
        std::os::unix::fs::symlink(data, "/run/rashomon")?;
        return Ok(None);
    }
    let mut command = rashomon_nemesis::hosts::sandbox(&std::env::current_exe()?)?;
    let status = command.args(std::env::args_os().skip(1)).env(INSIDE, "1").status()?;
    Ok(Some(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE }))
}

/// There are no sandboxes, and no databases to measure.
#[cfg(not(target_os = "linux"))]
fn sandboxed() -> Result<Option<ExitCode>, Box<dyn Error>> {
    Ok(None)
}

/// What is measured by itself.
#[derive(Clone, Copy)]
struct Setting<'a> {
    store: &'a Arc<dyn System>,
    mixture: Mixture,
    clients: u16,
}

/// The operations of every client.
#[derive(Clone, Copy)]
struct Mixture {
    keys: u32,
    /// The share of reads.
    reads: f64,
    /// The size of values that are texts.
    bytes: Option<usize>,
}

impl Mixture {
    /// The next operation; `unique` is a number that no other one has.
    fn draw(self, unique: i64, rng: &mut ChaCha8Rng) -> Operation {
        let key = Value::text(format!("x{}", rng.random_range(0..self.keys)));
        match self.bytes {
            _ if rng.random_bool(self.reads) => Operation::read("read", key),
            None => Operation::new("write", key, unique),
            Some(bytes) => Operation::new("write", key, Value::text(format!("{unique:0bytes$}"))),
        }
    }
}

/// What a client, or all of them, have seen.
#[derive(Default)]
struct Seen {
    latencies: Vec<Duration>,
    failures: Vec<String>,
}

/// What nodes count.
#[derive(Clone, Copy, Default)]
struct Counted {
    messages: u64,
    commits: u64,
}

impl Setting<'_> {
    /// Starts a cluster, measures, stops it, and writes a row of the table.
    fn measure(self, arguments: &Arguments, runtime: &Runtime) -> Result<String, Box<dyn Error>> {
        let Setting { store, clients, .. } = self;
        let nodes = arguments.nodes.min(*store.nodes().0.end());
        let directory = RunDir::create(&on_disk(), "stores", SystemTime::now())?;
        let before = processor_time();
        let measured = runtime.block_on(async {
            let plan = self.plan(nodes)?;
            let cluster = store.start(&plan, &directory).await?;
            let measured = self.work(&*cluster, nodes, &directory, arguments.seconds).await;
            cluster.stop().await;
            measured
        });
        fs::remove_dir_all(directory.path())?;
        let (mut seen, counted, all) = measured?;
        let ok = seen.latencies.len();
        if let Some(why) = seen.failures.first().filter(|_| seen.failures.len() * 100 > ok) {
            let count = seen.failures.len();
            let store = store.name();
            return Err(format!("{store}: {count} failures and {ok} successes: {why}").into());
        }
        seen.latencies.sort_unstable();
        let at = |share: f64| seen.latencies[((ok - 1) as f64 * share).ceil() as usize];
        // What the nodes used is known when they have ended, so the warm-up is in it.
        let cpu = |of: fn((Duration, Duration)) -> Duration| match (before, processor_time()) {
            (Some(before), Some(after)) => micros((of(after) - of(before)) / all.max(1)),
            _ => "–".to_owned(),
        };
        let each = |count: fn(Counted) -> u64| match counted {
            Some(counted) => format!("{:.1}", count(counted) as f64 / f64::from(all.max(1))),
            None => "–".to_owned(),
        };
        Ok(format!(
            "| {} | {clients} | {:.0} | {} | {} | {} | {} | {} | {} | {} |",
            store.name(),
            ok as f64 / arguments.seconds,
            micros(at(0.5)),
            micros(at(0.99)),
            micros(at(1.0)),
            cpu(|(_, nodes)| nodes),
            cpu(|(own, _)| own),
            each(|counted| counted.messages),
            each(|counted| counted.commits),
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

    /// Lets the clients work; says what they saw while it was measured, what the nodes counted, and
    /// how many operations there were with those of the warm-up.
    async fn work(
        self,
        cluster: &dyn Cluster,
        nodes: u16,
        directory: &RunDir,
        seconds: f64,
    ) -> Result<(Seen, Option<Counted>, u32), Box<dyn Error>> {
        let leader = cluster.leader().await;
        let begin = Instant::now() + Duration::from_secs_f64(seconds / 5.0);
        let end = begin + Duration::from_secs_f64(seconds);
        let before = counted(nodes, directory).await?;
        let mut clients = Vec::new();
        let name = self.store.name();
        for number in 0..self.clients {
            let home = leader.map_or(number, |leader| leader.node.0 - 1);
            let client = cluster.client(home, u64::from(number) + 1)?;
            clients.push(tokio::spawn(work(client, number, self.mixture, begin, end)));
        }
        let (mut all, mut total) = (Seen::default(), 0);
        for client in clients {
            let (seen, count) = client.await?;
            all.latencies.extend(seen.latencies);
            all.failures.extend(seen.failures);
            total += count;
        }
        let after = counted(nodes, directory).await?;
        let counted = before.zip(after).map(|(before, after)| Counted {
            messages: after.messages - before.messages,
            commits: after.commits - before.commits,
        });
        if all.latencies.is_empty() {
            return Err(format!("{name}: no operation succeeded: {:?}", all.failures).into());
        }
        Ok((all, counted, total))
    }
}

/// One client's work: what it saw while it was measured, and how many operations it did in all.
async fn work(
    mut client: Box<dyn Client>,
    number: u16,
    mixture: Mixture,
    begin: Instant,
    end: Instant,
) -> (Seen, u32) {
    let mut rng = ChaCha8Rng::seed_from_u64(u64::from(number));
    let (mut seen, mut count) = (Seen::default(), 0);
    loop {
        let operation = mixture.draw((i64::from(number) << 32) | i64::from(count), &mut rng);
        let asked = Instant::now();
        let answer = client.perform(&operation).await;
        let now = Instant::now();
        if now >= end {
            return (seen, count);
        }
        count += 1;
        match answer.outcome {
            _ if now < begin => {}
            Outcome::Ok(_) => seen.latencies.push(now - asked),
            Outcome::Fail(why) | Outcome::Info(why) => seen.failures.push(why),
        }
    }
}

/// What all nodes have counted so far, if they count.
async fn counted(nodes: u16, directory: &RunDir) -> Result<Option<Counted>, Box<dyn Error>> {
    let http = reqwest::Client::builder().no_proxy().build()?;
    let mut sum = Counted::default();
    for node in 1..=nodes {
        let file = address_file(&directory.node(&format!("n{node}")));
        // Only the built-in stores have one.
        let Ok(address) = fs::read_to_string(file) else { return Ok(None) };
        let url = format!("http://{}/status", address.trim());
        let status: StatusBody = http.get(url).send().await?.json().await?;
        sum.messages += status.messages_sent;
        sum.commits += status.disk_commits;
    }
    Ok(Some(sum))
}

/// The processor time of this process, and of its children that have ended, where `/proc` says it: in
/// hundredths of a second.
fn processor_time() -> Option<(Duration, Duration)> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The name of the program may have anything in it, but ends with the last bracket.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let sum = |user: usize| -> Option<Duration> {
        let ticks =
            fields.get(user)?.parse::<u64>().ok()? + fields.get(user + 1)?.parse::<u64>().ok()?;
        Some(Duration::from_millis(ticks * 10))
    };
    Some((sum(11)?, sum(13)?))
}

/// A duration for people.
fn micros(duration: Duration) -> String {
    let micros = duration.as_secs_f64() * 1e6;
    if micros < 1e3 { format!("{micros:.0} µs") } else { format!("{:.1} ms", micros / 1e3) }
}
