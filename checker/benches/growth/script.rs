//! Builds a history of concurrent clients from operations listed in linearization order.

use std::fmt::{Display, Write};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const CLIENTS: usize = 10;
/// Nanoseconds between two operations taking effect.
const STEP_INTERVAL_NS: u64 = 1_000;
/// Number of steps between violations, and between a single violation and the start or end of the
/// history.
const VIOLATION_SPACING: usize = 100;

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

/// A history under construction.
pub(crate) struct HistoryBuilder {
    pub(crate) steps: usize,
    pub(crate) step: usize,
    pub(crate) placement: Placement,
    /// Whether 1% of the concurrent operations are indeterminate. The client then continues as a
    /// new process.
    pub(crate) crashes: bool,
    /// Maximum time that an operation is pending before and after it takes effect, in nanoseconds.
    pub(crate) overlap: (u64, u64),
    rng: ChaCha8Rng,
    /// Events as `(time, is_completion, JSON fields)`.
    events: Vec<(u64, bool, String)>,
    now: u64,
    /// For each client, its process and the earliest time of its next invocation.
    clients: [(usize, u64); CLIENTS],
    last_value: u64,
}

impl HistoryBuilder {
    pub(crate) fn new(steps: usize, placement: Placement) -> Self {
        HistoryBuilder {
            steps,
            step: 0,
            placement,
            crashes: false,
            overlap: (6 * STEP_INTERVAL_NS, 6 * STEP_INTERVAL_NS),
            rng: ChaCha8Rng::seed_from_u64(1),
            events: Vec::new(),
            now: 0,
            clients: std::array::from_fn(|client| (client, 0)),
            last_value: 0,
        }
    }

    /// Starts the next step, and returns whether it should plant a violation. Returns `None` after
    /// the last step.
    pub(crate) fn next_step(&mut self) -> Option<bool> {
        self.step += 1;
        (self.step <= self.steps).then_some(match self.placement {
            Placement::Valid => false,
            Placement::Early => self.step == VIOLATION_SPACING,
            Placement::Late | Placement::LateOld => self.step + VIOLATION_SPACING == self.steps,
            Placement::Many | Placement::ManyOld => self.step.is_multiple_of(VIOLATION_SPACING),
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
        self.rng.random_range(0..end)
    }

    /// Returns a value greater than any returned before.
    pub(crate) fn fresh_value(&mut self) -> u64 {
        self.last_value += 1;
        self.last_value
    }

    /// Returns a random idle client, or else the one that is idle soonest.
    pub(crate) fn client(&mut self) -> usize {
        let first = self.random_below(CLIENTS);
        let clients = (0..CLIENTS).map(|offset| (first + offset) % CLIENTS);
        clients.min_by_key(|client| self.clients[*client].1.max(self.now)).unwrap_or(first)
    }

    /// Records an operation by a random client. Arguments and results are JSON.
    pub(crate) fn record_by_any_client(&mut self, op: Op) {
        let client = self.client();
        self.record_by_client(client, op);
    }

    /// Records an operation by `client` that may overlap with others.
    pub(crate) fn record_by_client(&mut self, client: usize, op: Op) {
        let crashes = self.crashes && self.random_below(100) == 0;
        self.record(client, op, crashes);
    }

    /// Records an operation that overlaps with no other, so that a violation is certain.
    pub(crate) fn record_isolated(&mut self, client: usize, op: Op) {
        self.wait_for_all_clients();
        self.record(client, op, false);
        self.wait_for_all_clients();
    }

    /// Like [`Self::record_isolated`], but uses a new process that performs no other operation.
    pub(crate) fn record_by_new_process(&mut self, op: Op) {
        let process = std::mem::replace(&mut self.clients[0].0, 100_000_000 + self.step);
        self.record_isolated(0, op);
        self.clients[0].0 = process;
    }

    /// Marks the start of the final reads.
    pub(crate) fn start_final_reads(&mut self) {
        self.wait_for_all_clients();
        let fields = r#""process":"monitor","type":"info","f":"final-reads""#;
        self.events.push((self.now, false, fields.to_owned()));
    }

    pub(crate) fn finish(mut self) -> String {
        self.events.sort_by_key(|(time, is_completion, _)| (*time, *is_completion));
        let mut text = String::new();
        for (time, _, fields) in self.events {
            let _ = writeln!(text, r#"{{"time":{time},{fields}}}"#);
        }
        text
    }

    fn wait_for_all_clients(&mut self) {
        self.now = self.clients.iter().map(|(_, idle)| *idle).fold(self.now, u64::max);
        self.clients.iter_mut().for_each(|(_, idle)| *idle = self.now);
    }

    fn record(&mut self, client: usize, Op { head, input, output }: Op, crashes: bool) {
        let (process, idle) = self.clients[client];
        self.now = idle.max(self.now + STEP_INTERVAL_NS);
        let call = idle.max(self.now.saturating_sub(self.rng.random_range(0..=self.overlap.0)));
        let ret = self.now + self.rng.random_range(0..=self.overlap.1);
        let line =
            |kind, value| format!(r#""process":{process},"type":"{kind}",{head},"value":{value}"#);
        self.events.push((call, false, line("invoke", &input)));
        self.events.push((
            ret,
            true,
            if crashes { line("info", &input) } else { line("ok", &output) },
        ));
        self.clients[client] = (if crashes { process + CLIENTS } else { process }, ret + 1);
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
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    format!("[{}]", items.join(","))
}

/// Formats a value, or `null`.
pub(crate) fn nullable(value: Option<impl Display>) -> String {
    value.map_or("null".to_owned(), |value| value.to_string())
}
