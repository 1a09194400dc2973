//! Appends events to the history file as they happen, with timestamps from a single clock.
//!
//! The timestamp and index are assigned under one lock, so lines are ordered by time. Each event is
//! a single `write`, so a killed harness loses at most the line it was writing, which `rashomon
//! check` reports as a warning. A long run's history is compressed, and can lose the last second.
//! One in virtual time is buffered, and can lose the last few kilobytes.
//! Nothing is written after a failed write, so the file is always a gap-free prefix of the history.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rashomon_checker::internal::history::event::Event;
use rashomon_checker::internal::history::formats::jsonl;
use rashomon_checker::internal::history::loading::rotated::Rotated;
use rashomon_checker::internal::verdict::finding::Finding;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::compressed::{CompressedWriter, PART_BYTES};
use super::retraction::{Retraction, for_each_event};
use crate::judge::evidence::Evidence;
use crate::operation::entry::Entry;
use crate::plan::Plan;

/// The size of the buffer for a history that nobody follows.
const BUFFER_BYTES: usize = 8 << 10;

/// An error writing the history, for example because the disk is full.
#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot write the history {}", path.display())]
pub struct HistoryLost {
    path: PathBuf,
    source: Arc<io::Error>,
}

/// Appends events to a history file.
#[derive(Debug)]
pub(crate) struct Recorder {
    path: PathBuf,
    began: Instant,
    state: Mutex<RecorderState>,
    /// Notified when a write fails.
    failed: Notify,
}

#[derive(Debug)]
struct RecorderState {
    file: HistoryFile,
    next_index: u64,
    line: Vec<u8>,
    failure: Option<Arc<io::Error>>,
    evidence: Evidence,
    /// The correction to apply when the history is finished.
    retraction: Option<Retraction>,
    /// The events to insert by their times when the history is finished.
    merged: Vec<Event>,
}

/// The output file, plain or compressed.
#[derive(Debug)]
enum HistoryFile {
    Plain(BufWriter<File>),
    Compressed(CompressedWriter),
}

impl HistoryFile {
    /// Creates the file, which is compressed if its name is [`Rotated::FIRST`].
    fn create(path: &Path, buffer_bytes: usize) -> io::Result<Self> {
        let file = File::create(path)?;
        let is_compressed = path.ends_with(Rotated::FIRST);
        Ok(if is_compressed {
            HistoryFile::Compressed(CompressedWriter::new(file, path, PART_BYTES))
        } else {
            HistoryFile::Plain(BufWriter::with_capacity(buffer_bytes, file))
        })
    }

    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        match self {
            HistoryFile::Plain(file) => file.write_all(line),
            HistoryFile::Compressed(compressed) => compressed.write(line),
        }
    }

    /// Syncs all written data to disk.
    fn finish(&mut self) -> io::Result<()> {
        match self {
            HistoryFile::Plain(file) => file.flush().and_then(|()| file.get_ref().sync_data()),
            HistoryFile::Compressed(compressed) => compressed.finish(),
        }
    }
}

impl Recorder {
    /// Creates an empty history at `path` and starts its clock. The file is compressed if its name
    /// is [`Rotated::FIRST`]. If `is_buffered`, events may wait for [`Recorder::flush`].
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub(crate) fn create(path: &Path, is_buffered: bool) -> Result<Self, HistoryLost> {
        let path = path.to_owned();
        let file = match HistoryFile::create(&path, if is_buffered { BUFFER_BYTES } else { 0 }) {
            Ok(file) => file,
            Err(error) => return Err(HistoryLost { path, source: Arc::new(error) }),
        };
        let state = RecorderState {
            file,
            next_index: 0,
            line: Vec::with_capacity(256),
            failure: None,
            evidence: Evidence::default(),
            retraction: None,
            merged: Vec::new(),
        };
        Ok(Recorder {
            path,
            began: Instant::now(),
            state: Mutex::new(state),
            failed: Notify::new(),
        })
    }

    /// Returns the instant that is time zero of this history.
    pub(crate) fn began(&self) -> std::time::Instant {
        self.began.into_std()
    }

    /// Returns the current time of this history. It follows tokio's clock, which may be virtual.
    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Makes [`Recorder::finish`] correct the history. No event may be recorded after that call.
    pub(crate) fn retract_on_finish(&self, retraction: Retraction) {
        let mut state = self.state.lock();
        state.retraction = Some(retraction).filter(|it| !it.is_empty());
    }

    /// Makes [`Recorder::finish`] insert `events`, which are sorted by time.
    pub(crate) fn merge_on_finish(&self, events: Vec<Event>) {
        self.state.lock().merged = events;
    }

    /// Returns the faults that have been recorded so far.
    pub(crate) fn faults(&self) -> Vec<crate::events::fault_log::FaultSpan> {
        self.state.lock().evidence.faults()
    }

    /// Records one event and returns its time, in nanoseconds since the start of the run.
    ///
    /// A client records the invocation before sending and the completion after receiving the
    /// response, so the operation takes effect between the two. A failed write, for example on a
    /// full disk, wakes [`Recorder::lost`] and is returned by [`Recorder::finish`].
    #[inline]
    pub(crate) fn record(&self, entry: Entry) -> u64 {
        let mut state = self.state.lock();
        let time =
            u64::try_from(self.began.elapsed().as_nanos()).expect("runs end within 584 years");
        let event = entry.event(state.next_index, time);
        state.next_index += 1;
        state.evidence.add(&event);
        if !state.append_event(&event) {
            self.failed.notify_one();
        }
        time
    }

    /// Writes any buffered events, so that the file can be read. What fails to be written stays in
    /// the buffer, and is tried again with later events.
    pub(crate) fn flush(&self) {
        let mut state = self.state.lock();
        if let (None, HistoryFile::Plain(file)) = (state.failure.clone(), &mut state.file) {
            let _ = file.flush();
        }
    }

    /// Marks the workload as stopped. Operations that succeed later do not count towards a VALID
    /// verdict.
    pub(crate) fn mark_workload_stopped(&self) {
        let mut state = self.state.lock();
        state.evidence.mark_workload_stopped();
    }

    /// Returns a finding for each of reads, writes and faults that the recorded events did not
    /// exercise.
    pub(crate) fn missing_evidence(&self, plan: &Plan) -> Vec<Finding> {
        let state = self.state.lock();
        state.evidence.findings(plan)
    }

    /// Waits until a write fails, and returns the error.
    pub(crate) async fn lost(&self) -> HistoryLost {
        loop {
            self.failed.notified().await;
            if let Err(lost) = self.finish() {
                return lost;
            }
        }
    }

    /// Syncs the whole history to disk.
    ///
    /// # Errors
    /// Returns the first write error.
    pub(crate) fn finish(&self) -> Result<(), HistoryLost> {
        let mut state = self.state.lock();
        if state.failure.is_none() {
            let finished = state.file.finish().and_then(|()| {
                let path = &self.path;
                match (state.retraction.take(), std::mem::take(&mut state.merged)) {
                    (Some(retraction), _) => rewrite(path, |write| retraction.apply(path, write)),
                    (None, events) if events.is_empty() => Ok(()),
                    (None, events) => rewrite(path, |write| merge(path, events, write)),
                }
            });
            state.failure = finished.err().map(Arc::new);
        }
        match &state.failure {
            Some(source) => Err(HistoryLost { path: self.path.clone(), source: source.clone() }),
            None => Ok(()),
        }
    }
}

type EventWriter<'a> = &'a mut (dyn FnMut(&Event) -> io::Result<()> + Send);

/// Passes the events of the history at `path` and `others` to `write`, in the order of their times.
fn merge(path: &Path, others: Vec<Event>, write: EventWriter<'_>) -> io::Result<()> {
    let (mut others, mut indices) = (others.into_iter().peekable(), 0..);
    let mut write = |event| write(&Event { index: indices.next().unwrap_or(0), ..event });
    if fs::metadata(path)?.len() > 0 {
        for_each_event(path, |event| {
            while let Some(other) = others.next_if(|other| other.time <= event.time) {
                write(other)?;
            }
            write(event.clone())
        })?;
    }
    others.try_for_each(write)
}

/// Replaces the history at `path` by the events that `produce` writes. If that fails, the history is
/// left as it was.
fn rewrite(path: &Path, produce: impl FnOnce(EventWriter<'_>) -> io::Result<()>) -> io::Result<()> {
    let staging = path.with_file_name("corrected");
    let staged = staging.join(path.file_name().unwrap_or_default());
    let stage = || {
        fs::create_dir(&staging)?;
        let mut file = HistoryFile::create(&staged, BUFFER_BYTES)?;
        let mut line = Vec::new();
        produce(&mut |event| {
            line.clear();
            jsonl::write_event(&mut line, event).and_then(|()| file.write(&line))
        })?;
        file.finish()?;
        Ok((Rotated::parts(path)?, Rotated::parts(&staged)?))
    };
    let (old, new) = stage().inspect_err(|_: &io::Error| drop(fs::remove_dir_all(&staging)))?;
    replace_parts(path, &old, &new, &staging)
}

/// Replaces the `old` parts of the history at `path` by the `new` ones in `staging`. After a failure
/// the history may mix both, so `staging` is kept.
fn replace_parts(path: &Path, old: &[PathBuf], new: &[PathBuf], staging: &Path) -> io::Result<()> {
    let explain = |error: io::Error| {
        let remedy = format!(
            "move the files in {} to its parent, and keep only the first {} parts of the history",
            staging.display(),
            new.len()
        );
        io::Error::new(error.kind(), format!("{error}; {remedy}"))
    };
    for part in new {
        let target = path.with_file_name(part.file_name().unwrap_or_default());
        fs::rename(part, target).map_err(explain)?;
    }
    old.iter().skip(new.len()).try_for_each(fs::remove_file).map_err(explain)?;
    fs::remove_dir_all(staging)
}

impl RecorderState {
    /// Writes `event` and returns whether that succeeded. Writes nothing after a failure, because
    /// the file may end in a partial line.
    #[inline]
    fn append_event(&mut self, event: &Event) -> bool {
        if self.failure.is_some() {
            return false;
        }
        self.line.clear();
        let written =
            jsonl::write_event(&mut self.line, event).and_then(|()| self.file.write(&self.line));
        match written {
            Ok(()) => true,
            Err(error) => {
                self.failure = Some(Arc::new(error));
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use rashomon_checker::internal::history::read::read_file;

    use super::*;
    use crate::events::fault_log::final_reads;

    fn recorder() -> (tempfile::TempDir, Recorder) {
        let dir = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(&dir.path().join("history.jsonl"), false).unwrap();
        (dir, recorder)
    }

    /// Returns the times in the history, after checking that its indices have no gap.
    fn recorded_times(recorder: &Recorder) -> Vec<u64> {
        let events = read_file(recorder.path()).unwrap().events;
        assert!((0..).zip(&events).all(|(index, event)| event.index == index));
        events.iter().map(|event| event.time.unwrap()).collect()
    }

    #[test]
    fn concurrent_events_are_written_in_the_order_of_their_times() {
        let (_dir, recorder) = recorder();
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| (0..500).for_each(|_| _ = recorder.record(final_reads())));
            }
        });
        let times = recorded_times(&recorder);
        assert_eq!(times.len(), 4_000);
        assert!(times.is_sorted());
    }

    #[test]
    fn nothing_is_written_after_a_failure_even_if_the_disk_recovers() {
        let (_dir, recorder) = recorder();
        let replace_file = |file| std::mem::replace(&mut recorder.state.lock().file, file);
        let first = recorder.record(final_reads());
        let read_only = BufWriter::with_capacity(0, File::open(recorder.path()).unwrap());
        let writable = replace_file(HistoryFile::Plain(read_only));
        recorder.record(final_reads());
        replace_file(writable);
        recorder.record(final_reads());
        assert!(recorder.finish().is_err());
        assert_eq!(recorded_times(&recorder), [first]);
    }

    #[test]
    fn a_buffered_history_is_whole_after_a_flush_and_at_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(&dir.path().join("history.jsonl"), true).unwrap();
        let mut times = vec![recorder.record(final_reads())];
        assert_eq!(fs::metadata(recorder.path()).unwrap().len(), 0);
        recorder.flush();
        assert_eq!(recorded_times(&recorder), times);
        times.extend((0..1_000).map(|_| recorder.record(final_reads())));
        recorder.finish().unwrap();
        assert_eq!(recorded_times(&recorder), times);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_buffered_history_that_cannot_be_written_is_lost() {
        let recorder = Recorder::create(Path::new("/dev/full"), true).unwrap();
        recorder.record(final_reads());
        recorder.flush();
        assert!(recorder.finish().is_err());
    }

    #[test]
    fn merged_events_are_kept_before_between_and_after_the_recorded_ones() {
        for count in 0..3 {
            let (_dir, recorder) = recorder();
            let own: Vec<u64> = (0..count).map(|_| recorder.record(final_reads())).collect();
            let merged = [&[0], &own[..], &[1 << 60, 1 << 61]].concat();
            let events = merged.iter().map(|time| final_reads().event(0, *time));
            recorder.merge_on_finish(events.collect());
            recorder.finish().unwrap();
            let mut expected = [own, merged].concat();
            expected.sort_unstable();
            assert_eq!(recorded_times(&recorder), expected);
        }
    }

    #[test]
    fn corrected_parts_that_cannot_be_moved_are_kept() {
        for blocked in 0..3 {
            let dir = tempfile::tempdir().unwrap();
            let staging = dir.path().join("corrected");
            let [old, new] = [dir.path(), &staging].map(|it| ["a", "b", "c"].map(|n| it.join(n)));
            fs::create_dir(&staging).unwrap();
            new.iter().for_each(|part| fs::write(part, "new").unwrap());
            fs::create_dir(&old[blocked]).unwrap();
            let error = replace_parts(&old[0], &old, &new, &staging).unwrap_err();
            assert!(error.to_string().contains("corrected"), "{error}");
            assert!(old[..blocked].iter().chain(&new[blocked..]).all(|part| part.is_file()));
        }
    }
}
