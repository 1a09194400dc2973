//! Renders a violation's diagnosis. Node names become buttons that highlight the node on the
//! timeline.

use maud::{Html, html};
use rashomon_harness::internal::results::cause::{Cause, Statement};

use crate::document::html::joined;
use crate::document::prose::{explained, explained_with_names};

/// The way a node's name is set apart.
#[derive(Clone, Copy)]
pub(crate) enum NodeStyle {
    Button,
    /// For a page without a timeline.
    Bold,
}

/// Renders a violation's likely cause (`Why`) and the bugs to look for (`Look for`), if it has a
/// diagnosis.
pub(crate) fn render_diagnosis(cause: Option<&Cause>, style: NodeStyle) -> Html {
    let Some(Cause { because, look_for, .. }) = cause else { return Html::default() };
    html! {
        dl.because {
            @if !because.is_empty() {
                dt { "Why" }
                dd { (joined(because.iter().map(|statement| render_statement(statement, style)), &" ")) }
            }
            @if !look_for.is_empty() {
                dt { "Look for" }
                dd { ul {
                    @for suspect in look_for {
                        li {
                            (explained(&suspect.what))
                            @if !suspect.seen_in.is_empty() { " " small { "as in " (suspect.seen_in) } }
                        }
                    }
                } }
            }
        }
    }
}

/// Renders a sentence, with its node names in `style`.
fn render_statement(statement: &Statement, style: NodeStyle) -> Html {
    explained_with_names(&statement.text, &statement.nodes, |name| match style {
        NodeStyle::Button => html! { button.node type="button" data-node=(name) { (name) } },
        NodeStyle::Bold => html! { b.node { (name) } },
    })
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::results::cause::Statement;

    use super::*;

    #[test]
    fn node_names_become_buttons_and_other_text_is_escaped() {
        let nodes = vec!["n1".to_owned(), "n10".to_owned()];
        let text = "n10 answered <b>: n1 led, and an1 or n1-x did not.".to_owned();
        let html = render_statement(&Statement { text, nodes }, NodeStyle::Button).into_string();
        assert_eq!(html.matches("<button").count(), 2, "{html}");
        assert!(html.starts_with("<button class=\"node\" type=\"button\" data-node=\"n10\">n10</button> answered &lt;b&gt;"), "{html}");
        assert_eq!(render_diagnosis(None, NodeStyle::Button).into_string(), "");
    }
}
