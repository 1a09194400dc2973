//! Patterns of faults at fixed times. Times are in milliseconds.

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::FaultKind;

use super::search_space::{COMPACT_LOG, StoreConfig, TRANSFER_LEADER, UPGRADE};
use super::test_counts::TestCounts;
use super::trial::{POWER_LOSS, Step, WARM_UP};

/// Length of the period in which a run starts faults. It is exceeded if the fault pattern needs
/// more time for its minimum number of faults.
const FAULT_PHASE_LENGTH: u64 = 10_000;
/// Downtime of a node when the fault should not cause an election.
const SHORT_DOWNTIME: u64 = 200;
/// Downtime that makes a node fall far behind.
const LONG_DOWNTIME: u64 = 7_000;
/// Maximum delay between the end of a node's outage and a second fault that interrupts its
/// catch-up.
const INTERRUPTION_DELAY_MAX: f64 = 2_000.0;

pub(super) const NO_FAULTS: &str = "no faults";
pub(super) const AT_ONCE: &str = "all at once";
pub(super) const CATCH_UP: &str = "catch-up";
pub(super) const DAMAGE: &str = "damage";
pub(super) const CRASH_POINTS: &str = "crash points";

/// Schedule verbs that damage files.
pub(super) const FLIP: &str = "flip";
pub(super) const TRUNCATE: &str = "truncate";

/// A pattern of faults at fixed times.
pub(super) struct FaultPattern {
    pub(super) name: &'static str,
    pub(super) weight: u32,
    pub(super) fits: fn(&StoreConfig) -> bool,
    pub(super) steps: fn(&StoreConfig, &TestCounts, &mut ChaCha8Rng) -> Vec<Step>,
}

pub(super) const TIMED_PATTERNS: [FaultPattern; 10] = [
    FaultPattern { name: NO_FAULTS, weight: 2, fits: |_| true, steps: |_, _, _| Vec::new() },
    FaultPattern {
        name: "in turn",
        weight: 6,
        fits: |it| it.nodes > 1 && !repeatable_faults(it).is_empty(),
        steps: consecutive_fault_steps,
    },
    FaultPattern {
        name: "repeated",
        weight: 3,
        fits: |it| !repeatable_faults(it).is_empty(),
        steps: repeated_fault_steps,
    },
    FaultPattern {
        name: AT_ONCE,
        weight: 2,
        fits: |it| it.supports_fault(FaultKind::Kill),
        steps: simultaneous_crash_steps,
    },
    FaultPattern {
        name: "chain",
        weight: 4,
        fits: |it| it.nodes >= 3 && !outage_verbs(it).is_empty(),
        steps: overlapping_outage_steps,
    },
    FaultPattern {
        name: CATCH_UP,
        weight: 6,
        fits: |it| it.nodes >= 3 && !outage_verbs(it).is_empty(),
        steps: catch_up_steps,
    },
    FaultPattern {
        name: "isolated leader",
        weight: 3,
        fits: |it| {
            let can_fail =
                it.supports_fault(FaultKind::Partition) && it.supports_fault(FaultKind::Kill);
            it.nodes >= 3 && it.profile.has_leader && can_fail
        },
        steps: isolated_leader_steps,
    },
    FaultPattern {
        name: "membership",
        weight: 1,
        fits: |it| it.nodes >= 3 && it.profile.changes_members,
        steps: membership_change_steps,
    },
    FaultPattern {
        name: DAMAGE,
        weight: 3,
        fits: StoreConfig::allows_file_corruption,
        steps: file_corruption_steps,
    },
    FaultPattern {
        name: "rolling upgrade",
        weight: 6,
        fits: |it| it.can_upgrade,
        steps: rolling_upgrade_steps,
    },
];

/// Returns the names of the fault patterns that the store configuration `target` supports.
pub(super) fn supported_pattern_names(target: &StoreConfig) -> Vec<&'static str> {
    let timed = TIMED_PATTERNS.iter().filter(|it| (it.fits)(target)).map(|it| it.name);
    timed.chain(target.supports_crash_points().then_some(CRASH_POINTS)).collect()
}

/// Returns the schedule verbs, such as `kill`, of the faults that `target` supports.
pub(super) fn supported_fault_verbs(target: &StoreConfig) -> Vec<String> {
    let verb = |(fault, _): &(String, u32)| fault.split(' ').next().map(str::to_owned);
    let mut verbs: Vec<String> = repeatable_faults(target).iter().filter_map(verb).collect();
    if target.supports_crash_points() {
        verbs.push("fail".into());
    }
    if target.allows_file_corruption() {
        verbs.extend([FLIP.into(), TRUNCATE.into()]);
    }
    if target.nodes >= 3 && target.profile.changes_members {
        verbs.extend(["add".into(), "retire".into()]);
    }
    verbs
}

/// Returns the schedule selector for the leader, or for a random node if the store has no leader.
pub(super) fn leader_selector(target: &StoreConfig) -> &'static str {
    if target.profile.has_leader { "leader" } else { "random 1" }
}

pub(super) fn random_node(target: &StoreConfig, rng: &mut ChaCha8Rng) -> String {
    format!("n{}", rng.random_range(1..=target.nodes))
}

/// Returns a random multiple of 10 between `min` and `max`, both rounded up.
pub(super) fn random_time_between(min: u64, max: u64, rng: &mut ChaCha8Rng) -> u64 {
    rng.random_range(min.div_ceil(10)..=max.div_ceil(10)) * 10
}

/// Returns a random duration that is long enough for an election.
pub(super) fn random_election_time(target: &StoreConfig, rng: &mut ChaCha8Rng) -> u64 {
    random_time_between(target.election_time, target.election_time * 5 / 4, rng)
}

/// Returns a random time for a node to recover before the next fault.
fn random_recovery_time(target: &StoreConfig, rng: &mut ChaCha8Rng) -> u64 {
    random_time_between(target.election_time / 3, target.election_time * 2 / 3, rng)
}

/// Returns a step that repeats a disruptive admin action throughout the run. The action usually
/// runs on the leader, because a partitioned node cannot change the cluster.
pub(super) fn disruptive_action_step(
    target: &StoreConfig,
    action: &str,
    rng: &mut ChaCha8Rng,
) -> Step {
    let node = if rng.random_bool(0.7) { leader_selector(target) } else { "random 1" };
    let step = Step::new(
        random_time_between(WARM_UP, 3 * WARM_UP, rng),
        format!("admin {action} on {node}"),
        None,
    );
    step.repeated(random_time_between(2_000, 5_000, rng))
}

/// Returns the faults that can be injected repeatedly into `target`, each with its weight for
/// selection.
fn repeatable_faults(target: &StoreConfig) -> Vec<(String, u32)> {
    let (leader, is_cluster) = (leader_selector(target), target.nodes > 1);
    let cuts = is_cluster && target.supports_fault(FaultKind::Partition);
    let links = is_cluster && target.supports_fault(FaultKind::Link);
    let all = [
        (cuts, format!("cut {leader} | rest"), 6),
        (cuts, "cut random 1 | rest".into(), 4),
        (cuts, format!("cut {leader} -> rest"), 1),
        (cuts, format!("cut rest -> {leader}"), 1),
        (cuts && target.nodes >= 3, "cut minority | rest".into(), 1),
        (cuts && target.nodes >= 3, "cut bridge".into(), 1),
        (links, format!("slow {leader} | rest by 200ms"), 1),
        (links, format!("reset {leader} | rest"), 1),
        (target.supports_fault(FaultKind::Kill), format!("kill {leader}"), 3),
        (target.supports_fault(FaultKind::Kill), "kill random 1".into(), 2),
        (target.supports_fault(FaultKind::Restart), format!("stop {leader}"), 2),
        (
            target.supports_fault(FaultKind::Pause),
            format!("pause {leader}"),
            if is_cluster { 6 } else { 1 },
        ),
        (is_cluster && target.supports_fault(FaultKind::Pause), "pause random 1".into(), 3),
        (target.supports_fault(FaultKind::Clock), format!("clock-drift {leader} at 25%"), 1),
        (target.can_lose_power(), format!("{POWER_LOSS} {leader}"), 2),
    ];
    let built_in =
        all.into_iter().filter(|(fits, ..)| *fits).map(|(_, fault, weight)| (fault, weight));
    let custom = target.custom_faults.iter().map(|name| (format!("inject {name} on {leader}"), 6));
    built_in.chain(custom).collect()
}

fn least_tried_fault(
    faults: &[(String, u32)],
    tried: &TestCounts,
    rng: &mut ChaCha8Rng,
) -> Option<String> {
    tried.least_tried(faults, |(action, weight)| (action, *weight), rng).map(|it| it.0.clone())
}

fn periodic_fault(action: String, lasts: u64, pause: u64) -> Vec<Step> {
    let period = lasts + pause;
    let until = WARM_UP + (FAULT_PHASE_LENGTH / period).max(1) * period;
    let step = Step::new(WARM_UP, action, Some(lasts));
    vec![Step { every: Some(period), until: Some(until), ..step }]
}

/// Returns steps that repeat one fault periodically.
fn repeated_fault_steps(
    target: &StoreConfig,
    tried: &TestCounts,
    rng: &mut ChaCha8Rng,
) -> Vec<Step> {
    let Some(action) = least_tried_fault(&repeatable_faults(target), tried, rng) else {
        return Vec::new();
    };
    let elects = target.nodes > 1 && rng.random_bool(0.8);
    let mut lasts = if elects {
        random_election_time(target, rng)
    } else {
        random_time_between(SHORT_DOWNTIME, 800, rng)
    };
    // Sometimes make the outage so long that the node needs a snapshot to catch up.
    if elects && rng.random_bool(0.3) {
        lasts = lasts.max(LONG_DOWNTIME);
    }
    periodic_fault(action, lasts, random_recovery_time(target, rng))
}

/// Returns steps that inject different faults one after another, so that few runs cover many
/// faults.
fn consecutive_fault_steps(
    target: &StoreConfig,
    tried: &TestCounts,
    rng: &mut ChaCha8Rng,
) -> Vec<Step> {
    let mut faults = repeatable_faults(target);
    let excluded = if choose_crash_verb(target, rng) == POWER_LOSS { "kill" } else { POWER_LOSS };
    faults.retain(|(action, _)| !action.starts_with(excluded));
    let (mut steps, mut now) = (Vec::new(), WARM_UP);
    while (steps.len() < 2 || now < WARM_UP + FAULT_PHASE_LENGTH * 3 / 2)
        && let Some(action) = least_tried_fault(&faults, tried, rng)
    {
        faults.retain(|(other, _)| *other != action);
        let step = Step::new(now, action, Some(random_election_time(target, rng)));
        now = step.end() + random_recovery_time(target, rng);
        steps.push(step);
    }
    steps
}

/// Chooses whether this run crashes nodes with `kill` or with `power-loss`. A run never uses both,
/// because data lost by a kill could then be excused as a documented effect of power loss.
pub(super) fn choose_crash_verb(target: &StoreConfig, rng: &mut ChaCha8Rng) -> &'static str {
    if target.can_lose_power() && rng.random_bool(0.4) { POWER_LOSS } else { "kill" }
}

/// Returns steps that crash all nodes at once.
fn simultaneous_crash_steps(
    target: &StoreConfig,
    _: &TestCounts,
    rng: &mut ChaCha8Rng,
) -> Vec<Step> {
    crash_all_nodes(choose_crash_verb(target, rng), target, rng)
}

pub(super) fn crash_all_nodes(verb: &str, target: &StoreConfig, rng: &mut ChaCha8Rng) -> Vec<Step> {
    periodic_fault(
        format!("{verb} everyone"),
        SHORT_DOWNTIME,
        random_election_time(target, rng) + random_recovery_time(target, rng),
    )
}

/// Returns the schedule verbs of the faults that take a node out of service.
fn outage_verbs(target: &StoreConfig) -> Vec<&'static str> {
    let all = [
        (FaultKind::Kill, "kill"),
        (FaultKind::Kill, "kill"),
        (FaultKind::Pause, "pause"),
        (FaultKind::Partition, "cut"),
    ];
    all.into_iter().filter(|(kind, _)| target.supports_fault(*kind)).map(|(_, verb)| verb).collect()
}

/// Returns the schedule text, such as `pause n2`, that takes `node` out of service with `verb`. If
/// `verb` is `kill`, the verb `crash` (`kill` or `power-loss`) is used instead.
fn outage_action(verb: &str, crash: &str, node: u16) -> String {
    match verb {
        "cut" => format!("cut n{node} | rest"),
        "kill" => format!("{crash} n{node}"),
        verb => format!("{verb} n{node}"),
    }
}

/// Returns steps that take a node out of service, at least twice, for long enough that its peers
/// discard log entries that it needs. Some runs also stop or kill the node while it catches up.
fn catch_up_steps(target: &StoreConfig, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let node = rng.random_range(1..=target.nodes);
    let interruption = match rng.random_range(0..4) {
        0 if target.supports_fault(FaultKind::Restart) => Some("stop"),
        1 if target.supports_fault(FaultKind::Kill) => Some("kill"),
        _ => None,
    };
    // Prefer faults that leave the node running, so that its clients stay connected.
    let mut verbs = outage_verbs(target);
    if interruption.is_none() && verbs.iter().any(|it| *it != "kill") {
        verbs.retain(|it| *it != "kill");
    }
    verbs.dedup();
    verbs.shuffle(rng);
    let (mut steps, mut now) = (Vec::new(), WARM_UP);
    for (round, verb) in verbs.iter().cycle().enumerate() {
        if round >= 2 && now >= WARM_UP + FAULT_PHASE_LENGTH {
            break;
        }
        // Allow time for an election only in the first outage, because the node is no longer the
        // leader after that.
        let elects =
            if round == 0 { random_election_time(target, rng).min(LONG_DOWNTIME) } else { 0 };
        let lasts = elects + random_time_between(2_500, 4_000, rng);
        steps.push(Step::new(now, outage_action(verb, "kill", node), Some(lasts)));
        if target.can_compact_log() {
            let action = format!("admin {COMPACT_LOG} on {}", leader_selector(target));
            steps.push(Step::new(now + elects + SHORT_DOWNTIME, action, None));
        }
        now += lasts;
        if let Some(verb) = interruption {
            now += (INTERRUPTION_DELAY_MAX.powf(rng.random_range(0.5..1.0)) as u64)
                .next_multiple_of(10);
            steps.push(Step::new(now, format!("{verb} n{node}"), Some(SHORT_DOWNTIME)));
        }
        now += random_time_between(1_500, 2_500, rng);
    }
    steps
}

/// Returns steps that partition the leader and then crash it, so that it restarts with uncommitted
/// log entries.
fn isolated_leader_steps(target: &StoreConfig, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let (mut steps, mut now, crash) = (Vec::new(), WARM_UP, choose_crash_verb(target, rng));
    while steps.len() < 4 || now < WARM_UP + FAULT_PHASE_LENGTH {
        let isolated = random_time_between(300, 1_500, rng);
        let down = random_time_between(
            SHORT_DOWNTIME,
            target.election_time.clamp(SHORT_DOWNTIME, LONG_DOWNTIME),
            rng,
        );
        steps.push(Step::new(now, "cut leader | rest", Some(isolated + down)));
        steps.push(Step::new(now + isolated, format!("{crash} leader"), Some(down)));
        now += isolated + down + random_election_time(target, rng);
    }
    steps
}

/// Returns steps that fail and restore nodes one at a time, in random order, with writes in
/// between. The node that failed first is furthest behind, and gets a chance to become leader when
/// it returns.
fn overlapping_outage_steps(
    target: &StoreConfig,
    _: &TestCounts,
    rng: &mut ChaCha8Rng,
) -> Vec<Step> {
    let mut waiting: Vec<u16> = (1..=target.nodes).collect();
    waiting.shuffle(rng);
    waiting.truncate(rng.random_range(2..=waiting.len().min(4)));
    let (mut verbs, crash) = (outage_verbs(target), choose_crash_verb(target, rng));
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
            let action = outage_action(verb, crash, node);
            // Use at most one partition: healing restores all links at once, so a second one could
            // not be healed separately.
            verbs.retain(|it| verb != "cut" || *it != "cut");
            down.push((node, steps.len()));
            steps.push(Step::new(now, action, None));
        } else if down.is_empty() {
            return steps;
        } else {
            let (node, index) = down.swap_remove(rng.random_range(0..down.len()));
            steps[index].lasts = Some(now - steps[index].at);
            if index == 0 {
                now += random_time_between(100, 600, rng);
                steps.extend(make_leader_step(target, node, now, rng));
            }
        }
        let has_quorum = 2 * down.len() < usize::from(target.nodes);
        // Writes need a leader, so allow time for an election if the leader may have been lost.
        let elects = has_quorum && (down.len() > failures || !had_quorum);
        now += if elects {
            random_election_time(target, rng)
        } else {
            random_time_between(300, 1_500, rng)
        };
    }
}

/// Returns a step that transfers leadership to `node`, or else forces an election that it may win.
fn make_leader_step(
    target: &StoreConfig,
    node: u16,
    at: u64,
    rng: &mut ChaCha8Rng,
) -> Option<Step> {
    if target.profile.hands_over {
        return Some(Step::new(at, format!("transfer to n{node}"), None));
    }
    if target.can_transfer_leader {
        return Some(Step::new(at, format!("admin {TRANSFER_LEADER} on n{node}"), None));
    }
    let can_force = target.profile.has_leader && target.supports_fault(FaultKind::Pause);
    can_force.then(|| Step::new(at, "pause leader", Some(random_election_time(target, rng))))
}

/// Returns steps that add a node, crash the leader, and then remove a node.
fn membership_change_steps(
    target: &StoreConfig,
    _: &TestCounts,
    rng: &mut ChaCha8Rng,
) -> Vec<Step> {
    let mut steps = vec![Step::new(WARM_UP, "add", None)];
    let mut now = WARM_UP + random_time_between(100, 2_000, rng);
    if target.supports_fault(FaultKind::Kill) {
        let lasts = random_election_time(target, rng);
        steps.push(Step::new(now, format!("kill {}", leader_selector(target)), Some(lasts)));
        now += lasts;
    }
    let leaver = if rng.random_bool(0.5) { leader_selector(target) } else { "random 1" };
    steps.push(Step::new(
        now + random_recovery_time(target, rng),
        format!("retire {leaver}"),
        None,
    ));
    steps
}

/// Returns the steps of a rolling upgrade, which restarts each node in turn with the new binary.
fn rolling_upgrade_steps(target: &StoreConfig, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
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
        now += 4 * SHORT_DOWNTIME + random_election_time(target, rng);
    }
    steps
}

/// Returns steps that corrupt one node's files while it is down, and then give it a chance to
/// become leader. The sequence runs twice.
fn file_corruption_steps(target: &StoreConfig, _: &TestCounts, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let node = rng.random_range(1..=target.nodes);
    // Some stores verify their files only after a crash.
    let stops = target.supports_fault(FaultKind::Restart) && rng.random_bool(0.6);
    let outage = format!("{} n{node}", if stops { "stop" } else { "kill" });
    let verb = if rng.random_bool(0.8) { FLIP } else { TRUNCATE };
    let (mut steps, mut now, lasts) = (Vec::new(), WARM_UP, 6 * SHORT_DOWNTIME);
    for _ in 0..2 {
        now += random_time_between(WARM_UP, 2 * WARM_UP, rng);
        steps.push(Step::new(now, &outage, Some(lasts)));
        let damage = Step::new(now + 4 * SHORT_DOWNTIME, format!("{verb} n{node}"), None);
        steps.extend(std::iter::repeat_n(damage, rng.random_range(1..=2)));
        now += lasts + random_recovery_time(target, rng);
        steps.extend(make_leader_step(target, node, now, rng));
        now = now.max(steps.last().map_or(0, Step::end));
    }
    steps
}
