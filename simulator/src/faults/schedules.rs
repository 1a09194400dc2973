//! Generates the random partition and kill schedules of simulated runs.

use std::time::Duration;

use rand::{Rng, RngExt};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::language::fault::{Fault, Partition};
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::schedule::step::Step as ScheduleStep;
use rashomon_nemesis::{FaultKind, FaultKinds, Schedule};

/// Length of the period at the end of a run in which no new sequence of faults starts.
const QUIET_PERIOD: Duration = Duration::from_millis(1500);

/// Generates the fault schedule of a simulated run, using one of four equally likely patterns:
///
/// - a schedule as for a live run, plus [`add_short_faults`];
/// - a schedule as for a live run, plus [`add_fault_bursts`];
/// - only [`generate_long_faults`];
/// - only [`faults_after_elections`], or only [`generate_long_faults`] if the store has no leader.
pub(crate) fn generate_schedule(
    kinds: &FaultKinds,
    duration: Duration,
    (nodes, has_leader): (u16, bool),
    rng: &mut ChaCha8Rng,
) -> Schedule {
    let base = Schedule::generate(kinds, rng.next_u64() >> 1, duration, nodes);
    let mut steps = base.steps().to_vec();
    let kinds: Vec<FaultKind> = kinds.0.iter().copied().collect();
    let end = duration.saturating_sub(QUIET_PERIOD).as_millis() as u64;
    match rng.random_range(0..4) {
        0 => kinds.iter().for_each(|kind| add_short_faults(*kind, duration, rng, &mut steps)),
        1 => add_fault_bursts(&kinds, end, rng, &mut steps),
        3 if has_leader => steps = faults_after_elections(&kinds, end, rng),
        _ => steps = generate_long_faults(&kinds, end, rng),
    }
    steps.retain(|step| step.at <= duration);
    Schedule::new(base.seed(), steps)
}

/// Returns the latest start time of a short fault, in hundredths of a second.
pub(crate) fn latest_start(duration: Duration) -> u64 {
    duration.saturating_sub(QUIET_PERIOD).as_millis() as u64 / 10
}

/// Adds short faults of one kind at random times, at most one per two seconds of the run.
fn add_short_faults(
    kind: FaultKind,
    duration: Duration,
    rng: &mut ChaCha8Rng,
    steps: &mut Vec<ScheduleStep>,
) {
    let latest_start = latest_start(duration);
    let count = rng.random_range(0..=duration.as_secs() / 2);
    let (first, last) = fault_window(latest_start, rng);
    for _ in 0..count {
        // Times are in hundredths of a second, to keep the schedule readable.
        let from = rng.random_range(first..=last);
        let to = from + rng.random_range(2..120);
        let at = |hundredths: u64| Duration::from_millis(hundredths * 10);
        steps.push(ScheduleStep::at(at(from), random_fault(kind, rng)));
        steps.push(ScheduleStep::at(at(to).min(duration), kind.healing_step()));
    }
}

/// Returns the interval in which short faults may start, in hundredths of a second. In a third of
/// the runs the interval covers only an eighth of the run, so that new faults arrive while the
/// store is recovering from earlier ones.
pub(crate) fn fault_window(latest_start: u64, rng: &mut ChaCha8Rng) -> (u64, u64) {
    let first = 20.min(latest_start);
    if rng.random_range(0..3) > 0 {
        return (first, latest_start);
    }
    let from = rng.random_range(first..=latest_start);
    (from, (from + latest_start / 8).min(latest_start))
}

/// Adds bursts of faults, spaced like the steps of an election or like successive elections.
///
/// This interrupts one leader after another: a leader is isolated before it replicates its first
/// entry, and returns just after the next one is elected. After each burst everything heals, so
/// that clients can observe the result.
fn add_fault_bursts(
    kinds: &[FaultKind],
    end: u64,
    rng: &mut ChaCha8Rng,
    steps: &mut Vec<ScheduleStep>,
) {
    let mut at = 200;
    while !kinds.is_empty() && at < end {
        let mut push = |at, fault| steps.push(ScheduleStep::at(Duration::from_millis(at), fault));
        // Mean interval between faults, in milliseconds.
        let mean_gap = [10, 40, 120, 400][rng.random_range(0..4)];
        let burst_end = at + rng.random_range(100..2_000);
        while at < burst_end {
            let kind = kinds[rng.random_range(0..kinds.len())];
            // Usually heal and inject at the same instant, so that the fault moves to other nodes.
            let action = rng.random_range(0..6);
            if action > 0 {
                push(at, kind.healing_step());
            }
            if action < 5 {
                push(at, random_fault(kind, rng));
            }
            at += rng.random_range(1..=2 * mean_gap);
        }
        kinds.iter().for_each(|kind| push(at, kind.healing_step()));
        at += rng.random_range(50..1_200);
    }
}

/// Generates one fault at a time, each lasting as long as a few elections.
///
/// An isolated leader keeps acting on stale state while a new leader makes progress, and the
/// clients of both have time to notice. In half of the runs, brief faults of other kinds overlap
/// the long one, such as a crash that ends before any peer detects it.
fn generate_long_faults(kinds: &[FaultKind], end: u64, rng: &mut ChaCha8Rng) -> Vec<ScheduleStep> {
    let mut steps = Vec::new();
    let with_brief_faults = rng.random_bool(0.5);
    let mut at = rng.random_range(200..1_000);
    while !kinds.is_empty() && at < end {
        let mut push = |at, fault| steps.push(ScheduleStep::at(Duration::from_millis(at), fault));
        let kind = kinds[rng.random_range(0..kinds.len())];
        let heal_at = at + rng.random_range(200..1_600);
        match kind {
            FaultKind::Partition => {
                for (gap, fault) in long_partition(kinds.contains(&FaultKind::Kill), rng) {
                    at += gap;
                    push(at, fault);
                }
            }
            _ => push(at, random_fault(kind, rng)),
        }
        for other in kinds.iter().filter(|other| with_brief_faults && **other != kind) {
            while at < heal_at {
                push(at, brief_fault(*other, rng));
                at += 1 << rng.random_range(1..9);
                push(at, other.healing_step());
                at += 1 << rng.random_range(1..10);
            }
        }
        at = at.max(heal_at);
        push(at, kind.healing_step());
        at += rng.random_range(100..1_000);
    }
    steps
}

/// Generates the steps of a long partition, each with its delay in milliseconds after the previous
/// step. Besides a random partition, the patterns are:
///
/// - The leader is isolated.
/// - The leader loses its link to one follower, which keeps starting elections.
/// - The leader loses its link to one follower and is later isolated. With `crashes`, a random node
///   crashes at that moment, so that the follower asks a freshly restarted node for its vote.
/// - Responses to the leader are held back before it is isolated, so they arrive after it is
///   deposed.
fn long_partition(crashes: bool, rng: &mut ChaCha8Rng) -> Vec<(u64, Fault)> {
    let (long, short) = (1 << rng.random_range(4..10), 1 << rng.random_range(1..7));
    let isolated = || Fault::cut(Partition::both(Pick::Leader, Pick::Rest));
    let one_link_cut = || Fault::cut(Partition::both(Pick::Leader, Pick::Random(1)));
    match rng.random_range(0..7) {
        0 | 1 => vec![(0, isolated())],
        2 => vec![(0, one_link_cut())],
        3 => vec![
            (0, Fault::hold(Partition::one_way(Pick::Rest, Pick::Leader))),
            (long, Fault::cut(Partition::one_way(Pick::Leader, Pick::Rest))),
        ],
        4 | 5 if crashes => vec![
            (0, one_link_cut()),
            (long, isolated()),
            (0, Fault::kill(Pick::Random(1))),
            (short, Fault::Restart(None)),
        ],
        4 => vec![(0, one_link_cut()), (long, isolated())],
        _ => vec![(0, random_fault(FaultKind::Partition, rng))],
    }
}

/// Returns a brief fault to inject during a long one. A kill usually targets a single node, because
/// the long fault already affects other nodes.
fn brief_fault(kind: FaultKind, rng: &mut ChaCha8Rng) -> Fault {
    match kind {
        FaultKind::Kill if rng.random_bool(0.5) => Fault::kill(Pick::Random(1)),
        _ => random_fault(kind, rng),
    }
}

/// Generates faults that trigger just after a leader is elected.
///
/// The random delay places a fault before or after the leader's first entry reaches a majority, or
/// after the leader has served briefly. This hits several leaders in a row at points that timed
/// faults reach only by chance.
fn faults_after_elections(
    kinds: &[FaultKind],
    end: u64,
    rng: &mut ChaCha8Rng,
) -> Vec<ScheduleStep> {
    let mut steps = Vec::new();
    let mut at = 0;
    while !kinds.is_empty() && at < end {
        // Each round hits up to five leaders, then heals so that clients can observe the result.
        let isolate_leader = rng.random_bool(0.5);
        let mean_gap = [20, 60, 200, 500][rng.random_range(0..4)];
        for _ in 0..rng.random_range(1..6) {
            let kind = kinds[rng.random_range(0..kinds.len())];
            let delay = Duration::from_micros(1 << rng.random_range(0..18));
            let armed = Duration::from_millis(at);
            let mut push = |fault| steps.push(ScheduleStep::upon_leader(armed, delay, fault));
            push(kind.healing_step());
            push(match kind {
                FaultKind::Partition if isolate_leader => {
                    Fault::cut(Partition::both(Pick::Leader, Pick::Rest))
                }
                _ => random_fault(kind, rng),
            });
            at += rng.random_range(mean_gap / 2..2 * mean_gap);
        }
        at += rng.random_range(0..1_000);
        let heal_at = Duration::from_millis(at);
        steps.extend(kinds.iter().map(|kind| ScheduleStep::at(heal_at, kind.healing_step())));
        at += rng.random_range(50..1_000);
    }
    steps
}

fn random_fault(kind: FaultKind, rng: &mut ChaCha8Rng) -> Fault {
    match kind {
        FaultKind::Partition => {
            let partition = random_partition(rng);
            if rng.random_bool(0.3) { Fault::hold(partition) } else { Fault::cut(partition) }
        }
        FaultKind::Kill => {
            const PICKS: [Pick; 6] = [
                Pick::Leader,
                Pick::Leader,
                Pick::Random(1),
                Pick::Random(1),
                Pick::Majority,
                Pick::Everyone,
            ];
            Fault::kill(PICKS[rng.random_range(0..PICKS.len())])
        }
        // Callers pass only partitions and kills. Other node and link faults come from the
        // environment.
        _ => kind.leader_fault(),
    }
}

fn random_partition(rng: &mut ChaCha8Rng) -> Partition {
    let group = [Pick::Leader, Pick::Leader, Pick::Random(1), Pick::Minority];
    let group = NodeSet::from(group[rng.random_range(0..group.len())]);
    match rng.random_range(0..12) {
        0 => Partition::one_way(group, Pick::Rest),
        1 => Partition::one_way(Pick::Rest, group),
        // Cut a single link. The follower that loses the leader can still reach all other nodes.
        2 | 3 => Partition::both(Pick::Leader, Pick::Random(1)),
        4 => Partition::one_way(Pick::Leader, Pick::Random(1)),
        5 => Partition::both(NodeSet(vec![Pick::Leader, Pick::Random(1)]), Pick::Rest),
        6 => Partition::Ring,
        _ => Partition::both(group, Pick::Rest),
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rashomon_nemesis::{FaultKind, FaultKinds, Schedule};

    use super::*;
    use crate::scenario::environment::kinds::scheduled_kinds;

    #[test]
    #[ignore = "gate"]
    fn schedules_are_valid_for_every_duration_and_cluster_size() {
        let kinds = scheduled_kinds(&FaultKinds(FaultKind::ALL.into()));
        for seed in 0..200 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let duration = Duration::from_millis(rng.random_range(1_000..30_000));
            let nodes = rng.random_range(1..=7);
            let schedule = generate_schedule(&kinds, duration, (nodes, rng.random()), &mut rng);
            assert_eq!(schedule.check(nodes), Ok(()));
            assert!(
                schedule.steps().iter().all(|step| step.at <= duration),
                "{duration:?}\n{schedule}"
            );
            let parsed: Schedule = schedule.to_string().parse().expect("the schedule parses");
            assert_eq!(parsed, schedule);
        }
    }
}
