//! Schedules for nodes that have their own names.
//!
//! Steps hold node numbers, which change when a store's nodes are reordered. A schedule therefore
//! keeps the names that its numbers stand for, and is printed with them:
//!
//! ```text
//! seed 0
//! nodes db, cache
//! at 1s kill db
//! ```

use std::collections::BTreeSet;

use super::Schedule;
use super::step::Step;
use crate::language::nodes::{Node, is_selector};
use crate::language::syntax::{Cursor, NODE_PREFIX, ParseError, SELECTOR_PREFIX};

#[doc(hidden)]
impl Schedule {
    /// Returns the names that n1, n2 and so on stand for, or nothing if the nodes have only numbers.
    pub fn node_names(&self) -> &[String] {
        &self.names
    }

    /// Returns the schedule for a cluster whose nodes have `names`. If it has names already, each
    /// step keeps its nodes, whatever their numbers are now.
    ///
    /// # Errors
    /// Returns the name of a step's node that the cluster lacks.
    pub fn for_nodes(&self, names: &[String]) -> Result<Self, String> {
        if self.random.is_some() {
            return Ok(self.clone());
        }
        if self.names.is_empty() || *self.names == *names {
            return Ok(Schedule { names: names.into(), ..self.clone() });
        }
        let mut missing = None;
        let renumbered = replace_targets(&self.numbered_text(), |word| {
            let name = name_of(word, &self.names)?;
            let found = (1..).map(Node).zip(names).find(|(_, other)| *other == name);
            if found.is_none() {
                missing.get_or_insert_with(|| name.clone());
            }
            found.map(|(node, _)| node.to_string())
        });
        if let Some(name) = missing {
            return Err(name);
        }
        let schedule: Schedule = renumbered.parse().expect("only node numbers have changed");
        Ok(Schedule { names: names.into(), ..schedule })
    }

    /// Returns `steps`, whose nodes are numbers, with `names` in their place.
    pub fn name_nodes(steps: &str, names: &[String]) -> String {
        if names.is_empty() {
            return steps.to_owned();
        }
        replace_targets(steps, |word| match name_of(word, names) {
            Some(name) if is_selector(name) => Some(format!("{NODE_PREFIX}{name}")),
            Some(name) => Some(name.clone()),
            None if is_selector(word) && names.iter().any(|name| name == word) => {
                Some(format!("{SELECTOR_PREFIX}{word}"))
            }
            None => None,
        })
    }

    /// Returns `step` for a message, with the names of its nodes.
    pub fn step_with_names(&self, step: &Step) -> String {
        Schedule::name_nodes(&step.to_string(), &self.names)
    }

    /// Returns the keywords, such as `majority`, that stand in place of nodes in the steps. Leaves
    /// out `victim` and `others` where they only refer to an earlier target.
    pub fn selectors(&self) -> BTreeSet<String> {
        let text = self.numbered_text();
        let refers_back = |index, word| index > 0 && ["victim", "others"].contains(&word);
        let words = targets(&text).into_iter().enumerate();
        let selectors =
            words.filter(|&(index, word)| is_selector(word) && !refers_back(index, word));
        selectors.map(|(_, word)| word.to_owned()).collect()
    }

    fn numbered_text(&self) -> String {
        format!("seed {}\n{}", self.seed, self.lines().join("\n"))
    }
}

/// Parses the list of a `nodes` line.
pub(super) fn parse_list(cursor: &mut Cursor<'_>) -> Result<Vec<String>, ParseError> {
    let mut names: Vec<String> = Vec::new();
    while names.is_empty() || cursor.consume_if(",") {
        let name = cursor.parse_token("a node's name that is not yet listed", |word| {
            let is_name = word.starts_with(|first: char| first.is_ascii_alphanumeric());
            (is_name && names.iter().all(|name| name != word)).then(|| word.to_owned())
        })?;
        names.push(name);
    }
    Ok(names)
}

/// Returns the name of the node whose number is `word`.
fn name_of<'a>(word: &str, names: &'a [String]) -> Option<&'a String> {
    names.get(usize::from(Node::from_word(word)?.0).checked_sub(1)?)
}

/// Returns the slices of the schedule `text` that are nodes or selectors. Only the parser can tell
/// them from a file or an action that is called `n1`.
fn targets(text: &str) -> Vec<&str> {
    let mut cursor = Cursor::new(text);
    Schedule::parse(&mut cursor).map_or(Vec::new(), |_| cursor.targets)
}

/// Replaces each node or selector in the schedule `text` for which `replacement` returns `Some`.
fn replace_targets(text: &str, mut replacement: impl FnMut(&str) -> Option<String>) -> String {
    let (mut replaced, mut copied) = (String::new(), 0);
    for word in targets(text) {
        let start = word.as_ptr().addr() - text.as_ptr().addr();
        replaced += &text[copied..start];
        replaced += replacement(word).as_deref().unwrap_or(word);
        copied = start + word.len();
    }
    replaced + &text[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_that_mean_a_node_are_named() {
        let steps = "when n1 calls fsync on n1 then kill n1; at 1s admin n1 on n1, n2, rest";
        let named = "when db calls fsync on n1 then kill db; at 1s admin n1 on db, n2, rest";
        assert_eq!(Schedule::name_nodes(steps, &["db".to_owned()]), named);
    }

    #[test]
    fn a_list_of_nodes_comes_once_before_the_steps() {
        for text in ["nodes", "nodes a,", "nodes a, a", "nodes a; nodes b", "at 1s heal; nodes a"] {
            assert!(text.parse::<Schedule>().is_err(), "{text}");
        }
    }
}
