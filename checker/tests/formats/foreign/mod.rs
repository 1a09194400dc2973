//! Tests of records as other programs write them: their times, their outcomes and our advice.

mod advice;
mod combined_values;
mod flat_records;
mod outcomes;
mod styles;
mod touching_times;

use rashomon_checker::Spec;
use rashomon_checker::verdict::{CheckError, Report};
use serde_json::{Value as Json, json};

/// Checks `text` with the mapping `map`, which may be empty.
fn try_check(spec: &Spec, text: &str, map: &str) -> Result<Report, CheckError> {
    let map = (!map.is_empty()).then(|| map.parse().expect(map));
    spec.clone().map(map).check_reader(text.as_bytes(), "history.csv")
}

#[track_caller]
fn check(text: &str, map: &str) -> Report {
    match try_check(&Spec::new(), text, map) {
        Ok(report) => report,
        Err(error) => panic!("{error}\n{map}\n{text}"),
    }
}

/// Returns sequential operations, each of its own client, as Go's `json.Marshal` writes them. Each
/// is given as its function, argument and `Output`.
fn marshalled(operations: &[(&str, Json, Json)]) -> String {
    let records = (1..).zip(operations).map(|(client, (f, value, output))| {
        let input = json!({"Op": f, "Key": "k", "Value": value});
        let (call, ret) = (10 * client, 10 * client + 5);
        json!({"ClientId": client, "Input": input, "Call": call, "Output": output, "Return": ret})
    });
    Json::from_iter(records).to_string()
}
