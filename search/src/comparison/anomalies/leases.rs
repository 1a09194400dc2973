//! Finds the leases that ended too early, or came back. Each key is one lease, and is counted once.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::{Operation, Outcome};

use super::kind::AnomalyKind::{LostLease, RevivedLease};
use super::succeeded;
use super::tally::Tally;

const NANOSECONDS_PER_MILLISECOND: u64 = 1_000_000;

pub(super) fn find(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[LostLease, RevivedLease]);
    let mut leases: BTreeMap<Option<Value>, Vec<Operation<'_>>> = BTreeMap::new();
    for operation in history.operations().filter(|operation| operation.outcome() != Outcome::Fail) {
        leases.entry(operation.key()).or_default().push(operation);
    }
    // A renewal may shorten the time to live, and a store may grant less than was requested.
    let terms = history.operations().filter(is_grant_or_renewal);
    let times_to_live = terms.flat_map(|term| [term.input(), term.output()]);
    let shortest_ms = times_to_live.filter_map(|time| time.as_int()).min().unwrap_or(0);
    let shortest_ms = u64::try_from(shortest_ms).unwrap_or(0);
    for operations in leases.values() {
        find_early_end(operations, shortest_ms.saturating_mul(NANOSECONDS_PER_MILLISECOND), tally);
        find_revival(operations, tally);
    }
    Ok(())
}

fn is_grant_or_renewal(operation: &Operation<'_>) -> bool {
    matches!(operation.f(), "grant" | "renew")
}

fn found_alive(operation: Operation<'_>, is_alive: bool) -> bool {
    operation.f() == "alive" && operation.output() == Value::Bool(is_alive)
}

fn find_early_end(operations: &[Operation<'_>], time_to_live_ns: u64, tally: &mut Tally) {
    let revoked = operations.iter().find(|operation| operation.f() == "revoke");
    let terms = operations.iter().copied().filter(is_grant_or_renewal).filter(succeeded);
    let terms = Vec::from_iter(terms);
    for &read in operations.iter().filter(|operation| found_alive(**operation, false)) {
        if revoked.is_some_and(|revocation| revocation.call() < read.ret()) {
            continue;
        }
        let earlier = &terms[..terms.partition_point(|term| term.id() < read.id())];
        let Some(&term) = earlier.iter().rfind(|term| term.ret() < read.call()) else { continue };
        let expiry = term.call_time().map(|start| start.saturating_add(time_to_live_ns));
        if read.return_time().zip(expiry).is_some_and(|(time, expiry)| time < expiry) {
            return tally.add(LostLease, read, [term]);
        }
    }
}

fn find_revival(operations: &[Operation<'_>], tally: &mut Tally) {
    let successful = || operations.iter().copied().filter(succeeded);
    let Some(grant) = successful().find(|operation| operation.f() == "grant") else { return };
    let ends = successful().filter(|end| end.f() == "revoke" || found_alive(*end, false));
    let first_end = ends.filter(|end| grant.ret() < end.call()).min_by_key(|end| end.ret());
    let Some(end) = first_end else { return };
    let mut later = successful().filter(|operation| end.ret() < operation.call());
    if let Some(sign) = later.find(|sign| sign.f() == "renew" || found_alive(*sign, true)) {
        tally.add(RevivedLease, sign, [end]);
    }
}
