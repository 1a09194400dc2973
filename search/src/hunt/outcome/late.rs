//! Finds the faults of a drill that came after the activity that they were meant to interrupt.

use std::collections::BTreeSet;

use rashomon_checker::History;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::history::read::read_file;
use rashomon_harness::internal::events::crash_points::ADMIN;
use rashomon_harness::internal::events::fault_log::{FaultSpan, LeaderChange};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use super::effects::Effects;
use crate::hunt::drill::activity::Activity;
use crate::hunt::trial::Trial;

/// Returns the indices of the interrupting steps of `trial` that took effect too late.
pub(in crate::hunt) fn late_steps(
    trial: &Trial,
    results: &Results,
    directory: &RunDir,
) -> BTreeSet<usize> {
    let (timeline, coverage) = (&trial.timeline, &results.coverage);
    let Some((drill, length)) =
        trial.drill.as_ref().filter(|it| it.interrupts_at.is_some()).zip(timeline.cycle)
    else {
        return BTreeSet::new();
    };
    let ends_with_answer = matches!(drill.activity, Activity::Recovery | Activity::CatchUp(_));
    let recording = ends_with_answer.then(|| read_file(&directory.history()).ok()).flatten();
    let history =
        recording.and_then(|it| History::from_events(&it.events).ok()).unwrap_or_default();
    let Effects { effective, faults, .. } =
        Effects::of(&timeline.schedule.steps, &results.plan.faults, &coverage.faults);
    let steps = Vec::from_iter(effective.into_iter().zip(faults));
    let mut late = BTreeSet::new();
    for cycle in steps.chunk_by(|(one, _), (other, _)| one / length == other / length) {
        let position =
            cycle.iter().position(|(index, _)| Some(index % length) == drill.interrupts_at);
        let Some((earlier, [(index, fault), ..])) = position.map(|at| cycle.split_at(at)) else {
            continue;
        };
        let earlier = Vec::from_iter(earlier.iter().map(|(_, earlier)| *earlier));
        let run =
            Observed { faults: &coverage.faults, leaders: &coverage.leaders, history: &history };
        late.extend(run.has_ended(&drill.activity, &earlier, fault.from_ns).then_some(*index));
    }
    late
}

/// What a run has recorded about the ends of activities.
struct Observed<'a> {
    faults: &'a [FaultSpan],
    leaders: &'a [LeaderChange],
    history: &'a History,
}

impl Observed<'_> {
    /// Returns whether `activity`, which the `earlier` faults of its cycle provoked, was over at `now`.
    fn has_ended(&self, activity: &Activity, earlier: &[&FaultSpan], now: u64) -> bool {
        let has_passed = |time: Option<u64>| time.is_some_and(|time| time < now);
        let is_running = |action: &FaultSpan| {
            action.kind == ADMIN && action.from_ns <= now && !has_passed(action.to_ns)
        };
        match (activity, earlier) {
            (Activity::Admin(_), _) => !self.faults.iter().any(is_running),
            (Activity::MembershipChange, [.., change]) => has_passed(change.took_effect_ns),
            (Activity::LeaderChange, [outage, ..]) => {
                self.leaders.iter().any(|leader| (outage.from_ns..now).contains(&leader.time_ns))
            }
            (Activity::Recovery | Activity::CatchUp(_), [outage, ..]) => {
                has_passed(first_answer_after(outage, self.history))
            }
            _ => false,
        }
    }
}

/// Returns the time at which the node that `outage` took out of service first served again.
fn first_answer_after(outage: &FaultSpan, history: &History) -> Option<u64> {
    let (done, healed) = (outage.done_text(), outage.to_ns?);
    let node = done.split([' ', ',']).nth(1);
    let answers =
        history.operations().filter(|it| it.outcome() == Outcome::Ok && it.node() == node);
    answers.filter_map(|answer| answer.return_time()).filter(|time| *time > healed).min()
}

#[cfg(test)]
mod tests {
    use rashomon_checker::History;
    use rashomon_checker::internal::history::read::read_file;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn each_activity_ends_with_its_own_event() {
        let span = |kind: &str, done: &str, to: u64| -> FaultSpan {
            from_value(json!({"id": 1, "kind": kind, "asked": done, "done": done, "sentence": "", "observed": "",
                "from_ns": 10, "to_ns": to, "took_effect": true, "took_effect_ns": to})).unwrap()
        };
        let faults =
            [span("admin", "admin n1", 20), span("add", "add n4", 30), span("kill", "kill n2", 15)];
        let leaders = [5, 40]
            .map(|time| from_value(json!({"time_ns": time, "node": "n1", "term": time})).unwrap());
        let answers = [("n2", 5), ("n1", 25), ("n2", 50)].into_iter().flat_map(|(node, time)| {
            ["invoke", "ok"].map(|kind| {
                format!(
                    "{}\n",
                    json!({"process": 0, "type": kind, "f": "read", "node": node, "time": time})
                )
            })
        });
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, String::from_iter(answers)).unwrap();
        let history = History::from_events(&read_file(file.path()).unwrap().events).unwrap();
        let run = Observed { faults: &faults, leaders: &leaders, history: &history };
        for (activity, cause, end) in [
            (Activity::Admin("compact".into()), 0, Some(21)),
            (Activity::MembershipChange, 1, Some(31)),
            (Activity::LeaderChange, 2, Some(41)),
            (Activity::Recovery, 2, Some(51)),
            (Activity::CatchUp(None), 2, Some(51)),
            (Activity::Writes, 2, None),
        ] {
            assert_eq!(
                (10..99).find(|now| run.has_ended(&activity, &[&faults[cause]], *now)),
                end,
                "{activity}"
            );
        }
    }
}
