//! Helpers shared by the tests of the collection checkers: simulated operations, and comparisons
//! with an oracle.

use std::collections::BTreeSet;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::collections::Collection;
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::verdict::Report;
use rashomon_checker::{History, Spec, VerdictKind};

/// A millisecond in nanoseconds.
pub(crate) const MS: u64 = 1_000_000;
const SEEDS: u64 = 1_500;
/// Properties of the final state, which a prefix of a correct history may violate.
const FINAL_STATE_PROPERTIES: [&str; 2] = ["no-lost-elements", "no-lost-messages"];

/// The names of violated properties.
pub(crate) type Names = BTreeSet<&'static str>;

/// Outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Ok,
    Fail,
    Info,
    Unfinished,
}

/// A simulated operation. Times are in nanoseconds, and are unique within a history.
#[derive(Clone, Debug)]
pub(crate) struct Op {
    pub(crate) f: &'static str,
    pub(crate) key: Option<&'static str>,
    pub(crate) input: Value,
    pub(crate) output: Value,
    pub(crate) end: End,
    pub(crate) call: u64,
    pub(crate) ret: u64,
}

impl Op {
    pub(crate) fn is_ok(&self, f: &str) -> bool {
        self.f == f && self.end == End::Ok
    }

    pub(crate) fn is_possible(&self, f: &str) -> bool {
        self.f == f && self.end != End::Fail
    }

    pub(crate) fn precedes(&self, other: &Op) -> bool {
        self.end == End::Ok && self.ret < other.call
    }

    pub(crate) fn items(&self) -> &[Value] {
        self.output.as_list().unwrap_or_default()
    }
}

/// Records operations that take effect one after another, while their requests and responses overlap.
pub(crate) struct Sim {
    pub(crate) rng: ChaCha8Rng,
    pub(crate) ops: Vec<Op>,
    /// The time at which the next operation takes effect, in milliseconds.
    pub(crate) now: u64,
    is_buggy: bool,
}

impl Sim {
    /// Returns whether a bug is triggered at this point. Always `false` for a correct system.
    pub(crate) fn bug(&mut self, probability: f64) -> bool {
        self.is_buggy && self.rng.random_bool(probability)
    }

    pub(crate) fn below(&mut self, bound: i64) -> i64 {
        self.rng.random_range(0..bound)
    }

    /// Advances the clock. Returns the outcome of the next operation, and whether it takes effect.
    pub(crate) fn step(&mut self) -> (End, bool) {
        self.now += self.rng.random_range(1..20);
        match self.below(12) {
            0 => (End::Fail, self.bug(0.3)),
            1 => (End::Info, self.rng.random_bool(0.5)),
            2 => (End::Unfinished, self.rng.random_bool(0.5)),
            _ => (End::Ok, true),
        }
    }

    pub(crate) fn record(
        &mut self,
        f: &'static str,
        key: Option<&'static str>,
        input: Value,
        output: Value,
        end: End,
    ) {
        let unique = 2 * self.ops.len() as u64;
        let call = (self.now - self.rng.random_range(1..25)) * MS + unique;
        let ret = (self.now + self.rng.random_range(1..25)) * MS + unique + 1;
        self.ops.push(Op { f, key, input, output, end, call, ret });
    }

    /// Runs the simulation `object` once for each of one or two keys. The runs cover the same
    /// period of time.
    pub(crate) fn keys(&mut self, object: impl Fn(&mut Sim, Option<&'static str>)) {
        let start = self.now;
        if self.rng.random_bool(0.7) {
            return object(self, None);
        }
        for key in ["a", "b"] {
            self.now = start;
            object(self, Some(key));
        }
    }
}

/// Returns the distinct arguments, results and items of results in `ops`.
pub(crate) fn elements(ops: &[Op]) -> BTreeSet<Value> {
    let all = ops.iter().flat_map(|op| [&op.input, &op.output].into_iter().chain(op.items()));
    all.filter(|it| !it.is_nil() && it.as_list().is_none()).cloned().collect()
}

/// Applies `oracle` to the operations of each key.
pub(crate) fn per_key(ops: &[Op], oracle: impl Fn(&[Op]) -> Names) -> Names {
    let keys: BTreeSet<_> = ops.iter().map(|op| op.key).collect();
    let of = |key| ops.iter().filter(|op| op.key == key).cloned().collect::<Vec<_>>();
    keys.into_iter().flat_map(|key| oracle(&of(key))).collect()
}

/// Returns the entry `name` of a map.
pub(crate) fn field<'v>(value: &'v Value, name: &str) -> Option<&'v Value> {
    let Value::Map(fields) = value else { return None };
    fields.iter().find(|(it, _)| it.as_text() == Some(name)).map(|(_, value)| value)
}

/// Returns the names whose condition is true.
pub(crate) fn names<const N: usize>(conditions: [(&'static str, bool); N]) -> Names {
    conditions.into_iter().filter(|(_, is)| *is).map(|(name, _)| name).collect()
}

/// Returns the size of a maximum matching between `0..left` and `0..right`, by brute force.
pub(crate) fn max_matching(
    left: usize,
    right: usize,
    fits: &dyn Fn(usize, usize) -> bool,
) -> usize {
    fn search(left: usize, free: &[usize], fits: &dyn Fn(usize, usize) -> bool) -> usize {
        let Some(item) = left.checked_sub(1) else { return 0 };
        let paired = free.iter().filter(|other| fits(item, **other)).map(|other| {
            let rest: Vec<usize> = free.iter().copied().filter(|it| it != other).collect();
            1 + search(item, &rest, fits)
        });
        paired.fold(search(item, free, fits), usize::max)
    }
    search(left, &(0..right).collect::<Vec<_>>(), fits)
}

fn events(ops: &[Op]) -> Vec<Event> {
    let mut events = Vec::new();
    for (process, op) in (0..).zip(ops) {
        let event = |kind, time, value: &Value| Event {
            index: 0,
            time: Some(time),
            process: Process::Client(process),
            kind,
            f: op.f.into(),
            key: op.key.map(Value::text),
            value: value.clone(),
            node: None,
            error: (kind == EventType::Fail).then(|| Value::text("unavailable")),
            line: 0,
        };
        events.push(event(EventType::Invoke, op.call, &op.input));
        events.extend(match op.end {
            End::Ok => Some(event(EventType::Ok, op.ret, &op.output)),
            End::Fail => Some(event(EventType::Fail, op.ret, &op.input)),
            End::Info => Some(event(EventType::Info, op.ret, &op.input)),
            End::Unfinished => None,
        });
    }
    events.sort_by_key(|event| event.time);
    events
}

fn violated_properties(collection: &Collection, events: &[Event]) -> Names {
    let history = History::from_events(events).expect("a history");
    let properties = collection.check(&history).expect("operations of the collection").into_iter();
    properties
        .filter(|it| matches!(it.result, GuaranteeResult::Violated(_)))
        .map(|it| it.name)
        .collect()
}

pub(crate) fn simulate_operations(seed: u64, is_buggy: bool, system: impl Fn(&mut Sim)) -> Vec<Op> {
    let rng = ChaCha8Rng::seed_from_u64(seed);
    let mut sim = Sim { rng, ops: Vec::new(), now: 1_000, is_buggy };
    system(&mut sim);
    sim.ops
}

/// Asserts that the correct `system` violates nothing, and that no prefix of its history does.
pub(crate) fn assert_correct(model: &str, system: impl Fn(&mut Sim)) {
    let collection = model.parse().expect("a collection");
    for seed in 0..SEEDS / 5 {
        let ops = simulate_operations(seed, false, &system);
        let events = events(&ops);
        for length in 1..=events.len() {
            let mut found = violated_properties(&collection, &events[..length]);
            found.retain(|name| length == events.len() || !FINAL_STATE_PROPERTIES.contains(name));
            assert_eq!(found, Names::new(), "seed {seed}, {length} events: {ops:#?}");
        }
    }
}

/// Checks histories of `system` with its planted bugs enabled. Asserts that the callback `agrees`
/// accepts the checker's result for each history, that many histories are valid, and that each of
/// `properties` is violated in several.
pub(crate) fn assert_agrees_on_bugs(
    model: &str,
    system: impl Fn(&mut Sim),
    properties: &[&str],
    agrees: impl Fn(&[Op], &Names) -> bool,
) {
    let collection = model.parse().expect("a collection");
    let check = |seed| {
        let ops = simulate_operations(seed, true, &system);
        let found = violated_properties(&collection, &events(&ops));
        assert!(agrees(&ops, &found), "seed {seed}: the checker found {found:?} in {ops:#?}");
        found
    };
    let results: Vec<Names> = (0..SEEDS).map(check).collect();
    assert!(results.iter().filter(|found| found.is_empty()).count() >= 100, "few valid histories");
    for name in properties {
        let count = results.iter().filter(|found| found.contains(name)).count();
        assert!(count >= 10, "{name} was violated only {count} times");
    }
}

/// Checks `text` as `rashomon check` does. The model is detected unless it is given.
pub(crate) fn check(model: Option<&str>, text: &str) -> Report {
    let spec = Spec::new().model(model.map(|model| model.parse().expect("a model")));
    spec.check_reader(text.as_bytes(), "history").unwrap_or_else(|error| panic!("{error}"))
}

/// Returns sequential acknowledged operations as JSON lines. Each has a function, a key, an input and an output.
pub(crate) fn lines(ops: &[(&str, &str, &str, &str)]) -> String {
    let mut text = String::new();
    for (step, (f, key, input, output)) in (0..).zip(ops) {
        let key = if key.is_empty() { String::new() } else { format!(r#""key":"{key}","#) };
        for (time, kind, value) in
            [(2 * step * MS, "invoke", input), ((2 * step + 1) * MS, "ok", output)]
        {
            text += &format!(
                r#"{{"time":{time},"process":0,"type":"{kind}","f":"{f}",{key}"value":{value}}}"#
            );
            text.push('\n');
        }
    }
    text
}

#[track_caller]
pub(crate) fn assert_valid(report: &Report) {
    assert_eq!(report.verdict(), VerdictKind::Valid, "{}", report.why());
}

#[track_caller]
pub(crate) fn assert_untested(report: &Report) {
    assert_eq!(report.verdict(), VerdictKind::Unknown, "{}", report.why());
    assert!(report.why().contains("tested"), "{}", report.why());
}

#[track_caller]
pub(crate) fn assert_violation(report: &Report, words: &str) {
    assert_eq!(report.verdict(), VerdictKind::Violation, "{}", report.why());
    assert!(report.why().contains(words), "{}", report.why());
}
