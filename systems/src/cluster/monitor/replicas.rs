//! Compares the state that each replica reports, once all replicas have applied the same log.
//!
//! Nodes respond at different moments, and may still be installing a snapshot. A difference
//! therefore counts only if no value changes for [`MIN_DIFFERENCE_DURATION`].

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::Node;

/// Time for which a difference between replicas must stay unchanged before it is reported.
const MIN_DIFFERENCE_DURATION: Duration = Duration::from_secs(3);
/// Number of times that a difference between replicas must be observed before it is reported.
/// Elapsed time alone is not enough, because the whole machine may have stalled.
const MIN_OBSERVATIONS: u32 = 5;

/// Properties of a replica's data, such as its revision, by name. Replicas are compared only on
/// properties with the same name, so the name says at which point the value was measured, as in
/// "message count at sequence 9".
pub(crate) type ReplicaProperties = BTreeMap<String, String>;

/// The result of comparing the replicas once.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReplicaComparison {
    /// The replicas are equal, or a difference was reported before.
    Done,
    /// The replicas differ as described, but may still converge.
    Pending(String),
    Diverged(Finding),
}

/// The state of the replica comparison for one cluster.
#[derive(Debug, Default)]
pub(super) struct ReplicaComparer {
    /// The current difference, the time of its first observation, and the number of observations.
    suspect: Option<(String, Instant, u32)>,
    has_reported: bool,
}

impl ReplicaComparer {
    pub(super) fn observe(
        &mut self,
        replicas: &BTreeMap<Node, ReplicaProperties>,
        now: Instant,
    ) -> ReplicaComparison {
        let previous = self.suspect.take();
        let Some(difference) = describe_differences(replicas).filter(|_| !self.has_reported) else {
            return ReplicaComparison::Done;
        };
        let (since, count) = match previous {
            Some((known, since, count)) if known == difference => (since, count + 1),
            _ => (now, 1),
        };
        let message = format!("replicas differ after applying the same log: {difference}");
        if now < since + MIN_DIFFERENCE_DURATION || count < MIN_OBSERVATIONS {
            self.suspect = Some((difference, since, count));
            return ReplicaComparison::Pending(message);
        }
        self.has_reported = true;
        ReplicaComparison::Diverged(
            Finding::new(FindingKind::NotRecovered, message).named("replicas-differ"),
        )
    }
}

/// Describes each property on which the replicas disagree.
fn describe_differences(replicas: &BTreeMap<Node, ReplicaProperties>) -> Option<String> {
    let mut properties: BTreeMap<&str, BTreeMap<&str, Vec<String>>> = BTreeMap::new();
    for (node, replica) in replicas {
        for (name, value) in replica {
            properties.entry(name).or_default().entry(value).or_default().push(node.to_string());
        }
    }
    let mut differences = Vec::new();
    for (name, values) in properties.iter().filter(|(_, values)| values.len() > 1) {
        let values = values.iter().map(|(value, nodes)| format!("{value} at {}", nodes.join(", ")));
        differences.push(format!("the {name} is {}", values.collect::<Vec<_>>().join(" but ")));
    }
    (!differences.is_empty()).then(|| differences.join("; "))
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    /// Feeds a sequence of observations, `seconds` apart, to the replica comparison. Each
    /// observation has one digit per node, or `-` for no value. Returns one character per result,
    /// and the message of the finding.
    fn feed_observations(steps: &str, seconds: u64) -> (String, Option<String>) {
        let (mut replicas, start, mut message) = (ReplicaComparer::default(), Instant::now(), None);
        let observe = |(index, step): (u64, &str)| {
            let values = (1..).map(Node).zip(step.chars()).filter(|(_, value)| *value != '-');
            let values = values.map(|(node, it)| (node, [("revision".into(), it.into())].into()));
            match replicas.observe(&values.collect(), start + Duration::from_secs(index * seconds))
            {
                ReplicaComparison::Done => '=',
                ReplicaComparison::Pending(_) => '?',
                ReplicaComparison::Diverged(finding) => {
                    message = Some(finding.message);
                    '!'
                }
            }
        };
        let results = (0..).zip(steps.split(' ')).map(observe).collect();
        (results, message)
    }

    #[test]
    fn a_replica_difference_is_reported_once_and_only_if_it_persists() {
        for (steps, seconds, expected) in [
            ("777 7-7", 1, "=="),
            ("767 767 767 767 767 767", 1, "????!="),
            ("767 767 767 767 767 767", 0, "??????"),
            ("767 767", 60, "??"),
            ("727 737 747 757 767 777", 1, "?????="),
            ("767 767 767 777 767 767", 1, "???=??"),
        ] {
            assert_eq!(feed_observations(steps, seconds).0, expected, "{steps}");
        }
        assert_eq!(
            feed_observations("767 767 767 767 767", 1).1.unwrap(),
            "replicas differ after applying the same log: the revision is 6 at n2 but 7 at n1, n3"
        );
    }
}
