//! Builds a history of concurrent clients from operations listed in linearization order.
//!
//! Each operation takes effect between its invocation and its completion, so a workload that gives
//! every operation the result of a sequential object produces a valid history. A planted violation
//! consists of isolated, acknowledged operations with values of their own, so that no repeated value
//! or indeterminate operation can explain it.

use std::fmt::{Display, Write};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const USUAL_CLIENTS: usize = 10;
/// Nanoseconds between two operations taking effect.
const STEP_INTERVAL_NS: u64 = 1_000;
/// Number of steps between violations, and between a single violation and the start or end of the
/// history. A short history uses a quarter of its length instead.
const VIOLATION_SPACING: usize = 100;
/// [`Repeats::Many`] uses the values from 1 to this. Fresh values are greater.
const REPEATED_VALUES: usize = 5;

/// Positions at which violations are planted in a history.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    Valid,
    Early,
    Late,
    Many,
    /// Like `Late`, but a stale read returns a value from the start of the history.
    LateOld,
    /// Like `Many`, but stale reads return values from the start of the history.
    ManyOld,
}

impl Placement {
    pub(crate) fn name(self) -> &'static str {
        ["valid", "early", "late", "many", "late-old", "many-old"][self as usize]
    }
}

/// How often [`HistoryBuilder::value_for`] returns a value again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeats {
    Never,
    /// The first value is written to its key again in the middle of the history.
    Once,
    /// All values come from a set of five.
    Many,
}

#[derive(Clone, Copy)]
struct Client {
    process: usize,
    /// The earliest time of the next invocation.
    idle_at: u64,
}

struct Event {
    time: u64,
    is_completion: bool,
    line: String,
}

/// A history under construction.
pub(crate) struct HistoryBuilder {
    pub(crate) steps: usize,
    pub(crate) step: usize,
    pub(crate) placement: Placement,
    /// Whether a client crashes after 1% of the concurrent operations have taken effect. The
    /// operation is then indeterminate, and the client continues as a new process.
    pub(crate) crashes: bool,
    /// The percentage of concurrent operations that time out. They are indeterminate too, but only
    /// half of the updates among them take effect.
    pub(crate) timeout_percent: usize,
    pub(crate) repeats: Repeats,
    /// The number of keys, or `None` for the workload's usual number.
    pub(crate) keys: Option<usize>,
    /// Maximum time that an operation is pending before and after it takes effect, in nanoseconds.
    pub(crate) overlap: (u64, u64),
    rng: ChaCha8Rng,
    events: Vec<Event>,
    now: u64,
    clients: Vec<Client>,
    last_value: u64,
    /// The key and the value that [`Repeats::Once`] repeats.
    first_write: Option<(usize, u64)>,
}

impl HistoryBuilder {
    pub(crate) fn new(steps: usize, placement: Placement) -> Self {
        let mut script = HistoryBuilder {
            steps,
            step: 0,
            placement,
            crashes: false,
            timeout_percent: 0,
            repeats: Repeats::Never,
            keys: None,
            overlap: (0, 0),
            rng: ChaCha8Rng::seed_from_u64(1),
            events: Vec::new(),
            now: 0,
            clients: Vec::new(),
            last_value: REPEATED_VALUES as u64,
            first_write: None,
        };
        script.set_clients(USUAL_CLIENTS);
        script
    }

    /// Sets the number of clients, at least 4. About 60% of them are busy at any time.
    pub(crate) fn set_clients(&mut self, count: usize) {
        self.clients = (0..count).map(|process| Client { process, idle_at: 0 }).collect();
        let pending = count as u64 * STEP_INTERVAL_NS * 6 / 10;
        self.overlap = (pending, pending);
    }

    /// Starts the next step, and returns whether it should plant a violation. Returns `None` after
    /// the last step.
    pub(crate) fn next_step(&mut self) -> Option<bool> {
        self.step += 1;
        let spacing = VIOLATION_SPACING.min(self.steps.div_ceil(4));
        (self.step <= self.steps).then_some(match self.placement {
            Placement::Valid => false,
            Placement::Early => self.step == spacing,
            Placement::Late | Placement::LateOld => self.step + spacing == self.steps,
            Placement::Many | Placement::ManyOld => self.step.is_multiple_of(spacing),
        })
    }

    /// Returns the value for a stale read: `first` for `LateOld` and `ManyOld`, otherwise `recent`.
    pub(crate) fn stale_value<T>(&self, first: T, recent: T) -> T {
        if matches!(self.placement, Placement::LateOld | Placement::ManyOld) {
            first
        } else {
            recent
        }
    }

    pub(crate) fn random_below(&mut self, end: usize) -> usize {
        if end == 1 { 0 } else { self.rng.random_range(0..end) }
    }

    /// Returns a value greater than any returned before.
    pub(crate) fn fresh_value(&mut self) -> u64 {
        self.last_value += 1;
        self.last_value
    }

    /// Returns the next value to write to `key`, which is fresh unless [`Self::repeats`] applies.
    pub(crate) fn value_for(&mut self, key: usize) -> u64 {
        match (self.repeats, self.first_write) {
            (Repeats::Many, _) => 1 + self.random_below(REPEATED_VALUES) as u64,
            (Repeats::Once, None) => {
                let value = self.fresh_value();
                self.first_write = Some((key, value));
                value
            }
            (Repeats::Once, Some((first_key, value)))
                if first_key == key && 2 * self.step >= self.steps =>
            {
                self.repeats = Repeats::Never;
                value
            }
            _ => self.fresh_value(),
        }
    }

    /// Returns a random idle client, or else the one that is idle soonest.
    pub(crate) fn client(&mut self) -> usize {
        let count = self.clients.len();
        let first = self.random_below(count);
        let mut soonest = first;
        for offset in 0..count {
            let client = (first + offset) % count;
            let idle_at = self.clients[client].idle_at;
            if idle_at <= self.now {
                return client;
            }
            if idle_at < self.clients[soonest].idle_at {
                soonest = client;
            }
        }
        soonest
    }

    /// Decides whether the next operation times out.
    pub(crate) fn times_out(&mut self) -> bool {
        self.timeout_percent > 0 && self.random_below(100) < self.timeout_percent
    }

    /// Like [`Self::record_by_client`], for a random client.
    pub(crate) fn record_by_any_client(&mut self, op: Op) {
        let client = self.client();
        self.record_by_client(client, op);
    }

    /// Records a concurrent operation that takes effect even if it is indeterminate.
    pub(crate) fn record_by_client(&mut self, client: usize, op: Op) {
        let is_indeterminate = self.times_out() || self.is_crashing();
        self.record(client, op, is_indeterminate);
    }

    /// Like [`Self::attempt_by_client`], for a random client.
    #[must_use]
    pub(crate) fn attempt_by_any_client(&mut self, op: Op) -> bool {
        let client = self.client();
        self.attempt_by_client(client, op)
    }

    /// Records a concurrent update. Returns `false` if it timed out without taking effect.
    #[must_use]
    pub(crate) fn attempt_by_client(&mut self, client: usize, op: Op) -> bool {
        let times_out = self.times_out();
        let is_indeterminate = times_out || self.is_crashing();
        self.record(client, op, is_indeterminate);
        !times_out || self.random_below(2) == 0
    }

    /// Records a concurrent operation that is never indeterminate.
    pub(crate) fn record_acknowledged(&mut self, client: usize, op: Op) {
        self.record(client, op, false);
    }

    pub(crate) fn record_indeterminate(&mut self, client: usize, op: Op) {
        self.record(client, op, true);
    }

    /// Records an acknowledged operation that overlaps with no other acknowledged one.
    pub(crate) fn record_isolated(&mut self, client: usize, op: Op) {
        self.wait_for_all_clients();
        self.record(client, op, false);
        self.wait_for_all_clients();
    }

    /// Like [`Self::record_isolated`], but uses a new process that performs no other operation.
    pub(crate) fn record_by_new_process(&mut self, op: Op) {
        let process = std::mem::replace(&mut self.clients[0].process, 100_000_000 + self.step);
        self.record_isolated(0, op);
        self.clients[0].process = process;
    }

    /// Marks the start of the final reads.
    pub(crate) fn start_final_reads(&mut self) {
        self.wait_for_all_clients();
        let time = self.now;
        let line =
            format!(r#"{{"time":{time},"process":"monitor","type":"info","f":"final-reads"}}"#);
        self.events.push(Event { time, is_completion: false, line });
    }

    /// Returns the history as JSON Lines.
    pub(crate) fn finish(mut self) -> String {
        self.events.sort_by_key(|event| 2 * event.time + event.is_completion as u64);
        let mut text = String::new();
        for event in &self.events {
            text.push_str(&event.line);
            text.push('\n');
        }
        text
    }

    fn is_crashing(&mut self) -> bool {
        self.crashes && self.random_below(100) == 0
    }

    fn wait_for_all_clients(&mut self) {
        self.now = self.clients.iter().map(|client| client.idle_at).fold(self.now, u64::max);
        self.clients.iter_mut().for_each(|client| client.idle_at = self.now);
    }

    fn record(&mut self, client: usize, Op { head, input, output }: Op, is_indeterminate: bool) {
        let Client { process, idle_at } = self.clients[client];
        self.now = idle_at.max(self.now + STEP_INTERVAL_NS);
        let call = idle_at.max(self.now.saturating_sub(self.rng.random_range(0..=self.overlap.0)));
        let ret = self.now + self.rng.random_range(0..=self.overlap.1);
        let event = |time: u64, kind: &str, value: &str| Event {
            time,
            is_completion: kind != "invoke",
            line: format!(
                r#"{{"time":{time},"process":{process},"type":"{kind}",{head},"value":{value}}}"#
            ),
        };
        let (kind, value, next_process) = if is_indeterminate {
            ("info", &input, process + self.clients.len())
        } else {
            ("ok", &output, process)
        };
        self.events.push(event(call, "invoke", &input));
        self.events.push(event(ret, kind, value));
        self.clients[client] = Client { process: next_process, idle_at: ret + 1 };
    }
}

/// An operation, as JSON fragments of its invocation and completion lines.
pub(crate) struct Op {
    head: String,
    input: String,
    output: String,
}

impl Op {
    pub(crate) fn new(f: &str, input: impl Display, output: impl Display) -> Self {
        Op { head: format!(r#""f":"{f}""#), input: input.to_string(), output: output.to_string() }
    }

    /// Returns an operation whose result repeats its argument.
    pub(crate) fn update(f: &str, input: impl Display) -> Self {
        Op::new(f, &input, &input)
    }

    /// Returns an operation without an argument.
    pub(crate) fn query(f: &str, output: impl Display) -> Self {
        Op::new(f, "null", output)
    }

    pub(crate) fn key(mut self, key: impl Display) -> Self {
        let _ = write!(self.head, r#","key":{key}"#);
        self
    }

    pub(crate) fn node(mut self, node: usize) -> Self {
        let _ = write!(self.head, r#","node":"n{node}""#);
        self
    }
}

/// Formats a JSON array.
pub(crate) fn list<T: Display>(items: impl IntoIterator<Item = T>) -> String {
    let mut text = "[".to_owned();
    let mut separator = "";
    for item in items {
        let _ = write!(text, "{separator}{item}");
        separator = ",";
    }
    text + "]"
}

/// Formats a value, or `null`.
pub(crate) fn nullable(value: Option<impl Display>) -> String {
    value.map_or("null".to_owned(), |value| value.to_string())
}
