//! The crash points that a node has reached.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use super::symbols::Function;
use crate::crash_point::{CrashPoint, SeenPoint};

/// Maximum number of crash points recorded, in case file names are random.
const POINTS_MAX: usize = 20_000;

/// Allowed length in bytes of the text of a log crash point.
const PHRASE_LENGTH: RangeInclusive<usize> = 12..=60;

/// The phases that [`SeenPoint`] counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    FirstStart,
    Recovery,
    Work,
}

/// Maps each stack, given as function addresses, to the function that identifies it in a crash
/// point.
type Stacks = HashMap<Vec<u64>, Option<String>>;

#[derive(Debug, Default)]
pub(super) struct Catalogue {
    pub(super) points: BTreeMap<CrashPoint, SeenPoint>,
    /// The stacks seen for each call and file pattern.
    stacks: HashMap<(&'static str, String), Stacks>,
}

impl Catalogue {
    pub(super) fn count(&mut self, point: CrashPoint, phase: Phase) {
        if self.points.len() >= POINTS_MAX && !self.points.contains_key(&point) {
            return;
        }
        let seen = self.points.entry(point).or_insert_with_key(|it| SeenPoint::new(it.clone()));
        *match phase {
            Phase::FirstStart => &mut seen.first_start,
            Phase::Recovery => &mut seen.recovery,
            Phase::Work => &mut seen.work,
        } += 1;
    }

    /// Counts a crash point for each line of `text` that has a fixed message.
    pub(super) fn count_log(&mut self, text: &str, phase: Phase) {
        for phrase in text.lines().filter_map(phrase) {
            self.count(CrashPoint::Log(phrase.to_owned()), phase);
        }
    }

    /// Counts a disk call. The first stack seen for a call and pattern is recorded without a
    /// function. Each further stack is identified by its innermost function that no earlier stack
    /// contains.
    pub(super) fn count_call(
        &mut self,
        call: &'static str,
        path: &str,
        stack: &[&Function],
        phase: Phase,
    ) {
        let files = pattern(path);
        let own = || stack.iter().filter(|function| function.is_own);
        let mut within = None;
        if self.points.len() < POINTS_MAX {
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
        self.count(CrashPoint::Call { call: call.to_owned(), files, within }, phase);
    }
}

/// Returns the part of a log line that is probably its fixed message: the longest run of plain
/// words.
fn phrase(line: &str) -> Option<&str> {
    let (mut start, mut end, mut longest) = (0, 0, "");
    for piece in line.split_inclusive(|it: char| !it.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|it: char| !it.is_ascii_alphanumeric());
        // Short words such as `a` and `add` only look hexadecimal.
        let is_fixed =
            !is_variable(word) || word.len() < 6 && word.chars().all(char::is_alphabetic);
        let run = line[start..end + word.len()].trim();
        if is_fixed && run.contains(' ') && run.len() > longest.len() {
            longest = run;
        }
        end += piece.len();
        if !is_fixed || !piece.ends_with(' ') {
            start = end;
        }
    }
    let phrase = longest[..longest.len().min(*PHRASE_LENGTH.end())].trim_end();
    PHRASE_LENGTH.contains(&phrase.len()).then_some(phrase)
}

/// Returns `true` if `word` is probably a number or a random name.
fn is_variable(word: &str) -> bool {
    // ZooKeeper numbers its logs `log.a`, `log.1f` and so on.
    let is_hexadecimal = !word.is_empty() && word.chars().all(|it| it.is_ascii_hexdigit());
    let capitals = word.chars().skip(1).filter(char::is_ascii_uppercase).count();
    // `mkstemp` adds six characters.
    let min_capitals = if word.len() == 6 { 1 } else { 2 };
    let is_random = capitals >= min_capitals && word.contains(|it: char| it.is_ascii_lowercase());
    word.contains(|it: char| it.is_ascii_digit()) || is_hexadecimal && word != "db" || is_random
}

/// Replaces the variable parts of a path with `*`: numbers, random names and unusual characters.
fn pattern(path: &str) -> String {
    let mut pattern = String::new();
    let mut push = |text: &str, is_variable: bool| match is_variable {
        true if pattern.ends_with('*') => {}
        true => pattern.push('*'),
        false => pattern.push_str(text),
    };
    for piece in path.split_inclusive(|it: char| !it.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|it: char| !it.is_ascii_alphanumeric());
        push(word, is_variable(word));
        let separator = &piece[word.len()..];
        push(separator, !separator.chars().all(|it| "_./$@:+-".contains(it)));
    }
    pattern
}

/// Returns `true` if `path` matches `pattern`, in which `*` matches any text.
pub(super) fn matches(pattern: &str, path: &str) -> bool {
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
    fn a_log_line_is_named_by_its_fixed_words() {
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
            assert_eq!(phrase(line), expected);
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
            (".", "."),
        ] {
            assert_eq!(pattern(path), expected);
            assert!(matches(expected, path), "{path}");
        }
        assert!(matches("*", "a/b") && matches("wal/*", "wal/1") && matches("a*b*c", "abc"));
        assert!(!matches("wal/*", "snap/1") && !matches("log", "log.1") && !matches("a*a", "a"));
    }
}
