//! Runs the checks that a [`Spec`] asks for, and collects their results in a report.

mod client_order;
mod durability;
pub mod etcd_report;
pub mod isolation;
#[cfg(feature = "program")]
mod program;
pub mod requests;
pub mod self_checked;
pub(crate) mod visibility;

use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::time::{Duration, Instant};

use self::client_order::rows::{confirm, keeps_ties, mark_undecided};
use super::advice::{caveats, hints, unread_fields};
use super::counterexample::{Counterexample, OperationLine};
use super::doubts;
use super::error::{CheckError, EvaluationError};
use super::finding::{Findings, VerdictKind};
use super::guarantees::assumptions::name_assumptions;
use super::guarantees::{
    GuaranteeCheck, Guarantees, LINEARIZABLE, Row, Status, collection_rows, first_violated,
    undecided,
};
use super::input::subject::{Subject, Transactions};
use super::input::{detect, results};
use super::outcomes::Outcomes;
use super::report::Report;
use super::spec::{Extra, Spec};
use crate::collections::Collection;
use crate::common::stopwatch::Stopwatch;
use crate::consistency::guarantee::Guarantee;
use crate::consistency::{check, options};
use crate::engines::witness;
use crate::history::event::{Event, EventType, Process};
use crate::history::operation::History;
use crate::history::read::Loaded;
use crate::linearizability::meanings::with_each_meaning;
use crate::linearizability::verdict::{Examined, Verdict};
use crate::linearizability::{self, Checked, WholeOrder};
use crate::model::budget::{Budget, Resource};
use crate::model::built_in::{Model, NilRead, UpdateResults};
use crate::model::objects::keyspace::has_listings;
use crate::model::objects::kv::results::empty_deletes;
use crate::transactions::input::fast_parser::Scanned;
use crate::transactions::input::history;
use crate::transactions::input::read::{operations_sharing_keys, read_compact_text};
use crate::transactions::level::Level;
use crate::verifier::Accepted;
use crate::verifier::sequential::verify_sequential;

impl Spec {
    /// Checks a history against the model `subject`, ignoring any model set on this `Spec`. Reads
    /// no clock unless there is a time limit, so it is safe inside a simulator.
    ///
    /// # Errors
    /// If the operations do not match `subject`.
    pub fn check_as(
        &self,
        subject: &Subject,
        history: &History,
    ) -> Result<Report, EvaluationError> {
        self.run_checks(Some(subject), (history, None), None, &self.new_budget())
    }

    /// Checks a history loaded from `file`. `began` is the time at which loading started.
    pub(super) fn check_loaded(
        &self,
        file: String,
        loaded: Loaded,
        began: Instant,
    ) -> Result<Report, CheckError> {
        self.check_history(file, loaded, None, began)
    }

    /// Checks the file at `path`, which the fast reader has scanned. Returns `None` if the values
    /// that a counterexample shows cannot be read again.
    pub(super) fn check_scanned(
        &self,
        path: &Path,
        Scanned { transactions, outline }: Scanned,
        began: Instant,
    ) -> Result<Option<Report>, CheckError> {
        let (file, format) = (path.display().to_string(), outline.format);
        let mut report = self.check_history(file, outline, Some(&transactions), began)?;
        let Report { history, guarantees, .. } = &mut report;
        let shown: Vec<_> =
            guarantees.iter().flat_map(|row| &row.operations).map(|it| it.id).collect();
        if !shown.is_empty() {
            let related = operations_sharing_keys(history, &transactions, &shown);
            let file = File::open(path).ok().map(BufReader::new);
            if file.and_then(|file| history.restore_values(&related, file, format)).is_none() {
                return Ok(None);
            }
            for line in guarantees.iter_mut().flat_map(|row| &mut row.operations) {
                *line = OperationLine::of(history, line.id);
            }
        }
        if !self.keeps_outline {
            *history = History::default();
        }
        Ok(Some(report))
    }

    /// Checks a history of any reader. If it is only an outline, `scanned` holds its transactions.
    fn check_history(
        &self,
        file: String,
        Loaded { mut history, format, warnings }: Loaded,
        scanned: Option<&history::History>,
        began: Instant,
    ) -> Result<Report, CheckError> {
        let (read, began) = (milliseconds(began.elapsed()), Instant::now());
        if let Some(event) =
            history.named_events().iter().find(|it| is_operation_of_named_process(it))
        {
            let name = crate::common::text::one_line(&event.process);
            return Err(CheckError::NamedClient { file, line: event.line, name });
        }
        if let Some(mut report) = self_checked::report_of(&history).filter(|_| !self.is_explicit())
        {
            report.attach_history(file, Loaded { history, format, warnings });
            report.record_durations(read, began);
            return Ok(report);
        }
        if let Some(why) = self.why_not_shardable(&history) {
            return Err(CheckError::NotShardable { file, why });
        }
        #[cfg(feature = "program")]
        if let Some(program) = &self.program {
            let mut report = match self.check_by_program(program, &history) {
                Ok(report) => report,
                Err(error) => return Err(CheckError::of(file, error)),
            };
            doubts::settle(self, &mut report, &mut history, &|rest| {
                self.check_by_program(program, rest)
            });
            report.attach_history(file, Loaded { history, format, warnings });
            report.record_durations(read, began);
            return Ok(report);
        }
        if let Err(error) = results::take_written_values(&mut history) {
            return Err(CheckError::of(file, error.into()));
        }
        let visibility = self.visibility().filter(|_| !self.has_requested_levels());
        let subject = match scanned {
            Some(scanned) => {
                let detected = || Subject::Transactions(Transactions::new(scanned.appends()));
                Some(self.configured_subject(&history).unwrap_or_else(detected))
            }
            None => self.subject(&history).filter(|_| visibility.is_none()),
        };
        match subject {
            Some(subject @ (Subject::Collection(_) | Subject::Transactions(_)))
                if self.guarantees.as_ref().is_some_and(Guarantees::are_only_for_objects) =>
            {
                return Err(CheckError::NotAnObject { file, subject });
            }
            None if self.required().linearizable && visibility.is_none() => {
                if let Some(why) = detect::why_undetected(&history) {
                    return Err(CheckError::NoModel {
                        file,
                        why: hints::with_keyed_hint(why, &history),
                    });
                }
            }
            _ => {}
        }
        let budget = self.new_budget();
        let check = |subject: Option<&Subject>, history: &History| {
            self.check_whole_sessions(subject, history, |history| {
                self.run_checks(subject, (history, scanned), Some(began), &budget)
            })
        };
        let checked = check(subject.as_ref(), &history).or_else(|error| {
            results::violation_despite(error, &mut history, |it| check(subject.as_ref(), it))
        });
        let mut report = match checked {
            Ok(report) => report,
            Err(EvaluationError::Collection(mut error)) => {
                error.what = hints::with_keyed_hint(error.what, &history);
                return Err(CheckError::of(file, error.into()));
            }
            Err(error) => return Err(CheckError::of(file, error)),
        };
        // A lock that returns tokens fits two models. Unless the user chose one, check both.
        let is_lock = subject == Some(Subject::Object(Model::FencingToken))
            && self.configured_subject(&history).is_none()
            && history.functions().any(|f| f == "release");
        if is_lock
            && report.verdict() != VerdictKind::Violation
            && let Ok(exclusion) = check(Some(&Subject::Object(Model::Mutex)), &history)
            && exclusion.verdict() != VerdictKind::Valid
        {
            report = exclusion;
            report.hint = Some(hints::EXPIRING_LOCK.to_owned());
        }
        if history.lacks_invocations && matches!(subject, Some(Subject::Object(_))) {
            caveats::mark_unordered(&mut report.guarantees);
            report.update_verdict();
        }
        // Choosing an engine that does not support the history is a usage error. Hitting any other
        // limit gives an UNKNOWN verdict.
        if let Some(bound) = &report.bound
            && let Resource::Engine(engine) = bound.resource
        {
            let what =
                bound.key.as_ref().map_or("this history".to_owned(), |key| format!("key {key}"));
            return Err(CheckError::Engine { file, engine, what, model: report.model });
        }
        let checked_as = report.subject.clone();
        doubts::settle(self, &mut report, &mut history, &|other| check(checked_as.as_ref(), other));
        // Look for hints that the model is misconfigured, which takes further searches. `check_as`
        // skips this, because a test run knows its workload's model.
        let hint = hints::hint(self, &report, &history, &budget.extended());
        report.hint = hint.or(report.hint);
        history.result_meanings = Some(report.result_meanings.clone());
        // A write's unchecked result may have reported the error that explains a violation.
        let has_foreign_writes = history.reading.is_foreign
            && history.functions().any(|f| matches!(f, "write" | "put"))
            && matches!(subject, Some(Subject::Object(_)));
        let is_valid = report.verdict() == VerdictKind::Valid;
        if let Some(subject) = subject.filter(|_| is_valid || has_foreign_writes) {
            let unchecked = caveats::unchecked_fields_warning(&history, &subject, is_lock);
            let timeouts = caveats::timeouts_warning(&history, &subject).filter(|_| is_valid);
            history.file_warnings.extend(unchecked.into_iter().chain(timeouts));
        }
        if is_valid {
            let unchecked = caveats::unchecked_refusals_warning(&history, &report.guarantees);
            history.file_warnings.extend(unchecked);
        }
        report.attach_history(file, Loaded { history, format, warnings });
        report.record_durations(read, began);
        Ok(report)
    }

    /// Calls `check`, and calls it again if a client continued after an indeterminate operation,
    /// with that client's other operations as one session. Returns the worse report.
    fn check_whole_sessions(
        &self,
        subject: Option<&Subject>,
        history: &History,
        check: impl Fn(&History) -> Result<Report, EvaluationError>,
    ) -> Result<Report, EvaluationError> {
        let report = check(history)?;
        let needs_sessions = match subject {
            Some(Subject::Object(_)) => !self.required().others.is_empty(),
            Some(Subject::Transactions(_)) => {
                self.required_levels() != [Level::STRICT_SERIALIZABLE]
            }
            Some(Subject::Collection(collection)) => {
                *collection == Collection::Monotonic { session: true }
            }
            None => false,
        };
        let is_open = needs_sessions && first_violated(&report.guarantees).is_none();
        let Some(rejoined) = is_open.then(|| history.with_rejoined_clients()).flatten() else {
            return Ok(report);
        };
        let again = check(&rejoined)?;
        let is_worse = first_violated(&again.guarantees).or(undecided(&again.guarantees)).is_some();
        Ok(if is_worse || report.findings().is_untested() { again } else { report })
    }

    /// Checks `text` in the compact format, which has no events and so no general [`History`].
    /// `began` is the time at which loading started.
    pub(super) fn check_compact_text(
        &self,
        file: String,
        text: &[u8],
        began: Instant,
    ) -> Result<Report, CheckError> {
        let history = &match read_compact_text(text) {
            Ok(history) => history,
            Err(error) => return Err(CheckError::of(file, error.into())),
        };
        let (read, began) = (milliseconds(began.elapsed()), Instant::now());
        let subject = Subject::Transactions(Transactions::new(history.appends()));
        let mut report = Report::new(Some(subject), history.len());
        if let Err(error) = self.add_transaction_results(&mut report, history, &self.new_budget()) {
            return Err(CheckError::of(file, error));
        }
        (report.file, report.format) = (file, "transactions".to_owned());
        report.record_durations(read, began);
        report.update_verdict();
        Ok(report)
    }

    /// Returns the reason why the requested shard of the keys cannot be checked on its own, if
    /// there is one.
    fn why_not_shardable(&self, history: &History) -> Option<String> {
        self.read.share.filter(|_| !self.has_model_program())?;
        if let Some(guarantee) = self.required().others.iter().find(|it| !it.is_local()) {
            return Some(format!("{guarantee} needs the whole history"));
        }
        Some(match self.configured_subject(history) {
            _ if self.visibility().is_some() => "this model needs the whole history".to_owned(),
            _ if self.has_requested_levels() => "transactions span several keys".to_owned(),
            None => "the model cannot be detected from one shard; use --model".to_owned(),
            Some(Subject::Object(Model::Etcd)) => "etcd requests span several keys".to_owned(),
            Some(Subject::Object(_)) if has_listings(history) => {
                "`list` spans several keys".to_owned()
            }
            Some(Subject::Object(_)) => return None,
            Some(other) => format!("{other} needs the whole history"),
        })
    }

    /// Creates the budget, which starts the clock if there is a time limit.
    pub(super) fn new_budget(&self) -> Budget {
        Budget::new(self.limits.limit, self.limits.memory)
    }

    /// Runs the checks that apply to `subject`, and returns the report. Their durations are
    /// measured only if `clock` is set.
    fn run_checks(
        &self,
        subject: Option<&Subject>,
        (history, scanned): (&History, Option<&history::History>),
        clock: Option<Instant>,
        budget: &Budget,
    ) -> Result<Report, EvaluationError> {
        let mut history = results::with_refusals_as_failures(history);
        if let Some(Subject::Object(Model::Kv { results: UpdateResults::Stated(meanings), .. })) =
            subject
            && meanings.is_empty()
        {
            empty_deletes(&history).into_iter().for_each(|id| history.to_mut().forget_result(id));
        }
        let history = &*history;
        let mut report = Report::new(subject.cloned(), history.len());
        report.memory.history = history.bytes();
        match subject {
            // A short run may end before its first operation. It tested nothing, which is not an
            // error.
            _ if history.is_empty() => {}
            Some(Subject::Collection(collection)) => {
                let check = |history: &History| {
                    collection_rows(history, collection, &self.required(), budget)
                };
                report.guarantees = check(history)?;
                let recheck = |reordered: &History| check(reordered).unwrap_or_default();
                confirm(&mut report.guarantees, (history, budget), &|_| false, &recheck);
            }
            Some(Subject::Transactions(_)) => {
                let transactions = match scanned {
                    Some(scanned) => scanned,
                    None => &history::History::from_operations(history)?,
                };
                self.add_transaction_results(&mut report, transactions, budget)?;
                isolation::attach_violating_operations(
                    &mut report.guarantees,
                    history,
                    transactions,
                );
                if !self.has_requested_levels() {
                    let check = |clocks| {
                        let required = Guarantees { clocks, ..self.required() };
                        let row =
                            durability::check_no_lost_writes(history, transactions, &required);
                        row.into_iter().collect::<Vec<_>>()
                    };
                    let mut rows = check(self.required().clocks);
                    name_assumptions(&mut rows, self.stated_clocks(history), &|weaker, _| {
                        check(weaker.clocks)
                    });
                    report.guarantees.extend(rows);
                }
            }
            Some(Subject::Object(model)) => {
                self.add_object_results(&mut report, history, Some(model), clock, budget)?;
            }
            None => match self.visibility() {
                Some(visibility) => {
                    visibility.name().clone_into(&mut report.model);
                    report.guarantees = vec![visibility.row(history)?];
                    let recheck = |reordered: &History| Vec::from_iter(visibility.row(reordered));
                    confirm(&mut report.guarantees, (history, budget), &|_| false, &recheck);
                }
                None => self.add_object_results(&mut report, history, None, clock, budget)?,
            },
        }
        match subject {
            _ if history.is_empty() => {}
            Some(Subject::Object(model)) => {
                self.mark_uncheckable_requests(&mut report.guarantees);
                self.add_unchecked_results(model, history, &mut report);
            }
            None => self.mark_uncheckable_requests(&mut report.guarantees),
            Some(subject) => self.add_unchecked_requests(subject, &mut report.guarantees),
        }
        report.add_outcomes_and_findings(
            Outcomes::of(history),
            Findings::of_events(history.named_events()),
        );
        Ok(report)
    }

    /// Returns the isolation levels that decide the verdict, and those that are only reported and
    /// do not affect it.
    fn required_and_extra_levels(&self) -> (Vec<Level>, Vec<Level>) {
        let required = self.required_levels();
        let mut others = isolation::well_known().to_vec();
        others.retain(|level| self.extra == Extra::Everything && !required.contains(level));
        (required, others)
    }

    fn add_transaction_results(
        &self,
        report: &mut Report,
        history: &history::History,
        budget: &Budget,
    ) -> Result<(), EvaluationError> {
        let (required, others) = self.required_and_extra_levels();
        let (checked, notes) =
            isolation::check_within(history, (&required, &others), &self.elle_levels, budget);
        report.proof = checked.explanation_text(self.has_requested_levels());
        for note in notes {
            let needs_newline = !report.proof.is_empty() && !report.proof.ends_with('\n');
            report.proof += &format!("{}note: {note}\n", if needs_newline { "\n" } else { "" });
        }
        report.hint = caveats::session_causal_warning(&required, &checked.report);
        report.orders = checked.witness_orders();
        report.guarantees = checked.rows;
        let stopwatch = Stopwatch::new(self.certify);
        let verify = || {
            isolation::verified_levels(history, &checked.report, self.certify, &budget.extended())
        };
        for (level, accepted) in stopwatch.time(verify)? {
            report.mark_verified(&level.to_string(), accepted);
            for elle in self.elle_levels.iter().filter(|it| it.has_witness() && it.basis() == level)
            {
                report.mark_verified(&elle.to_string(), accepted);
            }
        }
        report.milliseconds.certify = stopwatch.total().map(milliseconds);
        Ok(())
    }

    /// Checks a history of single objects, such as registers, and fills the empty `report`.
    /// `model` is `None` if no operation observed any state, so that no model was detected.
    fn add_object_results(
        &self,
        report: &mut Report,
        history: &History,
        model: Option<&Model>,
        clock: Option<Instant>,
        budget: &Budget,
    ) -> Result<(), EvaluationError> {
        let required = self.required();
        let searched = model.filter(|_| required.linearizable || self.extra != Extra::Nothing);
        let mut verdict = None;
        let mut misfit = None;
        if let Some(model) = searched {
            let check = |history: &History| {
                let memory = report.memory;
                let mut report = Report::new(report.subject.clone(), history.len());
                report.memory = memory;
                report.record_meanings(history);
                let verdict =
                    self.check_linearizability(&mut report, history, model, clock, budget)?;
                Ok::<_, EvaluationError>((report, verdict))
            };
            let interpreted =
                with_each_meaning(history, model, check, |(_, verdict)| verdict.as_ref())?;
            match interpreted.misfit {
                Some((violation, _)) => {
                    misfit = Some(caveats::misfit_results(&violation, history));
                    *report = violation;
                }
                None => (*report, verdict) = interpreted.checked,
            }
        }
        let options = &Spec::consistency(model, required.clocks);
        let all = self.extra == Extra::Everything;
        let stated = self.stated_clocks(history);
        let mut rows = GuaranteeCheck { guarantees: &required, all, options }.rows_within(
            history,
            verdict.as_ref(),
            stated,
            &budget.extended(),
        );
        // Linearizability implies the other guarantees.
        let is_linearizable = matches!(verdict, Some(Verdict::Valid(_)));
        let is_exact = |row: &Row| is_linearizable || keeps_ties(row, model, required.clocks);
        let claimed = GuaranteeCheck { guarantees: &required, all: false, options };
        let recheck = |reordered: &History| claimed.rows_within(reordered, None, stated, budget);
        confirm(&mut rows, (history, budget), &is_exact, &recheck);
        match verdict {
            Some(Verdict::Valid(witness)) => {
                if report.result_meanings.iter().all(Option::is_none)
                    && searched.is_some_and(|model| !model.is_tested_by(history))
                {
                    rows[0].tested = Some(0);
                }
                report.witness = Some(witness);
            }
            Some(Verdict::Unknown(bound)) => report.bound = Some(bound),
            None if searched.is_some() => {
                rows.insert(0, Row::new(LINEARIZABLE, required.linearizable, Status::Unknown));
                match misfit {
                    Some(why) => rows[0].why = Some(why),
                    None => mark_undecided(&mut rows[0], history),
                }
            }
            None if required.linearizable => {
                rows.insert(
                    0,
                    Row { tested: Some(0), ..Row::new(LINEARIZABLE, true, Status::Held) },
                );
            }
            Some(Verdict::Invalid(_)) | None => {}
        }
        let linearization = report.accepted_linearization;
        let sequential_order = model.filter(|_| linearization.is_none()).and_then(|model| {
            verify_sequential_row(&mut rows, history, model, (options, &budget.extended()))
        });
        for guarantee in Guarantee::hierarchy() {
            let implied = sequential_order.filter(|_| Guarantee::Sequential.implies(*guarantee));
            if let Some(accepted) = linearization.or(implied) {
                report.mark_verified(guarantee.as_str(), accepted);
            }
        }
        report.guarantees = rows;
        Ok(())
    }

    /// Searches for a linearization. Adds the counterexample to `report` if there is none.
    /// Returns `None` if the verdict depends on the order of events with equal times.
    fn check_linearizability(
        &self,
        report: &mut Report,
        history: &History,
        model: &Model,
        clock: Option<Instant>,
        budget: &Budget,
    ) -> Result<Option<Verdict>, EvaluationError> {
        let stopwatch = Stopwatch::new(self.certify && clock.is_some());
        let is_needed = !self.omits_witness || history.has_unordered_ties;
        let order = if is_needed { WholeOrder::Needed } else { WholeOrder::Omitted };
        let mut limits = self.limits;
        // The checks with different meanings share the time limit.
        if !report.result_meanings.is_empty() {
            limits.limit = budget.remaining();
        }
        let Checked { examined: Examined { verdict, parts, engines, memory }, mut accepted } =
            linearizability::examine_timed(history, model, &limits, &stopwatch, order)?;
        (report.keys, report.engines, report.memory.engines) = (parts, engines, memory);
        let verdict = match verdict {
            Verdict::Valid(witness) if history.has_unordered_ties => {
                let (limits, warnings) = ((&self.limits, budget), &mut report.warnings);
                client_order::verdict_with_ties(history, model, &witness, limits, warnings)
            }
            verdict => Some(verdict),
        };
        let Some(verdict) = verdict else { return Ok(None) };
        match &verdict {
            Verdict::Invalid(explanation) => {
                report.counterexample = Some(Counterexample::of(history, explanation));
            }
            Verdict::Valid(witness) => {
                // The witness may have been reordered since it was verified.
                if history.has_unordered_ties {
                    accepted = Some(stopwatch.time(|| witness::accept(history, model, witness))?);
                }
                report.milliseconds.certify = stopwatch.total().map(milliseconds);
                if let Some(accepted) = accepted {
                    client_order::record_verification(report, history, accepted);
                }
            }
            Verdict::Unknown(_) => {}
        }
        Ok(Some(verdict))
    }
}

/// Has the verifier replay a sequential order with `model`, if sequential consistency holds in `rows`.
/// It becomes undecided if the order is rejected.
fn verify_sequential_row(
    rows: &mut [Row],
    history: &History,
    model: &Model,
    (options, budget): (&options::Options, &Budget),
) -> Option<Accepted> {
    let name = Guarantee::Sequential.as_str();
    let row = rows.iter_mut().find(|row| row.guarantee == name && row.verdict == Status::Held)?;
    let order = check::sequential_order(history, options, budget)?;
    // The model accepts `nil` for a named initial value only in real time, which does not apply here.
    let mut replayed = model.clone();
    if let Model::Register { initial, nil } | Model::CasRegister { initial, nil } = &mut replayed
        && !initial.is_nil()
    {
        *nil = NilRead::Unknown;
    }
    let accepted = verify_sequential(history, &replayed, &order).ok()?;
    if accepted.is_none() {
        let why = format!("the order that was found does not explain every result as {model}");
        *row = Row { why: Some(why), ..Row::new(name, row.given, Status::Unknown) };
    }
    accepted
}

impl Report {
    /// Notes the meanings with which the results of the updates in `history` are checked.
    fn record_meanings(&mut self, history: &History) {
        self.result_meanings = history.result_meanings.clone().unwrap_or_default();
        for (f, meaning) in history.functions().zip(&self.result_meanings) {
            self.reading
                .extend(meaning.map(|meaning| format!("{f} with a result: checked as {meaning}")));
        }
    }

    /// Attaches the checked history to the report, with warnings about its `file`.
    fn attach_history(&mut self, file: String, Loaded { history, format, warnings }: Loaded) {
        if let Some(finding) = super::run_markers::missing_end(history.named_events()) {
            self.add(finding);
        }
        let of_file = warnings.iter().map(|it| it.message_with_excerpt(&history.first_skipped));
        self.warnings.splice(..0, of_file.chain(history.file_warnings.iter().cloned()));
        self.reading.splice(..0, history.reading.lines());
        if self.verdict() == VerdictKind::Valid {
            self.warnings.extend(caveats::coarse_clock_warning(&history));
        }
        if let Some(unread) = unread_fields::hint(self, &history) {
            let earlier = self.hint.take().map(|hint| hint + "; ");
            self.hint = Some(earlier.unwrap_or_default() + &unread);
        }
        // A cycle of transactions knows only the numbers of its processes.
        for process in history.clients.keys() {
            let name = format!(", {})  ", history.client(*process));
            self.proof = self.proof.replace(&format!(", process {process})  "), &name);
        }
        if history.numbers_records {
            self.reword_lines_as_records();
        }
        (self.file, self.format, self.history) = (file, format.to_string(), history);
    }

    /// Records the time for reading, and the time for checking since `began`.
    fn record_durations(&mut self, read: f64, began: Instant) {
        let times = &mut self.milliseconds;
        (times.read, times.check) =
            (read, milliseconds(began.elapsed()) - times.certify.unwrap_or(0.0));
    }
}

/// Returns `true` if `event` is an operation by a process that has a name instead of a number.
/// Jepsen's nemesis is exempt, because it is not a client.
pub(super) fn is_operation_of_named_process(event: &Event) -> bool {
    matches!(&event.process, Process::Named(name) if event.kind != EventType::Info && &**name != "nemesis")
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}
