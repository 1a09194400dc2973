//! The lease workload: each key is one lease, which expires unless it is renewed, and can be
//! revoked.
//!
//! ```json
//! {"time":0,"process":0,"type":"invoke","f":"grant","key":"a","value":2000}
//! {"time":5000000,"process":0,"type":"ok","f":"grant","key":"a","value":2000}
//! {"time":9000000,"process":1,"type":"invoke","f":"alive","key":"a"}
//! {"time":9900000,"process":1,"type":"ok","f":"alive","key":"a","value":true}
//! ```
//!
//! The value of `grant` and `renew` is the time to live (TTL) in milliseconds. It is measured from
//! the invocation, which is all that a holder can rely on (Gray and Cheriton, "Leases", SOSP 1989).
//! A lease may last longer: etcd restarts all TTLs when the leader changes. A renewal replaces the
//! TTL, even with a shorter one. If the result has a shorter TTL than the request, the shorter one
//! applies.
//!
//! A lease is checked once an acknowledged `grant`, `renew` or `alive` proves that it exists, even
//! if its `grant` is indeterminate or precedes the history. A client that grants a lease in several
//! requests must therefore not acknowledge a renewal until `alive` would return `true`. The
//! shortest TTL that the store returned in place of a longer one also limits indeterminate grants
//! and renewals.
//!
//! If renewals overlap or are indeterminate, the earliest possible deadline applies.

use super::{
    CollectionError, Property, PropertyTally, describe_operation, group_by_key, invalid_operation,
    succeeded,
};
use crate::history::operation::{History, NEVER, Operation, Outcome};
use crate::history::value::Value;

const NANOS_PER_MILLISECOND: u64 = 1_000_000;

/// A grant or renewal of a lease that succeeded or is indeterminate.
#[derive(Clone, Copy)]
struct GrantOrRenewal<'h> {
    operation: Operation<'h>,
    /// The time of the invocation, in nanoseconds.
    invoked_at: u64,
    /// The time to live, in milliseconds.
    ttl: u64,
}

/// The operations on one lease.
#[derive(Default)]
struct LeaseOperations<'h> {
    grant: Option<GrantOrRenewal<'h>>,
    failed_grant: Option<Operation<'h>>,
    renewals: Vec<GrantOrRenewal<'h>>,
    /// The revocations that did not fail.
    revocations: Vec<Operation<'h>>,
    /// The operations that prove that the lease was alive: acknowledged renewals, and `alive`
    /// queries that returned `true`.
    alive: Vec<Operation<'h>>,
    /// The `alive` queries that returned `false`.
    expired: Vec<Operation<'h>>,
}

pub(super) fn check(history: &History) -> Result<Vec<Property>, CollectionError> {
    let mut early = PropertyTally::new("no-early-expiry", true);
    let mut revived = PropertyTally::new("no-revived-leases", true);
    let shortest = history.operations().filter_map(ttl_reduced_by_store).min();
    for (key, operations) in group_by_key(history) {
        let (key, mut lease) = (key.as_ref(), LeaseOperations::default());
        operations
            .into_iter()
            .try_for_each(|operation| lease.record_operation(operation, shortest))?;
        lease.check_not_alive_before_grant(key, &mut revived);
        // Ignore expiry until some operation proves that the lease exists, because its grant may
        // still be in flight.
        let grant = lease.grant.map(|grant| grant.operation).filter(succeeded);
        let Some(exists) = grant.iter().chain(&lease.alive).map(|it| it.ret()).min() else {
            continue;
        };
        lease.expired.retain(|read| exists < read.call());
        lease.check_no_early_expiry(key, exists, &mut early);
        lease.check_not_revived(key, exists, &mut revived);
    }
    Ok(vec![early.into_property(), revived.into_property()])
}

fn parse_milliseconds(value: &Value) -> Option<u64> {
    value.as_int()?.try_into().ok()
}

/// Returns the time to live in the result of a grant or renewal, if it is shorter than the
/// requested one.
fn ttl_reduced_by_store(operation: Operation<'_>) -> Option<u64> {
    if !succeeded(&operation) || !matches!(operation.f(), "grant" | "renew") {
        return None;
    }
    let requested = parse_milliseconds(&operation.input())?;
    parse_milliseconds(&operation.output()).filter(|granted| *granted < requested)
}

impl<'h> LeaseOperations<'h> {
    /// Records an operation on this lease. For an indeterminate grant or renewal, assumes the worst
    /// case: that the store reduced its TTL to `shortest`, the shortest reduced TTL in the history.
    fn record_operation(
        &mut self,
        operation: Operation<'h>,
        shortest: Option<u64>,
    ) -> Result<(), CollectionError> {
        let invalid = |what: &str| invalid_operation(operation, what.to_owned());
        let untimed = || invalid("lease operations need a `time` field, in nanoseconds");
        match (operation.f(), operation.outcome()) {
            ("grant", Outcome::Fail) => self.failed_grant = Some(operation),
            (_, Outcome::Fail) | ("alive", Outcome::Info) => {}
            ("revoke", _) => self.revocations.push(operation),
            ("alive", Outcome::Ok) => {
                operation.call_time().and(operation.return_time()).ok_or_else(untimed)?;
                match operation.output() {
                    Value::Bool(true) => self.alive.push(operation),
                    Value::Bool(false) => self.expired.push(operation),
                    _ => return Err(invalid("`alive` must return true or false")),
                }
            }
            (f, outcome) => {
                let invoked_at = operation.call_time().ok_or_else(untimed)?;
                let requested = parse_milliseconds(&operation.input()).ok_or_else(|| {
                    invalid("the value must be the time to live, in milliseconds")
                })?;
                let limit =
                    if outcome == Outcome::Ok { ttl_reduced_by_store(operation) } else { shortest };
                let ttl = limit.map_or(requested, |limit| limit.min(requested));
                let term = GrantOrRenewal { operation, invoked_at, ttl };
                if f == "renew" {
                    self.renewals.push(term);
                    self.alive.extend(Some(operation).filter(succeeded));
                } else if self.grant.replace(term).is_some() {
                    return Err(invalid(
                        "this lease was already granted; give each lease a key of its own",
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that the lease is not alive before its grant was invoked, or after a failed grant. A
    /// lease without any grant is assumed to predate the history.
    fn check_not_alive_before_grant(&self, key: Option<&Value>, tally: &mut PropertyTally) {
        let Some(&first) = self.alive.iter().min_by_key(|it| it.ret()) else { return };
        match (self.grant.map(|grant| grant.operation), self.failed_grant) {
            (Some(grant), _) if first.ret() < grant.call() => tally.record_violation(key, || {
                let (client, place) = (grant.client(), grant.call_place());
                let sentence = format!(
                    "{} before {client} requested it ({place})",
                    describe_found_alive(first)
                );
                (sentence, vec![first.id(), grant.id()])
            }),
            (None, Some(grant)) => tally.record_violation(key, || {
                let failed = describe_operation(grant, "failed to acquire the lease");
                (
                    format!("{}, but {failed}", describe_found_alive(first)),
                    vec![grant.id(), first.id()],
                )
            }),
            _ => {}
        }
    }

    /// Returns the earliest time at which the lease may expire, and the grant or renewal that sets
    /// this time. Only operations invoked before history position `end` count.
    fn earliest_expiry(&self, end: u32) -> Option<(u64, GrantOrRenewal<'h>)> {
        let renewals = || self.renewals.iter().filter(|it| it.operation.call() < end);
        let acknowledged = || renewals().filter(|it| succeeded(&it.operation));
        let latest =
            self.grant.iter().chain(acknowledged()).max_by_key(|it| it.operation.call())?;
        // The TTL in force comes from the grant or renewal that took effect last. The candidates
        // are `latest` and every other one that had not completed when `latest` was invoked. A
        // candidate's TTL starts no earlier than its own invocation and that of `latest`. The grant
        // is not a candidate if a renewal succeeded.
        let grant = self.grant.iter().filter(|_| acknowledged().next().is_none());
        let last =
            grant.chain(renewals()).filter(|it| latest.operation.call() < it.operation.ret());
        let until = |it: &GrantOrRenewal<'_>| {
            it.invoked_at
                .max(latest.invoked_at)
                .saturating_add(it.ttl.saturating_mul(NANOS_PER_MILLISECOND))
        };
        last.map(|it| (until(it), *it))
            .min_by_key(|(until, it)| (*until, !succeeded(&it.operation)))
    }

    /// Checks that no query finds the lease expired before its TTL has elapsed, unless it may have
    /// been revoked. `exists` is the position in the history from which the lease is known to
    /// exist.
    fn check_no_early_expiry(&self, key: Option<&Value>, exists: u32, tally: &mut PropertyTally) {
        // Only the first query that found the lease expired needs checking: if that one is not too
        // early, neither are the later ones.
        let first_expired = self.expired.iter().min_by_key(|read| read.ret());
        let Some((until, term)) =
            self.earliest_expiry(first_expired.map_or(NEVER, |read| read.ret()))
        else {
            return;
        };
        // Ignore a revocation that may have run before the grant, if the lease was seen alive
        // afterwards.
        let grant = self.grant.map(|grant| grant.operation);
        let last_alive = grant.iter().chain(&self.alive).map(|it| it.call()).max();
        let effective =
            self.revocations.iter().filter(|it| exists < it.call() || last_alive < Some(it.ret()));
        let revoked = effective.map(|it| it.call()).min().unwrap_or(NEVER);
        let remaining =
            |read: &Operation<'_>| until.saturating_sub(read.return_time().unwrap_or(until));
        let is_in_time = |read: &&Operation<'_>| remaining(read) > 0 && read.ret() < revoked;
        let reads = self.alive.iter().filter(|it| it.f() == "alive" && exists < it.call());
        tally.tested += reads.filter(is_in_time).count() as u64;
        if let Some(read) = first_expired.filter(is_in_time) {
            tally.record_violation(key, || {
                let GrantOrRenewal { operation, ttl, .. } = term;
                let early = remaining(read).div_ceil(NANOS_PER_MILLISECOND);
                let found =
                    describe_operation(*read, &format!("found the lease expired {early} ms early"));
                let verb = match (operation.f(), succeeded(&operation)) {
                    ("grant", true) => "was granted",
                    ("grant", false) => "requested",
                    (_, true) => "renewed",
                    (_, false) => "may have renewed",
                };
                let granted = describe_operation(operation, &format!("{verb} it for {ttl} ms"));
                (format!("{found}: {granted}"), vec![operation.id(), read.id()])
            });
        }
    }

    /// Checks that the lease is neither found alive nor renewed after it was revoked or found
    /// expired.
    fn check_not_revived(&self, key: Option<&Value>, exists: u32, tally: &mut PropertyTally) {
        let revoked = self.revocations.iter().filter(|it| succeeded(it) && exists < it.call());
        let Some(end) = revoked.chain(&self.expired).min_by_key(|it| it.ret()) else { return };
        let is_later = |read: &&Operation<'_>| end.ret() < read.call();
        tally.tested += self.expired.iter().filter(is_later).count() as u64;
        if let Some(alive) = self.alive.iter().find(is_later) {
            tally.record_violation(key, || {
                let action = if end.f() == "revoke" { "revoked it" } else { "found it gone" };
                let sentence = format!(
                    "{} after {}",
                    describe_found_alive(*alive),
                    describe_operation(*end, action)
                );
                (sentence, vec![end.id(), alive.id()])
            });
        }
    }
}

/// Describes an operation that proves that the lease was alive.
fn describe_found_alive(operation: Operation<'_>) -> String {
    describe_operation(
        operation,
        if operation.f() == "renew" { "renewed the lease" } else { "found the lease alive" },
    )
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::super::Collection;
    use super::super::tests::{parse_history, violated_and_held, violation_message};

    /// A lease operation in a test: (invocation time in ms, completion time in ms, function,
    /// outcome, value).
    type TestOperation<'a> = (u64, u64, &'a str, &'a str, &'a str);

    const GRANT: TestOperation<'_> = (0, 2, "grant", "ok", "100");

    fn history_text(lines: &[TestOperation<'_>]) -> String {
        let mut events = Vec::new();
        for (process, (from, to, f, outcome, value)) in lines.iter().enumerate() {
            for (time, kind) in [(from * 1_000_000, "invoke"), (to * 1_000_000, *outcome)] {
                let fields = format!(r#""type":"{kind}","f":"{f}","value":{value}"#);
                events
                    .push((time, format!("{{\"time\":{time},\"process\":{process},{fields}}}\n")));
            }
        }
        events.sort_by_key(|(time, _)| *time);
        events.into_iter().map(|(_, line)| line).collect()
    }

    fn violated_properties(lines: &[TestOperation<'_>]) -> Vec<&'static str> {
        violated_and_held("lease-ttl", &history_text(lines)).0
    }

    fn found_expired_at(at: u64) -> TestOperation<'static> {
        (at, at + 1, "alive", "ok", "false")
    }

    #[test]
    fn lease_must_not_expire_before_its_ttl() {
        assert_eq!(violated_properties(&[GRANT, found_expired_at(98)]), ["no-early-expiry"]);
        assert_eq!(violated_properties(&[GRANT, found_expired_at(99)]), [""; 0]);
        let renewal = |outcome| (50, 60, "renew", outcome, "100");
        assert_eq!(violated_properties(&[GRANT, renewal("info"), found_expired_at(120)]), [""; 0]);
        assert_eq!(
            violation_message(
                "lease-ttl",
                "no-early-expiry",
                &history_text(&[GRANT, renewal("ok"), found_expired_at(120)])
            ),
            "process 2 found the lease expired 29 ms early (line 6): process 1 renewed it for 100 ms (line 4)"
        );
        let revocation = |outcome| (10, 11, "revoke", outcome, "null");
        assert_eq!(
            violated_properties(&[GRANT, revocation("info"), found_expired_at(20)]),
            [""; 0]
        );
        assert_eq!(
            violated_properties(&[GRANT, revocation("fail"), found_expired_at(20)]),
            ["no-early-expiry"]
        );
    }

    #[test]
    fn expired_or_revoked_lease_must_not_revive() {
        let alive = (200, 201, "alive", "ok", "true");
        assert_eq!(violated_properties(&[GRANT, alive]), [""; 0], "a lease may outlive its TTL");
        assert_eq!(
            violated_properties(&[GRANT, found_expired_at(150), alive]),
            ["no-revived-leases"]
        );
        assert_eq!(
            violated_properties(&[GRANT, (9, 10, "revoke", "ok", "null"), alive]),
            ["no-revived-leases"]
        );
        assert_eq!(
            violated_properties(&[(0, 2, "grant", "info", "100"), found_expired_at(150), alive]),
            [""; 0]
        );
    }

    #[test]
    fn invalid_lease_operations_are_rejected() {
        for (log, words) in [
            (history_text(&[GRANT, GRANT]), "a key of its own"),
            (history_text(&[(0, 1, "alive", "ok", "5")]), "true or false"),
            (history_text(&[(0, 1, "renew", "ok", "-1")]), "in milliseconds"),
            ("0 :invoke :grant 5\n0 :ok :grant 5\n".to_owned(), "need a `time`"),
        ] {
            let error = Collection::Lease.check(&parse_history(&log)).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    proptest! {
        /// Simulates a correct store whose requests and responses have arbitrary delays, and some
        /// of whose responses are lost.
        #[test]
        fn correct_store_has_no_violations(
            steps in vec((0..10, 1_u64..60, 1_u64..90, 1_u64..90, 0..5), 1..25),
        ) {
            let (mut now, mut until, mut lines) = (100, None, Vec::new());
            for (choice, gap, before, after, loss_roll) in steps {
                now += gap;
                let is_alive = until.is_some_and(|until| now < until);
                let outcome = if loss_roll == 0 { "info" } else { "ok" };
                let (f, outcome, value, next) = match choice {
                    0..4 if until.is_none() => ("grant", outcome, "100", Some(now + 100)),
                    0..4 if is_alive => ("renew", outcome, "100", Some(now + 100)),
                    0..4 => ("renew", "fail", "100", until),
                    4 => ("revoke", outcome, "null", until.map(|_| 0)),
                    _ => ("alive", outcome, if is_alive { "true" } else { "false" }, until),
                };
                until = next;
                lines.push((now - before, now + after, f, outcome, value));
            }
            prop_assert_eq!(violated_properties(&lines), [""; 0]);
        }
    }
}
