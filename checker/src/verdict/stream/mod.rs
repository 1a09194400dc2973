//! Checks a history while it is being written. The final report is that of the whole file.
//!
//! ```no_run
//! use rashomon_checker::Spec;
//! use rashomon_checker::verdict::stream::INTERVAL;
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

mod by_key;
mod growing;
mod key_file;
mod repeated;
mod tail;

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

pub use by_key::ByKey;
pub use growing::{Found, Growing, GrowingError};
pub use repeated::Repeated;
pub use tail::Tail;

use super::subject::Subject;
use super::{CheckError, Finding, Findings, OutcomeCounter, Report, Spec};
use crate::history::{Event, Format, History, LoadError, Loaded};
use crate::model::{Model, NilRead};
use crate::online::Online;

/// How long to wait before looking for more events.
pub const INTERVAL: Duration = Duration::from_millis(200);

/// A history that is being checked while it grows.
#[derive(Debug)]
pub struct Stream {
    spec: Spec,
    name: String,
    mode: Mode,
    violation: Option<Finding>,
}

#[derive(Debug)]
enum Mode {
    /// Each key is checked separately, in bounded memory.
    Keys { model: Model, growing: Box<Growing>, counter: OutcomeCounter, recorded: Findings },
    /// The whole file is checked again whenever it has grown.
    Whole { path: PathBuf, repeated: Repeated, next: Instant, size: (u64, usize) },
}

impl Spec {
    /// Starts to check a file that is being written.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn follow_file(&self, path: impl AsRef<Path>) -> Result<Stream, CheckError> {
        let path = path.as_ref();
        let mode = match self.model_of_keys(|| has_keys(path)) {
            Ok(model) => self.by_keys(Tail::open(path)?, model)?,
            Err(_) => {
                let (path, repeated) = (path.to_owned(), Repeated::new(path.to_owned()));
                Mode::Whole { path, repeated, next: Instant::now(), size: (0, 0) }
            }
        };
        Ok(Stream { spec: self.clone(), name: path.display().to_string(), mode, violation: None })
    }

    /// Starts to check JSON lines from a pipe. Messages call it `name`.
    ///
    /// # Errors
    /// When the keys of this history cannot be checked separately.
    pub fn follow_reader(
        &self,
        reader: impl Read + Send + 'static,
        name: &str,
    ) -> Result<Stream, CheckError> {
        let model = self.model_of_keys(|| true).map_err(CheckError::NeedsFile)?;
        let mode = self.by_keys(Tail::new(Box::new(reader), name.to_owned()), model)?;
        Ok(Stream { spec: self.clone(), name: name.to_owned(), mode, violation: None })
    }

    /// Returns the model if the history can be read line by line and checked key by key, and else its subject.
    fn model_of_keys(&self, has_keys: impl FnOnce() -> bool) -> Result<Model, Subject> {
        let registers = Model::CasRegister { initial: Default::default(), nil: NilRead::Absent };
        let subject = self.named_subject(&History::default(), Format::Jsonl);
        let subject = subject.unwrap_or(Subject::Object(registers));
        let Subject::Object(model) = &subject else { return Err(subject) };
        let required = self.required();
        let has_our_lines = self.map.is_none()
            && self.read.format.is_none_or(|format| format == Format::Jsonl)
            && self.read.keyed != Some(true);
        let are_registers = required.others.is_empty() && Online::can_judge(model);
        let is_suitable = has_our_lines
            && self.levels.is_empty()
            && ByKey::can_judge(model, &required)
            && (are_registers || self.system.is_some() || self.model.is_some() && has_keys());
        if is_suitable { Ok(model.clone()) } else { Err(subject) }
    }

    fn by_keys(&self, tail: Tail, model: Model) -> Result<Mode, GrowingError> {
        let growing = Box::new(Growing::new(tail, model.clone(), self.required(), self.limits)?);
        let (counter, recorded) = Default::default();
        Ok(Mode::Keys { model, growing, counter, recorded })
    }
}

/// Whether a file begins with JSON lines that name their keys. Other forms can only be read as a whole.
fn has_keys(path: &Path) -> bool {
    let first = Tail::open(path).and_then(|mut tail| tail.more());
    first.is_ok_and(|events| events.iter().flatten().any(|event| event.key.is_some()))
}

impl Stream {
    /// Checks what was written since the last call. Returns `None` if there is nothing to do yet: call again after
    /// [`INTERVAL`]. Otherwise returns the new events, if the history is read event by event.
    ///
    /// # Errors
    /// When the input is not a history, or does not fit the specification.
    pub fn poll(&mut self) -> Result<Option<Vec<Event>>, CheckError> {
        match &mut self.mode {
            Mode::Keys { growing, counter, recorded, .. } => {
                let events = growing.more()?;
                count(events.as_deref().unwrap_or_default(), counter, recorded);
                if self.violation.is_none() {
                    let certain = recorded.iter().find(|it| it.is_certain_violation());
                    self.violation = growing.violation().or_else(|| certain.cloned());
                }
                Ok(events)
            }
            Mode::Whole { next, .. } if Instant::now() < *next => Ok(None),
            Mode::Whole { repeated, next, size, .. } => {
                let checked = repeated.judge(|path| self.spec.check_file(path));
                *next = Instant::now() + repeated.rest;
                let Some(report) = checked.transpose()? else { return Ok(None) };
                *size = (report.operations as u64, report.keys);
                self.violation = self.violation.take().or(report.certain_violation().cloned());
                Ok(Some(Vec::new()))
            }
        }
    }

    /// Returns the first violation that stands whatever follows.
    pub fn violation(&self) -> Option<&Finding> {
        self.violation.as_ref()
    }

    /// Returns the numbers of operations and keys checked so far.
    pub fn size(&self) -> (u64, usize) {
        match &self.mode {
            Mode::Keys { growing, .. } => growing.size(),
            Mode::Whole { size, .. } => *size,
        }
    }

    /// Returns the key-by-key check, if that is how this history is checked.
    pub fn into_growing(self) -> Option<Growing> {
        match self.mode {
            Mode::Keys { growing, .. } => Some(*growing),
            Mode::Whole { .. } => None,
        }
    }

    /// Treats the history as complete, and returns its report. For a violation that was found key by key, the
    /// report covers the operations on that key.
    ///
    /// # Errors
    /// As [`Self::poll`].
    pub fn finish(self) -> Result<Report, CheckError> {
        let (Stream { spec, name, mode, .. }, began) = (self, Instant::now());
        let (model, mut growing, mut counter, mut recorded) = match mode {
            Mode::Whole { path, .. } => return spec.check_file(path),
            Mode::Keys { model, growing, counter, recorded } => (model, growing, counter, recorded),
        };
        count(&growing.last_events()?, &mut counter, &mut recorded);
        let ((operations, keys), forgets) = (growing.size(), growing.forgets());
        let outcomes = counter.outcomes().clone();
        match growing.finish()? {
            Found::Rows(rows) => {
                let subject = Subject::Object(model);
                let mut report =
                    Report::of_rows(subject, operations as usize, rows, outcomes, recorded);
                (report.file, report.format, report.keys) = (name, Format::Jsonl.to_string(), keys);
                Ok(report)
            }
            Found::Violation(events) => {
                let history = History::from_events(&events)
                    .map_err(|error| LoadError::History { file: name.clone(), error })?;
                let loaded = Loaded { history, format: Format::Jsonl, warnings: Vec::new() };
                let mut report = spec.check_loaded(name, loaded, began)?;
                report.add_history(outcomes, recorded);
                report.warnings.extend(forgets.then(|| FORGOTTEN.to_owned()));
                Ok(report)
            }
        }
    }
}

const FORGOTTEN: &str =
    "old operations of a pipe are not kept, so a stale value may be reported as never written";

fn count(events: &[Event], counter: &mut OutcomeCounter, recorded: &mut Findings) {
    for event in events {
        counter.add(event);
        recorded.extend(Finding::of_event(event));
    }
}
