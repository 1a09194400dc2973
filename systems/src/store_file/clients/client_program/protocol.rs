//! The lines of JSON that a client program reads and prints.
//!
//! A request has the operation's history fields (`f`, `key`, `value`), and also the fields of
//! Maelstrom's `lin-kv` (`type`, `from`, `to`, `msg_id`: <https://github.com/jepsen-io/maelstrom>),
//! so that clients written for either format work. Responses are accepted in both formats.

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::parsing::exact_json;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::unchecked_refusal;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::WorkloadName;
use rashomon_nemesis::Node;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::super::outcome::outcome_of_success;

/// Builds the JSON request for `operation`.
pub(super) fn request_json(operation: &Operation, request_id: u64) -> Json {
    let mut line = json!({
        "f": &*operation.f,
        "key": operation.key,
        "value": operation.value,
        "type": &*operation.f,
        "msg_id": request_id,
    });
    if let Some((old, new)) = operation.expected_and_new() {
        line["from"] = json!(old);
        line["to"] = json!(new);
    }
    line
}

/// The fields that identify a line as a response, whichever request it answers.
#[derive(Deserialize)]
pub(super) struct ResponseHeader {
    #[serde(rename = "type")]
    kind: String,
    pub(super) in_reply_to: Option<u64>,
}

impl ResponseHeader {
    /// Returns the header of `line`, or `None` if the line is other output, such as a log message.
    pub(super) fn of(line: &str) -> Option<Self> {
        let header: ResponseHeader = serde_json::from_str(line).ok()?;
        let kinds = ["ok", "mismatch", "fail", "info", "elsewhere", "error"];
        (kinds.contains(&&*header.kind) || header.kind.ends_with("_ok")).then_some(header)
    }
}

/// Returns the start of `line`, for messages.
pub(super) fn excerpt(line: &str) -> String {
    line.chars().take(120).collect()
}

/// A response line from a client program.
#[derive(Deserialize)]
struct ResponseLine {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default, deserialize_with = "deserialize_present_value")]
    value: Option<Value>,
    /// Parsed only to detect a likely mistake: sending `result`, the field name that generator and
    /// model programs use, instead of `value`.
    result: Option<Json>,
    error: Option<Json>,
    text: Option<String>,
    code: Option<i64>,
    leader: Option<String>,
    /// The node that served the request, according to the client program. Ignored unless it is a
    /// string.
    node: Option<Json>,
    in_reply_to: Option<u64>,
}

/// Deserializes an explicit `null` as `Some(Value::Nil)`, to distinguish it from a missing field.
fn deserialize_present_value<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// The valid response formats, for error messages.
const RESPONSE_FORMATS: &str =
    r#"{"type":"ok","value":5}, or "fail", "info" or "elsewhere" with an "error""#;

/// Parses a client program's response line. Returns the attempt's outcome and, if the response
/// names it, the node that served the request.
pub(super) fn parse_response(
    workload: WorkloadName,
    (operation, request_id): (&Operation, u64),
    line: &str,
    resolve_node: impl Fn(&str) -> Option<Node>,
) -> Result<(Attempt, Option<Node>), String> {
    let invalid = |why: &str| {
        let excerpt = excerpt(line);
        format!(
            "{} returned the invalid response {excerpt:?} ({why}); expected {RESPONSE_FORMATS}",
            ErrorCode::ClientProgram
        )
    };
    let response: ResponseLine =
        exact_json::from_str(line).map_err(|error| invalid(&error.to_string()))?;
    if response.in_reply_to.is_some_and(|id| id != request_id) {
        return Err(invalid(&format!(
            "its in_reply_to is not {request_id}, the msg_id of the request"
        )));
    }
    let message =
        response.error.as_ref().map(|it| it.as_str().map_or(it.to_string(), str::to_owned));
    let message = message.or(response.text);
    let why = || message.clone().unwrap_or_else(|| "no reason was given".into());
    let is_ok = response.kind == "ok" || response.kind.strip_suffix("_ok") == Some(&*operation.f);
    let node = response.node.and_then(|node| resolve_node(node.as_str()?));
    let is_misnamed =
        workload.custom().is_some() && response.value.is_none() && response.result.is_some();
    let attempt = match (&*response.kind, response.code) {
        _ if is_ok && is_misnamed => Err(invalid(r#"the field "result" should be "value""#)),
        _ if is_ok => outcome_of_success(workload, operation, response.value).map_err(invalid),
        ("mismatch", _) if operation.expected_and_new().is_some() => {
            Ok(Attempt::Mismatch { found: response.value })
        }
        ("mismatch", _) => Err(invalid("only a cas can have a mismatch")),
        ("fail", _) if operation.expected_and_new().is_some() && message.is_none() => {
            Ok(unchecked_refusal())
        }
        ("fail", _) => Ok(Attempt::Refused(why())),
        ("info", _) => Ok(Attempt::Unsure(why())),
        ("elsewhere", _) | ("error", Some(11)) => {
            let leader =
                response.leader.and_then(|node| node.parse().ok().or_else(|| resolve_node(&node)));
            Ok(Attempt::Elsewhere { leader, why: why() })
        }
        // Maelstrom's error codes. Code 20 means that the key does not exist, so a read returns
        // nil.
        ("error", Some(20)) if workload.is_read(operation) => {
            outcome_of_success(workload, operation, Some(Value::Nil)).map_err(invalid)
        }
        ("error", Some(22)) => Ok(unchecked_refusal()),
        ("error", Some(10 | 12 | 14 | 20 | 21 | 30)) => Ok(Attempt::Refused(why())),
        ("error", _) => Ok(Attempt::Unsure(why())),
        _ => Err(invalid(r#"unknown "type""#)),
    };
    Ok((attempt?, node))
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::client::unchecked_refusal;
    use rashomon_harness::plan::WorkloadName;
    use rashomon_nemesis::Node;

    use super::*;

    fn parse(operation: &str, line: &str) -> Result<Attempt, String> {
        let operation = operation.parse().expect(operation);
        parse_response(WorkloadName::default(), (&operation, 3), line, |_| None).map(|it| it.0)
    }

    #[test]
    fn a_response_can_name_nodes_by_address() {
        let line = r#"{"type":"elsewhere","error":"no","leader":"10.0.0.2:1","node":"10.0.0.3:1"}"#;
        let resolve_node = |text: &str| Some(Node(text[7..8].parse().ok()?));
        let read = "read x".parse().unwrap();
        let expected = Attempt::Elsewhere { leader: Some(Node(2)), why: "no".into() };
        let parsed = parse_response(WorkloadName::default(), (&read, 3), line, resolve_node);
        assert_eq!(parsed, Ok((expected, Some(Node(3)))));
    }

    #[test]
    fn requests_have_both_history_and_maelstrom_fields() {
        let cas: Operation = "cas x 5 6".parse().expect("an operation");
        let line = request_json(&cas, 3).to_string();
        let expected =
            r#"{"f":"cas","key":"x","value":[5,6],"type":"cas","msg_id":3,"from":5,"to":6}"#;
        assert_eq!(line, expected);
    }

    #[test]
    fn history_and_maelstrom_style_responses_are_parsed() {
        for (operation, line, attempt) in [
            ("read x", r#"{"type":"ok","value":5}"#, Attempt::Done(Value::Int(5))),
            ("read x", r#"{"type":"ok","value":null}"#, Attempt::Done(Value::Nil)),
            (
                "read x",
                r#"{"type":"read_ok","value":5,"in_reply_to":3}"#,
                Attempt::Done(Value::Int(5)),
            ),
            ("read x", r#"{"type":"error","code":20}"#, Attempt::Done(Value::Nil)),
            ("write x 5", r#"{"type":"ok"}"#, Attempt::Done(Value::Int(5))),
            ("write x 5", r#"{"type":"write_ok","value":"OK"}"#, Attempt::Done(Value::Int(5))),
            ("write x 5", r#"{"type":"fail","error":"full"}"#, Attempt::Refused("full".into())),
            ("write x 5", r#"{"type":"info","error":"slow"}"#, Attempt::Unsure("slow".into())),
            (
                "write x 5",
                r#"{"type":"error","code":0,"text":"slow"}"#,
                Attempt::Unsure("slow".into()),
            ),
            ("cas x 5 6", r#"{"type":"error","code":22,"text":"no"}"#, unchecked_refusal()),
            ("cas x 5 6", r#"{"type":"mismatch"}"#, Attempt::Mismatch { found: None }),
            (
                "cas x 5 6",
                r#"{"type":"mismatch","value":4}"#,
                Attempt::Mismatch { found: Some(Value::Int(4)) },
            ),
            ("cas x 5 6", r#"{"type":"fail"}"#, unchecked_refusal()),
            (
                "write x 5",
                r#"{"type":"elsewhere","leader":"n2","error":"ask n2"}"#,
                Attempt::Elsewhere { leader: Some(Node(2)), why: "ask n2".into() },
            ),
        ] {
            assert_eq!(parse(operation, line), Ok(attempt), "{line}");
        }
    }

    #[test]
    fn malformed_responses_are_protocol_errors() {
        for line in [
            "",
            "ok",
            "[]",
            r#"{"value":5}"#,
            r#"{"type":"okay","value":5}"#,
            r#"{"type":"write_ok"}"#,
            r#"{"type":"mismatch"}"#,
            r#"{"type":"ok"}"#,
            r#"{"type":"ok","value":5,"in_reply_to":2}"#,
        ] {
            let why = parse("read x", line).expect_err(line);
            assert!(why.contains(r#"expected {"type":"ok","value":5}"#), "{why}");
        }
    }
}
