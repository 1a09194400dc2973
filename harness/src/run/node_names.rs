//! Node names for clusters that do not use n1, n2 and so on.
//!
//! Plans and schedules always number nodes from n1. The history and the progress messages use the
//! cluster's own names.

use std::sync::Arc;

use rashomon_checker::history::{History, Process, Value};
use rashomon_nemesis::Node;

use super::entry::Entry;
use super::{FINAL_READERS, name_final_readers_with};

/// The cluster's own names for n1, n2 and so on. Empty if it uses the default names.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeNames(Arc<[String]>);

impl NodeNames {
    pub(crate) fn new(names: Vec<String>) -> Self {
        NodeNames(names.into())
    }

    /// Returns the names of the nodes at which `history` has final reads.
    pub(crate) fn of_final_readers(history: &History) -> Self {
        let mut names = Vec::new();
        for read in history.operations() {
            let index = read.process().checked_sub(FINAL_READERS);
            if let (Some(Ok(index)), Some(name)) = (index.map(u16::try_from), read.node()) {
                let index = usize::from(index);
                names.extend((names.len()..=index).map(|index| format!("n{}", index + 1)));
                name.clone_into(&mut names[index]);
            }
        }
        NodeNames::new(names)
    }

    pub(crate) fn name_of(&self, node: Node) -> String {
        let name = usize::from(node.0).checked_sub(1).and_then(|index| self.0.get(index));
        name.cloned().unwrap_or_else(|| node.to_string())
    }

    /// Like [`name_final_readers`](super::name_final_readers), with these names.
    pub(crate) fn name_final_readers(&self, sentence: &str) -> String {
        name_final_readers_with(sentence, &self.0)
    }

    /// Renames the nodes in a description of a fault.
    pub(crate) fn rename_in_text(&self, text: &str) -> String {
        if self.0.is_empty() {
            return text.to_owned();
        }
        replace_words(text, |word| word.parse().ok().map(|node| self.name_of(node)))
    }

    /// Renames the nodes in a fault's history entry. Other entries are returned unchanged.
    pub(crate) fn rename_in_entry(&self, mut entry: Entry) -> Entry {
        if let (Process::Named(process), Value::Map(fields)) = (&entry.process, &entry.value)
            && &**process == "nemesis"
            && !self.0.is_empty()
        {
            let renamed = |value: &Value| {
                value
                    .as_text()
                    .map_or_else(|| value.clone(), |text| Value::text(self.rename_in_text(text)))
            };
            entry.value =
                Value::map(fields.iter().map(|(name, value)| (name.clone(), renamed(value))));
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
    use super::*;

    #[test]
    fn swapped_node_names_are_replaced_only_once() {
        let names = NodeNames::new(["n2", "n1", "n0"].map(str::to_owned).into());
        assert_eq!(names.rename_in_text("cut n1, n3 | n2; n10 in3"), "cut n2, n0 | n1; n10 in3");
        let sentence = format!("process 3 and process {} read n3", FINAL_READERS + 2);
        let named = "process 3 and the final reader at n0 read n3";
        assert_eq!(names.name_final_readers(&sentence), named);
    }
}
