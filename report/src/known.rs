//! Formats known issues and other waived violations as text, for a run, a campaign or a hunt.

use rashomon_harness::figures::many;
use rashomon_harness::triage::Leftovers;

use crate::campaign::short;

/// Width of the label column, in characters.
const LABEL_WIDTH: usize = 11;

/// Returns `lines` in a column, with `label` before the first.
pub fn field(label: &str, lines: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    field_with_width(LABEL_WIDTH, label, lines)
}

/// Like [`field`], with a label column of `width` characters.
pub fn field_with_width(
    width: usize,
    label: &str,
    lines: impl IntoIterator<Item = impl AsRef<str>>,
) -> String {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| format!("{label:width$}{}\n", line.as_ref())).collect()
}

/// Formats `leftovers`. `report` returns the path of a run's report.
pub fn leftovers_text(leftovers: &Leftovers, report: &dyn Fn(&str) -> String) -> String {
    let mut text = String::new();
    for it in &leftovers.waived {
        let label = if it.is_known_issue { "Known issue" } else { "Waived" };
        text += &format!("\n{label}: {}, seen in {}\n", it.name, many(it.seen, "run"));
        text += &field("example", [short(&it.why)]);
        text += &field("waived", [&it.reason]);
        text += &field("again", [&it.command]);
        text += &field("report", it.run.as_deref().map(report));
    }
    for it in &leftovers.fatal_lines {
        text += &format!("\nFatal log line in {} without a violation\n", many(it.seen, "run"));
        text += &field("logged", [short(&it.line)]);
        text += &field("report", it.run.as_deref().map(report));
    }
    if !leftovers.unmatched_known_issues.is_empty() {
        text += "\nKnown issues that matched nothing; check their conditions, or remove those that are fixed\n";
        text += &field("unmatched", &leftovers.unmatched_known_issues);
    }
    text
}

/// Returns the end of a summary's last sentence, if known issues were seen.
pub(crate) fn known_clause(leftovers: &Leftovers) -> String {
    match leftovers.waived.iter().filter(|it| it.is_known_issue).count() {
        0 => String::new(),
        issues => format!(", apart from {}", many(issues, "known issue")),
    }
}

/// Formats the known issues of a single run. `others` are its other violations, each as a title and
/// the entry that would match it. `is_known` says whether the run has only known violations.
pub fn run_text(leftovers: &Leftovers, others: &[(String, String)], is_known: bool) -> String {
    let unmatched = leftovers.unmatched_known_issues.iter();
    let mut text =
        field("unmatched", unmatched.map(|name| format!("{name}: not seen in this run")));
    for (title, entry) in others {
        text += &(field("not known", [title]) + &field("--known", entry.lines()));
    }
    let names = Vec::from_iter(leftovers.waived.iter().map(|it| &*it.name)).join("; ");
    let sentence = format!("every violation is a known issue, so the test passes: {names}");
    text + &field("KNOWN", is_known.then_some(sentence))
}
