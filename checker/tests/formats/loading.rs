//! Compares the operations loaded from a file, or built from events, with a naive reference
//! implementation of event pairing.

use std::collections::HashMap;

use proptest::collection::vec;
use proptest::prelude::*;
use rashomon_checker::History;
use rashomon_checker::history::{Format, Share, Value};
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::operation::{NEVER, Outcome, Place};
use rashomon_checker::internal::history::read::{ReadOptions, load_reader, read_bytes_with};

use crate::formats::strategies::{
    config, edn_history, edn_value, history, mutated, mutations, written,
};

/// All observable fields of an operation.
#[derive(Clone, Debug, PartialEq)]
struct OperationFields {
    process: u64,
    f: String,
    key: Option<Value>,
    input: Value,
    output: Value,
    outcome: Outcome,
    call: u32,
    ret: u32,
    times: (Option<u64>, Option<u64>),
    places: (Place, Option<Place>),
    node: Option<String>,
    answered_by: Option<String>,
    error: Option<Value>,
}

fn operation_fields(history: &History) -> Vec<OperationFields> {
    let fields = history.operations().map(|operation| OperationFields {
        process: operation.process(),
        f: operation.f().to_owned(),
        key: operation.key(),
        input: operation.input(),
        output: operation.output(),
        outcome: operation.outcome(),
        call: operation.call(),
        ret: operation.ret(),
        times: (operation.call_time(), operation.return_time()),
        places: (operation.call_place(), operation.return_place()),
        node: operation.node().map(str::to_owned),
        answered_by: operation.answered_by().map(str::to_owned),
        error: operation.error(),
    });
    fields.collect()
}

fn place(events: &[Event], position: usize) -> Place {
    Place { line: events[position].line, event: position as u32 }
}

/// Pairs invocations with completions. Returns the position of the first invalid event as the
/// error.
fn pair_events(events: &[Event]) -> Result<Vec<OperationFields>, Place> {
    let mut all: Vec<OperationFields> = Vec::new();
    // The pending operation of each process. `ended` has the processes whose last operation was
    // indeterminate.
    let mut pending: HashMap<u64, (usize, &Event)> = HashMap::new();
    let mut ended = Vec::new();
    // The `info` events that were skipped, because no model knows `odd` and nobody had invoked it.
    let mut markers = Vec::new();
    for (position, event) in events.iter().enumerate() {
        let Process::Client(process) = event.process else { continue };
        let here = place(events, position);
        let is_unknown = &*event.f == "odd" && all.iter().all(|fields| fields.f != "odd");
        if is_unknown && event.kind == EventType::Info && !pending.contains_key(&process) {
            markers.push(here);
            continue;
        }
        if event.kind == EventType::Invoke {
            let earlier = pending.insert(process, (all.len(), event));
            if earlier.is_some() || ended.contains(&process) {
                return Err(here);
            } else if is_unknown && !markers.is_empty() {
                return Err(markers[0]);
            }
            all.push(OperationFields {
                process,
                f: event.f.to_string(),
                key: event.key.clone(),
                input: event.value.clone(),
                output: Value::Nil,
                outcome: Outcome::Info,
                call: NEVER,
                ret: NEVER,
                times: (event.time, None),
                places: (here, None),
                node: event.node.as_deref().map(str::to_owned),
                answered_by: event.node.as_deref().map(str::to_owned),
                error: None,
            });
            continue;
        }
        let (id, invocation) = pending.remove(&process).ok_or(here)?;
        let is_backwards = invocation.time.zip(event.time).is_some_and(|(call, ret)| ret < call);
        let is_on_other_key = event.key.is_some() && event.key != invocation.key;
        if event.f != invocation.f || is_on_other_key || is_backwards {
            return Err(here);
        }
        let operation = &mut all[id];
        operation.times.1 = event.time;
        operation.places.1 = Some(here);
        operation.error.clone_from(&event.error);
        let answered_by = event.node.as_deref().map(str::to_owned);
        operation.answered_by = answered_by.or(operation.answered_by.take());
        operation.node = operation.node.take().or(event.node.as_deref().map(str::to_owned));
        match event.kind {
            EventType::Ok => operation.outcome = Outcome::Ok,
            EventType::Fail => operation.outcome = Outcome::Fail,
            EventType::Info | EventType::Invoke => ended.push(process),
        }
        if operation.outcome != Outcome::Info {
            operation.output = event.value.clone();
        }
    }
    rank(events, &mut all);
    Ok(all)
}

/// Sets the position of each invocation and completion in the history: the number of invocations
/// and completions before it.
fn rank(events: &[Event], all: &mut [OperationFields]) {
    let mut of_clients = events.iter().filter(|event| matches!(event.process, Process::Client(_)));
    let has_times = of_clients.all(|event| event.time.is_some());
    // At equal timestamps, invocations sort before completions. Exception: if a process completes
    // one operation and invokes the next at the same timestamp, those events keep their file order.
    // This applies to only the first such process per timestamp.
    let (mut ordered, mut returned) = (HashMap::new(), HashMap::new());
    for fields in all.iter() {
        let ended = fields.times.1.filter(|_| fields.outcome != Outcome::Info);
        let before = returned.insert(fields.process, ended).flatten();
        if before.is_some() && before == fields.times.0 {
            ordered.entry(before).or_insert(fields.process);
        }
    }
    let point = |fields: &OperationFields, time: Option<u64>, is_return: bool, place: Place| {
        match has_times {
            true if ordered.get(&time) == Some(&fields.process) => (time, 1, place.event),
            true => (time, 2 * u8::from(is_return), place.event),
            false => (None, 0, place.event),
        }
    };
    let call = |fields: &OperationFields| point(fields, fields.times.0, false, fields.places.0);
    let ret = |fields: &OperationFields| match (fields.outcome, fields.places.1) {
        (Outcome::Ok | Outcome::Fail, Some(place)) => {
            Some(point(fields, fields.times.1, true, place))
        }
        _ => None,
    };
    let points: Vec<_> =
        all.iter().flat_map(|fields| [Some(call(fields)), ret(fields)]).flatten().collect();
    let rank = |point| points.iter().filter(|other| **other < point).count() as u32;
    for fields in all {
        (fields.call, fields.ret) = (rank(call(fields)), ret(fields).map_or(NEVER, rank));
    }
}

proptest! {
    #![proptest_config(config(1_500))]

    #[test]
    fn pairing_matches_the_reference(events in history(), lines in any::<bool>()) {
        let mut events = events;
        for (line, event) in (1..).zip(&mut events) {
            event.line = if lines { line * 3 } else { 0 };
        }
        match (History::from_events(&events), pair_events(&events)) {
            (Ok(history), Ok(expected)) => {
                prop_assert_eq!(operation_fields(&history), expected);
                let named = |event: &&Event| matches!(event.process, Process::Named(_));
                let expected: Vec<_> = events.iter().filter(named).cloned().collect();
                prop_assert_eq!(history.named_events(), expected);
            }
            (Err(error), Err(place)) => {
                prop_assert!(error.to_string().starts_with(&format!("{place}: ")), "{}", error);
            }
            (ours, theirs) => prop_assert!(false, "{:?} but {:?}", ours, theirs),
        }
    }
}

/// Renumbers the positions of invocations and completions so that there are no gaps.
fn renumber_positions(mut all: Vec<OperationFields>) -> Vec<OperationFields> {
    let ends = |fields: &OperationFields| [fields.call, fields.ret];
    let mut ranks: Vec<u32> = all.iter().flat_map(ends).filter(|rank| *rank != NEVER).collect();
    ranks.sort_unstable();
    for rank in all.iter_mut().flat_map(|fields| [&mut fields.call, &mut fields.ret]) {
        *rank = ranks.binary_search(rank).map_or(NEVER, |place| place as u32);
    }
    all
}

proptest! {
    #![proptest_config(config(1_500))]

    /// Loading a subset of the keys gives the same operations as the whole history has on those
    /// keys. This must hold even with a coarse clock, where a process completes on one key and
    /// invokes on another at the same timestamp.
    #[test]
    #[ignore = "gate"]
    fn a_subset_of_keys_matches_the_whole_history_on_those_keys(
        events in history(),
        count in 1..4u32,
    ) {
        let load = |share| {
            let options = ReadOptions { keyed: Some(false), share, ..ReadOptions::default() };
            load_reader(&written(&events)[..], "h", options).map(|it| operation_fields(&it.history))
        };
        let Ok(whole) = load(None) else {
            for index in 0..count {
                let share = load(Some(Share { index, count }));
                prop_assert!(share.is_err());
            }
            return Ok(());
        };
        let mut keys: Vec<&Option<Value>> = Vec::new();
        for fields in &whole {
            if !keys.contains(&&fields.key) {
                keys.push(&fields.key);
            }
        }
        for index in 0..count {
            let own: Vec<_> = keys.iter().skip(index as usize).step_by(count as usize).collect();
            let expected = whole.iter().filter(|fields| own.contains(&&&fields.key)).cloned().collect();
            let share = load(Some(Share { index, count })).expect("the whole is a history");
            prop_assert_eq!(renumber_positions(share), renumber_positions(expected));
        }
    }
}

/// Formats the result of loading `bytes` in two ways: directly, and through a list of events.
fn load_directly_and_through_events(bytes: &[u8], options: ReadOptions) -> [String; 2] {
    let show = |history: &History, format: Format, warnings: &dyn std::fmt::Debug| {
        format!(
            "{format} {warnings:?} {:?} {:?}",
            operation_fields(history),
            history.named_events()
        )
    };
    let direct = match load_reader(bytes, "h", options) {
        Ok(loaded) => show(&loaded.history, loaded.format, &loaded.warnings),
        Err(error) => error.to_string(),
    };
    let by_events = match read_bytes_with(bytes, "h", options) {
        Ok(recording) => match History::from_events(&recording.events) {
            Ok(history) => show(&history, recording.format, &recording.warnings),
            Err(error) => format!("h: {error}"),
        },
        Err(error) => error.to_string(),
    };
    [direct, by_events]
}

pub(crate) fn check_both_ways(bytes: &[u8]) -> Result<(), TestCaseError> {
    for format in std::iter::once(None).chain(Format::ALL.map(Some)) {
        for keyed in [None, Some(true), Some(false)] {
            let [direct, by_events] =
                load_directly_and_through_events(bytes, ReadOptions { format, keyed, share: None });
            // Skip a known difference: with these options, reading events treats the input as a
            // possible fragment of a larger file, so only direct loading complains about ignored
            // fields.
            if (format, keyed) == (Some(Format::Jsonl), Some(false))
                && direct.contains("would be ignored")
            {
                continue;
            }
            prop_assert_eq!(direct, by_events, "{:?}", String::from_utf8_lossy(bytes));
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(config(400))]

    #[test]
    #[ignore = "gate"]
    fn jsonl_loads_the_same_directly_and_through_events(
        events in history(),
        mutations in mutations(),
    ) {
        let bytes = written(&events);
        check_both_ways(&bytes)?;
        check_both_ways(&mutated(bytes, &mutations))?;
    }

    #[test]
    fn edn_loads_the_same_directly_and_through_events(
        values in vec(edn_value(), 1..5),
        noise in vec(0..12u8, 1..40),
        mutations in mutations(),
    ) {
        let bytes = edn_history(&values, &noise).into_bytes();
        check_both_ways(&bytes)?;
        check_both_ways(&mutated(bytes, &mutations))?;
    }
}

/// Builds a history of independent keys. Each step has a client, a function, a key, and a number
/// that selects a malformed variant.
fn keyed_history(steps: &[(u8, u8, u8, u8)]) -> String {
    let mut text = String::new();
    let mut pending: HashMap<u8, (u8, u8)> = HashMap::new();
    for (client, function, key, variant) in steps {
        let (kind, function, key) = match pending.remove(client) {
            Some((function, invoked_key)) => {
                (":ok", function, if *variant == 0 { *key } else { invoked_key })
            }
            None => {
                pending.insert(*client, (*function, *key));
                (":invoke", *function, *key)
            }
        };
        let (f, value) = match (function, variant) {
            (_, 1) => ("write", "7".to_owned()),
            (0, _) => ("read", format!("[{key} nil]")),
            (1, _) => ("write", format!("[{key} {function}]")),
            (_, 2) => ("cas", format!("[{key} 1]")),
            (_, 3) => ("cas", "nil".to_owned()),
            _ => ("cas", format!("[{key} [1 2]]")),
        };
        text += &format!("{{:process {client} :type {kind} :f :{f} :value {value}}}\n");
    }
    text
}

proptest! {
    #![proptest_config(config(600))]

    #[test]
    fn key_detection_is_the_same_directly_and_through_events(
        steps in vec((0..3u8, 0..3u8, 0..2u8, 0..200u8), 1..30),
    ) {
        check_both_ways(keyed_history(&steps).as_bytes())?;
    }
}
