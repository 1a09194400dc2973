//! The `index.html` of a campaign's directory. It needs no scripts and no server.

use std::fmt::Write;
use std::path::Path;

use rashomon_harness::campaign::{Ending, Example, Row, Summary, Triaged};
use rashomon_harness::results::VerdictKind;

use super::markup::{escape_html, relative_url};
use super::{verdict_class_and_icon, write_page_start};
use crate::campaign::{
    LEGEND, OutcomeGrid, format_frequency, format_identity, format_past_violation,
    inconclusive_heading, triaged_sentence,
};
use crate::known::leftovers_text;

/// Renders a campaign's page. Its links are relative to the campaign's directory.
pub fn render(summary: &Summary) -> String {
    render_triaged(&summary.into())
}

/// Like [`render`], with the evidence of each violation and the known issues.
#[doc(hidden)]
pub fn render_triaged(triaged: &Triaged) -> String {
    let summary = &triaged.summary;
    let verdict = match summary.verdict {
        Ending::Valid => VerdictKind::Valid,
        Ending::Violation => VerdictKind::Violation,
        Ending::Unknown | Ending::Infrastructure | Ending::Bug => VerdictKind::Unknown,
    };
    let (word, [first, last]) = (summary.verdict.as_str(), summary.seeds);
    let mut page = String::new();
    write_page_start(&mut page, &format!("{word} · campaign"), verdict, "");
    // Writing to a string cannot fail.
    let _ = write!(
        page,
        "<header><h1><svg class=\"sign\" viewBox=\"0 0 24 24\" aria-hidden=\"true\">{}</svg>{word}</h1>\
         <p class=\"run\">{}<br><span>{} campaign, seeds {first} to {last}</span></p></header><main>",
        verdict_class_and_icon(verdict).1,
        escape_html(triaged_sentence(triaged)),
        summary.manner.as_str(),
    );
    write_outcome_table(&mut page, &summary.cells);
    for (index, kind) in summary.kinds.iter().enumerate() {
        let trend = kind.trend.map_or(String::new(), |trend| format!("{}: ", trend.as_str()));
        let title =
            format!("{trend}{}: {}, {}", kind.system, kind.signature, format_frequency(kind));
        let identity = triaged.findings.get(index).map_or(String::new(), format_identity);
        write_example_run(&mut page, &title, &kind.first, &identity);
    }
    let leftovers = leftovers_text(&triaged.leftovers, &|run| format!("{run}/report.html"));
    if !leftovers.is_empty() {
        let text = escape_html(leftovers.trim());
        let _ =
            write!(page, "<section><h2>Not counted as violations</h2><pre>{text}</pre></section>");
    }
    for group in &summary.doubts {
        write_example_run(&mut page, &inconclusive_heading(group), &group.first, "");
    }
    if !summary.past.is_empty() {
        page += "<section><h2>Found only by the earlier campaign</h2><ul class=\"sentences\">";
        for kind in &summary.past {
            let _ =
                write!(page, "<li>{}</li>", escape_html(format_past_violation(kind).trim_end()));
        }
        page += "</ul></section>";
    }
    page + "</main></body></html>\n"
}

fn write_outcome_table(page: &mut String, cells: &[Row]) {
    let grid = OutcomeGrid::of(cells);
    *page += "<section><h2>Runs by store and workload</h2><div class=\"scroll\">\
              <table class=\"stores\"><thead><tr><th>Store</th>";
    for workload in &grid.workloads {
        let _ = write!(page, "<th>{}</th>", escape_html(workload));
    }
    *page += "</tr></thead><tbody>";
    for (store, outcomes) in &grid.lines {
        *page += "<tr>";
        for cell in [store].into_iter().chain(outcomes) {
            let _ = write!(page, "<td>{}</td>", escape_html(cell.replace("  ", ", ")));
        }
        *page += "</tr>";
    }
    let legend = LEGEND.trim_end().replace("   ", " · ");
    let _ = write!(
        page,
        "</tbody></table></div><p class=\"note\">{}</p></section>",
        escape_html(legend)
    );
}

/// Writes a section about the first of several runs with the same outcome: its explanation, a link
/// to its report, and the command that reproduces it.
fn write_example_run(page: &mut String, title: &str, run: &Example, identity: &str) {
    let _ = write!(
        page,
        "<section><h2>{}</h2><p>First seen with workload {} and seed {}: {}</p>",
        escape_html(title),
        escape_html(&run.workload),
        run.seed,
        escape_html(&run.why),
    );
    for text in [&run.proof, identity].into_iter().filter(|it| !it.is_empty()) {
        let _ = write!(page, "<pre>{}</pre>", escape_html(text.trim_end()));
    }
    if let Some(directory) = &run.run {
        let report = relative_url(&Path::new(directory).join("report.html"));
        let _ =
            write!(page, "<p><a href=\"{}\">Open this run's report</a></p>", escape_html(report));
    }
    let _ = write!(
        page,
        "<p class=\"again\"><span>To repeat:</span><code>{}</code></p></section>",
        escape_html(&run.command),
    );
}
