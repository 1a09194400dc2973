//! The report of a run: one HTML file that needs no network, no server and, for what matters most,
//! no scripts.
//!
//! The verdict, the sentence, the picture of the violation, the tables and the plot are in the
//! page as they are; scripts add the timeline of the whole run (`assets/`). Nothing from a history
//! is ever markup: see `markup` for text, `data` and `encode` for what scripts read, which build
//! text nodes only, and `assets` for the policy that forbids everything else.

mod assets;
mod axis;
mod bands;
mod because;
pub mod campaign;
mod clients;
mod clock;
pub mod comparison;
mod cycle;
mod data;
mod diagram;
mod encode;
pub mod home;
mod logs;
mod markup;
mod memory;
mod messages;
mod operations;
mod picture;
mod plot;
mod record;
mod shown;
mod steps;
mod tables;
mod traffic;
mod warp;

#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::fmt::Write;

pub use clients::stride;
use markup::{text, word};
pub use operations::Operations;
use shown::Shown;

use rashomon_harness::cause::Cause;
use rashomon_harness::figures;
use rashomon_harness::guarantees::{self, LINEARIZABLE, Row};
use rashomon_harness::results::{Coverage, Finding, FunctionSummary, Results, VerdictWord};
use rashomon_harness::script::Script;

/// What a page is about: a run, or a history that somebody else recorded.
#[derive(Clone, Debug)]
pub struct Page<'a> {
    /// What it is called: the run, or the file.
    pub name: String,
    /// What was judged, in a few words.
    pub about: String,
    /// The verdict.
    pub verdict: VerdictWord,
    /// The verdict in a sentence.
    pub why: &'a str,
    /// What may be the cause of a violation, if not the store.
    pub hint: Option<&'a str>,
    /// The proof of a violation as text, where no figure shows it.
    pub proof: &'a str,
    /// The model that the history was judged by.
    pub model: &'a str,
    /// Why no order explains the history, if none does.
    pub finding: Option<&'a Finding>,
    /// Why a guarantee was broken, as far as that is recorded.
    pub cause: Option<&'a Cause>,
    /// Whether the guarantees held that it was judged by.
    pub guarantees: &'a [Row],
    /// What was really tested.
    pub coverage: &'a Coverage,
    /// Counts and latencies, function by function.
    pub functions: &'a [FunctionSummary],
    /// How far apart the processes of one client are numbered.
    pub stride: u16,
    /// What only a run has: its plan, its files, and how the store recovered.
    pub run: Option<&'a Results>,
}

impl<'a> Page<'a> {
    /// The page of a run.
    pub fn of(results: &'a Results) -> Self {
        let plan = &results.plan;
        let bug = plan.bug.as_ref().map_or(String::new(), |bug| format!(" with bug {bug}"));
        let name = results.run.file_name().map(|name| name.to_string_lossy().into_owned());
        Page {
            name: name.unwrap_or_default(),
            about: format!(
                "{}{bug} · {} · {} nodes · {} clients · seed {}",
                plan.store_title(),
                plan.workload,
                plan.nodes,
                plan.concurrency,
                plan.seed
            ),
            verdict: results.verdict,
            why: &results.why,
            hint: None,
            proof: "",
            model: &results.model,
            finding: results.finding.as_ref(),
            cause: results.cause.as_ref(),
            guarantees: &results.guarantees,
            coverage: &results.coverage,
            functions: &results.functions,
            stride: plan
                .concurrency
                .max(plan.operations.as_ref().map_or(1, Script::clients))
                .max(1),
            run: Some(results),
        }
    }

    /// Whether one order was to explain everything.
    fn is_to_be_linearizable(&self) -> bool {
        self.guarantees.iter().all(|row| row.given || row.guarantee != LINEARIZABLE)
    }
}

/// The page for a run: its results, and the operations for the timeline.
pub fn render(results: &Results, operations: &Operations) -> String {
    render_page(&Page::of(results), operations)
}

/// A page with operations for the timeline.
pub fn render_page(results: &Page<'_>, operations: &Operations) -> String {
    // An anomaly that the store allows must not illustrate another violation.
    let is_relevant = results.verdict != VerdictWord::Violation
        || guarantees::broken(results.guarantees)
            .map_or(results.is_to_be_linearizable(), |row| row.guarantee == LINEARIZABLE);
    let results = &Page { finding: results.finding.filter(|_| is_relevant), ..results.clone() };
    let shown = match (results.finding, guarantees::broken(results.guarantees)) {
        (Some(finding), _) => shown::shown(finding),
        (None, Some(row)) => shown::proving(row),
        (None, None) => Vec::new(),
    };
    let mut page = String::new();
    head(&mut page, results);
    page += &bands::definitions();
    verdict(&mut page, results);
    page += "<main>";
    let is_violation = results.verdict == VerdictWord::Violation;
    let evidence = shown.iter().map(|it| it.line).filter(|_| is_violation).collect();
    let logs = logs::Logs::read(results, evidence, operations);
    violation(
        &mut page,
        results,
        &shown,
        &logs.as_ref().map_or(String::new(), logs::Logs::highlights),
    );
    page += &tables::findings(results);
    // Of a violation the timeline tells more than figures.
    let facts = tables::facts(results);
    page += if is_violation { "" } else { &facts };
    timeline(&mut page, operations);
    page += &logs.as_ref().map_or(String::new(), logs::Logs::section);
    page += &traffic::section(results, &shown, operations);
    page += if is_violation { &facts } else { "" };
    page += &tables::guarantees(results);
    details(&mut page, results, &shown, operations);
    page += "</main>";
    scripts(&mut page, results, &shown, operations);
    page += "</body></html>\n";
    page
}

/// The verdict's class and its sign; a sign, because a colour alone tells some readers nothing.
fn sign(verdict: VerdictWord) -> (&'static str, &'static str) {
    match verdict {
        VerdictWord::Valid => {
            ("valid", r#"<circle cx="12" cy="12" r="11"/><path d="m6.5 12.5 4 4 7-8"/>"#)
        }
        VerdictWord::Violation => (
            "violation",
            r#"<path class="shape" d="M7.5 1h9L23 7.5v9L16.5 23h-9L1 16.5v-9z"/><path d="m8 8 8 8m0-8-8 8"/>"#,
        ),
        VerdictWord::Unknown => (
            "unknown",
            r#"<path class="shape" d="M12 .5 23.5 12 12 23.5.5 12z"/><path d="M9 9.3c.3-3.8 6-3.8 6 0 0 2-3 2.2-3 4.7m0 3v.5"/>"#,
        ),
    }
}

fn head(page: &mut String, results: &Page<'_>) {
    let title = format!("{} · {}", results.verdict.as_str(), results.name);
    begin(page, &title, results.verdict, &assets::script());
}

/// Begins a page that may run this script and use the style, and nothing else.
fn begin(page: &mut String, title: &str, verdict: VerdictWord, script: &str) {
    let (class, _) = sign(verdict);
    // Writing to a string cannot fail.
    let _ = write!(
        page,
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{}\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <meta name=\"color-scheme\" content=\"light dark\"><link rel=\"icon\" href=\"data:,\">\
         <title>{} · Rashomon</title><style>{}</style></head><body class=\"{class}\">\n",
        assets::policy(script, assets::STYLE),
        text(title),
        assets::STYLE,
    );
}

/// The bar that stays in sight: the verdict, and what it is about.
fn verdict(page: &mut String, results: &Page<'_>) {
    let (_, sign) = sign(results.verdict);
    let cause = match (guarantees::broken(results.guarantees), results.finding) {
        (Some(row), _) if row.guarantee != LINEARIZABLE => Some(&*row.guarantee),
        (_, Some(finding)) if results.is_to_be_linearizable() => {
            Some(finding.explanation.cause.as_str())
        }
        _ => None,
    };
    let cause = cause.map_or(String::new(), |cause| {
        format!(" <span class=\"cause\">{}</span>", word(&cause.replace('-', " "), cause))
    });
    let _ = write!(
        page,
        "<header><h1><svg class=\"sign\" viewBox=\"0 0 24 24\" aria-hidden=\"true\">{sign}</svg>{}{cause}</h1>\
         <p class=\"run\">{}<br><span>{}</span></p></header>",
        word(results.verdict.as_str(), results.verdict.as_str()),
        text(&results.name),
        text(&results.about),
    );
}

/// The sentence, the picture, and how to see it again.
fn violation(page: &mut String, results: &Page<'_>, shown: &[Shown<'_>], log_lines: &str) {
    let _ = write!(page, "<p class=\"why\">{}</p>", text(results.why));
    if let Some(hint) = results.hint {
        let _ = write!(page, "<p>Hint: {}.</p>", text(hint));
    }
    *page += &because::told(results.cause);
    *page += log_lines;
    transactions(page, results);
    if let Some(signal) = results.run.and_then(|run| run.stopped_by.as_ref()) {
        let _ = write!(page, "<p>The run was ended early, by {}.</p>", text(signal));
    }
    if results.finding.is_some() && !results.is_to_be_linearizable() {
        *page +=
            "<p>An example of why the store is not linearizable, which it does not guarantee:</p>";
    }
    if !shown.is_empty() {
        let caption = match results.finding {
            Some(finding) => caption(finding, shown, results),
            None => SCALE.to_owned(),
        };
        let _ = write!(
            page,
            "<figure class=\"wide\"><div class=\"scroll\">{}</div><figcaption>{caption}</figcaption></figure>",
            picture::draw(shown, results.coverage),
        );
    }
    crash_points(page, results, shown);
    if results.verdict != VerdictWord::Valid {
        again(page, results);
    }
    *page += &results.finding.map_or(String::new(), steps::table);
    *page += &results.run.map_or(String::new(), |run| messages::section(&run.messages, shown));
}

/// The last crash points that were reached before a violation, with their stacks.
fn crash_points(page: &mut String, results: &Page<'_>, shown: &[Shown<'_>]) {
    const HITS: usize = 5;
    if results.verdict != VerdictWord::Violation {
        return;
    }
    let proof = shown.iter().map(|shown| shown.line);
    for (fault, stack) in crate::stacks::last_hits(results.coverage, proof, HITS) {
        let (at, point) = (figures::instant(fault.from_ns), text(&fault.sentence));
        let _ = write!(page, "<p>Crash point at {at}: <code>{point}</code></p>");
        if !stack.is_empty() {
            let _ = write!(page, "<pre>{}</pre>", text(&stack.join("\n")));
        }
    }
}

/// The transactions that break an isolation level: one that the system guarantees, or the weakest other.
fn transactions(page: &mut String, results: &Page<'_>) {
    let rows =
        || results.guarantees.iter().filter_map(|row| Some((row, row.transactions.as_ref()?)));
    let example = || rows().next().filter(|_| results.verdict != VerdictWord::Violation);
    let row = rows().find(|(row, _)| row.given).or_else(example);
    if let Some((row, violation)) = row {
        if !row.given {
            let level = text(&row.guarantee);
            let _ = write!(
                page,
                "<p>An example of why {level} does not hold, which the store does not guarantee:</p>"
            );
        }
        *page += &cycle::figure(violation);
    }
    if !results.proof.is_empty() {
        let proof = text(results.proof);
        let _ = write!(
            page,
            "<details><summary>All levels, as text</summary><pre>{proof}</pre></details>"
        );
    }
}

fn again(page: &mut String, results: &Page<'_>) {
    if let Some(run) = results.run {
        let _ = write!(
            page,
            "<p class=\"again\"><span>Reproduce</span> <code id=\"command\">{}</code></p>",
            text(&run.reproduce)
        );
    }
}

/// How to read the picture.
const SCALE: &str = "Order and overlap are exact, lengths are not to scale.";

fn caption(finding: &Finding, shown: &[Shown<'_>], results: &Page<'_>) -> String {
    let explanation = &finding.explanation;
    let mut words = String::new();
    let key = shown.iter().find(|shown| shown.culprit).and_then(|shown| shown.line.key.as_ref());
    if let Some(key) = key {
        let _ = write!(
            words,
            "Key <code>{}</code>, with the model <code>{}</code>. ",
            text(key),
            text(results.model)
        );
    }
    if let Some(start) = &explanation.start {
        let _ = write!(words, "At first it is certainly <code>{}</code>. ", text(&start.state));
    }
    let list = |list: &[String]| {
        let codes = list.iter().map(|item| format!("<code>{}</code>", text(item)));
        codes.collect::<Vec<_>>().join(", ")
    };
    if !explanation.legal.is_empty() {
        let _ = write!(words, "Legal results: {}. ", list(&explanation.legal));
    } else if !explanation.states.is_empty() {
        let _ = write!(words, "Possible states before it: {}. ", list(&explanation.states));
    }
    words += &extent(explanation.minimal.len(), shown.len(), explanation.is_minimal);
    words += SCALE;
    if !explanation.also_violated.is_empty() {
        let link = |key: &String| {
            let filter = format!("key:{key}");
            format!("<a href=\"#filter={}\"><code>{}</code></a>", escaped(&filter), text(key))
        };
        let keys: Vec<String> = explanation.also_violated.iter().map(link).collect();
        let _ = write!(words, " Also violated: {}.", keys.join(", "));
    }
    words
}

/// A text as a part of an address.
fn escaped(text: &str) -> String {
    let mut address = String::new();
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b':' => {
                address.push(char::from(byte));
            }
            _ => {
                let _ = write!(address, "%{byte:02X}");
            }
        }
    }
    address
}

/// How the operations of the picture relate to the minimal history: its own, and those that only
/// help to tell why; or too many to draw.
fn extent(minimal: usize, shown: usize, is_minimal: bool) -> String {
    let operations = figures::many(minimal, "operation");
    let alone = match minimal.cmp(&shown) {
        Ordering::Less => format!("Of these, {operations} alone are a violation"),
        Ordering::Equal => format!("These {operations} alone are a violation"),
        Ordering::Greater => {
            return format!("The latest of {operations} that alone are a violation. ");
        }
    };
    alone + if is_minimal { ", and none can be left out. " } else { "; fewer might do. " }
}

/// The place of the timeline, which scripts fill.
fn timeline(page: &mut String, operations: &Operations) {
    let range = operations.range();
    *page += "<section id=\"timeline\"><h2>Timeline</h2>";
    if range.len() < operations.count() {
        let _ = write!(
            page,
            "<p>Operations {} to {} of {}: a page with all of them would be slow to open.</p>",
            figures::count(range.start + 1),
            figures::count(range.end),
            figures::count(operations.count()),
        );
    }
    *page += "<p class=\"needs-script\">The timeline of the whole run needs JavaScript; \
              everything else on this page does not.</p></section>";
}

fn details(page: &mut String, results: &Page<'_>, shown: &[Shown<'_>], operations: &Operations) {
    if !shown.is_empty() {
        let table = tables::operations(shown);
        let what = if results.is_to_be_linearizable() { "violation" } else { "example" };
        let _ = write!(
            page,
            "<section><h2>The operations of the {what}</h2><div class=\"scroll\">{table}</div></section>"
        );
    }
    if let Some(plot) = plot::draw(operations.buckets(), results.coverage) {
        let _ = write!(
            page,
            "<section id=\"plot\"><h2>Latency and throughput</h2><figure><div class=\"scroll\">{plot}</div><figcaption>\
             Above: latency of the operations that happened, by invocation. Below: operations per second, \
             <i class=\"key ok\"></i> ok, <i class=\"key fail\"></i> fail, <i class=\"key info\"></i> info. \
             Hatched: faults. Dashed: a new leader.</figcaption></figure></section>"
        );
    }
    if let Some(plot) = memory::draw(&results.coverage.memory) {
        let _ = write!(
            page,
            "<section id=\"memory\"><h2>Memory</h2><figure><div class=\"scroll\">{plot}</div><figcaption>\
             Of every node with all its processes, and of the test without them.</figcaption></figure></section>"
        );
    }
    let _ = write!(
        page,
        "<section><h2>Operations</h2><div class=\"scroll\">{}</div></section>\
         <section><h2>Faults</h2><div class=\"scroll\">{}</div></section>",
        tables::functions(results),
        tables::faults(results.coverage),
    );
    if let Some(run) = results.run {
        *page += "<section><h2>Plan</h2>";
        if results.verdict == VerdictWord::Valid {
            again(page, results);
        }
        if let Ok(plan) = toml::to_string(&run.plan) {
            let _ = write!(page, "<pre>{}</pre>", text(plan));
        }
        let history = run.history_name();
        let _ = write!(
            page,
            "<p>Beside this page: <a href=\"{history}\">{history}</a>, \
             <a href=\"results.json\">results.json</a>, <a href=\"plan.toml\">plan.toml</a>.</p></section>"
        );
    }
}

/// The data blocks and the script. Blocks of a type that is not JavaScript are never run.
fn scripts(page: &mut String, results: &Page<'_>, shown: &[Shown<'_>], operations: &Operations) {
    let (lines, clock) = (operations.lines(), operations.clock());
    let _ = write!(
        page,
        "<script type=\"application/json\" id=\"report\">{}</script>\n\
         <script type=\"text/plain\" id=\"operations\">{}</script>\n\
         <script type=\"module\">{}</script>\n",
        markup::json(&data::Data::new(results, shown, lines, clock)),
        encode::encode(lines.iter(), clock),
        assets::script(),
    );
}
