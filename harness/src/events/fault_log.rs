//! Writes and reads the non-client events of a history: faults, leader changes and memory samples.
//!
//! These events are stored in the same file as the operations, under the named processes `nemesis`
//! and `monitor`. The history alone therefore shows which faults took effect and how many elections
//! followed.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use rashomon_checker::history::Value;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::consistency::objects::FINAL_READS;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::verdict::check::self_checked::SELF_CHECKED;
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_checker::internal::verdict::guarantees::assumptions::UNSTATED_CLOCKS;
use rashomon_checker::internal::verdict::run_markers;
use rashomon_nemesis::internal::language::action::Resolved;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{Action, Node, Schedule, Shutdown};
use serde::{Deserialize, Serialize};

use super::crash_points::{ADMIN, CRASH_POINT, CUSTOM, DISK_ERROR};
use super::node_names::{NodeNames, replace_words};
use crate::migrate;
use crate::notes::fields::{int_value, integer_field, is_set, text_field};
use crate::notes::observation::Observation;
use crate::operation::entry::Entry;
use crate::workload::name::WorkloadName;

/// A fault, from injection to healing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FaultSpan {
    /// The fault's ID within the run.
    pub id: u64,
    /// The kind of fault, such as `cut`, `kill` or `pause`.
    pub kind: String,
    /// The fault as written in the schedule, such as `cut leader | rest`.
    pub asked: String,
    /// The fault with its nodes resolved: `cut n3 | n1, n2, n4, n5`.
    pub done: String,
    /// A readable description: `no messages between n3 (leader) and n1, n2, n4, n5`.
    pub sentence: String,
    /// Time of injection, in nanoseconds since the start of the run.
    pub from_ns: u64,
    /// Time of healing; `None` if the history ends first.
    pub to_ns: Option<u64>,
    /// Whether the fault was observed to take effect. A partition that blocked no message did not.
    pub took_effect: bool,
    /// Time at which the effect was first observed, in nanoseconds since the start of the run.
    /// Unknown for the simulator's random node faults.
    pub took_effect_ns: Option<u64>,
    /// The observed effect, such as `stopped 118 messages`.
    pub observed: String,
    /// The part of that effect which affects how the run is analysed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observation: Option<Observation>,
    /// Whether this is one of the simulator's random faults of a clock, a disk or a CPU. These
    /// differ from the scheduled faults of the same `kind`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unscheduled: bool,
}

/// A structured description of a fault. Returned by [`FaultSpan::injected`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Injected {
    /// A fault that can be written in a schedule. The simulator's random pauses and power losses
    /// are also reported this way.
    Action(Action),
    /// Any other fault: one of the simulator's random node faults, a fault in another tool's
    /// history, a thread suspended at a crash point, an admin action or a custom fault.
    Unscheduled {
        /// The effect on the nodes.
        impact: Impact,
        /// The affected nodes. Other tools record faults as free-form text, so for them this holds
        /// every word of that text. Callers should look for known node names in it.
        nodes: Vec<String>,
    },
}

/// The effect of an [unscheduled](Injected::Unscheduled) fault on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Impact {
    /// The node was partitioned from others.
    Links,
    /// The node's process was down. Also the default for unrecognised faults of other tools.
    Down,
    /// The node's process was paused.
    Paused,
    /// The node's process ran slowly.
    Slow,
    /// The node's clock was wrong.
    Clock,
    /// The node's disk was full, failing or damaged.
    Disk,
}

/// The kind of the note that records the steps of a sequence that the workload had no time for.
pub const SEQUENCE: &str = "sequence";
/// The kind of the record of a simulated node that stopped for lack of memory or of a working disk.
pub const CRASH: &str = "crash";
/// The IDs of the crashes that the simulator causes in the background lie above this number. They do
/// not shift the IDs of other faults.
pub const BACKGROUND_IDS: u64 = 1_000_000_000;
/// The kind of the fault that records a node whose data is damaged.
pub(crate) const BIT_ROT: &str = "bit-rot";

/// The `f` of the event that records a fault's first observed effect.
const TOOK_EFFECT: &str = "took-effect";

/// The kinds of [unscheduled](FaultSpan::unscheduled) faults.
const UNSCHEDULED_KINDS: [(&str, Impact); 5] = [
    ("clock-jump", Impact::Clock),
    ("clock-strobe", Impact::Clock),
    ("slow-cpu", Impact::Slow),
    ("fsync-failure", Impact::Disk),
    ("full-disk", Impact::Disk),
];

/// The other kinds of fault that are recorded as the kind followed by a node, and not as an
/// [`Action`]. No schedule has a verb of these names.
const KINDS_WITHOUT_ACTION: [(&str, Impact); 7] = [
    (CRASH, Impact::Down),
    (BIT_ROT, Impact::Disk),
    (CRASH_POINT, Impact::Slow),
    (DISK_ERROR, Impact::Disk),
    (ADMIN, Impact::Slow),
    (CUSTOM, Impact::Slow),
    (SEQUENCE, Impact::Slow),
];

impl FaultSpan {
    /// Returns what the fault did. Use this instead of parsing [`done`](Self::done);
    /// [`sentence`](Self::sentence) and [`observed`](Self::observed) are only for display.
    pub fn injected(&self) -> Injected {
        if let Some(action) = self.action() {
            return Injected::Action(action);
        }
        let (done, own_names) = NodeNames::split_legend(&self.done);
        let words = done.split_whitespace().filter(|word| *word != self.kind);
        let names = words.map(|word| word.trim_matches(|c: char| !c.is_alphanumeric()));
        let names = names.filter(|name| !name.is_empty());
        let nodes = names.map(|name| own_names.rename_in_text(name)).collect();
        let impact = self.impact_without_action().unwrap_or_else(|| Impact::guess(&self.kind));
        Injected::Unscheduled { impact, nodes }
    }

    /// Returns the names by which operations and leaders refer to the nodes in
    /// [`action`](Self::action).
    pub(crate) fn node_names(&self) -> NodeNames {
        NodeNames::split_legend(&self.done).1
    }

    /// Returns [`done`](Self::done) for display, with the nodes' own names.
    pub fn done_text(&self) -> String {
        let (done, names) = NodeNames::split_legend(&self.done);
        names.rename_in_text(done)
    }

    /// Returns the action that was injected, unless the fault is [`Injected::Unscheduled`].
    pub fn action(&self) -> Option<Action> {
        if self.impact_without_action().is_some() {
            return None;
        }
        self.done.parse().ok().or_else(|| link_fault_with_n0(&self.done))
    }

    /// Returns the fault that the schedule asked for, with selectors such as `leader` unresolved.
    /// Returns `None` if the fault is [`Injected::Unscheduled`], or a crash in the background.
    pub fn requested_fault(&self) -> Option<Fault> {
        let is_requested = self.impact_without_action().is_none() && !self.is_background_crash();
        self.asked.parse().ok().filter(|_| is_requested)
    }

    /// Returns whether this is a crash that the simulator caused without a step of the schedule.
    pub fn is_background_crash(&self) -> bool {
        self.id > BACKGROUND_IDS
    }

    /// Returns the index in [`Schedule::steps`] of the step that this fault belongs to. If several
    /// steps ask for the same fault, this is the last one that was due when the fault began.
    ///
    /// A crash point's step owns the suspension of the thread, whether or not the point
    /// [was reached](Self::stack), and the error of a failed disk call. It does not own the fault
    /// after its `then`, which is recorded like the fault of a step without a crash point.
    pub fn step_in(&self, schedule: &Schedule) -> Option<usize> {
        let due = schedule.steps().partition_point(|it| it.at.as_nanos() <= self.from_ns.into());
        let mut steps = schedule.steps()[..due].iter();
        if let Some(fault) = self.requested_fault() {
            return steps.rposition(|step| !step.is_directive() && step.fault() == Some(&fault));
        }
        // A directive is recorded with the whole text of its step.
        let own = self
            .asked
            .parse()
            .ok()
            .filter(|own: &Step| own.is_directive() || own.wait().is_some())?;
        steps.rposition(|step| *step == own)
    }

    /// Returns the number of steps at the end of the sequence that did not begin, if this is the
    /// record of those steps.
    pub fn steps_left(&self) -> Option<usize> {
        match self.observation {
            Some(Observation::StepsLeft(steps)) => Some(steps),
            _ => None,
        }
    }

    /// Returns `false` if this is only the note of a sequence's [remaining steps](Self::steps_left).
    pub fn is_fault(&self) -> bool {
        self.kind != SEQUENCE
    }

    /// Returns whether this is a power loss that is known to have discarded no data.
    pub fn discarded_nothing(&self) -> bool {
        let is_power_loss = matches!(self.action(), Some(Action::Shutdown(Shutdown::PowerLoss, _)));
        is_power_loss && self.observation == Some(Observation::DiscardedNothing)
    }

    /// Returns the node of a crash point or a disk error.
    pub(crate) fn traced_node(&self) -> Option<Node> {
        let (kind, node) = NodeNames::split_legend(&self.done).0.split_once(' ')?;
        node.parse().ok().filter(|_| [CRASH_POINT, DISK_ERROR].contains(&kind))
    }

    fn impact_without_action(&self) -> Option<Impact> {
        let kinds: &[_] = if self.unscheduled { &UNSCHEDULED_KINDS } else { &KINDS_WITHOUT_ACTION };
        kinds.iter().find(|(kind, _)| *kind == self.kind).map(|(_, impact)| *impact)
    }
}

/// Parses a link fault that mentions `n0`, a node name that the schedule language does not allow.
fn link_fault_with_n0(text: &str) -> Option<Action> {
    const PLACEHOLDER: Node = Node(u16::MAX);
    let text = replace_words(text, |word| (word == "n0").then(|| PLACEHOLDER.to_string()));
    let Action::Link(fault, grudge) = text.parse().ok()? else { return None };
    let restored = |node| if node == PLACEHOLDER { Node(0) } else { node };
    let links = grudge.links().map(|(from, to)| (restored(from), restored(to)));
    Some(Action::Link(fault, links.collect()))
}

impl Impact {
    /// Infers the impact of another tool's fault from its name.
    fn guess(kind: &str) -> Self {
        let mentions = |parts: &[&str]| parts.iter().any(|part| kind.contains(part));
        match kind {
            // A link fault gets here only if its node names are not valid in a schedule, so that it
            // failed to parse.
            "cut" | "slow" | "lose" => Impact::Links,
            "pause" => Impact::Paused,
            // Every Jepsen test names its own faults, such as `bump-clock` or `start-partition`.
            _ if mentions(&["clock"]) => Impact::Clock,
            _ if mentions(&["disk", "sync", "rot"]) => Impact::Disk,
            _ if mentions(&["partition", "isolate", "drop"]) => Impact::Links,
            _ => Impact::Down,
        }
    }
}

/// A node became leader.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LeaderChange {
    /// Time at which the change was observed, in nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The new leader, such as `n3`.
    pub node: String,
    /// The new leader's term, or 0 if the system reports none.
    pub term: u64,
}

impl LeaderChange {
    /// Returns the term between `before` and `after`, or nothing if the system reports no terms.
    pub fn term_text(&self, before: &str, after: &str) -> String {
        match self.term {
            0 => String::new(),
            term => format!("{before}term {term}{after}"),
        }
    }
}

/// A sample of the memory use of a run's processes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemoryUse {
    /// Time of the sample, in nanoseconds since the start of the run.
    pub time_ns: u64,
    /// Bytes used by each node. The test process itself is listed as `rashomon`.
    pub bytes: BTreeMap<String, u64>,
}

/// Returns the history entry for an injected fault.
pub(crate) fn injected(id: u64, resolved: &Resolved) -> Entry {
    let value = map_value([
        ("fault", int_value(id)),
        ("asked", Value::text(resolved.asked.to_string())),
        ("done", Value::text(resolved.action.to_string())),
        ("sentence", Value::text(resolved.sentence())),
    ]);
    non_client_entry("nemesis", resolved.asked.verb(), value)
}

/// Returns the history entry for a random node fault that is not part of the schedule.
pub fn random_fault(id: u64, kind: &'static str, node: impl Display, sentence: &str) -> Entry {
    let what = Value::text(format!("{kind} {node}"));
    let mut fields = vec![
        ("fault", int_value(id)),
        ("asked", what.clone()),
        ("done", what),
        ("sentence", Value::text(sentence)),
    ];
    if UNSCHEDULED_KINDS.iter().any(|(unscheduled, _)| *unscheduled == kind) {
        fields.push(("unscheduled", Value::Bool(true)));
    }
    non_client_entry("nemesis", kind, map_value(fields))
}

/// Returns the history entry for a suspended thread, failed disk call, admin action or custom fault
/// at `node`. `asked` is the text of the schedule step that caused it.
pub(crate) fn directive_entry(
    id: u64,
    kind: &str,
    asked: &str,
    node: Option<Node>,
    sentence: &str,
) -> Entry {
    let value = map_value([
        ("fault", int_value(id)),
        ("asked", Value::text(asked)),
        ("done", Value::text(node.map_or(kind.to_owned(), |node| format!("{kind} {node}")))),
        ("sentence", Value::text(sentence)),
    ]);
    non_client_entry("nemesis", kind, value)
}

/// Returns the history entry for the first observed effect of a fault.
pub fn took_effect(id: u64) -> Entry {
    non_client_entry("nemesis", TOOK_EFFECT, map_value([("fault", int_value(id))]))
}

/// Returns the history entry for a healed fault, with its observed effect.
pub fn healed(id: u64, took_effect: bool, observed: &str) -> Entry {
    healed_with(id, took_effect, observed, None)
}

/// Like [`healed`], but also records an `observation`.
pub(crate) fn healed_with(
    id: u64,
    took_effect: bool,
    observed: &str,
    observation: Option<Observation>,
) -> Entry {
    let mut fields = vec![
        ("fault", int_value(id)),
        ("took_effect", Value::Bool(took_effect)),
        ("observed", Value::text(observed)),
    ];
    fields.extend(observation.map(|fact| fact.to_field()));
    non_client_entry("nemesis", "heal", map_value(fields))
}

/// Returns whether `entry` records that a fault took effect.
pub(crate) fn shows_effect(entry: &Entry) -> bool {
    let is_of_nemesis = matches!(&entry.process, Process::Named(name) if &**name == "nemesis");
    is_of_nemesis && (&*entry.f == TOOK_EFFECT || is_set(&entry.value, "took_effect"))
}

/// Returns the history entry that marks the start of the final reads, when all faults are healed
/// and all clients are idle.
pub fn final_reads() -> Entry {
    non_client_entry("monitor", FINAL_READS, Value::Nil)
}

/// Returns the history entry that records that nobody has stated the store's clocks.
pub(crate) fn unstated_clocks() -> Entry {
    non_client_entry("monitor", UNSTATED_CLOCKS, Value::Nil)
}

/// Returns the history entry that marks the `edge` of a run of `workload`: its beginning or its end.
pub(crate) fn run_marker(workload: WorkloadName, edge: &str) -> Entry {
    let f = if workload.is_self_checked() { SELF_CHECKED } else { run_markers::RUN };
    non_client_entry(Finding::PROCESS, f, Value::text(edge))
}

/// Returns the history entry for a problem that the run found, such as a node crash. `rashomon
/// check` reads it back.
pub fn finding(finding: &Finding) -> Entry {
    non_client_entry(Finding::PROCESS, Finding::FUNCTION, finding.to_value())
}

/// Returns the history entry for a new leader.
pub(crate) fn new_leader(node: &str, term: u64) -> Entry {
    non_client_entry(
        "monitor",
        "leader",
        map_value([("node", Value::text(node)), ("term", int_value(term))]),
    )
}

/// Returns the history entry for a memory sample, given in bytes per process name.
pub(crate) fn memory_sample(bytes: impl IntoIterator<Item = (String, u64)>) -> Entry {
    let bytes = bytes.into_iter().map(|(name, bytes)| (Value::text(name), int_value(bytes)));
    non_client_entry("monitor", "memory", Value::map(bytes))
}

/// Returns the history entry for a run that is stopped because it exceeded a resource limit.
pub fn over_budget(why: &str) -> Entry {
    non_client_entry("monitor", "over-budget", Value::text(why))
}

/// Returns the memory samples in a history.
pub(crate) fn memory(events: &[Event]) -> Vec<MemoryUse> {
    let samples = events_of_process(events, "monitor").filter(|event| &*event.f == "memory");
    let reading = |event: &Event| {
        let Value::Map(pairs) = &event.value else { return None };
        let bytes = pairs.iter().filter_map(|(name, bytes)| {
            Some((name.as_text()?.to_owned(), u64::try_from(bytes.as_int()?).ok()?))
        });
        Some(MemoryUse { time_ns: event.time?, bytes: bytes.collect() })
    };
    samples.filter_map(reading).collect()
}

/// Returns all faults in a history, in order of injection.
pub fn faults(events: &[Event]) -> Vec<FaultSpan> {
    let mut spans: BTreeMap<u64, FaultSpan> = BTreeMap::new();
    let mut events: Vec<Event> = events_of_process(events, "nemesis").cloned().collect();
    migrate::history::upgrade(&mut events);
    for event in &events {
        let Some(id) = integer_field(&event.value, "fault") else { continue };
        match (&*event.f, spans.get_mut(&id)) {
            ("heal", Some(span)) => {
                span.to_ns = event.time;
                span.took_effect = is_set(&event.value, "took_effect");
                span.observed = text_field(&event.value, "observed");
                span.observation = Observation::of_event(&event.value);
            }
            (TOOK_EFFECT, Some(span)) => {
                (span.took_effect, span.took_effect_ns) = (true, event.time);
            }
            ("heal" | TOOK_EFFECT, None) => {}
            (kind, _) => {
                let span = FaultSpan {
                    id,
                    kind: kind.to_owned(),
                    asked: text_field(&event.value, "asked"),
                    done: text_field(&event.value, "done"),
                    sentence: text_field(&event.value, "sentence"),
                    from_ns: event.time.unwrap_or(0),
                    to_ns: None,
                    took_effect: false,
                    took_effect_ns: None,
                    observed: "not healed before the history ends".into(),
                    observation: None,
                    unscheduled: is_set(&event.value, "unscheduled"),
                };
                spans.insert(id, span);
            }
        }
    }
    let mut spans: Vec<FaultSpan> = spans.into_values().collect();
    sort::by(&mut spans, |span| span.from_ns);
    spans
}

/// Returns all observed leader changes, including the first election.
pub(crate) fn leader_changes(events: &[Event]) -> Vec<LeaderChange> {
    let changes = events_of_process(events, "monitor").filter(|event| &*event.f == "leader");
    changes
        .map(|event| LeaderChange {
            time_ns: event.time.unwrap_or(0),
            node: text_field(&event.value, "node"),
            term: integer_field(&event.value, "term").unwrap_or(0),
        })
        .collect()
}

pub(crate) fn events_of_process<'a>(
    events: &'a [Event],
    name: &str,
) -> impl Iterator<Item = &'a Event> {
    events
        .iter()
        .filter(move |event| matches!(&event.process, Process::Named(own) if &**own == name))
}

pub(crate) fn non_client_entry(process: &str, f: &str, value: Value) -> Entry {
    Entry {
        process: Process::Named(Arc::from(process)),
        kind: EventType::Info,
        f: f.into(),
        key: None,
        value,
        node: None,
        error: None,
    }
}

pub(crate) fn map_value<'a>(pairs: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Value::map(pairs.into_iter().map(|(key, value)| (Value::text(key), value)))
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::history::event::Event;
    use rashomon_nemesis::Schedule;
    use rashomon_nemesis::internal::language::action::Resolved;
    use rashomon_nemesis::internal::language::schedule::step::StepKind;

    use super::*;

    fn event(index: u64, entry: Entry) -> Event {
        Event {
            index,
            time: Some(index * 1_000),
            process: entry.process,
            kind: entry.kind,
            f: entry.f,
            key: entry.key,
            value: entry.value,
            node: entry.node,
            error: entry.error,
            line: 0,
        }
    }

    fn resolved(asked: &str, action: &str) -> Resolved {
        Resolved {
            asked: asked.parse().unwrap(),
            action: action.parse().unwrap(),
            leader: None,
            stand_in: None,
        }
    }

    #[test]
    fn recorded_faults_are_parsed_into_actions() {
        let read_back = |entry| faults(&[event(0, entry)])[0].injected();
        let action = |text: &str| Injected::Action(text.parse().unwrap());
        let cut = injected(1, &resolved("cut leader | rest", "cut n2 | n1, n3"));
        assert_eq!(read_back(cut), action("cut n2 | n1, n3"));
        assert_eq!(read_back(random_fault(1, "pause", "n2", "")), action("pause n2"));
        for (kind, impact) in [
            ("clock-jump", Impact::Clock),
            ("clock-strobe", Impact::Clock),
            ("slow-cpu", Impact::Slow),
            ("fsync-failure", Impact::Disk),
            ("full-disk", Impact::Disk),
            ("bit-rot", Impact::Disk),
        ] {
            let expected = Injected::Unscheduled { impact, nodes: vec!["n2".into()] };
            assert_eq!(read_back(random_fault(1, kind, "n2", "")), expected, "{kind}");
        }
    }

    #[test]
    fn every_fault_is_traced_to_its_step() {
        let schedule: Schedule = "at start when n1 calls fsync on * then kill n1
            at 1s kill leader for 1s; at 3s kill leader; at 3s kill n1
            at 4s full-disk n2; at 4s power-loss n2; at 4s when leader changes cut leader | rest
            every 0.25s from 5s until 6s admin compact on leader
            at 6s inject fill on n1 for 50ms; at 6s inject fill on n1
            at 7s until 9s when n1 enters f hold 5ms then kill n1 for 1s
            at 7s when n1 enters f then power-loss n1; at 7s when n1 enters f then full-disk n1
            at 7s when n2 calls write on wal* fail EIO; at 7s when n2 logs \"a then b\" continue"
            .parse()
            .unwrap();
        for (index, step) in schedule.steps().iter().enumerate() {
            let text = step.to_string();
            let entry = match &step.kind {
                StepKind::Heal { .. } => continue,
                StepKind::Fault(fault) => injected(1, &resolved(&fault.to_string(), "kill n1")),
                StepKind::Admin { .. } => directive_entry(1, ADMIN, &text, None, ""),
                StepKind::CrashPoint(_) => directive_entry(1, CRASH_POINT, &text, None, ""),
                _ => directive_entry(1, CUSTOM, &text, None, ""),
            };
            let span = faults(&[event(0, entry)]).remove(0);
            let from_ns = u64::try_from(step.at.as_nanos()).unwrap();
            for delay in [0, 400_000_000] {
                let span = FaultSpan { from_ns: from_ns + delay, ..span.clone() };
                assert_eq!(span.step_in(&schedule), Some(index), "{text}");
            }
            if let Some(from_ns) = from_ns.checked_sub(1) {
                assert_ne!(FaultSpan { from_ns, ..span }.step_in(&schedule), Some(index), "{text}");
            }
        }
        // This random fault has the same text as a step.
        let random = &faults(&[event(9_000_000, random_fault(1, "full-disk", "n2", ""))])[0];
        assert_eq!((random.step_in(&schedule), random.requested_fault()), (None, None));
    }

    #[test]
    fn faults_are_recorded_under_the_verbs_of_schedules() {
        for text in [
            "half-open n1 | n2",
            "power-loss n1",
            "slow-cpu n1 at 10%",
            "clock-jump n1 by 3s",
            "clock-drift n1 at 50%",
            "clock-strobe n1 every 1s",
            "full-disk n1",
            "fsync-failure n1",
        ] {
            let span = &faults(&[event(0, injected(1, &resolved(text, text)))])[0];
            assert_eq!([&*span.asked, &*span.done], [text, text]);
            assert_eq!(Some(&*span.kind), text.split(' ').next());
            assert_eq!(span.injected(), Injected::Action(text.parse().unwrap()));
        }
    }

    #[test]
    fn recorded_entries_are_read_back() {
        let events = [
            event(0, new_leader("n2", 1)),
            event(1, injected(1, &resolved("cut leader | rest", "cut n2 | n1, n3"))),
            event(2, took_effect(1)),
            event(3, healed(1, true, "stopped 12 messages")),
            event(4, injected(2, &resolved("kill random 1", "kill n1"))),
            event(5, random_fault(3, "pause", "n2", "n2 stands still for 300 ms")),
            event(6, healed(3, false, "0 inputs waited")),
            event(7, new_leader("n3", 2)),
        ];
        let faults = faults(&events);
        assert_eq!(faults.len(), 3);
        assert_eq!(
            (faults[0].from_ns, faults[0].to_ns, faults[0].took_effect),
            (1_000, Some(3_000), true)
        );
        assert_eq!((&*faults[0].kind, &*faults[0].done), ("cut", "cut n2 | n1, n3"));
        assert_eq!(faults[0].observed, "stopped 12 messages");
        assert_eq!((faults[0].took_effect_ns, faults[1].took_effect_ns), (Some(2_000), None));
        assert_eq!((faults[1].to_ns, faults[1].took_effect), (None, false));
        assert_eq!((&*faults[2].kind, &*faults[2].done), ("pause", "pause n2"));
        assert_eq!(
            (faults[2].from_ns, faults[2].to_ns, faults[2].took_effect),
            (5_000, Some(6_000), false)
        );
        let leaders = leader_changes(&events);
        assert_eq!(leaders.iter().map(|change| change.term).collect::<Vec<_>>(), [1, 2]);
    }
}
