//! The plan of a comparison: what every system gets.

use std::time::Duration;

use rashomon_nemesis::{FaultKinds, FaultPlan, Schedule, Step};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::standing::Candidate;
use crate::plan::Plan;
use crate::script::{Planned, Script};
use crate::streams::{Stream, stream};
use crate::system::System;
use crate::workload::WorkloadName;

/// How long a cluster is left alone before the first operation or fault. A simulated cluster elects its
/// first leader in that time.
pub const WARM_UP: Duration = Duration::from_secs(1);

/// The largest client pool, unless `concurrency` is larger. The databases that Rashomon starts accept 500
/// connections.
const POOL_MAX: u16 = 400;

/// Extra room in the pool, because the gaps between operations are random.
const POOL_HEADROOM: f64 = 1.25;

/// Live or simulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Manner {
    /// Processes, sockets and disks of this machine.
    Live,
    /// Virtual time: the same bytes every time.
    Sim,
}

impl Manner {
    /// The word for it.
    pub fn as_str(self) -> &'static str {
        match self {
            Manner::Live => "live",
            Manner::Sim => "simulated",
        }
    }
}

/// What is the same for all.
#[derive(Clone, Debug, Serialize)]
pub struct Common {
    /// What clients do.
    pub workload: WorkloadName,
    /// The kinds of fault.
    pub nemesis: FaultKinds,
    /// The faults of every run, if they are not drawn from its seed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    /// Whether every operation of a client begins at another node than the one before.
    pub roam: bool,
    /// Number of nodes, of stores that have several.
    pub nodes: u16,
    /// Number of clients that operations are planned for. The rest of the [pool](Self::pool) stands in for
    /// those that are busy.
    pub concurrency: u16,
    /// Operations per second, all clients together.
    pub rate: f64,
    /// How long clients work, in seconds.
    pub time_limit_s: f64,
    /// How long a client waits for one operation, in milliseconds.
    pub operation_timeout_ms: u64,
    /// The seed of the first run; each further run has the next.
    pub seed: u64,
    /// How many runs each system has.
    pub runs: u64,
}

impl Common {
    /// The seeds of the runs.
    pub fn seeds(&self) -> impl Iterator<Item = u64> + use<> {
        let first = self.seed;
        (0..self.runs).map(move |number| first.wrapping_add(number))
    }

    /// Returns the length of a run up to its final reads: the [`WARM_UP`] and the time limit.
    pub fn run_length(&self) -> Duration {
        WARM_UP + Duration::from_secs_f64(self.time_limit_s)
    }

    /// Returns the size of the client pool. Up to a limit of 400, each node has enough clients to keep up the
    /// rate even if every operation times out.
    pub fn pool(&self) -> u16 {
        let (nodes, concurrency) = (self.nodes.max(1), self.concurrency.max(1));
        // Operations go to the planned clients in turn, so the node with most of them gets this share.
        let share = f64::from(concurrency.div_ceil(nodes)) / f64::from(concurrency);
        let in_flight = self.rate * share * self.operation_timeout_ms as f64 / 1e3;
        let per_node = (in_flight * POOL_HEADROOM).ceil() as u16;
        (per_node.min(POOL_MAX / nodes) * nodes).max(concurrency)
    }

    /// Returns the operations and the faults of a seed. Both start after the [`WARM_UP`].
    pub fn drawn(&self, seed: u64) -> (Script, Schedule) {
        let time_limit = Duration::from_secs_f64(self.time_limit_s);
        let clients = (self.concurrency, self.rate);
        let rng = &mut stream(seed, Stream::Operations);
        let script = Script::draw_steady(self.workload, clients, time_limit, rng);
        let delayed = |planned: &Planned| Planned { at: WARM_UP + planned.at, ..planned.clone() };
        let operations = script.operations().iter().map(delayed).collect();
        let operations = Script::new(operations).with_pool(self.pool());
        let drawn = || Schedule::generate(&self.nemesis, seed, time_limit, self.nodes);
        let schedule = self.schedule.clone().unwrap_or_else(drawn);
        // What a schedule leaves open is decided by its own seed, if it has one.
        let open = if schedule.seed() == 0 { seed } else { schedule.seed() };
        let delayed = |step: &Step| {
            (step.at <= time_limit).then(|| Step { at: WARM_UP + step.at, ..step.clone() })
        };
        (operations, schedule.filter_map(delayed).with_seed(open))
    }

    /// The run of a seed for one of the systems. Links between clients and nodes break with those between
    /// nodes: else no client would be on the side of a minority. Clients that go from node to node are on
    /// no side.
    pub fn plan_of(&self, candidate: &Candidate, seed: u64) -> Plan {
        let (operations, schedule) = self.drawn(seed);
        let nodes = candidate.nodes;
        // What names nodes that a store of one node does not have cannot strike it.
        let can_strike = |step: &Step| Schedule::new(0, vec![step.clone()]).check(nodes).is_ok();
        let schedule =
            schedule.filter_map(|step| can_strike(step).then(|| step.clone())).sound(nodes);
        Plan {
            version: crate::version::current().into(),
            store: candidate.profile.name.clone(),
            bug: None,
            guarantees: candidate.guarantees(),
            expected: candidate.expect.is_some(),
            nodes,
            workload: self.workload,
            concurrency: self.concurrency,
            rate: self.rate,
            time_limit_s: self.run_length().as_secs_f64(),
            operation_timeout_ms: self.operation_timeout_ms,
            roam: self.roam,
            client_links: !self.roam,
            trace_nodes: false,
            memory_limit_mib: None,
            seed,
            operations: Some(operations),
            faults: FaultPlan::Given(schedule),
        }
    }

    /// Returns the [plan](Self::plan_of) of a live run on `system`. If its clients are processes, it gets only
    /// `concurrency` of them, because hundreds would starve the store.
    pub fn live_plan_of(&self, system: &dyn System, candidate: &Candidate, seed: u64) -> Plan {
        let mut plan = self.plan_of(candidate, seed);
        if system.has_client_processes() {
            plan.operations = plan.operations.map(|script| script.with_pool(self.concurrency));
        }
        plan
    }

    /// A short name of all operations and faults: who has the same one compared the same.
    pub fn digest(&self) -> String {
        let mut hash = Sha256::new();
        for seed in self.seeds() {
            let (operations, schedule) = self.drawn(seed);
            hash.update(format!("{schedule}\n{operations}\n"));
        }
        hash.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::guarantees::Guarantees;
    use crate::system::Profile;

    fn common() -> Common {
        Common {
            workload: WorkloadName::default(),
            nemesis: "partition,kill".parse().expect("both are known"),
            schedule: None,
            roam: false,
            nodes: 5,
            concurrency: 10,
            rate: 100.0,
            time_limit_s: 20.0,
            operation_timeout_ms: 1_000,
            seed: 7,
            runs: 2,
        }
    }

    #[test]
    fn what_names_a_node_that_is_not_there_is_left_out() {
        let steps = "seed 1; at 1s kill n4; at 2s kill random 1; at 3s restart";
        let schedule = Some(steps.parse().expect("a schedule"));
        let common = Common { schedule, ..common() };
        let steps = |nodes| {
            let candidate = Candidate { nodes, ..candidate() };
            common.plan_of(&candidate, 7).faults.steps().count()
        };
        assert_eq!((steps(5), steps(1)), (3, 2));
    }

    #[test]
    fn the_pool_covers_one_timeout_and_is_bounded() {
        assert_eq!(common().pool(), 125);
        assert_eq!(Common { concurrency: 1, rate: 40.0, ..common() }.pool(), 250, "all at n1");
        assert_eq!(Common { rate: 1e6, ..common() }.pool(), 400);
        assert_eq!(Common { rate: 1e6, nodes: 3, ..common() }.pool(), 399);
        assert_eq!(Common { concurrency: 1_000, ..common() }.pool(), 1_000);
    }

    #[test]
    fn operations_and_faults_start_after_the_warm_up() {
        let schedule = Some("at 0s kill n1; at 20s restart".parse().expect("a schedule"));
        let plan = Common { schedule, ..common() }.plan_of(&candidate(), 7);
        let faults: Vec<Duration> = plan.faults.steps().map(|(_, step)| step.at).collect();
        assert_eq!(faults, [WARM_UP, plan.time_limit()]);
        let script = plan.operations.expect("a comparison has a script");
        assert!(script.operations()[0].at >= WARM_UP);
        assert_eq!(script.pool(), Some(125));
    }

    pub(in super::super) fn candidate() -> Candidate {
        let profile = Profile {
            name: "anything".into(),
            functions: &[],
            faults: FaultKinds::default(),
            guarantees: Guarantees::linearizable(),
            has_leader: true,
            changes_members: false,
            hands_over: false,
            retries_safe: true,
            survives_disk_loss: true,
            trusts_clocks: false,
        };
        Candidate { profile, nodes: 5, expect: None }
    }

    #[test]
    fn the_digest_names_operations_and_faults() {
        let digest = common().digest();
        assert_eq!(digest.len(), 12);
        assert_eq!(digest, common().digest());
        for other in [
            Common { seed: 8, ..common() },
            Common { runs: 3, ..common() },
            Common { nemesis: "kill".parse().expect("it is known"), ..common() },
            Common { rate: 99.0, ..common() },
        ] {
            assert_ne!(digest, other.digest());
        }
    }
}
