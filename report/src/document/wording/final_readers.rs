//! Names the clients that perform the final reads after their nodes.

use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_harness::internal::events::node_names::NodeNames;

/// Rewrites `sentence` about `counterexample` so that it refers to final readers by their nodes.
pub(crate) fn named(counterexample: &Counterexample, sentence: &str) -> String {
    let operations = counterexample.shown().into_iter().map(|it| (it.process, it.node.as_deref()));
    NodeNames::of_named_operations(operations).name_final_readers(sentence)
}
