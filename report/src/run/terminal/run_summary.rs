//! The sections of a run's summary.

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::text::{self, one_line, quote_path};
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
use rashomon_checker::internal::verdict::guarantees::{self, LINEARIZABLE, Row, Status};
use rashomon_checker::internal::verdict::outcomes::describe_unchecked_refusals;
use rashomon_harness::internal::notes::note::{NoteKind, Prominence};
use rashomon_harness::internal::results::cause::Cause;
use rashomon_harness::internal::text::figures::{count, instant, many};
use rashomon_harness::internal::workload::commands::names_property;
use rashomon_harness::internal::workload::commands::properties::Properties;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use super::counterexample_diagram::{self, MAX_DRAWN_OPERATIONS};
use super::details;
use super::proof::{self, evidence_within, fit_on_screen, short_counterexample};
use crate::document::look::{Detail, Ink, Look};
use crate::document::styled::Styled;
use crate::document::terminal::{to_plain_text, to_styled};
use crate::document::wording::crash_points::last_crash_point_hits;
use crate::document::wording::properties;
use crate::document::wording::properties::PropertyRow;
use crate::document::wording::{final_readers, unclaimed};
use crate::document::{self, Block};

/// Escapes control characters and Unicode bidirectional controls, so that a message is safe to
/// print. Newlines and tabs are kept.
pub fn printable(text: &str) -> std::borrow::Cow<'_, str> {
    text::printable(text)
}

/// Target length of a violation's summary, in lines, so that it fits on one screen. Narrow
/// terminals and long proofs need more.
const TARGET_SUMMARY_LINES: usize = 12;

/// Formats the summary of a run. The text ends in a newline.
pub fn format_run(results: &Results, look: &Look) -> Styled {
    let mut headline = look.labelled(
        verdict_colour(results.verdict),
        results.verdict.as_str(),
        &verdict_headline(results),
    );
    if look.detail == Detail::Quiet {
        return headline;
    }
    for warning in results.verdict_warnings() {
        headline += look.labelled(Ink::Open, "warning", warning);
    }
    let mut text = Styled::default();
    if look.detail == Detail::Verbose {
        text += details::format_details(results) + "\n";
    }
    text += headline.clone();
    text += allowed_anomaly_note(results, look);
    let footer = format_footer(results, look);
    match (look.detail, results.verdict) {
        (Detail::Normal, VerdictKind::Violation) => {
            let room =
                TARGET_SUMMARY_LINES.saturating_sub(line_count(&headline) + line_count(&footer));
            text += counterexample_and_cause(results, look, room);
        }
        _ => {
            text += results.cause.iter().map(|cause| format_cause(cause, look)).collect::<Styled>();
        }
    }
    text + format_crash_points(results, look) + footer
}

/// Formats the `note` line for a valid run that has a counterexample to an unclaimed guarantee. The
/// counterexample itself is printed only with `--verbose`.
fn allowed_anomaly_note(results: &Results, look: &Look) -> Styled {
    let Some(row) = results.explained().filter(|_| results.verdict == VerdictKind::Valid) else {
        return Styled::default();
    };
    let hint = if look.detail == Detail::Verbose { "" } else { " (see --verbose)" };
    look.labelled(Ink::Faint, "note", &(unclaimed::unmet_guarantee_note(&row.guarantee) + hint))
}

/// Formats the last crash points (faults injected at a place in a node's code) that were hit before
/// a violation, with their call stacks.
fn format_crash_points(results: &Results, look: &Look) -> Styled {
    if results.verdict != VerdictKind::Violation {
        return Styled::default();
    }
    let (hits, frames) = if look.detail == Detail::Verbose { (5, usize::MAX) } else { (2, 8) };
    let mut text = Styled::default();
    for (fault, stack) in last_crash_point_hits(&results.coverage, results.proof(), hits) {
        let point =
            format!("crash point hit at {}: {}", instant(fault.from_ns), one_line(&fault.sentence));
        text += look.labelled(Ink::Name, "point", &point);
        if !stack.is_empty() {
            let more = if stack.len() > frames { " < …" } else { "" };
            let shown = one_line(stack[..stack.len().min(frames)].join(" < "));
            text += look.labelled(Ink::Faint, "stack", &(shown + more));
        }
    }
    text
}

/// Formats the whole counterexample, and a diagnosis that is shortened if both exceed `room` lines.
fn counterexample_and_cause(results: &Results, look: &Look, room: usize) -> Styled {
    let picture = format_counterexample(results, look);
    let Some(cause) = &results.cause else { return picture };
    let text = picture + format_row(likely_cause(cause), look);
    // The store's documentation warns about this behaviour, so do not suggest bugs to look for.
    if !results.warnings.is_empty() {
        return text;
    }
    let look_for = suspected_bugs(cause, look, room.saturating_sub(line_count(&text)));
    text + format_row(look_for, look)
}

fn line_count(text: &Styled) -> usize {
    text.lines().count()
}

/// Formats the lines below the diagnosis: other findings, what was tested, and how to reproduce it.
fn format_footer(results: &Results, look: &Look) -> Styled {
    let mut text = format_problems(&results.findings, &results.guarantees, look)
        + format_other_violations(results, look);
    for warning in results.warnings.iter().filter(|_| results.verdict == VerdictKind::Violation) {
        text += look.labelled(Ink::Name, "documented", warning);
    }
    text += format_properties(results, look);
    let (tested, faults) = (describe_test(results), describe_faults(results));
    // Put the test's description and its faults on one line, so that a violation's summary fits on
    // one screen.
    if results.verdict == VerdictKind::Violation {
        text += look.labelled(Ink::Faint, "tested", &format!("{tested}; faults: {faults}"));
    } else {
        text += look.labelled(Ink::Faint, "tested", &tested);
        text += look.labelled(Ink::Faint, "faults", &faults);
    }
    for (label, note) in details::labelled_notes(results) {
        let is_detail = match note.kind {
            // Without this line, the summary would only say that the run had no faults.
            NoteKind::Background => results.coverage.actual_faults().next().is_some(),
            // A machine that stood still may be why the run tested too little.
            NoteKind::BusyMachine => results.verdict != VerdictKind::Unknown,
            kind => kind.prominence() == Prominence::Detail,
        };
        if look.detail == Detail::Normal && !is_detail {
            text += look.labelled(Ink::Name, label, &note.text);
        }
    }
    text + format_next_steps(results, look)
}

/// Formats the totals of the run's assertions and commands, and the first rows of their table.
fn format_properties(results: &Results, look: &Look) -> Styled {
    const MAX_ROWS: usize = 8;
    let has_directory = !results.run.as_os_str().is_empty();
    let table = has_directory.then(|| Properties::read(&RunDir::open(&results.run)));
    let Some(table) = table.filter(|table| !table.is_empty()) else { return Styled::default() };
    let rows = PropertyRow::of_run(&table);
    let limit = if look.detail == Detail::Verbose { usize::MAX } else { MAX_ROWS };
    let table = to_plain_text(&properties::terminal_table(&rows, limit));
    let lines = table.lines().map(|line| look.labelled_command("", line));
    look.labelled(Ink::Name, "properties", &properties::totals(&rows)) + lines.collect::<Styled>()
}

/// Formats the findings that the verdict line and the `table` of guarantees omit. These are the
/// details of the finding that decided the verdict, such as the tail of a crashed node's log, and
/// all other findings.
pub fn format_problems(findings: &Findings, table: &[Row], look: &Look) -> Styled {
    const MAX_LISTED: usize = 5;
    /// Maximum number of characters shown of a line of a finding's details.
    const MAX_DETAIL_CHARS: usize = 300;
    // A crash and a log pattern often quote the same lines, which are shown once.
    let mut quoted: Vec<Vec<String>> = Vec::new();
    let mut details = |finding: &Finding| -> Styled {
        let is_excused_exit = finding.waived && finding.kind == FindingKind::Crash;
        if is_excused_exit && look.detail != Detail::Verbose || quoted.contains(&finding.details) {
            return Styled::default();
        }
        quoted.push(finding.details.clone());
        let quote = |line: &String| {
            let line = String::from_iter(line.chars().take(MAX_DETAIL_CHARS));
            look.labelled(Ink::Faint, "", &format!("| {line}"))
        };
        // A declaration is pasted into a file or a command, so it has no margin and is not wrapped.
        let declaration = finding.declaration.iter().map(|line| look.labelled_command("", line));
        finding.details.iter().map(quote).chain(declaration).collect()
    };
    let decisive = findings.decisive();
    let is_violation = findings.verdict() == VerdictKind::Violation;
    let has_run_failed = decisive.is_some_and(|it| it.kind == FindingKind::RunFailed);
    let is_in_table =
        |finding: &Finding| table.iter().any(|row| finding.name.as_deref() == Some(&row.guarantee));
    let is_listed = |finding: &&Finding| match finding.kind {
        _ if Some(*finding) == decisive => false,
        FindingKind::Invariant if finding.waived => true,
        _ if finding.name.as_deref().is_some_and(names_property) => true,
        // Findings of these kinds already appear in the table of guarantees or in the diagnosis.
        FindingKind::Guarantee | FindingKind::Invariant => false,
        FindingKind::Undecided if finding.waived || is_in_table(finding) => false,
        FindingKind::RunFailed => true,
        // Once there is a violation, findings that would only make the verdict UNKNOWN are
        // irrelevant.
        kind if is_violation => kind.verdict() == VerdictKind::Violation,
        FindingKind::NoReads | FindingKind::NoEffectiveFault if has_run_failed => false,
        // An operation type that always failed, or a guarantee that was never exercised, is usually
        // a consequence of a more important finding.
        FindingKind::AlwaysFailed | FindingKind::NotExercised => look.detail == Detail::Verbose,
        _ => true,
    };
    let mut others: Vec<&Finding> = findings.iter().filter(is_listed).collect();
    // Each node may have the same problem. Its repetitions come last, so that they hide no other.
    others.sort_by_key(|&finding| {
        let mut earlier = findings.iter().take_while(|other| *other != finding);
        let problem = (finding.kind, &finding.name, finding.waived);
        earlier.any(|other| (other.kind, &other.name, other.waived) == problem)
    });
    let mut text = decisive.map_or(Styled::default(), &mut details);
    for finding in others.iter().take(MAX_LISTED) {
        let label = if finding.waived { "waived" } else { "also" };
        text += look.labelled(Ink::Name, label, &finding.message) + details(finding);
    }
    if others.len() > MAX_LISTED {
        text += look.labelled(Ink::Name, "also", &many(others.len() - MAX_LISTED, "more problem"));
    }
    text
}

/// Returns the colour of a verdict.
pub(crate) fn verdict_colour(verdict: VerdictKind) -> Ink {
    match verdict {
        VerdictKind::Valid => Ink::Good,
        VerdictKind::Violation => Ink::Bad,
        VerdictKind::Unknown => Ink::Open,
    }
}

/// Returns the text of the verdict line.
fn verdict_headline(results: &Results) -> String {
    let decisive = results.findings.decisive().map(|finding| finding.kind);
    match (&results.counterexample, results.first_violated()) {
        _ if decisive.is_some_and(|kind| kind != FindingKind::Guarantee) => results.why.clone(),
        (Some(finding), Some(row)) if row.guarantee == LINEARIZABLE => {
            final_readers::named(finding, &finding.explanation.brief())
        }
        _ => results.why.clone(),
    }
}

/// Draws the counterexample with the faults around it, or lists it if it is long.
fn format_counterexample(results: &Results, look: &Look) -> Styled {
    let Some(row) = results.first_violated() else { return Styled::default() };
    let finding = results.counterexample.as_ref().filter(|_| row.guarantee == LINEARIZABLE);
    let shown =
        finding.map_or_else(|| proof::operations_of_row(row), proof::operations_of_counterexample);
    let is_drawn = row.transactions.is_none() && (1..=MAX_DRAWN_OPERATIONS).contains(&shown.len());
    match finding {
        _ if is_drawn => {
            let start = finding.map(proof::starting_state).unwrap_or_default();
            Styled::from(start)
                + counterexample_diagram::draw_counterexample(&shown, &results.coverage, look)
        }
        Some(finding) => short_counterexample(finding, look.width).into(),
        None => fit_on_screen(evidence_within(row, look.width)).into(),
    }
}

/// Formats a violation's diagnosis: its likely cause (`why`) and the bugs to look for (`look for`).
pub fn format_cause(cause: &Cause, look: &Look) -> Styled {
    let rows = likely_cause(cause).into_iter().chain(suspected_bugs(cause, look, usize::MAX));
    to_styled(&[Block::rows(rows)], look)
}

fn format_row(row: Option<document::Row>, look: &Look) -> Styled {
    to_styled(&[Block::rows(row)], look)
}

fn likely_cause(cause: &Cause) -> Option<document::Row> {
    let why = one_line(cause.explanation());
    (!why.is_empty()).then(|| document::Row::text("why", why).styled(Ink::Name))
}

/// Returns the `look for` row, which suggests bugs that could explain the violation. If space is
/// short, it first drops the references to known bugs, and then all but the most likely suggestion.
fn suspected_bugs(cause: &Cause, look: &Look, room: usize) -> Option<document::Row> {
    let row = |text: &str| Some(document::Row::text("look for", text).styled(Ink::Name));
    let suspects: Vec<&str> = cause.look_for.iter().map(|suspect| &*suspect.what).collect();
    let likeliest = *suspects.first()?;
    if look.detail == Detail::Verbose || look.fits_on_one_line(&cause.hints()) {
        return row(&cause.hints());
    }
    let all = row(&suspects.join("; or "));
    if line_count(&format_row(all.clone(), look)) <= room { all } else { row(likeliest) }
}

/// Formats the `also` line, which lists further claimed guarantees that were violated, and further
/// keys that are not linearizable.
fn format_other_violations(results: &Results, look: &Look) -> Styled {
    const MAX_KEYS: usize = 5;
    let Some(broken) = results.first_violated() else { return Styled::default() };
    let is_other = |row: &&Row| {
        row.given && row.verdict == Status::Violated && row.guarantee != broken.guarantee
    };
    let mut also: Vec<String> =
        results.guarantees.iter().filter(is_other).map(|row| row.guarantee.to_string()).collect();
    if let Some(finding) =
        results.counterexample.as_ref().filter(|_| broken.guarantee == LINEARIZABLE)
    {
        let keys = &finding.explanation.also_violated;
        let named = keys.iter().take(MAX_KEYS).cloned().collect::<Vec<_>>().join(", ");
        let more = if keys.len() > MAX_KEYS { ", …" } else { "" };
        also.extend(
            (!keys.is_empty()).then(|| format!("{}: {named}{more}", many(keys.len(), "other key"))),
        );
    }
    match also.is_empty() {
        true => Styled::default(),
        false => look.labelled(Ink::Name, "also", &also.join("; ")),
    }
}

/// Returns the text of the `tested` line: the store, the seed and the number of operations.
fn describe_test(results: &Results) -> String {
    let plan = &results.plan;
    let bug = plan.bug.as_ref().map_or(String::new(), |bug| format!(" with bug {bug}"));
    let undecided = guarantees::undecided(&results.guarantees).is_some();
    let early = match &results.stopped_by {
        Some(signal) => format!("; stopped early by {signal}"),
        None if undecided => "; some guarantees are undecided (see --verbose)".to_owned(),
        None => String::new(),
    };
    format!(
        "{}{bug}, seed {}; {}{early}",
        plan.store_title(),
        plan.seed,
        format_operation_counts(results)
    )
}

/// Returns the text of the `faults` line: the number of faults, how many took effect, and the
/// number of new leaders.
fn describe_faults(results: &Results) -> String {
    let coverage = &results.coverage;
    let elections = match coverage.new_leaders(results.plan.time_limit()) {
        Some(elections) if elections > 0 => format!("; {}", many(elections, "new leader")),
        _ => String::new(),
    };
    details::format_faults(coverage) + &elections
}

/// Formats the number of operations. Adds their outcomes unless the verdict is a violation, because
/// a run with mostly failed or indeterminate operations has tested little.
fn format_operation_counts(results: &Results) -> String {
    let [operations, outcomes @ ..] = results.totals();
    let (noun, words) = properties::outcome_words(results.plan.workload.model);
    let outcomes: Vec<String> = outcomes
        .into_iter()
        .zip(words)
        .filter(|(operations, _)| *operations > 0 && results.verdict != VerdictKind::Violation)
        .map(|(operations, outcome)| format!("{} {outcome}", count(operations)))
        .collect();
    if outcomes.is_empty() {
        return many(operations, noun);
    }
    let unchecked = describe_unchecked_refusals(results.unchecked_refusals);
    let unchecked = unchecked.map(|clause| format!("; {clause}")).unwrap_or_default();
    format!("{} ({}{unchecked})", many(operations, noun), outcomes.join(", "))
}

/// Formats the path of the report and the command that reproduces the run.
fn format_next_steps(results: &Results, look: &Look) -> Styled {
    // A simulated run has a directory only if the user requested one.
    if !results.run.as_os_str().is_empty() {
        let report = one_line(results.run.join("report.html").display());
        let again = match results.own_program_command() {
            Some(command) => command.to_owned(),
            None => format!("rashomon again {}", quote_path(results.run.display())),
        };
        return look.labelled_command("report", &report) + look.labelled_command("again", &again);
    }
    match results.verdict {
        VerdictKind::Valid => Styled::default(),
        _ => look.labelled_command("again", &results.reproduce),
    }
}
