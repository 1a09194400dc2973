//! On a terminal, the commands of the README and the tutorial leave a screen that says what their
//! piped output says, and has no remains of colours or progress bars.

use std::fs;

use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::document::look::Look;
use rashomon_report::internal::run::terminal::run_summary::format_run;

use super::page;
use super::snapshot::masked;
use super::terminal_output::{Determinism, Example, examples, live_form, run_in_shell, shell};
use crate::support::{Need, TestDir};

/// A width at which a table keeps all of its columns.
const WIDE: u16 = 120;
const NARROW: u16 = 80;

fn words(text: &str) -> Vec<String> {
    masked(text).split_whitespace().map(str::to_owned).collect()
}

/// Returns whether `shown` has the `piped` words. A wide terminal cuts a long sentence later, so it may
/// have further words before an ellipsis.
fn has_same_words(shown: &[String], piped: &[String]) -> bool {
    let [shown, piped] = [shown, piped].map(|words| words.join(" "));
    let [shown, piped] = [&shown, &piped].map(|text| text.split(" …").collect::<Vec<_>>());
    shown.len() == piped.len()
        && shown.last() == piped.last()
        && shown.iter().zip(&piped).all(|(shown, piped)| shown.starts_with(piped))
}

/// Runs `command` on a terminal, and returns its exit code and the final screen, which must be tidy.
fn screen_of(dir: &TestDir, command: &str, columns: u16) -> (Option<i32>, String) {
    let run = dir.run_on_terminal(shell(dir, command), columns);
    let is_progress = |character| matches!(character, '\u{2800}'..='\u{28ff}' | '█' | '░');
    let screen = &run.stdout;
    assert!(!screen.contains("u{1b}"), "{command} shows an escape code:\n{screen}");
    assert!(!screen.contains(is_progress), "{command} leaves a progress bar:\n{screen}");
    let has_joined_events = |line: &str| line.matches(" leads, term ").count() > 1;
    assert!(!screen.lines().any(has_joined_events), "{command} joins lines:\n{screen}");
    // The terminal wraps commands and paths, so that they can be copied.
    let is_copied = |line: &str| line.contains("rashomon ") || line.contains("runs/");
    // It also wraps the lines of progress before the results. Those of a hunt may start with a verdict.
    let starts: &[&str] = match command.starts_with("rashomon hunt") {
        true => &["Coverage"],
        false => &["VALID ", "VIOLATION ", "Comparing "],
    };
    let begins = |line: &&str| starts.iter().any(|start| line.starts_with(start));
    let is_progress = |line: &&str| line.starts_with("minimising ") || line.contains(" steps; ");
    let results = screen.lines().skip_while(|line| !begins(line)).filter(|line| !is_progress(line));
    for line in results.filter(|line| !is_copied(line)) {
        assert!(line.chars().count() <= columns.into(), "{command}: too long: {line}\n{screen}");
    }
    (run.code(), run.stdout)
}

/// Three directories, in which the same commands run on two terminals and through a pipe.
struct Directories {
    wide: TestDir,
    narrow: TestDir,
    piped: TestDir,
}

impl Directories {
    fn with(needs: &[Need]) -> Option<Self> {
        let new = || TestDir::with(needs);
        Some(Directories { wide: new()?, narrow: new()?, piped: new()? })
    }

    /// Runs a `command` whose output is always the same.
    fn assert_same_as_piped(&self, command: &str) {
        let piped = run_in_shell(&self.piped, &format!("{command} 2>&1"));
        let (code, screen) = screen_of(&self.wide, command, WIDE);
        assert_eq!(code, piped.code(), "{command}\n{screen}");
        let is_same = has_same_words(&words(&screen), &words(&piped.stdout));
        assert!(is_same, "{command} shows\n{screen}\nbut pipes\n{}", piped.stdout);
        // A narrow terminal may omit columns, but keeps the last line.
        let (code, screen) = screen_of(&self.narrow, command, NARROW);
        assert_eq!(code, piped.code(), "{command}\n{screen}");
        let last = words(piped.stdout.lines().last().unwrap_or_default());
        assert!(words(&screen).ends_with(&last), "{command} shows\n{screen}");
    }

    /// Runs a `command` whose output varies. A test's screen must end with its stored results.
    fn assert_tidy(&self, command: &str, expected: i32) {
        let (code, screen) = screen_of(&self.narrow, command, NARROW);
        assert_eq!(code, Some(expected), "{command}\n{screen}");
        if command.starts_with("rashomon test") {
            let directory = RunDir::open(self.narrow.latest_run());
            let mut results = Results::read(&directory).unwrap().expect("stored results");
            results.run = results.run.iter().skip_while(|part| *part != "runs").collect();
            let look = Look { width: Some(NARROW.into()), ..Look::default() };
            let summary = format_run(&results, &look).into_ansi();
            assert!(words(&screen).ends_with(&words(&summary)), "{screen}\nlacks\n{summary}");
        }
    }

    /// Runs the commands in the tested blocks of the page `name`, and its other deterministic ones.
    fn run_page(&self, name: &str) {
        let text = fs::read_to_string(page(name)).expect("the page exists");
        let mut determinism = Determinism::default();
        for Example { line, is_tested, .. } in examples(&text) {
            let expected = i32::from(line.contains("exit code 1"));
            match determinism.fixed_form(&line) {
                Some(command) => self.assert_same_as_piped(&command),
                None if is_tested => self.assert_tidy(&live_form(&line, expected), expected),
                None => {}
            }
        }
    }
}

#[test]
fn every_kind_of_summary_is_the_same_on_a_terminal() {
    let directories = Directories::with(&[]).expect("nothing is needed");
    let short = "--time-limit 2s --rate 20";
    for command in [
        format!("rashomon compare --sim --seed 1 --workload register {short}"),
        "rashomon report runs/latest".to_owned(),
        format!("rashomon compare --sim -q --seed 2 --workload register {short}"),
        format!("rashomon campaign --sim --seeds 1..2 --jobs 1 {short}"),
        "rashomon report runs/latest".to_owned(),
        format!("rashomon sim --seed 1 {short}"),
        "rashomon explain stale-read".to_owned(),
    ] {
        directories.assert_same_as_piped(&command);
    }
}

#[test]
fn the_results_of_guarantees_fit_a_narrow_terminal() {
    let dir = TestDir::with(&[]).expect("nothing is needed");
    let events = |operation| format!("0 :invoke :{operation}\n0 :ok :{operation}\n");
    dir.write("history.txt", ["write 1", "write 2", "read 1"].map(events).concat());
    let command = "rashomon check history.txt --guarantees sequential,regular,convergence";
    let (code, screen) = screen_of(&dir, command, NARROW);
    assert_eq!(code, Some(1), "{screen}");
    // The headline has the time that the check took.
    let piped = run_in_shell(&dir, command).stdout;
    let (_, details) = piped.split_once('\n').expect("a headline");
    let rows: Vec<&str> = details.lines().take(3).collect();
    assert!(rows.iter().any(|row| row.len() > NARROW.into()), "{piped}");
    assert!(words(&screen).join(" ").contains(&words(&rows.join(" ")).join(" ")), "{screen}");
}

#[test]
#[ignore = "slow tier"]
fn the_commands_of_the_readme_leave_a_tidy_screen() {
    Directories::with(&[]).expect("nothing is needed").run_page("README.md");
}

#[test]
#[ignore = "slow tier"]
fn the_commands_of_the_tutorial_leave_a_tidy_screen() {
    let Some(directories) = Directories::with(&[Need::Sandbox, Need::Python]) else { return };
    directories.run_page("docs/tutorial.md");
}
