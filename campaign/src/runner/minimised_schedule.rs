//! Minimises the schedule of a violation in virtual time, and runs the result with full logs.

use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::Finished;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::save;
use rashomon_search::campaign::minimised::MinimisedRun;
use rashomon_search::campaign::plan::Shard;
use rashomon_search::campaign::summary::Summary;
use rashomon_search::hunt::scheduler::minimiser;
use rashomon_search::hunt::state::Reproduction;
use rashomon_search::triage::evidence::Evidence;
use rashomon_search::triage::record::Record;

use super::executor::CampaignExecutor;
use super::jobs::JobKind;
use super::minimised::describe;
use super::stored::Stored;

/// The number of runs with full logs in which a short schedule may show its violation.
const LOGGED_RUNS_MAX: usize = 8;

/// Returns the command that runs a minimised plan.
pub(crate) type ShortCommand = dyn Fn(&Plan) -> String;

impl CampaignExecutor<'_> {
    /// Minimises the first kind of violation in `stored`, the runs of `shard`, if its store has virtual
    /// time. Returns the result, and adds it to `stored` if a run with full logs shows the violation.
    pub(super) fn minimise_schedule(
        &self,
        stored: &mut Stored,
        shard: Shard,
        command: &ShortCommand,
    ) -> Option<Reproduction> {
        let summary = stored.triage(Summary::of(&stored.plan, shard, &stored.records()), shard);
        let (cell, seed) = summary.identified.first()?.to_minimise.clone()?;
        let job = self.jobs.iter().find(|job| job.part.cell == cell)?;
        let JobKind::Live(store, _) = &job.work else { return None };
        if !store.properties().has_virtual_time
            || !self.limits.repeats_violations
            || self.limits.minimising_time.is_zero()
        {
            return None;
        }
        let lines = stored.lines_of(shard);
        let line =
            lines.iter().find(|line| (&line.record.cell, line.record.seed) == (&cell, seed))?;
        let evidence = line.evidence.as_ref()?;
        let violation = evidence.identifying_signature()?.clone();
        let name = line.record.run.as_ref()?;
        let whole = RunDir::open(self.directory.join(name));
        let results = Results::read(&whole).ok()??;
        self.environment.observer.minimising_schedule(&line.record);
        let budget = self.limits.minimising_time;
        let mut found = minimiser::shrink(self, (store, &results.plan), (&whole, &results), budget);

        let mut plan = found.minimised.timeline.apply_with_seed(&results.plan).ok()?;
        if let Some(setup) = &found.setup {
            plan.rate = setup.rate.into();
            plan.concurrency = setup.concurrency;
        }
        let command = command(&plan);
        found.command.clone_from(&command);
        let directory = RunDir::open(self.directory.join(name.clone() + MinimisedRun::SUFFIX));
        // The minimiser also accepts another symptom of the same bug.
        let measured = found.run.as_ref().map(|run| RunDir::open(self.directory.join(run)));
        let measured = measured.and_then(|run| Signature::of(&Results::read(&run).ok()??));
        let symptoms: Vec<Signature> = [violation.clone()].into_iter().chain(measured).collect();
        let shown = (0..LOGGED_RUNS_MAX)
            .find_map(|_| self.show_violation(&plan, &symptoms, &command, &directory));
        let Some((short, symptom)) = shown else { return Some(found) };
        let described = describe(&short, &cell, symptom);
        let other_symptom = (*symptom != violation).then(|| symptom.clone());
        let steps = found.minimised.timeline.lines();
        let mut evidence = Evidence::of_run(&short, &directory);
        evidence.add_logs(&directory, &Record::of(&cell, &short), &self.ordinary);
        let result = MinimisedRun {
            cell,
            seed,
            violation,
            needs: Evidence::of(&short, None).fault_kinds_with(&[]),
            steps,
            operations: described.operations,
            is_minimal: !found.is_provisional,
            command,
            why: described.why,
            proof: described.proof,
            nodes: None,
            other_symptom,
            evidence: Some(evidence),
        };
        stored.minimised.results.push(result);
        Some(found)
    }

    /// Runs `plan` with full logs. If it has one of the `symptoms`, saves its report with `command` in
    /// `directory`, and returns its results and that symptom.
    fn show_violation<'s>(
        &self,
        plan: &Plan,
        symptoms: &'s [Signature],
        command: &str,
        directory: &RunDir,
    ) -> Option<(Results, &'s Signature)> {
        let finished = self.virtual_runs(plan)?.run_with_full_logs(directory).ok();
        let shown = finished.and_then(|Finished { judged, .. }| {
            let evidence = Evidence::of_run(&judged.results, directory);
            Some((judged, symptoms.iter().find(|symptom| evidence.why_of(symptom).is_some())?))
        });
        let Some((mut judged, symptom)) = shown else {
            let _ = directory.remove();
            return None;
        };
        judged.results.focus_on(&symptom.guarantee);
        command.clone_into(&mut judged.results.reproduce);
        if let Err(error) = save(&judged, directory) {
            self.environment.observer.save_failed(&with_causes(&error));
        }
        Some((judged.results, symptom))
    }
}
