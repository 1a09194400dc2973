//! Converts simulated log operations to a history in JSON lines. Each log is identified by an
//! integer key, and sends and polls are steps of `txn` operations, as in Jepsen's Kafka workload.

use serde_json::{Value as Json, json};

use crate::logs::simulation::{Action, End, Operation, Step};

pub(crate) fn lines(operations: &[Operation]) -> Vec<String> {
    let mut events = Vec::new();
    for Operation { process, call, ret, end, action } in operations {
        let (f, input, output) = values(action);
        let mut add = |time: usize, kind: &str, value: &Json| {
            let mut event = json!({ "process": process, "type": kind, "f": f, "value": value });
            if let Action::Read(key, _) = action {
                event["key"] = json!(key);
            }
            if let Action::Seek(_) = action {
                event["seek-to-beginning?"] = json!(true);
            }
            events.push((time, event.to_string()));
        };
        add(*call, "invoke", &input);
        match end {
            End::Ok => add(*ret, "ok", &output),
            End::Fail => add(*ret, "fail", &output),
            End::Info => add(*ret, "info", &output),
            End::Unfinished => {}
        }
    }
    events.sort();
    events.into_iter().map(|(_, line)| line).collect()
}

/// Returns the function name, the invocation value and the completion value of `action`.
pub(crate) fn values(action: &Action) -> (&'static str, Json, Json) {
    match action {
        Action::Txn(steps) => {
            let (input, output): (Vec<_>, Vec<_>) = steps.iter().map(step).unzip();
            ("txn", input.into(), output.into())
        }
        Action::Read(_, records) => ("read", Json::Null, json!(records)),
        Action::Assign(keys) | Action::Seek(keys) => ("assign", json!(keys), json!(keys)),
        Action::Resume(key, start) => ("assign", json!([key]), json!({ key.to_string(): start })),
        Action::Subscribe => ("subscribe", json!([0, 1]), json!([0, 1])),
    }
}

fn step(step: &Step) -> (Json, Json) {
    match step {
        Step::Send { key, message, offset } => {
            (json!(["send", key, message]), json!(["send", key, [offset, message]]))
        }
        Step::Poll([zero, one]) => (json!(["poll"]), json!(["poll", { "0": zero, "1": one }])),
    }
}
