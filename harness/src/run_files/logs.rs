//! Timestamps the nodes' log lines, and records the wall-clock start time of a run.
//!
//! The run polls each log's length and, whenever it has grown, appends a line with the time in
//! nanoseconds and the length in bytes to `log.times`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rashomon_checker::internal::common::sort;
use serde::{Deserialize, Serialize};

use crate::directory::run_dir::RunDir;
use crate::operation::entry::nanoseconds;

/// Interval at which log lengths are polled. On an idle machine this bounds the error of a line's
/// timestamp.
const INTERVAL: Duration = Duration::from_millis(20);
/// Number of polls between scans for the log files of newly added nodes.
const POLLS_PER_SCAN: u32 = 10;
/// Maximum number of bytes returned per line.
const LINE_BYTES_MAX: usize = 2_000;
/// Number of bytes at the end of a log that are searched for errors.
const SEARCHED_BYTES: u64 = 8 << 20;
/// Number of bytes of a line that are searched.
const SEARCHED_LINE_BYTES: usize = 600;

const LOG_FILE: &str = "log";
const TIMES_FILE: &str = "log.times";
const START_FILE: &str = "start.json";

#[derive(Serialize, Deserialize)]
struct Start {
    /// The wall-clock time at which the history's times are zero.
    unix_ms: u64,
}

/// Returns the wall-clock time of a run's start, if it was recorded.
pub fn start_of(directory: &RunDir) -> Option<SystemTime> {
    let start: Start =
        serde_json::from_slice(&fs::read(directory.path().join(START_FILE)).ok()?).ok()?;
    UNIX_EPOCH.checked_add(Duration::from_millis(start.unix_ms))
}

/// Makes each of `names` a relative link to the directory of its node: n1, n2 and so on.
pub(crate) fn link_names(directory: &RunDir, names: &[String]) -> io::Result<()> {
    for (node, name) in (1..).map(|number| format!("n{number}")).zip(names) {
        fs::create_dir_all(directory.node(&node))?;
        #[cfg(unix)]
        if node != *name {
            std::os::unix::fs::symlink(&node, directory.node(name))?;
        }
    }
    Ok(())
}

/// Returns the names that [`link_names`] gave to the first `count` nodes, or nothing if it gave none.
pub(crate) fn linked_names(directory: &RunDir, count: u16) -> Vec<String> {
    let entries = fs::read_dir(directory.path().join("nodes")).into_iter().flatten().flatten();
    let link = |entry: fs::DirEntry| {
        Some((fs::read_link(entry.path()).ok()?, entry.file_name().into_string().ok()?))
    };
    let mut names: BTreeMap<PathBuf, String> = entries.filter_map(link).collect();
    if names.is_empty() {
        return Vec::new();
    }
    let numbers = (1..=count).map(|number| format!("n{number}"));
    numbers.map(|node| names.remove(Path::new(&node)).unwrap_or(node)).collect()
}

/// Returns the names of the nodes that have a log, in order. A node that has its own name is listed
/// only under that.
pub fn nodes(directory: &RunDir) -> Vec<String> {
    let node_dirs = fs::read_dir(directory.path().join("nodes")).into_iter().flatten().flatten();
    let node_dirs = node_dirs.filter(|node_dir| node_dir.path().join(LOG_FILE).is_file());
    let mut nodes: Vec<String> =
        node_dirs.filter_map(|it| it.file_name().into_string().ok()).collect();
    let linked =
        Vec::from_iter(nodes.iter().filter_map(|it| fs::read_link(directory.node(it)).ok()));
    nodes.retain(|node| !linked.iter().any(|target| target == Path::new(node)));
    sort::by(&mut nodes, |node| (node.len(), node.clone()));
    nodes
}

/// Records the run's start time, then records the length of each node's log at intervals until the
/// future is dropped. Errors are ignored, because a log without timestamps is merely omitted from
/// the report.
pub(crate) async fn record_timestamps(directory: RunDir, origin: Instant) {
    let start =
        (SystemTime::now() - origin.elapsed()).duration_since(UNIX_EPOCH).unwrap_or_default();
    let start =
        serde_json::to_vec(&Start { unix_ms: start.as_millis() as u64 }).unwrap_or_default();
    let _ = fs::write(directory.path().join(START_FILE), start);
    let mut logs: BTreeMap<PathBuf, (Option<File>, u64)> = BTreeMap::new();
    for round in (0..POLLS_PER_SCAN).cycle() {
        // Lines already in a log at the start of the run get time 0.
        let now = if logs.is_empty() { 0 } else { nanoseconds(origin.elapsed()) };
        for node_dir in (round == 0).then(|| nodes(&directory)).into_iter().flatten() {
            let node_dir = directory.node(&node_dir);
            logs.entry(node_dir.join(LOG_FILE))
                .or_insert_with(|| (File::create_new(node_dir.join(TIMES_FILE)).ok(), 0));
        }
        for (log, (times, last_length)) in &mut logs {
            let length = fs::metadata(log).map_or(0, |it| it.len());
            if let Some(times) = times.as_mut().filter(|_| length > *last_length) {
                let _ = times.write_all(format!("{now} {length}\n").as_bytes());
                *last_length = length;
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// A log that is kept in memory, and whose lines have known times.
#[derive(Debug, Default)]
pub struct TimedLog {
    text: String,
    /// The contents of [`TIMES_FILE`].
    times: String,
}

impl TimedLog {
    /// Appends `line`, which was logged at `time` since the start of the run.
    pub fn push(&mut self, time: Duration, line: &str) {
        self.text.extend([line, "\n"]);
        self.times += &format!("{} {}\n", nanoseconds(time), self.text.len());
    }

    /// Returns the size of the lines, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.text.len()
    }

    /// Saves any lines as the log of `node`.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn save(&self, directory: &RunDir, node: &str) -> io::Result<()> {
        if self.text.is_empty() {
            return Ok(());
        }
        let node_dir = directory.node(node);
        fs::create_dir_all(&node_dir)?;
        fs::write(node_dir.join(TIMES_FILE), &self.times)?;
        fs::write(node_dir.join(LOG_FILE), &self.text)
    }
}

/// A line of a node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Line {
    /// Time at which the line was first seen, in nanoseconds since the start of the run; 0 for
    /// earlier lines.
    pub time_ns: u64,
    /// The line's text, truncated to 2,000 bytes.
    pub text: String,
}

/// Returns about `max_bytes` bytes of lines from the log of `node`, in order. The lines come from
/// the time range `focus`, or as close to it as possible. If the range has more than `max_bytes`,
/// its earliest lines are returned.
///
/// # Errors
/// Fails if the log has no timestamps or cannot be read.
pub fn read(
    directory: &RunDir,
    node: &str,
    focus: &RangeInclusive<u64>,
    max_bytes: u64,
) -> io::Result<Vec<Line>> {
    let node_dir = directory.node(node);
    let stamps = read_length_samples(&node_dir.join(TIMES_FILE))?;
    let length_at =
        |time: u64| stamps[..stamps.partition_point(|it| it.0 < time)].last().map_or(0, |it| it.1);
    let (first, last, length) =
        (length_at(*focus.start()), length_at(focus.end().saturating_add(1)), length_at(u64::MAX));
    let margin = max_bytes.saturating_sub(last.saturating_sub(first)) / 2;
    let mut offset = first.saturating_sub(margin).min(length.saturating_sub(max_bytes));
    let mut log = open_regular_file(&node_dir.join(LOG_FILE))?;
    // Read the preceding byte too, to see whether a line starts at the offset.
    let is_inside = offset > 0;
    offset -= u64::from(is_inside);
    log.seek(SeekFrom::Start(offset))?;
    let mut lines = Vec::new();
    for (number, text) in BufReader::new(log.take(max_bytes + 1)).split(b'\n').enumerate() {
        let text = text?;
        let Some((time_ns, _)) = stamps.get(stamps.partition_point(|it| it.1 <= offset)) else {
            break;
        };
        offset += text.len() as u64 + 1;
        let text = text[..text.len().min(LINE_BYTES_MAX)].trim_ascii_end();
        if !(text.is_empty() || number == 0 && is_inside) {
            lines
                .push(Line { time_ns: *time_ns, text: String::from_utf8_lossy(text).into_owned() });
        }
    }
    Ok(lines)
}

/// Returns the lines of the log of `node` from the byte `start`, but at most its last
/// `SEARCHED_BYTES` bytes. A link is not followed, because the run may come from someone else.
pub fn last_lines(run: &RunDir, node: &str, start: u64) -> impl Iterator<Item = String> + use<> {
    let path = run.node(node).join(LOG_FILE);
    let open = || {
        let length = fs::symlink_metadata(&path).ok().filter(|metadata| metadata.is_file())?.len();
        let mut file = File::open(&path).ok()?;
        file.seek(SeekFrom::Start(start.max(length.saturating_sub(SEARCHED_BYTES)))).ok()?;
        Some(BufReader::new(file.take(SEARCHED_BYTES)).split(b'\n').map_while(Result::ok))
    };
    open().into_iter().flatten().map(|line| {
        // A JSON record must stay whole to be parsed.
        let limit =
            if line.starts_with(b"{") { 16 * SEARCHED_LINE_BYTES } else { SEARCHED_LINE_BYTES };
        String::from_utf8_lossy(line[..line.len().min(limit)].trim_ascii_end()).into_owned()
    })
}

/// Opens a regular file. Symlinks are rejected, because one in an untrusted run directory could
/// leak any local file into the report.
fn open_regular_file(path: &Path) -> io::Result<File> {
    match fs::symlink_metadata(path)?.is_file() {
        true => File::open(path),
        false => Err(io::Error::other("not a regular file")),
    }
}

/// Reads the (time, length) samples of a log.
fn read_length_samples(path: &Path) -> io::Result<Vec<(u64, u64)>> {
    let mut stamps: Vec<(u64, u64)> = Vec::new();
    for line in BufReader::new(open_regular_file(path)?).lines() {
        let line = line?;
        let stamp = line
            .split_once(' ')
            .and_then(|(time, length)| Some((time.parse().ok()?, length.parse().ok()?)));
        // Skip a sample whose time or length is lower than the previous one. It may come from a
        // line that was truncated by a full disk.
        stamps.extend(stamp.filter(|it: &(u64, u64)| {
            stamps.last().is_none_or(|last| last.0 <= it.0 && last.1 < it.1)
        }));
    }
    Ok(stamps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_line_is_timestamped_when_its_first_byte_is_seen() {
        let node_dir = tempfile::tempdir().unwrap();
        let directory = RunDir::open(node_dir.path());
        fs::create_dir_all(directory.node("n1")).unwrap();
        fs::write(directory.node("n1").join(LOG_FILE), "aaa\nbbb\n\nccc\nddd\nafter the run\n")
            .unwrap();
        fs::write(directory.node("n1").join(TIMES_FILE), "0 4\n10 6\n20 13\n30 17\n4").unwrap();
        let read = |focus, max_bytes| {
            let lines = read(&directory, "n1", &focus, max_bytes).unwrap();
            lines.iter().map(|it| format!("{} {}", it.time_ns, it.text)).collect::<Vec<_>>()
        };
        assert_eq!(read(0..=0, 1_000), ["0 aaa", "10 bbb", "20 ccc", "30 ddd"]);
        assert_eq!(read(30..=30, 4), ["30 ddd"]);
        assert_eq!(read(10..=30, 4), ["10 bbb"]);
        assert_eq!(nodes(&directory), ["n1"]);
        if cfg!(unix) {
            link_names(&directory, &["db-1".into(), "n2".into()]).unwrap();
            assert_eq!(nodes(&directory), ["db-1"]);
        }
    }
}
