//! Recognises the result lines that common test runners print, for those that write no JUnit XML.
//! Tests get the names that the runner's XML would give them, where the output allows it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::LazyLock;

use regex::Regex;

use super::message::{
    error_of_test, is_indented, known_error, last_message, panicked_thread, pattern, printed_lines,
    without_echoes,
};
use super::{TestFailure, TestReport, earlier, go_parents};

/// Maximum number of lines of a Rust panic that are read.
const MAX_PANIC_LINES: usize = 40;

/// Returns the tests in `output`, or `None` if it has no runner's results.
pub(super) fn parse(output: &str) -> Option<TestReport> {
    type Reader = fn(&[&str]) -> Option<TestReport>;
    // Each reader runs only if the output has one of its marks.
    let readers: [(&[&str], Reader); 7] = [
        (&["--- PASS: ", "--- FAIL: ", "--- SKIP: ", "no tests to run"], go),
        (&["test result: ", " run: "], rust),
        (&[".py", " passed", " failed", " skipped"], pytest),
        (&["Ran "], unittest),
        (&["1.."], tap),
        (&["ℹ tests "], node_spec),
        (&["Tests run: "], surefire),
    ];
    let mut lines = None;
    let mut total: Option<TestReport> = None;
    for (marks, read) in readers {
        if marks.iter().any(|mark| output.contains(mark))
            && let Some(mut report) =
                read(lines.get_or_insert_with(|| Vec::from_iter(output.lines())))
        {
            if report.counted_failures > report.failures.len() as u64 {
                let unnamed =
                    TestFailure::new(None, &["the runner did not name a failed test"], "");
                report
                    .failures
                    .push(TestFailure { context: printed_lines(output).into(), ..unnamed });
            }
            total.get_or_insert_default().add(report);
        }
    }
    total
}

fn failure(name: &str, lines: &[&str]) -> TestFailure {
    let text = lines.join("\n");
    TestFailure::new(Some(name), &error_of_test(&text), &text)
}

/// Returns the number before `word` in a summary such as `3 passed; 1 failed`, or else 0.
fn count_before(summary: &str, word: &str) -> u64 {
    let words = Vec::from_iter(summary.split([' ', ',', ';']));
    let counts = words.windows(2).filter(|pair| pair[1] == word);
    counts.filter_map(|pair| pair[0].parse::<u32>().ok()).map(u64::from).sum()
}

/// Returns the number after `label` in a summary such as `Errors: 0, Skipped: 1`, or else 0.
fn count_after(summary: &str, label: &str) -> u64 {
    let rest = summary.split_once(label).map_or("", |(_, rest)| rest);
    let digits = rest.split(|character: char| !character.is_ascii_digit()).next();
    digits.and_then(|digits| digits.parse::<u32>().ok()).map_or(0, u64::from)
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn go(lines: &[&str]) -> Option<TestReport> {
    let is_package_end = |line: &&str| line.starts_with("ok  \t") || line.starts_with("FAIL\t");
    let mut total: Option<TestReport> = None;
    for package in lines.split_inclusive(is_package_end) {
        let end = package.last().copied().filter(is_package_end);
        if let Some(report) = go_package(package, end) {
            total.get_or_insert_default().add(report);
        }
    }
    total
}

/// Reads the `lines` of one package, which the line `end` names.
fn go_package(lines: &[&str], end: Option<&str>) -> Option<TestReport> {
    static RESULT: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"--- (PASS|FAIL|SKIP): (\S+) \([0-9.]+s\)$"));
    let package = end.and_then(|line| line.split_whitespace().nth(1));
    let (mut results, mut current) = (Vec::new(), "");
    let mut texts: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for line in lines {
        if let Some(event) = line.strip_prefix("=== ") {
            current = event.split_whitespace().nth(1).unwrap_or_default();
        } else if let Some(found) = RESULT.captures(line) {
            let (_, [result, name]) = found.extract();
            results.push((result, name));
            current = name;
        } else {
            texts.entry(current).or_default().push(line);
        }
    }
    let parents = go_parents(results.iter().map(|(_, name)| name));
    let failed = results.iter().filter(|(result, _)| *result == "FAIL");
    let parents_of_failed = go_parents(failed.map(|(_, name)| name));
    let in_package =
        |name: &str| package.map_or(name.to_owned(), |package| format!("{package}::{name}"));
    let text_of = |name: &str| texts.get(name).map(|lines| lines.join("\n")).unwrap_or_default();
    let mut report = TestReport::default();
    for &(result, name) in &results {
        let full_name = in_package(name);
        match result {
            "PASS" if !parents.contains(name) => report.add_passed(&full_name),
            "SKIP" => report.add_skipped(&full_name, &text_of(name)),
            "FAIL" if !parents_of_failed.contains(name) => {
                let own_text = text_of(name);
                let error = known_error(&own_text).unwrap_or_default();
                // A parent may have failed a check of its own too.
                let ancestors = name.match_indices('/').map(|(end, _)| text_of(&name[..end]));
                let text = Vec::from_iter(ancestors.chain([own_text.clone()])).join("\n");
                report.failures.push(TestFailure::new(Some(&full_name), &error, &text));
            }
            _ => {}
        }
    }
    let has_failed = end.is_some_and(|line| line.starts_with("FAIL"));
    let is_unfinished = !current.is_empty() && results.iter().all(|(_, name)| *name != current);
    if has_failed && is_unfinished {
        // The process has exited during this test.
        let own_text = text_of(current);
        let text = own_text.rsplit_once("FAIL\t").map_or(own_text.as_str(), |(text, _)| text);
        let name = in_package(current);
        report.failures.push(TestFailure::new(Some(&name), &last_message(text), text));
    } else if has_failed && report.failures.is_empty() {
        // The package did not compile, or has panicked or exited outside a test.
        let text = lines[..lines.len() - 1].join("\n");
        report.failures.push(TestFailure::new(package, &last_message(&text), &text));
    }
    (!results.is_empty() || end.is_some()).then_some(report)
}

/// Reads the output of `cargo test` and nextest.
fn rust(lines: &[&str]) -> Option<TestReport> {
    static NEXTEST_FAILURE: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r"^ *(?:TRY [0-9]+ )?(?:FAIL|TIMEOUT|TMT|SIG[A-Z]+|ABORT) \[.*\] (?:\(.*\) )?(\S+) (\S+)$",
        )
    });
    static NEXTEST_STATUS: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^ +[A-Z][A-Za-z0-9 ]+ \[[ >]*[0-9.]+s\] "));
    // Captured output has a section for each test, and any other has only the thread's name.
    let mut texts: BTreeMap<&str, &[&str]> = BTreeMap::new();
    for (index, line) in lines.iter().enumerate() {
        let rest = &lines[index + 1..];
        let title = line.strip_prefix("---- ").and_then(|title| title.strip_suffix(" stdout ----"));
        if let Some(name) = title {
            let ends = |line: &&str| line.starts_with("---- ") || *line == "failures:";
            texts.insert(name, &rest[..rest.iter().position(ends).unwrap_or(rest.len())]);
        } else if let Some(name) = NEXTEST_FAILURE.captures(line).and_then(|found| found.get(2)) {
            let is_output = |line: &&&str| {
                (line.is_empty() || is_indented(line)) && !NEXTEST_STATUS.is_match(line)
            };
            let output = &rest[..rest.iter().take_while(is_output).count()];
            texts.entry(name.as_str()).or_insert(output);
        } else if let Some(name) = panicked_thread(line) {
            let continues = |line: &&&str| {
                let is_result = **line == "FAILED" || line.starts_with("test ");
                !line.trim().is_empty() && !is_result && panicked_thread(line).is_none()
            };
            let length = rest.iter().take(MAX_PANIC_LINES).take_while(continues).count();
            // A test's section also has the panics of its other threads.
            if !texts.get(name).is_some_and(|section| section.contains(line)) {
                texts.insert(name, &lines[index..=index + length]);
            }
        }
    }
    let failure_of = |full_name: &str, name: &str| {
        let text = texts.get(name).map(|lines| lines.join("\n")).unwrap_or_default();
        let error = known_error(&text).unwrap_or_else(|| last_message(&text));
        TestFailure::new(Some(full_name), &error, &text)
    };
    let is_nextest_summary =
        |line: &str| line.trim_start().starts_with("Summary [") && line.contains(" run: ");
    let is_nextest = lines.iter().any(|line| is_nextest_summary(line));
    let (mut report, mut has_summary, mut is_in_list) = (TestReport::default(), false, false);
    for line in lines {
        if is_nextest_summary(line) || !is_nextest && line.starts_with("test result: ") {
            report.passed += count_before(line, "passed");
            report.counted_failures += count_before(line, "failed");
            report.skipped += count_before(line, "ignored") + count_before(line, "skipped");
            report.retry_count += count_before(&line.replace(['(', ')'], " "), "flaky");
            (has_summary, is_in_list) = (true, is_nextest);
        } else if is_nextest {
            is_in_list &= is_indented(line);
            if let Some(found) = NEXTEST_FAILURE.captures(line).filter(|_| is_in_list) {
                report
                    .failures
                    .push(failure_of(&format!("{}::{}", &found[1], &found[2]), &found[2]));
            }
        } else if let Some(name) = line.strip_prefix("    ").filter(|_| is_in_list) {
            report.failures.push(failure_of(name, name));
        } else {
            is_in_list = *line == "failures:";
        }
    }
    has_summary.then_some(report)
}

fn pytest(lines: &[&str]) -> Option<TestReport> {
    static SUMMARY: LazyLock<Regex> = LazyLock::new(|| {
        pattern(r"^(=+ )?([0-9]+ [a-z]+, )*[0-9]+ [a-z]+ in [0-9]+\.[0-9]{2}s( \(.*\))?( =+)?$")
    });
    static RESULT: LazyLock<Regex> = LazyLock::new(|| {
        pattern(r"^(FAILED|ERROR) ([^ :]+)\.py(?:::([^\[]*?(?:\[.*?\])?))?(?: - (.*))?$")
    });
    static TITLE: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^_+ (ERROR at [a-z]+ of )?(_?[^_ ].*) _+$"));
    let (mut report, mut has_summary) = (TestReport::default(), false);
    // The tracebacks by their title, and by whether they are errors of a fixture.
    let mut sections: BTreeMap<(String, bool), VecDeque<&[&str]>> = BTreeMap::new();
    for (index, line) in lines.iter().enumerate() {
        if let Some(title) = TITLE.captures(line) {
            let rest = &lines[index + 1..];
            let ends = |line: &&str| line.starts_with(['-', '=']) || TITLE.is_match(line);
            let section = &rest[..rest.iter().position(ends).unwrap_or(rest.len())];
            let key = (title[2].to_owned(), title.get(1).is_some());
            sections.entry(key).or_default().push_back(section);
        } else if let Some(found) = RESULT.captures(line) {
            let [test, message] =
                [3, 4].map(|group| found.get(group).map_or("", |part| part.as_str()));
            let module = found[2].replace('/', ".");
            let (path, parameters) = test.split_at(test.find('[').unwrap_or(test.len()));
            let name = match path.rsplit_once("::") {
                Some((class, function)) => {
                    format!("{module}.{}::{function}{parameters}", class.replace("::", "."))
                }
                None if test.is_empty() => module,
                None => format!("{module}::{test}"),
            };
            let key = (path.replace("::", ".") + parameters, &found[1] == "ERROR");
            let section = sections.get_mut(&key).and_then(VecDeque::pop_front);
            let text = section.unwrap_or_default().join("\n");
            let error = known_error(&text).unwrap_or_else(|| vec![message]);
            report.failures.push(TestFailure::new(Some(&name), &error, &text));
        } else if SUMMARY.is_match(line) {
            let sum =
                |words: &[&str]| words.iter().map(|word| count_before(line, word)).sum::<u64>();
            let [passed, skipped, failed] = [
                sum(&["passed", "xpassed"]),
                sum(&["skipped", "xfailed"]),
                sum(&["failed", "error", "errors"]),
            ];
            report.passed += passed;
            report.skipped += skipped;
            report.retry_count += count_before(line, "rerun");
            report.counted_failures += failed;
            has_summary |= passed + skipped + failed > 0;
        }
    }
    (has_summary || !report.failures.is_empty()).then_some(report)
}

fn unittest(lines: &[&str]) -> Option<TestReport> {
    static TOTAL: LazyLock<Regex> = LazyLock::new(|| pattern(r"^Ran [0-9]+ tests? in [0-9.]+s$"));
    let is_rule = |line: &str| line.starts_with("==========");
    let (mut report, mut has_summary) = (TestReport::default(), false);
    for (index, line) in lines.iter().enumerate() {
        let rest = &lines[index + 1..];
        let title = line.strip_prefix("FAIL: ").or(line.strip_prefix("ERROR: "));
        if let Some(title) = title.filter(|_| index > 0 && is_rule(lines[index - 1])) {
            let ends = |line: &&str| is_rule(line) || TOTAL.is_match(line);
            // The parameters of a subtest follow its name.
            let name = title.split_inclusive(')').next().unwrap_or(title);
            let text = &rest[..rest.iter().position(ends).unwrap_or(rest.len())];
            report.failures.push(failure(name, text));
        } else if TOTAL.is_match(line) {
            let result = rest.get(1).copied().unwrap_or_default();
            let skipped =
                count_after(result, "skipped=") + count_after(result, "expected failures=");
            let failed = count_after(result, "(failures=") + count_after(result, "errors=");
            report.passed += count_after(line, "Ran ").saturating_sub(skipped + failed);
            report.counted_failures += failed;
            report.skipped += skipped;
            has_summary = true;
        }
    }
    has_summary.then_some(report)
}

/// The suites that enclose a line of nested output, each with its indentation.
#[derive(Default)]
struct OpenSuites<'a>(Vec<(usize, &'a str)>);

impl<'a> OpenSuites<'a> {
    /// Closes the suites at `depth` and below, and returns the outermost of them.
    fn close(&mut self, depth: usize) -> Option<&'a str> {
        let kept = self.0.partition_point(|(open, _)| *open < depth);
        self.0.split_off(kept).first().map(|(_, name)| *name)
    }

    fn open(&mut self, depth: usize, name: &'a str) {
        self.close(depth);
        self.0.push((depth, name));
    }

    fn full_name(&self, name: &str) -> String {
        Vec::from_iter(self.0.iter().map(|(_, suite)| *suite).chain([name])).join(" > ")
    }
}

/// Reads the Test Anything Protocol, which Node prints before version 23.
fn tap(lines: &[&str]) -> Option<TestReport> {
    static PLAN: LazyLock<Regex> = LazyLock::new(|| pattern(r"^1\.\.[0-9]+( *#.*)?$"));
    static RESULT: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r"^ *(not )?ok [0-9]+(?: -)? ?(.*?)( *# *(?:SKIP|[Ss]kip|TODO|todo).*| # time=.*)?$",
        )
    });
    lines.iter().find(|line| PLAN.is_match(line))?;
    let (mut report, mut suites, mut last_depth) =
        (TestReport::default(), OpenSuites::default(), 0);
    for (index, line) in lines.iter().enumerate() {
        let depth = indent(line);
        if let Some(name) = line.trim_start().strip_prefix("# Subtest: ") {
            suites.open(depth, name);
        }
        let Some(found) = RESULT.captures(line) else { continue };
        suites.close(depth);
        let name = suites.full_name(&found[2]);
        let has_subtests = std::mem::replace(&mut last_depth, depth) > depth;
        if let Some(directive) = found.get(3).filter(|text| !text.as_str().starts_with(" # time="))
        {
            let words = directive.as_str().trim_start_matches([' ', '#']);
            report.add_skipped(&name, words.split_once(' ').map_or("", |(_, reason)| reason));
        } else if found.get(1).is_some() {
            let belongs = |line: &&&str| {
                let is_next = RESULT.is_match(line)
                    || line.contains("# Subtest: ")
                    || line.starts_with("# tests ");
                !is_next && (line.is_empty() || line.starts_with([' ', '#']))
            };
            let rest = &lines[index + 1..];
            let block = &rest[..rest.iter().take_while(belongs).count()];
            let error = tap_error(block);
            let is_summary = only_sums_up(&error);
            if !(has_subtests && is_summary) {
                let shown = block.iter().copied().take_while(|line| line.trim() != "stack: |-");
                let text = Vec::from_iter(shown).join("\n");
                let mut failure = TestFailure::new(Some(&name), &error, &text);
                let comments = tap_comments(block);
                if error.len() == 1 && comments.len() > 1 && error.last() == comments.last() {
                    failure.error = comments.iter().map(|line| (*line).to_owned()).collect();
                    failure.earlier.extend(earlier::in_tap_comments(&comments));
                }
                report.failures.push(failure);
            }
        } else if !has_subtests {
            report.add_passed(&name);
        }
    }
    Some(report)
}

/// Returns whether the `error` of a test with subtests only repeats their results.
fn only_sums_up(error: &[&str]) -> bool {
    error.first().is_none_or(|message| message.contains("subtest"))
}

/// Returns the error in the YAML, the comments or the plain lines that follow `not ok`.
fn tap_error<'a>(block: &[&'a str]) -> Vec<&'a str> {
    let field = |key: &str| -> Option<Vec<&'a str>> {
        let index = block.iter().position(|line| line.trim_start().starts_with(key))?;
        let (line, rest) = (block[index], &block[index + 1..]);
        let quoted = &line.trim_start()[key.len()..];
        let without = |quote: char| quoted.strip_prefix(quote)?.strip_suffix(quote);
        let value = without('\'').or_else(|| without('"')).unwrap_or(quoted);
        if !value.starts_with(['|', '>']) {
            return Some(vec![value]);
        }
        let is_inside = |next: &&str| next.trim().is_empty() || indent(next) > indent(line);
        let inside = rest.iter().copied().take_while(is_inside).map(str::trim);
        let mut lines = Vec::from_iter(inside.filter(|line| !line.is_empty()));
        if lines.first().is_some_and(|first| first.ends_with("a falsy value:")) {
            lines.truncate(1);
        }
        Some(lines)
    };
    if let Some(error) = field("error: ").or_else(|| field("message: ")) {
        let is_compared_number = |line: &&str| {
            let value = line.strip_prefix("expected: ").or(line.strip_prefix("actual: "));
            value.is_some_and(|value| value.parse::<f64>().is_ok())
        };
        let numbers = block.iter().map(|line| line.trim()).filter(is_compared_number).collect();
        return [Some(error), field("code: "), field("name: "), Some(numbers)]
            .into_iter()
            .flatten()
            .flatten()
            .collect();
    }
    match tap_comments(block).pop() {
        None if !block.iter().any(|line| line.trim() == "---" || line.starts_with('#')) => {
            without_echoes(block)
        }
        last => Vec::from_iter(last),
    }
}

/// Returns the comments in `block` that may describe a failure.
fn tap_comments<'a>(block: &[&'a str]) -> Vec<&'a str> {
    // Bats quotes the place and the source of the failed line. Perl names the test, and sums up.
    const OTHER_COMMENTS: [&str; 4] = ["(", "`", "Failed test", "Looks like you"];
    let is_message = |comment: &&str| {
        !comment.is_empty() && !OTHER_COMMENTS.iter().any(|start| comment.starts_with(start))
    };
    let comments = block.iter().filter_map(|line| line.trim_start().strip_prefix('#'));
    comments.map(str::trim).filter(is_message).collect()
}

/// Reads the reporter `spec`, which Node uses from version 23 on.
fn node_spec(lines: &[&str]) -> Option<TestReport> {
    static RESULT: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^ *([✔✖﹣⚠▶]) (.*?)( \([0-9.]+ms\))?( # .*)?$"));
    static ERROR_CLASS: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^[A-Za-z]*Error( \[[A-Za-z_]+\])?: "));
    let (mut report, mut suites) = (TestReport::default(), OpenSuites::default());
    // Newer versions print the errors only in a list at the end, without the suites' names.
    let mut unexplained: Vec<(String, String)> = Vec::new();
    // The full names of the tests that have subtests, by their titles.
    let mut parents: BTreeMap<&str, String> = BTreeMap::new();
    let mut is_in_list = false;
    for (index, line) in lines.iter().enumerate() {
        let Some(found) = RESULT.captures(line) else {
            is_in_list &= line.is_empty() || is_indented(line) || line.starts_with("test at ");
            continue;
        };
        let (depth, title) = (indent(line), found.get(2)?.as_str());
        if title == "failing tests:" {
            is_in_list = true;
            continue;
        } else if &found[1] == "▶" && found.get(3).is_none() {
            suites.open(depth, title);
            continue;
        } else if suites.close(depth) == Some(title) {
            parents.insert(title, suites.full_name(title));
            continue;
        }
        let rest = &lines[index + 1..];
        let belongs = |next: &&&str| next.is_empty() || indent(next) > depth;
        let text = rest[..rest.iter().take_while(belongs).count()].join("\n");
        let mut error = error_of_test(&text);
        if let Some(first) = error.first().copied()
            && let Some(class) = ERROR_CLASS.find(first)
        {
            error[0] = &first[class.end()..];
            error.push(class.as_str());
        }
        let name = suites.full_name(title);
        if is_in_list {
            if let Some(position) = unexplained.iter().position(|(known, _)| known == title) {
                let (_, name) = unexplained.remove(position);
                report.failures.push(TestFailure::new(Some(&name), &error, &text));
            } else if let Some(name) = parents.get(title).filter(|_| !only_sums_up(&error)) {
                report.failures.push(TestFailure::new(Some(name), &error, &text));
            }
        } else if let Some(directive) = found.get(4) {
            let reason = directive.as_str().trim_start_matches([' ', '#']);
            report.add_skipped(&name, if ["SKIP", "TODO"].contains(&reason) { "" } else { reason });
        } else if &found[1] != "✖" {
            report.add_passed(&name);
        } else if error.is_empty() {
            unexplained.push((title.to_owned(), name));
        } else {
            report.failures.push(TestFailure::new(Some(&name), &error, &text));
        }
    }
    report.failures.extend(unexplained.iter().map(|(_, name)| failure(name, &[])));
    Some(report)
}

/// Reads the output of Maven's Surefire and Failsafe.
fn surefire(lines: &[&str]) -> Option<TestReport> {
    static FAILURE: LazyLock<Regex> = LazyLock::new(|| {
        pattern(r"^\[ERROR\] (.+?) +(?:-- )?Time elapsed: .*<<< (?:FAILURE|ERROR)!$")
    });
    let (mut report, mut has_summary, mut failures) = (TestReport::default(), false, Vec::new());
    for (index, line) in lines.iter().enumerate() {
        if let Some(found) = FAILURE.captures(line).filter(|_| !line.contains("] Tests run: ")) {
            let name = match found[1].rsplit_once('.') {
                Some((class, method)) if !found[1].ends_with(')') => format!("{class}::{method}"),
                _ => found[1].to_owned(),
            };
            let rest = &lines[index + 1..];
            let belongs = |line: &&&str| !line.is_empty() && !line.starts_with('[');
            failures.push(failure(&name, &rest[..rest.iter().take_while(belongs).count()]));
        } else if line.contains("] Tests run: ") && !line.contains("Time elapsed") {
            let failed = count_after(line, "Failures: ") + count_after(line, "Errors: ");
            let skipped = count_after(line, "Skipped: ");
            report.passed += count_after(line, "Tests run: ").saturating_sub(failed + skipped);
            report.counted_failures += failed;
            report.skipped += skipped;
            // Without failures in the total, the tests have passed when they were repeated.
            if failed > 0 {
                report.failures.append(&mut failures);
            } else {
                report.add_retried(std::mem::take(&mut failures));
            }
            has_summary = true;
        }
    }
    has_summary.then_some(report)
}
