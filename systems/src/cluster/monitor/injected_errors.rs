//! Recognises an exit that reports an injected error, and suggests a declaration for any other.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::LazyLock;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::logs::fatal::reason::stated_reason;
use rashomon_harness::internal::logs::severity::Level;
use rustix::process::Signal;

use super::evidence::{fatal_report, finding_with_log};
use super::fault_conditions::FaultCondition;
use super::log;
use super::rules::{Pattern, ends_by, signal_name};

/// Matches the names and messages of `EIO`, `ENOSPC` and their relatives. Java reports a failed
/// `fsync` without its error.
const DISK_ERROR_PATTERN: &str = "(?i-u)input/output error|no space left|disk quota exceeded|\
    file too large|read-only file system|\\b(EIO|ENOSPC|EDQUOT|EFBIG|EROFS)\\b|\
    \\b(errno|errcode|os error|system error|error number)[ :=]+(5|28)\\b|\
    \\b(i/o|disk) error|disk (is )?full|short write|sync failed";

/// Matches a report of a failed allocation. Some runtimes crash while they handle one.
const OUT_OF_MEMORY_PATTERN: &str = "(?i-u)out ?of ?memory|can(no|')t allocate|failed to allocate|\
    allocation .*failed|insufficient memory|bad_alloc|MemoryError|ENOMEM|pthread_create failed|\
    (can't|failed to) (start new|create new OS|spawn) thread|failed to map segment";

/// Matches the usual words for a file that cannot be decoded.
const DAMAGE_PATTERN: &str = "(?i-u)corrupt|damaged|checksum|\\bcrc|truncated|malformed|\
    \\bmagic\\b|\\btorn\\b|unexpected ?(eof|end)|EOF(Error|Exception)|DecodeError|\
    (cannot|could not|failed to|unable to) (decode|parse|unmarshal|deseriali)|InvalidData|\
    (bad|invalid|incomplete) (file|header|record|entry|page|block|data)";

/// Maximum length in bytes of a suggested `log` pattern.
const MAX_PATTERN_BYTES: usize = 160;
/// The words in a log line's time, which differ between runs.
const CALENDAR_WORDS: &str =
    "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun AM PM";

pub(super) fn reports_lack_of_memory(log: &[u8]) -> bool {
    static OUT_OF_MEMORY: LazyLock<Pattern> =
        LazyLock::new(|| Pattern::built_in(OUT_OF_MEMORY_PATTERN));
    OUT_OF_MEMORY.find_line(log).is_some()
}

/// Returns whether the reason for the exit with which `log` ends matches `pattern`.
pub(super) fn states(pattern: &Pattern, log: &[u8]) -> bool {
    let reason = stated_reason(&String::from_utf8_lossy(log)).join("\n");
    pattern.find_line(reason.as_bytes()).is_some()
}

/// Returns whether a process that logged `log` and ended with `status` has reported the error that
/// `condition` causes.
pub(super) fn reports_error(condition: FaultCondition, status: ExitStatus, log: &[u8]) -> bool {
    static DISK_ERROR: LazyLock<Pattern> = LazyLock::new(|| Pattern::built_in(DISK_ERROR_PATTERN));
    static DAMAGE: LazyLock<Pattern> = LazyLock::new(|| Pattern::built_in(DAMAGE_PATTERN));
    match condition {
        FaultCondition::FullDisk | FaultCondition::InjectedIoError => states(&DISK_ERROR, log),
        FaultCondition::DamagedFiles => states(&DAMAGE, log),
        // A process without memory may be unable to report anything else, or be killed.
        FaultCondition::LowMemory => {
            reports_lack_of_memory(log) || ends_by(status, &[Signal::KILL])
        }
        _ => false,
    }
}

/// Returns the finding for an exit that is neither a runtime error nor excused. `exit` describes it,
/// and `recent` is the log since the fault.
pub(super) fn unrecognised_exit(exit: &str, recent: &[u8]) -> Finding {
    let message = format!("{exit}, for a reason that is not recognised");
    finding_with_log(FindingKind::Undecided, &message, recent).named("unrecognised-exit")
}

/// Returns the line with which a store file declares the exit with `status` after `recent`.
pub(super) fn declaration(status: ExitStatus, recent: &[u8]) -> String {
    let mut keys = vec![r#"during = "injected-error""#.to_owned()];
    keys.extend(status.code().map(|code| format!("status = {code}")));
    keys.extend(
        status.signal().and_then(signal_name).map(|name| format!("signal = \"SIG{name}\"")),
    );
    let last_line = log::lines(log::tail_of(recent)).next_back();
    let last_line = last_line.filter(|line| Level::of(line) != Some(Level::Routine));
    let line = fatal_report(recent).map(|fatal| fatal.line).or(last_line);
    let pattern = line.map(|line| constant_words(&line)).filter(|pattern| !pattern.is_empty());
    keys.extend(pattern.map(|pattern| format!("log = '{pattern}'")));
    format!("expected_exits = [{{ {} }}]", keys.join(", "))
}

/// Returns a pattern that matches `line` whatever its numbers, paths and times are.
///
/// Words are kept whole or not at all, and none needs escaping. So a secret in the line cannot
/// appear in a form that redaction would miss.
fn constant_words(line: &str) -> String {
    let is_constant = |word: &str| {
        word.contains(|character: char| character.is_alphabetic())
            && word
                .chars()
                .all(|character| character.is_alphabetic() || "._-:,;!=".contains(character))
            && !CALENDAR_WORDS.split(' ').any(|name| name == word.trim_end_matches(','))
    };
    let mut pattern = String::new();
    for text in line.split(['"', '\t']) {
        let mut separator = ".*";
        for word in text.split(' ') {
            if !is_constant(word) || pattern.len() + word.len() > MAX_PATTERN_BYTES {
                separator = ".*";
                continue;
            }
            if !pattern.is_empty() {
                pattern += separator;
            }
            pattern += word;
            separator = " ";
        }
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_thread_or_an_allocation_that_failed_shows_a_lack_of_memory() {
        for (line, expected) in [
            ("RuntimeError: can't start new thread", true),
            ("RuntimeError: can't allocate lock", true),
            ("runtime: failed to create new OS thread", true),
            ("failed to spawn thread: Os { code: 11 }", true),
            ("libz.so.1: failed to map segment from shared object", true),
            ("INFO spawn thread 3", false),
            ("INFO start new thread for a client", false),
        ] {
            assert_eq!(reports_lack_of_memory(line.as_bytes()), expected, "{line}");
        }
    }

    #[test]
    fn a_suggested_pattern_leaves_out_what_differs_between_runs() {
        for (line, expected) in [
            ("panic: slot 17 is taken", "panic: slot.*is taken"),
            ("7:M 05 Jan 2025 10:00:00.168 # Can't open /data/n1: busy", "open.*busy"),
            (r#"{"level":"fatal","ts":1.5,"msg":"no quorum"}"#, "level.*fatal.*ts.*msg.*no quorum"),
            ("(a) [b] 'c' \\d \u{1b}[31m \u{fffd}", ""),
        ] {
            assert_eq!(constant_words(line), expected);
        }
        assert!(constant_words(&"word ".repeat(500)).len() <= MAX_PATTERN_BYTES + 2);
    }
}
