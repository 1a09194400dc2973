//! Durable storage: one redb database per node, written by a dedicated thread.
//!
//! A commit with its fsync takes milliseconds, during which a node may submit many batches. The
//! thread writes all queued batches in one transaction (group commit) and reports the last one.
//! Redb transactions are atomic, and durable once `commit` returns; after a crash, redb recovers
//! the last committed one.
//!
//! A disk may also corrupt data. Redb's checksums are verified at every start, and a node with a
//! corrupt database refuses to start, because a node that has lost data must not rejoin under its
//! old id (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018). For
//! the same reason every commit uses two phases: with one phase, redb treats a corrupt transaction
//! as interrupted by a crash and rolls back to the previous one. One bit of redb's header, which
//! selects the last commit, has no checksum. If it flips, the node starts without that commit.
//!
//! A database in format 1, whose records are JSON, is converted when it is opened. The records and
//! the format number change in one transaction, so a crash leaves either the old format or the new
//! one.

use std::fs::File;
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread::JoinHandle;

use redb::{
    Database, DatabaseError, ReadableDatabase, ReadableTable, Table, TableDefinition,
    WriteTransaction,
};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc as channel;

use super::encoding::{self, Encode};
use super::faults::DiskFaults;
use super::volatile_file::{VolatileBackend, VolatileFile};
use crate::replica::{NodeId, Slot, Ticket, Write};

const RECORDS_TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("records");
const METADATA_TABLE: TableDefinition<'_, &str, &str> = TableDefinition::new("about");
const STORAGE_FORMAT: &str = "2";
const JSON_FORMAT: &str = "1";
const DATABASE_FILE_NAME: &str = "node.redb";

/// Identity of the node that a database belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DatabaseOwner {
    pub(super) cluster: String,
    pub(super) id: NodeId,
    pub(super) store: String,
}

/// An error in a node's storage.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The data directory cannot be created.
    #[error("cannot create the data directory {}", path.display())]
    Directory {
        /// Path of the data directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The database cannot be opened, read or written.
    #[error("cannot {doing} {}", path.display())]
    Database {
        /// The operation that failed, such as `open`.
        doing: &'static str,
        /// The database file.
        path: PathBuf,
        /// The underlying database error.
        source: Box<redb::Error>,
    },
    /// The database belongs to another node, cluster, store or version of this program.
    #[error(
        "{} was written for a different {what} (found {found}, expected {expected}); give each \
         node its own data directory",
        path.display()
    )]
    Foreign {
        /// The database file.
        path: PathBuf,
        /// Name of the property that differs: `format`, `cluster`, `store` or `node`.
        what: &'static str,
        /// The value in the database.
        found: String,
        /// The value that this node expects.
        expected: String,
    },
    /// The disk is full.
    #[error("cannot write to {}: the disk is full", path.display())]
    Full {
        /// The database file.
        path: PathBuf,
    },
    /// The database is corrupt.
    #[error(
        "{} is damaged: {why}; the node must not restart with this id, even with an empty disk: \
         remove it from the cluster and add a node with a new id",
        path.display()
    )]
    Corrupt {
        /// The database file.
        path: PathBuf,
        /// Description of the corruption.
        why: String,
    },
    /// The storage thread could not be started.
    #[error("cannot start the storage thread")]
    Thread(#[source] std::io::Error),
}

/// The contents of the database at startup.
#[derive(Debug)]
pub(super) struct StoredState {
    /// The encoded records with their storage keys, in key order.
    records: Vec<(Slot, Vec<u8>)>,
    /// Number of times that the node has started, including this start.
    pub(super) incarnation: u64,
    file: DatabaseFile,
}

impl StoredState {
    /// Decodes all records, in the order of their storage keys.
    pub(super) fn records<Record: DeserializeOwned>(
        self,
    ) -> Result<Vec<(Slot, Record)>, StorageError> {
        let read = |(slot, bytes): (Slot, Vec<u8>)| match encoding::read(&mut &bytes[..]) {
            Ok(record) => Ok((slot, record)),
            Err(error) => Err(self
                .file
                .corruption_error(format!("cannot decode the record at {slot:?}: {error}"))),
        };
        self.records.into_iter().map(read).collect()
    }
}

/// A handle to the storage thread. Dropping it waits for pending writes.
#[derive(Debug)]
pub(super) struct Storage {
    batches: Option<mpsc::Sender<WriteBatch>>,
    thread: Option<JoinHandle<()>>,
    commits: Arc<AtomicU64>,
}

type WriteBatch = (Ticket, Vec<Write<Box<dyn Encode>>>);

/// Channel on which the storage thread reports each commit, with the sequence number of the last
/// durable batch. An error is the final report.
pub(super) type CommitReports = channel::UnboundedReceiver<Result<Ticket, StorageError>>;

/// Converts a record from JSON to the current encoding; see [`encoding::from_json`].
pub(super) type MigrateRecordFn = fn(&[u8]) -> Result<Vec<u8>, String>;

/// Opens the database in `directory`, creating both if necessary, and starts the storage thread.
pub(super) fn open(
    directory: &Path,
    owner: &DatabaseOwner,
    disk: Arc<DiskFaults>,
    convert: MigrateRecordFn,
) -> Result<(Storage, CommitReports, StoredState), StorageError> {
    std::fs::create_dir_all(directory)
        .map_err(|source| StorageError::Directory { path: directory.to_owned(), source })?;
    let file = DatabaseFile { path: directory.join(DATABASE_FILE_NAME) };
    let database = file.open_or_create(directory, &disk)?;
    let incarnation = file.check_owner_and_migrate(&database, owner, convert)?;
    let stored =
        StoredState { records: file.read_records(&database)?, incarnation, file: file.clone() };
    let (batches, queue) = mpsc::channel();
    let commits = Arc::new(AtomicU64::new(0));
    let committed = commits.clone();
    let (reporter, reports) = channel::unbounded_channel();
    let thread = std::thread::Builder::new()
        .name(format!("storage-{}", owner.id))
        .spawn(move || {
            let mut queue = queue;
            while let Some(result) = file.commit_queued_batches(&database, &disk, &mut queue) {
                let failed = result.is_err();
                committed.fetch_add(u64::from(!failed), Ordering::Relaxed);
                if reporter.send(result).is_err() || failed {
                    break;
                }
            }
        })
        .map_err(StorageError::Thread)?;
    let storage = Storage { batches: Some(batches), thread: Some(thread), commits };
    Ok((storage, reports, stored))
}

impl Storage {
    /// Returns the shared counter of database commits.
    pub(super) fn commits(&self) -> Arc<AtomicU64> {
        self.commits.clone()
    }

    /// Queues a batch for writing. Completion or failure arrives through [`CommitReports`].
    pub(super) fn write<Record: Encode + 'static>(
        &self,
        ticket: Ticket,
        writes: Vec<Write<Record>>,
    ) {
        let erase_type = |write| match write {
            Write::Put(slot, record) => Write::Put(slot, Box::new(record) as Box<dyn Encode>),
            Write::Erase(from, to) => Write::Erase(from, to),
        };
        let writes = writes.into_iter().map(erase_type).collect();
        if let Some(batches) = &self.batches {
            // The thread ends early only after reporting a failure, which stops the node.
            let _ = batches.send((ticket, writes));
        }
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        self.batches = None;
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, the panic was already printed and its report channel is
            // closed.
            let _ = thread.join();
        }
    }
}

/// The database file's path, with the database operations as methods so that their errors can name
/// the file.
#[derive(Clone, Debug)]
struct DatabaseFile {
    path: PathBuf,
}

impl DatabaseFile {
    fn database_error(&self, doing: &'static str, source: impl Into<redb::Error>) -> StorageError {
        StorageError::Database { doing, path: self.path.clone(), source: Box::new(source.into()) }
    }

    fn corruption_error(&self, why: impl Into<String>) -> StorageError {
        StorageError::Corrupt { path: self.path.clone(), why: why.into() }
    }

    /// Opens the database in `directory`. A new one gets its name only once it is complete, because
    /// a file that a crash has left half-created cannot be told from a corrupt one.
    fn open_or_create(
        &self,
        directory: &Path,
        disk: &Arc<DiskFaults>,
    ) -> Result<Database, StorageError> {
        let failed = |error: std::io::Error| self.database_error("open", error);
        // The lock keeps a second process from replacing the new database. NFS cannot lock a directory.
        let directory = File::open(directory).map_err(failed)?;
        let _ = directory.lock();
        if self.path.try_exists().map_err(failed)? {
            return self.open(disk);
        }
        let incomplete = DatabaseFile { path: self.path.with_extension("new") };
        File::create(&incomplete.path).map_err(failed)?;
        let database = incomplete.open(disk)?;
        std::fs::rename(&incomplete.path, &self.path).map_err(failed)?;
        directory.sync_all().map_err(failed)?;
        Ok(database)
    }

    /// Opens the database and verifies every checksum in it.
    fn open(&self, disk: &Arc<DiskFaults>) -> Result<Database, StorageError> {
        let opened = panic::catch_unwind(AssertUnwindSafe(|| {
            let file = VolatileFile::open(&self.path, disk.clone());
            let file = file.map_err(|e| self.open_error(e))?;
            disk.register_file(&file);
            let database = Database::builder().create_with_backend(VolatileBackend(file));
            let mut database = database.map_err(|e| self.open_error(e))?;
            match database.check_integrity().map_err(|e| self.open_error(e))? {
                true => Ok(database),
                false => Err(self.corruption_error("the database checksums do not match")),
            }
        }));
        // Redb panics on some kinds of corruption; the panic message has already been printed.
        opened.unwrap_or_else(|_| {
            Err(self.corruption_error("the database library panicked while reading it"))
        })
    }

    fn open_error(&self, error: DatabaseError) -> StorageError {
        match error {
            DatabaseError::Storage(redb::StorageError::Corrupted(why)) => {
                self.corruption_error(why)
            }
            other => self.database_error("open", other),
        }
    }

    /// Begins a write transaction with redb's two-phase commit, so that a corrupt transaction is
    /// detected instead of being rolled back silently.
    fn begin_two_phase_write(
        &self,
        database: &Database,
        doing: &'static str,
    ) -> Result<WriteTransaction, StorageError> {
        let mut transaction = database.begin_write().map_err(|e| self.database_error(doing, e))?;
        transaction.set_two_phase_commit(true);
        Ok(transaction)
    }

    /// Checks that the database belongs to `owner`, or records the owner in a new database. Also
    /// migrates an old storage format, and increments and returns the node's start count.
    fn check_owner_and_migrate(
        &self,
        database: &Database,
        owner: &DatabaseOwner,
        convert: MigrateRecordFn,
    ) -> Result<u64, StorageError> {
        let doing = "write the metadata in";
        let transaction = self.begin_two_phase_write(database, doing)?;
        let mut metadata =
            transaction.open_table(METADATA_TABLE).map_err(|e| self.database_error(doing, e))?;
        let expected_metadata = [
            ("format", STORAGE_FORMAT.to_owned()),
            ("cluster", owner.cluster.clone()),
            ("store", owner.store.to_string()),
            ("node", owner.id.to_string()),
        ];
        let mut has_json = false;
        for (what, expected) in expected_metadata {
            let found = self.replace_metadata(&mut metadata, what, &expected)?;
            if what == "format" && found.as_deref() == Some(JSON_FORMAT) {
                has_json = true;
            } else if let Some(found) = found.filter(|found| *found != expected) {
                return Err(StorageError::Foreign {
                    path: self.path.clone(),
                    what,
                    found,
                    expected,
                });
            }
        }
        let before = self.replace_metadata(&mut metadata, "incarnation", "")?;
        let before: u64 = match before {
            Some(count) => count
                .parse()
                .map_err(|_| self.corruption_error("the stored restart counter is invalid"))?,
            None => 0,
        };
        let incarnation = before + 1;
        self.replace_metadata(&mut metadata, "incarnation", &incarnation.to_string())?;
        self.replace_metadata(&mut metadata, "version", env!("CARGO_PKG_VERSION"))?;
        drop(metadata);
        let mut records =
            transaction.open_table(RECORDS_TABLE).map_err(|e| self.database_error(doing, e))?;
        if has_json {
            self.migrate_json_records(&mut records, convert)?;
        }
        drop(records);
        transaction.commit().map_err(|e| self.database_error(doing, e))?;
        Ok(incarnation)
    }

    fn migrate_json_records(
        &self,
        records: &mut Table<'_, &[u8], &[u8]>,
        convert: MigrateRecordFn,
    ) -> Result<(), StorageError> {
        let doing = "convert the records in";
        let mut converted = Vec::new();
        for row in records.iter().map_err(|e| self.database_error(doing, e))? {
            let (key, json) = row.map_err(|e| self.database_error(doing, e))?;
            let record = convert(json.value()).map_err(|error| {
                self.corruption_error(format!(
                    "cannot decode the record at {:?}: {error}",
                    decode_slot(key.value())
                ))
            })?;
            converted.push((key.value().to_owned(), record));
        }
        for (key, record) in converted {
            records.insert(&key[..], &record[..]).map_err(|e| self.database_error(doing, e))?;
        }
        Ok(())
    }

    fn replace_metadata(
        &self,
        metadata: &mut Table<'_, &str, &str>,
        what: &str,
        value: &str,
    ) -> Result<Option<String>, StorageError> {
        let before = metadata
            .insert(what, value)
            .map_err(|e| self.database_error("write the metadata in", e))?
            .map(|found| found.value().to_owned());
        Ok(before)
    }

    fn read_records(&self, database: &Database) -> Result<Vec<(Slot, Vec<u8>)>, StorageError> {
        let doing = "read the records in";
        let transaction = database.begin_read().map_err(|e| self.database_error(doing, e))?;
        let table =
            transaction.open_table(RECORDS_TABLE).map_err(|e| self.database_error(doing, e))?;
        let mut records = Vec::new();
        for row in table.iter().map_err(|e| self.database_error(doing, e))? {
            let (key, value) = row.map_err(|e| self.database_error(doing, e))?;
            let slot = decode_slot(key.value()).ok_or_else(|| {
                self.corruption_error(format!("{:?} is not a valid storage key", key.value()))
            })?;
            records.push((slot, value.value().to_owned()));
        }
        Ok(records)
    }

    /// Waits for a batch of writes, commits it together with all other queued batches, and returns
    /// the sequence number of the last one. Returns `None` once the channel is closed.
    fn commit_queued_batches(
        &self,
        database: &Database,
        disk: &DiskFaults,
        queue: &mut mpsc::Receiver<WriteBatch>,
    ) -> Option<Result<Ticket, StorageError>> {
        let first = queue.recv().ok()?;
        if !disk.has_free_space() {
            return Some(Err(StorageError::Full { path: self.path.clone() }));
        }
        let batches = std::iter::once(first).chain(queue.try_iter());
        Some(self.commit_batches(database, batches))
    }

    fn commit_batches(
        &self,
        database: &Database,
        batches: impl Iterator<Item = WriteBatch>,
    ) -> Result<Ticket, StorageError> {
        let doing = "write to";
        let transaction = self.begin_two_phase_write(database, doing)?;
        let mut last = Ticket::NONE;
        let mut table =
            transaction.open_table(RECORDS_TABLE).map_err(|e| self.database_error(doing, e))?;
        for (ticket, writes) in batches {
            self.write_batch(&mut table, writes)?;
            last = ticket;
        }
        drop(table);
        transaction.commit().map_err(|e| self.database_error(doing, e))?;
        Ok(last)
    }

    fn write_batch(
        &self,
        table: &mut Table<'_, &[u8], &[u8]>,
        writes: Vec<Write<Box<dyn Encode>>>,
    ) -> Result<(), StorageError> {
        let doing = "write to";
        for write in writes {
            match write {
                Write::Put(slot, record) => {
                    let mut bytes = Vec::new();
                    record.write(&mut bytes).map_err(|e| {
                        self.corruption_error(format!("a record cannot be encoded: {e}"))
                    })?;
                    table
                        .insert(encode_slot(&slot).as_slice(), bytes.as_slice())
                        .map_err(|e| self.database_error(doing, e))?;
                }
                Write::Erase(from, to) => {
                    let (from, to) = (encode_slot(&from), encode_slot(&to));
                    table
                        .retain_in(from.as_slice()..=to.as_slice(), |_, _| false)
                        .map_err(|e| self.database_error(doing, e))?;
                }
            }
        }
        Ok(())
    }
}

/// Encodes a record's storage key as bytes that sort in the same order as [`Slot`] does.
fn encode_slot(slot: &Slot) -> Vec<u8> {
    match slot {
        Slot::Numbered(area, number) => {
            let mut bytes = vec![0, *area];
            bytes.extend_from_slice(&number.to_be_bytes());
            bytes
        }
        Slot::Named(area, name) => {
            let mut bytes = vec![1, *area];
            bytes.extend_from_slice(name.as_bytes());
            bytes
        }
    }
}

fn decode_slot(bytes: &[u8]) -> Option<Slot> {
    match bytes {
        [0, area, number @ ..] => {
            Some(Slot::Numbered(*area, u64::from_be_bytes(number.try_into().ok()?)))
        }
        [1, area, name @ ..] => Some(Slot::Named(*area, std::str::from_utf8(name).ok()?.into())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::super::faults::{NodeFault, NodeFaults};
    use super::*;

    fn owner() -> DatabaseOwner {
        DatabaseOwner { cluster: "test".to_owned(), id: NodeId(1), store: "raft".to_owned() }
    }

    /// An open database: its handle, its channel of commit reports, the node's start count, and the
    /// stored records.
    type OpenedDatabase<Record> = (Storage, CommitReports, u64, Vec<(Slot, Record)>);

    /// Opens a database with records of type `Record`.
    fn open<Record: DeserializeOwned + Encode>(
        directory: &Path,
        disk: Arc<DiskFaults>,
    ) -> Result<OpenedDatabase<Record>, StorageError> {
        let (storage, reports, stored) =
            super::open(directory, &owner(), disk, encoding::from_json::<Record>)?;
        let incarnation = stored.incarnation;
        Ok((storage, reports, incarnation, stored.records()?))
    }

    fn arb_slot() -> impl Strategy<Value = Slot> {
        let number = prop_oneof![0u64..10, Just(255), Just(256), Just(u64::MAX)];
        prop_oneof![
            (0u8..3, number).prop_map(|(area, number)| Slot::Numbered(area, number)),
            (0u8..3, "[a-cé]{0,3}").prop_map(|(area, name)| Slot::Named(area, name.into())),
        ]
    }

    fn arb_write() -> impl Strategy<Value = Write<u32>> {
        prop_oneof![
            3 => (arb_slot(), any::<u32>()).prop_map(|(slot, record)| Write::Put(slot, record)),
            1 => (arb_slot(), arb_slot()).prop_map(|(a, b)| Write::Erase(a.clone().min(b.clone()), a.max(b))),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(30))]

        #[test]
        fn encoded_storage_keys_keep_their_order(a in arb_slot(), b in arb_slot()) {
            prop_assert_eq!(encode_slot(&a).cmp(&encode_slot(&b)), a.cmp(&b));
            prop_assert_eq!(decode_slot(&encode_slot(&a)), Some(a));
        }

        /// However the storage thread groups batches into commits, reopening the database after the
        /// last commit finds all of them.
        #[test]
        fn batches_survive_reopening(runs in vec(vec(vec(arb_write(), 1..4), 0..8), 1..3)) {
            let directory = tempfile::tempdir().expect("a directory");
            let mut expected = BTreeMap::new();
            for (restarts, batches) in runs.into_iter().enumerate() {
                let (storage, mut reports, incarnation, records) =
                    open::<u32>(directory.path(), Arc::default()).expect("the database opens");
                prop_assert_eq!(incarnation, restarts as u64 + 1);
                let held: Vec<_> = expected.clone().into_iter().collect();
                prop_assert_eq!(records, held);
                let count = batches.len() as u64;
                for (number, writes) in batches.into_iter().enumerate() {
                    for write in &writes {
                        match write.clone() {
                            Write::Put(slot, record) => drop(expected.insert(slot, record)),
                            Write::Erase(from, to) => expected.retain(|at, _| *at < from || *at > to),
                        }
                    }
                    storage.write(Ticket(number as u64 + 1), writes);
                }
                let mut last = Ticket::NONE;
                while last < Ticket(count) {
                    let report = reports.blocking_recv().expect("a commit is reported");
                    let report = report.expect("the write succeeds");
                    prop_assert!(report > last, "reported batch numbers increase");
                    last = report;
                }
            }
        }
    }

    /// After a power loss at any moment, the database opens and contains every batch reported as
    /// durable, followed by at most a prefix of the later batches.
    #[test]
    fn durable_batches_survive_power_loss() {
        let mut lost = 0;
        for seed in 0..24 {
            let directory = tempfile::tempdir().expect("a directory");
            let faults = NodeFaults::default();
            let disk = faults.disk.clone();
            let (storage, mut reports, ..) =
                open::<String>(directory.path(), disk).expect("the database opens");
            // Slow down fsync, so that there are unsynced writes most of the time.
            faults.inject(NodeFault::Stall(Duration::from_millis(2)));
            let mut durable = Ticket::NONE;
            for number in 1..=100 {
                let record = format!("record {number}: {}", "x".repeat(50 * (number % 7) as usize));
                storage.write(Ticket(number), vec![Write::Put(Slot::Numbered(2, number), record)]);
                while let Ok(Ok(report)) = reports.try_recv() {
                    durable = report;
                }
                std::thread::sleep(Duration::from_micros(seed * 7));
            }
            faults.inject(NodeFault::PowerLoss(seed));
            drop(storage);
            while let Some(Ok(report)) = reports.blocking_recv() {
                durable = report;
            }
            let reopened = open::<String>(directory.path(), Arc::default());
            let (_, _, _, found) = reopened.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            let count = found.len() as u64;
            assert!(
                count >= durable.0,
                "seed {seed}: {count} records, but {durable:?} was durable"
            );
            for (position, (slot, record)) in found.iter().enumerate() {
                let number = position as u64 + 1;
                assert_eq!(*slot, Slot::Numbered(2, number), "seed {seed}");
                assert!(record.starts_with(&format!("record {number}:")), "seed {seed}");
            }
            lost += u32::from(count < 100);
        }
        assert!(lost > 12, "only {lost} of 24 runs lost writes");
    }

    /// Writes sixty records and returns the file's contents after a clean shutdown and after a
    /// crash.
    fn closed_and_crashed_files(directory: &Path) -> [Vec<u8>; 2] {
        let (storage, mut reports, ..) =
            open::<String>(directory, Arc::default()).expect("the database opens");
        for number in 1..=60 {
            let record = format!("record {number} of a log with something in it");
            storage.write(Ticket(number), vec![Write::Put(Slot::Numbered(2, number), record)]);
        }
        while reports.blocking_recv().expect("a commit is reported").expect("the write succeeds")
            < Ticket(60)
        {}
        let read =
            || std::fs::read(directory.join(DATABASE_FILE_NAME)).expect("the database file exists");
        let after_a_crash = read();
        drop(storage);
        [read(), after_a_crash]
    }

    /// If any byte of the file is corrupted, the node either refuses to start or recovers exactly
    /// the durable records.
    #[test]
    fn corruption_is_detected() {
        let directory = tempfile::tempdir().expect("a directory");
        for (intact, kind) in
            closed_and_crashed_files(directory.path()).into_iter().zip(["closed", "crashed"])
        {
            let path = directory.path().join(DATABASE_FILE_NAME);
            let used: Vec<usize> = (0..intact.len()).filter(|at| intact[*at] != 0).collect();
            let mut detected = 0;
            for at in used.iter().step_by(1 + used.len() / 80) {
                let mut damaged = intact.clone();
                damaged[*at] ^= 0x11;
                std::fs::write(&path, damaged).expect("the database file is writable");
                match open::<String>(directory.path(), Arc::default()) {
                    Ok((_storage, _reports, _, found)) => {
                        assert_eq!(found.len(), 60, "{kind}, byte {at}");
                        let is_intact = |(slot, record): &(Slot, String)| {
                            let Slot::Numbered(2, number) = slot else { return false };
                            *record == format!("record {number} of a log with something in it")
                        };
                        assert!(found.iter().all(is_intact), "{kind}, byte {at}");
                    }
                    Err(error) => {
                        assert!(error.to_string().contains(DATABASE_FILE_NAME), "{error}");
                        detected += 1;
                    }
                }
            }
            assert!(
                detected > 5,
                "{kind}: only {detected} corruptions detected in {} used bytes",
                used.len()
            );
        }
    }

    /// Writes a database in storage format 1, which the first release used: each record is encoded
    /// as JSON.
    fn write_format_1(directory: &Path, records: &[String]) {
        let database = Database::create(directory.join(DATABASE_FILE_NAME)).unwrap();
        let transaction = database.begin_write().unwrap();
        let mut metadata = transaction.open_table(METADATA_TABLE).unwrap();
        for (key, value) in
            [("format", "1"), ("cluster", "test"), ("store", "raft"), ("node", "n1")]
        {
            metadata.insert(key, value).unwrap();
        }
        let mut table = transaction.open_table(RECORDS_TABLE).unwrap();
        for (number, json) in (0..).zip(records) {
            table.insert(&encode_slot(&Slot::Numbered(0, number))[..], json.as_bytes()).unwrap();
        }
        drop((metadata, table));
        transaction.commit().unwrap();
    }

    /// A record type with integer map keys. JSON stores them as strings, so the format migration
    /// works only if it decodes records with their own type.
    type IntKeyedRecord = BTreeMap<u16, u64>;

    fn read_int_keyed_records(
        directory: &Path,
        disk: Arc<DiskFaults>,
    ) -> Result<Vec<IntKeyedRecord>, StorageError> {
        let (.., records) = open::<IntKeyedRecord>(directory, disk)?;
        Ok(records.into_iter().map(|(_, record)| record).collect())
    }

    #[test]
    fn a_power_loss_during_the_conversion_of_format_1_loses_nothing() {
        let expected: Vec<IntKeyedRecord> = (0..300).map(|count| [(7, count)].into()).collect();
        let json: Vec<String> = (0..300).map(|count| format!(r#"{{"7":{count}}}"#)).collect();
        for seed in 0..12 {
            let directory = tempfile::tempdir().unwrap();
            write_format_1(directory.path(), &json);
            let faults = NodeFaults::default();
            faults.inject(NodeFault::Stall(Duration::from_millis(3)));
            std::thread::scope(|scope| {
                scope.spawn(|| drop(read_int_keyed_records(directory.path(), faults.disk.clone())));
                std::thread::sleep(Duration::from_millis(seed * seed));
                faults.inject(NodeFault::PowerLoss(seed));
            });
            for _ in 0..2 {
                assert_eq!(
                    read_int_keyed_records(directory.path(), Arc::default()).unwrap(),
                    expected
                );
            }
        }
    }

    #[test]
    fn a_failed_conversion_leaves_format_1_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        write_format_1(directory.path(), &[r#"{"7":1}"#.into(), r#""text""#.into()]);
        let error = read_int_keyed_records(directory.path(), Arc::default()).unwrap_err();
        assert!(matches!(error, StorageError::Corrupt { .. }), "{error}");
        let (.., records) = open::<serde_json::Value>(directory.path(), Arc::default()).unwrap();
        assert_eq!(records[0].1, serde_json::json!({ "7": 1 }));
    }

    #[test]
    fn record_of_the_wrong_type_is_reported_as_corruption() {
        let directory = tempfile::tempdir().expect("a directory");
        let (storage, ..) =
            open::<u32>(directory.path(), Arc::default()).expect("the database opens");
        storage.write(Ticket(1), vec![Write::Put(Slot::Numbered(0, 0), 5)]);
        drop(storage);
        let error =
            open::<String>(directory.path(), Arc::default()).expect_err("5 is not a string");
        assert!(matches!(error, StorageError::Corrupt { .. }), "{error}");
        assert!(error.to_string().contains(DATABASE_FILE_NAME), "{error}");
    }
}
