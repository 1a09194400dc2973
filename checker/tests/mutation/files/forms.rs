//! Writes a history as other programs would.

use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::objects::FINAL_READS;
use rashomon_checker::internal::history::event::EventType;
use serde_json::{Value as Json, json};

use super::clock::MS;
use crate::mutation::recording::{CRASHED, FINAL, op};
use crate::scribe::Op;

/// Functions whose result a Go program leaves unset, instead of repeating the argument.
const UPDATES: [&str; 8] = ["write", "put", "append", "add", "enqueue", "push", "insert", "cas"];
/// Functions for which a Go program records whether they found a value.
const READS: [&str; 5] = ["read", "get", "dequeue", "pop", "poll"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Program {
    JsonLines,
    /// `json.Marshal` of Porcupine's `Operation` or `Event` structs.
    Go,
    /// Python's `csv` module, with times in seconds.
    Python,
    /// A spreadsheet's export with semicolons, with times in milliseconds.
    Spreadsheet,
}

/// A field for the outcome, and its values.
#[derive(Clone, Debug)]
struct Spelling {
    field: &'static str,
    ok: Value,
    failed: Value,
    indeterminate: Value,
    /// Whether `failed` says that the operation definitely had no effect.
    is_definite: bool,
}

fn spellings() -> [Spelling; 8] {
    let spelling = |field, [ok, failed, indeterminate]: [Value; 3], is_definite| Spelling {
        field,
        ok,
        failed,
        indeterminate,
        is_definite,
    };
    [
        spelling("type", ["ok", "fail", "info"].map(Value::text), true),
        spelling("status", ["OK", "rejected", "timed out"].map(Value::text), true),
        spelling("status", ["success", "failed", "failed"].map(Value::text), false),
        spelling("outcome", ["DONE", "ERROR", "UNKNOWN"].map(Value::text), false),
        spelling("code", [200, 412, 503].map(Value::Int), true),
        spelling("err", ["", "busy", "context deadline exceeded"].map(Value::text), false),
        spelling("unknown", [false, true, true].map(Value::Bool), false),
        spelling("success", [true, false, false].map(Value::Bool), false),
    ]
}

/// One way to write a history.
#[derive(Clone, Debug)]
pub(super) struct Form {
    program: Program,
    /// Whether a record is an event, rather than a whole operation.
    has_events: bool,
    pub(super) is_rounded: bool,
    spelling: Spelling,
}

/// An operation, or one of its events.
#[derive(Clone, Copy)]
struct Record<'a> {
    id: usize,
    op: &'a Op,
    is_call: bool,
}

impl Record<'_> {
    fn time(self) -> u64 {
        if self.is_call { self.op.call } else { self.op.ret }
    }

    fn process(self) -> Value {
        if self.op.f == FINAL_READS { "nemesis".into() } else { Value::Int(self.op.process as i64) }
    }
}

impl Form {
    pub(super) fn all() -> Vec<Form> {
        let mut forms = Vec::new();
        for program in [Program::JsonLines, Program::Go, Program::Python, Program::Spreadsheet] {
            for spelling in spellings() {
                for (has_events, is_rounded) in
                    [(true, true), (true, false), (false, true), (false, false)]
                {
                    forms.push(Form {
                        program,
                        has_events,
                        is_rounded,
                        spelling: spelling.clone(),
                    });
                }
            }
        }
        forms
    }

    /// Returns the `--map` that the file needs.
    pub(super) fn mapping(&self) -> Option<&'static str> {
        (self.program == Program::Spreadsheet).then_some("time-unit=ms")
    }

    /// Returns `ops` without the information that this form cannot hold.
    pub(super) fn expressible(&self, ops: &[Op]) -> Vec<Op> {
        let mut ops = ops.to_vec();
        for position in 0..ops.len() {
            let (op, later) = ops[position..].split_first_mut().expect("an operation");
            if op.kind == EventType::Fail && !self.spelling.is_definite {
                op.kind = EventType::Info;
                let own = later.iter_mut().filter(|other| other.process == op.process);
                own.for_each(|other| other.process = 1000 + position as u64);
            }
            if self.program == Program::Go && UPDATES.contains(&op.f) && op.output == op.input {
                op.output = Value::Nil;
            }
        }
        // Sums that are all 0 look like a result that Go never set.
        let is_counting = |op: &Op| ["increment", "decrement"].contains(&op.f);
        let has_sum = |op: &Op| is_counting(op) && op.output.as_int().is_some_and(|sum| sum != 0);
        if self.program == Program::Go && !ops.iter().any(has_sum) {
            ops.iter_mut().filter(|op| is_counting(op)).for_each(|op| op.output = Value::Nil);
        }
        ops
    }

    pub(super) fn write(&self, ops: &[Op]) -> String {
        let mut ops = ops.to_vec();
        if let Some(first) = ops.iter().position(|op| op.call > FINAL) {
            let marker = op(0, FINAL_READS, "", Value::Nil);
            ops.insert(first, Op { kind: EventType::Info, call: FINAL, ret: FINAL, ..marker });
        }
        let mut records = Vec::new();
        for (id, op) in ops.iter().enumerate() {
            records.extend(self.has_events.then_some(Record { id, op, is_call: true }));
            let has_return = !self.has_events || op.ret != CRASHED;
            records.extend(has_return.then_some(Record { id, op, is_call: false }));
        }
        records.sort_by_key(|record| record.time());
        let has_keys = ops.iter().any(|op| !op.key.is_empty());
        let rows = || Vec::from_iter(records.iter().map(|record| self.fields(*record, has_keys)));
        match self.program {
            Program::JsonLines => rows().iter().map(|row| json_line(row)).collect(),
            Program::Go => {
                let structs = records.iter().map(|record| self.go_struct(*record, &ops));
                Json::from_iter(structs).to_string()
            }
            Program::Python => table(&rows(), ",", str::to_owned, python_cell),
            Program::Spreadsheet => {
                format!("\u{feff}{}", table(&rows(), ";", exported, spreadsheet_cell))
            }
        }
    }

    fn outcome(&self, op: &Op) -> Value {
        match op.kind {
            EventType::Ok => self.spelling.ok.clone(),
            EventType::Fail => self.spelling.failed.clone(),
            _ => self.spelling.indeterminate.clone(),
        }
    }

    fn time(&self, time: u64) -> Value {
        let decimal = |unit: u64| {
            let text = format!("{}.{:02$}", time / unit, time % unit, unit.ilog10() as usize);
            Value::text(text.trim_end_matches('0').trim_end_matches('.'))
        };
        match self.program {
            _ if time == CRASHED => Value::Nil,
            Program::Python => decimal(1000 * MS),
            Program::Spreadsheet => decimal(MS),
            Program::JsonLines | Program::Go => Value::Int(time as i64),
        }
    }

    fn fields(&self, record: Record<'_>, has_keys: bool) -> Row {
        let Record { op, is_call, .. } = record;
        let key = if op.key.is_empty() { Value::Nil } else { op.key.into() };
        let mut row = vec![("process", record.process()), ("f", op.f.into())];
        row.extend(has_keys.then_some(("key", key)));
        let field = self.spelling.field;
        if self.has_events {
            let value = if is_call { &op.input } else { &op.output };
            row.extend([("value", value.clone()), ("time", self.time(record.time()))]);
            if field != "type" {
                row.push(("type", Value::text(if is_call { "call" } else { "return" })));
            }
        } else {
            row.extend([("value", op.input.clone()), ("output", op.output.clone())]);
            row.extend([("call", self.time(op.call)), ("return", self.time(op.ret))]);
        }
        let pending = if field == "type" { "invoke".into() } else { Value::Nil };
        let outcome = if is_call { pending } else { self.outcome(op) };
        row.extend([(field, outcome), ("node", op.node.into())]);
        row
    }

    fn go_struct(&self, record: Record<'_>, ops: &[Op]) -> Json {
        let Record { id, op, is_call } = record;
        let argument = go_field(ops, op, |op| &op.input, false);
        let input = json!({"Op": op.f, "Key": op.key, "Value": argument});
        let result = go_field(ops, op, |op| &op.output, READS.contains(&op.f));
        let field = exported(&self.spelling.field.replace("type", "status"));
        let found = READS.contains(&op.f) && !op.output.is_nil();
        let output = json!({"Value": result, "Found": found, field: self.outcome(op)});
        let (client, node) = (record.process(), op.node);
        if self.has_events {
            let (value, time) = (if is_call { input } else { output }, record.time());
            json!({"ClientId": client, "Kind": !is_call, "Value": value, "Id": id, "Time": time, "Node": node})
        } else {
            let ret = if op.ret == CRASHED { 0 } else { op.ret };
            json!({"ClientId": client, "Input": input, "Call": op.call, "Output": output, "Return": ret, "Node": node})
        }
    }
}

/// Returns the `field` of `op` as Go writes it. If all its values are integers or all are strings,
/// it is zero for a function that never sets it, and if a flag says that it is absent.
fn go_field(ops: &[Op], op: &Op, field: fn(&Op) -> &Value, has_flag: bool) -> Value {
    let present = || ops.iter().filter(|other| !field(other).is_nil());
    // A counter's `increment` and `decrement` set the same fields.
    let is_alike = |other: &Op| other.f.replace("decr", "incr") == op.f.replace("decr", "incr");
    let is_unset = field(op).is_nil() && (has_flag || !present().any(is_alike));
    if is_unset && present().all(|other| field(other).as_int().is_some()) {
        Value::Int(0)
    } else if is_unset && present().all(|other| field(other).as_text().is_some()) {
        Value::text("")
    } else {
        field(op).clone()
    }
}

type Row = Vec<(&'static str, Value)>;

fn exported(name: &str) -> String {
    name[..1].to_uppercase() + &name[1..]
}

fn json_line(row: &[(&str, Value)]) -> String {
    format!("{}\n", Json::from_iter(row.iter().map(|(name, value)| (*name, json!(value)))))
}

fn table(
    rows: &[Row],
    separator: &str,
    heading: fn(&str) -> String,
    cell: fn(&Value) -> String,
) -> String {
    let quoted = |text: String| match text.contains(separator) || text.contains('"') {
        true => format!("\"{}\"", text.replace('"', "\"\"")),
        false => text,
    };
    let header = Vec::from_iter(rows[0].iter().map(|(name, _)| heading(name)));
    let cells = |row: &Row| Vec::from_iter(row.iter().map(|(_, value)| quoted(cell(value))));
    let lines = [header].into_iter().chain(rows.iter().map(cells));
    lines.map(|line| line.join(separator) + "\r\n").collect()
}

fn python_cell(value: &Value) -> String {
    match value {
        Value::Nil => String::new(),
        Value::Text(text) => text.to_string(),
        _ => python_repr(value),
    }
}

fn python_repr(value: &Value) -> String {
    let pair = |(key, value): &(Value, Value)| [key, value].map(python_repr).join(": ");
    match value {
        Value::Nil => "None".to_owned(),
        Value::Bool(flag) => exported(&flag.to_string()),
        Value::Text(text) => format!("'{text}'"),
        Value::List(items) => {
            format!("[{}]", Vec::from_iter(items.iter().map(python_repr)).join(", "))
        }
        Value::Map(pairs) => format!("{{{}}}", Vec::from_iter(pairs.iter().map(pair)).join(", ")),
        number => number.to_string(),
    }
}

fn spreadsheet_cell(value: &Value) -> String {
    match value {
        Value::Bool(flag) => flag.to_string().to_uppercase(),
        Value::List(_) | Value::Map(_) => json!(value).to_string(),
        _ => python_cell(value),
    }
}
