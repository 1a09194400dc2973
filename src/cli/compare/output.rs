//! Prints a comparison in the requested formats, and saves its page.

use std::path::Path;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::run_files::version::Versioned;
use rashomon_harness::internal::text::text_file;
use rashomon_report::internal::comparison::page::render;
use rashomon_report::internal::comparison::{
    format_comparison, format_verdicts, markdown, verdicts,
};
use rashomon_report::internal::document::look::{Detail, Look};
use rashomon_report::internal::document::styled::Styled;
use rashomon_report::internal::run::html::navigation::COMPARISON_PAGE;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::{Ending, Record};

use crate::cli::campaign::write_junit;
use crate::cli::{look, plain_look, print, print_results, write_stderr};
use crate::compare::DATA_FILE;
use crate::compare::logged::{Logged, verdict_of};
use crate::exit::Exit;

/// The formats that were requested besides text.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::cli) struct Formats<'a> {
    pub(in crate::cli) json: bool,
    pub(in crate::cli) markdown: bool,
    pub(in crate::cli) junit: Option<&'a Path>,
}

impl Formats<'_> {
    /// Prints the comparison of `logged`, and saves it in `place`, if given. Returns the exit code.
    pub(in crate::cli) fn print(
        &self,
        logged: &Logged,
        place: Option<&Path>,
    ) -> anyhow::Result<Exit> {
        if !logged.has_measurements() {
            return Ok(self.print_verdicts(&logged.lines(), logged.planned()));
        }
        let comparison = logged.comparison()?;
        let mut exit = Exit::from(comparison.verdict());
        let look = self.look();
        let mut text = format_comparison(&comparison, &look);
        if let Some(place) = place {
            let page = place.join(COMPARISON_PAGE);
            let data = Versioned::new(&comparison).to_pretty_json();
            let saved = text_file::replace(&place.join(DATA_FILE), data)
                .and_then(|()| text_file::replace(&page, render(&comparison, place, None)));
            match saved {
                Ok(()) if look.detail == Detail::Quiet => {}
                Ok(()) => text += look.labelled_command("report", &one_line(page.display())),
                Err(error) => {
                    print_stderr!("error: cannot write the report to {}: {error}", place.display());
                    exit = exit.worst(Exit::Infrastructure);
                }
            }
        }
        self.print_text(text);
        if self.json {
            print_results(&comparison);
        } else if self.markdown {
            print(markdown(&comparison));
        }
        let reasons = verdicts(&comparison);
        Ok(exit.worst(self.write_junit(&logged.lines(), comparison.verdict(), reasons)))
    }

    /// Prints only the verdicts of `lines`, of which `planned` should exist. Returns the exit code.
    pub(super) fn print_verdicts(&self, lines: &[&Line], planned: u64) -> Exit {
        let mut reasons = Vec::new();
        for line in lines.iter().filter(|line| line.record.ending != Ending::Valid) {
            let Record { cell, seed, why, .. } = &line.record;
            reasons
                .push((verdict_of(&[line], 1), format!("{}, seed {seed}: {why}", cell.system())));
        }
        let count = format!("{} of {planned}", lines.len());
        if (lines.len() as u64) < planned {
            reasons.push((
                VerdictKind::Unknown,
                format!("combinations of store and seed that have run: {count}"),
            ));
        } else if reasons.is_empty() {
            reasons.push((
                VerdictKind::Valid,
                format!("valid combinations of store and seed: {count}"),
            ));
        }
        self.print_text(format_verdicts(&reasons, &self.look()));
        let verdict = verdict_of(lines, planned);
        Exit::from(verdict).worst(self.write_junit(lines, verdict, reasons))
    }

    /// Returns the look of the text. Beside another format it goes to standard error, which may not be a
    /// terminal.
    fn look(&self) -> Look {
        if self.json || self.markdown { plain_look() } else { look() }
    }

    fn print_text(&self, text: Styled) {
        if self.json || self.markdown { write_stderr(text) } else { print(text) }
    }

    fn write_junit(
        &self,
        lines: &[&Line],
        verdict: VerdictKind,
        reasons: Vec<(VerdictKind, String)>,
    ) -> Exit {
        let reasons: Vec<String> = reasons.into_iter().map(|(_, why)| why).collect();
        write_junit(self.junit, lines, verdict.into(), &reasons.join("; "))
    }
}
