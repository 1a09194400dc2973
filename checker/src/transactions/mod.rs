//! Checks which isolation levels a history of transactions satisfies, and explains the violations.
//!
//! The histories are those of Elle, Jepsen's transaction checker: append-only lists and registers.
//! If each value is written once, a read identifies the write that it observed, which reveals
//! dependencies between transactions (Kingsbury and Alvaro, VLDB 2020). Unlike Elle, this checker
//! decides levels exactly, even when no read reveals the order of two writes, or several writes can
//! explain a read.
//!
//! ```
//! use rashomon_checker::transactions::{Answer, Options, check, read_bytes};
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

mod anomaly;
mod check;
mod completion;
mod elle_models;
mod forbidden_anomalies;
pub(crate) mod graph;
pub(crate) mod input;
mod level;
pub(crate) mod order;
mod report;
mod solver;
pub(crate) mod versions;
mod violation;

pub use crate::verifier::transactions::{Contradiction, verify};
pub use anomaly::Anomaly;
pub use check::check;
pub(crate) use check::{Decided, check_within};
pub(crate) use elle_models::ElleAnswer;
pub use elle_models::ElleLevel;
pub use input::error::{InvalidHistory, TransactionsError};
pub(crate) use input::fast_parser::Scanned;
pub use input::history::{History, MicroOp, Transaction};
pub(crate) use input::read::{
    is_compact_text, operation_of, operations_sharing_keys, read_compact_text, scan,
};
pub use input::read::{operation_at, read_bytes, read_file, scan_file};
pub use level::{Isolation, Level, Order, UnknownLevel};
pub use report::{Answer, Limit, Options, Report, Witness};
pub use violation::{Dependency, Inference, Participant, Step, Violation};
