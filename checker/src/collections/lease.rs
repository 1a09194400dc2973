//! Leases: each key is one lease, which lives for a time unless it is renewed or revoked.
//!
//! ```json
//! {"time":0,"process":0,"type":"invoke","f":"grant","key":"a","value":2000}
//! {"time":5000000,"process":0,"type":"ok","f":"grant","key":"a","value":2000}
//! {"time":9000000,"process":1,"type":"invoke","f":"alive","key":"a"}
//! {"time":9900000,"process":1,"type":"ok","f":"alive","key":"a","value":true}
//! ```
//!
//! `grant` and `renew` have the time to live in milliseconds. It counts from their invocation, which is all that a
//! holder can rely on (Gray and Cheriton, "Leases", SOSP 1989). A lease may last longer: etcd starts all of them
//! anew with each leader.

use super::{CollectionError, Property, Tally, by_key, happened, told, wrong};
use crate::history::{History, Operation, Outcome, Value};

const MILLISECOND: u64 = 1_000_000;

/// What was done with one lease.
#[derive(Default)]
struct Lease<'h> {
    grant: Option<Operation<'h>>,
    /// The latest time that it was promised to live until, and the grant or renewal that says so.
    promise: Option<(u64, Operation<'h>)>,
    /// The revocations that may have happened.
    revocations: Vec<Operation<'h>>,
    /// Who found it alive, and who found it gone.
    alive: Vec<Operation<'h>>,
    gone: Vec<Operation<'h>>,
}

pub(super) fn judge(history: &History) -> Result<Vec<Property>, CollectionError> {
    let mut early = Tally::new("no-early-expiry", true);
    let mut revived = Tally::new("no-revived-leases", true);
    for (key, operations) in by_key(history) {
        let mut lease = Lease::default();
        operations.into_iter().try_for_each(|operation| lease.add(operation))?;
        // A grant of unknown outcome may happen at any time, so its lease may be missing at any time.
        let Some(grant) = lease.grant.filter(happened) else { continue };
        lease.gone.retain(|read| grant.ret() < read.call());
        lease.lasts(key.as_ref(), &mut early);
        lease.stays_gone(key.as_ref(), grant, &mut revived);
    }
    Ok(vec![early.finish(), revived.finish()])
}

impl<'h> Lease<'h> {
    fn add(&mut self, operation: Operation<'h>) -> Result<(), CollectionError> {
        let wrong = |what: &str| wrong(operation, what.to_owned());
        let f = operation.f();
        if operation.outcome() == Outcome::Fail {
            return Ok(());
        }
        if f == "grant" && self.grant.replace(operation).is_some() {
            return Err(wrong("this lease was granted before: give each lease a key of its own"));
        }
        if f == "revoke" {
            self.revocations.push(operation);
        }
        if f == "revoke" || !happened(&operation) {
            return Ok(());
        }
        let times = operation.call_time().zip(operation.return_time());
        let (began, _) =
            times.ok_or_else(|| wrong("events of leases need a `time`, in nanoseconds"))?;
        match (f, operation.input(), operation.output()) {
            ("alive", _, Value::Bool(true)) => self.alive.push(operation),
            ("alive", _, Value::Bool(false)) => self.gone.push(operation),
            ("alive", ..) => return Err(wrong("`alive` returns true or false")),
            (_, Value::Int(ttl @ 0..), _) => {
                let until = began.saturating_add(MILLISECOND.saturating_mul(ttl as u64));
                self.promise = self.promise.filter(|it| it.0 >= until).or(Some((until, operation)));
            }
            _ => return Err(wrong("the value must be the time to live, in milliseconds")),
        }
        Ok(())
    }

    /// Nobody finds it gone before its time, unless it was revoked.
    fn lasts(&self, key: Option<&Value>, tally: &mut Tally) {
        let Some((until, promise)) = self.promise else { return };
        let revoked = self.revocations.iter().map(|it| it.call()).min().unwrap_or(u32::MAX);
        let left = |read: &Operation<'_>| until.saturating_sub(read.return_time().unwrap_or(until));
        let is_in_time = |read: &&Operation<'_>| left(read) > 0 && read.ret() < revoked;
        tally.tested += self.alive.iter().filter(is_in_time).count() as u64;
        if let Some(read) = self.gone.iter().find(is_in_time) {
            tally.broken(key, || {
                let early = left(read).div_ceil(MILLISECOND);
                let found = told(*read, &format!("found the lease gone {early} ms early"));
                let verb = if promise.f() == "grant" { "was granted" } else { "renewed" };
                let promised = told(promise, &format!("{verb} it for {} ms", promise.input()));
                (format!("{found}: {promised}"), vec![promise.id(), read.id()])
            });
        }
    }

    /// Nobody finds it alive after it was revoked, or found gone.
    fn stays_gone(&self, key: Option<&Value>, grant: Operation<'h>, tally: &mut Tally) {
        let revoked = self.revocations.iter().filter(|it| happened(it) && grant.ret() < it.call());
        let Some(end) = revoked.chain(&self.gone).min_by_key(|it| it.ret()) else { return };
        let is_later = |read: &&Operation<'_>| end.ret() < read.call();
        tally.tested += self.gone.iter().filter(is_later).count() as u64;
        if let Some(read) = self.alive.iter().find(is_later) {
            tally.broken(key, || {
                let did = if end.f() == "revoke" { "revoked it" } else { "found it gone" };
                let (found, ended) = (told(*read, "found the lease alive"), told(*end, did));
                (format!("{found} after {ended}"), vec![end.id(), read.id()])
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::super::Collection;
    use super::super::tests::{history, judged, sentence};

    /// An operation: when it began and ended in milliseconds, its function, its outcome and its value.
    type Line<'a> = (u64, u64, &'a str, &'a str, &'a str);

    const GRANT: Line<'_> = (0, 2, "grant", "ok", "100");

    fn log(lines: &[Line<'_>]) -> String {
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

    fn broken(lines: &[Line<'_>]) -> Vec<&'static str> {
        judged("lease-ttl", &log(lines)).0
    }

    fn gone(at: u64) -> Line<'static> {
        (at, at + 1, "alive", "ok", "false")
    }

    #[test]
    fn a_lease_lasts_as_long_as_it_was_promised_to() {
        assert_eq!(broken(&[GRANT, gone(98)]), ["no-early-expiry"]);
        assert_eq!(broken(&[GRANT, gone(99)]), [""; 0]);
        let renewal = |outcome| (50, 60, "renew", outcome, "100");
        assert_eq!(broken(&[GRANT, renewal("info"), gone(120)]), [""; 0]);
        assert_eq!(
            sentence("lease-ttl", "no-early-expiry", &log(&[GRANT, renewal("ok"), gone(120)])),
            "process 2 found the lease gone 29 ms early (line 6): process 1 renewed it for 100 ms (line 4)"
        );
        let revocation = |outcome| (10, 11, "revoke", outcome, "null");
        assert_eq!(broken(&[GRANT, revocation("info"), gone(20)]), [""; 0]);
        assert_eq!(broken(&[GRANT, revocation("fail"), gone(20)]), ["no-early-expiry"]);
    }

    #[test]
    fn a_lease_that_is_gone_stays_gone() {
        let alive = (200, 201, "alive", "ok", "true");
        assert_eq!(broken(&[GRANT, alive]), [""; 0], "it may last longer");
        assert_eq!(broken(&[GRANT, gone(150), alive]), ["no-revived-leases"]);
        assert_eq!(broken(&[GRANT, (9, 10, "revoke", "ok", "null"), alive]), ["no-revived-leases"]);
        assert_eq!(broken(&[(0, 2, "grant", "info", "100"), gone(150), alive]), [""; 0]);
    }

    #[test]
    fn what_is_no_lease_is_refused() {
        for (log, words) in [
            (log(&[GRANT, GRANT]), "a key of its own"),
            (log(&[(0, 1, "alive", "ok", "5")]), "true or false"),
            (log(&[(0, 1, "renew", "ok", "-1")]), "in milliseconds"),
            ("0 :invoke :grant 5\n0 :ok :grant 5\n".to_owned(), "need a `time`"),
        ] {
            let error = Collection::Lease.judge(&history(&log)).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    proptest! {
        /// Requests and answers take any time, and some answers are lost.
        #[test]
        fn a_correct_store_is_never_blamed(
            steps in vec((0..10, 1_u64..60, 1_u64..90, 1_u64..90, 0..5), 1..25),
        ) {
            let (mut now, mut until, mut lines) = (100, None, Vec::new());
            for (choice, gap, before, after, luck) in steps {
                now += gap;
                let is_alive = until.is_some_and(|until| now < until);
                let outcome = if luck == 0 { "info" } else { "ok" };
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
            prop_assert_eq!(broken(&lines), [""; 0]);
        }
    }
}
