//! Churn: random membership changes and leadership transfers during a run.
//!
//! Most membership bugs need two changes close together, or a change that coincides with a leader
//! change or a partition (Ongaro, "bug in single-server membership changes", raft-dev, 2015).
//! Changes therefore come in bursts and often remove the leader. If partitions are enabled, some
//! bursts include one.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::Schedule;
use rashomon_nemesis::internal::language::fault::{Fault, Partition};
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::schedule::step::Step;

use super::schedules;

/// A group of related steps, with times relative to the start of the group.
type StepBurst = Vec<Step>;

/// Returns a step that injects `fault` at `hundredths` hundredths of a second after the start of
/// its group of steps.
fn step_at(hundredths: u64, fault: Fault) -> Step {
    Step::at(Duration::from_millis(hundredths * 10), fault)
}

/// Adds bursts of membership changes to `schedule`, up to one per second. `nodes` is the initial
/// cluster size.
pub(crate) fn with_churn(
    schedule: &Schedule,
    duration: Duration,
    (nodes, has_leader): (u16, bool),
    has_partitions: bool,
    rng: &mut ChaCha8Rng,
) -> Schedule {
    // In half of the runs with partitions, drop all other scheduled faults and space the bursts
    // apart. Nothing then interferes with the partitions that a burst creates.
    let churn_only = has_partitions && rng.random_bool(0.5);
    let mut steps = if churn_only { Vec::new() } else { schedule.steps().to_vec() };
    let latest_start = schedules::latest_start(duration);
    let changes = if churn_only {
        duration.as_secs() / 3
    } else {
        rng.random_range(1..=duration.as_secs().max(1))
    };
    let (first, last) = schedules::fault_window(latest_start, rng);
    for number in 0..changes {
        let sequential = (60 + number * 300).min(latest_start);
        let at = if churn_only { sequential } else { rng.random_range(first..=last) };
        // Split the cluster in half only if its initial size is even. Only then can each half be a
        // majority of a different configuration.
        let split_evenly = churn_only && nodes.is_multiple_of(2) && rng.random_bool(0.6);
        let burst = match rng.random_range(0..16) {
            _ if split_evenly => changes_by_two_leaders(nodes, rng),
            0..2 => vec![step_at(0, Fault::Add(None))],
            2..4 => vec![step_at(0, Fault::Remove(random_targets(rng)))],
            4..6 => vec![step_at(0, Fault::Retire(random_targets(rng)))],
            6..8 => {
                let gap = rng.random_range(0..60);
                vec![step_at(0, Fault::Add(None)), step_at(gap, Fault::Retire(random_targets(rng)))]
            }
            8..10 if has_partitions && has_leader => transfer_during_partition(rng),
            10..14 if has_partitions => changes_by_two_leaders(nodes, rng),
            14 if has_partitions => changes_in_minority(nodes, rng),
            15 if has_partitions => remove_and_partition_leader(rng),
            _ if has_leader => vec![step_at(0, leadership_transfer())],
            // A leaderless store gets two nearly simultaneous changes instead of a transfer.
            _ => vec![
                step_at(0, Fault::Remove(random_targets(rng))),
                step_at(rng.random_range(0..30), Fault::Add(None)),
            ],
        };
        let start = Duration::from_millis(at * 10);
        steps.extend(
            burst.into_iter().map(|step| Step { at: (start + step.at).min(duration), ..step }),
        );
    }
    Schedule::new(schedule.seed(), steps)
}

fn random_targets(rng: &mut ChaCha8Rng) -> NodeSet {
    let picks = [Pick::Leader, Pick::Leader, Pick::Random(1), Pick::Random(1), Pick::Random(2)];
    picks[rng.random_range(0..picks.len())].into()
}

fn leadership_transfer() -> Fault {
    Fault::Transfer(Pick::Random(1).into())
}

/// Returns steps that transfer leadership. Usually this happens while the leader receives no
/// messages, or while its messages to a minority are delayed.
fn transfer_during_partition(rng: &mut ChaCha8Rng) -> StepBurst {
    let fault = match rng.random_range(0..3) {
        0 => return vec![step_at(0, leadership_transfer())],
        1 => Fault::cut(Partition::one_way(Pick::Rest, Pick::Leader)),
        _ => Fault::hold(Partition::one_way(Pick::Leader, Pick::Minority)),
    };
    vec![
        step_at(0, fault),
        step_at(0, leadership_transfer()),
        step_at(rng.random_range(20..150), Fault::Heal),
    ]
}

/// Returns steps in which an isolated leader starts one membership change and its successor starts
/// another. The cluster is split in half just after the successor is elected.
fn changes_by_two_leaders(nodes: u16, rng: &mut ChaCha8Rng) -> StepBurst {
    let half = NodeSet(vec![Pick::Leader, Pick::Random((nodes / 2).saturating_sub(1).max(1))]);
    let even_split = match rng.random_bool(0.8) {
        true => Partition::one_way(Pick::Rest, half),
        false => Partition::both(half, Pick::Rest),
    };
    let armed = Duration::from_millis(rng.random_range(10..60));
    let delay = Duration::from_micros(1 << rng.random_range(0..16));
    let end = rng.random_range(120..220);
    vec![
        step_at(0, Fault::cut(Partition::both(Pick::Leader, Pick::Rest))),
        step_at(0, Fault::Remove(Pick::Random(1).into())),
        step_at(rng.random_range(1..4), Fault::Remove(Pick::Leader.into())),
        Step::upon_leader(armed, delay, Fault::Heal),
        Step::upon_leader(armed, delay, Fault::cut(even_split)),
        step_at(end, Fault::Heal),
        // Add nodes back, so that the next group of membership changes starts from the original
        // cluster size.
        step_at(end + 10, Fault::Add(None)),
        step_at(end + 11, Fault::Add(None)),
    ]
}

/// Returns steps that request several membership changes from a leader that has lost its majority.
fn changes_in_minority(nodes: u16, rng: &mut ChaCha8Rng) -> StepBurst {
    let minority = NodeSet(vec![Pick::Leader, Pick::Random((nodes / 2).saturating_sub(1).max(1))]);
    vec![
        step_at(0, Fault::cut(Partition::both(minority, Pick::Rest))),
        step_at(0, Fault::Remove(Pick::Random(2).into())),
        step_at(rng.random_range(80..250), Fault::Heal),
    ]
}

/// Returns steps that remove the leader but leave it running, and then partition it and a few other
/// nodes from the rest.
fn remove_and_partition_leader(rng: &mut ChaCha8Rng) -> StepBurst {
    let group = NodeSet(vec![Pick::Leader, Pick::Random(rng.random_range(1..3))]);
    let cut = rng.random_range(1..30);
    vec![
        step_at(0, Fault::Remove(Pick::Leader.into())),
        step_at(cut, Fault::cut(Partition::both(group, Pick::Rest))),
        step_at(cut + rng.random_range(80..250), Fault::Heal),
    ]
}

/// Returns `true` if `schedule` changes the cluster's membership.
pub(crate) fn changes_members(schedule: &Schedule) -> bool {
    let changes = |step: &Step| {
        matches!(step.fault(), Some(Fault::Add(_) | Fault::Remove(_) | Fault::Retire(_)))
    };
    schedule.steps().iter().any(changes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;
    use rashomon_nemesis::Schedule;

    use super::*;

    #[test]
    fn bursts_are_valid_for_every_duration_and_cluster_size() {
        let mut generated = BTreeSet::new();
        for seed in 0..300 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let duration = Duration::from_millis(rng.random_range(1_000..30_000));
            let nodes = rng.random_range(1..=7);
            let (has_partitions, has_leader) = (rng.random(), rng.random());
            let schedule = with_churn(
                &Schedule::default(),
                duration,
                (nodes, has_leader),
                has_partitions,
                &mut rng,
            );
            assert_eq!(schedule.check(nodes), Ok(()));
            assert!(
                schedule.steps().iter().all(|step| step.at <= duration),
                "{duration:?}\n{schedule}"
            );
            let parsed: Schedule = schedule.to_string().parse().expect("the schedule parses");
            assert_eq!(parsed, schedule);
            let names = schedule.steps().iter().map(|step| step.verb());
            let names: BTreeSet<&str> = names.collect();
            assert!(
                has_partitions || !names.contains("cut") && !names.contains("hold"),
                "{schedule}"
            );
            generated.extend(names);
        }
        let all = ["add", "cut", "heal", "hold", "remove", "retire", "transfer"];
        assert_eq!(generated.into_iter().collect::<Vec<_>>(), all);
    }
}
