//! The run with deletes, which tests a claim that no other run of a comparison can.
//!
//! Replicas that agree on every write may still disagree on a delete that raced with one, so a node is
//! cut off, and its clients go on.

use std::time::Duration;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_nemesis::{FaultKind, Schedule};

use super::anomalies::is_acknowledged_write;
use super::plan::SharedPlan;
use super::summary::Candidate;

/// The length of the run, unless the comparison's time limit is shorter.
const LENGTH: Duration = Duration::from_secs(5);

/// The number of acknowledged deletes without which the run is no evidence for `no-resurrection`.
const DELETES_MIN: usize = 50;

/// Returns whether a `run` with deletes had enough of them.
pub(super) fn has_enough_deletes(run: &Judged) -> bool {
    let writes = run.history.operations().filter(|operation| is_acknowledged_write(*operation));
    !run.results.untested && writes.filter(|write| write.input().is_nil()).count() >= DELETES_MIN
}

impl SharedPlan {
    /// Returns the plan of a run of `candidate` with deletes, if it claims `no-resurrection`.
    pub fn deletion_plan_of(
        &self,
        candidate: &Candidate,
        store: &Capabilities,
        seed: u64,
    ) -> Option<Plan> {
        let claimed = candidate.guarantees();
        let workload = WorkloadName::all().find(|workload| workload.name == "delete")?;
        if !claimed.others.contains(&Guarantee::NoResurrection)
            || candidate.profile.check_workload(workload).is_err()
        {
            return None;
        }
        let mut eventual = Guarantees { clocks: claimed.clocks, ..Guarantees::eventual() };
        eventual.others.retain(|guarantee| claimed.others.contains(guarantee));

        let length = LENGTH.min(Duration::from_secs_f64(self.time_limit_s));
        let (start, end) = ((length / 5).as_millis(), (length * 4 / 5).as_millis());
        let cut: Schedule = format!("at {start}ms cut n1 | rest; at {end}ms heal")
            .parse()
            .expect("the schedule is well-formed");
        let can_cut = candidate.nodes > 1
            && self.nemesis.0.contains(&FaultKind::Partition)
            && store.check_faults(&cut).is_ok();
        let shared = SharedPlan {
            workload,
            rate: self.full_rate.unwrap_or(self.rate),
            schedule: Some(if can_cut { cut } else { Schedule::new(0, Vec::new()) }),
            time_limit_s: length.as_secs_f64(),
            ..self.clone()
        };
        Some(shared.plan_of(&Candidate { expect: Some(eventual), ..candidate.clone() }, seed))
    }
}
