//! The HTML page of a comparison. It needs no scripts.

use std::fmt::Write;
use std::path::Path;

use super::counterexample::displayed_operations::{self, DisplayedOperation};
use super::counterexample::{counterexample_svg, cycle};
use super::markup::{escape_html, relative_url, with_glossary_tooltip};
use super::plots::fault_bands;
use super::{tables, verdict_class_and_icon, write_page_start};
use crate::comparison::{
    comparison_title, differing_guarantees, format_interval, format_settings,
    format_worst_recovery, gentle_load_note, headline, overload_warning, sticky_notes,
    unmet_guarantee_status,
};
use rashomon_harness::comparison::Comparison;
use rashomon_harness::comparison::anomalies::{AnomalyCount, AnomalyKind};
use rashomon_harness::comparison::hierarchy::{Example, GuaranteeSummary};
use rashomon_harness::comparison::summary::{Availability, Cost, RequestStats, StoreSummary};
use rashomon_harness::comparison::tradeoff::{Choice, percent, writes};
use rashomon_harness::figures::{count, span};
use rashomon_harness::guarantees::Status;
use rashomon_harness::results::{Latency, VerdictKind};

mod charts;
mod overview;

/// Minimum number of runs for showing an anomaly rate. With fewer, its confidence interval is too
/// wide to be useful.
const MIN_RUNS_FOR_RATE: u64 = 10;

/// Renders the HTML page of a comparison, with links to the runs whose directories are inside
/// `place`.
pub fn render(comparison: &Comparison, place: &Path) -> String {
    let mut page = String::new();
    write_header(&mut page, comparison);
    page += &fault_bands::svg_definitions();
    page += "<main>";
    let (title, settings) = (comparison_title(comparison), format_settings(&comparison.plan));
    let _ =
        write!(page, "<p class=\"note\">{}. {}.</p>", escape_html(title), escape_html(settings));
    if let Some(warning) = overload_warning(comparison) {
        let _ = write!(page, "<p class=\"why\"><b>Warning:</b> {}.</p>", escape_html(warning));
    }
    write_failed_stores(&mut page, &comparison.standings);
    overview::draw_overview(&mut page, &comparison.standings);
    write_anomalies(&mut page, &comparison.standings);
    write_guarantees(&mut page, &comparison.standings);
    charts::draw_requests_over_time(&mut page, comparison);
    write_summary(&mut page, comparison);
    write_measurements(&mut page, &comparison.standings);
    charts::draw_staleness(&mut page, &comparison.standings);
    write_anomaly_examples(&mut page, &comparison.standings);
    write_counterexamples(&mut page, comparison);
    write_runs_section(&mut page, comparison, place);
    page += "</main></body></html>\n";
    page
}

/// Returns the worst verdict of any store.
pub fn verdict(summaries: &[StoreSummary]) -> VerdictKind {
    rashomon_harness::comparison::worst_verdict(summaries)
}

fn write_header(page: &mut String, comparison: &Comparison) {
    let verdict = verdict(&comparison.standings);
    let (_, sign) = verdict_class_and_icon(verdict);
    let names: Vec<String> = comparison.standings.iter().map(|it| it.name.to_string()).collect();
    let names = names.join(" · ");
    let words = match verdict {
        VerdictKind::Valid => "Every store met the guarantees that it claims",
        VerdictKind::Violation => "A store violated a guarantee that it claims",
        VerdictKind::Unknown => "Some stores could not be checked conclusively",
    };
    write_page_start(page, &names, verdict, "");
    let _ = write!(
        page,
        "<header><h1><svg class=\"sign\" viewBox=\"0 0 24 24\" aria-hidden=\"true\">{sign}</svg>{}</h1>\
         <p class=\"run\">{words}</p></header>",
        escape_html(headline(&comparison.standings)),
    );
}

fn write_summary(page: &mut String, comparison: &Comparison) {
    *page += "<section><h2>Summary</h2><ul class=\"sentences\">";
    for sentence in &comparison.sentences {
        let _ = write!(page, "<li>{}</li>", escape_html(sentence));
    }
    *page += "</ul></section>";
}

/// Lists the stores whose verdict is not VALID.
fn write_failed_stores(page: &mut String, summaries: &[StoreSummary]) {
    let bad = summaries.iter().filter(|it| it.verdict != VerdictKind::Valid);
    for store_summary in bad {
        let word = store_summary.verdict.as_str();
        let _ = write!(
            page,
            "<p class=\"why\">{word}: {}: {}</p>",
            escape_html(&store_summary.name),
            escape_html(&store_summary.why)
        );
    }
}

/// Writes the start and the header row of a table that has one column per store.
fn write_table_header(page: &mut String, summaries: &[StoreSummary], first: &str) {
    let _ =
        write!(page, "<div class=\"scroll\"><table class=\"stores\"><thead><tr><th>{first}</th>");
    for (place, store_summary) in summaries.iter().enumerate() {
        let _ = write!(page, "<th class=\"s{place}\">{}</th>", escape_html(&store_summary.name));
    }
    *page += "</tr></thead><tbody>";
}

/// Writes the count of each anomaly, with a link to its example.
fn write_anomalies(page: &mut String, summaries: &[StoreSummary]) {
    if summaries.iter().flat_map(|it| &it.anomalies).all(|it| it.count == 0) {
        return;
    }
    *page += "<section id=\"anomalies\"><h2>What clients noticed</h2>";
    write_table_header(page, summaries, "Anomaly");
    for kind in AnomalyKind::ALL {
        let _ = write!(
            page,
            "<tr><td><b>{}</b><br><small>{}</small></td>",
            kind.noun(),
            kind.description()
        );
        for (column, store) in summaries.iter().enumerate() {
            let row = store.anomalies.iter().position(|it| it.kind == kind);
            let _ = match row.map(|row| (row, &store.anomalies[row])) {
                None => write!(page, "<td class=\"unsure\">not counted</td>"),
                Some((_, AnomalyCount { count: 0, .. })) => {
                    write!(page, "<td class=\"held\">none</td>")
                }
                Some((_, found @ AnomalyCount { example: None, .. })) => {
                    write!(page, "<td class=\"broken\">{}</td>", count(found.count as usize))
                }
                Some((row, found)) => write!(
                    page,
                    "<td class=\"broken\"><a href=\"#anomaly-{column}-{row}\">{}</a></td>",
                    count(found.count as usize)
                ),
            };
        }
        *page += "</tr>";
    }
    *page += "</tbody></table></div>";
    if summaries.iter().any(|it| !it.contention_runs.is_empty()) {
        *page += "<p class=\"note\">Counted in a separate run under contention, in which clients move \
                  between nodes and update the same few keys.</p>";
    }
    *page += "</section>";
}

fn write_anomaly_examples(page: &mut String, summaries: &[StoreSummary]) {
    for (column, store) in summaries.iter().enumerate() {
        for (row, AnomalyCount { kind, example, .. }) in store.anomalies.iter().enumerate() {
            if let Some(example) = example {
                let title = format!("{}: a {}", store.name, kind.noun());
                write_example(page, &format!("anomaly-{column}-{row}"), &title, example);
            }
        }
    }
}

fn write_guarantees(page: &mut String, summaries: &[StoreSummary]) {
    *page += "<section><h2>Guarantees</h2>";
    let all = summaries.first().map_or(0, |store_summary| store_summary.ladder.0.len());
    let differ = differing_guarantees(summaries);
    let identical: Vec<usize> = (0..all).filter(|row| !differ.contains(row)).collect();
    if differ.is_empty() {
        *page += "<p>Every guarantee has the same result in all stores.</p>";
    } else {
        write_guarantee_table(page, summaries, &differ);
    }
    if !identical.is_empty() {
        let others = rashomon_harness::figures::many(identical.len(), "guarantee");
        let _ =
            write!(page, "<details><summary>{others} with the same result in all stores</summary>");
        write_guarantee_table(page, summaries, &identical);
        *page += "</details>";
    }
    *page += "<p class=\"note\"><b>●</b> The store claims this guarantee, so the test fails if \
              it does not hold. Other guarantees are shown for information. Links lead to a minimal \
              counterexample.";
    if summaries.iter().any(|store| store.runs.len() as u64 >= MIN_RUNS_FOR_RATE) {
        *page += " The anomaly rate is a 95 % confidence interval for the share of runs with a \
                  counterexample.";
    }
    page.extend(gentle_load_note(summaries).map(
        |_| " A gentle load can miss anomalies, so a store may not have a guarantee that held.",
    ));
    page.extend(sticky_notes(summaries).map(|note| format!(" {}.", escape_html(&note))));
    *page += "</p></section>";
}

/// Writes a table of the guarantees whose indices are `rows`.
fn write_guarantee_table(page: &mut String, summaries: &[StoreSummary], rows: &[usize]) {
    write_table_header(page, summaries, "Guarantee");
    for &row in rows {
        let name = &summaries[0].ladder.0[row].name;
        let _ = write!(page, "<tr><td>{}</td>", with_glossary_tooltip(name, name));
        for (column, store_summary) in summaries.iter().enumerate() {
            write_guarantee_cell(page, &store_summary.ladder.0[row], (column, row));
        }
        *page += "</tr>";
    }
    *page += "</tbody></table></div>";
}

fn write_guarantee_cell(
    page: &mut String,
    guarantee_summary: &GuaranteeSummary,
    (column, row): (usize, usize),
) {
    let mark =
        if guarantee_summary.given { " <b title=\"claimed by the store\">●</b>" } else { "" };
    let all = guarantee_summary.held + guarantee_summary.violated + guarantee_summary.unknown;
    let rate = guarantee_summary
        .broken_rate
        .filter(|_| all >= MIN_RUNS_FOR_RATE)
        .map_or(String::new(), |rate| {
            format!("<br><small>anomaly rate {}</small>", format_interval(rate))
        });
    let (class, words) = match guarantee_summary.status() {
        Status::Held => ("held", format!("held in {}/{all} runs", guarantee_summary.held)),
        Status::Unknown => ("unsure", "undecided".to_owned()),
        Status::Violated => {
            let class = if guarantee_summary.given { "broken promised" } else { "broken" };
            let words = format!(
                "{} in {}/{all} runs",
                unmet_guarantee_status(guarantee_summary),
                guarantee_summary.violated
            );
            (class, format!("<a href=\"#example-{column}-{row}\">{words}</a>"))
        }
    };
    let doubt = guarantee_summary
        .doubt
        .as_ref()
        .map_or(String::new(), |doubt| format!(" title=\"{}\"", escape_html(doubt)));
    let _ = write!(page, "<td class=\"{class}\"{doubt}>{words}{mark}{rate}</td>");
}

fn write_measurements(page: &mut String, summaries: &[StoreSummary]) {
    *page += "<section><h2>Availability, latency and staleness</h2>";
    write_table_header(page, summaries, "");
    let mut row = |name: &str, figure: &dyn Fn(&StoreSummary) -> String| {
        let _ = write!(page, "<tr><td>{name}</td>");
        for store_summary in summaries {
            let _ = write!(page, "<td>{}</td>", figure(store_summary));
        }
        *page += "</tr>";
    };
    for (when, of) in MEASUREMENT_PHASES {
        row(&format!("Availability {when}"), &|store_summary| {
            format_availability(of(&store_summary.cost))
        });
    }
    for (when, of) in FAULT_PHASES {
        row(&format!("Reads served {when}"), &|it| format_availability(of(&it.reads)));
        row(&format!("Writes served {when}"), &|it| format_availability(of(&it.writes)));
    }
    for (when, of) in MEASUREMENT_PHASES {
        row(&format!("Latency {when}"), &|store_summary| {
            format_quantiles(of(&store_summary.cost).latency)
        });
    }
    row("Responses per second", &|it| format!("{:.0}", it.cost.answers_per_s));
    row("Requests not sent (all clients busy)", &|it| {
        let Cost { before, during, after, .. } = &it.cost;
        count((before.left_out + during.left_out + after.left_out) as usize)
    });
    row("Time to recover from a fault (maximum)", &|it| {
        format_worst_recovery(it.cost.recovery, it.cost.not_recovered)
    });
    row("Time to converge at the end (maximum)", &|it| {
        format_worst_recovery(it.cost.convergence, it.cost.not_converged)
    });
    row("Stale reads", &|it| {
        format!("{} of {}", count(it.age.stale as usize), count(it.age.reads as usize))
    });
    row("Staleness in time (median / p99 / maximum)", &|it| format_quantiles(Some(it.age.behind)));
    row("Staleness in writes (median / p99 / maximum)", &|it| {
        let [median, p99, max] = it.age.versions;
        format!("{median} / {p99} / {max}")
    });
    row("k-atomicity: each read returns one of the last k writes", &|it| writes(it.age.k));
    row("Δ-atomicity: each read is stale by at most the time Δ", &|it| {
        it.age.delta_ns.map_or("–".into(), span)
    });
    row("Favours during a partition", &|it| trade_off_label(it.reading.partition).to_owned());
    row("Favours without faults", &|it| trade_off_label(it.reading.calm).to_owned());
    *page += "</tbody></table></div><p class=\"note\">Latencies are median / p99 / maximum. Each client \
              has a home node, and during a partition it reaches only the nodes on that side. If all clients of a node were busy when a request should have been sent, the request counts as not served. The last two rows are derived from the rows above.</p></section>";
}

type PhaseSelector<T> = fn(&T) -> &RequestStats;

const FAULT_PHASES: [(&str, PhaseSelector<Availability>); 3] = [
    ("during faults", |it| &it.during),
    ("on the majority side", |it| &it.majority),
    ("on the minority side", |it| &it.minority),
];

const MEASUREMENT_PHASES: [(&str, PhaseSelector<Cost>); 5] = [
    ("before faults", |cost| &cost.before),
    ("during faults", |cost| &cost.during),
    ("after faults", |cost| &cost.after),
    ("on the majority side", |cost| &cost.majority),
    ("on the minority side", |cost| &cost.minority),
];

fn format_availability(share: &RequestStats) -> String {
    let counts = format!("{} of {}", count(share.answered as usize), count(share.due as usize));
    format!("{} <small>{counts}</small>", percent(share))
}

fn format_quantiles(latency: Option<Latency>) -> String {
    let figures = |it: Latency| [it.p50_ns, it.p99_ns, it.max_ns].map(span).join(" / ");
    latency.map_or("–".into(), figures)
}

fn trade_off_label(choice: Choice) -> &'static str {
    match choice {
        Choice::Consistency => "consistency",
        Choice::Availability => "availability",
        Choice::Latency => "latency",
        Choice::Both => "no trade-off observed",
        Choice::Neither => "neither",
        Choice::Untested => "not tested",
        Choice::Busy => "too few responses to classify",
    }
}

fn write_counterexamples(page: &mut String, comparison: &Comparison) {
    for (column, store_summary) in comparison.standings.iter().enumerate() {
        let guarantees = store_summary.ladder.0.iter().enumerate();
        let shown = guarantees.filter_map(|(row, guarantee_summary)| {
            Some((row, guarantee_summary, guarantee_summary.example.as_ref()?))
        });
        let mut shown: Vec<_> = shown.collect();
        // Only the first counterexample is expanded, so put claimed guarantees first, and then the
        // strongest ones.
        shown.sort_by_key(|(row, guarantee_summary, _)| (!guarantee_summary.given, *row));
        for (place, (row, guarantee_summary, example)) in shown.iter().enumerate() {
            if place == 1 {
                let others =
                    rashomon_harness::figures::many(shown.len() - 1, "more counterexample");
                let name = escape_html(&store_summary.name);
                let _ = write!(page, "<details><summary>{others} for {name}</summary>");
            }
            let claim = if guarantee_summary.given { "claims" } else { "does not claim" };
            let title = format!(
                "{}: counterexample to {}, which it {claim}",
                store_summary.name, guarantee_summary.name
            );
            write_example(page, &format!("example-{column}-{row}"), &title, example);
        }
        if shown.len() > 1 {
            *page += "</details>";
        }
    }
}

fn write_example(page: &mut String, id: &str, title: &str, example: &Example) {
    let plain = |line| DisplayedOperation { line, role: None, culprit: false };
    let shown: Vec<DisplayedOperation<'_>> = match &example.finding {
        Some(finding) => displayed_operations::from_linearizability_finding(finding),
        None => example.operations.iter().map(plain).collect(),
    };
    let figure = match &example.transactions {
        Some(violation) => cycle::render_cycle_figure(violation),
        None => format!(
            "<figure class=\"wide\"><div class=\"scroll\">{}</div></figure>{}",
            counterexample_svg::draw_counterexample(&shown, &example.coverage),
            tables::render_order_cycle(&example.cycle),
        ),
    };
    let _ = write!(
        page,
        "<section id=\"{id}\"><h2>{}</h2><p>{} <small>{}seed {}</small></p>{figure}\
         <details><summary>The operations in a table</summary><div class=\"scroll\">{}</div></details></section>",
        escape_html(title),
        escape_html(&example.why),
        example.anomaly.map_or(String::new(), |name| format!("{}, ", name.as_str())),
        example.seed,
        tables::render_operation_table(&shown),
    );
}

fn write_runs_section(page: &mut String, comparison: &Comparison, place: &Path) {
    let plan = &comparison.plan;
    let _ = write!(
        page,
        "<section><h2>Runs</h2><p>All stores got the same operations and faults (digest <code>{}</code>). \
         To repeat: <code>{}</code></p>",
        comparison.digest,
        escape_html(&comparison.reproduce),
    );
    let (_, schedule) = plan.generate(plan.seed);
    let _ = write!(page, "<pre>{}</pre>", escape_html(schedule));
    *page += "<div class=\"scroll\"><table><thead><tr><th>Run</th><th>Verdict</th><th>Reason</th></tr></thead><tbody>";
    for store_summary in &comparison.standings {
        let contention = store_summary.contention_runs.iter().map(|run| (run, " under contention"));
        let runs = store_summary.runs.iter().map(|run| (run, "")).chain(contention);
        for (run, kind) in
            runs.filter(|(run, _)| run.directory.is_some() || run.verdict != VerdictKind::Valid)
        {
            let name = format!("{}{kind}, seed {}", store_summary.name, run.seed);
            let below = run.directory.as_deref().and_then(|path| path.strip_prefix(place).ok());
            let name = match below {
                Some(path) => {
                    let report = path.join("report.html");
                    format!(
                        "<a href=\"{}\">{}</a>",
                        escape_html(relative_url(&report)),
                        escape_html(name)
                    )
                }
                None => escape_html(name).to_string(),
            };
            let _ = write!(
                page,
                "<tr><td>{name}</td><td>{}</td><td>{}</td></tr>",
                run.verdict.as_str(),
                escape_html(&run.why),
            );
        }
    }
    *page += "</tbody></table></div><p>Data: <a href=\"comparison.json\">comparison.json</a>.</p></section>";
}
