//! Campaigns: many runs, and one answer.
//!
//! A campaign runs some stores under some workloads and faults, with every seed of a range. Every finished run
//! is a [`Record`], written at once to a [`Log`]: what was killed goes on from there, and several machines can
//! each have a part. All that is said of a campaign is worked out from its plan and its records by
//! [`Summary::of`], whoever made them, and in whichever order.
//!
//! | module | what it is |
//! |---|---|
//! | `plan` | which runs there are, and which of them a shard has |
//! | `record` | one finished run |
//! | `log` | the files of a campaign |
//! | `summary` | the verdict, and violations grouped by kind |
//! | `trend` | what has changed since an earlier campaign |
//!
//! Violations are grouped because that is how they are worked on: 400 failures are often three bugs. The rate
//! of a rare one has bounds, which say whether it can be told to be gone.
//!
//! One bug may still be several kinds, where it shows as different anomalies. Joining kinds by the mechanism that
//! [`cause`](crate::cause) suspects does not help. Of 36 planted bugs 7 had several kinds, and as many afterwards;
//! but of 502 pairs of different bugs 113 had a group in common, and not 64.

mod log;
mod plan;
mod record;
mod summary;
mod trend;

pub use log::{Loaded, Log, LogError};
pub use plan::{Cell, Part, Plan, Shard, ShardError, Slot};
pub use record::{Ending, Record, Signature};
pub use summary::{Counts, Doubt, Example, Kind, Row, Summary, runs_of, runs_of_shard};
pub use trend::{Past, Trend};
