//! The final reads: every key is read at every node after all faults are healed and all clients are
//! idle.
//!
//! They are ordinary operations that follow a marker event, so the history alone shows whether the
//! nodes converged. For a linearizable store, each key is read once per node. For other stores,
//! keys on which the nodes disagree are reread until they agree or time runs out, and the last
//! results count.

use std::hash::BuildHasher;

use rashomon_checker::history::Value;
use rashomon_checker::internal::common::text::difference;
use rashomon_nemesis::Node;
use rustc_hash::FxBuildHasher;

use crate::events::node_names::NodeNames;
use crate::operation::Operation;
use crate::operation::transaction::steps;
use crate::results::obstacle::Obstacle;
use crate::system::Unsettled;
use crate::workload::custom::LIST;

/// Maximum number of characters of a value shown in a message.
const MAX_VALUE_CHARS: usize = 80;

/// The reads of the current round, and their results.
#[derive(Debug)]
pub(super) struct FinalReads {
    /// The reads of the first round.
    all: Vec<Operation>,
    pending: Vec<Operation>,
    /// The nodes' results for each read in `pending`.
    answers: Vec<Vec<(Node, Value)>>,
    /// Whether keys on which the nodes disagree are read again.
    rereads: bool,
    /// The sum of the hashes of all results since every key was last due.
    digest: u64,
}

impl FinalReads {
    /// Creates the first round of final reads. If `linearizable`, there are no further rounds.
    pub(super) fn new(reads: Vec<Operation>, linearizable: bool) -> Self {
        let answers = vec![Vec::new(); reads.len()];
        FinalReads {
            all: reads.clone(),
            pending: reads,
            answers,
            rereads: !linearizable,
            digest: 0,
        }
    }

    /// Returns whether there are reads, and they can be made again. Draining a queue cannot.
    pub(super) fn can_repeat(&self) -> bool {
        !self.all.is_empty() && self.all.iter().all(Operation::is_read)
    }

    /// Begins another round with all reads.
    pub(super) fn repeat(&mut self) {
        self.pending.clone_from(&self.all);
        self.answers = vec![Vec::new(); self.all.len()];
        self.digest = 0;
    }

    /// Returns a number that stays the same as long as [repeated](Self::repeat) rounds have the same
    /// results.
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the read at `index` in this round, if there is one.
    pub(super) fn get(&self, index: usize) -> Option<&Operation> {
        self.pending.get(index)
    }

    /// Returns whether there are several reads, of which none can affect another. Draining a queue
    /// does.
    pub(super) fn can_overlap(&self) -> bool {
        self.pending.len() > 1 && self.pending.iter().all(Operation::is_read)
    }

    /// Records a node's result for the read at `index`.
    pub(super) fn record_result(&mut self, index: usize, node: Node, value: Value) {
        if !self.rereads {
            return;
        }
        // Sort lists before comparing them, because concurrent versions (siblings), set elements and
        // listed keys are unordered.
        let value = match (&*self.pending[index].f, value.as_list()) {
            ("read" | LIST, Some(items)) => {
                let mut items = items.to_vec();
                items.sort();
                Value::list(items)
            }
            _ => value,
        };
        self.digest = self.digest.wrapping_add(FxBuildHasher.hash_one((index, node, &value)));
        // Share memory between equal lists, because a long run has many keys.
        let same =
            self.answers[index].last().map(|it| &it.1).filter(|last| **last == value).cloned();
        self.answers[index].push((node, same.unwrap_or(value)));
    }

    /// Ends a round of final reads, and drops the reads on which all nodes agree. If another round
    /// is needed, returns a description of the first disagreement.
    pub(super) fn end_round(&mut self, names: &NodeNames) -> Option<Unsettled> {
        let answers = std::mem::take(&mut self.answers);
        if !self.rereads {
            self.pending.clear();
            return None;
        }
        let differ =
            |answers: &[(Node, Value)]| answers.windows(2).any(|pair| pair[0].1 != pair[1].1);
        let (pending, answers): (Vec<Operation>, Vec<Vec<(Node, Value)>>) =
            std::mem::take(&mut self.pending)
                .into_iter()
                .zip(answers)
                .filter(|(_, answers)| differ(answers))
                .unzip();
        let state = FxBuildHasher.hash_one((&pending, &answers));
        self.answers = vec![Vec::new(); pending.len()];
        self.pending = pending;
        let (first, answers) = (self.pending.first()?, answers.first()?);
        let (key, answers) = first_differing_key(first, answers);
        let base = answers[0].1.to_string();
        let per_node = answers.iter().enumerate().map(|(index, (node, value))| {
            let value = value.to_string();
            let shown = match difference(&base, &value) {
                None if index > 0 && value == base => {
                    format!("the same as {}", names.name_of(answers[0].0))
                }
                None if value.len() > MAX_VALUE_CHARS => {
                    format!("{}…", value.chars().take(MAX_VALUE_CHARS).collect::<String>())
                }
                shown => shown.unwrap_or(value),
            };
            format!("{} has {shown}", names.name_of(*node))
        });
        let per_node: Vec<String> = per_node.collect();
        let on = key.map_or(String::new(), |key| format!(" on {}", key.name()));
        Some(Unsettled {
            kind: Obstacle::Disagreement,
            why: format!("the nodes do not agree{on}: {}", per_node.join("; ")),
            state,
        })
    }
}

/// Returns the key on which `answers` differ and each node's value for it. For a transaction, this
/// is the first such key.
fn first_differing_key(
    read: &Operation,
    answers: &[(Node, Value)],
) -> (Option<Value>, Vec<(Node, Value)>) {
    for (index, step) in read.steps().into_iter().enumerate() {
        let value = |(node, answer): &(Node, Value)| {
            (*node, steps(answer).nth(index).map(|it| it.value).unwrap_or_default())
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
    use rashomon_nemesis::Node;

    use super::*;
    use crate::events::node_names::NodeNames;
    use crate::workload::Reads;

    fn reads() -> Vec<Operation> {
        ["x", "y"].map(|key| Operation::read("read", key.into())).into()
    }

    #[test]
    fn keys_with_disagreement_are_read_again() {
        let mut finals = FinalReads::new(reads(), false);
        let pair = |one, other| Value::list([Value::Int(one), Value::Int(other)]);
        finals.record_result(0, Node(1), Value::Int(1));
        finals.record_result(0, Node(2), Value::Int(2));
        finals.record_result(1, Node(1), pair(1, 2));
        finals.record_result(1, Node(2), pair(2, 1));
        let why = finals.end_round(&NodeNames::default()).expect("the nodes disagree").why;
        assert_eq!(why, "the nodes do not agree on x: n1 has 1; n2 has 2");
        assert_eq!((finals.get(0), finals.get(1)), (Some(&reads()[0]), None));
        finals.record_result(0, Node(1), Value::Int(2));
        finals.record_result(0, Node(2), Value::Int(2));
        assert_eq!((finals.end_round(&NodeNames::default()), finals.get(0)), (None, None));
    }

    #[test]
    fn long_lists_show_only_their_differences() {
        let mut finals = FinalReads::new(Reads::Transaction.of(&["x".into(), "y".into()]), false);
        let list = |skipped: i64| Value::list((0..60).filter(|it| *it != skipped).map(Value::Int));
        for (node, skipped) in [(1, 30), (2, 30), (3, 31)] {
            let step = |key: &str, value| Value::list(["r".into(), key.into(), value]);
            finals.record_result(
                0,
                Node(node),
                Value::list([step("x", list(0)), step("y", list(skipped))]),
            );
        }
        let why = finals.end_round(&NodeNames::default()).expect("the nodes disagree").why;
        assert!(why.starts_with("the nodes do not agree on y: n1 has [0 1 2 "), "{why}");
        assert!(
            why.ends_with("…; n2 has the same as n1; n3 has the same with 30, without 31"),
            "{why}"
        );
    }

    #[test]
    fn a_linearizable_store_is_read_once() {
        let mut finals = FinalReads::new(reads(), true);
        finals.record_result(0, Node(1), Value::Int(1));
        finals.record_result(0, Node(2), Value::Int(2));
        assert_eq!(finals.end_round(&NodeNames::default()), None);
    }
}
