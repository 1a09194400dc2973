//! The `--known` option, and its effect on a single run.

use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_campaign::internal::runner::records::record_with_verdict;
use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::document::look::Detail;
use rashomon_report::internal::document::wording::known as report;
use rashomon_search::triage::evidence::{Evidence, Line};
use rashomon_search::triage::groups;
use rashomon_search::triage::known::KnownIssues;
use rashomon_search::triage::record::{Cell, Ending};
use rashomon_search::triage::waived::Leftovers;

use crate::cli::look;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct KnownOption {
    /// TOML file of known issues. Violations that match an entry are listed, but do not affect the
    /// exit code. See docs/known-issues.md
    #[arg(long, value_name = "FILE", value_parser = read_known_issues, help_heading = "Output")]
    known: Option<KnownFile>,
}

#[derive(Clone, Debug)]
struct KnownFile {
    path: PathBuf,
    issues: KnownIssues,
}

fn read_known_issues(path: &str) -> anyhow::Result<KnownFile> {
    Ok(KnownFile { path: path.into(), issues: KnownIssues::read(Path::new(path))? })
}

impl KnownOption {
    pub(crate) fn is_given(&self) -> bool {
        self.known.is_some()
    }

    pub(crate) fn issues(&self) -> KnownIssues {
        self.known.as_ref().map(|file| file.issues.clone()).unwrap_or_default()
    }

    pub(crate) fn path(&self) -> Option<&Path> {
        self.known.as_ref().map(|file| &*file.path)
    }

    /// Returns whether a single run prints its known issues, and the entries for other violations.
    pub(crate) fn is_shown(&self) -> bool {
        self.is_given() || look().detail == Detail::Verbose
    }

    /// Checks the run in `directory` against the known issues.
    pub(crate) fn check(&self, results: &Results, directory: &RunDir) -> CheckedRun {
        if self.is_shown() {
            return self.check_thoroughly(results, directory);
        }
        let mut evidence = Evidence::of(results, None);
        evidence.add_executions(directory);
        self.check_evidence(results, directory, evidence)
    }

    /// Like [`check`](Self::check), but always reads the history to tell the run's violations apart.
    pub(crate) fn check_thoroughly(&self, results: &Results, directory: &RunDir) -> CheckedRun {
        self.check_evidence(results, directory, Evidence::of_run(results, directory))
    }

    fn check_evidence(
        &self,
        results: &Results,
        directory: &RunDir,
        evidence: Evidence,
    ) -> CheckedRun {
        let mut record = record_with_verdict(&Cell::of(&results.plan), results);
        record.run = Some(directory.name());
        let mut line = Line { record, evidence: Some(evidence) };
        let issues = self.issues();
        let unwaived = line.record.ending;
        issues.waive(&mut line, &[directory.path().with_file_name("")]);
        let mut leftovers = Leftovers::of(&[line.as_run()], &issues);
        leftovers.waived.retain(|it| it.is_known_issue);
        let is_known = line.record.ending != unwaived;
        CheckedRun { line, leftovers, is_known }
    }
}

/// A single run, with its known issues waived.
pub(crate) struct CheckedRun {
    pub(crate) line: Line,
    leftovers: Leftovers,
    /// Whether the run has violations, and all of them are known.
    pub(crate) is_known: bool,
}

impl CheckedRun {
    /// Formats the known issues, and the entries that would match the other violations.
    pub(crate) fn text(&self) -> String {
        let groups = groups::group(&[self.line.as_run()]);
        let others = groups.iter().map(|it| (it.identity.title(None), it.identity.known_issue()));
        let has_passed = self.is_known && self.line.record.ending == Ending::Valid;
        let text = report::run_text(&self.leftovers, &Vec::from_iter(others), has_passed);
        match self.is_known && !has_passed {
            true => text + &report::undecided_text(&self.line.record.why),
            false => text,
        }
    }

    /// Adds a note to `results` for each known issue that the run shows, and makes them lead with a
    /// failure that is not known. Returns whether there is any such note.
    pub(crate) fn annotate(&self, results: &mut Results) -> bool {
        let waived = &self.leftovers.waived;
        let texts = waived.iter().map(|it| format!("{} is {}", it.name, it.reason));
        results.notes.extend(texts.map(|text| Note::new(NoteKind::Uncounted, text)));
        if let Some(message) = self.first_new_failure().filter(|_| !waived.is_empty()) {
            results.lead_with(message);
        }
        !waived.is_empty()
    }

    /// Describes the first of the user's failed checks that is not a known issue.
    fn first_new_failure(&self) -> Option<&str> {
        let checks = self.line.evidence.as_ref()?.failed_checks();
        checks.into_iter().find(|check| check.excuse.is_none()).map(|check| check.why)
    }
}
