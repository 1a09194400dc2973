//! What the probe saw in one run, and the delays that follow from it.
//!
//! A write's lag at a node lasts from its acknowledgement until the invocation of the last read that
//! missed it there, as in Jepsen's `set-full`. A refused read is no miss. A fault *disturbs* the store
//! from its injection until every node shows the writes from before its healing.

use std::{fs, io};

use rashomon_checker::internal::common::sort;
use serde::{Deserialize, Serialize};

use crate::directory::run_dir::RunDir;
use crate::run_files::version::Versioned;

/// The accuracy of the longest delays in nanoseconds, unless two reads take longer.
pub const RESOLUTION_NS: u64 = 100_000_000;

/// The name of the log in a run's directory.
const FILE_NAME: &str = "probe.json";

/// The probe's writes, and the periods with faults. Times are in nanoseconds since the start of the run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ProbeLog {
    /// The writes that were acknowledged.
    pub(super) writes: Vec<ProbedWrite>,
    pub(super) faults: Vec<FaultPeriod>,
    /// The time from which the probe made further writes after the run, because too few were undisturbed.
    /// It does not wait for all of those, so one that has not appeared is not known to be late.
    pub(super) extended_ns: Option<u64>,
    /// The shortest response time of a read that succeeded.
    pub(super) fastest_read_ns: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ProbedWrite {
    pub(super) invoked_ns: u64,
    pub(super) acknowledged_ns: u64,
    pub(super) nodes: Vec<Sighting>,
}

/// The reads of one write at one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Sighting {
    /// The invocation of the last read that succeeded without the write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_missed_ns: Option<u64>,
    /// The last time at which the node did not show the write, also by not responding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_hidden_ns: Option<u64>,
    pub(super) has_appeared: bool,
}

/// A time during which at least one fault was active.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FaultPeriod {
    pub(super) injected_ns: u64,
    pub(super) healed_ns: Option<u64>,
}

/// How the measurement of a delay ended. Unless it is complete, the delay was longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Ending {
    /// The write appeared, or the nodes agreed.
    Complete,
    /// A fault began, or the probe had seen enough.
    Interrupted,
    /// The run ended.
    Unfinished,
}

/// One measured delay, which is zero only if no read missed the write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sample {
    /// The delay, in nanoseconds.
    pub ns: u64,
    /// Whether that is all of it.
    pub ending: Ending,
}

/// The delays of one or more runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Delays {
    /// For each write that began undisturbed, its lag at each node until the next fault.
    pub calm: Vec<Vec<Sample>>,
    /// For each write that faults disturbed, its lag at each node.
    pub disturbed: Vec<Vec<Sample>>,
    /// The time to agree after each period with faults.
    pub agreements: Vec<Sample>,
    /// Number of writes that were followed.
    pub writes: u64,
    /// Number of writes that some node never showed.
    pub unseen_writes: u64,
    /// The accuracy of the longest delays, in nanoseconds.
    pub resolution_ns: u64,
}

impl Delays {
    /// Adds the delays of another run.
    pub fn add(&mut self, other: &Delays) {
        self.calm.extend_from_slice(&other.calm);
        self.disturbed.extend_from_slice(&other.disturbed);
        self.agreements.extend_from_slice(&other.agreements);
        self.writes += other.writes;
        self.unseen_writes += other.unseen_writes;
        self.resolution_ns = self.resolution_ns.max(other.resolution_ns);
    }

    /// Returns whether the writes that appeared everywhere undisturbed, one in each `interval`, span twice
    /// the longest such lag. They have then met every phase of a periodic sync.
    pub(super) fn covers_calm_lag(&self, interval: u64) -> bool {
        let is_complete =
            |lags: &&Vec<Sample>| lags.iter().all(|lag| lag.ending == Ending::Complete);
        let span = self.calm.iter().filter(is_complete).count() as u64 * interval;
        self.calm.iter().flatten().max().is_some_and(|longest| span > 2 * longest.ns)
    }
}

impl ProbedWrite {
    fn has_appeared(&self) -> bool {
        self.nodes.iter().all(|sighting| sighting.has_appeared)
    }

    /// Returns the lag at each node that answered a read, up to the time `limit`.
    fn lags(&self, limit: u64) -> Vec<Sample> {
        let lag = |sighting: &Sighting| {
            let Some(missed) = sighting.last_missed_ns else {
                return sighting.has_appeared.then_some(Sample { ns: 0, ending: Ending::Complete });
            };
            let ending = match sighting.has_appeared {
                _ if missed >= limit => Ending::Interrupted,
                true => Ending::Complete,
                false => Ending::Unfinished,
            };
            Some(Sample {
                ns: missed.min(limit).saturating_sub(self.acknowledged_ns).max(1),
                ending,
            })
        };
        self.nodes.iter().filter_map(lag).collect()
    }
}

impl ProbeLog {
    /// Reads the log in `directory`, if the run had a probe.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is damaged.
    pub fn read(directory: &RunDir) -> io::Result<Option<Self>> {
        let path = directory.path().join(FILE_NAME);
        match fs::read(&path).and_then(|json| Ok(serde_json::from_slice(&json)?)) {
            Ok(log) => Ok(Some(log)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io::Error::other(format!(
                "cannot read {}: {error}; remove the file to leave out its figures",
                path.display()
            ))),
        }
    }

    /// Writes the log into `directory`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, directory: &RunDir) -> io::Result<()> {
        fs::write(directory.path().join(FILE_NAME), serde_json::to_vec(&Versioned::new(self))?)
    }

    /// Computes the lag of each write, and the time to agree after each period with faults.
    pub fn delays(&self) -> Delays {
        let mut writes: Vec<&ProbedWrite> = self.writes.iter().collect();
        sort::by(&mut writes, |write| write.invoked_ns);
        let is_extra =
            |write: &ProbedWrite| self.extended_ns.is_some_and(|ns| write.invoked_ns >= ns);
        let is_unseen = |write: &&&ProbedWrite| !write.has_appeared() && !is_extra(write);
        let unseen_writes = writes.iter().filter(is_unseen).count() as u64;
        let mut delays = Delays { writes: writes.len() as u64, unseen_writes, ..Delays::default() };
        // At least every second read at a node is that of the oldest write.
        let two_reads = self.fastest_read_ns.unwrap_or(0).saturating_mul(2);
        delays.resolution_ns = two_reads.max(RESOLUTION_NS);
        let mut writes = writes.into_iter().peekable();
        // The last time at which a node did not show one of the writes so far, and whether all appeared.
        let mut last_hidden = 0;
        let mut have_appeared = true;
        let mut disturbed_until = None;
        // Each round takes the writes up to a healing, and the last one the rest.
        for index in 0..=self.faults.len() {
            let injection = |index| {
                self.faults.get(index).map_or(u64::MAX, |period: &FaultPeriod| period.injected_ns)
            };
            let healed = self.faults.get(index).and_then(|period| period.healed_ns);
            let end = healed.unwrap_or(u64::MAX);
            while let Some(write) = writes.next_if(|write| write.invoked_ns <= end) {
                let mut lags = write.lags(injection(index));
                let is_calm = Some(write.invoked_ns) > disturbed_until
                    && write.acknowledged_ns < injection(index);
                if !is_calm || lags.iter().any(|lag| lag.ending == Ending::Interrupted) {
                    delays.disturbed.push(write.lags(u64::MAX));
                }
                for lag in lags.iter_mut().filter(|_| is_extra(write)) {
                    lag.ending = lag.ending.min(Ending::Interrupted);
                }
                delays.calm.extend((is_calm && !lags.is_empty()).then_some(lags));
                let hidden = write.nodes.iter().filter_map(|sighting| sighting.last_hidden_ns);
                last_hidden = hidden.fold(last_hidden, u64::max);
                have_appeared &= write.has_appeared();
            }
            let Some(healed) = healed.filter(|_| delays.writes > 0) else { break };
            let ending = match have_appeared {
                false => Ending::Unfinished,
                true if last_hidden >= injection(index + 1) => Ending::Interrupted,
                true => Ending::Complete,
            };
            let ns = last_hidden.min(injection(index + 1)).saturating_sub(healed);
            delays.agreements.push(Sample { ns, ending });
            disturbed_until = Some(last_hidden.max(healed));
        }
        delays
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a write that one node missed until `last_missed`.
    fn write(invoked_ns: u64, last_missed: u64, has_appeared: bool) -> ProbedWrite {
        let missed = Some(last_missed);
        let nodes = vec![Sighting { last_missed_ns: missed, last_hidden_ns: missed, has_appeared }];
        ProbedWrite { invoked_ns, acknowledged_ns: invoked_ns + 1, nodes }
    }

    fn lengths(lags: &[Vec<Sample>]) -> Vec<u64> {
        lags.iter().flatten().map(|lag| lag.ns).collect()
    }

    #[test]
    fn a_fault_disturbs_writes_until_the_nodes_agree() {
        let faults = vec![FaultPeriod { injected_ns: 20, healed_ns: Some(50) }];
        let writes = vec![write(30, 80, true), write(60, 81, true), write(90, 93, true)];
        let delays = ProbeLog { writes, faults, ..ProbeLog::default() }.delays();
        assert_eq!(lengths(&delays.disturbed), [49, 20]);
        assert_eq!(lengths(&delays.calm), [2]);
        assert_eq!(lengths(&[delays.agreements]), [30]);
    }

    #[test]
    fn a_write_is_unseen_only_if_the_probe_has_waited_for_it() {
        let writes = vec![write(10, 99, false), write(20, 30, true), write(60, 99, false)];
        for (extended_ns, unseen) in [(None, 2), (Some(50), 1)] {
            let log = ProbeLog { writes: writes.clone(), extended_ns, ..ProbeLog::default() };
            assert_eq!(log.delays().unseen_writes, unseen);
        }
    }
}
