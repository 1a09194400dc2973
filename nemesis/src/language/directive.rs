//! Schedule steps that a plain [`Step`](super::schedule::Step) cannot express: crash points, administrative
//! actions and custom faults.
//!
//! ```text
//! at 2s when n2 calls fdatasync on wal/* hold 30ms then power-loss n2 for 200ms
//! at 1s until 3s when n1 logs "sending snapshot" cut n1 | rest
//! at 2s when n3 calls write on wal/* then fail ENOSPC
//! at 2s when n3 calls rename on * hold 1s then continue
//! at 2s when n1 runs parallel_driver_transfer + 3 calls then kill n1
//! at start when n1 calls rename on * then kill n1
//! at 3s admin compact on leader
//! at 3s inject slow-disk on leader for 2s
//! ```

use std::time::Duration;

use crate::language::fault::Fault;
use crate::language::fault::crash_point::{CallError, CrashPoint, is_valid_name};
use crate::language::nodes::{Node, NodeSet, Pick};
use crate::language::syntax::{Cursor, ParseError};
use crate::language::wait::{Event, Wait};

/// An extension of a schedule step that a [`Fault`] cannot express: a crash point, an
/// administrative action, a custom fault or a wait. Returned by
/// [`Schedule::directive`](super::schedule::Schedule::directive).
///
/// If the step injects no [`Fault`], its `fault` is the no-op `restart nobody`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Directive {
    /// Delays the step until a node reaches a crash point.
    When(When),
    /// Performs an administrative action: `admin compact on leader`.
    Admin {
        /// The name of the action.
        action: String,
        /// The nodes that perform the action.
        nodes: NodeSet,
    },
    /// Injects a custom fault that is defined in the `store.toml` file: `inject slow-disk on leader
    /// for 2s`.
    #[non_exhaustive]
    Inject {
        /// The name of the fault.
        fault: String,
        /// The target nodes.
        nodes: NodeSet,
        /// Time from injection to healing. `None` means until the workload ends.
        lasts: Option<Duration>,
    },
    /// Delays the rest of the sequence: `then wait for election within 3s`.
    Wait(Wait),
}

/// The crash point that triggers a step, and the action to take when a node reaches it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct When {
    /// The nodes that are watched for the crash point. The first to reach it triggers the step.
    pub nodes: NodeSet,
    /// The crash point.
    pub point: CrashPoint,
    /// How long the nodes are watched for the crash point, counted from the step's scheduled time.
    /// `None` means until the workload ends.
    pub window: Option<Duration>,
    /// How long the thread stays suspended at the crash point before the action in the field `then`
    /// is taken.
    pub hold: Duration,
    /// The action to take once the thread has been suspended for `hold`.
    pub then: Then,
    /// Time from injecting the fault to healing it.
    pub lasts: Option<Duration>,
    /// Whether this is an `at start` step. Such a step watches for the crash point while the
    /// cluster first starts, and restarts the crashed node immediately.
    pub is_first_start: bool,
}

/// The action to take after a thread has been suspended at a crash point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Then {
    /// The step's fault is injected, and then the thread resumes.
    Fault,
    /// The disk call returns this error.
    Fail(CallError),
    /// The thread resumes, and no fault is injected.
    Continue,
}

impl Directive {
    /// Returns the nodes that the directive targets.
    pub fn nodes(&self) -> &NodeSet {
        static NOBODY: NodeSet = NodeSet(Vec::new());
        match self {
            Directive::Wait(Wait { event: Some(Event::Answer(nodes)), .. }) => nodes,
            Directive::Wait(_) => &NOBODY,
            Directive::When(When { nodes, .. })
            | Directive::Admin { nodes, .. }
            | Directive::Inject { nodes, .. } => nodes,
        }
    }

    /// Returns the directive that injects the custom `fault` on `nodes`, for the time `lasts`.
    pub fn inject(fault: String, nodes: NodeSet, lasts: Option<Duration>) -> Self {
        Directive::Inject { fault, nodes, lasts }
    }

    /// Parses a directive and the fault of its step, or returns `None` if the cursor is not at a
    /// directive. The caller parses the `for` clause of a crash point.
    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Option<(Self, Fault)>, ParseError> {
        let named = |cursor: &mut Cursor<'_>, expected: &str| {
            let name = cursor
                .parse_token(expected, |word| is_valid_name(word).then(|| word.to_owned()))?;
            cursor.parse_token("`on` and nodes, as in `on leader`", |word| {
                (word == "on").then_some(())
            })?;
            Ok::<_, ParseError>((name, NodeSet::parse(cursor)?))
        };
        if cursor.consume_if("admin") {
            let (action, nodes) = named(cursor, "the name of an action, such as `compact`")?;
            return Ok(Some((Directive::Admin { action, nodes }, no_op_fault())));
        }
        if cursor.consume_if("inject") {
            let (fault, nodes) = named(cursor, "the name of a fault that the store file defines")?;
            let lasts = cursor.consume_if("for").then(|| cursor.parse_time()).transpose()?;
            return Ok(Some((Directive::Inject { fault, nodes, lasts }, no_op_fault())));
        }
        if !When::is_at_crash_point(cursor) {
            return Ok(None);
        }
        cursor.advance();
        let nodes = NodeSet::parse(cursor).map_err(|error| {
            if !cursor.node_names.is_empty() {
                return error;
            }
            cursor
                .error("`leader changes`, or nodes and a crash point, as in `n1 calls fsync on *`")
        })?;
        let point = CrashPoint::parse(cursor)?;
        // `hold` is ambiguous: `hold 30ms` suspends the thread, and `hold n1 | n2` is a link fault.
        // Only a duration starts like a number.
        let has_time = cursor.peek_at(1).starts_with(|c: char| matches!(c, '0'..='9' | '.' | '+'));
        let hold = if has_time && cursor.consume_if("hold") {
            cursor.parse_time()?
        } else {
            Duration::ZERO
        };
        cursor.consume_if("then");
        let (then, fault) = match cursor.peek() {
            "" | "\n" | ";" => {
                return Err(cursor.error("a fault, `fail EIO`, `fail ENOSPC` or `continue`"));
            }
            "continue" => {
                cursor.advance();
                (Then::Continue, no_op_fault())
            }
            "fail" if point.is_disk_call() => {
                cursor.advance();
                (Then::Fail(CallError::parse(cursor)?), no_op_fault())
            }
            "fail" => {
                return Err(cursor
                    .error("a fault or `continue` (`fail` needs a crash point at a disk call, written with `calls` or `+ 1 call`)"));
            }
            _ => (Then::Fault, Fault::parse(cursor)?),
        };
        let when = When { hold, ..When::new(nodes, point, then) };
        Ok(Some((Directive::When(when), fault)))
    }
}

impl When {
    /// Creates a crash point that `nodes` are watched for until the workload ends, and at which no
    /// thread is held.
    pub fn new(nodes: NodeSet, point: CrashPoint, then: Then) -> Self {
        let (window, lasts) = (None, None);
        When { nodes, point, window, hold: Duration::ZERO, then, lasts, is_first_start: false }
    }

    /// Returns `true` if the cursor is at the `when` of a crash point rather than at `when leader
    /// changes`.
    pub(crate) fn is_at_crash_point(cursor: &Cursor<'_>) -> bool {
        cursor.peek() == "when" && cursor.peek_at(2) != "changes"
    }

    /// Returns a copy of `fault` that targets `node`, the node that reached the crash point. Each
    /// role that also appears in [`When::nodes`], such as `leader`, is replaced by `node`.
    pub fn aim(&self, fault: &Fault, node: Node) -> Fault {
        let mut fault = fault.clone();
        for pick in fault.sets_mut().into_iter().flat_map(|set| &mut set.0) {
            if !matches!(pick, Pick::Node(_)) && self.nodes.0.contains(pick) {
                *pick = Pick::Node(node);
            }
        }
        fault
    }
}

pub(crate) fn no_op_fault() -> Fault {
    Fault::Restart(Some(NodeSet(Vec::new())))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::language::schedule::random::plan::FaultPlan;
    use crate::language::schedule::{Schedule, Step};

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
            (
                "when n1 calls fsinc on * kill n1",
                "unknown disk call \"fsinc\"; did you mean fsync?",
            ),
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
            let Some(Directive::When(when)) = parsed.directive(0) else { panic!("{parsed}") };
            prop_assert_eq!(&when.point, &point);
        }
    }
}
