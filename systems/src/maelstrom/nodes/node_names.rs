//! Maps between Rashomon's node numbers and the node names in Maelstrom messages.

use rashomon_nemesis::Node;

use crate::maelstrom::network::is_client;

const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// The names that the nodes have in Maelstrom messages.
#[derive(Clone, Debug)]
pub(crate) struct NodeNames {
    /// The node names, in the order in which the `init` message lists them in `node_ids`.
    ids: Vec<String>,
    /// The index in `ids` of the node that Rashomon calls n1.
    first: usize,
}

impl NodeNames {
    /// Returns Maelstrom's default names for a cluster of `nodes` nodes. Maelstrom counts from n0
    /// and Rashomon from n1, so Maelstrom's n0 is Rashomon's last node and all other names match.
    pub(crate) fn numbered(nodes: u16) -> Self {
        NodeNames { ids: (0..nodes).map(|number| format!("n{number}")).collect(), first: 1 }
    }

    /// Parses node names separated by `+`. The first name belongs to the node that Rashomon calls
    /// n1.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let ids: Vec<String> = text.split('+').map(str::to_owned).collect();
        for (index, id) in ids.iter().enumerate() {
            // Restrict the characters, because the name is also used for the node's directory.
            let is_plain = id.starts_with(|it: char| it.is_ascii_alphanumeric())
                && id.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
            let problem = if !is_plain {
                "may contain only letters and digits, and also `-`, `_` or `.` after the first character"
            } else if is_client(id) || SERVICES.contains(&id.as_str()) {
                "is reserved for a client or a service; choose another name"
            } else if ids[..index].contains(id) {
                "is given twice"
            } else {
                continue;
            };
            return Err(format!("the node name {id:?} {problem}"));
        }
        Ok(NodeNames { ids, first: 0 })
    }

    pub(crate) fn ids(&self) -> &[String] {
        &self.ids
    }

    pub(crate) fn of(&self, node: Node) -> &str {
        &self.ids[(usize::from(node.0) - 1 + self.first) % self.ids.len()]
    }

    pub(crate) fn node(&self, name: &str) -> Option<Node> {
        let index = self.ids.iter().position(|id| id == name)?;
        let number = (index + self.ids.len() - self.first) % self.ids.len() + 1;
        u16::try_from(number).ok().map(Node)
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn node_names_round_trip_to_node_numbers() {
        let given = NodeNames::parse("a+b+n1").unwrap();
        for (names, expected) in [(NodeNames::numbered(3), "n1 n2 n0"), (given, "a b n1")] {
            assert_eq!(
                Node::first(3).map(|it| names.of(it)).collect::<Vec<_>>().join(" "),
                expected
            );
            assert!(Node::first(3).all(|it| names.node(names.of(it)) == Some(it)));
            assert_eq!(["n3", "lin-kv", "c1"].map(|it| names.node(it)), [None; 3]);
        }
    }
}
