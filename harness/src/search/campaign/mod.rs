//! Campaigns: many runs with one combined verdict.
//!
//! A campaign tests combinations of stores, workloads and faults with every seed in a range. Each
//! finished run is immediately appended to a [`Log`] as a [`Record`], so a killed campaign can
//! resume and several machines can share the work. [`Summary::of`] computes the result from the
//! plan and the records alone, regardless of which process wrote them or in which order.
//!
//! | module | purpose |
//! |---|---|
//! | `plan` | lists the runs and assigns them to shards |
//! | `log` | the files of a campaign |
//! | `summary` | the verdict, and violations grouped by kind |
//! | `triaged` | the summary with violations grouped by their evidence |
//! | `basis`, `earlier_runs` | what each run tested, and which earlier runs still count |
//! | `tally` | the untested runs, and the runs' warnings |
//! | `survey` | the kinds of violation in a range of simulated seeds, which has no log |
//! | `entries_file` | the generated file of known issues |
//! | `minimised` | the short form of one simulated run of each kind |
//! | `trend` | changes since an earlier campaign |
//!
//! Violations are grouped by kind because 400 failures are often only three bugs. Each kind's rate
//! has a confidence interval, which helps to decide whether a rare violation is fixed.

mod basis;
mod earlier_runs;
mod entries_file;
mod log;
mod minimised;
mod missing_shards;
mod plan;
mod summary;
mod survey;
mod tally;
mod trend;
mod triaged;

pub use basis::Basis;
pub use earlier_runs::EarlierRuns;
pub use entries_file::{ENTRIES_FILE, update_entries_file};
pub use log::{Loaded, Log, LogError};
pub use minimised::{Minimised, MinimisedRun};
pub use plan::{Part, Plan, Shard, ShardError, Slot};
pub use summary::{Counts, Example, InconclusiveRuns, Kind, Row, Summary, runs_of, runs_of_shard};
pub use survey::{Survey, SurveyedKind};
#[doc(hidden)]
pub use tally::Tested;
pub use tally::{Tally, Warning};
pub use trend::{Past, Trend};
pub use triaged::{Identified, Triaged, lines_of_shard};

pub use crate::judge::signature::Signature;
pub use crate::search::triage::record::{Cell, Ending, Record};
