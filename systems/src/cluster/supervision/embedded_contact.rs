//! The commands' contact with an embedded database, which is their use of its files.

use parking_lot::{Mutex, MutexGuard};
use rashomon_harness::internal::system::command_environment::ContactCounter;
use rashomon_nemesis::internal::inject::hosts::confinement::data_use::DataUse;

#[derive(Debug)]
pub(super) struct EmbeddedContact(Mutex<DataUse>);

impl EmbeddedContact {
    pub(super) fn new(data_use: DataUse) -> Self {
        EmbeddedContact(Mutex::new(data_use))
    }

    pub(super) fn data_use(&self) -> MutexGuard<'_, DataUse> {
        self.0.lock()
    }
}

impl ContactCounter for EmbeddedContact {
    fn count(&self) -> Option<u64> {
        Some(self.data_use().count())
    }

    fn why_recovery_is_untested(&self) -> Option<String> {
        let why = "no command reopened data from before a restart, so recovery was not tested; keep \
                   the database at a fixed path, such as $RASHOMON_DATA/db, instead of a new \
                   temporary one, and check what earlier executions wrote";
        self.data_use().has_skipped_recovery().then(|| why.to_owned())
    }
}
