//! Tests replicated stores the way Jepsen does: runs a cluster and its clients, injects faults,
//! records the history of operations, and checks that history for consistency.
//!
//! This crate is the `rashomon` command, and [`Test`] with the [`prelude`] for tests in Rust. This example
//! tests a store whose nodes share one map, while a node is killed. Real nodes would talk over a
//! [`Network`].
//!
//! ```
//! use std::collections::BTreeMap;
//! use std::sync::Mutex;
//!
//! use rashomon::prelude::*;
//!
//! static MAP: Mutex<BTreeMap<String, Value>> = Mutex::new(BTreeMap::new());
//!
//! struct MyNode;
//!
//! impl Embedded for MyNode {
//!     const NAME: &str = "shared-map";
//!     const HAS_LEADER: bool = false;
//!
//!     async fn start(_setup: Setup) -> Result<Self, StartError> {
//!         Ok(MyNode)
//!     }
//!
//!     async fn perform(&self, operation: &Operation) -> Attempt {
//!         let mut map = MAP.lock().unwrap();
//!         let stored = map.entry(operation.key_name()).or_insert(Value::Nil);
//!         *stored = match operation.expected_and_new() {
//!             _ if operation.is_read() => return Attempt::Done(stored.clone()),
//!             Some((expected, _)) if expected != stored => return Attempt::Refused("mismatch".into()),
//!             Some((_, new)) => new.clone(),
//!             None => operation.value.clone(),
//!         };
//!         Attempt::Done(operation.value.clone())
//!     }
//!
//!     fn leads(&self) -> Option<u64> {
//!         None
//!     }
//! }
//!
//! # let runs = tempfile::tempdir().unwrap();
//! // In a `#[test]`:
//! rashomon::Test::<MyNode>::new()
//!     .simulated()
//!     .seeds(7..=7)
//!     .options("--time-limit 2s --schedule 'at 500ms kill n1 for 100ms'")
//! #   .options(&format!("--out '{}'", runs.path().display()))
//!     .run();
//! ```
//!
//! The components are separate crates: `rashomon-checker` checks histories, `rashomon-harness` runs
//! any system, `rashomon-nemesis` defines faults, and `rashomon-simulator` runs a protocol in virtual
//! time.
//!
//! The modules other than [`prelude`] are internal, and hidden from this documentation.
//!
//! | module | purpose |
//! |---|---|
//! | `cli`, `output`, `exit` | subcommands and flags, printing, and exit codes |
//! | `campaign_runner`, `compare` | execute the runs of campaigns, hunts and comparisons |
//! | `doctor`, `home`, `zoo`, `schema` | probes of the machine, `rashomon serve`, planted bugs, and JSON schemas |
//! | `deprecated` | the names of earlier releases |

mod campaign_runner;
pub mod cli;
pub mod compare;
mod deprecated;
pub mod doctor;
pub mod exit;
pub mod home;
mod output;
pub mod prelude;
mod rust_test;
#[cfg(feature = "schema")]
pub mod schema;
pub mod zoo;

#[doc(inline)]
pub use rashomon_systems::embedded::Network;
pub use rust_test::Test;

#[doc(hidden)]
#[allow(deprecated)]
pub use deprecated::{
    campaign, client, contract, growing, monitor, report, sim, snapshot, target, trace, workload,
};
