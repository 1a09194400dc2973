//! Monitors the memory use of a live run. Periodic samples reveal leaks, and a limit ends the run
//! with a verdict before the machine runs out of memory.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rashomon_nemesis::internal::os::memory::{memory_of, own_memory};

use super::driver::SharedCluster;
use super::live::Tally;
use crate::events::fault_log;
use crate::events::node_names::NodeNames;
use crate::plan::Plan;
use crate::run::history_file::recorder::Recorder;

/// Estimated memory that the checker needs per operation if it loads the whole history, in bytes.
/// The estimate assumes short transactions.
const OPERATION_BYTES: u64 = 256;

/// The time between two measurements. A leak can exhaust a machine within a minute.
const INTERVAL: Duration = Duration::from_secs(1);

/// Samples a run's memory use and enforces its limit.
pub(super) struct MemoryMonitor {
    /// The history records one of this many measurements.
    measurements_per_sample: u64,
    limit_mib: u32,
    /// Memory that the final check will need per operation, in bytes.
    operation_bytes: u64,
}

impl MemoryMonitor {
    pub(super) fn of(plan: &Plan) -> Self {
        MemoryMonitor {
            measurements_per_sample: (plan.time_limit().as_secs() / 100).clamp(1, 60),
            limit_mib: plan.memory_limit_mib.unwrap_or(Plan::MEMORY_LIMIT_MIB),
            operation_bytes: if plan.online_model().is_some() { 0 } else { OPERATION_BYTES },
        }
    }

    /// Records each process's memory use periodically, and returns `true` once the limit is
    /// exceeded. Returns `false` immediately on platforms other than Linux, which provide no
    /// measurements.
    pub(super) async fn sample_until_limit_exceeded(
        self,
        cluster: SharedCluster,
        names: NodeNames,
        recorder: Arc<Recorder>,
        tally: Arc<Tally>,
    ) -> bool {
        let mut measurements: u64 = 0;
        loop {
            let processes = cluster.read().await.processes().into_iter();
            let nodes = processes.map(|(node, pid)| (names.name_of(node), pid)).collect();
            let bytes =
                tokio::task::spawn_blocking(|| measure_memory(nodes)).await.unwrap_or_default();
            if bytes.is_empty() {
                return false;
            }
            let operations =
                [&tally.ok, &tally.fail, &tally.info].map(|it| it.load(Ordering::Relaxed));
            let exceeded = self.over_limit_reason(&bytes, operations.iter().sum());
            if exceeded.is_some() || measurements.is_multiple_of(self.measurements_per_sample) {
                recorder.record(fault_log::memory_sample(bytes));
            }
            if let Some(why) = exceeded {
                recorder.record(fault_log::over_budget(&why));
                return true;
            }
            measurements += 1;
            tokio::time::sleep(INTERVAL).await;
        }
    }

    fn over_limit_reason(&self, bytes: &[(String, u64)], operations: u64) -> Option<String> {
        let (name, largest) = bytes.iter().max_by_key(|(_, bytes)| *bytes)?;
        let exceeds_limit = |bytes: u64| bytes > u64::from(self.limit_mib) << 20;
        let limit = || format!("more than {} MiB (--memory-limit)", self.limit_mib);
        if exceeds_limit(bytes.iter().map(|(_, bytes)| bytes).sum()) {
            return Some(format!(
                "the run's processes used {}; the largest, {name}, used {} MiB",
                limit(),
                largest >> 20
            ));
        }
        exceeds_limit(operations * self.operation_bytes)
            .then(|| format!("checking the run's history would need {}", limit()))
    }
}

fn measure_memory(nodes: Vec<(String, u32)>) -> Vec<(String, u64)> {
    let memory = |(name, pid)| Some((name, memory_of(pid)?));
    let own = own_memory().map(|bytes| ("rashomon".to_owned(), bytes));
    own.into_iter().chain(nodes.into_iter().filter_map(memory)).collect()
}
