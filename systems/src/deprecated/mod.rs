//! Former names of renamed items. See `docs/upgrading.md`.
#![doc(hidden)]

pub mod first_release;

/// Deprecated aliases that the crate root re-exports.
pub(crate) mod root {
    #[deprecated(note = "use `SystemEntry`")]
    pub type Listed = crate::SystemEntry;
}

/// Deprecated aliases that [`crate::builtin`] re-exports.
pub(crate) mod builtin {
    #[doc(hidden)]
    pub use super::first_release as deprecated;

    #[deprecated(note = "use `CustomCore`")]
    pub type OwnCore = crate::builtin::CustomCore;
}

/// Deprecated aliases that [`crate::builtin::trace::verify`] re-exports.
pub(crate) mod builtin_trace_verify {
    #[deprecated(note = "use `VerifyError`")]
    pub use crate::builtin::trace::verify::VerifyError as Wrong;
}

/// Deprecated aliases that [`crate::builtin::trace`] re-exports.
pub(crate) mod builtin_trace {
    #[deprecated(note = "use `EventId`")]
    pub type Name = crate::builtin::trace::EventId;
}

/// Deprecated aliases that [`crate::maelstrom`] re-exports.
pub(crate) mod maelstrom {
    #[deprecated(note = "use `LatencyDistribution`")]
    pub use crate::maelstrom::LatencyDistribution as Spread;

    #[deprecated(note = "use `parse_availability`")]
    pub fn share(text: &str) -> Result<f64, String> {
        crate::maelstrom::parse_availability(text)
    }

    #[deprecated(note = "use `parse_name`")]
    pub fn find<T: Copy>(what: &str, names: &[(&str, T)], name: &str) -> Result<T, String> {
        crate::maelstrom::parse_name(what, names, name)
    }
}

/// Deprecated aliases that [`crate::builtin::snapshot`] re-exports.
pub(crate) mod builtin_snapshot {
    use std::collections::BTreeSet;

    use rashomon_stores::node::InFlightMessage;
    use rashomon_stores::observe::cut::Cut;
    use rashomon_stores::replica::{NodeId, Status};

    #[deprecated(note = "use `missing_members`")]
    pub fn left_out(cut: &Cut<Status, InFlightMessage>) -> BTreeSet<NodeId> {
        crate::builtin::snapshot::missing_members(cut)
    }
}

/// Deprecated aliases that [`crate::builtin::transactions`] re-exports.
pub(crate) mod builtin_transactions {
    use rashomon_checker::history::Value;
    use rashomon_harness::operation::Operation;
    use rashomon_stores::kv;

    #[deprecated(note = "use `result_value`")]
    pub fn done(operation: &Operation, reads: &[kv::Value]) -> Value {
        crate::builtin::transactions::result_value(operation, reads)
    }
}

/// Deprecated aliases that [`crate::builtin::agree`] re-exports.
pub(crate) mod builtin_agree {
    use rashomon_nemesis::Node;
    use rashomon_stores::replica::Status;

    #[deprecated(note = "use `progress_hash`")]
    pub fn state(statuses: &[(Node, Option<Status>)]) -> u64 {
        crate::builtin::agree::progress_hash(statuses)
    }
}
