//! The values of the dimension `fault`: every kind that `--nemesis` accepts and every verb of a
//! schedule, both taken from the nemesis, and the steps that a store file adds.

use rashomon_nemesis::FaultKind;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::syntax::ParseError;

/// One way to request faults.
pub(super) struct FaultChoice {
    pub(super) name: String,
    /// The word by which Rashomon's output names the fault.
    pub(super) verb: &'static str,
    /// The kind of fault, or a name for a family of steps that have no kind.
    pub(super) kind: &'static str,
    /// The option and its value. `LEADER` stands for a selector of the leader.
    pub(super) option: Option<(&'static str, String)>,
    /// Text that some node of the reference store logs if the fault happens, and how often it is
    /// logged in a run without faults, per node.
    pub(super) trace: Option<(&'static str, usize)>,
}

/// The time of a scheduled fault. Enough writes precede it for a loss to be visible.
const AT: &str = "at 600ms";
const RESTARTED: Option<(&str, usize)> = Some(("starting", 1));
/// The verbs that every command refuses, because only a Rust test has kinds of message. See `rust_timing`.
const LIBRARY_VERBS: [&str; 2] = ["drop", "delay"];

/// The arguments of each verb that takes other arguments than `LEADER`.
const ARGUMENTS: [(&str, &str); 19] = [
    ("cut", "LEADER | rest"),
    ("hold", "LEADER | rest"),
    ("slow", "LEADER | rest by 50ms"),
    ("lose", "LEADER | rest at 30%"),
    ("limit", "LEADER | rest to 200B/s"),
    ("reset", "LEADER | rest"),
    ("half-open", "LEADER | rest"),
    ("slow-cpu", "LEADER at 10%"),
    ("clock-jump", "LEADER by 3s"),
    ("clock-drift", "LEADER at 150%"),
    ("clock-strobe", "LEADER every 100ms"),
    ("stall", "LEADER by 100ms"),
    ("add", ""),
    ("transfer", "to n2"),
    ("remove", "n1"),
    ("retire", "n1"),
    ("flip", "victim"),
    ("truncate", "victim"),
    ("save", "victim"),
];

pub(super) fn all() -> Vec<FaultChoice> {
    let choice = |name: &'static str, kind, option, trace| FaultChoice {
        name: name.to_owned(),
        verb: name,
        kind,
        option,
        trace,
    };
    let schedule = |steps: &str| Some(("--schedule", format!("{AT} {steps}")));
    let crash = "when n1 calls create on * then kill n1 for 200ms; at 800ms admin compact on n1";
    let jump_back = schedule("clock-jump LEADER by -3s");
    let mut choices = vec![
        choice("default", "default", None, None),
        choice("none", "none", Some(("--nemesis", "none".into())), None),
        choice("admin", "admin", schedule("admin compact on LEADER"), Some(("compact", 0))),
        choice("inject", "custom", schedule("inject busy on n2 for 400ms"), Some(("busy", 0))),
        choice("inject-data", "custom", schedule("inject inspect on n1 for 400ms"), None),
        FaultChoice {
            verb: "crash point",
            ..choice("crash-point", "crash-point", schedule(crash), RESTARTED)
        },
        FaultChoice { verb: "clock-jump", ..choice("clock-jump-back", "clock", jump_back, None) },
    ];
    for kind in FaultKind::ALL.map(FaultKind::name) {
        let random = choice(kind, kind, Some(("--nemesis", kind.to_owned())), None);
        choices.push(FaultChoice { name: format!("random-{kind}"), ..random });
    }
    let of_processes = verbs().into_iter().filter(|verb| !LIBRARY_VERBS.contains(verb));
    choices.extend(of_processes.filter_map(scheduled));
    choices
}

/// Returns `schedule` with its fault after a number of `writes`, instead of at a time. On a busy
/// machine, that time can come before the first operation.
pub(super) fn after_writes(schedule: &str, writes: u32) -> String {
    let wait = format!("then wait 500ms; then wait for {writes} writes within 4s; then");
    schedule.replace(AT, &wait).replace("at 800ms", "then wait 200ms; then")
}

/// Returns the verbs of schedules, which the parser lists when it rejects another.
fn verbs() -> Vec<&'static str> {
    match "no-such-verb".parse::<Fault>() {
        Err(ParseError::Unknown { names, .. }) => names,
        other => panic!("the parser does not list its verbs: {other:?}"),
    }
}

/// Returns a schedule that injects the fault `verb`, or `None` if the verb heals faults.
fn scheduled(verb: &'static str) -> Option<FaultChoice> {
    if verb.parse::<Fault>().is_ok_and(|fault| !fault.is_injection()) {
        return None;
    }
    let arguments = ARGUMENTS.iter().find(|it| it.0 == verb).map_or("LEADER", |it| it.1);
    let step = format!("{verb} {arguments}");
    let fault: Fault = step.replace("LEADER", "leader").parse().unwrap_or_else(|error| {
        panic!("add the arguments of the fault `{verb}` to ARGUMENTS in {}: {error}", file!())
    });
    let (steps, trace) = match (verb, &fault) {
        // The leader has the only replica, so only a follower may be rolled back.
        ("rollback", _) => {
            let save = "at 300ms kill n2; at 310ms save n2; at 320ms restart";
            (format!("{save}; at 900ms kill n2; at 910ms rollback n2; at 920ms restart"), RESTARTED)
        }
        // These faults act only when the node needs more memory or space.
        ("squeeze" | "full-disk", _) => {
            // The compaction may fit into the space that it frees.
            let trace = RESTARTED.filter(|_| verb == "squeeze");
            (format!("{AT} {step} for 600ms; at 800ms admin compact on n1"), trace)
        }
        (_, Fault::File(..)) => {
            let down = "then wait 600ms; then kill n1; then wait 100ms";
            (format!("{down}; then {step}; then restart victim"), RESTARTED)
        }
        (_, Fault::Shutdown(..)) => (format!("{AT} {step} for 200ms"), RESTARTED),
        (_, Fault::Add(_)) => (format!("{AT} {step}"), Some(("join", 0))),
        _ if fault.is_reconfiguration() => (format!("{AT} {step}"), Some(("took over", 0))),
        // A pause of an external node counts only if successive requests stall.
        ("pause", _) => (format!("{AT} {step} for 1800ms"), None),
        _ => (format!("{AT} {step} for 1200ms"), None),
    };
    let kind = FaultKind::of(&fault).map_or("file", FaultKind::name);
    Some(FaultChoice {
        name: verb.to_owned(),
        verb,
        kind,
        option: Some(("--schedule", steps)),
        trace,
    })
}
