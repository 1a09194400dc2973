//! Checks a history while it is being written. The final report is that of the whole file.
//!
//! ```no_run
//! use rashomon_checker::Spec;
//! use rashomon_checker::internal::verdict::stream::INTERVAL;
//!
//! let mut stream = Spec::new().follow_file("history.jsonl")?;
//! while stream.violation().is_none() {
//!     if stream.poll()?.is_none() {
//!         std::thread::sleep(INTERVAL);
//!     }
//! }
//! println!("{}", stream.finish()?.why());
//! # Ok::<(), rashomon_checker::verdict::CheckError>(())
//! ```

pub mod by_key;
pub mod growing;
mod key_file;
mod reorder;
mod repeated;
mod spool;
pub mod tail;

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustc_hash::FxHashMap;

use super::error::{CheckError, EvaluationError};
use super::finding::{Finding, Findings, VerdictKind};
use super::guarantees::LINEARIZABLE;
use super::input::subject::Subject;
use super::outcomes::OutcomeCounter;
use super::report::Report;
use super::run_markers;
use super::spec::{Spec, unreadable};
use crate::history::error::{Problem, ReadError};
use crate::history::event::{Event, EventType, Process};
use crate::history::format::Format;
use crate::history::operation::History;
use crate::history::read::{LoadError, Loaded};
use crate::history::value::Value;
use crate::model::ModelError;
use crate::model::built_in::{Model, NilRead};
use crate::model::objects::keyspace::LIST;
use crate::model::objects::kv::results::is_update;
use crate::verdict::input::results::is_acknowledgement;
use by_key::ByKey;
use growing::{Growing, StreamResult};
use reorder::{MAX_BUFFERING_TIME, TieMonitor};
use repeated::Repeated;
use spool::Spool;
use tail::Tail;

/// The interval between polls for new events.
pub const INTERVAL: Duration = Duration::from_millis(200);

/// A history that is being checked while it grows.
#[derive(Debug)]
pub struct Stream {
    source: HistorySource,
    mode: CheckMode,
    violation: Option<Finding>,
    has_ended: bool,
}

#[derive(Debug)]
struct HistorySource {
    spec: Spec,
    name: String,
    path: PathBuf,
    /// The temporary copy at `path`, if the history comes from a pipe.
    spool: Option<Spool>,
}

#[derive(Debug)]
enum CheckMode {
    PerKey(Box<PerKeyCheck>),
    WholeFile(Box<WholeFileCheck>),
}

/// State for checking each key separately, in bounded memory. Supports only JSON lines with the
/// standard fields; any other input falls back to [`WholeFileCheck`].
#[derive(Debug)]
struct PerKeyCheck {
    model: Model,
    growing: Growing,
    counter: OutcomeCounter,
    recorded: Findings,
    last_marker: Option<Event>,
    ties: TieMonitor,
    /// The argument of each client's pending update, for the model `kv`.
    arguments: FxHashMap<Process, Value>,
}

/// Checks the whole file again whenever it has grown.
#[derive(Debug)]
struct WholeFileCheck {
    repeated: Repeated,
    next: Instant,
    size: (u64, usize),
    /// A violation in the file so far, and the time at which to report it. Lines may be written out
    /// of order, so later ones can still explain it.
    suspect: Option<(Finding, Instant)>,
}

impl Spec {
    /// Starts to check a file that is being written.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn follow_file(&self, path: impl AsRef<Path>) -> Result<Stream, CheckError> {
        let path = path.as_ref().to_owned();
        Stream::new(HistorySource {
            spec: self.clone(),
            name: path.display().to_string(),
            path,
            spool: None,
        })
    }

    /// Starts to check a pipe, which a thread copies to a temporary file. Messages refer to it as
    /// `name`.
    ///
    /// # Errors
    /// If the temporary file cannot be created.
    pub fn follow_reader(
        &self,
        reader: impl Read + Send + 'static,
        name: &str,
    ) -> Result<Stream, CheckError> {
        let spool = Spool::start(reader).map_err(|error| unreadable(name, error))?;
        let (name, path) = (name.to_owned(), spool.path().to_owned());
        Stream::new(HistorySource { spec: self.clone(), name, path, spool: Some(spool) })
    }

    /// Returns the model, if the history may be read line by line and checked key by key.
    fn per_key_model(&self) -> Option<Model> {
        let registers = Model::CasRegister { initial: Value::Nil, nil: NilRead::Absent };
        let subject = self.configured_subject(&History::default());
        let Subject::Object(model) = subject.unwrap_or(Subject::Object(registers)) else {
            return None;
        };
        let required = self.required();
        let is_standard_jsonl = self.map.is_none()
            && self.read.format.is_none_or(|format| format == Format::Jsonl)
            && self.read.keyed != Some(true);
        let is_known = self.system.is_some() || self.model.is_some() || required.others.is_empty();
        let is_suitable = is_standard_jsonl
            && is_known
            && !self.states_results()
            && !self.has_model_program()
            && !self.has_requested_levels()
            && self.visibility().is_none()
            && ByKey::supports(&model, &required);
        is_suitable.then_some(model)
    }
}

impl HistorySource {
    fn check(&self) -> Result<Report, CheckError> {
        if self.spool.is_none() {
            return self.spec.check_file(&self.path);
        }
        let copy = File::open(&self.path).map_err(|error| unreadable(&self.name, error))?;
        self.spec.check_reader(copy, &self.name)
    }

    /// Returns `true` if `event` shows that detecting the format or the model needs the whole file,
    /// so that the history cannot be checked incrementally.
    fn needs_whole_file(&self, event: &Event) -> bool {
        let spec = &self.spec;
        if &*event.f == LIST {
            return true;
        } else if spec.system.is_some() {
            return false;
        } else if event.kind != EventType::Invoke {
            // Only the check of a whole file names the results that it leaves unchecked.
            let may_be_unchecked =
                &*event.f == "delete" || &*event.f == "cas" && !spec.required().linearizable;
            return may_be_unchecked && matches!(event.value, Value::Bool(_));
        }
        let pair = event.value.as_list().filter(|items| items.len() == 2);
        let may_be_keyed = event.key.is_none()
            && spec.read.keyed.is_none()
            && pair.is_some_and(|pair| &*event.f != "cas" || pair[1].as_list().is_some());
        may_be_keyed || spec.model.is_none() && !["read", "write", "cas"].contains(&&*event.f)
    }
}

impl PerKeyCheck {
    /// Checks the next events. Returns `Err` if the history cannot be checked key by key.
    fn poll(&mut self, source: &HistorySource) -> Result<Option<Vec<Event>>, ()> {
        let events = self.growing.poll().map_err(drop)?;
        self.record_events(events.as_deref().unwrap_or_default(), source).map(|()| events)
    }

    fn record_events(&mut self, events: &[Event], source: &HistorySource) -> Result<(), ()> {
        for event in events {
            if source.spec.system.is_none() && self.is_update_with_result(event) {
                return Err(());
            }
            self.counter.add(event);
            self.ties.observe_event(event);
            self.recorded.extend(Finding::of_event(event));
            if run_markers::is_marker(event) {
                self.last_marker = Some(event.clone());
            }
        }
        // `system` is set only for a history that the test harness wrote, which is always in the
        // standard format.
        let matches_whole_file_parse =
            source.spec.system.is_some() || self.growing.matches_whole_file_parse();
        (matches_whole_file_parse && !events.iter().any(|event| source.needs_whole_file(event)))
            .then_some(())
            .ok_or(())
    }

    /// Returns whether `event` completes an update with a result whose meaning depends on all keys.
    fn is_update_with_result(&mut self, event: &Event) -> bool {
        if !is_update(&event.f) {
            return false;
        } else if event.kind == EventType::Invoke {
            self.arguments.insert(event.process.clone(), event.value.clone());
            return false;
        }
        let is_echo = self.arguments.remove(&event.process).as_ref() == Some(&event.value);
        let is_flag = matches!(event.value, Value::Bool(_));
        event.kind == EventType::Ok && !is_echo && (is_flag || !is_acknowledgement(&event.value))
    }

    fn violation(&self) -> Option<Finding> {
        let recorded = || self.recorded.iter().find(|it| it.is_certain_violation()).cloned();
        self.growing.violation().or_else(recorded)
    }

    /// Returns the report, or `None` if the file must be checked as a whole.
    fn finish(mut self, source: &HistorySource) -> Option<Report> {
        let (name, began) = (source.name.clone(), Instant::now());
        let last = self.growing.check_last_line().ok()?;
        self.record_events(&last, source).ok()?;
        self.recorded.extend(run_markers::missing_end(self.last_marker.as_slice()));
        let PerKeyCheck { model, growing, counter, recorded, ties, .. } = self;
        let ((operations, keys), outcomes) = (growing.size(), counter.outcomes().clone());
        // If there are no operations, let the whole-file reader report what is wrong.
        let (result, accepted) =
            growing.finish_with_acceptance().ok().filter(|_| operations > 0)?;
        match result {
            StreamResult::Rows(_) if ties.has_competing_ties => None,
            StreamResult::Rows(mut rows) => {
                source.spec.mark_uncheckable_requests(&mut rows);
                let subject = Subject::Object(model);
                let mut report =
                    Report::of_rows(subject, operations as usize, rows, outcomes, recorded);
                (report.file, report.format, report.keys) = (name, Format::Jsonl.to_string(), keys);
                if let Some(accepted) = accepted {
                    report.mark_verified(LINEARIZABLE, accepted);
                }
                report.update_verdict();
                Some(report)
            }
            StreamResult::Violation(events) => {
                let history = History::from_events(&events).ok()?;
                let loaded = Loaded { history, format: Format::Jsonl, warnings: Vec::new() };
                let mut report = source.spec.check_loaded(name, loaded, began).ok()?;
                report.add_outcomes_and_findings(outcomes, recorded);
                // Later lines may have explained the suspected violation. The other keys are then
                // still unchecked, so return `None` to check the whole file.
                (report.verdict() == VerdictKind::Violation).then_some(report)
            }
        }
    }
}

impl WholeFileCheck {
    fn new(path: &Path) -> Self {
        WholeFileCheck {
            repeated: Repeated::new(path.to_owned()),
            next: Instant::now(),
            size: (0, 0),
            suspect: None,
        }
    }

    /// Checks the file if it has grown and the next check is due. Returns `true` if it did.
    fn poll(&mut self, source: &HistorySource) -> Result<bool, CheckError> {
        if Instant::now() < self.next {
            return Ok(false);
        }
        let checked = self.repeated.check_if_grown(|_| source.check());
        self.next = Instant::now() + self.repeated.rest;
        let report = match checked {
            Some(Ok(report)) => report,
            // The file may still be too short to detect its format or model, so try again later.
            None
            | Some(Err(
                CheckError::NoModel { .. }
                | CheckError::Load(LoadError::Read(ReadError {
                    problem: Problem::Empty | Problem::UnknownFormat,
                    ..
                })),
            )) => return Ok(false),
            // A later listing may show that `nil` stands for an empty one.
            Some(Err(CheckError::Operations { error, .. })) if matches!(&*error, EvaluationError::Model(ModelError::MalformedValue { f, found: Value::Nil, .. }) if f == LIST) =>
            {
                return Ok(false);
            }
            Some(Err(error)) => return Err(error),
        };
        self.size = (report.operations as u64, report.keys);
        let first = report.history.operations().next();
        let hold = if first.is_some_and(|it| it.call_time().is_none()) {
            Duration::ZERO
        } else {
            MAX_BUFFERING_TIME
        };
        let due = self.suspect.take().map_or(Instant::now() + hold, |(_, due)| due);
        self.suspect = report.certain_violation().map(|finding| (finding.clone(), due));
        Ok(true)
    }

    fn violation(&self) -> Option<Finding> {
        self.suspect.clone().filter(|(_, due)| Instant::now() >= *due).map(|(finding, _)| finding)
    }
}

impl Stream {
    fn new(source: HistorySource) -> Result<Self, CheckError> {
        let mode = match source.spec.per_key_model() {
            Some(model) => {
                let HistorySource { spec, path, .. } = &source;
                let growing =
                    Growing::new(Tail::open(path)?, model.clone(), spec.required(), spec.limits)?
                        .with_clocks_of(spec);
                let (counter, recorded, ties, arguments) = Default::default();
                CheckMode::PerKey(Box::new(PerKeyCheck {
                    model,
                    growing,
                    counter,
                    recorded,
                    last_marker: None,
                    ties,
                    arguments,
                }))
            }
            None => CheckMode::WholeFile(Box::new(WholeFileCheck::new(&source.path))),
        };
        Ok(Stream { source, mode, violation: None, has_ended: false })
    }

    /// Checks what was written since the last call. Returns `None` if there is nothing to do yet:
    /// call again after [`INTERVAL`]. Otherwise returns the new events, if the history is read
    /// event by event.
    ///
    /// # Errors
    /// When the input is not a history, or does not fit the specification.
    pub fn poll(&mut self) -> Result<Option<Vec<Event>>, CheckError> {
        let is_complete = self.source.spool.as_mut().map_or(Ok(false), Spool::is_complete);
        let is_complete = is_complete.map_err(|error| unreadable(&self.source.name, error))?;
        let (events, violation) = match &mut self.mode {
            CheckMode::PerKey(keys) => match keys.poll(&self.source) {
                Ok(events) => (events, keys.violation()),
                Err(()) => {
                    self.mode =
                        CheckMode::WholeFile(Box::new(WholeFileCheck::new(&self.source.path)));
                    (Some(Vec::new()), None)
                }
            },
            CheckMode::WholeFile(_) if is_complete => (None, None),
            CheckMode::WholeFile(whole) => {
                (whole.poll(&self.source)?.then(Vec::new), whole.violation())
            }
        };
        self.violation = self.violation.take().or(violation);
        self.has_ended = is_complete && events.is_none();
        Ok(events)
    }

    /// Whether the pipe has been closed, so that only [`Self::finish`] remains. A file never ends
    /// by itself.
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns the first violation that no later events can undo.
    pub fn violation(&self) -> Option<&Finding> {
        self.violation.as_ref()
    }

    /// Returns the numbers of operations and keys checked so far.
    pub fn size(&self) -> (u64, usize) {
        match &self.mode {
            CheckMode::PerKey(keys) => keys.growing.size(),
            CheckMode::WholeFile(whole) => whole.size,
        }
    }

    /// Returns the underlying key-by-key checker, or `None` if the file is rechecked as a whole.
    pub fn into_growing(self) -> Option<Growing> {
        match self.mode {
            CheckMode::PerKey(keys) => Some(keys.growing),
            CheckMode::WholeFile(_) => None,
        }
    }

    /// Treats the history as complete, and returns its report. For a violation that was found key
    /// by key, the report covers the operations on that key.
    ///
    /// # Errors
    /// As [`Self::poll`].
    pub fn finish(self) -> Result<Report, CheckError> {
        let report = match self.mode {
            CheckMode::PerKey(keys) => keys.finish(&self.source),
            CheckMode::WholeFile(_) => None,
        };
        report.map_or_else(|| self.source.check(), Ok)
    }
}
