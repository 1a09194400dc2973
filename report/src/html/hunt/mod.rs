//! The `index.html` of a hunt's directory. It needs no scripts and no server.

mod discoveries;
#[cfg(test)]
mod tests;

use std::fmt::Write;
use std::path::Path;

use rashomon_harness::campaign::{Ending, Shard};
use rashomon_harness::figures::{count, many};
use rashomon_harness::hunt::{Covered, FatalLine, Finding, Summary, WaivedFinding, WeaknessSeen};
use rashomon_harness::results::VerdictKind;

use super::markup::{escape_html, relative_url};
use super::{verdict_class_and_icon, write_page_start};
use crate::campaign::{inconclusive_heading, short};
use crate::hunt::{NOT_CLAIMED, coverage_rows, elapsed, reproduction_rate, sentence};
use crate::properties::PropertyRow;

/// Renders the page of a hunt of `store`. Its links are relative to the hunt's directory.
pub fn render(summary: &Summary, store: &str) -> String {
    let verdict = match summary.verdict {
        Ending::Valid => VerdictKind::Valid,
        Ending::Violation => VerdictKind::Violation,
        Ending::Unknown | Ending::Infrastructure | Ending::Bug => VerdictKind::Unknown,
    };
    let word = summary.verdict.as_str();
    let mut page = String::new();
    write_page_start(&mut page, &format!("{word} · hunt of {store}"), verdict, "");
    // Writing to a string cannot fail.
    let _ = write!(
        page,
        "<header><h1><svg class=\"sign\" viewBox=\"0 0 24 24\" aria-hidden=\"true\">{}</svg>{word}</h1>\
         <p class=\"run\">hunt of {}<br><span>{}</span></p></header>\
         <main class=\"hunt\"><p class=\"why\">{}</p>",
        verdict_class_and_icon(verdict).1,
        escape_html(store),
        elapsed(summary.seconds),
        escape_html(sentence(summary)),
    );
    page += &render_finding_table(&summary.findings);
    page.extend((1..).zip(&summary.findings).map(|(number, it)| render_finding(number, it)));
    let properties = PropertyRow::of_hunt(&summary.properties);
    page += &section("Properties", [super::properties::render_table(&properties)]);
    page += &section("Waived findings", summary.waived.iter().map(render_waived));
    page += &section("Documented weaknesses", summary.weaknesses.iter().map(render_weakness));
    page += &section(
        "Fatal log lines in valid runs",
        summary.fatal_lines.iter().map(render_fatal_line),
    );
    page += &section(
        "Known issues that matched nothing",
        [list(summary.unmatched_known_issues.iter().map(|name| text(name)))],
    );
    page += &section(
        "Inconclusive runs",
        summary.doubts.iter().map(|group| {
            let fields = [
                ("First", text(&group.first.why)),
                ("Command", command(&group.first.command)),
                ("Files", report_link(group.first.run.as_deref())),
            ];
            subsection(&inconclusive_heading(group), fields)
        }),
    );
    page += &section("Missing shards", [render_missing_shards(&summary.missing)]);
    page += &section("Coverage", [render_coverage(&summary.coverage)]);
    page += &section("Findings over time", [discoveries::draw(&summary.findings, summary.seconds)]);
    page + "</main></body></html>\n"
}

fn render_finding_table(findings: &[Finding]) -> String {
    if findings.is_empty() {
        return String::new();
    }
    let mut table = "<table class=\"ranking\"><thead><tr><th>#</th><th>Severity</th>\
                     <th>Finding</th><th>Seen in</th><th>Reproduced</th></tr></thead><tbody>"
        .to_owned();
    for (number, finding) in (1..).zip(findings) {
        let rate = match finding.attempts {
            0 => "not measured".to_owned(),
            runs => format!("{} of {runs}", finding.reproduced),
        };
        let _ = write!(
            table,
            "<tr><td>{number}</td><td>{}</td><td><a href=\"#finding-{number}\">{}</a></td>\
             <td>{}</td><td>{rate}</td></tr>",
            render_severity(finding),
            escape_html(&finding.title),
            many(finding.seen, "run"),
        );
    }
    table + "</tbody></table>"
}

fn render_severity(finding: &Finding) -> String {
    let label = finding.severity.as_str();
    format!("<span class=\"severity {}\">{label}</span>", label.replace(' ', "-"))
}

fn render_finding(number: usize, finding: &Finding) -> String {
    let run = finding.run.as_deref();
    let symptoms = finding
        .symptoms
        .iter()
        .map(|(symptom, runs)| text(&format!("{symptom}, in {}", many(*runs, "run"))));
    let others = finding.others.iter().map(|(other, run)| link(run, REPORT, &other.to_string()));
    let seen =
        format!("in {}, first after {}", many(finding.seen, "run"), elapsed(finding.found_after));
    let files = run.map(|run| [REPORT, BUG_REPORT].map(|file| link(run, file, file)).join(" · "));
    let advice = run.and_then(|run| crate::finding::repeat_advice(finding, run)).map(|advice| {
        command(&advice) + "<small>Run this command in the hunt's directory.</small>"
    });
    let fields = fields([
        ("Severity", render_severity(finding)),
        ("Evidence", log_lines(&finding.evidence.join("\n"))),
        ("Counterexample", diagram(&finding.proof)),
        ("Symptoms", list(symptoms)),
        ("Seen", seen),
        ("Schedule", render_schedule(finding)),
        ("Command", command(&finding.command)),
        ("Rate", reproduction_rate(finding.reproduced, finding.attempts)),
        ("To repeat", advice.unwrap_or_default()),
        ("Files", files.unwrap_or_default()),
        ("Also seen", list(others)),
    ]);
    let known_issue = match log_lines(&finding.known_issue) {
        entry if entry.is_empty() => entry,
        entry => format!(
            "<details><summary>Entry for a file of known issues (<code>--known</code>)</summary>\
             {entry}</details>"
        ),
    };
    format!(
        "<section class=\"finding\" id=\"finding-{number}\"><h2>{number}. {}</h2><p>{}</p>\
         {fields}{known_issue}</section>",
        escape_html(&finding.title),
        escape_html(short(&finding.why)),
    )
}

fn render_schedule(finding: &Finding) -> String {
    match (finding.schedule.is_empty(), finding.is_minimised) {
        (true, _) => "no faults".to_owned(),
        (false, true) => log_lines(&finding.schedule.join("\n")),
        (false, false) => {
            log_lines(&finding.schedule.join("\n"))
                + "<small>Not minimised, so some steps may be unnecessary.</small>"
        }
    }
}

fn render_waived(waived: &WaivedFinding) -> String {
    let fields = [
        ("Reason", text(&waived.reason)),
        ("First", text(&waived.why)),
        ("Command", command(&waived.command)),
        ("Files", report_link(waived.run.as_deref())),
    ];
    subsection(&format!("{}, seen in {}", waived.name, many(waived.seen, "run")), fields)
}

fn render_weakness(seen: &WeaknessSeen) -> String {
    let weakness = &seen.weakness;
    let source = match &*weakness.sources {
        [] => ("Allowed", text(NOT_CLAIMED)),
        sources => ("Documented", list(sources.iter().map(|source| text(source)))),
    };
    let fields = [("First", text(&weakness.why)), source, ("Command", command(&seen.command))];
    subsection(&format!("{}, seen in {}", weakness.anomaly, many(seen.seen, "run")), fields)
}

fn render_fatal_line(fatal: &FatalLine) -> String {
    let seen = format!("In {}", many(fatal.seen, "run"));
    fields([(&*seen, log_lines(&fatal.line) + &report_link(fatal.run.as_deref()))])
}

fn render_missing_shards(missing: &[Shard]) -> String {
    if missing.is_empty() {
        return String::new();
    }
    let names: Vec<String> = missing.iter().map(Shard::to_string).collect();
    let total = count(missing[0].count as usize);
    format!(
        "<p>The results are incomplete, because {} of {total} shards did not finish: {}.</p>",
        count(missing.len()),
        names.join(", ")
    )
}

fn render_coverage(covered: &Covered) -> String {
    let rows = coverage_rows(covered);
    fields(rows.iter().map(|(label, lines)| (&**label, list(lines.iter().map(|line| text(line))))))
}

// The functions below return HTML. Those that can have no contents then return an empty string,
// so that `fields` and `section` omit the label or heading too.

/// The name of a run's HTML report.
const REPORT: &str = "report.html";
/// The name of a finding's bug report, in the directory of its run.
const BUG_REPORT: &str = "finding.md";

/// Renders a section. `parts` are HTML.
fn section(title: &str, parts: impl IntoIterator<Item = String>) -> String {
    enclose(&format!("<section><h2>{title}</h2>"), String::from_iter(parts), "</section>")
}

fn subsection<'a>(title: &str, rows: impl IntoIterator<Item = (&'a str, String)>) -> String {
    format!("<h3>{}</h3>{}", escape_html(title), fields(rows))
}

/// Renders labelled values. The values are HTML.
fn fields<'a>(rows: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let row =
        |(label, value)| enclose(&format!("<dt>{}</dt><dd>", escape_html(label)), value, "</dd>");
    enclose("<dl class=\"because\">", rows.into_iter().map(row).collect(), "</dl>")
}

/// Renders a list. `items` are HTML.
fn list(items: impl Iterator<Item = String>) -> String {
    enclose("<ul>", items.map(|item| enclose("<li>", item, "</li>")).collect(), "</ul>")
}

/// Renders preformatted text whose long lines wrap.
fn log_lines(lines: &str) -> String {
    enclose("<pre class=\"lines\">", text(lines.trim_end()), "</pre>")
}

/// Renders preformatted text whose long lines scroll, because wrapping would misalign its columns.
fn diagram(lines: &str) -> String {
    enclose("<pre tabindex=\"0\">", text(lines.trim_end()), "</pre>")
}

/// Renders a command that one click selects.
fn command(line: &str) -> String {
    enclose("<pre class=\"lines command\">", text(line), "</pre>")
}

fn report_link(run: Option<&str>) -> String {
    run.map_or(String::new(), |run| link(run, REPORT, REPORT))
}

/// Renders a link to `file` in the directory `run`.
fn link(run: &str, file: &str, label: &str) -> String {
    let url = relative_url(&Path::new(run).join(file));
    format!("<a href=\"{}\">{}</a>", escape_html(url), escape_html(label))
}

fn text(text: &str) -> String {
    escape_html(text).to_string()
}

fn enclose(start: &str, contents: String, end: &str) -> String {
    if contents.is_empty() { contents } else { format!("{start}{contents}{end}") }
}
