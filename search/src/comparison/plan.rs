//! The seeds, operations and faults that all stores in a comparison share.

use std::time::Duration;

use rashomon_harness::internal::workload::arrivals::{Load, SteadyLoad};
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{FaultKinds, FaultPlan, Schedule};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::summary::Candidate;

/// Delay before the first operation or fault, during which a simulated cluster elects its first
/// leader.
pub const WARM_UP: Duration = Duration::from_secs(1);

/// Maximum number of seeds.
pub const RUNS_MAX: u64 = 100_000;

/// Maximum size of the client pool, unless `concurrency` is larger. The databases that Rashomon
/// starts accept 500 connections.
const POOL_MAX: u16 = 400;

/// Maximum size of a pool of client programs, unless the user has chosen one. More processes would starve
/// the store.
const PROGRAM_POOL_MAX: u16 = 40;

/// Factor by which the client pool is oversized, because operations arrive at random intervals.
const POOL_HEADROOM: f64 = 1.25;

/// The value of [`SharedPlan::spare_clients`] in a new plan. At a low rate, the headroom is less than a burst.
pub const SPARE_CLIENTS: u16 = 6;

/// The share of its nominal rate that a pool is trusted with. A small pool feels bursts more, and a client
/// program must restart after each timeout.
const SUSTAINED_SHARE: f64 = 0.75;

/// The number of a run's operations that enter the digest. Those suffice to notice another generator.
const DIGESTED_OPERATIONS: usize = 20_000;

/// Whether runs are live or simulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Real processes, sockets and disks.
    Live,
    /// Deterministic simulation in virtual time.
    Sim,
}

impl Mode {
    /// Returns `live` or `simulated`.
    pub fn as_str(self) -> &'static str {
        match self {
            Mode::Live => "live",
            Mode::Sim => "simulated",
        }
    }
}

/// The settings that all stores in a comparison share.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SharedPlan {
    /// The workload.
    pub workload: WorkloadName,
    /// The kinds of fault.
    pub nemesis: FaultKinds,
    /// A fixed schedule for every run. Without one, faults are generated from the seed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    /// Whether clients switch to another node for each operation.
    pub roam: bool,
    /// Number of nodes. Ignored for single-node stores.
    pub nodes: u16,
    /// Number of clients that operations are assigned to. When such a client is busy, a spare
    /// client from the pool takes the operation.
    pub concurrency: u16,
    /// Minimum number of clients that the pool has for each node, beyond those that the rate keeps busy.
    #[serde(default)]
    pub spare_clients: u16,
    /// Operations per second, all clients together.
    pub rate: f64,
    /// The rate before it was lowered for a pool of client programs. The runs that only look for
    /// violations keep it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub full_rate: Option<f64>,
    /// Duration of the workload, in seconds.
    pub time_limit_s: f64,
    /// Timeout of one operation, in milliseconds.
    pub operation_timeout_ms: u64,
    /// The seed of the first run. Later runs count up from it.
    pub seed: u64,
    /// Number of runs per store.
    pub runs: u64,
}

impl SharedPlan {
    /// Returns whether a command could have had this plan, which a stored file may not.
    pub fn is_possible(&self) -> bool {
        (1.0..=3_600.0).contains(&self.time_limit_s)
            && (0.01..=100_000.0).contains(&self.rate)
            && (1..=RUNS_MAX).contains(&self.runs)
            && self.nodes > 0
    }

    /// Returns the seed of each run.
    pub fn seeds(&self) -> impl Iterator<Item = u64> + use<> {
        let first = self.seed;
        (0..self.runs).map(move |number| first.wrapping_add(number))
    }

    /// Returns the length of a run up to its final reads: the [`WARM_UP`] and the time limit.
    pub fn run_length(&self) -> Duration {
        WARM_UP + Duration::from_secs_f64(self.time_limit_s)
    }

    /// Returns the number of clients that the busiest node needs for each request per second, if every
    /// operation times out.
    fn clients_per_rate(&self) -> f64 {
        let (nodes, concurrency) = (self.nodes.max(1), self.concurrency.max(1));
        // Operations are assigned to clients round-robin, so this is the share of operations sent
        // to the node with the most clients.
        let share = f64::from(concurrency.div_ceil(nodes)) / f64::from(concurrency);
        share * self.operation_timeout_ms as f64 / 1e3 * POOL_HEADROOM
    }

    /// Returns the size of the client pool. Each node gets enough clients to sustain the request
    /// rate even if every operation times out, up to `clients_max` in total.
    fn pool_within(&self, clients_max: u16) -> u16 {
        let nodes = self.nodes.max(1);
        let with_headroom = self.rate * self.clients_per_rate();
        let with_spares = with_headroom / POOL_HEADROOM + f64::from(self.spare_clients);
        let per_node = with_headroom.max(with_spares).ceil() as u16;
        (per_node.min(clients_max / nodes) * nodes).max(self.concurrency).max(1)
    }

    fn pool(&self) -> u16 {
        self.pool_within(POOL_MAX)
    }

    /// Returns the default size of a pool of client programs.
    pub fn program_pool(&self) -> u16 {
        let full = SharedPlan { rate: self.full_rate.unwrap_or(self.rate), ..self.clone() };
        // A client that roams may have a program for each node.
        full.pool_within(if self.roam { 0 } else { PROGRAM_POOL_MAX })
    }

    /// Returns a rate that `pool` clients sustain, even if every operation times out.
    pub fn rate_sustained_by(&self, pool: u16) -> f64 {
        let per_node = (pool / self.nodes.max(1)).max(1);
        let rate = f64::from(per_node) * SUSTAINED_SHARE / self.clients_per_rate();
        if rate >= 1.0 { rate.floor() } else { (rate * 100.0).ceil() / 100.0 }
    }

    /// Generates the operations and the fault schedule for `seed`. Both start after the
    /// [`WARM_UP`].
    pub fn generate(&self, seed: u64) -> (Script, Schedule) {
        let time_limit = Duration::from_secs_f64(self.time_limit_s);
        let load = Load {
            workload: self.workload,
            clients: self.concurrency,
            rate: self.rate,
            start: WARM_UP,
            length: time_limit,
        };
        // Only the store can generate the operations of its own workload.
        let script = match self.workload.custom() {
            Some(_) => Script::default(),
            None => Script::of_load(SteadyLoad { load, seed }),
        };
        let operations = script.with_pool(self.pool());
        let drawn = || Schedule::generate(&self.nemesis, seed, time_limit, self.nodes);
        let schedule = self.schedule.clone().unwrap_or_else(drawn);
        // If the schedule specifies its own seed, that seed determines its random choices.
        let schedule_seed = if schedule.seed() == 0 { seed } else { schedule.seed() };
        let delayed = |step: &Step| {
            (step.at <= time_limit).then(|| Step { at: WARM_UP + step.at, ..step.clone() })
        };
        let schedule = schedule.with_seed(schedule_seed).filter_map(delayed);
        (operations, schedule.with_sequence_delayed(WARM_UP))
    }

    /// Returns the plan of one run of the store `candidate`. Partitions also separate clients from
    /// nodes, because otherwise no client would be on the minority side. With `roam`, clients reach
    /// all nodes instead.
    pub fn plan_of(&self, candidate: &Candidate, seed: u64) -> Plan {
        let (operations, schedule) = self.generate(seed);
        let operations = candidate.client_programs.into_iter().fold(operations, Script::with_pool);
        let nodes = candidate.nodes;
        // Drop the fault steps that name missing nodes, as happens with a single-node store.
        let applies = |step: &Step| Schedule::new(0, vec![step.clone()]).check(nodes).is_ok();
        let schedule = schedule
            .filter_map(|step| applies(step).then(|| step.clone()))
            .without_unknown_nodes(nodes);
        Plan {
            version: rashomon_harness::internal::run_files::version::current().into(),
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
            recovery_timeout_ms: None,
            awaits_failovers: true,
            // The majority rule takes nodes away, which would distort the measurements.
            requires_majority: false,
            unstated_clocks: false,
            fault_targets: Vec::new(),
            without_namespaces: false,
            seed,
            operations: self.workload.custom().is_none().then_some(operations),
            faults: FaultPlan::Given(schedule),
        }
    }

    /// Returns a short hash of the operations and faults. Equal digests mean equal inputs.
    pub fn digest(&self) -> String {
        self.digest_with(str::to_owned, DIGESTED_OPERATIONS)
    }

    /// Like [`digest`](Self::digest), with each schedule as `spell` writes it. The operations of a run
    /// after the first `operations_max` are represented by the line that generates them.
    pub fn digest_with(&self, spell: fn(&str) -> String, operations_max: usize) -> String {
        let mut hash = Sha256::new();
        for seed in self.seeds() {
            let (script, schedule) = self.generate(seed);
            hash.update(format!("{}\npool {}\n", spell(&schedule.to_string()), self.pool()));
            let mut operations = script.iter();
            for planned in operations.by_ref().take(operations_max) {
                hash.update(format!("{planned}\n"));
            }
            hash.update(if operations.next().is_some() { script.to_string() } else { "\n".into() });
        }
        hash.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use rashomon_checker::verdict::Guarantees;
    use rashomon_nemesis::FaultKinds;

    use super::*;
    use rashomon_harness::internal::workload::name::WorkloadName;
    use rashomon_harness::system::Profile;

    pub(in super::super) fn shared_plan() -> SharedPlan {
        SharedPlan {
            workload: WorkloadName::default(),
            nemesis: "partition,kill".parse().expect("both are known"),
            schedule: None,
            roam: false,
            nodes: 5,
            concurrency: 10,
            spare_clients: 0,
            rate: 100.0,
            full_rate: None,
            time_limit_s: 20.0,
            operation_timeout_ms: 1_000,
            seed: 7,
            runs: 2,
        }
    }

    #[test]
    fn steps_that_name_missing_nodes_are_dropped() {
        let steps = "seed 1; at 1s kill n4; at 2s kill random 1; at 3s restart";
        let schedule = Some(steps.parse().expect("a schedule"));
        let shared = SharedPlan { schedule, ..shared_plan() };
        let steps = |nodes| {
            let candidate = Candidate { nodes, ..candidate() };
            shared.plan_of(&candidate, 7).faults.steps().count()
        };
        assert_eq!((steps(5), steps(1)), (3, 2));
    }

    #[test]
    fn client_pool_sustains_the_rate_under_timeouts_up_to_a_limit() {
        assert_eq!(shared_plan().pool(), 125);
        assert_eq!(
            SharedPlan { concurrency: 1, rate: 40.0, ..shared_plan() }.pool(),
            250,
            "all at n1"
        );
        assert_eq!(SharedPlan { rate: 1e6, ..shared_plan() }.pool(), 400);
        assert_eq!(SharedPlan { rate: 1e6, nodes: 3, ..shared_plan() }.pool(), 399);
        assert_eq!(SharedPlan { concurrency: 1_000, ..shared_plan() }.pool(), 1_000);
    }

    #[test]
    fn a_pool_of_programs_is_bounded_and_has_a_rate_that_it_sustains() {
        for (nodes, operation_timeout_ms, rate) in
            [(5, 1_000, 24.0), (3, 1_000, 19.0), (5, 4_000, 6.0)]
        {
            let shared = SharedPlan { nodes, operation_timeout_ms, ..shared_plan() };
            let pool = shared.program_pool();
            assert_eq!((pool, shared.rate_sustained_by(pool)), (40 / nodes * nodes, rate));
            let lowered = SharedPlan { rate, full_rate: Some(shared.rate), ..shared };
            assert!(lowered.pool() < pool);
            assert_eq!(
                lowered.program_pool(),
                pool,
                "a second store must not lower the rate again"
            );
        }
    }

    #[test]
    fn operations_and_faults_start_after_the_warm_up() {
        let schedule = Some("at 0s kill n1; at 20s restart".parse().expect("a schedule"));
        let plan = SharedPlan { schedule, ..shared_plan() }.plan_of(&candidate(), 7);
        let faults: Vec<Duration> = plan.faults.steps().map(|(_, step)| step.at).collect();
        assert_eq!(faults, [WARM_UP, plan.time_limit()]);
        let script = plan.operations.expect("a comparison has a script");
        assert!(script.operations()[0].at >= WARM_UP);
        assert_eq!(script.pool(), Some(125));
    }

    #[test]
    fn a_sequence_starts_after_the_warm_up() {
        let schedule = Some("then kill n1; at 1s restart".parse().expect("a schedule"));
        let (_, schedule) = SharedPlan { schedule, ..shared_plan() }.generate(7);
        assert_eq!(schedule.lines(), ["then wait 1s", "then kill n1", "at 2s restart"]);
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
        Candidate { profile, nodes: 5, expect: None, client_programs: None }
    }

    #[test]
    fn the_digest_is_the_hash_of_the_schedule_and_the_operations() {
        let schedule = Some("at 1s clock-jump n1 by 3s".parse().expect("a schedule"));
        let shared = SharedPlan { schedule, runs: 1, ..shared_plan() };
        let text =
            format!("seed 7\nat 2s clock-jump n1 by 3s\n\n{}\n", shared.generate(7).0.listed());
        let hash: String = Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(shared.digest(), hash[..12]);
    }

    #[test]
    fn the_plan_of_a_long_run_is_short_and_its_digest_still_depends_on_its_length() {
        let schedule = Some("at 1s heal".parse().expect("a schedule"));
        let hour =
            SharedPlan { rate: 1e3, time_limit_s: 3_600.0, schedule, runs: 1, ..shared_plan() };
        let plan = serde_json::to_string(&hour.plan_of(&candidate(), 7)).expect("a plan");
        assert!(plan.len() < 2_000, "{} bytes", plan.len());
        assert_ne!(hour.digest(), SharedPlan { time_limit_s: 3_599.0, ..hour }.digest());
    }

    #[test]
    fn the_digest_depends_on_operations_and_faults() {
        let digest = shared_plan().digest();
        assert_eq!(digest.len(), 12);
        assert_eq!(digest, shared_plan().digest());
        for other in [
            SharedPlan { seed: 8, ..shared_plan() },
            SharedPlan { runs: 3, ..shared_plan() },
            SharedPlan { nemesis: "kill".parse().expect("it is known"), ..shared_plan() },
            SharedPlan { rate: 99.0, ..shared_plan() },
        ] {
            assert_ne!(digest, other.digest());
        }
    }
}
