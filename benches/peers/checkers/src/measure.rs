//! Takes one measurement. It runs in a child process, so that its time and memory can be limited
//! and it cannot affect later measurements.
//!
//! Times are CPU time summed over all threads, so other load on the machine has little effect.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::time::Duration;

use cpu_time::ProcessTime;
use rashomon_checker::internal::history::read::{ReadOptions, load_file};
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::{History, Options};
use serde::{Deserialize, Serialize};

use crate::compare::{TOOLS, name};
use crate::peers::Peer;
use crate::workload::Workload;

/// Time and memory used by one check.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Cost {
    /// CPU seconds spent loading the file.
    pub(crate) loading: f64,
    /// CPU seconds spent checking.
    pub(crate) checking: f64,
    /// Peak resident memory in bytes, minus the resident memory at startup.
    pub(crate) memory: Option<u64>,
    /// Whether the history is linearizable; `None` if the check is undecided.
    pub(crate) is_valid: Option<bool>,
}

/// Address space limit for the other checkers, in bytes. Swapping would distort the measurements.
pub(crate) const PEER_MEMORY_LIMIT: u64 = 4 << 30;
/// Stack size for the other checkers, which recurse once per operation.
const PEER_STACK_SIZE: usize = 1 << 30;

/// Measures `peer` on a history file, or Rashomon if `peer` is `None`.
pub(crate) fn measure(
    peer: Option<Peer>,
    workload: Workload,
    file: &Path,
    limit: Duration,
) -> Result<Cost, Box<dyn Error>> {
    let before = read_proc_memory("VmRSS:");
    let started = ProcessTime::now();
    let history = load_file(file, ReadOptions::default())?.history;
    let loading = started.elapsed().as_secs_f64();
    let (checking, is_valid) = match peer {
        None => {
            let model: Model = workload.model().parse()?;
            best_time(|| is_linearizable(&history, &model, limit))
        }
        Some(peer) => {
            let check = workload.for_peer(peer, &history);
            drop(history);
            rlimit::setrlimit(rlimit::Resource::AS, PEER_MEMORY_LIMIT, PEER_MEMORY_LIMIT)?;
            let run = std::thread::Builder::new().stack_size(PEER_STACK_SIZE);
            let run = run.spawn(move || best_time(|| Some(check())))?;
            run.join().map_err(|_| "the peer panicked")?
        }
    };
    let memory =
        read_proc_memory("VmHWM:").zip(before).map(|(peak, before)| peak.saturating_sub(before));
    Ok(Cost { loading, checking, memory, is_valid })
}

/// Returns whether Rashomon finds `history` linearizable, or `None` if the check is undecided.
fn is_linearizable(history: &History, model: &Model, limit: Duration) -> Option<bool> {
    match check(history, model, &Options::within(limit)) {
        Ok(Verdict::Valid(_)) => Some(true),
        Ok(Verdict::Invalid(_)) => Some(false),
        Ok(Verdict::Unknown(_)) | Err(_) => None,
    }
}

/// Verifies that every checker rejects a non-linearizable history. This guards against adapters
/// that accept everything, which would make the comparison meaningless.
pub(crate) fn verify_checkers(workload: Workload) -> Result<(), Box<dyn Error>> {
    let history = workload.invalid_history()?;
    for tool in TOOLS {
        let is_rejected = match tool {
            None => {
                is_linearizable(&history, &workload.model().parse()?, Duration::MAX) == Some(false)
            }
            Some(peer) => !workload.for_peer(peer, &history)(),
        };
        if !is_rejected {
            return Err(format!("{} accepted an invalid history: {workload:?}", name(tool)).into());
        }
    }
    Ok(())
}

/// Calls `run` repeatedly and returns the shortest CPU time in seconds, with the last result. Slow
/// functions get fewer rounds.
fn best_time<T>(mut run: impl FnMut() -> T) -> (f64, T) {
    let (mut best, mut total) = (f64::INFINITY, 0.0);
    let mut rounds = 0;
    loop {
        let started = ProcessTime::now();
        let result = run();
        let seconds = started.elapsed().as_secs_f64();
        best = best.min(seconds);
        total += seconds;
        rounds += 1;
        if total > 1.0 || (rounds >= 3 && total > 0.1) {
            return (best, result);
        }
    }
}

/// Reads the memory field `name` from `/proc/self/status`, in bytes.
fn read_proc_memory(name: &str) -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    let kilobytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kilobytes << 10)
}
