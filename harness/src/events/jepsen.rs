//! Extracts faults from the nemesis events of Jepsen histories.
//!
//! Each nemesis operation appears twice: at its invocation and at its completion. Jepsen does not
//! record which operation heals which fault, so this module pairs them by name: `start` and `stop`,
//! `kill` and `restart`, `quorum-pause` and `quorum-resume`. An operation with no counterpart, such
//! as a leadership transfer, is drawn until it completes, although its effect may last longer.
//!
//! `start` begins a fault in some tests, and starts a node in others. The other operations of the
//! history show which it is.

use std::collections::BTreeSet;

use rashomon_checker::internal::history::event::{Event, Process};

use super::fault_log::FaultSpan;
use crate::notes::observation::Observation;

/// Words that mark a Jepsen nemesis operation as healing a fault.
const HEAL_WORDS: [&str; 8] =
    ["stop", "heal", "resume", "restart", "restore", "recover", "reset", "unfreeze"];
/// Words that mark a Jepsen nemesis operation as a fault that stays active until it is healed.
const LASTING_FAULT_WORDS: [&str; 11] = [
    "start",
    "kill",
    "crash",
    "pause",
    "partition",
    "isolate",
    "freeze",
    "drop",
    "strobe",
    "bump",
    "skew",
];
const OBSERVED: &str = "reported by the Jepsen nemesis";
const OBSERVED_STOP: &str = "stopped by the Jepsen nemesis";

/// Returns the faults in the nemesis events, in order of their start.
pub(crate) fn faults(events: &[Event]) -> Vec<FaultSpan> {
    let is_nemesis =
        |event: &&Event| matches!(&event.process, Process::Named(it) if &**it == "nemesis");
    let mut events = events.iter().filter(is_nemesis).peekable();
    let mut seen = BTreeSet::new();
    let names: Vec<&str> =
        events.clone().map(|event| &*event.f).filter(|name| seen.insert(*name)).collect();
    let mut spans: Vec<FaultSpan> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    while let Some(asked) = events.next() {
        let done = events.next_if(|done| done.f == asked.f).unwrap_or(asked);
        let service = |verb| asked.f.strip_prefix(verb).filter(|it| is_service(it, &names));
        let (started, stopped) = (service("start"), service("stop"));
        let heals = |fault: &str| {
            let restarts = started.is_some() && fault.strip_prefix("stop") == started;
            restarts || (stopped.is_none() && heals_fault(&asked.f, fault))
        };
        let healed: Vec<usize> = open.extract_if(.., |span| heals(&spans[*span].kind)).collect();
        healed.iter().for_each(|&span| spans[span].to_ns = done.time);
        // A generator may begin by healing, and `check-clock-offsets` only measures.
        let is_harmless = |word| matches!(word, "check" | "heal" | "resume");
        if !healed.is_empty() || started.is_some() || name_words(&asked.f).any(is_harmless) {
            continue;
        }
        let lasts = stopped.is_some() || lasts(&asked.f);
        if lasts {
            open.push(spans.len());
        }
        let value = if done.value.is_nil() { String::new() } else { done.value.to_string() };
        spans.push(FaultSpan {
            id: spans.len() as u64 + 1,
            kind: asked.f.to_string(),
            asked: asked.f.to_string(),
            done: value,
            sentence: asked.f.replace('-', " "),
            from_ns: asked.time.unwrap_or(0),
            to_ns: if lasts { None } else { done.time },
            took_effect: true,
            took_effect_ns: None,
            observed: if stopped.is_some() { OBSERVED_STOP } else { OBSERVED }.into(),
            observation: (!lasts).then_some(Observation::UnknownDuration),
            unscheduled: false,
        });
    }
    spans
}

/// Returns whether `start` followed by `suffix`, such as `-tserver`, starts a process and not a fault.
/// `names` are those of all nemesis operations, in order of their first use.
fn is_service(suffix: &str, names: &[&str]) -> bool {
    let first = |verb| names.iter().position(|name| name.strip_prefix(verb) == Some(suffix));
    if suffix.is_empty() {
        let kills = |name: &&str| name_words(name).any(|word| matches!(word, "kill" | "crash"));
        return first("stop").is_none() && names.iter().any(kills);
    }
    let is_fault = |word| LASTING_FAULT_WORDS.contains(&word) || matches!(word, "packet" | "clock");
    let is_stopped_first = first("stop").is_some_and(|stop| Some(stop) < first("start"));
    let is_killed = first("kill").or(first("crash")).is_some();
    is_killed || (is_stopped_first && !name_words(suffix).any(is_fault))
}

/// Returns whether `fault` is a Jepsen operation whose name does not say how long its effect lasts.
pub(crate) fn is_unrecognised(fault: &FaultSpan) -> bool {
    fault.observation == Some(Observation::UnknownDuration)
}

fn lasts(f: &str) -> bool {
    name_words(f).any(|word| LASTING_FAULT_WORDS.contains(&word)) && !has_heal_word(f)
}

fn has_heal_word(f: &str) -> bool {
    name_words(f).any(|word| HEAL_WORDS.contains(&word))
}

fn name_words(f: &str) -> impl Iterator<Item = &str> {
    f.split(['-', '_', '/'])
}

/// Returns whether the nemesis operation named `f` heals the fault named `fault`. It does if `f`
/// contains one of [`HEAL_WORDS`], or `start` after a kill or crash, and all its other words occur in
/// `fault`. A lone `resume` or `restart` heals only the faults that it can.
fn heals_fault(f: &str, fault: &str) -> bool {
    let has = |words: &[&str]| name_words(fault).any(|word| words.contains(&word));
    let heals = |word: &str| match word {
        "start" => has(&["kill", "crash"]) && !has(&["start"]),
        "restart" => has(&["kill", "crash"]),
        "resume" | "unfreeze" => has(&["pause", "freeze"]),
        "reset" => has(&["clock", "bump", "strobe", "skew"]),
        "stop" if f == "stop" => has(&["start"]),
        _ => HEAL_WORDS.contains(&word),
    };
    name_words(f).any(heals) && name_words(f).all(|word| heals(word) || has(&[word]))
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::history::read::read_bytes;

    use super::*;

    /// Returns the faults of nemesis operations that start at the given times and take 1 ns.
    fn faults_of(steps: &[(&str, u32)]) -> Vec<FaultSpan> {
        let event = |(f, at): &(&str, u32)| {
            let line = |time: u32, value: &str| {
                format!(
                    "{{:process :nemesis, :type :info, :f :{f}, :time {time}, :value {value}}}\n"
                )
            };
            line(*at, "nil") + &line(at + 1, "[:n1]")
        };
        let text: String = steps.iter().map(event).collect();
        let events = read_bytes(text.as_bytes(), "h.edn", None).expect("a history").events;
        faults(&events)
    }

    /// The names are those of `jepsen.nemesis.combined`, and their common variants.
    #[test]
    fn each_fault_lasts_until_its_own_end_and_no_other() {
        let pairs = [
            ("start-partition", "stop-partition"),
            ("start-packet", "stop-packet"),
            ("kill", "start"),
            ("kill-broker", "start-broker"),
            ("pause", "resume"),
            ("bump-clock", "reset-clock"),
        ];
        for (fault, end) in pairs {
            for (other, other_end) in pairs.into_iter().filter(|it| it.0[..4] != fault[..4]) {
                let steps = [(fault, 10), (fault, 20), (other, 30), (other_end, 40), (end, 50)];
                let ends = Vec::from_iter(faults_of(&steps).iter().map(|it| it.to_ns));
                assert_eq!(ends, [Some(51), Some(51), Some(41)], "{steps:?}");
            }
            assert!(!faults_of(&[(fault, 10)]).iter().any(is_unrecognised), "{fault}");
        }
        for unknown in ["bitflip", "truncate", "shrink", "stop-node"] {
            assert!(is_unrecognised(&faults_of(&[(unknown, 10)])[0]), "{unknown}");
        }
        assert_eq!(faults_of(&[("check-clock-offsets", 10), ("resume", 20)]).len(), 0);
    }

    #[test]
    fn starting_a_process_is_never_a_fault() {
        for (stop, start) in [
            ("kill", "start"),
            ("kill-primary", "start"),
            ("kill-tserver", "start-tserver"),
            ("stop-tserver", "start-tserver"),
        ] {
            let faults = faults_of(&[(stop, 10), (start, 20), (start, 30), (stop, 40)]);
            let spans: Vec<_> = faults.iter().map(|it| (&*it.kind, it.from_ns, it.to_ns)).collect();
            assert_eq!(spans, [(stop, 10, Some(21)), (stop, 40, None)]);
            assert!(!faults.iter().any(is_unrecognised), "{stop}");
        }
        let healed_first = [("stop-partition", 10), ("start-partition", 20)];
        assert_eq!(faults_of(&healed_first).last().unwrap().kind, "start-partition");
    }

    #[test]
    fn start_and_end_events_are_paired() {
        let steps = [
            ("start", 1),
            ("transfer", 5),
            ("stop", 10),
            ("quorum-pause", 20),
            ("kill", 22),
            ("quorum-resume", 30),
            ("start", 40),
            ("start-partition", 50),
        ];
        let spans: Vec<_> =
            faults_of(&steps).iter().map(|it| (it.kind.clone(), it.from_ns, it.to_ns)).collect();
        let span = |kind: &str, from, to| (kind.to_owned(), from, to);
        assert_eq!(
            spans,
            [
                span("start", 1, Some(11)),
                span("transfer", 5, Some(6)),
                span("quorum-pause", 20, Some(31)),
                span("kill", 22, Some(41)),
                span("start-partition", 50, None),
            ]
        );
    }
}
