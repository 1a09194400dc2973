//! The specification of a check: how to read a history, and what it must satisfy.

use std::io::{self, Read};
use std::path::Path;
use std::time::Instant;

use super::check::etcd_report;
use super::check::visibility::Visibility;
use super::error::CheckError;
use super::guarantees::Guarantees;
use super::guarantees::assumptions::UNSTATED_CLOCKS;
use super::input::detect::{self, ModelChoice};
use super::input::merge;
use super::input::subject::{Subject, Transactions};
use super::report::Report;
use crate::consistency::clocks::Clocks;
use crate::consistency::options;
use crate::engines::options::Options;
use crate::history::error::{Problem, ReadError};
use crate::history::fields::mapping::Mapping;
use crate::history::format::Format;
use crate::history::formats::whole_text::Interpretation;
use crate::history::key_shard::Share;
use crate::history::loading::rotated::Rotated;
use crate::history::operation::History;
use crate::history::read::decode::read_into_memory;
use crate::history::read::{LoadError, Loaded, ReadOptions, load_interpreted};
use crate::model::built_in::{Model, UpdateResults};
#[cfg(feature = "program")]
use crate::program::model::ModelProgram;
use crate::transactions::elle_models::ElleLevel;
use crate::transactions::input::read::{self, is_compact_text};
use crate::transactions::level::{Isolation, Level, Order};

/// Number of bytes at the start of a history that are examined for the compact text format.
const PEEKED_BYTES: u64 = 4096;

/// The settings of a check: how to read a history, and what it must satisfy.
///
/// By default the format and the model are detected, objects must be linearizable, and transactions
/// must be strictly serializable. Each setter corresponds to a flag of `rashomon check`, and
/// accepts `None` for the default.
#[derive(Clone, Debug, Default)]
pub struct Spec {
    pub(super) model: Option<ModelChoice>,
    #[cfg(feature = "program")]
    pub(super) program: Option<ModelProgram>,
    pub(super) guarantees: Option<Guarantees>,
    pub(super) clocks: Option<Clocks>,
    pub(super) levels: Vec<Level>,
    pub(super) elle_levels: Vec<ElleLevel>,
    /// The model of the system's workload, and the guarantees that the system claims.
    pub(super) system: Option<(Subject, Guarantees)>,
    pub(super) read: ReadOptions,
    pub(super) map: Option<Mapping>,
    pub(super) limits: Options,
    pub(super) certify: bool,
    pub(super) extra: Extra,
    keeps_operations: bool,
    pub(super) keeps_outline: bool,
    pub(super) omits_witness: bool,
}

/// Additional properties to check and report. They do not affect the verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Extra {
    /// No additional properties.
    #[default]
    Nothing,
    /// Also check linearizability, if the history is of single objects such as registers.
    Linearizability,
    /// Also check every known guarantee on single objects, and the well-known isolation levels on
    /// transactions.
    Everything,
}

/// Returns the error for a history that cannot be opened or read.
pub(super) fn unreadable(name: &str, error: io::Error) -> CheckError {
    let (file, problem) = (name.to_owned(), Problem::Io(error));
    LoadError::from(ReadError { file, position: None, problem }).into()
}

impl Spec {
    /// Returns the default specification.
    pub fn new() -> Self {
        Spec::default()
    }

    /// Sets the model, such as `"cas-register(0)".parse::<ModelChoice>()?`.
    #[must_use]
    pub fn model(self, model: impl Into<Option<ModelChoice>>) -> Self {
        Spec { model: model.into(), ..self }
    }

    /// Uses an external program as the model, in place of any other. Only linearizability is
    /// checked then.
    #[cfg(feature = "program")]
    #[must_use]
    pub fn model_program(self, program: impl Into<Option<ModelProgram>>) -> Self {
        Spec { program: program.into(), ..self }
    }

    /// Returns whether an external program implements the model.
    pub(crate) fn has_model_program(&self) -> bool {
        #[cfg(feature = "program")]
        return self.program.is_some();
        #[cfg(not(feature = "program"))]
        false
    }

    /// Sets the guarantees that objects must satisfy, in place of linearizability.
    #[must_use]
    pub fn guarantees(self, guarantees: impl Into<Option<Guarantees>>) -> Self {
        Spec { guarantees: guarantees.into(), ..self }
    }

    /// Sets the kind of clocks that the store uses to order writes. Unless this or the
    /// [guarantees](Self::guarantees) name them, a violation that needs perfect clocks is undecided.
    #[must_use]
    pub fn clocks(self, clocks: impl Into<Option<Clocks>>) -> Self {
        Spec { clocks: clocks.into(), ..self }
    }

    /// Adds isolation levels that transactions must satisfy, in place of strict serializability.
    #[must_use]
    pub fn levels(mut self, levels: impl IntoIterator<Item = Level>) -> Self {
        for level in levels {
            if !self.levels.contains(&level) {
                self.levels.push(level);
            }
        }
        self
    }

    /// Sets the file format.
    #[must_use]
    pub fn format(mut self, format: impl Into<Option<Format>>) -> Self {
        self.read.format = format.into();
        self
    }

    /// Sets whether values are `[key value]` pairs, as `jepsen.independent` writes them.
    #[must_use]
    pub fn keyed(mut self, keyed: impl Into<Option<bool>>) -> Self {
        self.read.keyed = keyed.into();
        self
    }

    /// Sets the mapping from the fields of input records to the fields of events.
    #[must_use]
    pub fn map(self, map: impl Into<Option<Mapping>>) -> Self {
        Spec { map: map.into(), ..self }
    }

    /// Checks only one shard of the keys. [`Report::merge`] combines the reports of all shards.
    #[must_use]
    pub fn share(mut self, share: impl Into<Option<Share>>) -> Self {
        self.read.share = share.into();
        self
    }

    /// Sets the limits of the check. The default counts search steps, so that the verdict is the
    /// same on every machine; the command line uses `Options::within` with 60 seconds. Time and
    /// memory limits also apply to the checks of transactions and of weaker guarantees. Without a
    /// time limit, those checks use their own fixed step limits.
    #[must_use]
    pub fn limits(self, limits: Options) -> Self {
        Spec { limits, ..self }
    }

    /// Sets whether the verifier, which always runs, is timed and may use the whole time limit.
    /// Otherwise it takes linear time, which can leave a weak isolation level
    /// [unverified](super::report::Report::is_verified).
    #[must_use]
    pub fn certify(self, certify: bool) -> Self {
        Spec { certify, ..self }
    }

    /// Returns the clocks of the [required](Self::required) guarantees, unless nobody stated them.
    /// A `history` can record that.
    pub(super) fn stated_clocks(&self, history: &History) -> Option<Clocks> {
        let is_recorded = history.named_events().iter().any(|event| &*event.f == UNSTATED_CLOCKS);
        let is_unstated = is_recorded || self.system.is_none();
        let required = self.required();
        let is_open = is_unstated && self.clocks.is_none() && required.leave_clocks_open();
        (!is_open).then_some(required.clocks)
    }

    /// Takes from `other`, which has the same required guarantees, whether their clocks were stated.
    #[cfg(feature = "stream")]
    pub(super) fn with_clocks_of(self, other: &Spec) -> Self {
        let guarantees = Some(self.required());
        Spec { guarantees, clocks: other.clocks, system: other.system.clone(), ..self }
    }

    /// Reads a file and checks it. `path` may also be a report directory of etcd's robustness tests.
    ///
    /// # Errors
    /// When the file is not a history, or does not fit the specification.
    pub fn check_file(&self, path: impl AsRef<Path>) -> Result<Report, CheckError> {
        let (path, began) = (path.as_ref(), Instant::now());
        let file = path.display().to_string();
        if !etcd_report::etcd_report_files(path).is_empty() {
            return self.check_merged(&[path]);
        }
        if self.can_use_fast_transaction_reader()
            && let Some(scanned) = read::scan(path)
            && let Some(report) = self.check_scanned(path, scanned, began)?
        {
            return Ok(report);
        }
        let opened = Rotated::open(path).map_err(|error| unreadable(&file, error))?;
        self.check_stream(opened, &file, Some(path).filter(|path| path.is_file()))
    }

    /// Like [`Self::check_reader`]. `path` is the file that `reader` reads, if it can be read again.
    fn check_stream(
        &self,
        mut reader: impl Read + Send,
        name: &str,
        path: Option<&Path>,
    ) -> Result<Report, CheckError> {
        let (began, mut bytes) = (Instant::now(), Vec::new());
        let peeked = reader.by_ref().take(PEEKED_BYTES).read_to_end(&mut bytes);
        peeked.map_err(|error| unreadable(name, error))?;
        // The compact format of other checkers, `r(key,value,session,transaction)`, has no events.
        if is_compact_text(&bytes) && self.read.share.is_none() && !self.has_model_program() {
            let text = read_into_memory(bytes.as_slice().chain(reader));
            let text = text.map_err(|error| unreadable(name, error))?;
            return self.check_compact_text(name.to_owned(), &text, began);
        }
        let mut reader = bytes.as_slice().chain(reader);
        let mut loaded = load_interpreted(&mut reader, name, self.read, self.interpretation())?;
        // The reader of JSON Lines has streamed past outcome fields if they first appear late.
        let was_streamed = loaded.format == Format::Jsonl && self.map.is_none();
        if let Some(path) = path.filter(|_| was_streamed && loaded.history.unused.has_outcomes()) {
            let mut file = Rotated::open(path).map_err(|error| unreadable(name, error))?;
            let mapping = Mapping::default();
            let general = Interpretation { map: Some(&mapping), ..self.interpretation() };
            loaded = load_interpreted(&mut file, name, self.read, general)?;
        }
        let numbers_records = loaded.history.numbers_records;
        let checked = self.check_loaded(name.to_owned(), loaded, began);
        checked.map_err(|error| if numbers_records { error.in_records() } else { error })
    }

    /// Returns the settings that affect what the fields of a record mean.
    pub(super) fn interpretation(&self) -> Interpretation<'_> {
        Interpretation {
            map: self.map.as_ref(),
            is_for_own_model: self.has_model_program(),
            keeps_delete_results: self.has_model_program(),
            merged: None,
        }
    }

    /// Reads several files as one history, such as one file for each client, and checks it. The
    /// events are ordered by their times. If two files use the same process number, the processes
    /// are numbered anew.
    ///
    /// # Errors
    /// As [`Self::check_file`], and when an event has no time.
    pub fn check_merged(&self, paths: &[impl AsRef<Path>]) -> Result<Report, CheckError> {
        let began = Instant::now();
        let files = paths.iter().map(AsRef::as_ref).flat_map(|path: &Path| {
            let files = etcd_report::etcd_report_files(path);
            if files.is_empty() { vec![path.to_owned()] } else { files }
        });
        let (name, loaded, watches) = merge::load(&Vec::from_iter(files), self)?;
        let name = if let [path] = paths { path.as_ref().display().to_string() } else { name };
        let mut report = self.check_loaded(name, loaded, began)?;
        if !watches.is_empty() {
            let budget = self.new_budget();
            let rows = etcd_report::watch_rows(&report, watches, &self.required(), &budget)?;
            report.guarantees.extend(rows);
            report.update_verdict();
        }
        Ok(report)
    }

    /// Checks a history in memory.
    ///
    /// # Errors
    /// When the history does not fit the specification.
    pub fn check(&self, history: History) -> Result<Report, CheckError> {
        let loaded = Loaded { history, format: Format::Jsonl, warnings: Vec::new() };
        self.check_loaded("history".to_owned(), loaded, Instant::now())
    }

    /// Returns whether the settings allow the fast reader for files of transactions, which supports
    /// no format options.
    fn can_use_fast_transaction_reader(&self) -> bool {
        let ReadOptions { format, keyed, share } = self.read;
        let is_plain = format.is_none() && keyed.is_none() && share.is_none() && self.map.is_none();
        is_plain
            && !self.keeps_operations
            && !self.has_model_program()
            && self.system.is_none()
            && self.model.as_ref().is_none_or(ModelChoice::is_transactional)
    }

    /// Returns the model that was set explicitly or by [`Self::system`], without detecting one from
    /// the operations.
    pub(super) fn configured_subject(&self, history: &History) -> Option<Subject> {
        let is_linearizable = self.requested().is_some_and(|requested| requested.linearizable);
        let chosen =
            self.model.as_ref().and_then(|choice| choice.resolve(history, is_linearizable));
        chosen.or_else(|| self.system.as_ref().map(|(subject, _)| subject.clone()))
    }

    /// Returns the model that was set, or else the one detected from the operations.
    pub(super) fn subject(&self, history: &History) -> Option<Subject> {
        let subject = self.configured_subject(history).or_else(|| detect::suggest(history));
        match subject {
            Some(Subject::Transactions(_)) => subject,
            // The user asked for isolation levels, so treat the history as transactions even if it
            // does not look like that.
            _ if self.has_requested_levels() => {
                Some(Subject::Transactions(Transactions::RwRegister))
            }
            _ => subject.map(|subject| self.strengthened(subject)),
        }
    }

    /// Returns the isolation levels that transactions must satisfy.
    pub(super) fn required_levels(&self) -> Vec<Level> {
        let is_long_fork = self.model.as_ref().and_then(ModelChoice::subject)
            == Some(&Subject::Transactions(Transactions::LongFork));
        if self.has_requested_levels() {
            self.levels.clone()
        } else if is_long_fork && self.guarantees.is_none() && self.system.is_none() {
            // Jepsen's `long-fork` checker looks only for long forks, so require only prefix
            // consistency, which forbids them.
            vec![Level::new(Isolation::PrefixConsistency, Order::Free)]
        } else {
            self.required().level().into_iter().collect()
        }
    }

    /// Returns whether the model says what updates return.
    pub(super) fn states_results(&self) -> bool {
        let subject = self.model.as_ref().and_then(ModelChoice::subject);
        matches!(
            subject,
            Some(Subject::Object(Model::Kv { results: UpdateResults::Stated(_), .. }))
        )
    }

    /// Returns whether the model says with which value the objects start.
    pub(super) fn names_initial_value(&self) -> bool {
        self.model.as_ref().is_some_and(ModelChoice::names_initial_value)
    }

    /// Returns whether the user requested any isolation levels.
    pub(super) fn has_requested_levels(&self) -> bool {
        !self.levels.is_empty() || !self.elle_levels.is_empty()
    }

    /// Returns the checker for elle-cli's `comments` or `sequential` model, if one of those was
    /// chosen.
    pub(super) fn visibility(&self) -> Option<Visibility> {
        self.model.as_ref().and_then(ModelChoice::visibility)
    }

    /// Returns the options for the guarantees weaker than linearizability.
    pub(super) fn consistency(model: Option<&Model>, clocks: Clocks) -> options::Options {
        match model {
            Some(model) => options::Options::of(model, clocks),
            None => options::Options { clocks, ..Default::default() },
        }
    }
}

#[doc(hidden)]
impl Spec {
    /// Like [`levels`](Self::levels), for those of Elle's consistency models that have no
    /// equivalent [`Level`].
    #[must_use]
    pub fn elle_levels(mut self, levels: impl IntoIterator<Item = ElleLevel>) -> Self {
        for level in levels {
            if !self.elle_levels.contains(&level) {
                self.elle_levels.push(level);
            }
        }
        self
    }

    /// Describes the system that produced the history: the model of its workload, and the
    /// guarantees that it claims. They apply unless [`model`](Self::model),
    /// [`guarantees`](Self::guarantees) or [`levels`](Self::levels) is set.
    #[must_use]
    pub fn system(self, subject: Subject, guarantees: Guarantees) -> Self {
        Spec { system: Some((subject, guarantees)), ..self }
    }

    /// Sets additional properties to check and report without affecting the verdict.
    #[must_use]
    pub fn extra(self, extra: Extra) -> Self {
        Spec { extra, ..self }
    }

    /// Keeps all operations in [`Report::history`]. Without this, a file that holds only
    /// transactions may be read by a faster reader that leaves that field empty.
    #[must_use]
    pub fn keep_operations(self) -> Self {
        Spec { keeps_operations: true, ..self }
    }

    /// Makes the faster reader leave an outline in [`Report::history`]. It has all events, but
    /// values only for the transactions that share a key with a counterexample.
    #[must_use]
    pub fn keep_outline(self) -> Self {
        Spec { keeps_outline: true, ..self }
    }

    /// Lets the report's witness be empty, which saves merging the orders of the keys. Each of them is
    /// still verified.
    #[must_use]
    pub fn omit_witness(self) -> Self {
        Spec { omits_witness: true, ..self }
    }

    /// Returns whether [`model`](Self::model), [`guarantees`](Self::guarantees) or
    /// [`levels`](Self::levels) is set.
    pub fn is_explicit(&self) -> bool {
        self.model.is_some()
            || self.has_model_program()
            || self.guarantees.is_some()
            || self.has_requested_levels()
    }

    /// Returns the guarantees that objects must satisfy.
    pub fn required(&self) -> Guarantees {
        let given = self.guarantees.as_ref().or(self.system.as_ref().map(|(_, given)| given));
        let given = given.cloned().unwrap_or_else(Guarantees::linearizable);
        let given = match &self.system {
            Some((_, claimed)) => given.with_default_clocks(claimed),
            _ => given,
        };
        Guarantees { clocks: self.clocks.unwrap_or(given.clocks), ..given }
    }

    /// Reads `reader` to its end and checks it. Messages refer to it as `name`.
    ///
    /// # Errors
    /// As [`Self::check_file`].
    pub fn check_reader(&self, reader: impl Read + Send, name: &str) -> Result<Report, CheckError> {
        self.check_stream(reader, name, None)
    }
}
