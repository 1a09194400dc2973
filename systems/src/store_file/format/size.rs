//! The cluster sizes that a store file allows.

use crate::store_file::format::validation::Mistake;
use std::ops::RangeInclusive;

use super::file::File;
use super::ports::Ports;
use super::roles::NODES_MAX;
use super::template::{NodeScope, Template};

/// The size of a cluster whose file states none.
const USUAL_NODES: u16 = 3;
/// The largest size of such a cluster.
const UNSTATED_NODES_MAX: u16 = 7;

impl File {
    /// Returns the sizes with which the store can run, and the usual one.
    pub(crate) fn sizes(&self) -> (RangeInclusive<u16>, u16) {
        let described = self.topology.running().count().max(self.nodes.len()) as u16;
        match (self.count.unwrap_or(described), &self.port) {
            _ if self.command_setup.is_embedded => (1..=1, 1),
            (0, Ports::Listed(ports)) => (1..=ports.len() as u16, ports.len() as u16),
            (0, _) => (1..=self.port_count().min(UNSTATED_NODES_MAX), USUAL_NODES),
            (fixed, _) => (fixed..=fixed, fixed),
        }
    }

    /// Returns the number of nodes for which `port` has a value.
    fn port_count(&self) -> u16 {
        self.port.of_each().map_or(NODES_MAX, |ports| ports.len().min(NODES_MAX)) as u16
    }

    /// Returns whether the nodes learn the size of their cluster. Otherwise their commands may name each
    /// of the usual nodes, so that further ones would not join.
    pub(crate) fn follows_size(&self) -> bool {
        let steps = self.setup.iter().flat_map(|step| {
            let target = step.request.as_ref().map(|request| &request.target);
            [&step.run, &step.body, &step.sql].into_iter().flatten().chain(target)
        });
        let commands = self.start.iter().chain(&self.init).chain(self.command.iter().flatten());
        let follows = |template: &Template<NodeScope>| {
            ["count", "nodes", "peers"].iter().any(|name| template.uses_placeholder(name))
        };
        commands.chain(self.env.values()).chain(steps).any(follows)
    }

    /// Checks the top-level `count`.
    pub(super) fn check_count(&self) -> Result<(), Mistake> {
        let Some(count) = self.count else { return Ok(()) };
        if !self.roles.is_empty() || self.compose.is_some() || !self.nodes.is_empty() {
            return Err(Mistake::that(
                "count",
                "cannot be used with `roles`, `compose` or `nodes`, which give the number of \
                 nodes: remove it",
            ));
        }
        let most = self.port_count();
        if !(1..=most).contains(&count) {
            let rule = format!("must be from 1 to {most}, and `port` must serve each node");
            return Err(Mistake::that("count", &rule));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(lines: &str) -> Result<File, String> {
        File::parse(&format!("client = 'x'\n{lines}"), &[]).map_err(|error| format!("{error:?}"))
    }

    #[test]
    fn a_store_has_other_sizes_only_if_its_nodes_learn_them() {
        for (lines, sizes, follows) in [
            ("start = 'x n1 n2 n3'", (1..=7, 3), false),
            ("start = 'x {peers}'", (1..=7, 3), true),
            ("start = 'x'\nenv.SIZE = '{count}'", (1..=7, 3), true),
            ("start = 'x'\nsetup = [{ run = 'join {nodes}' }]", (1..=7, 3), true),
            ("start = 'x {peers}'\ncount = 4", (4..=4, 4), true),
        ] {
            let file = parse(lines).unwrap();
            assert_eq!((file.sizes(), file.follows_size()), (sizes, follows), "{lines}");
        }
    }

    #[test]
    fn a_count_that_the_nodes_cannot_have_is_refused() {
        for lines in [
            "start = 'x'\ncount = 0",
            "start = 'x'\ncount = 3\nport = [9001, 9002]",
            "nodes = ['127.0.0.1:1']\ncount = 1",
        ] {
            assert!(parse(lines).unwrap_err().contains("`count`"), "{lines}");
        }
    }
}
