//! Finds the error in the text of a failure, and reduces it to a template that identifies it.
//!
//! The error excludes source lines that a runner echoes, stack frames, and whatever was logged
//! earlier, so that none of these can make a failed assertion look like an outage.

use std::sync::LazyLock;

use regex::Regex;

use crate::logs::templates::template;

/// Maximum number of lines of an error that are kept.
const MAX_ERROR_LINES: usize = 100;
/// Number of lines at the end of a command's output in which its error is looked for.
const SEARCHED_LINES: usize = 1_000;
/// The beginnings of lines that wrappers and runtimes print after an error.
const TRAILERS: [&str; 8] = [
    "make: ",
    "make[",
    "npm ",
    "Node.js v",
    "note: ",
    "stack backtrace:",
    "error: test",
    "(Background on this error",
];
/// The words of lines that only sum up, such as `2 tests failed`.
const SUMMARY_WORDS: &str = "all check checks code done error errors exit exited fail failed \
                             failure failures in ok passed ran some status test tests with";

pub(super) fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// Returns the constant part of `message`: its words without numbers, paths and quoted values.
pub fn message_template(message: &str) -> String {
    static VALUE: LazyLock<Regex> =
        LazyLock::new(|| pattern(r#"(^|[ =(\[{,:])b?('[^' ]*'|"[^" ]*"|<[^<> ]*>)"#));
    let is_constant = |word: &&str| {
        word.contains(char::is_alphabetic) || ["==", "!=", "<", "<=", ">", ">="].contains(word)
    };
    static NAMED_TEST: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^(FAIL(ED)?:? (?i:\S*test\S*)|(?i:\S*test\S*) FAIL\S*)"));
    // The name of a test stays whole, even if it has a digit or is a path.
    if let Some(named) = NAMED_TEST.find(message) {
        let rest = message_template(&message[named.end()..]);
        return format!("{} {rest}", named.as_str()).trim_end().to_owned();
    }
    // A template omits the words that have a digit.
    let masked = template(&VALUE.replace_all(message, "${1} 0"));
    Vec::from_iter(masked.split(' ').filter(is_constant)).join(" ")
}

/// Returns the lines of the error in `text`, which is one test's failure, if a known runner or
/// language has written it. The first line is the message.
pub(super) fn known_error(text: &str) -> Option<Vec<&str>> {
    let lines = Vec::from_iter(text.lines());
    let readers = [rust_panic, pytest_exceptions, python_exceptions, go_panic, go_message];
    readers.iter().find_map(|read| read(&lines)).map(|error| without_echoes(&error))
}

/// Returns the lines of the error in `text`, which is one test's failure.
pub(super) fn error_of_test(text: &str) -> Vec<&str> {
    known_error(text).unwrap_or_else(|| without_echoes(&Vec::from_iter(text.lines())))
}

/// Returns the values that a failed assertion has compared, if its `error` shows them apart from the
/// message that the test's author wrote.
pub(crate) fn compared_values(error: &[String]) -> Option<String> {
    static VALUES: LazyLock<Regex> = LazyLock::new(|| {
        pattern(concat!(
            // pytest, unittest and Rust.
            r"\nassert .* ([=!<>]=|[<>]|in) (?s:.*)|^AssertionError: .* != .*? : |\nleft: .*\nright: .*",
            // JUnit, and then Node and testify.
            r"|expected: ?<.*> but was: ?<.*>|(\n(expected|actual) *: -?[0-9.]+,?){2}"
        ))
    });
    VALUES.find(&error.join("\n")).map(|values| values.as_str().to_owned())
}

/// Returns the lines of `text` that a program has printed, without source code and stack frames.
pub(super) fn printed_lines(text: &str) -> Vec<String> {
    let lines = Vec::from_iter(text.lines());
    let is_python = pytest_exceptions(&lines).or_else(|| python_exceptions(&lines)).is_some();
    let is_source = |line: &str| is_python && line.starts_with([' ', '>']) || is_echo(line.trim());
    lines.into_iter().filter(|line| !is_source(line)).map(str::to_owned).collect()
}

/// Returns whether `line`, after its margin, is how a test library reports a failed assertion.
pub(super) fn is_assertion(line: &str) -> bool {
    static ASSERTION: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r"^(E )?[ \t|]*([\w.]*Assertion(Failed)?Error\b|Failed: |assertion .*failed|(Error: )?expect\(received\))",
        )
    });
    ASSERTION.is_match(line)
}

/// Returns the last message in the `output` of a program that has failed.
pub(super) fn last_message(output: &str) -> Vec<&str> {
    let mut lines = Vec::from_iter(output.lines().rev().take(SEARCHED_LINES));
    lines.retain(|line| !line.trim().is_empty());
    lines.reverse();
    if let Some(panic) = go_panic(&lines) {
        return panic;
    }
    let Some(last) = lines.iter().rposition(|line| !is_trailer(line)) else {
        return Vec::from_iter(lines.last().map(|line| line.trim()));
    };
    // Indented lines continue an error, but under any other line they are separate messages.
    let head = lines[..=last].iter().rposition(|line| !is_indented(line) && !is_trailer(line));
    let names_error = |index: &usize| {
        let line = lines[*index].to_lowercase();
        ["error", "exception", "fail"].iter().any(|word| line.contains(word))
    };
    without_echoes(&lines[head.filter(names_error).unwrap_or(last)..=last])
}

/// Returns whether `line` marks a failed check, as `FAIL: wrong` and `test_a: FAIL: wrong` do.
pub(super) fn marks_failure(line: &str) -> bool {
    static MARK: LazyLock<Regex> = LazyLock::new(|| {
        pattern(concat!(
            r"^(FAIL(ED)?:?|\[FAIL(ED)?\]|not ok|[✕✗]) +\S",
            r"|^(\S+ FAIL:|\S+[:\]] FAIL(ED)?:?) +[^\s(]"
        ))
    });
    MARK.is_match(line.trim())
}

pub(super) fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

fn is_trailer(line: &str) -> bool {
    let mut words = line.split(|character: char| !character.is_alphabetic() && character != '_');
    let is_summary_word = |word: &str| {
        word.len() < 2 || SUMMARY_WORDS.split(' ').any(|known| known.eq_ignore_ascii_case(word))
    };
    TRAILERS.iter().any(|start| line.starts_with(start))
        || is_echo(line.trim())
        || words.all(is_summary_word)
}

/// Returns whether the trimmed `line` is a stack frame or a line of source code.
fn is_echo(line: &str) -> bool {
    static ECHO: LazyLock<Regex> = LazyLock::new(|| {
        pattern(r"^(at .*([0-9)]|\) \{)$|\.\.\. [0-9]+ |>? *[0-9]+ \||[0-9]+: \S*::|Error Trace:)")
    });
    ECHO.is_match(line)
}

pub(super) fn without_echoes<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let mut kept: Vec<&str> = Vec::new();
    let mut is_source_next = false;
    for line in lines.iter().map(|line| line.trim()).filter(|line| !line.is_empty()) {
        // Node's `assert.ok` quotes its own call.
        let is_source = std::mem::replace(&mut is_source_next, line.ends_with("a falsy value:"));
        if !is_source && !is_echo(line) && kept.len() < MAX_ERROR_LINES {
            kept.push(line);
        }
    }
    kept
}

fn rust_panic<'a>(lines: &[&'a str]) -> Option<Vec<&'a str>> {
    let start = lines.iter().rposition(|line| panicked_thread(line).is_some())?;
    let is_message = |line: &&str| {
        let line = line.trim();
        !line.is_empty() && !line.starts_with("note: ") && line != "stack backtrace:"
    };
    // Before Rust 1.73, the message began on the same line.
    let old_message = lines[start].split_once("panicked at '").map(|(_, message)| message);
    let following = lines[start + 1..].iter().copied().take_while(is_message);
    Some(old_message.into_iter().chain(following).collect())
}

/// Returns the name of the Rust thread whose panic `line` reports.
pub(super) fn panicked_thread(line: &str) -> Option<&str> {
    let (name, rest) = line.trim_start().strip_prefix("thread '")?.split_once('\'')?;
    rest.contains(" panicked at ").then_some(name)
}

fn pytest_exceptions<'a>(lines: &[&'a str]) -> Option<Vec<&'a str>> {
    let is_exception = |line: &str| line.starts_with("E  ") || line.trim_end() == "E";
    let groups = lines.chunk_by(|one, next| is_exception(one) == is_exception(next));
    let exceptions = groups.filter(|group| is_exception(group[0]));
    join_chain(exceptions.map(|group| group.iter().map(|line| &line[1..]).collect()).collect())
}

fn python_exceptions<'a>(lines: &[&'a str]) -> Option<Vec<&'a str>> {
    let tracebacks = lines.split(|line| line.starts_with("Traceback (most recent call last)"));
    let exception = |traceback: &[&'a str]| {
        let after_frames = traceback.iter().copied().skip_while(|line| is_indented(line));
        Vec::from_iter(after_frames.take_while(|line| !line.is_empty()))
    };
    join_chain(tracebacks.skip(1).map(exception).collect())
}

/// Returns the last of a chain of Python `exceptions`, followed by its causes. A failed assertion
/// stands alone: the test has handled what came before it, and what follows it is the clean-up's.
fn join_chain(mut exceptions: Vec<Vec<&str>>) -> Option<Vec<&str>> {
    let is_assertion = |exception: &Vec<&str>| {
        let message = exception.first().map_or("", |line| line.trim_start());
        ["assert ", "AssertionError"].iter().any(|start| message.starts_with(start))
    };
    if let Some(index) = exceptions.iter().rposition(is_assertion) {
        return Some(exceptions.swap_remove(index));
    }
    let mut last = exceptions.pop().filter(|last| !last.is_empty())?;
    last.extend(exceptions.concat());
    Some(last)
}

fn go_panic<'a>(lines: &[&'a str]) -> Option<Vec<&'a str>> {
    let start = lines.iter().position(|line| line.starts_with("panic: "))?;
    let has_stack = lines[start..].iter().any(|line| line.starts_with("goroutine "));
    has_stack.then(|| vec![lines[start]])
}

/// A log or an error of a Go test, which Go prints alike.
pub(super) struct GoMessage<'a> {
    /// The file and line.
    pub(super) place: &'a str,
    pub(super) lines: Vec<&'a str>,
}

pub(super) fn go_messages<'a>(lines: &[&'a str]) -> Vec<GoMessage<'a>> {
    static PLACE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^ +[^ :]+\.go:[0-9]+:( |$)"));
    let continues = |line: &&str| {
        is_indented(line) && !line.trim_start().starts_with("--- ") && !PLACE.is_match(line)
    };
    let message = |(index, line): (usize, &&'a str)| {
        let (place, first) = line.split_at(PLACE.find(line)?.end());
        let following = lines[index + 1..].iter().copied().take_while(continues);
        let all = Vec::from_iter([first].into_iter().chain(following));
        Some(GoMessage { place: place.trim(), lines: without_echoes(&all) })
    };
    lines.iter().enumerate().filter_map(message).collect()
}

/// Returns a Go test's last message, since a fatal error comes last.
fn go_message<'a>(lines: &[&'a str]) -> Option<Vec<&'a str>> {
    go_messages(lines).pop().map(|message| message.lines)
}
