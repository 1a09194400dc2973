//! Maelstrom's rules on how many operations must succeed: every echo request, at least one
//! operation of each kind, and the fraction that `--availability` requires.
//!
//! No node can respond while it is killed or paused, so those failures are not counted. A failure
//! during another node's outage counts only towards `--availability`, unless it is an echo, which
//! needs no other node.

use std::collections::BTreeMap;
use std::sync::Arc;

use rashomon_checker::internal::history::mismatch;
use rashomon_harness::operation::{Operation, Outcome};

use super::nodes::process_faults::Unavailable;
use super::protocol::Protocol;

/// Counts of successful and failed operations, using Maelstrom's definition of an operation.
#[derive(Debug, Default)]
pub(super) struct SuccessCounts {
    operations: u64,
    succeeded: u64,
    /// Whether any request got no response in time.
    pub(super) has_timeouts: bool,
    by_function: BTreeMap<Arc<str>, OperationCounts>,
}

#[derive(Debug, Default)]
struct OperationCounts {
    succeeded: u64,
    failed: u64,
    first_error: Option<String>,
}

impl SuccessCounts {
    /// Counts a completed operation.
    pub(super) fn add(
        &mut self,
        protocol: Protocol,
        operation: &Operation,
        outcome: &Outcome,
        unavailable: Unavailable,
    ) {
        let is_ok = matches!(outcome, Outcome::Ok(_));
        if !is_ok && unavailable == Unavailable::OwnNode {
            return;
        }
        match (protocol, &*operation.f) {
            // In Maelstrom, a commit is part of the preceding poll operation, so a failed commit
            // makes that poll count as failed.
            (Protocol::Kafka, "commit") => {
                self.succeeded = self.succeeded.saturating_sub((!is_ok).into());
            }
            // Do not count the final reads: Maelstrom reads all logs in a few final polls, rather
            // than with one operation per log.
            (Protocol::Kafka, "read") => return,
            _ => {
                self.operations += 1;
                self.succeeded += u64::from(is_ok);
            }
        }
        let counts = self.by_function.entry(operation.f.clone()).or_default();
        match outcome {
            Outcome::Ok(_) => counts.succeeded += 1,
            Outcome::Mismatch { .. } => {}
            _ if unavailable == Unavailable::OtherNode && &*operation.f != "echo" => {}
            // A compare-and-set that finds another value or no key is not counted as a failure,
            // because a correct node returns these errors too.
            Outcome::Fail(why)
                if &*operation.f == "cas"
                    && (mismatch::is_error_code(why)
                        || why.starts_with(&super::protocol::error_prefix(20))) => {}
            Outcome::Fail(why) | Outcome::Info(why) => {
                counts.failed += 1;
                counts.first_error.get_or_insert_with(|| why.clone());
            }
        }
    }

    /// Returns the number of operations.
    pub(super) fn operations(&self) -> u64 {
        self.operations
    }

    /// Describes the echo requests that did not succeed, if there are any.
    pub(super) fn describe_lost_echoes(&self) -> Option<String> {
        let OperationCounts { failed, first_error, .. } = self.by_function.get("echo")?;
        let (all, error) = (self.operations, first_error.as_ref()?);
        Some(format!(
            "every echo must succeed, but {failed} of {all} did not; first error: {error}"
        ))
    }

    /// Describes a kind of operation that was tried but never succeeded, if there is one.
    pub(super) fn describe_always_failed(&self) -> Option<String> {
        let mut never = self.by_function.iter().filter(|(_, counts)| counts.succeeded == 0);
        never.find_map(|(f, OperationCounts { failed, first_error, .. })| {
            let error = first_error.as_ref()?;
            Some(format!(
                "each kind of operation must succeed at least once, but no {f} did ({failed} failed); \
                 first error: {error}"
            ))
        })
    }

    /// Describes the shortfall, if less than the fraction `required` of all operations succeeded.
    pub(super) fn describe_unavailability(&self, required: f64) -> Option<String> {
        let (succeeded, all) = (self.succeeded, self.operations);
        (all > 0 && (succeeded as f64 / all as f64) < required).then(|| {
            let percent = required * 100.0;
            format!(
                "only {succeeded} of {all} operations succeeded, but --availability requires {percent} %"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_checker::history::Value;

    use super::*;

    fn count_operations(protocol: Protocol, operations: &[(&str, Option<&str>)]) -> SuccessCounts {
        let mut successes = SuccessCounts::default();
        for (text, error) in operations {
            let outcome = error.map_or(Outcome::Ok(Value::Nil), |it| Outcome::Fail(it.into()));
            successes.add(protocol, &text.parse().expect(text), &outcome, Unavailable::None);
        }
        successes
    }

    #[test]
    fn a_cas_mismatch_does_not_count_as_a_failure() {
        for (error, counts_as_failure) in [
            (mismatch::ANOTHER_VALUE, false),
            ("error 20: no key", false),
            ("error 10: later", true),
        ] {
            let successes = count_operations(Protocol::LinKv, &[("cas x0 1 2", Some(error))]);
            assert_eq!(successes.describe_always_failed().is_some(), counts_as_failure, "{error}");
        }
    }

    #[test]
    fn an_outage_excuses_the_failures_that_it_explains() {
        for (unavailable, broken_rules) in [
            (Unavailable::None, [true, true, true]),
            (Unavailable::OtherNode, [true, true, true]),
            (Unavailable::OwnNode, [false, false, false]),
        ] {
            let (mut counts, echo) = (SuccessCounts::default(), "echo 1".parse().expect("an echo"));
            counts.add(Protocol::Echo, &echo, &Outcome::Info("timeout".into()), unavailable);
            let rules = [
                counts.describe_lost_echoes(),
                counts.describe_always_failed(),
                counts.describe_unavailability(1.0),
            ];
            assert_eq!(rules.map(|it| it.is_some()), broken_rules, "{unavailable:?}");
        }
        let (mut counts, read) = (SuccessCounts::default(), "read x".parse().expect("a read"));
        counts.add(
            Protocol::LinKv,
            &read,
            &Outcome::Fail("no leader".into()),
            Unavailable::OtherNode,
        );
        assert_eq!(counts.describe_always_failed(), None);
    }

    #[test]
    fn a_commit_counts_as_a_part_of_its_poll() {
        let successes = count_operations(
            Protocol::Kafka,
            &[
                ("poll", None),
                ("commit", None),
                ("poll", None),
                ("commit", Some("no")),
                ("read x0", None),
            ],
        );
        assert_eq!((successes.operations, successes.succeeded), (2, 1));
        assert!(
            successes.describe_unavailability(0.5).is_none()
                && successes.describe_unavailability(0.6).is_some()
        );
        assert_eq!(SuccessCounts::default().describe_unavailability(1.0), None);
    }
}
