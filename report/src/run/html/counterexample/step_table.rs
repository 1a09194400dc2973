//! Renders the longest valid order of a counterexample's operations as a table. Each row has the
//! state after one step, and the reasons why the alternatives fail. `assets/steps.js` steps through
//! the rows.

use std::fmt::Write;

use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_checker::internal::explain::longest_order::{Alternative, Step};
use rashomon_checker::internal::history::operation::OpId;
use rashomon_checker::internal::verdict::counterexample::{Counterexample, OperationLine};

use crate::document::escape::escape_html;
use crate::run::client_name::client_name;

/// Maximum length of a label, in characters.
const MAX_LABEL_CHARS: usize = 80;

/// Renders the longest valid order of the counterexample's operations as a table. Returns an empty
/// string if the checker recorded no order.
pub(crate) fn render_step_table(counterexample: &Counterexample) -> String {
    let order = &counterexample.explanation.order;
    if order.is_empty() {
        return String::new();
    }
    let renderer = StepRenderer { counterexample };
    let completed = counterexample.minimal.iter().filter(|line| renderer.is_completed(line));
    let all = completed.clone().count();
    let is_ordered = |line: &&OperationLine| order.iter().any(|it| it.operation == Some(line.id));
    let mut html = format!(
        "<section id=\"steps\"><h2>Step by step</h2><p>The longest valid order contains {} of the {all} completed operations. \
         The last row shows why it cannot be extended.</p><div class=\"scroll\"><table><thead><tr>\
         <th class=\"number\">Step</th><th>Operation</th><th>Resulting state</th>\
         <th>Alternatives for the next step</th></tr></thead><tbody>",
        completed.filter(is_ordered).count(),
    );
    for (number, step) in order.iter().enumerate() {
        let _ = write!(
            html,
            "<tr data-op=\"{}\"><td class=\"number\">{number}</td><td>{}</td><td><code>{}</code></td><td>{}</td></tr>",
            step.operation.map_or(String::new(), |id| id.0.to_string()),
            step.operation.map_or("start".to_owned(), |id| renderer.render_operation(id)),
            escape_html(&step.state),
            renderer.render_alternatives(step, all),
        );
    }
    html + "</tbody></table></div></section>"
}

struct StepRenderer<'a> {
    counterexample: &'a Counterexample,
}

impl StepRenderer<'_> {
    /// Returns `true` if `line` completed no later than the operation that cannot be linearized.
    fn is_completed(&self, line: &OperationLine) -> bool {
        let stuck =
            self.counterexample.minimal.iter().find(|line| self.counterexample.is_stuck(line));
        line.ret.is_some_and(|ret| stuck.is_none_or(|stuck| Some(ret) <= stuck.ret))
    }

    fn render_operation(&self, id: OpId) -> String {
        let line = self.counterexample.minimal.iter().find(|line| line.id == id);
        line.map_or(String::new(), |line| {
            let label = truncate_with_ellipsis(&line.label, MAX_LABEL_CHARS);
            format!(
                "<code>{}</code> <small>{}</small>",
                escape_html(label),
                escape_html(client_name(line))
            )
        })
    }

    /// Renders the operations that could have been linearized after `step` instead of the chosen
    /// one, each with the reason why it leads to no valid order.
    fn render_alternatives(&self, step: &Step, all: usize) -> String {
        let other = |Alternative { operation, reaches }: &Alternative| {
            let (class, why) = match reaches {
                None => (
                    "refused",
                    format!("but the state is <code>{}</code>", escape_html(&step.state)),
                ),
                Some(reaches) => (
                    "possible",
                    format!("but then at most {reaches} of {all} operations can be ordered"),
                ),
            };
            let label = self.render_operation(*operation);
            format!("<li class=\"{class}\" data-op=\"{}\">{label}, {why}</li>", operation.0)
        };
        match step.others.is_empty() {
            true => "none: all other operations began later".to_owned(),
            false => format!("<ul>{}</ul>", step.others.iter().map(other).collect::<String>()),
        }
    }
}
