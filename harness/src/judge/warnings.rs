//! Warnings that qualify a VALID verdict: the store was mostly unavailable, or a requested fault
//! never took effect or had no time.

use std::collections::BTreeSet;

use rashomon_checker::History;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{FaultKind, FileFault, Schedule};

use crate::events::failover::Failover;
use crate::events::fault_log::FaultSpan;
use crate::notes::note::{Note, NoteKind};
use crate::plan::Plan;
use crate::plan::models::is_maelstrom;
use crate::results::Results;
use crate::text::figures::{count, span};
use crate::workload::commands::properties::Properties;

/// A period without a successful operation is an outage if it lasts this many nanoseconds, and
/// [`OUTAGE_OPERATIONS`] operations were due in it.
const OUTAGE_MIN_NS: f64 = 0.5e9;
const OUTAGE_OPERATIONS: f64 = 10.0;

/// Returns a warning if an assertion was never reached, or a `sometimes` was never true.
pub(super) fn untested_assertions(properties: &Properties) -> Option<Note> {
    let text =
        format!("never reached or never true, so not tested: {}", properties.describe_gaps()?);
    Some(Note::new(NoteKind::SkippedTests, text).about("assertions"))
}

/// Returns a warning if most of the workload's time had no successful operation, or most of its
/// operations did not succeed.
pub(super) fn mostly_unavailable(results: &Results, history: &History) -> Option<Note> {
    // Commands set their own pace.
    if results.plan.workload.commands().is_some() {
        return None;
    }
    let [total, ok, ..] = results.totals();
    // The history of a long run holds only its last operations.
    let (total, ok, outage) = match history.len() < total {
        true => (total, ok, None),
        false => {
            let Outage { total_ns, workload_ns } = Outage::of(results, history)?;
            let total = history.working_operations().count();
            let is_expected =
                2 * total_ns.saturating_sub(failover_time(results, history)) <= workload_ns;
            (total, success_times(history).len(), (!is_expected).then_some((total_ns, workload_ns)))
        }
    };
    let operations = format!("{} of {} operations succeeded", count(ok), count(total));
    let text = match outage {
        Some((outage, length)) => format!(
            "the store was mostly unavailable, so this run tested little: no operation succeeded \
             during {} of {}, and {operations}",
            span(outage),
            span(length)
        ),
        None if 2 * ok < total => {
            format!("most operations failed, so this run tested little: {operations}")
        }
        None => return None,
    };
    Some(Note::new(NoteKind::Unavailable, text))
}

/// Returns the total length of the outages that ended with a failover, if the faults were default random
/// ones. Such faults wait for that on purpose.
fn failover_time(results: &Results, history: &History) -> u64 {
    if !results.plan.faults.has_default_timing() {
        return 0;
    }
    let failovers = Failover::all(history.named_events());
    let outages =
        failovers.iter().filter(|failover| failover.served.is_some()).map(Failover::outage);
    outages.filter(|outage| *outage >= shortest_outage_ns(&results.plan)).sum()
}

/// The time of a workload during which no operation succeeded.
#[derive(Clone, Copy, Debug)]
pub struct Outage {
    /// The total length of the outages.
    pub total_ns: u64,
    /// The length of the workload.
    pub workload_ns: u64,
}

impl Outage {
    /// Measures the outages in the whole `history` of a run. Returns `None` if no operation ended,
    /// or if the workload consists of commands, which set their own pace.
    pub fn of(results: &Results, history: &History) -> Option<Self> {
        let plan = &results.plan;
        if plan.workload.commands().is_some() {
            return None;
        }
        let ends = history.working_operations().filter_map(|operation| operation.return_time());
        let workload_ns = ends.max()?.min((plan.time_limit_s * 1e9) as u64);
        let total_ns = outage_time(success_times(history), workload_ns, shortest_outage_ns(plan));
        Some(Outage { total_ns, workload_ns })
    }
}

/// Returns the length of the shortest outage in a run of `plan`.
pub(super) fn shortest_outage_ns(plan: &Plan) -> u64 {
    OUTAGE_MIN_NS.max(OUTAGE_OPERATIONS * 1e9 / plan.rate) as u64
}

/// Returns the times at which the workload's operations succeeded.
fn success_times(history: &History) -> Vec<u64> {
    let successes =
        history.working_operations().filter(|operation| operation.outcome() == Outcome::Ok);
    successes.filter_map(|operation| operation.return_time()).collect()
}

/// Returns the total length of the periods before `length` that contain none of `successes` and
/// last at least `shortest`.
fn outage_time(mut successes: Vec<u64>, length: u64, shortest: u64) -> u64 {
    successes.retain(|time| *time < length);
    successes.extend([0, length]);
    successes.sort_unstable();
    successes.windows(2).map(|pair| pair[1] - pair[0]).filter(|gap| *gap >= shortest).sum()
}

/// Returns a warning that names the requested faults of which none took effect, or even began.
pub(super) fn ineffective_faults(results: &Results) -> Option<Note> {
    // Maelstrom nodes that never message each other need no links.
    let is_waiver = |it: &Finding| it.kind == FindingKind::NoEffectiveFault && it.waived;
    if is_maelstrom(&results.plan.store) && results.findings.iter().any(is_waiver) {
        return None;
    }
    let faults = &results.coverage.faults;
    let injected = faults.iter().filter_map(|it| Some((it.requested_fault()?.verb(), it)));
    let mut verbs: BTreeSet<&str> = injected.clone().map(|(verb, _)| verb).collect();
    if let Some(schedule) = results.plan.faults.explicit_schedule() {
        // The crash of an `at start` step is recorded only as its crash point.
        let is_first_start =
            |step: &Step| step.crash_point().is_some_and(|when| when.is_first_start);
        let has_crashed_at_start = faults.iter().any(|fault| {
            fault.took_effect && fault.asked.parse().is_ok_and(|step| is_first_start(&step))
        });
        for step in schedule.steps() {
            if step.is_injection() && !(has_crashed_at_start && is_first_start(step)) {
                verbs.insert(step.verb());
            }
        }
    } else {
        let requested = faults.iter().filter_map(FaultSpan::requested_fault);
        let ran: BTreeSet<FaultKind> =
            requested.filter_map(|fault| FaultKind::of(&fault)).collect();
        verbs.extend(results.plan.faults.kinds().0.difference(&ran).map(|kind| kind.name()));
    }
    injected.filter(|(_, fault)| fault.took_effect).for_each(|(verb, _)| _ = verbs.remove(verb));
    // Saving a copy only prepares a rollback.
    verbs.remove(FileFault::Save.name());
    let verbs: Vec<&str> = verbs.into_iter().collect();
    let text =
        format!("these faults never took effect, so they were not tested: {}", verbs.join(", "));
    (!verbs.is_empty()).then(|| Note::new(NoteKind::UnusedFaults, text))
}

/// Returns a warning if the workload ended before the schedule's sequence did.
pub(super) fn unfinished_sequence(results: &Results) -> Option<Note> {
    let note = results.coverage.faults.iter().find(|it| !it.is_fault())?;
    let schedule = results.plan.faults.explicit_schedule();
    let names = schedule.map_or(&[][..], Schedule::node_names);
    let next = Schedule::name_nodes(&note.asked, names);
    let text = format!("{}, starting with `{next}`; use a longer --time-limit", note.sentence);
    Some(Note::new(NoteKind::UnusedFaults, text).about("sequence"))
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::history::read::read_bytes;
    use rashomon_nemesis::FaultPlan;

    use super::*;
    use crate::judge::check::{Scope, judge_events};
    use crate::results::recovery::Recovery;

    #[test]
    fn only_long_periods_without_a_success_are_outages() {
        for (successes, expected) in [
            (vec![], 100),
            (vec![5, 95], 90),
            (vec![99, 50, 45, 300], 94),
            ((0..100).step_by(9).collect(), 0),
        ] {
            assert_eq!(outage_time(successes.clone(), 100, 10), expected, "{successes:?}");
        }
    }

    #[test]
    fn only_an_outage_that_ends_with_a_failover_is_expected() {
        let time = std::time::Duration::from_secs(30);
        let kinds = "kill".parse().unwrap();
        let faults = FaultPlan::Drawn { kinds, swarm: false, seed: 1, time, nodes: 3 };
        let plan = Plan { faults, ..crate::coordinator::tests::plan("") };
        for (served, expected) in [("3000000000", 2_000_000_000), ("null", 0)] {
            let value = format!(
                r#"{{"lost":[1],"partition":false,"from":1000000000,"to":9000000000,"served":{served}}}"#
            );
            let text = format!(
                r#"{{"process":0,"type":"invoke","f":"write","key":"x","value":1,"time":1}}
                   {{"process":0,"type":"ok","f":"write","key":"x","value":1,"time":2}}
                   {{"process":"monitor","type":"info","f":"failover","value":{value},"time":9000000000}}"#
            );
            let events = read_bytes(text.as_bytes(), "h.jsonl", None).unwrap().events;
            let recovery = Recovery { took_ms: Some(1), ..Recovery::default() };
            let judged = judge_events(&plan, &events, recovery, &Scope::simulated(false)).unwrap();
            assert_eq!(failover_time(&judged.results, &judged.history), expected);
        }
    }
}
