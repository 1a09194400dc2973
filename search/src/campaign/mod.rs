//! Campaigns: many runs with one combined verdict.
//!
//! A campaign tests combinations of stores, workloads and faults with every seed in a range. Each
//! finished run is immediately appended to a [`Log`](log::Log) as a [`Record`](crate::triage::record::Record), so a killed campaign can
//! resume and several machines can share the work. [`Summary::of`](summary::Summary::of) computes the result from the
//! plan and the records alone, regardless of which process wrote them or in which order.
//!
//! | module | purpose |
//! |---|---|
//! | `plan` | lists the runs and assigns them to shards |
//! | `log` | the files of a campaign |
//! | `summary` | the verdict, and the counts of the runs |
//! | `kinds` | the violations, grouped by their evidence |
//! | `basis`, `earlier_runs` | what each run tested, and which earlier runs still count |
//! | `tally` | the untested runs, and the runs' warnings |
//! | `omitted` | the totals of the uneventful runs that a very long campaign does not keep in memory |
//! | `entries_file` | the generated file of known issues |
//! | `minimised` | the short form of one simulated run of each kind |
//! | `trend` | changes since an earlier campaign |
//!
//! Violations are grouped by kind because 400 failures are often only three bugs. Each kind's rate
//! has a confidence interval, which helps to decide whether a rare violation is fixed.

pub mod basis;
pub mod earlier_runs;
pub mod entries_file;
pub mod kinds;
pub mod log;
pub mod minimised;
mod missing_shards;
pub mod omitted;
pub mod plan;
pub mod summary;
pub mod tally;
pub mod trend;
