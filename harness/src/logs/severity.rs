//! Classifies log lines by their level, from one table of the words that name levels.
//!
//! The table serves three questions, which differ in the cost of a wrong answer:
//!
//! | function | where the word must be | affects |
//! |---|---|---|
//! | [`Level::of`] | before any other such word | the lines that are quoted, and the line that names an exit |
//! | `mentions_problem` | anywhere | highlighted lines, and the line that identifies a finding |
//! | `has_lower_level`, `has_error_level` | delimited like a level field | crash reports, and thus verdicts |

use std::ops::RangeBounds;
use std::sync::LazyLock;

use regex::{Regex, bytes};

use super::any_of;

/// The level of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Any level below that of a warning.
    Routine,
    /// A warning.
    Warning,
    /// An error, which may be fatal.
    Error,
}

/// The ways in which logs name a level.
struct LevelNames {
    level: Level,
    /// Whole words, in any case.
    words: &'static [&'static str],
    /// The letters of capnslog, with which etcd logs `TIME W | message` up to version 3.4.
    letters: &'static [&'static str],
}

/// A change to the words can change verdicts and the identities of stored findings.
const LEVELS: [LevelNames; 3] = [
    LevelNames {
        level: Level::Routine,
        words: &["trace", "debug", "dbg", "info", "inf", "note", "notice"],
        letters: &["D", "I", "N"],
    },
    LevelNames { level: Level::Warning, words: &["warn", "warning", "wrn"], letters: &["W"] },
    LevelNames {
        level: Level::Error,
        words: &["err", "error", "severe", "critical", "fatal", "ftl", "panic"],
        letters: &["E", "C"],
    },
];

/// The end of the name of an exception, which counts as an error.
const EXCEPTION: &str = "exception";

/// The level fields of errors that are not fatal by themselves.
const ERROR_FIELDS: &[&str] = &[
    r"\[(?i:error|err|crit|critical)\]",
    r"(^|\s)(ERROR|CRITICAL)\b",
    r#""level": ?"error""#,
    r"^E\d{4} ",
];

impl Level {
    /// Returns the first level that `line` names. Later ones belong to its message.
    pub fn of(line: &str) -> Option<Level> {
        let Some((prefix, message)) = line.split_once(" | ") else {
            return Level::of_first_word(line);
        };
        Level::of_first_word(prefix)
            .or_else(|| Level::of_letter(prefix.rsplit_once(' ')?.1))
            .or_else(|| Level::of_first_word(message))
    }

    /// Returns the level in a field such as `level=warn` or `"severity": "WARNING"`.
    pub(super) fn of_named_field(line: &str) -> Option<Level> {
        static FIELD: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(r#"(?i)(?:level|severity)(?:_?name)?["' ]*[:=]["' ]*([a-z]+)"#)
                .expect("the pattern is valid")
        });
        FIELD.captures_iter(line).find_map(|field| Level::of_word(&field[1]))
    }

    fn of_first_word(text: &str) -> Option<Level> {
        // Parts of identifiers and paths, as in `log_error` or `/data/info`, are not levels.
        let is_separator =
            |character: char| !character.is_alphanumeric() && !matches!(character, '_' | '/');
        text.split(is_separator).find_map(Level::of_word)
    }

    fn of_word(word: &str) -> Option<Level> {
        let word = word.to_ascii_lowercase();
        if word.ends_with(EXCEPTION) {
            return Some(Level::Error);
        }
        LEVELS.iter().find(|names| names.words.contains(&word.as_str())).map(|names| names.level)
    }

    fn of_letter(letter: &str) -> Option<Level> {
        LEVELS.iter().find(|names| names.letters.contains(&letter)).map(|names| names.level)
    }
}

/// Returns the words of `levels` as alternatives of a regular expression.
fn alternatives(levels: impl RangeBounds<Level>) -> String {
    let selected = LEVELS.iter().filter(|names| levels.contains(&names.level));
    let words: Vec<&str> = selected.flat_map(|names| names.words).copied().collect();
    words.join("|")
}

/// Returns whether `text` names a warning, an error or an exception anywhere, whatever its own level.
pub fn mentions_problem(text: &str) -> bool {
    static PROBLEM: LazyLock<Regex> = LazyLock::new(|| {
        let words = alternatives(Level::Warning..);
        Regex::new(&format!(r"(?i)\b(?:{words})\b|{EXCEPTION}")).expect("the pattern is valid")
    });
    PROBLEM.is_match(text)
}

/// Like [`mentions_problem`], but also finds the longer names of levels inside other words, as in
/// `IOError` or `warnings`.
pub(super) fn hints_at_problem(lowercase: &str) -> bool {
    lowercase.contains("error") || lowercase.contains("warn") || mentions_problem(lowercase)
}

/// Returns whether `line` has a level field below error before the offset `end`. Such a line merely
/// mentions a failure.
pub(super) fn has_lower_level(line: &str, end: usize) -> bool {
    static LOWER: LazyLock<bytes::Regex> = LazyLock::new(|| {
        let words = alternatives(..Level::Error);
        let field = format!(r#"(^|[\[\s"=])(?i:{words})[\]\s"]"#);
        any_of(&[field.as_str()])
    });
    LOWER.is_match(&line.as_bytes()[..end])
}

/// Returns whether `line` has the level field of an error.
pub(super) fn has_error_level(line: &str) -> bool {
    static ERROR: LazyLock<bytes::Regex> = LazyLock::new(|| any_of(ERROR_FIELDS));
    ERROR.find(line.as_bytes()).is_some_and(|field| !has_lower_level(line, field.end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTINE_LINES: [&str; 6] = [
        "2026-12-29 19:50:32.023005 I | etcdmain: etcd Version: 3.4.23",
        "[26837] 2026/12/29 19:50:31.876310 [INF] Starting JetStream",
        "2025-01-05 10:00:00 0 [Note] WSREP: gcomm: terminating thread",
        "2025-01-05 10:00:00,002 [myid:1] - INFO  [main:ZKAuditProvider@42] - ZooKeeper audit is disabled.",
        "2025-01-05T10:00:00.1Z  INFO rashomon_stores::node::transport: n1: cannot send to n2: error sending request",
        r#"{"level":"info","msg":"recovered from panic: none"}"#,
    ];
    const WARNING_LINES: [&str; 4] = [
        "[WARNING] Deprecated '--logger=capnslog' flag is set; use '--logger=zap' flag instead",
        "2025-01-05 10:00:00 7 [Warning] Aborted connection 7 to db: 'x' (Got an error reading packets)",
        "2025-01-05 - WARN  [main] - Cannot open channel",
        r#"{"level":"warn","msg":"slow fdatasync"}"#,
    ];
    const ERROR_LINES: [&str; 8] = [
        "2026-12-29 19:50:32.023087 C | etcdmain: error listing data dir: /data/info",
        "[26837] 2026/12/29 19:50:31.885920 [FTL] Can't start JetStream: storage directory is not a directory",
        "2025-01-05 10:00:00 0 [ERROR] InnoDB: Operating system error number 28 in a file operation.",
        "2025-01-05 10:00:00.001 UTC [51] ERROR:  could not serialize access due to concurrent update",
        "2025-01-05 10:00:00.003 UTC [60] FATAL:  the database system is starting up",
        "2025-01-05 10:00:00,003 [myid:1] - ERROR [main:ServiceUtils@48] - Exiting JVM with code 1",
        "java.net.ConnectException: refused",
        "panic: runtime error: invalid memory address or nil pointer dereference",
    ];
    const LINES_WITHOUT_LEVEL: [&str; 4] = [
        "2026-12-28 23:43:17.389 UTC [17548] LOG:  database system is shut down",
        "17622:M 29 Dec 2026 03:51:56.935 * Ready to accept connections",
        "log_error = mariadb.log",
        "",
    ];

    #[test]
    fn a_line_has_the_first_level_that_it_names() {
        for (lines, level) in [
            (&ROUTINE_LINES[..], Some(Level::Routine)),
            (&WARNING_LINES[..], Some(Level::Warning)),
            (&ERROR_LINES[..], Some(Level::Error)),
            (&LINES_WITHOUT_LEVEL[..], None),
        ] {
            for line in lines {
                assert_eq!(Level::of(line), level, "{line}");
            }
        }
    }

    #[test]
    fn a_letter_is_a_level_only_in_the_position_of_one() {
        assert_eq!(Level::of("10:00:00 W | rafthttp: lost a connection"), Some(Level::Warning));
        assert_eq!(Level::of("10:00:00 I | read error"), Some(Level::Routine));
        assert_eq!(Level::of("INFO columns D E | F"), Some(Level::Routine));
        assert_eq!(Level::of("db-1 | ERROR no space"), Some(Level::Error));
        assert_eq!(Level::of("plan E failed"), None);
    }

    #[test]
    fn a_part_of_a_path_is_not_a_level() {
        assert_eq!(Level::of("cannot open /data/info: error 13"), Some(Level::Error));
        assert_eq!(Level::of("logging to /var/log/error"), None);
    }

    #[test]
    fn a_line_of_any_level_can_mention_a_problem() {
        assert!(WARNING_LINES.into_iter().chain(ERROR_LINES).all(mentions_problem));
        assert!(!LINES_WITHOUT_LEVEL.into_iter().any(mentions_problem));
        assert_eq!(ROUTINE_LINES.map(mentions_problem), [false, false, false, false, true, true]);
    }

    #[test]
    fn a_hint_may_be_part_of_a_word() {
        for text in ["ioerror: short read", "3 errors", "error_code=5", "[wrn] slow"] {
            assert!(hints_at_problem(text), "{text}");
        }
        assert!(!hints_at_problem("leadership transferred"));
    }

    #[test]
    fn a_level_field_needs_delimiters() {
        let is_lower = |line: &str| has_lower_level(line, line.len());
        assert!(WARNING_LINES.into_iter().all(is_lower));
        assert!(!ERROR_LINES.into_iter().any(is_lower));
        assert!(has_error_level("2025-01-05 10:00:00 0 [ERROR] Aborting"));
        assert!(!has_error_level("2025-01-05 10:00:00 0 [Note] last status: ERROR"));
        assert!(!has_error_level("cannot read: error 5"));
    }

    #[test]
    fn the_words_that_affect_verdicts_and_identities_are_stable() {
        let lower = "trace|debug|dbg|info|inf|note|notice|warn|warning|wrn";
        assert_eq!(alternatives(..Level::Error), lower);
        let problems = "warn|warning|wrn|err|error|severe|critical|fatal|ftl|panic";
        assert_eq!(alternatives(Level::Warning..), problems);
    }
}
