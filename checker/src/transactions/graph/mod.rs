//! The dependency graph of transactions, and the algorithms on it.

pub(crate) mod dependency_graph;
pub(crate) mod graph_algorithms;
pub(crate) mod jagged_array;
pub(crate) mod reachability;
pub(crate) mod saturation;
