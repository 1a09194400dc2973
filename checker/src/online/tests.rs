//! Tests that online checking gives the same verdict as checking the whole history.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::engines::options::Options;
use crate::history::event::{Event, EventType, Process};
use crate::history::operation::History;
use crate::linearizability::check;
use crate::thorough::cases;

/// A client's pending operation.
struct PendingOperation {
    invocation: Event,
    /// The result, once the operation has taken effect.
    result: Option<(EventType, Value)>,
}

/// Simulated clients and registers. Reads can be made to return wrong values.
struct SimulatedSystem {
    rng: ChaCha8Rng,
    registers: Vec<Value>,
    clients: Vec<(u64, Option<PendingOperation>)>,
    /// Indeterminate operations that may still take effect.
    lost: Vec<Event>,
    events: Vec<Event>,
    values: i64,
    repeats: bool,
    wrong_read_rate: f64,
    /// Probability, per simulation step, that a client times out and its operation becomes
    /// indeterminate.
    timeout_rate: f64,
}

impl SimulatedSystem {
    fn new(seed: u64, wrong_read_rate: f64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let registers = vec![Value::Nil; rng.random_range(1..3)];
        let clients = (0..rng.random_range(1..5)).map(|client| (client, None)).collect();
        let repeats = rng.random_bool(0.3);
        let (lost, events) = (Vec::new(), Vec::new());
        SimulatedSystem {
            rng,
            registers,
            clients,
            lost,
            events,
            values: 0,
            repeats,
            wrong_read_rate,
            timeout_rate: 0.08,
        }
    }

    fn next_value(&mut self) -> Value {
        self.values += 1;
        Value::Int(if self.repeats { self.rng.random_range(0..3) } else { self.values })
    }

    fn random_invocation(&mut self, process: u64) -> Event {
        let key = self.rng.random_range(0..self.registers.len());
        let (f, value) = match self.rng.random_range(0..10) {
            0..5 => ("read", Value::Nil),
            5..8 => ("write", self.next_value()),
            8 => {
                let expected = self.registers[key].clone();
                ("cas", Value::list([expected, self.next_value()]))
            }
            _ => {
                let expected = self.next_value();
                ("cas", Value::list([expected, self.next_value()]))
            }
        };
        let mut event =
            checkpoint::synthetic_read(Some(&Value::Int(key as i64)), &value)[0].clone();
        (event.process, event.f, event.value) = (Process::Client(process), f.into(), value);
        event
    }

    /// Applies an operation. With probability `wrong_read_rate`, a read returns a random value.
    fn apply_operation(&mut self, invocation: &Event) -> (EventType, Value) {
        let key = invocation.key.as_ref().and_then(Value::as_int).expect("a number") as usize;
        let register = &mut self.registers[key];
        match (&*invocation.f, invocation.value.as_list()) {
            ("cas", Some([expected, new])) if expected == register => *register = new.clone(),
            ("cas", _) if self.rng.random_bool(0.5) => return (EventType::Ok, Value::Bool(false)),
            ("cas", _) => return (EventType::Fail, invocation.value.clone()),
            ("write", _) => *register = invocation.value.clone(),
            _ if self.rng.random_bool(self.wrong_read_rate) => {
                return (EventType::Ok, Value::Int(self.rng.random_range(0..=self.values)));
            }
            _ => return (EventType::Ok, register.clone()),
        }
        (EventType::Ok, invocation.value.clone())
    }

    fn step(&mut self) {
        if !self.lost.is_empty() && self.rng.random_bool(0.05) {
            let late = self.rng.random_range(0..self.lost.len());
            let late = self.lost.swap_remove(late);
            self.apply_operation(&late);
        }
        let client = self.rng.random_range(0..self.clients.len());
        let (process, in_flight) = (self.clients[client].0, self.clients[client].1.take());
        let Some(in_flight) = in_flight else {
            let invocation = self.random_invocation(process);
            self.events.push(invocation.clone());
            self.clients[client].1 = Some(PendingOperation { invocation, result: None });
            return;
        };
        let PendingOperation { invocation, result } = in_flight;
        if result.is_none() && !self.rng.random_bool(self.timeout_rate) {
            let result = Some(self.apply_operation(&invocation));
            self.clients[client].1 = Some(PendingOperation { invocation, result });
            return;
        }
        let mut completion = invocation.clone();
        match result {
            Some((kind, value)) if !self.rng.random_bool(self.timeout_rate) => {
                (completion.kind, completion.value) = (kind, value);
            }
            result => {
                completion.kind = EventType::Info;
                self.clients[client].0 += 100;
                if result.is_none() {
                    self.lost.push(invocation);
                }
            }
        }
        self.events.push(completion);
    }
}

fn cas_register_model() -> Model {
    "cas-register".parse().expect("a model")
}

#[test]
fn online_verdict_matches_offline_verdict() {
    let mut verdicts = [0u64; 2];
    for seed in 0..cases(10_000) {
        let mut world = SimulatedSystem::new(seed, if seed % 2 == 0 { 0.0 } else { 0.02 });
        (0..world.rng.random_range(10..250)).for_each(|_| world.step());
        let history = History::from_events(&world.events).expect("a history");
        let whole = check(&history, &cas_register_model(), &Options::default())
            .expect("a register history");
        let mut online = Online::new(cas_register_model(), Options::default()).expect("a register");
        let (mut found, check_period) = (None, world.rng.random_range(1..30));
        for event in &world.events {
            found = found.or(online.add(event).expect("a history"));
            if world.rng.random_range(0..check_period) == 0 {
                found = found.or(online.check().expect("a history"));
            }
        }
        let found = found.or(online.finish().expect("a history"));
        let is_valid = matches!(whole, Verdict::Valid(_));
        assert_eq!(found.is_none(), is_valid, "seed {seed}: {found:?} but {whole:?}");
        verdicts[usize::from(is_valid)] += 1;
    }
    assert!(
        verdicts.iter().all(|count| *count > cases(10_000) / 10),
        "the verdicts are too unbalanced: {verdicts:?}"
    );
}

/// Returns each sequence of at most `length` different `items`.
fn arrangements<T: Copy + PartialEq>(items: &[T], length: usize) -> Vec<Vec<T>> {
    let mut all = vec![Vec::new()];
    if length > 0 {
        for rest in arrangements(items, length - 1) {
            let others = items.iter().filter(|item| !rest.contains(item));
            all.extend(others.map(|item| [&[*item], &rest[..]].concat()));
        }
    }
    all
}

/// Two concurrent writes leave the value open, so that a failed compare-and-set can show that an
/// indeterminate one took effect.
#[test]
#[ignore = "gate"]
fn a_checkpoint_after_every_operation_does_not_change_the_verdict() {
    let (info, ok) = (EventType::Info, EventType::Ok);
    let steps = [(info, 1, 3), (info, 3, 4), (ok, 1, 9), (ok, 2, 9), (ok, 3, 9)];
    let writes = checkpoint::initial_writes(None, &[1, 2].map(Value::Int), &cas_register_model());
    for sequence in arrangements(&steps, 4) {
        let mut events = writes.clone();
        for (process, &(kind, expected, new)) in (0..).zip(&sequence) {
            let arguments = Value::list([expected, new].map(Value::Int));
            let result = if kind == ok { Value::Bool(false) } else { arguments.clone() };
            for (kind, value) in [(EventType::Invoke, arguments), (kind, result)] {
                let (process, f) = (Process::Client(process), "cas".into());
                events.push(Event { process, kind, f, value, ..writes[0].clone() });
            }
        }
        for read in 1..=4 {
            let events =
                [&events[..], &checkpoint::synthetic_read(None, &Value::Int(read))].concat();
            let history = History::from_events(&events).expect("a history");
            let whole = check(&history, &cas_register_model(), &Options::default());
            let mut online =
                Online::new(cas_register_model(), Options::default()).expect("a register");
            let is_violation = events.chunks(2).any(|pair| {
                pair.iter().for_each(|event| assert_eq!(online.add(event), Ok(None)));
                online.finish().expect("a history").is_some()
            });
            let is_valid = matches!(whole, Ok(Verdict::Valid(_)));
            assert_eq!(is_violation, !is_valid, "{sequence:?}, then read {read}");
        }
    }
}

#[test]
fn memory_does_not_grow_with_the_number_of_operations() {
    let mut world = SimulatedSystem::new(1, 0.0);
    world.timeout_rate = 0.001;
    (world.repeats, world.clients) = (false, vec![(0, None), (1, None), (2, None)]);
    let mut online = Online::new(cas_register_model(), Options::default()).expect("a register");
    let mut max_kept = 0;
    for _ in 0..40 {
        (0..1_000).for_each(|_| world.step());
        // Drop old indeterminate operations so that they do not accumulate.
        world.lost.clear();
        for event in world.events.drain(..) {
            assert_eq!(online.add(&event), Ok(None));
        }
        assert_eq!(online.check(), Ok(None));
        max_kept = max_kept.max(online.retained_events());
    }
    assert!(online.operations() > 10_000, "{} operations", online.operations());
    assert!(max_kept < 3_000, "{max_kept} events were kept");
}

#[test]
fn unsupported_models_and_malformed_histories_are_errors() {
    let queue = "queue".parse().expect("a model");
    assert!(matches!(Online::new(queue, Options::default()), Err(OnlineError::Model(_))));
    let mut online = Online::new(cas_register_model(), Options::default()).expect("a register");
    let [invoke, ok] = checkpoint::synthetic_read(None, &Value::Nil);
    assert!(matches!(online.add(&ok), Err(OnlineError::Process { .. })));
    assert_eq!(online.add(&invoke), Ok(None));
    assert!(matches!(online.add(&invoke), Err(OnlineError::Process { .. })));
}

#[test]
fn a_stale_read_of_a_discarded_write_is_not_reported_as_never_written() {
    let describe_read = |written: &[i64]| {
        let model = "register".parse().expect("a known model");
        let mut online = Online::new(model, Options::default()).expect("a register");
        for value in written {
            for mut event in checkpoint::synthetic_read(None, &Value::Int(*value)) {
                (event.f, event.value) = ("write".into(), Value::Int(*value));
                assert_eq!(online.add(&event), Ok(None));
            }
        }
        assert_eq!(online.check(), Ok(None));
        for event in checkpoint::synthetic_read(None, &Value::Int(1)) {
            assert_eq!(online.add(&event), Ok(None));
        }
        let violation = online.finish().expect("a valid history").expect("a violation");
        online.describe(&violation)
    };
    let stale = describe_read(&[1, 2]);
    assert!(stale.contains("could not have held that value"), "{stale}");
    let unwritten = describe_read(&[]);
    assert!(unwritten.contains("never written"), "{unwritten}");
}
