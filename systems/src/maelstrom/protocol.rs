//! The requests and responses of each workload, and the error codes (Maelstrom, `doc/workloads.md`
//! and `doc/protocol.md`).

use std::fmt;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::history::Value;
use rashomon_checker::internal::common::text::truncate_after;
use rashomon_checker::internal::history::mismatch::ANOTHER_VALUE;
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::operation::transaction::Step;
use rashomon_harness::internal::workload::ONE_OBJECT;
use rashomon_harness::operation::{Operation, Outcome};
use serde_json::{Value as Json, json};

use super::network::exact_json;
use super::setup::name_of;

/// A Maelstrom workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Nodes return each request's payload.
    Echo,
    /// Nodes generate globally unique ids.
    UniqueIds,
    /// Nodes deliver each message to all nodes.
    Broadcast,
    /// A grow-only set.
    GSet,
    /// A grow-only counter.
    GCounter,
    /// A counter that can be incremented and decremented.
    PnCounter,
    /// Linearizable registers with compare-and-set.
    LinKv,
    /// Transactions on lists.
    ListAppend,
    /// Transactions on registers.
    RwRegister,
    /// Kafka-style logs with offsets.
    Kafka,
}

/// The message type of an operation, and the names of the fields that hold its argument and its
/// result.
struct MessageShape {
    request: &'static str,
    argument: Option<&'static str>,
    result: Option<&'static str>,
}

const fn message_shape(
    request: &'static str,
    argument: Option<&'static str>,
    result: Option<&'static str>,
) -> MessageShape {
    MessageShape { request, argument, result }
}

impl Protocol {
    /// The workload names that `--workload` accepts.
    pub const NAMES: [(&'static str, Protocol); 10] = [
        ("echo", Protocol::Echo),
        ("unique-ids", Protocol::UniqueIds),
        ("broadcast", Protocol::Broadcast),
        ("g-set", Protocol::GSet),
        ("g-counter", Protocol::GCounter),
        ("pn-counter", Protocol::PnCounter),
        ("lin-kv", Protocol::LinKv),
        ("txn-list-append", Protocol::ListAppend),
        ("txn-rw-register", Protocol::RwRegister),
        ("kafka", Protocol::Kafka),
    ];

    /// Returns Rashomon's name for the workload.
    pub fn workload(self) -> &'static str {
        match self {
            Protocol::LinKv => "register",
            Protocol::ListAppend => "list-append",
            Protocol::RwRegister => "rw-register",
            _ => name_of(&Self::NAMES, &self),
        }
    }

    /// Returns the operations that clients can perform.
    pub(super) fn functions(self) -> &'static [&'static str] {
        match self {
            Protocol::Echo => &["echo"],
            Protocol::UniqueIds => &["generate"],
            Protocol::Broadcast | Protocol::GSet => &["read", "add", ONE_OBJECT],
            Protocol::GCounter | Protocol::PnCounter => &["read", "increment", ONE_OBJECT],
            Protocol::LinKv => &["read", "write", "cas"],
            Protocol::ListAppend | Protocol::RwRegister => &["txn"],
            Protocol::Kafka => &["send", "poll", "commit", "assign", "read"],
        }
    }

    /// Whether the workload is only eventually consistent.
    pub(super) fn is_eventual(self) -> bool {
        use Protocol::{Broadcast, GCounter, GSet, Kafka, PnCounter};
        matches!(self, Broadcast | GSet | GCounter | PnCounter | Kafka)
    }

    /// Returns the guarantees that must hold for a cluster of `nodes` nodes.
    pub(super) fn guarantees(self, nodes: u16) -> Guarantees {
        if !self.is_eventual() {
            return Guarantees::linearizable();
        }
        // Convergence is meaningless for a single node.
        let convergence = (nodes > 1).then_some(Guarantee::Convergence);
        let durability = [Guarantee::NoLostWrites, Guarantee::NoValuesFromNowhere];
        Guarantees::only(convergence.into_iter().chain(durability), Clocks::PERFECT)
    }

    /// Describes the first field of a successful response that Maelstrom's schema does not allow.
    pub(super) fn unexpected_field(self, response: &Json) -> Option<String> {
        let kind = response["type"].as_str()?;
        let result = match kind {
            // Maelstrom has no schema for these message types, so any field is allowed.
            "error" | "init_ok" => return None,
            "topology_ok" | "broadcast_ok" | "add_ok" | "commit_offsets_ok" => None,
            "send_ok" => Some("offset"),
            "poll_ok" => Some("msgs"),
            "list_committed_offsets_ok" => Some("offsets"),
            _ => self.message_shape(kind.strip_suffix("_ok")?).result,
        };
        let is_allowed =
            |name: &str| matches!(name, "type" | "msg_id" | "in_reply_to") || result == Some(name);
        let name = response.as_object()?.keys().find(|name| !is_allowed(name))?;
        Some(format!(
            "sent {kind} with the unexpected field {name:?}; Maelstrom rejects such responses, so remove it"
        ))
    }

    fn message_shape(self, f: &str) -> MessageShape {
        match (self, f) {
            (Protocol::Echo, _) => message_shape("echo", Some("echo"), Some("echo")),
            (Protocol::UniqueIds, _) => message_shape("generate", None, Some("id")),
            (Protocol::Broadcast, "add") => message_shape("broadcast", Some("message"), None),
            (Protocol::Broadcast, _) => message_shape("read", None, Some("messages")),
            (Protocol::GSet, "add") => message_shape("add", Some("element"), None),
            (_, "increment") => message_shape("add", Some("delta"), None),
            (_, "write") => message_shape("write", Some("value"), None),
            (_, "cas") => message_shape("cas", None, None),
            (_, "txn") => message_shape("txn", Some("txn"), Some("txn")),
            _ => message_shape("read", None, Some("value")),
        }
    }

    /// Returns the body of the request for `operation`.
    pub(super) fn request(self, operation: &Operation) -> Json {
        let shape = self.message_shape(&operation.f);
        let mut body = json!({ "type": shape.request });
        if let Some(argument) = shape.argument {
            body[argument] = match self {
                Protocol::Echo => echo_payload(operation),
                _ if shape.request == "txn" => operation
                    .steps()
                    .iter()
                    .map(|it| json!([&*it.f, key(&it.key), it.value]))
                    .collect(),
                _ => json!(operation.value),
            };
        }
        if let Some(name) = &operation.key {
            body["key"] = key(name);
        }
        if let Some((old, new)) = operation.expected_and_new() {
            body["from"] = json!(old);
            body["to"] = json!(new);
        }
        body
    }

    /// Returns the outcome of `operation`, given the body of the response.
    ///
    /// # Errors
    /// When the response is invalid for this workload. The message describes the expected response.
    pub(super) fn parse_response(
        self,
        operation: &Operation,
        body: &Json,
    ) -> Result<Outcome, String> {
        let shape = self.message_shape(&operation.f);
        if body["type"] == "error" {
            return Ok(error_outcome(operation, body));
        }
        let invalid =
            |what: String| Err(invalid_response(shape.request, shape.result, body, &what));
        if body["type"] != format!("{}_ok", shape.request) {
            return invalid(String::new());
        }
        let Some(result) = shape.result else { return Ok(Outcome::Ok(operation.value.clone())) };
        let Some(result) = body.get(result) else { return invalid(String::new()) };
        let value: Value = match serde_json::from_value(result.clone()) {
            Ok(value) => value,
            Err(error) => return invalid(format!(", {error}")),
        };
        match self {
            Protocol::Echo if *result == echo_payload(operation) => {
                Ok(Outcome::Ok(operation.value.clone()))
            }
            // Go writes an empty slice as null, and Maelstrom's schemas accept that as a list.
            Protocol::Broadcast | Protocol::GSet if value.is_nil() => {
                Ok(Outcome::Ok(Value::list([])))
            }
            Protocol::Broadcast | Protocol::GSet if value.as_list().is_none() => {
                invalid(", whose result is not a list".into())
            }
            Protocol::GCounter | Protocol::PnCounter if value.as_int().is_none() => {
                invalid(", whose result is not an integer".into())
            }
            Protocol::ListAppend | Protocol::RwRegister => match completed_steps(operation, &value)
            {
                Some(steps) => Ok(Outcome::Ok(steps)),
                None => invalid(", whose steps differ from the request's".into()),
            },
            _ => Ok(Outcome::Ok(value)),
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(name_of(&Self::NAMES, self))
    }
}

/// Returns the payload of an echo request. It is a string, as in Maelstrom, because some nodes
/// expect one.
fn echo_payload(operation: &Operation) -> Json {
    json!(format!("Please echo {}", operation.value))
}

/// Converts a key such as `x3` to the number that Maelstrom uses.
fn key(name: &Value) -> Json {
    let number = name.as_text().and_then(|text| text.strip_prefix('x')?.parse::<u64>().ok());
    number.map_or_else(|| json!(name), Json::from)
}

/// Returns the transaction's steps with the read values filled in, or `None` if `response` has
/// different steps.
fn completed_steps(operation: &Operation, response: &Value) -> Option<Value> {
    let (requested, returned) = (operation.steps(), response.as_list()?);
    if requested.len() != returned.len() {
        return None;
    }
    let steps = requested.into_iter().zip(returned).map(|(step, response)| {
        let [f, at, value] = response.as_list()? else { return None };
        let is_same = f.as_text() == Some(&*step.f)
            && json!(at) == key(&step.key)
            && (step.is_read() || *value == step.value);
        is_same.then(|| Value::from(Step { value: value.clone(), ..step }))
    });
    steps.collect::<Option<Vec<Value>>>().map(Value::list)
}

/// Describes an invalid response to `request`, and the expected one.
pub(super) fn invalid_response(
    request: &str,
    result: Option<&str>,
    body: &Json,
    what: &str,
) -> String {
    let with = result.map_or(String::new(), |result| format!(" with {result:?}"));
    let actual = excerpt(body);
    format!("the response to {request} was {actual}{what}; expected type \"{request}_ok\"{with}")
}

/// Formats a message body, truncated to 100 characters.
pub(super) fn excerpt(body: &Json) -> String {
    truncate_after(&exact_json::write(body), 100)
}

/// Returns the outcome for an error response. Only the error codes that Maelstrom defines as
/// definite are failures; all other codes are indeterminate.
pub(super) fn error_outcome(operation: &Operation, body: &Json) -> Outcome {
    let code = body["code"].as_i64();
    let text = body["text"].as_str().unwrap_or("no text");
    let why = match code {
        Some(code) => error_prefix(code) + text,
        None => format!("error without a code: {text}"),
    };
    match code {
        // A missing key reads as nil.
        Some(20) if &*operation.f == "read" => Outcome::Ok(Value::Nil),
        // Maelstrom does not check this refusal, so nodes may also use it for contention.
        Some(22) if &*operation.f == "cas" => Outcome::Fail(ANOTHER_VALUE.into()),
        Some(1 | 10 | 11 | 12 | 14 | 20 | 21 | 22 | 30) => Outcome::Fail(why),
        // A read has no effect, so an indeterminate one counts as failed.
        _ if operation.is_read() => Outcome::Fail(why),
        _ => Outcome::Info(why),
    }
}

/// Returns the start of the error of an operation that failed with `code`.
pub(super) fn error_prefix(code: i64) -> String {
    format!("error {code}: ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(text: &str) -> Operation {
        text.parse().expect(text)
    }

    fn json(text: &str) -> Json {
        serde_json::from_str(text).expect(text)
    }

    #[test]
    fn requests_and_responses_match_maelstroms_documentation() {
        for (protocol, text, request, response, result) in [
            (
                Protocol::Echo,
                "echo 5",
                r#"{"type":"echo","echo":"Please echo 5"}"#,
                r#"{"type":"echo_ok","echo":"Please echo 5"}"#,
                "5",
            ),
            (
                Protocol::UniqueIds,
                "generate",
                r#"{"type":"generate"}"#,
                r#"{"type":"generate_ok","id":[1,"a"]}"#,
                r#"[1,"a"]"#,
            ),
            (
                Protocol::Broadcast,
                "add 5",
                r#"{"type":"broadcast","message":5}"#,
                r#"{"type":"broadcast_ok"}"#,
                "5",
            ),
            (
                Protocol::Broadcast,
                "read",
                r#"{"type":"read"}"#,
                r#"{"type":"read_ok","messages":[5]}"#,
                "[5]",
            ),
            (Protocol::GSet, "add 5", r#"{"type":"add","element":5}"#, r#"{"type":"add_ok"}"#, "5"),
            (
                Protocol::GSet,
                "read",
                r#"{"type":"read"}"#,
                r#"{"type":"read_ok","value":[]}"#,
                "[]",
            ),
            (
                Protocol::PnCounter,
                "increment -5",
                r#"{"type":"add","delta":-5}"#,
                r#"{"type":"add_ok"}"#,
                "-5",
            ),
            (
                Protocol::GCounter,
                "read",
                r#"{"type":"read"}"#,
                r#"{"type":"read_ok","value":3}"#,
                "3",
            ),
            (
                Protocol::LinKv,
                "read x3",
                r#"{"type":"read","key":3}"#,
                r#"{"type":"read_ok","value":4}"#,
                "4",
            ),
            (
                Protocol::LinKv,
                "read x3",
                r#"{"type":"read","key":3}"#,
                r#"{"type":"error","code":20}"#,
                "null",
            ),
            (
                Protocol::LinKv,
                "write x3 4",
                r#"{"type":"write","value":4,"key":3}"#,
                r#"{"type":"write_ok"}"#,
                "4",
            ),
            (
                Protocol::LinKv,
                "cas x3 4 5",
                r#"{"type":"cas","key":3,"from":4,"to":5}"#,
                r#"{"type":"cas_ok"}"#,
                "[4,5]",
            ),
            (
                Protocol::ListAppend,
                "txn r x1, append x2 9",
                r#"{"type":"txn","txn":[["r",1,null],["append",2,9]]}"#,
                r#"{"type":"txn_ok","txn":[["r",1,[8]],["append",2,9]]}"#,
                r#"[["r","x1",[8]],["append","x2",9]]"#,
            ),
        ] {
            let requested = operation(text);
            assert_eq!(protocol.request(&requested), json(request), "{protocol}");
            let value = serde_json::from_str(result).expect(result);
            assert_eq!(
                protocol.parse_response(&requested, &json(response)),
                Ok(Outcome::Ok(value)),
                "{response}"
            );
        }
    }

    #[test]
    fn only_definite_errors_fail_and_invalid_responses_are_rejected() {
        let write = operation("write x1 5");
        for (code, is_definite) in [(0, false), (11, true), (13, false), (22, true), (1000, false)]
        {
            let body = json!({ "type": "error", "code": code, "text": "no" });
            let outcome = Protocol::LinKv.parse_response(&write, &body).unwrap();
            assert_eq!(matches!(outcome, Outcome::Fail(_)), is_definite, "{outcome:?}");
            assert_eq!(matches!(outcome, Outcome::Info(_)), !is_definite, "{outcome:?}");
        }
        for (protocol, text, body) in [
            (Protocol::LinKv, "read x1", r#"{"type":"read_ok"}"#),
            (Protocol::LinKv, "read x1", r#"{"value":5}"#),
            (Protocol::Broadcast, "read", r#"{"type":"read_ok","messages":5}"#),
            (Protocol::GCounter, "read", r#"{"type":"read_ok","value":null}"#),
            (Protocol::RwRegister, "txn w x1 5", r#"{"type":"txn_ok","txn":[["w",1,6]]}"#),
        ] {
            let why = protocol.parse_response(&operation(text), &json(body)).expect_err(body);
            assert!(why.contains("; expected type"), "{why}");
        }
        let echo = Protocol::Echo
            .parse_response(&operation("echo 5"), &json(r#"{"type":"echo_ok","echo":6}"#));
        assert_eq!(echo, Ok(Outcome::Ok(Value::Int(6))));
    }
}
