//! Tests replicated stores the way Jepsen does: runs a cluster and its clients, injects faults,
//! records the history of operations, and checks that history for consistency.
//!
//! This crate is the `rashomon` command, and the [`prelude`] for tests in Rust. This example tests a
//! store whose nodes share one map, while a node is killed:
//!
//! ```
//! use std::collections::BTreeMap;
//! use std::sync::Mutex;
//! use std::time::{Duration, SystemTime};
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
//! #[tokio::main]
//! async fn main() -> Result<(), StartError> {
//!     let (system, nodes, seed) = (InProcess::<MyNode>::default(), 3, 7);
//!     let mut plan = Plan::new(system.profile(nodes)?, nodes, seed, Duration::from_secs(2));
//!     plan.faults = FaultPlan::Given("at 500ms kill n1 for 100ms".parse()?);
//!     let runs = tempfile::tempdir()?;
//!     let directory = RunDir::create(runs.path(), "shared-map", SystemTime::now())?;
//!     let judged = Runner::new(&system, &plan).run(&directory).await?.judged;
//!     save(&judged, &directory)?;
//!     assert_eq!(judged.results.verdict, VerdictKind::Valid, "{}", judged.results.why);
//!     Ok(())
//! }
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
#[cfg(feature = "schema")]
pub mod schema;
pub mod zoo;

#[doc(hidden)]
#[allow(deprecated)]
pub use deprecated::{
    campaign, client, contract, growing, monitor, report, sim, snapshot, target, trace, workload,
};
