//! Tests of parsing, printing, resolving and generating faults and schedules.

mod plan;
mod strategies;

use std::collections::BTreeSet;
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::inject::injector::outcome::Outcome;
use rashomon_nemesis::internal::language::action::Resolved;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::Cluster;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::syntax::ParseError;
use rashomon_nemesis::{Action, FaultKind, FaultKinds, Grudge, LinkFault, Node, Schedule};

use strategies::{SIZE, cluster, fault, full_cluster, schedule};

fn resolve(fault: &Fault, cluster: &Cluster, seed: u64) -> Resolved {
    fault.resolve(cluster, &mut ChaCha8Rng::seed_from_u64(seed)).expect("every node exists")
}

fn cut(fault: &str, cluster: &Cluster, seed: u64) -> Grudge {
    match resolve(&fault.parse().expect("a fault"), cluster, seed).action {
        Action::Link(LinkFault::Cut, grudge) => grudge,
        other => panic!("{fault} resolved to {other}"),
    }
}

/// Checks that `value` round-trips through its text form, and that its JSON form is the same
/// string.
fn check_round_trip<T>(value: &T) -> Result<(), TestCaseError>
where
    T: std::str::FromStr<Err = ParseError> + std::fmt::Display + std::fmt::Debug + PartialEq,
    T: serde::Serialize + for<'de> serde::Deserialize<'de>,
{
    let text = value.to_string();
    let read = text.parse::<T>();
    prop_assert_eq!(read.as_ref(), Ok(value), "from {:?}", text);
    let json = serde_json::to_value(value).expect("text is JSON");
    prop_assert_eq!(json.as_str(), Some(text.as_str()));
    prop_assert_eq!(&serde_json::from_value::<T>(json).expect("its own JSON"), value);
    Ok(())
}

proptest! {
    #[test]
    fn schedules_round_trip(schedule in schedule()) {
        check_round_trip(&schedule)?;
    }

    #[test]
    fn faults_and_actions_round_trip(fault in fault(), cluster in cluster(), seed: u64) {
        check_round_trip(&fault)?;
        let resolved = resolve(&fault, &cluster, seed);
        check_round_trip(&resolved.action)?;
        prop_assert!(!Outcome::of(&resolved.action).to_string().is_empty());
        let json = serde_json::to_string(&resolved).expect("a record is JSON");
        prop_assert_eq!(serde_json::from_str::<Resolved>(&json).expect("its own JSON"), resolved);
    }

    /// Replaying an action as a fault gives the same action, even if the leader has changed.
    #[test]
    fn replaying_an_action_gives_the_same_action(fault in fault(), cluster in cluster(), other: Option<u8>) {
        let done = resolve(&fault, &cluster, 1).action;
        let again: Fault = done.to_string().parse().expect("an action is a fault");
        let leader = other.map(|node| Node(1 + u16::from(node) % SIZE));
        let later = Cluster { leader, ..cluster };
        prop_assert_eq!(resolve(&again, &later, 2).action, done);
    }

    #[test]
    fn equal_seeds_resolve_equally(fault in fault(), cluster in cluster(), seed: u64) {
        prop_assert_eq!(resolve(&fault, &cluster, seed), resolve(&fault, &cluster, seed));
    }

    #[test]
    fn actions_target_only_eligible_nodes(
        fault in fault(), cluster in cluster(), seed: u64,
    ) {
        let resolved = resolve(&fault, &cluster, seed);
        match &resolved.action {
            Action::Shutdown(_, nodes) => prop_assert!(nodes.is_subset(&cluster.up())),
            Action::Restart(nodes) | Action::File(_, nodes) => {
                prop_assert!(nodes.is_subset(&cluster.down));
            }
            Action::Link(_, grudge) => {
                for (from, to) in grudge.links() {
                    prop_assert!(from != to);
                    prop_assert!(cluster.nodes.contains(&from) && cluster.nodes.contains(&to));
                }
            }
            Action::Heal => {}
            Action::Add(nodes) => {
                prop_assert!(nodes.is_disjoint(&cluster.nodes) && nodes.is_disjoint(&cluster.gone));
                let after = cluster.nodes.len() + nodes.len();
                prop_assert!(nodes.is_empty() || after <= Cluster::MAX_MEMBERS);
            }
            Action::Remove(nodes) | Action::Retire(nodes) => {
                prop_assert!(nodes.is_subset(&cluster.nodes));
                let after = cluster.nodes.len() - nodes.len();
                prop_assert!(nodes.is_empty() || after >= Cluster::MIN_MEMBERS);
            }
            Action::Transfer(nodes) => {
                prop_assert!(nodes.len() <= 1 && nodes.is_subset(&cluster.nodes));
            }
            Action::Node(_, nodes) => prop_assert!(nodes.is_subset(&cluster.up())),
            Action::Cure(_) => {}
        }
        if resolved.stand_in.is_some() {
            prop_assert!(fault.to_string().contains("leader"));
            let unreachable = cluster.leader.is_none_or(|leader| cluster.down.contains(&leader)
                || matches!(fault, Fault::Restart(_) | Fault::Transfer(_) | Fault::File(..)));
            prop_assert!(unreachable);
        }
        prop_assert!(!resolved.sentence().is_empty());
    }

    /// Each random pick selects the requested number of nodes, excluding those already selected.
    #[test]
    fn random_picks_are_disjoint_and_have_the_requested_size(cluster in full_cluster(), a in 0..=SIZE, b in 0..=SIZE) {
        let fault = format!("cut random {a} -> random {b}");
        let grudge = cut(&fault, &cluster, u64::from(a * 31 + b));
        let expected = usize::from(a) * usize::from(b.min(SIZE - a));
        prop_assert_eq!(grudge.len(), expected);
    }

    #[test]
    fn leader_and_rest_resolve_to_the_expected_links(leader in 1..=SIZE, seed: u64) {
        let cluster = Cluster { leader: Some(Node(leader)), ..Cluster::new(SIZE) };
        let isolated = Grudge::isolate(Node(leader), &cluster.nodes);
        prop_assert_eq!(&cut("cut leader | rest", &cluster, seed), &isolated);
        prop_assert_eq!(&cut("cut rest | leader", &cluster, seed), &isolated);
        let inbound = cut("cut rest -> leader", &cluster, seed);
        let outbound = cut("cut leader -> rest", &cluster, seed);
        prop_assert!(inbound.links().all(|(_, to)| to == Node(leader)));
        prop_assert!(outbound.links().all(|(from, _)| from == Node(leader)));
        prop_assert_eq!(inbound.len() + outbound.len(), isolated.len());
        // The leader and two other nodes form a minority of three, with four nodes on the other
        // side.
        let minority = cut("cut leader, random 2 | rest", &cluster, seed);
        prop_assert_eq!(minority.len(), 2 * 3 * 4);
        prop_assert_eq!(minority.links().filter(|(from, _)| *from == Node(leader)).count(), 4);
    }

    #[test]
    fn a_random_node_replaces_an_unknown_leader(seed: u64) {
        let cluster = Cluster::new(SIZE);
        let resolved = resolve(&"cut leader | rest".parse().expect("a fault"), &cluster, seed);
        let node = resolved.stand_in.expect("a substitute for the leader is chosen");
        prop_assert_eq!(resolved.action, Action::Link(LinkFault::Cut, Grudge::isolate(node, &cluster.nodes)));
    }

    /// The union of a grudge's blocks is exactly the grudge.
    #[test]
    fn blocks_are_exactly_the_grudge(links in vec((1..=SIZE, 1..=SIZE), 0..30)) {
        let grudge: Grudge = links.into_iter().map(|(a, b)| (Node(a), Node(b))).collect();
        let mut union = Grudge::default();
        for block in grudge.blocks() {
            union.extend(&Grudge::between(&block.from, &block.to, block.ways));
        }
        prop_assert_eq!(union, grudge);
    }

    #[test]
    fn rings_and_bridges_and_halves(size in 1u16..10, seed: u64) {
        let cluster = Cluster::new(size);
        let nodes: Vec<Node> = Node::first(size).collect();
        let reachable_from = |grudge: &Grudge, node: Node| -> BTreeSet<Node> {
            nodes.iter().copied().filter(|from| !grudge.contains(*from, node)).collect()
        };
        let ring = cut("cut ring", &cluster, seed);
        let reachable: BTreeSet<_> = nodes.iter().map(|node| reachable_from(&ring, *node)).collect();
        prop_assert!(reachable.iter().all(|reachable| reachable.len() >= cluster.majority()));
        if size > 3 {
            prop_assert_eq!(reachable.len(), nodes.len(), "two nodes reach the same majority");
        }
        let bridge = cut("cut bridge", &cluster, seed);
        let (near, far) = (usize::from(size / 2), usize::from((size - 1) / 2));
        prop_assert_eq!(bridge.len(), 2 * near * far);
        prop_assert!(nodes.iter().any(|node| reachable_from(&bridge, *node).len() == nodes.len()));
        let halves = Grudge::halves(&nodes);
        prop_assert_eq!(halves.len(), 2 * near * (nodes.len() - near));
    }

    /// Parsing any text either succeeds or reports a position inside the text.
    #[test]
    fn error_positions_are_within_the_text(
        text in "[ -~\\n]{0,60}|((seed|at|cut|kill|leader|rest|random|n[0-9]|[0-9.]{1,3}s?|\\||->|,|;|\\n|#) ?){0,20}",
    ) {
        if let Err(error) = text.parse::<Schedule>() {
            let (line, column) = match error {
                ParseError::Unexpected { line, column, .. } => (line, column),
                ParseError::Unknown { line, .. } => (line.unwrap_or(1), 1),
            };
            let line = text.lines().nth(line - 1).unwrap_or("");
            prop_assert!(column >= 1 && column <= line.chars().count() + 1);
        }
    }

    #[test]
    #[ignore = "gate"]
    fn generated_schedules_heal_every_fault_and_favour_the_leader(
        seed: u64, millis in 500u64..120_000, size in 1u16..9, chosen in 1usize..4,
    ) {
        let run = Duration::from_millis(millis);
        let kinds: BTreeSet<FaultKind> =
            FaultKind::ALL.into_iter().enumerate().filter(|(i, _)| chosen >> i & 1 == 1).map(|(_, p)| p).collect();
        let kinds = FaultKinds(kinds);
        check_round_trip(&kinds)?;
        let schedule = Schedule::generate(&kinds, seed, run, size);
        prop_assert_eq!(&Schedule::generate(&kinds, seed, run, size), &schedule);
        check_round_trip(&schedule)?;
        prop_assert_eq!(schedule.check(size), Ok(()));
        let mut injections: Vec<&Fault> = Vec::new();
        for pair in schedule.steps().chunks(2) {
            let [injection, healing] = pair else { panic!("a fault is never healed") };
            prop_assert!(injection.at < healing.at && healing.at < run);
            prop_assert!(injection.is_injection());
            let undo = if injection.verb() == "cut" { Fault::Heal } else { Fault::Restart(None) };
            prop_assert_eq!(healing.fault(), Some(&undo));
            injections.push(injection.fault().unwrap());
        }
        // The final part of the run is free of faults.
        let last = schedule.steps().last().expect("at least one step").at;
        prop_assert!(last + run.mul_f64(0.3).min(Duration::from_millis(2500)) <= run);
        for (name, leader) in [("cut", "cut leader | rest"), ("kill", "kill leader")] {
            let own: Vec<String> =
                injections.iter().filter(|f| f.verb() == name).map(ToString::to_string).collect();
            let wanted = kinds.0.iter().any(|p| (p.name() == "kill") == (name == "kill"));
            prop_assert_eq!(wanted, !own.is_empty());
            prop_assert!(own.first().is_none_or(|first| first == leader));
            prop_assert!(own.iter().filter(|fault| *fault == leader).count() * 2 >= own.len());
        }
    }
}

#[test]
fn a_20_second_run_has_four_to_six_faults_of_two_to_four_seconds() {
    let kinds: FaultKinds = "partition".parse().expect("a valid fault kind");
    let mut written = BTreeSet::new();
    for seed in 0..500 {
        let schedule = Schedule::generate(&kinds, seed, Duration::from_secs(20), 5);
        assert!((8..=12).contains(&schedule.steps().len()), "{schedule}");
        for pair in schedule.steps().chunks(2) {
            let lasts = pair[1].at - pair[0].at;
            assert!((1900..=4000).contains(&lasts.as_millis()), "{lasts:?} in\n{schedule}");
            written.insert(pair[0].kind.to_string());
        }
    }
    let all = [
        "cut bridge",
        "cut leader -> rest",
        "cut leader | rest",
        "cut leader, random 1 | rest",
        "cut minority | rest",
        "cut random 1 | rest",
        "cut rest -> leader",
        "cut ring",
    ];
    assert_eq!(written.into_iter().collect::<Vec<_>>(), all);
}

/// Pins the schedule of one seed, because changing it would invalidate users' recorded seeds.
#[test]
fn the_schedule_of_a_seed_is_stable() {
    let kinds: FaultKinds = "partition,kill".parse().expect("valid fault kinds");
    let schedule = Schedule::generate(&kinds, 1, Duration::from_secs(20), 5);
    let lines = [
        "seed 1",
        "at 1.38s cut leader | rest",
        "at 3.89s heal",
        "at 4.69s kill leader",
        "at 7.02s restart",
        "at 8.11s kill minority",
        "at 10.36s restart",
        "at 11.19s cut leader | rest",
        "at 13.79s heal",
        "at 14.63s cut ring",
        "at 16.88s heal",
    ];
    assert_eq!(schedule.to_string().lines().collect::<Vec<_>>(), lines);
    assert_eq!(
        Schedule::generate(&FaultKinds::default(), 1, Duration::from_secs(20), 5).steps(),
        []
    );
}

#[test]
fn each_step_has_its_own_random_stream() {
    let text = "seed 5; at 1s kill random 1; at 2s restart; at 3s kill random 1";
    let schedule: Schedule = text.parse().expect("a schedule");
    let cluster = Cluster::new(1000);
    let killed = |step: usize| {
        let fault = schedule.steps()[step].fault().unwrap();
        fault.resolve(&cluster, &mut schedule.rng(step)).expect("no node is named").action
    };
    assert_eq!(killed(0), killed(0));
    assert_ne!(killed(0), killed(2));
}

#[test]
fn parsing_accepts_comments_spacing_and_any_order() {
    let loose = "# a cut\n\n at 7.9 s heal;at 3.2s   cut leader|rest # both\n;;\nat 9s kill n1,n2\r\nseed 4";
    let schedule: Schedule = loose.parse().expect("a schedule");
    let strict = "seed 4\nat 3.2s cut leader | rest\nat 7.9s heal\nat 9s kill n1, n2\n";
    assert_eq!(schedule.to_string(), strict);
    assert_eq!("".parse::<Schedule>().expect("an empty schedule"), Schedule::default());
}

#[test]
fn errors_give_the_position_and_the_expected_input() {
    let error = |text: &str| text.parse::<Schedule>().expect_err(text).to_string();
    let set = "a node set: `leader`, `random 2`, `minority`, `majority`, `everyone`, `rest`, \
               `nobody`, `follower`, `followers`, `victim`, `others`, `stalest` or nodes such as \
               `n1, n2`";
    let faults = "cut, hold, slow, lose, limit, reset, half-open, drop, delay, heal, kill, stop, power-loss, restart, pause, slow-cpu, squeeze, clock-jump, clock-drift, clock-strobe, stall, full-disk, fsync-failure, resume, steady, clear, flip, truncate, save, rollback, add, remove, retire and transfer";
    for (text, expected) in [
        ("at 3s heal\nat 4s brew tea", format!("line 2: unknown fault \"brew\"; valid names are {faults}")),
        ("at 4s partition n1", format!("unknown fault \"partition\"; did you mean cut? Valid names are {faults}")),
        ("at 4s puase n1", format!("unknown fault \"puase\"; did you mean pause? Valid names are {faults}")),
        ("at 4s", format!("line 1, column 6: expected a fault: {faults}, found the end")),
        ("at soon heal", "line 1, column 4: expected a duration (write 30s, 500ms, 2m or 1h; a plain number is seconds), found `soon`".to_owned()),
        ("at 3s cut leader\nat 4s heal", "line 1, column 17: expected `|`, `->` or `,`, found the end of the line".to_owned()),
        ("at 3s cut leader |", format!("line 1, column 19: expected {set}, found the end")),
        ("at 3s cut leader | n0", format!("line 1, column 20: expected {set}, found `n0`")),
        ("at 3s kill random", "line 1, column 18: expected a number of nodes, such as `1`, found the end".to_owned()),
        ("at 3s kill random -1", "line 1, column 19: expected a number of nodes, such as `1`, found `-1`".to_owned()),
        ("at 3s add leader", "line 1, column 11: expected new nodes such as `n6`, or nothing to add the next unused node, found `leader`".to_owned()),
        ("at 3s transfer n2", "line 1, column 16: expected `to`, found `n2`".to_owned()),
        ("at 3s clock-jump n1", "line 1, column 20: expected `by` and a time, as in `by 3s`, found the end".to_owned()),
        ("at 3s stall n1 by much", "line 1, column 19: expected a duration (write 30s, 500ms, 2m or 1h; a plain number is seconds), found `much`".to_owned()),
        ("at 3s clock-drift n1 150%", "line 1, column 22: expected `at` and a percentage, as in `at 50%`, found `150%`".to_owned()),
        ("at 3s clock-drift n1 at 0%", "line 1, column 25: expected a percentage from `1%` to `1000%`, found `0%`".to_owned()),
        ("at 3s slow n1 | n2", "line 1, column 19: expected `by` and a time, as in `by 3s`, found the end".to_owned()),
        ("at 3s heal n1", "line 1, column 12: expected the end of the line or `;`, found `n1`".to_owned()),
        ("seed 1\nseed 2", "line 2, column 1: expected `at`, `every` or `then`, found `seed`".to_owned()),
        ("at 1s after many operations heal", "line 1, column 13: expected a number of operations, found `many`".to_owned()),
        ("at 1s when leader changes heal for 2s", "line 1, column 32: expected the end of the line or `;` (`for` is for faults that can be healed, and cannot follow `when leader changes` or `after N operations`), found `for`".to_owned()),
        ("every 2s±3s until 9s heal", "line 1, column 13: expected a period such as `5s` or `5s±2s`, with jitter no larger than the period, found `until`".to_owned()),
        ("every 2s heal", "line 1, column 10: expected `until` and a time, found `heal`".to_owned()),
        ("seed x", "line 1, column 6: expected a whole number, found `x`".to_owned()),
        ("hello", "line 1, column 1: expected `at`, `every`, `then` or `seed`, found `hello`".to_owned()),
        ("at 1s lose n1 | n2 at 101%", "line 1, column 23: expected a percentage from `1%` to `100%`, found `101%`".to_owned()),
        ("at 1s limit n1 | n2 to 0B/s", "line 1, column 24: expected a rate such as `500B/s`, `10kB/s` or `2MB/s`, found `0B/s`".to_owned()),
        ("at 1s limit n1 | n2 9kB/s", "line 1, column 21: expected `to` and a rate, as in `to 10kB/s`, found `9kB/s`".to_owned()),
    ] {
        assert_eq!(error(text), expected, "{text:?}");
    }
    let kinds = |text: &str| text.parse::<FaultKinds>().expect_err(text).to_string();
    let all = "partition, kill, pause, clock, disk, link, restart, membership, cpu, all and none";
    for (text, expected) in [
        ("partion", "unknown kind of fault \"partion\"; did you mean partition? Valid"),
        ("kill,flood", "unknown kind of fault \"flood\"; valid"),
    ] {
        assert_eq!(kinds(text), format!("{expected} names are {all}"));
    }
    assert_eq!(kinds("none,kill"), "line 1, column 5: expected end of input, found `,`");
}

#[test]
fn every_and_for_expand_to_steps() {
    let read = |text: &str| text.parse::<Schedule>().expect(text);
    let lasting = read("at 2s cut leader | rest for 3s; at 9s pause n1 for 500ms");
    assert_eq!(
        lasting.to_string(),
        "seed 0\nat 2s cut leader | rest\nat 5s heal\nat 9s pause n1 for 0.5s\n"
    );
    let regular = read("every 4s until 12s kill random 1 for 1s");
    let times: Vec<u64> = regular.steps().iter().map(|step| step.at.as_secs()).collect();
    assert_eq!(times, [4, 5, 8, 9, 12, 13]);
    let later = read("every 4s from 1s until 9s kill random 1; every 4s from 2s until 1s heal");
    let times: Vec<u64> = later.steps().iter().map(|step| step.at.as_secs()).collect();
    assert_eq!(times, [1, 5, 9]);
    let loose = read("seed 7; every 5s±2s until 60s cut leader | rest for 1s");
    let injections: Vec<u128> = loose
        .steps()
        .iter()
        .filter(|step| step.is_injection())
        .map(|step| step.at.as_millis())
        .collect();
    assert!((8..=20).contains(&injections.len()), "{injections:?}");
    let gaps = injections.windows(2).map(|pair| pair[1] - pair[0]);
    let gaps: BTreeSet<u128> = gaps.collect();
    assert!(gaps.iter().all(|gap| (3_000..=7_000).contains(gap)) && gaps.len() > 5, "{gaps:?}");
    assert_eq!(read("seed 7; every 5s±2s until 60s cut leader | rest for 1s"), loose);
    assert_ne!(
        read("seed 8; every 5s±2s until 60s cut leader | rest for 1s").steps(),
        loose.steps()
    );
    assert_eq!(read(&loose.to_string()), loose, "the schedule round-trips");
}

#[test]
fn scopes_survive_printing_and_editing() {
    let text =
        "at 2s steady n1, leader; every 1s until 2s kill leader for 1s; at 0s pause n2 for 9s";
    let schedule: Schedule = text.parse().expect(text);
    let names: Vec<&str> = schedule.steps().iter().map(Step::verb).collect();
    assert_eq!(names, ["pause", "kill", "restart", "steady", "kill", "restart", "resume"]);
    let starts = [2, 5, 6].map(|end| schedule.steps()[end].ends());
    assert_eq!(starts, [1, 4, 0].map(Some));
    assert_eq!(schedule.to_string().parse(), Ok(schedule.clone()));
    let is_kept = |step: &Step| [0, 2].contains(&step.at.as_secs());
    let edited = schedule.filter_map(|step| is_kept(step).then(|| step.clone()));
    assert_eq!(edited.lines(), ["at 0s pause n2", "at 2s steady n1, leader", "at 2s kill leader"]);
    let unknown: Schedule = "at 1s resume n4".parse().expect("a schedule");
    assert_eq!(unknown.check(3).map_err(|error| error.node), Err(Node(4)));
}

#[test]
fn unknown_nodes_are_reported_before_the_run() {
    let schedule: Schedule = "at 1s heal; at 2s cut n1 | n2, n9".parse().expect("a schedule");
    let error = schedule.check(5).expect_err("n9 does not exist");
    assert_eq!(error.to_string(), "unknown node n9: the cluster has n1 to n5");
    let fault = schedule.steps()[1].fault().unwrap();
    assert_eq!(fault.resolve(&Cluster::new(5), &mut schedule.rng(1)), Err(error));
    let growing: Schedule =
        "at 1s add; at 2s kill n6; at 3s add n8; at 4s retire n8".parse().unwrap();
    assert_eq!((growing.check(5), growing.last_added(5)), (Ok(()), 8));
    let early: Schedule = "at 1s kill n6; at 2s add n6".parse().unwrap();
    assert!(early.check(5).is_err());
}

#[test]
fn resolved_faults_are_described_in_words() {
    let cluster = Cluster { leader: Some(Node(3)), ..Cluster::new(5) };
    let sentence = |fault: &str, cluster: &Cluster| {
        resolve(&fault.parse().expect("a fault"), cluster, 1).sentence()
    };
    for (fault, expected) in [
        ("cut leader | rest", "no messages between n3 (leader) and n1, n2, n4, n5"),
        ("cut rest -> leader", "no messages from n1, n2, n4, n5 to n3 (leader)"),
        ("hold n1 -> n2 and n4 | n5", "messages held from n1 to n2; between n4 and n5"),
        ("cut n1 | n1", "cut no link"),
        ("kill leader", "n3 (leader) killed"),
        ("restart", "nobody restarted"),
        ("power-loss leader", "n3 (leader) lost power"),
        ("fsync-failure n1, n2", "disks of n1, n2 fail to sync"),
        ("flip n1", "a bit of nobody flipped"),
        ("heal", "all links open again"),
        ("add", "n6 to be added"),
        ("retire leader", "n3 (leader) to be removed and shut down"),
        ("remove n1, n2, n4, n5", "n1, n2 to be removed and left running"),
        ("transfer to n2, n4", "n2 to lead"),
    ] {
        assert_eq!(sentence(fault, &cluster), expected, "{fault}");
    }
    let leaderless = resolve(&"kill leader".parse().expect("a fault"), &Cluster::new(5), 1);
    let node = leaderless.stand_in.expect("a substitute for the leader is chosen");
    let expected = format!("{node} killed; no leader, {node} chosen at random");
    assert_eq!(leaderless.sentence(), expected);
}
