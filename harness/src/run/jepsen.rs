//! Extracts faults from the nemesis events of Jepsen histories.
//!
//! Each nemesis operation appears twice: at its invocation and at its completion. Jepsen does not
//! record which operation heals which fault, so this module pairs them by name: `start` and `stop`,
//! `kill` and `restart`, `quorum-pause` and `quorum-resume`. An operation with no counterpart, such
//! as a leadership transfer, ends when it completes.

use rashomon_checker::history::{Event, Process};

use super::fault_log::FaultSpan;

/// Words that mark a Jepsen nemesis operation as healing a fault.
const HEAL_WORDS: [&str; 8] =
    ["stop", "heal", "resume", "restart", "restore", "recover", "reset", "unfreeze"];
/// Words that mark a Jepsen nemesis operation as a fault that stays active until it is healed.
const LASTING_FAULT_WORDS: [&str; 9] =
    ["start", "kill", "crash", "pause", "partition", "isolate", "freeze", "drop", "strobe"];

/// Returns the faults in the nemesis events, in order of their start.
pub fn faults(events: &[Event]) -> Vec<FaultSpan> {
    let is_nemesis =
        |event: &&Event| matches!(&event.process, Process::Named(it) if &**it == "nemesis");
    let mut events = events.iter().filter(is_nemesis).peekable();
    let mut spans: Vec<FaultSpan> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    while let Some(asked) = events.next() {
        let done = events.next_if(|done| done.f == asked.f).unwrap_or(asked);
        let healed = open.iter().rposition(|&span| heals_fault(&asked.f, &spans[span].kind));
        if let Some(position) = healed {
            spans[open.remove(position)].to_ns = done.time;
            continue;
        }
        let lasts = name_words(&asked.f).any(|word| LASTING_FAULT_WORDS.contains(&word));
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
            observed: "reported by the Jepsen nemesis".into(),
        });
    }
    spans
}

fn name_words(f: &str) -> impl Iterator<Item = &str> {
    f.split(['-', '_', '/'])
}

/// Returns whether the nemesis operation named `f` heals the fault named `fault`. It does if `f`
/// contains one of [`HEAL_WORDS`] and all its other words occur in `fault`, or if `start` follows a
/// kill or crash.
fn heals_fault(f: &str, fault: &str) -> bool {
    let starts_again = f == "start" && matches!(fault, "kill" | "crash");
    let mut others = name_words(f).filter(|word| !HEAL_WORDS.contains(word));
    let is_end = name_words(f).any(|word| HEAL_WORDS.contains(&word));
    starts_again || is_end && others.all(|word| name_words(fault).any(|known| known == word))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rashomon_checker::history::read_bytes;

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
        let spans: Vec<_> =
            faults(&events).iter().map(|it| (it.kind.clone(), it.from_ns, it.to_ns)).collect();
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
