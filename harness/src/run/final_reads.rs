//! The final reads: every key at every node, when every fault is undone and all clients are done.
//!
//! They are operations like all others, after an event that says what they are, so that the history
//! alone tells whether the nodes agree in the end. Nodes of a store that is linearizable do at once;
//! those of any other are asked again about the keys on which they differ, until they agree or time
//! is up. The last answers count.

use std::hash::BuildHasher;

use rashomon_checker::history::Value;
use rustc_hash::FxBuildHasher;

use crate::operation::Operation;
use crate::system::Unsettled;

/// What is still to be read, and what was answered in this round.
#[derive(Debug)]
pub(super) struct FinalReads {
    open: Vec<Operation>,
    /// Of each of them, the answers of the nodes.
    answers: Vec<Vec<Value>>,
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
    pub(super) fn answered(&mut self, place: usize, value: Value) {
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
        let same = self.answers[place].last().filter(|last| **last == value).cloned();
        self.answers[place].push(same.unwrap_or(value));
    }

    /// Ends a round: forgets what all nodes agree on, and says what they do not agree on, if that is
    /// to be read again.
    pub(super) fn disagreement(&mut self) -> Option<Unsettled> {
        let answers = std::mem::take(&mut self.answers);
        if !self.patient {
            self.open.clear();
            return None;
        }
        let differ = |answers: &[Value]| answers.windows(2).any(|pair| pair[0] != pair[1]);
        let (open, answers): (Vec<Operation>, Vec<Vec<Value>>) = std::mem::take(&mut self.open)
            .into_iter()
            .zip(answers)
            .filter(|(_, answers)| differ(answers))
            .unzip();
        let state = FxBuildHasher.hash_one((&open, &answers));
        self.answers = vec![Vec::new(); open.len()];
        self.open = open;
        let (first, answers) = (self.open.first()?, answers.first()?);
        let told: Vec<String> = answers.iter().map(ToString::to_string).collect();
        let on = first.key.as_ref().map_or(String::new(), |key| format!(" on {}", key.name()));
        Some(Unsettled { why: format!("the nodes do not agree{on}: {}", told.join(", ")), state })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reads() -> Vec<Operation> {
        ["x", "y"].map(|key| Operation::read("read", key.into())).into()
    }

    #[test]
    fn what_nodes_differ_on_is_read_again() {
        let mut finals = FinalReads::new(reads(), false);
        let pair = |one, other| Value::list([Value::Int(one), Value::Int(other)]);
        finals.answered(0, Value::Int(1));
        finals.answered(0, Value::Int(2));
        finals.answered(1, pair(1, 2));
        finals.answered(1, pair(2, 1));
        let why = finals.disagreement().expect("they differ").why;
        assert_eq!(why, "the nodes do not agree on x: 1, 2");
        assert_eq!((finals.get(0), finals.get(1)), (Some(&reads()[0]), None));
        finals.answered(0, Value::Int(2));
        finals.answered(0, Value::Int(2));
        assert_eq!((finals.disagreement(), finals.get(0)), (None, None));
    }

    #[test]
    fn a_linearizable_store_is_asked_once() {
        let mut finals = FinalReads::new(reads(), true);
        finals.answered(0, Value::Int(1));
        finals.answered(0, Value::Int(2));
        assert_eq!(finals.disagreement(), None);
    }
}
