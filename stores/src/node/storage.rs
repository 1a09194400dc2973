//! The disk: one redb database per node, written by a thread of its own.
//!
//! A commit with its fsync takes milliseconds, and a core may have persisted many batches by then:
//! the thread takes everything that is waiting into one transaction (group commit), commits it,
//! and reports the last ticket. Redb's transactions are atomic and durable when they return; after
//! a crash, the last one committed is found again.
//!
//! A disk may also return other bytes than were written. Redb's checksums are verified at every
//! start, and a node with a damaged disk does not start, because a node that has lost data must not
//! return under its old number (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based
//! Storage", FAST 2018). For the same reason every commit has two phases: with one phase, redb
//! treats a damaged transaction like one that a crash has interrupted, and returns to the one
//! before.
//!
//! A database of format 1, whose records are JSON, is converted when it is opened. The records and the format number
//! change in one transaction, so a crash leaves either the old format or the new one.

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
use super::faults::Disk;
use super::volatile::{Held, VolatileFile};
use crate::replica::{NodeId, Slot, Ticket, Write};

const RECORDS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("records");
const ABOUT: TableDefinition<'_, &str, &str> = TableDefinition::new("about");
const FORMAT: &str = "2";
const JSON_FORMAT: &str = "1";
const FILE: &str = "node.redb";

/// The owner of the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) cluster: String,
    pub(super) id: NodeId,
    pub(super) store: String,
}

/// Why the disk cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The directory cannot be made.
    #[error("cannot create the data directory {}", path.display())]
    Directory {
        /// The directory.
        path: PathBuf,
        /// The error of the system.
        source: std::io::Error,
    },
    /// The database cannot be opened, read or written.
    #[error("cannot {doing} {}", path.display())]
    Database {
        /// The attempted operation.
        doing: &'static str,
        /// The database file.
        path: PathBuf,
        /// The error of the database.
        source: Box<redb::Error>,
    },
    /// The database belongs to another node, cluster, store or version of this program.
    #[error(
        "{} holds the data of another {what} ({found}, not {expected}); give each node a data \
         directory of its own",
        path.display()
    )]
    Foreign {
        /// The database file.
        path: PathBuf,
        /// What differs.
        what: &'static str,
        /// The value in the database.
        found: String,
        /// The value of this node.
        expected: String,
    },
    /// The disk is full.
    #[error("there is no room for {}", path.display())]
    Full {
        /// The database file.
        path: PathBuf,
    },
    /// A record is not as it was written.
    #[error(
        "{} is damaged: {why}; the node must not start again under this number, also not with an \
         empty disk: remove it from the cluster and add another under a new number",
        path.display()
    )]
    Corrupt {
        /// The database file.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// The thread that writes could not be started.
    #[error("cannot start the storage thread")]
    Thread(#[source] std::io::Error),
}

/// The content of the disk.
#[derive(Debug)]
pub(super) struct Found {
    /// Every record as bytes, in the order of slots.
    records: Vec<(Slot, Vec<u8>)>,
    /// The number of starts of the node, this one included.
    pub(super) incarnation: u64,
    file: File,
}

impl Found {
    /// Every record, in the order of slots.
    pub(super) fn records<Record: DeserializeOwned>(
        self,
    ) -> Result<Vec<(Slot, Record)>, StorageError> {
        let read = |(slot, bytes): (Slot, Vec<u8>)| match encoding::read(&mut &bytes[..]) {
            Ok(record) => Ok((slot, record)),
            Err(error) => Err(self.file.corrupt(format!("the record in {slot:?}: {error}"))),
        };
        self.records.into_iter().map(read).collect()
    }
}

/// The open database; dropping it waits for the write under way.
#[derive(Debug)]
pub(super) struct Storage {
    batches: Option<mpsc::Sender<Batch>>,
    thread: Option<JoinHandle<()>>,
    commits: Arc<AtomicU64>,
}

type Batch = (Ticket, Vec<Write<Box<dyn Encode>>>);

/// The reports of the thread: the last durable ticket, or a failure, after which there are no more.
pub(super) type Reports = channel::UnboundedReceiver<Result<Ticket, StorageError>>;

/// Converts a record from JSON to the current encoding; see [`encoding::from_json`].
pub(super) type Convert = fn(&[u8]) -> Result<Vec<u8>, String>;

/// Opens the database in the directory, creating both if need be.
pub(super) fn open(
    directory: &Path,
    owner: &Owner,
    disk: Arc<Disk>,
    convert: Convert,
) -> Result<(Storage, Reports, Found), StorageError> {
    std::fs::create_dir_all(directory)
        .map_err(|source| StorageError::Directory { path: directory.to_owned(), source })?;
    let file = File { path: directory.join(FILE) };
    let database = file.open(&disk)?;
    let incarnation = file.claim(&database, owner, convert)?;
    let found = Found { records: file.read(&database)?, incarnation, file: file.clone() };
    let (batches, waiting) = mpsc::channel();
    let commits = Arc::new(AtomicU64::new(0));
    let committed = commits.clone();
    let (reporter, reports) = channel::unbounded_channel();
    let thread = std::thread::Builder::new()
        .name(format!("storage-{}", owner.id))
        .spawn(move || {
            let mut waiting = waiting;
            while let Some(result) = file.write_waiting(&database, &disk, &mut waiting) {
                let failed = result.is_err();
                committed.fetch_add(u64::from(!failed), Ordering::Relaxed);
                if reporter.send(result).is_err() || failed {
                    break;
                }
            }
        })
        .map_err(StorageError::Thread)?;
    let storage = Storage { batches: Some(batches), thread: Some(thread), commits };
    Ok((storage, reports, found))
}

impl Storage {
    /// A counter of the durable transactions.
    pub(super) fn commits(&self) -> Arc<AtomicU64> {
        self.commits.clone()
    }

    /// Starts to write a batch. If the thread has failed, there is a report.
    pub(super) fn write<Record: Encode + 'static>(
        &self,
        ticket: Ticket,
        writes: Vec<Write<Record>>,
    ) {
        let any = |write| match write {
            Write::Put(slot, record) => Write::Put(slot, Box::new(record) as Box<dyn Encode>),
            Write::Erase(from, to) => Write::Erase(from, to),
        };
        let writes = writes.into_iter().map(any).collect();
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
            // A panic of the thread has been printed and has closed its reports.
            let _ = thread.join();
        }
    }
}

/// The database file, with its path for errors.
#[derive(Clone, Debug)]
struct File {
    path: PathBuf,
}

impl File {
    fn error(&self, doing: &'static str, source: impl Into<redb::Error>) -> StorageError {
        StorageError::Database { doing, path: self.path.clone(), source: Box::new(source.into()) }
    }

    fn corrupt(&self, why: impl Into<String>) -> StorageError {
        StorageError::Corrupt { path: self.path.clone(), why: why.into() }
    }

    /// Opens the database and verifies every checksum in it.
    fn open(&self, disk: &Arc<Disk>) -> Result<Database, StorageError> {
        let opened = panic::catch_unwind(AssertUnwindSafe(|| {
            let file = VolatileFile::open(&self.path, disk.clone());
            let file = file.map_err(|e| self.cannot_open(e))?;
            disk.holds(&file);
            let database = Database::builder().create_with_backend(Held(file));
            let mut database = database.map_err(|e| self.cannot_open(e))?;
            match database.check_integrity().map_err(|e| self.cannot_open(e))? {
                true => Ok(database),
                false => Err(self.corrupt("its checksums do not match")),
            }
        }));
        // Redb panics over some damage; what it says has been printed.
        opened.unwrap_or_else(|_| Err(self.corrupt("it cannot be read")))
    }

    fn cannot_open(&self, error: DatabaseError) -> StorageError {
        match error {
            DatabaseError::Storage(redb::StorageError::Corrupted(why)) => self.corrupt(why),
            other => self.error("open", other),
        }
    }

    /// Begins a transaction, whose commit has two phases; see the module.
    fn begin(
        &self,
        database: &Database,
        doing: &'static str,
    ) -> Result<WriteTransaction, StorageError> {
        let mut transaction = database.begin_write().map_err(|e| self.error(doing, e))?;
        transaction.set_two_phase_commit(true);
        Ok(transaction)
    }

    /// Checks the owner of the data, or sets it if the database is new, converts an old format, and counts the start.
    fn claim(
        &self,
        database: &Database,
        owner: &Owner,
        convert: Convert,
    ) -> Result<u64, StorageError> {
        let doing = "write the description in";
        let transaction = self.begin(database, doing)?;
        let mut about = transaction.open_table(ABOUT).map_err(|e| self.error(doing, e))?;
        let described = [
            ("format", FORMAT.to_owned()),
            ("cluster", owner.cluster.clone()),
            ("store", owner.store.to_string()),
            ("node", owner.id.to_string()),
        ];
        let mut has_json = false;
        for (what, expected) in described {
            let found = self.swap(&mut about, what, &expected)?;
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
        let before = self.swap(&mut about, "incarnation", "")?;
        let before: u64 = match before {
            Some(count) => {
                count.parse().map_err(|_| self.corrupt("its number of starts is invalid"))?
            }
            None => 0,
        };
        let incarnation = before + 1;
        self.swap(&mut about, "incarnation", &incarnation.to_string())?;
        self.swap(&mut about, "version", env!("CARGO_PKG_VERSION"))?;
        drop(about);
        let mut records = transaction.open_table(RECORDS).map_err(|e| self.error(doing, e))?;
        if has_json {
            self.convert(&mut records, convert)?;
        }
        drop(records);
        transaction.commit().map_err(|e| self.error(doing, e))?;
        Ok(incarnation)
    }

    fn convert(
        &self,
        records: &mut Table<'_, &[u8], &[u8]>,
        convert: Convert,
    ) -> Result<(), StorageError> {
        let doing = "convert the records in";
        let mut converted = Vec::new();
        for row in records.iter().map_err(|e| self.error(doing, e))? {
            let (key, json) = row.map_err(|e| self.error(doing, e))?;
            let record = convert(json.value()).map_err(|error| {
                self.corrupt(format!("the record in {:?}: {error}", decode_slot(key.value())))
            })?;
            converted.push((key.value().to_owned(), record));
        }
        for (key, record) in converted {
            records.insert(&key[..], &record[..]).map_err(|e| self.error(doing, e))?;
        }
        Ok(())
    }

    fn swap(
        &self,
        about: &mut Table<'_, &str, &str>,
        what: &str,
        value: &str,
    ) -> Result<Option<String>, StorageError> {
        let before = about
            .insert(what, value)
            .map_err(|e| self.error("write the description in", e))?
            .map(|found| found.value().to_owned());
        Ok(before)
    }

    fn read(&self, database: &Database) -> Result<Vec<(Slot, Vec<u8>)>, StorageError> {
        let doing = "read the records in";
        let transaction = database.begin_read().map_err(|e| self.error(doing, e))?;
        let table = transaction.open_table(RECORDS).map_err(|e| self.error(doing, e))?;
        let mut records = Vec::new();
        for row in table.iter().map_err(|e| self.error(doing, e))? {
            let (key, value) = row.map_err(|e| self.error(doing, e))?;
            let slot = decode_slot(key.value())
                .ok_or_else(|| self.corrupt(format!("{:?} is not a slot", key.value())))?;
            records.push((slot, value.value().to_owned()));
        }
        Ok(records)
    }

    /// Waits for a batch, writes it and all that have arrived meanwhile, and returns the last
    /// durable ticket; `None` when there will be no more batches.
    fn write_waiting(
        &self,
        database: &Database,
        disk: &Disk,
        waiting: &mut mpsc::Receiver<Batch>,
    ) -> Option<Result<Ticket, StorageError>> {
        let first = waiting.recv().ok()?;
        if !disk.has_room() {
            return Some(Err(StorageError::Full { path: self.path.clone() }));
        }
        let batches = std::iter::once(first).chain(waiting.try_iter());
        Some(self.write(database, batches))
    }

    fn write(
        &self,
        database: &Database,
        batches: impl Iterator<Item = Batch>,
    ) -> Result<Ticket, StorageError> {
        let doing = "write to";
        let transaction = self.begin(database, doing)?;
        let mut last = Ticket::NONE;
        let mut table = transaction.open_table(RECORDS).map_err(|e| self.error(doing, e))?;
        for (ticket, writes) in batches {
            self.write_batch(&mut table, writes)?;
            last = ticket;
        }
        drop(table);
        transaction.commit().map_err(|e| self.error(doing, e))?;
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
                    record
                        .write(&mut bytes)
                        .map_err(|e| self.corrupt(format!("a record cannot be encoded: {e}")))?;
                    table
                        .insert(encode_slot(&slot).as_slice(), bytes.as_slice())
                        .map_err(|e| self.error(doing, e))?;
                }
                Write::Erase(from, to) => {
                    let (from, to) = (encode_slot(&from), encode_slot(&to));
                    table
                        .retain_in(from.as_slice()..=to.as_slice(), |_, _| false)
                        .map_err(|e| self.error(doing, e))?;
                }
            }
        }
        Ok(())
    }
}

/// Bytes whose order is the order of slots.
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

    fn owner() -> Owner {
        Owner { cluster: "test".to_owned(), id: NodeId(1), store: "raft".to_owned() }
    }

    /// An open database, the number of its starts, and its records.
    type Opened<Record> = (Storage, Reports, u64, Vec<(Slot, Record)>);

    /// Opens a database whose records are of this type.
    fn open<Record: DeserializeOwned + Encode>(
        directory: &Path,
        disk: Arc<Disk>,
    ) -> Result<Opened<Record>, StorageError> {
        let (storage, reports, found) =
            super::open(directory, &owner(), disk, encoding::from_json::<Record>)?;
        let incarnation = found.incarnation;
        Ok((storage, reports, incarnation, found.records()?))
    }

    fn slot() -> impl Strategy<Value = Slot> {
        let number = prop_oneof![0u64..10, Just(255), Just(256), Just(u64::MAX)];
        prop_oneof![
            (0u8..3, number).prop_map(|(area, number)| Slot::Numbered(area, number)),
            (0u8..3, "[a-cé]{0,3}").prop_map(|(area, name)| Slot::Named(area, name.into())),
        ]
    }

    fn write() -> impl Strategy<Value = Write<u32>> {
        prop_oneof![
            3 => (slot(), any::<u32>()).prop_map(|(slot, record)| Write::Put(slot, record)),
            1 => (slot(), slot()).prop_map(|(a, b)| Write::Erase(a.clone().min(b.clone()), a.max(b))),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(30))]

        #[test]
        fn slots_are_ordered_on_disk_as_in_memory(a in slot(), b in slot()) {
            prop_assert_eq!(encode_slot(&a).cmp(&encode_slot(&b)), a.cmp(&b));
            prop_assert_eq!(decode_slot(&encode_slot(&a)), Some(a));
        }

        /// However the thread groups the batches, all of them are there when the last is reported,
        /// and after opening the database again.
        #[test]
        fn a_database_holds_what_was_written(lives in vec(vec(vec(write(), 1..4), 0..8), 1..3)) {
            let directory = tempfile::tempdir().expect("a directory");
            let mut expected = BTreeMap::new();
            for (life, batches) in lives.into_iter().enumerate() {
                let (storage, mut reports, incarnation, records) =
                    open::<u32>(directory.path(), Arc::default()).expect("it opens");
                prop_assert_eq!(incarnation, life as u64 + 1);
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
                    let report = reports.blocking_recv().expect("a report").expect("no failure");
                    prop_assert!(report > last, "reports go forward");
                    last = report;
                }
            }
        }
    }

    /// Whenever the power goes, whatever of the unsynced writes is lost: the database opens, and
    /// what it had called durable is in it, whole batches of what came after at most.
    #[test]
    fn what_was_called_durable_survives_a_loss_of_power() {
        let mut lost = 0;
        for seed in 0..24 {
            let directory = tempfile::tempdir().expect("a directory");
            let faults = NodeFaults::default();
            let disk = faults.disk.clone();
            let (storage, mut reports, ..) =
                open::<String>(directory.path(), disk).expect("it opens");
            // A sync takes its time, so that there are unsynced writes most of the time.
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
            faults.inject(NodeFault::Unplug(seed));
            drop(storage);
            while let Some(Ok(report)) = reports.blocking_recv() {
                durable = report;
            }
            let reopened = open::<String>(directory.path(), Arc::default());
            let (_, _, _, found) = reopened.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            let count = found.len() as u64;
            assert!(count >= durable.0, "seed {seed}: {count} of {durable:?}");
            for (place, (slot, record)) in found.iter().enumerate() {
                let number = place as u64 + 1;
                assert_eq!(*slot, Slot::Numbered(2, number), "seed {seed}");
                assert!(record.starts_with(&format!("record {number}:")), "seed {seed}");
            }
            lost += u32::from(count < 100);
        }
        assert!(lost > 12, "something was lost in {lost} of 24 only");
    }

    /// A database of sixty records: its file after a clean end, and as a loss of power leaves it.
    fn files(directory: &Path) -> [Vec<u8>; 2] {
        let (storage, mut reports, ..) =
            open::<String>(directory, Arc::default()).expect("it opens");
        for number in 1..=60 {
            let record = format!("record {number} of a log with something in it");
            storage.write(Ticket(number), vec![Write::Put(Slot::Numbered(2, number), record)]);
        }
        while reports.blocking_recv().expect("a report").expect("no failure") < Ticket(60) {}
        let read = || std::fs::read(directory.join(FILE)).expect("there is a file");
        let after_a_crash = read();
        drop(storage);
        [read(), after_a_crash]
    }

    /// Whatever byte of the file is another one than was written: the node does not start, or finds
    /// exactly what it was told to be durable.
    #[test]
    fn a_damaged_disk_is_noticed() {
        let directory = tempfile::tempdir().expect("a directory");
        for (sound, kind) in files(directory.path()).into_iter().zip(["closed", "crashed"]) {
            let path = directory.path().join(FILE);
            let used: Vec<usize> = (0..sound.len()).filter(|at| sound[*at] != 0).collect();
            let mut noticed = 0;
            for at in used.iter().step_by(1 + used.len() / 80) {
                let mut damaged = sound.clone();
                damaged[*at] ^= 0x11;
                std::fs::write(&path, damaged).expect("it can be written");
                match open::<String>(directory.path(), Arc::default()) {
                    Ok((_storage, _reports, _, found)) => {
                        assert_eq!(found.len(), 60, "{kind}, byte {at}");
                        let is_sound = |(slot, record): &(Slot, String)| {
                            let Slot::Numbered(2, number) = slot else { return false };
                            *record == format!("record {number} of a log with something in it")
                        };
                        assert!(found.iter().all(is_sound), "{kind}, byte {at}");
                    }
                    Err(error) => {
                        assert!(error.to_string().contains(FILE), "{error}");
                        noticed += 1;
                    }
                }
            }
            assert!(noticed > 5, "{kind}: {noticed} of {} were noticed", used.len());
        }
    }

    /// Writes a database as the first release did, with one JSON record in each numbered slot.
    fn write_format_1(directory: &Path, records: &[String]) {
        let database = Database::create(directory.join(FILE)).unwrap();
        let transaction = database.begin_write().unwrap();
        let mut about = transaction.open_table(ABOUT).unwrap();
        for (key, value) in
            [("format", "1"), ("cluster", "test"), ("store", "raft"), ("node", "n1")]
        {
            about.insert(key, value).unwrap();
        }
        let mut table = transaction.open_table(RECORDS).unwrap();
        for (number, json) in (0..).zip(records) {
            table.insert(&encode_slot(&Slot::Numbered(0, number))[..], json.as_bytes()).unwrap();
        }
        drop((about, table));
        transaction.commit().unwrap();
    }

    /// JSON has only strings as keys, so this type converts correctly only through its own `Deserialize`.
    type Counts = BTreeMap<u16, u64>;

    fn open_counts(directory: &Path, disk: Arc<Disk>) -> Result<Vec<Counts>, StorageError> {
        let (.., records) = open::<Counts>(directory, disk)?;
        Ok(records.into_iter().map(|(_, record)| record).collect())
    }

    #[test]
    fn a_power_loss_during_the_conversion_of_format_1_loses_nothing() {
        let expected: Vec<Counts> = (0..300).map(|it| [(7, it)].into()).collect();
        let json: Vec<String> = (0..300).map(|it| format!(r#"{{"7":{it}}}"#)).collect();
        for seed in 0..12 {
            let directory = tempfile::tempdir().unwrap();
            write_format_1(directory.path(), &json);
            let faults = NodeFaults::default();
            faults.inject(NodeFault::Stall(Duration::from_millis(3)));
            std::thread::scope(|scope| {
                scope.spawn(|| drop(open_counts(directory.path(), faults.disk.clone())));
                std::thread::sleep(Duration::from_millis(seed * seed));
                faults.inject(NodeFault::Unplug(seed));
            });
            for _ in 0..2 {
                assert_eq!(open_counts(directory.path(), Arc::default()).unwrap(), expected);
            }
        }
    }

    #[test]
    fn a_failed_conversion_leaves_format_1_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        write_format_1(directory.path(), &[r#"{"7":1}"#.into(), r#""text""#.into()]);
        let error = open_counts(directory.path(), Arc::default()).unwrap_err();
        assert!(matches!(error, StorageError::Corrupt { .. }), "{error}");
        let (.., records) = open::<serde_json::Value>(directory.path(), Arc::default()).unwrap();
        assert_eq!(records[0].1, serde_json::json!({ "7": 1 }));
    }

    #[test]
    fn a_record_of_another_shape_is_corruption() {
        let directory = tempfile::tempdir().expect("a directory");
        let (storage, ..) = open::<u32>(directory.path(), Arc::default()).expect("it opens");
        storage.write(Ticket(1), vec![Write::Put(Slot::Numbered(0, 0), 5)]);
        drop(storage);
        let error = open::<String>(directory.path(), Arc::default()).expect_err("5 is no text");
        assert!(matches!(error, StorageError::Corrupt { .. }), "{error}");
        assert!(error.to_string().contains(FILE), "{error}");
    }
}
