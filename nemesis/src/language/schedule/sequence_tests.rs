//! Tests the text and the validation of schedules with a sequence.

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use crate::language::fault::Fault;
use crate::language::nodes::Node;
use crate::language::role::Role;
use crate::language::schedule::Schedule;
use crate::language::schedule::random::plan::FaultPlan;
use crate::language::schedule::step::Step;

/// Every form of a step in a sequence, as it is printed. `NODES` stands for a selector.
const STEPS: [&str; 28] = [
    "wait 500ms±400ms",
    "wait for 2 writes within 1.5s±1ms",
    "wait for membership within 5s",
    "when NODES calls any on * + 3 calls then kill victim",
    "when NODES runs command + 1 call then fail ENOSPC",
    "wait 40ms",
    "wait for election within 1.5s",
    "wait for 1 write within 3s",
    "wait for 20 writes within 1s",
    "wait for answer from NODES within 1s",
    "wait for crash-point within 2s",
    "wait for admin within 10s",
    "kill NODES",
    "power-loss NODES for 200ms",
    "restart",
    "restart NODES",
    "cut NODES | rest for 2s",
    "slow rest -> NODES by 0.1s",
    "heal",
    "pause NODES for 50ms",
    "resume NODES",
    "transfer to NODES",
    "retire NODES",
    "admin compact on NODES",
    "inject busy on NODES for 1s",
    "when NODES calls rename on * hold 5ms then power-loss victim for 50ms",
    "when NODES logs \"a; then b\" then continue",
    "when NODES calls write on wal/* then fail EIO",
];

const OTHER_LINES: [&str; 7] = [
    "at 0s kill n1 for 1s",
    "at 0s cut follower | rest for 1s",
    "at 1s after 5 operations stop victim",
    "every 1s from 0s until 5s pause stalest for 1s",
    "when n1 enters f then kill others",
    "list crash-points",
    "space crash-points by 10ms",
];

fn arbitrary_line() -> impl Strategy<Value = String> {
    let roles = Role::ALL.map(|(_, word)| word);
    let nodes = [&roles[..], &["leader", "n2", "random 2", "victim, others"]].concat();
    let step = (select(STEPS.to_vec()), select(nodes))
        .prop_map(|(step, nodes)| format!("then {}", step.replace("NODES", nodes)));
    prop_oneof![4 => step, 1 => select(OTHER_LINES.to_vec()).prop_map(str::to_owned)]
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_sequence_keeps_its_order_in_every_form(lines in vec(arbitrary_line(), 0..30)) {
        let parsed: Schedule = format!("seed 3\n{}", lines.join("\n")).parse().unwrap();
        let sequence = |mut lines: Vec<String>| {
            lines.retain(|line| line.starts_with("then "));
            lines
        };
        prop_assert_eq!(sequence(parsed.lines()), sequence(lines));
        prop_assert_eq!(&parsed.to_string().parse::<Schedule>().unwrap(), &parsed);
        let compact = format!("seed 3; {}", parsed.compact_lines().join("; "));
        prop_assert_eq!(&compact.parse::<Schedule>().unwrap(), &parsed);
        prop_assert_eq!(&parsed.draft().expand().unwrap(), &parsed);
        let later = |step: &Step| Some(Step { at: step.at + Duration::from_secs(1), ..step.clone() });
        prop_assert_eq!(sequence(parsed.filter_map(later).lines()), sequence(parsed.lines()));
        let plan = FaultPlan::Given(parsed);
        let json = serde_json::to_string(&plan).unwrap();
        prop_assert_eq!(serde_json::from_str::<FaultPlan>(&json).unwrap(), plan);
    }
}

#[test]
fn repeat_expands_the_steps_since_the_previous_repeat() {
    let short = "then add; then repeat 1 time; then kill n1 for 1s; at 1s heal; then wait 1s
        then repeat 2 times; then restart; then repeat 3 times";
    let long = "then add; then kill n1 for 1s; then wait 1s; then kill n1 for 1s; then wait 1s
        then restart; then restart; then restart; at 1s heal";
    assert_eq!(short.parse::<Schedule>().unwrap(), long.parse().unwrap());
}

#[test]
fn a_step_asks_the_same_of_a_store_with_a_time_and_in_a_sequence() {
    for step in STEPS.map(|it| it.replace("NODES", "victim")) {
        let needs = |text: String| {
            let schedule: Schedule = text.parse().expect(&text);
            let (directives, simulated) = (schedule.has_directives(), schedule.check_simulated());
            let plan = FaultPlan::Given(schedule);
            let needs = [plan.needs_disks(), plan.needs_supervisor(), plan.changes_members()];
            (plan.kinds(), directives, simulated, needs)
        };
        let timed = if step.starts_with("wait") { &Fault::Heal.to_string() } else { &step };
        assert_eq!(needs(format!("then {step}")), needs(format!("at 1s {timed}")), "{step}");
    }
}

#[test]
fn a_step_may_name_the_nodes_that_can_have_been_added() {
    for (text, unknown) in [
        ("then wait for answer from n4 within 1s", Some(4)),
        ("then resume n4", Some(4)),
        ("then kill n4; then add", Some(4)),
        ("then add; then kill n4", None),
        ("at 1s add; then wait 2s; then kill n4", None),
        ("at 1s kill n4; then add", None),
        ("at 1s add; then add; then kill n5", None),
        ("at 1s add; then add; then kill n6", Some(6)),
        ("at 1s kill n4; at 2s add; then heal", Some(4)),
    ] {
        let schedule: Schedule = text.parse().unwrap();
        assert_eq!(schedule.check(3).err().map(|it| it.node), unknown.map(Node), "{text}");
        let known = schedule.clone().without_unknown_nodes(3);
        assert_eq!((known.check(3), known == schedule), (Ok(()), unknown.is_none()), "{text}");
    }
}

#[test]
fn an_error_names_the_line_and_the_expected_syntax() {
    for (text, expected) in [
        ("then", "a fault"),
        ("then wait", "a duration"),
        ("then wait soon", "a duration"),
        ("then wait -1s", "a duration"),
        ("then wait election", "`wait for election within 3s`"),
        ("then wait for 2s", "write `wait 2s`"),
        ("then wait for leader within 1s", "`election`"),
        ("then wait for election", "`within` and the longest time"),
        ("then wait for election within", "a duration"),
        ("then wait for 3 reads within 1s", "`writes`"),
        ("then wait for answer within 1s", "`from` and nodes"),
        ("then wait for answer from within 1s", "a node set"),
        ("then when leader changes kill leader", "`wait for election within 3s`"),
        ("then after 5 operations kill leader", "a fault, or a wait"),
        ("then at 1s kill leader", "a fault, or a wait"),
        ("then every 1s until 5s kill leader", "a fault, or a wait"),
        ("then kil leader", "did you mean kill?"),
        ("then kill victims", "`victim`"),
        ("then kill n1 then restart", "the end of the line or `;`"),
        ("then heal for 1s", "`for` is for faults"),
        ("at 1s wait 2s", "`then wait`"),
        ("every 1s until 5s wait 2s", "`then wait`"),
        ("wait 2s", "`then`"),
        ("then wait 1s±2s", "jitter no larger than the duration"),
        ("then wait 500±100ms", "`500ms±400ms`"),
        ("then wait for admin within 1s±", "`500ms±400ms`"),
        ("then repeat", "`repeat 100 times`"),
        ("then repeat 0 times", "a number from 1"),
        ("then repeat 3", "`times`"),
        ("then repeat 2 times; then repeat 2 times", "a step to repeat"),
        ("then repeat 1000001 times", "at most 1000000 steps"),
        ("then heal; then repeat 18446744073709551615 times", "fewer repetitions"),
        ("at 1s repeat 2 times", "`then repeat`"),
    ] {
        let error = format!("then heal\n{text}\n").parse::<Schedule>().expect_err(text).to_string();
        assert!(error.starts_with("line 2") && error.contains(expected), "{text}: {error}");
    }
}
