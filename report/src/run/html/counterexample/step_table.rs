//! Renders the longest valid order of a counterexample's operations as a table. Each row has the
//! state after one step, and the reasons why the alternatives fail. `assets/steps.js` steps through
//! the rows.

use maud::{Html, html};
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_checker::internal::explain::longest_order::{Alternative, Step};
use rashomon_checker::internal::history::operation::OpId;
use rashomon_checker::internal::verdict::counterexample::{Counterexample, OperationLine};

use crate::document::html::joined;
use crate::run::client_name::client_name;

/// Maximum length of a label, in characters.
const MAX_LABEL_CHARS: usize = 80;

/// Renders the longest valid order of the counterexample's operations as a table, if the checker
/// recorded one, and then the results that the whole history allows.
pub(crate) fn render_step_table(counterexample: &Counterexample) -> Html {
    let explanation = &counterexample.explanation;
    let order = &explanation.order;
    let renderer = StepRenderer { counterexample };
    let completed = counterexample.minimal.iter().filter(|line| renderer.is_completed(line));
    let all = completed.clone().count();
    let is_ordered = |line: &&OperationLine| order.iter().any(|it| it.operation == Some(line.id));
    let (label, values) = match explanation.legal.is_empty() {
        true => ("Possible states before the marked operation", &explanation.states),
        false => ("Valid results for the marked operation", &explanation.legal),
    };
    html! {
        @if !order.is_empty() {
            p {
                "The longest valid order contains " (completed.filter(is_ordered).count()) " of the " (all)
                " completed operations. The last row shows why it cannot be extended."
            }
            div.scroll { table {
                thead { tr {
                    th.number { "Step" } th { "Operation" } th { "Resulting state" }
                    th { "Alternatives for the next step" }
                } }
                tbody {
                    @for (number, step) in order.iter().enumerate() {
                        tr data-op=[step.operation.map(|id| id.0)] {
                            td.number { (number) }
                            td { @if let Some(id) = step.operation { (renderer.render_operation(id)) } @else { "start" } }
                            td { code { (step.state) } }
                            td { (renderer.render_alternatives(step, all)) }
                        }
                    }
                }
            } }
        }
        @if !values.is_empty() {
            p.note {
                (label) ": " (joined(values.iter().map(|value| html! { code { (value) } }), &", "))
                ". They come from the whole history under the model " code { (explanation.model) }
                ", so they may depend on operations that are not drawn here."
            }
        }
    }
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

    fn render_operation(&self, id: OpId) -> Html {
        html! {
            @if let Some(line) = self.counterexample.minimal.iter().find(|line| line.id == id) {
                code { (truncate_with_ellipsis(&line.label, MAX_LABEL_CHARS)) } " " small { (client_name(line)) }
            }
        }
    }

    /// Renders the operations that could have been linearized after `step` instead of the chosen
    /// one, each with the reason why it leads to no valid order.
    fn render_alternatives(&self, step: &Step, all: usize) -> Html {
        if step.others.is_empty() {
            return html! { "none: all other operations began later" };
        }
        html! {
            ul {
                @for Alternative { operation, reaches } in &step.others {
                    li class=(if reaches.is_some() { "possible" } else { "refused" }) data-op=(operation.0) {
                        (self.render_operation(*operation))
                        @if let Some(reaches) = reaches {
                            ", but then at most " (reaches) " of " (all) " operations can be ordered"
                        } @else {
                            ", but the state is " code { (step.state) }
                        }
                    }
                }
            }
        }
    }
}
