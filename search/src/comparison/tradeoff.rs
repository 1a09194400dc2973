//! Classifies a store's measured trade-off, and describes it in sentences.
//!
//! During a partition, a store either serves both sides and lets them diverge, or rejects requests
//! on one side (Gilbert and Lynch, "Brewer's Conjecture and the Feasibility of Consistent,
//! Available, Partition-Tolerant Web Services", 2002). Without a partition, it either responds from
//! a local replica or coordinates first (Abadi, "Consistency Tradeoffs in Modern Distributed
//! Database System Design", 2012).

use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, Status};
use rashomon_harness::internal::text::figures::count;
use serde::Serialize;

use super::plan::Mode;
use super::summary::{RequestStats, StoreSummary};

/// The side of the CAP or PACELC trade-off that a store favoured in the measured runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Choice {
    /// The store rejected or delayed requests to stay consistent.
    Consistency,
    /// The store served the minority side, and was not linearizable.
    Availability,
    /// The store returned stale reads even without faults.
    Latency,
    /// The store was both available and linearizable.
    Both,
    /// The store was neither available nor linearizable.
    Neither,
    /// Undecided, because too few requests succeeded before the first fault.
    Busy,
    /// The runs did not test this trade-off.
    #[default]
    Untested,
}

/// A store's PACELC classification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Tradeoff {
    /// The trade-off during partitions.
    pub partition: Choice,
    /// The trade-off while no fault was active.
    pub calm: Choice,
}

/// Minimum number of requests needed to classify a store under PACELC.
const MIN_REQUESTS: u64 = 20;
/// A side of a partition counts as available if its availability is at least this fraction of the
/// availability without faults, in every run.
const AVAILABLE_FRACTION: f64 = 0.95;
/// Minimum availability before the first fault. Below it, the effect of faults cannot be measured.
const MIN_BASELINE_AVAILABILITY: f64 = 0.5;

impl Tradeoff {
    /// Classifies a store by the results of its runs.
    pub(crate) fn of(summary: &StoreSummary) -> Self {
        let linearizable =
            summary.ladder.get(LINEARIZABLE).map_or(Status::Unknown, |entry| entry.status());
        let minority = &summary.cost.minority;
        let before = &summary.cost.before;
        let baseline = before.availability.filter(|_| before.due >= MIN_REQUESTS).unwrap_or(1.0);
        let is_available = |side: &RequestStats| {
            side.availability.is_some_and(|share| share >= AVAILABLE_FRACTION * baseline)
        };
        let mut sides = summary.by_run.iter().map(|run| &run.cost.minority);
        let available = is_available(minority)
            && sides.all(|side| {
                side.due < MIN_REQUESTS || side.availability.is_none() || is_available(side)
            });
        let partition = match (linearizable, available) {
            _ if baseline < MIN_BASELINE_AVAILABILITY => Choice::Busy,
            _ if minority.due < MIN_REQUESTS || minority.availability.is_none() => Choice::Untested,
            (Status::Unknown, _) => Choice::Untested,
            (Status::Held, true) => Choice::Both,
            (Status::Held, false) => Choice::Consistency,
            (Status::Violated, true) => Choice::Availability,
            (Status::Violated, false) => Choice::Neither,
        };
        let age = &summary.age;
        let lag = summary.visibility.as_ref().and_then(|probe| probe.worst_lag);
        let calm = match linearizable {
            // Do not classify if there are too few reads, or if the staleness of most reads is
            // unknown, as when they return concurrent versions (siblings).
            _ if age.reads < MIN_REQUESTS || age.reads < age.unjudged => Choice::Untested,
            Status::Unknown => Choice::Untested,
            _ if age.stale_in_calm > 0 || lag.is_some_and(|lag| lag.ns > 0) => Choice::Latency,
            // A single node needs no coordination, so it has no trade-off between latency and
            // consistency.
            _ if summary.nodes == 1 => Choice::Both,
            _ => Choice::Consistency,
        };
        Tradeoff { partition, calm }
    }

    /// Returns the PACELC notation, such as `PC/EC` or `PA/EL`. A dash marks an unclassified half.
    pub fn pacelc(self) -> String {
        let partition = match self.partition {
            Choice::Consistency => "PC",
            Choice::Availability => "PA",
            _ => "P–",
        };
        let calm = match self.calm {
            Choice::Consistency => "EC",
            Choice::Latency => "EL",
            _ => "E–",
        };
        format!("{partition}/{calm}")
    }
}

/// Returns a few summary sentences for each store.
pub(crate) fn sentences(standings: &[StoreSummary], _manner: Mode) -> Vec<String> {
    let describe = |store: &StoreSummary| {
        let mut parts = vec![
            availability_sentence(store),
            lag_sentence(store).unwrap_or_default(),
            staleness_sentence(store),
            partition_sentence(store),
        ];
        parts.retain(|sentence| !sentence.is_empty());
        format!("{}: {}", store.label, parts.join(" "))
    };
    standings.iter().map(describe).collect()
}

fn availability_sentence(summary: &StoreSummary) -> String {
    let during = &summary.cost.during;
    match during.due {
        0 => "no fault was injected, so availability during faults is unknown.".into(),
        _ if during.availability.is_none() => {
            "its clients were too few to measure availability during faults.".into()
        }
        _ => {
            let sent = count(during.sent() as usize);
            format!("served {} of {sent} requests during faults.", percent(during))
        }
    }
}

fn staleness_sentence(summary: &StoreSummary) -> String {
    let age = &summary.age;
    let reads = match age.unjudged {
        0 => format!("{} reads", count(age.reads as usize)),
        _ => format!("{} measurable reads", count(age.reads as usize)),
    };
    match age.stale {
        _ if !age.is_measured() => String::new(),
        0 => format!("None of {reads} was stale."),
        // The anomalies give the count, which includes the contention runs.
        stale => {
            let share = (stale * 1000).div_ceil(age.reads) as f64 / 10.0;
            let when = if age.stale_in_calm > 0 { "also outside" } else { "only during" };
            format!("{share:.1} % of {reads} were stale, {when} faults.")
        }
    }
}

fn lag_sentence(summary: &StoreSummary) -> Option<String> {
    let visibility = summary.visibility.as_ref()?;
    let lags = [
        (visibility.worst_lag, "without faults"),
        (visibility.worst_lag_in_faults, "during faults"),
    ];
    let measured = lags.into_iter().filter_map(|(lag, when)| Some((lag?, when)));
    let lags: Vec<String> =
        measured.filter(|(lag, _)| lag.ns > 0).map(|(lag, when)| format!("{lag} {when}")).collect();
    let mut sentence = match visibility.writes {
        0 => return None,
        _ if lags.is_empty() => "It had no replication lag.".to_owned(),
        _ => format!("The longest replication lag was {}.", lags.join(", and ")),
    };
    if let Some(time) = visibility.format_time_to_agree() {
        sentence += &format!(" The longest time to agree after a heal was {time}.");
    }
    Some(sentence)
}

fn partition_sentence(summary: &StoreSummary) -> String {
    let cost = &summary.cost;
    let choice = match summary.reading.partition {
        Choice::Untested => return String::new(),
        Choice::Consistency => "it favoured consistency",
        Choice::Availability => "it favoured availability",
        Choice::Both | Choice::Latency => "it stayed both consistent and available in these runs",
        Choice::Neither => "it was neither linearizable nor fully available",
        Choice::Busy => {
            "it cannot be classified, because it served too few requests before the first fault"
        }
    };
    format!(
        "During partitions it served {} on the minority side and {} on the majority side: {choice}.",
        percent(&cost.minority),
        percent(&cost.majority),
    )
}

/// Formats availability as `99.8 %`, or `–` if there is none.
pub fn percent(share: &RequestStats) -> String {
    match share.availability {
        None => "–".into(),
        // Round down, so that only full availability prints as 100 %.
        Some(part) if part < 1.0 => format!("{:.1} %", (part * 1000.0).floor() / 10.0),
        Some(_) => "100 %".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::comparison::plan::tests::candidate;
    use rashomon_harness::internal::workload::name::WorkloadName;

    #[test]
    fn a_store_that_was_unavailable_before_the_faults_is_not_classified() {
        let mut summary = StoreSummary::new(&candidate(), WorkloadName::default());
        (summary.cost.before.due, summary.cost.before.availability) = (100, Some(0.3));
        summary.reading = Tradeoff::of(&summary);
        let sentence = partition_sentence(&summary);
        assert!(sentence.contains("served too few requests before the first fault"), "{sentence}");
    }

    #[test]
    fn a_store_is_available_only_if_its_minority_was_in_every_run_with_enough_requests() {
        for (due, availability, expected) in [
            (20, 1.0, Choice::Availability),
            (20, 0.0, Choice::Neither),
            (19, 0.0, Choice::Availability),
        ] {
            let mut summary = StoreSummary::new(&candidate(), WorkloadName::default());
            summary.ladder.0.iter_mut().for_each(|guarantee| guarantee.violated = 1);
            summary.cost.minority.due = 1_000;
            summary.cost.minority.availability = Some(0.98);
            let mut run = summary.totals();
            run.cost.minority.due = due;
            run.cost.minority.availability = Some(availability);
            summary.by_run = vec![summary.totals(), run];
            assert_eq!(Tradeoff::of(&summary).partition, expected, "{availability} of {due}");
        }
    }
}
