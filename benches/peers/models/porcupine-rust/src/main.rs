//! Checks a key-value history from `benches/histories.py` with porcupine-rust. The reader is as cheap
//! as possible: it relies on that script's order of fields, and on the absence of timeouts.

use std::collections::HashMap;
use std::error::Error;
use std::process::ExitCode;
use std::sync::Arc;

use porcupine::checker::check_operations;
use porcupine::model::Model;
use porcupine::types::{CheckResult, Operation};

#[derive(Clone)]
struct Request {
    f: &'static str,
    key: &'static str,
    value: &'static str,
}

struct Kv;

impl Model for Kv {
    type State = Arc<str>;
    type Input = Request;
    type Output = &'static str;

    fn init(&self) -> Arc<str> {
        "".into()
    }

    fn step(&self, state: &Arc<str>, request: &Request, result: &&str) -> Option<Arc<str>> {
        match request.f {
            "get" => (**state == **result).then(|| state.clone()),
            "put" => Some(request.value.into()),
            _ => Some([state, request.value].concat().into()),
        }
    }

    fn partition(&self, history: &[Operation<Request, &'static str>]) -> Option<Vec<Vec<usize>>> {
        let mut keys: HashMap<&str, Vec<usize>> = HashMap::new();
        for (index, operation) in history.iter().enumerate() {
            keys.entry(operation.input.key).or_default().push(index);
        }
        Some(keys.into_values().collect())
    }
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let path = std::env::args().nth(1).ok_or("usage: porcupine-rust-driver HISTORY")?;
    let text: &'static str = std::fs::read_to_string(path)?.leak();
    let mut history: Vec<Operation<Request, &str>> = Vec::new();
    // For each process, the index of its latest operation.
    let mut latest: Vec<usize> = Vec::new();
    for (time, line) in (0u64..).zip(text.lines()) {
        let mut fields = [""; 5];
        for (slot, field) in fields.iter_mut().zip(line.split(',')) {
            *slot = field.split_once(':').ok_or("a field has no value")?.1.trim_matches('"');
        }
        let [process, f, key, value, kind] = fields;
        let process: usize = process.parse()?;
        latest.resize(latest.len().max(process + 1), 0);
        if kind == "invoke" {
            latest[process] = history.len();
            history.push(Operation {
                client_id: process as u64,
                input: Request { f, key, value },
                call: time,
                output: "",
                return_time: u64::MAX,
            });
        } else {
            history[latest[process]].output = value;
            history[latest[process]].return_time = time;
        }
    }
    let is_valid = check_operations(&Kv, &history, None) == CheckResult::Ok;
    Ok(ExitCode::from(u8::from(!is_valid)))
}
