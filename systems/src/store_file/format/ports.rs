//! The value of `port` in a store file.

use std::collections::BTreeSet;

use rashomon_harness::internal::client::Endpoint;
use rashomon_nemesis::Node;
use serde::Deserialize;
use toml::Value;

const NUMBER: &str = "{number}";
/// The number of nodes for which a pattern must give a port, because that is the default size.
const PATTERN_NODES_MIN: usize = 3;
/// The highest number that a node can have.
const NODE_MAX: u16 = 250;

/// The ports on which nodes serve clients.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) enum Ports {
    /// All nodes have this port, and each has its own `localhost`.
    Same(u16),
    /// The ports of n1, n2 and so on, which share `localhost`.
    Listed(Vec<u16>),
    /// The same, from a pattern, for as many nodes as it gives a port.
    Numbered(Vec<u16>),
}

impl Default for Ports {
    fn default() -> Self {
        Ports::Same(8080)
    }
}

impl Ports {
    /// Returns the port of each node, unless all have the same.
    pub(crate) fn of_each(&self) -> Option<&[u16]> {
        match self {
            Ports::Same(_) => None,
            Ports::Listed(ports) | Ports::Numbered(ports) => Some(ports),
        }
    }

    /// Returns the port of `node`, or 0 if it has none.
    pub(crate) fn of(&self, node: Node) -> u16 {
        match self {
            Ports::Same(port) => *port,
            Ports::Listed(ports) | Ports::Numbered(ports) => {
                ports.get(usize::from(node.0).wrapping_sub(1)).copied().unwrap_or(0)
            }
        }
    }

    /// Returns the port of n1.
    pub(crate) fn first(&self) -> u16 {
        self.of(Node(1))
    }
}

/// Returns the only node that serves clients on `port`, if `host` is a name of `localhost`, or is empty.
pub(crate) fn owner_on_localhost(host: &str, port: u16, endpoints: &[Endpoint]) -> Option<Node> {
    let is_localhost = ["", "localhost", "127.0.0.1", "0.0.0.0", "[::1]", "[::]"].contains(&host);
    let mut owners = endpoints.iter().filter(|endpoint| endpoint.address.port() == port);
    let owner = owners.next().filter(|_| is_localhost && endpoints.len() > 1)?;
    owners.next().is_none().then_some(owner.node)
}

impl TryFrom<Value> for Ports {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let port = |value: &Value| u16::try_from(value.as_integer()?).ok();
        let ports = match &value {
            Value::String(pattern) if pattern.contains(NUMBER) => {
                let fill = |number: u16| pattern.replace(NUMBER, &number.to_string()).parse().ok();
                let ports: Vec<u16> = (1..=NODE_MAX).map_while(fill).collect();
                (ports.len() >= PATTERN_NODES_MIN).then_some(Ports::Numbered(ports))
            }
            Value::String(text) => text.parse().ok().map(Ports::Same),
            Value::Array(values) => {
                let ports: Vec<u16> =
                    values.iter().filter_map(port).filter(|port| *port > 0).collect();
                let is_valid = !ports.is_empty()
                    && ports.iter().collect::<BTreeSet<_>>().len() == values.len();
                is_valid.then_some(Ports::Listed(ports))
            }
            _ => port(&value).map(Ports::Same),
        };
        ports.ok_or_else(|| {
            format!(
                "`port` is {value}: give a number up to 65535, or a different one for each node, as in \
                 \"900{NUMBER}\" or [9000, 9001, 9002]"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::client::Endpoint;
    use rashomon_nemesis::Node;

    use super::*;

    fn parse(text: &str) -> Result<Ports, String> {
        text.parse::<Value>()
            .unwrap()
            .try_into()
            .map_err(|error: toml::de::Error| error.to_string())
    }

    #[test]
    fn a_localhost_port_names_only_a_node_that_has_it_alone() {
        let endpoint =
            |(node, port)| Endpoint { node: Node(node), address: ([10, 0, 0, 1], port).into() };
        let endpoints = [(1, 80), (2, 81), (3, 81)].map(endpoint);
        for host in ["", "localhost", "127.0.0.1", "[::1]"] {
            assert_eq!(owner_on_localhost(host, 80, &endpoints), Some(Node(1)), "{host}");
        }
        for (host, port) in [("example.com", 80), ("localhost", 81), ("localhost", 82)] {
            assert_eq!(owner_on_localhost(host, port, &endpoints), None, "{host}:{port}");
        }
    }

    #[test]
    fn each_form_gives_the_ports_of_the_nodes() {
        for (text, expected, is_shared) in [
            ("80", [80; 4], false),
            ("'80'", [80; 4], false),
            ("'900{number}'", [9001, 9002, 9003, 9004], true),
            ("'{number}9999'", [19999, 29999, 39999, 49999], true),
            ("[7, 5, 6]", [7, 5, 6, 0], true),
        ] {
            let ports = parse(text).unwrap();
            assert_eq!([1, 2, 3, 4].map(|number| ports.of(Node(number))), expected, "{text}");
            assert_eq!(ports.of_each().is_some(), is_shared, "{text}");
        }
        for text in [
            "65536",
            "-1",
            "1.5",
            "''",
            "'9000{number}0'",
            "'{node}'",
            "[]",
            "[1, 1]",
            "[0]",
            "[1, 'a']",
        ] {
            assert!(parse(text).unwrap_err().contains("900{number}"), "{text}");
        }
    }
}
