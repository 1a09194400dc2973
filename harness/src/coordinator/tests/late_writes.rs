//! Tests for how long the final reads wait for late writes.

use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::verdict::Guarantees;

use super::*;
use crate::coordinator::machine::Run;
use crate::coordinator::tests::driver::drive;
use crate::plan::Plan;
use crate::plan::profile::Profile;

/// A cluster that shows its latest writes only at 12 s.
struct Lagging {
    /// Whether it shows an older write every second until then.
    makes_progress: bool,
    has_recovery_timeout: bool,
}

impl ClusterBehaviour for Lagging {
    fn stale_result(&self, now: u64) -> Option<Value> {
        let shown = if self.makes_progress { now / (1_000 * MS) } else { 0 };
        (now < 12_000 * MS).then_some(Value::Int(shown as i64))
    }

    fn prepare(&self, run: &mut Run, plan: &Plan) {
        match self.has_recovery_timeout {
            true => run.set_recovery_timeout(Duration::from_secs(3)),
            false => run.set_progress_timeout(Duration::from_secs(3)),
        }
        run.await_late_writes(plan, None);
    }
}

#[test]
fn new_results_extend_the_wait_unless_the_user_has_set_its_length() {
    let plan = Plan { guarantees: Guarantees::eventual(), ..plan("at 0s heal") };
    let profile = Profile { guarantees: Guarantees::eventual(), ..profile() };
    for (makes_progress, has_recovery_timeout, seconds) in
        [(true, false, 12..16), (false, false, 5..6), (true, true, 5..6)]
    {
        let run = drive(&plan, &profile, &mut Lagging { makes_progress, has_recovery_timeout });
        assert!(seconds.contains(&(run.over / (1_000 * MS))), "{} ns, not {seconds:?} s", run.over);
    }
}
