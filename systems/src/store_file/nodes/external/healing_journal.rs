//! Records the commands that heal the faults of external nodes, so that `rashomon heal` can run them
//! if this process is killed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::internal::os::journal::healing_command::HealingCommand;
use rashomon_nemesis::internal::os::journal::{
    CleanupJournal, JournalEntry, JournalError, Resource,
};

use crate::store_file::format::file::File;

/// Minimum length of a value that is replaced by its variable. A shorter one occurs by chance.
const MIN_VALUE_BYTES: usize = 3;

/// The journal of one run. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct HealingJournal(Option<Arc<OpenJournal>>);

#[derive(Debug)]
struct OpenJournal {
    /// The entries of the faults that are not healed yet, by the purpose of their commands.
    entries: Mutex<BTreeMap<String, JournalEntry>>,
    journal: CleanupJournal,
    /// The variables in the commands, with their values.
    variables: BTreeMap<String, String>,
    store_file: PathBuf,
}

impl HealingJournal {
    /// Returns a journal that records nothing, for nodes that end with the run.
    pub(crate) fn none() -> Self {
        HealingJournal(None)
    }

    /// Creates the journal of `run`, for the commands of `file`, whose path is `store_file`.
    pub(crate) fn begin(
        run: &RunDir,
        file: &File,
        store_file: &Path,
    ) -> Result<Self, JournalError> {
        Ok(HealingJournal(Some(Arc::new(OpenJournal {
            entries: Mutex::default(),
            journal: CleanupJournal::begin(&run.leases())?,
            variables: file.fault_variables.clone(),
            store_file: store_file.to_owned(),
        }))))
    }

    /// Records `script`, unless one with this `purpose` is recorded. It is stored with `{env:NAME}` in
    /// place of the values of variables.
    pub(crate) fn record(&self, purpose: &str, script: &str) -> Result<(), JournalError> {
        let Some(open) = self.0.as_ref().filter(|open| !open.entries().contains_key(purpose))
        else {
            return Ok(());
        };
        let entry = open.journal.record(Resource::Fault(HealingCommand {
            purpose: purpose.to_owned(),
            script: open.unexpand(script),
            store_file: open.store_file.clone(),
        }))?;
        open.entries().insert(purpose.to_owned(), entry);
        Ok(())
    }

    /// Records that the command with this `purpose` has succeeded, or is no longer needed.
    pub(crate) fn release(&self, purpose: &str) {
        self.0.iter().for_each(|open| drop(open.entries().remove(purpose)));
    }
}

impl OpenJournal {
    /// Returns `script` with `{env:NAME}` in place of the values of its variables.
    fn unexpand(&self, script: &str) -> String {
        let (mut unexpanded, mut rest) = (String::new(), script);
        while let Some(first) = rest.chars().next() {
            let is_here = |(_, value): &(&String, &String)| {
                value.len() >= MIN_VALUE_BYTES && rest.starts_with(*value)
            };
            let (text, length) =
                match self.variables.iter().filter(is_here).max_by_key(|(_, value)| value.len()) {
                    Some((name, value)) => (format!("{{env:{name}}}"), value.len()),
                    None => (first.to_string(), first.len_utf8()),
                };
            unexpanded += &text;
            rest = &rest[length..];
        }
        unexpanded
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<String, JournalEntry>> {
        self.entries.lock()
    }
}

impl Drop for OpenJournal {
    /// Leaves the faults that were not healed to `rashomon heal`.
    fn drop(&mut self) {
        std::mem::take(&mut *self.entries()).into_values().for_each(JournalEntry::keep);
    }
}
