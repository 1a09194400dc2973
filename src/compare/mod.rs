//! The files of a comparison, and its simulated runs.
//!
//! A comparison is a campaign with one cell for each store. A line of its log stands for all runs of a
//! store with one seed, and names a file with their measurements.
//!
//! | module | contents |
//! |---|---|
//! | `setup` | the settings that the first start has fixed, and the stores so far |
//! | `measurements` | the file of one store and seed |
//! | `simulated` | simulates the runs of one store and seed |
//! | `logged` | computes a comparison from the logs of its shards |
//! | `unlogged` | rebuilds a comparison that has no log |
//! | `saved` | either of those |

pub(crate) mod logged;
pub(crate) mod measurements;
pub(crate) mod saved;
pub(crate) mod setup;
pub(crate) mod simulated;
mod unlogged;

/// The results in a comparison's directory.
pub(crate) const DATA_FILE: &str = "comparison.json";
