//! Renders a violation's diagnosis. Node names become buttons that highlight the node on the
//! timeline.

use std::fmt::Write;

use rashomon_harness::internal::results::cause::{Cause, Statement, Suspect};

use crate::document::escape::{escape_html, prose_html, with_code_spans};

/// The way a node's name is set apart.
#[derive(Clone, Copy)]
pub(crate) enum NodeStyle {
    Button,
    /// For a page without a timeline.
    Bold,
}

/// Renders a violation's likely cause (`Why`) and the bugs to look for (`Look for`). Returns an
/// empty string if there is no diagnosis.
pub(crate) fn render_diagnosis(cause: Option<&Cause>, style: NodeStyle) -> String {
    let Some(cause) = cause else { return String::new() };
    let mut html = String::from("<dl class=\"because\">");
    if !cause.because.is_empty() {
        let sentences: Vec<String> =
            cause.because.iter().map(|statement| render_statement(statement, style)).collect();
        let _ = write!(html, "<dt>Why</dt><dd>{}</dd>", sentences.join(" "));
    }
    if !cause.look_for.is_empty() {
        let _ = write!(html, "<dt>Look for</dt><dd><ul>");
        html.extend(cause.look_for.iter().map(render_suspect));
        html += "</ul></dd>";
    }
    html + "</dl>"
}

fn render_suspect(suspect: &Suspect) -> String {
    let seen_in = match &*suspect.seen_in {
        "" => String::new(),
        seen_in => format!(" <small>as in {}</small>", escape_html(seen_in)),
    };
    format!("<li>{}{seen_in}</li>", prose_html(&suspect.what))
}

/// Renders a sentence, with its node names in `style`.
fn render_statement(statement: &Statement, style: NodeStyle) -> String {
    let mut html = String::new();
    let mut rest = &*statement.text;
    while let Some((at, node)) = find_node_name(rest, &statement.nodes) {
        let (before, after) = rest.split_at(at);
        let (before, name) = (escape_html(before), escape_html(node));
        let _ = match style {
            NodeStyle::Button => write!(
                html,
                "{before}<button type=\"button\" class=\"node\" data-node=\"{name}\">{name}</button>"
            ),
            NodeStyle::Bold => write!(html, "{before}<b class=\"node\">{name}</b>"),
        };
        rest = &after[node.len()..];
    }
    with_code_spans(&(html + &escape_html(rest).to_string()))
}

/// Finds the first of `nodes` that occurs in `sentence` as a whole word, and returns it with its
/// byte offset.
fn find_node_name<'n>(sentence: &str, nodes: &'n [String]) -> Option<(usize, &'n String)> {
    let is_word = |at: usize, node: &str| {
        let is_part = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
        !sentence[..at].ends_with(is_part) && !sentence[at + node.len()..].starts_with(is_part)
    };
    let first = |node: &'n String| {
        let mut offsets = sentence.match_indices(&**node).map(|(at, _)| at);
        offsets.find(|&at| is_word(at, node)).map(|at| (at, node))
    };
    nodes.iter().filter(|node| !node.is_empty()).filter_map(first).min_by_key(|(at, _)| *at)
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::results::cause::Statement;

    use super::*;

    #[test]
    fn node_names_become_buttons_and_other_text_is_escaped() {
        let nodes = vec!["n1".to_owned(), "n10".to_owned()];
        let text = "n10 answered <b>: n1 led, and an1 or n1-x did not.".to_owned();
        let html = render_statement(&Statement { text, nodes }, NodeStyle::Button);
        assert_eq!(html.matches("<button").count(), 2, "{html}");
        assert!(html.starts_with("<button type=\"button\" class=\"node\" data-node=\"n10\">n10</button> answered &lt;b&gt;"), "{html}");
        assert_eq!(render_diagnosis(None, NodeStyle::Button), "");
    }
}
