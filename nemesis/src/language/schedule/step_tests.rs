//! Tests of the steps with crash points, admin actions and custom faults.

use proptest::prelude::*;

use super::step::Step;
use crate::language::fault::crash_point::CrashPoint;
use crate::language::nodes::Node;
use crate::language::schedule::Schedule;
use crate::language::schedule::random::plan::FaultPlan;

fn schedule(text: &str) -> Schedule {
    text.parse().expect(text)
}

#[test]
fn directives_round_trip_through_text() {
    let lines = [
        "list crash-points",
        "space crash-points by 300ms",
        "track first-start",
        "allow async-io",
        "at start when n1 calls any on * + 7 calls then kill n1",
        "at 0s when n1 runs parallel_driver_a.py + 1 call then fail EIO",
        r#"at 0s when n1 runs "my test" then kill n1"#,
        "at 0s when n1 calls rename on db in f + 2 calls hold 20ms then kill n1",
        "at 0s when leader enters backend.defrag hold 100ms then kill leader",
        r#"at 1s until 3s when n1 logs "a #1; it's \"b\" \\" then cut n1 | rest for 1.5s"#,
        "at 1s pause n1 for 5s",
        "at 2s when n2 calls fdatasync on wal/* hold 30ms then power-loss n2 for 200ms",
        "at 2s when n1, n3 calls write on * in a::b$c@d+e-f then fail ENOSPC",
        "at 2s inject slow-disk on leader, n2 for 300ms",
        "at 2s inject slow-disk on everyone",
        "at 2s when random 1 calls rename on * hold 1s then continue",
        "at 2s when n1 calls fsync on * then hold n1 | rest",
        "at 2s when n2 calls fsync on * then resume n1",
        "at 3s admin compact on leader",
        "at 4s when leader changes kill leader",
    ];
    let parsed = schedule(&lines.join(" # \"comment\n"));
    assert_eq!(parsed.lines(), lines);
    assert_eq!(schedule(&lines.join(";")), parsed);
    assert_eq!(schedule(&parsed.to_string()), parsed);
    let plan = FaultPlan::Given(parsed);
    assert_eq!(toml::from_str(&toml::to_string(&plan).unwrap()), Ok(plan));
}

#[test]
fn short_forms_equal_long_forms() {
    for (short, long) in [
        ("when n1 enters f power-loss n1", "at 0s when n1 enters f then power-loss n1"),
        ("when n1 enters f hold n1 | n2", "at 0s when n1 enters f hold 0s then hold n1 | n2"),
        ("when n1 enters f + 0 calls continue", "when n1 enters f continue"),
        ("every 1s until 2s admin a on n1", "at 1s admin a on n1; at 2s admin a on n1"),
        (
            "every 2s from 1s until 4s when n1 enters f kill n1 for 1s",
            "at 1s until 3s when n1 enters f kill n1 for 1s
                 at 3s until 5s when n1 enters f kill n1 for 1s",
        ),
    ] {
        assert_eq!(schedule(short), schedule(long), "{short}");
    }
}

#[test]
fn errors_name_the_expected_syntax() {
    for (text, expected) in [
        ("when n1 calls fsinc on * kill n1", "unknown disk call \"fsinc\"; did you mean fsync?"),
        ("when n1 calls fsync kill n1", "expected `on` and a file pattern"),
        ("when n1 calls fsync on a?b kill n1", "found `a?b`"),
        ("when n1 enters f then fail EIO", "`fail` needs a crash point at a disk call"),
        ("when n1 calls fsync on * fail EPERM", "`EIO` or `ENOSPC`"),
        ("when n1 calls fsync on * fail EIO for 1s", "`for` is for faults"),
        ("when n1 logs \"open kill n1", "text in double quotes"),
        ("when n1 logs \"\" kill n1", "text in double quotes"),
        ("when n1 sleeps kill n1", "`calls`, `enters`, `logs` or `runs`"),
        ("when n1 runs a then fail EIO", "`fail` needs a crash point at a disk call"),
        ("when n1 runs", "the file name of a template's command"),
        ("when n1 enters f +2 calls kill n1", "as in `+ 2 calls`, found `+2`"),
        ("when n1 enters f + 5ms kill n1", "as in `+ 2 calls`, found `5ms`"),
        ("when n1 enters f + 4294967296 calls kill n1", "a number of disk calls"),
        ("when n1 enters f + 2 kill n1", "expected `calls`"),
        ("track start", "`first-start`"),
        ("allow io_uring", "`async-io`"),
        ("when n1 enters f hold 1s", "or `continue`, found the end"),
        (
            "at 2s until 1s when n1 enters f kill n1",
            "an `until` time that is later than the `at` time",
        ),
        ("at 1s until 2s kill n1", "`when` and a crash point"),
        ("at 1s admin compact", "`on` and nodes"),
        ("list points", "`crash-points`"),
        ("space crash-points 1s", "`crash-points by`"),
        ("at start when n1 enters f kill n1; at start", "only one `at start` step"),
        ("at start kill n1", "names a single node"),
        ("at start when leader enters f kill leader", "names a single node"),
        ("at start when n1 enters f pause n1", "`kill` or `power-loss`"),
    ] {
        let error = text.parse::<Schedule>().expect_err(text).to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
    for text in ["when n4 enters f continue", "at 1s admin a on n4"] {
        assert_eq!(schedule(text).check(3).unwrap_err().node, Node(4));
        assert_eq!(schedule(text).without_unknown_nodes(3), Schedule::default());
    }
}

#[test]
fn editing_a_schedule_keeps_its_directives() {
    let settings = "list crash-points; track first-start; allow async-io";
    let parsed =
        schedule(&format!("{settings}; at 0s heal; at 1s until 2s when n1 enters f continue"));
    let delay =
        |step: &Step| (!step.at.is_zero()).then(|| Step { at: step.at * 5, ..step.clone() });
    let expected = &format!("{settings}; at 5s until 6s when n1 enters f continue");
    assert_eq!(parsed.filter_map(delay).without_unknown_nodes(3), schedule(expected));
}

#[test]
fn plan_requirements_include_crash_point_faults() {
    let needs = |text| {
        let plan = FaultPlan::Given(schedule(text));
        (plan.needs_supervisor(), plan.needs_disks(), plan.kinds().to_string())
    };
    assert_eq!(needs("when n1 enters f power-loss n1"), (true, true, "disk".into()));
    assert_eq!(needs("when n1 calls write on * fail EIO"), (true, false, "disk".into()));
    assert_eq!(needs("list crash-points"), (true, false, "none".into()));
    assert_eq!(needs("at 1s admin a on n1; at 2s kill n1"), (false, false, "kill".into()));
    assert_eq!(
        FaultPlan::Given(schedule("when n1 logs \"it's\" continue")).arguments(),
        r#"--schedule 'seed 0; at 0s when n1 logs "it'\''s" then continue'"#
    );
}

proptest! {
    #[test]
    fn any_log_text_round_trips(text in "[ -~\\n\\r\\té]+") {
        let point = CrashPoint::Log(text);
        let parsed = schedule(&format!("when n1 {point} continue"));
        let Some(when) = parsed.steps()[0].crash_point() else { panic!("{parsed}") };
        prop_assert_eq!(&when.point, &point);
    }
}
