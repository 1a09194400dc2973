//! Tests whether process faults, and the proxy-based network faults of built-in stores, work on
//! this machine.

use std::time::Duration;

use anyhow::bail;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::link::Links;
use rashomon_nemesis::internal::inject::processes::process::{Launch, NodeProcess};
use rashomon_nemesis::internal::os::journal::CleanupJournal;

use super::{Area, ProbeReport, ProbeResult};

pub(super) async fn run_probes(journal: &CleanupJournal) -> Vec<ProbeReport> {
    let links = "cut, hold, slow, lose, limit, reset, half-open";
    let built_in = "always available: the built-in nodes implement these faults".to_owned();
    vec![
        ProbeReport::of(Area::Links, links, probe_proxies().await),
        ProbeReport::of(
            Area::Processes,
            "kill, stop, pause, slow-cpu",
            probe_signals(journal).await,
        ),
        ProbeReport::of(Area::Processes, "squeeze", probe_memory_limit(journal).await),
        ProbeReport::of(
            Area::Nodes,
            "clock-jump, clock-drift, clock-strobe, stall, full-disk, fsync-failure, power-loss",
            Ok(built_in),
        ),
    ]
}

async fn probe_proxies() -> ProbeResult {
    let links = Links::open([Node(1), Node(2)]).await?;
    links.close().await;
    Ok("two proxies listened on 127.0.0.1".to_owned())
}

/// Starts an idle process. It blocks reading a pipe from this process, so it exits when this
/// process does.
pub(super) fn start_idle_process(journal: &CleanupJournal) -> anyhow::Result<NodeProcess> {
    let launch = Launch {
        program: "cat".into(),
        args: Vec::new(),
        log: "/dev/null".into(),
        data: "/nonexistent".into(),
    };
    Ok(NodeProcess::start_with_journal(Node(1), launch, journal)?)
}

async fn probe_signals(journal: &CleanupJournal) -> ProbeResult {
    let mut process = start_idle_process(journal)?;
    let sent = [("SIGSTOP", process.pause().await?), ("SIGCONT", process.resume()?)];
    for (signal, was_sent) in sent {
        if !was_sent {
            bail!("the test process exited before it could be sent {signal}");
        }
    }
    tokio::time::timeout(Duration::from_secs(10), process.kill()).await??;
    Ok("a process was stopped, continued and killed".to_owned())
}

async fn probe_memory_limit(journal: &CleanupJournal) -> ProbeResult {
    let mut process = start_idle_process(journal)?;
    process.limit_memory()?;
    process.lift_limits().await?;
    process.kill().await?;
    Ok("a memory limit was applied to a process, and lifted".to_owned())
}
