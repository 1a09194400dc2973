//! The words for a fault in pictures, lanes and logs.

use rashomon_harness::internal::events::fault_log::FaultSpan;

/// Returns the noun for a kind of fault. A schedule names a partition by its verb, `cut`.
pub(crate) fn kind_name(kind: &str) -> &str {
    if kind == "cut" { "partition" } else { kind }
}

/// Returns the noun for the kind of `fault`.
pub(crate) fn fault_name(fault: &FaultSpan) -> &str {
    kind_name(&fault.kind)
}

/// Returns the sentence of `fault`, which begins with its name unless it contains that.
pub(crate) fn fault_label(fault: &FaultSpan) -> String {
    match fault_name(fault) {
        name if fault.sentence.contains(name) => fault.sentence.clone(),
        name => format!("{name}: {}", fault.sentence),
    }
}
