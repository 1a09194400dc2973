//! Tests whether clock faults for external stores work on this machine.

use std::time::Duration;

use anyhow::bail;
use rashomon_nemesis::internal::inject::clock::ProcessClock;
use rashomon_nemesis::internal::os::journal::CleanupJournal;

use super::process_probes::start_idle_process;
use super::{Area, ProbeReport, ProbeResult};

pub(super) async fn run_probes(journal: &CleanupJournal) -> Vec<ProbeReport> {
    vec![ProbeReport::of(Area::Clocks, "clock-jump, clock-drift", probe_clock_jump(journal).await)]
}

async fn probe_clock_jump(journal: &CleanupJournal) -> ProbeResult {
    const HOUR_NS: i64 = 3_600_000_000_000;
    let mut process = start_idle_process(journal)?;
    let Some(pid) = process.pid() else { bail!("the test process exited immediately") };
    // Wait for the child to call `exec`, which would reset a modified clock.
    tokio::time::sleep(Duration::from_millis(50)).await;
    let mut clock = ProcessClock::of(pid)?;
    clock.jump(HOUR_NS)?;
    let ahead = clock.ahead_ns()?;
    clock.reset()?;
    let after_reset = clock.ahead_ns()?;
    process.kill().await?;
    if ahead < HOUR_NS / 2 || after_reset != 0 {
        bail!(
            "the clock was {ahead} ns ahead after a 1 h jump, and {after_reset} ns after a reset"
        );
    }
    Ok("a process's clock jumped an hour ahead, and was reset".to_owned())
}
