//! Finds the lines of a log that explain why a node did not start.

use std::path::Path;

use rashomon_harness::internal::logs::severity::Level;

use super::evidence::fatal_report;
use super::log;
use super::rules::Pattern;

/// Maximum number of error lines to quote, and number of lines to quote from the end of the log.
const QUOTED_LINES: usize = 3;

/// The heading of RabbitMQ's report of a failed start, which has no level.
const BOOT_FAILURE: &str = "BOOT FAILED";
/// Matches the first line of a usage text, which programs print after the line that names the bad
/// argument.
const USAGE_PATTERN: &str = r"(?i)^\s*usage( of \S+)?:";
/// Matches a frame of a Java or Go stack trace.
const STACK_FRAME_PATTERN: &str =
    r"^\s+(at |\.\.\. \d+ more|/\S+\.go:)|^goroutine \d+ |^[\w./]+\.\S+\(.*\)$";

/// Returns the fatal error in `log`, its first errors and its last lines, without usage texts and stack frames.
pub(crate) fn startup_failure_lines(log: &Path) -> Vec<String> {
    select_failure_lines(&log::read_end(log, 0))
}

fn select_failure_lines(text: &[u8]) -> Vec<String> {
    let [usage, frame] = [USAGE_PATTERN, STACK_FRAME_PATTERN].map(Pattern::built_in);
    let is_frame = |line: &str| frame.find_line(line.as_bytes()).is_some();
    let end = usage.find_line(text).filter(|offset| !text[..*offset].trim_ascii().is_empty());
    let lines: Vec<String> =
        log::lines(&text[..end.unwrap_or(text.len())]).filter(|line| !is_frame(line)).collect();
    let (earlier, last) = lines.split_at(lines.len().saturating_sub(QUOTED_LINES));
    let errors = earlier.iter().filter(|line| is_error(line));
    let mut quoted: Vec<String> =
        errors.take(QUOTED_LINES).chain(last).map(|line| line.trim().to_owned()).collect();
    let fatal = fatal_report(text).and_then(|report| log::lines(report.line.as_bytes()).next());
    if let Some(line) = fatal.filter(|line| !quoted.contains(line)) {
        quoted.insert(quoted.len() - last.len(), line);
    }
    quoted
}

fn is_error(line: &str) -> bool {
    match Level::of(line) {
        Some(level) => level == Level::Error,
        None => line.contains(BOOT_FAILURE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_startup_error_is_quoted_despite_later_log_lines() {
        for (before, cause, after) in [
            ("", "flag provided but not defined: -x", "usage: etcd [flags]\n\t--a\n"),
            ("0 [Warning] error 1\n", "0 [ERROR] unknown variable 'x=1'", "0 [Note] Shutdown\n"),
            ("", "Caused by: java.lang.NumberFormatException: x", "\tat a.B.c(B.java:1)\n"),
            ("", "07:00 [error] <0.1.0> no setting x", "BOOT FAILED\n===\n"),
            ("", "[7] 10:00:00 [ERR] cannot open info file", "[7] 10:00:00 [INF] Exiting\n"),
            ("10:00:00 I | no error\n", "10:00:00 C | bad member", "10:00:00 N | stopped\n"),
            ("", "panic: no space", "goroutine 1 [running]:\nmain.main()\n\t/a/b.go:1\n"),
        ] {
            let log = format!("{}{cause}\n{}", before.repeat(5), after.repeat(20));
            assert_eq!(select_failure_lines(log.as_bytes())[0], cause);
        }
        assert_eq!(select_failure_lines(b"a\nb\n\nc\nd\n"), ["b", "c", "d"]);
        assert_eq!(select_failure_lines(b"Usage: server FILE\n"), ["Usage: server FILE"]);
    }
}
