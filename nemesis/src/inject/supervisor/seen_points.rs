//! Records the crash points (disk calls, function entries, log lines and starts of commands) that a
//! traced node has reached.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use super::symbols::Function;
use crate::language::fault::crash_point::{CrashPoint, SeenPoint};

/// Maximum number of crash points recorded. Random file names could otherwise make the list grow
/// without bound.
const MAX_CRASH_POINTS: usize = 20_000;

/// Allowed length in bytes of the log text that identifies a crash point.
const LOG_TEXT_LENGTH: RangeInclusive<usize> = 12..=60;

/// The phase of a run in which a crash point is reached. [`SeenPoint`] has a counter for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunPhase {
    FirstStart,
    Recovery,
    Work,
}

/// Maps each call stack of one disk call to a function name that distinguishes that stack from the
/// others. A stack is a list of function addresses.
type StackNames = HashMap<Vec<u64>, Option<String>>;

#[derive(Debug, Default)]
pub(super) struct SeenCrashPoints {
    pub(super) points: BTreeMap<CrashPoint, SeenPoint>,
    /// The call stacks seen for each pair of system call name and file pattern.
    stacks: HashMap<(&'static str, String), StackNames>,
}

impl SeenCrashPoints {
    pub(super) fn record_point(&mut self, point: CrashPoint, phase: RunPhase) {
        if self.points.len() >= MAX_CRASH_POINTS && !self.points.contains_key(&point) {
            return;
        }
        let seen = self.points.entry(point).or_insert_with_key(|it| SeenPoint::new(it.clone()));
        *match phase {
            RunPhase::FirstStart => &mut seen.first_start,
            RunPhase::Recovery => &mut seen.recovery,
            RunPhase::Work => &mut seen.work,
        } += 1;
    }

    /// Records a log crash point for each line of `text` that contains a constant message.
    pub(super) fn record_log_lines(&mut self, text: &str, phase: RunPhase) {
        for phrase in text.lines().filter_map(constant_part_of_log_line) {
            self.record_point(CrashPoint::Log(phrase.to_owned()), phase);
        }
    }

    /// Records a disk call as a crash point. The same call on the same file pattern may be made
    /// from several call stacks. The first stack needs no function name. Each further stack is
    /// named by its innermost function that no earlier stack contains.
    pub(super) fn record_disk_call(
        &mut self,
        call: &'static str,
        path: &str,
        stack: &[&Function],
        phase: RunPhase,
    ) {
        let files = path_pattern(path);
        let own = || stack.iter().filter(|function| function.is_application_code);
        let mut within = None;
        if self.points.len() < MAX_CRASH_POINTS {
            let known = self.stacks.entry((call, files.clone())).or_default();
            let key: Vec<u64> = own().map(|function| function.start).collect();
            within = known.get(&key).cloned().unwrap_or_else(|| {
                let is_new = |it: &&&Function| known.keys().all(|stack| !stack.contains(&it.start));
                let name =
                    own().find(is_new).filter(|_| !known.is_empty()).map(|it| it.name.clone());
                known.insert(key, name.clone());
                name
            });
        }
        self.record_point(CrashPoint::Call { call: call.to_owned(), files, within }, phase);
    }
}

/// Returns the part of a log line that is probably its constant message: the longest sequence of
/// plain words.
fn constant_part_of_log_line(line: &str) -> Option<&str> {
    let (mut start, mut end, mut longest) = (0, 0, "");
    for piece in line.split_inclusive(|it: char| !it.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|it: char| !it.is_ascii_alphanumeric());
        // Short words such as `a` and `add` consist of hexadecimal digits, but are not numbers.
        let is_fixed =
            !is_number_or_random(word) || word.len() < 6 && word.chars().all(char::is_alphabetic);
        let run = line[start..end + word.len()].trim();
        if is_fixed && run.contains(' ') && run.len() > longest.len() {
            longest = run;
        }
        end += piece.len();
        if !is_fixed || !piece.ends_with(' ') {
            start = end;
        }
    }
    let phrase = longest[..longest.len().min(*LOG_TEXT_LENGTH.end())].trim_end();
    LOG_TEXT_LENGTH.contains(&phrase.len()).then_some(phrase)
}

/// Returns `true` if `word` is probably a number or a random name.
fn is_number_or_random(word: &str) -> bool {
    // ZooKeeper numbers its logs `log.a`, `log.1f` and so on.
    let is_hexadecimal = !word.is_empty() && word.chars().all(|it| it.is_ascii_hexdigit());
    let capitals = word.chars().skip(1).filter(char::is_ascii_uppercase).count();
    // A six-character word counts as random with only one capital letter inside it, because
    // `mkstemp` generates names of that length.
    let min_capitals = if word.len() == 6 { 1 } else { 2 };
    let is_random = capitals >= min_capitals && word.contains(|it: char| it.is_ascii_lowercase());
    // Rust and Python add six or eight random characters to this prefix, which may all be letters.
    let is_temporary = word.starts_with("tmp") && word.len() >= 9;
    word.contains(|it: char| it.is_ascii_digit())
        || is_hexadecimal && word != "db"
        || is_random
        || is_temporary
}

/// Replaces the variable parts of a path with `*`: numbers, random names and unusual characters.
fn path_pattern(path: &str) -> String {
    let mut pattern = String::new();
    let mut push = |text: &str, is_number_or_random: bool| match is_number_or_random {
        true if pattern.ends_with('*') => {}
        true => pattern.push('*'),
        false => pattern.push_str(text),
    };
    for piece in path.split_inclusive(|it: char| !it.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|it: char| !it.is_ascii_alphanumeric());
        push(word, is_number_or_random(word));
        let separator = &piece[word.len()..];
        push(separator, !separator.chars().all(|it| "_./$@:+-".contains(it)));
    }
    pattern
}

/// Returns `true` if `path` matches `pattern`, in which `*` matches any text.
pub(super) fn matches_pattern(pattern: &str, path: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else { return pattern == path };
    let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = path.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
    let find = |rest, part| str::split_once(rest, part).map(|(_, after)| after);
    between.and_then(|between| middle.split('*').try_fold(between, find)).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_message_is_extracted_from_a_log_line() {
        for (line, expected) in [
            (
                r#"{"level":"info","ts":"12:00","msg":"saved a snapshot","index":7}"#,
                Some("saved a snapshot"),
            ),
            (
                "[7] 12:00:01 [INF] 8e9e05c5 became a leader at term 12",
                Some("became a leader at term"),
            ),
            ("peer xKfTqLmA is now the stream leader", Some("is now the stream leader")),
            ("12:00 ok then", None),
            ("", None),
        ] {
            assert_eq!(constant_part_of_log_line(line), expected);
        }
    }

    #[test]
    fn a_path_matches_its_pattern() {
        for (path, expected) in [
            ("member/wal/0000000000000000-00000000000000a1.wal", "member/wal/*-*.wal"),
            ("member/snap/db", "member/snap/db"),
            ("version-2/log.fa", "version-*/log.*"),
            ("jetstream/$G/msgs/1.blk", "jetstream/$G/msgs/*.blk"),
            ("my file (é);x", "my*file*x"),
            ("_js_/S-R3F-YAPGFsLt/currentEpoch", "_js_/S-*-*/currentEpoch"),
            ("sentinel.conf.abcxYz", "sentinel.conf.*"),
            ("data/.tmpElpase", "data/.*"),
            ("db.tmp", "db.tmp"),
            (".", "."),
        ] {
            assert_eq!(path_pattern(path), expected);
            assert!(matches_pattern(expected, path), "{path}");
        }
        assert!(
            matches_pattern("*", "a/b")
                && matches_pattern("wal/*", "wal/1")
                && matches_pattern("a*b*c", "abc")
        );
        assert!(
            !matches_pattern("wal/*", "snap/1")
                && !matches_pattern("log", "log.1")
                && !matches_pattern("a*a", "a")
        );
    }
}
