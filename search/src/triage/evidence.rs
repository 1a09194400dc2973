//! What a campaign or hunt keeps of one run in order to identify its violations later.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_checker::internal::history::read::read_file;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
use rashomon_checker::internal::verdict::guarantees::LINEARIZABLE;
use rashomon_checker::{History, Options, VerdictKind};
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::judge::caveat::Caveat;
use rashomon_harness::internal::judge::check::{Scope, judge_events};
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::judge::violation::{
    Violation, Waiver, symptoms, without_consequences,
};
use rashomon_harness::internal::logs::fatal::is_fatal_line;
use rashomon_harness::internal::logs::templates;
use rashomon_harness::internal::logs::templates::Hash;
use rashomon_harness::internal::workload::commands::executions::Executions;
use rashomon_harness::judge::Judged;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use serde::{Deserialize, Serialize};

use super::checks;
use super::groups::Run;
use super::measures::Measures;
use super::node_logs::{self, Ordinary};
use super::record::{Ending, Record};
use super::simulation::Simulation;

/// Number of log lines that are kept of a run with a violation.
const LINES_MAX: usize = 24;
/// Number of lines that look fatal that are kept of a run without a violation.
const FATAL_LINES_MAX: usize = 4;
/// Time limit for checking a history without its reads.
const SECOND_CHECK_LIMIT: Duration = Duration::from_secs(10);
/// Number of characters that are kept of a log line.
const LINE_LENGTH_MAX: usize = 400;

/// The violations, faults and unusual log lines of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// The store with its settings.
    pub(crate) store: String,
    /// The settings that a hunt chose at random, and that the violation is not known to need.
    #[serde(skip)]
    pub(crate) varied: Kinds,
    /// The admin actions that a hunt's drill provoked, as kinds of fault.
    #[serde(skip)]
    pub(crate) drilled: Kinds,
    pub(crate) workload: String,
    /// The violations, the most severe first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) violations: Vec<Violation>,
    /// Why the run is UNKNOWN even if its failed checks are waived.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) doubt: Option<Finding>,
    /// The kinds of fault that took effect.
    #[serde(skip_serializing_if = "Kinds::is_empty")]
    pub(crate) faults: Kinds,
    /// What the faults led to, such as a failover.
    #[serde(skip_serializing_if = "Kinds::is_empty")]
    pub(crate) events: Kinds,
    /// The run's log templates, without those that an earlier valid run has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) templates: Vec<Hash>,
    /// For a run with a violation, lines with some of these templates. Warnings come first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) lines: Vec<(Hash, String)>,
    /// For a run without a violation, the lines that look fatal.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) fatal_lines: Vec<String>,
    /// What the simulator saw, if the run was simulated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) simulation: Option<Simulation>,
    /// The run's availability, latency, faults and warnings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) measures: Option<Measures>,
}

impl Evidence {
    /// Extracts the violations and faults from the `results` of a run with `history`.
    pub fn of(results: &Results, history: Option<&History>) -> Self {
        let violations = Violation::all(results);
        Evidence {
            store: as_given(&results.plan.store).to_owned(),
            workload: results.plan.workload.name.to_owned(),
            doubt: checks::doubt(results, &violations),
            violations,
            faults: fault_kinds::of_run(&results.coverage.faults, u64::MAX),
            events: fault_kinds::events_of_run(results, history),
            measures: Some(Measures::of(results, history)),
            ..Evidence::default()
        }
    }

    /// Like [`of`](Self::of), but reads the history and the commands' output from `run` if it has a
    /// violation.
    ///
    /// The checker reports one counterexample for each guarantee. If that is a stale read, the
    /// history is checked again without its reads, so that a second bug is not hidden.
    pub fn of_run(results: &Results, run: &RunDir) -> Self {
        let mut evidence = Self::of_stored_history(results, run);
        evidence.add_executions(run);
        evidence
    }

    /// Like [`of_run`](Self::of_run), but does not read the history of a valid run again.
    pub fn of_judged(Judged { results, history }: &Judged, run: &RunDir) -> Self {
        if results.verdict != VerdictKind::Valid || results.plan.is_long() {
            return Self::of_run(results, run);
        }
        let mut evidence = Self::with_measures(results, Measures::of(results, Some(history)));
        evidence.add_executions(run);
        evidence
    }

    /// Returns the evidence of a run whose history adds only these `measures`.
    fn with_measures(results: &Results, measures: Measures) -> Self {
        let mut evidence = Evidence { measures: Some(measures), ..Self::of(results, None) };
        evidence.add_times(results);
        evidence
    }

    /// Returns whether the run has any violation, even a waived one.
    pub(crate) fn has_violations(&self) -> bool {
        !self.violations.is_empty()
    }

    /// Adds the command and the output of each failed check, which `run` has recorded.
    pub fn add_executions(&mut self, run: &RunDir) {
        let executions = self.executions(run);
        self.violations.iter_mut().for_each(|violation| violation.add_execution(&executions));
    }

    /// Reads the executions of `run`, if they can say more about a violation.
    pub(super) fn executions(&self, run: &RunDir) -> Executions {
        let has_check = self.violations.iter().any(Violation::is_about_property);
        if has_check { Executions::read(run) } else { Executions::default() }
    }

    fn of_stored_history(results: &Results, run: &RunDir) -> Self {
        let is_needed = results.verdict == VerdictKind::Violation && !results.plan.is_long();
        let recording = is_needed.then(|| read_file(&run.history()).ok()).flatten();
        let Some(mut events) = recording.map(|it| it.events) else {
            return Self::with_measures(results, Measures::of_run(results, run));
        };
        let mut evidence = Self::of(results, History::from_events(&events).ok().as_ref());
        evidence.add_times(results);
        let is_stale = |it: &Violation| {
            it.signature.guarantee == LINEARIZABLE && it.symptom() == symptoms::STALE_READ
        };
        if evidence.counted().any(is_stale) {
            events.retain(|event| !matches!(&*event.f, "read" | "get" | "r"));
            let scope = Scope { all: false, limits: Options::within(SECOND_CHECK_LIMIT) };
            let again = judge_events(&results.plan, &events, results.recovery.clone(), &scope);
            if let Ok(Judged { results, .. }) = again
                && let Some(row) = results.first_violated()
            {
                let mut second = Violation::of_row(row, &results);
                let is_cas = |it: &Counterexample| {
                    it.minimal.iter().any(|op| it.is_stuck(op) && op.f == "cas")
                };
                if is_stale(&second) && results.counterexample.as_ref().is_some_and(is_cas) {
                    second.signature.cause = "stale-update".into();
                }
                evidence.violations.push(second);
            }
            evidence.violations = without_consequences(evidence.violations);
        }
        evidence
    }

    /// Dates each violation that no operations prove, by its finding in `results`. Simulated runs
    /// never get here, so their minimising is unaffected.
    fn add_times(&mut self, results: &Results) {
        for violation in self.violations.iter_mut().filter(|violation| violation.at_ns.is_none()) {
            let own = results.findings.iter().find(|finding| finding.message == violation.why);
            violation.at_ns = own.and_then(|finding| finding.time_ns);
        }
    }

    /// Returns the evidence of a run of which only `record` is known.
    pub(crate) fn of_record(record: &Record, faults: Kinds) -> Self {
        let violation = |signature| Violation {
            faults: faults.clone(),
            ..Violation::of_signature(signature, &record.why)
        };
        let violations = record.kind.iter().map(violation).collect();
        let (store, workload) = (as_given(&record.cell.store).into(), record.cell.workload.clone());
        Evidence { store, workload, violations, faults, ..Evidence::default() }
    }

    /// Adds the violation of an internal invariant, which a simulation detects before any anomaly.
    pub fn add_invariant(&mut self, signature: &Signature, why: &str) {
        self.violations.retain(|it| it.kind != FindingKind::Invariant);
        let faults = self.faults.clone();
        self.violations.insert(
            0,
            Violation { faults, is_root_cause: true, ..Violation::of_signature(signature, why) },
        );
    }

    /// Adds the unusual lines in the logs of `run`, whose result is `record`. The templates of a
    /// valid run are added to `ordinary`.
    pub fn add_logs(&mut self, run: &RunDir, record: &Record, ordinary: &Ordinary) {
        let mut lines = node_logs::distinct_lines(run);
        let shorten = |line: &str| -> String {
            let is_long = line.len() > LINE_LENGTH_MAX;
            let line = if is_long { templates::message(line) } else { line.to_owned() };
            line.chars().take(LINE_LENGTH_MAX).collect()
        };
        if self.violations.is_empty() {
            // The first line of a Python traceback says nothing. Its last line is tested too.
            let is_fatal = |line: &str| is_fatal_line(line) && !line.starts_with("Traceback");
            let fatal = lines.iter().filter(|(_, line)| is_fatal(line));
            self.fatal_lines = fatal.take(FATAL_LINES_MAX).map(|it| shorten(&it.1)).collect();
        }
        let mut ordinary = ordinary.lock();
        let ordinary = ordinary.entry(record.cell.system()).or_default();
        lines.retain(|(hash, _)| !ordinary.contains(hash));
        if self.is_baseline(record) {
            self.templates = lines.iter().map(|(hash, _)| *hash).collect();
            ordinary.extend(&self.templates);
        } else if !self.violations.is_empty() {
            self.templates = lines.iter().map(|(hash, _)| *hash).collect();
            lines.sort_by_cached_key(|(_, line)| !node_logs::is_warning(line));
            self.lines = lines.iter().take(LINES_MAX).map(|it| (it.0, shorten(&it.1))).collect();
        }
    }

    /// Returns whether the run shows what a healthy cluster logs.
    pub(crate) fn is_baseline(&self, record: &Record) -> bool {
        (record.ending == Ending::Valid || record.untested)
            && self.waivers().all(|it| *it == Waiver::expected())
    }

    /// Returns what identifies the violations without regard to the run's faults and settings.
    pub fn symptoms(&self) -> BTreeSet<String> {
        let keys: BTreeSet<String> = self.counted().filter_map(Violation::key).collect();
        if keys.is_empty() { self.counted().map(Violation::guarantee).collect() } else { keys }
    }

    /// Returns the violations that are not waived.
    pub(crate) fn counted(&self) -> impl Iterator<Item = &Violation> {
        self.violations.iter().filter(|it| it.waiver.is_none())
    }

    /// Returns whether a known issue could change the outcome, although there is no violation.
    pub(crate) fn needs_stated_clocks(&self) -> bool {
        self.violations.iter().any(|violation| violation.needs_stated_clocks)
    }

    /// Returns the waivers of the violations.
    pub(crate) fn waivers(&self) -> impl Iterator<Item = &Waiver> {
        self.violations.iter().filter_map(|it| it.waiver.as_ref())
    }

    /// Returns whether a violation is a known issue, or a weakness that the store documents.
    pub fn has_known_issue(&self) -> bool {
        self.waivers().any(|it| it.issue.is_some() || it.is_documented)
    }

    /// Waives each violation for which `waiver` returns a reason, and derives the outcome in
    /// `record` from the remaining ones. Returns whether any was waived.
    pub(crate) fn waive(
        &mut self,
        record: &mut Record,
        waiver: impl Fn(&Violation, &Evidence) -> Option<Waiver>,
    ) -> bool {
        let counted = self.violations.iter().enumerate().filter(|(_, it)| it.needs_excuse());
        let waived = Vec::from_iter(counted.filter_map(|(at, it)| Some((at, waiver(it, self)?))));
        let Some((_, Waiver { reason, issue, .. })) = waived.first().cloned() else { return false };
        let reason = issue.map_or(reason.clone(), |name| format!("{name} is {reason}"));
        for (index, waiver) in waived {
            self.violations[index].waiver = Some(waiver);
        }
        record.why = format!("{reason}: {}", record.why);
        self.update(record);
        true
    }

    /// Waives the violations that the caveats saved in `directory` describe. Of several matching
    /// caveats, one that blames no fault is preferred.
    pub(crate) fn waive_documented(&mut self, directory: &RunDir, record: &mut Record) {
        let caveats = Caveat::load(directory);
        self.waive(record, |violation, evidence| {
            let waivers =
                caveats.iter().filter_map(|caveat| caveat.waiver(violation, &evidence.events));
            waivers.min_by_key(|waiver| waiver.blames.len())
        });
    }

    /// Undoes [`KnownIssues::waive`](super::known::KnownIssues::waive).
    pub(crate) fn revoke_known_issues(&mut self, record: &mut Record) {
        let is_known = |it: &mut Waiver| it.issue.is_some();
        let mut was_known = false;
        for violation in &mut self.violations {
            if violation.waiver.take_if(is_known).is_some() {
                violation.waiver = violation.needs_stated_clocks.then(Waiver::unstated_clocks);
                was_known = true;
            }
        }
        if was_known {
            self.update(record);
        }
    }

    /// Derives the outcome in `record` from the violations. Gaps in the evidence count only if
    /// they are in `doubt`, because most violations make a run end early or test little.
    pub(crate) fn update(&self, record: &mut Record) {
        let mut findings = Findings::default();
        for Violation { kind, why, waiver, .. } in &self.violations {
            match waiver {
                None => findings.add(Finding::new(*kind, why)),
                Some(it) if it.leaves_doubt => {
                    findings.add(Finding::new(FindingKind::Undecided, why));
                }
                Some(_) => {}
            }
        }
        // Tests that did not run are irrelevant if all their failures would be waived.
        let is_suite_waived = self.waivers().any(|waiver| waiver.covers_suite);
        let counts = |doubt: &&Finding| !(is_suite_waived && doubt.kind.is_lack_of_evidence());
        if let Some(doubt) = self.doubt.as_ref().filter(counts) {
            findings.add(doubt.clone());
            record.why.clone_from(&doubt.message);
        }
        (record.ending, record.untested) = (findings.verdict().into(), findings.is_untested());
        let worst = self.counted().next();
        if !self.counted().any(|it| record.kind.as_ref() == Some(&it.signature)) {
            record.proof.clear();
        }
        record.kind = worst.map(|it| it.signature.clone());
        worst.iter().for_each(|it| record.why.clone_from(&it.why));
    }

    /// Returns the store's name, without its directory and settings.
    pub(super) fn store_name(&self) -> &str {
        store_name(&self.store)
    }

    pub(super) fn settings(&self) -> Kinds {
        settings(&self.store)
    }

    /// Returns the settings that tell this run apart from others.
    pub(super) fn fixed_settings(&self) -> Kinds {
        &self.settings() - &self.varied
    }
}

pub(super) fn store_name(store: &str) -> &str {
    let path = store.split(':').next().unwrap_or_default();
    path.rsplit('/').next().unwrap_or_default()
}

/// Returns the settings in a store string such as `eventual:r=2,w=2`, without quotes.
pub(super) fn settings(store: &str) -> Kinds {
    let settings = as_given(store).split_once(':').map_or("", |(_, settings)| settings);
    settings
        .split(',')
        .filter(|it| it.contains('='))
        .map(|it| it.replace(['\'', '"'], ""))
        .collect()
}

/// One line of a campaign's log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Line {
    /// The result of the run.
    #[serde(flatten)]
    pub record: Record,
    /// The run's evidence. A log may have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
}

impl Line {
    /// Returns the run as [`group`](super::groups::group) takes it.
    pub fn as_run(&self) -> Run<'_> {
        Run { record: &self.record, evidence: self.evidence.as_ref(), needs: None }
    }
}

impl Borrow<Record> for Line {
    fn borrow(&self) -> &Record {
        &self.record
    }
}

impl From<Record> for Line {
    fn from(record: Record) -> Self {
        Line { record, evidence: None }
    }
}
