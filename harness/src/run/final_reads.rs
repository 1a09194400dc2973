//! The final reads: every key at every node, when every fault is undone and all clients are done.
//!
//! They are operations like all others, after an event that says what they are, so that the history
//! alone tells whether the nodes agree in the end. Nodes of a store that is linearizable do at once;
//! those of any other are asked again about the keys on which they differ, until they agree or time
//! is up. The last answers count.

use std::hash::BuildHasher;

use rashomon_checker::history::Value;
use rashomon_checker::text::difference;
use rashomon_nemesis::Node;
use rustc_hash::FxBuildHasher;

use super::NodeNames;
use crate::operation::{Operation, steps};
use crate::system::Unsettled;

/// The most characters of a value that a message shows.
const SHOWN_MAX: usize = 80;

/// What is still to be read, and what was answered in this round.
#[derive(Debug)]
pub(super) struct FinalReads {
    open: Vec<Operation>,
    /// Of each of them, the answers of the nodes.
    answers: Vec<Vec<(Node, Value)>>,
    /// Whether what differs is to be read again.
    patient: bool,
}

impl FinalReads {
    /// Reads of a system that is linearizable, or need not be.
    pub(super) fn new(reads: Vec<Operation>, linearizable: bool) -> Self {
        let answers = vec![Vec::new(); reads.len()];
        FinalReads { open: reads, answers, patient: !linearizable }
    }

    /// The read at a place, if there are so many in this round.
    pub(super) fn get(&self, place: usize) -> Option<&Operation> {
        self.open.get(place)
    }

    /// A node's answer to the read at a place.
    pub(super) fn answered(&mut self, place: usize, node: Node, value: Value) {
        if !self.patient {
            return;
        }
        // Values side by side and elements of sets have no order.
        let value = match (&*self.open[place].f, value.as_list()) {
            ("read", Some(items)) => {
                let mut items = items.to_vec();
                items.sort();
                Value::list(items)
            }
            _ => value,
        };
        // Equal lists share their memory: a long run has many keys.
        let same =
            self.answers[place].last().map(|it| &it.1).filter(|last| **last == value).cloned();
        self.answers[place].push((node, same.unwrap_or(value)));
    }

    /// Ends a round: forgets what all nodes agree on, and says what they do not agree on, if that is
    /// to be read again.
    pub(super) fn disagreement(&mut self, names: &NodeNames) -> Option<Unsettled> {
        let answers = std::mem::take(&mut self.answers);
        if !self.patient {
            self.open.clear();
            return None;
        }
        let differ =
            |answers: &[(Node, Value)]| answers.windows(2).any(|pair| pair[0].1 != pair[1].1);
        let (open, answers): (Vec<Operation>, Vec<Vec<(Node, Value)>>) =
            std::mem::take(&mut self.open)
                .into_iter()
                .zip(answers)
                .filter(|(_, answers)| differ(answers))
                .unzip();
        let state = FxBuildHasher.hash_one((&open, &answers));
        self.answers = vec![Vec::new(); open.len()];
        self.open = open;
        let (first, answers) = (self.open.first()?, answers.first()?);
        let (key, answers) = differing(first, answers);
        let base = answers[0].1.to_string();
        let told = answers.iter().enumerate().map(|(place, (node, value))| {
            let value = value.to_string();
            let shown = match difference(&base, &value) {
                None if place > 0 && value == base => "the same".to_owned(),
                None if value.len() > SHOWN_MAX => {
                    format!("{}…", value.chars().take(SHOWN_MAX).collect::<String>())
                }
                shown => shown.unwrap_or(value),
            };
            format!("{} has {shown}", names.of(*node))
        });
        let told: Vec<String> = told.collect();
        let on = key.map_or(String::new(), |key| format!(" on {}", key.name()));
        Some(Unsettled { why: format!("the nodes do not agree{on}: {}", told.join("; ")), state })
    }
}

/// Returns the key that `answers` differ on, and their values of it. A transaction reads several.
fn differing(read: &Operation, answers: &[(Node, Value)]) -> (Option<Value>, Vec<(Node, Value)>) {
    for (place, step) in read.steps().into_iter().enumerate() {
        let value = |(node, answer): &(Node, Value)| {
            (*node, steps(answer).nth(place).map(|it| it.value).unwrap_or_default())
        };
        let values: Vec<(Node, Value)> = answers.iter().map(value).collect();
        if values.iter().any(|it| it.1 != values[0].1) {
            return (Some(step.key), values);
        }
    }
    (read.key.clone(), answers.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::Reads;

    fn reads() -> Vec<Operation> {
        ["x", "y"].map(|key| Operation::read("read", key.into())).into()
    }

    #[test]
    fn what_nodes_differ_on_is_read_again() {
        let mut finals = FinalReads::new(reads(), false);
        let pair = |one, other| Value::list([Value::Int(one), Value::Int(other)]);
        finals.answered(0, Node(1), Value::Int(1));
        finals.answered(0, Node(2), Value::Int(2));
        finals.answered(1, Node(1), pair(1, 2));
        finals.answered(1, Node(2), pair(2, 1));
        let why = finals.disagreement(&NodeNames::default()).expect("they differ").why;
        assert_eq!(why, "the nodes do not agree on x: n1 has 1; n2 has 2");
        assert_eq!((finals.get(0), finals.get(1)), (Some(&reads()[0]), None));
        finals.answered(0, Node(1), Value::Int(2));
        finals.answered(0, Node(2), Value::Int(2));
        assert_eq!((finals.disagreement(&NodeNames::default()), finals.get(0)), (None, None));
    }

    #[test]
    fn of_long_lists_only_the_differences_are_shown() {
        let mut finals = FinalReads::new(Reads::Transaction.of(&["x".into(), "y".into()]), false);
        let list = |skipped: i64| Value::list((0..60).filter(|it| *it != skipped).map(Value::Int));
        for (node, skipped) in [(1, 30), (2, 30), (3, 31)] {
            let step = |key: &str, value| Value::list(["r".into(), key.into(), value]);
            finals.answered(
                0,
                Node(node),
                Value::list([step("x", list(0)), step("y", list(skipped))]),
            );
        }
        let why = finals.disagreement(&NodeNames::default()).expect("they differ").why;
        assert!(why.starts_with("the nodes do not agree on y: n1 has [0 1 2 "), "{why}");
        assert!(why.ends_with("…; n2 has the same; n3 has the same with 30, without 31"), "{why}");
    }

    #[test]
    fn a_linearizable_store_is_asked_once() {
        let mut finals = FinalReads::new(reads(), true);
        finals.answered(0, Node(1), Value::Int(1));
        finals.answered(0, Node(2), Value::Int(2));
        assert_eq!(finals.disagreement(&NodeNames::default()), None);
    }
}
