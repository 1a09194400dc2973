//! The end of a run on a terminal: what was wrong, why, and what to do next, at one glance.
//!
//! | module | what it is for |
//! |---|---|
//! | `look` | colours, width, and how much is told |
//! | `drawing` | the operations that prove a violation, with times, nodes and faults |
//! | `details` | everything else, for `--verbose` |

mod details;
mod drawing;
mod look;
#[cfg(test)]
mod tests;

use rashomon_checker::verdict::{Finding, FindingKind, Findings};
use rashomon_harness::cause::Cause;
use rashomon_harness::figures::{count, instant, many};
use rashomon_harness::guarantees::{self, Kept, LINEARIZABLE, Row};
use rashomon_harness::results::{Results, VerdictWord};
use rashomon_harness::run::name_final_readers;
use rashomon_harness::shell::quote;

use crate::stacks::last_hits;

pub use details::{evidence, proof, shown};
pub use look::{Detail, Ink, Look};
pub use rashomon_checker::text::one_line;

/// Escapes control characters and direction controls in a whole message. Newlines and tabs are kept.
pub fn printable(text: &str) -> std::borrow::Cow<'_, str> {
    rashomon_checker::text::printable(text)
}

/// The end of a violation is to fit on a screen: so many lines, where the terminal is wide enough.
const LINES: usize = 12;

/// The end of a run, without colours: what programs of one's own print.
pub fn print(results: &Results) -> String {
    render(results, &Look::default())
}

/// The end of a run. Ends in a newline, and has nothing that a terminal obeys but colours.
pub fn render(results: &Results, look: &Look) -> String {
    let headline = look.field(ink(results.verdict), results.verdict.as_str(), &headline(results));
    if look.detail == Detail::Quiet {
        return headline;
    }
    let mut text = String::new();
    if look.detail == Detail::Verbose {
        text += &printable(&details::all(results));
        text.push('\n');
    }
    text += &headline;
    let below = below(results, look);
    match (look.detail, results.verdict) {
        (Detail::Normal, VerdictWord::Violation) => {
            let room = LINES.saturating_sub(lines(&headline) + lines(&below));
            text += &proved(results, look, room);
        }
        _ => text.extend(results.cause.iter().map(|cause| told(cause, look))),
    }
    text + &crash_points(results, look) + &below
}

/// The last crash points that were reached before a violation, with their stacks.
fn crash_points(results: &Results, look: &Look) -> String {
    if results.verdict != VerdictWord::Violation {
        return String::new();
    }
    let (hits, frames) = if look.detail == Detail::Verbose { (5, usize::MAX) } else { (2, 8) };
    let mut text = String::new();
    for (fault, stack) in last_hits(&results.coverage, results.proof(), hits) {
        let point = format!("at {}, {}", instant(fault.from_ns), one_line(&fault.sentence));
        text += &look.field(Ink::Name, "point", &point);
        if !stack.is_empty() {
            let more = if stack.len() > frames { " < …" } else { "" };
            let shown = one_line(stack[..stack.len().min(frames)].join(" < "));
            text += &look.field(Ink::Faint, "stack", &(shown + more));
        }
    }
    text
}

/// The operations that prove a violation, and its cause, in about so many lines.
fn proved(results: &Results, look: &Look, room: usize) -> String {
    let Some(cause) = &results.cause else { return picture(results, look, room) };
    let why = why(cause, look);
    let room = room.saturating_sub(lines(&why));
    // What the documentation warns of is no bug to look for.
    if !results.warnings.is_empty() {
        return picture(results, look, room) + &why;
    }
    // What to look for needs one at least.
    let picture = picture(results, look, room.saturating_sub(1));
    let look_for = look_for(cause, look, room.saturating_sub(lines(&picture)));
    picture + &why + &look_for
}

fn lines(text: &str) -> usize {
    text.lines().count()
}

/// What stands below the cause: what else was broken, what was tested, and what to do next.
fn below(results: &Results, look: &Look) -> String {
    let mut text = findings(&results.findings(), look) + &others(results, look);
    for warning in results.warnings.iter().filter(|_| results.verdict == VerdictWord::Violation) {
        text += &look.field(Ink::Name, "documented", warning);
    }
    let (tested, faults) = (tested(results), faults(results));
    // Of a violation the whole end is to fit on a screen.
    if results.verdict == VerdictWord::Violation {
        text += &look.field(Ink::Faint, "tested", &format!("{tested}; faults: {faults}"));
    } else {
        text += &look.field(Ink::Faint, "tested", &tested);
        text += &look.field(Ink::Faint, "faults", &faults);
    }
    for (place, figure) in results.figures.iter().enumerate() {
        if look.detail == Detail::Normal {
            text += &look.field(Ink::Name, if place == 0 { "figures" } else { "" }, figure);
        }
    }
    text + &next(results, look)
}

/// Lists what the headline and the table of guarantees leave out: the details of the decisive finding, such as the
/// end of a crashed node's log, and the other findings.
pub fn findings(findings: &Findings, look: &Look) -> String {
    const LISTED: usize = 5;
    let details = |finding: &Finding| -> String {
        finding
            .details
            .iter()
            .map(|line| look.field(Ink::Faint, "", &format!("| {line}")))
            .collect()
    };
    let decisive = findings.decisive();
    let is_violation = findings.verdict() == VerdictWord::Violation;
    let is_listed = |finding: &&Finding| match finding.kind {
        _ if Some(*finding) == decisive => false,
        FindingKind::Invariant if finding.waived => true,
        // The table of guarantees and the cause have these.
        FindingKind::Guarantee | FindingKind::Undecided | FindingKind::Invariant => false,
        FindingKind::RunFailed => true,
        // A violation makes gaps in the evidence irrelevant.
        kind if is_violation => kind.verdict() == VerdictWord::Violation,
        // These usually restate a finding that comes before them.
        FindingKind::AlwaysFailed | FindingKind::NotExercised => look.detail == Detail::Verbose,
        _ => true,
    };
    let others: Vec<&Finding> = findings.iter().filter(is_listed).collect();
    let mut text = decisive.map_or(String::new(), details);
    for finding in others.iter().take(LISTED) {
        let label = if finding.waived { "waived" } else { "also" };
        text += &(look.field(Ink::Name, label, &finding.message) + &details(finding));
    }
    if others.len() > LISTED {
        text += &look.field(Ink::Name, "also", &many(others.len() - LISTED, "more finding"));
    }
    text
}

/// The colour of a verdict.
fn ink(verdict: VerdictWord) -> Ink {
    match verdict {
        VerdictWord::Valid => Ink::Good,
        VerdictWord::Violation => Ink::Bad,
        VerdictWord::Unknown => Ink::Open,
    }
}

/// What was wrong, in few words.
fn headline(results: &Results) -> String {
    let decisive = results.findings().decisive().map(|finding| finding.kind);
    match (&results.finding, results.broken()) {
        _ if decisive.is_some_and(|kind| kind != FindingKind::Guarantee) => results.why.clone(),
        (Some(finding), Some(row)) if row.guarantee == LINEARIZABLE => {
            name_final_readers(&finding.explanation.brief())
        }
        // An example of what is not guaranteed: the report has all of it.
        (Some(finding), None) => {
            let explanation = &finding.explanation;
            let whole = name_final_readers(explanation.sentence());
            results.why.replace(&whole, &name_final_readers(&explanation.brief()))
        }
        _ => results.why.clone(),
    }
}

/// The operations that prove the violation, the proof itself first, in about so many lines.
fn picture(results: &Results, look: &Look, room: usize) -> String {
    let Some(row) = results.broken() else { return String::new() };
    if let Some(violation) = &row.transactions {
        return printable(&violation.to_string()).into_owned();
    }
    let mut lines = Vec::new();
    match &results.finding {
        Some(finding) if row.guarantee == LINEARIZABLE => {
            let explanation = &finding.explanation;
            let is_proof = |id| explanation.proof.iter().any(|evidence| evidence.operation == id);
            lines.extend(finding.shown().into_iter().map(|line| (line, finding.is_stuck(line))));
            if !explanation.proof.is_empty() {
                lines.retain(|(line, _)| is_proof(line.id));
            }
            // Without a proof the last operations tell most.
            lines.sort_by_key(|(line, unplaced)| (!unplaced, std::cmp::Reverse(line.call)));
        }
        _ => lines.extend(row.operations.iter().rev().map(|line| (line, false))),
    }
    match lines.is_empty() {
        true => String::new(),
        false => drawing::draw(&lines, &results.coverage, (look, room)),
    }
}

/// Why it happened, and what to look for in the code.
pub fn told(cause: &Cause, look: &Look) -> String {
    why(cause, look) + &look_for(cause, look, usize::MAX)
}

fn why(cause: &Cause, look: &Look) -> String {
    let why = one_line(cause.told());
    if why.is_empty() { why } else { look.field(Ink::Name, "why", &why) }
}

/// What to look for in the code. Where such bugs were found is told if there is room, and so is all but the
/// likeliest.
fn look_for(cause: &Cause, look: &Look, room: usize) -> String {
    let whats: Vec<&str> = cause.look_for.iter().map(|suspect| &*suspect.what).collect();
    let Some(likeliest) = whats.first() else { return String::new() };
    if look.detail == Detail::Verbose || look.is_one_line(&cause.hints()) {
        return look.field(Ink::Name, "look for", &cause.hints());
    }
    let all = look.field(Ink::Name, "look for", &whats.join("; or "));
    if lines(&all) <= room { all } else { look.field(Ink::Name, "look for", likeliest) }
}

/// What else was broken: other keys, and other guarantees that the system gives.
fn others(results: &Results, look: &Look) -> String {
    const NAMED: usize = 5;
    let Some(broken) = results.broken() else { return String::new() };
    let is_other = |row: &&Row| {
        row.given && row.verdict == Kept::Violated && row.guarantee != broken.guarantee
    };
    let mut also: Vec<String> =
        results.guarantees.iter().filter(is_other).map(|row| row.guarantee.to_string()).collect();
    if let Some(finding) = results.finding.as_ref().filter(|_| broken.guarantee == LINEARIZABLE) {
        let keys = &finding.explanation.also_violated;
        let named = keys.iter().take(NAMED).cloned().collect::<Vec<_>>().join(", ");
        let more = if keys.len() > NAMED { ", …" } else { "" };
        also.extend(
            (!keys.is_empty()).then(|| format!("{}: {named}{more}", many(keys.len(), "other key"))),
        );
    }
    match also.is_empty() {
        true => String::new(),
        false => look.field(Ink::Name, "also", &also.join("; ")),
    }
}

/// What was tested: the store, and how much was asked of it.
fn tested(results: &Results) -> String {
    let plan = &results.plan;
    let bug = plan.bug.as_ref().map_or(String::new(), |bug| format!(" with bug {bug}"));
    let undecided = guarantees::undecided(&results.guarantees).is_some();
    let early = match &results.stopped_by {
        Some(signal) => format!("; stopped early by {signal}"),
        None if undecided => "; some guarantees could not be decided (--verbose)".to_owned(),
        None => String::new(),
    };
    format!("{}{bug}, seed {}; {}{early}", plan.store_title(), plan.seed, operations(results))
}

/// What it was tested under: nothing failed and nothing was tested must look different.
fn faults(results: &Results) -> String {
    let coverage = &results.coverage;
    let kinds = match &*details::kinds(coverage) {
        "" => String::new(),
        kinds => format!(" ({kinds})"),
    };
    let elections = match details::elections(coverage, results.plan.time_limit()) {
        Some(elections) if elections > 0 => format!("; {}", many(elections, "new leader")),
        _ => String::new(),
    };
    format!("{}{kinds}{elections}", details::faults(coverage))
}

/// How many operations there were. How they ended matters where nothing was wrong: many that are refused or
/// unknown have tested little.
fn operations(results: &Results) -> String {
    let [operations, ended @ ..] = results.totals();
    let ended: Vec<String> = ended
        .into_iter()
        .zip(["done", "refused", "unknown"])
        .filter(|(operations, _)| *operations > 0 && results.verdict != VerdictWord::Violation)
        .map(|(operations, how)| format!("{} {how}", count(operations)))
        .collect();
    let ended = if ended.is_empty() { String::new() } else { format!(" ({})", ended.join(", ")) };
    many(operations, "operation") + &ended
}

/// Where the report is, and how to see it again.
fn next(results: &Results, look: &Look) -> String {
    // A simulated run has files only if they were asked for.
    if !results.run.as_os_str().is_empty() {
        let report = one_line(results.run.join("report.html").display());
        let again = format!("rashomon again {}", quote(results.run.display()));
        return look.field(Ink::Name, "report", &report) + &look.command("again", &again);
    }
    match results.verdict {
        VerdictWord::Valid => String::new(),
        _ => look.command("again", &results.reproduce),
    }
}
