//! Tracks acknowledged writes in eventually consistent workloads: the data that every node must
//! eventually have, and how long it took to propagate.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::history::Value;
use rashomon_harness::internal::operation::statistics::Latency;
use rashomon_harness::operation::{Operation, Outcome};
use tokio::time::Instant;

use crate::maelstrom::success_rules::SuccessCounts;

/// The acknowledged writes, and the times of the reads that did not return them.
#[derive(Debug, Default)]
pub(crate) struct AcknowledgedWrites {
    pub(crate) successes: SuccessCounts,
    elements: BTreeMap<Value, AcknowledgedElement>,
    /// The acknowledged messages of each log.
    logs: BTreeMap<Value, BTreeSet<Value>>,
}

#[derive(Debug)]
struct AcknowledgedElement {
    acknowledged: Instant,
    /// Invocation time of the last read that did not return this set element.
    missed: Option<Instant>,
}

impl AcknowledgedWrites {
    /// Records a completed operation.
    pub(crate) fn record(&mut self, operation: &Operation, outcome: &Outcome, invoked_at: Instant) {
        match (&*operation.f, outcome) {
            ("add", Outcome::Ok(_)) => {
                let element = AcknowledgedElement { acknowledged: Instant::now(), missed: None };
                self.elements.insert(operation.value.clone(), element);
            }
            ("send", Outcome::Ok(_)) => {
                let log = self.logs.entry(operation.key.clone().unwrap_or_default());
                log.or_default().insert(operation.value.clone());
            }
            ("read", Outcome::Ok(value)) => {
                let present: BTreeSet<&Value> = value.as_list().into_iter().flatten().collect();
                for (value, element) in &mut self.elements {
                    if element.acknowledged < invoked_at && !present.contains(value) {
                        element.missed = element.missed.max(Some(invoked_at));
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns the keys of the logs that have acknowledged messages.
    pub(crate) fn keys(&self) -> Vec<Value> {
        self.logs.keys().cloned().collect()
    }

    /// Describes the acknowledged messages that are missing from `result`, the result of reading a
    /// whole log.
    pub(crate) fn describe_missing_messages(
        &self,
        read: &Operation,
        result: &Value,
    ) -> Option<String> {
        let key = read.key.as_ref()?;
        let messages = result.as_list().into_iter().flatten();
        let present = messages.filter_map(|pair| pair.as_list()?.last()).collect();
        let missing = describe_missing(self.logs.get(key).into_iter().flatten(), &present);
        missing.map(|missing| format!("{missing} in the log {}", key.name()))
    }

    /// Returns the distribution of propagation delays. An element's delay is the time from the
    /// acknowledgement of its `add` to the last read that did not return it.
    pub(crate) fn propagation_delays(&self) -> Option<Latency> {
        let delay = |element: &AcknowledgedElement| {
            let missed = element.missed?;
            Some(missed.duration_since(element.acknowledged).as_nanos())
        };
        let delays = self.elements.values().map(|it| delay(it).unwrap_or(0));
        Latency::of(delays.map(|ns| u64::try_from(ns).unwrap_or(u64::MAX)).collect())
    }
}

/// Describes the `values` that are not in `present`, naming the first.
fn describe_missing<'a>(
    values: impl Iterator<Item = &'a Value>,
    present: &BTreeSet<&Value>,
) -> Option<String> {
    let mut missing = values.filter(|value| !present.contains(value));
    let first = missing.next()?;
    Some(match missing.count() {
        0 => format!("does not have {first}"),
        more => format!("does not have {first} and {more} others"),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_read_that_misses_an_acknowledged_element_counts_as_a_delay() {
        let mut observations = AcknowledgedWrites::default();
        let (invoked_at, later) = (Instant::now(), Instant::now() + Duration::from_secs(3));
        let list = |items: &[i64]| Value::list(items.iter().copied().map(Value::Int));
        for (text, outcome) in [
            ("add 1", Outcome::Ok(Value::Int(1))),
            ("add 2", Outcome::Ok(Value::Int(2))),
            ("add 3", Outcome::Info("slow".into())),
        ] {
            observations.record(&text.parse().expect(text), &outcome, invoked_at);
        }
        observations.record(&"read".parse().expect("a read"), &Outcome::Ok(list(&[2])), later);
        let delays = observations.propagation_delays().expect("there are elements");
        assert!(delays.p50_ns == 0 && delays.max_ns > 2_000_000_000, "{delays:?}");
    }
}
