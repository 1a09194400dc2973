//! A simulated system and an oracle for the `watch` checker.

use rashomon_checker::history::Value;

use crate::collections::support::*;

const KEYS: [&str; 3] = ["a1", "a2", "b"];

/// A revision, a key and a value.
type Event = (i64, String, Value);

pub(crate) fn simulate_watched_store(sim: &mut Sim) {
    let mut log: Vec<Event> = Vec::new();
    for step in 0..9 {
        let ((end, takes_effect), key) = (sim.step(), KEYS[sim.below(3) as usize]);
        let next = log.last().map_or(1, |event| event.0 + 1);
        match sim.below(6) {
            0..2 if step > 0 => watch(sim, &log, end),
            // A lease expires, which deletes two keys in one revision.
            2 if step > 0 => log.extend(["a1", "b"].map(|key| (next, key.to_owned(), Value::Nil))),
            _ => {
                let value = Value::Int(sim.below(2));
                log.extend(takes_effect.then(|| (next, key.to_owned(), value.clone())));
                if sim.bug(0.08) {
                    log.push((next + 1, key.to_owned(), value.clone()));
                }
                sim.record("put", Some(key), value.clone(), Value::list([next.into(), value]), end);
            }
        }
    }
}

fn watch(sim: &mut Sim, log: &[Event], end: End) {
    let latest = log.last().map_or(0, |event| event.0);
    let start = 1 + sim.below(latest / 2 + 1);
    let (field, name) = [("prefix", ""), ("prefix", "a"), ("key", "b")][sim.below(3) as usize];
    let revision = Value::from((sim.below(3) > 0).then_some(start));
    let request = Value::map([(field.into(), name.into()), ("revision".into(), revision)]);
    let mut messages = Vec::new();
    let progress = |revision: i64| Value::map([("revision".into(), revision.into())]);
    for revision in start - i64::from(sim.bug(0.1))..=latest {
        let mut events = Vec::new();
        for (_, key, value) in log.iter().filter(|event| event.0 == revision) {
            if key.starts_with(name) != sim.bug(0.06) {
                let value = if sim.bug(0.04) { sim.below(2).into() } else { value.clone() };
                let event = Value::list([revision.into(), Value::text(key), value]);
                events.extend(sim.bug(0.03).then(|| event.clone()));
                events.push(event);
            }
        }
        let size = if sim.bug(0.1) { 1 } else { usize::MAX };
        messages.extend(
            events.chunks(size).map(|it| Value::map([("events".into(), Value::list(it.to_vec()))])),
        );
        if sim.below(3) == 0 {
            messages.push(progress(revision + i64::from(sim.bug(0.1))));
        }
    }
    if sim.bug(0.05) {
        messages.reverse();
    }
    sim.record("watch", None, request, Value::list(messages), end);
}

fn revision(value: &Value) -> Option<i64> {
    field(value, "revision")?.as_int()
}

/// Returns the events that a put produced or a watch received, each with the index of its message.
fn events(op: &Op) -> Vec<(usize, Event)> {
    if op.f == "put" {
        let (revision, key) = (op.items()[0].as_int().expect("a revision"), op.key.expect("a key"));
        return vec![(0, (revision, key.to_owned(), op.input.clone()))];
    }
    let mut all = Vec::new();
    for (number, message) in op.items().iter().enumerate() {
        for event in field(message, "events").and_then(Value::as_list).unwrap_or_default() {
            let Some([Value::Int(revision), key, value]) = event.as_list() else {
                panic!("{event}")
            };
            all.push((number, (*revision, key.name(), value.clone())));
        }
    }
    all
}

fn check_watch(watch: &Op, known: &[Event]) -> Names {
    let (received, start) = (events(watch), revision(&watch.input));
    let is_watched = |key: &str| match field(&watch.input, "key") {
        Some(own) => own.name() == key,
        None => key.starts_with(&field(&watch.input, "prefix").expect("a prefix").name()),
    };
    let pairs = || {
        (0..received.len())
            .flat_map(|j| (0..j).map(move |i| (i, j)))
            .map(|(i, j)| (&received[i], &received[j]))
    };
    let progress =
        |before: usize| watch.items()[..before].iter().filter_map(revision).filter(|it| *it > 0);
    let all_progress = || progress(watch.items().len());
    let is_expected = |(at, key, _): &&Event| {
        let has_begun = match start {
            Some(start) => start <= *at,
            None => received.iter().any(|(_, it)| it.0 <= *at) || all_progress().any(|it| it < *at),
        };
        let has_passed =
            received.iter().any(|(_, it)| it.0 >= *at) || all_progress().any(|it| it >= *at);
        is_watched(key) && has_begun && has_passed
    };
    let has = |event: &Event| received.iter().any(|(_, it)| (it.0, &it.1) == (event.0, &event.1));
    names([
        ("in-order", pairs().any(|((_, a), (_, b))| a.0 > b.0)),
        ("no-duplicates", pairs().any(|((_, a), (_, b))| (a.0, &a.1) == (b.0, &b.1))),
        (
            "revisions-whole",
            received.windows(2).any(|it| it[0].0 != it[1].0 && it[0].1.0 == it[1].1.0),
        ),
        (
            "nothing-late",
            received.iter().any(|(number, it)| {
                let mut later = watch.items()[*number..].iter().filter_map(revision);
                progress(*number).any(|sent| it.0 <= sent)
                    || later.any(|at| (1..it.0).contains(&at))
            }) || !all_progress().is_sorted(),
        ),
        ("only-requested", received.iter().any(|(_, it)| !is_watched(&it.1) || Some(it.0) < start)),
        ("nothing-skipped", !known.iter().filter(is_expected).all(has)),
    ])
}

pub(crate) fn oracle(ops: &[Op]) -> Names {
    let of = |op: &Op| events(op).into_iter().map(|(_, event)| event);
    let known: Vec<Event> = ops.iter().filter(|op| op.end == End::Ok).flat_map(of).collect();
    let watches = || ops.iter().filter(|op| op.is_ok("watch"));
    let mut found: Names = watches().flat_map(|watch| check_watch(watch, &known)).collect();

    let mut seen: Vec<Event> = watches().flat_map(of).filter(|it| !it.2.is_nil()).collect();
    seen.sort();
    seen.dedup();
    let puts: Vec<&Op> = ops.iter().filter(|op| op.is_possible("put")).collect();
    let fits = |event: usize, put: usize| {
        let (event, put) = (&seen[event], puts[put]);
        // If an acknowledged put returned this event's revision, the event must match that put.
        // Otherwise it may match an indeterminate put.
        let produced = |put: &Op| put.end == End::Ok && of(put).any(|it| it == *event);
        let is_free = put.end != End::Ok && !puts.iter().any(|put| produced(put));
        let is_early =
            watches().any(|watch| watch.precedes(put) && of(watch).any(|it| it == *event));
        put.key == Some(&event.1) && put.input == event.2 && (produced(put) || is_free) && !is_early
    };
    let differ = |a: &Event, b: &Event| (a.0, &a.1) == (b.0, &b.1) && a.2 != b.2;
    found.extend(names([
        ("same-events", known.iter().any(|a| known.iter().any(|b| differ(a, b)))),
        ("no-events-from-nowhere", max_matching(seen.len(), puts.len(), &fits) < seen.len()),
    ]));
    found
}
