//! Patterns of faults at fixed times. Times are in milliseconds.

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::FaultKind;

use super::space::{COMPACT_LOG, TRANSFER_LEADER, Target, UPGRADE};
use super::trial::{POWER_LOSS, Step, WARM_UP};
use super::tried::TestCounts;

/// Time after which a pattern starts no more faults, unless it still has too few.
const FAULT_PERIOD: u64 = 10_000;
/// Downtime of a node when the fault should not cause an election.
const SHORT_DOWNTIME: u64 = 200;
/// Downtime that makes a node fall far behind.
const LONG_DOWNTIME: u64 = 7_000;
/// Maximum delay between a node's return and the fault that interrupts its catch-up.
const CATCH_UP_MAX: f64 = 2_000.0;

pub(super) const NO_FAULTS: &str = "no faults";
pub(super) const AT_ONCE: &str = "all at once";
pub(super) const CATCH_UP: &str = "catch-up";
pub(super) const DAMAGE: &str = "damage";
pub(super) const CRASH_POINTS: &str = "crash points";

/// Schedule verbs that damage files.
pub(super) const FLIP: &str = "flip";
pub(super) const TRUNCATE: &str = "truncate";

/// A pattern of faults at fixed times.
pub(super) struct Pattern {
    pub(super) name: &'static str,
    pub(super) weight: u32,
    pub(super) fits: fn(&Target) -> bool,
    pub(super) steps: fn(&Target, &TestCounts, &mut ChaCha8Rng) -> Vec<Step>,
}

pub(super) const TIMED: [Pattern; 10] = [
    Pattern { name: NO_FAULTS, weight: 2, fits: |_| true, steps: |_, _, _| Vec::new() },
    Pattern {
        name: "in turn",
        weight: 6,
        fits: |it| it.nodes > 1 && !faults(it).is_empty(),
        steps: in_turn,
    },
    Pattern { name: "repeated", weight: 3, fits: |it| !faults(it).is_empty(), steps: repeated },
    Pattern { name: AT_ONCE, weight: 2, fits: |it| it.can(FaultKind::Kill), steps: at_once },
    Pattern {
        name: "chain",
        weight: 4,
        fits: |it| it.nodes >= 3 && !outages(it).is_empty(),
        steps: chain,
    },
    Pattern {
        name: CATCH_UP,
        weight: 6,
        fits: |it| it.nodes >= 3 && !outages(it).is_empty(),
        steps: catch_up,
    },
    Pattern {
        name: "isolated leader",
        weight: 3,
        fits: |it| {
            let can_fail = it.can(FaultKind::Partition) && it.can(FaultKind::Kill);
            it.nodes >= 3 && it.profile.has_leader && can_fail
        },
        steps: isolated_leader,
    },
    Pattern {
        name: "membership",
        weight: 1,
        fits: |it| it.nodes >= 3 && it.profile.changes_members,
        steps: membership,
    },
    Pattern { name: DAMAGE, weight: 3, fits: Target::can_be_damaged, steps: damage },
    Pattern { name: "rolling upgrade", weight: 6, fits: |it| it.can_upgrade, steps: upgrade },
];

/// Returns the names of the patterns that fit `target`.
pub(super) fn names(target: &Target) -> Vec<&'static str> {
    let timed = TIMED.iter().filter(|it| (it.fits)(target)).map(|it| it.name);
    timed.chain(target.supports_crash_points().then_some(CRASH_POINTS)).collect()
}

/// Returns the verbs of the faults that `target` supports.
pub(super) fn verbs(target: &Target) -> Vec<String> {
    let verb = |(fault, _): &(String, u32)| fault.split(' ').next().map(str::to_owned);
    let mut verbs: Vec<String> = faults(target).iter().filter_map(verb).collect();
    if target.supports_crash_points() {
        verbs.push("fail".into());
    }
    if target.can_be_damaged() {
        verbs.extend([FLIP.into(), TRUNCATE.into()]);
    }
    if target.nodes >= 3 && target.profile.changes_members {
        verbs.extend(["add".into(), "retire".into()]);
    }
    verbs
}

/// Returns the schedule selector for the leader, or for a random node if the store has no leader.
pub(super) fn leader(target: &Target) -> &'static str {
    if target.profile.has_leader { "leader" } else { "random 1" }
}

pub(super) fn any_node(target: &Target, rng: &mut ChaCha8Rng) -> String {
    format!("n{}", rng.random_range(1..=target.nodes))
}

/// Returns a random multiple of 10 between `min` and `max`, both rounded up.
pub(super) fn between(min: u64, max: u64, rng: &mut ChaCha8Rng) -> u64 {
    rng.random_range(min.div_ceil(10)..=max.div_ceil(10)) * 10
}

/// Returns a random duration that is long enough for an election.
pub(super) fn election(target: &Target, rng: &mut ChaCha8Rng) -> u64 {
    between(target.election_time, target.election_time * 5 / 4, rng)
}

/// Returns a random time for a node to recover before the next fault.
fn recovery_time(target: &Target, rng: &mut ChaCha8Rng) -> u64 {
    between(target.election_time / 3, target.election_time * 2 / 3, rng)
}

/// Returns a step that repeats a disruptive action throughout the run. It usually targets the
/// leader, because a partitioned node cannot change the cluster.
pub(super) fn disruption(target: &Target, action: &str, rng: &mut ChaCha8Rng) -> Step {
    let node = if rng.random_bool(0.7) { leader(target) } else { "random 1" };
    let step =
        Step::new(between(WARM_UP, 3 * WARM_UP, rng), format!("admin {action} on {node}"), None);
    step.repeated(between(2_000, 5_000, rng))
}

/// Returns the faults that can be repeated, each with its weight.
fn faults(target: &Target) -> Vec<(String, u32)> {
    let (leader, is_cluster) = (leader(target), target.nodes > 1);
    let cuts = is_cluster && target.can(FaultKind::Partition);
    let links = is_cluster && target.can(FaultKind::Link);
    let all = [
        (cuts, format!("cut {leader} | rest"), 6),
        (cuts, "cut random 1 | rest".into(), 4),
        (cuts, format!("cut {leader} -> rest"), 1),
        (cuts, format!("cut rest -> {leader}"), 1),
        (cuts && target.nodes >= 3, "cut minority | rest".into(), 1),
        (cuts && target.nodes >= 3, "cut bridge".into(), 1),
        (links, format!("slow {leader} | rest by 200ms"), 1),
        (links, format!("reset {leader} | rest"), 1),
        (target.can(FaultKind::Kill), format!("kill {leader}"), 3),
        (target.can(FaultKind::Kill), "kill random 1".into(), 2),
        (target.can(FaultKind::Restart), format!("stop {leader}"), 2),
        (target.can(FaultKind::Pause), format!("pause {leader}"), if is_cluster { 6 } else { 1 }),
        (is_cluster && target.can(FaultKind::Pause), "pause random 1".into(), 3),
        (target.can(FaultKind::Clock), format!("clock-drift {leader} at 25%"), 1),
        (target.can_lose_power(), format!("{POWER_LOSS} {leader}"), 2),
    ];
    let built_in =
        all.into_iter().filter(|(fits, ..)| *fits).map(|(_, fault, weight)| (fault, weight));
    let custom = target.custom_faults.iter().map(|name| (format!("inject {name} on {leader}"), 6));
    built_in.chain(custom).collect()
}

fn least_tried(
    faults: &[(String, u32)],
    tried: &TestCounts,
    rng: &mut ChaCha8Rng,
) -> Option<String> {
    tried.least(faults, |(action, weight)| (action, *weight), rng).map(|it| it.0.clone())
}

fn repeat(action: String, lasts: u64, pause: u64) -> Vec<Step> {
    let period = lasts + pause;
    let until = WARM_UP + (FAULT_PERIOD / period).max(1) * period;
    let step = Step::new(WARM_UP, action, Some(lasts));
    vec![Step { every: Some(period), until: Some(until), ..step }]
}

/// Repeats one fault periodically.
fn repeated(target: &Target, tried: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let Some(action) = least_tried(&faults(target), tried, rng) else { return Vec::new() };
    let elects = target.nodes > 1 && rng.random_bool(0.8);
    let mut lasts = if elects { election(target, rng) } else { between(SHORT_DOWNTIME, 800, rng) };
    // After a long outage, the node needs a snapshot to catch up.
    if elects && rng.random_bool(0.3) {
        lasts = lasts.max(LONG_DOWNTIME);
    }
    repeat(action, lasts, recovery_time(target, rng))
}

/// Injects different faults one after another, so that few runs cover many faults.
fn in_turn(target: &Target, tried: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let mut faults = faults(target);
    let excluded = if crash(target, rng) == POWER_LOSS { "kill" } else { POWER_LOSS };
    faults.retain(|(action, _)| !action.starts_with(excluded));
    let (mut steps, mut now) = (Vec::new(), WARM_UP);
    while (steps.len() < 2 || now < WARM_UP + FAULT_PERIOD * 3 / 2)
        && let Some(action) = least_tried(&faults, tried, rng)
    {
        faults.retain(|(other, _)| *other != action);
        let step = Step::new(now, action, Some(election(target, rng)));
        now = step.end() + recovery_time(target, rng);
        steps.push(step);
    }
    steps
}

/// Chooses between a kill and a power loss. A run uses only one of them, so that a documented
/// weakness under power loss cannot excuse a violation caused by a kill.
pub(super) fn crash(target: &Target, rng: &mut ChaCha8Rng) -> &'static str {
    if target.can_lose_power() && rng.random_bool(0.4) { POWER_LOSS } else { "kill" }
}

/// Crashes all nodes at once.
fn at_once(target: &Target, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    all_at_once(crash(target, rng), target, rng)
}

pub(super) fn all_at_once(verb: &str, target: &Target, rng: &mut ChaCha8Rng) -> Vec<Step> {
    repeat(
        format!("{verb} everyone"),
        SHORT_DOWNTIME,
        election(target, rng) + recovery_time(target, rng),
    )
}

/// Returns the verbs that take a node out of service.
fn outages(target: &Target) -> Vec<&'static str> {
    let all = [
        (FaultKind::Kill, "kill"),
        (FaultKind::Kill, "kill"),
        (FaultKind::Pause, "pause"),
        (FaultKind::Partition, "cut"),
    ];
    all.into_iter().filter(|(kind, _)| target.can(*kind)).map(|(_, verb)| verb).collect()
}

/// Returns the action for a verb from [`outages`], with `kill` replaced by the verb `crash`.
fn outage(verb: &str, crash: &str, node: u16) -> String {
    match verb {
        "cut" => format!("cut n{node} | rest"),
        "kill" => format!("{crash} n{node}"),
        verb => format!("{verb} n{node}"),
    }
}

/// Takes a node out, at least twice, until the others have discarded the log entries that it needs.
/// Some runs also stop or kill it while it catches up.
fn catch_up(target: &Target, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let node = rng.random_range(1..=target.nodes);
    let interruption = match rng.random_range(0..4) {
        0 if target.can(FaultKind::Restart) => Some("stop"),
        1 if target.can(FaultKind::Kill) => Some("kill"),
        _ => None,
    };
    // Prefer faults that leave the node running, so that its clients stay connected.
    let mut verbs = outages(target);
    if interruption.is_none() && verbs.iter().any(|it| *it != "kill") {
        verbs.retain(|it| *it != "kill");
    }
    verbs.dedup();
    verbs.shuffle(rng);
    let (mut steps, mut now) = (Vec::new(), WARM_UP);
    for (round, verb) in verbs.iter().cycle().enumerate() {
        if round >= 2 && now >= WARM_UP + FAULT_PERIOD {
            break;
        }
        // Only the first outage can hit the leader and so need time for an election.
        let elects = if round == 0 { election(target, rng).min(LONG_DOWNTIME) } else { 0 };
        let lasts = elects + between(2_500, 4_000, rng);
        steps.push(Step::new(now, outage(verb, "kill", node), Some(lasts)));
        if target.can_compact_log() {
            let action = format!("admin {COMPACT_LOG} on {}", leader(target));
            steps.push(Step::new(now + elects + SHORT_DOWNTIME, action, None));
        }
        now += lasts;
        if let Some(verb) = interruption {
            now += (CATCH_UP_MAX.powf(rng.random_range(0.5..1.0)) as u64).next_multiple_of(10);
            steps.push(Step::new(now, format!("{verb} n{node}"), Some(SHORT_DOWNTIME)));
        }
        now += between(1_500, 2_500, rng);
    }
    steps
}

/// Partitions the leader and then crashes it, so that it restarts with uncommitted log entries.
fn isolated_leader(target: &Target, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let (mut steps, mut now, crash) = (Vec::new(), WARM_UP, crash(target, rng));
    while steps.len() < 4 || now < WARM_UP + FAULT_PERIOD {
        let isolated = between(300, 1_500, rng);
        let down =
            between(SHORT_DOWNTIME, target.election_time.clamp(SHORT_DOWNTIME, LONG_DOWNTIME), rng);
        steps.push(Step::new(now, "cut leader | rest", Some(isolated + down)));
        steps.push(Step::new(now + isolated, format!("{crash} leader"), Some(down)));
        now += isolated + down + election(target, rng);
    }
    steps
}

/// Fails and restores nodes one at a time, in random order, with writes in between. The node that
/// failed first is furthest behind, and gets a chance to become leader when it returns.
fn chain(target: &Target, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let mut waiting: Vec<u16> = (1..=target.nodes).collect();
    waiting.shuffle(rng);
    waiting.truncate(rng.random_range(2..=waiting.len().min(4)));
    let (mut verbs, crash) = (outages(target), crash(target, rng));
    let (mut steps, mut now) = (Vec::<Step>::new(), WARM_UP);
    // The nodes that are out of service, each with the index of its step.
    let mut down: Vec<(u16, usize)> = Vec::new();
    loop {
        // The first two faults always overlap.
        let fails = steps.len() < 2 || down.is_empty() || rng.random_bool(0.5);
        let had_quorum = 2 * down.len() < usize::from(target.nodes);
        let failures = down.len();
        let next = waiting.pop_if(|_| fails).zip(verbs.choose(rng).copied());
        if let Some((node, verb)) = next {
            let action = outage(verb, crash, node);
            // Healing restores all links at once, so a second partition could not be healed
            // separately.
            verbs.retain(|it| verb != "cut" || *it != "cut");
            down.push((node, steps.len()));
            steps.push(Step::new(now, action, None));
        } else if down.is_empty() {
            return steps;
        } else {
            let (node, index) = down.swap_remove(rng.random_range(0..down.len()));
            steps[index].lasts = Some(now - steps[index].at);
            if index == 0 {
                now += between(100, 600, rng);
                steps.extend(promotion(target, node, now, rng));
            }
        }
        let has_quorum = 2 * down.len() < usize::from(target.nodes);
        // Writes need a leader, so allow time for an election if the leader may have been lost.
        let elects = has_quorum && (down.len() > failures || !had_quorum);
        now += if elects { election(target, rng) } else { between(300, 1_500, rng) };
    }
}

/// Returns a step that transfers leadership to `node`, or else forces an election that it may win.
fn promotion(target: &Target, node: u16, at: u64, rng: &mut ChaCha8Rng) -> Option<Step> {
    if target.profile.hands_over {
        return Some(Step::new(at, format!("transfer to n{node}"), None));
    }
    if target.can_transfer_leader {
        return Some(Step::new(at, format!("admin {TRANSFER_LEADER} on n{node}"), None));
    }
    let can_force = target.profile.has_leader && target.can(FaultKind::Pause);
    can_force.then(|| Step::new(at, "pause leader", Some(election(target, rng))))
}

/// Adds a node, crashes the leader, and then removes a node.
fn membership(target: &Target, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let mut steps = vec![Step::new(WARM_UP, "add", None)];
    let mut now = WARM_UP + between(100, 2_000, rng);
    if target.can(FaultKind::Kill) {
        let lasts = election(target, rng);
        steps.push(Step::new(now, format!("kill {}", leader(target)), Some(lasts)));
        now += lasts;
    }
    let leaver = if rng.random_bool(0.5) { leader(target) } else { "random 1" };
    steps.push(Step::new(now + recovery_time(target, rng), format!("retire {leaver}"), None));
    steps
}

/// Restarts the nodes with the second binary, one at a time.
fn upgrade(target: &Target, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let mut nodes: Vec<u16> = (1..=target.nodes).collect();
    nodes.shuffle(rng);
    let (mut steps, mut now) = (Vec::new(), 2 * WARM_UP);
    for node in nodes {
        steps.push(Step::new(now, format!("admin {UPGRADE} on n{node}"), None));
        steps.push(Step::new(
            now + 3 * SHORT_DOWNTIME,
            format!("stop n{node}"),
            Some(SHORT_DOWNTIME),
        ));
        now += 4 * SHORT_DOWNTIME + election(target, rng);
    }
    steps
}

/// Damages one node's files while it is down, then gives it a chance to become leader. Does this
/// twice.
fn damage(target: &Target, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let node = rng.random_range(1..=target.nodes);
    // Some stores verify their files only after a crash.
    let stops = target.can(FaultKind::Restart) && rng.random_bool(0.6);
    let outage = format!("{} n{node}", if stops { "stop" } else { "kill" });
    let verb = if rng.random_bool(0.8) { FLIP } else { TRUNCATE };
    let (mut steps, mut now, lasts) = (Vec::new(), WARM_UP, 6 * SHORT_DOWNTIME);
    for _ in 0..2 {
        now += between(WARM_UP, 2 * WARM_UP, rng);
        steps.push(Step::new(now, &outage, Some(lasts)));
        let damage = Step::new(now + 4 * SHORT_DOWNTIME, format!("{verb} n{node}"), None);
        steps.extend(std::iter::repeat_n(damage, rng.random_range(1..=2)));
        now += lasts + recovery_time(target, rng);
        steps.extend(promotion(target, node, now, rng));
        now = now.max(steps.last().map_or(0, Step::end));
    }
    steps
}
