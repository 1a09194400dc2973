//! Checks which isolation levels a history of transactions satisfies, and explains the violations.
//!
//! The histories are those of Elle, Jepsen's transaction checker: append-only lists and registers.
//! If each value is written once, a read identifies the write that it observed, which reveals
//! dependencies between transactions (Kingsbury and Alvaro, VLDB 2020). Unlike Elle, this checker
//! decides levels exactly, even when no read reveals the order of two writes, or several writes can
//! explain a read.
//!
//! ```
//! use rashomon_checker::internal::transactions::check::check;
//! use rashomon_checker::internal::transactions::input::read::read_bytes;
//! use rashomon_checker::internal::transactions::report::{Answer, Options};
//!
//! let skew = br#"
//! {"process":0,"type":"invoke","f":"txn","value":[["r","x",null],["w","y",1]]}
//! {"process":1,"type":"invoke","f":"txn","value":[["r","y",null],["w","x",1]]}
//! {"process":0,"type":"ok","f":"txn","value":[["r","x",null],["w","y",1]]}
//! {"process":1,"type":"ok","f":"txn","value":[["r","y",null],["w","x",1]]}"#;
//! let history = read_bytes(skew, "skew.jsonl")?;
//! let report = check(&history, &Options::default());
//! assert_eq!(report.answer("strict-snapshot-isolation".parse()?), Answer::Valid);
//! let violation = report.violation("serializable".parse()?).expect("both read the initial state");
//! assert_eq!(violation.anomaly.as_str(), "write skew (G2-item)");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod anomaly;
pub mod check;
mod completion;
pub mod elle_models;
mod forbidden_anomalies;
pub(crate) mod graph;
pub mod input;
pub mod level;
mod order;
pub mod report;
mod solver;
mod versions;
pub mod violation;
