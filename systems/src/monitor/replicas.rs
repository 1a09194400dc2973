//! Compares the state that each replica reports, once all replicas have applied the same log.
//!
//! Nodes respond at different moments, and may still be installing a snapshot. A difference
//! therefore counts only if no value changes for [`STABLE_FOR`].

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rashomon_checker::verdict::{Finding, FindingKind};
use rashomon_nemesis::Node;

/// Time for which a difference between replicas must stay unchanged before it is reported.
const STABLE_FOR: Duration = Duration::from_secs(3);
/// Number of times that a difference between replicas must be observed before it is reported.
/// Elapsed time alone is not enough, because the whole machine may have stalled.
const MIN_OBSERVATIONS: u32 = 5;

/// A replica's properties by name, such as its revision. Only properties with the same name are
/// compared, so a name includes the context of its value, as in "message count at sequence 9".
pub(crate) type Replica = BTreeMap<String, String>;

/// The result of comparing the replicas once.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    /// The replicas are equal, or a difference was reported before.
    Done,
    /// The replicas differ as described, but may still converge.
    Pending(String),
    Diverged(Finding),
}

/// The state of the replica comparison for one cluster.
#[derive(Debug, Default)]
pub(super) struct Replicas {
    /// The current difference, the time of its first observation, and the number of observations.
    suspect: Option<(String, Instant, u32)>,
    has_reported: bool,
}

impl Replicas {
    pub(super) fn observe(
        &mut self,
        replicas: &BTreeMap<Node, Replica>,
        now: Instant,
    ) -> Comparison {
        let previous = self.suspect.take();
        let Some(difference) = difference(replicas).filter(|_| !self.has_reported) else {
            return Comparison::Done;
        };
        let (since, count) = match previous {
            Some((known, since, count)) if known == difference => (since, count + 1),
            _ => (now, 1),
        };
        let message = format!("replicas differ after applying the same log: {difference}");
        if now < since + STABLE_FOR || count < MIN_OBSERVATIONS {
            self.suspect = Some((difference, since, count));
            return Comparison::Pending(message);
        }
        self.has_reported = true;
        Comparison::Diverged(
            Finding::new(FindingKind::NotRecovered, message).named("replicas-differ"),
        )
    }
}

/// Describes each property on which the replicas disagree.
fn difference(replicas: &BTreeMap<Node, Replica>) -> Option<String> {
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
    use super::*;

    /// Feeds a sequence of observations, `seconds` apart, to the replica comparison. Each
    /// observation has one digit per node, or `-` for no value. Returns one character per result,
    /// and the message of the finding.
    fn play(steps: &str, seconds: u64) -> (String, Option<String>) {
        let (mut replicas, start, mut message) = (Replicas::default(), Instant::now(), None);
        let observe = |(index, step): (u64, &str)| {
            let values = (1..).map(Node).zip(step.chars()).filter(|(_, value)| *value != '-');
            let values = values.map(|(node, it)| (node, [("revision".into(), it.into())].into()));
            match replicas.observe(&values.collect(), start + Duration::from_secs(index * seconds))
            {
                Comparison::Done => '=',
                Comparison::Pending(_) => '?',
                Comparison::Diverged(finding) => {
                    message = Some(finding.message);
                    '!'
                }
            }
        };
        let results = (0..).zip(steps.split(' ')).map(observe).collect();
        (results, message)
    }

    #[test]
    fn only_a_stable_difference_is_reported_and_only_once() {
        for (steps, seconds, expected) in [
            ("777 7-7", 1, "=="),
            ("767 767 767 767 767 767", 1, "????!="),
            ("767 767 767 767 767 767", 0, "??????"),
            ("767 767", 60, "??"),
            ("727 737 747 757 767 777", 1, "?????="),
            ("767 767 767 777 767 767", 1, "???=??"),
        ] {
            assert_eq!(play(steps, seconds).0, expected, "{steps}");
        }
        assert_eq!(
            play("767 767 767 767 767", 1).1.unwrap(),
            "replicas differ after applying the same log: the revision is 6 at n2 but 7 at n1, n3"
        );
    }
}
