//! Checks a growing history key by key, so that it may be larger than memory. The settled part of a linearizable
//! register is forgotten ([`Online`]), and the events of other keys wait on disk ([`ByKey`]).

use std::path::Path;
use std::{env, io};

use super::order::{Agreement, Delay};
use super::{ByKey, Tail};
use crate::history::{Event, Process, ReadError};
use crate::linearizability::Options;
use crate::model::Model;
use crate::online::{Online, OnlineError, Violation};
use crate::verdict::check::is_named_client;
use crate::verdict::guarantees::{Guarantees, Kept, LINEARIZABLE, Row};
use crate::verdict::{Finding, FindingKind, JudgeError};

/// What was found while the history grew.
#[derive(Debug)]
pub enum Found {
    /// No violation: each guarantee has held, or could not be decided.
    Rows(Vec<Row>),
    /// A violation; these are all events of its key.
    Violation(Vec<Event>),
}

/// Why such a file cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum GrowingError {
    /// It cannot be read.
    #[error("cannot read {file}")]
    File {
        /// The file.
        file: String,
        /// Why not.
        source: io::Error,
    },
    /// A line of it is no event.
    #[error(transparent)]
    Line(#[from] ReadError),
    /// An operation is by a process with a name.
    #[error(
        "{0}:{1}: only numbered processes are clients; say --map process=process to number them all"
    )]
    NamedClient(String, u32),
    /// A key of it cannot be judged.
    #[error("cannot judge {0}")]
    Key(String, #[source] Box<JudgeError>),
    /// Its events cannot be judged like this.
    #[error("{file}: {source}")]
    Online {
        /// The file.
        file: String,
        /// Why not; part of this error's own message.
        #[source]
        source: OnlineError,
    },
}

/// All that happened to a key so far: what was forgotten, too.
///
/// # Errors
/// When the file cannot be read again.
fn all_of_key(path: &Path, violation: &Violation) -> Result<Vec<Event>, GrowingError> {
    let (mut tail, mut all) = (Tail::open(path)?, Vec::new());
    let is_of_key =
        |event: &Event| matches!(event.process, Process::Client(_)) && event.key == violation.key;
    while let Some(events) = tail.more()? {
        all.extend(events.into_iter().filter(is_of_key));
    }
    all.extend(tail.last().into_iter().filter(is_of_key));
    Ok(all)
}

/// Such a file, with the verdict on it so far.
#[derive(Debug)]
pub struct Growing {
    tail: Tail,
    judge: Judge,
    delay: Delay,
    /// What [`ByKey`] needs, should it have to take over.
    settings: (Model, Guarantees, Options),
}

#[derive(Debug)]
enum Judge {
    /// With the first violation, after which nothing is checked. It goes by the order of lines, so it serves only
    /// while that agrees with the order of times.
    Registers(Box<Online>, Option<Violation>, Agreement),
    Keys(Box<ByKey>),
}

/// Starts a key-by-key check whose temporary file is beside the history.
fn by_key(
    tail: &Tail,
    (model, guarantees, options): (Model, Guarantees, Options),
) -> Result<Box<ByKey>, GrowingError> {
    let beside = tail.path.as_ref().map_or_else(env::temp_dir, |it| it.with_file_name("."));
    let keys = ByKey::new(model, guarantees, options, &beside);
    keys.map(Box::new).map_err(|why| GrowingError::Key(tail.name.clone(), why.into()))
}

impl Growing {
    /// Begins to judge by what [`ByKey::can_judge`].
    ///
    /// # Errors
    /// When no temporary file can be made.
    pub fn new(
        tail: Tail,
        model: Model,
        guarantees: Guarantees,
        options: Options,
    ) -> Result<Self, GrowingError> {
        let judge = match Online::new(model.clone(), options) {
            Ok(online) if guarantees.others.is_empty() => {
                Judge::Registers(Box::new(online), None, Agreement::default())
            }
            _ => Judge::Keys(by_key(&tail, (model.clone(), guarantees.clone(), options))?),
        };
        Ok(Growing { tail, judge, delay: Delay::default(), settings: (model, guarantees, options) })
    }

    /// The numbers of operations and keys so far.
    pub fn size(&self) -> (u64, usize) {
        match &self.judge {
            Judge::Registers(online, ..) => (online.operations(), online.keys()),
            Judge::Keys(keys) => keys.size(),
        }
    }

    /// Whether a guarantee is broken, whatever will follow.
    pub fn is_broken(&self) -> bool {
        match &self.judge {
            Judge::Registers(_, violation, _) => violation.is_some(),
            Judge::Keys(keys) => keys.is_broken(),
        }
    }

    /// Returns the violation that stands whatever follows, if one was found.
    pub fn violation(&self) -> Option<Finding> {
        match &self.judge {
            Judge::Registers(_, violation, _) => violation.as_ref().map(|violation| {
                let sentence = violation.explanation.sentence();
                Finding::new(FindingKind::Guarantee, sentence).named(LINEARIZABLE)
            }),
            Judge::Keys(keys) => keys.violation().cloned(),
        }
    }

    /// Whether reading in parts has given what the reader of whole files would.
    pub(super) fn is_plain(&self) -> bool {
        self.tail.is_plain
    }

    /// Whether a violation lacks the early events of its key, because they cannot be read again.
    pub fn forgets(&self) -> bool {
        matches!(self.judge, Judge::Registers(..)) && self.tail.path.is_none()
    }

    /// Judges the next events, and returns them; `None` if nothing has been written since.
    ///
    /// # Errors
    /// When it cannot be read, or has something else than events of the model.
    pub fn more(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
        let read = self.tail.more()?;
        let ready = self.delay.pass(read.as_deref().unwrap_or_default());
        self.add(&ready)?;
        Ok(read)
    }

    /// Judges a last line that has no end, when no more is written.
    ///
    /// # Errors
    /// As [`Self::more`].
    pub fn last(&mut self) -> Result<(), GrowingError> {
        self.last_events().map(drop)
    }

    /// Does what [`Self::last`] does, and returns the events of that line.
    pub(super) fn last_events(&mut self) -> Result<Vec<Event>, GrowingError> {
        let last = self.tail.last();
        let rest = [self.delay.flush(), last.clone()].concat();
        self.add(&rest).map(|()| last)
    }

    fn add(&mut self, events: &[Event]) -> Result<(), GrowingError> {
        let file = self.tail.name.clone();
        if let Some(event) = events.iter().find(|it| is_named_client(it)) {
            return Err(GrowingError::NamedClient(file, event.line));
        }
        if let (Judge::Registers(_, None, agreement), Some(path)) =
            (&mut self.judge, &self.tail.path)
            && !events.iter().all(|event| agreement.holds(event))
        {
            let mut keys = by_key(&self.tail, self.settings.clone())?;
            let mut again = Tail::open(path)?;
            while let Some(mut earlier) = again.more()? {
                earlier.retain(|event| event.line < events[0].line);
                keys.add(&earlier).map_err(|why| GrowingError::Key(file.clone(), why.into()))?;
            }
            self.judge = Judge::Keys(keys);
        }
        match &mut self.judge {
            Judge::Registers(_, Some(_), _) => {}
            Judge::Registers(online, violation, _) => {
                let found = events.iter().find_map(|event| online.add(event).transpose());
                let found = found.or_else(|| online.look().transpose()).transpose();
                *violation = found.map_err(|source| GrowingError::Online { file, source })?;
            }
            Judge::Keys(keys) => {
                keys.add(events).map_err(|why| GrowingError::Key(file, why.into()))?;
            }
        }
        Ok(())
    }

    /// The verdict, when no more is written.
    ///
    /// # Errors
    /// As [`Self::more`].
    pub fn finish(mut self) -> Result<Found, GrowingError> {
        let held = self.delay.flush();
        self.add(&held)?;
        let Tail { name: file, path, .. } = self.tail;
        let (mut online, violation) = match self.judge {
            Judge::Registers(online, violation, _) => (online, violation),
            Judge::Keys(mut keys) => {
                return keys.finish().map_err(|why| GrowingError::Key(file, why.into()));
            }
        };
        let violation = if violation.is_some() { Ok(violation) } else { online.finish() };
        Ok(match (violation.map_err(|source| GrowingError::Online { file, source })?, path) {
            (Some(violation), Some(path)) => Found::Violation(all_of_key(&path, &violation)?),
            (Some(violation), None) => Found::Violation(violation.events),
            (None, _) => Found::Rows(vec![match online.undecided() {
                Some(bound) => Row {
                    why: Some(bound.to_string()),
                    ..Row::new(LINEARIZABLE, true, Kept::Unknown)
                },
                None => Row {
                    tested: Some(if online.is_tested() { online.operations() } else { 0 }),
                    ..Row::new(LINEARIZABLE, true, Kept::Held)
                },
            }]),
        })
    }
}
