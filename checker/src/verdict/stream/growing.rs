//! Checks a history key by key while it is being written, so that it may be larger than memory. If
//! only linearizability of registers is checked, old events are discarded (`Online`). Otherwise,
//! events are stored on disk ([`ByKey`]).

use std::path::Path;
use std::{env, io};

use super::by_key::ByKey;
use super::reorder::{ReorderBuffer, TimestampOrderMonitor};
use super::tail::Tail;
use crate::engines::options::Options;
use crate::history::error::ReadError;
use crate::history::event::{Event, Process};
use crate::model::built_in::Model;
use crate::online::{Online, OnlineError, Violation};
use crate::verdict::check::is_operation_of_named_process;
use crate::verdict::error::EvaluationError;
use crate::verdict::finding::{Finding, FindingKind};
use crate::verdict::guarantees::{Guarantees, LINEARIZABLE, Row, Status};
use crate::verdict::spec::Spec;
use crate::verifier::Accepted;

/// The result of checking a growing history.
#[derive(Debug)]
pub enum StreamResult {
    /// No violation was found: each guarantee held or is undecided.
    Rows(Vec<Row>),
    /// A violation was found. Holds the events of the affected key.
    Violation(Vec<Event>),
}

/// An error in reading or checking a growing history.
#[derive(Debug, thiserror::Error)]
pub enum GrowingError {
    /// The file cannot be read.
    #[error("cannot read {file}")]
    File {
        /// The name of the history file.
        file: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A line is not a valid event.
    #[error(transparent)]
    Line(#[from] ReadError),
    /// An operation's `process` field is a string, but clients must be identified by numbers. Holds
    /// the file name and the line number.
    #[error(
        "{0}:{1}: the process is a string, but client processes must be numbers; \
         use --map process=process to assign a number to each name"
    )]
    NamedClient(String, u32),
    /// A key in the named file cannot be checked.
    #[error("cannot check {0}")]
    Key(String, #[source] Box<EvaluationError>),
    /// The online register checker rejected the events.
    #[error("{file}: {source}")]
    Online {
        /// The name of the history file.
        file: String,
        /// The underlying error, which is included in this error's message.
        #[source]
        source: OnlineError,
    },
}

/// Rereads the file, and returns all events of the key in `violation`, including those that were
/// discarded.
///
/// # Errors
/// If the file cannot be read again.
fn reread_key(path: &Path, violation: &Violation) -> Result<Vec<Event>, GrowingError> {
    let (mut tail, mut all) = (Tail::open(path)?, Vec::new());
    let is_of_key =
        |event: &Event| matches!(event.process, Process::Client(_)) && event.key == violation.key;
    while let Some(events) = tail.poll()? {
        all.extend(events.into_iter().filter(is_of_key));
    }
    all.extend(tail.last().into_iter().filter(is_of_key));
    Ok(all)
}

/// A growing history file, and the state of its check.
#[derive(Debug)]
pub struct Growing {
    tail: Tail,
    checker: IncrementalChecker,
    reorder_buffer: ReorderBuffer,
    /// The arguments for creating a [`ByKey`] checker, which takes over if the file's lines turn
    /// out not to be in timestamp order.
    settings: (Model, Guarantees, Options),
}

#[derive(Debug)]
enum IncrementalChecker {
    /// The online register checker, with the first violation that it found. Nothing is checked
    /// after a violation. This checker takes the order of lines as real-time order, so it is used
    /// only while the timestamps agree with that order.
    Registers(Box<Online>, Option<Violation>, TimestampOrderMonitor),
    Keys(Box<ByKey>),
}

/// Creates a [`ByKey`] checker whose temporary file is in the same directory as the history.
fn new_by_key_checker(
    tail: &Tail,
    (model, guarantees, options): (Model, Guarantees, Options),
) -> Result<Box<ByKey>, GrowingError> {
    let beside = tail.path.as_ref().map_or_else(env::temp_dir, |it| it.with_file_name("."));
    let keys = ByKey::new(model, guarantees, options, &beside);
    keys.map(Box::new).map_err(|why| GrowingError::Key(tail.name.clone(), why.into()))
}

impl Growing {
    /// Starts checking the events that `tail` reads. [`ByKey::supports`] must accept `model` and
    /// `guarantees`.
    ///
    /// # Errors
    /// If a temporary file cannot be created.
    pub fn new(
        tail: Tail,
        model: Model,
        guarantees: Guarantees,
        options: Options,
    ) -> Result<Self, GrowingError> {
        let checker = match Online::new(model.clone(), options) {
            Ok(online) if guarantees.others.is_empty() => IncrementalChecker::Registers(
                Box::new(online),
                None,
                TimestampOrderMonitor::default(),
            ),
            _ => IncrementalChecker::Keys(new_by_key_checker(
                &tail,
                (model.clone(), guarantees.clone(), options),
            )?),
        };
        Ok(Growing {
            tail,
            checker,
            reorder_buffer: ReorderBuffer::default(),
            settings: (model, guarantees, options),
        })
    }

    /// Takes from `spec` whether the store's clocks were stated.
    pub(super) fn with_clocks_of(mut self, spec: &Spec) -> Self {
        if let IncrementalChecker::Keys(keys) = &mut self.checker {
            keys.spec = std::mem::take(&mut keys.spec).with_clocks_of(spec);
        }
        self
    }

    /// Returns the numbers of operations and keys so far.
    pub(crate) fn size(&self) -> (u64, usize) {
        match &self.checker {
            IncrementalChecker::Registers(online, ..) => (online.operations(), online.keys()),
            IncrementalChecker::Keys(keys) => keys.size(),
        }
    }

    /// Returns a violation that no later events can undo, if one was found.
    pub(crate) fn violation(&self) -> Option<Finding> {
        match &self.checker {
            IncrementalChecker::Registers(online, violation, _) => {
                violation.as_ref().map(|violation| {
                    Finding::new(FindingKind::Guarantee, online.describe(violation))
                        .named(LINEARIZABLE)
                })
            }
            IncrementalChecker::Keys(keys) => keys.violation().cloned(),
        }
    }

    /// Returns `true` if incremental parsing has so far given the same events as parsing the whole
    /// file would.
    pub(super) fn matches_whole_file_parse(&self) -> bool {
        self.tail.matches_whole_file_parse
    }

    /// Reads, checks and returns the next events. Returns `None` if nothing new has been written.
    ///
    /// # Errors
    /// If the file cannot be read, or contains anything other than valid events for the model.
    pub fn poll(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
        let read = self.tail.poll()?;
        let ready = self.reorder_buffer.push_and_release(read.as_deref().unwrap_or_default());
        self.add(&ready)?;
        Ok(read)
    }

    /// Checks a final line that lacks a newline, and returns its events. Call this after writing has
    /// ended.
    pub(super) fn check_last_line(&mut self) -> Result<Vec<Event>, GrowingError> {
        let last = self.tail.last();
        let rest = [self.reorder_buffer.flush(), last.clone()].concat();
        self.add(&rest).map(|()| last)
    }

    fn add(&mut self, events: &[Event]) -> Result<(), GrowingError> {
        let file = self.tail.name.clone();
        if let Some(event) = events.iter().find(|it| is_operation_of_named_process(it)) {
            return Err(GrowingError::NamedClient(file, event.line));
        }
        if let (IncrementalChecker::Registers(_, None, order_monitor), Some(path)) =
            (&mut self.checker, &self.tail.path)
            && !events.iter().all(|event| order_monitor.observe_event(event))
        {
            let mut keys = new_by_key_checker(&self.tail, self.settings.clone())?;
            let mut reread = Tail::open(path)?;
            while let Some(mut earlier) = reread.poll()? {
                earlier.retain(|event| event.line < events[0].line);
                keys.add(&earlier).map_err(|why| GrowingError::Key(file.clone(), why.into()))?;
            }
            self.checker = IncrementalChecker::Keys(keys);
        }
        match &mut self.checker {
            IncrementalChecker::Registers(_, Some(_), _) => {}
            IncrementalChecker::Registers(online, violation, _) => {
                let found = events.iter().find_map(|event| online.add(event).transpose());
                let found = found.or_else(|| online.check().transpose()).transpose();
                *violation = found.map_err(|source| GrowingError::Online { file, source })?;
            }
            IncrementalChecker::Keys(keys) => {
                keys.add(events).map_err(|why| GrowingError::Key(file, why.into()))?;
            }
        }
        Ok(())
    }

    /// Returns the result. Call this after writing has ended.
    ///
    /// # Errors
    /// As [`Self::poll`].
    pub fn finish(self) -> Result<StreamResult, GrowingError> {
        Ok(self.finish_with_acceptance()?.0)
    }

    /// Like [`finish`](Self::finish), and returns the verifier's acceptance of the linearizations.
    pub(super) fn finish_with_acceptance(
        mut self,
    ) -> Result<(StreamResult, Option<Accepted>), GrowingError> {
        let held = self.reorder_buffer.flush();
        self.add(&held)?;
        let Tail { name: file, path, .. } = self.tail;
        let (mut online, violation) = match self.checker {
            IncrementalChecker::Registers(online, violation, _) => (online, violation),
            IncrementalChecker::Keys(mut keys) => {
                let result = keys.finish().map_err(|why| GrowingError::Key(file, why.into()))?;
                return Ok((result, keys.accepted));
            }
        };
        let violation = if violation.is_some() { Ok(violation) } else { online.finish() };
        let result =
            match (violation.map_err(|source| GrowingError::Online { file, source })?, path) {
                (Some(violation), Some(path)) => {
                    StreamResult::Violation(reread_key(&path, &violation)?)
                }
                (Some(violation), None) => StreamResult::Violation(violation.events),
                (None, _) => StreamResult::Rows(vec![match online.undecided() {
                    Some(bound) => Row {
                        why: Some(bound.to_string()),
                        ..Row::new(LINEARIZABLE, true, Status::Unknown)
                    },
                    None => Row {
                        tested: Some(if online.is_tested() { online.operations() } else { 0 }),
                        ..Row::new(LINEARIZABLE, true, Status::Held)
                    },
                }]),
            };
        Ok((result, online.accepted))
    }
}
