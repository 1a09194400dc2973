//! Reads the JUnit XML that one execution of a command writes.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::SystemTime;

use rashomon_nemesis::internal::os::exchange::Outbox;
use regex::Regex;
use roxmltree::{Document, Node};
use walkdir::WalkDir;

use super::message::{error_of_test, known_error, pattern};
use super::{TestFailure, TestReport, go_parents};

/// Maximum size of one file, in bytes.
const MAX_FILE_BYTES: u64 = 32 << 20;
/// Maximum number of entries in a directory of reports, with its subdirectories.
const MAX_FILES: usize = 10_000;
/// Maximum number of enclosing suites in a test's name.
const MAX_SUITE_DEPTH: usize = 16;
/// The tags of a test's failure.
const FAILURE_TAGS: [&str; 2] = ["failure", "error"];
/// The tags of the other failed attempts, if the runner repeats failed tests.
const RETRIED_TAGS: [&str; 4] = ["flakyFailure", "flakyError", "rerunFailure", "rerunError"];

/// The reports of one execution. A script may run its tests in several steps, each of which
/// overwrites the same file, so the files are read whenever they change.
#[derive(Debug)]
pub(crate) struct JunitFiles {
    own: WatchedFile,
    requested: WatchedFile,
    report: Option<TestReport>,
}

#[derive(Debug)]
struct WatchedFile {
    path: PathBuf,
    /// The size and time of the version that was read last.
    version: Option<(u64, SystemTime)>,
    /// The reason why that version is unreadable.
    problem: Option<String>,
}

impl WatchedFile {
    /// Returns the file's report if it is new and complete.
    fn read_if_changed(&mut self) -> Option<TestReport> {
        let version = self.current_version().filter(|version| Some(*version) != self.version)?;
        let result = read_file(&self.path);
        // A file that has changed meanwhile is read again, and must not count twice.
        if self.current_version() != Some(version) {
            return None;
        }
        self.version = Some(version);
        self.problem = result.as_ref().err().cloned();
        result.ok()
    }

    fn current_version(&self) -> Option<(u64, SystemTime)> {
        let metadata = fs::symlink_metadata(&self.path).ok().filter(|found| !found.is_dir())?;
        Some((metadata.len(), metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH)))
    }
}

impl JunitFiles {
    pub(crate) fn new(outbox: &Outbox) -> Self {
        let watch = |name: &str| WatchedFile {
            path: outbox.history().with_file_name(name),
            version: None,
            problem: None,
        };
        JunitFiles { own: watch("junit.xml"), requested: watch("runner.xml"), report: None }
    }

    /// Returns the value of `RASHOMON_JUNIT`, at which the command may create a file or a directory.
    pub(crate) fn own_path(&self) -> &Path {
        &self.own.path
    }

    /// Returns the file that runners are asked to write.
    pub(crate) fn requested_path(&self) -> &Path {
        &self.requested.path
    }

    /// Reads the files that have changed.
    pub(crate) fn poll(&mut self) {
        let reports = [self.own.read_if_changed(), self.requested.read_if_changed()];
        for report in reports.into_iter().flatten() {
            self.report.get_or_insert_default().add(report);
        }
    }

    /// Returns the tests of all files, and a problem with a file, after the command has exited.
    pub(crate) fn finish(mut self) -> (Option<TestReport>, Option<String>) {
        self.poll();
        let own = self.own.problem.map(|why| format!("$RASHOMON_JUNIT: {why}"));
        let requested = self.requested.problem.map(|why| format!("its runner's report: {why}"));
        let mut problem = own.or(requested);
        let files = xml_files_below(&self.own.path).unwrap_or_else(|error| {
            problem = Some(format!("$RASHOMON_JUNIT: {error}"));
            Vec::new()
        });
        for path in files {
            match read_file(&path) {
                Ok(report) => self.report.get_or_insert_default().add(report),
                Err(why) => {
                    let name = path.strip_prefix(&self.own.path).unwrap_or(&path);
                    problem = Some(format!("$RASHOMON_JUNIT/{}: {why}", name.display()));
                }
            }
        }
        (self.report, problem)
    }
}

/// Returns the reports below `root`, or none if it is not a directory.
fn xml_files_below(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    if !fs::symlink_metadata(root).is_ok_and(|found| found.is_dir()) {
        return Ok(files);
    }
    for (index, entry) in WalkDir::new(root).min_depth(1).into_iter().enumerate() {
        if index == MAX_FILES {
            return Err(io::Error::other("the directory has over 10,000 files"));
        }
        let entry = entry?;
        let is_xml = entry.path().extension().is_some_and(|extension| extension == "xml");
        // Maven's Failsafe writes this file, which is not JUnit XML, beside its reports.
        if is_xml && !entry.file_type().is_dir() && entry.file_name() != "failsafe-summary.xml" {
            files.push(entry.into_path());
        }
    }
    files.sort();
    Ok(files)
}

fn read_file(path: &Path) -> Result<TestReport, String> {
    let metadata = fs::symlink_metadata(path).map_err(|error| error.to_string())?;
    if !metadata.is_file() {
        return Err("it is not a regular file; copy the report instead of linking it".into());
    } else if metadata.len() > MAX_FILE_BYTES {
        return Err("it has over 32 MiB; leave the tests' output out of it".into());
    }
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes));
    read.map_err(|error| error.to_string())?;
    parse(&String::from_utf8_lossy(&bytes))
}

/// Parses one report.
pub(super) fn parse(xml: &str) -> Result<TestReport, String> {
    // Some runners copy colours and other control characters, which XML forbids, from messages.
    static FORBIDDEN: LazyLock<Regex> = LazyLock::new(|| {
        pattern(r"(\x1b|&#27;|&#x1[bB];)(\[[0-9;]*m)?|&#0;|[\x00-\x08\x0b\x0c\x0e-\x1f]")
    });
    let xml = FORBIDDEN.replace_all(xml, "");
    let document = Document::parse(xml.trim_start()).map_err(|error| error.to_string())?;
    let root = document.root_element().tag_name().name();
    if !["testsuites", "testsuite"].contains(&root) {
        return Err(format!("its root is <{root}>, not <testsuites> or <testsuite>"));
    }
    let cases = Vec::from_iter(document.descendants().filter(|node| node.has_tag_name("testcase")));
    let is_go = xml.contains("name=\"go.version\"");
    let go_names = |only_failed: bool| {
        let is_wanted = |case: &&Node<'_, '_>| is_go && (!only_failed || has_failed(**case));
        go_parents(cases.iter().filter(is_wanted).map(|case| name_of(*case)))
    };
    let (parents, parents_of_failed) = (go_names(false), go_names(true));
    let mut report = TestReport::default();
    for case in cases {
        let name = name_of(case);
        let skipped = case.children().find(|child| child.has_tag_name("skipped"));
        // Node records the failure of a test that is expected to fail.
        let is_todo = skipped.is_some_and(|node| node.attribute("type") == Some("todo"));
        // GoogleTest marks a disabled test only by this attribute.
        let is_disabled = case.attribute("status") == Some("notrun");
        report.add_retried(failures_in(case, &name, &RETRIED_TAGS));
        if has_failed(case) && !is_todo {
            if !parents_of_failed.contains(&name) {
                report.failures.extend(failures_in(case, &name, &FAILURE_TAGS));
            }
        } else if skipped.is_some() || is_disabled {
            // Node writes `true` for a test that is skipped without a reason.
            let reason = skipped.and_then(|node| node.attribute("message"));
            report.add_skipped(&name, reason.filter(|text| *text != "true").unwrap_or_default());
        } else if !parents.contains(&name) {
            report.add_passed(&name);
        }
    }
    for suite in document.descendants().filter(|node| node.has_tag_name("testsuite")) {
        let name = suite.attribute("name").unwrap_or("suite");
        report.failures.extend(failures_in(suite, name, &FAILURE_TAGS));
    }
    for failure in report.failures.iter_mut().filter(|_| is_go) {
        let name = failure.name.as_ref();
        failure.has_passed_too = name.is_some_and(|name| report.passed_names.contains(name));
    }
    Ok(report)
}

fn has_failed(case: Node<'_, '_>) -> bool {
    case.children().any(|child| FAILURE_TAGS.contains(&child.tag_name().name()))
}

fn name_of(case: Node<'_, '_>) -> String {
    let name = case.attribute("name").unwrap_or_default();
    match case.attribute("classname").unwrap_or_default() {
        "" => name.to_owned(),
        // Node gives every test this class, and nests its suites.
        "test" => {
            let suites = case.ancestors().filter(|node| node.has_tag_name("testsuite"));
            let suites = suites.take(MAX_SUITE_DEPTH).filter_map(|suite| suite.attribute("name"));
            let mut parts = Vec::from_iter([name].into_iter().chain(suites));
            parts.reverse();
            parts.join(" > ")
        }
        class => format!("{class}::{name}"),
    }
}

fn failures_in(parent: Node<'_, '_>, name: &str, tags: &[&str]) -> Vec<TestFailure> {
    let failure = |node: Node<'_, '_>| {
        let trace = node.children().find(|child| child.has_tag_name("stackTrace"));
        let pieces =
            trace.unwrap_or(node).children().filter(Node::is_text).filter_map(|piece| piece.text());
        let text = String::from_iter(pieces);
        let message = node.attribute("message").unwrap_or_default();
        let first_line = message.lines().next().unwrap_or_default();
        let error = match text.split_once("Error [ERR_TEST_FAILURE]: ") {
            Some((_, from_node)) => error_of_test(from_node),
            None => known_error(&text).unwrap_or_else(|| {
                let lines = error_of_test(&text);
                match lines.first() {
                    Some(first) if first.contains(first_line) => lines,
                    _ => [error_of_test(message), lines].concat(),
                }
            }),
        };
        let shown = if text.trim().is_empty() { message } else { &text };
        TestFailure::new(Some(name), &error, shown)
    };
    parent.children().filter(|child| tags.contains(&child.tag_name().name())).map(failure).collect()
}
