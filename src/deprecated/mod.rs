//! The modules of release 0.1.0 (commit 92e839f), as re-exports of the other crates and adapters
//! over them.
//!
//! Nothing else in the project may use them. `CHANGELOG.md` lists what could not be restored.
#![doc(hidden)]
#![allow(deprecated)]

pub mod campaign;
pub(crate) mod compare;
pub mod contract;
pub(crate) mod renamed;
pub mod sim;

pub use rashomon_systems::builtin::deprecated::{client, snapshot};

#[deprecated(note = "use `rashomon_report` and `rashomon_harness::results`")]
pub mod report {
    pub use rashomon_harness::results::{
        Coverage, Finding, FunctionSummary, Latency, OperationLine, Results, VerdictWord,
    };
    pub use rashomon_report::comparison;
    pub use rashomon_report::terminal::{evidence, print, proof, shown};

    pub mod html {
        pub use rashomon_report::html::comparison;

        use super::{OperationLine, Results};

        pub fn render(results: &Results, operations: &[OperationLine]) -> String {
            rashomon_report::html::render(results, &operations.into())
        }
    }
}

#[deprecated(note = "use `rashomon_harness::system`")]
pub mod target {
    pub use rashomon_harness::run::orders::Task;
    pub use rashomon_harness::system::Leader;
    pub use rashomon_systems::builtin::address_file;
}

#[deprecated(note = "use `rashomon_systems::builtin::trace`")]
pub mod trace {
    pub use rashomon_systems::builtin::trace::{
        DIRECTORY, Name, Order, TraceError, Traces, order, shiviz, verify,
    };
}

#[deprecated(note = "use `rashomon_harness::{operation, script, workload}`")]
pub mod workload {
    pub use rashomon_harness::deprecated::request::{Action, Request, RequestError};
    pub use rashomon_harness::deprecated::workload::{
        Append, Counter, Delete, Register, Set, Workload,
    };
    pub use rashomon_harness::operation::Outcome;
    pub use rashomon_harness::script;
}

/// Re-exports [`rashomon_checker::verdict::stream`] under its former path.
pub mod growing {
    pub use rashomon_checker::verdict::stream::{Growing, GrowingError, INTERVAL, Repeated, Tail};
}

/// Re-exports [`rashomon_harness::run::monitor`] under its former path.
pub mod monitor {
    pub use rashomon_harness::run::monitor::Monitor;
}
