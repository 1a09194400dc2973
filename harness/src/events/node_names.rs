//! Node names for clusters that do not use n1, n2 and so on.
//!
//! A run always numbers nodes from n1. The history and the progress messages use the cluster's own
//! names.
//!
//! A fault's `asked` and `done` are parsed again, and a name could be mistaken for a keyword there.
//! If a [`System`](crate::system::System) names its nodes, these fields therefore keep the numbers,
//! and `done` ends in a *legend*, which is a comment in the schedule language: `kill n2 # n1=etcd-a
//! n2=etcd-b n3=proxy auxiliary=n3`. Each fault can then be interpreted without the plan. Names that
//! only a [`Cluster`](crate::system::Cluster) gives, such as Maelstrom's, replace the numbers.

use std::collections::BTreeSet;
use std::sync::Arc;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::Process;
use rashomon_nemesis::Node;

use super::final_readers::{FINAL_READERS, name_final_readers};
use crate::notes::observation::Observation;
use crate::operation::entry::Entry;

const LEGEND_SEPARATOR: &str = " # ";
const AUXILIARY: &str = "auxiliary";

/// The cluster's own names for n1, n2 and so on. Empty if it uses the default names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeNames {
    names: Arc<[String]>,
    /// The nodes that are spared and serve no clients. They do not count towards a majority.
    auxiliary: BTreeSet<Node>,
    has_legend: bool,
}

impl NodeNames {
    pub(crate) fn new(names: Vec<String>) -> Self {
        NodeNames { names: names.into(), ..NodeNames::default() }
    }

    /// Creates names that are recorded in a legend.
    pub(crate) fn with_legend(names: Vec<String>, auxiliary: BTreeSet<Node>) -> Self {
        let has_legend = !names.is_empty() || !auxiliary.is_empty();
        NodeNames { names: names.into(), auxiliary, has_legend }
    }

    /// Splits the `done` of a fault into the fault itself and the names in its legend.
    pub(crate) fn split_legend(done: &str) -> (&str, Self) {
        let split = || {
            let (fault, legend) = done.split_once(LEGEND_SEPARATOR)?;
            let (mut names, mut auxiliary) = (Vec::new(), BTreeSet::new());
            for entry in legend.split(' ') {
                match entry.split_once('=')? {
                    (AUXILIARY, node) => _ = auxiliary.insert(node.parse().ok()?),
                    (node, name) if node == format!("n{}", names.len() + 1) => {
                        names.push(name.to_owned());
                    }
                    _ => return None,
                }
            }
            Some((fault, NodeNames::with_legend(names, auxiliary)))
        };
        split().unwrap_or_else(|| (done, NodeNames::default()))
    }

    fn legend(&self) -> String {
        let names = (1..).map(Node).zip(&*self.names).map(|(node, name)| format!("{node}={name}"));
        let auxiliary = self.auxiliary.iter().map(|node| format!("{AUXILIARY}={node}"));
        Vec::from_iter(names.chain(auxiliary)).join(" ")
    }

    /// Returns the names of the nodes at which `history` has final reads.
    pub(crate) fn of_final_readers(history: &History) -> Self {
        NodeNames::of_operations(history.operations().map(|it| (it.process(), it.node())))
    }

    /// Returns the names of the final readers' nodes among operations, each given as its process
    /// and its node.
    fn of_operations<'a>(operations: impl Iterator<Item = (u64, Option<&'a str>)>) -> Self {
        let mut names = Vec::new();
        for (process, node) in operations {
            let index = process.checked_sub(FINAL_READERS);
            if let (Some(Ok(index)), Some(name)) = (index.map(u16::try_from), node) {
                let index = usize::from(index);
                names.extend((names.len()..=index).map(|index| format!("n{}", index + 1)));
                name.clone_into(&mut names[index]);
            }
        }
        NodeNames::new(names)
    }

    /// Like [`of_operations`](Self::of_operations), but leaves out a name such as `n2`, which a
    /// final reader records if it was redirected to another numbered node.
    pub fn of_named_operations<'a>(
        operations: impl Iterator<Item = (u64, Option<&'a str>)>,
    ) -> Self {
        let is_name = |node: &&str| node.parse::<Node>().is_err();
        NodeNames::of_operations(operations.map(|(process, node)| (process, node.filter(is_name))))
    }

    /// Returns the names of n1, n2 and so on.
    pub fn all(&self) -> &[String] {
        &self.names
    }

    pub(crate) fn name_of(&self, node: Node) -> String {
        let name = usize::from(node.0).checked_sub(1).and_then(|index| self.names.get(index));
        name.cloned().unwrap_or_else(|| node.to_string())
    }

    pub(crate) fn names_of(&self, nodes: &BTreeSet<Node>) -> Vec<String> {
        nodes.iter().map(|node| self.name_of(*node)).collect()
    }

    /// Returns whether `node` counts towards a majority.
    pub(crate) fn is_counted(&self, node: Node) -> bool {
        !self.auxiliary.contains(&node)
    }

    /// Like [`is_counted`](Self::is_counted), for the node called `name`.
    pub(crate) fn is_name_counted(&self, name: &str) -> bool {
        self.auxiliary.iter().all(|node| self.name_of(*node) != name)
    }

    /// Like [`name_final_readers`](super::final_readers::name_final_readers), with these names.
    pub fn name_final_readers(&self, sentence: &str) -> String {
        name_final_readers(sentence, &self.names)
    }

    /// Renames the nodes in a description of a fault. Quoted text, which may come from a node, is
    /// kept, and so are paths and names such as `db-n1`.
    pub(crate) fn rename_in_text(&self, text: &str) -> String {
        if self.names.is_empty() {
            return text.to_owned();
        }
        let is_separator = |it: char| !it.is_alphanumeric() && !"-_./".contains(it);
        let (mut renamed, mut quote) = (String::with_capacity(text.len()), None);
        for piece in text.split_inclusive(is_separator) {
            let word = piece.trim_end_matches(is_separator).trim_end_matches(['.', '-']);
            let is_name = word.parse::<Node>().is_err() && self.names.iter().any(|it| it == word);
            renamed += &match is_name || word.contains('/') || quote.is_some() {
                true => piece.to_owned(),
                false => replace_words(piece, |it| it.parse().ok().map(|node| self.name_of(node))),
            };
            match (quote, piece.chars().next_back()) {
                (None, mark @ Some('"' | '`')) => quote = mark,
                (open, mark) if open == mark => quote = None,
                _ => {}
            }
        }
        renamed
    }

    /// Renames the nodes in the first line of a message from the cluster; the other lines quote
    /// logs. A cluster that gives the names itself also uses them in its messages.
    pub(crate) fn rename_in_message(&self, message: &str) -> String {
        let end = if self.has_legend { message.find('\n').unwrap_or(message.len()) } else { 0 };
        self.rename_in_text(&message[..end]) + &message[end..]
    }

    /// Renames the nodes in the history entry of a fault or a leader. Other entries are returned
    /// unchanged.
    pub(crate) fn rename_in_entry(&self, mut entry: Entry) -> Entry {
        let (Process::Named(process), Value::Map(fields)) = (&entry.process, &entry.value) else {
            return entry;
        };
        let is_fault = &**process == "nemesis";
        // The name of a function may look like that of a node.
        let has_stack = matches!(Observation::of_event(&entry.value), Some(Observation::Stack(_)));
        let rename = |field: &str, text: &str| match field {
            _ if !self.has_legend => is_fault.then(|| self.rename_in_text(text)),
            // A fault that found no target has only its kind as its text.
            "done" if is_fault && text != &*entry.f => {
                Some(format!("{text}{LEGEND_SEPARATOR}{}", self.legend()))
            }
            "sentence" if is_fault => Some(self.rename_in_text(text)),
            "observed" if is_fault && !has_stack => Some(self.rename_in_text(text)),
            "node" if &*entry.f == "leader" => Some(self.rename_in_text(text)),
            _ => None,
        };
        let renamed = |(field, value): &(Value, Value)| {
            let text = field.as_text().zip(value.as_text()).and_then(|it| rename(it.0, it.1));
            (field.clone(), text.map_or_else(|| value.clone(), Value::text))
        };
        if self.has_legend || is_fault && !self.names.is_empty() {
            entry.value = Value::map(fields.iter().map(renamed));
        }
        entry
    }
}

/// Replaces each alphanumeric word in `text` for which `replacement` returns `Some`.
pub(crate) fn replace_words(text: &str, replacement: impl Fn(&str) -> Option<String>) -> String {
    let is_separator = |it: char| !it.is_alphanumeric();
    let mut replaced = String::with_capacity(text.len());
    for piece in text.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        replaced += replacement(word).as_deref().unwrap_or(word);
        replaced += &piece[word.len()..];
    }
    replaced
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;
    use crate::events::final_readers::FINAL_READERS;

    #[test]
    fn swapped_node_names_are_replaced_only_once() {
        let names = NodeNames::new(["n2", "n1", "n0"].map(str::to_owned).into());
        assert_eq!(names.rename_in_text("cut n1, n3 | n2; n10 in3"), "cut n2, n0 | n1; n10 in3");
        let sentence = format!("process 3 and process {} read n3", FINAL_READERS + 2);
        let named = "process 3 and the final reader of n0 read n3";
        assert_eq!(names.name_final_readers(&sentence), named);
        let synthetic =
            format!("process {} wrote 67 (event 1), and process 2 read 3 (line 9)", u64::MAX);
        let named = "an earlier process wrote 67, and process 2 read 3 (line 9)";
        assert_eq!(names.name_final_readers(&synthetic), named);
    }

    #[test]
    fn only_numbers_outside_quotes_and_names_are_replaced() {
        let names = ["db-n2", "n1.b", "n3"].map(str::to_owned).into();
        let names = NodeNames::with_legend(names, BTreeSet::new());
        for (text, expected) in [
            ("n1, n2->n3 and n4 ended n1.", "db-n2, n1.b->n3 and n4 ended db-n2."),
            ("n1 logs \"n2 `\" or `n2` at n2", "db-n2 logs \"n2 `\" or `n2` at n1.b"),
            ("n1: see nodes/n1/log\n  n1 stops", "db-n2: see nodes/n1/log\n  n1 stops"),
        ] {
            assert_eq!(names.rename_in_message(text), expected);
            assert_eq!(names.rename_in_message(expected), expected);
        }
    }

    #[test]
    fn a_legend_is_read_back_and_other_comments_are_kept() {
        for names in [vec![], ["leader", "auxiliary", "a.b"].map(str::to_owned).into()] {
            let names = NodeNames::with_legend(names, [Node(2), Node(3)].into());
            let done = format!("kill n1 # {}", names.legend());
            assert_eq!(NodeNames::split_legend(&done), ("kill n1", names));
        }
        for done in ["kill n1", "a # b", "a # n2=b", "a # auxiliary=b", "a # "] {
            assert_eq!(NodeNames::split_legend(done), (done, NodeNames::default()));
        }
    }
}
