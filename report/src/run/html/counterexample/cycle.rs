//! Draws a cycle of transactions as a graph, with a box per transaction and an arrow per dependency
//! (Adya's wr, ww and rw).

use maud::{Html, html};
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_checker::internal::transactions::violation::{Dependency, Participant, Violation};

use crate::document::prose::prose;
use crate::document::terms::term_link;

/// Layout in pixels: character width, line height, padding inside a box, and the gap between boxes.
const CHAR_WIDTH: usize = 7;
const LINE_HEIGHT: usize = 18;
const PADDING: usize = 10;
const BOX_GAP: usize = 124;
/// Maximum number of operations in a box, and maximum length of each.
const MAX_LINES: usize = 8;
const MAX_CHARACTERS: usize = 38;

/// The box that represents one transaction in the dependency graph.
struct TransactionBox {
    x: usize,
    width: usize,
    lines: Vec<String>,
}

impl TransactionBox {
    fn new(number: usize, transaction: &Participant) -> Self {
        let operations = &transaction.operations;
        let title = format!("T{}  line {}", number + 1, transaction.line);
        let shown =
            operations.iter().take(MAX_LINES).map(|it| truncate_with_ellipsis(it, MAX_CHARACTERS));
        let mut lines: Vec<String> = [title].into_iter().chain(shown).collect();
        if operations.len() > MAX_LINES {
            lines.push(format!("and {} more", operations.len() - MAX_LINES));
        }
        let longest = lines.iter().map(|line| line.chars().count()).max().unwrap_or(0);
        TransactionBox { x: 0, width: longest * CHAR_WIDTH + 2 * PADDING, lines }
    }

    fn height(&self) -> usize {
        self.lines.len() * LINE_HEIGHT + PADDING
    }

    fn draw(&self) -> Html {
        html! {
            rect x=(self.x) y="1" width=(self.width) height=(self.height()) rx="6" {}
            @for (number, line) in self.lines.iter().enumerate() {
                text class=[(number == 0).then_some("title")] x=(self.x + PADDING) y=((number + 1) * LINE_HEIGHT) { (line) }
            }
        }
    }
}

/// Renders the graph, with a caption that explains each dependency.
pub(crate) fn render_cycle_figure(violation: &Violation) -> Html {
    let order = transactions_in_cycle_order(violation);
    let mut nodes: Vec<TransactionBox> = order
        .iter()
        .map(|number| TransactionBox::new(*number, &violation.transactions[*number]))
        .collect();
    let mut x = 1;
    for node in &mut nodes {
        node.x = x;
        x += node.width + BOX_GAP;
    }
    let (width, height) =
        (x - BOX_GAP + 1, nodes.iter().map(TransactionBox::height).max().unwrap_or(0));
    let below = if violation.steps.is_empty() { 2 } else { 48 };
    let box_of = |number: usize| order.iter().position(|it| *it == number).map(|at| &nodes[at]);
    html! {
        figure.wide {
            div.scroll.cycle-graph {
                svg.graph role="img" aria-label=(violation.anomaly.to_string()) width=(width) height=(height + below) {
                    @for node in &nodes { (node.draw()) }
                    @for step in &violation.steps {
                        @if let Some((from, to)) = box_of(step.from).zip(box_of(step.to)) {
                            (draw_arrow(from, to, step.dependency, height))
                        }
                    }
                }
            }
            // A narrow screen shows the boxes one below the other.
            ol.cycle-list {
                @for (number, node) in order.iter().zip(&nodes) {
                    li {
                        pre { (node.lines.join("\n")) }
                        @for step in violation.steps.iter().filter(|step| step.from == *number) {
                            @let is_back = order.first() == Some(&step.to);
                            p { (if is_back { "↑ " } else { "↓ " }) (dependency_label(step.dependency)) " T" (step.to + 1) @if is_back { ", above" } }
                        }
                    }
                }
            }
            figcaption { (render_caption(violation)) }
        }
    }
}

/// Returns the indices of the transactions in cycle order, followed by those outside the cycle.
fn transactions_in_cycle_order(violation: &Violation) -> Vec<usize> {
    let mut order: Vec<usize> = violation.steps.iter().map(|step| step.from).collect();
    order.extend(
        (0..violation.transactions.len())
            .filter(|number| !order.contains(number))
            .collect::<Vec<_>>(),
    );
    order
}

/// Draws an arrow: straight to a later box, or below all boxes back to an earlier one.
fn draw_arrow(
    from: &TransactionBox,
    to: &TransactionBox,
    dependency: Dependency,
    height: usize,
) -> Html {
    let name = dependency_label(dependency);
    if from.x < to.x {
        let (start, end, y) = (from.x + from.width, to.x, LINE_HEIGHT + PADDING);
        return html! {
            path d=(format!("M{start} {y}H{}", end - 7)) {}
            path.tip d=(format!("M{end} {y}l-8 -4v8z")) {}
            text.label x=(start.midpoint(end)) y=(y - 6) { (name) }
        };
    }
    let (start, end) = (from.x + from.width / 2, to.x + to.width / 2);
    let (leave, arrive, low) = (from.height() + 1, to.height() + 1, height + 24);
    html! {
        path d=(format!("M{start} {leave}V{low}H{end}V{}", arrive + 7)) {}
        path.tip d=(format!("M{end} {arrive}l-4 8h8z")) {}
        text.label x=(start.midpoint(end)) y=(low + 15) { (name) }
    }
}

/// Returns the label of a dependency's arrow.
fn dependency_label(dependency: Dependency) -> &'static str {
    match dependency {
        Dependency::Wr => "wr: read by",
        Dependency::Ww => "ww: overwritten",
        Dependency::Rw => "rw: did not see",
        Dependency::Session | Dependency::RealTime => dependency.as_str(),
    }
}

fn render_caption(violation: &Violation) -> Html {
    if let Some(sentence) = &violation.sentence {
        return html! { (prose(sentence)) "." };
    }
    let meanings = [
        (Dependency::Wr, "wr: B read a value that A wrote."),
        (Dependency::Ww, "ww: B overwrote a value that A wrote."),
        (Dependency::Rw, "rw: B overwrote a value that A read."),
    ];
    let name = violation.anomaly.to_string();
    html! {
        ul {
            @for step in &violation.steps { li { (step.because) } }
            @for order in &violation.orders { li { (order.claim) } }
        }
        "Each box is a transaction. An arrow from A to B means that A must come before B, so transactions "
        "that form a cycle have no valid order."
        @for (dependency, meaning) in meanings {
            @if violation.steps.iter().any(|step| step.dependency == dependency) { " " (meaning) }
        }
        " This anomaly is called " (term_link(&name, &name)) "."
    }
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::transactions::check::check;
    use rashomon_checker::internal::transactions::input::read::read_bytes;
    use rashomon_checker::internal::transactions::report::Options;

    use super::*;

    fn render(history: &str, level: &str) -> String {
        let history = read_bytes(history.as_bytes(), "test.jsonl").expect("a valid history");
        let report = check(&history, &Options::default());
        let level = level.parse().expect("a known isolation level");
        render_cycle_figure(report.violation(level).expect("the level is violated")).into_string()
    }

    fn transaction_events(process: u32, steps: &str) -> [String; 2] {
        ["invoke", "ok"].map(|kind| {
            format!(
                "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":{steps}}}\n"
            )
        })
    }

    #[test]
    fn a_cycle_has_one_arrow_per_dependency() {
        let one = transaction_events(0, r#"[["r","x",null],["w","y","</svg>"]]"#);
        let other = transaction_events(1, r#"[["r","y",null],["w","x",1]]"#);
        let history = [&*one[0], &other[0], &one[1], &other[1]].concat();
        let svg = render(&history, "serializable");
        assert_eq!(svg.matches("class=\"tip\"").count(), 2, "{svg}");
        assert_eq!(svg.matches("</svg>").count(), 1, "values are escaped: {svg}");
        assert!(
            svg.contains(">rw: did not see</text>") && svg.contains("T1 read x = nil"),
            "{svg}"
        );
    }

    #[test]
    fn an_anomaly_without_a_cycle_is_described_in_a_sentence() {
        let history = transaction_events(0, r#"[["r","x",7]]"#).concat();
        let svg = render(&history, "read-committed");
        assert!(!svg.contains("class=\"tip\"") && svg.contains("never written"), "{svg}");
    }
}
