//! The times of the nodes' log lines, and the wall-clock time of a run's start.
//!
//! Nodes write to their logs directly, so that no fault or crash can lose a line on its way. The run notes how long
//! each log is at short intervals, in `log.times`: one line of nanoseconds and bytes whenever it has grown.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use super::nanoseconds;
use super::run_dir::RunDir;

/// How often the logs are measured, and so how late a line's time can be on an idle machine.
pub const INTERVAL: Duration = Duration::from_millis(20);
/// After this many intervals, the logs of new nodes are looked for.
const SEARCH_EVERY: u32 = 10;
/// The most bytes of a line that are returned.
const LINE_MAX: usize = 2_000;

const LOG: &str = "log";
const TIMES: &str = "log.times";
const START: &str = "start.json";

#[derive(Serialize, Deserialize)]
struct Start {
    /// The wall-clock time at which the history's times are zero.
    unix_ms: u64,
}

/// Returns the wall-clock time of a run's start, if it was recorded.
pub fn start_of(directory: &RunDir) -> Option<SystemTime> {
    let start: Start =
        serde_json::from_slice(&fs::read(directory.path().join(START)).ok()?).ok()?;
    UNIX_EPOCH.checked_add(Duration::from_millis(start.unix_ms))
}

/// Returns the names of the nodes that have a log, in order.
pub fn nodes(directory: &RunDir) -> Vec<String> {
    let folders = fs::read_dir(directory.path().join("nodes")).into_iter().flatten().flatten();
    let folders = folders.filter(|folder| folder.path().join(LOG).is_file());
    let mut nodes: Vec<String> =
        folders.filter_map(|it| it.file_name().into_string().ok()).collect();
    nodes.sort_by_key(|node| (node.len(), node.clone()));
    nodes
}

/// Records the start of the run, and then measures its logs until the future is dropped. Errors are ignored: logs
/// without times are only left out of the report.
pub(super) async fn stamp(directory: RunDir, origin: Instant) {
    let start =
        (SystemTime::now() - origin.elapsed()).duration_since(UNIX_EPOCH).unwrap_or_default();
    let start =
        serde_json::to_vec(&Start { unix_ms: start.as_millis() as u64 }).unwrap_or_default();
    let _ = fs::write(directory.path().join(START), start);
    let mut logs: BTreeMap<PathBuf, (Option<File>, u64)> = BTreeMap::new();
    for round in (0..SEARCH_EVERY).cycle() {
        // What a log has when the run begins was written before.
        let now = if logs.is_empty() { 0 } else { nanoseconds(origin.elapsed()) };
        for folder in (round == 0).then(|| nodes(&directory)).into_iter().flatten() {
            let folder = directory.node(&folder);
            logs.entry(folder.join(LOG))
                .or_insert_with(|| (File::create_new(folder.join(TIMES)).ok(), 0));
        }
        for (log, (times, known)) in &mut logs {
            let length = fs::metadata(log).map_or(0, |it| it.len());
            if let Some(times) = times.as_mut().filter(|_| length > *known) {
                let _ = times.write_all(format!("{now} {length}\n").as_bytes());
                *known = length;
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// A line of a node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Line {
    /// When it was first seen, in nanoseconds since the run began; 0 for what was written before.
    pub time_ns: u64,
    /// Its text, or the first 2,000 bytes.
    pub text: String,
}

/// Returns lines of the log of `node`, in order: about `most` bytes of them, those within `focus` or nearest to it.
/// If more than that is within it, its start is preferred.
///
/// # Errors
/// When the log has no times, or cannot be read.
pub fn read(
    directory: &RunDir,
    node: &str,
    focus: &RangeInclusive<u64>,
    most: u64,
) -> io::Result<Vec<Line>> {
    let folder = directory.node(node);
    let stamps = stamps(&folder.join(TIMES))?;
    let length_at =
        |time: u64| stamps[..stamps.partition_point(|it| it.0 < time)].last().map_or(0, |it| it.1);
    let (first, last, length) =
        (length_at(*focus.start()), length_at(focus.end().saturating_add(1)), length_at(u64::MAX));
    let margin = most.saturating_sub(last.saturating_sub(first)) / 2;
    let mut offset = first.saturating_sub(margin).min(length.saturating_sub(most));
    let mut log = open(&folder.join(LOG))?;
    // The byte before tells whether a line begins there.
    let is_inside = offset > 0;
    offset -= u64::from(is_inside);
    log.seek(SeekFrom::Start(offset))?;
    let mut lines = Vec::new();
    for (number, text) in BufReader::new(log.take(most + 1)).split(b'\n').enumerate() {
        let text = text?;
        let Some((time_ns, _)) = stamps.get(stamps.partition_point(|it| it.1 <= offset)) else {
            break;
        };
        offset += text.len() as u64 + 1;
        let text = text[..text.len().min(LINE_MAX)].trim_ascii_end();
        if !(text.is_empty() || number == 0 && is_inside) {
            lines
                .push(Line { time_ns: *time_ns, text: String::from_utf8_lossy(text).into_owned() });
        }
    }
    Ok(lines)
}

/// Opens a regular file. A link in someone else's run could put any file of this machine into the report.
fn open(path: &Path) -> io::Result<File> {
    match fs::symlink_metadata(path)?.is_file() {
        true => File::open(path),
        false => Err(io::Error::other("not a regular file")),
    }
}

/// Reads the times and lengths of a log.
fn stamps(path: &Path) -> io::Result<Vec<(u64, u64)>> {
    let mut stamps: Vec<(u64, u64)> = Vec::new();
    for line in BufReader::new(open(path)?).lines() {
        let line = line?;
        let stamp = line
            .split_once(' ')
            .and_then(|(time, length)| Some((time.parse().ok()?, length.parse().ok()?)));
        // A full disk may have cut a line off.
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
    fn a_line_has_the_time_at_which_its_start_was_seen() {
        let folder = tempfile::tempdir().unwrap();
        let directory = RunDir::open(folder.path());
        fs::create_dir_all(directory.node("n1")).unwrap();
        fs::write(directory.node("n1").join(LOG), "aaa\nbbb\n\nccc\nddd\nafter the run\n").unwrap();
        fs::write(directory.node("n1").join(TIMES), "0 4\n10 6\n20 13\n30 17\n4").unwrap();
        let read = |focus, most| {
            let lines = read(&directory, "n1", &focus, most).unwrap();
            lines.iter().map(|it| format!("{} {}", it.time_ns, it.text)).collect::<Vec<_>>()
        };
        assert_eq!(read(0..=0, 1_000), ["0 aaa", "10 bbb", "20 ccc", "30 ddd"]);
        assert_eq!(read(30..=30, 4), ["30 ddd"]);
        assert_eq!(read(10..=30, 4), ["10 bbb"]);
        assert_eq!(nodes(&directory), ["n1"]);
    }
}
