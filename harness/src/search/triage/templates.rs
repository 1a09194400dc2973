//! Reduces log lines to templates: their words without numbers and paths. Lines that
//! one statement of a program logged have the same template.

use std::collections::{BTreeMap, HashSet};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use regex::Regex;
use sha2::{Digest, Sha256};

use super::Identity;
use crate::run::logs;
use crate::run::run_dir::RunDir;

/// Number of bytes at the end of a node's log that are read.
const LOG_BYTES_MAX: u64 = 8 << 20;
/// Number of bytes of a line that are used.
const LINE_BYTES_MAX: usize = 600;
/// Number of words in a template.
const WORDS_MAX: usize = 24;
/// Number of templates that are kept of one log.
const TEMPLATES_MAX: usize = 2_000;
/// Number of bytes that a [`LogWatch`] reads again, so that it sees a panic with its frames.
const OVERLAP_BYTES: u64 = 16 << 10;

pub(super) const DATE_WORDS: [&str; 19] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon",
    "Tue", "Wed", "Thu", "Fri", "Sat", "Sun",
];

static SOURCE_LOCATION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"[A-Za-z_][\w-]*\.(?:rs|go|c|cc|cpp|h|hpp|py|java|js|erl|zig):\d+").expect("valid")
});
static WARNING: LazyLock<Regex> = LazyLock::new(|| {
    let words = r"(?i)\b(?:wrn|warn|warning|err|error|ftl|fatal|severe|critical|panic)\b|Exception";
    Regex::new(words).expect("valid")
});

/// A short hash of a template. It is stored in logs, so it must not change between releases.
pub(super) type Hash = u32;

/// Returns the level, message and error of a JSON log record, or else the line itself.
pub(super) fn message(line: &str) -> String {
    let record = line.starts_with('{').then(|| serde_json::from_str(line).ok()).flatten();
    let Some(serde_json::Value::Object(record)) = record else { return line.trim().to_owned() };
    let fields = ["level", "msg", "message", "error"].map(|name| record.get(name)?.as_str());
    match fields {
        [_, None, None, _] => line.trim().to_owned(),
        _ => Vec::from_iter(fields.into_iter().flatten()).join(" "),
    }
}

/// Returns the part of `word` that is the same each time its line is logged, if there is one.
fn constant_part(word: &str) -> Option<&str> {
    let bare = word.trim_matches(|c: char| ",;:.()[]".contains(c));
    if word.bytes().any(|byte| byte.is_ascii_digit() || byte == b'/') {
        let location = word.contains(':').then(|| SOURCE_LOCATION.find(word)).flatten();
        return location.map(|it| it.as_str());
    }
    (!DATE_WORDS.contains(&bare)).then_some(word)
}

/// Returns the template of a log line.
pub(super) fn template(line: &str) -> String {
    let message = message(line);
    Vec::from_iter(message.split_whitespace().filter_map(constant_part).take(WORDS_MAX)).join(" ")
}

/// Returns a regular expression that matches the lines with the same template as `line`.
pub(super) fn pattern(line: &str) -> String {
    let message = message(line);
    let (mut pattern, mut end) = (String::new(), 0);
    for word in message.split_whitespace().filter_map(constant_part).take(WORDS_MAX) {
        // Line numbers change with every build.
        let word = word.trim_end_matches(|c: char| c.is_ascii_digit());
        // The fields of a JSON record may be in any order, or escaped.
        let Some(gap) = line[end..].find(word) else { continue };
        if !pattern.is_empty() {
            pattern += if &line[end..end + gap] == " " { " " } else { ".*" };
        }
        pattern += &regex::escape(word).replace(r"\-", "-");
        end += gap + word.len();
    }
    pattern
}

pub(super) fn hash(line: &str) -> Hash {
    hash_of_template(&template(line))
}

fn hash_of_template(template: &str) -> Hash {
    let digest = Sha256::digest(template);
    Hash::from_be_bytes([digest[0], digest[1], digest[2], digest[3]])
}

/// Returns whether `line` is a warning or an error.
pub(super) fn is_warning(line: &str) -> bool {
    WARNING.is_match(&message(line))
}

/// Returns the lines of the log of `node` from the byte `start`, but at most its last
/// [`LOG_BYTES_MAX`] bytes. A link is not followed, because the run may come from someone else.
fn read_lines(run: &RunDir, node: &str, start: u64) -> impl Iterator<Item = String> + use<> {
    let path = run.node(node).join("log");
    let open = || {
        let length = fs::symlink_metadata(&path).ok().filter(|it| it.is_file())?.len();
        let mut file = File::open(&path).ok()?;
        file.seek(SeekFrom::Start(start.max(length.saturating_sub(LOG_BYTES_MAX)))).ok()?;
        Some(BufReader::new(file.take(LOG_BYTES_MAX)).split(b'\n').map_while(Result::ok))
    };
    open().into_iter().flatten().map(|line| {
        // A JSON record must stay whole to be parsed.
        let limit = if line.starts_with(b"{") { 16 * LINE_BYTES_MAX } else { LINE_BYTES_MAX };
        String::from_utf8_lossy(line[..line.len().min(limit)].trim_ascii_end()).into_owned()
    })
}

/// Returns the lines of every node's log.
pub(super) fn all_lines(run: &RunDir) -> impl Iterator<Item = String> + '_ {
    logs::nodes(run).into_iter().flat_map(|node| read_lines(run, &node, 0))
}

/// Returns the first line with each template in the logs of `run`. Indented lines, such as the
/// frames of a stack trace, are skipped.
pub(super) fn distinct_lines(run: &RunDir) -> Vec<(Hash, String)> {
    let (mut seen, mut distinct) = (HashSet::new(), Vec::new());
    for node in logs::nodes(run) {
        let lines = read_lines(run, &node, 0).filter(|line| !line.starts_with([' ', '\t']));
        let new = lines.filter_map(|line| {
            let template = template(&line);
            let is_new = !template.is_empty() && seen.insert(template.clone());
            is_new.then(|| (hash_of_template(&template), line))
        });
        distinct.extend(new.take(TEMPLATES_MAX));
    }
    distinct
}

/// The templates that valid runs have logged, for each store. A run's evidence omits them, which
/// keeps a campaign's log small.
#[derive(Debug, Default)]
pub struct Ordinary(Mutex<BTreeMap<String, HashSet<Hash>>>);

impl Ordinary {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<String, HashSet<Hash>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Follows the logs of a run in progress, looking for the evidence of a finding.
#[derive(Debug)]
pub struct LogWatch<'a> {
    identity: &'a Identity,
    /// The length of each node's log when it was last read.
    lengths: BTreeMap<String, u64>,
}

impl<'a> LogWatch<'a> {
    /// Prepares to look for the log lines of `identity`.
    pub fn new(identity: &'a Identity) -> Self {
        LogWatch { identity, lengths: BTreeMap::new() }
    }

    /// Returns whether the evidence is among the lines that were logged since the last call.
    pub(crate) fn has_seen(&mut self, run: &RunDir) -> bool {
        logs::nodes(run).into_iter().any(|node| {
            let length = fs::metadata(run.node(&node).join("log")).map_or(0, |it| it.len());
            let read = self.lengths.insert(node.clone(), length).unwrap_or(0);
            let lines = || read_lines(run, &node, read.saturating_sub(OVERLAP_BYTES));
            length != read && self.identity.appears_in(&Vec::from_iter(lines()))
        })
    }
}
