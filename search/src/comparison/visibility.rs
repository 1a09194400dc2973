//! The replication lag and the time to agree, from the delays that the probe measured.

use rashomon_harness::internal::coordinator::probe::log::{Delays, Ending, RESOLUTION_NS, Sample};
use serde::Serialize;

/// How long writes took to appear at every node. The figures come from a probe that writes keys of
/// its own once, and reads each at every node until it appears. A figure without a sample is absent.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Visibility {
    /// The median time after its acknowledgement for which a read at some node still missed a write,
    /// while no fault was active and the nodes had agreed since the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub median_lag: Option<Delay>,
    /// The longest of those times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worst_lag: Option<Delay>,
    /// The longest lag of the writes that a fault, or the repair after it, may have delayed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worst_lag_in_faults: Option<Delay>,
    /// The longest time from healing the last active fault until every node showed the earlier writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_to_agree: Option<Delay>,
    /// The time by which the longest delays may be wrong, in nanoseconds.
    pub resolution_ns: u64,
    /// Number of the probe's writes that were acknowledged.
    pub writes: u64,
    /// Number of those that some node had not shown by the end of the run, although the probe waited.
    pub unseen_writes: u64,
    /// The share of nodes that showed a write, by the time since its acknowledgement, without faults.
    #[serde(skip)]
    pub calm_curve: Vec<Step>,
    /// The same for the writes that a fault may have delayed.
    #[serde(skip)]
    pub fault_curve: Vec<Step>,
}

/// A measured time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Delay {
    /// The time in nanoseconds. A lag is zero only if no read missed the write.
    pub ns: u64,
    /// Whether the true time is longer, because a fault or the end of the run cut the measurement short.
    pub is_lower_bound: bool,
}

/// Formats the time as `none`, `<1 ms`, `120 ms`, `2.4 s` or `over 30.0 s`.
impl std::fmt::Display for Delay {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.ns / 1_000_000 {
            ms @ ..100 if self.is_lower_bound => write!(f, "over {ms} ms"),
            ms if self.is_lower_bound => write!(f, "over {:.1} s", (ms / 100) as f64 / 10.0),
            0 if self.ns == 0 => f.write_str("none"),
            0 => f.write_str("<1 ms"),
            ms @ 1..1_000 => write!(f, "{ms} ms"),
            ms => write!(f, "{:.1} s", ms as f64 / 1e3),
        }
    }
}

/// A point of a distribution: the `share` of the delays that were at most `ns` nanoseconds.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Step {
    /// A delay.
    pub ns: u64,
    /// A number from 0 to 1.
    pub share: f64,
}

impl Visibility {
    pub(super) fn of(delays: &Delays) -> Self {
        let (calm, disturbed) = (delays.calm.concat(), delays.disturbed.concat());
        let of_writes: Vec<Sample> = delays.calm.iter().filter_map(|lags| slowest(lags)).collect();
        Visibility {
            median_lag: median(of_writes),
            worst_lag: worst(&calm),
            worst_lag_in_faults: worst(&disturbed),
            time_to_agree: worst(&delays.agreements),
            resolution_ns: delays.resolution_ns,
            writes: delays.writes,
            unseen_writes: delays.unseen_writes,
            calm_curve: distribution(calm),
            fault_curve: distribution(disturbed),
        }
    }

    /// Formats the time to agree, as `<100 ms` if it is below the resolution.
    pub fn format_time_to_agree(&self) -> Option<String> {
        let time = self.time_to_agree?;
        Some(match time.is_lower_bound || time.ns >= self.resolution_ns {
            true => time.to_string(),
            false => format!("<{} ms", self.resolution_ns / 1_000_000),
        })
    }
}

/// Returns the lag of a write, given its `lags` at each node.
fn slowest(lags: &[Sample]) -> Option<Sample> {
    let ending = lags.iter().map(|lag| lag.ending).max()?;
    Some(Sample { ending, ..*lags.iter().max()? })
}

/// Returns the longest of `samples`. One that was interrupted counts only if it shows that the
/// complete ones are too short.
fn worst(samples: &[Sample]) -> Option<Delay> {
    let longest = |ending| samples.iter().filter(|sample| sample.ending == ending).max();
    let ns = samples.iter().max()?.ns;
    Some(match (longest(Ending::Complete), longest(Ending::Unfinished)) {
        (Some(complete), None) if ns <= complete.ns.saturating_add(RESOLUTION_NS) => {
            Delay { ns: complete.ns, is_lower_bound: false }
        }
        _ => Delay { ns, is_lower_bound: true },
    })
}

fn median(samples: Vec<Sample>) -> Option<Delay> {
    /// A half, less the rounding errors of a share.
    const HALF: f64 = 0.5 - 1e-9;
    let steps = distribution(samples);
    match steps.iter().find(|step| step.share >= HALF) {
        Some(step) => Some(Delay { ns: step.ns, is_lower_bound: false }),
        None => steps.last().map(|step| Delay { ns: step.ns, is_lower_bound: true }),
    }
}

/// Estimates the distribution of the delays by the method of Kaplan and Meier (1958). Leaving out the
/// incomplete `samples` would favour short delays.
fn distribution(mut samples: Vec<Sample>) -> Vec<Step> {
    samples.sort_unstable();
    let mut longer = 1.0;
    let steps = samples.iter().enumerate().map(|(index, sample)| {
        if sample.ending == Ending::Complete {
            longer *= 1.0 - 1.0 / (samples.len() - index) as f64;
        }
        Step { ns: sample.ns, share: 1.0 - longer }
    });
    steps.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rashomon_harness::internal::coordinator::probe::log::{Delays, Ending, Sample};

    #[test]
    fn the_lag_of_a_write_is_a_lower_bound_unless_it_is_complete_at_every_node() {
        for ending in [Ending::Complete, Ending::Interrupted, Ending::Unfinished] {
            let lags = vec![Sample { ns: 0, ending: Ending::Complete }, Sample { ns: 9, ending }];
            let delays = Delays { calm: vec![lags; 3], ..Delays::default() };
            let is_lower_bound = ending != Ending::Complete;
            assert_eq!(Visibility::of(&delays).median_lag, Some(Delay { ns: 9, is_lower_bound }));
        }
    }
}
