//! The results of a run, with the history that they are about.

use rashomon_checker::History;

use super::Results;

/// A checked run: its results and its history.
#[derive(Debug)]
pub struct Judged {
    /// The verdict and statistics.
    pub results: Results,
    /// The operations, for the report's timeline.
    pub history: History,
}
