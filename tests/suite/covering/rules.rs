//! The rules that every cell must satisfy.

use std::fs;

use serde_json::Value;

use super::array::Cell;
use super::commands::{self, Execution, Run};
use super::dimensions::Response;
use super::store::{Programs, Store};
use super::suites::expectations;
use super::{oracle, reports, secrets};

const NO_FALSE_ALARM: &str = "a correct store is never a VIOLATION, and nothing exits with 70";
const NO_MISSED_BUG: &str = "a bug that the history shows is never VALID";
const NO_EMPTY_PASS: &str = "a combination that cannot work is refused, or the output says so";
const REALLY_TESTED: &str = "a combination that can work is tested";
const SAME_REPORT: &str = "a history gets the same report however it is read";
const SUITE_VERDICT: &str =
    "a suite gets the verdict and findings that its habit and the bug imply";
const NO_LEAK: &str = "nothing that a command stores or prints holds a secret";
const KNOWN_ISSUES: &str = "the entries that findings print make all violations known";

/// The findings that a short run on a busy machine can have by chance.
const CHANCE_FINDINGS: [&str; 5] =
    ["no-effective-fault", "not-exercised", "undecided", "no-reads", "no-writes"];
/// The faults during which a node may exit, or an external node's crash cannot be told apart.
const EXCUSES_FOR_A_CRASH: [&str; 2] = [
    "fault=@membership|@file|full-disk|squeeze",
    "access=external|external-program fault=!none|admin|inject",
];

/// The result of one cell.
#[derive(Default)]
pub(super) struct Outcome {
    /// The broken rules, with their evidence.
    pub(super) failures: Vec<String>,
    /// Whether some run was VALID, with the cell's fault in effect.
    pub(super) is_valid: bool,
    /// Whether some run showed the store's bug.
    pub(super) shows_bug: bool,
    /// Whether some run was UNKNOWN.
    pub(super) is_unknown: bool,
    /// The exit code of each command, and the reasons for its runs' verdicts.
    pub(super) summary: String,
}

pub(super) fn run_cell(cell: &Cell, programs: &Programs) -> Outcome {
    let store = Store::new(cell, programs);
    let mut outcome = Outcome::default();
    for execution in commands::execute(cell, &store, programs) {
        let mut judge = Judge { cell, execution: &execution, broken: Vec::new() };
        outcome.summary += &format!(" exit {}", execution.output.code().unwrap_or(-1));
        judge.check_exit_code();
        judge.check_obstacles();
        let has_suite = cell.is("driver=command");
        if has_suite
            && execution.output.code() == Some(0)
            && let Some(objection) = expectations::objection_to_success(cell)
        {
            judge.fail(SUITE_VERDICT, objection);
        }
        for run in &execution.runs {
            let results = fs::read(run.directory.join("results.json")).unwrap_or_default();
            let results: Value = serde_json::from_slice(&results).unwrap_or_default();
            // A hunt deletes the runs that it considers valid, and most reruns of a violation.
            let is_valid = results["verdict"] == "valid"
                || !run.directory.exists() && execution.output.code() != Some(1);
            outcome.is_valid |= is_valid && has_effective_fault(cell, &results);
            outcome.is_unknown |= results["verdict"] == "unknown";
            outcome.shows_bug |= judge.check_bug(run, is_valid);
            if results.is_object() {
                outcome.summary += &format!(" {}", results["why"]);
                judge.check_results(run, &results);
                if has_suite {
                    let differences = expectations::differences(cell, run, &results);
                    differences.iter().for_each(|text| judge.fail(SUITE_VERDICT, text));
                }
                let differences = reports::differences((cell, &store, programs), run, &results);
                differences.into_iter().for_each(|it| judge.fail(SAME_REPORT, &it));
            }
        }
        if execution.output.code() == Some(1) && cell.is("command=campaign|parallel-campaign|hunt")
        {
            let merged = commands::merge_with_printed_entries(&store, programs);
            if !matches!(merged.code(), Some(0 | 3 | 4)) {
                judge.fail(KNOWN_ISSUES, &merged.full_output());
            }
        }
        if cell.is("secrets=planted") {
            let problems = secrets::problems(&execution, store.dir.path());
            problems.iter().for_each(|problem| judge.fail(NO_LEAK, problem));
        }
        if !judge.broken.is_empty() {
            let line = shlex::try_join(execution.arguments.iter().map(String::as_str)).unwrap();
            let output = execution.output.full_output();
            outcome
                .failures
                .push(format!("{}\n$ rashomon {line}\n{output}", judge.broken.join("\n")));
        }
    }
    if let Some(directory) = std::env::var_os(super::KEEP).filter(|_| !outcome.failures.is_empty())
    {
        let target = std::path::Path::new(&directory).join(cell.number.to_string());
        let mut copy = std::process::Command::new("cp");
        fs::create_dir_all(&target).unwrap();
        copy.arg("-rT").arg(store.dir.path()).arg(target).status().unwrap();
    }
    outcome
}

struct Judge<'a> {
    cell: &'a Cell,
    execution: &'a Execution,
    broken: Vec<String>,
}

impl Judge<'_> {
    fn fail(&mut self, rule: &str, evidence: &str) {
        self.broken.push(format!("broken rule: {rule}\n  {evidence}"));
    }

    /// Returns whether the cell has no obstacle that may keep it from being tested.
    fn can_work(&self) -> bool {
        self.cell.obstacles().iter().all(|it| it.response == Response::Narrow)
    }

    fn check_exit_code(&mut self) {
        let (output, is_correct) = (&self.execution.output, self.cell.is("bug=none"));
        let evidence = output.status.to_string();
        match output.code() {
            _ if output.stderr.contains("panicked") => self.fail(NO_FALSE_ALARM, "a panic"),
            Some(1) if is_correct => self.fail(NO_FALSE_ALARM, &evidence),
            Some(2) if self.can_work() => self.fail(REALLY_TESTED, &evidence),
            // The smoke test may meet the bug, and a crashed external node stays down.
            Some(4) if is_correct => self.fail(REALLY_TESTED, &evidence),
            Some(0 | 1 | 3) if self.execution.runs.is_empty() => self.fail(REALLY_TESTED, "no run"),
            Some(0..=4) => {}
            _ => self.fail(NO_FALSE_ALARM, &evidence),
        }
    }

    fn check_obstacles(&mut self) {
        let Execution { output, runs, .. } = self.execution;
        let verb = self.cell.fault().verb;
        let mut obstacles = self.cell.obstacles();
        if obstacles.iter().any(|it| it.response == Response::Refuse) {
            obstacles.retain(|it| it.response == Response::Refuse);
            if output.code() != Some(2) || !runs.is_empty() {
                return self.fail(NO_EMPTY_PASS, "expected exit code 2 before any run");
            }
        }
        let words = obstacles.iter().flat_map(|it| it.words.split('|'));
        let words: Vec<String> = words.map(|it| it.replace("VERB", verb)).collect();
        // Progress lines and the summary name a fault even if it did nothing.
        let is_remark = |line: &&str| {
            let labels = ["warning", "note", "waived"];
            output.code() == Some(2) || labels.iter().any(|label| line.starts_with(label))
        };
        let mut remarks = output.stdout.lines().chain(output.stderr.lines()).filter(is_remark);
        let is_named = remarks.any(|line| words.iter().any(|it| line.contains(it)));
        let needs_words = match output.code() {
            // A hunt chooses only supported disk faults, and those of another run may all be supported.
            Some(0)
                if self.cell.is("fault=random-disk")
                    && (self.cell.is("command=hunt")
                        || runs.iter().all(has_only_effective_faults)) =>
            {
                false
            }
            Some(0) => obstacles.iter().any(|it| it.response != Response::Discount),
            code => code == Some(2) && !obstacles.is_empty(),
        };
        if needs_words && !is_named {
            self.fail(NO_EMPTY_PASS, &format!("the output has none of {words:?}"));
        }
    }

    /// Returns whether the run shows a bug.
    fn check_bug(&mut self, run: &Run, is_valid: bool) -> bool {
        // The logs of external nodes include earlier runs, but a node that crashed stays down.
        let is_excused = EXCUSES_FOR_A_CRASH.iter().any(|it| self.cell.is(it));
        let crash = (!is_excused && self.cell.is("command=!hunt") && logged(run, "crashing") > 0)
            .then(|| "a node crashed".to_owned());
        let output = fs::read_to_string(run.directory.join("commands.log")).unwrap_or_default();
        let complaint =
            output.lines().find(|it| it.starts_with("reference test:")).map(str::to_owned);
        let complaint = complaint.or_else(|| expectations::complaint(run));
        let evidence = oracle::wrong_answer(&run.history).or(complaint).or(crash);
        let Some(evidence) = evidence else { return false };
        if self.cell.is("bug=none") {
            self.fail(NO_FALSE_ALARM, &format!("the reference store is correct, but {evidence}"));
        } else if is_valid || self.execution.output.code() == Some(0) {
            self.fail(NO_MISSED_BUG, &format!("{evidence}, in {}", run.directory.display()));
        }
        true
    }

    fn check_results(&mut self, run: &Run, results: &Value) {
        let mut findings = results["findings"].as_array().into_iter().flatten();
        // An operation that the store lacks must not be sent at all.
        let is_chance = |finding: &Value| match finding["kind"].as_str().unwrap_or_default() {
            "always-failed" => self.cell.obstacles().is_empty(),
            kind => CHANCE_FINDINGS.contains(&kind),
        };
        let unexpected = findings.find(|it| it["waived"] != true && !is_chance(it));
        if self.cell.is("bug=none") && results["verdict"] == "violation" {
            self.fail(NO_FALSE_ALARM, &results["why"].to_string());
        } else if let Some(finding) = unexpected
            && self.cell.is("bug=none")
            && self.can_work()
        {
            self.fail(REALLY_TESTED, &finding.to_string());
        }
        let cannot_act = self.cell.obstacles().iter().any(|it| it.response == Response::Discount);
        if results["verdict"] == "valid" && cannot_act && has_effective_fault(self.cell, results) {
            self.fail(NO_EMPTY_PASS, "the fault cannot act, but counts as having taken effect");
        }
        // A contention run has its own faults.
        let has_cells_faults = self.cell.is("command=!hunt")
            && !run.directory.to_string_lossy().ends_with("-contention");
        if results["verdict"] == "valid" && self.can_work() && has_cells_faults {
            self.check_evidence(run, results);
        }
    }

    /// Checks that a VALID run tested what the cell asks for.
    fn check_evidence(&mut self, run: &Run, results: &Value) {
        let events: Vec<Value> = oracle::events(&run.history).collect();
        let log = fs::read_to_string(run.directory.join("commands.log")).unwrap_or_default();
        let has_passed = self.cell.is("driver=command|template") && log.contains("and passed");
        if !has_passed && !events.iter().any(|it| it["type"] == "ok") {
            self.fail(NO_EMPTY_PASS, "no operation succeeded");
        }
        let mut faults = results["coverage"]["faults"].as_array().into_iter().flatten();
        if self.cell.is("fault=!none") && !faults.any(|it| it["took_effect"] == true) {
            self.fail(NO_EMPTY_PASS, "no fault took effect");
        }
        let own = own_faults(self.cell, results);
        let is_ineffective = !own.is_empty() && own.iter().all(|it| it["took_effect"] != true);
        if is_ineffective && !results["figures"].to_string().contains("never took effect") {
            self.fail(NO_EMPTY_PASS, "no warning names the fault that had no effect");
        }
        if self.cell.is("fault=save") && results["figures"].to_string().contains("never took") {
            self.fail(NO_FALSE_ALARM, "a warning calls `save` a fault without effect");
        }
        if let Some((text, usual)) = self.cell.fault().trace
            && has_effective_fault(self.cell, results)
            && logged(run, text) <= 3 * usual
        {
            self.fail(NO_EMPTY_PASS, &format!("the fault did not make a node log {text:?}"));
        }
        let leaders = results["coverage"]["leaders"].as_array().map_or(0, Vec::len);
        if self.cell.is("fault=transfer leader=!undeclared") && leaders < 2 {
            self.fail(REALLY_TESTED, "the change of leader was not recorded");
        }
    }
}

/// Returns `false` if `results` say that the cell's fault had no effect. Another step of its
/// schedule may still have made the run VALID.
fn has_effective_fault(cell: &Cell, results: &Value) -> bool {
    own_faults(cell, results).iter().all(|it| it["took_effect"] == true)
}

/// Returns whether `run` injected faults, all of which took effect.
fn has_only_effective_faults(run: &Run) -> bool {
    let results = fs::read(run.directory.join("results.json")).unwrap_or_default();
    let results: Value = serde_json::from_slice(&results).unwrap_or_default();
    let faults = results["coverage"]["faults"].as_array();
    faults.is_some_and(|all| !all.is_empty() && all.iter().all(|it| it["took_effect"] == true))
}

/// Returns the recorded faults of the cell's kind.
fn own_faults<'a>(cell: &Cell, results: &'a Value) -> Vec<&'a Value> {
    let faults = results["coverage"]["faults"].as_array().into_iter().flatten();
    let fault = cell.fault();
    let is_own = |it: &&Value| it["kind"] == fault.verb || it["kind"] == fault.name;
    // Saving a copy only prepares a rollback, so it never takes effect.
    faults.filter(is_own).filter(|it| it["kind"] != "save").collect()
}

/// Counts the lines with which the run's nodes reported `event`.
pub(super) fn logged(run: &Run, event: &str) -> usize {
    let nodes = fs::read_dir(run.directory.join("nodes")).into_iter().flatten().flatten();
    let logs = nodes.filter_map(|node| fs::read_to_string(node.path().join("log")).ok());
    logs.map(|log| log.matches(&format!("reference store: {event}")).count()).sum()
}
