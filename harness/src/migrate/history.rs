//! The fault events of a history.
//!
//! A history has no header, and so no format number. Those of formats 1 to 8 are recognised by the
//! names of their faults, and by those with which they record that one took effect.

use std::collections::BTreeMap;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::{Event, Process};
use rashomon_checker::internal::history::formats::jsonl;
use rashomon_checker::internal::history::read::{ReadOptions, read_bytes_with};

use super::prose;
use super::verbs::{upgrade_schedule, upgrade_verb};

/// The simulator's random faults that had today's verbs as their names, while scheduled faults had
/// the old ones.
pub(super) const UNSCHEDULED_KINDS: [&str; 5] =
    ["clock-jump", "clock-strobe", "slow-cpu", "fsync-failure", "full-disk"];

fn fields(event: &Event) -> &[(Value, Value)] {
    let is_of_nemesis = matches!(&event.process, Process::Named(name) if &**name == "nemesis");
    match &event.value {
        Value::Map(fields) if is_of_nemesis => fields,
        _ => &[],
    }
}

fn field<'a>(event: &'a Event, name: &str) -> Option<&'a Value> {
    fields(event).iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

/// Converts the fault events among `events` to the current format.
pub(crate) fn upgrade(events: &mut [Event]) {
    // The faults of other tools have no number.
    let is_fault = |event: &Event| field(event, "fault").is_some();
    let has_old_name = |event: &Event| {
        field(event, "bit").is_some() || &*event.f == "bite" || upgrade_verb(&event.f) != &*event.f
    };
    if !events.iter().any(|event| is_fault(event) && has_old_name(event)) {
        return;
    }
    let mut kinds = BTreeMap::new();
    for event in events.iter_mut().filter(|event| is_fault(event)) {
        let mut fields = fields(event).to_vec();
        // A fault's first event is named after its kind.
        let id = field(event, "fault").and_then(Value::as_int);
        let kind = kinds.entry(id).or_insert_with(|| upgrade_verb(&event.f).to_owned());
        let observed = field(event, "observed").and_then(Value::as_text);
        if let Some(observation) = observed.and_then(|text| prose::observation(kind, text)) {
            let (name, value) = observation.to_field();
            fields.push((Value::text(name), value));
        }
        for (key, value) in &mut fields {
            match (key.as_text(), value.as_text()) {
                (Some("bit"), _) => *key = Value::text("took_effect"),
                (Some("asked" | "done"), Some(text)) => {
                    *value = Value::text(upgrade_schedule(text));
                }
                (Some("sentence" | "observed"), Some(text)) => {
                    *value = Value::text(upgrade_sentence(text));
                }
                _ => {}
            }
        }
        if UNSCHEDULED_KINDS.contains(&&*event.f) {
            fields.push((Value::text("unscheduled"), Value::Bool(true)));
        }
        event.value = Value::map(fields);
        event.f = if &*event.f == "bite" { "took-effect" } else { upgrade_verb(&event.f) }.into();
    }
}

/// Converts the description of a fault or of its effect.
pub(super) fn upgrade_sentence(text: &str) -> String {
    text.replace(" leaps ", " jumps ").replace(" leapt ", " jumped ")
}

/// Returns the contents of a `history.jsonl` in the current format, or `None` if it is damaged.
pub fn upgrade_file(history: &[u8]) -> Option<Vec<u8>> {
    let mut events = read_bytes_with(history, "history.jsonl", ReadOptions::default()).ok()?.events;
    upgrade(&mut events);
    let mut upgraded = Vec::new();
    for event in &events {
        jsonl::write_event(&mut upgraded, event).ok()?;
    }
    Some(upgraded)
}

/// Returns each form in which the `events` of a simulation may have been stored. Releases up to
/// 0.5.0 did not record the environment's crashes, whose IDs lie above `background_ids`.
pub fn stored_forms(events: &[Event], background_ids: u64) -> [Vec<Event>; 2] {
    let is_background = |event: &Event| {
        let id = field(event, "fault").and_then(Value::as_int);
        id.is_some_and(|id| id.unsigned_abs() > background_ids)
    };
    let others = events.iter().filter(|event| !is_background(event)).zip(0..);
    [events.to_vec(), others.map(|(event, index)| Event { index, ..event.clone() }).collect()]
}
