//! Simulates the runs of a [hunt](rashomon_search::hunt) of a built-in store.
//!
//! A hunt sees only what it would see of another program: the history, the nodes' status and their
//! crashes. Invariants are not checked, and the environment has no faults of its own.

use rand::RngExt;
use rashomon_builtin::settings::parse_store;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::FaultKinds;
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::raft::settings::Settings;
use rashomon_stores::internal::tuning::random_election_timeouts;

use crate::output::recorded::RecordOptions;
use crate::scenario::Scenario;
use crate::scenario::choices::vary_clients;
use crate::scenario::environment::Environment;
use crate::scenario::tuning::Tuning;
use crate::system::StoresWithoutInvariants;
use crate::verdict::check::run_scenario;
use crate::verdict::{CheckedRun, SeedError};

/// The highest rate that is simulated, in operations per second. A higher one would cost real time
/// but no cluster time.
const RATE_MAX: f64 = 1_000.0;

/// Simulates and checks `plan`. Its seed also chooses the speed of the network and disks, the nodes'
/// timers and limits, and the encoding of values.
///
/// # Errors
/// If the plan names an unknown store or bug, or cannot be simulated or checked.
pub fn simulate(plan: &Plan) -> Result<CheckedRun, SeedError> {
    let (load, rng) = ((plan.concurrency, plan.rate.min(RATE_MAX)), |it| stream(plan.seed, it));
    let operations = &mut rng(Stream::Operations);
    let mut scenario = Scenario {
        operations: Script::generate(plan.workload, load, plan.time_limit(), operations),
        environment: Environment::generate(
            &FaultKinds::default(),
            false,
            &mut rng(Stream::LinkFault),
        ),
        store: Tuning::Random.mark(&plan.store),
        seed: seed_with_timers_of(plan),
        ..Scenario::from_plan(plan)
    };
    vary_clients(&mut scenario, plan.concurrency, &mut rng(Stream::Choices));
    run_scenario(&StoresWithoutInvariants, scenario, RecordOptions::NOTHING)
}

/// Returns a seed that would itself choose the election timeouts of the plan's store, if there is one.
/// The plans of a stored hunt need this seed to keep their histories.
fn seed_with_timers_of(plan: &Plan) -> u64 {
    let Ok(Store::Raft(Settings { election: Some(wanted), .. })) = parse_store(&plan.store) else {
        return plan.seed;
    };
    let mut rng = stream(plan.seed, Stream::Patience);
    let fits = |seed: &u64| random_election_timeouts(&mut stream(*seed, Stream::Tuning)) == wanted;
    (0..1_000).map(|_| u64::from(rng.random::<u32>())).find(fits).unwrap_or(plan.seed)
}
