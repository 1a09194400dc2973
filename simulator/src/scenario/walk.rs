//! The faults of `--nemesis walk`, the default of a simulated campaign: a schedule from the hunt's
//! random walk, in an environment that is mild enough for the cluster to keep serving.
//!
//! A seed must keep its history, so nothing here can be tuned without giving the result a new name.
//! The tests in `tests/suite/compat/digests.rs` check that.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::system::Profile;
use rashomon_nemesis::Schedule;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::internal::language::wait::{Event, Wait};
use rashomon_search::hunt::walk::simulated::SimulatedRun;
use rashomon_search::triage::record::Cell;
use rashomon_stores::internal::raft::settings::Election;

use crate::faults::random_faults::RandomFault;
use crate::scenario::Scenario;
use crate::scenario::environment::Environment;
use crate::scenario::environment::kinds::random_kinds;
use crate::scenario::settings::Settings;

/// The value of `--nemesis` that selects these faults.
pub const WALK: &str = Cell::WALK;

/// A run with fewer operations has neither bursts nor extra reads, which could leave it without a
/// successful write or compare-and-set.
const STEADY_OPERATIONS_MAX: f64 = 1_000.0;
/// The shortest client timeout. Some stores need half of it for a transaction, even without faults.
const OPERATION_TIMEOUT_MIN: Duration = Duration::from_millis(200);
/// The time that a store without a leader gets to work around a failed node.
const FAILOVER_TIME: Duration = Duration::from_millis(600);
/// The longest usual delay of a message or an fsync. With a longer one, clients are still busy when
/// their next operations are due.
const DELAY_MAX: Duration = Duration::from_millis(25);
/// The same for a store whose [nodes compete](nodes_compete).
const COMPETING_DELAY_MAX: Duration = Duration::from_millis(3);
/// Added to every wait, so that no step coincides with a node's timer.
const WAIT_OFFSET: Duration = Duration::from_micros(1);

/// Replaces the schedule and the environment of `scenario`, which was generated from `settings`, and
/// eases the load of its clients where the store could not keep up.
pub(crate) fn with_walk(mut scenario: Scenario, settings: &Settings) -> Scenario {
    let (seed, nodes, time_limit) = (scenario.seed, scenario.nodes, scenario.time_limit);
    let profile = &settings.profile;
    scenario.operation_timeout = scenario.operation_timeout.max(OPERATION_TIMEOUT_MIN);
    let is_short = settings.rate * time_limit.as_secs_f64() < STEADY_OPERATIONS_MAX;
    if is_short || nodes_compete(profile, nodes) {
        let load = (settings.concurrency, settings.rate);
        let rng = &mut stream(seed, Stream::Operations);
        scenario.operations = Script::generate_steady(scenario.workload, load, time_limit, rng);
    }
    let election = profile.has_leader.then(|| scenario.election());
    let rng = &mut stream(seed, Stream::LinkFault);
    let kinds = random_kinds(&settings.nemesis, rng);
    let mut environment = Environment::generate(&kinds, profile.trusts_clocks, rng);
    // Other stores may have quorums that need the lost nodes.
    let has_majority_quorums = profile.has_leader || profile.guarantees.linearizable;
    if !profile.survives_disk_loss || !has_majority_quorums {
        environment.every.set(RandomFault::BitRot, None);
    }
    let delay_max = tolerable_delay(&scenario, profile, election);
    scenario.environment = environment.moderated(nodes, time_limit, delay_max);
    let operations = scenario.operations.operations().iter();
    let run = SimulatedRun {
        profile,
        nodes,
        kinds: &kinds,
        // Twice the longest timeout allows for one split vote.
        election_time: election
            .map_or(FAILOVER_TIME, |timeouts| Duration::from_millis(2 * timeouts.max_ms)),
        writes: operations.filter(|planned| !planned.operation.is_read()).count() as u64,
        time_limit,
    };
    let lines = separated_from_node_events(run.walks(rng), rng);
    scenario.schedule = Schedule::new(seed, lines);
    scenario
}

/// Returns whether nodes must agree without a leader. They then repeat several round trips whenever
/// their proposals overlap, so a burst or a slow network leaves most operations undone.
fn nodes_compete(profile: &Profile, nodes: u16) -> bool {
    profile.guarantees.linearizable && !profile.has_leader && nodes > 1
}

/// Returns the longest usual delay of a message or an fsync at which most operations still succeed.
fn tolerable_delay(scenario: &Scenario, profile: &Profile, election: Option<Election>) -> Duration {
    let of_store = match election {
        Some(timeouts) => Duration::from_millis(timeouts.min_ms) / 5,
        None if nodes_compete(profile, scenario.nodes) => COMPETING_DELAY_MAX,
        None => DELAY_MAX,
    };
    let of_run = (scenario.operation_timeout / 25).min(scenario.time_limit / 500);
    of_store.min(of_run).min(DELAY_MAX)
}

/// Changes the sequence `lines` so that [`can_be_timed`] holds for it.
fn separated_from_node_events(lines: Vec<Step>, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let mut separated = Vec::new();
    for mut line in lines {
        // A recorded step cannot resume only some of the paused nodes.
        if let Some(Fault::Cure(_, nodes)) = line.fault_mut() {
            *nodes = None;
        }
        line.lasts = line.lasts.map(|time| time + WAIT_OFFSET);
        if let StepKind::Wait(wait) = &mut line.kind {
            wait.time += WAIT_OFFSET;
        }
        let awaits_election = awaits_election(&line);
        separated.push(line);
        if awaits_election {
            // The next step comes before or after the leader's first entry reaches a majority.
            let delay = Duration::from_micros(1 << rng.random_range(0..14));
            separated.push(Step::then(Wait::new(None, delay)));
        }
    }
    separated
}

fn awaits_election(line: &Step) -> bool {
    line.wait().is_some_and(|wait| wait.event == Some(Event::Election))
}

/// Returns whether the sequence of `schedule` has the same effect as steps at the times at which
/// it acted.
///
/// A timed step precedes all other events at its instant, whereas a step of a sequence follows them.
/// So no step may share its instant with an event on a node: the start of the run, an election, or a
/// timer. Nodes set their timers in whole milliseconds from an earlier event, such as a restart.
pub(crate) fn can_be_timed(schedule: &Schedule) -> bool {
    let mut lines = schedule.draft().steps;
    lines.retain(|line| line.is_in_sequence());
    let is_delay = |line: &Step| line.wait().is_some_and(|wait| wait.event.is_none());
    let starts_with_wait = lines.first().is_none_or(|line| line.wait().is_some());
    let waits_after_elections =
        lines.windows(2).all(|pair| !awaits_election(&pair[0]) || is_delay(&pair[1]));
    let mut times =
        lines.iter().filter_map(|line| line.wait().map(|wait| wait.time).or(line.lasts));
    let avoids_timers = times.all(|time| !time.subsec_nanos().is_multiple_of(1_000_000));
    starts_with_wait && waits_after_elections && avoids_timers
}
