//! Deprecated `rashomon::campaign` module of release 0.1.0, which executes one run on real
//! processes.
#![deprecated(note = "use `rashomon_harness::{run, plan, judge}`")]

use std::sync::Arc;

pub use rashomon_harness::run::live::{RunError, Tally, Watcher};
pub use rashomon_harness::run::recorder::{Entry, Recorder};
pub use rashomon_harness::run::{FINAL_READERS, Recovery, run_dir};
use rashomon_harness::system::{SystemError, Unsuitable};
use rashomon_stores::catalogue::Store;
use rashomon_systems::builtin::Builtin;
use tokio::sync::watch;

pub mod chronicle {
    pub use rashomon_harness::run::chronicle::{
        FaultSpan, LeaderChange, faults, final_reads, healed, leader_changes, leads,
        mishap as befell, struck, took_effect as bit,
    };
}

pub mod judge {
    use rashomon_checker::history::Event;
    use rashomon_harness::judge::Scope;
    pub use rashomon_harness::judge::{JudgeError, Judged, judge};

    use super::Recovery;
    use super::plan::Plan;

    /// Checks `events`. With `all`, also checks guarantees that the store does not claim.
    pub fn judge_events(
        plan: &Plan,
        events: &[Event],
        recovery: Recovery,
        all: bool,
    ) -> Result<Judged, JudgeError> {
        let scope = Scope { all, ..Scope::live() };
        rashomon_harness::judge::judge_events(plan, events, recovery, &scope)
    }
}

pub mod plan {
    pub use rashomon_harness::plan::Plan;
    pub use rashomon_harness::workload::WorkloadName;
    pub use rashomon_stores::raft::Election;
}

/// Runs `plan` on a built-in store, whose nodes are processes of the current executable. Returns
/// `None` if `stop` became true before the nodes had started.
pub async fn run_live(
    plan: &plan::Plan,
    directory: &run_dir::RunDir,
    watcher: &dyn Watcher,
    tally: Arc<Tally>,
    stop: watch::Receiver<bool>,
) -> Result<Option<Recovery>, RunError> {
    let store = plan.store.parse::<Store>();
    let store = store.map_err(|error| SystemError::from(Unsuitable(error.to_string())))?;
    rashomon_harness::run::live::run(&Builtin(store), plan, directory, watcher, tally, stop).await
}
